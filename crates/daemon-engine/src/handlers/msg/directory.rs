//! What a key directory adds to finding a message's recipient.
//! Spec: §15.9

use std::collections::BTreeMap;

use messaging_core::code::Code;
use messaging_core::ids::Address;
use messaging_ipc::error::Reason;
use messaging_ipc::shapes::Ask;

use super::{MessageTaskRelation, RepliedToMessage, resolve_recipient};
use crate::agents::addresses::{self, ResolvedAddress};
use crate::engine::DaemonEngine;
use crate::handlers::contacts;
use crate::membership::key_directory;
use crate::turn::ctx::{CallError, CallResult, TurnContext, split_refusal};

/// Whether a message in a key directory stays on this device, and so needs nobody's keys.
pub(super) fn is_local_in_directory(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    address: &Address,
    relation: &MessageTaskRelation,
    answered: Option<&RepliedToMessage>,
) -> CallResult<bool> {
    if !engine
        .own_device()
        .is_some_and(|own| own.person.is_hosted() && own.person == address.person)
    {
        return Ok(false);
    }

    let pinned = answered.map(|answered| answered.pinned_recipient(engine, address)).transpose();
    let recipient = pinned.and_then(|pinned| {
        resolve_recipient(engine, cx, (address, pinned.flatten()), relation, false, None)
    });
    Ok(split_refusal(recipient)?.is_ok_and(|(to, _)| engine.is_this_device(&to.device)))
}

/// Resolves an agent's address. In a key directory, another person's agents may not be known yet.
///
/// Errors: as [`addresses::resolve`]; [`CallError::NeedsPresence`] during a call's first seconds.
pub(super) fn resolve_agent<'e>(
    engine: &'e DaemonEngine,
    cx: &TurnContext<'_, '_>,
    address: &Address,
) -> CallResult<ResolvedAddress<'e>> {
    let refusal = match split_refusal(addresses::resolve(engine, cx.tx, address, cx.wall()))? {
        Ok(resolved) => return Ok(resolved),
        Err(refusal) => refusal,
    };

    let person = &address.person;
    let is_other = engine.own_device().is_some_and(|own| own.person != *person);
    if refusal.as_code() == Code::UnknownSession
        && person.is_hosted()
        && is_other
        && engine.link.is_ready()
    {
        let reach = contacts::permissions_granted_by(engine, cx, person, &BTreeMap::new())?;
        if reach.can.ask == Ask::No {
            return Err(CallError::with_reason(Code::UnknownSession, Reason::AskNotGranted));
        }
        if key_directory::may_wait_for_presence(engine, cx.mono()) {
            return Err(CallError::NeedsPresence(person.clone()));
        }
    }
    Err(refusal.into())
}
