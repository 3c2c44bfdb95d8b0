//! Synchronises grants between one person's devices: each change, and all grants for a new device.
//! Spec: §6.9 "Sync"

use messaging_core::code::Code;
use messaging_core::consent::{
    ChatLevel, GrantDraft, Levels, VerifiedGrant, prefer, resign, sign_lapse, verify_grant,
};
use messaging_core::conv::Sync;
use messaging_core::envelope::{Envelope, SealedType};
use messaging_core::ids::{MachineId, PersonId};
use messaging_core::limits::{CLOCK_SKEW_MS, GRANTS_PER_PERSON, GRANTS_PER_SYNC};
use messaging_store::StoreError;
use serde_json::{Value, json};
use std::cmp::Ordering;

use super::requests;
use crate::access::Permit;
use crate::access::permissions::{is_device_of_person, is_grant_effective};
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::membership::key_directory;
use crate::people::notices::{self, NewAlert};
use crate::realm::EnvelopeRecipient;
use crate::store::grants::{self, LapsedGrantRow, LapsedLevels};
use crate::transport::outbound::{self, UnsealedEnvelope};
use crate::transport::receipts::is_undecrypted;
use crate::turn::ctx::{TurnContext, split_refusal};

/// Sends grants to each of the person's other current devices.
pub(crate) fn send_to_own_devices(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    what: Sync,
    grants: &[VerifiedGrant],
) -> Result<(), StoreError> {
    for target in other_own_devices(engine) {
        send(engine, cx, &target, what, grants)?;
    }
    Ok(())
}

/// Sends a restored device the grants that restrict somebody, since it has lost those that are newer than its backup.
pub(crate) fn send_restrictions(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    device: &MachineId,
) -> Result<(), StoreError> {
    let Some(to) = other_own_devices(engine).into_iter().find(|own| own.device == *device) else {
        return Ok(());
    };
    let mut restricting = grants::all(cx.tx)?;
    restricting.retain(|grant| !grant.levels().restricting().is_empty());
    send(engine, cx, &to, Sync::Grant, &restricting)
}

/// Returns the person's other devices that are confirmed.
pub(super) fn other_own_devices(engine: &DaemonEngine) -> Vec<EnvelopeRecipient> {
    let Some((machine, person)) = engine.own_device_and_person() else { return Vec::new() };
    let devices = engine
        .realm
        .devices_of(&person)
        .filter(|member| member.machine != machine && engine.realm.is_confirmed(&member.machine));
    devices.map(|member| EnvelopeRecipient::of(member, None)).collect()
}

/// Sends grants to one device, in as many envelopes as needed.
pub(super) fn send(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    to: &EnvelopeRecipient,
    what: Sync,
    grants: &[VerifiedGrant],
) -> Result<(), StoreError> {
    for some in grants.chunks(GRANTS_PER_SYNC) {
        let raw_grants: Vec<&Value> = some.iter().map(VerifiedGrant::raw).collect();
        let message = json!({
            "messageId": cx.ulid(), "role": "ROLE_USER", "parts": [{"data": {"grants": raw_grants}}]
        });
        let sync_kind = match what {
            Sync::Grant => "grant",
            Sync::Snapshot => "snapshot",
        };
        let payload = json!({"kind": "message", "message": message, "conv": {"kind": "self", "what": sync_kind}});
        let unsealed = UnsealedEnvelope {
            kind: SealedType::Message,
            from_agent: None,
            to,
            reply_to: None,
            payload: &payload,
            at: cx.wall(),
        };
        // A device with an unusable key is skipped. It gets a full snapshot later.
        split_refusal(outbound::seal_and_queue(engine, cx, &Permit::for_protocol(cx, unsealed)))?
            .ok();
    }
    Ok(())
}

/// Schedules a snapshot if one of the person's devices could not decrypt an untracked envelope,
/// which may have held a block.
pub(crate) fn on_envelope_rejected(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    from: &MachineId,
    code: Option<Code>,
) -> Result<(), StoreError> {
    if is_undecrypted(code) && other_own_devices(engine).iter().any(|own| own.device == *from) {
        grants::mark_unsynced(cx.tx, from)?;
    }
    Ok(())
}

