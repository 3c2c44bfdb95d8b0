//! Sends session and conversation events to the connections that subscribed to them.
//! Spec: §8.2 "events.subscribe"

use messaging_core::ids::SessionName;
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use messaging_ipc::event::{Event, Origin, TaskChange};
use messaging_ipc::scalars::SessionKey;
use messaging_store::StoreError;

use crate::access;
use crate::access::reading::ReadingItem;
use crate::agents::news;
use crate::agents::tasks::view;
use crate::clients::ipc::IpcConnections;
use crate::clients::views;
use crate::engine::DaemonEngine;
use crate::people::notices;
use crate::store::backlogs;
use crate::store::inbox::InboxRow;
use crate::store::sent::SentRow;
use crate::store::sessions::{self, SessionId};
use crate::store::tasks::TaskRow;
use crate::turn::ctx::TurnContext;
use crate::turn::input::DaemonEffect;

/// Notifies subscribers of a new item in a session's inbox.
pub(crate) fn emit_inbox_event(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &InboxRow,
) -> Result<(), StoreError> {
    emit_agent_event(&engine.ipc, cx, &row.session_name);
    let Ok(permit) = access::decide(&engine.rules(cx), cx, ReadingItem(row))? else {
        return Ok(());
    };
    let item = views::to_inbox_item(&permit);
    emit_to_subscribers(&engine.ipc, cx, row.session, |key| Event::Inbox {
        key,
        item: item.clone(),
    });
    Ok(())
}

/// Notifies subscribers that a session's sent message reached a new stage.
pub(crate) fn emit_delivery_event(
    ipc: &IpcConnections,
    cx: &mut TurnContext<'_, '_>,
    row: &SentRow,
) -> Result<(), StoreError> {
    let Some(session) = row.session else { return Ok(()) };
    let at = row.history.last().map_or(Ms(0), |step| step.at);
    emit_to_subscribers(ipc, cx, session, |key| Event::Delivery {
        key,
        envelope_id: row.id,
        stage: row.stage,
        code: row.code,
        at,
    });
    Ok(())
}

/// Notifies subscribers that a task was created or changed. `caller` is the session whose call
/// caused it.
pub(crate) fn emit_task_event(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &TaskRow,
    update: Option<TaskChange>,
    caller: Option<SessionId>,
) -> Result<(), StoreError> {
    let origin = if caller == Some(row.session) { Origin::Local } else { Origin::Peer };
    if origin == Origin::Peer && matches!(update, Some(TaskChange::Status { .. })) {
        news::on_task_changed(cx, row)?;
        let needs_input = matches!(row.state, TaskState::InputRequired | TaskState::AuthRequired);
        if needs_input && sessions::get(cx.tx, row.session)?.is_some_and(|session| session.is_cli())
        {
            notices::record_question_notice(engine, cx, row)?;
        }
        if let Some(notification) =
            notices::notification_for_task_end(engine, cx.tx, row, cx.wall())?
        {
            cx.emit(DaemonEffect::Notify(notification));
        }
    }
    emit_agent_event(&engine.ipc, cx, &row.session_name);
    if engine.ipc.subscribers(row.session).next().is_none()
        || backlogs::delays(cx.tx, &row.request_id)?
    {
        return Ok(());
    }
    let record = view::build_record(cx.tx, row)?;
    emit_to_subscribers(&engine.ipc, cx, row.session, |key| Event::Task {
        key,
        origin,
        task: record.clone(),
        update: update.clone(),
    });
    Ok(())
}

/// Notifies the subscribers to agents' traffic that an agent sent or received something.
pub(crate) fn emit_agent_event(
    ipc: &IpcConnections,
    cx: &mut TurnContext<'_, '_>,
    agent: &SessionName,
) {
    for conn in ipc.agent_followers() {
        let line = Event::Agent { agent: agent.clone() }.line();
        cx.emit(DaemonEffect::IpcSend { conn, line, answers: false });
    }
}

/// Notifies subscribers of a change in one of the person's conversations.
pub(crate) fn emit_conversation_event(
    ipc: &IpcConnections,
    cx: &mut TurnContext<'_, '_>,
    event: &Event,
) {
    for conn in ipc.conv_followers() {
        cx.emit(DaemonEffect::IpcSend { conn, line: event.line(), answers: false });
    }
}

fn emit_to_subscribers(
    ipc: &IpcConnections,
    cx: &mut TurnContext<'_, '_>,
    session: SessionId,
    event: impl Fn(SessionKey) -> Event,
) {
    for (conn, key) in ipc.subscribers(session) {
        let line = event(key.clone()).line();
        cx.emit(DaemonEffect::IpcSend { conn, line, answers: false });
    }
}
