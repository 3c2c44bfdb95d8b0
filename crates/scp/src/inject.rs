//! The methods that hooks call. They offer new mail within a size budget, and decide whether an
//! agent must be kept from stopping.

use std::rc::{Rc, Weak};

use messaging_core::time::Ms;
use messaging_ipc::methods::inbox::AckStage;
use messaging_ipc::scalars::True;
use messaging_ipc::shapes::Kinship;
use messaging_runtime::clock::wall;
use serde::{Deserialize, Serialize};

use crate::broker::ScpBroker;
use crate::connection::ScpConnection;
use crate::envelope::{ScpEnvelope, ScpMessageKind};
use crate::error::ScpResult;
use crate::hello::ScpConnectionMode;
use crate::inbox;
use crate::limits::{
    DIRECTIVE_HOLDS, INBOX_PAGE, INJECT_HOLD_S, INJECT_MESSAGES, PUSH_BYTES, PUSHES, STOP_BLOCKS,
};
use crate::methods::ScpCallContext;
use crate::params::{ScpSequenceNumbers, ScpWaitSeconds};
use crate::protocol::new_id;
use crate::push::{self, ScpAwaitedWorkers};
use crate::store::{ScpDelivery, ScpDeliveryStage, ScpHookCounters, ScpParticipant};

/// The size in bytes of the tags and attribute names around a rendered message, plus the line after
/// it.
const FRAME_BYTES: usize = 200;
const NUDGES: usize = 5;

/// The reservation of an offered delivery.
#[derive(Clone)]
pub(crate) struct ScpDeliveryReservation {
    id: String,
    connection: Weak<ScpConnection>,
    until: Ms,
}

impl ScpDeliveryReservation {
    pub(crate) fn is_live(&self) -> bool {
        self.until > wall()
    }
}

/// Leaves out the deliveries that are reserved for another hook. A caller that names no hold has
/// those of its own connection.
fn confirmable_seqs(call: &ScpCallContext<'_>, id: Option<&str>, seqs: &[i64]) -> Vec<i64> {
    let is_own_reservation = |hold: &ScpDeliveryReservation| match id {
        Some(id) => hold.id == id,
        None => hold.connection.ptr_eq(&Rc::downgrade(call.connection)),
    };
    let offers = call.broker.offers.borrow();
    let is_free =
        |seq: &i64| offers.get(seq).filter(|hold| hold.is_live()).is_none_or(is_own_reservation);
    seqs.iter().copied().filter(is_free).collect()
}

pub(crate) fn is_reserved(broker: &ScpBroker, one: &ScpDelivery) -> bool {
    broker.offers.borrow().get(&one.seq).is_some_and(ScpDeliveryReservation::is_live)
}

pub(crate) fn is_offerable(broker: &ScpBroker, one: &ScpDelivery) -> bool {
    one.injected_at.is_none() && !is_reserved(broker, one)
}

/// Reserves these deliveries for 10 s, so that other hooks are not offered them. Returns the
/// reservation's id, or `None` if there are no deliveries.
pub(crate) fn reserve_deliveries(
    call: &ScpCallContext<'_>,
    seqs: impl IntoIterator<Item = i64>,
) -> Option<String> {
    let reservation = ScpDeliveryReservation {
        id: new_id("hld"),
        connection: Rc::downgrade(call.connection),
        until: wall().plus(INJECT_HOLD_S * 1_000),
    };
    let reservations: Vec<_> = seqs.into_iter().map(|seq| (seq, reservation.clone())).collect();
    let id = (!reservations.is_empty()).then_some(reservation.id);
    call.broker.offers.borrow_mut().extend(reservations);
    id
}

/// Estimates the size of an envelope's block, as a client renders it.
fn block_bytes(envelope: &ScpEnvelope) -> usize {
    let body = envelope.text();
    let attributes = [&envelope.id, &envelope.thread, &envelope.from.address]
        .into_iter()
        .chain(&envelope.reply_to);
    let paths = envelope.attachments.iter().map(|attachment| &attachment.path);
    FRAME_BYTES
        + body.len()
        + 4 * body.matches(['&', '<']).count()
        + attributes.chain(paths).map(|text| text.len() + 2).sum::<usize>()
}

#[derive(Serialize)]
pub(crate) struct ScpPendingDelivery {
    messages: Vec<ScpEnvelope>,
    /// The sequence numbers of the offered messages, including those that are too large to show.
    offered: Vec<i64>,
    hold: Option<String>,
    more: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    brief: Option<True>,
}

