//! Asks git whether a recorded edit is still uncommitted.
//! Spec: §11 "Collisions"
//!
//! Hooks run outside the harness's sandbox, in a repository whose settings an agent may be rewriting. So only commands
//! that run no filter are used, which rules out `git status` and `git diff`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use messaging_ipc::shapes::{Edit, GitCommand};

use super::git_command::RiskyGitCommand;
use super::{IntendedFileChange, resolve_symlinks};
use crate::workspace::GitCheckoutInfo;
use messaging_git::{GitRunner, is_object_id};

/// How long all commands of one inspection may take.
const INSPECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of paths per command, so that they fit on a Windows command line.
const PATHS_AT_ONCE: usize = 200;

/// A file in a commit.
#[derive(PartialEq)]
struct CommittedBlob {
    id: String,
    bytes: u64,
}

type CommittedBlobsByPath = BTreeMap<String, CommittedBlob>;

/// One inspection, with one deadline. Its methods return `None` when git fails or times out.
#[derive(Debug)]
pub struct EditCollisionInspector {
    deadline: Instant,
    heads: BTreeMap<PathBuf, Option<String>>,
}

/// The status of the edits that a call may collide with.
#[derive(Debug, Default)]
pub(crate) struct EditCollisionStatus {
    /// The IDs of the edits that the call collides with.
    pub(crate) met: Vec<u64>,
    /// The IDs of the edits that were committed or undone.
    pub(crate) ended: Vec<u64>,
}

impl EditCollisionInspector {
    /// Starts an inspection that gives up after a second.
    #[must_use]
    pub fn start() -> Self {
        Self::with_timeout(INSPECTION_TIMEOUT)
    }

    /// Starts an inspection that gives up after `patience`.
    #[must_use]
    pub fn with_timeout(patience: Duration) -> Self {
        Self { deadline: Instant::now() + patience, heads: BTreeMap::new() }
    }

    /// Keeps the edits that are uncommitted, and those whose status git cannot determine.
    pub fn retain_uncommitted(&mut self, edits: &mut Vec<Edit>) {
        let mut ended_edit_ids = BTreeSet::new();
        for (worktree, there) in group_by_worktree(edits.iter()) {
            if worktree.is_dir() {
                ended_edit_ids
                    .extend(self.partition_edits(worktree, &there).unwrap_or_default().ended)
            } else {
                ended_edit_ids.extend(there.iter().map(|edit| edit.id))
            }
        }
        edits.retain(|edit| !ended_edit_ids.contains(&edit.id));
    }

    /// Determines which of the edits a call really collides with.
    pub(crate) fn find_real_collisions(
        &mut self,
        intent: &IntendedFileChange,
        edits: &[Edit],
    ) -> Option<EditCollisionStatus> {
        let own_worktree = Path::new(intent.change.worktree.as_str());
        let mut verdict = EditCollisionStatus::default();
        for (worktree, mut there) in group_by_worktree(edits.iter()) {
            if worktree != own_worktree {
                verdict.met.extend(
                    self.diverged_edits(own_worktree, worktree, &there).unwrap_or_default(),
                );
                continue;
            }
            if let Some(git) = &intent.git {
                there = self.edits_under_paths(git, own_worktree, there)?;
                there = self.edits_affected_by(git, own_worktree, there)?;
            }
            let EditCollisionStatus { met, ended } = self.partition_edits(own_worktree, &there)?;
            verdict.met.extend(met);
            verdict.ended = ended;
        }
        Some(verdict)
    }

    /// Returns the commit that a worktree has checked out.
    pub(super) fn head(&mut self, worktree: &Path) -> Option<String> {
        if !self.heads.contains_key(worktree) {
            let id = GitCheckoutInfo::containing(worktree)?.read_head_commit().or_else(|| {
                self.git_output_lines(worktree, &["rev-parse", "--quiet", "--verify", "HEAD"], &[])?
                    .pop()
            });
            self.heads.insert(worktree.to_owned(), id);
        }
        self.heads.get(worktree)?.clone()
    }

