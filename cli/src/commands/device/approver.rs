//! `messaging device approver`.
//! Spec: §6.11

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::keys::fingerprint;
use messaging_ipc::call;
use messaging_ipc::methods::activity::SetApprover;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::DeviceView;

use super::remove::{DeviceIdOrLabel, find};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::help::complete;
use crate::people::devices::inviter::approver_sentence;
use crate::terminal::render::{CliOutput, OutputTable, TableCell};

/// Choose which of your other devices may answer this device's permission prompts
///
/// Run these commands on the device where the agents work.
///
/// Examples:
///   messaging device approver add laptop
///   messaging device approver list
///
/// See also: messaging request list, messaging away
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum DeviceApproverCommand {
    /// Let another of your devices answer this device's permission prompts
    ///
    /// That device can then allow any command that an agent asks for here, and what you type there counts as your own
    /// instruction. Compare the fingerprint with `messaging identity show` on that device.
    ///
    /// Examples:
    ///   messaging device approver add laptop
    ///   messaging device approver add laptop --yes
    ///
    /// See also: messaging device list, messaging device approver remove
    #[command(verbatim_doc_comment)]
    Add(OtherDeviceArgs),
    /// List the devices that may answer this device's permission prompts
    ///
    /// Examples:
    ///   messaging device approver list
    ///   messaging device approver list --json
    ///
    /// See also: messaging device approver add
    #[command(alias = "ls", verbatim_doc_comment)]
    List,
    /// Stop a device from answering this device's permission prompts
    ///
    /// Examples:
    ///   messaging device approver remove laptop
    ///   messaging device approver rm tablet
    ///
    /// See also: messaging device approver list
    #[command(alias = "rm", verbatim_doc_comment)]
    Remove(OtherDeviceArgs),
}

#[derive(Debug, clap::Args)]
pub(crate) struct OtherDeviceArgs {
    /// Device label or id, from `messaging device list`
    #[arg(value_name = "DEVICE", allow_hyphen_values = true, add = ArgValueCompleter::new(complete::devices))]
    device: DeviceIdOrLabel,
}

impl DeviceApproverCommand {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        match self {
            Self::Add(which) => add(context, &link, &which.find_device(&link).await?).await,
            Self::List => list(context, &link).await,
            Self::Remove(which) => remove(&link, &which.find_device(&link).await?).await,
        }
    }
}

impl OtherDeviceArgs {
    pub(super) async fn find_device(&self, link: &DaemonLink<'_>) -> Result<DeviceView, CliError> {
        let mut devices = link.call::<call::DeviceList>(&Nothing {}).await?.devices;
        devices.retain(|device| device.current);
        let device = find(devices, Some(&self.device))?;
        if device.own.is_some() {
            return Err(CliError::new(Code::InvalidRequest, "that is this device")
                .with_remedy("name your other device; `messaging device list` shows it."));
        }
        Ok(device)
    }
}

async fn add(
    context: &CliContext,
    link: &DaemonLink<'_>,
    device: &DeviceView,
) -> Result<CliOutput, CliError> {
    let label = &device.label;
    let fingerprint = fingerprint(&device.device);
    if !context.confirm(&approver_sentence(device)).await? {
        return Ok(CliOutput::declined());
    }
    let params = SetApprover { device: device.device, listed: true };
    let approver_list = link.call::<call::ApproverSet>(&params).await?;
    let is_supported = approver_list
        .approvers
        .iter()
        .any(|approver| approver.device == device.device && approver.supported);
    let next_step_hint = if is_supported {
        format!("Next: answer prompts on {label}, in `messaging ui` or with `messaging request`.")
    } else {
        format!("Next: start the daemon on {label}. It gets no prompt before.")
    };
    Ok(CliOutput::of(
        &approver_list,
        format!("{label} ({fingerprint}) is now an approver of this device\n"),
    )
    .with_note(next_step_hint))
}

async fn remove(link: &DaemonLink<'_>, device: &DeviceView) -> Result<CliOutput, CliError> {
    let previous_approvers = link.call::<call::ApproverList>(&Nothing {}).await?.approvers;
    let was_listed = previous_approvers.iter().any(|approver| approver.device == device.device);
    let change_phrase = if was_listed { "is no longer" } else { "was not" };
    let params = SetApprover { device: device.device, listed: false };
    let approver_list = link.call::<call::ApproverSet>(&params).await?;
    Ok(CliOutput::of(
        &approver_list,
        format!("{} {change_phrase} an approver of this device\n", device.label),
    ))
}

async fn list(context: &CliContext, link: &DaemonLink<'_>) -> Result<CliOutput, CliError> {
    let approver_list = link.call::<call::ApproverList>(&Nothing {}).await?;
    let empty_message = "No other device may answer this device's prompts.";
    let mut table = OutputTable::new(&["LABEL", "STATE", "FINGERPRINT"], empty_message);
    for approver in &approver_list.approvers {
        let state = match (approver.online, approver.supported) {
            (false, _) => "offline",
            (true, false) => "needs an upgrade",
            (true, true) => "online",
        };
        table.add_row([
            TableCell::new(approver.label.as_str()),
            TableCell::new(state),
            TableCell::id(fingerprint(&approver.device)),
        ]);
    }
    Ok(CliOutput::of(&approver_list, table.render(&context.screen)))
}
