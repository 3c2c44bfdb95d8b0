//! Tracks the space left in an answer. Content that does not fit is left for the next call.
//! Spec: §11

use messaging_core::json;
use messaging_core::peer_text::is_hidden;
use serde::Serialize;

use crate::results::to_json;

/// The space reserved for everything outside an answer's list: field names, counts and cursors.
const FRAME_BYTES: usize = 1_024;
/// An upper bound on the size of a fence's two tags and the surrounding field names.
const FENCE_BYTES: usize = 512;

/// The number of bytes still available in an answer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OutputBudget {
    left: usize,
}

impl OutputBudget {
    /// Creates the budget for an answer of at max_bytes `bytes`.
    pub(crate) const fn new(bytes: usize) -> Self {
        Self { left: bytes.saturating_sub(FRAME_BYTES) }
    }

    /// Reserves space for a value. If it does not fit, reserves nothing and returns false.
    pub(crate) fn reserve(&mut self, value: &impl Serialize) -> bool {
        match self.left.checked_sub(json::print(&to_json(value)).len().saturating_add(1)) {
            Some(left) => {
                self.left = left;
                true
            }
            None => false,
        }
    }

    /// Reserves space for as much of `text` from byte `start` as fits, up to `max_bytes` bytes. Returns
    /// the end offset, or `None` if nothing fits.
    pub(crate) fn take_text(
        &mut self,
        text: &str,
        start: usize,
        max_bytes: usize,
    ) -> Option<usize> {
        let mut bytes_left = self.left.checked_sub(FENCE_BYTES)?;
        let remaining_text = text.get(start..).unwrap_or_default();
        let mut end = start;
        for (at, c) in remaining_text.char_indices() {
            let char_end = at.saturating_add(c.len_utf8());
            match bytes_left.checked_sub(escaped_size(c)) {
                Some(room) if char_end <= max_bytes => bytes_left = room,
                _ => break,
            }
            end = start.saturating_add(char_end);
        }
        if end == start && !remaining_text.is_empty() {
            return None;
        }
        self.left = bytes_left;
        Some(end)
    }
}

/// Returns the maximum size of a character after fencing and JSON escaping.
fn escaped_size(c: char) -> usize {
    match c {
        '"' | '\\' | '\n' | '\t' => 2,
        // The longest escape is [U+10FFFF].
        c if is_hidden(c) => 10,
        c if c.is_ascii() && c != '<' => 1,
        // A bracket or a look-alike may be escaped as &lt;
        _ => 4,
    }
}

/// Returns the longest prefix of `text` that fits in `bytes` after escaping, and whether it is the
/// whole text.
pub(crate) fn fitting_prefix(text: &str, bytes: usize) -> (&str, bool) {
    let mut budget = OutputBudget { left: bytes.saturating_add(FENCE_BYTES) };
    let end = budget.take_text(text, 0, usize::MAX).unwrap_or(0);
    (text.get(..end).unwrap_or_default(), end == text.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use messaging_core::peer_text::{FenceKind, fence};
    use messaging_core::testing::SeededRandom;
    use serde_json::Value;

    #[test]
    fn a_text_that_was_given_room_keeps_to_it() {
        for text in [
            "abc ".repeat(500),
            "\u{200b}".repeat(500),
            "<\"\\\n".repeat(500),
            "語👍é\u{e0041}".repeat(300),
        ] {
            let mut room = OutputBudget { left: 2_000 };
            let end = room.take_text(&text, 0, usize::MAX).unwrap();
            let made = fence(
                &text[..end],
                "bob/api@laptop",
                FenceKind::Message,
                &mut SeededRandom::new(1),
            );
            assert!(json::print(&Value::String(made)).len() <= 2_000);
            assert!(end > 0);
        }
    }

    #[test]
    fn source_code_uses_no_more_output_budget_than_its_byte_length() {
        let code = "fn f(x: &[u8]) -> u8 { x[0] + 1 } // ok; ".repeat(20);
        let mut room = OutputBudget { left: FENCE_BYTES + code.len() };
        assert_eq!(room.take_text(&code, 0, usize::MAX), Some(code.len()));
    }

    #[test]
    fn oversized_value_consumes_no_output_budget() {
        let mut room = OutputBudget { left: 10 };
        assert!(!room.reserve(&Value::String("x".repeat(20))));
        assert!(room.reserve(&Value::String("x".into())));
        assert_eq!(room.take_text("x", 0, 10), None);
        assert_eq!(fitting_prefix("abc", 2), ("ab", false));
        assert_eq!(fitting_prefix("abc", 3), ("abc", true));
    }
}
