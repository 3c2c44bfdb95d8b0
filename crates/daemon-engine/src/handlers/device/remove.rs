//! `device.remove*`: a device of the person is removed, this one or another.
//! Spec: §8.2 "Devices", §15.9

use messaging_core::directory::UnbindReason;
use messaging_ipc::params::device::{Remove, RemoveReason};
use messaging_ipc::results::device::{RemovePreview, Removed};

use crate::engine::DaemonEngine;
use crate::handlers::{Answer, Call, Handled, field, not_found};
use crate::membership::key_directory::{self, Act, Purpose};
use crate::turn::ctx::Ctx;

/// Says which device would go. Reason and token of the call are not looked at.
pub(in crate::handlers) fn remove_preview(
    engine: &mut DaemonEngine,
    _: &mut Ctx<'_, '_>,
    _: &Call,
    params: Remove,
) -> Handled<RemovePreview> {
    let stay = engine.own_stay(&params.device);
    let stay = stay.ok_or_else(|| not_found("this person never had such a device"))?;
    Ok(Answer::Now(RemovePreview {
        label: stay.label,
        kind: stay.kind,
        vouch: stay.vouch,
        current: stay.removed.is_none(),
        own: engine.is_me(&stay.machine),
        since: Some(stay.since),
    }))
}

/// Removes a device. This very one needs no token, and no reason.
pub(in crate::handlers) fn remove(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    call: &Call,
    params: Remove,
) -> Handled<Removed> {
    let Remove { device, reason: why, token } = params;
    let reason = match why {
        None if engine.is_me(&device) => UnbindReason::Itself,
        Some(_) if engine.is_me(&device) => {
            return Err(field("reason", "not allowed when removing this device"));
        }
        why => reason(why.unwrap_or_default()),
    };
    let token = token.map(|token| token.expose().to_owned());
    let act = Act::Remove { device, reason, token };
    key_directory::begin(engine, cx, act, Purpose::Remove(call.reply.clone()))??;
    Ok(Answer::Later)
}

/// Why another device is removed.
pub(super) const fn reason(why: RemoveReason) -> UnbindReason {
    match why {
        RemoveReason::Removed => UnbindReason::Removed,
        RemoveReason::Lost => UnbindReason::Lost,
    }
}
