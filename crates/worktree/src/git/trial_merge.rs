//! Merges trees without touching any checkout.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::sync::Arc;
use std::{fs, io};

use messaging_runtime::files;

use crate::Worktree;
use crate::git::target::MergeTarget;
use crate::git::{self, GitRunner, is_object_id};

/// The reference that newer versions of git overwrite with the tree of each merge.
const AUTO_MERGE: &str = "AUTO_MERGE";

/// A merged tree, or the files that conflict.
pub(crate) type TrialMergeResult = Result<String, Vec<String>>;

impl Worktree {
    /// Returns git in a folder of our own, which runs no merge driver, and takes the objects that
    /// it writes. `any_commit` is an id in the repository.
    pub(crate) fn git_without_drivers(&self, any_commit: &str) -> io::Result<GitRunner<'static>> {
        let scratch = files::private_temporary_folder(crate::SCRATCH_PREFIX, &self.all.state)?;
        git::write_git_dir(scratch.path(), any_commit, any_commit, [])?;
        let objects = self.checkout.common.join("objects");
        fs::write(
            scratch.path().join("objects/info/alternates"),
            objects.as_os_str().as_encoded_bytes(),
        )?;
        Ok(GitRunner::at(scratch.path())
            .isolated(scratch.path())
            .with_common_dir(Arc::new(scratch)))
    }
}

impl MergeTarget {
    /// Applies the changes from `start` to `theirs` on `ours`, with the person's merge drivers.
    pub(crate) fn try_merge(
        &self,
        start: &str,
        ours: &str,
        theirs: &str,
    ) -> io::Result<TrialMergeResult> {
        // Offline, because git reads submodules, and a worker can give those a remote that runs a program.
        let git = self.git().offline();
        merge_trees(&git, start, ours, theirs).or_else(|_| {
            // This makes a partial clone fetch the files that differ.
            for side in [ours, theirs] {
                self.git().run([
                    "diff-tree",
                    "--shortstat",
                    "--ignore-submodules=all",
                    "--no-textconv",
                    start,
                    side,
                    "--",
                ])?;
            }
            merge_trees(&git, start, ours, theirs)
        })
    }
}

/// Applies the changes from `start` to `theirs` on `ours`. `git` must name its git folder.
pub(crate) fn merge_trees(
    git: &GitRunner<'_>,
    start: &str,
    ours: &str,
    theirs: &str,
) -> io::Result<TrialMergeResult> {
    let names = [start, ours, theirs].map(|name| format!("{name}^{{tree}}"));
    let trees = git.run(["rev-parse".to_owned()].iter().chain(&names))?;
    match trees.lines().collect::<Vec<_>>()[..] {
        [start, ours, theirs] if start == ours => return Ok(Ok(theirs.to_owned())),
        [start, ours, theirs] if [start, ours].contains(&theirs) => return Ok(Ok(ours.to_owned())),
        _ => {}
    }

    // Before version 2.45 git cannot do this with trees, and before 2.40 not at all.
    let merge_base_flag = format!("--merge-base={start}");
    let merge_output = git.output(
        [
            "merge-tree",
            "--write-tree",
            "--name-only",
            "--no-messages",
            "-z",
            &merge_base_flag,
            ours,
            theirs,
        ],
        &[],
    )?;
    let text = String::from_utf8_lossy(&merge_output.stdout);
    let mut fields = text.split_terminator('\0').map(str::to_owned);
    match (merge_output.status.code(), fields.next().filter(|tree| is_object_id(tree))) {
        (Some(0), Some(tree)) => Ok(Ok(tree)),
        (Some(1), Some(_)) => Ok(Err(fields.collect())),
        _ => merge_in_empty_folder(git, start, ours, theirs),
    }
}

fn merge_in_empty_folder(
    git: &GitRunner<'_>,
    start: &str,
    ours: &str,
    theirs: &str,
) -> io::Result<TrialMergeResult> {
    let scratch = files::private_temporary_folder("messaging-merge", &std::env::temp_dir())?;
    let folder = scratch.path().join("files");
    fs::create_dir(&folder)?;
    let git = git
        .clone()
        .with_work_tree(&folder)
        .with_variable("GIT_LFS_SKIP_SMUDGE", "1")
        .with_new_index(&scratch.path().join("index"));
    git.run(["read-tree", ours])?;
    let attributes =
        git.run_for_bytes(["ls-files", "-z", "--", ":(glob)**/.gitattributes"], &[])?;
    if !attributes.is_empty() {
        git.run_with_input(["checkout-index", "--index", "-z", "--stdin"], &attributes)?;
    }

    let previous_auto_merge = git.resolve(AUTO_MERGE);
    let conflicts = merge(&git, start, ours, theirs)?;
    match previous_auto_merge {
        Some(tree) => git.run(["update-ref", "--no-deref", AUTO_MERGE, &tree])?,
        None => git.run(["update-ref", "--no-deref", "-d", AUTO_MERGE])?,
    };
    Ok(if conflicts.is_empty() { Ok(git.run(["write-tree"])?) } else { Err(conflicts) })
}

/// Merges into an index that holds `ours`, and into its files. Returns the files that conflict.
pub(crate) fn merge(
    git: &GitRunner<'_>,
    start: &str,
    ours: &str,
    theirs: &str,
) -> io::Result<Vec<String>> {
    let output = git.output(["merge-recursive", start, "--", ours, theirs], &[])?;
    if output.status.success() {
        return Ok(Vec::new());
    }

    let conflicts = unmerged_files(git)?;
    if conflicts.is_empty() {
        let combined_output = [output.stdout, output.stderr].concat();
        return Err(io::Error::other(String::from_utf8_lossy(&combined_output).trim()));
    }
    Ok(conflicts)
}

/// Lists the files that have a conflict in the index.
pub(crate) fn unmerged_files(git: &GitRunner<'_>) -> io::Result<Vec<String>> {
    let entries = git.list(["ls-files", "-z", "--unmerged"])?;
    let names = entries.iter().filter_map(|entry| Some(entry.split_once('\t')?.1.to_owned()));
    Ok(names.into_iter().collect::<BTreeSet<_>>().into_iter().collect())
}
