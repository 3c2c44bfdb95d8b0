//! Finds the received and sent messages that belong to open exchanges.
//! Spec: §11 "Activity and approvals"

use messaging_core::ids::Ulid;
use messaging_core::limits::TTL_MS;
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::columns::ColumnReader;
use super::inbox::{self, COLUMNS, InboxRow};
use super::item_rules::{IS_GUARDED, MAY_WAKE};
use super::reminders::AnswerDelayReason;
use super::sent::SentRow;
use super::sessions::SessionId;
use super::stalled::OPEN;
use super::waiting_mail::WITHHELD_TASKS;

/// A received request that has no answer yet.
#[derive(Debug)]
pub(crate) struct OpenRequestRow {
    pub(crate) item: InboxRow,
    /// Whether its agent was shown it, or a pointer to it.
    pub(crate) is_seen: bool,
    /// Whether it is unseen in an idle or closed window, which would be woken for it after an approval.
    pub(crate) lacks_approval: bool,
    pub(crate) is_for_peer_turn: bool,
    /// Whether the agent has responded to this message of a task.
    pub(crate) is_reported: bool,
    /// The delay that its sender was told of.
    pub(crate) delay: Option<AnswerDelayReason>,
}

/// Which open requests a query returns.
#[derive(Clone, Copy)]
pub(crate) enum OpenRequestFilter {
    All,
    /// The guarded ones that a session has not seen.
    UnseenBy(SessionId),
    /// Those of them of which the person has not been notified.
    NewFor(SessionId),
}

/// Selects the questions without a reply. A person also answers their own agent with any later message,
/// and a colleague's agent with one that is neither a question nor a reply to something else. Only a reply answers a handoff.
pub(super) const UNANSWERED: &str = "require_reply IS NOT NULL AND task_id IS NULL AND NOT reported
    AND NOT EXISTS (SELECT 1 FROM sent WHERE sent.reply_to = inbox.id AND NOT automatic)
    AND NOT (session_id IN (SELECT id FROM sessions WHERE agent = 'cli' AND closed_at IS NULL)
      AND EXISTS (SELECT 1 FROM sent WHERE sent.session_id = inbox.session_id AND type = 'message'
        AND to_person || '/' || to_agent = inbox.from_person || '/' || inbox.from_agent AND ts >= inbox.arrived_at
        AND (inbox.consent IS 'self' OR inbox.from_agent <> 'cli' AND sent.reply_to IS NULL AND NOT asks))
      AND json_type(inbox.message, '$.metadata.\"urn:messaging:ext:reply:v1\".handoff') IS NOT 'true')";

/// Lists the open requests, oldest first: other people's unseen ones, the unanswered questions, and each open task's latest message.
pub(crate) fn open_requests(
    view: &StoreReader<'_>,
    filter: OpenRequestFilter,
    now: Ms,
) -> Result<Vec<OpenRequestRow>, StoreError> {
    let open_tasks =
        format!("FROM tasks WHERE role = 'executor' AND {OPEN} AND id NOT IN ({WITHHELD_TASKS})");
    let unseen = format!(
        "SELECT seq FROM inbox INDEXED BY inbox_session
         WHERE stage = 'delivered' AND NOT pointed AND consent IS NOT 'self' AND exp > ?1
           AND CASE WHEN task_id IS NULL THEN ({UNANSWERED}) OR (require_reply IS NULL AND wake_hint AND reply_to IS NULL)
             ELSE task_id IN (SELECT id {open_tasks}) END"
    );
    let in_open_session =
        "session_id IN (SELECT id FROM sessions WHERE closed_at IS NULL AND ?2 IS NULL)";
    let (session, selection) = match filter {
        OpenRequestFilter::UnseenBy(session) => {
            (Some(session.0), format!("{unseen} AND session_id = ?2 AND {IS_GUARDED}"))
        }
        OpenRequestFilter::NewFor(session) => (
            Some(session.0),
            format!("{unseen} AND session_id = ?2 AND {IS_GUARDED} AND NOT notified"),
        ),
        OpenRequestFilter::All => (
            None,
            format!(
                "{unseen} AND {in_open_session}
             UNION SELECT seq FROM inbox INDEXED BY inbox_asks WHERE {in_open_session} AND exp > ?1 AND {UNANSWERED}
             UNION SELECT (SELECT max(seq) FROM inbox WHERE task_id = tasks.id AND +session_id = tasks.session_id) {open_tasks}"
            ),
        ),
    };

    let sql = format!(
        "SELECT {COLUMNS}, stage <> 'delivered' OR pointed AS is_seen,
           stage = 'delivered' AND NOT pointed AND {IS_GUARDED} AND wake_hint AND NOT {MAY_WAKE} AND exp > ?1
             AND EXISTS (SELECT 1 FROM sessions WHERE sessions.id = session_id AND closed_at IS NULL AND state = 'idle'
               AND (hooks OR kept_at IS NOT NULL) AND NOT is_worker) AS lacks_approval,
           {} AS is_for_peer_turn, reported > 0 AS is_reported, coalesce(told, '') AS delay
         FROM inbox WHERE seq IN ({selection}) ORDER BY seq",
        inbox::for_peer_turn_sql()
    );
    view.rows(&sql, params![now.as_i64(), session], |row| {
        Ok(OpenRequestRow {
            item: inbox::read(row)?,
            is_seen: row.get("is_seen")?,
            is_reported: row.get("is_reported")?,
            lacks_approval: row.get("lacks_approval")?,
            is_for_peer_turn: row.get("is_for_peer_turn")?,
            delay: AnswerDelayReason::parse(&row.get::<_, String>("delay")?),
        })
    })
}

