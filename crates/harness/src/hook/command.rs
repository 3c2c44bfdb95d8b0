//! The command line of a hook, and the small program that has no other command.
//! Spec: §11 "After-tool delivery"
//!
//! Every tool call waits for its hooks, and most of a hook's time in `messaging` goes to loading that program.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser as _;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use messaging_runtime::log::{JsonLogger, LogSeverity, diagnostics};
use messaging_runtime::{fatal, program};

use super::{HookOptions, MOST_WAIT, SenderPattern};
use crate::note::{HookNoteLimits, LEAST_BYTES, MOST_BYTES};
use crate::table::Harness;
use crate::teams::DaemonLocation;
use crate::wake;

/// The name of the small program.
pub const PROGRAM: &str = "messaging-harness";

/// Run messaging's hooks for a coding harness
#[derive(clap::Parser)]
#[command(name = PROGRAM, version)]
enum SmallProgram {
    /// Do the same as `messaging hook`
    Hook {
        #[command(flatten)]
        command: HookCommand,
        /// Use messaging's files in this folder
        #[arg(long, value_name = "DIR")]
        home: Option<PathBuf>,
        /// Look for the daemon's sockets here
        #[arg(long, value_name = "DIR")]
        run: Option<PathBuf>,
    },
}

/// The options of a hook.
#[derive(Clone, Debug, clap::Args)]
#[command(about = None, long_about = None)]
pub struct HookCommand {
    /// Harness that calls the hook
    #[arg(value_name = "HARNESS", value_parser = Harness::value_parser(Harness::has_hooks))]
    harness: Harness,
    /// Keep a turn from ending while an awaited answer is unread
    #[arg(long)]
    hold_stop: bool,
    /// Also keep a turn from ending while a message from this person or agent is unread; repeatable
    #[arg(long, value_name = "WHO", value_parser = parse_sender_pattern, requires = "hold_stop")]
    hold_from: Vec<SenderPattern>,
    /// Show at most this many items at a time
    #[arg(long, value_name = "N", default_value_t = HookNoteLimits::default().items, value_parser = parse_item_limit)]
    items: usize,
    /// Show at most this many bytes of text at a time
    #[arg(long, value_name = "BYTES", default_value_t = HookNoteLimits::default().bytes, value_parser = parse_byte_limit)]
    bytes: usize,
    /// Show only sender, kind and id for a sender whom you do not trust; the agent reads the text with its tool
    #[arg(long)]
    pointers: bool,
    /// At the end of a turn, wait this long for a message or result from the agent's workers
    #[arg(long, value_name = "TIME", default_value_t = 0, value_parser = messaging_core::input::seconds(0, MOST_WAIT))]
    wait_workers: u64,
    /// Allow the messaging tools, in a harness that has no setting for that
    #[arg(long)]
    allow: bool,
    /// Do not ask before a tool attaches a file by its path, or saves one
    #[arg(long)]
    allow_files: bool,
    /// Keep a background process running that wakes the idle agent
    #[arg(long)]
    wake: bool,
    /// Run as the background process of --wake
    #[arg(long)]
    wait: bool,
}

/// Runs the small program. `args` begins with its name.
#[must_use]
pub fn main(args: Vec<OsString>) -> ExitCode {
    program::run(args, |args| {
        let log = JsonLogger::stderr(diagnostics::requested_level().unwrap_or(LogSeverity::Error));
        log.install();
        fatal::exit_on_panic(log, "cli.fatal");
        match SmallProgram::try_parse_from(args) {
            Ok(SmallProgram::Hook { command, home, run }) => command.run(home, run),
            // A harness would take a failure for the person's own hook's, and might stop the call.
            Err(error) => {
                let _ = error.print();
                ExitCode::SUCCESS
            }
        }
    })
}

impl HookCommand {
    /// Runs the hook with the options `--home` and `--run`. It starts no async runtime.
    #[must_use]
    pub fn run(self, home: Option<PathBuf>, run: Option<PathBuf>) -> ExitCode {
        let daemon = DaemonLocation::of_this_process(home, run);
        diagnostics::redirect_to_file(
            daemon.as_ref().and_then(DaemonLocation::first_home).as_deref(),
        );
        if self.wait {
            return wake::run(self.harness, daemon.as_ref());
        }
        let words = std::env::args_os().map(|word| word.to_string_lossy().into_owned());
        let options = HookOptions {
            budget: HookNoteLimits { items: self.items, bytes: self.bytes },
            hold_stop: self.hold_stop,
            hold_from: self.hold_from,
            pointers: self.pointers,
            allow: self.allow,
            allow_files: self.allow_files,
            waiter: self.wake.then(|| words.chain(["--wait".to_owned()]).collect()),
            wait_workers: Duration::from_secs(self.wait_workers),
        };
        super::run(self.harness, daemon.as_ref(), &options);
        ExitCode::SUCCESS
    }
}

impl Harness {
    /// Parses the name or the program of a harness that `fits`.
    pub fn value_parser(fits: fn(Self) -> bool) -> impl TypedValueParser<Value = Self> {
        let to_possible_value =
            |harness: Self| PossibleValue::new(harness.name()).alias(harness.row().command);
        PossibleValuesParser::new(
            Self::EVERY.iter().copied().filter(|harness| fits(*harness)).map(to_possible_value),
        )
        .try_map(|name| Self::parse(&name).ok_or("unknown harness"))
    }
}

fn parse_sender_pattern(text: &str) -> Result<SenderPattern, &'static str> {
    SenderPattern::parse(&messaging_core::input::address(text))
        .ok_or("a person, or person/agent[@label]")
}

fn parse_item_limit(text: &str) -> Result<usize, &'static str> {
    text.parse().ok().filter(|n| (1..=20).contains(n)).ok_or("a number from 1 to 20")
}

fn parse_byte_limit(text: &str) -> Result<usize, String> {
    let is_in_range = |n: &usize| (LEAST_BYTES..=MOST_BYTES).contains(n);
    let range_error = || format!("a number from {LEAST_BYTES} to {MOST_BYTES}");
    text.parse().ok().filter(is_in_range).ok_or_else(range_error)
}
