//! Parses the policy file. Each value is checked while it is read, so that an error has its line.

use std::fmt;

use messaging_core::ids::GroupName;
use messaging_core::secrets;
use messaging_ipc::methods::scope::ALLOWED_AGENTS;
use messaging_ipc::scalars::List;
use serde::de::{self, IgnoredAny, IntoDeserializer as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::rules::{ScpAgentSelector, ScpScopePreset};

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "an object")]
pub(crate) struct ScpPolicy {
    pub(super) rules: List<ScpPolicyRule, 0, 256>,
    pub(super) groups: List<ScpPolicyGroup, 0, 64>,
    pub(crate) defaults: ScpPolicyDefaults,
    #[serde(deserialize_with = "refuse_judge")]
    judge: (),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with match")]
pub(super) struct ScpPolicyRule {
    pub(super) r#match: ScpPolicySelector<SUBJECT>,
    #[serde(default)]
    pub(super) accept_from: ScpPolicyList,
    #[serde(default)]
    pub(super) send_to: ScpPolicyList,
    #[serde(default)]
    pub(super) scope: ScpPolicyList,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with name and members")]
pub(super) struct ScpPolicyGroup {
    pub(super) name: GroupName,
    pub(super) members: List<ScpPolicySelector<MEMBER>, 0, ALLOWED_AGENTS>,
    #[serde(default)]
    pub(super) rules: ScpPolicyList,
    #[serde(default)]
    pub(super) r#in: ScpPolicyList,
    #[serde(default)]
    pub(super) out: ScpPolicyList,
}

#[derive(Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "an object")]
pub(crate) struct ScpPolicyDefaults {
    pub(crate) human_always: bool,
    pub(super) symmetric_presets: bool,
    #[serde(deserialize_with = "read_child_default")]
    pub(super) child_default: Option<ScpScopePreset>,
    // Lineage is always checked, and `rename` and `unlink` are not served.
    verify_lineage: IgnoredAny,
    rename: IgnoredAny,
    unlink: IgnoredAny,
}

impl Default for ScpPolicyDefaults {
    fn default() -> Self {
        Self {
            human_always: true,
            symmetric_presets: true,
            child_default: None,
            verify_lineage: IgnoredAny,
            rename: IgnoredAny,
            unlink: IgnoredAny,
        }
    }
}

impl ScpPolicy {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        // serde would read `[]` as a policy without rules.
        if !text.trim_start().starts_with('{') {
            let line = text.lines().position(|line| !line.trim().is_empty()).unwrap_or(0) + 1;
            return Err(format!("expected a JSON object, without comments, at line {line}"));
        }

        let policy: Self = serde_json::from_str(text).map_err(|error| match error.to_string() {
            message if message.len() < 400 && secrets::find(&message).is_none() => message,
            _ => format!("unexpected value at line {} column {}", error.line(), error.column()),
        })?;

        // A misspelt group would limit nobody, and an agent can leave or create one of the daemon's.
        if let Some(selector) = policy.find_undefined_group() {
            let line =
                text.lines().position(|line| line.contains(&format!("{selector}\""))).unwrap_or(0)
                    + 1;
            return Err(format!("{selector} at line {line} is not among this file's groups"));
        }
        Ok(policy)
    }

