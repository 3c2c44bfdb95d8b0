//! `messaging teams adopt`.
//! Spec: §11 "Several teams"

use std::path::{Path, PathBuf};

use messaging_core::code::Code;
use messaging_harness::setup::SettingsBackup;
use messaging_harness::teams::{TeamTable, first_home};
use messaging_runtime::files::{self, IoResultExt as _};
use messaging_runtime::program::quoted;
use messaging_web::WebSettings;
use messaging_worker::WorkerRunRecord;
use serde_json::json;

use crate::computer::control;
use crate::computer::control::service::DaemonUserService;
use crate::computer::control::startup::DaemonStartupPlan;
use crate::computer::home::inventory::HomeFileInventory;
use crate::computer::home::team_archive::take_daemon_lock;
use crate::context::CliContext;
use crate::error::CliError;
use crate::teams::further::{FurtherTeamArgs, default_name, has_team};
use crate::terminal::prompt::plan;
use crate::terminal::render::CliOutput;
use crate::terminal::render::path::display_path;

/// Make a folder that you have used with --home a further team
///
/// It moves into messaging's folder with its keys and mail, so you do not join again. That also brings back a team
/// that you have removed.
///
/// Examples:
///   messaging teams adopt ~/.messaging-client --folder ~/client
///   messaging teams adopt ~/.messaging/teams/2 --new-team globex
///
/// See also: messaging teams, messaging teams remove
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct TeamsAdoptArgs {
    /// The folder with the team's keys
    #[arg(value_name = "HOME")]
    source: PathBuf,
    #[command(flatten)]
    further: FurtherTeamArgs,
}

impl TeamsAdoptArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let source = files::real_folder(&self.source).map_err(CliError::path_argument)?;
        let old = context.with_home(source.clone());
        check_movable(&old, &source, &files::destination(&context.setup_home()?))?;
        let title =
            if control::is_running(&old).await? { Some(default_name(&old).await?) } else { None };
        let further = self.further.plan(context, title.as_ref().map(|name| name.as_str())).await?;
        let home = further.team.home();
        if !files::is_gone(&home) {
            return Err(CliError::usage(
                "an unfinished team has that name",
                "choose another with --new-team.",
            ));
        }

        let service = DaemonUserService::of(&old, None).ok();
        let service = service
            .filter(|service| service.read_installed_file().is_ok_and(|text| text.is_some()));
        let mut startup = DaemonStartupPlan::plan(&further.context, true).await?;
        let mut steps = further.introduce("use");
        steps.push(format!(
            "Stop its daemon, and move {} to {}",
            display_path(&source),
            display_path(&home)
        ));
        steps.extend(
            service
                .iter()
                .map(|service| format!("Remove its service: {}", display_path(&service.file))),
        );
        steps.extend(startup.steps());
        if !plan::confirm(context, &steps).await? {
            return Ok(CliOutput::declined());
        }

        control::stop(&old).await?;
        let lock = source.join("run").is_dir().then(|| take_daemon_lock(&source)).transpose()?;
        further.register()?;
        if let Err(error) = files::rename(&source, &home).with_path("move", &source) {
            further.unregister()?;
            return Err(CliError::from(error).with_remedy(
                "its daemon is stopped, and nothing else has changed. Move the folder to the disk of messaging's folder first.",
            ));
        }
        drop(lock);
        if first_home(&source) != source {
            // Agents from before the team's removal still look there, so no other team may get that folder.
            files::create_private_folder(&source).with_path("create", &source)?;
        }
        service.as_ref().map(DaemonUserService::uninstall).transpose()?;
        startup.apply(&further.context).await?;
        further.hand_over_folder().await?;

        let name = &further.team.row.name;
        Ok(CliOutput::new(json!({"name": name, "home": home}), format!("You are now also in the team {name}.\n"))
            .with_note("Next: remove --home and MESSAGING_HOME from your shell's settings, and restart your agents."))
    }
}

/// Errors: the folder is no separate home, or something would still use its old path.
fn check_movable(old: &CliContext, source: &Path, own_first: &Path) -> Result<(), CliError> {
    let refuse = |why: String, remedy: String| {
        Err(CliError::new(Code::InvalidState, format!("{} {why}", display_path(source)))
            .with_remedy(remedy))
    };
    let command = format!("messaging --home {}", quoted(&source.to_string_lossy()));
    let is_listed = matches!(TeamTable::around(source), Ok(Some(_)));
    if source == own_first || is_listed {
        return refuse("is one of your teams already".into(), "see `messaging teams`.".into());
    }
    if !source.join("identity.json").is_file() || !has_team(source) {
        return refuse(
            "has no team's keys".into(),
            "name the folder that you gave to --home.".into(),
        );
    }
    // Any folder can be a home, also one with the person's own files.
    if let Some(other) =
        HomeFileInventory::scan(source, &[]).with_path("read", source)?.others.first()
    {
        return refuse(
            format!("also holds {}", display_path(other)),
            "move that out of it first.".into(),
        );
    }
    if let Some(file) = SettingsBackup::changed_paths(source).first() {
        let remedy = format!(
            "run `{command} setup HARNESS --remove`, with --project in a project, and then `messaging init`."
        );
        return refuse(format!("is named in {}", display_path(file)), remedy);
    }
    if WebSettings::read(source).is_ok_and(|page| page.is_some()) {
        return refuse("serves the phone page".into(), format!("run `{command} web stop` first."));
    }
    let workers = WorkerRunRecord::all_unclosed(&old.socket_location()?);
    if workers.iter().any(|record| record.worker.result.is_none()) {
        return refuse(
            "has running workers".into(),
            format!("wait for them, or run `{command} workers stop --all`."),
        );
    }
    Ok(())
}
