//! Runs git on a worker's files from a git folder of our own.
//! Spec: §11 "Workers"
//!
//! The worker's git folder supplies only data: its index, and its sparse patterns. The settings are
//! those that the person had when the worker started.

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::{fs, io};

use messaging_runtime::files;
use tempfile::{NamedTempFile, TempDir};

use crate::git::checkout::{GitCheckout, read_text};
use crate::git::config::GitConfig;
use crate::git::{self, CancelCheckFn, GitRunner};
use crate::{Worktree, WorktreeOrigin};

/// Git in a folder that a worker controls. Its `HEAD` is detached, and its index is a copy.
pub(crate) struct IsolatedGitRunner<'a> {
    git: GitRunner<'a>,
    /// The commit that the worker had checked out, unless its branch has none yet.
    pub(crate) head: Option<String>,
    own_dir: TempDir,
    workers_dir: PathBuf,
}

impl<'a> Deref for IsolatedGitRunner<'a> {
    type Target = GitRunner<'a>;

    fn deref(&self) -> &GitRunner<'a> {
        &self.git
    }
}

impl Worktree {
    /// Returns git for the worktree's files.
    pub(crate) fn private_git<'a>(
        &self,
        origin: &WorktreeOrigin,
        cancel: Option<CancelCheckFn<'a>>,
    ) -> io::Result<IsolatedGitRunner<'a>> {
        self.check_folder()?;
        // A filter such as git-crypt runs git in the checkout, with the settings that it has now.
        let is_relocated_filter = |(key, command): (&String, &String)| {
            key.starts_with("filter.")
                && git::command_in_checkout(key, command, &self.checkout.folder).is_some()
        };
        if origin.programs.iter().any(is_relocated_filter) {
            GitConfig::read(&self.checkout)?;
            self.all.check_scripts(&self.checkout)?;
        }
        let head = self.checkout.git().with_cancel(cancel).resolve(&self.head_reference());
        let isolated_git = self.private_git_in(&self.as_checkout(), head, origin, cancel)?;
        isolated_git.add_attributes(origin.attributes.as_bytes())?;
        Ok(isolated_git)
    }

    /// Returns git for the files of the worktree, or of a submodule in it.
    pub(crate) fn private_git_in<'a>(
        &self,
        checkout: &GitCheckout,
        head: Option<String>,
        origin: &WorktreeOrigin,
        cancel: Option<CancelCheckFn<'a>>,
    ) -> io::Result<IsolatedGitRunner<'a>> {
        let own_dir =
            files::private_temporary_folder(crate::SCRATCH_PREFIX, &self.records_folder())?;
        let patterns = read_text(&checkout.git_dir.join(SPARSE_PATTERNS));
        let mut settings = origin.file_settings.clone();
        settings.extend(git::relocated_to(&origin.programs, &self.checkout.folder));
        if patterns.is_none() {
            settings.remove("core.sparsecheckout");
        }
        let settings = settings.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        git::write_git_dir(
            own_dir.path(),
            head.as_deref().unwrap_or("ref: refs/heads/unborn"),
            &origin.base,
            settings,
        )?;

        let excluded = read_text(&checkout.common.join(EXCLUDED));
        fs::write(own_dir.path().join(EXCLUDED), excluded.unwrap_or_default())?;
        fs::write(own_dir.path().join(SPARSE_PATTERNS), patterns.unwrap_or_default())?;
        // A split index has its larger part in another file.
        for entry in fs::read_dir(&checkout.git_dir)?.flatten() {
            let name = entry.file_name();
            if name == "index" || name.as_encoded_bytes().starts_with(b"sharedindex.") {
                copy_index(&entry.path(), &own_dir.path().join(name))?;
            }
        }

        let git = GitRunner::at(&checkout.folder)
            .with_cancel(cancel)
            .isolated(own_dir.path())
            .with_variable("GIT_OBJECT_DIRECTORY", checkout.common.join("objects"))
            .with_setting("core.splitIndex", "false");
        Ok(IsolatedGitRunner { git, head, own_dir, workers_dir: checkout.git_dir.clone() })
    }
}

impl IsolatedGitRunner<'_> {
    /// Adds lines that override every `.gitattributes`.
    pub(crate) fn add_attributes(&self, lines: &[u8]) -> io::Result<()> {
        let file = self.own_dir.path().join("info/attributes");
        fs::write(&file, [&fs::read(&file).unwrap_or_default(), &b"\n"[..], lines].concat())
    }

    /// Replaces the worker's index with ours.
    pub(crate) fn save_index(&self) -> io::Result<()> {
        let copy = NamedTempFile::new_in(&self.workers_dir)?;
        copy_index(&self.own_dir.path().join("index"), copy.path())?;
        files::persist(copy, &self.workers_dir.join("index"))
    }
}

/// Copies an index with its time, which git compares with a file's to detect a write in the same instant.
pub(crate) fn copy_index(from: &Path, to: &Path) -> io::Result<()> {
    let metadata = from.metadata()?;
    if !metadata.is_file() {
        return Err(io::Error::other("git's index is not a regular file"));
    }
    fs::copy(from, to)?;
    fs::File::options().write(true).open(to)?.set_modified(metadata.modified()?)
}

pub(crate) const EXCLUDED: &str = "info/exclude";
pub(crate) const SPARSE_PATTERNS: &str = "info/sparse-checkout";
