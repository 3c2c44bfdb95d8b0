//! Creates a worktree, and removes it again if any step fails.
//! Spec: §11 "Workers"

pub(crate) mod base;
pub(crate) mod copies;
pub(crate) mod import;
pub(crate) mod links;
pub(crate) mod location;
pub(crate) mod settings;
pub(crate) mod setup;
pub(crate) mod submodules;
mod variables;

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use messaging_core::ids::SessionName;
use messaging_core::peer_text::one_line;
use messaging_runtime::files;
use serde::{Deserialize, Serialize};

use crate::git::checkout::GitCheckout;
use crate::git::target::MergeTarget;
use crate::git::{CancelCheckFn, GitRunner, pinned};
use crate::merge::{fast_forward, snapshot};
use crate::push::private_text;
use crate::{FOLDER, LockedWorktree, Worktree, WorktreeOrigin, WorktreeRegistry, abbreviate_list};
use base::{WorktreeBase, user_head_if_lacking};

const NO_WORKSPACE: &str = "The worktree has no node_modules, because yours would load your \
                            checkout's packages instead of the worker's. Install its own with \
                            `git config messaging.setup 'npm ci'`.";

const SETUP_UNCONFIRMED: &str = "messaging.setup ran on your own commit, because nobody confirmed \
                                 that it may run the scripts of unmerged work. Add --yes for that.";

/// A worktree that is about to be created.
#[derive(Clone, Serialize, Deserialize)]
pub struct PlannedWorktree {
    worktree: Worktree,
    /// The top of the caller's checkout, which may be another worker's worktree.
    source: GitCheckout,
    /// The caller's folder, relative to `source`.
    within: PathBuf,
    base: String,
    /// Its worker's name.
    #[serde(default)]
    name: String,
    /// What `--base` named.
    #[serde(default)]
    requested: Option<WorktreeBase>,
    #[serde(default)]
    skips_setup: bool,
    /// Whether it starts with the caller's uncommitted files.
    #[serde(default)]
    has_uncommitted: bool,
    /// Why it does not lie beside the checkout.
    #[serde(default)]
    obstacle: Option<String>,
    /// A note on the interrupted merge that was finished first.
    recovered: Option<String>,
    #[serde(skip)]
    received: Option<ReceivedState>,
}

/// The state of another checkout, in which a worktree starts. Its work is all that follows the base.
#[derive(Clone)]
struct ReceivedState {
    head: String,
    /// A commit with its uncommitted files.
    snapshot: String,
}

impl PlannedWorktree {
    /// Chooses the folder and the branch, and creates nothing.
    ///
    /// Errors: `cwd` is not in a repository with a commit.
    pub fn new(all: &WorktreeRegistry, cwd: &Path, name: &SessionName) -> io::Result<Self> {
        let (source, parent) = source_checkout(all, cwd)?;
        // The worker must not start from half of a killed merge. The next merge reports a failure.
        let recovery_result = fast_forward::finish_interrupted(all, &source);
        let base = source
            .git()
            .resolve("HEAD^{commit}")
            .ok_or_else(|| no_repository_error(cwd, &"it has no commit yet"))?;
        let checkout = parent.map_or_else(|| source.clone(), |parent| parent.checkout);
        // Add a suffix, because a name can be reused after its worker has ended. Replace dots,
        // which may be invalid in a branch name.
        let id = format!("{}-{}", name.as_str().replace('.', "-"), crate::random_suffix());
        let (place, obstacle) = location::choose_folder(&checkout);
        let path = place.join(&id);
        let relative_cwd = cwd.strip_prefix(&source.folder).unwrap_or(Path::new("")).to_owned();
        Ok(Self {
            worktree: Worktree { all: all.clone(), checkout, path, id },
            source,
            within: relative_cwd,
            base,
            name: name.to_string(),
            requested: None,
            skips_setup: false,
            has_uncommitted: false,
            obstacle: obstacle.map(str::to_owned),
            recovered: recovery_result.unwrap_or_default(),
            received: None,
        })
    }

    /// Makes the worktree start with the caller's uncommitted files.
    #[must_use]
    pub fn with_uncommitted(self, has_uncommitted: bool) -> Self {
        Self { has_uncommitted, ..self }
    }

    /// Makes the worktree start from another commit. The person must have confirmed its changed settings.
    #[must_use]
    pub fn with_base(self, requested: WorktreeBase) -> Self {
        Self { base: requested.commit.clone(), requested: Some(requested), ..self }
    }

