//! GitHub Copilot CLI.
//! Spec: §11 "Clients"
//!
//! No event marks the end of a batch of tools, so only the end of a turn proves that the model got
//! the text of a tool's hook.

mod events;

use std::path::PathBuf;
use std::time::Duration;

use messaging_ipc::scalars::Str;
use messaging_runtime::ancestry::ProcessIdentity;
use serde::Deserialize;
use serde_json::{Value, json};

use super::sibling_worktree::SiblingWorktreeRules;
use super::{
    BEFORE_TOOL_SECONDS, DefaultHarnessFlags, HarnessHookSpec, HarnessSpec, HookEventSpec,
    HookEventTag, STOP_SECONDS, WakeMethod, WorkerCommand, WorkerLaunchContext,
};
use crate::approval::{TOOLS, WORKER_TOOLS};
use crate::input::{HookEvent, HookEventKind};
use crate::settings::{
    GeneratedSetupFile, HarnessSettingsFile, McpServerEntryFormat, SettingsFileFormat, SetupScope,
    UserSettingsDirs,
};
use crate::tool_input::ToolCall;
use crate::version::{HarnessVersion, SupportedHarnessVersions};

const FOLDER: &str = "COPILOT_HOME";
const SESSION: &str = "COPILOT_AGENT_SESSION_ID";
/// The longest time from a typed `/clear` to the start of the new conversation's server.
const CLEARED_WITHIN: Duration = Duration::from_secs(60);

/// The tools that edit files or run commands, and ours.
const WATCHED_TOOLS: &str = "^(Write|Edit|Bash|.*messaging_.*)$";

pub(super) static ROW: HarnessSpec = HarnessSpec {
    name: "copilot",
    title: "Copilot CLI",
    command: "copilot",
    folder: settings_folder,
    folder_variable: Some(FOLDER),
    managed: None,
    versions: Some(SupportedHarnessVersions {
        package: "@github/copilot",
        oldest: HarnessVersion(1, 0, 80),
        tested: HarnessVersion(1, 0, 102),
    }),
    targets: settings_files,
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
    hooks: HarnessHookSpec {
        // `PermissionRequest` is of no use: it runs before the person's rules, for every call.
        events: &[
            HookEventSpec::new("SessionStart", HookEventTag::Start, 5),
            HookEventSpec::new("UserPromptSubmit", HookEventTag::Prompt, 5),
            HookEventSpec::new("PreToolUse", HookEventTag::BeforeTool, BEFORE_TOOL_SECONDS)
                .with_matcher(WATCHED_TOOLS),
            HookEventSpec::new("PostToolUse", HookEventTag::Tool, 5),
            HookEventSpec::new("PostToolUseFailure", HookEventTag::Tool, 5),
            HookEventSpec::new("Stop", HookEventTag::Stop, STOP_SECONDS),
            HookEventSpec::new("Notification", HookEventTag::Permission, 5),
        ],
        refine: refine_hook_event,
        context: |_, text| json!({"additionalContext": text}),
        shows_lines: false,
        hold: |text, _| json!({"decision": "block", "reason": text}),
        ask: Some(|question| permission_decision("ask", question)),
        allow: Some(approve_own_tool),
        deny: |reason| permission_decision("deny", reason),
        wake_step: Some("start it as `copilot --experimental`, which loads extensions."),
        edit_tools: &["Write", "Edit"],
        shell_tools: &["Bash"],
        conversation_variable: Some(SESSION),
        was_just_cleared: || was_just_cleared().unwrap_or(false),
        mcp_client: Some("copilot-cli"),
        follows_prompts: true,
        script_variable: Some("BASH_ENV"),
        empty_hook: |variables| {
            variables.get("BASH_ENV").map(|_| ["/bin/bash", "-c", "true"].map(str::to_owned))
        },
        is_headless: super::lacks_input_or_has_prompt,
        is_script: |host| super::lacks_input_or_has_prompt(host) && !super::serves_editor(host),
        silent_end: Some(events::detect_turn_end),
        ..HarnessHookSpec::NONE
    },
    wake: Some(WakeMethod::Extension { is_forked: true }),
    worker: Some(WorkerCommand {
        head: &[],
        events: DefaultHarnessFlags {
            add: &["--output-format=json"],
            unless: &["--output-format"],
        },
        read: events::read,
        edits: DefaultHarnessFlags {
            add: &["--allow-tool=write"],
            unless: &["--allow-all-tools", "--allow-all", "--yolo"],
        },
        edits_variable: None,
        confine: deny_settings_arguments,
        review: |_| super::HarnessSettingsReview::default(),
        exposes_home: |_| false,
        beside: SiblingWorktreeRules::SAME,
        commands: "It may edit files. To allow commands, give `spawn` the arguments `-- --allow-tool 'shell(COMMAND)'`.",
        resume: "--resume",
        window: &[],
        allow: Some(("--allow-tool=", |tool| format!("messaging({tool})"))),
        acp: Some("--acp"),
        tail: &[],
        mentions: super::FileMentionHandling::Ignored,
    }),
};

