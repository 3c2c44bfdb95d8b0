//! `device.login*`: this device, or another one of its person, by a sign-in through the browser.
//! Spec: §8.2 "Devices", §15.9 "Signing in through the browser"

use messaging_ipc::params::Nothing;
use messaging_ipc::params::device::{Login, LoginRemove, Wait};
use messaging_ipc::results::Done;
use messaging_ipc::shapes::{LoginStart, LoginState};

use super::remove::reason;
use super::{kind, refuse_host};
use crate::engine::DaemonEngine;
use crate::handlers::{Answer, Call, Handled};
use crate::membership::key_directory::login::Asker;
use crate::membership::key_directory::{self, LoginFor};
use crate::turn::ctx::Ctx;

/// Has the person sign in. The answer is the page and the code; what comes of it, [`login_status`] and events tell.
pub(in crate::handlers) fn login(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    call: &Call,
    params: Login,
) -> Handled<LoginStart> {
    refuse_host(engine)?;
    let purpose = match params.remove {
        None => {
            key_directory::keys::check(engine)?;
            LoginFor::Bind
        }
        Some(LoginRemove { device, reason: why }) => {
            LoginFor::Remove { device, reason: reason(why) }
        }
    };
    let named = (params.label, Some(kind(params.kind)));
    key_directory::login::begin(engine, cx, purpose, named, Asker::Login(call.reply.clone()))??;
    Ok(Answer::Later)
}

/// Where the last sign-in stands; on demand once that has changed.
pub(in crate::handlers) fn login_status(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    call: &Call,
    params: Wait,
) -> Handled<LoginState> {
    let state = key_directory::login::look(engine, cx, &call.reply, params.wait_ms.value());
    Ok(state.map_or(Answer::Later, Answer::Now))
}

/// Ends the sign-in that waits for its person, if there is one.
pub(in crate::handlers) fn login_cancel(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    _: &Call,
    _: Nothing,
) -> Handled<Done> {
    key_directory::login::cancel(engine, cx)?;
    Ok(Answer::Now(Done::OK))
}
