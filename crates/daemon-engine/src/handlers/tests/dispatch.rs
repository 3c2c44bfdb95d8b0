//! Tests the order of the checks that refuse a request.

use serde_json::json;

use super::{connect, padded, register};
use crate::tests::fixture::DaemonEngineFixture;
use crate::turn::input::{DaemonInput, SocketTier};

const ULID: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAV";

#[test]
fn refusals_come_in_the_order_of_the_specification() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop")]);
    let agent = connect(&mut engines, 0, SocketTier::Agent);
    let admin = connect(&mut engines, 0, SocketTier::Admin);
    let nonsense = json!({"nonsense": true});
    let unheld = json!({"key": padded("unheld")});

    let cases = [
        // The tier is checked first, whether or not the method is known.
        (agent, "team.list", nonsense.clone(), "forbidden"),
        (agent, "nothing.at.all", nonsense.clone(), "forbidden"),
        (admin, "nothing.at.all", nonsense.clone(), "invalid_request"),
        // Parameters are checked before the realm, the key and the identity.
        (admin, "device.link", nonsense.clone(), "invalid_request"),
        (admin, "inbox.list", nonsense.clone(), "invalid_request"),
        (admin, "device.link", json!({}), "invalid_state"),
        (admin, "inbox.list", unheld.clone(), "not_found"),
        (agent, "inbox.list", unheld, "not_found"),
        // An unknown nested field is refused too.
        (
            admin,
            "inbox.list",
            json!({"key": padded("x"), "before": {"at": 1, "id": ULID, "x": 1}}),
            "invalid_request",
        ),
    ];

    for (conn, method, params, code) in cases {
        assert_eq!(
            engines.call(0, conn, method, params.clone()),
            Err(code.into()),
            "{method} {params}"
        );
    }
}

#[test]
fn session_key_is_checked_before_the_device_identity() {
    let mut engines = DaemonEngineFixture::homeless();
    let conn = connect(&mut engines, 0, SocketTier::Admin);
    let send = |key: &str| json!({"key": padded(key), "to": "bob/api", "parts": [{"text": "t"}]});
    assert_eq!(engines.call(0, conn, "msg.send", send("unheld")), Err("not_found".into()));
    register(&mut engines, conn, "held", json!({})).unwrap();
    assert_eq!(engines.call(0, conn, "msg.send", send("held")), Err("no_identity".into()));
    for method in ["contacts.list", "device.list", "team.list"] {
        assert_eq!(engines.call(0, conn, method, json!({})), Err("no_identity".into()), "{method}");
    }
    let status = engines.call(0, conn, "device.status", json!({})).unwrap();
    assert_eq!(status["binding"], "none");
}

#[test]
fn a_daemon_that_stops_serves_three_methods() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop")]);
    let conn = connect(&mut engines, 0, SocketTier::Admin);
    engines.turn(0, [DaemonInput::Stop]);
    for (method, served) in [
        ("daemon.health", true),
        ("daemon.status", true),
        ("device.status", false),
        ("team.list", false),
    ] {
        let id = engines.begin(0, conn, method, json!({}));
        engines.settle();
        match engines.daemons[0].answers.remove(&id) {
            Some(Ok(_)) => assert!(served, "{method}"),
            Some(Err(error)) => {
                assert_eq!((served, &error["data"]["code"]), (false, &json!("daemon_unavailable")));
            }
            // Once it has stopped, the engine answers nothing.
            None => panic!("{method} was not answered"),
        }
    }
}

#[test]
fn non_object_params_are_refused() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop")]);
    let conn = connect(&mut engines, 0, SocketTier::Admin);
    for params in [json!([]), json!("x"), json!(null)] {
        assert_eq!(engines.call(0, conn, "daemon.health", params), Err("invalid_request".into()));
    }
}

#[test]
fn key_directory_methods_are_unavailable_in_a_team() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop")]);
    let conn = connect(&mut engines, 0, SocketTier::Admin);
    let device = engines.machine(0);
    for (method, params) in [
        ("device.bind", json!({"token": "t"})),
        ("device.remove", json!({"device": device})),
        ("device.remove.preview", json!({"device": device})),
        ("device.link", json!({})),
        ("device.login", json!({})),
        ("device.login.status", json!({"waitMs": 1_000})),
        ("identity.replace", json!({})),
        ("directory.erase", json!({})),
    ] {
        assert_eq!(engines.call(0, conn, method, params), Err("invalid_state".into()), "{method}");
    }
}
