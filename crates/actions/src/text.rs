//! Formats untrusted text for a terminal: folded into one line, or wrapped with a prefix on every
//! row, so that it never reaches the left edge.
//! Spec: §11
//!
//! `textwrap` would need our own rules for breaks and widths, which are most of this file: a `command` and a choice stay
//! whole, and an emoji counts as wide as a terminal may draw it.

use messaging_core::peer_text::terminal_safe;
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

/// Returns `text` as one safe line, with each line feed shown as a visible symbol.
pub fn safe_line(text: &str) -> String {
    terminal_safe(text).replace('\n', "⏎")
}

/// Writes out control and invisible characters like [`terminal_safe`], but keeps tabs.
pub fn safe_with_tabs(text: &str) -> String {
    let mut pieces = text.split('\t');
    let first = terminal_safe(pieces.next().unwrap_or_default());
    // The space keeps a byte-order mark from being dropped as the start of a text.
    pieces.fold(first, |safe, piece| {
        safe + &terminal_safe(&format!(" {piece}")).replacen(' ', "\t", 1)
    })
}

/// Replaces each tab by four spaces.
pub fn expand_tabs(text: &str) -> String {
    text.replace('\t', "    ")
}

/// Returns the width of a text in columns.
pub fn width(text: &str) -> usize {
    text.width()
}

/// Returns the maximum number of columns that a character adds. The emoji variation selector adds
/// one, because it widens the character before it.
pub fn char_columns(c: char) -> usize {
    if c == '\u{fe0f}' { 1 } else { c.width().unwrap_or(0) }
}

/// Truncates `text` to at most `width` columns. A truncated text ends with `…`.
pub fn truncate_to_width(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_owned();
    }
    let mut out = String::new();
    let mut columns_left = width.saturating_sub(1);
    for c in text.chars() {
        match columns_left.checked_sub(char_columns(c)) {
            Some(left) => columns_left = left,
            None => break,
        }
        out.push(c);
    }
    out.trim_end().to_owned() + "…"
}

/// Wraps `text` into safe rows of at most `width` columns, prefixed with `first` and then `next`.
/// The terminal's own wrapping would continue at the left edge, where only our own text may appear.
pub fn wrap_with_prefix(width: usize, first: &str, next: &str, text: &str) -> Vec<String> {
    let safe_text = terminal_safe(text);
    let mut rows = Vec::new();
    let mut row_prefix = first;
    for text in safe_text.split('\n') {
        let mut remaining_text = text;
        loop {
            let columns_left = width.saturating_sub(row_prefix.width());
            let (row, left) = split_at_width(remaining_text, columns_left.max(LEAST));
            rows.push(format!("{row_prefix}{row}").trim_end().to_owned());
            row_prefix = next;
            match left {
                Some(left) => remaining_text = left,
                None => break,
            }
        }
    }
    rows
}

/// The minimum width of a row's text.
const LEAST: usize = 8;

/// Wraps our own prose for a terminal. A row that fits is kept, and a further row keeps its line's indentation.
///
/// Unlike [`wrap_with_prefix`], it never splits a word or a command. The terminal wraps one that is too long, so that it can be copied.
pub fn wrap_prose(width: usize, text: &str) -> String {
    let mut rows = Vec::new();
    for line in text.split('\n') {
        let mut rest = line.trim_start_matches(' ');
        let indent = &line[..line.len() - rest.len()];
        // A line with colours has been laid out already.
        if line.width() <= width || line.contains('\u{1b}') || rest.starts_with("messaging ") {
            rows.push(line.to_owned());
            continue;
        }

        let room = width.saturating_sub(indent.len()).max(LEAST);
        while rest.width() > room {
            let breaks = free_spaces(rest).filter(|at| *at > 0 && !rest[*at..].trim().is_empty());
            let fitting = breaks.clone().take_while(|at| rest[..*at].width() <= room).last();
            let Some(at) = fitting.or_else(|| breaks.clone().next()) else { break };
            rows.push(format!("{indent}{}", rest[..at].trim_end()));
            rest = rest[at..].trim_start_matches(' ');
        }
        rows.push(format!("{indent}{rest}"));
    }
    rows.join("\n")
}

/// Lists the offsets of the spaces that are inside neither a `command` nor a choice such as `[w] write an answer`.
fn free_spaces(text: &str) -> impl Iterator<Item = usize> + Clone {
    let mut unit_end = 0;
    text.char_indices().filter_map(move |(at, c)| {
        if at >= unit_end {
            unit_end = at + unit_length(&text[at..]);
        }
        (c == ' ' && at >= unit_end).then_some(at)
    })
}

/// Returns the length of the command or the choice with which a text starts, or 0. Three spaces end a choice.
fn unit_length(text: &str) -> usize {
    let start = &text[..text.floor_char_boundary(MAX_UNIT_BYTES)];
    match start.as_bytes() {
        [b'`', ..] => start[1..].find('`').map_or(0, |end| end + 2),
        [b'[', b'a'..=b'z', b']', b' ', ..]
        | [b'[', b'E', b'n', b't', b'e', b'r', b']', b' ', ..] => {
            start.find("   ").unwrap_or(start.len())
        }
        _ => 0,
    }
}

