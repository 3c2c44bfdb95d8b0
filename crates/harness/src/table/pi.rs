//! pi, through our extension, which raises the events itself.
//! Spec: §11 "Clients"

use std::path::PathBuf;

use messaging_runtime::ancestry::ProcessIdentity;
use serde::Deserialize;
use serde_json::Value;

use super::sibling_worktree::{
    self, FolderTrustOverride, SiblingWorktreeLaunch, SiblingWorktreeRules,
};
use super::{
    DefaultHarnessFlags, HarnessHookSpec, HarnessSpec, HookEventSpec, HookEventTag, STOP_SECONDS,
    WakeMethod, WorkerCommand,
};
use crate::input::{HookEvent, HookEventKind};
use crate::settings::{
    GeneratedSetupFile, HarnessSettingsFile, SettingsFileFormat, SetupScope, UserSettingsDirs,
};
use crate::tool_input::ToolInput;
use crate::transcript::{ToolCallOutcome, WorkerTranscript};
use crate::version::{HarnessVersion, SupportedHarnessVersions};

const FOLDER: &str = "PI_CODING_AGENT_DIR";

pub(super) static ROW: HarnessSpec = HarnessSpec {
    name: "pi",
    title: "pi",
    command: "pi",
    folder: settings_folder,
    folder_variable: Some(FOLDER),
    managed: None,
    versions: Some(SupportedHarnessVersions {
        package: "@earendil-works/pi-coding-agent",
        oldest: HarnessVersion(1, 3, 0),
        tested: HarnessVersion(1, 10, 0),
    }),
    targets: settings_files,
    project_settings: &[".pi/"],
    variables: &["PI_SESSION_ID", "PI_CODING_AGENT"],
    hooks: HarnessHookSpec {
        events: &[
            HookEventSpec::new("SessionStart", HookEventTag::Start, 5),
            HookEventSpec::new("UserPromptSubmit", HookEventTag::Prompt, 5),
            HookEventSpec::new("BeforeModel", HookEventTag::BeforeModel, 5),
            HookEventSpec::new("PreToolUse", HookEventTag::BeforeTool, 5),
            HookEventSpec::new("PostToolUse", HookEventTag::Tool, 5),
            HookEventSpec::new("PostToolUseFailure", HookEventTag::Tool, 5),
            HookEventSpec::new("Stop", HookEventTag::Stop, STOP_SECONDS),
            HookEventSpec::new("Interrupt", HookEventTag::Interrupt, 5),
        ],
        refine: refine_hook_event,
        ask: Some(super::ask_before_tool),
        edit_tools: &["write", "edit"],
        shell_tools: &["bash", "powershell"],
        is_headless: |host| !host.reads_terminal() || host.has_argument(&["-p", "--print"]),
        is_script,
        ..HarnessHookSpec::NONE
    },
    wake: Some(WakeMethod::Extension { is_forked: false }),
    worker: Some(WorkerCommand {
        head: &[],
        events: DefaultHarnessFlags { add: &["--mode", "json"], unless: &["--mode"] },
        read,
        edits: DefaultHarnessFlags { add: &[], unless: &[] },
        edits_variable: None,
        confine: |_| Ok(Vec::new()),
        review: |_| super::HarnessSettingsReview::default(),
        exposes_home: |_| true,
        beside: SiblingWorktreeRules { trust: inherit_trust, ..SiblingWorktreeRules::SAME },
        commands: "It may edit files and run commands anywhere, because pi has no sandbox and asks for no approval.",
        resume: "--session",
        window: &[],
        allow: None,
        acp: None,
        tail: &["--print"],
        mentions: super::FileMentionHandling::Ignored,
    }),
};

fn settings_folder(places: &UserSettingsDirs) -> PathBuf {
    places.folder(FOLDER, ".pi/agent")
}

/// Passes on the checkout's trust, which decides whether the project's extensions load.
fn inherit_trust(
    moved: &SiblingWorktreeLaunch<'_>,
) -> std::io::Result<Option<FolderTrustOverride>> {
    let rules =
        sibling_worktree::read_trust_rules(&settings_folder(moved.places).join("trust.json"));
    let is_trusted = sibling_worktree::is_trusted(&rules, &moved.from);
    Ok(is_trusted.map(|trusted| {
        FolderTrustOverride::Argument(if trusted { "--approve" } else { "--no-approve" })
    }))
}

fn settings_files(places: &UserSettingsDirs, scope: &SetupScope) -> Vec<HarnessSettingsFile> {
    let path = settings_folder(places).join("extensions/messaging.js");
    let file_format =
        SettingsFileFormat::Generated(GeneratedSetupFile::Plugin(include_str!("pi/extension.js")));
    vec![scope.settings_file(path, ".pi/extensions/messaging.js", file_format)]
}

/// Follows pi's own choice of its mode. An editor uses `--mode rpc`.
fn is_script(host: ProcessIdentity) -> bool {
    let has_mode = |mode| host.arguments().windows(2).any(|pair| pair == ["--mode", mode]);
    !has_mode("rpc")
        && (has_mode("json") || host.has_argument(&["-p", "--print"]) || !host.has_terminal())
}

/// Marks failed tools, and the start, whose text the extension drops.
fn refine_hook_event(mut event: HookEvent, _: &[u8]) -> Option<HookEvent> {
    event.has_failed = event.name == "PostToolUseFailure";
    event.takes_text = !matches!(event.kind, HookEventKind::Start { .. });
    Some(event)
}

/// A line of `pi --mode json`.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", rename_all_fields = "camelCase")]
enum PiOutputEvent {
    MessageEnd { message: PiMessage },
    ToolExecutionStart { tool_call_id: String, tool_name: String, args: Value },
    ToolExecutionEnd { tool_call_id: String, is_error: bool },
}

#[derive(Deserialize)]
#[serde(tag = "role", rename_all = "snake_case", rename_all_fields = "camelCase")]
enum PiMessage {
    Assistant { content: Vec<PiContentBlock>, usage: PiTokenUsage, error_message: Option<String> },
}

#[derive(Deserialize)]
struct PiContentBlock {
    text: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PiTokenUsage {
    input: u64,
    output: u64,
    cache_read: u64,
    cache_write: u64,
    cost: PiUsageCost,
}

#[derive(Deserialize)]
struct PiUsageCost {
    total: f64,
}

fn read(line: &[u8], transcript: &mut WorkerTranscript) -> serde_json::Result<()> {
    match serde_json::from_slice(line)? {
        PiOutputEvent::MessageEnd {
            message: PiMessage::Assistant { content, usage, error_message },
        } => {
            let text: String = content.into_iter().filter_map(|block| block.text).collect();
            if !text.is_empty() {
                transcript.record_message(&text);
            }
            transcript.has_failed = error_message.is_some();
            error_message.inspect(|message| transcript.record_error(message));
            let cached_tokens = usage.cache_read.saturating_add(usage.cache_write);
            transcript.add_tokens(usage.input.saturating_add(cached_tokens), usage.output);
            *transcript.observed.cost_usd.get_or_insert_default() += usage.cost.total;
        }
        PiOutputEvent::ToolExecutionStart { tool_call_id, tool_name, args } => {
            transcript.begin_call(tool_call_id, &tool_name, &ToolInput::of(&args).detail());
        }
        PiOutputEvent::ToolExecutionEnd { tool_call_id, is_error } => {
            let outcome = if is_error { ToolCallOutcome::Failed } else { ToolCallOutcome::Done };
            transcript.end_call(&tool_call_id, outcome);
        }
    }
    Ok(())
}
