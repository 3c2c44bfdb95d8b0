//! Writes a separate repository with the person's objects, references and settings.
//! Spec: §11 "Workers"
//!
//! Hooks and the setup command run in one, so that they cannot change the person's stash, hooks or
//! configuration.

use std::path::Path;
use std::{fs, io};

use messaging_runtime::files;

use crate::checkout::read_text;
use crate::config::GitSetting;
use crate::git;
use crate::private_git::{EXCLUDED, SPARSE_PATTERNS};
use crate::target::MergeTarget;

/// The starts of the keys that describe the person's repository itself, or lead back to it.
const NOT_COPIED: [&str; 10] = [
    "core.bare",
    "core.fsmonitor",
    "core.hookspath",
    "core.repositoryformatversion",
    "core.splitindex",
    "core.worktree",
    "extensions.",
    "include.",
    "includeif.",
    "lfs.storage",
];

/// Creates the git folder of a mirror whose `branch` is at `commit`.
pub(crate) fn write(
    git_dir: &Path,
    target: &MergeTarget,
    branch: &str,
    commit: &str,
) -> io::Result<()> {
    let MergeTarget { persons, config, .. } = target;
    let is_copied = |setting: &&GitSetting| {
        let key = &setting.key;
        let is_harmless = key.starts_with("core.sparsecheckout") || key.starts_with("user.");
        (!target.config.is_untrusted(setting, &target.persons) || is_harmless)
            && !NOT_COPIED.iter().any(|start| key.starts_with(start))
    };
    let moved = |GitSetting { key, value, .. }: &GitSetting| {
        let command = target
            .programs
            .get(key)
            .and_then(|command| git::in_checkout(key, command, &persons.folder));
        // A push from the mirror must reach the same repository.
        let is_remote = key.starts_with("remote.") && key.ends_with("url");
        let path = is_remote.then(|| persons.folder.join(value)).filter(|path| path.exists());
        let path = path.map(|path| path.to_string_lossy().into_owned());
        (key.clone(), command.or(path).unwrap_or_else(|| value.clone()))
    };
    let mut settings = Vec::from_iter(config.0.iter().filter(is_copied).map(moved));
    settings.push(("lfs.storage".to_owned(), config.lfs_storage(persons)));
    let settings = settings.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    git::write_git_dir(git_dir, &format!("ref: refs/heads/{branch}"), commit, settings)?;

    let objects = persons.common.join("objects");
    fs::write(git_dir.join("objects/info/alternates"), objects.as_os_str().as_encoded_bytes())?;
    let shared = ["shallow", "info/attributes", EXCLUDED].map(|name| (&persons.common, name));
    for (folder, name) in shared.into_iter().chain([(&persons.git_dir, SPARSE_PATTERNS)]) {
        read_text(&folder.join(name))
            .map(|text| fs::write(git_dir.join(name), text))
            .transpose()?;
    }

    let list = [
        "for-each-ref",
        "--format=%(objectname) %(refname)",
        "refs/heads",
        "refs/remotes",
        "refs/tags",
    ];
    fs::write(git_dir.join("packed-refs"), persons.git().bytes(list, &[])?)?;
    let reference = git_dir.join("refs/heads").join(branch);
    fs::create_dir_all(files::folder_of(&reference))?;
    fs::write(reference, format!("{commit}\n"))
}
