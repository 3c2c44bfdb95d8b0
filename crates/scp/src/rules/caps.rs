//! Caps, which record who has limited an endpoint to which scope. This module keeps the endpoint's
//! scope in the daemon equal to its narrowest cap.

use std::fs;
use std::path::{Path, PathBuf};

use messaging_core::ids::SessionName;
use messaging_ipc::call as ipc;
use messaging_ipc::methods::scope::SetAgentScope;
use messaging_ipc::shapes::WorkerScope;
use messaging_runtime::files::{self, IoResultExt as _, PathError};
use serde::{Deserialize, Serialize};

use super::persistent_selectors::ScpPersistentSelectors;
use super::{ScpAgentSelector, ScpRuleDirection, ScpRuleEntry, ScpRuleLists};
use crate::ScpProtocolRevision;
use crate::broker::ScpBroker;
use crate::error::{ScpResult, not_found_as_none};
use crate::reach::ScpAgentTreeNode;
use crate::store::{HUMAN, ScpEndpointGrant, ScpParticipant};
use crate::view;

const INHERITED: &str = "inherited";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ScpScopePreset {
    None,
    Parent,
    Tree,
    Open,
}

impl ScpScopePreset {
    /// Returns the daemon's equivalent scope. The daemon's `parent` scope matches SCP's `tree`
    /// preset: the parent and the descendants.
    pub(crate) fn scope(self) -> Option<WorkerScope> {
        match self {
            Self::None => Some(WorkerScope::None),
            Self::Parent | Self::Tree => Some(WorkerScope::Parent),
            Self::Open => None,
        }
    }

    /// Returns its list; none for `open`.
    pub(crate) fn selectors(self) -> Option<&'static [ScpAgentSelector]> {
        match self {
            Self::None => Some(&[]),
            Self::Parent => Some(&[ScpAgentSelector::Parent]),
            Self::Tree => Some(&[ScpAgentSelector::Parent, ScpAgentSelector::Descendants(None)]),
            Self::Open => None,
        }
    }
}

/// A limit on an endpoint.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ScpScopeCap {
    /// The id of the endpoint that set the cap, or `inherited`. For the rules that an endpoint set
    /// for itself, this is its own id.
    pub(crate) by: String,
    pub(crate) scope: WorkerScope,
    /// `None` for a scope that was set in the daemon.
    pub(crate) preset: Option<ScpScopePreset>,
    /// What this server admits within `scope`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) lists: Option<ScpRuleLists>,
}

impl ScpScopeCap {
    /// Returns the cap of a preset; none for `open`.
    pub(crate) fn of(by: &str, preset: ScpScopePreset) -> Option<Self> {
        Some(Self { by: by.to_owned(), scope: preset.scope()?, preset: Some(preset), lists: None })
    }

    pub(crate) fn with_lists(by: &str, lists: ScpRuleLists) -> Self {
        Self { by: by.to_owned(), scope: lists.required_scope(), preset: None, lists: Some(lists) }
    }

    /// Returns the selectors of its scope.
    pub(super) fn base_selectors(&self) -> &'static [ScpAgentSelector] {
        use ScpAgentSelector::{Account, All, Descendants, Machine, Parent, Tree};
        match self.scope {
            WorkerScope::None => &[],
            WorkerScope::Parent if self.preset == Some(ScpScopePreset::Parent) => &[Parent],
            WorkerScope::Parent => &[Parent, Descendants(None)],
            WorkerScope::Tree => &[Tree],
            WorkerScope::Own => &[Tree, Machine(None)],
            WorkerScope::Team => &[All, Account(None)],
        }
    }

    /// Returns its lists, or those that admit what the daemon admits under it.
    pub(crate) fn to_lists(&self, row: &ScpParticipant, node: &ScpAgentTreeNode) -> ScpRuleLists {
        if let Some(lists) = &self.lists {
            return lists.clone();
        }
        // The daemon's `parent` admits descendants too, whatever the preset.
        let base = Self { preset: None, ..self.clone() }.base_selectors().iter().cloned();
        let named = node.allowed.iter().filter(|name| !row.selectors.added.contains(*name));
        let mut lists =
            ScpRuleLists::symmetric(base.chain(named.cloned().map(ScpAgentSelector::Agent)));

        for allowance in
            row.selectors.allowances.iter().filter(|allowance| !allowance.is_membership())
        {
            let via = (allowance.by != row.id).then(|| allowance.by.clone());
            for direction in ScpRuleDirection::BOTH.into_iter().filter(|one| allowance.opens(*one))
            {
                lists.add(
                    direction,
                    ScpRuleEntry { selector: allowance.selector.clone(), via: via.clone() },
                );
            }
        }
        lists
    }

    pub(crate) fn is_inherited(&self) -> bool {
        self.by == INHERITED
    }
}

/// Returns a scope of the daemon, unless it limits nothing.
pub(crate) fn scope_if_limiting(scope: WorkerScope) -> Option<WorkerScope> {
    (scope != WorkerScope::Team).then_some(scope)
}

