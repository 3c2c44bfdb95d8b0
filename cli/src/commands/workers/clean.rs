//! `messaging workers clean` and `discard`.
//! Spec: §11 "Workers"

use std::io;
use std::path::Path;

use clap_complete::ArgValueCompleter;
use messaging_actions::wording::count_with_noun;
use messaging_actions::workers::current_folder;
use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::one_line;
use messaging_ipc::shapes::Worker;
use messaging_worker::offer::OffersFile;
use messaging_worker::{WorkerRecordFolder, WorkerRunRecord, WorkerStage, Worktree};
use serde_json::json;

use super::work::{WorkName, imported_worktree_name, worktree_without_worker};
use crate::agents::workers::caller::WorkerApiClient;
use crate::agents::workers::require_ended_worktree;
use crate::agents::workers::text::fence_worker_text;
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::help::complete;
use crate::terminal::render::CliOutput;
use crate::terminal::screen::OutputSettings;

/// Delete a worker's worktree and branch, with its unmerged work
///
/// It asks first. A branch that `messaging pr` has pushed stays at the remote.
///
/// Examples:
///   messaging discard tax
///   messaging discard tax --yes
///
/// See also: messaging workers clean, messaging stop
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DiscardArgs {
    /// The worker, its worktree's name, or an offer's address
    #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
    name: WorkName,
}

impl DiscardArgs {
    pub(in crate::commands) async fn run(
        self,
        context: &CliContext,
        caller: &WorkerApiClient<'_>,
    ) -> Result<CliOutput, CliError> {
        let name = match self.name {
            WorkName::Local(name) => name,
            WorkName::Offer(address) => imported_worktree_name(context, caller, &address).await?,
        };
        remove_leftovers(context, caller, Some(name), true, true).await
    }
}

/// What is left of a worker.
enum WorkerLeftovers {
    Worktree(Worktree),
    /// An offer's old branch, the work in a checkout that has moved, the entry of an interrupted worker, or only
    /// the calls that it is always allowed.
    Record(Box<WorkerRunRecord>),
}

impl WorkerLeftovers {
    fn name(&self, screen: &OutputSettings) -> String {
        match self {
            Self::Worktree(worktree) if screen.tty => one_line(&worktree.name(), 256),
            Self::Worktree(worktree) => one_line(worktree.id(), 256),
            Self::Record(record) => record.worker.name.to_string(),
        }
    }

    /// Returns the folder that it has or had to itself.
    fn folder(&self) -> Option<String> {
        match self {
            Self::Worktree(worktree) => Some(worktree.path().to_string_lossy().into_owned()),
            Self::Record(record) if record.worker.branch.is_some() => record.worker.cwd.clone(),
            Self::Record(_) => None,
        }
    }

    fn belongs_to(&self, worker: &Worker) -> bool {
        match self {
            Self::Worktree(worktree) => {
                worker.cwd.as_ref().is_some_and(|cwd| Path::new(cwd).starts_with(worktree.path()))
            }
            Self::Record(record) => record.worker.task == worker.task,
        }
    }
}

/// Removes what is left of one worker, or of all that have ended.
pub(super) async fn run(
    context: &CliContext,
    caller: &WorkerApiClient<'_>,
    name: Option<SessionName>,
    force: bool,
) -> Result<CliOutput, CliError> {
    let needs_confirmation = force && name.is_none();
    remove_leftovers(context, caller, name, force, needs_confirmation).await
}

