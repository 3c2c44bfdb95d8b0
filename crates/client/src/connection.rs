//! One connection to the daemon: the hello, concurrent calls, and events.
//! Spec: §8.2 "Hello"
//!
//! One task writes whole lines and another reads them, so a cancelled call never leaves a partial
//! line. Answers are matched to callers by id.

use std::collections::BTreeMap;
use std::io::ErrorKind::PermissionDenied;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use messaging_core::code::Code;
use messaging_core::jcs;
use messaging_core::json;
use messaging_ipc::call::Call;
use messaging_ipc::event::Event;
use messaging_ipc::hello::{HELLO_BYTES, Hello, Mismatch};
use messaging_ipc::line::{IN_FLIGHT, LINE_BYTES, Lines};
use messaging_ipc::methods::Method;
use messaging_ipc::reply::Incoming;
use messaging_ipc::request::{Request, RequestId};
use messaging_runtime::access::HAS_MODES;
use messaging_runtime::local::{self, LocalStream, ReadHalf, WriteHalf};
use messaging_runtime::log::diagnostics::elapsed_ms;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use crate::{ClientError, Place, Socket};

/// The timeout for connecting and reading the hello together.
const HELLO_TIMEOUT: Duration = Duration::from_secs(3);
/// The default timeout of a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The limit on unread events. Beyond it the connection ends, and the reader must resubscribe from
/// its cursor.
const EVENTS: usize = 1_024;
/// Bytes read at a time.
const CHUNK: usize = 64 * 1_024;

type Outcome = Result<Value, ClientError>;
type Pending = Arc<Mutex<Waiting>>;

/// One connection. Clones share it; it ends when the last is dropped.
#[derive(Clone, Debug)]
pub struct Client {
    place: Place,
    hello: Hello,
    requests: mpsc::Sender<Vec<u8>>,
    pending: Pending,
    timeout: Duration,
}

/// The events of one connection, in order.
#[derive(Debug)]
pub struct Events {
    events: mpsc::Receiver<Event>,
}

impl Events {
    /// Returns the next event, or `None` once the connection has ended.
    pub async fn next(&mut self) -> Option<Event> {
        self.events.recv().await
    }
}

/// The calls that wait for their answers.
#[derive(Debug, Default)]
struct Waiting {
    last: i64,
    calls: BTreeMap<i64, oneshot::Sender<Outcome>>,
    ended: bool,
}

/// Reads the hello of a daemon of any version on a trusted socket, then disconnects.
///
/// Errors: as [`Client::connect`], except that another version is not an error.
pub async fn hello(place: &Place, socket: Socket) -> Result<Hello, ClientError> {
    open(place, socket, HELLO_TIMEOUT).await.map(|(hello, _, _)| hello)
}

impl Client {
    /// Connects to a daemon of this version, after checking that its socket can be trusted. Nothing
    /// is sent until the daemon's hello is read.
    ///
    /// Errors: `daemon_unavailable`, `daemon_mismatch`, `forbidden`; see [`Place::check`].
    pub async fn connect(place: &Place, socket: Socket) -> Result<(Self, Events), ClientError> {
        Self::connect_within(place, socket, HELLO_TIMEOUT).await
    }

    /// Connects like `connect`, but `patience` sets how long to wait for the hello, capped at 3 s.
    ///
    /// Errors: as [`Client::connect`].
    pub async fn connect_within(
        place: &Place,
        socket: Socket,
        patience: Duration,
    ) -> Result<(Self, Events), ClientError> {
        let (hello, stream, lines) = open(place, socket, patience.min(HELLO_TIMEOUT)).await?;
        Ok(Self::serve(place, hello.admit().map_err(ClientError::Mismatch)?, stream, lines))
    }

    /// Connects to a daemon of any version. This is only for a wait that began before an upgrade, and must go on.
    ///
    /// Errors: as [`Client::connect`], except that another version is not an error.
    pub async fn connect_to_any_version(
        place: &Place,
        socket: Socket,
    ) -> Result<(Self, Events), ClientError> {
        let (hello, stream, lines) = open(place, socket, HELLO_TIMEOUT).await?;
        Ok(Self::serve(place, hello, stream, lines))
    }

