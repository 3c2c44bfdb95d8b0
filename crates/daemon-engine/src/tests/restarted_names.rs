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
    engines: &mut DaemonEngineFixture,
    conn: u64,
    [harness, server]: [ProcessId; 2],
) -> String {
    let lineage = ClientProcessAncestry {
        process: Some(server),
        host: Some(harness),
        ancestors: vec![harness],
        ..Default::default()
    };
    engines.open_client(0, conn, SocketTier::Agent, lineage);
    let params = json!({"key": format!("the-key-of-the-window-with-number-{conn}"), "agent": "codex", "name": "shop", "folder": "/shop"});
    engines.call(0, conn, "session.register", params).unwrap()["name"].as_str().unwrap().to_owned()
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
        let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop")]);
        register(&mut engines, 901, first);
        if has_closed {
            engines.input(0, DaemonInput::IpcClosed { conn: ConnId(901) });
        }
        engines.restart(0);
        engines.restart(0);

        assert_eq!(register(&mut engines, 902, newcomer), expected, "{first:?}");
        if expected == "shop-2" {
            assert_eq!(register(&mut engines, 901, first), "shop");
        }
    }
}

#[test]
fn hooks_that_run_before_its_server_returns_do_not_give_an_agents_name_away() {
    for hook_count in 0..4 {
        let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop")]);
        register(&mut engines, 901, [running(1), running(2)]);
        engines.restart(0);

        for conn in (0..hook_count).map(|number| 910 + number) {
            let hook = ClientProcessAncestry {
                process: Some(ended(conn)),
                host: Some(running(1)),
                ancestors: vec![running(1)],
                ..Default::default()
            };
            engines.open_client(0, conn, SocketTier::Agent, hook);
            let params = json!({"key": "the-key-of-the-window-with-number-901", "agent": "codex", "name": "shop", "hooks": true});
            engines.call(0, conn, "session.register", params).unwrap();
            engines.input(0, DaemonInput::IpcClosed { conn: ConnId(conn) });
        }

        assert_eq!(
            register(&mut engines, 902, [running(10), running(11)]),
            "shop-2",
            "{hook_count}"
        );
        assert_eq!(register(&mut engines, 901, [running(1), running(2)]), "shop");
    }
}
