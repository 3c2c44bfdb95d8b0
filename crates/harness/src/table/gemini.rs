//! Gemini CLI.
//! Spec: §11 "Clients"

mod events;
mod policy;

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use messaging_core::b64;
use messaging_ipc::scalars::Str;
use messaging_runtime::log::diagnostics::LogFailure as _;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::sibling_worktree::{
    self, FolderTrustOverride, SiblingWorktreeLaunch, SiblingWorktreeRules,
};
use super::{
    BEFORE_TOOL_SECONDS, DefaultHarnessFlags, HarnessHookSpec, HarnessSpec, HookEventSpec,
    HookEventTag, STOP_SECONDS, WakeMethod, WorkerCommand,
};
use crate::input::{HookEvent, HookEventKind};
use crate::session_file::LoadedSessionFile;
use crate::settings::{
    GeneratedSetupFile, HarnessSettingsFile, ManagedSettingsFile, SettingsFileFormat, SetupScope,
    UserSettingsDirs,
};
use crate::tool_input::ToolCall;
use crate::turn::{AgentTurnState, UnreportedTurnEnd};
use crate::version::{HarnessVersion, SupportedHarnessVersions};

/// The variable that replaces the user's home folder, in which Gemini CLI looks for `.gemini`.
const HOME: &str = "GEMINI_CLI_HOME";

/// The tools that edit files, run commands or start a subagent, and ours.
const WATCHED_TOOLS: &str = "^(write_file|replace|run_shell_command|invoke_agent|.*messaging_.*)$";

pub(super) static ROW: HarnessSpec = HarnessSpec {
    name: "gemini",
    title: "Gemini CLI",
    command: "gemini",
    folder: settings_folder,
    folder_variable: Some(HOME),
    managed: Some(ManagedSettingsFile {
        linux: "/etc/gemini-cli",
        mac: "/Library/Application Support/GeminiCli",
        windows: r"C:\ProgramData\gemini-cli",
        file: "settings.json",
        variable: Some("GEMINI_CLI_SYSTEM_SETTINGS_PATH"),
    }),
    versions: Some(SupportedHarnessVersions {
        package: "@google/gemini-cli",
        oldest: HarnessVersion(0, 56, 0),
        tested: HarnessVersion(0, 72, 0),
    }),
    targets: settings_files,
    project_settings: &[".gemini/", ".env"],
    variables: &["GEMINI_CLI"],
    hooks: HarnessHookSpec {
        // Gemini CLI's time limits are in milliseconds.
        events: &[
            HookEventSpec::new("SessionStart", HookEventTag::Start, 5_000),
            HookEventSpec::new("BeforeAgent", HookEventTag::Prompt, 5_000),
            HookEventSpec::new("BeforeModel", HookEventTag::BeforeModel, 5_000),
            HookEventSpec::new("BeforeTool", HookEventTag::BeforeTool, BEFORE_TOOL_SECONDS * 1_000)
                .with_matcher(WATCHED_TOOLS),
            HookEventSpec::new("AfterTool", HookEventTag::Tool, 5_000),
            HookEventSpec::new("AfterAgent", HookEventTag::Stop, STOP_SECONDS * 1_000),
            HookEventSpec::new("Notification", HookEventTag::Permission, 5_000),
        ],
        refine: refine_hook_event,
        label: Some("messaging"),
        hold: |text, lines| json!({"decision": "deny", "reason": text, "systemMessage": lines}),
        ask: Some(|question| json!({"decision": "ask", "systemMessage": question})),
        ask_needs_window: true,
        // After "Allow tool for this session", Gemini CLI shows no dialog, whatever a hook says.
        prompted_tool: Some(|prompt| {
            let is_ours = prompt.input["serverName"] == "messaging";
            if is_ours { prompt.input["toolName"].as_str() } else { None }
        }),
        deny: |reason| json!({"decision": "deny", "reason": reason}),
        edit_tools: &["write_file", "replace"],
        shell_tools: &["run_shell_command"],
        start_joins_prompt: true,
        is_headless: super::lacks_input_or_has_prompt,
        is_script: |host| {
            (super::lacks_input_or_has_prompt(host) || !host.has_terminal())
                && !super::serves_editor(host)
        },
        silent_end: Some(detect_interruption),
        ..HarnessHookSpec::NONE
    },
    wake: Some(WakeMethod::Background),
    worker: Some(WorkerCommand {
        head: &[],
        events: DefaultHarnessFlags {
            add: &["--output-format=stream-json"],
            unless: &["--output-format", "-o"],
        },
        read: events::read,
        // `--allowed-tools` would override the person's deny policies.
        edits: DefaultHarnessFlags {
            add: &["--approval-mode=auto_edit"],
            unless: &["--approval-mode", "--yolo", "-y"],
        },
        edits_variable: None,
        confine: policy::arguments,
        review: |_| super::HarnessSettingsReview::default(),
        exposes_home: |_| false,
        beside: SiblingWorktreeRules { trust: inherit_trust, ..SiblingWorktreeRules::SAME },
        commands: "It may edit files. To allow commands, give `spawn` the arguments `-- --allowed-tools 'run_shell_command(COMMAND)'`.",
        resume: "--resume",
        window: &[],
        allow: None,
        tail: &[],
        acp: Some("--acp"),
        mentions: super::FileMentionHandling::Escaped,
    }),
};

/// The tool that runs a subagent, whose events look like the agent's own.
const SUBAGENT: &str = "invoke_agent";

fn settings_folder(places: &UserSettingsDirs) -> PathBuf {
    places.moved.get(HOME).unwrap_or(&places.user).join(".gemini")
}

