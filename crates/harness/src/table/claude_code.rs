//! Claude Code.
//! Spec: §11 "Clients"

pub(super) mod events;
pub mod provider;
pub(crate) mod settings;

use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use messaging_core::{b64, random};
use messaging_ipc::methods::window::LONG_FORM_SECONDS;
use messaging_ipc::shapes::Question;
use messaging_runtime::ancestry::ProcessIdentity;
use messaging_runtime::entropy::SystemRandom;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::sibling_worktree::SiblingWorktreeRules;
use super::{
    BEFORE_TOOL_SECONDS, DefaultHarnessFlags, EmbeddedHarnessSupport, FileMentionHandling,
    HarnessHookSpec, HarnessSpec, HookEventSpec, HookEventTag, PERMISSION_SECONDS, STOP_SECONDS,
    WakeMethod, WorkerCommand,
};
use crate::input::{HookEvent, HookEventKind};
use crate::session_file::LoadedSessionFile;
use crate::settings::{
    HarnessSettingsFile, ManagedSettingsFile, McpServerEntryFormat, SettingsFileFormat, SetupScope,
    UserSettingsDirs,
};
use crate::setup::hidden_home;
use crate::tool_input::ToolCall;
use crate::turn::{AgentTurnState, UnreportedTurnEnd};
use crate::version::{HarnessVersion, SupportedHarnessVersions};

const FOLDER: &str = "CLAUDE_CONFIG_DIR";
/// The variable that names a program through which Claude Code runs every command.
pub(crate) const SHELL_PREFIX: &str = "CLAUDE_CODE_SHELL_PREFIX";
const SESSION: &str = "CLAUDE_CODE_SESSION_ID";
/// The variables with the address of a process's inbox, and with the token for its children.
const INBOX: &str = "CLAUDE_CODE_MESSAGING_SOCKET";
const TOKEN: &str = "CLAUDE_CODE_MESSAGING_TOKEN";

/// The tools that edit files or run commands, and ours. Any other call runs only the hook of its batch.
const WATCHED_TOOLS: &str = "^(Write|Edit|MultiEdit|NotebookEdit|Bash|PowerShell|.*messaging_.*)$";
/// The same without commands, whose end the batch reports.
const REPORTED_TOOLS: &str = "^(Write|Edit|MultiEdit|NotebookEdit|.*messaging_.*)$";

