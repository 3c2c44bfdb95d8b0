//! Turns terminal output, such as a CI log, into the text that a person would have seen.
//! Spec: §11
//!
//! `output::clean` does not fit here: it redacts credentials and changes line ends, and a diff must stay exact.
//! Neither does `anstream`: it removes every escape sequence with its content, so a patch could hide code in one.

use messaging_core::output::without_escapes;

/// The start of a colour code.
const CSI: &str = "\u{1b}[";
/// The same as `gh run view --log` and `cat -v` print it.
const PRINTED_CSI: &str = "^[[";

/// Removes colours, links, titles, overwritten progress lines, NULs and GitLab's section markers.
///
/// From the start of a diff on, lines lose only colours and NULs. Otherwise a patch could hide code from its reviewer,
/// behind a carriage return or inside an escape sequence.
pub(super) fn from_terminal_output(output: &str) -> String {
    // Without any line feed, these end the lines, as on an old Mac or after `find -print0`.
    let output = if output.contains('\n') {
        output.replace('\0', "")
    } else {
        output.replace(['\r', '\0'], "\n")
    };

    let mut text = String::with_capacity(output.len());
    let mut is_in_diff = false;
    for line in output.split_inclusive('\n') {
        let uncoloured_line = without_colours(line, CSI);
        // A diff has no end that its author could not imitate.
        is_in_diff |= starts_a_diff(&uncoloured_line);
        text += &if is_in_diff { uncoloured_line } else { visible_line(line) };
    }
    text
}

/// Whether a line is the header of a unified, context or normal diff, or of a hunk. It may have a
/// prefix, as from `git log --graph` or `cat -n`.
fn starts_a_diff(line: &str) -> bool {
    let is_range = |range: &str| {
        !range.is_empty() && range.bytes().all(|byte| byte.is_ascii_digit() || byte == b',')
    };
    let only_word = line.trim().rsplit(char::is_control).next().unwrap_or_default().trim();
    let is_normal_hunk = only_word
        .split_once(['a', 'c', 'd'])
        .is_some_and(|(old, new)| is_range(old) && is_range(new));
    is_normal_hunk
        || only_word == "***************"
        || ["@@ -", "diff --git "].iter().any(|header| line.contains(header))
}

/// Returns what a terminal would show of a line, with its line end.
fn visible_line(line: &str) -> String {
    let content = line.trim_end_matches(['\r', '\n']);
    let line_end = ["\r\n", "\n"].into_iter().find(|end| line.ends_with(*end)).unwrap_or_default();

    // Spinners go back to the first column with these sequences.
    let content = content.replace("\u{1b}[1G", "\r").replace("\u{1b}[G", "\r");
    let content = without_escapes(&without_colours(&content, PRINTED_CSI));
    let line_redraws: String = content.split_inclusive('\r').map(without_section_marker).collect();
    let last_redraw = match line_redraws.rsplit('\r').find(|version| !version.trim().is_empty()) {
        Some(version) => version,
        None if content.contains('\r') => return String::new(),
        None => &line_redraws,
    };

    let mut visible_text = String::with_capacity(last_redraw.len());
    for c in last_redraw.chars() {
        match c {
            '\u{8}' => _ = visible_text.pop(),
            '\u{7}' | '\u{e}' | '\u{f}' | '\u{feff}' => {}
            _ => visible_text.push(c),
        }
    }
    visible_text + line_end
}

/// Removes the sequences that set a colour, and those that erase the rest of a line, which `grep` adds to each.
fn without_colours(line: &str, start: &str) -> String {
    let mut pieces = line.split(start);
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let after_numbers = piece.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
        match after_numbers.strip_prefix(['m', 'K']) {
            Some(rest) => text.push_str(rest),
            None => text.extend([start, piece]),
        }
    }
    text
}

/// Removes a trailing `section_start:TIME:NAME` or `section_end:TIME:NAME` with its carriage return.
fn without_section_marker(piece: &str) -> &str {
    let text_before_marker = |marker: &&str| {
        let (before, rest) = piece.strip_suffix('\r')?.rsplit_once(*marker)?;
        rest.starts_with(|c: char| c.is_ascii_digit()).then_some(before)
    };
    ["section_start:", "section_end:"].iter().find_map(text_before_marker).unwrap_or(piece)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[track_caller]
    fn check(cases: &[(&str, &str)]) {
        for (output, text) in cases {
            assert_eq!(from_terminal_output(output), *text, "{output:?}");
        }
    }

    #[test]
    fn colours_links_and_titles_are_removed() {
        check(&[
            ("\x1b[1;31merror\x1b[0m: x\r\n", "error: x\r\n"),
            ("\x1b[38:5:9mred\x1b(B\x1b[m\x0f\n", "red\n"),
            ("\x1b]0;title\x07see \x1b]8;;https://x\x1b\\a.rs\x1b]8;;\x1b\\\n", "see a.rs\n"),
            ("\x1b_bk;t=1\x07step\n", "step\n"),
            ("^[[36;1mnpm test^[[0m ^[[:alpha:]]\n", "npm test ^[[:alpha:]]\n"),
        ]);
    }

    #[test]
    fn progress_line_keeps_its_last_version() {
        check(&[
            ("10%\r50%\r100%\ndone\n", "100%\ndone\n"),
            ("|\x1b[2K\x1b[1G/\x1b[2K\x1b[1Gadded 3\n", "added 3\n"),
            ("failed\r\x1b[0m\n", "failed\n"),
            ("failed\r\r\n", "failed\r\n"),
            ("wait |\x08/\x08ok\n", "wait ok\n"),
        ]);
    }

    #[test]
    fn gitlab_sections_keep_their_headers_and_output() {
        check(&[
            ("\x1b[0Ksection_start:17:build[collapsed=true]\r\x1b[0KBuild\n", "Build\n"),
            ("a\n\x1b[0Ksection_end:18:build\r\x1b[0K\nb\n", "a\nb\n"),
            ("ok. section_end:18:a\r\x1b[0Ksection_start:18:b\r\x1b[0KTest\n", "ok. Test\n"),
            ("echo section_end:18:a\n", "echo section_end:18:a\n"),
        ]);
    }

    #[test]
    fn other_line_ends_and_marks_lose_no_text() {
        check(&[
            ("one\rtwo\r", "one\ntwo\n"),
            ("a.rs\0b.rs\0", "a.rs\nb.rs\n"),
            ("\u{feff}a\0\n\u{feff}b\r\0\n", "a\nb\r\n"),
        ]);
    }

    #[test]
    fn diff_loses_only_its_colours() {
        let hunk = "\tcontext\n+evil()\r# fine\r\n\n \x1b]evil()\n> a\x08 ^[[0m\n";
        for header in [
            "@@ -1 +1 @@",
            "| @@@ -1 -1 +1 @@@",
            "diff --git a/x b/x",
            "1,2c3",
            "  7\t0a1",
            "***************",
        ] {
            let coloured = format!("1%\r2%\n\x1b[36m{header}\x1b[m\n\x1b[32m{hunk}\x1b[m");
            assert_eq!(from_terminal_output(&coloured), format!("2%\n{header}\n{hunk}"));
        }
    }

    proptest! {
        #[test]
        fn text_without_controls_is_unchanged(text in "([ -\\]a-zé\u{a0}\t]{0,20}\r?\n){0,9}") {
            prop_assert_eq!(from_terminal_output(&text), text);
        }
    }
}
