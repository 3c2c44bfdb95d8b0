//! Decides when an agent's window shows its person a line or a form about a request.
//! Spec: §11 "Requests in the window"
//!
//! The state is in memory, so after a restart each waiting request is shown once more.

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::consent::ConsentClass;
use messaging_core::ids::{PersonId, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::presence::Activity;
use messaging_core::time::Mono;
use messaging_core::window::Windows;
use messaging_ipc::methods::answer::AnswerText;
use messaging_ipc::methods::exchange::OpenExchange;
use messaging_ipc::methods::window::{FormChoice, LineTiming, WindowDisplay};
use messaging_store::{StoreError, StoreReader};
use serde_json::{Value, json};

use super::exchanges::awaiting_approval;
use crate::access::folders::FolderMembership;
use crate::agents::exchanges;
use crate::clients::views::message_text;
use crate::engine::DaemonEngine;
use crate::people::notices::verified_name;
use crate::store::held_sends::HeldSend;
use crate::store::sessions::{SessionId, SessionRow};
use crate::store::{held, held_sends, inbox, sessions, team_folders};
use crate::turn::ctx::TurnContext;
use crate::turn::input::ConnId;

/// What each window has shown, and the limits on that. They are apart from the wake budget.
#[derive(Debug)]
pub(crate) struct AgentWindows {
    by_session: BTreeMap<SessionId, AgentWindowState>,
    line_budget: Windows<(SessionId, PersonId)>,
    /// The lines of the open batch.
    uncharged_lines: BTreeSet<(SessionId, PersonId)>,
    pub(crate) form_budget: Windows<(SessionId, PersonId)>,
}

/// What one window has shown.
#[derive(Debug, Default)]
pub(crate) struct AgentWindowState {
    /// The requests that wait for the person.
    pub(crate) requests: BTreeMap<Ulid, RequestInWindow>,
    /// The agent's held messages that have had their line.
    held_messages: BTreeSet<Ulid>,
    /// Whether a waiter was told to bring up a form that has not been opened yet.
    pub(crate) is_form_due: bool,
    pub(crate) form: Option<OpenForm>,
    /// Until then, only a new request brings up a form.
    pub(crate) forms_paused_until: Option<Mono>,
    /// When the person last typed a prompt there.
    used_at: Option<Mono>,
    /// The lines about what the agent has answered.
    answer_lines: Vec<String>,
    /// A request whose form the person answered after it had stopped waiting, until a line has said so.
    late_answer: Option<(Ulid, LineProgress)>,
    /// Whether a line has said that the conversation belongs to another team.
    is_elsewhere: bool,
}

/// How far a window has shown one request.
#[derive(Debug, Default)]
pub(crate) struct RequestInWindow {
    line: LineProgress,
    pub(crate) last_form_at: Option<Mono>,
    pub(crate) needs_terminal: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum LineProgress {
    #[default]
    New,
    /// The sender's budget has paid for the line. No waiter is told twice, so a failing hook causes no loop.
    Due,
    Shown,
}

/// A form that a window shows.
#[derive(Clone, Debug)]
pub(crate) struct OpenForm {
    pub(crate) request: Ulid,
    pub(crate) server: ConnId,
    pub(crate) token: Ulid,
    pub(crate) expires_at: Mono,
    /// The answer that the window's hook saw the person give.
    pub(crate) confirmed: Option<(FormChoice, Option<AnswerText>)>,
    pub(crate) draft: FormDraft,
}

/// How far the draft of a form's answer has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FormDraft {
    NotChosen,
    /// The person has chosen it, and the window's server runs it.
    Running,
    /// It is held under this id, and the form shows it.
    Shown(Ulid),
}

/// What a waiter can make its window show.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WindowAbilities {
    pub(crate) lines: Option<LineTiming>,
    pub(crate) forms: bool,
}

impl Default for AgentWindows {
    fn default() -> Self {
        Self {
            by_session: BTreeMap::new(),
            uncharged_lines: BTreeSet::new(),
            line_budget: Windows::new(PER_SENDER, PAUSE_MS),
            form_budget: Windows::new(PER_SENDER, PAUSE_MS),
        }
    }
}

impl AgentWindows {
    pub(crate) fn state_of(&mut self, session: SessionId) -> &mut AgentWindowState {
        self.by_session.entry(session).or_default()
    }

    pub(crate) fn is_tracking(&self, session: SessionId) -> bool {
        self.by_session.contains_key(&session)
    }

