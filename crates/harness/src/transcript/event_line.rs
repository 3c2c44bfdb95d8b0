//! Reads one line of a harness's output in bounded memory.
//! Spec: §11 "Workers"
//!
//! A model's whole answer is one string of one event. So a line past the limit is not dropped: each long
//! string in it keeps its end, and the event is then read as usual.

use std::io::{BufRead, Read as _};

use super::tail::{CUT_WORD_BYTES, RAW_BYTES};

/// The longest line that is kept whole.
pub(super) const EVENT_BYTES: usize = 16 * RAW_BYTES;
/// How much of a long string is kept. JSON takes at most six bytes for one, so the text overflows the
/// output's buffer, which marks the result as cut.
const KEPT_BYTES: usize = 7 * RAW_BYTES;
/// What replaces the start of a long string or line.
const CUT_MARK: &[u8] = b"[The start is cut.] ";

/// Returns the next line, or `None` at the end. A line that is too long even with shortened strings is empty.
pub(super) fn read(pipe: &mut impl BufRead) -> Option<Vec<u8>> {
    let mut line = Vec::new();
    loop {
        let bytes_left = EVENT_BYTES - line.len();
        pipe.by_ref().take(bytes_left as u64).read_until(b'\n', &mut line).ok()?;
        if line.len() < EVENT_BYTES || line.ends_with(b"\n") {
            return (!line.is_empty()).then_some(line);
        }

        line = if line.starts_with(b"{") {
            with_short_strings(&line, KEPT_BYTES)
        } else {
            [CUT_MARK, &line[EVENT_BYTES - KEPT_BYTES..]].concat()
        };
        if line.len() > EVENT_BYTES / 2 {
            return pipe.skip_until(b'\n').ok().map(|_| Vec::new());
        }
    }
}

/// Keeps at most the last `kept` bytes of each string in the start of a JSON text.
fn with_short_strings(json: &[u8], kept: usize) -> Vec<u8> {
    let mut shortened = Vec::new();
    let mut remaining_json = json;
    while let Some(quote) = remaining_json.iter().position(|byte| *byte == b'"') {
        let (before, after) = remaining_json.split_at(quote + 1);
        let length = character_starts(after).find(|at| after[*at] == b'"').unwrap_or(after.len());
        let (text, after) = after.split_at(length);
        let (closing_quote, after) = after.split_at(after.len().min(1));

        let start = start_of_end(text, kept);
        let cut_marker = if start > 0 { CUT_MARK } else { &[] };
        for piece in [before, cut_marker, &text[start..], closing_quote] {
            shortened.extend_from_slice(piece);
        }
        remaining_json = after;
    }
    shortened.extend_from_slice(remaining_json);
    shortened
}

/// Returns where the last `kept` bytes of a string begin. That is at white space if some is near, because
/// half a credential would not be recognised.
fn start_of_end(text: &[u8], kept: usize) -> usize {
    let earliest = text.len().saturating_sub(kept);
    if earliest == 0 {
        return 0;
    }

    let mut starts = character_starts(text).skip_while(|at| *at < earliest);
    let first = starts.next().unwrap_or(earliest);
    let is_space = |at: &usize| matches!(text[*at..], [b' ', ..] | [b'\\', b'n', ..]);
    starts.take(CUT_WORD_BYTES).find(is_space).unwrap_or(first)
}

/// Lists the offsets of the characters in a JSON string. An escaped surrogate pair is one character.
fn character_starts(text: &[u8]) -> impl Iterator<Item = usize> {
    let mut next = 0;
    std::iter::from_fn(move || {
        let start = next;
        next += match text.get(start..)? {
            [] => return None,
            [b'\\', b'u', b'd' | b'D', b'8' | b'9' | b'a' | b'b' | b'A' | b'B', ..] => 12,
            [b'\\', b'u', ..] => 6,
            [0xf0..=0xff, ..] => 4,
            [0xe0..=0xef, ..] => 3,
            [b'\\' | 0xc0..=0xdf, ..] => 2,
            _ => 1,
        };
        Some(start)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn event_that_is_shortened_at_any_byte_stays_valid_and_keeps_its_end() {
        let answer = r#"a\"é世👍\\\u00e9\ud83d\udc4d\t"#.repeat(4);
        let event = format!(r#"{{"type":"result","result":"{answer}END","cost":1}}"#);
        let whole: Value = serde_json::from_str(&event).unwrap();

        for (read, unread) in (0..event.len()).map(|at| event.as_bytes().split_at(at)) {
            let line = [&with_short_strings(read, 30)[..], unread].concat();
            let parsed: Value = serde_json::from_slice(&line).unwrap();
            let end = parsed["result"].as_str().unwrap().trim_start_matches("[The start is cut.] ");
            assert!(whole["result"].as_str().unwrap().ends_with(end) && end.ends_with("END"));
            assert_eq!((&parsed["type"], &parsed["cost"]), (&whole["type"], &whole["cost"]));
        }
        assert!(with_short_strings(event.as_bytes(), 30).len() < 90);
    }

    #[test]
    fn word_at_the_cut_is_dropped() {
        assert_eq!(with_short_strings(br#""a secret\nend""#, 9), br#""[The start is cut.] \nend""#);
    }
}
