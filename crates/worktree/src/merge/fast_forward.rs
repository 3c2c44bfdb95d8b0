//! Changes the person's checkout, once, by a fast-forward, and finishes one that was cut short.
//! Spec: §11 "Workers"
//!
//! A fast-forward is not atomic, so a note exists while it runs. Nothing is ever undone.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use messaging_core::peer_text::one_line;
use messaging_runtime::files::{self, IoResultExt as _, PathError};
use messaging_runtime::lock::FileLockGuard;
use serde::{Deserialize, Serialize};

use crate::create::location;
use crate::git::attributes::TreeAttributes;
use crate::git::changes::{self, GitFileChange};
use crate::git::checkout::{GitCheckout, read_text};
use crate::git::target::MergeTarget;
use crate::git::{self};
use crate::merge::progress::RecordedMerge;
use crate::{Worktree, WorktreeRegistry, abbreviate_list};

/// How long to wait for another merge, or for the git that a killed one left running.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);
/// How soon after our note git has taken its locks. A later lock is somebody else's.
const LOCKS_WITHIN: Duration = Duration::from_secs(5);
/// The longest name of a file, in bytes, on every common file system.
const NAME_BYTES: usize = 255;

/// The right to use a repository's stage, and to move its branches.
pub(crate) struct MergeLock {
    /// A copy of the lock's handle. Git inherits it, and so holds the lock if we are killed.
    handle: Arc<File>,
    _lock: FileLockGuard,
}

impl MergeLock {
    pub(crate) fn acquire(
        worktrees: &WorktreeRegistry,
        checkout: &GitCheckout,
    ) -> io::Result<Self> {
        files::create_private_folders(&journal_folder(worktrees))
            .with_path("create", journal_folder(worktrees))?;
        let file = journal_folder(worktrees)
            .join(location::short_hash(&checkout.common))
            .with_extension("lock");
        let deadline = Instant::now() + LOCK_TIMEOUT;
        let mut lock = loop {
            match FileLockGuard::open(&file) {
                Err(TryLockError::WouldBlock) if Instant::now() < deadline => {
                    std::thread::sleep(Duration::from_millis(10))
                }
                Err(TryLockError::WouldBlock) => {
                    return Err(io::Error::other(
                        "another merge is still running in this repository",
                    ));
                }
                taken => break taken?,
            }
        };
        Ok(Self { handle: Arc::new(lock.file().try_clone()?), _lock: lock })
    }
}

/// A fast-forward to commits that exist already.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FastForwardMerge {
    /// The worktree's folder.
    pub(crate) worktree: PathBuf,
    /// The worker's last commit.
    pub(crate) tip: String,
    pub(crate) merge: RecordedMerge,
}

impl FastForwardMerge {
    /// Moves the branch and its files, and records the work as merged.
    ///
    /// Errors: the checkout has changed, or git failed. The message says so if files were written.
    pub(crate) fn run(self, target: &MergeTarget, lock: &MergeLock) -> io::Result<()> {
        let RecordedMerge { into, before, after, .. } = &self.merge;
        let journal_path = journal_file(&target.worktrees, &target.checkout);
        if journal_path.exists() {
            return Err(io::Error::other("another merge into your checkout has not finished"));
        }
        if !target.is_jj() && !self.is_at_start(target)? {
            return Err(io::Error::other("your branch changed during the merge"));
        }
        if before == after {
            return self.record_merge(&target.worktrees);
        }
        if target.is_jj() {
            let git = target.checkout.reference_git()?;
            let earlier = git.resolve(&format!("refs/heads/{into}"));
            if earlier.is_some_and(|earlier| !git.is_ancestor(&earlier, after)) {
                return Err(io::Error::other(format!("{into} changed during the merge")));
            }
            // Unlike `update-ref`, this refuses a branch that is checked out.
            git.run(["branch", "--force", "--no-track", "--", into, after])?;
            return self.record_merge(&target.worktrees);
        }

        let git = target.git();
        let changes = changes::between(&git, before, after)?;
        target.check_clear(&changes, &changes::staged(&git, before)?)?;
        check_writable(target, after, &changes)?;

        files::replace(&journal_path, &serde_json::to_vec(&self)?)
            .with_path("write", &journal_path)?;
        match self.fast_forward(target, lock, before) {
            Ok(()) => self.record_merge(&target.worktrees)?,
            Err(error) if PartialCheckout::find(target, before, &changes)?.has_begun() => {
                return Err(unfinished_merge_error(into, &error));
            }
            Err(error) => return fs::remove_file(journal_path).and(Err(error)),
        }
        fs::remove_file(journal_path)
    }

