//! Starts the demo's programs in a temporary folder, and always cleans both up.
//! Spec: §11

use std::io::{BufRead as _, BufReader, Read as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStderr, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use messaging_client::{Client, Events, Place, Socket};
use messaging_core::code::Code;
use messaging_core::json;
use messaging_ipc::methods::session::ConfirmCaller;
use messaging_runtime::files::{IoResultExt as _, PathError};
use messaging_runtime::{files, local, process, program};
use tokio::time::{Instant, sleep};

use crate::error::CliError;

/// The timeout for a program to become ready, or to exit when asked.
const PROCESS_TIMEOUT: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(20);
/// The maximum path length of the base folder that leaves room for socket paths.
const BASE_BYTES: usize = if local::PATH_BYTES > 107 { local::PATH_BYTES } else { 48 };
/// The number of bytes kept from a program's stderr.
const WORDS: usize = 4_096;

/// A temporary folder and the programs that run in it.
pub(super) struct DemoProcesses {
    folder: Option<tempfile::TempDir>,
    path: PathBuf,
    keep: bool,
    programs: Vec<DemoChildProcess>,
}

struct DemoChildProcess {
    name: &'static str,
    child: Child,
    words: Receiver<String>,
}

impl DemoProcesses {
    /// Creates the private folder, with a path short enough for sockets.
    pub(super) fn create(keep: bool) -> Result<Self, CliError> {
        let usual = std::path::absolute(std::env::temp_dir()).ok();
        let base = usual.filter(|usual| usual.as_os_str().len() <= BASE_BYTES);
        let base = base.unwrap_or_else(|| PathBuf::from("/tmp"));
        let folder = files::private_temporary_folder("messaging-", &base)
            .with_path("create a temporary folder in", &base)
            .map_err(|error| {
                CliError::from(error).with_remedy("set TMPDIR to a folder that you can write to.")
            })?;

        let path = folder.path().to_owned();
        let mut processes = Self { folder: Some(folder), path, keep, programs: Vec::new() };
        if cfg!(unix) && !keep {
            processes.delete_folder_if_killed()?;
        }
        Ok(processes)
    }

    /// Returns the folder's path.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the folder's path if it will be kept.
    pub(super) fn kept_folder(&self) -> Option<PathBuf> {
        self.keep.then(|| self.path.clone())
    }

    /// Starts a relay that allows any device to create a team, and waits until it listens.
    pub(super) async fn start_relay(
        &mut self,
        origin: &str,
    ) -> Result<(SocketAddr, u32), CliError> {
        self.start_relay_with(origin, &["--genesis-allow", "any"]).await
    }

    /// Starts a relay with these flags in the folder, and waits until it listens.
    pub(super) async fn start_relay_with(
        &mut self,
        origin: &str,
        flags: &[&str],
    ) -> Result<(SocketAddr, u32), CliError> {
        let mut command = current_exe_command("messaging-relay")?;
        command.args(["--listen", "127.0.0.1:0", "--relay-id", origin]).args(flags);
        command.arg("--db").arg(self.path.join("relay.db"));
        let pid = self.spawn_child("relay", command)?;
        let deadline = Instant::now() + PROCESS_TIMEOUT;
        let mut stderr_text = String::new();
        loop {
            let program = self.programs.last_mut();
            while let Some(line) =
                program.as_ref().and_then(|program| program.words.try_recv().ok())
            {
                if let Some(address) = parse_listen_address(&line) {
                    return Ok((address, pid));
                }
                stderr_text += &(line + "\n");
            }
            let has_exited =
                program.is_some_and(|program| matches!(program.child.try_wait(), Ok(Some(_))));
            if has_exited || Instant::now() >= deadline {
                return Err(not_ready_error("relay", &stderr_text));
            }
            sleep(POLL).await;
        }
    }

    /// Starts the daemon of a home in the folder, and waits for its hello.
    pub(super) async fn start_daemon(
        &mut self,
        name: &'static str,
    ) -> Result<(Client, Events, u32), CliError> {
        let home = self.path.join(name);
        let mut command = current_exe_command("messagingd")?;
        command.arg("--home").arg(&home);
        let pid = self.spawn_child(name, command)?;
        let socket_location = Place::home(&home);
        let deadline = Instant::now() + PROCESS_TIMEOUT;
        loop {
            if let Ok((client, events)) = Client::connect(&socket_location, Socket::Admin).await {
                client
                    .call::<messaging_ipc::call::CallerConfirm>(&ConfirmCaller { answered: false })
                    .await?;
                return Ok((client, events, pid));
            }
            let program = self.programs.last_mut();
            let has_exited =
                program.is_some_and(|program| matches!(program.child.try_wait(), Ok(Some(_))));
            if has_exited || Instant::now() >= deadline {
                let stderr_lines: Vec<String> = self
                    .programs
                    .last()
                    .map(|program| program.words.try_iter().collect())
                    .unwrap_or_default();
                return Err(not_ready_error(name, &stderr_lines.join("\n")));
            }
            sleep(POLL).await;
        }
    }

    /// Starts a shell that deletes the folder if this process is killed. Workers outlive their
    /// daemon, and end only when its home is gone.
    fn delete_folder_if_killed(&mut self) -> Result<(), CliError> {
        // The read ends when this process does. The second attempt is for a program that still wrote.
        let script = r#"trap 'exit 0' TERM; read -r _; PATH=$PATH:/usr/bin:/bin; rm -rf "$1"; sleep 2; rm -rf "$1""#;
        let mut command = program::shell(script.as_ref());
        command.arg("sh").arg(&self.path).stdin(Stdio::piped());
        self.spawn_child("cleaner", command).map(drop)
    }

    fn spawn_child(&mut self, name: &'static str, mut command: Command) -> Result<u32, CliError> {
        command.stdout(Stdio::null()).stderr(Stdio::piped());
        if cfg!(unix) {
            // Ctrl-C must not stop a daemon under a running command.
            program::in_background(&mut command);
        }
        let mut child = command.spawn().with_path("run", command.get_program())?;
        let stderr_reader = drain_stderr(child.stderr.take());
        let pid = child.id();
        self.programs.push(DemoChildProcess { name, child, words: stderr_reader });
        Ok(pid)
    }

    /// Stops every program gracefully, in reverse order, then deletes the folder unless it is kept.
    pub(super) async fn shut_down(mut self) -> Result<(), CliError> {
        let mut unstopped_program = None;
        while let Some(mut program) = self.programs.pop() {
            if !program.stop().await {
                unstopped_program = Some(program.name);
            }
        }
        if let Some(folder) = self.folder.take().map(tempfile::TempDir::keep)
            && !self.keep
        {
            delete_folder(&folder).await?;
        }
        match unstopped_program {
            None => Ok(()),
            Some(name) => Err(CliError::local_failure(
                format!("the {name} did not exit and was killed"),
                "run the demo again; if this repeats, report a bug.",
            )),
        }
    }
}

impl DemoChildProcess {
    /// Asks the program to stop. Returns false if it has to be killed or exits with an error.
    async fn stop(&mut self) -> bool {
        let deadline = Instant::now() + PROCESS_TIMEOUT;
        // An exited child has not been reaped yet, so its pid cannot have been reused.
        let _ = process::terminate(self.child.id());
        while Instant::now() < deadline {
            match self.child.try_wait() {
                Ok(Some(status)) => return status.success(),
                Ok(None) => sleep(POLL).await,
                Err(_) => return false,
            }
        }
        false
    }
}

impl Drop for DemoChildProcess {
    fn drop(&mut self) {
        // Make sure that the process is gone. After a clean exit this does nothing.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for DemoProcesses {
    fn drop(&mut self) {
        // Stop the programs before the folder that they write to is deleted.
        self.programs.clear();
    }
}

/// Deletes the demo's folder. It tries again while a worker that is ending still writes there.
async fn delete_folder(folder: &Path) -> Result<(), CliError> {
    let deadline = Instant::now() + PROCESS_TIMEOUT;
    while let Err(error) = std::fs::remove_dir_all(folder)
        && !files::is_gone(folder)
    {
        if Instant::now() >= deadline {
            let error = PathError::new("delete", folder, error);
            return Err(CliError::from(error).with_remedy("delete it yourself."));
        }
        sleep(POLL).await;
    }
    Ok(())
}

/// Builds the command that runs this executable as the program `name`.
pub(super) fn current_exe_command(name: &str) -> Result<Command, CliError> {
    let program = std::env::current_exe().map_err(|error| {
        CliError::local_failure(
            format!("cannot find the path of this program: {error}"),
            "run this program by its full path.",
        )
    })?;
    let mut command = program::named(&program, name);
    command.env_remove("HOME").stdin(Stdio::null());
    // Do not inherit the settings of the person's own daemon and relay.
    for (variable, _) in std::env::vars_os() {
        let name = variable.to_string_lossy();
        if name.starts_with("MESSAGING_") || name.starts_with("JELLY_") {
            command.env_remove(&variable);
        }
    }
    command.env(messaging_runtime::exit_with_parent::VARIABLE, std::process::id().to_string());
    // The demo plays the role of people, also when an agent runs it.
    command.env(messaging_harness::caller::RUNNER_VARIABLE, std::process::id().to_string());
    Ok(command)
}

/// Drains a program's stderr on a thread, so that the program never blocks on it.
fn drain_stderr(stderr: Option<ChildStderr>) -> Receiver<String> {
    let (tell, words) = channel();
    if let Some(stderr) = stderr {
        std::thread::spawn(move || {
            let mut kept_bytes = 0;
            let mut lines = BufReader::new(stderr);
            let mut line = String::new();
            while let Ok(1..) = lines.by_ref().take(65_536).read_line(&mut line) {
                kept_bytes += line.len();
                // Output past the limit is discarded.
                if kept_bytes <= WORDS && tell.send(line.trim_end().to_owned()).is_err() {
                    kept_bytes = WORDS + 1;
                }
                line.clear();
            }
        });
    }
    words
}

/// Parses the address from the relay's `relay.listening` log line.
fn parse_listen_address(line: &str) -> Option<SocketAddr> {
    let line = json::parse(line.as_bytes(), WORDS).ok()?;
    if line.get("event")?.as_str()? != "relay.listening" {
        return None;
    }
    line.get("address")?.as_str()?.parse().ok()
}

fn not_ready_error(name: &str, words: &str) -> CliError {
    let stderr_summary = messaging_core::peer_text::one_line(words, 400);
    CliError::new(
        Code::DaemonUnavailable,
        format!("the demo's {name} did not start: {stderr_summary}"),
    )
    .with_remedy("run the demo again; if this repeats, set TMPDIR to another folder.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relay_address_is_parsed_from_its_output() {
        let line = r#"{"ts":1,"level":"info","event":"relay.listening","address":"127.0.0.1:4000","relay":"ws://x"}"#;
        assert_eq!(parse_listen_address(line), Some("127.0.0.1:4000".parse().unwrap()));
        assert_eq!(parse_listen_address(r#"{"event":"relay.start"}"#), None);
        assert_eq!(parse_listen_address("panic"), None);
    }

    #[test]
    fn demo_folder_is_private_has_a_short_path_and_is_removed_on_drop() {
        let household = DemoProcesses::create(false).unwrap();
        let path = household.path().to_owned();
        let mode = messaging_runtime::access::of_path(&path).unwrap().mode;
        assert_eq!(mode & 0o777, 0o700);
        assert!(path.as_os_str().len() + "/alice/run/admin.sock".len() < 100);
        drop(household);
        assert!(!path.exists());
    }
}
