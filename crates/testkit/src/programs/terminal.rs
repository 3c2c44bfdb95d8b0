//! Runs a program in a pseudo-terminal, and keeps its screen in a terminal emulator.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::process::{Child, Command, ExitStatus};
use std::sync::mpsc::{Receiver, channel};
use std::time::Instant;

use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{Pid, Signal, kill_process};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{LocalModes, Winsize, tcgetattr, tcsetwinsize};

use super::{TestRunError, WAIT_TIMEOUT};

/// A program and its terminal. The program is killed on drop.
pub struct PtyProcess {
    child: Child,
    keys: File,
    output: Receiver<Vec<u8>>,
    parser: vt100::Parser,
}

impl PtyProcess {
    /// Opens a pseudo-terminal, and returns the user's side and the program's side.
    ///
    /// Errors: no pseudo-terminal is available.
    pub fn pair(columns: u16, rows: u16) -> Result<(File, File), TestRunError> {
        let keys = File::from(openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY)?);
        fcntl_setfd(&keys, FdFlags::CLOEXEC)?;
        grantpt(&keys)?;
        unlockpt(&keys)?;
        let path = ptsname(&keys, Vec::new())?.into_string()?;
        let side = File::options().read(true).write(true).open(&path)?;

        // The size is set through the program's side, because macOS refuses it until that side is open.
        tcsetwinsize(&side, Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 })?;
        Ok((keys, side))
    }

    /// Whether a side of a terminal is in raw mode.
    #[must_use]
    pub fn is_raw_side(side: &File) -> bool {
        tcgetattr(side).is_ok_and(|modes| !modes.local_modes.contains(LocalModes::ICANON))
    }

    /// Whether the terminal is in raw mode.
    #[must_use]
    pub fn is_raw(&self) -> bool {
        Self::is_raw_side(&self.keys)
    }

    /// Starts a command in a terminal of this size.
    ///
    /// Errors: the system has no pseudo-terminal, or cannot start the command.
    pub fn start(mut command: Command, columns: u16, rows: u16) -> Result<Self, TestRunError> {
        let (keys, side) = Self::pair(columns, rows)?;
        let side = || side.try_clone();
        let child =
            command.env("TERM", "xterm").stdin(side()?).stdout(side()?).stderr(side()?).spawn()?;
        let mut screen = keys.try_clone()?;
        let (send, output) = channel();
        std::thread::spawn(move || {
            let mut chunk = [0; 1 << 16];
            while let Ok(read @ 1..) = screen.read(&mut chunk) {
                if send.send(chunk[..read].to_vec()).is_err() {
                    break;
                }
            }
        });
        Ok(Self {
            child,
            keys,
            output,
            parser: vt100::Parser::new(rows.try_into()?, columns.try_into()?, 0),
        })
    }

    /// Returns the program's process id.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Types keys.
    ///
    /// Errors: the terminal is gone.
    pub fn press(&mut self, keys: &str) -> Result<(), TestRunError> {
        Ok(self.keys.write_all(keys.as_bytes())?)
    }

    /// Waits until the screen's text passes a check, and returns the text.
    ///
    /// Errors: the program ended or took too long. The error shows the screen.
    pub fn until(
        &mut self,
        what: &str,
        check: impl Fn(&str) -> bool,
    ) -> Result<String, TestRunError> {
        let end = Instant::now() + WAIT_TIMEOUT;
        loop {
            let rows: Vec<String> = self.parser.screen().rows(0, u16::MAX).collect();
            let text = rows.join("\n");
            if check(&text) {
                return Ok(text);
            }
            match self.output.recv_timeout(end.saturating_duration_since(Instant::now())) {
                Ok(bytes) => self.parser.process(&bytes),
                Err(why) => {
                    return Err(format!("no {what:?} ({why}) on this screen:\n{text}").into());
                }
            }
        }
    }

    /// Waits until the screen shows a text. Errors: as [`until`](Self::until).
    pub fn wait_for_text(&mut self, text: &str) -> Result<String, TestRunError> {
        self.until(text, |screen| screen.contains(text))
    }

    /// Resizes the terminal and notifies the program.
    ///
    /// Errors: the terminal or the program is gone.
    pub fn resize(&mut self, columns: u16, rows: u16) -> Result<(), TestRunError> {
        tcsetwinsize(
            &self.keys,
            Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 },
        )?;
        self.parser.screen_mut().set_size(rows.try_into()?, columns.try_into()?);
        self.signal(Signal::WINCH)
    }

    /// Sends the program a signal.
    ///
    /// Errors: the program is gone.
    pub fn signal(&self, signal: Signal) -> Result<(), TestRunError> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }

    /// Waits for the program to exit and for its remaining output.
    ///
    /// Errors: the program does not exit.
    pub fn ended(&mut self) -> Result<ExitStatus, TestRunError> {
        while let Ok(bytes) = self.output.recv_timeout(WAIT_TIMEOUT) {
            self.parser.process(&bytes);
        }
        super::until("the program's end", WAIT_TIMEOUT, || Ok(self.child.try_wait()?))
    }

    /// Whether the terminal is as a shell expects it: echoing, on the main screen, with a cursor, without mouse reports.
    #[must_use]
    pub fn is_restored(&self) -> bool {
        let screen = self.parser.screen();
        let is_taken = screen.alternate_screen()
            || screen.hide_cursor()
            || screen.bracketed_paste()
            || screen.mouse_protocol_mode() != vt100::MouseProtocolMode::None;
        let cooked = LocalModes::ICANON | LocalModes::ECHO;
        !is_taken && tcgetattr(&self.keys).is_ok_and(|modes| modes.local_modes.contains(cooked))
    }
}

impl Drop for PtyProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
