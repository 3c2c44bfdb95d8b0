//! Counts how much of a commit's work in one file an edit did.
//! Spec: §11 "Answers"

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use messaging_core::time::Ms;
use messaging_worktree::repository::Repository;

use super::asked::AskedLines;
use crate::change::CodeChange;
use crate::code_text::{is_distinctive, without_layout};
use crate::commit::last_change_time;
use crate::contents::CommitDiff;
use crate::diff::{DiffLine, FileDiff, LineKind};
use crate::edit::FileEdit;
use crate::records::CommandRun;

/// How many lines of one run are compared with each replacement of an edit.
const MAX_RUN_LINES: usize = 400;

pub(super) struct CommitFile {
    path: String,
    old_path: String,
    /// The lines that the commit added or removed, without those that it only moved. Each text is there once.
    lines: Vec<CommitLine>,
    by_text: BTreeMap<String, usize>,
    /// The indices of the lines in each run.
    runs: Vec<Vec<usize>>,
    /// The commit before the change, and when the file last changed up to it.
    pub(super) parent: Option<String>,
    previous_commit_time: OnceCell<Ms>,
}

struct CommitLine {
    kind: LineKind,
    text: String,
    number: usize,
    is_distinctive: bool,
}

/// How much of the file's changed lines one conversation wrote.
pub(super) struct FileShare {
    /// Of the added lines, or of the removed ones if there are no others.
    pub(super) has_half: bool,
    pub(super) has_half_of_removed: bool,
    pub(super) has_three_lines: bool,
    pub(super) has_removed_line: bool,
}

impl CommitFile {
    /// Lists a change's files, starting with the asked one.
    pub(super) fn list(
        diff: CommitDiff,
        change: &CodeChange,
        asked: Option<&AskedLines>,
    ) -> Vec<Self> {
        let is_filtered = change.lines.as_ref().is_some_and(|lines| lines.is_filtered);
        let mut parent =
            change.commit.as_ref().map_or(Some("HEAD"), |commit| commit.parent.as_deref());
        let mut diffs = diff.files;
        if let Some(asked) = asked {
            let index = diffs.iter().position(|file| file.path == asked.path);
            let mut known = index.map(|index| diffs.remove(index));
            if is_filtered {
                known = None;
                parent = None;
            }
            if change.commit.is_none() {
                diffs.clear();
            }
            // Git has no lines of an untracked or a filtered file, so they are all new.
            diffs.insert(
                0,
                known.unwrap_or_else(|| FileDiff::creating(&asked.path, &asked.file_text)),
            );
        }
        diffs.iter().map(|diff| Self::of(diff, parent)).collect()
    }

    fn of(diff: &FileDiff, parent: Option<&str>) -> Self {
        let balances = count_changes(diff.lines());
        let mut file = Self {
            path: diff.path.clone(),
            old_path: diff.old_path.clone(),
            lines: Vec::new(),
            by_text: BTreeMap::new(),
            runs: Vec::new(),
            parent: parent.map(str::to_owned),
            previous_commit_time: OnceCell::new(),
        };
        for run in diff.runs() {
            let mut indices = Vec::new();
            for line in run {
                let text = without_layout(&line.text);
                if balances.get(&text) == Some(&line.kind) {
                    indices.push(file.add_line(line, text));
                }
            }
            indices.truncate(MAX_RUN_LINES);
            file.runs.push(indices);
        }
        file
    }

    fn add_line(&mut self, line: &DiffLine, text: String) -> usize {
        *self.by_text.entry(text).or_insert_with_key(|text| {
            let is_distinctive = is_distinctive(text);
            self.lines.push(CommitLine {
                kind: line.kind,
                text: text.clone(),
                number: line.number,
                is_distinctive,
            });
            self.lines.len() - 1
        })
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = &str> {
        [&self.path, &self.old_path].into_iter().map(String::as_str)
    }

    /// Lists the file's names, as far as JSON cannot have escaped them.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        let is_escaped = |character: char| !character.is_ascii() || "\"\\'&<>".contains(character);
        let names = self.paths().filter_map(|path| path.rsplit('/').next());
        names.filter_map(move |name| name.split(is_escaped).max_by_key(|part| part.len()))
    }

