//! `msg.send`: sends mail, a task request or a task follow-up from a session to an agent, or a chat
//! message to a person or a channel.
//! Spec: §8.2 "msg.send", §3, §6.1
//!
//! `mail::send` lists the steps for an agent's address, and `MailCall::resolve` chooses its device. `line::send` writes a chat message.

pub(super) mod automatic;
mod check;
mod directory;
mod draft;
mod file_route;
mod line;
mod mail;
mod reply_target;
mod request;
mod to_person;

use messaging_core::code::Code;
use messaging_core::ids::{Address, PersonId, SessionAddress, Ulid};
use messaging_core::stage::Stage;
use messaging_ipc::error::Reason;
use messaging_ipc::methods::msg::{Send, Sent};
use messaging_ipc::scalars::{Room, Target};
use messaging_ipc::shapes::{DelegationSummary, Expect, REPLY_EXTENSION, TaskOrMessage};
use messaging_store::StoreError;
use serde::Deserialize as _;

use super::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error};
use crate::access::judge::judge_for_person;
use crate::access::outgoing::{GUEST_STAYS_LOCAL, MailPurpose};
use crate::agents::addresses::{self, KnownSession, ResolvedAddress};
use crate::agents::tasks::{executor, requester};
use crate::clients::causal_budget::CausalLinks;
use crate::clients::sessions::mailbox;
use crate::engine::DaemonEngine;
use crate::judging::{self, MailUnderReview};
use crate::people::{approvers, browsers};
use crate::realm::EnvelopeRecipient;
use crate::store::judging::JudgedMailDirection;
use crate::store::sent::SentRow;
use crate::store::sessions::{self, SessionRow};
use crate::store::tasks::TaskRow;
use crate::store::{held, held_sends};
use crate::transport::outbox::open_queued;
use crate::turn::ctx::{CallError, CallResult, TurnContext, split_refusal};
use directory::resolve_agent;
use draft::MailDraft;
use reply_target::RepliedToMessage;

pub(super) use check::check;
pub(super) use file_route::route_files;
pub(super) use line::check_size;
pub(super) use mail::send as send_mail;

/// Sends one message.
pub(super) fn send(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Send,
) -> HandlerResult<Sent> {
    check_caller(engine, cx, call, &params)?;

    let room = match params.to.clone() {
        Target::Agent(address) => {
            let (result, awaits_judge) = mail::send(engine, cx, call, &address, params)?;
            if awaits_judge && call.released.is_none() {
                engine.judging.senders.add(call.reply.clone(), result, cx.mono());
                return Ok(HandlerResponse::Later);
            }
            return Ok(HandlerResponse::Now(result));
        }
        Target::Person(person) => Room::Dm(person),
        Target::Channel(name) => Room::Channel(name),
    };
    line::send(engine, cx, call, &room, &params)
}

/// Refuses what this caller may send to nobody.
fn check_caller(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: &Send,
) -> CallResult<()> {
    if call.session()?.is_guest {
        check_guest(engine, params)?;
    }
    if has_extension(params, approvers::EXTENSION) {
        return Err(invalid_field_error(
            "metadata",
            "only the daemon writes the approval extension",
        ));
    }
    // Views name the person as the author of such a message.
    let reply_options = params.metadata.as_ref().and_then(|all| all.members().get(REPLY_EXTENSION));
    if reply_options.is_some_and(|options| options.get("byPerson").is_some()) {
        return Err(invalid_field_error(
            "metadata",
            "only the daemon marks an answer as the person's",
        ));
    }
    if let Some(browser) = engine.ipc.browser_token_hash(call.conn()) {
        browsers::check_still_paired(cx, &browser)?;
    }
    Ok(())
}

/// Brings the stored result of a repeated call up to date, if its message was held then.
fn refresh_if_held(cx: &TurnContext<'_, '_>, mut sent: Sent) -> CallResult<Sent> {
    for result in sent.results.iter_mut().filter(|result| result.waiting.is_some()) {
        let held = held_sends::record(cx.tx, &result.envelope_id)?;
        (result.stage, result.code, result.waiting) =
            held.and_then(|held| held.delivery()).unwrap_or((Stage::Accepted, None, None));
    }
    Ok(sent)
}

fn has_extension(params: &Send, name: &str) -> bool {
    params.metadata.as_ref().is_some_and(|metadata| metadata.members().contains_key(name))
}

