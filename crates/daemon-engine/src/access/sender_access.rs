//! Answers the one question from which arrival, reading, waking and answering start: what may this sender have now?
//! Spec: §6.9 "Enforcement"

use messaging_core::code::Code;
use messaging_core::consent::{Arrived, AskLevel, ConsentClass, Decision, EffectiveChat};
use messaging_core::ids::{MachineId, PersonId, SessionName};
use messaging_store::StoreError;

use super::AccessRules;
use crate::store::exposures;

/// What a sender may have of a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SenderAccess {
    Refused(Code),
    NeedsApproval,
    Guarded,
    Trusted,
    Own,
}

/// Why a message may have more than its sender's access.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccessException {
    /// The person has allowed it.
    Approval,
    /// It is the first answer to what the agent asked outside a guarded turn. Even a block lets it through.
    AwaitedAnswer,
    /// It is one of the replies that need no approval.
    Reply,
    /// It follows up a task that the agent has.
    TaskFollowUp,
}

pub(super) struct MailSender<'a> {
    pub(super) person: &'a PersonId,
    /// The people on whose behalf a task is given.
    pub(super) chain: &'a [&'a str],
}

impl SenderAccess {
    /// Returns the class with which mail is delivered, if it is.
    pub(super) fn class(self) -> Option<ConsentClass> {
        match self {
            Self::Refused(_) | Self::NeedsApproval => None,
            Self::Guarded => Some(ConsentClass::Guarded),
            Self::Trusted => Some(ConsentClass::Trusted),
            Self::Own => Some(ConsentClass::Own),
        }
    }

    /// Returns the lesser of this and the class that a message had when it arrived.
    pub(super) fn at_most(self, class: Option<ConsentClass>) -> Self {
        match (self, class) {
            (Self::Trusted | Self::Own, Some(ConsentClass::Guarded)) => Self::Guarded,
            _ => self,
        }
    }
}

impl AccessRules<'_> {
    /// Returns what a new request from `sender` may have of the agent `reader`.
    pub(super) fn sender_access(
        &self,
        sender: &MailSender<'_>,
        reader: &SessionName,
    ) -> Result<SenderAccess, StoreError> {
        self.access_for(&Arrived::Ask { chain: sender.chain }, sender, reader)
    }

    /// Returns a message's access once an approval, or an exception for replies, is applied.
    pub(super) fn access_with(
        &self,
        exception: Option<AccessException>,
        sender: &MailSender<'_>,
        reader: &SessionName,
    ) -> Result<SenderAccess, StoreError> {
        let applies = match exception {
            None => false,
            Some(AccessException::AwaitedAnswer) => true,
            Some(AccessException::Reply) => !self.refuses_replies(sender.person)?,
            Some(AccessException::Approval | AccessException::TaskFollowUp) => {
                !self.is_blocked(sender.person)?
            }
        };
        if !applies {
            return self.sender_access(sender, reader);
        }

        Ok(match self.access_for(&Arrived::Answer { chain: sender.chain }, sender, reader)? {
            SenderAccess::NeedsApproval if exception == Some(AccessException::Approval) => {
                SenderAccess::Guarded
            }
            access => access,
        })
    }

    fn access_for(
        &self,
        what: &Arrived<'_>,
        sender: &MailSender<'_>,
        reader: &SessionName,
    ) -> Result<SenderAccess, StoreError> {
        Ok(match self.consent(sender.person, what)? {
            Decision::Refuse(code) => SenderAccess::Refused(code),
            Decision::Hold => SenderAccess::NeedsApproval,
            Decision::Deliver { class: ConsentClass::Own, .. } => SenderAccess::Own,
            Decision::Deliver { class: ConsentClass::Trusted, .. } => SenderAccess::Trusted,
            // Neither a standing permission nor a reply opens a conversation that may hold private text.
            Decision::Deliver { .. } if exposures::of_agent(self.view, reader)?.is_some() => {
                SenderAccess::NeedsApproval
            }
            Decision::Deliver { .. } => SenderAccess::Guarded,
        })
    }

    /// Whether another device has left the realm. One that only got new keys has not.
    pub(crate) fn was_removed(&self, device: &MachineId) -> bool {
        !self.is_this_device(device)
            && self.realm.has_lost(device)
            && self.realm.successor(device).is_none()
    }

    /// Whether the person has blocked a sender, or has set `ask: no` themselves.
    pub(super) fn refuses_replies(&self, person: &PersonId) -> Result<bool, StoreError> {
        let (_, policy) = self.policy_for(person)?;
        Ok(policy.chat == EffectiveChat::Blocked
            || (policy.ask == AskLevel::No && !policy.ask_by_default))
    }
}
