//! Decides whether an edit wrote one of the lines that a person asks about.
//! Spec: §11 "Answers"

use std::cell::OnceCell;
use std::cmp::Reverse;
use std::collections::BTreeSet;

use messaging_core::time::Ms;
use messaging_worktree::repository::Repository;

use crate::change::{ChangedLines, CodeChange};
use crate::code_text::{CodeText, count_alphanumeric, is_distinctive, without_layout};
use crate::commit::last_use_time;
use crate::contents::{CommitDiff, read_file};
use crate::diff::{DiffHunk, DiffLine, FileDiff, LineKind, of_kind};
use crate::edit::{FileEdit, TextReplacement};

/// How many lines of a range are looked for, starting with the longest.
const MAX_LINES: usize = 24;
/// How many of them may lead to an edit under another path.
const MAX_MOVED_LINES: usize = 3;
const MAX_WORDS: usize = 3;
/// How many places of a line in one edit are checked, starting with the best.
const MAX_MATCHES: usize = 3;
/// How many of the lines that a run removed count as replaced.
const MAX_REPLACED: usize = 200;
const SIMILAR_BYTES: usize = 4;

pub(super) struct AskedLines {
    pub(super) path: String,
    /// The file as the change left it.
    pub(super) file_text: String,
    code: CodeText,
    lines: Vec<AskedLine>,
    are_removed: bool,
}

struct AskedLine {
    number: usize,
    /// It and the lines that it replaced are without layout.
    text: String,
    replaced: Vec<String>,
    /// The line as the file has it.
    source: String,
    /// Whether the commit removed it with other white space, as when it left a loop in Python.
    is_respaced: bool,
    /// Its longest words, which a record with that line must have.
    words: Vec<String>,
    /// When an earlier commit last had it.
    last_use: OnceCell<Option<Ms>>,
}

/// One hunk of an edit.
struct EditedCode<'a> {
    new_lines: Vec<&'a DiffLine>,
    new: CodeText,
    removed: CodeText,
}

impl AskedLines {
    pub(super) fn read(
        repository: &Repository,
        change: &CodeChange,
        changed: &ChangedLines,
        diff: &CommitDiff,
    ) -> Self {
        let commit = if changed.is_filtered { None } else { change.commit.as_ref() };
        let id = commit.map(|commit| commit.id.as_str());
        let file_text = read_file(repository, id, &changed.path).unwrap_or_default();
        let file_lines: Vec<_> = file_text.lines().collect();

        let mut texts: Vec<_> = changed
            .lines
            .iter()
            .filter_map(|line| {
                let in_file = || file_lines.get(line.number.checked_sub(1)?).copied();
                Some((
                    line.number,
                    if changed.are_removed { line.text.as_str() } else { in_file()? },
                ))
            })
            .filter(|(_, text)| !without_layout(text).is_empty())
            .collect();
        texts.sort_by_cached_key(|(_, text)| Reverse(count_alphanumeric(text)));

        let file_diff = diff.file(&changed.path);
        let removed = file_diff.iter().flat_map(|file| file.lines());
        let removed: BTreeSet<_> = removed
            .filter(|line| line.kind == LineKind::Removed)
            .map(|line| without_layout(&line.text))
            .collect();
        let to_line = |(number, text): (usize, &str)| AskedLine {
            number,
            text: without_layout(text),
            replaced: file_diff.map(|file| replaced_lines(file, number)).unwrap_or_default(),
            source: text.trim_end().to_owned(),
            is_respaced: removed.contains(&without_layout(text)),
            words: longest_words(text),
            last_use: OnceCell::new(),
        };
        let lines = texts.into_iter().take(MAX_LINES).map(to_line).collect();
        let code = CodeText::of(file_lines);
        Self {
            path: changed.path.clone(),
            code,
            lines,
            are_removed: changed.are_removed,
            file_text,
        }
    }

    pub(super) const fn count(&self) -> usize {
        self.lines.len()
    }

    /// Lists the indices of the lines that are long enough to tell.
    pub(super) fn distinctive(&self) -> impl Iterator<Item = usize> {
        (0..self.lines.len()).filter(|index| is_distinctive(&self.lines[*index].text))
    }

    pub(super) fn distance_to(&self, number: usize) -> usize {
        self.lines.iter().map(|line| line.number.abs_diff(number)).min().unwrap_or(number)
    }

    /// Lists the words of the few lines that may lead to an edit under another path.
    pub(super) fn moved_words(&self) -> impl Iterator<Item = &[String]> {
        let words = self.lines.iter().map(|line| &line.words[..]);
        words.filter(|words| words.first().is_some_and(|word| word.len() > 3)).take(MAX_MOVED_LINES)
    }

    pub(super) fn all_words(&self) -> Option<Vec<Vec<String>>> {
        self.lines
            .iter()
            .map(|line| Some(line.words.clone()).filter(|words| !words.is_empty()))
            .collect()
    }

    /// Whether an edit adds the words of an asked line. Only then is it worth comparing under another path.
    pub(super) fn may_be_in(&self, edit: &FileEdit) -> bool {
        let added = || edit.hunks.iter().flat_map(|hunk| of_kind(&hunk.lines, LineKind::Added));
        let is_in = |text: &str| {
            self.moved_words().any(|words| words.iter().all(|word| text.contains(word)))
        };
        !self.are_removed && added().any(|line| is_in(&line.text))
    }

