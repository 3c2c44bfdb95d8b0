//! A socket with the frames that are on their way out of it. Any thread may write; none waits for the socket.
//! Spec: §7

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::Stream;
use super::encode::Encoder;

/// Texts that are taken for one write. Those not taken yet can still be dropped at once.
const TEXTS_AT_ONCE: usize = 16;

/// The sending side of a WebSocket.
#[derive(Debug)]
pub(crate) struct Outlet {
    pub(super) stream: Stream,
    encoder: Mutex<Encoder>,
}

/// The sole right to write. Texts are taken under it, so they leave in their order whoever writes them.
pub(crate) struct Writer<'a> {
    stream: &'a Stream,
    pub(super) encoder: MutexGuard<'a, Encoder>,
}

impl Outlet {
    pub(super) fn new(stream: Stream) -> Self {
        Self { stream, encoder: Mutex::default() }
    }

    /// Waits for whoever writes at this moment.
    pub(crate) fn writer(&self) -> Writer<'_> {
        // A panic ends the process: nobody meets what it left.
        let encoder = self.encoder.lock().unwrap_or_else(PoisonError::into_inner);
        Writer { stream: &self.stream, encoder }
    }

    /// None while somebody else writes.
    pub(crate) fn writer_if_free(&self) -> Option<Writer<'_>> {
        Some(Writer { stream: &self.stream, encoder: self.encoder.try_lock().ok()? })
    }
}

impl Writer<'_> {
    /// Writes what waits, then texts of `next`, until there is none or the socket takes no more; says whether everything that
    /// was taken is out. `wrote` hears of the bytes of texts as they leave. Behind a goodbye no text is taken.
    ///
    /// Errors: the socket is of no more use.
    pub(crate) fn write(
        mut self,
        mut next: impl FnMut() -> Option<Arc<str>>,
        mut wrote: impl FnMut(usize),
    ) -> io::Result<bool> {
        loop {
            while self.encoder.len() < TEXTS_AT_ONCE
                && !self.encoder.is_closed()
                && let Some(text) = next()
            {
                self.encoder.text(text);
            }
            if self.encoder.is_empty() {
                return self.stream.flush();
            }
            let bytes = self.encoder.write(|slices| self.stream.try_write(slices))?;
            if bytes > 0 {
                wrote(bytes);
            }
            if !self.encoder.is_empty() {
                return Ok(false);
            }
        }
    }
}
