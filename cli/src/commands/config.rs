//! `messaging config`.
//! Spec: §11, §8.5

mod check;
mod get;
mod path;
mod set;
mod unset;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Show, change and check the daemon's settings
///
/// Settings are stored in config.json in messaging's folder. The daemon reads them when it starts.
///
/// Examples:
///   messaging config get
///   messaging config set log.level debug
///   messaging config check
///
/// See also: messaging doctor, messaging daemon restart
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum ConfigCommand {
    Get(get::ConfigGetArgs),
    Set(set::ConfigSetArgs),
    Unset(unset::ConfigUnsetArgs),
    Path(path::ConfigPathArgs),
    Check(check::ConfigCheckArgs),
}

impl ConfigCommand {
    pub(crate) fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self {
            Self::Get(command) => command.run(context),
            Self::Set(command) => command.run(context),
            Self::Unset(command) => command.run(context),
            Self::Path(command) => command.run(context),
            Self::Check(command) => command.run(context),
        }
    }
}
