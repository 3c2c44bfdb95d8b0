//! `team.*`: creates, joins and administers a team.
//! Spec: §4, §8.2, §8.9

use messaging_core::code::Code;
use messaging_core::ids::MachineId;
use messaging_core::invite;
use messaging_core::roster::{Member as RosterMember, Op, Role, Roster};
use messaging_core::ticket::{InviteTicket, Pinned, TeamCard, TextForm};
use messaging_core::time::Ms;
use messaging_core::version::Version;
use messaging_ipc::error::Reason;
use messaging_ipc::methods::team::{
    Create, CreatePersonal, Created, Invite, Invited, Join, Joined, MachineRemoved, OneMachine,
    OneMember, RelaySet, Revoke, SetRelay, SetRole, TeamView,
};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::True;
use messaging_ipc::shapes::{Done, InviteView, Member};

use super::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error};
use crate::config::DaemonConfig;
use crate::config::RelayAccess;
use crate::engine::DaemonEngine;
use crate::membership::flows::{self, AppendPurpose};
use crate::membership::{host_wait, team_move};
use crate::process::feature_files::RELAY_KEY;
use crate::process::restore::RestoredAccess;
use crate::realm::RealmState;
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::DaemonEffect;

pub(super) use super::admit::{add, claim, pair, pair_cancel, prepare, rekey};

/// Creates a team with this device as its first admin.
pub(super) fn create(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Create,
) -> HandlerResult<Created> {
    let access = RelayAccess { key: params.relay_key, route: None };
    flows::create_team(engine, cx, call.reply.clone(), &params, access)?;
    Ok(HandlerResponse::Later)
}

/// Creates a team of this device alone, without a relay.
pub(super) fn create_personal(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: CreatePersonal,
) -> HandlerResult<Created> {
    flows::create_personal(engine, cx, call.reply.clone(), &params)?;
    Ok(HandlerResponse::Later)
}

/// Sets the team's relay, or updates the relay's address.
pub(super) fn set_relay(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: SetRelay,
) -> HandlerResult<RelaySet> {
    let access = RelayAccess { key: params.relay_key, route: params.route };
    flows::set_relay(engine, cx, call.reply.clone(), params.relay, access)?;
    Ok(HandlerResponse::Later)
}

