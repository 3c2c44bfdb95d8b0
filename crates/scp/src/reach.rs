//! Predicts the daemon's scope decisions, for lists and for checks before a send. The final
//! decision is always the daemon's.

use messaging_core::ids::SessionName;
use messaging_ipc::shapes::WorkerScope;

use crate::address::Address;
use crate::broker::Broker;
use crate::store::Endpoint;

/// A session with its place in a tree.
#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) address: Address,
    /// The nearest first.
    pub(crate) ancestors: Vec<SessionName>,
    pub(crate) scope: Option<WorkerScope>,
    /// The local agents that it reaches beyond its scope.
    pub(crate) allowed: Vec<SessionName>,
    /// The person without a terminal, who reaches only sessions that have no scope.
    pub(crate) is_script: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Itself,
    Person,
    Ancestor,
    InScope,
    SenderExcludes,
    RecipientExcludes,
}

impl Verdict {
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

impl Node {
    /// A session of which nothing else is known.
    pub(crate) fn at(address: Address) -> Self {
        Self { address, ancestors: Vec::new(), scope: None, allowed: Vec::new(), is_script: false }
    }

    /// An endpoint as this server has it, without its allow list.
    pub(crate) fn of(broker: &Broker, row: &Endpoint) -> Self {
        let ancestors = broker
            .ancestors(row)
            .iter()
            .filter_map(|id| Some(broker.endpoint(id).ok()?.handle))
            .collect();
        Self {
            ancestors,
            scope: row.scope,
            is_script: row.is_script,
            ..Self::at(Address::Local(row.handle.clone()))
        }
    }

    pub(crate) fn root(&self) -> &SessionName {
        self.ancestors.last().unwrap_or(self.address.name())
    }

    /// Whether `actor` is the person, or an ancestor of this session.
    pub(crate) fn is_below(&self, actor: &Endpoint) -> bool {
        actor.is_human() || self.ancestors.contains(&actor.handle)
    }

    /// Whether its own scope includes `other`.
    pub(crate) fn admits(&self, other: &Self) -> bool {
        let needed = match &other.address {
            Address::Other(..) => WorkerScope::Team,
            Address::Own(..) => WorkerScope::Own,
            Address::Local(name) if self.allowed.contains(name) => WorkerScope::None,
            Address::Local(name) if self.ancestors.first() == Some(name) => WorkerScope::Parent,
            Address::Local(_) if other.ancestors.contains(self.address.name()) => {
                WorkerScope::Parent
            }
            Address::Local(_) if self.root() == other.root() => WorkerScope::Tree,
            Address::Local(_) => WorkerScope::Own,
        };
        self.scope.is_none_or(|scope| scope >= needed)
    }

    /// Decides whether this local session may write to `to`.
    pub(crate) fn verdict(&self, to: &Self) -> Verdict {
        if self.address == to.address {
            Verdict::Itself
        } else if self.is_script && to.scope.is_some() {
            Verdict::RecipientExcludes
        } else if self.address.is_human() || (to.address.is_own() && to.address.is_human()) {
            Verdict::Person
        } else if to.ancestors.contains(self.address.name()) {
            Verdict::Ancestor
        } else if !self.admits(to) {
            Verdict::SenderExcludes
        } else if !to.admits(self) {
            Verdict::RecipientExcludes
        } else {
            Verdict::InScope
        }
    }

    pub(crate) fn reaches(&self, to: &Self) -> bool {
        self.verdict(to).allows()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the last session of a path such as `lead/worker`.
    fn node(path: &str, scope: Option<WorkerScope>) -> Node {
        let mut names = path.rsplit('/').map(|name| name.parse().unwrap());
        let node = Node::at(Address::Local(names.next().unwrap()));
        Node { ancestors: names.collect(), scope, ..node }
    }

    #[test]
    fn each_scope_adds_one_circle() {
        let desk = || "desk".parse().unwrap();
        let circles = [
            node("cli", None),
            node("lead", None),
            node("lead/sibling", None),
            Node::at(Address::Own(desk(), "lead".parse().unwrap())),
            Node::at(Address::Other("bob".parse().unwrap(), desk(), "cli".parse().unwrap())),
        ];
        for (width, scope) in ["none", "parent", "tree", "own", "team"].into_iter().enumerate() {
            let worker = node("lead/worker", WorkerScope::parse(scope));
            for (circle, other) in circles.iter().enumerate() {
                assert_eq!(worker.reaches(other), circle <= width, "{scope} {circle}");
            }
            assert_eq!(circles[1].verdict(&worker), Verdict::Ancestor);
        }
    }

    #[test]
    fn an_introduction_needs_both_lists() {
        let [mut a, mut b] = ["lead/a", "lead/b"].map(|path| node(path, Some(WorkerScope::Parent)));
        assert_eq!(a.verdict(&b), Verdict::SenderExcludes);
        a.allowed.push("b".parse().unwrap());
        assert_eq!(a.verdict(&b), Verdict::RecipientExcludes);
        b.allowed.push("a".parse().unwrap());
        assert_eq!(a.verdict(&b), Verdict::InScope);
    }
}
