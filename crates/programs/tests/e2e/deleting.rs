//! Tests `withdraw` and `delete` with the real programs.
//! Spec: §6.8 "Withdrawing and deleting"

use std::path::Path;

use crate::harness::{E2eFixture, command, failure, run, wait};

fn contains(path: &Path, text: &str) -> bool {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| contains(&entry.path(), text)),
        Err(_) => {
            std::fs::read(path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(text))
        }
    }
}

#[test]
fn withdrawn_and_deleted_chat_messages_leave_the_homes() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let sent = alice.json(&["send", "bob", "quince jelly"]);
    let id = &sent["id"].as_str().unwrap()[20..];
    alice.ok(&["send", "bob", "plum jam"]);
    wait("both messages", || contains(bob.home(), "plum jam").then_some(()));

    assert_eq!(alice.fails(&["withdraw", id]).0, 2, "it asks first");
    assert_eq!(bob.fails(&["withdraw", id, "--yes"]), failure(6, "not_found"));
    alice.ok(&["withdraw", id, "--yes"]);
    wait("the answer", || {
        (alice.ok(&["withdraw", id]).matches(": withdrawn\n").count() == 2).then_some(())
    });
    assert!(bob.ok(&["chat", "alice"]).contains("alice withdrew a message"));
    assert!(!contains(alice.home(), "quince") && !contains(bob.home(), "quince"));

    assert_eq!(bob.fails(&["delete", "--chat", "alice"]).0, 2, "it asks first");
    assert_eq!(
        bob.ok(&["delete", "--chat", "alice", "--yes"]),
        "deleted 1 message from this device\n"
    );
    assert!(contains(alice.home(), "plum jam") && !contains(bob.home(), "plum jam"));
}

#[test]
fn read_mail_and_a_canceled_task_can_only_be_deleted() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let mut web = bob.agent_known_to(&alice, "bob/web@desk");
    let mail = alice.json(&["send", "bob/web", "quince jelly"]);
    let task = alice.json(&["task", "send", "bob/web", "quince tart"]);
    let mail = mail["envelopeId"].as_str().unwrap();
    let task = task["taskId"].as_str().unwrap();
    web.holds(2);
    web.call("item.read", serde_json::json!({"id": mail}));

    wait("the refusal", || {
        alice.run(&["withdraw", mail, "--yes"]).stdout.contains("too late").then_some(())
    });
    assert_eq!(alice.fails(&["delete", task, "--yes"]).1, "invalid_state");
    assert!(alice.ok(&["withdraw", task, "--yes"]).starts_with("cancellation requested"));
    for device in [&alice, &bob] {
        device.ok(&["delete", mail, "--yes"]);
        wait("the task's end", || {
            device.run(&["delete", task, "--yes"]).stdout.starts_with("deleted").then_some(())
        });
        assert!(!contains(device.home(), "quince"));
    }
}

#[test]
fn a_waiting_ask_says_that_its_question_was_withdrawn() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let _web = bob.agent_known_to(&alice, "bob/web@desk");
    let ask = command(alice.home(), &["ask", "bob/web", "Ready?"]);
    let asking = std::thread::spawn(move || run(ask, b""));
    let id = wait("the question", || {
        alice.json(&["sent"])["items"][0]["id"].as_str().map(str::to_owned)
    });

    alice.ok(&["withdraw", &id, "--yes"]);
    assert_eq!(
        asking.join().unwrap().stdout,
        "ended: the question to bob/web@desk was withdrawn on this device\n"
    );
}

#[test]
fn deleting_an_undelivered_message_warns_that_it_may_arrive() {
    let (_fixture, alice, mut bob) = E2eFixture::alice_and_bob();
    let _web = bob.agent_known_to(&alice, "bob/web@desk");
    bob.kill();
    for (to, key) in [("bob", "id"), ("bob/web", "envelopeId")] {
        let sent = alice.json(&["send", to, "quince"]);
        let deleted = alice.run(&["delete", sent[key].as_str().unwrap(), "--yes"]);
        assert!(deleted.stderr.contains("may still arrive"), "{to}");
    }
}
