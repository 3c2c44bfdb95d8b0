//! Tells the person about requests that a standing permission has delivered, but that wake no agent until they are approved.
//! Spec: §11 "Guarded turns"

use std::collections::BTreeMap;

use messaging_core::limits::{HELD_PER_SENDER, HELD_TOTAL};
use messaging_store::StoreError;

use super::wake;
use crate::access::permissions::{is_blocked, is_muted};
use crate::engine::DaemonEngine;
use crate::people::notices::verified_name;
use crate::store::inbox::InboxRow;
use crate::store::sessions::{self, SessionId};
use crate::store::stalled;
use crate::turn::ctx::TurnContext;
use crate::turn::input::{DaemonEffect, NotificationKind, UserNotification};

/// Lists the oldest requests, within the limits for held ones, so that no sender hides another's.
pub(crate) fn list(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
) -> Result<Vec<InboxRow>, StoreError> {
    let mut requests = Vec::new();
    let mut counts = BTreeMap::new();
    for item in stalled::unapproved_requests(cx.tx, cx.wall())? {
        let count = counts.entry(item.from_person.clone()).or_insert(0);
        if *count < HELD_PER_SENDER
            && requests.len() < HELD_TOTAL
            && needs_person(engine, cx, &item)?
        {
            *count += 1;
            requests.push(item);
        }
    }

    Ok(requests)
}

/// Notifies the person once of each such request to a session.
pub(crate) fn notify_person(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: SessionId,
) -> Result<(), StoreError> {
    for item in stalled::new_unapproved_requests(cx.tx, session, cx.wall())? {
        stalled::set_notified(cx.tx, &item.id)?;
        if !needs_person(engine, cx, &item)? {
            continue;
        }

        let sender = verified_name(&engine.realm, &item.from_person);
        cx.emit(DaemonEffect::Notify(UserNotification {
            kind: NotificationKind::Request,
            id: format!("w_{}", item.id),
            from: Some(item.from_person),
            title: format!("{sender} asks for your approval to wake {}", item.session_name),
            text: engine.config.notify.preview.then(|| item.preview.into()),
            at: cx.wall(),
        }));
    }

    Ok(())
}

/// Whether the agent's client starts no turn for the request, and its sender is neither muted nor blocked.
fn needs_person(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    item: &InboxRow,
) -> Result<bool, StoreError> {
    let starts_turn = sessions::get(cx.tx, item.session)?.is_some_and(|session| {
        wake::can_wake(&engine.config, &session) || engine.waiters.has_peer_turns(session.id)
    });

    Ok(!starts_turn
        && !is_muted(engine, cx, &item.from_person)?
        && !is_blocked(engine, cx, &item.from_person)?)
}
