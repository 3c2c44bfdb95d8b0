//! The waiter: blocks until the daemon says that an idle agent should wake, then starts a turn.
//! Spec: §11 "Clients"
//!
//! [`WakeMethod`] lists the wake methods. The turn's prompt hook then shows the news. The daemon applies
//! consent and the wake budget.

pub(crate) mod waiting;

use std::io::Write as _;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use messaging_client::blocking::Blocking;
use messaging_client::{Place, Socket};
use messaging_ipc::call::NewsDismiss;
use messaging_ipc::methods::news::Dismiss;
use messaging_runtime::ancestry::ProcessAncestry;
use messaging_runtime::clock;
use messaging_runtime::files::is_gone;
use messaging_runtime::log::diagnostics::LogFailure as _;
use serde_json::json;

use self::waiting::{WakeReason, wait};
use crate::hook;
use crate::hook::direct;
use crate::hook_state::{HookState, LockedHookState, read_unlocked};
use crate::input::{Harness, HookEvent, HookEventKind};
use crate::note::NUDGE;
use crate::session_file::{self, LoadedSessionFile};
use crate::table::WakeMethod;
use crate::table::codex;
use crate::teams::DaemonLocation;
use crate::turn::WokenTurn;

/// The retry delay while the server or the daemon is unavailable.
pub(crate) const RETRY: Duration = Duration::from_millis(250);
/// How long to wait for a server to start.
const STARTUP: Duration = Duration::from_secs(30);
/// How long to wait for a hook that runs at the same time as this waiter.
const HOOK: Duration = Duration::from_secs(2);
/// The idle time after which Claude Code resets its count of consecutive wakes.
const REST: Duration = Duration::from_secs(3);
/// How long after the end of a turn its answer may reach the transcript and be noticed.
const LATE_ANSWER: Duration = Duration::from_secs(8);
/// How long a one-shot script's harness has to exit after its turn.
const SCRIPT_EXIT: Duration = Duration::from_secs(2);
/// The interval for checking that a turn has begun. Until then, senders are told that no waiter runs.
const TICK: Duration = Duration::from_millis(50);
/// The variable in which an extension names its conversation.
const CONVERSATION: &str = "MESSAGING_CONVERSATION";

/// Waits, and wakes the agent once. Exits silently in a headless run, in a worker, or when the
/// session ends.
#[must_use]
pub fn run(harness: Harness, daemon: Option<&DaemonLocation>) -> ExitCode {
    let Some(way) = harness.row().wake else { return ExitCode::SUCCESS };
    // Only a hook gets an event. A waiter that the model starts from a shell needs none, because that harness has only
    // one conversation per process.
    let event = match way {
        WakeMethod::Rewake | WakeMethod::Plugin => match hook::read_event(harness) {
            Ok(event) => Some(event),
            Err(_) => return ExitCode::SUCCESS,
        },
        _ => None,
    };
    let Some(place) = &daemon.and_then(|daemon| daemon.for_hook(harness, event.as_ref())) else {
        return ExitCode::SUCCESS;
    };
    let wake_result = match way {
        WakeMethod::Queue => codex::waiter::run(place),
        WakeMethod::Extension { is_forked } => serve_extension(harness, is_forked, place),
        WakeMethod::Server { .. } => None,
        _ => wake_host(harness, way, place, event),
    };
    if wake_result.is_some() && way == WakeMethod::Rewake {
        ExitCode::from(2)
    } else {
        ExitCode::SUCCESS
    }
}

