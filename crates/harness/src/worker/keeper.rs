//! Runs one worker's command, keeps the ends of its output, and reports its result.
//! Spec: §11 "Workers"
//!
//! The keeper outlives its caller and the daemon. It repeats its last report until the daemon has
//! stored it, and the daemon ignores all but the first.

use std::io::{self, BufRead as _, Read, Write as _};
use std::process::{Child, ExitCode, ExitStatus, Stdio};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use messaging_client::blocking::Blocking;
use messaging_client::{ClientError, Socket};
use messaging_core::code::Code;
use messaging_core::ids::ClientKind;
use messaging_core::output::{OUTPUT_BYTES, STDERR_BYTES};
use messaging_ipc::call::{Call, WorkerReport, WorkerSpawn, WorkerWatch};
use messaging_ipc::params::worker::{End, Report, Start, Watch};
use messaging_ipc::results::worker::Spawned;
use messaging_ipc::scalars::{SessionKey, Str};
use messaging_ipc::shapes::{EndReason, SessionTier, Worker};
use messaging_runtime::group::{self, Group};
use messaging_runtime::program;

use super::tail::Tail;
use super::{Daemon, GATE, Job, Plan, Refused, gate, preset};
use crate::seat::Record;
use crate::seat::worker::{self, WorkerSeat};

/// How long a command has between the request to exit and being killed.
const GRACE: Duration = Duration::from_secs(5);
/// How long the processes that a command leaves behind have, and how long its pipes are read on.
const LINGER: Duration = Duration::from_secs(1);
/// The time between two reports of new output.
const REPORT_EVERY: Duration = Duration::from_millis(500);
/// The time between two tries to reach the daemon.
const RETRY: Duration = Duration::from_secs(1);
/// How long one call may take.
const CALL: Duration = Duration::from_secs(30);
/// How long a command waits to start while the daemon is away.
pub(super) const START_PATIENCE: Duration = Duration::from_secs(10);
/// How long the result is kept while the daemon is away.
const DAY: Duration = Duration::from_secs(86_400);

enum Event {
    Exited(Option<ExitStatus>),
    StopRequested,
}

/// The state that the keeper's threads share.
struct Keeper {
    daemon: Daemon,
    key: SessionKey,
    stdout: Mutex<Tail>,
    stderr: Mutex<Tail>,
}

/// Reads a plan, answers with one line, and stays until the result is stored.
pub(super) fn run() -> ExitCode {
    let answer = |outcome: Result<Spawned, Refused>| {
        // The worker goes on if its caller is gone.
        let _ = writeln!(io::stdout(), "{}", serde_json::json!(outcome));
    };
    let (plan, spawned) = match create() {
        Ok(created) if !created.1.repeated => created,
        other => {
            answer(other.map(|(_, spawned)| spawned));
            return ExitCode::SUCCESS;
        }
    };
    let (daemon, key) = (plan.daemon.clone(), plan.spawn.keeper_key.clone());
    let keeper =
        Arc::new(Keeper { daemon, key, stdout: Mutex::default(), stderr: Mutex::default() });
    let (events, received) = mpsc::channel();
    keeper.background(events.clone(), Keeper::watch);
    let limit = plan.limit_seconds.map(Duration::from_secs);
    let (reason, status, seat) = match start(plan, &spawned.worker) {
        Ok((group, child, started, seat)) => {
            answer(started.map(|worker| Spawned { worker, repeated: false }));
            let (reason, status) = keeper.supervise(group, child, limit, (events, &received));
            (reason, status, Some(seat))
        }
        Err(error) => {
            let refused = Refused::new(Code::Internal, format!("cannot start the worker: {error}"));
            lock(&keeper.stderr).push(refused.message.as_bytes());
            answer(Err(refused));
            (EndReason::Exited, None, None)
        }
    };
    // Before the name becomes free for another worker's seat.
    drop(seat);
    keeper.hand_back(reason, status)
}

/// Creates the worker's session and task.
fn create() -> Result<(Plan, Spawned), Refused> {
    program::detach()?;
    let plan: Plan = serde_json::from_reader(io::stdin().lock()).map_err(io::Error::from)?;
    let spawned = call::<WorkerSpawn>(&plan.daemon, &plan.spawn, CALL)?;
    Ok((plan, spawned))
}

