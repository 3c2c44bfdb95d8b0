//! Prepares the home folder. The modules below list, archive and replace its files.
//! Spec: §11

pub(crate) mod backup_list;
pub(crate) mod inventory;
pub(crate) mod keyring;
pub(crate) mod server_problems;
pub(crate) mod switch;
pub(crate) mod team_archive;

use messaging_ipc::shapes::RealmKind;

use crate::computer::control::startup::DaemonStartupPlan;
use crate::context::CliContext;
use crate::error::CliError;
use crate::people::team::membership::{self, InitTeamOptions, InitTeamPlan};

/// Starts the daemon, and gives a new home a personal team, without a question. A host's daemon is left alone.
pub(crate) async fn prepare_home(context: &CliContext) -> Result<(), CliError> {
    // The plan fails for a daemon that is not this command's to start.
    let Ok(startup_plan) = DaemonStartupPlan::plan(context, false).await else { return Ok(()) };
    if !startup_plan.is_running {
        startup_plan.start(context).await?;
        context.print_note("Started the daemon.");
    }

    let status = membership::fetch_daemon_status(&context.connect().await?).await?;
    if status.realm.kind == RealmKind::None && status.relay.url.is_none() {
        InitTeamPlan::plan(context, InitTeamOptions::default())
            .await?
            .apply(context, &startup_plan)
            .await?;
        context.print_note("Created a personal team. `messaging init` sets up the rest.");
    }
    Ok(())
}
