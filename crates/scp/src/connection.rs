//! One client: reads its lines within the limits, runs its requests, and writes the responses.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use messaging_runtime::local::{self, LocalStream, ReadHalf};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio::task::spawn_local;
use tokio::time::{Duration, sleep, timeout};

use crate::broker::ScpBroker;
use crate::error::{ScpError, ScpErrorKind};
use crate::frame::{self, ScpRequest};
use crate::hello::{ScpConnectionMode, ScpEndpointBinding};
use crate::watch::{ScpWatchEvent, ScpWatchNotification};
use crate::{link, methods};

const LINE_BYTES: usize = 256 * 1_024;
const LINE_TIME: Duration = Duration::from_secs(30);
const REQUESTS: u32 = 32;
const OUTPUT_BYTES: usize = 4 << 20;

pub(crate) struct ScpConnection {
    /// The client's process, as the kernel reports it.
    pub(crate) pid: Option<u32>,
    pub(crate) binding: RefCell<Option<ScpEndpointBinding>>,
    /// The lines to write to the client. An empty string ends the output.
    output: mpsc::UnboundedSender<String>,
    queued: Cell<usize>,
    is_closing: Cell<bool>,
    overflow: Notify,
}

impl ScpConnection {
    pub(crate) fn is_closing(&self) -> bool {
        self.is_closing.get()
    }

    fn write(&self, line: String) {
        let queued_bytes = self.queued.get();
        if queued_bytes > 0 && queued_bytes + line.len() > OUTPUT_BYTES {
            return self.overflow.notify_one();
        }
        self.queued.set(queued_bytes + line.len());
        let _ = self.output.send(line);
    }

    /// Sends a notification. Returns `false` if the watcher has fallen behind, and tells it so instead.
    pub(crate) fn notify(&self, event: &ScpWatchEvent<'_>) -> bool {
        let queued_bytes = self.queued.get();
        let keeps_up = queued_bytes <= OUTPUT_BYTES / 2;
        let lagged_event = ScpWatchEvent::Lagged { queued_bytes };
        self.write(frame::notification(ScpWatchNotification::now(if keeps_up {
            event
        } else {
            &lagged_event
        })));
        keeps_up
    }
}

pub(crate) async fn serve(broker: Rc<ScpBroker>, stream: LocalStream) {
    let (output, mut lines) = mpsc::unbounded_channel::<String>();
    let connection = Rc::new(ScpConnection {
        pid: local::peer(&stream),
        binding: RefCell::default(),
        output,
        queued: Cell::default(),
        is_closing: Cell::default(),
        overflow: Notify::new(),
    });
    let (reader, mut writer) = stream.into_split();
    let request_permits = Arc::new(Semaphore::new(REQUESTS as usize));
    // Read in a separate task, so that a `hello` is never cancelled halfway.
    let reader_task = spawn_local(read(
        Rc::clone(&broker),
        Rc::clone(&connection),
        BufReader::new(reader),
        Arc::clone(&request_permits),
    ));
    let write_loop = async {
        while let Some(line) = lines.recv().await
            && !line.is_empty()
            && writer.write_all(line.as_bytes()).await.is_ok()
        {
            connection.queued.set(connection.queued.get() - line.len());
        }
    };
    let close_timeout = async {
        while !connection.is_closing() {
            sleep(LINE_TIME).await;
        }
        sleep(LINE_TIME).await;
    };
    tokio::select! {
        () = write_loop => {}
        () = connection.overflow.notified() => {}
        () = close_timeout => {}
    }

    connection.is_closing.set(true);
    broker.wake_waiters();
    let _idle = request_permits.acquire_many(REQUESTS).await;
    reader_task.abort();
    drop(writer);
    if let Some(ScpEndpointBinding { endpoint, mode, is_counted }) = connection.binding.take()
        && (is_counted || mode == ScpConnectionMode::Hook)
    {
        broker.with_live_state(&endpoint, |live| {
            live.connections = live.connections.saturating_sub(is_counted.into())
        });
        let _ = link::sync_presence(&broker, &endpoint).await;
    }
}

async fn read(
    broker: Rc<ScpBroker>,
    connection: Rc<ScpConnection>,
    mut reader: BufReader<ReadHalf>,
    room: Arc<Semaphore>,
) {
    while reader.fill_buf().await.is_ok_and(|bytes| !bytes.is_empty()) && !connection.is_closing() {
        let mut line = Vec::new();
        let mut limited_reader = (&mut reader).take(LINE_BYTES as u64 + 1);
        if timeout(LINE_TIME, limited_reader.read_until(b'\n', &mut line)).await.is_err() {
            connection.write(frame::bad_line_response(&ScpError::invalid(
                "a line must be complete within 30 s",
            )));
            break;
        }
        if line.strip_suffix(b"\n").unwrap_or(&line).len() > LINE_BYTES {
            connection.write(frame::bad_line_response(
                &ScpErrorKind::TooLarge.error("a line has at most 256 KiB"),
            ));
            break;
        }
        if line.trim_ascii().is_empty() {
            continue;
        }

        let ScpRequest { id, method, params } = match ScpRequest::parse(&line) {
            Ok(request) => request,
            Err(response) => {
                connection.write(response);
                continue;
            }
        };

        let Ok(permit) = Arc::clone(&room).acquire_owned().await else { break };
        let is_hello = method == "hello";
        let broker = Rc::clone(&broker);
        let connection = Rc::clone(&connection);
        let request = async move {
            let result = methods::run_request(&broker, &connection, &method, params).await;
            if let Some(id) = id {
                connection.write(frame::response(&id, &result));
            }
            drop(permit);
        };
        // Finish a `hello` before reading on, because requests that follow it in the same write
        // need the binding that it creates.
        if is_hello { request.await } else { drop(spawn_local(request)) }
    }

    connection.is_closing.set(true);
    broker.wake_waiters();
    drop(room.acquire_many(REQUESTS).await);
    let _ = connection.output.send(String::new());
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use messaging_client::Place;
    use messaging_runtime::log::{JsonLogger, LogSeverity};
    use tokio::time::Instant;

    use super::*;
    use crate::broker::ScpBrokerInfo;
    use crate::store::ScpDatabase;
    use crate::{ScpProtocolRevision, ScpServerOptions};

    #[tokio::test(start_paused = true)]
    async fn a_slow_line_is_refused_after_30_seconds() {
        let home = tempfile::tempdir().unwrap();
        let options = ScpServerOptions {
            home: home.path().to_owned(),
            place: Place::home(home.path()),
            protocol: ScpProtocolRevision::Scp,
            folder: None,
            ignores_policy: true,
            idle_exit: None,
            mailbox: Box::new(|| None),
            log: JsonLogger::to(LogSeverity::Error, std::io::sink()),
        };
        let db = ScpDatabase::open(&home.path().join("db")).unwrap();
        let broker = Rc::new(ScpBroker::load(options, ScpBrokerInfo::default(), db).unwrap());
        let (mut client, server) = LocalStream::pair().unwrap();
        client.write_all(b"{").await.unwrap();
        let began = Instant::now();
        let mut answer = String::new();
        let both =
            async { tokio::join!(serve(broker, server), client.read_to_string(&mut answer)) };
        tokio::task::LocalSet::new().run_until(both).await.1.unwrap();
        let error = serde_json::from_str::<serde_json::Value>(&answer).unwrap()["error"].take();
        assert_eq!(error["code"], -32600);
        assert_eq!(error["data"]["code"], "invalid_params");
        assert!(began.elapsed() >= LINE_TIME);
    }
}
