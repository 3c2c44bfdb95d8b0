//! `messaging teams`.
//! Spec: §11 "Several teams"

mod adopt;
mod remove;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use messaging_core::ids::Label;
use messaging_harness::teams::{ListedTeam, NO_TEAM, TeamTable, place_of};
use messaging_ipc::call;
use messaging_ipc::methods::folders::{RemoveFolder, TeamFolder};
use messaging_ipc::params::Nothing;
use messaging_runtime::files;
use serde_json::json;

use crate::context::CliContext;
use crate::error::CliError;
use crate::teams::further::{
    check_harnesses_use_table, choose_folder, default_name, editable_table, refusal,
};
use crate::teams::{find_named, folders, table_error};
use crate::terminal::render::CliOutput;
use crate::terminal::render::path::display_folder;
use crate::terminal::render::{OutputTable, TableCell};

/// List the teams that you are in, and choose their folders
///
/// An agent belongs to the team of the folder in which you start it, and so does a command. In a folder that is not
/// listed, agents work with your own devices, and colleagues do not see them. Add --in TEAM to a command to act in
/// another team.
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
///   messaging teams assign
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
/// The team's people then see the folder's name, and can write to its agents. That counts for the folders below it, and
/// for its worktrees. With `none`, agents there get no messaging tools. Restart an agent whose folder has changed teams.
///
/// Examples:
///   messaging teams assign
///   messaging teams assign ~/web
///   messaging teams assign globex
///   messaging teams assign none ~/private
///
/// See also: messaging teams
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
struct TeamsAssignArgs {
    /// The team, or `none` [default: your only team]
    #[arg(value_name = "TEAM")]
    team: Option<TeamOrFolder>,
    /// The folder [default: the current repository]
    #[arg(value_name = "DIR")]
    folder: Option<PathBuf>,
}

/// The first argument of `teams assign`. Somebody with one team names only the folder.
#[derive(Clone, Debug)]
enum TeamOrFolder {
    Team(Label),
    Folder(PathBuf),
}

impl From<&str> for TeamOrFolder {
    fn from(typed: &str) -> Self {
        typed.parse().map_or_else(|_| Self::Folder(typed.into()), Self::Team)
    }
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
    let teams = if context.has_named_home() {
        TeamTable::with_first(context.home()?, default_name(context).await?).map_err(refusal)?
    } else {
        editable_table(context).await?.1
    };
    let here = place_of(&messaging_actions::workers::current_folder());
    let current = teams.nearest_listed(&here).unwrap_or(teams.first());
    let describe = |folder: &Path| match files::real(folder) {
        Ok(real) if real == folder => display_folder(folder),
        _ => format!("{} (moved or deleted)", display_folder(folder)),
    };

    let mut table = OutputTable::new(&["TEAM", "FOLDER"], "");
    let mut documents = Vec::new();
    let mut is_listed = false;
    for (team, context) in folders::each_team(context, &teams) {
        let added = folders::list(&context).await.folders;
        is_listed |= team == *current && added.iter().any(|folder| folder.covers(&here));
        let added = added.iter().map(|folder| folder.path.as_path());
        let own = added.filter(|folder| *teams.of_folder(folder) == team);
        let paths: BTreeSet<_> = team.folders().chain(own).collect();
        let cells = paths.iter().map(|folder| describe(folder));
        for cell in cells.chain(paths.is_empty().then(|| "no folder".to_owned())) {
            table.add_row([TableCell::name(team.name.as_str()), TableCell::new(cell)]);
        }
        documents.push(json!({"name": team.name, "home": teams.home_of(&team), "isFirst": team.is_first(), "folders": paths}));
    }
    let no_team: Vec<_> =
        teams.rows().filter(|row| row.is_none()).flat_map(ListedTeam::folders).collect();
    for folder in &no_team {
        table.add_row([TableCell::name(NO_TEAM), TableCell::new(describe(folder))]);
    }

    let note = if is_listed || current.is_none() {
        format!("This folder belongs to {}.", describe_owner(Some(current)))
    } else {
        "Colleagues do not see the agents in this folder. To let them, run `messaging teams assign`.".to_owned()
    };
    let document = json!({
        "teams": documents,
        "noTeam": no_team,
        "current": (!current.is_none()).then_some(&current.name),
        "isListed": is_listed,
    });
    Ok(CliOutput::new(document, table.render(&context.screen)).with_note(note))
}

