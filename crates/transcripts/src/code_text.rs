//! Compares code without regard to its layout.
//! Spec: §11 "Answers"
//!
//! A formatter changes spaces, line breaks, quotes, commas and semicolons. So a [`CodeText`] joins lines without those,
//! and remembers where each line began. `f(a, 'b')` then equals the four lines `f(`, `a,`, `"b",` and `)`, but `a > b` still
//! differs from `a >= b`, `[1, 0]` from `[10]`, and `', '` from `','`.

use std::ops::Range;

use memchr::memmem;

/// A text with fewer letters and digits could be anybody's.
pub(crate) const DISTINCTIVE_CHARS: usize = 12;
/// Follows each word, so that two words do not become one.
pub(crate) const WORD_END: char = ' ';
/// Stands for a space in a string, which must differ from the end of a word.
const STRING_SPACE: char = '␣';
const QUOTES: [char; 3] = ['"', '\'', '`'];
/// How many places of one line are compared. A table can repeat a line thousands of times.
const MAX_PLACES: usize = 200;
/// How many lines on each side can help to identify a line.
const NEIGHBOURS: usize = 3;
/// How far two texts are compared on each side of a line.
const COMPARED_BYTES: usize = 600;

/// Lines without their layout.
#[derive(Debug)]
pub(crate) struct CodeText {
    text: String,
    /// Where each line starts, and where the last one ends.
    starts: Vec<usize>,
}

/// A place where another text has a line.
pub(crate) struct LineMatch<'a> {
    /// The other text's lines that hold it.
    pub(crate) lines: Range<usize>,
    /// The line, with the neighbours that both texts have.
    pub(crate) shared: &'a str,
}

impl CodeText {
    pub(crate) fn of<'a>(lines: impl IntoIterator<Item = &'a str>) -> Self {
        let mut text = String::new();
        let mut starts = vec![0];
        for line in lines {
            push_without_layout(&mut text, line, None);
            starts.push(text.len());
        }
        Self { text, starts }
    }

    pub(crate) const fn byte_count(&self) -> usize {
        self.text.len()
    }

    /// Returns a line without its layout. Lines count from 0.
    pub(crate) fn line(&self, index: usize) -> &str {
        match self.starts.get(index..index.saturating_add(2)) {
            Some(&[start, end]) => &self.text[start..end],
            _ => "",
        }
    }

    /// Finds a line in another text, also where that has wrapped it differently. A blank line is found nowhere.
    pub(crate) fn find_line<'a>(&'a self, index: usize, other: &Self) -> Vec<LineMatch<'a>> {
        let line = self.line(index);
        if line.is_empty() {
            return Vec::new();
        }
        memmem::find_iter(other.text.as_bytes(), line)
            .take(MAX_PLACES)
            .filter_map(|position| self.match_at(index, other, position))
            .collect()
    }

    /// Extends a match on both sides, to where both texts have a line break.
    fn match_at(&self, index: usize, other: &Self, position: usize) -> Option<LineMatch<'_>> {
        let start = self.starts[index];
        let end = self.starts[index + 1];
        let other_end = position + (end - start);
        let (own_before, own_after) = self.around(start..end);
        let (other_before, other_after) = other.around(position..other_end);
        let before = count_equal(own_before.iter().rev(), other_before.iter().rev());
        let after = count_equal(own_after.iter(), other_after.iter());

        let earlier = self.starts[..=index].iter().rev().map(|earlier| start - earlier);
        let later = self.starts[index + 1..].iter().map(|later| later - end);
        let left = shared_extent(earlier, before, |bytes| other.has_break_at(position - bytes))?;
        let right = shared_extent(later, after, |bytes| other.has_break_at(other_end + bytes))?;

        let line_at = |byte| other.starts.partition_point(|start| *start <= byte) - 1;
        Some(LineMatch {
            lines: line_at(position)..line_at(other_end - 1) + 1,
            shared: &self.text[start - left..end + right],
        })
    }

    /// Counts how often it has a text as whole lines.
    pub(crate) fn count(&self, text: &str) -> usize {
        memmem::find_iter(self.text.as_bytes(), text)
            .filter(|start| self.has_break_at(*start) && self.has_break_at(start + text.len()))
            .count()
    }

    fn around(&self, range: Range<usize>) -> (&[u8], &[u8]) {
        (&self.text.as_bytes()[..range.start], &self.text.as_bytes()[range.end..])
    }

    fn has_break_at(&self, byte: usize) -> bool {
        self.starts.binary_search(&byte).is_ok()
    }
}

/// Returns a line without its layout.
pub(crate) fn without_layout(line: &str) -> String {
    let mut text = String::with_capacity(line.len());
    push_without_layout(&mut text, line, None);
    text
}

/// Does the same for a part of a line that starts inside a string.
pub(crate) fn without_layout_in_string(part: &str) -> String {
    let mut text = String::with_capacity(part.len());
    let quote = part.chars().find(|character| QUOTES.contains(character));
    push_without_layout(&mut text, part, quote.or(Some('"')));
    text
}

pub(crate) fn count_alphanumeric(text: &str) -> usize {
    text.chars().filter(|character| character.is_alphanumeric()).count()
}

pub(crate) fn is_distinctive(text: &str) -> bool {
    count_alphanumeric(text) >= DISTINCTIVE_CHARS
}

fn push_without_layout(text: &mut String, line: &str, mut open_quote: Option<char>) {
    let is_word = |character: char| character.is_ascii_alphanumeric() || character == '_';
    let mut previous = ' ';
    for character in line.trim_end().chars() {
        if is_word(previous) && !is_word(character) {
            text.push(WORD_END);
        }

        let is_in_string = open_quote.is_some();
        let is_escaped = is_in_string && previous == '\\';
        let is_lifetime = !is_in_string && character == '\'' && matches!(previous, '&' | '<');
        match character {
            _ if QUOTES.contains(&character) => {
                if !is_escaped && !is_lifetime {
                    open_quote = open_quote
                        .map_or(Some(character), |open| (open != character).then_some(open));
                }
                text.push(if character == '`' { character } else { '"' });
            }
            ' ' if is_in_string => text.push(STRING_SPACE),
            _ if is_in_string => text.push(character),
            ',' | ';' | '\u{feff}' => {}
            _ if character.is_whitespace() => {}
            _ => text.push(character),
        }
        // An escaped backslash escapes nothing itself.
        previous = if is_escaped && character == '\\' { ' ' } else { character };
    }
    if is_word(previous) {
        text.push(WORD_END);
    }
}

fn count_equal<'a>(
    one: impl Iterator<Item = &'a u8>,
    other: impl Iterator<Item = &'a u8>,
) -> usize {
    one.zip(other).take(COMPARED_BYTES).take_while(|(one, other)| one == other).count()
}

/// Returns how many bytes on one side of a line are whole lines in both texts. `breaks` has the distances to the own line breaks.
fn shared_extent(
    breaks: impl Iterator<Item = usize>,
    equal_bytes: usize,
    is_shared: impl Fn(usize) -> bool,
) -> Option<usize> {
    let mut breaks = breaks.take_while(|bytes| *bytes <= equal_bytes);
    let nearest = breaks.find(|bytes| is_shared(*bytes))?;
    Some(breaks.take(NEIGHBOURS).filter(|bytes| is_shared(*bytes)).last().unwrap_or(nearest))
}
