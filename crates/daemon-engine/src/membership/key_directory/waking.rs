//! Stores a wake ticket at the relay. With it, the relay can wake the sleeping host when mail
//! arrives.
//! Spec: §8.11 "Wake tickets"
//!
//! A pending request is stored until the relay answers, so it survives a lost link or a restart.
//! Only the latest request counts.

use messaging_core::code::Code;
use messaging_core::json;
use messaging_directory_client::DirectoryOp;
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::daemon::{WakeArmed, WakeState};
use messaging_store::{StoreError, StoreTx};
use messaging_wire::directory::Arm;

use super::operations::{self, DirectoryJobPurpose};
use crate::clients::ipc::ReplyHandle;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::store::kv;
use crate::turn::ctx::TurnContext;

/// The progress of the latest request.
#[derive(Debug, Default)]
pub(super) struct WakeTicketSync {
    /// The request's sequence number.
    options: u64,
    /// Whether the request was sent and is not yet answered.
    is_out: bool,
}

/// A request to the relay about this device's ticket.
#[derive(Clone, Debug)]
pub(crate) struct WakeTicketRequest {
    options: u64,
    /// Whether it stores a ticket; otherwise it revokes one.
    arms: bool,
    /// The waiting caller, and the number of task requests whose answers may wake the host.
    asker: Option<(ReplyHandle, u64)>,
}

impl WakeTicketRequest {
    pub(super) fn reply(&self) -> Option<&ReplyHandle> {
        self.asker.as_ref().map(|(reply, _)| reply)
    }
}

/// A value of the row `wake.armed`: the relay may hold a ticket.
const HELD: &str = "held";
/// A value of the row `wake.armed`: the relay may hold a ticket that must be revoked.
const OWED: &str = "owed";

/// Stores a ticket at the relay, now or after the next welcome. It replaces the previous one.
pub(crate) fn arm(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    reply: ReplyHandle,
    arm: &Arm,
) -> Result<(), StoreError> {
    let text = serde_json::to_string(arm).map_err(|_| StoreError::Other)?;
    kv::set(cx.tx, kv::WAKE_PENDING, &text)?;
    engine.key_directory.waking.options += 1;
    send_pending(engine, cx, Some((reply, arm.awaiting.len() as u64)))
}

/// Deletes the ticket locally and at the relay. Does nothing if neither has one.
pub(crate) fn disarm(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    kv::delete(cx.tx, kv::WAKE_PENDING)?;
    if kv::get(cx.tx, kv::WAKE_ARMED)?.is_some() {
        kv::set(cx.tx, kv::WAKE_ARMED, OWED)?;
    }
    engine.key_directory.waking.options += 1;
    send_pending(engine, cx, None)
}

/// Sends pending requests after a reconnect.
pub(super) fn on_connected(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if engine.key_directory.waking.is_out { Ok(()) } else { send_pending(engine, cx, None) }
}

/// Deletes the ticket state after this device's removal, because the relay has dropped the ticket.
pub(super) fn clear_ticket_state(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    kv::delete(tx, kv::WAKE_PENDING)?;
    kv::delete(tx, kv::WAKE_ARMED)
}

/// Sends the pending request, if any.
fn send_pending(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    asker: Option<(ReplyHandle, u64)>,
) -> Result<(), StoreError> {
    let directory_op = match kv::get(cx.tx, kv::WAKE_PENDING)? {
        Some(text) => {
            let raw = json::parse(text.as_bytes(), text.len()).map_err(|_| StoreError::Corrupt)?;
            DirectoryOp::Arm(Box::new(json::decode(&raw).map_err(|_| StoreError::Corrupt)?))
        }
        None if kv::get(cx.tx, kv::WAKE_ARMED)?.as_deref() == Some(OWED) => DirectoryOp::Disarm,
        None => return Ok(()),
    };
    let ticket_request = WakeTicketRequest {
        options: engine.key_directory.waking.options,
        arms: matches!(directory_op, DirectoryOp::Arm(_)),
        asker,
    };
    engine.key_directory.waking.is_out = true;
    match operations::begin(
        engine,
        cx,
        directory_op,
        DirectoryJobPurpose::Wake(ticket_request.clone()),
    )? {
        // From now on the relay may have the ticket, even if its answer is lost.
        Ok(()) if ticket_request.arms && kv::get(cx.tx, kv::WAKE_ARMED)?.is_none() => {
            kv::set(cx.tx, kv::WAKE_ARMED, HELD)
        }
        Ok(()) => Ok(()),
        Err(refusal) => on_request_ended(engine, cx, ticket_request, Err(refusal)),
    }
}

/// Handles the relay's answer, or the failure to reach the relay.
pub(super) fn on_request_ended(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    word: WakeTicketRequest,
    outcome: Result<(), Refusal>,
) -> Result<(), StoreError> {
    let WakeTicketRequest { options, arms, asker } = word;
    let refusal_code = outcome.as_ref().err().map(Refusal::as_code);
    let is_unreachable =
        matches!(refusal_code, Some(Code::RelayUnavailable | Code::DirectoryUnavailable));
    let name = match refusal_code {
        None => "done",
        Some(_) if is_unreachable => "pending",
        Some(code) => code.as_str(),
    };
    cx.log(if arms {
        LogEvent::WakeArmed { outcome: name }
    } else {
        LogEvent::WakeDisarmed { outcome: name }
    });

    if let Some((reply, awaiting)) = asker {
        match outcome {
            Err(refusal) if !is_unreachable => reply.refuse(cx, refusal),
            outcome => {
                let wake_state =
                    if outcome.is_ok() { WakeState::Armed } else { WakeState::Pending };
                reply.send_result(cx, &WakeArmed { relay: wake_state, awaiting });
            }
        }
    }

    if options != engine.key_directory.waking.options {
        return Ok(());
    }
    engine.key_directory.waking.is_out = false;
    match (arms, refusal_code) {
        // The request is sent again after the next welcome.
        _ if is_unreachable => Ok(()),
        (true, None) => {
            kv::delete(cx.tx, kv::WAKE_PENDING)?;
            kv::set(cx.tx, kv::WAKE_ARMED, HELD)
        }
        (true, Some(_)) => {
            kv::delete(cx.tx, kv::WAKE_PENDING)?;
            // The previous ticket is still there, and may have to be revoked.
            send_pending(engine, cx, None)
        }
        (false, _) => kv::delete(cx.tx, kv::WAKE_ARMED),
    }
}

#[cfg(test)]
mod tests;
