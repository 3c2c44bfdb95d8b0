//! Calls `worker.*` as the agent or mailbox that runs the command, and waits across daemon restarts.
//! Spec: §11 "Workers"

use std::borrow::Borrow as _;
use std::collections::BTreeMap;
use std::time::Duration;

use messaging_actions::namesakes::WorkerNamesakes;
use messaging_actions::review;
use messaging_client::ClientError;
use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use messaging_harness::hook_state;
use messaging_ipc::call;
use messaging_ipc::methods::activity::Activities;
use messaging_ipc::methods::news::AckNews;
use messaging_ipc::methods::worker::{GetObserved, ListWorkers, WaitForWorkers, WaitedWorkers};
use messaging_ipc::params::KeyOnly;
use messaging_ipc::scalars::{Count, List, SessionKey};
use messaging_ipc::shapes::{Activity, ActivityState, Observed, Worker};
use messaging_worker::{RepositoryCache, WorkReviewFacts, WorkerRunRecord, WorkerStage};
use serde::Serialize;
use tokio::time::{Instant, timeout_at};

use crate::agents::workers::prompts::PromptsDuringWait;
use crate::agents::workers::text::{self, pending_prompt_note};
use crate::context::{AGAIN, CliContext, DaemonLink};
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::mail::mailbox::CliMailbox;
use crate::terminal::render::CliOutput;

/// How long a wait lasts without `--timeout`.
const WAIT: Duration = Duration::from_secs(600);
/// The duration of one poll. Between polls, the caller checks for workers that are waiting for
/// approval.
const POLL: Duration = Duration::from_secs(1);

/// A worker, with its activity, or the facts that were observed when it ended.
#[derive(Debug, Serialize)]
pub(crate) struct WorkerObservation {
    #[serde(flatten)]
    pub(crate) worker: Worker,
    pub(crate) stage: WorkerStage,
    #[serde(flatten)]
    pub(crate) facts: WorkReviewFacts,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) observed: Option<Observed>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) activity: Option<Activity>,
    /// Its answer, while only background commands keep it running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) answer: Option<PeerText>,
}

/// A connection that holds the caller's session.
pub(crate) struct WorkerApiClient<'a> {
    context: &'a CliContext,
    mailbox: CliMailbox,
    /// The time up to which workers' permission prompts need no note.
    pub(crate) told: Option<Ms>,
    /// Whether the wait ended early, so that an agent can tell its person of a permission prompt.
    has_ended_for_prompt: bool,
    pub(crate) link: DaemonLink<'a>,
    pub(crate) key: SessionKey,
}

pub(crate) fn list(names: Vec<SessionName>) -> Result<List<SessionName, 0, 200>, CliError> {
    List::new(names).map_err(|_| CliError::usage("too many names", "name at most 200 workers."))
}

/// Reads the workers that the session `key` may name.
pub(super) async fn load_worker_name_index(
    context: &CliContext,
    link: &DaemonLink<'_>,
    key: &SessionKey,
) -> Result<WorkerNamesakes, CliError> {
    let list_params = ListWorkers { key: key.clone(), all: true };
    let known_workers = link.call::<call::WorkerList>(&list_params).await?.workers;
    Ok(WorkerNamesakes::new(
        context.socket_location()?,
        known_workers,
        !context.caller().is_agent(),
    ))
}

impl<'a> WorkerApiClient<'a> {
    pub(crate) async fn open(
        context: &'a CliContext,
        mailbox: &SessionName,
    ) -> Result<Self, CliError> {
        let link = context.connect_for(POLL).await.map_err(|fault| {
            if fault.source.as_deref() == Some(&ClientError::DENIED) {
                fault.with_remedy(
                    "inside a sandbox, use the tools that `messaging setup HARNESS --add \
                     --workers` adds.",
                )
            } else {
                fault
            }
        })?;
        let mailbox = CliMailbox::of(context, Some(mailbox))?;
        let mailbox_key = mailbox.open(&link).await.map_err(|fault| match fault.code {
            Code::TicketRequired => {
                CliError::new(Code::Forbidden, "this is not available under a supervising host")
                    .with_remedy("start agents through the host.")
            }
            _ => fault,
        })?;
        Ok(Self {
            context,
            mailbox,
            told: None,
            has_ended_for_prompt: false,
            link,
            key: mailbox_key,
        })
    }

