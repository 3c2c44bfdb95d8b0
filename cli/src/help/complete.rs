//! Finds completion candidates, such as names and ids, by asking the daemon.
//! Spec: §11
//!
//! If the daemon is slow, completion times out and offers fewer candidates.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::time::Duration;

use clap_complete::CompletionCandidate;
use messaging_actions::names::DisplayNames;
use messaging_client::{Client, Place, Socket};
use messaging_core::ids::SessionName;
use messaging_core::peer_text::terminal_safe;
use messaging_harness::teams::TeamTable;
use messaging_ipc::call;
use messaging_ipc::methods::consent::ListRequests;
use messaging_ipc::methods::conv::ListConversations;
use messaging_ipc::methods::notice::ListNotices;
use messaging_ipc::methods::people::{Contacts, ListAgents, OnePerson};
use messaging_ipc::methods::task::ListTasks;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Count, Room, SessionKey};

use crate::invocation::environment::CliEnvironment;
use crate::mail::mailbox::{CliMailbox, DEFAULT};

/// The timeout for the daemon's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(300);

/// Completes recipients: the agents, people and channels that the daemon knows.
pub(crate) fn recipients(current: &OsStr) -> Vec<CompletionCandidate> {
    complete_from_daemon(current, |client| async move {
        let contacts = client.call::<call::ContactsList>(&Nothing {}).await.ok()?;
        let names = fetch_display_names(&client, &contacts).await;
        let agents = contacts.entries.iter().map(|entry| names.format_address(&entry.address));
        let persons = contacts.reach.iter().map(|reach| names.typeable_name(&reach.person));
        let rooms = contacts.conversations.iter().filter_map(|view| match &view.conversation {
            Room::Channel(name) => Some(format!("#{name}")),
            Room::Dm(_) => None,
        });
        Some(agents.chain(persons).chain(rooms).collect())
    })
}

/// Completes people and channels.
pub(crate) fn rooms(current: &OsStr) -> Vec<CompletionCandidate> {
    complete_from_daemon(current, |client| async move {
        let contacts = client.call::<call::ContactsList>(&Nothing {}).await.ok()?;
        let names = fetch_display_names(&client, &contacts).await;
        let persons = contacts.reach.iter().map(|reach| names.typeable_name(&reach.person));
        let rooms = contacts.conversations.iter().map(|view| names.format_room(&view.conversation));
        Some(sorted_unique(persons.chain(rooms)))
    })
}

/// Fetches the display names of people in a directory. In a team, no calls are made.
async fn fetch_display_names(client: &Client, contacts: &Contacts) -> DisplayNames {
    let agent_owners = contacts.entries.iter().map(|entry| &entry.person);
    let persons = agent_owners.chain(contacts.reach.iter().map(|reach| &reach.person));
    let mut fetched_persons = Vec::new();
    for person in persons.filter(|person| person.is_hosted()).collect::<BTreeSet<_>>() {
        let person_params = OnePerson { person: person.clone() };
        fetched_persons.extend(
            client.call::<call::PeopleGet>(&person_params).await.map(|detail| detail.person),
        );
    }
    DisplayNames::from_persons(&fetched_persons)
}

/// Completes the channels that the person is in.
pub(crate) fn channels(current: &OsStr) -> Vec<CompletionCandidate> {
    let has_hash_prefix = current.to_string_lossy().starts_with('#');
    complete_from_daemon(current, |client| async move {
        let list_params = ListConversations { limit: Count::clamped(u64::MAX), copies: true };
        let conversation_list = client.call::<call::ConvList>(&list_params).await.ok()?;
        let names =
            conversation_list.conversations.iter().filter_map(|view| match &view.conversation {
                Room::Channel(name) if has_hash_prefix => Some(format!("#{name}")),
                Room::Channel(name) => Some(name.to_string()),
                Room::Dm(_) => None,
            });
        Some(names.collect())
    })
}

/// Completes the ids of pending requests and permission prompts.
pub(crate) fn requests(current: &OsStr) -> Vec<CompletionCandidate> {
    complete_from_daemon(current, |client| async move {
        let waiting_requests =
            client.call::<call::RequestList>(&ListRequests::WAITING).await.ok()?;
        let prompts = client.call::<call::ApprovalList>(&Nothing {}).await.unwrap_or_default();
        let ids = prompts
            .approvals
            .iter()
            .map(|approval| approval.id)
            .chain(waiting_requests.requests.iter().map(|request| request.id()));
        Some(ids.map(|id| id.to_string()).collect())
    })
}

/// Completes the ids of unacknowledged notifications.
pub(crate) fn notices(current: &OsStr) -> Vec<CompletionCandidate> {
    complete_from_daemon(current, |client| async move {
        let list_params = ListNotices { lines: false, limit: Count::clamped(u64::MAX) };
        let notice_list = client.call::<call::NoticeList>(&list_params).await.ok()?;
        Some(notice_list.notices.into_iter().map(|notice| notice.id).collect())
    })
}

