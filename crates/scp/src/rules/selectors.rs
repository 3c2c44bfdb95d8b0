//! SCP's selectors: how they are written, and which sessions they match.

use std::fmt;

use messaging_core::ids::{GroupName, Label, PersonId, SessionName};
use messaging_ipc::methods::scope::ALLOWED_AGENTS;
use messaging_ipc::scalars::List;
use messaging_ipc::shapes::WorkerScope;
use serde::{Deserialize, Serialize};

use crate::address::ScpAddress;
use crate::error::{ScpError, ScpResult};
use crate::reach::ScpAgentTreeNode;
use crate::view::ScpPeerList;

const MAX_SELECTOR_BYTES: usize = 256;
/// Words that a reader would take for a preset or a relation, and not for a handle.
const AMBIGUOUS_WORDS: [&str; 12] = [
    "open",
    "none",
    "tree",
    "parent",
    "self",
    "root",
    "children",
    "descendants",
    "ancestors",
    "siblings",
    "human",
    "me",
];

/// A selector. `None` in a variant stands for `*`, or for any number of levels.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ScpAgentSelector {
    Agent(SessionName),
    Siblings,
    Group(GroupName),
    /// A group's members, for as long as the endpoint is one of them.
    Membership(GroupName),
    /// Every session of this person.
    All,
    Handle(String),
    Harness(String),
    Agents,
    Humans,
    Label(String, String),
    Fleet(Option<SessionName>),
    Machine(Option<Label>),
    Account(Option<PersonId>),
    Tree,
    Root,
    Parent,
    Children,
    Ancestors(Option<usize>),
    Descendants(Option<usize>),
    /// One that SCP keeps for organisations. It matches nothing.
    Reserved(String),
}

impl ScpAgentSelector {
    pub(crate) fn parse(text: &str) -> ScpResult<Self> {
        let selector = Some(text.trim())
            .filter(|text| text.len() <= MAX_SELECTOR_BYTES)
            .and_then(Self::parse_trimmed);
        selector.ok_or_else(|| {
            ScpError::invalid(
                "invalid selector: expected *, or one of ep:, handle:, harness:, kind:, label:, \
                 group:, fleet:, machine:, acct: and tree: with its value in lowercase",
            )
        })
    }

    fn parse_trimmed(text: &str) -> Option<Self> {
        let Some((kind, value)) = text.split_once(':') else {
            return match text {
                "*" => Some(Self::All),
                _ if AMBIGUOUS_WORDS.contains(&text) => None,
                _ => text.parse().ok().map(Self::Agent),
            };
        };

        let is_name = |text: &str| SessionName::parse(text).is_ok();
        Some(match (kind, value) {
            ("ep", name) => Self::Agent(name.strip_prefix("me/").unwrap_or(name).parse().ok()?),
            ("handle", glob) if is_name(&glob.replace('*', "a")) => Self::Handle(glob.to_owned()),
            ("harness", name) if is_name(name) => Self::Harness(name.to_owned()),
            ("kind", "agent") => Self::Agents,
            ("kind", "human") => Self::Humans,
            ("label", pair) => {
                let (key, value) = pair.split_once('=').filter(|(key, _)| !key.is_empty())?;
                Self::Label(key.to_owned(), value.to_owned())
            }
            ("org", _) => Self::Reserved(text.to_owned()),
            ("group", name) if name.contains('/') => Self::Reserved(text.to_owned()),
            ("group", name) => Self::Group(name.parse().ok()?),
            ("fleet", "*") => Self::Fleet(None),
            ("fleet", root) => Self::Fleet(Some(root.parse().ok()?)),
            ("machine", "*") => Self::Machine(None),
            ("machine", label) => Self::Machine(Some(label.parse().ok()?)),
            ("acct", "*") => Self::Account(None),
            ("acct", person) => Self::Account(Some(person.parse().ok()?)),
            ("tree", relation) => return Self::parse_relation(relation),
            _ => return None,
        })
    }

    fn parse_relation(text: &str) -> Option<Self> {
        let (relation, levels) = match text.split_once(':') {
            Some((relation, levels)) => {
                (relation, Some(levels.parse().ok().filter(|levels| (1..=16).contains(levels))?))
            }
            None => (text, None),
        };
        Some(match (relation, levels) {
            ("self", None) => Self::Tree,
            ("root", None) => Self::Root,
            ("parent", None) => Self::Parent,
            ("siblings", None) => Self::Siblings,
            ("children", None) => Self::Children,
            ("ancestors", _) => Self::Ancestors(levels),
            ("descendants", _) => Self::Descendants(levels),
            _ => return None,
        })
    }

