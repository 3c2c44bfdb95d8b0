//! The table of harnesses: every fact about one harness is in its row, in its own file.
//! Spec: §11 "Clients"
//!
//! `CONTRIBUTING.md` has the steps to add a harness.

use std::ffi::OsString;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use messaging_core::time::Ms;
use messaging_ipc::methods::activity::{Dialog, MOST_WAIT_SECONDS};
use messaging_ipc::methods::window::LineTiming;
use messaging_runtime::ancestry::{self, ProcessIdentity};
use serde_json::{Value, json};

use crate::input::HookEvent;
use crate::note;
use crate::provider::Variables;
use crate::session_file::LoadedSessionFile;
use crate::settings::{HarnessSettingsFile, ManagedSettingsFile, SetupScope, UserSettingsDirs};
use crate::tool_input::ToolCall;
use crate::transcript::HarnessEventParser;
use crate::turn::{AgentTurnState, UnreportedTurnEnd};
use crate::version::SupportedHarnessVersions;

macro_rules! harnesses {
    ($($variant:ident => $file:ident,)*) => {
        /// A program that runs coding agents.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Harness {
            $(#[doc = concat!("See `table/", stringify!($file), ".rs`.")] $variant,)*
            /// Any agent that a keeper drives through the Agent Client Protocol. It is in no list.
            Acp,
        }

        impl Harness {
            /// Every harness, in the order in which lists show them.
            pub const EVERY: &[Self] = &[$(Self::$variant,)*];

            /// Returns its row of the table.
            #[must_use]
            pub const fn row(self) -> &'static HarnessSpec {
                match self {
                    $(Self::$variant => &$file::ROW,)*
                    Self::Acp => &acp::ROW,
                }
            }
        }
    };
}

mod acp;
pub mod claude_code;
pub mod codex;
mod copilot;
mod cursor;
mod gemini;
mod inbox;
pub(crate) mod json_lines;
pub(crate) mod opencode;
mod pi;
mod qwen;
mod share_harness;
pub mod sibling_worktree;
mod vscode;
mod zed;

pub use claude_code::settings::is_api_key_declined;
pub use share_harness::ShareHarness;

harnesses! {
    ClaudeCode => claude_code,
    Codex => codex,
    Gemini => gemini,
    Opencode => opencode,
    Copilot => copilot,
    Pi => pi,
    Qwen => qwen,
    Cursor => cursor,
    Vscode => vscode,
    Zed => zed,
}

impl Harness {
    /// The harnesses whose settings list hooks in Claude Code's format.
    pub const ALL: [Self; 3] = [Self::ClaudeCode, Self::Codex, Self::Gemini];

