//! `allowed_conversations`: the approvals that also cover follow-ups.
//! Spec: §11 "Guarded turns"
//!
//! `inbox.conversation` names the allowed request from which an item descends.

use messaging_core::ids::{MachineId, PersonId, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_ipc::exchange::FOLLOW_UP_MS;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, ColumnResult, to_db_integer};
use super::exchanges::UNANSWERED;
use super::guard_rule::ItemApproval::ToAnswer;
use super::inbox::{self, InboxRow};
use super::sessions::SessionId;
use crate::store::inbox::ItemEvent;

/// One approval of a conversation.
#[derive(Clone, Debug)]
pub(crate) struct AllowedConversationRow {
    /// The request that the person allowed.
    pub(crate) request: Ulid,
    pub(crate) session: SessionId,
    /// The asker's person, device and address.
    pub(crate) person: PersonId,
    pub(crate) device: MachineId,
    pub(crate) agent: SessionName,
    /// How many follow-ups are left.
    pub(crate) remaining: u64,
    /// When the person allowed it.
    pub(crate) at: Ms,
}

impl AllowedConversationRow {
    /// Whether it covers another follow-up. A clock that was set back does not prolong it.
    pub(crate) fn is_live(&self, now: Ms) -> bool {
        self.remaining > 0
            && self.at <= now.plus(CLOCK_CORRECTION_MS)
            && now < self.at.plus(FOLLOW_UP_MS)
    }
}

/// How far a clock may step back without ending the approvals.
const CLOCK_CORRECTION_MS: u64 = 60_000;

const SELECT: &str =
    "SELECT request, session_id, person, device, agent, remaining, at FROM allowed_conversations";

fn read(row: &Row<'_>) -> ColumnResult<AllowedConversationRow> {
    let mut columns = ColumnReader::of(row);
    Ok(AllowedConversationRow {
        request: columns.parse_text()?,
        session: SessionId(columns.row_id()?),
        person: columns.parse_text()?,
        device: columns.parse_text()?,
        agent: columns.parse_text()?,
        remaining: columns.count()?,
        at: columns.ms()?,
    })
}

/// Stores or replaces an approval.
pub(crate) fn put(tx: &mut StoreTx<'_>, row: &AllowedConversationRow) -> Result<(), StoreError> {
    tx.execute(
        "INSERT OR REPLACE INTO allowed_conversations VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
        params![
            row.request.as_str(),
            row.session.0,
            row.person.as_str(),
            row.device.as_str(),
            row.agent.as_str(),
            to_db_integer(row.remaining),
            row.at.as_i64()
        ],
    )
    .map(drop)
}

/// Lists the approvals, with those that are used up or have expired. They stay until their agent closes.
pub(crate) fn all(view: &StoreReader<'_>) -> Result<Vec<AllowedConversationRow>, StoreError> {
    view.rows(&format!("{SELECT} ORDER BY at"), (), read)
}

/// Returns the approval of an item, or else of the request from which it descends.
pub(crate) fn of_item(
    view: &StoreReader<'_>,
    item: &Ulid,
) -> Result<Option<AllowedConversationRow>, StoreError> {
    let sql = format!(
        "{SELECT} WHERE request IN (?1, (SELECT conversation FROM inbox WHERE id = ?1)) ORDER BY request <> ?1 LIMIT 1"
    );
    view.row(&sql, params![item.as_str()], read)
}

/// Returns the approval that lets a follow-up wake its agent.
pub(crate) fn covering(
    view: &StoreReader<'_>,
    item: &Ulid,
) -> Result<Option<AllowedConversationRow>, StoreError> {
    let sql = format!(
        "{SELECT} WHERE request = (SELECT conversation FROM inbox WHERE id = ?1 AND approved = {ToAnswer})"
    );
    view.row(&sql, params![item.as_str()], read)
}

/// Whether the person has decided about the follow-ups of an item, also if that approval has ended.
pub(crate) fn limits_follow_ups(view: &StoreReader<'_>, item: &Ulid) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM inbox WHERE id = ?1 AND (conversation IS NOT NULL OR id IN (SELECT request FROM allowed_conversations))";
    Ok(view.row(sql, params![item.as_str()], |_| Ok(()))?.is_some())
}

/// Lists a conversation's allowed messages that its agent has not seen or not answered.
pub(crate) fn open_items(
    view: &StoreReader<'_>,
    row: &AllowedConversationRow,
) -> Result<Vec<InboxRow>, StoreError> {
    let sql = format!(
        "SELECT {} FROM inbox WHERE session_id = ?1 AND approved AND ?2 IN (id, conversation)
         AND (stage = 'delivered' AND NOT pointed OR {UNANSWERED})",
        inbox::COLUMNS
    );
    view.rows(&sql, params![row.session.0, row.request.as_str()], inbox::read)
}

/// Ends the selected approvals. Their open follow-ups become requests again.
pub(crate) fn end(
    tx: &mut StoreTx<'_>,
    selects: impl Fn(&AllowedConversationRow) -> bool,
) -> Result<(), StoreError> {
    for row in all(tx)?.into_iter().filter(selects) {
        for item in open_items(tx, &row)? {
            if covering(tx, &item.id)?.is_some() {
                inbox::apply(tx, &item.id, ItemEvent::ApprovalRevoked)?;
            }
        }
        inbox::apply(tx, &row.request, ItemEvent::JoinedApproval(&row.request))?;
        tx.execute(
            "DELETE FROM allowed_conversations WHERE request = ?1",
            params![row.request.as_str()],
        )?;
    }
    Ok(())
}
