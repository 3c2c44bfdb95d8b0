//! Connects a non-member device (a guest) to a relay, to create a team, join one, or learn whether
//! an earlier attempt succeeded.
//! Spec: §4 "Invites", §7 "`join`", "Paging", §3
//!
//! ```text
//!          save keys            challenge
//! begin ──▶ Saving ──▶ Dialing ────┬──▶ Appending (genesis) ───────────┐ roster.ok
//!                        ▲         ├──▶ Paging ──▶ Appending (redeem) ──┤
//!                        │         └──▶ Greeting ──▶ Syncing ───────────┴──▶ adopted ──▶ Configuring ──▶ answer
//!                     Resting ◀── the link went
//! ```
//!
//! A claim already has its keys. It sends a hello, syncs the roster, and only then saves the keys
//! as the home's identity (`Keeping`).
//!
//! If the answer to an entry is lost, the guest is *unsettled*: on the next connection it sends a
//! hello as a member, and the relay's response shows whether the entry arrived. An attempt
//! interrupted by a crash is settled the same way, from its [`JoinIntent`].

mod claim;
mod connection;

use messaging_core::code::Code;
use messaging_core::ids::Req;
use messaging_core::limits::CLOCK_SKEW_MS;
use messaging_core::relay_auth::Challenge;
use messaging_core::roster::{Roster, RosterHead};
use messaging_core::ticket::InviteTicket;
use messaging_core::time::Mono;
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::team::{Claimed, Created, Joined};
use messaging_store::StoreError;
use serde_json::Value;

use super::intent::JoinIntent;
use super::{pairing, recovery};
use crate::clients::ipc::ReplyHandle;
use crate::engine::DaemonEngine;
use crate::identity::IdentityFile;
use crate::membership::flows::MembershipFlows;
use crate::realm;
use crate::realm::RealmState;
use crate::realm::home::MemberStatus;
use crate::transport::link;
use crate::turn::ctx::TurnContext;
use crate::turn::input::{DaemonEffect, SaveToken};

pub(super) use claim::abandon as leave_claim;
pub(crate) use claim::claim;
pub(super) use connection::{on_challenge, on_frame, refusal_from_nack};

/// The state of a create, join or claim in progress.
#[derive(Debug)]
pub(super) struct JoinFlow {
    goal: JoinFlowGoal,
    intent: JoinIntent,
    keys: IdentityFile,
    /// The caller, until it is answered.
    reply: Option<ReplyHandle>,
    /// The deadline for the relay's answer.
    answer_by: Mono,
    /// The part of the roster that is verified so far.
    chain: Roster,
    step: JoinFlowStep,
    /// Whether an entry was sent and its outcome is unknown.
    unsettled: bool,
    /// Whether an entry was sent on a connection that was then lost. The relay may have the entry,
    /// or may still receive it even after a later hello.
    under_way: bool,
    /// Why the invite is unusable. Once this is set, the guest checks whether this device itself
    /// used the invite.
    no_use: Option<Refusal>,
    /// When this guest began.
    since: Mono,
    /// How many times the redeem entry was signed again because the head had moved.
    conflicts: u32,
    /// Connection attempts since the last one that made progress.
    idle_dials: u32,
    /// The error code that the relay sent before closing the connection.
    refused: Option<Code>,
}

/// The goal of a guest.
#[derive(Debug)]
pub(super) enum JoinFlowGoal {
    /// Create a team with this genesis entry.
    Found { genesis: Value },
    /// Join with an invite ticket.
    Join { ticket: InviteTicket },
    /// Join with pending keys that an admin admits, polling until `until`.
    Claim { until: Mono },
    /// Learn the outcome of an earlier attempt.
    Settle,
}

/// The guest's current step.
#[derive(Debug)]
enum JoinFlowStep {
    /// Writing the keys.
    Saving(SaveToken),
    /// Waiting before the next connection attempt.
    Resting { until: Mono },
    /// Waiting for the relay's challenge. The link handles the timeout.
    Dialing,
    /// Waiting for a page of the roster.
    Paging { req: Req, connection: JoinConnection },
    /// Waiting for the answer to an entry. `next` is the roster with that entry applied.
    Appending { req: Req, next: Box<Roster>, connection: JoinConnection },
    /// Waiting for the relay's welcome.
    Greeting { connection: JoinConnection },
    /// Waiting for a page of the roster, as a member.
    Syncing { req: Req, head: RosterHead, connection: JoinConnection },
    /// The verified roster lists this device, and its keys are being written.
    Keeping(SaveToken),
    /// The device is a member, and its configuration is being written.
    Configuring(SaveToken),
}

/// The state of one guest connection.
#[derive(Clone, Debug)]
struct JoinConnection {
    challenge: Challenge,
    since: Mono,
    /// Frames sent so far. A relay accepts eight before a hello.
    frames: u32,
    /// The deadline for the answer to the last frame.
    by: Mono,
}

