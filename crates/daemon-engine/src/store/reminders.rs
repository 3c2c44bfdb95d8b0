//! The columns of `inbox` and `sent` that track questions and tasks without an answer.
//! Spec: §11 "After-tool delivery"

use messaging_core::ids::Ulid;
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::columns::ColumnReader;
use super::inbox::{self, COLUMNS, InboxRow, ItemEvent, UnseenItemFilter, audience_sql};
pub(crate) use super::item_rules::TurnInterruption;
use super::sessions::SessionId;
use super::stalled::OPEN;

/// Lists the oldest 20 items that the session was shown and has yet to answer: questions, typed
/// messages and own agents' messages without a reply, and the newest message of each open task.
///
/// A worker's own task is excluded, because it ends with the worker's process. So is plain mail that
/// is itself a reply, or comes from an ancestor or a descendant: an answer would steer a worker.
pub(crate) fn items_needing_answer(
    view: &StoreReader<'_>,
    session: SessionId,
    audience: UnseenItemFilter<'_>,
    now: Ms,
) -> Result<Vec<InboxRow>, StoreError> {
    oldest_items_needing_answer(view, session, audience, now, 20)
}

/// Records that the turn that was shown those items has ended before its time, and returns all of them.
pub(crate) fn record_interruption(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    now: Ms,
) -> Result<Vec<InboxRow>, StoreError> {
    let items = oldest_items_needing_answer(tx, session, UnseenItemFilter::All, now, i64::MAX)?;
    for item in &items {
        inbox::apply(tx, &item.id, ItemEvent::Interrupted)?;
    }
    Ok(items)
}

fn oldest_items_needing_answer(
    view: &StoreReader<'_>,
    session: SessionId,
    audience: UnseenItemFilter<'_>,
    now: Ms,
    limit: i64,
) -> Result<Vec<InboxRow>, StoreError> {
    let (peer_turn, person) = audience.sql_params();
    let sql = format!(
        "SELECT {COLUMNS} FROM inbox WHERE session_id = ?1 AND {}
           AND (stage <> 'delivered' OR pointed) AND NOT reported AND exp > ?4
           AND CASE WHEN task_id IS NULL OR task_id IN (SELECT task FROM workers WHERE session_id = ?1)
             THEN (require_reply IS NOT NULL OR typed
                 OR (consent = 'self' AND task_id IS NULL AND reply_to IS NULL AND relation IS NULL))
               AND NOT EXISTS (SELECT 1 FROM sent WHERE sent.reply_to = inbox.id AND NOT automatic)
               AND NOT EXISTS (SELECT 1 FROM sent WHERE sent.session_id = ?1 AND NOT automatic
                 AND require_reply IS NULL AND ts >= arrived_at AND to_device = from_device AND to_agent = from_agent)
             ELSE EXISTS (SELECT 1 FROM tasks WHERE tasks.id = task_id AND role = 'executor' AND {OPEN})
               AND seq = (SELECT max(seq) FROM inbox AS other WHERE other.session_id = ?1 AND other.task_id = inbox.task_id)
           END
         ORDER BY seq LIMIT ?5",
        audience_sql()
    );
    view.rows(&sql, params![session.0, peer_turn, person, now.as_i64(), limit], inbox::read)
}

