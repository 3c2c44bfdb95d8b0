//! A socket with its queue of outgoing frames. Any thread may write, and writes never wait for the
//! socket.
//! Spec: §7

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::Stream;
use super::encode::Encoder;

/// The most texts to take for one write. Texts that stay in the mailbox can still be dropped
/// immediately.
const TEXTS_AT_ONCE: usize = 16;

/// The sending side of a WebSocket.
#[derive(Debug)]
pub(crate) struct Outlet {
    pub(super) stream: Stream,
    encoder: Mutex<Encoder>,
}

/// Exclusive write access. Texts are taken while it is held, so they are sent in order whichever
/// thread writes.
pub(crate) struct Writer<'a> {
    stream: &'a Stream,
    pub(super) encoder: MutexGuard<'a, Encoder>,
}

impl Outlet {
    pub(super) fn new(stream: Stream) -> Self {
        Self { stream, encoder: Mutex::default() }
    }

    /// Takes the write lock, waiting for any other writer.
    pub(crate) fn writer(&self) -> Writer<'_> {
        // Poisoning can be ignored, because a panic ends the process.
        let encoder = self.encoder.lock().unwrap_or_else(PoisonError::into_inner);
        Writer { stream: &self.stream, encoder }
    }

    /// Takes the write lock, or returns `None` if another thread holds it.
    pub(crate) fn writer_if_free(&self) -> Option<Writer<'_>> {
        Some(Writer { stream: &self.stream, encoder: self.encoder.try_lock().ok()? })
    }
}

impl Writer<'_> {
    /// Writes the queued frames, then texts from `next`, until none is left or the socket would
    /// block. Returns whether everything taken was written. Calls `wrote` with the size of
    /// completed texts. No text is taken after a close frame.
    ///
    /// Errors: the socket is unusable.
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
