//! `worker.*`.
//! Spec: §11 "Workers"

pub(super) mod follow_up;
mod rest;
mod spawn;

use messaging_core::code::Code;
use messaging_core::ids::{SessionName, Ulid};
use messaging_core::task::TaskState;
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::worker::{
    AwaitNews, Finish, GetObserved, ListWorkers, OneWorker, Report, Reported, SetScope, Start,
    StopWorkers, WaitForWorkers, WaitedWorkers, Watch, WorkerNews, Workers,
};
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::scalars::True;
use messaging_ipc::shapes::{Done, Observed};
use messaging_store::{StoreError, StoreReader};

use super::{HandlerResponse, HandlerResult, IpcCallContext, not_found};
use crate::agents::tasks::executor;
use crate::agents::workers::waits::AwaitedWorkerEvent;
use crate::agents::workers::{self, WorkerFinalReport, view, views};
use crate::clients::{lineage, sessions};
use crate::engine::DaemonEngine;
use crate::store::inbox::InboxEvent;
use crate::store::sessions::{self as session_rows, SessionId};
use crate::store::workers::{self as rows, WorkerRow};
use crate::store::{allowed_calls, inbox};
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::SocketTier;

pub(super) use rest::{rest, retire};
pub(super) use spawn::spawn;

/// The maximum number of ended workers in one list.
const LISTED: usize = 100;

/// The sessions that a caller may see and control.
#[derive(Clone, Copy, Debug)]
pub(super) enum WorkerControlScope {
    /// The person: all of them.
    Everything,
    /// An agent: its descendants.
    Below(SessionId),
}

impl WorkerControlScope {
    /// Returns the sessions that the caller may see and control. Only a terminal on the admin
    /// socket counts as the person.
    ///
    /// Errors: `forbidden` under a supervising host.
    pub(super) fn of(engine: &DaemonEngine, call: &IpcCallContext) -> CallResult<Self> {
        refuse_under_host(engine)?;
        let session = call.session()?;
        let is_person = session.is_cli() && engine.ipc.tier(call.conn()) == Some(SocketTier::Admin);
        Ok(if is_person { Self::Everything } else { Self::Below(session.id) })
    }

    /// Whether the reach includes a session.
    pub(super) fn covers(
        self,
        view: &StoreReader<'_>,
        session: SessionId,
    ) -> Result<bool, StoreError> {
        match self {
            Self::Everything => Ok(true),
            Self::Below(ancestor) => lineage::is_descendant(view, session, ancestor),
        }
    }

    /// Finds the newest worker with this name.
    ///
    /// Errors: `not_found`, also for a worker out of reach.
    pub(super) fn find_worker(
        self,
        view: &StoreReader<'_>,
        name: &SessionName,
    ) -> CallResult<SessionId> {
        for session in rows::sessions(view, Some(name))? {
            if self.covers(view, session)? {
                return Ok(session);
            }
        }
        Err(Refusal::new(Code::NotFound, format!("you have no worker named \"{name}\"")).into())
    }

    fn running_workers(self, view: &StoreReader<'_>) -> Result<Vec<SessionId>, StoreError> {
        let mut worker_sessions = Vec::new();
        for row in rows::running(view)? {
            if self.covers(view, row.session)? {
                worker_sessions.push(row.session);
            }
        }
        Ok(worker_sessions)
    }

    fn resolve_names(
        self,
        view: &StoreReader<'_>,
        names: &[SessionName],
    ) -> CallResult<Vec<SessionId>> {
        let mut worker_sessions = Vec::new();
        for name in names {
            let session = self.find_worker(view, name)?;
            if !worker_sessions.contains(&session) {
                worker_sessions.push(session);
            }
        }
        Ok(worker_sessions)
    }
}

/// Errors: `forbidden` under a supervising host, which alone starts sessions.
pub(super) fn refuse_under_host(engine: &DaemonEngine) -> CallResult<()> {
    if engine.supervisor.is_some() {
        return Err(CallError::refused(
            Code::Forbidden,
            "this is not available under a supervising host",
        ));
    }
    Ok(())
}

fn worker_for_keeper(view: &StoreReader<'_>, key: &SessionKey) -> CallResult<WorkerRow> {
    rows::by_keeper(view, &sessions::key_hash(key)?)?.ok_or_else(|| not_found("unknown keeper"))
}

