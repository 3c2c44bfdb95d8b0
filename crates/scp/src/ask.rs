//! Tracks a sent message: waits for its reply, and reports its receipts.

use messaging_core::code::Code;
use messaging_core::stage::Stage;
use messaging_ipc::call as ipc;
use messaging_ipc::methods::inbox::{ItemRead, ReadItem};
use messaging_ipc::scalars::True;
use messaging_ipc::shapes::{StageAt, WorkState};
use messaging_runtime::clock::wall;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::broker::{ScpBroker, ScpPresence};
use crate::envelope::{ScpEnvelope, ScpMessageKind};
use crate::error::{ScpError, ScpResult};
use crate::holds::ScpHoldRef;
use crate::methods::ScpCallContext;
use crate::params::{ScpIdParams, ScpWaitSeconds};
use crate::protocol::ScpTimestamp;
use crate::store::{ScpDelivery, ScpParticipant, ScpSentCopy};
use crate::{delivery, inbox, send};

/// How long a recipient is offline before it counts as gone, in ms.
const GONE_AFTER_MS: u64 = 10_000;

#[derive(Serialize)]
#[serde(untagged)]
enum ScpAskOutcome {
    Reply {
        reply: Box<ScpEnvelope>,
    },
    Expired {
        expired: True,
    },
    Pending {
        pending: True,
        #[serde(skip_serializing_if = "Option::is_none")]
        ended: Option<Vec<ScpEndedRecipient>>,
    },
    Held {
        held: ScpHoldRef,
    },
}

#[derive(Serialize)]
struct ScpEndedRecipient {
    address: String,
    state: Option<WorkState>,
}

#[derive(Serialize)]
pub(crate) struct ScpAskResult<Request> {
    #[serde(flatten)]
    request: Request,
    #[serde(flatten)]
    answer: ScpAskOutcome,
}

