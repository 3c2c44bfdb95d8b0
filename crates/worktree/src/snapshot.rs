//! Stores a worktree's files as a tree, without what only served the worker.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

use messaging_runtime::files;
use tempfile::TempPath;

use crate::changes::{self, Change};
use crate::git::Git;
use crate::{FOLDER, Origin, Worktree, links};

/// A worktree's current files, in a separate index.
pub(crate) struct Snapshot {
    pub(crate) index: TempPath,
    pub(crate) tree: String,
    pub(crate) left_out: LeftOut,
}

/// What a snapshot's tree does not hold.
#[derive(Default)]
pub(crate) struct LeftOut {
    /// Changed repositories inside the worktree, and ignored files that we copied and the worker edited.
    pub(crate) changes: Vec<String>,
    /// Links and placeholders that only served the worker. They are named, but are no work to keep.
    scaffolding: Vec<String>,
}

impl LeftOut {
    pub(crate) fn all(self) -> Vec<String> {
        [self.changes, self.scaffolding].concat()
    }
}

impl Worktree {
    /// Whether the worktree's files are checked out. A keeper may have been killed before the
    /// checkout.
    pub(crate) fn is_filled(&self) -> bool {
        self.git_dir().join("index").exists() && self.path.exists()
    }

    /// Stores the worktree's files as a tree, without changing its index or branch.
    pub(crate) fn snapshot(&self, git: &Git<'_>, origin: &Origin) -> io::Result<Snapshot> {
        let index = copy_index(&self.git_dir(), &self.git_dir())?;
        let git = git.clone().with_variable("GIT_INDEX_FILE", &index);
        let (mut outside, submodules) = stage_all(&git)?;

        let base = &origin.progress.base;
        let (copies, staged): (Vec<_>, Vec<_>) = changes::staged(&git, base)?
            .into_iter()
            .partition(|it| self.is_copy(&it.name(), origin));
        unstage(&git, base, &Vec::from_iter(copies.iter().map(Change::name)))?;
        let mut scaffolding =
            Vec::from_iter(staged.iter().filter(|it| self.is_placeholder(it)).map(Change::name));
        if staged.iter().any(|it| self.path.join(&it.path).is_symlink()) {
            scaffolding.extend(links::scaffolding(&git, base, &self.checkout)?);
        }
        unstage(&git, base, &scaffolding)?;

        for name in submodules {
            let started_at = git.resolve(&format!("{}:{name}", origin.base));
            if self.has_changes(&git, &name, started_at, origin)? {
                outside.push(name);
            }
        }
        let is_edited = |(name, stamp): &(&String, &[i64; 4])| {
            self.stamp(name).is_some_and(|now| now != **stamp)
        };
        let edited = Vec::from_iter(origin.copied.iter().filter(is_edited).map(|(name, _)| name));
        if !edited.is_empty() {
            let tracked = BTreeSet::from_iter(git.list(["ls-files", "-z"])?);
            outside.extend(edited.into_iter().filter(|name| !tracked.contains(*name)).cloned());
        }
        // Earlier versions put worktrees inside each other.
        let inner = fs::read_dir(self.path.join(FOLDER)).into_iter().flatten().flatten();
        outside.extend(
            inner
                .filter(|it| it.path().is_dir())
                .map(|it| format!("{FOLDER}/{}", it.file_name().display())),
        );
        let left_out = LeftOut { changes: outside, scaffolding };
        Ok(Snapshot { tree: git.run(["write-tree"])?, index, left_out })
    }

    pub(crate) fn stamp(&self, name: &str) -> Option<[i64; 4]> {
        self.path.join(name).symlink_metadata().ok().map(|it| files::stamp(&it))
    }

    /// Whether we put a file there, and the worker has not changed it.
    fn is_copy(&self, name: &str, origin: &Origin) -> bool {
        origin.copied.get(name).is_some_and(|copied| Some(*copied) == self.stamp(name))
    }

