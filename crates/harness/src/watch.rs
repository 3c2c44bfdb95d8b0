//! Notices, in the MCP server, what no hook reports: Esc, a failed turn, a skipped stop, and a Codex window that opens or closes.
//! Spec: §11 "Clients"

use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime};

use messaging_client::Place;
use messaging_runtime::ancestry::ProcessIdentity;

use crate::hook::direct;
use crate::hook_state::{HookState, read_unlocked};
use crate::session_file::{LoadedSessionFile, SessionFile};
use crate::table::codex;
use crate::table::{EmbeddedHarnessSupport, Harness, WakeMethod, WokenAnswerReader};
use crate::turn::{AgentTurnState, UnreportedTurnEnd, WokenTurn};
use crate::wake::wait_for_editor;

/// The polling interval.
const TICK: Duration = Duration::from_millis(400);
/// The polling interval while no turn is running.
const IDLE_TICK: Duration = Duration::from_secs(3);
/// Until it has seen a window, a server reads the process table on each of the first `EAGER_TICKS`
/// ticks, and then once every `EAGER_TICKS`.
const EAGER_TICKS: u32 = 25;

/// Watches a server's agent in a thread, if its harness needs that.
///
/// With `wake`, mail starts a turn in a Codex window that has had no prompt, and in a harness
/// with [`WakeMethod::Server`] or inside an editor. `is_open` is called
/// when the last window closes and when one opens again, because Codex keeps the server running for
/// minutes without a window.
pub fn start(
    place: &Place,
    session_file: &SessionFile,
    wake: bool,
    is_open: impl Fn(bool) + Send + 'static,
) {
    let session_file = session_file.to_loaded();
    let place = place.clone();
    if session_file.record.is_worker {
        return;
    }
    let Some(harness) = Harness::parse(session_file.record.agent.as_str()) else { return };
    if let Some(WakeMethod::Server { inbox, conversation }) = harness.row().wake
        && wake
        && std::env::var_os(inbox).is_some()
    {
        let home_location = place.clone();
        let session_file = session_file.clone();
        std::thread::spawn(move || {
            crate::wake::serve(
                harness,
                &home_location,
                &session_file,
                std::env::var(conversation).ok(),
            )
        });
    }
    if let Some(embedding) = harness.row().hooks.embedding {
        watch_application(harness, embedding, &place, &session_file, wake);
    }
    if let Some(silent_end) = harness.row().hooks.silent_end {
        let place = place.clone();
        let session_file = session_file.clone();
        std::thread::spawn(move || {
            watch_unreported_turn_ends(harness, &place, &session_file, wake, silent_end)
        });
    }
    if wake && let Some(woken_answer) = harness.row().hooks.woken_answer {
        let place = place.clone();
        let session_file = session_file.clone();
        std::thread::spawn(move || {
            watch_skipped_stops(harness, &place, &session_file, woken_answer)
        });
    }
    if harness.row().wake == Some(WakeMethod::Queue)
        && session_file.host().is_some_and(|host| host.has_argument(&["app-server"]))
    {
        std::thread::spawn(move || watch_windows(harness, &place, &session_file, wake, is_open));
    }
}

/// Treats an application that drives the harness as a window, once it has turned out to be an editor.
fn watch_application(
    harness: Harness,
    embedding: EmbeddedHarnessSupport,
    place: &Place,
    session_file: &LoadedSessionFile,
    wake: bool,
) {
    let Some(host) = session_file.host().filter(|host| (embedding.is_embedded)(*host)) else {
        return;
    };
    if session_file.record.is_script {
        let place = place.clone();
        let session_file = session_file.clone();
        std::thread::spawn(move || {
            // A one-shot script stays for as long as its background commands run.
            wait_for_editor(&session_file, |shown| shown.background.is_empty());
            direct::report_editor(&place, &session_file)
        });
    }
    // The server wakes it, because a waiting hook would delay a script's exit.
    if wake && (embedding.has_inbox)(host) {
        let place = place.clone();
        let session_file = session_file.clone();
        std::thread::spawn(move || {
            // An earlier wake could replace a one-shot script's result.
            wait_for_editor(&session_file, |_| true);
            crate::wake::serve(harness, &place, &session_file, None)
        });
    }
}

