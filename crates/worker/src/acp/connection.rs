//! JSON-RPC with an ACP agent, one message a line, in bounded memory.
//! Spec: §11 "Workers"
//!
//! Threads do the reading and writing, so that an agent that does neither cannot outlast a deadline.

mod bounded;

use messaging_core::json::utf16_cut;
use messaging_core::peer_text::one_line;
use messaging_core::secrets;
use std::io::{BufRead as _, BufReader, Read, Write};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender, SyncSender, TrySendError};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::{Value, json};

/// The longest line.
const LINE_BYTES: u64 = 16 << 20;
/// How many lines in a row that are not JSON-RPC are skipped, such as a banner's.
const STRAY_LINES: usize = 100;
/// How many messages may wait for an agent that does not read.
const UNWRITTEN: usize = 256;

/// Why a conversation cannot go on, as the end of a sentence about the agent.
pub(super) type AcpError = String;

/// A request, notification or response of the agent.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct AcpMessage {
    pub(super) id: Option<Value>,
    pub(super) method: Option<String>,
    pub(super) params: Value,
    pub(super) result: Value,
    pub(super) error: Option<AcpRpcError>,
    /// The start of a line that is no message. It may say why the agent does not work.
    #[serde(skip)]
    pub(super) stray: Option<String>,
}

#[derive(Deserialize)]
pub(super) struct AcpRpcError {
    pub(super) code: i64,
    pub(super) message: String,
    pub(super) data: Option<Value>,
}

/// The agent's standard input.
#[derive(Clone)]
pub(super) struct AcpAgentStdin {
    /// `None` closes it.
    lines: SyncSender<Option<String>>,
    /// The id of the permission request that waits for its outcome.
    waiting: Arc<Mutex<Option<Value>>>,
}

impl AcpAgentStdin {
    pub(super) fn open(mut pipe: impl Write + Send + 'static) -> Self {
        let (lines, queued) = mpsc::sync_channel::<Option<String>>(UNWRITTEN);
        // A write fails when the agent has exited, which the reader reports.
        thread::spawn(move || {
            for line in queued.iter().map_while(|line| line) {
                drop(pipe.write_all(line.as_bytes()));
            }
        });
        Self { lines, waiting: Arc::default() }
    }

    /// Queues a message, which lacks only the `jsonrpc` member.
    pub(super) fn send(&self, mut message: Value) -> Result<(), AcpError> {
        message["jsonrpc"] = json!("2.0");
        let line = Some(format!("{message}\n"));
        match self.lines.try_send(line) {
            Err(TrySendError::Full(_)) => Err("does not read its standard input".to_owned()),
            // The input is closed once the agent has exited or is stopped, which the reader reports.
            Ok(()) | Err(TrySendError::Disconnected(_)) => Ok(()),
        }
    }

    /// Remembers a permission request until [`Self::answer_permission`].
    pub(super) fn record_pending_permission(&self, id: &Value) {
        *self.waiting.lock().unwrap_or_else(PoisonError::into_inner) = Some(id.clone());
    }

    /// Answers the waiting permission request, unless it has its outcome already.
    pub(super) fn answer_permission(&self, outcome: &Value) -> Result<(), AcpError> {
        let mut pending_permission = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        pending_permission
            .take()
            .map_or(Ok(()), |id| self.send(json!({"id": id, "result": {"outcome": outcome}})))
    }

    pub(super) fn close(&self) {
        // An agent with a full queue is ended by a signal instead.
        let _ = self.lines.try_send(None);
    }
}

/// The agent's standard output. A line is read only on request, so that one is in memory at a time.
pub(super) struct AcpAgentStdout {
    requests: Sender<()>,
    messages: Receiver<Result<AcpMessage, AcpError>>,
}

impl AcpAgentStdout {
    pub(super) fn open(pipe: impl Read + Send + 'static) -> Self {
        let (requests, requested) = mpsc::channel();
        let (sender, messages) = mpsc::channel();
        thread::spawn(move || {
            let mut pipe = BufReader::new(pipe);
            // One buffer serves every line. Growing a new one for each would fragment the heap.
            let mut line = Vec::new();
            let mut stray_line_count = 0;
            while requested.recv().is_ok()
                && sender.send(read(&mut pipe, &mut line, &mut stray_line_count)).is_ok()
            {
            }
            // Keep reading while the agent ends, or a broken pipe would hide why it failed.
            let _ = std::io::copy(&mut pipe, &mut std::io::sink());
        });
        Self { requests, messages }
    }

    /// Waits for a message. `Ok(None)` at the deadline.
    pub(super) fn next(&self, deadline: Option<Instant>) -> Result<Option<AcpMessage>, AcpError> {
        let time_left =
            deadline.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));
        // If the reader is gone, receiving fails too.
        let _ = self.requests.send(());
        match self.messages.recv_timeout(time_left) {
            _ if time_left.is_zero() => Ok(None),
            Ok(message) => message.map(Some),
            Err(RecvTimeoutError::Timeout) => Ok(None),
            Err(RecvTimeoutError::Disconnected) => Err("could not be read".to_owned()),
        }
    }
}

fn read(
    pipe: &mut BufReader<impl Read>,
    line: &mut Vec<u8>,
    strays: &mut usize,
) -> Result<AcpMessage, AcpError> {
    line.clear();
    match pipe.by_ref().take(LINE_BYTES + 1).read_until(b'\n', line) {
        Err(error) => return Err(format!("could not be read: {error}")),
        Ok(0) => return Err("closed its output before its turn ended".to_owned()),
        Ok(length) if length as u64 > LINE_BYTES && !line.ends_with(b"\n") => {
            return Err("sent a line of more than 16 MiB".to_owned());
        }
        Ok(_) => {}
    }
    let text = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line);
    match bounded::parse(text).and_then(AcpMessage::deserialize) {
        Ok(message) if message.id.is_some() || message.method.is_some() => {
            *strays = 0;
            Ok(message)
        }
        // Skipping the message could leave the agent waiting for an answer.
        Err(error) if error.to_string().starts_with(bounded::TOO_MANY) => {
            Err(format!("sent a message with {}", bounded::TOO_MANY))
        }
        _ if *strays >= STRAY_LINES => Err(format!(
            "printed more than {STRAY_LINES} lines that are not JSON-RPC; check that the command starts its ACP mode"
        )),
        _ => {
            *strays += 1;
            let line_prefix = String::from_utf8_lossy(text.get(..1 << 16).unwrap_or(text));
            let stray_output = Some(excerpt(&line_prefix)).filter(|text| !text.is_empty());
            Ok(AcpMessage { stray: stray_output, ..AcpMessage::default() })
        }
    }
}

/// Shortens an agent's text to one line. It is redacted first, because half a credential would not be recognised.
pub(super) fn excerpt(text: &str) -> String {
    one_line(&secrets::redact(utf16_cut(text.trim(), 16_384)), 600)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_full_queue_blames_the_agent_for_not_reading() {
        let (lines, queued) = mpsc::sync_channel(0);
        let input = AcpAgentStdin { lines, waiting: Arc::default() };
        assert!(input.send(json!({})).is_err());

        drop(queued);
        assert_eq!(input.send(json!({})), Ok(()));
    }
}
