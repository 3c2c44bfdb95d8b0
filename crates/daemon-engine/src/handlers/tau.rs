//! `tau.reload`.
//! Spec: §8.2 "Guests"

use messaging_ipc::params::Nothing;
use messaging_ipc::results::Done;

use super::worker::refuse_under_host;
use super::{Answer, Call, Handled};
use crate::engine::DaemonEngine;
use crate::turn::ctx::Ctx;
use crate::turn::input::Out;

/// Asks the daemon's I/O layer to start, restart or stop the tau hub, and responds without waiting.
pub(super) fn reload(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    _: &Call,
    _: Nothing,
) -> Handled<Done> {
    refuse_under_host(engine)?;
    cx.emit(Out::ReloadTau);
    Ok(Answer::Now(Done::OK))
}
