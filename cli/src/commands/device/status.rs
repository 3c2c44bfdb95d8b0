//! `messaging device status`.
//! Spec: §11

use messaging_actions::names::DisplayNames;
use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{Binding, DeviceStatus, RealmKind, Via};

use crate::context::CliContext;
use crate::error::CliError;
use crate::people::devices::device_kind_name;
use crate::terminal::render::{CliOutput, KeyValueList, format_past_time};
use crate::terminal::screen::{OutputSettings, TextStyle};

/// Show this device's membership in its team or key directory
///
/// Examples:
///   messaging device status
///   messaging device status --json
///
/// See also: messaging identity show, messaging status
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DeviceStatusArgs {}

impl DeviceStatusArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let device = link.call::<call::DeviceStatus>(&Nothing {}).await?;
        let names = DisplayNames::of(&link, &device.person).await;
        Ok(CliOutput::of(
            &device,
            describe_device(&context.screen, &names, &device).render(&context.screen),
        ))
    }
}

/// Returns the public facts about this device.
fn describe_device(
    screen: &OutputSettings,
    names: &DisplayNames,
    device: &DeviceStatus,
) -> KeyValueList {
    let mut facts = KeyValueList::default();
    if let Some(alarm) = &device.alarm {
        facts.add_styled("Alarm", &alarm.reason, TextStyle::Bad);
    }
    facts.add(
        "Realm",
        match device.kind {
            RealmKind::Roster => "a team",
            RealmKind::Directory => "a directory",
            RealmKind::None => "none yet",
        },
    );
    facts.add_optional("Realm id", device.realm.as_ref());
    let (binding, style) = match device.binding {
        Binding::None if device.kind == RealmKind::Directory => ("not signed in", TextStyle::Warn),
        Binding::None => ("not set up", TextStyle::Warn),
        Binding::Bound => ("current", TextStyle::Good),
        Binding::AttestDue => ("current, needs a new sign-in soon", TextStyle::Warn),
        Binding::Removed => ("removed", TextStyle::Bad),
        Binding::Replace => ("being replaced", TextStyle::Warn),
    };
    facts.add_styled("Membership", binding, style);
    facts.add_optional("Person", device.person.as_ref().map(|person| names.full_name(person)));
    facts.add_optional("Label", device.label.as_ref());
    facts.add_optional("Device", device.device.as_ref());
    facts.add_optional("Kind", device.device_kind.map(device_kind_name));
    facts.add_optional("Came", device.via.map(describe_join_method));
    facts.add_optional("Replaces", device.predecessor.as_ref());
    facts.add_optional("Fingerprint", device.fingerprint.as_ref());
    facts.add_optional("Epoch", device.head.as_ref().map(|head| format_past_time(screen, head.ts)));
    facts
}

/// Describes how a device joined its person's account.
const fn describe_join_method(via: Via) -> &'static str {
    match via {
        Via::Host => "by its host",
        Via::Browser => "by a browser sign-in",
        Via::Link => "by another device",
    }
}
