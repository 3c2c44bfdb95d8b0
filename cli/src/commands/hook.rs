//! `messaging hook`.
//! Spec: §11 "After-tool delivery"

use std::process::ExitCode;
use std::time::Duration;

use messaging_harness::hook::{self, HookOptions, MOST_WAIT, SenderPattern};
use messaging_harness::input::Harness;
use messaging_harness::note::{HookNoteLimits, LEAST_BYTES, MOST_BYTES};
use messaging_harness::teams::DaemonLocation;
use messaging_harness::wake;

use crate::context::CliContext;

/// Show a coding agent its new messages (called by a harness)
///
/// Reads one hook event from standard input and answers on standard output, in the harness's format. Prints nothing and
/// succeeds if there are no messages, no daemon is running, or the event is unknown. New messages are shown a few at a
/// time, with a prompt and after a tool call. Senders get receipts once a later event proves that the model received
/// the text.
///
/// It also reports which tool the agent runs. At a permission prompt it may wait for your answer, and prints that.
/// Where a shell's start-up file could spoil its output, it also exits with status 2 to stop a call or a prompt.
///
/// --hold-stop keeps a turn from ending when an answer arrives for one of this agent's tasks, or a message arrives from
/// a --hold-from sender. It does so at most three times between the person's prompts.
///
/// A turn is also kept from ending for unseen messages of a worker's parent (five times), and once for each question or
/// task that the agent has not answered. --wait-workers waits for the agent's workers at the end of a turn, and
/// continues the turn with their messages and results, or with a message from you (20 times).
///
/// --wait blocks until the idle agent has a message from you or a trusted person, then starts a turn (for Claude Code,
/// by exiting with status 2). `messaging setup --wake` installs this.
///
/// Examples:
///   messaging hook claude-code --pointers
///   messaging hook codex --items 3 --bytes 2048
///   messaging hook claude-code --hold-stop --hold-from alice
///
/// See also: messaging inbox, messaging doctor
#[derive(Clone, Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct HookArgs {
    /// Harness that calls the hook
    #[arg(value_name = "HARNESS", value_parser = crate::input::harness_parser(Harness::has_hooks))]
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

impl HookArgs {
    /// Runs the hook. It starts no async runtime and prints nothing besides the hook's output.
    pub(crate) fn run(self, context: &CliContext) -> ExitCode {
        let harness = self.harness;
        // Only the event says which conversation's team is meant.
        let daemon = if context.has_named_home() {
            context.socket_location().map(DaemonLocation::Named).ok()
        } else {
            context.setup_home().map(DaemonLocation::ByTeam).ok()
        };
        if self.wait {
            return wake::run(harness, daemon.as_ref());
        }
        let cli_args = std::env::args_os().map(|word| word.to_string_lossy().into_owned());
        let options = HookOptions {
            budget: HookNoteLimits { items: self.items, bytes: self.bytes },
            hold_stop: self.hold_stop,
            hold_from: self.hold_from,
            pointers: self.pointers,
            allow: self.allow,
            allow_files: self.allow_files,
            waiter: self.wake.then(|| cli_args.chain(["--wait".to_owned()]).collect()),
            wait_workers: Duration::from_secs(self.wait_workers),
        };
        hook::run(harness, daemon.as_ref(), &options);
        ExitCode::SUCCESS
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
