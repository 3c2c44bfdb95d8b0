//! Tests that values give the same result when people type, paste or save them untidily.
//! Spec: §11, §7

use std::fs;
use std::process::Command;

use serde_json::Value;

use messaging_testkit::programs::{WAIT_TIMEOUT, until};

use crate::harness::{E2eFixture, executable, failure, wait};

/// Returns the text as an email reply would quote it: wrapped, with CRLF, and surrounded by other
/// words.
fn quoted(text: &str) -> String {
    let rows = text.trim().as_bytes().chunks(60).map(|row| String::from_utf8_lossy(row));
    let rows: String = rows.map(|row| format!(">   {row}\r\n")).collect();
    format!("Here it is:\r\n\r\n{rows}\r\nThanks")
}

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn tickets_and_cards_are_read_as_they_were_pasted() {
    let (fixture, alice) = E2eFixture::alice_alone();
    let bob = fixture.machine("bob");
    let carol = fixture.machine("carol");
    let ticket = alice.ok(&["team", "invite", "Bob"]);
    let card = alice.ok(&["team", "card"]);
    for (text, cause) in [(&ticket[..100], "is incomplete"), (&card, "found the team card")] {
        let refused = bob.fed(text.as_bytes(), &["team", "join"]);
        assert!(refused.stderr.contains(cause) && !refused.stderr.contains("eyJ"), "{refused:?}");
    }
    let joined = bob.fed(&utf16(&quoted(&ticket)), &["team", "join"]);
    assert_eq!(joined.status, 0, "{joined:?}");
    let paired = carol.fed(quoted(&card).as_bytes(), &["team", "pair", "--person", "carol"]);
    assert_eq!(paired.status, 0, "{paired:?}");
    let (start, end) = paired.stdout.split_at(70);
    alice.ok(&["team", "add", start, end, "--yes"]);
}

#[test]
fn piped_text_is_sent_or_mentioned() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let mut api = bob.agent("api");
    let sent = alice.fed(b"-a\n+b\n", &["send", "@Bob/API@desk", "--wait", "delivered"]);
    assert_eq!(sent.status, 0, "{sent:?}");
    assert_eq!(alice.fed(&utf16("Grüße"), &["send", "bob/api@desk"]).status, 0);
    let ignored = alice.fed(b"a log", &["send", "bob/api@desk", "see"]);
    assert!(ignored.stderr.contains("standard input was not read"), "{ignored:?}");
    assert!(!sent.stderr.contains("standard input"), "{sent:?}");
    assert_eq!(api.holds(3), ["-a\n+b\n", "Grüße", "see"]);
}

#[test]
fn a_person_sees_emoji_and_no_byte_order_mark() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let text = "\u{feff}\u{26a0}\u{fe0f} late\u{200b}";
    assert_eq!(alice.fed(text.as_bytes(), &["send", "bob", "-"]).status, 0);
    let shown = wait("the message", || {
        Some(bob.ok(&["chat", "alice"])).filter(|chat| chat.contains("late"))
    });
    assert!(shown.contains("\u{26a0}\u{fe0f} late[U+200B]") && !shown.contains("FEFF"), "{shown}");
}

#[test]
fn a_filter_for_an_unknown_name_is_not_an_empty_result() {
    let (fixture, alice, _bob) = E2eFixture::alice_and_bob();
    let folder = fixture.path().join("out");
    let export = ["export", "--format", "html", "--to", folder.to_str().unwrap(), "--with"];
    for unknown in ["carl", "carl/api", "#nowhere"] {
        assert_eq!(alice.fails(&[&export[..], &[unknown]].concat()), failure(6, "not_found"));
    }
    assert_eq!(alice.fails(&["mail", "search", "x", "--with", "carl"]), failure(6, "not_found"));
    alice.ok(&[&export[..], &["bob", "--since", "1w"]].concat());
}

#[test]
fn a_mistyped_name_is_shown_with_a_suggestion() {
    let (_fixture, alice, _bob) = E2eFixture::alice_and_bob();
    for command in [&["send", "bbo", "hi"][..], &["dm", "bbo", "hi"], &["dm", "bbo"]] {
        let ran = alice.run(command);
        assert_eq!(ran.stderr, "not_found: unknown person \"bbo\"\nNext: did you mean \"bob\"?\n");
    }
    let ran = alice.run(&["send", "carl", "hi"]);
    assert!(ran.stderr.contains("\"carl\"\nNext: check the name with `messaging team list`"));
    assert!(ran.stderr.ends_with("an agent's with `messaging agents`.\n"));
    let ran = alice.run(&["send", "me/api", "hi"]);
    assert!(ran.stderr.contains("cannot find the agent \"alice/api\""), "{}", ran.stderr);
    let ran = alice.run(&["config", "get", "log.levle"]);
    assert!(ran.stderr.ends_with("Next: did you mean log.level?\n"), "{}", ran.stderr);
}

