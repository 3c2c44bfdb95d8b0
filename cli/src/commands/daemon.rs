//! `messaging daemon`.
//! Spec: §11, §8.1

mod install;
mod logs;
mod repair;
mod restart;
mod start;
mod status;
mod stop;
mod uninstall;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Start, stop and inspect this device's daemon
///
/// Examples:
///   messaging daemon start
///   messaging daemon logs -f
///
/// See also: messaging status, messaging doctor
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum DaemonCommand {
    Start(start::DaemonStartArgs),
    Stop(stop::DaemonStopArgs),
    Restart(restart::DaemonRestartArgs),
    Repair(repair::DaemonRepairArgs),
    Status(status::DaemonStatusArgs),
    Logs(logs::DaemonLogsArgs),
    Install(install::DaemonInstallArgs),
    Uninstall(uninstall::DaemonUninstallArgs),
}

impl DaemonCommand {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self {
            Self::Start(command) => command.run(context).await,
            Self::Stop(command) => command.run(context).await,
            Self::Restart(command) => command.run(context).await,
            Self::Repair(command) => command.run(context).await,
            Self::Status(command) => command.run(context).await,
            Self::Logs(command) => command.run(context).await,
            Self::Install(command) => command.run(context),
            Self::Uninstall(command) => command.run(context),
        }
    }
}
