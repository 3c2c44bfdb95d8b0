//! Describes endpoints and native agents, from this server's records and the daemon's.

use messaging_core::ids::SessionName;
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use messaging_ipc::call as ipc;
use messaging_ipc::params::{KeyOnly, Nothing};
use messaging_ipc::results::people::AgentView;
use messaging_ipc::results::scope::AgentScope;
use messaging_ipc::shapes::{AgentStatus, DirectoryEntry, WorkState};
use serde::{Deserialize, Serialize};

use crate::address::{self, Address};
use crate::broker::{Broker, Presence};
use crate::error::{Error, Result};
use crate::limits::DEPTH_MAX;
use crate::params::Labels;
use crate::protocol::Timestamp;
use crate::reach::Node;
use crate::rules::{self, Cap};
use crate::store::Endpoint;

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum EndpointKind {
    Agent,
    Human,
    System,
}

#[derive(Clone, Serialize)]
pub(crate) struct View {
    pub(crate) id: String,
    pub(crate) address: String,
    pub(crate) kind: EndpointKind,
    pub(crate) harness: Option<String>,
    model: Option<String>,
    cwd: Option<String>,
    labels: Labels,
    pub(crate) title: Option<PeerText>,
    pub(crate) presence: Presence,
    pub(crate) status: Option<Status>,
    pub(crate) last_seen: Option<Timestamp>,
    #[serde(flatten)]
    place: Option<Place>,
}

/// An agent's place in its tree.
#[derive(Clone, Serialize)]
struct Place {
    parent: Option<String>,
    depth: usize,
    scope: &'static str,
}

#[derive(Clone, Serialize)]
pub(crate) struct Status {
    pub(crate) state: WorkState,
    pub(crate) note: PeerText,
}

impl From<AgentStatus> for Status {
    fn from(status: AgentStatus) -> Self {
        Self {
            state: status.state.unwrap_or(WorkState::Working),
            note: status.note.unwrap_or_else(|| "".into()),
        }
    }
}

impl View {
    /// Describes an endpoint, without its title and status.
    pub(crate) fn of(broker: &Broker, row: &Endpoint, node: &Node) -> Self {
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
            last_seen: (row.last_seen > Ms(0)).then_some(Timestamp(row.last_seen)),
            place: Place::of(node, &row.caps),
        }
    }

    fn noted(self, agent: Option<&AgentView>) -> Self {
        let Some(agent) = agent else { return self };
        Self { title: agent.title.clone(), status: agent.status.clone().map(Status::from), ..self }
    }
}

impl Place {
    fn of(node: &Node, caps: &[Cap]) -> Option<Self> {
        let place = Self {
            parent: node.ancestors.first().map(address::local),
            depth: node.ancestors.len(),
            scope: rules::preset_name(node, caps),
        };
        (!node.address.is_human()).then_some(place)
    }
}

fn kind(address: &Address) -> EndpointKind {
    if address.is_human() { EndpointKind::Human } else { EndpointKind::Agent }
}

/// A session that the daemon knows.
#[derive(Clone)]
pub(crate) struct Peer {
    pub(crate) node: Node,
    pub(crate) view: View,
}

/// The daemon's records of this device's sessions.
struct Sessions {
    agents: Vec<AgentView>,
    scopes: Vec<AgentScope>,
}

impl Sessions {
    async fn fetch(broker: &Broker) -> Result<Self> {
        let (agents, scopes) =
            tokio::try_join!(broker.call::<ipc::AgentsList>(&Nothing {}), scopes(broker))?;
        Ok(Self { agents: agents.agents, scopes })
    }

    fn agent(&self, name: &SessionName) -> Option<&AgentView> {
        self.agents.iter().find(|agent| agent.agent == *name)
    }

    /// Gives a node the daemon's scope, which the person may have changed, and its allow list.
    fn scoped(&self, node: Node) -> Node {
        match self.scopes.iter().find(|found| Some(&found.agent) == node.address.local_name()) {
            Some(found) => {
                Node { scope: rules::limiting(found.scope), allowed: found.allowed.clone(), ..node }
            }
            None => node,
        }
    }

