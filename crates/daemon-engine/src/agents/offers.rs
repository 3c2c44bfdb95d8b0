//! Decides which of an offer's tasks get a worker, and when.
//! Spec: §11 "Offers"
//!
//! An offer is a session that outlives its client, `messaging offer serve`. That client starts the
//! workers. Requesters are authorized by device id, because a team admin can admit a device under
//! any person's name.

use messaging_core::ids::{MachineId, SessionName, Ulid};
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use messaging_ipc::methods::offer::{OfferTask, OfferTasks};
use messaging_ipc::shapes::TaskRole;
use messaging_store::{StoreError, StoreReader, StoreTx};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::tasks::executor;
use crate::access;
use crate::access::offered::{OfferTaskDenial, OfferedTask, is_allowed_to_act};
use crate::clients::{self, lineage};
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::people::notices::{self, NewAlert};
use crate::realm::RealmState;
use crate::store::sessions::{self, SessionRow};
use crate::store::tasks::{self, TaskRow};
use crate::store::{held_sends, kv, workers};
use crate::turn::ctx::TurnContext;

/// How many tasks may wait for a worker.
const QUEUE: u64 = 20;
/// How many workers an offer starts in an hour. Each worker has a fresh causal budget, so that
/// budget does not limit them.
const PER_HOUR: u64 = 30;
const HOUR_MS: u64 = 3_600_000;

/// How long a copy's task waits for its worker. The command that the person typed starts that, and may have been killed.
const COPY_START_MS: u64 = 300_000;

const NOT_STARTED: &str = "no worker was started for it; send the task again";
const NOT_REVIEWED: &str = "its result was not reviewed within seven days";
const FULL: &str = "20 tasks are waiting for this offer; send the task again later";
const DELISTED: &str = "your device may no longer use this offer";

/// Who may use an offer.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct OfferAccessPolicy {
    pub(crate) devices: Vec<MachineId>,
    pub(crate) agents: bool,
    /// How many workers run at once.
    pub(crate) max: u64,
    /// Whether its server has declared that each worker gets a worktree.
    #[serde(default)]
    pub(crate) worktree: bool,
    /// When the person last set it. An earlier approval was for other settings.
    #[serde(default)]
    pub(crate) set_at: Option<Ms>,
    /// In an offer that does an agent's tasks in a copy, the tasks that the person gave it. It accepts no others.
    #[serde(default)]
    pub(crate) copies: Option<Vec<Ulid>>,
}

impl OfferAccessPolicy {
    /// Stores an offer's policy.
    pub(crate) fn store(&self, tx: &mut StoreTx<'_>, name: &SessionName) -> Result<(), StoreError> {
        kv::set(tx, &Self::storage_key(name), &json!(self).to_string())
    }

    pub(crate) fn load(view: &StoreReader<'_>, name: &SessionName) -> Result<Self, StoreError> {
        let text = kv::get(view, &Self::storage_key(name))?.ok_or(StoreError::Corrupt)?;
        serde_json::from_str(&text).map_err(|_| StoreError::Corrupt)
    }

    fn storage_key(name: &SessionName) -> String {
        format!("{}{name}", kv::OFFER)
    }

    pub(crate) fn allows_device(&self, realm: &RealmState, device: &MachineId) -> bool {
        self.devices.contains(device) && realm.device(device).is_some()
    }
}

/// Ends the tasks that an offer does not accept, and lists the others.
pub(crate) fn triage_tasks(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    offer: &SessionRow,
) -> Result<OfferTasks, StoreError> {
    let policy = OfferAccessPolicy::load(cx.tx, &offer.name)?;
    let mut open_tasks = tasks::open(cx.tx, TaskRole::Executor)?;
    open_tasks.retain(|task| task.session == offer.id);

    let [mut free_slots, mut hourly_starts_left] = free_capacity(cx, &offer.name, policy.max)?;

    let mut offer_tasks = OfferTasks::default();
    for task in open_tasks {
        let offer_task = OfferTask::new(task.id, task.peer_device);
        if task.state != TaskState::Submitted {
            let is_allowed = match policy.copies {
                Some(_) => engine.realm.device(&task.peer_device).is_some(),
                None => policy.allows_device(&engine.realm, &task.peer_device),
            };
            if !is_allowed {
                end_task(engine, cx, task, TaskState::Canceled, DELISTED)?;
            } else if held_sends::has_expired_answer(cx.tx, &task.request_id)? {
                end_task(engine, cx, task, TaskState::Failed, NOT_REVIEWED)?;
            } else if held_result(cx.tx, &task)?.is_some() {
                offer_tasks.in_review.push(offer_task);
            } else {
                offer_tasks.started.push(offer_task);
            }
            continue;
        }
        if policy.copies.is_some() && policy.set_at < Some(cx.wall().minus(COPY_START_MS)) {
            end_task(engine, cx, task, TaskState::Rejected, NOT_STARTED)?;
            continue;
        }
        match access::decide(&engine.rules(cx), cx, OfferedTask { offer, task: &task })? {
            Err(OfferTaskDenial::Reject(why)) => {
                end_task(engine, cx, task, TaskState::Rejected, why)?
            }
            Ok(_) if free_slots > 0 && hourly_starts_left > 0 => {
                free_slots -= 1;
                hourly_starts_left -= 1;
                offer_tasks.ready.push(offer_task);
            }
            _ if offer_tasks.queued >= QUEUE => {
                end_task(engine, cx, task, TaskState::Rejected, FULL)?
            }
            Ok(_) if free_slots > 0 => {
                offer_tasks.queued += 1;
                alert_hourly_limit(engine, cx, &offer.name)?;
            }
            Ok(_) | Err(OfferTaskDenial::Wait) => offer_tasks.queued += 1,
        }
    }
    Ok(offer_tasks)
}

