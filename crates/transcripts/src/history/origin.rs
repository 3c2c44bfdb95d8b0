//! Finds where a commit removed a line that it also added, which means that it moved or reformatted the line.
//! Spec: §11 "Answers"

use std::collections::BTreeMap;

use crate::change::ChangedLine;
use crate::code_text::{CodeText, count_alphanumeric, without_layout};
use crate::contents::CommitDiff;
use crate::diff::{DiffLine, FileDiff, LineKind, of_kind};

/// How many letters and digits must have moved together, as in `git blame -M` and `-C`.
const MOVED_CHARS: usize = 20;
const MOVED_CHARS_BETWEEN_FILES: usize = 40;
/// How many bytes are searched for one file's lines, which takes about a second.
const MAX_SEARCHED_BYTES: usize = 2_000_000_000;
/// Stands between two runs, so that no match reaches from one into the next.
const SEPARATOR: &str = "\0";

/// All lines that a commit removed.
pub(super) struct RemovedLines<'a> {
    diff: &'a CommitDiff,
    text: CodeText,
    /// The file, run and old number of each line of that text.
    places: Vec<(&'a FileDiff, &'a [DiffLine], usize)>,
}

impl<'a> RemovedLines<'a> {
    pub(super) fn of(diff: &'a CommitDiff) -> Self {
        let mut texts = Vec::new();
        let mut places = Vec::new();
        for file in &diff.files {
            for run in file.runs() {
                for line in of_kind(run, LineKind::Removed) {
                    texts.push(line.text.as_str());
                    places.push((file, run, line.old_number));
                }
                texts.push(SEPARATOR);
                places.push((file, run, 0));
            }
        }
        Self { diff, text: CodeText::of(texts), places }
    }

    /// Returns the lines of `path` that were there before, by their old path and with their old numbers.
    /// `has_same_spacing` gets an old path, a line's number there, and its number now.
    pub(super) fn find_origins(
        &self,
        path: &str,
        lines: &[ChangedLine],
        mut has_same_spacing: impl FnMut(&str, usize, usize) -> bool,
    ) -> BTreeMap<String, Vec<ChangedLine>> {
        let mut origins = BTreeMap::<_, Vec<_>>::new();
        let Some(file) = self.diff.file(path) else { return origins };
        let mut by_number = BTreeMap::<_, Vec<_>>::new();
        for line in lines {
            by_number.entry(line.number).or_default().push(line);
        }

        let mut searches_left = MAX_SEARCHED_BYTES / self.text.byte_count().max(1);
        for run in file.runs() {
            let removed: Vec<_> = of_kind(run, LineKind::Removed).collect();
            let added = CodeText::of(of_kind(run, LineKind::Added).map(|line| line.text.as_str()));
            for (index, added_line) in of_kind(run, LineKind::Added).enumerate() {
                let Some(lines) = by_number.get(&added_line.number) else { continue };
                let mut add = |old_file: &FileDiff, number| {
                    if !has_same_spacing(&old_file.old_path, number, added_line.number) {
                        return;
                    }
                    let moved = lines.iter().map(|line| ChangedLine { number, ..(*line).clone() });
                    origins.entry(old_file.old_path.clone()).or_default().extend(moved);
                };

                // A formatter mostly changes lines one for one, and that needs no search.
                let text = added.line(index);
                if let Some(old) = removed.get(index)
                    && !text.is_empty()
                    && without_layout(&old.text) == text
                {
                    add(file, old.old_number);
                } else if searches_left > 0 {
                    searches_left -= 1;
                    for (old_file, _, number) in self.find_origin(file, run, &added, index) {
                        add(old_file, *number);
                    }
                }
            }
        }
        origins
    }

    /// Returns the removed lines that one added line of a run was made from.
    fn find_origin(
        &self,
        file: &FileDiff,
        run: &[DiffLine],
        added: &CodeText,
        index: usize,
    ) -> &[(&'a FileDiff, &'a [DiffLine], usize)] {
        let candidates = added.find_line(index, &self.text).into_iter().filter_map(|found| {
            let (old_file, old_run, _) = self.places[found.lines.start];
            let is_in_place = std::ptr::eq(old_run, run);
            let needed =
                if old_file.path == file.path { MOVED_CHARS } else { MOVED_CHARS_BETWEEN_FILES };
            let chars = count_alphanumeric(found.shared);
            (is_in_place || chars >= needed).then_some((is_in_place, chars, found.lines))
        });
        let best = candidates.max_by_key(|(is_in_place, chars, _)| (*is_in_place, *chars));
        best.map_or(&[], |(.., lines)| &self.places[lines])
    }
}
