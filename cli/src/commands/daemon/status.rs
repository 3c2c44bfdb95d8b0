//! `messaging daemon status`.
//! Spec: §11

use crate::computer::status_report::StatusCommandData;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Show the daemon's status, without unread counts
///
/// Examples:
///   messaging daemon status
///   messaging daemon status --json
///
/// See also: messaging status, messaging doctor
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DaemonStatusArgs {}

impl DaemonStatusArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        Ok(StatusCommandData::fetch(context, &link, false)
            .await?
            .build_report(&context.screen, false))
    }
}
