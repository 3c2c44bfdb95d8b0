//! Command output: the result on standard output, or the error and a next step on standard error.

use std::fmt::Write as _;
use std::io::Write as _;
use std::process::ExitCode;

/// The error of a failed command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RelayCommandError {
    /// The exit status: 1 for a failure, 2 for a usage or configuration error.
    pub(crate) status: u8,
    /// What happened, in one sentence without a full stop.
    pub(crate) what: String,
    /// One next step for the user.
    pub(crate) next: String,
    /// Text to print on standard output despite the error. `--json` always prints its result there.
    pub(crate) answer: String,
}

impl RelayCommandError {
    /// Creates an error for an operation that was tried and failed.
    pub(crate) fn failed(what: impl Into<String>, next: impl Into<String>) -> Self {
        Self { status: 1, what: what.into(), next: next.into(), answer: String::new() }
    }

    /// Creates a usage or configuration error.
    pub(crate) fn usage(what: impl Into<String>, next: impl Into<String>) -> Self {
        Self { status: 2, ..Self::failed(what, next) }
    }
}

/// Prints the outcome and returns the exit status.
pub(super) fn print_outcome(outcome: Result<String, RelayCommandError>) -> ExitCode {
    // Ignore write errors: a reader that closed the pipe wants no more output.
    match outcome {
        Ok(answer) => {
            let _ = std::io::stdout().write_all(answer.as_bytes());
            ExitCode::SUCCESS
        }
        Err(RelayCommandError { status, what, next, answer }) => {
            let _ = std::io::stdout().write_all(answer.as_bytes());
            let _ = writeln!(std::io::stderr(), "messaging-relay: {what}\nNext: {next}");
            ExitCode::from(status)
        }
    }
}

/// Formats rows as a table with aligned columns.
pub(super) fn table<const N: usize>(rows: &[[String; N]]) -> String {
    let mut widths = [0; N];
    for row in rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = (*width).max(cell.chars().count());
        }
    }
    let mut text = String::new();
    for row in rows {
        let mut line = String::new();
        for (width, cell) in widths.iter().zip(row) {
            let _ = write!(line, "{cell:width$}  ");
        }
        text += line.trim_end();
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_and_lines_end_with_their_text() {
        let rows = [["a".to_owned(), "b".to_owned()], ["long".to_owned(), String::new()]];
        assert_eq!(table(&rows), "a     b\nlong\n");
    }
}
