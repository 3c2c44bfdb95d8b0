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
use messaging_ipc::call::{WorkerFinish, WorkerReport, WorkerSpawn, WorkerWatch};
use messaging_ipc::params::worker::{End, Finish, Report, Watch};
use messaging_ipc::results::worker::Spawned;
use messaging_ipc::scalars::{SessionKey, Str};
use messaging_ipc::shapes::{EndReason, Worker};
use messaging_runtime::group::{self, Group};
use messaging_runtime::program;

use super::daemon::{CALL, Daemon, RETRY};
use super::launch::{Launched, launch};
use super::log::{Log, Stream};
use super::processes::{self, GRACE};
use super::transcript::{self, EventReader, Transcript, lock};
use super::worktree::{Claimed, Worktree};
use super::{Job, Plan, Refused, Started, gate};

/// How long a command's leftover processes have to exit, and how long its pipes are read after
/// that.
const LINGER: Duration = Duration::from_secs(1);
/// The time between two reports of new output.
const REPORT_EVERY: Duration = Duration::from_millis(500);
/// How long the result is kept while the daemon is down.
const DAY: Duration = Duration::from_secs(86_400);

enum Event {
    Exited(Option<ExitStatus>),
    StopRequested,
}

/// The state that the keeper's threads share.
struct Keeper {
    daemon: Daemon,
    key: SessionKey,
    /// The end of the worker's time limit.
    deadline: Option<Instant>,
    events: Sender<Event>,
    /// Set when a stop is requested or the caller has gone. Either one cancels a worktree's creation.
    is_abandoned: AtomicBool,
    transcript: Mutex<Transcript>,
}

/// Reads a plan, responds with one line, and runs until the result is stored.
pub(super) fn run() -> ExitCode {
    let (plan, worker) = match create() {
        Ok((plan, Spawned { worker, repeated: false })) => (plan, worker),
        other => {
            answer(other.map(|(_, spawned)| Started { spawned, notes: Vec::new() }));
            return ExitCode::SUCCESS;
        }
    };
    let (events, received) = mpsc::channel();
    let keeper = Arc::new(Keeper {
        daemon: plan.daemon.clone(),
        key: plan.spawn.keeper_key.clone(),
        deadline: plan.limit_seconds.map(|seconds| Instant::now() + Duration::from_secs(seconds)),
        events,
        is_abandoned: AtomicBool::new(false),
        transcript: Mutex::default(),
    });
    lock(&keeper.transcript).log = Log::create(&plan.daemon.place(), &worker.task);
    keeper.background(Keeper::watch);
    if plan.offered.is_none() {
        keeper.background(|keeper| {
            // The caller keeps this pipe open until it has its answer.
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
            keeper.is_abandoned.store(true, Ordering::SeqCst);
        });
    }
    keeper.keep(plan, &worker, &received)
}

/// Creates the worker's session and task.
fn create() -> Result<(Plan, Spawned), Refused> {
    program::detach()?;
    group::adopt_orphans();
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    let plan: Plan = serde_json::from_str(&line).map_err(io::Error::from)?;
    let spawned = plan.daemon.call::<WorkerSpawn>(&plan.spawn, CALL)?;
    Ok((plan, spawned))
}

fn answer(outcome: Result<Started, Refused>) {
    // The worker continues even if its caller is gone.
    let _ = writeln!(io::stdout(), "{}", serde_json::json!(outcome));
}

impl Keeper {
    fn keep(self: &Arc<Self>, plan: Plan, worker: &Worker, events: &Receiver<Event>) -> ExitCode {
        let (worktree, mut notes) = match self.prepare(&plan) {
            Ok(prepared) => prepared,
            Err(error) if self.is_late() => return self.give_up(EndReason::Limit, &error),
            Err(error) if self.is_cancelled() => return self.give_up(EndReason::Stopped, &error),
            Err(error) => return self.give_up(EndReason::Exited, &error),
        };
        let commit = |worktree: Option<Claimed>| {
            let message = format!(
                "{}\n\nThe files that worker {} left uncommitted.",
                worker.title.one_line(64),
                worker.name
            );
            let mut observed = lock(&self.transcript).observed.clone();
            worktree.into_iter().for_each(|worktree| worktree.hand_back(&message, &mut observed));
            lock(&self.transcript).observed = observed;
        };
        let Launched { group, child, seat, reader, note, outcome } =
            match launch(plan, worker, worktree.as_ref().map(|it| &it.worktree)) {
                Ok(launched) => launched,
                Err(error) => {
                    commit(worktree);
                    return self.give_up(EndReason::Exited, &error);
                }
            };
        notes.extend(note.map(str::to_owned));
        answer(
            outcome.map(|worker| Started { spawned: Spawned { worker, repeated: false }, notes }),
        );
        let (reason, status) = self.supervise(group, child, reader, events);
        commit(worktree);
        // Drop the seat before the name becomes free for another worker.
        drop(seat);
        let exit = self.hand_back(reason, status);
        // The daemon now stops this worker's own workers. Wait for them, because they need time to
        // commit their files.
        processes::until(CALL, || !group.has_dependents());
        exit
    }

    fn background(self: &Arc<Self>, work: impl FnOnce(&Self) + Send + 'static) {
        let keeper = Arc::clone(self);
        thread::spawn(move || work(&keeper));
    }

    fn is_late(&self) -> bool {
        self.deadline.is_some_and(|deadline| deadline <= Instant::now())
    }

    fn is_cancelled(&self) -> bool {
        self.is_late() || self.is_abandoned.load(Ordering::SeqCst)
    }

