//! Tests each rule of the IPC methods, with an in-memory database and no socket.

mod contacts;
mod dispatch;
mod inbox;
mod msg;
mod people;
mod secret_scan;
mod session;
mod shells;
mod team;

use serde_json::{Value, json};

use crate::tests::fixture::DaemonEngineFixture;
use crate::tests::merged;
use crate::turn::input::SocketTier;

/// Opens a connection and returns its id.
fn connect(engines: &mut DaemonEngineFixture, at: usize, tier: SocketTier) -> u64 {
    // Far above the ids that `DaemonEngineFixture::session` assigns.
    let conn =
        1_000_000 + engines.daemons.iter().map(|daemon| daemon.log.len() as u64).sum::<u64>();
    engines.open_client(
        at,
        conn,
        tier,
        crate::ClientProcessAncestry { shows_person: true, ..Default::default() },
    );
    conn
}

/// Registers a session and returns the response.
fn register(
    engines: &mut DaemonEngineFixture,
    conn: u64,
    key: &str,
    more: Value,
) -> Result<Value, String> {
    let params = merged(json!({"key": padded(key), "agent": "codex"}), &more);
    engines.call(0, conn, "session.register", params)
}

/// Pads a key to a valid length.
fn padded(key: &str) -> String {
    format!("{key:->22}")
}
