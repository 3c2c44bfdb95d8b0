//! Explains a send that failed because its recipient is unknown.

use messaging_core::code::Code;
use messaging_core::ids::ChannelName;
use messaging_ipc::call;
use messaging_ipc::error::Reason;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Room, Target};

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::input::address::labels::{suggest_label, suggest_own_device};
use crate::input::address::suggest::{suggest_agent, suggest_teammate};
use crate::input::typo::closest_match;
use crate::mail::sending::missing_grant;

/// The maximum number of running agents listed in an unknown-agent error.
const MAX_LISTED_AGENTS: usize = 5;

/// Adds the unknown agent's name to the error, and lists its person's running agents. A new agent
/// may be missing briefly, because other devices take a few seconds to learn of it.
pub(super) async fn suggest_agents(
    link: &DaemonLink<'_>,
    fault: CliError,
    to: &Target,
) -> CliError {
    let Target::Agent(to) = to else { return fault };
    if fault.code == Code::NoRecipients {
        let fault = suggest_label(link, fault, to).await;
        return suggest_teammate(link, fault, to.person.as_str()).await;
    }
    if fault.reason() == Some(Reason::AgentsUnknown) {
        let advice = match link.describe_silent_host().await {
            Some(words) => format!("try again later, because {words}"),
            None => {
                "try again when `messaging status` shows that the relay is connected".to_owned()
            }
        };
        return fault.with_remedy(format!(
            "{advice}. To queue the message instead, name the device, as PERSON/AGENT@LABEL."
        ));
    }
    if fault.reason() == Some(Reason::AskNotGranted) {
        let remedy = missing_grant::missing_grant_remedy(link, &to.to_string()).await;
        return fault.with_remedy(remedy.unwrap_or_else(|| {
            "ask them to run `messaging grant set YOUR-ADDRESS --ask request`.".to_owned()
        }));
    }
    if fault.reason() == Some(Reason::WorkerEnded) {
        let name = &to.session;
        return CliError { message: format!("worker {name} has ended").into(), ..fault }
            .with_remedy(format!(
                "continue its conversation with `messaging spawn --resume {name} PROMPT`. If it \
                 was a plain command, start a new worker."
            ));
    }
    let known = link.call::<call::ContactsList>(&Nothing {}).await;
    let entries = known.map(|known| known.entries).unwrap_or_default();
    let their_agents = || entries.iter().filter(|entry| entry.person == to.person);
    let display_names = link.fetch_display_names(&to.person).await;
    let mut names: Vec<String> = their_agents()
        .filter(|entry| entry.kept.is_none())
        .map(|entry| display_names.format_address(&entry.address))
        .collect();
    if names.len() > MAX_LISTED_AGENTS {
        let omitted = names.split_off(MAX_LISTED_AGENTS).len();
        names.push(format!("and {omitted} more"));
    }

    let person = display_names.typeable_name(&to.person);
    let label = to.label.as_ref().map(|label| format!("@{label}")).unwrap_or_default();
    let mut message = format!("cannot find the agent \"{person}/{}{label}\"", to.session);
    if !names.is_empty() {
        message += &format!("; known agents: {}", names.join(", "));
    }

    let status = link.call::<call::DaemonStatus>(&Nothing {}).await;
    let is_own =
        status.ok().and_then(|status| status.identity).is_none_or(|own| own.person == to.person);
    let remedy = if is_own {
        "if the agent has just started, try again in a moment, after any question in its window is \
         answered; see `messaging contact list`."
            .to_owned()
    } else {
        format!(
            "ask the person instead, with `messaging ask {person} TEXT`. Their agent is listed a few \
             seconds after it starts, once they have run `messaging teams assign` in its folder."
        )
    };
    let meant =
        closest_match(to.session.as_str(), their_agents().map(|entry| entry.agent.as_str()));
    CliError { message: message.into(), ..fault }
        .with_remedy(remedy)
        .with_suggestions(meant.map(|name| format!("{person}/{name}")))
}

/// Adds the unknown person's name to the error for a chat message. Suggests a channel with that
/// name or an own device, or an agent or a teammate with a similar name.
pub(super) async fn suggest_recipient(
    context: &CliContext,
    fault: CliError,
    typed: &str,
) -> CliError {
    let Ok(link) = context.connect().await else { return fault };
    if let Ok(Target::Channel(name)) = Target::parse(typed) {
        let lookup_error = crate::mail::conversations::find(&link, &name).await.err();
        return lookup_error.filter(|error| error.code == fault.code).unwrap_or(fault);
    }
    if ChannelName::parse(typed).is_err() {
        return fault;
    }

    let fault = suggest_teammate(&link, fault, typed).await;
    let mut fault = suggest_agent(&link, fault, typed).await;
    if context.prints_for_person() {
        let remedy =
            format!("{} For an agent that is just starting, write me/{typed}.", fault.remedy);
        fault = fault.with_remedy(remedy);
    }
    let fault = suggest_own_device(&link, fault, typed).await;
    suggest_channel(&link, fault, typed).await
}

/// Tells the person to add `#`, if what they typed is the name of one of their channels.
pub(crate) async fn suggest_channel(
    link: &DaemonLink<'_>,
    fault: CliError,
    typed: &str,
) -> CliError {
    let Ok(name) = ChannelName::parse(typed) else {
        return fault;
    };
    let room = Room::Channel(name);
    let Ok(contacts) = link.call::<call::ContactsList>(&Nothing {}).await else { return fault };
    if contacts.conversations.iter().any(|view| view.conversation == room) {
        fault.with_remedy(format!("use '#{typed}', in quotes, for the channel."))
    } else {
        fault
    }
}

/// Tells an agent how to name another one, after the daemon has refused its chat message. The bare
/// name of an agent that is not running counts as a person's.
pub(super) fn suggest_agent_address(fault: CliError) -> CliError {
    if fault.source.is_none() || fault.reason().is_some() {
        return fault;
    }
    fault.with_remedy_for_code(
        Code::Forbidden,
        "name a running agent, as me/NAME or PERSON/NAME; `messaging contact list` shows them.",
    )
}
