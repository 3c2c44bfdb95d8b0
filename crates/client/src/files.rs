//! Stores and fetches files through the daemon, which encrypts them and talks to the relay. Every call blocks.
//! Spec: §8.2 "Files"

use std::fs::{File, Metadata};
use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::time::{Duration, Instant};

use messaging_core::code::Code;
use messaging_core::file::{Hex, Layout, SEGMENT_BYTES, StoredFile};
use messaging_core::peer_text::PeerText;
use messaging_ipc::files::{LINE_BYTES, Reply, Request};
use messaging_runtime::local;
use sha2::{Digest as _, Sha256};

use crate::Place;

pub use messaging_ipc::files::Error;

/// The timeout for the daemon's socket. A segment on a slow link takes up to five minutes.
const SILENCE: Duration = Duration::from_secs(660);
/// How long to wait for a stalled upload.
const STALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The number of bytes to hash and write at once, small enough to stay in the processor's cache.
const PIECE: usize = 128 * 1_024;

/// A file to send.
#[derive(Debug)]
pub struct Outgoing {
    /// A plain file name.
    pub name: String,
    /// Its media type.
    pub media_type: Option<String>,
    /// Its content.
    pub source: Source,
}

/// The content of a file to send.
#[derive(Debug)]
pub enum Source {
    /// Bytes in memory.
    Bytes(Vec<u8>),
    /// A regular file, open at its start.
    File(File),
}

/// The progress of a transfer.
#[derive(Clone, Copy, Debug)]
pub struct Progress<'a> {
    /// The file's name, which may be untrusted text from a peer.
    pub name: &'a str,
    /// The bytes transferred so far.
    pub bytes: u64,
    /// The total size in bytes.
    pub size: u64,
    /// Why the transfer is stalled, if it is.
    pub waiting: Option<&'a str>,
}

/// A progress callback.
pub type Observer<'a> = &'a mut dyn FnMut(Progress<'_>);

/// Stores files durably at the daemon, all or none. With `upload`, the daemon then sends them to the relay by itself.
///
/// Errors: `too_large`; `secret_refused`; `refused` if the relay stores no files; `invalid_state`
/// if a file changes while it is read.
pub fn store(
    place: &Place,
    files: Vec<Outgoing>,
    upload: bool,
    observer: Observer<'_>,
) -> Result<Vec<StoredFile>, Error> {
    let mut stored_files = Vec::new();
    for file in files {
        match store_file(place, &file, upload, observer) {
            Ok(file) => stored_files.push(file),
            Err(error) => {
                discard(place, &stored_files);
                return Err(error.about(&file.name));
            }
        }
    }
    Ok(stored_files)
}

/// Deletes files whose message was not sent. A file that cannot be deleted now expires later.
pub fn discard(place: &Place, files: &[StoredFile]) {
    for file in files {
        let _ = Connection::open(place, &Request::Discard { id: file.id })
            .and_then(|mut daemon| daemon.read_reply());
    }
}

/// Waits until the relay has the files. Returns the reason if an upload stalls or `deadline`
/// passes; the daemon then continues the upload.
///
/// Errors: the upload has failed permanently.
pub fn await_uploads(
    place: &Place,
    files: &[StoredFile],
    deadline: Option<Instant>,
    observer: Observer<'_>,
) -> Result<Option<String>, Error> {
    let mut watch_upload = |file: &StoredFile| {
        let mut daemon = Connection::open(place, &Request::Watch { id: file.id })?;
        let mut uploaded_bytes = 0;
        let mut stalled_at = None;
        loop {
            let mut wait_reason = None;
            match daemon.read_reply()? {
                Reply::Progress { bytes } => (uploaded_bytes, stalled_at) = (bytes, None),
                Reply::Waiting { why }
                    if stalled_at.get_or_insert_with(Instant::now).elapsed() >= STALL_TIMEOUT =>
                {
                    return Ok(Some(why));
                }
                Reply::Waiting { why } => wait_reason = Some(why),
                _ => return Ok(None),
            }
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                return Ok(Some("it takes longer than this call waits".to_owned()));
            }
            observer(Progress {
                name: file.name.as_untrusted(),
                bytes: uploaded_bytes,
                size: file.size,
                waiting: wait_reason.as_deref(),
            });
        }
    };
    for file in files {
        match watch_upload(file) {
            Ok(None) => {}
            Err(Error { code: Code::DaemonUnavailable, .. }) => {
                return Ok(Some("the daemon has stopped".to_owned()));
            }
            ended => return ended.map_err(|error| error.about(file.name.as_untrusted())),
        }
    }
    Ok(None)
}

/// Fetches a small file into memory. Errors: as [`fetch`].
pub fn load(place: &Place, file: &StoredFile) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    let append = |piece: &[u8]| {
        bytes.extend_from_slice(piece);
        Ok(())
    };
    fetch(place, file, 0, append, &mut |_| {}).map(|()| bytes)
}

