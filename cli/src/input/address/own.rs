//! The short names of one's own agents: `shop`, `shop@server`, and a harness such as `codex`.
//! Spec: §11

use messaging_core::code::Code;
use messaging_core::ids::Address;
use messaging_core::input;
use messaging_harness::table::Harness;
use messaging_ipc::call;
use messaging_ipc::methods::people::PeopleQuery;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Count, Str, Target};
use messaging_ipc::shapes::DirectoryEntry;
use messaging_worker::WorkerRunRecord;

use super::at_sign::parse_or_correct;
use super::person::find_person;
use super::{
    CliRecipient, check_known, has_handle, is_colleague, known_persons_with_handle, search,
};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;

/// What a command accepts, so that its advice names nothing else.
#[derive(Clone, Copy)]
enum Wanted {
    Agent,
    AgentOrPerson,
}

impl CliRecipient {
    /// Parses an agent's address, or the short name of one of the person's own.
    pub(crate) async fn parse_agent(context: &CliContext, text: &str) -> Result<Self, CliError> {
        match find_own_agent(context, text, Wanted::Agent).await? {
            Some(agent) => Ok(agent),
            None => parse_or_correct(context, text).await,
        }
    }

    /// Parses any address. A worker's name is not looked up in the directory, so only a known colleague competes for it.
    ///
    /// Errors: `ambiguous_address` for a short name that both an agent and a teammate or colleague have.
    pub(crate) async fn parse_any(context: &CliContext, text: &str) -> Result<Self, CliError> {
        let Some(agent) = find_own_agent(context, text, Wanted::AgentOrPerson).await.transpose()
        else {
            return parse_or_correct(context, text).await;
        };
        let Ok(person) = Self::parse(text) else { return agent };

        let ambiguous_error = || {
            let name = input::address(text);
            CliError::new(
                Code::AmbiguousAddress,
                format!("{name} is both one of your agents and a colleague"),
            )
            .with_remedy(format!(
                "write me/{name} for the agent, or person:{name} for the colleague."
            ))
        };

        let link = context.connect().await?;
        if let Self::Named(Target::Person(name)) = &person
            && !name.is_hosted()
            && link.is_in_directory().await
        {
            let is_worker = match &agent {
                Ok(Self::MyAgent(name, _)) => {
                    WorkerRunRecord::exists(&context.socket_location()?, name)
                }
                _ => false,
            };
            let persons = if is_worker {
                known_persons_with_handle(&link, name.as_str()).await?
            } else {
                let query = Str::new(name.to_string()).map(PeopleQuery::Name)?;
                search(&link, query, Count::clamped(u64::MAX)).await?.0.persons
            };

            // An outsider can choose any handle, so theirs never takes an agent's name.
            let mut namesakes = persons.iter().filter(|other| has_handle(other, name.as_str()));
            return if namesakes.any(is_colleague) { Err(ambiguous_error()) } else { agent };
        }

        let known_person_check =
            async { check_known(&link, Some(&person.clone().resolve(&link).await?)).await };
        match known_person_check.await {
            Err(fault) if matches!(fault.code, Code::NotFound | Code::InvalidRequest) => agent,
            // `shop@server` also looks like an email address, but this device knows nobody who has it.
            Err(fault) if matches!(fault.code, Code::DirectoryUnavailable | Code::RateLimited) => {
                agent
            }
            _ => Err(ambiguous_error()),
        }
    }
}

/// Whether an address is that of an agent on this device.
pub(crate) async fn is_local(link: &DaemonLink<'_>, address: &Address) -> bool {
    let status = link.call::<call::DaemonStatus>(&Nothing {}).await;
    let Some(own_identity) = status.ok().and_then(|status| status.identity) else {
        return false;
    };
    address.person == own_identity.person
        && address.label.as_ref().is_none_or(|label| *label == own_identity.label)
}

