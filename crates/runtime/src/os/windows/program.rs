//! Finds and starts programs on Windows, which has no `exec` and cannot start a file under another name.
//! Spec: §11 "Workers", §8.10

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::windows::io::AsHandle as _;
use std::os::windows::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use messaging_win32::process::JobObjectHandle;

use crate::os::npm_shim;

/// The variables that a command inherits: enough to find programs and the user's files and to load
/// Windows' libraries, but no tokens of other programs.
pub(crate) const VARIABLES: &[&str] = &[
    "PATH",
    "PATHEXT",
    "SystemRoot",
    "SystemDrive",
    "windir",
    "ComSpec",
    "USERPROFILE",
    "USERNAME",
    "APPDATA",
    "LOCALAPPDATA",
    "ProgramData",
    "ProgramFiles",
    "TEMP",
    "TMP",
];
pub(crate) const USUAL_PATH: &str = r"C:\Windows\System32";
/// The flag whose value replaces the program's name.
const NAMED: &str = "--program-name";
/// The extensions of the files that can be started, by priority.
const EXTENSIONS: [&str; 4] = ["exe", "com", "cmd", "bat"];
const CREATE_NEW_PROCESS_GROUP: u32 = 0x200;
const CREATE_BREAKAWAY_FROM_JOB: u32 = 0x0100_0000;
/// Gives the process a hidden console, which its children share. Without a console, each child
/// would open a window.
const CREATE_NO_WINDOW: u32 = 0x0800_0000;

/// Runs a program's `main` with the name that [`named`] gave it, and with the 8 MiB of stack that it has on Unix.
pub fn run(
    mut args: Vec<OsString>,
    main: impl FnOnce(Vec<OsString>) -> ExitCode + Send,
) -> ExitCode {
    if args.len() > 2 && args[1] == NAMED {
        args.drain(..2);
    }
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("main".to_owned()).stack_size(8 << 20);
        let exit_code =
            thread.spawn_scoped(scope, || main(args)).ok().and_then(|handle| handle.join().ok());
        exit_code.unwrap_or(ExitCode::FAILURE)
    })
}

/// Returns a command that runs our multi-call executable under another name.
#[must_use]
pub(crate) fn named(executable: &Path, name: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(executable);
    command.arg(NAMED).arg(name);
    command
}

/// Returns a command that runs this program's file again.
///
/// Errors: the path of this program cannot be determined.
pub(crate) fn this_program() -> io::Result<Command> {
    std::env::current_exe().map(Command::new)
}

/// Returns a command that runs a command line in the system's shell.
#[must_use]
pub(crate) fn shell(line: &OsStr) -> Command {
    let mut command = Command::new("cmd.exe");
    command
        .args(["/d", "/s", "/c"])
        .raw_arg(["\"".as_ref(), line, "\"".as_ref()].join(OsStr::new("")));
    command
}

/// Returns a command for a program that the user named, found as a shell would find it. npm's batch
/// files are bypassed.
#[must_use]
pub(crate) fn command(program: &OsStr) -> Command {
    let Some(file) = crate::program::find(program, Path::new(".")) else {
        return Command::new(program);
    };
    let is_batch = file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("cmd"));
    let shim = is_batch.then(|| std::fs::read_to_string(&file).ok()).flatten().unwrap_or_default();
    match npm_shim::target(&shim) {
        Some((script, true)) => {
            let sibling_node_path =
                Some(file.with_file_name("node.exe")).filter(|node| node.is_file());
            let mut node = Command::new(sibling_node_path.unwrap_or_else(|| "node".into()));
            node.arg(file.with_file_name(script));
            node
        }
        Some((target, false)) => Command::new(file.with_file_name(target)),
        None => Command::new(file),
    }
}

/// Returns the files that a program's path may refer to.
pub(crate) fn files_of(path: PathBuf) -> Vec<PathBuf> {
    if has_extension(&path) {
        vec![path]
    } else {
        EXTENSIONS
            .map(|extension| [path.as_os_str(), extension.as_ref()].join(".".as_ref()).into())
            .into()
    }
}

fn has_extension(path: &Path) -> bool {
    path.extension().is_some_and(|found| {
        EXTENSIONS.iter().any(|extension| found.eq_ignore_ascii_case(extension))
    })
}

/// Whether a file can be run.
#[must_use]
pub fn is_executable(path: &Path) -> bool {
    has_extension(path) && path.is_file()
}

/// Detaches a command from this console, and from this job object if that is allowed, so that it
/// can outlive this process.
pub fn in_background(command: &mut Command) -> &mut Command {
    disable_file_inheritance();
    let breakaway = if JobObjectHandle::allows_breakaway() { CREATE_BREAKAWAY_FROM_JOB } else { 0 };
    command.creation_flags(CREATE_NEW_PROCESS_GROUP | CREATE_NO_WINDOW | breakaway)
}

/// Prepares a command that will call [`detach`]. On Windows only the parent can detach it.
pub fn will_detach(command: &mut Command) -> &mut Command {
    in_background(command)
}

/// Does nothing: see [`will_detach`].
pub const fn detach() -> io::Result<()> {
    Ok(())
}

/// Keeps children from inheriting this process's standard streams in addition to their own. A
/// reader of those streams would otherwise wait for the child to exit.
pub fn disable_file_inheritance() {
    for handle in [io::stdin().as_handle(), io::stdout().as_handle(), io::stderr().as_handle()] {
        // A stream may be missing.
        let _ = messaging_win32::file::disable_inheritance(handle);
    }
}

/// Emulates `exec`: starts a command, calls `started`, waits, and exits with the command's status.
/// Returns only if it cannot start.
pub fn exec_command(command: &mut Command, started: impl FnOnce()) -> io::Error {
    disable_file_inheritance();
    match command.spawn().inspect(|_| started()).and_then(|mut child| child.wait()) {
        Ok(status) => std::process::exit(status.code().unwrap_or(1)),
        Err(error) => error,
    }
}

/// Returns a duplicate of standard input, which children do not inherit.
pub fn input_file() -> io::Result<std::fs::File> {
    io::stdin().as_handle().try_clone_to_owned().map(Into::into)
}
