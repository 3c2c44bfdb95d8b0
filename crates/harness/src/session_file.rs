//! A session file records one session of a harness. The MCP server writes the session's key there for the
//! harness's hooks.
//! Spec: §8.2 "Sessions", §11 "MCP server"
//!
//! A session file belongs to a process that runs agents (the host), and is held by one MCP server that the
//! host started. A server with several conversations has an additional file for each
//! ([`conversations`]). A server that re-executes itself finds its own file again. A server that
//! replaces a dead one takes over the dead server's file and key. A server that runs alongside
//! another gets a separate file. See `docs/decisions/0027-shared-session-file-and-receipts.md`.

pub mod conversations;
#[cfg(test)]
mod tests;
pub mod worker;

use crate::table::Harness;
use messaging_runtime::log::diagnostics::LogFailure as _;
use messaging_runtime::{files, group};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use messaging_client::Place;
use messaging_core::ids::{ChannelName, ClientKind, SessionName};
use messaging_core::json::utf16_cut;
use messaging_core::limits::PRESENCE_TEXT;
use messaging_core::random::{self, Random};
use messaging_core::{b64, jcs};
use messaging_ipc::methods::session::{HostLocation, Register};
use messaging_ipc::scalars::{List, Secret, SessionKey, Str};
use messaging_ipc::shapes::{SessionState, SessionTier};
use messaging_runtime::ancestry::{self, ProcessAncestry, ProcessIdentity};
use messaging_runtime::lock::FileLockGuard;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::hook_state::read_unlocked;
use crate::workspace::AgentWorkspace;
use crate::{caller, folder};

/// The length of a session key in bytes.
const KEY_BYTES: usize = 32;
/// The maximum number of session files per host.
const MAX_SESSION_FILES: u32 = 200;
/// The number of attempts to take the folder's lock, and the delay between them.
const TRIES: u32 = 250;
const BETWEEN: Duration = Duration::from_millis(2);
/// How long a new conversation's server waits for an older one that may be ending.
const POSSIBLE_END: Duration = Duration::from_secs(2);
/// The same for one that is known to be ending. A busy computer needs several seconds.
const EXPECTED_END: Duration = Duration::from_secs(20);

/// The stored record of a session.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct SessionFileRecord {
    /// The session's key.
    pub key: SessionKey,
    /// The server that holds the session file.
    pub server: ProcessIdentity,
    /// The client kind that the session registers as.
    pub agent: ClientKind,
    /// The requested session name.
    pub name: SessionName,
    /// How the session currently receives messages.
    pub tier: SessionTier,
    /// The file that contains the session ticket issued by a supervising host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ticket_file: Option<PathBuf>,
    /// The server's working directory, or the worktree to which its window has moved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cwd: Option<PathBuf>,
    /// The channels that the agent was given.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub channels: Vec<ChannelName>,
    /// In an additional conversation's session file, the key of the server's first session file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub beside: Option<SessionKey>,
    /// Whether the session is a worker's.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_worker: bool,
    /// Whether the session has rules that only the SCP server enforces. No other program then acts as it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_scp_rules: bool,
    /// Whether the session is a headless run's, which leaves a window's address alone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_script: bool,
}

impl SessionFileRecord {
    /// Builds the registration that lets another program of the same agent act as this session.
    /// Returns `None` if the session ticket's file is gone, or the session has SCP rules.
    #[must_use]
    pub fn registration(&self, state: SessionState) -> Option<Register> {
        if self.has_scp_rules {
            return None;
        }
        let ticket = match &self.ticket_file {
            Some(path) => {
                let bytes = std::fs::read(path).ok()?;
                Some(Secret::parse(messaging_core::input::text(&bytes).ok()?.trim()).ok()?)
            }
            None => None,
        };
        let register_params = Register {
            // A ticket already contains the session's name.
            name: ticket.is_none().then(|| self.name.clone()),
            tier: Some(self.tier),
            state: Some(state),
            ticket,
            beside: self.beside.clone(),
            headless: self.is_script,
            ..Register::new(self.key.clone(), self.agent.clone())
        };
        Some(with_workspace(register_params, self.cwd.as_deref(), &self.channels))
    }

