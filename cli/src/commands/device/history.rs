//! `messaging device history`, and the same offer while a device is added.
//! Spec: §6.8 "Linked devices"

use messaging_core::keys::fingerprint;
use messaging_ipc::call;
use messaging_ipc::methods::history::{HistoryLink, HistoryLinkState, SetLink};
use messaging_ipc::params::Nothing;

use super::approver::OtherDeviceArgs;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::people::devices::history::{add, link_sentence};
use crate::terminal::render::{CliOutput, OutputTable, TableCell};

/// Keep your chats the same on your devices
///
/// Two devices that have added each other exchange their chat messages and read marks, earlier ones too.
///
/// Examples:
///   messaging device history add laptop
///   messaging device history list
///
/// See also: messaging device add, messaging chat
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum DeviceHistoryCommand {
    /// Exchange chats with another of your devices
    ///
    /// Run it on both devices, and compare each fingerprint with `messaging identity show` on the other. Adding a device
    /// again exchanges everything once more.
    ///
    /// Examples:
    ///   messaging device history add laptop
    ///   messaging device history add desk --yes
    ///
    /// See also: messaging device history list
    #[command(verbatim_doc_comment)]
    Add(OtherDeviceArgs),
    /// List your other devices, and whether they have this device's chats
    ///
    /// Examples:
    ///   messaging device history list
    ///   messaging device history list --json
    ///
    /// See also: messaging device history add
    #[command(alias = "ls", verbatim_doc_comment)]
    List,
    /// Stop exchanging chats with a device
    ///
    /// Both devices keep what they have, and other people's new messages still reach both. For a lost device, use
    /// `messaging device remove`.
    ///
    /// Examples:
    ///   messaging device history remove laptop
    ///   messaging device history rm server
    ///
    /// See also: messaging device remove
    #[command(alias = "rm", verbatim_doc_comment)]
    Remove(OtherDeviceArgs),
}

impl DeviceHistoryCommand {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        match self {
            Self::List => list(context, &link).await,
            Self::Add(which) => {
                let device = which.find_device(&link).await?;
                if !context.confirm(&link_sentence(&device.label, &device.device)).await? {
                    return Ok(CliOutput::declined());
                }
                add(&link, &device.label, device.device).await
            }
            Self::Remove(which) => {
                let device = which.find_device(&link).await?;
                let links =
                    link.call::<call::HistorySet>(&SetLink::new(device.device, false)).await?;
                Ok(CliOutput::of(
                    &links,
                    format!("this device exchanges no chats with {}\n", device.label),
                ))
            }
        }
    }
}

async fn list(context: &CliContext, link: &DaemonLink<'_>) -> Result<CliOutput, CliError> {
    let links = link.call::<call::HistoryList>(&Nothing {}).await?;
    let mut table =
        OutputTable::new(&["LABEL", "STATE", "COPIES", "FINGERPRINT"], "You have no other device.");
    for device in &links.devices {
        let state = match device.state {
            HistoryLinkState::Undecided | HistoryLinkState::Removed => "not linked",
            HistoryLinkState::Waiting => "waiting",
            HistoryLinkState::Copying => "unconfirmed",
            HistoryLinkState::Current => "up to date",
        };
        table.add_row([
            TableCell::new(device.label.as_str()),
            TableCell::new(state),
            TableCell::new(device.copies.to_string()),
            TableCell::id(fingerprint(&device.device)),
        ]);
    }

    let is_behind = |device: &HistoryLink| {
        matches!(device.state, HistoryLinkState::Waiting | HistoryLinkState::Copying)
    };
    let note = "To catch up, a device must be online and have linked this one.";
    let report = CliOutput::of(&links, table.render(&context.screen));
    Ok(if links.devices.iter().any(is_behind) { report.with_note(note) } else { report })
}
