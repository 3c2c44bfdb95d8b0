//! The `team.*` methods that admit a device without a ticket, or revoke a device's encryption key.
//! Spec: §4 "Encryption-key rotation", §8.2 "Admitting a machine without a ticket", "Founding keys"

use messaging_core::code::Code;
use messaging_core::keys::Identity;
use messaging_core::roster::{Member as RosterMember, Op, Role, Roster};
use messaging_ipc::error::Reason;
use messaging_ipc::methods::device::Wait;
use messaging_ipc::methods::team::{
    Add, Claimed, OneMachine, OneMember, Pair, PairCancelled, Paired, Prepared,
};
use messaging_ipc::params::Nothing;

use super::team::{refuse_if_restored, require_admin_and_relay, require_member, roster};
use super::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error};
use crate::config::RelayAccess;
use crate::engine::DaemonEngine;
use crate::membership::flows::{self, AppendPurpose};
use crate::membership::team_move;
use crate::pairing::RequestedMembership;
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// Generates the keys for creating a team, or returns the pending ones.
pub(super) fn prepare(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Prepared> {
    Ok(respond_now_or_later(flows::prepare(engine, cx, call.reply.clone())?))
}

/// Generates keys for an admin to admit, or returns those already pending for the same relay, team,
/// person and label.
pub(super) fn pair(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Pair,
) -> HandlerResult<Paired> {
    let Pair { relay, team, person, label, relay_key, route } = params;
    let relay_access = RelayAccess { key: relay_key, route };
    let membership = RequestedMembership { relay, relay_access, team, person, label };
    Ok(respond_now_or_later(flows::pair(engine, cx, call.reply.clone(), membership)?))
}

/// Completes the join with the pending keys, once an admin has admitted them.
pub(super) fn claim(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Wait,
) -> HandlerResult<Claimed> {
    flows::claim(engine, cx, call.reply.clone(), params.wait_ms.value())?;
    Ok(HandlerResponse::Later)
}

/// Discards the pending keys.
pub(super) fn pair_cancel(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<PairCancelled> {
    Ok(respond_now_or_later(flows::cancel(engine, cx, call.reply.clone())?))
}

fn respond_now_or_later<R>(done: Option<R>) -> HandlerResponse<R> {
    done.map_or(HandlerResponse::Later, HandlerResponse::Now)
}

/// Admits exactly these keys, as a member.
pub(super) fn add(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Add,
) -> HandlerResult<OneMember> {
    refuse_if_restored(engine)?;
    require_admin_and_relay(engine)?;
    team_move::require_moved(&engine.realm, cx, None)?;
    let Add { machine, enc, person, label } = params;
    let member = RosterMember { machine, enc, person, label, role: Role::Member };
    check_new(roster(&engine.realm)?, &member)?;
    let purpose = AppendPurpose::Add { reply: call.reply.clone(), machine };
    flows::append(engine, cx, Op::MemberAdd { member }, purpose);
    Ok(HandlerResponse::Later)
}

/// Checks that the roster would accept the new member, so that the admin gets a readable error.
fn check_new(roster: &Roster, new: &RosterMember) -> CallResult<()> {
    let has_same_name = |held: &RosterMember| held.person == new.person && held.label == new.label;
    let error_message = if roster.was_removed(&new.machine) {
        "that device was permanently removed from the team"
    } else if roster.member(&new.machine).is_some() {
        "that device is already in the team"
    } else if roster.members().any(has_same_name) {
        return Err(CallError::with_reason(Code::Forbidden, Reason::LabelTaken));
    } else {
        return Ok(());
    };
    Err(CallError::refused(Code::Forbidden, error_message))
}

/// Replaces a device's encryption key with one whose private half is discarded, until that device
/// publishes its own.
pub(super) fn rekey(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: OneMachine,
) -> HandlerResult<Prepared> {
    let machine = params.machine;
    if engine.is_this_device(&machine) {
        return Err(invalid_field_error(
            "machine",
            "that is this device; run `messaging identity rotate-enc` instead",
        ));
    }
    require_admin_and_relay(engine)?;
    team_move::require_moved(&engine.realm, cx, None)?;
    require_member(&engine.realm, &machine)?;
    // The private half is dropped here.
    let enc = *Identity::generate(cx.rng).enc.public();
    let purpose =
        AppendPurpose::Rekey { reply: call.reply.clone(), result: Prepared { machine, enc } };
    flows::append(engine, cx, Op::MemberRekey { machine, enc }, purpose);
    Ok(HandlerResponse::Later)
}
