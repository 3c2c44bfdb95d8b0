//! Finds out why a harness would not run the hooks that are set up.
//!
//! Spec: §11

use std::path::{Path, PathBuf};

use crate::settings::{HarnessSettingsFile, SettingsFileFormat, SetupScope, UserSettingsDirs};
use crate::table::Harness;
use messaging_runtime::files::PathError;
use serde_json::{Value, json};
use toml_edit::{DocumentMut, Item};

use super::formats::NAME;
use super::hooks::InstalledHookEntry;
use super::installed::InstalledHarnessSetup;
use super::{edit, files, jsonc, toml};

/// The reason why hooks do not run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HooksDisabledReason {
    /// This setting in this file disables the hooks.
    Off(&'static str, PathBuf),
    /// This setting in this file disables the server, without which the hooks do nothing.
    ServerOff(&'static str, PathBuf),
    /// This setting in this administrator's file disables our hooks, server or permission rules.
    Managed(&'static str, PathBuf),
    /// The harness rejects this file because of a trailing comma or a comment in this line.
    Syntax(usize, PathBuf),
    /// A file that decides it cannot be read.
    Unreadable(PathError),
    /// The hooks are not trusted in Codex, or have changed since they were trusted.
    Hooks,
    /// The harness does not trust this folder.
    Folder(PathBuf),
    /// The person has not approved this part of a project's setup as it is now.
    Unapproved(ProjectSetupPart),
    /// The person has rejected this part of a project's setup, which this file records.
    Rejected(ProjectSetupPart, PathBuf),
}

/// What Qwen Code asks about before it runs a project's setup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProjectSetupPart {
    /// All the hooks of the project.
    Hooks,
    /// Our MCP server.
    Server,
}

impl InstalledHarnessSetup {
    /// Returns the first reason why the hooks would not run in `folder`.
    pub fn hooks_disabled_reason(
        &self,
        harness: Harness,
        scope: &SetupScope,
        places: &UserSettingsDirs,
        folder: &Path,
    ) -> Option<HooksDisabledReason> {
        let general_settings_path = (harness.row().folder)(places).join("settings.json");
        if let Some(setting) = server_disabling_setting(&read_or_empty(&general_settings_path)) {
            return Some(HooksDisabledReason::ServerOff(setting, general_settings_path));
        }
        if let Some(setting) = self.hook_disabling_setting(
            SettingsFileFormat::Hooks,
            &read_or_empty(&general_settings_path),
        ) {
            return Some(HooksDisabledReason::Off(setting, general_settings_path));
        }

        let read_settings = |scope: &SetupScope| {
            let mut targets = (harness.row().targets)(places, scope).into_iter();
            let main_target = targets.find(|target| {
                matches!(
                    target.form,
                    SettingsFileFormat::Claude
                        | SettingsFileFormat::ClaudeWithServers
                        | SettingsFileFormat::Codex
                        | SettingsFileFormat::Gemini
                )
            })?;
            Some((read_or_empty(&main_target.path), main_target))
        };
        let (user, HarnessSettingsFile { path: user_path, form }) =
            read_settings(&SetupScope::User)?;
        let (_, HarnessSettingsFile { path: project_path, .. }) =
            read_settings(&SetupScope::Project(folder.to_owned()))?;
        if let Some(managed) = self.find_managed_blocker(harness, form, places) {
            return Some(managed);
        }

        let mut paths = vec![project_path.clone(), user_path.clone()];
        if form == SettingsFileFormat::Claude {
            paths.push(project_path.with_extension("local.json"));
        }
        paths.extend((harness.row().targets)(places, scope).into_iter().map(|target| target.path));
        for path in paths {
            let text = &read_or_empty(&path);
            if let Some(line) = rejected_line(form, text) {
                return Some(HooksDisabledReason::Syntax(line, path));
            }
            if let Some(setting) = server_disabling_setting(text) {
                return Some(HooksDisabledReason::ServerOff(setting, path));
            }
            if let Some(setting) = self.hook_disabling_setting(form, text) {
                return Some(HooksDisabledReason::Off(setting, path));
            }
        }
        match form {
            SettingsFileFormat::Codex => self.check_codex_trust(&user.parse().ok()?, scope),
            _ if harness == Harness::Qwen => {
                self.check_qwen_trust(&user_path, scope, places, folder)
            }
            SettingsFileFormat::Gemini => {
                let checks_folder_trust =
                    get(&user, &["security", "folderTrust", "enabled"]) != json!(false);
                if !checks_folder_trust {
                    return None;
                }

                let path = user_path.with_file_name("trustedFolders.json");
                let text = match files::read(&path) {
                    Err(files::SettingsFileError::Io(error)) => {
                        return Some(HooksDisabledReason::Unreadable(error));
                    }
                    text => text.unwrap_or_default().unwrap_or_default(),
                };
                if !files::is_blank(&text) && edit::get(&text, &[]).is_err() {
                    let cause = std::io::Error::other("not a JSON object");
                    return Some(HooksDisabledReason::Unreadable(PathError::new(
                        "read", &path, cause,
                    )));
                }
                (!gemini_trusts(&get(&text, &[]), folder))
                    .then(|| HooksDisabledReason::Folder(folder.to_owned()))
            }
            _ => None,
        }
    }

    pub(super) fn hook_disabling_setting(
        &self,
        form: SettingsFileFormat,
        text: &str,
    ) -> Option<&'static str> {
        if form == SettingsFileFormat::Codex {
            return toml::hooks_are_off(text).then_some("features.hooks");
        }
        let disabled_hooks = get(text, &["hooksConfig", "disabled"]);
        let is_ours = |name: &Value| {
            self.hooks
                .iter()
                .any(|(_, hook)| *name == hook.command || hook.entry.get("name") == Some(name))
        };
        let settings = [
            ("disableAllHooks", get(text, &["disableAllHooks"]) == json!(true)),
            ("hooksConfig.enabled", get(text, &["hooksConfig", "enabled"]) == json!(false)),
            (
                "hooksConfig.disabled",
                disabled_hooks.as_array().is_some_and(|all| all.iter().any(is_ours)),
            ),
        ];
        settings.into_iter().find_map(|(name, off)| off.then_some(name))
    }

    /// Checks Codex's trust. Codex keeps all trust in the user's `config.toml`, even for a
    /// project's hooks.
    fn check_codex_trust(
        &self,
        config: &DocumentMut,
        scope: &SetupScope,
    ) -> Option<HooksDisabledReason> {
        let item_at =
            |path: &[&str]| path.iter().try_fold(config.as_item(), |item, key| item.get(key));
        if let SetupScope::Project(folder) = scope {
            let trust_level_of =
                |folder: &Path| item_at(&["projects", folder.to_str()?, "trust_level"])?.as_str();
            if folder.ancestors().find_map(trust_level_of) != Some("trusted") {
                return Some(HooksDisabledReason::Folder(folder.clone()));
            }
        }
        let is_trusted = |(event, hook): &(&str, InstalledHookEntry)| {
            self.hook_trust_keys(event, hook).iter().any(|key| {
                let hook_state_field = |name| item_at(&["hooks", "state", key, name]);
                hook_state_field("enabled").and_then(Item::as_bool) != Some(false)
                    && hook_state_field("trusted_hash").and_then(Item::as_str)
                        == Some(&codex_hash(&snake_case(event), hook))
            })
        };
        (!self.hooks.iter().all(is_trusted)).then_some(HooksDisabledReason::Hooks)
    }

    /// Lists the keys under which Codex may have recorded its trust in our hooks.
    pub(super) fn trust_keys(&self) -> Vec<String> {
        self.hooks.iter().flat_map(|(event, hook)| self.hook_trust_keys(event, hook)).collect()
    }

    fn hook_trust_keys(&self, event: &str, hook: &InstalledHookEntry) -> [String; 2] {
        [self.hooks_file.clone(), canonical_path(&self.hooks_file)].map(|file| {
            format!("{}:{}:{}:{}", file.display(), snake_case(event), hook.group, hook.hook)
        })
    }
}

