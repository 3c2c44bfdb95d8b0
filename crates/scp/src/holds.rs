//! Holds: mail and tasks that wait for the person's approval, because of the consent rules or the
//! judge (an optional message check).

use messaging_core::ids::Ulid;
use messaging_core::peer_text::PeerText;
use messaging_core::prefilter::Flag;
use messaging_ipc::call as ipc;
use messaging_ipc::params::Nothing;
use messaging_ipc::params::consent::{Answer, AnswerRequest, GetRequest};
use messaging_ipc::params::inbox::GetItem;
use messaging_ipc::shapes::{HeldAsk, RequestView};
use serde::{Deserialize, Serialize};

use crate::address::{self, Address};
use crate::audit::{Detail, Entry};
use crate::broker::Broker;
use crate::error::{Kind, Result};
use crate::methods::Call;
use crate::params::{ById, Unsupported};
use crate::protocol::{Timestamp, derived_id};
use crate::send::{Delivered, Outcome};
use crate::{delivery, policy};

#[derive(Serialize)]
pub(crate) struct Hold {
    id: Ulid,
    from: String,
    to: [String; 1],
    state: &'static str,
    created_at: Timestamp,
    expires_at: Timestamp,
    categories: Vec<Flag>,
    reason: PeerText,
    boundary: &'static str,
    source: &'static str,
    bytes: usize,
    by: Option<String>,
    resolved_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    body: Option<PeerText>,
}

impl Hold {
    fn of(broker: &Broker, held: HeldAsk) -> Result<Self> {
        Ok(Self {
            id: held.id,
            from: broker.show(&broker.link()?.device.address(held.person, held.label, held.agent)),
            to: [address::local(&held.to)],
            state: "held",
            created_at: Timestamp(held.held_at),
            expires_at: Timestamp(held.exp),
            categories: held.flags,
            source: if held.reason.is_some() { "model" } else { "prefilter" },
            reason: held.reason.unwrap_or_else(|| "the sender needs your approval".into()),
            boundary: "ingress",
            bytes: held.preview.as_untrusted().len(),
            by: None,
            resolved_at: None,
            body: None,
        })
    }
}

async fn all(broker: &Broker) -> Result<impl Iterator<Item = HeldAsk>> {
    let requests = broker.call::<ipc::RequestList>(&Nothing {}).await?.requests;
    Ok(requests.into_iter().filter_map(|request| match request {
        RequestView::Message(held) | RequestView::Task(held) => Some(held),
        RequestView::Contact { .. } | RequestView::Suggestion { .. } => None,
    }))
}

async fn find(broker: &Broker, id: &str) -> Result<HeldAsk> {
    all(broker)
        .await?
        .find(|held| held.id.as_str() == id)
        .ok_or_else(|| Kind::NotFound.error("no such hold"))
}

async fn answer(Call { broker, me, .. }: &Call<'_>, id: &str, answer: Answer) -> Result<HeldAsk> {
    let held = find(broker, id).await?;
    broker.call::<ipc::RequestAnswer>(&AnswerRequest { id: held.id, answer, all: false }).await?;
    broker.audit(
        &Entry::new(
            "judge_answered",
            me.address(),
            Detail { answer: Some(answer), ..Detail::default() },
        )
        .about(id),
    )?;
    Ok(held)
}

#[derive(Deserialize)]
pub(crate) struct Query {
    state: Option<String>,
}

#[derive(Serialize)]
pub(crate) struct Holds {
    holds: Vec<Hold>,
}

/// Lists the holds. The daemon does not keep holds that were answered.
pub(crate) async fn list(Call { broker, .. }: &Call<'_>, query: Query) -> Result<Holds> {
    let is_wanted = matches!(query.state.as_deref(), None | Some("held" | "all"));
    let held = all(broker).await?;
    if !is_wanted {
        return Ok(Holds { holds: Vec::new() });
    }
    Ok(Holds { holds: held.map(|held| Hold::of(broker, held)).collect::<Result<_>>()? })
}

pub(crate) async fn show(Call { broker, .. }: &Call<'_>, ById { id }: ById) -> Result<Hold> {
    let hold = Hold::of(broker, find(broker, &id).await?)?;
    let body = broker.call::<ipc::RequestGet>(&GetRequest { id: hold.id }).await?.text;
    Ok(Hold { body: Some(body), ..hold })
}

#[derive(Deserialize)]
pub(crate) struct Release {
    id: String,
    #[serde(default)]
    redacted: Unsupported,
}

pub(crate) async fn release(
    call @ Call { broker, .. }: &Call<'_>,
    params: Release,
) -> Result<Outcome> {
    params.redacted.refuse("redacted")?;
    policy::check(&broker.options)?;
    let held = answer(call, &params.id, Answer::Once).await?;
    let mut delivery = None;
    if let Some(row) = broker.named(&held.to)
        && let Ok(entry) = broker
            .call::<ipc::InboxGet>(&GetItem { key: row.key.clone(), id: held.id, message: false })
            .await
    {
        delivery::arrived(broker, &row, &entry.item).await?;
        delivery = broker.db.by_envelope(&row.id, &held.id)?;
    }
    let to = Address::Local(held.to);
    let seq = delivery.as_ref().map_or(0, |one| one.seq);
    let deliveries = vec![Delivered {
        endpoint: broker.id_of(&to)?,
        address: broker.show(&to),
        seq,
        offline: false,
        last_seen: None,
    }];
    let (id, thread, hop) = match delivery {
        Some(one) => (one.head.id, one.head.thread, one.head.hop),
        None => (derived_id("msg", held.held_at, held.id.as_str()), String::new(), 0),
    };
    Ok(Outcome { id, thread, hop, deliveries, duplicate: None, warnings: Vec::new() })
}

pub(crate) async fn refuse(call: &Call<'_>, ById { id }: ById) -> Result<Hold> {
    let hold = Hold::of(call.broker, answer(call, &id, Answer::Decline).await?)?;
    Ok(Hold {
        state: "refused",
        by: Some(call.me.address()),
        resolved_at: Some(Timestamp::now()),
        ..hold
    })
}