    /// Creates the worktree, or claims the existing one of a resumed worker. Also returns notes for
    /// the person.
    fn prepare(&self, plan: &Plan) -> io::Result<(Option<Claimed>, Vec<String>)> {
        let harness = match &plan.job {
            Job::Harness { preset, .. } => Some(preset.harness()),
            Job::Command(_) => None,
        };
        if let Some(draft) = &plan.worktree {
            let (worktree, notes) = draft.create(harness, &|| self.is_cancelled())?;
            return Ok((Some(worktree), notes));
        }
        let resumed =
            plan.spawn.branch.as_ref().and_then(|_| Worktree::containing(plan.cwd.as_ref()));
        Ok((resumed.map(|worktree| worktree.claim()).transpose()?, Vec::new()))
    }

    /// Ends a worker whose command was never started.
    fn give_up(&self, reason: EndReason, cause: &io::Error) -> ExitCode {
        let refused = match reason {
            EndReason::Exited => {
                Refused::new(Code::Internal, format!("cannot start the worker: {cause}"))
            }
            _ => {
                Refused::new(Code::Expired, "the worker was stopped before its worktree was ready")
            }
        };
        lock(&self.transcript).error(&refused.message);
        answer(Err(refused));
        self.hand_back(reason, None)
    }

    /// Waits for a stop request, surviving daemon restarts. A deleted home counts as a stop
    /// request.
    fn watch(&self) {
        let watch = Watch { keeper_key: self.key.clone() };
        while self
            .daemon
            .call::<WorkerWatch>(&watch, DAY)
            .is_err_and(|error| error.code() != Code::NotFound && !self.daemon.is_home_gone())
        {
            thread::sleep(RETRY);
        }
        self.is_abandoned.store(true, Ordering::SeqCst);
        let _ = self.events.send(Event::StopRequested);
    }

    /// Sends new output to the daemon, for as long as the keeper runs.
    fn report_output(&self) {
        let mut is_owed = false;
        loop {
            thread::sleep(REPORT_EVERY);
            if is_owed || lock(&self.transcript).output.is_new {
                let sent =
                    self.report(None).map(|report| self.daemon.call::<WorkerReport>(&report, CALL));
                is_owed = sent.is_some_and(|sent| sent.is_err());
            }
        }
    }

    /// Waits until the command and all its descendants have ended.
    fn supervise(
        self: &Arc<Self>,
        group: Group,
        mut child: Child,
        reader: Option<EventReader>,
        events: &Receiver<Event>,
    ) -> (EndReason, Option<ExitStatus>) {
        // Both readers hold a sender, so the channel closes when both pipes have ended.
        let (reading, drained) = mpsc::channel::<()>();
        if let Some((stdout, stderr)) = child.stdout.take().zip(child.stderr.take()) {
            let also_reading = reading.clone();
            self.background(move |keeper| {
                match reader {
                    Some(reader) => transcript::read_events(stdout, reader, &keeper.transcript),
                    None => transcript::read_text(stdout, Stream::Output, &keeper.transcript),
                }
                drop(reading);
            });
            self.background(move |keeper| {
                transcript::read_text(stderr, Stream::Errors, &keeper.transcript);
                drop(also_reading);
            });
        }
        self.background(Self::report_output);
        self.background(|keeper| drop(keeper.events.send(Event::Exited(group::wait(child)))));

        let limit =
            self.deadline.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));
        let (reason, mut status) = match events.recv_timeout(limit) {
            Ok(Event::Exited(status)) if status.and_then(group::signal_of).is_some() => {
                (EndReason::Signaled, status)
            }
            Ok(Event::Exited(status)) => (EndReason::Exited, status),
            Ok(Event::StopRequested) => (EndReason::Stopped, None),
            Err(_) => (EndReason::Limit, None),
        };
        processes::end(group, if status.is_some() { LINGER } else { GRACE });
        while status.is_none()
            && let Ok(event) = events.recv_timeout(LINGER)
        {
            if let Event::Exited(exited) = event {
                status = exited;
            }
        }
        let _ = drained.recv_timeout(LINGER);
        (reason, status)
    }

    fn report(&self, end: Option<End>) -> Option<Report> {
        let (output, cut) = lock(&self.transcript).output.cleaned(OUTPUT_BYTES);
        Some(Report { keeper_key: self.key.clone(), output: Str::new(output).ok()?, cut, end })
    }

    fn finish(&self, reason: EndReason, status: Option<ExitStatus>) -> Option<Finish> {
        let signal = status.and_then(group::signal_of);
        let exit = signal.map(|signal| 128 + signal).or(status.and_then(|status| status.code()));
        let exit = exit.or((reason == EndReason::Exited).then_some(gate::NOT_RUN.into()));
        let mut transcript = lock(&self.transcript);
        transcript.log.flush();
        let stderr = Str::new(transcript.errors.cleaned(STDERR_BYTES).0).ok()?;
        let (output, cut) = transcript.output.cleaned(RESULT_BYTES);
        Some(Finish {
            keeper_key: self.key.clone(),
            output: Str::new(output).ok()?,
            cut,
            end: End { reason, exit, signal, stderr },
            observed: transcript.observed.clone(),
        })
    }

    fn hand_back(&self, reason: EndReason, status: Option<ExitStatus>) -> ExitCode {
        let stored = self.finish(reason, status).and_then(|finish| {
            match self.daemon.call_until_answered::<WorkerFinish>(&finish, DAY) {
                Ok(done) => Some(done),
                // An older daemon lacks the method.
                Err(_) => {
                    self.daemon.call::<WorkerReport>(&self.report(Some(finish.end))?, CALL).ok()
                }
            }
        });
        stored.map_or(ExitCode::FAILURE, |_| ExitCode::SUCCESS)
    }
}
