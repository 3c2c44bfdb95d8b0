//! Runs the engine in the store's turns, and recovers when a turn's writes fail.
//! Spec: §8.1, §7 "Store failures"

use messaging_core::time::{Mono, Now};
use messaging_ipc::request::RequestId;
use messaging_store::{
    BatchEndContext, BatchMode, BatchOutcome, InputContext, PendingEffects, StateMachine,
    StoreError,
};

use super::DaemonEngine;
use super::components::PARTS;
use crate::agents::{wake, withholding};
use crate::clients::changes::VolatileState;
use crate::clients::ipc;
use crate::events::LogEvent;
use crate::people::kept_files;
use crate::process::{lifecycle, status, timers};
use crate::transport::link;
use crate::turn::ctx::TurnContext;
use crate::turn::input::{ConnId, DaemonEffect, DaemonInput, is_about_the_process};

/// Identifies who must be told if an input's database writes fail.
#[derive(Debug)]
pub enum DaemonInputOrigin {
    /// A request, which is answered `internal`.
    Call(ConnId, RequestId),
    /// A new connection, which is closed.
    Opened(ConnId),
    /// Any other input has no caller to answer.
    Other,
}

impl StateMachine for DaemonEngine {
    type In = DaemonInput;
    type Out = DaemonEffect;
    type Ticket = DaemonInputOrigin;

    fn batch(input: &DaemonInput) -> BatchMode {
        match input {
            DaemonInput::Start => BatchMode::Alone,
            DaemonInput::IpcOpened { .. } => BatchMode::Free,
            DaemonInput::IpcRequest { .. }
            | DaemonInput::IpcClosed { .. }
            | DaemonInput::LinkUp { .. }
            | DaemonInput::RoutePathChanged(_)
            | DaemonInput::LinkFrame { .. }
            | DaemonInput::LinkDown { .. }
            | DaemonInput::Saved { .. }
            | DaemonInput::Woken { .. }
            | DaemonInput::Judged { .. }
            | DaemonInput::ShareRunEnded(..)
            | DaemonInput::ChatRetentionRead(_)
            | DaemonInput::FolderMissing(_)
            | DaemonInput::KeeperLost { .. }
            | DaemonInput::UploadFailed { .. }
            | DaemonInput::UploadLeftBehind(_)
            | DaemonInput::FileKept(..)
            | DaemonInput::DialsOwnRelay(_)
            | DaemonInput::DuplicateRelay
            | DaemonInput::Answered { .. }
            | DaemonInput::Woke
            | DaemonInput::Snapshotted { .. }
            | DaemonInput::Tick
            | DaemonInput::Stop => BatchMode::Shared,
        }
    }

    fn ticket(&self, input: &DaemonInput) -> DaemonInputOrigin {
        match input {
            DaemonInput::IpcRequest { conn, request } => {
                DaemonInputOrigin::Call(*conn, request.id.clone())
            }
            DaemonInput::IpcOpened { conn, .. } => DaemonInputOrigin::Opened(*conn),
            _ => DaemonInputOrigin::Other,
        }
    }

    fn handle(
        &mut self,
        turn: &mut InputContext<'_>,
        input: DaemonInput,
        out: &mut PendingEffects<DaemonEffect>,
    ) -> Result<(), StoreError> {
        let may_write = Self::batch(&input) != BatchMode::Free;
        let is_tick = matches!(input, DaemonInput::Tick);
        if let DaemonInput::IpcRequest { conn, request } = &input {
            self.calls.open((*conn, request.id.clone()));
        }
        // With a damaged store the daemon still reports its status and can be stopped.
        let skips_store_work = self.store_health.is_damaged()
            && (is_about_the_process(&input) || (self.is_stopping() && is_tick));

        let mut cx = TurnContext::new(turn, out);
        if self.clock.observe(cx.now) && !self.is_stopping() {
            link::redial_now(self, &mut cx);
        }
        if skips_store_work {
            self.dispatch(&mut cx, input)?;
            if self.lifecycle.run_due(&cx, self.outbox.in_flight()) {
                lifecycle::finish(self, &mut cx);
            }
            self.calls.mark_answered(cx.into_answered());
            return Ok(());
        }

        if self.store_health.is_stale() {
            self.reload(cx.tx, cx.now.wall)?;
            self.store_health.mark_reloaded();
        }
        // Tried on every input, because the first input's writes may have failed.
        if may_write {
            lifecycle::start_once(self, &mut cx)?;
        }
        // A right may have run out since the last input.
        if matches!(input, DaemonInput::IpcRequest { .. }) && !self.store_health.is_failing() {
            withholding::run_due(self, &mut cx)?;
        }

        self.dispatch(&mut cx, input)?;
        // While the database is failing, timers back off: due work would only fail again at once.
        if may_write && (!is_tick || self.store_health.may_try(cx.mono())) {
            self.run_due(&mut cx)?;
            status::refresh(self, &cx)?;
        }
        self.calls.mark_answered(cx.into_answered());
        Ok(())
    }

