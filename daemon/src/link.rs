//! The WebSocket link to the relay. It connects when the engine asks, one link at a time, and
//! passes frames in both directions.
//!
//! Spec: §7 "Connecting", §2
//!
//! Its only decisions concern the socket: a failed connection attempt, an idle timeout, or an
//! oversized frame.

mod dial;
mod handshake;

use std::path::PathBuf;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{SinkExt, StreamExt};
use messaging_core::ids::Hash;
use messaging_core::route::RoutePath;
use messaging_daemon_engine::config::RelayAccess;
use messaging_daemon_engine::{DaemonInput, LinkId, RelayLinkError};
use messaging_runtime::hosting::HostedRelayConfig;
use tokio::net::TcpStream;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};
use tokio_tungstenite::tungstenite::error::ProtocolError;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream};

use crate::connector::OutboundConnector;
use crate::engine_thread::{ChannelClosedError, EngineInbox, WeakEngineInbox};
use dial::dial;

/// A command from the engine to the link. Commands are handled in order.
#[derive(Debug)]
pub(crate) enum LinkCommand {
    /// Close the current link and connect to `url`.
    Dial { link: LinkId, url: String, relay_access: RelayAccess, max_frame: usize },
    /// Send one text message on `link`, if it is the current link.
    Send { link: LinkId, text: String },
    /// Close `link`.
    Close { link: LinkId },
}

/// Tells the engine while the hosted relay sees a copy of itself. Each copy's daemon has a relay of its own, so neither is displaced.
pub(crate) async fn report_duplicate_relay(
    home: Option<PathBuf>,
    inbox: WeakEngineInbox,
) -> Option<()> {
    let home = home?;
    loop {
        let has_route =
            HostedRelayConfig::read(&home).is_some_and(|hosting| hosting.rendezvous.is_some());
        tokio::time::sleep(Duration::from_secs(if has_route { 5 } else { 30 })).await;
        if has_route
            && HostedRelayConfig::endpoint(&home)
                .read_status()
                .is_some_and(|status| status.has_duplicate)
        {
            inbox.upgrade()?.put(DaemonInput::DuplicateRelay).await.ok()?;
            tokio::time::sleep(Duration::from_secs(600)).await;
        }
    }
}

/// Handles commands until their sender is dropped. Reports to the engine wait for space in its
/// inbox, which applies backpressure to the relay.
pub(crate) async fn serve(
    mut commands: mpsc::UnboundedReceiver<LinkCommand>,
    inbox: EngineInbox,
    connector: OutboundConnector,
) -> Result<(), ChannelClosedError> {
    let mut next_command = None;
    let mut is_own_relay = false;
    loop {
        let command = match next_command.take() {
            Some(command) => command,
            None => commands.recv().await.ok_or(ChannelClosedError)?,
        };
        // Ignore a send or close for a link that is no longer open.
        let LinkCommand::Dial { link, url, relay_access, max_frame } = command else { continue };
        let connector = connector.for_relay(&relay_access);
        connector.select_route().await;
        if connector.is_own_relay(&url) != is_own_relay {
            is_own_relay = !is_own_relay;
            inbox.put(DaemonInput::DialsOwnRelay(is_own_relay)).await?;
        }
        match (LinkConnection { link, commands: &mut commands, inbox: &inbox })
            .run(&url, relay_access.key, max_frame, &connector)
            .await?
        {
            LinkEndReason::Down { close, why } => {
                if matches!(why, RelayLinkError::Silent | RelayLinkError::TimedOut) {
                    connector.tunnel.end_child().await;
                }
                inbox.put(DaemonInput::LinkDown { link, close, why }).await?
            }
            LinkEndReason::Replaced(dial) => next_command = Some(dial),
        }
    }
}

/// Tells the engine each change of the path by which a route leads to the relay.
pub(crate) async fn report_route_paths(
    mut paths: tokio::sync::watch::Receiver<Option<RoutePath>>,
    inbox: EngineInbox,
) {
    while paths.changed().await.is_ok() {
        let path = paths.borrow_and_update().clone();
        if inbox.put(DaemonInput::RoutePathChanged(path)).await.is_err() {
            return;
        }
    }
}

