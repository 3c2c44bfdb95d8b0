//! `session.*`.
//! Spec: §8.2 "session.register"

use messaging_core::code::Code;
use messaging_core::ids::{SessionAddress, SessionName};
use messaging_core::presence::{Activity, TASKS, Tier};
use messaging_ipc::error::Reason;
use messaging_ipc::methods::folders::FolderPlace;
use messaging_ipc::methods::offer::OFFER_CLIENT;
use messaging_ipc::methods::session::{
    CheckCaller, CheckedCaller, ConfirmCaller, Host, Register, RegisterGuest, Registered,
    ResetSession, Update,
};
use messaging_ipc::methods::window::AgentWindow;
use messaging_ipc::params::KeyOnly;
use messaging_ipc::scalars::{List, Nullable, Str};
use messaging_ipc::shapes::{Done, SessionState, SessionTier};
use messaging_store::{StoreError, StoreReader};
use serde_json::Value;

use super::{
    HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error, unknown_session_error,
};
use crate::agents::withholding;
use crate::clients::causal_budget;
use crate::clients::sessions::headless::HeadlessRun;
use crate::clients::sessions::{self, NewSessionOptions};
use crate::engine::DaemonEngine;
use crate::store::conversation_purposes::{self, PurposeEvent};
use crate::store::conversations::ConversationId;
use crate::store::session_origins::{self, SessionOrigin};
use crate::store::sessions::{self as rows, SessionRow, WorkerTreePosition};
use crate::store::{conversations, inbox, notes, workers};
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::{self, ConnId, ProcessId, SupervisedService};

/// The client kind of a terminal's mailbox.
const CLI: &str = "cli";

