//! Starts the person's harness on work that was handed over.
//! Spec: §11 "Handoffs"
//!
//! The harness itself stores the text in a new conversation, and calls no model for that. A copy of the sender's own
//! transcript would bring along her tool results, instructions and permissions.

mod claude_code;
mod codex;

use std::io;
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::time::Duration;

use messaging_client::Place;
use messaging_harness::table::Harness;
use messaging_harness::version::HarnessVersion;
use messaging_worktree::{IncomingWork, Worktree, git};

use crate::worktree::{self, harness_command};

/// How long a harness may take to store a text, or to say whether it is signed in.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The files that instruct an agent. One that is not committed is usually its person's own.
const INSTRUCTIONS: [&str; 5] =
    ["AGENTS.md", "AGENTS.override.md", "CLAUDE.md", "GEMINI.md", "QWEN.md"];
/// The files that choose among the person's git filters, and the server of Git LFS.
const FILTER_FILES: [&str; 2] = [".gitattributes", ".lfsconfig"];

/// A harness that can store a text as the start of a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HandoffHarness(Harness);

/// A conversation that knows a handoff, in its worktree.
pub struct HandoffWindow {
    harness: Harness,
    conversation: String,
    worktree: Worktree,
}

impl HandoffHarness {
    /// Returns `None` if the installed version of a harness cannot store a text.
    pub async fn of(harness: Harness) -> Option<Self> {
        let can_store = match harness {
            Harness::ClaudeCode => {
                let path = git::path_without_checkouts();
                HarnessVersion::installed(harness, &path).await? >= claude_code::OLDEST
            }
            other => other == Harness::Codex,
        };
        can_store.then_some(Self(harness))
    }

    /// Asks the harness whether it can reach a model from the person's checkout.
    pub async fn is_signed_in(self, place: &Place, checkout: &Path) -> io::Result<bool> {
        let command = harness_command(place, self.0, checkout, None)?;
        match self.0 {
            Harness::Codex => within_time(codex::is_signed_in(command)).await,
            _ => within_time(claude_code::is_signed_in(command)).await,
        }
    }

    /// Stores a text in a new conversation. The harness reads the worktree's settings for that.
    pub async fn store(
        self,
        place: &Place,
        worktree: &Worktree,
        text: &str,
    ) -> io::Result<HandoffWindow> {
        let command = harness_command(place, self.0, worktree.path(), Some(worktree))?;
        let conversation = match self.0 {
            Harness::Codex => within_time(codex::store(command, worktree.path(), text)).await?,
            _ => within_time(claude_code::store(command, text)).await?,
        };
        Ok(HandoffWindow { harness: self.0, conversation, worktree: worktree.clone() })
    }
}

impl HandoffWindow {
    /// Returns the harness's id of its conversation.
    #[must_use]
    pub fn conversation(&self) -> &str {
        &self.conversation
    }

    /// Returns the words after the harness's name that open it.
    #[must_use]
    pub fn arguments(&self) -> [&str; 2] {
        let command = self.harness.row().worker.as_ref();
        [command.map_or("", |command| command.resume), &self.conversation]
    }

    /// Runs the harness on this terminal, with the person's usual permissions and more arguments.
    pub fn open(&self, place: &Place, extra: &[std::ffi::OsString]) -> io::Result<ExitStatus> {
        let Self { harness, worktree, .. } = self;
        let mut command = harness_command(place, *harness, worktree.path(), Some(worktree))?;
        let options = harness.row().worker.iter().flat_map(|command| command.window);
        command.args(self.arguments()).args(options).args(extra).status()
    }
}

/// Lists the paths whose changes a person should see before they continue somebody's work.
#[must_use]
pub fn reviewed_paths() -> Vec<String> {
    private_names().into_iter().chain(FILTER_FILES.map(str::to_owned)).collect()
}

/// Lists a project's files that hold one person's instructions and settings, unless they are committed.
#[must_use]
pub fn private_names() -> Vec<String> {
    let paths =
        Harness::EVERY.iter().flat_map(|harness| worktree::own_files(*harness, "".as_ref()));
    let names = paths.map(|path| path.to_string_lossy().replace('\\', "/"));
    names.chain(worktree::project_settings(None)).chain(INSTRUCTIONS.map(str::to_owned)).collect()
}

/// Creates the worktree for work that the person has agreed to. Returns it with notes on the files that it lacks.
pub fn create_worktree(
    work: IncomingWork,
    name: &messaging_core::ids::SessionName,
    harness: Option<Harness>,
) -> io::Result<(Worktree, Vec<String>)> {
    let planned = work.accept(name)?;
    let own_files = worktree::harness_files(&planned, harness);
    let (locked, notes) =
        planned.create(&own_files, &worktree::project_settings(None), &|| false)?;
    Ok((locked.worktree.clone(), notes))
}

async fn within_time<T>(step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = |_| io::Error::new(io::ErrorKind::TimedOut, "it did not answer within a minute");
    tokio::time::timeout(TIMEOUT, step).await.map_err(late)?
}

/// Starts a command with pipes. Dropping it ends the process.
fn spawn(command: Command, arguments: &[&str]) -> io::Result<tokio::process::Child> {
    use std::process::Stdio;
    tokio::process::Command::from(command)
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
}