    /// Returns its name on a command line.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.row().name
    }

    /// Returns the harness's display name.
    #[must_use]
    pub const fn title(self) -> &'static str {
        self.row().title
    }

    /// Finds a harness by its name or by its command, in any case.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        let is_named = |row: &HarnessSpec| {
            [row.name, row.command].iter().any(|known| known.eq_ignore_ascii_case(name))
        };
        Self::EVERY.iter().copied().find(|harness| is_named(harness.row()))
    }

    /// Finds a harness that also starts other harnesses' servers, by its name as an MCP client.
    #[must_use]
    pub fn of_mcp_client(name: &str) -> Option<Self> {
        let is_named = |harness: &Self| {
            harness.row().hooks.mcp_client.is_some_and(|own| name.starts_with(own))
        };
        Self::EVERY.iter().copied().find(is_named)
    }

    /// Lists its terminal windows in a folder. A script that was started in a terminal is none.
    pub(crate) fn window_processes(self, folder: &Path) -> Vec<ProcessIdentity> {
        let mut processes = ancestry::window_processes(self.row().command, folder);
        processes.retain(|process| !(self.row().hooks.is_script)(*process));
        processes
    }

    /// Whether it calls our hook.
    #[must_use]
    pub const fn has_hooks(self) -> bool {
        !self.row().hooks.events.is_empty()
    }

    /// Whether it runs our hook before a tool.
    #[must_use]
    pub fn has_hook_before_tool(self) -> bool {
        self.row().hooks.events.iter().any(|event| event.kind == HookEventTag::BeforeTool)
    }

    /// Whether its window can ask about a request in a form. On Windows, the daemon cannot tell who answers.
    #[must_use]
    pub fn has_form(self) -> bool {
        cfg!(unix) && self.row().hooks.events.iter().any(HookEventSpec::serves_form)
    }

    /// Whether it runs a script of the person's before each hook, by this process's variables.
    #[must_use]
    pub fn runs_persons_script(self) -> bool {
        cfg!(unix)
            && self
                .row()
                .hooks
                .script_variable
                .and_then(std::env::var_os)
                .is_some_and(|path| !path.is_empty())
    }

    /// Returns when its waiter can show a line without calling the model.
    #[must_use]
    pub fn line_timing(self) -> Option<LineTiming> {
        match self.row().wake? {
            WakeMethod::Plugin | WakeMethod::Extension { .. } => Some(LineTiming::Always),
            _ => self.row().hooks.block_prompt.map(|_| LineTiming::Idle),
        }
    }

    /// Whether the harness can run both in a terminal and headless. Only such harnesses support
    /// `--allow`, `--wake` and workers.
    #[must_use]
    pub const fn runs_unattended(self) -> bool {
        self.row().worker.is_some()
    }

    /// Returns its names for the events [`HookEventTag::Start`], [`HookEventTag::Prompt`], [`HookEventTag::Tool`] and
    /// [`HookEventTag::Stop`]. They are empty for a harness without hooks.
    #[must_use]
    pub const fn event_names(self) -> [&'static str; 4] {
        let mut names = [""; 4];
        let mut remaining_events = self.row().hooks.events;
        while let [earlier @ .., event] = remaining_events {
            match event.kind {
                HookEventTag::Start => names[0] = event.name,
                HookEventTag::Prompt => names[1] = event.name,
                HookEventTag::Tool => names[2] = event.name,
                HookEventTag::Stop => names[3] = event.name,
                _ => {}
            }
            remaining_events = earlier;
        }
        names
    }
}

/// The facts about one harness.
#[derive(Debug)]
pub struct HarnessSpec {
    /// Its name on a command line, and its agents' client kind.
    pub name: &'static str,
    /// The display name.
    pub title: &'static str,
    /// The command that starts it.
    pub command: &'static str,
    /// Returns the folder of the user's settings.
    pub folder: fn(&UserSettingsDirs) -> PathBuf,
    /// The environment variable that moves that folder.
    pub folder_variable: Option<&'static str>,
    /// Where an administrator's settings are.
    pub(crate) managed: Option<ManagedSettingsFile>,
    /// The versions that we support. An editor's are not checked, because none was tested.
    pub versions: Option<SupportedHarnessVersions>,
    /// Lists the files that hold its servers and hooks.
    pub targets: fn(&UserSettingsDirs, &SetupScope) -> Vec<HarnessSettingsFile>,
    /// The files of a project that make it run a command or change its permissions. A name that
    /// ends with a slash is a folder.
    pub project_settings: &'static [&'static str],
    /// The environment variables that it sets for its agent's commands.
    pub variables: &'static [&'static str],
    /// How it runs hooks.
    pub hooks: HarnessHookSpec,
    /// How mail starts a turn; `None` if nothing can.
    pub wake: Option<WakeMethod>,
    /// How it runs as a worker.
    pub worker: Option<WorkerCommand>,
}