    fn is_at_start(&self, target: &MergeTarget) -> io::Result<bool> {
        let (branch, commit) = target.head()?;
        Ok(branch == self.merge.into && commit == self.merge.before)
    }

    /// `checked_out` is the tree whose files the checkout has.
    fn fast_forward(
        &self,
        target: &MergeTarget,
        lock: &MergeLock,
        checked_out: &str,
    ) -> io::Result<()> {
        let RecordedMerge { into, before, after, .. } = &self.merge;
        // `git merge --ff-only` would obey `pull.twohead`, and apply a stash that a worker names in `.git`.
        let reference_git =
            target.checkout.reference_git()?.with_input_file(Arc::clone(&lock.handle));
        changes::check_out(
            &target.git().with_input_file(Arc::clone(&lock.handle)),
            checked_out,
            after,
        )?;
        let branch = format!("refs/heads/{into}");
        reference_git
            .run([
                "update-ref",
                "--no-deref",
                "-m",
                "messaging merge: Fast-forward",
                &branch,
                after,
                before,
            ])
            .map(drop)
    }

    pub(crate) fn record_merge(self, worktrees: &WorktreeRegistry) -> io::Result<()> {
        let Some(worktree) = worktrees.containing(&self.worktree) else { return Ok(()) };
        worktree.update_dependents(&self.tip, [&self.merge.before, &self.merge.after])?;
        let mut progress = worktree.origin()?.progress;
        progress.record_merge(&self.tip, self.merge);
        worktree.record_progress(&progress)
    }

    /// Finishes a fast-forward that was cut short, and says what became of it.
    fn resume(self, target: &MergeTarget, lock: &MergeLock, note: &Path) -> io::Result<String> {
        let RecordedMerge { into, before, after, .. } = &self.merge;
        let git = target.git();
        let message_prefix = format!("An interrupted merge into {}", one_line(into, 256));
        target.checkout.check_no_links()?;
        // Git prunes the merge's commit after a while, because no branch has it yet.
        if [before, after].iter().any(|id| git.resolve(&format!("{id}^{{commit}}")).is_none()) {
            return Err(damaged_note_error(note));
        }
        remove_git_locks(&target.checkout, into, note);

        if !git.is_ancestor(after, &format!("refs/heads/{into}")) {
            if !self.is_at_start(target)? {
                return Ok(format!(
                    "{message_prefix} was not finished, because your checkout has moved on. Some \
                     of its files may be there: see `git status` and `git diff {before:.12}`."
                ));
            }
            let changes = changes::between(&git, before, after)?;
            let partial = PartialCheckout::find(target, before, &changes)?;
            if !partial.has_begun() {
                return Ok(format!("{message_prefix} changed nothing."));
            }

            // From `before`, git would refuse a file that has already replaced a folder.
            let written: Vec<_> = partial.written.iter().copied().cloned().collect();
            let checked_out = changes::apply_to_tree(&git, before, &written)?;
            let resume_result = partial.stage_written_files(target, &changes).and_then(|rest| {
                // Git itself would overwrite an ignored file.
                target.check_clear(&rest, &[])?;
                // The time of the note tells the locks of the next git from the person's.
                files::replace(note, &serde_json::to_vec(&self)?).with_path("write", note)?;
                self.fast_forward(target, lock, &checked_out)
            });
            resume_result.map_err(|error| unfinished_merge_error(into, &error))?;
        }
        self.record_merge(&target.worktrees)?;
        Ok(format!("{message_prefix} was finished."))
    }
}

