//! Tests creating, inviting to, joining and administering a team, against a scripted daemon.

use messaging_client::testing::{FakeDaemon, Step};
use messaging_core::code::Code;
use messaging_ipc::error::Refusal;
use serde_json::{Value, json};

use crate::asking::{MACHINE, ULID};
use crate::run::{OutputExt as _, fed, last, with};

const BOB: &str = "2qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURoI";
const TICKET: &str = "messaging1.eyJzZWNyZXQiOiJ4In0";

fn team() -> Value {
    let member = |machine: &str, person: &str, label: &str, role: &str| {
        json!({"machine": machine, "enc": MACHINE, "person": person, "label": label, "role": role, "online": false,
            "addedAt": 1_767_225_600_000_u64})
    };
    let mut own = member(MACHINE, "alice", "desk", "admin");
    own["self"] = json!(true);
    json!({"team": MACHINE, "name": "garden", "relay": "ws://127.0.0.1:1/v1/connect", "card": "messaging-team.abc",
        "seq": 4, "hash": MACHINE, "members": [own, member(BOB, "bob", "laptop", "member")],
        "invites": [{"inviteId": ULID, "person": "carol", "expires": 1_767_312_000_000_u64, "by": MACHINE}]})
}

fn daemon() -> FakeDaemon {
    FakeDaemon::start(|method, params| match method {
        "team.create" => Step::Result(
            json!({"team": MACHINE, "device": MACHINE, "person": params["person"], "label": params["label"]}),
        ),
        "team.join" => Step::Result(
            json!({"team": MACHINE, "device": MACHINE, "person": "bob", "label": params["label"],
            "role": "member"}),
        ),
        "team.invite" => {
            Step::Result(json!({"inviteId": ULID, "ticket": TICKET, "person": params["person"],
            "expires": 1_767_312_000_000_u64}))
        }
        "device.list" => Step::Result(json!({"devices": []})),
        "team.revoke" => Step::Result(json!({"ok": true})),
        "team.list" => Step::Result(team()),
        "team.role" => {
            let mut member = team()["members"][1].clone();
            member["role"] = params["role"].clone();
            Step::Result(json!({"member": member}))
        }
        "team.remove" => Step::Result(
            json!({"machine": params["machine"], "self": params["machine"] == MACHINE}),
        ),
        _ => Step::Refuse(Refusal::code(Code::NotFound)),
    })
}

#[test]
fn team_create_prints_the_next_steps() {
    let daemon = daemon();
    let create = |relay: &str, name: &str, more: &[&str]| {
        let args = ["team", "create", "--relay", relay, "--name", name, "--person", "alice"];
        with(&daemon, &[&args[..], more].concat())
    };
    let ran = create("ws://127.0.0.1:1/v1/connect", "garden", &["--label", "desk"]);
    insta::assert_snapshot!("team_create_prints_the_next_steps", ran.transcript(daemon.home()));

    // Without a label, one is derived from the hostname, whatever that is.
    let ran = create("ws://127.0.0.1:1/v1/connect", "garden", &[]);
    assert_eq!(ran.status, 0, "{ran:?}");
    let label = last(&daemon, "team.create").unwrap()["label"].as_str().unwrap().to_owned();
    assert!(messaging_core::ids::Label::parse(&label).is_ok());

    let ran = create("ws://relay.example/v1/connect", "g", &[]);
    assert_eq!(ran.status, 2, "an open relay address is refused before anything is asked");
}

#[test]
fn a_ticket_is_printed_once_on_stdout_alone() {
    let daemon = daemon();
    let ran = with(&daemon, &["team", "invite", "dave", "--expires", "2h"]);
    assert_eq!((ran.status, ran.stdout), (0, format!("{TICKET}\n")));
    assert!(!ran.stderr.contains(TICKET) && ran.stderr.contains("works once"), "{}", ran.stderr);
    assert_eq!(last(&daemon, "team.invite"), Some(json!({"person": "dave", "ttlMs": 7_200_000})));
    let ran = with(&daemon, &["team", "invite", "dave", "--json"]);
    assert_eq!((ran.json()["ticket"].as_str(), ran.stderr.as_str()), (Some(TICKET), ""));
    let ran = with(&daemon, &["team", "invite", "dave", "-q"]);
    assert_eq!(ran.stderr, "");
    assert_eq!(with(&daemon, &["team", "invite", "me"]).status, 2);
    for bad in ["8d", "59s", "soon"] {
        assert_eq!(with(&daemon, &["team", "invite", "dave", "--expires", bad]).status, 2);
    }
}

#[test]
fn invite_warns_when_the_relay_is_on_loopback() {
    for (relay, is_local) in
        [("ws://127.0.0.1:1/v1/connect", true), ("wss://relay.example/v1/connect", false)]
    {
        let daemon = FakeDaemon::start(move |method, params| match method {
            "team.list" => {
                let mut team = team();
                team["relay"] = json!(relay);
                Step::Result(team)
            }
            "team.invite" => Step::Result(json!({"inviteId": ULID, "ticket": TICKET,
                "person": params["person"], "expires": 1_767_312_000_000_u64})),
            _ => Step::Refuse(Refusal::code(Code::NotFound)),
        });
        let ran = with(&daemon, &["team", "invite", "dave"]);
        assert_eq!(ran.stderr.contains("works only on this computer"), is_local, "{}", ran.stderr);
    }
}