/// Asks the daemon's I/O layer to start, restart or stop the relay that this device hosts, and
/// responds without waiting.
pub(super) fn reload_host(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Done> {
    super::worker::refuse_under_host(engine)?;
    RestoredAccess::FeatureFile(RELAY_KEY).clear_alert(cx.tx)?;
    cx.emit(DaemonEffect::ReloadRelay);
    Ok(HandlerResponse::Now(Done::OK))
}

/// Joins a team with an invite ticket.
pub(super) fn join(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Join,
) -> HandlerResult<Joined> {
    let ticket = Pinned::<InviteTicket>::decode(params.ticket.expose())
        .map_err(|_| invalid_field_error("ticket", "the invite ticket is incomplete or damaged"))?;
    flows::join(engine, cx, call.reply.clone(), ticket, &params.label)?;
    Ok(HandlerResponse::Later)
}

/// Stops waiting for the members that have not moved to the team's new relay.
pub(super) fn finish_move(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Done> {
    team_move::finish(cx)?;
    host_wait::finish(engine, cx)?;
    Ok(HandlerResponse::Now(Done::OK))
}

/// Creates an invite. Its ticket appears only in the response.
pub(super) fn invite(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Invite,
) -> HandlerResult<Invited> {
    refuse_if_restored(engine)?;
    require_admin_and_relay(engine)?;
    team_move::require_moved(&engine.realm, cx, None)?;
    let relay = require_relay_url(&engine.config)?;
    let new_invite = invite::create(&params.person, params.ttl_ms.value(), cx.wall(), cx.rng)?;
    let roster = roster(&engine.realm)?;
    let team = *roster.team_id().ok_or_else(no_team_error)?;
    let ticket = InviteTicket {
        v: Version,
        relay,
        team,
        invite_id: new_invite.id,
        secret: new_invite.secret,
        person: params.person,
        expires: new_invite.expires,
        name: roster.name().cloned(),
    };
    let ticket = engine.config.relay_access.add_to(ticket);
    flows::append(
        engine,
        cx,
        new_invite.op,
        AppendPurpose::Invite { reply: call.reply.clone(), ticket },
    );
    Ok(HandlerResponse::Later)
}

/// Revokes an open invite.
pub(super) fn revoke(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Revoke,
) -> HandlerResult<Done> {
    require_admin_and_relay(engine)?;
    if !roster(&engine.realm)?.invite(&params.invite_id).is_some_and(|invite| invite.open) {
        return Err(CallError::refused(Code::InviteInvalid, "no open invite has that id"));
    }
    team_move::require_moved(&engine.realm, cx, None)?;
    let op = Op::InviteRevoke { invite_id: params.invite_id };
    flows::append(engine, cx, op, AppendPurpose::Revoke { reply: call.reply.clone() });
    Ok(HandlerResponse::Later)
}

/// Returns the team as this device has verified it. Only invites that can still be used are listed.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<TeamView> {
    let relay = engine.config.relay.clone();
    let roster = roster(&engine.realm)?;
    let (team, head) = roster.team_id().zip(roster.head()).ok_or_else(no_team_error)?;
    let name = roster.name().cloned().ok_or_else(no_team_error)?;

    let card = |relay| TeamCard { v: Version, relay, team: *team, name: name.clone() };
    let card = relay
        .clone()
        .map(|relay| engine.config.relay_access.add_to(card(relay)).encode())
        .transpose()?;

    let device_spans = engine.realm.device_spans();
    let joined_at =
        |machine: &MachineId| device_spans.get(machine).map_or(Ms(0), |stay| stay.since);
    let now = cx.wall();
    let team = TeamView {
        team: *team,
        name,
        relay,
        card,
        seq: head.seq,
        hash: head.hash,
        members: roster
            .members()
            .map(|member| member_view(engine, member, joined_at(&member.machine)))
            .collect(),
        invites: roster
            .open_invites()
            .filter(|invite| invite.expires > now)
            .map(|invite| InviteView {
                invite_id: invite.id,
                person: invite.person.clone(),
                expires: invite.expires,
                by: invite.by,
            })
            .collect(),
    };

    // Send the response directly, because the method's published result type cannot represent a
    // personal team.
    call.reply.send_result(cx, &team);
    Ok(HandlerResponse::Later)
}

/// Changes a device's role.
pub(super) fn role(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: SetRole,
) -> HandlerResult<OneMember> {
    refuse_if_restored(engine)?;
    require_admin_and_relay(engine)?;
    let member = require_member(&engine.realm, &params.machine)?;
    if member.role == params.role {
        return Ok(HandlerResponse::Now(OneMember {
            member: current_member_view(engine, &params.machine)?,
        }));
    }
    if params.role == Role::Member {
        refuse_if_last_admin(&engine.realm, &member)?;
    }
    team_move::require_moved(&engine.realm, cx, None)?;
    let op = Op::MemberRole { machine: params.machine, role: params.role };
    let purpose = AppendPurpose::Role { reply: call.reply.clone(), machine: params.machine };
    flows::append(engine, cx, op, purpose);
    Ok(HandlerResponse::Later)
}

/// Permanently removes a device. A member may remove itself.
pub(super) fn remove(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: OneMachine,
) -> HandlerResult<MachineRemoved> {
    let is_own_device = engine.is_this_device(&params.machine);
    if !is_own_device {
        require_admin_and_relay(engine)?;
    }
    let member = require_member(&engine.realm, &params.machine)?;
    refuse_if_last_admin(&engine.realm, &member)?;
    team_move::require_moved(&engine.realm, cx, Some(&params.machine))?;
    let result = MachineRemoved { machine: params.machine, own: is_own_device };
    let op = Op::MemberRemove { machine: params.machine };
    flows::append(engine, cx, op, AppendPurpose::Remove { reply: call.reply.clone(), result });
    Ok(HandlerResponse::Later)
}

/// Returns the current IPC view of a member.
pub(crate) fn current_member_view(
    engine: &DaemonEngine,
    machine: &MachineId,
) -> CallResult<Member> {
    let member = require_member(&engine.realm, machine)?;
    let device_spans = engine.realm.device_spans();
    let joined_at = device_spans.get(machine).map_or(Ms(0), |stay| stay.since);
    Ok(member_view(engine, &member, joined_at))
}

fn member_view(engine: &DaemonEngine, member: &RosterMember, added_at: Ms) -> Member {
    Member {
        machine: member.machine,
        enc: member.enc,
        person: member.person.clone(),
        label: member.label.clone(),
        role: member.role,
        online: engine.is_online(&member.machine),
        own: engine.is_this_device(&member.machine).then_some(True),
        added_at,
    }
}

pub(super) fn require_member(realm: &RealmState, machine: &MachineId) -> CallResult<RosterMember> {
    let roster_member = realm.team_roster().and_then(|roster| roster.member(machine)).cloned();
    roster_member.ok_or_else(|| CallError::refused(Code::NotFound, "no such device is in the team"))
}

/// Checks that this device can change the roster: it must be an admin, and the team must have a
/// relay to order the entries.
pub(super) fn require_admin_and_relay(engine: &DaemonEngine) -> CallResult<()> {
    if engine.is_personal() {
        Err(CallError::with_reason(Code::InvalidState, Reason::NoRelay))
    } else if engine.active_member()?.me.role == Role::Admin {
        Ok(())
    } else {
        Err(CallError::with_reason(Code::Forbidden, Reason::AdminsOnly))
    }
}

fn refuse_if_last_admin(realm: &RealmState, member: &RosterMember) -> CallResult<()> {
    let admins = realm.devices().filter(|device| device.role == Role::Admin);
    if member.role == Role::Admin && admins.count() == 1 {
        return Err(CallError::with_reason(Code::Forbidden, Reason::LastAdmin));
    }
    Ok(())
}

/// Refuses if this home was restored from an older backup. Such a home must not admit anyone, but
/// may still remove members.
pub(super) fn refuse_if_restored(engine: &DaemonEngine) -> CallResult<()> {
    if engine.is_restored() {
        let error_message =
            "this device was restored from an older backup; run `messaging doctor` first";
        return Err(CallError::refused(Code::InvalidState, error_message));
    }
    Ok(())
}

/// Returns the team's roster.
pub(super) fn roster(realm: &RealmState) -> CallResult<&Roster> {
    realm.team_roster().ok_or_else(no_team_error)
}

fn require_relay_url(config: &DaemonConfig) -> CallResult<messaging_core::ids::RelayUrl> {
    config.relay.clone().ok_or_else(no_team_error)
}

fn no_team_error() -> CallError {
    CallError::refused(Code::NoIdentity, "this device is not in a team")
}
