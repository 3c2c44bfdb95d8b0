//! Runs a command to its end and captures the result.

use std::fmt;
use std::io::Write as _;
use std::process::{Command, Output, Stdio};

use super::TestRunError;

/// A command's output and exit status.
pub struct CommandOutput {
    /// The text on standard output.
    pub stdout: String,
    /// The text on standard error.
    pub stderr: String,
    /// The exit status, or -1 if a signal ended the command.
    pub status: i32,
}

impl CommandOutput {
    /// Runs a command with `stdin` as its input.
    ///
    /// Errors: the command cannot be run, or its output is not UTF-8.
    pub fn run(command: &mut Command, stdin: &[u8]) -> Result<Self, TestRunError> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn()?;
        let mut input = child.stdin.take().ok_or("no pipe")?;
        let output = std::thread::scope(|scope| {
            // A command that needs no input may exit before the write.
            scope.spawn(move || {
                let _ = input.write_all(stdin);
            });
            child.wait_with_output()
        });
        Self::of(output?)
    }

    /// Decodes the output of a finished command.
    ///
    /// Errors: the output is not UTF-8.
    pub fn of(output: Output) -> Result<Self, TestRunError> {
        Ok(Self {
            stdout: String::from_utf8(output.stdout)?,
            stderr: String::from_utf8(output.stderr)?,
            status: output.status.code().unwrap_or(-1),
        })
    }
}

impl fmt::Debug for CommandOutput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "status {}\n{}[stderr]\n{}", self.status, self.stdout, self.stderr)
    }
}
