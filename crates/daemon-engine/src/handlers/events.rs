//! `events.subscribe` and `changes.watch`.
//! Spec: §8.2

use messaging_ipc::params::{KeyOnly, Nothing};
use messaging_ipc::results::Done;

use super::{Answer, Call, Handled};
use crate::engine::DaemonEngine;
use crate::turn::ctx::Ctx;

/// Sends the session's events to this connection from now on. Nothing is replayed.
pub(super) fn subscribe(
    engine: &mut DaemonEngine,
    _: &mut Ctx<'_, '_>,
    call: &Call,
    _: KeyOnly,
) -> Handled<Done> {
    engine.ipc.subscribe(call.conn(), call.session()?);
    Ok(Answer::Now(Done::OK))
}

/// Sends this connection one `changed` event after the next change.
pub(super) fn watch_changes(
    engine: &mut DaemonEngine,
    _: &mut Ctx<'_, '_>,
    call: &Call,
    _: Nothing,
) -> Handled<Done> {
    engine.changes.watch(call.conn());
    Ok(Answer::Now(Done::OK))
}
