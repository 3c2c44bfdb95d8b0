//! Holds: mail and tasks that wait for the person's approval, because of the consent rules or the
//! judge (an optional message check).

use messaging_core::ids::{Address, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::prefilter::Flag;
use messaging_ipc::call as ipc;
use messaging_ipc::methods::consent::{Answer, AnswerRequest, GetRequest};
use messaging_ipc::methods::inbox::{GetItem, OneSent};
use messaging_ipc::shapes::{HeldAsk, RequestView};
use serde::{Deserialize, Serialize};

use crate::address::ScpAddress;
use crate::audit::{ScpAuditDetail, ScpAuditEntry};
use crate::broker::ScpBroker;
use crate::delivery;
use crate::error::{ScpErrorKind, ScpResult};
use crate::methods::ScpCallContext;
use crate::params::ScpIdParams;
use crate::protocol::{ScpTimestamp, derived_id};
use crate::send::{ScpSendDelivery, ScpSendResult};
use crate::view::ScpPeerList;

#[derive(Serialize)]
pub(crate) struct ScpHeldMessage {
    id: Ulid,
    from: String,
    to: [String; 1],
    state: &'static str,
    created_at: ScpTimestamp,
    expires_at: ScpTimestamp,
    categories: Vec<Flag>,
    reason: PeerText,
    boundary: &'static str,
    source: &'static str,
    bytes: usize,
    by: Option<String>,
    resolved_at: Option<ScpTimestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    body: Option<PeerText>,
}

impl ScpHeldMessage {
    fn of(broker: &ScpBroker, held: HeldAsk, to: &ScpAddress) -> ScpResult<Self> {
        Ok(Self {
            id: held.id,
            from: broker.format_address(&broker.daemon_link()?.device.address(
                held.person.clone(),
                held.label.clone(),
                held.agent.clone(),
            )),
            to: [broker.format_address(to)],
            state: "held",
            created_at: ScpTimestamp(held.held_at),
            expires_at: ScpTimestamp(held.exp),
            categories: held.flags.clone(),
            source: if held.hold.judge.is_some() { "model" } else { "prefilter" },
            reason: held.reason.clone().unwrap_or_else(|| "the sender needs your approval".into()),
            boundary: side_of(to),
            bytes: held.preview.as_untrusted().len(),
            by: None,
            resolved_at: None,
            body: None,
        })
    }
}

/// Names a hold in the result of a send.
#[derive(Serialize)]
pub(crate) struct ScpHoldRef {
    pub(crate) hold_id: Ulid,
    pub(crate) side: &'static str,
}

impl ScpHoldRef {
    /// Returns the hold of a sent message, if it waits for this device's person.
    pub(crate) async fn fetch(broker: &ScpBroker, hold_id: Ulid) -> Option<Self> {
        let to = fetch_own_holds_recipient(broker, hold_id).await?;
        Some(Self { hold_id, side: side_of(&to) })
    }
}

fn side_of(to: &ScpAddress) -> &'static str {
    if to.is_local() { "ingress" } else { "egress" }
}

/// Returns the recipient of a message that this device both sent and holds.
async fn fetch_own_holds_recipient(broker: &ScpBroker, id: Ulid) -> Option<ScpAddress> {
    let state = broker.call::<messaging_ipc::call::OutboxStatus>(&OneSent { id }).await.ok()?;
    let to = Address::parse(state.held_for?.as_str()).ok()?;
    Some(broker.daemon_link().ok()?.device.address(to.person, to.label?, to.session))
}

async fn fetch_recipient(broker: &ScpBroker, held: &HeldAsk) -> ScpAddress {
    fetch_own_holds_recipient(broker, held.id)
        .await
        .unwrap_or_else(|| ScpAddress::Local(held.to.clone()))
}

async fn fetch_held_requests(broker: &ScpBroker) -> ScpResult<impl Iterator<Item = HeldAsk>> {
    let requests = broker.call::<ipc::RequestList>(&Default::default()).await?.requests;
    Ok(requests.into_iter().filter_map(|request| match request {
        RequestView::Message(held) | RequestView::Task(held) => Some(held),
        RequestView::Contact { .. } | RequestView::Suggestion { .. } => None,
    }))
}

/// Returns a hold and its recipient.
async fn find(broker: &ScpBroker, id: &str) -> ScpResult<(HeldAsk, ScpAddress)> {
    let held = fetch_held_requests(broker).await?.find(|held| held.id.as_str() == id);
    let held = held.ok_or_else(|| ScpErrorKind::NotFound.error("no such hold"))?;
    let to = fetch_recipient(broker, &held).await;
    Ok((held, to))
}

