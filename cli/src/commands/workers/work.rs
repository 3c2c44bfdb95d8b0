//! Finds the work that `diff`, `check`, `merge` and `pr` act on: a worker's, or the result of an offer.
//! Spec: §11 "Workers", "Offers"

use std::str::FromStr;

use messaging_actions::offer_result::OfferResults;
use messaging_actions::workers::{current_folder, run_blocking};
use messaging_core::code::Code;
use messaging_core::ids::{Address, SessionName, Ulid};
use messaging_core::peer_text::one_line;
use messaging_core::task::TaskState;
use messaging_ipc::call;
use messaging_ipc::methods::task;
use messaging_ipc::scalars::Target;
use messaging_ipc::shapes::{TaskListItem, TaskRecord, TaskRole, Worker};
use messaging_worker::{WorkerRunRecord, Worktree, failure_description, worktrees};

use super::review::{given_or_only_worker, untrusted_cause_error};
use crate::agents::workers::caller::WorkerApiClient;
use crate::agents::workers::text::fence_worker_text;
use crate::agents::workers::{require_ended_worktree, require_worktree};
use crate::context::CliContext;
use crate::error::CliError;
use crate::input::address::CliRecipient;
use crate::input::item::{self, MailboxItemRef};

/// A worker, a worktree or a task's id, or else the address of an offer.
#[derive(Clone, Debug)]
pub(crate) enum WorkName {
    Local(SessionName),
    Offer(String),
}

impl FromStr for WorkName {
    type Err = <SessionName as FromStr>::Err;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = messaging_core::input::address(text);
        match text.strip_prefix("me/").unwrap_or(&text) {
            name if name.contains(['@', '/']) => Ok(Self::Offer(text.clone())),
            name => name.parse().map(Self::Local),
        }
    }
}

/// Work in a worktree.
pub(super) struct FoundWork {
    /// The name by which later commands find it.
    pub(super) name: SessionName,
    pub(super) worktree: Worktree,
    /// Its last run, unless it ran on another device or is forgotten.
    pub(super) worker: Option<Worker>,
    pub(super) report: String,
    /// Whether the command is `pr`.
    is_for_request: bool,
}

impl FoundWork {
    /// Returns the command whose `--resolve` hands this work back.
    pub(super) const fn resolving_verb(&self) -> &'static str {
        if self.is_for_request { "pr" } else { "merge" }
    }

    /// Finds the work of `verb`. Only `diff` takes that of a running worker.
    pub(super) async fn find(
        context: &CliContext,
        caller: &WorkerApiClient<'_>,
        verb: &str,
        name: Option<WorkName>,
    ) -> Result<Self, CliError> {
        let name = match name {
            Some(WorkName::Offer(address)) => {
                let results =
                    fetch_offer_results(caller, last_task_for(context, caller, &address).await?)
                        .await?;
                return Self::import_offer_results(context, verb, results).await;
            }
            Some(WorkName::Local(name)) => Some(name),
            None => None,
        };

        let name = given_or_only_worker(context, caller, verb, name).await?;
        let not_found_error = match caller.find_record(name.clone()).await {
            Err(fault) if fault.code == Code::NotFound => fault,
            found => return Self::of_worker(context, verb, name, found?),
        };
        if let Some(worktree) = worktree_without_worker(context, &name)? {
            return Ok(Self {
                name,
                worktree,
                worker: None,
                report: String::new(),
                is_for_request: verb == "pr",
            });
        }
        let Ok(id) = name.as_str().parse::<MailboxItemRef>() else { return Err(not_found_error) };
        let Ok(id) = id.resolve_task_id(&caller.link, &caller.key).await else {
            return Err(not_found_error);
        };
        Self::import_offer_results(context, verb, fetch_offer_results(caller, id).await?).await
    }

    fn of_worker(
        context: &CliContext,
        verb: &str,
        name: SessionName,
        record: WorkerRunRecord,
    ) -> Result<Self, CliError> {
        let find_worktree = if verb == "diff" { require_worktree } else { require_ended_worktree };
        let worktree = find_worktree(&context.socket_location()?, &record.worker)?;
        if let Some(failure) = failure_description(&record.worker) {
            context.print_note(&format!("{name}: {failure} Its work may be unfinished."));
        }
        Ok(Self {
            name,
            worktree,
            report: record.reports(),
            worker: Some(record.worker),
            is_for_request: verb == "pr",
        })
    }

    async fn import_offer_results(
        context: &CliContext,
        verb: &str,
        results: OfferResults,
    ) -> Result<Self, CliError> {
        let last_task =
            results.last_task().ok_or_else(|| CliError::new(Code::NotFound, "no such task"))?;
        let offer = last_task
            .peer
            .agent
            .clone()
            .ok_or_else(|| CliError::new(Code::NotFound, "that task is no offer's"))?;
        match last_task.status.state {
            TaskState::Completed => {}
            state if state.is_terminal() => context.print_note(&format!(
                "{offer}: Its last task did not complete. Its work may be unfinished."
            )),
            _ if verb == "diff" => context.print_note(&format!(
                "{offer}: Its last task is still running, and has sent no changes yet."
            )),
            _ => {
                let fault = CliError::new(
                    Code::InvalidState,
                    format!("the task of {offer} is still running"),
                );
                return Err(
                    fault.with_remedy(format!("run `messaging wait {}` first.", last_task.id))
                );
            }
        }

        let socket_location = context.socket_location()?;
        let report = results.report();
        let name = offer.clone();
        let import_result =
            run_blocking(move || results.import(&socket_location, &current_folder(), &name));
        let worktree = context.with_progress("applying its patches", import_result).await.map_err(
            |error| {
                untrusted_cause_error(context, Code::InvalidState, &offer, &error.to_string())
                    .with_remedy("fix the cause, and run the command again.")
            },
        )?;
        Ok(Self {
            name: SessionName::parse(worktree.id())?,
            worktree,
            worker: None,
            report,
            is_for_request: verb == "pr",
        })
    }

    /// Prints warnings that name the worker's files. JSON has them in its document.
    pub(super) fn print_warnings(&self, context: &CliContext, warnings: &[String]) {
        if !context.globals.json {
            for warning in warnings {
                context.print_to_stderr(&format!(
                    "Warning: {}\n",
                    fence_worker_text(context, self.name.as_str(), warning)
                ));
            }
        }
    }
}

