//! Reads Copilot CLI's events: the output of `--output-format json`, and a conversation's transcript.
//! Spec: §11 "Workers"

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::time::Duration;

use messaging_runtime::group;
use messaging_runtime::log::diagnostics::LogFailure as _;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::session_file::LoadedSessionFile;
use crate::tool_input::ToolInput;
use crate::transcript::{ToolCallOutcome, WorkerTranscript};
use crate::turn::{AgentTurnState, UnreportedTurnEnd};

/// How much of a transcript's end is read.
const TAIL_BYTES: u64 = 256 << 10;
/// The longest wait for an event to reach the transcript, which is written every 100 ms or so.
const FLUSH: Duration = Duration::from_millis(400);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct CopilotEventLine {
    /// Set in a subagent's events.
    agent_id: Option<IgnoredAny>,
    #[serde(flatten)]
    event: CopilotEvent,
}

#[derive(Deserialize)]
#[serde(tag = "type", content = "data", rename_all_fields = "camelCase")]
enum CopilotEvent {
    #[serde(rename = "assistant.message")]
    Message { content: String },
    #[serde(rename = "assistant.turn_start")]
    Request {},
    #[serde(rename = "tool.execution_start")]
    CallStart { tool_call_id: String, tool_name: String, arguments: Value },
    #[serde(rename = "tool.execution_complete")]
    CallEnd { tool_call_id: String, success: bool, error: Option<CopilotError> },
    #[serde(rename = "hook.start")]
    HookStart { hook_type: String, input: CopilotHookInput },
    #[serde(rename = "session.error")]
    Error { message: String },
    #[serde(rename = "abort", alias = "session.usage_checkpoint")]
    Idle {},
}

#[derive(Deserialize)]
struct CopilotHookInput {
    /// Milliseconds since 1970.
    timestamp: u64,
}

#[derive(Deserialize)]
struct CopilotError {
    code: Option<String>,
}

pub(super) fn read(line: &[u8], transcript: &mut WorkerTranscript) -> serde_json::Result<()> {
    let CopilotEventLine { agent_id, event } = serde_json::from_slice(line)?;
    match event {
        CopilotEvent::Message { content } if agent_id.is_none() && !content.is_empty() => {
            transcript.record_message(&content);
        }
        CopilotEvent::CallStart { tool_call_id, tool_name, arguments } => {
            transcript.begin_call(tool_call_id, &tool_name, &ToolInput::of(&arguments).detail());
        }
        CopilotEvent::CallEnd { tool_call_id, success, error } => {
            let outcome = match error.and_then(|error| error.code).as_deref() {
                _ if success => ToolCallOutcome::Done,
                Some("denied") => ToolCallOutcome::Refused,
                _ => ToolCallOutcome::Failed,
            };
            transcript.end_call(&tool_call_id, outcome);
        }
        CopilotEvent::Error { message } => transcript.record_error(&message),
        _ => {}
    }
    Ok(())
}

/// Lists the agent's last events, newest first.
fn read_recent_events(path: &Path) -> Vec<CopilotEvent> {
    let mut tail = Vec::new();
    // A transcript that cannot be read has no events.
    let read_result = File::open(path).and_then(|mut file| {
        file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(TAIL_BYTES)))?;
        file.take(TAIL_BYTES).read_to_end(&mut tail)
    });
    read_result.ok_or_log("read the transcript");

    let lines = tail.rsplit(|byte| *byte == b'\n');
    let lines = lines.filter_map(|line| serde_json::from_slice::<CopilotEventLine>(line).ok());
    lines.filter(|line| line.agent_id.is_none()).map(|line| line.event).collect()
}

/// Returns the model's last answer, once the transcript has reached the stop with this RFC 3339 time.
pub(super) fn wait_for_answer(path: &Path, time: &str) -> Option<String> {
    let is_this_stop = |event: &CopilotEvent| {
        let CopilotEvent::HookStart { hook_type, input: CopilotHookInput { timestamp: ms } } =
            event
        else {
            return false;
        };
        hook_type == "agentStop"
            && time.ends_with(&format!(":{:02}.{:03}Z", ms / 1_000 % 60, ms % 1_000))
    };
    let mut events = Vec::new();
    let has_stop = || {
        events = read_recent_events(path);
        events.iter().any(is_this_stop)
    };
    (path.parent()?.is_dir() && group::wait_until(FLUSH, has_stop)).then_some(())?;
    events.into_iter().find_map(|event| match event {
        CopilotEvent::Message { content } => Some(content),
        _ => None,
    })
}

/// Says how a turn ended, once the transcript has come to rest after our last hook.
pub(super) fn detect_turn_end(
    session_file: &LoadedSessionFile,
    turn: &AgentTurnState,
) -> Option<UnreportedTurnEnd> {
    let (path, _) = turn.transcript()?;
    let modified_at = path.metadata().ok()?.modified().ok()?;
    let is_newer = session_file.shown.metadata().ok()?.modified().ok()? < modified_at;
    (is_newer && modified_at.elapsed().ok()? > FLUSH).then_some(())?;

    let mut turn_end = None;
    for event in read_recent_events(path) {
        match event {
            CopilotEvent::Error { message } => return Some(UnreportedTurnEnd::Failed(message)),
            CopilotEvent::Idle {} => turn_end = Some(UnreportedTurnEnd::Interrupted),
            CopilotEvent::Request {} | CopilotEvent::HookStart { .. } => break,
            _ => {}
        }
    }
    turn_end
}