    /// Opens the default mailbox, or the calling agent's session.
    pub(crate) async fn open_default(context: &'a CliContext) -> Result<Self, CliError> {
        Self::open(context, &SessionName::parse(crate::mail::mailbox::DEFAULT)?).await
    }

    /// Returns a worker's current state.
    pub(crate) async fn get(&self, name: SessionName) -> Result<Worker, CliError> {
        let worker = self.poll(vec![name], false, Duration::ZERO).await?.workers.pop();
        worker.ok_or_else(|| CliError::new(Code::NotFound, "no such worker"))
    }

    /// Lists the running workers, and with `all` the latest that have ended.
    pub(crate) async fn list(&self, all: bool) -> Result<Vec<Worker>, CliError> {
        let list_params = ListWorkers { key: self.key.clone(), all };
        Ok(self.link.call::<call::WorkerList>(&list_params).await?.workers)
    }

    pub(crate) async fn worker_name_index(&self) -> Result<WorkerNamesakes, CliError> {
        load_worker_name_index(self.context, &self.link, &self.key).await
    }

    /// Returns the name for a suggested command, unless none means this worker in the current folder.
    pub(crate) async fn name_in_current_folder(&self, worker: &Worker) -> Option<SessionName> {
        self.worker_name_index().await.ok()?.name_in_current_folder(worker)
    }

    /// Translates typed names into the daemon's. Also returns the ended workers for which it has no name.
    pub(crate) async fn resolve_worker_names(
        &self,
        typed: Vec<SessionName>,
    ) -> Result<(Vec<SessionName>, Vec<Worker>), CliError> {
        let mut names = Vec::new();
        let mut ended_workers = Vec::new();
        for name in typed {
            let resolved_worker = self.find_record(name).await?.worker;
            let name = resolved_worker.name.clone();
            match self.get(name.clone()).await {
                Ok(newest) if newest.cwd != resolved_worker.cwd => {
                    self.context.print_note(&format!(
                        "This {name} has ended. A later worker in another folder has the same \
                         name."
                    ));
                    ended_workers.push(resolved_worker);
                }
                _ => names.push(name),
            }
        }
        Ok((names, ended_workers))
    }

    /// Translates the name of a running worker or agent into the daemon's.
    pub(crate) async fn resolve_running_name(
        &self,
        typed: SessionName,
    ) -> Result<SessionName, CliError> {
        match self.worker_name_index().await?.find_shadowed_run(&typed) {
            None => Ok(typed),
            Some(own) if own.worker.result.is_none() => Ok(own.worker.name),
            Some(_) => Err(CliError::new(
                Code::InvalidState,
                format!("this repository's worker {typed} has ended"),
            )
            .with_remedy("for the later worker of that name, run the command in its folder.")),
        }
    }

    /// Finds a worker by its name or its worktree's, first in the current repository.
    /// Only the person finds one that the daemon has forgotten.
    pub(crate) async fn find_record(&self, name: SessionName) -> Result<WorkerRunRecord, CliError> {
        if let Some(own) = self.worker_name_index().await?.find_shadowed_run(&name) {
            return Ok(own);
        }

        let socket_location = self.context.socket_location()?;
        let not_found_error = match self.get(name.clone()).await {
            Err(fault) if fault.code == Code::NotFound => fault,
            found => return Ok(WorkerRunRecord::of(&socket_location, found?)),
        };

        let cwd_contains_name =
            |worker: &Worker| worker.cwd.as_ref().is_some_and(|cwd| cwd.contains(name.as_str()));
        let candidate_workers = self.list(true).await?.into_iter().filter(cwd_contains_name);
        let matches_worktree_id = |record: &WorkerRunRecord| {
            record.worktree().is_some_and(|tree| tree.id() == name.as_str())
        };
        let find_stored_record = || {
            let record = WorkerRunRecord::find_by_name(&socket_location, &name)?;
            (!self.context.caller().is_agent()).then_some(record)
        };
        let record = candidate_workers
            .map(|worker| WorkerRunRecord::of(&socket_location, worker))
            .rfind(matches_worktree_id)
            .or_else(find_stored_record);
        match record {
            Some(record) => Ok(record),
            None => Err(self.suggest_worker(not_found_error, name.as_str()).await),
        }
    }

    /// Suggests the worker whose name is one typo away from `typed`.
    pub(crate) async fn suggest_worker(&self, fault: CliError, typed: &str) -> CliError {
        let workers = self.list(true).await.unwrap_or_default();
        let names = workers.iter().map(|worker| worker.name.as_str());
        fault.with_suggestions(crate::input::typo::closest_match(typed, names))
    }