/// Finds a worktree of the current repository by its own name. An agent finds only an offer's result.
pub(super) fn worktree_without_worker(
    context: &CliContext,
    name: &SessionName,
) -> Result<Option<Worktree>, CliError> {
    let nearby_worktrees =
        worktrees(&context.socket_location()?).all_of_checkout(&current_folder());
    let is_open_to_caller =
        |worktree: &Worktree| !context.caller().is_agent() || worktree.is_imported();
    let open: Vec<_> = nearby_worktrees.into_iter().filter(is_open_to_caller).collect();
    let has_name = |tree: &&Worktree| tree.id() == name.as_str() || tree.name() == name.as_str();
    if let Some(worktree) = open.iter().find(has_name) {
        return Ok(Some(worktree.clone()));
    }

    let has_stem = |id: &&str| id.rsplit_once('-').is_some_and(|(stem, _)| stem == name.as_str());
    let namesakes: Vec<_> = open.iter().map(Worktree::id).filter(has_stem).collect();
    if namesakes.len() > 1 {
        let why = format!("{} worktrees are called \"{name}\"", namesakes.len());
        return Err(CliError::usage(why, format!("name one of {}.", namesakes.join(", "))));
    }
    Ok(None)
}

/// Returns the name of the worktree that has an offer's last result.
pub(super) async fn imported_worktree_name(
    context: &CliContext,
    caller: &WorkerApiClient<'_>,
    address: &str,
) -> Result<SessionName, CliError> {
    let results =
        fetch_offer_results(caller, last_task_for(context, caller, address).await?).await?;
    let worktree = results
        .find_imported_worktree(&context.socket_location()?, &current_folder())
        .ok_or_else(|| {
        CliError::new(Code::NotFound, "this repository has no copy of that result")
            .with_remedy("nothing is left to discard here.")
    })?;
    Ok(SessionName::parse(worktree.id())?)
}

/// Returns the newest task that the caller gave to an address.
async fn last_task_for(
    context: &CliContext,
    caller: &WorkerApiClient<'_>,
    text: &str,
) -> Result<Ulid, CliError> {
    let no_task_error = || {
        CliError::new(Code::NotFound, format!("you gave no task to {}", one_line(text, 200)))
            .with_remedy("see `messaging task list`.")
    };
    let address: Address =
        match CliRecipient::parse_agent(context, text).await?.resolve(&caller.link).await? {
            Target::Agent(address) => address,
            _ => return Err(no_task_error()),
        };
    let tasks = list_requested_tasks(caller).await?;
    let requested_tasks = tasks.iter().filter(|task| item::is_task_peer(task, &address));
    requested_tasks.map(|task| task.id).max().ok_or_else(no_task_error)
}

/// Lists the tasks that the caller gave. A person also gets those of their agents.
async fn list_requested_tasks(caller: &WorkerApiClient<'_>) -> Result<Vec<TaskListItem>, CliError> {
    let mut tasks = if caller.link.caller().is_agent() {
        item::list_mailbox_tasks(&caller.link, &caller.key, 100).await?
    } else {
        item::list_all_agents_tasks(&caller.link, &[]).await?
    };
    tasks.retain(|task| task.role == TaskRole::Requester);
    Ok(tasks)
}

/// Reads a task, and the others that its worker has done.
async fn fetch_offer_results(
    caller: &WorkerApiClient<'_>,
    id: Ulid,
) -> Result<OfferResults, CliError> {
    let fetch_task = async |task_id| -> Result<TaskRecord, CliError> {
        let get_params =
            task::Get { key: caller.key.clone(), task_id, role: Some(TaskRole::Requester) };
        match caller.link.call::<call::TaskGet>(&get_params).await {
            Err(fault) if item::should_search_all_agents(&caller.link, &fault) => {
                Ok(caller.link.call::<call::AgentsTask>(&task::GetAny { task_id }).await?.task)
            }
            found => Ok(found?.task),
        }
    };
    let chosen_task = fetch_task(id).await?;

    let mut related_tasks = Vec::new();
    for task in list_requested_tasks(caller).await? {
        if task.context_id == chosen_task.context_id {
            related_tasks.push(fetch_task(task.id).await?);
        }
    }
    OfferResults::select(&chosen_task, related_tasks).map_err(|error| {
        CliError::new(Code::InvalidState, one_line(&error.to_string(), 600))
            .with_remedy("merge the worker's branch on its own device.")
    })
}
