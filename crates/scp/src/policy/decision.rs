//! Applies a policy to a pair. Its groups count only in its own selectors, so it widens no other list.

use messaging_core::ids::GroupName;

use super::format::{ScpPolicy, ScpPolicyGroup};
use crate::reach::ScpAgentTreeNode;
use crate::rules::{ScpAgentSelector, ScpRuleDirection, ScpScopePreset};
use crate::view::ScpPeerList;

/// A list that the policy puts on an agent.
pub(crate) struct ScpPolicyCap<'a> {
    /// Where it is in the file, such as `rules[0]`.
    pub(crate) place: String,
    pub(crate) direction: ScpRuleDirection,
    pub(crate) selectors: &'a [ScpAgentSelector],
    /// The group that `group:self` names.
    group: Option<&'a GroupName>,
}

impl ScpPolicyGroup {
    fn contains(&self, fleet: &ScpPeerList, node: &ScpAgentTreeNode) -> bool {
        self.members.iter().any(|member| member.0.matches(fleet, node, node))
    }
}

impl ScpPolicy {
    /// Returns the first `send_to` or `accept_from` that refuses a pair.
    pub(crate) fn pair_refusal(
        &self,
        fleet: &ScpPeerList,
        from: &ScpAgentTreeNode,
        to: &ScpAgentTreeNode,
    ) -> Option<String> {
        for (index, rule) in self.rules.iter().enumerate() {
            for (member, list, owner, other) in
                [("send_to", &rule.send_to, from, to), ("accept_from", &rule.accept_from, to, from)]
            {
                // Children inherit the rule, or an agent could avoid it by starting one.
                let is_subject =
                    |node: &ScpAgentTreeNode| self.selects(fleet, &rule.r#match.0, node, node);
                let lists_other = |selector| self.selects(fleet, selector, owner, other);
                if let Some(list) = &list.0
                    && (is_subject(owner) || fleet.limiting_lineage(owner, other).any(is_subject))
                    && !list.iter().any(lists_other)
                {
                    return Some(format!(
                        "the policy refuses messages from {} to {}: see {member} of rules[{index}]",
                        from.address.name(),
                        to.address.name()
                    ));
                }
            }
        }
        None
    }

    /// Whether an agent has a cap of the policy, or inherits one.
    pub(crate) fn is_scoped(&self, fleet: &ScpPeerList, node: &ScpAgentTreeNode) -> bool {
        fleet.lineage(node).any(|node| !self.caps_of(fleet, node).is_empty())
    }

    /// Whether a cap, `send_to` or `accept_from` applies to an agent or to one of its ancestors.
    pub(crate) fn limits(&self, fleet: &ScpPeerList, node: &ScpAgentTreeNode) -> bool {
        let mut pair_rules = self
            .rules
            .iter()
            .filter(|rule| rule.send_to.0.is_some() || rule.accept_from.0.is_some());
        self.is_scoped(fleet, node)
            || pair_rules.any(|rule| {
                fleet.lineage(node).any(|node| self.selects(fleet, &rule.r#match.0, node, node))
            })
    }

    /// Returns the place of a cap on `owner` or its ancestors that excludes `other`.
    pub(crate) fn limiting_cap(
        &self,
        fleet: &ScpPeerList,
        owner: &ScpAgentTreeNode,
        direction: ScpRuleDirection,
        other: &ScpAgentTreeNode,
    ) -> Option<String> {
        fleet.limiting_lineage(owner, other).find_map(|node| {
            let (caps, opposite_caps): (Vec<_>, Vec<_>) =
                self.caps_of(fleet, node).into_iter().partition(|cap| cap.direction == direction);
            let admits = |cap: &ScpPolicyCap<'_>| {
                cap.selectors.iter().any(|selector| match (selector, cap.group) {
                    (ScpAgentSelector::Group(name), Some(own)) if name.as_str() == "self" => {
                        self.group_admits(fleet, own, other)
                    }
                    (ScpAgentSelector::Group(name), _) => self.group_admits(fleet, name, other),
                    _ => selector.admits(fleet, node, other, true),
                })
            };

            // A direction without a list admits only the agent's own tree.
            let limit = if caps.is_empty() && node.is_outside_tree(other) {
                opposite_caps.first()
            } else {
                caps.iter().find(|cap| !admits(cap))
            };
            limit.map(|cap| cap.place.clone())
        })
    }

    /// Returns an agent's own caps.
    pub(crate) fn caps_of<'a>(
        &'a self,
        fleet: &ScpPeerList,
        node: &ScpAgentTreeNode,
    ) -> Vec<ScpPolicyCap<'a>> {
        let mut caps = Vec::new();
        let mut add = |place: String,
                       both: Option<&'a [ScpAgentSelector]>,
                       group: Option<&'a ScpPolicyGroup>| {
            for direction in ScpRuleDirection::BOTH {
                let explicit =
                    group.and_then(|group| direction.pick(&group.r#in, &group.out).0.as_deref());
                let has_direction =
                    self.defaults.symmetric_presets || direction == ScpRuleDirection::Out;
                let implied = if has_direction { both } else { None };
                caps.extend(explicit.or(implied).map(|selectors| ScpPolicyCap {
                    place: place.clone(),
                    direction,
                    selectors,
                    group: group.map(|group| &group.name),
                }));
            }
        };

        for (index, rule) in self.rules.iter().enumerate() {
            if rule.scope.0.is_some() && self.selects(fleet, &rule.r#match.0, node, node) {
                add(format!("rules[{index}]"), rule.scope.0.as_deref(), None);
            }
        }
        for (index, group) in self.groups.iter().enumerate() {
            if group.contains(fleet, node) {
                add(format!("groups[{index}]"), group.rules.0.as_deref(), Some(group));
            }
        }
        if let Some(selectors) = self.defaults.child_default.and_then(ScpScopePreset::selectors)
            && fleet.endpoint_of(node).is_some_and(|row| row.parent.is_some() && !row.has_grant_cap)
        {
            add("child_default".to_owned(), Some(selectors), None);
        }
        caps
    }

    fn selects(
        &self,
        fleet: &ScpPeerList,
        selector: &ScpAgentSelector,
        owner: &ScpAgentTreeNode,
        other: &ScpAgentTreeNode,
    ) -> bool {
        match selector {
            ScpAgentSelector::Group(name) => self.group_admits(fleet, name, other),
            _ => selector.matches(fleet, owner, other),
        }
    }

    fn group_admits(&self, fleet: &ScpPeerList, name: &GroupName, node: &ScpAgentTreeNode) -> bool {
        self.groups.iter().any(|group| group.name == *name && group.contains(fleet, node))
    }
}
