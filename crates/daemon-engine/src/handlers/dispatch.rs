//! Routes a request to its handler, applying the checks in the order of §8.2.
//! Spec: §8.2 "Strict params", "Two sockets"

use messaging_core::code::Code;
use messaging_ipc::call::{self, Call as Typed};
use messaging_ipc::error::{AGENT_METHODS_ONLY, Reason, Refusal};
use messaging_ipc::for_each_method;
use messaging_ipc::methods::{Caller, Class, CredentialScan, KeyScope, Method, RealmRule};
use messaging_ipc::params::{self, Params};
use messaging_ipc::request::Request;
use messaging_ipc::scalars::SessionKey;
use messaging_store::StoreError;
use serde_json::Value;

use super::{
    HandlerResponse, HandlerResult, IpcCallContext, activity, agents, answer, approval, approver,
    card, channel, collision, contact, contacts, conv, daemon, deletion, device, directory, events,
    files, folders, grant, group, held, history, identity, inbox, item, mail, msg, news, notice,
    offer, peek, people, person, reminders, request, scope, search, secret_scan, sent, session,
    share, task, tau, team, unknown_session_error, wake, web, why, window, worker,
};
use crate::clients::ipc::{IpcConnections, ReplyHandle};
use crate::clients::{authorship, sessions};
use crate::engine::DaemonEngine;
use crate::membership::key_directory::{self, ParkedCall};
use crate::membership::rotation;
use crate::people::notices;
use crate::realm::home::MemberStatus;
use crate::realm::host::{CallAuthorization, LAPSED};
use crate::store::sessions::{self as rows, SessionRow};
use crate::turn::ctx::{CallError, CallResult, TurnContext, split_refusal};
use crate::turn::input::{ConnId, SocketTier};

/// Answers one request, now or later. The supervising host's grant (step 5) is checked after the
/// socket's tier and before the parameters.
///
/// Errors: a failed database read or write, which undoes all the call's changes.
pub(crate) fn dispatch(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    conn: ConnId,
    tier: SocketTier,
    request: Request,
) -> Result<(), StoreError> {
    let Request { id, method: name, params, grant } = request;
    let method = Method::parse(&name);
    let reply = ReplyHandle::new(&mut engine.calls, (conn, id), method.map_or("?", Method::name));
    let method = match check_access(engine, conn, tier, method) {
        Ok(method) => method,
        Err(refusal) => {
            reply.refuse(cx, refusal);
            return Ok(());
        }
    };
    let access = match &mut engine.supervisor {
        None => Ok(CallAuthorization::Whole),
        Some(host) => {
            split_refusal(host.authorize(cx, conn, method, params.as_ref(), grant.as_ref()))?
        }
    };
    match access {
        Ok(access) => run_or_park_call(engine, cx, method, reply, access, params.as_ref()),
        Err(refusal) => {
            reply.refuse(cx, refusal);
            Ok(())
        }
    }
}

/// Retries a call that was parked while a person was looked up in the directory.
pub(crate) fn retry_parked(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: ParkedCall,
) -> Result<(), StoreError> {
    let ParkedCall { reply, method, access, params } = call;
    if engine.ipc.tier(reply.conn).is_none() {
        return Ok(());
    }
    run_or_park_call(engine, cx, method, reply, access, params.as_ref())
}

/// Runs steps 2 to 4: the checks that precede parameter parsing.
fn check_access(
    engine: &DaemonEngine,
    conn: ConnId,
    tier: SocketTier,
    method: Option<Method>,
) -> Result<Method, Refusal> {
    if tier == SocketTier::Agent && !method.is_some_and(Method::is_agent) {
        return Err(Refusal::new(Code::Forbidden, AGENT_METHODS_ONLY));
    }
    let method = method.ok_or(Refusal::UnknownMethod)?;
    // Under a supervising host, that host's grant decides whether the person authorized the call.
    let has_supervisor = engine.supervisor.is_some();
    if !method.is_open_to_agents_shell() && !has_supervisor && engine.ipc.is_agents_command(conn) {
        return Err(Reason::AgentsShell.refusal(Code::Forbidden));
    }
    if method.needs_person() {
        authorship::require_person(engine, conn)?;
    }
    if engine.is_stopping() && !method.is_served_while_stopping() {
        return Err(Refusal::new(Code::DaemonUnavailable, "the daemon is stopping"));
    }
    Ok(method)
}

macro_rules! routes {
    ($($variant:ident $name:literal [$($tier:ident),+] $class:ident $key:ident $scope:ident $realm:ident $caller:ident
        $params:ty => $result:ty, $module:ident :: $handler:ident, $spec:literal;)*) => {
        fn call_handler(
            engine: &mut DaemonEngine,
            cx: &mut TurnContext<'_, '_>,
            call: &IncomingCall<'_>,
        ) -> CallResult<()> {
            match call.method {
                $(Method::$variant => run::<call::$variant>(engine, cx, call, $module::$handler),)*
            }
        }
    };
}
for_each_method!(routes);

/// The only methods that a guest's key can call.
const GUEST_METHODS: [Method; 8] = [
    Method::MsgSend,
    Method::EventsSubscribe,
    Method::InboxList,
    Method::InboxGet,
    Method::InboxAck,
    Method::ItemRead,
    Method::SentList,
    Method::SessionUnregister,
];

/// A method's handler.
type IpcHandler<C> = fn(
    &mut DaemonEngine,
    &mut TurnContext<'_, '_>,
    &IpcCallContext,
    <C as Typed>::Params,
) -> HandlerResult<<C as Typed>::Result>;

/// A call whose parameters are not decoded yet.
struct IncomingCall<'a> {
    method: Method,
    reply: &'a ReplyHandle,
    access: CallAuthorization,
    params: Option<&'a Value>,
}

