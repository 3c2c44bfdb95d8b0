//! Follows the daemon: waits for its `changed` event, reads the overview again, and reconnects after a restart.

use std::path::PathBuf;
use std::time::Duration;

use messaging_client::{Client, ClientError, Events, Place, Socket};
use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use tokio::time::{Instant, sleep_until};

use crate::local::{self, LocalOverviewSource};
use crate::names::DisplayNames;
use crate::overview::DeviceOverview;

/// The delay between attempts to reconnect to the daemon.
const RETRY: Duration = Duration::from_millis(250);
/// After a read, the feed pauses for this multiple of the read's duration, which limits its load on
/// a busy daemon.
const REST_FACTOR: u32 = 4;
const REST_MIN: Duration = Duration::from_millis(25);
const REST_MAX: Duration = Duration::from_secs(1);

/// A connection to the daemon that outlives its restarts.
#[derive(Debug)]
pub struct OverviewFeed {
    local: LocalOverviewSource,
    place: Place,
    link: Option<(Client, Events)>,
    /// Whether it has been connected. It then goes on with whichever version comes back after an upgrade.
    has_connected: bool,
    names: DisplayNames,
    /// Whether the last overview is out of date.
    is_stale: bool,
    not_before: Instant,
}

impl OverviewFeed {
    /// Creates a feed whose first read is due at once.
    pub fn new(home: PathBuf, place: Place) -> Self {
        Self {
            local: LocalOverviewSource::new(home),
            place,
            link: None,
            has_connected: false,
            names: DisplayNames::default(),
            is_stale: true,
            not_before: Instant::now(),
        }
    }

    /// Waits until it is time to [`read`](Self::read). Cancelling the wait loses no event.
    pub async fn wait_for_change(&mut self) {
        if let (false, Some((_, events))) = (self.is_stale, &mut self.link) {
            // Any event means a change, and so does the end of the connection.
            let next_check_at = self.local.next_check();
            tokio::select! {
                _ = events.next() => {}
                () = sleep_until(next_check_at.unwrap_or(self.not_before)), if next_check_at.is_some() => {}
            }
            self.is_stale = true;
        }
        if Instant::now() < self.not_before {
            sleep_until(self.not_before).await;
        }
    }

    /// Reads the overview, after connecting if necessary.
    ///
    /// Errors: the daemon is down or cannot be used. The next read is then due shortly.
    pub async fn read(&mut self) -> Result<DeviceOverview, ClientError> {
        let started_at = Instant::now();
        let read_result = self.try_read().await;
        self.is_stale = read_result.is_err();
        let mut cooldown = (started_at.elapsed() * REST_FACTOR).clamp(REST_MIN, REST_MAX);
        if read_result.is_err() {
            self.link = None;
            cooldown = RETRY;
        }
        self.not_before = Instant::now() + cooldown;
        read_result
    }

    /// Schedules a read now, after a change that the daemon does not see.
    pub fn invalidate(&mut self) {
        self.local.invalidate();
        self.is_stale = true;
    }

    /// Returns the connection and the names learned on it, or an error if the daemon is down.
    pub fn client_and_names(&mut self) -> Result<(&Client, &mut DisplayNames), ClientError> {
        let (client, _) =
            self.link.as_ref().ok_or(ClientError::Unavailable("the daemon is not running"))?;
        Ok((client, &mut self.names))
    }

    /// Like [`client_and_names`](Self::client_and_names), but connects first if necessary.
    async fn connect(&mut self) -> Result<(&Client, &mut DisplayNames), ClientError> {
        if self.link.is_none() {
            self.link = Some(if self.has_connected {
                Client::connect_to_any_version(&self.place, Socket::Admin).await?
            } else {
                Client::connect(&self.place, Socket::Admin).await?
            });
            self.has_connected = true;
            self.names = DisplayNames::default();
        }
        self.client_and_names()
    }

    async fn try_read(&mut self) -> Result<DeviceOverview, ClientError> {
        let (client, names) = self.connect().await?;
        // Subscribe before reading, so that no change is missed.
        client.call::<call::ChangesWatch>(&Nothing {}).await?;
        let mut overview = DeviceOverview::read(client, names).await?;
        self.local.add_needs(&mut overview).await;
        local::drop_resolved_overlaps(&mut overview).await;
        Ok(overview)
    }
}
