//! Handles events that no harness reports, in the process that notices them: a server or a keeper.
//! Spec: §11 "Clients"

use std::time::{Duration, Instant};

use messaging_client::Place;
use messaging_client::blocking::Blocking;
use messaging_core::ids::SessionName;
use messaging_ipc::call::{SessionCleared, SessionRegister, SessionUnregister};
use messaging_ipc::methods::session::Register;
use messaging_ipc::methods::window::AgentWindow;
use messaging_ipc::params::KeyOnly;
use messaging_ipc::scalars::Printable;
use messaging_ipc::shapes::SessionState;
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::log::diagnostics::LogFailure as _;
use serde_json::Value;

use super::stop::{HookNextStep, StopHookWait};
use super::{CALLS, HookHandler, HookOptions, session_state};
use crate::hook_state::{LockedHookState, read_unlocked};
use crate::input::{Harness, HookEvent, HookEventKind};
use crate::session_facts::{SessionFact, SessionFacts};
use crate::session_file::{LoadedSessionFile, conversations};
use crate::teams::conversation_start;
use crate::turn::{AgentTurnState, UnreportedTurnEnd};
use crate::{form, wake};

/// How long the end of a turn waits for the agent's workers.
const STOP_WAIT: Duration = Duration::from_secs(600);

/// Handles an event as a hook that `messaging setup` installed would, and returns its output.
pub fn handle_event(
    harness: Harness,
    place: &Place,
    session_file: &LoadedSessionFile,
    event: HookEvent,
) -> Option<Value> {
    // A keeper leaves the ticket for a file itself, once the person has approved the call.
    let options = HookOptions {
        pointers: true,
        allow_files: true,
        wait_workers: STOP_WAIT,
        ..HookOptions::default()
    };
    let mut output = None;
    let mut print = |document: &Value| output.replace(document.clone()).is_none();
    let hook = HookHandler { harness, place, options: &options, event };
    hook.handle_event(|| Some(session_file.clone()), &mut print, &mut SystemRandom);
    output
}

/// Begins a turn with `prompt`, and returns the text that the model must be sent along with it.
/// `conversation` counts only if no hook has reported one, because the person may have just begun another.
pub fn begin_turn(
    harness: Harness,
    place: &Place,
    session_file: &LoadedSessionFile,
    conversation: &str,
    prompt: &str,
) -> Option<String> {
    let event =
        HookEvent::new(conversation, "UserPromptSubmit", HookEventKind::Prompt(prompt.to_owned()));
    let output = handle_event(
        harness,
        place,
        session_file,
        HookEvent { names_conversation: false, ..event },
    )?;
    Some(output.pointer("/hookSpecificOutput/additionalContext")?.as_str()?.to_owned())
}

/// Reports how the turn `since` has ended, unless the conversation has moved on.
pub(crate) fn end_turn(
    harness: Harness,
    place: &Place,
    session_file: &LoadedSessionFile,
    conversation: &str,
    since: AgentTurnState,
    end: UnreportedTurnEnd,
) {
    let interrupt = HookEvent::new(conversation, "Interrupt", HookEventKind::Interrupt);
    let event = match end {
        UnreportedTurnEnd::Interrupted => interrupt,
        UnreportedTurnEnd::Failed(error) => HookEvent { failure: Some(error), ..interrupt },
        UnreportedTurnEnd::Answered(answer) => HookEvent {
            answer: Some(answer),
            is_late: true,
            ..HookEvent::new(conversation, "Stop", HookEventKind::Stop { going_on: true })
        },
    };
    let hook = HookHandler { harness, place, options: &HookOptions::default(), event };
    let daemon = super::connect(place, Instant::now() + CALLS);
    let wait = StopHookWait { until: Instant::now(), since: Some(since) };
    let print = &mut |_: &Value| false;
    let next_step =
        hook.update_turn_and_show_news(daemon, session_file, &wait, print, &mut SystemRandom);
    if let Some(HookNextStep::Wakes) = next_step {
        wake::stop_waiter(place, session_file, true);
    }
}

