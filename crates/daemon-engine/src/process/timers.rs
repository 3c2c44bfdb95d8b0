//! Runs periodic work: expiry every minute, and retention every six hours.
//! Spec: §2, §8.5

use messaging_core::time::Mono;
use messaging_store::{StoreError, StoreReader};

use crate::agents::held_messages;
use crate::agents::stages;
use crate::agents::tasks::{endings, executor, resend_missed};
use crate::clients::sessions::kept;
use crate::config::ChatRetention;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::people::consent::{grants, holds, signers};
use crate::people::{chats, history, notices};
use crate::store::{kv, mail_index, seen, suggestions, sweep};
use crate::transport::outbox;
use crate::turn::ctx::TurnContext;
use crate::turn::store_health::StoreHealth;

/// The schedule of the periodic sweeps.
#[derive(Debug)]
pub(crate) struct SweepTimers {
    minute: Mono,
    retention: Mono,
    /// When to run the next step of the work that is spread over several turns: deleting expired
    /// replay records, and the messages of channels that were left.
    leavings: Option<Mono>,
    /// Whether a sweep was skipped because the clock could not be trusted.
    postponed: bool,
    /// Whether deleted rows are still in the write-ahead log.
    swept: bool,
    /// Whether a checkpoint is due next minute, for example because a reader blocked the last.
    unfolded: bool,
    /// Whether the warning about a large write-ahead log was logged.
    told_large: bool,
}

impl SweepTimers {
    /// Creates the timers with both sweeps due immediately.
    pub(crate) fn new(now: Mono) -> Self {
        Self {
            minute: now,
            retention: now,
            leavings: None,
            postponed: false,
            swept: false,
            unfolded: false,
            told_large: false,
        }
    }

    /// Returns when the next sweep is due.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.leavings.into_iter().chain([self.minute, self.retention]).min()
    }

    /// Makes the per-minute sweep due at once, after a resume from sleep.
    pub(crate) fn on_system_resume(&mut self, now: Mono) {
        self.minute = now;
    }

    fn record_batch(&mut self, cx: &mut TurnContext<'_, '_>, batch: &sweep::SweepBatchResult) {
        if batch.more {
            self.retention = cx.mono().plus(SLICE_MS);
        }
        if batch.rows > 0 {
            // Checkpoint only after the sweep's last batch.
            self.swept |= !batch.more;
            self.unfolded = true;
            cx.log(LogEvent::SweepDone { rows: batch.rows as u64 });
        }
    }

    /// Whether a sweep has deleted rows since the last call.
    pub(crate) fn take_swept(&mut self) -> bool {
        std::mem::take(&mut self.swept)
    }
}

/// Brings the sweeps forward, because they find the work that a failed write has left. Damage would only fail them again.
pub(crate) fn store_failed(timers: &mut SweepTimers, health: &StoreHealth) {
    if !health.is_damaged() {
        timers.minute = timers.minute.min(health.backoff_until());
        timers.retention = timers.retention.min(health.backoff_until().plus(MINUTE_MS));
    }
}

