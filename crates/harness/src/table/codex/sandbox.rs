//! Chooses a Codex worker's sandbox, starting from the one that Codex alone would use.
//! Spec: §11 "Workers"
//!
//! `--sandbox` discards the denies of the person's permission profile, and a profile discards their
//! `sandbox_workspace_write`. So the worker's profile extends theirs, and repeats those settings.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use toml_edit::{DocumentMut, InlineTable, Item, Value};

use crate::read_rules::ReadDenial;
use crate::settings::UserSettingsDirs;
use crate::table::WorkerLaunchContext;
use messaging_git::GitRunner;

const PROFILE: &str = "messaging-worker";
const WORKSPACE_WRITE: &str = "sandbox_workspace_write";

/// The sandbox that the person's settings choose.
#[derive(Debug, PartialEq, Eq)]
enum CodexSandboxMode {
    /// The mode `workspace-write`, with its own table of settings.
    WorkspaceWrite,
    Profile(String),
    Off,
}

/// Returns the arguments for a worker that may edit its folder, or must not read a path.
pub(super) fn arguments(run: &mut WorkerLaunchContext<'_>) -> Vec<String> {
    if !run.edits && run.hidden.is_none() {
        return Vec::new();
    }
    let settings = CodexConfigLayers::read(run.places, run.cwd, &run.extra);
    let mut filesystem = InlineTable::new();
    let mut profile = InlineTable::new();
    let opens_network = match settings.base_sandbox_mode(run.edits) {
        CodexSandboxMode::Off => return Vec::new(),
        CodexSandboxMode::WorkspaceWrite if run.hidden.is_none() => {
            return vec!["--sandbox=workspace-write".to_owned()];
        }
        CodexSandboxMode::WorkspaceWrite => {
            profile.insert("extends", ":workspace".into());
            for (setting, path) in
                [("exclude_slash_tmp", ":slash_tmp"), ("exclude_tmpdir_env_var", ":tmpdir")]
            {
                if has_workspace_write_flag(&settings.layers, setting) {
                    filesystem.insert(path, "read".into());
                }
            }
            let roots = get(&settings.layers, &[WORKSPACE_WRITE, "writable_roots"]);
            let roots = roots.and_then(Item::as_array).into_iter().flatten();
            let roots: InlineTable =
                roots.filter_map(|root| Some((root.as_str()?, true))).collect();
            profile.insert("workspace_roots", roots.into());
            has_workspace_write_flag(&settings.layers, "network_access")
        }
        CodexSandboxMode::Profile(name) => {
            profile.insert("extends", name.into());
            if run.edits {
                filesystem.insert(":workspace_roots", single_key_table(".", "write"));
            }
            // The note of `spawn` advises this argument.
            run.edits
                && has_workspace_write_flag(&settings.layers[settings.files..], "network_access")
        }
    };
    if let Some(path) = run.hidden {
        filesystem.insert(path.to_string_lossy(), "deny".into());
    }
    profile.insert("filesystem", filesystem.into());
    if opens_network {
        profile.insert("network", single_key_table("enabled", true));
    }

    // The profile stands for the caller's `--sandbox`, which would override it.
    take_option(&mut run.extra, "-s", "--sandbox");
    let definition = format!("permissions.{PROFILE}={profile}");
    ["-c".to_owned(), format!("default_permissions=\"{PROFILE}\""), "-c".to_owned(), definition]
        .into()
}

/// Whether the worker runs without a sandbox, so that no path can be hidden.
pub(super) fn is_off(run: &WorkerLaunchContext<'_>) -> bool {
    CodexConfigLayers::read(run.places, run.cwd, &run.extra).base_sandbox_mode(run.edits)
        == CodexSandboxMode::Off
}

/// Lists what any permission profile, or an administrator, denies to a window in `project`.
pub(crate) fn read_denials(places: &UserSettingsDirs, project: &Path) -> Vec<ReadDenial> {
    let denial_of = |pattern: &str| match pattern.strip_prefix(":workspace_roots") {
        Some(rest) => Some(ReadDenial::new(project, rest)),
        None => ReadDenial::outside_project(places, pattern),
    };
    let is_deny = |access: &Item| matches!(access.as_str(), Some("deny" | "none"));
    let files = [
        PathBuf::from("/etc/codex/config.toml"),
        super::settings_folder(places).join("config.toml"),
        project.join(".codex/config.toml"),
    ];

    let mut denials = Vec::new();
    for layer in files.iter().filter_map(|path| parse(path)) {
        let profiles = layer.get("permissions").and_then(Item::as_table_like);
        let tables = profiles.iter().flat_map(|profiles| profiles.iter());
        let tables = tables.filter_map(|(_, profile)| profile.get("filesystem")?.as_table_like());
        for (path, access) in tables.flat_map(|table| table.iter()) {
            let below = access.as_table_like().into_iter().flat_map(|table| table.iter());
            let below = below.filter(|(_, access)| is_deny(access));
            denials
                .extend(below.filter_map(|(pattern, _)| denial_of(&format!("{path}/{pattern}"))));
            if is_deny(access) {
                denials.extend(denial_of(path));
            }
        }
    }
    // In a profile, the workspace's own entry wins over one for a folder above it.
    denials.retain(|denial| {
        let folder = denial.folder.join(&denial.pattern);
        folder == project || !project.starts_with(folder)
    });

    let required = Vec::from_iter(parse(Path::new("/etc/codex/requirements.toml")));
    let required = get(&required, &["permissions", "filesystem", "deny_read"]);
    let required = required.and_then(Item::as_array).into_iter().flatten();
    denials.extend(required.filter_map(|pattern| denial_of(pattern.as_str()?)));
    denials
}

