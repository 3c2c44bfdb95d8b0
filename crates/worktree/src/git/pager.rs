//! Chooses the pager for a worker's patch as git does, from settings that no worker can write.
//! Spec: §11 "Workers"

use std::path::Path;
use std::process::Command;
use std::{env, io};

use messaging_runtime::program;

use crate::Worktree;
use crate::create::setup;
use crate::git::config::is_true;
use crate::git::target::MergeTarget;
use crate::git::{self, confine_search_paths, find_trusted};

/// The options that git gives a pager unless the person has set their own.
const DEFAULT_OPTIONS: [(&str, &str); 2] = [("LESS", "FRX"), ("LV", "-c")];

impl Worktree {
    /// Prepares the pager of `git diff`, if there is one.
    ///
    /// Errors: a worker could have chosen it, or written it.
    pub fn pager(&self) -> io::Result<Option<Command>> {
        let target = MergeTarget::at(self.checkout.clone(), &self.all)?;
        let Some(line) = pager_line(&target)? else { return Ok(None) };
        if line.trim().is_empty() || line == "cat" {
            return Ok(None);
        }

        let mut pager = command_outside_repositories(&line, &line, &self.path)?;
        pager.envs(DEFAULT_OPTIONS.into_iter().filter(|(name, _)| env::var_os(name).is_none()));
        Ok(Some(pager))
    }
}

/// Prepares a command `line` that starts the person's `program`, in the root folder above `worktree`. There a
/// pager such as delta reads only the person's global settings.
///
/// Errors: the program is in a worktree.
pub(crate) fn command_outside_repositories(
    program: &str,
    line: &str,
    worktree: &Path,
) -> io::Result<Command> {
    if program.contains(crate::FOLDER) {
        return Err(io::Error::other("git's pager or editor is a program in a worktree"));
    }

    let root = worktree.ancestors().last().unwrap_or(Path::new("/"));
    let mut command = program::shell(line.as_ref());
    command.current_dir(root).env("PWD", root).env_remove("OLDPWD");
    confine_search_paths(&mut command);
    for name in git::LOCAL_VARIABLES {
        command.env_remove(name);
    }
    Ok(command)
}

fn pager_line(target: &MergeTarget) -> io::Result<Option<String>> {
    let diff_pager = trusted_setting(target, "pager.diff")?;
    if diff_pager.as_deref().is_some_and(|value| !is_true(value)) {
        return Ok(None);
    }

    let is_command = |value: &String| !["true", "yes", "on", "1"].contains(&&*value.to_lowercase());
    let chosen = env::var("GIT_PAGER").ok().or(diff_pager.filter(is_command));
    let pager_command = match chosen {
        Some(line) => Some(line),
        None => trusted_setting(target, "core.pager")?,
    };
    let find_less = || find_trusted("less").is_ok().then(|| "less".to_owned());
    Ok(pager_command.or_else(|| env::var("PAGER").ok()).or_else(find_less))
}

pub(crate) fn trusted_setting(target: &MergeTarget, key: &str) -> io::Result<Option<String>> {
    let config = &target.config;
    let Some(setting) = config.find(key) else { return Ok(None) };
    if config.is_untrusted(setting, &target.main_checkout) {
        return Err(io::Error::other(format!("git's {key} is set where a worker can write")));
    }
    Ok(Some(setup::configured_command(target, key)?.unwrap_or_default()))
}