    /// Returns the indices of the lines that an edit wrote. `drafts` has the lines that its conversation wrote before.
    pub(super) fn written_by(&self, edit: &FileEdit, drafts: &BTreeSet<String>) -> Vec<usize> {
        let hunks: Vec<_> = edit.hunks.iter().map(EditedCode::of).collect();
        let is_written = |line: &AskedLine| {
            if self.are_removed {
                return is_removed_by(line, &hunks);
            }
            let explains = |part: &TextReplacement| {
                line.replaced.iter().any(|old| part.explains(old, &line.text))
                    || drafts.iter().any(|old| part.apply_to(old).as_ref() == Some(&line.text))
            };
            self.is_added_by(line, &hunks, line.is_respaced_by(edit))
                || edit.replacements.iter().any(explains)
        };
        (0..self.lines.len()).filter(|index| is_written(&self.lines[*index])).collect()
    }

    /// Whether a commit up to `parent` already had a line that was written at this time. Somebody has then written it again.
    pub(super) fn is_used_up(
        &self,
        index: usize,
        at: Ms,
        repository: &Repository,
        parent: &str,
    ) -> bool {
        let line = &self.lines[index];
        let find = || last_use_time(repository, parent, &self.path, line.source.trim_start());
        self.code.count(&line.text) == 1
            && line.last_use.get_or_init(find).is_some_and(|used| used >= at)
    }

    /// Adds the lines of an edit to `drafts`, because a later `sed` may change a part of one before it is committed.
    pub(super) fn add_drafts(&self, edit: &FileEdit, drafts: &mut BTreeSet<String>) {
        let known = self.lines.iter().flat_map(|line| &line.replaced).chain(&*drafts);
        let mut lines = Vec::new();
        for old in known {
            lines.extend(edit.replacements.iter().filter_map(|part| part.apply_to(old)));
        }
        let added = edit.hunks.iter().flat_map(|hunk| of_kind(&hunk.lines, LineKind::Added));
        lines.extend(added.map(|line| without_layout(&line.text)));

        // Only a line that starts or ends like an asked one can become it.
        let is_similar = |draft: &String| {
            self.lines.iter().any(|line| {
                draft.bytes().take(SIMILAR_BYTES).eq(line.text.bytes().take(SIMILAR_BYTES))
                    || draft.bytes().rev().take(SIMILAR_BYTES).eq(line
                        .text
                        .bytes()
                        .rev()
                        .take(SIMILAR_BYTES))
            })
        };
        let room = MAX_REPLACED.saturating_sub(drafts.len());
        drafts.extend(lines.into_iter().filter(is_similar).take(room));
    }

    /// A line counts if it, with the neighbours that the edit has too, can be told from every other place in the file.
    fn is_added_by(&self, line: &AskedLine, hunks: &[EditedCode<'_>], is_respaced: bool) -> bool {
        let index = line.number - 1;
        let mut matches = Vec::new();
        let mut removed_count = 0;
        for hunk in hunks {
            for found in self.code.find_line(index, &hunk.new) {
                if hunk.new_lines[found.lines].iter().any(|line| line.kind == LineKind::Added) {
                    matches.push((hunk, found.shared));
                }
            }
            removed_count += self.code.find_line(index, &hunk.removed).len();
        }
        // The edit has only moved or reformatted it.
        if matches.len() <= removed_count && !is_respaced {
            return false;
        }

        matches.sort_by_key(|(_, shared)| Reverse(shared.len()));
        matches.iter().take(MAX_MATCHES).any(|(hunk, shared)| {
            let has_replaced = || line.replaced.iter().any(|old| hunk.removed.count(old) > 0);
            let in_edit: usize = hunks.iter().map(|hunk| hunk.new.count(shared)).sum();
            (is_distinctive(shared) || has_replaced()) && in_edit >= self.code.count(shared)
        })
    }
}

impl AskedLine {
    /// Whether an edit gave it the white space that the commit gave it.
    fn is_respaced_by(&self, edit: &FileEdit) -> bool {
        let count = |kind| {
            let lines = edit.hunks.iter().flat_map(|hunk| of_kind(&hunk.lines, kind));
            lines.filter(|line| line.text.trim_end() == self.source).count()
        };
        self.is_respaced && count(LineKind::Added) > count(LineKind::Removed)
    }
}

impl<'a> EditedCode<'a> {
    fn of(hunk: &'a DiffHunk) -> Self {
        let new_lines: Vec<_> =
            hunk.lines.iter().filter(|line| line.kind != LineKind::Removed).collect();
        let new = CodeText::of(new_lines.iter().map(|line| line.text.as_str()));
        let removed =
            CodeText::of(of_kind(&hunk.lines, LineKind::Removed).map(|line| line.text.as_str()));
        Self { new_lines, new, removed }
    }
}

fn is_removed_by(line: &AskedLine, hunks: &[EditedCode<'_>]) -> bool {
    let is_removed =
        |hunk: &EditedCode<'_>| hunk.removed.count(&line.text) > hunk.new.count(&line.text);
    is_distinctive(&line.text) && hunks.iter().any(is_removed)
}

/// Lists the lines that were removed where the line with this number was added.
fn replaced_lines(file: &FileDiff, number: usize) -> Vec<String> {
    let run =
        file.runs().find(|run| of_kind(run, LineKind::Added).any(|line| line.number == number));
    let removed = of_kind(run.unwrap_or_default(), LineKind::Removed).take(MAX_REPLACED);
    removed
        .map(|line| without_layout(&line.text))
        .filter(|text| count_alphanumeric(text) > 0)
        .collect()
}

/// JSON may escape any character but these.
fn longest_words(line: &str) -> Vec<String> {
    let words =
        line.split(|character: char| !character.is_ascii_alphanumeric() && character != '_');
    let mut words: Vec<_> = words.filter(|word| word.len() > 1).collect();
    words.sort_by_key(|word| Reverse(word.len()));
    words.into_iter().take(MAX_WORDS).map(str::to_owned).collect()
}
