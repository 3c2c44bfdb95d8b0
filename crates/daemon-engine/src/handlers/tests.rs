//! Tests each rule of the IPC methods, with an in-memory database and no socket.

mod contacts;
mod dispatch;
mod inbox;
mod msg;
mod people;
mod screen;
mod session;
mod shells;
mod team;

use serde_json::{Value, json};

use crate::tests::bench::Bench;
use crate::tests::merged;
use crate::turn::input::{ConnId, In, Tier};

/// Opens a connection and returns its id.
fn connect(bench: &mut Bench, at: usize, tier: Tier) -> u64 {
    // Far above the ids that `Bench::session` assigns.
    let conn = 1_000_000 + bench.daemons.iter().map(|daemon| daemon.log.len() as u64).sum::<u64>();
    bench.input(at, In::IpcOpened { conn: ConnId(conn), tier, lineage: crate::Lineage::default() });
    conn
}

/// Registers a session and returns the response.
fn register(bench: &mut Bench, conn: u64, key: &str, more: Value) -> Result<Value, String> {
    let params = merged(json!({"key": padded(key), "agent": "codex"}), &more);
    bench.call(0, conn, "session.register", params)
}

/// Pads a key to a valid length.
fn padded(key: &str) -> String {
    format!("{key:->22}")
}