/// Prepares a recipient on this device. Creates `me/cli` before its first use. If the person typed
/// the message, resets the recipient's limit on wakes, because that limit guards against loops and
/// only agents can form one.
fn prepare_own(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    address: &Address,
    is_typed: bool,
) -> CallResult<()> {
    let own_device = engine.active_member()?.me;
    if address.person != own_device.person
        || address.label.as_ref().is_some_and(|label| *label != own_device.label)
    {
        return Ok(());
    }
    let sessions_changed = if address.session.as_str() == mailbox::NAME {
        let is_unknown =
            split_refusal(addresses::resolve(engine, cx.tx, address, cx.wall()))?.is_err();
        is_unknown && engine.supervisor.is_none() && mailbox::reserve(cx)?
    } else if is_typed {
        sessions::by_name(cx.tx, &address.session)?
            .is_some_and(|row| engine.waiters.reset_wake_budget(row.id, cx.mono()))
    } else {
        false
    };
    if sessions_changed {
        engine.presence.mark_changed();
    }
    Ok(())
}

/// Refuses a guest's chat message, task, or mail to another person, before any lookup at the relay.
fn check_guest(engine: &DaemonEngine, params: &Send) -> CallResult<()> {
    match &params.to {
        Target::Agent(address) if address.person != engine.active_member()?.me.person => {
            Err(CallError::refused(Code::UnknownSession, GUEST_STAYS_LOCAL))
        }
        Target::Agent(_) if params.kind != Some(TaskOrMessage::Task) => Ok(()),
        _ => Err(CallError::refused(
            Code::Forbidden,
            "a guest can send neither chat messages nor tasks",
        )),
    }
}

/// Asks the judge about mail to another person. Returns whether the mail waits for a verdict; local
/// mail may do so since its arrival.
fn ask_judge(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    draft: &MailDraft<'_>,
    row: &SentRow,
    to: &SessionAddress,
) -> CallResult<bool> {
    let id = row.id;
    if judge_for_person(&engine.rules(cx), &draft.to.person).is_none() {
        return Ok(engine.config.judge.is_some() && held::by_id(cx.tx, &id)?.is_some());
    }
    let own_device = engine.active_member()?.me;
    let from = SessionAddress::new(&own_device.person, &draft.session.name, &own_device.label);
    let device = row.to_device;
    let to = to.clone();
    // Only the sealed payload has a request's delegation chain.
    let payload = &open_queued(cx.tx, &id)?.ok_or(StoreError::Other)?.1;
    Ok(judging::queue_question(
        engine,
        cx,
        MailUnderReview { side: JudgedMailDirection::Out, id, device, from, to, payload },
    )?)
}

/// A message's relation to a task.
enum MessageTaskRelation {
    /// Plain mail.
    Nothing,
    /// A follow-up to a task that the session requested.
    Task(TaskRow),
    /// A task request. `parent` is the task that the session is executing, if the request is on its
    /// behalf.
    NewTask { parent: Option<TaskRow> },
}

impl MessageTaskRelation {
    fn purpose(&self) -> MailPurpose {
        match self {
            Self::Nothing => MailPurpose::Message,
            Self::Task(_) => MailPurpose::FollowUp,
            Self::NewTask { .. } => MailPurpose::TaskRequest,
        }
    }

    /// Errors: `invalid_state` if the followed-up task or the parent task has ended.
    fn check_open(&self) -> CallResult<()> {
        let (task, words) = match self {
            Self::Nothing | Self::NewTask { parent: None } => return Ok(()),
            Self::Task(task) => (task, "the task has ended"),
            Self::NewTask { parent: Some(parent) } => (parent, "the onBehalfOf task has ended"),
        };
        if task.state.is_terminal() {
            return Err(CallError::refused(Code::InvalidState, words));
        }
        Ok(())
    }
}

/// Validates the combination of `kind`, `taskId` and `onBehalfOf`, and classifies the message.
fn task_relation(
    cx: &TurnContext<'_, '_>,
    session: &SessionRow,
    params: &Send,
    kind: TaskOrMessage,
) -> CallResult<MessageTaskRelation> {
    match (kind, &params.on_behalf_of, &params.task_id) {
        (TaskOrMessage::Message, Some(_), _) => {
            Err(invalid_field_error("onBehalfOf", "applies only to kind task"))
        }
        (TaskOrMessage::Task, _, Some(_)) => {
            Err(invalid_field_error("taskId", "the daemon assigns the id of a new task"))
        }
        (TaskOrMessage::Message, None, None) => Ok(MessageTaskRelation::Nothing),
        (TaskOrMessage::Message, None, Some(task)) => {
            requester::load_requested_task(cx, session, task).map(MessageTaskRelation::Task)
        }
        (TaskOrMessage::Task, None, None) => Ok(MessageTaskRelation::NewTask { parent: None }),
        (TaskOrMessage::Task, Some(parent), None) => {
            let executor_task = executor::load_task(cx, &parent.task_id)?;
            let parent =
                executor_task.filter(|row| row.session == session.id).ok_or_else(|| {
                    CallError::refused(
                        Code::NotFound,
                        "onBehalfOf is not a task that this session is running",
                    )
                })?;
            Ok(MessageTaskRelation::NewTask { parent: Some(parent) })
        }
    }
}

