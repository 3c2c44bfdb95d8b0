//! Serves one client of `files.sock`, on a thread that may block.
//!
//! Spec: §8.2 "Files", §8.7

use std::collections::VecDeque;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use messaging_core::code::Code;
use messaging_core::file::{FileCipher, FileId, Hex, Layout, MAX_BYTES};
use messaging_core::{random, secrets};
use messaging_daemon_engine::identity::PrivateKeyScanner;
use messaging_ipc::files::{Error, LINE_BYTES, Reply, Request};
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::local::BlockingLocalStream;
use tokio::runtime::Handle;

use super::FileTransferState;
use super::relay::{self, IN_FLIGHT, RelayFileError};
use super::spool::{self, unwritable_error};

/// How long a client may leave the socket idle.
const IDLE: Duration = Duration::from_secs(300);
/// How long a download waits without progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a download waits for a file that the relay does not know. The message that refers to
/// the file may have arrived before its upload began.
const UNKNOWN_FILE_TIMEOUT: Duration = Duration::from_secs(1);
/// The overlap between two scans, in bytes, so that a credential across a segment boundary is
/// found.
const OVERLAP: usize = 16 * 1_024;

struct FileSocketConnection<'a> {
    files: &'a Arc<FileTransferState>,
    socket: BufReader<BlockingLocalStream>,
}

pub(super) fn serve_client(files: &Arc<FileTransferState>, stream: BlockingLocalStream) {
    let _ = stream.set_read_timeout(Some(IDLE)).and(stream.set_write_timeout(Some(IDLE)));
    let mut client = FileSocketConnection { files, socket: BufReader::new(stream) };
    let final_reply = client.handle_request().unwrap_or_else(Reply::Error);
    let _ = client.send_reply(&final_reply);
}

