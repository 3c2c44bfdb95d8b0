//! Removes the old worktrees and logs of an offer's workers.
//! Spec: §11 "Offers"

use std::io;

use messaging_client::Place;
use messaging_harness::transcript::log;
use messaging_ipc::call;
use messaging_ipc::methods::worker::Retire;
use messaging_runtime::clock;

use super::serve::{OfferServer, run_blocking};
use crate::{WorkerError, WorkerRecordFolder, WorkerRunRecord, WorkerStage};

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

        for record in records.await?.into_iter().filter(is_expired) {
            let retire_params = Retire::new(self.offer.key.clone(), record.worker.task);
            let socket_location = self.place.clone();
            if run_blocking(move || remove(&socket_location, record)).await?.is_ok() {
                // The daemon may have forgotten the worker.
                let _ = self.client.call::<call::WorkerRetire>(&retire_params).await;
            }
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
