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

    let capitalise = |line: &str| line.replace("messaging1.", "Messaging1.");
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    let two_lines = format!("{line} {}", capitalise(line_of(&ada.json(&["invite", "cleo"]))));
    for pasted in [utf16(&two_lines), two_lines.into_bytes()] {
        assert!(join(&pasted).stderr.contains("both bob and cleo"));
    }

    for pasted in [
        capitalise(line).into_bytes(),
        utf16(&capitalise(line)),
        line.replace("messaging1.", "MESSAGING1.").into_bytes(),
        format!("Hi Bob,\r\n\r\n> {start}\r\n> {end}\r\n\r\nAda").into_bytes(),
        format!("“{start}\u{200b}{end}”.").into_bytes(),
        format!("_{line}_").into_bytes(),
        format!("__{line}__").into_bytes(),
        format!("```\n{line}\n```").into_bytes(),
        utf16(&format!("\u{feff}{line}\r\n")),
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

    let refused = bob.run(&["device", "add", "--yes", "--address", &address]);
    assert!(refused.stderr.contains("another computer hosts"), "{refused:?}");

    let hosted = bob.json(&host);
    ada.json(&move_command(&hosted));
    ada.json(&["send", "bob", "I have moved."]);
    wait("the message", || {
        bob.run(&["chat", "ada-l"]).stdout.contains("I have moved.").then_some(())
    });
}

fn move_command(hosted: &Value) -> Vec<&str> {
    hosted["command"].as_str().unwrap().split(' ').skip(1).collect()
}

#[test]
fn a_new_host_changes_nothing_in_the_roster_until_the_members_have_moved() {
    let [ada, bob, dan] = std::array::from_fn(|_| InitUserFixture::new());
    let address = free_address();
    ada.json(&["invite", "eve", "--yes", "--address", &address]);
    for (guest, name) in [(&dan, "dan"), (&bob, "bob")] {
        guest.json(&["join", line_of(&ada.json(&["invite", name])), "--yes", "--label", "desk"]);
    }
    ada.json(&["team", "role", "bob@desk", "admin"]);
    wait("the role", || (bob.json(&["status"])["status"]["team"]["role"] == "admin").then_some(()));

    // Only Dan will have this entry.
    bob.json(&["daemon", "stop"]);
    dan.json(&["identity", "rotate-enc", "--yes"]);
    ada.json(&["team", "host", "--stop", "--yes"]);
    bob.json(&["daemon", "start"]);
    let hosted = bob.json(&["team", "host", "--yes", "--address", &free_address()]);
    bob.json(&["daemon", "restart"]);
    assert!(!bob.run(&["doctor"]).stdout.contains("cannot reach"));

    let team = bob.json(&["team", "list"]);
    let revoke = format!("team revoke {}", team["invites"][0]["inviteId"].as_str().unwrap());
    for change in [
        "invite cleo",
        "device add",
        "team remove ada-l",
        "team role dan@desk admin",
        "team rekey dan@desk",
        "team leave",
        "identity rotate-enc",
        &revoke,
    ] {
        let refused = bob.run(&change.split(' ').chain(["--yes"]).collect::<Vec<_>>());
        assert!(
            refused.stderr.contains("could split the team") && refused.stderr.contains("dan@desk"),
            "{change}: {refused:?}"
        );
    }
    assert_eq!(bob.json(&["team", "list"])["hash"], team["hash"]);
    assert!(bob.run(&["status"]).stdout.contains("changes to the team wait for"));

    dan.json(&move_command(&hosted));
    // The relay also refuses a member that does not wait, as older versions do not.
    dan.json(&["team", "finish-move", "--yes"]);
    let refused = dan.run(&["team", "leave", "--yes"]);
    assert!(refused.stderr.contains("first waits for the members"), "{refused:?}");

    wait("the removal", || {
        bob.run(&["team", "remove", "ada-l", "--yes"]).stdout.contains("removed").then_some(())
    });
    bob.json(&["invite", "cleo"]);
    wait("one roster", || {
        (dan.json(&["team", "list"])["hash"] == bob.json(&["team", "list"])["hash"]).then_some(())
    });
}

