//! Benchmarks a very large key directory: startup, building an epoch, and lookup latency during the
//! epoch.
//!
//! Each binding waits for its own fsync, so filling a store is fastest on an in-memory file system.
//! It needs about 4 KB per person. Lookups are scheduled at a fixed rate, and their latency counts
//! from the scheduled time. The unavoidable hashing is timed as a baseline for the epoch.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, Instant, SystemTime};

use messaging_core::limits::EPOCH_MIN_MS;
use messaging_core::time::{Mono, Ms, Now};
use messaging_relay_engine::{BackgroundJobResult, ConnId, RelayBackgroundJob, RelayInput};
use messaging_testkit::large_directory::{
    LargeDirectory, LargeDirectoryError, PreparedBindFrames, SimPersonSigner, run,
};
use messaging_testkit::rng::SimRng;
use sha2::{Digest as _, Sha256};

/// The number of devices that send lookups. Each may send 120 per minute.
const ASKERS: u32 = 300;
/// The interval between lookups.
const PACE: Duration = Duration::from_millis(2);
/// How long to measure the directory while it builds no epoch.
const CALM: Duration = Duration::from_secs(10);

#[derive(clap::Subcommand)]
pub(crate) enum DirectoryBenchCommand {
    /// Fill a store through the engine.
    Make {
        folder: PathBuf,
        #[arg(long, default_value_t = 1_000_000)]
        persons: u32,
    },
    /// Start that store, and make an epoch while it answers lookups.
    Measure {
        folder: PathBuf,
        #[arg(long, default_value_t = 10_000)]
        changes: u32,
    },
}

pub(crate) fn perform(action: DirectoryBenchCommand) -> Result<(), LargeDirectoryError> {
    match action {
        DirectoryBenchCommand::Make { folder, persons } => {
            populate(&folder.join("directory.db"), persons)
        }
        DirectoryBenchCommand::Measure { folder, changes } => {
            measure(&folder.join("directory.db"), changes)
        }
    }
}

fn wall() -> Result<Ms, LargeDirectoryError> {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?;
    Ok(Ms(u64::try_from(since.as_millis())?))
}

/// Fills a store. Uses a simulated clock that is a day behind and advances 2 ms per `PreparedBindFrames` (one
/// connection's batch of bindings). Epochs are built when due on that clock.
fn populate(db: &Path, persons: u32) -> Result<(), LargeDirectoryError> {
    let start = Now { wall: wall()?.minus(86_400_000), mono: Mono(0) };
    let at = move |line: u32| {
        let ms = u64::from(line) * 2;
        Now { wall: start.wall.plus(ms), mono: start.mono.plus(ms) }
    };
    let mut crowd = LargeDirectory::open(db, start)?;
    crowd.settle(start);
    let people = crowd.people().clone();
    let lines = persons.div_ceil(PreparedBindFrames::max_binds_per_conn());
    let began = Instant::now();
    let (give, take) = mpsc::sync_channel(64);
    std::thread::spawn(move || {
        for line in 0..lines {
            let made = PreparedBindFrames::of_new(
                &people,
                line * PreparedBindFrames::max_binds_per_conn(),
                persons,
                at(line).wall,
            );
            if give.send(made).is_err() {
                break;
            }
        }
    });
    for (line, made) in (0..lines).zip(take) {
        crowd.bind(at(line), made?)?;
        crowd.settle(at(line));
        if line % 5_000 == 4_999 {
            println!(
                "{} persons after {:.0} s",
                (line + 1) * PreparedBindFrames::max_binds_per_conn(),
                began.elapsed().as_secs_f64()
            );
        }
    }
    crowd.settle(at(lines + 10_000));
    let (epochs, held) = crowd.size();
    println!("{held} persons in {epochs} epochs, {:.0} s", began.elapsed().as_secs_f64());
    Ok(())
}

/// The result of a job that ran outside the engine, and how long the job took.
type TimedJobResult = (BackgroundJobResult, Duration);

