//! Performs the actions that need only the daemon. The terminal and the phone page share them.

use std::borrow::Cow;
use std::collections::BTreeMap;

use messaging_client::{Client, ClientError};
use messaging_core::code::Code;
use messaging_core::ids::{SessionAddress, Ulid};
use messaging_ipc::call::{self, MsgSend};
use messaging_ipc::error::ALREADY_ANSWERED;
use messaging_ipc::methods::activity::AnswerApproval;
use messaging_ipc::methods::answer::{AnswerText, QueuedAnswer, ReplyToRequest};
use messaging_ipc::methods::consent::{Answer, AnswerRequest};
use messaging_ipc::methods::conv::{MarkRead, PersonSend};
use messaging_ipc::methods::exchange::{DismissOutcomes, ExchangeState};
use messaging_ipc::methods::group::Resolve;
use messaging_ipc::methods::inbox::{Ack, AckStage};
use messaging_ipc::methods::msg;
use messaging_ipc::methods::session::Register;
use messaging_ipc::methods::task::CancelAny;
use messaging_ipc::methods::worker::StopWorkers;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Broadcast, List, Metadata, Printable, SessionKey, Str, Target};
use messaging_ipc::shapes::{Direction, Expect, Part, REPLY_EXTENSION, TaskOrMessage};
use serde_json::json;

use crate::action::{MessageDestination, UserAction};
use crate::exchange::ExchangeReader;
use crate::overview::MAILBOX;
use crate::permission;
use crate::team_repair::describe_silent_host;
use crate::wording::{self, count_with_noun};

pub const INVALID: &str = "the daemon would not accept this request";

/// Why an action failed, as a sentence for the person.
#[derive(Debug)]
pub struct ActionError {
    /// The sentence.
    pub why: Cow<'static, str>,
    /// Whether the daemon could not be reached.
    pub is_daemon_away: bool,
}

impl ActionError {
    pub fn new(why: impl Into<Cow<'static, str>>) -> Self {
        Self { why: why.into(), is_daemon_away: false }
    }
}

impl From<ClientError> for ActionError {
    fn from(error: ClientError) -> Self {
        Self {
            why: error.message().into_owned().into(),
            is_daemon_away: error.code() == Code::DaemonUnavailable,
        }
    }
}

impl From<std::io::Error> for ActionError {
    fn from(error: std::io::Error) -> Self {
        Self::new(error.to_string())
    }
}

impl From<messaging_worker::WorkerError> for ActionError {
    fn from(refused: messaging_worker::WorkerError) -> Self {
        Self::new(refused.message)
    }
}

/// Converts a violated limit of an IPC type into a failure.
pub fn check_limit<T, E>(value: Result<T, E>, why: &'static str) -> Result<T, ActionError> {
    value.map_err(|_| ActionError::new(why))
}

