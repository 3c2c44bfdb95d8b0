//! Keeps the daemon's allow lists, which hold only existing agents, in step with selectors: adds an
//! agent when it joins, and removes it when it no longer matches. Every caller holds `claiming`.

use std::collections::BTreeSet;

use messaging_core::ids::{GroupName, SessionName};
use messaging_ipc::methods::scope::ALLOWED_AGENTS;
use serde::{Deserialize, Serialize};

use super::admins::ScpAdminDomain;
use super::{ScpAgentSelector, ScpRuleDirection, allow, caps, disallow, is_capped_above};
use crate::broker::ScpBroker;
use crate::error::{ScpErrorKind, ScpResult};
use crate::reach::ScpAgentTreeNode;
use crate::store::{HUMAN, ScpParticipant};
use crate::view::ScpPeerList;

/// The most selectors of one endpoint: a full `allow`, and as many again from groups and widening.
pub(super) const MAX_SELECTORS: usize = 2 * ALLOWED_AGENTS;

/// An endpoint's selectors that also apply to agents that join later.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct ScpPersistentSelectors {
    pub(crate) allowances: Vec<ScpAllowedSelector>,
    /// The agents that are on its allow list only because of these selectors.
    pub(super) added: BTreeSet<SessionName>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ScpAllowedSelector {
    pub(super) selector: ScpAgentSelector,
    /// The id of the endpoint that gave it. It admits only agents which that endpoint reaches.
    pub(crate) by: String,
    /// The only direction that it opens. The daemon's entry opens both, so this server closes the other.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) direction: Option<ScpRuleDirection>,
}

impl ScpAllowedSelector {
    pub(super) fn opens(&self, direction: ScpRuleDirection) -> bool {
        self.direction.is_none_or(|only| only == direction)
    }

    pub(super) fn is_membership(&self) -> bool {
        matches!(self.selector, ScpAgentSelector::Membership(_))
    }

    /// Returns who adds its matches in the daemon; nobody if its giver has ended or a cap overrules them.
    fn granting_endpoint(
        &self,
        ScpSelectorMatcher { broker, fleet }: &ScpSelectorMatcher<'_>,
        row: &ScpParticipant,
        other: &ScpAgentTreeNode,
    ) -> Option<ScpParticipant> {
        if self.by == row.id {
            // The daemon does not let an endpoint change its own allow list.
            let has_only_own_caps = row.caps.iter().all(|cap| cap.by == row.id);
            return if has_only_own_caps { broker.human_endpoint().ok() } else { None };
        }

        let by = broker
            .endpoint(&self.by)
            .ok()
            .filter(|by| !by.is_gone && !is_capped_above(broker, fleet, by, row))?;
        let author = fleet.node_of_id(&by.id)?;
        let node = fleet.node_of_id(&row.id)?;
        let is_admin = fleet.is_admin_of(author, node);
        if !is_admin && !fleet.is_under_lists(author) {
            return Some(by);
        }

        // The daemon's entry works in both directions, unless lists narrow it.
        let permits = ScpRuleDirection::BOTH.map(|direction| {
            fleet.may_pass_on(&by.id, direction, other)
                && !fleet.inherits_persons_limit(node, direction, other)
        });
        let is_permitted = match self.direction {
            Some(direction) => direction.pick(permits[0], permits[1]),
            // The endpoint can drop its own lists, so they do not count.
            None if row.caps.iter().any(|cap| cap.by != row.id && cap.lists.is_some()) => {
                permits != [false; 2]
            }
            None => permits == [true; 2],
        };
        if !is_permitted {
            return None;
        }

        // The daemon knows no admins.
        if is_admin { broker.human_endpoint().ok() } else { Some(by) }
    }
}

/// The sessions and groups that selectors are matched against.
struct ScpSelectorMatcher<'a> {
    broker: &'a ScpBroker,
    fleet: ScpPeerList,
}

