//! Collects one page of a search's hits, and says what the page leaves out.
//! Spec: §11 "Shares"

use std::cmp::Reverse;
use std::collections::BTreeMap;

use messaging_core::search::{fold, unfolded_offset};

use super::page::{PAGE_BYTES, ResultPage};
use crate::commit::CommittedFile;
use crate::encoding::FileEncoding;
use crate::text;

/// How much of a matching line a search shows.
const EXCERPT_BYTES: usize = 300;
/// The longest list of folders with more hits.
const SUMMARY_BYTES: usize = 1500;

pub(super) struct FileSearch<'a> {
    /// The folded text to find.
    query: String,
    /// Whether the text was ASCII before it was folded.
    is_ascii: bool,
    is_whole_word: bool,
    page: ResultPage,
    /// The number of hits after the page, by file.
    later_hits: BTreeMap<&'a str, usize>,
    unreadable: Vec<&'a str>,
    binary: Vec<&'a str>,
    undecoded: Vec<&'a str>,
    /// Whether the page quotes a line of a file.
    pub(super) has_lines: bool,
}

impl<'a> FileSearch<'a> {
    pub(super) fn new(query: &str, is_whole_word: bool, page: usize) -> Self {
        Self {
            query: fold(query),
            is_ascii: query.is_ascii(),
            is_whole_word,
            page: ResultPage::new(page, PAGE_BYTES / 2),
            later_hits: BTreeMap::new(),
            unreadable: Vec::new(),
            binary: Vec::new(),
            undecoded: Vec::new(),
            has_lines: false,
        }
    }

    pub(super) fn match_name(&mut self, file: &'a CommittedFile) {
        if !file.is_readable() {
            self.unreadable.push(&file.path);
        }
        if self.find(&fold(&file.path)).is_some() {
            self.add_hit(&file.path, || file.path.clone());
        }
    }

    pub(super) fn match_lines(&mut self, path: &'a str, content: &str, encoding: FileEncoding) {
        let folded = fold(content);
        if !folded.contains(&self.query) {
            if encoding == FileEncoding::Binary {
                self.binary.push(path);
            } else if encoding != FileEncoding::Unicode && !self.is_ascii {
                self.undecoded.push(path);
            }
            return;
        }

        for (index, (line, folded_line)) in content.lines().zip(folded.lines()).enumerate() {
            let Some(column) = self.find(folded_line) else { continue };
            self.add_hit(path, || format!("{path}:{}: {}", index + 1, excerpt(line, column)));
            self.has_lines |= self.later_hits.is_empty() && self.page.has_rows();
        }
    }

    fn find(&self, line: &str) -> Option<usize> {
        let is_in_word = |character: char| character.is_alphanumeric() || character == '_';
        line.match_indices(&self.query).map(|(column, _)| column).find(|&column| {
            let after = &line[column + self.query.len()..];
            !self.is_whole_word
                || !(line[..column].ends_with(is_in_word) || after.starts_with(is_in_word))
        })
    }

    fn add_hit(&mut self, path: &'a str, row: impl FnOnce() -> String) {
        if !self.later_hits.is_empty() || self.page.push(&row()).is_break() {
            *self.later_hits.entry(path).or_default() += 1;
        }
    }

    pub(super) fn finish(self) -> String {
        let mut result = self.page.finish("No matches.");
        result.extend(summarize_folders(&self.later_hits));

        for (reason, paths) in [
            ("they are too large or not downloaded", self.unreadable),
            ("they are binary", self.binary),
            ("their encoding is unknown and the text is not ASCII", self.undecoded),
        ] {
            if !paths.is_empty() {
                let names = text::shorten(&paths.join(", "), EXCERPT_BYTES);
                result +=
                    &format!("\n[Files not searched ({}), because {reason}: {names}]", paths.len());
            }
        }
        result
    }
}

fn excerpt(line: &str, folded_column: usize) -> String {
    let column = unfolded_offset(line, folded_column);
    let start = text::prefix(line, column.saturating_sub(EXCERPT_BYTES / 2)).len();
    let mark = if start > 0 { "[cut] " } else { "" };
    format!("{mark}{}", text::shorten(line[start..].trim(), EXCERPT_BYTES))
}

/// Adds up the hits at the first level at which their paths differ, largest first.
fn summarize_folders(hits: &BTreeMap<&str, usize>) -> Option<String> {
    let first = hits.keys().next()?;
    let last = hits.keys().next_back()?;
    let common = first.bytes().zip(last.bytes()).take_while(|(left, right)| left == right).count();

    let mut totals = BTreeMap::<&str, usize>::new();
    for (path, count) in hits {
        let slash = path.match_indices('/').find(|(index, _)| *index >= common);
        *totals.entry(slash.map_or(path, |(index, _)| &path[..=index])).or_default() += count;
    }
    let mut totals = Vec::from_iter(totals);
    totals.sort_by_key(|(_, count)| Reverse(*count));

    let entries: Vec<_> = totals.iter().map(|(path, count)| format!("{path} ({count})")).collect();
    Some(format!(
        "\n[More hits: {}, in {}. Narrow the search with path or word.]",
        hits.values().sum::<usize>(),
        text::shorten(&entries.join(", "), SUMMARY_BYTES)
    ))
}
