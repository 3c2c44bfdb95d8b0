//! Cursor.
//! Spec: §11 "Clients"

use std::path::PathBuf;

use serde::Deserialize;
use serde_json::json;

use super::{HarnessHookSpec, HarnessSpec, HookEventSpec, HookEventTag, STOP_SECONDS};
use crate::input::{HookEvent, HookEventKind};
use crate::settings::{
    HarnessSettingsFile, McpServerEntryFormat, SettingsFileFormat, SetupScope, UserSettingsDirs,
};

pub(super) static ROW: HarnessSpec = HarnessSpec {
    name: "cursor",
    title: "Cursor",
    command: "cursor",
    folder: settings_folder,
    folder_variable: None,
    managed: None,
    versions: None,
    targets: settings_files,
    project_settings: &[],
    variables: &["CURSOR_AGENT"],
    hooks: HarnessHookSpec {
        events: &[
            HookEventSpec::new("sessionStart", HookEventTag::Start, 5),
            HookEventSpec::new("beforeSubmitPrompt", HookEventTag::Prompt, 5),
            HookEventSpec::new("postToolUse", HookEventTag::Tool, 5),
            HookEventSpec::new("postToolUseFailure", HookEventTag::Tool, 5),
            HookEventSpec::new("stop", HookEventTag::Stop, STOP_SECONDS),
        ],
        refine: refine_hook_event,
        context: |_, text| json!({"additional_context": text}),
        shows_lines: false,
        hold: |text, _| json!({"followup_message": text}),
        follows_prompts: true,
        ..HarnessHookSpec::NONE
    },
    wake: None,
    worker: None,
};

fn settings_folder(places: &UserSettingsDirs) -> PathBuf {
    places.user.join(".cursor")
}

fn settings_files(places: &UserSettingsDirs, scope: &SetupScope) -> Vec<HarnessSettingsFile> {
    let file = |name: &str, form| {
        scope.settings_file(settings_folder(places).join(name), &format!(".cursor/{name}"), form)
    };
    vec![
        file(
            "mcp.json",
            SettingsFileFormat::Servers { under: "mcpServers", shape: McpServerEntryFormat::Plain },
        ),
        file("hooks.json", SettingsFileFormat::UngroupedHooks),
    ]
}

/// Distinguishes a stop from an interruption, and marks the events that accept no text.
fn refine_hook_event(mut event: HookEvent, input: &[u8]) -> Option<HookEvent> {
    #[derive(Deserialize)]
    struct CursorStopInput {
        status: Option<String>,
        loop_count: Option<u64>,
    }
    event.takes_text = !matches!(event.name, "beforeSubmitPrompt" | "postToolUseFailure");
    if let HookEventKind::Stop { .. } = event.kind {
        let CursorStopInput { status, loop_count } = serde_json::from_slice(input).ok()?;
        event.kind = match status.as_deref() {
            Some("completed") => HookEventKind::Stop { going_on: loop_count != Some(0) },
            _ => HookEventKind::Interrupt,
        };
    }
    Some(event)
}
