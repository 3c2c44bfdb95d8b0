//! Creates, reviews, merges and removes the git worktrees of workers.
//! Spec: §11 "Workers"
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! The worker controlled the folder, so nothing in it is trusted. The repository is found through the
//! person's checkout, and never through the worktree's `.git` file.
#![forbid(unsafe_code)]

mod cache;
mod check;
mod create;
mod editor;
pub mod git;
mod handoff;
mod merge;
mod patch_excerpt;
mod push;
mod records;
mod remove;
pub mod repository;
mod worktrees;

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use messaging_core::random;
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::files::{self, IoResultExt as _, PathError};
use messaging_runtime::lock::FileLockGuard;
use serde::{Deserialize, Serialize};

use crate::git::{CancelCheckFn, GitRunner, WORKTREES_FOLDER as FOLDER, is_among_worktrees};
pub use cache::RepositoryCache;
pub use check::CheckObserver;
pub use check::record::{CheckOutcome, CheckState};
pub use create::PlannedWorktree;
pub use create::base::WorktreeBase;
pub use create::import::ReceivedPatch;
pub use editor::edit_text;
use git::checkout::{self, GitCheckout};
pub use handoff::incoming::{IncomingWork, ReceivedBundle, fetch_remotes};
pub use handoff::outgoing::{BundleOptions, OutgoingWork};
pub use handoff::{BundleContents, BundledChange, BundledFile};
pub use merge::MergeOutcome;
pub use merge::by_file::{ChangedFile, ChangesByFile};
pub use merge::commit::{SUBJECT_LABEL, subject, suggested_subject};
pub use merge::fast_forward::UnfinishedMerge;
pub use merge::plan::{MergeError, MergeOptions, MergePlan};
pub use merge::portable::{PortablePatch, TaskPatchRange};
pub use merge::preview::WorkerChangesRevision;
pub use merge::progress::WorktreeMergeStatus;
pub use merge::review::WorkDiff;
pub use patch_excerpt::PatchExcerpt;
pub use push::description::RequestDescription;
pub use push::leaks::PushFinding;
pub use push::pushed::{PushedBranch, PushedBranchState};
pub use push::remote::{GitRemote, repository_with_remotes};
pub use push::summary::ShownCommit;
pub use push::{CommittedPush, PushOptions, PushPlan};
use records::WorktreeOrigin;
pub use records::is_worktree_record;
pub use remove::remove_branch;
pub use worktrees::WorktreeRegistry;

/// How the name of a temporary folder in the home starts. A killed command leaves that behind, and a
/// purge knows it by this.
/// The arbitrary digits keep a person from choosing such a name.
pub const SCRATCH_PREFIX: &str = "messaging-scratch-7319";

/// The start of the name of each branch that we create.
const BRANCH_PREFIX: &str = "worker-";

/// The worktree of a worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Worktree {
    all: WorktreeRegistry,
    /// The person's checkout.
    checkout: GitCheckout,
    path: PathBuf,
    /// The name of its folder, and of its entry in the repository.
    id: String,
}

/// A worktree that is locked against our other processes until this is dropped.
#[derive(Debug)]
pub struct LockedWorktree {
    /// The locked worktree.
    pub worktree: Worktree,
    /// Read before the worker runs, because the worker could rewrite the file.
    origin: WorktreeOrigin,
    /// The branches that existed when the worktree was locked, each with its commit.
    existing: BTreeMap<String, String>,
    _lock: FileLockGuard,
}

impl Worktree {
    /// Whether the repository's entry of this name is one that we created, and still belongs to
    /// this folder. Git names an entry after its first folder, and reuses the name of a removed one.
    fn owns_git_entry(&self) -> bool {
        let read_git_file =
            |name| checkout::read_text(&self.git_dir().join(name)).unwrap_or_default();
        // Only the end is compared, because the path may be relative, or the checkout renamed.
        let parent_folder_name = files::folder_of(&self.path).file_name().unwrap_or_default();
        let link = Path::new(parent_folder_name).join(&self.id).join(".git");
        let is_in_place = Path::new(read_git_file("gitdir").trim_end()).ends_with(link);

        // Earlier versions left no file of ours, and neither does a keeper that was killed early.
        let branch = self.own_branch();
        let began_on_our_branch = || {
            read_git_file("HEAD").trim_end() == format!("ref: refs/heads/{branch}")
                || read_git_file("logs/HEAD").contains(&format!("moving from {branch} to "))
        };
        is_in_place
            && !self.git_dir().is_symlink()
            && (self.has_creation_marker() || began_on_our_branch())
    }

    /// Returns the person's checkout that it belongs to.
    #[must_use]
    pub fn checkout(&self) -> &Path {
        &self.checkout.folder
    }

