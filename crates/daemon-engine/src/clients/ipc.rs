//! Tracks connected clients and the session keys that they hold, and sends their answers.
//! Spec: §8.2
//!
//! The state is in memory, and a key works only on a connection that registered it. After a failed
//! write a connection may hold a session that is not stored; that key is then invalid.

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::time::Now;
use messaging_ipc::error::Reason;
use messaging_ipc::error::{Refusal, RpcError};
use messaging_ipc::reply::{error_line, result_line};
use messaging_ipc::request::RequestId;
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::TypedIn;
use messaging_store::StoreError;
use serde::Serialize;

use crate::clients::sessions;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::store::sessions::{self as rows, SessionId, SessionRow};
use crate::turn::calls::{CallKey, OpenCallRegistry, ReplyObligation};
use crate::turn::ctx::TurnContext;
use crate::turn::input::{
    ClientProcessAncestry, ConnId, DaemonEffect, ProcessId, SocketTier, SupervisedService,
};

/// The open IPC connections.
#[derive(Debug, Default)]
pub(crate) struct IpcConnections {
    connections: BTreeMap<ConnId, IpcConnectionState>,
    /// The harness processes: the parents of clients that hold an agent's session. An entry
    /// outlives its client, because the agent's shell does too. Stale entries are harmless, because
    /// a dead process is never the ancestor of a client.
    hosts: BTreeSet<ProcessId>,
    /// The processes that have called `caller.confirm`, each with the connection that did.
    confirmed: BTreeMap<ProcessId, ConnId>,
    /// The sessions that existed when the daemon started. Their servers need a moment to connect again.
    pub(crate) sessions_at_start: BTreeSet<SessionId>,
}

/// How long after its start a daemon expects the agents' servers to be back, in ms.
const REJOIN_MS: u64 = 10_000;

/// The maximum number of harness processes that are remembered.
const HOSTS: usize = 1_024;

#[derive(Debug)]
struct IpcConnectionState {
    tier: SocketTier,
    lineage: ClientProcessAncestry,
    /// The sessions that the connection holds, by key hash.
    held: BTreeMap<String, SessionBinding>,
    /// The subscription to notifications, if any.
    notices: Option<NoticeSubscription>,
    /// Whether the connection subscribes to conversation changes.
    conv: bool,
    /// Whether that includes the copies from linked devices.
    copies: bool,
    /// Whether the connection subscribes to the traffic of the person's agents.
    agents: bool,
    /// The token hash of the browser for which the page's server uses this connection.
    browser: Option<String>,
    /// The sent message that the connection last asked about.
    watched_request: Option<Ulid>,
}

/// Whether a subscriber also gets the start of each chat message.
type WantsChatPreviews = bool;

/// A connection's subscription to notifications.
#[derive(Clone, Copy, Debug)]
struct NoticeSubscription {
    lines: WantsChatPreviews,
    /// When the supervising host's permission for this subscription expires.
    until: Option<Now>,
}

#[derive(Debug)]
struct SessionBinding {
    key: SessionKey,
    session: SessionId,
    subscribed: bool,
    /// Whether the session's tickets have expired. The key is then remembered, but grants no
    /// access.
    has_lapsed: bool,
}

/// The destination of a response. A call that is answered later keeps this value until then. A
/// response to a closed connection is dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReplyHandle {
    pub(crate) conn: ConnId,
    pub(crate) id: RequestId,
    /// The method's name, for the log.
    pub(crate) method: &'static str,
    _duty: ReplyObligation,
}

impl ReplyHandle {
    pub(crate) fn new(
        calls: &mut OpenCallRegistry,
        (conn, id): CallKey,
        method: &'static str,
    ) -> Self {
        Self { _duty: calls.open((conn, id.clone())), conn, id, method }
    }

    /// Whether this reply belongs to the given call.
    pub(crate) fn is_for_call(&self, (conn, id): &CallKey) -> bool {
        self.conn == *conn && self.id == *id
    }

    /// Answers with a result.
    pub(crate) fn send_result(&self, cx: &mut TurnContext<'_, '_>, result: &impl Serialize) {
        self.send(cx, result_line(&self.id, result));
    }

    /// Answers with a refusal.
    pub(crate) fn refuse(&self, cx: &mut TurnContext<'_, '_>, refusal: Refusal) {
        cx.log(LogEvent::IpcError { method: self.method, code: refusal.as_code() });
        self.send(cx, error_line(Some(&self.id), RpcError::from(refusal)));
    }

    fn send(&self, cx: &mut TurnContext<'_, '_>, line: Vec<u8>) {
        cx.answer((self.conn, self.id.clone()), line);
    }
}