/// Merges grants from another of the person's devices. Invalid ones are logged and skipped. No
/// answer is sent, but any restrictions that the merge restores are sent to all the person's
/// devices.
pub(crate) fn receive(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
    raw: &[Value],
) -> Result<(), StoreError> {
    let Some((_, own)) = engine.own_device_and_person() else { return Ok(()) };
    let mut grants_to_resend = Vec::new();
    for raw in raw {
        match merge(engine, cx, &own, raw)? {
            Ok(part) => grants_to_resend.extend(part),
            Err(code) => cx.log(LogEvent::GrantSkipped { device: envelope.from.device, code }),
        }
    }
    super::names::lapse_departed_grants(engine, cx)?;
    // One of the grants may set this person's own discoverability.
    key_directory::sync_discoverable(engine, cx)?;
    if grants_to_resend.is_empty() {
        Ok(())
    } else {
        send_to_own_devices(engine, cx, Sync::Grant, &grants_to_resend)
    }
}

/// Lists the grants that lapsed here and were not replaced, for a device that may hold older ones.
pub(super) fn lapsed_grants(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<Vec<VerifiedGrant>, StoreError> {
    let Ok(active_member) = engine.active_member() else { return Ok(Vec::new()) };
    let own_person = &active_member.me.person;
    let key = &active_member.keys.identity.signing;
    let realm = active_member.realm.id().ok_or(StoreError::Other)?;
    let now = cx.wall();
    let mut lapses = Vec::new();
    for (subject, LapsedLevels { ts, id, .. }) in grants::all_lapsed(cx.tx)? {
        let levels = Levels::default();
        let draft =
            GrantDraft { realm: *realm, id, person: own_person, ts, subject: &subject, levels };
        let place = draft.sign(key);
        lapses.extend(place.and_then(|place| sign_lapse(&place, key, now.max(ts))));
    }
    Ok(lapses)
}

/// Applies another device's report that a grant lapsed. If an older grant for that subject is
/// stored here, only its restrictions remain, and they are returned.
fn apply_lapsed_grant(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    lapsed: &VerifiedGrant,
) -> Result<Option<VerifiedGrant>, StoreError> {
    let lapsed_order_key = (lapsed.ts, lapsed.id);
    let known = grants::last_lapsed(cx.tx, &lapsed.subject)?;
    let held = grants::get(cx.tx, &lapsed.subject)?;
    if known.is_some_and(|known| (known.ts, known.id) >= lapsed_order_key)
        || held.as_ref().is_some_and(|held| (held.ts, held.id) > lapsed_order_key)
    {
        return Ok(None);
    }
    let lapsed_levels = LapsedLevels { ts: lapsed.ts, id: lapsed.id, levels: Levels::default() };
    let subject = lapsed.subject.clone();
    grants::add_to_review(cx.tx, &LapsedGrantRow { subject, said: lapsed_levels, at: cx.wall() })?;
    // The lapsed grant itself stays until this device sees that its signer was removed.
    let Some(stored_grant) = held.filter(|held| (held.ts, held.id) < lapsed_order_key) else {
        return Ok(None);
    };
    if stored_grant.levels().widening().is_empty() && !stored_grant.is_clear() {
        return Ok(None);
    }
    let Ok(active_member) = engine.active_member() else { return Ok(None) };
    let signed_at = cx.wall().max(stored_grant.ts);
    let part = resign(&stored_grant, &active_member.keys.identity.signing, signed_at, false);
    let reduced_grant = part.ok().and_then(|part| part.grant);
    match &reduced_grant {
        Some(reduced_grant) => grants::put(cx.tx, reduced_grant)?,
        None => grants::delete(cx.tx, &stored_grant.subject)?,
    }
    Ok(reduced_grant)
}

/// Returns what remains of a grant, given the last lapsed grant for its subject.
///
/// If the grant is older than the lapsed one, its permissions do not come back. Its restrictions
/// do, even if a lost device lifted them, because blocks never lapse. This device signs the
/// restrictions as a partial grant.
fn remaining_grant(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    grant: VerifiedGrant,
) -> Result<Option<VerifiedGrant>, StoreError> {
    let lapsed = grants::last_lapsed(cx.tx, &grant.subject)?;
    if lapsed.is_none_or(|lapsed| (grant.ts, grant.id) >= (lapsed.ts, lapsed.id)) {
        return Ok(Some(grant));
    }
    let levels = grant.levels();
    if levels.restricting().is_empty() || levels.widening().is_empty() {
        return Ok((!levels.restricting().is_empty()).then_some(grant));
    }
    let held = grants::get(cx.tx, &grant.subject)?;
    if held.is_some_and(|held| (held.ts, held.id) >= (grant.ts, grant.id)) {
        return Ok(None);
    }
    let Ok(active_member) = engine.active_member() else { return Ok(None) };
    let signed_at = cx.wall().max(grant.ts);
    let part = resign(&grant, &active_member.keys.identity.signing, signed_at, false);
    Ok(part.ok().and_then(|part| part.grant))
}

/// Whether a grant restricts somebody, allows nothing, and keeps the restrictions of the grant that it would replace.
fn only_restricts(grant: &VerifiedGrant, held: Option<&VerifiedGrant>) -> bool {
    let new = grant.levels();
    let old = held.map(|held| held.levels().restricting()).unwrap_or_default();
    !new.is_empty()
        && new.widening().is_empty()
        && (old.chat.is_none() || old.chat == new.chat || new.chat == Some(ChatLevel::Blocked))
        && (old.agent_mail.is_none() || old.agent_mail == new.agent_mail)
        && (old.ask.is_none() || old.ask == new.ask)
        && (old.discoverable.is_none() || old.discoverable == new.discoverable)
}

/// Stores a grant if it takes precedence over the stored one for its subject. Returns the grant if
/// it is back in effect because a later grant, which had replaced it, has lapsed.
fn merge(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    own: &PersonId,
    raw: &Value,
) -> Result<Result<Option<VerifiedGrant>, Code>, StoreError> {
    let Some(realm) = engine.realm.id() else { return Ok(Err(engine.realm.unknown_device_code())) };
    let grant = match verify_grant(raw.clone(), realm, own) {
        Ok(grant) => grant,
        Err(failure) => return Ok(Err(failure.code)),
    };
    if !is_grant_effective(&engine.realm, own, &grant) {
        return Ok(Err(engine.realm.unknown_device_code()));
    }
    // A future-dated grant would override every later change.
    if grant.ts > cx.wall().plus(CLOCK_SKEW_MS) {
        return Ok(Err(Code::Expired));
    }
    let held = grants::get(cx.tx, &grant.subject)?;
    // The signer sends its grants again once it learns that it is confirmed.
    if !engine.realm.is_confirmed(&grant.by) && !only_restricts(&grant, held.as_ref()) {
        return Ok(Err(Code::Forbidden));
    }
    if grant.is_clear() && grant.resigned_at.is_some() {
        return apply_lapsed_grant(engine, cx, &grant).map(Ok);
    }

    if held.is_none() && grants::count(cx.tx)? >= GRANTS_PER_PERSON as u64 {
        return Ok(Err(Code::RateLimited));
    }
    let lapsed = grants::last_lapsed(cx.tx, &grant.subject)?;
    let is_older = lapsed.is_some_and(|lapsed| (grant.ts, grant.id) < (lapsed.ts, lapsed.id));

    let grant = match remaining_grant(engine, cx, grant)? {
        Some(grant) => grant,
        None => return Ok(Ok(None)),
    };
    let is_current_device = |by: &MachineId| is_device_of_person(&engine.realm, own, by);
    if held.is_some_and(|held| prefer(&grant, &held, is_current_device) != Ordering::Greater) {
        return Ok(Ok(None));
    }

    grants::put(cx.tx, &grant)?;
    grants::remove_from_review(cx.tx, &grant)?;
    if let Some(signer) =
        engine.realm.device(&grant.by).filter(|by| !engine.realm.is_confirmed(&by.machine))
    {
        let text = format!(
            "The device '{}', which you have not confirmed, has blocked or limited somebody in your name. See `messaging grant list`.",
            signer.label
        );
        let source = format!("restricted_{}", grant.id);
        notices::alert(engine, cx, NewAlert::new(source, text, cx.wall()))?;
    }
    requests::apply_grant(engine, cx, &grant)?;
    // Devices that replaced this grant with the lapsed one must be sent it again.
    Ok(Ok(is_older.then_some(grant)))
}
