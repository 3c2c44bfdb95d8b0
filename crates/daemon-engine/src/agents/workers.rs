//! Tracks workers, and hands back each one's result exactly once.
//! Spec: §11 "Workers"
//!
//! A worker consists of a process, a session and a task. A separate process, the keeper, runs the
//! worker's command and reports to the daemon. The daemon runs nothing itself; it only kills a
//! command whose keeper is gone.

pub(crate) mod idle_keepers;
pub(crate) mod waits;

use std::collections::BTreeSet;

use messaging_core::code::Code;
use messaging_core::ids::{SessionAddress, Ulid};
use messaging_core::output::{self, OUTPUT_BYTES};
use messaging_core::peer_text::PeerText;
use messaging_core::receipt::Receipt;
use messaging_core::task::TaskState;
use messaging_core::time::Mono;
use messaging_ipc::methods::worker::End;
use messaging_ipc::shapes::{EndReason, Observed, Worker, WorkerResult, WorkerScope, WorkerState};
use messaging_store::{StoreError, StoreReader};
use serde_json::json;

use crate::agents::news::pending_delivery::{self, PendingDeliveryFilter};
use crate::agents::tasks::endings;
use crate::agents::tasks::executor::{self, DAEMON, ExecutorReport, ReportedArtifact};
use crate::clients::{lineage, sessions};
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::people::notices;
use crate::store::sessions::{self as session_rows, SessionId};
use crate::store::workers::{self, WorkerRow};
use crate::store::{held, held_sends};
use crate::transport::receipts;
use crate::turn::ctx::{TurnContext, split_refusal};
use crate::turn::input::DaemonEffect;
use idle_keepers::IdleKeepers;
use waits::WorkerWaitCalls;

/// The time between two checks of the keepers, in ms.
const CHECK_MS: u64 = 1_000;
/// How long a keeper whose process is unknown may stay disconnected, in ms.
const RECONNECT_MS: u64 = 3_000;

/// The total output of all results in one response, in bytes, so that the response fits an IPC
/// line.
const ANSWER_BYTES: usize = 1_048_576;

/// A worker's last report.
#[derive(Debug, Default)]
pub(crate) struct WorkerFinalReport {
    pub(crate) output: String,
    /// Whether the start of the output is missing.
    pub(crate) cut: bool,
    /// How the command ended. `None` if the keeper was lost.
    pub(crate) end: Option<End>,
    /// `None` if the keeper is lost or reports no observations.
    pub(crate) observed: Option<Observed>,
}

/// The calls that wait for workers, and the schedule for checking keepers.
#[derive(Debug)]
pub(crate) struct WorkerTracker {
    pub(crate) waits: WorkerWaitCalls,
    pub(crate) rests: IdleKeepers,
    /// `None` while no worker runs.
    next_check: Option<Mono>,
    /// The workers whose keeper has no known process and was not connected at `absent_since`.
    absent: BTreeSet<SessionId>,
    absent_since: Mono,
}

impl WorkerTracker {
    /// Schedules a first check, for workers left by the previous daemon process.
    pub(crate) fn new(now: Mono) -> Self {
        let waits = WorkerWaitCalls::default();
        let absent_workers = BTreeSet::new();
        Self {
            waits,
            rests: IdleKeepers::default(),
            next_check: Some(now),
            absent: absent_workers,
            absent_since: now,
        }
    }

    /// Schedules checks, because a worker was added.
    pub(crate) fn on_worker_added(&mut self, now: Mono) {
        self.next_check.get_or_insert(now.plus(CHECK_MS));
    }

    /// Checks the keepers and the waits again, because the end of a worker may have been undone.
    pub(crate) fn store_failed(&mut self, retry_at: Mono) {
        self.next_check.get_or_insert(retry_at);
        self.waits.mark_changed();
    }

    /// Returns the time of the next check or timeout.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.next_check.into_iter().chain(self.waits.deadline()).chain(self.rests.deadline()).min()
    }
}

/// Checks the keepers if a check is due, and answers the waits that have finished.
pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if engine.workers.next_check.is_some_and(|at| at <= cx.mono()) {
        check_keepers(engine, cx)?;
    }
    engine.workers.rests.run_due(cx, |conn| engine.ipc.tier(conn).is_some())?;
    waits::answer_due_calls(engine, cx)
}