/// Completes the agents of this device.
pub(crate) fn own_agents(current: &OsStr) -> Vec<CompletionCandidate> {
    complete_from_daemon(current, |client| async move {
        let agent_list = client.call::<call::AgentsList>(&ListAgents::ALL).await.ok()?;
        Some(agent_list.agents.iter().map(|agent| agent.agent.to_string()).collect())
    })
}

/// Completes the team's members or, in a directory, the people known to this device.
pub(crate) fn persons(current: &OsStr) -> Vec<CompletionCandidate> {
    complete_from_daemon(current, |client| async move {
        let Ok(team) = client.call::<call::TeamList>(&Nothing {}).await else {
            let contacts = client.call::<call::ContactsList>(&Nothing {}).await.ok()?;
            let names = fetch_display_names(&client, &contacts).await;
            return Some(sorted_unique(
                contacts.reach.iter().map(|reach| names.typeable_name(&reach.person)),
            ));
        };
        // Deduplicate with a set, because a person's devices are not adjacent in the roster.
        let persons: BTreeSet<String> =
            team.members.iter().map(|member| member.person.to_string()).collect();
        Some(persons.into_iter().collect())
    })
}

/// Completes the team's devices, as `person@label`.
pub(crate) fn machines(current: &OsStr) -> Vec<CompletionCandidate> {
    complete_from_daemon(current, |client| async move {
        let team = client.call::<call::TeamList>(&Nothing {}).await.ok()?;
        Some(team.members.iter().map(|m| format!("{}@{}", m.person, m.label)).collect())
    })
}

/// Completes the labels of the person's active devices.
pub(crate) fn devices(current: &OsStr) -> Vec<CompletionCandidate> {
    complete_from_daemon(current, |client| async move {
        let device_list = client.call::<call::DeviceList>(&Nothing {}).await.ok()?;
        let current_devices = device_list.devices.iter().filter(|device| device.current);
        Some(sorted_unique(current_devices.map(|device| device.label.to_string())))
    })
}

/// Completes the team's open invites.
pub(crate) fn invites(current: &OsStr) -> Vec<CompletionCandidate> {
    complete_from_daemon(current, |client| async move {
        let team = client.call::<call::TeamList>(&Nothing {}).await.ok()?;
        Some(team.invites.iter().map(|invite| invite.invite_id.to_string()).collect())
    })
}

/// Completes the tasks of the mailbox `cli`.
pub(crate) fn tasks(current: &OsStr) -> Vec<CompletionCandidate> {
    let Some(key) = mailbox_key() else { return Vec::new() };
    complete_from_daemon(current, |client| async move {
        let registration =
            CliMailbox::registration(key.clone(), SessionName::parse(DEFAULT).ok()?).ok()?;
        client.call::<call::SessionRegister>(&registration).await.ok()?;
        let list_params = ListTasks {
            key,
            role: None,
            state: None,
            context_id: None,
            peer: None,
            updated_after: None,
            limit: Count::clamped(100),
            cursor: None,
        };
        let page = client.call::<call::TaskList>(&list_params).await.ok()?;
        Some(page.tasks.iter().map(|task| task.id.to_string()).collect())
    })
}

/// Returns the key of the mailbox `cli`, if it exists.
fn mailbox_key() -> Option<SessionKey> {
    let home = environment().home?;
    let text = std::fs::read_to_string(home.join("cli").join(format!("{DEFAULT}.key"))).ok()?;
    SessionKey::parse(text.trim_end()).ok()
}

/// Completes IPC method names.
pub(crate) fn methods(current: &OsStr) -> Vec<CompletionCandidate> {
    let names = messaging_ipc::methods::Method::ALL.iter().map(|method| method.name().to_owned());
    candidates_with_prefix(current, names.collect())
}

/// Completes the home's mailboxes.
pub(crate) fn mailboxes(current: &OsStr) -> Vec<CompletionCandidate> {
    let entries = environment().home.and_then(|home| std::fs::read_dir(home.join("cli")).ok());
    let names = entries.into_iter().flatten().filter_map(Result::ok).filter_map(|entry| {
        let file = entry.file_name();
        SessionName::parse(file.to_str()?.strip_suffix(".key")?).ok().map(|name| name.to_string())
    });
    candidates_with_prefix(current, names.collect())
}

/// Returns the environment, overridden by the options of the command line being completed, which
/// follows `--` in the arguments.
fn environment() -> CliEnvironment {
    let line: Vec<OsString> = std::env::args_os().skip_while(|word| word != "--").skip(1).collect();
    let mut environment = environment_from_command_line(CliEnvironment::read(), &line);
    if environment.home.is_none() {
        environment.home = home_of_team(&environment, option_value("--in", &line));
    }
    environment
}

