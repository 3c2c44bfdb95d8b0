//! One client connection: writes the hello, then reads requests and writes lines until either side
//! closes it.
//!
//! Spec: §8.2 "Hello"

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use messaging_daemon_engine::{ClientProcessAncestry, ConnId, DaemonInput, ProcessId, SocketTier};
use messaging_harness::caller;
use messaging_ipc::error::Refusal;
use messaging_ipc::line::{IN_FLIGHT, LINE_BYTES, Lines};
use messaging_ipc::methods::Method;
use messaging_ipc::reply::{error_line, result_line};
use messaging_ipc::request::{Request, RequestId};
use messaging_ipc::shapes::DaemonHealth;
use messaging_runtime::ancestry::{ProcessAncestry, ProcessIdentity};
use messaging_runtime::local::{self, LocalStream, ReadHalf};
use serde_json::{Map, Value};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::timeout;

use super::queue::{IpcOutputSender, IpcWriterTask, queue};
use crate::children::RunningServices;
use crate::engine_thread::{ChannelClosedError, EngineInbox};

/// The engine as a connection sees it.
pub(super) struct EngineHandle {
    /// The engine's inbox.
    pub(super) inbox: EngineInbox,
    /// The engine's health after its last turn. `daemon.health` is answered from here, so that a
    /// slow disk or a long turn does not delay a supervisor.
    pub(super) health: watch::Receiver<DaemonHealth>,
    pub(super) services: RunningServices,
}

/// Serves one connection until it ends. The engine thread is notified of it
/// only after the hello is written.
pub(super) async fn serve(
    stream: LocalStream,
    conn: ConnId,
    tier: SocketTier,
    hello: &[u8],
    engine: &EngineHandle,
) {
    // Look up the client's process ancestry before the hello, because the client may exit right
    // after it.
    let ancestry = client_ancestry(&stream, &engine.services);
    let (read, mut write) = stream.into_split();
    match timeout(HELLO_TIMEOUT, write.write_all(hello)).await {
        Ok(Ok(())) => {}
        Ok(Err(_)) | Err(_) => return,
    }
    let (queue, writer, cut) = queue(write);
    if engine
        .inbox
        .open(DaemonInput::IpcOpened { conn, tier, lineage: ancestry }, conn, queue)
        .await
        .is_err()
    {
        return;
    }
    tokio::select! {
        biased;
        _ = cut => {}
        () = read_and_write(read, writer, conn, engine) => {}
    }
    // Ignore the error if the owner has already ended.
    let _ = engine.inbox.put(DaemonInput::IpcClosed { conn }).await;
}

async fn read_and_write(
    mut read: ReadHalf,
    writer: IpcWriterTask,
    conn: ConnId,
    engine: &EngineHandle,
) {
    let output_sender = Arc::clone(&writer.outlet);
    let mut write_loop = pin!(writer.run());
    let read_result = tokio::select! {
        () = &mut write_loop => return,
        ended = read_requests(&mut read, &output_sender, conn, engine) => ended,
    };
    match read_result {
        Ok(IpcCloseReason::Closed) => {
            // The client closed its write side. Requests in flight are still answered.
            let all_answered = async {
                let _ = output_sender.slots.acquire_many(ALL_SLOTS).await;
            };
            let _ = timeout(LAST_ANSWERS, async {
                tokio::select! {
                    () = &mut write_loop => {}
                    () = all_answered => {}
                }
            })
            .await;
        }
        Ok(IpcCloseReason::TooLong) => {
            output_sender.answer(error_line(None, Refusal::LineTooLong.into()));
            output_sender.close_after_queued();
            // Keep draining, so that a client that is still writing can finish and read the error.
            let _ = timeout(LINGER, async {
                write_loop.await;
                drain_input(&mut read).await;
            })
            .await;
        }
        Err(ChannelClosedError) => {
            // The owner is stopping, and closes the connection through the queue.
            let _ = timeout(LINGER, write_loop).await;
        }
    }
}

enum IpcCloseReason {
    Closed,
    TooLong,
}

/// Returns the client's process ancestry, starting from the pid that the kernel reports. A pid that
/// was reused meanwhile gives another process's ancestry.
fn client_ancestry(stream: &LocalStream, services: &RunningServices) -> ClientProcessAncestry {
    let pid = local::peer(stream);
    // A program that runs the daemon in its own process is no agent's command.
    if pid == Some(std::process::id()) {
        return ClientProcessAncestry { shows_person: true, ..ClientProcessAncestry::default() };
    }
    let service = pid.and_then(|pid| services.of_process(pid));
    let family = if service.is_none() { pid.and_then(ProcessAncestry::of) } else { None };
    let Some(ancestry) = family else {
        return ClientProcessAncestry { service, ..ClientProcessAncestry::default() };
    };
    let id = |process: ProcessIdentity| ProcessId { pid: process.pid, start: process.start };
    let host = ancestry.agents_host();
    let shows_person = caller::shows_person(&ancestry);
    ClientProcessAncestry {
        process: Some(id(ancestry.me)),
        host: host.map(id),
        shares_hosts_session: host
            .is_some_and(|host| host.session_id() == ancestry.me.session_id()),
        is_started_by_window: caller::is_started_by_window(&ancestry),
        shows_person,
        is_typed: shows_person && ancestry.reads_known_terminal(),
        // This cannot be detected on Windows.
        has_terminal: cfg!(unix) && ancestry.me.reads_terminal(),
        shows_agent: caller::shows_agent(&ancestry) || caller::is_mcp_server(ancestry.me),
        ancestors: ancestry.ancestors.iter().map(|(process, _)| id(*process)).collect(),
        service,
    }
}

