//! The table of the engine's components that have pending work between inputs. A new component adds
//! one row, and must fill in every field.
//! Spec: §8.1

use messaging_core::time::Mono;
use messaging_store::StoreError;

use super::DaemonEngine;
use crate::agents::news::waiters;
use crate::agents::{presence, withholding, workers};
use crate::membership::{appends, flows, key_directory, rotation};
use crate::people::{approvers, consent, history};
use crate::process::{snapshot, timers};
use crate::transport::{link, outbox};
use crate::turn::calls::CallKey;
use crate::turn::ctx::TurnContext;
use crate::{inbound, judging, resending};

pub(super) struct EngineComponent {
    /// Does the work that is due. It runs after each input, in the order of [`PARTS`].
    pub(super) run_due: fn(&mut DaemonEngine, &mut TurnContext<'_, '_>) -> Result<(), StoreError>,
    /// Returns when work is next due.
    pub(super) deadline: fn(&DaemonEngine) -> Option<Mono>,
    /// Drops a call's pending work and its `Reply`, after the input that carried the call has
    /// failed.
    pub(super) forget: fn(&mut DaemonEngine, &CallKey),
    /// Drops in-memory state that may be missing from the store because a write failed. It must not make a write due before
    /// the backoff ends, or calls that only read would fail too.
    pub(super) store_failed: fn(&mut DaemonEngine),
}

