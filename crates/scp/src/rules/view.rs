//! Shows a session's scope in SCP's terms: rules, caps and selectors.

use messaging_core::ids::{GroupName, SessionName};
use messaging_ipc::scalars::True;
use messaging_ipc::shapes::WorkerScope;
use serde::Serialize;

use super::{ScpRuleDirection, ScpRuleEntry, ScpScopeCap, ScpScopePreset};
use crate::address::{self, ScpAddress};
use crate::broker::ScpBroker;
use crate::error::ScpResult;
use crate::groups;
use crate::reach::ScpAgentTreeNode;
use crate::store::{HUMAN, ScpParticipant};
use crate::view::ScpPeerList;

#[derive(Serialize)]
pub(crate) struct ScpScopeView {
    address: String,
    tree: Option<String>,
    parent: Option<String>,
    depth: usize,
    rules: ScpScopeRules,
    caps: Vec<ScpScopeCapView>,
    groups: Vec<GroupName>,
    preset: &'static str,
}

#[derive(Serialize)]
struct ScpScopeRules {
    #[serde(skip_serializing_if = "Option::is_none")]
    r#in: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    out: Option<Vec<String>>,
}

#[derive(Serialize)]
struct ScpScopeCapView {
    id: String,
    dir: ScpRuleDirection,
    by: String,
    sels: Vec<ScpScopeRuleEntry>,
}

#[derive(Clone, Serialize)]
struct ScpScopeRuleEntry {
    sel: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    base: Option<True>,
    #[serde(skip_serializing_if = "Option::is_none")]
    via: Option<String>,
}

pub(super) fn endpoint_selector(name: &SessionName) -> String {
    format!("ep:{name}")
}

/// Returns the name of the preset that a session's scope amounts to, or `custom`.
pub(crate) fn preset_name(node: &ScpAgentTreeNode, caps: &[ScpScopeCap]) -> &'static str {
    let presets =
        caps.iter().filter(|cap| Some(cap.scope) == node.scope).filter_map(|cap| cap.preset);
    match (node.scope, presets.min()) {
        _ if caps.iter().any(|cap| cap.lists.is_some() || cap.scope == WorkerScope::Team) => {
            "custom"
        }
        (None | Some(WorkerScope::Team), _) => "open",
        _ if !node.allowed.is_empty() => "custom",
        (Some(WorkerScope::None), _) => "none",
        (Some(WorkerScope::Parent), Some(ScpScopePreset::Tree)) | (Some(WorkerScope::Tree), _) => {
            "tree"
        }
        (Some(WorkerScope::Parent), _) => "parent",
        (Some(WorkerScope::Own), _) => "custom",
    }
}

impl ScpScopeView {
    /// Describes a local session that `viewer` sees. Ancestors that the viewer does not see are not named.
    pub(super) async fn fetch(
        broker: &ScpBroker,
        viewer: &ScpParticipant,
        name: SessionName,
    ) -> ScpResult<Self> {
        let peer_list = ScpPeerList::fetch(broker).await?;
        let node = peer_list.find_visible(viewer, &ScpAddress::Local(name.clone()))?;
        let visible_address = |name: &SessionName| {
            peer_list
                .find_visible(viewer, &ScpAddress::Local(name.clone()))
                .ok()
                .map(|_| address::format_local_address(name))
        };
        let (id, caps) = match broker.endpoint_by_handle(&name) {
            Some(row) => (row.id, row.caps),
            None => (
                String::new(),
                node.scope
                    .map(|scope| ScpScopeCap {
                        by: HUMAN.to_owned(),
                        scope,
                        preset: None,
                        lists: None,
                    })
                    .into_iter()
                    .collect::<Vec<_>>(),
            ),
        };

        let persistent =
            broker.endpoint_by_handle(&name).map(|row| row.selectors).unwrap_or_default();
        let name_author = |id: &str| match broker.endpoint(id) {
            Ok(row) if row.is_human() => "human".to_owned(),
            found => found
                .ok()
                .and_then(|row| visible_address(&row.handle))
                .unwrap_or_else(|| "an ancestor or admin".to_owned()),
        };
        let show_entry = |entry: &ScpRuleEntry| ScpScopeRuleEntry {
            sel: entry.selector.to_string(),
            base: True::when(entry.via.is_none()),
            via: entry.via.as_deref().map(name_author),
        };
        let rule_entries_of = |cap: &ScpScopeCap, dir| {
            if let Some(lists) = &cap.lists {
                return lists.of(dir).iter().map(show_entry).collect();
            }
            let base_entries =
                cap.base_selectors().iter().map(|selector| show_entry(&selector.clone().into()));
            let allowed = node.allowed.iter().filter(|name| {
                visible_address(name).is_some()
                    && !peer_list
                        .node(name)
                        .is_ok_and(|other| peer_list.is_widened_only_against(node, dir, other))
            });
            let patterns = persistent
                .allowances
                .iter()
                .filter(|one| one.selector.name().is_none() && one.opens(dir));
            let extra_selectors =
                patterns.map(|one| one.selector.to_string()).chain(allowed.map(endpoint_selector));
            base_entries
                .chain(extra_selectors.map(|sel| ScpScopeRuleEntry { sel, base: None, via: None }))
                .collect::<Vec<_>>()
        };

        let own_cap = caps.iter().find(|cap| cap.by == id);
        let own_selectors = |dir| {
            own_cap
                .map(|cap| rule_entries_of(cap, dir).into_iter().map(|entry| entry.sel).collect())
        };
        let cap_views = |cap: &ScpScopeCap| {
            ScpRuleDirection::BOTH.map(|dir| ScpScopeCapView {
                id: dir.cap_id(&cap.by),
                dir,
                by: if cap.is_inherited() { cap.by.clone() } else { name_author(&cap.by) },
                sels: rule_entries_of(cap, dir),
            })
        };

        let policy_caps =
            peer_list.policy.caps_of(&peer_list, node).into_iter().map(|cap| ScpScopeCapView {
                id: cap.direction.cap_id(&format!("policy:{}", cap.place)),
                dir: cap.direction,
                by: "policy".to_owned(),
                sels: cap
                    .selectors
                    .iter()
                    .map(|selector| show_entry(&selector.clone().into()))
                    .collect(),
            });
        let is_custom =
            peer_list.is_under_lists(node) || peer_list.policy.is_scoped(&peer_list, node);

        Ok(Self {
            address: address::format_local_address(&name),
            tree: visible_address(node.root()),
            parent: node.ancestors.first().and_then(visible_address),
            depth: node.ancestors.len(),
            rules: ScpScopeRules {
                r#in: own_selectors(ScpRuleDirection::In),
                out: own_selectors(ScpRuleDirection::Out),
            },
            caps: caps
                .iter()
                .filter(|cap| cap.by != id)
                .flat_map(cap_views)
                .chain(policy_caps)
                .collect(),
            groups: groups::visible_groups_of(broker, viewer, &name).await?,
            preset: if is_custom { "custom" } else { preset_name(node, &caps) },
        })
    }
}
