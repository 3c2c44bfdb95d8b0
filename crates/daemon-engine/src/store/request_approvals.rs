//! `request_approvals`: one record for each request that the person has allowed.
//! Spec: §11 "Guarded turns"
//!
//! An approval covers one message, for one conversation of one agent. That is the conversation that is open when the
//! person approves, or the next one to open at that address. The request itself has no time limit here. In another
//! conversation, for example after `/clear`, an unanswered request needs approval again.
//!
//! An approval also covers some replies to the agent's answers, if they come from the same device and address as the
//! request. A *follow-up* wakes the agent for a guarded turn, and a *quiet reply* is delivered without a wake:
//!
//! | The person's choice | Follow-ups | Quiet replies | Time limit for replies |
//! |---|---|---|---|
//! | allow with follow-ups | 10, text only | 11, text only | one hour from the approval |
//! | "only this question", where follow-ups are offered | none | none | |
//! | any other approval, such as `request once` or `--yes` | none | 5 | none |
//!
//! A request that was allowed with `--act` is answered outside the guard, so replies to that answer normally count as
//! free replies instead (see `access::reply`). Further messages in an unfinished task use none of these counts.
//!
//! [`end_follow_ups`] ends the hour early and leaves the request allowed. That happens when the person mutes the sender
//! or sets `--ask no`, and when the conversation is cleared. [`end`] deletes the whole approval. That happens when the
//! person denies the request, answers it themselves or blocks the sender, when the judge holds it for another decision,
//! when its delivery fails, when a backup is restored, and after 60 days. When the guard ends a turn, every approval
//! at that agent is deleted, except that one with `--act` only loses its follow-ups.
//!
//! The column `inbox.conversation` holds the id of the request whose approval covers an item, not the id of a
//! conversation. It stays set after the approval is deleted.

use messaging_core::ids::{MachineId, PersonId, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, ColumnResult, to_db_integer};
use super::conversations::ConversationId;
use super::guard_rule::ItemApproval::ToAct;
use crate::store::inbox;
use crate::store::inbox::InboxRow;
use crate::store::sessions::SessionRow;

/// The person's approval of one request, with the replies that it still covers.
#[derive(Clone, Debug)]
pub(crate) struct RequestApproval {
    /// The id of the message that the person approved.
    pub(crate) request: Ulid,
    /// The agent that may answer.
    pub(crate) address: SessionName,
    /// The only conversation in which it is valid. `None` until a conversation opens at `address`.
    pub(crate) conversation: Option<ConversationId>,
    /// The asker's person, device and agent.
    pub(crate) person: PersonId,
    pub(crate) device: MachineId,
    pub(crate) agent: SessionName,
    /// When the person approved.
    pub(crate) at: Ms,
    /// When it stops covering replies, or 0 if that was ended early. `None` if the person was not asked about
    /// follow-ups: quiet replies then have no time limit.
    pub(crate) until: Option<Ms>,
    /// How many more replies may wake the agent.
    pub(crate) follow_ups: u64,
    /// How many more replies are delivered without a wake.
    pub(crate) quiet_replies: u64,
}

impl RequestApproval {
    /// Whether the time limit for replies has not passed. It counts as passed if the clock is over a minute before the
    /// approval, so that a clock set far back cannot extend it.
    pub(crate) fn covers_replies(&self, now: Ms) -> bool {
        self.until.is_none_or(|until| self.at <= now.plus(CLOCK_CORRECTION_MS) && now < until)
    }

    /// Whether the approval is valid for the session's current conversation. Only the address has to match if the
    /// approval has no conversation yet, or if this kind of session has none.
    pub(crate) fn is_for(
        &self,
        view: &StoreReader<'_>,
        session: &SessionRow,
    ) -> Result<bool, StoreError> {
        Ok(self.address == session.name
            && match &self.conversation {
                Some(conversation) if session.kind().has_conversation() => {
                    *conversation == super::conversations::current(view, session.id)?
                }
                _ => true,
            })
    }
}

/// Why a reply needs no new approval.
#[derive(Clone, Debug)]
pub(crate) enum ReplyRight {
    /// It is the answer that the agent asked for outside a guarded turn. It uses one free reply.
    Awaited,
    /// It is one of the first replies to a message sent outside a guarded turn. A terminal's mailbox accepts any number
    /// of them.
    Free,
    /// It uses one of this approval's follow-ups, and wakes the agent.
    FollowUp(RequestApproval),
    /// It uses one of this approval's replies that wake nobody.
    Quiet(RequestApproval),
}

/// How far a clock may step back without ending the follow-ups.
const CLOCK_CORRECTION_MS: u64 = 60_000;

/// The columns, in the order of the fields.
const COLUMNS: &str =
    "request, address, conversation, person, device, agent, at, until, follow_ups, quiet_replies";

fn read(row: &Row<'_>) -> ColumnResult<RequestApproval> {
    let mut columns = ColumnReader::of(row);
    Ok(RequestApproval {
        request: columns.parse_text()?,
        address: columns.parse_text()?,
        conversation: columns.text_or_none()?.map(ConversationId),
        person: columns.parse_text()?,
        device: columns.parse_text()?,
        agent: columns.parse_text()?,
        at: columns.ms()?,
        until: columns.ms_or_none()?,
        follow_ups: columns.count()?,
        quiet_replies: columns.count()?,
    })
}

