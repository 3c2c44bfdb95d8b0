//! OpenCode, through our plugin, which raises the events itself.
//! Spec: §11 "Clients"

mod events;

use std::path::PathBuf;

use serde::Deserialize;

use super::sibling_worktree::SiblingWorktreeRules;
use super::{
    DefaultHarnessFlags, Harness, HarnessHookSpec, HarnessSpec, HookEventSpec, HookEventTag,
    PERMISSION_SECONDS, STOP_SECONDS, WakeMethod, WorkerCommand,
};
use crate::input::{HookEvent, HookEventKind};
use crate::settings::{
    GeneratedSetupFile, HarnessSettingsFile, SettingsFileFormat, SetupScope, UserSettingsDirs,
};
use crate::version::{HarnessVersion, SupportedHarnessVersions};

/// The variable that version 2 sets in each command of its agent.
pub(crate) const SESSION_VARIABLE: &str = "OPENCODE_SESSION_ID";

/// Version 2 reads only this folder if it is set, and version 1 reads it too.
const FOLDER: &str = "OPENCODE_CONFIG_DIR";

pub(super) static ROW: HarnessSpec = HarnessSpec {
    name: "opencode",
    title: "OpenCode",
    command: "opencode",
    folder: settings_folder,
    folder_variable: Some(FOLDER),
    managed: None,
    versions: Some(SupportedHarnessVersions {
        package: "opencode-",
        oldest: HarnessVersion(1, 18, 10),
        tested: HarnessVersion(2, 2, 5),
    }),
    targets: settings_files,
    project_settings: &[
        "opencode.json",
        "opencode.jsonc",
        ".opencode/opencode.json",
        ".opencode/opencode.jsonc",
        ".opencode/plugin/",
        ".opencode/plugins/",
        ".opencode/tool/",
        ".opencode/tools/",
        ".opencode/agent/",
        ".opencode/agents/",
    ],
    variables: &["MESSAGING_CONVERSATION", "OPENCODE_PID", "OPENCODE", SESSION_VARIABLE],
    hooks: HarnessHookSpec {
        events: &[
            HookEventSpec::new("SessionStart", HookEventTag::Start, 5),
            HookEventSpec::new("UserPromptSubmit", HookEventTag::Prompt, 5),
            HookEventSpec::new("BeforeModel", HookEventTag::BeforeModel, 5),
            HookEventSpec::new("PostToolUse", HookEventTag::Tool, 5),
            HookEventSpec::new("BeforeStop", HookEventTag::BeforeStop, 5),
            HookEventSpec::new("Stop", HookEventTag::Stop, STOP_SECONDS),
            HookEventSpec::new("Interrupt", HookEventTag::Interrupt, 5),
            HookEventSpec::new("SessionEnd", HookEventTag::End, 5),
            HookEventSpec::new("PreToolUse", HookEventTag::BeforeTool, 5),
            HookEventSpec::new("PermissionRequest", HookEventTag::Permission, PERMISSION_SECONDS),
        ],
        refine: refine_hook_event,
        shares_server: true,
        is_script: |host| host.has_argument(&["run"]),
        edit_tools: &["write", "edit", "apply_patch", "patch"],
        shell_tools: &["bash", "shell"],
        ..HarnessHookSpec::NONE
    },
    wake: Some(WakeMethod::Plugin),
    worker: Some(WorkerCommand {
        head: &["run"],
        events: DefaultHarnessFlags { add: &["--format=json"], unless: &["--format"] },
        read: events::read,
        edits: DefaultHarnessFlags { add: &[], unless: &[] },
        // A call that needs approval would end the run without an answer, but a denied call does
        // not.
        edits_variable: Some(("OPENCODE_PERMISSION", r#"{"external_directory":"deny"}"#)),
        confine: |_| Ok(own_server_args()),
        review: |_| super::HarnessSettingsReview::default(),
        exposes_home: |_| true,
        beside: SiblingWorktreeRules::SAME,
        commands: "It may edit files and run commands, without a sandbox, unless your OpenCode settings say otherwise.",
        resume: "--session",
        window: &[],
        allow: None,
        tail: &[],
        acp: Some("acp"),
        mentions: super::FileMentionHandling::Ignored,
    }),
};

/// Keeps version 2 out of its background service, in which a worker would have neither its keeper's environment nor its limits.
fn own_server_args() -> Vec<String> {
    match HarnessVersion::installed_blocking(Harness::Opencode) {
        Some(HarnessVersion(2.., ..)) => vec!["--standalone".to_owned()],
        _ => Vec::new(),
    }
}

fn settings_folder(places: &UserSettingsDirs) -> PathBuf {
    places.moved.get(FOLDER).cloned().unwrap_or_else(|| places.config.join("opencode"))
}

fn settings_files(places: &UserSettingsDirs, scope: &SetupScope) -> Vec<HarnessSettingsFile> {
    let file = |name: &str| {
        scope.settings_file(settings_folder(places).join(name), name, SettingsFileFormat::Opencode)
    };
    // OpenCode reads either file, so use the one that the person already has.
    let jsonc_file = file("opencode.jsonc");
    let json_file = file("opencode.json");
    let plugin_path = settings_folder(places).join("plugins/messaging.js");
    vec![
        if jsonc_file.path.exists() && !json_file.path.exists() { jsonc_file } else { json_file },
        scope.settings_file(
            plugin_path,
            ".opencode/plugins/messaging.js",
            SettingsFileFormat::Generated(GeneratedSetupFile::Plugin(include_str!(
                "opencode/plugin.js"
            ))),
        ),
    ]
}

/// Marks the events whose text the plugin drops.
fn refine_hook_event(mut event: HookEvent, input: &[u8]) -> Option<HookEvent> {
    /// The plugin sends this member only when it can continue the turn.
    #[derive(Deserialize)]
    struct OpenCodeStopInput {
        stop_hook_active: Option<bool>,
    }
    /// Version 2's server runs the conversations of both windows and scripts.
    #[derive(Deserialize)]
    struct OpenCodePromptInput {
        headless: Option<bool>,
    }
    match event.kind {
        HookEventKind::Start { .. } => event.takes_text = false,
        HookEventKind::Prompt(_) => {
            event.is_script = serde_json::from_slice::<OpenCodePromptInput>(input).ok()?.headless
        }
        HookEventKind::Stop { .. } => {
            event.takes_text =
                serde_json::from_slice::<OpenCodeStopInput>(input).ok()?.stop_hook_active.is_some()
        }
        _ => {}
    }
    Some(event)
}
