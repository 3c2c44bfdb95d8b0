//! Waits on the daemon for a reason to send a prompt, and meanwhile shows what needs none.
//! Spec: §11 "Clients", "Requests in the window"

use std::io::Write as _;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use messaging_client::blocking::Blocking;
use messaging_client::{ClientError, Place, Socket};
use messaging_core::ids::PersonId;
use messaging_ipc::call::NewsWait;
use messaging_ipc::methods::news::{WaitForNews, Waited};
use messaging_ipc::methods::window::{LineTiming, WindowDisplay};
use messaging_runtime::log::diagnostics::LogFailure as _;

use super::{HOOK, RETRY};
use crate::form;
use crate::hook::direct;
use crate::hook_state::{LockedHookState, read_unlocked, take_wake};
use crate::note::NUDGE;
use crate::session_facts::{SessionFact, SessionFacts};
use crate::session_file::LoadedSessionFile;
use crate::table::{Harness, WakeMethod};
use crate::teams::news::OtherTeams;
use crate::window_line::{self, ProgramStamp};

/// Why a waiter sends a prompt.
#[derive(PartialEq, Eq)]
pub(crate) enum WakeReason {
    /// The agent has news. With a person, it is for a separate turn for that guarded sender.
    News(Option<PersonId>),
    /// The window has a line to show.
    Line,
}

impl WakeReason {
    pub(crate) const fn prompt(&self) -> &'static str {
        match self {
            Self::News(_) => NUDGE,
            Self::Line => crate::note::WINDOW_PROMPT,
        }
    }
}

/// Blocks until the session needs a prompt, surviving daemon restarts and upgrades. `window` is the harness, unless the caller can
/// only start turns. Returns `None` when `find` no longer finds a session file, or a newer waiter took over.
pub(crate) fn wait(
    place: &Place,
    window: Option<Harness>,
    find: impl Fn() -> Option<LoadedSessionFile>,
) -> Option<WakeReason> {
    let program = ProgramStamp::of_this_process();
    loop {
        let session_file = find()?;
        if take_wake(&session_file.shown) {
            return Some(WakeReason::News(None));
        }

        let facts = SessionFacts::of(place, &session_file.record);
        let line_timing = || {
            let harness = window?;
            let timing = harness.line_timing()?;
            if facts.has(SessionFact::LineStartedTurn) {
                return None;
            }
            (timing == LineTiming::Always
                || program.as_ref()?.has_prompt_hook(harness, &session_file))
            .then_some(timing)
        };
        let lines = line_timing();
        facts.set(SessionFact::WaiterShowsLines, lines.is_some());
        match wait_once(place, window, lines, &session_file).unwrap_or(Waited::Gone) {
            Waited::Replaced { show: Some(WindowDisplay::Form) } => {
                _ = session_file.host().and_then(|host| form::trigger(place, host))
            }
            Waited::Replaced { show: Some(WindowDisplay::Line) } => {
                if lines == Some(LineTiming::Always) {
                    print_lines(place, &session_file);
                // The settings may have changed during the wait. Then the next turn's hook shows the line.
                } else if line_timing().is_some() {
                    return Some(WakeReason::Line);
                }
            }
            Waited::Wake { peer } => {
                // A follow-up's line comes with its wake.
                if lines == Some(LineTiming::Always) && peer.is_none() {
                    print_lines(place, &session_file);
                }
                return Some(WakeReason::News(peer));
            }
            Waited::Replaced { show: None } => {
                return take_wake(&session_file.shown).then_some(WakeReason::News(None));
            }
            Waited::Gone => std::thread::sleep(RETRY),
        }
    }
}

/// Waits for the daemon, and for news in another team, of which that daemon knows nothing.
fn wait_once(
    place: &Place,
    window: Option<Harness>,
    lines: Option<LineTiming>,
    session_file: &LoadedSessionFile,
) -> Result<Waited, ClientError> {
    let Some(others) = lines.and_then(|_| OtherTeams::of(place)) else {
        return call_daemon(place, window, lines, session_file);
    };
    let (sender, answer) = mpsc::channel();
    let own_place = place.clone();
    let own_file = session_file.clone();
    std::thread::spawn(move || sender.send(call_daemon(&own_place, window, lines, &own_file)));
    loop {
        match answer.recv_timeout(OTHER_TEAMS) {
            Ok(waited) => return waited,
            Err(RecvTimeoutError::Disconnected) => return Ok(Waited::Gone),
            Err(RecvTimeoutError::Timeout) if lines == Some(LineTiming::Always) => {
                write_lines(others.take_lines(session_file, None));
            }
            Err(RecvTimeoutError::Timeout) => {
                if !read_unlocked(&session_file.shown).turn.is_running()
                    && others.queue_lines(session_file, None)
                {
                    return Ok(Waited::Replaced { show: Some(WindowDisplay::Line) });
                }
            }
        }
    }
}

fn call_daemon(
    place: &Place,
    window: Option<Harness>,
    lines: Option<LineTiming>,
    session_file: &LoadedSessionFile,
) -> Result<Waited, ClientError> {
    let mut daemon = Blocking::connect_to_any_version(place, Socket::Agent, Instant::now() + CALL)?;
    if daemon.hello().is_older() {
        // Until it restarts, this version's hooks could show a woken agent nothing.
        return Ok(Waited::Gone);
    }
    // The daemon was down when the conversation was cleared.
    if read_unlocked(&session_file.shown).was_cleared
        && direct::report_cleared(&mut daemon, session_file)
        && let Some(mut locked_state) =
            LockedHookState::open_by(&session_file.shown, Instant::now() + HOOK)
    {
        locked_state.shown.was_cleared = false;
        locked_state.save().ok_or_log("save the hook's state");
    }

    let peer_turns = window.is_some_and(|harness| harness.row().wake == Some(WakeMethod::Plugin));
    let key = session_file.record.key.clone();
    let forms = window.is_some_and(Harness::has_form);
    daemon.call::<NewsWait>(&WaitForNews { key, peer_turns, lines, forms })
}

/// Writes the window's lines on standard error, which our plugin or extension shows.
fn print_lines(place: &Place, session_file: &LoadedSessionFile) {
    let mut daemon = Blocking::connect_to_any_version(place, Socket::Agent, Instant::now() + HOOK);
    write_lines(window_line::take(daemon.as_mut().ok(), place, session_file, None));
}

fn write_lines(lines: Vec<String>) {
    for line in lines {
        let _ = writeln!(std::io::stderr(), "{line}");
    }
}

/// How often a waiter looks for news in the other teams.
const OTHER_TEAMS: Duration = Duration::from_secs(3);
/// How long one `news.wait` call lasts before it is made again.
const CALL: Duration = Duration::from_secs(24 * 60 * 60);
