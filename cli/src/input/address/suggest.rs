//! Adds the mistyped name to an error, and suggests the person or agent that was probably meant.
//! Spec: §11

use messaging_core::code::Code;
use messaging_core::ids::PersonId;
use messaging_core::input;
use messaging_ipc::call::{self, Call};
use messaging_ipc::params::Nothing;

use super::labels::suggest_own_device;
use super::person::find_person;
use super::{CliRecipient, own_person};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::input::typo::closest_match;

const MAX_SUGGESTED_AGENTS: usize = 3;

/// Calls a method. If that fails because one of `persons` is not in the team, the error names them.
pub(crate) async fn call_about_persons<C: Call>(
    link: &DaemonLink<'_>,
    params: &C::Params,
    persons: impl IntoIterator<Item = &PersonId>,
) -> Result<C::Result, CliError> {
    let mut fault = match link.call::<C>(params).await {
        Err(fault) if fault.code == Code::NotFound => fault,
        result => return result,
    };
    for person in persons {
        fault = suggest_teammate(link, fault, person.as_str()).await;
    }
    Err(fault)
}

/// Says that the team has no member called `typed`, if so, and suggests a similar name.
pub(crate) async fn suggest_teammate(
    link: &DaemonLink<'_>,
    fault: CliError,
    typed: &str,
) -> CliError {
    let Ok(team) = link.call::<call::TeamList>(&Nothing {}).await else { return fault };
    let member_names = || team.members.iter().map(|member| member.person.as_str());
    if typed == "me" || member_names().any(|member| member == typed) {
        return fault;
    }

    let message = format!("unknown person \"{typed}\"").into();
    CliError { message, ..fault }
        .with_remedy(
            "check the name with `messaging team list`, or an agent's with `messaging agents`.",
        )
        .with_suggestions(closest_match(typed, member_names()))
}

/// Suggests the agents that are called `typed`, or else those whose name is one typo away.
pub(crate) async fn suggest_agent(link: &DaemonLink<'_>, fault: CliError, typed: &str) -> CliError {
    let Ok(contacts) = link.call::<call::ContactsList>(&Nothing {}).await else { return fault };
    let names = || contacts.entries.iter().map(|entry| entry.agent.as_str());
    let meant = names().find(|name| *name == typed).or_else(|| closest_match(typed, names()));
    let Some(meant) = meant else { return fault };

    let me = own_person(link).await.ok();
    let namesakes = contacts.entries.iter().filter(|entry| entry.agent.as_str() == meant);
    let mut addresses = Vec::new();
    for entry in namesakes.take(MAX_SUGGESTED_AGENTS) {
        let person = if me.as_ref() == Some(&entry.person) {
            "me".to_owned()
        } else {
            link.fetch_display_names(&entry.person).await.typeable_name(&entry.person)
        };
        addresses.push(format!("{person}/{meant}"));
    }
    addresses.dedup();
    fault.with_suggestions(addresses)
}

/// Returns the error for a question or a task whose valid address, `typed`, names no agent.
pub(crate) async fn agent_required_error(
    context: &CliContext,
    what: &str,
    typed: &str,
) -> CliError {
    let typed = input::address(typed);
    let fault = CliError::usage(
        format!("{what} needs an agent, and none of yours has connected as \"{typed}\""),
        "if it is still starting, answer any prompt in its window and try again. Write a colleague's agent as PERSON/AGENT; see `messaging contact list`.",
    );
    let Ok(link) = context.connect().await else { return fault };

    if let Ok(recipient) = CliRecipient::parse(&typed)
        && let Ok(person) = find_person(&link, recipient).await
        && own_person(&link).await.is_ok_and(|me| me != person)
    {
        return CliError::usage(
            format!("{what} needs an agent, and \"{typed}\" is a person"),
            format!(
                "ask them with `messaging ask {typed} TEXT`. `messaging contact list {typed}` lists their agents."
            ),
        );
    }

    let entries = link
        .call::<call::ContactsList>(&Nothing {})
        .await
        .map(|contacts| contacts.entries)
        .unwrap_or_default();
    let names = link.fetch_display_names(&entries).await;
    let persons: Vec<_> = entries.iter().map(|entry| names.typeable_name(&entry.person)).collect();
    let fault = fault.with_suggestions(closest_match(&typed, persons.iter().map(String::as_str)));
    let fault = suggest_agent(&link, fault, &typed).await;
    suggest_own_device(&link, fault, &typed).await
}