    /// Brings up a line that says that an answer in the form came too late. Claude Code's own notice fades within seconds.
    pub(crate) fn on_late_answer(&mut self, session: SessionId, request: Ulid) {
        let window = self.state_of(session);
        window.late_answer = Some((request, LineProgress::New));
        window.forms_paused_until = None;
    }

    pub(crate) fn on_prompt(&mut self, session: SessionId, now: Mono) {
        self.by_session.entry(session).and_modify(|window| window.used_at = Some(now));
    }

    /// Returns the window that the person used last, or else the newest.
    pub(crate) fn last_used(&self) -> Option<SessionId> {
        self.by_session.iter().max_by_key(|(_, window)| window.used_at).map(|(session, _)| *session)
    }

    pub(crate) fn remove_session(&mut self, session: SessionId) {
        self.by_session.remove(&session);
    }

    pub(crate) fn on_committed(&mut self, now: Mono) {
        for key in std::mem::take(&mut self.uncharged_lines) {
            // Cannot fail: the line was admitted without a wait.
            let _ = self.line_budget.take(key, now);
        }
    }

    /// Announces the due lines and forms again, because their waiter may never have been told.
    pub(crate) fn store_failed(&mut self) {
        self.uncharged_lines.clear();
        for window in self.by_session.values_mut() {
            window.requests.retain(|_, request| request.line != LineProgress::Due);
            window.forms_paused_until.take_if(|_| window.is_form_due);
        }
    }

    /// Gives a sender their budgets back, because the person has welcomed a request of theirs.
    pub(crate) fn reset_budgets(&mut self, session: SessionId, sender: PersonId) {
        let key = (session, sender);
        self.line_budget.reset(&key);
        self.form_budget.reset(&key);
    }

    /// Returns when to look again, because a budget or a pause may have ended.
    pub(crate) fn next_check(&self, session: SessionId, now: Mono) -> Option<Mono> {
        (!self.by_session.get(&session)?.requests.is_empty()).then(|| now.plus(CHECK_MS))
    }

    /// Makes the lines of new requests due, within each sender's budget. Returns whether there were any.
    fn admit_lines(&mut self, session: SessionId, requests: &[OpenExchange], now: Mono) -> bool {
        let window = self.by_session.entry(session).or_default();
        let mut senders = BTreeSet::new();
        for request in requests {
            let sender = &request.peer.person;
            let progress = &mut window.requests.entry(request.id).or_default().line;
            if *progress == LineProgress::New
                && (senders.contains(sender)
                    || self.line_budget.wait(&(session, sender.clone()), now) == 0)
            {
                *progress = LineProgress::Due;
                senders.insert(sender);
                self.uncharged_lines.insert((session, sender.clone()));
            }
        }

        !senders.is_empty()
    }
}

/// Lists the requests that wait for the person, and updates the window's record of them.
pub(crate) fn refresh_requests(
    engine: &mut DaemonEngine,
    cx: &TurnContext<'_, '_>,
    session: &SessionRow,
) -> Result<Vec<OpenExchange>, StoreError> {
    let mut requests = awaiting_approval(engine, cx, session)?;
    if engine.windows.last_used() == Some(session.id) {
        for question in exchanges::received(engine, cx)? {
            if question.answerable
                && sessions::by_name(cx.tx, &question.session)?
                    .is_some_and(|asked| asked.id != session.id && lacks_window(&asked))
            {
                requests.push(question);
            }
        }
    }

    requests.retain(|request| request.draft.is_none());
    let window = engine.windows.state_of(session.id);

    let mut earlier = std::mem::take(&mut window.requests);
    for request in &requests {
        let known = earlier.remove(&request.id);
        if known.is_none() {
            window.forms_paused_until = None;
        }
        window.requests.insert(request.id, known.unwrap_or_default());
    }
    Ok(requests)
}

/// Whether a session's questions appear in the window that the person used last.
pub(crate) fn lacks_window(session: &SessionRow) -> bool {
    session.is_cli() || session.kept_at.is_some()
}

/// Has a window show the start of what its agent has answered to another person's request.
pub(crate) fn show_answer(
    engine: &mut DaemonEngine,
    view: &StoreReader<'_>,
    request: &Ulid,
    parts: Value,
) -> Result<(), StoreError> {
    if let Some(item) = inbox::by_id(view, request)?
        && item.consent != Some(ConsentClass::Own)
        && !engine.is_this_device(&item.from_device)
        && let Some(window) = engine.windows.by_session.get_mut(&item.session)
        && window.answer_lines.len() < ANSWER_LINES
    {
        let asker = verified_name(&engine.realm, &item.from_person);
        let text = PeerText::new(message_text(&json!({"parts": parts}))).one_line(ANSWER_CHARS);
        window.answer_lines.push(format!("Messaging: your agent answered {asker}: {text}"));
    }
    Ok(())
}

