//! Writes a separate repository with the person's objects, references and settings.
//! Spec: §11 "Workers"
//!
//! Hooks, checks and the setup command run in one, so that they cannot change the person's stash,
//! hooks or configuration. In all else git answers there as on a branch of the person's clone.

use std::path::{Path, PathBuf};
use std::{fs, io};

use messaging_runtime::files;

use crate::git::checkout::{GitCheckout, read_text};
use crate::git::config::{GitConfig, GitSetting};
use crate::git::private_git::{EXCLUDED, SPARSE_PATTERNS};
use crate::git::target::MergeTarget;
use crate::git::{self, GitRunner, hooks};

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
/// Turns off the processes that would outlive a mirror.
const NO_BACKGROUND_WORK: [(&str, &str); 3] =
    [("core.fsmonitor", "false"), ("gc.auto", "0"), ("maintenance.auto", "false")];
/// The ends of the keys whose values add up, and do not replace each other.
const LISTS: [&str; 4] = [".event", ".extraheader", ".helper", "insteadof"];

/// Creates the git folder of a mirror whose `branch` is at `commit`.
pub(crate) fn write(
    git_dir: &Path,
    target: &MergeTarget,
    branch: &str,
    commit: &str,
) -> io::Result<()> {
    let MergeTarget { main_checkout, config, .. } = target;
    let write_settings = |unread: &[&GitSetting]| {
        let settings = settings(target, unread);
        let settings = settings.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        git::write_plain_git_dir(git_dir, &format!("ref: refs/heads/{branch}"), commit, settings)
    };
    write_settings(&[])?;
    if config.0.iter().any(|setting| setting.is_global && setting.key.starts_with("includeif.")) {
        write_settings(&unread_global_settings(git_dir, config)?)?;
    }

    let objects = main_checkout.common.join("objects");
    fs::write(git_dir.join("objects/info/alternates"), objects.as_os_str().as_encoded_bytes())?;
    let shared_files =
        ["shallow", "info/attributes", EXCLUDED].map(|name| (&main_checkout.common, name));
    for (folder, name) in
        shared_files.into_iter().chain([(&main_checkout.git_dir, SPARSE_PATTERNS)])
    {
        read_text(&folder.join(name))
            .map(|text| fs::write(git_dir.join(name), text))
            .transpose()?;
    }

    copy_references(git_dir, main_checkout)?;
    write_reference(git_dir, &format!("refs/heads/{branch}"), commit)
}

/// Lists a mirror's own settings. Git reads the global ones itself, so a copy would double a value
/// such as `http.extraHeader`.
fn settings(target: &MergeTarget, unread: &[&GitSetting]) -> Vec<(String, String)> {
    let MergeTarget { main_checkout, config, programs, .. } = target;
    let is_copied = |setting: &&GitSetting| {
        let key = &setting.key;
        let is_harmless = key.starts_with("core.sparsecheckout") || key.starts_with("user.");
        (!config.is_untrusted(setting, main_checkout) || is_harmless)
            && !NOT_COPIED.iter().any(|start| key.starts_with(start))
    };
    let with_whole_path = |GitSetting { key, value, .. }: &GitSetting| {
        // A push from the mirror must reach the same repository.
        let is_remote = key.starts_with("remote.") && key.ends_with("url");
        let path = is_remote.then(|| main_checkout.folder.join(value)).filter(|path| path.exists());
        let path = path.map(|path| path.to_string_lossy().into_owned());
        (key.clone(), path.unwrap_or_else(|| value.clone()))
    };
    let local_settings =
        config.0.iter().filter(|setting| !setting.is_global && setting.file.is_some());
    let mut settings: Vec<_> = unread
        .iter()
        .copied()
        .chain(local_settings)
        .filter(is_copied)
        .map(with_whole_path)
        .collect();

    settings.extend(programs.iter().filter_map(|(key, command)| {
        Some((key.clone(), git::command_in_checkout(key, command, &main_checkout.folder)?))
    }));
    settings.extend(hooks::without_other_events(config));
    settings.extend(NO_BACKGROUND_WORK.map(|(key, value)| (key.to_owned(), value.to_owned())));
    settings.push(("lfs.storage".to_owned(), config.lfs_storage(main_checkout)));
    settings
}

/// Lists the global settings that an `includeIf` gives the checkout, but not the mirror.
fn unread_global_settings<'a>(
    git_dir: &Path,
    config: &'a GitConfig,
) -> io::Result<Vec<&'a GitSetting>> {
    let git = GitRunner::at(git_dir).with_variable("GIT_DIR", git_dir);
    let fields = git.list(["config", "--list", "-z", "--show-origin"])?;
    let loaded_files: Vec<PathBuf> = fields
        .iter()
        .step_by(2)
        .filter_map(|origin| origin.strip_prefix("file:").map(PathBuf::from))
        .collect();

    let mut unread_settings: Vec<&GitSetting> = Vec::new();
    for setting in config.0.iter().filter(|setting| setting.is_global) {
        if !setting.file.as_ref().is_some_and(|file| loaded_files.contains(file)) {
            unread_settings.push(setting);
        } else if !LISTS.iter().any(|end| setting.key.ends_with(end)) {
            // A copy would override the later value.
            unread_settings.retain(|earlier| earlier.key != setting.key);
        }
    }
    Ok(unread_settings)
}

/// Copies the branches, tags and notes. A symbolic reference such as `origin/HEAD` stays one.
fn copy_references(git_dir: &Path, main_checkout: &GitCheckout) -> io::Result<()> {
    let list_args = ["for-each-ref", "--format=%(objectname) %(refname) %(symref)"];
    let ref_prefixes = ["refs/heads", "refs/notes", "refs/remotes", "refs/tags"];
    let ref_listing =
        main_checkout.git().run_for_bytes(list_args.into_iter().chain(ref_prefixes), &[])?;

    let mut packed_refs = Vec::new();
    for line in ref_listing.split(|byte| *byte == b'\n') {
        if let Some(plain) = line.strip_suffix(b" ") {
            packed_refs.extend([plain, b"\n"].concat());
        } else if let [_, name, target] =
            String::from_utf8_lossy(line).split(' ').collect::<Vec<_>>()[..]
        {
            write_reference(git_dir, name, &format!("ref: {target}"))?;
        }
    }
    fs::write(git_dir.join("packed-refs"), packed_refs)
}

fn write_reference(git_dir: &Path, name: &str, value: &str) -> io::Result<()> {
    let file = git_dir.join(name);
    fs::create_dir_all(files::folder_of(&file))?;
    fs::write(file, format!("{value}\n"))
}
