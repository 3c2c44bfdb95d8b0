//! Describes endpoints and native agents, from this server's records and the daemon's.

use std::collections::BTreeMap;
use std::rc::Rc;

use messaging_core::ids::{GroupName, SessionName};
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use messaging_ipc::call as ipc;
use messaging_ipc::methods::people::{AgentView, ListAgents};
use messaging_ipc::methods::scope::AgentScope;
use messaging_ipc::params::{KeyOnly, Nothing};
use messaging_ipc::shapes::{AgentStatus, DirectoryEntry, WorkState};
use serde::{Deserialize, Serialize};

use crate::address::{self, ScpAddress, ScpLocalDevice};
use crate::broker::{ScpBroker, ScpPresence};
use crate::error::{ScpError, ScpResult};
use crate::groups::{self, ScpGroup};
use crate::limits::DEPTH_MAX;
use crate::params::ScpLabels;
use crate::policy::ScpPolicy;
use crate::protocol::ScpTimestamp;
use crate::reach::ScpAgentTreeNode;
use crate::rules::{self, ScpScopeCap};
use crate::store::ScpParticipant;

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ScpEndpointKind {
    Agent,
    Human,
    System,
}

#[derive(Clone, Serialize)]
pub(crate) struct ScpEndpointView {
    pub(crate) id: String,
    pub(crate) address: String,
    pub(crate) kind: ScpEndpointKind,
    pub(crate) harness: Option<String>,
    model: Option<String>,
    cwd: Option<String>,
    pub(crate) labels: ScpLabels,
    pub(crate) title: Option<PeerText>,
    pub(crate) presence: ScpPresence,
    pub(crate) status: Option<ScpAgentStatus>,
    pub(crate) last_seen: Option<ScpTimestamp>,
    #[serde(flatten)]
    place: Option<ScpTreePosition>,
}

/// An agent's place in its tree.
#[derive(Clone, Serialize)]
struct ScpTreePosition {
    parent: Option<String>,
    depth: usize,
    scope: &'static str,
}

#[derive(Clone, Serialize)]
pub(crate) struct ScpAgentStatus {
    pub(crate) state: WorkState,
    pub(crate) note: PeerText,
}

impl From<AgentStatus> for ScpAgentStatus {
    fn from(status: AgentStatus) -> Self {
        Self {
            state: status.state.unwrap_or(WorkState::Working),
            note: status.note.unwrap_or_else(|| "".into()),
        }
    }
}

impl ScpEndpointView {
    /// Describes an endpoint, without its title and status.
    pub(crate) fn of(broker: &ScpBroker, row: &ScpParticipant, node: &ScpAgentTreeNode) -> Self {
        Self {
            id: row.id.clone(),
            address: row.address(),
            kind: kind(&node.address),
            harness: row.claims().harness,
            model: row.model.clone(),
            cwd: row.cwd.clone(),
            labels: row.labels.clone(),
            title: None,
            presence: broker.presence(row),
            status: None,
            last_seen: (row.last_seen > Ms(0)).then_some(ScpTimestamp(row.last_seen)),
            place: ScpTreePosition::of(node, &row.caps),
        }
    }

    fn with_agent_note(self, agent: Option<&AgentView>) -> Self {
        let Some(agent) = agent else { return self };
        Self {
            title: agent.title.clone(),
            status: agent.status.clone().map(ScpAgentStatus::from),
            ..self
        }
    }
}

impl ScpTreePosition {
    fn of(node: &ScpAgentTreeNode, caps: &[ScpScopeCap]) -> Option<Self> {
        let position = Self {
            parent: node.ancestors.first().map(address::format_local_address),
            depth: node.ancestors.len(),
            scope: rules::preset_name(node, caps),
        };
        (!node.address.is_human()).then_some(position)
    }
}

fn kind(address: &ScpAddress) -> ScpEndpointKind {
    if address.is_human() { ScpEndpointKind::Human } else { ScpEndpointKind::Agent }
}

/// A session that the daemon knows.
#[derive(Clone)]
pub(crate) struct ScpPeer {
    pub(crate) node: ScpAgentTreeNode,
    pub(crate) view: ScpEndpointView,
    /// `None` for a native agent.
    endpoint: Option<ScpParticipant>,
    /// The ids of an endpoint's ancestors. A name may have gone to another agent.
    ancestor_ids: Vec<String>,
    /// The id of an ended ancestor whose rules it may have inherited. It then stays in that one's subtree.
    confined_to: Option<String>,
}

/// The daemon's records of this device's sessions.
struct ScpDaemonSessions {
    agents: Vec<AgentView>,
    scopes: Vec<AgentScope>,
}

