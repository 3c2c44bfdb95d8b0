//! The options that every command accepts.
//! Spec: §11

use std::path::PathBuf;

use clap::{ArgAction, Args, ValueEnum};
use clap_complete::ArgValueCompleter;
use messaging_core::ids::Label;

use crate::help::complete;

#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct GlobalArgs {
    /// Act in this team [default: the current folder's]
    #[arg(long = "in", global = true, value_name = "TEAM", conflicts_with_all = ["home", "run"], add = ArgValueCompleter::new(complete::teams))]
    pub(crate) in_team: Option<Label>,
    /// Keep messaging's files in this folder [default: $MESSAGING_HOME, else ~/.messaging]
    #[arg(long, global = true, value_name = "DIR")]
    pub(crate) home: Option<PathBuf>,
    /// Look for the daemon's sockets here instead of <home>/run [default: $MESSAGING_RUN]
    #[arg(long, global = true, value_name = "DIR", conflicts_with = "home")]
    pub(crate) run: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// Choose when to use color
    #[arg(long, global = true, value_name = "WHEN", default_value = "auto")]
    pub(crate) color: ColorMode,
    /// Print column headers even when the output is piped
    #[arg(long, global = true)]
    pub(crate) header: bool,
    /// Hide notes and progress on standard error
    #[arg(short, long, global = true)]
    pub(crate) quiet: bool,
    /// Print each daemon call and its duration on standard error; for `status` in a terminal, show the details
    #[arg(short, long, global = true)]
    pub(crate) verbose: bool,
    /// Wait this long for the daemon: seconds, or a duration such as 2m [default: 30]
    #[arg(long, global = true, value_name = "TIME", value_parser = messaging_core::input::seconds(1, 86_400))]
    pub(crate) timeout: Option<u64>,
    /// Skip the confirmation prompt
    #[arg(short, long, global = true)]
    pub(crate) yes: bool,
    /// Print this help
    #[arg(short, long, global = true, action = ArgAction::HelpShort)]
    pub(crate) help: Option<bool>,
    /// Print the version
    #[arg(short = 'V', long, global = true, action = ArgAction::Version)]
    pub(crate) version: Option<bool>,
}

/// When to colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ColorMode {
    /// Only on a terminal.
    Auto,
    /// Always.
    Always,
    /// Never.
    Never,
}
