//! One change that a question can be about: a commit or the uncommitted work, with its lines at the place.
//! Spec: §11 "Answers"

use std::collections::BTreeSet;

use messaging_worktree::repository::Repository;

use crate::code_text::without_layout;
use crate::commit::CommitSummary;
use crate::contents::{CommitDiff, read_file, read_patch};
use crate::diff::{FileDiff, LineKind, of_kind};
use crate::error::PlaceError;
use crate::reference::LineRange;

/// A change.
#[derive(Clone, Debug, Default)]
pub struct CodeChange {
    /// `None` if it is not committed.
    pub commit: Option<CommitSummary>,
    /// What it did at the place. `None` if the question is about the whole commit.
    pub lines: Option<ChangedLines>,
}

/// The lines of one file that a change added, or else those that it removed.
#[derive(Clone, Debug, Default)]
pub struct ChangedLines {
    /// The file's path in that commit.
    pub path: String,
    /// The lines, in their order.
    pub lines: Vec<ChangedLine>,
    /// Whether the change removed them.
    pub are_removed: bool,
    /// Whether git stores the file through a filter. The commit is then only one that changed the file.
    pub is_filtered: bool,
}

/// One of those lines.
#[derive(Clone, Debug)]
pub struct ChangedLine {
    /// Its number in the version that the person asked about.
    pub asked_number: usize,
    /// Its text in that version.
    pub text: String,
    /// Its number after the change. For a removed line, that of the next one.
    pub(crate) number: usize,
}

impl CodeChange {
    /// Describes a commit, or what it did to some of its lines.
    #[must_use]
    pub fn of_commit(
        repository: &Repository,
        commit: CommitSummary,
        range: Option<&LineRange>,
    ) -> Self {
        let lines = range.and_then(|range| {
            let diff = CommitDiff::read(repository, Some(&commit), Some(&range.path));
            let changed = diff.file(&range.path).and_then(|file| {
                ChangedLines::added_in(file, range)
                    .or_else(|| ChangedLines::removed_in(file, range))
            });
            changed.or_else(|| ChangedLines::behind_filter(repository, range))
        });
        Self { commit: Some(commit), lines }
    }

    /// Returns the first 4 MiB of its commit's patch.
    pub fn patch(&self, repository: &Repository) -> Result<String, PlaceError> {
        read_patch(repository, self.commit.as_ref(), &[], &[])
    }
}

impl ChangedLines {
    /// Returns where the commit has the lines. For removed ones, those are their two neighbours.
    #[must_use]
    pub fn range(&self) -> LineRange {
        let numbers = || self.lines.iter().map(|line| line.number);
        let first = numbers().min().unwrap_or(1).saturating_sub(self.are_removed.into()).max(1);
        LineRange { path: self.path.clone(), first, last: numbers().max().unwrap_or(first) }
    }

    /// Takes lines of a file as they are.
    pub(crate) fn of_text(text: &str, range: &LineRange) -> Self {
        let numbered = (1..).zip(text.lines()).take(range.last).skip(range.first.saturating_sub(1));
        let lines = numbered.map(|(number, text)| ChangedLine::at(number, text)).collect();
        Self { path: range.path.clone(), lines, ..Self::default() }
    }

    fn added_in(file: &FileDiff, range: &LineRange) -> Option<Self> {
        let lines: Vec<_> = file
            .lines()
            .filter(|line| line.kind == LineKind::Added && range.has(line.number))
            .map(|line| ChangedLine::at(line.number, &line.text))
            .collect();
        (!lines.is_empty()).then(|| Self { path: file.path.clone(), lines, ..Self::default() })
    }

    /// Takes the lines that a change removed within a range, where it did not put as many in their place.
    pub(crate) fn removed_in(file: &FileDiff, range: &LineRange) -> Option<Self> {
        let mut lines = Vec::new();
        for run in file.runs().filter(|run| range.has(run[0].number)) {
            let with_text = |kind| of_kind(run, kind).filter(|line| !line.text.trim().is_empty());
            // A formatter that joins lines removes nothing.
            let bytes = |kind| -> usize {
                with_text(kind).map(|line| without_layout(&line.text).len()).sum()
            };
            if with_text(LineKind::Removed).count() > with_text(LineKind::Added).count()
                && bytes(LineKind::Removed) > bytes(LineKind::Added)
            {
                let added: BTreeSet<_> =
                    with_text(LineKind::Added).map(|line| without_layout(&line.text)).collect();
                let removed = with_text(LineKind::Removed)
                    .filter(|line| !added.contains(&without_layout(&line.text)));
                lines.extend(removed.map(|line| ChangedLine::at(line.number, &line.text)));
            }
        }
        let path = file.path.clone();
        (!lines.is_empty()).then_some(Self { path, lines, are_removed: true, is_filtered: false })
    }

    /// Takes the lines from the checkout, because the commit has only what a filter made of them.
    fn behind_filter(repository: &Repository, range: &LineRange) -> Option<Self> {
        // A colleague chooses the path, so it must be one that git tracks.
        repository.run(&["ls-files", "--error-unmatch", "--", &range.path]).ok()?;
        crate::contents::clean_filter(repository, &range.path)?;
        let file = repository.root().join(&range.path);
        if messaging_runtime::files::real(&file).ok()? != file {
            return None;
        }
        let text = read_file(repository, None, &range.path).ok()?;
        Some(Self { is_filtered: true, ..Self::of_text(&text, range) })
    }
}

impl ChangedLine {
    pub(crate) fn at(number: usize, text: &str) -> Self {
        Self { asked_number: number, text: text.to_owned(), number }
    }
}