/// Returns a line that we can parse and the harness cannot. Only Claude Code rejects comments.
pub(super) fn rejected_line(form: SettingsFileFormat, text: &str) -> Option<usize> {
    let Some(comma_offset) = jsonc::parse(text).ok()??.trailing_comma() else {
        let error = serde_json::from_str::<Value>(text.trim_start_matches('\u{feff}')).err()?;
        return (form == SettingsFileFormat::Claude).then(|| error.line());
    };
    Some(text.get(..=comma_offset)?.lines().count())
}

/// Returns the setting that disables our server. Patterns are not evaluated, and count as no fault.
pub(super) fn server_disabling_setting(text: &str) -> Option<&'static str> {
    let names_in_setting = |setting: &str| -> Vec<String> {
        serde_json::from_value(get(text, &setting.split('.').collect::<Vec<_>>()))
            .unwrap_or_default()
    };
    let allowed_servers = names_in_setting("mcp.allowed");
    if !allowed_servers.is_empty()
        && !allowed_servers.iter().any(|name| name == NAME || name.contains(['*', '?']))
    {
        return Some("mcp.allowed");
    }
    if names_in_setting("permissions.deny")
        .iter()
        .any(|rule| rule.trim_end_matches("__*") == "mcp__messaging")
    {
        return Some("permissions.deny");
    }
    let lists_us = |setting: &&str| names_in_setting(setting).iter().any(|name| name == NAME);
    ["mcp.excluded", "disabledMcpServers"].into_iter().find(lists_us)
}