#[test]
fn a_ticket_is_taken_from_standard_input_alone() {
    let daemon = daemon();
    for input in [TICKET.to_owned(), format!("\n  {TICKET}\r\n"), format!("{TICKET}\nmore")] {
        let ran = fed(daemon.home(), input.as_bytes(), &["team", "join", "--label", "laptop"]);
        assert_eq!(ran.status, 0, "{ran:?}");
        assert_eq!(last(&daemon, "team.join"), Some(json!({"ticket": TICKET, "label": "laptop"})));
        assert!(!ran.stdout.contains(TICKET));
        assert!(ran.stderr.contains("`messaging contact list`"), "{ran:?}");
    }
    let calls = daemon.seen().len();
    for input in ["", "\n\n", &"x".repeat(5_000)] {
        assert_eq!(
            fed(daemon.home(), input.as_bytes(), &["team", "join", "--label", "laptop"]).status,
            2
        );
    }
    for endless in ["y\n".repeat(20_000), "y".repeat(65_536)] {
        let ran = fed(daemon.home(), endless.as_bytes(), &["team", "join", "--label", "laptop"]);
        assert!(ran.status == 2 && ran.stderr.contains("first 1000 lines or 64 KiB"), "{ran:?}");
    }
    let ran = with(&daemon, &["team", "join", TICKET]);
    assert_eq!((ran.status, ran.stderr.contains("eyJ")), (2, false), "{ran:?}");
    assert!(ran.stderr.contains("standard input"));
    assert_eq!(daemon.seen().len(), calls);
}

#[test]
fn machines_and_invites_are_tables() {
    let daemon = daemon();
    let ran = with(&daemon, &["team", "list", "--header"]);
    insta::assert_snapshot!("machines_and_invites_are_tables", ran.transcript(daemon.home()));
    assert_eq!(with(&daemon, &["team", "ls", "--json"]).json(), team());
    let ran = with(&daemon, &["team", "card"]);
    assert_eq!(ran.stdout, "messaging-team.abc\n");
    let ran = with(&daemon, &["team", "revoke", ULID]);
    assert_eq!(
        (ran.stdout.as_str(), last(&daemon, "team.revoke")),
        ("revoked\n", Some(json!({"inviteId": ULID})))
    );
}

#[test]
fn device_is_named_by_person_at_label_or_by_id() {
    let daemon = daemon();
    for name in ["bob@laptop", BOB] {
        let ran = with(&daemon, &["team", "role", name, "admin"]);
        assert_eq!((ran.status, ran.stdout.as_str()), (0, "bob@laptop is now admin\n"));
        assert_eq!(last(&daemon, "team.role"), Some(json!({"machine": BOB, "role": "admin"})));
        let ran = with(&daemon, &["team", "remove", name, "--yes"]);
        assert_eq!((ran.status, ran.stdout.as_str()), (0, "removed bob@laptop\n"));
        assert_eq!(last(&daemon, "team.remove"), Some(json!({"machine": BOB})));
    }
    assert_eq!(with(&daemon, &["team", "role", "eve@x", "admin"]).status, 6);
}

#[test]
fn a_person_is_removed_with_everything() {
    let daemon = daemon();
    assert_eq!(with(&daemon, &["team", "remove", "bob"]).status, 2);
    assert_eq!(last(&daemon, "team.remove"), None);
    let ran = with(&daemon, &["team", "remove", "bob", "--yes"]);
    assert_eq!((ran.status, ran.stdout.as_str()), (0, "removed bob@laptop\n"));
    assert_eq!(last(&daemon, "team.remove"), Some(json!({"machine": BOB})));
    // Removing a person who has not joined yet revokes their invite.
    let ran = with(&daemon, &["team", "remove", "carol", "--yes", "--json"]);
    assert_eq!(ran.json(), json!({"removed": [], "revoked": [ULID]}));
    assert_eq!(last(&daemon, "team.revoke"), Some(json!({"inviteId": ULID})));
    let before = daemon.seen().iter().filter(|(method, _)| method == "team.remove").count();
    assert_eq!(with(&daemon, &["team", "remove", "alice", "--yes"]).status, 2, "that is oneself");
    assert_eq!(with(&daemon, &["team", "remove", "eve", "--yes"]).status, 6);
    let after = daemon.seen().iter().filter(|(method, _)| method == "team.remove").count();
    assert_eq!(after, before);
}

#[test]
fn removing_and_leaving_are_confirmed() {
    let daemon = daemon();
    for args in [&["team", "remove", "bob@laptop"][..], &["team", "leave"]] {
        let ran = with(&daemon, args);
        assert_eq!(ran.status, 2, "{ran:?}");
    }
    assert_eq!(last(&daemon, "team.remove"), None);
    let ran = with(&daemon, &["team", "leave", "--yes"]);
    assert_eq!((ran.status, ran.stdout.as_str()), (0, "left the team\n"));
    assert_eq!(last(&daemon, "team.remove"), Some(json!({"machine": MACHINE})));
}
