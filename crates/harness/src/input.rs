//! Parses a harness's input to a hook, and builds the hook's output.
//! Spec: §11 "Clients"
//!
//! Each harness defines its own formats, and they change. Input that is not understood yields no
//! event, and the hook then prints nothing.

use std::io;
use std::path::PathBuf;

use messaging_core::ids::PersonId;
use messaging_ipc::scalars::Str;
use serde::Deserialize;
use serde_json::Value;

pub use crate::table::Harness;
use crate::table::HookEventTag;
use crate::tool_input::ToolCall;
use crate::{approval, form, note};

impl Harness {
    /// Builds the output that adds text for the model.
    #[must_use]
    pub fn context_output(self, event: &HookEvent, text: &str) -> Value {
        (self.row().hooks.context)(event, text)
    }

    /// Builds the output that continues the turn with this text.
    #[must_use]
    pub fn hold_stop_output(self, text: &str) -> Value {
        (self.row().hooks.hold)(text, "")
    }

    /// Builds the output that adds a note, and shows its lines in the window.
    pub(crate) fn note_output(self, event: &HookEvent, text: &str, lines: &[String]) -> Value {
        let mut output = self.context_output(event, text);
        if self.row().hooks.shows_lines && !lines.is_empty() {
            output["systemMessage"] = lines.join("\n").into();
        }
        output
    }

    /// Parses a harness's input to a hook.
    pub(crate) fn parse_event(self, input: &[u8]) -> Result<HookEvent, HookInputError> {
        // Do not use the strict wire parser: tool results in the host's JSON can have any depth and
        // content.
        let raw: RawHookInput = serde_json::from_slice(input).map_err(HookInputError::Json)?;
        let conversation = [&raw.conversation_id, &raw.session_id, &raw.camel_session_id]
            .into_iter()
            .find_map(Option::as_deref)
            .filter(|id| (1..=256).contains(&id.len()))
            .ok_or(HookInputError::NoConversation)?;
        let hooks = &self.row().hooks;
        let known = hooks.events.iter().find(|event| event.name == raw.hook_event_name);
        let known_event = known.ok_or(HookInputError::UnknownEvent)?;
        let unused_event_error = || HookInputError::Unused(known_event.name);

        let is_subagents = raw.agent_id.is_some();
        let has_call = matches!(
            known_event.kind,
            HookEventTag::BeforeTool | HookEventTag::Tool | HookEventTag::Permission
        );
        // A subagent gets no mail, but its tool calls count as its parent's.
        let is_batch = known_event.kind == HookEventTag::Batch;
        if is_subagents && !has_call && !is_batch {
            return Err(unused_event_error());
        }
        let call = has_call.then(|| raw.parse_tool_call(input)).flatten();
        let batch = if is_batch { parse_batch(input) } else { Vec::new() };
        let kind = raw
            .event_kind(known_event.kind, call.as_ref(), &batch, input)
            .ok_or_else(unused_event_error)?;
        let event = HookEvent::new(conversation, known_event.name, kind);
        let event = HookEvent {
            call,
            batch,
            starts_empty: known_event.kind == HookEventTag::Start
                && matches!(raw.source.as_deref(), Some("startup" | "clear" | "new")),
            is_subagents,
            turn: raw.prompt_id.or(raw.turn_id),
            cwd: raw.cwd,
            is_scheduled: matches!(raw.source.as_deref(), Some("loop_wakeup" | "schedule_wakeup")),
            scheduled_prompts: raw
                .session_crons
                .into_iter()
                .flatten()
                .filter_map(|cron| cron.prompt)
                .collect(),
            permission_mode: raw.permission_mode,
            transcript: raw.transcript_path,
            peer: raw.guarded_peer,
            failure: (known_event.kind == HookEventTag::Interrupt)
                .then(|| turn_error_text(input))
                .flatten(),
            background: if known_event.kind == HookEventTag::Stop {
                background_command_ids(input)
            } else {
                Vec::new()
            },
            answer: raw.last_assistant_message.or(raw.prompt_response),
            ..event
        };
        (hooks.refine)(event, input).ok_or_else(unused_event_error)
    }
}

