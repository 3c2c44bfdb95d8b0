//! Collects a worker's output, log and observed facts from its two streams.
//! Spec: §11 "Workers"

mod event_line;
pub mod log;
mod tail;

use std::collections::BTreeMap;
use std::io::{self, BufReader, Read};
use std::sync::{Mutex, MutexGuard, PoisonError};

use messaging_core::peer_text::one_line;
use messaging_core::secrets;
use messaging_ipc::shapes::Observed;

use log::{WorkerLogWriter, WorkerOutputStream};
use tail::StreamTailBuffer;

/// The maximum number of pending tool calls that are tracked.
const OPEN_CALLS: usize = 1_000;

/// Reads one line of a harness's JSON output. An error skips the line.
pub type HarnessEventParser = fn(&[u8], &mut WorkerTranscript) -> serde_json::Result<()>;

/// How a tool call ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ToolCallOutcome {
    /// It succeeded.
    Done,
    /// It ran, and failed.
    Failed,
    /// It was not permitted.
    Refused,
}

/// A worker's output, in bounded memory.
#[derive(Debug, Default)]
pub struct WorkerTranscript {
    /// A command's standard output, or a model's text.
    pub output: StreamTailBuffer,
    /// Standard error.
    pub errors: StreamTailBuffer,
    /// The worker's log file.
    pub log: WorkerLogWriter,
    /// What its tool calls and git show.
    pub observed: Observed,
    /// Whether the model's last request failed, for a harness that exits with status 0 even then.
    pub has_failed: bool,
    /// The harness's id of the conversation.
    pub conversation: Option<String>,
    /// Set for an ACP agent that cannot load a conversation.
    pub is_unresumable: bool,
    /// The description of each running tool call, by its id.
    calls: BTreeMap<String, String>,
}

impl WorkerTranscript {
    /// Records the first id of the conversation, unless a harness could take it for an option.
    pub(crate) fn set_conversation(&mut self, id: String) {
        if id.starts_with(char::is_alphanumeric) && id.len() <= 256 {
            self.conversation.get_or_insert(id);
        }
    }

    /// Records a message of the model as its answer so far.
    pub(crate) fn record_message(&mut self, text: &str) {
        self.set_answer(text);
        self.log_line(text);
    }

    /// Appends to the model's answer, for harnesses that do not mark which message is the last.
    pub fn append_to_message(&mut self, text: &str) {
        // Push it in pieces, because the log and the tail each copy what they are given.
        for piece in text.as_bytes().chunks(65_536) {
            self.push(WorkerOutputStream::Output, piece);
        }
    }

    /// Replaces the answer.
    pub fn set_answer(&mut self, text: &str) {
        self.output = StreamTailBuffer::default();
        self.output.push(text.as_bytes());
        self.output.end_line();
    }

    /// Ends the answer's last line, and returns the answer.
    pub fn end_answer(&mut self) -> String {
        self.output.end_line();
        self.log.end_line(WorkerOutputStream::Output);
        self.output.cleaned_tail(messaging_core::output::RESULT_BYTES).0
    }

    /// Records an error of the harness, as if it had been printed on standard error.
    pub fn record_error(&mut self, message: &str) {
        self.errors.end_line();
        self.log.end_line(WorkerOutputStream::Errors);
        self.push(WorkerOutputStream::Errors, format!("{message}\n").as_bytes());
    }

    /// Logs a tool call, and tracks it until it ends.
    pub fn begin_call(&mut self, id: String, tool: &str, detail: &str) {
        // Redact before truncating, because a truncated credential would not be recognised.
        let call = one_line(&secrets::redact(format!("{tool} {detail}").trim_end()), 1_000);
        self.output.end_line();
        self.log_line(&format!("> {call}"));
        if self.calls.len() < OPEN_CALLS {
            self.calls.insert(id, call);
        }
    }

