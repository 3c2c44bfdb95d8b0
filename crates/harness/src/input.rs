//! What a harness tells a hook, and how a hook answers: one table for each harness.
//! Spec: §11 "Clients"
//!
//! The shapes are the harnesses' own and move. Whatever is not understood is no event, and then the hook says nothing.

use std::path::PathBuf;

use messaging_core::ids::PersonId;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::note;

/// A program that runs coding agents and calls hooks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harness {
    /// Claude Code.
    ClaudeCode,
    /// Codex.
    Codex,
    /// Gemini CLI.
    Gemini,
    /// OpenCode, through our plugin.
    Opencode,
    /// Cursor.
    Cursor,
}

impl Harness {
    /// The harnesses whose settings list hooks in Claude Code's format.
    pub const ALL: [Self; 3] = [Self::ClaudeCode, Self::Codex, Self::Gemini];

    /// Its name on a command line.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::ClaudeCode => "claude-code",
            Self::Codex => "codex",
            Self::Gemini => "gemini",
            Self::Opencode => "opencode",
            Self::Cursor => "cursor",
        }
    }

    /// The harness of a name.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        let mut all = Self::ALL.into_iter().chain([Self::Opencode, Self::Cursor]);
        all.find(|harness| harness.name() == name)
    }

    /// The four events that hooks need, in the harness's own words: a session begins, a prompt is
    /// sent, a tool was used, a turn ends.
    #[must_use]
    pub const fn events(self) -> [&'static str; 4] {
        match self {
            Self::ClaudeCode | Self::Codex | Self::Opencode => {
                ["SessionStart", "UserPromptSubmit", "PostToolUse", "Stop"]
            }
            Self::Gemini => ["SessionStart", "BeforeAgent", "AfterTool", "AfterAgent"],
            Self::Cursor => ["sessionStart", "beforeSubmitPrompt", "postToolUse", "stop"],
        }
    }

    /// The further events that hooks understand.
    const fn more_events(self) -> &'static [&'static str] {
        match self {
            Self::ClaudeCode => {
                &["PostToolUseFailure", "PostToolBatch", "StopFailure", "Notification"]
            }
            Self::Codex => &["Interrupt", "SessionEnd"],
            Self::Gemini => &["BeforeModel", "BeforeTool"],
            Self::Opencode => &["BeforeModel", "BeforeStop", "Interrupt", "SessionEnd"],
            Self::Cursor => &["postToolUseFailure"],
        }
    }

    /// Whether one server serves several conversations, each as a session of its own.
    pub(crate) const fn shares_server(self) -> bool {
        matches!(self, Self::Codex | Self::Opencode)
    }

    /// Text that the model reads beside what the event is about.
    #[must_use]
    pub fn context(self, event: &Event, text: &str) -> Value {
        if self == Self::Cursor {
            return json!({"additional_context": text});
        }
        json!({"hookSpecificOutput": {"hookEventName": event.name, "additionalContext": text}})
    }

    /// Lets the agent go on, with this text.
    #[must_use]
    pub fn hold(self, text: &str) -> Value {
        let decision = match self {
            Self::ClaudeCode | Self::Codex | Self::Opencode => "block",
            Self::Gemini => "deny",
            Self::Cursor => return json!({"followup_message": text}),
        };
        json!({"decision": decision, "reason": text})
    }

    /// Reads what a harness writes to a hook; `None` for what is no event that a hook answers.
    #[must_use]
    pub fn read(self, input: &[u8]) -> Option<Event> {
        // It is the host's own JSON and not the wire's: its tools' results are as deep and as odd as they like.
        let raw: Raw = serde_json::from_slice(input).ok()?;
        let conversation = match self {
            Self::Cursor => raw.conversation_id.as_deref()?,
            _ => raw.session_id.as_deref()?,
        };
        // A subagent is not who the mail is for.
        if !(1..=256).contains(&conversation.len()) || raw.agent_id.is_some() {
            return None;
        }
        let mut known = self.events().into_iter().chain(self.more_events().iter().copied());
        let name = known.find(|event| *event == raw.hook_event_name)?;
        let drops_text = match (self, name) {
            (Self::Gemini, "SessionStart") => raw.source.as_deref() == Some("clear"),
            (Self::Gemini, "AfterTool") => has_error(input),
            (Self::Cursor, "beforeSubmitPrompt" | "postToolUseFailure") => true,
            // The plugin sends this member only when it can continue the turn.
            (Self::Opencode, "Stop") => raw.stop_hook_active.is_none(),
            _ => false,
        };
        let event = Event::new(conversation, name, raw.moment(self, name)?);
        Some(Event {
            takes_text: !drops_text,
            turn: raw.prompt_id.or(raw.turn_id),
            cwd: raw.cwd,
            transcript: raw.transcript_path,
            peer: raw.guarded_peer,
            answer: raw.last_assistant_message.or(raw.prompt_response),
            ..event
        })
    }
}

