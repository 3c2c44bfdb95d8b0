//! Runs the receiver's checks in order. The first that fails decides the outcome.
//! Spec: §5 "Receiver verification order"
//!
//! Nothing is answered or marked as seen before the signature is verified: an unsigned frame must
//! not make this device send anything, or block the real envelope with the same id. After the
//! addressee check the sender is known, so a rejected envelope is marked as seen and answered once.

use messaging_core::code::Code;
use messaging_core::conv::ChannelOp;
use messaging_core::envelope::{Checked, Envelope, EnvelopeType, Glance, SealedType, signed_head};
use messaging_core::ids::{HostedPerson, MachineId, PersonId};
use messaging_core::limits::{BODY_CHARS, CLOCK_SKEW_MS, TTL_MS};
use messaging_core::meaning::Meaning;
use messaging_core::payload::Payload;
use messaging_core::realm::{Anchor, RealmView, Relation};
use messaging_core::seal::Opened;
use messaging_core::time::{Mono, Ms};
use messaging_core::verify::{Verified, verify};
use messaging_store::StoreError;
use serde_json::Value;

use super::{RequiredLookup, deliver, envelope_type_name, lookups, type_name};
use crate::agents::presence;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::inbound::catch_up::BacklogOp;
use crate::membership::key_directory::{self, RequiredFreshness};
use crate::membership::{host_wait, team_move};
use crate::people::chats::order;
use crate::people::notices;
use crate::realm;
use crate::store::{seen, sent};
use crate::transport::budgets::InboundRateLimitKind;
use crate::transport::receipts;
use crate::turn::ctx::TurnContext;

/// The outcome of verifying an envelope.
#[derive(Debug)]
pub(super) enum EnvelopeVerifyOutcome {
    /// The envelope was stored, answered or dropped, so it is acknowledged to the relay.
    Done,
    /// Processing has ended without an acknowledgement.
    Unacked,
    /// The envelope cannot be verified until the relay has confirmed this device's clock.
    Mistimed,
    /// The envelope must wait until `until`, because its sender's budget is exhausted or its
    /// timestamp is in the future.
    Deferred { env: Value, budget: InboundRateLimitKind, until: Mono },
    /// The envelope is a channel operation, and waits for the rest of the backlog.
    InBacklog { env: Value, op: BacklogOp },
    /// A key directory lookup is needed first.
    Lacks { env: Value, need: RequiredLookup },
    /// The sender has seen the roster up to `seq`, which this device has not.
    Behind { env: Value, signer: MachineId, seq: u64 },
}

/// The path by which an envelope arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EnvelopeSource {
    Relay,
    /// It came from the relay, has passed its limits, and has waited for the backlog. It may wait again.
    Backlog,
    /// The same, for the last time.
    BacklogEnd,
    Local,
}

/// Parses and verifies a delivery from the relay.
pub(super) fn verify_delivery(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    env: Value,
    glance: &Glance,
    via: EnvelopeSource,
) -> Result<EnvelopeVerifyOutcome, StoreError> {
    if glance.is_foreign {
        return handle_unknown_type(engine, cx, env, glance);
    }
    let kind = type_name(env.get("type").and_then(Value::as_str));
    match Checked::read(env) {
        Ok(checked) => verify_envelope(engine, cx, checked, via),
        Err(failure) => {
            drop_silently(cx, glance.device, kind, failure.code);
            Ok(dropped_outcome(kind == EnvelopeType::Presence.as_str()))
        }
    }
}

/// Returns the outcome for a dropped envelope. It is acknowledged unless it is a presence, which
/// the relay does not queue.
fn dropped_outcome(is_presence: bool) -> EnvelopeVerifyOutcome {
    if is_presence { EnvelopeVerifyOutcome::Unacked } else { EnvelopeVerifyOutcome::Done }
}