/// Starts the command, and returns once it runs. The inner result is the gate's.
fn start(
    plan: Plan,
    worker: &Worker,
) -> io::Result<(Group, Child, Result<Worker, Refused>, WorkerSeat)> {
    let Plan { daemon, spawn, job, cwd, worktree, .. } = plan;
    worktree.map(|worktree| worktree.create()).transpose()?;
    let record = Record {
        key: spawn.worker_key,
        server: worker::this_process(),
        agent: spawn
            .harness
            .map_or_else(|| ClientKind::parse("worker"), Ok)
            .map_err(io::Error::other)?,
        name: spawn.name,
        tier: SessionTier::Pull,
        ticket_file: None,
        cwd: Some(cwd.to_string_lossy().into_owned().into()),
        channels: Vec::new(),
        beside: None,
        is_worker: true,
    };
    let seat = WorkerSeat::take(&daemon.place(), &record).ok_or_else(|| {
        io::Error::other("its session file cannot be written in the home's `harness` folder")
    })?;
    let argv = match job {
        Job::Command(argv) => argv,
        Job::Harness { preset, prompt, extra, resume } => {
            preset.argv(extra, resume, &preset::with_steer_note(&prompt, worker))
        }
    };
    let (started, gate_end) = io::pipe()?;
    let mut command = program::this_program()?;
    command.arg(GATE).args(argv).env("PWD", &cwd).current_dir(cwd);
    command.stdin(gate_end).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.env_remove("MESSAGING_SESSION_NAME").env_remove("MESSAGING_SESSION_TICKET");
    command.env(worker::VARIABLE, record.name.as_str());
    match &daemon.home {
        Some(home) => command.env("MESSAGING_HOME", home).env_remove("MESSAGING_RUN"),
        None => command.env("MESSAGING_RUN", &daemon.run),
    };
    command.env(
        gate::VARIABLE,
        serde_json::to_string(&(daemon, Start { keeper_key: spawn.keeper_key }))?,
    );
    let (group, child) = Group::spawn(&mut command)?;
    // The pipe then ends when the gate becomes the command.
    drop(command);
    let lines = io::BufReader::new(started)
        .lines()
        .map_while(Result::ok)
        .take_while(|line| !line.is_empty());
    // A gate that was killed says nothing, and the result will tell of the signal.
    let outcome = lines.last().and_then(|line| serde_json::from_str(&line).ok());
    Ok((group, child, outcome.unwrap_or_else(|| Ok(worker.clone())), seat))
}

