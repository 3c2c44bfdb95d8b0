//! Deletes agents' mail and ended tasks from this device.
//! Spec: §6.8 "Withdrawing and deleting"

use messaging_core::code::Code;
use messaging_core::file::StoredFile;
use messaging_core::ids::Ulid;
use messaging_core::stage::Stage;
use messaging_ipc::shapes::TaskRole;
use messaging_store::StoreError;

use crate::agents::stages;
use crate::clients::subscriptions;
use crate::engine::DaemonEngine;
use crate::store::sent::SentRow;
use crate::store::tombstones::{self, Tombstone};
use crate::store::{erasure, inbox, mail_copies, sent_text, tasks};
use crate::transport::{outbox, receipts};
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::DaemonEffect;

/// Deletes received or sent mail, and returns whether there was any. The sender of unseen mail is told that it was declined.
pub(crate) fn delete_mail(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
) -> Result<bool, StoreError> {
    let item = inbox::by_id(cx.tx, id)?;
    if let Some(item) = &item {
        if item.stage == Stage::Delivered && item.task_id.is_none() {
            receipts::reject(engine, cx, &item.from_device, *id, Code::Declined)?;
        }
        erase_received(engine, cx, id)?;
        tombstones::put(cx.tx, id, &item.from_person, Tombstone::Deleted)?;
    }

    let copies = mail_copies::list(cx.tx, id)?;
    for mail in &copies {
        if mail.stage == Stage::Accepted {
            stages::advance(engine, cx, &mail.id, Stage::Rejected, Some(Code::Forbidden))?;
        }
        erase_sent_text(engine, cx, mail)?;
        erasure::erase_sent(cx.tx, &mail.id)?;
    }
    Ok(item.is_some() || !copies.is_empty())
}

/// Deletes an ended task with its messages.
pub(crate) fn delete_task(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
) -> CallResult<()> {
    for role in [TaskRole::Requester, TaskRole::Executor] {
        if tasks::get(cx.tx, id, role)?.is_some_and(|task| !task.state.is_terminal()) {
            return Err(CallError::refused(
                Code::InvalidState,
                "this task has not ended; cancel it first",
            ));
        }
    }
    if erasure::has_worker(cx.tx, id)? {
        return Err(CallError::refused(
            Code::InvalidState,
            "a worker's task stays as long as the record of that worker",
        ));
    }

    for message in erasure::messages_of_task(cx.tx, id)? {
        delete_mail(engine, cx, &message)?;
    }
    engine.store_health.has_erased = true;
    Ok(erasure::erase_task(cx.tx, id)?)
}

/// Removes mail from its inbox or from the waiting requests, and updates the views.
pub(crate) fn erase_received(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
) -> Result<(), StoreError> {
    if let Some(item) = inbox::by_id(cx.tx, id)? {
        cx.mark_session_changed(item.session);
        subscriptions::emit_agent_event(&engine.ipc, cx, &item.session_name);
    }

    engine.store_health.has_erased = true;
    erasure::erase_received(cx.tx, id)
}

/// Stops sending mail, removes its text, and updates the views.
pub(crate) fn erase_sent_text(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mail: &SentRow,
) -> Result<(), StoreError> {
    stop_sending(engine, cx, mail)?;
    erasure::erase_sent_text(cx.tx, &mail.id)
}

/// Removes everything from which mail or its files could be sent again, and updates the views. The sender's copy stays.
pub(crate) fn stop_sending(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mail: &SentRow,
) -> Result<(), StoreError> {
    outbox::withdraw(&mut engine.outbox, cx, &mail.id)?;
    // Later mail may have waited behind it.
    engine.outbox.on_row_added();
    if let Some(agent) = &mail.session_name {
        subscriptions::emit_agent_event(&engine.ipc, cx, agent);
    }

    let message = sent_text::get(cx.tx, &mail.id)?.unwrap_or_default();
    for file in StoredFile::all_in(&message["parts"]) {
        cx.emit(DaemonEffect::DeleteUploadCopy(file.id));
    }

    engine.store_health.has_erased = true;
    erasure::erase_pending_send(cx.tx, &mail.id)
}