    pub(crate) fn with_received(self, head: String, snapshot: String) -> Self {
        Self { received: Some(ReceivedState { head, snapshot }), ..self }
    }

    /// Leaves out the setup command, for a worktree in which no worker runs.
    pub(crate) fn without_setup(self) -> Self {
        Self { skips_setup: true, ..self }
    }

    pub(crate) const fn worktree(&self) -> &Worktree {
        &self.worktree
    }

    /// Returns the caller's folder within the new worktree.
    #[must_use]
    pub fn cwd(&self) -> PathBuf {
        self.worktree.path.iter().chain(&self.within).collect()
    }

    /// Lists the caller's folder and those above it, up to the top of its checkout.
    #[must_use]
    pub fn source_folders(&self) -> Vec<PathBuf> {
        self.within.ancestors().map(|folder| self.source.folder.join(folder)).collect()
    }

    /// Returns the name of its branch.
    #[must_use]
    pub fn branch(&self) -> String {
        self.worktree.own_branch()
    }

    /// Creates the worktree, and returns it with notes on the files that it lacks. It gets a copy of
    /// each of the `harness_files` that the caller has. The caller has checked the harness's `settings`.
    ///
    /// Errors: git's message, or the cancellation. Nothing is left behind on error.
    pub fn create(
        &self,
        harness_files: &[PathBuf],
        settings: &[String],
        cancel: CancelCheckFn<'_>,
    ) -> io::Result<(LockedWorktree, Vec<String>)> {
        self.populate(harness_files, settings, cancel).inspect_err(|_| {
            // Report the original error. `workers clean` can retry a failed deletion.
            let _ = self.worktree.delete(&[self.branch()]);
        })
    }

    fn populate(
        &self,
        harness_files: &[PathBuf],
        settings: &[String],
        cancel: CancelCheckFn<'_>,
    ) -> io::Result<(LockedWorktree, Vec<String>)> {
        let worktree = &self.worktree;
        let target = MergeTarget::at(self.source.clone(), &worktree.all)?;
        let source = target.git().with_cancel(Some(cancel));
        let mut origin =
            WorktreeOrigin::read_now(&self.source, &target.config, self.start_commit(&source)?)?;
        origin.has_uncommitted = origin.base != self.base;
        origin.spawned = Some(std::time::SystemTime::now());
        // Only a push knows which remotes are private.
        origin.tips = private_text::persons_tips(&target, None, &["refs/remotes/".to_owned()])?;
        origin.requested_branch = self.requested.as_ref().and_then(|base| base.branch.clone());
        origin.branch = origin.requested_branch.clone().or(origin.branch);
        let parent = worktree.all.containing(&self.source.folder);
        let ReceivedState { head, snapshot } = self.received.clone().unwrap_or_else(|| {
            ReceivedState { head: origin.base.clone(), snapshot: origin.base.clone() }
        });
        if parent.is_some() || self.requested.is_some() {
            origin.trusted = user_head_if_lacking(&target.main_checkout, &snapshot);
        }

        self.add_empty_worktree(&head, cancel)?;
        let lock = worktree.lock()?;
        worktree.record_location()?;
        worktree.all.prune_records();
        worktree.assign_variables(&self.name)?;
        if origin.trusted.is_some() {
            let snapshot_source = if origin.has_uncommitted { parent.as_ref() } else { None };
            worktree.record_prerequisites(&origin.base, snapshot_source)?;
        }

        let own_checkout = worktree.as_checkout();
        let git = pinned::pinned_git(
            &own_checkout,
            &target.config,
            &target.main_checkout,
            &worktree.all.state,
        )?
        .with_cancel(Some(cancel));
        // The sender may not have pushed a file of Git LFS. Its pointer stays then.
        let git = match self.received {
            Some(_) => git.with_variable("GIT_LFS_SKIP_DOWNLOAD_ERRORS", "1"),
            None => git,
        };
        // The setup command has no sandbox, so it sees unmerged work only if that was confirmed.
        let has_setup =
            !self.skips_setup && setup::configured_command(&target, setup::SETUP_KEY)?.is_some();
        let is_confirmed = self.requested.as_ref().is_some_and(|base| base.runs_setup);
        let is_set_up_first =
            has_setup && !is_confirmed && (parent.is_some() || origin.trusted.is_some());
        if is_set_up_first {
            let commit = target.main_checkout.git().run(["rev-parse", "--verify", "HEAD"])?;
            check_out(&git, &target.main_checkout.git(), &commit, &mut origin, cancel)?;
            worktree.set_up(&git, &target, &mut origin, cancel)?;
        }
        let empty_submodules = check_out(&git, &source, &snapshot, &mut origin, cancel)?;
        worktree.require_inside(&self.cwd())?;
        for name in self.differing_files(harness_files) {
            // A parent worker's link could lead to any of the person's files.
            let leaves_parent = parent
                .as_ref()
                .is_some_and(|parent| parent.require_inside(&parent.path.join(&name)).is_err());
            let is_received = self.received.is_some() && worktree.path.join(&name).exists();
            if leaves_parent || is_received {
                continue;
            }
            // A harness's settings are never linked, or the worker could change the person's.
            let copy_stamp = copies::copy(&self.source.folder, &worktree.path, &name, false)?;
            origin.copied.extend(copy_stamp.map(|stamp| (name, stamp)));
        }
        if has_setup && !is_set_up_first {
            worktree.set_up(&git, &target, &mut origin, cancel)?;
        }
        if !origin.copied.is_empty() {
            copies::write_excludes(&git, &worktree.exclude_file())?;
        }
        if head != snapshot {
            git.run(["read-tree", "--reset", &head])?;
        }
        // Create the caller's folder, which the checkout omits if it holds no tracked file.
        fs::create_dir_all(self.cwd())?;
        // Another harness's settings in unmerged work have not been checked.
        let is_from_user_checkout = parent.is_none() && origin.trusted.is_none();
        worktree.accept_settings_named(
            &self.cwd(),
            if is_from_user_checkout { &worktree.all.harness_settings } else { settings },
        )?;
        worktree.record_copied_text(&target.main_checkout.folder, origin.copied.keys())?;
        worktree.record_origin(&origin)?;

        let wants_changes = !origin.has_uncommitted && self.received.is_none();
        let mut notes =
            describe_uncopied(&source, worktree, &origin, wants_changes, &empty_submodules)?;
        if is_set_up_first && self.requested.as_ref().is_some_and(|base| base.setup.is_some()) {
            notes.push(SETUP_UNCONFIRMED.to_owned());
        }
        notes.extend(self.recovered.clone());
        notes.extend(self.obstacle.iter().map(|why| {
            let parent_folder_text =
                one_line(&files::folder_of(&worktree.path).to_string_lossy(), 400);
            format!(
                "The worktree is in {parent_folder_text}, and not beside your checkout, because \
                 {why}."
            )
        }));
        let existing_branches = source.branches()?;
        Ok((
            LockedWorktree {
                worktree: worktree.clone(),
                origin,
                existing: existing_branches,
                _lock: lock,
            },
            notes,
        ))
    }

