//! Selector lists for each direction: the part of a cap that only this server enforces.

use messaging_ipc::shapes::WorkerScope;
use serde::{Deserialize, Serialize};

use super::{ScpAgentSelector, ScpScopeCap, ScpScopePreset, ScpSelectorList};
use crate::error::{ScpError, ScpResult};

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ScpRuleDirection {
    In,
    Out,
}

impl ScpRuleDirection {
    pub(crate) const BOTH: [Self; 2] = [Self::In, Self::Out];

    pub(crate) fn pick<T>(self, incoming: T, outgoing: T) -> T {
        if self == Self::In { incoming } else { outgoing }
    }

    pub(crate) fn as_str(self) -> &'static str {
        self.pick("in", "out")
    }

    pub(super) fn cap_id(self, by: &str) -> String {
        format!("{by}:{}", self.as_str())
    }
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ScpRuleEntry {
    pub(crate) selector: ScpAgentSelector,
    /// The id of the endpoint that widened the list with it. It admits only what that endpoint reaches.
    pub(crate) via: Option<String>,
}

impl From<ScpAgentSelector> for ScpRuleEntry {
    fn from(selector: ScpAgentSelector) -> Self {
        Self { selector, via: None }
    }
}

/// Whom an endpoint accepts messages from, and whom it may write to.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ScpRuleLists {
    pub(crate) r#in: Vec<ScpRuleEntry>,
    pub(crate) out: Vec<ScpRuleEntry>,
}

impl ScpRuleLists {
    pub(crate) fn symmetric(selectors: impl IntoIterator<Item = ScpAgentSelector>) -> Self {
        let entries: Vec<_> = selectors.into_iter().map(ScpRuleEntry::from).collect();
        Self { r#in: entries.clone(), out: entries }
    }

    pub(super) fn of(&self, direction: ScpRuleDirection) -> &[ScpRuleEntry] {
        direction.pick(&self.r#in, &self.out)
    }

    pub(super) fn add(&mut self, direction: ScpRuleDirection, entry: ScpRuleEntry) {
        let list = direction.pick(&mut self.r#in, &mut self.out);
        if !list.contains(&entry) {
            list.push(entry);
        }
    }

    pub(crate) fn selectors(&self) -> impl Iterator<Item = &ScpAgentSelector> {
        self.r#in.iter().chain(&self.out).map(|entry| &entry.selector)
    }

    /// Returns the narrowest scope of the daemon that includes both lists.
    pub(super) fn required_scope(&self) -> WorkerScope {
        self.selectors().map(ScpAgentSelector::required_scope).max().unwrap_or(WorkerScope::None)
    }

    /// Returns these lists with the wideners that `old` has, or `None` if they add a selector to it.
    pub(crate) fn as_subset_of(&self, old: &Self) -> Option<Self> {
        let narrow = |direction| {
            let find = |new: &ScpRuleEntry| {
                old.of(direction).iter().find(|old| old.selector == new.selector).cloned()
            };
            self.of(direction).iter().map(find).collect::<Option<_>>()
        };
        Some(Self { r#in: narrow(ScpRuleDirection::In)?, out: narrow(ScpRuleDirection::Out)? })
    }
}

/// The members of a claim, a grant or `rules_set` that describe rules.
pub(crate) struct ScpRuleParams<'a> {
    pub(crate) scope: Option<ScpScopePreset>,
    pub(crate) allow: &'a ScpSelectorList,
    pub(crate) r#in: Option<&'a ScpSelectorList>,
    pub(crate) out: Option<&'a ScpSelectorList>,
}

/// Rules that a client asks for.
pub(crate) struct ScpRequestedRules {
    pub(crate) preset: Option<ScpScopePreset>,
    /// The selectors of `allow`, `in` and `out`.
    pub(crate) selectors: Vec<ScpAgentSelector>,
    /// `None` if the daemon alone can enforce the rules.
    pub(crate) lists: Option<ScpRuleLists>,
}

impl ScpRuleParams<'_> {
    /// Checks the members. A direction that they leave out keeps its list of `current`, or else admits the endpoint's tree.
    pub(crate) fn parse(&self, current: Option<ScpRuleLists>) -> ScpResult<ScpRequestedRules> {
        let mut selectors = self.allow.parse_all()?;
        let preset = match self.scope {
            scope if selectors.is_empty() => scope,
            Some(ScpScopePreset::Open) => {
                return Err(ScpError::invalid("allow needs the scope none, parent or tree"));
            }
            scope => scope.or(Some(ScpScopePreset::None)),
        };
        if self.r#in.is_none()
            && self.out.is_none()
            && selectors.iter().all(ScpAgentSelector::fits_allow_list)
        {
            return Ok(ScpRequestedRules { preset, selectors, lists: None });
        }

        let base = match preset {
            Some(preset) => {
                preset.selectors().map(|base| ScpRuleLists::symmetric([base, &selectors].concat()))
            }
            None => current,
        };
        let mut lists = base.unwrap_or_else(|| ScpRuleLists::symmetric([ScpAgentSelector::Tree]));
        for (given, list) in [(self.r#in, &mut lists.r#in), (self.out, &mut lists.out)] {
            if let Some(given) = given {
                let parsed = given.parse_all()?;
                selectors.extend(parsed.clone());
                *list = parsed.into_iter().map(ScpRuleEntry::from).collect();
            }
        }

        selectors.retain(|selector| lists.selectors().any(|listed| listed == selector));
        Ok(ScpRequestedRules { preset: None, selectors, lists: Some(lists) })
    }
}

impl ScpRequestedRules {
    /// Returns them as a cap of `by`; none if they limit nothing.
    pub(crate) fn to_cap(&self, by: &str) -> Option<ScpScopeCap> {
        match &self.lists {
            Some(lists) => Some(ScpScopeCap::with_lists(by, lists.clone())),
            None => ScpScopeCap::of(by, self.preset?),
        }
    }

    /// Returns them as lists; none if they limit nothing.
    pub(crate) fn to_lists(&self) -> Option<ScpRuleLists> {
        self.lists.clone().or_else(|| {
            Some(ScpRuleLists::symmetric([self.preset?.selectors()?, &self.selectors].concat()))
        })
    }
}