impl<'a> ScpSelectorMatcher<'a> {
    async fn fetch(broker: &'a ScpBroker) -> ScpResult<Self> {
        caps::adopt_daemon_scopes(broker).await?;
        Ok(Self { broker, fleet: ScpPeerList::fetch_with_groups(broker).await? })
    }

    fn matches(
        &self,
        allowance: &ScpAllowedSelector,
        own: &ScpAgentTreeNode,
        name: &SessionName,
    ) -> bool {
        let Ok(other_node) = self.fleet.node(name) else { return false };
        match &allowance.selector {
            // Subagents are left out, because their number would fill the list.
            ScpAgentSelector::Siblings => {
                !own.ancestors.is_empty()
                    && own.ancestors == other_node.ancestors
                    && !self.broker.endpoint_by_handle(name).is_some_and(|row| row.is_subagent())
            }
            ScpAgentSelector::Group(group) | ScpAgentSelector::Membership(group) => {
                self.fleet.is_member(group, name)
                    && (allowance.by == HUMAN || own.root() == other_node.root())
            }
            selector => selector.admits(&self.fleet, own, other_node, false),
        }
    }

    /// Puts an agent on an endpoint's allow list, if one of its selectors admits that agent.
    async fn allow_if_selected(&self, row: &ScpParticipant, name: &SessionName) -> ScpResult<()> {
        let own_node = self.fleet.node(&row.handle)?;
        let matching_selectors =
            row.selectors.allowances.iter().filter(|one| self.matches(one, own_node, name));
        for actor in matching_selectors
            .filter_map(|one| one.granting_endpoint(self, row, self.fleet.node(name).ok()?))
        {
            // Record it first, so that a crash leaves no entry that would never be removed.
            self.broker
                .update_endpoint(&row.id, |row| row.selectors.added.extend([name.clone()]))?;
            match allow(self.broker, &actor, &row.handle, name.clone()).await {
                Ok(true) => break,
                Err(error)
                    if matches!(error.kind, ScpErrorKind::Unavailable | ScpErrorKind::Internal) =>
                {
                    return Err(error);
                }
                // One endpoint's full list must not keep another from joining.
                _ => detach_entry(self.broker, &row.handle, name)?,
            }
        }
        Ok(())
    }

    /// Removes an endpoint's lapsed memberships, and the entries that no selector admits any more.
    async fn prune(&self, row: &ScpParticipant) -> ScpResult<()> {
        let own_node = self.fleet.node(&row.handle)?;
        let ScpPersistentSelectors { mut allowances, mut added } = row.selectors.clone();
        allowances.retain(|one| match &one.selector {
            ScpAgentSelector::Membership(group) => self.fleet.is_member(group, &row.handle),
            _ => true,
        });
        added.retain(|name| allowances.iter().any(|one| self.matches(one, own_node, name)));

        for name in row.selectors.added.difference(&added) {
            disallow(self.broker, &row.handle, name.clone()).await?;
            // The daemon also removes the entry from descendants, which may have it in their own right.
            let is_descendant_with_entry = |below: &ScpParticipant| {
                below.selectors.added.contains(name)
                    && self.broker.ancestors(below).contains(&row.id)
            };
            for below in self.broker.endpoints(is_descendant_with_entry) {
                self.allow_if_selected(&below, name).await?;
            }
        }

        let selectors = ScpPersistentSelectors { allowances, added };
        if selectors == row.selectors {
            return Ok(());
        }
        self.broker.update_endpoint(&row.id, |row| row.selectors = selectors)
    }
}

fn endpoints_with_selectors(broker: &ScpBroker) -> Vec<ScpParticipant> {
    broker.endpoints(|row| row.selectors != ScpPersistentSelectors::default())
}

/// Gives selectors to an endpoint, unless it is open. They take effect with [`fill_allow_lists`].
pub(crate) fn add_selectors(
    broker: &ScpBroker,
    id: &str,
    by: &str,
    selectors: Vec<ScpAgentSelector>,
) -> ScpResult<()> {
    let both_directions =
        |selector| ScpAllowedSelector { selector, by: by.to_owned(), direction: None };
    add_allowances(broker, id, selectors.into_iter().map(both_directions).collect())
}

