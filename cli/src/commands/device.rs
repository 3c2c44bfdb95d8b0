//! `messaging device`.
//! Spec: §11

mod add;
mod approver;
mod bind;
mod confirm;
mod history;
mod list;
mod remove;
mod status;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Add, list and remove your devices
///
/// Examples:
///   messaging device add
///   messaging device list
///   messaging device status
///   messaging device remove old-laptop --lost
///
/// See also: messaging login, messaging link, messaging team list
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum DeviceCommand {
    Add(add::DeviceAddArgs),
    #[command(alias = "ls")]
    List(list::DeviceListArgs),
    Status(status::DeviceStatusArgs),
    #[command(alias = "rm")]
    Remove(remove::DeviceRemoveArgs),
    Confirm(confirm::DeviceConfirmArgs),
    Bind(bind::DeviceBindArgs),
    #[command(subcommand)]
    Approver(approver::DeviceApproverCommand),
    #[command(subcommand)]
    History(history::DeviceHistoryCommand),
}

impl DeviceCommand {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self {
            Self::Add(command) => command.run(context).await,
            Self::List(command) => command.run(context).await,
            Self::Status(command) => command.run(context).await,
            Self::Remove(command) => command.run(context).await,
            Self::History(command) => command.run(context).await,
            Self::Confirm(command) => command.run(context).await,
            Self::Bind(command) => command.run(context).await,
            Self::Approver(command) => command.run(context).await,
        }
    }
}
