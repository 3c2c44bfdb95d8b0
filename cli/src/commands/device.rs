//! `messaging device`.
//! Spec: §11

mod add;
mod approver;
mod bind;
pub(in crate::commands) mod list;
mod remove;
mod status;

use crate::context::Context;
use crate::fault::Fault;
use crate::render::Report;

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
pub(crate) enum Device {
    Add(add::Add),
    #[command(alias = "ls")]
    List(list::List),
    Status(status::Status),
    #[command(alias = "rm")]
    Remove(remove::Remove),
    Bind(bind::Bind),
    #[command(subcommand)]
    Approver(approver::Approver),
}

impl Device {
    pub(crate) async fn run(self, context: &Context) -> Result<Report, Fault> {
        match self {
            Self::Add(command) => command.run(context).await,
            Self::List(command) => command.run(context).await,
            Self::Status(command) => command.run(context).await,
            Self::Remove(command) => command.run(context).await,
            Self::Bind(command) => command.run(context).await,
            Self::Approver(command) => command.run(context).await,
        }
    }
}
