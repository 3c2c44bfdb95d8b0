//! Suggests a device for an address whose label is wrong.
//! Spec: §11

use std::collections::BTreeSet;

use messaging_core::ids::{Address, Label, PersonId, SessionAddress};
use messaging_ipc::call;
use messaging_ipc::params::Nothing;

use super::own_person;
use crate::context::DaemonLink;
use crate::error::CliError;
use crate::input::typo::closest_match;
use crate::mail::mailbox;

const MAX_SUGGESTED_DEVICES: usize = 5;

/// Lists the labels of a person's known devices. It leaves out those that await confirmation, because somebody else may
/// have added them. An agent may not ask which those are, and gets no labels.
pub(super) async fn confirmed_labels(link: &DaemonLink<'_>, person: &PersonId) -> BTreeSet<Label> {
    let Ok(attention) = link.call::<call::AgentsAttention>(&Nothing {}).await else {
        return BTreeSet::new();
    };
    let devices: Vec<_> = if own_person(link).await.is_ok_and(|me| me == *person) {
        let own = link.call::<call::DeviceList>(&Nothing {}).await;
        let own = own.into_iter().flat_map(|own| own.devices);
        own.filter(|one| one.current).map(|one| (one.device, one.label)).collect()
    } else {
        let contacts = link.call::<call::ContactsList>(&Nothing {}).await;
        let entries = contacts.into_iter().flat_map(|contacts| contacts.entries);
        entries.filter(|one| one.person == *person).map(|one| (one.device, one.label)).collect()
    };

    let is_confirmed = |id| attention.unconfirmed.iter().all(|new| new.device != id);
    devices.into_iter().filter_map(|(id, label)| is_confirmed(id).then_some(label)).collect()
}

/// Says that none of a person's confirmed devices has the address's label, if that is so, and suggests what was `typed` with theirs.
pub(crate) async fn describe_unknown_label(
    link: &DaemonLink<'_>,
    address: &SessionAddress,
    typed: &str,
) -> Option<String> {
    let person = PersonId::parse(address.person()).ok()?;
    let labels = confirmed_labels(link, &person).await;
    let whose = if own_person(link).await.ok()? == person { "yours" } else { "theirs" };
    let names = || labels.iter().map(Label::as_str);
    let (agent, _) = typed.rsplit_once('@')?;
    (!labels.is_empty() && names().all(|label| label != address.label())).then(|| {
        let choices: Vec<_> =
            names().take(MAX_SUGGESTED_DEVICES).map(|label| format!("{agent}@{label}")).collect();
        format!(
            "No confirmed device of {whose} has the label {}. Try {}.",
            address.label(),
            choices.join(" or ")
        )
    })
}

/// Suggests `to` with the label that is one typo away, or else with each of its person's labels.
pub(crate) async fn suggest_label(
    link: &DaemonLink<'_>,
    fault: CliError,
    to: &Address,
) -> CliError {
    let labels = confirmed_labels(link, &to.person).await;
    let Some(typed) = to.label.as_ref().filter(|typed| !labels.contains(typed)) else {
        return fault;
    };

    let agent = if own_person(link).await.is_ok_and(|me| me == to.person) {
        match to.session.as_str() {
            mailbox::DEFAULT => "me".to_owned(),
            name => format!("me/{name}"),
        }
    } else {
        let person = link.fetch_display_names(&to.person).await.typeable_name(&to.person);
        format!("{person}/{}", to.session)
    };
    let names = || labels.iter().map(Label::as_str);
    let meant = closest_match(typed.as_str(), names());
    let choices = names().filter(|label| meant.is_none_or(|meant| meant == *label));
    fault.with_suggestions(
        choices.take(MAX_SUGGESTED_DEVICES).map(|label| format!("{agent}@{label}")),
    )
}

/// Suggests `me@LABEL`, if `typed` is the label of one of the person's own devices.
pub(crate) async fn suggest_own_device(
    link: &DaemonLink<'_>,
    fault: CliError,
    typed: &str,
) -> CliError {
    let Ok(me) = own_person(link).await else { return fault };
    let labels = confirmed_labels(link, &me).await;
    let meant = labels.iter().filter(|label| label.as_str() == typed);
    fault.with_suggestions(meant.map(|label| format!("me@{label}")))
}
