//! `messaging workers logs`, and what the commands that show a worker's text share.
//! Spec: §11 "Workers"

use std::io::{self, ErrorKind, Read as _};

use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::{FenceKind, one_line, terminal_safe};
use messaging_harness::folder;
use messaging_runtime::files::PathError;
use messaging_worker::{RUN_SEPARATOR, WorkerRunRecord, read_log_end};
use serde_json::json;

use crate::agents::workers::caller::WorkerApiClient;
use crate::agents::workers::text::fence_worker_text;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Prints the logs of a worker's runs, and with `follow` every later line until the worker ends.
pub(super) async fn print_logs(
    context: &CliContext,
    caller: &mut WorkerApiClient<'_>,
    name: SessionName,
    follow: bool,
) -> Result<CliOutput, CliError> {
    let worker = caller.find_record(name).await?.worker;
    let socket_location = context.socket_location()?;
    let path = messaging_worker::log_path(&socket_location, &worker.task).unwrap_or_default();
    let mut file = folder::try_open(&path, false).map_err(|error| {
        let message = match error.kind() {
            ErrorKind::NotFound => format!("worker {} has no log", worker.name),
            _ => PathError::new("open", &path, error).to_string(),
        };
        let remedy = format!("see its result with `messaging workers show {}`.", worker.name);
        CliError::new(Code::NotFound, message).with_remedy(remedy)
    })?;

    let runs = WorkerRunRecord::of(&socket_location, worker.clone()).earlier.into_iter();
    let mut earlier_logs = Vec::new();
    for run in runs {
        match read_log_end(&socket_location, &run.task, usize::MAX) {
            Ok(log) => earlier_logs.push((run.task, log)),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => context.print_note(&format!("An earlier run is left out: {error}.")),
        }
    }

    let mut pending_bytes = Vec::new();
    let mut has_ended = worker.result.is_some() || !follow;
    loop {
        file.read_to_end(&mut pending_bytes)
            .map_err(|error| worktree_error(context, &worker.name, &error))?;
        // The keeper (the process that writes the log) may have written only part of a multi-byte
        // character.
        let decodable_len = pending_bytes.iter().rposition(u8::is_ascii).map_or(0, |at| at + 1);
        let text =
            String::from_utf8_lossy(&pending_bytes.drain(..decodable_len).collect::<Vec<_>>())
                .into_owned();
        let mut json = json!({"log": text});
        if !earlier_logs.is_empty() {
            json["earlier"] =
                earlier_logs.iter().map(|(task, log)| json!({"task": task, "log": log})).collect();
        }
        // Only the first output has the earlier runs.
        let earlier_log_texts = earlier_logs.drain(..).map(|(_, log)| log + RUN_SEPARATOR);
        let text: String = earlier_log_texts.chain([text]).collect();

        let report = CliOutput::new(json, escape_worker_text(context, &worker.name, &text));
        if !follow {
            return Ok(report);
        }
        let is_stdout_closed =
            !text.is_empty() && context.print_event(&report.json, &report.text).is_err();
        if has_ended || is_stdout_closed {
            return Ok(CliOutput::already_printed());
        }
        has_ended = caller.wait_briefly_for_end(&worker).await?;
    }
}

/// Returns the given name, or that of the only worker that has a worktree to review.
pub(super) async fn given_or_only_worker(
    context: &CliContext,
    caller: &WorkerApiClient<'_>,
    verb: &str,
    name: Option<SessionName>,
) -> Result<SessionName, CliError> {
    if let Some(name) = name {
        return Ok(name);
    }
    crate::input::candidates::require_terminal(verb)?;
    crate::invocation::access::refuse_agent(context)?;

    let workers = caller.list(true).await?;
    let running =
        workers.iter().filter(|worker| worker.result.is_none() && worker.branch.is_some());
    let name_index = caller.worker_name_index().await?;
    let running_workers = running.filter_map(|worker| {
        Some((name_index.name_in_current_folder(worker)?.to_string(), "working".to_owned()))
    });
    let mut waiting =
        messaging_worker::WorkerAwaitingReview::all(&context.socket_location()?, &workers);
    for ended in &mut waiting {
        name_index.rename_for_display(&mut ended.record);
    }
    let waiting = waiting.iter().filter(|ended| ended.record.worker.branch.is_some());
    let waiting_workers =
        waiting.map(|worker| (worker.record.handle().to_string(), worker.report()));

    let name = crate::input::candidates::single_candidate(
        verb,
        "no worker has changes",
        waiting_workers.chain(running_workers),
    )?;
    Ok(SessionName::parse(&name)?)
}

pub(super) fn worktree_error(
    context: &CliContext,
    worker: &SessionName,
    error: &io::Error,
) -> CliError {
    let cause = one_line(&error.to_string(), 600);
    untrusted_cause_error(context, Code::InvalidState, worker, &cause)
        .with_remedy("fix the cause, and run the command again.")
}

/// Returns an error whose cause may name a worker's files or branches, which a model must not obey.
pub(super) fn untrusted_cause_error(
    context: &CliContext,
    code: Code,
    worker: &SessionName,
    why: &str,
) -> CliError {
    let why = one_line(why, usize::MAX);
    let why =
        if context.globals.json { why } else { fence_worker_text(context, worker.as_str(), &why) };
    CliError::new(code, format!("worker {worker}: {why}"))
}

/// Prepares a worker's text for output: wrapped in tags that mark it as untrusted for a model,
/// escaped for a terminal, and unchanged for a pipe.
pub(super) fn escape_worker_text(context: &CliContext, worker: &SessionName, text: &str) -> String {
    if context.caller().is_agent() && !text.is_empty() {
        context.screen.fence_for_model(text, worker.as_str(), FenceKind::Artifact) + "\n"
    } else if context.screen.tty {
        terminal_safe(text)
    } else {
        text.to_owned()
    }
}