impl Keeper {
    fn background<T: Send + 'static>(self: &Arc<Self>, value: T, work: fn(&Self, T)) {
        let keeper = Arc::clone(self);
        thread::spawn(move || work(&keeper, value));
    }

    /// Waits for the order to stop, across restarts of the daemon.
    fn watch(&self, events: Sender<Event>) {
        let watch = Watch { keeper_key: self.key.clone() };
        while call::<WorkerWatch>(&self.daemon, &watch, DAY)
            .is_err_and(|error| error.code() != Code::NotFound)
        {
            thread::sleep(RETRY);
        }
        let _ = events.send(Event::StopRequested);
    }

    /// Sends new output to the daemon, for as long as the keeper runs.
    fn report_output(&self, (): ()) {
        let mut is_owed = false;
        loop {
            thread::sleep(REPORT_EVERY);
            if is_owed || lock(&self.stdout).is_new {
                let sent = self
                    .report(None)
                    .map(|report| call::<WorkerReport>(&self.daemon, &report, CALL));
                is_owed = sent.is_some_and(|sent| sent.is_err());
            }
        }
    }

    /// Waits until the command has ended and its group is empty.
    fn supervise(
        self: &Arc<Self>,
        group: Group,
        mut child: Child,
        limit: Option<Duration>,
        (events, received): (Sender<Event>, &Receiver<Event>),
    ) -> (EndReason, Option<ExitStatus>) {
        // Both readers hold a sender, so the channel closes when both pipes have ended.
        let (reading, drained) = mpsc::channel::<()>();
        self.background((child.stdout.take(), reading.clone()), |it, (pipe, _open)| {
            drain(pipe, &it.stdout)
        });
        self.background((child.stderr.take(), reading), |it, (pipe, _open)| {
            drain(pipe, &it.stderr)
        });
        self.background((), Self::report_output);
        thread::spawn(move || events.send(Event::Exited(child.wait().ok())));

        let (reason, mut status) = match received.recv_timeout(limit.unwrap_or(Duration::MAX)) {
            Ok(Event::Exited(status)) if status.and_then(group::signal_of).is_some() => {
                (EndReason::Signaled, status)
            }
            Ok(Event::Exited(status)) => (EndReason::Exited, status),
            Ok(Event::StopRequested) => (EndReason::Stopped, None),
            Err(_) => (EndReason::Limit, None),
        };
        group.terminate();
        if !empties(group, if status.is_some() { LINGER } else { GRACE }) {
            group.kill();
            empties(group, GRACE);
        }
        while status.is_none()
            && let Ok(event) = received.recv_timeout(LINGER)
        {
            if let Event::Exited(exited) = event {
                status = exited;
            }
        }
        let _ = drained.recv_timeout(LINGER);
        (reason, status)
    }

    fn report(&self, end: Option<End>) -> Option<Report> {
        let (output, cut) = lock(&self.stdout).cleaned(OUTPUT_BYTES);
        Some(Report { keeper_key: self.key.clone(), output: Str::new(output).ok()?, cut, end })
    }

    fn hand_back(&self, reason: EndReason, status: Option<ExitStatus>) -> ExitCode {
        let signal = status.and_then(group::signal_of);
        let exit = signal.map(|signal| 128 + signal).or(status.and_then(|status| status.code()));
        let exit = exit.or((reason == EndReason::Exited).then_some(gate::NOT_RUN.into()));
        let stderr = Str::new(lock(&self.stderr).cleaned(STDERR_BYTES).0).ok();
        let report =
            stderr.and_then(|stderr| self.report(Some(End { reason, exit, signal, stderr })));
        match report.map(|report| call_until_answered::<WorkerReport>(&self.daemon, &report, DAY)) {
            Some(Ok(_)) => ExitCode::SUCCESS,
            _ => ExitCode::FAILURE,
        }
    }
}

fn lock(tail: &Mutex<Tail>) -> MutexGuard<'_, Tail> {
    tail.lock().unwrap_or_else(PoisonError::into_inner)
}

fn drain(pipe: Option<impl Read>, tail: &Mutex<Tail>) {
    let Some(mut pipe) = pipe else { return };
    let mut chunk = vec![0; 65_536];
    loop {
        match pipe.read(&mut chunk) {
            Ok(read @ 1..) => lock(tail).push(&chunk[..read]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            _ => return,
        }
    }
}

/// Waits until a group has no member. Returns false if the time is over first.
fn empties(group: Group, within: Duration) -> bool {
    let until = Instant::now() + within;
    while group.has_members() {
        if Instant::now() >= until {
            return false;
        }
        thread::sleep(Duration::from_millis(10));
    }
    true
}

fn call<C: Call>(
    daemon: &Daemon,
    params: &C::Params,
    within: Duration,
) -> Result<C::Result, ClientError> {
    // A worker may run through an upgrade of the daemon.
    let (mut connection, _) =
        Blocking::connect_to_any_version(&daemon.place(), Socket::Agent, Instant::now() + CALL)?;
    connection.set_deadline(Instant::now() + within);
    connection.call::<C>(params)
}

/// Repeats a call every second while the daemon is away or failing, until its home is gone.
pub(super) fn call_until_answered<C: Call>(
    daemon: &Daemon,
    params: &C::Params,
    patience: Duration,
) -> Result<C::Result, ClientError> {
    let (until, home) = (Instant::now() + patience, daemon.home.as_ref().unwrap_or(&daemon.run));
    let passing = [Code::DaemonUnavailable, Code::DaemonMismatch, Code::Internal];
    loop {
        match call::<C>(daemon, params, CALL) {
            Err(error)
                if passing.contains(&error.code()) && Instant::now() < until && home.exists() =>
            {
                thread::sleep(RETRY);
            }
            outcome => return outcome,
        }
    }
}