/// Reads requests and passes them to the engine thread, up to the limit on requests in flight.
/// Malformed requests and health checks are answered here.
async fn read_requests(
    read: &mut ReadHalf,
    outlet: &IpcOutputSender,
    conn: ConnId,
    engine: &EngineHandle,
) -> Result<IpcCloseReason, ChannelClosedError> {
    let mut lines = Lines::new(LINE_BYTES);
    let mut chunk = vec![0; CHUNK];
    loop {
        let Ok(slot) = outlet.slots.acquire().await else { return Ok(IpcCloseReason::Closed) };
        let line = loop {
            match lines.next_line() {
                Ok(Some(line)) => break line,
                Ok(None) => {}
                Err(_) => return Ok(IpcCloseReason::TooLong),
            }
            match read.read(&mut chunk).await {
                Ok(0) | Err(_) => return Ok(IpcCloseReason::Closed),
                Ok(bytes) => lines.push(chunk.get(..bytes).unwrap_or_default()),
            }
        };
        slot.forget();
        match Request::parse(&line) {
            Ok(request) if asks_for_health(&request) => {
                let health = engine.health.borrow().clone();
                outlet.answer(result_line(&request.id, &health));
            }
            Ok(request) => engine.inbox.put(DaemonInput::IpcRequest { conn, request }).await?,
            Err(bad) => {
                let id = bad.id().cloned().or_else(|| RequestId::find_in(&line));
                outlet.answer(error_line(id.as_ref(), bad.error()));
            }
        }
    }
}

/// Whether a request is a well-formed `daemon.health`. The engine reports the errors of a malformed
/// one.
fn asks_for_health(request: &Request) -> bool {
    let is_empty_object = |params: &Value| params.as_object().is_some_and(Map::is_empty);
    request.method == Method::DaemonHealth.name()
        && request.grant.is_none()
        && request.params.as_ref().is_none_or(is_empty_object)
}

async fn drain_input(read: &mut ReadHalf) {
    let mut buffer = vec![0; CHUNK];
    while read.read(&mut buffer).await.is_ok_and(|bytes| bytes > 0) {}
}

/// The maximum number of requests in flight on one connection.
const ALL_SLOTS: u32 = 64;
const _: () = assert!(ALL_SLOTS as usize == IN_FLIGHT);
const HELLO_TIMEOUT: Duration = Duration::from_secs(3);
/// How long pending answers may take after a client has closed its write side.
const LAST_ANSWERS: Duration = Duration::from_secs(2);
const LINGER: Duration = Duration::from_secs(1);
const CHUNK: usize = 16 * 1024;

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use messaging_ipc::scalars::OrNull;
    use messaging_ipc::shapes::{DaemonState, DirectoryHealth, RelayState};
    use tokio::io::{AsyncBufReadExt, BufReader};

    use super::*;

    fn health(busy: bool) -> DaemonHealth {
        DaemonHealth {
            state: DaemonState::Running,
            relay: RelayState::Connected,
            directory: DirectoryHealth::Ok,
            alarm: OrNull(None),
            busy,
            version: "1".to_owned(),
            store_schema: 1,
        }
    }

    #[tokio::test]
    async fn health_is_answered_while_the_engine_is_in_a_turn() {
        // Nothing reads this inbox, which simulates a turn that is blocked on the disk.
        let (inbox, mut arrivals) = EngineInbox::new();
        let (told, seen) = watch::channel(health(false));
        let engine = EngineHandle { inbox, health: seen, services: RunningServices::default() };
        let (ours, theirs) = LocalStream::pair().unwrap();
        let serving = tokio::spawn(async move {
            serve(theirs, ConnId(1), SocketTier::Agent, b"hello\n", &engine).await;
        });
        let (read, mut write) = ours.into_split();
        let mut lines = BufReader::new(read).lines();
        assert_eq!(lines.next_line().await.unwrap().unwrap(), "hello");
        let mut asked = Vec::new();
        for (n, busy) in [false, true].into_iter().enumerate() {
            told.send_replace(health(busy));
            let ask = format!("{{\"jsonrpc\":\"2.0\",\"id\":{n},\"method\":\"daemon.health\"}}\n");
            write.write_all(ask.as_bytes()).await.unwrap();
            let line = lines.next_line().await.unwrap().unwrap();
            let answer: Value = serde_json::from_str(&line).unwrap();
            asked.push((answer["id"].clone(), answer["result"]["busy"].clone()));
        }
        assert_eq!(asked, [(0.into(), false.into()), (1.into(), true.into())]);

        // A malformed health request is left for the engine to refuse.
        let wrong =
            b"{\"jsonrpc\":\"2.0\",\"id\":3,\"method\":\"daemon.health\",\"params\":{\"x\":1}}\n";
        write.write_all(wrong).await.unwrap();
        drop((write, lines));
        serving.await.unwrap();
        let mut methods = Vec::new();
        while let Ok(arrival) = arrivals.try_recv() {
            if let crate::engine_thread::EngineInboxItem::Input {
                input: DaemonInput::IpcRequest { request, .. },
                ..
            } = arrival
            {
                methods.push(request.method);
            }
        }
        assert_eq!(methods, ["daemon.health"]);
    }
}