/// Records the calling process as the worker's command, and moves the worker's task to WORKING.
pub(super) fn start(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Start,
) -> HandlerResult<OneWorker> {
    let mut row = worker_for_keeper(cx.tx, &params.keeper_key)?;
    if row.result.is_some() {
        return Err(CallError::refused(Code::InvalidState, "the worker has ended"));
    }
    // The daemon may later kill this process's group, so the process id must come from the kernel.
    let caller_ancestry = engine.ipc.process_ancestry(call.conn());
    if row.keeper.is_some() && caller_ancestry.ancestors.first().copied() != row.keeper {
        return Err(CallError::refused(Code::Forbidden, "the caller is not a child of the keeper"));
    }
    if row.stoppable.is_none() {
        // A keeper starts a second command if the first finds its conversation lost.
        row.command = caller_ancestry.process.or(row.command);
    }
    rows::update(cx.tx, &row)?;
    if let Some(task) = &params.continues {
        inherit_unseen_mail(cx, task, &row)?;
    }

    if let Some(task) =
        executor::load_task(cx, &row.task)?.filter(|task| task.state == TaskState::Submitted)
    {
        let report = executor::ExecutorReport {
            state: Some((TaskState::Working, None)),
            ..Default::default()
        };
        executor::apply_report(engine, cx, task, report, executor::DAEMON)?;
    }
    Ok(HandlerResponse::Now(OneWorker { worker: view(engine, cx.tx, row)? }))
}

/// Gives a run the messages that the run of `task` never got, if its parent could have resumed that run.
fn inherit_unseen_mail(
    cx: &mut TurnContext<'_, '_>,
    task: &Ulid,
    next: &WorkerRow,
) -> Result<(), StoreError> {
    let last = rows::by_task(cx.tx, task)?;
    let last = last.filter(|last| last.result.is_some() && last.cwd == next.cwd);
    let (Some(last), Some(parent)) = (last, session_rows::parent(cx.tx, next.session)?) else {
        return Ok(());
    };

    let is_person = session_rows::get(cx.tx, parent)?.is_some_and(|parent| parent.is_cli());
    if is_person || lineage::is_descendant(cx.tx, last.session, parent)? {
        inbox::apply_to_many(cx.tx, InboxEvent::WorkerContinued { last: &last, next })?;
    }
    Ok(())
}

/// Answers when the keeper must stop its command.
pub(super) fn watch(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Watch,
) -> HandlerResult<Done> {
    let row = worker_for_keeper(cx.tx, &params.keeper_key)?;
    if row.stopping || row.result.is_some() {
        return Ok(HandlerResponse::Now(Done::OK));
    }
    engine.workers.waits.add(call.reply.clone(), AwaitedWorkerEvent::Stop(row.session), None);
    Ok(HandlerResponse::Later)
}

/// Stores a worker's output so far or, if the worker has ended, hands back its result.
pub(super) fn report(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: Report,
) -> HandlerResult<Reported> {
    let row = worker_for_keeper(cx.tx, &params.keeper_key)?;
    let response = Reported { ok: True, conversation: row.conversation.clone() };

    let output = params.output.into_string();
    if params.end.is_some() {
        let final_report = WorkerFinalReport {
            output,
            cut: params.cut,
            end: params.end,
            ..WorkerFinalReport::default()
        };
        workers::finish_with_result(engine, cx, row, final_report)?;
    } else if row.result.is_none() {
        rows::set_tail(cx.tx, row.session, &output, params.cut)?;
    }
    Ok(HandlerResponse::Now(response))
}

/// Hands back a worker's result, together with the facts that its keeper observed.
pub(super) fn finish(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: Finish,
) -> HandlerResult<Done> {
    let Finish { keeper_key, output, cut, end, observed } = params;
    let row = worker_for_keeper(cx.tx, &keeper_key)?;
    let final_report = WorkerFinalReport {
        output: output.into_string(),
        cut,
        end: Some(end),
        observed: Some(observed),
    };
    workers::finish_with_result(engine, cx, row, final_report)?;
    Ok(HandlerResponse::Now(Done::OK))
}

/// Returns the facts that were observed at the end of one of the caller's workers.
pub(super) fn observed(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: GetObserved,
) -> HandlerResult<Observed> {
    let control_scope = WorkerControlScope::of(engine, call)?;
    match rows::by_task(cx.tx, &params.task)? {
        Some(row) if control_scope.covers(cx.tx, row.session)? => {
            Ok(HandlerResponse::Now(rows::observed_facts(cx.tx, row.session)?))
        }
        _ => Err(not_found("you have no worker with this task")),
    }
}

