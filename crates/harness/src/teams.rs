//! The table that says which folders belong to which team.
//! Spec: §11 "Several teams"
//!
//! Each team has a home and a daemon of its own. The first home holds the table, and the further homes in `teams/N`.
//! The folders of no team have a home too, in which no daemon ever runs, so that their agents can be told from others.

pub mod conversation_start;
mod folders;
pub mod news;
mod running;
#[cfg(test)]
#[cfg(unix)]
mod tests;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use messaging_client::Place;
use messaging_core::ids::Label;
use messaging_runtime::files;
use messaging_runtime::home_file::{self, HomeFileError};
use serde::{Deserialize, Serialize};

pub use self::folders::place_of;
pub(crate) use self::folders::registered_place;
pub use self::running::{DaemonLocation, TeamSeeker};

/// The table's file in the first home.
pub const FILE: &str = "teams.json";
/// The folder of the further homes.
pub const FOLDER: &str = "teams";
/// The name that stands for no team.
pub const NO_TEAM: &str = "none";
/// The limit on teams, each of which runs a daemon.
pub const MOST_TEAMS: usize = 16;
/// The limit on listed folders, which every hook reads.
pub const MOST_FOLDERS: usize = 1_000;

/// One row of the table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListedTeam {
    /// The person's name for it, which only this computer knows.
    pub name: Label,
    /// 1 for the first home, 0 for no team, and otherwise the name of its folder.
    #[serde(rename = "home")]
    pub number: u8,
    #[serde(default)]
    folders: BTreeSet<AbsoluteFolder>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "PathBuf")]
struct AbsoluteFolder(PathBuf);

/// The rows, starting with the first team's. No name, home or folder is in two.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Vec<ListedTeam>")]
struct TeamRows(Vec<ListedTeam>);

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct TeamsFile {
    teams: TeamRows,
}

/// The teams of one first home.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TeamTable {
    first_home: PathBuf,
    rows: TeamRows,
}

impl TryFrom<PathBuf> for AbsoluteFolder {
    type Error = &'static str;

    fn try_from(path: PathBuf) -> Result<Self, Self::Error> {
        let is_plain = path.is_absolute() && !path.iter().any(|name| name == "..");
        is_plain.then_some(Self(path)).ok_or("a folder must be an absolute path")
    }
}

impl TryFrom<Vec<ListedTeam>> for TeamRows {
    type Error = &'static str;

    fn try_from(mut rows: Vec<ListedTeam>) -> Result<Self, Self::Error> {
        rows.sort_by_key(|row| row.number.wrapping_sub(1));
        let names: BTreeSet<_> = rows.iter().map(|row| &row.name).collect();
        let numbers: BTreeSet<_> = rows.iter().map(|row| row.number).collect();
        let folders = || rows.iter().flat_map(|row| &row.folders);
        if rows.iter().any(|row| row.is_none() != (row.name.as_str() == NO_TEAM)) {
            Err("the name none stands for no team")
        } else if names.len() < rows.len() {
            Err("another team has that name")
        } else if numbers.len() < rows.len() || !numbers.contains(&1) {
            Err("each team needs a home of its own")
        } else if rows.iter().filter(|row| !row.is_none()).count() > MOST_TEAMS {
            Err("a computer can be in at most 16 teams")
        } else if folders().count() > MOST_FOLDERS {
            Err("at most 1,000 folders can be listed")
        } else if folders().collect::<BTreeSet<_>>().len() < folders().count() {
            Err("a folder can belong to only one team")
        } else {
            Ok(Self(rows))
        }
    }
}

impl ListedTeam {
    /// Whether this is the row of the folders that belong to no team.
    #[must_use]
    pub const fn is_none(&self) -> bool {
        self.number == 0
    }

    /// Whether this is the team of every folder that is not listed.
    #[must_use]
    pub const fn is_first(&self) -> bool {
        self.number == 1
    }

    /// Lists the folders that the person has given it.
    pub fn folders(&self) -> impl Iterator<Item = &Path> {
        self.folders.iter().map(|folder| folder.0.as_path())
    }
}

