//! `messaging invite` and `join`, and a new host, on loopback. The lab's `test_invite.py` has a rendezvous server.

use std::net::TcpListener;

use serde_json::Value;

use crate::harness::{run, wait};
use crate::init::InitUserFixture;

pub(crate) fn free_address() -> String {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string()
}

fn line_of(invitation: &Value) -> &str {
    invitation["line"].as_str().unwrap()
}

#[test]
fn invite_changes_nothing_until_the_person_has_chosen_and_agreed() {
    let ada = InitUserFixture::new();
    for (variable, flags, expected) in [
        ("", &["--yes"][..], "--rendezvous URL"),
        ("", &[], "--rendezvous URL"),
        ("nonsense", &["--yes"], "invalid MESSAGING_RENDEZVOUS"),
        ("off", &["--yes"], "--address HOST"),
        ("https://127.0.0.1:1", &[], "server https://127.0.0.1:1"),
        ("https://127.0.0.1:1", &["--rendezvous", "127.0.0.1:2"], "server https://127.0.0.1:2"),
    ] {
        let mut command = ada.command("messaging", &["invite", "bob"]);
        command.args(flags).env("MESSAGING_RENDEZVOUS", variable);
        let ran = run(command, b"");
        assert!(ran.status == 2 && ran.stderr.contains(expected), "{ran:?}");
        assert!(!ada.path(".messaging").exists());
    }
}

#[test]
fn join_takes_the_line_as_people_paste_it() {
    let ada = InitUserFixture::new();
    let bob = InitUserFixture::new();
    let invitation = ada.json(&["invite", "bob", "--yes", "--address", &free_address()]);
    let line = line_of(&invitation);
    let (start, end) = line.split_at(150);
    let join = |input: &[u8]| run(bob.command("messaging", &["join", "-", "--yes"]), input);
    assert!(join(start.as_bytes()).stderr.contains("incomplete"));

    for pasted in [
        format!("Hi Bob,\r\n\r\n> {start}\r\n> {end}\r\n\r\nAda").into_bytes(),
        format!("“{start}\u{200b}{end}”.").into_bytes(),
        format!("```\n{line}\n```").into_bytes(),
        format!("\u{feff}{line}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect(),
    ] {
        let ran = join(&pasted);
        assert!(ran.status == 0 && ran.stdout.contains("bob@"), "{ran:?}");
    }
    let words: Vec<_> =
        ["join"].into_iter().chain(line.split(' ').map(|word| word.trim_matches('"'))).collect();
    assert_eq!(bob.json(&words)["changed"], false);
}

#[test]
fn a_later_invite_repeats_no_setup_and_ignores_the_variable() {
    let ada = InitUserFixture::new();
    ada.write(".codex/config.toml", "");
    ada.json(&["invite", "bob", "--yes", "--no-setup", "--address", &free_address()]);

    let mut command = ada.command("messaging", &["invite", "cleo", "--yes"]);
    command.env("MESSAGING_RENDEZVOUS", "https://127.0.0.1:1");
    assert_eq!(run(command, b"").stdout.lines().count(), 1);
    assert_eq!(ada.read(".codex/config.toml"), "");
    assert!(!ada.read(".messaging/relay/host.json").contains("rendezvous"));
}

#[test]
fn only_team_host_on_an_admins_device_takes_over_and_yes_removes_nobody() {
    let ada = InitUserFixture::new();
    let bob = InitUserFixture::new();
    let invitation = ada.json(&["invite", "bob", "--yes", "--address", &free_address()]);
    bob.json(&["join", line_of(&invitation), "--yes", "--label", "desk"]);
    let address = free_address();
    let host = ["team", "host", "--yes", "--address", &address];
    assert!(bob.run(&host).stderr.contains("only an admin"));

    ada.json(&["team", "role", "bob@desk", "admin"]);
    wait("the role", || (bob.json(&["status"])["status"]["team"]["role"] == "admin").then_some(()));
    ada.json(&["team", "host", "--stop", "--yes"]);
    let refused = bob.run(&["invite", "cleo", "--yes", "--address", &address]);
    assert!(refused.stderr.contains("already has a relay"), "{refused:?}");

    let hosted = bob.json(&host);
    ada.json(&hosted["command"].as_str().unwrap().split(' ').skip(1).collect::<Vec<_>>());
    ada.json(&["send", "bob", "I have moved."]);
    wait("the message", || {
        bob.run(&["chat", "ada-l"]).stdout.contains("I have moved.").then_some(())
    });
}