/// Wakes the harness that this process descends from.
fn wake_host(
    harness: Harness,
    way: WakeMethod,
    place: &Place,
    event: Option<HookEvent>,
) -> Option<()> {
    let hooks = &harness.row().hooks;
    if (hooks.is_headless)(ProcessAncestry::current()?.parent_program()?)
        || session_file::worker::find_hook_worker(place).is_some()
    {
        return None;
    }

    let conversation = event.as_ref().map(|event| event.conversation.as_str());
    let find_session_file = || {
        let mut session_files = session_file::of_this_host(place);
        match session_files.iter().position(|session_file| {
            conversation.is_some_and(|id| session_file.is_for_conversation(id))
        }) {
            Some(at) => Some(session_files.swap_remove(at)),
            None if !hooks.shares_server && session_files.len() == 1 => session_files.pop(),
            None => None,
        }
    };
    // A session's first hook may run before its server, and Claude Code can restart a server.
    let find_with_retry = || {
        let until = Instant::now() + if hooks.shares_server { Duration::ZERO } else { STARTUP };
        loop {
            match find_session_file() {
                None if Instant::now() < until
                    && has_parent()
                    && !place.home_folder().is_some_and(is_gone) =>
                {
                    std::thread::sleep(RETRY)
                }
                session_file => return session_file,
            }
        }
    };

    if let Some(HookEvent { kind: kind @ HookEventKind::Prompt(_), turn, .. }) = &event
        && !kind.is_line_prompt()
    {
        // Until the prompt's own hook has run, the agent looks idle, and the same mail would wake it again.
        let session_file = find_with_retry()?;
        let until = Instant::now() + HOOK;
        while (turn.is_none() || read_unlocked(&session_file.shown).prompt != *turn)
            && Instant::now() < until
        {
            std::thread::sleep(Duration::from_millis(20));
        }
    }
    if let Some(event @ HookEvent { kind: HookEventKind::Start { .. }, .. }) = &event
        && way == WakeMethod::Rewake
    {
        // The start hook usually runs before the server, and so could not tell the daemon.
        direct::report_conversation(place, &event.conversation, &find_with_retry()?);
    }
    let reason = wait(place, Some(harness), find_with_retry)?;
    if way == WakeMethod::Rewake {
        throttle_wakes(&find_session_file()?);
    }

    match (way, &reason) {
        (WakeMethod::Rewake, _) => writeln!(std::io::stderr(), "{}", reason.prompt()),
        (WakeMethod::Plugin, WakeReason::News(None)) => {
            writeln!(std::io::stdout(), "{}", json!({"nudge": NUDGE}))
        }
        (WakeMethod::Plugin, WakeReason::News(Some(peer))) => {
            writeln!(std::io::stdout(), "{}", json!({"nudge": NUDGE, "guardedPeer": peer}))
        }
        _ => writeln!(std::io::stdout(), "{NUDGE}"),
    }
    .ok()
}

/// Prints a prompt for an extension each time that its agent should wake. Standard error has
/// lines for the window.
fn serve_extension(harness: Harness, is_forked: bool, place: &Place) -> Option<()> {
    let extension = ProcessAncestry::current()?.parent_program()?;
    let host =
        if is_forked { ProcessAncestry::of(extension.pid)?.parent_program()? } else { extension };
    if (harness.row().hooks.is_headless)(host) {
        return None;
    }
    let conversation_id = std::env::var(CONVERSATION).ok();
    let choose_session_file = || {
        let mut session_files = session_file::of_host(place, host);
        // A process that forks its extensions has several conversations.
        if is_forked && let Some(id) = &conversation_id {
            session_files.retain(|session_file| {
                session_file.is_for_conversation(id)
                    || read_unlocked(&session_file.shown).conversation.is_none()
            });
            session_files.sort_by_key(|session_file| {
                (session_file.is_for_conversation(id), session_file.record.server.start)
            });
        }
        session_files.pop()
    };
    // The server may start after the extension, or be restarted.
    let find_with_retry = || {
        let deadline = Instant::now() + STARTUP;
        while extension.is_running() && Instant::now() < deadline {
            match choose_session_file() {
                Some(session_file) => {
                    return Some(session_file)
                        .filter(|session_file| !session_file.record.is_worker);
                }
                None => std::thread::sleep(RETRY),
            }
        }
        None
    };
    if let Some(id) = &conversation_id {
        let own_session_file = find_with_retry()?;
        if !is_forked {
            direct::report_conversation(place, id, &own_session_file);
        } else if session_file::of_host(place, host).len() > 1
            && let Some(name) = direct::session_name(place, &own_session_file)
        {
            let background_note =
                "Each one in the background keeps its own address, and handles its mail.";
            let _ = writeln!(
                std::io::stderr(),
                "Messaging: this conversation is me/{name}. {background_note}"
            );
        }
    }
    wake_repeatedly(place, Some(harness), find_with_retry, |_| {
        writeln!(std::io::stdout(), "{NUDGE}").ok_or_log("wake the agent")
    })
}

