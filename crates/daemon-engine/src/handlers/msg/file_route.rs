//! `file.route`: whether a message's files need the relay. It also refuses an unknown recipient before any file is read.
//! Spec: §8.2 "Files"

use messaging_ipc::methods::msg::{FileRoute, Routed};
use messaging_ipc::scalars::{Room, Target};

use super::reply_target::RepliedToMessage;
use crate::agents::tasks::{executor, requester};
use crate::engine::DaemonEngine;
use crate::handlers::{HandlerResponse, HandlerResult, IpcCallContext, not_found};
use crate::membership::key_directory;
use crate::people::chats;
use crate::turn::ctx::{CallResult, TurnContext};

/// Resolves the recipient as `msg.send` will.
pub(in crate::handlers) fn route_files(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: FileRoute,
) -> HandlerResult<Routed> {
    let needs_upload = match (params.task_id, params.to) {
        (Some(id), _) => {
            let task = executor::load_task(cx, &id)?
                .or(requester::load_task(cx, &id)?)
                .ok_or_else(|| not_found("no such task"))?;
            !engine.is_this_device(&task.peer_device)
        }
        (None, Some(Target::Agent(address))) => {
            key_directory::check_records_fresh(engine, cx, [&address.person])?;
            let answered = call
                .session
                .as_ref()
                .map(|session| RepliedToMessage::find(cx, session, params.reply_to.as_ref()))
                .transpose()?;
            let recipient = match answered
                .flatten()
                .map(|answered| answered.pinned_recipient(engine, &address))
                .transpose()?
                .flatten()
            {
                Some(pinned) => pinned,
                None => match super::to_person::mailboxes(engine, cx, &address)?.pop() {
                    Some(mailbox) => mailbox,
                    None => super::resolve_agent(engine, cx, &address)?.target,
                },
            };
            !engine.is_this_device(&recipient.device)
        }
        (None, Some(Target::Person(person))) => has_other_devices(engine, cx, &Room::Dm(person))?,
        (None, Some(Target::Channel(name))) => has_other_devices(engine, cx, &Room::Channel(name))?,
        (None, None) => false,
    };
    Ok(HandlerResponse::Now(Routed { upload: needs_upload }))
}

fn has_other_devices(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    room: &Room,
) -> CallResult<bool> {
    let persons = chats::addressees(cx.tx, room)?;
    key_directory::check_records_fresh(engine, cx, &persons)?;
    chats::resolve_for_writing(&engine.realm, cx.tx, room)?;
    Ok(!chats::recipient_devices(engine, &persons).is_empty())
}
