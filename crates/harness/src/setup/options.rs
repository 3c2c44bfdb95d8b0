//! The JSON settings behind `--allow` and `--wake`.
//!
//! Spec: §11
//!
//! A user may have written the same settings by hand, so setup records the ones that it added and
//! removes only those.

use std::collections::BTreeSet;

use crate::approval::{TOOLS, WORKER_TOOLS};
use crate::why_tool;
use serde_json::{Value, json};

use super::edit::{self, SettingsEditError};
use super::formats::DesiredSetup;

/// The names of the optional settings that setup added to one file.
pub(crate) type AddedSettingNames = BTreeSet<String>;

/// The prefixes that Claude Code and Gemini CLI add to our tool names.
pub(super) const CLAUDE: &str = "mcp__messaging__";
pub(super) const GEMINI: &str = "mcp_messaging_";

/// Lists each tool that setup can approve, and whether `want` approves it.
pub(super) fn tool_approvals(
    want: Option<&DesiredSetup>,
) -> impl Iterator<Item = (&'static str, bool)> {
    let approving_setup = want.filter(|want| want.allow);
    let approves_tools = approving_setup.is_some();
    let approves_worker_tools = approving_setup.is_some_and(DesiredSetup::has_workers);
    TOOLS
        .map(|tool| (tool, approves_tools))
        .into_iter()
        .chain(WORKER_TOOLS.map(|tool| (tool, approves_worker_tools)))
}

/// Returns `messaging_why`, and whether `want` approves it. `was_added` says whether an earlier setup has.
pub(super) fn why_approval(want: Option<&DesiredSetup>, was_added: bool) -> (&'static str, bool) {
    (why_tool::TOOL, want.is_some_and(|want| want.allow && (want.adds_why || was_added)))
}

/// Lists a harness's names for the tools that setup can approve.
pub(super) fn tool_rule_names(prefix: &str) -> impl Iterator<Item = String> {
    tool_approvals(None).map(move |(tool, _)| format!("{prefix}{tool}"))
}

/// Adds our tools to Claude Code's `permissions.allow`, or removes the ones that setup added.
pub(super) fn set_claude_approvals(
    text: &str,
    want: Option<&DesiredSetup>,
    added: &mut AddedSettingNames,
) -> Result<String, SettingsEditError> {
    let why = why_approval(want, added.contains(&format!("{CLAUDE}{}", why_tool::TOOL)));
    list_tools(text, &["permissions", "allow"], CLAUDE, tool_approvals(want).chain([why]), added)
}

/// Approves our tools in a project's settings file, because Gemini CLI ignores a project's policy
/// files. Also removes the `trust` setting that older versions wrote, because with it no hook can
/// make Gemini CLI ask for permission.
pub(super) fn set_gemini_project_approvals(
    text: &str,
    want: &DesiredSetup,
    added: &mut AddedSettingNames,
) -> Result<String, SettingsEditError> {
    let text = toggle_setting(text, GEMINI_TRUST, &json!(true), false, added)?;
    set_gemini_allowed_tools(&text, Some(want).filter(|want| want.is_project), added)
}

/// The setting that approves all of our server's tools.
pub(super) const GEMINI_TRUST: &[&str] = &["mcpServers", "messaging", "trust"];

/// Adds our tools to Gemini CLI's `tools.allowed`, or removes the ones that setup added.
pub(super) fn set_gemini_allowed_tools(
    text: &str,
    want: Option<&DesiredSetup>,
    added: &mut AddedSettingNames,
) -> Result<String, SettingsEditError> {
    list_tools(text, &["tools", "allowed"], GEMINI, tool_approvals(want), added)
}

fn list_tools(
    text: &str,
    at: &[&str],
    prefix: &str,
    approvals: impl Iterator<Item = (&'static str, bool)>,
    added: &mut AddedSettingNames,
) -> Result<String, SettingsEditError> {
    let mut text = text.to_owned();
    for (tool, on) in approvals {
        let rule = format!("{prefix}{tool}");
        if !on && !added.remove(&rule) {
            continue;
        }
        let rules = edit::get(&text, at)?;
        let mut rules = rules.iter().filter_map(Value::as_array).flatten();
        match rules.position(|there| *there == rule) {
            None if on => {
                text = edit::push(&text, at, &json!(rule))?;
                added.insert(rule);
            }
            Some(index) if !on => text = edit::remove_item(&text, at, index)?,
            _ => {}
        }
    }
    Ok(text)
}

/// Configures Gemini CLI to start a turn when a background command ends, or undoes that setting.
pub(super) fn set_gemini_wake(
    text: &str,
    on: bool,
    added: &mut AddedSettingNames,
) -> Result<String, SettingsEditError> {
    let mut text = text.to_owned();
    for (path, value) in gemini_wake_settings() {
        text = toggle_setting(&text, path, &value, on, added)?;
    }
    Ok(text)
}

/// Returns the settings that Gemini CLI needs in order to be woken.
pub(super) fn gemini_wake_settings() -> [(&'static [&'static str], Value); 2] {
    [
        (&["tools", "shell", "backgroundCompletionBehavior"], json!("inject")),
        (&["experimental", "modelSteering"], json!(true)),
    ]
}

/// Sets a value, or removes it if setup set it and nobody has changed it since.
fn toggle_setting(
    text: &str,
    path: &[&str],
    value: &Value,
    on: bool,
    added: &mut AddedSettingNames,
) -> Result<String, SettingsEditError> {
    let name = path.join(".");
    let is_set = || Ok::<_, SettingsEditError>(edit::get(text, path)?.as_ref() == Some(value));
    if on && !is_set()? {
        added.insert(name);
        edit::set(text, path, value)
    } else if !on && added.remove(&name) && is_set()? {
        edit::remove(text, path)
    } else {
        Ok(text.to_owned())
    }
}
