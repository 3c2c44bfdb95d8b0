//! Decides whether the team's other people may see and reach an agent, by the folder in which it works.
//! Spec: §11 "Folders of a team"
//!
//! An agent is named after its folder, so listing the agent tells every colleague and the relay that name. For example,
//! Ada starts agents in `~/shop` and in `~/job-applications`. She has added only the first folder to her team, so Bob
//! sees only `shop`. Her own devices reach both.
//!
//! A conversation keeps the team of the folder in which it began, because its model remembers what it read there.

use std::path::{Path, PathBuf};

use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_ipc::methods::folders::{FolderPlace, HeldTeam};
use messaging_store::StoreError;

use super::AccessRules;
use crate::store::session_origins::{self, SessionOrigin};
use crate::store::sessions::SessionRow;
use crate::store::team_folders;
use crate::turn::ctx::{CallError, CallResult};

/// Whether an agent is the team's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FolderMembership {
    /// Its folder is in the team, or it has no folder.
    InTeam,
    /// The person has not said whether this project is in the team.
    Undecided {
        project: PathBuf,
        /// Whether the agent's name is that of its folder. A name that the person chose reveals nothing.
        is_named_after_folder: bool,
    },
    /// Its folder, or that in which its conversation began, belongs to another team or to none.
    Elsewhere,
}

impl FolderMembership {
    /// Whether presence leaves the agent out, and colleagues can send it only answers.
    pub(crate) const fn is_hidden(&self) -> bool {
        matches!(self, Self::Elsewhere | Self::Undecided { is_named_after_folder: true, .. })
    }
}

impl AccessRules<'_> {
    pub(crate) fn membership_of(
        &self,
        session: &SessionRow,
    ) -> Result<FolderMembership, StoreError> {
        // A supervising host names and lists its agents itself.
        if session.lease.is_some() || session.folder.is_none() || !session.kind().has_conversation()
        {
            return Ok(FolderMembership::InTeam);
        }
        let origin = session_origins::get(self.view, session.id)?;
        let places: Vec<_> =
            place_of(session, &origin).into_iter().chain(origin.began_in.clone()).collect();
        if places.iter().any(|place| self.teams.is_foreign(place)) {
            return Ok(FolderMembership::Elsewhere);
        }

        let folders = team_folders::all(self.view)?;
        let is_outside = |place: &&FolderPlace| !folders.iter().any(|one| one.covers(place));
        // The table lacks a folder that a confirmed message has added to another team, so any other project may be one.
        let start = origin.began_in.as_ref().filter(is_outside);
        if self.teams.table.name.is_some()
            && start.is_some_and(|start| start.project != places[0].project)
        {
            return Ok(FolderMembership::Elsewhere);
        }
        Ok(places.iter().find(is_outside).map_or(FolderMembership::InTeam, |place| {
            FolderMembership::Undecided {
                project: place.project.clone(),
                is_named_after_folder: is_named_after_folder(session, &origin),
            }
        }))
    }

    /// Returns what the person has to be told before a message of this agent leaves.
    pub(crate) fn held_team(&self, author: &SessionRow) -> Result<HeldTeam, StoreError> {
        let name = self.teams.table.name.clone();
        let outside = match self.membership_of(author)? {
            FolderMembership::Undecided { project, is_named_after_folder }
                if is_named_after_folder || name.is_some() =>
            {
                Some(project)
            }
            _ => None,
        };
        let adds_folder = outside.as_ref().is_some_and(|path| !self.teams.contains_user_home(path));
        Ok(HeldTeam { name, outside, adds_folder })
    }

    /// Whether an agent may mean another team's people, so that no standing yes covers what it writes. Two teams may each have a Bob.
    pub(super) fn is_team_unsure(&self, author: &SessionRow) -> Result<bool, StoreError> {
        Ok(match self.membership_of(author)? {
            FolderMembership::InTeam => false,
            FolderMembership::Undecided { .. } => self.teams.table.name.is_some(),
            FolderMembership::Elsewhere => true,
        })
    }

    /// Refuses what an agent of another team's folder writes to this team's people.
    pub(crate) fn check_not_elsewhere(&self, author: &SessionRow) -> CallResult<()> {
        if self.membership_of(author)? == FolderMembership::Elsewhere {
            return Err(CallError::refused(
                Code::Forbidden,
                "this conversation belongs to a folder outside this team, so it cannot write to the team's people",
            ));
        }
        Ok(())
    }

    /// Whether the team has anybody but the person.
    pub(crate) fn has_colleagues(&self) -> bool {
        self.realm.directory().is_some()
            || self.realm.devices().any(|device| !self.is_own(&device.person))
    }
}

/// Returns where a session works. A client of another maker, or an earlier version, has named only its folder.
pub(crate) fn place_of(session: &SessionRow, origin: &SessionOrigin) -> Option<FolderPlace> {
    origin.place.clone().or_else(|| session.folder.as_ref().map(FolderPlace::plain))
}

/// A window keeps its name when it moves into a worktree, so its first folder counts too.
pub(crate) fn is_named_after_folder(session: &SessionRow, origin: &SessionOrigin) -> bool {
    // Our MCP server calls itself `mcp` in a folder whose name has no ASCII letter.
    let name_of = |folder: &Path| {
        SessionName::after_folder(folder.file_name()?.to_str()?).or_else(|| "mcp".parse().ok())
    };
    let wished = session.wished.as_ref().unwrap_or(&session.name);
    let folders = session.folder.iter().chain(&origin.start_folder).map(Path::new);
    let project = origin.place.as_ref().map(|place| place.project.as_path());
    folders.chain(project).filter_map(name_of).any(|name| name == *wished)
}