impl FileSocketConnection<'_> {
    /// Handles the client's request and returns the final reply.
    fn handle_request(&mut self) -> Result<Reply, Error> {
        let mut line = Vec::new();
        self.socket
            .by_ref()
            .take(LINE_BYTES)
            .read_until(b'\n', &mut line)
            .map_err(|_| interrupted_error())?;
        match serde_json::from_slice(&line) {
            Ok(Request::Put { size, upload }) => self.put(Layout(size), upload),
            Ok(Request::Watch { id }) => self.watch_upload(id),
            Ok(Request::Get { id, key, size: size @ ..=MAX_BYTES, from }) => {
                self.get(id, &key, Layout(size), from)
            }
            Ok(Request::Discard { id }) => {
                block_on_task(Arc::clone(self.files).discard(id)).map(|()| Reply::Done)
            }
            _ => Err(Error::new(
                Code::InvalidRequest,
                "this is not a request of files.sock",
                "see docs/protocol/08-daemon.md.",
            )),
        }
    }

    fn put(&mut self, layout: Layout, upload: bool) -> Result<Reply, Error> {
        let files = self.files;
        if layout.0 > files.max_bytes {
            return Err(relay::too_large_error(
                layout.0,
                files.max_bytes,
                "this device's",
                "compress or split the file, or raise `files.maxBytes`.",
            ));
        }
        let id = Hex(random::bytes(&mut SystemRandom));
        let key = Hex(random::bytes(&mut SystemRandom));
        let mut file = files.spool.create(id, layout.0)?;
        let mut store = || {
            let shared_files = Arc::clone(files);
            // Only a permanent error fails here. If the relay is unreachable, the upload retries
            // later.
            if upload
                && let Err(RelayFileError::Final(error)) =
                    block_on_task(async move { shared_files.relay.reserve(id, layout.0).await })?
            {
                return Err(error);
            }
            self.send_reply(&Reply::Ready)?;
            self.encrypt(&mut file, &FileCipher::new(id, &key, layout), layout)?;
            files.spool.persist(id, &file, upload).map_err(|why| unwritable_error(&why))
        };
        if let Err(error) = store() {
            files.spool.remove(id);
            if upload {
                block_on_task(Arc::clone(files).discard(id))?;
            }
            return Err(error);
        }
        if upload {
            files.start_upload(id);
        }
        Ok(Reply::Stored { id, key })
    }

    fn encrypt(
        &mut self,
        file: &mut File,
        cipher: &FileCipher,
        layout: Layout,
    ) -> Result<(), Error> {
        let mut bytes = Vec::with_capacity(layout.sealed_length(0));
        let own_keys = self.files.own_keys.borrow().clone();
        let mut scanner = FileSecretScanner::new(own_keys, self.files.refuses_secrets);
        for segment in 0..layout.segments() {
            bytes.resize(layout.length(segment), 0);
            self.socket.read_exact(&mut bytes).map_err(|_| interrupted_error())?;
            if let Some(kind) = scanner.scan(&bytes) {
                let message = format!("it contains {}; nothing was sent", kind.words());
                return Err(Error::new(
                    Code::SecretRefused,
                    message,
                    "remove the credential from the file.",
                ));
            }
            cipher.seal(segment, &mut bytes).map_err(|_| interrupted_error())?;
            file.write_all(&bytes).map_err(|why| unwritable_error(&why))?;
            messaging_runtime::files::start_writeback(
                file,
                Layout::sealed_offset(segment),
                bytes.len(),
            );
        }
        Ok(())
    }

    /// Reports an upload's state at least once a second, which also detects a disconnected client.
    fn watch_upload(&mut self, id: FileId) -> Result<Reply, Error> {
        let upload_state =
            self.files.uploads.lock().unwrap_or_else(PoisonError::into_inner).get(&id).cloned();
        let Some(mut state) = upload_state else { return Ok(Reply::Done) };
        loop {
            let reply = state.borrow_and_update().clone();
            if matches!(reply, Reply::Done | Reply::Error(_)) {
                return Ok(reply);
            }
            self.send_reply(&reply)?;
            state = block_on_task(async move {
                tokio::time::timeout(Duration::from_secs(1), state.changed())
                    .await
                    .unwrap_or(Ok(()))
                    .map(|()| state)
            })?
            .map_err(|_| interrupted_error())?;
        }
    }

    fn get(
        &mut self,
        id: FileId,
        key: &Hex<32>,
        layout: Layout,
        from: u32,
    ) -> Result<Reply, Error> {
        let cipher = FileCipher::new(id, key, layout);
        let local_file = self.files.spool.open(id).or_else(|| self.files.kept.open(id));
        let mut prefetches = VecDeque::new();
        for segment in from..layout.segments() {
            let mut bytes = match &local_file {
                Some(file) => spool::read_segment(file, layout, segment)
                    .map_err(|why| unwritable_error(&why))?,
                None => self.download(id, layout, segment, &mut prefetches)?,
            };
            if bytes.len() != layout.sealed_length(segment)
                || cipher.open(segment, &mut bytes).is_err()
            {
                return Err(relay::altered_file_error());
            }
            self.send_reply(&Reply::Segment { bytes: u32::try_from(bytes.len()).unwrap_or(0) })?;
            self.socket.get_mut().write_all(&bytes).map_err(|_| interrupted_error())?;
        }
        Ok(Reply::Done)
    }

    /// Returns a segment from the relay. `ahead` holds the requests for it and the next ones.
    fn download(
        &mut self,
        id: FileId,
        layout: Layout,
        segment: u32,
        ahead: &mut VecDeque<SegmentDownloadTask>,
    ) -> Result<Vec<u8>, Error> {
        let files = self.files;
        let fetch = |segment| {
            let file_transfers = Arc::clone(files);
            tokio::spawn(async move { file_transfers.relay.get(id, layout, segment).await })
        };
        let segments_to_prefetch = (segment..layout.segments()).take(IN_FLIGHT).skip(ahead.len());
        ahead.extend(segments_to_prefetch.map(fetch));

        let mut request = ahead.pop_front();
        let mut failing_since = None;
        loop {
            // A prefetched request may have failed long ago, so retry it at once.
            let is_fresh = request.is_none();
            let fetch_error = match Handle::current()
                .block_on(request.take().unwrap_or_else(|| fetch(segment)))
                .map_err(|_| interrupted_error())?
            {
                Ok(bytes) => return Ok(bytes),
                Err(_) if !is_fresh => continue,
                Err(setback) => setback,
            };

            let failing_duration = failing_since.get_or_insert_with(Instant::now).elapsed();
            match fetch_error {
                RelayFileError::Final(error) => return Err(error),
                RelayFileError::Unknown if failing_duration >= UNKNOWN_FILE_TIMEOUT => {
                    let message = "the file is not at the relay: it is still on its way from the sender, has expired after 7 days, or was lost";
                    let next = "try again later. If it does not come, ask the sender for it.";
                    return Err(Error::new(Code::NotFound, message, next));
                }
                RelayFileError::Unknown => {}
                RelayFileError::Later(why) if failing_duration >= STALL_TIMEOUT => {
                    return Err(Error::new(
                        Code::RelayUnavailable,
                        why,
                        "try again later; the download continues where it stopped.",
                    ));
                }
                RelayFileError::Later(why) => {
                    self.send_reply(&Reply::Waiting { why: why.to_owned() })?
                }
            }
            std::thread::sleep(
                failing_duration.clamp(Duration::from_millis(20), Duration::from_secs(1)),
            );
        }
    }

    fn send_reply(&mut self, reply: &Reply) -> Result<(), Error> {
        self.socket
            .get_mut()
            .write_all(format!("{}\n", serde_json::json!(reply)).as_bytes())
            .map_err(|_| interrupted_error())
    }
}

