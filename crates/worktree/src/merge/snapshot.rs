//! Stores a worktree's files as a tree, without what only served the worker.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use messaging_runtime::files;

use crate::create::links;
use crate::git::attributes::{TreeAttributes, exact_pattern};
use crate::git::changes::{self, GitFileChange};
use crate::git::checkout::GitCheckout;
use crate::git::private_git::{IsolatedGitRunner, copy_index};
use crate::git::{GitRunner, config, letter_case};
use crate::{FOLDER, Worktree, WorktreeOrigin};

/// A worktree's current files.
pub(crate) struct WorktreeSnapshot {
    pub(crate) tree: String,
    pub(crate) left_out: SnapshotOmissions,
}

/// What a snapshot's tree does not hold.
#[derive(Default)]
pub(crate) struct SnapshotOmissions {
    /// Changed repositories inside the worktree, and ignored files that the worker wrote or edited.
    pub(crate) changes: Vec<String>,
    /// Links and placeholders that only served the worker. They are named, but are no work to keep.
    scaffolding: Vec<String>,
}

impl SnapshotOmissions {
    pub(crate) fn all(self) -> Vec<String> {
        [self.changes, self.scaffolding].concat()
    }
}

impl Worktree {
    /// Whether the worktree's files are checked out. A keeper may have been killed before the
    /// checkout.
    pub(crate) fn is_checked_out(&self) -> bool {
        self.git_dir().join("index").exists() && self.path.exists()
    }

    /// Names the changes that no commit can hold, such as ignored files. Only discarding the worktree deletes them.
    ///
    /// Errors: git's message.
    pub fn changes_outside_branch(&self) -> io::Result<Vec<String>> {
        let origin = self.origin()?;
        Ok(self.snapshot(&self.private_git(&origin, None)?, &origin)?.left_out.changes)
    }

    /// Stages the worktree's files in the private index, and stores them as a tree.
    pub(crate) fn snapshot(
        &self,
        git: &IsolatedGitRunner<'_>,
        origin: &WorktreeOrigin,
    ) -> io::Result<WorktreeSnapshot> {
        let base = &origin.progress.base;
        if origin.file_settings.get("core.ignorecase").is_some_and(|value| config::is_true(value)) {
            letter_case::stage_renames(git)?;
        }
        let unstaged = UnstagedFiles::find(git)?;
        if origin.programs.keys().any(|key| key.starts_with("filter.")) {
            // The later lines win, and unmerged work may have removed the person's filters.
            for commit in [base].into_iter().chain(&origin.trusted) {
                pin_filters(git, commit, &unstaged.files)?;
            }
        }
        unstaged.stage(git)?;
        let mut omitted_changes = unstaged.repositories;
        omitted_changes.extend(hidden_edits(git)?);
        omitted_changes.extend(self.stage_submodules(git, &unstaged.submodules, origin)?);

        let (copies, staged): (Vec<_>, Vec<_>) = changes::staged(git, base)?
            .into_iter()
            .partition(|change| self.is_unchanged_copy(&change.name(), origin));
        let placeholders = staged.iter().filter(|change| self.is_placeholder(change));
        let mut placeholder_names: Vec<_> = placeholders.map(GitFileChange::name).collect();
        if staged.iter().any(|change| self.path.join(&change.path).is_symlink()) {
            placeholder_names.extend(links::local_only_links(git, base, &self.checkout)?);
        }
        placeholder_names.retain(|name| !self.is_unchanged_copy(name, origin));
        unstage(
            git,
            base,
            &copies
                .iter()
                .map(GitFileChange::name)
                .chain(placeholder_names.clone())
                .collect::<Vec<_>>(),
        )?;

        let is_edited = |(name, stamp): &(&String, &[i64; 4])| {
            self.file_stamp(name).is_some_and(|now| now != **stamp)
        };
        let edited_copies: Vec<_> =
            origin.copied.iter().filter(is_edited).map(|(name, _)| name).collect();
        if !edited_copies.is_empty() {
            let tracked: BTreeSet<_> = git.list(["ls-files", "-z"])?.into_iter().collect();
            omitted_changes
                .extend(edited_copies.into_iter().filter(|name| !tracked.contains(*name)).cloned());
        }
        let mut ignored = self.ignored_files(git, origin)?;
        let is_named = |name: &String| {
            omitted_changes.iter().any(|repository| Path::new(name).starts_with(repository))
        };
        ignored.retain(|name| !is_named(name));
        omitted_changes.extend(ignored);
        // Earlier versions put worktrees inside each other.
        let nested_worktrees = fs::read_dir(self.path.join(FOLDER)).into_iter().flatten().flatten();
        omitted_changes.extend(
            nested_worktrees
                .filter(|entry| entry.path().is_dir())
                .map(|entry| format!("{FOLDER}/{}", entry.file_name().display())),
        );
        // A partial clone lacks the files that its sparse checkout omits.
        let left_out =
            SnapshotOmissions { changes: omitted_changes, scaffolding: placeholder_names };
        Ok(WorktreeSnapshot { tree: git.run(["write-tree", "--missing-ok"])?, left_out })
    }

    pub(crate) fn file_stamp(&self, name: &str) -> Option<[i64; 4]> {
        self.path.join(name).symlink_metadata().ok().map(|metadata| files::stamp(&metadata))
    }

    /// Whether we put a file there, and the worker has not changed it.
    fn is_unchanged_copy(&self, name: &str, origin: &WorktreeOrigin) -> bool {
        origin.copied.get(name).is_some_and(|copied| Some(*copied) == self.file_stamp(name))
    }

