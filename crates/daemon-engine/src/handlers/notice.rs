//! `notice.*`: lists, streams and acknowledges the person's notifications.
//! Spec: §8.2 "Notices"

use messaging_ipc::event::Event;
use messaging_ipc::methods::notice::{
    AckNotices, ListNotices, NoticeSubscribed, Notices, NoticesAcked, Subscribe,
};

use super::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::engine::DaemonEngine;
use crate::people::notices;
use crate::realm::home::MemberStatus;
use crate::realm::host::CallAuthorization;
use crate::store::notices as rows;
use crate::turn::ctx::TurnContext;
use crate::turn::input::DaemonEffect;

/// Sends this connection the unseen notifications, then each new one.
pub(super) fn subscribe(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Subscribe,
) -> HandlerResult<NoticeSubscribed> {
    // An unknown id belongs to a deleted notification, so every stored one may be new to the
    // caller.
    let after_seq = match &params.after {
        Some(id) => rows::seq_of(cx.tx, id.as_str())?.unwrap_or(0),
        None => 0,
    };
    let unseen_notices = rows::unseen_after(cx.tx, after_seq, REPLAYED)?;
    let replayed_count = unseen_notices.len() as u64;
    for row in unseen_notices {
        let notice = notices::view(engine, cx.tx, row, params.lines)?;
        let line = Event::Notice { notice }.line();
        cx.emit(DaemonEffect::IpcSend { conn: call.conn(), line, answers: false });
    }
    let expires_at = match call.access {
        CallAuthorization::Whole => None,
        CallAuthorization::Host { until } => Some(until),
    };
    engine.ipc.follow_notices(call.conn(), params.lines, expires_at);
    Ok(HandlerResponse::Now(NoticeSubscribed { replayed: replayed_count }))
}

/// Returns the unseen notifications and the counts.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: ListNotices,
) -> HandlerResult<Notices> {
    let limit = u32::try_from(params.limit.value()).unwrap_or(u32::MAX);
    let rows = rows::newest_unseen(cx.tx, limit)?;
    let mut response = Notices::default();
    for row in rows {
        let mut notice = notices::view(engine, cx.tx, row, params.lines)?;
        notice.kind = notices::alert_kind(&notice.id);
        response.notices.push(notice);
    }
    response.counts = notices::counts(cx.tx, cx.wall())?;
    // A removed device can neither list nor answer its requests.
    if engine.member_status() == MemberStatus::Removed {
        response.counts.requests = 0;
    }
    Ok(HandlerResponse::Now(response))
}

/// Marks notifications as seen. Any request that they refer to stays pending.
pub(super) fn ack(
    _: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: AckNotices,
) -> HandlerResult<NoticesAcked> {
    let seen_at = cx.wall();
    let mut acked_count = 0;
    for id in &params.ids {
        if rows::ack(cx.tx, id.as_str(), seen_at)? {
            acked_count += 1;
        }
    }
    Ok(HandlerResponse::Now(NoticesAcked { acked: acked_count }))
}

/// The maximum number of notifications replayed to a new subscription.
const REPLAYED: u32 = 500;
