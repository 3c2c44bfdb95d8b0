//! The hooks of each harness: their events, and how they are written into a JSON file.
//!
//! Spec: §11

use messaging_harness::shell::Shell;
use serde_json::{Value, json};

use super::edit::{self, Refused};
use super::harness::{Harness, Want, is_ours};

/// An event that runs our hook.
#[derive(Clone, Copy, Debug)]
pub(super) struct Event {
    pub(super) name: &'static str,
    matcher: Option<&'static str>,
    /// In the harness's unit: milliseconds for Gemini CLI, otherwise seconds.
    timeout: u32,
    /// Whether `--wake` also starts the waiter here.
    pub(super) waits: bool,
    /// Whether a turn ends here, so that the hook waits for the agent's workers.
    pub(super) stops: bool,
}

/// One of our hooks in a file.
#[derive(Clone, Debug)]
pub(super) struct Found {
    /// Its position in the event's list.
    pub(super) group: usize,
    /// Its position in that group.
    pub(super) hook: usize,
    /// Whether its group holds nothing else.
    alone: bool,
    pub(super) matcher: Option<String>,
    pub(super) command: String,
    /// The command's program, without shell quotes.
    pub(super) program: String,
    /// The hook as it is written.
    pub(super) entry: Value,
}

/// The events on which a harness runs our hook.
pub(super) const fn events(harness: Harness) -> &'static [Event] {
    match harness {
        Harness::ClaudeCode => CLAUDE_CODE,
        Harness::Codex => CODEX,
        Harness::Gemini => GEMINI,
        Harness::Cursor => CURSOR,
        // OpenCode's plugin runs the hook itself.
        Harness::Opencode | Harness::Vscode | Harness::Zed => &[],
    }
}

/// Returns the file with exactly the wanted hooks of ours; with `None`, without any.
pub(super) fn set(text: &str, harness: Harness, want: Option<&Want>) -> Result<String, Refused> {
    let mut text = text.to_owned();
    if harness == Harness::Cursor
        && want.is_some_and(|want| want.hook.is_some())
        && edit::get(&text, &["version"])?.is_none()
    {
        text = edit::set(&text, &["version"], &json!(1))?;
    }
    for event in events(harness) {
        let at = ["hooks", event.name];
        let mut missing = want.map(|want| event.entries(harness, want)).unwrap_or_default();
        let mut stale = Vec::new();
        for found in find(&text, harness, event)? {
            let matches = event.matcher.is_none() || found.matcher.as_deref() == event.matcher;
            let same =
                |entry: &Value| matches && entry.get("command") == found.entry.get("command");
            match missing.iter().position(same) {
                Some(index) => drop(missing.remove(index)),
                None => stale.push(found),
            }
        }
        // From the end, so that the other positions stay valid.
        for found in stale.iter().rev() {
            let group = found.group.to_string();
            let inner = ["hooks", event.name, &group, "hooks"];
            text = match found.alone {
                true => edit::remove_item(&text, &at, found.group)?,
                false => edit::remove_item(&text, &inner, found.hook)?,
            };
        }
        for entry in missing {
            let item = match (harness, event.matcher) {
                (Harness::Cursor, _) => entry,
                (_, Some(matcher)) => json!({"matcher": matcher, "hooks": [entry]}),
                (_, None) => json!({"hooks": [entry]}),
            };
            text = edit::push(&text, &at, &item)?;
        }
    }
    Ok(text)
}

/// Lists our hooks on an event.
pub(super) fn find(text: &str, harness: Harness, event: &Event) -> Result<Vec<Found>, Refused> {
    let groups = edit::get(text, &["hooks", event.name])?;
    let mark = format!(" hook {}", harness.word());
    let mut all = Vec::new();
    for (group, item) in groups.iter().filter_map(Value::as_array).flatten().enumerate() {
        let entries = match item.get("hooks").and_then(Value::as_array) {
            Some(entries) => entries.as_slice(),
            // Cursor lists hooks without groups.
            None => std::slice::from_ref(item),
        };
        for (hook, entry) in entries.iter().enumerate() {
            let command = entry.get("command").and_then(Value::as_str).unwrap_or_default();
            let Some((program, _)) = command.split_once(&mark) else { continue };
            let program = Shell::program(program);
            if is_ours(&program) {
                all.push(Found {
                    group,
                    hook,
                    alone: entries.len() == 1,
                    matcher: item.get("matcher").and_then(Value::as_str).map(str::to_owned),
                    command: command.to_owned(),
                    program,
                    entry: entry.clone(),
                });
            }
        }
    }
    Ok(all)
}

impl Event {
    const fn new(name: &'static str, timeout: u32) -> Self {
        Self { name, matcher: None, timeout, waits: false, stops: false }
    }

    const fn stop(name: &'static str, timeout: u32) -> Self {
        Self { stops: true, ..Self::new(name, timeout) }
    }

    const fn matching(self, matcher: &'static str) -> Self {
        Self { matcher: Some(matcher), ..self }
    }

    const fn waiting(self) -> Self {
        Self { waits: true, ..self }
    }

    fn entries(&self, harness: Harness, want: &Want) -> Vec<Value> {
        let wait = if self.stops { WAIT_WORKERS } else { "" };
        let hook = want.hook_command().map(|command| command + wait).map(|command| match harness {
            Harness::Cursor => json!({"command": command, "timeout": self.timeout}),
            _ => json!({"type": "command", "command": command, "timeout": self.timeout}),
        });
        let waiter = want.waiter_command().filter(|_| self.waits).map(|command| {
            json!({"type": "command", "command": command, "asyncRewake": true, "timeout": WEEK})
        });
        hook.into_iter().chain(waiter).collect()
    }
}

/// What a stop hook's command ends with.
const WAIT_WORKERS: &str = " --wait-workers 600";
/// How long a harness lets that hook run, seconds.
const STOP: u32 = 630;
/// How long Claude Code lets a waiter run, seconds.
const WEEK: u32 = 604_800;

const CLAUDE_CODE: &[Event] = &[
    Event::new("SessionStart", 5).waiting(),
    Event::new("UserPromptSubmit", 5),
    Event::new("PostToolUse", 5),
    Event::new("PostToolUseFailure", 5),
    Event::new("PostToolBatch", 5),
    Event::stop("Stop", STOP).waiting(),
    Event::new("StopFailure", 5).waiting(),
    Event::new("Notification", 5).matching("idle_prompt").waiting(),
];

const CODEX: &[Event] = &[
    Event::new("SessionStart", 5),
    Event::new("UserPromptSubmit", 5),
    Event::new("PostToolUse", 5),
    Event::stop("Stop", STOP),
    // Codex warns about more than three seconds for these two.
    Event::new("Interrupt", 3),
    Event::new("SessionEnd", 3),
];

const GEMINI: &[Event] = &[
    Event::new("SessionStart", 5_000),
    Event::new("BeforeAgent", 5_000),
    Event::new("BeforeModel", 5_000),
    Event::new("BeforeTool", 5_000).matching("invoke_agent"),
    Event::new("AfterTool", 5_000),
    Event::stop("AfterAgent", STOP * 1_000),
];

const CURSOR: &[Event] = &[
    Event::new("sessionStart", 5),
    Event::new("beforeSubmitPrompt", 5),
    Event::new("postToolUse", 5),
    Event::new("postToolUseFailure", 5),
    Event::stop("stop", STOP),
];