    /// Whether a file is new, empty and read-only, as a sandbox leaves one where it blocked a path.
    fn is_placeholder(&self, change: &GitFileChange) -> bool {
        let is_blank = |metadata: fs::Metadata| {
            metadata.is_file() && metadata.len() == 0 && metadata.permissions().readonly()
        };
        change.old.is_absent()
            && self.path.join(&change.path).symlink_metadata().is_ok_and(is_blank)
    }

    /// Restores the files that lead from the worktree to its repository, so that the person's git
    /// does not follow those that the worker wrote.
    pub(crate) fn restore_link(&self) -> io::Result<()> {
        self.check_folder()?;
        let link = self.path.join(".git");
        if link.symlink_metadata().is_ok_and(|metadata| metadata.is_dir()) {
            fs::rename(&link, self.git_dir().join(format!("replaced-{}", crate::random_suffix())))?;
        }
        files::replace(&self.git_dir().join("commondir"), b"../..\n")?;
        files::replace(&link, format!("gitdir: {}\n", self.git_dir().display()).as_bytes())
    }
}

/// What differs between an index and its folder, apart from ignored files.
pub(crate) struct UnstagedFiles {
    pub(crate) files: Vec<PathBuf>,
    /// The untracked repositories in the folder.
    pub(crate) repositories: Vec<String>,
    /// The index's submodules, each as its path and commit.
    submodules: Vec<(String, String)>,
}

impl UnstagedFiles {
    pub(crate) fn find(git: &GitRunner<'_>) -> io::Result<Self> {
        let untracked =
            git.run_for_paths(["ls-files", "-z", "--others", "--exclude-standard"], &[])?;
        let (repositories, mut files): (Vec<_>, Vec<_>) = untracked
            .into_iter()
            .partition(|path| path.as_os_str().as_encoded_bytes().ends_with(b"/"));
        files.extend(
            git.run_for_paths(["diff-files", "-z", "--name-only", "--ignore-submodules=all"], &[])?,
        );

        let repositories =
            repositories.iter().map(|path| path.to_string_lossy().into_owned()).collect();
        Ok(Self { files, repositories, submodules: git.submodules()? })
    }

    /// Stages the files. It skips the repositories and submodules, because `git add` would run git
    /// in each of them with the worker's settings.
    pub(crate) fn stage(&self, git: &GitRunner<'_>) -> io::Result<()> {
        if self.files.is_empty() {
            return Ok(());
        }
        let submodules = self.submodules.iter().map(|(name, _)| name);
        let exclude_pathspecs = self
            .repositories
            .iter()
            .chain(submodules)
            .map(|name| format!(":(exclude,literal){name}\0"));
        let paths: String = [".\0".to_owned()].into_iter().chain(exclude_pathspecs).collect();
        let add_args =
            ["add", "--all", "--sparse", "--pathspec-from-file=-", "--pathspec-file-nul"];
        git.run_with_input(add_args, paths.as_bytes()).map(drop)
    }
}

/// Runs `work` with a copy of a checkout's index, so that it can stage files without the person noticing.
pub(crate) fn with_copied_index<T>(
    git: &GitRunner<'_>,
    checkout: &GitCheckout,
    work: impl FnOnce(&GitRunner<'_>) -> io::Result<T>,
) -> io::Result<T> {
    let index = tempfile::NamedTempFile::new_in(&checkout.git_dir)?.into_temp_path();
    copy_index(&checkout.git_dir.join("index"), &index)?;
    work(&git.clone().with_variable("GIT_INDEX_FILE", &index))
}

/// Lists the edited files that the index tells git to overlook, with `assume-unchanged` or `skip-worktree`.
pub(crate) fn hidden_edits(git: &GitRunner<'_>) -> io::Result<Vec<String>> {
    let entries = git.list(["ls-files", "-z", "-v"])?;
    let flagged_files =
        entries.iter().filter_map(|entry| entry.strip_prefix(['h', 's', 'S'])?.strip_prefix(' '));
    let is_edited = |name: &&str| {
        git.folder().join(name).symlink_metadata().is_ok_and(|found| found.is_file())
            && git.run(["hash-object", "--", name]).ok() != git.resolve(&format!(":0:{name}"))
    };
    Ok(flagged_files.filter(is_edited).map(str::to_owned).collect())
}

/// Keeps these files under the filters that `base` gives them. Otherwise a worker that deletes a
/// line of git-crypt's would have a secret committed as plain text.
fn pin_filters(git: &IsolatedGitRunner<'_>, base: &str, files: &[PathBuf]) -> io::Result<()> {
    if files.is_empty() {
        return Ok(());
    }
    let paths: Vec<_> = files.iter().map(PathBuf::as_path).collect();
    let mut filters = TreeAttributes::of(git, base, &paths)?.values("filter")?;
    // Git LFS hides nothing, and a pointer without its attribute would replace the file.
    filters.retain(|_, filter| filter != "lfs");

    let lines =
        filters.iter().map(|(path, filter)| format!("{} filter={filter}\n", exact_pattern(path)));
    git.add_attributes(lines.into_iter().collect::<String>().as_bytes())
}

/// Resets these paths in the index to their state in `base`.
fn unstage(git: &GitRunner<'_>, base: &str, names: &[String]) -> io::Result<()> {
    let paths: String = names.iter().map(|name| format!(":(literal){name}\0")).collect();
    if !paths.is_empty() {
        let reset_args =
            ["reset", "--quiet", base, "--pathspec-from-file=-", "--pathspec-file-nul"];
        git.run_with_input(reset_args, paths.as_bytes())?;
    }
    Ok(())
}
