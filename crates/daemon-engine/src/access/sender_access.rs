//! Works out whether a sender's mail is refused, needs approval, or is delivered, and with which consent class.
//! Spec: §6.9 "Enforcement"
//!
//! The checks on arrival and on reading both start here, so that they agree.

use messaging_core::code::Code;
use messaging_core::consent::{Arrived, AskLevel, ConsentClass, Decision, EffectiveChat};
use messaging_core::ids::{MachineId, PersonId};
use messaging_store::StoreError;

use super::AccessRules;

/// How a sender's mail to an agent is treated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SenderAccess {
    Refused(Code),
    NeedsApproval,
    Guarded,
    Trusted,
    Own,
}

/// Why a message can be delivered even if a new request from its sender would be held or refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccessException {
    /// The person has allowed it.
    Approval,
    /// It is the first answer to what the agent asked. Even a block lets it through.
    AwaitedAnswer,
    /// It is a reply for the person's mailbox, or a notice about an answer that the agent waits for.
    Reply,
    /// It answers the agent's question about a task, or follows up an offer's task.
    TaskFollowUp,
}

pub(super) struct MailSender<'a> {
    pub(super) person: &'a PersonId,
    pub(super) device: &'a MachineId,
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

    /// Lowers the access to guarded if the message was guarded on arrival, so that later trust does not apply to it.
    pub(super) fn at_most(self, class: Option<ConsentClass>) -> Self {
        match (self, class) {
            (Self::Trusted | Self::Own, Some(ConsentClass::Guarded)) => Self::Guarded,
            _ => self,
        }
    }
}

impl AccessRules<'_> {
    /// Returns how a new request from `sender` to an agent is treated.
    pub(super) fn sender_access(
        &self,
        sender: &MailSender<'_>,
    ) -> Result<SenderAccess, StoreError> {
        self.access_for(&Arrived::Ask { chain: sender.chain }, sender)
    }

    /// Returns a message's access once an approval, or an exception for replies, is applied.
    pub(super) fn access_with(
        &self,
        exception: Option<AccessException>,
        sender: &MailSender<'_>,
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
            return self.sender_access(sender);
        }

        Ok(match self.access_for(&Arrived::Answer { chain: sender.chain }, sender)? {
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
    ) -> Result<SenderAccess, StoreError> {
        Ok(match self.consent_for_device(sender.person, sender.device, what)? {
            Decision::Refuse(code) => SenderAccess::Refused(code),
            Decision::Hold => SenderAccess::NeedsApproval,
            Decision::Deliver { class: ConsentClass::Own, .. } => SenderAccess::Own,
            Decision::Deliver { class: ConsentClass::Trusted, .. } => SenderAccess::Trusted,
            // Trust opens the door for this sender, but not for the people whose request they pass on.
            Decision::Deliver { .. } if self.passes_on_untrusted_request(sender)? => {
                SenderAccess::NeedsApproval
            }
            Decision::Deliver { .. } => SenderAccess::Guarded,
        })
    }

    fn passes_on_untrusted_request(&self, sender: &MailSender<'_>) -> Result<bool, StoreError> {
        if sender.chain.is_empty()
            || self.class_of_device(sender.person, sender.device)? != ConsentClass::Trusted
        {
            return Ok(false);
        }
        for name in sender.chain {
            let Ok(person) = PersonId::parse(name) else { return Ok(true) };
            if self.class_of(&person)? == ConsentClass::Guarded {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether another device has left the realm. One that only got new keys has not.
    pub(crate) fn was_removed(&self, device: &MachineId) -> bool {
        !self.is_this_device(device)
            && self.realm.has_lost(device)
            && self.realm.successor(device).is_none()
    }

    /// Whether `person` is blocked, or has `ask: no` from a grant. An `ask: no` that is only the default does not
    /// refuse replies.
    pub(super) fn refuses_replies(&self, person: &PersonId) -> Result<bool, StoreError> {
        let (_, policy) = self.policy_for(person)?;
        Ok(policy.chat == EffectiveChat::Blocked
            || (policy.ask == AskLevel::No && !policy.ask_by_default))
    }
}
