//! A client that sends mutated frames, as a stranger on half of its connections and as a member on
//! the rest.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use futures_util::{FutureExt as _, SinkExt as _, StreamExt as _};
use messaging_core::limits::ROSTER_FRAME_BYTES;
use messaging_core::relay_auth::Challenge;
use messaging_core::testing::SeededRandom;
use messaging_wire::{CONNECT_PATH, RelayFrame};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};

use super::super::mutate::mutate;
use super::{FrameFuzzReport, FuzzedRealm, FuzzedRelay, WAIT_TIMEOUT};
use crate::rng::SimRng;
use crate::team_device::{LoadgenError, RelayWebSocket, dial};

/// The number of frames that one connection sends as a member.
const FRAMES_PER_CONNECTION: u64 = 200;

pub(super) struct FrameFuzzClient {
    who: usize,
    realm: Arc<dyn FuzzedRealm>,
    url: String,
    address: SocketAddr,
    key_rng: SeededRandom,
    rng: SimRng,
    /// The index of the next kind of frame.
    turn: usize,
    /// Whether to keep sending the same kind.
    stays: bool,
    report: FrameFuzzReport,
}

impl FrameFuzzClient {
    /// Creates an attacker. If `kind` is set, it sends only that kind of frame.
    pub(super) fn new(
        who: usize,
        realm: Arc<dyn FuzzedRealm>,
        target: &FuzzedRelay,
        (seed, kind): (u64, Option<usize>),
    ) -> Self {
        let purpose = who as u64;
        Self {
            who,
            realm,
            url: target.url.clone(),
            address: target.address,
            key_rng: SeededRandom::new(seed ^ purpose),
            rng: SimRng::stream(seed, purpose),
            turn: kind.unwrap_or(0),
            stays: kind.is_some(),
            report: FrameFuzzReport::default(),
        }
    }

    pub(super) async fn attack(mut self, until: Instant) -> FrameFuzzReport {
        while Instant::now() < until {
            self.report.connections += 1;
            // Ignore errors: the relay is expected to close an attacker's connection.
            let _ = match self.rng.below(10) {
                0 => self.bytes().await,
                1..=4 => self.fuzz_before_hello().await,
                _ => self.member(until).await,
            };
        }
        self.report
    }

    /// Attacks before `hello`, when eight frames are allowed.
    async fn fuzz_before_hello(&mut self) -> Result<(), LoadgenError> {
        let (mut socket, challenge) = dial(&self.url).await?;
        for _ in 0..8 {
            self.send(&mut socket, &challenge).await?;
        }
        self.drain_responses(&mut socket).await
    }

    /// Attacks after `hello`.
    async fn member(&mut self, until: Instant) -> Result<(), LoadgenError> {
        let (mut socket, challenge) = dial(&self.url).await?;
        socket.send(Message::text(self.realm.hello(self.who, &challenge)?)).await?;
        for _ in 0..FRAMES_PER_CONNECTION {
            if Instant::now() >= until {
                break;
            }
            self.send(&mut socket, &challenge).await?;
        }
        self.drain_responses(&mut socket).await
    }

    async fn send(
        &mut self,
        socket: &mut RelayWebSocket,
        challenge: &Challenge,
    ) -> Result<(), LoadgenError> {
        let (kind, frame) = self.realm.frame(self.who, self.turn, challenge, &mut self.key_rng)?;
        self.turn += usize::from(!self.stays);
        *self.report.frames.entry(kind).or_default() += 1;
        let bent = mutate(&frame, &mut self.rng);
        // Send the raw bytes, even if they are not UTF-8.
        let raw = Frame::message(bent, OpCode::Data(Data::Text), true);
        socket.send(Message::Frame(raw)).await?;
        while let Some(said) = socket.next().now_or_never() {
            self.check_frame(said.ok_or("closed")??)?;
        }
        Ok(())
    }

    /// Reads the relay's remaining output, until it answers a final ping or closes the connection.
    async fn drain_responses(&mut self, socket: &mut RelayWebSocket) -> Result<(), LoadgenError> {
        socket.send(Message::text(r#"{"t":"ping","id":"the end"}"#)).await?;
        loop {
            let said = timeout(WAIT_TIMEOUT, socket.next()).await;
            let Ok(said) = said else {
                self.report
                    .violations
                    .push("a connection that is neither served nor closed".into());
                return Ok(());
            };
            let said = said.ok_or("closed")??;
            if matches!(&said, Message::Text(text) if text.contains("the end")) {
                return Ok(());
            }
            self.check_frame(said)?;
        }
    }

    /// Checks that a message from the relay is a valid frame.
    fn check_frame(&mut self, said: Message) -> Result<(), LoadgenError> {
        match said {
            Message::Text(text) => {
                if RelayFrame::parse(text.as_bytes(), ROSTER_FRAME_BYTES).is_err() {
                    self.report.violations.push("the relay answered what is no frame".to_owned());
                }
                Ok(())
            }
            Message::Close(_) => Err("closed".into()),
            _ => Ok(()),
        }
    }

    /// Attacks the WebSocket layer with a mutated handshake or masked frame.
    async fn bytes(&mut self) -> Result<(), LoadgenError> {
        *self.report.frames.entry("websocket").or_default() += 1;
        let mut socket = TcpStream::connect(self.address).await?;
        let mut bytes = format!(
            "GET {CONNECT_PATH} HTTP/1.1\r\nhost: x\r\nconnection: upgrade\r\nupgrade: websocket\r\n\
             sec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
        )
        .into_bytes();
        let upgrade = bytes.len();
        for _ in 0..4 {
            // Masked with zeros.
            bytes.extend([0x81, 0x80 | 12, 0, 0, 0, 0]);
            bytes.extend(br#"{"t":"ping"}"#);
        }
        // Mostly mutate after the handshake, because a malformed request is refused early.
        let first = if self.rng.chance(80) { upgrade } else { 0 };
        for _ in 0..=self.rng.below(4) {
            let at = first + self.rng.index(bytes.len() - first).unwrap_or(0);
            let byte = u8::try_from(self.rng.below(256)).unwrap_or(0);
            if let Some(old) = bytes.get_mut(at) {
                *old = byte;
            }
        }
        socket.write_all(&bytes).await?;
        socket.shutdown().await?;
        let mut answer = Vec::new();
        if timeout(WAIT_TIMEOUT * 2, socket.read_to_end(&mut answer)).await.is_err() {
            self.report.violations.push("a socket that left is kept".to_owned());
        }
        Ok(())
    }
}