/// Does as [`add_selectors`], for selectors that may have a direction.
pub(super) fn add_allowances(
    broker: &ScpBroker,
    id: &str,
    selectors: Vec<ScpAllowedSelector>,
) -> ScpResult<()> {
    let mut row = broker.endpoint(id)?;
    if selectors.is_empty() || row.caps.is_empty() {
        return Ok(());
    }

    let allowances = &mut row.selectors.allowances;
    for new_selector in selectors {
        if !allowances.contains(&new_selector) {
            allowances.push(new_selector);
        }
    }
    if allowances.len() > MAX_SELECTORS {
        return Err(ScpErrorKind::TooLarge
            .error(format!("an endpoint has at most {MAX_SELECTORS} selectors")));
    }
    broker.save(&row)
}

/// Lets an endpoint reach the members of groups that `by` put it in, unless it has rules of its own.
pub(crate) fn add_group_selectors(
    broker: &ScpBroker,
    row: &ScpParticipant,
    by: &str,
    names: &[GroupName],
) -> ScpResult<()> {
    if row.id == by || row.caps.iter().any(|cap| cap.by == row.id) {
        return Ok(());
    }
    add_selectors(
        broker,
        &row.id,
        by,
        names.iter().cloned().map(ScpAgentSelector::Membership).collect(),
    )
}

/// Removes the selectors and admins of a dropped group, so that they do not match a new group of its name.
pub(crate) async fn forget_group(broker: &ScpBroker, name: &GroupName) -> ScpResult<()> {
    let selector = ScpAgentSelector::Group(name.clone());
    let domain = ScpAdminDomain::Group(name.clone());
    for row in broker.endpoints(|row| !row.caps.is_empty() || !row.admin_roles.is_empty()) {
        broker.update_endpoint(&row.id, |row| {
            row.selectors.allowances.retain(|one| one.selector != selector);
            row.admin_roles.retain(|role| role.domain != domain);
            for lists in row.caps.iter_mut().filter_map(|cap| cap.lists.as_mut()) {
                lists.r#in.retain(|entry| entry.selector != selector);
                lists.out.retain(|entry| entry.selector != selector);
            }
        })?;
    }
    prune(broker).await
}

/// Makes the entry for `other` on an agent's allow list independent of its selectors.
pub(super) fn detach_entry(
    broker: &ScpBroker,
    agent: &SessionName,
    other: &SessionName,
) -> ScpResult<()> {
    let Some(mut row) = broker.endpoint_by_handle(agent) else { return Ok(()) };
    if row.selectors.added.remove(other) { broker.save(&row) } else { Ok(()) }
}

/// Adds the entries between one agent and all others. Other pairs stay as the person may have left them.
pub(crate) async fn fill_allow_lists(broker: &ScpBroker, agent: &SessionName) -> ScpResult<()> {
    if endpoints_with_selectors(broker).is_empty() {
        return Ok(());
    }
    let matcher = ScpSelectorMatcher::fetch(broker).await?;
    for row in endpoints_with_selectors(broker) {
        let own_node = matcher.fleet.node(&row.handle)?;
        let excluded_peers =
            matcher.fleet.peers.iter().filter(|peer| !own_node.scope_includes(&peer.node));
        for name in excluded_peers.filter_map(|peer| peer.node.address.local_name()) {
            if (row.handle == *agent) != (name == agent) {
                matcher.allow_if_selected(&row, name).await?;
            }
        }
    }
    Ok(())
}

/// Removes the entries that no selector admits any more.
pub(crate) async fn prune(broker: &ScpBroker) -> ScpResult<()> {
    if endpoints_with_selectors(broker).is_empty() {
        return Ok(());
    }
    let matcher = ScpSelectorMatcher::fetch(broker).await?;
    for row in endpoints_with_selectors(broker) {
        matcher.prune(&broker.endpoint(&row.id)?).await?;
    }
    Ok(())
}
