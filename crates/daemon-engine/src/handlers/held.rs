//! `held.*`, and the step of sending that keeps an agent's call until its person has seen what it would send.
//! Spec: §11 "Held messages"
//!
//! For example, Bob's agent asks Ada a question. `msg.send` runs all its checks, and then [`hold`] stores the call in
//! place of an envelope. The agent gets the id that the envelope will have, so it can already wait for the answer. Bob
//! confirms the text in the agent's window, or with `messaging allow`, and [`release`] makes the same call again.

mod release;

use messaging_core::code::Code;
use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::limits::{HELD_PER_SENDER, HELD_TOTAL};
use messaging_ipc::methods::held::{ConfirmHeld, GetHeld, HeldText, ModelRun};
use messaging_ipc::methods::msg::Send;
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::{Done, HoldCause};
use messaging_store::{StoreError, StoreReader};

pub(super) use self::release::{answer, preview, release};
use super::{HandlerResponse, HandlerResult, IpcCallContext, not_found};
use crate::access::holding::Readers;
use crate::agents::held_messages;
use crate::clients::sessions::mailbox;
use crate::clients::{authorship, subscriptions};
use crate::engine::DaemonEngine;
use crate::people::notices::{ack_request_notice, verified_name};
use crate::realm::RealmState;
use crate::store::held_sends::{self, HeldCall, HeldSend, HeldSendSummary};
use crate::store::sessions::SessionRow;
use crate::store::{channels, conversations, session_origins};
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// The ids that an agent was given for a held message, and that the message keeps when it leaves.
#[derive(Clone, Copy)]
pub(super) struct ReservedIds {
    pub(super) envelope: Ulid,
    pub(super) task: Option<Ulid>,
}

/// An agent's call that has to wait.
pub(super) struct CallToHold<'a> {
    pub(super) call: HeldCall,
    pub(super) cause: HoldCause,
    pub(super) readers: Readers<'a>,
    /// The recipient, as the agent is told it.
    pub(super) to: String,
    /// The message or the task's request that it answers.
    pub(super) answers: Option<Ulid>,
    pub(super) is_new_task: bool,
    /// Whether the agent waits for an answer.
    pub(super) asks: bool,
}

/// Returns why the caller's message has to wait for the person, or `None` if it may leave.
pub(super) fn reason_to_hold(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    call: &IpcCallContext,
    readers: Readers<'_>,
) -> CallResult<Option<HoldCause>> {
    let cause = engine.rules(cx).reason_to_hold(&call.session()?.name, readers)?;
    if_from_agent(engine, cx, call, cause)
}

/// Returns `cause` if an agent makes the call, and its person has yet to approve it.
pub(super) fn if_from_agent(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    call: &IpcCallContext,
    cause: Option<HoldCause>,
) -> CallResult<Option<HoldCause>> {
    // A supervising host has its own approvals.
    if cause.is_none() || call.released.is_some() || engine.supervisor.is_some() {
        return Ok(None);
    }
    let is_agent = authorship::is_agent(&engine.ipc, cx.tx, call.conn(), call.session()?)?;
    Ok(if is_agent { cause } else { None })
}

/// Stores a call, unless the same one waits already.
///
/// Errors: `rate_limited` if too many wait.
pub(super) fn hold(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    context: &IpcCallContext,
    mut held_call: CallToHold<'_>,
) -> CallResult<HeldSend> {
    let author = context.session()?;
    normalize(&mut held_call.call, author)?;
    let CallToHold { call, cause, readers, to, answers, is_new_task, asks } = held_call;
    if let Some(identical) = held_sends::with_call(cx.tx, &call)? {
        return Ok(identical);
    }
    check_room(cx.tx, &author.name)?;

    let (person, recipient_agent) = match readers {
        Readers::Session(to, _) => (Some(to.person.clone()), to.agent.clone()),
        Readers::Person(person) => (Some(person.clone()), None),
        Readers::Channel(_) => (None, None),
    };
    let summary = HeldSendSummary {
        cause,
        recipient: describe_readers(&engine.realm, cx.tx, readers)?,
        to,
        person,
        recipient_agent,
        new_task: is_new_task.then(|| cx.ulid()),
        asks,
        conversation: conversations::reported(cx.tx, author.id)?,
        is_headless: author.tree.is_worker
            || session_origins::get(cx.tx, author.id)?.model == Some(ModelRun::Headless),
        preview: call.preview(),
        team: engine.rules(cx).held_team(author)?,
    };
    let held = HeldSend {
        id: cx.ulid(),
        session: author.id,
        agent: author.name.clone(),
        answers,
        at: cx.wall(),
        summary,
        outcome: None,
    };
    held_sends::put(cx.tx, &held, Some(&call))?;

    // A window is about to ask its person, who would be notified of a message that they have just sent.
    let is_complete = call.is_whole_result() || !matches!(call, HeldCall::TaskUpdates(_));
    if is_complete && !authorship::is_windows_server(&engine.ipc, cx.tx, context.conn(), author)? {
        held_messages::notify(engine, cx, &held)?;
    }
    subscriptions::emit_agent_event(&engine.ipc, cx, &author.name);
    Ok(held)
}

