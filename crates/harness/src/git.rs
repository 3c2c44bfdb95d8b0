//! Runs git so that neither inherited variables nor an agent's files decide where it acts or what it runs.
//! Spec: §11 "Workers"

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io::{self, Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use messaging_runtime::group::Group;
use messaging_runtime::program;

use crate::shell::Shell;

/// The variables that point git at another repository, index or configuration file.
pub(crate) const LOCAL_VARIABLES: [&str; 11] = [
    "GIT_ALTERNATE_OBJECT_DIRECTORIES",
    "GIT_COMMON_DIR",
    "GIT_CONFIG",
    "GIT_DIR",
    "GIT_INDEX_FILE",
    "GIT_LITERAL_PATHSPECS",
    "GIT_NAMESPACE",
    "GIT_OBJECT_DIRECTORY",
    "GIT_PREFIX",
    "GIT_QUARANTINE_PATH",
    "GIT_WORK_TREE",
];

/// Turns off hooks and helper programs, and the settings that would hide or refuse a change.
const SETTINGS: [&str; 8] = [
    "core.hooksPath=/dev/null",
    "core.fsmonitor=false",
    "core.ignoreStat=false",
    "core.safecrlf=false",
    "core.untrackedCache=false",
    "gc.auto=0",
    "maintenance.auto=false",
    "submodule.recurse=false",
];

/// The git settings that name a program to run, by key.
pub(crate) type Programs = BTreeMap<String, String>;

/// A callback that returns whether to cancel a running command.
pub(crate) type Cancel<'a> = &'a dyn Fn() -> bool;

/// Runs git commands in one folder.
#[derive(Clone)]
pub(crate) struct Git<'a> {
    folder: PathBuf,
    settings: Vec<String>,
    variables: Vec<(&'static str, PathBuf)>,
    cancel: Option<Cancel<'a>>,
}

impl<'a> Git<'a> {
    pub(crate) fn at(folder: &Path) -> Self {
        let settings = SETTINGS.map(str::to_owned).into();
        Self { folder: folder.to_owned(), settings, variables: Vec::new(), cancel: None }
    }

    /// Returns a runner for another folder, with the same cancellation callback.
    pub(crate) fn beside(&self, folder: &Path) -> Self {
        Self::at(folder).until(self.cancel)
    }

    pub(crate) fn until(self, cancel: Option<Cancel<'a>>) -> Self {
        Self { cancel, ..self }
    }

    pub(crate) fn with_variable(mut self, name: &'static str, value: impl AsRef<Path>) -> Self {
        self.variables.push((name, value.as_ref().to_owned()));
        self
    }

    pub(crate) fn with_setting(mut self, key: &str, value: &str) -> Self {
        self.settings.push(format!("{key}={value}"));
        self
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Reads the filters and configured hooks.
    pub(crate) fn programs(&self) -> io::Result<Programs> {
        let entries = self.list(["config", "--list", "-z"])?;
        let pairs = entries.iter().map(|entry| entry.split_once('\n').unwrap_or((entry, "true")));
        let programs =
            pairs.filter(|(key, _)| key.starts_with("filter.") || key.starts_with("hook."));
        Ok(programs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
    }

    /// Allows only the `trusted` filters, and runs them in `checkout`, so that a relative path
    /// refers to the person's file.
    ///
    /// Errors: a filter has a name that `-c` cannot express, so it could not be turned off.
    pub(crate) fn trusting(mut self, trusted: &Programs, checkout: &Path) -> io::Result<Self> {
        let change_folder =
            Shell::Posix.line(&["cd".to_owned(), checkout.to_string_lossy().into_owned()]);
        for key in self.programs()?.keys().chain(trusted.keys()) {
            if key.contains(['=', char::REPLACEMENT_CHARACTER]) {
                return Err(io::Error::other(
                    "git's configuration has a filter or hook with an unusual name",
                ));
            }
            let value = trusted.get(key).map_or("", String::as_str);
            let value = match key.rsplit('.').next() {
                Some("command") => ":".to_owned(),
                // Git LFS reads the file whose path it is given, so it keeps running in the
                // worktree.
                Some("clean" | "smudge" | "process")
                    if !value.is_empty() && !value.starts_with("git-lfs ") =>
                {
                    format!(
                        "unset GIT_DIR GIT_WORK_TREE GIT_INDEX_FILE; {change_folder} && {value}"
                    )
                }
                _ => value.to_owned(),
            };
            self = self.with_setting(key, &value);
        }
        Ok(self.offline())
    }

    /// Keeps git from fetching a missing object, because a remote's settings can also name programs
    /// to run.
    pub(crate) fn offline(self) -> Self {
        self.with_variable("GIT_ALLOW_PROTOCOL", "none")
    }

    /// Runs a command, whatever its exit status.
    pub(crate) fn output(
        &self,
        args: impl IntoIterator<Item: AsRef<OsStr>>,
        input: &[u8],
    ) -> io::Result<Output> {
        let mut git = Command::new("git");
        for name in LOCAL_VARIABLES {
            git.env_remove(name);
        }
        git.current_dir(&self.folder)
            .env("GIT_OPTIONAL_LOCKS", "0")
            .env("GIT_TERMINAL_PROMPT", "0");
        git.envs(self.variables.iter().cloned());
        git.args(self.settings.iter().flat_map(|setting| ["-c", setting])).args(args);
        git.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        if !input.is_empty() {
            let mut file = tempfile::tempfile()?;
            file.write_all(input)?;
            file.rewind()?;
            git.stdin(file);
        }
        // Ctrl-C must not reach git in the middle of a checkout.
        let Some(cancel) = self.cancel else { return program::in_background(&mut git).output() };
        let (group, child) = Group::spawn(&mut git)?;
        let (sender, ended) = mpsc::channel();
        std::thread::spawn(move || sender.send(child.wait_with_output()));
        while !cancel() {
            match ended.recv_timeout(Duration::from_millis(20)) {
                Err(RecvTimeoutError::Timeout) => {}
                outcome => return outcome.map_err(io::Error::other)?,
            }
        }
        crate::worker::processes::end(group, Duration::ZERO);
        Err(io::Error::new(io::ErrorKind::Interrupted, "git was stopped before it finished"))
    }

    /// Runs a command with `input`, and returns its output. Errors: git's message.
    pub(crate) fn feed(
        &self,
        args: impl IntoIterator<Item: AsRef<OsStr>>,
        input: &[u8],
    ) -> io::Result<String> {
        Ok(String::from_utf8_lossy(&self.bytes(args, input)?).into_owned())
    }

    /// Does the same as [`feed`](Self::feed), for output that need not be UTF-8.
    pub(crate) fn bytes(
        &self,
        args: impl IntoIterator<Item: AsRef<OsStr>>,
        input: &[u8],
    ) -> io::Result<Vec<u8>> {
        let output = self.output(args, input)?;
        match output.status.success() {
            true => Ok(output.stdout),
            false => Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim())),
        }
    }

    /// Runs a command, and returns its output without the last line break.
    pub(crate) fn run(&self, args: impl IntoIterator<Item: AsRef<OsStr>>) -> io::Result<String> {
        Ok(self.feed(args, &[])?.trim_end_matches('\n').to_owned())
    }

    /// Runs a command whose output is a list with NUL after each item.
    pub(crate) fn list(
        &self,
        args: impl IntoIterator<Item: AsRef<OsStr>>,
    ) -> io::Result<Vec<String>> {
        Ok(self.feed(args, &[])?.split_terminator('\0').map(str::to_owned).collect())
    }

    /// Resolves a name to an object's id.
    pub(crate) fn resolve(&self, name: &str) -> Option<String> {
        self.run(["rev-parse", "--quiet", "--verify", name]).ok()
    }

    /// Returns the branch that a reference such as `HEAD` names.
    pub(crate) fn branch_of(&self, reference: &str) -> Option<String> {
        let full = self.run(["symbolic-ref", "--quiet", reference]).ok()?;
        full.strip_prefix("refs/heads/").map(str::to_owned)
    }

    pub(crate) fn is_ancestor(&self, older: &str, newer: &str) -> bool {
        self.run(["merge-base", "--is-ancestor", older, newer]).is_ok()
    }

    /// Returns the merge base of two commits, or `one` if there is none.
    pub(crate) fn fork_point(&self, one: &str, other: &str) -> String {
        self.run(["merge-base", one, other]).unwrap_or_else(|_| one.to_owned())
    }

    /// Returns a folder of the repository, such as `--show-toplevel`, with links resolved.
    pub(crate) fn path(&self, option: &str) -> io::Result<PathBuf> {
        messaging_runtime::files::real(self.folder.join(self.run(["rev-parse", option])?))
    }

    /// Lists the submodules in the index, each as its path and commit.
    pub(crate) fn submodules(&self) -> io::Result<Vec<(String, String)>> {
        let submodule = |entry: &String| {
            let (head, path) = entry.strip_prefix("160000 ")?.split_once('\t')?;
            Some((path.to_owned(), head.split(' ').next()?.to_owned()))
        };
        Ok(self.list(["ls-files", "--stage", "-z"])?.iter().filter_map(submodule).collect())
    }

    /// Creates a commit, as the person if git knows who that is.
    pub(crate) fn commit(&self, tree: &str, parents: &[&str], message: &str) -> io::Result<String> {
        let mut git = self.clone();
        if ["GIT_AUTHOR_IDENT", "GIT_COMMITTER_IDENT"]
            .iter()
            .any(|name| self.run(["var", name]).is_err())
        {
            git = git
                .with_setting("user.name", "messaging")
                .with_setting("user.email", "worker@messaging.invalid");
        }
        let parents = parents.iter().flat_map(|parent| ["-p", parent]);
        git.run(["commit-tree", "--no-gpg-sign", tree, "-m", message].into_iter().chain(parents))
    }
}
