//! Runs a program in a clean environment and captures the result.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use messaging_client::testing::{FakeDaemon, private_home};
use messaging_testkit::programs::{CommandOutput, TestChildProcess};
use serde_json::Value;

/// The executable `messaging`.
pub(crate) fn messaging() -> PathBuf {
    PathBuf::from(env!("CARGO_BIN_EXE_messaging"))
}

/// Builds a command that inherits no settings from the user running the tests.
pub(crate) fn clean(program: &Path) -> Command {
    let mut command = Command::new(program);
    // Otherwise `doctor` would find the harnesses of the real user, and their settings.
    command.env_clear().env("PATH", "/usr/bin:/bin:/usr/sbin:/sbin");
    command.env("HOME", "/nonexistent").stdin(Stdio::null());
    // A plan would otherwise name the repository of these tests.
    command.envs(TestChildProcess::persons_variables()).current_dir("/");
    command
}

/// Reads the result of a command.
pub(crate) trait OutputExt {
    /// Formats the result for a snapshot, with a placeholder for the `home` path, which differs on
    /// each run.
    fn transcript(&self, home: &Path) -> String;

    /// Parses stdout, which must be JSON.
    fn json(&self) -> Value;
}

impl OutputExt for CommandOutput {
    fn transcript(&self, home: &Path) -> String {
        let mut text = self.stdout.clone();
        if !self.stderr.is_empty() {
            text += &format!("[stderr]\n{}", self.stderr);
        }
        text += &format!("[status {}]\n", self.status);
        text.replace(&home.display().to_string(), "HOME")
            .replace(env!("CARGO_PKG_VERSION"), "RELEASE")
    }

    fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|_| panic!("no JSON: {self:?}"))
    }
}

/// Runs `messaging` against a home, with bytes on standard input.
pub(crate) fn fed(home: &Path, stdin: &[u8], args: &[&str]) -> CommandOutput {
    CommandOutput::run(clean(&messaging()).arg("--home").arg(home).args(args), stdin).unwrap()
}

/// Runs `messaging` against a home.
pub(crate) fn on(home: &Path, args: &[&str]) -> CommandOutput {
    ran(clean(&messaging()).arg("--home").arg(home).args(args))
}

/// Runs `messaging` against a scripted daemon.
pub(crate) fn with(daemon: &FakeDaemon, args: &[&str]) -> CommandOutput {
    on(daemon.home(), args)
}

/// Runs `messaging` against a home without a daemon.
pub(crate) fn alone(args: &[&str]) -> (CommandOutput, tempfile::TempDir) {
    let home = private_home();
    (on(home.path(), args), home)
}

/// Runs any command as it is.
pub(crate) fn ran(command: &mut Command) -> CommandOutput {
    CommandOutput::of(command.output().unwrap()).unwrap()
}

/// Returns the parameters of each call of `method`, oldest first.
pub(crate) fn all_params(daemon: &FakeDaemon, method: &str) -> Vec<Value> {
    let calls = daemon.seen().into_iter().filter(|(name, _)| name == method);
    calls.map(|(_, params)| params).collect()
}

/// Returns the parameters of the last call of `method`, if there was one.
pub(crate) fn last(daemon: &FakeDaemon, method: &str) -> Option<Value> {
    all_params(daemon, method).pop()
}

/// Returns the parameters of the last call of `method`, which must have been made.
pub(crate) fn params(daemon: &FakeDaemon, method: &str) -> Value {
    last(daemon, method).unwrap_or_else(|| panic!("no {method}"))
}
