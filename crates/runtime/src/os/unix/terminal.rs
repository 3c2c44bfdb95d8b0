//! The terminal, through termios.
//! Spec: §11

use std::io::stdin;
use std::os::fd::AsFd;

use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};

/// The file from which the controlling terminal is read.
pub const KEYBOARD: &str = "/dev/tty";
/// Whether a paste can be told from keys.
pub const MARKS_PASTES: bool = true;

/// Returns the columns and rows of a terminal; `None` for a pipe, and for a terminal that does not say.
pub fn size(stream: &impl AsFd) -> Option<(usize, usize)> {
    let size = tcgetwinsize(stream).ok()?;
    (size.ws_col > 0).then_some((size.ws_col.into(), size.ws_row.into()))
}

/// Makes the terminal on standard output read escape sequences. Returns whether it does.
#[must_use]
pub fn enable_escapes() -> bool {
    true
}

/// Whether bytes wait on standard input. Never blocks.
#[must_use]
pub fn has_input() -> bool {
    rustix::io::ioctl_fionread(stdin()).is_ok_and(|bytes| bytes > 0)
}

/// Turns the terminal's echo off until it is dropped.
#[derive(Debug)]
pub struct Quiet(Termios);

impl Quiet {
    /// Begins. `None` if standard input is no terminal.
    #[must_use]
    pub fn begin() -> Option<Self> {
        let before = tcgetattr(stdin()).ok()?;
        let mut quiet = before.clone();
        quiet.local_modes.remove(LocalModes::ECHO);
        tcsetattr(stdin(), OptionalActions::Flush, &quiet).ok().map(|()| Self(before))
    }
}

impl Drop for Quiet {
    fn drop(&mut self) {
        let _ = tcsetattr(stdin(), OptionalActions::Flush, &self.0);
    }
}
