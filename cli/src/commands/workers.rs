//! `messaging workers`.
//! Spec: §11 "Workers"

mod attach;
mod check;
mod clean;
mod diff;
pub(super) mod follow_up;
mod list;
mod merge;
mod pull_request;
mod review;
mod work;

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_ipc::call;
use messaging_ipc::methods::scope::Allow;
use messaging_ipc::methods::worker::{Retire, SetScope, StopWorkers, WaitedWorkers};
use messaging_ipc::params::KeyOnly;
use messaging_ipc::scalars::List;
use messaging_ipc::shapes::{EndReason, WorkerScope};
use serde_json::json;

use crate::agents::workers::caller::{self, WorkerApiClient};
use crate::agents::workers::scope_parser;
use crate::agents::workers::text::{self, render_results, with_next_step};
use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::terminal::render::CliOutput;
pub(super) use attach::AttachArgs;
pub(super) use check::CheckArgs;
pub(super) use clean::DiscardArgs;
pub(super) use diff::DiffArgs;
pub(super) use merge::MergeArgs;
pub(super) use pull_request::PullRequestArgs;

/// List, wait for and stop workers, and merge their work
///
/// You see every worker on this device. An agent sees the workers that it started, and theirs.
///
/// Examples:
///   messaging workers
///   messaging workers wait tests docs
///   messaging workers stop --all
///
/// See also: messaging spawn, messaging agents peek
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct WorkersArgs {
    #[command(subcommand)]
    verb: Option<WorkersCommand>,
    /// Also list workers that have ended
    #[arg(long)]
    all: bool,
    /// Use this mailbox
    #[arg(long = "as", global = true, value_name = "NAME", default_value = "cli", add = ArgValueCompleter::new(complete::mailboxes))]
    mailbox: SessionName,
}

#[derive(Debug, clap::Subcommand)]
enum WorkersCommand {
    /// List the running workers as a tree, and the ended ones that wait for you
    ///
    /// Examples:
    ///   messaging workers list --all
    ///   messaging workers list
    ///
    /// See also: messaging workers show
    #[command(verbatim_doc_comment)]
    List {
        /// Also list the latest 100 workers that have ended
        #[arg(long)]
        all: bool,
    },
    /// Show one worker, and its result if it has ended
    ///
    /// Examples:
    ///   messaging workers show tests
    ///   messaging workers show tests --json
    ///
    /// See also: messaging agents peek
    #[command(verbatim_doc_comment)]
    Show {
        /// The worker
        #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
        name: SessionName,
    },
    /// Wait until workers end, and print their results
    ///
    /// Exits with 0 whatever their results are, unless --check is given, and with 8 after --timeout, which is 600 seconds here. The workers keep
    /// running if the wait ends. In your terminal it asks about their permission prompts. An agent's wait exits with 8 once for each prompt.
    ///
    /// Examples:
    ///   messaging workers wait
    ///   messaging workers wait --any tests docs
    ///
    /// See also: messaging spawn
    #[command(verbatim_doc_comment)]
    Wait {
        /// The workers [default: your running workers]
        #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
        names: Vec<SessionName>,
        /// Return when one has ended, and print only those that have
        #[arg(long)]
        any: bool,
        /// Exit with 1 if one failed, was stopped or was lost
        #[arg(long)]
        check: bool,
    },
    /// Print a worker's output and tool calls, also while it runs
    ///
    /// Examples:
    ///   messaging workers logs tests
    ///   messaging workers logs tests --follow
    ///
    /// See also: messaging workers show
    #[command(verbatim_doc_comment)]
    Logs {
        /// The worker
        #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
        name: SessionName,
        /// Keep printing until the worker ends
        #[arg(long, short)]
        follow: bool,
    },
    /// Another name for `messaging diff`
    ///
    /// Examples:
    ///   messaging workers diff tests
    ///   messaging workers diff tests --stat
    ///
    /// See also: messaging diff
    #[command(verbatim_doc_comment)]
    Diff(DiffArgs),
    /// Another name for `messaging merge`
    ///
    /// Examples:
    ///   messaging workers merge tests
    ///   messaging workers merge tests --squash
    ///
    /// See also: messaging merge
    #[command(verbatim_doc_comment)]
    Merge(MergeArgs),
    /// Remove the worktrees, branches and logs of workers that have ended
    ///
    /// A worktree with unmerged work, or with ignored files that its worker wrote, is kept unless --force is given. The exit
    /// status is then 1 if you named the worker.
    ///
    /// Examples:
    ///   messaging workers clean
    ///   messaging workers clean tests --force
    ///
    /// See also: messaging workers merge
    #[command(verbatim_doc_comment)]
    Clean {
        /// The worker, or its worktree's name [default: all, in every repository]
        #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
        name: Option<SessionName>,
        /// Also delete unmerged work
        #[arg(long)]
        force: bool,
    },
    /// Stop workers, and the workers that they started
    ///
    /// Each gets SIGTERM, and SIGKILL after 5 seconds. Returns when their processes are gone.
    ///
    /// Examples:
    ///   messaging workers stop tests
    ///   messaging workers stop --all
    ///
    /// See also: messaging task cancel
    #[command(verbatim_doc_comment)]
    Stop {
        /// The workers
        #[arg(value_name = "NAME", required_unless_present = "all", add = ArgValueCompleter::new(complete::own_agents))]
        names: Vec<SessionName>,
        /// Stop all running workers
        #[arg(long, conflicts_with = "names")]
        all: bool,
    },
    /// Change whom a worker may exchange messages with
    ///
    /// Only the person can do this. Narrowing a worker also narrows the workers below it.
    ///
    /// Examples:
    ///   messaging workers scope tests parent
    ///   messaging workers scope tests team
    ///
    /// See also: messaging spawn
    #[command(verbatim_doc_comment)]
    Scope {
        /// The worker
        #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
        name: SessionName,
        /// Its new scope
        #[arg(value_name = "SCOPE", value_parser = scope_parser())]
        scope: WorkerScope,
    },
    /// Let a worker and another agent of this device exchange messages, whatever their scopes
    ///
    /// You can introduce any two. An agent can introduce one of its workers to an agent that it reaches itself.
    /// This lasts until either of them ends, or its scope is narrowed.
    ///
    /// Examples:
    ///   messaging workers allow api tests
    ///   messaging workers allow api tests --remove
    ///
    /// See also: messaging workers scope, messaging workers show
    #[command(verbatim_doc_comment)]
    Allow {
        /// The worker
        #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
        name: SessionName,
        /// The other worker or agent
        #[arg(value_name = "OTHER", add = ArgValueCompleter::new(complete::own_agents))]
        other: SessionName,
        /// Revoke it
        #[arg(long)]
        remove: bool,
    },
}

