//! Reads the output of `codex exec --json`.
//! Spec: §11 "Workers"

use serde::Deserialize;

use crate::transcript::{CallEnd, Transcript};

#[derive(Deserialize)]
#[serde(tag = "type")]
enum Event {
    #[serde(rename = "thread.started")]
    ThreadStarted { thread_id: String },
    #[serde(rename = "item.started")]
    Started { item: Item },
    #[serde(rename = "item.completed")]
    Completed { item: Item },
    #[serde(rename = "turn.completed")]
    TurnCompleted { usage: Usage },
    #[serde(rename = "error")]
    Error { message: String },
}

#[derive(Deserialize)]
struct Item {
    id: String,
    status: Option<String>,
    #[serde(flatten)]
    content: Content,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Content {
    AgentMessage { text: String },
    CommandExecution { command: String },
    FileChange { changes: Vec<Change> },
    McpToolCall { tool: String },
    Error { message: String },
}

#[derive(Deserialize)]
struct Change {
    path: String,
}

#[derive(Deserialize)]
struct Usage {
    input_tokens: u64,
    output_tokens: u64,
}

pub(super) fn read(line: &[u8], transcript: &mut Transcript) -> serde_json::Result<()> {
    match serde_json::from_slice(line)? {
        // Hooks report this too, but only once the person has trusted them.
        Event::ThreadStarted { thread_id } => transcript.set_conversation(thread_id),
        Event::Started { item: Item { id, content, .. } } => match content {
            Content::CommandExecution { command } => transcript.begin_call(id, "shell", &command),
            Content::FileChange { changes } => {
                let paths = Vec::from_iter(changes.into_iter().map(|change| change.path));
                transcript.begin_call(id, "apply_patch", &paths.join(" "));
            }
            Content::McpToolCall { tool } => transcript.begin_call(id, &tool, ""),
            Content::AgentMessage { .. } | Content::Error { .. } => {}
        },
        Event::Completed { item } => match (item.content, item.status.as_deref()) {
            (Content::AgentMessage { text }, _) => transcript.say(&text),
            (Content::Error { message }, _) => transcript.error(&message),
            (_, Some("failed")) => transcript.end_call(&item.id, CallEnd::Failed),
            (_, Some("declined")) => transcript.end_call(&item.id, CallEnd::Refused),
            _ => transcript.end_call(&item.id, CallEnd::Done),
        },
        Event::TurnCompleted { usage } => {
            transcript.add_tokens(usage.input_tokens, usage.output_tokens)
        }
        Event::Error { message } => transcript.error(&message),
    }
    Ok(())
}
