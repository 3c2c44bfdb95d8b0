//! `collision.confirm` and `agents.files`, and the part of `activity.report` that finds overlaps.
//! Spec: §11 "Collisions"

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::bounded::List;
use messaging_core::ids::SessionName;
use messaging_ipc::methods::activity::{
    ConfirmCollisions, Confirmed, Edits, ListEdits, MOST_EDITS, Overlap, Refusals,
};
use messaging_ipc::shapes::{Change, Collision, Edit};
use messaging_store::StoreError;

use super::activity::find_agent_by_key;
use super::worker::refuse_under_host;
use super::{HandlerResponse, HandlerResult, IpcCallContext, unknown_name};
use crate::clients::collisions::{CollisionWarnings, MOST_TOLD};
use crate::config::CollisionPolicy;
use crate::engine::DaemonEngine;
use crate::store::edits;
use crate::store::sessions::{self, SessionId};
use crate::turn::ctx::TurnContext;

/// Lists the edits that a change may collide with, and that the session has not been warned about.
fn unwarned_edits(
    warnings: &CollisionWarnings,
    cx: &TurnContext<'_, '_>,
    session: SessionId,
    change: &Change,
) -> Result<Vec<Edit>, StoreError> {
    let mut colliding_edits = edits::colliding_with(cx.tx, session, change)?;
    colliding_edits.retain(|edit| warnings.needs_warning(session, change, edit, cx.mono()));
    Ok(colliding_edits)
}

/// Lists the overlapping changes that must be checked against git.
pub(super) fn overlaps(
    warnings: &CollisionWarnings,
    cx: &TurnContext<'_, '_>,
    session: SessionId,
    changes: Vec<Change>,
) -> Result<Vec<Overlap>, StoreError> {
    let mut found_overlaps = Vec::new();
    // Limit the total, because each git command can overlap every edit.
    let mut edits_left = 4 * MOST_EDITS;
    for change in changes.into_iter().collect::<BTreeSet<_>>() {
        let mut edits = unwarned_edits(warnings, cx, session, &change)?;
        edits.truncate(edits_left);
        edits_left -= edits.len();
        if !edits.is_empty() {
            found_overlaps.push(Overlap { change, edits });
        }
    }
    Ok(found_overlaps)
}

/// Deletes the recorded edits that the caller reports as ended, and records that the caller was
/// warned so that it may retry. Returns the collisions that refuse the change, and queues the
/// others.
pub(super) fn confirm(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: ConfirmCollisions,
) -> HandlerResult<Refusals> {
    let caller = find_agent_by_key(engine, cx.tx, &params.key)?;
    for id in params.ended.into_vec() {
        edits::delete(cx.tx, id)?;
    }

    let mut refusals = Refusals::default();
    for Confirmed { change, edits: ids } in params.confirmed.into_vec() {
        let ids: BTreeSet<_> = ids.into_vec().into_iter().collect();
        let mut edits_by_owner = BTreeMap::<(SessionName, bool), Vec<Edit>>::new();
        for edit in unwarned_edits(&engine.warnings, cx, caller.id, &change)? {
            if ids.contains(&edit.id) {
                engine.warnings.record_warning(caller.id, &change, &edit, cx.mono());
                let is_same_worktree = edit.file.worktree == change.worktree;
                edits_by_owner
                    .entry((edit.agent.clone(), is_same_worktree))
                    .or_default()
                    .push(edit);
            }
        }

        for ((owner, is_here), met) in edits_by_owner {
            let Ok(edits) = List::new(met.iter().take(5).cloned().collect()) else { continue };
            let collision = Collision {
                by: caller.name.clone(),
                change: change.clone(),
                edits,
                total: met.len() as u64,
                is_refused: is_here && engine.config.collisions == CollisionPolicy::Stop,
                is_for_owner: false,
            };
            if is_here && let Some(owner) = sessions::by_name(cx.tx, &owner)? {
                engine
                    .warnings
                    .queue(owner.id, Collision { is_for_owner: true, ..collision.clone() });
            }
            if collision.is_refused {
                refusals.collisions.push(collision)
            } else {
                engine.warnings.queue(caller.id, collision)
            }
        }
    }

    refusals.collisions.truncate(MOST_TOLD);
    Ok(HandlerResponse::Now(refusals))
}

/// Lists the recorded edits of running agents.
///
/// Errors: `not_found` for an unknown agent; `forbidden` under a supervising host.
pub(super) fn files(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: ListEdits,
) -> HandlerResult<Edits> {
    refuse_under_host(engine)?;
    if let Some(agent) = &params.agent {
        sessions::by_name(cx.tx, agent)?.ok_or_else(|| unknown_name("agent", agent))?;
    }
    let response =
        Edits { edits: edits::latest(cx.tx, params.agent.as_ref().map(SessionName::as_str))? };
    Ok(HandlerResponse::Now(response))
}
