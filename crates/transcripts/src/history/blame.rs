//! Finds the commit that wrote each line, looking past those that only moved or reformatted it.
//! Spec: §11 "Answers"
//!
//! `git blame -M` would also follow a copy, and give Bob's new line to Ada, who has the same one elsewhere. So git only names
//! the last commit of a line. If that commit removed the same line somewhere, the search goes on from there.
//!
//! Only `git blame -w` tells equal lines apart in a file that was indented again. It also looks past white space that has
//! a meaning, so each commit that it has passed is checked.

use std::collections::{BTreeMap, BTreeSet};

use messaging_worktree::repository::Repository;

use super::HistoryLimit;
use super::origin::RemovedLines;
use super::spacing::{self, LineSpacing};
use crate::change::{ChangedLine, ChangedLines, CodeChange};
use crate::code_text::without_layout;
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

/// A line's number in one version, and then an older version with the line's number there.
type LineOrigins = BTreeMap<usize, (FileVersion, usize)>;

struct BlameRunner<'a> {
    repository: &'a Repository,
    /// The flags that name the lists of revisions to ignore.
    ignore_lists: Vec<String>,
    limits: &'a mut Vec<HistoryLimit>,
    /// The lines of each file that was compared, without their layout and with their spacing.
    files: BTreeMap<FileVersion, Vec<(String, LineSpacing)>>,
}

/// Returns the changes that wrote lines of a commit, or else of the checkout, in no order.
pub(super) fn trace(
    repository: &Repository,
    commit: Option<&str>,
    asked: &ChangedLines,
    limits: &mut Vec<HistoryLimit>,
) -> Result<Vec<CodeChange>, PlaceError> {
    let mut runner = BlameRunner {
        repository,
        ignore_lists: ignore_lists(repository),
        limits,
        files: BTreeMap::new(),
    };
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
        let diff = CommitDiff::read_ignoring_space(self.repository, commit, path);
        if diff.is_partial {
            self.report(HistoryLimit::MissingObjects);
        }

        let new_file =
            FileVersion { commit: commit.map(|commit| commit.id.clone()), path: path.to_owned() };
        let has_same_spacing = |old_path: &str, old_number, number| {
            let old_file =
                FileVersion { commit: Some(parent.to_owned()), path: old_path.to_owned() };
            let lines =
                self.read_line(&old_file, old_number).zip(self.read_line(&new_file, number));
            lines.is_some_and(|((_, old), (_, new))| old == new)
        };

        let origins = RemovedLines::of(&diff).find_origins(path, lines, has_same_spacing);
        for (old_path, moved) in origins {
            let version = FileVersion { commit: Some(parent.to_owned()), path: old_path };
            let Ok(blamed) = self.blame(&version, &moved) else {
                self.report(HistoryLimit::MissingObjects);
                continue;
            };

            let numbers: BTreeSet<_> = moved.iter().map(|line| line.asked_number).collect();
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
        let numbers: Vec<_> = lines.iter().map(|line| line.number).collect();
        let mut origins = self.run_git(version, &numbers, &["-w"]);
        if origins.is_err() && !self.ignore_lists.is_empty() {
            self.ignore_lists.clear();
            self.report(HistoryLimit::IgnoreListUnused);
            origins = self.run_git(version, &numbers, &["-w"]);
        }
        if origins.is_err() && is_partial_clone(self.repository) {
            return Err(PlaceError::Partial(version.path.clone()));
        }

        let mut origins = origins?;
        self.stop_at_changed_spacing(version, &mut origins)?;
        let mut blamed = LinesByVersion::new();
        for line in lines {
            if let Some((version, number)) = origins.get(&line.number) {
                let line = ChangedLine { number: *number, ..line.clone() };
                blamed.entry(version.clone()).or_default().push(line);
            }
        }
        Ok(blamed)
    }

    /// Gives each line to the newest commit that changed white space with a meaning, if its origin lies before that.
    fn stop_at_changed_spacing(
        &mut self,
        version: &FileVersion,
        origins: &mut LineOrigins,
    ) -> Result<(), PlaceError> {
        // Each line has its key in `origins`, and its number in the version that it has reached.
        let mut pending = BTreeMap::from([(
            version.clone(),
            Vec::from_iter(origins.keys().map(|key| (*key, *key))),
        )]);
        let numbers_of =
            |lines: &[(usize, usize)]| Vec::from_iter(lines.iter().map(|(_, number)| *number));
        for _ in 0..MAX_STEPS {
            let mut passed = BTreeMap::<_, Vec<_>>::new();
            for (version, lines) in std::mem::take(&mut pending) {
                let last_changes = self.run_git(&version, &numbers_of(&lines), &[])?;
                for (key, number) in lines {
                    if let Some(change) = last_changes.get(&number)
                        && origins.get(&key) != Some(change)
                    {
                        passed.entry(change.0.clone()).or_default().push((key, change.1));
                    }
                }
            }

            for (newer, lines) in passed {
                // Git stops at the excluded parents, and gives the lines their numbers there.
                let parents =
                    newer.commit.as_ref().map_or("^HEAD".to_owned(), |id| format!("^{id}^@"));
                let before = self.run_git(&newer, &numbers_of(&lines), &["-w", &parents])?;
                for (key, number) in lines {
                    let Some((older, old_number)) =
                        before.get(&number).filter(|(older, _)| *older != newer)
                    else {
                        continue;
                    };
                    let old_line = self.read_line(older, *old_number);
                    if old_line.is_some() && old_line == self.read_line(&newer, number) {
                        pending.entry(older.clone()).or_default().push((key, *old_number));
                    } else {
                        origins.insert(key, (newer.clone(), number));
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns a line without its layout, and its spacing.
    fn read_line(&mut self, version: &FileVersion, number: usize) -> Option<(String, LineSpacing)> {
        let lines = self.files.entry(version.clone()).or_insert_with(|| {
            let FileVersion { commit, path } = version;
            let text = read_file(self.repository, commit.as_deref(), path).unwrap_or_default();
            text.lines().map(without_layout).zip(spacing::of_file(path, &text)).collect()
        });
        lines.get(number.checked_sub(1)?).cloned()
    }

    fn run_git(
        &self,
        version: &FileVersion,
        numbers: &[usize],
        args: &[&str],
    ) -> Result<LineOrigins, PlaceError> {
        let wanted = BTreeSet::from_iter(numbers);
        let (Some(first), Some(last)) = (wanted.first(), wanted.last()) else {
            return Ok(LineOrigins::new());
        };
        let range = format!("-L{first},{last}");
        let flags = ["blame", "--porcelain", "--no-textconv", "--no-ignore-revs-file", &range];
        let mut command = git_command_without_filters(self.repository, &flags)?;
        command
            .args(&self.ignore_lists)
            .args(args)
            .args(&version.commit)
            .args(["--", &version.path]);

        let mut origins = parse_porcelain(&self.repository.output_of(&mut command)?);
        origins.retain(|number, _| wanted.contains(number));
        Ok(origins)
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
fn parse_porcelain(output: &str) -> LineOrigins {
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
