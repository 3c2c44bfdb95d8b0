//! `folders.*`.
//! Spec: §11 "Folders of a team"

use messaging_core::code::Code;
use messaging_ipc::methods::folders::{AgentInFolder, RemoveFolder, TeamFolder, TeamFolders};
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::Done;

use super::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error};
use crate::access::folders::place_of;
use crate::engine::DaemonEngine;
use crate::store::{session_origins, sessions, team_folders};
use crate::turn::ctx::{CallError, TurnContext};

pub(super) fn list(
    _: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<TeamFolders> {
    let mut agents = Vec::new();
    for session in sessions::open(cx.tx)?.into_iter().filter(|row| row.kind().has_conversation()) {
        let place = place_of(&session, &session_origins::get(cx.tx, session.id)?);
        agents.extend(place.map(|place| AgentInFolder { name: session.name, place }));
    }
    Ok(HandlerResponse::Now(TeamFolders { folders: team_folders::all(cx.tx)?, agents }))
}

/// Lets colleagues see and reach the agents in a folder. It also reads the table of teams again.
pub(super) fn add(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    folder: TeamFolder,
) -> HandlerResult<Done> {
    super::worker::refuse_under_host(engine)?;
    if engine.teams.contains_user_home(&folder.path) {
        return Err(invalid_field_error("path", "a project's folder, and not your home folder"));
    }
    if !team_folders::add(cx.tx, folder)? {
        return Err(CallError::refused(Code::RateLimited, "a team can have 1,000 folders"));
    }
    engine.teams.reload();
    engine.presence.mark_changed();
    Ok(HandlerResponse::Now(Done::OK))
}

/// Takes a folder out of the team, if it is in it. It also reads the table of teams again.
pub(super) fn remove(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    RemoveFolder { path }: RemoveFolder,
) -> HandlerResult<Done> {
    super::worker::refuse_under_host(engine)?;
    engine.teams.reload();
    let mut folders = team_folders::all(cx.tx)?;
    // One that the table itself gives to this team is nearer, and so stays.
    folders.retain(|folder| {
        !folder.path.starts_with(&path)
            || (folder.path != path && engine.teams.table.own.contains(&folder.path))
    });
    team_folders::set(cx.tx, &folders)?;
    engine.presence.mark_changed();
    Ok(HandlerResponse::Now(Done::OK))
}