    pub(crate) fn name(&self) -> Option<&SessionName> {
        if let Self::Agent(name) = self { Some(name) } else { None }
    }

    /// Whether the daemon's allow lists alone can enforce it.
    pub(crate) fn fits_allow_list(&self) -> bool {
        matches!(self, Self::Agent(_) | Self::Siblings | Self::Group(_) | Self::Membership(_))
    }

    /// Whether it is one of the `tree:` forms.
    pub(crate) fn is_relative(&self) -> bool {
        matches!(
            self,
            Self::Tree
                | Self::Root
                | Self::Parent
                | Self::Siblings
                | Self::Children
                | Self::Ancestors(_)
                | Self::Descendants(_)
        )
    }

    /// Returns the narrowest scope of the daemon that includes all that it admits.
    pub(crate) fn required_scope(&self) -> WorkerScope {
        match self {
            Self::Reserved(_) => WorkerScope::None,
            Self::Parent | Self::Children | Self::Descendants(_) => WorkerScope::Parent,
            Self::Tree
            | Self::Root
            | Self::Siblings
            | Self::Ancestors(_)
            | Self::Handle(_)
            | Self::Harness(_)
            | Self::Agents
            | Self::Humans
            | Self::Label(..) => WorkerScope::Tree,
            Self::All
            | Self::Agent(_)
            | Self::Group(_)
            | Self::Membership(_)
            | Self::Fleet(_)
            | Self::Machine(_) => WorkerScope::Own,
            Self::Account(_) => WorkerScope::Team,
        }
    }

    /// Whether it admits `other` in a list of `owner`. Only some selectors admit a session of another
    /// tree, and a group only if the person wrote the selector.
    pub(crate) fn admits(
        &self,
        fleet: &ScpPeerList,
        owner: &ScpAgentTreeNode,
        other: &ScpAgentTreeNode,
        is_persons: bool,
    ) -> bool {
        let may_leave_tree = match self {
            Self::Group(_) | Self::Membership(_) => is_persons,
            _ => self.is_relative() || self.required_scope() > WorkerScope::Tree,
        };
        (may_leave_tree || !owner.is_outside_tree(other)) && self.matches(fleet, owner, other)
    }

    /// Whether it describes `other`. The `tree:` forms are relative to `owner`.
    pub(crate) fn matches(
        &self,
        fleet: &ScpPeerList,
        owner: &ScpAgentTreeNode,
        other: &ScpAgentTreeNode,
    ) -> bool {
        let name = other.address.name();
        let device = match &other.address {
            ScpAddress::Local(_) => &fleet.device.label,
            ScpAddress::Own(label, _) => label,
            ScpAddress::Other(person, ..) => {
                return matches!(self, Self::Account(account) if account.as_ref().is_none_or(|account| account == person));
            }
        };
        let is_agent = !other.address.is_human();
        let view = || fleet.peer_at(&other.address).map(|peer| &peer.view);
        let has_within = |ancestors: &[SessionName], levels: Option<usize>, name| {
            ancestors.iter().take(levels.unwrap_or(usize::MAX)).any(|ancestor| ancestor == name)
        };

        match self {
            Self::All => true,
            Self::Account(_) | Self::Reserved(_) => false,
            Self::Agents => is_agent,
            Self::Humans => !is_agent,
            Self::Handle(glob) => is_agent && matches_glob(glob, name.as_str()),
            Self::Harness(harness) => {
                view().is_some_and(|view| view.harness.as_ref() == Some(harness))
            }
            Self::Label(key, value) => {
                view().is_some_and(|view| view.labels.get(key) == Some(value))
            }
            Self::Machine(label) => label.as_ref().is_none_or(|label| label == device),
            _ if !other.address.is_local() || (self.is_relative() && !owner.address.is_local()) => {
                false
            }
            Self::Agent(named) => named == name,
            Self::Group(group) | Self::Membership(group) => fleet.is_member(group, name),
            Self::Fleet(root) => {
                is_agent && root.as_ref().is_none_or(|root| root == other.root_agent())
            }
            Self::Tree => owner.root_agent() == other.root_agent(),
            Self::Root => owner.root_agent() == name,
            Self::Siblings => !owner.ancestors.is_empty() && owner.ancestors == other.ancestors,
            Self::Parent => has_within(&owner.ancestors, Some(1), name),
            Self::Ancestors(levels) => has_within(&owner.ancestors, *levels, name),
            Self::Children => has_within(&other.ancestors, Some(1), owner.address.name()),
            Self::Descendants(levels) => {
                has_within(&other.ancestors, *levels, owner.address.name())
            }
        }
    }
}

