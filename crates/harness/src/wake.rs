//! The waiter: blocks until the daemon says that an idle agent should wake, then starts a turn.
//! Spec: §11 "Clients"
//!
//! [`Wake`] lists the ways. The turn's prompt hook then shows the news. The daemon applies consent and the wake budget.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::{ExitCode, Stdio};
use std::time::{Duration, Instant};

use messaging_client::blocking::Blocking;
use messaging_client::{ClientError, Place, Socket};
use messaging_core::ids::PersonId;
use messaging_ipc::call::NewsWait;
use messaging_ipc::params::news::WaitForNews;
use messaging_ipc::results::news::Waited;
use messaging_runtime::family::Family;
use messaging_runtime::program;
use serde_json::json;

use crate::input::{Event, Harness};
use crate::note::NUDGE;
use crate::seat::{self, Found};
use crate::shown::look;
use crate::table::Wake;
use crate::{codex, hook};

/// The variable that tells Codex's waiter its seat: it outlives the hook, and so has no ancestors.
const SEAT: &str = "MESSAGING_WAITER_SEAT";
/// The pause before the next try, while the server or the daemon is not there.
pub(crate) const RETRY: Duration = Duration::from_millis(250);
/// How long a server that is starting is waited for.
const STARTUP: Duration = Duration::from_secs(30);
/// How long one `news.wait` call lasts before it is made again.
const CALL: Duration = Duration::from_secs(24 * 60 * 60);

/// Waits, and wakes the agent once. Ends silently in a headless run or a worker, and with the session.
#[must_use]
pub fn run(harness: Harness, place: Option<&Place>) -> ExitCode {
    let Some((place, way)) = place.zip(harness.row().wake) else { return ExitCode::SUCCESS };
    let woken = match way {
        Wake::Queue => wake_codex(place),
        _ => wake_host(harness, way, place),
    };
    if woken.is_some() && way == Wake::Rewake { ExitCode::from(2) } else { ExitCode::SUCCESS }
}

/// Wakes the harness that this process descends from.
fn wake_host(harness: Harness, way: Wake, place: &Place) -> Option<()> {
    let hooks = &harness.row().hooks;
    // A shell gives its commands no event, and that harness's process has one conversation.
    let event = match way {
        Wake::Background => None,
        _ => Some(hook::read_event(harness)?),
    };
    if (hooks.is_headless)(Family::mine()?.parent_program()?)
        || seat::worker::of_hook(place).is_some()
    {
        return None;
    }
    let conversation = event.as_ref().map(|event| event.conversation.as_str());
    let find = || {
        let mut seats = seat::around(place);
        match seats.iter().position(|seat| conversation.is_some_and(|id| seat.is_of(id))) {
            Some(at) => Some(seats.swap_remove(at)),
            None => seats.pop().filter(|_| seats.is_empty() && !hooks.shares_server),
        }
    };
    // A session's first hook may run before its server, and Claude Code can restart a server.
    let patient = || {
        let until = Instant::now() + if hooks.shares_server { Duration::ZERO } else { STARTUP };
        loop {
            match find() {
                None if Instant::now() < until && has_parent() => std::thread::sleep(RETRY),
                seat => return seat,
            }
        }
    };
    let peer = wait(place, way == Wake::Plugin, patient)?;
    match (way, peer) {
        (Wake::Rewake, _) => writeln!(std::io::stderr(), "{NUDGE}"),
        (Wake::Plugin, None) => writeln!(std::io::stdout(), "{}", json!({"nudge": NUDGE})),
        (Wake::Plugin, Some(peer)) => {
            writeln!(std::io::stdout(), "{}", json!({"nudge": NUDGE, "guardedPeer": peer}))
        }
        _ => writeln!(std::io::stdout(), "{NUDGE}"),
    }
    .ok()
}

fn has_parent() -> bool {
    Family::mine().is_some_and(|family| family.agents_host().is_some())
}

/// Starts a detached waiter for a Codex conversation whose turn has ended.
pub(crate) fn start_for_codex(command: &[String], seat: &Found, event: &Event) {
    let (Ok(executable), Some((name, args))) = (std::env::current_exe(), command.split_first())
    else {
        return;
    };
    if seat.record.is_worker || event.transcript.as_deref().is_some_and(codex::is_headless) {
        return;
    }
    let mut waiter = program::named(&executable, name);
    program::in_background(&mut waiter).args(args).env(SEAT, &seat.shown);
    // Codex waits for a hook's streams to close.
    waiter.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    // Without a waiter, senders are told that the agent is not woken.
    let _ = waiter.spawn();
}

fn wake_codex(place: &Place) -> Option<()> {
    let path = PathBuf::from(std::env::var_os(SEAT)?);
    let (seat, thread) = (Found::at(&path)?, look(&path).conversation?);
    let host = seat.host()?;
    let has_window = || seat.record.cwd.as_ref().is_some_and(|cwd| codex::windows(host, cwd) > 0);
    let had_window = has_window();
    let find = || Found::at(&path).filter(|seat| seat.is_of(&thread));
    wait(place, false, find)?;
    // Codex would run the turn with nobody watching, for a minute after its window was closed.
    if find().is_none() || (had_window && !has_window()) {
        return None;
    }
    let own =
        host.program().filter(|file| file.is_file() && file.ends_with(program::file_name("codex")));
    let mut queue = program::command(own.unwrap_or_else(|| "codex".into()).as_os_str());
    queue.args(["queue", "--thread", &thread, "--message", NUDGE]).status().ok().map(drop)
}

/// Blocks until the session should wake, through restarts of the daemon, and returns the person
/// of a peer turn. `None` when `find` finds no seat any more, or a newer waiter took over.
fn wait(
    place: &Place,
    peer_turns: bool,
    find: impl Fn() -> Option<Found>,
) -> Option<Option<PersonId>> {
    loop {
        let call = WaitForNews { key: find()?.record.key, peer_turns };
        let daemon = Blocking::connect(place, Socket::Agent, Instant::now() + CALL);
        match daemon.and_then(|mut daemon| daemon.call::<NewsWait>(&call)) {
            Ok(Waited::Wake { peer }) => return Some(peer),
            // After an upgrade, the next turn starts a waiter of the daemon's version.
            Ok(Waited::Replaced) | Err(ClientError::Mismatch(_)) => return None,
            Ok(Waited::Gone) | Err(_) => std::thread::sleep(RETRY),
        }
    }
}

/// Quotes a word for a POSIX shell, if it needs quotes.
#[must_use]
pub fn quoted(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-+@:,=".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_is_quoted_for_a_shell_when_it_must_be() {
        assert_eq!(quoted("/usr/bin/messaging"), "/usr/bin/messaging");
        assert_eq!(quoted("/my tools/it's"), r"'/my tools/it'\''s'");
        assert_eq!(quoted(""), "''");
    }
}
