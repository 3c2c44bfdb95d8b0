//! `directory.*`: joins this home to a key directory, or permanently erases its person from one.
//! Spec: §15.8, §15.10 "Erasure", §15.9

mod erase;

use messaging_ipc::params::directory::{Find, Join};
use messaging_ipc::results::directory::Directory;

use super::{Answer, Call, Handled};
use crate::engine::DaemonEngine;
use crate::membership::key_directory;
use crate::turn::ctx::Ctx;

pub(super) use erase::{erase, erase_preview};

/// Shows the directory that a relay serves. Nothing is written.
pub(super) fn find(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    call: &Call,
    params: Find,
) -> Handled<Directory> {
    key_directory::joining::ask(engine, cx, call.reply.clone(), params.url, None)?;
    Ok(Answer::Later)
}

/// Pins the directory that was shown, which puts this home in that realm.
pub(super) fn join(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    call: &Call,
    params: Join,
) -> Handled<Directory> {
    key_directory::joining::ask(engine, cx, call.reply.clone(), params.url, Some(params.realm))?;
    Ok(Answer::Later)
}
