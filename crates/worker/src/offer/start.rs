//! Starts the worker of an offer's task, or continues an earlier one.
//! Spec: §11 "Offers"

use std::ffi::OsString;
use std::path::Path;

use messaging_core::code::Code;
use messaging_core::task::TaskState;
use messaging_ipc::methods::offer::OfferTask;
use messaging_ipc::scalars::Printable;
use messaging_ipc::shapes::{A2aObject, Worker};

use super::extension::first_task;
use super::serve::{OfferServer, run_blocking, with_paths};
use crate::{OfferWorkerOptions, WorkerError, WorkerHarness, WorkerJob, WorkerRequest};

/// One run of a task's worker.
pub(super) struct WorkerRun<'a> {
    pub(super) task: &'a OfferTask,
    /// The idempotency key, by which the daemon knows the task.
    pub(super) key: String,
    pub(super) prompt: String,
    /// The message whose attachments the worker gets.
    pub(super) message: A2aObject,
    pub(super) earlier: Option<&'a Worker>,
}

impl OfferServer<'_> {
    /// Starts a task's worker, or returns why it could not. The task has ended then, unless it can start later.
    pub(super) async fn start_worker(
        &self,
        task: &OfferTask,
    ) -> Result<Result<(), String>, WorkerError> {
        let end = async |state, why: &str| {
            self.end_task(task.id, state, why).await.map(|()| Err(why.to_owned()))
        };
        let message = self.task(task.id).await?.request;
        let Ok(prompt) = with_paths(&task.id, &message) else {
            return end(TaskState::Failed, "An attachment is invalid.").await;
        };
        let earlier = match first_task(&message) {
            None => None,
            Some(first) => match self.find_resumable_worker(task, first).await? {
                Ok(worker) => Some(worker),
                Err(why) => return end(TaskState::Rejected, why).await,
            },
        };

        let run =
            WorkerRun { task, key: task.spawn_key(), prompt, message, earlier: earlier.as_ref() };
        match self.start_run(run).await {
            Ok(()) => Ok(Ok(())),
            // The device runs its maximum of workers, or the daemon is stopping. The task stays queued.
            Err(refused) if matches!(refused.code, Code::RateLimited | Code::DaemonUnavailable) => {
                Ok(Err(refused.message))
            }
            // A task that has left `submitted` has a worker, whose result will tell the cause.
            Err(refused) if self.task(task.id).await?.status.state == TaskState::Submitted => {
                end(TaskState::Failed, &format!("The worker could not start: {}.", refused.message))
                    .await
            }
            Err(refused) => Ok(Err(refused.message)),
        }
    }

    pub(super) async fn start_run(&self, run: WorkerRun<'_>) -> Result<(), WorkerError> {
        let WorkerRun { task, key, prompt, message, earlier } = run;
        let offer = self.offer;
        let preset = WorkerHarness::parse(&offer.harness).ok_or_else(|| {
            WorkerError::new(Code::InvalidState, "the offer's harness is unknown")
        })?;
        let resume = earlier.and_then(|worker| worker.conversation.clone());
        let cwd = earlier.and_then(|worker| worker.cwd.as_deref()).map_or(&*offer.cwd, Path::new);

        let extra = offer.arguments.iter().map(OsString::from).collect();
        let job = match preset.acp_command() {
            Some(command) if offer.acp => {
                WorkerJob::Acp { argv: [command, extra].concat(), prompt, resume }
            }
            _ => WorkerJob::Harness { preset, prompt, extra, resume },
        };
        let request = WorkerRequest {
            name: Some(self.worker_name(task).await?),
            scope: Some(offer.scope),
            worktree: offer.worktree && earlier.is_none(),
            branch: earlier.and_then(|worker| worker.branch.clone()),
            continues: earlier.map(|worker| worker.task),
            title: earlier.map(|worker| worker.title.one_line(64)),
            limit_seconds: Some(offer.limit_seconds),
            no_push: true,
            key: Printable::parse(&key).ok(),
            offered: Some(OfferWorkerOptions {
                path: offer.path.clone().into(),
                umask: offer.umask,
                task: task.id,
                message,
            }),
            ..WorkerRequest::new(offer.key.clone(), job, cwd.to_owned())
        };
        let place = self.place.clone();
        run_blocking(move || crate::start(&place, request)).await?.map(drop)
    }
}