impl ScpDaemonSessions {
    async fn fetch(broker: &ScpBroker) -> ScpResult<Self> {
        let (agents, scopes) =
            tokio::try_join!(broker.call::<ipc::AgentsList>(&ListAgents::ALL), scopes(broker))?;
        Ok(Self { agents: agents.agents, scopes })
    }

    fn agent(&self, name: &SessionName) -> Option<&AgentView> {
        self.agents.iter().find(|agent| agent.agent == *name)
    }

    /// Gives a node the daemon's scope, which the person may have changed, and its allow list.
    fn with_daemon_scope(&self, node: ScpAgentTreeNode) -> ScpAgentTreeNode {
        match self.scopes.iter().find(|found| Some(&found.agent) == node.address.local_name()) {
            Some(found) => ScpAgentTreeNode {
                scope: rules::scope_if_limiting(found.scope),
                allowed: found.allowed.clone(),
                ..node
            },
            None => node,
        }
    }

    fn endpoint_peer(&self, broker: &ScpBroker, row: &ScpParticipant) -> ScpPeer {
        let node = self.with_daemon_scope(ScpAgentTreeNode::of(broker, row));
        let ancestor_ids = broker.ancestors(row);
        ScpPeer {
            view: ScpEndpointView::of(broker, row, &node).with_agent_note(self.agent(&row.handle)),
            node,
            endpoint: Some(row.clone()),
            confined_to: find_ended_limiting_ancestor(broker, &ancestor_ids),
            ancestor_ids,
        }
    }

    fn native_peer(
        &self,
        broker: &ScpBroker,
        address: ScpAddress,
        entry: DirectoryEntry,
    ) -> ScpResult<ScpPeer> {
        let agent = address.local_name().and_then(|name| self.agent(name));
        let parents = std::iter::successors(agent.and_then(|agent| agent.parent.clone()), |name| {
            self.agent(name)?.parent.clone()
        });
        let node = self.with_daemon_scope(ScpAgentTreeNode {
            ancestors: parents.take(DEPTH_MAX).collect(),
            ..ScpAgentTreeNode::from_address(address)
        });
        let is_online = entry.online && entry.kept.is_none();
        let view = ScpEndpointView {
            id: broker.id_of(&node.address)?,
            address: broker.format_address(&node.address),
            kind: kind(&node.address),
            harness: Some(entry.client.to_string()),
            model: None,
            cwd: entry.folder.map(PeerText::into_untrusted),
            labels: ScpLabels::new(),
            title: None,
            presence: if is_online { ScpPresence::Online } else { ScpPresence::Offline },
            status: None,
            last_seen: is_online.then(ScpTimestamp::now),
            place: ScpTreePosition::of(&node, &[]),
        };
        Ok(ScpPeer {
            view: view.with_agent_note(agent),
            node,
            endpoint: None,
            ancestor_ids: Vec::new(),
            confined_to: None,
        })
    }
}

fn find_ended_limiting_ancestor(broker: &ScpBroker, ancestor_ids: &[String]) -> Option<String> {
    let rows = || ancestor_ids.iter().filter_map(|id| broker.endpoint(id).ok());
    let ended = rows().find(|row| row.is_gone)?;
    (broker.policy.current().has_limits() || rows().any(|row| row.has_lists())).then_some(ended.id)
}

/// Returns the scopes that the daemon enforces.
pub(crate) async fn scopes(broker: &ScpBroker) -> ScpResult<Vec<AgentScope>> {
    Ok(broker.call::<ipc::ScopeList>(&KeyOnly { key: broker.human_endpoint()?.key }).await?.scopes)
}

/// Returns the current view of an endpoint.
pub(crate) async fn fetch(broker: &ScpBroker, id: &str) -> ScpResult<ScpEndpointView> {
    let sessions = ScpDaemonSessions::fetch(broker).await?;
    Ok(sessions.endpoint_peer(broker, &broker.endpoint(id)?).view)
}

/// Every endpoint, and every other session that the daemon knows.
pub(crate) struct ScpPeerList {
    pub(crate) peers: Vec<ScpPeer>,
    pub(crate) device: ScpLocalDevice,
    /// Whether there is a policy, an admin or a cap with lists.
    pub(crate) has_rules: bool,
    pub(crate) policy: Rc<ScpPolicy>,
    /// Fetched only if a rule may need them.
    pub(crate) groups: BTreeMap<GroupName, ScpGroup>,
}

