//! Runs the person's check on what a merge would produce.
//! Spec: §11 "Workers"

pub(crate) mod record;
mod stage;

use std::io::{self, Read as _};
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::sync::{Mutex, mpsc};
use std::time::{Duration, Instant};

use messaging_core::output::{self, OutputCleaner};
use messaging_core::peer_text::one_line;
use messaging_runtime::group::{self, ProcessGroup};

use crate::create::setup::{self, SETUP_KEY};
use crate::git::target::MergeTarget;
use crate::git::{self, CancelCheckFn};
use crate::merge::plan::PlanPurpose;
use crate::merge::stage::LINKED;
use crate::{CheckOutcome, MergeError, MergeOptions, MergePlan, Worktree, abbreviate_list};
use record::{CheckRecord, CheckSubject};
use stage::CheckStage;

pub(crate) const CHECK_KEY: &str = "messaging.check";
/// How much of the end of the output is kept, and given to the worker.
const KEPT_BYTES: usize = 6_000;
/// How long a command's leftover processes have to exit.
const LINGER: Duration = Duration::from_secs(1);

/// Held while a check runs. Ending one ends every command that this process has started as a group.
static RUNNING: Mutex<()> = Mutex::new(());

/// Watches a running check, and can end it.
pub struct CheckObserver<'a> {
    /// Gets the output in whole lines, without escape sequences and credentials.
    pub on_line: &'a dyn Fn(&str),
    /// Ends the check without a result.
    pub cancel: CancelCheckFn<'a>,
    /// The time after which the check fails.
    pub limit: Duration,
}

impl Default for CheckObserver<'_> {
    fn default() -> Self {
        Self { on_line: &|_| {}, cancel: &|| false, limit: Duration::from_secs(3_600) }
    }
}

/// A check that is about to run.
pub(crate) struct PlannedCheck {
    worktree: Worktree,
    subject: CheckSubject,
    command: String,
    branch: String,
    counts: bool,
    is_agent: bool,
}

impl Worktree {
    /// Runs the setup command, and then `command` or else `messaging.check`, on what a merge into the
    /// checkout of `cwd` would produce.
    ///
    /// Errors: there is no command, the work does not apply, or the observer has cancelled.
    pub fn check(
        &self,
        cwd: &Path,
        command: Option<String>,
        is_agent: bool,
        observer: &CheckObserver<'_>,
    ) -> Result<CheckOutcome, MergeError> {
        let options = MergeOptions { is_agent, ..MergeOptions::default() };
        let mut plan = self.begin_plan(self.target_checkout(cwd), options, PlanPurpose::Check)?;
        let check = PlannedCheck::of(&plan, command)?.ok_or_else(|| {
            io::Error::other(format!(
                "no check is set; set one with `git config {CHECK_KEY} COMMAND`"
            ))
        })?;
        let tree = plan.merged_tree()?;
        let commit = plan.target.git().commit(&tree, &[&plan.ours], &plan.branch)?;
        let has_pulled = plan.has_pulled();

        // The worker can be continued while its work is checked.
        let MergePlan { target, claimed, .. } = plan;
        drop(claimed);
        let outcome = check.run(&target, &commit, observer)?;

        if has_pulled && outcome.counts && !outcome.passed {
            self.record_check(is_agent, None)?;
            let failure_message = "the check failed on your branch, which lacks the remote's commits that the work builds on; run `git pull` first";
            return Err(MergeError::Other(failure_message.to_owned()));
        }
        Ok(outcome)
    }
}

impl PlannedCheck {
    /// Prepares `command`, or else the person's check if they have one.
    pub(crate) fn of(plan: &MergePlan, command: Option<String>) -> io::Result<Option<Self>> {
        let configured_command = setup::configured_command(&plan.target, CHECK_KEY)?;
        let Some(command) = command.or(configured_command.clone()) else { return Ok(None) };
        let subject = CheckSubject {
            setup: setup::configured_command(&plan.target, SETUP_KEY)?,
            keep: stage::kept_folders(&plan.target)?,
            tip: plan.tip.clone(),
            onto: plan.ours.clone(),
            reference: plan.reference.clone(),
            is_on_own_branch: true,
        };
        Ok(Some(Self {
            worktree: plan.claimed.worktree.clone(),
            subject,
            counts: configured_command.as_ref() == Some(&command),
            command,
            branch: plan.feature_branch().to_owned(),
            is_agent: plan.options.is_agent,
        }))
    }

    pub(crate) fn command(&self) -> &str {
        &self.command
    }

    /// Whether these commands' last result for a tree is a pass.
    pub(crate) fn has_passed(&self, tree: &str) -> bool {
        let CheckSubject { setup, keep, .. } = &self.subject;
        let matching_record = self.worktree.check_records(self.is_agent).find(|record| {
            record.outcome.tree == tree
                && record.has_same_settings(&self.command, setup.as_ref(), keep)
        });
        matching_record.is_some_and(|record| record.outcome.passed)
    }

