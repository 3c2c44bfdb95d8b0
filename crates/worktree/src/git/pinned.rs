//! Runs git in a checkout with a copy of the settings that were checked.
//! Spec: §11 "Workers"
//!
//! A running worker can write some of git's configuration files at any moment. Git reads the
//! repository's settings from `GIT_COMMON_DIR`, but finds its references from `GIT_DIR`, so a
//! private common folder replaces the settings alone. With reftable it also hides the `HEAD` of
//! other worktrees, so read those with [`GitCheckout::git`].

use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use messaging_runtime::files::{self, IoResultExt as _};

use crate::git::checkout::{GitCheckout, read_text};
use crate::git::config::{GitConfig, GitSetting};
use crate::git::private_git::EXCLUDED;
use crate::git::{self, GitRunner};

/// The starts of the keys that would lead git to other settings, another checkout or a hook.
const NOT_PINNED: [&str; 5] =
    ["core.worktree", "extensions.worktreeconfig", "hook.", "include.", "includeif."];
/// The files of the common folder that git reads as data.
const COPIED: [&str; 3] = ["shallow", "info/attributes", EXCLUDED];

/// Returns git for `checkout`, with its settings in a temporary folder below `private`. Filters
/// and merge drivers run in the checkout `main_checkout`, and no hook runs.
pub(crate) fn pinned_git(
    checkout: &GitCheckout,
    config: &GitConfig,
    main_checkout: &GitCheckout,
    private: &Path,
) -> io::Result<GitRunner<'static>> {
    let relocated_programs = git::relocated_to(&config.programs(), &main_checkout.folder);
    let is_pinned = |setting: &&GitSetting| {
        let key = &setting.key;
        // Git ignores the repository's format in any other file.
        let is_format = key.starts_with("extensions.") || key == "core.repositoryformatversion";
        (!is_format || setting.is_in_main_file(checkout))
            && !NOT_PINNED.iter().any(|start| key.starts_with(start))
    };
    let settings = config.0.iter().filter(is_pinned).map(|GitSetting { key, value, .. }| {
        (key.as_str(), relocated_programs.get(key).unwrap_or(value).as_str())
    });

    files::create_private_folders(private).with_path("create", private)?;
    let common_dir = files::private_temporary_folder(crate::SCRATCH_PREFIX, private)?;
    git::write_git_dir(common_dir.path(), "ref: refs/heads/unused", "", settings)?;
    for name in COPIED {
        if let Some(text) = read_text(&checkout.common.join(name)) {
            fs::write(common_dir.path().join(name), text)?;
        }
    }

    Ok(GitRunner::at(&checkout.folder)
        .with_own_settings(&checkout.git_dir)
        .with_variable("GIT_OBJECT_DIRECTORY", checkout.common.join("objects"))
        .with_common_dir(Arc::new(common_dir)))
}