#[test]
fn every_kind_of_mistyped_name_gets_a_useful_next_step() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    alice.ok(&["channel", "create", "dev", "bob"]);
    alice.ok(&["inbox", "--as", "docs"]);
    alice.ok(&["spawn", "--name", "build", "--wait", "--", "/bin/sh", "-c", ":"]);
    bob.ok(&["inbox", "--as", "shop"]);
    let knows_shop = || alice.run(&["contact", "list"]).stdout.contains("bob/shop");
    until("bob/shop", WAIT_TIMEOUT, || Ok(knows_shop().then_some(()))).unwrap();

    for (command, next_step) in [
        ("ask shop hi", "mean \"bob/shop\""),
        ("send shp hi", "mean \"bob/shop\""),
        ("task send dcs hi", "mean \"me/docs\""),
        ("ask bbo/shop hi", "mean \"bob\""),
        ("channel create ops bbo", "mean \"bob\""),
        ("channel invite dev bbo", "mean \"bob\""),
        ("chat bbo", "mean \"bob\""),
        ("grant trust bbo --yes", "mean \"bob\""),
        ("people show bbo", "mean \"bob\""),
        ("send #dve hi", "mean \"#dev\""),
        ("log biuld", "mean \"build\""),
        ("diff biuld", "mean \"build\""),
        ("help sned", "mean `send`"),
        ("decline", "mean `deny`"),
        ("setup windsurf", "claude-code, codex"),
        ("channel add", "invite, "),
    ] {
        let ran = alice.run(&command.split(' ').collect::<Vec<_>>());
        assert!(ran.stderr.contains(next_step), "{command}: {}", ran.stderr);
    }
}

#[test]
fn a_daemon_starts_with_settings_saved_as_utf16() {
    let (_fixture, mut alice) = E2eFixture::alice_alone();
    alice.stop();
    let path = alice.home().join("config.json");
    let text = fs::read_to_string(&path).unwrap();
    fs::write(&path, utf16(&text.replace('\n', "\r\n"))).unwrap();
    alice.start_connected();
    alice.ok(&["config", "set", "log.level", "Debug"]);
    assert_eq!(alice.ok(&["config", "get", "log.level"]).trim(), "debug");
}

#[test]
fn a_relay_reads_an_env_file_with_crlf_and_spaces() {
    let folder = tempfile::tempdir().unwrap();
    let relay = folder.path().join("messaging-relay");
    std::os::unix::fs::symlink(executable(), &relay).unwrap();
    let founders = format!("{0}, {0},", "A".repeat(43));
    let checked = Command::new(&relay)
        .args(["check-config", "--json"])
        .current_dir(folder.path())
        .env_clear()
        .envs(
            [
                ("DB", "relay.db"),
                ("LISTEN", "127.0.0.1:0"),
                ("RELAY_ID", "https://Relay.example/"),
                ("GENESIS_ALLOW", &founders),
                ("TRUSTED_PROXY", "127.0.0.1, ::1"),
                ("METRICS", ""),
                ("MAX_TEAMS", "5"),
                ("LOG_LEVEL", "INFO"),
            ]
            .map(|(name, value)| (format!("MESSAGING_RELAY_{name}"), format!("{value}\r"))),
        )
        .output()
        .unwrap();
    assert!(checked.status.success(), "{checked:?}");
    let shown = serde_json::from_slice::<Value>(&checked.stdout).unwrap().to_string();
    assert!(shown.contains("\"relay.db\"") && shown.contains("\"wss://relay.example\""), "{shown}");
}

#[test]
fn persons_own_name_before_a_label_is_never_an_agent() {
    let (fixture, alice, desk) = E2eFixture::alice_and_bob();
    let phone = fixture.bobs_phone(&alice, &desk);
    phone.ok(&["inbox"]);
    desk.knows("bob/cli@phone");

    desk.ok(&["send", "me@phone", "marzipan"]);
    wait("the message", || phone.ok(&["inbox"]).contains("marzipan").then_some(()));
    let refused = desk.run(&["send", "bob@phone", "nougat"]);
    assert!(refused.status != 0 && refused.stderr.contains("bob/cli@phone"), "{refused:?}");
}

#[test]
fn device_is_suggested_only_once_it_is_confirmed() {
    let (fixture, alice, desk) = E2eFixture::alice_and_bob();
    let phone = fixture.stranger(&alice, "bob", "phone");
    wait("the device", || desk.ok(&["device", "list"]).contains("phone").then_some(()));
    let suggested = || {
        ["me@phoen", "me@elsewhere", "phone"]
            .map(|to| desk.run(&["send", to, "marzipan"]).stderr.contains("me@phone"))
    };

    assert_eq!(suggested(), [false; 3]);
    desk.confirm(&phone);
    assert_eq!(suggested(), [true; 3]);
}
