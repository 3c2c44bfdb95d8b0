//! Tracks a sent message: waits for its reply, and reports its receipts.

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::stage::Stage;
use messaging_ipc::call as ipc;
use messaging_ipc::params::inbox::ReadItem;
use messaging_ipc::results::inbox::ItemRead;
use messaging_ipc::scalars::True;
use messaging_ipc::shapes::{StageAt, WorkState};
use messaging_runtime::clock::wall;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::broker::{Broker, Presence};
use crate::envelope::{Envelope, MessageKind};
use crate::error::{Error, Result};
use crate::methods::Call;
use crate::params::{ById, Wait};
use crate::protocol::Timestamp;
use crate::store::{Delivery, Endpoint, Sent};
use crate::{delivery, inbox, send};

/// How long a recipient is offline before it counts as gone, in ms.
const GONE_AFTER_MS: u64 = 10_000;

#[derive(Serialize)]
#[serde(untagged)]
enum Answer {
    Reply {
        reply: Box<Envelope>,
    },
    Expired {
        expired: True,
    },
    Pending {
        pending: True,
        #[serde(skip_serializing_if = "Option::is_none")]
        ended: Option<Vec<Ended>>,
    },
    Held {
        held: Held,
    },
}

#[derive(Serialize)]
struct Ended {
    address: String,
    state: Option<WorkState>,
}

#[derive(Serialize)]
struct Held {
    hold_id: Ulid,
    side: &'static str,
}

#[derive(Serialize)]
pub(crate) struct Asked<Request> {
    #[serde(flatten)]
    request: Request,
    #[serde(flatten)]
    answer: Answer,
}

pub(crate) async fn ask(call: &Call<'_>, params: send::Params) -> Result<Asked<send::Outcome>> {
    let until = params.wait_s.unwrap_or_else(Wait::longest).deadline();
    let request = send::post(call, params, true).await?;
    Ok(Asked { answer: wait(call, &request.id, until, true).await?, request })
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Resume {
    id: String,
    #[serde(skip_serializing)]
    wait_s: Option<Wait>,
}

pub(crate) async fn resume(call: &Call<'_>, request: Resume) -> Result<Asked<Resume>> {
    let until = request.wait_s.unwrap_or_else(Wait::longest).deadline();
    Ok(Asked { answer: wait(call, &request.id, until, false).await?, request })
}

/// The delivery progress of one recipient's copy of a message.
pub(crate) struct Progress {
    pub(crate) stage: Stage,
    pub(crate) code: Option<Code>,
    history: Vec<StageAt>,
}

pub(crate) async fn progress(broker: &Broker, sender: &Endpoint, sent: &Sent) -> Result<Progress> {
    match broker
        .call::<ipc::ItemRead>(&ReadItem { key: sender.key.clone(), id: sent.envelope })
        .await?
    {
        ItemRead::Sent { stage, code, history, .. } => Ok(Progress { stage, code, history }),
        // A message to the sender itself.
        ItemRead::Received { item, .. } => {
            Ok(Progress { stage: item.stage.into(), code: None, history: Vec::new() })
        }
    }
}

/// Waits for the outcome of a request. With `returns_held`, it also returns if the request is
/// waiting for the other person's approval.
async fn wait(
    Call { broker, connection, me, .. }: &Call<'_>,
    id: &str,
    until: Instant,
    returns_held: bool,
) -> Result<Answer> {
    loop {
        let copies = broker.db.copies(&me.id, id)?;
        let mut held = None;
        for sent in copies.iter().filter(|sent| sent.is_pending) {
            let Progress { stage, code, .. } = progress(broker, me, sent).await?;
            match stage {
                Stage::Held => held = Some(Held { hold_id: sent.envelope, side: "ingress" }),
                Stage::Rejected | Stage::Expired => {
                    delivery::advanced(broker, sent.clone(), stage, code)?
                }
                _ => {}
            }
        }

        let answers = broker.db.answers(copies.first().ok_or_else(Error::no_message)?)?;
        let refusals = answers.iter().filter(|one| one.notice.is_some()).count();
        let is_reply = |one: &Delivery| {
            one.head.kind == MessageKind::Reply
                && copies.iter().any(|sent| sent.address == one.head.from.address)
        };
        if let Some(reply) =
            inbox::read(broker, me, answers.into_iter().find(is_reply)).await?.pop()
        {
            inbox::acknowledge(broker, me, reply.seq.as_slice()).await?;
            return Ok(Answer::Reply { reply: Box::new(reply) });
        }

        if refusals == copies.len() || copies.iter().all(|sent| sent.expires <= wall()) {
            return Ok(Answer::Expired { expired: True });
        }
        let ended: Option<Vec<Ended>> = copies.iter().map(|sent| ended(broker, sent)).collect();
        if ended.is_some() {
            return Ok(Answer::Pending { pending: True, ended });
        }

        if (returns_held && held.is_some()) || !broker.wait(connection, until).await {
            return Ok(held.map_or(Answer::Pending { pending: True, ended: None }, |held| {
                Answer::Held { held }
            }));
        }
    }
}

/// Describes a copy's recipient, if that is an endpoint that has gone.
fn ended(broker: &Broker, sent: &Sent) -> Option<Ended> {
    let row = broker.endpoint(&broker.db.delivered(sent).ok()??.endpoint).ok()?;
    let is_done = row.is_gone || (row.is_subagent() && row.hook_at.is_none());
    let has_left =
        broker.presence(&row) == Presence::Offline && wall().since(row.last_seen) >= GONE_AFTER_MS;
    (is_done || has_left)
        .then(|| Ended { address: sent.address.clone(), state: is_done.then_some(WorkState::Done) })
}

#[derive(Serialize)]
pub(crate) struct Receipts {
    id: String,
    thread: String,
    recipients: Vec<Receipt>,
}

#[derive(Serialize)]
struct Receipt {
    address: String,
    read_at: Option<Timestamp>,
    shown_at: Option<Timestamp>,
}

pub(crate) async fn receipts(
    Call { broker, me, .. }: &Call<'_>,
    ById { id }: ById,
) -> Result<Receipts> {
    let copies = broker.db.copies(&me.id, &id)?;
    let thread = copies.first().ok_or_else(Error::no_message)?.thread.clone();
    let mut recipients = Vec::new();
    for sent in copies {
        let history = progress(broker, me, &sent).await?.history;
        let reached = |stages: &[Stage]| {
            history.iter().find(|step| stages.contains(&step.stage)).map(|step| Timestamp(step.at))
        };
        recipients.push(Receipt {
            address: sent.address,
            read_at: reached(&[Stage::Read, Stage::Replied]),
            shown_at: reached(&[Stage::HandedToAgent]),
        });
    }
    Ok(Receipts { id, thread, recipients })
}
