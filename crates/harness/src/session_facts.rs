//! Records what each session has really done, because its settings only say what it should do.
//! Spec: §11 "Requests in the window"
//!
//! Each fact is an empty file, so hooks and the server need no lock.

use std::cell::LazyCell;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use messaging_client::Place;
use messaging_core::ids::SessionName;
use messaging_ipc::scalars::SessionKey;
use messaging_runtime::files;
use messaging_runtime::log::diagnostics::LogFailure as _;

use crate::folder;
use crate::hook_state::read_unlocked;
use crate::session_file::{self, SessionFileRecord, short_hash};

/// How long a file stays after its last change.
const KEPT: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// Something that a session's hooks or its server have seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionFact {
    /// One of our hooks has run.
    HookRan,
    /// The hooks' shell prints text before their output, so the harness reads no JSON from them.
    ShellPrints,
    /// That text starts like JSON, so the harness drops a hook's plain text too.
    ShellPrintsBracket,
    /// Another process stands between the harness and its hooks, so they cannot confirm a form's answer.
    HooksWrapped,
    /// A waiter has offered to show lines in the idle window.
    WaiterShowsLines,
    /// A prompt that should only have shown a line has started a turn.
    LineStartedTurn,
    /// The harness has used a revision of MCP in which a call can return a form.
    McpHasForms,
    /// The harness's own terminal window has started the server.
    InTerminal,
    /// That terminal has room for a form.
    FitsForm,
}

/// The facts of one session.
#[derive(Clone, Debug)]
pub struct SessionFacts {
    files: Option<FactFiles>,
    key: SessionKey,
    /// The key of its server's first session.
    server_key: SessionKey,
}

impl SessionFacts {
    /// Opens the facts of a session file's session.
    #[must_use]
    pub fn of(place: &Place, record: &SessionFileRecord) -> Self {
        Self {
            key: record.key.clone(),
            ..Self::of_key(place, record.beside.as_ref().unwrap_or(&record.key))
        }
    }

    /// Opens the facts of a server's first session, or only the hooks' facts of any other.
    #[must_use]
    pub fn of_key(place: &Place, key: &SessionKey) -> Self {
        // A window that outlives `uninstall --purge` must not start a new folder of facts.
        let is_purged = place.home_folder().is_some_and(messaging_runtime::files::is_gone);
        let files = if is_purged { None } else { FactFiles::of(place) };
        Self { files, key: key.clone(), server_key: key.clone() }
    }

    /// Finds the running session that got this name last.
    #[must_use]
    pub fn of_agent(place: &Place, agent: &SessionName) -> Option<Self> {
        let sessions =
            session_file::all(place).into_iter().map(|file| Self::of(place, &file.record));
        sessions
            .filter(|facts| facts.name().as_ref() == Some(agent))
            .max_by_key(|facts| facts.name_path()?.metadata().ok()?.modified().ok())
    }

    /// Returns the name that the daemon last gave the session.
    #[must_use]
    pub fn name(&self) -> Option<SessionName> {
        serde_json::from_str(&folder::read(&self.name_path()?)?).ok()
    }

    /// Records that name.
    pub fn set_name(&self, name: &SessionName) {
        if let Some(path) = self.name_path()
            && self.name().as_ref() != Some(name)
        {
            files::create_private_folders(files::folder_of(&path))
                .and_then(|()| files::replace(&path, &serde_json::to_vec(name)?))
                .ok_or_log("record the agent's name");
        }
    }

    /// Whether a fact holds.
    #[must_use]
    pub fn has(&self, fact: SessionFact) -> bool {
        self.files
            .as_ref()
            .is_some_and(|files| files.has_mark(self.owner(fact), &format!("{fact:?}")))
    }

    /// Records whether a fact holds. After a failure, its next sign tries again.
    pub fn set(&self, fact: SessionFact, holds: bool) {
        let Some(files) = &self.files else { return };
        let mark = format!("{fact:?}");
        if holds {
            files.set_mark(self.owner(fact), &mark);
        } else if let Some(path) = files.mark_path(self.owner(fact), &mark) {
            // It is usually missing.
            let _ = fs::remove_file(path);
        }
    }