    /// Whether a file is new, empty and read-only, as a sandbox leaves one where it blocked a path.
    fn is_placeholder(&self, change: &Change) -> bool {
        let is_blank =
            |it: fs::Metadata| it.is_file() && it.len() == 0 && it.permissions().readonly();
        change.old.is_absent()
            && self.path.join(&change.path).symlink_metadata().is_ok_and(is_blank)
    }

    /// Whether a submodule is no longer a clean checkout of the commit that it started at.
    fn has_changes(
        &self,
        outer: &Git<'_>,
        name: &str,
        started_at: Option<String>,
        origin: &Origin,
    ) -> io::Result<bool> {
        let folder = outer.folder().join(name);
        if !folder.join(".git").exists() {
            return Ok(fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_some()));
        }
        // A symlink could form a cycle.
        if files::real(&folder)? != folder {
            return Ok(true);
        }
        let git = outer.beside(&folder).trusting(&origin.programs, &self.checkout.folder)?;
        let status = git.run([
            "status",
            "--porcelain",
            "--untracked-files=normal",
            "--ignore-submodules=all",
        ]);
        let mut is_changed =
            git.resolve("HEAD") != started_at || !status.is_ok_and(|it| it.is_empty());
        for (inner, commit) in git.submodules().unwrap_or_default() {
            is_changed = is_changed || self.has_changes(&git, &inner, Some(commit), origin)?;
        }
        Ok(is_changed)
    }

    /// Restores the files that lead from the worktree to its repository, so that the person's git
    /// does not follow those that the worker wrote.
    pub(crate) fn restore_link(&self) -> io::Result<()> {
        self.check_folder()?;
        let link = self.path.join(".git");
        if link.symlink_metadata().is_ok_and(|it| it.is_dir()) {
            fs::rename(&link, self.git_dir().join(format!("replaced-{}", crate::random_suffix())))?;
        }
        files::replace(&self.git_dir().join("commondir"), b"../..\n")?;
        files::replace(&link, format!("gitdir: {}\n", self.git_dir().display()).as_bytes())
    }
}

/// Copies a git folder's index to a temporary file in `folder`.
pub(crate) fn copy_index(git_dir: &Path, folder: &Path) -> io::Result<TempPath> {
    let real = git_dir.join("index");
    let index = tempfile::NamedTempFile::new_in(folder)?;
    fs::copy(&real, &index)?;
    // Keep the index's modification time. Git compares it with a file's to detect a write made
    // in the same instant.
    index.as_file().set_modified(real.metadata()?.modified()?)?;
    Ok(index.into_temp_path())
}

/// Stages every file that is not ignored. Returns the nested repositories and the submodules, which
/// it skips because `git add` would run git in each of them with the worker's settings.
pub(crate) fn stage_all(git: &Git<'_>) -> io::Result<(Vec<String>, Vec<String>)> {
    let untracked = git.list(["ls-files", "-z", "--others", "--exclude-standard"])?;
    let (nested, new): (Vec<_>, Vec<_>) = untracked.into_iter().partition(|it| it.ends_with('/'));
    let submodules = Vec::from_iter(git.submodules()?.into_iter().map(|(name, _)| name));
    if new.is_empty() && git.run(["diff-files", "--quiet", "--ignore-submodules"]).is_ok() {
        return Ok((nested, submodules));
    }

    let skipped =
        nested.iter().chain(&submodules).map(|name| format!(":(exclude,literal){name}\0"));
    let paths = String::from_iter([".\0".to_owned()].into_iter().chain(skipped));
    git.feed(
        ["add", "--all", "--sparse", "--pathspec-from-file=-", "--pathspec-file-nul"],
        paths.as_bytes(),
    )?;
    Ok((nested, submodules))
}

/// Resets these paths in the index to their state in `base`.
fn unstage(git: &Git<'_>, base: &str, names: &[String]) -> io::Result<()> {
    let paths = String::from_iter(names.iter().map(|name| format!(":(literal){name}\0")));
    if !paths.is_empty() {
        let reset = ["reset", "--quiet", base, "--pathspec-from-file=-", "--pathspec-file-nul"];
        git.feed(reset, paths.as_bytes())?;
    }
    Ok(())
}