/// Handles an envelope type or protocol version that is newer than this program (step 0). Only an
/// authenticated sender gets an answer (§5).
fn handle_unknown_type(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    env: Value,
    glance: &Glance,
) -> Result<EnvelopeVerifyOutcome, StoreError> {
    let sender = match (engine.realm.view(), &engine.home.machine) {
        (Some(view), Some(own)) => Glance::answerable(&env, &*view, own),
        _ => None,
    };
    let code = Code::InvalidRequest;
    let Some((device, _)) = sender else {
        drop_silently(cx, glance.device, "other", code);
        return Ok(EnvelopeVerifyOutcome::Done);
    };
    if seen::has(cx.tx, &device, &glance.id)? {
        return Ok(EnvelopeVerifyOutcome::Done);
    }
    if let Err(wait) = engine.budgets.take(device, InboundRateLimitKind::Mail, cx.mono()) {
        let until = cx.mono().plus(wait);
        return Ok(EnvelopeVerifyOutcome::Deferred {
            env,
            budget: InboundRateLimitKind::Mail,
            until,
        });
    }
    let max_expiry = cx.wall().plus(TTL_MS + CLOCK_SKEW_MS);
    seen::mark(cx.tx, &device, &glance.id, max_expiry)?;
    cx.log(LogEvent::InboundRejected { device, r#type: "other", code });
    receipts::reject(engine, cx, &device, glance.id, code)?;
    Ok(EnvelopeVerifyOutcome::Done)
}

/// Verifies a well-formed envelope, from step 2 on.
pub(super) fn verify_envelope(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    checked: Checked,
    via: EnvelopeSource,
) -> Result<EnvelopeVerifyOutcome, StoreError> {
    let Some((own, person)) = engine.own_device_and_person() else {
        return Ok(EnvelopeVerifyOutcome::Unacked);
    };
    let Some(view) = engine.realm.view() else { return Ok(EnvelopeVerifyOutcome::Unacked) };
    let is_presence = checked.envelope().sealed().is_none();

    let verify_result = verify(&checked, &*view, cx.wall(), None, None);
    let anchor_relation = view.relate(&checked.envelope().anchor);
    if via == EnvelopeSource::Relay
        && anchor_relation == Relation::Ahead
        && let Some((signer, seq)) =
            newer_sender_head(&checked, &*view, verify_result.as_ref().err())
    {
        return Ok(EnvelopeVerifyOutcome::Behind { env: checked.into_raw(), signer, seq });
    }
    if via == EnvelopeSource::Relay
        && let Some(need) = lookups::required_lookup(&checked, &*view, verify_result.as_ref().err())
    {
        match engine.inbound.needs.outcome(&need, cx.mono()) {
            None => return Ok(EnvelopeVerifyOutcome::Lacks { env: checked.into_raw(), need }),
            // The relay will redeliver the envelope, and the directory may answer then.
            Some(Err(_)) => return Ok(EnvelopeVerifyOutcome::Unacked),
            // The directory answered, but its log does not reach the envelope's tree head, so that
            // head's history is unknown.
            Some(Ok(()))
                if matches!(need, RequiredLookup::Anchor(..))
                    && matches!(anchor_relation, Relation::Ahead | Relation::Unsettled) =>
            {
                return Ok(EnvelopeVerifyOutcome::Unacked);
            }
            Some(Ok(())) => {}
        }
    }

    // When only the time check fails, the fault may be this device's clock. Spec: §5
    let &Envelope { ts, exp, .. } = checked.envelope();
    if via == EnvelopeSource::Relay
        && !is_presence
        && verify_result.as_ref().is_err_and(|failure| failure.code == Code::Expired)
        && verify(&checked, &*view, ts, None, None).is_ok()
    {
        let early_by_ms = ts.since(cx.wall().plus(CLOCK_SKEW_MS));
        if engine.clock.is_suspect() {
            return Ok(EnvelopeVerifyOutcome::Mistimed);
        }
        // The sender's clock and this device's may each be `CLOCK_SKEW_MS` off the relay's, which may
        // have been set back as far since. Defer such an envelope until its timestamp is acceptable.
        if exp > cx.wall() && early_by_ms <= 2 * CLOCK_SKEW_MS {
            let rate_limit_kind = InboundRateLimitKind::of(checked.envelope());
            let until = cx.mono().plus(early_by_ms);
            return Ok(EnvelopeVerifyOutcome::Deferred {
                env: checked.into_raw(),
                budget: rate_limit_kind,
                until,
            });
        }
    }

    let verified = match verify_result {
        Ok(verified) => verified,
        Err(failure) => {
            let device = Some(checked.envelope().from.device);
            drop_silently(cx, device, envelope_type_name(checked.envelope()), failure.code);
            return Ok(dropped_outcome(is_presence));
        }
    };
    if !is_presence && seen_before(cx, &checked)? {
        return Ok(EnvelopeVerifyOutcome::Done);
    }
    if via == EnvelopeSource::Relay && !is_presence {
        // No receipt or answer could be sealed, so the envelope stays at the relay.
        let sender = &checked.envelope().from.person;
        if engine.realm.lacks_companion(sender)
            && let Ok(sender) = HostedPerson::parse(sender.as_str())
        {
            let need = RequiredLookup::Person(sender);
            return Ok(match engine.inbound.needs.outcome(&need, cx.mono()) {
                None => EnvelopeVerifyOutcome::Lacks { env: checked.into_raw(), need },
                Some(_) => EnvelopeVerifyOutcome::Unacked,
            });
        }
        detect_duplicate_instance(engine, cx, &checked, &own)?;
    }
    if let Err(code) = check_addressee(&checked, &own, &person) {
        return refuse(engine, cx, &checked, code, RejectionCharge::Charge);
    }

    if let (Relation::Diverged { .. }, Anchor::Epoch { size, root }) =
        (anchor_relation, checked.envelope().anchor)
    {
        key_directory::report_divergence(engine, cx, size, &root, checked.raw())?;
        return refuse(engine, cx, &checked, Code::DirectoryInconsistent, RejectionCharge::Charge);
    }
    if let (Relation::Diverged { ours }, Anchor::Roster { seq, hash }) =
        (anchor_relation, checked.envelope().anchor)
    {
        realm::raise_divergence(&mut engine.realm, cx, &checked, seq, ours, hash)?;
        return refuse(engine, cx, &checked, Code::RosterConflict, RejectionCharge::Charge);
    }

    let budget = InboundRateLimitKind::of(checked.envelope());
    let sender = checked.envelope().from.device;
    if via == EnvelopeSource::Relay && !is_presence && engine.link.catch_up.is_some() {
        engine.inbound.backlog.begin(cx.tx, &sender)?;
    }
    // Local mail was counted against its session when it was sent.
    if via == EnvelopeSource::Relay
        && let Err(wait) = engine.budgets.take(sender, budget, cx.mono())
    {
        // A withdrawal travels as a chat message, so mail must not overtake those.
        if budget == InboundRateLimitKind::Chat {
            engine.inbound.backlog.begin(cx.tx, &sender)?;
        }
        return handle_over_budget(engine, cx, checked, budget, wait);
    }

    if is_presence {
        if via == EnvelopeSource::Relay && anchor_relation == Relation::Consistent {
            team_move::on_member_moved(cx, sender, ts)?;
            host_wait::on_member_connected(engine, cx, sender, ts)?;
        }
        if let Err(code) = presence::on_presence_received(engine, cx, &verified)? {
            drop_silently(cx, Some(verified.envelope().from.device), "presence", code);
        }
        return Ok(EnvelopeVerifyOutcome::Unacked);
    }
    let opened_envelope = match open(engine, cx, &verified) {
        Ok(opened) => opened,
        Err(code) => {
            notices::alert_undecryptable_receipt(engine, cx, checked.envelope(), code)?;
            return refuse(engine, cx, &checked, code, RejectionCharge::Charged);
        }
    };
    let backlog_op = engine.link.catch_up.and_then(|_| channel_op(&opened_envelope, &checked));
    if let (EnvelopeSource::Relay, Some(op)) = (via, backlog_op) {
        return Ok(EnvelopeVerifyOutcome::InBacklog { env: checked.into_raw(), op });
    }

    let stored = deliver::store_envelope(engine, cx, &verified, &opened_envelope)?;
    if let (EnvelopeSource::Backlog, Err(Code::NotFound | Code::Forbidden), Some(op)) =
        (via, stored, backlog_op.filter(|op| !op.is_removal))
    {
        return Ok(EnvelopeVerifyOutcome::InBacklog { env: checked.into_raw(), op });
    }
    engine.resends.on_device_active(cx, checked.envelope().from.device, ts)?;
    match stored {
        Ok(()) => {
            mark_seen(cx, &checked)?;
            Ok(EnvelopeVerifyOutcome::Done)
        }
        Err(Code::NotFound)
            if via == EnvelopeSource::Relay && is_about_task(&opened_envelope.payload) =>
        {
            handle_task_peer_mismatch(engine, cx, checked)
        }
        Err(code) => refuse(engine, cx, &checked, code, RejectionCharge::Charged),
    }
}

fn channel_op(opened: &Opened, checked: &Checked) -> Option<BacklogOp> {
    if let Some(at) = crate::people::chats::withdrawal::post_time(&opened.raw) {
        return Some(BacklogOp { at, is_post: true, is_removal: false });
    }

    let Meaning::Channel(conv) = opened.meaning(checked)? else { return None };
    let sent_at = checked.envelope().ts;
    Some(BacklogOp {
        at: order::stated_time(&opened.raw, sent_at).unwrap_or(sent_at),
        is_post: conv.op == ChannelOp::Post,
        is_removal: matches!(conv.op, ChannelOp::Remove { .. } | ChannelOp::Leave),
    })
}

fn is_about_task(payload: &Payload) -> bool {
    match payload {
        Payload::TaskStatus(_) | Payload::TaskArtifact(_) | Payload::TaskCancel(_) => true,
        Payload::Message(payload) => payload.message.task_id.is_some(),
        Payload::Receipt(_) => false,
    }
}

/// Handles a task update whose sender is not the device recorded as the task's peer. The sender may
/// have replaced that device, and a rejection cannot be undone, so the sender's person is looked up
/// in the key directory again before the update is rejected. Spec: §5 "The successor rule"
fn handle_task_peer_mismatch(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    checked: Checked,
) -> Result<EnvelopeVerifyOutcome, StoreError> {
    let person = &checked.envelope().from.person;
    if let Some(directory) =
        engine.realm.directory().filter(|directory| !directory.has_contradicted_itself())
        && engine.realm.devices_of(person).count() > 1
        && let Ok(person) = HostedPerson::parse(person.as_str())
    {
        // The record is fresh unless a change was announced after the last lookup.
        let is_fresh = directory.client.is_fresh(&person, RequiredFreshness::Usual, cx.now);
        let required_lookup = RequiredLookup::Person(person);
        match engine.inbound.needs.outcome(&required_lookup, cx.mono()) {
            Some(Ok(())) if is_fresh => {}
            Some(Err(_)) => return Ok(EnvelopeVerifyOutcome::Unacked),
            None | Some(Ok(())) => {
                return Ok(EnvelopeVerifyOutcome::Lacks {
                    env: checked.into_raw(),
                    need: required_lookup,
                });
            }
        }
    }
    refuse(engine, cx, &checked, Code::NotFound, RejectionCharge::Charged)
}

/// Returns the sender's newer roster head, if the envelope is provably from that sender (step 3a).
///
/// The sender may be a device that this one does not know yet. Spec: §5
fn newer_sender_head(
    checked: &Checked,
    view: &dyn RealmView,
    failure: Option<&messaging_core::code::Failure>,
) -> Option<(MachineId, u64)> {
    let is_unknown_sender = |failure: &messaging_core::code::Failure| {
        failure.code == Code::NotMember && checked.envelope().realm == *view.realm()
    };
    let head = match failure {
        None => match checked.envelope().anchor {
            Anchor::Roster { seq, .. } => seq,
            Anchor::Epoch { .. } => return None,
        },
        Some(failure) if is_unknown_sender(failure) => {
            signed_head(checked.raw(), view.realm())?.seq
        }
        Some(_) => return None,
    };
    Some((checked.envelope().from.device, head))
}

/// Detects a second running copy of this device, from a relayed envelope that has this device's
/// signature but that this home never sent. Local mail cannot be the cause, because it never leaves
/// the device.
fn detect_duplicate_instance(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    checked: &Checked,
    own: &MachineId,
) -> Result<(), StoreError> {
    let envelope = checked.envelope();
    if envelope.from.device == *own
        && engine.was_running_at(envelope.ts)
        && sent::get(cx.tx, &envelope.id)?.is_none()
    {
        engine.link.record_duplicate(cx);
    }
    Ok(())
}

/// Checks that the envelope is addressed to this device (step 6). A presence has no addressee.
fn check_addressee(checked: &Checked, own: &MachineId, person: &PersonId) -> Result<(), Code> {
    match checked.envelope().to() {
        Some(to) if to.device != *own || to.person != *person => Err(Code::InvalidRequest),
        _ => Ok(()),
    }
}

/// Checks the size, and then decrypts. Spec: §5
fn open(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    verified: &Verified<'_>,
) -> Result<Opened, Code> {
    let checked_envelope = verified.checked();
    if checked_envelope.body_len() > BODY_CHARS {
        return Err(Code::TooLarge);
    }
    let keys = engine.home.keys.as_ref().ok_or(Code::Internal)?;
    let result =
        verified.open_hybrid(&keys.opening_keys(cx.wall()), &keys.opening_seeds(cx.wall()));
    result.map_err(|failure| {
        if failure.code == Code::BadSignature && predates_latest_key(engine, checked_envelope) {
            Code::RosterConflict
        } else {
            failure.code
        }
    })
}

/// Whether an envelope was sealed before its sender saw this device's latest key. Spec: §4
/// "Encryption-key rotation"
fn predates_latest_key(engine: &DaemonEngine, checked: &Checked) -> bool {
    let own = engine.home.machine.as_ref();
    own.is_some_and(|own| engine.realm.anchor_predates_key(&checked.envelope().anchor, own))
}

/// Defers an envelope that exceeds its budget, or rejects it if it would expire before the budget
/// refills.
fn handle_over_budget(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    checked: Checked,
    budget: InboundRateLimitKind,
    wait: u64,
) -> Result<EnvelopeVerifyOutcome, StoreError> {
    if budget == InboundRateLimitKind::Presence {
        return Ok(EnvelopeVerifyOutcome::Unacked);
    }
    let retry_at = cx.wall().plus(wait).plus(REDELIVERY_MS);
    if checked.envelope().exp >= retry_at {
        let until = cx.mono().plus(wait);
        return Ok(EnvelopeVerifyOutcome::Deferred { env: checked.into_raw(), budget, until });
    }
    let device = checked.envelope().from.device;
    let may_send_rejection = match budget.refusal_limit_kind() {
        Some(refusals) => engine.budgets.take(device, refusals, cx.mono()).is_ok(),
        None => false,
    };
    let rejection_charge =
        if may_send_rejection { RejectionCharge::Charged } else { RejectionCharge::Silent };
    refuse(engine, cx, &checked, Code::RateLimited, rejection_charge)
}

/// How a rejection receipt is charged to a budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RejectionCharge {
    /// Charge the envelope's own budget now. If that is exhausted, the envelope is neither answered
    /// nor marked as seen, so that a sender cannot fill the database faster than its budget allows.
    /// A replay would fail the same check again.
    Charge,
    /// Already charged.
    Charged,
    /// No receipt is sent.
    Silent,
}

/// Rejects an envelope: marks it as seen, and sends a receipt if its type gets one.
fn refuse(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    checked: &Checked,
    code: Code,
    count: RejectionCharge,
) -> Result<EnvelopeVerifyOutcome, StoreError> {
    let envelope = checked.envelope();
    let device = envelope.from.device;
    let Some(sealed) = envelope.sealed() else {
        drop_silently(cx, Some(device), envelope_type_name(envelope), code);
        return Ok(EnvelopeVerifyOutcome::Unacked);
    };
    let is_within_budget = match count {
        RejectionCharge::Charge => {
            let budget = InboundRateLimitKind::of(envelope);
            engine.budgets.take(device, budget, cx.mono()).is_ok()
        }
        RejectionCharge::Charged => true,
        RejectionCharge::Silent => false,
    };
    if is_within_budget || count != RejectionCharge::Charge {
        mark_seen(cx, checked)?;
    }
    if sealed.kind == SealedType::Receipt || !is_within_budget {
        drop_silently(cx, Some(device), envelope_type_name(envelope), code);
    } else {
        cx.log(LogEvent::InboundRejected { device, r#type: envelope_type_name(envelope), code });
        receipts::reject(engine, cx, &device, envelope.id, code)?;
    }
    Ok(EnvelopeVerifyOutcome::Done)
}

fn seen_before(cx: &TurnContext<'_, '_>, checked: &Checked) -> Result<bool, StoreError> {
    let envelope = checked.envelope();
    seen::covers(cx.tx, &envelope.from.device, &envelope.id, envelope.ts)
}

fn mark_seen(cx: &mut TurnContext<'_, '_>, checked: &Checked) -> Result<(), StoreError> {
    let envelope = checked.envelope();
    let remember_until: Ms = envelope.exp.plus(CLOCK_SKEW_MS);
    seen::mark(cx.tx, &envelope.from.device, &envelope.id, remember_until)
}

fn drop_silently(
    cx: &mut TurnContext<'_, '_>,
    device: Option<MachineId>,
    kind: &'static str,
    code: Code,
) {
    cx.log(LogEvent::InboundDropped { device, r#type: kind, code });
}

/// The time allowed for the relay's next redelivery, in ms.
const REDELIVERY_MS: u64 = 60_000;
