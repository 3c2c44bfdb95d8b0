//! `file.await`: whether a message's files are still on their way to this device.
//! Spec: §6.10 "Kept files"

use messaging_ipc::methods::msg::{AwaitFiles, FilesAwaited};

use super::{HandlerResponse, HandlerResult, IpcCallContext, inbox, not_found};
use crate::agents::tasks::{executor, requester};
use crate::engine::DaemonEngine;
use crate::people::kept_files;
use crate::store::lines;
use crate::store::news::{self, NewsRowKind};
use crate::turn::ctx::TurnContext;

pub(super) fn await_files(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    AwaitFiles { id, notify, .. }: AwaitFiles,
) -> HandlerResult<FilesAwaited> {
    let session = call.session()?;
    let executed = executor::load_task(cx, &id)?.filter(|task| task.session == session.id);
    let message = executed.map_or(id, |task| task.request_id);
    if inbox::load_session_item(cx.tx, session, &message)?.is_none()
        && requester::load_task(cx, &id)?.is_none_or(|task| task.session != session.id)
        && lines::get(cx.tx, &id)?.is_none()
    {
        return Err(not_found("this session has no such message or task"));
    }

    let is_arriving = kept_files::may_be_arriving(&mut engine.kept_files, &message, cx.now);
    if is_arriving && notify {
        news::add(cx.tx, session.id, NewsRowKind::Files, message)?;
    }
    Ok(HandlerResponse::Now(FilesAwaited { arriving: is_arriving }))
}
