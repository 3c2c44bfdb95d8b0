//! Finds the team that knows an id or a name. It asks only this computer's daemons, and never a key directory.
//! Spec: §11 "Several teams"

use std::collections::BTreeSet;
use std::time::Duration;

use messaging_core::code::Code;
use messaging_core::ids::Reference;
use messaging_core::input;
use messaging_core::peer_text::one_line;
use messaging_ipc::call;
use messaging_ipc::methods::deletion::FindMessages;
use messaging_ipc::methods::people::ListAgents;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Room, Str};

use super::{others, own_name};
use crate::computer::status_report::StatusCommandData;
use crate::context::CliContext;
use crate::error::CliError;
use crate::mail::{last_chat, last_read};

/// How long a team's daemon may take. One that hangs must not stop the commands of another.
pub(crate) const OTHER_DAEMON: Duration = Duration::from_secs(3);

/// The codes with which commands report a name that they did not find.
const MISSING_NAME: [Code; 5] = [
    Code::InvalidRequest,
    Code::NoRecipients,
    Code::NotFound,
    Code::UnknownAddress,
    Code::UnknownSession,
];

/// A value that was typed without an option.
pub(crate) struct PositionalValue {
    pub(crate) text: String,
    pub(crate) may_be_id: bool,
    pub(crate) may_be_name: bool,
}

/// How well a team knows an id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum IdMatch {
    Unknown,
    Stored,
    /// `status` lists it.
    Listed,
}

/// Returns the other team that has the id among the arguments.
///
/// Errors: several teams have it.
pub(crate) async fn team_of_id(
    context: &CliContext,
    values: &[PositionalValue],
) -> Result<Option<CliContext>, CliError> {
    let others = others(context);
    let Some(typed) = values.first().filter(|typed| typed.may_be_id) else { return Ok(None) };
    let end = match Reference::parse(input::value(&typed.text)) {
        Some(Reference::Whole(id)) => id.to_string(),
        Some(Reference::End(end)) => end,
        _ => return Ok(None),
    };

    let mut matches = vec![(match_id(context, &end).await, own_name(context).cloned(), None)];
    for (name, other) in others {
        matches.push((match_id(&other, &end).await, Some(name), Some(other)));
    }
    let best =
        matches.iter().map(|(found, ..)| *found).max().filter(|best| *best != IdMatch::Unknown);
    matches.retain(|(found, ..)| Some(*found) == best);
    if matches.len() > 1 {
        let names: Vec<_> =
            matches.iter().filter_map(|(_, name, _)| Some(name.as_ref()?.as_str())).collect();
        let why = format!("the teams {} each have an id that ends in {end}", names.join(" and "));
        return Err(CliError::usage(why, "add --in TEAM, or give more of the id."));
    }
    Ok(matches.pop().and_then(|(.., other)| other))
}

/// Whether the recipient among the arguments is a colleague or a channel whose team has to be asked for.
///
/// A script cannot be asked, so it goes on if the name is in the first team, and every other team says that it has no such name.
pub(crate) async fn may_mean_other_team(context: &CliContext, values: &[PositionalValue]) -> bool {
    let Some(typed) = values.iter().find(|typed| typed.may_be_name) else { return false };
    let address = input::address(&typed.text).to_string();
    let person = address.split('/').next().unwrap_or_default();
    if person == "me" {
        return false;
    }
    // `bob@desk` names a device, and `bob@example.org` a person.
    let names = [person, person.split('@').next().unwrap_or_default()];
    let has_name = |known: &BTreeSet<String>| names.iter().any(|name| known.contains(*name));

    for (_, other) in others(context) {
        if list_colleagues(&other).await.is_none_or(|known| has_name(&known)) {
            return !is_own_agent(context, &names).await;
        }
    }
    let can_ask = !context.globals.yes && crate::terminal::prompt::can_ask();
    can_ask && list_colleagues(context).await.is_some_and(|known| has_name(&known))
}

/// Whether a name means one of the person's agents, and no colleague of this team.
async fn is_own_agent(context: &CliContext, names: &[&str]) -> bool {
    let colleagues = list_colleagues(context).await.unwrap_or_default();
    let known = list_names(context).await;
    names.iter().any(|name| known.contains(*name))
        && !names.iter().any(|name| colleagues.contains(*name))
}

/// Lists a team's other people and its channels, or returns `None` if its daemon does not answer.
async fn list_colleagues(context: &CliContext) -> Option<BTreeSet<String>> {
    let list = async {
        let link = context.connect().await.ok()?;
        let contacts = link.call::<call::ContactsList>(&Nothing {}).await.ok()?;
        let names = link.fetch_display_names(&contacts).await;
        let mut known: BTreeSet<_> =
            contacts.reach.iter().map(|reach| names.typeable_name(&reach.person)).collect();
        known.extend(contacts.conversations.iter().filter_map(|view| match &view.conversation {
            Room::Channel(name) => Some(format!("#{name}")),
            Room::Dm(_) => None,
        }));
        let team = link.call::<call::TeamList>(&Nothing {}).await;
        let members = team.into_iter().flat_map(|team| team.members);
        known.extend(members.map(|member| member.person.to_string()));
        let own = link.call::<call::DaemonStatus>(&Nothing {}).await.ok()?.identity;
        own.inspect(|own| _ = known.remove(&names.typeable_name(&own.person)));
        Some(known)
    };
    tokio::time::timeout(OTHER_DAEMON, list).await.ok().flatten()
}

