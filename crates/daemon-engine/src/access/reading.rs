//! Decides whether a session may read an item in its inbox, under the rules that apply now.
//! Spec: §6.9 "Enforcement", §11 "Shares"
//!
//! The sender may have lost a permission since the item arrived. This module only decides, and `agents::withholding`
//! updates the item to match.

use std::marker::PhantomData;

use messaging_core::code::Code;
use messaging_core::consent::ConsentClass;
use messaging_core::ids::SessionAddress;
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_ipc::error::Refusal;
use messaging_ipc::shapes::{DelegationSummary, HoldCause, TaskRole};
use messaging_store::{StoreError, StoreReader};
use serde::Deserialize;

use super::{AccessResult, AccessRules, Flow, Permit};
use crate::access::reply::IncomingReply;
use crate::access::sender_access::{AccessException, MailSender, SenderAccess};
use crate::clients::lineage::{self, MessageCounterpart};
use crate::store::inbox::{InboxRow, ItemKind};
use crate::store::sent::SentRow;
use crate::store::session_kind::SessionKind;
use crate::store::sessions::SessionRow;
use crate::store::{backlogs, inbox, request_approvals, sent, sessions, tasks, waiting_mail};

/// An item on its way from the inbox to its session's client or run.
pub(crate) struct ReadingItem<'a>(pub(crate) &'a InboxRow);

impl<'a> Flow for ReadingItem<'a> {
    type Allowed = &'a InboxRow;
    type Denied = Refusal;

    fn check(self, rules: &AccessRules<'_>) -> AccessResult<&'a InboxRow, Refusal> {
        let item = self.0;
        let session = sessions::get(rules.view, item.session)?.ok_or(StoreError::Corrupt)?;
        let is_allowed = match session.kind() {
            SessionKind::Terminal => true,
            SessionKind::Share => {
                !rules.was_removed(&item.from_device)
                    && rules.share_serves(&session, &item.from_person)?
            }
            SessionKind::Agent | SessionKind::Worker | SessionKind::Offer | SessionKind::Guest => {
                // `agents::withholding` normally updates an item as soon as its rights change. Checking here too keeps
                // the item from the agent if that write fails.
                matches!(item.stage, Stage::Read | Stage::Rejected)
                    || rules.rights_of(item, &session)? == ItemRights::UNCHANGED
                    || was_taken_up(rules.view, item, &session)?
            }
        };
        Ok(if is_allowed && !backlogs::delays(rules.view, &item.id)? {
            Ok(item)
        } else {
            Err(Refusal::new(Code::NotFound, "no such item in this session's inbox"))
        })
    }
}

/// What the current rules allow for an item that its agent has not finished with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ItemRights {
    /// The agent may read it, though it may become guarded or lose its approval.
    Readable {
        loses_trust: bool,
        loses_approval: bool,
    },
    /// It is kept from the agent until the person decides.
    Withheld(HoldCause),
    Refused,
}

impl ItemRights {
    pub(crate) const UNCHANGED: Self = Self::Readable { loses_trust: false, loses_approval: false };
}

