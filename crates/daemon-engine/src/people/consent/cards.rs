//! Exchanges contact cards, which tell others what they may send.
//! Spec: §6.9 "Contact cards", "Cards on the daemon"
//!
//! A card is only advisory, and is shown in `contacts.list`. What is really accepted is decided by
//! the grants of the card's sender.

use messaging_core::code::Code;
use messaging_core::consent::{
    CardCan, CardDraft, CardSeq, EffectiveChat, EffectivePolicy, Relation, Subject, VerifiedCard,
    card_can, verify_card,
};
use messaging_core::envelope::{Envelope, SealedType};
use messaging_core::ids::{MachineId, PersonId};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader};
use serde_json::{Value, json};

use crate::access::Permit;
use crate::access::permissions::{is_device_of_person, is_grant_effective, relation_and_policy};
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::realm::{EnvelopeRecipient, RealmState};
use crate::store::cards::{self, CardRequestDirection};
use crate::store::{grants, kv};
use crate::transport::outbound::{self, UnsealedEnvelope};
use crate::turn::ctx::{TurnContext, split_refusal};

/// Sends a contact card to each of a person's devices, after a grant changed here or they asked.
///
/// Blocked persons get no card, so that the block is not revealed. Nor do strangers, who would drop
/// it.
pub(crate) fn send_card(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    person: &PersonId,
) -> Result<(), StoreError> {
    let Some(card) = sign(engine, cx, person)? else { return Ok(()) };
    send(engine, cx, person, "card", &json!({"card": card.raw()}))
}

/// Sends a card to a grant's subject, unless that is a channel or this device's own person.
pub(crate) fn send_card_to_subject(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    subject: &Subject,
) -> Result<(), StoreError> {
    match subject {
        Subject::Person(person) => send_card(engine, cx, person),
        Subject::Channel(_) => Ok(()),
    }
}

/// Signs a card; `None` for oneself, a stranger, a blocked person, or one without a device.
fn sign(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    to: &PersonId,
) -> Result<Option<VerifiedCard>, StoreError> {
    let Ok(active_member) = engine.active_member() else { return Ok(None) };
    let own_person = &active_member.me.person;
    if own_person == to || !engine.realm.has_current_device(to) {
        return Ok(None);
    }
    let now = cx.wall();
    let (relation, policy) = relation_and_policy(&engine.realm, cx.tx, own_person, to, now)?;
    if !exchanges_cards_with(relation, &policy) {
        return Ok(None);
    }
    let Some(realm) = active_member.realm.id() else { return Ok(None) };
    let grant = grants::get(cx.tx, &Subject::Person(to.clone()))?;
    let grant = grant.filter(|grant| is_grant_effective(&engine.realm, own_person, grant));
    // Higher than the last number even if the clock went back, or the receiver would keep the old
    // card.
    let last_seq = kv::get_number(cx.tx, kv::CARD_SEQ)?;
    let seq = now.0.max(last_seq.saturating_add(1));
    kv::set(cx.tx, kv::CARD_SEQ, &seq.to_string())?;
    let draft = CardDraft {
        realm: *realm,
        from: own_person,
        to,
        seq: CardSeq(seq),
        ts: now,
        grant_id: grant.as_ref().map(|grant| grant.id),
        can: card_can(relation, grant.as_deref(), now),
    };
    // An invalid card is not sent. Cards built here are always valid.
    Ok(draft.sign(&active_member.keys.identity.signing).ok())
}

/// Whether cards are exchanged with a person.
fn exchanges_cards_with(relation: Relation, policy: &EffectivePolicy) -> bool {
    relation != Relation::Stranger && policy.chat != EffectiveChat::Blocked
}

/// Sends a card, or a request for one, to each of a person's current devices.
fn send(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    to: &PersonId,
    what: &str,
    data: &Value,
) -> Result<(), StoreError> {
    let targets: Vec<EnvelopeRecipient> =
        engine.realm.devices_of(to).map(|member| EnvelopeRecipient::of(member, None)).collect();
    for target in targets {
        let message =
            json!({"messageId": cx.ulid(), "role": "ROLE_USER", "parts": [{"data": data}]});
        let payload =
            json!({"kind": "message", "message": message, "conv": {"kind": "card", "what": what}});
        let unsealed = UnsealedEnvelope {
            kind: SealedType::Message,
            from_agent: None,
            to: &target,
            reply_to: None,
            payload: &payload,
            at: cx.wall(),
        };
        // A device with an unusable key is skipped.
        split_refusal(outbound::seal_and_queue(engine, cx, &Permit::for_protocol(cx, unsealed)))?
            .ok();
    }
    Ok(())
}

