//! Splits a question into pages that Claude Code's form shows whole.
//! Spec: §11 "Requests in the window"
//!
//! The form shows four lines, and cuts each off at the terminal's edge.

use messaging_core::peer_text::PeerText;

use crate::line_wrap::{width, wrap};

/// Returns the pages, each with a heading and up to three quoted lines, or `None` if the text does not fit.
pub(super) fn split(title: &str, text: &PeerText, columns: usize) -> Option<Vec<String>> {
    let line_width = columns.max(MIN_COLUMNS) - MARGIN - QUOTE.len();
    let text = text.terminal_safe();
    let lines: Vec<_> =
        text.trim_end().split('\n').flat_map(|line| wrap(line, line_width)).collect();
    let count = lines.len().div_ceil(LINES_PER_PAGE);

    let to_page = |(lines, number): (&[&str], usize)| {
        let heading = match count {
            1 => title.to_owned(),
            _ => format!("{title} (page {number} of {count})"),
        };
        // Claude Code advises sending an unfinished prompt first, and no answer counts during a turn.
        let warning = format!("{heading}. Answer before you send a prompt:");
        let heading = if columns_needed(std::slice::from_ref(&warning)) <= columns {
            warning
        } else {
            heading + ":"
        };
        lines.iter().fold(heading, |page, line| format!("{page}\n{QUOTE}{line}"))
    };
    let pages: Vec<_> = lines.chunks(LINES_PER_PAGE).zip(1..).map(to_page).collect();
    (count <= MAX_PAGES && columns_needed(&pages) <= columns).then_some(pages)
}

/// Returns the width of the narrowest terminal that cuts nothing off.
pub(super) fn columns_needed(pages: &[String]) -> usize {
    let lines = pages.iter().flat_map(|page| page.lines());
    lines.map(|line| line.chars().map(width).sum::<usize>() + MARGIN).fold(MIN_COLUMNS, usize::max)
}

/// Starts each line of the sender's text, so that none can pass for ours.
const QUOTE: &str = "> ";
/// The columns that the form keeps for itself, and two to spare.
const MARGIN: usize = 8;
/// The width that the choices and the sentence below them need.
pub(super) const MIN_COLUMNS: usize = 76;
const LINES_PER_PAGE: usize = 3;
pub(super) const MAX_PAGES: usize = 5;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_show_every_character_within_four_lines_or_are_refused() {
        for piece in ["x", "word ", "世", "❤️", "a\n", "\u{1b}[2K\r", "\ta", "a\u{2028}"] {
            let text = |count| PeerText::new(piece.repeat(count) + "END");
            for (count, columns) in [(1, 76), (14, 80), (14, 200)] {
                let pages = split("ada", &text(count), columns).unwrap();
                assert!(pages.iter().all(|page| page.lines().count() <= 4), "{piece:?}");

                let quoted = pages.iter().flat_map(|page| page.lines().skip(1));
                let shown: String = quoted.map(|line| line.strip_prefix(QUOTE).unwrap()).collect();
                assert_eq!(shown, text(count).terminal_safe().replace('\n', ""));
                assert!(!shown.contains(|c: char| c.is_control() || c == '\u{2028}'), "{piece:?}");
            }
            assert_eq!(split("ada", &text(1_100), 80), None, "{piece:?}");
            assert_eq!(split("ada", &text(1), 0), None);
        }
    }

    #[test]
    fn wide_characters_and_long_names_count_against_the_width() {
        assert_eq!(wrap("世界世界 ab cd", 6), ["世界世", "界 ab ", "cd"]);
        assert_eq!(split(&"a".repeat(72), &PeerText::new("Hi"), 80), None);
    }
}