/// Why a hook ignores its input. Its text quotes nothing of that input.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HookInputError {
    #[error("cannot read standard input: {0}")]
    Unreadable(io::Error),
    #[error(
        "the input {} at line {}, column {}",
        if .0.is_data() { "has a missing or wrong member" } else { "is not valid JSON" },
        .0.line(),
        .0.column()
    )]
    Json(serde_json::Error),
    #[error("the input has no session id of 1 to 256 bytes")]
    NoConversation,
    #[error("hook_event_name is no event that we handle for this harness")]
    UnknownEvent,
    /// An event of this name that needs no action, such as a subagent's.
    #[error("this {0} event needs no action")]
    Unused(&'static str),
}

/// Returns the error of a turn that has failed, in the most detailed form that the input has.
fn turn_error_text(input: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct HookFailureInput {
        error: String,
        error_details: Option<String>,
        last_assistant_message: Option<String>,
    }

    let HookFailureInput { error, error_details, last_assistant_message } =
        serde_json::from_slice(input).ok()?;
    let texts = [error_details, last_assistant_message, Some(error)];
    texts.into_iter().flatten().find(|text| !text.trim().is_empty())
}

/// Reads the calls of a batch. An unreadable batch has none.
fn parse_batch(input: &[u8]) -> Vec<ToolCall> {
    #[derive(Default, Deserialize)]
    struct BatchHookInput {
        tool_calls: Vec<BatchCall>,
    }
    #[derive(Deserialize)]
    struct BatchCall {
        tool_name: String,
        #[serde(default)]
        tool_input: Value,
    }

    let BatchHookInput { tool_calls } = serde_json::from_slice(input).unwrap_or_default();
    let to_call = |call: BatchCall| {
        Some(ToolCall { tool: Str::cut(&call.tool_name)?, input: call.tool_input })
    };
    tool_calls.into_iter().filter_map(to_call).collect()
}

/// Lists the ids of the background commands that run at the end of a turn.
fn background_command_ids(input: &[u8]) -> Vec<String> {
    #[derive(Default, Deserialize)]
    struct StopHookInput {
        background_tasks: Vec<HookBackgroundTask>,
    }
    #[derive(Deserialize)]
    struct HookBackgroundTask {
        id: String,
        status: String,
    }

    let StopHookInput { background_tasks } = serde_json::from_slice(input).unwrap_or_default();
    background_tasks
        .into_iter()
        .filter(|task| task.status == "running")
        .map(|task| task.id)
        .collect()
}

/// The input members that the hook uses. All others are skipped.
#[derive(Deserialize)]
struct RawHookInput {
    session_id: Option<String>,
    #[serde(rename = "sessionId")]
    camel_session_id: Option<String>,
    conversation_id: Option<String>,
    hook_event_name: String,
    prompt_id: Option<String>,
    turn_id: Option<String>,
    cwd: Option<PathBuf>,
    transcript_path: Option<PathBuf>,
    source: Option<String>,
    permission_mode: Option<String>,
    prompt: Option<String>,
    last_assistant_message: Option<String>,
    prompt_response: Option<String>,
    tool_name: Option<String>,
    stop_hook_active: Option<bool>,
    agent_id: Option<Value>,
    guarded_peer: Option<PersonId>,
    session_crons: Option<Vec<RawSchedule>>,
}

#[derive(Deserialize)]
struct RawSchedule {
    prompt: Option<String>,
}

impl RawHookInput {
    fn parse_tool_call(&self, input: &[u8]) -> Option<ToolCall> {
        /// Parsed separately, so that a tool input of any depth cannot make the event unreadable.
        #[derive(Default, Deserialize)]
        struct RawHookToolInput {
            tool_input: Value,
        }
        let RawHookToolInput { tool_input } = serde_json::from_slice(input).unwrap_or_default();
        Some(ToolCall { tool: Str::cut(self.tool_name.as_deref()?)?, input: tool_input })
    }