/// Returns how many more workers an offer can run at once, and how many more it can start in this hour.
pub(crate) fn free_capacity(
    cx: &TurnContext<'_, '_>,
    name: &SessionName,
    max: u64,
) -> Result<[u64; 2], StoreError> {
    let running = workers::running(cx.tx)?.iter().filter(|worker| worker.parent == *name).count();
    let started = workers::count_started_since(cx.tx, name, cx.wall().minus(HOUR_MS))?;
    Ok([max.saturating_sub(running as u64), PER_HOUR.saturating_sub(started)])
}

/// Returns the id of a task's whole result, if that waits for the person.
pub(crate) fn held_result(
    view: &StoreReader<'_>,
    task: &TaskRow,
) -> Result<Option<Ulid>, StoreError> {
    for held in held_sends::answers_to(view, &task.request_id)? {
        if held_sends::call(view, &held.id)?.is_whole_result() {
            return Ok(Some(held.id));
        }
    }
    Ok(None)
}

/// Whether a session is an offer that only the person can give tasks to. Other devices do not learn of it.
pub(crate) fn is_for_copies(
    view: &StoreReader<'_>,
    session: &SessionRow,
) -> Result<bool, StoreError> {
    Ok(session.is_offer() && OfferAccessPolicy::load(view, &session.name)?.copies.is_some())
}

/// Ends an offer and its tasks, and stops its workers.
pub(crate) fn remove(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    offer: &SessionRow,
) -> Result<(), StoreError> {
    for task in tasks::open(cx.tx, TaskRole::Executor)? {
        if task.session == offer.id {
            end_task(engine, cx, task, TaskState::Canceled, "the offer was removed")?;
        }
    }
    super::workers::stop(&mut engine.workers, cx, offer.id)?;

    clients::sessions::end(cx, offer)?;
    kv::delete(cx.tx, &OfferAccessPolicy::storage_key(&offer.name))?;
    engine.ipc.unbind_session(offer);
    engine.presence.mark_changed();
    cx.log(LogEvent::OfferSet { name: offer.name.clone(), action: "remove" });
    Ok(())
}

fn end_task(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    task: TaskRow,
    state: TaskState,
    why: &str,
) -> Result<(), StoreError> {
    executor::end(engine, cx, task, state, Some(json!([{"text": why}])))
}

/// Tells the person if a task that they allowed for an offer ends without a worker.
pub(crate) fn alert_if_allowed_task_failed(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    task: &TaskRow,
) -> Result<(), StoreError> {
    if !matches!(task.state, TaskState::Failed | TaskState::Rejected)
        || !is_allowed_to_act(cx.tx, task)?
        || !sessions::get(cx.tx, task.session)?.is_some_and(|session| session.is_offer())
    {
        return Ok(());
    }

    let text = format!(
        "The task that you allowed for the offer {} did not start. To see why, run `messaging task show {}`.",
        task.session_name, task.id
    );
    notices::alert(engine, cx, NewAlert::new(format!("offer_task_{}", task.id), text, cx.wall()))
}

/// Tells the person that an offer has reached its hourly limit. The alert's id repeats within an
/// hour, so it is shown once.
fn alert_hourly_limit(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    name: &SessionName,
) -> Result<(), StoreError> {
    let at = cx.wall();
    let source = format!("offer_{name}_{}", at.0 / HOUR_MS);
    let text = format!(
        "The offer {name} has started {PER_HOUR} workers in an hour, which is its limit. Further tasks wait."
    );
    notices::alert(engine, cx, NewAlert { source, person: None, device: None, text, at })
}

/// Whether a session is an offer's worker, or runs below one.
pub(crate) fn is_below_offer(
    view: &StoreReader<'_>,
    session: &SessionRow,
) -> Result<bool, StoreError> {
    if session.tree.parent.is_none() {
        return Ok(false);
    }
    let root = lineage::ancestors(view, session.id)?.pop();
    let root = root.map(|id| sessions::get(view, id)).transpose()?.flatten();
    Ok(root.is_some_and(|root| root.is_offer()))
}
