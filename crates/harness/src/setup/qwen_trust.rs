//! Finds out whether Qwen Code withholds our hooks: they are disabled one by one, or the person has
//! not approved a project's.
//! Spec: §11

use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};

use super::formats::NAME;
use super::hooks::InstalledHookEntry;
use super::installed::InstalledHarnessSetup;
use super::trust::{HooksDisabledReason, ProjectSetupPart, canonical_path};
use super::{files, get, read_or_empty};
use crate::settings::{SetupScope, UserSettingsDirs};
use crate::table::{Harness, sibling_worktree};
use crate::version::HarnessVersion;

/// The first version that is known to ask about a project's hooks.
const ASKS_ABOUT_HOOKS: HarnessVersion = HarnessVersion(0, 35, 0);

impl InstalledHarnessSetup {
    /// Returns the first reason. `user_file` is the person's `settings.json`.
    pub(super) fn check_qwen_trust(
        &self,
        user_file: &Path,
        scope: &SetupScope,
        places: &UserSettingsDirs,
        here: &Path,
    ) -> Option<HooksDisabledReason> {
        let managed_file = Harness::Qwen.row().managed?.path(places);
        if self.is_disabled_by(&managed_file) {
            return Some(HooksDisabledReason::Managed("hooks.disabled", managed_file));
        }
        // A project's list disables only the project's own hooks.
        let own_files = [user_file, &self.hooks_file];
        if let Some(file) = own_files.into_iter().find(|file| self.is_disabled_by(file)) {
            return Some(HooksDisabledReason::Off("hooks.disabled", file.to_owned()));
        }
        if self.hooks.iter().any(|(_, hook)| hook.entry["enabled"] == false) {
            return Some(HooksDisabledReason::Off("\"enabled\": false", self.hooks_file.clone()));
        }

        let folder = canonical_path(match scope {
            SetupScope::User => here,
            SetupScope::Project(folder) => folder,
        });
        let settings_folder = user_file.parent()?;
        let checks_folders = [&managed_file, user_file].into_iter().find_map(|file| {
            get(&read_or_empty(file), &["security", "folderTrust", "enabled"]).as_bool()
        });
        let is_trusted = (checks_folders == Some(true)).then(|| {
            let rules = sibling_worktree::trusted_folders(
                "QWEN_CODE_TRUSTED_FOLDERS_PATH",
                settings_folder,
            );
            sibling_worktree::is_trusted(&rules, &folder) == Some(true)
        });
        if is_trusted == Some(false) {
            return Some(HooksDisabledReason::Folder(folder));
        }
        if *scope == SetupScope::User {
            return None;
        }

        let settings = get(&read_or_empty(&self.hooks_file), &[]);
        let check = |part, hash| {
            check_approval(part, hash, &approvals_file(part, settings_folder), &folder)
        };
        let asks_about_hooks = || {
            HarnessVersion::installed_blocking(Harness::Qwen)
                .is_none_or(|version| version >= ASKS_ABOUT_HOOKS)
        };
        // A trusted folder needs no approval of its hooks, but a rejection still counts.
        let hooks_reason =
            check(ProjectSetupPart::Hooks, hooks_hash(&settings, &folder)).filter(|reason| {
                (is_trusted.is_none() || matches!(reason, HooksDisabledReason::Rejected(..)))
                    && asks_about_hooks()
            });
        hooks_reason.or_else(|| {
            let mut server = settings["mcpServers"][NAME].as_object()?.clone();
            server.remove("description");
            check(ProjectSetupPart::Server, Some(sorted_hash(server.into())))
        })
    }

    /// Whether a file's `hooks.disabled` has the name or the key of one of our hooks.
    fn is_disabled_by(&self, file: &Path) -> bool {
        let disabled = get(&read_or_empty(file), &["hooks", "disabled"]);
        disabled.as_array().into_iter().flatten().any(|listed| {
            self.hooks.iter().any(|(event, hook)| {
                hook.entry.get("name") == Some(listed) || *listed == hook_key(event, hook)
            })
        })
    }
}

