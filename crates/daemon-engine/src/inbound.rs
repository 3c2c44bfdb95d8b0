//! Layer 7: verifies incoming envelopes in order, and acknowledges each once it is stored or
//! dropped.
//! Spec: §5 "Receiver verification order", §8.3
//!
//! A delivery waits here, unacknowledged, while this device's roster is behind the sender's or the
//! sender has used up its rate limit (its budget). If the queue is full, the delivery is dropped
//! and the relay redelivers it. Owns `inbound` and `loop_guard`.

pub(crate) mod backlog;
pub(crate) mod catch_up;
mod deferred;
mod deliver;
mod from_person;
mod judged;
mod line;
mod lookups;

mod release;

mod task;
mod verify;

use messaging_core::code::Code;
use messaging_core::envelope::{Checked, Envelope, Glance};
use messaging_core::ids::MachineId;
use messaging_core::time::Mono;
use messaging_store::StoreError;
use messaging_wire::{Deliver, text};
use serde_json::Value;

use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::membership::key_directory;
use crate::people::consent;
use crate::realm::RequiredLookup;
use crate::store::evidence;
use crate::transport::link::{self, RelayLink};
use crate::turn::ctx::TurnContext;

use deferred::{DeferredEnvelope, DeferredEnvelopeQueues};
pub(crate) use deliver::{IncomingMail, is_text_message};
pub(crate) use judged::apply_verdict;
use lookups::RecentLookups;
pub(crate) use release::{ApprovedRequest, release_held_request, withhold_held_request};
use verify::{EnvelopeSource, EnvelopeVerifyOutcome};

/// Deliveries that wait to be verified.
#[derive(Debug, Default)]
pub(crate) struct InboundState {
    room: DeferredEnvelopeQueues,
    needs: RecentLookups,
    backlog: backlog::BacklogWatch,
}

impl InboundState {
    /// Drops the waiting deliveries after a disconnect. The relay redelivers them on the next
    /// connection.
    pub(crate) fn on_relay_disconnected(&mut self) {
        self.room.clear();
        self.backlog = Default::default();
        self.needs = RecentLookups::default();
    }

    /// Returns when a sender's budget next allows a waiting delivery.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.room.next_refill_at()
    }
}

/// Handles an envelope from the relay.
pub(crate) fn on_envelope_arrived(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    deliver: Deliver,
) -> Result<(), StoreError> {
    let Some(glance) = Glance::of(&deliver.env) else {
        engine.link.record_failure(cx, "the relay delivered an envelope without an id");
        return Ok(());
    };
    engine.inbound.backlog.on_delivery(glance.device.as_ref());
    let waiting = DeferredEnvelope::new(deliver.env, glance);
    let deferred_queues = &mut engine.inbound.room;
    if deferred_queues.contains(&waiting) {
        // A duplicate of a delivery that is already waiting.
        return Ok(());
    }
    if !engine.link.is_ready() || deferred_queues.must_queue_behind_roster(&waiting) {
        deferred_queues.wait_for_roster(waiting);
        return Ok(());
    }
    if let Some(waiting) = deferred_queues.queue_behind_budget(waiting) {
        process_delivery(engine, cx, waiting, RosterWaitPolicy::MayWait)?;
    }
    Ok(())
}

/// Verifies an envelope that this device sealed to itself, like any other but without a relay.
pub(crate) fn process_local_envelope(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    checked: Checked,
) -> Result<(), StoreError> {
    verify::verify_envelope(engine, cx, checked, EnvelopeSource::Local).map(drop)
}

/// Verifies the deliveries that were waiting for new roster entries or for the relay connection.
pub(crate) fn resume_deferred(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if !engine.link.is_ready() {
        return Ok(());
    }
    take_all(engine, cx, RosterWaitPolicy::MayWait)
}

/// Records the outcome of a directory lookup, and verifies the deliveries that were waiting for it.
pub(crate) fn on_lookup_done(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    need: RequiredLookup,
    outcome: Result<(), Code>,
) -> Result<(), StoreError> {
    engine.inbound.needs.record_outcome(need, outcome, cx.mono());
    resume_deferred(engine, cx)
}

/// Handles the end of a roster sync up to `asked`, successful or not. Deliveries that waited for
/// those entries get a final decision.
pub(crate) fn on_roster_synced(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    asked: u64,
) -> Result<(), StoreError> {
    if !engine.link.is_ready() {
        return Ok(());
    }
    take_all(engine, cx, RosterWaitPolicy::EndsAt(asked))
}

fn take_all(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    patience: RosterWaitPolicy,
) -> Result<(), StoreError> {
    // The new roster entries may have removed one of the person's devices. Restrictions in the
    // grants that it signed must still apply to the waiting deliveries.
    consent::signers::run_due(engine, cx)?;
    for waiting in engine.inbound.room.drain_roster_queue() {
        if !engine.link.is_ready() {
            break;
        }
        if engine.inbound.room.must_queue_behind_roster(&waiting) {
            engine.inbound.room.wait_for_roster(waiting);
        } else if let Some(waiting) = engine.inbound.room.queue_behind_budget(waiting) {
            process_delivery(engine, cx, waiting, patience)?;
        }
    }
    Ok(())
}