    fn write(&self, path: &Path) -> std::io::Result<()> {
        // Temporary files are private from the start.
        let mut file = tempfile::NamedTempFile::new_in(files::folder_of(path))?;
        file.write_all(&serde_json::to_vec(self)?)?;
        files::persist(file, path)
    }
}

/// Adds the agent's workspace and channels to a registration.
#[must_use]
pub fn with_workspace(
    register: Register,
    cwd: Option<&Path>,
    channels: &[ChannelName],
) -> Register {
    let channels = List::new(channels.to_vec()).ok().filter(|list| !list.is_empty());
    let Some(workspace) = cwd.map(AgentWorkspace::of) else {
        return Register { channels, ..register };
    };
    let named_after_folder = register.headless && register.name == workspace.name();
    let AgentWorkspace { folder, repo, branch } = workspace;
    let truncate_for_presence =
        |text: Option<String>| Str::new(utf16_cut(&text?, PRESENCE_TEXT)).ok();
    let folder =
        HostLocation::parse(&folder.to_string_lossy().replace(char::is_control, "\u{fffd}"));
    Register {
        place: folder.as_ref().and(cwd).map(crate::teams::registered_place),
        folder,
        repo: truncate_for_presence(repo),
        branch: truncate_for_presence(branch),
        named_after_folder,
        channels,
        ..register
    }
}

impl std::fmt::Debug for SessionFileRecord {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Record").field("server", &self.server).finish_non_exhaustive()
    }
}

/// A fresh session key.
pub fn fresh_key(rng: &mut impl Random) -> Option<SessionKey> {
    SessionKey::parse(&b64::encode(&random::bytes::<KEY_BYTES>(rng))).ok()
}

/// A session file that this process, a server, holds.
#[derive(Debug)]
pub struct SessionFile {
    path: PathBuf,
    record: SessionFileRecord,
}

impl SessionFile {
    /// Takes a session file for this process, or finds its existing one. `key` is used only for a new session file,
    /// because a session file left by another server keeps its key. The first server that a worker starts
    /// gets the worker's key.
    ///
    /// Returns `None` if sessions cannot be recorded here, because process ancestry is unavailable
    /// or no folder is private.
    #[must_use]
    pub fn create(place: &Place, mut options: SessionFileOptions) -> Option<Self> {
        let ancestry = ProcessAncestry::current()?;
        let host = ancestry.agents_host()?;
        caller::record_host(host);
        let hooks = Harness::parse(options.agent.as_str()).map(|harness| &harness.row().hooks);
        options.is_script |= hooks.is_some_and(|hooks| (hooks.is_script)(host));
        let conversation_variable = hooks.and_then(|hooks| hooks.conversation_variable);
        let was_just_cleared = hooks.is_some_and(|hooks| (hooks.was_just_cleared)());
        if conversation_variable.is_some() {
            let wait_limit = if was_just_cleared { EXPECTED_END } else { POSSIBLE_END };
            wait_for_replaced_server(&of_host(place, host), ancestry.me, wait_limit);
        }

        let new_key = options.key.clone();
        let session_file = Self::create_in(&folder::state_dir(place)?, place, &ancestry, options)?;
        // Bind the session file now, because a hook cannot choose between two that have had no prompt.
        let hook_state_path = session_file.to_loaded().shown;
        if let Some(id) = conversation_variable.and_then(|name| std::env::var(name).ok())
            && read_unlocked(&hook_state_path).conversation.is_none()
        {
            // The daemon sees no gap between two servers while the old one's waiter is connected.
            let has_old_key = *session_file.key() != new_key && !session_file.is_worker();
            let was_cleared = was_just_cleared && has_old_key;
            conversations::bind_conversation(&hook_state_path, Some(&id), was_cleared);
        }
        Some(session_file)
    }

