//! Writes a harness's hooks into a JSON file, and finds them there.
//!
//! Spec: §11

use crate::form;
use crate::shell::HookShell;
use crate::table::{Harness, HookEventSpec, HookEventTag};
use serde_json::{Value, json};

use super::edit::{self, SettingsEditError};
use super::formats::{DesiredSetup, NAME, is_our_program};

/// One of our hooks in a file.
#[derive(Clone, Debug)]
pub(super) struct InstalledHookEntry {
    /// The index of the hook's group in the event's list.
    pub(super) group: usize,
    /// The hook's index in that group.
    pub(super) hook: usize,
    /// Whether the hook is the only one in its group.
    alone: bool,
    pub(super) matcher: Option<String>,
    pub(super) command: String,
    /// The command's program, without shell quotes. It is empty for the hook that calls our server.
    pub(super) program: String,
    /// The hook as it is written.
    pub(super) entry: Value,
}

/// Returns the file with our hooks replaced by exactly the wanted ones. With `None`, all our hooks
/// are removed.
pub(super) fn set(
    text: &str,
    harness: Harness,
    want: Option<&DesiredSetup>,
) -> Result<String, SettingsEditError> {
    set_as(text, harness, want, true)
}

/// Writes the wanted hooks into a file whose format has a `version` field and does not group its
/// hooks.
pub(super) fn set_ungrouped(
    text: &str,
    harness: Harness,
    want: &DesiredSetup,
) -> Result<String, SettingsEditError> {
    let text = match edit::get(text, &["version"])? {
        None if want.hook.is_some() => &edit::set(text, &["version"], &json!(1))?,
        _ => text,
    };
    set_as(text, harness, Some(want), false)
}

fn set_as(
    text: &str,
    harness: Harness,
    want: Option<&DesiredSetup>,
    grouped: bool,
) -> Result<String, SettingsEditError> {
    let mut text = text.to_owned();
    for event in harness.row().hooks.events {
        let event_path = ["hooks", event.name];
        let mut missing_entries =
            want.map(|want| build_entries(harness, event, want, grouped)).unwrap_or_default();
        let mut stale_hooks = Vec::new();
        for found in find(&text, harness, event)? {
            let has_same_matcher =
                event.matcher.is_none() || found.matcher.as_deref() == event.matcher;
            let is_same_entry = |entry: &Value| {
                has_same_matcher && KEPT.iter().all(|key| entry.get(key) == found.entry.get(key))
            };
            match missing_entries.iter().position(is_same_entry) {
                Some(index) => drop(missing_entries.remove(index)),
                None => stale_hooks.push(found),
            }
        }

        // Remove from the end, so that the other positions stay valid.
        for found in stale_hooks.iter().rev() {
            let group_index = found.group.to_string();
            let group_hooks_path = ["hooks", event.name, &group_index, "hooks"];
            text = if found.alone {
                edit::remove_item(&text, &event_path, found.group)?
            } else {
                edit::remove_item(&text, &group_hooks_path, found.hook)?
            };
        }

        for mut entry in missing_entries {
            let item = match event.matcher {
                Some(matcher) if !grouped => {
                    entry["matcher"] = matcher.into();
                    entry
                }
                None if !grouped => entry,
                Some(matcher) => json!({"matcher": matcher, "hooks": [entry]}),
                None => json!({"hooks": [entry]}),
            };
            text = edit::push(&text, &event_path, &item)?;
        }
    }
    Ok(text)
}

/// Lists our hooks on an event.
pub(super) fn find(
    text: &str,
    harness: Harness,
    event: &HookEventSpec,
) -> Result<Vec<InstalledHookEntry>, SettingsEditError> {
    let groups = edit::get(text, &["hooks", event.name])?;
    let command_marker = format!(" hook {}", harness.name());
    let mut our_hooks = Vec::new();
    for (group, item) in groups.iter().filter_map(Value::as_array).flatten().enumerate() {
        let entries = match item.get("hooks").and_then(Value::as_array) {
            Some(entries) => entries.as_slice(),
            // Cursor lists hooks without groups.
            None => std::slice::from_ref(item),
        };
        for (hook, entry) in entries.iter().enumerate() {
            let command = entry.get("command").and_then(Value::as_str).unwrap_or_default();
            let program = command
                .split_once(&command_marker)
                .map(|(start, _)| HookShell::parse_program(start))
                .unwrap_or_default();
            if is_our_program(&program) || (entry["server"] == NAME && entry["tool"] == form::TOOL)
            {
                our_hooks.push(InstalledHookEntry {
                    group,
                    hook,
                    alone: entries.len() == 1,
                    matcher: item.get("matcher").and_then(Value::as_str).map(str::to_owned),
                    command: command.to_owned(),
                    program,
                    entry: entry.clone(),
                });
            }
        }
    }
    Ok(our_hooks)
}

fn build_entries(
    harness: Harness,
    event: &HookEventSpec,
    want: &DesiredSetup,
    grouped: bool,
) -> Vec<Value> {
    if event.serves_form() && !(want.wake && want.hook.is_some()) {
        return Vec::new();
    }
    if event.kind == HookEventTag::FormTrigger {
        return vec![
            json!({"type": "mcp_tool", "server": NAME, "tool": form::TOOL, "input": {form::KEEPS_OPEN: true}, "timeout": event.timeout}),
        ];
    }

    let wait_args = if event.kind == HookEventTag::Stop { WAIT_WORKERS } else { &[] };
    let mut hook = want.hook_command(wait_args).map(|command| {
        if grouped {
            json!({"type": "command", "command": command, "timeout": event.timeout})
        } else {
            json!({"command": command, "timeout": event.timeout})
        }
    });
    if let Some((hook, label)) = hook.as_mut().zip(harness.row().hooks.label) {
        hook["name"] = label.into();
    }
    let command = if want.wake && event.waits { want.hook_command(&["--wait"]) } else { None };
    let waiter_entry = command.map(|command| {
        json!({
            "type": "command", "command": command, "asyncRewake": true, "timeout": WEEK,
            // Without these fields, the user and the model would see the wake-up as a hook error.
            "rewakeSummary": "New message", "rewakeMessage": "New message.",
        })
    });
    hook.into_iter().chain(waiter_entry).collect()
}

/// The JSON members that must match for an existing hook to be kept.
const KEPT: [&str; 3] = ["command", "name", "rewakeSummary"];
/// The last arguments of a stop hook's command.
const WAIT_WORKERS: &[&str] = &["--wait-workers", "600"];
/// The timeout in Claude Code for the command that waits for mail, in seconds.
const WEEK: u32 = 604_800;
