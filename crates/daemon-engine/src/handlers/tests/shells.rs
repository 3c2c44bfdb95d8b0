//! Tests how calls from an agent's shell are detected, and which of them are refused.

use messaging_ipc::methods::Method;
use serde_json::{Value, json};

use super::{padded, register};
use crate::tests::fixture::DaemonEngineFixture;
use crate::turn::input::{ClientProcessAncestry, ConnId, DaemonInput, ProcessId, SocketTier};

const CLAUDE: ProcessId = ProcessId { pid: 40, start: 7 };
const TERMINAL: ProcessId = ProcessId { pid: 30, start: 3 };

/// Opens a connection from a process with these ancestors. The first ancestor is not a shell.
fn connect(
    engines: &mut DaemonEngineFixture,
    conn: u64,
    tier: SocketTier,
    ancestors: &[ProcessId],
) -> u64 {
    let lineage = ClientProcessAncestry {
        host: ancestors.first().copied(),
        ancestors: ancestors.to_vec(),
        shows_person: true,
        ..ClientProcessAncestry::default()
    };
    engines.open_client(0, conn, tier, lineage);
    conn
}

/// Makes a call that only the person may make, and returns its result.
fn act(engines: &mut DaemonEngineFixture, conn: u64) -> Result<Value, String> {
    engines.call(0, conn, "channel.create", json!({"name": format!("c{conn}"), "persons": []}))
}

#[test]
fn person_only_action_is_refused_only_in_an_agents_shell() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop")]);
    let make = ProcessId { pid: 41, start: 9 };
    let early = connect(&mut engines, 901, SocketTier::Admin, &[make, CLAUDE, TERMINAL]);
    assert!(act(&mut engines, early).is_ok(), "no agent is known yet");

    let server = connect(&mut engines, 902, SocketTier::Agent, &[CLAUDE, TERMINAL]);
    register(&mut engines, server, "agent", json!({})).unwrap();
    assert_eq!(act(&mut engines, early).unwrap_err(), "forbidden");
    let list = engines.call(0, early, "channel.leave", json!({"name": "c901"}));
    assert_eq!(list.unwrap_err(), "forbidden");
    for method in Method::ALL {
        let is_refused = engines.call(0, early, method.name(), json!({"unknown": 1}))
            == Err("forbidden".to_owned());
        assert_eq!(is_refused, !method.is_open_to_agents_shell(), "{method}");
    }
    let as_terminal = json!({"key": padded("agent"), "agent": "cli"});
    let unseen = connect(&mut engines, 906, SocketTier::Agent, &[]);
    assert_eq!(engines.call(0, unseen, "session.register", as_terminal).unwrap_err(), "forbidden");
    let terminal = json!({"key": padded("cli"), "agent": "cli"});
    assert_eq!(
        engines.call(0, early, "session.register", terminal.clone()).unwrap_err(),
        "forbidden"
    );

    // The agent's shell outlives its server.
    engines.input(0, DaemonInput::IpcClosed { conn: ConnId(server) });
    assert_eq!(act(&mut engines, early).unwrap_err(), "forbidden");

    // Allowed: the person's own terminal, in which the agent runs; a process that has reused the
    // agent's pid; and a client with no visible ancestors.
    let again = ProcessId { start: 8, ..CLAUDE };
    for (conn, ancestors) in [(903, &[TERMINAL][..]), (904, &[again, TERMINAL]), (905, &[])] {
        let conn = connect(&mut engines, conn, SocketTier::Admin, ancestors);
        assert!(act(&mut engines, conn).is_ok(), "{conn}");
        let named = json!({"key": padded(&format!("cli{conn}")), "agent": "cli"});
        assert!(engines.call(0, conn, "session.register", named).is_ok());
    }
}

#[test]
fn desktop_program_registering_a_session_does_not_mark_others_as_agents() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop")]);
    let desktop = connect(&mut engines, 901, SocketTier::Admin, &[TERMINAL]);
    register(&mut engines, desktop, "agent", json!({})).unwrap();
    let other = connect(&mut engines, 902, SocketTier::Admin, &[TERMINAL]);
    assert!(act(&mut engines, other).is_ok());
}
