//! Continues, checks, merges, pushes and discards a worker that has ended.
//! Spec: §11 "Workers"

use std::io;
use std::path::PathBuf;

use messaging_client::{Client, ClientError, Place};
use messaging_core::code::Code;
use messaging_core::ids::{Address, SessionName, Ulid};
use messaging_core::peer_text::one_line;
use messaging_harness::shell::HookShell;
use messaging_ipc::call::{self, MsgSend};
use messaging_ipc::methods::msg;
use messaging_ipc::methods::worker::{Retire, WaitForWorkers};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Count, List, SessionKey, Target};
use messaging_ipc::shapes::Part;
use messaging_worker::{
    MergeError, MergeOptions, PushOptions, WorkerError, WorkerRequest, WorkerRunRecord,
    WorkerStage, Worktree,
};

use crate::calls::{ActionError, INVALID, check_limit};
use crate::lossless_text::{LosslessEscapedText, UnescapedCharset};
use crate::merge::{AfterMerge, PendingMerge, hand_back_to_worker, request_to_resolve};
use crate::pull_request::PendingPullRequest;
use crate::wording::count_with_noun;
use crate::workers::{run_blocking, run_with_check};

/// Finds one of the person's workers by its name or its worktree's, also if the daemon has forgotten it.
///
/// Errors: `not_found`.
pub async fn find_worker_record(
    client: &Client,
    key: &SessionKey,
    place: &Place,
    name: &SessionName,
) -> Result<WorkerRunRecord, ClientError> {
    let names = List::first(vec![name.clone()]);
    let lookup_params =
        WaitForWorkers { key: key.clone(), names, any: false, wait_ms: Count::clamped(0) };
    match client.call::<call::WorkerWait>(&lookup_params).await {
        Ok(mut found) => {
            Ok(WorkerRunRecord::of(place, found.workers.pop().ok_or(ClientError::Unreadable)?))
        }
        Err(error) if error.code() == Code::NotFound => {
            WorkerRunRecord::find_by_name(place, name).ok_or(error)
        }
        Err(error) => Err(error),
    }
}

/// Records how a worker's work ended, and ends its rest and its standing permissions.
pub async fn record_outcome(
    client: &Client,
    key: &SessionKey,
    place: &Place,
    record: WorkerRunRecord,
    outcome: WorkerStage,
) {
    let retire_params = Retire::new(key.clone(), record.worker.task);
    // The work is merged or removed already, and git shows that too.
    let _ = record.record_outcome(place, outcome);
    // The daemon may have forgotten the worker, or be too old to let it rest.
    let _ = client.call::<call::WorkerRetire>(&retire_params).await;
}

/// A new run of a worker that has no resting keeper. It gets this process's environment.
#[derive(Debug)]
pub struct WorkerRestartPlan {
    /// What will run.
    pub request: WorkerRequest,
    /// The sentences that the person must confirm first.
    pub question: String,
    /// The harness's settings that the worker changed.
    pub changed: Vec<String>,
    worktree: Option<Worktree>,
}

impl WorkerRestartPlan {
    /// Prepares it, and starts nothing.
    ///
    /// Errors: `invalid_state` if the worker cannot be continued.
    pub fn of(
        place: &Place,
        record: &WorkerRunRecord,
        parent: SessionKey,
        text: &str,
    ) -> Result<Self, WorkerError> {
        let request = record.restart_request(parent, text.to_owned())?;
        let escape_losslessly = |text: &str| {
            LosslessEscapedText::new(text, UnescapedCharset::Ascii)
                .unwrapped_text()
                .replace('\n', "")
        };
        let mut question = format!(
            "Start {} again in {}, with your environment, as `{}`.",
            record.handle(),
            escape_losslessly(&request.cwd.to_string_lossy()),
            escape_losslessly(&HookShell::Posix.command_line(&request.job.command_line())),
        );

        let changed_settings = request.changed_settings(place);
        if !changed_settings.is_empty() {
            let changed_names = escape_losslessly(&changed_settings.join(", "));
            question += &format!(" It changed settings that can run commands: {changed_names}.");
        }
        Ok(Self { request, question, changed: changed_settings, worktree: record.worktree() })
    }

    /// Starts the worker, and blocks until it runs.
    ///
    /// Errors: as [`messaging_worker::start`].
    pub fn run(self, place: &Place) -> Result<(), WorkerError> {
        if let Some(worktree) = self.worktree
            && self.request.changed_settings(place) == self.changed
        {
            worktree.accept_settings(&self.request.cwd)?;
        }
        messaging_worker::start(place, self.request).map(drop)
    }
}