impl IpcConnections {
    /// Returns the tier of the socket that a connection uses, or `None` if it has closed.
    pub(crate) fn tier(&self, conn: ConnId) -> Option<SocketTier> {
        self.connections.get(&conn).map(|connection| connection.tier)
    }

    /// Notes that a connection has asked how far a sent message has come.
    pub(crate) fn watch_request(&mut self, conn: ConnId, request: Ulid) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.watched_request = Some(request);
        }
    }

    /// Whether a command such as `ask` is waiting for a request's outcome. It shows that outcome, so no notification has to.
    pub(crate) fn is_request_watched(&self, request: Ulid) -> bool {
        self.connections.values().any(|connection| {
            connection.watched_request == Some(request)
                && connection.held.values().any(|binding| binding.subscribed)
        })
    }

    /// Returns the session that `conn` registered under a key.
    pub(crate) fn session(&self, conn: ConnId, key_hash: &str) -> Option<SessionId> {
        Some(self.connections.get(&conn)?.held.get(key_hash)?.session)
    }

    /// Returns a client's process and its ancestors.
    pub(crate) fn process_ancestry(&self, conn: ConnId) -> ClientProcessAncestry {
        self.connections.get(&conn).map(|connection| connection.lineage.clone()).unwrap_or_default()
    }

    /// Whether the client is this service of the daemon.
    pub(crate) fn is_service(&self, conn: ConnId, service: SupervisedService) -> bool {
        self.connections
            .get(&conn)
            .is_some_and(|connection| connection.lineage.service == Some(service))
    }

    /// Records that the connection's later calls are made for the browser with this token hash.
    pub(crate) fn set_browser(&mut self, conn: ConnId, token_hash: String) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.browser = Some(token_hash);
        }
    }

    /// Returns the token hash of the browser that a connection acts for.
    pub(crate) fn browser_token_hash(&self, conn: ConnId) -> Option<String> {
        self.connections.get(&conn)?.browser.clone()
    }

    /// Records a process that runs an agent, so that its descendants are not mistaken for the
    /// person.
    pub(crate) fn add_host(&mut self, host: ProcessId) {
        self.hosts.insert(host);
        if self.hosts.len() > HOSTS
            && let Some(oldest) = self.hosts.iter().copied().min_by_key(|host| host.start)
        {
            self.hosts.remove(&oldest);
        }
    }

    /// Treats a client as an orphan, which has no host.
    pub(crate) fn forget_host(&mut self, conn: ConnId) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.lineage.host = None;
        }
    }

    /// Binds a session's key to this connection.
    pub(crate) fn bind_session(&mut self, conn: ConnId, key: SessionKey, row: &SessionRow) {
        // Record the client's parent as a harness only on the agent socket. On the admin socket,
        // the client may be the person's own program.
        let agent_connection = self
            .connections
            .get(&conn)
            .filter(|connection| connection.tier == SocketTier::Agent && !row.is_cli());
        if let Some(host) = agent_connection.and_then(|connection| connection.lineage.host) {
            self.add_host(host);
        }
        if let Some(connection) = self.connections.get_mut(&conn) {
            let binding = connection.held.entry(row.key_hash.clone()).or_insert(SessionBinding {
                key,
                session: row.id,
                subscribed: false,
                has_lapsed: false,
            });
            binding.session = row.id;
        }
        // A fresh ticket counts for every connection that shares the key.
        self.mark_lapsed(row, false);
    }

    /// Makes every connection that holds the key of `sibling_hash` hold this session too.
    pub(crate) fn bind_with_sibling(
        &mut self,
        sibling_hash: &str,
        key: &SessionKey,
        row: &SessionRow,
    ) {
        let sibling_connections = self
            .connections
            .iter()
            .filter(|(_, connection)| connection.held.contains_key(sibling_hash));
        for conn in sibling_connections.map(|(conn, _)| *conn).collect::<Vec<_>>() {
            self.bind_session(conn, key.clone(), row);
        }
    }

    /// Releases a session whose tickets have expired, until it is registered again.
    pub(crate) fn expire_session(&mut self, row: &SessionRow) {
        self.mark_lapsed(row, true);
    }

    fn mark_lapsed(&mut self, row: &SessionRow, has_lapsed: bool) {
        for connection in self.connections.values_mut() {
            if let Some(held) = connection.held.get_mut(&row.key_hash)
                && held.session == row.id
            {
                held.has_lapsed = has_lapsed;
            }
        }
    }

    /// Whether an agent started the client.
    pub(crate) fn is_in_agents_shell(&self, conn: ConnId) -> bool {
        let connection = self.connections.get(&conn);
        connection.is_some_and(|connection| {
            connection.lineage.shows_agent
                || connection.lineage.ancestors.iter().any(|process| self.is_agent_process(process))
        })
    }

    /// Whether the client is a command in an agent's shell. Such commands use the admin socket,
    /// while the agent's own server and hooks use the agent socket.
    pub(crate) fn is_agents_command(&self, conn: ConnId) -> bool {
        self.tier(conn) == Some(SocketTier::Admin) && self.is_in_agents_shell(conn)
    }

    /// Whether a process runs an agent.
    pub(crate) fn is_agent_process(&self, process: &ProcessId) -> bool {
        self.hosts.contains(process)
    }

    /// Returns where the person types, if the client was identified as the person.
    pub(crate) fn person_input_source(&self, conn: ConnId) -> Option<TypedIn> {
        let connection = self
            .connections
            .get(&conn)
            .filter(|connection| connection.tier == SocketTier::Admin)?;
        if connection.lineage.service == Some(SupervisedService::Page) {
            return Some(TypedIn::Browser);
        }
        (connection.lineage.is_typed && !self.is_in_agents_shell(conn)).then_some(TypedIn::Terminal)
    }

    /// Whether the client uses the admin socket, has evidence of the person, and was not started by an agent.
    pub(crate) fn is_positively_person(&self, conn: ConnId) -> bool {
        self.tier(conn) == Some(SocketTier::Admin)
            && self.shows_person(conn)
            && !self.is_in_agents_shell(conn)
    }

    /// Whether the client has evidence of the person, and nothing outside this daemon shows that an agent started it.
    /// The page's server acts for a paired browser.
    pub(crate) fn shows_person(&self, conn: ConnId) -> bool {
        self.connections.get(&conn).is_some_and(|IpcConnectionState { lineage, .. }| {
            let is_page = lineage.service == Some(SupervisedService::Page);
            !lineage.shows_agent && (lineage.shows_person || lineage.is_typed || is_page)
        })
    }

    /// Records that the client itself has found evidence of the person. While this connection is open, that holds for
    /// each new one of its process too.
    pub(crate) fn confirm_person(&mut self, conn: ConnId, has_answered: bool) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.lineage.shows_person = true;
            connection.lineage.is_typed |= has_answered && connection.lineage.has_terminal;
            if let Some(process) = connection.lineage.process {
                self.confirmed.insert(process, conn);
            }
        }
    }

    /// Whether any connection holds the session's key.
    pub(crate) fn is_session_bound(&self, row: &SessionRow) -> bool {
        self.connections.values().any(|connection| {
            let held = connection.held.get(&row.key_hash);
            held.is_some_and(|held| held.session == row.id && !held.has_lapsed)
        })
    }

    /// Whether another connection than `conn` holds the session's key.
    pub(crate) fn is_bound_elsewhere(&self, conn: ConnId, row: &SessionRow) -> bool {
        self.connections.iter().any(|(other, connection)| {
            *other != conn && connection.held.contains_key(&row.key_hash)
        })
    }

    /// Removes a session's key from every connection.
    pub(crate) fn unbind_session(&mut self, row: &SessionRow) {
        for connection in self.connections.values_mut() {
            connection.held.remove(&row.key_hash);
        }
    }

    /// Sends the session's events to `conn` from now on.
    pub(crate) fn subscribe(&mut self, conn: ConnId, row: &SessionRow) {
        let held = self
            .connections
            .get_mut(&conn)
            .and_then(|connection| connection.held.get_mut(&row.key_hash));
        if let Some(held) = held {
            held.subscribed = true;
        }
    }

    /// Subscribes `conn` to notifications, until `until` if given.
    pub(crate) fn follow_notices(
        &mut self,
        conn: ConnId,
        lines: WantsChatPreviews,
        until: Option<Now>,
    ) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.notices = Some(NoticeSubscription { lines, until });
        }
    }

    /// Lists the subscribers to notifications, and whether each wants chat text.
    pub(crate) fn notice_followers(
        &self,
        now: Now,
    ) -> impl Iterator<Item = (ConnId, WantsChatPreviews)> {
        self.connections.iter().filter_map(move |(conn, connection)| {
            let subscription = connection.notices?;
            let is_unexpired = |until: Now| now.wall < until.wall && now.mono < until.mono;
            subscription.until.is_none_or(is_unexpired).then_some((*conn, subscription.lines))
        })
    }

    /// Sends changes of conversations to `conn` from now on.
    pub(crate) fn follow_conv(&mut self, conn: ConnId, with_copies: bool) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.conv = true;
            connection.copies = with_copies;
        }
    }

    /// Lists the subscribers to conversation changes.
    pub(crate) fn conv_followers(&self) -> impl Iterator<Item = ConnId> {
        self.connections.iter().filter(|(_, connection)| connection.conv).map(|(conn, _)| *conn)
    }

    /// Lists the subscribers to conversations that asked for copies too.
    pub(crate) fn copy_followers(&self) -> impl Iterator<Item = ConnId> {
        self.connections.iter().filter(|(_, connection)| connection.copies).map(|(conn, _)| *conn)
    }

    /// Subscribes `conn` to the traffic of the person's agents.
    pub(crate) fn follow_agents(&mut self, conn: ConnId) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.agents = true;
        }
    }

    /// Lists the subscribers to agents' traffic.
    pub(crate) fn agent_followers(&self) -> impl Iterator<Item = ConnId> {
        self.connections.iter().filter(|(_, connection)| connection.agents).map(|(conn, _)| *conn)
    }

    /// Lists the connections with any subscription.
    pub(crate) fn followers(&self) -> impl Iterator<Item = ConnId> {
        let has_subscription = |connection: &IpcConnectionState| {
            let has_global_subscription =
                connection.conv || connection.agents || connection.notices.is_some();
            has_global_subscription || connection.held.values().any(|held| held.subscribed)
        };
        self.connections
            .iter()
            .filter(move |(_, connection)| has_subscription(connection))
            .map(|(conn, _)| *conn)
    }

    /// Lists the subscribers to a session's events, each with the key that it registered.
    pub(crate) fn subscribers(
        &self,
        session: SessionId,
    ) -> impl Iterator<Item = (ConnId, &SessionKey)> {
        self.connections.iter().flat_map(move |(conn, connection)| {
            let is_subscribed = move |held: &&SessionBinding| {
                held.session == session && held.subscribed && !held.has_lapsed
            };
            connection.held.values().filter(is_subscribed).map(|held| (*conn, &held.key))
        })
    }
}

