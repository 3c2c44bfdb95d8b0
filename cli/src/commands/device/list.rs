//! `messaging device list`.
//! Spec: §11

use messaging_ipc::current::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{DeviceView, RemovalReason, Vouch};

use crate::context::CliContext;
use crate::error::CliError;
use crate::render::{CliOutput, OutputTable, TableCell, format_past_time};
use crate::screen::TextStyle;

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

/// Builds a table of one person's devices.
pub(in crate::commands) fn device_table(
    context: &CliContext,
    devices: &[DeviceView],
) -> OutputTable {
    let mut table =
        OutputTable::new(&["LABEL", "STATE", "SINCE", "VOUCHED BY", "DEVICE"], "No devices.");
    for device in devices {
        table.add_row(device_row(context, device));
    }
    table
}

fn device_row(context: &CliContext, device: &DeviceView) -> [TableCell; 5] {
    let style = if device.current { TextStyle::Plain } else { TextStyle::Dim };
    let state = match (&device.removed, device.own.is_some(), device.online) {
        (Some(removed), ..) => match removed.reason {
            RemovalReason::Own => "left",
            RemovalReason::Removed => "removed",
            RemovalReason::Lost => "lost",
            RemovalReason::Replaced => "replaced",
            RemovalReason::AccountDeleted => "account deleted",
        },
        (None, true, _) => "this device",
        (None, false, Some(true)) => "online",
        (None, false, Some(false)) => "offline",
        (None, false, None) => "current",
    };
    let state_changed_at = device.removed.as_ref().map_or(device.since, |removed| removed.at);
    let vouched_by = match device.vouch {
        Vouch::Jelly => "account service",
        Vouch::Device => device.approver.as_ref().map_or("another device", |label| label.as_str()),
        Vouch::Roster => "the team",
    };
    [
        TableCell::new(device.label.as_str()).styled(style),
        TableCell::new(state).styled(style),
        TableCell::new(format_past_time(&context.screen, state_changed_at)).styled(style),
        TableCell::new(vouched_by).styled(style),
        TableCell::id(device.device).styled(style),
    ]
}