impl ScpPeerList {
    pub(crate) async fn fetch(broker: &ScpBroker) -> ScpResult<Self> {
        let (contacts, sessions) = tokio::try_join!(
            broker.call::<ipc::ContactsList>(&Nothing {}),
            ScpDaemonSessions::fetch(broker)
        )?;
        let mut peers: Vec<ScpPeer> = broker
            .endpoints(|_| true)
            .iter()
            .map(|row| sessions.endpoint_peer(broker, row))
            .collect();
        let link = broker.daemon_link()?;
        for entry in contacts.entries {
            let address =
                link.device.address(entry.person.clone(), entry.label.clone(), entry.agent.clone());
            if broker.endpoint_at(&address).is_none() {
                peers.push(sessions.native_peer(broker, address, entry)?);
            }
        }

        let has_rules = broker.has_rules();
        let groups = if has_rules { groups::fetch_groups(broker).await? } else { BTreeMap::new() };
        Ok(Self {
            peers,
            device: link.device.clone(),
            has_rules,
            policy: broker.policy.current(),
            groups,
        })
    }

    pub(crate) async fn fetch_with_groups(broker: &ScpBroker) -> ScpResult<Self> {
        let fleet = Self::fetch(broker).await?;
        Ok(if fleet.has_rules {
            fleet
        } else {
            Self { groups: groups::fetch_groups(broker).await?, ..fleet }
        })
    }

    pub(crate) fn is_member(&self, group: &GroupName, name: &SessionName) -> bool {
        self.groups.get(group).is_some_and(|group| group.members.contains(name))
    }

    pub(crate) fn endpoint_of(&self, node: &ScpAgentTreeNode) -> Option<&ScpParticipant> {
        self.peer_at(&node.address)?.endpoint.as_ref()
    }

    /// Whether `node` descends from the agent that now is `ancestor`.
    pub(crate) fn is_descendant(
        &self,
        node: &ScpAgentTreeNode,
        ancestor: &ScpAgentTreeNode,
    ) -> bool {
        let is_same_holder =
            || match self.peer_at(&node.address).zip(self.peer_at(&ancestor.address)) {
                Some((peer, above)) if peer.confined_to.is_some() => {
                    peer.ancestor_ids.contains(&above.view.id)
                }
                _ => true,
            };
        ancestor.address.local_name().is_some_and(|name| node.ancestors.contains(name))
            && is_same_holder()
    }

    /// Returns the id of the ended ancestor in whose subtree a session must stay.
    pub(crate) fn confinement(&self, node: &ScpAgentTreeNode) -> Option<&String> {
        self.peer_at(&node.address)?.confined_to.as_ref()
    }

    pub(crate) fn node_of_id(&self, id: &str) -> Option<&ScpAgentTreeNode> {
        self.peers.iter().find(|peer| peer.view.id == id).map(|peer| &peer.node)
    }

    /// Returns a session's node, also if the daemon does not list it.
    pub(crate) fn node_or_unlisted(&self, address: &ScpAddress) -> ScpAgentTreeNode {
        self.peer_at(address).map_or_else(
            || ScpAgentTreeNode::from_address(address.clone()),
            |peer| peer.node.clone(),
        )
    }

    /// Returns a local agent and the agents above it, the nearest first.
    pub(crate) fn lineage<'a>(
        &'a self,
        node: &'a ScpAgentTreeNode,
    ) -> impl Iterator<Item = &'a ScpAgentTreeNode> {
        let ancestors = node.ancestors.iter().filter_map(|name| self.node(name).ok());
        std::iter::once(node)
            .chain(ancestors)
            .filter(|node| node.address.is_local() && !node.address.is_human())
    }

    pub(crate) fn peer_at(&self, address: &ScpAddress) -> Option<&ScpPeer> {
        self.peers.iter().find(|peer| peer.node.address == *address)
    }

    pub(crate) fn node(&self, name: &SessionName) -> ScpResult<&ScpAgentTreeNode> {
        self.peer_at(&ScpAddress::Local(name.clone()))
            .map(|peer| &peer.node)
            .ok_or_else(ScpError::not_found)
    }

    /// Returns the node from which a caller sees and writes.
    pub(crate) fn caller_node(&self, me: &ScpParticipant) -> ScpResult<ScpAgentTreeNode> {
        Ok(ScpAgentTreeNode { is_script: me.is_script, ..self.node(&me.handle)?.clone() })
    }

    /// Returns the sessions that an endpoint may see.
    pub(crate) fn visible_to(
        &self,
        viewer: &ScpParticipant,
    ) -> ScpResult<impl Iterator<Item = &ScpPeer> + use<'_>> {
        let viewer = self.caller_node(viewer)?;
        Ok(self.peers.iter().filter(move |peer| self.sees(&viewer, &peer.node)))
    }

    /// Finds a session that an endpoint may see.
    pub(crate) fn find_visible(
        &self,
        viewer: &ScpParticipant,
        address: &ScpAddress,
    ) -> ScpResult<&ScpAgentTreeNode> {
        let viewer = self.caller_node(viewer)?;
        self.peer_at(address)
            .map(|peer| &peer.node)
            .filter(|node| self.sees(&viewer, node))
            .ok_or_else(ScpError::not_found)
    }
}
