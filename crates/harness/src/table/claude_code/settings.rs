//! Reads the settings of Claude Code that change what a worker may do, and who pays for it.
//! Spec: §11 "Workers"

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::{ROW, settings_folder, state_file};
use crate::input::HookEvent;
use crate::read_rules::ReadDenial;
use crate::settings::UserSettingsDirs;
use crate::setup::SettingsBackup;
use crate::setup::{get, read_or_empty, with_drop_ins};
use crate::table::{HarnessSettingsReview, WorkerLaunchContext, json_lines};
use crate::workspace::GitCheckoutInfo;

const API_KEY: &str = "ANTHROPIC_API_KEY";
/// How many of a key's last characters Claude Code stores with the person's answer.
const KEY_ENDING: usize = 20;
const AUTO_MODE: &str = "auto";
const IN_AUTO_MODE: &str = "Your settings give it auto mode, in which a classifier approves its commands. \
    To approve them yourself, give `spawn` the arguments `-- --permission-mode default`.";
const KEY_DROPPED: &str =
    "It does not get ANTHROPIC_API_KEY, because you declined that key in Claude Code.";

pub(super) fn review(run: &WorkerLaunchContext<'_>) -> HarnessSettingsReview {
    let is_auto = run.uses_default_permissions(&ROW) && gives_auto_mode(run.places, run.cwd);
    let is_key_declined =
        std::env::var(API_KEY).is_ok_and(|key| is_api_key_declined(run.places, key.trim()));
    HarnessSettingsReview {
        // The classifier would take a teammate's words for the owner's.
        arguments: if is_auto && run.is_offered { &["--permission-mode=default"] } else { &[] },
        commands: (is_auto && !run.is_offered).then_some(IN_AUTO_MODE),
        dropped_variable: is_key_declined.then_some((API_KEY, KEY_DROPPED)),
    }
}

/// Returns a question for `messaging_spawn` in auto mode, unless the person's own rule allows it.
pub(super) fn spawn_question(event: &HookEvent) -> Option<&'static str> {
    let tool = event.call.as_ref()?.tool.as_str();
    let server = tool.strip_suffix("__messaging_spawn")?;
    if event.permission_mode.as_deref() != Some(AUTO_MODE) {
        return None;
    }

    let project = event.cwd.as_deref().map(project_root).unwrap_or_default();
    let shared_settings_path = project.join(".claude/settings.json");
    let personal_files = settings_paths(&UserSettingsDirs::of_this_process(), &project)
        .into_iter()
        .filter(|file| *file != shared_settings_path);
    let mut rules = personal_files
        .filter_map(|file| {
            get(&read_or_empty(&file), &["permissions", "allow"]).as_array().cloned()
        })
        .flatten();
    let is_allowed =
        rules.any(|rule| rule == tool || rule == server || rule == format!("{server}__*"));
    (!is_allowed).then_some("Start this worker? It runs outside this agent's sandbox.")
}

/// Whether this home's setup has pre-approved a tool, and no rule or hook of the person may be asking about it.
pub(crate) fn is_approved_by_setup(tool: &str, cwd: &Path, home: &Path) -> bool {
    let places = UserSettingsDirs::of_this_process();
    let started_in =
        std::env::var_os("CLAUDE_PROJECT_DIR").map_or_else(|| cwd.to_owned(), PathBuf::from);
    let files =
        [started_in, project_root(cwd)].map(|project| settings_paths(&places, &project)).concat();
    let has_rule = |file: &Path, list| {
        let rules = get(&read_or_empty(file), &["permissions", list]);
        let mut patterns = rules.as_array().into_iter().flatten().filter_map(Value::as_str);
        patterns.any(|rule| tool.starts_with(rule.split(['*', '(']).next().unwrap_or(rule)))
    };

    files.iter().any(|file| {
        SettingsBackup::of(home, file).recorded_options().is_some_and(|options| options.allow)
            && has_rule(file, "allow")
    }) && !files
        .iter()
        .any(|file| has_rule(file, "ask") || has_rule(file, "deny") || has_own_hook_for_mcp(file))
}

