//! Tests sessions: naming, takeover, staying addressable after a disconnect, terminals and hosts.

use serde_json::json;

use super::{connect, padded, register};
use crate::tests::fixture::DaemonEngineFixture;
use crate::turn::input::{ConnId, DaemonInput, SocketTier};

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Starts a daemon without a team. Sessions need none, and without a relay connection days can be
/// simulated quickly.
fn alone() -> (DaemonEngineFixture, u64) {
    let mut engines = DaemonEngineFixture::homeless();
    let conn = connect(&mut engines, 0, SocketTier::Admin);
    (engines, conn)
}

/// Registers a session and returns its assigned name.
fn name(
    engines: &mut DaemonEngineFixture,
    conn: u64,
    key: &str,
    more: serde_json::Value,
) -> String {
    register(engines, conn, key, more).unwrap()["name"].as_str().unwrap().to_owned()
}

#[test]
fn a_session_gets_its_kinds_name_and_its_full_address() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop")]);
    let conn = connect(&mut engines, 0, SocketTier::Agent);
    let answer = register(&mut engines, conn, "a", json!({})).unwrap();
    assert_eq!(
        answer,
        json!({"key": padded("a"), "name": "codex", "address": "alice/codex@laptop", "takenOver": false,
               "unread": 0})
    );
    let mut engines = DaemonEngineFixture::homeless();
    let conn = connect(&mut engines, 0, SocketTier::Agent);
    let answer = register(&mut engines, conn, "a", json!({"name": "api"})).unwrap();
    assert!(answer.get("address").is_none(), "{answer}");
}

#[test]
fn a_taken_name_gets_a_suffix_and_stays_a_name() {
    let (mut engines, conn) = alone();
    let names: Vec<String> = ["a", "b", "c"]
        .iter()
        .map(|key| name(&mut engines, conn, key, json!({"name": "api"})))
        .collect();
    assert_eq!(names, ["api", "api-2", "api-3"]);
    let long = "x".repeat(64);
    assert_eq!(name(&mut engines, conn, "d", json!({"name": long})), long);
    assert_eq!(
        name(&mut engines, conn, "e", json!({"name": long})),
        format!("{}-2", "x".repeat(62))
    );
}

#[test]
fn registration_fails_when_name_suffixes_or_session_slots_run_out() {
    let (mut engines, conn) = alone();
    for n in 1..=99 {
        let expected = if n == 1 { "api".to_owned() } else { format!("api-{n}") };
        assert_eq!(name(&mut engines, conn, &format!("k{n}"), json!({"name": "api"})), expected);
    }
    let full = register(&mut engines, conn, "k100", json!({"name": "api"}));
    assert_eq!(full, Err("rate_limited".into()));
    for n in 100..=200 {
        register(&mut engines, conn, &format!("k{n}"), json!({"name": format!("other-{n}")}))
            .unwrap();
    }
    let full = register(&mut engines, conn, "k201", json!({"name": "one-too-many"}));
    assert_eq!(full, Err("rate_limited".into()));
    // A key that is already registered can register again.
    assert!(register(&mut engines, conn, "k7", json!({})).is_ok());
}

#[test]
fn a_key_registers_again_as_itself() {
    let (mut engines, conn) = alone();
    assert_eq!(name(&mut engines, conn, "a", json!({"name": "api", "repo": "r"})), "api");
    let second = connect(&mut engines, 0, SocketTier::Admin);
    assert_eq!(name(&mut engines, second, "a", json!({"name": "ignored"})), "api");
    assert_eq!(engines.count(0, "SELECT count(*) FROM sessions"), 1);
    assert_eq!(engines.count(0, "SELECT count(*) FROM sessions WHERE repo IS NULL"), 1);
    // The session counts as disconnected only when its last connection closes.
    engines.input(0, DaemonInput::IpcClosed { conn: ConnId(conn) });
    assert_eq!(engines.count(0, "SELECT count(*) FROM sessions WHERE kept_at IS NULL"), 1);
    engines.input(0, DaemonInput::IpcClosed { conn: ConnId(second) });
    assert_eq!(engines.count(0, "SELECT count(*) FROM sessions WHERE kept_at IS NOT NULL"), 1);
}

#[test]
fn the_store_holds_no_key() {
    let (mut engines, conn) = alone();
    register(&mut engines, conn, "secret", json!({})).unwrap();
    let sql = format!("SELECT count(*) FROM sessions WHERE key_hash LIKE '%{}%'", padded("secret"));
    assert_eq!(engines.count(0, &sql), 0);
    assert_eq!(engines.count(0, "SELECT length(key_hash) FROM sessions"), 43);
}

