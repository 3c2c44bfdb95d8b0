//! Claude Code.
//! Spec: §11 "Clients"

pub(super) mod events;
mod settings;

use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use messaging_core::{b64, random};
use messaging_ipc::latest::Question;
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::family::Process;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::beside::Beside;
use super::{
    EVERY_TOOL, Embedding, Flags, HookEvent, Hooks, Kind, PERMISSION_SECONDS, Row, STOP_SECONDS,
    Wake, WorkerCommand,
};
use crate::input::{Event, Moment};
use crate::seat::Found;
use crate::settings::{Form, Managed, Places, Scope, Shape, Target};
use crate::setup::hidden_home;
use crate::tool_input::ToolCall;
use crate::turn::{SilentEnd, Turn};
use crate::version::{Version, Versions};

const FOLDER: &str = "CLAUDE_CONFIG_DIR";
const SESSION: &str = "CLAUDE_CODE_SESSION_ID";
/// The variables with the address of a process's inbox, and with the token for its children.
const INBOX: &str = "CLAUDE_CODE_MESSAGING_SOCKET";
const TOKEN: &str = "CLAUDE_CODE_MESSAGING_TOKEN";

pub(super) const ROW: Row = Row {
    name: "claude-code",
    title: "Claude Code",
    command: "claude",
    folder,
    folder_variable: Some(FOLDER),
    managed: Some(Managed {
        linux: "/etc/claude-code",
        mac: "/Library/Application Support/ClaudeCode",
        windows: r"C:\Program Files\ClaudeCode",
        file: "managed-settings.json",
        variable: None,
    }),
    versions: Some(Versions {
        package: "@anthropic-ai/claude-code",
        oldest: Version(2, 1, 163),
        tested: Version(2, 1, 358),
    }),
    targets,
    project_settings: &[".claude/", ".mcp.json"],
    // Not `CLAUDECODE`: the editor extensions set it in the person's own terminals too.
    variables: &[SESSION, "CLAUDE_PID", "CLAUDE_CODE_CHILD_SESSION"],
    hooks: Hooks {
        events: &[
            HookEvent::new("SessionStart", Kind::Start, 5).waiting(),
            // A waiter started here survives Esc. One started from `Stop` would count towards
            // Claude Code's limit of eight blocked stops in a row.
            HookEvent::new("UserPromptSubmit", Kind::Prompt, 5).waiting(),
            HookEvent::new("PreToolUse", Kind::BeforeTool, 5).matching(EVERY_TOOL),
            HookEvent::new("PostToolUse", Kind::Tool, 5),
            HookEvent::new("PostToolUseFailure", Kind::Tool, 5),
            HookEvent::new("PostToolBatch", Kind::Batch, 5),
            HookEvent::new("Stop", Kind::Stop, STOP_SECONDS),
            HookEvent::new("StopFailure", Kind::Interrupt, 5),
            HookEvent::new("Notification", Kind::Interrupt, 5).matching(IDLE),
            HookEvent::new("PermissionRequest", Kind::Permission, PERMISSION_SECONDS),
        ],
        uses_git_bash: true,
        edit_tools: &["Write", "Edit", "MultiEdit", "NotebookEdit"],
        shell_tools: &["Bash", "PowerShell"],
        refine,
        // With a `decision`, the window would report a problem.
        hold: |text, _| json!({"hookSpecificOutput": {"hookEventName": "Stop", "additionalContext": text}}),
        ask: Some(super::ask_before_tool),
        asks_without_window: true,
        question_for: settings::spawn_question,
        // Claude Code ignores the ninth consecutive attempt to continue a turn if no tool was
        // called in between.
        may_ignore_hold: true,
        shows_dialog: Some(|seat| Some(Status::of(seat)?.status == "waiting")),
        keeps_interrupted_text: true,
        is_headless,
        embedding: Some(Embedding {
            asks: |host| is_embedded(host) && host.has_argument(&["--permission-prompt-tool"]),
            has_inbox,
        }),
        start_turn,
        silent_end: Some(was_interrupted),
        ..Hooks::NONE
    },
    wake: Some(Wake::Rewake),
    worker: Some(WorkerCommand {
        head: &[],
        events: Flags {
            add: &["--output-format=stream-json", "--verbose"],
            unless: &["--output-format"],
        },
        read: events::read,
        edits: Flags {
            add: &["--allowedTools=Edit(./**)"],
            unless: &["--permission-mode", "--dangerously-skip-permissions"],
        },
        edits_variable: None,
        confine: |run| Ok(Vec::from_iter(run.hidden.map(deny_reading))),
        review: settings::review,
        exposes_home: |_| false,
        beside: Beside { copies: &["CLAUDE.local.md"], ..Beside::SAME },
        commands: "It may edit files, and commands need approval. To allow one beforehand, give `spawn` the arguments `-- --allowedTools 'Bash(npm test:*)'`.",
        resume: "--resume",
        allow: Some(("--allowedTools=", |tool| format!("mcp__messaging__{tool}"))),
        tail: &["-p"],
        acp: None,
        expands_mentions: true,
    }),
};

/// The notification that follows a minute without work.
const IDLE: &str = "idle_prompt";

