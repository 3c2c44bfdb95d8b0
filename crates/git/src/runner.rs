//! Runs git so that neither inherited variables nor an agent's files decide where it acts or what it runs.
//! Spec: §11 "Workers"

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{ChildStdout, Command, Output, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use messaging_runtime::group::{self, ProcessGroup};
use messaging_runtime::program;
use tempfile::TempDir;

use crate::log;
use crate::search_path::{self, confine_search_paths, find_trusted};

/// The variables that point git at another repository, index or configuration file.
pub const LOCAL_VARIABLES: [&str; 11] = [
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
pub(crate) const SETTINGS: [&str; 12] = [
    "core.hooksPath=/dev/null",
    "core.fsmonitor=false",
    "core.ignoreStat=false",
    "core.safecrlf=false",
    "core.untrackedCache=false",
    "gc.auto=0",
    "hook.post-checkout.enabled=false",
    "hook.post-index-change.enabled=false",
    "hook.post-merge.enabled=false",
    "hook.reference-transaction.enabled=false",
    "maintenance.auto=false",
    "submodule.recurse=false",
];

/// How much of a failed hook's output is kept.
const OUTPUT_BYTES: u64 = 16_000;

/// A callback that returns whether to cancel a running command.
pub type CancelCheckFn<'a> = &'a (dyn Fn() -> bool + Sync);

/// Runs git commands in one folder.
#[derive(Clone)]
pub struct GitRunner<'a> {
    folder: PathBuf,
    settings: Vec<String>,
    variables: Vec<(&'static str, PathBuf)>,
    cancel: Option<CancelCheckFn<'a>>,
    input: Option<Arc<File>>,
    is_in_foreground: bool,
    _common_dir: Option<Arc<TempDir>>,
}

impl<'a> GitRunner<'a> {
    /// Returns a runner without hooks and helper programs.
    #[must_use]
    pub fn at(folder: &Path) -> Self {
        let settings = SETTINGS.map(str::to_owned).into();
        Self {
            folder: folder.to_owned(),
            settings,
            variables: Vec::new(),
            cancel: None,
            input: None,
            is_in_foreground: false,
            _common_dir: None,
        }
    }

    /// Returns a runner for another folder, with the same cancellation callback.
    pub fn for_folder(&self, folder: &Path) -> Self {
        Self::at(folder).with_cancel(self.cancel)
    }

    /// Ends each command as soon as the callback returns true.
    #[must_use]
    pub fn with_cancel(self, cancel: Option<CancelCheckFn<'a>>) -> Self {
        Self { cancel, ..self }
    }

    /// Sets a variable for each command.
    pub fn with_variable(mut self, name: &'static str, value: impl AsRef<Path>) -> Self {
        self.variables.push((name, value.as_ref().to_owned()));
        self
    }

    /// Sets one of git's settings for each command.
    pub fn with_setting(mut self, key: &str, value: &str) -> Self {
        self.settings.push(format!("{key}={value}"));
        self
    }

    /// Returns the callback that ends each command.
    pub fn cancel_check(&self) -> Option<CancelCheckFn<'a>> {
        self.cancel
    }

    /// Runs in another folder, which git takes for the checkout.
    pub fn with_work_tree(self, folder: &Path) -> Self {
        Self { folder: folder.to_owned(), ..self }.with_variable("GIT_WORK_TREE", folder)
    }

    /// Uses a git folder of ours, and no other configuration.
    pub fn isolated(self, git_dir: &Path) -> Self {
        self.offline().with_own_settings(git_dir)
    }

    /// Reads the settings of a git folder, and neither the person's global ones nor the system's.
    pub fn with_own_settings(self, git_dir: &Path) -> Self {
        let folder = self.folder.clone();
        self.with_variable("GIT_DIR", git_dir)
            .with_variable("GIT_WORK_TREE", folder)
            .with_variable("GIT_CONFIG_COUNT", "0")
            .with_variable("GIT_CONFIG_GLOBAL", "/dev/null")
            .with_variable("GIT_CONFIG_NOSYSTEM", "1")
            .with_variable("GIT_CONFIG_PARAMETERS", "")
    }

    /// Uses a temporary common folder, which lasts as long as this runner or a copy of it.
    pub fn with_common_dir(self, folder: Arc<TempDir>) -> Self {
        let git = self.with_variable("GIT_COMMON_DIR", folder.path());
        Self { _common_dir: Some(folder), ..git }
    }

    /// Returns the folder in which git runs.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Uses an index that does not exist yet, and that is neither split nor sparse.
    pub fn with_new_index(self, file: &Path) -> Self {
        self.with_variable("GIT_INDEX_FILE", file)
            .with_setting("core.splitIndex", "false")
            .with_setting("core.sparseCheckout", "false")
            .with_setting("index.skipHash", "true")
    }

    /// Drops all of our settings, so that the person's hooks run, and gives them the person's whole `PATH`.
    pub fn with_hooks(self) -> Self {
        Self { settings: Vec::new(), ..self }.with_variable("PATH", search_path::user_search_path())
    }

    /// Supplies a name for commits if git does not know who the person is.
    pub fn with_identity(self) -> Self {
        let is_known = |name| self.run(["var", name]).is_ok();
        if is_known("GIT_AUTHOR_IDENT") && is_known("GIT_COMMITTER_IDENT") {
            return self;
        }
        self.with_setting("user.name", "messaging")
            .with_setting("user.email", "worker@messaging.invalid")
    }

    /// Gives git a file as its input. A lock on that file lasts as long as git runs.
    pub fn with_input_file(self, file: Arc<File>) -> Self {
        Self { input: Some(file), ..self }
    }

    /// Keeps git from fetching a missing object, because a remote's settings can also name programs
    /// to run.
    pub fn offline(self) -> Self {
        self.with_variable("GIT_ALLOW_PROTOCOL", "none").with_variable("GIT_NO_LAZY_FETCH", "1")
    }

    fn command(&self, args: impl IntoIterator<Item: AsRef<OsStr>>) -> io::Result<Command> {
        self.command_of(&find_trusted("git")?, args)
    }

    /// Returns a command for a caller that has found git itself, and that starts it.
    pub fn command_of(
        &self,
        program: &Path,
        args: impl IntoIterator<Item: AsRef<OsStr>>,
    ) -> io::Result<Command> {
        let mut git = messaging_runtime::program::command(program.as_os_str());
        confine_search_paths(&mut git);
        for name in LOCAL_VARIABLES {
            git.env_remove(name);
        }
        git.current_dir(&self.folder)
            .env("GIT_NO_REPLACE_OBJECTS", "1")
            .env("GIT_OPTIONAL_LOCKS", "0")
            .env("GIT_TERMINAL_PROMPT", "0");
        git.envs(self.variables.iter().cloned());
        git.args(self.settings.iter().flat_map(|setting| ["-c", setting])).args(args);
        let input = self.input.as_deref().map(File::try_clone).transpose()?;
        git.stdin(input.map_or_else(Stdio::null, Stdio::from));
        Ok(git)
    }

    /// Lets Ctrl-C stop each command, and lets it ask for a passphrase.
    pub fn in_foreground(self) -> Self {
        Self { is_in_foreground: true, ..self }
    }

    /// Runs a command that starts the person's hooks, in the foreground, and returns the end of its
    /// output. Errors: the same.
    pub fn run_with_output_tail(
        &self,
        args: impl IntoIterator<Item: AsRef<OsStr>>,
    ) -> io::Result<String> {
        capture_output_tail(&mut self.command(args)?, None, OUTPUT_BYTES)
    }

    /// Runs a command, whatever its exit status.
    pub fn output(
        &self,
        args: impl IntoIterator<Item: AsRef<OsStr>>,
        input: &[u8],
    ) -> io::Result<Output> {
        let mut git = self.command(args)?;
        git.stdout(Stdio::piped()).stderr(Stdio::piped());
        if !input.is_empty() {
            let mut file = tempfile::tempfile()?;
            file.write_all(input)?;
            file.rewind()?;
            git.stdin(file);
        }

        let start = Instant::now();
        let output = match self.cancel {
            Some(cancel) => run_until(&mut git, cancel),
            None if self.is_in_foreground => git.output(),
            // Ctrl-C must not reach git in the middle of a checkout.
            None => program::in_background(&mut git).output(),
        };
        log::log_command_exit(&git, start, output.as_ref().map(|output| &output.status));
        output
    }

    /// Lets `read` take a command's output as it comes. Errors: those of `read`, or git's exit status.
    pub fn stream<T>(
        &self,
        args: impl IntoIterator<Item: AsRef<OsStr>>,
        read: impl FnOnce(ChildStdout) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut git = self.command(args)?;
        let start = Instant::now();
        let mut child = git.stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        let result = child.stdout.take().ok_or_else(stopped_error).and_then(read);
        let status = child.wait();
        log::log_command_exit(&git, start, status.as_ref());
        match (result?, status?) {
            (value, status) if status.success() => Ok(value),
            (_, status) => Err(io::Error::other(format!("git failed with {status}"))),
        }
    }

    /// Runs a command with `input`, and returns its output. Errors: git's message.
    pub fn run_with_input(
        &self,
        args: impl IntoIterator<Item: AsRef<OsStr>>,
        input: &[u8],
    ) -> io::Result<String> {
        Ok(String::from_utf8_lossy(&self.run_for_bytes(args, input)?).into_owned())
    }

    /// Does the same as [`run_with_input`](Self::run_with_input), for output that need not be UTF-8.
    pub fn run_for_bytes(
        &self,
        args: impl IntoIterator<Item: AsRef<OsStr>>,
        input: &[u8],
    ) -> io::Result<Vec<u8>> {
        let output = self.output(args, input)?;
        match output.status.code() {
            Some(0) => Ok(output.stdout),
            None => Err(stopped_error()),
            Some(_) => Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim())),
        }
    }

    /// Runs a command, and returns its output without the last line break.
    pub fn run(&self, args: impl IntoIterator<Item: AsRef<OsStr>>) -> io::Result<String> {
        Ok(self.run_with_input(args, &[])?.trim_end_matches('\n').to_owned())
    }

    /// Runs a command whose output is a list with NUL after each item.
    pub fn list(&self, args: impl IntoIterator<Item: AsRef<OsStr>>) -> io::Result<Vec<String>> {
        Ok(self.run_with_input(args, &[])?.split_terminator('\0').map(str::to_owned).collect())
    }

    /// Does the same as [`list`](Self::list) with `input`, for paths that need not be UTF-8.
    pub fn run_for_paths(
        &self,
        args: impl IntoIterator<Item: AsRef<OsStr>>,
        input: &[u8],
    ) -> io::Result<Vec<PathBuf>> {
        let output = self.run_for_bytes(args, input)?;
        let items =
            output.strip_suffix(b"\0").into_iter().flat_map(|items| items.split(|byte| *byte == 0));
        Ok(items.map(path_from_bytes).collect())
    }

    /// Whether git runs hooks from its settings, and cannot turn off all hooks of an event.
    pub fn turns_hooks_off_only_by_name(&self) -> bool {
        static ANSWER: OnceLock<bool> = OnceLock::new();
        let version = || Self::at(&self.folder).run(["version"]);
        *ANSWER.get_or_init(|| version().is_ok_and(|line| line.starts_with("git version 2.54.")))
    }

    /// Resolves a name to an object's id.
    pub fn resolve(&self, name: &str) -> Option<String> {
        self.run(["rev-parse", "--quiet", "--verify", name]).ok()
    }

    /// Returns the id of a commit's tree.
    pub fn tree_of(&self, commit: &str) -> io::Result<String> {
        self.run(["rev-parse", "--verify", &format!("{commit}^{{tree}}")])
    }

    /// Returns the branch that a reference such as `HEAD` names.
    pub fn branch_of(&self, reference: &str) -> Option<String> {
        let full_ref = self.run(["symbolic-ref", "--quiet", reference]).ok()?;
        full_ref.strip_prefix("refs/heads/").map(str::to_owned)
    }

    /// Returns each branch's commit, by the branch's name.
    pub fn branches(&self) -> io::Result<BTreeMap<String, String>> {
        let format = "--format=%(refname:lstrip=2) %(objectname)";
        let lines = self.run(["for-each-ref", format, "refs/heads"])?;
        let pairs = lines.lines().filter_map(|line| line.split_once(' '));
        Ok(pairs.map(|(name, tip)| (name.to_owned(), tip.to_owned())).collect())
    }

    /// Whether `newer` is `older`, or descends from it.
    pub fn is_ancestor(&self, older: &str, newer: &str) -> bool {
        self.run(["merge-base", "--is-ancestor", older, newer]).is_ok()
    }

    /// Returns the merge base of two commits, or `one` if there is none.
    pub fn fork_point(&self, one: &str, other: &str) -> String {
        self.run(["merge-base", one, other]).unwrap_or_else(|_| one.to_owned())
    }

    /// Returns a folder of the repository, such as `--show-toplevel`, with links resolved.
    pub fn path(&self, option: &str) -> io::Result<PathBuf> {
        messaging_runtime::files::real(self.folder.join(self.run(["rev-parse", option])?))
    }

    /// Lists the submodules in the index, each as its path and commit.
    pub fn submodules(&self) -> io::Result<Vec<(String, String)>> {
        let parse_submodule = |entry: &String| {
            let (head, path) = entry.strip_prefix("160000 ")?.split_once('\t')?;
            Some((path.to_owned(), head.split(' ').next()?.to_owned()))
        };
        Ok(self.list(["ls-files", "--stage", "-z"])?.iter().filter_map(parse_submodule).collect())
    }

    /// Creates a commit, as the person if git knows who that is.
    pub fn commit(&self, tree: &str, parents: &[&str], message: &str) -> io::Result<String> {
        let parents = parents.iter().flat_map(|parent| ["-p", parent]);
        let command = ["commit-tree", "--no-gpg-sign", tree].into_iter().chain(parents);
        let id = self
            .clone()
            .with_identity()
            .run_with_input(command, format!("{message}\n").as_bytes())?;
        Ok(id.trim_end().to_owned())
    }
}