/// Sends the harness a prompt from its MCP server each time that the agent should wake.
/// `first` is the id of the conversation, until a hook reports one.
pub(crate) fn serve(
    harness: Harness,
    place: &Place,
    session_file: &LoadedSessionFile,
    first: Option<String>,
) -> Option<()> {
    let start_turn = |session_file: &LoadedSessionFile| {
        let wakes_before = read_unlocked(&session_file.shown).wakes;
        wait_for_late_answer(harness, session_file);
        if read_unlocked(&session_file.shown).wakes != wakes_before {
            // The person's prompt has shown the mail.
            return Some(());
        }

        let news = first
            .as_ref()
            .and_then(|id| direct::begin_turn(harness, place, session_file, id, NUDGE));
        let prompt = format!("{NUDGE}\n\n{}", news.unwrap_or_default());
        (harness.row().hooks.start_turn)(prompt.trim_end())
    };
    wake_repeatedly(place, None, || LoadedSessionFile::read_at(&session_file.shown), start_turn)
}

/// Gives the answer of a turn without a stop hook time to reach the transcript, and then the daemon, because the next turn
/// would discard it.
fn wait_for_late_answer(harness: Harness, session_file: &LoadedSessionFile) {
    let Some(woken_answer) = harness.row().hooks.woken_answer else { return };
    while let Some(WokenTurn { began, idle: Some((transcript, idle_at)) }) =
        read_unlocked(&session_file.shown).turn.woken
        && (Duration::from_millis(clock::wall().distance(idle_at)) < LATE_ANSWER
            || woken_answer(&transcript, began..=idle_at).is_some())
    {
        std::thread::sleep(TICK);
    }
}

/// Blocks until an application has outlived a turn for which `is_over` holds. A one-shot script exits instead.
pub(crate) fn wait_for_editor(session_file: &LoadedSessionFile, is_over: fn(&HookState) -> bool) {
    let has_answered =
        |shown: HookState| shown.prompt.is_some() && !shown.turn.is_running() && is_over(&shown);
    while !has_answered(read_unlocked(&session_file.shown)) {
        std::thread::sleep(SCRIPT_EXIT);
    }
    std::thread::sleep(SCRIPT_EXIT);
}

/// Starts a turn each time that the agent should wake, until its session file is gone.
fn wake_repeatedly(
    place: &Place,
    window: Option<Harness>,
    find: impl Fn() -> Option<LoadedSessionFile>,
    start_turn: impl Fn(&LoadedSessionFile) -> Option<()>,
) -> Option<()> {
    loop {
        wait(place, window, &find)?;
        let session_file = find()?;
        // The hook that ends a turn tells the daemon before it saves its state. Wait for its lock,
        // or that turn would pass for the new one.
        drop(LockedHookState::open_by(&session_file.shown, Instant::now() + HOOK));
        let wakes_before = read_unlocked(&session_file.shown).wakes;
        start_turn(&session_file)?;
        // Until a hook has run in that turn, the same mail would wake the agent again.
        let has_begun = |shown: HookState| shown.wakes != wakes_before || shown.turn.is_running();
        while !has_begun(read_unlocked(&find()?.shown)) {
            std::thread::sleep(TICK);
        }
    }
}

/// Delays every sixth wake until the agent has been idle for a while. Claude Code refuses the ninth
/// wake in a row that closely follows the end of a turn. The daemon's wake budget still ends a
/// loop.
fn throttle_wakes(session_file: &LoadedSessionFile) {
    let modified_at = session_file.shown.metadata().and_then(|file| file.modified());
    let idle_time = modified_at.ok().and_then(|at| at.elapsed().ok());
    if read_unlocked(&session_file.shown).wakes % 6 == 5 {
        std::thread::sleep(REST.saturating_sub(idle_time.unwrap_or_default()));
    }
}

fn has_parent() -> bool {
    ProcessAncestry::current().is_some_and(|family| family.agents_host().is_some())
}

/// Ends a session file's waiter. `waking` means that the waiter will start a turn.
pub(crate) fn stop_waiter(place: &Place, session_file: &LoadedSessionFile, waking: bool) {
    let daemon = Blocking::connect_to_any_version(
        place,
        Socket::Agent,
        Instant::now() + Duration::from_secs(1),
    );
    // Ignore errors: if the daemon does not answer, no waiter is waiting on it.
    let _ = daemon.and_then(|mut daemon| {
        daemon.call::<NewsDismiss>(&Dismiss { key: session_file.record.key.clone(), waking })
    });
}
