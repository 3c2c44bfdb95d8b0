//! Prints the shell's completion script, and answers its requests.
//! Spec: §11
//!
//! The script calls this program again with a variable set. [`complete`](crate::help::complete) finds the candidates.

use std::ffi::OsString;
use std::io::Write as _;

use clap_complete::env::{CompleteEnv, Shells};

/// The variable that the shell's script sets to request completions.
const VARIABLE: &str = "MESSAGING_COMPLETE";

/// Answers the shell's completion request. Returns false if this is a normal command instead.
pub(crate) fn handle_request(args: &[OsString], build_command: fn() -> clap::Command) -> bool {
    let folder = std::env::current_dir().ok();
    CompleteEnv::with_factory(build_command)
        .var(VARIABLE)
        .bin("messaging")
        .try_complete(args.iter().cloned(), folder.as_deref())
        .unwrap_or(false)
}

/// Returns the completion script for a shell, or `None` for an unknown shell.
pub(crate) fn script(shell: &str) -> Option<Vec<u8>> {
    let mut script = Vec::new();
    let shells = Shells::builtins();
    let completer = shells.completer(shell)?;
    completer
        .write_registration(VARIABLE, "messaging", "messaging", "messaging", &mut script)
        .ok()?;
    script.flush().ok()?;
    Some(script)
}