    fn with_record(&self, worker: &Worker) -> WorkerRunRecord {
        match self.context.socket_location() {
            Ok(place) => WorkerRunRecord::of(&place, worker.clone()),
            Err(_) => worker.clone().into(),
        }
    }

    /// Returns each worker's stage.
    pub(crate) fn stages(&self, workers: &[Worker], reported: &Activities) -> Vec<WorkerStage> {
        let is_awaiting_approval = |worker: &Worker| {
            reported
                .activities
                .get(&worker.name)
                .is_some_and(|activity| activity.state == ActivityState::Approval)
        };

        let stages = WorkerStage::of(
            &workers.iter().map(|worker| self.with_record(worker)).collect::<Vec<_>>(),
        )
        .into_iter()
        .zip(workers);
        stages
            .map(|(stage, worker)| {
                if stage == WorkerStage::Working && is_awaiting_approval(worker) {
                    WorkerStage::NeedsYou
                } else {
                    stage
                }
            })
            .collect()
    }

    /// Lists the calls that `allow --always` has allowed each worker.
    pub(crate) async fn allowed_calls(
        &self,
    ) -> Result<BTreeMap<SessionName, Vec<PeerText>>, CliError> {
        Ok(self
            .link
            .call::<call::WorkerList>(&ListWorkers { key: self.key.clone(), all: true })
            .await?
            .allowed_calls)
    }

    /// Records that a worker's work was merged.
    pub(crate) async fn record_merged(&self, worker: &Worker) {
        if let Ok(place) = self.context.socket_location() {
            self.record_outcome(WorkerRunRecord::of(&place, worker.clone()), WorkerStage::Merged)
                .await;
        }
    }

    /// Records how a worker's work ended, and ends its rest.
    pub(crate) async fn record_outcome(&self, record: WorkerRunRecord, outcome: WorkerStage) {
        if let Ok(place) = self.context.socket_location() {
            review::record_outcome(self.link.borrow(), &self.key, &place, record, outcome).await;
        }
    }

    async fn poll(
        &self,
        names: Vec<SessionName>,
        any: bool,
        wait: Duration,
    ) -> Result<WaitedWorkers, CliError> {
        let wait_ms = Count::clamped(u64::try_from(wait.as_millis()).unwrap_or(u64::MAX));
        let params = WaitForWorkers { key: self.key.clone(), names: list(names)?, any, wait_ms };
        let wait_result =
            self.link.call_with_progress::<call::WorkerWait>("waiting for workers", &params).await;
        wait_result.map_err(|fault| {
            fault.with_remedy_for_code(
                Code::NotFound,
                "list your workers with `messaging workers --all`.",
            )
        })
    }

    /// Waits until the workers have ended, or until `--timeout`. Below a harness, each permission
    /// prompt also ends one wait, because the person sees no output of a running command.
    pub(crate) async fn wait(
        &mut self,
        names: Vec<SessionName>,
        any: bool,
    ) -> Result<WaitedWorkers, CliError> {
        let deadline =
            Instant::now() + self.context.globals.timeout.map_or(WAIT, Duration::from_secs);
        // Later polls use the worker names from the first response, so that a worker that ends
        // between two calls is not missed.
        let mut latest_poll = self.poll(names, any, Duration::ZERO).await?;
        let mut terminal = PromptsDuringWait::new_if_interactive(self.context);
        while !latest_poll.done && Instant::now() < deadline {
            let names: Vec<_> =
                latest_poll.workers.iter().map(|worker| worker.name.clone()).collect();
            if let Some(terminal) = &mut terminal {
                terminal.advance(self.context, &self.link, &names).await;
            } else if self.report_prompts(&names).await {
                self.has_ended_for_prompt = true;
                break;
            }

            let mut poll_timeout = POLL.min(deadline - Instant::now());
            if terminal.as_ref().is_some_and(PromptsDuringWait::is_asking) {
                // A slow call shows its progress, which would overwrite the question.
                tokio::time::sleep(AGAIN).await;
                poll_timeout = Duration::ZERO;
            }
            match self.poll(names, any, poll_timeout).await {
                Ok(waited) => latest_poll = waited,
                Err(fault) if fault.is_daemon_unavailable() => {
                    timeout_at(deadline, self.reconnect()).await.unwrap_or(Ok(()))?;
                }
                Err(fault) => return Err(fault),
            }
        }
        Ok(latest_poll)
    }

