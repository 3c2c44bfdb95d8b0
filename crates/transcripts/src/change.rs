//! Reads the lines that a commit changed, with git's plumbing alone.
//! Spec: §11 "Answers"

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::time::Ms;
use messaging_share::ShareError;
use messaging_worktree::repository::Repository;

use crate::reference::LineRange;

/// How much of a diff or a file is read.
pub(crate) const MAX_TEXT_BYTES: u64 = 4 << 20;
/// A line with fewer letters and digits could be anybody's.
const MIN_LINE_CHARS: usize = 12;

/// A commit. Its author can be forged.
#[derive(Clone, Debug)]
pub struct CommitSummary {
    /// Its full id.
    pub id: String,
    /// The author's name.
    pub author: String,
    /// The author's email address.
    pub email: String,
    /// When it was first made.
    pub authored_at: Ms,
    /// The first line of its message.
    pub subject: String,
    pub(crate) committed_at: Ms,
    parent: Option<String>,
}

/// The change that a question is about.
#[derive(Clone, Debug, Default)]
pub struct CodeChange {
    /// `None` if it is not committed.
    pub commit: Option<CommitSummary>,
    pub(crate) asked: ChangedLines,
}

/// Lines by the path of their file, reduced so that reformatting does not change them.
#[derive(Clone, Debug, Default)]
pub(crate) struct ChangedLines {
    pub(crate) by_path: BTreeMap<String, BTreeSet<ReducedLine>>,
    /// Each line's longest word, which a record with that line must have.
    pub(crate) words: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ReducedLine {
    pub(crate) text: String,
    pub(crate) is_added: bool,
}

impl CommitSummary {
    /// Reads the commit with this name.
    pub fn read(repository: &Repository, name: &str) -> Result<Self, ShareError> {
        let id = repository.resolve(name)?;
        let text = repository.run(&[
            "rev-list",
            "-1",
            "--encoding=UTF-8",
            "--format=%x00%an%x00%ae%x00%at%x00%ct%x00%P%x00%s",
            &id,
            "--",
        ])?;
        let [_, author, email, authored_at, committed_at, parents, subject] =
            text.split('\0').collect::<Vec<_>>()[..]
        else {
            return Err(ShareError::Invalid(format!("Git cannot describe the commit {id}.")));
        };

        let to_time =
            |seconds: &str| Ms(seconds.parse::<u64>().unwrap_or_default().saturating_mul(1_000));
        Ok(Self {
            id,
            author: author.to_owned(),
            email: email.to_owned(),
            authored_at: to_time(authored_at),
            subject: subject.to_owned(),
            committed_at: to_time(committed_at),
            parent: parents.split_whitespace().next().map(str::to_owned),
        })
    }

    /// Whether a shallow clone ends here, so that the commit seems to have written every line.
    #[must_use]
    pub fn is_cut_off(&self, repository: &Repository) -> bool {
        self.parent.is_none()
            && repository.run(&["cat-file", "commit", &self.id]).is_ok_and(|text| {
                text.lines().nth(1).is_some_and(|line| line.starts_with("parent "))
            })
    }

    /// Returns the first 4 MiB of its diff.
    pub fn diff(&self, repository: &Repository) -> Result<String, ShareError> {
        if self.is_cut_off(repository) {
            return Ok(String::new());
        }
        let base = self.parent.as_deref().unwrap_or("--root");
        let flags = [
            "-c",
            "core.quotePath=false",
            "diff-tree",
            "-p",
            "-M",
            "--no-ext-diff",
            "--no-textconv",
            "--ignore-submodules",
        ];
        Ok(repository
            .read_start(&[&flags[..], &[base, &self.id, "--"]].concat(), MAX_TEXT_BYTES)?)
    }
}

impl CodeChange {
    /// Describes a commit, or some lines of it. Lines that it does not have are ignored.
    #[must_use]
    pub fn of_commit(
        repository: &Repository,
        commit: CommitSummary,
        lines: Option<&LineRange>,
    ) -> Self {
        let mut asked = ChangedLines::default();
        if let Some(lines) = lines
            && let Ok(text) = repository.read_start(
                &["cat-file", "blob", &format!("{}:{}", commit.id, lines.path)],
                MAX_TEXT_BYTES,
            )
        {
            lines.select(&text).for_each(|line| asked.add(&lines.path, line, true));
        }
        Self { commit: Some(commit), asked }
    }
}

impl ChangedLines {
    pub(crate) fn of_diff(diff: &str) -> Self {
        let mut lines = Self::default();
        for file in diff.split("\ndiff --git ") {
            let (header, hunks) = file.split_once("\n@@").unwrap_or_default();
            let named = |start| header.lines().find_map(|line| line.strip_prefix(start));
            let Some(path) = named("+++ b/").or(named("--- a/")) else { continue };
            for line in hunks.lines().filter(|line| line.starts_with(['+', '-'])) {
                lines.add(path.trim_end_matches('\t'), line, line.starts_with('+'));
            }
        }

        // A line that was only moved or reformatted says nothing about who made the change.
        for file in lines.by_path.values_mut() {
            let all = file.clone();
            file.retain(|line| {
                !all.contains(&ReducedLine { text: line.text.clone(), is_added: !line.is_added })
            });
        }
        lines
    }

    pub(crate) fn add(&mut self, path: &str, line: &str, is_added: bool) {
        let text = reduce(line);
        if text.chars().count() >= MIN_LINE_CHARS {
            self.by_path.entry(path.to_owned()).or_default().insert(ReducedLine { text, is_added });
            let words = line.split(|character: char| !character.is_ascii_alphanumeric());
            self.words.extend(words.max_by_key(|word| word.len()).map(str::to_owned));
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.by_path.values().map(BTreeSet::len).sum()
    }
}

pub(crate) fn reduce(line: &str) -> String {
    line.chars().filter(|character| character.is_alphanumeric()).collect()
}
