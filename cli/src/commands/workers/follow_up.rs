//! Continues a finished worker on the person's message, or with a conflict or a failed check.
//! Spec: §11 "Workers"

use messaging_actions::merge::HandedBackWork;
use messaging_actions::review;
use messaging_core::code::Code;
use messaging_core::peer_text::one_line;
use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::Worker;
use messaging_worker::{WorkerHarness, WorkerJob, WorkerRequest, WorkerRunRecord};
use serde_json::json;

use super::review::escape_worker_text;
use crate::agents::workers::caller::WorkerApiClient;
use crate::agents::workers::launch;
use crate::agents::workers::text::fence_worker_text;
use crate::context::CliContext;
use crate::error::CliError;
use crate::mail::sending::{MailOrTask, MessageArgs};
use crate::terminal::render::CliOutput;

/// Hands a conflict or a failed check back to a worker, or else shows what is left to fix.
pub(super) async fn send(
    context: &CliContext,
    caller: &WorkerApiClient<'_>,
    worker: &Worker,
    work: &HandedBackWork,
) -> Result<CliOutput, CliError> {
    let socket_location = context.socket_location()?;
    let record = WorkerRunRecord::of(&socket_location, worker.clone());
    let name = record.handle();
    let mut json = json!({"folder": worker.cwd, "instruction": work.instruction});

    let mut text = String::new();
    let next_step_hint = match record.restart_request(caller.key.clone(), String::new()) {
        Err(why) => {
            // A script passes the instruction on to its own tool.
            if !context.screen.tty {
                text =
                    escape_worker_text(context, &worker.name, &format!("{}\n", work.instruction));
            }
            review::resolve_yourself(&record, work.verb, &why)
        }
        Ok(_) if !context.caller().is_agent() => {
            let status = caller.link.call::<call::DaemonStatus>(&Nothing {}).await?;
            let label = status.identity.as_ref().map(|me| format!("@{}", me.label));
            let message = MessageArgs::chat_message_to(
                format!("me/{name}{}", label.unwrap_or_default()),
                work.instruction.clone(),
            );
            return message.send(context, MailOrTask::Mail).await;
        }
        Ok(recorded) => {
            match resume_request_for_agent(&record, &recorded, caller.key.clone(), work) {
                Some(request) => {
                    let started = tokio::task::spawn_blocking(move || {
                        messaging_worker::spawn(&socket_location, request)
                    });
                    let started_worker = started
                        .await
                        .map_err(|_| CliError::new(Code::Internal, "spawn failed"))?
                        .map_err(launch::to_cli_error)?;
                    json["taskId"] = json!(started_worker.worker.task);
                    let next = format!(
                        "Next: `messaging wait {name}`, then `messaging {} {name}`.",
                        work.verb
                    );
                    return Ok(CliOutput::new(json, format!("continued {name}\n")).with_note(next));
                }
                None => {
                    let task = match work.failure {
                        Some(_) => "Fix this failure without weakening the check: FAILURE",
                        None => "Resolve the merge conflicts in FILES",
                    };
                    format!(
                        "Next: {name} has not been continued, because only you can repeat its arguments. Run `messaging spawn \
                     --resume {name} \"{task}. Do not stage or commit.\" -- ARGUMENTS`, with the arguments that you started it \
                     with, and with --acp if it had that."
                    )
                }
            }
        }
    };
    Ok(CliOutput::new(json, text + &describe_remaining_problems(context, worker, work))
        .with_note(next_step_hint))
}

/// Returns the run that `spawn --resume` would start, unless the last run had its own arguments.
///
/// A worker can write its record, so the record may only prevent or limit the run.
fn resume_request_for_agent(
    record: &WorkerRunRecord,
    recorded: &WorkerRequest,
    parent: SessionKey,
    work: &HandedBackWork,
) -> Option<WorkerRequest> {
    if !matches!(&recorded.job, WorkerJob::Harness { extra, .. } if extra.is_empty()) {
        return None;
    }

    let job = WorkerJob::Harness {
        preset: WorkerHarness::parse(record.worker.harness.as_deref()?)?,
        prompt: work.instruction.clone(),
        extra: Vec::new(),
        resume: record.worker.conversation.clone(),
    };
    Some(WorkerRequest {
        limit_seconds: recorded.limit_seconds,
        no_ask: recorded.no_ask,
        ..record.resume_request(parent, job).ok()?
    })
}

/// Lists the conflicting files and the check's output, both as the worker's text.
fn describe_remaining_problems(
    context: &CliContext,
    worker: &Worker,
    work: &HandedBackWork,
) -> String {
    let mut text = String::new();
    if !work.conflicts.is_empty() {
        let files = one_line(&work.conflicts.join(", "), 4_000);
        text +=
            &format!("Conflicts: {}\n", fence_worker_text(context, worker.name.as_str(), &files));
    }
    if let Some(output) = &work.failure {
        let output = escape_worker_text(context, &worker.name, output);
        text += &format!("The check failed:\n{}\n", output.trim_end());
    }
    text
}
