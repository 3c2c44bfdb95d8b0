//! `events.subscribe` and `changes.watch`.
//! Spec: §8.2

use messaging_ipc::params::{KeyOnly, Nothing};
use messaging_ipc::shapes::Done;

use super::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::engine::DaemonEngine;
use crate::turn::ctx::TurnContext;

/// Sends the session's events to this connection from now on. Nothing is replayed.
pub(super) fn subscribe(
    engine: &mut DaemonEngine,
    _: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    _: KeyOnly,
) -> HandlerResult<Done> {
    engine.ipc.subscribe(call.conn(), call.session()?);
    Ok(HandlerResponse::Now(Done::OK))
}

/// Sends this connection one `changed` event after the next change.
pub(super) fn watch_changes(
    engine: &mut DaemonEngine,
    _: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Done> {
    engine.changes.watch(call.conn());
    Ok(HandlerResponse::Now(Done::OK))
}
