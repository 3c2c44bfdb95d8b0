//! `worker.spawn`: creates a worker's session, and sends the worker its task in the parent's name.
//! Spec: §11 "Workers"

use messaging_core::code::Code;
use messaging_core::ids::{Address, ClientKind, Ulid};
use messaging_core::limits::DELEGATION_DEPTH;
use messaging_core::random;
use messaging_core::receipt::ReceiptStage;
use messaging_core::task::TaskState;
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::msg::{OnBehalfOf, Send};
use messaging_ipc::methods::worker::{Spawn, Spawned};
use messaging_ipc::scalars::{List, Printable, Target};
use messaging_ipc::shapes::{Part, SendResult, TaskOrMessage, TaskRole, TurnRole, WorkerScope};
use messaging_store::{StoreError, StoreReader};
use serde_json::Value;

use crate::access::offered::OfferedTask;
use crate::access::saved_conversations;
use crate::access::{self, Permit};
use crate::agents::offers;
use crate::agents::tasks::executor::{self, ExecutorReport};
use crate::agents::workers::view;
use crate::clients::ipc::ReplyHandle;
use crate::clients::sessions::{self, NewWorker};
use crate::clients::{causal_budget, lineage};
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::handlers::idempotency::IdempotentCall;
use crate::handlers::{
    CallAuthorization, HandlerResponse, HandlerResult, IpcCallContext, group, msg,
    unknown_session_error,
};
use crate::people::notices;
use crate::store::sessions::{self as session_rows, SessionRow};
use crate::store::tasks::TaskRow;
use crate::store::workers::{self, WorkerRow};
use crate::store::{groups, held_sends, inbox, tasks};
use crate::transport::receipts;
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use messaging_ipc::methods::offer::OfferTask;

/// Creates a worker. A refusal leaves no session and no worker.
pub(in crate::handlers) fn spawn(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Spawn,
) -> HandlerResult<Spawned> {
    super::refuse_under_host(engine)?;
    let parent = session_rows::by_key(cx.tx, &sessions::key_hash(&params.key)?)?;
    let parent = parent.filter(|row| row.closed_at.is_none()).ok_or_else(unknown_session_error)?;
    call.refuse_secrets(cx)?;

    let spawned = create(engine, cx, &call.reply, parent, params, None)?;
    if !spawned.repeated
        && let Some(old) = engine.workers.rests.find_by_name(&spawned.worker.name)
    {
        engine.workers.rests.retire(cx, old.session)?;
    }
    Ok(HandlerResponse::Now(spawned))
}

/// Returns the namespace of a session's idempotency keys for workers.
pub(super) fn idempotency_key_scope(parent: &SessionRow) -> String {
    format!("{}:workers", parent.key_hash)
}