/// Frees the session file of a shared server's closed conversation, and notifies the daemon.
pub(crate) fn close_conversation(
    place: &Place,
    daemon: Option<Blocking>,
    session_file: &LoadedSessionFile,
) {
    // A daemon that misses this keeps the session until its server ends.
    let _ = daemon.and_then(|daemon| unregister(daemon, session_file));
    SessionFacts::of(place, &session_file.record).set(SessionFact::HookRan, false);
    conversations::release(session_file);
}

/// Tells the daemon that a window's conversation is gone, with what was approved for it. Returns whether it has heard.
pub(crate) fn report_cleared(daemon: &mut Blocking, session_file: &LoadedSessionFile) -> bool {
    daemon.call::<SessionCleared>(&AgentWindow::new(session_file.record.key.clone())).is_ok()
}

/// Tells the daemon which conversation a new window shows, unless a hook has. A resumed one then gets its approvals back.
pub(crate) fn report_conversation(
    place: &Place,
    conversation: &str,
    session_file: &LoadedSessionFile,
) -> Option<()> {
    let deadline = Instant::now() + CALLS;
    // The lock keeps a hook from beginning a turn meanwhile.
    let locked_state = LockedHookState::open_by(&session_file.shown, deadline)?;
    if locked_state.shown.conversation.is_some() {
        return None;
    }

    let facts = SessionFacts::of(place, &session_file.record);
    facts.set(SessionFact::HookRan, true);
    facts.set(SessionFact::HooksWrapped, form::is_hook_wrapped());

    let registration = Register {
        hooks: Some(true),
        conversation: Printable::parse(conversation).ok(),
        began_in: conversation_start::find(place, conversation),
        ..session_file.record.registration(SessionState::Idle)?
    };
    let mut daemon = super::connect(place, deadline)?;
    facts.set_name(&daemon.call::<SessionRegister>(&registration).ok()?.name);
    Some(())
}

/// Gets a window the address of the conversation that it shows, before any hook has run there.
pub(crate) fn claim_address(
    place: &Place,
    conversation: &str,
    session_file: &LoadedSessionFile,
) -> Option<()> {
    let deadline = Instant::now() + CALLS;
    let locked_state = LockedHookState::open_by(&session_file.shown, deadline)?;
    let state = session_state(locked_state.shown.turn.is_running());
    let mut registration = session_file.record.registration(state)?;
    registration.opens = Some(Printable::parse(conversation).ok()?);
    registration.began_in = conversation_start::find(place, conversation);

    let mut daemon = super::connect(place, deadline)?;
    let name = daemon.call::<SessionRegister>(&registration).ok()?.name;
    SessionFacts::of(place, &session_file.record).set_name(&name);
    Some(())
}

/// Tells the daemon that what looked like a script is an editor, which may then get its folder's address.
pub(crate) fn report_editor(place: &Place, session_file: &LoadedSessionFile) -> Option<()> {
    let mut session_file = LoadedSessionFile::read_at(&session_file.shown)?;
    session_file.set_script(false);
    claim_address(place, &read_unlocked(&session_file.shown).conversation?, &session_file)?;

    // The introduction names the address.
    let mut locked_state = LockedHookState::open_by(&session_file.shown, Instant::now() + CALLS)?;
    locked_state.shown.introduced = false;
    locked_state.save().ok_or_log("save the hook's state")
}

fn unregister(mut daemon: Blocking, session_file: &LoadedSessionFile) -> Option<()> {
    daemon.set_deadline(Instant::now() + CALLS);
    let register_params =
        Register { hooks: Some(false), ..session_file.record.registration(SessionState::Idle)? };
    daemon.call::<SessionRegister>(&register_params.clone()).ok()?;

    // The server's own session stays, for the next conversation.
    if session_file.record.beside.is_some() {
        daemon.call::<SessionUnregister>(&KeyOnly { key: register_params.key }).ok()?;
    }
    Some(())
}

/// Returns the name that the daemon gave a session file's session.
pub(crate) fn session_name(place: &Place, session_file: &LoadedSessionFile) -> Option<SessionName> {
    let mut daemon = super::connect(place, Instant::now() + CALLS)?;
    let register_params = session_file
        .record
        .registration(session_state(read_unlocked(&session_file.shown).turn.is_running()))?;
    Some(daemon.call::<SessionRegister>(&register_params).ok()?.name)
}
