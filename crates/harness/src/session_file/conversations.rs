//! Gives each conversation of a shared server a session file, and so an address, of its own.
//! Spec: §8.2 "Sessions", §11 "Clients"
//!
//! Codex and OpenCode run one server for all conversations in a folder. The first conversation
//! takes the server's own session file. Each additional one gets a new file, created by the hook or the
//! server, whichever sees the conversation first.

use std::path::Path;
use std::time::{Duration, Instant};

use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::log::diagnostics::LogFailure as _;

use super::{
    LoadedSessionFile, MAX_SESSION_FILES, SessionFile, SessionFileRecord, fresh_key,
    is_path_available, list_file_names, lock, parse_name, path_of, remove,
};
use crate::hook_state::{HookState, LockedHookState, read_unlocked};
use crate::input::Harness;
use crate::table::codex;

/// How long to wait for a hook that is still running for the session file's previous conversation.
const LOCK_TIMEOUT: Duration = Duration::from_millis(200);

impl SessionFile {
    /// Returns the session file of one of this server's conversations, creating it if needed.
    #[must_use]
    pub fn claim_for_conversation(&self, conversation: &str) -> Option<SessionFileRecord> {
        claim_session_file(&LoadedSessionFile::read_at(&self.path)?, conversation)
            .map(|found| found.record)
    }

    /// Returns the session files of this server's additional conversations.
    #[must_use]
    pub fn additional_sessions(&self) -> Vec<SessionFileRecord> {
        let session_files = LoadedSessionFile::read_at(&self.path)
            .and_then(|first| server_session_files(&first))
            .unwrap_or_default();
        session_files.into_iter().skip(1).map(|found| found.record).collect()
    }
}

impl LoadedSessionFile {
    /// Lists all session files of the same server.
    pub(crate) fn siblings(&self) -> Vec<Self> {
        server_session_files(self).unwrap_or_default()
    }
}

/// Returns all session files of the server whose own session file is `first`, starting with that one.
fn server_session_files(first: &LoadedSessionFile) -> Option<Vec<LoadedSessionFile>> {
    let path = first.shown.with_extension("seat");
    let folder = path.parent()?;
    let name = parse_name(path.file_name()?.to_str()?)?;
    let host_file_names =
        list_file_names(folder, name.scope).into_iter().filter(|(host, _)| *host == name.host);
    let mut session_files: Vec<LoadedSessionFile> = host_file_names
        .filter_map(|(_, file)| LoadedSessionFile::read_at(&folder.join(file)))
        .collect();
    session_files.retain(|session_file| session_file.record.server == first.record.server);
    session_files.sort_by_key(|session_file| session_file.record.beside.is_some());
    Some(session_files)
}

/// Returns a conversation's session file at the server whose own session file is `first`, creating it if needed.
pub(crate) fn claim_session_file(
    first: &LoadedSessionFile,
    conversation: &str,
) -> Option<LoadedSessionFile> {
    let _lock = lock(first.shown.parent()?)?;
    let mut session_files = server_session_files(first)?;
    let shown: Vec<HookState> =
        session_files.iter().map(|session_file| read_unlocked(&session_file.shown)).collect();
    let index_of_conversation =
        |wanted| shown.iter().position(|shown| shown.conversation.as_deref() == wanted);
    if let Some(at) = index_of_conversation(Some(conversation)) {
        return Some(session_files.swap_remove(at));
    }
    // If the only window has switched to this conversation, reuse its idle session file, so that it keeps
    // its address.
    let find_reusable_index = || {
        let idle_index = shown.iter().position(|shown| !shown.turn.is_running())?;
        has_one_window(first).then_some(idle_index)
    };
    // A supervising host's ticket is valid for only one session, so always use the first session file.
    let ticket_session_index = first.record.ticket_file.as_ref().map(|_| 0);
    let session_file =
        match index_of_conversation(None).or(ticket_session_index).or_else(find_reusable_index) {
            Some(at) => session_files.swap_remove(at),
            None => add_session_file(first)?,
        };
    bind_conversation(&session_file.shown, Some(conversation), false)?;
    Some(session_file)
}

fn has_one_window(session_file: &LoadedSessionFile) -> bool {
    // A worker has no window, though the person may have one in the same folder.
    let is_codex = session_file.record.agent.as_str() == Harness::Codex.name()
        && !session_file.record.is_worker;
    let host_and_cwd = session_file.host().zip(session_file.record.cwd.as_deref());
    is_codex
        && host_and_cwd.is_some_and(|(host, cwd)| codex::inspect::count_windows(host, cwd) == 1)
}

fn add_session_file(first: &LoadedSessionFile) -> Option<LoadedSessionFile> {
    let path = first.shown.with_extension("seat");
    let folder = path.parent()?;
    let name = parse_name(path.file_name()?.to_str()?)?;
    let mut paths =
        (1..=MAX_SESSION_FILES).map(|number| path_of(folder, name.scope, name.host, number));
    let path = paths.find(|path| is_path_available(path))?;
    let sibling_key = Some(first.record.key.clone());
    let key = fresh_key(&mut SystemRandom)?;
    let record =
        SessionFileRecord { key, beside: sibling_key, is_worker: false, ..first.record.clone() };
    record.write(&path).ok_or_log("write the session file")?;
    Some(LoadedSessionFile { record, shown: path.with_extension("shown") })
}

/// Starts a hook state afresh. `was_cleared` reports an earlier conversation that the state no longer names.
pub(super) fn bind_conversation(
    shown: &Path,
    conversation: Option<&str>,
    was_cleared: bool,
) -> Option<()> {
    let mut locked_state = LockedHookState::open_by(shown, Instant::now() + LOCK_TIMEOUT)?;
    let replaces_another = conversation.is_some() && locked_state.shown.conversation.is_some();
    locked_state.shown = HookState {
        conversation: conversation.map(str::to_owned),
        was_cleared: was_cleared || replaces_another,
        ..HookState::default()
    };
    locked_state.save().ok_or_log("save the hook's state")
}

/// Frees the session file of a closed conversation. The server's own session file is kept for the next
/// conversation.
pub(crate) fn release(session_file: &LoadedSessionFile) {
    match session_file.record.beside {
        Some(_) => remove(&session_file.shown),
        // If this fails, the next conversation gets a further session file.
        None => drop(bind_conversation(&session_file.shown, None, false)),
    }
}
