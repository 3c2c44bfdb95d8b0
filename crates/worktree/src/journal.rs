//! Records each step of a merge before it happens, so that a failed or killed merge can be undone.
//! Spec: §11 "Workers"

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use messaging_core::peer_text::one_line;
use messaging_runtime::files;
use messaging_runtime::lock::Locked;
use serde::{Deserialize, Serialize};

use crate::changes::{self, Change};
use crate::git::Git;
use crate::progress::Landing;
use crate::target::Target;
use crate::{Worktree, warnings};

/// Marks our commits in the reflog, which tells them from the person's after a kill.
pub(crate) const REFLOG_ACTION: &str = "messaging workers merge";
/// The folder, in the checkout's git folder, that exists while a merge is unfinished.
const FOLDER: &str = "messaging.merge";
const RECORD: &str = "journal.json";
/// How long to wait for another merge, or for the git that a killed one left running.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);
/// How soon after our record git has locked the index. A later lock is somebody else's.
const LOCKS_WITHIN: Duration = Duration::from_secs(2);

/// An unfinished merge. There is at most one in a checkout.
pub(crate) struct Journal<'a> {
    pub(crate) target: &'a Target,
    record: Record,
    /// A copy of the lock's handle. Git inherits it, and so holds the lock if we are killed.
    handle: Arc<File>,
    _lock: Locked,
}

#[derive(Serialize, Deserialize)]
struct Record {
    /// The worktree's folder.
    worktree: PathBuf,
    /// The commits between which the worker's changes lie.
    work: [String; 2],
    into: String,
    /// The branch's commit before the merge.
    before: String,
    /// The last commit that we know to have made, or else `before`.
    head: String,
    /// The old and the new tree of each change to the person's files.
    switches: Vec<[String; 2]>,
    phase: Phase,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Phase {
    CheckOut,
    Commit,
    LastCommit,
    Undo,
}

impl<'a> Journal<'a> {
    /// Locks the checkout for a merge into a branch that is at the given commit.
    pub(crate) fn begin(
        target: &'a Target,
        (into, before): (&str, &str),
        worktree: &Worktree,
        work: [String; 2],
    ) -> io::Result<Self> {
        Self::recover(target)?;
        let record = Record {
            worktree: worktree.path.clone(),
            work,
            into: into.to_owned(),
            before: before.to_owned(),
            head: before.to_owned(),
            switches: Vec::new(),
            phase: Phase::CheckOut,
        };
        let journal = Self::new(target, lock(target)?, record)?;
        journal.check_head()?;
        fs::create_dir(journal.folder())?;
        Ok(journal)
    }

    fn new(target: &'a Target, mut lock: Locked, record: Record) -> io::Result<Self> {
        Ok(Self { target, record, handle: Arc::new(lock.file().try_clone()?), _lock: lock })
    }

    /// Undoes a killed merge, or records it if its last commit was made. Returns a note on what
    /// was undone.
    pub(crate) fn recover(target: &'a Target) -> io::Result<Option<String>> {
        let folder = target.checkout.git_dir.join(FOLDER);
        if !folder.exists() {
            return Ok(None);
        }
        let lock = lock(target)?;
        if files::is_gone(&folder.join(RECORD)) {
            // The merge has ended meanwhile, or had not changed anything yet.
            let _ = fs::remove_dir_all(folder);
            return Ok(None);
        }
        let record = serde_json::from_slice(&fs::read(folder.join(RECORD))?)?;
        let mut journal = Self::new(target, lock, record)?;
        journal.unlock_index();

        let Some(made) =
            journal.unrecorded_commit().filter(|_| journal.record.phase == Phase::LastCommit)
        else {
            return journal.undo_killed().map(Some);
        };
        journal.record.head = made;
        if let (Ok(made), Some([_, tree])) = (journal.check_head(), journal.record.switches.last())
        {
            // This stages what a hook changed. Git refuses if the person has staged those files since.
            let _ = journal.git().run(["read-tree", "-m", "-i", tree, &made]);
        }
        journal.finish().map(|_| None)
    }

    fn undo_killed(self) -> io::Result<String> {
        let git = self.target.git();
        let branch = self.branch();
        let into = one_line(&self.record.into, 256);
        let before = self.record.before.clone();
        let edited = self.undo(false)?.unwrap_or_default();

        let outcome = match git.resolve(&branch) == Some(before.clone()) {
            true => "was undone".to_owned(),
            false => {
                format!("may have left part of its work there: see `git log {before:.12}..{into}`")
            }
        };
        Ok(format!("An interrupted merge into {into} {outcome}. {edited}").trim_end().to_owned())
    }

