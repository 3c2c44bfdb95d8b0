//! The protocol of `files.sock`, on which a file's bytes pass between a client and its daemon.
//! Spec: §8.2 "Files"
//!
//! A connection carries one [`Request`] and its [`Reply`]s, each a line of JSON.

use messaging_core::code::Code;
use messaging_core::file::{FileId, Hex};
use serde::{Deserialize, Serialize};

/// The socket's file name in the socket directory.
pub const SOCKET: &str = "files.sock";
/// The maximum line length, in bytes.
pub const LINE_BYTES: u64 = 4_096;

/// A client's request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "camelCase", deny_unknown_fields)]
pub enum Request {
    /// Stores a file. The daemon replies `ready`, the client writes the bytes, and the daemon
    /// replies `stored`.
    Put {
        /// The number of bytes.
        size: u64,
        /// Whether to upload the file because other devices need it, as reported by `file.route`.
        upload: bool,
    },
    /// Follows an upload. The daemon replies with `progress` and `waiting` lines, then `done`.
    Watch {
        /// The file.
        id: FileId,
    },
    /// Fetches a file. The daemon replies with `segment` and `waiting` lines, then `done`.
    Get {
        /// The file.
        id: FileId,
        /// Its key.
        key: Hex<32>,
        /// Its size.
        size: u64,
        /// The first segment to fetch.
        from: u32,
    },
    /// Deletes a file whose message was not sent. The daemon replies `done`.
    Discard {
        /// The file.
        id: FileId,
    },
}

/// A reply from the daemon.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "camelCase")]
pub enum Reply {
    /// The file is within all limits.
    Ready,
    /// The file is encrypted and on the daemon's disk.
    Stored {
        /// Its id.
        id: FileId,
        /// Its key.
        key: Hex<32>,
    },
    /// Part of the file has been uploaded to the relay.
    Progress {
        /// The number of bytes uploaded.
        bytes: u64,
    },
    /// The transfer is stalled, and the daemon tries again.
    Waiting {
        /// The cause, phrased so that it can be embedded in a sentence.
        why: String,
    },
    /// Authenticated plaintext follows this line.
    Segment {
        /// The number of bytes that follow.
        bytes: u32,
    },
    /// The request is complete.
    Done,
    /// The request has failed.
    Error(Error),
}

/// Why a file was not stored or fetched.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Error {
    /// The code of §13.
    pub code: Code,
    /// What happened.
    pub message: String,
    /// What the person can do.
    pub next: String,
}

impl Error {
    /// Creates an error.
    pub fn new(code: Code, message: impl Into<String>, next: impl Into<String>) -> Self {
        Self { code, message: message.into(), next: next.into() }
    }

    /// Starts the message with the name of the file that it is about.
    #[must_use]
    pub fn about(self, name: &str) -> Self {
        Self {
            message: format!("{}: {}", messaging_core::peer_text::one_line(name, 80), self.message),
            ..self
        }
    }
}
