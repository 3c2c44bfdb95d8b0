//! The audit log: sends, grants, changes of scope, peeks and refusals, without any body.

use std::collections::HashSet;

use messaging_ipc::params::consent::Answer;
use serde::{Deserialize, Serialize};

use crate::broker::Broker;
use crate::envelope::MessageKind;
use crate::error::{Error, Result};
use crate::methods::Call;
use crate::protocol::Timestamp;
use crate::store::Endpoint;
use crate::view::Fleet;

#[derive(Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The database assigns it.
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<i64>,
    pub(crate) at: Timestamp,
    event: String,
    /// An address, or `None` for a client that is not bound to an endpoint.
    endpoint: Option<String>,
    /// The id of a message or a hold.
    #[serde(rename = "ref")]
    reference: Option<String>,
    pub(crate) detail: Detail,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Detail {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) to: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) by: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kind: Option<MessageKind>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hop: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) spawn: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) code: Option<u8>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) answer: Option<Answer>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) auth: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) turns: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) method: Option<String>,
}

impl Detail {
    pub(crate) fn by(actor: &Endpoint) -> Self {
        Self { by: Some(actor.address()), ..Self::default() }
    }
}

impl Entry {
    pub(crate) fn new(event: &str, endpoint: impl Into<Option<String>>, detail: Detail) -> Self {
        Self {
            id: None,
            at: Timestamp::now(),
            event: event.to_owned(),
            endpoint: endpoint.into(),
            reference: None,
            detail,
        }
    }

    pub(crate) fn about(self, reference: &str) -> Self {
        Self { reference: Some(reference.to_owned()), ..self }
    }

    /// Whether it names only addresses in `seen`.
    fn is_within(&self, seen: &HashSet<&String>) -> bool {
        let named = [&self.endpoint, &self.detail.to, &self.detail.by];
        self.endpoint.is_some() && named.into_iter().flatten().all(|address| seen.contains(address))
    }
}

/// Records a call that a guard refused.
pub(crate) fn refusal(broker: &Broker, caller: Option<Endpoint>, method: &str, error: &Error) {
    let Some(event) = error.kind.audit_event() else { return };
    let detail = Detail {
        to: error.recipient.clone(),
        method: Some(method.to_owned()),
        ..Detail::default()
    };
    // The client must get the refusal, also when the disk is full.
    let _ = broker.audit(&Entry::new(event, caller.map(|row| row.address()), detail));
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Query {
    since: Option<i64>,
    limit: Option<usize>,
    scope: bool,
    judge: bool,
    peek: bool,
}

impl Query {
    fn passes(&self, entry: &Entry) -> bool {
        let topics = [("scope", self.scope), ("judge", self.judge), ("peek", self.peek)];
        topics.iter().all(|(_, is_asked)| !is_asked)
            || topics.iter().any(|(prefix, is_asked)| *is_asked && entry.event.starts_with(prefix))
    }
}

#[derive(Serialize)]
pub(crate) struct Log {
    rows: Vec<Entry>,
}

/// Returns the rows that follow `since`, so that a reader can page; without it, the newest rows. Both come oldest first.
pub(crate) async fn log(Call { broker, me, .. }: &Call<'_>, query: Query) -> Result<Log> {
    let fleet = Fleet::fetch(broker).await?;
    let seen = fleet.seen_by(me)?.map(|peer| &peer.view.address).collect();
    let limit = query.limit.unwrap_or(200).min(1_000);
    let is_forward = query.since.is_some();
    let mut cursor = query.since.unwrap_or(i64::MAX);
    let mut rows = Vec::new();
    while rows.len() < limit {
        let page = broker.db.audit_page(cursor, is_forward)?;
        let Some(last) = page.last().and_then(|entry| entry.id) else { break };
        cursor = last;
        rows.extend(page.into_iter().filter(|entry| {
            query.passes(entry) && (me.is_at_terminal() || entry.is_within(&seen))
        }));
    }
    rows.truncate(limit);
    rows.sort_by_key(|entry| entry.id);
    Ok(Log { rows })
}
