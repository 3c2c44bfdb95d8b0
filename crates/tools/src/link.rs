//! The tools' interface to the daemon: a registered session and method calls.
//! Spec: §11 "MCP server"

use messaging_ipc::error::Reason;
use std::future::Future;

use messaging_core::code::Code;
use messaging_core::file::StoredFile;
use messaging_core::ids::{PersonId, SessionAddress, SessionName, Ulid};
use messaging_ipc::methods::Method;
use messaging_ipc::methods::worker::PROMPT_BYTES;
use messaging_ipc::scalars::{Printable, SessionKey, Str};
use messaging_ipc::shapes::{A2aObject, Worker, WorkerScope};
use serde::Deserialize;
use serde_json::Value;

/// The session that the tools act for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToolSession {
    /// The key that identifies the session to the daemon. It is never shown to the agent.
    pub key: SessionKey,
    /// The name it was given.
    pub name: SessionName,
    /// Its full address; absent before the device is set up.
    pub address: Option<SessionAddress>,
}

impl ToolSession {
    /// The session's own person; `None` before the device is set up.
    pub fn person(&self) -> Option<PersonId> {
        self.address.as_ref().and_then(|address| PersonId::parse(address.person()).ok())
    }
}

/// An error from a daemon call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkError {
    /// The code of §13.
    pub code: Code,
    /// What happened. It includes neither the code nor any parameter's value.
    pub message: String,
    /// The parameter at fault, when the daemon named one.
    pub field: Option<String>,
    /// The reason, when the daemon gave one.
    pub reason: Option<Reason>,
    /// The time after which a rate limit allows the call, in ms.
    pub retry_after_ms: Option<u64>,
}

impl LinkError {
    /// An error that names no parameter.
    pub fn new(code: Code, message: &str) -> Self {
        Self { code, message: message.to_owned(), field: None, reason: None, retry_after_ms: None }
    }
}

/// The arguments of `messaging_spawn`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SpawnRequest {
    /// The name of the preset that selects which agent program to run.
    #[serde(default)]
    pub harness: String,
    /// The ended worker whose conversation continues.
    pub resume: Option<SessionName>,
    /// That worker, as the daemon shows it to the caller.
    #[serde(skip)]
    pub resumed: Option<Worker>,
    /// The task.
    pub prompt: Str<1, PROMPT_BYTES>,
    /// The worker's name.
    pub name: Option<SessionName>,
    /// Its title.
    pub title: Option<Str<1, 64>>,
    /// Whom the worker may message.
    pub scope: Option<WorkerScope>,
    /// Its working folder.
    pub cwd: Option<Str<1, 4_096>>,
    /// An idempotency key, so that a repeated call starts only one worker.
    pub key: Option<Printable<1, 128>>,
}

/// A file of a tool call.
#[derive(Clone, Debug)]
pub struct ToolAttachment {
    /// A plain file name.
    pub name: String,
    /// Its media type.
    pub media_type: Option<String>,
    /// Its bytes, or else the path of a file that is too large to be read into memory.
    pub content: Result<Vec<u8>, String>,
}

/// The connection to the daemon. The implementation connects, registers and reconnects by itself.
pub trait AgentLink: Send + Sync {
    /// The registered session.
    ///
    /// Errors: `daemon_unavailable`, or any error from registration.
    fn session(&self) -> impl Future<Output = Result<ToolSession, LinkError>> + Send;

    /// Returns a monotonic clock reading in milliseconds.
    fn now(&self) -> u64;

    /// Waits for an event for the session, or until `until` on the monotonic clock. May return
    /// early.
    fn quiet(&self, until: u64) -> impl Future<Output = ()> + Send;

    /// Whether the link hides everybody but a guarded sender.
    fn is_guarded(&self) -> bool {
        false
    }

    /// Whether mail can start a turn once the agent has ended this one.
    fn can_be_woken(&self) -> bool {
        false
    }

    /// Whether a reply may omit `to`. It may not if the host's permission rules read that argument.
    fn may_omit_recipient(&self) -> bool {
        false
    }

    /// Reads a file that the agent attaches by its path. By default every path is refused.
    ///
    /// Errors: why the file may not or cannot be read.
    fn file(&self, _path: &str) -> Result<Vec<u8>, LinkError> {
        Err(LinkError::new(Code::Forbidden, "this client does not attach files by path"))
    }

    /// Stores files that are sent separately from their message, all or none. By default this is
    /// refused.
    ///
    /// Errors: why one of them was not stored.
    fn store(
        &self,
        _files: Vec<ToolAttachment>,
        _upload: bool,
    ) -> impl Future<Output = Result<Vec<StoredFile>, LinkError>> + Send {
        async {
            Err(LinkError::new(
                Code::TooLarge,
                "this client sends only 383 KiB of files, and only to agents",
            ))
        }
    }

    /// Deletes stored files whose message was refused.
    fn discard(&self, _files: Vec<StoredFile>) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Waits a short while for stored files to upload. If the upload has not finished, returns the
    /// reason.
    ///
    /// Errors: the upload failed permanently.
    fn await_uploads(
        &self,
        _files: Vec<StoredFile>,
    ) -> impl Future<Output = Result<Option<String>, LinkError>> + Send {
        async { Ok(None) }
    }

    /// Saves the files of the item `id`, and returns their paths. By default this is refused.
    ///
    /// Errors: why they were not saved.
    fn save(
        &self,
        _id: Ulid,
        _parts: A2aObject,
    ) -> impl Future<Output = Result<Vec<String>, LinkError>> + Send {
        async { Err(LinkError::new(Code::Forbidden, "this client does not save files")) }
    }

    /// Returns the content of a stored file. By default this is refused.
    ///
    /// Errors: why it could not be fetched.
    fn load(&self, _file: StoredFile) -> impl Future<Output = Result<Vec<u8>, LinkError>> + Send {
        async { Err(LinkError::new(Code::Forbidden, "this client does not fetch files")) }
    }

    /// Whether the agent has the worker tools. False by default.
    fn has_workers(&self) -> bool {
        false
    }

    /// Starts a worker of a session. By default this is refused.
    ///
    /// Errors: why it was not started.
    fn spawn(
        &self,
        _parent: &ToolSession,
        _request: SpawnRequest,
    ) -> impl Future<Output = Result<Worker, LinkError>> + Send {
        async { Err(LinkError::new(Code::Forbidden, "this client does not start workers")) }
    }

    /// Calls one of the daemon's methods that are open to agents.
    ///
    /// Errors: the daemon's refusal, or a failure to reach it. If the daemon may have executed the
    /// call, the code is `daemon_unavailable` or `internal`.
    fn call(
        &self,
        method: Method,
        params: Value,
    ) -> impl Future<Output = Result<Value, LinkError>> + Send;
}