    /// Returns its folder.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the name of its folder.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    fn own_branch(&self) -> String {
        format!("{BRANCH_PREFIX}{}", self.id)
    }

    /// Returns the worktree's `HEAD` reference, as seen from the person's checkout.
    fn head_reference(&self) -> String {
        format!("worktrees/{}/HEAD", self.id)
    }

    /// Returns the reference that keeps the worker's own commits after a merge has moved its branch.
    fn merged_tip_reference(&self) -> String {
        format!("refs/messaging/merged/{}", self.id)
    }

    /// Returns its entry in the repository.
    fn git_dir(&self) -> PathBuf {
        self.checkout.common.join("worktrees").join(&self.id)
    }

    fn as_checkout(&self) -> GitCheckout {
        GitCheckout {
            folder: self.path.clone(),
            git_dir: self.git_dir(),
            common: self.checkout.common.clone(),
        }
    }

    /// Reads the branches that the worker or its keeper created, without the worktree's first.
    fn created_branches(&self) -> BTreeMap<String, String> {
        self.read(records::WorktreeRecordFile::Branches).unwrap_or_default()
    }

    fn exclude_file(&self) -> PathBuf {
        self.git_dir().join("messaging.exclude")
    }

    /// Returns the environment variable that makes the worker's own git ignore the files that we
    /// copied, and run filters and merge drivers as we do.
    pub fn git_config_variable(&self) -> Option<(&'static str, String)> {
        let origin = self.origin().ok()?;
        const NAME: &str = "GIT_CONFIG_PARAMETERS";
        let file = Some(self.exclude_file()).filter(|file| file.exists());
        let excludes = file.map(|file| format!("core.excludesFile={}", file.display()));
        let programs = origin.programs.iter().filter_map(|(key, command)| {
            Some(format!(
                "{key}={}",
                git::command_in_checkout(key, command, &self.checkout.folder)?
            ))
        });

        let quoted = programs
            .chain(excludes)
            .map(|setting| format!(" '{}'", setting.replace('\'', r"'\''")));
        let added_settings: String = quoted.into_iter().collect();
        let inherited_settings = std::env::var(NAME).unwrap_or_default();
        (!added_settings.is_empty())
            .then(|| (NAME, (inherited_settings + &added_settings).trim().to_owned()))
    }

    /// Locks the worktree. Errors: a worker is running in it.
    fn lock(&self) -> io::Result<FileLockGuard> {
        files::create_private_folders(&self.records_folder())
            .with_path("create", self.records_folder())?;
        FileLockGuard::open(&self.records_folder().join("lock")).map_err(|error| match error {
            TryLockError::WouldBlock => io::Error::new(
                io::ErrorKind::WouldBlock,
                "a worker, a window or another command is using its worktree",
            ),
            TryLockError::Error(error) => error,
        })
    }

    /// Locks the worktree and reads its origin. Errors: a worker is running in it, or the origin
    /// cannot be read.
    pub fn lock_and_load(&self) -> io::Result<LockedWorktree> {
        let lock = self.lock()?;
        let origin = self.origin()?;
        let existing_branches = self.checkout.git().branches()?;
        Ok(LockedWorktree {
            _lock: lock,
            origin,
            existing: existing_branches,
            worktree: self.clone(),
        })
    }

    /// Errors: the folder is missing, or a link could lead our commands to other files.
    fn check_folder(&self) -> io::Result<()> {
        match files::real(&self.path) {
            Ok(real) if real == self.path => Ok(()),
            _ => Err(io::Error::other("its folder was removed, or replaced by a link")),
        }
    }

    /// Errors: a link leads from one of its folders out of it, such as into the person's checkout.
    pub fn require_inside(&self, folder: &Path) -> io::Result<()> {
        if files::destination(folder).starts_with(&self.path) {
            return Ok(());
        }
        let name = folder.strip_prefix(&self.path).unwrap_or(folder).display();
        Err(io::Error::other(format!(
            "the work has replaced the folder {name} with a link that leaves the worktree; remove the link, or start in another folder"
        )))
    }

    /// Waits until none of our other processes is adding or removing a worktree, because git's own
    /// steps for that are racy.
    fn lock_repository(&self, cancel: CancelCheckFn<'_>) -> io::Result<FileLockGuard> {
        lock_folder(&self.checkout.common, cancel)
    }
}

/// Waits until none of our other processes has locked a folder, and locks it.
fn lock_folder(folder: &Path, cancel: CancelCheckFn<'_>) -> io::Result<FileLockGuard> {
    loop {
        match FileLockGuard::take(files::folder_lock(folder).with_path("lock", folder)?) {
            Err(TryLockError::WouldBlock) if !cancel() => {
                std::thread::sleep(std::time::Duration::from_millis(10))
            }
            taken => return Ok(taken?),
        }
    }
}

/// Deletes a folder, if it exists.
fn remove_folder(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(PathError::new("remove", folder, error).into())
        }
        _ => Ok(()),
    }
}

/// Whether `program` will be available in a new worktree. A program named by a relative path must
/// be committed.
pub fn has_program(cwd: &Path, program: &OsStr) -> bool {
    let path = Path::new(program);
    let object = OsString::from_iter([OsStr::new("HEAD:./"), program]);
    let is_committed =
        || GitRunner::at(cwd).run([OsStr::new("cat-file"), OsStr::new("-e"), &object]).is_ok();
    path.is_absolute() || path.components().count() == 1 || is_committed()
}

/// Lists the first names, and counts the rest.
pub fn abbreviate_list(names: &[impl AsRef<str>]) -> String {
    const SHOWN: usize = 5;
    let shown_names = names.iter().take(SHOWN).map(AsRef::as_ref).collect::<Vec<_>>().join(", ");
    match names.len().saturating_sub(SHOWN) {
        0 => shown_names,
        more => format!("{shown_names} and {more} more"),
    }
}

/// Returns five random characters of `[0-9a-z]`.
#[must_use]
pub fn random_suffix() -> String {
    let digit = |byte: u8| char::from_digit(u32::from(byte) % 36, 36);
    random::bytes::<5>(&mut SystemRandom).into_iter().filter_map(digit).collect()
}