/// Passes on the checkout's trust. `--skip-trust` would lose the project's settings.
fn inherit_trust(
    moved: &SiblingWorktreeLaunch<'_>,
) -> std::io::Result<Option<FolderTrustOverride>> {
    const VARIABLE: &str = "GEMINI_CLI_TRUST_WORKSPACE";
    if std::env::var_os(VARIABLE).is_some() {
        return Ok(None);
    }
    let rules = sibling_worktree::trusted_folders(
        "GEMINI_CLI_TRUSTED_FOLDERS_PATH",
        &settings_folder(moved.places),
    );
    let is_trusted = sibling_worktree::is_trusted(&rules, &moved.from);
    Ok(is_trusted
        .map(|trusted| FolderTrustOverride::Variable(VARIABLE, trusted.to_string().into())))
}

fn settings_files(places: &UserSettingsDirs, scope: &SetupScope) -> Vec<HarnessSettingsFile> {
    let settings_path = settings_folder(places).join("settings.json");
    let mut targets = vec![scope.settings_file(
        settings_path,
        ".gemini/settings.json",
        SettingsFileFormat::Gemini,
    )];
    // Gemini CLI ignores a project's policies.
    if *scope == SetupScope::User {
        let path = settings_folder(places).join("policies/messaging.toml");
        targets.push(HarnessSettingsFile {
            path,
            form: SettingsFileFormat::Generated(GeneratedSetupFile::GeminiPolicy),
        });
    }
    targets
}

/// The input fields that are needed only for Gemini CLI.
#[derive(Default, Deserialize)]
struct GeminiHookInput {
    source: Option<String>,
    tool_name: Option<String>,
    tool_response: Option<GeminiToolResponse>,
    notification_type: Option<String>,
    details: Option<Value>,
}

#[derive(Deserialize)]
struct GeminiToolResponse {
    error: Option<IgnoredAny>,
}

/// Marks subagent events, and the events whose output Gemini CLI ignores, which are those after
/// `/clear` and after a failed tool.
fn refine_hook_event(mut event: HookEvent, input: &[u8]) -> Option<HookEvent> {
    let details = || serde_json::from_slice::<GeminiHookInput>(input).unwrap_or_default();
    match event.kind {
        HookEventKind::Start { .. } => {
            event.takes_text = details().source.as_deref() != Some("clear")
        }
        HookEventKind::Stop { .. } => {
            event.failure = event.transcript.as_deref().and_then(last_error);
            if event.failure.is_some() {
                event.kind = HookEventKind::Interrupt;
            }
        }
        HookEventKind::BeforeModel => event.summary = summary_hash(input),
        HookEventKind::BeforeTool { .. } if details().tool_name.as_deref() == Some(SUBAGENT) => {
            event.kind = HookEventKind::SubagentStart;
        }
        HookEventKind::Permission { .. } => {
            let GeminiHookInput { notification_type, details, .. } = details();
            if notification_type.as_deref() != Some("ToolPermission") {
                return None;
            }
            let input = details?;
            event.call = Some(ToolCall { tool: Str::cut(input.get("type")?.as_str()?)?, input });
            event.kind = HookEventKind::Permission { can_answer: false };
            event.names_call = false;
        }
        HookEventKind::Tool { .. } => {
            let GeminiHookInput { tool_name, tool_response, .. } = details();
            event.takes_text = tool_response.is_some_and(|response| response.error.is_none());
            event.has_failed = !event.takes_text;
            if tool_name.as_deref() == Some(SUBAGENT) {
                event.kind = HookEventKind::SubagentEnd;
            }
        }
        _ => {}
    }
    Some(event)
}

/// Hashes the summary that starts a compressed conversation. `PreCompress` is not a reliable
/// signal, because it also runs when no compression follows.
fn summary_hash(input: &[u8]) -> Option<String> {
    let (_, rest) = str::from_utf8(input).ok()?.split_once("<state_snapshot>")?;
    let (summary, _) = rest.split_once("</state_snapshot>")?;
    Some(b64::encode(&Sha256::digest(summary)))
}

/// Whether the end of the transcript says that the running turn was cancelled.
fn detect_interruption(_: &LoadedSessionFile, turn: &AgentTurnState) -> Option<UnreportedTurnEnd> {
    const CANCELLED: &str = r#""type":"info","content":"Request cancelled."}"#;
    let (path, began) = turn.transcript()?;
    read_transcript_tail(path, began)?
        .lines()
        .any(|line| line.ends_with(CANCELLED))
        .then_some(UnreportedTurnEnd::Interrupted)
}

/// Returns the error that is the transcript's last message. A failed turn ends with an ordinary `AfterAgent`.
fn last_error(transcript: &Path) -> Option<String> {
    let tail = read_transcript_tail(transcript, 0)?;
    let mut messages =
        tail.lines().rev().filter_map(|line| serde_json::from_str::<GeminiMessage>(line).ok());
    let last =
        messages.find(|message| ["user", "gemini", "error"].contains(&message.r#type.as_str()))?;
    if last.r#type == "error" { last.content.as_str().map(str::to_owned) } else { None }
}

#[derive(Deserialize)]
struct GeminiMessage {
    r#type: String,
    content: Value,
}

/// Reads the end of a transcript, but nothing before `from`.
fn read_transcript_tail(path: &Path, from: u64) -> Option<String> {
    const BYTES: u64 = 65_536;
    let mut file = path.is_file().then(|| File::open(path).ok_or_log("read the transcript"))??;
    let start_offset = from.max(file.metadata().ok()?.len().saturating_sub(BYTES));
    file.seek(SeekFrom::Start(start_offset)).ok()?;

    let mut tail = Vec::new();
    file.take(BYTES).read_to_end(&mut tail).ok_or_log("read the transcript")?;
    Some(String::from_utf8_lossy(&tail).into_owned())
}
