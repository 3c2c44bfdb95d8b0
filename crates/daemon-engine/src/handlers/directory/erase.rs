//! `directory.erase*`: permanently erases a person from the directory.
//! Spec: §8.2 `directory.erase`, §15.10 "Erasure", §15.9

use messaging_core::code::Code;
use messaging_ipc::methods::identity::{Erase, ErasePreview, Erased};
use messaging_ipc::shapes::Vouch;

use crate::engine::DaemonEngine;
use crate::handlers::device::view;
use crate::handlers::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error};
use crate::membership::key_directory::login::LoginCaller;
use crate::membership::key_directory::{self, DirectoryJobPurpose, DirectoryOp, PostLoginAction};
use crate::turn::ctx::{CallError, TurnContext};

/// Returns what an erasure deletes, keeps and requires. Ignores the call's token.
pub(in crate::handlers) fn erase_preview(
    engine: &mut DaemonEngine,
    _: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Erase,
) -> HandlerResult<ErasePreview> {
    let person = engine.active_member()?.me.person.clone();
    let mut device_spans = engine.realm.device_spans_of(&person);
    device_spans.retain(|stay| stay.removed.is_none());
    if device_spans
        .iter()
        .any(|stay| engine.is_this_device(&stay.machine) && stay.vouch != Vouch::Jelly)
    {
        return Err(CallError::refused(Code::Forbidden, key_directory::NOT_VOUCHED));
    }
    Ok(HandlerResponse::Now(ErasePreview {
        person,
        devices: device_spans.iter().map(|stay| view(engine, stay)).collect(),
        sign_ins: u64::from(!engine.has_host()),
        per_day: PER_DAY,
        lost: LOST.to_owned(),
        kept: KEPT.to_owned(),
    }))
}

/// Erases the person: at once with a token, otherwise through a sign-in.
pub(in crate::handlers) fn erase(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Erase,
) -> HandlerResult<Erased> {
    let reply = call.reply.clone();
    match params.token {
        Some(token) => {
            let directory_op = DirectoryOp::Erase { token: token.expose().to_owned() };
            key_directory::begin(engine, cx, directory_op, DirectoryJobPurpose::Erase(reply))??;
        }
        None if engine.has_host() => {
            return Err(invalid_field_error(
                "token",
                "the host must provide a fresh token for this device's key",
            ));
        }
        None => {
            key_directory::login::begin(
                engine,
                cx,
                PostLoginAction::Erase,
                (None, None),
                LoginCaller::Erase(reply),
            )??;
        }
    }
    Ok(HandlerResponse::Later)
}

/// The maximum number of erasures that the directory accepts per person per day. Spec: §15.10
const PER_DAY: u64 = 10;
/// Spec: §8.2
const LOST: &str = "Your devices will be removed. Your profile, device log, keys and queued mail will be deleted from the directory \
 and relay. This account can never be bound again.";
/// Spec: §8.2
const KEPT: &str = "Data already on your devices and other people's devices is not erased; the directory keeps only hashes.";