/// Runs the sweeps that are due.
pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let now = cx.mono();
    if engine.timers.minute <= now {
        super::upgrade::take_back_guarded_access(engine, cx)?;
    }
    let may_expire = engine.clock.may_expire();
    if may_expire && std::mem::take(&mut engine.timers.postponed) {
        engine.timers.minute = now;
        engine.timers.retention = now;
    }

    if engine.timers.retention <= now {
        crate::store::lines::forget_unread_counts(cx.tx)?;
    }
    if engine.timers.minute <= now {
        engine.timers.minute = now.plus(MINUTE_MS);
        engine.timers.leavings = Some(now);
        // This finds the questions that a restart, a failed write or a full outbox has left.
        engine.shares.is_due = true;
        engine.timers.postponed |= !may_expire;
        super::restore::finish_interrupted(engine, cx)?;
        notices::alert_failed_uploads(engine, cx)?;
        crate::people::kept_files::alert_of_unkept(engine, cx)?;
        held_messages::notify_of_unconfirmed(engine, cx)?;
        outbox::release_future_retries(&mut engine.outbox, cx)?;
        kept::expire_sessions(engine, cx)?;
        history::schedule_if_linked(&mut engine.history, cx)?;
        suggestions::forget_gone(cx.tx)?;
        crate::store::lines::save_unread_counts(cx.tx)?;
        engine.resends.look_at_all(cx)?;
        if may_expire {
            crate::inbound::catch_up::record_online(&engine.link, cx)?;
        }
        grants::resend_future_dated(engine, cx)?;
        endings::fail_orphaned(engine, cx)?;
        // This finds the mail that a failed write or an older version has left.
        engine.consent.recheck_mail();
        if may_expire {
            expire(engine, cx)?;
        }
        notices::sync_alarm_notices(engine, cx)?;
        check_wal_size(&mut engine.timers, cx);
        engine.budgets.forget_full(now);
        engine.pace.forget_full(now);
    }

    if std::mem::take(&mut engine.store_health.has_erased)
        || engine.timers.leavings.is_some_and(|due| due <= now)
    {
        let more = chats::purge_deleted_messages(cx)?
            | (may_expire && seen::delete_expired(cx.tx, cx.wall())?);
        let has_scrubbed = mail_index::scrub_next_batch(cx.tx)?;
        engine.timers.swept |= kv::take(cx.tx, kv::ERASED)?.is_some() || has_scrubbed;

        // New entries would restart the scrubbing.
        let has_more_work = more
            | chats::reindex_next_batch(cx.tx)?
            | (has_scrubbed || crate::agents::archive::index_next_batch(cx.tx)?);
        engine.timers.leavings = has_more_work.then_some(now.plus(STEP_MS));
    }

    if engine.timers.retention <= now && !may_expire {
        engine.timers.retention = now.plus(RETENTION_MS);
        engine.timers.postponed = true;
    }
    if engine.timers.retention <= now {
        engine.timers.retention = now.plus(RETENTION_MS);
        engine.consent.mark_due();
        // A supervising host deletes the mail between the person's own agents.
        let unkept =
            if engine.has_host() { engine.own_device().map(|own| &own.person) } else { None };
        let sweep_result = sweep::run(cx.tx, &engine.config.retention, unkept, cx.wall())?;
        engine.timers.record_batch(cx, &sweep_result);
        for person in std::collections::BTreeSet::from_iter(&sweep_result.kept_for) {
            chats::retention::measure(engine, cx, person)?;
        }
        if !sweep_result.more {
            chats::retention::request_retention(engine.config.retention.chats, cx)?;
            kept::check_folders(cx)?;
        }
    }
    Ok(())
}

/// Deletes a batch of old chat messages, now that the setting in the file is known.
pub(crate) fn sweep_chats(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    stored: ChatRetention,
) -> Result<(), StoreError> {
    if engine.clock.may_expire() {
        let batch = chats::retention::apply_retention(engine.config.retention.chats, stored, cx)?;
        engine.timers.record_batch(cx, &batch);
    }
    Ok(())
}

/// Expires everything that has timed out, and resends what must not be lost.
fn expire(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
    outbox::expire(engine, cx)?;
    holds::expire(engine, cx)?;
    held_messages::expire(cx)?;
    grants::warn_expiring_trust(engine, cx)?;
    crate::resending::renewal::run_due(engine, cx)?;
    stages::expire(engine, cx)?;
    executor::resend::on_update_expired(engine, cx)?;
    resend_missed::resend(engine, cx)?;
    signers::send_due_snapshots(engine, cx)?;
    endings::fail_timed_out(engine, cx)
}

/// Shrinks the file and checkpoints the write-ahead log after a sweep, so that deleted data leaves the log too. If a
/// reader blocks it, it is retried next minute.
pub(crate) fn checkpoint(timers: &mut SweepTimers, rows: &StoreReader<'_>) {
    // A failure, as on a full disk, leaves the file as it is until the next sweep.
    let _ = rows.shrink();
    timers.unfolded = !rows.truncate_wal().unwrap_or(false);
}

/// Checkpoints a large log once no reader holds it, and warns of a very large one.
fn check_wal_size(timers: &mut SweepTimers, cx: &mut TurnContext<'_, '_>) {
    let bytes = cx.tx.log_bytes();
    timers.swept |= timers.unfolded || bytes > LARGE_LOG;
    let is_very_large = bytes > VERY_LARGE_LOG;
    if is_very_large && !timers.told_large {
        cx.log(LogEvent::StoreLogLarge { bytes });
    }
    timers.told_large = is_very_large;
}

const MINUTE_MS: u64 = 60_000;
/// The delay between two steps of work that spans turns, in ms.
const STEP_MS: u64 = 1_000;
/// The delay between two batches of a retention sweep, in ms.
const SLICE_MS: u64 = 50;
/// A size that the write-ahead log exceeds only while a reader blocks checkpoints: 64 MiB.
const LARGE_LOG: u64 = 64 << 20;
/// The log size that indicates a stuck reader: 512 MiB.
const VERY_LARGE_LOG: u64 = 512 << 20;
const RETENTION_MS: u64 = 6 * 3_600_000;
