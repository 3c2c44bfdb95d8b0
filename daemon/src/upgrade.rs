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

use crate::home::DaemonHome;
use crate::{keys, log};

/// The output of `messagingd --version --json`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ProgramVersion {
    pub(crate) version: String,
    pub(crate) store_schema: u64,
    pub(crate) protocol: String,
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
        let path =
            std::env::args_os().next().map(PathBuf::from).filter(is_link_to_it).unwrap_or(own_file);
        Some(Self { stamp: FileStamp::of(&path), path })
    }

    /// Waits until the file has another version that can take over this home, and returns its path.
    pub(crate) async fn wait_for_successor(
        mut self,
        home: DaemonHome,
        logger: JsonLogger,
    ) -> PathBuf {
        loop {
            sleep(POLL).await;
            let stamp = FileStamp::of(&self.path);
            if stamp.is_none() || stamp == self.stamp {
                continue;
            }
            // A file that is still being written cannot start, and is tried again.
            let Ok(child) = version_command(&self.path).spawn() else { continue };
            // Each file is checked once, because a locked keyring shows a dialog.
            self.stamp = stamp;

            let outcome = match read_version(child).await {
                None => "no_version",
                Some(found) if found.version == release() => "same_version",
                Some(found) if found.store_schema < u64::from(LAYOUT.schema) => "older_schema",
                Some(_) if !are_keys_readable(home.clone()).await => "keys_unreadable",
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

fn version_command(path: &Path) -> Command {
    let mut command = Command::from(program::named(path, "messagingd"));
    command.args(["--version", "--json"]).env_remove(exit_with_parent::VARIABLE).kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    command
}

async fn read_version(child: tokio::process::Child) -> Option<ProgramVersion> {
    let output = timeout(VERSION_TIMEOUT, child.wait_with_output()).await.ok()?.ok()?;
    serde_json::from_slice(&output.stdout).ok()
}

async fn are_keys_readable(home: DaemonHome) -> bool {
    tokio::task::spawn_blocking(move || keys::are_readable(&home)).await.unwrap_or(false)
}

/// Replaces this process by the program at `path`, with the same arguments. Returns only if that fails.
pub(crate) fn restart_into(path: &Path) -> std::io::Error {
    let mut words = std::env::args_os();
    let mut command = program::named(path, words.next().unwrap_or_default());
    program::exec_command(command.args(words), || ())
}

/// How often the file is looked at. Until the daemon has restarted, the new version's hooks deliver nothing.
const POLL: Duration = Duration::from_secs(2);
/// How long the new program may take to print its version.
const VERSION_TIMEOUT: Duration = Duration::from_secs(30);
const RESTARTING: &str = "restarting";
