//! `worker.rest` and `worker.retire`: begin and end the wait for a finished worker's next run.
//! Spec: §11 "Workers"

use messaging_core::ids::SessionName;
use messaging_ipc::methods::worker::{Rest, Rested, Retire, Spawn};
use messaging_ipc::scalars::Str;
use messaging_ipc::shapes::Done;
use messaging_store::{StoreError, StoreReader};

use super::{WorkerControlScope, follow_up, refuse_under_host, worker_for_keeper};
use crate::agents::workers::idle_keepers::{self, IdleKeeper, REST_MS};
use crate::clients::{lineage, sessions};
use crate::engine::DaemonEngine;
use crate::handlers::{HandlerResponse, HandlerResult, IpcCallContext, not_found};
use crate::store::workers::{self, WorkerRow};
use crate::store::{allowed_calls, sessions as session_rows};
use crate::turn::ctx::TurnContext;

/// Records the caller as the keeper of a worker's next run. It may call before the last run has
/// ended, so that a message right after the result finds it.
pub(in crate::handlers) fn rest(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Rest,
) -> HandlerResult<Rested> {
    refuse_under_host(engine)?;
    let row = worker_for_keeper(cx.tx, &params.keeper_key)?;
    // The run began between two calls, or the answer was lost.
    if let Some(begun) = workers::by_keeper(cx.tx, &sessions::key_hash(&params.next.keeper_key)?)? {
        let started_run = Some(begun)
            .filter(|worker| worker.result.is_none())
            .ok_or_else(idle_keepers::exit_refusal)?;
        return Ok(HandlerResponse::Now(follow_up::build_run_instructions(
            engine,
            cx,
            started_run,
        )?));
    }

    let session = session_rows::get(cx.tx, row.session)?.ok_or(StoreError::Corrupt)?;
    let idle_ms =
        row.result.as_ref().map_or(0, |result| cx.wall().0.saturating_sub(result.ended_at.0));
    let is_current = params.version == env!("CARGO_PKG_VERSION") && idle_ms < REST_MS;
    if !is_current || !may_rest(cx.tx, &row, &session.name)? {
        return Err(idle_keepers::exit_refusal().into());
    }

    let next_spawn = Spawn {
        name: session.name,
        cwd: row.cwd.and_then(|cwd| Str::new(cwd).ok()),
        external: None,
        ..params.next
    };
    let idle_keeper = IdleKeeper {
        session: row.session,
        next: next_spawn,
        reply: call.reply.clone(),
        is_waiting: params.wait,
        until: cx.mono().plus(REST_MS - idle_ms),
    };
    engine.workers.rests.add(cx, idle_keeper, engine.config.max_workers)?;
    Ok(if params.wait { HandlerResponse::Later } else { HandlerResponse::Now(Rested::default()) })
}

/// Whether a worker is an agent that was not stopped, still has its name, and is below no ended
/// worker and no offer.
fn may_rest(
    view: &StoreReader<'_>,
    row: &WorkerRow,
    name: &SessionName,
) -> Result<bool, StoreError> {
    for ancestor in lineage::ancestors(view, row.session)? {
        let has_ended = workers::get(view, ancestor)?.is_some_and(|worker| worker.result.is_some());
        if has_ended || session_rows::get(view, ancestor)?.is_some_and(|session| session.is_offer())
        {
            return Ok(false);
        }
    }
    let is_newest = workers::sessions(view, Some(name))?.first() == Some(&row.session);
    Ok(is_newest && row.harness.is_some() && !row.stopping)
}

/// Ends what outlasts one of the caller's finished workers.
pub(in crate::handlers) fn retire(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Retire,
) -> HandlerResult<Done> {
    let control_scope = WorkerControlScope::of(engine, call)?;
    let row = match workers::by_task(cx.tx, &params.task)? {
        Some(row) if control_scope.covers(cx.tx, row.session)? => row,
        _ => return Err(not_found("you have no worker with this task")),
    };

    engine.workers.rests.retire(cx, row.session)?;
    allowed_calls::revoke(cx.tx, &row)?;
    Ok(HandlerResponse::Now(Done::OK))
}
