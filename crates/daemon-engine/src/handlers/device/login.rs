//! `device.login*`: binds this device, or removes one of the person's devices, through a browser
//! sign-in.
//! Spec: §8.2 "Devices", §15.9 "Signing in through the browser"

use messaging_ipc::methods::device::{Login, LoginRemove, Wait};
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{Done, LoginStart, LoginState};

use super::remove::to_unbind_reason;
use super::{refuse_host, to_device_kind};
use crate::engine::DaemonEngine;
use crate::handlers::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::membership::key_directory::login::LoginCaller;
use crate::membership::key_directory::{self, PostLoginAction};
use crate::turn::ctx::TurnContext;

/// Starts a sign-in, and returns its page and code. [`login_status`] and events report the outcome.
pub(in crate::handlers) fn login(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Login,
) -> HandlerResult<LoginStart> {
    refuse_host(engine)?;
    let purpose = match params.remove {
        None => {
            key_directory::keys::check_bindable(engine)?;
            PostLoginAction::Bind
        }
        Some(LoginRemove { device, reason: why }) => {
            PostLoginAction::Remove { device, reason: to_unbind_reason(why) }
        }
    };
    let label_and_kind = (params.label, Some(to_device_kind(params.kind)));
    key_directory::login::begin(
        engine,
        cx,
        purpose,
        label_and_kind,
        LoginCaller::Login(call.reply.clone()),
    )??;
    Ok(HandlerResponse::Later)
}

/// Returns the state of the last sign-in, optionally waiting for it to change.
pub(in crate::handlers) fn login_status(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Wait,
) -> HandlerResult<LoginState> {
    let state =
        key_directory::login::status_or_wait(engine, cx, &call.reply, params.wait_ms.value());
    Ok(state.map_or(HandlerResponse::Later, HandlerResponse::Now))
}

/// Cancels the pending sign-in, if there is one.
pub(in crate::handlers) fn login_cancel(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Done> {
    key_directory::login::cancel(engine, cx)?;
    Ok(HandlerResponse::Now(Done::OK))
}
