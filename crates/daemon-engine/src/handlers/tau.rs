//! `tau.reload`.
//! Spec: §8.2 "Guests"

use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::Done;

use super::worker::refuse_under_host;
use super::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::engine::DaemonEngine;
use crate::turn::ctx::TurnContext;
use crate::turn::input::DaemonEffect;

/// Asks the daemon's I/O layer to start, restart or stop the tau hub, and responds without waiting.
pub(super) fn reload(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Done> {
    refuse_under_host(engine)?;
    cx.emit(DaemonEffect::ReloadTau);
    Ok(HandlerResponse::Now(Done::OK))
}
