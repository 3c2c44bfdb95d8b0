//! What the commands that start, watch or write to workers have in common.
//! Spec: §11 "Workers"

pub(crate) mod caller;
pub(crate) mod launch;
mod prompts;
pub(crate) mod restart;
pub(crate) mod text;

use std::path::Path;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use messaging_client::Place;
use messaging_core::code::Code;
use messaging_core::peer_text::one_line;
use messaging_ipc::shapes::{Worker, WorkerScope};
use messaging_runtime::program::quoted;
use messaging_worker::{WorkerRunRecord, Worktree};

use crate::error::CliError;

/// Parses a scope.
pub(crate) fn scope_parser() -> impl TypedValueParser<Value = WorkerScope> {
    let name_parser = PossibleValuesParser::new(["none", "parent", "tree", "own", "team"]);
    name_parser.try_map(|name| WorkerScope::parse(&name).ok_or("unknown scope"))
}

pub(crate) fn require_worktree(place: &Place, worker: &Worker) -> Result<Worktree, CliError> {
    let name = &worker.name;
    let (Some(cwd), Some(_)) = (&worker.cwd, &worker.branch) else {
        let fault = CliError::new(Code::InvalidState, format!("worker {name} has no worktree"));
        return Err(fault.with_remedy(
            "see its changes with `git status`; `messaging spawn --worktree` keeps them apart.",
        ));
    };
    messaging_worker::worktrees(place).containing(Path::new(cwd)).ok_or_else(|| {
        let remedy = match &worker.branch {
            Some(branch) if WorkerRunRecord::of(place, worker.clone()).has_moved_checkout() => {
                format!(
                    "in the checkout's new folder, run `git merge {}`.",
                    quoted(&one_line(branch, 256))
                )
            }
            _ => format!("see its result with `messaging workers show {name}`."),
        };
        CliError::new(Code::NotFound, format!("the worktree of worker {name} was removed or moved"))
            .with_remedy(remedy)
    })
}

pub(crate) fn require_ended_worktree(place: &Place, worker: &Worker) -> Result<Worktree, CliError> {
    let name = &worker.name;
    let worktree = require_worktree(place, worker)?;
    worker.result.as_ref().map(|_| worktree).ok_or_else(|| {
        CliError::new(Code::InvalidState, format!("worker {name} is still running"))
            .with_remedy(format!("run `messaging wait {name}` or `messaging stop {name}` first."))
    })
}