/// Performs an action, and returns the text that reports it.
pub async fn run(
    client: &Client,
    mailbox: &Register,
    act: &UserAction,
) -> Result<String, ActionError> {
    Ok(match act {
        &UserAction::Answer(id, answer) => {
            let params = AnswerRequest::new(id, answer);
            check_delivered(&client.call::<call::RequestAnswer>(&params).await?.undelivered, id)?;
            match answer {
                Answer::Once => "Allowed.",
                Answer::Always => {
                    "Allowed. Their later requests are delivered, but wake an idle agent only if \
                     you allow them."
                }
                Answer::Accept => "Accepted.",
                Answer::Decline => "Denied.",
                Answer::Block => "Blocked.",
            }
            .to_owned()
        }
        &UserAction::Instruct(id) => {
            let answer = AnswerRequest { act: true, ..AnswerRequest::new(id, Answer::Once) };
            check_delivered(&client.call::<call::RequestAnswer>(&answer).await?.undelivered, id)?;
            "Allowed. Your agent is told to do it.".to_owned()
        }
        &UserAction::SendHeld(id) => {
            answer_held(client, id, Answer::Once, None).await?;
            "Sent.".to_owned()
        }
        &UserAction::DiscardHeld(id) => {
            answer_held(client, id, Answer::Decline, None).await?;
            "Discarded.".to_owned()
        }
        UserAction::AnswerQuestions(id, text) => {
            let approvals = client.call::<call::ApprovalList>(&Nothing {}).await?.approvals;
            let approval = approvals
                .iter()
                .find(|approval| approval.id == *id)
                .ok_or(ActionError::new(ALREADY_ANSWERED))?;
            let answer = permission::build_question_answers(
                approval,
                &permission::split_answers(approval, text),
            );
            client.call::<call::ApprovalAnswer>(&answer.map_err(ActionError::new)?).await?;
            format!("Answered {}.", approval.asker())
        }
        UserAction::ReadRoom(room, up_to) => {
            let mark_read_params =
                MarkRead { conversation: room.clone(), up_to: *up_to, copies: false, seqs: None };
            client.call::<call::ConvMarkRead>(&mark_read_params).await?;
            String::new()
        }
        UserAction::ReadLines(room, seqs) => {
            let mut params =
                MarkRead { conversation: room.clone(), up_to: 0, copies: true, seqs: None };
            for seqs in seqs.chunks(100) {
                params.seqs = Some(List::first(seqs.to_vec()));
                client.call::<call::ConvMarkRead>(&params).await?;
            }
            String::new()
        }
        UserAction::ReadMail(ids) => {
            let mailbox_key = register_mailbox(client, mailbox).await?;
            for ids in ids.chunks(100) {
                let ids = check_limit(List::new(ids.to_vec()), INVALID)?;
                let ack = Ack { key: mailbox_key.clone(), ids, stage: AckStage::Read };
                client.call::<call::InboxAck>(&ack).await?;
            }
            String::new()
        }
        UserAction::DismissOutcomes(ids) => {
            dismiss_outcomes(client, ids).await?;
            String::new()
        }
        UserAction::Allow(id, done) => {
            let answer = AnswerApproval::new(*id, true);
            client.call::<call::ApprovalAnswer>(&answer).await?;
            done.clone()
        }
        &UserAction::AllowAlways(id) => {
            client.call::<call::ApprovalAnswer>(&permission::build_always_answer(id)).await?;
            permission::ALLOWED_ALWAYS.to_owned()
        }
        UserAction::Deny(id, reason, done) => {
            let answer =
                AnswerApproval { reason: Str::cut(reason), ..AnswerApproval::new(*id, false) };
            client.call::<call::ApprovalAnswer>(&answer).await?;
            done.clone()
        }
        UserAction::Stop(name) => {
            let names = List::first(vec![name.clone()]);
            let stop_params =
                StopWorkers { key: register_mailbox(client, mailbox).await?, names, all: false };
            client.call::<call::WorkerStop>(&stop_params).await?;
            format!("Stopping {name}.")
        }
        &UserAction::Cancel(task_id) => {
            let cancel_params = CancelAny { task_id, reason: None };
            let was_cancel_sent = client.call::<call::AgentsCancelTask>(&cancel_params).await?.sent;
            if was_cancel_sent { "Cancel sent." } else { "The task had already ended." }.to_owned()
        }
        _ => return Err(ActionError::new("this action needs the terminal interface")),
    })
}

async fn answer_held(
    client: &Client,
    id: Ulid,
    answer: Answer,
    text: Option<AnswerText>,
) -> Result<(), ClientError> {
    let params = AnswerRequest { text, ..AnswerRequest::new(id, answer) };
    client.call::<call::RequestAnswer>(&params).await.map(drop)
}

/// Fails if no agent got the request `id`, or another one that the same answer approved.
fn check_delivered(undelivered: &BTreeMap<Ulid, Code>, id: Ulid) -> Result<(), ActionError> {
    let (subject, code) = match (undelivered.get(&id), undelivered.values().next()) {
        (Some(code), _) => ("the request", code),
        (None, Some(code)) => ("another request of this sender", code),
        (None, None) => return Ok(()),
    };
    let reason = wording::undelivered_reason(*code);
    Err(ActionError::new(format!("{subject} was allowed, but not delivered: {reason}")))
}

