//! Decodes a committed file, and says how reliable the text is.
//! Spec: §11 "Shares"

use std::borrow::Cow;

use messaging_core::input;

/// How much of a file's start decides whether it is binary, as in git.
const SAMPLE_BYTES: usize = 8000;

/// How a file's bytes were understood.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileEncoding {
    /// UTF-8 or UTF-16.
    Unicode,
    /// A guess, because other code pages look the same.
    Latin1,
    /// Another encoding, such as Shift JIS. Only the ASCII is reliable.
    Unknown,
    /// The file has no text.
    Binary,
}

pub(crate) fn decode(bytes: &[u8]) -> (Cow<'_, str>, FileEncoding) {
    let has_nul = |bytes: &[u8]| bytes[..bytes.len().min(SAMPLE_BYTES)].contains(&0);
    match input::text(bytes) {
        Ok(text) if !has_nul(text.as_bytes()) => (text, FileEncoding::Unicode),
        _ if has_nul(bytes) => ("".into(), FileEncoding::Binary),
        _ if looks_like_latin1(bytes) => {
            (bytes.iter().copied().map(char::from).collect(), FileEncoding::Latin1)
        }
        _ => (String::from_utf8_lossy(bytes), FileEncoding::Unknown),
    }
}

/// Whether the other bytes are a few printable characters between ASCII, as in western languages.
fn looks_like_latin1(bytes: &[u8]) -> bool {
    let mut runs = bytes.split(u8::is_ascii).filter(|run| !run.is_empty());
    runs.all(|run| {
        run.len() <= 3 && run.iter().all(|byte| *byte >= 0xa0) && str::from_utf8(run).is_err()
    })
}
