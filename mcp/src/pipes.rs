//! The two streams between the host and the server. They carry whole lines, each recorded in the
//! journal.
//! Spec: §11
//!
//! The server reads and writes an in-process pipe. So this process can stop reading at the end of a
//! line, keep all its unanswered input, and be replaced.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::io::{
    AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, DuplexStream, ReadHalf,
    WriteHalf,
};
use tokio::sync::{Mutex as AsyncMutex, Notify};

use crate::journal::McpReplayJournal;
use crate::oversized::{LINE_BYTES, OversizedLineScanner, refuse_unreadable};
use crate::stdio::{McpInputStream, McpOutputStream};

/// The capacity of the in-process pipe, in bytes.
const INSIDE: usize = 64 * 1_024;

/// The state shared by both directions.
pub(crate) struct McpStdioBridge {
    journal: Mutex<McpReplayJournal>,
    /// Held while a line is written to the host.
    writing: AsyncMutex<McpOutputStream>,
    pause: Notify,
}

/// The server's end of the in-process pipe.
pub(crate) type McpServerPipeEnds = (ReadHalf<DuplexStream>, WriteHalf<DuplexStream>);

/// The tasks of both directions. `listening` returns the input that it read and did not pass on.
pub(crate) struct McpStdioTasks {
    pub(crate) listening: tokio::task::JoinHandle<PausedMcpInput>,
    pub(crate) telling: tokio::task::JoinHandle<()>,
}

/// The input direction, paused at the end of a line.
pub(crate) struct PausedMcpInput {
    reader: McpInputStream,
    to: WriteHalf<DuplexStream>,
    /// The bytes of the next line that were already read.
    pub(crate) rest: Vec<u8>,
    /// Whether the host closed its input.
    pub(crate) ended: bool,
}

impl McpStdioBridge {
    /// Creates the pipes. `answered` is the id of an `initialize` that a predecessor answered, if
    /// any.
    pub(crate) fn new(answered: Option<serde_json::Value>, writer: McpOutputStream) -> Arc<Self> {
        let journal = Mutex::new(McpReplayJournal { answered, ..McpReplayJournal::default() });
        Arc::new(Self { journal, writing: AsyncMutex::new(writer), pause: Notify::new() })
    }

    pub(crate) fn journal(&self) -> MutexGuard<'_, McpReplayJournal> {
        // Poisoning can be ignored, because each change completes before the lock is released.
        self.journal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts both directions. The server receives `first` before any other input.
    pub(crate) fn run(
        self: &Arc<Self>,
        reader: McpInputStream,
        first: Vec<u8>,
    ) -> (McpServerPipeEnds, McpStdioTasks) {
        let (server, ours) = tokio::io::duplex(INSIDE);
        let (from, to) = tokio::io::split(ours);
        let paused_input = PausedMcpInput { reader, to, rest: first, ended: false };
        let reader_task = self.start_reading(paused_input);
        let forward_task = tokio::spawn(forward_to_host(Arc::clone(self), from));
        (tokio::io::split(server), McpStdioTasks { listening: reader_task, telling: forward_task })
    }

    /// Starts or resumes reading from the host.
    pub(crate) fn start_reading(
        self: &Arc<Self>,
        paused: PausedMcpInput,
    ) -> tokio::task::JoinHandle<PausedMcpInput> {
        tokio::spawn(read_host_input(Arc::clone(self), paused))
    }

    /// Asks the reading task to pause at the end of a line.
    pub(crate) fn pause(&self) {
        self.pause.notify_one();
    }

    /// Waits until no line is partly written. No new line starts while the returned guard is held.
    pub(crate) async fn lock_between_lines(&self) -> tokio::sync::MutexGuard<'_, McpOutputStream> {
        self.writing.lock().await
    }

    /// Writes a whole line to the host.
    async fn write(&self, line: &[u8]) -> std::io::Result<()> {
        let mut writer = self.writing.lock().await;
        writer.write_all(line).await?;
        writer.flush().await?;
        self.journal().record_outgoing(line);
        Ok(())
    }
}

async fn read_host_input(pipes: Arc<McpStdioBridge>, mut paused: PausedMcpInput) -> PausedMcpInput {
    let mut chunk = std::mem::take(&mut paused.rest);
    let mut oversized = None;
    loop {
        for piece in chunk.split_inclusive(|byte| *byte == b'\n') {
            if forward_piece(&pipes, &mut paused, &mut oversized, piece).await.is_err() {
                return paused;
            }
        }
        if paused.ended {
            // Pass on a last line that has no line feed.
            let buffered_bytes = std::mem::take(&mut paused.rest);
            let _ = paused.to.write_all(&buffered_bytes).await;
            let _ = paused.to.shutdown().await;
            return paused;
        }
        chunk.clear();
        chunk.reserve(INSIDE);
        tokio::select! {
            biased;
            // Do not pause inside a discarded line, because a successor process would mistake the
            // rest of that line for a new one.
            () = pipes.pause.notified(), if oversized.is_none() => return paused,
            read = paused.reader.read_buf(&mut chunk) => paused.ended = matches!(read, Ok(0) | Err(_)),
        }
    }
}

/// Adds a piece to the current line, and gives the line to the server if the piece ends it. A line over the limit is refused.
async fn forward_piece(
    pipes: &McpStdioBridge,
    paused: &mut PausedMcpInput,
    oversized: &mut Option<OversizedLineScanner>,
    piece: &[u8],
) -> std::io::Result<()> {
    let ends_line = piece.ends_with(b"\n");
    paused.rest.extend_from_slice(piece);
    if oversized.is_some() || paused.rest.len() > LINE_BYTES + usize::from(ends_line) {
        let bytes = std::mem::take(&mut paused.rest);
        let refusal = oversized.get_or_insert_default().discard(&bytes, ends_line);
        if ends_line {
            *oversized = None;
        }
        if let Some(refusal) = refusal {
            pipes.write(&refusal).await?;
        }
    } else if ends_line {
        let line = std::mem::take(&mut paused.rest);
        if let Some(refusal) = refuse_unreadable(&line) {
            return pipes.write(&refusal).await;
        }
        pipes.journal().record_incoming(&line);
        paused.to.write_all(&line).await?;
    }
    Ok(())
}

async fn forward_to_host(pipes: Arc<McpStdioBridge>, from: ReadHalf<DuplexStream>) {
    let mut lines = BufReader::new(from);
    let mut line = Vec::new();
    loop {
        line.clear();
        match lines.read_until(b'\n', &mut line).await {
            Ok(0) | Err(_) => return,
            Ok(_) => {}
        }
        if !pipes.journal().is_for_host(&line) {
            continue;
        }
        if pipes.write(&line).await.is_err() {
            return;
        }
    }
}