    fn create_in(
        folder: &Path,
        place: &Place,
        family: &ProcessAncestry,
        options: SessionFileOptions,
    ) -> Option<Self> {
        let host = family.agents_host()?;
        if !folder::prepare(folder) {
            return None;
        }
        let _lock = lock(folder)?;
        let name_prefix = file_name_prefix(place)?;
        remove_stale_files(folder, &name_prefix);

        let SessionFileOptions { key, agent, name, ticket_file, cwd, channels, is_script } =
            options;
        // A path that is not UTF-8 cannot be stored.
        let cwd = cwd.map(|cwd| PathBuf::from(&*cwd.to_string_lossy()));
        let server = family.me;
        let tier = SessionTier::Pull;
        let mut record = SessionFileRecord {
            key,
            server,
            agent,
            name,
            tier,
            ticket_file,
            cwd,
            channels,
            beside: None,
            is_worker: false,
            has_scp_rules: false,
            is_script,
        };

        let candidate_paths =
            || (1..=MAX_SESSION_FILES).map(|number| path_of(folder, &name_prefix, host, number));
        let read_primary_record =
            |path: PathBuf| Some((read(&path).filter(|record| record.beside.is_none())?, path));
        let own_file = candidate_paths()
            .filter_map(read_primary_record)
            .find(|(found, _)| found.server == server);
        // A server that replaces a dead one with the same name, kind and folder continues that
        // server's session.
        let find_abandoned_file = || {
            candidate_paths().filter_map(read_primary_record).find(|(found, _)| {
                (&found.agent, &found.name, &found.cwd)
                    == (&record.agent, &record.name, &record.cwd)
                    && !found.server.is_running()
            })
        };

        let is_own = own_file.is_some();
        let path = match own_file.or_else(find_abandoned_file) {
            Some((found, path)) => {
                // The earlier server may have found out that an editor shows the conversation.
                record.is_script &= found.is_script;
                (record.key, record.name, record.is_worker) = if found.is_worker {
                    (found.key, found.name, true)
                } else {
                    (found.key, record.name, false)
                };
                path
            }
            None => {
                if let Some(worker) = worker::nearest_unjoined_worker(folder, place, family) {
                    record.key = worker.key;
                    record.name = worker.name;
                    record.is_worker = true;
                    record.ticket_file = None;
                }
                candidate_paths().find(|path| is_path_available(path))?
            }
        };

        if !is_own {
            // Discard the previous server's hook state, which belongs to another conversation.
            let _ = std::fs::remove_file(path.with_extension("shown"));
        }
        record.write(&path).ok_or_log("write the session file")?;
        Some(Self { path, record })
    }

    /// The session's key.
    #[must_use]
    pub fn key(&self) -> &SessionKey {
        &self.record.key
    }

    /// Returns the session's folder, which a hook may have changed.
    #[must_use]
    pub fn folder(&self) -> Option<PathBuf> {
        read(&self.path)?.cwd
    }

    /// Whether the session is a headless run's. That can turn out to be an editor.
    #[must_use]
    pub fn is_script(&self) -> bool {
        read(&self.path).map_or(self.record.is_script, |record| record.is_script)
    }

    /// Whether the session's hooks have found that mail can wake its agent.
    #[must_use]
    pub fn can_wake(&self) -> bool {
        read_unlocked(&self.to_loaded().shown).can_wake
    }

    /// Whether the session is a worker's.
    #[must_use]
    pub const fn is_worker(&self) -> bool {
        self.record.is_worker
    }

    /// Returns the session file as a hook would find it.
    #[must_use]
    pub fn to_loaded(&self) -> LoadedSessionFile {
        LoadedSessionFile { record: self.record.clone(), shown: self.path.with_extension("shown") }
    }

    /// Returns the name of the worker whose session this server has joined.
    #[must_use]
    pub fn worker_name(&self) -> Option<SessionName> {
        self.record.is_worker.then(|| self.record.name.clone())
    }

    /// Returns whether the agent is busy or idle, as its hooks last saw it.
    #[must_use]
    pub fn state(&self) -> SessionState {
        let is_busy = self.record.is_worker
            || read_unlocked(&self.path.with_extension("shown")).turn.is_running();
        if is_busy { SessionState::Busy } else { SessionState::Idle }
    }

    /// Records how the session receives messages from now on.
    pub fn set_tier(&mut self, tier: SessionTier) {
        if self.record.tier != tier {
            self.record.tier = tier;
            self.record.is_script = self.is_script();
            // On failure, a hook registers the old tier once, and the server's next call corrects
            // it.
            self.record.write(&self.path).ok_or_log("write the session file");
        }
    }
}

