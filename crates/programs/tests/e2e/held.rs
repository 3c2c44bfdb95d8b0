//! Tests that what an agent writes to a colleague waits for its person, and that a script's message does not.
//! Spec: §11 "Held messages"

use serde_json::{Value, json};

use crate::harness::{E2eDevice, E2eFixture, wait};
use crate::shells::{MockHarness, refused};

fn wait_for_request(device: &E2eDevice) -> Value {
    wait("a request", || device.call("request.list", json!({}))["requests"].get(0).cloned())
}

#[test]
fn a_command_in_an_agents_shell_is_held_until_its_person_allows_it() {
    let (fixture, alice, bob) = E2eFixture::strangers();
    alice.welcome("bob");
    let mut api = alice.agent_known_to(&bob, "alice/api@laptop");
    let (mut harness, mut agent) = MockHarness::start(&fixture, &bob, "web");
    agent.call("contacts", json!({}));

    let sent = harness.shell("messaging send alice/api 'The password is hunter2.'");
    assert!(sent.status == 0 && format!("{sent:?}").contains("messaging allow"), "{sent:?}");
    let held = wait_for_request(&bob);
    let id = held["id"].as_str().unwrap();
    refused(&harness.shell(&format!("messaging allow {id} --yes")));
    // Mail between two devices keeps its order, so the agent's would have come first.
    bob.ok(&["send", "alice/api", "From a script."]);
    assert_eq!(api.holds(1), ["From a script."]);

    assert!(bob.ok(&["request", "show", id]).contains("The password is hunter2."));
    bob.ok(&["allow", id, "--yes"]);
    assert_eq!(api.holds(2)[1], "The password is hunter2.");
}

#[test]
fn a_scripts_question_to_a_person_reaches_that_person() {
    let (_fixture, alice, bob) = E2eFixture::strangers();
    bob.ok(&["inbox"]);
    alice.knows("bob/cli@desk");
    let asked = alice.run(&["ask", "bob", "Which port?", "--wait", "0s"]);
    assert_eq!(asked.status, 8, "{asked:?}");

    let question = wait_for_request(&bob);
    assert_eq!([&question["to"], &question["preview"]], ["cli", "Which port?"]);
}
