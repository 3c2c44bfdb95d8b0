//! Resends a task's results and state when an update did not reach the requester.
//! Spec: §6.2

use std::collections::BTreeSet;

use messaging_core::limits::TTL_MS;
use messaging_core::task::TaskState;
use messaging_store::StoreError;

use super::{Artifact, DAEMON, Told, artifact_change, of, seal, status_change, target};
use crate::agents::tasks::{next_change, status};
use crate::engine::DaemonEngine;
use crate::people::consent;
use crate::store::sent;
use crate::store::tasks::{self, TaskRow};
use crate::transport::outbound;
use crate::transport::receipts::resend_at;
use crate::turn::ctx::{CallResult, Ctx, split_refusal};

/// Resends a task's full state after one of its updates expired, so that a requester who was
/// offline for a long time still learns the result.
///
/// A task's updates expire one by one, but a single resend replaces them all.
pub(crate) fn expired(engine: &mut DaemonEngine, cx: &mut Ctx<'_, '_>) -> Result<(), StoreError> {
    for task in sent::unheard(cx.tx, cx.wall())? {
        let Some(row) = of(cx, &task)? else { continue };
        // Skip a task that was resent recently. Only a resend is dated later than the task's
        // record. An old resend does not count, because it may itself be expiring.
        let since = row.updated_at.max(cx.wall().minus(TTL_MS / 2));
        if !sent::has_update_since(cx.tx, &task, since)? {
            split_refusal(say_again(engine, cx, &row))?.ok();
        }
    }
    Ok(())
}

/// Resends a task's full state after its requester could not decrypt an update, as after a restore
/// or a downgrade. The requester may have a working key by now, and would otherwise wait for ever.
pub(crate) fn undecrypted(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
) -> Result<(), StoreError> {
    for (task, sent_at) in sent::undecrypted(cx.tx)? {
        let Some(row) = of(cx, &task)? else { continue };
        if resend_at(row.updated_at, sent_at) <= cx.wall()
            && split_refusal(say_again(engine, cx, &row))?.is_ok()
        {
            sent::delete_undecrypted(cx.tx, &task)?;
        }
    }
    Ok(())
}

/// Resends a task's results and state. A blocked person gets only the state. Spec: §6.2
pub(crate) fn say_again(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    row: &TaskRow,
) -> CallResult<()> {
    let mut known = BTreeSet::new();
    let mut changes = Vec::new();
    let mut row = row.clone();
    let pieces = if consent::is_blocked(engine, cx, &row.peer_person)? {
        row.status = status(row.state, None, row.updated_at);
        Vec::new()
    } else {
        tasks::contents(cx.tx, &row)?.artifacts
    };
    let row = &row;

    for piece in pieces {
        let id = piece.artifact.get("artifactId").cloned().unwrap_or_default().to_string();
        // An artifact's first piece replaces whatever the requester has already received of that
        // artifact.
        let append = !known.insert(id);
        let artifact = Artifact { value: piece.artifact, append, last_chunk: None };
        changes.push(artifact_change(row, artifact, None)?);
    }
    if row.state != TaskState::Submitted {
        changes.push(status_change(row, None)?);
    }

    let mut at = next_change(row, cx.wall());
    let mut letters = Vec::new();
    for change in changes {
        for sealed in seal(engine, cx, row, std::slice::from_ref(&change), DAEMON, at)? {
            letters.push((change.kind, sealed));
        }
        at = at.plus(1);
    }

    // Once a requester has the final state, it accepts only artifacts dated before that state. So
    // the state is sent first, but carries the latest timestamp.
    if row.state.is_terminal() && sent::is_status_alive(cx.tx, &row.id, row.touched_at)? {
        letters.rotate_right(1);
    }
    for (kind, told) in letters {
        if let Told::Sealed(sealed) = told {
            outbound::post_about(engine, cx, &target(row), kind, row, sealed)?;
        }
    }
    Ok(())
}
