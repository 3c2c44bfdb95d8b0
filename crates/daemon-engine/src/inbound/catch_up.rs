//! Finds the end of the backlog after connecting, and applies its channel operations in the order of writing.
//! Spec: §6.8 "Catching up"
//!
//! The relay serves senders in turn, so a post can overtake the creation of its channel, or a removal
//! the posts before it. Channel operations therefore wait, unacknowledged, until a ping returns with
//! no new delivery.

use messaging_core::limits::TTL_MS;
use messaging_core::time::Ms;
use messaging_store::StoreError;

use super::deferred::DeferredEnvelope;
use super::verify::{self, EnvelopeSource, EnvelopeVerifyOutcome};
use crate::engine::DaemonEngine;
use crate::people::notices;
use crate::store::{backlogs, kv, sessions};
use crate::transport::link::RelayLink;
use crate::turn::ctx::TurnContext;

/// A channel operation of the backlog.
#[derive(Clone, Copy, Debug)]
pub(super) struct BacklogOp {
    pub(super) at: Ms,
    pub(super) is_post: bool,
    /// Whether it takes somebody out. That is not tried twice, because it would then follow a later invitation.
    pub(super) is_removal: bool,
}

/// Sends the next ping, applies what has arrived, or ends the catching up.
pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let Some(state) = engine.link.catch_up else { return super::backlog::run_due(engine, cx) };
    if !engine.link.is_ready() || state.until <= cx.mono() {
        finish(engine, cx)?;
        return super::backlog::run_due(engine, cx);
    }
    if state.awaits_pong {
        return Ok(());
    }

    if state.is_quiet {
        // Each of these deliveries ends the quiet when it is processed.
        if engine.inbound.room.has_waiting() {
            return Ok(());
        }
        if !apply_backlog(engine, cx, EnvelopeSource::Backlog)? {
            finish(engine, cx)?;
            for sender in backlogs::devices(cx.tx)? {
                super::backlog::end(engine, cx, &sender)?;
            }
            return Ok(());
        }
    }
    engine.link.send_catch_up_ping(cx);
    Ok(())
}

/// Applies the waiting operations, oldest first. Returns whether any was acknowledged.
fn apply_backlog(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    source: EnvelopeSource,
) -> Result<bool, StoreError> {
    let mut has_progress = false;
    let mut is_paused = false;
    for (op, waiting) in engine.inbound.room.drain_backlog() {
        // The acknowledgements so far may release deliveries that were written before this change.
        is_paused |= source == EnvelopeSource::Backlog && has_progress && !op.is_post;
        if is_paused {
            engine.inbound.room.wait_for_backlog(op, waiting);
            continue;
        }

        let DeferredEnvelope { env, glance, .. } = waiting;
        match verify::verify_delivery(engine, cx, env, &glance, source)? {
            EnvelopeVerifyOutcome::Done => {
                super::acknowledge(&mut engine.link, cx, &glance);
                has_progress = true;
            }
            EnvelopeVerifyOutcome::InBacklog { env, op } => {
                engine.inbound.room.wait_for_backlog(op, DeferredEnvelope::new(env, glance))
            }
            // The relay delivers it again.
            _ => {}
        }
    }
    Ok(has_progress)
}

/// Decides what is left of the backlog, and releases the notifications and the news that waited.
fn finish(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
    apply_backlog(engine, cx, EnvelopeSource::BacklogEnd)?;
    let Some(state) = engine.link.catch_up.take() else { return Ok(()) };

    if state.has_backlog {
        for session in sessions::open(cx.tx)? {
            cx.mark_session_changed(session.id);
        }
    }
    notices::notify_after(engine, cx, state.last_notice)?;
    engine.outbox.on_row_added();
    record_online(&engine.link, cx)
}

/// Notes about once an hour that this device has all its mail, and remembers a gap that outlasted the relay's queue.
pub(crate) fn record_online(
    link: &RelayLink,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let now = cx.wall();
    let last = Ms(kv::get_number(cx.tx, kv::ONLINE_AT)?);
    if !link.is_caught_up() || now.distance(last) < 3_600_000 {
        return Ok(());
    }

    if last > Ms(0) && now.since(last) > TTL_MS {
        kv::set(cx.tx, kv::OFFLINE_SINCE, &last.0.to_string())?;
        kv::set(cx.tx, kv::RETURNED_AT, &now.0.to_string())?;
    }
    kv::set(cx.tx, kv::ONLINE_AT, &now.0.to_string())
}
