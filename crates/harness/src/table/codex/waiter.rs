//! Starts a turn in a Codex window: through the shared server, or else with `codex queue`.
//! Spec: §11 "Clients"
//!
//! Before the first prompt, and after the person presses Esc, only the shared server can start a
//! turn.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use messaging_client::blocking::Blocking;
use messaging_client::{Place, Socket};
use messaging_runtime::ancestry::ProcessIdentity;
use messaging_runtime::log::diagnostics::LogFailure as _;
use messaging_runtime::program;

use super::app_server::{CodexAppServerClient, CodexThread};
use super::inspect::count_windows;
use crate::hook::direct;
use crate::hook_state::read_unlocked;
use crate::session_file::LoadedSessionFile;
use crate::table::Harness;
use crate::wake::waiting::{self, WakeReason};
use crate::{session_file, wake};

/// The environment variable that tells a waiter where its session file is. The waiter
/// outlives the hook, so it cannot find the session file through its ancestor processes.
const SESSION_FILE_VARIABLE: &str = "MESSAGING_WAITER_SEAT";
/// How long the turn that has just ended may take to wind down.
const WIND_DOWN: Duration = Duration::from_secs(3);

/// How long Codex takes to end a conversation that no window shows, with some to spare.
const UNLOAD: Duration = Duration::from_secs(65);

/// Spawns a waiter at the end of a turn: a background process that starts the next turn when mail
/// arrives. If a waiter would be unable to start a turn, dismisses the previous waiter instead.
pub(crate) fn start(command: &[String], place: &Place, session_file: &LoadedSessionFile) {
    if read_unlocked(&session_file.shown).turn.is_interrupted()
        && connect_shared_server(session_file).is_none()
    {
        return wake::stop_waiter(place, session_file, false);
    }
    let Some((executable, (name, args))) =
        std::env::current_exe().ok_or_log("find this program").zip(command.split_first())
    else {
        return;
    };
    let mut waiter = program::named(&executable, name);
    program::in_background(&mut waiter).args(args).env(SESSION_FILE_VARIABLE, &session_file.shown);
    waiter.envs(place.home_folder().map(|home| ("MESSAGING_HOME", home)));
    // Codex waits for a hook's streams to close.
    waiter.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    // Without a waiter, senders are told that their mail will not wake the agent.
    waiter.spawn().ok_or_log("start the waiter");
}

/// The entry point of the process that [`start`] spawns.
pub(crate) fn run(place: &Place) -> Option<()> {
    wait(place, &PathBuf::from(std::env::var_os(SESSION_FILE_VARIABLE)?))
}

/// Waits for mail, and starts a turn. Gives up if the session file switches to another conversation.
pub(crate) fn wait(place: &Place, path: &Path) -> Option<()> {
    let conversation = read_unlocked(path).conversation;
    let load_session_file = || {
        let session_file = LoadedSessionFile::read_at(path)?;
        (conversation.is_none() || read_unlocked(path).conversation == conversation)
            .then_some(session_file)
    };
    let session_file = load_session_file()?;
    let had_window = open_windows(&session_file) > 0;
    let mut has_ended_follow_ups = false;
    loop {
        let reason = waiting::wait(place, Some(Harness::Codex), load_session_file)?;
        let deadline = Instant::now() + UNLOAD;
        while Instant::now() < deadline && may_have_left(place, &load_session_file()?) {
            std::thread::sleep(Duration::from_secs(1));
        }

        // Skip the turn if the window was closed. For a minute after closing, Codex would still run the
        // turn, unattended.
        load_session_file()?;
        if had_window && open_windows(&session_file) == 0 {
            return None;
        }

        if reason == WakeReason::Line {
            // The hook that shows the line starts the next waiter. Two would each start a turn for the same mail.
            if start_turn(&session_file, reason.prompt()).is_some() {
                return Some(());
            }
        } else if !has_ended_follow_ups && shows_new_thread(&session_file) {
            // No hook has reported `/new` or `/resume` yet. A follow-up must not wake that conversation, so ask again.
            let daemon =
                Blocking::connect_to_any_version(place, Socket::Agent, Instant::now() + WIND_DOWN);
            let _ = daemon.map(|mut daemon| direct::report_cleared(&mut daemon, &session_file));
            has_ended_follow_ups = true;
        } else {
            return start_turn(&session_file, reason.prompt());
        }
    }
}