/// What the person does with an ended worker. A task names one run, so that a later run is not hit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkerReviewStep {
    Write(SessionName, String),
    /// Restarts the worker with this text, if the question is still the one that was `shown`.
    Restart {
        name: SessionName,
        text: String,
        shown: String,
    },
    PlanMerge(Ulid),
    /// Merges, if the commit and the question are still those that were `shown`.
    Merge {
        task: Ulid,
        shown: [String; 2],
    },
    /// Runs the person's check. Choosing this step is their consent.
    Check(Ulid),
    PlanPullRequest(Ulid),
    /// Pushes and opens the request, if the commit and the question are still those that were `shown`.
    PullRequest {
        task: Ulid,
        shown: [String; 2],
        /// The findings in the final commits that the person has confirmed.
        accepted: String,
    },
    /// Hands a conflict or a failed check back.
    Resolve(Ulid),
    Discard(Ulid),
}

/// How a step ended.
#[derive(Debug)]
pub enum WorkerReviewOutcome {
    Done(String),
    /// The person must confirm this question before this step.
    Ask(String, WorkerReviewStep),
}

pub const CHANGED: &str = "the worker or your branch has changed since it was shown; look again";

/// Performs steps for the person.
pub struct WorkerReviewer<'a> {
    pub client: &'a Client,
    pub key: SessionKey,
    pub place: Place,
    /// The folder whose branch takes a merge.
    pub here: PathBuf,
    /// Whether the person answers in a terminal, and not on the phone page.
    pub is_terminal: bool,
}

