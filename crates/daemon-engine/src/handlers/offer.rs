//! `offer.*`.
//! Spec: §11 "Offers"

use messaging_core::code::Code;
use messaging_ipc::methods::consent::Answer;
use messaging_ipc::methods::exchange::ExchangeState;
use messaging_ipc::methods::offer::{
    CopyTask, ListOfferTasks, OfferSet, OfferTask, OfferTasks, RemoveOffer, SetOffer,
};
use messaging_ipc::shapes::{Approved, Done, TaskRole};
use messaging_store::StoreError;

use super::worker::refuse_under_host;
use super::{HandlerResponse, HandlerResult, IpcCallContext, answer, not_found, unknown_name};
use crate::access;
use crate::access::offered::AllowedTask;
use crate::agents::offers::{self, OfferAccessPolicy};
use crate::agents::{held_messages, withholding};
use crate::clients::sessions;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::people::approvers;
use crate::people::consent::answers::AnsweredRequest;
use crate::process::restore::RestoredAccess;
use crate::store::inbox::{self, ItemEvent};
use crate::store::sessions::{self as rows, SessionRow};
use crate::store::{tasks, workers};
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::{DaemonEffect, SupervisedService};

/// Creates an offer, or changes who may use it.
pub(super) fn set(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    SetOffer { offer_key, name, devices, agents, max }: SetOffer,
) -> HandlerResult<OfferSet> {
    refuse_under_host(engine)?;
    let mut result = OfferSet::default();
    for id in &devices {
        let device = engine.realm.device(id).ok_or_else(|| not_found("unknown device"))?;
        let is_supported = engine.is_this_device(id) || approvers::is_supported(cx.tx, device)?;
        if !is_supported {
            result.outdated.push(*id);
        }
    }
    sessions::add_offer(cx, sessions::key_hash(&offer_key)?, name.clone())?;
    OfferAccessPolicy {
        devices: devices.into_vec(),
        agents,
        max: max.value(),
        worktree: false,
        set_at: Some(cx.wall()),
        copies: None,
    }
    .store(cx.tx, &name)?;
    RestoredAccess::Offer(&name).clear_alert(cx.tx)?;
    engine.presence.mark_changed();
    cx.emit(DaemonEffect::Reload(SupervisedService::Offers));
    cx.log(LogEvent::OfferSet { name, action: "add" });
    Ok(HandlerResponse::Now(result))
}

/// How many workers of one agent's copies run at once.
const COPIES_AT_ONCE: u64 = 4;

/// Moves a colleague's task from its agent to an offer of the person's own, which it creates if need be.
pub(super) fn copy(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    CopyTask { id, offer_key, name }: CopyTask,
) -> HandlerResult<OfferTask> {
    refuse_under_host(engine)?;
    if engine.ipc.person_input_source(call.conn()).is_none() {
        let error_message = "this makes a colleague's text a worker's prompt, so it must be typed in a terminal or a paired browser";
        return Err(CallError::refused(Code::Forbidden, error_message));
    }
    // An answerable task has only text, so the person has read all of it.
    let exchange = answer::find_question(engine, cx, &id)?;
    let task_id = match exchange.task_id {
        Some(task_id) if exchange.state == ExchangeState::NeedsApproval => task_id,
        _ => return Err(not_found("no task with that id waits for approval")),
    };

    let mut copies = match rows::by_name(cx.tx, &name)?.filter(SessionRow::is_offer) {
        Some(_) => OfferAccessPolicy::load(cx.tx, &name)?
            .copies
            .ok_or_else(|| CallError::refused(Code::InvalidState, "another offer has that name"))?,
        None => Vec::new(),
    };
    // The task must keep waiting if no worker could start for it.
    let is_device_full = workers::running(cx.tx)?.len() as u64 >= engine.config.max_workers;
    if is_device_full || offers::free_capacity(cx, &name, COPIES_AT_ONCE)?.contains(&0) {
        return Err(CallError::refused(
            Code::RateLimited,
            "too many workers are running, or have started in this hour",
        ));
    }
    let open_tasks = tasks::open(cx.tx, TaskRole::Executor)?;
    copies.retain(|id| open_tasks.iter().any(|task| task.id == *id));
    copies.push(task_id);
    sessions::add_offer(cx, sessions::key_hash(&offer_key)?, name.clone())?;
    OfferAccessPolicy {
        devices: Vec::new(),
        agents: true,
        max: COPIES_AT_ONCE,
        worktree: true,
        set_at: Some(cx.wall()),
        copies: Some(copies),
    }
    .store(cx.tx, &name)?;
    cx.emit(DaemonEffect::Reload(SupervisedService::Offers));

    let offer = rows::by_name(cx.tx, &name)?.ok_or(StoreError::Other)?;
    let (item, _) = answer::take_for_person(engine, cx, &id)?;
    held_messages::discard_answers(cx, &id)?;
    inbox::apply(cx.tx, &id, ItemEvent::Approved(Approved::Act))?;
    withholding::release(engine, cx, &item, &offer)?;
    Ok(HandlerResponse::Now(OfferTask::new(task_id, item.from_device)))
}

/// Ends an offer and its tasks, and stops its workers.
pub(super) fn remove(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    RemoveOffer { name }: RemoveOffer,
) -> HandlerResult<Done> {
    refuse_under_host(engine)?;
    let offer = rows::by_name(cx.tx, &name)?.filter(SessionRow::is_offer);
    let offer = offer.ok_or_else(|| unknown_name("offer", &name))?;
    offers::remove(engine, cx, &offer)?;
    cx.emit(DaemonEffect::Reload(SupervisedService::Offers));
    Ok(HandlerResponse::Now(Done::OK))
}

/// Ends the tasks that the calling offer does not accept, and lists the others.
pub(super) fn tasks(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: ListOfferTasks,
) -> HandlerResult<OfferTasks> {
    let offer = call.session()?;
    if !offer.is_offer() {
        return Err(CallError::refused(Code::Forbidden, "this session is not an offer"));
    }
    if params.worktree {
        OfferAccessPolicy { worktree: true, ..OfferAccessPolicy::load(cx.tx, &offer.name)? }
            .store(cx.tx, &offer.name)?;
    }
    Ok(HandlerResponse::Now(offers::triage_tasks(engine, cx, offer)?))
}

/// Refuses to allow a task that its offer would then reject.
pub(super) fn check_answer(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    request: &AnsweredRequest,
    answer: Answer,
    approved: Approved,
) -> CallResult<()> {
    let AnsweredRequest::Asks { rows, .. } = request else { return Ok(()) };
    for row in rows {
        access::decide(&engine.rules(cx), cx, AllowedTask { row, answer, approved })?
            .map_err(|why| CallError::refused(Code::InvalidRequest, why))?;
    }
    Ok(())
}
