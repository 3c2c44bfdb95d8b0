//! Lets a command in a terminal wait for an agent that is still starting.
//! Spec: §11

use std::time::Duration;

use messaging_core::code::Code;
use messaging_ipc::current::call;
use messaging_ipc::error::Reason;
use messaging_ipc::params::Nothing;
use messaging_ipc::params::msg::FileRoute;
use messaging_ipc::scalars::Target;
use messaging_ipc::shapes::{DirectoryEntry, SendResult};
use messaging_worker::WorkerRunRecord;

use super::{CliRecipient, check_known};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::typo::closest_match;

/// How long an agent may take to start and be announced.
pub(crate) const AGENT_START: Duration = Duration::from_millis(SendResult::AGENT_START_MS);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Parses an agent's address. If it is a bare name that means nothing yet, waits for one of the person's own agents to take it.
pub(crate) async fn parse_starting_agent(
    context: &CliContext,
    typed: &str,
) -> Result<CliRecipient, CliError> {
    let recipient = CliRecipient::parse_agent(context, typed).await?;
    let CliRecipient::Named(target @ Target::Person(name)) = &recipient else {
        return Ok(recipient);
    };
    if !context.prints_for_person() {
        return Ok(recipient);
    }

    let Ok(link) = context.connect().await else { return Ok(recipient) };
    if check_known(&link, Some(target)).await.is_ok()
        || resembles_listed_agent(&link, name.as_str(), |_| true).await
    {
        return Ok(recipient);
    }

    wait_while(context, name.as_str(), async || {
        CliRecipient::parse_agent(context, typed).await.is_ok_and(|found| !found.is_agent())
    })
    .await;
    CliRecipient::parse_agent(context, typed).await
}

/// Waits until the daemon knows the route's agent, unless its name looks mistyped. The send that follows reports any error.
pub(crate) async fn wait_for_recipient(
    context: &CliContext,
    link: &DaemonLink<'_>,
    route: &FileRoute,
) {
    let Some(Target::Agent(address)) = &route.to else { return };
    // `file.route` resolves the address as a send does, but sends nothing.
    let is_unknown = async || {
        link.call::<call::FileRoute>(route).await.is_err_and(|fault| {
            fault.code == Code::UnknownSession
                && matches!(fault.reason(), None | Some(Reason::AgentsUnknown))
        })
    };
    if !context.prints_for_person() || !is_unknown().await {
        return;
    }

    let name = &address.session;
    let is_ended_worker = super::own::is_local(link, address).await
        && context.socket_location().is_ok_and(|place| WorkerRunRecord::exists(&place, name));
    let is_theirs = |entry: &DirectoryEntry| entry.person == address.person && entry.agent != *name;
    if !is_ended_worker && !resembles_listed_agent(link, name.as_str(), is_theirs).await {
        wait_while(context, name.as_str(), is_unknown).await;
    }
}

/// Whether one of the listed agents that `counts` accepts has this name, or is one typo away from it.
async fn resembles_listed_agent(
    link: &DaemonLink<'_>,
    name: &str,
    counts: impl Fn(&DirectoryEntry) -> bool,
) -> bool {
    let Ok(contacts) = link.call::<call::ContactsList>(&Nothing {}).await else { return false };
    let entries = contacts.entries.iter().filter(|entry| counts(entry));
    let names: Vec<_> = entries.map(|entry| entry.agent.as_str()).collect();
    names.contains(&name) || closest_match(name, names).is_some()
}

async fn wait_while(context: &CliContext, name: &str, is_unknown: impl AsyncFn() -> bool) {
    let limit = context.globals.timeout.map_or(AGENT_START, Duration::from_secs).min(AGENT_START);
    let deadline = tokio::time::Instant::now() + limit;
    let polling = async {
        while tokio::time::Instant::now() < deadline && is_unknown().await {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };

    context
        .with_progress(&format!("looking for {name}, in case it is just starting"), polling)
        .await;
}
