//! `messaging hook`.
//! Spec: §11 "After-tool delivery"

use std::process::ExitCode;

use clap::ValueEnum;
use messaging_harness::hook::{self, Options, Sender};
use messaging_harness::input::Harness;
use messaging_harness::note::{Budget, LEAST_BYTES, MOST_BYTES};
use messaging_harness::wake;

use crate::context::Context;

/// Show a coding agent its new messages; a harness calls this
///
/// Reads one hook event on standard input and answers on standard output, in the harness's format. With nothing to say,
/// no daemon or an unknown event it prints nothing and succeeds. It shows new messages with a prompt and after a tool, a
/// few at a time. Senders get their receipts once a later event proves that the model was sent the text.
///
/// With --hold-stop: a turn's end is held when an answer came that a task of this agent waits for, or anything from whom
/// --hold-from names, at most three times until the person writes again.
///
/// With --wait: blocks until the idle agent has news from you or a trusted person, then starts a turn. For Claude Code it
/// does so by exit status 2. `messaging setup --wake` installs this.
///
/// Examples:
///   messaging hook claude-code --pointers
///   messaging hook codex --items 3 --bytes 2048
///   messaging hook claude-code --hold-stop --hold-from alice
///
/// See also: messaging inbox, messaging doctor
#[derive(Clone, Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Hook {
    /// Who calls
    #[arg(value_name = "HARNESS")]
    harness: Name,
    /// Do not let a turn end while an awaited answer is unseen
    #[arg(long)]
    hold_stop: bool,
    /// Nor while something from this person or agent is; may be given several times
    #[arg(long, value_name = "WHO", value_parser = sender, requires = "hold_stop")]
    hold_from: Vec<Sender>,
    /// The most items at a time
    #[arg(long, value_name = "N", default_value_t = Budget::default().items, value_parser = items)]
    items: usize,
    /// The most bytes of text at a time
    #[arg(long, value_name = "BYTES", default_value_t = Budget::default().bytes, value_parser = bytes)]
    bytes: usize,
    /// Show only sender, kind and id for a guarded sender; the agent reads the text with its tool
    #[arg(long)]
    pointers: bool,
    /// Keep a waiter running that wakes the idle agent
    #[arg(long)]
    wake: bool,
    /// Be that waiter
    #[arg(long)]
    wait: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Name {
    ClaudeCode,
    Codex,
    Gemini,
    Opencode,
    Cursor,
}

impl Hook {
    /// Runs the hook, without a runtime and without a word of its own.
    pub(crate) fn run(self, context: &Context) -> ExitCode {
        let harness = match self.harness {
            Name::ClaudeCode => Harness::ClaudeCode,
            Name::Codex => Harness::Codex,
            Name::Gemini => Harness::Gemini,
            Name::Opencode => Harness::Opencode,
            Name::Cursor => Harness::Cursor,
        };
        let place = context.place().ok();
        if self.wait {
            return wake::run(harness, place.as_ref());
        }
        let words = std::env::args_os().map(|word| word.to_string_lossy().into_owned());
        let options = Options {
            budget: Budget { items: self.items, bytes: self.bytes },
            hold_stop: self.hold_stop,
            hold_from: self.hold_from,
            pointers: self.pointers,
            waiter: self.wake.then(|| words.chain(["--wait".to_owned()]).collect()),
        };
        hook::run(harness, place.as_ref(), &options);
        ExitCode::SUCCESS
    }
}

fn sender(text: &str) -> Result<Sender, &'static str> {
    Sender::parse(&messaging_core::input::address(text)).ok_or("a person, or person/agent[@label]")
}

fn items(text: &str) -> Result<usize, &'static str> {
    text.parse().ok().filter(|n| (1..=20).contains(n)).ok_or("a number from 1 to 20")
}

fn bytes(text: &str) -> Result<usize, String> {
    let fits = |n: &usize| (LEAST_BYTES..=MOST_BYTES).contains(n);
    let say = || format!("a number from {LEAST_BYTES} to {MOST_BYTES}");
    text.parse().ok().filter(fits).ok_or_else(say)
}
