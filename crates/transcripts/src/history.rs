//! Lists the changes that made a place what it is.
//! Spec: §11 "Answers"

mod blame;
mod origin;
mod removals;
mod spacing;

use messaging_worktree::repository::Repository;

use crate::change::{ChangedLines, CodeChange};
use crate::commit::{CommitSummary, newest_first};
use crate::contents::{clean_filter, read_file};
use crate::error::PlaceError;
use crate::place::{CodePlace, FilePlace};
use crate::reference::LineRange;

/// How many commits a range such as `main..HEAD` lists.
const MAX_COMMITS: &str = "--max-count=1000";

/// The changes of a place.
#[derive(Debug, Default)]
pub struct PlaceHistory {
    /// They start with the newest. There is at least one.
    pub changes: Vec<CodeChange>,
    /// What may be missing or wrong.
    pub limits: Vec<HistoryLimit>,
}

/// A reason why a history may be incomplete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HistoryLimit {
    /// Git refused a list of revisions to ignore.
    IgnoreListUnused,
    /// Git could not read some commits whole, so moved or removed lines may be missed.
    MissingObjects,
    /// Some lines are older than a shallow clone.
    Shallow,
    /// Git stores the file through the filter with this name.
    Filtered(String),
}

impl PlaceHistory {
    /// Reads the history of a place.
    pub fn read(repository: &Repository, place: &CodePlace) -> Result<Self, PlaceError> {
        let commits = match place {
            CodePlace::File(file) => return Self::of_file(repository, file),
            CodePlace::Commit(id) => CommitSummary::read_all(repository, &[id])?,
            CodePlace::Commits { base, tip } => {
                list_commits(repository, &["--no-merges", tip, &format!("^{base}"), "--"])?
            }
        };

        if commits.is_empty() {
            return Err(PlaceError::EmptyRange(place.to_string()));
        }
        let to_change = |commit| CodeChange { commit: Some(commit), lines: None };
        Ok(Self { changes: commits.into_iter().map(to_change).collect(), limits: Vec::new() })
    }

    /// Returns the index of the newest change whose lines are still there.
    #[must_use]
    pub fn latest(&self) -> usize {
        let is_removal =
            |change: &CodeChange| change.lines.as_ref().is_some_and(|lines| lines.are_removed);
        self.changes.iter().position(|change| !is_removal(change)).unwrap_or_default()
    }

    fn of_file(repository: &Repository, file: &FilePlace) -> Result<Self, PlaceError> {
        let text = read_file(repository, file.commit.as_deref(), &file.path)?;
        let range = check_range(file, &text)?;
        let asked = ChangedLines::of_text(&text, &range);
        let is_tracked = file.commit.is_some()
            || (!repository.run(&["ls-files", "--", &file.path])?.is_empty()
                && repository.resolve("HEAD").is_ok());
        if !is_tracked {
            let changes = vec![CodeChange { commit: None, lines: Some(asked) }];
            return Ok(Self { changes, limits: Vec::new() });
        }

        let mut history = Self::default();
        let traced = blame::trace(repository, file.commit.as_deref(), &asked, &mut history.limits)?;
        if traced.iter().any(|change| change.commit.is_none())
            && let Some(filtered) = Self::of_filtered_file(repository, asked)?
        {
            return Ok(filtered);
        }

        history.changes = traced;
        history.drop_cut_off_commits(repository);
        if history.changes.is_empty() {
            return Err(PlaceError::Shallow(range.to_string()));
        }
        if range.first < range.last {
            history.add_removals(repository, file, &range);
        }
        history.sort(repository, file.commit.as_deref().unwrap_or("HEAD"))?;
        Ok(history)
    }

    /// Takes the latest commit of a file whose lines git cannot compare without running a filter, such as git-crypt.
    fn of_filtered_file(
        repository: &Repository,
        asked: ChangedLines,
    ) -> Result<Option<Self>, PlaceError> {
        let Some(filter) = clean_filter(repository, &asked.path) else { return Ok(None) };
        let commit = list_commits(repository, &["-1", "HEAD", "--", &asked.path])?.pop();
        let lines = Some(ChangedLines { is_filtered: true, ..asked });
        Ok(commit.map(|commit| Self {
            changes: vec![CodeChange { commit: Some(commit), lines }],
            limits: vec![HistoryLimit::Filtered(filter)],
        }))
    }

    fn drop_cut_off_commits(&mut self, repository: &Repository) {
        let count = self.changes.len();
        self.changes.retain(|change| {
            !change.commit.as_ref().is_some_and(|commit| commit.is_cut_off(repository))
        });
        if self.changes.len() < count {
            self.limits.push(HistoryLimit::Shallow);
        }
    }

    fn add_removals(&mut self, repository: &Repository, file: &FilePlace, range: &LineRange) {
        match removals::find(repository, file, range) {
            Ok(mut removals) => {
                removals.retain(|removal| {
                    self.changes.iter().all(|change| commit_id(change) != commit_id(removal))
                });
                self.changes.extend(removals);
            }
            Err(_) if self.limits.contains(&HistoryLimit::MissingObjects) => {}
            Err(_) => self.limits.push(HistoryLimit::MissingObjects),
        }
    }

    /// Puts the newest first. A line that a formatter joined from several stays only with the newest of their changes.
    fn sort(&mut self, repository: &Repository, tip: &str) -> Result<(), PlaceError> {
        let ids: Vec<_> = self.changes.iter().filter_map(commit_id).collect();
        let order = newest_first(repository, tip, &ids)?;
        self.changes.sort_by_cached_key(|change| {
            commit_id(change).map(|id| order.iter().position(|other| other == id))
        });

        let mut seen = std::collections::BTreeSet::new();
        self.changes.retain_mut(|change| {
            change.lines.as_mut().is_none_or(|ChangedLines { lines, are_removed, .. }| {
                lines.retain(|line| *are_removed || seen.insert(line.asked_number));
                !lines.is_empty()
            })
        });
        Ok(())
    }
}

fn commit_id(change: &CodeChange) -> Option<&str> {
    change.commit.as_ref().map(|commit| commit.id.as_str())
}

fn list_commits(repository: &Repository, args: &[&str]) -> Result<Vec<CommitSummary>, PlaceError> {
    let ids = repository.run(&[&["rev-list", "--date-order", MAX_COMMITS], args].concat())?;
    Ok(CommitSummary::read_all(repository, &ids.lines().collect::<Vec<_>>())?)
}

fn check_range(file: &FilePlace, text: &str) -> Result<LineRange, PlaceError> {
    let count = text.lines().count();
    if count == 0 || text.contains('\0') {
        let problem = if count == 0 { "empty" } else { "not text in UTF-8" };
        return Err(PlaceError::NotText { path: file.path.clone(), problem });
    }

    let (first, last) = file.lines.unwrap_or((1, count));
    let place = LineRange { path: file.path.clone(), first, last };
    if first == 0 || first > last || last > count {
        return Err(PlaceError::OutOfRange { place, count });
    }
    Ok(place)
}
