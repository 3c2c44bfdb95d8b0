//! Reads a record of Claude Code.
//! Spec: §11 "Answers"

use std::collections::{BTreeMap, VecDeque};

use memchr::memmem::{self, Finder};
use messaging_harness::note::is_own_work;
use messaging_harness::why_tool;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};

use super::{
    CommandRun, Lenient, OpenCall, ReaderState, TranscriptEvent, number_after, parse_record,
};
use crate::diff::DiffHunk;
use crate::edit::FileEdit;

/// Each record that begins an edit or a command, or that lists a command's edits, has one of these.
pub(super) const CALL_MARKERS: [&str; 2] = ["\"tool_use\"", "\"bashEditDiff\""];

type MessageContent = Lenient<IgnoredAny, ContentBlock>;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ClaudeRecord {
    r#type: String,
    subtype: String,
    timestamp: String,
    cwd: String,
    uuid: String,
    /// `Some(None)` in the first record, also in that of a conversation that was rewound to its start.
    #[serde(deserialize_with = "present")]
    parent_uuid: Option<Option<String>>,
    /// The record before a compaction.
    logical_parent_uuid: Option<String>,
    is_meta: bool,
    is_sidechain: bool,
    is_compact_summary: bool,
    is_api_error_message: bool,
    origin: Option<PromptOrigin>,
    content: Lenient,
    message: Lenient<ClaudeMessage>,
    attachment: Lenient<QueuedPrompt>,
    tool_use_result: Lenient<ResultDetails>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct PromptOrigin {
    kind: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ClaudeMessage {
    content: MessageContent,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ContentBlock {
    r#type: String,
    text: String,
    #[serde(alias = "tool_use_id")]
    id: String,
    name: String,
    input: Lenient<CallInput>,
    content: Lenient,
    is_error: bool,
}

/// Other tools use the same names for other things, so no member has a fixed type.
#[derive(Default, Deserialize)]
#[serde(default)]
struct CallInput {
    file_path: Lenient,
    notebook_path: Lenient,
    old_string: Lenient,
    new_string: Lenient,
    new_source: Lenient,
    content: Lenient,
    edits: Lenient<IgnoredAny, Lenient<CallInput>>,
    command: Lenient,
    plan: Lenient,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct QueuedPrompt {
    r#type: String,
    command_mode: Option<String>,
    origin: Option<PromptOrigin>,
    is_meta: bool,
    prompt: MessageContent,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ResultDetails {
    file_path: Lenient,
    structured_patch: Vec<PatchHunk>,
    #[serde(rename = "old_source")]
    old_source: Lenient,
    bash_edit_diff: Option<ShellEdits>,
    answers: Lenient<BTreeMap<String, Lenient>>,
    annotations: Lenient<BTreeMap<String, Lenient<AnswerNotes>>>,
    background_task_id: Option<String>,
    return_code_interpretation: Option<String>,
    interrupted: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AnswerNotes {
    notes: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ShellEdits {
    files: Vec<ShellEdit>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ShellEdit {
    file_path: String,
    hunks: Vec<PatchHunk>,
}

#[derive(Deserialize)]
struct PatchHunk {
    lines: Vec<String>,
}

/// The latest calls that a filter has skipped. A bulk rename names no file, so only its result shows that it matters.
pub(super) struct SkippedCalls {
    calls: VecDeque<Vec<u8>>,
    marker: Finder<'static>,
}

impl SkippedCalls {
    const KEPT: usize = 8;
    const MAX_BYTES: usize = 16 << 10;

    pub(super) fn new() -> Self {
        Self { calls: VecDeque::new(), marker: Finder::new(CALL_MARKERS[1]) }
    }

    pub(super) fn add(&mut self, line: &[u8]) {
        let oldest = if self.calls.len() >= Self::KEPT { self.calls.pop_front() } else { None };
        let mut copy = oldest.unwrap_or_default();
        copy.clear();
        copy.extend_from_slice(if line.len() <= Self::MAX_BYTES { line } else { &[] });
        self.calls.push_back(copy);
    }

    /// Reads the call of a result that lists a command's edits.
    pub(super) fn read_call_of(&self, result: &[u8], state: &mut ReaderState<'_>) -> Option<()> {
        const ID_MEMBER: &[u8] = b"\"tool_use_id\":";
        self.marker.find(result)?;
        let value = &result[memmem::find(result, ID_MEMBER)? + ID_MEMBER.len()..];
        let id = String::deserialize(&mut serde_json::Deserializer::from_slice(value)).ok()?;

        let quoted = format!("\"{id}\"");
        read(
            self.calls.iter().rfind(|call| memmem::find(call, quoted.as_bytes()).is_some())?,
            state,
        )
        .ok()
    }
}

pub(super) fn read(line: &[u8], state: &mut ReaderState<'_>) -> serde_json::Result<()> {
    let mut record: ClaudeRecord = parse_record(line)?;
    let id = std::mem::take(&mut record.uuid);
    match &record.parent_uuid {
        Some(Some(parent)) => state.turns.continue_after(parent),
        // A compaction also begins a new chain of records, but retracts nothing.
        Some(None) if record.subtype == "compact_boundary" => {
            state.turns.continue_after(record.logical_parent_uuid.as_deref().unwrap_or_default());
        }
        Some(None) if !record.is_sidechain => state.turns.restart(),
        _ => {}
    }

    if !record.is_meta && !record.is_compact_summary && !record.is_api_error_message {
        state.set_time(&record.timestamp);
        read_content(record, state);
    } else if record.is_meta && record.r#type == "user" {
        state.add_if_handoff(&record.message.object.unwrap_or_default().content.text);
    }
    if !id.is_empty() {
        state.turns.add_record(&id);
    }
    Ok(())
}

fn read_content(record: ClaudeRecord, state: &mut ReaderState<'_>) {
    let blocks = into_blocks(record.message.object.unwrap_or_default().content);
    match record.r#type.as_str() {
        "assistant" => {
            for block in blocks {
                match block.r#type.as_str() {
                    "text" if !record.is_sidechain => {
                        state.events.push(TranscriptEvent::Agent(block.text))
                    }
                    "tool_use" => read_call(block, &record.cwd, state),
                    _ => {}
                }
            }
        }
        "user" if blocks.iter().any(|block| block.r#type == "tool_result") => {
            let mut details = record.tool_use_result.object;
            for block in blocks {
                match block.r#type.as_str() {
                    "tool_result" => read_result(block, details.take().unwrap_or_default(), state),
                    // The person can add words to their approval of a call.
                    "text" if !record.is_sidechain => state.add_aside(&block.text),
                    _ => {}
                }
            }
        }
        "user" if !record.is_sidechain => read_prompt(record.origin, &join_texts(blocks), state),
        "attachment" => {
            if let Some(queued) = record.attachment.object
                && queued.is_typed()
                && !record.is_sidechain
            {
                state.add_aside(&join_texts(into_blocks(queued.prompt)));
            }
        }
        // Such a command can run while the agent works.
        "system" if record.subtype == "local_command" => {
            for event in super::prompt::parse(&record.content.text).events {
                if let TranscriptEvent::Person(line) = event {
                    state.events.push(TranscriptEvent::PersonsCommand(line));
                }
            }
        }
        _ => {}
    }
}

fn read_prompt(origin: Option<PromptOrigin>, text: &str, state: &mut ReaderState<'_>) {
    match origin.as_ref().map(|origin| origin.kind.as_str()) {
        None | Some("human") => state.add_prompt(text),
        Some("auto-continuation") => {
            let events = super::prompt::parse(text).events;
            if matches!(events.first(), Some(TranscriptEvent::AcceptedPlan(_))) {
                state.events.extend(events);
            }
        }
        // Our own wake-up arrives as such a notification too.
        Some("task-notification") if is_own_work(text) => {}
        // Somebody else began this work.
        Some(_) => state.turns.begin(),
    }
}

fn read_call(block: ContentBlock, folder: &str, state: &mut ReaderState<'_>) {
    let input = block.input.object.unwrap_or_default();
    let path = &input.file_path.text;
    let to_edit = |edit: &CallInput| {
        FileEdit::replacing_part(path, &edit.old_string.text, &edit.new_string.text)
    };
    let call = match block.name.as_str() {
        "Edit" => OpenCall::Edits(vec![to_edit(&input)]),
        "MultiEdit" => OpenCall::Edits(
            input.edits.items.iter().filter_map(|edit| edit.object.as_ref()).map(to_edit).collect(),
        ),
        "Write" => OpenCall::Edits(vec![FileEdit::writing(path, &input.content.text)]),
        "NotebookEdit" => OpenCall::NotebookCell(input.notebook_path.text, input.new_source.text),
        "Bash" | "PowerShell" => OpenCall::Command(CommandRun {
            text: input.command.text,
            folder: folder.to_owned(),
            started_at: Some(state.at),
            ..CommandRun::default()
        }),
        "AskUserQuestion" => OpenCall::Question(Vec::new()),
        "ExitPlanMode" => return state.events.push(TranscriptEvent::Plan(input.plan.text)),
        name if name.ends_with(why_tool::TOOL) => {
            return state.events.push(TranscriptEvent::WhyCall);
        }
        _ => return,
    };
    state.open_call(block.id, call);
}

fn read_result(block: ContentBlock, details: ResultDetails, state: &mut ReaderState<'_>) {
    let output = block.content.text;
    let has_failed_command = block.is_error && output.starts_with("Exit code ");
    match state.close_call(&block.id) {
        Some(OpenCall::Command(run)) if has_failed_command || !block.is_error => {
            state.events.push(TranscriptEvent::Command(finish_command(
                run,
                output,
                details,
                block.is_error,
            )));
        }
        _ if block.is_error => state.add_aside(rejection_feedback(&output).unwrap_or_default()),
        Some(OpenCall::Question(_)) => read_answers(details, state),
        Some(OpenCall::NotebookCell(path, source)) => {
            let edit = FileEdit::of_notebook_cell(&path, &details.old_source.text, &source);
            state.events.push(TranscriptEvent::Edit(edit));
        }
        // The patch has whole lines, and only those that changed. A call may have a part of a line, or a whole file.
        _ if !details.structured_patch.is_empty() => {
            let edit = to_edit(&details.file_path.text, &details.structured_patch);
            state.events.push(TranscriptEvent::Edit(edit));
        }
        Some(OpenCall::Edits(edits)) => {
            state.events.extend(edits.into_iter().map(TranscriptEvent::Edit))
        }
        Some(OpenCall::Command(_)) | None => {}
    }
}

fn finish_command(
    run: CommandRun,
    output: String,
    details: ResultDetails,
    is_error: bool,
) -> CommandRun {
    let is_unknown = details.interrupted
        || details.background_task_id.or(details.return_code_interpretation).is_some();
    let exit_status =
        if is_error { number_after(&output, "Exit code ") } else { (!is_unknown).then_some(0) };
    let files = details.bash_edit_diff.unwrap_or_default().files;
    let observed_edits = files.iter().map(|file| to_edit(&file.file_path, &file.hunks)).collect();
    CommandRun { exit_status, output, observed_edits, ..run }
}

fn read_answers(details: ResultDetails, state: &mut ReaderState<'_>) {
    let mut annotations = details.annotations.object.unwrap_or_default();
    for (question, answer) in details.answers.object.unwrap_or_default() {
        let notes =
            annotations.remove(&question).and_then(|notes| notes.object).unwrap_or_default();
        let mut words = vec![answer.text, notes.notes];
        words.dedup();
        state.events.extend([
            TranscriptEvent::Question(question),
            TranscriptEvent::Person(words.join("\n")),
        ]);
    }
}

fn to_edit(path: &str, hunks: &[PatchHunk]) -> FileEdit {
    let parse = |hunk: &PatchHunk| DiffHunk::parse_all(hunk.lines.iter().map(String::as_str));
    FileEdit::of_hunks(path, hunks.iter().flat_map(parse).collect())
}

/// Returns what the person said when they rejected a call.
fn rejection_feedback(output: &str) -> Option<&str> {
    let (_, feedback) =
        output.strip_prefix("The user doesn't want to proceed")?.split_once("the user said:\n")?;
    feedback.split("\n\nNote: The user's next message").next()
}

impl QueuedPrompt {
    fn is_typed(&self) -> bool {
        self.r#type == "queued_command"
            && !self.is_meta
            && self.command_mode.as_ref().is_none_or(|mode| mode == "prompt")
            && self.origin.as_ref().is_none_or(|origin| origin.kind == "human")
    }
}

fn into_blocks(content: MessageContent) -> Vec<ContentBlock> {
    if content.text.is_empty() {
        return content.items;
    }
    vec![ContentBlock { r#type: "text".to_owned(), text: content.text, ..ContentBlock::default() }]
}

/// An editor's context and the typed words can be separate blocks of one prompt.
fn join_texts(blocks: Vec<ContentBlock>) -> String {
    let texts = blocks.into_iter().filter(|block| block.r#type == "text").map(|block| block.text);
    texts.collect::<Vec<_>>().join("\n")
}

fn present<'de, D: Deserializer<'de>>(member: D) -> Result<Option<Option<String>>, D::Error> {
    Option::deserialize(member).map(Some)
}
