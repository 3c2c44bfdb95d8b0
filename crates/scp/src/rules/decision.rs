//! Decides a pair by the lists of caps and by the policy. It only narrows the daemon's decision.

use std::collections::BTreeMap;

use super::{ScpAgentSelector, ScpRuleDirection, ScpScopeCap};
use crate::error::{ScpError, ScpErrorKind, ScpResult};
use crate::reach::ScpAgentTreeNode;
use crate::store::{HUMAN, ScpParticipant};
use crate::view::ScpPeerList;

impl ScpPeerList {
    /// Whether `from` may start an exchange with `to`.
    pub(crate) fn reaches(&self, from: &ScpAgentTreeNode, to: &ScpAgentTreeNode) -> bool {
        from.reaches(to) && self.check_rules(from, to, false).is_ok()
    }

    /// Whether `viewer` is the session, has authority over it, or reaches it.
    pub(crate) fn sees(&self, viewer: &ScpAgentTreeNode, node: &ScpAgentTreeNode) -> bool {
        viewer.address == node.address
            || self.has_authority(viewer, node)
            || self.reaches(viewer, node)
    }

    /// Checks what only this server enforces. A reply passes the lists, but not `send_to` and `accept_from`.
    pub(crate) fn check_rules(
        &self,
        from: &ScpAgentTreeNode,
        to: &ScpAgentTreeNode,
        is_reply: bool,
    ) -> ScpResult<()> {
        if !is_reply && let Some(reason) = self.list_refusal(from, to) {
            let may_know = self.has_authority(from, to);
            return Err(if may_know {
                ScpErrorKind::ScopeRefused.error(reason)
            } else {
                ScpError::out_of_scope()
            });
        }
        self.policy
            .pair_refusal(self, from, to)
            .map_or(Ok(()), |reason| Err(ScpErrorKind::PolicyRefused.error(reason)))
    }

    /// Returns which list refuses a pair, and how to widen it.
    pub(crate) fn list_refusal(
        &self,
        from: &ScpAgentTreeNode,
        to: &ScpAgentTreeNode,
    ) -> Option<String> {
        let is_with_person =
            from.is_at_terminal() || (to.address.is_local() && to.address.is_human());
        let is_downwards = from.address == to.address
            || (!from.address.is_human() && self.is_descendant(to, from));
        if !self.has_rules || is_downwards || (is_with_person && self.policy.defaults.human_always)
        {
            return None;
        }

        [(from, ScpRuleDirection::Out, to), (to, ScpRuleDirection::In, from)].into_iter().find_map(
            |(owner, direction, other)| {
                let limit = self.limiting_list(owner, direction, other)?;
                let pair = direction.pick(
                    "the recipient does not accept the sender",
                    "the sender may not write to the recipient",
                );
                Some(format!("{}: {pair}, by {limit}", direction.as_str()))
            },
        )
    }

    /// Describes the first list of `owner` that excludes `other`.
    pub(super) fn limiting_list(
        &self,
        owner: &ScpAgentTreeNode,
        direction: ScpRuleDirection,
        other: &ScpAgentTreeNode,
    ) -> Option<String> {
        ScpListCheck { fleet: self, direction, other, known: BTreeMap::new() }.limiting_list(owner)
    }

    /// Whether a cap that the person set on an ancestor excludes `other`. No agent's widening overrides that.
    pub(super) fn inherits_persons_limit(
        &self,
        owner: &ScpAgentTreeNode,
        direction: ScpRuleDirection,
        other: &ScpAgentTreeNode,
    ) -> bool {
        self.limiting_lineage(owner, other).skip(1).any(|node| {
            let cap =
                self.endpoint_of(node).and_then(|row| row.caps.iter().find(|cap| cap.by == HUMAN));
            cap.is_some_and(|cap| match &cap.lists {
                Some(lists) => !lists
                    .of(direction)
                    .iter()
                    .any(|entry| entry.selector.admits(self, node, other, true)),
                None => !node.scope_includes(other),
            })
        })
    }

    /// Whether `other` is on the allow list of `owner` only for the opposite direction.
    pub(super) fn is_widened_only_against(
        &self,
        owner: &ScpAgentTreeNode,
        direction: ScpRuleDirection,
        other: &ScpAgentTreeNode,
    ) -> bool {
        let Some(ScpParticipant { selectors, .. }) = self.endpoint_of(owner) else { return false };
        let mut matching = selectors
            .allowances
            .iter()
            .filter(|one| one.selector.admits(self, owner, other, one.by == HUMAN))
            .peekable();

        other.address.local_name().is_some_and(|name| selectors.added.contains(name))
            && matching.peek().is_some()
            && !matching.any(|one| one.opens(direction))
    }

    /// Whether the endpoint `id` may give others access to `other`.
    pub(super) fn may_pass_on(
        &self,
        id: &str,
        direction: ScpRuleDirection,
        other: &ScpAgentTreeNode,
    ) -> bool {
        ScpListCheck { fleet: self, direction, other, known: BTreeMap::new() }.may_pass_on(id)
    }

