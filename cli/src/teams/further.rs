//! Adds a home for a further team, and takes it back if the person does not get into that team.
//! Spec: §11 "Several teams"

use std::path::{Path, PathBuf};

use messaging_actions::workers::current_folder;
use messaging_core::code::Code;
use messaging_core::ids::Label;
use messaging_core::url::origin;
use messaging_harness::settings::SetupScope;
use messaging_harness::setup::InstalledHarnessSetup;
use messaging_harness::table::Harness;
use messaging_harness::teams::{self, NO_TEAM, TeamTable, place_of};
use messaging_runtime::files::{self, IoResultExt as _};

use super::{ChosenTeam, folders, table_error};
use crate::computer::config_file::ConfigFile;
use crate::computer::control;
use crate::computer::control::service::DaemonUserService;
use crate::computer::harness_setup::{home_of_setup, user_settings_dirs};
use crate::computer::home::inventory::HomeFileInventory;
use crate::context::CliContext;
use crate::error::CliError;
use crate::people::team::membership::fetch_daemon_status;
use crate::people::team::slugify;
use crate::terminal::render::CliOutput;
use crate::terminal::render::path::display_folder;

/// The settings that a further team starts with, because they are about the person and not about a team.
const COPIED_SETTINGS: [&str; 2] = ["notify", "window"];

// A doc comment would replace the command's help.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct FurtherTeamArgs {
    /// Keep the teams that you are in, and add this one under that name
    #[arg(long, value_name = "NAME")]
    pub(crate) new_team: Option<Label>,
    /// Add the team for the agents in this folder [default: the current repository]
    #[arg(long, value_name = "DIR")]
    folder: Option<PathBuf>,
}

/// A further team that the table does not list yet.
pub(crate) struct FurtherTeamPlan {
    /// The context of its home.
    pub(crate) context: CliContext,
    pub(crate) team: ChosenTeam,
    old_table: Option<TeamTable>,
    folder: PathBuf,
    /// The team that the folder has had.
    old_team: Option<Label>,
    /// The plan's lines about the agents that leave it.
    leaving: Vec<String>,
}

impl FurtherTeamArgs {
    pub(crate) const fn is_given(&self) -> bool {
        self.new_team.is_some() || self.folder.is_some()
    }

    /// Plans the team. Without `--new-team`, it is named after `title`, or else after its folder.
    pub(crate) async fn plan(
        &self,
        context: &CliContext,
        title: Option<&str>,
    ) -> Result<FurtherTeamPlan, CliError> {
        let (old_table, mut table) = editable_table(context).await?;
        check_harnesses_use_table(context)?;
        let folder = choose_folder(self.folder.as_deref())?;
        if folders::contains_user_home(context, &folder) && self.folder.is_none() {
            return Err(CliError::usage(
                format!(
                    "you are already in the team {}, and a further one needs a folder",
                    table.of_folder(&folder).name
                ),
                "run this again in the project's folder, or add --folder DIR. To switch teams, run `messaging team leave` first.",
            ));
        }

        let old_team = Some(table.of_folder(&folder))
            .filter(|team| !team.is_none())
            .map(|team| team.name.clone());
        let title = title
            .map(str::to_owned)
            .or_else(|| Some(folder.file_name()?.to_string_lossy().into_owned()));
        let name = self.new_team.clone().or_else(|| label_of(&title?)).ok_or_else(|| {
            CliError::usage("the team needs a name on this computer", "add --new-team NAME.")
        })?;
        // An earlier run may have been interrupted before it joined.
        let unfinished = table
            .named(&name)
            .filter(|team| !team.is_first() && !has_team(&table.home_of(team)))
            .cloned();
        let row = match unfinished {
            Some(row) => row,
            None => table.add(name.clone()).map_err(|why| {
                CliError::usage(
                    format!("cannot add the team {name}, because {why}"),
                    "choose a name with --new-team.",
                )
            })?,
        };
        let leaving = folders::edit_table(context, &mut table, &folder, Some(&row)).await?;
        let row = table.named(&name).cloned().unwrap_or(row);
        let team = ChosenTeam { table, row };
        Ok(FurtherTeamPlan {
            context: context.with_team(Some(team.clone())),
            team,
            old_table,
            folder,
            old_team,
            leaving,
        })
    }
}