    fn find_undefined_group(&self) -> Option<&ScpAgentSelector> {
        let rule_lists =
            self.rules.iter().flat_map(|rule| [&rule.accept_from, &rule.send_to, &rule.scope]);
        let in_groups = self
            .group_lists()
            .flat_map(|list| list.0.iter().flatten())
            .filter(|selector| selector.to_string() != "group:self");
        let mut selectors = self
            .rules
            .iter()
            .map(|rule| &rule.r#match.0)
            .chain(rule_lists.flat_map(|list| list.0.iter().flatten()))
            .chain(in_groups);
        selectors.find(|selector| match selector {
            ScpAgentSelector::Group(name) => self.groups.iter().all(|group| group.name != *name),
            _ => false,
        })
    }

    fn group_lists(&self) -> impl Iterator<Item = &ScpPolicyList> {
        self.groups.iter().flat_map(|group| [&group.rules, &group.r#in, &group.out])
    }

    /// Whether it has a rule that a child could inherit.
    pub(crate) fn has_limits(&self) -> bool {
        !self.rules.is_empty()
            || self.group_lists().any(|list| list.0.is_some())
            || self.defaults.child_default.and_then(ScpScopePreset::selectors).is_some()
    }
}

fn read_child_default<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<ScpScopePreset>, D::Error> {
    match String::deserialize(from)?.as_str() {
        "inherit" => Ok(None),
        preset => ScpScopePreset::deserialize(preset.into_deserializer()).map(Some),
    }
}

/// Refuses a judge that is not off, so that nobody relies on one that never runs.
fn refuse_judge<'de, D: Deserializer<'de>>(from: D) -> Result<(), D::Error> {
    if serde_json::Value::deserialize(from)?["mode"] == "off" {
        return Ok(());
    }
    Err(de::Error::custom(
        "set a judge with `messaging config set judge`, and remove the section that ends",
    ))
}

// The places in which a selector can stand.
const ENTRY: u8 = 0;
const SUBJECT: u8 = 1;
const MEMBER: u8 = 2;

pub(super) struct ScpPolicySelector<const PLACE: u8>(pub(super) ScpAgentSelector);

impl<'de, const PLACE: u8> Deserialize<'de> for ScpPolicySelector<PLACE> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_str(ScpSelectorVisitor(PLACE)).map(Self)
    }
}

struct ScpSelectorVisitor(u8);

impl Visitor<'_> for ScpSelectorVisitor {
    type Value = ScpAgentSelector;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a selector")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Self::Value, E> {
        let selector = ScpAgentSelector::parse(text).map_err(|error| E::custom(error.message))?;
        if self.0 != ENTRY && selector.is_relative() {
            return Err(E::custom(
                "a tree: selector is relative, so it cannot be in match or members",
            ));
        }
        if self.0 == MEMBER && matches!(selector, ScpAgentSelector::Group(_)) {
            return Err(E::custom("a group cannot be a member of a group"));
        }
        Ok(selector)
    }
}

/// A preset or a list; `None` if it is absent or `open`. `null` is refused, because it may mean nobody.
#[derive(Default)]
pub(super) struct ScpPolicyList(pub(super) Option<Vec<ScpAgentSelector>>);

impl<'de> Deserialize<'de> for ScpPolicyList {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(Self::default())
    }
}

impl<'de> Visitor<'de> for ScpPolicyList {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of selectors, or a preset")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Self, E> {
        let preset: Result<_, E> = ScpScopePreset::deserialize(text.into_deserializer());
        let preset = preset.map_err(|_| {
            E::custom("expected a list in [ ], or one of none, parent, tree and open")
        })?;
        Ok(Self(preset.selectors().map(<[_]>::to_vec)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
        let mut selectors = Vec::new();
        while let Some(ScpPolicySelector::<ENTRY>(selector)) = items.next_element()? {
            if selectors.len() == ALLOWED_AGENTS {
                return Err(de::Error::custom(format!(
                    "a list has at most {ALLOWED_AGENTS} selectors"
                )));
            }
            selectors.push(selector);
        }
        Ok(Self(Some(selectors)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_rule_names_its_line() {
        let too_many = format!(r#""match": "*", "scope": {:?}"#, ["*"; 65]);
        for members in [
            r#""match": "*", "sendTo": []"#,
            r#""match": "*", "send_to": null"#,
            r#""match": "*", "send_to": "ep:a""#,
            r#""match": "*", "send_to": [], "send_to": ["*"]"#,
            r#""match": "*", "scope": ["parent"]"#,
            r#""match": "tree:root""#,
            r#""match": "ep:API""#,
            r#""match": "group:misspelt""#,
            "// nobody",
            &too_many,
        ] {
            let error = ScpPolicy::parse(&format!(
                "{{\"rules\": [\n{{\n{members},\n\"accept_from\": []\n}}]}}"
            ))
            .err()
            .unwrap();
            assert!(error.contains("line 3 "), "{error}");
        }
    }

    #[test]
    fn partly_written_or_unenforceable_policy_is_never_an_open_one() {
        let whole = r#"{"rules": [{"match": "*", "send_to": []}], "judge": {"mode": "off"}}"#;
        assert_eq!(ScpPolicy::parse(whole).unwrap().rules.len(), 1);

        let others = [
            "[]",
            "null",
            "{} {}",
            r#"{"rules": null}"#,
            r#"{"judge": {}}"#,
            r#"{"defaults": {"human_always": "no"}}"#,
        ];
        for text in (0..whole.len()).map(|end| &whole[..end]).chain(others) {
            assert!(ScpPolicy::parse(text).err().unwrap().contains("line 1"), "{text}");
        }
    }
}
