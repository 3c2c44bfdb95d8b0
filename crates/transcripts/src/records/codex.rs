//! Reads a record of Codex. Messages with the role `user` are dropped unless they are a handoff, because they also carry `AGENTS.md`.
//! Spec: §11 "Answers"

use std::collections::BTreeMap;

use messaging_core::time::Ms;
use messaging_harness::why_tool;
use percent_encoding::percent_decode_str;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::{
    CommandRun, CopiedHistory, Lenient, OpenCall, ReaderState, TranscriptEvent, number_after,
    parse_record,
};
use crate::diff::DiffHunk;
use crate::edit::FileEdit;

/// Each record that begins or describes an edit or a command has one of these.
pub(super) const CALL_MARKERS: [&str; 3] = ["_call\"", "\"changes\"", "\"CommandExecution\""];

#[derive(Deserialize)]
struct CodexRecord {
    r#type: String,
    timestamp: String,
    ordinal: Option<u64>,
    payload: CodexItem,
}

/// An event, an item, or a call's arguments.
#[derive(Default, Deserialize)]
#[serde(default)]
struct CodexItem {
    r#type: String,
    id: Option<String>,
    call_id: Option<String>,
    item: Option<Box<CodexItem>>,
    role: Lenient,
    name: Lenient,
    tool: Lenient,
    invocation: Lenient<Box<CodexItem>>,
    status: Lenient,
    source: Lenient,
    text: Lenient,
    message: Lenient,
    content: Lenient<IgnoredAny, Lenient<CodexItem>>,
    input: Lenient,
    arguments: Lenient,
    #[serde(alias = "aggregated_output")]
    output: Lenient,
    changes: BTreeMap<String, CodexFileChange>,
    #[serde(alias = "cmd")]
    command: Lenient<IgnoredAny, String>,
    #[serde(alias = "workdir")]
    cwd: Lenient,
    exit_code: Option<i64>,
    started_at_ms: Option<Ms>,
    questions: Option<Vec<AskedQuestion>>,
    answers: BTreeMap<String, ChosenAnswers>,
    num_turns: usize,
    goal: Option<ThreadGoal>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct CodexFileChange {
    r#type: String,
    content: String,
    unified_diff: String,
    move_path: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AskedQuestion {
    question: String,
}

#[derive(Deserialize)]
struct ChosenAnswers {
    answers: Vec<String>,
}

#[derive(Deserialize)]
struct ThreadGoal {
    objective: String,
}

pub(super) fn read(line: &[u8], state: &mut ReaderState<'_>) -> serde_json::Result<()> {
    let CodexRecord { r#type, timestamp, ordinal, mut payload } = parse_record(line)?;
    state.set_time(&timestamp);
    let is_copied = match state.copied {
        CopiedHistory::None => false,
        CopiedHistory::BeforeOrdinal(first) => ordinal.is_some_and(|ordinal| ordinal < first),
        CopiedHistory::Until(end) => state.at <= end,
    };

    match (r#type.as_str(), payload.r#type.as_str()) {
        _ if is_copied => {}
        ("event_msg", "task_started") => state.awaits_request = Some(true),
        ("event_msg", "thread_rolled_back") => state.turns.rewind(payload.num_turns),
        ("event_msg", "thread_goal_updated") => read_goal(payload.goal, state),
        ("event_msg", "item_completed") => {
            let item = *payload.item.take().unwrap_or_default();
            read_item(CodexItem { started_at_ms: payload.started_at_ms, ..item }, state);
        }
        ("event_msg", _) => read_item(payload, state),
        ("response_item", "message") if payload.role.text == "user" => {
            let first = payload.content.items.into_iter().find_map(|part| part.object);
            state.add_if_handoff(&first.unwrap_or_default().text.text);
        }
        ("response_item", "function_call" | "custom_tool_call") => read_call(payload, state),
        ("response_item", "function_call_output" | "custom_tool_call_output") => {
            read_result(payload, state);
        }
        _ => {}
    }
    Ok(())
}

/// Codex repeats the goal whenever its status or its cost changes.
fn read_goal(goal: Option<ThreadGoal>, state: &mut ReaderState<'_>) {
    if let Some(ThreadGoal { objective }) = goal
        && objective != state.goal
    {
        state.add_prompt(&format!("/goal {objective}"));
        state.goal = objective;
    }
}

/// Reads an item, or the event that older versions wrote for it.
fn read_item(mut item: CodexItem, state: &mut ReaderState<'_>) {
    let id = item.call_id.take().or(item.id.take()).unwrap_or_default();
    match item.r#type.as_str() {
        "UserMessage" | "user_message" => {
            if state.awaits_request == Some(false) {
                state.add_aside(&item.into_text());
            } else {
                state.add_prompt(&item.into_text());
                state.awaits_request = state.awaits_request.map(|_| false);
            }
        }
        "AgentMessage" if item.questions.is_some() => {
            state.events.push(TranscriptEvent::Question(item.into_text()));
        }
        "AgentMessage" | "agent_message" => {
            state.events.push(TranscriptEvent::Agent(item.into_text()))
        }
        "McpToolCall" | "mcp_tool_call_end" if item.calls_why() => {
            state.events.push(TranscriptEvent::WhyCall)
        }
        "Plan" => state.events.push(TranscriptEvent::Plan(item.into_text())),
        "FileChange" | "patch_apply_end" if item.status.text == "completed" => {
            let edits = item.changes.iter().map(|(path, change)| change.to_edit(path));
            state.events.extend(edits.map(TranscriptEvent::Edit));
            state.close_call(&id);
        }
        "CommandExecution" | "exec_command_end" if item.source.text == "user_shell" => {
            state
                .events
                .push(TranscriptEvent::PersonsCommand(format!("!{}", item.into_run().text)));
        }
        "CommandExecution" if item.status.text != "declined" => {
            state.events.push(TranscriptEvent::Command(item.into_run()));
            state.close_call(&id);
        }
        _ => {}
    }
}

fn read_call(item: CodexItem, state: &mut ReaderState<'_>) {
    let input = item.input.text + &item.arguments.text;
    let arguments = serde_json::from_str::<CodexItem>(&input).ok();
    let call = match (item.name.text.as_str(), arguments) {
        ("apply_patch", arguments) => OpenCall::Edits(FileEdit::parse_codex_patch(
            &arguments.map_or(input, |arguments| arguments.input.text),
        )),
        ("exec_command" | "shell" | "shell_command", Some(arguments)) => {
            OpenCall::Command(CommandRun { started_at: Some(state.at), ..arguments.into_run() })
        }
        ("request_user_input", arguments) => {
            let questions = arguments.and_then(|arguments| arguments.questions).unwrap_or_default();
            OpenCall::Question(questions.into_iter().map(|asked| asked.question).collect())
        }
        _ => return,
    };
    state.open_call(item.call_id.unwrap_or_default(), call);
}

fn read_result(item: CodexItem, state: &mut ReaderState<'_>) {
    let output = item.output.text;
    match state.close_call(&item.call_id.unwrap_or_default()) {
        Some(OpenCall::Edits(edits)) if output.contains("Success. Updated") => {
            state.events.extend(edits.into_iter().map(TranscriptEvent::Edit));
        }
        Some(OpenCall::Command(run)) => {
            let header = output.split("\nOutput:").next().unwrap_or_default();
            let labels = ["\nProcess exited with code ", "\"exit_code\":", "Exit code: "];
            let exit_status = labels.iter().find_map(|label| number_after(header, label));
            state.events.push(TranscriptEvent::Command(CommandRun { exit_status, output, ..run }));
        }
        Some(OpenCall::Question(questions)) => {
            let answers = serde_json::from_str::<CodexItem>(&output).unwrap_or_default().answers;
            let answers: Vec<_> = answers.into_values().flat_map(|chosen| chosen.answers).collect();
            let words = answers.join("; ").replace("user_note: ", "");
            state.events.extend([
                TranscriptEvent::Question(questions.join("\n")),
                TranscriptEvent::Person(words),
            ]);
        }
        Some(OpenCall::Edits(_) | OpenCall::NotebookCell(..)) | None => {}
    }
}

impl CodexItem {
    fn calls_why(&self) -> bool {
        self.invocation.object.as_deref().unwrap_or(self).tool.text == why_tool::TOOL
    }

    fn into_text(self) -> String {
        let parts = self.content.items.into_iter().filter_map(|part| part.object);
        let texts = parts
            .filter(|part| part.r#type.eq_ignore_ascii_case("text"))
            .map(|part| part.text.text);
        texts
            .chain([self.text.text, self.message.text])
            .filter(|text| !text.is_empty())
            .collect::<Vec<_>>()
            .join("\n")
    }

    fn into_run(self) -> CommandRun {
        let text = match &self.command.items[..] {
            [] => self.command.text,
            [_, flag, script] if ["-lc", "-c", "-Command"].contains(&flag.as_str()) => {
                script.clone()
            }
            words => words.join(" "),
        };
        let folder =
            match self.cwd.text.strip_prefix(if cfg!(windows) { "file:///" } else { "file://" }) {
                Some(path) => percent_decode_str(path).decode_utf8_lossy().into_owned(),
                None => self.cwd.text,
            };
        CommandRun {
            text,
            folder,
            started_at: self.started_at_ms,
            exit_status: self.exit_code,
            output: self.output.text,
            observed_edits: Vec::new(),
        }
    }
}

impl CodexFileChange {
    fn to_edit(&self, path: &str) -> FileEdit {
        match self.r#type.as_str() {
            "add" => FileEdit::writing(path, &self.content),
            "delete" => FileEdit::of_hunks(path, vec![DiffHunk::replacing(&self.content, "")]),
            _ => FileEdit::of_hunks(
                self.move_path.as_deref().unwrap_or(path),
                DiffHunk::parse_all(self.unified_diff.lines()),
            ),
        }
    }
}