/// Returns the message's links to earlier messages.
fn causal_links<'a>(params: &'a Send, about: &'a MessageTaskRelation) -> CausalLinks<'a> {
    CausalLinks {
        task: match about {
            MessageTaskRelation::Nothing => None,
            MessageTaskRelation::Task(row) => Some(row),
            MessageTaskRelation::NewTask { parent } => parent.as_ref(),
        },
        reply_to: params.reply_to.as_ref(),
        context: params.context_id.as_ref().map(|id| id.as_str()),
    }
}

/// Resolves a message's recipient, and predicts when the message will be seen. A follow-up goes to
/// its task's executor, whether or not a presence lists it. `pinned` is a device that is already
/// chosen, such as the one that a reply answers.
fn resolve_recipient(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    (address, pinned): (&Address, Option<EnvelopeRecipient>),
    about: &MessageTaskRelation,
    asks_for_wake: bool,
    reply_to: Option<Ulid>,
) -> CallResult<(EnvelopeRecipient, Option<Expect>)> {
    let chain = match about {
        MessageTaskRelation::NewTask { parent: Some(parent) } => chain_persons(parent),
        _ => Vec::new(),
    };
    let is_follow_up = match about {
        MessageTaskRelation::Nothing => reply_to.is_some(),
        MessageTaskRelation::Task(_) => true,
        MessageTaskRelation::NewTask { .. } => false,
    };
    let expect = |known: Option<&KnownSession<'_>>| -> CallResult<Option<Expect>> {
        let Some(known_session) = known else { return Ok(None) };
        let wakes = asks_for_wake && known_session.would_wake(engine, cx, &chain)?;
        let expect = known_session.expected_delivery(wakes);
        // Only the recipient's device knows whether its agent awaits this, or its person has allowed follow-ups.
        let may_wake = is_follow_up && known_session.session.wake_trusted;
        Ok((expect != Expect::NextPrompt || !may_wake).then_some(expect))
    };

    let MessageTaskRelation::Task(task) = about else {
        let resolved_address = match pinned {
            Some(target) => ResolvedAddress {
                known: addresses::find_recipient_session(engine, cx.tx, &target)?,
                target,
            },
            None => resolve_agent(engine, cx, address)?,
        };
        let known = resolved_address.known.as_ref();
        // Refuse now. The recipient's device would refuse the task too, but by then the sender
        // would have been told that it was sent.
        if matches!(about, MessageTaskRelation::NewTask { .. })
            && known.is_some_and(KnownSession::is_terminal)
        {
            return Err(CallError::with_reason(Code::Refused, Reason::NoTasks));
        }
        let expected_session = expect(known)?;
        return Ok((resolved_address.target, expected_session));
    };

    let is_executor = address.person == task.peer_person
        && address.session == task.peer_agent
        && address.label.as_ref().is_none_or(|label| *label == task.peer_label);
    if !is_executor {
        return Err(invalid_field_error("to", "another agent is running the task"));
    }

    let recipient = EnvelopeRecipient {
        person: task.peer_person.clone(),
        device: task.peer_device,
        label: task.peer_label.clone(),
        agent: Some(task.peer_agent.clone()),
    };
    let known = addresses::find_recipient_session(engine, cx.tx, &recipient)?;
    let expect = expect(known.as_ref())?;
    Ok((recipient, expect))
}

/// Returns the persons who delegated a task before it reached this device.
fn chain_persons(task: &TaskRow) -> Vec<PersonId> {
    let chain = task.chain.as_ref().and_then(|chain| DelegationSummary::deserialize(chain).ok());
    let addresses = chain.into_iter().flat_map(|chain| chain.addresses);
    addresses.filter_map(|address| PersonId::parse(address.person()).ok()).collect()
}
