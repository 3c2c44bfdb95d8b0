//! Starts a harness in an empty folder with a temporary home, and reads its events.
//! Spec: §11 "Shares"

use std::io::{BufRead as _, BufReader, Read, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::time::{Duration, Instant};

use messaging_runtime::files::{self, IoResultExt as _};
use messaging_runtime::group::{self, ProcessGroup};
use messaging_runtime::program;
use messaging_worktree::repository;
use serde_json::{Value, json};

use crate::{RunnerSettings, ShareError, environment};

/// Shorter than the caller's five minutes, so that the owner still gets the harness's last words.
const RUN_TIME: Duration = Duration::from_secs(285);

/// How often a silent harness's stop flag is checked.
const STOP_CHECK: Duration = Duration::from_millis(100);

/// The settings, scratch folder and deadline of one question.
pub(crate) struct HarnessLaunch<'a> {
    pub(crate) settings: &'a RunnerSettings,
    pub(crate) instructions: String,
    pub(crate) deadline: Instant,
    pub(crate) is_stopped: Arc<AtomicBool>,
    scratch: PathBuf,
}

impl<'a> HarnessLaunch<'a> {
    pub(crate) fn prepare(
        settings: &'a RunnerSettings,
        scratch: &Path,
        is_stopped: Arc<AtomicBool>,
    ) -> Result<Self, ShareError> {
        if repository::is_agent_writable(&settings.program, &settings.files.repository) {
            let program = settings.program.display();
            return Err(ShareError::Invalid(format!(
                "Cannot run {program}: it links into the repository."
            )));
        }
        Ok(Self {
            settings,
            instructions: crate::prompt::instructions(),
            deadline: Instant::now() + RUN_TIME,
            is_stopped,
            scratch: files::real_folder(scratch)?,
        })
    }

    pub(crate) fn create_folder(&self, name: &str) -> Result<PathBuf, ShareError> {
        let folder = self.scratch.join(name);
        files::create_private_folders(&folder).with_path("create", &folder)?;
        Ok(folder)
    }

    /// Writes a private file, and returns its path.
    pub(crate) fn write(&self, name: &str, text: &str) -> Result<String, ShareError> {
        let file = self.scratch.join(name);
        files::write_new(&file, text.as_bytes()).with_path("write", &file)?;
        Ok(file.to_string_lossy().into_owned())
    }

    /// Returns the harness's command with a temporary home, and without the provider's variables.
    pub(crate) fn command(&self) -> Result<Command, ShareError> {
        let home = self.create_folder("home")?;
        let mut command = self.command_with_owner_home()?;
        command
            .env(environment::HOME, &home)
            .env_remove("XDG_RUNTIME_DIR")
            .env_remove("DBUS_SESSION_BUS_ADDRESS");
        if cfg!(windows) {
            command.env("APPDATA", &home).env("LOCALAPPDATA", &home);
        }
        Ok(command)
    }

    pub(crate) fn command_with_owner_home(&self) -> Result<Command, ShareError> {
        let temporary = self.create_folder("tmp")?;
        let mut command = program::command(self.settings.program.as_os_str());
        command
            .current_dir(self.create_folder("work")?)
            .env_clear()
            .envs(&self.settings.system_variables)
            .envs(["TMPDIR", "TEMP", "TMP", "CLAUDE_CODE_TMPDIR"].map(|name| (name, &temporary)))
            .env("PATH", self.settings.search_path())
            .env("GIT_CEILING_DIRECTORIES", &self.scratch);
        Ok(command)
    }
}

/// A running harness. Dropping it kills the harness and its descendants.
pub(crate) struct HarnessProcess {
    group: ProcessGroup,
    child: Child,
    events: Receiver<Value>,
    deadline: Instant,
    is_stopped: Arc<AtomicBool>,
    /// The latest diagnostics, which explain an early exit.
    last_words: Vec<String>,
}

impl HarnessProcess {
    pub(crate) fn start(
        command: &mut Command,
        prompt: &str,
        deadline: Instant,
        is_stopped: Arc<AtomicBool>,
    ) -> Result<Self, ShareError> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let (group, mut child) =
            ProcessGroup::spawn(command).with_path("run", command.get_program())?;

        let input = child.stdin.take();
        let prompt = prompt.to_owned();
        std::thread::spawn(move || input?.write_all(prompt.as_bytes()).ok());

        let (sender, events) = mpsc::sync_channel(16);
        forward_lines(child.stdout.take(), sender.clone(), |line| serde_json::from_str(line).ok());
        forward_lines(child.stderr.take(), sender, |_| None);
        Ok(Self { group, child, events, deadline, is_stopped, last_words: Vec::new() })
    }

    /// Waits for an event. Other output arrives as `{"type": "log", "message": LINE}`.
    ///
    /// Errors: the harness has exited, the run was stopped, or the deadline has passed.
    pub(crate) fn next_event(&mut self) -> Result<Value, ShareError> {
        let event = self.receive().map_err(|cause| {
            ShareError::Harness(format!("{cause} {}", self.last_words.join(" ")))
        })?;

        let words = event["message"].as_str().or(event["error"].as_str());
        self.last_words.extend(words.filter(|words| !words.is_empty()).map(str::to_owned));
        self.last_words.drain(..self.last_words.len().saturating_sub(5));
        Ok(event)
    }

    fn receive(&self) -> Result<Value, &'static str> {
        while Instant::now() < self.deadline {
            match self.events.recv_timeout(STOP_CHECK) {
                _ if self.is_stopped.load(Ordering::Relaxed) => return Err("it was stopped."),
                Ok(event) => return Ok(event),
                Err(RecvTimeoutError::Disconnected) => return Err("it exited."),
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
        Err("it timed out.")
    }

    /// Gives a harness that has answered the time to finish writing in the owner's home.
    pub(crate) fn finish(mut self) {
        self.deadline = Instant::now() + Duration::from_secs(2);
        while self.next_event().is_ok() {}
    }
}

impl Drop for HarnessProcess {
    fn drop(&mut self) {
        group::end(self.group, Duration::ZERO);
        let _ = self.child.wait();
    }
}

fn forward_lines(
    output: Option<impl Read + Send + 'static>,
    sender: SyncSender<Value>,
    parse: fn(&str) -> Option<Value>,
) {
    std::thread::spawn(move || {
        BufReader::new(output?).split(b'\n').try_for_each(|line| {
            let line = line.ok()?;
            let line = String::from_utf8_lossy(&line);
            sender
                .send(parse(&line).unwrap_or_else(|| json!({"type": "log", "message": line})))
                .ok()
        })
    });
}
