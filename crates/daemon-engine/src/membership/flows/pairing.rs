//! Creates and drops keys that wait for admission. A caller sees them only after they are saved.
//! Spec: §8.2 "Admitting a machine without a ticket", "Founding keys", §3

use messaging_core::code::{Code, Failure};
use messaging_core::keys::Identity;
use messaging_core::ticket::{AdmitCard, TextForm};
use messaging_core::version::Version;
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::team::{PairCancelled, Paired, Prepared};

use super::guest;
use super::joining::{check_free, existing_or_new_keys};
use crate::clients::ipc::ReplyHandle;
use crate::engine::DaemonEngine;
use crate::pairing::{PairingFile, PairingPurpose, RequestedMembership};
use crate::realm::home::{HomeIdentity, MemberStatus};
use crate::turn::calls::CallKey;
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::{DaemonEffect, SaveToken};

/// A write or an erasure of `pairing.json` that a caller waits for.
#[derive(Debug)]
pub(super) struct PendingPairingSave {
    token: SaveToken,
    reply: ReplyHandle,
    act: PairingFileOp,
}

#[derive(Debug)]
enum PairingFileOp {
    Write(Box<PairingFile>),
    Erase,
}

impl PendingPairingSave {
    /// Whether this operation will answer the call.
    pub(super) fn is_for_call(&self, call: &CallKey) -> bool {
        self.reply.is_for_call(call)
    }
}

/// Returns the pending founding keys, or creates them and answers once they are saved.
pub(crate) fn prepare(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    reply: ReplyHandle,
) -> CallResult<Option<Prepared>> {
    check_free(engine)?;
    match &engine.home.pairing {
        Some(PairingFile { purpose: PairingPurpose::Found, keys }) => {
            return Ok(Some(prepared_response(keys)));
        }
        Some(_) => return Err(pairing_pending_error()),
        None => {}
    }
    save_pending_keys(engine, cx, reply, PairingPurpose::Found);
    Ok(None)
}

/// Returns the admit card for the pending keys, if they were made for the same relay, team and
/// names. If no keys are pending, creates them and answers once they are saved.
pub(crate) fn pair(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    reply: ReplyHandle,
    place: RequestedMembership,
) -> CallResult<Option<Paired>> {
    check_free(engine)?;
    match &engine.home.pairing {
        Some(PairingFile { purpose: PairingPurpose::Pair(held), keys }) if *held == place => {
            return Ok(Some(paired_response(keys, held)?));
        }
        Some(PairingFile { purpose: PairingPurpose::Found, .. }) => {
            return Err(founding_pending_error());
        }
        Some(_) => return Err(pairing_pending_error()),
        None => {}
    }
    save_pending_keys(engine, cx, reply, PairingPurpose::Pair(place));
    Ok(None)
}

/// Discards the pending keys, and ends any claim that uses them.
pub(crate) fn cancel(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    reply: ReplyHandle,
) -> CallResult<Option<PairCancelled>> {
    guest::leave_claim(engine, cx);
    check_free(engine)?;
    if engine.home.pairing.is_none() {
        return Ok(Some(PairCancelled { cancelled: false }));
    }
    let save_token = engine.save_tokens.next();
    cx.emit(DaemonEffect::ErasePairing { token: save_token });
    engine.flows.keeping =
        Some(PendingPairingSave { token: save_token, reply, act: PairingFileOp::Erase });
    Ok(None)
}

fn save_pending_keys(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    reply: ReplyHandle,
    purpose: PairingPurpose,
) {
    let pairing =
        Box::new(PairingFile { purpose, keys: existing_or_new_keys(&engine.home, cx).identity });
    let save_token = engine.save_tokens.next();
    cx.emit(DaemonEffect::SavePairing { token: save_token, pairing: pairing.clone() });
    engine.flows.keeping =
        Some(PendingPairingSave { token: save_token, reply, act: PairingFileOp::Write(pairing) });
}

/// Handles the result of a file write.
pub(super) fn on_file_saved(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    token: SaveToken,
    ok: bool,
) {
    let Some(PendingPairingSave { reply, act, .. }) =
        engine.flows.keeping.take_if(|keeping| keeping.token == token)
    else {
        return;
    };
    if !ok {
        // Nothing needs undoing: after a failed erase the old keys are still pending, and after a
        // failed write no caller has seen the new ones.
        return reply.refuse(cx, Refusal::code(Code::Internal));
    }
    match act {
        PairingFileOp::Write(pairing) => {
            match &pairing.purpose {
                PairingPurpose::Found => reply.send_result(cx, &prepared_response(&pairing.keys)),
                PairingPurpose::Pair(place) => match paired_response(&pairing.keys, place) {
                    Ok(paired) => reply.send_result(cx, &paired),
                    Err(failure) => reply.refuse(cx, failure.into()),
                },
            }
            engine.home.pairing = Some(*pairing);
        }
        PairingFileOp::Erase => {
            engine.home.pairing = None;
            reply.send_result(cx, &PairCancelled { cancelled: true });
        }
    }
}

/// Erases the pending keys once this device is a member. If that fails, the next start retries.
pub(crate) fn erase_if_member(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    let is_member = engine.member_status() == MemberStatus::Member;
    if is_member && engine.home.pairing.take().is_some() {
        let save_token = engine.save_tokens.next();
        cx.emit(DaemonEffect::ErasePairing { token: save_token });
    }
}

/// Returns the pending keys for creating a team, if any.
///
/// Errors: `invalid_state` if the pending keys are for admission by an admin.
pub(super) fn founding_keys(home: &HomeIdentity) -> CallResult<Option<&PairingFile>> {
    match &home.pairing {
        Some(PairingFile { purpose: PairingPurpose::Pair(_), .. }) => Err(pairing_pending_error()),
        held => Ok(held.as_ref()),
    }
}

/// Returns the pending keys that an admin may have admitted.
///
/// Errors: `invalid_state` if there are none, or if the pending keys are for creating a team.
pub(super) fn keys_awaiting_admission(
    home: &HomeIdentity,
) -> CallResult<(&PairingFile, &RequestedMembership)> {
    match &home.pairing {
        Some(held) => Ok((held, held.requested_membership().ok_or_else(founding_pending_error)?)),
        None => {
            let error_message = "this device has no pending keys; start with team.pair";
            Err(CallError::refused(Code::InvalidState, error_message))
        }
    }
}

fn prepared_response(keys: &Identity) -> Prepared {
    Prepared { machine: *keys.machine(), enc: *keys.enc.public() }
}

fn paired_response(keys: &Identity, place: &RequestedMembership) -> Result<Paired, Failure> {
    let card = AdmitCard {
        v: Version,
        machine: *keys.machine(),
        enc: *keys.enc.public(),
        person: place.person.clone(),
        label: place.label.clone(),
    };
    let text = card.encode()?;
    let AdmitCard { machine, enc, person, label, .. } = card;
    Ok(Paired { card: text, machine, enc, person, label })
}

fn pairing_pending_error() -> CallError {
    let error_message =
        "this device already has keys waiting for an admin; claim or cancel them first";
    CallError::refused(Code::InvalidState, error_message)
}

fn founding_pending_error() -> CallError {
    let error_message =
        "this device has keys prepared for a new team; create the team, or cancel them first";
    CallError::refused(Code::InvalidState, error_message)
}
