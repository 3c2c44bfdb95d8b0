//! Reads and describes what a person allows others to do.
//! Spec: §6.9 "Enforcement"

use messaging_core::time::Ms;
use messaging_ipc::call;
use messaging_ipc::methods::agent_list::AgentList;
use messaging_ipc::methods::consent::{ListGrants, SetGrant, Subject};
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{Ask, GrantView};

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::input::address::suggest::call_about_persons;

/// Describes how requests to a person's agents are handled. Waking an idle agent also needs trust.
pub(crate) const fn describe_request_policy(ask: Ask, is_terminal: bool) -> &'static str {
    match ask {
        Ask::Open if is_terminal => "are delivered",
        // Scripts know the released words.
        Ask::Open => "run without approval",
        Ask::Request => "need their approval",
        Ask::No => "refused",
    }
}

/// Returns the lists of one subject or of all.
pub(crate) async fn fetch_lists(
    link: &DaemonLink<'_>,
    subject: Option<&Subject>,
) -> Result<Vec<AgentList>, CliError> {
    let mut lists = link.call::<call::GrantAgentsList>(&Nothing {}).await?.lists;
    lists
        .retain(|list| subject.is_none_or(|subject| subject.person.as_ref() == Some(&list.person)));
    Ok(lists)
}

/// Returns a grant that would leave the subject's levels as they are.
pub(crate) async fn fetch_grant(
    context: &CliContext,
    link: &DaemonLink<'_>,
    subject: Subject,
) -> Result<SetGrant, CliError> {
    let list_params = ListGrants { subject: Some(subject.clone()) };
    let current_grant = call_about_persons::<call::GrantList>(link, &list_params, &subject.person)
        .await?
        .grants
        .into_iter()
        .next();
    Ok(copy_current_levels(subject, current_grant.as_ref(), context.screen.now))
}

/// Copies the current grant's levels into a new grant. Omits expired trust, and levels that this
/// kind of grant does not have.
pub(crate) fn copy_current_levels(
    subject: Subject,
    current: Option<&GrantView>,
    now: Ms,
) -> SetGrant {
    SetGrant {
        subject,
        chat: current.and_then(|grant| grant.chat),
        agent_mail: current.and_then(|grant| grant.agent_mail),
        ask: current.and_then(|grant| grant.ask),
        trusted_until: current.and_then(|grant| grant.trusted_until).filter(|until| *until > now),
        trust: None,
        discoverable: current.and_then(|grant| grant.discoverable),
    }
}