pub(super) const PARTS: &[EngineComponent] = &[
    EngineComponent {
        run_due: timers::run_due,
        deadline: |engine| engine.timers.deadline(),
        forget: noop_forget_reply,
        store_failed: |engine| timers::store_failed(&mut engine.timers, &engine.store_health),
    },
    EngineComponent {
        run_due: |engine, cx| {
            snapshot::run_due(engine, cx);
            Ok(())
        },
        deadline: |engine| engine.snapshot.deadline(),
        forget: |engine, call| engine.snapshot.drop_failed_call(call),
        store_failed: |engine| engine.snapshot.store_failed(),
    },
    EngineComponent {
        run_due: flows::run_due,
        deadline: |engine| engine.flows.deadline(),
        forget: |engine, call| engine.flows.drop_failed_call(call),
        store_failed: flows::store_failed,
    },
    EngineComponent {
        run_due: key_directory::run_due,
        deadline: key_directory::deadline,
        forget: |engine, call| engine.key_directory.drop_failed_call(call),
        store_failed: |engine| engine.key_directory.store_failed(),
    },
    EngineComponent {
        run_due: link::run_due,
        deadline: |engine| engine.link.deadline(),
        forget: noop_forget_reply,
        store_failed: reset_with_link,
    },
    EngineComponent {
        run_due: inbound::run_due,
        deadline: |engine| engine.inbound.deadline(),
        forget: noop_forget_reply,
        store_failed: reset_with_link,
    },
    EngineComponent {
        run_due: inbound::catch_up::run_due,
        deadline: |engine| engine.link.catch_up.map(|state| state.until),
        forget: noop_forget_reply,
        store_failed: reset_with_link,
    },
    EngineComponent {
        run_due: rotation::run_due,
        deadline: |engine| engine.rotation.deadline(),
        forget: |engine, call| engine.rotation.drop_failed_call(call),
        store_failed: |engine| engine.rotation.store_failed(),
    },
    EngineComponent {
        run_due: appends::run_due,
        deadline: |engine| engine.appends.deadline(),
        forget: noop_forget_reply,
        store_failed: reset_with_link,
    },
    EngineComponent {
        run_due: consent::signers::run_due,
        deadline: |_| None,
        forget: noop_forget_reply,
        store_failed: |engine| engine.consent.mark_due(),
    },
    EngineComponent {
        run_due: judging::run_due,
        deadline: |engine| engine.judging.deadline(),
        forget: |engine, call| engine.judging.senders.drop_failed_call(call),
        store_failed: |engine| engine.judging.store_failed(),
    },
    EngineComponent {
        run_due: withholding::run_due,
        deadline: |_| None,
        forget: noop_forget_reply,
        store_failed: rescheduled_by_sweep,
    },
    EngineComponent {
        run_due: crate::handlers::share_queue::run_due,
        deadline: |engine| engine.shares.deadline(),
        forget: noop_forget_reply,
        store_failed: |engine| engine.shares.store_failed(),
    },
    EngineComponent {
        run_due: workers::run_due,
        deadline: |engine| engine.workers.deadline(),
        forget: |engine, call| {
            engine.workers.waits.drop_failed_call(call);
            engine.workers.rests.drop_failed_call(call);
        },
        store_failed: |engine| engine.workers.store_failed(engine.store_health.backoff_until()),
    },
    EngineComponent {
        run_due: |engine, cx| {
            engine.approvals.run_due(cx);
            Ok(())
        },
        deadline: |engine| engine.approvals.deadline(),
        forget: |engine, call| engine.approvals.drop_failed_call(call),
        store_failed: acts_after_batch,
    },
    EngineComponent {
        run_due: approvers::run_due,
        deadline: |engine| engine.approvers.remote.deadline(),
        forget: |engine, call| engine.approvers.remote.drop_failed_call(call),
        // Without the connection each approver counts as offline, and so is sent its prompts again.
        store_failed: reset_with_link,
    },
    EngineComponent {
        run_due: history::run_due,
        deadline: |engine| if can_send_mail(engine) { engine.history.deadline() } else { None },
        forget: noop_forget_reply,
        store_failed: rescheduled_by_sweep,
    },
    EngineComponent {
        run_due: resending::run_due,
        deadline: |engine| {
            if resending::can_resend(engine) { engine.resends.deadline() } else { None }
        },
        forget: noop_forget_reply,
        store_failed: rescheduled_by_sweep,
    },
    EngineComponent {
        run_due: outbox::flush,
        deadline: |engine| if can_send_mail(engine) { engine.outbox.deadline() } else { None },
        forget: noop_forget_reply,
        store_failed: reset_with_link,
    },
    EngineComponent {
        run_due: waiters::run_due,
        deadline: |engine| engine.waiters.deadline(),
        forget: |engine, call| engine.waiters.drop_failed_call(call),
        store_failed: |engine| {
            engine.waiters.store_failed();
            engine.windows.store_failed();
        },
    },
    EngineComponent {
        run_due: presence::run_due,
        deadline: |engine| if can_send_mail(engine) { engine.presence.deadline() } else { None },
        forget: noop_forget_reply,
        store_failed: reset_with_link,
    },
    // Kept files follow the committed rows, in `settle`.
    EngineComponent {
        run_due: |_, _| Ok(()),
        deadline: |engine| engine.kept_files.deadline(),
        forget: noop_forget_reply,
        store_failed: acts_after_batch,
    },
    // Wakes start in `settle`, after the commit.
    EngineComponent {
        run_due: |_, _| Ok(()),
        deadline: |engine| engine.wakes.deadline(),
        forget: noop_forget_reply,
        store_failed: acts_after_batch,
    },
];

fn noop_forget_reply(_: &mut DaemonEngine, _: &CallKey) {}

/// For state that belongs to the relay connection, which every failed write closes.
fn reset_with_link(_: &mut DaemonEngine) {}

/// For a schedule that the minute's sweep rebuilds from the rows. That sweep follows every failed write.
fn rescheduled_by_sweep(_: &mut DaemonEngine) {}

/// For a component that stores nothing, and whose effects are either answers or made after the batch has ended.
fn acts_after_batch(_: &mut DaemonEngine) {}

/// Whether mail can be sent. No send is due otherwise.
fn can_send_mail(engine: &DaemonEngine) -> bool {
    engine.link.accepts_mail() && !engine.realm.sends_paused()
}
