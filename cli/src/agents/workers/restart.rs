//! Finds the worker that a message is for, and restarts it if it has ended.
//! Spec: §11 "Workers"

use std::borrow::Borrow as _;

use messaging_actions::namesakes::worktree_name;
use messaging_actions::review::{self, WorkerRestartPlan};
use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::{b64, random};
use messaging_ipc::call::{self, MsgSend};
use messaging_ipc::methods::msg::{self, Sent};
use messaging_ipc::methods::people::{AgentState, ListAgents};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Printable, SessionKey, Target};
use messaging_ipc::shapes::Content;
use messaging_runtime::entropy::SystemRandom;
use messaging_worker::{KEEPER_RECONNECT, WorkerRunRecord};

use crate::agents::workers::{caller, launch};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::invocation::access;
use crate::terminal::prompt;

/// Returns the name under which the person's message reaches this repository's worker, or else `name`.
///
/// Errors: `ambiguous_address` if that worker has lost its name, and has no worktree.
pub(crate) async fn resolve_worker_recipient(
    context: &CliContext,
    link: &DaemonLink<'_>,
    key: &SessionKey,
    name: &SessionName,
) -> Result<SessionName, CliError> {
    // An agent's message never continues a worker.
    let socket_location = context.socket_location()?;
    if context.caller().is_agent() || !WorkerRunRecord::exists(&socket_location, name) {
        return Ok(name.clone());
    }
    let Some(displaced_worker) =
        caller::load_worker_name_index(context, link, key).await?.find_shadowed_run(name)
    else {
        return Ok(name.clone());
    };

    // An agent that is no worker may have the name by now.
    let agents = link.call::<call::AgentsList>(&ListAgents::CURRENT).await?.agents;
    if agents.iter().any(|agent| agent.agent == *name && agent.state != AgentState::Kept)
        && review::find_worker_record(link.borrow(), key, &socket_location, name)
            .await?
            .worker
            .result
            .is_some()
    {
        return Ok(name.clone());
    }

    if displaced_worker.worker.name != *name {
        return Ok(displaced_worker.worker.name);
    }
    worktree_name(&displaced_worker).ok_or_else(|| {
        let error_message = format!(
            "this repository's worker {name} has ended, and a worker in another folder has its \
             name"
        );
        CliError::new(Code::AmbiguousAddress, error_message).with_remedy(format!(
            "continue this one with `messaging spawn --resume {name} PROMPT`, or write to the \
             other as {name}@DEVICE."
        ))
    })
}

/// Restarts the worker that a refused message was for, after the person has confirmed its command.
/// `None` if the message is not the person's text for one of their workers.
pub(crate) async fn restart(
    context: &CliContext,
    link: &DaemonLink<'_>,
    send: &msg::Send,
) -> Result<Option<Sent>, CliError> {
    let (Target::Agent(to), [part]) = (&send.to, &send.parts[..]) else { return Ok(None) };
    let (Some(Content::Text(text)), Ok(())) = (part.content(), access::refuse_agent(context))
    else {
        return Ok(None);
    };
    let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
    let socket_location = context.socket_location()?;
    let record =
        match review::find_worker_record(link.borrow(), &send.key, &socket_location, &to.session)
            .await
        {
            Ok(record) if status.identity.as_ref().is_some_and(|me| me.person == to.person) => {
                record
            }
            _ => return Ok(None),
        };

    let worker_ended_error = |why: String| CliError::new(Code::UnknownSession, why);
    let mut restart_plan =
        WorkerRestartPlan::of(&context.socket_location()?, &record, send.key.clone(), text)
            .map_err(|why| {
                worker_ended_error(why.message).with_remedy("see `messaging spawn --help`.")
            })?;
    if let Some(sent) = resend_to_reconnecting_keeper(link, send).await? {
        return Ok(Some(sent));
    }

    if context.globals.yes || !prompt::can_ask() {
        context.print_to_stderr(&format!("{}\n", restart_plan.question));
    }
    if !context.confirm(&restart_plan.question).await.unwrap_or_default() {
        let error_message =
            format!("worker {} has ended, and its restart was not confirmed", to.session);
        return Err(worker_ended_error(error_message)
            .with_remedy("repeat the command and answer yes, or add --yes."));
    }

    // With the run's key, the daemon answers the message with that run, and delivers nothing.
    let generate_key =
        || Printable::parse(&b64::encode(&random::bytes::<16>(&mut SystemRandom))).ok();
    let idempotency_key = send.idempotency_key.clone().or_else(generate_key);
    restart_plan.request.key.clone_from(&idempotency_key);
    restart_plan.request.name = Some(to.session.clone());
    let restart_result =
        tokio::task::spawn_blocking(move || restart_plan.run(&socket_location)).await;
    restart_result
        .map_err(|_| CliError::new(Code::Internal, "spawn failed"))?
        .map_err(launch::to_cli_error)?;
    link.call::<MsgSend>(&msg::Send { idempotency_key, ..send.clone() }).await.map(Some)
}

/// Repeats a refused message for a moment, because a daemon that has just started does not know
/// the resting keepers yet. `None` if the worker has none.
async fn resend_to_reconnecting_keeper(
    link: &DaemonLink<'_>,
    send: &msg::Send,
) -> Result<Option<Sent>, CliError> {
    const ATTEMPTS: u32 = 8;

    for _ in 0..ATTEMPTS {
        tokio::time::sleep(KEEPER_RECONNECT / ATTEMPTS).await;
        match link.call::<MsgSend>(send).await {
            Err(fault) if fault.code == Code::UnknownSession => {}
            sent => return sent.map(Some),
        }
    }
    Ok(None)
}
