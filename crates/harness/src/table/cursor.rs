//! Cursor.
//! Spec: §11 "Clients"

use std::path::PathBuf;

use serde::Deserialize;
use serde_json::json;

use super::{HookEvent, Hooks, Kind, Row, STOP_SECONDS};
use crate::input::{Event, Moment};
use crate::settings::{Form, Places, Scope, Shape, Target};

pub(super) const ROW: Row = Row {
    name: "cursor",
    title: "Cursor",
    command: "cursor",
    folder,
    folder_variable: None,
    managed: None,
    versions: None,
    targets,
    project_settings: &[],
    variables: &["CURSOR_AGENT"],
    hooks: Hooks {
        events: &[
            HookEvent::new("sessionStart", Kind::Start, 5),
            HookEvent::new("beforeSubmitPrompt", Kind::Prompt, 5),
            HookEvent::new("postToolUse", Kind::Tool, 5),
            HookEvent::new("postToolUseFailure", Kind::Tool, 5),
            HookEvent::new("stop", Kind::Stop, STOP_SECONDS),
        ],
        refine,
        context: |_, text| json!({"additional_context": text}),
        shows_lines: false,
        hold: |text, _| json!({"followup_message": text}),
        follows_prompts: true,
        ..Hooks::NONE
    },
    wake: None,
    worker: None,
};

fn folder(places: &Places) -> PathBuf {
    places.user.join(".cursor")
}

fn targets(places: &Places, scope: &Scope) -> Vec<Target> {
    let file = |name: &str, form| {
        scope.target(folder(places).join(name), &format!(".cursor/{name}"), form)
    };
    vec![
        file("mcp.json", Form::Servers { under: "mcpServers", shape: Shape::Plain }),
        file("hooks.json", Form::UngroupedHooks),
    ]
}

/// Distinguishes a stop from an interruption, and marks the events that accept no text.
fn refine(mut event: Event, input: &[u8]) -> Option<Event> {
    #[derive(Deserialize)]
    struct Stop {
        status: Option<String>,
        loop_count: Option<u64>,
    }
    event.takes_text = !matches!(event.name, "beforeSubmitPrompt" | "postToolUseFailure");
    if let Moment::Stop { .. } = event.moment {
        let Stop { status, loop_count } = serde_json::from_slice(input).ok()?;
        event.moment = match status.as_deref() {
            Some("completed") => Moment::Stop { going_on: loop_count != Some(0) },
            _ => Moment::Interrupt,
        };
    }
    Some(event)
}
