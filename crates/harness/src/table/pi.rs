//! pi, through our extension, which raises the events itself.
//! Spec: §11 "Clients"

use std::path::PathBuf;

use serde::Deserialize;
use serde_json::Value;

use super::beside::{self, Beside, Moved, Trust};
use super::{Flags, HookEvent, Hooks, Kind, Row, STOP_SECONDS, Wake, WorkerCommand};
use crate::input::{Event, Moment};
use crate::settings::{Form, Generated, Places, Scope, Target};
use crate::tool_input::ToolInput;
use crate::transcript::{CallEnd, Transcript};
use crate::version::{Version, Versions};

const FOLDER: &str = "PI_CODING_AGENT_DIR";

pub(super) const ROW: Row = Row {
    name: "pi",
    title: "pi",
    command: "pi",
    folder,
    folder_variable: Some(FOLDER),
    managed: None,
    versions: Some(Versions {
        package: "@earendil-works/pi-coding-agent",
        oldest: Version(1, 3, 0),
        tested: Version(1, 10, 0),
    }),
    targets,
    project_settings: &[".pi/"],
    variables: &["PI_SESSION_ID", "PI_CODING_AGENT"],
    hooks: Hooks {
        events: &[
            HookEvent::new("SessionStart", Kind::Start, 5),
            HookEvent::new("UserPromptSubmit", Kind::Prompt, 5),
            HookEvent::new("BeforeModel", Kind::BeforeModel, 5),
            HookEvent::new("PreToolUse", Kind::BeforeTool, 5),
            HookEvent::new("PostToolUse", Kind::Tool, 5),
            HookEvent::new("PostToolUseFailure", Kind::Tool, 5),
            HookEvent::new("Stop", Kind::Stop, STOP_SECONDS),
            HookEvent::new("Interrupt", Kind::Interrupt, 5),
        ],
        refine,
        ask: Some(super::ask_before_tool),
        edit_tools: &["write", "edit"],
        shell_tools: &["bash", "powershell"],
        is_headless: |host| !host.reads_terminal() || host.has_argument(&["-p", "--print"]),
        ..Hooks::NONE
    },
    wake: Some(Wake::Extension { is_forked: false }),
    worker: Some(WorkerCommand {
        head: &[],
        events: Flags { add: &["--mode", "json"], unless: &["--mode"] },
        read,
        edits: Flags { add: &[], unless: &[] },
        edits_variable: None,
        confine: |_| Ok(Vec::new()),
        review: |_| super::SettingsReview::default(),
        exposes_home: |_| true,
        beside: Beside { trust, ..Beside::SAME },
        commands: "It may edit files and run commands anywhere, because pi has no sandbox and asks for no approval.",
        resume: "--session",
        allow: None,
        acp: None,
        tail: &["--print"],
        expands_mentions: false,
    }),
};

fn folder(places: &Places) -> PathBuf {
    places.folder(FOLDER, ".pi/agent")
}

/// Passes on the checkout's trust, which decides whether the project's extensions load.
fn trust(moved: &Moved<'_>) -> std::io::Result<Option<Trust>> {
    let rules = beside::rules(&folder(moved.places).join("trust.json"));
    let is_trusted = beside::is_trusted(&rules, &moved.from);
    Ok(is_trusted
        .map(|trusted| Trust::Argument(if trusted { "--approve" } else { "--no-approve" })))
}

fn targets(places: &Places, scope: &Scope) -> Vec<Target> {
    let path = folder(places).join("extensions/messaging.js");
    let form = Form::Generated(Generated::Plugin(include_str!("pi/extension.js")));
    vec![scope.target(path, ".pi/extensions/messaging.js", form)]
}

/// Marks failed tools, and the start, whose text the extension drops.
fn refine(mut event: Event, _: &[u8]) -> Option<Event> {
    event.has_failed = event.name == "PostToolUseFailure";
    event.takes_text = !matches!(event.moment, Moment::Start { .. });
    Some(event)
}

/// A line of `pi --mode json`.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", rename_all_fields = "camelCase")]
enum Line {
    MessageEnd { message: Message },
    ToolExecutionStart { tool_call_id: String, tool_name: String, args: Value },
    ToolExecutionEnd { tool_call_id: String, is_error: bool },
}

#[derive(Deserialize)]
#[serde(tag = "role", rename_all = "snake_case", rename_all_fields = "camelCase")]
enum Message {
    Assistant { content: Vec<Block>, usage: Usage, error_message: Option<String> },
}

#[derive(Deserialize)]
struct Block {
    text: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Usage {
    input: u64,
    output: u64,
    cache_read: u64,
    cache_write: u64,
    cost: Cost,
}

#[derive(Deserialize)]
struct Cost {
    total: f64,
}

fn read(line: &[u8], transcript: &mut Transcript) -> serde_json::Result<()> {
    match serde_json::from_slice(line)? {
        Line::MessageEnd { message: Message::Assistant { content, usage, error_message } } => {
            let text = String::from_iter(content.into_iter().filter_map(|block| block.text));
            if !text.is_empty() {
                transcript.say(&text);
            }
            transcript.has_failed = error_message.is_some();
            error_message.inspect(|message| transcript.error(message));
            let cached = usage.cache_read.saturating_add(usage.cache_write);
            transcript.add_tokens(usage.input.saturating_add(cached), usage.output);
            *transcript.observed.cost_usd.get_or_insert_default() += usage.cost.total;
        }
        Line::ToolExecutionStart { tool_call_id, tool_name, args } => {
            transcript.begin_call(tool_call_id, &tool_name, &ToolInput::of(&args).detail());
        }
        Line::ToolExecutionEnd { tool_call_id, is_error } => {
            let end = if is_error { CallEnd::Failed } else { CallEnd::Done };
            transcript.end_call(&tool_call_id, end);
        }
    }
    Ok(())
}
