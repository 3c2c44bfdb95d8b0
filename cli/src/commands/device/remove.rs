//! `messaging device remove`.
//! Spec: §11, §15.9

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::ids::{Label, MachineId};
use messaging_ipc::call;
use messaging_ipc::methods::device::{Login, LoginRemove, OwnKind, Remove as Params, RemoveReason};
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{DeviceView, RealmKind};

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::help::complete;
use crate::people::account::sign_in::{POLL_TIMEOUT, wait_for_sign_in};
use crate::terminal::render::{CliOutput, date};

/// Remove a device from your account
///
/// The device receives no more messages, and can never rejoin with the same keys. Data already on the device is not
/// erased. Removing another device requires a sign-in, so that a person who finds this one unlocked cannot lock you
/// out.
///
/// Examples:
///   messaging device remove old-laptop
///   messaging device remove phone --lost
///   messaging device remove --self
///
/// See also: messaging device list, messaging replace, messaging team remove
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DeviceRemoveArgs {
    /// Device label or id, from `messaging device list`
    #[arg(value_name = "DEVICE", allow_hyphen_values = true, required_unless_present = "own",
        add = ArgValueCompleter::new(complete::devices))]
    device: Option<DeviceIdOrLabel>,
    /// Report the device as lost or stolen to your other devices and your contacts
    #[arg(long, conflicts_with = "own")]
    lost: bool,
    /// Remove this device
    #[arg(long = "self", conflicts_with = "device")]
    own: bool,
}

/// A device given by id or by label.
#[derive(Clone, Debug)]
pub(super) enum DeviceIdOrLabel {
    Id(MachineId),
    Label(Label),
}

impl std::str::FromStr for DeviceIdOrLabel {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = messaging_core::input::value(text);
        let text = text.strip_prefix("me@").unwrap_or(text);
        // An id is longer than a label can be.
        MachineId::parse(text)
            .map(Self::Id)
            .or_else(|_| crate::input::name(text).map(Self::Label))
            .map_err(|_| "a device's label or id, as `messaging device list` shows them")
    }
}

impl DeviceRemoveArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect_for(POLL_TIMEOUT).await?;
        let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
        if status.realm.kind == RealmKind::Roster {
            return Err(CliError::new(
                Code::InvalidState,
                "in a team, an admin removes devices with another command",
            )
            .with_remedy(
                "run `messaging team remove PERSON@DEVICE`, or `messaging team leave` for this \
                 device.",
            ));
        }
        let devices = link.call::<call::DeviceList>(&Nothing {}).await?.devices;
        let current_devices = devices.into_iter().filter(|device| device.current).collect();
        let device = find(current_devices, self.device.as_ref())?;
        match (device.own.is_some(), self.own) {
            (true, false) => Err(CliError::usage(
                "that is this device",
                "run `messaging device remove --self` to remove this device.",
            )),
            (true, true) => remove_this_device(context, &link, &device).await,
            (false, _) => remove_other_device(context, &link, &device, self.lost).await,
        }
    }
}

/// Finds the named device, or this device if no name is given.
pub(super) fn find(
    current: Vec<DeviceView>,
    named: Option<&DeviceIdOrLabel>,
) -> Result<DeviceView, CliError> {
    let is_match = |device: &DeviceView| match named {
        None => device.own.is_some(),
        Some(DeviceIdOrLabel::Id(id)) => device.device == *id,
        Some(DeviceIdOrLabel::Label(label)) => device.label == *label,
    };
    let mut matching_devices: Vec<DeviceView> = current.into_iter().filter(is_match).collect();
    // If several devices share the label, exclude this one, which can be removed only with --self.
    if matching_devices.len() > 1 {
        matching_devices.retain(|device| device.own.is_none());
    }
    match (matching_devices.pop(), matching_devices.len()) {
        (Some(device), 0) => Ok(device),
        (None, _) => {
            Err(CliError::new(Code::NotFound, "none of your active devices has that label or id")
                .with_remedy("check `messaging device list`."))
        }
        // A person's devices may share a label.
        (Some(last), _) => {
            matching_devices.push(last);
            let ids: Vec<String> =
                matching_devices.iter().map(|device| device.device.to_string()).collect();
            let message = format!("{} of your devices have that label", ids.len());
            Err(CliError::new(Code::AmbiguousAddress, message)
                .with_remedy(format!("use a device id: {}.", ids.join(", "))))
        }
    }
}