/// Whether the session is waiting for a file, or for a task, worker or question that it started at or after
/// `since`. It counts as waiting until it has been shown the result.
pub(crate) fn is_awaiting_others(
    view: &StoreReader<'_>,
    session: SessionId,
    since: Ms,
) -> Result<bool, StoreError> {
    let row = view.row(
        "SELECT 1 FROM tasks WHERE session_id = ?1 AND role = 'requester' AND created_at >= ?2
           AND id NOT IN (SELECT task FROM workers WHERE NOT push)
           AND (state IN ('TASK_STATE_SUBMITTED', 'TASK_STATE_WORKING')
             OR id IN (SELECT id FROM news WHERE session_id = ?1 AND NOT offered))
         UNION ALL SELECT 1 FROM sent WHERE session_id = ?1 AND ts >= ?2 AND asks AND task_id IS NULL
           AND (stage NOT IN ('replied', 'rejected', 'expired') AND (first_copy IS NULL OR wakes > 0)
             OR id IN (SELECT reply_to FROM inbox WHERE session_id = ?1 AND stage = 'delivered' AND NOT pointed))
         UNION ALL SELECT 1 FROM held_sends WHERE session_id = ?1 AND at >= ?2 AND outcome IS NULL AND summary ->> 'asks'
         UNION ALL SELECT 1 FROM news WHERE session_id = ?1 AND NOT offered AND kind = 'files'",
        params![session.0, since.as_i64()],
        |_| Ok(()),
    )?;
    Ok(row.is_some())
}

/// What has happened about an item that is still owed an answer.
#[derive(Debug, Default)]
pub(crate) struct ReminderRecord {
    /// How many times the model was reminded.
    pub(crate) reminders: u64,
    /// What it said before each reminder.
    pub(crate) said: String,
    /// Whether the person typed the item.
    pub(crate) is_typed: bool,
    /// The delay that its sender was last told of.
    pub(crate) told: Option<AnswerDelayReason>,
    pub(crate) interruption: TurnInterruption,
}

/// Why an answer has not come yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AnswerDelayReason {
    Failure,
    Background,
    Approval,
}

impl AnswerDelayReason {
    pub(crate) const ALL: [Self; 3] = [Self::Failure, Self::Background, Self::Approval];

    /// Returns the notice for the sender.
    pub(crate) const fn notice(self) -> &'static str {
        match self {
            Self::Failure => {
                "[automatic] The agent's turn ended in an error, and it waits for its person or \
                 another message."
            }
            Self::Background => "[automatic] The agent is waiting for a background command.",
            Self::Approval => {
                "[automatic] The agent has answered, and its person has yet to send that."
            }
        }
    }

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Failure => "failure",
            Self::Background => "background",
            Self::Approval => "approval",
        }
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|delay| delay.as_str() == text)
    }
}

/// Reads an item's record.
pub(crate) fn load_record(view: &StoreReader<'_>, id: &Ulid) -> Result<ReminderRecord, StoreError> {
    let sql =
        "SELECT reminders, coalesce(said, ''), typed, told, interrupted FROM inbox WHERE id = ?1";
    let row = view.row(sql, params![id.as_str()], |row| {
        let mut columns = ColumnReader::of(row);
        Ok(ReminderRecord {
            reminders: columns.count()?,
            said: columns.text()?,
            is_typed: columns.flag()?,
            told: columns.variant_or_none(AnswerDelayReason::parse)?,
            interruption: match columns.count()? {
                stored if stored == TurnInterruption::Uninterrupted as u64 => {
                    TurnInterruption::Uninterrupted
                }
                stored if stored == TurnInterruption::Reminded as u64 => TurnInterruption::Reminded,
                _ => TurnInterruption::Unmentioned,
            },
        })
    })?;
    Ok(row.unwrap_or_default())
}

/// Records that the daemon wrote a sent message, which therefore does not count as the agent's reply.
pub(crate) fn set_automatic(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    tx.execute("UPDATE sent SET automatic = 1 WHERE id = ?1", params![id.as_str()]).map(drop)
}

/// Records that a sent message asks for a reply.
pub(crate) fn set_asks(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    tx.execute("UPDATE sent SET asks = 1 WHERE id = ?1", params![id.as_str()]).map(drop)
}

/// Whether the daemon wrote a sent message for its agent.
pub(crate) fn is_automatic(view: &StoreReader<'_>, id: &Ulid) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM sent WHERE id = ?1 AND automatic";
    Ok(view.row(sql, params![id.as_str()], |_| Ok(()))?.is_some())
}
