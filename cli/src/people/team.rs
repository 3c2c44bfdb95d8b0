//! Lists a team's members, and checks the names of people and devices.
//! Spec: §11

pub(crate) mod host_wait;
pub(crate) mod hosted_relay;
pub(crate) mod invitee;
pub(crate) mod membership;
pub(crate) mod only_person;
pub(crate) mod reach;
pub(crate) mod relay;
pub(crate) mod token;

use messaging_core::ids::{Label, RosterPerson};
use messaging_ipc::call;
use messaging_ipc::methods::team;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::Member;

use crate::context::DaemonLink;
use crate::error::CliError;

pub(crate) const fn role_name(role: messaging_core::roster::Role) -> &'static str {
    match role {
        messaging_core::roster::Role::Admin => "admin",
        messaging_core::roster::Role::Member => "member",
    }
}

/// Returns the given device label, or derives one from the host name.
pub(crate) fn label_or_default(given: Option<Label>) -> Result<Label, CliError> {
    match given {
        Some(label) => Ok(label),
        None => Ok(label_from_hostname(&messaging_runtime::process::host_name())?),
    }
}

/// Rejects the name `me`, which is unreachable because in an address it means the sender.
pub(crate) fn check_name(person: &RosterPerson) -> Result<(), CliError> {
    if person.as_str() == "me" {
        return Err(CliError::usage(
            "the name `me` is reserved: in an address, it means the sender",
            "choose another name.",
        ));
    }
    Ok(())
}

/// Converts the first part of a host name to a label with [`slugify`]. Returns `machine` if nothing is
/// left.
fn label_from_hostname(host: &str) -> Result<Label, messaging_core::code::Failure> {
    match slugify(host.split('.').next().unwrap_or_default()).as_str() {
        "" => Label::parse("machine"),
        label => Label::parse(label),
    }
}

/// Converts text to at most 32 lowercase letters, digits and inner dashes. Every other character
/// becomes a dash.
pub(crate) fn slugify(text: &str) -> String {
    let dashed_text: String = text
        .to_lowercase()
        .chars()
        .map(|c| if c.is_ascii_lowercase() || c.is_ascii_digit() { c } else { '-' })
        .collect();
    let truncated_slug: String = dashed_text.trim_matches('-').chars().take(32).collect();
    truncated_slug.trim_end_matches('-').to_owned()
}

/// Formats a member's name in the form that the `team` commands parse.
pub(crate) fn member_name(member: &Member) -> String {
    format!("{}@{}", member.person, member.label)
}

pub(crate) async fn list(link: &DaemonLink<'_>) -> Result<team::TeamView, CliError> {
    link.call::<call::TeamList>(&Nothing {}).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_name_becomes_a_label() {
        for (host, label) in [
            ("Laptop.local", "laptop"),
            ("Ada's MacBook Pro", "ada-s-macbook-pro"),
            ("--x--", "x"),
            ("", "machine"),
            ("...", "machine"),
            ("ünï", "n"),
            (&"a".repeat(40), &"a".repeat(32)),
        ] {
            assert_eq!(label_from_hostname(host).unwrap().as_str(), label);
        }
    }

    #[test]
    fn person_name_me_is_reserved() {
        assert!(check_name(&RosterPerson::parse("me").unwrap()).is_err());
        assert!(check_name(&RosterPerson::parse("meg").unwrap()).is_ok());
    }
}