/// Offers at most `most` of the oldest candidates, within `budget` bytes.
pub(crate) async fn offer(
    call @ ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    candidates: &[&ScpDelivery],
    most: usize,
    budget: usize,
) -> ScpResult<ScpPendingDelivery> {
    let offered_deliveries = &candidates[..candidates.len().min(most)];
    // Reserve the deliveries while their text is fetched, so that a concurrent hook gets different
    // ones.
    reserve_deliveries(call, offered_deliveries.iter().map(|one| one.seq));
    let mut messages = Vec::new();
    let mut offered = Vec::new();
    let mut bytes_left = budget;
    for one in offered_deliveries {
        let Some(envelope) = inbox::fetch(broker, me, one).await? else { continue };
        let bytes = block_bytes(&envelope);
        if bytes <= bytes_left {
            bytes_left -= bytes;
            inbox::record_received(broker, me, &envelope);
            messages.push(envelope);
        } else if bytes <= budget {
            break;
        }
        offered.push(one.seq);
    }
    broker
        .offers
        .borrow_mut()
        .retain(|seq, _| offered_deliveries.iter().all(|one| one.seq != *seq));
    Ok(ScpPendingDelivery {
        more: candidates.len() - messages.len(),
        messages,
        hold: reserve_deliveries(call, offered.clone()),
        offered,
        brief: True::when(me.budgets.is_briefed),
    })
}

