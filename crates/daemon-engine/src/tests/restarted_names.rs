//! Who gets a window's name and mail while that window has yet to reconnect to a new daemon.

use serde_json::json;

use super::fixture::{DaemonEngineFixture, RUNNING_PID};
use crate::turn::input::{ClientProcessAncestry, ConnId, DaemonInput, ProcessId, SocketTier};

const fn running(start: u64) -> ProcessId {
    ProcessId { pid: RUNNING_PID, start }
}

const fn ended(start: u64) -> ProcessId {
    ProcessId { pid: 9, start }
}

/// Registers a window in the folder `shop`, and returns its name.
fn register(
    bench: &mut DaemonEngineFixture,
    conn: u64,
    [harness, server]: [ProcessId; 2],
) -> String {
    let lineage = ClientProcessAncestry {
        process: Some(server),
        host: Some(harness),
        ancestors: vec![harness],
        ..Default::default()
    };
    bench.open_client(0, conn, SocketTier::Agent, lineage);
    let params = json!({"key": format!("the-key-of-the-window-with-number-{conn}"), "agent": "codex", "name": "shop", "folder": "/shop"});
    bench.call(0, conn, "session.register", params).unwrap()["name"].as_str().unwrap().to_owned()
}

#[test]
fn an_agent_keeps_its_name_across_restarts_for_as_long_as_it_runs() {
    let newcomer = [running(10), running(11)];
    for (first, has_closed, expected) in [
        ([running(1), running(2)], false, "shop-2"),
        ([running(1), ended(2)], false, "shop-2"),
        ([running(10), running(2)], false, "shop-2"),
        ([running(10), ended(2)], false, "shop"),
        ([ended(1), ended(2)], false, "shop"),
        ([running(1), ended(2)], true, "shop"),
    ] {
        let mut bench = DaemonEngineFixture::connected(&[("alice", "laptop")]);
        register(&mut bench, 901, first);
        if has_closed {
            bench.input(0, DaemonInput::IpcClosed { conn: ConnId(901) });
        }
        bench.restart(0);
        bench.restart(0);

        assert_eq!(register(&mut bench, 902, newcomer), expected, "{first:?}");
        if expected == "shop-2" {
            assert_eq!(register(&mut bench, 901, first), "shop");
        }
    }
}