/// Registers a session; this connection holds its key from now on.
pub(super) fn register(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Register,
) -> HandlerResult<Registered> {
    let ticket = match &engine.supervisor {
        Some(host) => Some(host.verify_session_ticket(cx, &params)?),
        None if params.ticket.is_some() => {
            return Err(invalid_field_error(
                "ticket",
                "tickets are supported only under a Jelly host",
            ));
        }
        None => None,
    };
    if let Some(host) = &params.host {
        check_host(host)?;
    }
    let known = rows::by_key(cx.tx, &sessions::key_hash(&params.key)?)?;
    check_kind(engine, call.conn(), params.agent.as_str(), known.as_ref())?;

    let key = params.key.clone();
    let hooks = params.hooks;
    let beside = params.beside.as_ref().map(sessions::key_hash).transpose()?;
    let conversation = params.conversation.clone();
    let parent = params.parent.as_ref().map(sessions::key_hash).transpose()?;
    let scope = params.scope;
    let proxied = params.proxied;
    let model = params.model;
    let is_forked = params.forked;
    let is_before_hooks = params.opens.is_some();
    let opened = params.opens.clone().or_else(|| conversation.clone());
    let state = if hooks == Some(true) { params.state } else { None };

    let place = params.place.clone();
    let began_in = params.began_in.clone();

    let woken = engine.wakes.starting_sessions(cx.mono());
    let headless =
        params.headless.then(|| HeadlessRun::new(cx.tx, woken, params.named_after_folder));
    let mut options =
        NewSessionOptions { headless: headless.transpose()?, ..session_options(params)? };
    options.tree =
        worker_tree_position(cx.tx, &engine.ipc.process_ancestry(call.conn()).ancestors)?;
    // Under a host, a ticket gives the name.
    if ticket.is_none() {
        sessions::origin::trace(
            cx.tx,
            &mut engine.ipc,
            call.conn(),
            known.as_ref(),
            proxied,
            &mut options,
        )?;
    }
    // A client that runs under a worker or a scoped endpoint cannot choose another parent.
    if options.tree.parent.is_none()
        && let Some(parent) = parent
    {
        let parent = rows::by_key(cx.tx, &parent)?
            .ok_or_else(|| invalid_field_error("parent", "the key of a session"))?;
        options.tree.parent = Some(parent.id);
        options.tree.scope = parent.tree.scope;
    }
    options.tree.scope = options.tree.scope.into_iter().chain(scope).min();
    if let Some((name, lease)) = ticket {
        options.name = name;
        options.lease = Some(lease);
    }

    options.origin.model = model.or(options.origin.model);
    // Colleagues see the client kind, so an agent's command must not put its own words there.
    if let Some(known) = known.as_ref().filter(|known| known.closed_at.is_none())
        && engine.supervisor.is_none()
        && engine.ipc.is_in_agents_shell(call.conn())
        && (engine.ipc.is_agents_command(call.conn())
            || engine.ipc.is_bound_elsewhere(call.conn(), known))
    {
        options.agent = known.agent.clone();
    }
    options.is_running = engine.facts.is_running;
    // A hook or a command connects only for a moment, so its window has yet to return to the new daemon.
    let is_brief = hooks == Some(true) || engine.ipc.is_agents_command(call.conn());
    options.origin.is_interrupted = match &known {
        Some(known) if is_brief => session_origins::get(cx.tx, known.id)?.is_interrupted,
        _ => false,
    };
    if let Some(known) = &known
        && hooks == Some(true)
        && options.folder.is_some()
        && options.folder != known.folder
        && options.origin.start_folder.is_none()
    {
        options.origin.start_folder.clone_from(&known.folder);
    }

    let names_conversation = opened.is_some() && !engine.ipc.is_agents_command(call.conn());
    let has_moved =
        record_places(&mut options.origin, place, names_conversation.then_some(began_in));
    // The person may have edited the table by hand.
    if (known.is_none() && engine.teams.reload()) || has_moved {
        engine.presence.mark_changed();
    }

    let registered = sessions::register(cx, options.clone())?;

    let mut row = registered.row;
    let mut before = known.as_ref();
    let is_agents_command = engine.ipc.is_agents_command(call.conn());
    let opened = if is_agents_command { None } else { opened.as_ref().map(|id| id.as_str()) };
    if sessions::resume::settle_address(cx, before, &row, &mut options, opened)? {
        row = rows::get(cx.tx, row.id)?.ok_or(StoreError::Corrupt)?;
        before = None;
        engine.presence.mark_changed();
    }
    let origin = options.origin;

    for (session, scope) in sessions::origin::sessions_to_narrow(cx.tx, &row, &origin)? {
        super::scope::change(cx.tx, session, scope)?;
        engine.presence.mark_changed();
    }
    session_origins::set(cx.tx, row.id, &origin)?;
    engine.ipc.bind_session(call.conn(), key.clone(), &row);

    if row.kind().has_conversation() {
        follow_conversation(
            engine,
            cx,
            before,
            &row,
            conversation.as_ref().map(|id| id.as_str()),
            is_forked,
        )?;
        if let Some(id) = opened
            && is_before_hooks
            && !row.hooks
        {
            follow_reopened_window(engine, cx, &row, id)?;
        }
        if state == Some(SessionState::Idle) || hooks == Some(false) {
            conversation_purposes::apply(cx.tx, row.id, PurposeEvent::TurnEnded)?;
        }
    }
    // The conversation id is later passed to the harness as a command-line argument, so it must not
    // look like an option.
    if let Some(id) = conversation.filter(|id| !id.as_str().starts_with('-'))
        && let Some(mut worker) =
            workers::get(cx.tx, row.id)?.filter(|worker| worker.conversation.is_none())
    {
        worker.conversation = Some(id.as_str().to_owned());
        workers::update(cx.tx, &worker)?;
    }
    if let Some(state) = state {
        if state == SessionState::Busy && known.is_some_and(|known| known.state == Activity::Idle) {
            crate::store::stalled::set_last_words(cx.tx, row.id, None)?;
        }
        engine.activities.set_working(row.id, state == SessionState::Busy, cx.wall());
    } else if hooks == Some(false) {
        engine.activities.remove_session(row.id);
        engine.warnings.remove_session(row.id);
        engine.approvals.withdraw(cx, |prompt| prompt.session == row.id);
    }
    if hooks == Some(false) && engine.waiters.dismiss(cx, row.id) {
        engine.presence.mark_changed();
    }
    if let Some(beside) = beside {
        engine.ipc.bind_with_sibling(&beside, &key, &row);
    }
    if registered.changed {
        engine.presence.mark_changed();
    }

    Ok(HandlerResponse::Now(Registered {
        key,
        address: address(engine, &row.name),
        unread: inbox::count_unread(cx.tx, row.id)?,
        name: row.name,
        taken_over: registered.taken_over,
        peek: notes::is_peek_enabled(cx.tx, row.id)?,
    }))
}