impl FurtherTeamPlan {
    /// Returns the label that this computer has in the first team.
    pub(crate) fn first_label(&self) -> Option<Label> {
        let first_home = self.team.table.home_of(self.team.table.first());
        Label::parse(ConfigFile::read(&first_home).ok()?.get(&["label"]).ok()??.as_str()?).ok()
    }

    /// Says which team the person is in already, and returns the plan's first steps.
    pub(crate) fn introduce(&self, verb: &str) -> Vec<String> {
        if let Some(old) = self.old_team.as_ref().filter(|old| **old != self.team.row.name) {
            self.context.print_note(&format!("You are already in the team {old}."));
        }
        let mut listed = self.old_table.iter().flat_map(TeamTable::teams);
        let owner = listed.find(|team| {
            team.number != self.team.row.number
                && team.folders().any(|folder| folder == self.folder)
        });
        let change = owner
            .map(|team| format!(", which then no longer belongs to {}", team.name))
            .unwrap_or_default();
        let step = format!(
            "Also {verb} the team {}, for the agents in {}{change}. Its people will see the folder's name",
            self.team.row.name,
            display_folder(&self.folder)
        );
        [vec![step], self.leaving.clone()].concat()
    }

    /// Lets the team's people reach the folder's agents, and takes that from the other teams.
    pub(crate) async fn hand_over_folder(&self) -> Result<(), CliError> {
        let ChosenTeam { table, row } = &self.team;
        folders::tell_daemons(&self.context, table, &self.folder, Some(row)).await
    }

    /// Lists the team in the table.
    pub(crate) fn register(&self) -> Result<(), CliError> {
        self.team.table.replace(self.old_table.as_ref()).map_err(table_error)?;
        let home = self.team.home();
        let homes = files::folder_of(&home);
        Ok(files::create_private_folders(homes).with_path("create", homes)?)
    }

    /// Removes the team from the table again.
    pub(crate) fn unregister(&self) -> Result<(), CliError> {
        let _ = std::fs::remove_dir(files::folder_of(&self.team.home()));
        self.team.table.restore(self.old_table.as_ref()).map_err(table_error)
    }

    /// Creates the home, and takes the steps that get it into its team.
    pub(crate) async fn apply(
        &self,
        enter: impl Future<Output = Result<CliOutput, CliError>>,
    ) -> Result<CliOutput, CliError> {
        let home = self.team.home();
        let is_new = files::is_gone(&home);
        self.register()?;
        let outcome = async {
            if is_new {
                let settings =
                    ConfigFile::read(teams::first_home(&home))?.with_only(&COPIED_SETTINGS)?;
                files::create_private_folders(&home)
                    .and_then(|()| files::replace(&home.join("config.json"), settings.as_bytes()))
                    .with_path("write", &home)?;
            }
            enter.await
        };
        let outcome = outcome.await;

        let name = &self.team.row.name;
        // After these errors the new keys may already belong to a member.
        let may_have_joined = outcome.as_ref().is_err_and(|fault| {
            matches!(fault.code, Code::RelayUnavailable | Code::InvalidState)
                || (fault.is_daemon_unavailable() && fault.source.is_some())
        });
        if has_team(&home) {
            if outcome.is_ok() {
                self.hand_over_folder().await?;
                let folder = display_folder(&self.folder);
                self.context.print_note(&format!("Agents that you start in {folder} now belong to {name}. Restart those that run there."));
            }
        } else if may_have_joined || !is_new {
            self.context.print_note(&format!(
                "The team {name} is not set up yet. Run the same command again, or give up with `messaging teams remove {name}`."
            ));
        } else {
            self.delete_unused_home(&home).await?;
        }
        outcome
    }

    async fn delete_unused_home(&self, home: &Path) -> Result<(), CliError> {
        control::stop(&self.context).await?;
        // The daemon may have joined before it stopped.
        if has_team(home) {
            return Ok(());
        }
        let service = DaemonUserService::of(&self.context, None).ok();
        let service = service.filter(|service| {
            service.read_installed_file().is_ok_and(|text| text.as_ref() == Some(&service.text))
        });
        service.as_ref().map(DaemonUserService::uninstall).transpose()?;
        HomeFileInventory::scan(home, &[])
            .and_then(|files| files.delete_own_files())
            .with_path("remove", home)?;
        // A further home without a table would stop every command.
        if files::is_gone(home) { self.unregister() } else { Ok(()) }
    }
}

