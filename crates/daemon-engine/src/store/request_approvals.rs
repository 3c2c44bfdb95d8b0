//! `request_approvals`: one record for each request that the person has allowed.
//! Spec: §11 "Guarded turns"
//!
//! `inbox.conversation` names the approval to which an item belongs, also after that has ended.

use messaging_core::ids::{MachineId, PersonId, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, ColumnResult, to_db_integer};
use super::conversations::ConversationId;
use super::guard_rule::ItemApproval::ToAct;
use crate::store::inbox;
use crate::store::inbox::InboxRow;
use crate::store::sessions::SessionRow;

/// What one yes covers.
#[derive(Clone, Debug)]
pub(crate) struct RequestApproval {
    /// The message that the person was shown.
    pub(crate) request: Ulid,
    /// The agent that may answer.
    pub(crate) address: SessionName,
    /// `None` until a conversation opens at that address.
    pub(crate) conversation: Option<ConversationId>,
    /// The asker's person, device and agent.
    pub(crate) person: PersonId,
    pub(crate) device: MachineId,
    pub(crate) agent: SessionName,
    pub(crate) at: Ms,
    /// When it stops covering replies. `None` if the person was not asked about follow-ups.
    pub(crate) until: Option<Ms>,
    /// How many more replies may wake the agent.
    pub(crate) follow_ups: u64,
    /// How many more replies are delivered without a wake.
    pub(crate) quiet_replies: u64,
}

impl RequestApproval {
    /// Whether the time for replies is still running. A clock that was set back does not prolong it.
    pub(crate) fn covers_replies(&self, now: Ms) -> bool {
        self.until.is_none_or(|until| self.at <= now.plus(CLOCK_CORRECTION_MS) && now < until)
    }

    /// Whether it is for the conversation that has this session now.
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

/// What lets a reply through.
#[derive(Clone, Debug)]
pub(crate) enum ReplyRight {
    Awaited,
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

/// Lists a request with the replies that its approval has covered, and with its task's other messages.
pub(crate) fn items(view: &StoreReader<'_>, request: &Ulid) -> Result<Vec<InboxRow>, StoreError> {
    let sql = format!(
        "SELECT {} FROM inbox WHERE id = ?1 OR conversation = ?1
           OR task_id = (SELECT task_id FROM inbox WHERE id = ?1) ORDER BY seq",
        inbox::COLUMNS
    );
    view.rows(&sql, [request.as_str()], inbox::read)
}

/// Ends the follow-ups of the selected approvals, and returns their requests. Those stay allowed.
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
    /// Those for an agent, unless the person told it to act.
    GuardedAt(&'a SessionName),
    All,
}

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
