//! Reseals queued envelopes: those that a wrong clock dated, once the relay has confirmed the
//! clock; those that the judge redacts; and classical ones whose recipient's statement has changed or demands X-Wing.
//! Spec: §5
//!
//! An envelope keeps its id, so it is delivered only once even if the first copy was accepted. It
//! gets a fresh ephemeral key.

use std::collections::BTreeMap;

use messaging_core::code::Failure;
use messaging_core::delegation::{DelegationGrant, GrantRequest, extend_chain};
use messaging_core::envelope::{Checked, Envelope};
use messaging_core::ids::Ulid;
use messaging_core::limits::{CLOCK_SKEW_MS, FRAME_BYTES, TTL_MS};
use messaging_core::seal::reopen;
use messaging_core::time::Ms;
use messaging_core::{jcs, json};
use messaging_store::{StoreError, StoreReader};
use serde_json::Value;

use crate::access::Permit;
use crate::engine::DaemonEngine;
use crate::realm::EnvelopeRecipient;
use crate::store::outbox::{self, OutboxRow, SealKeys};
use crate::store::{lines, tasks};
use crate::transport::outbound::{self, SealedOutboxEnvelope, UnsealedEnvelope};
use crate::turn::ctx::TurnContext;

/// Seals the misdated rows again, and also every row queued after the first of them, because a
/// task's updates are ordered by their timestamps.
pub(super) fn reseal_misdated(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let now = cx.wall();
    let rows = outbox::rows_from_first_misdated(cx.tx, now.plus(CLOCK_SKEW_MS))?;
    // Date the rows a millisecond apart, and all before the next new envelope.
    let mut next_timestamp = now.minus(rows.len() as u64);
    let mut chat_times = BTreeMap::new();
    for row in rows.iter().filter(|row| !engine.outbox.in_flight.contains_key(&row.id)) {
        let envelope_and_keys =
            outbox::envelope(cx.tx, row.seq)?.zip(outbox::seal_keys(cx.tx, row.seq)?);
        let ts = order_preserving_time(cx, row, next_timestamp)?;
        match envelope_and_keys
            .and_then(|(text, keys)| reseal_at(engine, cx, &text, &keys, ts, &mut chat_times).ok())
        {
            Some((SealedOutboxEnvelope { id, ts, exp, envelope, keys, .. }, chain)) => {
                outbox::replace(cx.tx, &id, (ts, exp), envelope.text.as_str(), &keys)?;
                if let Some((task, summary)) = chain {
                    tasks::set_chain(cx.tx, &task, &summary)?;
                }
            }
            // Send the envelope unchanged, and let the relay decide.
            None => outbox::set_misdated(cx.tx, row.seq, false)?,
        }
        next_timestamp = next_timestamp.plus(1);
    }
    for (id, at) in &chat_times {
        lines::set_time(cx.tx, id, *at)?;
    }
    Ok(())
}

/// Returns a row's new time: `at`, unless an earlier update of its task left while the clock was
/// ahead. The requester would then sort this one first, and drop what it appends.
fn order_preserving_time(
    cx: &mut TurnContext<'_, '_>,
    row: &OutboxRow,
    at: Ms,
) -> Result<Ms, StoreError> {
    let Some((task, last)) = outbox::previous_update(cx.tx, row)? else { return Ok(at) };
    let ts = outbound::timestamp_after(last, at);
    if ts > at {
        tasks::set_updated_at(cx.tx, &task, ts)?;
    }
    Ok(ts)
}

/// Reseals an envelope with the date `at`. For a task request, also returns the task and the
/// summary of its new chain.
fn reseal_at(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    text: &str,
    keys: &SealKeys,
    at: Ms,
    chat_times: &mut BTreeMap<String, Ms>,
) -> Result<(SealedOutboxEnvelope, Option<(Ulid, Value)>), Failure> {
    let (old, mut payload) = open(text, keys)?;

    // A chat message that the wrong clock dated gets one new time for all its copies, and so do those after it.
    let old_ts = old.envelope().ts;
    if let (Some(written_at), Some(id)) =
        (payload["at"].as_u64(), payload["message"]["messageId"].as_str())
        && Ms(written_at) >= old_ts
        && (old_ts.distance(at) > 2 * CLOCK_SKEW_MS || !chat_times.is_empty())
    {
        payload["at"] = chat_times.entry(id.to_owned()).or_insert(at).0.into();
    }

    let chain =
        payload.get_mut("delegation").map(|chain| re_sign_chain(engine, chain, at)).transpose()?;
    Ok((seal_again(engine, cx, old.envelope(), &payload, (at, at.plus(TTL_MS)))?, chain))
}

/// Changes the payload of an envelope that was never sent. Returns `false`, and changes nothing, if
/// `edit` refuses or the result cannot be sealed.
pub(crate) fn rewrite_payload(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
    edit: impl FnOnce(&Value) -> Option<Value>,
) -> Result<bool, StoreError> {
    let new = open_queued(cx.tx, id)?.and_then(|(old, payload)| {
        seal_again(
            engine,
            cx,
            old.envelope(),
            &edit(&payload)?,
            (old.envelope().ts, old.envelope().exp),
        )
        .ok()
    });

    let Some(new_payload) = new else { return Ok(false) };
    outbox::set_envelope(cx.tx, id, new_payload.envelope.text.as_str(), &new_payload.keys)
        .map(|()| true)
}

