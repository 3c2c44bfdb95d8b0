//! The test harness: an in-process relay, WebSocket clients, and devices that sign.

use std::future::Future;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, mpsc};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::{SinkExt as _, StreamExt as _};
use messaging_core::code::Code;
use messaging_core::envelope::{End, SealedType};
use messaging_core::ids::{Hash, Label, MachineId, Req, RosterPerson, TeamName, Ulid};
use messaging_core::keys::Identity;
use messaging_core::realm::Anchor;
use messaging_core::roster::{self, Live, Member, Op, Role, Roster};
use messaging_core::seal::{SealRequest, seal};
use messaging_core::ticket::InviteTicket;
use messaging_core::time::Ms;
use messaging_core::{invite, random};
use messaging_relay::{GenesisPolicy, RelayServer, RelayServerConfig, UnexpectedExitError};
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::log::{JsonLogger, LogSeverity};
use messaging_wire::{Challenge, ClientFrame, CloseCode, Hello, RelayFrame, RosterAppend};
use rustls::ClientConfig;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{
    Connector, MaybeTlsStream, WebSocketStream, connect_async, connect_async_tls_with_config,
};

use crate::metrics::ParsedMetricsPage;

/// The timeout for any wait. It is long enough for any machine, so reaching it fails the test.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Awaits a future, and panics on timeout.
pub(crate) async fn soon<T>(what: impl Future<Output = T>) -> T {
    tokio::time::timeout(WAIT_TIMEOUT, what).await.expect("what was waited for came")
}

/// The pause between two looks at a state that has no event.
pub(crate) const POLL: Duration = Duration::from_millis(5);

pub(crate) fn now() -> Ms {
    Ms(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis().try_into().unwrap())
}

/// A relay that clients can connect to.
pub(crate) trait ConnectableRelay {
    fn reached_at(&self) -> SocketAddr;

    /// The client's TLS settings, when the relay terminates TLS.
    fn tls(&self) -> Option<Arc<ClientConfig>> {
        None
    }
}

impl ConnectableRelay for TestRelay {
    fn reached_at(&self) -> SocketAddr {
        self.address
    }
}

/// A running relay. Dropping it ends it without a graceful shutdown.
pub(crate) struct TestRelay {
    pub(crate) address: SocketAddr,
    metrics: SocketAddr,
    pub(crate) id: String,
    pub(crate) db: PathBuf,
    folder: TempDir,
    stop: oneshot::Sender<()>,
    served: JoinHandle<Result<(), UnexpectedExitError>>,
    lines: mpsc::Receiver<String>,
}

impl TestRelay {
    /// Starts a relay on which any device may create a team.
    pub(crate) async fn start() -> Self {
        Self::with(|_| {}).await
    }

    /// Starts a relay with the team of [`two_members`].
    pub(crate) async fn with_two_members()
    -> (Self, RelayTestTeam, WebSocketTestClient, RelayTestDevice, WebSocketTestClient) {
        let relay = Self::start().await;
        let (team, admin, bob, link) = two_members(&relay).await;
        (relay, team, admin, bob, link)
    }

    pub(crate) async fn with(adjust: impl FnOnce(&mut RelayServerConfig)) -> Self {
        Self::on(TempDir::new().unwrap(), adjust).await
    }

    /// Starts a relay on `relay.db` in `folder`, creating it if needed.
    pub(crate) async fn on(folder: TempDir, adjust: impl FnOnce(&mut RelayServerConfig)) -> Self {
        let db = folder.path().join("relay.db");
        let mut config = RelayServerConfig::loopback(db.clone());
        config.genesis = GenesisPolicy::Any;
        config.metrics = Some("127.0.0.1:0".parse().unwrap());
        adjust(&mut config);
        let (sender, lines) = mpsc::channel();
        let log = JsonLogger::to(LogSeverity::Debug, TestLogWriter(sender));
        let relay = RelayServer::start(config, log).await.unwrap();
        let address = relay.address();
        let id = relay.relay_id().to_owned();
        let metrics = relay.metrics_address().unwrap();
        let (stop, stopped) = oneshot::channel::<()>();
        let served = tokio::spawn(relay.serve(async move {
            let _ = stopped.await;
        }));
        Self { address, metrics, id, db, folder, stop, served, lines }
    }

    /// Asks the relay to stop.
    pub(crate) fn ask_to_stop(self) -> StoppingTestRelay {
        self.stop.send(()).unwrap();
        StoppingTestRelay { folder: self.folder, served: self.served, lines: self.lines }
    }

    /// Restarts the relay on the same store. Its clients must have disconnected, because shutdown
    /// waits for them.
    pub(crate) async fn restart(self) -> Self {
        let (folder, _) = self.ask_to_stop().ended().await;
        Self::on(folder, |_| {}).await
    }