/// Whether the daemon keeps the allow lists at this change of scope.
fn is_widened(old: Option<WorkerScope>, new: Option<WorkerScope>) -> bool {
    old.is_some_and(|old| new.is_none_or(|new| old < new))
}

impl ScpParticipant {
    /// Replaces the cap of `cap.by`.
    pub(crate) fn set_cap(&mut self, cap: ScpScopeCap) {
        self.caps.retain(|old| old.by != cap.by);
        self.caps.push(cap);
        self.scope = self.narrowest_scope();
    }

    pub(crate) fn remove_cap(&mut self, by: &str) {
        self.caps.retain(|old| old.by != by);
        self.scope = self.narrowest_scope();
    }

    /// Whether it has a cap with lists or a one-way selector, which only this server enforces.
    pub(crate) fn has_lists(&self) -> bool {
        self.caps.iter().any(|cap| cap.lists.is_some())
            || self.selectors.allowances.iter().any(|one| one.direction.is_some())
    }

    fn narrowest_scope(&self) -> Option<WorkerScope> {
        self.narrowest_cap().and_then(scope_if_limiting)
    }

    /// Returns the scope of its narrowest cap. A cap whose lists admit other people has the scope `team`.
    pub(super) fn narrowest_cap(&self) -> Option<WorkerScope> {
        self.caps.iter().map(|cap| cap.scope).min()
    }

    fn inherit_scope(&mut self, parent: Option<WorkerScope>) {
        match parent {
            Some(scope) => self.set_cap(ScpScopeCap {
                by: INHERITED.to_owned(),
                scope,
                preset: None,
                lists: None,
            }),
            None => self.remove_cap(INHERITED),
        }
    }

    /// If the scope that the daemon enforces does not match the caps stored here, records it as a
    /// cap set by the person. Returns whether it did.
    fn adopt_daemon_scope(&mut self, enforced: Option<WorkerScope>) -> bool {
        if enforced == self.narrowest_scope() {
            return false;
        }
        self.record_persons_scope(enforced);
        true
    }

    fn record_persons_scope(&mut self, enforced: Option<WorkerScope>) {
        if !is_widened(self.scope, enforced) {
            self.selectors = ScpPersistentSelectors::default();
        }
        self.caps.retain(|cap| enforced.is_some_and(|scope| cap.scope >= scope));
        let lists = self.caps.iter().find(|cap| cap.by == HUMAN).and_then(|cap| cap.lists.clone());
        match enforced {
            Some(scope) => {
                self.set_cap(ScpScopeCap { by: HUMAN.to_owned(), scope, preset: None, lists })
            }
            None => self.scope = None,
        }
    }

    /// Returns the selectors of a new endpoint: those that both its own rules and the caps from above admit.
    pub(crate) fn initial_selectors(
        &self,
        claimed: Vec<ScpAgentSelector>,
        grant: Option<&ScpEndpointGrant>,
    ) -> Vec<ScpAgentSelector> {
        let has_rules = self.caps.iter().any(|cap| cap.by == self.id);
        if self.caps.iter().all(|cap| cap.by == self.id) {
            return claimed;
        }
        let granted_selectors = grant.into_iter().flat_map(ScpEndpointGrant::selectors);
        granted_selectors.filter(|selector| !has_rules || claimed.contains(selector)).collect()
    }
}

/// Records the scopes that the person has changed with `messaging workers scope`. The caller holds `claiming`.
pub(crate) async fn adopt_daemon_scopes(broker: &ScpBroker) -> ScpResult<()> {
    // The notes are read first, so that the scopes are at least as new.
    let note_of = |row: &ScpParticipant| {
        scope_note_path(&broker.options.home, broker.options.protocol, &row.handle)
    };
    let noted = broker.endpoints(|row| row.keeper.is_some() && note_of(row).exists());
    let scopes = view::scopes(broker).await?;

    for mut row in broker.endpoints(|_| true) {
        let found = scopes.iter().find(|found| found.agent == row.handle);
        let enforced = found.map_or(row.scope, |found| scope_if_limiting(found.scope));
        if noted.iter().any(|noted| noted.id == row.id) {
            // A note can only add a cap, so an agent gains nothing by writing one.
            if !row.adopt_daemon_scope(enforced) && enforced.is_some() {
                row.record_persons_scope(enforced);
            }
            broker.save(&row)?;
            let _ = fs::remove_file(note_of(&row));
        } else if row.adopt_daemon_scope(enforced) {
            broker.save(&row)?;
        }
    }
    Ok(())
}

/// Tells the home's servers that the person has set a worker's scope. The daemon's list does not show
/// that if the scope stayed the same, and the worker's parent could then lift it.
pub fn note_persons_scope(home: &Path, worker: &SessionName) -> Result<(), PathError> {
    for protocol in ScpProtocolRevision::ALL {
        if home.join(format!("scp/{}.db", protocol.slug())).exists() {
            let path = scope_note_path(home, protocol, worker);
            files::replace(&path, b"").with_path("write", &path)?;
        }
    }
    Ok(())
}

