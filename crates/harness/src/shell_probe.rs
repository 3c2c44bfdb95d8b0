//! Finds out whether a start-up file, such as `~/.zshenv`, prints text into the output of a harness's hooks.
//! Spec: §11 "Clients"
//!
//! A hook cannot see what its shell has printed before it. So the server runs an empty command in that shell.
//! The harness ignores the JSON after such text, which would lose the mail in it, or our question about a file.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use messaging_runtime::ancestry::ProcessAncestry;
use messaging_runtime::command::CommandInvocation;

use crate::provider::{Variables, own_variables};
use crate::session_facts::{SessionFact, SessionFacts};
use crate::table::Harness;
use crate::table::claude_code::SHELL_PREFIX;

const TIME_LIMIT: Duration = Duration::from_secs(10);

/// The shell in which this server's harness runs hooks.
pub struct HookShellProbe {
    command: [String; 3],
    variables: Variables,
    /// When each start-up file had last changed, at the last run.
    file_times: Option<Vec<Option<SystemTime>>>,
}

impl HookShellProbe {
    /// Returns `None` if no start-up file can disturb this harness's hooks.
    #[must_use]
    pub fn of(harness: Harness) -> Option<Self> {
        if !cfg!(unix) {
            return None;
        }

        let host = ProcessAncestry::current()?.parent_program()?;
        let variables = host.variables().into_iter().chain(own_variables()).collect();
        let command = (harness.row().hooks.empty_hook)(&variables)?;
        Some(Self { command, variables, file_times: None })
    }

    /// Runs the shell at first, and again whenever a start-up file has changed.
    pub async fn update(&mut self, facts: &SessionFacts) {
        let times =
            Some(self.startup_files().map(|path| path.metadata().ok()?.modified().ok()).collect());
        if self.file_times == times {
            return;
        }
        self.file_times = times;

        let variables: Vec<_> =
            self.variables.iter().map(|(name, value)| (name.into(), value.into())).collect();
        let invocation = CommandInvocation {
            argv: &self.command,
            variables: &variables,
            folder: Path::new("."),
            input: "",
            time: TIME_LIMIT,
            output_bytes: 4_096,
            drains: true,
        };
        // A shell that cannot run this runs no hook either, which the other facts show.
        let output = invocation.run().await.unwrap_or_default();

        let first = output.trim_ascii().first();
        facts.set(SessionFact::ShellPrintsBracket, matches!(first, Some(b'[' | b'{')));
        facts.set(SessionFact::ShellPrints, first.is_some());
    }

    fn startup_files(&self) -> impl Iterator<Item = PathBuf> {
        let path = |name: &str| self.variables.get(name).map(PathBuf::from);
        let zshenv = path("ZDOTDIR").or(path("HOME")).map(|folder| folder.join(".zshenv"));
        [zshenv, path("BASH_ENV"), path(SHELL_PREFIX)].into_iter().flatten()
    }
}

/// Returns the shell of this user's account. `SHELL` stands in where a directory service has the accounts, as on macOS.
pub(crate) fn login_shell(variables: &Variables) -> Option<String> {
    #[cfg(unix)]
    {
        let user = messaging_runtime::access::user_id().to_string();
        let accounts = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
        if let Some(account) = accounts.lines().find(|line| line.split(':').nth(2) == Some(&user)) {
            return account.rsplit(':').next().map(str::to_owned);
        }
    }
    variables.get("SHELL").cloned()
}
