//! Qwen Code. Its settings, hooks and JSON output follow Claude Code's.
//! Spec: §11 "Clients"

mod transcript;

use std::path::PathBuf;

use messaging_core::{b64, random};
use messaging_ipc::methods::activity::Dialog;
use messaging_runtime::ancestry::ProcessIdentity;
use messaging_runtime::entropy::SystemRandom;
use serde::Deserialize;
use serde_json::json;

use super::sibling_worktree::{
    self, FolderTrustOverride, SiblingWorktreeLaunch, SiblingWorktreeRules,
};
use super::{
    BEFORE_TOOL_SECONDS, DefaultHarnessFlags, HarnessHookSpec, HarnessSpec, HookEventSpec,
    HookEventTag, PERMISSION_SECONDS, STOP_SECONDS, WakeMethod, WorkerCommand, WorkerLaunchContext,
    claude_code,
};
use crate::input::{HookEvent, HookEventKind};
use crate::settings::{
    HarnessSettingsFile, ManagedSettingsFile, SettingsFileFormat, SetupScope, UserSettingsDirs,
};
use crate::version::{HarnessVersion, SupportedHarnessVersions};

const FOLDER: &str = "QWEN_HOME";
/// The variables with the address of a window's inbox, and with the token for its own processes.
const INBOX: &str = "QWEN_CODE_MESSAGING_SOCKET";
const TOKEN: &str = "QWEN_CODE_MESSAGING_TOKEN";
/// The notification that follows every turn, also one that Esc ended.
const IDLE: &str = "idle_prompt";

/// The tools that edit files or run commands, and ours.
const WATCHED_TOOLS: &str = "^(write_file|edit|run_shell_command|.*messaging_.*)$";

pub(super) static ROW: HarnessSpec = HarnessSpec {
    name: "qwen",
    title: "Qwen Code",
    command: "qwen",
    folder: settings_folder,
    folder_variable: Some(FOLDER),
    managed: Some(ManagedSettingsFile {
        linux: "/etc/qwen-code",
        mac: "/Library/Application Support/QwenCode",
        windows: r"C:\ProgramData\qwen-code",
        file: "settings.json",
        variable: Some("QWEN_CODE_SYSTEM_SETTINGS_PATH"),
    }),
    versions: Some(SupportedHarnessVersions {
        package: "@qwen-code/qwen-code",
        oldest: HarnessVersion(0, 24, 0),
        tested: HarnessVersion(0, 35, 1),
    }),
    targets: settings_files,
    project_settings: &[".qwen/", ".mcp.json", ".env"],
    variables: &["QWEN_CODE_SESSION_ID", "QWEN_CODE"],
    hooks: HarnessHookSpec {
        // Qwen Code reads a time limit of 1,000 or more as milliseconds.
        events: &[
            HookEventSpec::new("SessionStart", HookEventTag::Start, 5_000),
            HookEventSpec::new("UserPromptSubmit", HookEventTag::Prompt, 5_000),
            HookEventSpec::new("PreToolUse", HookEventTag::BeforeTool, BEFORE_TOOL_SECONDS * 1_000)
                .with_matcher(WATCHED_TOOLS),
            HookEventSpec::new("PostToolUse", HookEventTag::Tool, 5_000),
            HookEventSpec::new("PostToolUseFailure", HookEventTag::Tool, 5_000),
            // The last event before the request that carries the tools' results.
            HookEventSpec::new("PostToolBatch", HookEventTag::BeforeModel, 5_000),
            HookEventSpec::new("Stop", HookEventTag::Stop, STOP_SECONDS * 1_000),
            HookEventSpec::new("StopFailure", HookEventTag::Interrupt, 5_000),
            HookEventSpec::new("Notification", HookEventTag::Interrupt, 5_000).with_matcher(IDLE),
            HookEventSpec::new(
                "PermissionRequest",
                HookEventTag::Permission,
                PERMISSION_SECONDS * 1_000,
            ),
        ],
        label: Some("messaging"),
        refine: refine_hook_event,
        ask: Some(super::ask_before_tool),
        prompts_first: true,
        dialog: Dialog::Afterwards,
        // Qwen Code stops listening after 60 seconds, whatever the hook's own time limit, and
        // leaves the hook running.
        max_wait_seconds: 55,
        edit_tools: &["write_file", "edit"],
        shell_tools: &["run_shell_command"],
        // Qwen Code ends a turn that hooks have continued eight times in a row.
        may_ignore_hold: true,
        is_headless: super::lacks_input_or_has_prompt,
        is_script,
        mcp_client: Some("qwen-cli-mcp-client"),
        reports_idle: true,
        woken_answer: Some(transcript::woken_answer),
        start_turn,
        ..HarnessHookSpec::NONE
    },
    wake: Some(WakeMethod::Server { inbox: INBOX, conversation: "QWEN_CODE_SESSION_ID" }),
    worker: Some(WorkerCommand {
        head: &[],
        events: DefaultHarnessFlags {
            add: &["--output-format=stream-json"],
            unless: &["--output-format", "-o"],
        },
        read: claude_code::events::read,
        edits: DefaultHarnessFlags {
            // The approval mode `auto-edit` would also allow edits outside the folder.
            add: &["--allowed-tools=write_file(./**),edit(./**)"],
            unless: &["--approval-mode", "--yolo", "-y"],
        },
        edits_variable: None,
        confine: deny_settings_arguments,
        review: |_| super::HarnessSettingsReview::default(),
        exposes_home: |_| false,
        beside: SiblingWorktreeRules { trust: inherit_trust, ..SiblingWorktreeRules::SAME },
        commands: "It may edit files. To allow commands, give `spawn` the arguments `-- --allowed-tools 'run_shell_command(COMMAND)'`.",
        resume: "--resume",
        window: &[],
        allow: Some(("--allowed-tools=", |tool| format!("mcp__messaging__{tool}"))),
        acp: Some("--acp"),
        tail: &[],
        mentions: super::FileMentionHandling::Escaped,
    }),
};

