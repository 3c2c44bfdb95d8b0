//! The options, questions and errors of starting a worker.
//! Spec: §11 "Workers"

use std::path::Path;

use clap::builder::TypedValueParser;
use messaging_core::code::Code;
use messaging_core::peer_text::one_line;
use messaging_harness::shell::HookShell;
use messaging_harness::table::Harness;
use messaging_runtime::files;
use messaging_worker::{WorkerError, WorkerHarness, WorkerJob, WorkerRunRecord};

use crate::context::CliContext;
use crate::error::CliError;
use crate::input::body::TextPurpose;
use crate::invocation::access;
use crate::terminal::render;

/// Codex's flag that runs hooks which the person has not trusted.
pub(crate) const BYPASS_HOOK_TRUST: &str = "--dangerously-bypass-hook-trust";

/// The next step for a word that `spawn` cannot place.
pub(crate) const STRAY_WORD_REMEDY: &str = "put the prompt in quotes, and the harness's own options after `--`: `messaging spawn HARNESS \"PROMPT\" -- OPTIONS`.";

pub(crate) fn worker_harness_parser() -> impl TypedValueParser<Value = WorkerHarness> {
    Harness::value_parser(Harness::runs_unattended)
        .try_map(|harness| WorkerHarness::parse(harness.name()).ok_or("unknown harness"))
}

/// Asks the person about settings that a worker changed in its worktree, and records a yes.
pub(crate) async fn confirm_settings(
    context: &CliContext,
    cwd: &Path,
    changed: &[String],
) -> Result<bool, CliError> {
    let socket_location = context.socket_location()?;
    let worktree = files::real(cwd)
        .ok()
        .and_then(|cwd| messaging_worker::worktrees(&socket_location).containing(&cwd));
    let Some(worktree) = worktree else { return Ok(true) };
    if changed.is_empty() {
        return Ok(true);
    }
    if !ask_about_settings(context, &worktree.path().to_string_lossy(), changed).await? {
        return Ok(false);
    }

    worktree.accept_settings(cwd).map_err(|error| {
        CliError::local_failure(
            format!("cannot record the settings: {error}"),
            "check the repository's permissions.",
        )
    })?;
    Ok(true)
}

/// Names changed settings and their place, and returns whether the person accepts them.
pub(crate) async fn ask_about_settings(
    context: &CliContext,
    place: &str,
    changed: &[String],
) -> Result<bool, CliError> {
    let names = one_line(&changed.join(", "), 400);
    let place = render::safe_line(place);
    context.print_to_stderr(&format!(
        "The harness's settings in {place} have changed, and can run commands: {names}\n"
    ));

    let with_cause = |mut fault: CliError| {
        fault.message =
            format!("only the person can accept the changes to {names}; {}", fault.message).into();
        fault
    };
    access::require_person(context).map_err(with_cause)?;
    context.confirm("Start the harness with these settings.").await.map_err(with_cause)
}

/// Names the arguments of a worker's last run, if it had any.
pub(crate) fn earlier_arguments(old: &WorkerRunRecord) -> Option<String> {
    let command_line =
        old.job().filter(|job| matches!(job, WorkerJob::Harness { .. }))?.command_line();
    let line =
        HookShell::Posix.command_line(command_line.get(1..).filter(|rest| !rest.is_empty())?);
    let line = one_line(&messaging_core::secrets::redact(&line), 1_000);
    Some(format!("Its last run also had these arguments, which this one lacks: -- {line}"))
}

pub(crate) fn to_cli_error(refused: WorkerError) -> CliError {
    CliError::new(refused.code, refused.message)
        .with_remedy_for_code(Code::NotFound, "check the program's name, PATH and --cwd.")
        .with_remedy_for_code(
            Code::Internal,
            "fix the cause; `messaging workers --all` shows whether a worker was recorded.",
        )
        .with_remedy_for_code(Code::Expired, "start it again if you still need it.")
        .with_remedy_for_code(Code::InvalidState, "see `messaging agents` for the names in use.")
        .with_remedy_for_code(
            Code::Forbidden,
            "see `messaging workers` and `messaging config get workers.max`.",
        )
        .with_remedy_for_code(Code::TooLarge, TextPurpose::WorkerPrompt.too_long_remedy())
        .with_remedy_for_code(
            Code::RateLimited,
            "wait for a worker with `messaging workers wait --any`, or stop one.",
        )
}