/// Waits until one of a host's other servers has ended, so that its address passes to this one.
fn wait_for_replaced_server(files: &[LoadedSessionFile], own: ProcessIdentity, limit: Duration) {
    let servers: Vec<_> = files.iter().map(|file| file.record.server).collect();
    if !servers.is_empty() && !servers.contains(&own) {
        group::wait_until(limit, || !servers.iter().all(ProcessIdentity::is_running));
    }
}

/// A server's request for a session file.
#[derive(Clone)]
pub struct SessionFileOptions {
    /// The key to use if the session file is new.
    pub key: SessionKey,
    /// The client kind that the session registers as.
    pub agent: ClientKind,
    /// The requested session name.
    pub name: SessionName,
    /// The file that contains the session ticket issued by a supervising host.
    pub ticket_file: Option<PathBuf>,
    /// The server's working directory.
    pub cwd: Option<PathBuf>,
    /// The channels that the agent was given.
    pub channels: Vec<ChannelName>,
    /// Whether the session is a headless run's, even if the harness's process does not show that.
    pub is_script: bool,
}

/// A session file as a hook finds it.
#[derive(Clone, Debug)]
pub struct LoadedSessionFile {
    /// The record that the session file's server wrote.
    pub record: SessionFileRecord,
    /// The file in which this session's hooks keep their state.
    pub shown: PathBuf,
}

impl LoadedSessionFile {
    /// Reads the session file that a `.seat` or `.shown` file belongs to, if its server is running.
    pub(crate) fn read_at(path: &Path) -> Option<Self> {
        let record =
            read(&path.with_extension("seat")).filter(|record| record.server.is_running())?;
        Some(Self { record, shown: path.with_extension("shown") })
    }

    /// Changes the session's folder.
    pub(crate) fn move_to(&mut self, folder: PathBuf) -> std::io::Result<()> {
        self.record.cwd = Some(folder);
        self.record.write(&self.shown.with_extension("seat"))
    }

    /// Records whether the session is a headless run's.
    pub(crate) fn set_script(&mut self, is_script: bool) {
        if std::mem::replace(&mut self.record.is_script, is_script) != is_script {
            let path = self.shown.with_extension("seat");
            self.record.write(&path).ok_or_log("write the session file");
        }
    }

    /// Whether the session file is this conversation's.
    pub(crate) fn is_for_conversation(&self, conversation: &str) -> bool {
        read_unlocked(&self.shown).conversation.as_deref() == Some(conversation)
    }

    /// Whether this session file is held by a worker's keeper process itself, and not by a server that
    /// descends from it.
    pub(crate) fn is_held_by_keeper(&self) -> bool {
        self.record.is_worker && self.host() == Some(self.record.server)
    }

    /// The process that runs the agent.
    pub(crate) fn host(&self) -> Option<ProcessIdentity> {
        parse_name(self.shown.with_extension("seat").file_name()?.to_str()?).map(|name| name.host)
    }
}

/// Returns the session files with a running server that belong to the host that started this process.
#[must_use]
pub fn of_this_host(place: &Place) -> Vec<LoadedSessionFile> {
    let find_files =
        || Some(of_this_host_in(&folder::state_dir(place)?, place, &ProcessAncestry::current()?));
    find_files().unwrap_or_default()
}

/// Returns the session files with a running server that belong to `host`.
pub(crate) fn of_host(place: &Place, host: ProcessIdentity) -> Vec<LoadedSessionFile> {
    folder::state_dir(place).map_or_else(Vec::new, |folder| of_nearest_host(&folder, place, [host]))
}

fn of_this_host_in(
    folder: &Path,
    place: &Place,
    family: &ProcessAncestry,
) -> Vec<LoadedSessionFile> {
    // Check only the parent, and no earlier ancestor. An agent may start another harness in its
    // shell, and that harness has its own session or none.
    of_nearest_host(folder, place, family.parent_program())
}

