//! Adds to an overview what the daemon does not know: tau's contact requests, the offers, and what git says.

use std::path::PathBuf;
use std::time::Duration;

use messaging_client::Place;
use messaging_harness::collision::EditCollisionInspector;
use messaging_ipc::shapes::Worker;
use messaging_worker::offer::OffersFile;
use messaging_worker::{WorkerAwaitingReview, WorkerRunRecord};
use tokio::time::Instant;

use crate::overview::DeviceOverview;
use crate::workers;

/// The time between two checks of whether unmerged work has been merged.
const CHECK_MERGES: Duration = Duration::from_secs(5);

/// A home's files and worktrees, with what was last found in them.
#[derive(Debug)]
pub struct LocalOverviewSource {
    home: PathBuf,
    /// The daemon's workers when `waiting` was found.
    workers: Vec<Worker>,
    running: Vec<WorkerRunRecord>,
    waiting: Vec<WorkerAwaitingReview>,
    check_merges_at: Instant,
}

impl LocalOverviewSource {
    pub fn new(home: PathBuf) -> Self {
        Self {
            home,
            workers: Vec::new(),
            running: Vec::new(),
            waiting: Vec::new(),
            check_merges_at: Instant::now(),
        }
    }

    /// Returns when to look again, if there is unmerged work. The daemon is not told about a `git merge`.
    pub fn next_check(&self) -> Option<Instant> {
        (!self.waiting.is_empty()).then_some(self.check_merges_at)
    }

    pub fn invalidate(&mut self) {
        self.check_merges_at = Instant::now();
    }

    /// Adds the needs that the daemon does not know.
    pub async fn add_needs(&mut self, overview: &mut DeviceOverview) {
        overview.read_tau(&self.home);
        self.add_offers(overview);

        if self.workers != overview.attention.workers || self.check_merges_at <= Instant::now() {
            let known_workers = overview.attention.workers.clone();
            let home = self.home.clone();
            let socket_location = Place::home(&home);
            let worker_records = workers::run_blocking(move || {
                let running = known_workers.iter().filter(|worker| worker.result.is_none());
                let running_workers =
                    running.map(|worker| WorkerRunRecord::of(&socket_location, worker.clone()));
                let mut waiting = WorkerAwaitingReview::all(&socket_location, &known_workers);
                // A copy's work is reviewed as a held message, and is its sender's to merge.
                let offers = OffersFile::read(&home).map(|file| file.offers).unwrap_or_default();
                waiting.retain(|ended| {
                    offers
                        .get(&ended.record.worker.parent)
                        .is_none_or(|offer| offer.copied_at.is_none())
                });
                Ok((running_workers.collect(), waiting))
            });
            (self.running, self.waiting) = worker_records.await.unwrap_or_default();
            self.workers.clone_from(&overview.attention.workers);
            self.check_merges_at = Instant::now() + CHECK_MERGES;
        }
        overview.running.clone_from(&self.running);
        overview.waiting.clone_from(&self.waiting);
    }

    /// Adds the offers that the requests' choices name.
    pub(crate) fn add_offers(&self, overview: &mut DeviceOverview) {
        if !overview.requests.is_empty() {
            // An unreadable file runs no offer, and `doctor` reports it.
            overview.offers = OffersFile::read_added(&self.home).unwrap_or_default().offers;
        }
    }
}

/// Drops the overlapping edits that were committed or undone.
pub(crate) async fn drop_resolved_overlaps(overview: &mut DeviceOverview) {
    let mut edits = std::mem::take(&mut overview.attention.overlaps);
    if !edits.is_empty() {
        let uncommitted_edits = workers::run_blocking(move || {
            EditCollisionInspector::start().retain_uncommitted(&mut edits);
            Ok(edits)
        });
        overview.attention.overlaps = uncommitted_edits.await.unwrap_or_default();
    }
}
