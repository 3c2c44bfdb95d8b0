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
use messaging_ipc::answer::AnswerText;
use messaging_ipc::exchange::OpenExchange;
use messaging_ipc::shapes::Approved;
use messaging_ipc::window::{FormChoice, LineTiming, WindowDisplay};
use messaging_store::{StoreError, StoreReader};
use serde_json::{Value, json};

use super::exchanges::awaiting_approval;
use crate::agents::exchanges;
use crate::clients::views::message_text;
use crate::engine::DaemonEngine;
use crate::people::notices::verified_name;
use crate::store::inbox::{self, UnseenItemFilter};
use crate::store::request_approvals::RequestApproval;
use crate::store::sessions::{SessionId, SessionRow};
use crate::store::{exposures, held, request_approvals, sessions};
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
    /// The unseen follow-ups that have had their line.
    follow_ups: BTreeSet<Ulid>,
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
    let shows_forms = abilities.forms && accepts_form(engine, cx, session)?;
    if !shows_lines && !shows_forms {
        return Ok(None);
    }

    let requests = refresh_requests(engine, cx, session)?;
    if shows_lines && engine.windows.admit_lines(session.id, &requests, now) {
        return Ok(Some(WindowDisplay::Line));
    }

    let window = engine.windows.state_of(session.id);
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

/// Whether a form may be opened or answered now. It promises a guarded answer, so the guard must be enforced.
pub(crate) fn accepts_form(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    session: &SessionRow,
) -> Result<bool, StoreError> {
    Ok(engine.config.shows_window_forms
        && engine.config.enforces_guard
        && session.state == Activity::Idle
        && !session.tree.is_worker
        && exposures::get(cx.tx, session.id)?.is_none())
}

/// Returns the lines that the window has yet to show: one for each follow-up, and one for each sender of new requests.
///
/// A harness may save them where its model can read, so they have nothing that a sender chose, not even an agent's name.
pub(crate) fn take_lines(
    engine: &mut DaemonEngine,
    cx: &TurnContext<'_, '_>,
    session: &SessionRow,
) -> Result<Vec<String>, StoreError> {
    if !engine.config.shows_window_lines {
        return Ok(Vec::new());
    }
    let mut lines = take_follow_up_lines(engine, cx, session.id)?;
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
        [request] => ("a request".to_owned(), format!(" {}", short_id(&request.id))),
        _ => (format!("{} requests", requests.len()), String::new()),
    };
    if requests.iter().any(|request| request.session != window.name) {
        format!("{subject} for you. Run `messaging answer{id}` in a terminal.")
    } else if requests.iter().any(|request| request.answerable) {
        format!(
            "{subject} for this agent. In a terminal, run `messaging answer{id}`, or `messaging \
             allow{id}` to let the agent answer."
        )
    } else {
        format!("{subject} for this agent. Run `messaging allow{id}` in a terminal.")
    }
}

fn take_follow_up_lines(
    engine: &mut DaemonEngine,
    cx: &TurnContext<'_, '_>,
    session: SessionId,
) -> Result<Vec<String>, StoreError> {
    let window = engine.windows.state_of(session);
    let announced = std::mem::take(&mut window.follow_ups);

    let mut lines = Vec::new();
    for item in inbox::unseen(cx.tx, session, UnseenItemFilter::All, "[]", UNSEEN_ITEMS)? {
        let is_follow_up = |approval: &RequestApproval| {
            approval.request != item.id && item.state.approved == Some(Approved::Answer)
        };
        let Some(allowed) = request_approvals::of_item(cx.tx, &item)?.filter(is_follow_up) else {
            continue;
        };
        window.follow_ups.insert(item.id);
        if !announced.contains(&item.id) {
            lines.push(format!(
                "Messaging: {} sent a follow-up ({} more allowed). To end the conversation, run \
                 `messaging deny {}`.",
                verified_name(&engine.realm, &item.from_person),
                allowed.follow_ups,
                short_id(&allowed.request),
            ));
        }
    }
    Ok(lines)
}

/// Returns the end of an id, which commands accept for it.
fn short_id(id: &Ulid) -> &str {
    let text = id.as_str();
    &text[text.len() - SHORT_ID_CHARS..]
}

/// How long "later" lasts, and the span of both budgets.
pub(crate) const PAUSE_MS: u64 = 600_000;
/// How many lines, and how many forms without a yes, one person can cause in a window within that span.
const PER_SENDER: usize = 3;
const CHECK_MS: u64 = 60_000;
/// How many unseen items are searched for follow-ups. A hook fetches no more.
const UNSEEN_ITEMS: u64 = 100;
const ANSWER_LINES: usize = 10;
const ANSWER_CHARS: usize = 300;
const SHORT_ID_CHARS: usize = 6;
