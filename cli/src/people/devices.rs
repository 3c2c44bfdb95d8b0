//! Labels and describes a person's devices.
//! Spec: §11

pub(crate) mod confirming;
pub(crate) mod history;
pub(crate) mod inviter;

use clap::ValueEnum;
use messaging_core::code::Code;
use messaging_core::directory::DeviceKind;
use messaging_core::ids::Label;
use messaging_ipc::error::UNBOUND;
use messaging_ipc::methods::device::OwnKind;
use messaging_ipc::shapes::{Binding, DeviceStatus, DeviceView, RemovalReason, Vouch};

use crate::context::CliContext;
use crate::error::{CliError, ELSEWHERE};
use crate::people::team;
use crate::terminal::render::{OutputTable, TableCell, format_past_time};
use crate::terminal::screen::TextStyle;

/// Returns a one-word name for a device kind.
pub(crate) const fn device_kind_name(of: DeviceKind) -> &'static str {
    match of {
        DeviceKind::JellyHost => "host",
        DeviceKind::Laptop => "laptop",
        DeviceKind::Server => "server",
        DeviceKind::Other => "other",
    }
}

/// Builds a table of one person's devices.
pub(crate) fn device_table(context: &CliContext, devices: &[DeviceView]) -> OutputTable {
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

/// How a device is called in its person's list, and which of the kinds `K` it is.
#[derive(Debug, clap::Args)]
pub(crate) struct DeviceLabelArgs<K: ValueEnum + Send + Sync + 'static = DeviceKindArg> {
    /// Set this device's label [default: its label in the key directory, else the host name]
    #[arg(long, value_name = "LABEL")]
    pub(crate) label: Option<Label>,
    /// Set the kind of device [default: the current kind, else laptop]
    #[arg(long, value_name = "KIND")]
    pub(crate) kind: Option<K>,
}

/// What a device that no host runs can be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum DeviceKindArg {
    Laptop,
    Server,
    Other,
}

impl DeviceLabelArgs {
    /// Whether neither option was given.
    pub(crate) fn is_unset(&self) -> bool {
        self.label.is_none() && self.kind.is_none()
    }

    /// Resolves the device's label and kind. The label is the given one, else the current one, else
    /// the host name.
    ///
    /// Errors: `invalid_state` for a removed device, which can never rejoin.
    pub(crate) fn resolve_label_and_kind(
        &self,
        device: &DeviceStatus,
    ) -> Result<(Option<Label>, OwnKind), CliError> {
        if device.binding == Binding::Removed {
            return Err(CliError::new(Code::UnknownDevice, UNBOUND).with_remedy(ELSEWHERE));
        }
        let kind = match (self.kind, device.device_kind) {
            (Some(DeviceKindArg::Laptop), _) | (None, None | Some(DeviceKind::Laptop)) => {
                OwnKind::Laptop
            }
            (Some(DeviceKindArg::Server), _) | (None, Some(DeviceKind::Server)) => OwnKind::Server,
            (Some(DeviceKindArg::Other), _) | (None, Some(_)) => OwnKind::Other,
        };
        let label = match self.label.clone() {
            None if device.binding == Binding::None => Some(team::label_or_default(None)?),
            label => label,
        };
        Ok((label, kind))
    }
}