fn shows_new_thread(session_file: &LoadedSessionFile) -> bool {
    let Some(known) = read_unlocked(&session_file.shown).conversation else { return false };
    shown_conversation(session_file).is_some_and(|shown| shown != known)
}

/// Whether a window may have gone on to another conversation, and only the end of the old one can tell.
fn may_have_left(place: &Place, session_file: &LoadedSessionFile) -> bool {
    let mut load_times = super::inspect::load_times();
    let known = read_unlocked(&session_file.shown).conversation;
    let Some(own_time) = known.and_then(|id| load_times.get(&id).copied()) else { return false };
    load_times.retain(|id, at| {
        *at > own_time
            && at.elapsed().is_ok_and(|age| age < UNLOAD)
            && session_file::of_conversations(place, std::slice::from_ref(id)).is_empty()
    });
    if load_times.is_empty() {
        return false;
    }

    let threads = connect_shared_server(session_file)
        .and_then(|mut server| server.list_threads(session_file.record.cwd.as_ref()?));
    let windows = open_windows(session_file);
    threads.is_none_or(|threads| windows > 1 && threads.len() > windows)
}

/// Returns the conversation of the shared server that could take a turn for this session file.
pub(crate) fn shown_conversation(session_file: &LoadedSessionFile) -> Option<String> {
    Some(thread_in_window(&mut connect_shared_server(session_file)?, session_file)?.id)
}

fn open_windows(session_file: &LoadedSessionFile) -> usize {
    session_file
        .host()
        .zip(session_file.record.cwd.as_ref())
        .map_or(0, |(host, cwd)| count_windows(host, cwd))
}

/// Connects to the shared server, unless the session file's window runs without it.
fn connect_shared_server(session_file: &LoadedSessionFile) -> Option<CodexAppServerClient> {
    session_file
        .host()
        .filter(|host| !host.reads_terminal())
        .and_then(|_| CodexAppServerClient::connect())
}

/// Finds the conversation that the session file's window shows. The only window shows the one that was opened last.
fn thread_in_window(
    server: &mut CodexAppServerClient,
    session_file: &LoadedSessionFile,
) -> Option<CodexThread> {
    let mut threads = server.list_threads(session_file.record.cwd.as_ref()?)?;
    let load_times = super::inspect::load_times();
    // A conversation without a prompt may have no lock file yet.
    threads.sort_by_key(|thread| load_times.get(&thread.id).map(std::cmp::Reverse));

    let known = read_unlocked(&session_file.shown).conversation;
    let may_be_other = known.is_none() || open_windows(session_file) == 1;
    let siblings = session_file.siblings();
    threads.into_iter().find(|thread| {
        known.as_ref() == Some(&thread.id)
            || (may_be_other && !siblings.iter().any(|other| other.is_for_conversation(&thread.id)))
    })
}

fn start_turn(session_file: &LoadedSessionFile, prompt: &str) -> Option<()> {
    let start_via_server = || {
        let mut server = connect_shared_server(session_file)?;
        let id = thread_in_window(&mut server, session_file)?.id;
        // A prompt for a running turn would join that turn.
        let deadline = Instant::now() + WIND_DOWN;
        while !server.read_thread(&id)?.is_idle() {
            (Instant::now() < deadline).then(|| std::thread::sleep(Duration::from_millis(20)))?;
        }
        server.start_turn(&id, prompt)
    };
    start_via_server().or_else(|| {
        let hook_state = read_unlocked(&session_file.shown);
        if hook_state.turn.is_interrupted() {
            return None;
        }
        run_codex_queue(session_file.host()?, &hook_state.conversation?, prompt)
    })
}

fn run_codex_queue(host: ProcessIdentity, thread: &str, prompt: &str) -> Option<()> {
    let host_executable =
        host.program().filter(|file| file.is_file() && file.ends_with(program::file_name("codex")));
    let mut queue_command =
        program::command(host_executable.unwrap_or_else(|| "codex".into()).as_os_str());
    // Do not inherit stdin and stdout: when this runs in the MCP server, they carry its protocol.
    queue_command.stdin(Stdio::null()).stdout(Stdio::null());
    queue_command.args(["queue", "--thread", thread, "--message", prompt]);

    let status = queue_command.status().ok_or_log("run `codex queue`")?;
    if !status.success() {
        tracing::debug!(event = "step.failed", step = "run `codex queue`", cause = %status);
    }
    Some(())
}