/// Returns a queued envelope and its payload, if it can be opened.
pub(crate) fn open_queued(
    view: &StoreReader<'_>,
    id: &Ulid,
) -> Result<Option<(Checked, Value)>, StoreError> {
    let Some(row) = outbox::by_id(view, id)? else { return Ok(None) };
    let sealed = outbox::envelope(view, row.seq)?.zip(outbox::seal_keys(view, row.seq)?);
    Ok(sealed.and_then(|(text, keys)| open(&text, &keys).ok()))
}

/// Returns a row's envelope as its recipient's current statement demands, or `None` if that fails. Spec: §15.4
///
/// A classical envelope for a replaced key is sealed again too, because that key's statement may have been marked.
pub(super) fn seal_for_statement(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &Permit<'_, &OutboxRow>,
    text: String,
) -> Result<Option<String>, StoreError> {
    #[derive(serde::Deserialize)]
    struct HybridEnvelope {
        #[serde(rename = "xwing")]
        _ciphertext: serde::de::IgnoredAny,
    }

    let is_hybrid = |text: &str| serde_json::from_str::<HybridEnvelope>(text).is_ok();
    if engine.realm.directory().is_none() || is_hybrid(&text) {
        return Ok(Some(text));
    }

    let Some(device) = engine.realm.device(&row.to_device) else { return Ok(None) };
    let keys = outbox::seal_keys(cx.tx, row.seq)?;
    if !device.is_marked && keys.as_ref().is_none_or(|keys| keys.recipient == device.enc) {
        return Ok(Some(text));
    }

    let sealed = keys.and_then(|keys| {
        let (old, payload) = open(&text, &keys).ok()?;
        seal_again(engine, cx, old.envelope(), &payload, (old.envelope().ts, row.exp)).ok()
    });
    let Some(sealed) =
        sealed.filter(|sealed| !device.is_marked || is_hybrid(sealed.envelope.text.as_str()))
    else {
        return Ok(None);
    };

    let text = sealed.envelope.text.as_str();
    outbox::replace(cx.tx, &row.id, (sealed.ts, sealed.exp), text, &sealed.keys)?;
    outbox::set_misdated(cx.tx, row.seq, row.misdated)?;
    Ok(Some(text.to_owned()))
}

/// Returns a queued envelope and its payload.
fn open(text: &str, keys: &SealKeys) -> Result<(Checked, Value), Failure> {
    let old_envelope = Checked::read(json::parse(text.as_bytes(), FRAME_BYTES)?)?;
    let payload = reopen(&old_envelope, keys.secret, &keys.recipient)?;
    Ok((old_envelope, payload))
}

/// Seals `payload` with the id and the ends of `envelope`, and this date and expiry.
pub(crate) fn seal_again(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
    payload: &Value,
    (at, exp): (Ms, Ms),
) -> Result<SealedOutboxEnvelope, Failure> {
    let sealed = envelope.sealed().ok_or(Failure::invalid("enc"))?;
    let device = engine.realm.device(&sealed.to.device).ok_or(Failure::invalid("to"))?;
    let unsealed = UnsealedEnvelope {
        kind: sealed.kind,
        from_agent: envelope.from.agent.as_ref(),
        to: &EnvelopeRecipient::of(device, sealed.to.agent.clone()),
        reply_to: sealed.reply_to,
        payload,
        at,
    };
    outbound::seal_until(engine, cx, &Permit::for_resealing(cx, unsealed), Some(envelope.id), exp)
}

/// Re-signs the last grant of a delegation chain, because this device dated that grant with the
/// wrong clock too.
fn re_sign_chain(
    engine: &DaemonEngine,
    chain: &mut Value,
    at: Ms,
) -> Result<(Ulid, Value), Failure> {
    let invalid_error = Failure::invalid("delegation");
    let mut earlier = chain.as_array().ok_or(invalid_error)?.clone();
    let own_grant: DelegationGrant =
        json::decode(&earlier.pop().ok_or(invalid_error)?).map_err(|_| invalid_error)?;
    let request = GrantRequest {
        realm: own_grant.realm,
        task: own_grant.task,
        from: &own_grant.from,
        to: &own_grant.to,
        ts: at,
        exp: None,
        max_depth: Some(own_grant.max_depth),
        scope: own_grant.scope.as_ref().map(|scope| scope.to_vec()),
    };
    let earlier_grants = (!earlier.is_empty()).then_some(Value::Array(earlier));
    let key = &engine.signer()?.keys.identity.signing;
    let view = engine.realm.view().ok_or(invalid_error)?;
    let (signed, summary) = extend_chain(earlier_grants.as_ref(), &request, key, &*view, at)?;
    *chain = signed;
    Ok((own_grant.task, jcs::to_value(&summary)?))
}