impl JoinFlow {
    pub(super) fn new(
        goal: JoinFlowGoal,
        intent: JoinIntent,
        keys: IdentityFile,
        reply: Option<ReplyHandle>,
        now: Mono,
    ) -> Self {
        Self {
            goal,
            intent,
            keys,
            reply,
            answer_by: now.plus(ANSWER_MS),
            chain: Roster::new(),
            step: JoinFlowStep::Resting { until: now },
            unsettled: false,
            under_way: false,
            no_use: None,
            since: now,
            conflicts: 0,
            idle_dials: 0,
            refused: None,
        }
    }

    /// Marks the guest as unsure whether it is a member already.
    pub(super) fn mark_membership_unknown(self) -> Self {
        Self { unsettled: true, under_way: true, ..self }
    }

    /// Whether a caller is waiting for the result.
    pub(super) fn has_waiting_caller(&self) -> bool {
        self.reply.is_some()
    }

    /// Returns the guest's next deadline.
    pub(super) fn deadline(&self) -> Option<Mono> {
        let step_deadline = match &self.step {
            JoinFlowStep::Resting { until } => Some(*until),
            JoinFlowStep::Paging { connection, .. }
            | JoinFlowStep::Appending { connection, .. }
            | JoinFlowStep::Greeting { connection }
            | JoinFlowStep::Syncing { connection, .. } => Some(connection.by),
            JoinFlowStep::Saving(_)
            | JoinFlowStep::Dialing
            | JoinFlowStep::Keeping(_)
            | JoinFlowStep::Configuring(_) => None,
        };
        let reply_deadline = self.reply.as_ref().map(|_| self.answer_by);
        step_deadline.into_iter().chain(reply_deadline).min()
    }

    /// Whether the guest must continue without a caller, because the relay may have its entry.
    fn must_resolve_membership(&self) -> bool {
        self.unsettled
            || matches!(self.goal, JoinFlowGoal::Settle)
            || matches!(self.step, JoinFlowStep::Appending { .. } | JoinFlowStep::Keeping(_))
    }
}

/// Stores a new guest's intent, saves its keys, and then connects. Any earlier guest that has no
/// waiting caller is replaced.
pub(super) fn begin(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mut guest: JoinFlow,
) -> Result<(), StoreError> {
    drop_if_unattended(engine, cx);
    guest.intent.store(cx)?;
    let save_token = engine.save_tokens.next();
    cx.emit(DaemonEffect::SaveIdentity {
        token: save_token,
        identity: Box::new(guest.keys.clone()),
    });
    guest.step = JoinFlowStep::Saving(save_token);
    engine.flows.guest = Some(guest);
    Ok(())
}

/// Continues with a guest whose keys are already saved.
pub(super) fn continue_with_saved_keys(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    guest: JoinFlow,
) -> Result<(), StoreError> {
    drop_if_unattended(engine, cx);
    guest.intent.store(cx)?;
    dial(engine, cx, guest);
    Ok(())
}

/// Drops a guest that has no caller.
pub(super) fn drop_if_unattended(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    if engine.flows.guest.take().is_some() {
        link::close_quietly(engine, cx);
    }
}

/// Resumes an attempt that an earlier process or call left unsettled.
pub(super) fn resume(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if engine.flows.guest.is_some() || engine.member_status() != MemberStatus::Outside {
        return Ok(());
    }
    let mut intent = JoinIntent::load(cx.tx)?;
    if intent.is_none() && recovery::is_needed(engine) {
        intent = recovery::intent_from_settings(engine);
        if intent.is_none() {
            engine.link.record_failure(cx, link::RelayFailure::NoTeamId);
        }
    }
    let Some(intent) = intent else { return Ok(()) };
    match engine.home.keys.clone().filter(|keys| *keys.machine() == intent.machine) {
        Some(keys) => {
            let join_flow = JoinFlow::new(JoinFlowGoal::Settle, intent, keys, None, cx.mono());
            engine.flows.guest = Some(join_flow);
            Ok(())
        }
        // The attempt's keys were never written, so nothing was sent.
        None => JoinIntent::delete(cx),
    }
}

