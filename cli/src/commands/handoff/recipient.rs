//! Resolves the recipient of a handoff: a colleague, or one of the person's other devices.
//! Spec: §11 "Handoffs"

use messaging_core::code::Code;
use messaging_core::ids::{Address, Label};
use messaging_core::peer_text::one_line;
use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::Target;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::input::address::person::{find_person, mailbox_of};
use crate::input::address::{CliRecipient, own_person};

pub(super) struct HandoffRecipient {
    pub(super) target: Target,
    /// Its name on a screen.
    pub(super) name: String,
    pub(super) is_own_person: bool,
    pub(super) is_own_confirmed_device: bool,
}

impl HandoffRecipient {
    pub(super) async fn find(context: &CliContext, typed: &str) -> Result<Self, CliError> {
        let link = context.connect().await?;
        let own = own_person(&link).await?;
        let typed = messaging_core::input::address(typed);
        let label = match typed.split_once('@') {
            Some((person, label)) if person == "me" || person == own.as_str() => Some(label),
            _ => {
                let Some(recipient) =
                    CliRecipient::parse(&typed).ok().filter(CliRecipient::is_person)
                else {
                    return Err(CliError::usage(
                        format!("\"{}\" is not a person", one_line(&typed, 40)),
                        "name a colleague, as in bob, or your own device, as in me@server.",
                    ));
                };
                let person = find_person(&link, recipient).await?;
                if person != own {
                    return Ok(Self {
                        name: link.fetch_name(&person).await,
                        target: Target::Agent(mailbox_of(person)?),
                        is_own_person: false,
                        is_own_confirmed_device: false,
                    });
                }
                None
            }
        };

        let (label, is_own_confirmed_device) = if context.caller().is_agent() {
            // An agent cannot list the devices. The daemon holds its mail for an unconfirmed one.
            let unnamed = CliError::usage("no device is named", "write me@DEVICE.");
            (label.and_then(|label| Label::parse(label).ok()).ok_or(unnamed)?, false)
        } else {
            find_own_device(&link, label).await?
        };
        Ok(Self {
            name: format!("me@{label}"),
            target: Target::Agent(Address { label: Some(label), ..mailbox_of(own)? }),
            is_own_person: true,
            is_own_confirmed_device,
        })
    }
}

/// Returns the device with this label, or else the only other one, and whether the person has confirmed it.
async fn find_own_device(
    link: &DaemonLink<'_>,
    typed: Option<&str>,
) -> Result<(Label, bool), CliError> {
    let mut devices = link.call::<call::DeviceList>(&Nothing {}).await?.devices;
    devices.retain(|device| device.current && device.own.is_none());
    let choices: Vec<_> = devices.iter().map(|device| format!("me@{}", device.label)).collect();
    devices.retain(|device| typed.is_none_or(|label| label == device.label.as_str()));

    let [device] = &devices[..] else {
        let why = match typed {
            Some(label) => format!("you have no other device called \"{}\"", one_line(label, 40)),
            None if choices.is_empty() => "you have no other device".to_owned(),
            None => "you have several other devices".to_owned(),
        };
        let remedy = if choices.is_empty() {
            "add one with `messaging device add`.".to_owned()
        } else {
            format!("write {}.", choices.join(" or "))
        };
        return Err(CliError::new(Code::NotFound, why).with_remedy(remedy));
    };
    let unconfirmed = link.call::<call::AgentsAttention>(&Nothing {}).await?.unconfirmed;
    Ok((device.label.clone(), unconfirmed.iter().all(|new| new.device != device.device)))
}
