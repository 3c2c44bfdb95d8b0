//! Keeps a guarded sender's text from an agent's shell, or guards the agent's turn first, and limits what such a turn sends.
//! Spec: §11 "Guarded turns"

use messaging_client::Client;
use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::{jcs, json};
use messaging_harness::caller::ProcessCallerKind;
use messaging_harness::guard::release::{self, GuardedTextFilter, WithheldTextError};
use messaging_ipc::current::call::DaemonStatus;
use messaging_ipc::error::AGENTS_SHELL;
use messaging_ipc::latest::GuardedSender;
use messaging_ipc::methods::{Method, SenderText};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::SessionKey;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::context::CliContext;
use crate::error::CliError;

/// Whether a method sends a message, or its result can have a sender's text.
pub(crate) const fn applies_to(method: Method) -> bool {
    matches!(method, Method::MsgSend) || !matches!(method.sender_text(), SenderText::Absent)
}

/// Calls such a method for an agent. Reading one item starts the guard, and so does a list in JSON.
pub(crate) async fn call(
    context: &CliContext,
    daemon: &Client,
    agent: &SessionKey,
    method: Method,
    params: Value,
) -> Result<Value, CliError> {
    let Some(filter) = GuardedTextFilter::of_command(&context.socket_location()?, agent)
        .map_err(withheld_error)?
    else {
        return Ok(daemon.call_json(method, params).await?);
    };

    call_filtered(context, daemon, &filter, method, params).await
}

async fn call_filtered(
    context: &CliContext,
    daemon: &Client,
    filter: &GuardedTextFilter,
    method: Method,
    mut params: Value,
) -> Result<Value, CliError> {
    if method == Method::MsgSend
        && let Some(sender) = filter.guarded_sender()
    {
        params = mark_send(daemon, sender, &params).await?;
    }
    match method.sender_text() {
        SenderText::Absent | SenderText::Listed(_) => {}
        SenderText::Whole => {
            let ids = ["id", "taskId"]
                .iter()
                .filter_map(|name| Ulid::parse(params.get(name)?.as_str()?).ok());
            start_guard(context, daemon, filter, ids.collect()).await?;
        }
        _ => return Err(CliError::new(Code::Forbidden, AGENTS_SHELL)),
    }

    let mut result = daemon.call_raw(method.name(), Some(params), None).await?;
    let keeps_text = context.prints_whole_list
        && start_guard(context, daemon, filter, release::listed_ids(method, &mut result))
            .await
            .is_ok();
    if !keeps_text {
        filter.withhold_guarded_text(daemon, method, &mut result).await.map_err(withheld_error)?;
    }
    Ok(result)
}

/// Refuses a command with which a guarded turn would give work to an unguarded agent.
pub(crate) fn refuse_if_guarded(context: &CliContext) -> Result<(), CliError> {
    let ProcessCallerKind::Agent(agent) = context.caller() else { return Ok(()) };
    let filter = GuardedTextFilter::of_command(&context.socket_location()?, &agent.key)
        .map_err(withheld_error)?;
    if filter.is_some_and(|filter| filter.guarded_sender().is_some()) {
        return Err(CliError::new(
            Code::GuardedTurn,
            "this turn is guarded: it cannot start a worker",
        ));
    }
    Ok(())
}

async fn mark_send(
    daemon: &Client,
    sender: &GuardedSender,
    params: &Value,
) -> Result<Value, CliError> {
    let status = daemon.call::<DaemonStatus>(&Nothing {}).await?;
    let mut send_params = decode(params)?;
    sender
        .mark_send(status.identity.as_ref().map(|identity| &identity.person), &mut send_params)
        .map_err(|why| CliError::new(Code::GuardedTurn, why))?;
    Ok(jcs::to_value(&send_params)?)
}

fn decode<T: DeserializeOwned>(value: &Value) -> Result<T, CliError> {
    json::decode(value).or(Err(CliError::local_failure(
        "the daemon's answer could not be read",
        "run the command again.",
    )))
}

/// Starts the guard that an event's text about a task needs.
pub(crate) async fn release_task(
    context: &CliContext,
    daemon: &Client,
    task: Ulid,
) -> Result<(), CliError> {
    let ProcessCallerKind::Agent(agent) = context.caller() else { return Ok(()) };
    match GuardedTextFilter::of_command(&context.socket_location()?, &agent.key)
        .map_err(withheld_error)?
    {
        Some(filter) => start_guard(context, daemon, &filter, vec![task]).await,
        None => Ok(()),
    }
}

async fn start_guard(
    context: &CliContext,
    daemon: &Client,
    filter: &GuardedTextFilter,
    ids: Vec<Ulid>,
) -> Result<(), CliError> {
    if let Some(notice) = filter.start_guard_for_items(daemon, ids).await.map_err(withheld_error)? {
        context.print_note(&notice);
    }
    Ok(())
}

fn withheld_error(WithheldTextError { code, message }: WithheldTextError) -> CliError {
    CliError::new(code, message)
}