/// Deletes the held copy of a message that now leaves under a standing yes, so that it is not sent twice.
pub(super) fn forget_identical(
    cx: &mut TurnContext<'_, '_>,
    context: &IpcCallContext,
    message: &Send,
) -> CallResult<()> {
    let author = context.session()?;
    if context.released.is_some()
        || !held_sends::waiting(cx.tx)?.iter().any(|held| held.session == author.id)
    {
        return Ok(());
    }
    let mut call = HeldCall::Send(Box::new(message.clone()));
    normalize(&mut call, author)?;
    if let Some(identical) = held_sends::with_call(cx.tx, &call)? {
        held_sends::delete(cx.tx, &identical.id)?;
        ack_request_notice(cx, &identical.id)?;
    }
    Ok(())
}

/// Replaces a call's secret key with its hash, and removes what differs between repetitions.
fn normalize(call: &mut HeldCall, author: &SessionRow) -> Result<(), StoreError> {
    let key = SessionKey::parse(&author.key_hash).or(Err(StoreError::Other))?;
    match call {
        HeldCall::Send(message) => {
            message.key = key;
            message.idempotency_key = None;
        }
        HeldCall::TaskUpdate(update) => update.key = key,
        HeldCall::TaskUpdates(updates) => {
            for update in updates {
                update.key = key.clone();
            }
        }
        HeldCall::Draft { .. } => {}
    }
    Ok(())
}

/// Errors: `rate_limited` if too many messages wait.
fn check_room(view: &StoreReader<'_>, agent: &SessionName) -> CallResult<()> {
    let waiting = held_sends::waiting(view)?;
    if waiting.len() >= HELD_TOTAL
        || waiting.iter().filter(|held| held.agent == *agent).count() >= HELD_PER_SENDER
    {
        return Err(CallError::refused(
            Code::RateLimited,
            "too many of this agent's messages wait, until its person runs `messaging allow`",
        ));
    }
    Ok(())
}

/// Names everybody who would read a message, as in `bob`, `bob/shop` or `#ops (ada, bob)`.
fn describe_readers(
    realm: &RealmState,
    view: &StoreReader<'_>,
    readers: Readers<'_>,
) -> Result<String, StoreError> {
    let name = |person: &PersonId| verified_name(realm, person);
    Ok(match readers {
        Readers::Session(to, _) => {
            match to.agent.as_ref().filter(|agent| agent.as_str() != mailbox::NAME) {
                Some(agent) => format!("{}/{agent}", name(&to.person)),
                None => name(&to.person),
            }
        }
        Readers::Person(person) => name(person),
        Readers::Channel(id) => {
            let channel = channels::get(view, id)?.ok_or(StoreError::Other)?;
            let members: Vec<_> = channel.record.persons.iter().map(name).collect();
            format!("#{} ({})", channel.local, members.join(", "))
        }
    })
}

/// Returns one of the window's held messages, as the window has to show it.
pub(super) fn get(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: GetHeld,
) -> HandlerResult<HeldText> {
    load_for_window(engine, cx.tx, call, &params.id).map(|(_, text)| HandlerResponse::Now(text))
}

/// Sends a held message that the person has confirmed in its window.
pub(super) fn confirm(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: ConfirmHeld,
) -> HandlerResult<Done> {
    let (held, text) = load_for_window(engine, cx.tx, call, &params.id)?;
    if text != params.shown {
        return Err(CallError::refused(
            Code::Forbidden,
            "the window has shown another text or recipient",
        ));
    }
    release(engine, cx, call, held, None)?;
    Ok(HandlerResponse::Now(Done::OK))
}

/// Errors: `forbidden` unless this caller can have this message confirmed in a window.
fn load_for_window(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
    call: &IpcCallContext,
    id: &Ulid,
) -> CallResult<(HeldSend, HeldText)> {
    let session = call.session()?;
    let held =
        held_sends::get(view, id)?.filter(|held| held.session == session.id && !held.is_draft());
    let held = held
        .ok_or_else(|| not_found("no message of this session with that id waits for its person"))?;
    if !authorship::is_windows_server(&engine.ipc, view, call.conn(), session)? {
        let words =
            "only the server of a terminal window that no agent has started can confirm a message";
        return Err(CallError::refused(Code::Forbidden, words));
    }

    let held_call = held_sends::call(view, id)?;
    if held_call.has_attachments() {
        return Err(CallError::refused(
            Code::Forbidden,
            "a message with files needs `messaging allow`",
        ));
    }
    if held.summary.team.undecided_folder().is_some() {
        let words = "its folder is in none of the teams, and `messaging allow` asks which is meant";
        return Err(CallError::refused(Code::Forbidden, words));
    }
    let text = HeldText {
        note: held.summary.team.describe(),
        to: held.summary.recipient.as_str().into(),
        text: held_call.readable_text().into(),
    };
    Ok((held, text))
}