/// Lists the `Read` rules that deny files to a window in `project`. A rule's exceptions are ignored, which only denies more.
pub(crate) fn read_denials(places: &UserSettingsDirs, project: &Path) -> Vec<ReadDenial> {
    let mut denials = Vec::new();
    for file in settings_paths(places, project) {
        let rules = get(&read_or_empty(&file), &["permissions", "deny"]);
        for rule in rules.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::trim)
        {
            let pattern = match rule {
                "*" | "Read" => Some("**"),
                _ => rule.strip_prefix("Read(").and_then(|rest| rest.strip_suffix(')')),
            };
            let Some(pattern) = pattern.map(str::trim) else { continue };
            denials.extend(match pattern.strip_prefix('/') {
                Some(absolute) if absolute.starts_with('/') => {
                    ReadDenial::outside_project(places, absolute)
                }
                Some(in_project) => Some(ReadDenial::new(project, in_project)),
                // It starts in the window's folder, which may be anywhere in the project.
                None => ReadDenial::outside_project(places, pattern).or_else(|| {
                    Some(ReadDenial::new(
                        project,
                        &format!("**/{}", pattern.trim_start_matches("./")),
                    ))
                }),
            });
        }
    }
    denials
}

/// Whether the settings of a folder, or of its repository, choose auto mode.
fn gives_auto_mode(places: &UserSettingsDirs, cwd: &Path) -> bool {
    [cwd.to_owned(), project_root(cwd)].iter().any(|project| {
        let modes = settings_paths(places, project)
            .into_iter()
            .map(|file| get(&read_or_empty(&file), &["permissions", "defaultMode"]));
        modes.rev().find(Value::is_string).is_some_and(|mode| mode == AUTO_MODE)
    })
}

/// Returns the version that wrote the latest conversation. That also works for an alias or an editor's own program.
pub(crate) fn last_used_version(places: &UserSettingsDirs) -> Option<String> {
    #[derive(serde::Deserialize)]
    struct TranscriptLine {
        version: String,
    }

    let entries = |folder: PathBuf| std::fs::read_dir(folder).into_iter().flatten().flatten();
    let files = entries(settings_folder(places).join("projects"))
        .flat_map(|project| entries(project.path()));
    let transcripts =
        files.filter(|file| file.path().extension().is_some_and(|end| end == "jsonl"));
    let latest =
        transcripts.max_by_key(|file| file.metadata().and_then(|found| found.modified()).ok())?;
    Some(json_lines::read_tail::<TranscriptLine>(&latest.path())?.last()?.version)
}

/// Whether the person has told Claude Code not to use this key.
#[must_use]
pub fn is_api_key_declined(places: &UserSettingsDirs, key: &str) -> bool {
    let key_suffix = key.get(key.len().saturating_sub(KEY_ENDING)..).unwrap_or(key);
    let state = read_or_empty(&state_file(places));
    let lists_key = |answer| {
        get(&state, &["customApiKeyResponses", answer])
            .as_array()
            .is_some_and(|keys| keys.contains(&key_suffix.into()))
    };
    lists_key("rejected") && !lists_key("approved")
}

/// Lists the files of settings. A later one overrides an earlier one.
fn settings_paths(places: &UserSettingsDirs, project: &Path) -> Vec<PathBuf> {
    let unmanaged_paths = [
        settings_folder(places).join("settings.json"),
        project.join(".claude/settings.json"),
        project.join(".claude/settings.local.json"),
    ];
    unmanaged_paths
        .into_iter()
        .chain(ROW.managed.into_iter().flat_map(|managed| with_drop_ins(&managed.path(places))))
        .collect()
}

fn project_root(cwd: &Path) -> PathBuf {
    GitCheckoutInfo::containing(cwd).map_or_else(|| cwd.to_owned(), |checkout| checkout.root)
}

/// Whether a hook other than ours may run before an MCP tool. Its question would look like plan mode's.
fn has_own_hook_for_mcp(file: &Path) -> bool {
    let is_built_in =
        |name: &str| name.trim_start_matches(['^', '(', ' ']).starts_with(char::is_uppercase);
    let is_ours = |hook: &Value| {
        hook["command"].as_str().is_some_and(|line| line.contains(" hook claude-code"))
    };

    let groups = get(&read_or_empty(file), &["hooks", "PreToolUse"]);
    groups.as_array().into_iter().flatten().any(|group| {
        !group["matcher"].as_str().unwrap_or_default().split(['|', ',']).all(is_built_in)
            && !group["hooks"].as_array().into_iter().flatten().all(is_ours)
    })
}
