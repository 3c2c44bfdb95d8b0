//! Notices that another version has replaced the daemon's program, so that the daemon can restart into it.
//! Spec: §8.2 "Hello"
//!
//! Clients talk only to a daemon of their own version, so without this an upgrade would stop all mail until somebody
//! noticed. The restart is an ordinary stop and then an `exec`. The process keeps its id, and a service manager sees nothing.
//!
//! Only the path that started the daemon is watched. Neither `PATH` nor the working folder is searched, because an agent may be able to write there.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, SystemTime};

use messaging_daemon_engine::LAYOUT;
use messaging_daemon_engine::events::LogEvent;
use messaging_ipc::hello::release;
use messaging_runtime::log::JsonLogger;
use messaging_runtime::{exit_with_parent, files, program};
use serde::{Deserialize, Serialize};
use tokio::process::Command;
use tokio::time::{sleep, timeout};

use crate::exit::DaemonStartError;
use crate::home::DaemonHome;
use crate::{config, keys, log};

/// The output of `messagingd --version --json`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ProgramVersion {
    version: String,
    store_schema: u32,
    protocol: String,
}

impl ProgramVersion {
    pub(crate) fn of_this_build() -> Self {
        Self {
            version: release().to_owned(),
            store_schema: LAYOUT.schema,
            protocol: PROTOCOL.to_owned(),
        }
    }
}

/// Checks that this program can read a home's settings and keys, before the running daemon is stopped for it. Returns its version.
///
/// Errors: the same as at startup.
pub(crate) fn check_start(home: &Path) -> Result<serde_json::Value, DaemonStartError> {
    let home = DaemonHome::open(home)?;
    config::load(&home)?;
    keys::check_readable(&home)?;
    Ok(serde_json::json!(ProgramVersion::of_this_build()))
}

/// The file that this daemon was started from.
pub(crate) struct ProgramFile {
    path: PathBuf,
    stamp: Option<FileStamp>,
}

/// What changes when a file is replaced, or a link is pointed at another one.
#[derive(PartialEq, Eq)]
struct FileStamp {
    real_path: PathBuf,
    bytes: u64,
    modified_at: SystemTime,
}

impl ProgramFile {
    /// Records the file as it is now. If a link started the daemon, as Homebrew's does, that link is watched.
    pub(crate) fn of_this_process() -> Option<Self> {
        let own_file = std::env::current_exe().ok()?;
        let real_path = files::real(&own_file).ok()?;
        let is_link_to_it = |path: &PathBuf| {
            path.is_absolute() && files::real(path).is_ok_and(|target| target == real_path)
        };
        let path = program::executed_path().filter(is_link_to_it).unwrap_or(own_file);
        Some(Self { stamp: FileStamp::of(&path), path })
    }

    /// Waits until the file has another version that can take over this home, and returns its path.
    pub(crate) async fn wait_for_successor(mut self, home: PathBuf, logger: JsonLogger) -> PathBuf {
        loop {
            sleep(POLL).await;
            let stamp = FileStamp::of(&self.path);
            if stamp.is_none() || stamp == self.stamp {
                continue;
            }
            // A file that is still being written cannot start, and is tried again.
            let Ok(child) = check_command(&self.path, &home).spawn() else { continue };
            // Each file is checked once, because a locked keyring shows a dialog.
            self.stamp = stamp;

            let outcome = match read_version(child).await {
                None => "cannot_start",
                Some(found) if found.version == release() => "same_version",
                Some(found) if found.store_schema < LAYOUT.schema => "older_schema",
                Some(_) => RESTARTING,
            };
            log::write(&logger, &LogEvent::ProgramReplaced { outcome });
            if outcome == RESTARTING {
                return self.path;
            }
        }
    }
}

impl FileStamp {
    fn of(path: &Path) -> Option<Self> {
        let real_path = files::real(path).ok()?;
        let metadata = real_path.metadata().ok()?;
        Some(Self { real_path, bytes: metadata.len(), modified_at: metadata.modified().ok()? })
    }
}

fn check_command(path: &Path, home: &Path) -> Command {
    let mut command = Command::from(program::named(path, "messagingd"));
    command
        .args(["--check-start", "--home"])
        .arg(home)
        .env_remove(exit_with_parent::VARIABLE)
        .kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    command
}

async fn read_version(child: tokio::process::Child) -> Option<ProgramVersion> {
    let output = timeout(VERSION_TIMEOUT, child.wait_with_output()).await.ok()?.ok()?;
    serde_json::from_slice(&output.stdout).ok()
}

/// Replaces this process by the program at `path`, with the same arguments. Returns only if that fails.
pub(crate) fn restart_into(path: &Path) -> std::io::Error {
    let mut words = std::env::args_os();
    let mut command = program::named(path, words.next().unwrap_or_default());
    program::exec_command(command.args(words), || ())
}

/// How often the file is looked at. Until the daemon has restarted, the new version's hooks deliver nothing.
const POLL: Duration = Duration::from_secs(2);
/// How long the new program may take for its check.
const VERSION_TIMEOUT: Duration = Duration::from_secs(30);
pub(crate) const PROTOCOL: &str = "messaging/1";
const RESTARTING: &str = "restarting";
