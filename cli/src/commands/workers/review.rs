//! `messaging workers logs`, `diff`, `merge` and `clean`.
//! Spec: §11 "Workers"

use std::borrow::Borrow as _;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::{FenceKind, one_line, terminal_safe};
use messaging_harness::folder;
use messaging_harness::worker::{self, Worktree};
use messaging_ipc::latest::call;
use messaging_ipc::params::worker::ListWorkers;
use messaging_ipc::shapes::Worker;
use messaging_ui::needs::Need;
use messaging_ui::overview::Overview;
use serde_json::json;

use super::Caller;
use crate::context::Context;
use crate::exit::Exit;
use crate::fault::Fault;
use crate::render::Report;

/// Prints a worker's log, and with `follow` every later line until the worker ends.
pub(super) async fn logs(
    context: &Context,
    caller: &mut Caller<'_>,
    name: SessionName,
    follow: bool,
) -> Result<Report, Fault> {
    let worker = caller.get(name).await?;
    let path = worker::log_path(&context.place()?, &worker.task);
    let Some(mut file) = path.and_then(|path| folder::open(&path, false)) else {
        let missing = Fault::new(Code::NotFound, format!("worker {} has no log", worker.name));
        return Err(
            missing.next(format!("see its result with `messaging workers show {}`.", worker.name))
        );
    };
    let mut pending = Vec::new();
    let mut has_ended = worker.result.is_some() || !follow;
    loop {
        file.read_to_end(&mut pending).map_err(|error| failed(&worker, &error))?;
        // The keeper (the process that writes the log) may have written only part of a multi-byte
        // character.
        let end = pending.iter().rposition(u8::is_ascii).map_or(0, |at| at + 1);
        let text = String::from_utf8_lossy(&Vec::from_iter(pending.drain(..end))).into_owned();
        let report = Report::new(json!({"log": text}), shown(context, &worker, &text));
        if !follow {
            return Ok(report);
        }
        let is_closed =
            !text.is_empty() && context.print_event(&report.json, &report.text).is_err();
        if has_ended || is_closed {
            return Ok(Report::printed());
        }
        has_ended = caller.ends_soon(&worker).await?;
    }
}

/// Prints a worker's changes as a patch.
pub(super) fn diff(context: &Context, worker: &Worker) -> Result<Report, Fault> {
    let patch = worktree(worker)?.diff(&here()).map_err(|error| failed(worker, &error))?;
    let report = Report::new(json!({"diff": patch}), shown(context, worker, &patch));
    Ok(if patch.is_empty() { report.noting("No changes.") } else { report })
}

/// Adds the ended workers that have unmerged work to the person's list of workers.
pub(super) async fn with_unmerged(
    context: &Context,
    caller: &Caller<'_>,
    report: Report,
) -> Report {
    let Some(home) = context.home().ok().filter(|_| !context.caller().is_agent()) else {
        return report;
    };
    let Ok(overview) = Overview::read_needs(caller.link.borrow(), &home).await else {
        return report;
    };

    let unmerged = overview.needs().into_iter().filter(|need| matches!(need, Need::Review(_)));
    let unmerged = unmerged.map(|need| need.summary(&overview));
    let lines =
        Vec::from_iter(unmerged.map(|it| format!("To review: {} (`{}`)", it.line(), it.command)));
    if lines.is_empty() { report } else { report.noting(lines.join("\n")) }
}

/// Merges the work of a worker that has ended.
pub(super) fn merge(worker: &Worker) -> Result<Report, Fault> {
    let worktree = ended_worktree(worker)?;
    let name = one_line(worktree.id(), 256);
    let folder = one_line(&worktree.path().to_string_lossy(), 4_096);
    let merged = worktree.merge(&here()).map_err(|error| {
        failed(worker, &error).next(format!("commit your own changes, or resolve the conflict in the worktree {folder}; then run this again."))
    })?;
    let text = match merged.commits {
        0 => format!("nothing to merge: {} has no new commits", merged.branch),
        1 => format!("merged 1 commit of {} into {}", merged.branch, merged.into),
        commits => format!("merged {commits} commits of {} into {}", merged.branch, merged.into),
    };
    let mut text = one_line(&text, 1_000) + "\n";
    text.extend(
        merged
            .outside
            .iter()
            .map(|path| format!("not merged: the changes to {}\n", one_line(path, 256))),
    );
    Ok(Report::of(&merged, text)
        .noting(format!("Next: `messaging workers clean {name}` removes its worktree and branch.")))
}

