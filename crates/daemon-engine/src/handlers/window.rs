//! `window.lines` and `form.*`.
//! Spec: §11 "Requests in the window"
//!
//! A project's hook can answer a form unseen, or change the person's answer. So an answer counts only if the
//! window's server and its hook, which runs only for the person's own answer, report the same one.

use messaging_core::code::Code;
use messaging_core::consent::ConsentClass;
use messaging_core::json;
use messaging_core::payload::MessagePayload;
use messaging_core::peer_text::PeerText;
use messaging_core::random;
use messaging_ipc::exchange::OpenExchange;
use messaging_ipc::latest::{HoldCause, HoldReasons, RequestView};
use messaging_ipc::params::consent::{self, Answer, GetRequest};
use messaging_ipc::results::Done;
use messaging_ipc::window::{
    AgentWindow, AnswerForm, AnsweredForm, FORM_SECONDS, FormChoice, LONG_FORM_SECONDS, OpenedForm,
    RequestForm, WindowLines,
};
use messaging_store::{StoreError, StoreReader};

use super::activity::find_agent_by_key;
use super::{HandlerResponse, HandlerResult, IpcCallContext, not_found, request};
use crate::agents::exchanges;
use crate::agents::guard::as_request;
use crate::agents::windows::{self, OpenForm, PAUSE_MS};
use crate::engine::DaemonEngine;
use crate::people::consent::views;
use crate::people::notices::verified_name;
use crate::store::held::HeldRequestRow;
use crate::store::sessions::SessionRow;
use crate::store::{held, inbox};
use crate::turn::ctx::{CallError, CallResult, TurnContext, split_refusal};

/// Returns each line once. Any caller that knows the session's key is authorized.
pub(super) fn take_lines(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: AgentWindow,
) -> HandlerResult<WindowLines> {
    let session = find_agent_by_key(engine, cx.tx, &params.key)?;
    let mut result = WindowLines::default();
    result.lines = windows::take_lines(engine, cx, &session)?;
    Ok(HandlerResponse::Now(result))
}

/// Gives the window's own server the request that has waited longest for a form, if one is due.
pub(super) fn open_form(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: AgentWindow,
) -> HandlerResult<OpenedForm> {
    let session = find_agent_by_key(engine, cx.tx, &params.key)?;
    let is_server = session.agent.as_str() == FORM_HARNESS
        && engine.ipc.session(call.conn(), &session.key_hash) == Some(session.id)
        && engine.ipc.process_ancestry(call.conn()).is_started_by_window;
    if !is_server {
        return Err(forbidden(
            "only the server that a Claude Code window has started can open a form",
        ));
    }

    let seconds = if params.keeps_form_open { LONG_FORM_SECONDS } else { FORM_SECONDS };
    let mut result = OpenedForm::default();
    if std::mem::take(&mut engine.windows.state_of(session.id).is_form_due) {
        if windows::accepts_form(engine, cx, &session)? {
            result.form = open_next_form(engine, cx, call, &session, seconds)?;
        } else {
            // A turn has begun meanwhile, so ask when it ends.
            engine.windows.state_of(session.id).forms_paused_until = None;
        }
    }
    Ok(HandlerResponse::Now(result))
}

