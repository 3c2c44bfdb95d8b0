//! Turns the patches of an offer's results into a local worktree, so that they are reviewed and merged as any work is.
//! Spec: §11 "Offers"
//!
//! Another device wrote the patches. They are applied in a private index, where git refuses `.git`,
//! `..` and paths through links, and no file is written until all of them have applied.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

use messaging_core::ids::{SessionName, Ulid};
use serde::{Deserialize, Serialize};

use crate::create::source_checkout;
use crate::git::target::MergeTarget;
use crate::git::{GitRunner, is_object_id};
use crate::records::WorktreeRecordFile;
use crate::{PlannedWorktree, Worktree, WorktreeBase, WorktreeRegistry, abbreviate_list};

/// The changes in one result of an offer.
pub struct ReceivedPatch {
    /// The task that it is the result of.
    pub task: Ulid,
    /// The commit that the worker started from.
    pub base: String,
    /// The patch, which needs the earlier ones with the same base. It may be empty.
    pub patch: Vec<u8>,
    /// The files that were sent whole, each as its path in the repository and a local copy.
    pub whole: Vec<(String, PathBuf)>,
    /// The subject of its commit.
    pub subject: String,
}

/// The results that a worktree holds.
#[derive(Clone, Serialize, Deserialize)]
struct ImportRecord {
    /// The task that started the offer's worker.
    first: Ulid,
    last: Ulid,
    base: String,
    /// The commit of `base` with all the patches.
    commit: String,
}

impl WorktreeRegistry {
    /// Finds the worktree with the results of the worker that the task `first` started, and the last task that it has.
    #[must_use]
    pub fn find_imported(&self, cwd: &Path, first: Ulid) -> Option<(Worktree, Ulid)> {
        self.all_of_checkout(cwd).into_iter().find_map(|worktree| {
            let record = worktree.read::<ImportRecord>(WorktreeRecordFile::Imported)?;
            (record.first == first).then_some((worktree, record.last))
        })
    }

    /// Adds patches to that worktree, in order, and creates it if it is missing.
    ///
    /// Errors: there is no patch, a base commit is missing, or a patch is refused. No file has changed then.
    pub fn import(
        &self,
        cwd: &Path,
        name: &SessionName,
        first: Ulid,
        patches: &[ReceivedPatch],
    ) -> io::Result<Worktree> {
        let existing = self.find_imported(cwd, first).map(|(worktree, _)| worktree);
        let target = MergeTarget::at(source_checkout(self, cwd)?.0, self)?;
        let git = target.git();

        let mut record = existing
            .as_ref()
            .and_then(|worktree| worktree.read::<ImportRecord>(WorktreeRecordFile::Imported));
        let mut steps = Vec::new();
        for patch in patches {
            let previous_import = record.filter(|record| record.base == patch.base);
            let parent_commit =
                previous_import.map_or_else(|| patch.base.clone(), |record| record.commit);
            let commit = commit_patch(&git, patch, &parent_commit)?;
            record = Some(ImportRecord {
                first,
                last: patch.task,
                base: patch.base.clone(),
                commit: commit.clone(),
            });
            steps.push(([parent_commit, commit], &patch.subject));
        }

        let worktree = match (existing, steps.first()) {
            (Some(worktree), None) => return Ok(worktree),
            (Some(worktree), _) => worktree,
            (None, None) => return Err(io::Error::other("its result has no patch")),
            (None, Some(([base, _], _))) => {
                let planned_worktree = PlannedWorktree::new(self, cwd, name)?.without_setup();
                // Earlier results may have been merged, and their worktree removed.
                let head = git.run(["rev-parse", "--verify", "HEAD"])?;
                let merged_step_count = steps
                    .iter()
                    .take_while(|([before, after], _)| {
                        planned_worktree.worktree().is_work_in([before, after], &head)
                    })
                    .count();
                let base = base.clone();
                let commit = steps
                    .drain(..merged_step_count)
                    .next_back()
                    .map_or(base, |([_, after], _)| after);
                let (created, _) = planned_worktree
                    .with_base(WorktreeBase { commit, ..WorktreeBase::default() })
                    .create(&[], &[], &|| false)?;
                created.worktree.clone()
            }
        };

        let mut locked_worktree = worktree.lock_and_load()?;
        locked_worktree.commit_left_over()?;
        let tip =
            worktree.checkout.git().run(["rev-parse", "--verify", &worktree.head_reference()])?;
        let mut commit = tip.clone();
        for ([before, after], subject) in steps {
            let tree = target.try_merge(&before, &commit, &after)?.map_err(|names| {
                io::Error::other(format!(
                    "its new patch conflicts with the edits in {} to {}",
                    worktree.path.display(),
                    abbreviate_list(&names)
                ))
            })?;
            commit = git.commit(&tree, &[&commit], subject)?;
        }
        if !locked_worktree.move_branch(&worktree.own_branch(), &tip, &commit)? {
            return Err(io::Error::other(format!(
                "{} has another branch, or a file in the way",
                worktree.path.display()
            )));
        }
        worktree.write(WorktreeRecordFile::Imported, &record)?;
        Ok(worktree)
    }
}

impl Worktree {
    /// Whether it holds the results of an offer.
    #[must_use]
    pub fn is_imported(&self) -> bool {
        self.read::<ImportRecord>(WorktreeRecordFile::Imported).is_some()
    }
}

/// Commits a patch and its whole files on `parent`.
fn commit_patch(git: &GitRunner<'_>, received: &ReceivedPatch, parent: &str) -> io::Result<String> {
    let ReceivedPatch { task, base, patch, whole, subject } = received;
    if !is_object_id(base)
        || git.clone().offline().resolve(&format!("{base}^{{commit}}")).as_ref() != Some(base)
    {
        return Err(io::Error::other(format!(
            "your repository lacks the commit {base:.12} that its patch is based on; fetch it first"
        )));
    }
    let patch_error = |error: io::Error| {
        io::Error::other(format!("the patch of task {task} was refused: {error}"))
    };

    let scratch = tempfile::tempdir()?;
    let git = git
        .clone()
        .with_new_index(&scratch.path().join("index"))
        .with_setting("core.protectHFS", "true")
        .with_setting("core.protectNTFS", "true")
        .with_setting("apply.ignoreWhitespace", "no");
    git.run(["read-tree", parent])?;
    if !patch.is_empty() {
        git.run_with_input(["apply", "--cached", "--whitespace=nowarn", "-"], patch)
            .map_err(patch_error)?;
    }

    for (path, file) in whole {
        // Git checks the path before a filter sees it.
        let add_to_index = |id: &str| {
            git.run(["update-index", "--add", "--cacheinfo", "100644", id, path])
                .map_err(patch_error)
        };
        add_to_index(&git.run(["hash-object", "-w", "--stdin"])?)?;
        let path_flag = format!("--path={path}");
        add_to_index(
            &git.run(
                ["hash-object", "-w", &path_flag, "--"]
                    .map(OsStr::new)
                    .into_iter()
                    .chain([file.as_os_str()]),
            )?,
        )?;
    }
    git.commit(&git.run(["write-tree", "--missing-ok"])?, &[parent], subject)
}
