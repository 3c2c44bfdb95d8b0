//! Archives a home's team (a personal one, or one that this device was removed from) and joins
//! another team by invite.
//! Spec: §4 "Invites", §8.9
//!
//! ```text
//! join in HOME/joining ─▶ copy the old team to HOME/archive/N ─▶ rename joining to joined ─▶ move its files up
//! ```
//!
//! A second daemon joins the new team in the staging folder, so a bad ticket or an unreachable
//! relay leaves the old team running. The rename is the commit point. If the switch is interrupted
//! before it, the next run starts over with the staged keys; if after it, any run of `init`
//! finishes the move.

use std::path::{Path, PathBuf};
use std::{fs, io};

use messaging_core::code::Code;
use messaging_core::ids::Label;
use messaging_runtime::files as disk;
use messaging_runtime::hosting::RendezvousToken;
use messaging_runtime::network::NetworkVariables;

use crate::computer::config_file::ConfigFile;
use crate::computer::control;
use crate::computer::control::startup::START_TIMEOUT;
use crate::computer::home::team_archive::{
    DATABASE, FILES, LOG, archive, delete_working_folder, ignore_not_found, invalid_state_error,
    move_error, take_daemon_lock,
};
use crate::context::CliContext;
use crate::error::CliError;
use crate::people::team::membership::{ParsedInviteTicket, fetch_daemon_status};
use crate::terminal::render::path::display_path;

const STAGING: &str = "joining";
const COMMITTED: &str = "joined";

/// Joins the team and switches to it. Returns the archive's folder. The daemon is left stopped.
pub(crate) async fn join_and_switch(
    context: &CliContext,
    invite: &ParsedInviteTicket,
    label: &Label,
) -> Result<PathBuf, CliError> {
    let home = context.home()?;
    let staging_context = context.with_home(home.join(STAGING));

    start_staging(context, &staging_context).await?;
    let join_result = redeem(&staging_context, invite, label).await;
    control::stop(&staging_context).await?;
    if let Err(fault) = join_result {
        // After these two errors the staged keys may already belong to a member, so keep them for
        // the next run.
        if !matches!(fault.code, Code::RelayUnavailable | Code::InvalidState) {
            delete_working_folder(&home, &[STAGING]).map_err(move_error)?;
        }
        return Err(fault);
    }
    commit(context, &staging_context).await
}

/// Starts a second daemon, with the home's settings.
pub(crate) async fn start_staging(
    context: &CliContext,
    staging: &CliContext,
) -> Result<(), CliError> {
    // An earlier run may have left a daemon and settings there, and the person may have changed
    // the home's settings since, to make this run work.
    control::stop(staging).await?;
    copy_settings(&context.home()?, &staging.home()?)?;
    control::start(staging, START_TIMEOUT).await.map(drop)
}

fn copy_settings(home: &Path, folder: &Path) -> Result<(), CliError> {
    let settings = ConfigFile::read(home)?.with_names_of(&ConfigFile::read(folder)?)?;
    disk::create_private_folders(folder)
        .and_then(|()| disk::replace(&folder.join("config.json"), settings.as_bytes()))
        .and_then(|()| NetworkVariables::saved(home)?.save(folder))
        .and_then(|()| RendezvousToken::copy_saved(home, folder))
        .map_err(move_error)
}

/// Stops both daemons, and replaces the home's team with the staged realm. Returns the archive's folder.
pub(crate) async fn commit(
    context: &CliContext,
    staging: &CliContext,
) -> Result<PathBuf, CliError> {
    let home = context.home()?;
    let folder = staging.home()?;
    control::stop(staging).await?;
    copy_settings(&home, &folder)?;

    control::stop(context).await?;
    let _lock = take_daemon_lock(&home)?;
    let archive = archive(&home).map_err(move_error)?;
    disk::rename(&folder, home.join(COMMITTED))
        .and_then(|()| replace_team_files(&home))
        .map_err(move_error)?;
    Ok(archive)
}

async fn redeem(
    staging: &CliContext,
    invite: &ParsedInviteTicket,
    label: &Label,
) -> Result<(), CliError> {
    let link = staging.connect().await?;
    match fetch_daemon_status(&link).await?.realm.id {
        None => invite.redeem(&link, label).await,
        Some(team) if team == invite.ticket.team => Ok(()),
        Some(_) => Err(invalid_state_error(
            format!(
                "an interrupted run has joined another team, in {}",
                display_path(&staging.home()?)
            ),
            "run `messaging init --join -` with that team's ticket, or move that folder away.",
        )),
    }
}

/// Returns a context for the new team's folder, if a committed switch is unfinished.
pub(crate) fn pending_switch_context(context: &CliContext) -> Result<Option<CliContext>, CliError> {
    let folder = context.home()?.join(COMMITTED);
    Ok(folder.join("config.json").exists().then(|| context.with_home(folder)))
}

/// Finishes a switch that was interrupted after its commit point.
pub(crate) async fn finish(context: &CliContext) -> Result<(), CliError> {
    if pending_switch_context(context)?.is_none() {
        return Ok(());
    }
    let home = context.home()?;
    control::stop(context).await?;
    let _lock = take_daemon_lock(&home)?;
    // The old team may have been in use since it was archived.
    if home.join(COMMITTED).join(DATABASE).exists() {
        archive(&home).map_err(move_error)?;
    }
    replace_team_files(&home).map_err(move_error)
}

/// Moves the new team's files over the old ones. It can be repeated after a crash at any point.
fn replace_team_files(home: &Path) -> io::Result<()> {
    let folder = home.join(COMMITTED);
    disk::sync(home)?;
    if folder.join(DATABASE).exists() {
        // The old database's write-ahead log must not be applied to the new one.
        ignore_not_found(fs::remove_file(home.join(LOG)))?;
        ignore_not_found(fs::remove_file(home.join("messaging.db-shm")))?;
    }
    for name in FILES {
        ignore_not_found(disk::rename(folder.join(name), home.join(name)))?;
        disk::sync(home)?;
    }
    delete_working_folder(home, &[COMMITTED])
}