fn unfinished_merge_error(into: &str, cause: &io::Error) -> io::Error {
    io::Error::other(format!(
        "the merge into {into} has written only some of its files, and the next merge finishes \
         it: {cause}"
    ))
}

/// Refuses files that git would fail to write halfway through the fast-forward, such as those whose
/// Git LFS objects are missing.
fn check_writable(target: &MergeTarget, commit: &str, changes: &[GitFileChange]) -> io::Result<()> {
    let written_changes: Vec<_> = changes.iter().filter(|change| change.new.is_blob()).collect();
    if let Some(change) =
        written_changes.iter().find(|change| change.path.iter().any(|name| name.len() > NAME_BYTES))
    {
        return Err(io::Error::other(format!("the name of {} is too long", change.name())));
    }
    if !target.programs.keys().any(|key| key.starts_with("filter.")) {
        return Ok(());
    }

    let paths: Vec<_> = written_changes.iter().map(|change| change.path.as_path()).collect();
    let attributes = TreeAttributes::of(&target.git(), commit, &paths)?;
    let filters = attributes.values("filter")?;
    let filtered_entries = changes::new_entries(
        written_changes.into_iter().filter(|change| filters.contains_key(&change.path)),
    );
    if filtered_entries.is_empty() {
        return Ok(());
    }

    changes::stage(&attributes.git, &filtered_entries)?;
    let prefix = format!("--prefix={}/files/", attributes.scratch.path().display());
    let paths =
        git::nul_terminated(&filtered_entries.iter().map(|(path, _)| *path).collect::<Vec<_>>());
    attributes
        .git
        .in_foreground()
        .run_with_input(["checkout-index", "--force", &prefix, "-z", "--stdin"], &paths)
        .map(drop)
}

/// The changed files that are no longer as they were before a fast-forward.
#[derive(Default)]
struct PartialCheckout<'a> {
    /// Those that are as the merge leaves them.
    written: Vec<&'a GitFileChange>,
    /// Those that git has removed or created, and not yet filled.
    unfilled: Vec<&'a GitFileChange>,
    /// Those that the person has edited since.
    edited: Vec<String>,
    /// Whether git got as far as writing the index.
    is_indexed: bool,
}

impl<'a> PartialCheckout<'a> {
    fn find(target: &MergeTarget, before: &str, changes: &'a [GitFileChange]) -> io::Result<Self> {
        let git = target.git();
        let checkout_root = git.folder();
        let mut paths_unlike_old = changes::differing_paths(&git, &changes::old_entries(changes))?;
        changes::drop_harmless_files(&git, changes, &mut paths_unlike_old)?;
        let touched_changes: Vec<_> =
            changes.iter().filter(|change| paths_unlike_old.contains(&change.path)).collect();
        let paths_unlike_new =
            changes::differing_paths(&git, &changes::new_entries(touched_changes.iter().copied()))?;

        let mut partial = Self::default();
        let new_ids_by_path: BTreeMap<_, _> =
            changes.iter().map(|change| (&change.path, &change.new.id)).collect();
        for staged in changes::staged(&git, before)? {
            match new_ids_by_path.get(&staged.path) {
                Some(id) if **id == staged.new.id => partial.is_indexed = true,
                Some(_) => partial.edited.push(staged.name()),
                None => {}
            }
        }
        for change in touched_changes {
            let is_empty = checkout_root
                .join(&change.path)
                .symlink_metadata()
                .is_ok_and(|found| found.is_file() && found.len() == 0);
            if !paths_unlike_new.contains(&change.path) {
                partial.written.push(change)
            } else if is_empty || !changes::has_file(checkout_root, &change.path) {
                partial.unfilled.push(change)
            } else {
                partial.edited.push(change.name())
            }
        }
        Ok(partial)
    }

    fn has_begun(&self) -> bool {
        self.is_indexed || !self.written.is_empty() || !self.unfilled.is_empty()
    }

