//! Decides what counts as a reply, and which replies reach an agent without a new approval.
//! Spec: §6.9 "Enforcement"
//!
//! If Bob's agent asks Ada something, her first answer reaches the conversation that asked, without an approval. So do
//! a few notices that the answer will be late. Any other reply to an agent is treated as a new request. A person's own
//! mailbox takes any number of replies.

use messaging_core::ids::{MachineId, SessionName, Ulid};
use messaging_store::StoreError;

use super::AccessRules;
use super::sender_access::AccessException;
use crate::clients::lineage;
use crate::clients::sessions::mailbox;
use crate::realm::EnvelopeRecipient;
use crate::store::inbox::InboxRow;
use crate::store::kept_mail::MailTable;
use crate::store::sent::SentRow;
use crate::store::sessions::SessionRow;
use crate::store::{
    awaited, conversations, inbox, kept_mail, mail_copies, reminders, sessions, shares,
};

/// How many automatic notices about one message of an agent need no approval. Their sender sets that mark.
const FREE_NOTICES: u64 = 5;

/// A stored message, which a later one names in its `replyTo`.
struct EarlierMessage<'a> {
    table: MailTable,
    id: &'a Ulid,
    agent: Option<&'a SessionName>,
    peer: &'a MachineId,
}

/// The facts about a reply that decide whether it needs approval.
pub(crate) struct IncomingReply {
    /// The agent's message to which it replies.
    pub(crate) answered: SentRow,
    /// How many earlier replies to the same message have needed no approval.
    pub(crate) earlier_replies: u64,
    /// Whether the agent still waits for an answer.
    pub(crate) is_awaited: bool,
    /// Whether the reply says that a daemon wrote it.
    pub(crate) is_automatic: bool,
    /// Whether it counts as a question, which the agent needs a turn to answer.
    pub(crate) asks: bool,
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

    /// Returns why a reply needs no approval, or `None` if it counts as a new request.
    pub(super) fn reply_exception(
        &self,
        reply: &IncomingReply,
        session: &SessionRow,
    ) -> Result<Option<AccessException>, StoreError> {
        let answered = &reply.answered;
        let question =
            answered.reply_to.map(|id| inbox::by_id(self.view, &id)).transpose()?.flatten();
        if question.is_some_and(|question| question.state.is_declined)
            || shares::is_answer(self.view, &answered.id)?
            || reminders::is_automatic(self.view, &answered.id)?
        {
            return Ok(None);
        }

        let is_awaited_here = reply.is_awaited && self.is_asker(answered, session)?;
        Ok(if !session.is_cli() && !is_awaited_here {
            None
        } else if reply.is_awaited && !reply.is_automatic {
            Some(AccessException::AwaitedAnswer)
        } else {
            (session.is_cli() || reply.earlier_replies < FREE_NOTICES)
                .then_some(AccessException::Reply)
        })
    }

    /// Whether `session` has the conversation that sent a message. After `/clear`, or in a window that has only taken
    /// over its address, the agent knows nothing of the question.
    pub(super) fn is_asker(
        &self,
        message: &SentRow,
        session: &SessionRow,
    ) -> Result<bool, StoreError> {
        if let Some(asker) = awaited::asker(self.view, &message.id)? {
            return Ok(conversations::reported(self.view, session.id)? == Some(asker));
        }

        let author = message.session.map(|id| sessions::get(self.view, id)).transpose()?.flatten();
        let Some(author) = author else { return Ok(false) };
        Ok(conversations::current(self.view, author.id)?
            == conversations::current(self.view, session.id)?)
    }
}
