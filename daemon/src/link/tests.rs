//! Tests the link against a scripted relay.

use futures_util::FutureExt as _;
use messaging_daemon_engine::config::RelayAccess;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_tungstenite::tungstenite::handshake::server::{Request as Upgrade, Response};
use tokio_tungstenite::tungstenite::protocol::CloseFrame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use super::dial::SUB_PROTOCOL;
use super::*;
use crate::engine_thread::EngineInboxItem;

pub(super) const MAX_FRAME: usize = 1_000;

/// The relay's side of one connection, and the link's command and report channels.
pub(super) struct RelayLinkFixture {
    listener: TcpListener,
    pub(super) commands: mpsc::UnboundedSender<LinkCommand>,
    reports: mpsc::Receiver<EngineInboxItem>,
    task: JoinHandle<Result<(), ChannelClosedError>>,
}

impl RelayLinkFixture {
    async fn new() -> RelayLinkFixture {
        RelayLinkFixture::with(OutboundConnector::default()).await
    }

    pub(super) async fn with(connector: OutboundConnector) -> RelayLinkFixture {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (inbox, reports) = EngineInbox::new();
        let (commands, receiver) = mpsc::unbounded_channel();
        let task = tokio::spawn(serve(receiver, inbox, connector));
        RelayLinkFixture { listener, commands, reports, task }
    }

    fn url(&self) -> String {
        format!("ws://{}/v1/connect", self.listener.local_addr().unwrap())
    }

    fn dial(&self, link: u64) {
        let dial = LinkCommand::Dial {
            relay_access: RelayAccess::default(),
            link: LinkId(link),
            url: self.url(),
            max_frame: MAX_FRAME,
        };
        self.commands.send(dial).unwrap();
    }

    async fn accept(&self) -> WebSocketStream<TcpStream> {
        let (stream, _) = self.listener.accept().await.unwrap();
        #[allow(clippy::result_large_err, reason = "the signature is the library's")]
        let choose = |upgrade: &Upgrade, mut response: Response| {
            let offered = upgrade.headers().get("Sec-WebSocket-Protocol").unwrap();
            assert_eq!(offered, SUB_PROTOCOL);
            response.headers_mut().insert("Sec-WebSocket-Protocol", offered.clone());
            Ok(response)
        };
        tokio_tungstenite::accept_hdr_async(stream, choose).await.unwrap()
    }

    pub(super) async fn report(&mut self) -> DaemonInput {
        match self.reports.recv().await.unwrap() {
            EngineInboxItem::Input { input, .. } => input,
            EngineInboxItem::Opened { .. } => panic!("a link opens no connection"),
        }
    }

    async fn up(&mut self, link: u64) -> WebSocketStream<TcpStream> {
        self.dial(link);
        let server = self.accept().await;
        assert!(
            matches!(self.report().await, DaemonInput::LinkUp { link: up, tls_group: None } if up == LinkId(link))
        );
        server
    }