/// Returns the session files of the first process in `hosts` that has a session file with a running server.
fn of_nearest_host(
    folder: &Path,
    place: &Place,
    hosts: impl IntoIterator<Item = ProcessIdentity>,
) -> Vec<LoadedSessionFile> {
    if !folder::is_usable(folder) {
        return Vec::new();
    }
    let Some(name_prefix) = file_name_prefix(place) else { return Vec::new() };
    let names = list_file_names(folder, &name_prefix);
    let files_of_host = |host: ProcessIdentity| -> Vec<LoadedSessionFile> {
        let host_file_names = names.iter().filter(|(of, _)| *of == host);
        host_file_names
            .filter_map(|(_, name)| LoadedSessionFile::read_at(&folder.join(name)))
            .collect()
    };
    let mut files_per_host = hosts.into_iter().map(files_of_host);
    files_per_host.find(|session_files| !session_files.is_empty()).unwrap_or_default()
}

/// Returns the sessions of the agents in whose shell this process runs, at any depth. These are the
/// sessions of the nearest ancestor that has any, narrowed to one if the environment names its
/// conversation. The list is empty for a person's own program.
#[must_use]
pub fn of_ancestors(place: &Place, family: &ProcessAncestry) -> Vec<SessionFileRecord> {
    let conversation_ids = conversations_in_variables();
    folder::state_dir(place)
        .map_or_else(Vec::new, |folder| of_ancestors_in(&folder, place, family, &conversation_ids))
}

/// Lists the conversations that this process's variables name.
pub(crate) fn conversations_in_variables() -> Vec<String> {
    CONVERSATION.iter().filter_map(|name| std::env::var(name).ok()).collect()
}

/// Whether a host has a session file, even one whose server has ended.
pub(crate) fn has_any_of(place: &Place, host: ProcessIdentity) -> bool {
    all_file_names(place).is_some_and(|(_, names)| names.iter().any(|(of, _)| *of == host))
}

/// Returns the harness's id of the conversation that a session is in, if its hooks have reported one.
#[must_use]
pub fn conversation_of(place: &Place, key: &SessionKey) -> Option<String> {
    let session_file = all(place).into_iter().find(|file| file.record.key == *key)?;
    read_unlocked(&session_file.shown).conversation
}

/// Lists the session files of these conversations, whichever process runs them.
pub(crate) fn of_conversations(place: &Place, ids: &[String]) -> Vec<LoadedSessionFile> {
    if ids.is_empty() {
        return Vec::new();
    }
    all(place)
        .into_iter()
        .filter(|session_file| ids.iter().any(|id| session_file.is_for_conversation(id)))
        .collect()
}

/// Lists the session files whose servers are running.
pub(crate) fn all(place: &Place) -> Vec<LoadedSessionFile> {
    let Some((folder, names)) = all_file_names(place) else { return Vec::new() };
    names.iter().filter_map(|(_, name)| LoadedSessionFile::read_at(&folder.join(name))).collect()
}

fn all_file_names(place: &Place) -> Option<(PathBuf, Vec<(ProcessIdentity, String)>)> {
    let folder = folder::state_dir(place).filter(|folder| folder::is_usable(folder))?;
    let names = list_file_names(&folder, &file_name_prefix(place)?);
    Some((folder, names))
}

/// The variables in which OpenCode's plugin and Codex pass the conversation ID to a shell.
const CONVERSATION: [&str; 3] = ["MESSAGING_CONVERSATION", "CODEX_THREAD_ID", "CODEX_SESSION_ID"];

fn of_ancestors_in(
    folder: &Path,
    place: &Place,
    family: &ProcessAncestry,
    named: &[String],
) -> Vec<SessionFileRecord> {
    let hosts = family.ancestors.iter().map(|(host, _)| *host);
    let session_files = of_nearest_host(folder, place, hosts);
    let conversation_file = session_files
        .iter()
        .find(|session_file| named.iter().any(|id| session_file.is_for_conversation(id)));
    // If a worker's script starts a server itself, that server's session file has the same host as the
    // keeper's session file. Prefer the keeper's.
    match conversation_file
        .or_else(|| session_files.iter().find(|session_file| session_file.is_held_by_keeper()))
    {
        Some(session_file) => vec![session_file.record.clone()],
        None => session_files.into_iter().map(|found| found.record).collect(),
    }
}

fn read(path: &Path) -> Option<SessionFileRecord> {
    serde_json::from_str(&folder::read(path)?).ok_or_log("parse a session file")
}