/// Handles the result of a file write.
pub(super) fn on_file_saved(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    token: SaveToken,
    ok: bool,
) -> Result<(), StoreError> {
    let Some(guest) = engine.flows.guest.take() else { return Ok(()) };
    match guest.step {
        JoinFlowStep::Saving(waited) if waited == token => {
            if ok {
                engine.home.set_keys(guest.keys.clone());
                dial(engine, cx, guest);
                return Ok(());
            }
            fail(engine, cx, guest, Refusal::code(Code::Internal))
        }
        JoinFlowStep::Keeping(waited) if waited == token => {
            if ok {
                return adopt_roster(engine, cx, guest);
            }
            // Without saved keys the device does not join. The keys stay pending for the next
            // claim.
            let join_flow = JoinFlow { goal: JoinFlowGoal::Claim { until: cx.mono() }, ..guest };
            fail(engine, cx, join_flow, Refusal::code(Code::Internal))
        }
        JoinFlowStep::Configuring(waited) if waited == token => {
            // A configuration that could not be written is written at the next start.
            pairing::erase_if_member(engine, cx);
            reply_joined(&mut engine.realm, cx, guest);
            Ok(())
        }
        _ => {
            engine.flows.guest = Some(guest);
            Ok(())
        }
    }
}

/// Handles the guest's timeouts and reconnects.
pub(super) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let now = cx.mono();
    let Some(mut guest) = engine.flows.guest.take() else { return Ok(()) };
    if guest.answer_by <= now && guest.reply.is_some() {
        let error_message = "the relay did not answer in time";
        if !guest.must_resolve_membership() {
            return fail(engine, cx, guest, Refusal::new(Code::RelayUnavailable, error_message));
        }
        // The caller is about to get an error. From now on, only find out what became of the sent
        // entry, and start nothing new.
        guest.goal = JoinFlowGoal::Settle;
        if let Some(reply) = guest.reply.take() {
            reply.refuse(cx, Refusal::new(Code::RelayUnavailable, error_message));
        }
    }
    match &guest.step {
        JoinFlowStep::Resting { until } if *until <= now => {
            dial(engine, cx, guest);
            return Ok(());
        }
        JoinFlowStep::Paging { connection, .. }
        | JoinFlowStep::Appending { connection, .. }
        | JoinFlowStep::Greeting { connection }
        | JoinFlowStep::Syncing { connection, .. }
            if connection.by <= now =>
        {
            link::close_quietly(engine, cx);
            return on_disconnected(engine, cx, guest);
        }
        _ => {}
    }
    engine.flows.guest = Some(guest);
    Ok(())
}

/// Handles the loss of the guest connection.
pub(super) fn on_connection_lost(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    match engine.flows.guest.take() {
        Some(guest) => on_disconnected(engine, cx, guest),
        None => Ok(()),
    }
}

fn dial(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>, mut guest: JoinFlow) {
    guest.step = JoinFlowStep::Dialing;
    guest.refused = None;
    guest.idle_dials = guest.idle_dials.saturating_add(1);
    engine.link.connect_as_guest(cx, guest.intent.relay.clone(), guest.intent.relay_access.clone());
    engine.flows.guest = Some(guest);
}

/// Handles a connection that closed before the guest finished.
fn on_disconnected(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mut guest: JoinFlow,
) -> Result<(), StoreError> {
    let is_unknown_to_relay = matches!(guest.refused, Some(Code::NotMember | Code::UnknownDevice));
    match &guest.step {
        JoinFlowStep::Saving(_) | JoinFlowStep::Keeping(_) | JoinFlowStep::Configuring(_) => {
            engine.flows.guest = Some(guest);
            return Ok(());
        }
        // A relay disconnects a guest after eight frames or ten seconds. Reconnect, and keep the
        // pages fetched so far.
        JoinFlowStep::Paging { .. } | JoinFlowStep::Syncing { .. } if guest.idle_dials == 0 => {
            dial(engine, cx, guest);
            return Ok(());
        }
        _ => {}
    }
    if let JoinFlowGoal::Claim { until } = guest.goal {
        return claim::on_disconnected(engine, cx, guest, until);
    }

    match &guest.step {
        // The relay does not know this device, so the entry has not arrived, at least not yet.
        JoinFlowStep::Greeting { .. } if is_unknown_to_relay => {
            guest.unsettled = false;
            if matches!(guest.goal, JoinFlowGoal::Settle) {
                if recovery::is_needed(engine) {
                    // Keep retrying: a relay that lost the team gets it back from the other
                    // members.
                    engine.link.record_failure(cx, link::RelayFailure::NotMember);
                } else if cx.mono().since(guest.since) >= 2 * CLOCK_SKEW_MS {
                    // The relay accepts an entry only within the allowed clock skew of the entry's
                    // timestamp, and that timestamp may itself have been ahead. So after twice the
                    // skew, the entry can no longer be accepted.
                    return abandon_join(&mut engine.flows, cx, guest);
                }
                guest.step = JoinFlowStep::Resting { until: cx.mono().plus(LONGEST_REST_MS) };
                engine.flows.guest = Some(guest);
                return Ok(());
            }
            if guest.idle_dials < MAX_IDLE_DIALS {
                dial(engine, cx, guest);
                return Ok(());
            }
        }
        JoinFlowStep::Appending { .. } => {
            guest.unsettled = true;
            guest.under_way = true;
        }
        _ => {}
    }

    if guest.must_resolve_membership() {
        let backoff_ms = REST_MS.saturating_mul(1 << guest.idle_dials.min(5)).min(LONGEST_REST_MS);
        guest.step = JoinFlowStep::Resting { until: cx.mono().plus(backoff_ms) };
        engine.flows.guest = Some(guest);
        return Ok(());
    }

    let unreachable_refusal = engine.link.unreachable_refusal();
    // A retry cannot help a non-member with an unusable invite.
    let refusal = guest.no_use.clone().unwrap_or(unreachable_refusal);
    fail(engine, cx, guest, refusal)
}

