//! GitHub Copilot CLI.
//! Spec: §11 "Clients"
//!
//! No event marks the end of a batch of tools, so only the end of a turn proves that the model got
//! the text of a tool's hook.

mod events;

use std::path::PathBuf;

use messaging_ipc::scalars::Str;
use messaging_runtime::family::Process;
use serde::Deserialize;
use serde_json::{Value, json};

use super::beside::Beside;
use super::{Flags, HookEvent, Hooks, Kind, Row, Run, STOP_SECONDS, Wake, WorkerCommand};
use crate::approval::{TOOLS, WORKER_TOOLS};
use crate::input::{Event, Moment};
use crate::settings::{Form, Generated, Places, Scope, Shape, Target};
use crate::tool_input::ToolCall;
use crate::version::{Version, Versions};

const FOLDER: &str = "COPILOT_HOME";
const SESSION: &str = "COPILOT_AGENT_SESSION_ID";

pub(super) const ROW: Row = Row {
    name: "copilot",
    title: "Copilot CLI",
    command: "copilot",
    folder,
    folder_variable: Some(FOLDER),
    managed: None,
    versions: Some(Versions {
        package: "@github/copilot",
        oldest: Version(1, 0, 80),
        tested: Version(1, 0, 102),
    }),
    targets,
    project_settings: &[
        ".claude/",
        ".mcp.json",
        ".github/mcp.json",
        ".github/lsp.json",
        ".github/hooks/",
        ".github/copilot/",
        ".github/extensions/",
        ".github/agents/",
    ],
    variables: &[SESSION, "COPILOT_CLI"],
    hooks: Hooks {
        // `PermissionRequest` is of no use: it runs before the person's rules, for every call.
        events: &[
            HookEvent::new("SessionStart", Kind::Start, 5),
            HookEvent::new("UserPromptSubmit", Kind::Prompt, 5),
            HookEvent::new("PreToolUse", Kind::BeforeTool, 5),
            HookEvent::new("PostToolUse", Kind::Tool, 5),
            HookEvent::new("PostToolUseFailure", Kind::Tool, 5),
            HookEvent::new("Stop", Kind::Stop, STOP_SECONDS),
            HookEvent::new("Notification", Kind::Permission, 5),
        ],
        refine,
        context: |_, text| json!({"additionalContext": text}),
        shows_lines: false,
        hold: |text, _| json!({"decision": "block", "reason": text}),
        ask: Some(|question| decision("ask", question)),
        allow: Some(allow),
        deny: |reason| decision("deny", reason),
        wake_step: Some("start it as `copilot --experimental`, which loads extensions."),
        edit_tools: &["Write", "Edit"],
        shell_tools: &["Bash"],
        conversation_variable: Some(SESSION),
        mcp_client: Some("copilot-cli"),
        follows_prompts: true,
        is_headless: |host| !host.reads_terminal() || host.has_argument(&["-p", "--prompt"]),
        silent_end: Some(events::silent_end),
        ..Hooks::NONE
    },
    wake: Some(Wake::Extension { is_forked: true }),
    worker: Some(WorkerCommand {
        head: &[],
        events: Flags { add: &["--output-format=json"], unless: &["--output-format"] },
        read: events::read,
        edits: Flags {
            add: &["--allow-tool=write"],
            unless: &["--allow-all-tools", "--allow-all", "--yolo"],
        },
        edits_variable: None,
        confine,
        review: |_| super::SettingsReview::default(),
        exposes_home: |_| false,
        beside: Beside::SAME,
        commands: "It may edit files. To allow commands, give `spawn` the arguments `-- --allow-tool 'shell(npm test)'`.",
        resume: "--resume",
        allow: Some(("--allow-tool=", |tool| format!("messaging({tool})"))),
        acp: Some("--acp"),
        tail: &[],
        expands_mentions: false,
    }),
};

fn folder(places: &Places) -> PathBuf {
    places.folder(FOLDER, ".copilot")
}

fn targets(places: &Places, scope: &Scope) -> Vec<Target> {
    let file = |name: &str, form| {
        scope.target(folder(places).join(name), &format!(".github/{name}"), form)
    };
    let servers = Form::Servers { under: "mcpServers", shape: Shape::Plain };
    let waker = Generated::Waker(include_str!("copilot/extension.mjs"));
    vec![
        scope.target(folder(places).join("mcp-config.json"), ".github/mcp.json", servers),
        file("hooks/messaging.json", Form::UngroupedHooks),
        file("extensions/messaging/extension.mjs", Form::Generated(waker)),
    ]
}

fn confine(run: &mut Run<'_>) -> Result<Vec<String>, String> {
    let patterns = run.settings_patterns(&ROW);
    Ok(patterns.iter().map(|pattern| format!("--deny-tool=write({pattern})")).collect())
}

fn decision(word: &str, reason: &str) -> Value {
    json!({"permissionDecision": word, "permissionDecisionReason": reason})
}

/// Approves one of our tools, unless the person has denied any tool. A hook's approval would
/// override that rule.
fn allow(call: &ToolCall, host: Process) -> Option<Value> {
    let tool = call.tool.as_str().strip_prefix("messaging-")?;
    let is_ours = TOOLS.contains(&tool) || WORKER_TOOLS.contains(&tool);
    (is_ours && !host.has_argument(&["--deny-tool"])).then(|| decision("allow", "messaging setup"))
}

/// Adds what the input lacks: the transcript's path, the last answer, and a prompt's call.
fn refine(mut event: Event, input: &[u8]) -> Option<Event> {
    #[derive(Deserialize)]
    struct Notification {
        notification_type: String,
        message: String,
    }
    #[derive(Deserialize)]
    struct Stop {
        timestamp: String,
    }
    event.has_failed = event.name == "PostToolUseFailure";
    match event.moment {
        // Each conversation has a server of its own, and must not take another's.
        Moment::Start { .. } => event.moment = Moment::Start { afresh: true },
        Moment::Prompt(_) => {
            let moved = std::env::var_os(FOLDER).map(PathBuf::from);
            let folder = moved.or_else(|| Some(std::env::home_dir()?.join(".copilot")))?;
            let session = folder.join("session-state").join(&event.conversation);
            event.transcript = Some(session.join("events.jsonl"));
        }
        Moment::Stop { .. } => {
            let stop = serde_json::from_slice::<Stop>(input).ok().zip(event.transcript.as_deref());
            event.answer = stop.and_then(|(stop, path)| events::answer(path, &stop.timestamp));
        }
        Moment::Permission { .. } => {
            let Notification { notification_type, message } = serde_json::from_slice(input).ok()?;
            (notification_type == "permission_prompt").then_some(())?;
            // The message reads like "Run command: touch notes".
            let (tool, target) = message.split_once(": ").unwrap_or((&message, ""));
            event.call =
                Some(ToolCall { tool: Str::cut(tool)?, input: json!({"command": target}) });
            event.moment = Moment::Permission { can_answer: false };
            event.names_call = false;
        }
        _ => {}
    }
    Some(event)
}