/// The layers of Codex's configuration. A later one wins.
struct CodexConfigLayers {
    layers: Vec<DocumentMut>,
    /// How many layers are files. The others are arguments.
    files: usize,
    is_trusted: bool,
}

impl CodexConfigLayers {
    fn read(places: &UserSettingsDirs, cwd: &Path, arguments: &[OsString]) -> Self {
        let mut remaining_args = arguments.to_vec();
        let has_flag = |flags: &[&str]| {
            arguments.iter().any(|argument| flags.iter().any(|flag| argument == flag))
        };
        let folder = super::settings_folder(places);
        let mut paths = vec![PathBuf::from("/etc/codex/config.toml")];
        if !has_flag(&["--ignore-user-config"]) {
            paths.push(folder.join("config.toml"));
        }
        let profiles = take_option(&mut remaining_args, "-p", "--profile");
        paths.extend(profiles.iter().map(|name| folder.join(format!("{name}.config.toml"))));
        let mut layers: Vec<_> = paths.iter().filter_map(|path| parse(path)).collect();

        // Codex trusts a folder or its repository, and no other folder above it.
        let git = GitRunner::at(cwd);
        let checkout_root = git.path("--show-toplevel").unwrap_or_else(|_| cwd.to_owned());
        let git_common_dir = git.path("--git-common-dir").unwrap_or_default();
        let trust_level_of =
            |folder: &Path| get(&layers, &["projects", folder.to_str()?, "trust_level"])?.as_str();
        let mut folders = [cwd, &checkout_root].into_iter().chain(git_common_dir.parent());
        let is_trusted = folders.find_map(trust_level_of) == Some("trusted");
        if is_trusted {
            let project_folders: Vec<_> =
                cwd.ancestors().filter(|folder| folder.starts_with(&checkout_root)).collect();
            let project_config_paths =
                project_folders.iter().rev().map(|folder| folder.join(".codex/config.toml"));
            layers.extend(project_config_paths.filter_map(|path| parse(&path)));
        }

        let file_count = layers.len();
        let mut overrides = take_option(&mut remaining_args, "-c", "--config");
        let mut modes = take_option(&mut remaining_args, "-s", "--sandbox");
        if has_flag(&["--full-auto", "--approve-for-me"]) {
            modes.push("workspace-write".to_owned());
        }
        if has_flag(&["--yolo", "--dangerously-bypass-approvals-and-sandbox"]) {
            modes.push("danger-full-access".to_owned());
        }
        overrides.extend(modes.iter().map(|mode| format!("sandbox_mode={mode}")));
        layers.extend(overrides.iter().filter_map(|setting| {
            // A value that is not TOML is a string.
            let (key, value) = setting.split_once('=')?;
            setting.parse().or_else(|_| format!("{key}={}", Value::from(value.trim())).parse()).ok()
        }));
        Self { layers, files: file_count, is_trusted }
    }

    /// Returns the sandbox to start from. A worker that we let edit always has one.
    fn base_sandbox_mode(&self, edits: bool) -> CodexSandboxMode {
        let read_only = || CodexSandboxMode::Profile(":read-only".to_owned());
        let layer_mode = |layer: &DocumentMut| {
            let text = |key| layer.get(key).and_then(Item::as_str);
            Some(match (text("default_permissions"), text("sandbox_mode")) {
                (Some(":danger-full-access"), _) | (None, Some("danger-full-access")) => {
                    CodexSandboxMode::Off
                }
                (Some(name), _) => CodexSandboxMode::Profile(name.to_owned()),
                (None, Some("workspace-write")) => CodexSandboxMode::WorkspaceWrite,
                (None, Some(_)) => read_only(),
                (None, None) => return None,
            })
        };
        match self.layers.iter().rev().find_map(layer_mode) {
            None | Some(CodexSandboxMode::Off) if edits => CodexSandboxMode::WorkspaceWrite,
            None if self.is_trusted => CodexSandboxMode::WorkspaceWrite,
            chosen => chosen.unwrap_or_else(read_only),
        }
    }
}

/// Reads a layer. Codex itself refuses to start with a file that is not TOML.
fn parse(path: &Path) -> Option<DocumentMut> {
    std::fs::read_to_string(path).ok()?.parse().ok()
}

fn get<'a>(layers: &'a [DocumentMut], path: &[&str]) -> Option<&'a Item> {
    let lookup_in_layer =
        |layer: &'a DocumentMut| path.iter().try_fold(layer.as_item(), |item, key| item.get(key));
    layers.iter().rev().find_map(lookup_in_layer)
}

