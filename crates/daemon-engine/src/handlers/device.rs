//! `device.*`: this device and the others of its person.
//! Spec: §8.2 "Devices"

mod link;
mod login;
mod remove;

use messaging_core::code::Code;
use messaging_core::ids::MachineId;
use messaging_ipc::methods::device::{Bind, Bound, ConfirmDevice, Devices, OwnKind};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::True;
use messaging_ipc::shapes::{DeviceKind, DeviceStatus, DeviceView, Done};

use super::{HandlerResponse, HandlerResult, IpcCallContext, not_found};
use crate::engine::DaemonEngine;
use crate::membership::key_directory::{self, DirectoryJobPurpose, DirectoryOp};
use crate::people::consent::confirming;
use crate::people::history;
use crate::process::status;
use crate::realm::{DeviceMembershipSpan, ONLINE_MS};
use crate::store::presence;
use crate::turn::ctx::{CallError, CallResult, TurnContext};

pub(super) use link::{approve, approve_preview, link};
pub(super) use login::{login, login_cancel, login_status};
pub(super) use remove::{remove, remove_preview};

/// Returns this device's status in its realm.
pub(super) fn status(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<DeviceStatus> {
    Ok(HandlerResponse::Now(status::device_status(engine, cx.wall())))
}

/// Binds this device to an account with a token from the account service, or has the service vouch
/// for the device again.
pub(super) fn bind(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Bind,
) -> HandlerResult<Bound> {
    key_directory::keys::check_bindable(engine)?;
    let token = params.token.expose().to_owned();
    let (label, kind) = engine.label_and_kind(params.label, params.kind);
    let directory_op = DirectoryOp::Bind { token, label, kind };
    key_directory::begin(engine, cx, directory_op, DirectoryJobPurpose::Bind(call.reply.clone()))??;
    Ok(HandlerResponse::Later)
}

/// Lists this person's devices: current ones first, then removed ones, newest first.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Devices> {
    let active_member = engine.active_member()?;
    let mut device_spans = active_member.realm.device_spans_of(&active_member.me.person);
    device_spans.sort_by_key(|stay| match &stay.removed {
        None => (0, stay.since.0),
        Some(removal) => (1, u64::MAX - removal.at.0),
    });
    let online_cutoff = cx.wall().minus(ONLINE_MS);
    let mut devices = Vec::new();
    for stay in &device_spans {
        let away = presence::is_away(cx.tx, &stay.machine, online_cutoff)?;
        devices.push(DeviceView { away: away.then_some(True), ..view(engine, stay) });
    }
    Ok(HandlerResponse::Now(Devices { devices }))
}

/// Confirms that a device belongs to the person whose name it has.
pub(super) fn confirm(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    ConfirmDevice { device }: ConfirmDevice,
) -> HandlerResult<Done> {
    if engine.realm.device(&device).is_none() {
        return Err(not_found("no current device has that id"));
    }
    confirming::confirm(engine, cx, &device)?;
    Ok(HandlerResponse::Now(Done::OK))
}

/// Refuses any device but another one of the person's that is confirmed.
pub(super) fn check_is_own(engine: &DaemonEngine, device: &MachineId) -> CallResult<()> {
    if !history::other_devices(engine).iter().any(|other| other.machine == *device) {
        return Err(not_found("none of your other devices has that id"));
    }
    if !engine.realm.is_confirmed(device) {
        let why = "you did not invite that device, so first run `messaging device confirm`";
        return Err(CallError::refused(Code::InvalidState, why));
    }
    Ok(())
}

/// Converts a device to the view that its person sees.
pub(super) fn view(engine: &DaemonEngine, stay: &DeviceMembershipSpan) -> DeviceView {
    let is_this_device = engine.is_this_device(&stay.machine);
    let is_current = stay.removed.is_none();
    DeviceView {
        device: stay.machine,
        label: stay.label.clone(),
        kind: stay.kind,
        vouch: stay.vouch,
        via: stay.via,
        current: is_current,
        own: is_this_device.then_some(True),
        since: stay.since,
        approver: stay.approver.clone(),
        online: is_current.then(|| engine.is_online(&stay.machine)),
        away: None,
        removed: stay.removed.clone(),
    }
}

/// Refuses a manual device operation if a supervising host runs this device.
fn refuse_host(engine: &DaemonEngine) -> CallResult<()> {
    if engine.has_host() {
        return Err(CallError::refused(Code::InvalidState, "only this device's host can bind it"));
    }
    Ok(())
}

/// Converts the device kind that a caller gives for a device without a supervising host.
const fn to_device_kind(of: OwnKind) -> DeviceKind {
    match of {
        OwnKind::Laptop => DeviceKind::Laptop,
        OwnKind::Server => DeviceKind::Server,
        OwnKind::Other => DeviceKind::Other,
    }
}
