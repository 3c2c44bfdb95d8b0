//! Discovery: lists, statuses and snapshots.

use std::collections::BTreeMap;

use messaging_core::peer_text::PeerText;
use messaging_ipc::call as ipc;
use messaging_ipc::methods::peek::SetNote;
use messaging_ipc::scalars::Str;
use messaging_ipc::shapes::WorkState;
use messaging_runtime::clock::wall;
use serde::{Deserialize, Serialize};

use crate::activity::ScpActivity;
use crate::broker::{ScpBrokerInfo, ScpPresence};
use crate::error::{ScpError, ScpResult};
use crate::hello::ScpConnectionMode;
use crate::limits::{DAY_S, NOTE_CHARS};
use crate::methods::ScpCallContext;
use crate::params::{ScpEmptyParams, one_line};
use crate::protocol::ScpTimestamp;
use crate::reach::ScpAgentTreeNode;
use crate::send;
use crate::store::ScpParticipant;
use crate::view::{self, ScpAgentStatus, ScpEndpointKind, ScpEndpointView, ScpPeer, ScpPeerList};
use crate::watch::{self, ScpWatchEvent};

pub(crate) async fn whoami(
    call: &ScpCallContext<'_>,
    _: ScpEmptyParams,
) -> ScpResult<ScpEndpointView> {
    view::fetch(call.broker, &call.me.id).await
}

#[derive(Deserialize)]
pub(crate) struct ScpSetStatusParams {
    state: Option<WorkState>,
    note: Option<String>,
}