/// Errors: a `reply` without an id would not answer what the person has just read, because that was in another team.
pub(crate) fn check_last_read(
    context: &CliContext,
    values: &[PositionalValue],
) -> Result<(), CliError> {
    let read_at = |context: &CliContext| {
        let home = context.home().ok()?;
        [last_read::FILE, last_chat::FILE]
            .iter()
            .filter_map(|name| home.join(name).metadata().ok()?.modified().ok())
            .max()
    };
    let latest = others(context).into_iter().map(|(name, other)| (read_at(&other), name)).max();
    match (latest, own_name(context)) {
        (Some((at, name)), Some(own)) if at > read_at(context) && values.len() < 2 => {
            Err(CliError::usage(
                format!(
                    "you last read a message in the team {name}, but this folder belongs to {own}"
                ),
                format!("add --in {name} or --in {own}."),
            ))
        }
        _ => Ok(()),
    }
}

async fn match_id(context: &CliContext, end: &str) -> IdMatch {
    let find = async {
        let link = context.connect().await.ok()?;
        let status = StatusCommandData::with_needs(context, &link).await.ok()?;
        let awaited = status.awaited.iter().map(|exchange| exchange.id.as_str());
        if status
            .needs
            .iter()
            .map(|need| need.id.as_str())
            .chain(awaited)
            .any(|id| id.ends_with(end))
        {
            return Some(IdMatch::Listed);
        }
        let found = link
            .call::<call::MessageFind>(&FindMessages::new(Str::new(end.to_owned()).ok()?))
            .await;
        (!found.ok()?.messages.is_empty()).then_some(IdMatch::Stored)
    };
    tokio::time::timeout(OTHER_DAEMON, find).await.ok().flatten().unwrap_or(IdMatch::Unknown)
}

/// Says which other team has the name that a command did not find, or has something waiting if it named nothing.
pub(crate) async fn name_other_team(
    context: &CliContext,
    values: &[PositionalValue],
    fault: CliError,
) -> CliError {
    let others = others(context);
    if others.is_empty() || !MISSING_NAME.contains(&fault.code) {
        return fault;
    }
    let typed: Vec<_> = values.iter().filter(|typed| typed.may_be_name).collect();
    let forms = |text: &str| {
        let address = input::address(text).to_string();
        let address = match address.split_once('@') {
            Some((name, _)) if address.contains('/') => name,
            _ => &address,
        };
        let name = address.strip_prefix("me/").unwrap_or(address);
        [name, name.split('/').next().unwrap_or_default()].map(str::to_owned)
    };
    let own_names = list_names(context).await;
    let unknown: Vec<_> = typed
        .iter()
        .flat_map(|typed| forms(&typed.text))
        .filter(|name| !own_names.contains(name))
        .collect();

    let mut found = Vec::new();
    for (team, other) in &others {
        if typed.is_empty() && fault.code == Code::NotFound && has_needs(other).await {
            return fault.with_remedy(format!(
                "something waits for you in the team {team}, so add --in {team}."
            ));
        }
        let names = list_names(other).await;
        found.extend(
            unknown.iter().find(|name| names.contains(*name)).map(|name| (name, team.as_str())),
        );
    }
    let (Some((name, _)), Some(own)) = (found.first(), own_name(context)) else { return fault };
    let teams: Vec<_> = found.iter().map(|(_, team)| *team).collect();
    let why = format!(
        "\"{}\" is in the team {}, and not in {own}",
        one_line(name, 80),
        teams.join(" and ")
    );
    CliError { message: why.into(), ..fault }
        .with_remedy(format!("add --in {}.", teams.join(" or --in ")))
}

async fn has_needs(context: &CliContext) -> bool {
    let read = async { StatusCommandData::with_needs(context, &context.connect().await?).await };
    tokio::time::timeout(OTHER_DAEMON, read)
        .await
        .is_ok_and(|read| read.is_ok_and(|status| !status.needs.is_empty()))
}

/// Lists a team's people, their agents, its channels, and the person's own agents, as they are typed.
async fn list_names(context: &CliContext) -> BTreeSet<String> {
    let list = async {
        let link = context.connect().await.ok()?;
        let contacts = link.call::<call::ContactsList>(&Nothing {}).await.ok()?;
        let names = link.fetch_display_names(&contacts).await;
        let mut known = list_colleagues(context).await?;
        for entry in &contacts.entries {
            let person = names.typeable_name(&entry.person);
            known.extend([format!("{person}/{}", entry.address.session()), person]);
        }
        let agents = link.call::<call::AgentsList>(&ListAgents::ALL).await.ok()?.agents;
        known.extend(agents.iter().map(|agent| agent.agent.to_string()));
        Some(known)
    };
    tokio::time::timeout(OTHER_DAEMON, list).await.ok().flatten().unwrap_or_default()
}