/// Registers the person's mailbox on this connection, and returns its key.
pub async fn register_mailbox(
    client: &Client,
    mailbox: &Register,
) -> Result<SessionKey, ClientError> {
    Ok(client.call::<call::SessionRegister>(&mailbox.clone()).await?.key)
}

/// Sends a text. `key` makes a repeated call send nothing.
pub async fn send(
    client: &Client,
    mailbox: &Register,
    to: &MessageDestination,
    text: &str,
    key: &str,
) -> Result<String, ActionError> {
    let build_send = async |to: &str, key: &str| -> Result<msg::Send, ActionError> {
        let parts = check_limit(List::new(vec![Part::text(text)]), INVALID)?;
        let target = check_limit(Target::parse(to), INVALID)?;
        let send_params = msg::Send::new(register_mailbox(client, mailbox).await?, target, parts);
        Ok(msg::Send { idempotency_key: Printable::parse(key).ok(), ..send_params })
    };
    match to {
        MessageDestination::Room { room, thread } => {
            let send = PersonSend {
                files: None,
                conversation: room.clone(),
                text: check_limit(Str::new(text), "the message is too long")?,
                thread: *thread,
                client_id: Printable::parse(key).ok(),
            };
            let sent = client.call::<call::PersonSend>(&send).await?;
            Ok(sent.describe_agents().unwrap_or_default())
        }
        MessageDestination::Agent { address, reply_to, task } => {
            let plain_send = build_send(address, key).await?;
            let mut send = msg::Send { reply_to: *reply_to, task_id: *task, ..plain_send };

            if task.is_none()
                && ExchangeReader::new(client).is_question(address, *reply_to, text).await?
            {
                let asks_for_reply = (REPLY_EXTENSION.to_owned(), json!({"required": false}));
                let metadata = Metadata::parse([asks_for_reply].into_iter().collect());
                send.metadata = Some(check_limit(metadata, INVALID)?);
            }
            Ok(format!("Sent: {}.", deliver(client, &send).await?))
        }
        &MessageDestination::Answer(id) => {
            let answer = check_limit(Str::new(text), "an answer has 1 to 32,000 characters")?;
            let idempotency_key = Printable::parse(key).ok();
            let params = ReplyToRequest { idempotency_key, ..ReplyToRequest::new(id, answer) };
            let refusal = match client.call::<call::RequestReply>(&params).await {
                Ok(queued) => return Ok(describe_queued_answer(client, &queued).await),
                Err(error) if error.code() == Code::Forbidden => error,
                Err(error) if error.code() == Code::NotFound => {
                    return Err(ActionError::new(
                        "the question was withdrawn or answered meanwhile",
                    ));
                }
                Err(error) => return Err(error.into()),
            };

            // The daemon does not know that a person types here, as in `demo --ui`. It still allows what
            // `messaging allow` and `messaging reply` do for a question to the person's own mailbox.
            let asker = open_mailbox_question(client, id).await?.ok_or(refusal)?;
            let send = msg::Send { reply_to: Some(id), ..build_send(asker.as_str(), key).await? };
            Ok(format!("Sent: {}.", deliver(client, &send).await?))
        }
        &MessageDestination::Held(id) => {
            let text = check_limit(Str::new(text), "a message has 1 to 32,000 characters")?;
            answer_held(client, id, Answer::Once, Some(text)).await?;
            Ok("Sent your text, and nothing else.".to_owned())
        }
        MessageDestination::Task(address) => {
            let send =
                msg::Send { kind: Some(TaskOrMessage::Task), ..build_send(address, key).await? };
            Ok(format!("Task sent: {}.", deliver(client, &send).await?))
        }
        MessageDestination::All => {
            let resolve_params =
                Resolve { key: register_mailbox(client, mailbox).await?, to: Broadcast::All };
            let members = client.call::<call::GroupResolve>(&resolve_params).await?.members;
            let mut failed_recipients = Vec::new();
            for member in &members {
                let build_send =
                    build_send(member.as_str(), &format!("{key}-{}", member.session())).await?;
                let send = msg::Send { context_id: Printable::parse(key).ok(), ..build_send };
                if let Err(ActionError { why, .. }) = deliver(client, &send).await {
                    failed_recipients.push(format!("{} missed it: {why}", member.session()));
                }
            }
            if !failed_recipients.is_empty() {
                return Err(ActionError::new(failed_recipients.join("; ")));
            }
            Ok(format!("Sent to {}.", count_with_noun(members.len() as u64, "agent")))
        }
    }
}

