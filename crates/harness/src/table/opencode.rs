//! OpenCode, through our plugin, which raises the events itself.
//! Spec: §11 "Clients"

mod events;

use std::path::PathBuf;

use serde::Deserialize;

use super::beside::Beside;
use super::{
    Flags, HookEvent, Hooks, Kind, PERMISSION_SECONDS, Row, STOP_SECONDS, Wake, WorkerCommand,
};
use crate::input::{Event, Moment};
use crate::settings::{Form, Generated, Places, Scope, Target};
use crate::version::{Version, Versions};

pub(super) const ROW: Row = Row {
    name: "opencode",
    title: "OpenCode",
    command: "opencode",
    folder,
    folder_variable: None,
    managed: None,
    versions: Some(Versions {
        package: "opencode-",
        oldest: Version(1, 18, 10),
        tested: Version(1, 19, 5),
    }),
    targets,
    project_settings: &[
        "opencode.json",
        "opencode.jsonc",
        ".opencode/opencode.json",
        ".opencode/opencode.jsonc",
        ".opencode/plugin/",
        ".opencode/plugins/",
        ".opencode/tool/",
        ".opencode/tools/",
        ".opencode/agent/",
        ".opencode/agents/",
    ],
    variables: &["MESSAGING_CONVERSATION", "OPENCODE_PID", "OPENCODE"],
    hooks: Hooks {
        events: &[
            HookEvent::new("SessionStart", Kind::Start, 5),
            HookEvent::new("UserPromptSubmit", Kind::Prompt, 5),
            HookEvent::new("BeforeModel", Kind::BeforeModel, 5),
            HookEvent::new("PostToolUse", Kind::Tool, 5),
            HookEvent::new("BeforeStop", Kind::BeforeStop, 5),
            HookEvent::new("Stop", Kind::Stop, STOP_SECONDS),
            HookEvent::new("Interrupt", Kind::Interrupt, 5),
            HookEvent::new("SessionEnd", Kind::End, 5),
            HookEvent::new("PreToolUse", Kind::BeforeTool, 5),
            HookEvent::new("PermissionRequest", Kind::Permission, PERMISSION_SECONDS),
        ],
        refine,
        shares_server: true,
        edit_tools: &["write", "edit", "apply_patch"],
        shell_folder: Some("workdir"),
        shell_tools: &["bash"],
        ..Hooks::NONE
    },
    wake: Some(Wake::Plugin),
    worker: Some(WorkerCommand {
        head: &["run"],
        events: Flags { add: &["--format=json"], unless: &["--format"] },
        read: events::read,
        edits: Flags { add: &[], unless: &[] },
        // A call that needs approval would end the run without an answer, but a denied call does
        // not.
        edits_variable: Some(("OPENCODE_PERMISSION", r#"{"external_directory":"deny"}"#)),
        confine: |_| Ok(Vec::new()),
        review: |_| super::SettingsReview::default(),
        exposes_home: |_| true,
        beside: Beside::SAME,
        commands: "It may edit files and run commands, without a sandbox, unless your OpenCode settings say otherwise.",
        resume: "--session",
        allow: None,
        tail: &[],
        acp: Some("acp"),
        expands_mentions: false,
    }),
};

fn folder(places: &Places) -> PathBuf {
    places.config.join("opencode")
}

fn targets(places: &Places, scope: &Scope) -> Vec<Target> {
    let file = |name: &str| scope.target(folder(places).join(name), name, Form::Opencode);
    // OpenCode reads either file, so use the one that the person already has.
    let commented = file("opencode.jsonc");
    let plain = file("opencode.json");
    let plugin = folder(places).join("plugins/messaging.js");
    vec![
        if commented.path.exists() && !plain.path.exists() { commented } else { plain },
        scope.target(
            plugin,
            ".opencode/plugins/messaging.js",
            Form::Generated(Generated::Plugin(include_str!("opencode/plugin.js"))),
        ),
    ]
}

/// Marks the events whose text the plugin drops.
fn refine(mut event: Event, input: &[u8]) -> Option<Event> {
    /// The plugin sends this member only when it can continue the turn.
    #[derive(Deserialize)]
    struct Stop {
        stop_hook_active: Option<bool>,
    }
    match event.moment {
        Moment::Start { .. } => event.takes_text = false,
        Moment::Stop { .. } => {
            event.takes_text =
                serde_json::from_slice::<Stop>(input).ok()?.stop_hook_active.is_some()
        }
        _ => {}
    }
    Some(event)
}