    pub(super) async fn expect_down(&mut self, link: u64, close: Option<u16>, why: RelayLinkError) {
        match self.report().await {
            DaemonInput::LinkDown { link: down, close: code, why: fault } => {
                assert_eq!((down, code, fault), (LinkId(link), close, why));
            }
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn frames_go_both_ways_and_a_close_tells_its_code() {
    let mut rig = RelayLinkFixture::new().await;
    let mut server = rig.up(1).await;
    server.send(Message::text("challenge")).await.unwrap();
    match rig.report().await {
        DaemonInput::LinkFrame { link: LinkId(1), text } => assert_eq!(text, "challenge"),
        other => panic!("{other:?}"),
    }
    let hello = LinkCommand::Send { link: LinkId(1), text: "hello".into() };
    rig.commands.send(hello).unwrap();
    assert_eq!(server.next().await.unwrap().unwrap(), Message::text("hello"));
    let frame = CloseFrame { code: CloseCode::from(4001), reason: "".into() };
    server.close(Some(frame)).await.unwrap();
    rig.expect_down(1, Some(4001), RelayLinkError::Closed).await;
}

#[tokio::test]
async fn refused_connection_and_plain_http_answer_have_distinct_errors() {
    let mut rig = RelayLinkFixture::new().await;
    let gone = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let url = format!("ws://{gone}/v1/connect");
    rig.commands
        .send(LinkCommand::Dial {
            relay_access: RelayAccess::default(),
            link: LinkId(1),
            url,
            max_frame: MAX_FRAME,
        })
        .unwrap();
    rig.expect_down(1, None, RelayLinkError::Refused).await;

    for (status, why) in [
        ("503 Service Unavailable", RelayLinkError::Full),
        ("404 Not Found", RelayLinkError::Upgrade),
    ] {
        rig.dial(2);
        let (mut stream, _) = rig.listener.accept().await.unwrap();
        let answer = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n");
        tokio::io::AsyncWriteExt::write_all(&mut stream, answer.as_bytes()).await.unwrap();
        rig.expect_down(2, None, why).await;
    }
    assert!(
        RelayLinkError::Full.as_str().starts_with("the relay is unavailable"),
        "a 503 has many causes"
    );
}

#[tokio::test]
async fn plain_text_never_leaves_the_machine() {
    let connector = OutboundConnector::default();
    assert_eq!(
        dial("ws://192.0.2.1:1/v1/connect", None, 10, &connector).await.err(),
        Some(RelayLinkError::NotLoopback)
    );
}

#[tokio::test]
async fn the_frame_limit_is_exact() {
    for (bytes, passes) in [(MAX_FRAME, true), (MAX_FRAME + 1, false)] {
        let mut rig = RelayLinkFixture::new().await;
        let mut server = rig.up(1).await;
        server.send(Message::text("x".repeat(bytes))).await.unwrap();
        match rig.report().await {
            DaemonInput::LinkFrame { .. } => assert!(passes, "{bytes}"),
            DaemonInput::LinkDown { why, .. } => {
                assert_eq!((passes, why), (false, RelayLinkError::FrameTooLarge), "{bytes}");
            }
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn a_binary_message_ends_the_link() {
    let mut rig = RelayLinkFixture::new().await;
    let mut server = rig.up(1).await;
    server.send(Message::binary(vec![1])).await.unwrap();
    rig.expect_down(1, None, RelayLinkError::Protocol).await;
}

#[tokio::test]
async fn killed_relay_is_not_reported_as_a_protocol_error() {
    let mut rig = RelayLinkFixture::new().await;
    drop(rig.up(1).await);
    rig.expect_down(1, None, RelayLinkError::Closed).await;
}

#[tokio::test]
async fn new_connection_silently_replaces_the_old_one() {
    let mut rig = RelayLinkFixture::new().await;
    let mut first = rig.up(1).await;
    let mut second = rig.up(2).await;
    assert!(!matches!(first.next().await, Some(Ok(Message::Text(_)))));
    // A send for the old link is dropped.
    for (link, text) in [(1, "old"), (2, "new")] {
        let send = LinkCommand::Send { link: LinkId(link), text: text.into() };
        rig.commands.send(send).unwrap();
    }
    assert_eq!(second.next().await.unwrap().unwrap(), Message::text("new"));
}

#[tokio::test]
async fn close_is_graceful_and_also_cancels_a_connection_attempt() {
    let mut rig = RelayLinkFixture::new().await;
    let mut server = rig.up(1).await;
    rig.commands.send(LinkCommand::Close { link: LinkId(1) }).unwrap();
    assert!(matches!(server.next().await, Some(Ok(Message::Close(_)))));
    rig.expect_down(1, None, RelayLinkError::Closed).await;

    rig.dial(2);
    let (_mute, _) = rig.listener.accept().await.unwrap();
    rig.commands.send(LinkCommand::Close { link: LinkId(2) }).unwrap();
    rig.expect_down(2, None, RelayLinkError::Closed).await;
}

#[tokio::test]
async fn a_quiet_relay_that_answers_pings_keeps_its_link_and_a_dead_one_is_found_within_a_minute() {
    let mut rig = RelayLinkFixture::new().await;
    let mut server = rig.up(1).await;
    tokio::time::pause();
    let began = Instant::now();
    let (last_words, mut told) = tokio::sync::oneshot::channel::<()>();
    let alive = tokio::spawn(async move {
        // Reading answers pings automatically. The server stops reading when it is signalled.
        loop {
            tokio::select! {
                _ = &mut told => return server,
                message = server.next() => assert!(matches!(message, Some(Ok(Message::Ping(_))))),
            }
        }
    });
    tokio::time::sleep(Duration::from_secs(3_600)).await;
    last_words.send(()).unwrap();
    let _held = alive.await.unwrap();
    rig.expect_down(1, None, RelayLinkError::Silent).await;
    let lasted = began.elapsed() - Duration::from_secs(3_600);
    assert!(lasted <= Duration::from_secs(60), "{lasted:?}");
}

#[tokio::test]
async fn a_relay_that_falls_silent_is_given_up() {
    let mut rig = RelayLinkFixture::new().await;
    let _server = rig.up(1).await;
    tokio::time::pause();
    rig.expect_down(1, None, RelayLinkError::Silent).await;
}

/// Makes the link write to a relay that never reads, until the socket is full.
async fn clog(rig: &mut RelayLinkFixture) -> WebSocketStream<TcpStream> {
    let server = rig.up(1).await;
    for _ in 0..64 {
        let send = LinkCommand::Send { link: LinkId(1), text: "x".repeat(1 << 20) };
        rig.commands.send(send).unwrap();
    }
    server
}

#[tokio::test]
async fn a_relay_that_reads_nothing_holds_neither_its_link_nor_the_next() {
    let mut rig = RelayLinkFixture::new().await;
    let mut clogged = clog(&mut rig).await;
    // Frames from the relay still arrive.
    clogged.send(Message::text("still here")).await.unwrap();
    assert!(matches!(rig.report().await, DaemonInput::LinkFrame { .. }));
    rig.commands.send(LinkCommand::Close { link: LinkId(1) }).unwrap();
    tokio::time::pause();
    rig.expect_down(1, None, RelayLinkError::Closed).await;
    tokio::time::resume();
    drop(clogged);

    let clogged = clog(&mut rig).await;
    let _next = rig.up(2).await;
    drop(clogged);
}

#[tokio::test]
async fn a_relay_that_reads_nothing_is_given_up_in_the_end() {
    let mut rig = RelayLinkFixture::new().await;
    let mut clogged = clog(&mut rig).await;
    tokio::time::pause();
    tokio::spawn(async move {
        // The relay's pings show that it is still alive.
        let mut ping = tokio::time::interval(SILENCE / 3);
        while clogged.send(Message::Ping(Vec::new().into())).await.is_ok() {
            ping.tick().await;
        }
    });
    rig.expect_down(1, None, RelayLinkError::Silent).await;
}

#[tokio::test]
async fn reading_pauses_while_the_write_backlog_to_the_relay_is_full() {
    let backlog = LinkWriteBacklog::default();
    backlog.add(BACKLOG - TEXT_COST);
    assert!(backlog.wait_for_capacity().now_or_never().is_some());
    backlog.add(1);
    backlog.add(1);
    let mut room = pin!(backlog.wait_for_capacity());
    assert!(room.as_mut().now_or_never().is_none());
    backlog.subtract(1);
    assert!(room.as_mut().now_or_never().is_none());
    backlog.subtract(1);
    room.await;
}

#[tokio::test]
async fn frames_queued_before_a_close_are_written_first() {
    let mut rig = RelayLinkFixture::new().await;
    let mut server = rig.up(1).await;
    for n in 0..50 {
        rig.commands.send(LinkCommand::Send { link: LinkId(1), text: n.to_string() }).unwrap();
    }
    rig.commands.send(LinkCommand::Close { link: LinkId(1) }).unwrap();
    for n in 0..50 {
        assert_eq!(server.next().await.unwrap().unwrap(), Message::text(n.to_string()));
    }
    assert!(matches!(server.next().await, Some(Ok(Message::Close(_)))));
}

#[tokio::test]
async fn a_relay_that_never_upgrades_is_given_up() {
    let mut rig = RelayLinkFixture::new().await;
    rig.dial(1);
    let (_mute, _) = rig.listener.accept().await.unwrap();
    tokio::time::pause();
    rig.expect_down(1, None, RelayLinkError::TimedOut).await;
}

#[tokio::test]
async fn the_task_ends_with_its_commands() {
    let RelayLinkFixture { commands, task, .. } = RelayLinkFixture::new().await;
    drop(commands);
    assert!(task.await.unwrap().is_err());
}