impl TeamTable {
    /// Creates the table of a home that has had one team so far.
    ///
    /// Errors: the name is [`NO_TEAM`].
    pub fn with_first(first_home: PathBuf, name: Label) -> Result<Self, &'static str> {
        let first = ListedTeam { name, number: 1, folders: BTreeSet::new() };
        Ok(Self { first_home, rows: vec![first].try_into()? })
    }

    /// Returns `None` if the home has no table, and has never had one.
    pub fn read(first_home: &Path) -> Result<Option<Self>, HomeFileError> {
        if let Some(TeamsFile { teams }) = home_file::read(first_home, FILE)? {
            return Ok(Some(Self { first_home: first_home.to_owned(), rows: teams }));
        }
        if !further_homes(first_home).is_empty() {
            let path = first_home.join(FILE);
            return Err(HomeFileError(format!("cannot use {}: it is missing", path.display())));
        }
        Ok(None)
    }

    /// Returns the table that lists a home, with that home's row.
    pub fn around(home: &Path) -> Result<Option<(Self, ListedTeam)>, HomeFileError> {
        let Some(table) = Self::read(first_home(home))? else { return Ok(None) };
        let row = table.rows().find(|row| table.home_of(row) == home).cloned();
        let unlisted = || HomeFileError(format!("{FILE} does not list {}", home.display()));
        Ok(Some((table, row.ok_or_else(unlisted)?)))
    }

    /// Stores this table in place of `old`, or with `None` in a home that has none.
    ///
    /// Errors: the file cannot be written, or another command has changed it since `old` was read.
    pub fn replace(&self, old: Option<&Self>) -> Result<(), HomeFileError> {
        self.swap(old, Some(self))
    }

    /// Puts back the table that this one has replaced.
    pub fn restore(&self, old: Option<&Self>) -> Result<(), HomeFileError> {
        self.swap(Some(self), old)
    }

    fn swap(&self, old: Option<&Self>, new: Option<&Self>) -> Result<(), HomeFileError> {
        let is_stored =
            home_file::change(&self.first_home, FILE, |file: &mut Option<TeamsFile>| {
                let is_unchanged =
                    file.as_ref().map(|file| &file.teams) == old.map(|old| &old.rows);
                if is_unchanged {
                    *file = new.map(|new| TeamsFile { teams: new.rows.clone() });
                }
                is_unchanged
            })?;
        is_stored.then_some(()).ok_or(HomeFileError(format!("another command has changed {FILE}")))
    }

    /// Lists the teams, and last the row for no team, if there is one.
    pub fn rows(&self) -> impl Iterator<Item = &ListedTeam> {
        self.rows.0.iter()
    }

    /// Lists the teams, starting with the first.
    pub fn teams(&self) -> impl Iterator<Item = &ListedTeam> {
        self.rows().filter(|row| !row.is_none())
    }

    /// Whether screens have to name a team.
    #[must_use]
    pub fn has_several(&self) -> bool {
        self.teams().count() > 1
    }

    /// Returns the team of every folder that is not listed.
    #[must_use]
    pub fn first(&self) -> &ListedTeam {
        &self.rows.0[0]
    }

    /// Finds a team by its name.
    #[must_use]
    pub fn named(&self, name: &Label) -> Option<&ListedTeam> {
        self.teams().find(|team| team.name == *name)
    }

    /// Returns the folder with a team's keys and mail.
    #[must_use]
    pub fn home_of(&self, team: &ListedTeam) -> PathBuf {
        match team.number {
            1 => self.first_home.clone(),
            number => self.first_home.join(FOLDER).join(number.to_string()),
        }
    }

    fn place_of(&self, team: &ListedTeam) -> Place {
        Place::home(&self.home_of(team))
    }

    /// Adds a team whose home does not exist yet. A removed team's stays, so that its running agents reach no other team.
    pub fn add(&mut self, name: Label) -> Result<ListedTeam, &'static str> {
        let unused = |number| ListedTeam { name: name.clone(), number, folders: BTreeSet::new() };
        let team = (2..=u8::MAX).map(unused).find(|new| {
            self.rows().all(|row| row.number != new.number) && files::is_gone(&self.home_of(new))
        });
        let team = team.ok_or("no folder is free for another home")?;
        self.edit(|rows| rows.push(team.clone())).map(|()| team)
    }

    /// Gives a folder to a team, or with `None` to no team.
    pub fn assign(&mut self, folder: &Path, team: Option<&ListedTeam>) -> Result<(), &'static str> {
        let folder = AbsoluteFolder::try_from(folder.to_owned())?;
        let number = team.map_or(0, |team| team.number);
        let name = Label::parse(NO_TEAM).or(Err("no name"))?;
        self.edit(|rows| {
            if rows.iter().all(|row| row.number != number) {
                rows.push(ListedTeam { name, number, folders: BTreeSet::new() });
            }
            for row in rows {
                row.folders.remove(&folder);
                row.folders.extend((row.number == number).then(|| folder.clone()));
            }
        })
    }

    /// Takes a folder off the table, and returns whether it was there.
    pub fn unlist(&mut self, folder: &Path) -> bool {
        self.rows.0.iter_mut().any(|row| row.folders.remove(&AbsoluteFolder(folder.to_owned())))
    }

    /// Changes the person's name for a team.
    pub fn rename(&mut self, team: &ListedTeam, name: &Label) -> Result<(), &'static str> {
        self.edit(|rows| {
            for row in rows.iter_mut().filter(|row| row.number == team.number) {
                row.name = name.clone();
            }
        })
    }

    /// Removes a further team. Its folders then belong to no team, so that the first does not learn of them.
    pub fn remove(&mut self, team: &ListedTeam) -> Result<(), &'static str> {
        team.folders().try_for_each(|folder| self.assign(folder, None))?;
        self.edit(|rows| rows.retain(|row| row.number != team.number))
    }

    fn edit(&mut self, change: impl FnOnce(&mut Vec<ListedTeam>)) -> Result<(), &'static str> {
        let mut rows = self.rows.0.clone();
        change(&mut rows);
        self.rows = rows.try_into()?;
        Ok(())
    }
}

/// Lists the folders in a first home that are or were a further team's.
#[must_use]
pub fn further_homes(first_home: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(first_home.join(FOLDER)).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).filter(|home| number_of(home).is_some()).collect()
}

/// Returns the home that contains a further one, and any other home as it is. Agents are kept out of all of it.
#[must_use]
pub fn first_home(home: &Path) -> &Path {
    let above = home.parent().filter(|parent| parent.ends_with(FOLDER)).and_then(Path::parent);
    let is_home = |above: &&Path| above.join(FILE).exists() || above.join("run").is_dir();
    number_of(home).and(above).filter(is_home).unwrap_or(home)
}

fn number_of(home: &Path) -> Option<u8> {
    home.file_name()?.to_str()?.parse().ok()
}