    /// Starts the tasks that write and read a connection.
    fn serve(place: &Place, hello: Hello, stream: LocalStream, lines: Lines) -> (Self, Events) {
        let (read, write) = stream.into_split();
        let (requests, outgoing) = mpsc::channel(IN_FLIGHT);
        let (told, events) = mpsc::channel(EVENTS);
        let pending = Pending::default();
        let reader = tokio::spawn(read_all(read, lines, Arc::clone(&pending), told));
        let pending_calls = Arc::clone(&pending);
        tokio::spawn(async move {
            // Writing ends when the last client is dropped or the daemon stops reading. All pending
            // calls then fail.
            write_all(write, outgoing).await;
            reader.abort();
            fail_pending_calls(&pending_calls);
        });
        (
            Self { place: place.clone(), hello, requests, pending, timeout: CALL_TIMEOUT },
            Events { events },
        )
    }

    /// Returns where its daemon is, which the functions of [`files`](crate::files) need.
    pub fn place(&self) -> &Place {
        &self.place
    }

    /// Sets the timeout for calls made through this handle.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Whether the connection has ended, so that every further call fails.
    pub fn has_ended(&self) -> bool {
        lock_pending_calls(&self.pending).ended
    }

    /// Returns the daemon's hello.
    pub fn hello(&self) -> &Hello {
        &self.hello
    }

    /// Calls a typed method.
    ///
    /// Errors: the daemon's refusal; `daemon_unavailable` if the connection ends or the call times
    /// out; `too_large` if the request exceeds the line limit.
    pub async fn call<C: Call>(&self, params: &C::Params) -> Result<C::Result, ClientError> {
        let params = jcs::to_value(params).map_err(|_| ClientError::Unreadable)?;
        let result = self.call_json(C::METHOD, params).await?;
        json::decode(&result).map_err(|_| ClientError::Unreadable)
    }

    /// Like [`Client::call`], with untyped parameters and result.
    pub async fn call_json(&self, method: Method, params: Value) -> Result<Value, ClientError> {
        self.call_raw(method.name(), Some(params), None).await
    }

    /// Calls a method by name, with untyped parameters and an optional host grant.
    ///
    /// Errors: as [`Client::call`].
    pub async fn call_raw(
        &self,
        method: &str,
        params: Option<Value>,
        grant: Option<String>,
    ) -> Result<Value, ClientError> {
        let (answer, answered) = oneshot::channel();
        let id = {
            let mut pending_calls = lock_pending_calls(&self.pending);
            if pending_calls.ended {
                return Err(CLOSED);
            }
            pending_calls.last += 1;
            let id = pending_calls.last;
            pending_calls.calls.insert(id, answer);
            id
        };
        let _forget = Forget { pending: &self.pending, id };
        let grant = grant.map(Value::String);
        let request =
            Request { id: RequestId::Number(id), method: method.to_owned(), params, grant };
        let line = request.line();
        if line.len() > LINE_BYTES + 1 {
            return Err(ClientError::Unfit {
                code: Code::TooLarge,
                message: "the request is longer than 4 MiB",
            });
        }
        let exchange = async {
            self.requests.send(line).await.map_err(|_| CLOSED)?;
            answered.await.map_err(|_| CLOSED)?
        };

        let start = Instant::now();
        let result = timeout(self.timeout, exchange)
            .await
            .unwrap_or(Err(ClientError::Unavailable("the daemon did not answer in time")));
        log_call(Method::parse(method).map_or("?", Method::name), start, result.as_ref().err());
        result
    }
}

/// Emits a debug event with a call's method, error code and duration.
pub(crate) fn log_call(method: &'static str, start: Instant, error: Option<&ClientError>) {
    let error = error.map(|error| error.code().as_str());
    tracing::debug!(event = "daemon.called", method, error, ms = elapsed_ms(start));
}

const CLOSED: ClientError = ClientError::Unavailable("the daemon closed the connection");

/// A guard that unregisters a cancelled call, so that a late answer is dropped.
struct Forget<'a> {
    pending: &'a Pending,
    id: i64,
}