    fn refused(
        &mut self,
        ticket: DaemonInputOrigin,
        error: StoreError,
        now: Now,
        out: &mut PendingEffects<DaemonEffect>,
    ) {
        if self.store_health.record_failure(error, now.mono) {
            out.push(DaemonEffect::Log(LogEvent::StoreFailing { error: error.name() }));
        }
        let call = match ticket {
            DaemonInputOrigin::Call(conn, id) => Some((conn, id)),
            DaemonInputOrigin::Opened(conn) => {
                out.push(DaemonEffect::IpcClose { conn });
                None
            }
            DaemonInputOrigin::Other => None,
        };
        if let Some(call) = &call {
            for part in PARTS {
                (part.forget)(self, call);
            }
        }
        // The failed input's frames were never sent, so close the relay connection and let it
        // restart from the stored state.
        if let Some(link) =
            self.link.drop_for_store(self.store_health.next_reconnect_at(now.mono), now.wall)
        {
            out.push(DaemonEffect::LinkClose { link });
        }
        link::forget_link(self);
        self.health_cache.invalidate();
        for part in PARTS {
            (part.store_failed)(self);
        }
        debug_assert!(
            !call.as_ref().is_some_and(|call| self.calls.has_reply_handle(call)),
            "a part kept the reply of a failed call"
        );
        let failed_call = call.filter(|call| self.calls.drop_failed_call(call));
        for (conn, id) in failed_call.into_iter().chain(self.calls.take_orphaned()) {
            out.push(ipc::internal_error_response(conn, &id, error));
        }
    }

    fn settle(
        &mut self,
        settled: &mut BatchEndContext<'_>,
        out: &mut PendingEffects<DaemonEffect>,
    ) {
        match settled.outcome {
            BatchOutcome::Committed(commit) => {
                self.calls.on_committed();
                self.snapshot.on_committed();
                self.waiters.on_committed(settled.now.mono);
                self.windows.on_committed(settled.now.mono);
                if commit.changed > 0 && self.store_health.record_success() {
                    out.push(DaemonEffect::Log(LogEvent::StoreRecovered {}));
                }
                if self.timers.take_swept() {
                    timers::checkpoint(&mut self.timers, &settled.rows);
                }
            }
            BatchOutcome::Failed(error) => {
                self.store_health.mark_stale();
                self.judging.store_failed();
                for (conn, id) in self.calls.take_lost() {
                    out.push(ipc::internal_error_response(conn, &id, error));
                }
            }
        }

        let committed = matches!(settled.outcome, BatchOutcome::Committed(_));
        self.shares.after_batch(&settled.rows, out);
        self.approvals.notify_due(settled.now.mono, &self.config.notify, out);
        self.approvers.remote.notify_due(settled.now.mono, &self.config.notify, out);
        wake::dispatch_due_wakes(self, &settled.rows, settled.now, committed, out);

        let wrote =
            matches!(settled.outcome, BatchOutcome::Committed(commit) if commit.changed > 0);
        kept_files::after_batch(self, &settled.rows, settled.now, wrote, out);

        if self.changes.is_watched() {
            let health = self.health();
            let is_damaged = self.is_damaged();
            let activity_version = self.activities.version()
                + self.approvals.version()
                + self.kept_files.version
                + self.approvers.remote.version();
            let now = VolatileState {
                health,
                is_damaged,
                waiters: self.waiters.len(),
                activity: activity_version,
            };
            self.changes.notify_if_changed(wrote, now, out);
        }

        // If the reload fails, the next input tries again.
        if self.store_health.is_stale() && self.reload(&settled.rows, settled.now.wall).is_ok() {
            self.store_health.mark_reloaded();
        }
        // Clear `unsaved` only once memory matches the database: after a failed input, memory
        // contained uncommitted changes.
        if !self.store_health.is_stale()
            && let Some(directory) = self.realm.directory_mut()
        {
            directory.unsaved = false;
        }
    }

    fn deadline(&self) -> Option<Mono> {
        let backoff_until = self.store_health.backoff_until();
        if self.is_stopping() {
            // While stopping, no other work runs, even if it is overdue.
            return self.lifecycle.deadline().map(|at| at.max(backoff_until));
        }
        let component_deadlines = PARTS.iter().filter_map(|part| (part.deadline)(self));
        component_deadlines.chain(self.lifecycle.deadline()).min().map(|at| at.max(backoff_until))
    }
}