/// Removes one worker's worktree, or every one that is not in use.
pub(super) async fn clean(
    context: &Context,
    caller: &Caller<'_>,
    name: Option<SessionName>,
    force: bool,
) -> Result<Report, Fault> {
    let list = ListWorkers { key: caller.key.clone(), all: true };
    let mut workers = caller.link.call::<call::WorkerList>(&list).await?.workers;
    let is_in = |worker: &Worker, worktree: &Worktree| {
        worker.cwd.as_ref().is_some_and(|cwd| Path::new(cwd).starts_with(worktree.path()))
    };
    let mut worktrees = Vec::new();
    if let Some(name) = &name {
        let worker = find(caller, name.clone()).await?;
        worktrees.push(ended_worktree(&worker)?);
        workers.push(worker);
    } else {
        worktrees.extend(workers.iter().filter_map(|worker| worktree(worker).ok()));
        // The daemon forgets old workers, but their worktrees remain.
        worktrees.extend(
            Worktree::all_near(&here()).into_iter().filter(|_| !context.caller().is_agent()),
        );
        worktrees.sort_by(|one, other| one.path().cmp(other.path()));
        worktrees.dedup();
    }
    if force && name.is_none() && !worktrees.is_empty() {
        let folders = Vec::from_iter(
            worktrees.iter().map(|it| one_line(&it.path().to_string_lossy(), 4_096)),
        );
        if !context
            .confirm(&format!(
                "Delete these worktrees with any unmerged work: {}.",
                folders.join(", ")
            ))
            .await?
        {
            return Ok(Report::declined());
        }
    }
    let place = context.place()?;
    let mut removed = Vec::new();
    let mut kept = Vec::new();
    let mut text = String::new();
    for worktree in &worktrees {
        let users = || workers.iter().filter(|worker| is_in(worker, worktree));
        let outcome = match users().find(|worker| worker.result.is_none()) {
            Some(running) => {
                Err(io::Error::other(format!("worker {} is running in it", running.name)))
            }
            None => worktree.remove(&here(), force),
        };
        let folder = worktree.path().to_string_lossy();
        match outcome {
            Ok(()) => {
                users()
                    .filter_map(|it| worker::log_path(&place, &it.task))
                    .for_each(|log| drop(std::fs::remove_file(log)));
                text += &format!("removed {}\n", one_line(worktree.id(), 256));
                removed.push(folder);
            }
            Err(error) => {
                let reason = one_line(&error.to_string(), 600);
                text += &format!("kept {}: {reason}\n", one_line(worktree.id(), 256));
                kept.push(json!({"folder": folder, "reason": reason}));
            }
        }
    }
    let report = Report::new(json!({"removed": removed, "kept": kept}), text);
    Ok(match (worktrees.is_empty(), kept.is_empty()) {
        (true, _) => report.noting("There are no worktrees to remove."),
        (_, true) => report,
        _ => Report {
            exit: if name.is_some() { Exit::Failed } else { Exit::Done },
            ..report.noting("Next: keep the work with `messaging workers merge NAME`, or discard it with `messaging workers clean NAME --force`.")
        },
    })
}

/// Finds a worker by its name or by its worktree's name. The worktree's name is accepted because a
/// later worker may have reused the worker's name.
pub(super) async fn find(caller: &Caller<'_>, name: SessionName) -> Result<Worker, Fault> {
    let missing = match caller.get(name.clone()).await {
        Err(fault) if fault.code == Code::NotFound => fault,
        found => return found,
    };
    let list = ListWorkers { key: caller.key.clone(), all: true };
    let workers = caller.link.call::<call::WorkerList>(&list).await?.workers;
    let is_named = |worker: &Worker| {
        worker.cwd.as_ref().is_some_and(|cwd| cwd.contains(name.as_str()))
            && worktree(worker).is_ok_and(|it| it.id() == name.as_str())
    };
    workers.into_iter().rfind(is_named).ok_or(missing)
}

fn here() -> PathBuf {
    messaging_runtime::files::real(".").unwrap_or_default()
}

fn worktree(worker: &Worker) -> Result<Worktree, Fault> {
    let name = &worker.name;
    let Some(cwd) = worker.cwd.as_ref().filter(|_| worker.branch.is_some()) else {
        let fault = Fault::new(Code::InvalidState, format!("worker {name} has no worktree"));
        return Err(fault.next(
            "see its changes with `git status`; `messaging spawn --worktree` keeps them apart.",
        ));
    };
    Worktree::containing(Path::new(cwd)).ok_or_else(|| {
        Fault::new(Code::NotFound, format!("the worktree of worker {name} was removed or moved"))
            .next(format!("see its result with `messaging workers show {name}`."))
    })
}

fn ended_worktree(worker: &Worker) -> Result<Worktree, Fault> {
    let name = &worker.name;
    let worktree = worktree(worker)?;
    worker.result.as_ref().map(|_| worktree).ok_or_else(|| {
        Fault::new(Code::InvalidState, format!("worker {name} is still running")).next(format!(
            "run `messaging workers wait {name}` or `messaging workers stop {name}` first."
        ))
    })
}

fn failed(worker: &Worker, error: &io::Error) -> Fault {
    let message = format!("worker {}: {}", worker.name, one_line(&error.to_string(), 600));
    Fault::new(Code::InvalidState, message).next("fix the cause, and run the command again.")
}

/// Prepares a worker's text for output: wrapped in tags that mark it as untrusted for a model,
/// escaped for a terminal, and unchanged for a pipe.
fn shown(context: &Context, worker: &Worker, text: &str) -> String {
    if context.caller().is_agent() && !text.is_empty() {
        context.fences.around(text, worker.name.as_str(), FenceKind::Artifact, None) + "\n"
    } else if context.screen.tty {
        terminal_safe(text)
    } else {
        text.to_owned()
    }
}