/// Records a new connection.
pub(crate) fn on_connection_opened(
    ipc: &mut IpcConnections,
    cx: &mut TurnContext<'_, '_>,
    conn: ConnId,
    tier: SocketTier,
    mut lineage: ClientProcessAncestry,
) {
    let confirmed = lineage.process.and_then(|process| ipc.confirmed.get(&process));
    if let Some(earlier) = confirmed.and_then(|conn| ipc.connections.get(conn)) {
        lineage.shows_person = true;
        lineage.is_typed |= earlier.lineage.is_typed;
    }

    let connection = IpcConnectionState {
        tier,
        lineage,
        held: BTreeMap::new(),
        notices: None,
        conv: false,
        copies: false,
        agents: false,
        browser: None,
        watched_request: None,
    };
    ipc.connections.insert(conn, connection);
    cx.log(LogEvent::IpcOpen { conn: conn.0, tier: tier.as_str() });
}

/// Removes a closed connection. A session that no other connection holds stays addressable for a
/// day; see [`sessions::keep_addressable`].
pub(crate) fn on_connection_closed(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    conn: ConnId,
) -> Result<(), StoreError> {
    engine.ipc.confirmed.retain(|_, confirming| *confirming != conn);
    engine.calls.on_connection_closed(conn);
    if engine.waiters.on_connection_closed(conn) {
        engine.presence.mark_changed();
    }
    for session in engine.approvals.on_connection_closed(conn) {
        engine.activities.restart_state_timer(session, cx.wall());
    }
    let Some(connection) = engine.ipc.connections.remove(&conn) else { return Ok(()) };
    cx.log(LogEvent::IpcClose { conn: conn.0 });
    for (key_hash, held) in connection.held {
        let row = rows::get(cx.tx, held.session)?.filter(|row| row.key_hash == key_hash);
        if let Some(row) = row
            && !engine.ipc.is_session_bound(&row)
        {
            // A worker runs until its keeper reports, whether or not a client is connected.
            if !row.tree.is_worker {
                engine.activities.remove_session(row.id);
                engine.warnings.remove_session(row.id);
                engine.approvals.on_agent_ended(cx, row.id);
            }
            // After a restart, a hook may come and go before its agent's server is back. That ends no conversation.
            let may_rejoin = engine.ipc.sessions_at_start.contains(&row.id)
                && cx.mono() < engine.facts.started.mono.plus(REJOIN_MS);
            let is_newly_kept = if may_rejoin {
                sessions::mark_kept(cx, &row)?
            } else {
                sessions::keep_addressable(cx, &row)?
            };
            if is_newly_kept {
                engine.presence.mark_changed();
            }
        }
    }
    Ok(())
}

/// Builds the `internal` response for a request whose write failed, and which therefore had no
/// effect.
pub(crate) fn internal_error_response(
    conn: ConnId,
    id: &RequestId,
    error: StoreError,
) -> DaemonEffect {
    let refusal = match error {
        StoreError::Full | StoreError::Io => {
            Refusal::code(Code::Internal).because(Reason::DiskFull)
        }
        _ => Refusal::code(Code::Internal),
    };
    let line = error_line(Some(id), refusal.into());
    DaemonEffect::IpcSend { conn, line, answers: true }
}
