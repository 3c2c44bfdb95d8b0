//! Finds what a verb's name stands for, or what a verb without a name could mean.
//! Spec: §11

use std::collections::BTreeMap;

use messaging_core::code::Code;
use messaging_core::ids::{Address, SessionName, Ulid};
use messaging_core::peer_text::one_line;
use messaging_ipc::call;
use messaging_ipc::methods::people::{AgentState, ListAgents, ReadAgent};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Count, Target};
use messaging_ipc::shapes::{TaskListItem, TaskRole};
use messaging_worker::WorkerAwaitingReview;

use crate::agents::workers::caller::WorkerApiClient;
use crate::context::CliContext;
use crate::error::CliError;
use crate::input::address::suggest::suggest_agent;
use crate::input::address::{self, CliRecipient};
use crate::input::candidates;
use crate::input::item::{self, MailboxItemRef};

/// What a name stands for.
pub(super) enum CommandTarget {
    Worker(SessionName),
    Task(Ulid),
    Agent { address: Address, is_local: bool },
    Chat(Target),
}

impl CommandTarget {
    /// Reads a name as `send` does, and otherwise as a task's id.
    pub(super) async fn find(
        context: &CliContext,
        caller: &WorkerApiClient<'_>,
        name: &str,
    ) -> Result<Self, CliError> {
        Self::from_name(caller, name, CliRecipient::parse_any(context, name).await).await
    }

    /// Reads the name of a worker, an agent or a task. The directory is not asked about one's own.
    pub(super) async fn find_job(
        context: &CliContext,
        caller: &WorkerApiClient<'_>,
        name: &str,
    ) -> Result<Self, CliError> {
        let recipient = CliRecipient::parse_agent(context, name).await;
        if recipient.as_ref().is_ok_and(CliRecipient::is_person)
            && let Ok(id) = name.parse::<MailboxItemRef>()
            && let Ok(task) = id.resolve_task_id(&caller.link, &caller.key).await
        {
            return Ok(Self::Task(task));
        }
        Self::from_name(caller, name, recipient).await
    }

    async fn from_name(
        caller: &WorkerApiClient<'_>,
        name: &str,
        recipient: Result<CliRecipient, CliError>,
    ) -> Result<Self, CliError> {
        let address_error = match async { Self::from_address(caller, recipient?).await }.await {
            Err(fault) if matches!(fault.code, Code::NotFound | Code::InvalidRequest) => {
                let error_message = format!("nothing is called \"{}\"", one_line(name, 40));
                CliError::new(Code::NotFound, error_message).with_remedy(
                    "see `messaging contact list` and `messaging workers` for the names.",
                )
            }
            found => return found,
        };

        // A worker of version 0.2.0 has no record, so no address names it once it has ended.
        if let Ok(worker) = SessionName::parse(name)
            && caller.get(worker.clone()).await.is_ok()
        {
            return Ok(Self::Worker(worker));
        }

        let with_suggestion = async {
            let fault = suggest_agent(&caller.link, address_error, name).await;
            caller.suggest_worker(fault, name).await
        };
        let Ok(id) = name.parse::<MailboxItemRef>() else { return Err(with_suggestion.await) };
        match id.resolve_task_id(&caller.link, &caller.key).await {
            Err(fault) if fault.code == Code::NotFound => Err(with_suggestion.await),
            found => found.map(Self::Task),
        }
    }

    async fn from_address(
        caller: &WorkerApiClient<'_>,
        recipient: CliRecipient,
    ) -> Result<Self, CliError> {
        let link = &caller.link;
        let address = match recipient.resolve(link).await? {
            Target::Agent(address) => address,
            room => {
                return address::check_known(link, Some(&room)).await.map(|()| Self::Chat(room));
            }
        };

        let is_local = address::own::is_local(link, &address).await;
        let name = &address.session;
        let is_worktree_name = async || {
            caller.find_record(name.clone()).await.is_ok_and(|record| record.worker.name != *name)
        };
        if is_local && (caller.get(name.clone()).await.is_ok() || is_worktree_name().await) {
            return Ok(Self::Worker(address.session));
        }
        let is_elsewhere = !is_local
            || (address.label.is_none()
                && !address::own::namesakes_elsewhere(link, &address).await?.is_empty());
        Ok(Self::Agent { address, is_local: !is_elsewhere })
    }
}

