//! `messaging identity show`, or `messaging whoami`.
//! Spec: §11

use messaging_actions::names::DisplayNames;
use messaging_core::code::Code;
use messaging_core::jcs;
use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use serde_json::json;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::{CliOutput, KeyValueList};

/// Show this device's public keys
///
/// It never prints the private keys.
///
/// Examples:
///   messaging identity show
///   messaging identity show --json
///
/// See also: messaging device status, messaging team list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct IdentityShowArgs {}

impl IdentityShowArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
        let device = link.call::<call::DeviceStatus>(&Nothing {}).await?;
        let Some(identity) = status.identity.clone() else {
            return Err(CliError::new(
                Code::NoIdentity,
                "this device is not in a team and not signed in",
            ));
        };
        let mut facts = KeyValueList::default();
        let names = DisplayNames::of(&link, &identity).await;
        facts.add("Person", names.full_name(&identity.person));
        facts.add("Label", &identity.label);
        facts.add("Device", identity.device);
        facts.add_optional("Fingerprint", device.fingerprint.as_ref());
        facts.add("Encryption key", identity.enc);
        facts.add_optional("Team", status.team.as_ref().map(|team| team.name.as_str()));
        let value = json!({
            "identity": jcs::to_value(&identity)?, "device": jcs::to_value(&device)?,
        });
        Ok(CliOutput::new(value, facts.render(&context.screen)))
    }
}
