//! Provides the checkout in which a check runs: a new one, or the one with the folders of `messaging.keep`.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::io;
use std::path::{Component, Path, PathBuf};

use messaging_core::peer_text::one_line;
use messaging_runtime::files::{self, IoResultExt as _};
use messaging_runtime::lock::FileLockGuard;

use crate::create::{location, setup};
use crate::git::target::MergeTarget;
use crate::merge::stage::StageCheckout;
use crate::{FOLDER, Worktree, lock_folder, remove_folder};

pub(crate) const KEEP_KEY: &str = "messaging.keep";
/// The usual names of the folders into which package managers install.
const PACKAGE_FOLDERS: [&str; 7] =
    [".venv", "Pods", "bower_components", "deps", "node_modules", "vendor", "venv"];

/// A locked checkout. Dropping a new one deletes it.
pub(crate) struct CheckStage {
    folder: PathBuf,
    _work_lock: FileLockGuard,
    /// Held if this is the kept checkout.
    kept_lock: Option<FileLockGuard>,
}

impl Worktree {
    /// Returns the folder of its checks.
    pub(crate) fn check_stages(&self) -> PathBuf {
        checks_folder().join(&self.id)
    }
}

/// Returns the folder of all checks. It is not beside the worktrees, where Node.js would find the
/// link to the person's packages.
fn checks_folder() -> PathBuf {
    location::data_folder().join(format!("messaging/checks{FOLDER}"))
}

impl CheckStage {
    /// Checks out `commit` as `branch`. With folders to `keep`, it uses the checkout's kept stage if
    /// that is free. With an empty list, it deletes that stage.
    pub(crate) fn check_out(
        worktree: &Worktree,
        target: &MergeTarget,
        branch: &str,
        commit: &str,
        keep: Option<&[String]>,
    ) -> io::Result<Self> {
        let try_lock = |folder: &Path| {
            files::create_private_folders(folder).with_path("create", folder)?;
            lock_folder(folder, &|| true)
        };
        let stages_folder = worktree.check_stages();
        let work_lock = try_lock(&stages_folder).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => {
                io::Error::other("a check of this work is running already")
            }
            _ => error,
        })?;

        // Some tools name a project after its folder. No worktree's name has a dot.
        let main_checkout = &target.main_checkout.folder;
        let name = main_checkout.file_name().unwrap_or("stage".as_ref());
        let kept_stage_folder =
            checks_folder().join(format!("kept.{}", location::short_hash(main_checkout)));
        if let Some(keep) = keep
            && (!keep.is_empty() || kept_stage_folder.exists())
            && !has_tracked_files(target, commit, keep)?
            && let Ok(lock) = try_lock(&kept_stage_folder)
        {
            if !keep.is_empty() {
                let folder = kept_stage_folder.join(name);
                let index = kept_stage_folder.join("messaging.index");
                StageCheckout::reset(&folder, target, branch, commit, &index, keep)?;
                return Ok(Self { folder, _work_lock: work_lock, kept_lock: Some(lock) });
            }
            // Windows cannot delete the lock's file while it is open.
            drop(lock);
            remove_folder(&kept_stage_folder)?;
        }

        let stage =
            Self { folder: stages_folder.join(name), _work_lock: work_lock, kept_lock: None };
        // A killed check leaves its folder.
        remove_folder(&stage.folder)?;
        StageCheckout::check_out(&stage.folder, target, branch, commit)?;
        Ok(stage)
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Names the folders of installed packages that the person's checkout has, and this one lacks.
    pub(crate) fn missing_packages(&self, target: &MergeTarget) -> Vec<String> {
        let main_checkout = &target.main_checkout;
        let untracked = main_checkout.git().list(["ls-files", "-z", "--others", "--directory"]);
        let is_missing = |name: &&str| {
            (name.split('/').any(|part| PACKAGE_FOLDERS.contains(&part))
                || main_checkout.folder.join(name).join("pyvenv.cfg").exists())
                && !self.folder.join(name).exists()
        };
        let untracked = untracked.unwrap_or_default();
        let folders = untracked.iter().filter_map(|name| name.strip_suffix('/'));
        folders.filter(is_missing).map(str::to_owned).collect()
    }
}

impl Drop for CheckStage {
    fn drop(&mut self) {
        if self.kept_lock.is_none() {
            // The next check, or the worktree's removal, reports files that cannot be deleted.
            let _ = remove_folder(&self.folder);
        }
    }
}

/// Reads the folders of `messaging.keep`.
///
/// Errors: one is not a literal path inside the checkout, or as for the check's command.
pub(crate) fn kept_folders(target: &MergeTarget) -> io::Result<Vec<String>> {
    let values = setup::configured_values(target, KEEP_KEY)?;
    // `/target` starts at the checkout, as in `.gitignore`. `/tmp/cache` is a whole path.
    let is_whole_path = |word: &&str| {
        let parent = Path::new(word).parent().filter(|parent| parent.parent().is_some());
        parent.is_some_and(|parent| parent.has_root() && parent.exists())
    };
    let absolute_path = values.iter().flat_map(|value| words(value)).find(is_whole_path);

    let names = folder_names(values.iter().copied());
    let is_valid = |name: &&String| {
        let is_plain =
            |part| matches!(part, Component::Normal(part) if !part.eq_ignore_ascii_case(".git"));
        !name.is_empty()
            && Path::new(name).components().all(is_plain)
            && !name.contains(['*', '?', '[', '\\', '~', '$'])
    };
    match absolute_path.or(names.iter().find(|name| !is_valid(name)).map(String::as_str)) {
        None => Ok(names),
        Some(name) => Err(io::Error::other(format!(
            "invalid {KEEP_KEY} \"{}\": expected relative folders inside the checkout, without patterns, such as `target web/node_modules`",
            one_line(name, 200)
        ))),
    }
}

/// Splits the setting's values into sorted names. `/target/` and `./target` are `target`.
pub(crate) fn folder_names<'a>(values: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let names = values.into_iter().flat_map(words);
    let names: BTreeSet<_> =
        names.map(|word| word.trim_start_matches("./").trim_matches('/').to_owned()).collect();
    names.into_iter().collect()
}

fn words(value: &str) -> impl Iterator<Item = &str> {
    value.split([' ', '\t', '\n', '\r', ',']).filter(|word| !word.is_empty())
}

/// Whether a commit has files in these folders. Those would be mixed with a build's.
fn has_tracked_files(target: &MergeTarget, commit: &str, folders: &[String]) -> io::Result<bool> {
    let ls_tree_args = ["--literal-pathspecs", "ls-tree", commit, "--"].into_iter();
    let names = folders.iter().map(String::as_str);
    Ok(!folders.is_empty() && !target.git().run(ls_tree_args.chain(names))?.is_empty())
}
