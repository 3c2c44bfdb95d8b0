//! Runs a configured command (to wake, judge or notify) without a shell, with one line of input and a time limit.
//!
//! Spec: §8.6; decision 0023

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use messaging_core::ids::{SessionName, Ulid};
use messaging_daemon_engine::wake::{WakeCommand, WakeEnd};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;
use tokio::time::timeout;

use super::{LIMIT, Places};
use crate::os;

/// Runs the command, with `{"session", "envelopeIds"}` as one line on its standard input. What it prints goes nowhere.
pub(super) async fn run(
    command: &WakeCommand,
    session: &SessionName,
    ids: &[Ulid],
    places: &Places,
) -> WakeEnd {
    let ids: Vec<&str> = ids.iter().map(Ulid::as_str).collect();
    let line = json!({"session": session.as_str(), "envelopeIds": ids}).to_string();
    let limits = Limits { time: LIMIT, output_bytes: 0 };
    call(command, line, limits, places).await.err().unwrap_or(WakeEnd::Done)
}

/// What a command may use.
#[derive(Clone, Copy)]
pub(crate) struct Limits {
    /// After this time its process group is killed.
    pub(crate) time: Duration,
    /// After this much its standard output is closed. With 0, its output is discarded.
    pub(crate) output_bytes: u64,
}

/// Runs a command with one line on its standard input, and returns its output if it exits with 0.
pub(crate) async fn call(
    command: &WakeCommand,
    line: String,
    limits: Limits,
    places: &Places,
) -> Result<Vec<u8>, WakeEnd> {
    let [program, arguments @ ..] = command.argv.as_slice() else {
        return Err(WakeEnd::NotStarted);
    };
    match os::is_safe_program(Path::new(program)) {
        Ok(true) => {}
        Ok(false) => return Err(WakeEnd::UnsafeCommand),
        Err(_) => return Err(WakeEnd::NotStarted),
    }
    let environment = &places.environment;
    let folder = match (&command.folder, &environment.user_home) {
        (Some(folder), _) => Path::new(folder),
        (None, Some(home)) => home,
        (None, None) => Path::new("/"),
    };
    let mut prepared = Command::new(program);
    prepared
        .args(arguments)
        .env_clear()
        .envs(environment.for_commands.iter().map(|(name, value)| (name, value)))
        .env("MESSAGING_HOME", &places.home)
        .current_dir(folder)
        .stdin(Stdio::piped())
        .stdout(if limits.output_bytes == 0 { Stdio::null() } else { Stdio::piped() })
        .stderr(Stdio::null())
        .kill_on_drop(true);
    // With a group of its own, what it started ends with it when its time is over.
    os::lead_a_group(&mut prepared);
    let Ok(mut child) = prepared.spawn() else { return Err(WakeEnd::NotStarted) };
    let group = child.id();
    let (told, input, output) = (line + "\n", child.stdin.take(), child.stdout.take());
    let tell = async {
        if let Some(mut input) = input {
            // A command that reads nothing is told nothing.
            let _ = input.write_all(told.as_bytes()).await;
        }
    };
    let mut printed = Vec::new();
    let listen = async {
        if let Some(output) = output {
            // After an error the output is incomplete, and its reader refuses it.
            let _ = output.take(limits.output_bytes).read_to_end(&mut printed).await;
        }
    };
    let ended = timeout(limits.time, async { tokio::join!(tell, listen, child.wait()).2 }).await;
    match ended {
        Ok(Ok(status)) if status.success() => Ok(printed),
        Ok(Ok(status)) if status.code() == Some(TRY_AGAIN) => Err(WakeEnd::AgainLater),
        Ok(_) => Err(WakeEnd::Failed),
        Err(_) => {
            if let Some(group) = group {
                os::end_group(group);
            }
            let _ = child.wait().await;
            Err(WakeEnd::Killed)
        }
    }
}

/// `EX_TEMPFAIL` of sysexits.h.
const TRY_AGAIN: i32 = 75;