    pub(crate) fn git(&self) -> Git<'static> {
        self.target.git().holding(Arc::clone(&self.handle))
    }

    pub(crate) fn folder(&self) -> PathBuf {
        self.target.checkout.git_dir.join(FOLDER)
    }

    fn branch(&self) -> String {
        format!("refs/heads/{}", self.record.into)
    }

    /// Returns the checkout's commit. Errors: it is not where we left it.
    pub(crate) fn check_head(&self) -> io::Result<String> {
        let (branch, head) = self.target.head()?;
        let is_same = branch == self.record.into && head == self.record.head;
        is_same
            .then_some(head)
            .ok_or_else(|| io::Error::other("your branch changed during the merge"))
    }

    pub(crate) fn will_check_out(&mut self, old: &str, new: &str) -> io::Result<()> {
        self.record.switches.push([old, new].map(str::to_owned));
        self.enter(Phase::CheckOut)
    }

    pub(crate) fn will_commit(&mut self, is_last: bool) -> io::Result<()> {
        self.enter(if is_last { Phase::LastCommit } else { Phase::Commit })
    }

    /// Notes the commit that git has just made, and returns it.
    pub(crate) fn committed(&mut self) -> io::Result<String> {
        let made = self.unrecorded_commit().or_else(|| self.git().resolve("HEAD"));
        self.record.head = made.ok_or(io::ErrorKind::NotFound)?;
        Ok(self.record.head.clone())
    }

    fn enter(&mut self, phase: Phase) -> io::Result<()> {
        self.record.phase = phase;
        files::replace(&self.folder().join(RECORD), &serde_json::to_vec(&self.record)?)
    }

    /// Records the work as merged, and returns the last commit.
    pub(crate) fn finish(self) -> io::Result<String> {
        let folder = self.folder();
        let Record { worktree, work: [start, tip], into, before, head, .. } = self.record;
        if let Some(worktree) = self.target.worktrees.containing(&worktree) {
            let mut progress = worktree.origin()?.progress;
            progress.land(&tip, Landing { into, before, after: head.clone(), base: start });
            worktree.record(&progress)?;
        }
        fs::remove_dir_all(folder)?;
        Ok(head)
    }

    /// Restores the branch, and the files that the merge touched. A file that somebody has edited
    /// since stays, unless a hook may have done that: then it is moved aside. Returns a note on those.
    pub(crate) fn undo(mut self, blames_hooks: bool) -> io::Result<Option<String>> {
        let git = self.git();
        if let Some(made) = self.unrecorded_commit() {
            self.record.head = made;
        }
        // A full disk must not prevent the rest.
        let _ = self.enter(Phase::Undo);

        // Commits stay if the person has built on them or pushed them.
        let Record { before, head, .. } = &self.record;
        if head != before
            && self.check_head().is_ok()
            && git.run(["for-each-ref", "--contains", head, "refs/remotes"])?.is_empty()
        {
            git.run(["update-ref", "-m", "undo a failed merge", &self.branch(), before, head])?;
        }

        let (mut ours, edited) = self.unstage()?;
        let names = edited.iter().map(Change::name).collect();
        let mut start =
            "These files were edited since, and may still have the worker's changes:".to_owned();
        if blames_hooks {
            let saved =
                self.target.checkout.git_dir.join("messaging.saved").join(crate::random_suffix());
            for Change { path, .. } in &edited {
                fs::create_dir_all(files::folder_of(&saved.join(path)))?;
                fs::copy(git.folder().join(path), saved.join(path))?;
            }
            ours.extend(edited);
            start = format!(
                "The files that were edited during the merge are saved in {}:",
                saved.display()
            );
        }
        write_back(&git, &ours)?;
        git.output(["update-index", "-q", "--refresh"], &[])?;

        fs::remove_dir_all(self.folder())?;
        Ok(warnings::sentence(&start, &names))
    }

