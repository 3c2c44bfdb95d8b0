//! Cuts text between characters.
//! Spec: §11 "Shares"

/// Ends an answer that the model could not finish.
pub(crate) const CUT_OFF: &str = " [cut: the model reached a limit]";

/// Returns the longest start of a text that has at most `bytes` bytes.
pub(crate) fn prefix(text: &str, bytes: usize) -> &str {
    (0..=bytes.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}

/// Limits a text to `bytes` bytes, and marks a cut.
pub(crate) fn shorten(text: &str, bytes: usize) -> String {
    const MARK: &str = " [cut]";
    if text.len() <= bytes {
        return text.to_owned();
    }
    format!("{}{MARK}", prefix(text, bytes - MARK.len()))
}
