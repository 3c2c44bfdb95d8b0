//! `messaging hook`.
//! Spec: §11 "After-tool delivery"

use std::process::ExitCode;

use messaging_harness::hook::command::HookCommand;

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
/// `messaging-harness hook` does the same, and starts faster. `messaging setup` uses it where it is installed.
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
    #[command(flatten)]
    command: HookCommand,
}

impl HookArgs {
    pub(crate) fn run(self, context: &CliContext) -> ExitCode {
        self.command.run(context.globals.home.clone(), context.globals.run.clone())
    }
}
