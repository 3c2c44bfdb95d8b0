//! Words a question between two people for a view: by person, line and short commit id.
//! Spec: §11 "Answers"

use messaging_core::peer_text::one_line;
use messaging_transcripts::{CodeQuestion, CodeReference};

/// Describes a place, as in `shop, src/price.py:42 (3f2a9c1)`.
pub fn describe_place(reference: &CodeReference) -> String {
    let CodeReference { repository, lines, commit } = reference;
    match lines {
        Some(lines) => format!("{repository}, {lines} ({commit:.7})"),
        None => format!("{repository}, commit {commit:.7}"),
    }
}

/// Puts a question on one line, as in `price.py:42 Why no cache?`.
pub fn summarise(text: &str) -> String {
    let CodeQuestion { words, reference, .. } = CodeQuestion::parse(text);
    let place = match reference {
        Some(CodeReference { lines: Some(lines), .. }) => {
            lines.to_string().rsplit('/').next().unwrap_or_default().to_owned()
        }
        Some(CodeReference { commit, .. }) => format!("{commit:.7}"),
        None => String::new(),
    };
    one_line(format!("{place} {words}").trim_start(), 300)
}

/// Shortens the commit id at the end of a question. Any other text stays as it is.
pub fn with_short_commit(text: &str) -> String {
    match CodeReference::split_off(text) {
        (words, Some(reference)) => format!("{words}\n({})", describe_place(&reference)),
        _ => text.to_owned(),
    }
}
