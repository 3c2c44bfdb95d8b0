//! Manages a snapshot of the home, taken for a backup while the daemon runs.
//! Spec: §8.2 "Backups"
//!
//! The daemon's I/O layer copies the files on its own thread, so the engine never waits. It also
//! deletes a leftover snapshot at the next start.

use messaging_core::code::Code;
use messaging_core::time::{Mono, Ms};
use messaging_ipc::error::{Reason, Refusal};
use messaging_ipc::methods::daemon::Snapshotted;

use crate::clients::ipc::ReplyHandle;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::store::LAYOUT;
use crate::turn::calls::CallKey;
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::{CompletedSnapshot, DaemonEffect, SaveToken, SaveTokens};

/// The current snapshot, complete or in progress.
#[derive(Debug, Default)]
pub(crate) struct HomeSnapshotState {
    held: Option<ActiveHomeSnapshot>,
    /// The caller waiting for the snapshot's deletion.
    leaving: Option<(SaveToken, ReplyHandle)>,
    /// Whether the open batch hands over or deletes a snapshot.
    is_changing: bool,
    /// Whether a snapshot may be on disk that no caller knows of.
    is_orphaned: bool,
}

#[derive(Debug)]
struct ActiveHomeSnapshot {
    token: SaveToken,
    at: Ms,
    until: Mono,
    /// The caller waiting for the snapshot's completion.
    asked: Option<ReplyHandle>,
}

impl HomeSnapshotState {
    /// Returns the time at which the snapshot is released.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        if self.is_orphaned { Some(Mono(0)) } else { self.held.as_ref().map(|held| held.until) }
    }

    pub(crate) fn on_committed(&mut self) {
        self.is_changing = false;
    }

    /// Schedules the deletion of a snapshot whose handover or deletion was lost. It may be what filled the disk.
    pub(crate) fn store_failed(&mut self) {
        self.is_orphaned |= self.is_changing;
    }

    /// Forgets a call whose input failed, and whose effects were therefore dropped.
    pub(crate) fn drop_failed_call(&mut self, call: &CallKey) {
        let is_for_call = |reply: &ReplyHandle| reply.is_for_call(call);
        self.held.take_if(|held| held.asked.as_ref().is_some_and(is_for_call));
        self.leaving.take_if(|(_, reply)| is_for_call(reply));
    }
}

/// Starts a snapshot, and answers once it is complete.
///
/// Errors: `invalid_state` while one exists.
pub(crate) fn take(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    reply: ReplyHandle,
) -> CallResult<()> {
    if engine.snapshot.held.is_some() || engine.snapshot.leaving.is_some() {
        let error_message = "a snapshot is already held; release it first";
        return Err(CallError::refused(Code::InvalidState, error_message));
    }
    let save_token = engine.save_tokens.next();
    let at = cx.wall();
    // The new snapshot replaces any other.
    engine.snapshot.is_orphaned = false;
    cx.emit(DaemonEffect::TakeSnapshot { token: save_token, at });
    let until = cx.mono().plus(HOLD_MS);
    engine.snapshot.held =
        Some(ActiveHomeSnapshot { token: save_token, at, until, asked: Some(reply) });
    Ok(())
}

/// Releases the snapshot, and answers once it is deleted. Returns `false` if there is none.
///
/// Errors: `invalid_state` while it is being made or deleted.
pub(crate) fn release_and_reply(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    reply: ReplyHandle,
) -> CallResult<bool> {
    let is_under_way = engine.snapshot.held.as_ref().is_some_and(|held| held.asked.is_some());
    if is_under_way || engine.snapshot.leaving.is_some() {
        let error_message = "a snapshot is being created or released; wait for that to finish";
        return Err(CallError::refused(Code::InvalidState, error_message));
    }
    if engine.snapshot.held.take().is_none() {
        return Ok(false);
    }
    let token = delete(&mut engine.snapshot, &mut engine.save_tokens, cx);
    engine.snapshot.leaving = Some((token, reply));
    Ok(true)
}

/// Handles the result of taking a snapshot.
pub(crate) fn on_snapshot_taken(
    snapshot: &mut HomeSnapshotState,
    cx: &mut TurnContext<'_, '_>,
    token: SaveToken,
    copied: Option<CompletedSnapshot>,
) {
    let Some(held_snapshot) = snapshot.held.as_mut().filter(|held| held.token == token) else {
        return;
    };
    snapshot.is_changing = true;
    let pending_reply = held_snapshot.asked.take();
    let at = held_snapshot.at;
    let Some(CompletedSnapshot { folder, files }) = copied else {
        snapshot.held = None;
        if let Some(reply) = pending_reply {
            reply.refuse(cx, Refusal::code(Code::Internal).because(Reason::DiskFull));
        }
        return;
    };
    held_snapshot.until = cx.mono().plus(HOLD_MS);
    cx.log(LogEvent::SnapshotHeld {
        files: files.len() as u64,
        bytes: files.iter().map(|file| file.bytes).sum(),
    });
    if let Some(reply) = pending_reply {
        let store_schema = u64::from(LAYOUT.schema);
        let until = cx.wall().plus(HOLD_MS);
        reply.send_result(cx, &Snapshotted::Held { folder, files, store_schema, at, until });
    }
}

/// Handles the result of deleting a snapshot.
pub(crate) fn on_snapshot_deleted(
    snapshot: &mut HomeSnapshotState,
    cx: &mut TurnContext<'_, '_>,
    token: SaveToken,
    ok: bool,
) {
    let Some((_, reply)) = snapshot.leaving.take_if(|(leaving, _)| *leaving == token) else {
        return;
    };
    if ok {
        reply.send_result(cx, &Snapshotted::Released { released: true });
    } else {
        let error_message =
            "the snapshot could not be deleted; the daemon deletes it at its next start";
        reply.refuse(cx, Refusal::new(Code::Internal, error_message));
    }
}

/// Releases the held snapshot once its deadline has passed.
pub(crate) fn run_due(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    if engine.snapshot.deadline().is_some_and(|until| until <= cx.mono()) {
        release(engine, cx);
    }
}

/// Releases the snapshot, complete or not, and fails a call that waits for it.
pub(crate) fn release(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    let held = engine.snapshot.held.take();
    if held.is_some() || engine.snapshot.is_orphaned {
        if let Some(reply) = held.and_then(|held| held.asked) {
            let error_message = "the snapshot was released before it was complete";
            reply.refuse(cx, Refusal::new(Code::DaemonUnavailable, error_message));
        }
        delete(&mut engine.snapshot, &mut engine.save_tokens, cx);
    }
}

fn delete(
    snapshot: &mut HomeSnapshotState,
    save_tokens: &mut SaveTokens,
    cx: &mut TurnContext<'_, '_>,
) -> SaveToken {
    snapshot.is_changing = true;
    snapshot.is_orphaned = false;
    let save_token = save_tokens.next();
    cx.log(LogEvent::SnapshotReleased {});
    cx.emit(DaemonEffect::DropSnapshot { token: save_token });
    save_token
}

/// How long a snapshot is held, in ms.
const HOLD_MS: u64 = 3_600_000;