async fn answer(
    ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    id: Ulid,
    answer: Answer,
    is_redacted: bool,
) -> ScpResult<()> {
    let params = AnswerRequest { redacted: is_redacted, ..AnswerRequest::new(id, answer) };
    let answered = broker.call::<messaging_ipc::call::RequestAnswer>(&params).await?;

    broker.audit(
        &ScpAuditEntry::new(
            "judge_answered",
            me.address(),
            ScpAuditDetail { answer: Some(answer), ..ScpAuditDetail::default() },
        )
        .with_reference(id.as_str()),
    )?;
    match answered.undelivered.get(&id) {
        Some(code) => Err(ScpErrorKind::NotFound
            .error(format!("the hold has ended, but its message was not delivered: {code}"))),
        None => Ok(()),
    }
}

#[derive(Deserialize)]
pub(crate) struct ScpHoldQuery {
    state: Option<String>,
}

#[derive(Serialize)]
pub(crate) struct ScpHeldMessageList {
    holds: Vec<ScpHeldMessage>,
}

/// Lists the holds. The daemon does not keep holds that were answered.
pub(crate) async fn list(
    ScpCallContext { broker, .. }: &ScpCallContext<'_>,
    query: ScpHoldQuery,
) -> ScpResult<ScpHeldMessageList> {
    let includes_held = matches!(query.state.as_deref(), None | Some("held" | "all"));
    if !includes_held {
        return Ok(ScpHeldMessageList { holds: Vec::new() });
    }

    let mut holds = Vec::new();
    for held in fetch_held_requests(broker).await? {
        let to = fetch_recipient(broker, &held).await;
        holds.push(ScpHeldMessage::of(broker, held, &to)?);
    }
    Ok(ScpHeldMessageList { holds })
}

pub(crate) async fn show(
    ScpCallContext { broker, .. }: &ScpCallContext<'_>,
    ScpIdParams { id }: ScpIdParams,
) -> ScpResult<ScpHeldMessage> {
    let (held, to) = find(broker, &id).await?;
    let hold = ScpHeldMessage::of(broker, held, &to)?;
    let body = broker.call::<ipc::RequestGet>(&GetRequest { id: hold.id }).await?.text;
    Ok(ScpHeldMessage { body: Some(body), ..hold })
}

#[derive(Deserialize)]
pub(crate) struct ScpHoldReleaseParams {
    id: String,
    #[serde(default)]
    redacted: bool,
}

pub(crate) async fn release(
    call @ ScpCallContext { broker, .. }: &ScpCallContext<'_>,
    params: ScpHoldReleaseParams,
) -> ScpResult<ScpSendResult> {
    broker.policy.check()?;
    let (held_request, to) = find(broker, &params.id).await?;
    let fleet = ScpPeerList::fetch(broker).await?;
    let from = fleet.device.address(
        held_request.person.clone(),
        held_request.label.clone(),
        held_request.agent.clone(),
    );
    if [&from, &to].iter().any(|end| broker.endpoint_at(end).is_some_and(|row| !row.is_human())) {
        // The lists are checked on arrival, when it is known whether this is a reply.
        fleet.check_rules(&fleet.node_or_unlisted(&from), &fleet.node_or_unlisted(&to), true)?;
    }
    answer(call, held_request.id, Answer::Once, params.redacted).await?;

    let mut delivery = None;
    if let Some(row) = broker.endpoint_at(&to)
        && let Ok(entry) = broker
            .call::<ipc::InboxGet>(&GetItem {
                key: row.key.clone(),
                id: held_request.id,
                message: false,
            })
            .await
    {
        delivery::record_arrival(broker, &row, &entry.item).await?;
        delivery = broker.db.delivery_by_envelope(&row.id, &held_request.id)?;
        if delivery.is_none() {
            return Err(ScpErrorKind::ScopeRefused
                .error("the recipient's rules refused the message; its sender was told"));
        }
    }
    let seq = delivery.as_ref().map_or(0, |one| one.seq);
    let deliveries = vec![ScpSendDelivery {
        endpoint: broker.id_of(&to)?,
        address: broker.format_address(&to),
        seq,
        offline: false,
        last_seen: None,
    }];
    let (id, thread, hop) = match delivery {
        Some(one) => (one.head.id, one.head.thread, one.head.hop),
        None => {
            (derived_id("msg", held_request.held_at, held_request.id.as_str()), String::new(), 0)
        }
    };
    Ok(ScpSendResult {
        id,
        thread,
        hop,
        deliveries,
        duplicate: None,
        held: None,
        warnings: Vec::new(),
    })
}

pub(crate) async fn refuse(
    call: &ScpCallContext<'_>,
    ScpIdParams { id }: ScpIdParams,
) -> ScpResult<ScpHeldMessage> {
    let (held, to) = find(call.broker, &id).await?;
    answer(call, held.id, Answer::Decline, false).await?;

    let hold = ScpHeldMessage::of(call.broker, held, &to)?;
    Ok(ScpHeldMessage {
        state: "refused",
        by: Some(call.me.address()),
        resolved_at: Some(ScpTimestamp::now()),
        ..hold
    })
}
