//! One client: reads its lines within the limits, runs its requests, and writes what it takes.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use messaging_runtime::local::{self, ReadHalf, Stream};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio::task::spawn_local;
use tokio::time::{Duration, sleep, timeout};

use crate::broker::Broker;
use crate::error::{Error, Result};
use crate::hello::Binding;
use crate::{link, methods};

const LINE_BYTES: usize = 256 * 1_024;
const LINE_TIME: Duration = Duration::from_secs(30);
const REQUESTS: u32 = 32;
const OUTPUT_BYTES: usize = 4 << 20;

pub(crate) struct Connection {
    /// The client's process, by the kernel's word.
    pub(crate) pid: Option<u32>,
    pub(crate) binding: RefCell<Option<Binding>>,
    /// An empty text ends the output.
    output: mpsc::UnboundedSender<String>,
    queued: Cell<usize>,
    is_closing: Cell<bool>,
    overflow: Notify,
}

impl Connection {
    pub(crate) fn is_closing(&self) -> bool {
        self.is_closing.get()
    }

    fn write(&self, frame: &Value) {
        let (line, queued) = (format!("{frame}\n"), self.queued.get());
        if queued > 0 && queued + line.len() > OUTPUT_BYTES {
            return self.overflow.notify_one();
        }
        self.queued.set(queued + line.len());
        let _ = self.output.send(line);
    }

    fn answer(&self, id: Option<&Value>, result: &Result, frame: Option<i64>) {
        match (id, result) {
            (None, _) => {}
            (Some(id), Ok(result)) => {
                self.write(&json!({"jsonrpc": "2.0", "id": id, "result": result}))
            }
            (Some(id), Err(error)) => {
                self.write(&json!({"jsonrpc": "2.0", "id": id, "error": error.json(frame)}))
            }
        }
    }

    /// Sends a notification. Returns `false` if the watcher has fallen behind, and tells it so instead.
    pub(crate) fn notify(&self, event: &Value) -> bool {
        let lagged = (self.queued.get() > OUTPUT_BYTES / 2).then(
            || json!({"type": "lagged", "at": event["at"], "queued_bytes": self.queued.get()}),
        );
        self.write(&json!({"jsonrpc": "2.0", "method": "fleet", "params": lagged.as_ref().unwrap_or(event)}));
        lagged.is_none()
    }
}

pub(crate) async fn serve(broker: Rc<Broker>, stream: Stream) {
    let pid = local::peer(&stream);
    let ((reader, mut writer), (output, mut lines)) =
        (stream.into_split(), mpsc::unbounded_channel::<String>());
    let (binding, queued, is_closing, overflow) = Default::default();
    let (connection, room) = (
        Rc::new(Connection { pid, binding, output, queued, is_closing, overflow }),
        Arc::new(Semaphore::new(REQUESTS as usize)),
    );
    // A task of its own, so that a `hello` is never cut short.
    let reading = spawn_local(read(
        Rc::clone(&broker),
        Rc::clone(&connection),
        BufReader::new(reader),
        Arc::clone(&room),
    ));
    let write = async {
        while let Some(line) = lines.recv().await
            && !line.is_empty()
            && writer.write_all(line.as_bytes()).await.is_ok()
        {
            connection.queued.set(connection.queued.get() - line.len());
        }
    };
    let abandoned = async {
        while !connection.is_closing() {
            sleep(LINE_TIME).await;
        }
        sleep(LINE_TIME).await;
    };
    tokio::select! {
        () = write => {}
        () = connection.overflow.notified() => {}
        () = abandoned => {}
    }
    connection.is_closing.set(true);
    broker.stir();
    let _idle = room.acquire_many(REQUESTS).await;
    reading.abort();
    drop(writer);
    if let Some(Binding { endpoint: Some(id), is_counted: true, .. }) = connection.binding.take() {
        broker.live(&id, |live| live.connections = live.connections.saturating_sub(1));
        let _ = link::settle(&broker, &id).await;
    }
}

async fn read(
    broker: Rc<Broker>,
    connection: Rc<Connection>,
    mut reader: BufReader<ReadHalf>,
    room: Arc<Semaphore>,
) {
    let refuse = |id: &Value, number, error| connection.answer(Some(id), &Err(error), Some(number));
    while reader.fill_buf().await.is_ok_and(|bytes| !bytes.is_empty()) && !connection.is_closing() {
        let mut line = Vec::new();
        let mut limited = (&mut reader).take(LINE_BYTES as u64 + 1);
        if timeout(LINE_TIME, limited.read_until(b'\n', &mut line)).await.is_err() {
            refuse(&Value::Null, -32600, Error::invalid("a line must be complete within 30 s"));
            break;
        }
        if line.strip_suffix(b"\n").unwrap_or(&line).len() > LINE_BYTES {
            refuse(&Value::Null, -32600, Error::new("too_large", "a line has at most 256 KiB"));
            break;
        }
        if line.trim_ascii().is_empty() {
            continue;
        }
        let Ok(mut frame) = serde_json::from_slice::<Value>(&line) else {
            refuse(&Value::Null, -32700, Error::invalid("the line is not JSON"));
            continue;
        };
        let is_id = |id: &Value| id.is_string() || id.is_number() || id.is_null();
        let (Some(method), true) =
            (frame["method"].as_str().map(str::to_owned), is_id(&frame["id"]))
        else {
            refuse(
                frame.get("id").filter(|id| is_id(id)).unwrap_or(&Value::Null),
                -32600,
                Error::invalid("a request is an object with a method"),
            );
            continue;
        };
        let Ok(permit) = Arc::clone(&room).acquire_owned().await else { break };
        let (id, params, is_hello) =
            (frame.get("id").cloned(), frame["params"].take(), method == "hello");
        let (broker, connection) = (Rc::clone(&broker), Rc::clone(&connection));
        let request = async move {
            connection.answer(
                id.as_ref(),
                &methods::call(&broker, &connection, &method, &params).await,
                None,
            );
            drop(permit);
        };
        // Requests that follow a `hello` in the same write need its binding.
        if is_hello { request.await } else { drop(spawn_local(request)) }
    }
    connection.is_closing.set(true);
    broker.stir();
    drop(room.acquire_many(REQUESTS).await);
    let _ = connection.output.send(String::new());
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use messaging_client::Place;
    use messaging_runtime::log::{Level, Logger};
    use tokio::time::Instant;

    use super::*;
    use crate::store::Db;
    use crate::{Options, Protocol};

    #[tokio::test(start_paused = true)]
    async fn a_slow_line_is_refused_after_30_seconds() {
        let home = tempfile::tempdir().unwrap();
        let options = Options {
            home: home.path().to_owned(),
            place: Place::home(home.path()),
            protocol: Protocol::Scp,
            folder: None,
            ignores_policy: false,
            mailbox: Box::new(|| None),
            log: Logger::to(Level::Error, std::io::sink()),
        };
        let db = Db::open(&home.path().join("db")).unwrap();
        let broker = Rc::new(Broker::load(options, Value::Null, db).unwrap());
        let (mut client, server) = Stream::pair().unwrap();
        client.write_all(b"{").await.unwrap();
        let (began, mut answer) = (Instant::now(), String::new());
        let both =
            async { tokio::join!(serve(broker, server), client.read_to_string(&mut answer)) };
        tokio::task::LocalSet::new().run_until(both).await.1.unwrap();
        let error = serde_json::from_str::<Value>(&answer).unwrap()["error"].take();
        assert_eq!(error["code"], -32600);
        assert_eq!(error["data"]["code"], "invalid_params");
        assert!(began.elapsed() >= LINE_TIME);
    }
}