pub(crate) async fn status(
    ScpCallContext { broker, me, mode, .. }: &ScpCallContext<'_>,
    params: ScpSetStatusParams,
) -> ScpResult<ScpEndpointView> {
    let note = params.note.map(|note| one_line("note", &note, NOTE_CHARS)).transpose()?;
    if *mode == ScpConnectionMode::ForeignHook {
        return view::fetch(broker, &me.id).await;
    }
    let state = params.state.or(note.is_none().then_some(WorkState::Working));
    let now = note.as_deref().and_then(Str::cut);
    broker
        .call::<ipc::SessionNote>(&SetNote { key: me.key.clone(), title: None, state, now })
        .await?;
    if me.is_subagent() && state == Some(WorkState::Done) {
        broker.update_endpoint(&me.id, |row| row.hook_at = None)?;
    }
    let view = view::fetch(broker, &me.id).await?;
    let event = ScpWatchEvent::Status { endpoint: &view.address, status: &view.status };
    watch::notify(broker, me, &event).await;
    broker.wake_waiters();
    Ok(view)
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ScpEndpointFilter {
    all: bool,
    contacts: bool,
    harness: Option<String>,
    kind: Option<ScpEndpointKind>,
    presence: Option<ScpPresence>,
    /// How many rows of activity a snapshot has.
    activity: Option<usize>,
}

impl ScpEndpointFilter {
    fn matches(&self, ScpPeer { node, view, .. }: &ScpPeer) -> bool {
        let is_recent = view.presence != ScpPresence::Offline
            || view.last_seen.is_none_or(|seen| wall().since(seen.0) < DAY_S * 1_000);
        node.address.is_own()
            && (self.all || is_recent)
            && (self.harness.is_none() || self.harness == view.harness)
            && self.kind.is_none_or(|kind| kind == view.kind)
            && self.presence.is_none_or(|presence| presence == view.presence)
    }

    fn matching_views(
        &self,
        fleet: &ScpPeerList,
        viewer: &ScpParticipant,
    ) -> ScpResult<Vec<ScpEndpointView>> {
        Ok(fleet
            .visible_to(viewer)?
            .filter(|peer| self.matches(peer))
            .map(|peer| peer.view.clone())
            .collect())
    }
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ScpEndpointListing {
    Endpoints(Vec<ScpEndpointView>),
    Contacts(Vec<ScpContact>),
    Peers(Vec<ScpPeerView>),
}

#[derive(Serialize)]
pub(crate) struct ScpContact {
    address: String,
    harness: Option<String>,
    presence: ScpPresence,
}

#[derive(Serialize)]
pub(crate) struct ScpPeerView {
    address: String,
    kind: ScpEndpointKind,
    presence: ScpPresence,
    title: Option<PeerText>,
    status: Option<ScpAgentStatus>,
    reason: &'static str,
}

pub(crate) async fn list(
    ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    filter: ScpEndpointFilter,
) -> ScpResult<ScpEndpointListing> {
    let peer_list = ScpPeerList::fetch(broker).await?;
    if !filter.contacts {
        return filter.matching_views(&peer_list, me).map(ScpEndpointListing::Endpoints);
    }
    let external_agents = peer_list
        .visible_to(me)?
        .filter(|peer| !peer.node.address.is_own() && !peer.node.address.is_human());
    let to_contact = |peer: &ScpPeer| {
        let ScpEndpointView { address, harness, presence, .. } = peer.view.clone();
        ScpContact { address, harness, presence }
    };
    Ok(ScpEndpointListing::Contacts(external_agents.map(to_contact).collect()))
}

pub(crate) async fn peers(
    ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    _: ScpEmptyParams,
) -> ScpResult<ScpEndpointListing> {
    let peer_list = ScpPeerList::fetch(broker).await?;
    let viewer = peer_list.node(&me.handle)?;
    let own_peers = peer_list.visible_to(me)?.filter(|peer| {
        peer.node.address.is_own() && peer.view.id != me.id && peer_list.reaches(viewer, &peer.node)
    });
    let describe = |peer: &ScpPeer| {
        let ScpEndpointView { address, kind, presence, title, status, .. } = peer.view.clone();
        ScpPeerView {
            address,
            kind,
            presence,
            title,
            status,
            reason: viewer.decide_reach(&peer.node).reason(),
        }
    };
    Ok(ScpEndpointListing::Peers(own_peers.map(describe).collect()))
}

#[derive(Serialize)]
pub(crate) struct ScpWatchSnapshot {
    endpoints: Vec<ScpEndpointView>,
    activity: Vec<ScpActivity>,
    unread: BTreeMap<String, usize>,
    broker: ScpBrokerInfo,
}

pub(crate) async fn snapshot(
    ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    filter: ScpEndpointFilter,
) -> ScpResult<ScpWatchSnapshot> {
    let endpoints = filter.matching_views(&ScpPeerList::fetch(broker).await?, me)?;
    let mut unread = BTreeMap::new();
    for view in &endpoints {
        unread.insert(view.address.clone(), broker.db.unread_deliveries(&view.id)?.len());
    }
    let all_activity = broker.activity.borrow();
    let visible_activity =
        all_activity.iter().rev().filter(|row| unread.contains_key(&row.endpoint));
    let activity = visible_activity.take(filter.activity.unwrap_or(200)).cloned().collect();
    Ok(ScpWatchSnapshot { endpoints, activity, unread, broker: broker.about.clone() })
}

pub(crate) async fn watch(
    call: &ScpCallContext<'_>,
    filter: ScpEndpointFilter,
) -> ScpResult<ScpWatchSnapshot> {
    let snapshot = snapshot(call, filter).await?;
    watch::add_watcher(call.broker, call.connection).await?;
    Ok(snapshot)
}

#[derive(Deserialize)]
pub(crate) struct ScpSenderAndRecipient {
    from: String,
    to: String,
}

impl ScpSenderAndRecipient {
    /// Finds a sender and a recipient. The caller must see both, and be or control one of them.
    pub(crate) async fn resolve(
        &self,
        ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    ) -> ScpResult<(ScpAgentTreeNode, ScpAgentTreeNode, ScpPeerList)> {
        let peer_list = ScpPeerList::fetch(broker).await?;
        let viewer = peer_list.caller_node(me)?;
        // A refusal by the policy is no secret, so it hides nobody here.
        let find = |address| {
            let node = peer_list.peer_at(&broker.parse_address(address)?).map(|peer| &peer.node);
            node.filter(|node| {
                peer_list.sees(&viewer, node)
                    || (viewer.reaches(node) && peer_list.list_refusal(&viewer, node).is_none())
            })
            .ok_or_else(ScpError::not_found)
        };
        let from = find(&self.from)?;
        let to = find(&self.to)?;

        let is_under_caller = |node: &ScpAgentTreeNode| {
            node.address.local_name() == Some(&me.handle)
                || node.is_below(me)
                || peer_list.is_admin_of(&viewer, node)
        };
        if !from.address.is_local() || !(is_under_caller(from) || is_under_caller(to)) {
            return Err(ScpError::not_found());
        }
        Ok((from.clone(), to.clone(), peer_list))
    }
}

#[derive(Serialize)]
pub(crate) struct ScpReachExplanation {
    allowed: bool,
    reasons: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pair: Option<ScpPairPause>,
}

#[derive(Serialize)]
struct ScpPairPause {
    paused_until: ScpTimestamp,
}

pub(crate) async fn explain_reach(
    call: &ScpCallContext<'_>,
    pair: ScpSenderAndRecipient,
) -> ScpResult<ScpReachExplanation> {
    let (from, to, fleet) = pair.resolve(call).await?;
    let verdict = from.decide_reach(&to);
    let guard_error = match call.broker.endpoint_at(&from.address) {
        Some(sender) if send::has_no_hop_left(call.broker, &sender) => {
            Some(send::loop_guard_error())
        }
        Some(sender) => send::predict_refusal(call.broker, &sender, &to.address, None).await?,
        None => None,
    };
    let retry_delay = guard_error.as_ref().and_then(|error| error.retry_after);
    let pair_pause = retry_delay
        .map(|seconds| ScpPairPause { paused_until: ScpTimestamp(wall().plus(seconds * 1_000)) });

    let list_refusal = fleet.list_refusal(&from, &to);
    let policy_refusal = call.broker.policy.refusal(&fleet, &from, &to);
    let allowed = verdict.allows()
        && list_refusal.is_none()
        && policy_refusal.is_none()
        && guard_error.is_none();

    let mut reasons = vec![list_refusal.unwrap_or_else(|| verdict.reason().to_owned())];
    if allowed && !to.address.is_own() {
        reasons.push("the other person's consent decides on arrival".to_owned());
    }
    reasons.extend(policy_refusal);
    reasons.extend(guard_error.map(|error| error.message));
    Ok(ScpReachExplanation { allowed, pair: pair_pause, reasons })
}