    fn event_kind(
        &self,
        kind: HookEventTag,
        call: Option<&ToolCall>,
        batch: &[ToolCall],
        input: &[u8],
    ) -> Option<HookEventKind> {
        Some(match kind {
            HookEventTag::Start => HookEventKind::Start {
                afresh: self.source.as_deref().is_none_or(|source| source == "startup"),
            },
            HookEventTag::Prompt => HookEventKind::Prompt(self.prompt.clone().unwrap_or_default()),
            HookEventTag::Tool => HookEventKind::Tool {
                ours: self.tool_name.as_deref().is_some_and(is_messaging_tool),
            },
            HookEventTag::Batch => HookEventKind::Batch {
                ours: !batch.is_empty() && batch.iter().all(|call| is_messaging_tool(&call.tool)),
            },
            HookEventTag::BeforeModel => HookEventKind::BeforeModel,
            HookEventTag::BeforeTool => {
                let call = call.filter(|call| is_messaging_tool(&call.tool));
                HookEventKind::BeforeTool {
                    question: call.and_then(|call| approval::file_access_question(&call.input)),
                }
            }
            HookEventTag::Permission => HookEventKind::Permission { can_answer: true },
            HookEventTag::BeforeStop => HookEventKind::BeforeStop,
            HookEventTag::Stop => {
                HookEventKind::Stop { going_on: self.stop_hook_active.unwrap_or(true) }
            }
            HookEventTag::Interrupt => HookEventKind::Interrupt,
            HookEventTag::End => HookEventKind::End,
            HookEventTag::FolderChanged => HookEventKind::FolderChanged,
            HookEventTag::FormAnswer => HookEventKind::FormAnswer(form::PageAnswer::decode(
                &serde_json::from_slice(input).ok()?,
            )?),
            HookEventTag::FormTrigger => return None,
        })
    }
}

/// One invocation of a hook.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HookEvent {
    /// The harness's id of the conversation.
    pub conversation: String,
    /// Whether that id is certain. If not, it counts only while no hook has reported one.
    pub names_conversation: bool,
    /// The harness's name for the event.
    pub name: &'static str,
    /// The event's meaning.
    pub kind: HookEventKind,
    /// Whether the harness passes this event's text on to the model.
    pub takes_text: bool,
    /// Whether the harness can read the hook's JSON.
    pub takes_json: bool,
    /// The harness's id of the turn.
    pub turn: Option<String>,
    /// The conversation's working directory.
    pub cwd: Option<PathBuf>,
    /// The harness's name for the way in which it approves calls.
    pub permission_mode: Option<String>,
    /// The file in which the harness records the conversation.
    pub transcript: Option<PathBuf>,
    /// The person whose message this turn handles, if it is a separate turn for a guarded sender.
    pub peer: Option<PersonId>,
    /// The model's last answer, at the end of a turn.
    pub answer: Option<String>,
    /// Whether this stop is noticed only after the harness has become idle, so that it cannot be held.
    pub is_late: bool,
    /// The error that ended the turn.
    pub failure: Option<String>,
    /// The harness's ids of the background commands that still run at the end of a turn.
    pub background: Vec<String>,
    /// The hash of the summary that a compaction left in the model's request.
    pub summary: Option<String>,
    /// The tool call that the event is about.
    pub call: Option<ToolCall>,
    /// The calls of a batch.
    pub batch: Vec<ToolCall>,
    /// Whether a conversation starts without the text of an earlier one.
    pub starts_empty: bool,
    /// Whether the event that ends the call will report the same tool and input.
    pub names_call: bool,
    /// Whether a subagent makes the call.
    pub is_subagents: bool,
    /// Whether the call failed.
    pub has_failed: bool,
    /// Whether the harness says that a timer submitted the prompt.
    pub is_scheduled: bool,
    /// The prompts that timers will submit.
    pub scheduled_prompts: Vec<String>,
    /// Whether a script sent the prompt, in a harness whose process does not show that.
    pub is_script: Option<bool>,
}

impl HookEvent {
    /// Creates an event that accepts text and has no further details.
    #[must_use]
    pub fn new(conversation: &str, name: &'static str, kind: HookEventKind) -> Self {
        Self {
            conversation: conversation.to_owned(),
            names_conversation: true,
            name,
            kind,
            takes_text: true,
            takes_json: true,
            turn: None,
            cwd: None,
            permission_mode: None,
            transcript: None,
            peer: None,
            answer: None,
            is_late: false,
            failure: None,
            background: Vec::new(),
            summary: None,
            call: None,
            batch: Vec::new(),
            starts_empty: false,
            names_call: true,
            is_subagents: false,
            has_failed: false,
            is_scheduled: false,
            scheduled_prompts: Vec::new(),
            is_script: None,
        }
    }
}