/// Takes a registration's folders, and returns whether they have changed. `began_in` is `None` unless it names a conversation.
fn record_places(
    origin: &mut SessionOrigin,
    place: Option<FolderPlace>,
    began_in: Option<Option<FolderPlace>>,
) -> bool {
    let before = (origin.place.clone(), origin.began_in.clone());
    // Any process of an agent can register again, so a session moves only within its repository.
    if let Some(place) = place
        && origin.place.as_ref().is_none_or(|known| known.project == place.project)
    {
        origin.place = Some(place);
    }
    if let Some(began_in) = began_in {
        origin.began_in = began_in.filter(|start| Some(start) != origin.place.as_ref());
    }
    origin.place != before.0 || origin.began_in != before.1
}

/// Records which conversation has a session, because an approval is for only one.
fn follow_conversation(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    before: Option<&SessionRow>,
    session: &SessionRow,
    reported: Option<&str>,
    is_forked: bool,
) -> Result<(), StoreError> {
    let was_named = !conversations::current(cx.tx, session.id)?.is_placeholder();
    let has_new_id = reported.map_or(Ok(false), |id| {
        conversations::set(cx.tx, session.id, &ConversationId::reported(id))
    })?;
    if is_forked {
        conversation_purposes::inherit_all(cx.tx, session.id)?;
    }
    match before {
        Some(before) if before.closed_at.is_none() && !(has_new_id && was_named) => {
            if has_new_id || before.kept_at.is_some() || before.hooks != session.hooks {
                withholding::on_conversation_continued(engine, cx, session)?;
            }
            Ok(())
        }
        _ => withholding::on_conversation_changed(engine, cx, session),
    }
}

/// Gives a window the open requests of the closed one whose session it has reused. No hook reports its conversation
/// before the first prompt, and those requests should wake it.
fn follow_reopened_window(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: &SessionRow,
    opened: &str,
) -> Result<(), StoreError> {
    match conversations::reported(cx.tx, session.id)? {
        Some(last) if last == opened => withholding::on_conversation_changed(engine, cx, session),
        Some(_) => withholding::on_conversation_left(engine, cx, session),
        None => Ok(()),
    }
}

/// Refuses the client kinds that others rely on, unless the caller is entitled to them.
fn check_kind(
    engine: &DaemonEngine,
    conn: ConnId,
    kind: &str,
    known: Option<&SessionRow>,
) -> CallResult<()> {
    let refuse = |words| Err(CallError::refused(Code::Forbidden, words));
    if kind == OFFER_CLIENT || known.is_some_and(SessionRow::is_offer) {
        let is_open_offer = known.is_some_and(|row| row.is_offer() && row.closed_at.is_none());
        // The person's own command starts the worker of a copy, and asks a worker for a change.
        let may_attach = engine.ipc.is_service(conn, SupervisedService::Offers)
            || engine.ipc.person_input_source(conn).is_some();
        return if is_open_offer && kind == OFFER_CLIENT && may_attach {
            Ok(())
        } else {
            refuse(
                "only the daemon's server or the person's terminal attaches to an offer, and only to one that exists",
            )
        };
    }
    if kind == messaging_ipc::methods::share::CLIENT_KIND {
        return refuse(
            "the client kind \"share\" is for the addresses that `messaging share` creates",
        );
    }
    if kind != CLI {
        return Ok(());
    }
    // A terminal's mailbox belongs to the person. Offers on other devices rely on that.
    if engine.ipc.is_in_agents_shell(conn) {
        return Err(CallError::with_reason(Code::Forbidden, Reason::AgentsShell));
    }
    if engine.ipc.tier(conn) == Some(input::SocketTier::Agent) && engine.supervisor.is_none() {
        return refuse(
            "the client kind \"cli\" is for the person's mailboxes, on the admin socket",
        );
    }
    if known.is_some_and(|known| !known.is_cli()) {
        return refuse("an agent's session cannot become the person's mailbox");
    }
    Ok(())
}

/// Says whether one of a process's ancestors runs an agent.
pub(super) fn check_caller(
    engine: &mut DaemonEngine,
    _: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: CheckCaller,
) -> HandlerResult<CheckedCaller> {
    let is_agent = params.ancestors.iter().any(|ancestor| {
        engine.ipc.is_agent_process(&ProcessId { pid: ancestor.pid, start: ancestor.start })
    });
    Ok(HandlerResponse::Now(CheckedCaller { agent: is_agent }))
}