    /// Makes the index agree with the written files, so that git continues with the others. Returns
    /// the changes that git has still to write.
    fn stage_written_files(
        self,
        target: &MergeTarget,
        changes: &[GitFileChange],
    ) -> io::Result<Vec<GitFileChange>> {
        if !self.edited.is_empty() {
            let names = abbreviate_list(&self.edited);
            return Err(io::Error::other(format!(
                "it would overwrite your changes to {names}; unstage those files, and move them \
                 away"
            )));
        }

        let git = target.git();
        for change in
            self.unfilled.iter().filter(|change| changes::has_file(git.folder(), &change.path))
        {
            fs::remove_file(git.folder().join(&change.path))?;
        }
        changes::stage(&git, &changes::new_entries(self.written.iter().copied()))?;

        let written_paths: BTreeSet<_> =
            self.written.iter().chain(&self.unfilled).map(|change| &change.path).collect();
        Ok(changes.iter().filter(|change| !written_paths.contains(&change.path)).cloned().collect())
    }
}

/// Removes the locks that our git held when it was killed.
fn remove_git_locks(checkout: &GitCheckout, branch: &str, note: &Path) {
    let modified_at = |path: &Path| path.metadata().ok()?.modified().ok();
    let checkout_locks = ["index.lock", "HEAD.lock"].map(|name| checkout.git_dir.join(name));
    for lock in checkout_locks
        .into_iter()
        .chain([checkout.common.join(format!("refs/heads/{branch}.lock"))])
    {
        let delay = modified_at(&lock)
            .zip(modified_at(note))
            .and_then(|(lock, note)| lock.duration_since(note).ok());
        if delay.is_some_and(|delay| delay < LOCKS_WITHIN) {
            // Git names the file if it is still there.
            let _ = fs::remove_file(lock);
        }
    }
}

/// Finishes an interrupted merge in a checkout, and says what became of it.
pub(crate) fn finish_interrupted(
    worktrees: &WorktreeRegistry,
    checkout: &GitCheckout,
) -> io::Result<Option<String>> {
    let journal_path = journal_file(worktrees, checkout);
    if !journal_path.exists() {
        return Ok(None);
    }
    let lock = MergeLock::acquire(worktrees, checkout)?;
    // The merge may have ended meanwhile.
    let Some(pending_merge) = read_note(&journal_path)? else { return Ok(None) };

    let outcome = pending_merge.resume(
        &MergeTarget::at(checkout.clone(), worktrees)?,
        &lock,
        &journal_path,
    )?;
    fs::remove_file(journal_path)?;
    Ok(Some(outcome))
}

fn journal_folder(worktrees: &WorktreeRegistry) -> PathBuf {
    worktrees.state.join("merges")
}

fn journal_file(worktrees: &WorktreeRegistry, checkout: &GitCheckout) -> PathBuf {
    journal_folder(worktrees).join(location::short_hash(&checkout.git_dir)).with_extension("json")
}

/// Reads the note of a merge, if there is one.
///
/// Errors: the note cannot be read, so nobody knows how far its merge got.
fn read_note(file: &Path) -> io::Result<Option<FastForwardMerge>> {
    // Opening a named pipe would block.
    let bytes = file
        .metadata()
        .and_then(|found| if found.is_file() { fs::read(file) } else { Ok(Vec::new()) });
    match bytes {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(cause) => {
            let error = PathError::new("read", file, cause);
            Err(io::Error::other(format!("{} ({error})", damaged_note_error(file))))
        }
        Ok(bytes) => serde_json::from_slice(&bytes).map(Some).map_err(|_| damaged_note_error(file)),
    }
}

fn damaged_note_error(file: &Path) -> io::Error {
    UnfinishedMerge { merge: None, note: file.to_owned() }.to_error()
}

/// What an earlier version recorded of a merge that it would have undone.
#[derive(Deserialize)]
struct LegacyMergeJournal {
    worktree: PathBuf,
    before: String,
}

impl LegacyMergeJournal {
    const FOLDER: &str = "messaging.merge";

    fn read(checkout: &GitCheckout) -> Option<Self> {
        let text = read_text(&checkout.git_dir.join(Self::FOLDER).join("journal.json"))?;
        serde_json::from_str::<Self>(&text)
            .ok()
            .filter(|journal| git::is_object_id(&journal.before))
    }
}