fn folder(places: &Places) -> PathBuf {
    places.folder(FOLDER, ".claude")
}

fn state_file(places: &Places) -> PathBuf {
    places.moved.get(FOLDER).unwrap_or(&places.user).join(".claude.json")
}

fn targets(places: &Places, scope: &Scope) -> Vec<Target> {
    vec![
        scope.target(
            state_file(places),
            ".mcp.json",
            Form::Servers { under: "mcpServers", shape: Shape::Typed },
        ),
        scope.target(folder(places).join("settings.json"), ".claude/settings.json", Form::Claude),
    ]
}

fn deny_reading(path: &Path) -> String {
    format!("--disallowedTools={}", hidden_home::claude_rules(path).join(","))
}

/// Drops the notifications that do not mean that the agent is idle, and marks failed tools and the prompts that need more than yes or no.
fn refine(mut event: Event, input: &[u8]) -> Option<Event> {
    #[derive(Deserialize)]
    struct Notification {
        notification_type: String,
    }
    if is_foreign(&event, input) {
        return None;
    }

    if let (Moment::Permission { .. }, Some(call)) = (&event.moment, &event.call) {
        // The person's answer becomes part of such a call's input.
        event.names_call = !["AskUserQuestion", "ExitPlanMode"].contains(&call.tool.as_str());
    }
    event.has_failed = event.name == "PostToolUseFailure";
    let is_idle = || {
        serde_json::from_slice(input)
            .is_ok_and(|notice: Notification| notice.notification_type == IDLE)
    };
    (event.name != "Notification" || is_idle()).then_some(event)
}

/// Whether another harness has read Claude Code's settings, as Copilot CLI does in a project.
/// Variables alone cannot tell, because one harness may have started the other.
fn is_foreign(event: &Event, input: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct Signs {
        timestamp: Option<IgnoredAny>,
    }

    !std::env::var(SESSION).is_ok_and(|id| id == event.conversation)
        && serde_json::from_slice(input).is_ok_and(|signs: Signs| signs.timestamp.is_some())
}

/// Whether the Agent SDK drives the process, for an editor or for a script.
fn is_embedded(host: Process) -> bool {
    is_headless(host) && host.has_argument(&["--input-format"])
}

/// Whether an embedded process has its own inbox. An inherited one belongs to another agent.
fn has_inbox(host: Process) -> bool {
    let is_own = |address| !host.variables().contains(&(INBOX.to_owned(), address));
    is_embedded(host) && std::env::var(INBOX).is_ok_and(is_own)
}

fn start_turn(prompt: &str) -> Option<()> {
    // Claude Code drops a message that repeats the last one.
    let prompt = format!("{prompt} (wake {})", b64::encode(&random::bytes::<3>(&mut SystemRandom)));
    let hello = json!({"type": "auth", "token": std::env::var(TOKEN).ok()?});
    let message = json!({"type": "user", "message": {"role": "user", "content": prompt}});
    super::inbox::post(INBOX, &hello, &message)
}

fn is_headless(host: Process) -> bool {
    let entry = std::env::var("CLAUDE_CODE_ENTRYPOINT").unwrap_or_default();
    entry.starts_with("sdk") || host.has_argument(&["-p", "--print"])
}

/// Claude Code's own status file.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    status: String,
    status_updated_at: u64,
}

impl Status {
    fn of(seat: &Found) -> Option<Self> {
        let named = std::env::var_os(FOLDER).map(PathBuf::from);
        let folder = named.or_else(|| Some(std::env::home_dir()?.join(".claude")))?;
        let text =
            std::fs::read(folder.join(format!("sessions/{}.json", seat.host()?.pid))).ok()?;
        serde_json::from_slice(&text).ok()
    }
}

/// Whether Claude Code became idle after our last hook.
fn was_interrupted(seat: &Found, _: &Turn) -> Option<SilentEnd> {
    let found = Status::of(seat)?;
    // The file still says `idle` for a moment after a prompt.
    let since = UNIX_EPOCH + Duration::from_millis(found.status_updated_at);
    let is_idle = found.status == "idle" && seat.shown.metadata().ok()?.modified().ok()? < since;
    is_idle.then_some(SilentEnd::Interrupted)
}

/// Returns the input that allows a question or a plan, which Claude Code ignores a plain yes for.
/// Returns `None` for a question without its answers.
pub(crate) fn answered_input(call: &ToolCall, answers: Vec<String>) -> Option<Value> {
    let questions = Question::of(call.tool.as_str(), &call.input);
    (questions.len() == answers.len()).then_some(())?;

    let mut input = call.input.clone();
    if !answers.is_empty() {
        let pairs = questions.into_iter().map(|asked| asked.question).zip(answers);
        input.as_object_mut()?.insert("answers".to_owned(), pairs.collect());
    }
    Some(input)
}

/// Whether a plan's file differs from the plan in the call. Claude Code gives the model the file.
pub(crate) fn has_plan_changed(call: &ToolCall) -> bool {
    let text = |name| call.input.get(name).and_then(Value::as_str);
    text("planFilePath").is_some_and(|file| {
        crate::setup::text_of(file.as_ref()).trim() != text("plan").unwrap_or_default().trim()
    })
}
