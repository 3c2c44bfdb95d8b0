//! `session.note`, `session.turn` and `agents.peek`.
//! Spec: §11 "Groups, notes and peek"

use messaging_core::code::Code;
use messaging_core::peek::{self, SHOWN_CHARS};
use messaging_core::peer_text::PeerText;
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::peek::{Note, Peek, Peeked, PostTurn, SetNote};
use messaging_ipc::shapes::Done;
use messaging_store::{StoreError, StoreReader};

use super::worker::{WorkerControlScope, refuse_under_host};
use super::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error};
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::store::sessions::{self, SessionId};
use crate::store::{notes, workers};
use crate::turn::ctx::{CallError, CallResult, TurnContext, split_refusal};

/// Sets the caller's title and status, and returns them.
pub(super) fn note(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: SetNote,
) -> HandlerResult<Note> {
    refuse_under_host(engine)?;
    let session = call.session()?.id;
    let old_note = notes::get(cx.tx, session)?;
    let note = Note {
        title: updated_note_field("title", params.title.as_deref(), old_note.title)?,
        state: params.state.or(old_note.state),
        now: updated_note_field("now", params.now.as_deref(), old_note.now)?,
    };
    notes::set(cx.tx, session, &note)?;
    Ok(HandlerResponse::Now(note))
}

fn updated_note_field(
    name: &'static str,
    new: Option<&str>,
    old: Option<PeerText>,
) -> CallResult<Option<PeerText>> {
    match new.map(str::trim) {
        None => Ok(old),
        Some("") => Ok(None),
        Some(text) if text.contains(char::is_control) => {
            Err(invalid_field_error(name, "must be one line without control characters"))
        }
        Some(text) => Ok(Some(text.into())),
    }
}

/// Records one of the caller's turns, if the caller lets others read them (the peek setting).
pub(super) fn turn(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: PostTurn,
) -> HandlerResult<Done> {
    refuse_under_host(engine)?;
    engine.turns.record(cx, call.session()?.id, params.role, &params.text)?;
    Ok(HandlerResponse::Now(Done::OK))
}

/// Returns an agent's note, output and turns, and logs the caller.
pub(super) fn peek(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Peek,
) -> HandlerResult<Peeked> {
    let control_scope = WorkerControlScope::of(engine, call)?;
    let caller = call.session()?;
    let open_session_id = sessions::by_name(cx.tx, &params.agent)?.map(|row| row.id);
    let session = match open_session_id {
        Some(id) if id == caller.id || control_scope.covers(cx.tx, id)? => id,
        _ => split_refusal(control_scope.find_worker(cx.tx, &params.agent))?.map_err(|_| {
            let refusal_message =
                format!("there is no agent \"{}\" that you can peek at", params.agent);
            Refusal::new(Code::NotFound, refusal_message)
        })?,
    };

    if params.set == Some(true) {
        if open_session_id != Some(session) {
            return Err(CallError::refused(Code::InvalidState, "the worker has ended"));
        }
        if session != caller.id && !matches!(control_scope, WorkerControlScope::Everything) {
            let words = "only the agent itself or its person can turn peek on";
            return Err(CallError::refused(Code::Forbidden, words));
        }
    }
    if let Some(on) = params.set {
        engine.turns.set_peek_enabled(cx, session, on)?;
    }

    engine.turns.prune(cx.tx)?;
    let mut turns = engine.turns.latest(session, params.turns.as_usize());
    if !params.full {
        for turn in &mut turns {
            turn.text = peek::clip(turn.text.as_untrusted(), SHOWN_CHARS).into();
        }
    }

    let name = params.agent.clone();
    let caller_name = caller.name.clone();
    cx.log(LogEvent::AgentPeeked { name, by: caller_name, turns: turns.len() as u64 });

    let note = notes::get(cx.tx, session)?;
    Ok(HandlerResponse::Now(Peeked {
        agent: params.agent,
        status: note.status(),
        title: note.title,
        output: worker_output(cx.tx, session)?,
        turns,
        peek: notes::is_peek_enabled(cx.tx, session)?,
    }))
}

fn worker_output(
    view: &StoreReader<'_>,
    session: SessionId,
) -> Result<Option<PeerText>, StoreError> {
    Ok(match workers::get(view, session)?.map(|worker| worker.result) {
        None => None,
        Some(Some(result)) => Some(result.output),
        Some(None) => Some(workers::output_tail(view, session)?.0.into()),
    })
}
