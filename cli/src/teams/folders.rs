//! Adds folders to a team, and asks which team a folder is meant for.
//! Spec: §11 "Folders of a team"
//!
//! The table says in which team's daemon an agent starts. That daemon has its own list of the folders whose agents
//! colleagues may see, because the person can also give that yes in an agent's window.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use messaging_actions::workers::current_folder;
use messaging_harness::teams::{ListedTeam, TeamTable, place_of};
use messaging_ipc::call;
use messaging_ipc::methods::folders::{
    FolderPlace, HeldTeam, RemoveFolder, TeamFolder, TeamFolders,
};
use messaging_ipc::params::Nothing;
use messaging_runtime::files;
use messaging_worktree::repository::Repository;

use super::ChosenTeam;
use super::further::refusal;
use super::lookup::OTHER_DAEMON;
use crate::computer::control;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::prompt;
use crate::terminal::render::path::display_folder;

/// The step of a plan that adds the current repository to the team.
pub(crate) struct JoiningRepository(PathBuf);

impl JoiningRepository {
    /// Returns `None` outside a repository, and in one that the person has given to another team.
    pub(crate) fn current(context: &CliContext) -> Option<Self> {
        let FolderPlace { path, project, .. } = place_of(&current_folder());
        let is_repository = Repository::root_of(&path)
            .is_some_and(|root| !contains_user_home(context, root) && root.to_str().is_some());
        let is_foreign = TeamTable::is_foreign(&context.home().ok()?, &path).unwrap_or(true);
        (is_repository && !is_foreign).then_some(Self(project))
    }

    pub(crate) fn step(&self) -> String {
        format!(
            "Add {} to the team: colleagues will see the folder's name",
            display_folder(&self.0)
        )
    }

    pub(crate) async fn apply(&self, context: &CliContext) -> Result<(), CliError> {
        let folder = TeamFolder { path: self.0.clone(), below: false };
        context.connect().await?.call::<call::FoldersAdd>(&folder).await.map(drop)
    }
}

pub(crate) fn contains_user_home(context: &CliContext, folder: &Path) -> bool {
    let user = context.environment.user.as_ref();
    user.is_some_and(|user| files::destination(user).starts_with(folder))
}

/// Returns a team's folders and agents. Both are empty if its daemon does not answer.
pub(crate) async fn list(context: &CliContext) -> TeamFolders {
    let list = async { context.connect().await?.call::<call::FoldersList>(&Nothing {}).await };
    tokio::time::timeout(OTHER_DAEMON, list).await.ok().and_then(Result::ok).unwrap_or_default()
}

/// Lists each team's context.
pub(crate) fn each_team(context: &CliContext, table: &TeamTable) -> Vec<(ListedTeam, CliContext)> {
    let context_of = |row: &ListedTeam| {
        context.with_team(Some(ChosenTeam { table: table.clone(), row: row.clone() }))
    };
    table.teams().map(|row| (row.clone(), context_of(row))).collect()
}

/// Errors: the folder is the person's home folder, or above it.
pub(crate) fn refuse_user_home(context: &CliContext, folder: &Path) -> Result<(), CliError> {
    if contains_user_home(context, folder) {
        return Err(CliError::usage(
            "your home folder holds all your projects, so it cannot be in a team",
            "run this in a project's folder, or name one.",
        ));
    }
    Ok(())
}

/// Gives a folder to a team in `table`, or with `None` to no team. Returns sentences about what stays and what leaves.
pub(crate) async fn edit_table(
    context: &CliContext,
    table: &mut TeamTable,
    folder: &Path,
    team: Option<&ListedTeam>,
) -> Result<Vec<String>, CliError> {
    let old = table.clone();
    if let Some(team) = team {
        refuse_user_home(context, folder)?;
        // The table may lack the first team's projects, which would then follow a folder above them into another team.
        for project in first_teams_projects(context, &old).await? {
            if !team.is_first() && project != folder && project.starts_with(folder) {
                table.assign(&project, Some(old.first())).map_err(refusal)?;
            }
        }
    }
    table.assign(folder, team).map_err(refusal)?;

    let mut sentences = Vec::new();
    for other in table.teams().filter(|other| team.is_none_or(|team| team.number != other.number)) {
        let below = other.folders().filter(|listed| listed.starts_with(folder));
        sentences.extend(
            below.map(|listed| format!("{} stays in {}", display_folder(listed), other.name)),
        );
    }
    sentences.extend(describe_leaving_agents(context, &old, table).await);
    Ok(sentences)
}

