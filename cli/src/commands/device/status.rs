//! `messaging device status`.
//! Spec: §11

use messaging_actions::names::Names;
use messaging_ipc::latest::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{Binding, DeviceStatus, RealmKind, Via};

use crate::commands::approve::kind;
use crate::context::Context;
use crate::fault::Fault;
use crate::render::{Facts, Report, when};
use crate::screen::{Screen, Style};

/// Show this device's membership in its team or key directory
///
/// Examples:
///   messaging device status
///   messaging device status --json
///
/// See also: messaging identity show, messaging status
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Status {}

impl Status {
    pub(crate) async fn run(self, context: &Context) -> Result<Report, Fault> {
        let link = context.connect().await?;
        let device = link.call::<call::DeviceStatus>(&Nothing {}).await?;
        let names = Names::of(&link, &device.person).await;
        Ok(Report::of(&device, facts(&context.screen, &names, &device).render(&context.screen)))
    }
}

/// Returns the public facts about this device.
fn facts(screen: &Screen, names: &Names, device: &DeviceStatus) -> Facts {
    let mut facts = Facts::default();
    if let Some(alarm) = &device.alarm {
        facts.styled("Alarm", &alarm.reason, Style::Bad);
    }
    facts.add(
        "Realm",
        match device.kind {
            RealmKind::Roster => "a team",
            RealmKind::Directory => "a directory",
            RealmKind::None => "none yet",
        },
    );
    facts.maybe("Realm id", device.realm.as_ref());
    let (binding, style) = match device.binding {
        Binding::None if device.kind == RealmKind::Directory => ("not signed in", Style::Warn),
        Binding::None => ("not set up", Style::Warn),
        Binding::Bound => ("current", Style::Good),
        Binding::AttestDue => ("current, needs a new sign-in soon", Style::Warn),
        Binding::Removed => ("removed", Style::Bad),
        Binding::Replace => ("being replaced", Style::Warn),
    };
    facts.styled("Membership", binding, style);
    facts.maybe("Person", device.person.as_ref().map(|person| names.full(person)));
    facts.maybe("Label", device.label.as_ref());
    facts.maybe("Device", device.device.as_ref());
    facts.maybe("Kind", device.device_kind.map(kind));
    facts.maybe("Came", device.via.map(came));
    facts.maybe("Replaces", device.predecessor.as_ref());
    facts.maybe("Fingerprint", device.fingerprint.as_ref());
    facts.maybe("Epoch", device.head.as_ref().map(|head| when(screen, head.ts)));
    facts
}

/// Describes how a device joined its person's account.
const fn came(via: Via) -> &'static str {
    match via {
        Via::Host => "by its host",
        Via::Browser => "by a browser sign-in",
        Via::Link => "by another device",
    }
}
