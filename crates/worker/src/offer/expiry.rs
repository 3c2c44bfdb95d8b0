//! Removes the old worktrees and logs of an offer's workers.
//! Spec: §11 "Offers"

use std::io;

use messaging_client::Place;
use messaging_harness::transcript::log;
use messaging_ipc::call;
use messaging_ipc::methods::worker::Retire;
use messaging_runtime::clock;

use super::serve::{OfferServer, run_blocking};
use super::{OfferConfig, OffersFile};
use crate::{WorkerError, WorkerRecordFolder, WorkerRunRecord, WorkerStage};
use messaging_core::time::Ms;
use messaging_ipc::methods::offer::RemoveOffer;

/// How long a worktree is kept after its worker's last result, in ms.
const KEPT_MS: u64 = 7 * 86_400_000;

impl OfferServer<'_> {
    /// Removes what has expired. A worktree that cannot be removed keeps its record, so it stays listed.
    pub(super) async fn expire(&self) -> Result<(), WorkerError> {
        let place = self.place.clone();
        let records = run_blocking(move || {
            log::remove_old(&place);
            WorkerRecordFolder::Open.records(&place)
        });
        let cutoff = clock::wall().minus(KEPT_MS);
        let is_expired = |WorkerRunRecord { worker, .. }: &WorkerRunRecord| {
            worker.parent == *self.name
                && worker.result.as_ref().is_some_and(|result| result.ended_at < cutoff)
        };

        let records = records.await?;
        if records.iter().all(|record| record.worker.parent != *self.name) {
            return self.remove_if_unused_copy(cutoff).await;
        }
        for record in records.into_iter().filter(is_expired) {
            let retire_params = Retire::new(self.offer.key.clone(), record.worker.task);
            let socket_location = self.place.clone();
            if run_blocking(move || remove(&socket_location, record)).await?.is_ok() {
                // The daemon may have forgotten the worker.
                let _ = self.client.call::<call::WorkerRetire>(&retire_params).await;
            }
        }
        Ok(())
    }

    /// Removes an offer for copies that has had no task since `cutoff`, so that the server need not keep running.
    async fn remove_if_unused_copy(&self, cutoff: Ms) -> Result<(), WorkerError> {
        let is_unused = |offer: &OfferConfig| offer.copied_at.is_some_and(|at| at < cutoff);
        if !is_unused(self.offer) {
            return Ok(());
        }
        let Some(home) = self.place.home_folder() else { return Ok(()) };
        // The person may have given it a task since this server read the file.
        let is_removed = OffersFile::change(home, |offers| {
            offers.get(self.name).is_some_and(is_unused) && offers.remove(self.name).is_some()
        });
        if is_removed.unwrap_or_default() {
            self.client.call::<call::OfferRemove>(&RemoveOffer { name: self.name.clone() }).await?;
        }
        Ok(())
    }
}

/// Removes a worktree, and also its branch if that has nothing to merge.
fn remove(place: &Place, record: WorkerRunRecord) -> io::Result<()> {
    let worktree = record.worktree().ok_or(io::ErrorKind::NotFound)?;
    if worktree.remove(worktree.checkout(), false).is_ok() {
        let outcome = record.outcome.unwrap_or(WorkerStage::Done);
        return record.record_outcome(place, outcome);
    }
    worktree.remove_folder()?;
    record.save(place, WorkerRecordFolder::Branch)
}
