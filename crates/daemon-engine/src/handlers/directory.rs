//! `directory.*`: joins this home to a key directory, or permanently erases its person from one.
//! Spec: §15.8, §15.10 "Erasure", §15.9

mod erase;

use messaging_ipc::methods::directory::{Directory, Find, Join};

use super::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::engine::DaemonEngine;
use crate::membership::key_directory;
use crate::turn::ctx::TurnContext;

pub(super) use erase::{erase, erase_preview};

/// Shows the directory that a relay serves. Nothing is written.
pub(super) fn find(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Find,
) -> HandlerResult<Directory> {
    key_directory::joining::query_realm(engine, cx, call.reply.clone(), params.url, None)?;
    Ok(HandlerResponse::Later)
}

/// Pins the directory that was shown, which puts this home in that realm.
pub(super) fn join(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Join,
) -> HandlerResult<Directory> {
    key_directory::joining::query_realm(
        engine,
        cx,
        call.reply.clone(),
        params.url,
        Some(params.realm),
    )?;
    Ok(HandlerResponse::Later)
}