/// How a harness runs hooks. Each flag marks a difference from the common case.
#[derive(Debug)]
pub struct HarnessHookSpec {
    /// The events that our hook handles.
    pub events: &'static [HookEventSpec],
    /// Whether the person must trust new hooks in the harness.
    pub needs_trust: bool,
    /// The name under which the window shows our hook, instead of its command.
    pub label: Option<&'static str>,
    /// Whether hooks run in Git Bash on Windows, and not in PowerShell.
    pub uses_git_bash: bool,
    /// Returns the command of a hook that does nothing, if text from its shell would make the harness ignore our JSON.
    pub(crate) empty_hook: fn(&Variables) -> Option<[String; 3]>,
    /// Whether that shell is the person's own, so that a refusal must not rely on JSON.
    pub(crate) uses_login_shell: bool,
    /// The variable that names a script of the person's, which runs before each hook and has the same effect.
    pub(crate) script_variable: Option<&'static str>,
    /// Corrects an event from the raw input, or drops it.
    pub(crate) refine: fn(HookEvent, &[u8]) -> Option<HookEvent>,
    /// Builds the output that adds text for the model.
    pub(crate) context: fn(&HookEvent, &str) -> Value,
    /// Whether the window shows an output's `systemMessage`.
    pub shows_lines: bool,
    /// Builds the output that keeps a prompt from the model, and shows a text in the window.
    pub(crate) block_prompt: Option<fn(&str) -> Value>,
    /// Builds the output that continues a turn, from a text for the model and lines for the window.
    pub(crate) hold: fn(&str, &str) -> Value,
    /// Builds the output that makes the harness ask the person about a tool call that is pre-approved.
    pub ask: Option<fn(&str) -> Value>,
    /// Builds the output that approves a call of our tools, for a harness that has no setting for
    /// that. It also gets the harness's process.
    pub allow: Option<fn(&ToolCall, ProcessIdentity) -> Option<Value>>,
    /// What the person must also do before mail can wake an agent, as the end of a sentence.
    pub wake_step: Option<&'static str>,
    /// Sends an idle harness a prompt, for [`WakeMethod::Server`] or an [`EmbeddedHarnessSupport`].
    pub(crate) start_turn: fn(&str) -> Option<()>,
    /// Builds the output that refuses a tool call, with a reason for the model.
    pub(crate) deny: fn(&str) -> Value,
    /// The tools that edit files.
    pub(crate) edit_tools: &'static [&'static str],
    /// The tools that run a shell line.
    pub(crate) shell_tools: &'static [&'static str],
    /// A permission prompt precedes the hook before a tool, so collisions are checked at the prompt too.
    pub(crate) prompts_first: bool,
    /// Whether a headless run would wait forever for the answer to an `ask` prompt.
    pub(crate) ask_needs_window: bool,
    /// Returns which of our tools a permission prompt is about, in a harness that may skip an `ask` prompt.
    /// Only such an event then proves that the person was asked.
    pub(crate) prompted_tool: Option<fn(&ToolCall) -> Option<&str>>,
    /// Returns a question for a call that the harness would run without the person, and must not.
    pub(crate) question_for: fn(&HookEvent) -> Option<&'static str>,
    /// When the window shows a permission prompt, relative to a hook that is waiting for the
    /// answer.
    pub(crate) dialog: Dialog,
    /// The longest time that a hook may wait for the person's answer, or for workers.
    pub(crate) max_wait_seconds: u32,
    /// Checks whether the window is showing a permission prompt, for harnesses that expose this.
    pub(crate) shows_dialog: Option<fn(&LoadedSessionFile) -> Option<bool>>,
    /// An allowed command may run outside its sandbox, and the prompt does not say so.
    pub(crate) allows_escape: bool,
    /// The maximum number of bytes that reach the model unchanged when a hook continues a turn.
    pub(crate) hold_bytes: usize,
    /// A turn may end although a hook continued it.
    pub(crate) may_ignore_hold: bool,
    /// A [`HookEventTag::Interrupt`] event follows every stop, so the agent is idle only then. Otherwise that
    /// event would seem to end a turn that mail had just started.
    pub(crate) reports_idle: bool,
    /// One server serves several conversations, each as a session of its own.
    pub(crate) shares_server: bool,
    /// Each conversation starts its own server, with its id in this variable. The server of a
    /// conversation that it replaces ends just afterwards.
    pub(crate) conversation_variable: Option<&'static str>,
    /// Whether the person has just replaced a conversation, so that its server is about to end.
    pub(crate) was_just_cleared: fn() -> bool,
    /// Tool calls do not identify their conversation, so the session's address moves to the
    /// conversation in which the person last sent a prompt.
    pub(crate) follows_prompts: bool,
    /// The text of an interrupted turn is sent along with the next prompt.
    pub(crate) keeps_interrupted_text: bool,
    /// The model runs tools inside a script, so only the transcript shows where one model request
    /// ends.
    pub(crate) runs_scripts: bool,
    /// In a headless run, the text of the conversation start hook becomes part of the prompt.
    pub(crate) start_joins_prompt: bool,
    /// Checks whether a harness process exits after one prompt. A waiter must not delay such a
    /// process.
    pub(crate) is_headless: fn(ProcessIdentity) -> bool,
    /// Checks whether neither a window nor an editor shows the process's conversation. Such a run
    /// must leave a window's address alone.
    pub(crate) is_script: fn(ProcessIdentity) -> bool,
    /// How an application, such as an editor, drives a process that counts as headless.
    pub(crate) embedding: Option<EmbeddedHarnessSupport>,
    /// The start of its name as an MCP client, if it also starts the servers in Claude Code's
    /// `.mcp.json`.
    pub(crate) mcp_client: Option<&'static str>,
    /// Detects that Esc or an error ended the running turn, for harnesses that raise no event for it.
    pub(crate) silent_end:
        Option<fn(&LoadedSessionFile, &AgentTurnState) -> Option<UnreportedTurnEnd>>,
    /// Reads the answer of a turn that mail started, for a harness that may skip that turn's stop hook.
    pub(crate) woken_answer: Option<WokenAnswerReader>,
}

