//! `messaging spawn --base`.
//! Spec: §11 "Workers"

use std::io;

use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::one_line;
use messaging_worker::{WorkerRequest, WorktreeBase};

use crate::agents::workers::caller::WorkerApiClient;
use crate::agents::workers::{launch, require_ended_worktree};
use crate::context::CliContext;
use crate::error::CliError;
use crate::invocation::access;
use crate::terminal::prompt;

/// Resolves a base, and asks about the programs that its unmerged work chooses. `None` if the person declines.
pub(super) async fn resolve_and_confirm(
    context: &CliContext,
    caller: &WorkerApiClient<'_>,
    request: &WorkerRequest,
    name: &str,
) -> Result<Option<WorktreeBase>, CliError> {
    let name = messaging_core::input::value(name);
    let mut base = resolve(context, caller, request, name).await?;
    if !base.changed_settings.is_empty()
        && !launch::ask_about_settings(context, name, &base.changed_settings).await?
    {
        return Ok(None);
    }

    base.runs_setup = context.globals.yes;
    if let Some(command) = &base.setup
        && !base.runs_setup
        && prompt::can_ask()
        && access::require_person(context).is_ok()
    {
        let question = format!(
            "Your setup command runs on the unmerged work of {name}, and may run its scripts: {command}"
        );
        base.runs_setup = prompt::confirm(&question).await?;
        return Ok(base.runs_setup.then_some(base));
    }
    Ok(Some(base))
}

/// Reads a name as a worker with a worktree, or else as a branch or a commit.
async fn resolve(
    context: &CliContext,
    caller: &WorkerApiClient<'_>,
    request: &WorkerRequest,
    name: &str,
) -> Result<WorktreeBase, CliError> {
    let socket_location = context.socket_location()?;
    let base_error = |error: io::Error| {
        let code = if error.kind() == io::ErrorKind::NotFound {
            Code::NotFound
        } else {
            Code::InvalidState
        };
        CliError::new(code, one_line(&error.to_string(), 600))
            .with_remedy("see `git branch` and `messaging workers` for what --base can name.")
    };
    let git_base = request.find_base(&socket_location, name);
    let record = match SessionName::parse(name) {
        Ok(worker) => caller.find_record(worker).await.ok(),
        Err(_) => None,
    };
    let Some(record) = record.filter(|record| git_base.is_err() || record.worktree().is_some())
    else {
        return git_base.map_err(base_error);
    };

    let worktree = require_ended_worktree(&socket_location, &record.worker)?;
    if git_base.is_ok() {
        let remedy = format!(
            "write refs/heads/{name} for the branch, or worker-{} for the worker.",
            one_line(worktree.id(), 256)
        );
        return Err(CliError::usage(format!("both git and a worker have the name {name}"), remedy));
    }
    let commit = worktree.commit_files().map_err(base_error)?;
    request.find_base(&socket_location, &commit).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => CliError::usage(
            format!("worker {name} is in another repository"),
            "run this in its checkout.",
        ),
        _ => base_error(error),
    })
}