/// A point in an agent's work at which a hook runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HookEventKind {
    /// A conversation starts, either new or continued by the same process.
    Start {
        /// Whether this is a fresh startup.
        afresh: bool,
    },
    /// A prompt was sent.
    Prompt(String),
    /// A tool was used.
    Tool {
        /// Whether it was one of our tools, whose results already include the news.
        ours: bool,
    },
    /// A turn ends.
    Stop {
        /// Whether the agent is already continuing because a hook blocked an earlier stop.
        going_on: bool,
    },
    /// All tools of one model response have run, and the next request follows.
    Batch {
        /// Whether all of them were ours.
        ours: bool,
    },
    /// A request is about to be sent to the model.
    BeforeModel,
    /// A subagent starts, and its events will look like the main agent's.
    SubagentStart,
    /// Such a subagent has returned.
    SubagentEnd,
    /// A turn was stopped or failed, and the agent is idle.
    Interrupt,
    /// The agent has changed its folder, and the harness forgets which files it was asked to watch.
    FolderChanged,
    /// The person has answered a page of our form.
    FormAnswer(form::PageAnswer),
    /// The conversation is closed.
    End,
    /// A turn may be about to end, and the harness asks whether the hook would block that.
    BeforeStop,
    /// A tool is about to run.
    BeforeTool {
        /// The question that the person must be asked first, if the tool is one of ours and uses
        /// files.
        question: Option<String>,
    },
    /// The harness is about to ask the person whether a tool may run.
    Permission {
        /// Whether the hook's output can answer the permission prompt.
        can_answer: bool,
    },
}

impl HookEventKind {
    /// Whether it is a waiter's prompt that only brings the person a line.
    pub(crate) fn is_line_prompt(&self) -> bool {
        matches!(self, Self::Prompt(prompt) if note::is_window_prompt(prompt))
    }

    /// Whether a person sent the prompt. A harness's own prompts start with a tag or are empty, and
    /// ours contain a fixed text. Only a paste or an editor's context may come before a person's words.
    #[must_use]
    pub fn is_human_prompt(&self) -> bool {
        let Self::Prompt(text) = self else { return false };
        let mut rest = text.trim_start();
        let mut has_paste = false;
        while let Some((name, after)) = split_persons_element(rest) {
            has_paste |= name == PASTE_TAG;
            rest = after.trim_start();
        }

        let mut characters = rest.chars();
        let has_words = match characters.next() {
            None => has_paste,
            Some('<') => !characters.next().is_some_and(|c| c.is_ascii_alphabetic()),
            Some(_) => true,
        };
        has_words && !note::is_program_prompt(text) && !note::is_program_prompt(rest)
    }
}

const PASTE_TAG: &str = "pasted_content";
/// The elements in which an editor describes what the person has open.
const EDITOR_TAGS: [&str; 4] =
    ["ide_opened_file", "ide_selection", "ide_diagnostics", "in-app-browser-context"];

/// Returns the name of a paste's or an editor's element at the start of a text, and what follows that element.
fn split_persons_element(text: &str) -> Option<(&str, &str)> {
    let name = text.strip_prefix('<')?.split([' ', '>']).next()?;
    if name != PASTE_TAG && !EDITOR_TAGS.contains(&name) {
        return None;
    }
    let (_, closing_tag) = text.split_once(&format!("</{name}"))?;
    Some((name, closing_tag.split_once('>')?.1))
}

