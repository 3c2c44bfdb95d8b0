//! The console.
//! Spec: §11

use std::io::{Seek as _, stdin, stdout};
use std::os::windows::io::AsHandle;

use winapi_util::console::{mode, screen_buffer_info, set_mode};

/// The file from which the console is read.
const KEYBOARD: &str = "CONIN$";
/// Whether pasted text can be distinguished from typed keys. The console reports a paste as keys.
pub const MARKS_PASTES: bool = false;
const ENABLE_ECHO_INPUT: u32 = 0x4;
const ENABLE_VIRTUAL_TERMINAL_PROCESSING: u32 = 0x4;

/// Opens the console, also if standard input is a pipe.
#[must_use]
pub fn open_keyboard() -> Option<std::fs::File> {
    std::fs::File::open(KEYBOARD).ok()
}

/// Returns the columns and rows of a console's window; `None` for a pipe.
pub fn size(stream: &impl AsHandle) -> Option<(usize, usize)> {
    let stream = std::fs::File::from(stream.as_handle().try_clone_to_owned().ok()?);
    let window = screen_buffer_info(stream).ok()?.window_rect();
    let span = |first: i16, last: i16| usize::try_from(last - first + 1).ok();
    span(window.left, window.right).zip(span(window.top, window.bottom))
}

/// Enables escape sequences on standard output's console. Returns whether they are supported.
#[must_use]
pub fn enable_escapes() -> bool {
    // A stream without a console mode is a terminal such as mintty.
    mode(stdout())
        .map_or(true, |now| set_mode(stdout(), now | ENABLE_VIRTUAL_TERMINAL_PROCESSING).is_ok())
}

/// Whether input is waiting on standard input. Never blocks.
#[must_use]
pub fn has_input() -> bool {
    let file_has_input = || {
        let mut file = super::program::input_file()?;
        Ok::<_, std::io::Error>(file.metadata()?.len() > file.stream_position()?)
    };
    let pipe_has_input =
        messaging_win32::file::pipe_bytes(stdin().as_handle()).map(|bytes| bytes > 0);
    pipe_has_input.or_else(|_| file_has_input()).unwrap_or(false)
}

/// Drops the keys that were typed at a console and have not been read.
pub fn discard_typed(terminal: &impl AsHandle) {
    // It fails only for a stream that is no console.
    let _ = messaging_win32::file::flush_console_input(terminal.as_handle());
}

/// A guard that keeps the console's echo off until it is dropped.
#[derive(Debug)]
pub struct EchoOffGuard(u32);

impl EchoOffGuard {
    /// Turns echo off. Returns `None` if standard input is not a console.
    #[must_use]
    pub fn begin() -> Option<Self> {
        let original_mode = mode(stdin()).ok()?;
        set_mode(stdin(), original_mode & !ENABLE_ECHO_INPUT).ok().map(|()| Self(original_mode))
    }
}

impl Drop for EchoOffGuard {
    fn drop(&mut self) {
        let _ = set_mode(stdin(), self.0);
    }
}

/// Returns false, because a console does not tell a typed command from one in a script.
#[must_use]
pub fn is_foreground_command() -> bool {
    false
}

/// Returns false, because only typed commands ask, and none is known to be typed here.
#[must_use]
pub fn reads_pipe() -> bool {
    false
}