pub(super) static ROW: HarnessSpec = HarnessSpec {
    name: "claude-code",
    title: "Claude Code",
    command: "claude",
    folder: settings_folder,
    folder_variable: Some(FOLDER),
    managed: Some(ManagedSettingsFile {
        linux: "/etc/claude-code",
        mac: "/Library/Application Support/ClaudeCode",
        windows: r"C:\Program Files\ClaudeCode",
        file: "managed-settings.json",
        variable: None,
    }),
    versions: Some(SupportedHarnessVersions {
        package: "@anthropic-ai/claude-code",
        oldest: HarnessVersion(2, 1, 163),
        tested: HarnessVersion(2, 1, 358),
    }),
    targets: settings_files,
    project_settings: &[".claude/", ".mcp.json"],
    // Not `CLAUDECODE`: the editor extensions set it in the person's own terminals too.
    variables: &[SESSION, "CLAUDE_PID", "CLAUDE_CODE_CHILD_SESSION"],
    hooks: HarnessHookSpec {
        events: &[
            HookEventSpec::new("SessionStart", HookEventTag::Start, 5).with_waiter(),
            // A waiter started here survives Esc. One started from `Stop` would count towards
            // Claude Code's limit of eight blocked stops in a row.
            HookEventSpec::new("UserPromptSubmit", HookEventTag::Prompt, 5).with_waiter(),
            HookEventSpec::new("PreToolUse", HookEventTag::BeforeTool, BEFORE_TOOL_SECONDS)
                .with_matcher(WATCHED_TOOLS),
            HookEventSpec::new("PostToolUse", HookEventTag::Tool, 5).with_matcher(REPORTED_TOOLS),
            HookEventSpec::new("PostToolUseFailure", HookEventTag::Tool, 5)
                .with_matcher(WATCHED_TOOLS),
            HookEventSpec::new("PostToolBatch", HookEventTag::Batch, 5),
            HookEventSpec::new("Stop", HookEventTag::Stop, STOP_SECONDS),
            HookEventSpec::new("StopFailure", HookEventTag::Interrupt, 5),
            HookEventSpec::new("Notification", HookEventTag::Interrupt, 5).with_matcher(IDLE),
            HookEventSpec::new("PermissionRequest", HookEventTag::Permission, PERMISSION_SECONDS),
            HookEventSpec::new("CwdChanged", HookEventTag::FolderChanged, 5),
            HookEventSpec::new("FileChanged", HookEventTag::FormTrigger, LONG_FORM_SECONDS)
                .with_matcher(crate::form::TRIGGER_SUFFIX),
            HookEventSpec::new("ElicitationResult", HookEventTag::FormAnswer, 5)
                .with_matcher("messaging"),
        ],
        block_prompt: Some(|reason| {
            json!({"decision": "block", "reason": reason, "hookSpecificOutput": {
                "hookEventName": "UserPromptSubmit", "suppressOriginalPrompt": true,
            }})
        }),
        uses_git_bash: true,
        empty_hook: |variables| {
            let prefix = variables.get(SHELL_PREFIX)?;
            let prefix = if Path::new(prefix).is_file() {
                &messaging_runtime::program::quoted(prefix)
            } else {
                prefix
            };
            Some(["/bin/sh", "-c", &format!("{prefix} true")].map(str::to_owned))
        },
        script_variable: Some(SHELL_PREFIX),
        edit_tools: &["Write", "Edit", "MultiEdit", "NotebookEdit"],
        shell_tools: &["Bash", "PowerShell"],
        refine: refine_hook_event,
        // With a `decision`, the window would report a problem.
        hold: |text, _| json!({"hookSpecificOutput": {"hookEventName": "Stop", "additionalContext": text}}),
        ask: Some(super::ask_before_tool),
        question_for: settings::spawn_question,
        // Claude Code ignores the ninth consecutive attempt to continue a turn if no tool was
        // called in between.
        may_ignore_hold: true,
        shows_dialog: Some(|session_file| {
            Some(ClaudeStatusFile::of(session_file)?.status == "waiting")
        }),
        keeps_interrupted_text: true,
        is_headless,
        is_script: is_headless,
        embedding: Some(EmbeddedHarnessSupport {
            is_embedded,
            asks: |host| is_embedded(host) && host.has_argument(&["--permission-prompt-tool"]),
            has_inbox,
        }),
        start_turn,
        silent_end: Some(detect_interruption),
        ..HarnessHookSpec::NONE
    },
    wake: Some(WakeMethod::Rewake),
    worker: Some(WorkerCommand {
        head: &[],
        events: DefaultHarnessFlags {
            add: &["--output-format=stream-json", "--verbose"],
            unless: &["--output-format"],
        },
        read: events::read,
        edits: DefaultHarnessFlags {
            add: &["--allowedTools=Edit(./**)"],
            unless: &["--permission-mode", "--dangerously-skip-permissions"],
        },
        edits_variable: None,
        confine: |run| Ok(run.hidden.map(deny_read_argument).into_iter().collect::<Vec<_>>()),
        review: settings::review,
        exposes_home: |_| false,
        beside: SiblingWorktreeRules { copies: &["CLAUDE.local.md"], ..SiblingWorktreeRules::SAME },
        commands: "It may edit files, and commands need approval. To allow one beforehand, give `spawn` the arguments `-- --allowedTools 'Bash(COMMAND:*)'`.",
        resume: "--resume",
        window: &[],
        allow: Some(("--allowedTools=", |tool| format!("mcp__messaging__{tool}"))),
        tail: &["-p"],
        acp: None,
        mentions: FileMentionHandling::ExactInput {
            // This input format needs our output format.
            flags: DefaultHarnessFlags {
                add: &["--input-format=stream-json"],
                unless: &["--input-format", "--output-format"],
            },
            encode: literal_prompt_line,
        },
    }),
};

/// The notification that follows a minute without work.
const IDLE: &str = "idle_prompt";

fn settings_folder(places: &UserSettingsDirs) -> PathBuf {
    places.folder(FOLDER, ".claude")
}

fn state_file(places: &UserSettingsDirs) -> PathBuf {
    places.moved.get(FOLDER).unwrap_or(&places.user).join(".claude.json")
}

fn settings_files(places: &UserSettingsDirs, scope: &SetupScope) -> Vec<HarnessSettingsFile> {
    vec![
        scope.settings_file(
            state_file(places),
            ".mcp.json",
            SettingsFileFormat::Servers { under: "mcpServers", shape: McpServerEntryFormat::Typed },
        ),
        scope.settings_file(
            settings_folder(places).join("settings.json"),
            ".claude/settings.json",
            SettingsFileFormat::Claude,
        ),
    ]
}

/// Returns the input line of a prompt whose `@path`s attach nothing.
fn literal_prompt_line(task: &str, note: &str) -> String {
    // Versions before 2.1.248 ignore `client_composed`, but look for mentions only in the last block.
    // Hooks get the blocks joined by a line feed.
    let content =
        [format!("{task}\n"), note.to_owned()].map(|text| json!({"type": "text", "text": text}));
    let message = json!({"role": "user", "content": content});
    format!("{}\n", json!({"type": "user", "client_composed": true, "message": message}))
}