type SegmentDownloadTask = tokio::task::JoinHandle<Result<Vec<u8>, RelayFileError>>;

/// Runs a future as a task, so that a runtime which shuts down gives an error and not a panic.
fn block_on_task<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> Result<T, Error> {
    Handle::current().block_on(tokio::spawn(work)).map_err(|_| interrupted_error())
}

fn interrupted_error() -> Error {
    Error::new(Code::DaemonUnavailable, "the transfer was interrupted", "run the command again.")
}

/// Finds this device's keys in any file, and other credentials in a text file, segment by segment.
/// As in git, a file is text if its first 8,000 bytes contain no NUL.
struct FileSecretScanner {
    own_keys: PrivateKeyScanner,
    /// Whether other credentials count. The first segment decides that.
    finds_others: Option<bool>,
    /// The end of the last segment.
    tail: Vec<u8>,
}

impl FileSecretScanner {
    fn new(own_keys: PrivateKeyScanner, refuses_secrets: bool) -> Self {
        Self { own_keys, finds_others: (!refuses_secrets).then_some(false), tail: Vec::new() }
    }

    fn scan(&mut self, bytes: &[u8]) -> Option<secrets::Kind> {
        let is_marked = messaging_core::input::has_byte_order_mark(bytes);
        let is_text = || is_marked || !bytes.iter().take(8_000).any(|byte| *byte == 0);
        let scans_all_secrets = *self.finds_others.get_or_insert_with(is_text);
        let find = |bytes: &[u8]| {
            if self.own_keys.contains_key(bytes) {
                Some(secrets::Kind::PrivateKey)
            } else {
                scans_all_secrets.then(|| secrets::find_in_bytes(bytes)).flatten()
            }
        };

        self.tail.extend(bytes.iter().take(OVERLAP));
        let secret_kind = find(&self.tail).or_else(|| find(bytes));
        self.tail = bytes[bytes.len().saturating_sub(OVERLAP)..].to_vec();
        secret_kind
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_credential_is_found_wherever_a_segment_ends_but_only_in_text() {
        let text =
            format!("{} AKIA{} {}", "x".repeat(OVERLAP), "Q7".repeat(8), "y".repeat(OVERLAP));
        let finds = |text: &str, at| {
            let mut scanner = FileSecretScanner::new(PrivateKeyScanner::default(), true);
            let (first, second) = text.as_bytes().split_at(at);
            scanner.scan(first).or_else(|| scanner.scan(second)).is_some()
        };
        assert!((OVERLAP - 2..OVERLAP + 24).all(|at| finds(&text, at)));
        assert!(!finds(&format!("\0{text}"), OVERLAP));
    }
}
