//! Reads Copilot CLI's events: the output of `--output-format json`, and a conversation's transcript.
//! Spec: §11 "Workers"

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::time::Duration;

use messaging_runtime::group;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::seat::Found;
use crate::tool_input::ToolInput;
use crate::transcript::{CallEnd, Transcript};
use crate::turn::{SilentEnd, Turn};

/// How much of a transcript's end is read.
const TAIL_BYTES: u64 = 256 << 10;
/// The longest wait for an event to reach the transcript, which is written every 100 ms or so.
const FLUSH: Duration = Duration::from_millis(400);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Line {
    /// Set in a subagent's events.
    agent_id: Option<IgnoredAny>,
    #[serde(flatten)]
    event: Event,
}

#[derive(Deserialize)]
#[serde(tag = "type", content = "data", rename_all_fields = "camelCase")]
enum Event {
    #[serde(rename = "assistant.message")]
    Message { content: String },
    #[serde(rename = "assistant.turn_start")]
    Request {},
    #[serde(rename = "tool.execution_start")]
    CallStart { tool_call_id: String, tool_name: String, arguments: Value },
    #[serde(rename = "tool.execution_complete")]
    CallEnd { tool_call_id: String, success: bool, error: Option<Failure> },
    #[serde(rename = "hook.start")]
    HookStart { hook_type: String, input: HookInput },
    #[serde(rename = "session.error")]
    Error { message: String },
    #[serde(rename = "abort", alias = "session.usage_checkpoint")]
    Idle {},
}

#[derive(Deserialize)]
struct HookInput {
    /// Milliseconds since 1970.
    timestamp: u64,
}

#[derive(Deserialize)]
struct Failure {
    code: Option<String>,
}

pub(super) fn read(line: &[u8], transcript: &mut Transcript) -> serde_json::Result<()> {
    let Line { agent_id, event } = serde_json::from_slice(line)?;
    match event {
        Event::Message { content } if agent_id.is_none() && !content.is_empty() => {
            transcript.say(&content);
        }
        Event::CallStart { tool_call_id, tool_name, arguments } => {
            transcript.begin_call(tool_call_id, &tool_name, &ToolInput::of(&arguments).detail());
        }
        Event::CallEnd { tool_call_id, success, error } => {
            let end = match error.and_then(|error| error.code).as_deref() {
                _ if success => CallEnd::Done,
                Some("denied") => CallEnd::Refused,
                _ => CallEnd::Failed,
            };
            transcript.end_call(&tool_call_id, end);
        }
        Event::Error { message } => transcript.error(&message),
        _ => {}
    }
    Ok(())
}

/// Lists the agent's last events, newest first.
fn newest(path: &Path) -> Vec<Event> {
    let mut tail = Vec::new();
    // A transcript that cannot be read has no events.
    let _ = File::open(path).and_then(|mut file| {
        file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(TAIL_BYTES)))?;
        file.take(TAIL_BYTES).read_to_end(&mut tail)
    });
    let lines = tail.rsplit(|byte| *byte == b'\n');
    let lines = lines.filter_map(|line| serde_json::from_slice::<Line>(line).ok());
    lines.filter(|line| line.agent_id.is_none()).map(|line| line.event).collect()
}

/// Returns the model's last answer, once the transcript has reached the stop with this RFC 3339 time.
pub(super) fn answer(path: &Path, time: &str) -> Option<String> {
    let is_this_stop = |event: &Event| {
        let Event::HookStart { hook_type, input: HookInput { timestamp: ms } } = event else {
            return false;
        };
        hook_type == "agentStop"
            && time.ends_with(&format!(":{:02}.{:03}Z", ms / 1_000 % 60, ms % 1_000))
    };
    let mut events = Vec::new();
    let has_stop = || {
        events = newest(path);
        events.iter().any(is_this_stop)
    };
    (path.parent()?.is_dir() && group::wait_until(FLUSH, has_stop)).then_some(())?;
    events.into_iter().find_map(|event| match event {
        Event::Message { content } => Some(content),
        _ => None,
    })
}

/// Says how a turn ended, once the transcript has come to rest after our last hook.
pub(super) fn silent_end(seat: &Found, turn: &Turn) -> Option<SilentEnd> {
    let (path, _) = turn.transcript()?;
    let changed = path.metadata().ok()?.modified().ok()?;
    let is_newer = seat.shown.metadata().ok()?.modified().ok()? < changed;
    (is_newer && changed.elapsed().ok()? > FLUSH).then_some(())?;

    let mut end = None;
    for event in newest(path) {
        match event {
            Event::Error { message } => return Some(SilentEnd::Failed(message)),
            Event::Idle {} => end = Some(SilentEnd::Interrupted),
            Event::Request {} | Event::HookStart { .. } => break,
            _ => {}
        }
    }
    end
}
