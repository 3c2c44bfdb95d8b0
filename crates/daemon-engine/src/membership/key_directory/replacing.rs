//! Replaces this device's keys, and tells the caller the next step.
//! Spec: §8.2 `identity.replace`, §15.9 "Replacing this device"
//!
//! The client tracks the progress, and [`keys`](super::keys) creates the keys. A result that no
//! caller has seen is kept for an hour, so that the next call does not start another replacement.

use messaging_core::code::Code;
use messaging_core::ids::{HostedPerson, Label, MachineId};
use messaging_core::time::Ms;
use messaging_directory_client::{
    DirectoryOp, DirectoryOpOutput, PostLoginAction, ReplacementProgress,
};
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::identity::Replaced;
use messaging_store::{StoreError, StoreReader, StoreTx};
use serde::{Deserialize, Serialize};

use super::login::{self, LoginCaller};
use super::operations;
use crate::clients::ipc::ReplyHandle;
use crate::engine::DaemonEngine;
use crate::membership::key_directory::DirectoryFlows;
use crate::store::kv;
use crate::turn::calls::CallKey;
use crate::turn::ctx::TurnContext;

/// The caller of a replacement, and the new device's label.
#[derive(Clone, Debug)]
pub(crate) struct KeyReplacementCaller {
    pub(crate) reply: ReplyHandle,
    pub(crate) label: Option<Label>,
}

/// The calls that wait for new keys.
#[derive(Debug, Default)]
pub(super) struct KeyReplacementWaiters(Vec<KeyReplacementCaller>);

impl KeyReplacementWaiters {
    pub(super) fn drop_failed_call(&mut self, call: &CallKey) {
        self.0.retain(|waiter| !waiter.reply.is_for_call(call));
    }
}

/// A completed replacement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CompletedReplacement {
    pub(crate) person: HostedPerson,
    pub(crate) device: MachineId,
    pub(crate) predecessor: MachineId,
    seq: u64,
    at: Ms,
}

impl CompletedReplacement {
    fn of(done: &DirectoryOpOutput, at: Ms) -> Option<Self> {
        let DirectoryOpOutput::Replacing(ReplacementProgress::Done {
            person,
            device,
            predecessor,
            seq,
        }) = done
        else {
            return None;
        };
        let person = person.clone();
        Some(Self { person, device: *device, predecessor: *predecessor, seq: seq.0, at })
    }
}

/// Starts or continues a replacement.
pub(crate) fn advance(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    asked: KeyReplacementCaller,
    token: Option<String>,
) -> Result<(), StoreError> {
    if let Some(ended) = unreported_replacement(engine, cx.tx, cx.wall())? {
        kv::delete(cx.tx, kv::REPLACED)?;
        reply_replaced(cx, &asked.reply, ended);
        return Ok(());
    }
    let (label, kind) = engine.label_and_kind(asked.label.clone(), None);
    let directory_op = DirectoryOp::Replace { token, label, kind };
    let reply = asked.reply.clone();
    if let Err(refusal) = operations::begin(
        engine,
        cx,
        directory_op,
        operations::DirectoryJobPurpose::Replace(asked),
    )? {
        reply.refuse(cx, refusal);
    }
    Ok(())
}

/// Returns a recent replacement of this device that has not been reported to any caller.
pub(crate) fn unreported_replacement(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
    now: Ms,
) -> Result<Option<CompletedReplacement>, StoreError> {
    let Some(text) = kv::get(view, kv::REPLACED)? else { return Ok(None) };
    let replacement: CompletedReplacement =
        serde_json::from_str(&text).map_err(|_| StoreError::Corrupt)?;
    let is_recent_own_replacement =
        engine.is_this_device(&replacement.device) && now.distance(replacement.at) <= TOLD_MS;
    Ok(is_recent_own_replacement.then_some(replacement))
}

fn reply_replaced(cx: &mut TurnContext<'_, '_>, reply: &ReplyHandle, ended: CompletedReplacement) {
    let CompletedReplacement { person, device, predecessor, seq, .. } = ended;
    reply.send_result(cx, &Replaced::Done { person: person.into(), device, predecessor, seq });
}

/// Handles a step of the replacement.
pub(super) fn on_progress(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    asked: KeyReplacementCaller,
    done: DirectoryOpOutput,
) -> Result<(), StoreError> {
    match done {
        DirectoryOpOutput::Replacing(ReplacementProgress::MakeKeys) => {
            engine.key_directory.replacing.0.push(asked)
        }
        DirectoryOpOutput::Replacing(ReplacementProgress::Token { device, .. }) => {
            return request_token(engine, cx, asked, device);
        }
        // The new keys are bound; the old ones are still to be removed.
        DirectoryOpOutput::Entry { .. } => return advance(engine, cx, asked, None),
        done => match CompletedReplacement::of(&done, cx.wall()) {
            Some(ended) => reply_replaced(cx, &asked.reply, ended),
            None => asked.reply.refuse(cx, Refusal::code(Code::Internal)),
        },
    }
    Ok(())
}

/// Obtains a token for the new keys: asks the host for one, or without a host starts a sign-in.
fn request_token(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    KeyReplacementCaller { reply, label }: KeyReplacementCaller,
    device: MachineId,
) -> Result<(), StoreError> {
    if engine.has_host() {
        reply.send_result(cx, &Replaced::Token { device });
        return Ok(());
    }
    let login_caller = LoginCaller::Replace(reply.clone(), device);
    if let Err(refusal) =
        login::begin(engine, cx, PostLoginAction::Replace, (label, None), login_caller)?
    {
        reply.refuse(cx, refusal);
    }
    Ok(())
}

/// Stores the result of a replacement that has no caller, for the next caller.
pub(super) fn store_unreported_result(
    tx: &mut StoreTx<'_>,
    done: &DirectoryOpOutput,
    now: Ms,
) -> Result<(), StoreError> {
    let Some(replacement) = CompletedReplacement::of(done, now) else { return Ok(()) };
    let text = serde_json::to_string(&replacement).map_err(|_| StoreError::Other)?;
    kv::set(tx, kv::REPLACED, &text)
}

/// Resumes the calls that waited for new keys.
pub(super) fn on_keys_created(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    for asked in std::mem::take(&mut engine.key_directory.replacing.0) {
        advance(engine, cx, asked, None)?;
    }
    Ok(())
}

/// Fails the waiting calls, because the new keys could not be written.
pub(super) fn on_key_write_failed(
    key_directory: &mut DirectoryFlows,
    cx: &mut TurnContext<'_, '_>,
) {
    for asked in std::mem::take(&mut key_directory.replacing.0) {
        asked.reply.refuse(cx, Refusal::code(Code::Internal));
    }
}

/// How long a finished replacement is remembered, in ms.
const TOLD_MS: u64 = 3_600_000;
