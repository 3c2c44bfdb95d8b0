//! `followUps.end`.
//! Spec: §11 "Guarded turns"

use messaging_core::code::Code;
use messaging_ipc::exchange::{EndFollowUps, EndedFollowUps};

use super::{HandlerResponse, HandlerResult, IpcCallContext, unknown_session_error};
use crate::agents::withholding;
use crate::clients::sessions::key_hash;
use crate::engine::DaemonEngine;
use crate::store::request_approvals::RequestApproval;
use crate::store::{guard, request_approvals, sessions};
use crate::turn::ctx::{CallError, TurnContext};
use crate::turn::input::SocketTier;

/// Ends allowed conversations. A caller that knows a session's key may end its own, and the person any.
pub(super) fn end(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: EndFollowUps,
) -> HandlerResult<EndedFollowUps> {
    let session = match &params.key {
        Some(key) => Some(
            sessions::by_key(cx.tx, &key_hash(key)?)?
                .filter(|row| row.closed_at.is_none())
                .ok_or_else(unknown_session_error)?,
        ),
        None => None,
    };
    if session.is_none()
        && (engine.ipc.tier(call.conn()) != Some(SocketTier::Admin)
            || engine.ipc.is_in_agents_shell(call.conn()))
    {
        return Err(CallError::refused(
            Code::Forbidden,
            "an agent can end only its own conversations, with its key",
        ));
    }

    let may_end = |approval: &RequestApproval| {
        session.as_ref().is_none_or(|session| session.name == approval.address)
    };
    let mut result = EndedFollowUps::default();
    engine.consent.recheck_mail();
    let Some(id) = &params.id else {
        result.ended = request_approvals::end_follow_ups(cx.tx, may_end)?;
        // A hook calls this when its conversation was cleared.
        if let Some(session) = &session
            && session.kind().has_conversation()
            && !engine.ipc.is_agents_command(call.conn())
        {
            withholding::on_conversation_left(engine, cx, session)?;
        }
        return Ok(HandlerResponse::Now(result));
    };

    for approval in request_approvals::find(cx.tx, &id.as_str().to_ascii_uppercase())?
        .into_iter()
        .filter(may_end)
    {
        let request = approval.request;
        // The caller goes on to deny a request that is listed again, after its confirmation.
        if guard::denied_call(cx.tx, &request)?.is_some() {
            result.ended.extend(request_approvals::end_follow_ups(cx.tx, |other| {
                other.request == request
            })?);
        } else {
            *result.stopped.get_or_insert(0) +=
                super::request::delivered::deny(engine, cx, &request)?;
            result.ended.push(request);
        }
    }
    Ok(HandlerResponse::Now(result))
}
