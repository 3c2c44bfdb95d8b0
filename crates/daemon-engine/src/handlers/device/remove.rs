//! `device.remove*`: removes this device or another of the person's devices.
//! Spec: §8.2 "Devices", §15.9

use messaging_core::directory::UnbindReason;
use messaging_ipc::methods::device::{Remove, RemovePreview, RemoveReason, Removed};

use crate::engine::DaemonEngine;
use crate::handlers::{
    HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error, not_found,
};
use crate::membership::key_directory::{self, DirectoryJobPurpose, DirectoryOp};
use crate::turn::ctx::TurnContext;

/// Returns the device that would be removed. Ignores the call's reason and token.
pub(in crate::handlers) fn remove_preview(
    engine: &mut DaemonEngine,
    _: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: Remove,
) -> HandlerResult<RemovePreview> {
    let stay = engine.own_device_span(&params.device);
    let device_membership = stay.ok_or_else(|| not_found("this person never had such a device"))?;
    Ok(HandlerResponse::Now(RemovePreview {
        label: device_membership.label,
        kind: device_membership.kind,
        vouch: device_membership.vouch,
        current: device_membership.removed.is_none(),
        own: engine.is_this_device(&device_membership.machine),
        since: Some(device_membership.since),
    }))
}

/// Removes a device. Removing this device needs neither a token nor a reason.
pub(in crate::handlers) fn remove(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Remove,
) -> HandlerResult<Removed> {
    let Remove { device, reason: why, token } = params;
    let reason = match why {
        None if engine.is_this_device(&device) => UnbindReason::Itself,
        Some(_) if engine.is_this_device(&device) => {
            return Err(invalid_field_error("reason", "not allowed when removing this device"));
        }
        why => to_unbind_reason(why.unwrap_or_default()),
    };
    let token = token.map(|token| token.expose().to_owned());
    let directory_op = DirectoryOp::Remove { device, reason, token };
    key_directory::begin(
        engine,
        cx,
        directory_op,
        DirectoryJobPurpose::Remove(call.reply.clone()),
    )??;
    Ok(HandlerResponse::Later)
}

/// Converts the reason for removing another device.
pub(super) const fn to_unbind_reason(why: RemoveReason) -> UnbindReason {
    match why {
        RemoveReason::Removed => UnbindReason::Removed,
        RemoveReason::Lost => UnbindReason::Lost,
    }
}