fn settings_folder(places: &UserSettingsDirs) -> PathBuf {
    places.folder(FOLDER, ".qwen")
}

/// Passes on the checkout's trust, in a copy of the person's rules.
fn inherit_trust(
    moved: &SiblingWorktreeLaunch<'_>,
) -> std::io::Result<Option<FolderTrustOverride>> {
    const VARIABLE: &str = "QWEN_CODE_TRUSTED_FOLDERS_PATH";
    let mut rules = sibling_worktree::trusted_folders(VARIABLE, &settings_folder(moved.places));
    let Some(is_trusted) = sibling_worktree::is_trusted(&rules, &moved.from) else {
        return Ok(None);
    };

    let level = if is_trusted { "TRUST_FOLDER" } else { "DO_NOT_TRUST" };
    rules.insert(moved.to.to_string_lossy().into_owned(), level.into());
    let file = moved.state.join("messaging.trustedFolders.json");
    messaging_runtime::files::replace(&file, &serde_json::to_vec(&rules)?)?;
    Ok(Some(FolderTrustOverride::Variable(VARIABLE, file.into())))
}

fn settings_files(places: &UserSettingsDirs, scope: &SetupScope) -> Vec<HarnessSettingsFile> {
    let settings_path = settings_folder(places).join("settings.json");
    vec![scope.settings_file(
        settings_path,
        ".qwen/settings.json",
        SettingsFileFormat::ClaudeWithServers,
    )]
}

fn deny_settings_arguments(run: &mut WorkerLaunchContext<'_>) -> Result<Vec<String>, String> {
    let patterns = run.settings_patterns(&ROW);
    Ok(patterns.iter().map(|pattern| format!("--exclude-tools=Edit(./{pattern})")).collect())
}

/// Marks the empty prompt that version 0.24 sends before each later request of a turn, and the
/// prompts that need more than yes or no.
fn refine_hook_event(mut event: HookEvent, input: &[u8]) -> Option<HookEvent> {
    #[derive(Deserialize)]
    struct QwenNotification {
        notification_type: String,
    }
    // A turn's id is missing from some of its events, and is reused after a held stop.
    event.turn = None;
    event.has_failed = event.name == "PostToolUseFailure";
    match (&mut event.kind, &event.call) {
        (HookEventKind::Prompt(text), _) if text.is_empty() => {
            event.kind = HookEventKind::BeforeModel
        }
        (HookEventKind::Permission { can_answer }, Some(call)) => {
            *can_answer = !["ask_user_question", "exit_plan_mode"].contains(&call.tool.as_str());
        }
        _ => {}
    }
    let is_idle = || {
        serde_json::from_slice(input)
            .is_ok_and(|notice: QwenNotification| notice.notification_type == IDLE)
    };
    (event.name != "Notification" || is_idle()).then_some(event)
}

/// Whether the process answers one prompt, which may also be a plain argument. An option's value looks the same, but only a
/// window has an inbox.
fn is_script(host: ProcessIdentity) -> bool {
    let has_plain_prompt = || {
        let arguments = host.arguments();
        // Node.js's own options come before the program's file.
        let words = arguments.iter().filter(|argument| !argument.starts_with('-'));
        words.count() > 1
            && !host.has_argument(&["-i", "--prompt-interactive"])
            && std::env::var_os(INBOX).is_none()
    };
    (super::lacks_input_or_has_prompt(host) || has_plain_prompt()) && !super::serves_editor(host)
}

/// Writes a prompt to the inbox of the window that started this process.
fn start_turn(prompt: &str) -> Option<()> {
    let id = b64::encode(&random::bytes::<12>(&mut SystemRandom));
    let auth_message = json!({"msgV": 1, "type": "auth", "token": std::env::var(TOKEN).ok()?});
    let message = json!({
        "msgV": 1, "msgId": format!("m{id}"), "type": "user", "message": {"role": "user", "content": prompt},
    });
    super::inbox::post(INBOX, &auth_message, &message)
}