pub(crate) async fn ask(
    call: &ScpCallContext<'_>,
    params: send::ScpSendParams,
) -> ScpResult<ScpAskResult<send::ScpSendResult>> {
    let deadline = params.wait_s.unwrap_or_else(ScpWaitSeconds::longest).deadline();
    let mut request = send::post(call, params, true).await?;
    if let Some(held) = request.held.take() {
        return Ok(ScpAskResult { request, answer: ScpAskOutcome::Held { held } });
    }
    Ok(ScpAskResult { answer: wait_for_outcome(call, &request.id, deadline, true).await?, request })
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ScpAskResumeParams {
    id: String,
    #[serde(skip_serializing)]
    wait_s: Option<ScpWaitSeconds>,
}

pub(crate) async fn resume(
    call: &ScpCallContext<'_>,
    request: ScpAskResumeParams,
) -> ScpResult<ScpAskResult<ScpAskResumeParams>> {
    let deadline = request.wait_s.unwrap_or_else(ScpWaitSeconds::longest).deadline();
    Ok(ScpAskResult {
        answer: wait_for_outcome(call, &request.id, deadline, false).await?,
        request,
    })
}

/// The delivery progress of one recipient's copy of a message.
pub(crate) struct ScpDeliveryProgress {
    pub(crate) stage: Stage,
    pub(crate) code: Option<Code>,
    history: Vec<StageAt>,
}

pub(crate) async fn fetch_delivery_progress(
    broker: &ScpBroker,
    sender: &ScpParticipant,
    sent: &ScpSentCopy,
) -> ScpResult<ScpDeliveryProgress> {
    match broker
        .call::<ipc::ItemRead>(&ReadItem { key: sender.key.clone(), id: sent.envelope })
        .await?
    {
        ItemRead::Sent { stage, code, history, .. } => {
            Ok(ScpDeliveryProgress { stage, code, history })
        }
        // A message to the sender itself.
        ItemRead::Received { item, .. } => {
            Ok(ScpDeliveryProgress { stage: item.stage.into(), code: None, history: Vec::new() })
        }
    }
}

/// Waits for the outcome of a request. With `returns_held`, it also returns if the request is
/// waiting for the other person's approval.
async fn wait_for_outcome(
    ScpCallContext { broker, connection, me, .. }: &ScpCallContext<'_>,
    id: &str,
    until: Instant,
    returns_held: bool,
) -> ScpResult<ScpAskOutcome> {
    loop {
        let copies = broker.db.sent_copies(&me.id, id)?;
        let mut held = None;
        for sent in copies.iter().filter(|sent| sent.is_pending) {
            let ScpDeliveryProgress { stage, code, .. } =
                fetch_delivery_progress(broker, me, sent).await?;
            match stage {
                Stage::Held => held = Some(ScpHoldRef { hold_id: sent.envelope, side: "ingress" }),
                Stage::Rejected | Stage::Expired => {
                    delivery::record_stage(broker, sent.clone(), stage, code)?
                }
                _ => {}
            }
        }

        let answers = broker.db.replies_to(copies.first().ok_or_else(ScpError::no_message)?)?;
        let refusal_count = answers.iter().filter(|one| one.notice.is_some()).count();
        let is_reply = |one: &ScpDelivery| {
            one.head.kind == ScpMessageKind::Reply
                && copies.iter().any(|sent| sent.address == one.head.from.address)
        };
        if let Some(reply) =
            inbox::read(broker, me, answers.into_iter().find(is_reply)).await?.pop()
        {
            inbox::acknowledge(broker, me, reply.seq.as_slice()).await?;
            return Ok(ScpAskOutcome::Reply { reply: Box::new(reply) });
        }

        if refusal_count == copies.len() || copies.iter().all(|sent| sent.expires <= wall()) {
            return Ok(ScpAskOutcome::Expired { expired: True });
        }
        let ended: Option<Vec<ScpEndedRecipient>> =
            copies.iter().map(|sent| ended_recipient(broker, sent)).collect();
        if ended.is_some() {
            return Ok(ScpAskOutcome::Pending { pending: True, ended });
        }

        if (returns_held && held.is_some()) || !broker.wait_for_change(connection, until).await {
            return Ok(held
                .map_or(ScpAskOutcome::Pending { pending: True, ended: None }, |held| {
                    ScpAskOutcome::Held { held }
                }));
        }
    }
}

/// Describes a copy's recipient, if that is an endpoint that has gone.
fn ended_recipient(broker: &ScpBroker, sent: &ScpSentCopy) -> Option<ScpEndedRecipient> {
    let row = broker.endpoint(&broker.db.delivery_of_copy(sent).ok()??.endpoint).ok()?;
    let is_done = row.is_gone || (row.is_subagent() && row.hook_at.is_none());
    let has_left = broker.presence(&row) == ScpPresence::Offline
        && wall().since(row.last_seen) >= GONE_AFTER_MS;
    (is_done || has_left).then(|| ScpEndedRecipient {
        address: sent.address.clone(),
        state: is_done.then_some(WorkState::Done),
    })
}

#[derive(Serialize)]
pub(crate) struct ScpMessageReceipts {
    id: String,
    thread: String,
    recipients: Vec<ScpRecipientReceipt>,
}

#[derive(Serialize)]
struct ScpRecipientReceipt {
    address: String,
    read_at: Option<ScpTimestamp>,
    shown_at: Option<ScpTimestamp>,
}

pub(crate) async fn receipts(
    ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    ScpIdParams { id }: ScpIdParams,
) -> ScpResult<ScpMessageReceipts> {
    let copies = broker.db.sent_copies(&me.id, &id)?;
    let thread = copies.first().ok_or_else(ScpError::no_message)?.thread.clone();
    let mut recipients = Vec::new();
    for sent in copies {
        let history = fetch_delivery_progress(broker, me, &sent).await?.history;
        let stage_time = |stages: &[Stage]| {
            history
                .iter()
                .find(|step| stages.contains(&step.stage))
                .map(|step| ScpTimestamp(step.at))
        };
        recipients.push(ScpRecipientReceipt {
            address: sent.address,
            read_at: stage_time(&[Stage::Read, Stage::Replied]),
            shown_at: stage_time(&[Stage::HandedToAgent]),
        });
    }
    Ok(ScpMessageReceipts { id, thread, recipients })
}
