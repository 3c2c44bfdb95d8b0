//! Makes a worker's changes fit for another clone of the repository, and removes the folder afterwards.
//! Spec: §11 "Offers"

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _, Seek as _};

use messaging_core::ids::Ulid;
use messaging_runtime::files;
use serde::{Deserialize, Serialize};

use crate::Worktree;
use crate::git::GitRunner;
use crate::merge::review::PATCH;
use crate::records::WorktreeRecordFile;

/// The start of a Git LFS pointer.
const POINTER: &[u8] = b"version https://git-lfs.";
/// The most files that are sent whole. A task has at most 64 artifacts.
const MOST_WHOLE: usize = 32;

/// The changes of a worker's latest run.
pub struct PortablePatch {
    /// Lacks the files that a content filter stores, because a pointer would replace their contents.
    pub patch: Vec<u8>,
    /// The changed Git LFS files, by path.
    pub whole: Vec<(String, File)>,
    /// The other paths that the patch lacks.
    pub left_out: Vec<String>,
    /// What the patch covers.
    pub span: TaskPatchRange,
}

/// What the patch of one task covers.
#[derive(Debug, Serialize, Deserialize)]
pub struct TaskPatchRange {
    task: Ulid,
    /// The commit on which all the worker's changes are based.
    pub base: String,
    from: String,
    to: String,
}

impl TaskPatchRange {
    /// Whether the patch needs those of earlier tasks.
    pub fn needs_earlier_patches(&self) -> bool {
        self.from != self.base
    }
}

impl Worktree {
    /// Returns the changes that no earlier task's result has [delivered](Self::mark_sent). The result of the task
    /// `discarded` has delivered none.
    pub fn portable_patch(&self, task: Ulid, discarded: Option<Ulid>) -> io::Result<PortablePatch> {
        let (git, [base, now]) = self.diff_range(self.checkout())?;
        let resolve_tree = |name: &str| {
            git.run(["rev-parse", "--verify", "--end-of-options", &format!("{name}^{{tree}}")])
        };
        let sent =
            self.read::<TaskPatchRange>(WorktreeRecordFile::Sent).filter(|sent| sent.base == base);
        let from = sent.map(|sent| {
            if sent.task == task || Some(sent.task) == discarded { sent.from } else { sent.to }
        });
        let from = from.filter(|from| *from != base).and_then(|from| resolve_tree(&from).ok());
        let span = TaskPatchRange {
            task,
            from: from.unwrap_or_else(|| base.clone()),
            to: resolve_tree(&now)?,
            base,
        };

        let filtered_paths = self.filtered_paths(&git, &span)?;
        let exclude_pathspecs =
            filtered_paths.keys().map(|name| format!(":(exclude,literal){name}"));
        let diff_args = PATCH.into_iter().chain(["--full-index", &span.from, &span.to, "--"]);
        let patch =
            git.run_for_bytes(diff_args.map(str::to_owned).chain(exclude_pathspecs), &[])?;

        let mut lfs_files = Vec::new();
        let mut left_out = Vec::new();
        for (name, is_lfs) in filtered_paths {
            match (is_lfs && lfs_files.len() < MOST_WHOLE)
                .then(|| self.open_contents(&name))
                .flatten()
            {
                Some(file) => lfs_files.push((name, file)),
                None => left_out.push(name),
            }
        }
        Ok(PortablePatch { patch, whole: lfs_files, left_out, span })
    }

    /// Makes the next task's patch start where this one ends.
    pub fn mark_sent(&self, span: &TaskPatchRange) -> io::Result<()> {
        self.write(WorktreeRecordFile::Sent, span)
    }

    /// Returns the task whose patch was last marked as sent.
    pub fn last_sent_task(&self) -> Option<Ulid> {
        self.read::<TaskPatchRange>(WorktreeRecordFile::Sent).map(|sent| sent.task)
    }

    /// Returns the branch that was checked out when the worktree was created.
    pub fn base_branch(&self) -> Option<String> {
        self.origin().ok()?.branch
    }

    /// Removes its folder, and keeps its branch.
    ///
    /// Errors: it is in use or locked, or the branch that we created does not have all its work.
    pub fn remove_folder(&self) -> io::Result<()> {
        let mut locked_worktree = self.lock_and_load()?;
        self.check_removable(false)?;
        let omitted_changes = locked_worktree.commit_left_over()?.changes;
        let git = self.checkout.git();
        let current_branches: Vec<_> = git.branch_of(&self.head_reference()).into_iter().collect();
        if !omitted_changes.is_empty()
            || current_branches != [self.own_branch()]
            || locked_worktree.deletable_branches(&git) != current_branches
        {
            return Err(io::Error::other("its branch does not have all its work"));
        }

        // Windows cannot delete the lock's file while it is open.
        drop(locked_worktree);
        self.delete(&[]).map(drop)
    }

    /// Lists the changed paths that have a content filter, and whether that is Git LFS. Another
    /// filter may encrypt, so the contents of its files must stay here.
    fn filtered_paths(
        &self,
        git: &GitRunner<'_>,
        span: &TaskPatchRange,
    ) -> io::Result<BTreeMap<String, bool>> {
        let names = git.run_for_bytes(
            ["diff-tree", "-r", "-z", "--name-only", &span.from, &span.to, "--"],
            &[],
        )?;

        // The worker may have added or removed an attribute, so ask on both sides.
        let private_git =
            self.is_checked_out().then(|| self.private_git(&self.origin()?, None)).transpose()?;
        let mut is_lfs_by_path = BTreeMap::new();
        for side in private_git.as_deref().into_iter().chain([git]) {
            let attribute_output =
                side.run_with_input(["check-attr", "-z", "--stdin", "filter"], &names)?;
            for entry in attribute_output.split_terminator('\0').collect::<Vec<_>>().chunks(3) {
                if let [name, _, value] = entry
                    && !["unspecified", "unset"].contains(value)
                {
                    *is_lfs_by_path.entry((*name).to_owned()).or_insert(true) &= *value == "lfs";
                }
            }
        }
        Ok(is_lfs_by_path)
    }

    /// Opens a file of the worktree, unless it is deleted, behind a link, or only a pointer.
    fn open_contents(&self, name: &str) -> Option<File> {
        let path = self.path.join(name);
        files::real(&path).ok().filter(|real| *real == path && real.is_file())?;
        let mut file = files::open_unfollowed(File::options().read(true), &path).ok()?;

        let mut file_prefix = [0; POINTER.len()];
        let is_lfs_pointer = file.read_exact(&mut file_prefix).is_ok() && file_prefix == POINTER;
        file.rewind().ok()?;
        (!is_lfs_pointer).then_some(file)
    }
}