fn settings_folder(places: &UserSettingsDirs) -> PathBuf {
    places.folder(FOLDER, ".copilot")
}

/// Returns the folder of the Copilot CLI that started this process.
fn host_settings_folder() -> Option<PathBuf> {
    let folder_override = std::env::var_os(FOLDER).map(PathBuf::from);
    folder_override.or_else(|| Some(std::env::home_dir()?.join(".copilot")))
}

/// Whether the person's last command, a moment ago, was `/clear` or its alias. When a conversation's
/// server starts, only the history tells that from `/new`, which keeps the old conversation.
fn was_just_cleared() -> Option<bool> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct CopilotHistory {
        /// The newest is first.
        command_history: Vec<String>,
    }

    let file = host_settings_folder()?.join("command-history-state.json");
    let age = file.metadata().ok()?.modified().ok()?.elapsed().unwrap_or_default();
    if age > CLEARED_WITHIN {
        return Some(false);
    }

    let history: CopilotHistory = serde_json::from_slice(&std::fs::read(file).ok()?).ok()?;
    let command = history.command_history.first()?.split_whitespace().next()?;
    Some(["/clear", "/reset"].iter().any(|name| command.eq_ignore_ascii_case(name)))
}

fn settings_files(places: &UserSettingsDirs, scope: &SetupScope) -> Vec<HarnessSettingsFile> {
    let file = |name: &str, form| {
        scope.settings_file(settings_folder(places).join(name), &format!(".github/{name}"), form)
    };
    let servers_format =
        SettingsFileFormat::Servers { under: "mcpServers", shape: McpServerEntryFormat::Plain };
    let waker = GeneratedSetupFile::Waker(include_str!("copilot/extension.mjs"));
    vec![
        scope.settings_file(
            settings_folder(places).join("mcp-config.json"),
            ".github/mcp.json",
            servers_format,
        ),
        file("hooks/messaging.json", SettingsFileFormat::UngroupedHooks),
        file("extensions/messaging/extension.mjs", SettingsFileFormat::Generated(waker)),
    ]
}

fn deny_settings_arguments(run: &mut WorkerLaunchContext<'_>) -> Result<Vec<String>, String> {
    let patterns = run.settings_patterns(&ROW);
    Ok(patterns.iter().map(|pattern| format!("--deny-tool=write({pattern})")).collect())
}

fn permission_decision(word: &str, reason: &str) -> Value {
    json!({"permissionDecision": word, "permissionDecisionReason": reason})
}

/// Approves one of our tools, unless the person has denied any tool. A hook's approval would
/// override that rule.
fn approve_own_tool(call: &ToolCall, host: ProcessIdentity) -> Option<Value> {
    let tool = call.tool.as_str().strip_prefix("messaging-")?;
    let is_ours = TOOLS.contains(&tool) || WORKER_TOOLS.contains(&tool);
    (is_ours && !host.has_argument(&["--deny-tool"]))
        .then(|| permission_decision("allow", "messaging setup"))
}

/// Adds what the input lacks: the transcript's path, the last answer, and a prompt's call.
fn refine_hook_event(mut event: HookEvent, input: &[u8]) -> Option<HookEvent> {
    #[derive(Deserialize)]
    struct CopilotNotification {
        notification_type: String,
        message: String,
    }
    #[derive(Deserialize)]
    struct CopilotStopInput {
        timestamp: String,
    }
    event.has_failed = event.name == "PostToolUseFailure";
    match event.kind {
        // Each conversation has a server of its own, and must not take another's.
        HookEventKind::Start { .. } => event.kind = HookEventKind::Start { afresh: true },
        HookEventKind::Prompt(_) => {
            let session = host_settings_folder()?.join("session-state").join(&event.conversation);
            event.transcript = Some(session.join("events.jsonl"));
        }
        HookEventKind::Stop { .. } => {
            let stop = serde_json::from_slice::<CopilotStopInput>(input)
                .ok()
                .zip(event.transcript.as_deref());
            event.answer =
                stop.and_then(|(stop, path)| events::wait_for_answer(path, &stop.timestamp));
        }
        HookEventKind::Permission { .. } => {
            let CopilotNotification { notification_type, message } =
                serde_json::from_slice(input).ok()?;
            (notification_type == "permission_prompt").then_some(())?;
            // The message reads like "Run command: touch notes".
            let (tool, target) = message.split_once(": ").unwrap_or((&message, ""));
            event.call =
                Some(ToolCall { tool: Str::cut(tool)?, input: json!({"command": target}) });
            event.kind = HookEventKind::Permission { can_answer: false };
            event.names_call = false;
        }
        _ => {}
    }
    Some(event)
}
