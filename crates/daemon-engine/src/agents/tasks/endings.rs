//! Ends the tasks that no agent will end: every task reaches a terminal state on both sides.
//! Spec: §6.3, §6.2

use messaging_core::ids::{MachineId, PersonId, Ulid};
use messaging_core::limits::TASK_INPUT_TIMEOUT_MS;
use messaging_core::task::TaskState;
use messaging_ipc::shapes::TaskRole;
use messaging_store::StoreError;
use serde_json::json;

use super::{executor, requester};
use crate::engine::DaemonEngine;
use crate::store::tasks::{self, TaskRow};
use crate::store::{news, outbox as queue};
use crate::transport::outbox;
use crate::turn::work::{Work, judged};

/// Fails the tasks that waited too long: a day for input, or a week for their agent to look.
pub(crate) fn time_out(
    engine: &mut DaemonEngine,
    work: &mut Work<'_, '_>,
) -> Result<(), StoreError> {
    for row in tasks::abandoned(work.tx, work.wall().minus(TASK_INPUT_TIMEOUT_MS))? {
        end(engine, work, row, TaskState::Failed, TIMED_OUT)?;
    }
    for row in tasks::untaken(work.tx, work.wall())? {
        end(engine, work, row, TaskState::Failed, UNTAKEN)?;
    }
    Ok(())
}

/// Fails the tasks whose executor is gone: a session of this device, or a device of the team.
pub(crate) fn orphans(
    engine: &mut DaemonEngine,
    work: &mut Work<'_, '_>,
) -> Result<(), StoreError> {
    for row in tasks::without_session(work.tx)? {
        let session = row.session;
        end(engine, work, row, TaskState::Failed, AGENT_GONE)?;
        news::clear(work.tx, session)?;
    }
    if engine.realm.team().is_some() {
        unreachable(engine, work, |device| engine.realm.was_removed(device))?;
    }
    Ok(())
}

/// Fails the tasks that were asked of a removed device, or, if it is this one, of any other.
pub(crate) fn removed(
    engine: &DaemonEngine,
    work: &mut Work<'_, '_>,
    removed: &MachineId,
) -> Result<(), StoreError> {
    if engine.realm.successor(removed).is_some() {
        return Ok(());
    }
    // Keys that are being replaced leave too, and their tasks go on.
    let is_own =
        engine.is_me(removed) && engine.standing() == crate::realm::home::Standing::Removed;
    unreachable(engine, work, |device| if is_own { device != removed } else { device == removed })
}

fn unreachable(
    engine: &DaemonEngine,
    work: &mut Work<'_, '_>,
    is_lost: impl Fn(&MachineId) -> bool,
) -> Result<(), StoreError> {
    for row in tasks::open(work.tx, TaskRole::Requester)? {
        if is_lost(&row.peer_device) && !engine.is_me(&row.peer_device) {
            requester::end_here(engine, work, row, TaskState::Failed, DEVICE_GONE)?;
        }
    }
    Ok(())
}

/// Cancels a blocked person's tasks on this device, and withdraws the results that have not gone out to them.
pub(crate) fn blocked(
    engine: &mut DaemonEngine,
    work: &mut Work<'_, '_>,
    person: &PersonId,
) -> Result<(), StoreError> {
    let mut untold: Vec<Ulid> = Vec::new();
    for (envelope, task) in queue::task_updates(work.tx, person)? {
        outbox::withdraw(engine, work, &envelope)?;
        untold.push(task);
    }
    untold.sort();
    untold.dedup();
    for task in untold {
        if let Some(row) = executor::of(work, &task)?.filter(|row| row.state.is_terminal()) {
            judged(executor::say_again(engine, work, &row))?.ok();
        }
    }
    for row in tasks::open(work.tx, TaskRole::Executor)? {
        if row.peer_person == *person {
            end(engine, work, row, TaskState::Canceled, BY_PERSON)?;
        }
    }
    Ok(())
}

fn end(
    engine: &mut DaemonEngine,
    work: &mut Work<'_, '_>,
    row: TaskRow,
    state: TaskState,
    text: &str,
) -> Result<(), StoreError> {
    executor::end(engine, work, row, state, Some(json!([{"text": text}])))
}

/// The reason of a cancellation by the executor's person. A block gives the same, so that it is not announced.
pub(crate) const BY_PERSON: &str = "canceled by the agent's person";
/// Fixed by §6.3.
const TIMED_OUT: &str = "timed out waiting for input";
const UNTAKEN: &str = "the request expired before the agent saw it";
const AGENT_GONE: &str = "the agent ended without finishing the task";
const DEVICE_GONE: &str = "the agent can no longer be reached, because a device was removed";
