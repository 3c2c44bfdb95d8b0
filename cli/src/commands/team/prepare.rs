//! `messaging team prepare`.
//! Spec: §11, §8.2 "Founding keys"

use messaging_ipc::call;
use messaging_ipc::params::Nothing;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::{CliOutput, KeyValueList};

/// Generate this device's keys before creating a team, so that a relay can allow the device
///
/// The keys stay on this device until `messaging team create` uses them. Repeating the command shows the same keys.
///
/// Examples:
///   messaging team prepare
///   messaging team prepare --json
///
/// See also: messaging team create, messaging team cancel
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamPrepareArgs {}

impl TeamPrepareArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let prepare_result = link.call::<call::TeamPrepare>(&Nothing {}).await?;
        let mut facts = KeyValueList::default();
        facts.add("Device", prepare_result.machine);
        facts.add("Encryption key", prepare_result.enc);
        let report = CliOutput::of(&prepare_result, facts.render(&context.screen));
        let next_step_hint = format!(
            "Next: allow this device on the relay (--genesis-allow {}), then run `messaging team create --relay URL --name TEAM --person PERSON`.",
            prepare_result.machine
        );
        Ok(report.with_note(next_step_hint))
    }
}
