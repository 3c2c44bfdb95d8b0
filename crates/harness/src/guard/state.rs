//! The files in `harness/guards/`.
//! Spec: §11 "Guarded turns"
//!
//! | Extension | Exists for |
//! |---|---|
//! | `guard` | a conversation that is guarded now |
//! | `exposure` | a conversation that may hold private text which a guarded turn obtained |
//! | `turn` | the id of a turn, call or subagent that was guarded, and so stays guarded |
//! | `session` | a session with hooks, and the name of any session |
//! | `periods` | a session whose guarded turns have asked to run commands |
//! | `mark` | a fact about a conversation, a session or a server |
//! | `result` | a worker whose result is frozen |
//!
//! A guard's file that cannot be read still guards.

use std::cell::LazyCell;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};

use messaging_client::Place;
use messaging_core::ids::SessionName;
use messaging_ipc::exposure::Exposure;
use messaging_ipc::latest::GuardedSender;
use messaging_ipc::scalars::{Email, SessionKey};
use messaging_runtime::ancestry::ProcessIdentity;
use messaging_runtime::files;
use messaging_runtime::files::IoResultExt as _;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::outdated_server;
use crate::folder;
use crate::hook_state::read_unlocked;
use crate::session_file::{self, short_hash};
use crate::workspace::GitCheckoutInfo;

/// How long a file stays after its last change.
const KEPT: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// A conversation's guard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConversationGuard {
    /// Whose mail the agent may read and answer.
    pub sender: GuardedSender,
    /// The sender's verified address, only for display.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sender_email: Option<Email>,
    /// The git worktree whose tracked files it may read.
    pub(crate) worktree: Option<PathBuf>,
    /// The subagents that were already doing the person's work.
    pub(crate) exempt_subagents: Vec<String>,
    /// The harness's transcript.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) transcript: Option<PathBuf>,
    /// Its length when the guard began, or 0.
    #[serde(default)]
    pub(crate) transcript_start: u64,
    /// Whether a tool or a command started it by returning the sender's text, perhaps to a subagent.
    #[serde(default)]
    pub(crate) began_by_reading: bool,
    /// The harness's process in which a hook last started it.
    #[serde(default)]
    pub(crate) host: Option<ProcessIdentity>,
}

impl ConversationGuard {
    pub(crate) fn new(
        sender: GuardedSender,
        folder: Option<&Path>,
        exempt_subagents: Vec<String>,
    ) -> Self {
        let checkout =
            folder.and_then(|folder| GitCheckoutInfo::containing(&files::real(folder).ok()?));
        Self {
            sender,
            sender_email: None,
            worktree: checkout.map(|checkout| checkout.root),
            exempt_subagents,
            transcript: None,
            transcript_start: 0,
            began_by_reading: false,
            host: None,
        }
    }

    pub(crate) fn sender_name(&self) -> String {
        self.sender.name(self.sender_email.as_ref())
    }
}

/// What a session's hooks tell its tools and commands. Without it no guard can be enforced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct HookedSession {
    pub(crate) conversation: String,
    pub(crate) folder: Option<PathBuf>,
    /// Whether a person can send a new prompt, which ends a guard.
    pub(crate) has_window: bool,
    /// Whether its harness runs our hook before every call.
    #[serde(default)]
    pub(crate) checks_every_call: bool,
    /// Whether it is Claude Code, which follows a change of `disableAllHooks` in the middle of a turn.
    #[serde(default)]
    pub(crate) is_claude_code: bool,
}

/// The folder of a home's guards.
#[derive(Clone, Debug)]
pub(crate) struct GuardFiles(PathBuf);

impl GuardFiles {
    pub(crate) fn of(place: &Place) -> Option<Self> {
        Some(Self(folder::state_dir(place)?.join("guards")))
    }

    /// Errors: the conversation has a guard, and its file is damaged.
    pub(crate) fn read_guard(&self, conversation: &str) -> io::Result<Option<ConversationGuard>> {
        read(&self.path(conversation, "guard")?)
    }

    pub(crate) fn start_guard(
        &self,
        conversation: &str,
        guard: &ConversationGuard,
    ) -> io::Result<()> {
        write(&self.path(conversation, "guard")?, guard)
    }

    pub(crate) fn end_guard(&self, conversation: &str) -> io::Result<()> {
        remove(&self.path(conversation, "guard")?)
    }

    pub(crate) fn read_exposure(&self, conversation: &str) -> io::Result<Option<Exposure>> {
        read(&self.path(conversation, "exposure")?)
    }

    pub(crate) fn record_exposure(
        &self,
        conversation: &str,
        exposure: &Exposure,
    ) -> io::Result<()> {
        write(&self.path(conversation, "exposure")?, exposure)
    }

    /// Returns the guard under which a turn, call or subagent ran.
    pub(crate) fn guard_of_id(
        &self,
        conversation: &str,
        id: &str,
    ) -> io::Result<Option<ConversationGuard>> {
        read(&self.path_for_owner(conversation, id, "turn")?)
    }

