//! Shows a new conversation the questions and tasks that its predecessor has left unanswered (R72).
//! Spec: §11 "After-tool delivery"

use messaging_store::StoreError;

use crate::access::reading::ItemRights;
use crate::clients::subscriptions;
use crate::engine::DaemonEngine;
use crate::store::inbox::{self, InboxRow, ItemEvent};
use crate::store::sessions::SessionRow;
use crate::store::{held_sends, request_approvals, session_origins};
use crate::turn::ctx::TurnContext;

/// Makes the requests among `unanswered` news again, each task with all its messages.
pub(super) fn show_again(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: &SessionRow,
    unanswered: &[InboxRow],
) -> Result<(), StoreError> {
    // A program without a model remembers its own work, and might do it twice.
    let has_model = session.hooks || session_origins::get(cx.tx, session.id)?.model.is_some();
    if unanswered.is_empty() || !has_model {
        return Ok(());
    }

    let waiting_answers = held_sends::waiting(cx.tx)?;
    let has_waiting_answer =
        |item: &InboxRow| waiting_answers.iter().any(|held| held.answers == Some(item.id));
    let is_request = |item: &&InboxRow| item.task_id.is_some() || item.require_reply.is_some();
    for request in unanswered.iter().filter(is_request) {
        let items = request_approvals::items(cx.tx, &request.id)?;
        if items.iter().any(has_waiting_answer) {
            continue;
        }
        for item in items.iter().filter(|item| item.session == session.id) {
            if !item.state.is_declined
                && engine.rules(cx).rights_of(item, session)? == ItemRights::UNCHANGED
            {
                inbox::apply(cx.tx, &item.id, ItemEvent::Reopened)?;
                engine.waiters.wake_only_once(session.id, cx.mono());
            }
        }
    }

    cx.mark_session_changed(session.id);
    subscriptions::emit_agent_event(&engine.ipc, cx, &session.name);
    Ok(())
}
