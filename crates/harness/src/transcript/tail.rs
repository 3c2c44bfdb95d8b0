//! Keeps the end of a stream in bounded memory.
//! Spec: §11 "Workers"

use std::collections::VecDeque;

use messaging_core::output;

/// The number of raw bytes kept. It exceeds the result limit because cleaning removes escape
/// sequences and progress lines.
pub(super) const RAW_BYTES: usize = 4 * output::RESULT_BYTES;
/// The longest word that is dropped after a cut.
pub(super) const CUT_WORD_BYTES: usize = 8_192;

/// The last bytes of a stream.
#[derive(Debug, Default)]
pub struct StreamTailBuffer {
    bytes: VecDeque<u8>,
    dropped: bool,
    /// Whether bytes came since the last [`cleaned_tail`](Self::cleaned_tail).
    pub is_new: bool,
}

impl StreamTailBuffer {
    /// Appends bytes, and drops the oldest past the limit.
    pub fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend(bytes);
        let excess = self.bytes.len().saturating_sub(RAW_BYTES);
        self.bytes.drain(..excess);
        self.dropped |= excess > 0;
        self.is_new = true;
    }

    /// Ends an unfinished line.
    pub fn end_line(&mut self) {
        if self.bytes.back().is_some_and(|last| *last != b'\n') {
            self.push(b"\n");
        }
    }

    /// Returns the cleaned last `limit` bytes, and whether more came before them.
    pub fn cleaned_tail(&mut self, limit: usize) -> (String, bool) {
        self.is_new = false;
        let raw = String::from_utf8_lossy(self.bytes.make_contiguous());
        // Drop a first word that was cut off. It may be the end of a credential, which would no
        // longer be recognised.
        let cut_word_split = raw
            .split_once(char::is_whitespace)
            .filter(|(word, _)| self.dropped && word.len() < CUT_WORD_BYTES);
        let text = output::clean(cut_word_split.map_or(&raw, |(_, rest)| rest));
        (output::tail(&text, limit).to_owned(), self.dropped || text.len() > limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endless_output_keeps_only_its_end() {
        let mut tail = StreamTailBuffer::default();
        tail.push(b"short\n");
        assert_eq!(tail.cleaned_tail(6), ("short\n".to_owned(), false));
        for _ in 0..100 {
            tail.push(&[b'y'; 65_536]);
        }
        tail.push(b"\xffend");
        assert_eq!(tail.cleaned_tail(8), ("yy\u{fffd}end".to_owned(), true));
        assert!(tail.bytes.capacity() < 3 * RAW_BYTES);
    }
}
