//! Holds the calls that wait for workers: keepers, `worker.wait` and stop hooks.
//! Spec: §11 "Workers"

use messaging_core::ids::MachineId;
use messaging_core::time::Mono;
use messaging_ipc::methods::worker::{WaitedWorkers, WorkerNews};
use messaging_ipc::shapes::Done;
use messaging_store::{StoreError, StoreReader};

use crate::clients::ipc::ReplyHandle;
use crate::clients::lineage;
use crate::engine::DaemonEngine;
use crate::store::sessions::{self, SessionId};
use crate::store::workers;
use crate::turn::calls::CallKey;
use crate::turn::ctx::TurnContext;

/// The open calls. They are in memory: after a restart their clients call again.
#[derive(Debug, Default)]
pub(crate) struct WorkerWaitCalls {
    open: Vec<WorkerWaitCall>,
    /// Whether a worker ended or a call was added since the last check.
    changed: bool,
}

#[derive(Clone, Debug)]
struct WorkerWaitCall {
    reply: ReplyHandle,
    until: Option<Mono>,
    event: AwaitedWorkerEvent,
}

/// The event that a call waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AwaitedWorkerEvent {
    /// The order to stop this worker.
    Stop(SessionId),
    /// The end of all these workers, or of any.
    End { workers: Vec<SessionId>, any: bool },
    /// Mail or a result from this session's workers, or mail from its person.
    News(SessionId),
}

impl WorkerWaitCalls {
    /// Adds a call. It is answered in this turn if its event has happened.
    pub(crate) fn add(
        &mut self,
        reply: ReplyHandle,
        event: AwaitedWorkerEvent,
        until: Option<Mono>,
    ) {
        self.open.push(WorkerWaitCall { reply, until, event });
        self.changed = true;
    }

    /// Schedules a check of every call after this input.
    pub(super) fn mark_changed(&mut self) {
        self.changed = true;
    }

    /// Whether a worker's keeper is connected.
    pub(super) fn is_keeper_connected(&self, worker: SessionId) -> bool {
        self.open.iter().any(|wait| wait.event == AwaitedWorkerEvent::Stop(worker))
    }

    /// Tells a worker's keeper to stop it.
    pub(super) fn request_keeper_stop(&mut self, cx: &mut TurnContext<'_, '_>, worker: SessionId) {
        for wait in self.open.extract_if(.., |wait| wait.event == AwaitedWorkerEvent::Stop(worker))
        {
            wait.reply.send_result(cx, &Done::OK);
        }
    }

    /// Ends a session's wait for news, because its person sent a prompt.
    pub(crate) fn on_user_prompt(&mut self, cx: &mut TurnContext<'_, '_>, session: SessionId) {
        for wait in self.open.extract_if(.., |wait| wait.event == AwaitedWorkerEvent::News(session))
        {
            wait.reply.send_result(cx, &WorkerNews::Prompt);
        }
    }

    /// Drops the wait of a call that was already answered with an `internal` error.
    pub(crate) fn drop_failed_call(&mut self, call: &CallKey) {
        self.open.retain(|wait| !wait.reply.is_for_call(call));
    }

    /// Returns the next timeout.
    pub(super) fn deadline(&self) -> Option<Mono> {
        self.open.iter().filter_map(|wait| wait.until).min()
    }
}

/// Answers the calls whose event has happened or that have timed out.
pub(super) fn answer_due_calls(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let changed = std::mem::take(&mut engine.workers.waits.changed);
    // After a database failure, the calls removed here are answered `internal`.
    for wait in std::mem::take(&mut engine.workers.waits.open) {
        let has_timed_out = wait.until.is_some_and(|until| until <= cx.mono());
        match &wait.event {
            _ if engine.ipc.tier(wait.reply.conn).is_none() => continue,
            AwaitedWorkerEvent::End { workers, any } if changed || has_timed_out => {
                let wait_is_over = have_ended(cx.tx, workers, *any)?;
                if wait_is_over || has_timed_out {
                    let workers = super::views(engine, cx.tx, workers)?;
                    wait.reply.send_result(cx, &WaitedWorkers { workers, done: wait_is_over });
                    continue;
                }
            }
            AwaitedWorkerEvent::News(session)
                if changed || has_timed_out || cx.is_session_changed(*session) =>
            {
                if let Some(news) = poll_worker_news(cx.tx, *session, engine.home.machine.as_ref())?
                    .or(has_timed_out.then_some(WorkerNews::Timeout))
                {
                    wait.reply.send_result(cx, &news);
                    continue;
                }
            }
            _ => {}
        }
        engine.workers.waits.open.push(wait);
    }
    Ok(())
}

/// Whether the workers have ended, each with all its descendants.
fn have_ended(
    view: &StoreReader<'_>,
    awaited: &[SessionId],
    any: bool,
) -> Result<bool, StoreError> {
    let mut busy_workers = Vec::new();
    for row in workers::running(view)? {
        busy_workers.push(row.session);
        busy_workers.extend(lineage::ancestors(view, row.session)?);
    }
    let ended_count = awaited.iter().filter(|worker| !busy_workers.contains(worker)).count();
    Ok(ended_count == awaited.len() || (any && ended_count > 0))
}

fn poll_worker_news(
    view: &StoreReader<'_>,
    session: SessionId,
    own: Option<&MachineId>,
) -> Result<Option<WorkerNews>, StoreError> {
    let mut has_awaited_worker = false;
    for row in workers::running(view)?.iter().filter(|row| row.push) {
        has_awaited_worker |= sessions::parent(view, row.session)? == Some(session);
    }
    // Mail from the person ends a wait, but counts only while a worker is being awaited.
    let own_person_filter = if has_awaited_worker { own } else { None };
    if workers::has_news(view, session, own_person_filter)? {
        return Ok(Some(WorkerNews::News));
    }
    Ok((!has_awaited_worker).then_some(WorkerNews::NoWorkers))
}
