//! The files in `harness/guards/`: one for each guarded conversation, and one for each session with hooks.
//! Spec: §11 "Guarded turns"
//!
//! A guard's file that cannot be read still guards.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use messaging_client::Place;
use messaging_ipc::latest::GuardedSender;
use messaging_ipc::scalars::SessionKey;
use messaging_runtime::files;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::folder;
use crate::session_file::short_hash;
use crate::workspace::GitCheckoutInfo;

/// How long a file stays after its last change.
const KEPT: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// A conversation's guard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConversationGuard {
    /// Whose mail the agent may read and answer.
    pub sender: GuardedSender,
    /// The git worktree whose tracked files it may read.
    pub(crate) worktree: Option<PathBuf>,
    /// The subagents that were already doing the person's work.
    pub(crate) exempt_subagents: Vec<String>,
}

impl ConversationGuard {
    pub(crate) fn new(
        sender: GuardedSender,
        folder: Option<&Path>,
        exempt_subagents: Vec<String>,
    ) -> Self {
        let checkout =
            folder.and_then(|folder| GitCheckoutInfo::containing(&files::real(folder).ok()?));
        Self { sender, worktree: checkout.map(|checkout| checkout.root), exempt_subagents }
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
}

/// The folder of a home's guards.
#[derive(Clone, Debug)]
pub(crate) struct GuardFiles(PathBuf);

impl GuardFiles {
    pub(crate) fn of(place: &Place) -> Option<Self> {
        Some(Self(folder::of(place)?.join("guards")))
    }

    /// Errors: the conversation has a guard, and its file is damaged.
    pub(crate) fn guard(&self, conversation: &str) -> io::Result<Option<ConversationGuard>> {
        read(&self.path(conversation, "guard")?)
    }

    pub(crate) fn start(&self, conversation: &str, guard: &ConversationGuard) -> io::Result<()> {
        self.write(&self.path(conversation, "guard")?, guard)
    }

    pub(crate) fn end(&self, conversation: &str) -> io::Result<()> {
        match fs::remove_file(self.path(conversation, "guard")?) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    pub(crate) fn session(&self, key: &SessionKey) -> io::Result<Option<HookedSession>> {
        read(&self.path(key.as_str(), "session")?)
    }

    pub(crate) fn record_session(
        &self,
        key: &SessionKey,
        session: &HookedSession,
    ) -> io::Result<()> {
        self.prune();
        self.write(&self.path(key.as_str(), "session")?, session)
    }

    fn path(&self, name: &str, extension: &str) -> io::Result<PathBuf> {
        let hash = short_hash(name.to_owned()).ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.0.join(hash).with_extension(extension))
    }

    fn write(&self, path: &Path, value: &impl Serialize) -> io::Result<()> {
        files::create_private_folders(&self.0)?;
        files::replace(path, &serde_json::to_vec(value)?)
    }

    /// Deletes the old files of sessions. A hook writes a running session's file again before each tool.
    fn prune(&self) {
        for entry in fs::read_dir(&self.0).into_iter().flatten().flatten() {
            let age = entry
                .metadata()
                .and_then(|found| found.modified())
                .ok()
                .and_then(|at| at.elapsed().ok());
            if age > Some(KEPT)
                && entry.path().extension().is_some_and(|ending| ending == "session")
            {
                // The next session tries again.
                let _ = fs::remove_file(entry.path());
            }
        }
    }
}

fn read<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    match path.symlink_metadata() {
        Err(error)
            if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) =>
        {
            Ok(None)
        }
        _ => {
            Ok(Some(serde_json::from_str(&folder::read(path).ok_or(io::ErrorKind::InvalidData)?)?))
        }
    }
}