fn watch_unreported_turn_ends(
    harness: Harness,
    place: &Place,
    own: &LoadedSessionFile,
    wake: bool,
    silent_end: fn(&LoadedSessionFile, &AgentTurnState) -> Option<UnreportedTurnEnd>,
) -> ! {
    loop {
        let mut is_running = false;
        let shares_server = harness.row().hooks.shares_server;
        for session_file in if shares_server { own.siblings() } else { vec![own.clone()] } {
            let HookState { conversation, turn, .. } = read_unlocked(&session_file.shown);
            if !turn.is_running() {
                continue;
            }
            let Some(conversation) = conversation else { continue };
            is_running = true;
            let Some(turn_end) = silent_end(&session_file, &turn) else { continue };

            let needs_waiter = wake
                && harness.row().wake == Some(WakeMethod::Queue)
                && turn.transcript().is_some_and(|(path, _)| !codex::inspect::is_headless(path));
            direct::end_turn(harness, place, &session_file, &conversation, turn, turn_end);
            // Otherwise the stop hook starts this waiter.
            if needs_waiter {
                let home_location = place.clone();
                std::thread::spawn(move || {
                    codex::waiter::wait(&home_location, &session_file.shown)
                });
            }
        }
        std::thread::sleep(if is_running { TICK } else { IDLE_TICK });
    }
}

/// Ends a woken turn whose stop hook the harness has skipped. The hook that reports the idle harness cannot do that, because
/// the answer may reach the transcript seconds later.
fn watch_skipped_stops(
    harness: Harness,
    place: &Place,
    session_file: &LoadedSessionFile,
    woken_answer: WokenAnswerReader,
) -> ! {
    let mut last_read = None;
    let mut answer = None;
    let mut is_woken = false;
    loop {
        std::thread::sleep(if is_woken { TICK } else { IDLE_TICK });
        let HookState { conversation, turn, .. } = read_unlocked(&session_file.shown);
        is_woken = turn.woken.is_some();
        let (Some(conversation), Some(WokenTurn { began, idle: Some((transcript, idle_at)) })) =
            (conversation, turn.woken.clone())
        else {
            continue;
        };
        // A turn that Esc has ended stays in this state, so only a change is worth a read.
        let version = Some((idle_at, transcript.metadata().ok().map(|file| file.len())));
        if version != last_read {
            answer = woken_answer(&transcript, began..=idle_at);
            last_read = version;
        }
        if let Some(end) = answer.clone().map(UnreportedTurnEnd::Answered) {
            direct::end_turn(harness, place, session_file, &conversation, turn, end);
        }
    }
}

fn watch_windows(
    harness: Harness,
    place: &Place,
    session_file: &LoadedSessionFile,
    wake: bool,
    is_open: impl Fn(bool),
) {
    let Some(cwd) = &session_file.record.cwd else { return };
    let mut windows: Vec<ProcessIdentity> = Vec::new();
    // `None` until a window is seen. An editor's conversations never have one.
    let mut has_window = None;
    // A closed window's conversation stays loaded for a minute, and the next window is seen before
    // it has loaded its own.
    let mut closed_at = SystemTime::UNIX_EPOCH;
    // This waiter wakes only once. If no hook runs in that turn, a second wake would show the model
    // nothing new.
    let mut waiter: Option<JoinHandle<Option<()>>> = None;
    for tick in 0.. {
        let is_due = has_window.is_some() || tick < EAGER_TICKS || tick % EAGER_TICKS == 0;
        if is_due && !windows.iter().any(ProcessIdentity::is_running) {
            windows = harness.window_processes(cwd);
        }
        if !windows.is_empty() && has_window.replace(true) == Some(false) {
            is_open(true);
        }
        if windows.is_empty() && has_window == Some(true) {
            closed_at = SystemTime::now();
            if close_conversations(place, session_file) {
                has_window = Some(false);
                is_open(false);
            }
        }
        if has_window != Some(true) || read_unlocked(&session_file.shown).conversation.is_some() {
            waiter.take_if(|waiter| waiter.is_finished());
        } else if wake
            && waiter.is_none()
            && let Some(conversation) = codex::waiter::shown_conversation(session_file)
            && !codex::inspect::was_loaded_before(&conversation, closed_at)
        {
            direct::claim_address(place, &conversation, session_file);
            let home_location = place.clone();
            let path = session_file.shown.clone();
            waiter = Some(std::thread::spawn(move || codex::waiter::wait(&home_location, &path)));
        }
        // A window that closes ends the wait at once.
        match windows.first() {
            Some(window) if tick >= EAGER_TICKS => {
                messaging_runtime::process::wait_for_exit(window.pid, IDLE_TICK)
            }
            _ => std::thread::sleep(TICK),
        }
    }
}

/// Closes the server's conversations. Returns false while one of them is still busy.
fn close_conversations(place: &Place, session_file: &LoadedSessionFile) -> bool {
    let session_files = session_file.siblings();
    if session_files.iter().any(|session_file| read_unlocked(&session_file.shown).turn.is_running())
    {
        return false;
    }
    for session_file in &session_files {
        direct::close_conversation(
            place,
            crate::hook::connect(place, Instant::now() + Duration::from_secs(1)),
            session_file,
        );
    }
    true
}
