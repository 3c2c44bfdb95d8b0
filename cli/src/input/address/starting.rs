//! Lets a command in a terminal wait for an agent that is still starting.
//! Spec: §11

use std::time::Duration;

use messaging_core::code::Code;
use messaging_core::ids::{Address, PersonId, SessionName};
use messaging_ipc::call;
use messaging_ipc::error::Reason;
use messaging_ipc::methods::msg::FileRoute;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::Target;
use messaging_ipc::shapes::SendResult;
use messaging_worker::WorkerRunRecord;
use tokio::time::{Instant, sleep};

use super::CliRecipient;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::input::typo::closest_match;

/// How long an agent may take to start and be announced.
pub(crate) const AGENT_START: Duration = Duration::from_millis(SendResult::AGENT_START_MS);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long after an agent appears its hooks may connect. Until then, it would be reported as impossible to wake.
const HOOKS_START: Duration = Duration::from_secs(1);

/// Parses an agent's address. If it is a bare name that means nothing yet, waits for one of the person's own agents to take it.
pub(crate) async fn parse_starting_agent(
    context: &CliContext,
    typed: &str,
) -> Result<CliRecipient, CliError> {
    let recipient = CliRecipient::parse_any(context, typed).await?;
    let CliRecipient::Named(Target::Person(name)) = &recipient else {
        return Ok(recipient);
    };
    if !context.prints_for_person() {
        return Ok(recipient);
    }

    let Ok(link) = context.connect().await else { return Ok(recipient) };
    if super::person::find_person(&link, recipient.clone()).await.is_ok()
        || super::own_person(&link).await.is_err()
    {
        return Ok(recipient);
    }

    let limit = search_time(name.as_str(), &listed_names(&link, None).await);
    wait_while(context, name.as_str(), limit, async || {
        CliRecipient::parse_agent(context, typed).await.is_ok_and(|found| !found.is_agent())
    })
    .await;
    CliRecipient::parse_agent(context, typed).await
}

/// Waits until the daemon knows the route's agent. The send that follows reports any error.
pub(crate) async fn wait_for_recipient(
    context: &CliContext,
    link: &DaemonLink<'_>,
    route: &FileRoute,
) {
    let Some(Target::Agent(address)) = &route.to else { return };
    if !context.prints_for_person() || route.reply_to.is_some() {
        return;
    }

    let name = &address.session;
    let listed = listed_names(link, Some(&address.person)).await;
    let is_worker_name =
        context.socket_location().is_ok_and(|place| WorkerRunRecord::exists(&place, name));
    if listed.contains(name) || (is_worker_name && super::own::is_local(link, address).await) {
        return;
    }

    // `file.route` resolves an address as a send does, but sends nothing. With a device's label, it would accept any name.
    let unlabelled = Target::Agent(Address { label: None, ..address.clone() });
    let probe = FileRoute { to: Some(unlabelled), ..route.clone() };
    let is_unknown = async || {
        link.call::<call::FileRoute>(&probe).await.is_err_and(|fault| match fault.reason() {
            None => fault.code == Code::UnknownSession,
            Some(reason) => reason == Reason::AgentsUnknown && address.label.is_none(),
        })
    };

    let limit = search_time(name.as_str(), &listed);
    wait_while(context, name.as_str(), limit, is_unknown).await;
}

/// Lists the names of one person's known agents, or of everybody's.
async fn listed_names(link: &DaemonLink<'_>, person: Option<&PersonId>) -> Vec<SessionName> {
    let contacts = link.call::<call::ContactsList>(&Nothing {}).await;
    let mut entries = contacts.map(|contacts| contacts.entries).unwrap_or_default();
    entries.retain(|entry| person.is_none_or(|person| entry.person == *person));
    entries.into_iter().map(|entry| entry.agent).collect()
}

/// Returns how long to look for a name. The time is short if a listed agent was probably meant.
fn search_time(name: &str, listed: &[SessionName]) -> Duration {
    let names = || listed.iter().map(SessionName::as_str);
    let may_be_mistake =
        names().any(|other| other == name) || closest_match(name, names()).is_some();
    if may_be_mistake { AGENT_START / 2 } else { AGENT_START }
}

async fn wait_while(
    context: &CliContext,
    name: &str,
    limit: Duration,
    is_unknown: impl AsyncFn() -> bool,
) {
    let deadline =
        Instant::now() + context.globals.timeout.map_or(limit, Duration::from_secs).min(limit);
    let polling = async {
        if !is_unknown().await {
            return;
        }
        while Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
            if !is_unknown().await {
                return sleep(HOOKS_START).await;
            }
        }
    };

    let label = format!("not sent yet: looking for {name}, in case it is just starting");
    context.with_progress(&label, polling).await;
}