/// Whether `name` is one of our eight tools, with any server prefix.
pub(crate) fn is_messaging_tool(name: &str) -> bool {
    const TOOLS: &[&str] =
        &["contacts", "inbox", "read", "search", "send", "task_cancel", "task_update", "tasks"];
    name.rsplit_once("messaging_").is_some_and(|(_, tool)| TOOLS.contains(&tool))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_paste_or_an_editors_context_may_come_before_a_persons_words() {
        let element = |name: &str| format!("<{name} id=\"1\">a <b>log</b>\n</{name} id=\"1\">\n");
        let is_human = |prompt: String| HookEventKind::Prompt(prompt).is_human_prompt();
        let harnesses_tags = ["task-notification", "channel", "pasted_contents", "ide_other"];

        for first in [PASTE_TAG].into_iter().chain(EDITOR_TAGS) {
            let start = element(first);
            assert!(is_human(format!("{start}Send this to Ada")), "{first}");
            assert!(is_human(format!("{start}{}Look", element(PASTE_TAG))), "{first}");
            assert_eq!(is_human(start.clone()), first == PASTE_TAG);
            assert!(!is_human(format!("<{first}>never closed")), "{first}");
            assert!(!is_human(format!("{start}{}", note::NUDGE)), "{first}");
            for other in harnesses_tags.map(element) {
                assert!(!is_human(format!("{start}{other}Go on")), "{first}, {other}");
                assert!(!is_human(format!("{other}{start}Go on")), "{first}, {other}");
            }
        }
    }

    #[test]
    fn every_fixture_is_read_as_it_is_meant() {
        let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures");
        let mut count = 0;

        for harness in Harness::ALL.into_iter().chain([Harness::Cursor]) {
            for file in std::fs::read_dir(folder.join(harness.name())).unwrap() {
                let path = file.unwrap().path();
                let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
                let read = harness.parse_event(&std::fs::read(&path).unwrap()).ok();
                let (event, variant) = name.split_once('-').unwrap_or((&name, ""));
                let kind = read.as_ref().map(|event| &event.kind);

                let fits = match (event, variant) {
                    ("start", "startup") => kind == Some(&HookEventKind::Start { afresh: true }),
                    ("start", _) => kind == Some(&HookEventKind::Start { afresh: false }),
                    ("prompt", "pushed") => kind.is_some_and(|kind| !kind.is_human_prompt()),
                    ("prompt", _) => kind.is_some_and(HookEventKind::is_human_prompt),
                    ("tool", "ours") => kind == Some(&HookEventKind::Tool { ours: true }),
                    ("tool", "failed") if harness == Harness::Gemini => {
                        read.as_ref().is_some_and(|event| !event.takes_text)
                    }
                    ("batch", _) => kind == Some(&HookEventKind::Batch { ours: false }),
                    ("interrupt", _) => kind == Some(&HookEventKind::Interrupt),
                    ("tool", _) => kind == Some(&HookEventKind::Tool { ours: false }),
                    ("stop", "again") => kind == Some(&HookEventKind::Stop { going_on: true }),
                    ("stop", _) => kind == Some(&HookEventKind::Stop { going_on: false }),
                    ("other", "subagent") => read.as_ref().is_some_and(|event| event.is_subagents),
                    ("other", _) => kind.is_none(),
                    _ => false,
                };
                assert!(fits, "{}: {read:?}", path.display());
                count += 1;
            }
        }

        assert!(count >= 36, "{count}");
    }

    #[test]
    fn unrecognised_hook_input_yields_no_event() {
        for bad in [
            "",
            "null",
            "[]",
            "7",
            "{",
            r#"{"session_id":1,"hook_event_name":"Stop"}"#,
            r#"{"session_id":"s"}"#,
            r#"{"hook_event_name":"Stop"}"#,
            r#"{"session_id":"s","hook_event_name":"Later"}"#,
            r#"{"session_id":"","hook_event_name":"Stop"}"#,
            r#"{"session_id":"s","hook_event_name":"UserPromptSubmit","prompt":{"text":"x"}}"#,
            r#"{"session_id":"s","hook_event_name":"Stop","agent_id":"a1"}"#,
        ] {
            for harness in Harness::ALL {
                assert_eq!(harness.parse_event(bad.as_bytes()).ok(), None, "{bad}");
            }
        }
        let deep = format!(
            r#"{{"session_id":"s","hook_event_name":"PostToolUse","tool_response":{}{}}}"#,
            "[".repeat(5_000),
            "]".repeat(5_000)
        );
        // Input that is too deep is not understood either, and must not crash.
        let _ = Harness::ClaudeCode.parse_event(deep.as_bytes());
    }

    #[test]
    fn a_stop_that_does_not_say_whether_it_goes_on_counts_as_going_on() {
        let input = br#"{"session_id":"s","hook_event_name":"Stop"}"#;
        let event = Harness::ClaudeCode.parse_event(input).unwrap();
        assert_eq!(event.kind, HookEventKind::Stop { going_on: true });
        let event = Harness::Opencode.parse_event(input).unwrap();
        assert!(!event.takes_text, "an older plugin drops the text of a held stop");
    }

    #[test]
    fn our_tools_are_known_under_any_prefix() {
        for name in ["mcp__messaging__messaging_inbox", "messaging_read", "mcp_x_messaging_tasks"] {
            assert!(is_messaging_tool(name), "{name}");
        }
        for name in ["Read", "mcp__messaging__other", "messaging_", "messaging_readme"] {
            assert!(!is_messaging_tool(name), "{name}");
        }
    }
}
