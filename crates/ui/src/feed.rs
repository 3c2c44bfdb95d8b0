//! Follows the daemon: waits for its `changed` event, reads the overview again, and reconnects after a restart.

use std::collections::HashMap;
use std::path::PathBuf;
use std::time::Duration;

use messaging_client::{Client, ClientError, Events, Place, Socket};
use messaging_core::ids::Ulid;
use messaging_harness::collision::Inspector;
use messaging_ipc::latest::call;
use messaging_ipc::params::Nothing;
use tokio::time::{Instant, sleep_until};

use crate::names::Names;
use crate::overview::Overview;
use crate::workers;

/// The delay between attempts to reconnect to the daemon.
const RETRY: Duration = Duration::from_millis(250);
/// After a read, the feed pauses for this multiple of the read's duration, which limits its load on
/// a busy daemon.
const REST_FACTOR: u32 = 4;
const REST_MIN: Duration = Duration::from_millis(25);
const REST_MAX: Duration = Duration::from_secs(1);
/// The time between two checks of whether unmerged work has been merged.
const CHECK_MERGES: Duration = Duration::from_secs(5);

/// A connection to the daemon that outlives its restarts.
#[derive(Debug)]
pub struct Feed {
    home: PathBuf,
    place: Place,
    link: Option<(Client, Events)>,
    names: Names,
    /// Whether the last overview is out of date.
    is_stale: bool,
    not_before: Instant,
    /// Whether each ended worker has unmerged work, by task.
    unmerged: HashMap<Ulid, bool>,
    check_merges_at: Instant,
}

impl Feed {
    /// Creates a feed whose first read is due at once.
    pub fn new(home: PathBuf, place: Place) -> Self {
        Self {
            home,
            place,
            link: None,
            names: Names::default(),
            is_stale: true,
            not_before: Instant::now(),
            unmerged: HashMap::new(),
            check_merges_at: Instant::now(),
        }
    }

    /// Waits until it is time to [`read`](Self::read). Cancelling the wait loses no event.
    pub async fn changed(&mut self) {
        if let (false, Some((_, events))) = (self.is_stale, &mut self.link) {
            // Any event means a change, and so does the end of the connection. The daemon is not
            // told about git merges, so poll for those.
            let awaits_merge = self.unmerged.values().any(|is_unmerged| *is_unmerged);
            tokio::select! {
                _ = events.next() => {}
                () = sleep_until(self.check_merges_at), if awaits_merge => {}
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
    pub async fn read(&mut self) -> Result<Overview, ClientError> {
        let began = Instant::now();
        let read = self.try_read().await;
        self.is_stale = read.is_err();
        let mut rest = (began.elapsed() * REST_FACTOR).clamp(REST_MIN, REST_MAX);
        if read.is_err() {
            self.link = None;
            rest = RETRY;
        }
        self.not_before = Instant::now() + rest;
        read
    }

    /// Schedules a read now, after a change that the daemon does not see.
    pub(crate) fn invalidate(&mut self) {
        self.check_merges_at = Instant::now();
        self.is_stale = true;
    }

    /// Returns the connection and the names learned on it, or an error if the daemon is down.
    pub(crate) fn link(&mut self) -> Result<(&Client, &mut Names), ClientError> {
        let (client, _) =
            self.link.as_ref().ok_or(ClientError::Unavailable("the daemon is not running"))?;
        Ok((client, &mut self.names))
    }

    /// Like [`link`](Self::link), but connects first if necessary.
    pub(crate) async fn connect(&mut self) -> Result<(&Client, &mut Names), ClientError> {
        if self.link.is_none() {
            self.link = Some(Client::connect(&self.place, Socket::Admin).await?);
            self.names = Names::default();
        }
        self.link()
    }

    async fn try_read(&mut self) -> Result<Overview, ClientError> {
        let (client, names) = self.connect().await?;
        // Subscribe before reading, so that no change is missed.
        client.call::<call::ChangesWatch>(&Nothing {}).await?;
        let mut overview = Overview::read(client, names).await?;
        overview.read_tau(&self.home);
        if !overview.attention.overlaps.is_empty() {
            let mut edits = std::mem::take(&mut overview.attention.overlaps);
            let uncommitted = workers::apart(move || {
                Inspector::start().retain_uncommitted(&mut edits);
                Ok(edits)
            });
            overview.attention.overlaps = uncommitted.await.unwrap_or_default();
        }
        let all = overview.attention.workers.clone();
        let has_ended =
            all.iter().any(|it| it.result.is_some() && !self.unmerged.contains_key(&it.task));
        if has_ended || (!all.is_empty() && self.check_merges_at <= Instant::now()) {
            let known = std::mem::take(&mut self.unmerged);
            self.unmerged = workers::apart(move || Ok(workers::check_unmerged(&all, &known)))
                .await
                .unwrap_or_default();
            self.check_merges_at = Instant::now() + CHECK_MERGES;
        }
        self.unmerged.retain(|task, _| overview.worker_of_task(*task).is_some());
        overview.unmerged =
            self.unmerged.iter().filter(|(_, it)| **it).map(|(task, _)| *task).collect();
        Ok(overview)
    }
}
