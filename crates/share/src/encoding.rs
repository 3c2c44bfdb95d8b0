//! Decodes a committed file, and says how reliable the text is.
//! Spec: §11 "Shares"

use std::borrow::Cow;

use messaging_core::input;

/// How much of a file's start decides whether it is binary, as in git.
const SAMPLE_BYTES: usize = 8000;

/// How a file's bytes were understood.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileEncoding {
    /// UTF-8, or UTF-16 with a byte-order mark.
    Unicode,
    /// Another encoding, such as Latin-1 or Shift JIS. Only the ASCII is reliable.
    Unknown,
    /// The file has no text.
    Binary,
}

pub(crate) fn decode(bytes: &[u8]) -> (Cow<'_, str>, FileEncoding) {
    let (text, error) = input::lossy_text(bytes);
    // Damaged UTF-16 may end in appended UTF-8, whose secrets no redaction would recognise.
    let sample = if error.is_some() { bytes } else { text.as_bytes() };
    if sample.iter().take(SAMPLE_BYTES).any(|byte| *byte == 0) {
        return ("".into(), FileEncoding::Binary);
    }
    (text, if error.is_some() { FileEncoding::Unknown } else { FileEncoding::Unicode })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf16_with_appended_bytes_is_not_served() {
        assert_eq!(decode(b"\xff\xfea\0\n\0"), ("a\n".into(), FileEncoding::Unicode));
        assert_eq!(decode(b"\xff\xfea\0\n\0TOKEN=secret\n"), ("".into(), FileEncoding::Binary));
    }
}