    /// Returns an agent, and the ancestors whose lists it inherits for `other`. No list limits an ancestor within its own subtree.
    pub(crate) fn limiting_lineage<'a>(
        &'a self,
        owner: &'a ScpAgentTreeNode,
        other: &'a ScpAgentTreeNode,
    ) -> impl Iterator<Item = &'a ScpAgentTreeNode> {
        self.lineage(owner).take_while(|node| {
            node.address == owner.address || !other.is_in_subtree(node.address.name())
        })
    }

    /// Whether a session or one of its ancestors has a cap with lists.
    pub(crate) fn is_under_lists(&self, node: &ScpAgentTreeNode) -> bool {
        self.confinement(node).is_some()
            || self
                .lineage(node)
                .any(|node| self.endpoint_of(node).is_some_and(ScpParticipant::has_lists))
    }
}

/// Checks lists of one direction against one session.
struct ScpListCheck<'a> {
    fleet: &'a ScpPeerList,
    direction: ScpRuleDirection,
    other: &'a ScpAgentTreeNode,
    /// The result for each widener, so that none is checked twice and a cycle denies.
    known: BTreeMap<String, bool>,
}

impl ScpListCheck<'_> {
    fn limiting_list(&mut self, owner: &ScpAgentTreeNode) -> Option<String> {
        let Self { fleet, direction, other, .. } = *self;
        if let Some(place) = fleet.policy.limiting_cap(fleet, owner, direction, other) {
            return Some(format!(
                "{place} of the policy file; only an edit of that file widens it"
            ));
        }

        if fleet.confinement(owner).is_some_and(|id| fleet.confinement(other) != Some(id)) {
            return Some(
                "the rules of an ancestor that has ended; only a new endpoint is free of them"
                    .to_owned(),
            );
        }

        for node in fleet.limiting_lineage(owner, other) {
            let Some(row) = fleet.endpoint_of(node) else { continue };
            if let Some(cap) = row.caps.iter().find(|cap| !self.cap_admits(cap, row, node)) {
                let list = match cap.by.as_str() {
                    _ if node.address != owner.address => {
                        "a list that it inherits; an ancestor further up"
                    }
                    HUMAN => "the person's cap; the person",
                    by if by == row.id => "its own rules; an ancestor, an admin or the person",
                    _ => "the cap of an ancestor or admin; its author",
                };
                return Some(format!("{list} can widen it with rules_widen"));
            }

            // A widening from above overrides what the endpoint inherits.
            let mut allowances = row
                .selectors
                .allowances
                .iter()
                .filter(|allowance| allowance.by != row.id && allowance.opens(direction));
            if allowances.any(|allowance| {
                self.widening_admits(&allowance.selector, &allowance.by, node)
                    && (allowance.by == HUMAN
                        || !fleet.inherits_persons_limit(node, direction, other))
            }) {
                break;
            }
        }
        None
    }

    fn cap_admits(
        &mut self,
        cap: &ScpScopeCap,
        row: &ScpParticipant,
        owner: &ScpAgentTreeNode,
    ) -> bool {
        let Self { fleet, direction, other, .. } = *self;
        let Some(lists) = &cap.lists else {
            if fleet.is_widened_only_against(owner, direction, other) {
                return false;
            }

            // The daemon enforces this cap, but always exempts the person.
            let is_limited_person = other.address.is_human() && !fleet.policy.defaults.human_always;
            return !is_limited_person
                || cap.is_inherited()
                || cap
                    .base_selectors()
                    .iter()
                    .any(|selector| selector.matches(fleet, owner, other));
        };

        let is_listed = lists.of(direction).iter().any(|entry| match &entry.via {
            Some(via) => self.widening_admits(&entry.selector, via, owner),
            None => entry.selector.admits(fleet, owner, other, cap.by == HUMAN),
        });
        let mut memberships =
            row.selectors.allowances.iter().filter(|allowance| allowance.is_membership());
        is_listed
            || memberships.any(|allowance| {
                fleet.may_loosen(&allowance.by, owner, cap)
                    && self.widening_admits(&allowance.selector, &allowance.by, owner)
            })
    }

    fn widening_admits(
        &mut self,
        selector: &ScpAgentSelector,
        via: &str,
        owner: &ScpAgentTreeNode,
    ) -> bool {
        selector.admits(self.fleet, owner, self.other, via == HUMAN) && self.may_pass_on(via)
    }

    fn may_pass_on(&mut self, id: &str) -> bool {
        if let Some(known) = self.known.get(id) {
            return *known;
        }
        self.known.insert(id.to_owned(), false);

        let Self { fleet, other, .. } = *self;
        let may_pass_on = fleet.node_of_id(id).is_some_and(|widener| {
            widener.address == other.address
                || fleet.has_authority(widener, other)
                || (widener.scope_includes(other) && self.limiting_list(widener).is_none())
        });
        self.known.insert(id.to_owned(), may_pass_on);
        may_pass_on
    }
}
