//! A checkout and its git folders, found without trusting a file that a worker can write.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use messaging_runtime::files;
use serde::{Deserialize, Serialize};

use crate::git::GitRunner;
use crate::git::config::GitConfig;
use crate::merge::scripts;

/// A working tree of a repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GitCheckout {
    pub(crate) folder: PathBuf,
    /// The folder of its `HEAD` and index.
    pub(crate) git_dir: PathBuf,
    /// The folder of the repository's objects and branches.
    pub(crate) common: PathBuf,
}

impl GitCheckout {
    /// Finds the checkout of a person's folder. It asks git, which refuses another user's repository.
    pub(crate) fn discover(cwd: &Path) -> io::Result<Self> {
        let checkout_root = GitRunner::at(cwd).path("--show-toplevel")?;
        let matching_checkout =
            Self::containing(cwd).filter(|checkout| checkout.folder == checkout_root);
        matching_checkout.ok_or_else(|| {
            io::Error::other(
                "git's settings name another folder as its checkout, or its git folder is a link \
                 within another",
            )
        })
    }

    /// Finds the nearest checkout at or above a folder.
    pub(crate) fn containing(folder: &Path) -> Option<Self> {
        files::real(folder).ok()?.ancestors().find_map(Self::at)
    }

    /// Reads the `.git` of a folder. Codex's sandbox leaves an empty one in each folder that it may write.
    pub(crate) fn at(folder: &Path) -> Option<Self> {
        let link = folder.join(".git");
        let git_dir = match read_text(&link) {
            Some(text) => folder.join(text.strip_prefix("gitdir: ")?.trim_end()),
            None => link,
        };
        // A worker could replace a submodule's or a linked worktree's git folder with a link to its own.
        let link_chain = scripts::symlink_chain(&git_dir);
        if link_chain.iter().skip(1).any(|link| enclosing_git_dirs(link).next().is_some()) {
            return None;
        }
        let git_dir = files::real(git_dir).ok().filter(|found| found.join("HEAD").exists())?;

        // The file `commondir` would let a worker choose the configuration, so its text is not used.
        let parent_folder = files::folder_of(&git_dir);
        let is_linked = parent_folder.ends_with("worktrees")
            && parent_folder.with_file_name("config").is_file();
        let common_dir =
            if is_linked { files::folder_of(parent_folder) } else { &git_dir }.to_owned();
        Some(Self { folder: files::real(folder).ok()?, git_dir, common: common_dir })
    }

