//! Finds the calls of a guarded turn that a harness answered without asking the hook.
//! Spec: §11 "Guarded turns"
//!
//! Claude Code and Qwen Code validate a call before they run hooks. For an edit, that tells the model whether its text is in
//! the file, so a series of guesses can read a password.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Seek as _, SeekFrom};
use std::path::Path;

use messaging_ipc::scalars::Str;
use serde::Deserialize;
use serde_json::Value;

use super::rules::{self, READ_TOOLS, is_in_word_list};
use crate::input::FinishedCall;
use crate::tool_input::ToolCall;

/// The tools whose validation searches a file for something that the model chose.
const MATCHING_TOOLS: &str = "Edit MultiEdit NotebookEdit edit notebook_edit replace";

impl FinishedCall {
    /// Whether its result says nothing about private files, although the hook did not judge it.
    pub(crate) fn is_harmless(
        &self,
        folder_member: Option<&str>,
        cwd: Option<&Path>,
        worktree: Option<&Path>,
    ) -> bool {
        let Some(call) = &self.call else { return false };
        if self.was_refused {
            is_in_word_list(&call.tool, READ_TOOLS) || names_only_public_paths(call, cwd, worktree)
        } else {
            rules::check_tool_call(call, folder_member, cwd, worktree).is_ok()
        }
    }
}

/// Whether a call can test a guess about a private file, even if it never runs.
pub(crate) fn confirms_guess(call: &ToolCall, cwd: Option<&Path>, worktree: Option<&Path>) -> bool {
    is_in_word_list(&call.tool, MATCHING_TOOLS) && !names_only_public_paths(call, cwd, worktree)
}

fn names_only_public_paths(call: &ToolCall, cwd: Option<&Path>, worktree: Option<&Path>) -> bool {
    let is_path =
        |name: &str| ["dir", "file", "path"].iter().any(|part| name.to_lowercase().contains(part));
    let is_public = |path: &Value| Some(rules::is_public_path(path.as_str()?, cwd?, worktree?));
    call.input.as_object().is_some_and(|members| {
        members.iter().all(|(name, value)| !is_path(name) || is_public(value) == Some(true))
    })
}

/// Lists the edits in Claude Code's or Qwen Code's transcript, from an offset. A batch that the person interrupts raises no event.
pub(crate) fn edits_in_transcript(path: &Path, from: u64) -> io::Result<Vec<FinishedCall>> {
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(from))?;

    let mut edits = Vec::new();
    let mut reader = BufReader::new(file);
    loop {
        let mut line = Vec::new();
        reader.read_until(b'\n', &mut line)?;
        // The harness may still be writing the last line.
        if !line.ends_with(b"\n") {
            return Ok(edits);
        }

        let line = String::from_utf8_lossy(&line);
        if MATCHING_TOOLS.split(' ').any(|tool| line.contains(&format!(r#""name":"{tool}""#))) {
            edits.extend(edits_in_line(&line));
        }
    }
}

/// Lists the ids of the conversations whose transcripts share a folder with this one.
pub(crate) fn conversations_beside(transcript: &Path) -> Vec<String> {
    let entries = transcript.parent().and_then(|folder| folder.read_dir().ok());
    let names = entries
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    names.filter_map(|name| Some(name.strip_suffix(".jsonl")?.to_owned())).collect()
}

fn edits_in_line(line: &str) -> Vec<FinishedCall> {
    #[derive(Deserialize)]
    struct RecordedCall {
        id: String,
        name: String,
        #[serde(alias = "args")]
        input: Value,
    }

    let Ok(record) = serde_json::from_str::<Value>(line) else {
        return vec![FinishedCall { id: line.to_owned(), ..FinishedCall::default() }];
    };
    let blocks =
        ["content", "parts"].into_iter().filter_map(|name| record["message"][name].as_array());
    blocks
        .flatten()
        .filter_map(|block| {
            RecordedCall::deserialize(block.get("functionCall").unwrap_or(block)).ok()
        })
        .filter(|call| is_in_word_list(&call.name, MATCHING_TOOLS))
        .map(|RecordedCall { id, name, input }| FinishedCall {
            id,
            call: Str::cut(&name).map(|tool| ToolCall { tool, input }),
            was_refused: true,
        })
        .collect()
}
