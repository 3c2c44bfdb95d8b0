//! Decides whether what an agent writes to other people may leave before its person has seen it.
//! Spec: §11 "Held messages"
//!
//! A model can be talked into quoting anything that it has read, and we cannot check what it does inside its harness.
//! So the decision takes only the agent, the readers and the person's settings, and no harness can get around it.
//!
//! For example, Bob's agent writes to `#ops`, whose members are Ada and Carol. The message leaves at once if Bob has
//! run `grant set '#ops' --send open`, or if each of the two is trusted or has that permission. Otherwise it waits.

use messaging_core::consent::{ConsentClass, Subject};
use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_ipc::shapes::{HoldCause, REPLY_EXTENSION};
use messaging_store::StoreError;

use super::share_list::last_departure;
use super::{AccessRules, Permit};
use crate::clients::sessions::mailbox;
use crate::realm::EnvelopeRecipient;
use crate::store::rooms::RoomKey;
use crate::store::send_grants::{self, SendGrantRow};
use crate::store::{channels, inbox, sessions};

/// How long a standing yes does not count for an agent after the person has denied a request to it.
pub(crate) const DENIAL_MS: u64 = 3_600_000;

/// Who would read a message.
#[derive(Clone, Copy)]
pub(crate) enum Readers<'a> {
    /// A session, with the item to which the message replies.
    Session(&'a EnvelopeRecipient, Option<Ulid>),
    Person(&'a PersonId),
    Channel(&'a Ulid),
}

impl<'a> Readers<'a> {
    /// Returns the readers of a chat.
    pub(crate) const fn of_room(room: &'a RoomKey) -> Self {
        match room {
            RoomKey::Dm(person) => Self::Person(person),
            RoomKey::Channel(id) => Self::Channel(id),
        }
    }
}

impl AccessRules<'_> {
    /// Returns why a message of `author` has to wait for the person, or `None` if it may leave.
    pub(crate) fn reason_to_hold(
        &self,
        author: &SessionName,
        readers: Readers<'_>,
    ) -> Result<Option<HoldCause>, StoreError> {
        let cause = self.reason_to_hold_for_agent(author, readers)?;
        let is_script = cause.is_some()
            && sessions::by_name(self.view, author)?.is_some_and(|session| session.is_cli());
        Ok(if is_script { Some(HoldCause::Script) } else { cause })
    }

    fn reason_to_hold_for_agent(
        &self,
        agent: &SessionName,
        readers: Readers<'_>,
    ) -> Result<Option<HoldCause>, StoreError> {
        let (persons, is_channel_open) = match readers {
            Readers::Session(to, reply_to) if self.is_guest(to)? => {
                return Ok(
                    (!self.answers_exposed_mail(agent, to, reply_to)?).then_some(HoldCause::Unseen)
                );
            }
            Readers::Session(EnvelopeRecipient { person, .. }, _) | Readers::Person(person) => {
                (vec![person.clone()], false)
            }
            Readers::Channel(id) => {
                let channel = channels::get(self.view, id)?.ok_or(StoreError::Other)?;
                (channel.record.persons, self.is_send_open(&Subject::Channel(*id))?)
            }
        };

        if let Readers::Session(to, _) = readers
            && !self.realm.is_confirmed(&to.device)
        {
            return Ok(Some(HoldCause::Unseen));
        }
        let author = sessions::by_name(self.view, agent)?;
        let is_team_unsure = author.map_or(Ok(false), |author| self.is_team_unsure(&author))?;
        // A chat message goes to all of a colleague's devices, and so does mail for their terminal.
        let is_for_one_device = matches!(readers, Readers::Session(to, _)
            if to.agent.as_ref().is_some_and(|name| name.as_str() != mailbox::NAME));

        for person in persons.into_iter().filter(|person| !self.is_own(person)) {
            let is_suspended = send_grants::is_suspended(self.view, agent, &person, self.now)?;
            let are_devices_confirmed = is_for_one_device
                || self
                    .realm
                    .devices_of(&person)
                    .all(|device| self.realm.is_confirmed(&device.machine));
            let has_persons_yes = self.class_of(&person)? == ConsentClass::Trusted
                || self.is_send_open(&Subject::Person(person))?;
            let has_yes = is_channel_open || (has_persons_yes && are_devices_confirmed);
            if is_suspended {
                return Ok(Some(HoldCause::AfterDenial));
            }
            if !has_yes || is_team_unsure {
                return Ok(Some(HoldCause::Unseen));
            }
        }
        Ok(None)
    }

    /// Whether a permission to send unseen has stopped counting.
    pub(crate) fn has_lapsed(&self, grant: &SendGrantRow) -> bool {
        let has_new_holder = |person| last_departure(self.realm, person) != grant.left_at;
        grant.restored
            || matches!(&grant.subject, Subject::Person(person) if has_new_holder(person))
    }

    fn is_send_open(&self, subject: &Subject) -> Result<bool, StoreError> {
        Ok(send_grants::get(self.view, subject)?.is_some_and(|grant| !self.has_lapsed(&grant)))
    }

    /// Whether the recipient stands for an outside party, although its address has the person's own name.
    fn is_guest(&self, to: &EnvelopeRecipient) -> Result<bool, StoreError> {
        let Some(name) = &to.agent else { return Ok(false) };
        Ok(self.is_this_device(&to.device)
            && sessions::by_name(self.view, name)?.is_some_and(|session| session.is_guest))
    }

    /// Whether a message replies to what a guest has written to an agent that the person exposed to it. The bridge
    /// marks such mail, and a contact cannot choose its metadata.
    fn answers_exposed_mail(
        &self,
        agent: &SessionName,
        guest: &EnvelopeRecipient,
        reply_to: Option<Ulid>,
    ) -> Result<bool, StoreError> {
        let item = reply_to.map(|id| inbox::by_id(self.view, &id)).transpose()?.flatten();
        let Some(item) = item.filter(|item| {
            item.session_name == *agent
                && item.from_device == guest.device
                && item.from_agent == guest.agent
        }) else {
            return Ok(false);
        };
        let message = inbox::message(self.view, &Permit::for_person(&item))?.unwrap_or_default();
        Ok(message["metadata"][REPLY_EXTENSION]["exposed"] == true)
    }
}
