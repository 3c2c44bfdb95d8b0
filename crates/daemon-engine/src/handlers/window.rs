//! `window.lines` and `form.*`.
//! Spec: §11 "Requests in the window"
//!
//! A project's hook can answer a form unseen, or change the person's answer. So an answer counts only if the
//! window's server and its hook, which runs only for the person's own answer, report the same one.

use messaging_core::code::Code;
use messaging_core::json;
use messaging_core::payload::MessagePayload;
use messaging_core::random;
use messaging_ipc::methods::consent::{self, Answer, GetRequest, RequestText};
use messaging_ipc::methods::exchange::OpenExchange;
use messaging_ipc::methods::held::DraftBasis;
use messaging_ipc::methods::window::{
    AgentWindow, AnswerForm, AnsweredForm, FORM_SECONDS, FormChoice, LONG_FORM_SECONDS, OpenedForm,
    RequestForm, WindowLines,
};
use messaging_ipc::shapes::{Done, HoldCause, HoldReasons, RequestView};
use messaging_store::{StoreError, StoreReader};

use super::activity::find_agent_by_key;
use super::{HandlerResponse, HandlerResult, IpcCallContext, answer, not_found, request};
use crate::agents::exchanges;
use crate::agents::held_messages;
use crate::agents::windows::{self, FormDraft, OpenForm, PAUSE_MS};
use crate::clients::authorship;
use crate::engine::DaemonEngine;
use crate::people::consent::views;
use crate::people::notices::verified_name;
use crate::store::held::HeldRequestRow;
use crate::store::sessions::SessionRow;
use crate::store::{conversations, held, held_sends, inbox};
use crate::turn::ctx::{CallError, CallResult, TurnContext, split_refusal};

/// Returns each line once. Any caller that knows the session's key is authorized.
pub(super) fn take_lines(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: AgentWindow,
) -> HandlerResult<WindowLines> {
    let session = find_agent_by_key(engine, cx.tx, &params.key)?;
    let result = WindowLines { lines: windows::take_lines(engine, cx, &session)? };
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
    let is_server = session.agent.as_str() == windows::FORM_HARNESS
        && authorship::is_windows_server(&engine.ipc, cx.tx, call.conn(), &session)?;
    if !is_server {
        return Err(forbidden(
            "only the server that a Claude Code window has started can open a form",
        ));
    }

    let seconds = if params.keeps_form_open { LONG_FORM_SECONDS } else { FORM_SECONDS };
    let mut result = OpenedForm::default();
    if std::mem::take(&mut engine.windows.state_of(session.id).is_form_due) {
        if windows::accepts_form(engine, &session) {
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
        let Some(content) = text_for_form(engine, cx, call, &request)? else {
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
            draft: FormDraft::NotChosen,
        });

        let owner = engine.own_device().map(|own| verified_name(&engine.realm, &own.person));
        return Ok(Some(RequestForm {
            token,
            request: request.id,
            sender: match &engine.teams.table.name {
                Some(team) => format!("{} in {team}", verified_name(&engine.realm, sender)),
                None => verified_name(&engine.realm, sender),
            },
            owner: owner.unwrap_or_default(),
            text: content.text,
            earlier: content.earlier,
            conversation: conversations::reported(cx.tx, session.id)?,
            answerable: request.answerable,
            for_person: request.session != session.name,
            is_reply: request.is_reply && request.session == session.name,
        }));
    }
    Ok(None)
}