/// Stores or replaces an approval.
pub(crate) fn put(tx: &mut StoreTx<'_>, row: &RequestApproval) -> Result<(), StoreError> {
    let sql = format!(
        "INSERT OR REPLACE INTO request_approvals ({COLUMNS})
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10)"
    );
    tx.execute(
        &sql,
        params![
            row.request.as_str(),
            row.address.as_str(),
            row.conversation.as_ref().map(|id| &id.0),
            row.person.as_str(),
            row.device.as_str(),
            row.agent.as_str(),
            row.at.as_i64(),
            row.until.map(Ms::as_i64),
            to_db_integer(row.follow_ups),
            to_db_integer(row.quiet_replies)
        ],
    )
    .map(drop)
}

pub(crate) fn get(
    view: &StoreReader<'_>,
    request: &Ulid,
) -> Result<Option<RequestApproval>, StoreError> {
    let sql = format!("SELECT {COLUMNS} FROM request_approvals WHERE request = ?1");
    view.row(&sql, [request.as_str()], read)
}

/// Returns the approval to which an item belongs, unless it has ended.
pub(crate) fn of_item(
    view: &StoreReader<'_>,
    item: &InboxRow,
) -> Result<Option<RequestApproval>, StoreError> {
    match (get(view, &item.id)?, &item.state.approval) {
        (None, Some(request)) => get(view, request),
        (own, _) => Ok(own),
    }
}

/// Lists the approvals that have a request, a follow-up or a task whose id ends with `suffix`.
pub(crate) fn find(
    view: &StoreReader<'_>,
    suffix: &str,
) -> Result<Vec<RequestApproval>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM request_approvals WHERE substr(request, -length(?1)) = ?1
           OR EXISTS (SELECT 1 FROM inbox WHERE (id = request OR inbox.conversation = request)
             AND ?1 IN (substr(id, -length(?1)), substr(task_id, -length(?1))))"
    );
    view.rows(&sql, [suffix], read)
}

/// Lists the approvals whose hour has not ended, oldest first.
pub(crate) fn running(view: &StoreReader<'_>, now: Ms) -> Result<Vec<RequestApproval>, StoreError> {
    let sql = format!("SELECT {COLUMNS} FROM request_approvals WHERE until > ?1 ORDER BY at");
    view.rows(&sql, [now.as_i64()], read)
}

/// Lists a request, the replies that its approval has covered, and the other messages of its task.
pub(crate) fn items(view: &StoreReader<'_>, request: &Ulid) -> Result<Vec<InboxRow>, StoreError> {
    let sql = format!(
        "SELECT {} FROM inbox WHERE id = ?1 OR conversation = ?1
           OR task_id = (SELECT task_id FROM inbox WHERE id = ?1) ORDER BY seq",
        inbox::COLUMNS
    );
    view.rows(&sql, [request.as_str()], inbox::read)
}

/// Ends the follow-ups and quiet replies of the selected approvals, and returns the ids of their requests. The requests
/// stay allowed. Approvals without a time limit are skipped.
pub(crate) fn end_follow_ups(
    tx: &mut StoreTx<'_>,
    selects: impl Fn(&RequestApproval) -> bool,
) -> Result<Vec<Ulid>, StoreError> {
    let mut ended = Vec::new();
    for approval in running(tx, Ms(0))?.into_iter().filter(selects) {
        ended.push(approval.request);
        put(tx, &RequestApproval { until: Some(Ms(0)), ..approval })?;
    }
    Ok(ended)
}

/// Which approvals end.
#[derive(Clone, Copy)]
pub(crate) enum EndedApprovals<'a> {
    Request(&'a Ulid),
    Person(&'a PersonId),
    /// All approvals for this agent. One given with `--act` stays, and loses only its follow-ups.
    GuardedAt(&'a SessionName),
    All,
}

/// Deletes approvals, so that they cover neither their requests nor any replies.
pub(crate) fn end(tx: &mut StoreTx<'_>, ended: EndedApprovals<'_>) -> Result<(), StoreError> {
    let delete = |condition: &str| format!("DELETE FROM request_approvals WHERE {condition}");
    match ended {
        EndedApprovals::Request(id) => tx.execute(&delete("request = ?1"), [id.as_str()]),
        EndedApprovals::Person(person) => tx.execute(&delete("person = ?1"), [person.as_str()]),
        EndedApprovals::GuardedAt(address) => {
            end_follow_ups(tx, |approval| approval.address == *address)?;
            let acts = format!("SELECT 1 FROM inbox WHERE id = request AND approved = {ToAct}");
            tx.execute(
                &delete(&format!("address = ?1 AND NOT EXISTS ({acts})")),
                [address.as_str()],
            )
        }
        EndedApprovals::All => tx.execute(&delete("TRUE"), ()),
    }
    .map(drop)
}
