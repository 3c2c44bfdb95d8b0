//! Lets the engine read the computer's table of teams.
//! Spec: §11 "Folders of a team"

use std::path::Path;

use messaging_daemon_engine::{ComputerTeams, TeamTableView};
use messaging_harness::teams::{ListedTeam, TeamTable};
use messaging_runtime::files;

pub(crate) fn of_home(home: &Path) -> ComputerTeams {
    let home = home.to_owned();
    ComputerTeams::new(std::env::home_dir().map(|user| files::destination(&user)), move || {
        let Some((table, own)) = TeamTable::around(&home).ok()? else {
            return Some(TeamTableView::default());
        };
        let others = table.rows().filter(|row| **row != own);
        Some(TeamTableView {
            name: table.has_several().then(|| own.name.clone()),
            own: own.folders().map(Path::to_owned).collect(),
            foreign: others.flat_map(ListedTeam::folders).map(Path::to_owned).collect(),
        })
    })
}
