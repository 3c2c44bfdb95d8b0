//! `messaging login cancel`.
//! Spec: §11, §8.2

use messaging_ipc::call;
use messaging_ipc::params::Nothing;

use crate::context::Context;
use crate::fault::Fault;
use crate::render::Report;

/// Give up the sign-in that waits for you
///
/// Its code is worth nothing from then on. Without one that waits this does nothing.
///
/// Examples:
///   messaging login cancel
///   messaging login cancel --json
///
/// See also: messaging login, messaging login status
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Cancel {}

impl Cancel {
    pub(super) async fn run(self, context: &Context) -> Result<Report, Fault> {
        let link = context.connect().await?;
        let done = link.call::<call::DeviceLoginCancel>(&Nothing {}).await?;
        Ok(Report::of(&done, "no sign-in waits any more\n"))
    }
}
