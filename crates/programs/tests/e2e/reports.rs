//! Tests that `status`, `sent` and `chat` say what has become of a message.
//! Spec: §11

use messaging_testkit::programs::PtyProcess;
use rustix::process::Signal;
use serde_json::json;

use crate::harness::{E2eDevice, E2eFixture, command, wait};

fn run_in_terminal(device: &E2eDevice, verb: &str) -> String {
    let mut terminal = PtyProcess::start(command(device.home(), &[verb]), 200, 24).unwrap();
    terminal.ended().unwrap();
    terminal.wait_for_text("").unwrap()
}

fn ask(device: &E2eDevice, to: &str) -> String {
    device.run(&["ask", to, "Which port?", "--wait", "0s"]);
    device.json(&["sent"])["items"][0]["id"].as_str().unwrap().to_owned()
}

#[test]
fn messages_are_unsent_while_the_relay_is_frozen_or_gone() {
    for is_frozen in [true, false] {
        let (mut fixture, alice, mut bob) = E2eFixture::alice_and_bob();
        let _web = bob.agent_known_to(&alice, "bob/web@desk");
        if is_frozen {
            fixture.relay.process().unwrap().signal(Signal::STOP).unwrap();
        } else {
            fixture.relay.kill().unwrap();
        }
        bob.kill();
        assert!(alice.ok(&["send", "bob", "hi"]).contains("queued"));
        alice.ok(&["send", "bob/web", "hi"]);

        assert!(alice.run(&["status"]).stdout.contains("2 unsent messages"));
        assert!(run_in_terminal(&alice, "status").contains("2 unsent messages"));
        wait("the label", || alice.ok(&["chat", "bob"]).contains("\twaiting\t").then_some(()));

        if is_frozen {
            fixture.relay.kill().unwrap();
        }
        fixture.relay.restart().unwrap();
        alice.connected();
        wait("the relay", || alice.json(&["status"])["unsent"].is_null().then_some(()));
        assert!(alice.ok(&["chat", "bob"]).contains("\tsent\t"));
    }
}

#[test]
fn withdrawals_and_denials_are_named_and_scripts_get_their_codes() {
    let (_fixture, alice, bob) = E2eFixture::strangers();
    let _web = bob.agent_known_to(&alice, "bob/web@desk");
    for (device, verb, code, word) in
        [(&alice, "withdraw", "forbidden", "withdrawn"), (&bob, "deny", "declined", "denied")]
    {
        let id = ask(&alice, "bob/web");
        wait("the request", || bob.ok(&["request", "list"]).contains(&id).then_some(()));
        device.ok(&[verb, &id, "--yes"]);
        wait("the code", || {
            alice.ok(&["sent"]).contains(&format!("rejected: {code}")).then_some(())
        });
        assert!(run_in_terminal(&alice, "sent").contains(word));
    }

    let status = run_in_terminal(&alice, "status");
    assert!(status.contains("denied  bob/web: ") && !status.contains("not delivered"), "{status}");
}

#[test]
fn status_lists_each_unread_message_once() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let mut web = bob.agent_known_to(&alice, "bob/web@desk");
    let id = ask(&alice, "bob/web");
    web.holds(1);
    bob.knows("alice/cli@laptop");
    web.call("msg.send", json!({"to": "alice/cli", "replyTo": id, "parts": [{"text": "8080"}]}));
    web.send("alice/cli", "The build is green.");
    let question = ask(&bob, "alice/cli");
    wait("the mail", || (alice.json(&["status"])["counts"]["mail"] == 3).then_some(()));

    let before_reading = run_in_terminal(&alice, "status");
    alice.ok(&["read", &question]);
    for status in [before_reading, run_in_terminal(&alice, "status")] {
        assert!(
            ["answer", "question", " 1 message "].iter().all(|text| status.contains(text)),
            "{status}"
        );
    }
}
