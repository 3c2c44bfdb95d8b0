//! `messaging identity`.
//! Spec: §11

mod migrate;
mod rotate_enc;
pub(in crate::commands) mod show;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Show and manage this device's keys
///
/// Examples:
///   messaging identity show
///   messaging whoami
///
/// See also: messaging device status, messaging status
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum IdentityCommand {
    Show(show::IdentityShowArgs),
    RotateEnc(rotate_enc::IdentityRotateEncArgs),
    Migrate(migrate::IdentityMigrateArgs),
}

impl IdentityCommand {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self {
            Self::Show(command) => command.run(context).await,
            Self::RotateEnc(command) => command.run(context).await,
            Self::Migrate(command) => command.run(context).await,
        }
    }
}
