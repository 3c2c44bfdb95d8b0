//! Waits for envelopes at this tau's spine. It listens on a WebSocket that announces new mail (the
//! doorbell), or uses long polls if that fails.

use std::convert::Infallible;
use std::time::Duration;

use futures_util::{SinkExt as _, StreamExt as _};
use messaging_core::code::Code;
use messaging_runtime::clock::wall;
use messaging_runtime::log::LogSeverity;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_tungstenite::tungstenite::Message;

use crate::outbox::RETRY;
use crate::program::TauHub;
use crate::settings::{TauMailWaitMode, TauSettings};
use crate::spine::{BATCH, TauSpineClient, TauSpineWebSocket};
use crate::status::{TauHubFetchState, TauHubStatus};
use crate::{TauHubError, receive};

const PING: Duration = Duration::from_secs(30);
/// A doorbell connection that is silent for this long is considered dead.
const SILENCE: Duration = Duration::from_secs(75);
/// The longest time between two fetches.
const SAFETY_NET: Duration = Duration::from_secs(300);
/// A doorbell connection that lasts less than this counts as a failed attempt.
const STABLE: Duration = Duration::from_secs(60);
const ATTEMPTS: u32 = 3;
/// How long the hub polls before it tries the doorbell again.
const FALLBACK_MS: u64 = 30 * 60_000;

/// The link's state. Every method's only error is the spine's refusal of the token.
struct TauSpineMailListener<'a> {
    hub: &'a TauHub,
    spine: TauSpineClient,
    settings: TauSettings,
    status: TauHubStatus,
    /// When the spine last had the card. `None` until it is published.
    card_seen_at: Option<Instant>,
}

/// Fetches envelopes until the spine refuses the token. The hub then stays `failed` until it is started again.
pub(crate) async fn serve(hub: &TauHub, spine: TauSpineClient, settings: TauSettings) {
    let mut listener = TauSpineMailListener {
        hub,
        spine,
        status: TauHubStatus::starting(settings.link),
        settings,
        card_seen_at: None,
    };
    listener.write_status();
    let Err(error) = listener.run().await;
    hub.log.write(LogSeverity::Error, "tau.failed", &[("error", error.message.as_str().into())]);
    listener.status.state = TauHubFetchState::Failed;
    listener.status.last_error = Some(error.message);
    listener.write_status();
    std::future::pending().await
}

