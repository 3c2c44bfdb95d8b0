//! Streams the lines of a transcript, and can jump to the next one that has one of some texts.
//! Spec: §11 "Answers"

use std::io::{self, Read};

use memchr::memmem::Finder;
use memchr::{memchr, memrchr};

/// A prompt with a few screenshots fits in this.
const MAX_LINE_BYTES: usize = 16 << 20;

pub(crate) struct RecordLines<R> {
    input: R,
    buffer: Vec<u8>,
    /// The unread whole lines are at `start..whole`, and the beginning of another at `whole..filled`.
    start: usize,
    whole: usize,
    filled: usize,
    /// Where each text is next in the whole lines, or their end. It is stale once `start` has passed it.
    positions: Vec<Option<usize>>,
    /// Whether a line was too long.
    pub(super) has_skipped: bool,
}

impl<R: Read> RecordLines<R> {
    pub(crate) fn new(input: R, buffer_bytes: usize) -> Self {
        Self {
            input,
            buffer: vec![0; buffer_bytes],
            start: 0,
            whole: 0,
            filled: 0,
            positions: Vec::new(),
            has_skipped: false,
        }
    }

    /// Returns the next line that has one of the texts. Each call passes the same ones, or none for any line.
    pub(crate) fn next_with(&mut self, texts: &[Finder<'_>]) -> io::Result<Option<&[u8]>> {
        while self.start < self.whole || self.refill()? {
            let found = self.find_first(texts);
            if found >= self.whole {
                self.start = self.whole;
                continue;
            }

            let before = &self.buffer[self.start..found];
            let start = self.start + memrchr(b'\n', before).map_or(0, |end| end + 1);
            let after = &self.buffer[found..self.whole];
            self.start = memchr(b'\n', after).map_or(self.whole, |end| found + end + 1);
            return Ok(Some(&self.buffer[start..self.start]));
        }
        Ok(None)
    }

    fn find_first(&mut self, texts: &[Finder<'_>]) -> usize {
        self.positions.resize(self.positions.len().max(texts.len()), None);
        let lines = &self.buffer[self.start..self.whole];
        let positions = texts.iter().zip(&mut self.positions).map(|(text, position)| {
            position.take_if(|position| *position < self.start);
            *position.get_or_insert_with(|| self.start + text.find(lines).unwrap_or(lines.len()))
        });
        positions.min().unwrap_or(self.start)
    }

    /// Reads until there is a whole line. Returns false at the end.
    fn refill(&mut self) -> io::Result<bool> {
        self.buffer.copy_within(self.whole..self.filled, 0);
        self.filled -= self.whole;
        self.start = 0;
        self.positions.clear();

        let mut is_too_long = false;
        loop {
            if self.filled >= MAX_LINE_BYTES {
                is_too_long = true;
                self.has_skipped = true;
                self.filled = 0;
            } else if self.filled == self.buffer.len() {
                self.buffer.resize(self.filled * 2, 0);
            }

            let old = self.filled;
            self.filled += self.input.read(&mut self.buffer[old..])?;
            let new = &self.buffer[old..self.filled];
            if new.is_empty() {
                self.whole = self.filled;
                return Ok(self.filled > 0 && !is_too_long);
            }
            if let Some(last) = memrchr(b'\n', new) {
                self.whole = old + last + 1;
                if is_too_long {
                    self.start = old + memchr(b'\n', new).unwrap_or(last);
                }
                return Ok(true);
            }
        }
    }
}
