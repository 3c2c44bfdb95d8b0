//! A blocking connection, for a program that makes a few calls and must exit by a deadline.
//! Spec: §8.2 "Hello"
//!
//! It starts no runtime and never waits past the deadline, not even to connect to a suspended
//! daemon.

use std::io::{ErrorKind, Read as _, Write as _};
use std::time::{Duration, Instant};

use messaging_core::{jcs, json};
use messaging_ipc::call::Call;
use messaging_ipc::hello::{HELLO_BYTES, Hello, Mismatch};
use messaging_ipc::line::{LINE_BYTES, Lines};
use messaging_ipc::methods::Method;
use messaging_ipc::reply::Incoming;
use messaging_ipc::request::{Request, RequestId};
use messaging_runtime::local;
use serde_json::Value;

use crate::connection::{connect_error, log_call};
use crate::{ClientError, Place, Socket};

/// Bytes read at a time.
const CHUNK: usize = 16 * 1_024;

const LATE: ClientError = ClientError::Unavailable("the daemon did not answer in time");
const CLOSED: ClientError = ClientError::Unavailable("the daemon closed the connection");

/// A blocking connection with a deadline.
#[derive(Debug)]
pub struct Blocking {
    socket: local::BlockingLocalStream,
    lines: Lines,
    hello: Hello,
    calls: i64,
    until: Instant,
}

impl Blocking {
    /// Connects to a daemon of this version, after checking that its socket can be trusted. `until`
    /// is also the deadline for every call.
    ///
    /// Errors: `daemon_unavailable`, `daemon_mismatch`, `forbidden`; see [`Place::check`].
    pub fn connect(place: &Place, socket: Socket, until: Instant) -> Result<Self, ClientError> {
        Self::connect_to_any_version(place, socket, until)
            .and_then(|connection| {
                connection.hello.clone().admit().map(|_| connection).map_err(ClientError::Mismatch)
            })
            .inspect_err(|error| {
                tracing::debug!(event = "daemon.unreachable", cause = &*error.message())
            })
    }

    /// Connects as [`connect`](Self::connect) does, also to a daemon of another version. This is for a process that must
    /// outlive an upgrade, and uses only methods that every later version serves.
    ///
    /// Errors: as [`connect`](Self::connect).
    pub fn connect_to_any_version(
        place: &Place,
        socket: Socket,
        until: Instant,
    ) -> Result<Self, ClientError> {
        let path = place.check(socket)?;
        let socket = local::dial(&path, until.saturating_duration_since(Instant::now()))
            .map_err(|error| connect_error(&error))?;
        let mut connection = Self {
            socket,
            lines: Lines::new(HELLO_BYTES),
            hello: Hello::new(0, None),
            calls: 0,
            until,
        };
        let hello = connection.read_line()?.ok_or(LATE)?;
        let hello = Hello::parse(&hello).map_err(ClientError::Mismatch)?;
        let lines = std::mem::replace(&mut connection.lines, Lines::new(LINE_BYTES));
        connection.lines = lines.widened(LINE_BYTES);
        connection.hello = hello;
        Ok(connection)
    }

    /// Returns the daemon's hello.
    #[must_use]
    pub const fn hello(&self) -> &Hello {
        &self.hello
    }

    /// Moves the deadline of further calls.
    pub const fn set_deadline(&mut self, until: Instant) {
        self.until = until;
    }

    /// Calls a typed method. Events that arrive meanwhile are dropped.
    ///
    /// Errors: the daemon's refusal; `daemon_unavailable` if the connection ends or the deadline
    /// passes.
    pub fn call<C: Call>(&mut self, params: &C::Params) -> Result<C::Result, ClientError> {
        let params = jcs::to_value(params).map_err(|_| ClientError::Unreadable)?;
        let start = Instant::now();
        let result = self.exchange(C::METHOD, params);
        log_call(C::METHOD.name(), start, result.as_ref().err());
        json::decode(&result?).map_err(|_| ClientError::Unreadable)
    }

    /// Sends a request, and reads lines until its answer.
    fn exchange(&mut self, method: Method, params: Value) -> Result<Value, ClientError> {
        self.calls += 1;
        let request = Request {
            id: RequestId::Number(self.calls),
            method: method.name().to_owned(),
            params: Some(params),
            grant: None,
        };
        self.socket.set_write_timeout(Some(self.time_left()?)).map_err(|_| CLOSED)?;
        self.socket.write_all(&request.line()).map_err(|error| to_client_error(&error))?;
        loop {
            let line = self.read_line()?.ok_or(LATE)?;
            match Incoming::parse(&line) {
                Ok(Incoming::Answer { id: Some(RequestId::Number(id)), outcome })
                    if id == self.calls =>
                {
                    return outcome.map_err(|error| ClientError::Refused(Box::new(error)));
                }
                Ok(_) => {}
                Err(_) => return Err(ClientError::Unreadable),
            }
        }
    }

    /// Returns the time left until the deadline.
    fn time_left(&self) -> Result<Duration, ClientError> {
        let remaining_time = self.until.saturating_duration_since(Instant::now());
        // A socket treats a zero timeout as no timeout.
        if remaining_time < Duration::from_millis(1) { Err(LATE) } else { Ok(remaining_time) }
    }

    /// Reads the next line, or returns `None` on timeout.
    fn read_line(&mut self) -> Result<Option<Vec<u8>>, ClientError> {
        let mut chunk = [0; CHUNK];
        loop {
            match self.lines.next_line() {
                Ok(Some(line)) => return Ok(Some(line)),
                Ok(None) => {}
                Err(_) => return Err(ClientError::Mismatch(Mismatch::NotAHello)),
            }
            self.socket.set_read_timeout(Some(self.time_left()?)).map_err(|_| CLOSED)?;
            match self.socket.read(&mut chunk) {
                Ok(0) => return Err(CLOSED),
                Ok(read) => self.lines.push(chunk.get(..read).unwrap_or_default()),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if is_timeout(&error) => return Ok(None),
                Err(_) => return Err(CLOSED),
            }
        }
    }
}

fn is_timeout(error: &std::io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}

fn to_client_error(error: &std::io::Error) -> ClientError {
    if is_timeout(error) { LATE } else { CLOSED }
}