/// Answers a request for a card, at most once a day, and only if a grant differs from the defaults.
pub(crate) fn on_card_request(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
) -> Result<(), StoreError> {
    let person = &envelope.from.person;
    let Some((_, own)) = engine.own_device_and_person() else { return Ok(()) };
    let grant = grants::get(cx.tx, &Subject::Person(person.clone()))?;
    let has_effective_grant =
        grant.is_some_and(|grant| is_grant_effective(&engine.realm, &own, &grant));
    if !has_effective_grant || !may_ask(cx, person, CardRequestDirection::In)? {
        return Ok(());
    }
    cards::record_request(cx.tx, person, CardRequestDirection::In, cx.wall())?;
    send_card(engine, cx, person)
}

/// Asks a person's devices for their card, at most once a day. Returns whether it asked.
pub(crate) fn request_card(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    person: &PersonId,
) -> Result<bool, StoreError> {
    if !may_ask(cx, person, CardRequestDirection::Out)? {
        return Ok(false);
    }
    cards::record_request(cx.tx, person, CardRequestDirection::Out, cx.wall())?;
    send(engine, cx, person, "get", &json!({"get": true}))?;
    Ok(true)
}

/// Whether a day has passed since the last card request in this direction. A request time in the
/// future, recorded while the clock was ahead, is ignored.
fn may_ask(
    cx: &TurnContext<'_, '_>,
    person: &PersonId,
    asks: CardRequestDirection,
) -> Result<bool, StoreError> {
    let now = cx.wall();
    let last = cards::last_requested_at(cx.tx, person, asks)?;
    Ok(last.is_none_or(|last| last > now || now.since(last) >= DAY_MS))
}

/// Stores a valid incoming card. The sender gets no answer.
pub(crate) fn receive(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    envelope: &Envelope,
    raw: &Value,
) -> Result<(), StoreError> {
    if let Err(code) = store_card(engine, cx, &envelope.from.person, raw)? {
        cx.log(LogEvent::CardSkipped { device: envelope.from.device, code });
    }
    Ok(())
}

fn store_card(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    from: &PersonId,
    raw: &Value,
) -> Result<Result<(), Code>, StoreError> {
    let (Some((_, own)), Some(realm)) = (engine.own_device_and_person(), engine.realm.id()) else {
        return Ok(Err(engine.realm.unknown_device_code()));
    };
    let now = cx.wall();
    let (relation, policy) = relation_and_policy(&engine.realm, cx.tx, &own, from, now)?;
    if !exchanges_cards_with(relation, &policy) {
        return Ok(Err(Code::Refused));
    }
    let card = match verify_card(raw.clone(), realm, from, &own) {
        Ok(card) => card,
        Err(failure) => return Ok(Err(failure.code)),
    };
    if !is_device_of_person(&engine.realm, from, &card.by) {
        return Ok(Err(engine.realm.unknown_device_code()));
    }
    // A stored card from a removed device counts as absent, whatever its sequence number.
    let held = stored_card(&engine.realm, cx.tx, from)?;
    if held.is_none_or(|held| card.seq > held.seq) {
        cards::put(cx.tx, &card, now)?;
    }
    Ok(Ok(()))
}

/// Returns a person's stored card, if its signer is still one of their devices.
fn stored_card(
    realm: &RealmState,
    view: &StoreReader<'_>,
    person: &PersonId,
) -> Result<Option<VerifiedCard>, StoreError> {
    Ok(cards::get(view, person)?.filter(|card| is_device_of_person(realm, person, &card.by)))
}

/// Handles a person's refusal of this device's message: deletes their outdated card and requests a
/// new one.
pub(crate) fn on_message_rejected(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    by: &MachineId,
    code: Option<Code>,
) -> Result<(), StoreError> {
    if !matches!(code, Some(Code::Refused | Code::RequestRequired | Code::Declined)) {
        return Ok(());
    }
    let Some(person) = engine.realm.device(by).map(|device| device.person.clone()) else {
        return Ok(());
    };
    if engine.own_device_and_person().is_none_or(|(_, own)| own == person) {
        return Ok(());
    }
    cards::delete(cx.tx, &person)?;
    request_card(engine, cx, &person).map(drop)
}

/// Returns the permissions and the date on a person's card. Expired trust is left out.
pub(crate) fn card_permissions(
    realm: &RealmState,
    view: &StoreReader<'_>,
    person: &PersonId,
    now: Ms,
) -> Result<Option<(CardCan, Ms)>, StoreError> {
    Ok(stored_card(realm, view, person)?.map(|card| current_permissions(&card, now)))
}

/// Lists the persons who have a valid stored card.
pub(crate) fn persons_with_cards(
    realm: &RealmState,
    view: &StoreReader<'_>,
) -> Result<Vec<PersonId>, StoreError> {
    let stored_cards = cards::all(view)?.into_iter();
    let valid_cards = stored_cards.filter(|card| is_device_of_person(realm, &card.from, &card.by));
    Ok(valid_cards.map(|card| card.from.clone()).collect())
}

fn current_permissions(card: &VerifiedCard, now: Ms) -> (CardCan, Ms) {
    let trusted_until = card.can.trusted_until.filter(|until| *until > now);
    (CardCan { trusted_until, ..card.can }, card.ts)
}

const DAY_MS: u64 = 86_400_000;