    /// Runs the commands in a checkout of `commit`, and records the result.
    ///
    /// Errors: they cannot run, or failed without the packages that nothing has installed for them.
    pub(crate) fn run(
        &self,
        target: &MergeTarget,
        commit: &str,
        observer: &CheckObserver<'_>,
    ) -> io::Result<CheckOutcome> {
        let installed_packages_folder =
            LINKED.into_iter().find(|name| target.main_checkout.folder.join(name).is_dir());
        if let (Some(name), None) = (installed_packages_folder, &self.subject.setup) {
            return Err(io::Error::other(format!(
                "the check cannot use your {name}, which may load your code instead of the worker's; install its own with `git config {SETUP_KEY} COMMAND`, or set that to `true` if the check needs none"
            )));
        }
        let _only =
            RUNNING.try_lock().map_err(|_| io::Error::other("another check is still running"))?;

        // An agent's check must not leave files that the person's would use.
        let kept_folders = if self.is_agent { None } else { Some(&self.subject.keep[..]) };
        let stage =
            CheckStage::check_out(&self.worktree, target, &self.branch, commit, kept_folders)?;
        let (passed, mut output) = self.run_in(stage.folder(), observer)?;
        let missing_packages = if passed { Vec::new() } else { stage.missing_packages(target) };
        drop(stage);

        let names = one_line(&abbreviate_list(&missing_packages), 400);
        if !missing_packages.is_empty() && self.subject.setup.is_none() {
            if self.counts {
                self.worktree.record_check(self.is_agent, None)?;
            }
            return Err(io::Error::other(format!(
                "the check failed in a copy that lacks your {names}, so the work may be right; install them with `git config {SETUP_KEY} COMMAND`, or set that to `true` if the check needs none"
            )));
        }
        if !missing_packages.is_empty() {
            let note = format!(
                "[the copy lacks your {names}; if the check needs them, {SETUP_KEY} must install them]\n"
            );
            (observer.on_line)(&note);
            output += &note;
        }

        let outcome = CheckOutcome {
            passed,
            command: self.command.clone(),
            tree: target.git().tree_of(commit)?,
            output,
            counts: self.counts,
        };
        if self.counts {
            let record = CheckRecord { subject: self.subject.clone(), outcome: outcome.clone() };
            self.worktree.record_check(self.is_agent, Some(record))?;
        }
        Ok(outcome)
    }

    /// Returns whether both commands succeeded, and the end of their output.
    fn run_in(&self, folder: &Path, observer: &CheckObserver<'_>) -> io::Result<(bool, String)> {
        let deadline = Instant::now() + observer.limit;
        let mut output_tail = String::new();
        let mut on_line = |line: &str| {
            (observer.on_line)(line);
            output_tail += line;
            if output_tail.len() > 2 * KEPT_BYTES {
                output_tail = output::tail(&output_tail, KEPT_BYTES).to_owned();
            }
        };

        let setup = self.subject.setup.iter().map(|line| (SETUP_KEY, line));
        let mut failure = None;
        for (name, line) in setup.chain([("the check", &self.command)]) {
            let should_stop = || (observer.cancel)() || deadline <= Instant::now();
            let status = stream_output(
                setup::shell_command(line, folder, &self.worktree)?,
                &mut on_line,
                &should_stop,
            )?;
            failure = match status {
                _ if (observer.cancel)() => return Err(git::stopped_error()),
                Some(status) if status.success() => continue,
                Some(status) => Some(format!("[{name} failed: {status}]\n")),
                None => Some(format!(
                    "[{name} was stopped at its time limit of {} s]\n",
                    observer.limit.as_secs()
                )),
            };
            break;
        }

        if let Some(line) = &failure {
            on_line(line);
        }
        Ok((failure.is_none(), output::tail(&output_tail, KEPT_BYTES).to_owned()))
    }
}

/// Runs a command, passes on its lines, and ends the processes that it leaves. Returns `None` if it
/// was still running when `is_over` became true.
fn stream_output(
    mut command: Command,
    on_line: &mut dyn FnMut(&str),
    is_over: CancelCheckFn<'_>,
) -> io::Result<Option<ExitStatus>> {
    const POLL: Duration = Duration::from_millis(20);
    let (mut reader, writer) = io::pipe()?;
    command.stdout(writer.try_clone()?).stderr(writer);
    let (processes, mut child) = ProcessGroup::spawn(&mut command)?;
    // Reading ends only once our copies of the write end are closed too.
    drop(command);

    let (sender, lines) = mpsc::sync_channel(64);
    std::thread::spawn(move || {
        let send = |text: String| {
            text.is_empty()
                || sender.send(if text.ends_with('\n') { text } else { text + "\n" }).is_ok()
        };
        let mut cleaner = OutputCleaner::default();
        let mut chunk = vec![0; 65_536];
        while let Ok(length @ 1..) = reader.read(&mut chunk)
            && send(cleaner.push(&chunk[..length]))
        {}
        send(cleaner.finish());
    });

    let mut status = None;
    while status.is_none() && !is_over() {
        match lines.recv_timeout(POLL) {
            Ok(line) => on_line(&line),
            Err(mpsc::RecvTimeoutError::Disconnected) => std::thread::sleep(POLL),
            Err(mpsc::RecvTimeoutError::Timeout) => {}
        }
        status = child.try_wait()?;
    }
    group::end(processes, LINGER);
    child.wait()?;

    // A process that has escaped could keep the pipe open, and write for ever.
    const MOST_BUFFERED_PIECES: usize = 1_000;
    for line in std::iter::from_fn(|| lines.recv_timeout(LINGER).ok()).take(MOST_BUFFERED_PIECES) {
        on_line(&line);
    }
    Ok(status)
}