/// The directory, running in real time except while its clock is paused.
struct RealTimeDirectory {
    crowd: LargeDirectory,
    start: Now,
    since: Instant,
    askers: Vec<ConnId>,
    persons: u32,
    rng: SimRng,
    asked: u64,
    way_back: Sender<TimedJobResult>,
    answers: Receiver<TimedJobResult>,
    /// Durations of the latest epoch's hashing and of the turn that stored it.
    hashed: Duration,
    stored: Duration,
}

/// How long the lookups took, and how long the engine's slowest turn took.
#[derive(Default)]
struct LookupLatencies {
    lookups: Vec<Duration>,
    longest: Duration,
    lasted: Duration,
}

impl RealTimeDirectory {
    fn now(&self) -> Now {
        let ms = u64::try_from(self.since.elapsed().as_millis()).unwrap_or(u64::MAX);
        Now { wall: self.start.wall.plus(ms), mono: self.start.mono.plus(ms) }
    }

    /// Runs the directory and sends lookups at a fixed rate until `over` returns true.
    fn serve(
        &mut self,
        over: impl Fn(&Self, Duration) -> bool,
    ) -> Result<LookupLatencies, LargeDirectoryError> {
        let mut seen = LookupLatencies::default();
        let began = Instant::now();
        let mut next = began;
        while !over(self, began.elapsed()) {
            let mut inputs = Vec::new();
            let mut due = Vec::new();
            while next <= Instant::now() {
                inputs.push(self.lookup()?);
                due.push(next);
                next += PACE;
            }
            let mut stores = false;
            while let Ok((answer, took)) = self.answers.try_recv() {
                if matches!(answer, BackgroundJobResult::Epoch(_)) {
                    self.hashed = took;
                    stores = true;
                }
                inputs.push(RelayInput::Answer(answer));
            }
            let now = self.now();
            if self.crowd.deadline().is_some_and(|at| at <= now.mono) {
                inputs.push(RelayInput::Tick);
            }
            if inputs.is_empty() {
                std::thread::sleep(Duration::from_micros(200));
                continue;
            }
            let turn = Instant::now();
            let said = self.crowd.turn(now, inputs);
            let took = turn.elapsed();
            seen.longest = seen.longest.max(took);
            if stores {
                self.stored = took;
            }
            if said.texts.iter().any(|(_, text)| text.contains(r#""nack""#)) {
                return Err(format!("refused: {:?}", said.texts.first()).into());
            }
            seen.lookups.extend(due.iter().map(Instant::elapsed));
            for job in said.jobs {
                self.send(job);
            }
        }
        seen.lasted = began.elapsed();
        seen.lookups.sort_unstable();
        Ok(seen)
    }

    fn lookup(&mut self) -> Result<RelayInput, LargeDirectoryError> {
        self.asked += 1;
        let person = SimPersonSigner::person(u32::try_from(self.rng.below(self.persons.into()))?);
        let conn = usize::try_from(self.asked)? % self.askers.len().max(1);
        let conn = *self.askers.get(conn).ok_or("nobody asks")?;
        let text = format!(r#"{{"t":"dir.lookup","req":"l","persons":[{{"person":"{person}"}}]}}"#);
        Ok(self.crowd.frame(conn, &text).ok_or("a closed connection")?)
    }

    fn send(&self, job: RelayBackgroundJob) {
        let answers = self.way_back.clone();
        std::thread::spawn(move || {
            let began = Instant::now();
            let answer = run(job);
            let _ = answers.send((answer, began.elapsed()));
        });
    }
}

fn measure(db: &Path, changes: u32) -> Result<(), LargeDirectoryError> {
    let start = Now { wall: wall()?, mono: Mono(0) };
    let before = resident();
    let began = Instant::now();
    let mut crowd = LargeDirectory::open(db, start)?;
    let started = began.elapsed();
    let held = resident().saturating_sub(before);
    let (epochs, persons) = crowd.size();
    let persons = u32::try_from(persons)?;
    println!("{persons} persons, {epochs} epochs");
    println!(
        "start: {:.2} s, {} B a person",
        started.as_secs_f64(),
        held / u64::from(persons.max(1))
    );

    crowd.settle(start);
    let askers = (0..ASKERS.min(persons)).map(|number| crowd.connect_person(start, number));
    let askers = askers.collect::<Result<Vec<_>, _>>()?;
    let (way_back, answers) = mpsc::channel();
    let mut live = RealTimeDirectory {
        crowd,
        start,
        since: Instant::now(),
        askers,
        persons,
        rng: SimRng::new(1),
        asked: 0,
        way_back,
        answers,
        hashed: Duration::ZERO,
        stored: Duration::ZERO,
    };
    print_latencies("while nothing changes", &live.serve(|_, time| time > CALM)?);

    // Freeze the clock while binding the devices, so that one epoch commits them all.
    let now = live.now();
    let device = u8::try_from(epochs % 200)?.saturating_add(1);
    let step = persons / changes.max(1);
    let numbers: Vec<u32> = (0..changes).map(|number| number * step.max(1)).collect();
    let lines = live.crowd.second_devices(&numbers, device, now.wall)?;
    let binding = Instant::now();
    for line in lines {
        live.crowd.bind(now, line)?;
    }
    let each = binding.elapsed().as_secs_f64() * 1e6 / f64::from(changes.max(1));
    println!("{changes} devices bound: {each:.0} µs each, one after the other");
    live.start = Now { wall: now.wall.plus(EPOCH_MIN_MS), mono: now.mono.plus(EPOCH_MIN_MS) };
    live.since = Instant::now();

    let bound = chain(changes);
    let (size, _) = live.crowd.size();
    let seen = live.serve(|live, _| live.crowd.size().0 > size)?;
    print_latencies("while the epoch is made", &seen);
    let ratio = |time: Duration| time.as_secs_f64() / bound.as_secs_f64();
    println!(
        "epoch of {changes}: {:.2} s in all; hashed in {:.0} ms, {:.2} of its hashes chained (goal 0.7 on two free cores); \
         stored in {:.0} ms, {:.2} (goal 2)",
        seen.lasted.as_secs_f64(),
        live.hashed.as_secs_f64() * 1e3,
        ratio(live.hashed),
        live.stored.as_secs_f64() * 1e3,
        ratio(live.stored),
    );
    println!("now {} MB are resident", resident() / 1_000_000);
    Ok(())
}

fn print_latencies(when: &str, seen: &LookupLatencies) {
    let at = |share: usize| {
        let index = (seen.lookups.len() * share / 1_000).min(seen.lookups.len().saturating_sub(1));
        seen.lookups.get(index).map_or(f64::NAN, |time| time.as_secs_f64() * 1e3)
    };
    println!(
        "{} lookups {when}: p50 {:.2} ms, p99 {:.2} ms, longest {:.2} ms; longest turn {:.2} ms",
        seen.lookups.len(),
        at(500),
        at(990),
        at(1_000),
        seen.longest.as_secs_f64() * 1e3
    );
}

/// Times the minimum sequential hashing needed for `changes` changes to a large map.
fn chain(changes: u32) -> Duration {
    let depth = 257.9 - f64::from(changes.max(1)).log2();
    let began = Instant::now();
    let mut hash = [7; 32];
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a count")]
    for _ in 0..(depth * f64::from(changes)) as u64 {
        let mut node = Sha256::new();
        node.update([1]);
        node.update(hash);
        node.update([9; 32]);
        hash = node.finalize().into();
    }
    std::hint::black_box(hash);
    began.elapsed()
}

/// Returns this process's resident memory in bytes, or 0 if the OS does not report it.
fn resident() -> u64 {
    messaging_runtime::process::resident_bytes().unwrap_or(0)
}
