//! Offers to share chat history between a person's devices.
//! Spec: §6.8 "Linked devices"

use std::time::Duration;

use messaging_core::ids::{Label, MachineId};
use messaging_core::keys::fingerprint;
use messaging_core::time::Ms;
use messaging_ipc::call;
use messaging_ipc::methods::history::{HistoryLink, HistoryLinkState, SetLink};
use messaging_ipc::params::Nothing;

use super::confirming;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::terminal::prompt;
use crate::terminal::render::CliOutput;

pub(crate) fn link_sentence(label: &Label, device: &MachineId) -> String {
    format!(
        "Exchange all your chats with {label}, which has the fingerprint {}. It keeps them as \
         long as its own settings say, and passes them on to the devices linked to it. `messaging \
         identity show` on {label} must show the same fingerprint.",
        fingerprint(device)
    )
}

pub(crate) async fn add(
    link: &DaemonLink<'_>,
    label: &Label,
    device: MachineId,
) -> Result<CliOutput, CliError> {
    let links = link.call::<call::HistorySet>(&SetLink::new(device, true)).await?;
    let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
    let own_label = status.identity.as_ref().map_or("DEVICE", |identity| identity.label.as_str());

    let report = CliOutput::of(&links, format!("linked {label} ({})\n", fingerprint(&device)));
    Ok(report.with_note(format!(
        "Copying starts once {label} has linked this device too: `messaging device history add \
         {own_label}` there."
    )))
}

/// Lists the person's other devices.
pub(crate) async fn other_devices(link: &DaemonLink<'_>) -> Option<Vec<HistoryLink>> {
    Some(link.call::<call::HistoryList>(&Nothing {}).await.ok()?.devices)
}

/// Whether a command may add a question that scripts do not expect.
pub(crate) fn may_offer(context: &CliContext) -> bool {
    prompt::can_ask() && !context.globals.yes && !context.globals.json
}

/// Offers a link to each undecided device that `is_wanted` selects. The device has been added, so a failure is only a warning.
pub(crate) async fn offer_links(
    context: &CliContext,
    link: &DaemonLink<'_>,
    is_wanted: impl Fn(&MachineId) -> bool,
) {
    for HistoryLink { device, label, state, .. } in other_devices(link).await.unwrap_or_default() {
        if state != HistoryLinkState::Undecided
            || !is_wanted(&device)
            || confirming::is_waiting(link, &device).await
        {
            continue;
        }

        let question = format!("Optional: {}", link_sentence(&label, &device));
        let note = if may_offer(context) && prompt::confirm(&question).await.unwrap_or(false) {
            match add(link, &label, device).await {
                Ok(_) => format!(
                    "Linked {label}. Copying starts when both devices have said yes; see \
                     `messaging device history list`."
                ),
                Err(fault) => format!("Warning: {label} was not linked: {}", fault.message),
            }
        } else {
            format!(
                "To exchange chats with {label}, run `messaging device history add {label}` here."
            )
        };
        context.print_note(&note);
    }
}

/// Waits until a device that `is_wanted` selects has joined, at most until `deadline`, and offers to link it.
pub(crate) async fn offer_when_joined(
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