/// Deletes a note about an earlier holder of a name.
pub(crate) fn forget_scope_note(broker: &ScpBroker, name: &SessionName) {
    let _ = fs::remove_file(scope_note_path(&broker.options.home, broker.options.protocol, name));
}

fn scope_note_path(home: &Path, protocol: ScpProtocolRevision, worker: &SessionName) -> PathBuf {
    home.join(format!("scp/{}.{worker}.scope", protocol.slug()))
}

/// Limits a new endpoint to its parent's scope. The caller holds `claiming`.
pub(crate) async fn inherit_parent_scope(
    broker: &ScpBroker,
    requested: &mut ScpParticipant,
) -> ScpResult<()> {
    let Some(parent) = &requested.parent else { return Ok(()) };
    adopt_daemon_scopes(broker).await?;
    let scope = broker.endpoint(parent)?.narrowest_cap();
    requested.inherit_scope(scope);
    Ok(())
}

/// Edits an endpoint's caps, and applies the result to it and its descendants. Unless that widens the endpoint, the daemon also
/// empties their allow lists. The caller holds `claiming`.
pub(crate) async fn edit_caps(
    broker: &ScpBroker,
    id: &str,
    edit: impl FnOnce(&mut ScpParticipant),
) -> ScpResult<()> {
    adopt_daemon_scopes(broker).await?;
    let mut root = broker.endpoint(id)?;
    edit(&mut root);
    apply_scope(broker, &root).await?;
    let mut descendants = broker.endpoints(|row| row.id != id && broker.is_in_subtree(row, id));
    descendants.sort_by_key(|row| broker.ancestors(row).len());
    for mut row in descendants {
        let previous_caps = row.caps.clone();
        let parent = row.parent.as_ref().map(|id| broker.endpoint(id)).transpose()?;
        row.inherit_scope(parent.and_then(|parent| parent.narrowest_cap()));
        if row.caps != previous_caps {
            apply_scope(broker, &row).await?;
        }
    }
    Ok(())
}

async fn apply_scope(broker: &ScpBroker, row: &ScpParticipant) -> ScpResult<()> {
    if !is_widened(broker.endpoint(&row.id)?.scope, row.scope) {
        let loses_selectors = |below: &ScpParticipant| {
            below.selectors != ScpPersistentSelectors::default()
                && broker.is_in_subtree(below, &row.id)
        };
        for below in broker.endpoints(loses_selectors) {
            broker.update_endpoint(&below.id, |below| {
                below.selectors = ScpPersistentSelectors::default()
            })?;
        }
    }

    let scope_params =
        SetAgentScope { agent: row.handle.clone(), scope: row.scope.unwrap_or(WorkerScope::Team) };
    // A session that has expired gets the scope when it is registered again.
    not_found_as_none(broker.call::<ipc::ScopeSet>(&scope_params).await)?;
    broker.update_endpoint(&row.id, |stored| {
        stored.caps = row.caps.clone();
        stored.scope = row.scope;
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(caps: &[(&str, ScpScopePreset)]) -> ScpParticipant {
        let mut row = ScpParticipant {
            id: "own".into(),
            ..ScpParticipant::new("api".parse().unwrap(), "codex").unwrap()
        };
        for cap in caps.iter().filter_map(|(by, preset)| ScpScopeCap::of(by, *preset)) {
            row.set_cap(cap);
        }
        row
    }

    #[test]
    fn lifting_a_cap_never_undoes_a_scope_that_the_person_set() {
        let mut row = endpoint(&[("lead", ScpScopePreset::Parent)]);
        assert!(!row.adopt_daemon_scope(Some(WorkerScope::Parent)));
        assert!(row.adopt_daemon_scope(Some(WorkerScope::None)));
        row.remove_cap("lead");
        assert_eq!(row.scope, Some(WorkerScope::None));
        assert!(row.adopt_daemon_scope(None));
        assert_eq!((row.scope, row.caps.len()), (None, 0));
    }

    #[test]
    fn a_claim_allows_itself_nothing_that_a_cap_from_above_excludes() {
        let names = |text: &str| {
            text.split(' ')
                .map(|name| ScpAgentSelector::Agent(name.parse().unwrap()))
                .collect::<Vec<_>>()
        };
        let grant = ScpEndpointGrant {
            allow: ["b", "c"].map(|name| name.parse().unwrap()).into(),
            ..ScpEndpointGrant::default()
        };
        let own = ("own", ScpScopePreset::None);
        let above = ("lead", ScpScopePreset::Parent);
        assert_eq!(endpoint(&[own]).initial_selectors(names("a b"), None), names("a b"));
        assert_eq!(endpoint(&[own, above]).initial_selectors(names("a b"), None), []);
        assert_eq!(
            endpoint(&[own, above]).initial_selectors(names("a b"), Some(&grant)),
            names("b")
        );
        assert_eq!(endpoint(&[above]).initial_selectors(Vec::new(), Some(&grant)), names("b c"));
    }
}