    fn endpoint(&self, broker: &Broker, row: &Endpoint) -> Peer {
        let node = self.scoped(Node::of(broker, row));
        Peer { view: View::of(broker, row, &node).noted(self.agent(&row.handle)), node }
    }

    fn native(&self, broker: &Broker, address: Address, entry: DirectoryEntry) -> Result<Peer> {
        let agent = address.local_name().and_then(|name| self.agent(name));
        let parents = std::iter::successors(agent.and_then(|agent| agent.parent.clone()), |name| {
            self.agent(name)?.parent.clone()
        });
        let node =
            self.scoped(Node { ancestors: parents.take(DEPTH_MAX).collect(), ..Node::at(address) });
        let is_online = entry.online && entry.kept.is_none();
        let view = View {
            id: broker.id_of(&node.address)?,
            address: broker.show(&node.address),
            kind: kind(&node.address),
            harness: Some(entry.client.to_string()),
            model: None,
            cwd: entry.folder.map(PeerText::into_untrusted),
            labels: Labels::new(),
            title: None,
            presence: if is_online { Presence::Online } else { Presence::Offline },
            status: None,
            last_seen: is_online.then(Timestamp::now),
            place: Place::of(&node, &[]),
        };
        Ok(Peer { view: view.noted(agent), node })
    }
}

/// Returns the scopes that the daemon enforces.
pub(crate) async fn scopes(broker: &Broker) -> Result<Vec<AgentScope>> {
    Ok(broker.call::<ipc::ScopeList>(&KeyOnly { key: broker.human()?.key }).await?.scopes)
}

/// Returns the current view of an endpoint.
pub(crate) async fn fetch(broker: &Broker, id: &str) -> Result<View> {
    let sessions = Sessions::fetch(broker).await?;
    Ok(sessions.endpoint(broker, &broker.endpoint(id)?).view)
}

/// Every endpoint, and every other session that the daemon knows.
pub(crate) struct Fleet(pub(crate) Vec<Peer>);

impl Fleet {
    pub(crate) async fn fetch(broker: &Broker) -> Result<Self> {
        let (contacts, sessions) = tokio::try_join!(
            broker.call::<ipc::ContactsList>(&Nothing {}),
            Sessions::fetch(broker)
        )?;
        let mut peers: Vec<Peer> =
            broker.endpoints(|_| true).iter().map(|row| sessions.endpoint(broker, row)).collect();
        let link = broker.link()?;
        for entry in contacts.entries {
            let address =
                link.device.address(entry.person.clone(), entry.label.clone(), entry.agent.clone());
            if broker.at(&address).is_none() {
                peers.push(sessions.native(broker, address, entry)?);
            }
        }
        Ok(Self(peers))
    }

    pub(crate) fn at(&self, address: &Address) -> Option<&Peer> {
        self.0.iter().find(|peer| peer.node.address == *address)
    }

    pub(crate) fn node(&self, name: &SessionName) -> Result<&Node> {
        self.at(&Address::Local(name.clone())).map(|peer| &peer.node).ok_or_else(Error::not_found)
    }

    /// Returns the node from which a caller sees and writes.
    pub(crate) fn caller(&self, me: &Endpoint) -> Result<Node> {
        Ok(Node { is_script: me.is_script, ..self.node(&me.handle)?.clone() })
    }

    /// Returns the sessions that an endpoint may see: those that it may write to.
    pub(crate) fn seen_by(
        &self,
        viewer: &Endpoint,
    ) -> Result<impl Iterator<Item = &Peer> + use<'_>> {
        let viewer = self.caller(viewer)?;
        Ok(self.0.iter().filter(move |peer| viewer.reaches(&peer.node)))
    }

    /// Finds a session that an endpoint may see.
    pub(crate) fn find(&self, viewer: &Endpoint, address: &Address) -> Result<&Node> {
        self.seen_by(viewer)?
            .map(|peer| &peer.node)
            .find(|node| node.address == *address)
            .ok_or_else(Error::not_found)
    }
}
