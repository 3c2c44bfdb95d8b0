//! Runs a command that the person configured: without a shell, with few variables and a time limit.
//! Spec: §8.6; decision 0023

use std::ffi::OsString;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, geteuid, kill_process_group};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;

/// Enough to find programs, the user's files, their language and their session; no token that another program left.
const FOR_COMMANDS: &[&str] = &[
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
const USUAL_PATH: &str = "/usr/local/bin:/usr/bin:/bin";

/// One run of a command.
#[derive(Clone, Copy)]
pub struct Invocation<'a> {
    /// The program's path, and its arguments.
    pub argv: &'a [String],
    /// Its whole environment.
    pub variables: &'a [(OsString, OsString)],
    /// Its working folder.
    pub folder: &'a Path,
    /// Its standard input.
    pub input: &'a str,
    /// After this time its process group is killed.
    pub time: Duration,
    /// How much of its standard output is kept. With 0, all is discarded.
    pub output_bytes: u64,
    /// Whether further output is discarded. Otherwise the pipe is closed.
    pub drains: bool,
}

/// Why a command gave no output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The program is missing, or could not be started.
    NotStarted,
    /// Another user could have changed the program.
    Unsafe,
    /// It ended with this status, or by a signal.
    Status(Option<i32>),
    /// Its time ran out.
    Killed,
}

/// Returns the few variables that a command inherits.
pub fn inherited(variable: impl Fn(&str) -> Option<OsString>) -> Vec<(OsString, OsString)> {
    let value = |name| {
        variable(name)
            .filter(|value| !value.is_empty())
            .or_else(|| (name == "PATH").then(|| USUAL_PATH.into()))
    };
    FOR_COMMANDS.iter().filter_map(|&name| Some((name.into(), value(name)?))).collect()
}

/// Checks that a path is absolute, and leads to a plain file of this user or root that nobody else may write.
pub fn check_program(path: &Path) -> Result<(), Failure> {
    let found =
        std::fs::metadata(path).ok().filter(|_| path.is_absolute()).ok_or(Failure::NotStarted)?;
    let is_safe = found.is_file()
        && [0, geteuid().as_raw()].contains(&found.uid())
        && found.mode() & 0o022 == 0;
    if is_safe { Ok(()) } else { Err(Failure::Unsafe) }
}

impl Invocation<'_> {
    /// Runs the command, and returns its output if it exits with 0. Dropping the future kills it.
    pub async fn run(self) -> Result<Vec<u8>, Failure> {
        let [program, arguments @ ..] = self.argv else { return Err(Failure::NotStarted) };
        check_program(Path::new(program))?;
        let mut child = Command::new(program)
            .args(arguments)
            .env_clear()
            .envs(self.variables.iter().cloned())
            .current_dir(self.folder)
            .stdin(Stdio::piped())
            .stdout(if self.output_bytes == 0 { Stdio::null() } else { Stdio::piped() })
            .stderr(Stdio::null())
            .kill_on_drop(true)
            // With a group of its own, what it started ends with it when its time is over.
            .process_group(0)
            .spawn()
            .map_err(|_| Failure::NotStarted)?;
        let group = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
        let (input, output) = (child.stdin.take(), child.stdout.take());
        // A command may read nothing. After an error its output is incomplete, and its reader refuses that.
        let tell = async { input?.write_all(self.input.as_bytes()).await.ok() };
        let mut printed = Vec::new();
        let listen = async {
            let mut output = output?;
            (&mut output)
                .take(self.output_bytes)
                .read_to_end(&mut printed)
                .await
                .ok()
                .filter(|_| self.drains)?;
            tokio::io::copy(&mut output, &mut tokio::io::sink()).await.ok()
        };
        match tokio::time::timeout(self.time, async { tokio::join!(tell, listen, child.wait()).2 })
            .await
        {
            Ok(Ok(status)) if status.success() => Ok(printed),
            Ok(status) => Err(Failure::Status(status.ok().and_then(|status| status.code()))),
            Err(_) => {
                // A group that is gone needs no end.
                let _ = group.map(|group| kill_process_group(group, Signal::KILL));
                let _ = child.wait().await;
                Err(Failure::Killed)
            }
        }
    }
}