impl AccessRules<'_> {
    /// Returns what the current rules allow for a stored item. The item loses what its sender has lost since it
    /// arrived, unless an approval or a rule for replies still covers it. A guarded item never becomes trusted.
    pub(crate) fn rights_of(
        &self,
        item: &InboxRow,
        session: &SessionRow,
    ) -> Result<ItemRights, StoreError> {
        let is_local = self.is_this_device(&item.from_device);
        // The person's own local mail needs no check. If this device was removed, it cannot tell anybody's permissions,
        // so its mail stays readable.
        if (is_local && item.consent != Some(ConsentClass::Guarded)) || self.own_person().is_none()
        {
            return Ok(ItemRights::UNCHANGED);
        }
        if self.was_removed(&item.from_device) && !session.is_offer() {
            return Ok(ItemRights::Withheld(HoldCause::RemovedDevice));
        }

        let summary =
            item.chain.as_ref().and_then(|chain| DelegationSummary::deserialize(chain).ok());
        let chain: Vec<_> = summary
            .iter()
            .flat_map(|summary| &summary.addresses)
            .map(SessionAddress::person)
            .collect();
        let answered = self.answered_message(item.reply_to, session, &item.from_device)?;
        let is_answer =
            item.kind == ItemKind::Message && (item.task_id.is_some() || answered.is_some());
        let is_out_of_scope = answered.is_none()
            && session.tree.scope.is_some()
            && !self.is_own(&item.from_person)
            && lineage::blocking_scope(self.view, session, MessageCounterpart::Other)?.is_some();
        if is_out_of_scope
            || !self.lists_admit_mail(&item.from_person, &chain, session, is_answer)?
        {
            return Ok(ItemRights::Refused);
        }

        let approval = request_approvals::get(self.view, &item.id)?;
        let is_elsewhere = match (&approval, &answered) {
            (Some(approval), _) => !approval.is_for(self.view, session)?,
            (None, Some(question)) => item.state.is_awaited && !self.is_asker(question, session)?,
            (None, None) => false,
        };
        let exception = match approval {
            _ if is_elsewhere => None,
            Some(_) => Some(AccessException::Approval),
            None => self.exception_for(item, session, answered)?,
        };
        let is_approved = exception == Some(AccessException::Approval);
        let sender =
            MailSender { person: &item.from_person, device: &item.from_device, chain: &chain };
        let access = if is_local && !is_approved {
            self.access_of_guest(item)?
        } else {
            self.access_with(exception, &sender)?
        };

        Ok(match access.at_most(item.consent).class() {
            None if self.is_blocked(&item.from_person)? => ItemRights::Refused,
            // An offer's queue has its own rules, and tells the sender which one failed.
            _ if session.is_offer() => ItemRights::UNCHANGED,
            class if is_elsewhere && (class.is_none() || item.state.approved.is_some()) => {
                ItemRights::Withheld(HoldCause::OtherConversation)
            }
            // An open permission would let the answer wake a conversation that did not ask for it, or whose request the
            // person has denied.
            Some(ConsentClass::Guarded) if item.state.is_awaited && exception.is_none() => {
                ItemRights::Withheld(if is_elsewhere {
                    HoldCause::OtherConversation
                } else {
                    HoldCause::LostRight
                })
            }
            None => ItemRights::Withheld(HoldCause::LostRight),
            Some(class) => ItemRights::Readable {
                loses_trust: class == ConsentClass::Guarded && item.consent != Some(class),
                loses_approval: item.state.approved.is_some() && !is_approved,
            },
        })
    }

    /// Returns the exception that still applies to a stored item without an approval, if any.
    fn exception_for(
        &self,
        item: &InboxRow,
        session: &SessionRow,
        answered: Option<SentRow>,
    ) -> Result<Option<AccessException>, StoreError> {
        if item.task_id.is_some() {
            let passes =
                item.kind == ItemKind::Message && (item.state.is_awaited || session.is_offer());
            return Ok(passes.then_some(AccessException::TaskFollowUp));
        }

        let Some(answered) = answered else {
            // The mailbox got it in place of an agent that has ended.
            let is_inherited = session.is_cli() && item.state.is_awaited;
            return Ok(is_inherited.then_some(AccessException::AwaitedAnswer));
        };
        let is_automatic = inbox::is_automatic(self.view, &item.id)?;
        let earlier_replies = waiting_mail::count_earlier_replies(self.view, &answered, item.seq)?;
        // At most one notice is marked as awaited. The others were counted when they passed.
        let is_free_notice = is_automatic
            && earlier_replies < sent::count_unapproved_replies(self.view, &answered.id)?;
        let reply = IncomingReply {
            earlier_replies,
            is_awaited: item.state.is_awaited || is_free_notice,
            is_automatic,
            asks: item.require_reply.is_some(),
            answered,
        };
        self.reply_exception(&reply, session)
    }

    /// Returns guarded access while the guest's session exists. A bridge ends that session when the person removes or
    /// blocks the contact.
    fn access_of_guest(&self, item: &InboxRow) -> Result<SenderAccess, StoreError> {
        let guest = item
            .from_agent
            .as_ref()
            .map(|name| sessions::by_name(self.view, name))
            .transpose()?
            .flatten();
        Ok(if guest.is_some() { SenderAccess::Guarded } else { SenderAccess::NeedsApproval })
    }
}

/// Whether the agent has read or answered an item, or begun its task. A permission that is lost after that no longer
/// takes the item away.
pub(crate) fn was_taken_up(
    view: &StoreReader<'_>,
    item: &InboxRow,
    session: &SessionRow,
) -> Result<bool, StoreError> {
    // Fetching counts as reading only in an open session without hooks. A hook can fetch an item without showing it to
    // the model, and a closed window no longer has the text.
    let has_text = item.state.is_fetched
        && item.task_id.is_none()
        && !session.hooks
        && session.kept_at.is_none();
    if has_text
        || item.stage == Stage::Read
        || (session.is_offer() && item.stage != Stage::Delivered)
    {
        return Ok(true);
    }

    let task =
        item.task_id.map(|id| tasks::get(view, &id, TaskRole::Executor)).transpose()?.flatten();
    let has_begun = task.is_some_and(|task| {
        task.request_id == item.id
            && task.state != TaskState::Submitted
            && (task.state == TaskState::Completed || !task.state.is_terminal())
    });
    Ok(has_begun || inbox::was_answered(view, item)?)
}

impl<'turn> Permit<'turn, &'turn InboxRow> {
    /// Permits showing an item to the person, who may read everything that their device has stored.
    pub(crate) fn for_person(item: &'turn InboxRow) -> Self {
        Self { allowed: item, turn: PhantomData }
    }
}