#[test]
fn new_session_of_the_same_kind_inherits_an_ended_name_and_unread_mail() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
    let [writer, api] = engines.sessions([(1, "writer"), (0, "api")]);
    engines.advance(5_000);
    let read = engines.send(&writer, "alice/api", "read");
    engines.send(&writer, "alice/api", "unread");
    engines.ask(&api, "item.read", json!({"id": read})).unwrap();
    let sent = engines.send(&api, "bob/writer", "unsettled");
    engines.leave(&api);

    let conn = connect(&mut engines, 0, SocketTier::Agent);
    let answer =
        register(&mut engines, conn, "other-kind", json!({"name": "api", "agent": "opencode"}));
    assert_eq!(answer.unwrap()["name"], "api-2");
    let answer = register(&mut engines, conn, "successor", json!({"name": "api"})).unwrap();
    assert_eq!(
        (&answer["name"], &answer["takenOver"], &answer["unread"]),
        (&json!("api"), &json!(true), &json!(1))
    );
    let key = json!({"key": padded("successor")});
    let inbox = engines.call(0, conn, "inbox.list", key).unwrap();
    assert_eq!(inbox["items"].as_array().unwrap().len(), 1);
    assert_eq!(inbox["items"][0]["preview"], "unread");
    let item = json!({"key": padded("successor"), "id": sent});
    assert_eq!(engines.call(0, conn, "item.read", item).unwrap()["kind"], "sent");
    // Read mail stays with the old key, which gets another name when it registers again.
    let old = connect(&mut engines, 0, SocketTier::Agent);
    let params = json!({"key": api.key, "agent": "codex", "name": "api"});
    assert_eq!(engines.call(0, old, "session.register", params).unwrap()["name"], "api-3");
    let inbox = engines.call(0, old, "inbox.list", json!({"key": api.key})).unwrap();
    assert_eq!(inbox["items"][0]["preview"], "read");
}

#[test]
fn ended_session_is_retained_for_a_day() {
    let (mut engines, conn) = alone();
    register(&mut engines, conn, "a", json!({"name": "api"})).unwrap();
    let key = json!({"key": padded("a")});
    engines.call(0, conn, "session.unregister", key.clone()).unwrap();
    assert_eq!(
        engines.call(0, conn, "inbox.list", key),
        Err("not_found".into()),
        "the key is gone"
    );
    engines.advance(DAY_MS - 120_000);
    assert_eq!(engines.count(0, "SELECT count(*) FROM sessions WHERE closed_at IS NULL"), 1);
    engines.advance(180_000);
    assert_eq!(engines.count(0, "SELECT count(*) FROM sessions WHERE closed_at IS NULL"), 0);
    assert_eq!(name(&mut engines, conn, "b", json!({"name": "api", "agent": "opencode"})), "api");
}

#[test]
fn restart_keeps_sessions_and_starts_their_one_day_retention() {
    let (mut engines, conn) = alone();
    register(&mut engines, conn, "a", json!({"name": "api"})).unwrap();
    register(&mut engines, conn, "t", json!({"name": "term", "agent": "cli"})).unwrap();
    engines.advance(DAY_MS);
    engines.restart(0);
    engines.advance(DAY_MS - 120_000);
    assert_eq!(engines.count(0, "SELECT count(*) FROM sessions WHERE closed_at IS NULL"), 2);
    engines.advance(180_000);
    let left = "SELECT count(*) FROM sessions WHERE closed_at IS NULL AND agent = 'cli'";
    assert_eq!(engines.count(0, left), 1, "a terminal's session has no end of its own");
}

#[test]
fn a_terminals_session_is_neither_kept_nor_taken_over() {
    let (mut engines, conn) = alone();
    assert_eq!(name(&mut engines, conn, "t", json!({"name": "cli", "agent": "cli"})), "cli");
    engines.input(0, DaemonInput::IpcClosed { conn: ConnId(conn) });
    assert_eq!(engines.count(0, "SELECT count(*) FROM sessions WHERE kept_at IS NULL"), 1);
    engines.advance(3 * DAY_MS);
    let conn = connect(&mut engines, 0, SocketTier::Admin);
    assert_eq!(name(&mut engines, conn, "u", json!({"name": "cli", "agent": "cli"})), "cli-2");
    assert_eq!(name(&mut engines, conn, "t", json!({"agent": "cli"})), "cli");
    engines.call(0, conn, "session.unregister", json!({"key": padded("t")})).unwrap();
    assert_eq!(name(&mut engines, conn, "v", json!({"name": "cli", "agent": "cli"})), "cli");
}

#[test]
fn session_update_changes_only_given_fields_and_null_clears() {
    let (mut engines, conn) = alone();
    register(
        &mut engines,
        conn,
        "a",
        json!({"name": "api", "repo": "r", "branch": "b", "doing": "d"}),
    )
    .unwrap();
    let update =
        json!({"key": padded("a"), "state": "busy", "tier": "push", "repo": null, "branch": ""});
    engines.call(0, conn, "session.update", update).unwrap();
    let row =
        "SELECT count(*) FROM sessions WHERE state = 'busy' AND tier = 'push' AND repo IS NULL
               AND branch IS NULL AND doing = 'd'";
    assert_eq!(engines.count(0, row), 1);
    let since = engines.count(0, "SELECT since FROM sessions");
    engines.advance(5_000);
    let same = json!({"key": padded("a"), "state": "busy"});
    engines.call(0, conn, "session.update", same).unwrap();
    assert_eq!(engines.count(0, "SELECT since FROM sessions"), since, "it was busy already");
    for bad in
        [json!({"key": padded("a"), "name": "x"}), json!({"key": padded("a"), "state": null})]
    {
        assert_eq!(engines.call(0, conn, "session.update", bad), Err("invalid_request".into()));
    }
}