/// Completes the names of the person's teams.
pub(crate) fn teams(current: &OsStr) -> Vec<CompletionCandidate> {
    let table = CliEnvironment::read()
        .user
        .and_then(|user| TeamTable::read(&user.join(".messaging")).ok()?);
    let names = table.iter().flat_map(TeamTable::teams).map(|team| team.name.to_string());
    candidates_with_prefix(current, names.collect())
}

fn home_of_team(environment: &CliEnvironment, named: Option<&str>) -> Option<PathBuf> {
    let first_home = environment.user.as_ref()?.join(".messaging");
    let Some(table) = TeamTable::read(&first_home).ok()? else { return Some(first_home) };
    let team = match named {
        Some(name) => table.named(&name.parse().ok()?)?,
        None => table.of_folder(&std::env::current_dir().ok()?),
    };
    Some(table.home_of(team))
}

fn environment_from_command_line(
    mut environment: CliEnvironment,
    line: &[OsString],
) -> CliEnvironment {
    let folder = |option: &str| {
        let value = option_value(option, line)?;
        Some(match (value.strip_prefix("~/"), &environment.user) {
            // The shell expands `~` only when the command runs.
            (Some(rest), Some(user)) => user.join(rest),
            _ => PathBuf::from(value),
        })
    };
    let home = folder("--home");
    let run_dir = folder("--run");
    // An option takes precedence over an environment variable.
    if home.is_some() || run_dir.is_some() {
        environment.run = run_dir;
    }
    environment.home = home.or(environment.home);
    environment
}

/// Returns an option's value from `--home X` or `--home=X`, which bash splits at the `=`.
fn option_value<'a>(option: &str, line: &'a [OsString]) -> Option<&'a str> {
    let words = line.iter().filter_map(|word| word.to_str());
    let mut words = words.take_while(|word| *word != "--");
    let option_suffix = words.find_map(|word| {
        word.strip_prefix(option).filter(|rest| rest.is_empty() || rest.starts_with('='))
    })?;
    let value = match option_suffix.strip_prefix('=') {
        Some(value) => value,
        None => words.next().filter(|word| *word != "=").or_else(|| words.next())?,
    };
    Some(value).filter(|value| !value.is_empty())
}

fn sorted_unique(names: impl Iterator<Item = String>) -> Vec<String> {
    let mut names: Vec<String> = names.collect();
    names.sort();
    names.dedup();
    names
}

fn complete_from_daemon<F>(
    current: &OsStr,
    ask: impl FnOnce(Client) -> F,
) -> Vec<CompletionCandidate>
where
    F: Future<Output = Option<Vec<String>>>,
{
    let environment = environment();
    let socket_location = match (environment.run, environment.home) {
        (Some(run), _) => Place::run(&run),
        (None, Some(home)) => Place::home(&home),
        (None, None) => return Vec::new(),
    };
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else {
        return Vec::new();
    };
    let fetched_names = runtime.block_on(async {
        let query_future = async {
            let (client, _events) = Client::connect(&socket_location, Socket::Admin).await.ok()?;
            ask(client).await
        };
        tokio::time::timeout(RESPONSE_TIMEOUT, query_future).await.ok().flatten()
    });
    candidates_with_prefix(current, fetched_names.unwrap_or_default())
}

fn candidates_with_prefix(current: &OsStr, names: Vec<String>) -> Vec<CompletionCandidate> {
    let typed_prefix = current.to_string_lossy();
    names
        .into_iter()
        .filter(|name| name.starts_with(&*typed_prefix))
        .map(|name| CompletionCandidate::new(terminal_safe(&name)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn completion_prefers_command_line_flags_to_the_environment() {
        let check = |line: &str, home: &str, run: Option<&str>| {
            let set = CliEnvironment {
                home: Some("/e".into()),
                run: Some("/e/r".into()),
                user: Some("/u".into()),
                ..CliEnvironment::default()
            };
            let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            let found = environment_from_command_line(set, &words);
            let expected = (Some(PathBuf::from(home)), run.map(PathBuf::from));
            assert_eq!((found.home, found.run), expected, "{line}");
        };
        check("messaging send b", "/e", Some("/e/r"));
        check("messaging --home /x send b", "/x", None);
        check("messaging send b --home=/x", "/x", None);
        check("messaging --home = /x send b", "/x", None);
        check("messaging --home ~/x send b", "/u/x", None);
        check("messaging --run /x send b", "/e", Some("/x"));
        check("messaging send b --home", "/e", Some("/e/r"));
        check("messaging send b -- --home /x", "/e", Some("/e/r"));
    }
}
