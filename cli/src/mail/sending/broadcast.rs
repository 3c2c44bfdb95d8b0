//! `messaging send` to `group:NAME`, `group:all` or `tree:children`: one message to each member.
//! Spec: §11 "Groups, notes and peek"

use std::time::Duration;

use messaging_core::code::Code;
use messaging_core::ids::SessionAddress;
use messaging_core::{b64, input, jcs, random};
use messaging_ipc::call::{self, MsgSend};
use messaging_ipc::methods::group::Resolve;
use messaging_ipc::methods::msg;
use messaging_ipc::scalars::{Broadcast, Printable, Target};
use messaging_ipc::shapes::SendResult;
use messaging_runtime::entropy::SystemRandom;
use serde_json::json;
use tokio::time::Instant;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::mail::mailbox::CliMailbox;
use crate::mail::sending::forecast::DeliveryCaveats;
use crate::mail::sending::outcome::report_send;
use crate::mail::sending::wait::wait_for_stage;
use crate::mail::sending::{
    CHECK_SENT, MailOrTask, MessageArgs, WAIT, explain_unknown_outcome, parse_printable_option,
    single_result,
};
use crate::terminal::render::CliOutput;

/// Sends the message to every member, with one context id. Succeeds if at least one member is
/// reached.
pub(super) async fn send(
    context: &CliContext,
    message: MessageArgs,
    purpose: MailOrTask,
) -> Result<CliOutput, CliError> {
    let broadcast_address = Broadcast::parse(&input::address(&message.to))
        .map_err(|rule| CliError::usage("invalid broadcast address", format!("use {rule}.")))?;
    if purpose != MailOrTask::Mail || message.reply.is_some() {
        return Err(CliError::usage(
            "a task or a reply cannot be a broadcast",
            "name one agent, as in me/api.",
        ));
    }

    let wanted = message.wait;
    let mailbox = CliMailbox::of(context, message.mailbox.as_ref())?;
    let (draft, body) = message.prepare_draft(context).await?;

    let mut link = context.connect().await?;
    let key = mailbox.open(&link).await?;
    let resolve_result = link
        .call::<call::GroupResolve>(&Resolve { key: key.clone(), to: broadcast_address.clone() })
        .await;
    let members = resolve_result
        .map_err(|fault| {
            fault
                .with_remedy_for_code(Code::NoRecipients, RECIPIENTS_REMEDY)
                .with_remedy_for_code(Code::TooLarge, "use smaller groups.")
        })?
        .members;
    if wanted.is_some() {
        link.call::<call::EventsSubscribe>(&messaging_ipc::params::KeyOnly { key: key.clone() })
            .await?;
    }

    // A retry with the same --key must produce the same context id.
    let seed =
        message.key.clone().unwrap_or_else(|| b64::encode(&random::bytes::<16>(&mut SystemRandom)));
    let context_id = draft.context_id.clone().map_or_else(|| derive_id(&seed, key.as_str()), Ok)?;
    let (parts, _) = body.store_attachments(context, &link, &msg::FileRoute::default()).await?;
    let mut outcomes = Vec::new();
    for member in &members {
        let address = Target::parse(member.as_str())
            .map_err(|_| CliError::new(Code::Internal, "invalid member"))?;
        let send_params = msg::Send {
            context_id: Some(context_id.clone()),
            idempotency_key: message
                .key
                .as_deref()
                .map(|key| derive_id(key, member.as_str()))
                .transpose()?,
            ..draft.clone().build_send_params(key.clone(), address, parts.clone())
        };
        outcomes.push(send_one(&link, &send_params, message.key.as_deref()).await?);
    }

    let mut exit_code = CliExitCode::Done;
    if let Some(wanted) = wanted {
        let deadline = Instant::now() + context.globals.timeout.map_or(WAIT, Duration::from_secs);
        let mut send_results: Vec<&mut SendResult> = outcomes.iter_mut().flatten().collect();
        if !context
            .with_progress(
                "waiting for the recipients",
                wait_for_stage(&mut link, &key, &mut send_results, wanted, deadline),
            )
            .await
        {
            exit_code = CliExitCode::WaitEnded;
        }
    }
    let report = report_broadcast(context, &link, &broadcast_address, &members, &outcomes).await?;
    Ok(CliOutput { exit: exit_code, ..report })
}

const RECIPIENTS_REMEDY: &str = "see `messaging group list` and `messaging agents`.";

/// Derives an id from a seed, so that the same seed gives the same id.
fn derive_id<const MAX: usize>(seed: &str, purpose: &str) -> Result<Printable<1, MAX>, CliError> {
    parse_printable_option(
        "--key",
        &format!("broadcast-{}", jcs::canonical(&json!([seed, purpose]))?.hash()),
    )
}

/// Sends to one member, and returns the result or that member's refusal. Errors: any failure that
/// would be the same for every member.
async fn send_one(
    link: &DaemonLink<'_>,
    send: &msg::Send,
    key: Option<&str>,
) -> Result<Result<SendResult, Code>, CliError> {
    match link.call::<MsgSend>(send).await {
        Ok(sent) => single_result(sent).map(Ok),
        Err(fault) => match fault.code {
            Code::SecretRefused
            | Code::TooLarge
            | Code::InvalidRequest
            | Code::DaemonUnavailable
            | Code::Internal => Err(explain_unknown_outcome(fault, key, CHECK_SENT)),
            code => Ok(Err(code)),
        },
    }
}

/// Builds the report of a broadcast. Errors: `no_recipients` if every member refused.
async fn report_broadcast(
    context: &CliContext,
    link: &DaemonLink<'_>,
    to: &Broadcast,
    members: &[SessionAddress],
    outcomes: &[Result<SendResult, Code>],
) -> Result<CliOutput, CliError> {
    let mut results = Vec::new();
    let mut text = String::new();
    let mut refusals = Vec::new();
    for (member, outcome) in members.iter().zip(outcomes) {
        let name = format!("me/{}", member.session());
        let line = match outcome {
            Ok(result) => {
                let caveats = DeliveryCaveats::fetch(context, link, result).await;
                report_send(result, &name, CliExitCode::Done, caveats)
            }
            Err(code) => CliOutput::new(
                json!({"to": member, "code": code}),
                format!("not sent to {name}: {code}\n"),
            ),
        };
        let refusal = outcome.as_ref().map_or_else(|code| Some(*code), |result| result.code);
        refusals.extend(refusal.map(|code| format!("{name}: {code}")));
        results.push(line.json);
        text += &line.text;
    }
    if refusals.len() == members.len() {
        let message = format!("no agent of {to} was reached ({})", refusals.join(", "));
        return Err(CliError::new(Code::NoRecipients, message).with_remedy(RECIPIENTS_REMEDY));
    }
    Ok(CliOutput::new(json!({"results": results}), text))
}
