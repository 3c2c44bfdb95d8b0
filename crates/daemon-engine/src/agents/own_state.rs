//! Tells the person's other devices what presence must not show: the unlisted sessions, the confirmed devices, and a restore.
//! Spec: §6.5, §4 "Confirmed devices"
//!
//! Presence is not encrypted, so this travels in sealed envelopes, between confirmed devices alone. A device gets the state
//! when it has changed. So that old states do not pile up at the relay, one that is offline gets it only if it names a new
//! window, to which that device may want to write when this one is off.

use messaging_core::bounded::List;
use messaging_core::envelope::{Envelope, SealedType};
use messaging_core::ids::Hash;
use messaging_core::jcs;
use messaging_core::payload::MessagePayload;
use messaging_core::presence::PresenceSession;
use messaging_store::{StoreError, StoreReader};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::access::Permit;
use crate::engine::DaemonEngine;
use crate::people::approvers::other_own_device;
use crate::people::consent::{confirming, sync};
use crate::realm::{EnvelopeRecipient, RealmDevice, RealmState};
use crate::store::presence::{self, OwnState};
use crate::store::{grants, kv};
use crate::transport::outbound::{self, UnsealedEnvelope};
use crate::turn::ctx::{TurnContext, split_refusal};

/// The presence feature of a device that reads such a state.
pub(crate) const FEATURE: &str = "own-state";
/// The metadata member that marks one.
const EXTENSION: &str = "urn:messaging:ext:own-state:v1";

/// Builds the state that goes with the presence of this number.
pub(super) fn build(
    realm: &RealmState,
    view: &StoreReader<'_>,
    seq: u64,
    unlisted: impl Iterator<Item = PresenceSession>,
) -> Result<OwnState, StoreError> {
    Ok(OwnState {
        seq,
        sessions: List::first(unlisted.collect()),
        confirmed: realm.stated_confirmations(),
        restored_at: kv::get_number(view, kv::SNAPSHOT_RESTORED_AT)?,
    })
}

/// Sends the current state to each of the person's devices that needs it.
pub(super) fn send_changes(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let (Some(own), Some(state)) = (engine.own_device(), engine.presence.own_state.clone()) else {
        return Ok(());
    };
    let digest = digest_of(&state);
    for row in presence::of_person(cx.tx, &own.person)? {
        let has_feature = row.body.features.iter().any(|feature| feature.as_str() == FEATURE);
        let Some(device) = other_own_device(engine, &row.device).cloned() else { continue };
        let is_needed = if engine.realm.is_online(&device.machine) {
            presence::sent_own_state(cx.tx, &device.machine)? != digest
        } else {
            let told = presence::sent_windows(cx.tx, &device.machine)?;
            !engine.presence.unlisted_windows.is_subset(&told)
        };
        if has_feature && is_needed {
            send(engine, cx, &device, &state, digest)?;
        }
    }
    Ok(())
}

/// Returns `None` for an empty state, which every device assumes at first.
fn digest_of(OwnState { sessions, confirmed, restored_at, .. }: &OwnState) -> Option<Hash> {
    if sessions.is_empty() && confirmed.is_empty() && *restored_at == 0 {
        return None;
    }
    Some(jcs::canonical(&json!([sessions, confirmed, restored_at])).ok()?.hash())
}

fn send(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    device: &RealmDevice,
    state: &OwnState,
    digest: Option<Hash>,
) -> Result<(), StoreError> {
    let message = json!({
        "messageId": cx.ulid(),
        "role": "ROLE_USER",
        "parts": [{"data": state}],
        "metadata": {EXTENSION: true},
    });
    let unsealed = UnsealedEnvelope {
        kind: SealedType::Message,
        from_agent: None,
        to: &EnvelopeRecipient::of(device, None),
        reply_to: None,
        payload: &json!({"kind": "message", "message": message}),
        at: cx.wall(),
    };
    // If it cannot be queued now, the next presence tries again.
    let permit = Permit::for_protocol(cx, unsealed);
    if split_refusal(outbound::seal_and_queue(engine, cx, &permit))?.is_ok() {
        presence::set_sent_own_state(cx.tx, &device.machine, digest)?;
        presence::set_sent_windows(cx.tx, &device.machine, &engine.presence.unlisted_windows)?;
    }
    Ok(())
}

/// Whether a message to the person carries such a state.
pub(crate) fn is_in(payload: &MessagePayload) -> bool {
    payload.message.metadata.as_ref().is_some_and(|metadata| metadata.contains_key(EXTENSION))
}

/// Stores the state of another of the person's daemons, unless a later one is stored. It gets no receipt.
pub(crate) fn receive(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
    raw: &Value,
) -> Result<(), StoreError> {
    let sender = &envelope.from.device;
    let Ok(state) = OwnState::deserialize(&raw["message"]["parts"][0]["data"]) else {
        return Ok(());
    };
    let earlier = presence::own_state(cx.tx, sender)?.unwrap_or_default();
    if envelope.from.agent.is_some()
        || other_own_device(engine, sender).is_none()
        || state.seq <= earlier.seq
    {
        return Ok(());
    }

    if !state.confirmed.is_subset(&earlier.confirmed) {
        for device in &state.confirmed {
            if engine.realm.device(device).is_some() {
                confirming::confirm(engine, cx, device)?;
            }
        }
        // The sender may only just have confirmed this device, and have ignored what it got before.
        grants::mark_unsynced(cx.tx, sender)?;
        presence::set_sent_own_state(cx.tx, sender, None)?;
        engine.consent.mark_due();
        engine.presence.mark_changed();
    }
    if state.restored_at != earlier.restored_at {
        sync::send_restrictions(engine, cx, sender)?;
        presence::set_sent_own_state(cx.tx, sender, None)?;
        engine.presence.mark_changed();
    }
    presence::put_own_state(cx.tx, sender, &state)
}