/// A longer unit is not looked for, which keeps the time linear.
const MAX_UNIT_BYTES: usize = 200;

/// Splits `text` into the start that fits in `room` columns and the rest. Words, commands and choices stay whole where
/// possible, and only one space is dropped at a break. Scripts with wide characters have no spaces,
/// so a row may break before any such character.
fn split_at_width(text: &str, room: usize) -> (&str, Option<&str>) {
    let mut used_columns = 0;
    let mut split_offset = None;
    let mut unit = 0..0;
    for (at, c) in text.char_indices() {
        used_columns += char_columns(c);
        if at >= unit.end {
            unit = at..at + unit_length(&text[at..]);
        }
        if at == 0 {
            continue;
        }

        // A unit that fits into no row is split like other text.
        let is_in_unit = unit.contains(&at) && unit.len() < room;
        if c == ' ' && !is_in_unit {
            split_offset = Some((at, at + 1));
        } else if c.is_alphanumeric() && c.width() == Some(2) {
            split_offset = Some((at, at));
        }
        if used_columns > room {
            let (row, left) = split_offset.unwrap_or((at, at));
            return (text.get(..row).unwrap_or(text), text.get(left..).filter(|l| !l.is_empty()));
        }
    }
    (text, None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn emoji_do_not_push_a_row_past_the_margin() {
        let text = "\u{26a0}\u{fe0f}".repeat(30);
        assert!(wrap_with_prefix(20, "| ", "| ", &text).iter().all(|row| width(row) <= 20));
        assert!(width(&truncate_to_width(&text, 20)) <= 20);
    }

    #[test]
    fn no_width_splits_a_word_a_command_or_a_choice() {
        let units = [
            "promise",
            "`messaging team host --stop`",
            "[m] read all of it",
            "[Enter] later",
            "uptime.",
        ];
        for (columns, first) in
            (32..90).flat_map(|columns| (0..units.len()).map(move |first| (columns, first)))
        {
            let text =
                units.iter().cycle().skip(first).take(15).copied().collect::<Vec<_>>().join("   ");
            for wrapped in
                [wrap_prose(columns, &text), wrap_with_prefix(columns, "", "", &text).join("\n")]
            {
                assert!(wrapped.lines().all(|row| width(row) <= columns), "{wrapped}");
                assert!(units.iter().all(|unit| wrapped.matches(unit).count() == 3), "{wrapped}");
            }
        }
    }

    #[test]
    fn prose_keeps_its_indentation_its_last_space_and_a_word_that_is_too_long() {
        let ticket = "x".repeat(50);
        assert_eq!(
            wrap_prose(20, &format!("  paste {ticket} there? [y/N] ")),
            format!("  paste\n  {ticket}\n  there? [y/N] ")
        );
    }

    #[test]
    fn wide_characters_count_as_two() {
        assert_eq!(truncate_to_width("世界世界", 5), "世界…");
        assert_eq!(truncate_to_width("abc", 3), "abc");
        assert_eq!(truncate_to_width("abcd", 3), "ab…");
    }

    #[test]
    fn every_row_is_indented_behind_its_margin() {
        let rows = wrap_with_prefix(
            20,
            "bob: ",
            "   | ",
            "one two three four five\nsix\u{1b}[2J\n\nseven",
        );
        assert_eq!(
            rows,
            ["bob: one two three", "   | four five", "   | six[U+001B][2J", "   |", "   | seven"]
        );
        let rows = wrap_with_prefix(usize::MAX, "", "  ", &"long ".repeat(40));
        assert_eq!(rows.len(), 1);
    }

    #[test]
    fn text_that_is_padded_to_the_edge_does_not_reach_the_next_row() {
        let padded = format!("hello{}14:05   carol: I agree", " ".repeat(25));
        for text in [padded, "x".repeat(200), "世".repeat(100), " ".repeat(200)] {
            for row in wrap_with_prefix(30, "14:02   bob: ", "        | ", &text) {
                assert!(row.width() <= 30, "{row}");
                assert!(row.starts_with("14:02   bob:") || row.starts_with("        |"), "{row}");
            }
        }
    }

    #[test]
    fn wide_letters_fill_a_row_and_a_sign_does_not_begin_one() {
        let rows = wrap_with_prefix(12, "", "", "ok 今天部署新的版本，谢谢大家");
        assert_eq!(rows, ["ok 今天部署", "新的版本，谢", "谢大家"]);
        assert_eq!(wrap_with_prefix(10, "", "", "新的版本了，谢谢"), ["新的版本", "了，谢谢"]);
    }

    #[test]
    fn wrapping_drops_only_the_space_at_a_line_break() {
        let text = "  indented code;  and more of it, unbrokenunbrokenunbroken";
        let kept: String = wrap_with_prefix(24, "", "", text).concat();
        let plain = |text: &str| text.replace(' ', "");
        assert_eq!(plain(&kept), plain(text));
        assert!(kept.starts_with("  indented"));
    }
}