/// Finds an agent whose address has ended, while its mail is still stored.
pub(super) async fn ended_agent(caller: &WorkerApiClient<'_>, name: &str) -> Option<CommandTarget> {
    let params = ReadAgent {
        agent: name.parse().ok()?,
        conversation: None,
        before: None,
        limit: Count::clamped(1),
    };
    caller.link.call::<call::AgentsRead>(&params).await.ok()?;

    let own = caller.link.call::<call::DaemonStatus>(&Nothing {}).await.ok()?.identity?;
    Some(CommandTarget::Agent {
        address: Address { person: own.person, session: params.agent, label: None },
        is_local: true,
    })
}

/// Returns the only agent that runs here, or worker that waits for the person.
pub(super) async fn only_agent(
    context: &CliContext,
    caller: &WorkerApiClient<'_>,
) -> Result<String, CliError> {
    candidates::require_terminal("log")?;
    let mut candidates = BTreeMap::new();
    for agent in caller.link.call::<call::AgentsList>(&ListAgents::CURRENT).await?.agents {
        let harness = agent.client.as_ref().map_or("", |client| client.as_str());
        if agent.state != AgentState::Kept && agent.agent.as_str() != crate::mail::mailbox::DEFAULT
        {
            candidates.insert(agent.agent.clone(), harness.to_owned());
        }
    }
    for waiting in WorkerAwaitingReview::all(&context.socket_location()?, &caller.list(true).await?)
    {
        candidates.insert(waiting.record.worker.name, waiting.stage.as_str().to_owned());
    }

    let name = candidates::single_candidate("log", "no agent is running", candidates)?;
    Ok(format!("me/{name}"))
}

/// Returns the only open task that the caller gave to `agent`, or to anybody, or else its last.
pub(super) async fn only_job(
    caller: &WorkerApiClient<'_>,
    verb: &str,
    agent: Option<&Address>,
) -> Result<CommandTarget, CliError> {
    if agent.is_none() {
        candidates::require_terminal(verb)?;
    }
    let mut tasks = item::list_mailbox_tasks(&caller.link, &caller.key, 100).await?;
    tasks.retain(|task| {
        task.role == TaskRole::Requester && agent.is_none_or(|to| item::is_task_peer(task, to))
    });

    // A task may end just before the command, and its result is then still what is wanted.
    let has_open = tasks.iter().any(|task| !task.status.state.is_terminal());
    let last_task_id = if has_open { None } else { tasks.iter().map(|task| task.id).max() };
    tasks.retain(|task| !task.status.state.is_terminal() || Some(task.id) == last_task_id);

    let workers = caller.list(true).await?;
    let name_index = caller.worker_name_index().await?;
    let to_candidate = |task: &TaskListItem| {
        let worker = workers.iter().find(|worker| worker.task == task.id);
        let name = worker.and_then(|worker| name_index.name_in_current_folder(worker));
        name.map_or(CommandTarget::Task(task.id), CommandTarget::Worker)
    };
    let action = if verb == "wait" { "wait for" } else { verb };
    let not_found_message = match agent {
        Some(agent) if agent.session.as_str() == crate::mail::mailbox::DEFAULT => {
            format!(
                "there is nothing to {action}, because that is a person's terminal, which takes no tasks"
            )
        }
        Some(Address { session, label, .. }) => {
            let label = label.as_ref().map(|label| format!("@{label}")).unwrap_or_default();
            format!("there is nothing to {action}, because {session}{label} has no task from you")
        }
        None => "you have started no worker or task".to_owned(),
    };
    candidates::single_candidate(
        verb,
        &not_found_message,
        tasks.iter().map(|task| (to_candidate(task), task.title.one_line(60))),
    )
}

impl std::fmt::Display for CommandTarget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Worker(name) => name.fmt(f),
            Self::Task(id) => id.fmt(f),
            Self::Agent { address, .. } => address.fmt(f),
            Self::Chat(with) => with.fmt(f),
        }
    }
}