fn open_next_form(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    session: &SessionRow,
    seconds: u32,
) -> Result<Option<RequestForm>, StoreError> {
    let now = cx.mono();
    let mut requests = windows::refresh_requests(engine, cx, session)?;
    let shown = &engine.windows.state_of(session.id).requests;
    requests.retain(|request| !shown[&request.id].needs_terminal);
    requests.sort_by_key(|request| shown[&request.id].last_form_at);

    for request in requests {
        let sender = &request.peer.person;
        let Some(text) = text_for_form(engine, cx, call, &request, session)? else {
            engine
                .windows
                .state_of(session.id)
                .requests
                .entry(request.id)
                .or_default()
                .needs_terminal = true;
            continue;
        };
        if engine.windows.form_budget.take((session.id, sender.clone()), now).is_err() {
            continue;
        }

        let token = random::ulid(cx.wall(), cx.rng);
        let expires_at = now.plus(u64::from(seconds) * 1_000);
        let window = engine.windows.state_of(session.id);
        window.requests.entry(request.id).or_default().last_form_at = Some(now);
        window.forms_paused_until = Some(now.plus(u64::from(FORM_SECONDS) * 1_000 + PAUSE_MS));
        window.form = Some(OpenForm {
            request: request.id,
            server: call.conn(),
            token,
            expires_at,
            confirmed: None,
        });

        let sender = verified_name(&engine.realm, sender);
        let mut form = RequestForm::new(token, sender, text, request.offers_follow_ups);
        form.request = Some(request.id);
        form.answerable = request.answerable;
        form.for_person = request.session != session.name;
        return Ok(Some(form));
    }
    Ok(None)
}

/// Returns a request's whole text, if it has no attachment and no warning. One for the window's agent must also be guarded.
fn text_for_form(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    request: &OpenExchange,
    window: &SessionRow,
) -> Result<Option<PeerText>, StoreError> {
    let id = request.id;
    let view = match (held::by_id(cx.tx, &id)?, inbox::by_id(cx.tx, &id)?) {
        _ if request.task_id.is_some() && !request.answerable => None,
        (Some(row), None) if has_only_text(cx.tx, &row)? => {
            views::held_request(&engine.rules(cx), row)
        }
        (None, Some(item)) if item.attachments == 0 => as_request(cx.tx, item)?,
        _ => None,
    };
    let Some(RequestView::Message(message) | RequestView::Task(message)) = view else {
        return Ok(None);
    };

    let mut warnings = message.reasons();
    warnings
        .cause
        .take_if(|cause| matches!(cause, HoldCause::LostRight | HoldCause::OtherConversation));
    let is_plain = warnings == HoldReasons::default()
        && message.flags.is_empty()
        && message.chain.as_ref().is_none_or(|chain| chain.depth < 2 && chain.scope.is_none())
        && message.person == request.peer.person
        && (request.session != window.name
            || engine.rules(cx).class_of(&message.person)? == ConsentClass::Guarded);
    Ok(match split_refusal(request::get(engine, cx, call, GetRequest { id }))? {
        Ok(HandlerResponse::Now(found))
            if is_plain && found.text.as_untrusted().len() <= FORM_BYTES =>
        {
            Some(found.released.text)
        }
        _ => None,
    })
}

fn has_only_text(view: &StoreReader<'_>, row: &HeldRequestRow) -> Result<bool, StoreError> {
    let payload = held::contents(view, row)?
        .and_then(|(_, payload)| json::decode::<MessagePayload>(&payload).ok());
    Ok(payload
        .is_some_and(|payload| crate::clients::views::count_attachments(&payload.message) == 0))
}

/// Records the answer that a hook of the form's window saw. A second report changes nothing.
pub(super) fn confirm_form(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: AnswerForm,
) -> HandlerResult<Done> {
    let session = find_agent_by_key(engine, cx.tx, &params.key)?;
    let form = engine.windows.state_of(session.id).form.as_mut();
    let form = form.filter(|form| form.token == params.token).ok_or_else(|| not_found(NOT_OPEN))?;

    let server = engine.ipc.process_ancestry(form.server);
    let hook = engine.ipc.process_ancestry(call.conn());
    let is_windows_child = server.host.is_some_and(|host| hook.ancestors.first() == Some(&host));
    if !is_windows_child || hook.process == server.process {
        return Err(forbidden(
            "only a hook that the form's window has started can confirm an answer",
        ));
    }

    form.confirmed.get_or_insert((params.choice, params.text));
    Ok(HandlerResponse::Now(Done::OK))
}

