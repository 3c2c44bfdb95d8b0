//! Resends a task's results and state when an update did not reach the requester.
//! Spec: §6.2

use std::collections::BTreeSet;

use messaging_core::envelope::SealedType;
use messaging_core::limits::TTL_MS;
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use messaging_store::StoreError;

use super::{
    DAEMON, PendingTaskChange, ReportedArtifact, TaskUpdateRoute, artifact_change, load_task,
    requester_recipient, seal_updates, status_change,
};
use crate::access::outgoing::OutgoingContent;
use crate::agents::tasks::endings::DECLINED;
use crate::agents::tasks::status_message;
use crate::agents::tasks::{build_status, next_change_time};
use crate::engine::DaemonEngine;
use crate::store::inbox;
use crate::store::sent;
use crate::store::tasks::{self, TaskRow};
use crate::transport::outbound::{self, SealedOutboxEnvelope};
use crate::turn::ctx::{CallResult, TurnContext, split_refusal};

/// A sealed update, with its type.
type SealedTaskUpdate = (SealedType, SealedOutboxEnvelope);

/// Resends a task's full state after one of its updates expired, so that a requester who was
/// offline for a long time still learns the result.
///
/// A task's updates expire one by one, but a single resend replaces them all.
pub(crate) fn on_update_expired(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    for task in sent::tasks_with_expired_update(cx.tx, cx.wall())? {
        let Some(row) = load_task(cx, &task)? else { continue };
        // Skip a task that was resent recently. Only a resend is dated later than the task's
        // record. An old resend does not count, because it may itself be expiring.
        let since = row.updated_at.max(cx.wall().minus(TTL_MS / 2));
        if !sent::has_update_since(cx.tx, &task, since)? {
            split_refusal(resend_task_state(engine, cx, &row))?.ok();
        }
    }
    Ok(())
}

/// Resends a task's results and state. After a block or a denial, only the state is sent. Spec: §6.2
pub(crate) fn resend_task_state(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &TaskRow,
) -> CallResult<()> {
    let mut row = row.clone();
    if matches!(row.state, TaskState::Completed | TaskState::Failed) && is_denied(cx, &row)? {
        row.state = TaskState::Failed;
        let notice = status_message(cx.ulid(), &row, serde_json::json!([{"text": DECLINED}]));
        row.status = build_status(row.state, Some(notice), row.updated_at);
    } else if !may_have_results(engine, cx, &row)? {
        row.status = build_status(row.state, None, row.updated_at);
    }
    let row = &row;

    let mut changed_at = next_change_time(row, cx.wall());
    let mut updates = seal_artifacts(engine, cx, row, &mut changed_at)?;
    if row.state != TaskState::Submitted {
        updates.extend(seal_change(engine, cx, row, status_change(row, None)?, changed_at)?);
    }

    // Once a requester has the final state, it accepts only artifacts dated before that state. So
    // the state is sent first, but carries the latest timestamp.
    if row.state.is_terminal() && sent::has_live_status_since(cx.tx, &row.id, row.touched_at)? {
        updates.rotate_right(1);
    }
    Ok(queue_resent_updates(engine, cx, row, updates)?)
}

/// Seals the artifacts again if the requester may have lost one, so that they precede a state that
/// ends its wait. Advances `at` past them.
pub(super) fn reseal_artifacts_before_state(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &TaskRow,
    next: Option<TaskState>,
    at: &mut Ms,
) -> CallResult<Vec<SealedTaskUpdate>> {
    let ends_wait = next.is_some_and(|next| next != TaskState::Working);
    let rekeyed_at = engine.realm.last_rekey(&row.peer_device).map_or(Ms(0), |rekeyed| rekeyed.at);
    if ends_wait && sent::has_doubtful_artifact(cx.tx, &row.id, rekeyed_at)? {
        return seal_artifacts(engine, cx, row, at);
    }
    Ok(Vec::new())
}

/// Queues resent updates in place of those that were lost.
pub(super) fn queue_resent_updates(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &TaskRow,
    updates: Vec<SealedTaskUpdate>,
) -> Result<(), StoreError> {
    if !updates.is_empty() {
        sent::delete_lost(cx.tx, &row.id, row.role)?;
    }
    for (kind, sealed) in updates {
        outbound::queue_task_update(engine, cx, &requester_recipient(row), kind, row, sealed)?;
    }
    Ok(())
}

/// Seals every stored piece, unless the requester is blocked. Advances `at` past them.
fn seal_artifacts(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &TaskRow,
    at: &mut Ms,
) -> CallResult<Vec<SealedTaskUpdate>> {
    let mut updates = Vec::new();
    if !may_have_results(engine, cx, row)? {
        return Ok(updates);
    }

    let mut seen_artifact_ids = BTreeSet::new();
    for piece in tasks::contents(cx.tx, row)?.artifacts {
        let id = piece.artifact.get("artifactId").cloned().unwrap_or_default().to_string();
        // An artifact's first piece replaces whatever the requester has already received of that
        // artifact.
        let append = !seen_artifact_ids.insert(id);
        let artifact = ReportedArtifact { value: piece.artifact, append, last_chunk: None };
        updates.extend(seal_change(engine, cx, row, artifact_change(row, artifact, None)?, *at)?);
        *at = at.plus(1);
    }
    Ok(updates)
}

fn seal_change(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &TaskRow,
    change: PendingTaskChange,
    at: Ms,
) -> CallResult<Option<SealedTaskUpdate>> {
    let kind = change.kind;
    Ok(match seal_updates(engine, cx, row, &[change], DAEMON, at)?.pop() {
        Some(TaskUpdateRoute::Sealed(sealed)) => Some((kind, *sealed)),
        _ => None,
    })
}

fn may_have_results(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    row: &TaskRow,
) -> Result<bool, StoreError> {
    Ok(!is_denied(cx, row)?
        && split_refusal(
            OutgoingContent::TaskResult.check(&engine.rules(cx), &requester_recipient(row)),
        )?
        .is_ok())
}

fn is_denied(cx: &TurnContext<'_, '_>, row: &TaskRow) -> Result<bool, StoreError> {
    Ok(inbox::by_id(cx.tx, &row.request_id)?.is_some_and(|item| item.state.is_declined))
}
