//! Makes a patch's changes of whitespace visible.
//! Spec: §11 "Workers"

use std::collections::BTreeMap;

use crate::text::expand_tabs;

/// Expands tabs. Where a removed and an added line differ only in whitespace, both show it as symbols.
#[must_use]
pub fn reveal_whitespace(patch: &str) -> String {
    let lines: Vec<&str> = patch.split('\n').collect();
    let is_change = |line: &str| line.starts_with(['+', '-', '\\']);

    let mut shown = Vec::with_capacity(lines.len());
    for block in lines.chunk_by(|line, next| is_change(line) && is_change(next)) {
        let by_sign: BTreeMap<_, _> = block
            .iter()
            .filter_map(|line| line.split_at_checked(1))
            .map(|(sign, text)| ((sign, without_whitespace(text)), text))
            .collect();
        for line in block {
            let (sign, text) = line.split_at_checked(1).unwrap_or(("", line));
            let other_sign = if sign == "+" { "-" } else { "+" };
            shown.push(match by_sign.get(&(other_sign, without_whitespace(text))) {
                Some(other) if *other != text => format!("{sign}{}", with_symbols(text)),
                _ => expand_tabs(line),
            });
        }
    }
    shown.join("\n")
}

fn without_whitespace(text: &str) -> String {
    text.split_whitespace().collect()
}

/// Marks all whitespace but the spaces between words.
fn with_symbols(text: &str) -> String {
    let words = text.len() - text.trim_start().len()..text.trim_end().len();
    let symbols = text.char_indices().map(|(at, c)| match c {
        '\t' => "→   ",
        '\r' => "␍",
        ' ' if !words.contains(&at) => "·",
        '\u{a0}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{205f}' | '\u{3000}' => "␣",
        _ => &text[at..at + c.len_utf8()],
    });
    symbols.collect()
}

#[cfg(test)]
mod tests {
    use messaging_core::peer_text::terminal_safe;

    use super::reveal_whitespace;

    #[test]
    fn lines_that_differ_in_whitespace_look_different() {
        let lines = [
            "a b", "\ta b", " a b", "    a b", "a\tb", "a    b", "a b ", "a b\r", "a\u{a0}b", "",
            " ",
        ];
        for old in lines {
            for new in lines {
                let shown = terminal_safe(&reveal_whitespace(&format!("-{old}\n+{new}\n")));
                let rows: Vec<_> =
                    shown.lines().map(|row| row[1..].trim_end().replace('\u{a0}', " ")).collect();
                assert_eq!(rows[0] == rows[1], old == new, "{shown}");
            }
        }
    }

    #[test]
    fn other_lines_keep_their_indentation_without_symbols() {
        assert_eq!(reveal_whitespace(" \ta\n-\tb\n+\tc\né\n"), "     a\n-    b\n+    c\né\n");
    }
}
