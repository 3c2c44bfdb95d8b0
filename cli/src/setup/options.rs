//! The JSON settings behind `--allow` and `--wake`.
//!
//! Spec: §11
//!
//! A user may have written the same settings by hand, so setup records the ones that it added and takes out only those.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::edit::{self, Refused};

/// The names of the optional settings that setup added to one file.
pub(crate) type Added = BTreeSet<String>;

/// The tools that `--allow` approves. They are named one by one, so that a tool of a later version is not approved unseen.
pub(super) const TOOLS: [&str; 8] = [
    "messaging_contacts",
    "messaging_send",
    "messaging_inbox",
    "messaging_read",
    "messaging_search",
    "messaging_tasks",
    "messaging_task_update",
    "messaging_task_cancel",
];

/// Adds our tools to Claude Code's `permissions.allow`, or takes out the ones that setup added.
pub(super) fn claude_allow(text: &str, on: bool, added: &mut Added) -> Result<String, Refused> {
    let at = ["permissions", "allow"];
    let mut text = text.to_owned();
    for rule in claude_rules() {
        if !on && !added.remove(&rule) {
            continue;
        }
        let rules = edit::get(&text, &at)?;
        let mut rules = rules.iter().filter_map(Value::as_array).flatten();
        match rules.position(|there| *there == rule) {
            None if on => {
                text = edit::push(&text, &at, &json!(rule))?;
                added.insert(rule);
            }
            Some(index) if !on => text = edit::remove_item(&text, &at, index)?,
            _ => {}
        }
    }
    Ok(text)
}

/// Claude Code's names for our tools.
pub(super) fn claude_rules() -> impl Iterator<Item = String> {
    TOOLS.into_iter().map(|tool| format!("mcp__messaging__{tool}"))
}

/// Makes Gemini CLI trust our server, or undoes that.
pub(super) fn gemini_allow(text: &str, on: bool, added: &mut Added) -> Result<String, Refused> {
    switch(text, &["mcpServers", "messaging", "trust"], &json!(true), on, added)
}

/// Makes the end of a background command start a turn in Gemini CLI, or undoes that.
pub(super) fn gemini_wake(text: &str, on: bool, added: &mut Added) -> Result<String, Refused> {
    let mut text = text.to_owned();
    for (path, value) in gemini_wake_settings() {
        text = switch(&text, path, &value, on, added)?;
    }
    Ok(text)
}

/// The settings without which Gemini CLI cannot be woken.
pub(super) fn gemini_wake_settings() -> [(&'static [&'static str], Value); 2] {
    [
        (&["tools", "shell", "backgroundCompletionBehavior"], json!("inject")),
        (&["experimental", "modelSteering"], json!(true)),
    ]
}

/// Sets a value, or removes it if setup set it and nobody has changed it since.
fn switch(
    text: &str,
    path: &[&str],
    value: &Value,
    on: bool,
    added: &mut Added,
) -> Result<String, Refused> {
    let name = path.join(".");
    let is_set = || Ok::<_, Refused>(edit::get(text, path)?.as_ref() == Some(value));
    if on && !is_set()? {
        added.insert(name);
        edit::set(text, path, value)
    } else if !on && added.remove(&name) && is_set()? {
        edit::remove(text, path)
    } else {
        Ok(text.to_owned())
    }
}
