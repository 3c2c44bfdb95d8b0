//! What the computer's table of teams says about this daemon's team.
//! Spec: §11 "Folders of a team"

use std::path::{Path, PathBuf};

use messaging_core::ids::Label;
use messaging_ipc::methods::folders::FolderPlace;

/// The table, as one team sees it. It is empty on a computer without a table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TeamTableView {
    /// This team's name, if the person is in several.
    pub name: Option<Label>,
    /// The folders whose agents start in this team.
    pub own: Vec<PathBuf>,
    /// The folders of the other teams, and those that the person keeps out of every team.
    pub foreign: Vec<PathBuf>,
}

/// The table's latest state, and the means to read it again.
pub struct ComputerTeams {
    read: Box<dyn Fn() -> Option<TeamTableView> + Send>,
    user_home: Option<PathBuf>,
    pub(crate) table: TeamTableView,
}

impl ComputerTeams {
    /// `read` returns `None` while the table is damaged. The last state then stays.
    pub fn new(
        user_home: Option<PathBuf>,
        read: impl Fn() -> Option<TeamTableView> + Send + 'static,
    ) -> Self {
        Self { table: read().unwrap_or_default(), read: Box::new(read), user_home }
    }

    /// Reads the table again, and returns whether it has changed.
    pub(crate) fn reload(&mut self) -> bool {
        let changed = (self.read)().filter(|table| *table != self.table);
        changed.map(|table| self.table = table).is_some()
    }

    /// Whether the table gives a place to another team, or to none.
    pub(crate) fn is_foreign(&self, place: &FolderPlace) -> bool {
        let own = self.table.own.iter().map(|folder| (false, folder.as_path()));
        let foreign = self.table.foreign.iter().map(|folder| (true, folder.as_path()));
        place.nearest(own.chain(foreign)) == Some(true)
    }

    /// Whether a folder is the person's home folder or above it. Such a folder holds every project, so it joins no team.
    pub(crate) fn contains_user_home(&self, folder: &Path) -> bool {
        self.user_home.as_ref().is_some_and(|home| home.starts_with(folder))
    }
}

impl Default for ComputerTeams {
    fn default() -> Self {
        Self::new(None, || None)
    }
}
