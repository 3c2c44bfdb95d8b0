//! Discovery: lists, statuses and the notifications for watchers.

use std::collections::BTreeMap;
use std::rc::Rc;

use messaging_core::peer_text::PeerText;
use messaging_ipc::call as ipc;
use messaging_ipc::params::peek::SetNote;
use messaging_ipc::scalars::Str;
use messaging_ipc::shapes::WorkState;
use messaging_runtime::clock::wall;
use serde::{Deserialize, Serialize};

use crate::activity::{Activity, ActivityKind};
use crate::address::Address;
use crate::broker::{About, Broker, Presence};
use crate::envelope::MessageKind;
use crate::error::{Error, Result};
use crate::hello::Mode;
use crate::limits::{DAY_S, NOTE_CHARS};
use crate::methods::Call;
use crate::params::{Nothing, one_line};
use crate::protocol::Timestamp;
use crate::reach::Node;
use crate::store::Endpoint;
use crate::view::{self, EndpointKind, Fleet, Peer, Status, View};
use crate::{policy, send};

/// A change that is reported to watchers. It never includes a message body.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Event<'a> {
    Presence {
        endpoint: String,
        presence: Presence,
    },
    Status {
        endpoint: &'a str,
        status: &'a Option<Status>,
    },
    Activity {
        id: u64,
        endpoint: &'a str,
        kind: ActivityKind,
        tool: &'a Option<String>,
        summary: &'a Option<String>,
        agent: &'a Option<String>,
    },
    Message {
        id: &'a str,
        thread: &'a str,
        kind: MessageKind,
        from: &'a str,
        to: [&'a str; 1],
        hop: u64,
    },
    Lagged {
        queued_bytes: usize,
    },
}

#[derive(Serialize)]
pub(crate) struct Notification<'a> {
    at: Timestamp,
    #[serde(flatten)]
    event: &'a Event<'a>,
}

impl<'a> Notification<'a> {
    pub(crate) fn now(event: &'a Event<'a>) -> Self {
        Self { at: Timestamp::now(), event }
    }
}

/// Tells the watchers that may see `about`.
pub(crate) fn notify(broker: &Broker, about: &Endpoint, event: &Event<'_>) {
    notify_if(broker, event, |viewer| Node::of(broker, viewer).reaches(&Node::of(broker, about)));
}

/// Tells the watchers that see both ends of a message whose recipient is no endpoint of this server.
pub(crate) async fn notify_sent(broker: &Broker, from: &Endpoint, to: &Address, event: &Event<'_>) {
    if broker.watchers.borrow().is_empty() {
        return;
    }
    // The message is sent, so a failure here must not become the sender's error.
    let Ok(fleet) = Fleet::fetch(broker).await else { return };
    let Ok(from) = fleet.node(&from.handle) else { return };
    let to = fleet.at(to).map_or_else(|| Node::at(to.clone()), |peer| peer.node.clone());
    notify_if(broker, event, |viewer| {
        fleet.caller(viewer).is_ok_and(|viewer| viewer.reaches(from) && viewer.reaches(&to))
    });
}

fn notify_if(broker: &Broker, event: &Event<'_>, sees: impl Fn(&Endpoint) -> bool) {
    broker.watchers.borrow_mut().retain(|watcher| {
        let Some(watcher) = watcher.upgrade() else { return false };
        let viewer =
            watcher.binding.borrow().as_ref().and_then(|binding| binding.caller(broker).ok());
        !viewer.as_ref().is_some_and(&sees) || watcher.notify(event)
    });
}

pub(crate) async fn whoami(call: &Call<'_>, _: Nothing) -> Result<View> {
    view::fetch(call.broker, &call.me.id).await
}

#[derive(Deserialize)]
pub(crate) struct SetStatus {
    state: Option<WorkState>,
    note: Option<String>,
}

