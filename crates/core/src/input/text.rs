//! Decodes text as editors and shells save it. This is the only decoder of the programs.
//! Spec: §8.5, §11
//!
//! A byte-order mark chooses between UTF-8 and the two byte orders of UTF-16. Text without a mark is UTF-8.
//! No other encoding is guessed, because a wrong guess would change the text without anybody noticing.

use alloc::borrow::Cow;

use encoding_rs::{Encoding, UTF_8};

/// The bytes are neither UTF-8, nor UTF-16 with a byte-order mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotText {
    /// The line of the first character that is invalid or U+FFFD, from 1.
    pub line: usize,
}

/// Decodes a text file and removes its byte-order mark. Line ends are kept.
pub fn text(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    match lossy_text(bytes) {
        (text, None) => Ok(text),
        (_, Some(error)) => Err(error),
    }
}

/// Like [`text`], but replaces invalid bytes with U+FFFD, and returns the error beside the text.
#[must_use]
pub fn lossy_text(bytes: &[u8]) -> (Cow<'_, str>, Option<NotText>) {
    let (text, _, has_errors) = UTF_8.decode(bytes);
    let error = has_errors.then(|| {
        let valid_start = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
        NotText { line: valid_start.split('\n').count() }
    });
    (text, error)
}

/// Whether the bytes start with the byte-order mark of UTF-8 or UTF-16.
#[must_use]
pub fn has_byte_order_mark(bytes: &[u8]) -> bool {
    Encoding::for_bom(bytes).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    #[test]
    fn every_encoding_gives_the_same_text() {
        let clean = "a: Grüße 👍\r\n";
        let marked = alloc::format!("\u{feff}{clean}");
        assert_eq!(text(clean.as_bytes()).unwrap(), clean);
        assert_eq!(text(marked.as_bytes()).unwrap(), clean);
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let bytes: Vec<u8> = marked.encode_utf16().flat_map(order).collect();
            assert_eq!(text(&bytes).unwrap(), clean);
        }
    }

    #[test]
    fn lossy_text_keeps_the_valid_parts() {
        assert_eq!(lossy_text(b"ok\ncaf\xe9").0, "ok\ncaf\u{fffd}");
        assert_eq!(lossy_text(b"\xff\xfea\0b").0, "a\u{fffd}");
    }

    #[test]
    fn another_encoding_is_refused_with_its_line() {
        assert_eq!(text(b"a\nGr\xfc\xdfe"), Err(NotText { line: 2 }));
        assert_eq!(text(b"\xff\xfea\0b"), Err(NotText { line: 1 }));
    }
}