    /// Says why a harness that has forms shows none in this window.
    #[must_use]
    pub fn form_obstacle(&self) -> Option<&'static str> {
        let obstacles = [
            (
                self.has(SessionFact::HooksWrapped),
                "its hooks run through another program, such as CLAUDE_CODE_SHELL_PREFIX, so a yes could not be verified",
            ),
            (!self.has(SessionFact::InTerminal), "it runs in an editor or through another program"),
            (!self.has(SessionFact::HookRan), "none of our hooks has run in it"),
            (self.has(SessionFact::ShellPrints), "the hooks' shell prints text"),
            (
                !self.has(SessionFact::McpHasForms),
                "it speaks an MCP revision before 2026-07-28, as in an old version, after a slow start or with MCP_PROTOCOL_NEGOTIATION=legacy",
            ),
            (!self.has(SessionFact::FitsForm), "its terminal has fewer than 76 columns or 24 rows"),
        ];
        obstacles.into_iter().find_map(|(applies, words)| applies.then_some(words))
    }

    /// Only `HookRan` ends with a window. The other facts describe a server, which may outlive it.
    fn owner(&self, fact: SessionFact) -> &str {
        if fact == SessionFact::HookRan { self.key.as_str() } else { self.server_key.as_str() }
    }

    fn name_path(&self) -> Option<PathBuf> {
        self.files.as_ref()?.path(self.key.as_str(), "name.session")
    }
}

/// The folder with the facts about sessions and conversations.
#[derive(Clone, Debug)]
pub(crate) struct FactFiles(PathBuf);

impl FactFiles {
    pub(crate) fn of(place: &Place) -> Option<Self> {
        // Released versions gave the folder this name, and their facts still hold.
        Some(Self(folder::state_dir(place)?.join("guards")))
    }

    pub(crate) fn has_mark(&self, owner: &str, name: &str) -> bool {
        self.mark_path(owner, name).is_some_and(|path| path.exists())
    }

    pub(crate) fn set_mark(&self, owner: &str, name: &str) {
        if let Some(path) = self.mark_path(owner, name).filter(|path| !path.exists()) {
            files::create_private_folders(&self.0)
                .and_then(|()| {
                    files::open_unfollowed(files::private().write(true).create(true), &path)
                })
                .ok_or_log("write a mark");
        }
    }

    pub(crate) fn path(&self, owner: &str, extension: &str) -> Option<PathBuf> {
        Some(self.0.join(short_hash(owner.to_owned())?).with_extension(extension))
    }

    fn mark_path(&self, owner: &str, name: &str) -> Option<PathBuf> {
        self.path(owner, &format!("{}.mark", short_hash(name.to_owned())?))
    }
}

/// Deletes the old facts of the sessions and conversations that no longer run.
pub fn remove_old(place: &Place) {
    let Some(FactFiles(folder)) = FactFiles::of(place) else { return };
    let running_owners = LazyCell::new(|| running_owner_hashes(place));
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let name = entry.file_name().into_string().unwrap_or_default();
        let modified_at = entry.metadata().and_then(|found| found.modified());
        let is_old = modified_at.is_ok_and(|at| at.elapsed().is_ok_and(|age| age > KEPT));
        let may_expire = [".mark", ".session"].iter().any(|end| name.ends_with(end));

        if is_old && may_expire && !running_owners.iter().any(|owner| name.starts_with(owner)) {
            // The next server tries again.
            let _ = fs::remove_file(entry.path());
        }
    }
}

fn running_owner_hashes(place: &Place) -> Vec<String> {
    let mut owners = Vec::new();
    for file in session_file::all(place) {
        owners.push(file.record.key.as_str().to_owned());
        owners.extend(read_unlocked(&file.shown).conversation);
    }
    owners.into_iter().filter_map(short_hash).collect()
}