    /// Records a call's end. Repeated ends of the same call are ignored.
    pub fn end_call(&mut self, id: &str, end: ToolCallOutcome) {
        let Some(call) = self.calls.remove(id) else { return };
        let (list, word) = match end {
            ToolCallOutcome::Done => return,
            ToolCallOutcome::Failed => (&mut self.observed.failed, "failed"),
            ToolCallOutcome::Refused => (&mut self.observed.refused, "refused"),
        };
        list.push(&call);
        self.log_line(&format!("! {word}: {call}"));
    }

    pub(crate) fn add_tokens(&mut self, input: u64, output: u64) {
        let add = |sum: Option<u64>, more| Some(sum.unwrap_or(0).saturating_add(more));
        self.observed.input_tokens = add(self.observed.input_tokens, input);
        self.observed.output_tokens = add(self.observed.output_tokens, output);
    }

    fn push(&mut self, stream: WorkerOutputStream, bytes: &[u8]) {
        match stream {
            WorkerOutputStream::Output => self.output.push(bytes),
            WorkerOutputStream::Errors => self.errors.push(bytes),
        }
        self.log.push(stream, bytes);
    }

    fn log_line(&mut self, text: &str) {
        self.log.end_line(WorkerOutputStream::Output);
        self.log.push(WorkerOutputStream::Output, format!("{}\n", text.trim_end()).as_bytes());
    }
}

/// Locks a transcript, also after a panic.
pub fn lock(transcript: &Mutex<WorkerTranscript>) -> MutexGuard<'_, WorkerTranscript> {
    transcript.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Reads a stream of plain text to its end.
pub fn read_text(
    mut pipe: impl Read,
    stream: WorkerOutputStream,
    transcript: &Mutex<WorkerTranscript>,
) {
    let mut chunk = vec![0; 65_536];
    loop {
        match pipe.read(&mut chunk) {
            Ok(read @ 1..) => lock(transcript).push(stream, &chunk[..read]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            _ => return,
        }
    }
}

/// Reads a stream of JSON events to its end. A line that is not a JSON object counts as plain
/// output.
pub fn read_events(
    pipe: impl Read,
    reader: HarnessEventParser,
    transcript: &Mutex<WorkerTranscript>,
) {
    let mut pipe = BufReader::new(pipe);
    while let Some(line) = event_line::read(&mut pipe) {
        let mut transcript = lock(transcript);
        if line.starts_with(b"{") {
            // Formats change, so skip an unknown event and keep reading.
            let _ = reader(&line, &mut transcript);
        } else {
            transcript.push(WorkerOutputStream::Output, &line);
        }
    }
    lock(transcript).output.end_line();
}

#[cfg(test)]
mod tests {
    use super::event_line::EVENT_BYTES;
    use super::*;
    use crate::table::Harness;

    #[test]
    fn endless_broken_and_unknown_events_are_skipped_and_plain_lines_are_kept() {
        for command in Harness::EVERY.iter().filter_map(|harness| harness.row().worker.as_ref()) {
            let endless = io::repeat(b'{').take(3 * EVENT_BYTES as u64);
            let rest = &b"\n{\"type\":\"new\"}\n{\"type\":\"result\",\"result\":7\n\xff plain"[..];
            let transcript = Mutex::default();
            read_events(endless.chain(rest), command.read, &transcript);
            assert_eq!(
                lock(&transcript).output.cleaned_tail(99),
                ("\u{fffd} plain\n".to_owned(), false)
            );
        }
    }

    #[test]
    fn answer_past_the_line_limit_keeps_its_end_and_is_marked_as_cut() {
        let answer = format!("{}THE END", "word ".repeat(EVENT_BYTES / 4));
        let event = serde_json::json!({"type": "result", "result": answer}).to_string();
        let command = Harness::ClaudeCode.row().worker.as_ref().unwrap();
        for line in [event, answer] {
            let transcript = Mutex::default();
            read_events(line.as_bytes(), command.read, &transcript);
            assert_eq!(
                lock(&transcript).output.cleaned_tail(13),
                ("word THE END\n".to_owned(), true)
            );
        }
    }
}
