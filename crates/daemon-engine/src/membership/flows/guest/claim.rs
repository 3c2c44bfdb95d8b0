//! Completes a join for a device whose keys an admin admits.
//! Spec: §8.2 "Admitting a machine without a ticket", §3
//!
//! The device sends a hello as a member. Once the verified roster lists exactly the device's keys
//! and names, the device writes, in order: the intent, `identity.json`, the database and the
//! settings. Then it erases `pairing.json`. After a crash, the stored intent or the next claim
//! resumes the join.

use messaging_core::code::Code;
use messaging_core::ids::PersonId;
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::team::Claimed;
use messaging_store::StoreError;

use super::{
    ANSWER_MS, JoinFlow, JoinFlowGoal, JoinFlowStep, abandon_join, drop_if_unattended, fail,
};
use crate::clients::ipc::ReplyHandle;
use crate::engine::DaemonEngine;
use crate::membership::flows::intent::JoinIntent;
use crate::membership::flows::joining::check_free;
use crate::membership::flows::pairing;
use crate::transport::link;
use crate::turn::ctx::{CallResult as Done, TurnContext};
use crate::turn::input::DaemonEffect;

/// Polls the relay until the pending keys are admitted, for at most `wait_ms`. Always tries at
/// least once.
pub(crate) fn claim(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    reply: ReplyHandle,
    wait_ms: u64,
) -> Done<()> {
    check_free(engine)?;
    let (held, place) = pairing::keys_awaiting_admission(&engine.home)?;
    let intent = JoinIntent {
        relay: place.relay.clone(),
        relay_access: place.relay_access.clone(),
        team: place.team,
        person: PersonId::from(&place.person),
        label: place.label.clone(),
        machine: *held.machine(),
    };
    let keys = held.identity();
    let now = cx.mono();
    let until = now.plus(wait_ms);
    let mut join_flow =
        JoinFlow::new(JoinFlowGoal::Claim { until }, intent, keys, Some(reply), now);
    join_flow.answer_by = until.plus(ANSWER_MS);
    drop_if_unattended(engine, cx);
    super::dial(engine, cx, join_flow);
    Ok(())
}

/// Handles a connection that closed before the keys were admitted. Retries while the caller is
/// still waiting.
pub(super) fn on_disconnected(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mut guest: JoinFlow,
    until: messaging_core::time::Mono,
) -> Result<(), StoreError> {
    let now = cx.mono();
    if now < until {
        guest.step = JoinFlowStep::Resting { until: now.plus(BETWEEN_MS).min(until) };
        engine.flows.guest = Some(guest);
        return Ok(());
    }
    if is_not_admitted_yet(&guest) {
        link::close_quietly(engine, cx);
        if let Some(reply) = guest.reply.take() {
            reply.send_result(cx, &Claimed::Waiting);
        }
        return abandon_join(&mut engine.flows, cx, guest);
    }
    let unreachable_refusal = engine.link.unreachable_refusal();
    fail(engine, cx, guest, unreachable_refusal)
}

/// Whether the relay reported that these keys are not admitted yet.
fn is_not_admitted_yet(guest: &JoinFlow) -> bool {
    matches!(guest.step, JoinFlowStep::Greeting { .. })
        && matches!(guest.refused, Some(Code::NotMember | Code::UnknownDevice))
}

/// Saves the admitted keys as the home's identity, once the verified roster lists them.
pub(super) fn save_identity(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mut guest: JoinFlow,
) -> Result<(), StoreError> {
    guest.intent.store(cx)?;
    let save_token = engine.save_tokens.next();
    cx.emit(DaemonEffect::SaveIdentity {
        token: save_token,
        identity: Box::new(guest.keys.clone()),
    });
    guest.step = JoinFlowStep::Keeping(save_token);
    engine.flows.guest = Some(guest);
    Ok(())
}

/// Ends a claim that is still polling, because its keys are being discarded.
pub(in crate::membership::flows) fn abandon(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) {
    let is_polling_claim = |guest: &mut JoinFlow| {
        matches!(guest.goal, JoinFlowGoal::Claim { .. })
            && !matches!(guest.step, JoinFlowStep::Keeping(_) | JoinFlowStep::Configuring(_))
    };
    let Some(join_flow) = engine.flows.guest.take_if(is_polling_claim) else { return };
    link::close_quietly(engine, cx);
    engine.flows.look = true;
    if let Some(reply) = join_flow.reply {
        reply.refuse(cx, Refusal::new(Code::InvalidState, "the pending keys were discarded"));
    }
}

/// The delay between two hellos, in ms.
const BETWEEN_MS: u64 = 2_000;
