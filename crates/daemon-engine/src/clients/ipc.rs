//! The clients that are connected, the session keys each of them holds, and how they are answered.
//! Spec: §8.2
//!
//! All of it is memory: a key works on a connection because that connection registered it. After a failed write a
//! connection may hold a session that is not in the store; such a key is then held by nobody.

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::code::Code;
use messaging_core::time::Now;
use messaging_ipc::error::Refusal;
use messaging_ipc::reply::{error_line, result_line};
use messaging_ipc::request::RequestId;
use messaging_ipc::scalars::SessionKey;
use messaging_store::StoreError;
use serde::Serialize;

use crate::clients::sessions;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::store::sessions::{self as rows, SessionId, SessionRow};
use crate::turn::calls::CallKey;
use crate::turn::ctx::Ctx;
use crate::turn::input::{ConnId, Lineage, Out, ProcessId, Tier};

/// The connections.
#[derive(Debug, Default)]
pub(crate) struct Ipc {
    connections: BTreeMap<ConnId, Connection>,
    /// The programs that run agents: those that started a client which holds an agent's session. They stay when the client is
    /// gone, since the agent's shell does too; a process that ended is nobody's ancestor any more.
    hosts: BTreeSet<ProcessId>,
}

/// Programs that run agents which are remembered.
const HOSTS: usize = 1_024;

#[derive(Debug)]
struct Connection {
    tier: Tier,
    lineage: Lineage,
    /// By the hash of the key.
    held: BTreeMap<String, Held>,
    /// Whether it is told of notices, and then with their lines or without.
    notices: Option<Following>,
    /// Whether it is told of changes of conversations.
    conv: bool,
    /// Whether it hears of what the person's agents exchange.
    agents: bool,
}

/// Whether somebody who hears of notices hears the start of the lines too.
type Lines = bool;

/// How a connection is told of notices.
#[derive(Clone, Copy, Debug)]
struct Following {
    lines: Lines,
    /// When the host's grant that allowed it ends.
    until: Option<Now>,
}

#[derive(Debug)]
struct Held {
    key: SessionKey,
    session: SessionId,
    subscribed: bool,
    /// Whether the session's tickets are over: the key is remembered, and gives nothing.
    has_lapsed: bool,
}

/// Whom to answer. A call that waits keeps it; a client that is gone is answered into nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reply {
    pub(crate) conn: ConnId,
    pub(crate) id: RequestId,
    /// The method's name, for the log.
    pub(crate) method: &'static str,
}

impl Reply {
    /// Whether it answers this call.
    pub(crate) fn is_for(&self, (conn, id): &CallKey) -> bool {
        self.conn == *conn && self.id == *id
    }

    /// Answers with a result.
    pub(crate) fn result(&self, cx: &mut Ctx<'_, '_>, result: &impl Serialize) {
        self.send(cx, result_line(&self.id, result));
    }

    /// Answers with a refusal.
    pub(crate) fn refuse(&self, cx: &mut Ctx<'_, '_>, refusal: Refusal) {
        cx.log(LogEvent::IpcError { method: self.method, code: refusal.as_code() });
        self.send(cx, error_line(Some(&self.id), refusal.into()));
    }

    fn send(&self, cx: &mut Ctx<'_, '_>, line: Vec<u8>) {
        cx.answer((self.conn, self.id.clone()), line);
    }
}

impl Ipc {
    /// The socket a connection came through; none when it is gone.
    pub(crate) fn tier(&self, conn: ConnId) -> Option<Tier> {
        self.connections.get(&conn).map(|connection| connection.tier)
    }

    /// The session that `conn` registered under a key.
    pub(crate) fn session(&self, conn: ConnId, key_hash: &str) -> Option<SessionId> {
        Some(self.connections.get(&conn)?.held.get(key_hash)?.session)
    }

