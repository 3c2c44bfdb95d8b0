//! Tests that process 1 counts as an agent's host only if it has started that agent's server.
//! Spec: §8.2 "Sessions"

use serde_json::json;

use super::fixture::DaemonEngineFixture;
use crate::turn::input::{ClientProcessAncestry, ProcessId, SocketTier};

const INIT: ProcessId = ProcessId { pid: 1, start: 1 };
const HARNESS: ProcessId = ProcessId { pid: 20, start: 2 };

/// Describes a process whose first ancestor is its host.
fn below(pid: u32, ancestors: &[ProcessId]) -> ClientProcessAncestry {
    ClientProcessAncestry {
        process: Some(ProcessId { pid, start: 3 }),
        host: ancestors.first().copied(),
        ancestors: ancestors.to_vec(),
        shows_person: true,
        ..ClientProcessAncestry::default()
    }
}

#[test]
fn server_that_process_1_has_adopted_does_not_lock_the_person_out() {
    let key =
        json!({"key": "the-key-of-the-server-in-a-container", "agent": "mcp", "name": "shop"});
    for (first_ancestors, is_refused) in [(&[HARNESS, INIT][..], false), (&[INIT], true)] {
        for is_restarted in [false, true] {
            let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop")]);
            engines.open_client(0, 900, SocketTier::Agent, below(30, first_ancestors));
            engines.call(0, 900, "session.register", key.clone()).unwrap();
            if is_restarted {
                engines.restart(0);
            }

            engines.open_client(0, 901, SocketTier::Agent, below(30, &[INIT]));
            engines.call(0, 901, "session.register", key.clone()).unwrap();

            engines.open_client(0, 902, SocketTier::Admin, below(40, &[INIT]));
            let invited = engines.call(0, 902, "team.invite", json!({"person": "bob"}));
            assert_eq!(
                invited.err().as_deref(),
                is_refused.then_some("forbidden"),
                "{is_restarted}"
            );
        }
    }
}