    /// Returns git for objects and references. It must not read or write files, which runs filters.
    pub(crate) fn git(&self) -> GitRunner<'static> {
        GitRunner::at(&self.folder)
            .with_variable("GIT_DIR", &self.git_dir)
            .with_variable("GIT_COMMON_DIR", &self.common)
            .with_variable("GIT_WORK_TREE", &self.folder)
            .offline()
    }

    /// Returns git for changing references, without the hooks that its configuration defines.
    pub(crate) fn reference_git(&self) -> io::Result<GitRunner<'static>> {
        self.check_no_links()?;
        let git = self.git();
        if !git.turns_hooks_off_only_by_name() {
            return Ok(git);
        }

        let config = GitConfig::read(self)?;
        if config.has_writable_file(self) {
            return Err(io::Error::other(
                "git 2.54 could run a hook that a worker adds to this repository's settings; \
                 install another version of git",
            ));
        }
        git.with_programs(&config.programs(), &self.folder)
    }

    /// Returns the folder of the outermost repository, which contains a submodule's.
    pub(crate) fn outermost_git_dir(&self) -> &Path {
        enclosing_git_dirs(&self.common).last().unwrap_or(&self.common)
    }

    /// Errors: `commondir` would lead git, or a filter, to another repository's references and scripts.
    pub(crate) fn check_commondir(&self) -> io::Result<()> {
        let commondir_file = self.git_dir.join("commondir");
        let commondir_target =
            self.git_dir.join(read_text(&commondir_file).unwrap_or_default().trim_end());
        if files::destination(&commondir_target) == self.common {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "{} does not name this repository; a worker may have changed it",
            commondir_file.display()
        )))
    }

    /// Errors: a link among the references or their logs would make git write or delete another file.
    pub(crate) fn check_no_links(&self) -> io::Result<()> {
        self.check_commondir()?;
        let entries = |folder: &Path| {
            fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
        };
        let is_shared = |link: &Path| {
            // Some tools share these between git folders.
            files::real(link).is_ok_and(|real| {
                real.file_name() == link.file_name() && real.with_file_name("objects").is_dir()
            })
        };

        let mut pending = Vec::new();
        for folder in BTreeSet::from([&self.common, &self.git_dir]) {
            for top in [
                "logs",
                "packed-refs",
                "rebase-apply",
                "rebase-merge",
                "refs",
                "reftable",
                "sequencer",
            ]
            .map(|name| folder.join(name))
            {
                if is_shared(&top) { pending.extend(entries(&top)) } else { pending.push(top) }
            }
        }
        while let Some(path) = pending.pop() {
            match path.symlink_metadata() {
                Ok(found) if found.is_symlink() => {
                    return Err(io::Error::other(format!(
                        "{} is a link, which a worker may have made; delete it",
                        path.display()
                    )));
                }
                Ok(found) if found.is_dir() => pending.extend(entries(&path)),
                _ => {}
            }
        }
        Ok(())
    }

    /// Whether jj manages it. Its `HEAD` is then always detached.
    pub(crate) fn has_jj(&self) -> bool {
        self.folder.join(".jj").is_dir()
    }

    /// Returns `HEAD` if it keeps commits for the person. A detached one may only be a look at a worker's.
    pub(crate) fn head_if_persistent(&self) -> Option<&'static str> {
        let is_on_branch = if self.common.join("reftable").exists() {
            self.git().branch_of("HEAD").is_some()
        } else {
            read_text(&self.git_dir.join("HEAD")).is_some_and(|head| head.starts_with("ref: "))
        };
        (is_on_branch || self.has_jj()).then_some("HEAD")
    }

    /// Returns one of its own references, such as `HEAD`, as every checkout of the repository names it.
    pub(crate) fn qualified_reference(&self, name: &str) -> String {
        match self.git_dir.file_name() {
            Some(entry) if self.git_dir != self.common => {
                format!("worktrees/{}/{name}", entry.display())
            }
            _ => format!("main-worktree/{name}"),
        }
    }

    /// Whether git tracks a file, in this checkout or in a related worktree, submodule or superproject.
    pub(crate) fn is_tracked_nearby(&self, file: &Path) -> bool {
        let Ok(folder) = files::real(files::folder_of(file)) else { return false };
        let Some(other_checkout) = Self::containing(&folder) else { return false };
        let is_related = other_checkout.common.starts_with(&self.common)
            || self.common.starts_with(&other_checkout.common)
            || other_checkout.folder.starts_with(&self.folder);
        let file = folder.join(file.file_name().unwrap_or_default());
        let Ok(name) = file.strip_prefix(&other_checkout.folder) else { return false };

        let pattern = format!(":(literal,icase){}", name.display());
        let is_listed = || {
            !other_checkout
                .git()
                .run(["ls-files", "--", &pattern])
                .is_ok_and(|listed| listed.is_empty())
        };
        is_related && !file.starts_with(&other_checkout.common) && is_listed()
    }
}

/// Lists the git folders that keep a path among their submodules or worktrees, from the inside out.
/// A sandboxed worker can remove anything from the outermost, except `config` and `hooks`.
fn enclosing_git_dirs(path: &Path) -> impl Iterator<Item = &Path> {
    let container_folders = path
        .ancestors()
        .filter(|folder| folder.ends_with("modules") || folder.ends_with("worktrees"));
    container_folders.filter_map(Path::parent).filter(|folder| {
        let has_entry = |name| folder.join(name).exists();
        folder.ends_with(".git")
            || (has_entry("config") && (has_entry("hooks") || has_entry("objects")))
    })
}

/// Reads a small file that a worker may have replaced. Opening a named pipe would block.
pub(crate) fn read_text(path: &Path) -> Option<String> {
    const MOST_BYTES: u64 = 64 << 20;
    path.metadata().ok().filter(|found| found.is_file() && found.len() <= MOST_BYTES)?;
    Some(String::from_utf8_lossy(&fs::read(path).ok()?).into_owned())
}