impl WorkersArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let mut worker_client = WorkerApiClient::open(context, &self.mailbox).await?;
        let mailbox_key = worker_client.key.clone();
        let has_check_flag = matches!(self.verb, Some(WorkersCommand::Wait { check: true, .. }));
        let (names, ended, any) = match self.verb.unwrap_or(WorkersCommand::List { all: false }) {
            WorkersCommand::List { all } => {
                return list::run(context, &worker_client, all || self.all).await;
            }
            WorkersCommand::Show { name } => {
                let record = worker_client.find_record(name.clone()).await?;
                let observations =
                    worker_client.fetch_observations(std::slice::from_ref(&record.worker)).await;
                let mut text: String = observations
                    .iter()
                    .map(|worker| text::render_details(context, worker))
                    .collect();
                text += &text::earlier_reports(context, &record);

                let scopes = worker_client
                    .link
                    .call::<call::ScopeList>(&KeyOnly { key: mailbox_key })
                    .await?
                    .scopes;
                if let Some(own) =
                    scopes.iter().find(|scope| scope.agent == name && !scope.allowed.is_empty())
                {
                    let names: Vec<&str> = own.allowed.iter().map(SessionName::as_str).collect();
                    text += &format!(
                        "\nBeyond its scope, it may exchange messages with: {}\n",
                        names.join(", ")
                    );
                }
                let allowed_calls =
                    worker_client.allowed_calls().await?.remove(&name).unwrap_or_default();
                if !allowed_calls.is_empty() {
                    text += &format!("\nAllowed without asking, until `messaging stop {name}`:\n");
                    text.extend(allowed_calls.iter().map(|call| {
                        format!(
                            "  {}\n",
                            text::fence_worker_text(context, name.as_str(), &call.one_line(400))
                        )
                    }));
                }
                return Ok(CliOutput::new(
                    json!({"worker": observations.first(), "allowedCalls": allowed_calls, "earlier": record.earlier}),
                    text,
                ));
            }
            WorkersCommand::Logs { name, follow } => {
                return review::print_logs(context, &mut worker_client, name, follow).await;
            }
            WorkersCommand::Diff(diff) => return diff.run(context, &worker_client).await,
            WorkersCommand::Merge(merge) => return merge.run(context, &worker_client).await,
            WorkersCommand::Clean { name, force } => {
                return clean::run(context, &worker_client, name, force).await;
            }
            WorkersCommand::Scope { name, scope } => {
                let name = worker_client.resolve_running_name(name).await?;
                let text = format!("{name} now has the scope {}\n", scope.as_str());
                let scope_result = worker_client
                    .link
                    .call::<call::WorkerScope>(&SetScope { name: name.clone(), scope })
                    .await?;
                if let Ok(home) = context.home() {
                    messaging_scp::note_persons_scope(&home, &name)?;
                }
                return Ok(CliOutput::of(&scope_result, text));
            }
            WorkersCommand::Allow { name, other, remove } => {
                let name = worker_client.resolve_running_name(name).await?;
                let other_agent = worker_client.resolve_running_name(other).await?;
                let text = if remove {
                    format!(
                        "only their scopes now decide whether {name} and {other_agent} can exchange messages\n"
                    )
                } else {
                    format!("{name} and {other_agent} can now exchange messages\n")
                };
                let allow_params = Allow {
                    key: mailbox_key,
                    agent: name,
                    others: List::new(vec![other_agent])?,
                    mutual: true,
                    remove,
                };
                let scopes =
                    worker_client.link.call::<call::ScopeAllow>(&allow_params).await.map_err(
                        |fault| {
                            fault
                                .with_remedy_for_code(
                                    Code::NotFound,
                                    "see `messaging agents` for the names.",
                                )
                                .with_remedy_for_code(
                                    Code::Forbidden,
                                    "ask an ancestor of both, or your person, to run this command.",
                                )
                        },
                    )?;
                return Ok(CliOutput::of(&scopes, text));
            }
            WorkersCommand::Stop { names, all } => {
                let (mut names, ended) = worker_client.resolve_worker_names(names).await?;
                for worker in &ended {
                    // A stop also revokes the calls that are always allowed. The daemon may have forgotten the worker.
                    let _ = worker_client
                        .link
                        .call::<call::WorkerRetire>(&Retire::new(mailbox_key.clone(), worker.task))
                        .await;
                }
                if all || !names.is_empty() {
                    let stop_params =
                        StopWorkers { key: mailbox_key, names: caller::list(names)?, all };
                    let stop_result =
                        worker_client.link.call::<call::WorkerStop>(&stop_params).await?;
                    if stop_result.workers.is_empty() {
                        return Ok(CliOutput::of(&stop_result, "").with_note(text::NONE));
                    }
                    names = stop_result.workers.into_iter().map(|worker| worker.name).collect();
                }
                // The stop ends their prompts.
                worker_client.told = Some(messaging_runtime::clock::wall());
                (names, ended, false)
            }
            WorkersCommand::Wait { names, any, .. } => {
                let (names, ended) = worker_client.resolve_worker_names(names).await?;
                (names, ended, any)
            }
        };

        let mut wait_result = if !ended.is_empty() && (any || names.is_empty()) {
            WaitedWorkers { workers: Vec::new(), done: true }
        } else {
            worker_client.wait(names, any).await?
        };
        wait_result.workers.extend(ended);
        wait_result.workers.retain(|worker| !(any && wait_result.done) || worker.result.is_some());
        let observed = worker_client.fetch_observations(&wait_result.workers).await;
        let mut report =
            CliOutput::new(json!({"workers": observed}), render_results(context, &observed));
        let mut worker_results =
            wait_result.workers.iter().filter_map(|worker| worker.result.as_ref());
        if has_check_flag
            && worker_results.any(|end| end.reason != EndReason::Exited || end.exit != Some(0))
        {
            report.exit = crate::exit::CliExitCode::Failed;
        }
        Ok(worker_client
            .finish_wait(with_next_step(&worker_client, report, &observed).await, &wait_result)
            .await)
    }
}
