//! `approver.*`: the devices that may answer this device's permission prompts.
//! Spec: §6.11

use messaging_core::code::Code;
use messaging_ipc::methods::activity::{Approver, Approvers, SetApprover};
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::TypedIn;

use super::device::check_is_own;
use super::worker::refuse_under_host;
use super::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::agents::withholding;
use crate::clients::authorship::require_person;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::people::approvers::{self, MAX_APPROVERS};
use crate::process::restore::RestoredAccess;
use crate::turn::ctx::{CallError, TurnContext};

/// Lists the approver devices.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Approvers> {
    let mut response = Approvers::default();
    for device in approvers::load_approvers(engine, cx.tx)? {
        response.approvers.push(Approver {
            supported: approvers::is_supported(cx.tx, &device)?,
            online: engine.realm.is_online(&device.machine),
            device: device.machine,
            label: device.label,
        });
    }
    Ok(HandlerResponse::Now(response))
}

/// Adds or removes an approver device.
pub(super) fn set(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    SetApprover { device, listed }: SetApprover,
) -> HandlerResult<Approvers> {
    refuse_under_host(engine)?;
    let current_approvers = approvers::load_approvers(engine, cx.tx)?;
    let mut ids: Vec<_> = current_approvers
        .iter()
        .map(|approver| approver.machine)
        .filter(|id| *id != device)
        .collect();
    if listed {
        require_person(engine, call.conn())?;
        check_is_own(engine, &device)?;
        if ids.len() >= MAX_APPROVERS {
            return Err(CallError::refused(Code::TooLarge, "a device has at most 16 approvers"));
        }
        ids.push(device);
        RestoredAccess::Approver(&device).clear_alert(cx.tx)?;
    } else {
        withholding::withhold_typed(engine, cx, TypedIn::Approver, Some(&device))?;
    }
    approvers::store(cx.tx, &ids)?;
    cx.log(LogEvent::ApproverSet { device, action: if listed { "add" } else { "remove" } });
    list(engine, cx, call, Nothing {})
}
