//! Finds and starts programs on Unix.
//! Spec: §11 "Workers", §8.10

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

/// The variables that a command inherits: enough to find programs and the user's files, locale and
/// session, but no tokens of other programs.
pub(crate) const VARIABLES: &[&str] = &[
    "PATH",
    "HOME",
    "USER",
    "LOGNAME",
    "SHELL",
    "LANG",
    "LC_ALL",
    "LC_CTYPE",
    "TZ",
    "TMPDIR",
    "XDG_RUNTIME_DIR",
    "DBUS_SESSION_BUS_ADDRESS",
];
pub(crate) const USUAL_PATH: &str = "/usr/local/bin:/usr/bin:/bin";

/// Runs a program's `main` with its arguments.
pub fn run(args: Vec<OsString>, main: impl FnOnce(Vec<OsString>) -> ExitCode + Send) -> ExitCode {
    main(args)
}

/// Returns a command that runs our multi-call executable under another name.
#[must_use]
pub(crate) fn named(executable: &Path, name: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(executable);
    command.arg0(name);
    command
}

/// Returns a command that runs this program again under the same name, even if an upgrade has
/// replaced its file.
///
/// Errors: the path of this program cannot be determined.
pub(crate) fn this_program() -> io::Result<Command> {
    let path = std::env::current_exe()?;
    let path = if path.exists() { &path } else { Path::new("/proc/self/exe") };
    Ok(named(path, std::env::args_os().next().unwrap_or_default()))
}

/// Returns a command that runs a command line in the system's shell.
#[must_use]
pub(crate) fn shell(line: &OsStr) -> Command {
    let mut command = Command::new("/bin/sh");
    command.arg("-c").arg(line);
    command
}

/// Returns a command for a program that the user named.
#[must_use]
pub(crate) fn command(program: &OsStr) -> Command {
    Command::new(program)
}

/// Returns the files that a program's path may refer to.
pub(crate) fn files_of(path: PathBuf) -> Vec<PathBuf> {
    vec![path]
}

/// Whether a file can be run.
#[must_use]
pub fn is_executable(path: &Path) -> bool {
    path.is_file() && rustix::fs::access(path, rustix::fs::Access::EXEC_OK).is_ok()
}

/// Shields a command that should outlive this process from this terminal's Ctrl-C.
pub fn in_background(command: &mut Command) -> &mut Command {
    command.process_group(0)
}

/// Prepares a command that will call [`detach`]. It gets no group of its own, because a group
/// leader cannot detach.
pub fn will_detach(command: &mut Command) -> &mut Command {
    disable_file_inheritance();
    command
}

/// Moves this process into a new session, out of reach of its terminal and its parent's group.
///
/// Errors: the process is a group leader.
pub fn detach() -> io::Result<()> {
    rustix::process::setsid()?;
    Ok(())
}

/// Keeps children from inheriting any open file but their standard streams.
pub fn disable_file_inheritance() {
    close_fds::set_fds_cloexec_threadsafe(3, &[]);
}

/// Replaces this process by a command, keeping its id. Returns only if that fails. `started` is for systems without `exec`.
pub fn exec_command(command: &mut Command, _started: impl FnOnce()) -> io::Error {
    command.exec()
}

/// Returns a duplicate of standard input, which children do not inherit.
pub fn input_file() -> io::Result<std::fs::File> {
    std::os::fd::AsFd::as_fd(&io::stdin()).try_clone_to_owned().map(Into::into)
}