/// Returns the stored table, and a copy to change. A home without one gets a row for its team.
pub(crate) async fn editable_table(
    context: &CliContext,
) -> Result<(Option<TeamTable>, TeamTable), CliError> {
    if let Some(chosen) = context.team()?
        && !context.has_named_home()
    {
        return Ok((Some(chosen.table.clone()), chosen.table.clone()));
    }
    if context.has_named_home() {
        return Err(CliError::usage(
            "agents choose their team by its folder only if no option or variable names messaging's folder",
            "omit --home, and unset MESSAGING_HOME.",
        ));
    }
    let home = context.home()?;
    if !has_team(&home) {
        return Err(CliError::new(Code::NoIdentity, "this device is in no team yet")
            .with_remedy("run `messaging init` first."));
    }
    let mut table = TeamTable::with_first(home, default_name(context).await?).map_err(refusal)?;
    // A folder that the person has assigned by name keeps its team when one above it goes to another.
    let first = table.first().clone();
    for folder in folders::list(context).await.folders.iter().filter(|folder| folder.below) {
        table.assign(&folder.path, Some(&first)).map_err(refusal)?;
    }
    Ok((None, table))
}

/// Errors: a harness names the first home, so that all its agents would join the first team.
pub(crate) fn check_harnesses_use_table(context: &CliContext) -> Result<(), CliError> {
    let places = user_settings_dirs(context)?;
    let home = context.setup_home()?;
    let names_home = |harness: &&Harness| {
        InstalledHarnessSetup::read(**harness, &SetupScope::User, &places)
            .ok()
            .flatten()
            .is_some_and(|setup| {
                setup.server.iter().any(|word| word == "--home")
                    && home_of_setup(&setup, &places) == home
            })
    };
    let Some(harness) = Harness::EVERY.iter().find(names_home) else { return Ok(()) };
    let why = format!(
        "{} is set up with --home, so all its agents would join your first team",
        harness.title()
    );
    Err(CliError::new(Code::InvalidState, why).with_remedy(format!(
        "run `messaging setup {} --add`, and then this again.",
        harness.name()
    )))
}

/// Names a home's team after its own name, or after its key directory.
pub(crate) async fn default_name(context: &CliContext) -> Result<Label, CliError> {
    let status = async { fetch_daemon_status(&context.connect().await?).await }.await.ok();
    let title = status.and_then(|status| match status.team {
        Some(team) => Some(team.name.as_str().to_owned()),
        None => Some(host_of(status.relay.url?.as_str())),
    });
    title.as_deref().and_then(label_of).map_or_else(|| Ok(Label::parse("first")?), Ok)
}

/// Returns the host of a relay's URL.
pub(crate) fn host_of(url: &str) -> String {
    let origin = origin(url).unwrap_or_default();
    let address = origin.split_once("://").map_or(&*origin, |(_, address)| address);
    address.rsplit_once(':').map_or(address, |(host, _)| host).to_owned()
}

/// Returns the folder that was typed, or else the current repository's main checkout.
pub(crate) fn choose_folder(typed: Option<&Path>) -> Result<PathBuf, CliError> {
    let folder =
        files::real_folder(typed.unwrap_or(&current_folder())).map_err(CliError::path_argument)?;
    Ok(if typed.is_some() { folder } else { place_of(&folder).project })
}

pub(crate) fn refusal(why: &'static str) -> CliError {
    CliError::usage(why, "see `messaging teams`.")
}

pub(crate) fn label_of(title: &str) -> Option<Label> {
    Label::parse(&slugify(&title.replace(['\'', '’'], "")))
        .ok()
        .filter(|name| name.as_str() != NO_TEAM)
}

/// Whether a home has joined a team or a key directory, or its settings cannot tell.
pub(crate) fn has_team(home: &Path) -> bool {
    let lacks = |file: &ConfigFile<'_>, key| matches!(file.get(&[key]), Ok(None));
    !ConfigFile::read(home).is_ok_and(|file| lacks(&file, "person") && lacks(&file, "realm"))
}