/// Creates a worker whose keeper is the client of `keeper`. `context` is its task's context id.
pub(super) fn create(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    keeper: &ReplyHandle,
    parent: SessionRow,
    params: Spawn,
    context: Option<&str>,
) -> CallResult<Spawned> {
    let scope = idempotency_key_scope(&parent);
    let idempotent_call = IdempotentCall::new(
        &scope,
        params.idempotency_key.as_ref(),
        "idempotencyKey",
        &Value::Null,
    )?;
    if let Some(task) = idempotent_call.stored_result::<Ulid>(cx)? {
        let row = workers::by_task(cx.tx, &task)?;
        let row = row.ok_or_else(|| {
            CallError::refused(Code::NotFound, "the worker of this key was deleted")
        })?;
        return Ok(Spawned { worker: view(engine, cx.tx, row)?, repeated: true });
    }

    let offered =
        parent.is_offer().then(|| offered_task(engine, cx, &parent, &params)).transpose()?;
    let ancestor_worker = nearest_worker(cx.tx, &parent)?;
    let depth = check_limits(engine.config.max_workers, cx.tx, ancestor_worker.as_ref())?;
    let widest_scope = parent.tree.scope.unwrap_or(WorkerScope::Team);
    let scope = params.scope.unwrap_or(widest_scope.min(WorkerScope::Tree));
    crate::handlers::scope::check_within(&parent, scope)?;
    for name in &params.groups {
        group::check_name(name, "groups")?;
    }
    let keeper_hash = sessions::key_hash(&params.keeper_key)?;
    if workers::by_keeper(cx.tx, &keeper_hash)?.is_some() {
        return Err(CallError::refused(Code::InvalidState, "keeperKey is in use"));
    }

    let new_worker = NewWorker {
        key_hash: sessions::key_hash(&params.worker_key)?,
        name: params.name.clone(),
        agent: ClientKind::parse(params.harness.as_ref().map_or("worker", ClientKind::as_str))?,
        parent: parent.id,
        scope,
        title: params.title.as_str().to_owned(),
    };
    let session = sessions::add_worker(cx, new_worker)?;
    let executed = ancestor_worker.filter(|row| row.session == parent.id).map(|row| row.task);
    // The chain of a copy's task ends at its agent's name, so the offer cannot extend it.
    let is_copy = offers::is_for_copies(cx.tx, &parent)?;
    let parent_task =
        if is_copy { executed } else { offered.as_ref().map(|task| task.id).or(executed) };
    let (task, request) = match request(engine, cx, keeper, &parent, &params, parent_task, context)
    {
        Ok(SendResult { task_id: Some(task), envelope_id, code: None, .. }) => (task, envelope_id),
        refused => {
            session_rows::delete(cx.tx, session.id)?;
            return Err(Refusal::code(refused?.code.unwrap_or(Code::Internal)).into());
        }
    };
    let item = inbox::by_id(cx.tx, &request)?.ok_or(StoreError::Other)?;
    receipts::advance_item_stage(engine, cx, &session, &item, ReceiptStage::Read)?;
    causal_budget::inherit_request_chain(cx, session.id, &request)?;
    saved_conversations::record_worker(cx.tx, &parent, session.id)?;

    let row = WorkerRow {
        session: session.id,
        keeper_hash,
        task,
        parent: parent.name,
        depth,
        steer_key: random::bytes::<6>(cx.rng).into_iter().filter_map(base36).collect(),
        push: !params.no_push,
        harness: params.harness.map(|kind| kind.as_str().to_owned()),
        cwd: params.cwd.map(|cwd| cwd.into_string()),
        branch: params.branch.map(|branch| branch.into_string()),
        keeper: if params.external.is_none() {
            engine.ipc.process_ancestry(keeper.conn).process
        } else {
            None
        },
        stoppable: params.external.map(|external| external.stoppable),
        started_at: cx.wall(),
        command: None,
        conversation: None,
        stopping: false,
        result: None,
    };
    workers::insert(cx.tx, &row)?;
    for name in &params.groups {
        groups::add(cx.tx, name, session.id)?;
    }
    engine.turns.set_peek_enabled(cx, session.id, params.peek)?;
    engine.turns.record(
        cx,
        session.id,
        TurnRole::User,
        params.prompt.as_deref().unwrap_or_default(),
    )?;
    idempotent_call.store_result(cx, &task)?;
    if let Some(offered) = offered {
        // The worker's next result takes its place.
        if let Some(result) = offers::held_result(cx.tx, &offered)? {
            held_sends::delete(cx.tx, &result)?;
            notices::ack_request_notice(cx, &result)?;
        }
        let report =
            ExecutorReport { state: Some((TaskState::Working, None)), ..ExecutorReport::default() };
        executor::apply_report(engine, cx, offered.clone(), report, executor::DAEMON)?;
    }

    if let Some(keeper) = row.keeper {
        engine.ipc.add_host(keeper);
    }
    engine.workers.on_worker_added(cx.mono());
    engine.presence.mark_changed();
    cx.log(LogEvent::WorkerSpawned { name: session.name });
    Ok(Spawned { worker: view(engine, cx.tx, row)?, repeated: false })
}

