//! Ends the tasks that no agent will end: every task reaches a terminal state on both sides.
//! Spec: §6.3, §6.2

use messaging_core::consent::Subject;
use messaging_core::ids::{MachineId, PersonId, Ulid};
use messaging_core::limits::TASK_INPUT_TIMEOUT_MS;
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use messaging_ipc::methods::held::HeldOutcome;
use messaging_ipc::shapes::TaskRole;
use messaging_store::StoreError;
use serde_json::json;

use super::{executor, requester};
use crate::agents::{held_messages, withholding};
use crate::engine::DaemonEngine;
use crate::store::inbox::{self, ItemEvent};
use crate::store::request_approvals::EndedApprovals;
use crate::store::tasks::{self, TaskRow};
use crate::store::{held_sends, news, outbox as queue, request_approvals, send_grants, sessions};
use crate::transport::outbox;
use crate::turn::ctx::{TurnContext, split_refusal};

/// Fails tasks that have waited a day for input, or that their agent has not seen within a week.
pub(crate) fn fail_timed_out(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    for row in tasks::abandoned(cx.tx, cx.wall().minus(TASK_INPUT_TIMEOUT_MS))? {
        end_task(engine, cx, row, TaskState::Failed, TIMED_OUT)?;
    }
    for row in tasks::expired_unseen(cx.tx, cx.wall())? {
        end_task(engine, cx, row, TaskState::Failed, UNTAKEN)?;
    }
    Ok(())
}

/// Fails the tasks whose executor is gone: a session of this device, or a device of the team.
pub(crate) fn fail_orphaned(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let kept_until =
        if engine.clock.may_expire() { cx.wall().minus(WITHOUT_WINDOW_MS) } else { Ms(0) };
    for row in tasks::without_session(cx.tx, kept_until)? {
        let session = row.session;
        end_task(engine, cx, row, TaskState::Failed, AGENT_GONE)?;
        if sessions::get(cx.tx, session)?.is_none_or(|row| row.closed_at.is_some()) {
            news::clear(cx.tx, session)?;
        }
    }
    if engine.realm.team_roster().is_some() {
        fail_unreachable(engine, cx, |device| engine.realm.was_removed(device))?;
    }
    Ok(())
}

/// Fails the tasks requested from a removed device. If this device was removed, fails those
/// requested from any other.
pub(crate) fn on_device_removed(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    removed: &MachineId,
) -> Result<(), StoreError> {
    if engine.realm.successor(removed).is_some() {
        return Ok(());
    }
    if !engine.is_this_device(removed) {
        withholding::take_unseen_results(engine, cx, removed)?;
    }

    // Key replacement also removes the old keys, but their tasks continue.
    let is_this_device_removed = engine.is_this_device(removed)
        && engine.member_status() == crate::realm::home::MemberStatus::Removed;
    fail_unreachable(engine, cx, |device| {
        if is_this_device_removed { device != removed } else { device == removed }
    })
}

fn fail_unreachable(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    is_lost: impl Fn(&MachineId) -> bool,
) -> Result<(), StoreError> {
    for row in tasks::open(cx.tx, TaskRole::Requester)? {
        if is_lost(&row.peer_device) && !engine.is_this_device(&row.peer_device) {
            requester::end_locally(engine, cx, row, TaskState::Failed, DEVICE_GONE)?;
        }
    }
    Ok(())
}

/// Withdraws the selected tasks' updates that have not left for a person, and sends the bare state of those that have ended.
/// Returns whether one was certain not to have left.
pub(crate) fn withdraw_results(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    person: &PersonId,
    selects: impl Fn(&Ulid) -> bool,
) -> Result<bool, StoreError> {
    let mut has_stopped_one = false;
    let mut unreported_task_ids: Vec<Ulid> = Vec::new();
    for (envelope, task) in
        queue::task_updates(cx.tx, person)?.into_iter().filter(|(_, task)| selects(task))
    {
        has_stopped_one |= !engine.outbox.is_in_flight(&envelope);
        outbox::withdraw(&mut engine.outbox, cx, &envelope)?;
        unreported_task_ids.push(task);
    }
    unreported_task_ids.sort();
    unreported_task_ids.dedup();
    for task in unreported_task_ids {
        if let Some(row) = executor::load_task(cx, &task)?.filter(|row| row.state.is_terminal()) {
            split_refusal(executor::resend::resend_task_state(engine, cx, &row))?.ok();
        }
    }
    Ok(has_stopped_one)
}

/// Ends a blocked person's approvals and tasks on this device, and withdraws the results not yet sent to them.
pub(crate) fn on_person_blocked(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    person: &PersonId,
) -> Result<(), StoreError> {
    withdraw_results(engine, cx, person, |_| true)?;
    for held in held_sends::waiting(cx.tx)? {
        if held.summary.person.as_ref() == Some(person) {
            held_messages::finish(cx, held, HeldOutcome::Discarded, None)?;
        }
    }
    send_grants::delete(cx.tx, &Subject::Person(person.clone()))?;
    request_approvals::end(cx.tx, EndedApprovals::Person(person))?;
    withholding::recheck_all(engine, cx)?;

    for row in tasks::open(cx.tx, TaskRole::Executor)? {
        if row.peer_person == *person {
            // The agent has begun it, and so keeps it to learn of the cancel.
            if row.state != TaskState::Submitted {
                inbox::apply(
                    cx.tx,
                    &row.request_id,
                    ItemEvent::Advanced(Stage::Read, cx.now.wall),
                )?;
            }
            end_task(engine, cx, row, TaskState::Canceled, BY_PERSON)?;
        }
    }
    Ok(())
}

fn end_task(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: TaskRow,
    state: TaskState,
    text: &str,
) -> Result<(), StoreError> {
    executor::end(engine, cx, row, state, Some(json!([{"text": text}])))
}

/// How long an open task waits for its agent's window: seven days.
const WITHOUT_WINDOW_MS: u64 = 7 * 86_400_000;
/// The reason given when the executor's person cancels a task. A block uses the same text, so that
/// it is not revealed.
pub(crate) const BY_PERSON: &str = "canceled by the agent's person";
/// What the sender of a delivered request is told when the person denies it.
pub(crate) const DECLINED: &str = "[automatic] The agent's person declined the work.";
/// The exact text is specified in §6.3.
const TIMED_OUT: &str = "timed out waiting for input";
const UNTAKEN: &str = "the request expired before the agent saw it";
const AGENT_GONE: &str = "the agent ended without finishing the task";
const DEVICE_GONE: &str = "the agent can no longer be reached, because a device was removed";