    /// Keeps the edits that a git command's paths cover.
    fn edits_under_paths<'e>(
        &self,
        git: &RiskyGitCommand,
        root: &Path,
        mut edits: Vec<&'e Edit>,
    ) -> Option<Vec<&'e Edit>> {
        if git.paths.iter().any(|path| path.starts_with(':') || path.contains(['*', '?', '['])) {
            let patterns: Vec<_> = git.paths.iter().map(String::as_str).collect();
            let command = [
                "ls-files",
                "-z",
                "--cached",
                "--others",
                "--exclude-standard",
                "--full-name",
                "--",
            ];
            let listed_files: BTreeSet<_> =
                self.git_output_lines(&git.cwd, &command, &patterns)?.into_iter().collect();
            edits.retain(|edit| listed_files.contains(edit.file.path.as_str()));
        } else if !git.paths.is_empty() {
            let resolved_paths: BTreeSet<_> =
                git.paths.iter().filter_map(|path| resolve_symlinks(&git.cwd.join(path))).collect();
            edits.retain(|edit| {
                root.join(edit.file.path.as_str())
                    .ancestors()
                    .any(|path| resolved_paths.contains(path))
            });
        }
        Some(edits)
    }

    /// Keeps only the edits that the command can affect: untracked files for `git clean`, and
    /// staged files for a plain commit.
    fn edits_affected_by<'e>(
        &mut self,
        git: &RiskyGitCommand,
        root: &Path,
        mut edits: Vec<&'e Edit>,
    ) -> Option<Vec<&'e Edit>> {
        if git.command != GitCommand::Clean && !git.is_staged_only {
            return Some(edits);
        }
        let paths: Vec<_> = edits.iter().map(|edit| edit.file.path.as_str()).collect();
        let index_lines = self.run_in_path_batches(
            root,
            &["--literal-pathspecs", "ls-files", "-z", "--stage", "--"],
            &paths,
        )?;
        let index: BTreeMap<_, _> = index_lines
            .iter()
            .filter_map(|line| {
                let (facts, path) = line.split_once('\t')?;
                Some((path, facts.split(' ').nth(1)?))
            })
            .collect();
        if git.is_staged_only {
            let head = self.head(root);
            let tree = self.read_committed_blobs(root, head.as_deref(), &edits)?;
            let is_staged = |path: &str| {
                index.get(path).copied() != tree.get(path).map(|blob| blob.id.as_str())
            };
            edits.retain(|edit| is_staged(&edit.file.path));
        } else {
            edits.retain(|edit| !index.contains_key(edit.file.path.as_str()));
        }
        Some(edits)
    }

    /// Splits one worktree's edits into live and ended. An edit has ended if its file is ignored,
    /// matches `HEAD`, or has been changed by a commit since.
    fn partition_edits(&mut self, worktree: &Path, edits: &[&Edit]) -> Option<EditCollisionStatus> {
        let head = self.head(worktree);
        let tree = self.read_committed_blobs(worktree, head.as_deref(), edits)?;
        let changed_paths = self.changed_files(worktree, &tree, edits)?;
        let mut trees = BTreeMap::new();
        let mut verdict = EditCollisionStatus::default();
        for edit in edits {
            let path = edit.file.path.as_str();
            let head_at_edit = edit.file.head.as_ref().map(|id| id.as_str());
            let mut is_still_changed = changed_paths.contains(path);
            if is_still_changed && head_at_edit != head.as_deref() {
                let tree_at_edit = trees
                    .entry(head_at_edit)
                    .or_insert_with(|| self.read_committed_blobs(worktree, head_at_edit, edits));
                is_still_changed = tree_at_edit.as_ref()?.get(path) == tree.get(path);
            }
            if is_still_changed { &mut verdict.met } else { &mut verdict.ended }.push(edit.id);
        }
        Some(verdict)
    }

    /// Lists the edits in another worktree whose file differs from the merge base.
    fn diverged_edits(&mut self, own: &Path, other: &Path, edits: &[&Edit]) -> Option<Vec<u64>> {
        let own_head = self.head(own)?;
        let other_head = self.head(other)?;
        let base =
            self.git_output_lines(own, &["merge-base", &own_head, &other_head], &[])?.pop()?;
        let changed_paths = self.changed_files(
            other,
            &self.read_committed_blobs(other, Some(&base), edits)?,
            edits,
        )?;
        Some(
            edits
                .iter()
                .filter(|edit| changed_paths.contains(edit.file.path.as_str()))
                .map(|edit| edit.id)
                .collect(),
        )
    }

    /// Reads the edits' files in a commit. Before the first commit there are none.
    fn read_committed_blobs(
        &self,
        worktree: &Path,
        commit: Option<&str>,
        edits: &[&Edit],
    ) -> Option<CommittedBlobsByPath> {
        let Some(commit) = commit else { return Some(CommittedBlobsByPath::new()) };
        is_object_id(commit).then_some(())?;
        let paths: Vec<_> = edits.iter().map(|edit| edit.file.path.as_str()).collect();
        let parse_tree_entry = |line: &String| {
            let (facts, path) = line.split_once('\t')?;
            let mut entry_fields = facts.split_whitespace().skip(2);
            Some((
                path.to_owned(),
                CommittedBlob {
                    id: entry_fields.next()?.to_owned(),
                    bytes: entry_fields.next()?.parse().ok()?,
                },
            ))
        };
        let command = ["--literal-pathspecs", "ls-tree", "-z", "--long", commit, "--"];
        Some(
            self.run_in_path_batches(worktree, &command, &paths)?
                .iter()
                .filter_map(parse_tree_entry)
                .collect(),
        )
    }

    /// Lists the edits' files that differ from a tree, without the ignored ones.
    fn changed_files<'e>(
        &self,
        worktree: &Path,
        tree: &CommittedBlobsByPath,
        edits: &[&'e Edit],
    ) -> Option<BTreeSet<&'e str>> {
        let mut changed_paths = BTreeSet::new();
        let mut new_paths = String::new();
        let mut of_same_size = Vec::new();
        for path in edits.iter().map(|edit| edit.file.path.as_str()) {
            let file =
                worktree.join(path).symlink_metadata().ok().filter(|metadata| metadata.is_file());
            match (tree.get(path), file) {
                (None, None) => continue,
                // The `./` keeps git from reading a leading colon as pathspec magic.
                (None, Some(_)) => new_paths.extend(["./", path, "\0"]),
                (Some(blob), Some(file)) if blob.bytes == file.len() => of_same_size.push(path),
                (Some(_), _) => {}
            }
            changed_paths.insert(path);
        }
        let blob_ids = self.run_in_path_batches(
            worktree,
            &["hash-object", "--no-filters", "--"],
            &of_same_size,
        )?;
        for (path, id) in of_same_size.into_iter().zip(blob_ids) {
            if tree.get(path)?.id == id {
                changed_paths.remove(path);
            }
        }
        if !new_paths.is_empty() {
            let ignored =
                self.run(worktree, &["check-ignore", "-z", "--no-index", "--stdin"], &new_paths)?;
            for path in ignored.split_terminator('\0') {
                changed_paths.remove(path.strip_prefix("./").unwrap_or(path));
            }
        }
        Some(changed_paths)
    }

    fn run_in_path_batches(
        &self,
        folder: &Path,
        command: &[&str],
        paths: &[&str],
    ) -> Option<Vec<String>> {
        let outputs =
            paths.chunks(PATHS_AT_ONCE).map(|paths| self.git_output_lines(folder, command, paths));
        Some(outputs.collect::<Option<Vec<_>>>()?.concat())
    }

    fn git_output_lines(
        &self,
        folder: &Path,
        command: &[&str],
        paths: &[&str],
    ) -> Option<Vec<String>> {
        let separator = if command.contains(&"-z") { '\0' } else { '\n' };
        let output = self.run(folder, &[command, paths].concat(), "")?;
        Some(output.split_terminator(separator).map(str::to_owned).collect())
    }

    /// Runs git. Exit status 1 counts as success, because it means that nothing was found.
    fn run(&self, folder: &Path, args: &[&str], input: &str) -> Option<String> {
        let is_past_deadline = || Instant::now() >= self.deadline;
        let git = GitRunner::at(folder).with_cancel(Some(&is_past_deadline)).offline();
        let output = git.output(args, input.as_bytes()).ok()?;
        matches!(output.status.code(), Some(0 | 1))
            .then(|| String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

fn group_by_worktree<'e>(
    edits: impl Iterator<Item = &'e Edit>,
) -> BTreeMap<&'e Path, Vec<&'e Edit>> {
    let mut edits_by_worktree = BTreeMap::<_, Vec<_>>::new();
    for edit in edits {
        edits_by_worktree.entry(Path::new(edit.file.worktree.as_str())).or_default().push(edit);
    }
    edits_by_worktree
}
