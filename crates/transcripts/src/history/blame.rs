//! Finds the commit that wrote each line, looking past those that only moved or reformatted it.
//! Spec: §11 "Answers"
//!
//! `git blame -M` would also follow a copy, and give Bob's new line to Ada, who has the same one elsewhere. So git only names
//! the last commit of a line. If that commit removed the same line somewhere, the search goes on from there.
//! `git blame -w` would also look past white space that has a meaning, so a reformatted line is followed in the same way.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use messaging_worktree::repository::Repository;

use super::origin::RemovedLines;
use super::{HistoryLimit, spacing};
use crate::change::{ChangedLine, ChangedLines, CodeChange};
use crate::commit::CommitSummary;
use crate::contents::{CommitDiff, git_command_without_filters, read_file};
use crate::diff::unquote_path;
use crate::error::PlaceError;

/// How many moves and reformattings of a line are followed.
const MAX_STEPS: usize = 16;

/// A file in a commit, or else in the checkout.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct FileVersion {
    commit: Option<String>,
    path: String,
}

type LinesByVersion = BTreeMap<FileVersion, Vec<ChangedLine>>;

struct BlameRunner<'a> {
    repository: &'a Repository,
    /// The flags that name the lists of revisions to ignore.
    ignore_lists: Vec<String>,
    limits: &'a mut Vec<HistoryLimit>,
}

/// Returns the changes that wrote lines of a commit, or else of the checkout, in no order.
pub(super) fn trace(
    repository: &Repository,
    commit: Option<&str>,
    asked: &ChangedLines,
    limits: &mut Vec<HistoryLimit>,
) -> Result<Vec<CodeChange>, PlaceError> {
    let mut runner = BlameRunner { repository, ignore_lists: ignore_lists(repository), limits };
    let start = FileVersion { commit: commit.map(str::to_owned), path: asked.path.clone() };
    let mut pending = runner.blame(&start, &asked.lines)?;

    let mut changes = BTreeMap::<_, CodeChange>::new();
    for step in 1..=MAX_STEPS {
        let ids: Vec<_> = pending.keys().filter_map(|version| version.commit.as_deref()).collect();
        let commits = CommitSummary::read_all(repository, &ids)?;

        for (version, mut lines) in std::mem::take(&mut pending) {
            let commit = commits.iter().find(|commit| version.commit.as_ref() == Some(&commit.id));
            if step < MAX_STEPS {
                runner.follow_moved(commit, &version.path, &mut lines, &mut pending);
            }
            if !lines.is_empty() {
                let change = changes.entry(version.commit).or_default();
                change.commit = commit.cloned();
                add_lines(change, version.path, lines);
            }
        }
    }
    Ok(changes.into_values().collect())
}

/// A commit may have written lines in several files that were later joined. The first file then stands for all.
fn add_lines(change: &mut CodeChange, path: String, lines: Vec<ChangedLine>) {
    let changed =
        change.lines.get_or_insert(ChangedLines { path: path.clone(), ..Default::default() });
    if changed.path == path {
        changed.lines.extend(lines);
        changed.lines.sort_by_key(|line| line.asked_number);
    }
}