/// Decodes the parameters, runs the handler and sends its result. It is compiled for each method, so it does no more.
fn run<C: Typed>(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IncomingCall<'_>,
    handler: IpcHandler<C>,
) -> CallResult<()> {
    let params: C::Params = params::decode(call.params).map_err(Refusal::Params)?;
    let context = prepare(engine, cx, call, params.key())?;

    match handler(engine, cx, &context, params) {
        Ok(HandlerResponse::Now(result)) => call.reply.send_result(cx, &result),
        Ok(HandlerResponse::Later) => {}
        Err(error) => return notify_if_loop_stopped(engine, cx, &context, error),
    }
    Ok(())
}

/// Passes a handler's error on, after telling the person if it stopped an agent's loop.
fn notify_if_loop_stopped(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    error: CallError,
) -> CallResult<()> {
    if let (CallError::Refused(refusal), Some(session)) = (&error, &call.session)
        && refusal.as_code() == Code::LoopGuard
    {
        notices::alert_loop_stopped(engine, cx, &session.name, None)?;
    }
    Err(error)
}

/// Runs a call, and refuses or parks it if it fails.
fn run_or_park_call(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    method: Method,
    reply: ReplyHandle,
    access: CallAuthorization,
    params: Option<&Value>,
) -> Result<(), StoreError> {
    if matches!(method, Method::MsgSend | Method::MsgCheck | Method::FileRoute | Method::PersonSend)
    {
        engine.link.retry_for_send(cx.mono());
    }

    // Whatever the person changes may take a right away.
    if !method.is_agent() && method.row().class == Class::Local {
        engine.consent.recheck_mail();
    }

    let masked_params = secret_scan::mask_own_keys(&engine.home.own_keys, method, params);
    let params = masked_params.as_ref().or(params);
    let handler_result =
        call_handler(engine, cx, &IncomingCall { method, reply: &reply, access, params });

    let to_parked_call = |reply| ParkedCall { reply, method, access, params: params.cloned() };
    match handler_result {
        Ok(()) => {}
        Err(CallError::Refused(refusal)) => reply.refuse(cx, refusal),
        Err(CallError::NeedsLookup(persons, bound)) => {
            return key_directory::park(engine, cx, to_parked_call(reply), (persons, bound));
        }
        Err(CallError::NeedsSearch(query)) => {
            return key_directory::park_for_search(engine, cx, to_parked_call(reply), query);
        }
        Err(CallError::NeedsPresence(person)) => {
            return key_directory::park_for_presence(engine, cx, to_parked_call(reply), person);
        }
        Err(CallError::NeedsKeys) => {
            key_directory::keys::park_until_keys_exist(
                &mut engine.key_directory,
                to_parked_call(reply),
            );
        }
        Err(CallError::Store(error)) => return Err(error),
    }
    Ok(())
}

/// Runs steps 7 to 10, the checks of realm, key and identity, and scans for credentials.
fn prepare(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    &IncomingCall { method, reply, access, params }: &IncomingCall<'_>,
    key: Option<&SessionKey>,
) -> CallResult<IpcCallContext> {
    let row = method.row();

    let in_directory = engine.realm.directory().is_some();
    match row.realm {
        RealmRule::Directory if !in_directory => {
            return Err(CallError::refused(
                Code::InvalidState,
                "this device is not in a key directory",
            ));
        }
        RealmRule::Roster if in_directory => {
            let error_message = "this device is in a key directory, which has no team; `messaging people search` finds people, and `messaging device list` shows your devices";
            return Err(CallError::refused(Code::InvalidState, error_message));
        }
        _ => {}
    }

    let session = match (row.key, key) {
        (KeyScope::Free, _) | (KeyScope::KeyIfGiven, None) => None,
        (KeyScope::Key | KeyScope::KeyIfGiven, Some(key)) => {
            Some(registered_session(&engine.ipc, cx, reply.conn, key)?)
        }
        (KeyScope::Key, None) => return Err(unknown_session_error()),
    };
    if session.as_ref().is_some_and(|session| session.is_guest) && !GUEST_METHODS.contains(&method)
    {
        return Err(CallError::refused(Code::Forbidden, "a guest can only send and receive mail"));
    }

    if method == Method::IdentityRotateEnc && !engine.is_restored() {
        // If the home's keys are missing, the alarm is more informative than a no-identity error.
        rotation::refuse_alarmed(engine)?;
    }
    let must_be_member = match row.caller {
        Caller::Anyone => false,
        Caller::Kept => engine.member_status() == MemberStatus::Outside,
        Caller::Device => true,
    };
    if must_be_member {
        engine.active_member()?;
    }

    let credential = secret_scan::find_credential(
        &engine.home.own_keys,
        engine.config.refuse_secrets,
        method,
        params,
    )?;
    let call = IpcCallContext { reply: reply.clone(), session, access, credential, released: None };
    if method.credential_scan() != CredentialScan::RefuseInHandler {
        call.refuse_secrets(cx)?;
    }
    Ok(call)
}

/// Returns the open session whose key this connection registered.
fn registered_session(
    ipc: &IpcConnections,
    cx: &TurnContext<'_, '_>,
    conn: ConnId,
    key: &SessionKey,
) -> CallResult<SessionRow> {
    let hash = sessions::key_hash(key)?;
    let id = ipc.session(conn, &hash).ok_or_else(unknown_session_error)?;
    let row = rows::get(cx.tx, id)?.filter(|row| row.key_hash == hash);
    if row.as_ref().is_some_and(|row| row.has_lapsed(cx.wall())) {
        return Err(CallError::refused(Code::TicketInvalid, LAPSED));
    }
    row.filter(|row| row.closed_at.is_none()).ok_or_else(unknown_session_error)
}