impl TauSpineMailListener<'_> {
    async fn run(&mut self) -> Result<Infallible, TauHubError> {
        self.fetch_until_done(0).await?;
        while self.settings.link == TauMailWaitMode::Poll {
            self.poll().await?;
        }
        let mut failures = 0;
        loop {
            let began = Instant::now();
            let (error, has_doorbell) = match self.spine.open_notification_socket().await {
                Ok(Some(socket)) => (self.listen(socket).await, true),
                Ok(None) => (TauHubError::new(Code::NotFound, "the spine has no doorbell"), false),
                Err(error) => (error, true),
            };
            self.status.doorbell.last_error = Some(recoverable_error_text(error)?);
            self.write_status();
            failures = if began.elapsed() >= STABLE { 0 } else { failures + 1 };
            if self.settings.link == TauMailWaitMode::Auto
                && (!has_doorbell || failures >= ATTEMPTS)
            {
                self.fall_back_to_polling().await?;
                failures = 0;
            } else if failures > 0 {
                sleep(Duration::from_millis(RETRY.nth(failures - 1))).await;
                // Fetch between attempts, so that mail keeps flowing. This blocks while the spine
                // is unreachable, so an outage does not count as doorbell failures.
                self.fetch_until_done(0).await?;
            }
        }
    }

    async fn fall_back_to_polling(&mut self) -> Result<(), TauHubError> {
        let deadline = Instant::now() + Duration::from_millis(FALLBACK_MS);
        self.status.doorbell.fallbacks += 1;
        self.status.link = Some(TauMailWaitMode::Poll);
        self.status.doorbell.retry_at = Some(wall().plus(FALLBACK_MS));
        self.write_status();
        while Instant::now() < deadline {
            self.poll().await?;
        }
        self.status.link = Some(TauMailWaitMode::Websocket);
        self.status.doorbell.retry_at = None;
        Ok(())
    }

    async fn poll(&mut self) -> Result<(), TauHubError> {
        // Avoid a tight loop if the spine answers long polls immediately.
        let next_poll_at = Instant::now() + Duration::from_secs(1);
        if self.fetch_until_done(self.settings.poll_timeout_seconds).await? == 0 {
            sleep_until(next_poll_at).await;
        }
        Ok(())
    }

    /// Fetches whenever the doorbell announces mail, and returns why its connection ended.
    async fn listen(&mut self, mut socket: TauSpineWebSocket) -> TauHubError {
        let disconnect_error =
            |why: &str| TauHubError::new(Code::RelayUnavailable, format!("the doorbell {why}"));
        self.status.doorbell.reconnects = self.status.doorbell.connects;
        self.status.doorbell.connects += 1;
        self.write_status();
        // A spine that restarts quickly fails no fetch.
        if let Err(error) = self.ensure_card().await {
            return error;
        }

        let now = Instant::now();
        let mut last_heard_at = now;
        let mut last_fetch_at = now;
        let mut last_ping_at = now;
        loop {
            tokio::select! {
                biased;
                frame = socket.next() => {
                    let Some(Ok(frame)) = frame else { return disconnect_error("was closed") };
                    last_heard_at = Instant::now();
                    if !matches!(frame, Message::Text(text) if text != "pong") {
                        continue;
                    }
                    self.status.doorbell.rings += 1;
                    self.status.doorbell.last_ring_at = Some(wall());
                    self.write_status();
                }
                () = sleep_until(last_ping_at + PING) => {
                    last_ping_at = Instant::now();
                    if socket.send(Message::text("ping")).await.is_err() {
                        return disconnect_error("was closed");
                    }
                    continue;
                }
                () = sleep_until(last_heard_at + SILENCE) => return disconnect_error("fell silent"),
                () = sleep_until(last_fetch_at + SAFETY_NET) => {
                    if let Err(error) = self.ensure_card().await {
                        return error;
                    }
                }
            }
            if let Err(error) = self.drain_mailbox(0).await {
                return error;
            }
            last_fetch_at = Instant::now();
        }
    }

    /// Publishes the card at the start, and again if the spine has lost it.
    async fn ensure_card(&mut self) -> Result<(), TauHubError> {
        if self.card_seen_at.is_none() || !self.spine.health().await?.card {
            self.spine
                .publish_card(&self.hub.node, &self.settings.name, &self.hub.identity)
                .await?;
        }
        self.card_seen_at = Some(Instant::now());
        Ok(())
    }

    /// Fetches, and backs off until that works.
    async fn fetch_until_done(&mut self, seconds: u8) -> Result<usize, TauHubError> {
        let mut failures = 0;
        loop {
            let attempt = async {
                if failures > 0
                    || seconds == 0
                    || self.card_seen_at.is_none_or(|at| at.elapsed() >= STABLE)
                {
                    self.ensure_card().await?;
                }
                // After a failure, do not long poll, so that the status recovers quickly.
                self.drain_mailbox(if failures > 0 { 0 } else { seconds }).await
            };
            let fetch_result = attempt.await;
            let error = fetch_result.clone().err().map(recoverable_error_text).transpose()?;
            if self.status.last_error != error {
                self.hub.ok_or_log(fetch_result.clone());
                self.status.last_error = error;
                self.write_status();
            }
            match fetch_result {
                Ok(count) => return Ok(count),
                Err(_) => sleep(Duration::from_millis(RETRY.nth(failures))).await,
            }
            failures += 1;
        }
    }

    /// Empties the mailbox, and returns how many envelopes it had. Each is recorded before it is acknowledged.
    async fn drain_mailbox(&self, mut seconds: u8) -> Result<usize, TauHubError> {
        let mut count = 0;
        loop {
            let updates = self.spine.fetch_updates(std::mem::take(&mut seconds)).await?;
            for update in &updates {
                if let Err(why) = receive::receive(&self.hub.node, &update.envelope).await? {
                    let level =
                        if why == "key_changed" { LogSeverity::Warn } else { LogSeverity::Info };
                    self.hub.log.write(
                        level,
                        "tau.dropped",
                        &[("seq", update.seq.into()), ("why", why.into())],
                    );
                }
                self.hub.wake_loops();
            }
            if !updates.is_empty() {
                self.spine
                    .ack(&updates.iter().map(|update| update.seq).collect::<Vec<_>>())
                    .await?;
            }
            count += updates.len();
            if updates.len() < BATCH {
                return Ok(count);
            }
        }
    }

    fn write_status(&self) {
        self.hub.ok_or_log(self.status.write(&self.hub.node));
    }
}

/// Returns the text of a recoverable error. A refused token is fatal, and is returned as the error.
fn recoverable_error_text(error: TauHubError) -> Result<String, TauHubError> {
    if error.code == Code::Forbidden { Err(error) } else { Ok(error.message) }
}
