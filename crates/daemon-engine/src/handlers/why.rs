//! `why.check`.
//! Spec: §11 "Answers"

use messaging_ipc::methods::why::{CheckWhy, WhyAccess};

use super::{HandlerResponse, HandlerResult, IpcCallContext, unknown_session_error};
use crate::clients::sessions::key_hash;
use crate::engine::DaemonEngine;
use crate::store::{conversation_purposes, sessions};
use crate::turn::ctx::TurnContext;

/// Says whether a session's agent may search saved conversations, and which. It changes nothing.
pub(super) fn check(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: CheckWhy,
) -> HandlerResult<WhyAccess> {
    let session = sessions::by_key(cx.tx, &key_hash(&params.key)?)?;
    let session =
        session.filter(|row| row.closed_at.is_none()).ok_or_else(unknown_session_error)?;

    let mut access =
        WhyAccess { refusal: engine.rules(cx).why_refusal(&session)?, ..WhyAccess::default() };
    if access.refusal.is_none() {
        access.skipped = conversation_purposes::with_colleagues_text(cx.tx)?;
        access.own_workers = conversation_purposes::own_workers(cx.tx)?;
    }
    Ok(HandlerResponse::Now(access))
}
