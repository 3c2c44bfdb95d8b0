//! Runs one worker: prepares its worktree, supervises its command, commits its files and reports its result.
//! Spec: §11 "Workers"
//!
//! The keeper outlives its caller and the daemon. It resends its final report until the daemon has
//! stored it, and the daemon ignores duplicates.

use std::io::{self, Write as _};
use std::process::{Child, ExitCode, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use messaging_core::code::Code;
use messaging_core::output::{OUTPUT_BYTES, RESULT_BYTES, STDERR_BYTES};
use messaging_harness::transcript::log::{WorkerLogWriter, WorkerOutputStream};
use messaging_harness::transcript::{self, WorkerTranscript, lock};
use messaging_ipc::call::{WorkerFinish, WorkerReport, WorkerSpawn, WorkerWatch};
use messaging_ipc::methods::worker::{End, Finish, Report, Spawned, Watch};
use messaging_ipc::scalars::{SessionKey, Str};
use messaging_ipc::shapes::{EndReason, Worker};
use messaging_runtime::group::{self, GRACE, ProcessGroup};
use messaging_runtime::log::diagnostics;
use messaging_runtime::program;
use messaging_worktree::{LockedWorktree, suggested_subject};

use super::acp::RunningAcpAgent;
use super::daemon::{CALL, DaemonLocation, RETRY};
use super::launch::{LaunchedWorkerCommand, WorkerOutputFormat, launch};
use super::record::{WorkerRecordFolder, WorkerRunRecord};
use super::worktree::{harness_files, worktrees};
use super::{
    StartedWorker, WorkerError, WorkerLaunchPlan, Worktree, attach, gate, idle, lost_conversation,
};

/// How long a command's leftover processes have to exit, and how long its pipes are read after
/// that.
const LINGER: Duration = Duration::from_secs(1);
/// The time between two reports of new output.
const REPORT_EVERY: Duration = Duration::from_millis(500);
/// How long the result is kept while the daemon is down.
const DAY: Duration = Duration::from_secs(86_400);

enum KeeperEvent {
    Exited(Option<ExitStatus>),
    /// An ACP agent has completed its task, or failed for this reason.
    Finished(Result<(), String>),
    StopRequested,
}

/// How a command ended.
#[derive(Clone, Copy, Default)]
struct WorkerExitStatus {
    code: Option<i32>,
    signal: Option<i32>,
}

impl WorkerExitStatus {
    fn of(status: Option<ExitStatus>) -> Self {
        let signal = status.and_then(group::signal_of);
        let code = signal.map(|signal| 128 + signal).or(status.and_then(|status| status.code()));
        Self { code, signal }
    }
}

/// The state that the keeper's threads share.
struct WorkerKeeper {
    daemon: DaemonLocation,
    key: SessionKey,
    plan: WorkerLaunchPlan,
    /// The record of the run, until it has ended.
    record: Mutex<Option<WorkerRunRecord>>,
    /// The end of the worker's time limit.
    deadline: Option<Instant>,
    events: Sender<KeeperEvent>,
    /// Set when a stop is requested or the caller has gone. Either one cancels a worktree's creation.
    is_abandoned: AtomicBool,
    transcript: Mutex<WorkerTranscript>,
}

/// Reads a plan, responds with one line, and runs until the result is stored.
pub(super) fn run() -> ExitCode {
    let (plan, worker) = match create_session_and_task() {
        Ok((plan, Spawned { worker, repeated: false })) => (plan, worker),
        other => {
            print_outcome(other.map(|(_, spawned)| StartedWorker { spawned, notes: Vec::new() }));
            return ExitCode::SUCCESS;
        }
    };

    let record = WorkerRunRecord::of_run(&plan, &worker);
    // A full disk must not stop the worker.
    let _ = record.record_start(&plan.daemon.place());

    let (events, received) = mpsc::channel();
    let keeper = Arc::new(WorkerKeeper {
        daemon: plan.daemon.clone(),
        key: plan.spawn.keeper_key.clone(),
        deadline: plan.limit_seconds.map(|seconds| Instant::now() + Duration::from_secs(seconds)),
        plan: plan.clone(),
        record: Mutex::new(Some(record)),
        events,
        is_abandoned: AtomicBool::new(false),
        transcript: Mutex::default(),
    });
    lock(&keeper.transcript).log = WorkerLogWriter::create(&plan.daemon.place(), &worker.task);

    keeper.spawn_thread(WorkerKeeper::watch_for_stop);
    if plan.offered.is_none() && plan.rests_after.is_none() {
        keeper.spawn_thread(|keeper| {
            // The caller keeps this pipe open until it has its answer.
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
            keeper.is_abandoned.store(true, Ordering::SeqCst);
        });
    }
    keeper.run_worker(plan, &worker, &received)
}

/// Creates the worker's session and task, or rests until the daemon has created them.
fn create_session_and_task() -> Result<(WorkerLaunchPlan, Spawned), WorkerError> {
    program::detach()?;
    group::adopt_orphans();
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    let plan: WorkerLaunchPlan = serde_json::from_str(&line).map_err(io::Error::from)?;
    if let Some(mask) = plan.offered.as_ref().and_then(|offered| offered.umask) {
        messaging_runtime::access::replace_umask(mask);
    }

    diagnostics::redirect_to_file(plan.daemon.place().home_folder());
    tracing::debug!(event = "keeper.started", resting = plan.rests_after.is_some());

    if let Some(last_keeper) = plan.rests_after.clone() {
        let over = || WorkerError::new(Code::Expired, "the rest is over");
        let (plan, worker) = idle::wait_for_next_run(plan, last_keeper).ok_or_else(over)?;
        return Ok((plan, Spawned { worker, repeated: false }));
    }
    let spawned = plan.daemon.call::<WorkerSpawn>(&plan.spawn, CALL)?;
    Ok((plan, spawned))
}

fn print_outcome(outcome: Result<StartedWorker, WorkerError>) {
    // The worker continues even if its caller is gone.
    let _ = writeln!(io::stdout(), "{}", serde_json::json!(outcome));
}

impl WorkerKeeper {
    fn run_worker(
        self: &Arc<Self>,
        plan: WorkerLaunchPlan,
        worker: &Worker,
        events: &Receiver<KeeperEvent>,
    ) -> ExitCode {
        let (worktree, mut notes) = match self.prepare_worktree(&plan) {
            Ok(prepared) => prepared,
            Err(error) if self.is_past_deadline() => {
                return self.end_unstarted(EndReason::Limit, &error);
            }
            Err(error) if self.is_cancelled() => {
                return self.end_unstarted(EndReason::Stopped, &error);
            }
            Err(error) => return self.end_unstarted(EndReason::Exited, &error),
        };

        let commit = |worktree: Option<LockedWorktree>, is_prose: bool| {
            let (report, _) = lock(&self.transcript).output.cleaned_tail(OUTPUT_BYTES);
            let report_subject =
                if is_prose && !self.plan.is_titled { suggested_subject(&report) } else { None };
            let subject = report_subject.as_deref().or(self.plan.subject.as_deref());
            let mut observed = lock(&self.transcript).observed.clone();
            let commit_warnings =
                worktree.map(|claimed| claimed.commit_and_report(subject, &mut observed));
            for warning in commit_warnings.iter().flatten() {
                self.warn(warning, is_prose);
            }
            lock(&self.transcript).observed = observed;
        };

        let LaunchedWorkerCommand { mut group, child, session_file, format, note, outcome } =
            match launch(plan, worker, worktree.as_ref().map(|made| &made.worktree)) {
                Ok(launched) => launched,
                Err(error) => {
                    commit(worktree, false);
                    return self.end_unstarted(EndReason::Exited, &error);
                }
            };
        notes.extend(note);
        print_outcome(
            outcome.map(|worker| StartedWorker {
                spawned: Spawned { worker, repeated: false },
                notes,
            }),
        );

        let is_prose = !matches!(format, WorkerOutputFormat::Text);
        self.spawn_thread(Self::report_output);
        let (mut reason, mut exit) = self.supervise(group, child, format, events);

        let mut session_file = Some(session_file);
        let has_failed = reason == EndReason::Exited && exit.code != Some(0);
        if has_failed && let Some(plan) = self.replan_if_conversation_lost() {
            // The second command's session file has the same path.
            drop(session_file.take());
            match launch(plan, worker, worktree.as_ref().map(|made| &made.worktree)) {
                Ok(again) => {
                    group = again.group;
                    session_file = Some(again.session_file);
                    (reason, exit) = self.supervise(group, again.child, again.format, events);
                    self.warn(lost_conversation::NOTE, is_prose);
                }
                Err(error) => {
                    lock(&self.transcript)
                        .record_error(&format!("cannot start the worker: {error}"));
                }
            }
        }

        commit(worktree, is_prose);
        // Drop the session file before the name becomes free for another worker.
        drop(session_file);

        let exit_code = self.deliver_result(reason, exit);
        // The daemon now stops this worker's own workers. Wait for them, because they need time to
        // commit their files.
        group::wait_until(CALL, || !group.has_dependents());
        exit_code
    }

    /// Adds a warning to the log and to the result.
    fn warn(&self, warning: &str, is_prose: bool) {
        let mut transcript = lock(&self.transcript);
        transcript.record_error(&format!("Warning: {warning}"));
        // A successful result has no standard error, and a script may parse plain output.
        if is_prose {
            transcript.output.end_line();
            transcript.output.push(format!("[messaging: {warning}]\n").as_bytes());
        }
    }

    /// Returns the plan for a second command, if the first did not find its conversation.
    fn replan_if_conversation_lost(&self) -> Option<WorkerLaunchPlan> {
        let was_resumed = self.plan.offered.is_none() && self.plan.job.conversation().is_some();
        let (errors, _) = lock(&self.transcript).errors.cleaned_tail(OUTPUT_BYTES);
        // A harness that has named its conversation has loaded it, so it failed for another reason.
        if !was_resumed
            || !lost_conversation::is_reported_in(&errors)
            || self.reported_conversation().is_some()
        {
            return None;
        }

        let mut guard = self.record.lock().ok()?;
        let record = guard.as_mut()?;
        record.worker.conversation = None;
        lock(&self.transcript).errors = Default::default();
        lost_conversation::replan(&self.plan, record)
    }

    /// Returns the conversation that this run's hooks or output have named.
    fn reported_conversation(&self) -> Option<String> {
        let report_reply = match self.build_report(None) {
            Some(report) if self.plan.spawn.harness.is_some() => {
                self.daemon.call::<WorkerReport>(&report, CALL).ok()
            }
            _ => None,
        };
        let conversation = report_reply.and_then(|reply| reply.conversation);
        conversation.or(lock(&self.transcript).conversation.clone())
    }

    fn spawn_thread(self: &Arc<Self>, work: impl FnOnce(&Self) + Send + 'static) {
        let keeper = Arc::clone(self);
        thread::spawn(move || work(&keeper));
    }

    fn is_past_deadline(&self) -> bool {
        self.deadline.is_some_and(|deadline| deadline <= Instant::now())
    }

    fn is_cancelled(&self) -> bool {
        self.is_past_deadline() || self.is_abandoned.load(Ordering::SeqCst)
    }

    /// Creates the worktree, or claims the existing one of a resumed worker. Also returns notes for
    /// the person.
    fn prepare_worktree(
        &self,
        plan: &WorkerLaunchPlan,
    ) -> io::Result<(Option<LockedWorktree>, Vec<String>)> {
        if let Some(draft) = &plan.worktree {
            let files = harness_files(draft, plan.job.harness());
            let (worktree, notes) =
                draft.create(&files, &plan.job.project_settings(), &|| self.is_cancelled())?;
            return Ok((Some(worktree), notes));
        }

        // The person's message was accepted, so its run waits for a window or a merge to end.
        let socket_location = plan.daemon.place();
        let resumed_worktree = plan
            .spawn
            .branch
            .as_ref()
            .and_then(|_| worktrees(&socket_location).containing(plan.cwd.as_ref()));
        let claim = || {
            attach::require_no_window(&socket_location, plan.job.conversation().as_deref())?;
            resumed_worktree.as_ref().map(Worktree::lock_and_load).transpose()
        };
        let is_busy = |error: &io::Error| {
            error.kind() == io::ErrorKind::WouldBlock && plan.rests_after.is_some()
        };
        let locked_worktree = loop {
            match claim() {
                Err(error) if is_busy(&error) && !self.is_cancelled() => {
                    thread::sleep(REPORT_EVERY)
                }
                claimed => break claimed?,
            }
        };

        plan.job
            .check_settings(&socket_location, plan.cwd.as_ref())
            .map_err(|refusal| io::Error::other(refusal.message))?;
        Ok((locked_worktree, Vec::new()))
    }

    /// Ends a worker whose command was never started.
    fn end_unstarted(&self, reason: EndReason, cause: &io::Error) -> ExitCode {
        let start_error = match reason {
            EndReason::Exited => {
                WorkerError::new(Code::Internal, format!("cannot start the worker: {cause}"))
            }
            _ => WorkerError::new(
                Code::Expired,
                "the worker was stopped before its worktree was ready",
            ),
        };
        lock(&self.transcript).record_error(&start_error.message);
        if self.plan.worktree.is_none() {
            // A resumed worker keeps its branch.
            lock(&self.transcript).observed.branch.clone_from(&self.plan.spawn.branch);
        }
        print_outcome(Err(start_error));
        self.deliver_result(reason, WorkerExitStatus::default())
    }

    /// Waits for a stop request, surviving daemon restarts. A deleted home counts as a stop
    /// request.
    fn watch_for_stop(&self) {
        let watch = Watch { keeper_key: self.key.clone() };
        while self
            .daemon
            .call::<WorkerWatch>(&watch, DAY)
            .is_err_and(|error| error.code() != Code::NotFound && !self.daemon.is_home_gone())
        {
            thread::sleep(RETRY);
        }
        self.is_abandoned.store(true, Ordering::SeqCst);
        let _ = self.events.send(KeeperEvent::StopRequested);
    }

    /// Sends new output to the daemon, for as long as the keeper runs.
    fn report_output(&self) {
        let mut is_report_pending = false;
        loop {
            thread::sleep(REPORT_EVERY);
            if is_report_pending || lock(&self.transcript).output.is_new {
                let sent = self
                    .build_report(None)
                    .map(|report| self.daemon.call::<WorkerReport>(&report, CALL));
                is_report_pending = sent.is_some_and(|sent| sent.is_err());
            }

            // Record the conversation early, so that an interrupted run can be continued.
            if let Ok(Some(record)) = self.record.lock().as_deref_mut()
                && record.worker.conversation.is_none()
                && let Some(id) = lock(&self.transcript).conversation.clone()
            {
                record.worker.conversation = Some(id);
                let _ = record.save(&self.daemon.place(), WorkerRecordFolder::Open);
            }
        }
    }

    /// Reads the command's output in threads, each of which holds a clone of `reading` until it
    /// ends. Returns the ACP agent, if the command is one.
    fn read(
        self: &Arc<Self>,
        child: &mut Child,
        format: WorkerOutputFormat,
        reading: Sender<()>,
    ) -> Option<RunningAcpAgent> {
        let (stdout, stderr) = child.stdout.take().zip(child.stderr.take())?;
        let agent = child.stdin.take().map(RunningAcpAgent::new);
        let driver_agent = agent.clone();
        let stderr_reading_guard = reading.clone();
        self.spawn_thread(move |keeper| {
            let transcript = &keeper.transcript;
            match (format, driver_agent) {
                (WorkerOutputFormat::Acp(task), Some(agent)) => {
                    let _ = keeper
                        .events
                        .send(KeeperEvent::Finished(agent.run_task(*task, stdout, transcript)));
                }
                (WorkerOutputFormat::Events(reader), _) => {
                    transcript::read_events(stdout, reader, transcript)
                }
                _ => transcript::read_text(stdout, WorkerOutputStream::Output, transcript),
            }
            drop(reading);
        });
        self.spawn_thread(move |keeper| {
            transcript::read_text(stderr, WorkerOutputStream::Errors, &keeper.transcript);
            drop(stderr_reading_guard);
        });
        agent
    }

    /// Waits until the command and all its descendants have ended.
    fn supervise(
        self: &Arc<Self>,
        group: ProcessGroup,
        mut child: Child,
        format: WorkerOutputFormat,
        events: &Receiver<KeeperEvent>,
    ) -> (EndReason, WorkerExitStatus) {
        let (reading, drained) = mpsc::channel();
        let agent = self.read(&mut child, format, reading);
        self.spawn_thread(|keeper| {
            drop(keeper.events.send(KeeperEvent::Exited(group::wait(child))))
        });

        let time_limit =
            self.deadline.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));
        let mut finished = None;
        let (reason, mut status) = match events.recv_timeout(time_limit) {
            Ok(KeeperEvent::Exited(status)) if status.and_then(group::signal_of).is_some() => {
                (EndReason::Signaled, status)
            }
            Ok(KeeperEvent::Exited(status)) => (EndReason::Exited, status),
            Ok(KeeperEvent::Finished(outcome)) => {
                finished = Some(outcome);
                (EndReason::Exited, None)
            }
            Ok(KeeperEvent::StopRequested) => (EndReason::Stopped, None),
            Err(_) => (EndReason::Limit, None),
        };
        let mut has_exited = status.is_some();
        if let Some(agent) = &agent {
            if finished.is_some() {
                agent.close()
            } else {
                agent.cancel()
            }
            has_exited |= group::wait_until(LINGER, || !group.has_members());
        }
        group::end(group, if status.is_some() { LINGER } else { GRACE });
        let _ = drained.recv_timeout(LINGER);
        let mut is_stop_pending = false;
        while let Ok(event) =
            events.recv_timeout(if status.is_none() { LINGER } else { Duration::ZERO })
        {
            match event {
                KeeperEvent::Exited(exited) => status = exited,
                KeeperEvent::Finished(outcome) => finished = Some(outcome),
                KeeperEvent::StopRequested => is_stop_pending = true,
            }
        }
        if is_stop_pending {
            // A second command may follow.
            let _ = self.events.send(KeeperEvent::StopRequested);
        }

        match agent {
            Some(_) if reason == EndReason::Exited => {
                (reason, self.acp_exit_status(finished, if has_exited { status } else { None }))
            }
            _ if status.is_some_and(|status| status.success())
                && lock(&self.transcript).has_failed =>
            {
                (reason, WorkerExitStatus { code: Some(1), signal: None })
            }
            _ => (reason, WorkerExitStatus::of(status)),
        }
    }

    /// Returns an ACP agent's exit status, which is 0 only if its last turn completed. A failure
    /// keeps the `own` status with which the agent exited before any signal from us.
    fn acp_exit_status(
        &self,
        finished: Option<Result<(), String>>,
        own: Option<ExitStatus>,
    ) -> WorkerExitStatus {
        let outcome =
            finished.unwrap_or_else(|| Err("The agent exited before its turn ended.".into()));
        let outcome = outcome.inspect_err(|why| lock(&self.transcript).record_error(why));
        let failure_code =
            own.and_then(|status| status.code()).filter(|code| *code != 0).unwrap_or(1);
        WorkerExitStatus {
            code: Some(if outcome.is_ok() { 0 } else { failure_code }),
            signal: None,
        }
    }

    fn build_report(&self, end: Option<End>) -> Option<Report> {
        let (output, cut) = lock(&self.transcript).output.cleaned_tail(OUTPUT_BYTES);
        Some(Report { keeper_key: self.key.clone(), output: Str::new(output).ok()?, cut, end })
    }

    fn build_finish(
        &self,
        reason: EndReason,
        WorkerExitStatus { code, signal }: WorkerExitStatus,
    ) -> Option<Finish> {
        let exit_code = code.or((reason == EndReason::Exited).then_some(gate::NOT_RUN.into()));
        let mut transcript = lock(&self.transcript);
        transcript.log.flush();
        let stderr = Str::new(transcript.errors.cleaned_tail(STDERR_BYTES).0).ok()?;
        let (output, cut) = transcript.output.cleaned_tail(RESULT_BYTES);
        Some(Finish {
            keeper_key: self.key.clone(),
            output: Str::new(output).ok()?,
            cut,
            end: End { reason, exit: exit_code, signal, stderr },
            observed: transcript.observed.clone(),
        })
    }

    fn deliver_result(&self, reason: EndReason, exit: WorkerExitStatus) -> ExitCode {
        let stored = self.build_finish(reason, exit).and_then(|finish| {
            self.prepare_next_run(&finish);
            self.daemon.call_until_answered::<WorkerFinish>(&finish, DAY).ok().map(drop)
        });
        tracing::debug!(
            event = "keeper.ended",
            ?reason,
            status = exit.code,
            stored = stored.is_some()
        );
        stored.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
    }

    /// Records the run, and leaves a resting keeper if the person's message may continue it.
    fn prepare_next_run(&self, finish: &Finish) {
        let WorkerLaunchPlan { job, cwd, offered, .. } = &self.plan;
        let conversation = self.reported_conversation().or(job.conversation());
        let mut continues = None;
        if let Ok(Some(record)) = self.record.lock().map(|mut record| record.take()) {
            continues = Some(record.worker.task);
            let _ = record.record_end(&self.daemon.place(), finish, conversation.clone());
        }

        let may_idle = offered.is_none()
            && finish.end.reason != EndReason::Stopped
            && !lock(&self.transcript).is_unresumable
            && job.check_settings(&self.daemon.place(), cwd.as_ref()).is_ok();
        if may_idle && let Some(conversation) = conversation {
            idle::start_idle_keeper(
                WorkerLaunchPlan { continues, ..self.plan.clone() },
                conversation,
            );
        }
    }
}