/// The members that are looked at. Everything else is skipped unread.
#[derive(Deserialize)]
struct Raw {
    session_id: Option<String>,
    conversation_id: Option<String>,
    hook_event_name: String,
    prompt_id: Option<String>,
    turn_id: Option<String>,
    cwd: Option<PathBuf>,
    transcript_path: Option<PathBuf>,
    source: Option<String>,
    prompt: Option<String>,
    last_assistant_message: Option<String>,
    prompt_response: Option<String>,
    tool_name: Option<String>,
    tool_calls: Option<Vec<RawCall>>,
    notification_type: Option<String>,
    stop_hook_active: Option<bool>,
    status: Option<String>,
    loop_count: Option<u64>,
    agent_id: Option<IgnoredAny>,
    guarded_peer: Option<PersonId>,
}

#[derive(Deserialize)]
struct RawCall {
    tool_name: String,
}

impl Raw {
    fn moment(&self, harness: Harness, name: &str) -> Option<Moment> {
        let tool = self.tool_name.as_deref().unwrap_or_default();
        let is_subagent = harness == Harness::Gemini && tool == "invoke_agent";
        Some(match name {
            "SessionStart" | "sessionStart" => {
                Moment::Start { afresh: self.source.as_deref().is_none_or(|it| it == "startup") }
            }
            "UserPromptSubmit" | "BeforeAgent" | "beforeSubmitPrompt" => {
                Moment::Prompt(self.prompt.clone().unwrap_or_default())
            }
            "BeforeTool" if is_subagent => Moment::SubagentStart,
            "AfterTool" if is_subagent => Moment::SubagentEnd,
            "PostToolUse" | "PostToolUseFailure" | "AfterTool" | "postToolUse"
            | "postToolUseFailure" => Moment::Tool { ours: is_ours(tool) },
            "PostToolBatch" => {
                let calls = self.tool_calls.as_ref()?;
                Moment::Batch { ours: calls.iter().all(|call| is_ours(&call.tool_name)) }
            }
            "BeforeModel" => Moment::BeforeModel,
            "BeforeStop" => Moment::BeforeStop,
            "Stop" | "AfterAgent" => {
                Moment::Stop { going_on: self.stop_hook_active.unwrap_or(true) }
            }
            "stop" if self.status.as_deref() == Some("completed") => {
                Moment::Stop { going_on: self.loop_count != Some(0) }
            }
            "stop" | "Interrupt" | "StopFailure" => Moment::Interrupt,
            // Claude Code has no event for Esc. This one follows a minute later.
            "Notification" if self.notification_type.as_deref() == Some("idle_prompt") => {
                Moment::Interrupt
            }
            "SessionEnd" => Moment::End,
            _ => return None,
        })
    }
}

/// Whether Gemini CLI reports a failed tool, or a result of an unknown shape.
fn has_error(input: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct After {
        tool_response: Response,
    }
    #[derive(Deserialize)]
    struct Response {
        error: Option<IgnoredAny>,
    }
    !serde_json::from_slice(input).is_ok_and(|after: After| after.tool_response.error.is_none())
}

/// One call of a hook.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The harness's id of the conversation.
    pub conversation: String,
    /// The event, in the harness's words.
    pub name: &'static str,
    /// What it means.
    pub moment: Moment,
    /// Whether the harness passes this event's text on to the model.
    pub takes_text: bool,
    /// The harness's id of the turn.
    pub turn: Option<String>,
    /// The conversation's working directory.
    pub cwd: Option<PathBuf>,
    /// The file in which the harness records the conversation.
    pub transcript: Option<PathBuf>,
    /// The person whose guarded peer turn this event belongs to.
    pub peer: Option<PersonId>,
    /// The model's last answer, at the end of a turn.
    pub answer: Option<String>,
}

impl Event {
    /// An event that takes text, with no further details.
    #[must_use]
    pub fn new(conversation: &str, name: &'static str, moment: Moment) -> Self {
        Self {
            conversation: conversation.to_owned(),
            name,
            moment,
            takes_text: true,
            turn: None,
            cwd: None,
            transcript: None,
            peer: None,
            answer: None,
        }
    }
}