/// Reads from a transcript the complete answer of a woken turn that began and ended within these times.
pub(crate) type WokenAnswerReader = fn(&Path, RangeInclusive<Ms>) -> Option<String>;

/// What a harness's process can do inside an application.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EmbeddedHarnessSupport {
    /// Checks whether an application drives the process.
    pub(crate) is_embedded: fn(ProcessIdentity) -> bool,
    /// Checks whether the application is asked about permission prompts while our hook runs.
    pub(crate) asks: fn(ProcessIdentity) -> bool,
    /// Checks whether our MCP server must wake the agent, with [`HarnessHookSpec::start_turn`].
    pub(crate) has_inbox: fn(ProcessIdentity) -> bool,
}

impl HarnessHookSpec {
    /// No events, and no differences.
    const NONE: Self = Self {
        events: &[],
        needs_trust: false,
        label: None,
        uses_git_bash: false,
        empty_hook: |_| None,
        uses_login_shell: false,
        script_variable: None,
        refine: |event, _| Some(event),
        context: |event, text| json!({"hookSpecificOutput": {"hookEventName": event.name, "additionalContext": text}}),
        shows_lines: true,
        block_prompt: None,
        hold: |text, lines| json!({"decision": "block", "reason": text, "systemMessage": lines}),
        ask: None,
        allow: None,
        wake_step: None,
        start_turn: |_| None,
        deny: |reason| {
            json!({"hookSpecificOutput": {
                "hookEventName": "PreToolUse", "permissionDecision": "deny", "permissionDecisionReason": reason,
            }})
        },
        edit_tools: &[],
        shell_tools: &[],
        prompts_first: false,
        ask_needs_window: false,
        prompted_tool: None,
        question_for: |_| None,
        dialog: Dialog::Meanwhile,
        max_wait_seconds: MOST_WAIT_SECONDS,
        shows_dialog: None,
        allows_escape: false,
        hold_bytes: note::long::BYTES,
        may_ignore_hold: false,
        reports_idle: false,
        shares_server: false,
        conversation_variable: None,
        was_just_cleared: || false,
        follows_prompts: false,
        keeps_interrupted_text: false,
        runs_scripts: false,
        start_joins_prompt: false,
        is_headless: |_| false,
        is_script: |_| false,
        embedding: None,
        mcp_client: None,
        silent_end: None,
        woken_answer: None,
    };
}

/// Whether a harness has no terminal on its standard input, or has the option for a single prompt.
fn lacks_input_or_has_prompt(host: ProcessIdentity) -> bool {
    !host.reads_terminal() || host.has_argument(&["-p", "--prompt"])
}

/// Whether an editor drives a harness through the Agent Client Protocol.
fn serves_editor(host: ProcessIdentity) -> bool {
    host.has_argument(&["--acp", "--experimental-acp"])
}

/// Builds Claude Code's output that asks the person about a tool call. Other harnesses copy its format.
fn ask_before_tool(question: &str) -> Value {
    json!({"hookSpecificOutput": {
        "hookEventName": "PreToolUse", "permissionDecision": "ask", "permissionDecisionReason": question,
    }})
}

/// An event that runs our hook.
#[derive(Clone, Copy, Debug)]
pub struct HookEventSpec {
    /// The harness's name for the event.
    pub name: &'static str,
    /// The event's meaning.
    pub kind: HookEventTag,
    /// Restricts the hook to some tools or notifications.
    pub matcher: Option<&'static str>,
    /// The hook's time limit, in the harness's unit.
    pub timeout: u32,
    /// Whether `--wake` also starts the waiter here.
    pub waits: bool,
}