    /// Keeps an id under its first guard for good.
    pub(crate) fn record_id(
        &self,
        conversation: &str,
        id: &str,
        guard: &ConversationGuard,
    ) -> io::Result<()> {
        let path = self.path_for_owner(conversation, id, "turn")?;
        if path.exists() { Ok(()) } else { write(&path, guard) }
    }

    pub(crate) fn forget_id(&self, conversation: &str, id: &str) -> io::Result<()> {
        remove(&self.path_for_owner(conversation, id, "turn")?)
    }

    pub(crate) fn has_mark(&self, owner: &str, name: &str) -> bool {
        self.path_for_owner(owner, name, "mark").is_ok_and(|path| path.exists())
    }

    pub(crate) fn set_mark(&self, owner: &str, name: &str) -> io::Result<()> {
        files::create_private_folders(&self.0).with_path("create", &self.0)?;
        let path = self.path_for_owner(owner, name, "mark")?;
        files::open_unfollowed(files::private().write(true).create(true), &path).map(drop)
    }

    /// Removes a mark, and returns whether it was set.
    pub(crate) fn take_mark(&self, owner: &str, name: &str) -> bool {
        self.path_for_owner(owner, name, "mark").and_then(fs::remove_file).is_ok()
    }

    pub(crate) fn read_session(&self, key: &SessionKey) -> io::Result<Option<HookedSession>> {
        read(&self.path(key.as_str(), "session")?)
    }

    pub(crate) fn record_session(
        &self,
        key: &SessionKey,
        session: &HookedSession,
    ) -> io::Result<()> {
        write(&self.path(key.as_str(), "session")?, session)
    }

    pub(crate) fn read_name(&self, key: &SessionKey) -> io::Result<Option<SessionName>> {
        read(&self.path(key.as_str(), "name.session")?)
    }

    pub(crate) fn record_name(&self, key: &SessionKey, name: &SessionName) -> io::Result<()> {
        write(&self.path(key.as_str(), "name.session")?, name)
    }

    pub(crate) fn named_at(&self, key: &SessionKey) -> Option<SystemTime> {
        self.path(key.as_str(), "name.session").ok()?.metadata().ok()?.modified().ok()
    }

    pub(super) fn path(&self, name: &str, extension: &str) -> io::Result<PathBuf> {
        let hash = short_hash(name.to_owned()).ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.0.join(hash).with_extension(extension))
    }

    fn path_for_owner(&self, owner: &str, name: &str, extension: &str) -> io::Result<PathBuf> {
        let hash = short_hash(name.to_owned()).ok_or(io::ErrorKind::InvalidInput)?;
        self.path(owner, &format!("{hash}.{extension}"))
    }

    /// Deletes the old files of whatever no longer runs. A conversation's guard and exposure stay, because it can be resumed.
    pub(super) fn prune(&self, place: &Place) {
        let running_prefixes = LazyCell::new(|| running_file_prefixes(place));
        for entry in fs::read_dir(&self.0).into_iter().flatten().flatten() {
            let name = entry.file_name().into_string().unwrap_or_default();
            let modified_at = entry.metadata().and_then(|found| found.modified());
            let is_old = modified_at.is_ok_and(|at| at.elapsed().is_ok_and(|age| age > KEPT));
            let may_expire = [".mark", ".periods", ".result", ".session", ".turn"]
                .iter()
                .any(|end| name.ends_with(end));

            if is_old && may_expire && !running_prefixes.iter().any(|owner| name.starts_with(owner))
            {
                // The next server tries again.
                let _ = fs::remove_file(entry.path());
            }
        }
    }
}

/// Whether a conversation of the harness that started this process is guarded, or may be.
pub(crate) fn is_host_guarded(place: &Place) -> bool {
    let Some(files) = GuardFiles::of(place) else { return false };
    let sessions = session_file::of_this_host(place)
        .into_iter()
        .chain(session_file::worker::find_hook_worker(place));
    sessions
        .filter_map(|file| read_unlocked(&file.shown).conversation)
        .any(|conversation| !matches!(files.read_guard(&conversation), Ok(None)))
}

/// Lists the starts of the file names of all running sessions, with their conversations and servers.
fn running_file_prefixes(place: &Place) -> Vec<String> {
    let mut names = Vec::new();
    for file in session_file::all(place) {
        names.push(file.record.key.as_str().to_owned());
        names.push(outdated_server::owner_name(file.record.server));
        names.extend(read_unlocked(&file.shown).conversation);
    }
    names.into_iter().filter_map(short_hash).collect()
}

pub(super) fn write(path: &Path, value: &impl Serialize) -> io::Result<()> {
    path.parent().map_or(Ok(()), files::create_private_folders)?;
    files::replace(path, &serde_json::to_vec(value)?)
}

pub(super) fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

pub(super) fn read<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    match path.symlink_metadata() {
        Err(error)
            if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) =>
        {
            Ok(None)
        }
        _ => {
            // The cause is dropped, because the model gets one fixed denial for any unusable record.
            Ok(Some(serde_json::from_str(&folder::read(path).ok_or(io::ErrorKind::InvalidData)?)?))
        }
    }
}
