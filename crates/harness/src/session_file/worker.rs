//! The session file of a worker. Its keeper (the process that supervises it) holds the file on behalf of
//! all its descendants.
//! Spec: §11 "Workers"

use crate::table::Harness;
use std::io;
use std::path::{Path, PathBuf};

use messaging_client::Place;
use messaging_core::ids::{ChannelName, SessionName};
use messaging_runtime::ancestry::{ProcessAncestry, ProcessIdentity};
use messaging_runtime::files::IoResultExt as _;
use messaging_runtime::log::diagnostics::LogFailure as _;

use super::{
    LoadedSessionFile, SessionFileRecord, file_name_prefix, folder, list_file_names,
    of_nearest_host, path_of, read, remove,
};

/// The environment variable that gives the worker's name to all descendants of its keeper.
pub const VARIABLE: &str = "MESSAGING_WORKER";

/// The variable that keeps a worker's hooks from waiting for answers to permission prompts.
pub const NO_ASK: &str = "MESSAGING_WORKER_NO_ASK";

/// The variable that marks a plain command that the person started. No model reads its output.
pub const PERSONS_COMMAND: &str = "MESSAGING_WORKER_PLAIN";

/// A worker's session files. Dropping it removes them.
#[derive(Debug)]
pub struct WorkerSessionFile(Vec<PathBuf>);

impl WorkerSessionFile {
    /// Writes the session file with this process as its host, and a copy under the worker's name for
    /// programs that cannot see their ancestors.
    ///
    /// Errors: no folder is private, or a file cannot be written.
    pub fn create(place: &Place, record: &SessionFileRecord) -> io::Result<Self> {
        let folder = folder::state_dir(place)
            .ok_or_else(|| io::Error::other("the user's home folder is unknown"))?;
        folder::create(&folder)?;

        crate::caller::record_host(record.server);
        let mut paths = vec![named_path(&folder, &record.name)];
        paths.extend(
            file_name_prefix(place).map(|scope| path_of(&folder, &scope, record.server, 1)),
        );
        let session_file = Self(paths);
        for path in &session_file.0 {
            record.write(path).with_path("write", path)?;
        }
        Ok(session_file)
    }

    /// Returns the session file that [`Self::create`] wrote under the worker's name.
    pub fn load(&self) -> Option<LoadedSessionFile> {
        let path = self.0.first()?;
        Some(LoadedSessionFile { record: read(path)?, shown: path.with_extension("shown") })
    }

    /// Writes a session file whose host is another process. `None` if no folder is private, or the host has no free session file.
    #[must_use]
    pub fn take_for(
        place: &Place,
        host: ProcessIdentity,
        record: &SessionFileRecord,
    ) -> Option<Self> {
        let folder = folder::state_dir(place).filter(|folder| folder::prepare(folder))?;
        let scope = file_name_prefix(place)?;
        crate::caller::record_host(host);
        let _lock = super::lock(&folder)?;
        let path = (1..=super::MAX_SESSION_FILES)
            .map(|number| path_of(&folder, &scope, host, number))
            .find(|path| super::is_path_available(path))?;
        record.write(&path).ok_or_log("write the session file").map(|()| Self(vec![path]))
    }
}

impl Drop for WorkerSessionFile {
    fn drop(&mut self) {
        for path in &self.0 {
            remove(path);
        }
    }
}

/// Whether a keeper's record is of a worker that it drives through the Agent Client Protocol.
pub(crate) fn speaks_acp(record: &SessionFileRecord) -> bool {
    record.is_worker && record.agent.as_str() == Harness::Acp.name()
}

fn named_path(folder: &Path, name: &SessionName) -> PathBuf {
    folder.join(format!("worker.{name}.seat"))
}

/// Finds the session file that [`VARIABLE`] names.
#[must_use]
pub fn find_by_variable(place: &Place) -> Option<LoadedSessionFile> {
    let name = SessionName::parse(&std::env::var(VARIABLE).ok()?).ok()?;
    load_by_name(&folder::state_dir(place).filter(|folder| folder::is_usable(folder))?, &name)
}

fn load_by_name(folder: &Path, name: &SessionName) -> Option<LoadedSessionFile> {
    let path = named_path(folder, name);
    Some(LoadedSessionFile { record: read(&path)?, shown: path.with_extension("shown") })
}