impl HookEventSpec {
    const fn new(name: &'static str, kind: HookEventTag, timeout: u32) -> Self {
        Self { name, kind, matcher: None, timeout, waits: false }
    }

    /// Whether only the form needs this hook, so that it is set up only with `--wake`.
    pub(crate) const fn serves_form(&self) -> bool {
        matches!(
            self.kind,
            HookEventTag::FolderChanged | HookEventTag::FormAnswer | HookEventTag::FormTrigger
        )
    }

    const fn with_matcher(self, matcher: &'static str) -> Self {
        Self { matcher: Some(matcher), ..self }
    }

    const fn with_waiter(self) -> Self {
        Self { waits: true, ..self }
    }
}

/// The meaning of an event: the [`HookEventKind`](crate::input::HookEventKind) of the same name, without its details.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each variant is documented at `Moment`")]
pub enum HookEventTag {
    Start,
    Prompt,
    Tool,
    Batch,
    BeforeModel,
    BeforeTool,
    BeforeStop,
    Stop,
    Interrupt,
    End,
    Permission,
    FolderChanged,
    FormAnswer,
    /// The form's trigger file has changed. The harness calls our server, and not our hook.
    FormTrigger,
}

/// How the waiter, the process that wakes an idle agent, is started, and how it starts a turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WakeMethod {
    /// A background hook writes the prompt on standard error, and exits with status 2.
    Rewake,
    /// A background process spawned by our hook sends the prompt to Codex. Until the first hook has
    /// run, our MCP server sends it instead.
    Queue,
    /// A background command, which the model must start, prints the prompt.
    Background,
    /// Our plugin starts the waiter, and reads a JSON line from it.
    Plugin,
    /// Our extension starts one waiter for all turns, and sends each line that it prints as a prompt.
    Extension {
        /// Whether the extension runs in a child process of the harness.
        is_forked: bool,
    },
    /// Our MCP server waits, and sends the prompt with the mail in it, because no hook runs for it.
    Server {
        /// The environment variable that the harness sets if it accepts such prompts.
        inbox: &'static str,
        /// The variable with the first conversation's id. Its start hook may run before the server.
        conversation: &'static str,
    },
}

/// The command that runs a harness without a terminal, with its prompt on standard input.
#[derive(Debug)]
pub struct WorkerCommand {
    /// The arguments before the caller's.
    pub head: &'static [&'static str],
    /// The arguments that make it print JSON events.
    pub events: DefaultHarnessFlags,
    /// Reads one of those events.
    pub read: HarnessEventParser,
    /// The arguments that allow file edits in a worktree, and nothing else.
    pub edits: DefaultHarnessFlags,
    /// Returns the arguments that keep the person's own limits in force, and that hide the messaging
    /// home. The error says why the worker cannot be allowed to edit.
    pub confine: fn(&mut WorkerLaunchContext<'_>) -> Result<Vec<String>, String>,
    /// Whether the model can read the messaging home without asking, even when `confine` hides it.
    pub exposes_home: fn(&WorkerLaunchContext<'_>) -> bool,
    /// Reads the person's settings that change the run.
    pub review: fn(&WorkerLaunchContext<'_>) -> HarnessSettingsReview,
    /// An environment variable that a worker in a worktree needs, with its value.
    pub edits_variable: Option<(&'static str, &'static str)>,
    /// What it needs in a worktree beside the checkout.
    pub beside: sibling_worktree::SiblingWorktreeRules,
    /// Tells the person whether such a worker can run commands, and how to allow them.
    pub commands: &'static str,
    /// The argument before the id of a conversation to continue.
    pub resume: &'static str,
    /// The arguments after those two that open the conversation in the harness's own window.
    pub window: &'static [&'static str],
    /// The option that pre-approves our tools, and how it names each.
    pub allow: Option<(&'static str, PermissionRuleFn)>,
    /// The argument that makes the harness speak the Agent Client Protocol.
    pub acp: Option<&'static str>,
    /// The last arguments.
    pub tail: &'static [&'static str],
    /// How a prompt's `@word` is kept from attaching a file.
    pub mentions: FileMentionHandling,
}

/// How a worker's prompt is kept from attaching the file of an `@word`.
#[derive(Debug)]
pub enum FileMentionHandling {
    /// The harness attaches none.
    Ignored,
    /// Each `@` needs a backslash, which the model sees too.
    Escaped,
    /// The harness has an input format for exact text. If the caller's arguments rule it out, each `@` is escaped.
    ExactInput {
        /// The arguments that select it.
        flags: DefaultHarnessFlags,
        /// Returns the standard input for a task and its closing note.
        encode: fn(&str, &str) -> String,
    },
}

/// A worker that is about to start.
#[derive(Debug)]
pub struct WorkerLaunchContext<'a> {
    /// Where the harnesses keep their settings.
    pub places: &'a UserSettingsDirs,
    /// Its working folder.
    pub cwd: &'a Path,
    /// The caller's arguments for the harness.
    pub extra: Vec<OsString>,
    /// Whether we let it edit its folder.
    pub edits: bool,
    /// Whether it does a task that came through an offer.
    pub is_offered: bool,
    /// The path to deny it, which holds this device's keys.
    pub hidden: Option<&'a Path>,
    /// A private folder for files that the harness must read.
    pub state: &'a Path,
}