async fn remove_leftovers(
    context: &CliContext,
    caller: &WorkerApiClient<'_>,
    name: Option<SessionName>,
    force: bool,
    asks: bool,
) -> Result<CliOutput, CliError> {
    let socket_location = context.socket_location()?;
    let is_person = !context.caller().is_agent();
    let known = caller
        .list(true)
        .await?
        .into_iter()
        .map(|worker| WorkerRunRecord::of(&socket_location, worker));
    let mut records: Vec<_> = known.into_iter().collect();
    if is_person {
        records.extend(WorkerRunRecord::all_unclosed(&socket_location));
    }
    records.sort_by_key(|record| record.worker.task);
    records.dedup_by_key(|record| record.worker.task);

    let branches: Vec<_> = WorkerRecordFolder::Branch
        .records(&socket_location)
        .into_iter()
        .map(|record| record.worker.task)
        .collect();
    let allowed_calls = caller.allowed_calls().await?;
    let has_leftovers = |record: &WorkerRunRecord| {
        let is_interrupted =
            || WorkerStage::of(std::slice::from_ref(record)) == [WorkerStage::Interrupted];
        branches.contains(&record.worker.task)
            || record.has_moved_checkout()
            || (record.worker.branch.is_none()
                && (is_interrupted() || allowed_calls.contains_key(&record.worker.name)))
    };
    let all_leftovers = match &name {
        Some(name) => match caller.find_record(name.clone()).await {
            Ok(record) if has_leftovers(&record) => vec![WorkerLeftovers::Record(record.into())],
            Ok(record) => {
                vec![WorkerLeftovers::Worktree(require_ended_worktree(
                    &socket_location,
                    &record.worker,
                )?)]
            }
            Err(fault) if fault.code == Code::NotFound => {
                vec![WorkerLeftovers::Worktree(
                    worktree_without_worker(context, name)?.ok_or(fault)?,
                )]
            }
            Err(fault) => return Err(fault),
        },
        None => {
            let mut worktrees: Vec<_> =
                records.iter().filter_map(WorkerRunRecord::worktree).collect();
            // The worktrees of an earlier version have no record.
            let offers =
                OffersFile::read(&context.home()?).map(|file| file.offers).unwrap_or_default();
            let folders = offers.into_values().map(|offer| offer.cwd).chain([current_folder()]);
            if is_person {
                let worktree_registry = messaging_worker::worktrees(&socket_location);
                worktrees
                    .extend(folders.flat_map(|folder| worktree_registry.all_of_checkout(&folder)));
            }
            worktrees.sort_by(|one, other| one.path().cmp(other.path()));
            worktrees.dedup();

            let others = records.iter().filter(|record| has_leftovers(record));
            let leftover_records =
                others.map(|record| WorkerLeftovers::Record(record.clone().into()));
            worktrees.into_iter().map(WorkerLeftovers::Worktree).chain(leftover_records).collect()
        }
    };

    let folders: Vec<_> = all_leftovers
        .iter()
        .filter_map(WorkerLeftovers::folder)
        .map(|folder| one_line(&folder, 4_096))
        .collect();
    let mut question = format!(
        "Delete {}, with any unmerged work: {}.",
        count_with_noun(folders.len() as u64, "worktree"),
        folders.join(", ")
    );
    if let [WorkerLeftovers::Worktree(worktree)] = &all_leftovers[..] {
        question.extend(worktree.dependents_warning().map(|warning| format!(" {warning}")));
    }
    if asks && !folders.is_empty() && !context.confirm(&question).await? {
        return Ok(CliOutput::declined());
    }

    let mut removed_leftovers = Vec::new();
    let mut kept_leftovers = Vec::new();
    let mut text = String::new();
    for remains in &all_leftovers {
        let runs: Vec<_> =
            records.iter().filter(|record| remains.belongs_to(&record.worker)).cloned().collect();
        if let WorkerLeftovers::Worktree(worktree) = remains {
            super::merge::recover_interrupted_merge(context, worktree);
        }
        let stages = WorkerStage::of(&runs);
        let name = remains.name(&context.screen);
        let note = match remove(remains, &runs, force) {
            Ok(note) => note,
            Err(error) => {
                let reason = one_line(&error.to_string(), 600);
                text += &format!("kept {name}: {}\n", fence_worker_text(context, &name, &reason));
                kept_leftovers.push(json!({"folder": remains.folder(), "reason": reason}));
                continue;
            }
        };
        if let Some(note) = note {
            context.print_note(&fence_worker_text(context, &name, &note));
        }

        for (run, stage) in runs.into_iter().zip(stages) {
            for task in run.earlier.iter().map(|earlier| &earlier.task).chain([&run.worker.task]) {
                let _ =
                    messaging_worker::log_path(&socket_location, task).map(std::fs::remove_file);
            }
            let outcome = match stage {
                WorkerStage::Merged | WorkerStage::Done => stage,
                _ if force => WorkerStage::Discarded,
                _ => WorkerStage::Done,
            };
            caller.record_outcome(run, outcome).await;
        }
        text += &format!("removed {name}\n");
        removed_leftovers.extend(remains.folder());
    }

    let report =
        CliOutput::new(json!({"removed": removed_leftovers, "kept": kept_leftovers}), text);
    Ok(match (all_leftovers.is_empty(), kept_leftovers.is_empty()) {
        (true, _) => report.with_note("There are no worktrees to remove."),
        (_, true) => report,
        _ => CliOutput {
            exit: if name.is_some() { CliExitCode::Failed } else { CliExitCode::Done },
            ..report.with_note(
                "Next: keep the work with `messaging merge NAME`, and copy any files that git ignores. Or discard \
                 it with `messaging discard NAME`.",
            )
        },
    })
}

fn remove(
    remains: &WorkerLeftovers,
    runs: &[WorkerRunRecord],
    force: bool,
) -> io::Result<Option<String>> {
    if let Some(running) = runs.iter().find(|run| run.worker.result.is_none()) {
        return Err(io::Error::other(format!("worker {} is running in it", running.worker.name)));
    }
    match remains {
        WorkerLeftovers::Worktree(worktree) => worktree.remove(&current_folder(), force),
        WorkerLeftovers::Record(record) if record.has_moved_checkout() && !force => {
            let branch = record.worker.branch.as_deref().unwrap_or_default();
            Err(io::Error::other(format!(
                "its checkout has moved, and has its work on the branch {branch}"
            )))
        }
        WorkerLeftovers::Record(record) => record.delete_branch(force),
    }
}
