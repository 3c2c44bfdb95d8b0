//! Tells an agent's window that something has come for its person in another team.
//! Spec: §11 "Several teams"
//!
//! An agent's process may not ask another team's daemon, so that daemon leaves an empty file. The line names only the
//! team, because a harness may save it where its model can read.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use messaging_client::Place;
use messaging_core::ids::Label;
use messaging_runtime::files;
use messaging_runtime::log::diagnostics::LogFailure as _;

use super::{ListedTeam, TeamTable};
use crate::hook_state::{HookState, LockedHookState, read_unlocked};
use crate::session_file::LoadedSessionFile;

/// The file's name in a home's `run/`.
pub const FILE: &str = "news";
/// The shortest time between two lines about a team that the person has not looked at.
const PAUSE: Duration = Duration::from_secs(600);
const LOCK_WAIT: Duration = Duration::from_millis(250);

/// The teams beside an agent's own.
pub(crate) struct OtherTeams {
    table: TeamTable,
    own: ListedTeam,
}

/// Has the windows of the other teams show a line.
pub fn announce(home: &Path) -> std::io::Result<()> {
    let is_recent = announced_at(home).is_some_and(|at| at.elapsed().is_ok_and(|age| age < PAUSE));
    if is_recent { Ok(()) } else { files::replace(&file_in(home), b"") }
}

/// Withdraws the line, because the person is looking at this team.
pub fn clear(home: &Path) {
    // It is usually missing.
    let _ = std::fs::remove_file(file_in(home));
}

impl OtherTeams {
    pub(crate) fn of(place: &Place) -> Option<Self> {
        let (table, own) = TeamTable::around(place.home_folder()?).ok()??;
        Some(Self { table, own })
    }

    /// Returns the row of a folder, if that is not the agent's own.
    pub(crate) fn of_folder(&self, folder: &Path) -> Option<&ListedTeam> {
        Some(self.table.of_folder(folder)).filter(|team| **team != self.own)
    }

    /// Stores the lines that a window has not had yet, and returns whether there were any.
    pub(crate) fn queue_lines(&self, file: &LoadedSessionFile, folder: Option<&Path>) -> bool {
        change_state(file, |state| {
            let count = state.team_lines.len();
            for team in self.table.teams().filter(|team| **team != self.own) {
                if let Some(at) = announced_at(&self.table.home_of(team))
                    && state.team_news.insert(team.number, at) != Some(at)
                {
                    state.team_lines.push(news_line(&team.name));
                }
            }
            if let Some(visited) = folder.map(|folder| self.of_folder(folder)) {
                let number = visited.map(|team| team.number);
                let has_moved = std::mem::replace(&mut state.visited_team, number) != number;
                if has_moved {
                    state.team_lines.extend(visited.map(|team| self.move_line(team)));
                }
            }
            state.team_lines.len() > count
        })
    }

    /// Takes the window's lines. `folder` is where its agent works now.
    pub(crate) fn take_lines(
        &self,
        file: &LoadedSessionFile,
        folder: Option<&Path>,
    ) -> Vec<String> {
        self.queue_lines(file, folder);
        change_state(file, |state| std::mem::take(&mut state.team_lines))
    }

    fn move_line(&self, visited: &ListedTeam) -> String {
        let owner = if visited.is_none() {
            "no team".to_owned()
        } else {
            format!("the team {}", visited.name)
        };
        format!(
            "Messaging: this folder belongs to {owner}, but this agent stays in {}.",
            self.own.name
        )
    }
}

/// Takes the lock only if there is something to change, which is rare.
fn change_state<T: Default>(file: &LoadedSessionFile, change: impl Fn(&mut HookState) -> T) -> T {
    let before = read_unlocked(&file.shown);
    let mut after = before.clone();
    change(&mut after);
    let store = || {
        let mut locked = LockedHookState::open_by(&file.shown, Instant::now() + LOCK_WAIT)?;
        let outcome = change(&mut locked.shown);
        locked.save().ok_or_log("save the hook's state").map(|()| outcome)
    };
    (after != before).then(store).flatten().unwrap_or_default()
}

fn news_line(team: &Label) -> String {
    format!(
        "Messaging: something has come for you in the team {team}. Run `messaging status` in a terminal."
    )
}

fn announced_at(home: &Path) -> Option<SystemTime> {
    file_in(home).metadata().ok()?.modified().ok()
}

fn file_in(home: &Path) -> PathBuf {
    Place::home(home).folder().join(FILE)
}
