//! `messaging device history`, and the same offer while a device is added.
//! Spec: §6.8 "Linked devices"

use std::time::Duration;

use messaging_core::ids::{Label, MachineId};
use messaging_core::keys::fingerprint;
use messaging_core::time::Ms;
use messaging_ipc::current::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::params::history::SetLink;
use messaging_ipc::results::history::{HistoryLink, HistoryLinkState};

use super::approver::OtherDeviceArgs;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::prompt;
use crate::render::CliOutput;
use crate::render::{OutputTable, TableCell};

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

fn link_sentence(label: &Label, device: &MachineId) -> String {
    format!(
        "Exchange all your chats with {label}, which has the fingerprint {}. It keeps them as long as its own settings say, \
         and passes them on to the devices linked to it. `messaging identity show` on {label} must show the same fingerprint.",
        fingerprint(device)
    )
}

async fn add(
    link: &DaemonLink<'_>,
    label: &Label,
    device: MachineId,
) -> Result<CliOutput, CliError> {
    let links = link.call::<call::HistorySet>(&SetLink::new(device, true)).await?;
    let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
    let own_label = status.identity.as_ref().map_or("DEVICE", |identity| identity.label.as_str());

    let report = CliOutput::of(&links, format!("linked {label} ({})\n", fingerprint(&device)));
    Ok(report.with_note(format!("Copying starts once {label} has linked this device too: `messaging device history add {own_label}` there.")))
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
            _ => "unknown",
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
    let note = "To catch up, a device must be online, run version 0.4.0 or later, and have linked this one.";
    let report = CliOutput::of(&links, table.render(&context.screen));
    Ok(if links.devices.iter().any(is_behind) { report.with_note(note) } else { report })
}

/// Lists the person's other devices. An older daemon can link none.
pub(in crate::commands) async fn other_devices(link: &DaemonLink<'_>) -> Option<Vec<HistoryLink>> {
    Some(link.call::<call::HistoryList>(&Nothing {}).await.ok()?.devices)
}

/// Whether a command may add a question to those that it was released with.
pub(in crate::commands) fn may_offer(context: &CliContext) -> bool {
    prompt::can_ask() && !context.globals.yes && !context.globals.json
}

/// Offers a link to each undecided device that `is_wanted` selects. The device has been added, so a failure is only a warning.
pub(in crate::commands) async fn offer_links(
    context: &CliContext,
    link: &DaemonLink<'_>,
    is_wanted: impl Fn(&MachineId) -> bool,
) {
    for HistoryLink { device, label, state, .. } in other_devices(link).await.unwrap_or_default() {
        if state != HistoryLinkState::Undecided || !is_wanted(&device) {
            continue;
        }

        let question = format!("Optional: {}", link_sentence(&label, &device));
        let note = match may_offer(context) && prompt::confirm(&question).await.unwrap_or(false) {
            true => match add(link, &label, device).await {
                Ok(_) => format!(
                    "Linked {label}. Copying starts when both devices have said yes; see `messaging device history list`."
                ),
                Err(fault) => format!("Warning: {label} was not linked: {}", fault.message),
            },
            false => format!(
                "To exchange chats with {label}, run `messaging device history add {label}` here."
            ),
        };
        context.print_note(&note);
    }
}

/// Waits until a device that `is_wanted` selects has joined, at most until `deadline`, and offers to link it.
pub(in crate::commands) async fn offer_when_joined(
    context: &CliContext,
    link: &DaemonLink<'_>,
    deadline: Ms,
    is_wanted: impl Fn(&MachineId) -> bool,
) {
    let joined = async {
        while let Some(devices) = other_devices(link).await
            && !devices.iter().any(|other| is_wanted(&other.device))
        {
            if messaging_runtime::clock::wall() > deadline {
                return context.print_note(
                    "No device has joined. Link one later with `messaging device history add`.",
                );
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    };

    context.with_progress("waiting for the other computer", joined).await;
    offer_links(context, link, is_wanted).await;
}