async fn remove_this_device(
    context: &CliContext,
    link: &DaemonLink<'_>,
    device: &DeviceView,
) -> Result<CliOutput, CliError> {
    let confirm_prompt = format!(
        "Remove this device, {}, from your account. It will no longer send or receive messages, \
         and cannot rejoin.",
        device.label
    );
    if !context.confirm(&confirm_prompt).await? {
        return Ok(CliOutput::declined());
    }
    let params = Params { device: device.device, reason: None, token: None };
    let remove_result = link.call::<call::DeviceRemove>(&params).await?;
    Ok(CliOutput::of(&remove_result, "removed this device\n").with_note(
        "Existing messages can still be read here. Next: to use this computer again, run \
         `messaging login` with another folder (--home).",
    ))
}

async fn remove_other_device(
    context: &CliContext,
    link: &DaemonLink<'_>,
    device: &DeviceView,
    lost: bool,
) -> Result<CliOutput, CliError> {
    let reason = if lost { RemoveReason::Lost } else { RemoveReason::Removed };
    let params = Params { device: device.device, reason: Some(reason), token: None };
    let removal_preview = link.call::<call::DeviceRemovePreview>(&params).await?;
    let added_date_suffix =
        removal_preview.since.map(|at| format!(", added {}", date(at))).unwrap_or_default();
    let confirm_prompt = format!(
        "Remove {}{added_date_suffix}, from your account{}. It will no longer receive messages, \
         and cannot rejoin. You will be asked to sign in.",
        removal_preview.label,
        if lost { " as lost" } else { "" },
    );
    if !context.confirm(&confirm_prompt).await? {
        return Ok(CliOutput::declined());
    }
    let removal = Some(LoginRemove { device: device.device, reason });
    let login = Login { label: None, kind: OwnKind::default(), remove: removal };
    let login_start = link.call::<call::DeviceLogin>(&login).await.map_err(|fault| {
        fault.with_remedy_for_code(
            Code::Forbidden,
            "run this on a device that signed in through a browser: a linked device can remove \
             only itself.",
        )
    })?;
    let login_state = wait_for_sign_in(context, link, &login_start).await?;
    Ok(CliOutput::of(&login_state, format!("removed {}\n", removal_preview.label)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const DESK: &str = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";
    const PHONE: &str = "2qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURoI";

    fn device(id: &str, label: &str, own: bool) -> DeviceView {
        let mut device =
            json!({"device": id, "label": label, "vouch": "jelly", "current": true, "since": 1});
        if own {
            device["self"] = json!(true);
        }
        serde_json::from_value(device).unwrap()
    }

    #[test]
    fn a_device_is_named_by_its_label_or_its_id() {
        let current = || vec![device(DESK, "desk", true), device(PHONE, "phone", false)];
        let named = |text: &str| find(current(), Some(&text.parse().unwrap()));
        for text in ["phone", PHONE] {
            assert_eq!(named(text).unwrap().device.to_string(), PHONE);
        }
        assert_eq!(find(current(), None).unwrap().label.as_str(), "desk");
        assert_eq!(named("tablet").unwrap_err().code, Code::NotFound);
        assert!("my phone".parse::<DeviceIdOrLabel>().is_err());
    }

    #[test]
    fn label_shared_with_this_device_resolves_to_the_other_device() {
        let current = vec![device(DESK, "desk", true), device(PHONE, "desk", false)];
        assert_eq!(
            find(current, Some(&"desk".parse().unwrap())).unwrap().device.to_string(),
            PHONE
        );
    }

    #[test]
    fn label_shared_by_two_devices_is_ambiguous() {
        let current = vec![device(DESK, "desk", false), device(PHONE, "desk", false)];
        let fault = find(current, Some(&"desk".parse().unwrap())).unwrap_err();
        assert_eq!(fault.code, Code::AmbiguousAddress);
        assert!(fault.remedy.contains(DESK) && fault.remedy.contains(PHONE), "{}", fault.remedy);
    }
}
