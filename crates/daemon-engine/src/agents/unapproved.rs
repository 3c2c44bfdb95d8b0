//! Tells the person about requests that a standing permission has delivered, but that wake no agent until they are approved.
//! Spec: §11 "Requests in the window"

use messaging_core::ids::SessionName;
use messaging_core::limits::HELD_TOTAL;
use messaging_ipc::methods::exchange::ExchangeState;
use messaging_store::StoreError;

use super::exchanges;
use crate::engine::DaemonEngine;
use crate::people::notices;
use crate::people::notices::verified_name;
use crate::store::exchanges::OpenRequestFilter;
use crate::store::inbox::{InboxRow, ItemEvent};
use crate::store::sessions::SessionId;
use crate::store::{inbox, waiting_mail};
use crate::turn::ctx::TurnContext;
use crate::turn::input::{DaemonEffect, NotificationKind, UserNotification};

/// Lists the oldest requests, within the limits for held ones, so that no sender hides another's.
pub(crate) fn list(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
) -> Result<Vec<InboxRow>, StoreError> {
    select(engine, cx, OpenRequestFilter::All)
}

/// Lists the oldest withheld items that the person can still decide about, for one agent or for all.
pub(crate) fn withheld(
    cx: &TurnContext<'_, '_>,
    agent: Option<&SessionName>,
) -> Result<Vec<InboxRow>, StoreError> {
    let items = waiting_mail::withheld(cx.tx, agent)?.into_iter();
    Ok(items.filter(|item| item.awaits_person(cx.wall())).take(HELD_TOTAL).collect())
}

fn select(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    filter: OpenRequestFilter,
) -> Result<Vec<InboxRow>, StoreError> {
    let mut requests = exchanges::delivered_requests(engine, cx, filter)?;
    requests.retain(|request| request.exchange.state == ExchangeState::NeedsApproval);
    Ok(requests.into_iter().take(HELD_TOTAL).map(|request| request.item).collect())
}

/// Notifies the person once of each such request to a session.
pub(crate) fn notify_person(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: SessionId,
) -> Result<(), StoreError> {
    for item in select(engine, cx, OpenRequestFilter::NewFor(session))? {
        inbox::apply(cx.tx, &item.id, ItemEvent::Notified)?;

        let sender = verified_name(&engine.realm, &item.from_person);
        cx.emit(DaemonEffect::Notify(UserNotification {
            kind: NotificationKind::Request,
            id: format!("w_{}", item.id),
            from: Some(item.from_person),
            title: format!(
                "{sender} asks for your approval to wake {}{}",
                item.session_name,
                if item.attachments == 0 { notices::HOW_TO_ANSWER } else { "" }
            ),
            text: engine.config.notify.preview.then(|| item.preview.into()),
            at: cx.wall(),
        }));
    }

    Ok(())
}
