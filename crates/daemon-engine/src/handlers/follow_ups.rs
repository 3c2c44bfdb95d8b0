//! `followUps.end`.
//! Spec: §11 "Guarded turns"

use messaging_core::code::Code;
use messaging_core::stage::Stage;
use messaging_ipc::exchange::{EndFollowUps, EndedFollowUps};

use super::request::{DECLINED, tell_sender_of_failure};
use super::{HandlerResponse, HandlerResult, IpcCallContext, unknown_session_error};
use crate::clients::sessions::key_hash;
use crate::clients::subscriptions;
use crate::engine::DaemonEngine;
use crate::store::inbox::ItemEvent;
use crate::store::{follow_ups, guard, inbox, sessions};
use crate::turn::ctx::{CallError, TurnContext};
use crate::turn::input::SocketTier;

/// Ends allowed conversations. A caller that knows a session's key may end its own, and the person any.
pub(super) fn end(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: EndFollowUps,
) -> HandlerResult<EndedFollowUps> {
    let mut rows = follow_ups::all(cx.tx)?;
    if let Some(key) = &params.key {
        let session =
            sessions::by_key(cx.tx, &key_hash(key)?)?.ok_or_else(unknown_session_error)?;
        rows.retain(|row| row.session == session.id);
    } else if engine.ipc.tier(call.conn()) != Some(SocketTier::Admin)
        || engine.ipc.is_in_agents_shell(call.conn())
    {
        return Err(CallError::refused(
            Code::Forbidden,
            "an agent can end only its own conversations, with its key",
        ));
    }
    if let Some(id) = &params.id {
        let id = id.as_str().to_ascii_uppercase();
        rows.retain(|row| row.request.as_str().ends_with(&id));
    }

    let mut result = EndedFollowUps::default();
    for row in rows {
        let denied =
            if params.id.is_some() { follow_ups::open_items(cx.tx, &row)? } else { Vec::new() };
        for item in denied {
            // The caller denies a first question that waits again, because the guard has stopped a call for it.
            if item.id == row.request && guard::denied_call(cx.tx, &item.id)?.is_some() {
                continue;
            }
            inbox::apply(cx.tx, &item.id, ItemEvent::ApprovalRevoked)?;
            inbox::apply(cx.tx, &item.id, ItemEvent::Declined)?;
            inbox::apply(cx.tx, &item.id, ItemEvent::Advanced(Stage::Read, item.arrived_at))?;
            tell_sender_of_failure(engine, cx, &item, DECLINED)?;
        }
        follow_ups::end(cx.tx, |other| other.request == row.request)?;

        cx.mark_session_changed(row.session);
        if let Some(session) = sessions::get(cx.tx, row.session)? {
            subscriptions::emit_agent_event(&engine.ipc, cx, &session.name);
        }
        result.ended.push(row.request);
    }
    Ok(HandlerResponse::Now(result))
}
