//! Opens one transcript, and reads whose it is and when it began and ended.
//! Spec: §11 "Answers"

use std::fs::File;
use std::io::{self, Read, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use memchr::memmem::Finder;
use messaging_core::time::Ms;
use messaging_harness::table::ShareHarness;
use serde::Deserialize;
use serde_json::Value;

use crate::records::{CopiedHistory, Lenient, RecordLines, parse_record, parse_time};

/// How far into a transcript its folder is looked for.
const HEADER_BYTES: u64 = 32 << 20;
/// How much of its end is searched for a time.
const TAIL_BYTES: [u64; 2] = [4 << 10, 256 << 10];
/// A prompt that was queued is recorded later than its time says.
const QUEUE_SLACK_MS: u64 = 3_600_000;
/// How long older versions of Codex take to copy a thread's history into a fork.
const COPY_MS: u64 = 1_000;
/// How large a compressed transcript may become, and its decoder's memory as a power of two.
const MAX_DECOMPRESSED_BYTES: u64 = 2 << 30;
const MAX_WINDOW_LOG: u32 = 25;

/// One file of a conversation. All of it but its path comes from the file, and is untrusted.
#[derive(Clone, Debug)]
pub(crate) struct TranscriptFile {
    pub(crate) path: PathBuf,
    /// The id of the conversation that the person began.
    pub(crate) conversation: String,
    pub(crate) folder: PathBuf,
    pub(crate) is_subagent: bool,
    pub(crate) started_at: Ms,
    pub(crate) copied: CopiedHistory,
    /// Where Codex keeps the turns before this file's, after a fork or a rewind.
    pub(crate) base: Option<HistoryBase>,
    pub(crate) provider: Option<String>,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct HistoryBase {
    /// The end of that file's name.
    pub(crate) thread_id: String,
    pub(crate) end_byte_offset: u64,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct TranscriptHeader {
    timestamp: String,
    cwd: String,
    payload: Lenient<Box<Self>>,
    #[serde(rename = "sessionId")]
    claude_id: String,
    id: String,
    /// Codex's id of the conversation that the person began.
    session_id: Option<String>,
    parent_thread_id: Option<String>,
    forked_from_id: Option<String>,
    subagent_history_start_ordinal: Option<u64>,
    history_base: Option<HistoryBase>,
    source: Value,
    model_provider: Option<String>,
}

/// Fails once a decoder has produced too much.
struct LimitedReader<R>(io::Take<R>);

impl TranscriptFile {
    /// Returns `None` for a conversation that has no message yet.
    pub(super) fn read(harness: ShareHarness, path: &Path) -> io::Result<Option<Self>> {
        let mut lines = RecordLines::new(open(path)?.take(HEADER_BYTES), 1 << 13);
        let folder_member = [Finder::new("\"cwd\"")];
        while let Some(line) = lines.next_with(&folder_member)? {
            let header = parse_record(line).unwrap_or_default();
            if let Some(file) = Self::of_header(harness, path, header) {
                return Ok(Some(file));
            }
        }

        // A few records of settings come before the first message.
        let mut start = Vec::new();
        open(path)?.take(4_096).read_to_end(&mut start)?;
        let is_unused = start.len() < 4_096 && start.first().is_none_or(|first| *first == b'{');
        if is_unused { Ok(None) } else { Err(io::ErrorKind::InvalidData.into()) }
    }

    fn of_header(harness: ShareHarness, path: &Path, mut header: TranscriptHeader) -> Option<Self> {
        let started_at = parse_time(&header.timestamp).unwrap_or(Ms(0));
        let header = header.payload.object.take().map_or(header, |thread| *thread);
        if !Path::new(&header.cwd).is_absolute() || is_network_path(&header.cwd) {
            return None;
        }

        let name = stem_of(path);
        let spawned = header.source.get("subagent");
        let is_subagent = spawned.is_some() || name.starts_with("agent-");
        let conversation = match (harness, spawned) {
            (ShareHarness::ClaudeCode, _) if is_subagent => header.claude_id,
            (ShareHarness::ClaudeCode, _) => name.to_owned(),
            (ShareHarness::Codex, None) => header.id,
            (ShareHarness::Codex, Some(spawned)) => {
                let parent =
                    spawned["thread_spawn"]["parent_thread_id"].as_str().map(str::to_owned);
                let root = header.session_id.filter(|root| *root != header.id);
                root.or(parent).or(header.parent_thread_id).unwrap_or(header.id)
            }
        };
        let copied = match (header.subagent_history_start_ordinal, &header.history_base) {
            (Some(first), _) => CopiedHistory::BeforeOrdinal(first),
            (None, None) if header.forked_from_id.is_some() => {
                CopiedHistory::Until(started_at.plus(COPY_MS))
            }
            _ => CopiedHistory::None,
        };

        Some(Self {
            path: path.to_owned(),
            conversation,
            folder: header.cwd.into(),
            is_subagent,
            started_at,
            copied,
            base: header.history_base,
            provider: header.model_provider,
        })
    }

    pub(crate) fn open(&self) -> io::Result<Box<dyn Read>> {
        open(&self.path)
    }

    /// Whether this is the file that a [`HistoryBase`] names.
    pub(crate) fn has_id(&self, id: &str) -> bool {
        !id.is_empty() && stem_of(&self.path).ends_with(id)
    }

    /// Returns a time after its last record.
    pub(crate) fn ended_at(&self) -> Ms {
        self.last_used_at().plus(QUEUE_SLACK_MS)
    }

    /// Returns the time of its last record. A backup or a copy changes the file's own time, so that is the second choice.
    pub(crate) fn last_used_at(&self) -> Ms {
        let recorded = TAIL_BYTES.into_iter().find_map(|bytes| self.last_time(bytes));
        let modified = || {
            let age =
                self.path.metadata().ok()?.modified().ok()?.duration_since(UNIX_EPOCH).ok()?;
            age.as_millis().try_into().ok().map(Ms)
        };
        recorded.or_else(modified).unwrap_or(Ms(u64::MAX)).max(self.started_at)
    }

    fn last_time(&self, bytes: u64) -> Option<Ms> {
        #[derive(Deserialize)]
        struct TimedRecord {
            timestamp: String,
        }

        if is_compressed(&self.path) {
            return None;
        }
        let mut file = File::open(&self.path).ok()?;
        let length = file.metadata().ok()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(bytes))).ok()?;
        let mut tail = vec![0; usize::try_from(length.min(bytes)).ok()?];
        file.read_exact(&mut tail).ok()?;

        let mut records = tail.rsplit(|byte| *byte == b'\n');
        records.find_map(|line| {
            parse_time(&serde_json::from_slice::<TimedRecord>(line).ok()?.timestamp)
        })
    }
}

/// Whether looking at a path would make Windows connect to its host.
pub(crate) fn is_network_path(path: &str) -> bool {
    matches!(path.as_bytes(), [b'/' | b'\\', b'/' | b'\\', ..])
}

pub(super) fn is_transcript(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    // A workflow of Claude Code keeps its own steps in a journal, beside its subagents' transcripts.
    (name.ends_with(".jsonl") || name.ends_with(".jsonl.zst")) && name != "journal.jsonl"
}

fn stem_of(path: &Path) -> &str {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    name.trim_end_matches(".zst").trim_end_matches(".jsonl")
}

fn is_compressed(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "zst")
}

fn open(path: &Path) -> io::Result<Box<dyn Read>> {
    let file = File::open(path)?;
    if !is_compressed(path) {
        return Ok(Box::new(file));
    }

    let mut decoder = zstd::Decoder::new(file)?;
    decoder.window_log_max(MAX_WINDOW_LOG)?;
    Ok(Box::new(LimitedReader(decoder.take(MAX_DECOMPRESSED_BYTES))))
}

impl<R: Read> Read for LimitedReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.0.limit() == 0 {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.0.read(buffer)
    }
}