impl TeamsAssignArgs {
    async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let (name, folder) = match (self.team, self.folder) {
            (Some(TeamOrFolder::Folder(folder)), None) => (None, Some(folder)),
            (Some(TeamOrFolder::Folder(_)), Some(_)) => {
                return Err(CliError::usage(
                    "the team comes before the folder",
                    "run `messaging teams assign TEAM DIR`.",
                ));
            }
            (Some(TeamOrFolder::Team(name)), None) if is_only_a_folder(context, &name).await => {
                (None, Some(name.as_str().into()))
            }
            (Some(TeamOrFolder::Team(name)), folder) => (Some(name), folder),
            (None, folder) => (None, folder),
        };
        let folder = choose_folder(folder.as_deref())?;
        let is_none = name.as_ref().is_some_and(|name| name.as_str() == NO_TEAM);
        if !is_none && let Err(fault) = folders::refuse_user_home(context, &folder) {
            return unlist_user_home(context, &folder, name.as_ref())?.ok_or(fault);
        }
        if context.has_named_home() && (name.is_none() || is_none) {
            return assign_in_named_home(context, folder, is_none).await;
        }

        let (stored, mut table) = editable_table(context).await?;
        let team = match &name {
            _ if is_none => None,
            Some(name) => Some(find_named(Some(&table), name)?.clone()),
            None if table.has_several() => {
                let remedy = "name the team, as in `messaging teams assign TEAM`.";
                let team = folders::ask_team(context, &table, &folder, remedy).await?;
                let Some(team) = team else { return Ok(CliOutput::declined()) };
                Some(team)
            }
            None => Some(table.first().clone()),
        };
        if !team.as_ref().is_some_and(ListedTeam::is_first) {
            check_harnesses_use_table(context)?;
        }
        let leaving = folders::edit_table(context, &mut table, &folder, team.as_ref()).await?;
        // With one team, no table is needed, and so no hook has to read one.
        if stored.is_some() || team.is_none() {
            table.replace(stored.as_ref()).map_err(table_error)?;
        }
        folders::tell_daemons(context, &table, &folder, team.as_ref()).await?;

        let mut text =
            format!("{} belongs to {}.", display_folder(&folder), describe_owner(team.as_ref()));
        if team.is_some() {
            text += VISIBLE;
        }
        for sentence in &leaving {
            text += &format!("\n{sentence}.");
        }
        let document = json!({"folder": folder, "team": team.map(|team| team.name)});
        let output = CliOutput::new(document, context.screen.wrap(&text) + "\n");
        Ok(if leaving.is_empty() {
            output
        } else {
            output.with_note("Next: restart the agents whose team has changed.")
        })
    }
}

/// Whether a word names a folder here, and no team.
async fn is_only_a_folder(context: &CliContext, word: &Label) -> bool {
    word.as_str() != NO_TEAM
        && Path::new(word.as_str()).is_dir()
        && !editable_table(context).await.is_ok_and(|(_, table)| table.named(word).is_some())
}

/// Undoes an assignment of the home folder, if the person names no team or the first. Returns `None` if there is none.
fn unlist_user_home(
    context: &CliContext,
    folder: &Path,
    name: Option<&Label>,
) -> Result<Option<CliOutput>, CliError> {
    let Some(stored) = context.team()?.map(|chosen| &chosen.table) else { return Ok(None) };
    let mut table = stored.clone();
    if name.is_some_and(|name| *name != table.first().name) || !table.unlist(folder) {
        return Ok(None);
    }
    table.replace(Some(stored)).map_err(table_error)?;
    let text = format!(
        "{} is no longer listed. Agents there work with your own devices, and colleagues do not see them.",
        display_folder(folder)
    );
    Ok(Some(CliOutput::new(
        json!({"folder": folder, "team": null}),
        context.screen.wrap(&text) + "\n",
    )))
}

/// Changes only the daemon's own list, because no table chooses a home that an option or a variable names.
async fn assign_in_named_home(
    context: &CliContext,
    path: PathBuf,
    is_none: bool,
) -> Result<CliOutput, CliError> {
    let link = context.connect().await?;
    let document = json!({"folder": path, "team": if is_none { None } else { Some(default_name(context).await?) }});
    let shown = display_folder(&path);
    let text = if is_none {
        let place = place_of(&path);
        link.call::<call::FoldersRemove>(&RemoveFolder { path }).await?;
        let rest = link.call::<call::FoldersList>(&Nothing {}).await?.folders;
        if let Some(above) = rest.iter().find(|folder| folder.covers(&place)) {
            return Err(CliError::usage(
                format!("{shown} is in the team as a part of {}", display_folder(&above.path)),
                "take that folder out instead.",
            ));
        }
        format!("{shown} belongs to no team.")
    } else {
        link.call::<call::FoldersAdd>(&TeamFolder { path, below: true }).await?;
        format!("{shown} belongs to the team.{VISIBLE}")
    };
    Ok(CliOutput::new(document, context.screen.wrap(&text) + "\n"))
}

const VISIBLE: &str = " Colleagues see the folder's name, and can write to its agents.";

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