/// Accepts a client's word that the person runs it. That is worth as much as `MESSAGING_AS_PERSON=1`, and an agent's
/// shell cannot call it.
pub(super) fn confirm_caller(
    engine: &mut DaemonEngine,
    _: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: ConfirmCaller,
) -> HandlerResult<Done> {
    engine.ipc.confirm_person(call.conn(), params.answered);
    Ok(HandlerResponse::Now(Done::OK))
}

/// Registers a guest; this connection holds its key from now on.
pub(super) fn register_guest(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: RegisterGuest,
) -> HandlerResult<Registered> {
    super::worker::refuse_under_host(engine)?;
    let row = sessions::register_guest(cx, sessions::key_hash(&params.key)?, params.name)?;
    engine.ipc.bind_session(call.conn(), params.key.clone(), &row);
    let address = address(engine, &row.name);
    let unread = inbox::count_unread(cx.tx, row.id)?;
    Ok(HandlerResponse::Now(Registered {
        key: params.key,
        name: row.name,
        address,
        taken_over: false,
        unread,
        peek: false,
    }))
}

/// Returns a new session's position in the worker tree, if its client descends from a worker's
/// keeper.
fn worker_tree_position(
    view: &StoreReader<'_>,
    ancestors: &[ProcessId],
) -> Result<WorkerTreePosition, StoreError> {
    let running_workers = workers::running(view)?;
    let worker =
        ancestors.iter().find_map(|id| running_workers.iter().find(|row| row.keeper == Some(*id)));
    let parent = worker.map(|worker| rows::get(view, worker.session)).transpose()?.flatten();
    Ok(parent.map_or_else(WorkerTreePosition::default, |row| WorkerTreePosition {
        parent: Some(row.id),
        scope: row.tree.scope,
        is_worker: false,
    }))
}

/// Updates a session's published state. This counts as human input and resets the session's loop
/// protection (its causal budget), unless the session is a worker or runs under one.
pub(super) fn update(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Update,
) -> HandlerResult<Done> {
    let old_row = call.session()?;
    let mut row = old_row.clone();
    if let Some(state) = params.state.map(to_activity)
        && state != row.state
    {
        row.state = state;
        row.since = cx.wall();
    }
    if let Some(tier) = params.tier {
        row.tier = wire_tier(tier);
    }
    row.repo = apply_nullable_change(params.repo, row.repo);
    row.branch = apply_nullable_change(params.branch, row.branch);
    row.doing = apply_nullable_change(params.doing, row.doing);
    if row != *old_row {
        rows::update(cx.tx, &row)?;
        cx.mark_session_changed(row.id);
        engine.presence.mark_changed();
    }
    if row.tree.parent.is_none() {
        causal_budget::reset_for_session(cx, row.id)?;
    }
    // Only a hook has seen a prompt. A worker's comes from its lead.
    if !row.tree.is_worker && !engine.ipc.is_agents_command(call.conn()) {
        conversation_purposes::apply(cx.tx, row.id, PurposeEvent::Prompted)?;
        engine.windows.on_prompt(row.id, cx.mono());
    }
    engine.workers.waits.on_user_prompt(cx, row.id);
    Ok(HandlerResponse::Now(Done::OK))
}

/// Unregisters a session, and removes its key from every connection. An agent's session stays
/// addressable, and a terminal's ends.
pub(super) fn unregister(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    _: KeyOnly,
) -> HandlerResult<Done> {
    let row = call.session()?;
    sessions::unregister(cx, row)?;
    engine.ipc.unbind_session(row);
    if row.is_guest {
        engine.consent.recheck_mail();
    } else {
        engine.presence.mark_changed();
    }
    Ok(HandlerResponse::Now(Done::OK))
}

/// Records that a window has gone on to another conversation, which has none of the old one's approvals. Any caller
/// that knows the session's key is authorized.
pub(super) fn cleared(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: AgentWindow,
) -> HandlerResult<Done> {
    let session = rows::by_key(cx.tx, &sessions::key_hash(&params.key)?)?;
    let session =
        session.filter(|row| row.closed_at.is_none()).ok_or_else(unknown_session_error)?;
    if session.kind().has_conversation() && !engine.ipc.is_agents_command(call.conn()) {
        withholding::on_conversation_left(engine, cx, &session)?;
    }
    Ok(HandlerResponse::Now(Done::OK))
}

