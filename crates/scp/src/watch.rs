//! Tells watchers of presence, statuses, activity and mail, as far as each may see them.

mod native;

use std::rc::Rc;

use serde::Serialize;

use crate::activity::ScpActivityKind;
use crate::address::ScpAddress;
use crate::broker::{ScpBroker, ScpPresence};
use crate::connection::ScpConnection;
use crate::envelope::ScpMessageKind;
use crate::error::ScpResult;
use crate::protocol::ScpTimestamp;
use crate::reach::ScpAgentTreeNode;
use crate::store::ScpParticipant;
use crate::view::{ScpAgentStatus, ScpPeerList};

pub(crate) use native::{ScpNativeWatchState, report_native_changes};

/// A change that is reported to watchers. It never includes a message body.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum ScpWatchEvent<'a> {
    Presence {
        endpoint: String,
        presence: ScpPresence,
    },
    Status {
        endpoint: &'a str,
        status: &'a Option<ScpAgentStatus>,
    },
    Activity {
        id: u64,
        endpoint: &'a str,
        kind: ScpActivityKind,
        tool: &'a Option<String>,
        summary: &'a Option<String>,
        agent: &'a Option<String>,
    },
    Message {
        id: &'a str,
        thread: &'a str,
        kind: ScpMessageKind,
        from: &'a str,
        to: [&'a str; 1],
        hop: u64,
    },
    Lagged {
        queued_bytes: usize,
    },
}

#[derive(Serialize)]
pub(crate) struct ScpWatchNotification<'a> {
    at: ScpTimestamp,
    #[serde(flatten)]
    event: &'a ScpWatchEvent<'a>,
}

impl<'a> ScpWatchNotification<'a> {
    pub(crate) fn now(event: &'a ScpWatchEvent<'a>) -> Self {
        Self { at: ScpTimestamp::now(), event }
    }
}

/// Makes a connection a watcher.
pub(crate) async fn add_watcher(
    broker: &ScpBroker,
    connection: &Rc<ScpConnection>,
) -> ScpResult<()> {
    let watcher = Rc::downgrade(connection);
    broker
        .watchers
        .borrow_mut()
        .retain(|other| !other.ptr_eq(&watcher) && other.strong_count() > 0);
    if broker.watchers.borrow().is_empty() {
        *broker.native_watch.lock().await = None;
    }

    broker.watchers.borrow_mut().push(watcher);
    report_native_changes(broker).await
}

/// Tells the watchers that may see an endpoint.
pub(crate) async fn notify(broker: &ScpBroker, about: &ScpParticipant, event: &ScpWatchEvent<'_>) {
    let Some(peer_list) = peers_if_watched(broker).await else { return };
    // The daemon no longer lists an endpoint that has ended.
    let node = peer_list.node(&about.handle).cloned();
    let node = node.unwrap_or_else(|_| ScpAgentTreeNode::of(broker, about));
    notify_if(broker, &peer_list, event, |viewer| peer_list.sees(viewer, &node));
}

/// Tells the watchers that see both ends of a message, and the ends themselves.
pub(crate) async fn notify_message(
    broker: &ScpBroker,
    ends: [&ScpAddress; 2],
    event: &ScpWatchEvent<'_>,
) {
    if let Some(fleet) = peers_if_watched(broker).await {
        notify_message_in(broker, &fleet, ends, event);
    }
}

fn notify_message_in(
    broker: &ScpBroker,
    fleet: &ScpPeerList,
    ends: [&ScpAddress; 2],
    event: &ScpWatchEvent<'_>,
) {
    let can_see = |viewer: &ScpAgentTreeNode, address: &ScpAddress| match fleet.peer_at(address) {
        Some(peer) => fleet.sees(viewer, &peer.node),
        // It has just ended or started, and may have a scope.
        None if address.is_local() => viewer.address.is_human() && !viewer.is_script,
        None => fleet.sees(viewer, &ScpAgentTreeNode::from_address(address.clone())),
    };
    notify_if(broker, fleet, event, |viewer| {
        let is_an_end = !viewer.is_script && ends.contains(&&viewer.address);
        is_an_end || ends.iter().all(|address| can_see(viewer, address))
    });
}

/// Asks the daemon who sees whom, because it has the allow lists and the person's changes. What is
/// reported has happened, so a failure here is not its caller's error.
async fn peers_if_watched(broker: &ScpBroker) -> Option<ScpPeerList> {
    if broker.watchers.borrow().is_empty() {
        return None;
    }
    ScpPeerList::fetch(broker).await.ok()
}

fn notify_if(
    broker: &ScpBroker,
    fleet: &ScpPeerList,
    event: &ScpWatchEvent<'_>,
    sees: impl Fn(&ScpAgentTreeNode) -> bool,
) {
    broker.watchers.borrow_mut().retain(|watcher| {
        let Some(watcher) = watcher.upgrade() else { return false };
        let viewer =
            watcher.binding.borrow().as_ref().and_then(|binding| binding.caller(broker).ok());
        // Another agent may have the name of an endpoint that has ended.
        let viewer = viewer.filter(|viewer| !viewer.is_gone);
        let viewer = viewer.and_then(|viewer| fleet.caller_node(&viewer).ok());
        !viewer.as_ref().is_some_and(&sees) || watcher.notify(event)
    });
}
