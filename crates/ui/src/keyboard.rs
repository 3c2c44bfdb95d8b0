//! Reads the keyboard, and restores the terminal after a return, a panic or a signal.

use std::io::{self, IsTerminal as _, stdout};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;

use messaging_runtime::stop::{JobControl, TerminationSignals};
use messaging_runtime::terminal::MARKS_PASTES;
use ratatui::crossterm::cursor::Show;
pub use ratatui::crossterm::event::Event;
use ratatui::crossterm::event::{
    self, DisableBracketedPaste, DisableMouseCapture, EnableBracketedPaste, EnableMouseCapture,
    KeyCode, KeyModifiers,
};
use ratatui::crossterm::execute;
use ratatui::crossterm::terminal::{self, EnterAlternateScreen, LeaveAlternateScreen};
use tokio::sync::mpsc;
use tokio::time::Interval;

/// How much of the terminal the program controls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TerminalMode {
    /// Cooked mode: the terminal echoes and edits each line itself.
    Lines,
    /// Raw mode with bracketed paste. Output then needs `\r\n`.
    Keys,
    /// Raw mode plus the alternate screen and the mouse.
    Screen,
}

/// What the keyboard reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyboardInput {
    /// A key, a paste, the mouse or a new size. `FocusGained` follows a suspension, and asks for a redraw.
    Event(Event),
    /// Ctrl-C, or a signal that asks the program to end.
    Interrupt,
    /// There is no more input.
    End,
}

/// An open keyboard reader. Dropping it restores the terminal.
#[derive(Debug)]
pub struct KeyboardReader {
    events: mpsc::Receiver<Event>,
    signals: TerminationSignals,
    mode: TerminalMode,
    jobs: JobControl,
    checks: Interval,
}

/// The time between two checks that the terminal is still open.
const CHECK: Duration = Duration::from_millis(500);

/// The terminal changes that `restore` has to undo. They are global because the panic hook reads
/// them.
static IS_RAW: AtomicBool = AtomicBool::new(false);
static IS_SCREEN: AtomicBool = AtomicBool::new(false);

impl KeyboardReader {
    /// Takes over the terminal. Needs a Tokio runtime.
    ///
    /// Errors: the terminal cannot be set up.
    pub fn open(mode: TerminalMode) -> io::Result<Self> {
        let (send, events) = mpsc::channel(256);
        // Create the keyboard before changing the terminal, so that an early return drops it and
        // restores the terminal.
        let check_interval = tokio::time::interval(CHECK);
        let keyboard = Self {
            mode,
            events,
            signals: TerminationSignals::listen(),
            jobs: JobControl::listen(),
            checks: check_interval,
        };
        // A read from a terminal cannot be cancelled, so these threads end with the process.
        if mode == TerminalMode::Lines {
            std::thread::spawn(move || {
                let lines = io::stdin().lines().map_while(Result::ok);
                let mut events =
                    lines.flat_map(|line| [Event::Paste(line), Event::Key(KeyCode::Enter.into())]);
                events.try_for_each(|event| send.blocking_send(event))
            });
            return Ok(keyboard);
        }
        restore_on_panic();
        enter_mode(mode)?;
        if listener().replace(send).is_none() {
            std::thread::spawn(forward_keys);
        }
        Ok(keyboard)
    }

    /// Waits for input. Cancelling the wait loses none.
    pub async fn next(&mut self) -> KeyboardInput {
        loop {
            return tokio::select! {
                event = self.events.recv() => match event {
                    Some(Event::Key(key)) if key.code == KeyCode::Char('c') && key.modifiers == KeyModifiers::CONTROL => KeyboardInput::Interrupt,
                    Some(event) => KeyboardInput::Event(event),
                    None => KeyboardInput::End,
                },
                () = self.signals.next() => KeyboardInput::Interrupt,
                () = self.jobs.resumed(restore_terminal) => {
                    // SIGSTOP gives no chance to restore the terminal before stopping, and the
                    // shell has changed its settings since, so set it up again.
                    restore_terminal();
                    enter_mode(self.mode).map_or(KeyboardInput::End, |()| KeyboardInput::Event(Event::FocusGained))
                }
                // crossterm reads a closed terminal in an endless loop, and SIGHUP may never come.
                _ = self.checks.tick(), if self.mode != TerminalMode::Lines => {
                    if io::stdin().is_terminal() {
                        continue;
                    }
                    KeyboardInput::End
                }
            };
        }
    }

    /// Whether more input is already waiting.
    pub fn has_more(&self) -> bool {
        !self.events.is_empty()
    }
}

impl Drop for KeyboardReader {
    fn drop(&mut self) {
        restore_terminal();
    }
}

/// Returns where the keys go. One thread serves every reader, because an earlier one's would take the next key.
fn listener() -> MutexGuard<'static, Option<mpsc::Sender<Event>>> {
    static LISTENER: Mutex<Option<mpsc::Sender<Event>>> = Mutex::new(None);
    LISTENER.lock().unwrap_or_else(PoisonError::into_inner)
}

fn forward_keys() {
    let read =
        || if MARKS_PASTES { event::read().map(|event| vec![event]) } else { crate::paste::read() };
    for event in std::iter::from_fn(|| read().ok()).flatten() {
        let send = listener().clone();
        let is_sent = send.is_some_and(|send| send.blocking_send(event).is_ok());
        if !is_sent && listener().take_if(|send| send.is_closed()).is_some() {
            return;
        }
    }
    *listener() = None;
}

/// Sets the terminal up for a mode.
fn enter_mode(mode: TerminalMode) -> io::Result<()> {
    if mode == TerminalMode::Lines {
        return Ok(());
    }
    terminal::enable_raw_mode()?;
    IS_RAW.store(true, Ordering::SeqCst);
    execute!(stdout(), EnableBracketedPaste)?;
    if mode == TerminalMode::Screen {
        IS_SCREEN.store(true, Ordering::SeqCst);
        execute!(stdout(), EnterAlternateScreen, EnableMouseCapture)?;
    }
    Ok(())
}

/// Restores the terminal before a panic is printed. A release build aborts without running `Drop`.
fn restore_on_panic() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous_hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            restore_terminal();
            previous_hook(panic);
        }));
    });
}

/// Restores the terminal. Errors are ignored, because the terminal may be gone.
fn restore_terminal() {
    if IS_SCREEN.swap(false, Ordering::SeqCst) {
        let _ = execute!(stdout(), DisableMouseCapture, LeaveAlternateScreen, Show);
    }
    if IS_RAW.swap(false, Ordering::SeqCst) {
        let _ = execute!(stdout(), DisableBracketedPaste);
        let _ = terminal::disable_raw_mode();
    }
}