/// Returns the offer's task that the idempotency key names.
///
/// Errors: `invalid_state` unless that task may start now, or the key names its held result.
fn offered_task<'turn>(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'turn, '_>,
    offer: &SessionRow,
    params: &Spawn,
) -> CallResult<Permit<'turn, TaskRow>> {
    let idempotency_key = params.idempotency_key.as_ref().map(|key| key.as_str());
    let ready_tasks = offers::triage_tasks(engine, cx, offer)?.ready;
    let matching_task =
        ready_tasks.iter().find(|task| Some(task.spawn_key().as_str()) == idempotency_key);
    let mut task =
        matching_task.map(|task| executor::load_task(cx, &task.id)).transpose()?.flatten();
    for open in tasks::open(cx.tx, TaskRole::Executor)? {
        if open.session == offer.id
            && let Some(result) = offers::held_result(cx.tx, &open)?
            && Some(&*OfferTask::new(open.id, open.peer_device).revision_key(&result))
                == idempotency_key
        {
            task = Some(open);
        }
    }
    let decision = task
        .map(|task| access::decide(&engine.rules(cx), cx, OfferedTask { offer, task: &task }))
        .transpose()?;
    decision.and_then(Result::ok).ok_or_else(|| {
        CallError::refused(Code::InvalidState, "no task of this offer is ready under that key")
    })
}

fn base36(byte: u8) -> Option<char> {
    char::from_digit(u32::from(byte) % 36, 36)
}

/// Returns the session's worker record if it is a worker, or else that of its nearest ancestor that
/// is one.
fn nearest_worker(
    view: &StoreReader<'_>,
    session: &SessionRow,
) -> Result<Option<WorkerRow>, StoreError> {
    let candidates = [session.id].into_iter().chain(lineage::ancestors(view, session.id)?);
    candidates.filter_map(|id| workers::get(view, id).transpose()).next().transpose()
}

/// Returns the new worker's depth.
///
/// Errors: `forbidden` if workers are off or nested too deeply, `rate_limited` if too many run,
/// `invalid_state` if the caller is, or runs under, a worker that is stopping.
fn check_limits(max: u64, view: &StoreReader<'_>, above: Option<&WorkerRow>) -> CallResult<u64> {
    let depth = above.map_or(1, |row| row.depth + 1);
    let (code, words) = if max == 0 {
        (Code::Forbidden, "workers are turned off: workers.max is 0".to_owned())
    } else if above.is_some_and(|row| row.stopping || row.result.is_some()) {
        (Code::InvalidState, "a worker that is being stopped cannot start workers".to_owned())
    } else if depth > DELEGATION_DEPTH as u64 {
        (Code::Forbidden, format!("workers can be nested at most {DELEGATION_DEPTH} deep"))
    } else if workers::running(view)?.len() as u64 >= max {
        (Code::RateLimited, format!("{max} workers are running, which is the limit of workers.max"))
    } else {
        return Ok(depth);
    };
    Err(Refusal::new(code, words).into())
}

/// Sends the task through `msg.send`, so that it gets a delegation chain and is subject to every
/// limit, like any other task.
fn request(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    keeper: &ReplyHandle,
    parent: &SessionRow,
    params: &Spawn,
    executed: Option<Ulid>,
    context: Option<&str>,
) -> CallResult<SendResult> {
    let own_device = engine.active_member()?.me;
    let person = own_device.person.clone();
    let label = Some(own_device.label.clone());
    let target = Target::Agent(Address { person, session: params.name.clone(), label });
    let text = params.prompt.as_ref().map_or(params.title.as_str(), |prompt| prompt.as_str());
    let send_params = Send {
        kind: Some(TaskOrMessage::Task),
        wake: Some(false),
        context_id: context.and_then(|id| Printable::parse(id).ok()),
        on_behalf_of: executed.map(|task_id| OnBehalfOf { task_id, scope: None, max_depth: None }),
        ..Send::new(params.key.clone(), target, List::new(vec![Part::text(text)])?)
    };
    let reply = keeper.clone();
    let session = Some(parent.clone());
    let parent_call_context = IpcCallContext {
        reply,
        session,
        access: CallAuthorization::Whole,
        credential: None,
        released: None,
    };
    match msg::send(engine, cx, &parent_call_context, send_params)? {
        HandlerResponse::Now(mut sent) => sent.results.pop().ok_or(StoreError::Other.into()),
        HandlerResponse::Later => Err(StoreError::Other.into()),
    }
}
