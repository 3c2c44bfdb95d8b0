//! Deletes expired rows, table by table, one limited batch (a slice) at a time.
//! Spec: §8.5

use messaging_core::ids::PersonId;
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreTx, params};

use super::{causal_budget, kept_mail, kv, mail_index, sent_text};
use crate::config::RetentionConfig;

/// The result of one slice.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SweepBatchResult {
    /// The number of deleted or kept rows.
    pub(crate) rows: usize,
    /// Whether there may be more.
    pub(crate) more: bool,
    /// The other person of each row that was kept instead.
    pub(crate) kept_for: Vec<PersonId>,
}

/// Deletes one slice of expired rows: at most [`SLICE`] per table, moving to the next table only
/// when the previous ones are done.
///
/// Unread items of a live or kept session, and open tasks, are never deleted by age. Other mail is kept as chats are,
/// unless the person has set a period for it, or it was exchanged with `unkept`.
pub(crate) fn run(
    tx: &mut StoreTx<'_>,
    keep: &RetentionConfig,
    unkept: Option<&PersonId>,
    now: Ms,
) -> Result<SweepBatchResult, StoreError> {
    let cutoff_for_days = |days: u16| now.minus(u64::from(days) * DAY_MS);
    let mut batch_result = SweepBatchResult::default();
    // With the default settings no mail is deleted, so the steps that read all of it can wait for some days.
    let keeps_all = keep.keeps_read
        && keep.keeps_sent
        && keep.keeps_tasks
        && keep.chats.days().is_none()
        && unkept.is_none();
    let last_full = Ms(kv::get_number(tx, kv::FULL_SWEEP_AT)?);
    let is_full = !keeps_all || last_full > now || now.since(last_full) >= FULL_SWEEP_MS;

    let expired_count =
        kept_mail::expire(tx, keep, unkept, is_full, now, SLICE, &mut batch_result.kept_for)?;
    batch_result.record_deleted(expired_count);
    if batch_result.more {
        return Ok(batch_result);
    }

    let expiry_deletions = [
        (
            "DELETE FROM idempotency WHERE (scope, key) IN (
               SELECT scope, key FROM idempotency WHERE until <= ?1 LIMIT ?2)",
            now,
        ),
        // The record of a channel that was left keeps its copies out. So only the oldest beyond 10,000 are deleted, after
        // their messages.
        (
            "DELETE FROM channels_left WHERE rowid IN (
               SELECT rowid FROM channels_left WHERE until <= ?1
               AND rowid <= (SELECT max(rowid) FROM channels_left) - 10000 AND NOT EXISTS (
                 SELECT 1 FROM lines WHERE room_kind = 'channel' AND room_id = channels_left.id) LIMIT ?2)",
            now,
        ),
        (
            "DELETE FROM notices WHERE seq IN (SELECT seq FROM notices WHERE acked_at <= ?1 LIMIT \
             ?2)",
            cutoff_for_days(keep.read_days),
        ),
        (
            "DELETE FROM notices WHERE seq IN (SELECT seq FROM notices WHERE at <= ?1 LIMIT ?2)",
            cutoff_for_days(keep.chats.days().unwrap_or(NOTICE_DAYS)),
        ),
        (
            "DELETE FROM contact_requests WHERE rowid IN (
               SELECT rowid FROM contact_requests WHERE exp <= ?1 LIMIT ?2)",
            now,
        ),
        (
            "DELETE FROM tombstones WHERE (id, person) IN (SELECT id, person FROM tombstones \
             WHERE until <= ?1 LIMIT ?2)",
            now,
        ),
        (
            "DELETE FROM arrived_mail WHERE (id, person) IN (SELECT id, person FROM arrived_mail \
             WHERE until <= ?1 LIMIT ?2)",
            now,
        ),
        (
            "DELETE FROM request_approvals WHERE rowid IN (
               SELECT rowid FROM request_approvals WHERE at <= ?1 LIMIT ?2)",
            cutoff_for_days(APPROVAL_DAYS),
        ),
        // Keep an extra day, so that setting the clock back cannot make one of today's grants valid
        // again.
        (
            "DELETE FROM spent WHERE rowid IN (SELECT rowid FROM spent WHERE exp <= ?1 LIMIT ?2)",
            cutoff_for_days(1),
        ),
    ];

    for (sql, until) in expiry_deletions {
        batch_result.record_deleted(tx.execute(sql, params![until.as_i64(), SLICE])?);
        if batch_result.more {
            return Ok(batch_result);
        }
    }

    // Delete the rows that were orphaned by the deletions above.
    batch_result.record_deleted(tx.execute(
        "DELETE FROM workers WHERE session_id IN (
           SELECT session_id FROM workers WHERE NOT EXISTS (
             SELECT 1 FROM tasks WHERE id = task AND role = 'executor') LIMIT ?1)",
        params![SLICE],
    )?);
    batch_result.record_deleted(tx.execute(
        "DELETE FROM sessions WHERE id IN (
           SELECT id FROM sessions WHERE closed_at IS NOT NULL
             AND NOT EXISTS (SELECT 1 FROM workers WHERE session_id = sessions.id)
             AND NOT EXISTS (SELECT 1 FROM inbox WHERE session_id = sessions.id)
             AND NOT EXISTS (SELECT 1 FROM sent WHERE session_id = sessions.id)
             AND NOT EXISTS (SELECT 1 FROM held_sends WHERE session_id = sessions.id)
             AND NOT EXISTS (SELECT 1 FROM tasks WHERE session_id = sessions.id) LIMIT ?1)",
        params![SLICE],
    )?);

    batch_result.record_deleted(causal_budget::delete_older_than(
        tx,
        cutoff_for_days(keep.sent_days),
        SLICE,
    )?);

    if is_full {
        kept_mail::prune(tx)?;
        batch_result.record_deleted(sent_text::delete_orphaned(tx, SLICE)?);
        batch_result.record_deleted(mail_index::prune_deleted(tx, SLICE)?);
        if keeps_all && !batch_result.more {
            kv::set(tx, kv::FULL_SWEEP_AT, &now.0.to_string())?;
        }
    }
    Ok(batch_result)
}

