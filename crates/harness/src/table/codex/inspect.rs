//! Reads Codex's transcript and inspects its processes, to get information that its hook events
//! lack.
//! Spec: §11 "After-tool delivery"

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use messaging_runtime::ancestry::ProcessIdentity;
use serde::Deserialize;

use crate::table::{Harness, json_lines};
use crate::turn::{AgentTurnState, UnreportedTurnEnd};

/// One line of a transcript.
#[derive(Deserialize)]
struct CodexTranscriptLine {
    r#type: String,
    payload: CodexTranscriptPayload,
}

#[derive(Deserialize)]
struct CodexTranscriptPayload {
    r#type: Option<String>,
    source: Option<serde_json::Value>,
    error: Option<serde_json::Value>,
}

/// Whether the model was called again since the transcript was `length` bytes long. The evidence is
/// a tool output followed by a new tool call. Hook events cannot show this, because a single script
/// from the model raises many of them.
pub(crate) fn was_model_called_since(transcript: &Path, length: u64) -> bool {
    let items = json_lines::read::<CodexTranscriptLine>(transcript, length).into_iter().flatten();
    let mut kinds =
        items.filter(|line| line.r#type == "response_item").filter_map(|line| line.payload.r#type);
    kinds.any(|kind| kind.ends_with("_call_output")) && kinds.any(|kind| kind.ends_with("_call"))
}

/// Returns the error that has ended the running turn. Codex runs no hook for it.
pub(crate) fn turn_failure(turn: &AgentTurnState) -> Option<UnreportedTurnEnd> {
    /// The most bytes that follow the end of a turn.
    const TAIL_BYTES: u64 = 65_536;
    let (transcript, began) = turn.transcript()?;
    let start_offset = began.max(transcript.metadata().ok()?.len().saturating_sub(TAIL_BYTES));

    let turn_end_lines = json_lines::read::<CodexTranscriptLine>(transcript, start_offset)?
        .filter(|line| line.payload.r#type.as_deref() == Some("task_complete"));
    let error = turn_end_lines.last()?.payload.error?;
    Some(UnreportedTurnEnd::Failed(error["message"].as_str().unwrap_or("unknown error").to_owned()))
}

/// Whether the conversation is a run of `codex exec`.
pub(crate) fn is_headless(transcript: &Path) -> bool {
    let first_line =
        json_lines::read::<CodexTranscriptLine>(transcript, 0).and_then(|mut lines| lines.next());
    first_line.and_then(|line| line.payload.source).is_some_and(|source| source == "exec")
}

/// How many terminal windows show the conversations that `host` runs in `cwd`.
///
/// The count is needed because Codex reports `/new` exactly like a second window, and does not end
/// a conversation until a minute after its window has left it.
pub(crate) fn count_windows(host: ProcessIdentity, cwd: &Path) -> usize {
    // Without the shared background server, the `host` process is itself the only window.
    if host.reads_terminal() { 1 } else { Harness::Codex.window_processes(cwd).len() }
}

pub(super) fn home() -> Option<PathBuf> {
    std::env::var_os("CODEX_HOME")
        .map(PathBuf::from)
        .or_else(|| Some(std::env::home_dir()?.join(".codex")))
}

/// Whether a conversation was last started or resumed before this time.
pub(crate) fn was_loaded_before(conversation: &str, time: SystemTime) -> bool {
    load_times().get(conversation).is_some_and(|loaded_at| *loaded_at < time)
}

/// Returns when each open conversation was started or resumed. No hook runs then, but Codex creates its lock file anew.
pub(super) fn load_times() -> BTreeMap<String, SystemTime> {
    let entries = home().and_then(|home| home.join("thread-writer-locks").read_dir().ok());
    let load_time = |entry: std::fs::DirEntry| {
        let id = entry.file_name().to_str()?.strip_suffix(".lock")?.to_owned();
        Some((id, entry.metadata().ok()?.modified().ok()?))
    };
    entries.into_iter().flatten().flatten().filter_map(load_time).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn transcript(kinds: &[&str]) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        let line =
            |kind| format!("{{\"type\":\"response_item\",\"payload\":{{\"type\":\"{kind}\"}}}}\n");
        std::fs::write(file.path(), kinds.iter().map(line).collect::<String>()).unwrap();
        file
    }

    #[test]
    fn only_a_tool_call_after_a_tool_output_proves_a_new_model_request() {
        let call = "custom_tool_call";
        let output = "custom_tool_call_output";
        for (kinds, proves) in [
            (&["message", output, call][..], true),
            (&["function_call_output", "reasoning", "function_call"], true),
            (&["message", output], false),
            (&[call, "message", output], false),
            (&[], false),
        ] {
            assert_eq!(was_model_called_since(transcript(kinds).path(), 0), proves, "{kinds:?}");
        }
        assert!(
            !was_model_called_since(transcript(&[output, call]).path(), 5),
            "the output was before"
        );
        assert!(!was_model_called_since(Path::new("/nonexistent"), 0));
    }
}
