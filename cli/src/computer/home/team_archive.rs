//! Copies a home's team to `HOME/archive/N`, so that the device can leave it or join another.
//! Spec: §8.9

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use messaging_core::code::Code;
use messaging_ipc::call;
use messaging_ipc::error::TURNED_AWAY;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{Binding, Cause, DaemonStatus, RealmKind};
use messaging_runtime::files::{self as disk, IoResultExt as _, PathError};
use messaging_worker::WorkerRunRecord;

use crate::computer::config_file::ConfigFile;
use crate::computer::control;
use crate::computer::control::startup::DaemonStartupPlan;
use crate::computer::home::inventory::HomeFileInventory;
use crate::computer::status_report::{current_relay_error, current_relay_error_cause};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::people::team::only_person::OnePersonTeam;

pub(super) const DATABASE: &str = "messaging.db";
pub(super) const LOG: &str = "messaging.db-wal";
/// A team's files. The settings file is moved last, because its presence in `joined` marks the move
/// as unfinished.
pub(super) const FILES: [&str; 4] = [DATABASE, LOG, "identity.json", "config.json"];

/// Whether the home's team is unusable: the device was removed, the relay rejects it, or its
/// database is lost.
pub(crate) async fn is_team_unusable(
    link: &DaemonLink<'_>,
    status: &DaemonStatus,
) -> Result<bool, CliError> {
    Ok(match (status.realm.kind, &status.identity) {
        (RealmKind::Directory, _) => false,
        (RealmKind::None, _) => status.relay.url.is_some(),
        (RealmKind::Roster, Some(_)) => {
            current_relay_error(&status.relay) == Some(TURNED_AWAY)
                || current_relay_error_cause(status) == Some(Cause::TurnedAway)
        }
        (RealmKind::Roster, None) => {
            link.call::<call::DeviceStatus>(&Nothing {}).await?.binding == Binding::Removed
        }
    })
}

/// Returns a sentence that names the running workers, because archiving their team stops them.
pub(crate) fn workers_warning(context: &CliContext) -> Result<Option<String>, CliError> {
    let records = WorkerRunRecord::all_unclosed(&context.socket_location()?);
    let running = records.iter().filter(|record| record.worker.result.is_none());
    let names: Vec<_> = running.map(|record| record.worker.name.as_str()).collect();
    Ok((!names.is_empty())
        .then(|| format!("Archiving stops your running workers: {}.", names.join(", "))))
}

/// Adds [`workers_warning`] to a text about archiving.
pub(crate) fn with_workers_warning(context: &CliContext, text: &str) -> Result<String, CliError> {
    Ok(workers_warning(context)?.map_or(text.to_owned(), |warning| format!("{text} {warning}")))
}

/// Archives the team and starts the daemon without one. Returns the archive's folder.
///
/// A hosted relay goes on serving the other people, unless this is an `own_team`.
pub(crate) async fn archive_and_restart(
    context: &CliContext,
    own_team: Option<&OnePersonTeam>,
) -> Result<PathBuf, CliError> {
    let startup = DaemonStartupPlan::plan(context, false).await?;
    let folder = stop_and_archive(context).await?;
    if let Some(team) = own_team {
        team.archive_relay(context, &folder).await?;
    }
    startup.start(context).await?;
    Ok(folder)
}

async fn stop_and_archive(context: &CliContext) -> Result<PathBuf, CliError> {
    let home = context.home()?;
    control::stop(context).await?;
    let _lock = take_daemon_lock(&home)?;
    let settings = ConfigFile::read(&home)?.without_names()?;
    let archive = archive(&home).map_err(move_error)?;
    // Replace the settings last, so that an interrupted run can be repeated.
    for name in [DATABASE, LOG, "messaging.db-shm", "identity.json"] {
        ignore_not_found(fs::remove_file(home.join(name))).map_err(move_error)?;
    }
    disk::replace(&home.join("config.json"), settings.as_bytes()).map_err(move_error)?;
    Ok(archive)
}

/// Takes the daemon's lock, so that no daemon can start in the home. The daemon locks this file
/// through SQLite.
pub(crate) fn take_daemon_lock(home: &Path) -> Result<File, CliError> {
    let path = home.join("run/messagingd.lock.db");
    let file = disk::private().write(true).open(&path).with_path("open", &path)?;

    disk::lock_against_sqlite(&file).map_err(|error| match error.kind() {
        // POSIX allows either error for a lock that is taken.
        ErrorKind::WouldBlock | ErrorKind::PermissionDenied => invalid_state_error(
            "the daemon was started again during the switch",
            "run the command again.",
        ),
        _ => CliError::file_failure(Code::InvalidState, PathError::new("lock", &path, error)),
    })?;
    Ok(file)
}

/// Copies the team's files to a new archive folder, which can itself be used as a home.
pub(super) fn archive(home: &Path) -> io::Result<PathBuf> {
    let partial_dir = home.join("archive").join("partial");
    delete_working_folder(home, &["archive", "partial"])?;
    let folders = ["cli", "chat-files"];
    let mut names: Vec<PathBuf> = FILES.map(PathBuf::from).into();
    for folder in folders {
        disk::create_private_folders(&partial_dir.join(folder))?;
        let source = home.join(folder);
        if !disk::is_gone(&source) {
            for entry in fs::read_dir(&source).with_path("read", &source)? {
                names.push(Path::new(folder).join(entry?.file_name()));
            }
        }
    }

    for name in names.iter().filter(|name| home.join(name).is_file()) {
        fs::copy(home.join(name), partial_dir.join(name))?;
        disk::sync(&partial_dir.join(name))?;
    }
    for folder in &folders {
        disk::sync(&partial_dir.join(folder))?;
    }
    disk::sync(&partial_dir)?;
    move_to_archive(home, &partial_dir)
}

/// Renames a folder to the next free `HOME/archive/N`.
pub(crate) fn move_to_archive(home: &Path, source: &Path) -> io::Result<PathBuf> {
    let archives_dir = home.join("archive");
    disk::create_private_folders(&archives_dir)?;

    // A short name keeps the socket paths within their length limit if a daemon runs there.
    let mut numbered_dirs = (1..=u32::MAX).map(|number| archives_dir.join(number.to_string()));
    let folder = numbered_dirs.find(|folder| !folder.exists()).ok_or(ErrorKind::AlreadyExists)?;
    disk::rename(source, &folder)?;
    disk::sync(&archives_dir)?;
    disk::sync(home)?;
    Ok(folder)
}

/// Deletes one of the home's working folders, except for entries that are not ours.
pub(crate) fn delete_working_folder(home: &Path, folder: &[&str]) -> io::Result<()> {
    HomeFileInventory::scan(home, folder)?.delete_own_files()
}

/// Treats a missing file as success.
pub(crate) fn ignore_not_found(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

pub(crate) fn move_error(error: io::Error) -> CliError {
    CliError::local_failure(
        format!("the files in messaging's folder could not be moved: {error}"),
        "no key was lost; fix the cause, then run the command again.",
    )
}

/// Returns the error for a home in a state that must not be changed.
pub(crate) fn invalid_state_error(message: impl Into<String>, next: &'static str) -> CliError {
    CliError::new(Code::InvalidState, message.into()).with_remedy(next)
}
