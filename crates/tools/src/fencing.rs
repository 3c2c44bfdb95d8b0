//! Renders peer text for a model: fenced, or raw if its grammar makes it harmless.
//! Spec: §11 "Model-visible text", "Authors", §12

use messaging_core::ids::{PersonId, SessionAddress};
use messaging_core::peer_text::{FenceKind, Lineage, PeerText, fence, neutral};
use messaging_core::random::Random;
use messaging_ipc::shapes::{ConsentClass, DelegationSummary, InboxItem, PeerRef};
use serde::Serialize;

use crate::AgentTools;
use crate::link::{AgentLink, ToolSession};
use crate::results::PeerOutput;

/// The author of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum TextAuthor {
    /// The peer. The text is fenced.
    Peer,
    /// This session, its person or its daemon. The text is sanitized but not fenced.
    Ours,
}

/// Returns the `from` attribute for a fence around this peer's text.
pub(crate) fn from_of(peer: &PeerRef) -> &str {
    peer.address.as_ref().map_or(peer.person.as_str(), SessionAddress::as_str)
}

/// Returns the consent class that the daemon recorded for a request. Without a record, another
/// person's request is treated as guarded.
pub(crate) fn consent_of(
    session: &ToolSession,
    person: &PersonId,
    recorded: Option<ConsentClass>,
) -> ConsentClass {
    let is_own_person = session.person().as_ref() == Some(person);

    recorded.unwrap_or(if is_own_person { ConsentClass::Own } else { ConsentClass::Guarded })
}

/// Returns the extra attributes for an item's fence: the sender's relation in the tree of workers,
/// and any steer key.
pub(crate) fn lineage(item: &InboxItem) -> Option<Lineage<'_>> {
    Some(Lineage { relation: item.relation?.as_str(), key: item.steer_key.as_deref() })
}

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    /// Fences a peer's text, or sanitizes our own.
    pub(crate) fn fence_or_sanitize(
        &self,
        text: &str,
        author: TextAuthor,
        from: &str,
        kind: FenceKind,
    ) -> String {
        match author {
            TextAuthor::Peer => self.fence_text(text, from, kind),
            TextAuthor::Ours => neutral(text),
        }
    }

    pub(crate) fn fence_text(&self, text: &str, from: &str, kind: FenceKind) -> String {
        fence(text, from, kind, &mut *self.rng())
    }

    /// Renders a peer's A2A id: raw if it uses only safe characters, otherwise fenced.
    pub(crate) fn render_a2a_id(&self, id: &PeerText, from: &str) -> String {
        self.a2a_id_text(id.as_untrusted(), from)
    }

    /// As [`render_a2a_id`](Self::render_a2a_id).
    pub(crate) fn a2a_id_text(&self, text: &str, from: &str) -> String {
        let safe = (1..=128).contains(&text.len())
            && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"._:~-".contains(&b));
        if safe { text.to_owned() } else { self.fence_text(text, from, FenceKind::Name) }
    }

    /// Renders a peer. The agent's name is fenced, because the peer chose it.
    pub(crate) fn render_peer(&self, peer: &PeerRef) -> PeerOutput {
        let agent = peer.agent.as_ref();
        PeerOutput {
            address: peer.address.clone(),
            person: peer.person.clone(),
            label: peer.label.clone(),
            agent: agent.map(|name| self.fence_text(name.as_str(), from_of(peer), FenceKind::Name)),
        }
    }

    /// Renders the delegation chain, if it has more than one hop or a scope.
    pub(crate) fn render_delegation_chain(
        &self,
        chain: Option<&DelegationSummary>,
        from: &str,
    ) -> Option<String> {
        let chain = chain.filter(|chain| chain.depth > 1 || chain.scope.is_some())?;
        let addresses: Vec<&str> = chain.addresses.iter().map(SessionAddress::as_str).collect();
        let mut text = addresses.join(", ");
        if let Some(scope) = &chain.scope {
            let labels: Vec<&str> = scope.iter().map(|label| label.as_str()).collect();
            text.push_str(&format!("; scope: {}", labels.join(", ")));
        }
        Some(self.fence_text(&text, from, FenceKind::Chain))
    }
}