/// Returns a request's whole text, if it has no attachment and no warning.
fn text_for_form(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    request: &OpenExchange,
) -> Result<Option<RequestText>, StoreError> {
    let id = request.id;
    let view = match (held::by_id(cx.tx, &id)?, inbox::by_id(cx.tx, &id)?) {
        _ if !request.answerable && !request.is_reply => None,
        (Some(row), None) if has_only_text(cx.tx, &row)? => {
            views::held_request(&engine.rules(cx), row)
        }
        (None, Some(item)) if item.attachments == 0 => views::delivered_request(item),
        _ => None,
    };
    let Some(RequestView::Message(message) | RequestView::Task(message)) = view else {
        return Ok(None);
    };

    let mut warnings = message.hold;
    warnings
        .cause
        .take_if(|cause| matches!(cause, HoldCause::LostRight | HoldCause::OtherConversation));
    let is_plain = *warnings == HoldReasons::default()
        && message.flags.is_empty()
        && message.chain.as_ref().is_none_or(|chain| chain.depth < 2 && chain.scope.is_none())
        && message.person == request.peer.person;
    Ok(match split_refusal(request::get(engine, cx, call, GetRequest { id }))? {
        Ok(HandlerResponse::Now(found))
            if is_plain && found.text.as_untrusted().len() <= FORM_BYTES =>
        {
            Some(found)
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
    // No choice but `Show` needs the agent, so the others also count for a question that has moved to another window.
    let waiting = exchanges::received(engine, cx)?;

    let window = engine.windows.state_of(session.id);
    let form = window
        .form
        .take_if(|form| form.token == token && form.server == call.conn() && now < form.expires_at);
    let mut form = form.ok_or_else(|| not_found(NOT_OPEN))?;
    // A request that arrived while the form was open has ended the pause, and still gets its form.
    window.forms_paused_until = window.forms_paused_until.map(|_| now.plus(PAUSE_MS));
    cx.mark_session_changed(session.id);

    let closed = Ok(HandlerResponse::Now(AnsweredForm::default()));
    // The server reports a draft by itself, after the person has chosen to have one.
    let is_draft = choice == FormChoice::Draft && form.draft == FormDraft::Running;
    match choice {
        FormChoice::Later => return closed,
        FormChoice::Unfit => {
            window.requests.entry(form.request).or_default().needs_terminal = true;
            window.forms_paused_until = None;
            return closed;
        }
        _ if !is_draft && form.confirmed != Some((choice, text.clone())) => {
            return Err(forbidden("our hook did not see you give it"));
        }
        _ => {}
    }
    let is_open = |request: &OpenExchange| {
        request.id == form.request && !request.allowed && (request.answerable || request.is_reply)
    };
    let Some(request) = waiting.into_iter().find(is_open) else {
        engine.windows.on_late_answer(session.id, form.request);
        return Err(not_found(windows::explain_late_answer(cx.tx, &form.request)?));
    };

    call.refuse_secrets(cx)?;
    match (choice, text) {
        (FormChoice::Draft, Some(text)) if is_draft => {
            form.draft = FormDraft::Shown(answer::hold_draft(
                engine,
                cx,
                request,
                &text,
                DraftBasis::PrivateWork,
            )?);
        }
        (FormChoice::Draft, _) => form.draft = FormDraft::Running,
        (FormChoice::Next, _) | (FormChoice::Write, None) => {}
        (choice, text) => {
            engine.windows.state_of(session.id).forms_paused_until = None;
            let sender = request.peer.person.clone();
            apply_choice(engine, cx, call, &session, &form, request, (choice, text.as_deref()))?;
            if choice != FormChoice::Deny {
                engine.windows.reset_budgets(session.id, sender);
            }
            return closed;
        }
    }

    let token = random::ulid(cx.wall(), cx.rng);
    engine.windows.state_of(session.id).form = Some(OpenForm { token, confirmed: None, ..form });
    let result = AnsweredForm { token: Some(token) };
    Ok(HandlerResponse::Now(result))
}

/// Applies a choice that ends the form.
fn apply_choice(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    session: &SessionRow,
    form: &OpenForm,
    request: OpenExchange,
    choice: (FormChoice, Option<&str>),
) -> CallResult<()> {
    let id = request.id;
    let answer = match (choice, form.draft) {
        ((FormChoice::Write, Some(text)), _) => {
            return answer::send_answer(engine, cx, &id, text).map(drop);
        }
        ((FormChoice::Send, _), FormDraft::Shown(draft)) => {
            let draft = held_sends::get(cx.tx, &draft)?
                .ok_or_else(|| not_found("the draft was discarded or replaced"))?;
            return super::held::release(engine, cx, call, draft, None);
        }
        ((FormChoice::Discard, _), _) => return Ok(held_messages::discard_drafts(cx, &id)?),
        ((FormChoice::Show, _), _) if request.is_reply && request.session == session.name => {
            Answer::Once
        }
        ((FormChoice::Deny, _), _) => Answer::Decline,
        _ => return Err(forbidden("the form did not offer that")),
    };
    if text_for_form(engine, cx, call, &request)?.is_none() {
        return Err(forbidden("the request now needs a terminal"));
    }

    let params = consent::AnswerRequest::new(id, answer);
    if let HandlerResponse::Now(answered) = request::apply_answer(engine, cx, call, params)?
        && let Some(code) = answered.undelivered.get(&id)
    {
        return Err(CallError::refused(*code, "the request can no longer be delivered"));
    }
    Ok(())
}

fn forbidden(words: &'static str) -> CallError {
    CallError::refused(Code::Forbidden, words)
}

/// More text than this fits no form.
const FORM_BYTES: usize = 8_192;
const NOT_OPEN: &str = "the form is no longer open";
