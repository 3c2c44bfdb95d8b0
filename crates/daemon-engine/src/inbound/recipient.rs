//! Finds the session that incoming mail is for, if its sender may reach it.
//! Spec: §8.3, §11 "Workers"

use messaging_core::code::Code;
use messaging_core::ids::PersonId;
use messaging_core::payload::MessageKind;
use messaging_ipc::agent_list::ExchangeDirection;
use messaging_store::{StoreError, StoreReader};

use super::deliver::{IncomingMail, is_text_message};
use super::reply::answered_message;
use crate::agents::addresses;
use crate::agents::shares::is_listed;
use crate::clients::lineage;
use crate::engine::DaemonEngine;
use crate::people::consent::chain_persons;
use crate::realm::{EnvelopeRecipient, RealmDevice};
use crate::store::sessions::{self, SessionRow};
use crate::store::{agent_lists, shares};
use crate::turn::ctx::TurnContext;

/// Returns the session that a message is addressed to, or the rejection code.
pub(super) fn session_for(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
    sender: &RealmDevice,
) -> Result<Result<SessionRow, Code>, StoreError> {
    let session = sessions::by_name(cx.tx, incoming.to)?;
    let is_own = engine.own_device().is_some_and(|own| own.person == sender.person);
    // This comes first, so that the refusal does not reveal which other sessions exist.
    if !is_own && !is_on_agent_lists(cx.tx, incoming, session.as_ref())? {
        return Ok(Err(Code::Refused));
    }

    Ok(match session {
        None => Err(Code::UnknownSession),
        Some(session) if session.is_guest && !engine.is_this_device(&sender.machine) => {
            Err(Code::UnknownSession)
        }
        Some(session) if is_out_of_scope(engine, cx, incoming, sender, &session)? => {
            Err(Code::UnknownSession)
        }
        // Neither a terminal nor a guest can do tasks.
        Some(session)
            if incoming.payload.kind == MessageKind::Task
                && (session.is_cli() || session.is_guest) =>
        {
            Err(Code::Refused)
        }
        Some(session) if session.is_offer() && incoming.payload.message.task_id.is_none() => {
            Err(Code::Refused)
        }
        Some(session) if session.is_share() && !may_ask_share(engine, cx, incoming, &session)? => {
            Err(Code::Refused)
        }
        Some(session) => Ok(session),
    })
}

/// Whether the recipient is on the list of the sender, and of everybody on whose behalf they ask.
fn is_on_agent_lists(
    view: &StoreReader<'_>,
    incoming: &IncomingMail<'_>,
    session: Option<&SessionRow>,
) -> Result<bool, StoreError> {
    let is_answer = match session {
        Some(session) if session.is_cli() => return Ok(true),
        Some(session) if incoming.payload.kind == MessageKind::Message => {
            // A follow-up may answer the question of a task that has begun.
            incoming.payload.message.task_id.is_some()
                || answered_message(view, incoming, session)?.is_some()
        }
        _ => false,
    };

    let delegators = chain_persons(incoming.payload);
    let delegators = delegators.iter().filter_map(|person| PersonId::parse(person).ok());
    for person in delegators.chain([incoming.envelope.from.person.clone()]) {
        if !agent_lists::get(view, &person)?.admits(incoming.to, ExchangeDirection::In, is_answer) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether a share accepts this mail: only text, from a listed person.
fn may_ask_share(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
    share: &SessionRow,
) -> Result<bool, StoreError> {
    let from = &incoming.envelope.from;
    // A guest writes under the owner's name, but is a stranger.
    let is_guest = engine.is_this_device(&from.device)
        && sessions::by_name(cx.tx, incoming.from)?.is_some_and(|sender| sender.is_guest);
    let askers = shares::policy(cx.tx, share.id)?.and_then(|policy| policy.askers);

    Ok(!is_guest
        && is_text_message(incoming.payload)
        && askers.is_some_and(|askers| is_listed(engine, &askers, &from.person)))
}

/// Whether a worker's scope excludes the sender. Local mail was checked when it was sent.
fn is_out_of_scope(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
    sender: &RealmDevice,
    session: &SessionRow,
) -> Result<bool, StoreError> {
    if session.tree.scope.is_none() || engine.is_this_device(&sender.machine) {
        return Ok(false);
    }
    if answered_message(cx.tx, incoming, session)?.is_some() {
        return Ok(false);
    }
    let sender_counterpart = addresses::classify_remote_session(
        engine,
        cx.tx,
        &EnvelopeRecipient::of(sender, Some(incoming.from.clone())),
    )?;
    Ok(lineage::blocking_scope(cx.tx, session, sender_counterpart)?.is_some())
}