#[test]
fn a_host_that_was_restored_with_its_relay_waits_for_the_members() {
    let [ada, bob] = std::array::from_fn(|_| InitUserFixture::new());
    let invitation = ada.json(&["invite", "bob", "--yes", "--address", &free_address()]);
    bob.json(&["join", line_of(&invitation), "--yes"]);
    bob.json(&["daemon", "stop"]);
    ada.json(&["snapshot", "--to", ada.path("backup").to_str().unwrap()]);
    ada.json(&["daemon", "stop"]);
    std::fs::copy(ada.path("backup/messaging.db"), ada.path(".messaging/messaging.db")).unwrap();
    ada.json(&["daemon", "start"]);
    wait("the relay", || {
        (ada.json(&["status"])["status"]["relay"]["state"] == "connected").then_some(())
    });
    assert!(ada.run(&["invite", "cleo"]).stderr.contains("could split the team"));

    bob.json(&["daemon", "start"]);
    wait("the invitation", || {
        ada.run(&["invite", "cleo"]).stdout.contains("messaging1.").then_some(())
    });
}

#[test]
fn join_moves_a_member_to_the_new_host_and_archives_one_that_it_refuses() {
    let [ada, bob, cleo, dan] = std::array::from_fn(|_| InitUserFixture::new());
    let join = |guest: &InitUserFixture, invitation: &Value| {
        guest.json(&["join", line_of(invitation), "--yes", "--label", "desk"])
    };
    join(&dan, &ada.json(&["invite", "dan", "--yes", "--address", &free_address()]));
    join(&bob, &ada.json(&["invite", "bob"]));
    ada.json(&["team", "role", "bob@desk", "admin"]);
    wait("the role", || (bob.json(&["status"])["status"]["team"]["role"] == "admin").then_some(()));
    bob.json(&["daemon", "stop"]);
    dan.json(&["daemon", "stop"]);
    join(&cleo, &ada.json(&["invite", "cleo"]));
    ada.json(&["team", "host", "--stop", "--yes"]);
    cleo.json(&["send", "bob", "Still unsent."]);
    bob.json(&["daemon", "start"]);
    let relay = &bob.json(&["team", "host", "--yes", "--address", &free_address()])["relay"];

    bob.json(&["team", "finish-move", "--yes"]);
    let moved = join(&dan, &bob.json(&["invite", "dan", "--yes"]));
    assert!(moved["relay"] == *relay && moved["archive"].is_null(), "{moved}");

    // The new host has never heard of Cleo.
    let invitation = bob.json(&["invite", "cleo", "--yes"]);
    let kept = cleo.run(&["init", "--yes", "--join", line_of(&invitation)]);
    assert!(kept.stderr.contains("names another relay"), "{kept:?}");
    assert!(!cleo.path(".messaging/archive").exists());
    assert_eq!(join(&cleo, &invitation)["relay"], *relay);

    // Ada's history differs, and is shorter than the relay's.
    let hosted = bob.json(&["team", "host", "--yes"]);
    let refused = ada.run(&move_command(&hosted));
    assert!(refused.stderr.contains("different history"), "{refused:?}");
    assert!(ada.json(&["team", "list"])["relay"] != *relay);
    bob.json(&["team", "remove", "ada-l", "--yes"]);
    assert_eq!(join(&ada, &bob.json(&["invite", "ada-l", "--yes"]))["relay"], *relay);
    assert!(ada.path(".messaging/archive/1").exists());

    let archive = cleo.path(".messaging/archive/1");
    let in_archive = |noun, verb| cleo.run(&["--home", archive.to_str().unwrap(), noun, verb]);
    in_archive("daemon", "start");
    let chat = in_archive("chat", "bob");
    in_archive("daemon", "stop");
    assert!(chat.stdout.contains("Still unsent."), "{chat:?}");
}

#[test]
fn a_failed_join_says_that_the_ticket_still_works_and_leaves_no_problem() {
    let ada = InitUserFixture::new();
    let bob = InitUserFixture::new();
    let invitation = ada.json(&["invite", "bob", "--yes", "--address", &free_address()]);
    let join = || bob.run(&["join", line_of(&invitation), "--yes"]);
    ada.json(&["team", "host", "--stop", "--yes"]);
    assert!(join().stderr.contains("the same ticket"));

    ada.json(&["team", "host", "--yes"]);
    assert!(join().stdout.starts_with("Ready."));
}

#[test]
fn setup_names_the_approvals_that_it_would_drop() {
    let ada = InitUserFixture::new();
    ada.write(".codex/config.toml", "");
    ada.json(&["init", "--yes"]);
    let plan = ada.run(&["setup", "codex", "--workers", "--print"]);
    assert!(plan.stdout.contains("This turns off --allow, --wake."), "{plan:?}");
}