/// Verifies the deliveries whose sender's budget has refilled.
pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if !engine.link.is_ready() {
        return Ok(());
    }
    // This input may have removed one of the person's devices. Restrictions in the grants that it
    // signed must still apply.
    consent::signers::run_due(engine, cx)?;
    while let Some(waiting) = engine.inbound.room.pop_refilled(cx.mono()) {
        if engine.inbound.room.must_queue_behind_roster(&waiting) {
            // An earlier delivery from this sender is now waiting for the roster, so keep the
            // order.
            engine.inbound.room.wait_for_roster(waiting);
        } else {
            process_delivery(engine, cx, waiting, RosterWaitPolicy::MayWait)?;
        }
    }
    Ok(())
}

/// Whether an envelope whose sender has a newer roster than this device may wait for the missing
/// entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RosterWaitPolicy {
    MayWait,
    /// The envelope has already waited for the entries up to this sequence number.
    EndsAt(u64),
}

/// Processes one delivery, and acknowledges it once it is stored or dropped.
fn process_delivery(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    waiting: DeferredEnvelope,
    patience: RosterWaitPolicy,
) -> Result<(), StoreError> {
    let DeferredEnvelope { env, glance, .. } = waiting;
    if env["type"] != "presence" {
        engine.link.on_delivery();
    }
    match verify::verify_delivery(engine, cx, env, &glance, EnvelopeSource::Relay)? {
        EnvelopeVerifyOutcome::InBacklog { env, op } => {
            engine.inbound.room.wait_for_backlog(op, DeferredEnvelope::new(env, glance))
        }
        EnvelopeVerifyOutcome::Done => acknowledge(&mut engine.link, cx, &glance),
        EnvelopeVerifyOutcome::Unacked => {}
        // Reconnect. The relay accepts the next `hello` once this device's clock is right, and then
        // redelivers the envelope.
        EnvelopeVerifyOutcome::Mistimed => link::redial_now(engine, cx),
        EnvelopeVerifyOutcome::Deferred { env, budget, until } => {
            if let Some(device) = glance.device {
                log_deferred(cx, device, &env);
                engine.inbound.room.wait_for_budget(
                    DeferredEnvelope::new(env, glance),
                    budget,
                    until,
                );
            }
        }
        EnvelopeVerifyOutcome::Lacks { env, need } => {
            engine.inbound.room.wait_for_roster(DeferredEnvelope::new(env, glance));
            key_directory::start_lookup(engine, cx, need)?;
        }
        EnvelopeVerifyOutcome::Behind { env, signer, seq } => match patience {
            RosterWaitPolicy::EndsAt(asked) if seq <= asked => {
                on_roster_withheld(engine, cx, &env, signer, seq)?
            }
            // The evidence is already stored. The relay will redeliver the envelope.
            _ if engine.realm.was_recently_requested(&signer, cx.mono()) => {}
            RosterWaitPolicy::EndsAt(_) | RosterWaitPolicy::MayWait => {
                engine.inbound.room.wait_for_roster(DeferredEnvelope::new(env, glance));
                link::sync_to(engine, cx, seq);
            }
        },
    }
    Ok(())
}

/// Handles a relay that withholds roster entries that a member has seen. The envelope stays
/// unacknowledged, and is stored as evidence.
///
/// Spec: §5 "Roster head check" `ahead`
fn on_roster_withheld(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    env: &Value,
    signer: MachineId,
    seq: u64,
) -> Result<(), StoreError> {
    evidence::insert(cx.tx, evidence::RosterEvidenceKind::Ahead, cx.wall(), &env.to_string())?;
    engine.realm.pause_sends_until_seq(signer, seq, cx.mono());
    engine.link.record_failure(cx, "the relay withholds roster entries that a member has seen");
    Ok(())
}

fn acknowledge(link: &mut RelayLink, cx: &mut TurnContext<'_, '_>, glance: &Glance) {
    link.send(cx, text::recv_ack(&glance.id, glance.device.as_ref()));
}

fn log_deferred(cx: &mut TurnContext<'_, '_>, device: MachineId, env: &Value) {
    let kind = env.get("type").and_then(Value::as_str);
    cx.log(LogEvent::InboundDeferred { device, r#type: type_name(kind) });
}

/// Returns a fixed name for a type, safe to log.
fn type_name(kind: Option<&str>) -> &'static str {
    kind.and_then(messaging_core::envelope::EnvelopeType::parse)
        .map_or("other", messaging_core::envelope::EnvelopeType::as_str)
}

/// Returns a fixed name for an envelope's type, safe to log.
fn envelope_type_name(envelope: &Envelope) -> &'static str {
    envelope.kind().as_str()
}