/// Returns the caller's unread deliveries; none for a hook of another process.
pub(crate) fn unread_deliveries(
    ScpCallContext { broker, me, mode, .. }: &ScpCallContext<'_>,
) -> ScpResult<Vec<ScpDelivery>> {
    Ok(if *mode == ScpConnectionMode::ForeignHook {
        Vec::new()
    } else {
        broker.db.unread_deliveries(&me.id)?
    })
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ScpInjectParams {
    count: bool,
    stop: bool,
    directives: bool,
    hold_unread: bool,
    wait_s: ScpWaitSeconds,
}

#[derive(Serialize)]
pub(crate) struct ScpInjectResult {
    #[serde(flatten)]
    offer: ScpPendingDelivery,
    unread: usize,
    block: bool,
    #[serde(flatten)]
    intro: Option<ScpWorkerIntro>,
    #[serde(flatten)]
    stop: Option<ScpStopHookResult>,
}

/// A spawned worker's parent, and the steer key (the secret that marks the parent's messages).
#[derive(Serialize)]
struct ScpWorkerIntro {
    intro: String,
    intro_key: String,
}

#[derive(Serialize)]
struct ScpStopHookResult {
    awaiting: usize,
    forced: bool,
    nudge: Vec<ScpReplyReminder>,
    nudge_more: usize,
    directives: Vec<ScpEnvelope>,
    directive_seqs: Vec<i64>,
    workers: usize,
    worker_unread: usize,
    pushes_left: u64,
    prompts: u64,
}

#[derive(Serialize)]
struct ScpReplyReminder {
    seq: i64,
    from: String,
    id: String,
    unread: bool,
}

pub(crate) async fn inject(
    call @ ScpCallContext { broker, connection, me, mode }: &ScpCallContext<'_>,
    params: ScpInjectParams,
) -> ScpResult<ScpInjectResult> {
    let deadline = params.wait_s.deadline();
    let mut deliveries = unread_deliveries(call)?;
    while !deliveries.iter().any(|one| is_offerable(broker, one))
        && broker.wait_for_change(connection, deadline).await
    {
        deliveries = unread_deliveries(call)?;
    }
    let offerable_deliveries: Vec<&ScpDelivery> =
        deliveries.iter().filter(|one| is_offerable(broker, one)).collect();
    let message_limit = if params.stop || params.count { 0 } else { INJECT_MESSAGES };
    let offer = offer(
        call,
        &offerable_deliveries,
        message_limit,
        broker.options.protocol.max_inject_bytes(),
    )
    .await?;
    let mut injection =
        ScpInjectResult { offer, unread: deliveries.len(), block: false, intro: None, stop: None };
    if *mode == ScpConnectionMode::ForeignHook {
        return Ok(injection);
    }
    injection.intro = build_worker_intro(broker, me)?;
    if params.stop {
        let stop_result = find_stop_blockers(call, &params, &deliveries).await?;
        injection.block = stop_result.forced
            || !stop_result.nudge.is_empty()
            || !stop_result.directives.is_empty();
        injection.offer.hold = reserve_deliveries(call, stop_result.directive_seqs.clone());
        injection.stop = Some(stop_result);
    }
    Ok(injection)
}

fn build_worker_intro(
    broker: &ScpBroker,
    row: &ScpParticipant,
) -> ScpResult<Option<ScpWorkerIntro>> {
    if row.budgets.is_introduced {
        return Ok(None);
    }
    let grant = row.grant.as_ref().map(|id| broker.db.grant(id)).transpose()?.flatten();
    Ok(grant.and_then(|grant| {
        Some(ScpWorkerIntro {
            intro: broker.endpoint(&grant.issuer).ok()?.address(),
            intro_key: grant.steer_key?,
        })
    }))
}

/// Finds what keeps an agent from stopping: a required reply, an unanswered question that it was
/// never reminded of, or a late instruction from its parent.
async fn find_stop_blockers(
    call @ ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    params: &ScpInjectParams,
    unread: &[ScpDelivery],
) -> ScpResult<ScpStopHookResult> {
    let candidates = broker.db.stop_candidates(&me.id)?;
    let requests = candidates
        .iter()
        .filter(|one| one.head.kind == ScpMessageKind::Request && !one.is_answered);
    let (required, optional): (Vec<_>, Vec<_>) =
        requests.partition(|one| one.head.require_reply.is_some());
    let to_reminder = |one: &ScpDelivery| ScpReplyReminder {
        seq: one.seq,
        from: one.head.from.address.clone(),
        id: one.head.id.clone(),
        unread: !one.is_acked,
    };
    let mut reminders = optional.into_iter().filter(|one| !one.is_nudged).map(to_reminder);

    let last_tool_at = broker.with_live_state(&me.id, |live| live.tool_at);
    let is_late = |one: &&ScpDelivery| {
        one.head.relation == Some(Kinship::Parent)
            && !one.is_restated
            && (!one.is_acked || one.injected_at.is_some_and(|at| at >= last_tool_at))
    };
    let directive_limit =
        if params.directives && me.budgets.directives < DIRECTIVE_HOLDS { INBOX_PAGE } else { 0 };
    let directives = offer(
        call,
        &candidates.iter().filter(is_late).collect::<Vec<_>>(),
        directive_limit,
        PUSH_BYTES,
    )
    .await?;

    let workers = ScpAwaitedWorkers::of(broker, me)?;
    Ok(ScpStopHookResult {
        awaiting: required.len(),
        forced: me.budgets.stops < STOP_BLOCKS
            && (!required.is_empty() || (params.hold_unread && !unread.is_empty())),
        nudge: reminders.by_ref().take(NUDGES).collect(),
        nudge_more: reminders.count(),
        directives: directives.messages,
        directive_seqs: directives.offered,
        workers: workers.live_grants().count(),
        worker_unread: unread.iter().filter(|one| workers.is_sender_of(one)).count(),
        pushes_left: PUSHES.saturating_sub(me.budgets.pushes),
        prompts: me.budgets.prompts,
    })
}

#[derive(Deserialize)]
pub(crate) struct ScpInjectedParams {
    seqs: ScpSequenceNumbers,
    hold: Option<String>,
    #[serde(default)]
    read: ScpSequenceNumbers,
    #[serde(default)]
    nudged: ScpSequenceNumbers,
    #[serde(default)]
    restated: ScpSequenceNumbers,
    #[serde(default)]
    stop: bool,
    #[serde(default)]
    push: bool,
    #[serde(default)]
    preamble: bool,
    #[serde(default)]
    intro: bool,
}

#[derive(Serialize)]
pub(crate) struct ScpInjectedResult {
    injected: usize,
}

pub(crate) async fn injected(
    call @ ScpCallContext { broker, me, mode, .. }: &ScpCallContext<'_>,
    params: ScpInjectedParams,
) -> ScpResult<ScpInjectedResult> {
    if *mode == ScpConnectionMode::ForeignHook {
        return Ok(ScpInjectedResult { injected: 0 });
    }
    let seqs = confirmable_seqs(call, params.hold.as_deref(), &params.seqs);
    let read_seqs = confirmable_seqs(call, params.hold.as_deref(), &params.read);
    let restated = confirmable_seqs(call, params.hold.as_deref(), &params.restated);

    inbox::report_stage(broker, me, &seqs, AckStage::HandedToAgent).await?;
    let injected = inbox::mark_stage(broker, me, &seqs, ScpDeliveryStage::Injected(wall()))?;
    inbox::acknowledge(broker, me, &[&read_seqs[..], &restated[..]].concat()).await?;
    inbox::mark_stage(broker, me, &params.nudged, ScpDeliveryStage::Nudged)?;
    let restated = inbox::mark_stage(broker, me, &restated, ScpDeliveryStage::Restated)?;
    broker.offers.borrow_mut().retain(|seq, _| injected == 0 || !seqs.contains(seq));
    if params.push {
        push::start_push_delay(broker, me, &seqs)?;
    }

    let previous_counters = broker.endpoint(&me.id)?.budgets;
    let counters = ScpHookCounters {
        stops: previous_counters.stops + u64::from(params.stop),
        directives: previous_counters.directives + u64::from(restated > 0),
        pushes: previous_counters.pushes + u64::from(params.push),
        is_briefed: previous_counters.is_briefed || params.preamble,
        is_introduced: previous_counters.is_introduced || params.intro,
        ..previous_counters
    };
    if counters != previous_counters {
        broker.update_endpoint(&me.id, |row| row.budgets = counters)?;
    }
    Ok(ScpInjectedResult { injected })
}
