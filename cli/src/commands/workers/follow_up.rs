//! Continues a finished worker on the person's message.
//! Spec: §11 "Workers"

use std::borrow::Borrow as _;

use messaging_actions::review::{self, WorkerRestartPlan};
use messaging_core::code::Code;
use messaging_core::{b64, random};
use messaging_ipc::call::MsgSend;
use messaging_ipc::latest::call;
use messaging_ipc::params::{Nothing, msg};
use messaging_ipc::results::session::Sent;
use messaging_ipc::scalars::{Printable, Target};
use messaging_ipc::shapes::{Content, Worker};
use messaging_runtime::entropy::SystemRandom;
use messaging_worker::WorkerRunRecord;
use serde_json::json;

use super::WorkerApiClient;
use crate::commands::send::{MailOrTask, MessageArgs};
use crate::commands::spawn;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::render::CliOutput;
use crate::{access, prompt};

/// Hands a conflict or a failed check back to a worker. `text` is its task.
pub(super) async fn send(
    context: &CliContext,
    caller: &WorkerApiClient<'_>,
    worker: &Worker,
    text: &str,
) -> Result<CliOutput, CliError> {
    let record = WorkerRunRecord::of(&context.place()?, worker.clone());
    let name = record.handle();
    let next = match record.restart_request(caller.key.clone(), String::new()) {
        Err(why) => review::resolve_yourself(&record, &why),
        Ok(_) if context.caller().is_agent() => {
            format!("Next: give it that task with `messaging spawn --resume {name} PROMPT`.")
        }
        Ok(_) => {
            let status = caller.link.call::<call::DaemonStatus>(&Nothing {}).await?;
            let label = status.identity.as_ref().map(|me| format!("@{}", me.label));
            let letter = MessageArgs::chat_message_to(
                format!("me/{name}{}", label.unwrap_or_default()),
                text.to_owned(),
            );
            return letter.send(context, MailOrTask::Mail).await;
        }
    };
    let json = json!({"folder": worker.cwd, "instruction": text});
    Ok(CliOutput::new(
        json,
        super::review::escape_worker_text(context, &worker.name, &format!("{text}\n")),
    )
    .with_note(next))
}

/// Restarts the worker that a refused message was for, after the person has confirmed its command.
/// `None` if the message is not the person's text for one of their workers.
pub(in crate::commands) async fn restart(
    context: &CliContext,
    link: &DaemonLink<'_>,
    send: &msg::Send,
) -> Result<Option<Sent>, CliError> {
    let (Target::Agent(to), [part]) = (&send.to, &send.parts[..]) else { return Ok(None) };
    let (Some(Content::Text(text)), Ok(())) = (part.content(), access::require_person(context))
    else {
        return Ok(None);
    };
    let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
    let place = context.place()?;
    let record = match review::find(link.borrow(), &send.key, &place, &to.session).await {
        Ok(record) if status.identity.as_ref().is_some_and(|me| me.person == to.person) => record,
        _ => return Ok(None),
    };

    let ended = |why: String| CliError::new(Code::UnknownSession, why);
    let mut restart = WorkerRestartPlan::of(&context.place()?, &record, send.key.clone(), text)
        .map_err(|why| ended(why.message).next("see `messaging spawn --help`."))?;
    if context.globals.yes || !prompt::can_ask() {
        context.print_to_stderr(&format!("{}\n", restart.question));
    }
    if !context.confirm(&restart.question).await.unwrap_or_default() {
        let why = format!("worker {} has ended, and its restart was not confirmed", to.session);
        return Err(ended(why).next("repeat the command and answer yes, or add --yes."));
    }

    // With the run's key, the daemon answers the message with that run, and delivers nothing.
    let fresh = || Printable::parse(&b64::encode(&random::bytes::<16>(&mut SystemRandom))).ok();
    let idempotency_key = send.idempotency_key.clone().or_else(fresh);
    restart.request.key.clone_from(&idempotency_key);
    restart.request.name = Some(to.session.clone());
    let started = tokio::task::spawn_blocking(move || restart.run(&place)).await;
    started
        .map_err(|_| CliError::new(Code::Internal, "spawn failed"))?
        .map_err(spawn::to_cli_error)?;
    link.call::<MsgSend>(&msg::Send { idempotency_key, ..send.clone() }).await.map(Some)
}