/// Lists the folders that the first team's daemon has. A part of a repository is left out, because it follows that.
async fn first_teams_projects(
    context: &CliContext,
    table: &TeamTable,
) -> Result<Vec<PathBuf>, CliError> {
    let row = table.first().clone();
    let remedy = format!("run `messaging --in {} daemon start` first.", row.name);
    let first = context.with_team(Some(ChosenTeam { table: table.clone(), row }));
    let link = first.connect().await.map_err(|fault| fault.with_remedy(remedy))?;
    let added = link.call::<call::FoldersList>(&Nothing {}).await?.folders;
    let is_project = |added: &TeamFolder| {
        added.path.is_dir()
            && (added.below || place_of(&added.path).project == added.path)
            && table.of_folder(&added.path).is_first()
    };
    Ok(added.into_iter().filter(is_project).map(|added| added.path).collect())
}

/// Says which agents leave their present team if the table becomes `new`, with a sentence for each team.
async fn describe_leaving_agents(
    context: &CliContext,
    old: &TeamTable,
    new: &TeamTable,
) -> Vec<String> {
    let mut sentences = Vec::new();
    for (team, context) in each_team(context, old) {
        let is_its = |table: &TeamTable, place| {
            table.nearest_listed(place).unwrap_or(table.first()).number == team.number
        };
        let agents = list(&context).await.agents;
        let leaving =
            agents.iter().filter(|one| is_its(old, &one.place) && !is_its(new, &one.place));
        let names: Vec<_> = leaving.map(|agent| agent.name.as_str()).collect();
        if !names.is_empty() {
            sentences.push(format!("These agents leave {}: {}", team.name, names.join(", ")));
        }
    }
    sentences
}

/// Takes a folder out of every team but its new one, and then adds it there. A stopped daemon reads the table when it starts.
pub(crate) async fn tell_daemons(
    context: &CliContext,
    table: &TeamTable,
    folder: &Path,
    team: Option<&ListedTeam>,
) -> Result<(), CliError> {
    let is_new = |row: &ListedTeam| team.is_some_and(|team| team.number == row.number);
    let teams = each_team(context, table);
    for (_, former) in teams.iter().filter(|(row, _)| !is_new(row)) {
        if control::is_running(former).await? {
            let params = RemoveFolder { path: folder.to_owned() };
            former.connect().await?.call::<call::FoldersRemove>(&params).await?;
        }
    }
    if let Some((_, new)) = teams.iter().find(|(row, _)| is_new(row)) {
        let params = TeamFolder { path: folder.to_owned(), below: true };
        new.connect().await?.call::<call::FoldersAdd>(&params).await?;
    }
    Ok(())
}

/// Whether the person is in several teams, has given this folder to none of them, and has named none with `--in`.
pub(crate) async fn is_undecided(context: &CliContext, folder: &Path) -> bool {
    let Ok(Some(ChosenTeam { table, .. })) = context.team() else { return false };
    let place = place_of(folder);
    table.has_several()
        && context.globals.in_team.is_none()
        && table.nearest_listed(&place).is_none()
        && !list(context).await.folders.iter().any(|listed| listed.covers(&place))
}

/// Errors: the person has yet to say which team a folder is meant for.
pub(crate) async fn require_decided(context: &CliContext, folder: &Path) -> Result<(), CliError> {
    if is_undecided(context, folder).await {
        return Err(CliError::usage(
            format!("{} is in none of your teams", display_folder(folder)),
            "run `messaging teams assign` there, which asks which team you mean. Or add --in TEAM.",
        ));
    }
    Ok(())
}

