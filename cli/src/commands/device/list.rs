//! `messaging device list`.
//! Spec: §11

use messaging_ipc::call;
use messaging_ipc::params::Nothing;

use crate::context::CliContext;
use crate::error::CliError;
use crate::people::devices::device_table;
use crate::terminal::render::CliOutput;

/// List your devices, active ones first
///
/// Examples:
///   messaging device list
///   messaging device list --json
///
/// See also: messaging device status, messaging team list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DeviceListArgs {}

impl DeviceListArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let devices = link.call::<call::DeviceList>(&Nothing {}).await?;
        let text = device_table(context, &devices.devices).render(&context.screen);
        Ok(CliOutput::of(&devices, text))
    }
}
