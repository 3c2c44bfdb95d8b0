//! `folders.*`: the folders whose agents the team's other people can see and reach.
//! Spec: §11 "Folders of a team"

use std::path::{Path, PathBuf};

use messaging_core::ids::{Label, SessionName};
use messaging_core::peer_text::PeerText;
use serde::{Deserialize, Serialize};

use crate::params::Params;

/// The limit on a team's folders.
pub const MOST_TEAM_FOLDERS: usize = 1_000;
/// The limit on a path, in bytes.
const PATH_BYTES: usize = 4_096;

/// A folder with the repository around it, so that the daemon can find its team without reading it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct FolderPlace {
    /// The folder, as an absolute path without links.
    pub path: PathBuf,
    /// The main checkout of its repository, or else the folder itself.
    pub project: PathBuf,
    /// The linked git worktree that it is in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worktree: Option<LinkedWorktree>,
}

/// A git worktree that is not its repository's main checkout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LinkedWorktree {
    /// Its top folder.
    pub root: PathBuf,
    /// The main checkout, or the bare repository.
    pub main: PathBuf,
}

impl FolderPlace {
    /// Describes a folder whose repository is unknown.
    #[must_use]
    pub fn plain(path: impl Into<PathBuf>) -> Self {
        let path = path.into();
        Self { project: path.clone(), path, worktree: None }
    }

    /// Returns the owner of the nearest listed folder at or above this one. A worktree counts as the same place in its
    /// main checkout, unless a folder in the worktree is listed.
    pub fn nearest<'a, Owner>(
        &self,
        listed: impl Iterator<Item = (Owner, &'a Path)>,
    ) -> Option<Owner> {
        let in_main = self.worktree.as_ref().map(|LinkedWorktree { root, main }| {
            (root, main.join(self.path.strip_prefix(root).unwrap_or(Path::new(""))))
        });
        let rank = |folder: &Path| {
            let depth = folder.components().count();
            let is_above = self.path.starts_with(folder);
            match &in_main {
                Some((root, path)) if !(is_above && folder.starts_with(root)) => {
                    path.starts_with(folder).then_some((false, depth))
                }
                _ => is_above.then_some((true, depth)),
            }
        };
        let ranked = listed.filter_map(|(owner, folder)| Some((rank(folder)?, owner)));
        ranked.max_by_key(|(rank, _)| *rank).map(|(_, owner)| owner)
    }

    pub(crate) fn is_valid(&self) -> bool {
        let linked = self.worktree.iter().flat_map(|worktree| [&worktree.root, &worktree.main]);
        [&self.path, &self.project].into_iter().chain(linked).all(|path| is_valid_path(path))
    }
}

fn is_valid_path(path: &Path) -> bool {
    path.has_root() && path.as_os_str().len() <= PATH_BYTES && !path.iter().any(|name| name == "..")
}

/// A folder that the person has added to the team. It is also the parameter of `folders.add`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TeamFolder {
    /// An absolute path without links.
    pub path: PathBuf,
    /// Whether the other projects below it count too. A repository's own subfolders and worktrees always do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub below: bool,
}

impl Params for TeamFolder {
    fn check(&self) -> Result<(), &'static str> {
        if is_valid_path(&self.path) { Ok(()) } else { Err("path") }
    }
}

/// The parameters of `folders.remove`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RemoveFolder {
    /// The folder. Those below it are removed too.
    pub path: PathBuf,
}

impl Params for RemoveFolder {
    fn check(&self) -> Result<(), &'static str> {
        if is_valid_path(&self.path) { Ok(()) } else { Err("path") }
    }
}

/// The result of `folders.list`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TeamFolders {
    /// The team's folders on this device.
    pub folders: Vec<TeamFolder>,
    /// This device's agents that have a folder.
    pub agents: Vec<AgentInFolder>,
}

impl TeamFolder {
    /// Whether an agent in this place is the team's.
    #[must_use]
    pub fn covers(&self, place: &FolderPlace) -> bool {
        self.path == place.project
            || place.worktree.as_ref().is_some_and(|worktree| worktree.root == self.path)
            || (self.below && place.nearest([((), self.path.as_path())].into_iter()).is_some())
    }
}

/// An agent, and where it works.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AgentInFolder {
    /// Its name.
    pub name: SessionName,
    /// Its folder.
    pub place: FolderPlace,
}

/// What the person has to know about the team before a held message leaves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, rename_all = "camelCase")]
pub struct HeldTeam {
    /// The team's name, if the person is in several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<Label>,
    /// The agent's folder, if that is in no team yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outside: Option<PathBuf>,
    /// Whether sending adds that folder to the team. A home folder is never added.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub adds_folder: bool,
}

impl HeldTeam {
    /// Whether there is nothing to say.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.name.is_none() && self.outside.is_none()
    }

    /// Returns the agent's folder, if the person has yet to say which of several teams it is for.
    #[must_use]
    pub fn undecided_folder(&self) -> Option<&Path> {
        self.name.as_ref().and(self.outside.as_deref())
    }

    /// Words it for the person.
    #[must_use]
    pub fn describe(&self) -> Option<PeerText> {
        let team = self.name.as_ref().map(|name| format!("This is in the team {name}."));
        let folder = self.outside.as_ref().map(|folder| {
            if self.adds_folder {
                format!(
                    "Sending adds {} to the team, so colleagues will see the folder's name.",
                    folder.display()
                )
            } else {
                "The recipient will see this agent's name.".to_owned()
            }
        });
        team.into_iter().chain(folder).reduce(|text, more| text + " " + &more).map(PeerText::new)
    }
}