/// Lists the agents that an address without a label may mean, unless one of them is on this device.
pub(crate) async fn namesakes_elsewhere(
    link: &DaemonLink<'_>,
    address: &Address,
) -> Result<Vec<DirectoryEntry>, CliError> {
    let mut namesakes = link.call::<call::ContactsList>(&Nothing {}).await?.entries;
    namesakes.retain(|entry| entry.person == address.person && entry.agent == address.session);
    if namesakes.iter().any(|entry| entry.own.is_some()) {
        namesakes.clear();
    }
    Ok(namesakes)
}

/// Finds the agent with a short name. One on this device comes first.
///
/// Errors: `ambiguous_address` for a harness that several agents run, or a colleague's name typed before an own label.
async fn find_own_agent(
    context: &CliContext,
    text: &str,
    wanted: Wanted,
) -> Result<Option<CliRecipient>, CliError> {
    let text = input::address(text);
    let Ok(CliRecipient::MyAgent(name, label)) = CliRecipient::parse(&format!("me/{text}")) else {
        return Ok(None);
    };
    // Without a daemon the name cannot be checked, and the caller reports that.
    let Ok(link) = context.connect().await else { return Ok(None) };
    let contact_entries =
        link.call::<call::ContactsList>(&Nothing {}).await.map(|contacts| contacts.entries);
    let mut own_agents = contact_entries.unwrap_or_default();
    let status = link.call::<call::DaemonStatus>(&Nothing {}).await;
    let Some(own_identity) = status.ok().and_then(|status| status.identity) else {
        return Ok(None);
    };
    own_agents.retain(|entry| {
        entry.person == own_identity.person
            && label.as_ref().is_none_or(|label| entry.label == *label)
    });
    let to_recipient = |entry: &DirectoryEntry| {
        CliRecipient::MyAgent(entry.agent.clone(), Some(entry.label.clone()))
    };

    if let Some(entry) = own_agents.iter().find(|entry| entry.agent == name && entry.own.is_some())
    {
        return Ok(Some(to_recipient(entry)));
    }
    if label.is_none() && WorkerRunRecord::exists(&context.socket_location()?, &name) {
        return Ok(Some(CliRecipient::MyAgent(name, None)));
    }
    if own_agents.iter().any(|entry| entry.agent == name) {
        return Ok(Some(CliRecipient::MyAgent(name, label)));
    }

    let Some(harness) = Harness::parse(name.as_str()) else {
        if ["me", own_identity.person.as_str()].contains(&name.as_str()) {
            return Ok(None);
        }
        // Another device does not list its workers, and may not have listed a new agent yet.
        let Some(label) = label else { return Ok(None) };
        let devices = link.call::<call::DeviceList>(&Nothing {}).await;
        let is_own = !own_agents.is_empty()
            || devices.is_ok_and(|all| all.devices.iter().any(|device| device.label == label));
        if is_own
            && context.is_typed_command()
            && let Ok(person) = CliRecipient::parse(name.as_str())
            && let Ok(person) = find_person(&link, person).await
        {
            if person == own_identity.person {
                return Ok(None);
            }
            let message = format!("{name} is a colleague, but {label} is your own device");
            let theirs = match wanted {
                Wanted::Agent => format!("{name}/AGENT for an agent of theirs"),
                Wanted::AgentOrPerson => {
                    format!("{name} for the colleague, {name}/AGENT for an agent of theirs")
                }
            };
            return Err(CliError::new(Code::AmbiguousAddress, message)
                .with_remedy(format!("write {theirs}, or me/{name}@{label} for one of yours.")));
        }
        return Ok(is_own.then_some(CliRecipient::MyAgent(name, Some(label))));
    };
    own_agents.retain(|entry| entry.kept.is_none() && entry.client.as_str() == harness.name());
    if own_agents.len() > 1 {
        let names: Vec<_> =
            own_agents.iter().map(|entry| format!("{}@{}", entry.agent, entry.label)).collect();
        let error_message = format!("{} of your agents run {}", own_agents.len(), harness.title());
        return Err(CliError::new(Code::AmbiguousAddress, error_message)
            .with_remedy(format!("use one of {}.", names.join(", "))));
    }
    Ok(own_agents.first().map(to_recipient))
}
