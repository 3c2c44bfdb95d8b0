//! Asks whether a new device belongs to the person whose name it has.
//! Spec: §4 "Confirmed devices"

use messaging_core::code::Code;
use messaging_core::ids::MachineId;
use messaging_core::keys::fingerprint;
use messaging_ipc::call;
use messaging_ipc::methods::activity::UnconfirmedDevice;
use messaging_ipc::methods::device::ConfirmDevice;
use messaging_ipc::params::Nothing;
use serde_json::json;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::terminal::prompt;
use crate::terminal::render::CliOutput;

/// A device's fingerprint, as the twelve digits that a person typed or pasted.
#[derive(Clone, Debug)]
pub(crate) struct Fingerprint(String);

impl std::str::FromStr for Fingerprint {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let digits: String = text.chars().filter(|c| *c != '-' && !c.is_whitespace()).collect();
        if digits.len() == 12 && digits.chars().all(|c| c.is_ascii_hexdigit()) {
            Ok(Self(digits.to_ascii_lowercase()))
        } else {
            Err(
                "a fingerprint looks like 3f2a-91c0-77de; `messaging identity show` prints it on that device",
            )
        }
    }
}

impl Fingerprint {
    pub(crate) fn is_of(&self, device: &MachineId) -> bool {
        fingerprint(device).replace('-', "") == self.0
    }

    /// Finds the waiting device that has this fingerprint. One that two devices share identifies neither.
    pub(crate) fn find<'d>(
        &self,
        waiting: &'d [UnconfirmedDevice],
    ) -> Option<&'d UnconfirmedDevice> {
        let mut found = waiting.iter().filter(|new| self.is_of(&new.device));
        let first = found.next();
        if found.next().is_none() { first } else { None }
    }
}

pub(crate) async fn waiting(link: &DaemonLink<'_>) -> Result<Vec<UnconfirmedDevice>, CliError> {
    Ok(link.call::<call::AgentsAttention>(&Nothing {}).await?.unconfirmed)
}

/// Whether a device cannot be offered further rights yet.
pub(crate) async fn is_waiting(link: &DaemonLink<'_>, device: &MachineId) -> bool {
    waiting(link).await.is_ok_and(|waiting| waiting.iter().any(|new| new.device == *device))
}

pub(crate) fn name(new: &UnconfirmedDevice) -> String {
    format!("{}@{}", new.person, new.label)
}

/// Says what a yes does, for the question.
pub(crate) fn sentence(new: &UnconfirmedDevice) -> String {
    let UnconfirmedDevice { person, label, .. } = new;
    let fingerprint = fingerprint(&new.device);
    if new.has_own_name {
        format!(
            "The device {label} has your name, but you did not invite it. Confirm it only if it is yours, and \
             `messaging identity show` prints the fingerprint {fingerprint} there. It can then instruct your agents \
             and change your permissions."
        )
    } else {
        format!(
            "The device {label} has the name {person}, but none of their devices invited it. Confirm it only if \
             {person} tells you that its fingerprint is {fingerprint}. It then has the same rights as their other devices."
        )
    }
}

pub(crate) async fn confirm(
    link: &DaemonLink<'_>,
    new: &UnconfirmedDevice,
) -> Result<(), CliError> {
    link.call::<call::DeviceConfirm>(&ConfirmDevice { device: new.device }).await.map(drop)
}

/// Confirms each of these devices for which the person says yes.
pub(crate) async fn ask_about_each(
    context: &CliContext,
    link: &DaemonLink<'_>,
    waiting: &[UnconfirmedDevice],
) -> Result<CliOutput, CliError> {
    let mut confirmed = Vec::new();
    for new in waiting {
        if context.confirm(&sentence(new)).await? {
            confirm(link, new).await?;
            confirmed.push(new);
        } else {
            let name = name(new);
            context.print_note(&format!("If {name} should not be in the team, an admin can run `messaging team remove {name}`."));
        }
    }

    if confirmed.is_empty() {
        return Ok(CliOutput::declined());
    }
    let text: Vec<_> = confirmed.iter().map(|new| format!("confirmed {}\n", name(new))).collect();
    Ok(CliOutput::new(json!({"confirmed": confirmed}), text.concat()))
}

// A doc comment would replace the command's help.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct ConfirmDevicesArgs {
    /// Confirm that the team's device with this fingerprint is yours; repeatable
    #[arg(long = "confirm", value_name = "FINGERPRINT")]
    fingerprints: Vec<Fingerprint>,
}

impl ConfirmDevicesArgs {
    /// Settles the devices that had the person's name before this one joined. `--yes` confirms none of them.
    ///
    /// Errors: `not_found` for a fingerprint that none of them has.
    pub(crate) async fn settle(
        &self,
        context: &CliContext,
        link: &DaemonLink<'_>,
    ) -> Result<(), CliError> {
        let devices = link.call::<call::DeviceList>(&Nothing {}).await?.devices;
        if devices.len() <= 1 && self.fingerprints.is_empty() {
            return Ok(());
        }

        for given in &self.fingerprints {
            if let Some(new) = given.find(&waiting(link).await?) {
                confirm(link, new).await?;
            } else if !devices.iter().any(|own| given.is_of(&own.device)) {
                let why = "you have joined, but no device with your name has the fingerprint given to --confirm";
                return Err(CliError::new(Code::NotFound, why)
                    .with_remedy("run `messaging device confirm`."));
            }
        }

        for new in waiting(link).await?.iter().filter(|new| new.has_own_name) {
            let is_own = match (context.globals.yes, prompt::can_ask()) {
                (true, _) => false,
                (false, true) => prompt::confirm(&sentence(new)).await?,
                (false, false) => prompt::confirm_past_pipe(&sentence(new)).await == Some(true),
            };
            let label = &new.label;
            context.print_note(&if is_own {
                confirm(link, new).await?;
                format!("Confirmed {label}. Now run `messaging device confirm` there too, for this device.")
            } else {
                format!(
                    "The device {label} has your name too, and counts as a colleague. If it is yours, run \
                     `messaging device confirm` on both."
                )
            });
        }
        Ok(())
    }
}