    /// Returns the commit to start from, which may be a snapshot of the caller's files.
    fn start_commit(&self, source: &GitRunner<'_>) -> io::Result<String> {
        if !self.has_uncommitted {
            return Ok(self.base.clone());
        }
        let tree = snapshot::with_copied_index(source, &self.source, |git| {
            snapshot::UnstagedFiles::find(git)?.stage(git)?;
            git.run(["write-tree"])
        })?;
        source.commit(&tree, &[&self.base], "Uncommitted files at the worker's start")
    }

    /// Adds the branch, and the worktree without its files.
    fn add_empty_worktree(&self, base: &str, cancel: CancelCheckFn<'_>) -> io::Result<()> {
        let Worktree { checkout, path, .. } = &self.worktree;
        let _lock = self.worktree.lock_repository(cancel)?;
        self.worktree.prepare_place()?;
        // Tracking would write to the shared configuration, and send a `git push` to the person's branch.
        let add_args =
            ["worktree", "add", "--quiet", "--no-checkout", "--no-track", "-b"].map(OsStr::new);
        let branch = self.branch();
        checkout
            .reference_git()?
            .run(add_args.into_iter().chain([branch.as_ref(), path.as_os_str(), base.as_ref()]))
            .map(drop)
    }

    /// Names the caller's files that the new worktree lacks, or has with other contents.
    fn differing_files(&self, paths: &[PathBuf]) -> Vec<String> {
        let name = |path: &Path| {
            let parts = path.strip_prefix(&self.source.folder).ok()?.iter().map(OsStr::to_str);
            Some(parts.collect::<Option<Vec<_>>>()?.join("/"))
        };
        let differs = |name: &String| {
            fs::read(self.source.folder.join(name)).ok()
                != fs::read(self.worktree.path.join(name)).ok()
        };
        paths.iter().filter_map(|path| name(path)).filter(differs).collect()
    }
}