pub(crate) async fn status(
    Call { broker, me, mode, .. }: &Call<'_>,
    params: SetStatus,
) -> Result<View> {
    let note = params.note.map(|note| one_line("note", &note, NOTE_CHARS)).transpose()?;
    if *mode == Mode::ForeignHook {
        return view::fetch(broker, &me.id).await;
    }
    let state = params.state.or(note.is_none().then_some(WorkState::Working));
    let now = note.as_deref().and_then(Str::cut);
    broker
        .call::<ipc::SessionNote>(&SetNote { key: me.key.clone(), title: None, state, now })
        .await?;
    if me.is_subagent() && state == Some(WorkState::Done) {
        broker.update(&me.id, |row| row.hook_at = None)?;
    }
    let view = view::fetch(broker, &me.id).await?;
    notify(broker, me, &Event::Status { endpoint: &view.address, status: &view.status });
    broker.wake();
    Ok(view)
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Filter {
    all: bool,
    contacts: bool,
    harness: Option<String>,
    kind: Option<EndpointKind>,
    presence: Option<Presence>,
    /// How many rows of activity a snapshot has.
    activity: Option<usize>,
}

impl Filter {
    fn passes(&self, Peer { node, view }: &Peer) -> bool {
        let is_recent = view.presence != Presence::Offline
            || view.last_seen.is_none_or(|seen| wall().since(seen.0) < DAY_S * 1_000);
        node.address.is_own()
            && (self.all || is_recent)
            && (self.harness.is_none() || self.harness == view.harness)
            && self.kind.is_none_or(|kind| kind == view.kind)
            && self.presence.is_none_or(|presence| presence == view.presence)
    }

    fn views(&self, fleet: &Fleet, viewer: &Endpoint) -> Result<Vec<View>> {
        Ok(fleet
            .seen_by(viewer)?
            .filter(|peer| self.passes(peer))
            .map(|peer| peer.view.clone())
            .collect())
    }
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Listing {
    Endpoints(Vec<View>),
    Contacts(Vec<Contact>),
    Peers(Vec<PeerView>),
}

#[derive(Serialize)]
pub(crate) struct Contact {
    address: String,
    harness: Option<String>,
    presence: Presence,
}

#[derive(Serialize)]
pub(crate) struct PeerView {
    address: String,
    kind: EndpointKind,
    presence: Presence,
    title: Option<PeerText>,
    status: Option<Status>,
    reason: &'static str,
}

pub(crate) async fn list(Call { broker, me, .. }: &Call<'_>, filter: Filter) -> Result<Listing> {
    let fleet = Fleet::fetch(broker).await?;
    if !filter.contacts {
        return filter.views(&fleet, me).map(Listing::Endpoints);
    }
    let others = fleet
        .seen_by(me)?
        .filter(|peer| !peer.node.address.is_own() && !peer.node.address.is_human());
    let contact = |peer: &Peer| {
        let View { address, harness, presence, .. } = peer.view.clone();
        Contact { address, harness, presence }
    };
    Ok(Listing::Contacts(others.map(contact).collect()))
}

pub(crate) async fn peers(Call { broker, me, .. }: &Call<'_>, _: Nothing) -> Result<Listing> {
    let fleet = Fleet::fetch(broker).await?;
    let viewer = fleet.node(&me.handle)?;
    let others =
        fleet.seen_by(me)?.filter(|peer| peer.node.address.is_own() && peer.view.id != me.id);
    let describe = |peer: &Peer| {
        let View { address, kind, presence, title, status, .. } = peer.view.clone();
        PeerView {
            address,
            kind,
            presence,
            title,
            status,
            reason: viewer.verdict(&peer.node).reason(),
        }
    };
    Ok(Listing::Peers(others.map(describe).collect()))
}

#[derive(Serialize)]
pub(crate) struct Snapshot {
    endpoints: Vec<View>,
    activity: Vec<Activity>,
    unread: BTreeMap<String, usize>,
    broker: About,
}

pub(crate) async fn snapshot(
    Call { broker, me, .. }: &Call<'_>,
    filter: Filter,
) -> Result<Snapshot> {
    let endpoints = filter.views(&Fleet::fetch(broker).await?, me)?;
    let mut unread = BTreeMap::new();
    for view in &endpoints {
        unread.insert(view.address.clone(), broker.db.unread(&view.id)?.len());
    }
    let all = broker.activity.borrow();
    let visible = all.iter().rev().filter(|row| unread.contains_key(&row.endpoint));
    let activity = visible.take(filter.activity.unwrap_or(200)).cloned().collect();
    Ok(Snapshot { endpoints, activity, unread, broker: broker.about.clone() })
}

pub(crate) async fn watch(call: &Call<'_>, filter: Filter) -> Result<Snapshot> {
    let snapshot = snapshot(call, filter).await?;
    let watcher = Rc::downgrade(call.connection);
    let mut watchers = call.broker.watchers.borrow_mut();
    watchers.retain(|other| !other.ptr_eq(&watcher));
    watchers.push(watcher);
    Ok(snapshot)
}

#[derive(Deserialize)]
pub(crate) struct Pair {
    from: String,
    to: String,
}

impl Pair {
    /// Finds a sender and a recipient. The caller must see both, and be or control one of them.
    pub(crate) async fn resolve(&self, Call { broker, me, .. }: &Call<'_>) -> Result<(Node, Node)> {
        let fleet = Fleet::fetch(broker).await?;
        let from = fleet.find(me, &broker.parse(&self.from)?)?;
        let to = fleet.find(me, &broker.parse(&self.to)?)?;
        let is_mine =
            |node: &Node| node.address.local_name() == Some(&me.handle) || node.is_below(me);
        if !from.address.is_local() || !(is_mine(from) || is_mine(to)) {
            return Err(Error::not_found());
        }
        Ok((from.clone(), to.clone()))
    }
}

#[derive(Serialize)]
pub(crate) struct Why {
    allowed: bool,
    reasons: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pair: Option<Pause>,
}

#[derive(Serialize)]
struct Pause {
    paused_until: Timestamp,
}

pub(crate) async fn why(call: &Call<'_>, pair: Pair) -> Result<Why> {
    let (from, to) = pair.resolve(call).await?;
    let verdict = from.verdict(&to);
    let guard = match call.broker.at(&from.address) {
        Some(sender) => send::guard(call.broker, &sender, &to.address, None).await?,
        None => None,
    };
    let wait = guard.as_ref().and_then(|error| error.retry_after);
    let pair = wait.map(|seconds| Pause { paused_until: Timestamp(wall().plus(seconds * 1_000)) });

    let refusal = policy::check(&call.broker.options).err().or(guard);
    let allowed = verdict.allows() && refusal.is_none();
    let consent = (allowed && !to.address.is_own())
        .then_some("the other person's consent decides on arrival");
    let reasons = [verdict.reason()].into_iter().chain(consent).map(str::to_owned);
    Ok(Why { allowed, pair, reasons: reasons.chain(refusal.map(|error| error.message)).collect() })
}