impl Drop for Forget<'_> {
    fn drop(&mut self) {
        lock_pending_calls(self.pending).calls.remove(&self.id);
    }
}

fn lock_pending_calls(pending: &Pending) -> std::sync::MutexGuard<'_, Waiting> {
    // Poisoning can be ignored, because the map is consistent between any two statements.
    pending.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Explains why a connection could not be made.
pub(crate) fn connect_error(error: &std::io::Error) -> ClientError {
    match error.kind() {
        PermissionDenied if !HAS_MODES => ClientError::Untrusted(
            "the pipe's pointer in run is not private, or names another process's pipe",
        ),
        _ => ClientError::Unavailable("no daemon is listening on the socket"),
    }
}

async fn open(
    place: &Place,
    socket: Socket,
    patience: Duration,
) -> Result<(Hello, LocalStream, Lines), ClientError> {
    let path = place.check(socket)?;
    let handshake = async {
        let mut stream = local::connect(&path).await.map_err(|error| match error.kind() {
            // A daemon may be running, so report a denial: the caller must not start another in its
            // place.
            PermissionDenied if HAS_MODES => ClientError::DENIED,
            _ => connect_error(&error),
        })?;
        let mut lines = Lines::new(HELLO_BYTES);
        let mut chunk = vec![0; HELLO_BYTES];
        loop {
            match lines.next_line() {
                Ok(Some(line)) => {
                    let hello = Hello::parse(&line).map_err(ClientError::Mismatch)?;
                    return Ok((hello, stream, lines));
                }
                Ok(None) => {}
                Err(_) => return Err(ClientError::Mismatch(Mismatch::NotAHello)),
            }
            match stream.read(&mut chunk).await {
                Ok(0) | Err(_) => {
                    return Err(ClientError::Unavailable(
                        "the daemon closed the connection before its hello",
                    ));
                }
                Ok(read) => lines.push(chunk.get(..read).unwrap_or_default()),
            }
        }
    };
    timeout(patience, handshake).await.unwrap_or(Err(ClientError::Silent))
}

async fn write_all(mut socket: WriteHalf, mut lines: mpsc::Receiver<Vec<u8>>) {
    while let Some(line) = lines.recv().await {
        if socket.write_all(&line).await.is_err() {
            break;
        }
    }
}

async fn read_all(
    mut socket: ReadHalf,
    lines: Lines,
    pending: Pending,
    events: mpsc::Sender<Event>,
) {
    let mut lines = lines.widened(LINE_BYTES);
    let mut chunk = vec![0; CHUNK];
    'connection: loop {
        loop {
            match lines.next_line() {
                Ok(None) => break,
                Ok(Some(line)) => {
                    if !dispatch_line(&line, &pending, &events) {
                        break 'connection;
                    }
                }
                Err(_) => break 'connection,
            }
        }
        match socket.read(&mut chunk).await {
            Ok(0) | Err(_) => break,
            Ok(read) => lines.push(chunk.get(..read).unwrap_or_default()),
        }
    }
    fail_pending_calls(&pending);
}

/// Marks the connection as ended, and fails all pending calls.
fn fail_pending_calls(pending: &Pending) {
    let mut pending_calls = lock_pending_calls(pending);
    pending_calls.ended = true;
    // Dropping the senders fails every pending call.
    pending_calls.calls.clear();
}

/// Dispatches a line to its caller or to the event queue. Returns false if the connection must end.
fn dispatch_line(line: &[u8], pending: &Pending, events: &mpsc::Sender<Event>) -> bool {
    match Incoming::parse(line) {
        Ok(Incoming::Answer { id: Some(RequestId::Number(id)), outcome }) => {
            if let Some(caller) = lock_pending_calls(pending).calls.remove(&id) {
                // The caller may have stopped waiting, which is not an error.
                let _ = caller.send(outcome.map_err(|error| ClientError::Refused(Box::new(error))));
            }
            true
        }
        Ok(Incoming::Event(event)) => {
            !matches!(events.try_send(*event), Err(mpsc::error::TrySendError::Full(_)))
        }
        Ok(Incoming::Answer { .. } | Incoming::Other) => true,
        Err(_) => false,
    }
}