/// Returns what a waiter should make its window show now. The line comes first, so it stays if the form fails.
pub(crate) fn take_due_display(
    engine: &mut DaemonEngine,
    cx: &TurnContext<'_, '_>,
    session: &SessionRow,
    abilities: WindowAbilities,
) -> Result<Option<WindowDisplay>, StoreError> {
    let now = cx.mono();
    let shows_lines = engine.config.shows_window_lines
        && abilities
            .lines
            .is_some_and(|timing| timing == LineTiming::Always || session.state == Activity::Idle);
    let shows_forms = abilities.forms && accepts_form(engine, session);
    if !shows_lines && !shows_forms {
        return Ok(None);
    }

    let requests = refresh_requests(engine, cx, session)?;
    if shows_lines && engine.windows.admit_lines(session.id, &requests, now) {
        return Ok(Some(WindowDisplay::Line));
    }

    let window = engine.windows.state_of(session.id);
    let is_new = |held: &HeldSend| !window.held_messages.contains(&held.id);
    if shows_lines && held_for_line(cx.tx, session)?.iter().any(is_new) {
        return Ok(Some(WindowDisplay::Line));
    }
    if shows_lines && let Some((_, line @ LineProgress::New)) = &mut window.late_answer {
        *line = LineProgress::Due;
        return Ok(Some(WindowDisplay::Line));
    }

    window.form.take_if(|form| form.expires_at <= now || engine.ipc.tier(form.server).is_none());
    let is_due = shows_forms
        && window.form.is_none()
        && window.forms_paused_until.is_none_or(|until| until <= now)
        && window.requests.values().any(|request| !request.needs_terminal);
    if is_due {
        window.is_form_due = true;
        window.forms_paused_until = Some(now.plus(PAUSE_MS));
    }
    Ok(is_due.then_some(WindowDisplay::Form))
}

/// Whether a form may be opened now.
pub(crate) fn accepts_form(engine: &DaemonEngine, session: &SessionRow) -> bool {
    engine.config.shows_window_forms && session.state == Activity::Idle && !session.tree.is_worker
}

/// Returns the lines that the window has yet to show: one for its agent's held messages, and one for each sender of new requests.
///
/// A harness may save them where its model can read, so they have nothing that a sender chose, not even an agent's name.
pub(crate) fn take_lines(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: &SessionRow,
) -> Result<Vec<String>, StoreError> {
    if !engine.config.shows_window_lines {
        return Ok(Vec::new());
    }
    let mut lines =
        Vec::from_iter(take_held_line(engine.windows.state_of(session.id), cx.tx, session)?);
    lines.extend(take_folder_line(engine, cx, session)?);
    let requests = refresh_requests(engine, cx, session)?;
    engine.windows.admit_lines(session.id, &requests, cx.mono());

    let window = engine.windows.state_of(session.id);
    lines.append(&mut window.answer_lines);
    if let Some((request, _)) = window.late_answer.take() {
        let cause = explain_late_answer(cx.tx, &request)?;
        lines.push(format!("Messaging: your answer in the form changed nothing, because {cause}."));
    }

    let mut by_sender = BTreeMap::<_, Vec<_>>::new();
    for request in &requests {
        let progress = &mut window.requests.entry(request.id).or_default().line;
        if *progress == LineProgress::Due {
            *progress = LineProgress::Shown;
            by_sender.entry(&request.peer.person).or_default().push(request);
        }
    }

    for (person, requests) in by_sender {
        let sender = verified_name(&engine.realm, person);
        lines.push(format!("Messaging: {sender} has {}", describe_requests(&requests, session)));
    }
    Ok(lines)
}