    pub(super) fn is_named_in(&self, run: &CommandRun) -> bool {
        run.text.contains(&self.path) || run.output.contains(&self.path)
    }

    pub(super) fn is_distinctive(&self, line: usize) -> bool {
        self.lines[line].is_distinctive
    }

    pub(super) fn number_of(&self, line: usize) -> usize {
        self.lines[line].number
    }

    pub(super) fn distinctive_count(&self) -> usize {
        self.lines.iter().filter(|line| line.is_distinctive).count()
    }

    /// Returns when the file's commit before this one was first made. A rebase does not change that time.
    pub(super) fn previous_commit_time(&self, repository: &Repository) -> Ms {
        *self.previous_commit_time.get_or_init(|| {
            let time = self
                .parent
                .as_ref()
                .and_then(|id| last_change_time(repository, id, &self.old_path));
            time.unwrap_or(Ms(0))
        })
    }

    /// Returns the indices of the lines that an edit added or removed, as the commit did.
    pub(super) fn written_by(&self, edit: &FileEdit) -> BTreeSet<usize> {
        let mut written = BTreeSet::new();
        for (text, kind) in count_changes(edit.hunks.iter().flat_map(|hunk| &hunk.lines)) {
            written
                .extend(self.by_text.get(&text).filter(|index| self.lines[**index].kind == kind));
        }

        for replacement in &edit.replacements {
            for run in &self.runs {
                let of_kind =
                    |kind| run.iter().copied().filter(move |index| self.lines[*index].kind == kind);
                let olds = of_kind(LineKind::Removed)
                    .filter(|old| self.lines[*old].text.contains(&replacement.old));
                for old in olds {
                    let is_result = |new: &usize| {
                        replacement.explains(&self.lines[old].text, &self.lines[*new].text)
                    };
                    written.extend(
                        of_kind(LineKind::Added)
                            .find(is_result)
                            .into_iter()
                            .flat_map(|new| [old, new]),
                    );
                }
            }
        }
        written
    }

    pub(super) fn share_of(&self, written: impl Iterator<Item = usize>) -> FileShare {
        let written: Vec<_> =
            written.collect::<BTreeSet<_>>().into_iter().map(|index| &self.lines[index]).collect();
        // Short lines count only where there are no others.
        let has_half = |kind| {
            let has_distinctive =
                self.lines.iter().any(|line| line.kind == kind && line.is_distinctive);
            let counts =
                |line: &&CommitLine| line.kind == kind && (line.is_distinctive || !has_distinctive);
            let total = self.lines.iter().filter(counts).count();
            (total > 0).then(|| written.iter().copied().filter(counts).count() * 2 >= total)
        };

        let half_of_removed = has_half(LineKind::Removed);
        FileShare {
            has_half: has_half(LineKind::Added).or(half_of_removed).unwrap_or(false),
            has_half_of_removed: half_of_removed.unwrap_or(true),
            has_three_lines: written.iter().filter(|line| line.is_distinctive).count() >= 3,
            has_removed_line: written.iter().any(|line| line.kind == LineKind::Removed),
        }
    }
}

/// Says for each text whether there is more or less of it afterwards. A line that was only moved or reformatted is left out.
fn count_changes<'a>(lines: impl Iterator<Item = &'a DiffLine>) -> BTreeMap<String, LineKind> {
    let mut balances = BTreeMap::<_, i64>::new();
    for line in lines.filter(|line| line.kind != LineKind::Kept) {
        *balances.entry(without_layout(&line.text)).or_default() +=
            if line.kind == LineKind::Added { 1 } else { -1 };
    }

    let changed = balances.into_iter().filter(|(text, balance)| !text.is_empty() && *balance != 0);
    changed
        .map(|(text, balance)| {
            (text, if balance > 0 { LineKind::Added } else { LineKind::Removed })
        })
        .collect()
}
