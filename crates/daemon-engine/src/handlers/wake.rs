//! `wake.*`: before this daemon's host sleeps, tells the relay how to wake it.
//! Spec: §8.11 "Wake tickets", §8.2

use messaging_core::bounded::{List, Str};
use messaging_core::code::Code;
use messaging_core::host_grant::woken_host;
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::daemon::{ArmWake, WakeArmed};
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::Done;
use messaging_wire::directory::Arm;

use super::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error};
use crate::engine::DaemonEngine;
use crate::membership::key_directory;
use crate::realm::home::MemberStatus;
use crate::store::tasks;
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// Stores a wake ticket at the relay, together with the task requests whose answers may wake the
/// supervising host.
pub(super) fn arm(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: ArmWake,
) -> HandlerResult<WakeArmed> {
    require_host(engine)?;
    if engine.member_status() != MemberStatus::Member {
        return Err(CallError::refused(
            Code::InvalidState,
            "this device is not bound to an account",
        ));
    }
    let issuer =
        engine.realm.directory().map(|directory| directory.client.pins().realm.issuer.as_str());
    if issuer.and_then(|issuer| woken_host(&params.url, issuer)).is_none() {
        return Err(invalid_field_error(
            "url",
            "the wake URL must be the host's own route at the realm's account service",
        ));
    }
    let ArmWake { url, ticket, agents } = params;
    let awaited_requests = tasks::awaited_request_ids(cx.tx, &agents, AWAITED)?;
    let arm_request = Arm {
        url: Str::new(url.into_string())?,
        ticket: Str::new(ticket.expose()).map_err(|_| Refusal::field("ticket", "too long"))?,
        agents,
        awaiting: List::first(awaited_requests),
    };
    key_directory::arm(engine, cx, call.reply.clone(), &arm_request)?;
    Ok(HandlerResponse::Later)
}

/// Revokes the wake ticket.
pub(super) fn disarm(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Done> {
    require_host(engine)?;
    key_directory::disarm(engine, cx)?;
    Ok(HandlerResponse::Now(Done::OK))
}

fn require_host(engine: &DaemonEngine) -> CallResult<()> {
    if engine.has_host() {
        return Ok(());
    }
    Err(CallError::refused(Code::InvalidState, "this daemon has no host to wake"))
}

/// The maximum number of requests whose answers can wake a host.
const AWAITED: usize = 500;