impl WorkerReviewer<'_> {
    pub async fn run(&self, step: WorkerReviewStep) -> Result<WorkerReviewOutcome, ActionError> {
        match step {
            WorkerReviewStep::Write(name, text) => self.write(name, text).await,
            WorkerReviewStep::Restart { name, text, shown } => {
                let restart = Some(self.plan_restart(&name, &text).await?)
                    .filter(|restart| restart.question == shown);
                let restart = restart.ok_or(ActionError::new(CHANGED))?;
                let socket_location = self.place.clone();
                run_blocking(move || Ok(restart.run(&socket_location))).await??;
                Ok(WorkerReviewOutcome::Done(format!("Continued {name}.")))
            }
            WorkerReviewStep::PlanMerge(task) => self.merge(task, None).await,
            WorkerReviewStep::Merge { task, shown } => self.merge(task, Some(shown)).await,
            WorkerReviewStep::Check(task) => self.run_check(task).await,
            WorkerReviewStep::PlanPullRequest(task) => {
                self.open_pull_request(task, None, String::new()).await
            }
            WorkerReviewStep::PullRequest { task, shown, accepted } => {
                self.open_pull_request(task, Some(shown), accepted).await
            }
            WorkerReviewStep::Resolve(task) => {
                let record = self.last_run(task).await?;
                let worktree = require_worktree(&record)?;
                let current_folder = self.here.clone();
                let work = run_blocking(move || {
                    hand_back_to_worker(
                        &worktree,
                        &current_folder,
                        false,
                        request_to_resolve(&worktree, false).as_ref(),
                    )
                })
                .await?;
                match record.resumable_folder() {
                    Ok(_) => self.write(record.handle(), work.instruction).await,
                    Err(why) => {
                        Ok(WorkerReviewOutcome::Done(resolve_yourself(&record, work.verb, &why)))
                    }
                }
            }
            WorkerReviewStep::Discard(task) => {
                let record = self.last_run(task).await?;
                let mut text = "Discarded.".to_owned();
                if let Some(worktree) = record.worktree() {
                    let here = self.here.clone();
                    let note = run_blocking(move || worktree.remove(&here, true)).await?;
                    text.extend(note.map(|note| format!(" {note}")));
                }
                record_outcome(self.client, &self.key, &self.place, record, WorkerStage::Discarded)
                    .await;
                Ok(WorkerReviewOutcome::Done(text))
            }
        }
    }

    /// Returns a run's record, unless the worker has run again since.
    pub async fn last_run(&self, task: Ulid) -> Result<WorkerRunRecord, ActionError> {
        let name =
            WorkerRunRecord::of_task(&self.place, &task).ok_or(ActionError::new(CHANGED))?.handle();
        let latest_record = find_worker_record(self.client, &self.key, &self.place, &name).await?;
        Some(latest_record)
            .filter(|record| record.worker.task == task)
            .ok_or(ActionError::new(CHANGED))
    }

    async fn write(
        &self,
        name: SessionName,
        text: String,
    ) -> Result<WorkerReviewOutcome, ActionError> {
        let status = self.client.call::<call::DaemonStatus>(&Nothing {}).await?;
        let own_identity = status.identity.ok_or(ActionError::new(INVALID))?;
        let worker_address = Address {
            person: own_identity.person,
            session: name.clone(),
            label: Some(own_identity.label),
        };
        let parts = check_limit(List::new(vec![Part::text(&text)]), INVALID)?;

        let send_params = msg::Send::new(self.key.clone(), Target::Agent(worker_address), parts);
        match self.client.call::<MsgSend>(&send_params).await {
            Err(error) if error.code() == Code::UnknownSession => {
                let restart_question = self.plan_restart(&name, &text).await?.question;
                Ok(WorkerReviewOutcome::Ask(
                    restart_question.clone(),
                    WorkerReviewStep::Restart { name, text, shown: restart_question },
                ))
            }
            sent => match sent?.results.first().map(|result| (result.code, result.task_id)) {
                Some((None, Some(_))) => {
                    Ok(WorkerReviewOutcome::Done(format!("Continued {name}.")))
                }
                Some((None, None)) => {
                    Ok(WorkerReviewOutcome::Done(format!("Sent to {name}, which is running.")))
                }
                _ => Err(ActionError::new("the message was rejected")),
            },
        }
    }

    async fn plan_restart(
        &self,
        name: &SessionName,
        text: &str,
    ) -> Result<WorkerRestartPlan, ActionError> {
        let record = find_worker_record(self.client, &self.key, &self.place, name).await?;
        Ok(WorkerRestartPlan::of(&self.place, &record, self.key.clone(), text)?)
    }

    /// Asks about a merge, or with the confirmed question merges, and removes the worktree.
    async fn merge(
        &self,
        task: Ulid,
        shown: Option<[String; 2]>,
    ) -> Result<WorkerReviewOutcome, ActionError> {
        let record = self.last_run(task).await?;
        let worktree = require_worktree(&record)?;
        let name = record.handle();
        let current_dir = self.here.clone();
        let is_terminal = self.is_terminal;

        let outcome = run_with_check(move |observer| {
            if let Some(note) = worktree.recover_interrupted_merge(&current_dir)? {
                return Err(io::Error::other(format!("{note} Merge again")));
            }
            let after_merge = AfterMerge::RemoveWorktree;
            let merge = match PendingMerge::plan(
                &worktree,
                &current_dir,
                MergeOptions::default(),
                after_merge,
            ) {
                Err(conflict @ MergeError::Conflict { .. }) => {
                    let question = format!("{conflict}. Hand the conflict back to {name}.");
                    return Ok(WorkerReviewOutcome::Ask(question, WorkerReviewStep::Resolve(task)));
                }
                plan => plan?,
            };

            if !is_terminal && let Some(finding) = merge.plan.credential_finding() {
                return Err(io::Error::other(format!(
                    "{finding} Merge it in a terminal, with `messaging merge {name}`"
                )));
            }
            if !is_terminal && let Some(scripts) = merge.changed_scripts() {
                return Err(io::Error::other(format!(
                    "This work changes what git runs, so merge it in a terminal, with `messaging merge {name}`: {scripts}"
                )));
            }

            let now = [merge.plan.tip.clone(), merge.plan.confirmation_question()];
            let Some(confirmed_question) = shown else {
                return Ok(WorkerReviewOutcome::Ask(
                    merge.question(),
                    WorkerReviewStep::Merge { task, shown: now },
                ));
            };
            if confirmed_question != now {
                return Err(io::Error::other(CHANGED));
            }

            let (merged, removal) = merge.run(true, observer)?;
            let mut text = format!(
                "Merged {} into {}.",
                count_with_noun(merged.created, "commit"),
                merged.into
            );
            text.extend(merged.rebase.map(|command| format!(" Next: `{command}`.")));
            text.extend(removal.map(|note| format!(" {note}")));
            Ok(WorkerReviewOutcome::Done(text))
        });
        let outcome = outcome.await?;

        if matches!(outcome, WorkerReviewOutcome::Done(_)) {
            record_outcome(self.client, &self.key, &self.place, record, WorkerStage::Merged).await;
        }
        Ok(outcome)
    }

    async fn run_check(&self, task: Ulid) -> Result<WorkerReviewOutcome, ActionError> {
        let record = self.last_run(task).await?;
        let worktree = require_worktree(&record)?;
        let current_dir = self.here.clone();

        let check_future = run_with_check(move |observer| {
            Ok(worktree.check(&current_dir, None, false, observer)?)
        });
        let outcome = check_future.await?;
        let name = record.handle();
        if outcome.passed {
            return Ok(WorkerReviewOutcome::Done(format!("The check of {name} passed.")));
        }

        let is_output = |line: &&str| !line.trim().is_empty() && !line.starts_with("[the check ");
        let last = outcome.output.lines().rfind(is_output);
        let last_line_suffix =
            last.map(|line| format!(": {}", one_line(line.trim(), 200))).unwrap_or_default();
        Err(ActionError::new(format!("the check of {name} failed{last_line_suffix}")))
    }

    /// Asks about a pull request, or with the confirmed question pushes and opens it.
    async fn open_pull_request(
        &self,
        task: Ulid,
        shown: Option<[String; 2]>,
        accepted: String,
    ) -> Result<WorkerReviewOutcome, ActionError> {
        let record = self.last_run(task).await?;
        let worktree = require_worktree(&record)?;
        let is_terminal = self.is_terminal;

        let outcome = run_with_check(move |observer| {
            let name = record.handle();
            let require_terminal = |why: Option<String>| match why {
                Some(why) if !is_terminal => Err(io::Error::other(format!(
                    "run `messaging pr {name}` in a terminal, because {why}"
                ))),
                _ => Ok(()),
            };
            let request = match PendingPullRequest::plan(
                &worktree,
                &record.reports(),
                PushOptions::default(),
                false,
            ) {
                Err(conflict @ MergeError::Conflict(_)) => {
                    return Err(io::Error::other(format!(
                        "{conflict}. `messaging pr {name} --resolve` hands that back"
                    )));
                }
                plan => plan?,
            };
            require_terminal(request.needs_terminal())?;

            let now = [request.push.commits.tip.clone(), request.question()];
            match shown {
                _ if request.has_nothing_new() => {}
                None => {
                    let step = WorkerReviewStep::PullRequest { task, shown: now, accepted };
                    return Ok(WorkerReviewOutcome::Ask(request.question(), step));
                }
                Some(shown) if shown != now => return Err(io::Error::other(CHANGED)),
                Some(_) => {}
            }

            let publishes = !request.has_nothing_new();
            let shown_risks = request.push.risk_warnings();
            let request = request.commit()?;
            require_terminal(request.needs_terminal())?;
            let warnings = request.new_warnings(&shown_risks);
            let findings = request.findings().iter().map(|finding| &finding.sentence);
            let findings_text: String =
                findings.chain(&warnings).map(|sentence| sentence.clone() + " ").collect();
            if publishes && !findings_text.is_empty() && findings_text != accepted {
                let question =
                    format!("{findings_text}Nothing has been pushed yet. Push it anyway.");
                let step =
                    WorkerReviewStep::PullRequest { task, shown: now, accepted: findings_text };
                return Ok(WorkerReviewOutcome::Ask(question, step));
            }

            let outcome = request.run(observer)?;
            let mut sentences = vec![outcome.summary_lines().join(": ")];
            sentences.extend(warnings);
            Ok(WorkerReviewOutcome::Done(sentences.join(" ")))
        });
        Ok(outcome.await?)
    }
}

/// Says what discarding a worker does.
pub fn discard_question(record: &WorkerRunRecord) -> String {
    let name = record.handle();
    match record.worker.branch {
        Some(_) => format!("Delete the worktree and the branch of {name}, with its unmerged work."),
        None => format!("Remove {name} from this list. No file changes."),
    }
}

/// Tells the person to resolve the conflict of a worker that cannot be continued.
#[must_use]
pub fn resolve_yourself(record: &WorkerRunRecord, verb: &str, why: &WorkerError) -> String {
    let folder = crate::text::safe_line(record.worker.cwd.as_deref().unwrap_or_default());
    let (source, next) = match verb {
        "pr" => ("The remote's branch", format!("run `messaging pr {}`", record.handle())),
        _ => ("Your branch", "merge again".to_owned()),
    };
    format!(
        "{source} is merged into {folder}, with any conflict marked. Edit the files there, and {next}: {}.",
        why.message
    )
}

fn require_worktree(record: &WorkerRunRecord) -> Result<Worktree, ActionError> {
    record.worktree().ok_or(ActionError::new("its worktree was removed"))
}