fn check_keepers(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let now = cx.mono();
    let running_workers = workers::running(cx.tx)?;
    engine.workers.next_check = (!running_workers.is_empty()).then(|| now.plus(CHECK_MS));
    let mut absent_keepers = BTreeSet::new();
    for row in &running_workers {
        if let Some(keeper) = row.keeper {
            engine.ipc.add_host(keeper);
            cx.emit(DaemonEffect::CheckKeeper { task: row.task, keeper, command: row.command });
        } else if row.stoppable.is_none() && !engine.workers.waits.is_keeper_connected(row.session)
        {
            absent_keepers.insert(row.session);
        }
    }
    // If a keeper's process is unknown, it cannot be looked up, so the keeper counts as gone once
    // it stays disconnected.
    let tracker = &mut engine.workers;
    tracker.absent.retain(|session| absent_keepers.contains(session));
    if now.since(tracker.absent_since) >= RECONNECT_MS {
        tracker.absent_since = now;
        let previously_absent = std::mem::replace(&mut tracker.absent, absent_keepers);
        for row in running_workers.iter().filter(|row| previously_absent.contains(&row.session)) {
            end_lost_worker(engine, cx, &row.task)?;
        }
    }
    Ok(())
}

/// Ends a worker whose keeper and processes are gone, with its last stored output.
pub(crate) fn end_lost_worker(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    task: &Ulid,
) -> Result<(), StoreError> {
    let Some(row) = workers::by_task(cx.tx, task)? else { return Ok(()) };
    let (output, cut) = workers::output_tail(cx.tx, row.session)?;
    finish_with_result(
        engine,
        cx,
        row,
        WorkerFinalReport { output, cut, ..WorkerFinalReport::default() },
    )
}

/// Tells the keepers of a session and of its descendants to stop their commands, and ends the
/// descendants' rests.
pub(crate) fn stop(
    state: &mut WorkerTracker,
    cx: &mut TurnContext<'_, '_>,
    session: SessionId,
) -> Result<(), StoreError> {
    for row in workers::running(cx.tx)?.into_iter().filter(|row| !row.stopping) {
        if row.session == session || lineage::is_descendant(cx.tx, row.session, session)? {
            state.waits.request_keeper_stop(cx, row.session);
            workers::update(cx.tx, &WorkerRow { stopping: true, ..row })?;
        }
    }

    for resting in state.rests.sessions() {
        if resting != session && lineage::is_descendant(cx.tx, resting, session)? {
            state.rests.retire(cx, resting)?;
        }
    }
    Ok(())
}

/// Stores the result, ends the task and closes the session, all in this turn. A second call changes
/// nothing.
pub(crate) fn finish_with_result(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mut row: WorkerRow,
    WorkerFinalReport { output, cut, end, observed }: WorkerFinalReport,
) -> Result<(), StoreError> {
    let Some(session) = session_rows::get(cx.tx, row.session)? else { return Ok(()) };
    if row.result.is_some() {
        return Ok(());
    }
    // A message that steers the worker counts as handed over only if a hook confirmed that the
    // model got it.
    pending_delivery::retract(cx, session.id, PendingDeliveryFilter::default())?;

    let stderr = end.as_ref().filter(|end| end.exit != Some(0)).map(|end| end.stderr.as_str());
    if let Some(observed) = &observed {
        row.branch = observed.branch.as_deref().map(str::to_owned);
    }
    let mut observed = observed.unwrap_or_default();
    let prompt_history = engine.approvals.on_agent_ended(cx, session.id);
    observed.denied = prompt_history.denied;
    observed.unanswered = prompt_history.unanswered;
    engine.activities.remove_session(session.id);
    engine.warnings.remove_session(session.id);

    let held = held_sends::waiting(cx.tx)?.into_iter().filter(|held| held.session == session.id);
    let result = WorkerResult {
        held: held.map(|held| held.id).collect(),
        reason: end.as_ref().map_or(EndReason::Lost, |end| end.reason),
        exit: end.as_ref().and_then(|end| end.exit),
        signal: end.as_ref().and_then(|end| end.signal),
        output: PeerText::new(output),
        stderr: stderr.unwrap_or_default().into(),
        cut,
        unread: workers::unread_parent_messages(cx.tx, session.id)?,
        ended_at: cx.wall(),
        branch: row.branch.clone(),
    };
    // Store the result first: ending the task of a running worker would only request a stop.
    row.result = Some(result.clone());
    workers::update(cx.tx, &row)?;
    workers::set_observed(cx.tx, row.session, &observed)?;

    end_task(engine, cx, &row.task, &result, &observed)?;
    crate::handlers::answer_approver(engine, cx, &session, &row.task, &result, &observed)?;
    if row.stopping {
        engine.workers.rests.retire(cx, session.id)?;
    }
    // Reset the parent's wake budget, so that an agent with many workers is woken for each result.
    if let Some(parent) = session.tree.parent {
        engine.waiters.reset_wake_budget(parent, cx.mono());
    }

    sessions::end(cx, &session)?;
    engine.ipc.unbind_session(&session);
    // Reject messages that await approval for this worker, or the next worker with its name would
    // get them.
    for waiting in held::for_session(cx.tx, session.id)? {
        held::delete(cx.tx, &waiting)?;
        notices::ack_request_notice(cx, &waiting.id)?;
        receipts::send(
            engine,
            cx,
            &waiting.device,
            &Receipt::rejected(waiting.id, Code::UnknownSession),
        )?;
    }
    endings::fail_orphaned(engine, cx)?;
    stop(&mut engine.workers, cx, session.id)?;

    engine.workers.waits.request_keeper_stop(cx, session.id);
    engine.workers.waits.mark_changed();
    engine.presence.mark_changed();
    cx.log(LogEvent::WorkerEnded { name: session.name });
    Ok(())
}

