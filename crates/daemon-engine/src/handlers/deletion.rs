//! `message.*` and `conv.clear`: the person withdraws or deletes messages.
//! Spec: §6.8 "Withdrawing and deleting"

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_ipc::methods::deletion::{
    ClearChat, Deletion, FindMessages, FoundMessages, OneMessage, Withdrawal, WithdrawalState,
};
use messaging_ipc::scalars::Room;

use super::{HandlerResponse, HandlerResult, IpcCallContext, not_found};
use crate::agents::mail_deletion;
use crate::agents::tasks::requester;
use crate::engine::DaemonEngine;
use crate::people::chats::{self, withdrawal};
use crate::store::lines::{self, ChatPageStart, ChatTable};
use crate::store::{erasure, inbox, sent, tasks, withdrawals};
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// The most messages that one call deletes.
const BATCH: u32 = 500;

pub(super) fn find(
    _: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: FindMessages,
) -> HandlerResult<FoundMessages> {
    let messages = erasure::find(cx.tx, &params.id_suffix.as_str().to_ascii_uppercase())?;
    Ok(HandlerResponse::Now(FoundMessages::new(messages)))
}

/// Withdraws a message unless that was done, and reports the devices' answers so far.
pub(super) fn withdraw(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    OneMessage { id, .. }: OneMessage,
) -> HandlerResult<Withdrawal> {
    let is_new = withdrawals::list(cx.tx, &id)?.is_empty();
    let task = if is_new { start_withdrawal(engine, cx, &id)? } else { None };
    let mut devices = withdrawals::list(cx.tx, &id)?;

    for device in devices
        .iter_mut()
        .filter(|device| matches!(device.state, WithdrawalState::Waiting | WithdrawalState::Failed))
    {
        if engine.rules(cx).was_removed(&device.device) {
            device.state = WithdrawalState::Failed;
            device.code = Some(engine.realm.unknown_device_code());
        }
    }
    Ok(HandlerResponse::Now(Withdrawal::new(devices, task)))
}

/// Withdraws a chat message or mail, or cancels a task and returns its id.
fn start_withdrawal(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
) -> CallResult<Option<Ulid>> {
    let me = engine.active_member()?.me.clone();
    let refuse = |words| Err(CallError::refused(Code::InvalidState, words));
    match lines::with_id(cx.tx, ChatTable::BOTH, id)?.iter().find(|row| row.person == me.person) {
        Some(row) if row.notice => return refuse("this is a note, not a message"),
        Some(row) => return withdrawal::withdraw_chat_message(engine, cx, &me, row).map(|()| None),
        None => {}
    }

    let task_id = match sent::get(cx.tx, id)? {
        Some(sent::SentRow { task_id: Some(task), .. }) => task,
        Some(_) => return withdrawal::withdraw_mail(engine, cx, &me, id).map(|()| None),
        None => *id,
    };
    match requester::load_task(cx, &task_id)? {
        None => Err(not_found(
            "you can withdraw only your own chat messages, and the mail and tasks that this device sent",
        )),
        Some(task) if task.state.is_terminal() => refuse("this task has already ended"),
        Some(task) if task.id != *id && task.request_id != *id => {
            refuse("a task's follow-up cannot be withdrawn; cancel the task instead")
        }
        Some(task) => requester::cancel(engine, cx, None, task, None).map(|_| Some(task_id)),
    }
}

/// Deletes a chat message, mail, or an ended task with its messages.
pub(super) fn delete(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    OneMessage { id, .. }: OneMessage,
) -> HandlerResult<Deletion> {
    let task = match (inbox::by_id(cx.tx, &id)?, sent::get(cx.tx, &id)?) {
        (Some(item), _) => item.task_id,
        (_, Some(mail)) => mail.task_id,
        _ => tasks::find(cx.tx, &id)?.map(|task| task.id),
    };

    if let Some(row) = lines::get_in(cx.tx, ChatTable::BOTH, &id)? {
        chats::deletion::delete(engine, cx, &[row])?;
    } else if let Some(task) = task {
        mail_deletion::delete_task(engine, cx, &task)?;
    } else if !mail_deletion::delete_mail(engine, cx, &id)? {
        return Err(not_found("this device has no such message"));
    }
    Ok(HandlerResponse::Now(Deletion::new(1, false)))
}

/// Deletes a batch of a chat's messages and notes.
pub(super) fn clear(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: ClearChat,
) -> HandlerResult<Deletion> {
    if let Room::Channel(name) = &params.conversation {
        chats::local_names::unambiguous_channel(engine, cx, name)?;
    }

    let room = chats::resolve_for_reading(&engine.realm, cx.tx, &params.conversation)?;
    let mut rows =
        lines::page(cx.tx, ChatTable::BOTH, &room, None, ChatPageStart::After(0), BATCH + 1)?;
    let has_more = rows.len() > BATCH as usize;
    rows.truncate(BATCH as usize);

    chats::deletion::delete(engine, cx, &rows)?;
    let count = rows.iter().filter(|row| !row.notice).count();
    Ok(HandlerResponse::Now(Deletion::new(count as u64, has_more)))
}