    /// Fetches the current metrics.
    pub(crate) async fn metrics(&self) -> ParsedMetricsPage {
        let (status, head, body) = get(self.metrics, "/metrics").await;
        assert_eq!(status, 200);
        assert!(head.contains("content-type: text/plain; version=0.0.4"), "{head}");
        ParsedMetricsPage::read(&body)
    }

    /// Waits until a sample has this value.
    pub(crate) async fn shows(&self, sample: &str, value: f64) {
        let waited = async {
            while self.metrics().await.get(sample) != value {
                tokio::time::sleep(POLL).await;
            }
        };
        soon(waited).await;
    }

    pub(crate) fn metrics_at(&self) -> SocketAddr {
        self.metrics
    }

    /// Waits for the next log line with this event.
    pub(crate) fn event(&self, event: &str) -> Value {
        loop {
            let line = self.lines.recv_timeout(WAIT_TIMEOUT).expect("the event is logged");
            let line: Value = serde_json::from_str(&line).unwrap();
            if line["event"] == event {
                return line;
            }
        }
    }
}

/// A relay that was asked to stop.
pub(crate) struct StoppingTestRelay {
    folder: TempDir,
    served: JoinHandle<Result<(), UnexpectedExitError>>,
    lines: mpsc::Receiver<String>,
}

impl StoppingTestRelay {
    /// Waits for the relay to stop, and returns its folder and its log.
    pub(crate) async fn ended(self) -> (TempDir, Vec<Value>) {
        soon(self.served).await.unwrap().unwrap();
        let lines = self.lines.try_iter().map(|line| serde_json::from_str(&line).unwrap());
        (self.folder, lines.collect())
    }
}

/// A log writer that sends each line to a channel.
struct TestLogWriter(mpsc::Sender<String>);

impl std::io::Write for TestLogWriter {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        let _ = self.0.send(String::from_utf8(line.to_vec()).unwrap());
        Ok(line.len())
    }
    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Sends one request on a new socket. Returns the status, headers and body.
pub(crate) async fn http(address: SocketAddr, request: &str) -> (u16, String, String) {
    let mut socket = TcpStream::connect(address).await.unwrap();
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut answer = Vec::new();
    let mut chunk = [0; 4096];
    // An upgraded socket stays open, so stop after the headers.
    while let Ok(n @ 1..) = soon(socket.read(&mut chunk)).await {
        answer.extend_from_slice(&chunk[..n]);
        if answer.starts_with(b"HTTP/1.1 101") {
            break;
        }
    }
    let answer = String::from_utf8_lossy(&answer).into_owned();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or((&answer, ""));
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    (status, head.to_lowercase(), body.to_owned())
}

/// Sends a plain `GET` with `connection: close`.
pub(crate) async fn get(address: SocketAddr, path: &str) -> (u16, String, String) {
    http(address, &format!("GET {path} HTTP/1.1\r\nhost: relay\r\nconnection: close\r\n\r\n")).await
}

/// A client on a WebSocket.
pub(crate) struct WebSocketTestClient {
    socket: WebSocketStream<MaybeTlsStream<TcpStream>>,
}

impl WebSocketTestClient {
    /// Connects, or returns the HTTP status if the relay refuses the upgrade.
    pub(crate) async fn try_dial(address: SocketAddr) -> Result<Self, u16> {
        Self::dial_for(address, &[]).await
    }

    /// Connects as a proxy would, with these `X-Forwarded-For` lines.
    pub(crate) async fn dial_for(address: SocketAddr, forwarded: &[&str]) -> Result<Self, u16> {
        Self::dial_url(&format!("ws://{address}/v1/connect"), forwarded).await
    }

    /// Connects to a full URL, as found in a ticket.
    pub(crate) async fn dial_url(url: &str, forwarded: &[&str]) -> Result<Self, u16> {
        let mut request = url.into_client_request().unwrap();
        for line in forwarded {
            request.headers_mut().append("x-forwarded-for", line.parse().unwrap());
        }
        match soon(connect_async(request)).await {
            Ok((socket, _)) => Ok(Self { socket }),
            Err(Error::Http(response)) => Err(response.status().as_u16()),
            Err(error) => panic!("{error}"),
        }
    }

    /// Connects with or without TLS, as the relay needs.
    pub(crate) async fn try_reach(relay: &impl ConnectableRelay) -> Result<Self, Box<Error>> {
        let connector = relay.tls().map(Connector::Rustls);
        let scheme = if connector.is_some() { "wss" } else { "ws" };
        let url = format!("{scheme}://{}/v1/connect", relay.reached_at());
        let (socket, _) = soon(connect_async_tls_with_config(url, None, false, connector)).await?;
        Ok(Self { socket })
    }