impl BlameRunner<'_> {
    /// Moves the lines that a commit did not write from `lines` to the earlier commits in `pending`.
    fn follow_moved(
        &mut self,
        commit: Option<&CommitSummary>,
        path: &str,
        lines: &mut Vec<ChangedLine>,
        pending: &mut LinesByVersion,
    ) {
        let Some(parent) = commit.map_or(Some("HEAD"), |commit| commit.parent.as_deref()) else {
            return;
        };
        let diff = CommitDiff::read(self.repository, commit, Some(path));
        if diff.is_partial {
            self.report(HistoryLimit::MissingObjects);
        }

        let repository = self.repository;
        let read_spacing = |id: Option<&str>, path: &str| {
            spacing::of_file(path, &read_file(repository, id, path).unwrap_or_default())
        };
        let new_file = LazyCell::new(|| read_spacing(commit.map(|commit| &*commit.id), path));
        let mut old_files = BTreeMap::new();
        let has_same_spacing = |old_path: &str, old_number: usize, number: usize| {
            let old_file = old_files
                .entry(old_path.to_owned())
                .or_insert_with(|| read_spacing(Some(parent), old_path));
            let old = old_number.checked_sub(1).and_then(|index| old_file.get(index));
            old.is_some() && old == new_file.get(number - 1)
        };

        let origins = RemovedLines::of(&diff).find_origins(path, lines, has_same_spacing);
        for (old_path, moved) in origins {
            let version = FileVersion { commit: Some(parent.to_owned()), path: old_path };
            let Ok(blamed) = self.blame(&version, &moved) else {
                self.report(HistoryLimit::MissingObjects);
                continue;
            };

            let numbers: std::collections::BTreeSet<_> =
                moved.iter().map(|line| line.asked_number).collect();
            lines.retain(|line| !numbers.contains(&line.asked_number));
            for (version, lines) in blamed {
                pending.entry(version).or_default().extend(lines);
            }
        }
    }

    /// Sorts lines by their last commit, and gives them their numbers there.
    fn blame(
        &mut self,
        version: &FileVersion,
        lines: &[ChangedLine],
    ) -> Result<LinesByVersion, PlaceError> {
        let mut output = self.run_git(version, lines);
        if output.is_err() && !self.ignore_lists.is_empty() {
            self.ignore_lists.clear();
            self.report(HistoryLimit::IgnoreListUnused);
            output = self.run_git(version, lines);
        }
        if output.is_err() && is_partial_clone(self.repository) {
            return Err(PlaceError::Partial(version.path.clone()));
        }

        let origins = parse_porcelain(&output?);
        let mut blamed = LinesByVersion::new();
        for line in lines {
            if let Some((version, number)) = origins.get(&line.number) {
                let line = ChangedLine { number: *number, ..line.clone() };
                blamed.entry(version.clone()).or_default().push(line);
            }
        }
        Ok(blamed)
    }

    fn run_git(&self, version: &FileVersion, lines: &[ChangedLine]) -> Result<String, PlaceError> {
        let numbers = || lines.iter().map(|line| line.number);
        let range = format!("-L{},{}", numbers().min().unwrap_or(1), numbers().max().unwrap_or(1));
        let flags = ["blame", "--porcelain", "--no-textconv", "--no-ignore-revs-file", &range];
        let mut command = git_command_without_filters(self.repository, &flags)?;
        command.args(&self.ignore_lists).args(&version.commit).args(["--", &version.path]);
        Ok(self.repository.output_of(&mut command)?)
    }

    fn report(&mut self, limit: HistoryLimit) {
        if !self.limits.contains(&limit) {
            self.limits.push(limit);
        }
    }
}

/// People name one list in their global settings, and git fails in each repository that lacks it.
fn ignore_lists(repository: &Repository) -> Vec<String> {
    let lists = repository.run(&["config", "--path", "--get-all", "blame.ignoreRevsFile"]);
    lists
        .unwrap_or_default()
        .lines()
        .chain([".git-blame-ignore-revs"])
        .filter(|list| repository.root().join(list).is_file())
        .map(|list| format!("--ignore-revs-file={list}"))
        .collect()
}

fn is_partial_clone(repository: &Repository) -> bool {
    repository.run(&["config", "--get-regexp", r"^remote\..*\.promisor$"]).is_ok()
}

/// Maps each line's number to its last commit, and to its number there.
fn parse_porcelain(output: &str) -> BTreeMap<usize, (FileVersion, usize)> {
    let mut origins = BTreeMap::new();
    let mut paths = BTreeMap::new();
    let mut lines = output.split('\n');
    while let Some(header) = lines.next() {
        let [id, old_number, number, ..] = header.split(' ').collect::<Vec<_>>()[..] else { break };
        for detail in lines.by_ref().take_while(|line| !line.starts_with('\t')) {
            if let Some(path) = detail.strip_prefix("filename ") {
                paths.insert(id, unquote_path(path));
            }
        }

        let commit = id.bytes().any(|digit| digit != b'0').then(|| id.to_owned());
        let version = FileVersion { commit, path: paths.get(id).cloned().unwrap_or_default() };
        if let (Ok(number), Ok(old_number)) = (number.parse(), old_number.parse()) {
            origins.insert(number, (version, old_number));
        }
    }
    origins
}
