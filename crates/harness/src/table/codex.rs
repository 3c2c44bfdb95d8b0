//! Codex.
//! Spec: §11 "Clients"

mod events;
mod sandbox;

use std::path::PathBuf;

use messaging_ipc::params::activity::Dialog;
use serde_json::json;

use super::beside::Beside;
use super::{
    Flags, HookEvent, Hooks, Kind, PERMISSION_SECONDS, Row, STOP_SECONDS, Wake, WorkerCommand,
};
use crate::note;
use crate::settings::{Form, Generated, Managed, Places, Scope, Target};
use crate::version::{Version, Versions};

const FOLDER: &str = "CODEX_HOME";

pub(super) const ROW: Row = Row {
    name: "codex",
    title: "Codex",
    command: "codex",
    folder,
    folder_variable: Some(FOLDER),
    managed: Some(Managed {
        linux: "/etc/codex",
        mac: "/etc/codex",
        windows: r"C:\ProgramData\OpenAI\Codex",
        file: "requirements.toml",
        variable: None,
    }),
    versions: Some(Versions {
        package: "@openai/codex",
        oldest: Version(0, 160, 0),
        tested: Version(0, 177, 3),
    }),
    targets,
    project_settings: &[".codex/"],
    variables: &["CODEX_THREAD_ID", "CODEX_SESSION_ID"],
    hooks: Hooks {
        events: &[
            HookEvent::new("SessionStart", Kind::Start, 5),
            HookEvent::new("UserPromptSubmit", Kind::Prompt, 5),
            HookEvent::new("PostToolUse", Kind::Tool, 5),
            HookEvent::new("Stop", Kind::Stop, STOP_SECONDS),
            // Codex warns if the timeout of these two events exceeds three seconds.
            HookEvent::new("Interrupt", Kind::Interrupt, 3),
            HookEvent::new("SessionEnd", Kind::End, 3),
            HookEvent::new("PreToolUse", Kind::BeforeTool, 5),
            HookEvent::new("PermissionRequest", Kind::Permission, PERMISSION_SECONDS),
        ],
        needs_trust: true,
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
        silent_end: Some(|_, turn| crate::codex::failure(turn)),
        ..Hooks::NONE
    },
    wake: Some(Wake::Queue),
    worker: Some(WorkerCommand {
        head: &["exec"],
        events: Flags { add: &["--json"], unless: &["--json", "--experimental-json"] },
        read: events::read,
        edits: Flags {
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
        review: |_| super::SettingsReview::default(),
        exposes_home: sandbox::is_off,
        beside: Beside::SAME,
        commands: "It may edit files and run commands in its sandbox. To allow the network, give `spawn` the arguments `-- -c sandbox_workspace_write.network_access=true`.",
        resume: "resume",
        allow: None,
        tail: &[],
        acp: None,
        expands_mentions: false,
    }),
};

fn folder(places: &Places) -> PathBuf {
    places.folder(FOLDER, ".codex")
}

fn targets(places: &Places, scope: &Scope) -> Vec<Target> {
    let file =
        |name: &str, form| scope.target(folder(places).join(name), &format!(".codex/{name}"), form);
    vec![
        file("config.toml", Form::Codex),
        file("hooks.json", Form::Hooks),
        file("rules/messaging.rules", Form::Generated(Generated::CodexRule)),
    ]
}
