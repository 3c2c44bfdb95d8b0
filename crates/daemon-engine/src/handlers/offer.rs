//! `offer.*`.
//! Spec: §11 "Offers"

use messaging_core::code::Code;
use messaging_ipc::methods::consent::Answer;
use messaging_ipc::methods::offer::{ListOfferTasks, OfferSet, OfferTasks, RemoveOffer, SetOffer};
use messaging_ipc::shapes::{Approved, Done};

use super::worker::refuse_under_host;
use super::{HandlerResponse, HandlerResult, IpcCallContext, not_found, unknown_name};
use crate::access;
use crate::access::offered::AllowedTask;
use crate::agents::offers::{self, OfferAccessPolicy};
use crate::clients::sessions;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::people::approvers;
use crate::people::consent::answers::AnsweredRequest;
use crate::process::restore::RestoredAccess;
use crate::store::sessions::{self as rows, SessionRow};
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::{DaemonEffect, SupervisedService};

/// Creates an offer, or changes who may use it.
pub(super) fn set(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    SetOffer { offer_key, name, devices, agents, max }: SetOffer,
) -> HandlerResult<OfferSet> {
    refuse_under_host(engine)?;
    if !engine.ipc.is_positively_person(call.conn()) {
        let error_message = "an offer lets other devices run commands here, so the caller needs a terminal or visible parent processes";
        return Err(CallError::refused(Code::Forbidden, error_message));
    }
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
    }
    .store(cx.tx, &name)?;
    RestoredAccess::Offer(&name).clear_alert(cx.tx)?;
    engine.presence.mark_changed();
    cx.emit(DaemonEffect::Reload(SupervisedService::Offers));
    cx.log(LogEvent::OfferSet { name, action: "add" });
    Ok(HandlerResponse::Now(result))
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
