//! With default settings, nothing reaches a device, a person or a repository that the person did not mean.
//! Spec: §4 "Confirmed devices", §11

use std::fs;
use std::process::Command;

use serde_json::json;

use crate::files::{arrived, sample, send};
use crate::harness::{E2eFixture, OutputExt as _, failure, run, wait};
use crate::init::InitUserFixture;

#[test]
fn a_name_is_reused_only_after_a_yes_and_its_new_device_waits_for_its_fingerprint() {
    let (fixture, alice, desk) = E2eFixture::strangers();
    for invite in [&["team", "invite", "bob"][..], &["invite", "Bob"]] {
        let refused = alice.run(invite);
        assert!(
            refused.status != 0 && refused.stderr.contains("already in the team"),
            "{refused:?}"
        );
    }
    assert_eq!(alice.json(&["team", "list"])["invites"], json!([]));

    let laptop = fixture.machine("laptop");
    let ticket = alice.ok(&["team", "invite", "bob", "--yes"]);
    let typed = desk.fingerprint().to_uppercase().replace('-', " ");
    let join = ["team", "join", "--label", "laptop", "--confirm", &typed];
    assert_eq!(laptop.fed(ticket.as_bytes(), &join).status, 0);
    assert!(!laptop.ok(&["status"]).contains("device confirm"));
    wait("the question", || desk.ok(&["status"]).contains("device confirm").then_some(()));

    // Anybody can choose a label, so a script's yes needs the fingerprint.
    for command in [&["device", "confirm"][..], &["device", "confirm", "laptop"], &["allow"]] {
        assert_ne!(desk.run(&[command, &["--yes"]].concat()).status, 0, "{command:?}");
    }
    let wrong = ["device", "confirm", &alice.fingerprint(), "--yes"];
    assert_eq!(desk.fails(&wrong).1, "not_found");

    let mut api = desk.agent_known_to(&laptop, "bob/api@desk");
    let mut web = laptop.agent("web");
    web.send_until("bob/api@desk", "before", "held");
    desk.confirm(&laptop);
    web.send("bob/api@desk", "after");
    wait("the mail", || api.texts().contains(&"after".to_owned()).then_some(()));
    assert!(!desk.ok(&["status"]).contains("device confirm"));
}

#[test]
fn a_name_that_an_agent_and_a_teammate_share_reaches_neither() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let mut agent = alice.agent("bob");
    for command in [&["send"][..], &["ask"], &["task", "send"]] {
        let refused = alice.run(&[command, &["bob", "Which one?"]].concat());
        assert_eq!(refused.failure(), failure(6, "ambiguous_address"), "{command:?}");
        assert!(refused.stderr.contains("me/bob") && refused.stderr.contains("person:bob"));
    }

    alice.ok(&["send", "me/bob", "For the agent."]);
    alice.ok(&["send", "person:bob", "For the teammate."]);
    assert_eq!(agent.holds(1), ["For the agent."]);
    let chat = wait("the line", || {
        Some(bob.run(&["chat", "alice"]).stdout).filter(|chat| chat.contains("For the teammate."))
    });
    assert!(!chat.contains("Which one?"));
}

#[test]
fn git_stages_nothing_from_a_folder_that_we_made_for_private_files() {
    let (fixture, alice, bob) = E2eFixture::alice_and_bob();
    let id = send(&alice, "bob", &sample(fixture.path(), "a.bin", 16).0);
    arrived(&bob, &id);
    let checkout = fixture.path().join("checkout");
    fs::create_dir(&checkout).unwrap();
    fs::write(checkout.join("own.txt"), "").unwrap();

    let path = |name: &str| checkout.join(name).to_str().unwrap().to_owned();
    bob.ok(&["read", &id, "--save", &path("saved")]);
    bob.ok(&["snapshot", "--to", &path("backup/monday"), "--with-keys"]);
    fs::create_dir(path("export")).unwrap();
    bob.ok(&["export", "--format", "jsonl", "--to", &path("export")]);
    for file in ["saved/a.bin", "backup/monday/identity.json"] {
        assert!(checkout.join(file).exists(), "{file}");
    }

    let mut git = Command::new("sh");
    git.args(["-ec", "git init -q; git add -A; git ls-files"]);
    git.current_dir(&checkout).env("HOME", fixture.path());
    assert_eq!(run(git, b"").stdout, "own.txt\n");
}

#[test]
fn a_harness_moves_to_another_home_only_with_move() {
    let user = InitUserFixture::new();
    user.write(".claude/settings.json", "{}");
    user.json(&["init", "--yes"]);
    let settings = || [".claude/settings.json", ".claude.json"].map(|file| user.read(file));
    let before = settings();

    // The fixture stops the daemon of this home too.
    let other = user.path(".messaging/archive/1");
    let in_other =
        |args: &[&str]| user.run(&[&["--home", other.to_str().unwrap(), "--yes"], args].concat());
    assert!(in_other(&["init"]).stdout.contains("--move"));
    for args in [&["setup", "claude-code"][..], &["setup", "claude-code", "--remove"]] {
        assert_eq!(in_other(args).failure().1, "invalid_state", "{args:?}");
    }
    assert_eq!(settings(), before);

    assert_eq!(in_other(&["setup", "claude-code", "--move"]).status, 0);
    assert!(settings().iter().all(|text| text.contains("archive/1")));
}
