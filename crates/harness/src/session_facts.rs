//! Records what each session has really done, because its settings only say what it should do.
//! Spec: §11 "Guarded turns"
//!
//! Each fact is a mark among the guard's files, so hooks and the server need no lock.

use messaging_client::Place;
use messaging_core::ids::SessionName;
use messaging_ipc::scalars::SessionKey;
use messaging_runtime::log::diagnostics::LogFailure as _;

use crate::guard::state::GuardFiles;
use crate::session_file::{self, SessionFileRecord};
use crate::table::Harness;

/// Something that a session's hooks or its server have seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionFact {
    /// One of our hooks has run.
    HookRan,
    /// The hook before a tool has run.
    CallChecked,
    /// It has run since the last turn ended. A harness can switch its hooks off at any time.
    CallCheckedInTurn,
    /// The latest tool ran without that hook.
    CallUnchecked,
    /// A call ran although the guard had denied it.
    DenialIgnored,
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

/// The facts that end with a window. The others describe a server, which may outlive it.
const HOOK_FACTS: [SessionFact; 5] = [
    SessionFact::HookRan,
    SessionFact::CallChecked,
    SessionFact::CallCheckedInTurn,
    SessionFact::CallUnchecked,
    SessionFact::DenialIgnored,
];

/// What happens if a session is given a guarded request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GuardStatus {
    /// Its hooks run. If they stop checking calls, it is refused the text.
    Runs,
    /// It is closed, or no hook has run in it. It may get the text without a guard.
    Unknown,
    /// Its hooks do not stop calls, so it is refused the text.
    Broken,
}

/// The facts of one session.
#[derive(Clone, Debug)]
pub struct SessionFacts {
    files: Option<GuardFiles>,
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
        let files = if is_purged { None } else { GuardFiles::of(place) };
        Self { files, key: key.clone(), server_key: key.clone() }
    }

    /// Finds the running session that got this name last.
    #[must_use]
    pub fn of_agent(place: &Place, agent: &SessionName) -> Option<Self> {
        let files = GuardFiles::of(place)?;
        let sessions =
            session_file::all(place).into_iter().map(|file| Self::of(place, &file.record));
        sessions
            .filter(|facts| facts.name().as_ref() == Some(agent))
            .max_by_key(|facts| files.named_at(&facts.key))
    }

    /// Returns the name that the daemon last gave the session.
    #[must_use]
    pub fn name(&self) -> Option<SessionName> {
        self.files.as_ref()?.read_name(&self.key).ok()?
    }

    /// Records that name. After a failure, nothing is promised for the session.
    pub fn set_name(&self, name: &SessionName) {
        if let Some(files) = &self.files
            && self.name().as_ref() != Some(name)
        {
            files.record_name(&self.key, name).ok_or_log("record the agent's name");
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
        if !holds {
            files.take_mark(self.owner(fact), &mark);
        } else if !self.has(fact) {
            files.set_mark(self.owner(fact), &mark).ok_or_log("write a mark");
        }
    }

    /// Records that the model has called one of our tools.
    pub fn record_server_call(&self, harness: Harness) {
        if harness.row().hooks.checks_every_call && !self.has(SessionFact::CallCheckedInTurn) {
            self.set(SessionFact::CallUnchecked, true);
        }
    }

    /// Forgets what the hooks of a closed window did.
    pub(crate) fn clear_hook_facts(&self) {
        for fact in HOOK_FACTS {
            self.set(fact, false);
        }
    }

    /// Says what happens to a guarded request.
    #[must_use]
    pub fn guard_status(&self) -> GuardStatus {
        if !self.has(SessionFact::HookRan) {
            GuardStatus::Unknown
        } else if self.has(SessionFact::CallUnchecked) || self.has(SessionFact::DenialIgnored) {
            GuardStatus::Broken
        } else {
            GuardStatus::Runs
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
            (self.guard_status() != GuardStatus::Runs, "the guard is not known to run"),
            (self.has(SessionFact::ShellPrints), "the hooks' shell prints text"),
            (
                !self.has(SessionFact::McpHasForms),
                "it speaks an MCP revision before 2026-07-28, as in an old version, after a slow start or with MCP_PROTOCOL_NEGOTIATION=legacy",
            ),
            (!self.has(SessionFact::FitsForm), "its terminal has fewer than 76 columns or 24 rows"),
        ];
        obstacles.into_iter().find_map(|(applies, words)| applies.then_some(words))
    }

    fn owner(&self, fact: SessionFact) -> &str {
        if HOOK_FACTS.contains(&fact) { self.key.as_str() } else { self.server_key.as_str() }
    }
}