/// How a connection ended.
enum LinkEndReason {
    Down {
        close: Option<u16>,
        why: RelayLinkError,
    },
    /// The engine asked for a new connection, and has already forgotten this link.
    Replaced(LinkCommand),
}

impl From<RelayLinkError> for LinkEndReason {
    fn from(why: RelayLinkError) -> LinkEndReason {
        LinkEndReason::Down { close: None, why }
    }
}

type RelayLinkSocket = WebSocketStream<MaybeTlsStream<TcpStream>>;

/// One connection, from the attempt to connect until it ends.
struct LinkConnection<'a> {
    link: LinkId,
    commands: &'a mut mpsc::UnboundedReceiver<LinkCommand>,
    inbox: &'a EngineInbox,
}

impl LinkConnection<'_> {
    async fn run(
        self,
        url: &str,
        relay_key: Option<Hash>,
        max_frame: usize,
        connector: &OutboundConnector,
    ) -> Result<LinkEndReason, ChannelClosedError> {
        let socket = tokio::select! {
            dialled = timeout(DIAL_TIMEOUT, dial(url, relay_key, max_frame, connector)) => match dialled {
                Ok(Ok(socket)) => socket,
                Ok(Err(why)) => return Ok(why.into()),
                Err(_) => return Ok(RelayLinkError::TimedOut.into()),
            },
            end = wait_for_end(self.link, self.commands) => return end,
        };
        let tls_group = crate::tls::key_exchange_name(socket.get_ref());
        self.inbox.put(DaemonInput::LinkUp { link: self.link, tls_group }).await?;
        self.read_and_write(socket).await
    }

    /// Reads and writes concurrently, so that two peers that are both writing cannot deadlock.
    /// Commands are still handled while a write is blocked, so a relay that stops reading cannot
    /// keep the link open.
    async fn read_and_write(
        self,
        socket: RelayLinkSocket,
    ) -> Result<LinkEndReason, ChannelClosedError> {
        let (mut sink, mut stream) = socket.split();
        let LinkConnection { link, commands, inbox } = self;
        let backlog = &LinkWriteBacklog::default();
        let (texts, mut to_write) = mpsc::unbounded_channel::<String>();

        let read_loop = async {
            loop {
                backlog.wait_for_capacity().await;
                let message = match timeout(SILENCE, stream.next()).await {
                    Err(_) => return Ok(LinkEndReason::from(RelayLinkError::Silent)),
                    Ok(None) => return Ok(RelayLinkError::Closed.into()),
                    Ok(Some(Err(error))) => return Ok(link_error(&error).into()),
                    Ok(Some(Ok(message))) => message,
                };
                match message {
                    Message::Text(text) => {
                        let text = text.as_str().to_owned();
                        inbox.put(DaemonInput::LinkFrame { link, text }).await?;
                    }
                    // The library answers pings. Here they only reset the idle timeout.
                    Message::Ping(_) | Message::Pong(_) => {}
                    Message::Close(frame) => {
                        let close_code = frame.map(|frame| u16::from(frame.code));
                        return Ok(LinkEndReason::Down {
                            close: close_code,
                            why: RelayLinkError::Closed,
                        });
                    }
                    Message::Binary(_) | Message::Frame(_) => {
                        return Ok(RelayLinkError::Protocol.into());
                    }
                }
            }
        };

        let command_loop = async move {
            loop {
                match commands.recv().await.ok_or(ChannelClosedError)? {
                    LinkCommand::Send { link: of, text } if of == link => {
                        backlog.add(text.len());
                        // This cannot fail, because the receiver lives as long as this future.
                        let _ = texts.send(text);
                    }
                    LinkCommand::Close { link: of } if of == link => {
                        return Ok(LinkStopCommand::Close);
                    }
                    dial @ LinkCommand::Dial { .. } => return Ok(LinkStopCommand::Dial(dial)),
                    LinkCommand::Send { .. } | LinkCommand::Close { .. } => {}
                }
            }
        };

        let mut write_loop = pin!(async {
            let mut ping = interval_at(Instant::now() + PING, PING);
            ping.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                let (message, bytes) = tokio::select! {
                    text = to_write.recv() => match text {
                        Some(text) => {
                            let bytes = text.len();
                            (Message::text(text), Some(bytes))
                        },
                        None => break,
                    },
                    _ = ping.tick() => (Message::Ping(Bytes::new()), None),
                };
                match timeout(SILENCE, sink.send(message)).await {
                    Err(_) => return RelayLinkError::Silent,
                    Ok(Err(error)) => return link_error(&error),
                    Ok(Ok(())) => {
                        if let Some(bytes) = bytes {
                            backlog.subtract(bytes);
                        }
                    }
                }
            }
            // Send a close frame, so that the relay knows that we left on purpose.
            let _ = sink.close().await;
            RelayLinkError::Closed
        });

        let stop_command: Result<LinkStopCommand, ChannelClosedError> = tokio::select! {
            end = read_loop => return end,
            why = &mut write_loop => return Ok(why.into()),
            heard = command_loop => heard,
        };
        match stop_command? {
            LinkStopCommand::Dial(dial) => Ok(LinkEndReason::Replaced(dial)),
            LinkStopCommand::Close => {
                let _ = timeout(CLOSE_TIMEOUT, write_loop).await;
                Ok(RelayLinkError::Closed.into())
            }
        }
    }
}