/// Computes the key that `qwen hooks disable` records.
fn hook_key(event: &str, hook: &InstalledHookEntry) -> String {
    let mut hash =
        files::sha256(&format!(r#"{{"type":"command","command":{}}}"#, json!(hook.command)));
    hash.truncate(16);
    format!("v1:{event}:{}:{hash}", hook.matcher.as_deref().unwrap_or("*"))
}

fn approvals_file(part: ProjectSetupPart, settings_folder: &Path) -> PathBuf {
    let (variable, name) = match part {
        ProjectSetupPart::Hooks => ("QWEN_CODE_HOOK_APPROVALS_PATH", "hookApprovals.json"),
        ProjectSetupPart::Server => ("QWEN_CODE_MCP_APPROVALS_PATH", "mcpApprovals.json"),
    };
    let moved = std::env::var_os(variable).filter(|path| !path.is_empty());
    moved.map_or_else(|| settings_folder.join(name), PathBuf::from)
}

/// Looks up the person's decision. It counts only for the settings with its hash, if that is known.
fn check_approval(
    part: ProjectSetupPart,
    hash: Option<String>,
    file: &Path,
    folder: &Path,
) -> Option<HooksDisabledReason> {
    let folder = folder.to_string_lossy();
    let key = if cfg!(windows) { folder.to_lowercase() } else { folder.into_owned() };
    let project = get(&read_or_empty(file), &[&key]);
    let decision = if part == ProjectSetupPart::Server { &project[NAME] } else { &project };
    let is_current = hash.is_none_or(|hash| decision["hash"] == hash);
    match decision["status"].as_str() {
        Some("approved") if is_current => None,
        Some("rejected") if is_current => {
            Some(HooksDisabledReason::Rejected(part, file.to_owned()))
        }
        _ => Some(HooksDisabledReason::Unapproved(part)),
    }
}

/// Computes what an approval of hooks is bound to: the hooks without their switches, and the
/// project's variables. Returns `None` if those cannot be read.
fn hooks_hash(settings: &Value, folder: &Path) -> Option<String> {
    let mut hooks = settings["hooks"].as_object()?.clone();
    hooks.remove("disabled");
    let groups = hooks.values_mut().filter_map(Value::as_array_mut).flatten();
    let entries = groups.filter_map(|group| group.get_mut("hooks")?.as_array_mut()).flatten();
    let mut has_arguments = false;
    for entry in entries.filter_map(Value::as_object_mut) {
        entry.remove("enabled");
        entry.remove("requiresCheckout");
        has_arguments |= entry.contains_key("args");
    }

    let mut env_files = Map::new();
    let candidates = [folder.join(".qwen").join(".env"), folder.join(".env")];
    if let Some(file) = candidates.iter().find(|file| file.exists()) {
        // A file that a link leads to outside the project is left out.
        if canonical_path(file).starts_with(folder) {
            let variables = parse_env_file(&files::read(file).ok()??)?;
            env_files.insert(file.to_str()?.to_owned(), variables.into());
        }
    }
    let mut approved =
        json!({"hooks": hooks, "env": {"files": env_files, "settings": settings["env"]}});
    if has_arguments {
        approved["execForm"] = true.into();
    }
    Some(sorted_hash(approved))
}

/// Reads lines such as `export NAME="value" # comment`. Returns `None` for a file with any other
/// form, such as an escape or a value of several lines.
fn parse_env_file(text: &str) -> Option<Map<String, Value>> {
    let is_blank = |text: &str| text.is_empty() || text.starts_with('#');
    let parse_line = |line: &str| {
        let (name, rest) = line.strip_prefix("export ").unwrap_or(line).split_once('=')?;
        let name = name.trim();
        let rest = rest.trim();
        let value = match rest.chars().next() {
            Some(quote @ ('"' | '\'' | '`')) => {
                let (value, after) = rest.strip_prefix(quote)?.split_once(quote)?;
                (is_blank(after.trim()) && !value.contains('\\')).then_some(value)?
            }
            _ => rest.split('#').next()?.trim(),
        };
        let is_name =
            name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte));
        (is_name && !name.is_empty()).then(|| (name.to_owned(), value.into()))
    };
    text.lines().map(str::trim).filter(|line| !is_blank(line)).map(parse_line).collect()
}

fn sorted_hash(mut value: Value) -> String {
    value.sort_all_objects();
    files::sha256(&value.to_string())
}