/// Ends a guest that could not join, and reports the reason.
fn fail(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mut guest: JoinFlow,
    refusal: Refusal,
) -> Result<(), StoreError> {
    if guest.under_way && guest.no_use.is_none() && refusal.as_code() == Code::InviteInvalid {
        // This device's own earlier redeem may have used the invite. A hello shows whether it did.
        guest.no_use = Some(refusal);
        guest.unsettled = true;
        dial(engine, cx, guest);
        return Ok(());
    }
    link::close_quietly(engine, cx);
    if let Some(reply) = guest.reply.take() {
        reply.refuse(cx, refusal);
    }
    let is_claim = matches!(guest.goal, JoinFlowGoal::Claim { .. });
    if guest.under_way && !is_claim {
        // The caller got a failure, but the real outcome must still be settled, or the team may
        // have an orphaned member.
        guest.goal = JoinFlowGoal::Settle;
        guest.step = JoinFlowStep::Resting { until: cx.mono().plus(LONGEST_REST_MS) };
        engine.flows.guest = Some(guest);
        return Ok(());
    }
    abandon_join(&mut engine.flows, cx, guest)
}

/// Drops a guest that did not become a member.
fn abandon_join(
    flows: &mut MembershipFlows,
    cx: &mut TurnContext<'_, '_>,
    guest: JoinFlow,
) -> Result<(), StoreError> {
    if let JoinFlowGoal::Claim { .. } = guest.goal {
        // A claim sends no entry, but it may have interrupted the check of an earlier attempt's
        // outcome, so resume that check.
        flows.look = true;
        return Ok(());
    }
    if let Some(reply) = guest.reply {
        reply.refuse(
            cx,
            Refusal::new(Code::RelayUnavailable, "the relay does not know this device"),
        );
    }
    JoinIntent::delete(cx)
}

/// Adopts the verified roster, which lists this device, as the home's realm.
fn adopt_roster(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mut guest: JoinFlow,
) -> Result<(), StoreError> {
    let is_recovery = recovery::is_needed(engine);
    engine.home.set_keys(guest.keys.clone());
    let config = guest.intent.config();
    realm::adopt_roster(engine, cx, guest.chain.clone(), &config)?;
    if is_recovery {
        engine.link.forget_error();
        recovery::alert_lost_data(engine, cx)?;
    }
    JoinIntent::delete(cx)?;
    let save_token = engine.save_tokens.next();
    let JoinIntent { relay, relay_access, person, label, .. } = guest.intent.clone();
    cx.emit(DaemonEffect::SaveConfig { token: save_token, relay, relay_access, person, label });
    guest.unsettled = false;
    guest.step = JoinFlowStep::Configuring(save_token);
    engine.flows.guest = Some(guest);
    link::reconnect_as_member(engine, cx);
    Ok(())
}

/// Answers the caller, once everything is written.
fn reply_joined(realm: &mut RealmState, cx: &mut TurnContext<'_, '_>, guest: JoinFlow) {
    let JoinFlow { goal, intent, reply, .. } = guest;
    let Some(reply) = reply else { return };
    let JoinIntent { team, person, label, machine: device, .. } = intent;
    match goal {
        JoinFlowGoal::Join { .. } => match realm.device(&device) {
            Some(me) => {
                let role = me.role;
                reply.send_result(cx, &Joined { team, device, person, label, role });
            }
            None => {
                let error_message = "this device was removed while it was joining";
                reply.refuse(cx, Refusal::new(Code::NotMember, error_message));
            }
        },
        JoinFlowGoal::Claim { .. } => {
            reply.send_result(cx, &Claimed::Joined { team, device, person, label });
        }
        JoinFlowGoal::Found { .. } | JoinFlowGoal::Settle => {
            reply.send_result(cx, &Created { team, device, person, label });
        }
    }
}

/// How long a caller waits, in ms.
const ANSWER_MS: u64 = 25_000;
/// The initial reconnect delay, in ms. It doubles with each attempt.
const REST_MS: u64 = 1_000;
const LONGEST_REST_MS: u64 = 30_000;
/// Failed connections in a row before the caller gets an error.
const MAX_IDLE_DIALS: u32 = 3;