/// Returns the line about a folder that is not in the team. Advice on adding it comes once for each folder.
fn take_folder_line(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: &SessionRow,
) -> Result<Option<String>, StoreError> {
    let membership = engine.rules(cx).membership_of(session)?;
    let is_elsewhere = membership == FolderMembership::Elsewhere;
    let was_elsewhere =
        std::mem::replace(&mut engine.windows.state_of(session.id).is_elsewhere, is_elsewhere);
    if is_elsewhere && !was_elsewhere {
        let team = engine.teams.table.name.as_ref();
        let team = team.map_or("your team".to_owned(), |name| format!("the team {name}"));
        return Ok(Some(format!(
            "Messaging: this conversation began in a folder outside {team}, so it exchanges nothing with your colleagues there. To reach that folder's team, restart the agent in it."
        )));
    }

    let FolderMembership::Undecided { project, is_named_after_folder: true } = membership else {
        return Ok(None);
    };
    let is_due = engine.rules(cx).has_colleagues()
        && !engine.teams.contains_user_home(&project)
        && team_folders::mark_advised(cx.tx, &project)?;
    Ok(is_due.then(|| {
        let folder = PeerText::new(project.display().to_string()).one_line(ANSWER_CHARS);
        format!("Messaging: your colleagues cannot see or reach this agent. To let them, run `messaging teams assign` in {folder}.")
    }))
}

/// Says what became of a request while its form stayed open.
pub(crate) fn explain_late_answer(
    view: &StoreReader<'_>,
    request: &Ulid,
) -> Result<&'static str, StoreError> {
    Ok(match inbox::by_id(view, request)? {
        Some(item) if item.state.is_declined => "you have denied the request",
        Some(item) if inbox::was_answered(view, &item)? => "the request has been answered",
        Some(item) if item.state.approved.is_some() => {
            "you allowed it elsewhere; `messaging deny` takes that back"
        }
        None if held::by_id(view, request)?.is_none() => {
            "the request was denied or withdrawn, or has expired"
        }
        _ => "the request no longer waits in this window",
    })
}

fn describe_requests(requests: &[&OpenExchange], window: &SessionRow) -> String {
    let (subject, id) = match requests {
        [request] if !request.answerable && request.task_id.is_some() => {
            ("a task".to_owned(), format!(" {}", short_id(&request.id)))
        }
        [request] if request.is_reply => {
            ("a reply".to_owned(), format!(" {}", short_id(&request.id)))
        }
        [request] => ("a request".to_owned(), format!(" {}", short_id(&request.id))),
        _ => (format!("{} requests", requests.len()), String::new()),
    };
    let whom = if requests.iter().any(|request| request.session != window.name) {
        "you"
    } else {
        "this agent"
    };
    let command = if requests.iter().all(|request| request.answerable && !request.is_reply) {
        "answer"
    } else {
        "allow"
    };
    format!("{subject} for {whom}. Run `messaging {command}{id}` in a terminal.")
}

/// Lists the agent's held messages, but none during a turn of Claude Code, whose model is about to open a dialog for them.
fn held_for_line(
    view: &StoreReader<'_>,
    session: &SessionRow,
) -> Result<Vec<HeldSend>, StoreError> {
    if session.agent.as_str() == FORM_HARNESS && session.state != Activity::Idle {
        return Ok(Vec::new());
    }
    let mut held = held_sends::waiting(view)?;
    held.retain(|held| held.session == session.id && !held.is_draft());
    Ok(held)
}

/// Returns a line about the agent's messages that have begun to wait for the person.
fn take_held_line(
    window: &mut AgentWindowState,
    view: &StoreReader<'_>,
    session: &SessionRow,
) -> Result<Option<String>, StoreError> {
    let held = held_for_line(view, session)?;
    let announced =
        std::mem::replace(&mut window.held_messages, held.iter().map(|held| held.id).collect());

    Ok(match &held[..] {
        _ if announced.is_superset(&window.held_messages) => None,
        [only] => Some(format!(
            "Messaging: a message to {} waits for you. Run `messaging allow {}` in a terminal.",
            only.summary.recipient,
            short_id(&only.id)
        )),
        _ => Some(format!(
            "Messaging: {} of this agent's messages wait for you. Run `messaging allow` in a terminal.",
            held.len()
        )),
    })
}

/// Returns the end of an id, which commands accept for it.
fn short_id(id: &Ulid) -> &str {
    let text = id.as_str();
    &text[text.len() - SHORT_ID_CHARS..]
}

/// The only client kind with a form and a dialog.
pub(crate) const FORM_HARNESS: &str = "claude-code";
/// How long "later" lasts, and the span of both budgets.
pub(crate) const PAUSE_MS: u64 = 600_000;
/// How many lines, and how many forms without a yes, one person can cause in a window within that span.
const PER_SENDER: usize = 3;
const CHECK_MS: u64 = 60_000;
const ANSWER_LINES: usize = 10;
const ANSWER_CHARS: usize = 300;
const SHORT_ID_CHARS: usize = 6;
