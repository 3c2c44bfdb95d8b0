//! `messaging identity rotate-enc`.
//! Spec: §11, §4 "Encryption-key rotation"

use messaging_core::code::Code;
use messaging_ipc::call;
use messaging_ipc::methods::identity::RotateEnc;
use messaging_ipc::params::Nothing;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::invocation::access;
use crate::people::team;
use crate::people::team::membership::fetch_daemon_status;
use crate::terminal::prompt::{self, plan};
use crate::terminal::render::{CliOutput, KeyValueList, format_future_time, format_past_time};

const CLASSICAL: &str = "The relay no longer stores post-quantum keys. Replace yours with a \
                         classical key, about which your contacts get an alert.";

/// Rotate this device's encryption key now
///
/// The daemon also rotates the key on a schedule. The old key still decrypts messages that were encrypted to it until
/// the time shown, and is then erased.
///
/// In a team, a device that you restored from a backup lacks any key that it published after that backup. With --restored,
/// it gets a new key and works again.
///
/// Examples:
///   messaging identity rotate-enc
///   messaging identity rotate-enc --restored
///   messaging identity rotate-enc --json
///
/// See also: messaging identity show, messaging doctor
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct IdentityRotateEncArgs {
    /// Give up the post-quantum key, if the key directory's relay no longer stores one
    #[arg(long)]
    allow_classical: bool,
    /// Confirm that you restored this device from a backup, and replace the key that it has lost
    #[arg(long, conflicts_with = "allow_classical")]
    restored: bool,
}

impl IdentityRotateEncArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        if self.restored && !confirm_restore(context, &link).await? {
            return Ok(CliOutput::declined());
        }

        let encryption = link
            .call::<call::DaemonStatus>(&Nothing {})
            .await
            .ok()
            .and_then(|status| status.encryption);
        let is_paused = encryption.is_some_and(|encryption| encryption.rotation_paused);
        let may_ask = !context.globals.yes && prompt::can_ask();
        let params = RotateEnc {
            restored: self.restored,
            allow_classical: is_paused
                && (self.allow_classical || (may_ask && prompt::confirm(CLASSICAL).await?)),
        };

        let rotate_result =
            link.call::<call::IdentityRotateEnc>(&params).await.map_err(|fault| {
                if is_paused && !params.allow_classical {
                    fault.with_remedy(
                        "ask the relay's operator to upgrade it, or add --allow-classical.",
                    )
                } else {
                    fault
                }
            })?;

        let mut facts = KeyValueList::default();
        facts.add("Encryption key", rotate_result.enc);
        facts.add("Old key erased", format_future_time(&context.screen, rotate_result.until));
        let report = CliOutput::of(&rotate_result, facts.render(&context.screen));
        Ok(report.with_note("Next: if you keep a backup with keys, make a new one."))
    }
}

/// Shows when the missing key was published, because the same alarm follows if somebody else has this device's keys.
async fn confirm_restore(context: &CliContext, link: &DaemonLink<'_>) -> Result<bool, CliError> {
    access::require_person(context)?;
    team::relay::await_connection(link).await;
    let Some(published_at) = fetch_daemon_status(link).await?.missing_key_at else {
        return Err(CliError::new(
            Code::InvalidState,
            "this device does not lack a key that it has published in a team",
        )
        .with_remedy("omit --restored, or run `messaging doctor`."));
    };

    let steps = [
        format!(
            "Replace the key that was published for this device {}, and that it does not have",
            format_past_time(&context.screen, published_at)
        ),
        "    Continue only if you restored this device from an older backup than that. Otherwise \
         somebody else has"
            .to_owned(),
        "    its keys, and an admin must remove it from the team.".to_owned(),
        "Turn off shares, approvers, linked devices and browsers, and hold unfinished mail for \
         you, as after any restore"
            .to_owned(),
        "Messages that were encrypted to the missing key stay unreadable. Their senders are told."
            .to_owned(),
    ];
    plan::confirm(context, &steps).await
}