    /// Makes a session's key this connection's.
    pub(crate) fn hold(&mut self, conn: ConnId, key: SessionKey, row: &SessionRow) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            // On the other socket a person's own program may speak for a session too.
            if let Some(host) = connection.lineage.host
                && connection.tier == Tier::Agent
                && !row.is_cli()
            {
                self.hosts.insert(host);
                if self.hosts.len() > HOSTS
                    && let Some(oldest) = self.hosts.iter().copied().min_by_key(|host| host.start)
                {
                    self.hosts.remove(&oldest);
                }
            }
            let held = connection.held.entry(row.key_hash.clone()).or_insert(Held {
                key,
                session: row.id,
                subscribed: false,
                has_lapsed: false,
            });
            held.session = row.id;
        }
        // A fresh ticket counts for every connection that shares the key.
        self.mark_lapsed(row, false);
    }

    /// Makes every connection that holds the key of `sibling_hash` hold this session too.
    pub(crate) fn hold_beside(&mut self, sibling_hash: &str, key: &SessionKey, row: &SessionRow) {
        let holders = self.connections.iter().filter(|(_, it)| it.held.contains_key(sibling_hash));
        for conn in holders.map(|(conn, _)| *conn).collect::<Vec<_>>() {
            self.hold(conn, key.clone(), row);
        }
    }

    /// The tickets of a session are over: nobody holds it until somebody registers it again.
    pub(crate) fn lapse(&mut self, row: &SessionRow) {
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

    /// Whether the client runs in an agent's shell: one of its ancestors runs an agent.
    pub(crate) fn is_in_agents_shell(&self, conn: ConnId) -> bool {
        let connection = self.connections.get(&conn);
        connection.is_some_and(|connection| {
            connection.lineage.ancestors.iter().any(|process| self.hosts.contains(process))
        })
    }

    /// Whether any connection holds the session's key.
    pub(crate) fn holds(&self, row: &SessionRow) -> bool {
        self.connections.values().any(|connection| {
            let held = connection.held.get(&row.key_hash);
            held.is_some_and(|held| held.session == row.id && !held.has_lapsed)
        })
    }

    /// Takes a session's key from every connection.
    pub(crate) fn release(&mut self, row: &SessionRow) {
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

    /// Sends notices to `conn` from now on, until `until` where there is one.
    pub(crate) fn follow_notices(&mut self, conn: ConnId, lines: Lines, until: Option<Now>) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.notices = Some(Following { lines, until });
        }
    }

    /// Who hears of notices, and whether with their lines.
    pub(crate) fn notice_followers(&self, now: Now) -> impl Iterator<Item = (ConnId, Lines)> {
        self.connections.iter().filter_map(move |(conn, connection)| {
            let following = connection.notices?;
            let goes_on = |until: Now| now.wall < until.wall && now.mono < until.mono;
            following.until.is_none_or(goes_on).then_some((*conn, following.lines))
        })
    }

    /// Sends changes of conversations to `conn` from now on.
    pub(crate) fn follow_conv(&mut self, conn: ConnId) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.conv = true;
        }
    }

    /// Who hears of changes of conversations.
    pub(crate) fn conv_followers(&self) -> impl Iterator<Item = ConnId> {
        self.connections.iter().filter(|(_, connection)| connection.conv).map(|(conn, _)| *conn)
    }

    /// From now on a connection hears of what the person's agents exchange.
    pub(crate) fn follow_agents(&mut self, conn: ConnId) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.agents = true;
        }
    }

    /// Who hears of that.
    pub(crate) fn agent_followers(&self) -> impl Iterator<Item = ConnId> {
        self.connections.iter().filter(|(_, connection)| connection.agents).map(|(conn, _)| *conn)
    }

    /// Who asked for events of any kind.
    pub(crate) fn followers(&self) -> impl Iterator<Item = ConnId> {
        let asked = |connection: &Connection| {
            let is_told = connection.conv || connection.agents || connection.notices.is_some();
            is_told || connection.held.values().any(|held| held.subscribed)
        };
        self.connections.iter().filter(move |(_, it)| asked(it)).map(|(conn, _)| *conn)
    }

    /// Who hears of the session's events, each with the key it registered.
    pub(crate) fn subscribers(
        &self,
        session: SessionId,
    ) -> impl Iterator<Item = (ConnId, &SessionKey)> {
        self.connections.iter().flat_map(move |(conn, connection)| {
            let subscribed =
                move |held: &&Held| held.session == session && held.subscribed && !held.has_lapsed;
            connection.held.values().filter(subscribed).map(|held| (*conn, &held.key))
        })
    }
}

/// A client connected.
pub(crate) fn opened(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    conn: ConnId,
    tier: Tier,
    lineage: Lineage,
) {
    let connection = Connection {
        tier,
        lineage,
        held: BTreeMap::new(),
        notices: None,
        conv: false,
        agents: false,
    };
    engine.ipc.connections.insert(conn, connection);
    cx.log(LogEvent::IpcOpen { conn: conn.0, tier: tier.as_str() });
}

/// A client is gone: sessions that nobody else holds are kept.
pub(crate) fn closed(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    conn: ConnId,
) -> Result<(), StoreError> {
    engine.calls.closed(conn);
    if engine.waiters.closed(conn) {
        engine.presence.changed();
    }
    let Some(connection) = engine.ipc.connections.remove(&conn) else { return Ok(()) };
    cx.log(LogEvent::IpcClose { conn: conn.0 });
    for (key_hash, held) in connection.held {
        let row = rows::get(cx.tx, held.session)?.filter(|row| row.key_hash == key_hash);
        if let Some(row) = row
            && !engine.ipc.holds(&row)
            && sessions::keep(cx, &row)?
        {
            engine.presence.changed();
        }
    }
    Ok(())
}

/// The answer to a request whose write failed: nothing of it happened.
pub(crate) fn internal(conn: ConnId, id: &RequestId) -> Out {
    let line = error_line(Some(id), Refusal::code(Code::Internal).into());
    Out::IpcSend { conn, line, answers: true }
}
