//! Chooses among the person's teams, each of which has a home of its own.
//! Spec: §11 "Several teams"

pub(crate) mod folders;
pub(crate) mod further;
pub(crate) mod lookup;

use std::path::{Path, PathBuf};

use messaging_core::code::Code;
use messaging_core::ids::Label;
use messaging_harness::teams::{ListedTeam, TeamSeeker, TeamTable, first_home, further_homes};
use messaging_runtime::home_file::HomeFileError;

use crate::context::CliContext;
use crate::error::CliError;

/// The team in which a command acts.
#[derive(Clone, Debug)]
pub(crate) struct ChosenTeam {
    pub(crate) table: TeamTable,
    pub(crate) row: ListedTeam,
}

impl ChosenTeam {
    /// Takes `--in`, else the team of the agent whose shell this is, else the folder's.
    pub(crate) fn choose(context: &CliContext) -> Result<Option<Self>, CliError> {
        let wished = context.globals.in_team.as_ref();
        if context.has_named_home() && wished.is_none() {
            return Ok(None);
        }
        let table = match context.setup_home() {
            Ok(home) => TeamTable::read(first_home(&home)).map_err(table_error)?,
            // A service's user may have no home directory, and a command that needs one reports that itself.
            Err(_) => None,
        };
        let row = match (&table, wished) {
            (_, Some(name)) => find_named(table.as_ref(), name)?,
            (None, None) => return Ok(None),
            (Some(table), None) => {
                let folder = std::env::current_dir().ok();
                table.of_this_process(TeamSeeker::Command, folder.as_deref()).map_err(|error| {
                    CliError::new(Code::InvalidState, error.0)
                        .with_remedy("add --in TEAM. An agent uses its messaging tools instead.")
                })?
            }
        };
        let row = row.clone();
        Ok(table.map(|table| Self { table, row }))
    }

    pub(crate) fn home(&self) -> PathBuf {
        self.table.home_of(&self.row)
    }

    /// Returns another row of the same table.
    pub(crate) fn sibling(&self, row: &ListedTeam) -> Self {
        Self { table: self.table.clone(), row: row.clone() }
    }
}

pub(crate) fn table_error(HomeFileError(why): HomeFileError) -> CliError {
    CliError::new(Code::InvalidState, why)
        .with_remedy("correct or restore that file. `messaging help teams` shows what it holds.")
}

pub(crate) fn find_named<'t>(
    table: Option<&'t TeamTable>,
    name: &Label,
) -> Result<&'t ListedTeam, CliError> {
    table.and_then(|table| table.named(name)).ok_or_else(|| {
        let names: Vec<_> =
            table.iter().flat_map(|table| table.teams()).map(|team| team.name.as_str()).collect();
        let remedy = match names[..] {
            [] => "you are in only one team, so leave the name out.".to_owned(),
            _ => format!("name one of {}.", names.join(", ")),
        };
        CliError::new(Code::NotFound, format!("you have no team called \"{name}\""))
            .with_remedy(remedy)
    })
}

/// Errors: the command runs in a folder of no team.
pub(crate) fn require_team(context: &CliContext) -> Result<(), CliError> {
    if !context.team()?.is_some_and(|chosen| chosen.row.is_none()) {
        return Ok(());
    }
    Err(if context.caller().is_agent() {
        CliError::new(Code::Forbidden, "this agent belongs to no team")
            .with_remedy("go on without messaging.")
    } else {
        CliError::new(Code::InvalidState, "this folder belongs to no team")
            .with_remedy("add --in TEAM. `messaging teams` lists them.")
    })
}

/// Returns the name of the command's team, if the person is in several.
pub(crate) fn own_name(context: &CliContext) -> Option<&Label> {
    let chosen = context.team().ok()??;
    (chosen.table.has_several() && !chosen.row.is_none()).then_some(&chosen.row.name)
}

/// Lists the teams beside the command's own. An agent gets none, and neither does a command with `--in`.
pub(crate) fn others(context: &CliContext) -> Vec<(Label, CliContext)> {
    let Ok(Some(chosen)) = context.team() else { return Vec::new() };
    if context.globals.in_team.is_some() || context.caller().is_agent() {
        return Vec::new();
    }
    let others = chosen.table.teams().filter(|team| **team != chosen.row);
    others.map(|team| (team.name.clone(), context.with_team(Some(chosen.sibling(team))))).collect()
}

/// Lists the further teams whose homes lie in `home`, however that was named.
pub(crate) fn inside(
    context: &CliContext,
    home: &Path,
) -> Result<Vec<(ListedTeam, CliContext)>, CliError> {
    let Some(table) = TeamTable::read(home).map_err(table_error)? else { return Ok(Vec::new()) };
    let further = table.teams().filter(|team| !team.is_first());
    let context_of = |row: &ListedTeam| {
        context.with_team(Some(ChosenTeam { table: table.clone(), row: row.clone() }))
    };
    Ok(further.map(|row| (row.clone(), context_of(row))).collect())
}

/// Lists the homes of the teams that the person has removed.
pub(crate) fn removed_homes(first_home: &Path) -> Vec<PathBuf> {
    let mut homes = further_homes(first_home);
    homes.retain(|home| further::has_team(home) || home.join("archive").is_dir());
    homes.retain(|home| TeamTable::around(home).is_err());
    homes
}

/// Makes each command in a text, or a bare command, act in a team from any folder.
pub(crate) fn with_team_option(text: &str, team: &Label) -> String {
    let option = format!("messaging --in {team} ");
    let text = text
        .replace("`messaging ", &format!("`{option}"))
        .replace(&format!("{option}--"), "messaging --");
    text.strip_prefix("messaging ").map_or_else(|| text.clone(), |rest| format!("{option}{rest}"))
}
