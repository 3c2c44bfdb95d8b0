//! Decides what counts as a reply, and which replies reach an agent without a new approval.
//! Spec: §6.9 "Enforcement"
//!
//! If Bob's agent writes to Ada outside a guarded turn, her first five replies need no approval. These are *free
//! replies*. If the agent wrote in a guarded turn, her replies depend on Bob's approval of the request that it was
//! answering. Any other reply is treated as a new request.

use messaging_core::ids::{MachineId, SessionName, Ulid};
use messaging_core::task::TaskState;
use messaging_store::StoreError;

use super::AccessRules;
use super::sender_access::AccessException;
use crate::clients::lineage;
use crate::clients::sessions::mailbox;
use crate::realm::EnvelopeRecipient;
use crate::store::inbox::InboxRow;
use crate::store::kept_mail::MailTable;
use crate::store::request_approvals::{self, ReplyRight, RequestApproval};
use crate::store::sent::SentRow;
use crate::store::sessions::SessionRow;
use crate::store::{
    awaited, conversations, guard, inbox, kept_mail, mail_copies, reminders, shares,
};

/// How many replies to one message of an agent need no approval. An approval for which follow-ups were not offered
/// covers the same number in total, however many answers the agent sends.
pub(crate) const FREE_REPLIES: u32 = 5;

/// A stored message, which a later one names in its `replyTo`.
struct EarlierMessage<'a> {
    table: MailTable,
    id: &'a Ulid,
    agent: Option<&'a SessionName>,
    peer: &'a MachineId,
}

/// The facts about a reply that decide whether it needs approval.
pub(crate) struct IncomingReply<'a> {
    /// The agent's message to which it replies.
    pub(crate) answered: SentRow,
    pub(crate) from: Option<&'a SessionName>,
    /// How many earlier replies to the same message count towards [`FREE_REPLIES`].
    pub(crate) earlier_replies: u64,
    /// Whether the agent still waits for an answer.
    pub(crate) is_awaited: bool,
    /// Whether the reply says that a daemon wrote it.
    pub(crate) is_automatic: bool,
    pub(crate) is_text: bool,
    /// Whether it counts as a question, which the agent needs a turn to answer.
    pub(crate) asks: bool,
}

impl ReplyRight {
    pub(super) fn exception(&self) -> AccessException {
        match self {
            Self::Awaited => AccessException::AwaitedAnswer,
            Self::FollowUp(_) => AccessException::Approval,
            Self::Free | Self::Quiet(_) => AccessException::Reply,
        }
    }
}

