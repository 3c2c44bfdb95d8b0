//! Finds the worker that a task continues, and checks that the task may.
//! Spec: §11 "Offers"

use std::path::Path;

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_harness::table::Harness;
use messaging_ipc::call;
use messaging_ipc::methods::offer::ListOfferTasks;
use messaging_ipc::methods::offer::OfferTask;
use messaging_ipc::shapes::Worker;

use super::extension;
use super::file::OfferConfig;
use super::serve::OfferServer;
use crate::{WorkerError, WorktreeRegistry, worktrees};

const UNKNOWN: &str =
    "This offer has no worker for the earlier task of your device. Send a new task.";
const BUSY: &str = "The worker is busy with a later task. Reply to that task.";
const GONE: &str = "The worker's worktree was removed. Send a new task.";
const CHANGED: &str = "The offer now has another harness or folder. Send a new task.";

impl OfferServer<'_> {
    /// Returns the ended worker of the task `first`, or the reason for rejecting `task`.
    pub(super) async fn find_resumable_worker(
        &self,
        task: &OfferTask,
        first: Ulid,
    ) -> Result<Result<Worker, &'static str>, WorkerError> {
        let original_task = match self.task(first).await {
            Err(fault) if fault.code == Code::DaemonUnavailable => return Err(fault),
            found => found.ok().filter(|first| first.peer.device == task.device),
        };
        let conversation = original_task.as_ref().and_then(extension::conversation);
        let Some((conversation, worker)) = conversation.zip(self.find_worker(task).await?) else {
            return Ok(Err(UNKNOWN));
        };
        // A run that failed at its start has reported no conversation.
        if worker.conversation.as_ref().is_some_and(|own| *own != conversation) {
            return Ok(Err(UNKNOWN));
        }

        // A task's worker is found by name, so only one open task may have that name.
        let params = ListOfferTasks { key: self.offer.key.clone(), worktree: self.offer.worktree };
        let tasks = self.client.call::<call::OfferTasks>(&params).await?;
        for other in tasks.started.into_iter().chain(tasks.in_review) {
            if self.worker_name(&other).await? == worker.name {
                return Ok(Err(BUSY));
            }
        }
        Ok(check_resumable(&worktrees(&self.place), self.offer, &worker)
            .map(|()| Worker { conversation: Some(conversation), ..worker }))
    }
}

/// Checks that a worker has ended, and that the offer's current settings fit its folder and conversation.
pub(super) fn check_resumable(
    worktrees: &WorktreeRegistry,
    offer: &OfferConfig,
    worker: &Worker,
) -> Result<(), &'static str> {
    worker.result.as_ref().ok_or(BUSY)?;
    let cwd = Path::new(worker.cwd.as_deref().ok_or(GONE)?);
    let is_in_place = if !offer.worktree {
        cwd == offer.cwd
    } else if cwd == offer.cwd {
        false
    } else if !cwd.is_dir() {
        return Err(GONE);
    } else {
        let worktree = worktrees.containing(cwd).ok_or(GONE)?;
        worktrees.all_of_checkout(&offer.cwd).contains(&worktree)
    };
    let harness = if offer.acp { Harness::Acp.name() } else { &offer.harness };
    (is_in_place && worker.harness.as_deref() == Some(harness)).then_some(()).ok_or(CHANGED)
}
