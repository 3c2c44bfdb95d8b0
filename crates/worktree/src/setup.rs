//! Runs the person's `messaging.setup` command in a new worktree.
//! Spec: §11 "Workers"

use std::io;
use std::process::Stdio;

use messaging_runtime::{files, program};

use crate::checkout::Checkout;
use crate::config::GitConfig;
use crate::git::{self, Cancel, Git};
use crate::{Origin, Worktree};

const KEY: &str = "messaging.setup";
/// How much of a failed command's output fits into the error of `spawn`.
const SHOWN_BYTES: u64 = 400;

impl Worktree {
    /// Runs the command, if there is one, and records the files that it writes as copies.
    pub(crate) fn set_up(
        &self,
        git: &Git<'_>,
        config: &GitConfig,
        origin: &mut Origin,
        cancel: Cancel<'_>,
    ) -> io::Result<()> {
        let Some(line) = command(&self.checkout, config)? else { return Ok(()) };
        let mut command = program::shell(line.as_ref());
        command.current_dir(&self.path).env("PWD", &self.path).stdin(Stdio::null());
        for name in git::LOCAL_VARIABLES {
            command.env_remove(name);
        }
        command.envs(self.settings_for(origin));
        git::capture(&mut command, Some(cancel), SHOWN_BYTES)
            .map_err(|error| io::Error::other(format!("the command in {KEY} failed: {error}")))?;

        let mut names =
            git.list(["ls-files", "-z", "--others", "--modified", "--exclude-standard"])?;
        names.extend(std::mem::take(&mut origin.copied).into_keys());
        origin
            .copied
            .extend(names.into_iter().filter_map(|it| self.stamp(&it).map(|stamp| (it, stamp))));
        Ok(())
    }
}

/// Reads the command.
///
/// Errors: it comes from or through a tracked file, which git's settings can include.
pub(crate) fn command(checkout: &Checkout, config: &GitConfig) -> io::Result<Option<String>> {
    let Some(setting) = config.find(KEY).filter(|setting| !setting.value.trim().is_empty()) else {
        return Ok(None);
    };

    for file in setting.file.iter().flat_map(|file| config.with_includers(file)) {
        let real = files::destination(&file);
        let mut steps = file.ancestors().filter(|step| step.is_symlink()).chain([&*real]);
        if let Some(tracked) = steps.find(|step| checkout.is_tracked_nearby(step)) {
            let name = tracked.strip_prefix(&checkout.folder).unwrap_or(tracked).display();
            return Err(io::Error::other(format!(
                "{KEY} is set through the tracked file {name}; set it with `git config` instead"
            )));
        }
    }
    Ok(Some(setting.value.clone()))
}
