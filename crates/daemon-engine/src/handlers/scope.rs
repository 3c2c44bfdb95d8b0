//! `scope.*`: changes scopes and allow lists.
//! Spec: §11 "Workers"

use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::scope::{ALLOWED_AGENTS, AgentScope, Allow, Scopes, SetAgentScope};
use messaging_ipc::params::KeyOnly;
use messaging_ipc::shapes::{Done, WorkerScope};
use messaging_store::{StoreError, StoreReader, StoreTx};

use super::worker::{WorkerControlScope, refuse_under_host};
use super::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error};
use crate::clients::lineage::{self, MessageCounterpart};
use crate::engine::DaemonEngine;
use crate::store::allowed;
use crate::store::sessions::{self, SessionId, SessionRow};
use crate::turn::ctx::{CallResult, TurnContext, split_refusal};

/// Lists the scopes of the caller and of the sessions that it controls.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    _: KeyOnly,
) -> HandlerResult<Scopes> {
    Ok(HandlerResponse::Now(visible_scopes(
        cx.tx,
        WorkerControlScope::of(engine, call)?,
        call.session()?.id,
    )?))
}

fn visible_scopes(
    view: &StoreReader<'_>,
    reach: WorkerControlScope,
    caller: SessionId,
) -> Result<Scopes, StoreError> {
    let mut scopes = Vec::new();
    for row in sessions::open(view)? {
        if let Some(scope) = row.tree.scope
            && (row.id == caller || reach.covers(view, row.id)?)
        {
            scopes.push(AgentScope {
                allowed: allowed::list_for_session(view, row.id)?,
                agent: row.name,
                scope,
            });
        }
    }
    Ok(Scopes { scopes })
}

/// Changes allow lists atomically.
pub(super) fn allow(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Allow,
) -> HandlerResult<Scopes> {
    let control_scope = WorkerControlScope::of(engine, call)?;
    let caller = call.session()?;
    let agent = find(cx.tx, &params.agent)?;
    if !control_scope.covers(cx.tx, agent.id)? {
        let error_message = format!("you have no worker named \"{}\"", agent.name);
        return Err(Refusal::new(Code::NotFound, error_message).into());
    }
    let other_agents =
        params.others.iter().map(|name| find(cx.tx, name)).collect::<CallResult<Vec<_>>>()?;
    if other_agents.iter().any(|other| other.id == agent.id) {
        return Err(invalid_field_error("others", "name two different agents"));
    }
    let mut entries = Vec::new();
    for other in &other_agents {
        // Check this for a removal too. Otherwise the removal would reveal that the other agent
        // exists, and the caller could not undo it.
        if split_refusal(lineage::check_send(cx.tx, caller, MessageCounterpart::Local(other)))?
            .is_err()
        {
            return Err(unknown_agent_error(&other.name).into());
        }
        entries.push((&agent, other));
        if params.mutual && control_scope.covers(cx.tx, other.id)? {
            entries.push((other, &agent));
        } else if params.mutual && !params.remove {
            lineage::check_end(cx.tx, other, MessageCounterpart::Local(&agent))?;
        }
    }
    if params.remove {
        remove(cx.tx, &entries)?;
    } else {
        add(cx.tx, entries)?;
    }
    Ok(HandlerResponse::Now(visible_scopes(cx.tx, control_scope, caller.id)?))
}

/// Adds the second session of each pair to the allow list of the first, unless the first's scope
/// already includes it.
fn add(tx: &mut StoreTx<'_>, entries: Vec<(&SessionRow, &SessionRow)>) -> CallResult<()> {
    let mut new_entries = Vec::new();
    for (session, other) in entries {
        if lineage::blocking_scope(tx, session, MessageCounterpart::Local(other))?.is_none() {
            continue;
        }
        let pending_count = new_entries.iter().filter(|(id, _)| *id == session.id).count();
        if allowed::list_for_session(tx, session.id)?.len() + pending_count >= ALLOWED_AGENTS {
            let error_message = format!(
                "\"{}\" is allowed {ALLOWED_AGENTS} agents, which is the limit",
                session.name
            );
            return Err(Refusal::new(Code::TooLarge, error_message).into());
        }
        new_entries.push((session.id, other.id));
    }
    for (id, other) in new_entries {
        allowed::add(tx, id, other)?;
    }
    Ok(())
}

/// Removes allow-list entries, including the copies that their sessions may have passed on to
/// descendants.
fn remove(tx: &mut StoreTx<'_>, entries: &[(&SessionRow, &SessionRow)]) -> Result<(), StoreError> {
    for row in sessions::open(tx)? {
        let ancestors = lineage::ancestors(tx, row.id)?;
        for (session, other) in entries {
            if session.id == row.id || ancestors.contains(&session.id) {
                allowed::remove(tx, row.id, Some(other.id))?;
            }
        }
    }
    Ok(())
}

/// Changes any agent's scope.
pub(super) fn set(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: SetAgentScope,
) -> HandlerResult<Done> {
    refuse_under_host(engine)?;
    let agent = find(cx.tx, &params.agent)?;
    change(cx.tx, agent.id, params.scope)?;
    engine.presence.mark_changed();
    Ok(HandlerResponse::Now(Done::OK))
}

/// Sets a session's scope, and narrows any descendant's wider scope to match. Unless the scope is
/// being widened, the allow lists of all these sessions are emptied.
pub(super) fn change(tx: &mut StoreTx<'_>, id: SessionId, scope: WorkerScope) -> CallResult<()> {
    let tree = sessions::get(tx, id)?.ok_or(StoreError::Other)?.tree;
    if let Some(parent) = tree.parent.map(|parent| sessions::get(tx, parent)).transpose()?.flatten()
    {
        check_within(&parent, scope)?;
    }
    let is_widened = tree.scope.is_some_and(|old| old < scope);
    for row in sessions::open(tx)? {
        if row.id != id && !lineage::is_descendant(tx, row.id, id)? {
            continue;
        }
        if row.id == id || row.tree.scope.is_none_or(|own| own > scope) {
            sessions::set_scope(tx, row.id, scope)?;
        }
        if !is_widened {
            allowed::remove(tx, row.id, None)?;
        }
    }
    Ok(())
}

/// Errors: `forbidden` for a scope that is wider than the parent's.
pub(super) fn check_within(parent: &SessionRow, scope: WorkerScope) -> CallResult<()> {
    let Some(scope_limit) = parent.tree.scope.filter(|limit| *limit < scope) else { return Ok(()) };
    let error_message = format!(
        "the scope \"{}\" is wider than \"{}\", the scope of the parent {}",
        scope.as_str(),
        scope_limit.as_str(),
        parent.name
    );
    Err(Refusal::new(Code::Forbidden, error_message).into())
}

/// Finds an agent of this device. A guest and a terminal are not agents.
fn find(view: &StoreReader<'_>, name: &SessionName) -> CallResult<SessionRow> {
    let agent_row = sessions::by_name(view, name)?.filter(|row| row.kind().is_persons_agent());
    Ok(agent_row.ok_or_else(|| unknown_agent_error(name))?)
}

fn unknown_agent_error(name: &SessionName) -> Refusal {
    Refusal::new(
        Code::NotFound,
        format!("there is no agent \"{name}\" that you can reach on this device"),
    )
}