    /// Resets the index entries that we wrote. Returns the touched files that differ from `HEAD`:
    /// those that are as we wrote them, and those that are not.
    fn unstage(&self) -> io::Result<(Vec<Change>, Vec<Change>)> {
        let git = self.git();
        let mut touched = BTreeMap::new();
        let mut ours = BTreeSet::new();
        for [old, new] in &self.record.switches {
            let switched = paths(changes::between(&git, old, new)?);
            let mut changes = changes::between(&git, "HEAD", new)?;
            changes.retain(|it| switched.contains(&it.path));

            let restaged = paths(changes::staged(&git, new)?);
            let staged = old_entries(changes.iter().filter(|it| !restaged.contains(&it.path)));
            if !staged.is_empty() {
                changes::stage(&git, &staged)?;
            }

            let written = Vec::from_iter(changes.iter().map(|it| (&*it.path, &it.new)));
            let edited = changes::differing(&git, &written)?;
            ours.extend(changes.iter().map(|it| it.path.clone()).filter(|it| !edited.contains(it)));
            touched.extend(changes.into_iter().map(|it| (it.path.clone(), it)));
        }

        let differing = changes::differing(&git, &old_entries(touched.values()))?;
        let left =
            touched.into_values().filter(|it| it.old.is_absent() || differing.contains(&it.path));
        Ok(left
            .partition(|it| ours.contains(&it.path) || !changes::has_file(git.folder(), &it.path)))
    }

    /// Returns the commit that our `git commit` made after the last record, if it made one.
    fn unrecorded_commit(&self) -> Option<String> {
        let log = ["log", "--no-show-signature", "--walk-reflogs", "-1000", "--format=%H %gs"];
        let log = self.git().run(log.into_iter().chain([&self.branch(), "--"])).ok()?;
        let entries = Vec::from_iter(log.lines().filter_map(|line| line.split_once(' ')));
        let known = entries.iter().position(|(commit, _)| *commit == self.record.head)?;
        let since = entries.iter().take(known).rev();
        let (made, _) = since.take_while(|(_, why)| why.starts_with(REFLOG_ACTION)).last()?;
        Some((*made).to_owned())
    }

    /// Removes the index's lock if our git was killed while it held it.
    fn unlock_index(&self) {
        let lock = self.target.checkout.git_dir.join("index.lock");
        let written = |path: &Path| path.metadata().ok()?.modified().ok();
        let delay = || written(&lock)?.duration_since(written(&self.folder().join(RECORD))?).ok();
        let uses_index = matches!(self.record.phase, Phase::CheckOut | Phase::Undo);
        if uses_index && delay().is_some_and(|delay| delay < LOCKS_WITHIN) {
            // Git names the file if it is still there.
            let _ = fs::remove_file(&lock);
        }
    }
}

impl Worktree {
    /// Undoes a killed merge in the checkout that would take this work, and says so.
    ///
    /// Errors: git's message.
    pub fn recover(&self, cwd: &Path) -> io::Result<Option<String>> {
        Journal::recover(&Target::at(self.target(cwd), &self.all)?)
    }

    /// Whether a merge of this work into the repository's main checkout has begun and not ended.
    #[must_use]
    pub fn is_half_merged(&self) -> bool {
        let bytes = fs::read(self.checkout.common.join(FOLDER).join(RECORD)).unwrap_or_default();
        serde_json::from_slice::<Record>(&bytes).is_ok_and(|it| it.worktree == self.path)
    }
}

fn lock(target: &Target) -> io::Result<Locked> {
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        match Locked::open(&target.checkout.git_dir.join("messaging.merge.lock")) {
            Err(TryLockError::WouldBlock) if Instant::now() < deadline => {
                std::thread::sleep(Duration::from_millis(10));
            }
            Err(TryLockError::WouldBlock) => {
                return Err(io::Error::other("another merge is still running in your checkout"));
            }
            taken => return Ok(taken?),
        }
    }
}

fn paths(changes: Vec<Change>) -> BTreeSet<PathBuf> {
    changes.into_iter().map(|it| it.path).collect()
}

fn old_entries<'a>(
    changes: impl Iterator<Item = &'a Change>,
) -> Vec<(&'a Path, &'a changes::Entry)> {
    changes.map(|it| (&*it.path, &it.old)).collect()
}

/// Gives these files their old contents, and removes the new ones. It replaces no other file.
pub(crate) fn write_back(git: &Git<'_>, changes: &[Change]) -> io::Result<()> {
    let top = git.folder();
    for Change { path, old, .. } in changes {
        if changes::has_file(top, path) {
            fs::remove_file(top.join(path))?;
        }
        for folder in path.ancestors().skip(1).filter(|_| old.is_absent()) {
            // Only an empty folder is removed.
            let _ = fs::remove_dir(top.join(folder));
        }
    }

    let is_free = |it: &&Change| {
        !top.join(&it.path).exists() && !it.path.ancestors().any(|it| changes::has_file(top, it))
    };
    let entries = old_entries(changes.iter().filter(is_free));
    changes::with_only(git, &entries, |git| git.run(["checkout-index", "--all"]).map(drop))
}
