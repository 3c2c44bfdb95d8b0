//! Qwen Code. Its settings, hooks and JSON output follow Claude Code's.
//! Spec: §11 "Clients"

use std::path::PathBuf;

use messaging_core::{b64, random};
use messaging_ipc::params::activity::Dialog;
use messaging_runtime::entropy::SystemRandom;
use serde::Deserialize;
use serde_json::json;

use super::beside::{self, Beside, Moved, Trust};
use super::{
    EVERY_TOOL, Flags, HookEvent, Hooks, Kind, PERMISSION_SECONDS, Row, Run, STOP_SECONDS, Wake,
    WorkerCommand, claude_code,
};
use crate::input::{Event, Moment};
use crate::settings::{Form, Managed, Places, Scope, Target};
use crate::version::{Version, Versions};

const FOLDER: &str = "QWEN_HOME";
/// The variables with the address of a window's inbox, and with the token for its own processes.
const INBOX: &str = "QWEN_CODE_MESSAGING_SOCKET";
const TOKEN: &str = "QWEN_CODE_MESSAGING_TOKEN";
/// The notification that follows every turn, also one that Esc ended.
const IDLE: &str = "idle_prompt";

pub(super) const ROW: Row = Row {
    name: "qwen",
    title: "Qwen Code",
    command: "qwen",
    folder,
    folder_variable: Some(FOLDER),
    managed: Some(Managed {
        linux: "/etc/qwen-code",
        mac: "/Library/Application Support/QwenCode",
        windows: r"C:\ProgramData\qwen-code",
        file: "settings.json",
        variable: Some("QWEN_CODE_SYSTEM_SETTINGS_PATH"),
    }),
    versions: Some(Versions {
        package: "@qwen-code/qwen-code",
        oldest: Version(0, 24, 0),
        tested: Version(0, 24, 4),
    }),
    targets,
    project_settings: &[".qwen/", ".mcp.json", ".env"],
    variables: &["QWEN_CODE_SESSION_ID", "QWEN_CODE"],
    hooks: Hooks {
        // Qwen Code reads a time limit of 1,000 or more as milliseconds.
        events: &[
            HookEvent::new("SessionStart", Kind::Start, 5_000),
            HookEvent::new("UserPromptSubmit", Kind::Prompt, 5_000),
            HookEvent::new("PreToolUse", Kind::BeforeTool, 5_000).matching(EVERY_TOOL),
            HookEvent::new("PostToolUse", Kind::Tool, 5_000),
            HookEvent::new("PostToolUseFailure", Kind::Tool, 5_000),
            HookEvent::new("Stop", Kind::Stop, STOP_SECONDS * 1_000),
            HookEvent::new("StopFailure", Kind::Interrupt, 5_000),
            HookEvent::new("Notification", Kind::Interrupt, 5_000).matching(IDLE),
            HookEvent::new("PermissionRequest", Kind::Permission, PERMISSION_SECONDS * 1_000),
        ],
        label: Some("messaging"),
        refine,
        ask: Some(super::ask_before_tool),
        prompts_first: true,
        dialog: Dialog::Afterwards,
        edit_tools: &["write_file", "edit"],
        shell_folder: Some("directory"),
        shell_tools: &["run_shell_command"],
        // Qwen Code ends a turn that hooks have continued eight times in a row.
        may_ignore_hold: true,
        is_headless: |host| !host.reads_terminal() || host.has_argument(&["-p", "--prompt"]),
        mcp_client: Some("qwen-cli-mcp-client"),
        reports_idle: true,
        start_turn,
        ..Hooks::NONE
    },
    wake: Some(Wake::Server { inbox: INBOX, conversation: "QWEN_CODE_SESSION_ID" }),
    worker: Some(WorkerCommand {
        head: &[],
        events: Flags { add: &["--output-format=stream-json"], unless: &["--output-format", "-o"] },
        read: claude_code::events::read,
        edits: Flags {
            // The approval mode `auto-edit` would also allow edits outside the folder.
            add: &["--allowed-tools=write_file(./**),edit(./**)"],
            unless: &["--approval-mode", "--yolo", "-y"],
        },
        edits_variable: None,
        confine,
        review: |_| super::SettingsReview::default(),
        exposes_home: |_| false,
        beside: Beside { trust, ..Beside::SAME },
        commands: "It may edit files. To allow commands, give `spawn` the arguments `-- --allowed-tools 'run_shell_command(npm test)'`.",
        resume: "--resume",
        allow: Some(("--allowed-tools=", |tool| format!("mcp__messaging__{tool}"))),
        acp: Some("--acp"),
        tail: &[],
        expands_mentions: true,
    }),
};

fn folder(places: &Places) -> PathBuf {
    places.folder(FOLDER, ".qwen")
}

/// Passes on the checkout's trust, in a copy of the person's rules.
fn trust(moved: &Moved<'_>) -> std::io::Result<Option<Trust>> {
    const VARIABLE: &str = "QWEN_CODE_TRUSTED_FOLDERS_PATH";
    let mut rules = beside::trusted_folders(VARIABLE, &folder(moved.places));
    let Some(is_trusted) = beside::is_trusted(&rules, &moved.from) else { return Ok(None) };

    let level = if is_trusted { "TRUST_FOLDER" } else { "DO_NOT_TRUST" };
    rules.insert(moved.to.to_string_lossy().into_owned(), level.into());
    let file = moved.state.join("messaging.trustedFolders.json");
    messaging_runtime::files::replace(&file, &serde_json::to_vec(&rules)?)?;
    Ok(Some(Trust::Variable(VARIABLE, file.into())))
}

fn targets(places: &Places, scope: &Scope) -> Vec<Target> {
    let settings = folder(places).join("settings.json");
    vec![scope.target(settings, ".qwen/settings.json", Form::ClaudeWithServers)]
}

fn confine(run: &mut Run<'_>) -> Result<Vec<String>, String> {
    let patterns = run.settings_patterns(&ROW);
    Ok(patterns.iter().map(|pattern| format!("--exclude-tools=Edit(./{pattern})")).collect())
}

/// Marks the empty prompt that precedes each later request of a turn, and the prompts that need
/// more than yes or no.
fn refine(mut event: Event, input: &[u8]) -> Option<Event> {
    #[derive(Deserialize)]
    struct Notification {
        notification_type: String,
    }
    // A turn's id is missing from some of its events, and is reused after a held stop.
    event.turn = None;
    event.has_failed = event.name == "PostToolUseFailure";
    match (&mut event.moment, &event.call) {
        (Moment::Prompt(text), _) if text.is_empty() => event.moment = Moment::BeforeModel,
        (Moment::Permission { can_answer }, Some(call)) => {
            *can_answer = !["ask_user_question", "exit_plan_mode"].contains(&call.tool.as_str());
        }
        _ => {}
    }
    let is_idle = || {
        serde_json::from_slice(input)
            .is_ok_and(|notice: Notification| notice.notification_type == IDLE)
    };
    (event.name != "Notification" || is_idle()).then_some(event)
}

/// Writes a prompt to the inbox of the window that started this process.
fn start_turn(prompt: &str) -> Option<()> {
    let id = b64::encode(&random::bytes::<12>(&mut SystemRandom));
    let hello = json!({"msgV": 1, "type": "auth", "token": std::env::var(TOKEN).ok()?});
    let message = json!({
        "msgV": 1, "msgId": format!("m{id}"), "type": "user", "message": {"role": "user", "content": prompt},
    });
    super::inbox::post(INBOX, &hello, &message)
}
