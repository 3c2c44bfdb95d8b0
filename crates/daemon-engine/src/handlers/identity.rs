//! `identity.*`: this device's keys.
//! Spec: §4 "Encryption-key rotation", §8.2

mod replace;

use messaging_core::code::Code;
use messaging_ipc::methods::identity::Rotated;

use super::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::engine::DaemonEngine;
use crate::membership::team_move;
use crate::membership::{host_wait, rotation};
use crate::process::restore;
use crate::turn::ctx::{CallError, CallResult, TurnContext};

pub(super) use replace::{replace, replace_preview};

/// Rotates this device's encryption key now.
pub(super) fn rotate_enc(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: messaging_ipc::methods::identity::RotateEnc,
) -> HandlerResult<Rotated> {
    if params.restored {
        require_restored_and_synced(engine, cx)?;
    } else {
        rotation::refuse_alarmed(engine)?;
    }
    team_move::require_moved(&engine.realm, cx, None)?;

    rotation::rotate_now(engine, call.reply.clone(), params.allow_classical, cx.mono())?;
    if params.restored {
        restore::on_confirmed(engine, cx)?;
        engine.rotation.confirmed_loss = engine.own_device().map(|own| own.enc);
    }
    Ok(HandlerResponse::Later)
}

/// Refuses unless a restored device of a team knows the whole roster, and runs only once (R62).
fn require_restored_and_synced(engine: &DaemonEngine, cx: &TurnContext<'_, '_>) -> CallResult<()> {
    let refuse = |words| Err(CallError::refused(Code::InvalidState, words));
    if engine.realm.team_roster().is_none() || !engine.is_restored() {
        return refuse("only a team's device with the alarm `restored` has a restore to confirm");
    }
    if engine.link.has_duplicate_instance(cx.mono()) {
        return refuse(messaging_ipc::error::TWIN);
    }
    if !engine.link.accepts_mail() || engine.realm.sends_paused() {
        return Err(CallError::refused(
            Code::RelayUnavailable,
            "this device has not caught up with the team yet",
        ));
    }
    team_move::refuse_while_awaited(&host_wait::awaited_members(engine, cx.tx)?)
}
