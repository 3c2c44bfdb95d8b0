//! `card.get`.
//! Spec: §6.9 "Cards on the daemon", §8.2

use messaging_ipc::methods::people::{CardAsked, OnePerson};

use super::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error};
use crate::engine::DaemonEngine;
use crate::membership::key_directory;
use crate::people::consent::cards;
use crate::realm::unknown_person_error;
use crate::turn::ctx::TurnContext;

/// Asks a person's devices for their card, at most once a day.
pub(super) fn get(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: OnePerson,
) -> HandlerResult<CardAsked> {
    let (_, own) = engine
        .own_device_and_person()
        .ok_or_else(|| super::not_found("this device is not set up"))?;
    if own == params.person {
        return Err(invalid_field_error("person", "you cannot request your own card"));
    }
    key_directory::ensure_looked_up(engine, &params.person)?;
    if !engine.realm.has_current_device(&params.person) {
        return Err(unknown_person_error());
    }
    let request_sent = cards::request_card(engine, cx, &params.person)?;
    Ok(HandlerResponse::Now(CardAsked { sent: request_sent }))
}