/// Asks which team an agent's held message is meant for, if its folder is in none. Returns the report if that is not this one.
///
/// The message was written for this team's people, so another team cannot take it. Its agent has to start there.
pub(crate) async fn confirm_team(
    context: &CliContext,
    held: &HeldTeam,
) -> Result<Option<String>, CliError> {
    let (Some(folder), Some(ChosenTeam { table, row })) =
        (held.undecided_folder(), context.team()?)
    else {
        return Ok(None);
    };
    if !is_undecided(context, folder).await {
        return Ok(None);
    }
    let remedy = format!("add --in {} to send it in that team.", row.name);
    let Some(team) = ask_team(context, table, folder, remedy).await? else {
        return Ok(Some("Nothing was sent.".to_owned()));
    };
    if team == *row {
        return Ok(None);
    }

    let step = if held.adds_folder {
        format!(
            "Run `messaging teams assign {}` in {}, restart the agent",
            team.name,
            display_folder(folder)
        )
    } else {
        format!("Start the agent in a folder of {}", team.name)
    };
    Ok(Some(format!(
        "Nothing was sent, because the agent started in {}. {step}, and have it write again.",
        row.name
    )))
}

/// Asks which team a folder is meant for. Returns `None` if the person chooses none.
///
/// Errors: nobody can be asked. `remedy` then says how a script names the team.
pub(crate) async fn ask_team(
    context: &CliContext,
    table: &TeamTable,
    folder: &Path,
    remedy: impl Into<std::borrow::Cow<'static, str>>,
) -> Result<Option<ListedTeam>, CliError> {
    let teams: Vec<_> = table.teams().collect();
    let names: Vec<_> = teams.iter().map(|team| team.name.as_str()).collect();
    let fact = format!("{} is in none of your teams", display_folder(folder));
    if context.globals.yes || !prompt::can_ask() {
        return Err(CliError::usage(format!("{fact} ({})", names.join(", ")), remedy));
    }

    // An agent can edit remotes, so one only preselects the answer.
    let likely = team_with_same_remote(context, table, folder).await;
    let default = likely.as_ref().map_or("Enter for none".to_owned(), |team| {
        format!("Enter for {}, which has a clone of this repository", team.name)
    });
    prompt::write(&format!("{fact}.\n"));
    loop {
        let question = format!("Which team do you mean: {}? [{default}] ", names.join(" or "));
        let Some(typed) = prompt::ask_for_word(&question).await? else { return Ok(None) };
        if typed.is_empty() {
            return Ok(likely);
        }
        if let Some(team) = teams.iter().find(|team| team.name.as_str() == typed) {
            return Ok(Some((*team).clone()));
        }
        prompt::write("None of your teams has that name.\n");
    }
}

/// Returns the only team that has a folder with one of this folder's git remotes.
async fn team_with_same_remote(
    context: &CliContext,
    table: &TeamTable,
    folder: &Path,
) -> Option<ListedTeam> {
    let remotes = Some(remotes_of(folder)).filter(|remotes| !remotes.is_empty())?;
    let mut found = Vec::new();
    for (team, context) in each_team(context, table) {
        let folders = list(&context).await.folders;
        if folders.iter().any(|listed| !remotes_of(&listed.path).is_disjoint(&remotes)) {
            found.push(team);
        }
    }
    if found.len() == 1 { found.pop() } else { None }
}

fn remotes_of(folder: &Path) -> BTreeSet<String> {
    let urls = Repository::containing(folder).and_then(|repository| {
        repository.run(&["config", "--local", "--get-regexp", r"^remote\..*\.url$"])
    });
    let urls = urls.unwrap_or_default();
    let urls = urls.lines().filter_map(|line| Some(line.split_once(' ')?.1));
    urls.map(|url| url.trim_end_matches('/').trim_end_matches(".git").to_owned()).collect()
}