    /// Connects and reads the challenge.
    pub(crate) async fn dial(relay: &impl ConnectableRelay) -> (Self, Challenge) {
        let mut client = Self::try_reach(relay).await.unwrap();
        match client.next().await {
            RelayFrame::Challenge(challenge) => (client, challenge),
            other => panic!("{other:?}"),
        }
    }

    /// Connects as a device of a team and reads the welcome.
    pub(crate) async fn login(
        relay: &impl ConnectableRelay,
        team: &Hash,
        identity: &Identity,
    ) -> Self {
        let (mut client, challenge) = Self::dial(relay).await;
        client.hello(&challenge, team, identity).await;
        match client.next().await {
            RelayFrame::Welcome(_) => client,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) async fn hello(&mut self, challenge: &Challenge, team: &Hash, identity: &Identity) {
        let hello = Hello::sign(challenge, team, now(), &identity.signing).unwrap();
        self.send(&ClientFrame::Hello(hello)).await;
    }

    pub(crate) async fn send(&mut self, frame: &ClientFrame) {
        self.send_text(frame.print()).await;
    }

    pub(crate) async fn send_text(&mut self, text: impl Into<String>) {
        self.message(Message::text(text.into())).await;
    }

    pub(crate) async fn message(&mut self, message: Message) {
        soon(self.socket.send(message)).await.unwrap();
    }

    /// Sends a message, ignoring errors from a closed socket.
    pub(crate) async fn try_message(&mut self, message: Message) {
        let _ = soon(self.socket.send(message)).await;
    }

    /// Sends a text unless the socket is closed.
    pub(crate) async fn try_send_text(&mut self, text: &str) -> Result<(), Error> {
        self.socket.send(Message::text(text)).await
    }

    /// Reads the next message of any kind, or `None` if the socket closed.
    pub(crate) async fn next_message(&mut self) -> Option<Message> {
        soon(self.socket.next()).await.and_then(Result::ok)
    }

    /// Reads the next frame.
    pub(crate) async fn next(&mut self) -> RelayFrame {
        loop {
            match self.next_message().await {
                Some(Message::Text(text)) => {
                    return RelayFrame::parse(text.as_bytes(), 8 << 20).unwrap();
                }
                Some(Message::Ping(_) | Message::Pong(_)) => {}
                other => panic!("{other:?}"),
            }
        }
    }

    /// Reads an error frame and the close that follows it, and returns both codes.
    pub(crate) async fn refused(&mut self) -> (Code, Option<u16>) {
        let code = match self.next().await {
            RelayFrame::Error(error) => error.code,
            other => panic!("{other:?}"),
        };
        (code, self.close_code().await)
    }

    /// Skips frames until the close, and returns its code. `None` if the socket ended without one.
    pub(crate) async fn close_code(&mut self) -> Option<u16> {
        loop {
            match self.next_message().await {
                Some(Message::Close(frame)) => return frame.map(|frame| frame.code.into()),
                Some(_) => {}
                None => return None,
            }
        }
    }

    /// Sends an entry and reads the answer.
    pub(crate) async fn append(&mut self, entry: &Value) -> RelayFrame {
        let req = Req::parse("append").unwrap();
        self.send(&ClientFrame::RosterAppend(RosterAppend { req, entry: entry.clone() })).await;
        self.next().await
    }

    /// Pings and waits for the pong, which shows that all earlier frames were processed.
    pub(crate) async fn settle(&mut self) {
        self.send_text(r#"{"t":"ping","id":"settle"}"#).await;
        loop {
            if let RelayFrame::Pong(_) = self.next().await {
                return;
            }
        }
    }
}

/// One of a person's devices.
pub(crate) struct RelayTestDevice {
    pub(crate) identity: Identity,
    pub(crate) person: RosterPerson,
    pub(crate) label: Label,
}

impl RelayTestDevice {
    pub(crate) fn new(person: &str, label: &str) -> Self {
        Self {
            identity: Identity::generate(&mut SystemRandom),
            person: RosterPerson::parse(person).unwrap(),
            label: Label::parse(label).unwrap(),
        }
    }

    pub(crate) fn id(&self) -> MachineId {
        *self.identity.machine()
    }

    pub(crate) fn member(&self, role: Role) -> Member {
        Member {
            machine: self.id(),
            enc: *self.identity.enc.public(),
            person: self.person.clone(),
            role,
            label: self.label.clone(),
        }
    }

    fn end(&self, agent: Option<&str>) -> End {
        End {
            person: (&self.person).into(),
            device: self.id(),
            agent: agent.map(|name| name.parse().unwrap()),
        }
    }
}

/// A team as its admin knows it.
pub(crate) struct RelayTestTeam {
    pub(crate) id: Hash,
    pub(crate) roster: Roster,
    pub(crate) admin: RelayTestDevice,
}

impl RelayTestTeam {
    /// Creates a team at a relay.
    pub(crate) async fn found(relay: &impl ConnectableRelay) -> Self {
        let admin = RelayTestDevice::new("alice", "laptop");
        let entry = Self::genesis(&admin);
        let (mut client, _) = WebSocketTestClient::dial(relay).await;
        match client.append(&entry).await {
            RelayFrame::RosterOk(ok) => assert_eq!(ok.head.seq, 0),
            other => panic!("{other:?}"),
        }
        let mut roster = Roster::new();
        roster.apply(&entry, None).unwrap();
        Self { id: *roster.team_id().unwrap(), roster, admin }
    }

    pub(crate) fn genesis(admin: &RelayTestDevice) -> Value {
        let name = TeamName::parse("Team").unwrap();
        roster::sign_genesis(&name, &admin.member(Role::Admin), now(), &admin.identity.signing)
            .unwrap()
    }

    /// Builds the next roster entry, signed by the admin, without applying it.
    pub(crate) fn entry(&self, op: &Op) -> Value {
        self.roster.sign_next(op, now(), &self.admin.identity.signing).unwrap()
    }

    pub(crate) fn apply(&mut self, entry: &Value) {
        self.roster.apply(entry, Some(Live::append(now()))).unwrap();
    }

    /// Appends an entry through the admin's link.
    pub(crate) async fn append(&mut self, admin: &mut WebSocketTestClient, op: &Op) -> Value {
        let entry = self.entry(op);
        match admin.append(&entry).await {
            RelayFrame::RosterOk(ok) => {
                self.apply(&entry);
                assert_eq!(Some(ok.head), self.roster.head());
            }
            other => panic!("{other:?}"),
        }
        entry
    }

    pub(crate) async fn add(
        &mut self,
        admin: &mut WebSocketTestClient,
        machine: &RelayTestDevice,
    ) -> Value {
        self.append(admin, &Op::MemberAdd { member: machine.member(Role::Member) }).await
    }

    /// Creates an invite and returns the ticket that the invitee uses to join.
    pub(crate) async fn invite(
        &mut self,
        relay: &TestRelay,
        admin: &mut WebSocketTestClient,
        person: &str,
    ) -> InviteTicket {
        let person = RosterPerson::parse(person).unwrap();
        let new = invite::create(&person, 60_000, now(), &mut SystemRandom).unwrap();
        self.append(admin, &new.op).await;
        let ticket = json!({
            "v": "messaging/1", "relay": format!("{}/v1/connect", relay.id), "team": self.id, "inviteId": new.id,
            "secret": new.secret, "person": person, "expires": new.expires,
        });
        serde_json::from_value(ticket).unwrap()
    }

    /// Builds an envelope from one device to another.
    pub(crate) fn mail(
        &self,
        from: &RelayTestDevice,
        to: &RelayTestDevice,
        text: &str,
    ) -> (Ulid, Value) {
        self.mail_as(random::ulid(now(), &mut SystemRandom), from, to, text)
    }

    pub(crate) fn mail_as(
        &self,
        id: Ulid,
        from: &RelayTestDevice,
        to: &RelayTestDevice,
        text: &str,
    ) -> (Ulid, Value) {
        let head = self.roster.head().unwrap();
        let payload = json!({"kind": "message", "message": {
            "messageId": id, "contextId": id, "role": "ROLE_USER", "parts": [{"text": text}],
        }});
        let ts = now();
        let sealed = seal(
            &SealRequest {
                id,
                kind: SealedType::Message,
                realm: self.id,
                from: &from.end(Some("writer")),
                to: &to.end(Some("reader")),
                ts,
                exp: ts.plus(3_600_000),
                anchor: Anchor::Roster { seq: head.seq, hash: head.hash },
                reply_to: None,
                payload: &payload,
                recipient: *to.identity.enc.public(),
                identity: &from.identity.signing,
            },
            random::bytes(&mut SystemRandom),
            random::bytes(&mut SystemRandom),
        )
        .unwrap();
        (id, sealed.envelope)
    }
}

/// Creates a team with its admin and one other member, both online.
pub(crate) async fn two_members(
    relay: &impl ConnectableRelay,
) -> (RelayTestTeam, WebSocketTestClient, RelayTestDevice, WebSocketTestClient) {
    let mut team = RelayTestTeam::found(relay).await;
    let mut admin = WebSocketTestClient::login(relay, &team.id, &team.admin.identity).await;
    let bob = RelayTestDevice::new("bob", "desk");
    team.add(&mut admin, &bob).await;
    let link = WebSocketTestClient::login(relay, &team.id, &bob.identity).await;
    match admin.next().await {
        RelayFrame::Peer(peer) => assert_eq!((peer.machine, peer.online), (bob.id(), true)),
        other => panic!("{other:?}"),
    }
    (team, admin, bob, link)
}

pub(crate) fn code_of(code: CloseCode) -> Option<u16> {
    Some(code.number())
}
