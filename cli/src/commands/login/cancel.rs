//! `messaging login cancel`.
//! Spec: §11, §8.2

use messaging_ipc::call;
use messaging_ipc::params::Nothing;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Cancel the pending sign-in
///
/// The sign-in code no longer adds this device. Does nothing if no sign-in is pending. A link from `messaging link` can
/// still be approved until it expires, so do not use it.
///
/// Examples:
///   messaging login cancel
///   messaging login cancel --json
///
/// See also: messaging login, messaging login status
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct LoginCancelArgs {}

impl LoginCancelArgs {
    pub(super) async fn run(&self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let cancel_result = link.call::<call::DeviceLoginCancel>(&Nothing {}).await?;
        Ok(CliOutput::of(&cancel_result, "no sign-in is pending now\n"))
    }
}
