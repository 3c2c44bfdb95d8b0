//! Keeps a Gemini CLI worker that may edit files from fetching web pages.
//! Spec: §11 "Workers"
//!
//! The mode `auto_edit` also allows `web_fetch`, and only a policy revokes that. `--policy` replaces
//! the person's own policies, so they are passed again.

use std::path::{Path, PathBuf};

use messaging_runtime::files;

use crate::setup::edit;
use crate::table::WorkerLaunchContext;

/// Any rule of the person's with a higher priority wins.
const NO_FETCH: &str = "[[rule]]\ntoolName = \"web_fetch\"\ndecision = \"deny\"\npriority = 0\n";
const FILE: &str = "gemini-worker.toml";

/// Returns the `--policy` arguments. Errors: the person's policies cannot be passed on faithfully.
pub(super) fn arguments(run: &mut WorkerLaunchContext<'_>) -> Result<Vec<String>, String> {
    if !run.edits {
        return Ok(Vec::new());
    }
    let our_policy_path = run.state.join(FILE);
    files::replace(&our_policy_path, NO_FETCH.as_bytes())
        .map_err(|error| format!("{} cannot be written: {error}", our_policy_path.display()))?;

    let mut options = run.extra.iter().filter_map(|argument| argument.to_str()?.split('=').next());
    let mut paths = if options.any(|option| option == "--policy") {
        Vec::new()
    } else {
        user_policy_paths(run)?
    };
    paths.push(our_policy_path);

    // Gemini CLI splits an argument at commas, and expands variables only in its settings.
    let to_argument = |path: &PathBuf| match path.to_str().filter(|text| !text.contains([',', '$']))
    {
        Some(path) => Ok(format!("--policy={path}")),
        None => Err(format!("the policy path {} has a comma or a variable", path.display())),
    };
    paths.iter().map(to_argument).collect()
}

/// Lists the `policyPaths` of all settings files, or else the user's policy folder.
fn user_policy_paths(run: &WorkerLaunchContext<'_>) -> Result<Vec<PathBuf>, String> {
    let folder = super::settings_folder(run.places);
    let read_env = |variable| std::env::var_os(variable).filter(|value| !value.is_empty());
    let system_settings_path = read_env("GEMINI_CLI_SYSTEM_SETTINGS_PATH")
        .map_or_else(|| Path::new(SYSTEM).join("settings.json"), PathBuf::from);
    let system_defaults_path = read_env("GEMINI_CLI_SYSTEM_DEFAULTS_PATH")
        .map_or_else(|| system_settings_path.with_file_name("system-defaults.json"), PathBuf::from);
    let project_settings_path = run.cwd.join(".gemini/settings.json");

    let mut paths = Vec::new();
    for file in [
        system_defaults_path,
        folder.join("settings.json"),
        project_settings_path,
        system_settings_path,
    ] {
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        let unreadable_error = || format!("policyPaths in {} cannot be read", file.display());
        if let Some(list) = edit::get(&text, &["policyPaths"]).map_err(|_| unreadable_error())? {
            paths.extend(
                serde_json::from_value::<Vec<PathBuf>>(list).map_err(|_| unreadable_error())?,
            );
        }
    }
    if paths.is_empty() {
        paths.push(folder.join("policies"));
    }
    Ok(paths)
}

/// The folder of an administrator's settings.
const SYSTEM: &str = if cfg!(windows) {
    r"C:\ProgramData\gemini-cli"
} else if cfg!(target_os = "macos") {
    "/Library/Application Support/GeminiCli"
} else {
    "/etc/gemini-cli"
};

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::UserSettingsDirs;

    #[test]
    fn the_persons_policies_are_passed_on_wherever_they_are_or_nothing_is_allowed() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        std::fs::create_dir(root.join(".gemini")).unwrap();
        let places = UserSettingsDirs { user: root.to_owned(), ..UserSettingsDirs::default() };
        let passed = |settings: &str, extra: &[&str]| {
            std::fs::write(root.join(".gemini/settings.json"), settings).unwrap();
            let extra = extra.iter().map(Into::into).collect();
            let cwd = &root.join("work");
            let mut run = WorkerLaunchContext {
                places: &places,
                cwd,
                extra,
                edits: true,
                is_offered: false,
                hidden: None,
                state: root,
            };
            let mut all = arguments(&mut run).ok()?;
            assert!(all.pop().unwrap().ends_with(FILE));
            Some(all.join(" "))
        };

        let folder = format!("--policy={}", root.join(".gemini").join("policies").display());
        assert_eq!(passed("", &[]), Some(folder));
        let listed = "// mine\n{\"policyPaths\": [\"~/a\", \"/b\"]}";
        assert_eq!(passed(listed, &[]).unwrap(), "--policy=~/a --policy=/b");
        assert_eq!(passed(listed, &["--policy", "/c"]).unwrap(), "");
        for unclear in [r#"["$HOME/a"]"#, r#"["/a,b"]"#, "7", "["] {
            assert_eq!(passed(&format!(r#"{{"policyPaths": {unclear}}}"#), &[]), None, "{unclear}");
        }
    }
}