fn end_task(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    task: &Ulid,
    result: &WorkerResult,
    observed: &Observed,
) -> Result<(), StoreError> {
    let Some(mut row) = executor::load_task(cx, task)? else { return Ok(()) };
    let stderr = Some(("stderr", &result.stderr)).filter(|(_, text)| !text.is_empty());
    for (name, text) in [("output", &result.output)].into_iter().chain(stderr) {
        let value = json!({"artifactId": name, "name": name, "parts": [{"text": text}]});
        let artifact = Some(ReportedArtifact { value, append: false, last_chunk: None });
        let report = ExecutorReport { artifact, ..ExecutorReport::default() };
        // If the task has reached its size limit, the output is stored only in the result.
        row = split_refusal(executor::apply_report(engine, cx, row.clone(), report, DAEMON))?
            .unwrap_or(row);
    }
    let state = match (result.reason, result.exit) {
        (EndReason::Exited, Some(0)) => TaskState::Completed,
        (EndReason::Stopped, _) => TaskState::Canceled,
        _ => TaskState::Failed,
    };
    let mut text = format!("The worker {}.", result.summary());
    if observed.folder.is_none()
        && let Some(branch) = result.branch.as_ref()
    {
        text += &format!(" Its branch is {branch}.");
    }
    if result.cut {
        text += " Only the end of its output was kept.";
    }
    if !result.unread.is_empty() {
        let unread_ids: Vec<&str> = result.unread.iter().map(Ulid::as_str).collect();
        text += &format!(" It never got these messages: {}.", unread_ids.join(", "));
    }
    if let Some(sentence) = result.describe_held() {
        text = format!("{text} {sentence}");
    }
    let text = format!("{text}\n{}", observed.describe(10));
    executor::end(engine, cx, row, state, Some(json!([{"text": text.trim_end()}])))
}

/// Converts a worker to an IPC result.
pub(crate) fn view(
    engine: &DaemonEngine,
    rows: &StoreReader<'_>,
    row: WorkerRow,
) -> Result<Worker, StoreError> {
    let session = session_rows::get(rows, row.session)?.ok_or(StoreError::Corrupt)?;
    let me = engine.active_member().ok().map(|ready| ready.me);
    Ok(Worker {
        address: me.map(|me| SessionAddress::new(&me.person, &session.name, &me.label)),
        name: session.name,
        parent: row.parent,
        depth: row.depth,
        task: row.task,
        scope: session.tree.scope.unwrap_or(WorkerScope::Tree),
        title: PeerText::new(session.title.unwrap_or_default()),
        steer_key: row.steer_key,
        state: if row.result.is_some() { WorkerState::Ended } else { WorkerState::Running },
        pid: row.command.map(|process| process.pid),
        keeper_pid: row.keeper.map(|process| process.pid),
        started_at: row.started_at,
        cwd: row.cwd,
        harness: row.harness,
        conversation: row.conversation,
        branch: row.branch,
        result: row.result,
    })
}

/// Converts the workers of these sessions to IPC results.
pub(crate) fn views(
    engine: &DaemonEngine,
    rows: &StoreReader<'_>,
    sessions: &[SessionId],
) -> Result<Vec<Worker>, StoreError> {
    let worker_rows =
        sessions.iter().filter_map(|session| workers::get(rows, *session).transpose());
    let bytes_per_worker = OUTPUT_BYTES.max(ANSWER_BYTES / sessions.len().max(1));
    worker_rows
        .map(|row| Ok(truncate_output(view(engine, rows, row?)?, bytes_per_worker)))
        .collect()
}

/// Keeps the last `bytes` of a worker's output.
pub(crate) fn truncate_output(mut worker: Worker, bytes: usize) -> Worker {
    if let Some(result) =
        worker.result.as_mut().filter(|result| result.output.as_untrusted().len() > bytes)
    {
        result.output = output::tail(result.output.as_untrusted(), bytes).into();
        result.cut = true;
    }
    worker
}
