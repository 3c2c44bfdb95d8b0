//! Keeps in the team the folders whose agents colleagues could see before version 0.9.0.
//! Spec: §11 "Folders of a team"

use std::collections::BTreeMap;
use std::path::PathBuf;

use messaging_ipc::methods::folders::{MOST_TEAM_FOLDERS, TeamFolder};
use messaging_store::StoreError;

use crate::access::folders::is_named_after_folder;
use crate::clients::authorship;
use crate::engine::DaemonEngine;
use crate::store::{session_origins, sessions, team_folders};
use crate::turn::ctx::TurnContext;

/// Creates the team's list of folders, unless it exists. A person without colleagues has shown no agent to anybody.
pub(super) fn keep(engine: &DaemonEngine, cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
    if team_folders::exists(cx.tx)? {
        return Ok(());
    }
    let mut listed = BTreeMap::new();
    if engine.home.machine.is_some() && engine.rules(cx).has_colleagues() {
        for session in sessions::all(cx.tx)? {
            let origin = session_origins::get(cx.tx, session.id)?;
            if is_named_after_folder(&session, &origin)
                && !authorship::has_agents_name(cx.tx, &session)?
            {
                let folder = origin.start_folder.or(session.folder);
                listed.extend(folder.map(|folder| (PathBuf::from(folder), false)));
            }
        }
        // The person has given these to the team by name.
        listed.extend(engine.teams.table.own.iter().map(|folder| (folder.clone(), true)));
    }

    listed.retain(|folder, _| !engine.teams.contains_user_home(folder));
    let folders = listed.into_iter().map(|(path, below)| TeamFolder { path, below });
    team_folders::set(cx.tx, &folders.take(MOST_TEAM_FOLDERS).collect::<Vec<_>>())
}
