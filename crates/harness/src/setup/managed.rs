//! Finds the administrator's settings that turn off our hooks, server or rules.
//!
//! Spec: §11
//!
//! Policy that comes from a server, a registry or a device profile is not seen.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use toml_edit::{DocumentMut, Item};

use super::formats::NAME;
use super::installed::InstalledHarnessSetup;
use super::trust::{HooksDisabledReason, get, read_or_empty, server_disabling_setting};
use crate::settings::{SettingsFileFormat, UserSettingsDirs};
use crate::table::Harness;

impl InstalledHarnessSetup {
    /// Returns the first managed setting that is in our way. `form` is that of the user's settings.
    pub(super) fn find_managed_blocker(
        &self,
        harness: Harness,
        form: SettingsFileFormat,
        places: &UserSettingsDirs,
    ) -> Option<HooksDisabledReason> {
        let managed_path = harness.row().managed?.path(places);
        let managed_mcp_path = managed_path.with_file_name("managed-mcp.json");
        if get(&read_or_empty(&managed_mcp_path), &["mcpServers"])
            .as_object()
            .is_some_and(|listed| !listed.contains_key(NAME))
        {
            return Some(HooksDisabledReason::Managed("mcpServers", managed_mcp_path));
        }

        with_drop_ins(&managed_path).into_iter().find_map(|path| {
            let text = read_or_empty(&path);
            let harness_blocker = match form {
                SettingsFileFormat::Codex => codex_blocking_setting(&text),
                _ => self.claude_blocking_setting(&text),
            };
            let setting = harness_blocker
                .or_else(|| self.hook_disabling_setting(form, &text))
                .or_else(|| server_disabling_setting(&text));
            Some(HooksDisabledReason::Managed(setting?, path))
        })
    }

    fn claude_blocking_setting(&self, text: &str) -> Option<&'static str> {
        let is_ours = |rule: &Value| {
            rule["serverName"] == NAME || rule["serverCommand"] == Value::from(self.server.clone())
        };
        let lists_us = |key| Some(get(text, &[key]).as_array()?.iter().any(is_ours));
        let read_flag = |key| (key, get(text, &[key]) == true);

        let plugin_only = get(text, &["strictPluginOnlyCustomization"]);
        let needs_plugin = plugin_only == true
            || plugin_only
                .as_array()
                .into_iter()
                .flatten()
                .any(|part| part == "hooks" || part == "mcp");
        let settings = [
            ("strictPluginOnlyCustomization", needs_plugin && !self.server.is_empty()),
            read_flag("allowManagedHooksOnly"),
            ("allowedMcpServers", lists_us("allowedMcpServers") == Some(false)),
            ("deniedMcpServers", lists_us("deniedMcpServers") == Some(true)),
            read_flag("allowManagedPermissionRulesOnly"),
        ];
        settings.into_iter().find_map(|(name, applies)| applies.then_some(name))
    }
}

fn codex_blocking_setting(text: &str) -> Option<&'static str> {
    let doc: DocumentMut = text.parse().ok()?;
    if doc.get("allow_managed_hooks_only").and_then(Item::as_bool) == Some(true) {
        return Some("allow_managed_hooks_only");
    }
    doc.get("mcp_servers")?.get(NAME).is_none().then_some("mcp_servers")
}

/// Lists a file, and those in the folder beside it that has its name with `.d`. A later file
/// overrides an earlier one.
pub(crate) fn with_drop_ins(main: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(main.with_extension("d")).into_iter().flatten().flatten();
    let mut drop_in_paths: Vec<_> = entries
        .map(|entry| entry.path())
        .filter(|path| path.extension() == main.extension())
        .collect();
    drop_in_paths.sort();
    [main.to_owned()].into_iter().chain(drop_in_paths).collect()
}
