//! `messaging identity rotate-enc`.
//! Spec: §11, §4 "Encryption-key rotation"

use messaging_ipc::current::call;
use messaging_ipc::latest::RotateEnc;
use messaging_ipc::params::Nothing;

use crate::context::CliContext;
use crate::error::CliError;
use crate::prompt;
use crate::render::{CliOutput, KeyValueList, format_future_time};

const CLASSICAL: &str = "The relay no longer stores post-quantum keys. Replace yours with a classical key, about which your contacts get an alert.";

/// Rotate this device's encryption key now
///
/// The daemon also rotates the key on a schedule. The old key still decrypts messages that were encrypted to it until
/// the time shown, and is then erased.
///
/// Examples:
///   messaging identity rotate-enc
///   messaging identity rotate-enc --json
///
/// See also: messaging identity show, messaging doctor
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct IdentityRotateEncArgs {
    /// Give up the post-quantum key, if the key directory's relay no longer stores one
    #[arg(long)]
    allow_classical: bool,
}

impl IdentityRotateEncArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let encryption = link
            .call::<call::DaemonStatus>(&Nothing {})
            .await
            .ok()
            .and_then(|status| status.encryption);
        let is_paused = encryption.is_some_and(|encryption| encryption.rotation_paused);
        let may_ask = !context.globals.yes && prompt::can_ask();
        let mut params = RotateEnc::default();
        params.allow_classical =
            is_paused && (self.allow_classical || (may_ask && prompt::confirm(CLASSICAL).await?));

        let rotate_result =
            link.call::<call::IdentityRotateEnc>(&params).await.map_err(|fault| {
                match is_paused && !params.allow_classical {
                    true => fault.with_remedy(
                        "ask the relay's operator to upgrade it, or add --allow-classical.",
                    ),
                    false => fault,
                }
            })?;

        let mut facts = KeyValueList::default();
        facts.add("Encryption key", rotate_result.enc);
        facts.add("Old key erased", format_future_time(&context.screen, rotate_result.until));
        let report = CliOutput::of(&rotate_result, facts.render(&context.screen));
        Ok(report.with_note("Next: if you keep a backup of identity.json, renew it."))
    }
}