/// Closes the form's page, and applies the answer if the hook has confirmed it.
pub(super) fn answer_form(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: AnswerForm,
) -> HandlerResult<AnsweredForm> {
    let AnswerForm { key, token, choice, text, .. } = params;
    let now = cx.mono();
    let session = find_agent_by_key(engine, cx.tx, &key)?;
    let is_accepted = windows::accepts_form(engine, cx, &session)?;
    // A written answer needs no agent, so it also counts for a question that has moved to another window.
    let waiting = if choice == FormChoice::Write {
        exchanges::received(engine, cx)?.into_iter().filter(|request| request.answerable).collect()
    } else {
        windows::refresh_requests(engine, cx, &session)?
    };

    let window = engine.windows.state_of(session.id);
    let form = window
        .form
        .take_if(|form| form.token == token && form.server == call.conn() && now < form.expires_at);
    let form = form.ok_or_else(|| not_found(NOT_OPEN))?;
    // A request that arrived while the form was open has ended the pause, and still gets its form.
    window.forms_paused_until = window.forms_paused_until.map(|_| now.plus(PAUSE_MS));
    cx.mark_session_changed(session.id);

    let mut result = AnsweredForm::default();
    match (choice, &text, waiting.into_iter().find(|request| request.id == form.request)) {
        (FormChoice::Later, ..) => {}
        (FormChoice::Unfit, ..) => {
            window.requests.entry(form.request).or_default().needs_terminal = true;
            window.forms_paused_until = None;
        }
        _ if form.confirmed != Some((choice, text.clone())) => {
            return Err(forbidden("our hook did not see you give it"));
        }
        (.., None) => {
            engine.windows.on_late_answer(session.id, form.request);
            return Err(not_found(windows::explain_late_answer(cx.tx, &form.request)?));
        }
        // No agent takes part, so a turn that has begun does not matter.
        (FormChoice::Write, Some(text), _) => {
            window.forms_paused_until = None;
            call.refuse_secrets(cx)?;
            super::answer::send_answer(engine, cx, &form.request, text)?;
            if let Some(item) = inbox::by_id(cx.tx, &form.request)? {
                engine.windows.reset_budgets(session.id, item.from_person);
            }
        }
        _ if !is_accepted => {
            window.forms_paused_until = None;
            return Err(forbidden(
                "the agent began a turn meanwhile, so you are asked again when it ends",
            ));
        }
        (FormChoice::Next | FormChoice::Write, ..) => {
            let token = random::ulid(cx.wall(), cx.rng);
            window.form = Some(OpenForm { token, confirmed: None, ..form });
            result.token = Some(token);
        }
        (.., Some(request)) => {
            window.forms_paused_until = None;
            apply_choice(engine, cx, call, &session, request, choice)?;
        }
    }
    Ok(HandlerResponse::Now(result))
}

fn apply_choice(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    session: &SessionRow,
    request: OpenExchange,
    choice: FormChoice,
) -> CallResult<()> {
    let id = request.id;
    if text_for_form(engine, cx, call, &request, session)?.is_none() {
        return Err(forbidden("the request now needs a terminal"));
    }

    let is_yes = matches!(choice, FormChoice::Once | FormChoice::FollowUps);
    if is_yes && request.session != session.name {
        return Err(forbidden("the request is not for this agent"));
    }
    let answer = if is_yes { Answer::Once } else { Answer::Decline };
    let mut params = messaging_ipc::latest::AnswerRequest::from(consent::AnswerRequest {
        id,
        answer,
        all: false,
    });
    params.follow_ups = (answer == Answer::Once).then_some(choice == FormChoice::FollowUps);
    if let HandlerResponse::Now(answered) = request::answer(engine, cx, call, params)?
        && let Some(code) = answered.undelivered.get(&id)
    {
        return Err(CallError::refused(*code, "the request can no longer be delivered"));
    }

    if is_yes {
        engine.windows.reset_budgets(session.id, request.peer.person);
    }
    Ok(())
}

fn forbidden(words: &'static str) -> CallError {
    CallError::refused(Code::Forbidden, words)
}

/// The only client kind whose form tells a person's answer from a program's.
const FORM_HARNESS: &str = "claude-code";
/// More text than this fits no form.
const FORM_BYTES: usize = 8_192;
const NOT_OPEN: &str = "the form is no longer open";