fn deny_read_argument(path: &Path) -> String {
    format!("--disallowedTools={}", hidden_home::claude_rules(path).join(","))
}

/// Drops the notifications that do not mean that the agent is idle, and marks failed tools and the prompts that need more than yes or no.
fn refine_hook_event(mut event: HookEvent, input: &[u8]) -> Option<HookEvent> {
    #[derive(Deserialize)]
    struct ClaudeNotification {
        notification_type: String,
    }
    if is_other_harness(&event, input) {
        return None;
    }

    if let (HookEventKind::Permission { .. }, Some(call)) = (&event.kind, &event.call) {
        // The person's answer becomes part of such a call's input.
        event.names_call = !["AskUserQuestion", "ExitPlanMode"].contains(&call.tool.as_str());
    }
    event.has_failed = event.name == "PostToolUseFailure";
    let is_idle = || {
        serde_json::from_slice(input)
            .is_ok_and(|notice: ClaudeNotification| notice.notification_type == IDLE)
    };
    (event.name != "Notification" || is_idle()).then_some(event)
}

/// Whether another harness has read Claude Code's settings, as Copilot CLI does in a project.
/// Variables alone cannot tell, because one harness may have started the other.
fn is_other_harness(event: &HookEvent, input: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct ForeignHarnessMarkers {
        timestamp: Option<IgnoredAny>,
    }

    !std::env::var(SESSION).is_ok_and(|id| id == event.conversation)
        && serde_json::from_slice(input)
            .is_ok_and(|signs: ForeignHarnessMarkers| signs.timestamp.is_some())
}

/// Whether the Agent SDK drives the process, for an editor or for a script.
fn is_embedded(host: ProcessIdentity) -> bool {
    is_headless(host) && host.has_argument(&["--input-format"])
}

/// Whether an embedded process has its own inbox. An inherited one belongs to another agent.
fn has_inbox(host: ProcessIdentity) -> bool {
    let is_own_inbox = |address| !host.variables().contains(&(INBOX.to_owned(), address));
    is_embedded(host) && std::env::var(INBOX).is_ok_and(is_own_inbox)
}

fn start_turn(prompt: &str) -> Option<()> {
    // Claude Code drops a message that repeats the last one.
    let prompt = format!("{prompt} (wake {})", b64::encode(&random::bytes::<3>(&mut SystemRandom)));
    let auth_message = json!({"type": "auth", "token": std::env::var(TOKEN).ok()?});
    let message = json!({"type": "user", "message": {"role": "user", "content": prompt}});
    super::inbox::post(INBOX, &auth_message, &message)
}

fn is_headless(host: ProcessIdentity) -> bool {
    let entrypoint = std::env::var("CLAUDE_CODE_ENTRYPOINT").unwrap_or_default();
    entrypoint.starts_with("sdk") || host.has_argument(&["-p", "--print"])
}

/// Claude Code's own status file.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ClaudeStatusFile {
    status: String,
    status_updated_at: u64,
}

impl ClaudeStatusFile {
    fn of(session_file: &LoadedSessionFile) -> Option<Self> {
        let folder_override = std::env::var_os(FOLDER).map(PathBuf::from);
        let folder = folder_override.or_else(|| Some(std::env::home_dir()?.join(".claude")))?;
        let text =
            std::fs::read(folder.join(format!("sessions/{}.json", session_file.host()?.pid)))
                .ok()?;
        serde_json::from_slice(&text).ok()
    }
}

/// Whether Claude Code became idle after our last hook.
fn detect_interruption(
    session_file: &LoadedSessionFile,
    _: &AgentTurnState,
) -> Option<UnreportedTurnEnd> {
    let status_file = ClaudeStatusFile::of(session_file)?;
    // The file still says `idle` for a moment after a prompt.
    let status_updated_at = UNIX_EPOCH + Duration::from_millis(status_file.status_updated_at);
    let is_idle = status_file.status == "idle"
        && session_file.shown.metadata().ok()?.modified().ok()? < status_updated_at;
    is_idle.then_some(UnreportedTurnEnd::Interrupted)
}

/// Returns the input that allows a question or a plan, which Claude Code ignores a plain yes for.
/// Returns `None` for a question without its answers.
pub(crate) fn input_with_answers(call: &ToolCall, answers: Vec<String>) -> Option<Value> {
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
        crate::setup::read_or_empty(file.as_ref()).trim() != text("plan").unwrap_or_default().trim()
    })
}
