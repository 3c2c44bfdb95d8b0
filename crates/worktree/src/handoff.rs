//! Moves a checkout's unpushed commits and uncommitted files to another computer, as one git bundle.
//! Spec: §11 "Handoffs"
//!
//! The bundle's only reference is `HEAD`. Its commit, the *snapshot*, has the uncommitted files, and its parent is the
//! sender's last commit.

pub(crate) mod incoming;
pub(crate) mod outgoing;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;

use crate::PatchExcerpt;
use crate::git::GitRunner;
use crate::git::changes::{self, GitFileChange};
use crate::merge::hidden_secrets::HiddenLines;
use crate::merge::history::{self, WorkerCommit};

/// The size of the largest change to one file that is shown. A larger one is named.
const CHANGE_BYTES: usize = 1 << 20;

/// What a bundle holds. Its texts are untrusted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BundleContents {
    /// The subject of each commit, starting with the oldest.
    pub subjects: Vec<String>,
    /// The files with uncommitted changes.
    pub uncommitted: Vec<String>,
}

/// A file that a bundle changes, in any of its commits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BundledFile {
    /// Its path in the checkout.
    pub path: PathBuf,
    /// What the work as a whole does to it.
    pub change: BundledChange,
    /// Whether it has uncommitted changes, which can stay behind.
    pub is_uncommitted: bool,
    /// Whether a commit has lines that a later commit, or an uncommitted change, removes.
    pub has_removed_lines: bool,
    /// Whether those lines may have a password.
    pub has_removed_password: bool,
}

/// What a bundle does to a file, starting with what a sender is most likely to overlook.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BundledChange {
    /// It adds the file.
    New,
    /// It adds the file, and later deletes it.
    OnlyInHistory,
    /// It edits the file.
    Changed,
    /// It deletes the file.
    Deleted,
}

/// The commits of a bundle.
struct BundledCommits {
    /// The sender's last commit.
    head: String,
    snapshot: String,
    /// The commits that the receiver needs to have already.
    bases: Vec<String>,
}

impl BundledCommits {
    /// `commits` may include the snapshot.
    fn describe(
        &self,
        git: &GitRunner<'_>,
        commits: &[WorkerCommit],
    ) -> io::Result<BundleContents> {
        let committed = commits.iter().filter(|commit| commit.id != self.snapshot);
        let subject =
            |commit: &WorkerCommit| commit.text.message.lines().next().unwrap_or_default().into();
        let uncommitted = changes::between(git, &self.head, &self.snapshot)?;
        Ok(BundleContents {
            subjects: committed.map(subject).collect(),
            uncommitted: uncommitted.iter().map(GitFileChange::name).collect(),
        })
    }

    /// Lists every file that any commit changes, new ones first.
    fn files(&self, git: &GitRunner<'_>) -> io::Result<Vec<BundledFile>> {
        let commits = history::read_between(git, [&*self.snapshot], &self.bases, None)?;
        let history = changes::of_listed_commits(git, commits.iter().map(|commit| &commit.id))?;
        let empty_tree = git.run(["hash-object", "-t", "tree", "--stdin"])?;
        let last_files = changes::between(git, &empty_tree, &self.snapshot)?;
        let hidden = HiddenLines::find(git, &last_files, &history)?;
        let existing: BTreeSet<_> = last_files.iter().map(|file| &file.path).collect();
        let uncommitted = changes::between(git, &self.head, &self.snapshot)?;
        let uncommitted: BTreeSet<_> = uncommitted.iter().map(|change| &change.path).collect();

        let first_changes: BTreeMap<_, _> =
            history.iter().rev().map(|change| (&change.path, change)).collect();
        let describe = |first: &GitFileChange| BundledFile {
            path: first.path.clone(),
            change: match (first.old.is_absent(), existing.contains(&first.path)) {
                (true, true) => BundledChange::New,
                (true, false) => BundledChange::OnlyInHistory,
                (false, true) => BundledChange::Changed,
                (false, false) => BundledChange::Deleted,
            },
            is_uncommitted: uncommitted.contains(&first.path),
            has_removed_lines: hidden.files.contains(&first.name()),
            has_removed_password: hidden.with_password.contains(&first.name()),
        };
        let mut files: Vec<_> = first_changes.into_values().map(describe).collect();
        files.sort_by_key(|file| (file.change, !file.is_uncommitted));
        Ok(files)
    }

    /// Returns each commit with its patch, without running a program of the person's settings.
    fn patches(&self, git: &GitRunner<'_>) -> io::Result<String> {
        let options = "log --reverse --stat --patch --cc --no-color --no-ext-diff --no-textconv \
                       --no-show-signature --no-notes --format=medium";
        let range = [&self.snapshot, "--not"].into_iter().chain(self.bases.iter().map(|id| &**id));
        let mut excerpt = PatchExcerpt::new(CHANGE_BYTES);
        git.stream(options.split(' ').chain(range).chain(["--"]), |mut output| {
            io::copy(&mut output, &mut excerpt)
        })?;
        Ok(excerpt.finish())
    }
}
