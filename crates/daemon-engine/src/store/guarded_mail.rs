//! Finds the delivered mail of guarded senders that the person or its agent can still act on.
//! Spec: §6.9 "Enforcement"

use messaging_core::ids::{Address, Ulid};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, params};

use super::inbox::{self, COLUMNS, InboxRow};
use super::item_rules::IS_GUARDED;
use super::session_kind::SessionKind;
use super::sessions::SessionId;
use super::stalled::OPEN;

/// Selects the unexpired items of running agents that the person can still tell them to carry out. `?1` is the time.
fn actionable_condition_sql() -> String {
    let has_conversation = SessionKind::sql(SessionKind::has_conversation);
    format!(
        "{IS_GUARDED} AND exp > ?1
         AND session_id IN (SELECT id FROM sessions WHERE closed_at IS NULL AND {has_conversation})
         AND (task_id IS NULL OR task_id IN (SELECT id FROM tasks WHERE role = 'executor' AND {OPEN}))"
    )
}

/// Lists the latest 100 such items.
pub(crate) fn latest_actionable(
    view: &StoreReader<'_>,
    now: Ms,
) -> Result<Vec<InboxRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM inbox WHERE {} ORDER BY seq DESC LIMIT 100",
        actionable_condition_sql()
    );
    view.rows(&sql, params![now.as_i64()], inbox::read)
}

/// Returns one such item.
pub(crate) fn actionable_by_id(
    view: &StoreReader<'_>,
    id: &Ulid,
    now: Ms,
) -> Result<Option<InboxRow>, StoreError> {
    let sql =
        format!("SELECT {COLUMNS} FROM inbox WHERE id = ?2 AND {}", actionable_condition_sql());
    view.row(&sql, params![now.as_i64(), id.as_str()], inbox::read)
}

/// Lists the guarded questions from an address, and the requests to carry out, that a session has seen and not answered.
/// The newest comes first.
pub(crate) fn unanswered_from(
    view: &StoreReader<'_>,
    session: SessionId,
    from: &Address,
    now: Ms,
) -> Result<Vec<InboxRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM inbox WHERE seq IN (
             SELECT seq FROM inbox INDEXED BY inbox_asks
               WHERE session_id = ?1 AND exp > ?4 AND require_reply IS NOT NULL AND consent = 'guarded'
             UNION SELECT seq FROM inbox INDEXED BY inbox_act WHERE session_id = ?1 AND exp > ?4 AND approved = 2)
           AND from_person = ?2 AND from_agent = ?3 AND task_id IS NULL AND NOT reported
           AND (stage <> 'delivered' OR pointed) AND NOT EXISTS (SELECT 1 FROM sent WHERE sent.reply_to = inbox.id AND NOT automatic)
         ORDER BY seq DESC"
    );
    view.rows(
        &sql,
        params![session.0, from.person.as_str(), from.session.as_str(), now.as_i64()],
        inbox::read,
    )
}
