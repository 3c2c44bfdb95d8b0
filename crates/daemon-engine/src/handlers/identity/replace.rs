//! `identity.replace*`: replaces this device's keys with new ones.
//! Spec: §8.2 `identity.replace`, §8.9, §15.9 "Replacing this device"

use messaging_core::code::Code;
use messaging_core::ids::MachineId;
use messaging_directory_client::BindingState;
use messaging_ipc::error::Reason;
use messaging_ipc::methods::identity::{Predecessor, Replace, ReplacePreview, Replaced};
use messaging_ipc::scalars::OrNull;

use crate::engine::DaemonEngine;
use crate::handlers::{HandlerResponse, HandlerResult, IpcCallContext, not_found};
use crate::membership::key_directory::replacing::{self, KeyReplacementCaller};
use crate::realm::home::{self, MemberStatus};
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// Returns which device would be replaced, why, and what that requires. Ignores the call's token
/// and label.
pub(in crate::handlers) fn replace_preview(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Replace,
) -> HandlerResult<ReplacePreview> {
    let (predecessor, device, sign_ins) =
        match replacing::unreported_replacement(engine, cx.tx, cx.wall())? {
            Some(ended) => (ended.predecessor, Some(ended.device), 0),
            None => replacement_progress(engine)?,
        };
    let stay = engine.own_device_span(&predecessor);
    let device_membership =
        stay.ok_or_else(|| not_found("this device is not in the person's device list"))?;
    Ok(HandlerResponse::Now(ReplacePreview {
        sentence: format!(
            "Replace this device's keys with new ones: '{}' is removed as replaced, and mail still queued for it at the relay is lost.",
            device_membership.label
        ),
        predecessor: Predecessor {
            device: device_membership.machine,
            label: device_membership.label,
            kind: device_membership.kind,
            vouch: device_membership.vouch,
            via: device_membership.via,
            since: Some(device_membership.since),
            current: device_membership.removed.is_none(),
        },
        alarm: OrNull(home::alarm(engine)),
        device,
        sign_ins: if engine.has_host() { 0 } else { sign_ins },
    }))
}

/// Returns the device being replaced, the new device once it has keys, and the number of sign-ins
/// still needed.
fn replacement_progress(engine: &DaemonEngine) -> CallResult<(MachineId, Option<MachineId>, u64)> {
    let client = engine.realm.directory().map(|directory| &directory.client);
    let never_bound_error =
        CallError::refused(Code::NoIdentity, "this device was never bound to an account");
    let Some(client) = client.filter(|client| client.person().is_some()) else {
        return Err(never_bound_error);
    };
    match (client.binding(), client.device()) {
        _ if engine.member_status() == MemberStatus::Removed => {
            Err(CallError::with_reason(Code::InvalidState, Reason::Unbound))
        }
        (BindingState::Replacing { predecessor, has_keys, bound }, device) => {
            let device = if has_keys { device.copied() } else { None };
            Ok((predecessor, device, if bound { 1 } else { 2 }))
        }
        (_, Some(device)) => Ok((*device, None, 2)),
        (_, None) => Err(never_bound_error),
    }
}

/// Starts a replacement, or advances it by one step.
pub(in crate::handlers) fn replace(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Replace,
) -> HandlerResult<Replaced> {
    let token = params.token.map(|token| token.expose().to_owned());
    let binding = engine.realm.directory().map(|directory| directory.client.binding());
    if token.is_some() && !matches!(binding, Some(BindingState::Replacing { has_keys: true, .. })) {
        let error_message = "no new keys exist for this token yet; call without a token first";
        return Err(CallError::refused(Code::BindingInvalid, error_message));
    }
    let caller = KeyReplacementCaller { reply: call.reply.clone(), label: params.label };
    replacing::advance(engine, cx, caller, token)?;
    Ok(HandlerResponse::Later)
}
