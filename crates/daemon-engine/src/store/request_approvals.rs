//! `request_approvals`: one record for each request that the person has allowed.
//! Spec: §6.9 "Holds"
//!
//! An approval covers one message, for one conversation of one agent. That is the conversation that is open when the
//! person approves, or the next one to open at that address. In another conversation, for example after `/clear`, an
//! unanswered request needs approval again. A follow-up is a new request.
//!
//! [`end`] deletes an approval. That happens when the person denies the request, answers it themselves or blocks the
//! sender, when the judge holds it for another decision, when its delivery fails, when a backup is restored, and after
//! 60 days.

use messaging_core::ids::{MachineId, PersonId, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, ColumnResult};
use super::conversations::ConversationId;
use crate::store::inbox;
use crate::store::inbox::InboxRow;
use crate::store::sessions::SessionRow;

/// The person's approval of one request.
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
}

impl RequestApproval {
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

/// The columns, in the order of the fields.
const COLUMNS: &str = "request, address, conversation, person, device, agent, at";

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
    })
}

/// Stores or replaces an approval.
pub(crate) fn put(tx: &mut StoreTx<'_>, row: &RequestApproval) -> Result<(), StoreError> {
    let sql = format!(
        "INSERT OR REPLACE INTO request_approvals ({COLUMNS}, follow_ups, quiet_replies)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, 0, 0)"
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

/// Lists the approvals that have a request or a task whose id ends with `suffix`.
pub(crate) fn find(
    view: &StoreReader<'_>,
    suffix: &str,
) -> Result<Vec<RequestApproval>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM request_approvals WHERE substr(request, -length(?1)) = ?1
           OR EXISTS (SELECT 1 FROM inbox WHERE id = request
             AND ?1 IN (substr(id, -length(?1)), substr(task_id, -length(?1))))"
    );
    view.rows(&sql, [suffix], read)
}

/// Lists a request, and the other messages of its task.
pub(crate) fn items(view: &StoreReader<'_>, request: &Ulid) -> Result<Vec<InboxRow>, StoreError> {
    let sql = format!(
        "SELECT {} FROM inbox WHERE id = ?1
           OR task_id = (SELECT task_id FROM inbox WHERE id = ?1) ORDER BY seq",
        inbox::COLUMNS
    );
    view.rows(&sql, [request.as_str()], inbox::read)
}

/// Which approvals end.
#[derive(Clone, Copy)]
pub(crate) enum EndedApprovals<'a> {
    Request(&'a Ulid),
    Person(&'a PersonId),
    All,
}

/// Deletes approvals.
pub(crate) fn end(tx: &mut StoreTx<'_>, ended: EndedApprovals<'_>) -> Result<(), StoreError> {
    let delete = |condition: &str| format!("DELETE FROM request_approvals WHERE {condition}");
    match ended {
        EndedApprovals::Request(id) => tx.execute(&delete("request = ?1"), [id.as_str()]),
        EndedApprovals::Person(person) => tx.execute(&delete("person = ?1"), [person.as_str()]),
        EndedApprovals::All => tx.execute(&delete("TRUE"), ()),
    }
    .map(drop)
}
