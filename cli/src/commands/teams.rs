//! `messaging teams`.
//! Spec: §11 "Several teams"

mod adopt;
mod remove;

use std::path::{Path, PathBuf};

use messaging_core::ids::Label;
use messaging_harness::teams::{ListedTeam, NO_TEAM};
use messaging_runtime::files;
use serde_json::{Value, json};

use crate::context::CliContext;
use crate::error::CliError;
use crate::teams::further::{check_harnesses_use_table, choose_folder, editable_table, refusal};
use crate::teams::{find_named, table_error};
use crate::terminal::render::CliOutput;
use crate::terminal::render::path::display_folder;
use crate::terminal::render::{OutputTable, TableCell};

/// List the teams that you are in, and choose their folders
///
/// An agent belongs to the team of the folder in which you start it, and so does a command. A folder that is not listed
/// belongs to your first team. Add --in TEAM to a command to act in another team.
///
/// To get into a further team, run `messaging join -` in its project's folder.
///
/// The table is ~/.messaging/teams.json. In it, home 1 is that folder itself, and home 2 is teams/2 in it:
///
///   {"teams": [{"name": "acme", "home": 1},
///     {"name": "globex", "home": 2, "folders": ["/home/ada/client"]}]}
///
/// Examples:
///   messaging teams
///   messaging teams assign globex ~/client-docs
///   messaging teams assign none ~/private
///
/// See also: messaging join, messaging invite, messaging team
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment, args_conflicts_with_subcommands = true)]
pub(crate) struct TeamsArgs {
    #[command(subcommand)]
    verb: Option<TeamsCommand>,
}

#[derive(Debug, clap::Subcommand)]
enum TeamsCommand {
    Assign(TeamsAssignArgs),
    Rename(TeamsRenameArgs),
    Adopt(adopt::TeamsAdoptArgs),
    #[command(alias = "rm")]
    Remove(remove::TeamsRemoveArgs),
}

/// Give a folder to a team, or to none
///
/// It counts for the folders below it, and for its worktrees. Agents in a folder of no team get no messaging tools, and
/// no colleague sees them. A running agent keeps its team until you restart it.
///
/// Examples:
///   messaging teams assign globex
///   messaging teams assign none ~/private
///
/// See also: messaging teams
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
struct TeamsAssignArgs {
    /// The team, or `none`
    #[arg(value_name = "TEAM")]
    team: Label,
    /// The folder [default: the current repository]
    #[arg(value_name = "DIR")]
    folder: Option<PathBuf>,
}

/// Change this computer's name for a team
///
/// Your colleagues do not see this name.
///
/// Examples:
///   messaging teams rename bobs-team globex
///   messaging teams rename relay-example work
///
/// See also: messaging teams
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
struct TeamsRenameArgs {
    /// The present name
    #[arg(value_name = "TEAM")]
    team: Label,
    /// The new name
    #[arg(value_name = "NAME")]
    name: Label,
}

impl TeamsArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self.verb {
            None => list(context).await,
            Some(TeamsCommand::Assign(command)) => command.run(context).await,
            Some(TeamsCommand::Rename(command)) => command.run(context).await,
            Some(TeamsCommand::Adopt(command)) => command.run(context).await,
            Some(TeamsCommand::Remove(command)) => command.run(context).await,
        }
    }
}

async fn list(context: &CliContext) -> Result<CliOutput, CliError> {
    let (_, teams) = editable_table(context).await?;
    let current = teams.of_folder(&messaging_actions::workers::current_folder());
    let describe = |folder: &Path| match files::real(folder) {
        Ok(real) if real == folder => display_folder(folder),
        _ => format!("{} (moved or deleted)", display_folder(folder)),
    };

    let mut table = OutputTable::new(&["TEAM", "FOLDER"], "");
    for team in teams.rows() {
        let rest = team.is_first().then(|| "every folder that is not listed".to_owned());
        let mut folders: Vec<_> = team.folders().map(describe).chain(rest).collect();
        folders.extend((folders.is_empty() && !team.is_none()).then(|| "no folder".to_owned()));
        for folder in folders {
            table.add_row([TableCell::name(team.name.as_str()), TableCell::new(folder)]);
        }
    }
    let to_json = |team: &ListedTeam| {
        let folders: Vec<_> = team.folders().collect();
        json!({"name": team.name, "home": teams.home_of(team), "isFirst": team.is_first(), "folders": folders})
    };
    let no_team: Vec<_> =
        teams.rows().filter(|row| row.is_none()).flat_map(ListedTeam::folders).collect();
    let document = json!({
        "teams": teams.teams().map(to_json).collect::<Value>(),
        "noTeam": no_team,
        "current": (!current.is_none()).then_some(&current.name),
    });
    let note = format!("This folder belongs to {}.", describe_owner(Some(current)));
    Ok(CliOutput::new(document, table.render(&context.screen)).with_note(note))
}

impl TeamsAssignArgs {
    async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let (old, mut table) = editable_table(context).await?;
        check_harnesses_use_table(context)?;
        let is_team = self.team.as_str() != NO_TEAM;
        let team = is_team.then(|| find_named(Some(&table), &self.team).cloned()).transpose()?;
        let folder = choose_folder(self.folder.as_deref())?;
        table.assign(&folder, team.as_ref()).map_err(refusal)?;
        table.replace(old.as_ref()).map_err(table_error)?;

        let text =
            format!("{} belongs to {}.\n", display_folder(&folder), describe_owner(team.as_ref()));
        Ok(CliOutput::new(json!({"folder": folder, "team": team.map(|team| team.name)}), text)
            .with_note("Next: restart the agents that run there. Until then they keep their team."))
    }
}

impl TeamsRenameArgs {
    async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let (old, mut table) = editable_table(context).await?;
        let team = find_named(Some(&table), &self.team)?.clone();
        table.rename(&team, &self.name).map_err(refusal)?;
        table.replace(old.as_ref()).map_err(table_error)?;
        Ok(CliOutput::new(
            json!({"name": self.name}),
            format!("{} is now called {}.\n", self.team, self.name),
        ))
    }
}

fn describe_owner(team: Option<&ListedTeam>) -> String {
    team.filter(|team| !team.is_none())
        .map_or("no team".to_owned(), |team| format!("the team {}", team.name))
}
