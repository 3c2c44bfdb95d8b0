//! Codex.
//! Spec: §11 "Clients"

mod app_server;
mod events;
pub(crate) mod inspect;
pub mod provider;
pub(crate) mod sandbox;
pub(crate) mod waiter;

use std::path::PathBuf;

use messaging_ipc::methods::activity::Dialog;
use serde_json::json;

use super::sibling_worktree::SiblingWorktreeRules;
use super::{
    BEFORE_TOOL_SECONDS, DefaultHarnessFlags, HarnessHookSpec, HarnessSpec, HookEventSpec,
    HookEventTag, PERMISSION_SECONDS, STOP_SECONDS, WakeMethod, WorkerCommand,
};
use crate::note;
use crate::settings::{
    GeneratedSetupFile, HarnessSettingsFile, ManagedSettingsFile, SettingsFileFormat, SetupScope,
    UserSettingsDirs,
};
use crate::version::{HarnessVersion, SupportedHarnessVersions};

const FOLDER: &str = "CODEX_HOME";

/// The tools that edit files or run commands, and ours.
const WATCHED_TOOLS: &str = "^(apply_patch|Bash|.*messaging_.*)$";

pub(super) static ROW: HarnessSpec = HarnessSpec {
    name: "codex",
    title: "Codex",
    command: "codex",
    folder: settings_folder,
    folder_variable: Some(FOLDER),
    managed: Some(ManagedSettingsFile {
        linux: "/etc/codex",
        mac: "/etc/codex",
        windows: r"C:\ProgramData\OpenAI\Codex",
        file: "requirements.toml",
        variable: None,
    }),
    versions: Some(SupportedHarnessVersions {
        package: "@openai/codex",
        oldest: HarnessVersion(0, 160, 0),
        tested: HarnessVersion(0, 177, 3),
    }),
    targets: settings_files,
    project_settings: &[".codex/"],
    variables: &["CODEX_THREAD_ID", "CODEX_SESSION_ID"],
    hooks: HarnessHookSpec {
        events: &[
            HookEventSpec::new("SessionStart", HookEventTag::Start, 5),
            HookEventSpec::new("UserPromptSubmit", HookEventTag::Prompt, 5),
            HookEventSpec::new("PostToolUse", HookEventTag::Tool, 5),
            HookEventSpec::new("Stop", HookEventTag::Stop, STOP_SECONDS),
            // Codex warns if the timeout of these two events exceeds three seconds.
            HookEventSpec::new("Interrupt", HookEventTag::Interrupt, 3),
            HookEventSpec::new("SessionEnd", HookEventTag::End, 3),
            HookEventSpec::new("PreToolUse", HookEventTag::BeforeTool, BEFORE_TOOL_SECONDS)
                .with_matcher(WATCHED_TOOLS),
            HookEventSpec::new("PermissionRequest", HookEventTag::Permission, PERMISSION_SECONDS),
        ],
        block_prompt: Some(|reason| json!({"decision": "block", "reason": reason})),
        needs_trust: true,
        empty_hook: |variables| {
            Some([&crate::shell_probe::login_shell(variables)?, "-c", "true"].map(str::to_owned))
        },
        uses_login_shell: cfg!(unix),
        edit_tools: &["apply_patch"],
        shell_tools: &["Bash"],
        dialog: Dialog::Afterwards,
        allows_escape: true,
        hold: |text, _| json!({"decision": "block", "reason": text}),
        // Codex cuts the middle out of a longer text.
        hold_bytes: note::MOST_BYTES,
        shares_server: true,
        keeps_interrupted_text: true,
        runs_scripts: true,
        is_script: |host| host.has_argument(&["exec", "e", "review"]),
        silent_end: Some(|_, turn| inspect::turn_failure(turn)),
        ..HarnessHookSpec::NONE
    },
    wake: Some(WakeMethod::Queue),
    worker: Some(WorkerCommand {
        head: &["exec"],
        events: DefaultHarnessFlags {
            add: &["--json"],
            unless: &["--json", "--experimental-json"],
        },
        read: events::read,
        edits: DefaultHarnessFlags {
            // The sandbox depends on the person's settings, so `confine` chooses it.
            add: &[],
            unless: &[
                "--sandbox",
                "-s",
                "sandbox_mode",
                "default_permissions",
                "--full-auto",
                "--approve-for-me",
                "--yolo",
                "--dangerously-bypass-approvals-and-sandbox",
            ],
        },
        edits_variable: None,
        confine: |run| Ok(sandbox::arguments(run)),
        review: |_| super::HarnessSettingsReview::default(),
        exposes_home: sandbox::is_off,
        beside: SiblingWorktreeRules::SAME,
        commands: "It may edit files and run commands in its sandbox. To allow the network, give `spawn` the arguments `-- -c sandbox_workspace_write.network_access=true`.",
        resume: "resume",
        // Its background server would hold the conversation after the window has closed.
        window: &["--no-daemon"],
        allow: None,
        tail: &[],
        acp: None,
        mentions: super::FileMentionHandling::Ignored,
    }),
};

fn settings_folder(places: &UserSettingsDirs) -> PathBuf {
    places.folder(FOLDER, ".codex")
}

fn settings_files(places: &UserSettingsDirs, scope: &SetupScope) -> Vec<HarnessSettingsFile> {
    let file = |name: &str, form| {
        scope.settings_file(settings_folder(places).join(name), &format!(".codex/{name}"), form)
    };
    vec![
        file("config.toml", SettingsFileFormat::Codex),
        file("hooks.json", SettingsFileFormat::Hooks),
        file("rules/messaging.rules", SettingsFileFormat::Generated(GeneratedSetupFile::CodexRule)),
    ]
}