/// Whether a name fits a pattern in which `*` is any run of characters.
fn matches_glob(glob: &str, name: &str) -> bool {
    let Some((start, rest)) = glob.split_once('*') else { return glob == name };
    let (middle, end) = rest.rsplit_once('*').unwrap_or(("", rest));
    let Some(inner) = name.strip_prefix(start).and_then(|name| name.strip_suffix(end)) else {
        return false;
    };
    middle.split('*').try_fold(inner, |text, piece| Some(text.split_once(piece)?.1)).is_some()
}

impl fmt::Display for ScpAgentSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Agent(name) => write!(f, "ep:{name}"),
            Self::Group(name) | Self::Membership(name) => write!(f, "group:{name}"),
            Self::All => f.write_str("*"),
            Self::Handle(glob) => write!(f, "handle:{glob}"),
            Self::Harness(name) => write!(f, "harness:{name}"),
            Self::Agents => f.write_str("kind:agent"),
            Self::Humans => f.write_str("kind:human"),
            Self::Label(key, value) => write!(f, "label:{key}={value}"),
            Self::Fleet(root) => {
                write!(f, "fleet:{}", root.as_ref().map_or("*", SessionName::as_str))
            }
            Self::Machine(label) => {
                write!(f, "machine:{}", label.as_ref().map_or("*", Label::as_str))
            }
            Self::Account(person) => {
                write!(f, "acct:{}", person.as_ref().map_or("*", PersonId::as_str))
            }
            Self::Tree => f.write_str("tree:self"),
            Self::Root => f.write_str("tree:root"),
            Self::Parent => f.write_str("tree:parent"),
            Self::Siblings => f.write_str("tree:siblings"),
            Self::Children => f.write_str("tree:children"),
            Self::Ancestors(None) => f.write_str("tree:ancestors"),
            Self::Ancestors(Some(levels)) => write!(f, "tree:ancestors:{levels}"),
            Self::Descendants(None) => f.write_str("tree:descendants"),
            Self::Descendants(Some(levels)) => write!(f, "tree:descendants:{levels}"),
            Self::Reserved(text) => f.write_str(text),
        }
    }
}

/// A list of selectors, as a client wrote it.
#[derive(Default, Deserialize)]
#[serde(transparent)]
pub(crate) struct ScpSelectorList(List<String, 0, ALLOWED_AGENTS>);

impl ScpSelectorList {
    pub(crate) fn parse_all(&self) -> ScpResult<Vec<ScpAgentSelector>> {
        self.0.iter().map(|text| ScpAgentSelector::parse(text)).collect()
    }
}

/// Returns the agents that `ep:` selectors name, and the other selectors.
pub(crate) fn split_names(
    selectors: &[ScpAgentSelector],
) -> (Vec<SessionName>, Vec<ScpAgentSelector>) {
    let names = selectors.iter().filter_map(ScpAgentSelector::name);
    let patterns = selectors.iter().filter(|selector| selector.name().is_none());
    (names.cloned().collect(), patterns.cloned().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selector_reads_back_as_written_and_a_doubtful_one_is_refused() {
        let valid = "* ep:a handle:*-b* harness:codex kind:agent kind:human label:a=b=c group:g \
                     fleet:* fleet:a machine:desk acct:* acct:bob tree:self tree:root tree:parent \
                     tree:siblings tree:children tree:ancestors tree:descendants:16 org:* \
                     group:o/g";
        for text in valid.split(' ') {
            assert_eq!(ScpAgentSelector::parse(text).unwrap().to_string(), text);
        }
        let invalid = " ep: ep:* ep:API handle: handle:a? kind:bot label:a label:=b \
                       tree:ancestors:0 tree:ancestors:17 tree:parent:1 x:y a,b";
        for text in invalid.split(' ').chain(AMBIGUOUS_WORDS) {
            assert!(ScpAgentSelector::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn glob_matches_the_whole_name() {
        for (glob, matching, other) in [
            ("a", "a", "ab"),
            ("a*", "a", "ba"),
            ("*a", "ba", "ab"),
            ("a*a", "aa", "a"),
            ("*a*b**", "cacbc", "ba"),
            ("a.*", "a.b", "axb"),
        ] {
            assert!(matches_glob(glob, matching) && !matches_glob(glob, other), "{glob}");
        }
    }
}