/// Returns the checkout that a caller's folder is in, and the worktree if that is a worker's.
pub(crate) fn source_checkout(
    all: &WorktreeRegistry,
    cwd: &Path,
) -> io::Result<(GitCheckout, Option<Worktree>)> {
    let is_nested_repository = |parent: &Worktree| {
        GitCheckout::containing(cwd).is_some_and(|found| {
            found.folder.starts_with(&parent.path) && found.folder != parent.path
        })
    };
    match all.containing(cwd) {
        Some(parent) if !is_nested_repository(&parent) => Ok((parent.as_checkout(), Some(parent))),
        _ if crate::is_among_worktrees(cwd) => {
            Err(no_repository_error(cwd, &"a worker controls its settings"))
        }
        _ => Ok((
            GitCheckout::discover(cwd).map_err(|error| no_repository_error(cwd, &error))?,
            None,
        )),
    }
}

fn no_repository_error(cwd: &Path, cause: &dyn std::fmt::Display) -> io::Error {
    io::Error::other(format!(
        "a worktree needs git, and a repository with a commit in {}: {cause}",
        cwd.display()
    ))
}

/// Checks out a commit, with the submodules and included files of `source`. Returns the submodules that stay empty.
fn check_out(
    git: &GitRunner<'_>,
    source: &GitRunner<'_>,
    commit: &str,
    origin: &mut WorktreeOrigin,
    cancel: CancelCheckFn<'_>,
) -> io::Result<Vec<String>> {
    git.run(["read-tree", "--reset", "-u", commit])?;
    let empty_submodules = submodules::clone_all(git, source.folder())?;

    for name in copies::included_files_to_copy(git, source)? {
        if cancel() {
            return Err(io::ErrorKind::Interrupted.into());
        }
        let copy_stamp = copies::copy(source.folder(), git.folder(), &name, true)?;
        origin.copied.extend(copy_stamp.map(|stamp| (name, stamp)));
    }
    Ok(empty_submodules)
}

/// Describes what the caller's checkout has and the worktree lacks.
fn describe_uncopied(
    source: &GitRunner<'_>,
    worktree: &Worktree,
    origin: &WorktreeOrigin,
    wants_changes: bool,
    empty: &[String],
) -> io::Result<Vec<String>> {
    let status = source.list([
        "status",
        "--porcelain",
        "-z",
        "--no-renames",
        "--untracked-files=normal",
        "--ignored=matching",
        "--ignore-submodules=dirty",
    ])?;

    let is_copied = |name: &str| {
        let next_copied = origin.copied.range(name.to_owned()..).next();
        next_copied.is_some_and(|(path, _)| {
            path == name || (name.ends_with('/') && path.starts_with(name))
        })
    };
    let mut ignored = Vec::new();
    let mut changed = Vec::new();
    for (state, name) in status.iter().filter_map(|entry| entry.split_at_checked(3)) {
        if !name.starts_with(FOLDER) && name != copies::INCLUDE && !is_copied(name) {
            if state == "!! " { &mut ignored } else { &mut changed }.push(name.to_owned());
        }
    }

    changed.retain(|_| wants_changes);
    // The setup command or the link beside the worktree may have supplied them.
    let is_linked = |name: &str| {
        name.trim_end_matches('/') == location::PACKAGES
            && worktree.path.with_file_name(name).exists()
    };
    ignored.retain(|name| !is_linked(name) && !worktree.path.join(name).exists());
    let lacks_workspace =
        ignored.iter().any(|name| name.trim_end_matches('/') == location::PACKAGES)
            && location::has_workspace_links(&worktree.checkout.folder);
    ignored.retain(|name| !lacks_workspace || name.trim_end_matches('/') != location::PACKAGES);
    // A file such as `.env` matters more than a folder of build products.
    ignored.sort_by_key(|name| name.ends_with('/'));

    let kinds = [
        (
            &changed[..],
            "uncommitted changes",
            "Commit what the worker needs, or use --uncommitted.",
        ),
        (&ignored, "ignored files", "List what the worker needs in .worktreeinclude."),
        (empty, "submodules", "Run `git submodule update --init --recursive` first."),
    ];
    let notes = kinds.iter().filter(|(names, ..)| !names.is_empty());
    Ok(notes
        .map(|(names, kind, next)| {
            format!(
                "The worktree lacks these {kind}: {}. {next}",
                one_line(&abbreviate_list(names), 400)
            )
        })
        .chain(lacks_workspace.then(|| NO_WORKSPACE.to_owned()))
        .collect())
}
