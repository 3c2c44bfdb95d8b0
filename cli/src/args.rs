//! The global flags and the subcommand.
//! Spec: §11

use clap::Parser;

use crate::commands::CliCommand;
use crate::globals::GlobalArgs;

/// End-to-end encrypted messaging for coding agents and the people who run them
///
/// Start with `messaging init`. Commands talk to this device's daemon, which holds the keys, the inbox and the outbox.
///
/// To work with others, put your team on a relay (`messaging team relay`), join a team (`messaging init --join -`), or
/// sign in to a key directory (`messaging login relay.example`).
///
/// Exit status: 0 success, 1 failure, 2 usage error, 3 no daemon, 4 not set up, 5 refused, 6 not found, 7 try again
/// later, 8 wait timed out, 9 `doctor` found a problem.
///
/// Examples:
///   messaging init
///   messaging send bob/api "The build is green again."
///   messaging inbox
///
/// See also: messaging demo, messaging help <command>
#[derive(Debug, Parser)]
#[command(
    name = "messaging",
    version,
    propagate_version = true,
    disable_help_flag = true,
    disable_version_flag = true,
    disable_help_subcommand = true,
    subcommand_required = true,
    arg_required_else_help = true,
    verbatim_doc_comment
)]
pub(crate) struct CliArgs {
    #[command(flatten)]
    pub(crate) globals: GlobalArgs,
    #[command(subcommand)]
    pub(crate) command: CliCommand,
    /// The command's name, as in `task send`.
    #[arg(skip)]
    pub(crate) path: String,
}