/// Computes Codex's trust hash of a hook: the event, the matcher and the hook with its defaults, as
/// sorted JSON.
fn codex_hash(event: &str, hook: &InstalledHookEntry) -> String {
    let mut entry = hook.entry.as_object().cloned().unwrap_or_default();
    entry.entry("async").or_insert(json!(false));
    entry.entry("timeout").or_insert(json!(600));
    let mut hash_input = json!({"event_name": event, "hooks": [entry]});
    if let (Some(matcher), Some(members)) = (&hook.matcher, hash_input.as_object_mut()) {
        members.insert("matcher".to_owned(), json!(matcher));
    }
    hash_input.sort_all_objects();
    format!("sha256:{}", files::sha256(&hash_input.to_string()))
}

fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for character in name.chars() {
        if character.is_ascii_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.push(character.to_ascii_lowercase());
    }
    snake
}

/// Whether Gemini CLI trusts a folder. Of the rules in `trustedFolders.json` that cover the folder,
/// the one with the longest path decides.
fn gemini_trusts(rules: &Value, folder: &Path) -> bool {
    let folder = canonical_path(folder);
    let covering_rules = rules.as_object().into_iter().flatten().filter(|(path, level)| {
        let path = Path::new(path);
        let covered_root =
            if *level == "TRUST_PARENT" { path.parent().unwrap_or(path) } else { path };
        folder.starts_with(canonical_path(covered_root))
    });
    covering_rules
        .max_by_key(|(path, _)| path.len())
        .is_some_and(|(_, level)| *level != "DO_NOT_TRUST")
}

pub(super) fn canonical_path(path: &Path) -> PathBuf {
    messaging_runtime::files::real(path).unwrap_or_else(|_| path.to_owned())
}

pub(crate) fn read_or_empty(path: &Path) -> String {
    files::read(path).ok().flatten().unwrap_or_default()
}

/// Returns the value at `path`, or null if there is none.
pub(crate) fn get(text: &str, path: &[&str]) -> Value {
    edit::get(text, path).ok().flatten().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_rule_decides_whether_gemini_trusts_a_folder() {
        let rules =
            json!({"/a/b": "TRUST_PARENT", "/a/secret": "DO_NOT_TRUST", "/c": "TRUST_FOLDER"});
        for (folder, trusted) in
            [("/a/x", true), ("/a/secret/y", false), ("/c/d", true), ("/cd", false)]
        {
            assert_eq!(gemini_trusts(&rules, Path::new(folder)), trusted, "{folder}");
        }
    }
}