impl SweepBatchResult {
    /// Records how many rows a limited statement deleted.
    fn record_deleted(&mut self, rows: usize) {
        self.rows += rows;
        self.more |= rows >= SLICE as usize;
    }
}

/// How long notifications are kept if chats are kept for good.
const NOTICE_DAYS: u16 = 30;
const DAY_MS: u64 = 86_400_000;
const FULL_SWEEP_MS: u64 = 7 * DAY_MS;
/// The maximum rows of one table deleted per turn, so that a large backlog does not block other
/// work for long.
const SLICE: u32 = 500;

/// How long an approval is kept: longer than a closed window keeps its address.
const APPROVAL_DAYS: u16 = 60;

#[cfg(test)]
mod tests {
    use messaging_store::SqlStore;

    use super::*;
    use crate::config::DaemonConfig;
    use crate::store::LAYOUT;

    const NOW: Ms = Ms(1_800_000_000_000);

    fn sweep_all(store: &SqlStore) -> (usize, usize) {
        let mut turns = 0;
        let mut rows = 0;
        loop {
            let swept = store
                .write(|tx| {
                    run(tx, &DaemonConfig::default().retention, "p".parse().ok().as_ref(), NOW)
                })
                .unwrap();
            assert!(swept.rows <= 6 * SLICE as usize, "{swept:?}");
            turns += 1;
            rows += swept.rows;
            if !swept.more {
                return (turns, rows);
            }
        }
    }

    fn fill(store: &SqlStore, sql: &str) {
        let rows = format!(
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1200) {sql} \
             FROM n"
        );
        store.write(|tx| tx.execute(&rows, ())).unwrap();
    }

    #[test]
    fn sweep_forgets_only_left_channels_beyond_ten_thousand() {
        let store = SqlStore::open_in_memory(&LAYOUT, &[]).unwrap();
        fill(&store, "INSERT INTO channels_left (rowid, id, until) SELECT i * 10, i, 1");
        assert_eq!(sweep_all(&store).1, 200);
    }

    #[test]
    fn sweep_deletes_old_rows_of_any_table_in_batches() {
        for (table, sql) in [
            ("idempotency", "INSERT INTO idempotency SELECT 's', i, 'h', '{}', 1"),
            (
                "inbox",
                "INSERT INTO inbox (id, from_device, from_person, from_label, session_id, session_name, kind, message_id,
                   context_id, preview, attachments, wake, stage, bytes, ts, arrived_at, read_at, exp, message)
                 SELECT i, 'd', 'p', 'l', 1, 's', 'message', i, i, '', 0, 0, 'read', 1, 1, 1, 1, 1, '{}'",
            ),
            (
                "sent",
                "INSERT INTO sent (id, to_person, to_device, to_label, type, message_id, context_id, stage, history, ts, exp,
                   settled_at) SELECT i, 'p', 'd', 'l', 'message', i, i, 'read', '[]', 1, 1, 1",
            ),
            ("sent_text", "INSERT INTO sent_text SELECT i, '{}'"),
            ("notices", "INSERT INTO notices (id, category, at) SELECT i, 'alert', 1"),
            ("spent", "INSERT INTO spent SELECT i, 1"),
            ("ancestry", "INSERT INTO ancestry SELECT i, i, NULL, 1, 1"),
            ("contact_requests", "INSERT INTO contact_requests SELECT 'd', i, i, '{}', '{}', 1, 1"),
        ] {
            let store = SqlStore::open_in_memory(&LAYOUT, &[]).unwrap();
            fill(&store, sql);

            let (turns, rows) = sweep_all(&store);
            assert!(turns >= 3 && rows >= 1_200, "{table}: {rows} in {turns}");
            let left = format!("SELECT count(*) FROM {table}");
            assert_eq!(store.view().row(&left, (), |row| row.get::<_, i64>(0)).unwrap(), Some(0));
        }
    }
}
