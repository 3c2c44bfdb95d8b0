//! One connection: hello first, then requests in and lines out, until either side ends it.
//!
//! Spec: §8.2 "Hello"

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use messaging_daemon_engine::{ConnId, In, Lineage, ProcessId, Tier};
use messaging_ipc::error::Refusal;
use messaging_ipc::line::{IN_FLIGHT, LINE_BYTES, Lines};
use messaging_ipc::methods::Method;
use messaging_ipc::reply::{error_line, result_line};
use messaging_ipc::request::Request;
use messaging_ipc::shapes::DaemonHealth;
use messaging_runtime::family::{Family, Process};
use messaging_runtime::local::{self, ReadHalf, Stream};
use serde_json::{Map, Value};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::timeout;

use super::queue::{Outlet, Writer, queue};
use crate::owner::{Gone, Inbox};

/// The engine as a connection sees it.
pub(super) struct Engine {
    /// Where its inputs go.
    pub(super) inbox: Inbox,
    /// How it was after its last turn: `daemon.health` is answered from here, so that neither a slow disk nor a
    /// long turn keeps whoever watches over the daemon waiting.
    pub(super) health: watch::Receiver<DaemonHealth>,
}

/// Serves one connection to its end. The owner hears of it only after the hello is written.
pub(super) async fn serve(stream: Stream, conn: ConnId, tier: Tier, hello: &[u8], engine: &Engine) {
    // Asked before the hello: a client may be gone right after it.
    let lineage = lineage(&stream);
    let (read, mut write) = stream.into_split();
    match timeout(HELLO_TIMEOUT, write.write_all(hello)).await {
        Ok(Ok(())) => {}
        Ok(Err(_)) | Err(_) => return,
    }
    let (queue, writer, cut) = queue(write);
    if engine.inbox.open(In::IpcOpened { conn, tier, lineage }, conn, queue).await.is_err() {
        return;
    }
    tokio::select! {
        biased;
        _ = cut => {}
        () = talk(read, writer, conn, engine) => {}
    }
    // An owner that is gone has no use for goodbyes.
    let _ = engine.inbox.put(In::IpcClosed { conn }).await;
}

async fn talk(mut read: ReadHalf, writer: Writer, conn: ConnId, engine: &Engine) {
    let outlet = Arc::clone(&writer.outlet);
    let mut speak = pin!(writer.run());
    let ended = tokio::select! {
        () = &mut speak => return,
        ended = listen(&mut read, &outlet, conn, engine) => ended,
    };
    match ended {
        Ok(Ended::Closed) => {
            // The client said all it had to say; what is under way is still answered.
            let answered = async {
                let _ = outlet.slots.acquire_many(ALL_SLOTS).await;
            };
            let _ = timeout(LAST_ANSWERS, async {
                tokio::select! {
                    () = &mut speak => {}
                    () = answered => {}
                }
            })
            .await;
        }
        Ok(Ended::TooLong) => {
            outlet.answer(error_line(None, Refusal::LineTooLong.into()));
            outlet.end();
            // Reading on lets the client come to the answer: it is still busy writing.
            let _ = timeout(LINGER, async {
                speak.await;
                discard(&mut read).await;
            })
            .await;
        }
        Err(Gone) => {
            // The owner says goodbye through the queue.
            let _ = timeout(LINGER, speak).await;
        }
    }
}

enum Ended {
    Closed,
    TooLong,
}

/// Who started the client. The kernel names its process; an id that was used again in the meantime is another family.
fn lineage(stream: &Stream) -> Lineage {
    let Some(family) = local::peer(stream).and_then(Family::of) else { return Lineage::default() };
    let id = |process: Process| ProcessId { pid: process.pid, start: process.start };
    Lineage {
        process: Some(id(family.me)),
        host: family.agents_host().map(id),
        is_typed: family.is_typed(),
        // Windows cannot tell.
        has_terminal: cfg!(unix) && family.me.reads_terminal(),
        shows_agent: messaging_harness::caller::shows_agent(&family),
        ancestors: family.ancestors.iter().map(|(process, _)| id(*process)).collect(),
    }
}

/// Reads requests and brings them to the owner, while slots are free. What is no request at all
/// is answered here, and so is who asks for the health alone.
async fn listen(
    read: &mut ReadHalf,
    outlet: &Outlet,
    conn: ConnId,
    engine: &Engine,
) -> Result<Ended, Gone> {
    let mut lines = Lines::new(LINE_BYTES);
    let mut chunk = vec![0; CHUNK];
    loop {
        let Ok(slot) = outlet.slots.acquire().await else { return Ok(Ended::Closed) };
        let line = loop {
            match lines.next_line() {
                Ok(Some(line)) => break line,
                Ok(None) => {}
                Err(_) => return Ok(Ended::TooLong),
            }
            match read.read(&mut chunk).await {
                Ok(0) | Err(_) => return Ok(Ended::Closed),
                Ok(bytes) => lines.push(chunk.get(..bytes).unwrap_or_default()),
            }
        };
        slot.forget();
        match Request::parse(&line) {
            Ok(request) if asks_for_health(&request) => {
                let health = engine.health.borrow().clone();
                outlet.answer(result_line(&request.id, &health));
            }
            Ok(request) => engine.inbox.put(In::IpcRequest { conn, request }).await?,
            Err(bad) => outlet.answer(error_line(bad.id(), bad.error())),
        }
    }
}

/// Whether a request is `daemon.health` as it should be; what is wrong with another one is the engine's to say.
fn asks_for_health(request: &Request) -> bool {
    let has_nothing = |params: &Value| params.as_object().is_some_and(Map::is_empty);
    request.method == Method::DaemonHealth.name()
        && request.grant.is_none()
        && request.params.as_ref().is_none_or(has_nothing)
}

async fn discard(read: &mut ReadHalf) {
    let mut waste = vec![0; CHUNK];
    while read.read(&mut waste).await.is_ok_and(|bytes| bytes > 0) {}
}

/// Every slot of a connection free again.
const ALL_SLOTS: u32 = 64;
const _: () = assert!(ALL_SLOTS as usize == IN_FLIGHT);
const HELLO_TIMEOUT: Duration = Duration::from_secs(3);
/// What a client that has closed its side gets for the answers under way.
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
        // Nobody takes what arrives here: a turn that waits for its disk.
        let (inbox, mut arrivals) = Inbox::new();
        let (told, seen) = watch::channel(health(false));
        let engine = Engine { inbox, health: seen };
        let (ours, theirs) = Stream::pair().unwrap();
        let serving = tokio::spawn(async move {
            serve(theirs, ConnId(1), Tier::Agent, b"hello\n", &engine).await;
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

        // What is not asked as it should be is the engine's to refuse.
        let wrong =
            b"{\"jsonrpc\":\"2.0\",\"id\":3,\"method\":\"daemon.health\",\"params\":{\"x\":1}}\n";
        write.write_all(wrong).await.unwrap();
        drop((write, lines));
        serving.await.unwrap();
        let mut methods = Vec::new();
        while let Ok(arrival) = arrivals.try_recv() {
            if let crate::owner::Arrival::Input { input: In::IpcRequest { request, .. }, .. } =
                arrival
            {
                methods.push(request.method);
            }
        }
        assert_eq!(methods, ["daemon.health"]);
    }
}
