//! The signals that ask a server or an interactive program to stop.
//! Spec: §7

use std::io;

use crate::os::signals::SignalListeners;

/// A listener for SIGTERM and SIGINT. It is active from its creation, so no signal before the first
/// wait is missed. On Windows it listens for Ctrl+C, Ctrl+Break and the closing of the console.
#[derive(Debug)]
pub struct StopSignal(SignalListeners);

impl StopSignal {
    /// Starts to listen. Call it inside a tokio runtime.
    ///
    /// Errors: the handlers cannot be installed.
    pub fn listen() -> io::Result<Self> {
        SignalListeners::stop().map(Self)
    }

    /// Waits for a stop signal.
    pub async fn requested(&mut self) {
        self.0.next().await;
    }
}

/// A listener for the signals that would end an interactive program before it has cleaned up:
/// SIGTERM, SIGINT, SIGHUP and SIGQUIT.
#[derive(Debug)]
pub struct TerminationSignals(SignalListeners);

impl TerminationSignals {
    /// Starts to listen. Call it inside a tokio runtime. A signal that cannot be handled keeps its default action.
    #[must_use]
    pub fn listen() -> Self {
        Self(SignalListeners::endings())
    }

    /// Waits for one of these signals.
    pub async fn next(&mut self) {
        self.0.next().await;
    }
}

/// A listener for a shell's job control signals. Windows has none.
#[derive(Debug)]
pub struct JobControl {
    suspend: SignalListeners,
    resume: SignalListeners,
}

impl JobControl {
    /// Starts to listen. Call it inside a tokio runtime. SIGTSTP then no longer suspends the process by itself.
    #[must_use]
    pub fn listen() -> Self {
        Self { suspend: SignalListeners::suspend(), resume: SignalListeners::resume() }
    }

    /// Waits until the process continues after a suspension. On SIGTSTP it calls `before` and
    /// suspends the process.
    pub async fn resumed(&mut self, before: fn()) {
        loop {
            tokio::select! {
                () = self.resume.next() => return,
                () = self.suspend.next() => {
                    before();
                    crate::os::signals::suspend_now();
                }
            }
        }
    }
}

/// A listener for SIGHUP, which then no longer ends the process. Windows has no such signal.
#[derive(Debug)]
pub struct HangupSignal(SignalListeners);

impl HangupSignal {
    /// Starts to listen. Call it inside a tokio runtime.
    ///
    /// Errors: the handler cannot be installed.
    pub fn listen() -> io::Result<Self> {
        SignalListeners::hangup().map(Self)
    }

    /// Waits for the next SIGHUP.
    pub async fn next(&mut self) {
        self.0.next().await;
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use std::process::Command;

    #[tokio::test]
    async fn a_signal_sent_before_the_wait_is_heard() {
        for name in ["TERM", "INT"] {
            let mut stop = StopSignal::listen().unwrap();
            let sent =
                Command::new("sh").args(["-c", &format!("kill -s {name} $PPID")]).status().unwrap();
            assert!(sent.success());
            stop.requested().await;
        }
    }
}