/// Reads a path that git has printed.
pub fn path_from_bytes(name: &[u8]) -> PathBuf {
    #[cfg(unix)]
    return <std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(name).into();
    #[cfg(not(unix))]
    return String::from_utf8_lossy(name).into_owned().into();
}

/// Joins paths for a command's input.
pub fn nul_terminated(paths: &[&Path]) -> Vec<u8> {
    paths
        .iter()
        .flat_map(|path| path.as_os_str().as_encoded_bytes().iter().copied().chain([0]))
        .collect()
}

/// Whether a text is a full SHA-1 or SHA-256 ID, which git cannot mistake for an option.
#[must_use]
pub fn is_object_id(text: &str) -> bool {
    [40, 64].contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Runs a command with its output in a file, because a process that it leaves running would keep a
/// pipe open. Returns its last `most` bytes. Errors: the same, or else the exit status.
pub fn capture_output_tail(
    command: &mut Command,
    cancel: Option<CancelCheckFn<'_>>,
    most: u64,
) -> io::Result<String> {
    let mut file = tempfile::tempfile()?;
    command.stdout(file.try_clone()?).stderr(file.try_clone()?);
    let start = Instant::now();
    let status = match cancel {
        Some(cancel) => run_until(command, cancel).map(|output| output.status),
        None => command.status(),
    };
    log::log_command_exit(command, start, status.as_ref());
    let status = status?;
    let code = status.code().ok_or_else(stopped_error)?;

    let mut output_tail = Vec::new();
    file.seek(io::SeekFrom::Start(file.metadata()?.len().saturating_sub(most)))?;
    file.take(most).read_to_end(&mut output_tail)?;
    let redacted_output = messaging_core::secrets::redact_with_addresses(
        String::from_utf8_lossy(&output_tail).trim(),
    );
    match code {
        0 => Ok(redacted_output),
        _ if redacted_output.is_empty() => Err(io::Error::other(status.to_string())),
        _ => Err(io::Error::other(redacted_output)),
    }
}

/// Runs a command, and ends it with its descendants if it is cancelled.
fn run_until(command: &mut Command, cancel: CancelCheckFn<'_>) -> io::Result<Output> {
    let (group, child) = ProcessGroup::spawn(command)?;
    let (sender, ended) = mpsc::channel();
    std::thread::spawn(move || sender.send(child.wait_with_output()));
    while !cancel() {
        match ended.recv_timeout(Duration::from_millis(20)) {
            Err(RecvTimeoutError::Timeout) => {}
            outcome => return outcome.map_err(io::Error::other)?,
        }
    }
    group::end(group, Duration::ZERO);
    Err(stopped_error())
}

/// Returns the error of a command that was cancelled or killed.
pub fn stopped_error() -> io::Error {
    io::Error::new(io::ErrorKind::Interrupted, "the command was stopped before it finished")
}