/// Lists the sent messages whose exchanges may be open, oldest first. An outcome is listed for a week after its request expired.
/// An ended worker's result is left out, because it waits in the list of workers.
pub(crate) fn sent_requests(view: &StoreReader<'_>, now: Ms) -> Result<Vec<Ulid>, StoreError> {
    let sql = format!(
        "SELECT DISTINCT coalesce(first_copy, id) FROM sent WHERE id IN (
           SELECT id FROM sent INDEXED BY sent_exchanges WHERE (asks AND wakes > 0 OR stage = 'held' OR outcome_unread)
             AND exp > ?2 AND (outcome_unread OR (exp > ?1 AND task_id IS NULL AND (asks OR NOT was_approved)))
             AND (stage IN ('rejected', 'expired') OR NOT EXISTS (SELECT 1 FROM workers JOIN tasks ON tasks.id = workers.task
               WHERE workers.task = sent.task_id AND role = 'requester' AND NOT {OPEN}))
           UNION SELECT id FROM held WHERE exp > ?1 AND judged_in IS NULL
           UNION SELECT request_id FROM tasks WHERE role = 'requester' AND {OPEN}
           UNION SELECT reply_to FROM inbox INDEXED BY inbox_session
             WHERE session_id IN (SELECT id FROM sessions WHERE closed_at IS NULL) AND stage = 'delivered' AND awaited AND exp > ?1
               AND EXISTS (SELECT 1 FROM sent WHERE sent.id = inbox.reply_to AND asks))
         ORDER BY ts, id"
    );
    view.rows(&sql, params![now.as_i64(), now.minus(TTL_MS).as_i64()], |row| {
        ColumnReader::of(row).parse_text()
    })
}

/// Returns the latest reply to a sent message.
pub(crate) fn latest_reply(
    view: &StoreReader<'_>,
    sent: &SentRow,
) -> Result<Option<InboxRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM inbox INDEXED BY inbox_reply WHERE reply_to = ?1 AND from_device = \
         ?2 ORDER BY seq DESC LIMIT 1"
    );
    view.row(&sql, params![sent.id.as_str(), sent.to_device.as_str()], inbox::read)
}

/// Whether a person has answered a message without naming it, by the rule of [`UNANSWERED`].
pub(crate) fn is_answered_implicitly(
    view: &StoreReader<'_>,
    sent: &Ulid,
) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM sent JOIN inbox USING (session_id) WHERE sent.id = ?1
        AND from_person || '/' || from_agent = to_person || '/' || to_agent AND arrived_at >= sent.ts
        AND (consent IS 'self' OR inbox.session_name <> 'cli' AND inbox.reply_to IS NULL AND require_reply IS NULL)";
    Ok(view.row(sql, params![sent.as_str()], |_| Ok(()))?.is_some())
}

/// Records that a question, a held message or a task has ended without a reply that could be read instead.
/// A task that its requester canceled has no outcome to read.
pub(crate) fn set_outcome_unread(tx: &mut StoreTx<'_>, request: &Ulid) -> Result<(), StoreError> {
    let sql = r#"UPDATE sent SET outcome_unread = 1 WHERE id = ?1 AND (asks OR task_id IS NOT NULL OR history LIKE '%"held"%')
        AND NOT EXISTS (SELECT 1 FROM sent AS other WHERE other.task_id = sent.task_id AND other.type = 'task.cancel')"#;
    tx.execute(sql, params![request.as_str()]).map(drop)
}

/// Records that the sender has seen how its request ended.
pub(crate) fn set_outcome_read(tx: &mut StoreTx<'_>, request: &Ulid) -> Result<(), StoreError> {
    // Commands poll this, and a read needs no commit.
    if is_outcome_unread(tx, request)? {
        tx.execute("UPDATE sent SET outcome_unread = 0 WHERE id = ?1", params![request.as_str()])?;
    }
    Ok(())
}

pub(crate) fn is_outcome_unread(
    view: &StoreReader<'_>,
    request: &Ulid,
) -> Result<bool, StoreError> {
    let sql = "SELECT outcome_unread FROM sent WHERE id = ?1";
    Ok(view.row(sql, params![request.as_str()], |row| ColumnReader::of(row).flag())? == Some(true))
}

/// Whether the person has read an agent's item themselves.
pub(crate) fn was_shown_to_person(view: &StoreReader<'_>, item: &Ulid) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM inbox WHERE id = ?1 AND shown_to_person";
    Ok(view.row(sql, [item.as_str()], |_| Ok(()))?.is_some())
}