/// What a harness's own settings mean for a worker.
#[derive(Debug, Default)]
pub struct HarnessSettingsReview {
    /// The arguments to add.
    pub arguments: &'static [&'static str],
    /// Replaces [`WorkerCommand::commands`], and is said even if we allow no edits.
    pub commands: Option<&'static str>,
    /// A variable that the worker must not get, and the reason for the person.
    pub dropped_variable: Option<(&'static str, &'static str)>,
}

impl WorkerLaunchContext<'_> {
    /// Whether the caller's arguments choose no permissions.
    fn uses_default_permissions(&self, row: &HarnessSpec) -> bool {
        row.worker.as_ref().is_some_and(|worker| worker.edits.apply_to(&self.extra))
    }

    /// Lists the rules that match a harness's project settings, if we let the worker edit.
    fn settings_patterns(&self, row: &HarnessSpec) -> Vec<String> {
        let to_glob = |name: &&str| {
            if name.ends_with('/') { format!("{name}**") } else { (*name).to_owned() }
        };
        if !self.edits {
            return Vec::new();
        }
        // A `.git` file can point the harness's own git at settings that run a command.
        row.project_settings.iter().chain(&[".git"]).map(to_glob).collect()
    }
}

/// Returns a harness's permission rule for one of our tools.
type PermissionRuleFn = fn(&str) -> String;

/// Arguments that we add, unless the caller sets the same thing.
#[derive(Debug)]
pub struct DefaultHarnessFlags {
    /// The arguments.
    pub add: &'static [&'static str],
    /// The options and setting names that suppress `add` if the caller passes them.
    pub(crate) unless: &'static [&'static str],
}

impl DefaultHarnessFlags {
    /// Whether these flags should be added, because none of the caller's arguments overrides them.
    pub fn apply_to(&self, extra: &[OsString]) -> bool {
        let sets_option = |argument: &str, name: &str| {
            // A short option may be joined to its value.
            argument.split('=').take(2).any(|word| word == name)
                || (name.len() == 2 && argument.starts_with(name))
        };
        !extra
            .iter()
            .filter_map(|argument| argument.to_str())
            .any(|argument| self.unless.iter().any(|name| sets_option(argument, name)))
    }
}

/// How long the hook before a tool may run, in seconds. It ends itself far sooner, unless the system has stalled it.
const BEFORE_TOOL_SECONDS: u32 = 30;
/// How long a stop hook may run, in seconds. It waits up to 600 seconds for the agent's workers.
const STOP_SECONDS: u32 = 630;
/// How long the hook of a permission prompt may run, in seconds.
const PERMISSION_SECONDS: u32 = MOST_WAIT_SECONDS + 60;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_and_command_finds_its_own_row() {
        for &harness in Harness::EVERY {
            let row = harness.row();
            assert_eq!(Harness::parse(row.name), Some(harness));
            assert_eq!(Harness::parse(&row.command.to_uppercase()), Some(harness));
            assert_eq!(harness.event_names().contains(&""), !harness.has_hooks(), "{}", row.name);
        }
    }
}
