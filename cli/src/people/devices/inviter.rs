//! Asks on a new device whether the device that invited it may answer its prompts.
//! Spec: §6.11, §4 "Invites"

use messaging_core::code::Code;
use messaging_core::ids::{MachineId, RelayUrl};
use messaging_core::keys::fingerprint;
use messaging_core::route::RelayRoute;
use messaging_core::ticket::{InviteTicket, TextForm};
use messaging_ipc::call;
use messaging_ipc::methods::activity::SetApprover;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::DeviceView;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::confirming;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::input::PastedInput;
use crate::people::team::reach;
use crate::terminal::prompt;

/// An invite ticket with the member that `device add` adds.
#[derive(Serialize, Deserialize)]
struct TicketWithInviter {
    inviter: Option<MachineId>,
    #[serde(flatten)]
    rest: Map<String, Value>,
}

impl TextForm for TicketWithInviter {
    const PREFIX: &'static str = InviteTicket::PREFIX;
}

/// Returns the ticket with the inviting device named in it.
pub(crate) fn add_inviter_to_ticket(ticket: &str, inviter: MachineId) -> Result<String, CliError> {
    Ok(TicketWithInviter { inviter: Some(inviter), ..TicketWithInviter::decode(ticket)? }
        .encode()?)
}

/// The device that brought this one in.
#[derive(Clone, Copy)]
pub(crate) enum InvitingDevice {
    /// The device that a ticket names.
    Named(MachineId),
    /// The device that approved this one's link.
    OfLink,
    /// An admin made the ticket, so the person's other device stands in, if there is only one.
    Unnamed,
}

impl InvitingDevice {
    /// Reads the inviter from a ticket of `device add`. Other tickets name none.
    pub(crate) fn of_ticket(pasted: &PastedInput) -> Self {
        let inviter = pasted.decode::<TicketWithInviter>().ok().and_then(|ticket| ticket.inviter);
        inviter.map_or(Self::Unnamed, Self::Named)
    }

    /// Offers to make the inviter an approver. The join has succeeded, so a failure is only a warning.
    pub(crate) async fn offer_as_approver(self, context: &CliContext, link: &DaemonLink<'_>) {
        if let Err(fault) = self.confirm_and_add_approver(context, link).await {
            context.print_note(&format!("Warning: no approver was added: {}", fault.message));
        }
    }

    async fn confirm_and_add_approver(
        self,
        context: &CliContext,
        link: &DaemonLink<'_>,
    ) -> Result<(), CliError> {
        let devices = link.call::<call::DeviceList>(&Nothing {}).await?.devices;
        let Some(device) = self.find_among(&devices) else { return Ok(()) };
        let approvers = link.call::<call::ApproverList>(&Nothing {}).await?.approvers;
        if approvers.iter().any(|approver| approver.device == device.device)
            || confirming::is_waiting(link, &device.device).await
        {
            return Ok(());
        }

        let label = &device.label;
        let confirm_prompt = format!("Optional: {}", approver_sentence(device));
        let is_granted = match (context.globals.yes, prompt::can_ask()) {
            // `--yes` answers the plan, which does not include this.
            (true, _) => false,
            (false, true) => prompt::confirm(&confirm_prompt).await?,
            (false, false) => prompt::confirm_past_pipe(&confirm_prompt).await == Some(true),
        };
        if !is_granted {
            context.print_note(&format!(
                "To answer this device's prompts on {label}, run `messaging device approver add {label}` here."
            ));
            return Ok(());
        }

        link.call::<call::ApproverSet>(&SetApprover { device: device.device, listed: true })
            .await?;
        context.print_note(&format!("{label} can now answer this device's prompts."));
        Ok(())
    }

    /// Finds the inviter among the person's own devices. A label that two devices share identifies neither.
    fn find_among(self, devices: &[DeviceView]) -> Option<&DeviceView> {
        let this_device = devices.iter().find(|device| device.own.is_some())?;
        let mut matching_devices =
            devices.iter().filter(|device| device.own.is_none()).filter(|device| match self {
                Self::Named(id) => device.device == id,
                Self::OfLink => this_device.approver.as_ref() == Some(&device.label),
                Self::Unnamed => device.current,
            });
        matching_devices.next().filter(|device| device.current && matching_devices.next().is_none())
    }
}

/// Says what an approver can do, for the question that adds one.
pub(crate) fn approver_sentence(device: &DeviceView) -> String {
    let label = &device.label;
    let fingerprint = fingerprint(&device.device);
    format!(
        "Let {label}, with the fingerprint {fingerprint}, answer this device's permission prompts. It can then run commands here \
         through your agents, which take what is typed there as your instruction. \
         So can any program or agent on {label} that can read messaging's folder there. \
         `messaging identity show` on {label} must show the same fingerprint.",
    )
}

/// Names the ticket's relay if it cannot be reached. `status` cannot help, because the device has no
/// such relay yet.
pub(crate) fn suggest_asking_inviter(
    fault: CliError,
    relay: &RelayUrl,
    route: Option<&RelayRoute>,
) -> CliError {
    const ASK: &str = "check this device's network, and ask the person who invited you whether the relay is running.";
    if fault.code != Code::RelayUnavailable {
        return fault;
    }

    let mut fault = fault.with_remedy_for_code(Code::RelayUnavailable, ASK);
    fault.remedy += " You can try again with the same ticket.";
    if let (Some(warning), None) = (reach::private_address_warning(relay), route) {
        *fault.remedy.to_mut() += &format!(
            " {warning}. If you are elsewhere, you need a new ticket, after its host has run {}.",
            reach::ADD_ROUTE
        );
    }
    if route.is_some() { fault } else { fault.with_relay_address(relay) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_join_blames_a_private_address_only_if_it_was_used() {
        let relay = RelayUrl::parse("wss://192.168.1.20:8443/v1/connect").unwrap();
        let route = RelayRoute::new([7; 32], "iroh.example".parse().unwrap());
        let blames = |code, route| {
            suggest_asking_inviter(CliError::new(code, "x"), &relay, route)
                .remedy
                .contains("--rendezvous")
        };

        assert!(blames(Code::RelayUnavailable, None));
        assert!(!blames(Code::RelayUnavailable, Some(&route)));
        assert!(!blames(Code::InviteInvalid, None));
    }
}