    pub(crate) async fn activities(&self) -> Activities {
        self.link
            .call::<call::ActivityList>(&KeyOnly { key: self.key.clone() })
            .await
            .unwrap_or_default()
    }

    /// Reports the new permission prompts of these workers, and returns whether that ends the wait.
    async fn report_prompts(&mut self, workers: &[SessionName]) -> bool {
        let activities = self.activities().await.activities.into_iter();
        let prompts: BTreeMap<SessionName, Ms> = activities
            .filter(|(name, activity)| {
                activity.state == ActivityState::Approval
                    && Some(activity.since) > self.told
                    && workers.contains(name)
            })
            .map(|(name, activity)| (name, activity.since))
            .collect();
        if prompts.is_empty() {
            return false;
        }
        self.told = prompts.values().max().copied();

        if self.context.caller().is_below_harness() {
            let place = self.context.socket_location().ok();
            // Without a record, a repeated report is better than a stall.
            return place
                .and_then(|place| hook_state::report_prompts(&place, &self.key, &prompts))
                .unwrap_or(true);
        }
        for name in prompts.keys() {
            self.context.print_note(&pending_prompt_note(name));
        }
        false
    }

    /// Waits briefly, and returns whether a worker has ended.
    pub(crate) async fn wait_briefly_for_end(&mut self, worker: &Worker) -> Result<bool, CliError> {
        match self.poll(vec![worker.name.clone()], false, AGAIN).await {
            // Compare the task too, because a later worker may have reused the name.
            Ok(waited) => Ok(waited
                .workers
                .iter()
                .all(|other| other.result.is_some() || other.task != worker.task)),
            Err(fault) if fault.is_daemon_unavailable() => self.reconnect().await.map(|()| false),
            Err(fault) => Err(fault),
        }
    }

    /// Adds the facts that were observed at each worker's end.
    pub(crate) async fn fetch_observations(&self, workers: &[Worker]) -> Vec<WorkerObservation> {
        let reported_activities = self.activities().await;
        let stages = self.stages(workers, &reported_activities);
        let Activities { activities, answers, .. } = reported_activities;

        let mut cache = RepositoryCache::default();
        let mut observations = Vec::new();
        for (worker, stage) in workers.iter().zip(stages) {
            let is_running = worker.result.is_none();
            let get_params = GetObserved { key: self.key.clone(), task: worker.task };
            let observed =
                self.link.call::<call::WorkerObserved>(&get_params).await.unwrap_or_default();
            observations.push(WorkerObservation {
                worker: worker.clone(),
                facts: WorkReviewFacts::of(
                    &self.with_record(worker),
                    stage,
                    self.context.caller().is_agent(),
                    &mut cache,
                ),
                stage,
                observed: worker.result.as_ref().map(|_| observed),
                answer: if is_running { answers.get(&worker.name).cloned() } else { None },
                activity: if is_running { activities.get(&worker.name).cloned() } else { None },
            });
        }
        observations
    }

    async fn reconnect(&mut self) -> Result<(), CliError> {
        loop {
            drop(self.context.connect_again().await?);
            match Self::open(self.context, &self.mailbox.name).await {
                Err(fault) if fault.is_daemon_unavailable() => {}
                opened => return opened.map(|opened| *self = opened),
            }
        }
    }

    /// Sets the exit status of a wait, and acknowledges the results so that the agent's hooks do
    /// not show them again.
    pub(crate) async fn finish_wait(&self, report: CliOutput, waited: &WaitedWorkers) -> CliOutput {
        let ended_workers = waited.workers.iter().filter(|worker| worker.result.is_some());
        if let Ok(ids) = List::new(ended_workers.map(|worker| worker.task).take(100).collect()) {
            let ack =
                AckNews { key: self.key.clone(), ids, read: None, pointers: None, as_of: None };
            // If this fails, a result is shown twice rather than never.
            let _ = self.link.call::<call::NewsAck>(&ack).await;
        }
        if waited.done {
            if waited.workers.is_empty() { report.with_note(text::NONE) } else { report }
        } else if self.has_ended_for_prompt {
            CliOutput {
                exit: CliExitCode::WaitEnded,
                ..report.with_note("Next: ask your person to run that command, and wait again.")
            }
        } else {
            CliOutput {
                exit: CliExitCode::WaitEnded,
                ..report.with_note("The wait timed out. The workers keep running.")
            }
        }
    }
}