/// Lists the caller's workers.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: ListWorkers,
) -> HandlerResult<messaging_ipc::methods::worker::Workers> {
    let control_scope = WorkerControlScope::of(engine, call)?;
    let mut worker_sessions = control_scope.running_workers(cx.tx)?;
    let limit = worker_sessions.len() + LISTED;
    let mut response = messaging_ipc::methods::worker::Workers::default();
    for session in if params.all { rows::sessions(cx.tx, None)? } else { Vec::new() } {
        if worker_sessions.contains(&session) || !control_scope.covers(cx.tx, session)? {
            continue;
        }
        if worker_sessions.len() < limit {
            worker_sessions.push(session);
        } else {
            *response.omitted.get_or_insert(0) += 1;
        }
    }

    worker_sessions.sort();
    response.workers = views(engine, cx.tx, &worker_sessions)?;
    let all_allowed_calls = allowed_calls::all(cx.tx)?;
    for worker in &response.workers {
        let calls: Vec<_> =
            all_allowed_calls.iter().filter_map(|call| call.describe_for(worker)).collect();
        if !calls.is_empty() {
            response.allowed_calls.insert(worker.name.clone(), calls);
        }
    }
    Ok(HandlerResponse::Now(response))
}

/// Responds when the workers have ended or the wait times out.
pub(super) fn wait(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: WaitForWorkers,
) -> HandlerResult<WaitedWorkers> {
    let control_scope = WorkerControlScope::of(engine, call)?;
    let caller = call.session()?.id;
    let mut workers = control_scope.resolve_names(cx.tx, &params.names)?;
    for session in
        if params.names.is_empty() { control_scope.running_workers(cx.tx)? } else { Vec::new() }
    {
        if session_rows::parent(cx.tx, session)? == Some(caller) {
            workers.push(session);
        }
    }
    let deadline = Some(cx.mono().plus(params.wait_ms.value()));
    engine.workers.waits.add(
        call.reply.clone(),
        AwaitedWorkerEvent::End { workers, any: params.any },
        deadline,
    );
    Ok(HandlerResponse::Later)
}

/// Starts stopping workers, and returns their current state.
pub(super) fn stop(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: StopWorkers,
) -> HandlerResult<Workers> {
    let control_scope = WorkerControlScope::of(engine, call)?;
    let worker_sessions = if params.all {
        control_scope.running_workers(cx.tx)?
    } else {
        control_scope.resolve_names(cx.tx, &params.names)?
    };
    if !params.all {
        for session in &worker_sessions {
            if rows::get(cx.tx, *session)?
                .is_some_and(|row| row.result.is_none() && row.stoppable == Some(false))
            {
                return Err(CallError::refused(
                    Code::InvalidState,
                    "another program started this worker, and only that can stop it",
                ));
            }
        }
    }
    for session in &worker_sessions {
        workers::stop(&mut engine.workers, cx, *session)?;
    }
    for session in
        if params.all { engine.workers.rests.sessions() } else { worker_sessions.clone() }
    {
        if control_scope.covers(cx.tx, session)? {
            engine.workers.rests.retire(cx, session)?;
        }
    }
    let has_allowed_calls = !allowed_calls::all(cx.tx)?.is_empty();
    for session in if params.all && has_allowed_calls {
        rows::sessions(cx.tx, None)?
    } else {
        worker_sessions.clone()
    } {
        if let Some(row) = rows::get(cx.tx, session)?
            && has_allowed_calls
            && control_scope.covers(cx.tx, session)?
        {
            allowed_calls::revoke(cx.tx, &row)?;
        }
    }
    Ok(HandlerResponse::Now(Workers {
        workers: views(engine, cx.tx, &worker_sessions)?,
        omitted: None,
        allowed_calls: Default::default(),
    }))
}

/// Changes a worker's scope, and narrows any descendant's wider scope to match.
pub(super) fn set_scope(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: SetScope,
) -> HandlerResult<OneWorker> {
    refuse_under_host(engine)?;
    let id = WorkerControlScope::Everything.find_worker(cx.tx, &params.name)?;
    let row = rows::get(cx.tx, id)?.filter(|row| row.result.is_none());
    let row = row.ok_or_else(|| CallError::refused(Code::InvalidState, "the worker has ended"))?;
    super::scope::change(cx.tx, id, params.scope)?;
    engine.presence.mark_changed();
    Ok(HandlerResponse::Now(OneWorker { worker: view(engine, cx.tx, row)? }))
}

/// Responds once the session's workers have news for its stop hook to show, or once there is no
/// reason to wait.
pub(super) fn await_news(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: AwaitNews,
) -> HandlerResult<WorkerNews> {
    let deadline = Some(cx.mono().plus(params.wait_ms.value()));
    engine.workers.waits.add(
        call.reply.clone(),
        AwaitedWorkerEvent::News(call.session()?.id),
        deadline,
    );
    Ok(HandlerResponse::Later)
}
