//! Runs the person's `messaging.setup` command in a new worktree.
//! Spec: §11 "Workers"

use std::io;
use std::process::Stdio;

use messaging_runtime::{files, program};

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
        origin: &mut Origin,
        cancel: Cancel<'_>,
    ) -> io::Result<()> {
        let Some(line) = self.setup_command()? else { return Ok(()) };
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

    /// Reads the command. Errors: it comes from a tracked file, which git's settings can include.
    fn setup_command(&self) -> io::Result<Option<String>> {
        let git = Git::at(&self.checkout);
        let found = git.list(["config", "-z", "--show-origin", "--get", KEY]).unwrap_or_default();
        let [source, line] = &found[..] else { return Ok(None) };

        let file =
            source.strip_prefix("file:").and_then(|it| files::real(self.checkout.join(it)).ok());
        if let Some(name) = file.as_ref().and_then(|it| it.strip_prefix(&self.checkout).ok())
            && !git.run(["ls-files", "--", &format!(":(literal){}", name.display())])?.is_empty()
        {
            return Err(io::Error::other(format!(
                "{KEY} is set in the tracked file {}; set it with `git config` instead",
                name.display()
            )));
        }
        Ok(Some(line.clone()).filter(|it| !it.trim().is_empty()))
    }
}
