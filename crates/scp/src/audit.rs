//! The audit log: sends, grants, changes of scope, peeks and refusals, without any body.

use std::collections::HashSet;

use messaging_ipc::methods::consent::Answer;
use serde::{Deserialize, Serialize};

use crate::broker::ScpBroker;
use crate::envelope::ScpMessageKind;
use crate::error::{ScpError, ScpResult};
use crate::methods::ScpCallContext;
use crate::protocol::ScpTimestamp;
use crate::store::ScpParticipant;
use crate::view::ScpPeerList;

#[derive(Serialize, Deserialize)]
pub(crate) struct ScpAuditEntry {
    /// The database assigns it.
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<i64>,
    pub(crate) at: ScpTimestamp,
    event: String,
    /// An address, or `None` for a client that is not bound to an endpoint.
    endpoint: Option<String>,
    /// The id of a message or a hold.
    #[serde(rename = "ref")]
    reference: Option<String>,
    pub(crate) detail: ScpAuditDetail,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct ScpAuditDetail {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) to: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) by: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kind: Option<ScpMessageKind>,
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
    /// The unread deliveries that a name's new holder did not get.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) dropped: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) method: Option<String>,
}

impl ScpAuditDetail {
    pub(crate) fn by_actor(actor: &ScpParticipant) -> Self {
        Self { by: Some(actor.address()), ..Self::default() }
    }
}

impl ScpAuditEntry {
    pub(crate) fn new(
        event: &str,
        endpoint: impl Into<Option<String>>,
        detail: ScpAuditDetail,
    ) -> Self {
        Self {
            id: None,
            at: ScpTimestamp::now(),
            event: event.to_owned(),
            endpoint: endpoint.into(),
            reference: None,
            detail,
        }
    }

    pub(crate) fn with_reference(self, reference: &str) -> Self {
        Self { reference: Some(reference.to_owned()), ..self }
    }

    /// Whether it names only addresses in `seen`.
    fn names_only_visible(&self, seen: &HashSet<&String>) -> bool {
        let named_addresses = [&self.endpoint, &self.detail.to, &self.detail.by];
        self.endpoint.is_some()
            && named_addresses.into_iter().flatten().all(|address| seen.contains(address))
    }
}

/// Records a call that a guard refused.
pub(crate) fn record_refusal(
    broker: &ScpBroker,
    caller: Option<ScpParticipant>,
    method: &str,
    error: &ScpError,
) {
    let Some(event) = error.kind.audit_event() else { return };
    let detail = ScpAuditDetail {
        to: error.recipient.clone(),
        method: Some(method.to_owned()),
        ..ScpAuditDetail::default()
    };
    // The client must get the refusal, also when the disk is full.
    let _ = broker.audit(&ScpAuditEntry::new(event, caller.map(|row| row.address()), detail));
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ScpAuditQuery {
    since: Option<i64>,
    limit: Option<usize>,
    scope: bool,
    judge: bool,
    peek: bool,
}

impl ScpAuditQuery {
    fn matches(&self, entry: &ScpAuditEntry) -> bool {
        let topics = [("scope", self.scope), ("judge", self.judge), ("peek", self.peek)];
        topics.iter().all(|(_, is_asked)| !is_asked)
            || topics.iter().any(|(prefix, is_asked)| *is_asked && entry.event.starts_with(prefix))
    }
}

#[derive(Serialize)]
pub(crate) struct ScpAuditLogPage {
    rows: Vec<ScpAuditEntry>,
}

/// Returns the rows that follow `since`, so that a reader can page; without it, the newest rows. Both come oldest first.
pub(crate) async fn log(
    ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    query: ScpAuditQuery,
) -> ScpResult<ScpAuditLogPage> {
    let peer_list = ScpPeerList::fetch(broker).await?;
    let visible_addresses = peer_list.visible_to(me)?.map(|peer| &peer.view.address).collect();
    let limit = query.limit.unwrap_or(200).min(1_000);
    let is_forward = query.since.is_some();
    let mut cursor = query.since.unwrap_or(i64::MAX);
    let mut rows = Vec::new();
    while rows.len() < limit {
        let page = broker.db.audit_page(cursor, is_forward)?;
        let Some(last) = page.last().and_then(|entry| entry.id) else { break };
        cursor = last;
        rows.extend(page.into_iter().filter(|entry| {
            query.matches(entry)
                && (me.is_at_terminal() || entry.names_only_visible(&visible_addresses))
        }));
    }
    rows.truncate(limit);
    rows.sort_by_key(|entry| entry.id);
    Ok(ScpAuditLogPage { rows })
}