/// A moment of an agent's work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Moment {
    /// A conversation begins: afresh, or one that the same process goes on with in another way.
    Start {
        /// Whether nothing was before.
        afresh: bool,
    },
    /// A prompt was sent.
    Prompt(String),
    /// A tool was used.
    Tool {
        /// Whether it was one of ours, whose results say themselves what is new.
        ours: bool,
    },
    /// A turn ends.
    Stop {
        /// Whether the agent goes on already because a hook said so.
        going_on: bool,
    },
    /// All tools of one model response have run, and the next request follows.
    Batch {
        /// Whether all of them were ours.
        ours: bool,
    },
    /// A request is about to be sent to the model.
    BeforeModel,
    /// A subagent starts whose events are not marked as its own.
    SubagentStart,
    /// Such a subagent has returned.
    SubagentEnd,
    /// A turn was stopped or failed, and the agent is idle.
    Interrupt,
    /// The conversation is closed.
    End,
    /// A turn may be about to end, and the harness asks whether a stop would be held.
    BeforeStop,
}

impl Moment {
    /// Whether a person sent the prompt. A harness's own prompts begin with a tag or are empty, and
    /// ours hold a fixed text. A person who begins with a tag only fails to reset the loop budget.
    #[must_use]
    pub fn is_persons(&self) -> bool {
        let Self::Prompt(text) = self else { return false };
        let mut letters = text.trim_start().chars();
        match letters.next() {
            None => false,
            Some('<') if letters.next().is_some_and(|c| c.is_ascii_alphabetic()) => false,
            Some(_) => !note::is_in(text),
        }
    }
}

/// Whether a tool of this name is one of the eight, under whatever prefix its server has.
fn is_ours(name: &str) -> bool {
    const TOOLS: &[&str] =
        &["contacts", "inbox", "read", "search", "send", "task_cancel", "task_update", "tasks"];
    name.rsplit_once("messaging_").is_some_and(|(_, tool)| TOOLS.contains(&tool))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fixture_is_read_as_it_is_meant() {
        let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures");
        let mut count = 0;
        for harness in Harness::ALL.into_iter().chain([Harness::Cursor]) {
            for file in std::fs::read_dir(folder.join(harness.name())).unwrap() {
                let path = file.unwrap().path();
                let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
                let read = harness.read(&std::fs::read(&path).unwrap());
                let (event, variant) = name.split_once('-').unwrap_or((&name, ""));
                let moment = read.as_ref().map(|event| &event.moment);
                let fits = match (event, variant) {
                    ("start", "startup") => moment == Some(&Moment::Start { afresh: true }),
                    ("start", _) => moment == Some(&Moment::Start { afresh: false }),
                    ("prompt", "pushed") => moment.is_some_and(|it| !it.is_persons()),
                    ("prompt", _) => moment.is_some_and(Moment::is_persons),
                    ("tool", "ours") => moment == Some(&Moment::Tool { ours: true }),
                    ("tool", "failed") if harness == Harness::Gemini => {
                        read.as_ref().is_some_and(|event| !event.takes_text)
                    }
                    ("batch", _) => moment == Some(&Moment::Batch { ours: false }),
                    ("interrupt", _) => moment == Some(&Moment::Interrupt),
                    ("tool", _) => moment == Some(&Moment::Tool { ours: false }),
                    ("stop", "again") => moment == Some(&Moment::Stop { going_on: true }),
                    ("stop", _) => moment == Some(&Moment::Stop { going_on: false }),
                    ("other", _) => moment.is_none(),
                    _ => false,
                };
                assert!(fits, "{}: {read:?}", path.display());
                count += 1;
            }
        }
        assert!(count >= 36, "{count}");
    }

    #[test]
    fn what_is_not_understood_is_no_event() {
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
            r#"{"session_id":"s","hook_event_name":"PostToolUse","agent_id":"a1","tool_name":"Read"}"#,
        ] {
            for harness in Harness::ALL {
                assert_eq!(harness.read(bad.as_bytes()), None, "{bad}");
            }
        }
        let deep = format!(
            r#"{{"session_id":"s","hook_event_name":"PostToolUse","tool_response":{}{}}}"#,
            "[".repeat(5_000),
            "]".repeat(5_000)
        );
        // Too deep is not understood either, and nothing else happens.
        let _ = Harness::ClaudeCode.read(deep.as_bytes());
    }

    #[test]
    fn a_stop_that_does_not_say_whether_it_goes_on_counts_as_going_on() {
        let input = br#"{"session_id":"s","hook_event_name":"Stop"}"#;
        let event = Harness::ClaudeCode.read(input).unwrap();
        assert_eq!(event.moment, Moment::Stop { going_on: true });
        let event = Harness::Opencode.read(input).unwrap();
        assert!(!event.takes_text, "an older plugin drops the text of a held stop");
    }

    #[test]
    fn our_tools_are_known_under_any_prefix() {
        for name in ["mcp__messaging__messaging_inbox", "messaging_read", "mcp_x_messaging_tasks"] {
            assert!(is_ours(name), "{name}");
        }
        for name in ["Read", "mcp__messaging__other", "messaging_", "messaging_readme"] {
            assert!(!is_ours(name), "{name}");
        }
    }
}