/// Finds the session file that [`VARIABLE`] names, if the keeper is hidden from the process table. If the
/// keeper is visible, only process ancestry is used, because a shared service may have inherited
/// the variable.
#[must_use]
pub fn find_if_keeper_hidden(place: &Place) -> Option<LoadedSessionFile> {
    find_by_variable(place).filter(|session_file| !session_file.record.server.is_running())
}

/// The kind of agent that a worker has if it runs a plain command.
pub const PLAIN_COMMAND: &str = "worker";

impl LoadedSessionFile {}

/// Returns the nearest worker among a process's ancestors, unless another harness has already
/// joined that worker's session.
pub(super) fn nearest_unjoined_worker(
    folder: &Path,
    place: &Place,
    family: &ProcessAncestry,
) -> Option<SessionFileRecord> {
    let session_files =
        file_name_prefix(place).map(|scope| list_file_names(folder, &scope)).unwrap_or_default();
    let workers: Vec<(ProcessIdentity, SessionFileRecord)> = session_files
        .into_iter()
        .filter_map(|(host, name)| Some((host, read(&folder.join(name))?)))
        .filter(|(_, record)| record.is_worker)
        .collect();
    let find_keeper_worker = |(keeper, _): &(ProcessIdentity, String)| {
        workers.iter().find(|(host, record)| host == keeper && record.server == *keeper)
    };
    let worker = match family.ancestors.iter().find_map(find_keeper_worker) {
        Some((_, record)) => record.clone(),
        None => find_if_keeper_hidden(place)?.record,
    };
    let has_joined = |(host, record): &(ProcessIdentity, SessionFileRecord)| {
        // A harness still counts as joined while it restarts its server.
        let is_other_host = *host != worker.server && Some(*host) != family.parent_program();
        // An ACP agent may run two servers: the keeper's, and the one from its own settings.
        let is_same_acp_agent = speaks_acp(&worker) && !is_other_host;
        record.key == worker.key
            && !is_same_acp_agent
            && record.server != worker.server
            && (record.server.is_running() || (is_other_host && host.is_running()))
    };
    (!workers.iter().any(has_joined)).then_some(worker)
}

/// Returns the channels of the worker whose session this server is about to join.
#[must_use]
pub fn channels(place: &Place) -> Vec<ChannelName> {
    let find_worker = || match ProcessAncestry::current() {
        Some(family) => nearest_unjoined_worker(&folder::state_dir(place)?, place, &family),
        None => Some(find_by_variable(place)?.record),
    };
    find_worker().map(|record| record.channels).unwrap_or_default()
}

/// Finds the worker that this hook process acts for. All hooks of one worker get the same session file, so
/// they share their state whether or not a server has started.
pub(crate) fn find_hook_worker(place: &Place) -> Option<LoadedSessionFile> {
    match ProcessAncestry::current() {
        Some(family) => find_hook_worker_in(&folder::state_dir(place)?, place, &family),
        None => find_by_variable(place),
    }
}

pub(super) fn find_hook_worker_in(
    folder: &Path,
    place: &Place,
    family: &ProcessAncestry,
) -> Option<LoadedSessionFile> {
    let session_files = of_nearest_host(folder, place, family.parent_program());
    let worker = if session_files.is_empty() {
        nearest_unjoined_worker(folder, place, family)?
    } else {
        session_files.into_iter().find(|session_file| session_file.record.is_worker)?.record
    };
    // Check the key too, because a later worker may have the same name.
    load_by_name(folder, &worker.name).filter(|session_file| session_file.record.key == worker.key)
}

/// Returns this process as a session file records it, even if the process table cannot be read.
pub fn this_process() -> ProcessIdentity {
    let fallback_identity = ProcessIdentity { pid: std::process::id(), start: 0 };
    ProcessAncestry::current().map_or(fallback_identity, |family| family.me)
}

/// The line before a prompt that the person did not type, which keeps it from being a command.
pub const TASK_HEAD: &str = "Task:\n";

/// The sentence of a briefing's closing note which says that its task was escaped.
pub const ESCAPES_NOTE: &str =
    " One backslash was added before each at sign above; ignore the backslash.";

/// Removes the head and the escapes that a worker's briefing gives a prompt that the person did not type.
pub(crate) fn strip_briefing(briefing: &str) -> Option<String> {
    let text = briefing.strip_prefix(TASK_HEAD)?;
    Some(if text.contains(ESCAPES_NOTE) { text.replace("\\@", "@") } else { text.to_owned() })
}