impl AccessRules<'_> {
    /// Whether a message between `session` and the device `peer` is a reply to an earlier one.
    fn is_reply(
        &self,
        earlier: &EarlierMessage<'_>,
        session: &SessionRow,
        peer: &MachineId,
    ) -> Result<bool, StoreError> {
        // Compare names, not session ids: a window that takes over an address gets the replies, but not always the
        // earlier message. Mail in `kept_mail` is only a record, and gives no right to reply.
        Ok(earlier.agent == Some(&session.name)
            && earlier.peer == peer
            && !kept_mail::contains(self.view, earlier.table, earlier.id)?)
    }

    /// Returns the agent's message to which mail from `peer` replies. A message from an earlier agent with the same
    /// name does not count.
    pub(crate) fn answered_message(
        &self,
        reply_to: Option<Ulid>,
        session: &SessionRow,
        peer: &MachineId,
    ) -> Result<Option<SentRow>, StoreError> {
        let Some(id) = reply_to else { return Ok(None) };
        let Some(row) = mail_copies::sent_to(self.view, &id, peer)? else { return Ok(None) };
        // The person's mailbox accepts an awaited answer however late it is, even if an agent asked the question.
        if session.is_cli()
            && session.name.as_str() == mailbox::NAME
            && awaited::expects_reply(self.view, &row.id)?
        {
            return Ok(Some(row));
        }

        let earlier = EarlierMessage {
            table: MailTable::Sent,
            id: &row.id,
            agent: row.session_name.as_ref(),
            peer: &row.to_device,
        };
        let is_reply = self.is_reply(&earlier, session, peer)?
            && lineage::held_name_at(self.view, session, row.ts)?;
        Ok(is_reply.then_some(row))
    }

    /// Returns the item to which the agent's mail replies.
    pub(super) fn answered_item(
        &self,
        reply_to: Option<Ulid>,
        session: &SessionRow,
        to: &EnvelopeRecipient,
    ) -> Result<Option<InboxRow>, StoreError> {
        let Some(item) = reply_to.map(|id| inbox::by_id(self.view, &id)).transpose()?.flatten()
        else {
            return Ok(None);
        };
        let earlier = EarlierMessage {
            table: MailTable::Inbox,
            id: &item.id,
            agent: Some(&item.session_name),
            peer: &item.from_device,
        };
        let is_reply = self.is_reply(&earlier, session, &to.device)? && item.from_agent == to.agent;
        Ok(is_reply.then_some(item))
    }

    /// Returns why a reply needs no new approval, or `None` if it counts as a new request.
    pub(super) fn reply_right(
        &self,
        reply: &IncomingReply<'_>,
        session: &SessionRow,
    ) -> Result<Option<ReplyRight>, StoreError> {
        let answered = &reply.answered;
        let question =
            answered.reply_to.map(|id| inbox::by_id(self.view, &id)).transpose()?.flatten();
        if question.as_ref().is_some_and(|question| question.state.is_declined)
            || shares::is_answer(self.view, &answered.id)?
        {
            return Ok(None);
        }

        let is_own_work = guard::was_sent_unguarded(self.view, &answered.id)?
            && !reminders::is_automatic(self.view, &answered.id)?;
        let is_among_first = reply.earlier_replies < FREE_REPLIES.into();
        let free =
            (is_own_work && (is_among_first || session.is_cli())).then_some(ReplyRight::Free);
        if is_own_work && reply.is_awaited {
            return Ok(if is_among_first && !reply.is_automatic {
                Some(ReplyRight::Awaited)
            } else {
                free
            });
        }

        let (Some(question), false) = (question, session.is_cli()) else { return Ok(free) };
        Ok(match request_approvals::of_item(self.view, &question)? {
            None if question.state.approval.is_some() => None,
            Some(approval) if approval.until.is_some() || !is_own_work => {
                self.right_under_approval(reply, approval, session)?
            }
            _ => free,
        })
    }

    /// Returns a follow-up right for a text message whose `replyTo` names the request of a completed task, if the
    /// approval of that task still has follow-ups.
    pub(super) fn follow_up_to_task(
        &self,
        reply_to: Option<Ulid>,
        device: &MachineId,
        from: &SessionName,
        session: &SessionRow,
    ) -> Result<Option<ReplyRight>, StoreError> {
        let Some(request) = reply_to else { return Ok(None) };
        let Some(approval) = request_approvals::get(self.view, &request)? else { return Ok(None) };
        let is_covered = approval.device == *device
            && approval.agent == *from
            && approval.address == session.name
            && approval.follow_ups > 0
            && approval.covers_replies(self.now)
            && approval.is_for(self.view, session)?
            && conversations::open(self.view, session)?.is_some()
            && inbox::by_id(self.view, &request)?
                .is_some_and(|item| item.task_ended == Some(TaskState::Completed));
        Ok(is_covered.then_some(ReplyRight::FollowUp(approval)))
    }

    /// Returns how an approval covers a reply: as a follow-up that wakes the agent, as a quiet reply, or not at all.
    fn right_under_approval(
        &self,
        reply: &IncomingReply<'_>,
        approval: RequestApproval,
        session: &SessionRow,
    ) -> Result<Option<ReplyRight>, StoreError> {
        let is_from_asker =
            approval.device == reply.answered.to_device && reply.from == Some(&approval.agent);
        if !is_from_asker
            || !approval.covers_replies(self.now)
            || !approval.is_for(self.view, session)?
        {
            return Ok(None);
        }

        let limits_follow_ups = approval.until.is_some();
        Ok(
            if limits_follow_ups
                && (!reply.is_text || conversations::open(self.view, session)?.is_none())
            {
                None
            } else if limits_follow_ups && reply.asks {
                (approval.follow_ups > 0).then_some(ReplyRight::FollowUp(approval))
            } else {
                (approval.quiet_replies > 0).then_some(ReplyRight::Quiet(approval))
            },
        )
    }
}