fn has_workspace_write_flag(layers: &[DocumentMut], setting: &str) -> bool {
    get(layers, &[WORKSPACE_WRITE, setting]).and_then(Item::as_bool) == Some(true)
}

fn single_key_table(key: &str, value: impl Into<Value>) -> Value {
    InlineTable::from_iter([(key, value)]).into()
}

/// Removes an option in each of its spellings, and returns its values.
fn take_option(arguments: &mut Vec<OsString>, short: &str, long: &str) -> Vec<String> {
    let mut values = Vec::new();
    let mut rest = std::mem::take(arguments).into_iter();
    while let Some(argument) = rest.next() {
        let word = argument.to_str().unwrap_or_default();
        let long_option_suffix =
            word.strip_prefix(long).filter(|rest| rest.is_empty() || rest.starts_with('='));
        match long_option_suffix.or(word.strip_prefix(short)) {
            Some("") => values.extend(rest.next().and_then(|value| value.into_string().ok())),
            Some(value) => values.push(value.strip_prefix('=').unwrap_or(value).to_owned()),
            None => arguments.push(argument),
        }
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::UserSettingsDirs;

    /// Returns the worker's arguments, without those that only select the profile.
    fn line(config: &str, extra: &str, edits: bool, hidden: Option<&str>) -> String {
        let root = tempfile::tempdir().unwrap();
        let user = messaging_runtime::files::real(root.path()).unwrap();
        let cwd = &user.join("work");
        for (folder, text) in
            [(&user, config), (cwd, "[sandbox_workspace_write]\nexclude_slash_tmp=true")]
        {
            std::fs::create_dir_all(folder.join(".codex")).unwrap();
            let trust =
                |folder: &Path| format!("[projects.'{}']\ntrust_level='trusted'", folder.display());
            let text = text.replace("TRUST_HOME", &trust(&user)).replace("TRUST", &trust(cwd));
            std::fs::write(folder.join(".codex/config.toml"), text).unwrap();
        }
        std::fs::write(user.join(".codex/safe.config.toml"), "sandbox_mode='read-only'").unwrap();

        let places = UserSettingsDirs { user: user.clone(), ..UserSettingsDirs::default() };
        let extra = extra.split_whitespace().map(Into::into).collect();
        let hidden = hidden.map(Path::new);
        let mut run = WorkerLaunchContext {
            places: &places,
            cwd,
            extra,
            edits,
            is_offered: false,
            hidden,
            state: &user,
        };
        let last = arguments(&mut run).pop().unwrap_or_default();
        let kept = run.extra.join(" ".as_ref()).into_string().unwrap();
        format!(
            "{kept}|{}",
            last.replace("permissions.messaging-worker=", "").replace([' ', '"'], "")
        )
    }

    #[test]
    fn hiding_a_path_widens_no_setting_from_any_layer() {
        let read_only = "{extends=:read-only,filesystem={/h=deny}}";
        let workspace =
            "{extends=:workspace,workspace_roots={},filesystem={:slash_tmp=read,/h=deny}}";
        for (config, extra, kept, expected) in [
            ("", "", "", read_only),
            ("TRUST_HOME", "", "", read_only),
            ("TRUST", "", "", workspace),
            ("sandbox_mode='read-only'\nTRUST", "", "", read_only),
            ("TRUST", "-p safe", "-p safe", read_only),
            ("TRUST", "-c sandbox_mode=read-only", "-c sandbox_mode=read-only", read_only),
            ("TRUST", "-m x --sandbox read-only", "-m x", read_only),
            ("TRUST", "-sread-only", "", read_only),
            ("TRUST", "--ignore-user-config", "--ignore-user-config", read_only),
            ("default_permissions='mine'\nTRUST", "", "", "{extends=mine,filesystem={/h=deny}}"),
            ("sandbox_mode='danger-full-access'", "", "", ""),
            ("", "--yolo", "--yolo", ""),
            (
                "[sandbox_workspace_write]\nnetwork_access=true\nwritable_roots=['/w']",
                "--sandbox=workspace-write",
                "",
                "{extends=:workspace,workspace_roots={/w=true},filesystem={/h=deny},network={enabled=true}}",
            ),
        ] {
            let found = line(config, extra, false, Some("/h"));
            assert_eq!(found, format!("{kept}|{expected}"), "{config} {extra}");
        }
    }

    #[test]
    fn edits_add_only_the_folder_to_a_profile() {
        let own = |base| format!("|{{extends={base},filesystem={{:workspace_roots={{.=write}}}}}}");
        assert_eq!(line("default_permissions='mine'", "", true, None), own("mine"));
        assert_eq!(line("sandbox_mode='read-only'", "", true, None), own(":read-only"));
        for config in ["", "TRUST", "sandbox_mode='danger-full-access'"] {
            assert_eq!(line(config, "", true, None), "|--sandbox=workspace-write");
        }
        let network = "-c sandbox_workspace_write.network_access=true";
        assert!(line("sandbox_mode='read-only'", network, true, None).contains("enabled=true"));
        assert_eq!(line("default_permissions='mine'", "", false, None), "|");
    }
}
