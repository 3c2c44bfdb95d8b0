//! Lets the person answer this device's permission prompts on their other devices.
//! Spec: §6.11
//!
//! `asking` is the device whose agent waits, and `answering` the approver device. Only the asking device decides whether an
//! answer counts, and it does so by the sender's device id: a team admin can admit a device under any person's name.

pub(crate) mod answering;
mod asking;
mod signal;

use messaging_core::code::Code;
use messaging_core::envelope::Envelope;
use messaging_core::ids::MachineId;
use messaging_core::payload::MessagePayload;
use messaging_store::{StoreError, StoreReader, StoreTx};
use serde_json::{Value, json};

use crate::access::AccessRules;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::realm::RealmDevice;
use crate::store::{kv, presence};
use crate::turn::ctx::TurnContext;
use signal::ApproverMessage;

/// The member of a message's metadata that only a daemon may write.
pub(crate) const EXTENSION: &str = "urn:messaging:ext:approval:v1";
/// The presence feature of a device that understands [`EXTENSION`], and refuses it from its clients.
pub(crate) const FEATURE: &str = "approvals";
/// The maximum number of approver devices.
pub(crate) const MAX_APPROVERS: usize = 16;

/// The permission prompts that are shared between devices. They are kept in memory only.
#[derive(Debug, Default)]
pub(crate) struct SharedPromptState {
    forwarded: asking::ForwardedPrompts,
    pub(crate) remote: answering::RemotePrompts,
}

/// Returns another current device that is confirmed as the person's.
pub(crate) fn other_own_device<'e>(
    engine: &'e DaemonEngine,
    id: &MachineId,
) -> Option<&'e RealmDevice> {
    let own_device = engine.own_device()?;
    engine.realm.device(id).filter(|device| {
        device.person == own_device.person
            && *id != own_device.machine
            && engine.realm.is_confirmed(id)
    })
}

/// Returns the approver devices. One that has left the realm is omitted, and can never rejoin under its id.
pub(crate) fn load_approvers(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
) -> Result<Vec<RealmDevice>, StoreError> {
    Ok(stored_ids(view)?.iter().filter_map(|id| other_own_device(engine, id)).cloned().collect())
}

/// Replaces the list of approver devices.
pub(crate) fn store(tx: &mut StoreTx<'_>, ids: &[MachineId]) -> Result<(), StoreError> {
    kv::set(tx, kv::APPROVERS, &json!(ids).to_string())
}

/// Whether a device's latest presence lists [`FEATURE`].
pub(crate) fn is_supported(
    view: &StoreReader<'_>,
    device: &RealmDevice,
) -> Result<bool, StoreError> {
    let rows = presence::of_person(view, &device.person)?;
    let mut rows = rows.iter().filter(|row| row.device == device.machine);
    Ok(rows.any(|row| row.body.features.iter().any(|feature| feature.as_str() == FEATURE)))
}

/// Whether a device may answer prompts. One without the feature may not, because it would let an agent write [`EXTENSION`].
fn is_approver(rules: &AccessRules<'_>, id: &MachineId) -> Result<bool, StoreError> {
    match rules.realm.device(id) {
        Some(device) if rules.is_own(&device.person) && stored_ids(rules.view)?.contains(id) => {
            is_supported(rules.view, device)
        }
        _ => Ok(false),
    }
}

pub(crate) fn stored_ids(view: &StoreReader<'_>) -> Result<Vec<MachineId>, StoreError> {
    let Some(text) = kv::get(view, kv::APPROVERS)? else { return Ok(Vec::new()) };
    serde_json::from_str(&text).or(Err(StoreError::Corrupt))
}

/// Returns the value of [`EXTENSION`] on mail that the person typed.
pub(crate) fn typed_by_person_marker() -> Value {
    json!({"type": "typed"})
}

/// Returns a message's value of [`EXTENSION`].
pub(crate) fn extension_value(payload: &MessagePayload) -> Option<&Value> {
    payload.message.metadata.as_ref()?.get(EXTENSION)
}

/// Whether the person typed this mail on an approver device.
pub(crate) fn is_typed_on_approver(
    rules: &AccessRules<'_>,
    envelope: &Envelope,
    payload: &MessagePayload,
) -> Result<bool, StoreError> {
    Ok(extension_value(payload) == Some(&typed_by_person_marker())
        && is_approver(rules, &envelope.from.device)?)
}

/// Handles a message to the person that has [`EXTENSION`]. It is never stored, and gets no receipt.
pub(crate) fn receive(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
    raw: &Value,
) -> Result<(), StoreError> {
    let device = envelope.from.device;
    let is_from_daemon = envelope.from.agent.is_none() && !engine.has_host();
    let sender = if is_from_daemon { other_own_device(engine, &device).cloned() } else { None };
    let Some(sender) = sender else {
        cx.log(LogEvent::ApproverRefused { device, code: Code::Forbidden });
        return Ok(());
    };
    match ApproverMessage::read(raw) {
        Some(ApproverMessage::Prompt { prompt }) => {
            answering::add_remote_prompt(engine, cx, &sender, *prompt)
        }
        Some(ApproverMessage::Answer(answer)) => {
            asking::on_approver_answer(engine, cx, &sender, answer)?
        }
        Some(ApproverMessage::Outcome { id, outcome }) => {
            engine.approvers.remote.end_with_outcome(cx, &device, id, outcome);
        }
        None => cx.log(LogEvent::ApproverRefused { device, code: Code::InvalidRequest }),
    }
    Ok(())
}

/// Brings the approver devices up to date with this device's prompts, and expires those of other devices.
pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    answering::run_due(engine, cx);
    asking::sync_prompts_to_approvers(engine, cx)
}
