//! `messaging team cancel`.
//! Spec: §11, §8.2 "Founding keys"

use messaging_ipc::call;
use messaging_ipc::params::Nothing;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Discard the keys that were prepared for joining or creating a team
///
/// A device card printed for those keys stops working, so tell the admin who has it.
///
/// Examples:
///   messaging team cancel
///   messaging team cancel --json
///
/// See also: messaging team pair, messaging team prepare
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamCancelArgs {}

impl TeamCancelArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let cancel_result = link.call::<call::TeamPairCancel>(&Nothing {}).await?;
        let text = if cancel_result.cancelled {
            "discarded the pending keys\n"
        } else {
            "no pending keys\n"
        };
        Ok(CliOutput::of(&cancel_result, text))
    }
}
