//! The console events that replace signals on Windows.
//! Spec: §8.1 "Windows"

use std::io;

use tokio::signal::windows::{CtrlBreak, CtrlC, CtrlClose, ctrl_break, ctrl_c, ctrl_close};

/// Listeners for Ctrl+C, Ctrl+Break and the closing of the console. `None` never fires.
#[derive(Debug)]
pub(crate) struct SignalListeners(Option<(CtrlC, CtrlBreak, CtrlClose)>);

impl SignalListeners {
    pub(crate) fn stop() -> io::Result<Self> {
        Ok(Self(Some((ctrl_c()?, ctrl_break()?, ctrl_close()?))))
    }

    pub(crate) fn endings() -> Self {
        Self::stop().unwrap_or(Self(None))
    }

    pub(crate) const fn suspend() -> Self {
        Self(None)
    }

    pub(crate) const fn resume() -> Self {
        Self(None)
    }

    pub(crate) const fn hangup() -> io::Result<Self> {
        Ok(Self(None))
    }

    pub(crate) async fn next(&mut self) {
        let Some((interrupt, quit, close)) = &mut self.0 else {
            return std::future::pending().await;
        };
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = quit.recv() => {}
            _ = close.recv() => {}
        }
    }
}

/// Does nothing: Windows has no suspend signal.
pub(crate) const fn suspend_now() {}