/// Returns the sender of an open question to the person's mailbox, and first allows the question if it waits for that.
/// Returns `None` for anything else, such as a question to an agent.
async fn open_mailbox_question(
    client: &Client,
    id: Ulid,
) -> Result<Option<SessionAddress>, ClientError> {
    let exchanges = client.call::<call::AgentsAttention>(&Nothing {}).await?.exchanges;
    let question = exchanges.into_iter().find(|exchange| {
        exchange.id == id
            && exchange.direction == Direction::In
            && exchange.answerable
            && exchange.session.as_str() == MAILBOX
    });
    let Some(question) = question else { return Ok(None) };

    if question.state == ExchangeState::NeedsApproval {
        let allow = AnswerRequest::new(id, Answer::Once);
        client.call::<call::RequestAnswer>(&allow).await?;
    }
    Ok(question.peer.address)
}

/// Says whether an answer is on its way.
pub async fn describe_queued_answer(client: &Client, queued: &QueuedAnswer) -> String {
    if queued.judged {
        return "Your judge reads the answer before it is sent. If it objects, `messaging status` says so."
            .to_owned();
    }

    let status = client.call::<call::DaemonStatus>(&Nothing {}).await;
    match status
        .ok()
        .filter(|status| status.is_offline())
        .map(|status| describe_silent_host(&status))
    {
        Some(Some(cause)) => format!("Your answer waits: {cause}. It is sent when that is back."),
        Some(None) => "This device is offline. Your answer is sent when it reconnects.".to_owned(),
        None => "Your answer is on its way.".to_owned(),
    }
}

/// Sends one message and describes the outcome. A rejection is a failure.
async fn deliver(client: &Client, send: &msg::Send) -> Result<String, ActionError> {
    let send_result = client.call::<MsgSend>(send).await?;
    let result = send_result.results.first().ok_or(ClientError::Unreadable)?;
    match result.code {
        Some(code) => Err(ActionError::new(format!("the message was rejected ({code})"))),
        None if send.kind.is_none() && send.task_id.is_none() && result.task_id.is_some() => {
            Ok("the worker continues".to_owned())
        }
        None if result.expect == Some(Expect::NextPrompt) => Ok(format!(
            "{}, but the agent sees it only at its next prompt",
            wording::stage_label(result.stage)
        )),
        None => Ok(wording::stage_label(result.stage).to_owned()),
    }
}

/// Takes answers and refusals off the person's list.
pub async fn dismiss_outcomes(client: &Client, ids: &[Ulid]) -> Result<(), ActionError> {
    for ids in ids.chunks(100) {
        let params = DismissOutcomes::new(check_limit(List::new(ids.to_vec()), INVALID)?);
        client.call::<call::ExchangeDismiss>(&params).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_undelivered_request_is_reported_with_the_reason() {
        let id = Ulid::parse("01JZ3V7H2Q4W8X9Y0Z1A000001").unwrap();
        assert!(check_delivered(&BTreeMap::new(), id).is_ok());
        let error = check_delivered(&[(id, Code::UnknownDevice)].into(), id).unwrap_err();
        assert!(error.why.ends_with("not delivered: its sender's device was removed"));
    }
}