/// The command that ends a connection from this side.
enum LinkStopCommand {
    Close,
    Dial(LinkCommand),
}

/// The bytes waiting to be written. Reading pauses while there are too many, so that a relay that
/// sends frames but never reads the replies cannot exhaust memory.
#[derive(Default)]
struct LinkWriteBacklog {
    bytes: AtomicUsize,
    less: Notify,
}

impl LinkWriteBacklog {
    fn add(&self, bytes: usize) {
        self.bytes.fetch_add(bytes + TEXT_COST, Ordering::Relaxed);
    }

    fn subtract(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes + TEXT_COST, Ordering::Relaxed);
        self.less.notify_one();
    }

    /// Waits until the backlog is within its limit.
    async fn wait_for_capacity(&self) {
        while self.bytes.load(Ordering::Relaxed) > BACKLOG {
            self.less.notified().await;
        }
    }
}

/// Waits for a command that cancels a connection attempt: a close for this link, or the next dial.
async fn wait_for_end(
    link: LinkId,
    commands: &mut mpsc::UnboundedReceiver<LinkCommand>,
) -> Result<LinkEndReason, ChannelClosedError> {
    loop {
        match commands.recv().await.ok_or(ChannelClosedError)? {
            LinkCommand::Close { link: of } if of == link => {
                return Ok(RelayLinkError::Closed.into());
            }
            dial @ LinkCommand::Dial { .. } => return Ok(LinkEndReason::Replaced(dial)),
            LinkCommand::Send { .. } | LinkCommand::Close { .. } => {}
        }
    }
}

/// Maps a library error to a `RelayLinkError`, because the library's messages may quote the peer.
fn link_error(error: &Error) -> RelayLinkError {
    match error {
        // The last case is a killed relay, which sends no close frame.
        Error::ConnectionClosed
        | Error::AlreadyClosed
        | Error::Protocol(ProtocolError::ResetWithoutClosingHandshake) => RelayLinkError::Closed,
        Error::Capacity(_) => RelayLinkError::FrameTooLarge,
        Error::Tls(_) => RelayLinkError::Tls,
        Error::Io(_) => RelayLinkError::Io,
        _ => RelayLinkError::Protocol,
    }
}

/// The timeout for resolving, connecting and both handshakes together.
const DIAL_TIMEOUT: Duration = Duration::from_secs(15);
/// The interval between pings. The relay's pong shows that a quiet link is alive.
const PING: Duration = Duration::from_secs(20);
/// The idle timeout: a link without a frame, ping or pong for this long is dead.
const SILENCE: Duration = Duration::from_secs(50);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The number of unwritten bytes at which reading pauses. This is more than the engine's outbox can
/// have in flight at once.
const BACKLOG: usize = 72 * 1_048_576;
/// The approximate memory overhead of one queued text.
const TEXT_COST: usize = 64;

#[cfg(test)]
mod secure_tests;
#[cfg(test)]
mod tests;
