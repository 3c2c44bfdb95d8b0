//! The terminal, through termios.
//! Spec: §11

use std::fs::File;
use std::io::stdin;
use std::os::fd::AsFd;

use rustix::fs::FileType;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};

use crate::table::{ProcessTable as _, SystemProcessTable};

/// The file from which the controlling terminal is read.
const KEYBOARD: &str = "/dev/tty";
/// Whether pasted text can be distinguished from typed keys.
pub const MARKS_PASTES: bool = true;

/// Returns the columns and rows of a terminal. `None` for a pipe, or if the terminal reports no
/// size.
pub fn size(stream: &impl AsFd) -> Option<(usize, usize)> {
    let size = tcgetwinsize(stream).ok()?;
    (size.ws_col > 0).then_some((size.ws_col.into(), size.ws_row.into()))
}

/// Enables escape sequences on standard output's terminal. Returns whether they are supported.
#[must_use]
pub fn enable_escapes() -> bool {
    true
}

/// Whether input is waiting on standard input. Never blocks.
#[must_use]
pub fn has_input() -> bool {
    rustix::io::ioctl_fionread(stdin()).is_ok_and(|bytes| bytes > 0)
}

/// Whether standard input is a pipe.
#[must_use]
pub fn reads_pipe() -> bool {
    rustix::fs::fstat(stdin())
        .is_ok_and(|file| FileType::from_raw_mode(file.st_mode) == FileType::Fifo)
}

/// Whether a shell has started this process as a part of the foreground job of standard output's terminal.
///
/// That is so for each command of a typed pipeline. A script's commands share their parent's process group instead.
#[must_use]
pub fn is_foreground_command() -> bool {
    let Ok(foreground) = rustix::termios::tcgetpgrp(std::io::stdout()) else { return false };
    if foreground == rustix::process::getpid() {
        return true;
    }

    // A parent in another session has only adopted a script's command.
    let Some(own) = SystemProcessTable.own_entry() else { return false };
    own.group == foreground.as_raw_nonzero().get().unsigned_abs()
        && SystemProcessTable
            .entry(own.parent)
            .is_some_and(|parent| parent.group != own.group && parent.session == own.session)
}

/// Opens the terminal that this process can read from, also if its standard input is a pipe. A background job has
/// none, because a read would stop it.
#[must_use]
pub fn open_keyboard() -> Option<File> {
    let keyboard = if rustix::termios::isatty(stdin()) {
        stdin().as_fd().try_clone_to_owned().ok()?.into()
    } else {
        File::open(KEYBOARD).ok()?
    };
    let is_background = rustix::termios::tcgetpgrp(&keyboard)
        .is_ok_and(|foreground| foreground != rustix::process::getpgrp());
    (!is_background).then_some(keyboard)
}

/// Drops the keys that were typed at a terminal and have not been read.
pub fn discard_typed(terminal: &impl AsFd) {
    // It fails only for a stream that is no terminal.
    let _ = rustix::termios::tcflush(terminal, rustix::termios::QueueSelector::IFlush);
}

/// A guard that keeps the terminal's echo off until it is dropped.
#[derive(Debug)]
pub struct EchoOffGuard(Termios);

impl EchoOffGuard {
    /// Turns echo off. Returns `None` if standard input is not a terminal.
    #[must_use]
    pub fn begin() -> Option<Self> {
        let original_mode = tcgetattr(stdin()).ok()?;
        let mut no_echo_mode = original_mode.clone();
        no_echo_mode.local_modes.remove(LocalModes::ECHO);
        tcsetattr(stdin(), OptionalActions::Flush, &no_echo_mode).ok().map(|()| Self(original_mode))
    }
}

impl Drop for EchoOffGuard {
    fn drop(&mut self) {
        let _ = tcsetattr(stdin(), OptionalActions::Flush, &self.0);
    }
}