#[test]
fn session_host_must_match_the_agent_kind_and_is_cleared_when_omitted() {
    let (mut engines, conn) = alone();
    let host = |kind: &str, location: &str, pid: u64| {
        json!({"agent": "opencode", "host": {
            "kind": kind, "location": location, "sessionID": "s", "pid": pid}})
    };
    for (more, fits) in [
        (host("opencode", "/home/a", 99), true),
        (host("opencode", "C:\\a", 99), true),
        (host("codex", "/home/a", 99), false),
        (host("opencode", "home/a", 99), false),
        (host("opencode", "\\\\server\\share", 99), false),
        (host("opencode", "/home/../etc", 99), false),
        (host("opencode", "/home/a", 1), false),
        (
            json!({"host": {"kind": "opencode", "location": "/a", "sessionID": "s", "pid": 9}}),
            false,
        ),
    ] {
        let answer = register(&mut engines, conn, "h", more.clone());
        if fits {
            assert!(answer.is_ok(), "{more} {answer:?}");
            assert_eq!(engines.count(0, "SELECT count(*) FROM sessions WHERE host IS NOT NULL"), 1);
        } else {
            assert_eq!(answer, Err("invalid_request".into()), "{more}");
        }
    }
    register(&mut engines, conn, "h", json!({"agent": "opencode"})).unwrap();
    assert_eq!(engines.count(0, "SELECT count(*) FROM sessions WHERE host IS NOT NULL"), 0);
}

#[test]
fn a_ticket_outside_a_host_is_refused() {
    let (mut engines, conn) = alone();
    let answer = register(&mut engines, conn, "a", json!({"ticket": "t"}));
    assert_eq!(answer, Err("invalid_request".into()));
    assert_eq!(engines.count(0, "SELECT count(*) FROM sessions"), 0);
}

#[test]
fn session_key_works_only_on_its_own_connection() {
    let (mut engines, conn) = alone();
    let other = connect(&mut engines, 0, SocketTier::Admin);
    register(&mut engines, conn, "a", json!({})).unwrap();
    for method in ["inbox.list", "session.update", "session.unregister", "events.subscribe"] {
        let key = json!({"key": padded("a")});
        assert_eq!(engines.call(0, other, method, key), Err("not_found".into()), "{method}");
    }
}

#[test]
fn presence_is_sent_again_only_when_something_changed() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop")]);
    let conn = connect(&mut engines, 0, SocketTier::Agent);
    register(&mut engines, conn, "a", json!({"name": "api"})).unwrap();
    engines.advance(5_000);
    let sent = engines.relay.presence_by(0).len();
    register(&mut engines, conn, "a", json!({})).unwrap();
    engines.call(0, conn, "session.update", json!({"key": padded("a"), "state": "idle"})).unwrap();
    engines.advance(5_000);
    assert_eq!(engines.relay.presence_by(0).len(), sent);
    engines.call(0, conn, "session.update", json!({"key": padded("a"), "state": "busy"})).unwrap();
    engines.advance(5_000);
    assert_eq!(engines.relay.presence_by(0).len(), sent + 1);
}

#[test]
fn session_ended_under_a_fast_clock_is_retained_a_day_after_correction() {
    let (mut engines, conn) = alone();
    register(&mut engines, conn, "a", json!({"name": "api"})).unwrap();
    let right = engines.now.wall;
    engines.now.wall = right.plus(1_000 * DAY_MS);
    engines.input(0, DaemonInput::IpcClosed { conn: ConnId(conn) });
    engines.now.wall = right;
    engines.advance(DAY_MS - 120_000);
    assert_eq!(engines.count(0, "SELECT count(*) FROM sessions WHERE closed_at IS NULL"), 1);
    engines.advance(300_000);
    assert_eq!(engines.count(0, "SELECT count(*) FROM sessions WHERE closed_at IS NULL"), 0);
}

#[test]
fn repeated_register_and_unregister_leaks_no_rows() {
    let (mut engines, conn) = alone();
    for n in 0..300 {
        for (agent, name) in [("codex", "api"), ("cli", "cli")] {
            let key = format!("{agent}{n}");
            register(&mut engines, conn, &key, json!({"name": name, "agent": agent})).unwrap();
            engines.call(0, conn, "session.unregister", json!({"key": padded(&key)})).unwrap();
        }
    }
    assert_eq!(engines.count(0, "SELECT count(*) FROM sessions"), 1, "the one that is kept");
}
