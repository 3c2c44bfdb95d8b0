//! The benchmarks. `docs/operators/performance.md` has their results.
//!
//! ```text
//! cargo run --release -p messaging-bench --bin bench -- --help
//! ```
#![forbid(unsafe_code)]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command that people read")]

mod calls;
mod directory;
mod flood;
mod hooks;
mod latency;
mod tau;
mod ui;
mod workers;

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use messaging_testkit::programs::TestRunError;

/// Measures messaging on this computer. Build it with --release.
#[derive(Parser)]
#[command(name = "bench")]
enum BenchmarkCommand {
    /// Starting a command, and a call to the daemon. Needs `messaging` and the baseline program `trivial` from the same build.
    Calls(calls::CallsBenchArgs),
    /// A key directory of a million persons.
    #[command(subcommand)]
    Directory(directory::DirectoryBenchCommand),
    /// A daemon's answers while a teammate floods it.
    Flood {
        /// How many messages to send.
        #[arg(long, default_value_t = 10_000)]
        messages: usize,
        /// The folder for the databases.
        #[arg(long, alias = "store", default_value_os_t = std::env::temp_dir())]
        folder: PathBuf,
    },
    /// The cost of a hook, and what many of them leave behind. Needs `messaging-harness` from the same build.
    Hooks(hooks::HooksBenchArgs),
    /// Mail between two daemons and a relay.
    Latency(latency::LatencyBenchArgs),
    /// A tau spine's throughput and memory.
    Tau,
    /// The terminal interface and search, among 200,000 messages.
    Ui,
    /// A worker's start and result.
    Workers,
}

fn main() -> ExitCode {
    let arguments: Vec<OsString> = std::env::args_os().collect();
    // The benchmarks start this executable under the names of the product's programs.
    if let Some(status) = messaging_bench::run_as_named_program(&arguments) {
        return status;
    }
    match run(BenchmarkCommand::parse_from(arguments)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => {
            eprintln!("bench: {problem}");
            ExitCode::FAILURE
        }
    }
}

fn run(benchmark: BenchmarkCommand) -> Result<(), TestRunError> {
    match benchmark {
        BenchmarkCommand::Calls(args) => calls::run(args),
        BenchmarkCommand::Directory(action) => directory::perform(action),
        BenchmarkCommand::Flood { messages, folder } => {
            let report = flood::run(messages, &folder)?;
            println!("{report}");
            if report.passed() { Ok(()) } else { Err("the run failed its checks".into()) }
        }
        BenchmarkCommand::Hooks(args) => hooks::run(args),
        BenchmarkCommand::Latency(args) => {
            latency::run(args).map(|report| println!("{}", report.trim_end()))
        }
        BenchmarkCommand::Tau => tau::run(),
        BenchmarkCommand::Ui => ui::run(),
        BenchmarkCommand::Workers => workers::run(),
    }
}