/// Returns the prefix of session file names, which is specific to one daemon on one boot of one
/// computer.
fn file_name_prefix(place: &Place) -> Option<String> {
    let run_dir = std::path::absolute(place.folder()).ok()?;
    // Resolved from the parent, because the folder itself may not exist yet.
    let real_run_dir = || Some(files::real(run_dir.parent()?).ok()?.join(run_dir.file_name()?));
    short_hash(format!(
        "{} {}",
        ancestry::pid_scope()?,
        real_run_dir().as_ref().unwrap_or(&run_dir).display()
    ))
}

/// Returns a short hash that can be used in a file name.
pub(crate) fn short_hash(text: String) -> Option<String> {
    let hash = jcs::canonical(&Value::from(text)).ok()?.hash();
    hash.as_str().get(..16).map(ToOwned::to_owned)
}

/// The parts of a session file's name.
struct SessionFileName<'a> {
    scope: &'a str,
    host: ProcessIdentity,
    number: u32,
}

fn path_of(folder: &Path, scope: &str, host: ProcessIdentity, number: u32) -> PathBuf {
    folder.join(format!("{scope}.{}.{}.{number}.seat", host.pid, host.start))
}

/// Returns the file whose change makes a host ask for a form. It is removed with the host's session files.
pub(crate) fn form_trigger_path(place: &Place, host: ProcessIdentity) -> Option<PathBuf> {
    let folder = std::path::absolute(folder::state_dir(place)?).ok()?;
    Some(form_trigger_in(&folder, &file_name_prefix(place)?, host))
}

fn form_trigger_in(folder: &Path, scope: &str, host: ProcessIdentity) -> PathBuf {
    folder.join(format!("{scope}.{}.{}{}", host.pid, host.start, crate::form::TRIGGER_SUFFIX))
}

fn parse_name(name: &str) -> Option<SessionFileName<'_>> {
    let mut parts = name.strip_suffix(".seat")?.split('.');
    let scope = parts.next()?;
    let harness_process =
        ProcessIdentity { pid: parts.next()?.parse().ok()?, start: parts.next()?.parse().ok()? };
    let number = parts.next()?.parse().ok()?;
    parts.next().is_none().then_some(SessionFileName { scope, host: harness_process, number })
}

/// Lists a scope's session files in number order, each as its host and file name.
fn list_file_names(folder: &Path, scope: &str) -> Vec<(ProcessIdentity, String)> {
    let Some(entries) = std::fs::read_dir(folder).ok_or_log("list the session files") else {
        return Vec::new();
    };
    let files = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let parse_entry = |file: String| {
        let SessionFileName { host, number, .. } =
            parse_name(&file).filter(|name| name.scope == scope)?;
        Some((number, host, file))
    };
    let mut names: Vec<_> = files.filter_map(parse_entry).collect();
    names.sort();
    names.into_iter().map(|(_, host, file)| (host, file)).collect()
}

/// Whether a session file can be written here: there is no file, or its server is gone.
fn is_path_available(path: &Path) -> bool {
    match read(path) {
        Some(record) => !record.server.is_running(),
        // A file that is not ours is left alone.
        None => std::fs::symlink_metadata(path).is_err(),
    }
}

/// Removes the session files of hosts that have exited.
fn remove_stale_files(folder: &Path, scope: &str) {
    for (host, name) in list_file_names(folder, scope) {
        if !host.is_running() {
            remove(&folder.join(name));
            let _ = std::fs::remove_file(form_trigger_in(folder, scope, host));
        }
    }
}

fn remove(session_file: &Path) {
    // Ignore errors: a later server overwrites or removes any file that remains.
    let _ = std::fs::remove_file(session_file.with_extension("seat"));
    let _ = std::fs::remove_file(session_file.with_extension("shown"));
}

/// The lock under which session files are taken. It is held for a moment only.
fn lock(folder: &Path) -> Option<FileLockGuard> {
    for _ in 0..TRIES {
        if let Ok(locked) = FileLockGuard::take(folder::open(&folder.join("lock"), true)?) {
            return Some(locked);
        }
        std::thread::sleep(BETWEEN);
    }
    None
}