/// A merge that has begun to change a checkout, and has not ended.
#[derive(Debug)]
pub struct UnfinishedMerge {
    /// What the note says, unless it cannot be read.
    merge: Option<FastForwardMerge>,
    /// The file from which the next merge finishes it.
    note: PathBuf,
}

impl UnfinishedMerge {
    /// Says how to finish it or give it up, safely for a terminal.
    #[must_use]
    pub fn remedy(&self) -> String {
        let abort_hint = format!(
            "restore the half-merged files that `git status` shows, and delete {}",
            self.note.display()
        );
        let remedy = match &self.merge {
            Some(FastForwardMerge { worktree, merge, .. }) => format!(
                "finish it with `messaging merge {}` in the checkout of {}. If that checkout or \
                 the worktree was moved or deleted, {abort_hint}",
                worktree.file_name().unwrap_or_default().display(),
                merge.into
            ),
            None => {
                format!("its record is damaged. In the checkout that you merged into, {abort_hint}")
            }
        };
        one_line(&remedy, 8_192)
    }

    fn to_error(&self) -> io::Error {
        io::Error::other(format!("a merge has not ended; {}", self.remedy()))
    }
}

impl WorktreeRegistry {
    /// Lists the merges that have not ended, also those whose notes cannot be read.
    #[must_use]
    pub fn unfinished_merges(&self) -> Vec<UnfinishedMerge> {
        let files = match fs::read_dir(journal_folder(self)) {
            Ok(listed) => listed.flatten().map(|entry| entry.path()).collect::<Vec<_>>(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            // This list only names the notes. The next merge reports why one cannot be read.
            Err(_) => return vec![UnfinishedMerge { merge: None, note: journal_folder(self) }],
        };

        let is_note = |file: &PathBuf| file.extension().is_some_and(|ending| ending == "json");
        let read_merge = |note: PathBuf| {
            let merge = read_note(&note).transpose()?.ok();
            Some(UnfinishedMerge { merge, note })
        };
        files.into_iter().filter(is_note).filter_map(read_merge).collect()
    }
}

impl Worktree {
    /// Finishes an interrupted merge in the checkout that would take this work, and says what became of it.
    ///
    /// Errors: a file is in the way, or git's message.
    pub fn recover_interrupted_merge(&self, cwd: &Path) -> io::Result<Option<String>> {
        let checkout = self.target_checkout(cwd);
        let legacy_merge_note =
            LegacyMergeJournal::read(&checkout).map(|LegacyMergeJournal { before, .. }| {
                let folder = one_line(
                    &checkout.git_dir.join(LegacyMergeJournal::FOLDER).to_string_lossy(),
                    4_096,
                );
                format!(
                    "A merge by an earlier version did not finish. Inspect it with `git status` \
                     and `git log {before:.12}..`, and then delete {folder}."
                )
            });
        Ok(finish_interrupted(&self.all, &checkout)?.or(legacy_merge_note))
    }

    /// Whether a merge of this work has begun to change a checkout, and has not ended. A damaged
    /// note counts for all work of its checkout.
    #[must_use]
    pub fn is_half_merged(&self) -> bool {
        let is_own = |unfinished: &UnfinishedMerge| match &unfinished.merge {
            Some(merge) => merge.worktree == self.path,
            None => journal_file(&self.all, &self.checkout).starts_with(&unfinished.note),
        };
        self.all.unfinished_merges().iter().any(is_own)
            || LegacyMergeJournal::read(&self.checkout)
                .is_some_and(|journal| journal.worktree == self.path)
    }

    /// Refuses work whose merge may be unfinished, in any checkout. A damaged note may be of any work.
    pub(crate) fn require_no_unfinished_merge(&self) -> io::Result<()> {
        let may_be_own = |unfinished: &UnfinishedMerge| {
            unfinished.merge.as_ref().is_none_or(|merge| merge.worktree == self.path)
        };
        let unfinished_merge = self.all.unfinished_merges().into_iter().find(may_be_own);
        unfinished_merge.map_or(Ok(()), |unfinished| Err(unfinished.to_error()))
    }
}