/// Records that an agent's name has a new holder, or ends its session for that holder.
pub(super) fn reset(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: ResetSession,
) -> HandlerResult<Done> {
    super::worker::refuse_under_host(engine)?;
    let row = call.session()?;
    if !row.kind().may_change_holder() {
        let error_message = "a mailbox, an offer and a worker never change their holder";
        return Err(CallError::refused(Code::InvalidState, error_message));
    }

    rows::set_held_since(cx.tx, row.id, cx.now.wall)?;
    if params.end {
        sessions::end(cx, row)?;
        engine.ipc.unbind_session(row);
        engine.presence.mark_changed();
    } else if !row.is_guest {
        withholding::on_conversation_left(engine, cx, row)?;
    }
    Ok(HandlerResponse::Now(Done::OK))
}

/// Alerts the person that a client's own loop limit has stopped the session's messages.
pub(super) fn report_loop(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    _: KeyOnly,
) -> HandlerResult<Done> {
    crate::people::notices::alert_loop_stopped(engine, cx, &call.session()?.name, None)?;
    Ok(HandlerResponse::Now(Done::OK))
}

/// Checks the constraints on a session's `host` parameter that its type does not enforce.
fn check_host(host: &Host) -> CallResult<()> {
    if host.pid <= 1 {
        return Err(invalid_field_error("host.pid", "a process id above 1"));
    }
    let mut segments = host.location.as_str().split(['/', '\\']);
    if segments.any(|segment| segment == "..") {
        return Err(invalid_field_error(
            "host.location",
            "an absolute directory without .. segments",
        ));
    }
    Ok(())
}

fn session_options(params: Register) -> CallResult<NewSessionOptions> {
    let is_cli = params.agent.as_str() == CLI;
    let name = match params.name {
        Some(name) => name,
        // Every client kind is a valid session name.
        None => SessionName::parse(params.agent.as_str())?,
    };
    let features = match params.features {
        Some(features) => features.into_vec().into_iter().map(Str::into_string).collect(),
        None if is_cli => Vec::new(),
        None => vec![TASKS.to_owned()],
    };
    Ok(NewSessionOptions {
        key_hash: sessions::key_hash(&params.key)?,
        agent: params.agent,
        name,
        tier: params.tier.map_or(Tier::Pull, wire_tier),
        state: params.state.map_or(Activity::Idle, to_activity),
        repo: non_empty(params.repo),
        branch: non_empty(params.branch),
        doing: non_empty(params.doing),
        features,
        host: match params.host {
            Some(host) => Some(host_to_json(&host)?),
            None => None,
        },
        lease: None,
        folder: params.folder.map(|folder| folder.as_str().to_owned()),
        channels: params.channels.map(List::into_vec),
        hooks: params.hooks,
        tree: WorkerTreePosition::default(),
        origin: SessionOrigin::default(),
        headless: None,
        is_running: |_| false,
    })
}

fn host_to_json(host: &Host) -> CallResult<Value> {
    serde_json::to_value(host).map_err(|_| CallError::refused(Code::Internal, "host"))
}

/// Treats an empty text as absent, because presence cannot carry one.
fn non_empty<const MAX: usize>(text: Option<Str<0, MAX>>) -> Option<String> {
    text.map(Str::into_string).filter(|text| !text.is_empty())
}

fn apply_nullable_change<const MAX: usize>(
    change: Nullable<Str<0, MAX>>,
    stored: Option<String>,
) -> Option<String> {
    match change {
        Nullable::Absent => stored,
        Nullable::Clear => None,
        Nullable::Set(text) => non_empty(Some(text)),
    }
}

fn address(engine: &DaemonEngine, name: &SessionName) -> Option<SessionAddress> {
    let own_device = engine.active_member().ok()?.me;
    Some(SessionAddress::new(&own_device.person, name, &own_device.label))
}

fn to_activity(state: SessionState) -> Activity {
    match state {
        SessionState::Idle => Activity::Idle,
        SessionState::Busy => Activity::Busy,
    }
}

fn wire_tier(tier: SessionTier) -> Tier {
    match tier {
        SessionTier::Push => Tier::Push,
        SessionTier::Pull => Tier::Pull,
    }
}
