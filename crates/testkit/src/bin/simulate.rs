//! Runs simulation seeds and reports invariant violations.
//!
//! ```text
//! simulate [--seeds N] [--from N]     N seeds (100) from the first one on (0), on every processor
//! simulate --seed N [--trace]         one seed, with every step
//! ```
//!
//! With `--towns`, every seed simulates a group of persons and their key directory. With
//! `--directory`, the daemons use a key directory. With `--access`, rules change while messages wait.
//! With `--delivery`, people are away for weeks. With `--exchanges`, questions and tasks wait for people who are passive or away.
//! With `--stories`, a person allows and denies requests while their agent works.
//! With `--writing`, an agent writes through every method and field, and a colleague must get nothing unseen.
//! With `--hosting`, the laptop that hosts a team sleeps, is restored, copied or replaced.
//! `--threads N` limits the CPUs used.
#![forbid(unsafe_code)]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command that people and CI read")]

use messaging_testkit::scenario::SimReport;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::Instant;

struct SimulateArgs {
    from: u64,
    seeds: u64,
    seed: Option<u64>,
    trace: bool,
    threads: usize,
    run: SeedRunnerFn,
}

/// A function that runs one seed.
type SeedRunnerFn = fn(u64, Option<fn(&str)>) -> SimReport;

const USAGE: &str = "usage: simulate [--access | --stories | --writing | --delivery | --exchanges | --hosting | --lives | --towns | --directory] [--threads N] ([--seeds N] [--from N] | --seed N [--trace])";

fn main() -> ExitCode {
    let Some(arguments) = read(std::env::args().skip(1)) else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    if let Some(seed) = arguments.seed {
        return one(seed, &arguments);
    }
    many(&arguments)
}

fn read(mut words: impl Iterator<Item = String>) -> Option<SimulateArgs> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let run = messaging_testkit::run;
    let mut arguments =
        SimulateArgs { from: 0, seeds: 100, seed: None, trace: false, threads, run };
    while let Some(word) = words.next() {
        match word.as_str() {
            "--trace" => arguments.trace = true,
            "--delivery" => arguments.run = messaging_testkit::delivery::run,
            "--exchanges" => {
                arguments.run = |seed, trace| {
                    let mut report = messaging_testkit::exchanges::reviews::run(seed, trace);
                    let (with_agents, _) = messaging_testkit::exchanges::run(seed, trace);
                    report.violations.extend(with_agents.violations);
                    report
                }
            }
            "--access" => {
                arguments.run = |seed, trace| messaging_testkit::access::run(seed, trace).report
            }
            "--writing" => {
                arguments.run = |seed, trace| messaging_testkit::stories::run_writing(seed, trace).0
            }
            "--stories" => {
                arguments.run = |seed, trace| messaging_testkit::stories::run(seed, trace).0
            }
            "--hosting" => arguments.run = messaging_testkit::hosting::run,
            "--lives" => arguments.run = messaging_testkit::run_lifecycle_sim,
            "--towns" => arguments.run = messaging_testkit::run_directory_sim,
            "--directory" => arguments.run = messaging_testkit::run_directory,
            "--threads" => arguments.threads = words.next()?.parse().ok()?,
            "--from" => arguments.from = words.next()?.parse().ok()?,
            "--seeds" => arguments.seeds = words.next()?.parse().ok()?,
            "--seed" => arguments.seed = Some(words.next()?.parse().ok()?),
            _ => return None,
        }
    }
    Some(arguments)
}

fn one(seed: u64, arguments: &SimulateArgs) -> ExitCode {
    let trace: Option<fn(&str)> =
        if arguments.trace { Some(|line| println!("{line}")) } else { None };
    let report = (arguments.run)(seed, trace);
    println!(
        "seed {seed}: {} events, {} s of its time, {} promised, {} arrived, {} tasks, {} lines, fingerprint {:016x}",
        report.steps,
        report.lasted / 1_000,
        report.promised,
        report.arrived,
        report.tasks,
        report.lines,
        report.fingerprint
    );
    println!("keys: {:?}", report.mixes);
    print_violations(&report);
    if report.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn many(arguments: &SimulateArgs) -> ExitCode {
    let began = Instant::now();
    let next = AtomicU64::new(arguments.from);
    let end = arguments.from.saturating_add(arguments.seeds);
    let mut failed = 0_u64;
    let mut events = 0_u64;
    let mut promised = 0_usize;
    let mut arrived = 0_usize;
    let mut tasks = 0_usize;
    let mut lines = 0_usize;
    std::thread::scope(|scope| {
        let (tell_one, reports) = mpsc::channel();
        for _ in 0..arguments.threads.max(1) {
            let tell_one = tell_one.clone();
            let next = &next;
            scope.spawn(move || {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= end || tell_one.send((arguments.run)(seed, None)).is_err() {
                        break;
                    }
                }
            });
        }
        drop(tell_one);
        for report in reports {
            events += report.steps;
            promised += report.promised;
            arrived += report.arrived;
            tasks += report.tasks;
            lines += report.lines;
            failed += u64::from(!report.violations.is_empty());
            print_violations(&report);
        }
    });
    let seconds = began.elapsed().as_secs_f64().max(0.001);
    println!(
        "{} seeds from {} in {seconds:.1} s: {:.1} seeds a second, {events} events, {promised} messages promised, {arrived} \
         arrived, {tasks} tasks, {lines} lines; {failed} seeds with violations",
        arguments.seeds,
        arguments.from,
        arguments.seeds as f64 / seconds
    );
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn print_violations(report: &SimReport) {
    for violation in &report.violations {
        println!("seed {}: VIOLATION: {violation}", report.seed);
    }
}
