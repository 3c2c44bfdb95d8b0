//! Predicts the daemon's scope decisions, for lists and for checks before a send. The final
//! decision is always the daemon's.

use messaging_core::ids::SessionName;
use messaging_ipc::shapes::WorkerScope;

use crate::address::{MAILBOX, ScpAddress};
use crate::broker::ScpBroker;
use crate::store::ScpParticipant;

/// A session with its place in a tree.
#[derive(Clone)]
pub(crate) struct ScpAgentTreeNode {
    pub(crate) address: ScpAddress,
    /// The nearest first.
    pub(crate) ancestors: Vec<SessionName>,
    pub(crate) scope: Option<WorkerScope>,
    /// The local agents that it reaches beyond its scope.
    pub(crate) allowed: Vec<SessionName>,
    /// The person without a terminal, who reaches only sessions that have no scope.
    pub(crate) is_script: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScpScopeDecision {
    Itself,
    Person,
    Ancestor,
    InScope,
    SenderExcludes,
    RecipientExcludes,
}

impl ScpScopeDecision {
    pub(crate) fn allows(self) -> bool {
        !matches!(self, Self::SenderExcludes | Self::RecipientExcludes)
    }

    pub(crate) fn reason(self) -> &'static str {
        match self {
            Self::Itself => "itself",
            Self::Person => "the person is always reachable",
            Self::Ancestor => "an ancestor reaches its descendants",
            Self::InScope => "both scopes allow it",
            Self::SenderExcludes => {
                "the sender's scope excludes the recipient; an ancestor can widen it with rules_widen"
            }
            Self::RecipientExcludes => {
                "the recipient's scope excludes the sender; an ancestor can widen it with rules_widen"
            }
        }
    }
}

impl ScpAgentTreeNode {
    /// A session of which nothing else is known.
    pub(crate) fn from_address(address: ScpAddress) -> Self {
        Self { address, ancestors: Vec::new(), scope: None, allowed: Vec::new(), is_script: false }
    }

    /// An endpoint as this server has it, without its allow list.
    pub(crate) fn of(broker: &ScpBroker, row: &ScpParticipant) -> Self {
        let ancestors = broker
            .ancestors(row)
            .iter()
            .filter_map(|id| Some(broker.endpoint(id).ok()?.handle))
            .collect();
        Self {
            ancestors,
            scope: row.scope,
            is_script: row.is_script,
            ..Self::from_address(ScpAddress::Local(row.handle.clone()))
        }
    }

    pub(crate) fn root(&self) -> &SessionName {
        self.ancestors.last().unwrap_or(self.address.name())
    }

    /// Returns the top agent of its tree. Unlike the daemon, SCP does not count the person as a root.
    pub(crate) fn root_agent(&self) -> &SessionName {
        self.ancestors.iter().rfind(|name| name.as_str() != MAILBOX).unwrap_or(self.address.name())
    }

    /// Whether `other` is on another device, or an agent of another tree.
    pub(crate) fn is_outside_tree(&self, other: &Self) -> bool {
        !other.address.is_local()
            || (!other.address.is_human() && self.root_agent() != other.root_agent())
    }

    /// Whether this is the local session `root`, or descends from it.
    pub(crate) fn is_in_subtree(&self, root: &SessionName) -> bool {
        self.address.local_name() == Some(root) || self.ancestors.contains(root)
    }

    /// Whether this is the person, at a terminal of this device.
    pub(crate) fn is_at_terminal(&self) -> bool {
        self.address.is_local() && self.address.is_human() && !self.is_script
    }

    /// Whether `actor` is the person, or an ancestor of this session.
    pub(crate) fn is_below(&self, actor: &ScpParticipant) -> bool {
        actor.is_human() || self.ancestors.contains(&actor.handle)
    }

    /// Whether its own scope includes `other`.
    pub(crate) fn scope_includes(&self, other: &Self) -> bool {
        let required_scope = match &other.address {
            ScpAddress::Other(..) => WorkerScope::Team,
            ScpAddress::Own(..) => WorkerScope::Own,
            ScpAddress::Local(name) if self.allowed.contains(name) => WorkerScope::None,
            ScpAddress::Local(name) if self.ancestors.first() == Some(name) => WorkerScope::Parent,
            ScpAddress::Local(_) if other.ancestors.contains(self.address.name()) => {
                WorkerScope::Parent
            }
            ScpAddress::Local(_) if self.root() == other.root() => WorkerScope::Tree,
            ScpAddress::Local(_) => WorkerScope::Own,
        };
        self.scope.is_none_or(|scope| scope >= required_scope)
    }

    /// Decides whether this local session may write to `to`.
    pub(crate) fn decide_reach(&self, to: &Self) -> ScpScopeDecision {
        if self.address == to.address {
            ScpScopeDecision::Itself
        } else if self.is_script && to.scope.is_some() {
            ScpScopeDecision::RecipientExcludes
        } else if self.address.is_human() || (to.address.is_own() && to.address.is_human()) {
            ScpScopeDecision::Person
        } else if to.ancestors.contains(self.address.name()) {
            ScpScopeDecision::Ancestor
        } else if !self.scope_includes(to) {
            ScpScopeDecision::SenderExcludes
        } else if !to.scope_includes(self) {
            ScpScopeDecision::RecipientExcludes
        } else {
            ScpScopeDecision::InScope
        }
    }

    pub(crate) fn reaches(&self, to: &Self) -> bool {
        self.decide_reach(to).allows()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the last session of a path such as `lead/worker`.
    fn node(path: &str, scope: Option<WorkerScope>) -> ScpAgentTreeNode {
        let mut names = path.rsplit('/').map(|name| name.parse().unwrap());
        let node = ScpAgentTreeNode::from_address(ScpAddress::Local(names.next().unwrap()));
        ScpAgentTreeNode { ancestors: names.collect(), scope, ..node }
    }

    #[test]
    fn each_wider_scope_reaches_one_more_class_of_agents() {
        let desk = || "desk".parse().unwrap();
        let circles = [
            node("cli", None),
            node("lead", None),
            node("lead/sibling", None),
            ScpAgentTreeNode::from_address(ScpAddress::Own(desk(), "lead".parse().unwrap())),
            ScpAgentTreeNode::from_address(ScpAddress::Other(
                "bob".parse().unwrap(),
                desk(),
                "cli".parse().unwrap(),
            )),
        ];
        for (width, scope) in ["none", "parent", "tree", "own", "team"].into_iter().enumerate() {
            let worker = node("lead/worker", WorkerScope::parse(scope));
            for (circle, other) in circles.iter().enumerate() {
                assert_eq!(worker.reaches(other), circle <= width, "{scope} {circle}");
            }
            assert_eq!(circles[1].decide_reach(&worker), ScpScopeDecision::Ancestor);
        }
    }

    #[test]
    fn an_introduction_needs_both_lists() {
        let [mut a, mut b] = ["lead/a", "lead/b"].map(|path| node(path, Some(WorkerScope::Parent)));
        assert_eq!(a.decide_reach(&b), ScpScopeDecision::SenderExcludes);
        a.allowed.push("b".parse().unwrap());
        assert_eq!(a.decide_reach(&b), ScpScopeDecision::RecipientExcludes);
        b.allowed.push("a".parse().unwrap());
        assert_eq!(a.decide_reach(&b), ScpScopeDecision::InScope);
    }
}
