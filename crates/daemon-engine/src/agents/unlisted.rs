//! Tells the person's other devices about the sessions that presence leaves out.
//! Spec: §6.5
//!
//! Presence is not encrypted, and a name that an agent chose is text that its person has not seen. So while anybody
//! untrusted reads the presence, such sessions travel in sealed envelopes, to the person's own devices alone. A device
//! gets the list when it has changed, and only while it is online, so that lists do not pile up at the relay.

use messaging_core::bounded::List;
use messaging_core::consent::ConsentClass;
use messaging_core::envelope::{Envelope, SealedType};
use messaging_core::ids::{Hash, MachineId};
use messaging_core::jcs;
use messaging_core::payload::MessagePayload;
use messaging_core::presence::PresenceSession;
use messaging_store::StoreError;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::access::Permit;
use crate::clients::authorship;
use crate::engine::DaemonEngine;
use crate::people::approvers::other_own_device;
use crate::realm::{EnvelopeRecipient, RealmDevice};
use crate::store::presence::{self, UnlistedSessions};
use crate::store::sessions::SessionRow;
use crate::transport::outbound::{self, UnsealedEnvelope};
use crate::turn::ctx::{TurnContext, split_refusal};

/// The presence feature of a device that reads such lists.
pub(crate) const FEATURE: &str = "unlisted";
/// The metadata member that marks a list.
const EXTENSION: &str = "urn:messaging:ext:unlisted:v1";

/// Removes and returns the sessions whose names an agent chose, if anybody who is not trusted reads the presence.
pub(super) fn take_from(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    rows: &mut Vec<SessionRow>,
) -> Result<Vec<SessionRow>, StoreError> {
    let rules = engine.rules(cx);
    // In a key directory, the whole organisation can ask for it.
    let mut has_untrusted_reader = engine.realm.directory().is_some();
    for person in engine.realm.known_persons() {
        has_untrusted_reader = has_untrusted_reader
            || (engine.realm.has_current_device(&person)
                && rules.class_of(&person)? == ConsentClass::Guarded);
    }

    let mut unlisted = Vec::new();
    if has_untrusted_reader && !engine.has_host() {
        for row in std::mem::take(rows) {
            if authorship::has_agents_name(cx.tx, &row)? {
                unlisted.push(row);
            } else {
                rows.push(row);
            }
        }
    }
    Ok(unlisted)
}

/// Sends the current list to each of the person's online devices that has another one.
pub(super) fn send_changes(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let (Some(own), Some(list)) = (engine.own_device(), engine.presence.unlisted.clone()) else {
        return Ok(());
    };
    let digest = digest_of(&list.sessions);
    for row in presence::of_person(cx.tx, &own.person)? {
        let reads_lists = row.body.features.iter().any(|feature| feature.as_str() == FEATURE);
        let Some(device) = other_own_device(engine, &row.device).cloned() else { continue };
        if reads_lists
            && engine.realm.is_online(&device.machine)
            && presence::sent_unlisted(cx.tx, &device.machine)? != digest
        {
            send(engine, cx, &device, &list, digest)?;
        }
    }
    Ok(())
}

/// Returns `None` for an empty list, which every device has at first.
fn digest_of(sessions: &[PresenceSession]) -> Option<Hash> {
    if sessions.is_empty() {
        return None;
    }
    Some(jcs::canonical(&json!(sessions)).ok()?.hash())
}

fn send(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    device: &RealmDevice,
    list: &UnlistedSessions,
    digest: Option<Hash>,
) -> Result<(), StoreError> {
    let message = json!({
        "messageId": cx.ulid(),
        "role": "ROLE_USER",
        "parts": [{"data": list}],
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
        presence::set_sent_unlisted(cx.tx, &device.machine, digest)?;
    }
    Ok(())
}

/// Builds the list that goes with the presence of this number.
pub(super) fn list(seq: u64, sessions: impl Iterator<Item = PresenceSession>) -> UnlistedSessions {
    UnlistedSessions { seq, sessions: List::first(sessions.collect()) }
}

/// Whether a message to the person carries a list.
pub(crate) fn is_list(payload: &MessagePayload) -> bool {
    payload.message.metadata.as_ref().is_some_and(|metadata| metadata.contains_key(EXTENSION))
}

/// Stores a list from another daemon of the person, unless a later one is stored. It gets no receipt.
pub(crate) fn receive(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
    raw: &Value,
) -> Result<(), StoreError> {
    let device: &MachineId = &envelope.from.device;
    let list = UnlistedSessions::deserialize(&raw["message"]["parts"][0]["data"]);
    match list {
        Ok(list) if envelope.from.agent.is_none() && other_own_device(engine, device).is_some() => {
            presence::put_unlisted(cx.tx, device, &list)
        }
        _ => Ok(()),
    }
}