/// Fetches a file's plaintext starting at segment `from`, and passes it to `write` in pieces. The
/// caller must check the whole file's hash.
///
/// Errors: `bad_signature` for an altered segment; `not_found`; `relay_unavailable`; those of `write`.
pub fn fetch(
    place: &Place,
    file: &StoredFile,
    from: u32,
    mut write: impl FnMut(&[u8]) -> Result<(), Error>,
    observer: Observer<'_>,
) -> Result<(), Error> {
    let mut daemon = Connection::open(
        place,
        &Request::Get { id: file.id, key: file.key, size: file.size, from },
    )?;
    let mut received_bytes = Layout(file.size).offset(from);
    let mut chunk_buffer = vec![0; PIECE];
    loop {
        let mut wait_reason = None;
        match daemon.read_reply()? {
            Reply::Segment { bytes } if u64::from(bytes) <= SEGMENT_BYTES => {
                for length in chunk_lengths(bytes.into()) {
                    daemon
                        .0
                        .read_exact(&mut chunk_buffer[..length])
                        .map_err(|_| interrupted_error())?;
                    write(&chunk_buffer[..length])?;
                }
                received_bytes += u64::from(bytes);
            }
            Reply::Waiting { why } => wait_reason = Some(why),
            _ => return Ok(()),
        }
        observer(Progress {
            name: file.name.as_untrusted(),
            bytes: received_bytes,
            size: file.size,
            waiting: wait_reason.as_deref(),
        });
    }
}

fn store_file(
    place: &Place,
    file: &Outgoing,
    upload: bool,
    observer: Observer<'_>,
) -> Result<StoredFile, Error> {
    let unreadable_error = |why: io::Error| {
        Error::new(
            Code::InvalidRequest,
            format!("it could not be read: {}", why.kind()),
            "check the file.",
        )
    };
    let file_changed_error = || {
        Error::new(
            Code::InvalidState,
            "it changed while it was read; nothing was sent",
            "send a copy, or wait until it is complete.",
        )
    };
    let read_size_and_stamp = || match &file.source {
        Source::Bytes(bytes) => Ok((bytes.len() as u64, [0; 4])),
        Source::File(open) => open
            .metadata()
            .map(|metadata: Metadata| (metadata.len(), messaging_runtime::files::stamp(&metadata)))
            .map_err(unreadable_error),
    };

    let mut reader: Box<dyn Read> = match &file.source {
        Source::Bytes(bytes) => Box::new(&bytes[..]),
        Source::File(open) => Box::new(open),
    };
    let before @ (size, _) = read_size_and_stamp()?;
    let mut daemon = Connection::open(place, &Request::Put { size, upload })?;
    daemon.read_reply()?;

    let mut hash = Sha256::new();
    let mut piece = vec![0; PIECE];
    let mut sent_bytes = 0;
    for length in chunk_lengths(size) {
        let piece = &mut piece[..length];
        let is_last = sent_bytes + length as u64 == size;
        reader.read_exact(piece).map_err(|why| {
            if why.kind() == io::ErrorKind::UnexpectedEof {
                file_changed_error()
            } else {
                unreadable_error(why)
            }
        })?;
        // Check for changes before sending the last piece: until then the file is incomplete, so
        // the daemon will discard it.
        if is_last && read_size_and_stamp()? != before {
            return Err(file_changed_error());
        }
        if daemon.0.get_mut().write_all(piece).is_err() {
            break;
        }
        hash.update(&piece);
        sent_bytes += length as u64;
        observer(Progress { name: &file.name, bytes: sent_bytes, size, waiting: None });
    }

    let Reply::Stored { id, key } = daemon.read_reply()? else { return Err(interrupted_error()) };
    let name = PeerText::new(&file.name);
    let media_type = file.media_type.as_ref().map(PeerText::new);
    Ok(StoredFile { id, key, size, sha256: Hex(hash.finalize().into()), name, media_type })
}

/// Splits a length into pieces.
fn chunk_lengths(bytes: u64) -> impl Iterator<Item = usize> {
    (0..bytes)
        .step_by(PIECE)
        .map(move |at| usize::try_from(bytes - at).map_or(PIECE, |rest| rest.min(PIECE)))
}

struct Connection(BufReader<local::BlockingLocalStream>);

impl Connection {
    fn open(place: &Place, request: &Request) -> Result<Self, Error> {
        let path = place.check_files().map_err(|error| {
            Error::new(error.code(), error.message(), "run `messaging doctor`.")
        })?;
        let open = || {
            let mut socket = local::dial(&path, SILENCE)?;
            socket.set_read_timeout(Some(SILENCE)).and(socket.set_write_timeout(Some(SILENCE)))?;
            socket
                .write_all(format!("{}\n", serde_json::json!(request)).as_bytes())
                .map(|()| socket)
        };
        open().map(|socket| Self(BufReader::new(socket))).map_err(|_| interrupted_error())
    }

    fn read_reply(&mut self) -> Result<Reply, Error> {
        let mut line = Vec::new();
        self.0
            .by_ref()
            .take(LINE_BYTES)
            .read_until(b'\n', &mut line)
            .map_err(|_| interrupted_error())?;
        match serde_json::from_slice(&line).map_err(|_| interrupted_error())? {
            Reply::Error(error) => Err(error),
            reply => Ok(reply),
        }
    }
}

fn interrupted_error() -> Error {
    Error::new(
        Code::DaemonUnavailable,
        "the daemon stopped during the transfer",
        "run `messaging daemon start`, and then this command again.",
    )
}
