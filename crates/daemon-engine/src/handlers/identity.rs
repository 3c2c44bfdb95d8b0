//! `identity.*`: this device's keys.
//! Spec: §4 "Encryption-key rotation", §8.2

mod replace;

use messaging_ipc::results::identity::Rotated;

use super::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::engine::DaemonEngine;
use crate::membership::rotation;
use crate::membership::team_move;
use crate::turn::ctx::TurnContext;

pub(super) use replace::{replace, replace_preview};

/// Rotates this device's encryption key now.
pub(super) fn rotate_enc(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: messaging_ipc::latest::RotateEnc,
) -> HandlerResult<Rotated> {
    team_move::require_moved(&engine.realm, cx, None)?;
    rotation::rotate_now(engine, call.reply.clone(), params.allow_classical, cx.mono())?;
    Ok(HandlerResponse::Later)
}
