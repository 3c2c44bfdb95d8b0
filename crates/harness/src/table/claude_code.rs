//! Claude Code.
//! Spec: §11 "Clients"

use std::path::PathBuf;

use messaging_runtime::family::Process;
use serde::Deserialize;

use super::{HookEvent, Hooks, Kind, Row, STOP_SECONDS, Wake, WorkerCommand};
use crate::input::Event;
use crate::settings::{Form, Places, Scope, Shape, Target};

pub(super) const ROW: Row = Row {
    name: "claude-code",
    title: "Claude Code",
    command: "claude",
    folder,
    targets,
    hooks: Hooks {
        events: &[
            HookEvent::new("SessionStart", Kind::Start, 5).waiting(),
            HookEvent::new("UserPromptSubmit", Kind::Prompt, 5),
            HookEvent::new("PostToolUse", Kind::Tool, 5),
            HookEvent::new("PostToolUseFailure", Kind::Tool, 5),
            HookEvent::new("PostToolBatch", Kind::Batch, 5),
            HookEvent::new("Stop", Kind::Stop, STOP_SECONDS).waiting(),
            HookEvent::new("StopFailure", Kind::Interrupt, 5).waiting(),
            HookEvent::new("Notification", Kind::Interrupt, 5).matching(IDLE).waiting(),
        ],
        uses_git_bash: true,
        refine,
        // It ignores the ninth hold in a row without a tool call.
        may_ignore_hold: true,
        keeps_interrupted_text: true,
        is_headless,
        ..Hooks::NONE
    },
    wake: Some(Wake::Rewake),
    worker: Some(WorkerCommand {
        head: &[],
        resume: "--resume",
        tail: &["--allowedTools=mcp__messaging", "-p"],
    }),
};

/// The notification that follows a minute without work.
const IDLE: &str = "idle_prompt";

fn folder(places: &Places) -> PathBuf {
    places.claude.clone().unwrap_or_else(|| places.user.join(".claude"))
}

fn targets(places: &Places, scope: &Scope) -> Vec<Target> {
    let servers = places.claude.as_ref().unwrap_or(&places.user).join(".claude.json");
    vec![
        scope.target(
            servers,
            ".mcp.json",
            Form::Servers { under: "mcpServers", shape: Shape::Typed },
        ),
        scope.target(folder(places).join("settings.json"), ".claude/settings.json", Form::Claude),
    ]
}

/// Drops the notifications that do not mean that the agent is idle.
fn refine(event: Event, input: &[u8]) -> Option<Event> {
    #[derive(Deserialize)]
    struct Notification {
        notification_type: String,
    }
    let is_idle =
        || serde_json::from_slice(input).is_ok_and(|it: Notification| it.notification_type == IDLE);
    (event.name != "Notification" || is_idle()).then_some(event)
}

fn is_headless(host: Process) -> bool {
    let entry = std::env::var("CLAUDE_CODE_ENTRYPOINT").unwrap_or_default();
    entry.starts_with("sdk") || host.has_argument(&["-p", "--print"])
}
