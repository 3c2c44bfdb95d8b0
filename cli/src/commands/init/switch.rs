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

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use messaging_core::code::Code;
use messaging_core::ids::Label;
use messaging_runtime::files as disk;

use super::membership::{Invite, status};
use super::refusal;
use super::startup::START;
use crate::commands::config::ConfigFile;
use crate::commands::own_files::OwnFiles;
use crate::commands::setup::path_of;
use crate::context::Context;
use crate::control;
use crate::fault::Fault;

const STAGING: &str = "joining";
const COMMITTED: &str = "joined";
const DATABASE: &str = "messaging.db";
const LOG: &str = "messaging.db-wal";
/// A team's files. The settings file is moved last, because its presence in `joined` marks the move
/// as unfinished.
const FILES: [&str; 4] = [DATABASE, LOG, "identity.json", "config.json"];

/// Joins the team and switches to it. Returns the archive's folder. The daemon is left stopped.
pub(super) async fn join(
    context: &Context,
    invite: &Invite,
    label: &Label,
) -> Result<PathBuf, Fault> {
    let home = context.home()?;
    let folder = home.join(STAGING);
    let staging = context.with_home(folder.clone());
    if !folder.join("config.json").exists() {
        let settings = ConfigFile::read(&home)?.without_names()?;
        disk::create_private_folders(&folder)
            .and_then(|()| disk::replace(&folder.join("config.json"), settings.as_bytes()))
            .map_err(failed)?;
    }
    control::start(&staging, START).await?;
    let joined = redeem(&staging, invite, label).await;
    control::stop(&staging).await?;
    if let Err(fault) = joined {
        // After these two errors the staged keys may already belong to a member, so keep them for
        // the next run.
        if !matches!(fault.code, Code::RelayUnavailable | Code::InvalidState) {
            clear(&home, &[STAGING]).map_err(failed)?;
        }
        return Err(fault);
    }
    control::stop(context).await?;
    let _lock = lock(&home)?;
    let archive = archive(&home).map_err(failed)?;
    disk::rename(&folder, home.join(COMMITTED)).and_then(|()| move_up(&home)).map_err(failed)?;
    Ok(archive)
}

/// Archives the team and leaves the home without one. Returns the archive's folder. The daemon is
/// left stopped.
pub(super) async fn leave(context: &Context) -> Result<PathBuf, Fault> {
    let home = context.home()?;
    control::stop(context).await?;
    let _lock = lock(&home)?;
    let settings = ConfigFile::read(&home)?.without_names()?;
    let archive = archive(&home).map_err(failed)?;
    // Replace the settings last, so that an interrupted run can be repeated.
    for name in [DATABASE, LOG, "messaging.db-shm", "identity.json"] {
        absent(fs::remove_file(home.join(name))).map_err(failed)?;
    }
    disk::replace(&home.join("config.json"), settings.as_bytes()).map_err(failed)?;
    Ok(archive)
}

async fn redeem(staging: &Context, invite: &Invite, label: &Label) -> Result<(), Fault> {
    let link = staging.connect().await?;
    match status(&link).await?.realm.id {
        None => invite.redeem(&link, label).await,
        Some(team) if team == invite.ticket.team => Ok(()),
        Some(_) => Err(refusal(
            format!("an interrupted run has joined another team, in {}", path_of(&staging.home()?)),
            "run `messaging init --join -` with that team's ticket, or move that folder away.",
        )),
    }
}

/// Returns a context for the new team's folder, if a committed switch is unfinished.
pub(super) fn pending(context: &Context) -> Result<Option<Context>, Fault> {
    let folder = context.home()?.join(COMMITTED);
    Ok(folder.join("config.json").exists().then(|| context.with_home(folder)))
}

/// Finishes a switch that was interrupted after its commit point.
pub(super) async fn finish(context: &Context) -> Result<(), Fault> {
    if pending(context)?.is_none() {
        return Ok(());
    }
    let home = context.home()?;
    control::stop(context).await?;
    let _lock = lock(&home)?;
    move_up(&home).map_err(failed)
}

/// Takes the daemon's lock, so that no daemon can start in the home. The daemon locks this file
/// through SQLite.
fn lock(home: &Path) -> Result<File, Fault> {
    let file = disk::private().write(true).open(home.join("run/messagingd.lock.db"));
    let file = file.map_err(failed)?;
    disk::lock_against_sqlite(&file).map_err(|_| {
        refusal("the daemon was started again during the switch", "run the command again.")
    })?;
    Ok(file)
}

/// Copies the team's files to a new archive folder, which can itself be used as a home.
fn archive(home: &Path) -> io::Result<PathBuf> {
    let archives = home.join("archive");
    let partial = archives.join("partial");
    clear(home, &["archive", "partial"])?;
    disk::create_private_folders(&partial.join("cli"))?;
    let mut names: Vec<PathBuf> = FILES.map(PathBuf::from).into();
    if let Ok(mailboxes) = fs::read_dir(home.join("cli")) {
        names.extend(mailboxes.flatten().map(|key| Path::new("cli").join(key.file_name())));
    }
    for name in names.iter().filter(|name| home.join(name).is_file()) {
        fs::copy(home.join(name), partial.join(name))?;
        disk::sync(&partial.join(name))?;
    }
    disk::sync(&partial.join("cli"))?;
    disk::sync(&partial)?;
    // A short name keeps the socket paths within their length limit if a daemon runs there.
    let mut numbered = (1..=u32::MAX).map(|number| archives.join(number.to_string()));
    let folder = numbered.find(|folder| !folder.exists()).ok_or(ErrorKind::AlreadyExists)?;
    disk::rename(&partial, &folder)?;
    disk::sync(&archives)?;
    disk::sync(home)?;
    Ok(folder)
}

/// Moves the new team's files over the old ones. It can be repeated after a crash at any point.
fn move_up(home: &Path) -> io::Result<()> {
    let folder = home.join(COMMITTED);
    disk::sync(home)?;
    if folder.join(DATABASE).exists() {
        // The old database's write-ahead log must not be applied to the new one.
        absent(fs::remove_file(home.join(LOG)))?;
        absent(fs::remove_file(home.join("messaging.db-shm")))?;
    }
    for name in FILES {
        absent(disk::rename(folder.join(name), home.join(name)))?;
        disk::sync(home)?;
    }
    clear(home, &[COMMITTED])
}

/// Deletes one of the home's working folders, except for entries that are not ours.
fn clear(home: &Path, folder: &[&str]) -> io::Result<()> {
    OwnFiles::find(home, folder)?.delete()
}

/// Treats a missing file as success.
fn absent(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

fn failed(error: io::Error) -> Fault {
    Fault::local(
        format!("the home's files could not be moved: {error}"),
        "no key was lost; fix the cause, then run the command again.",
    )
}
