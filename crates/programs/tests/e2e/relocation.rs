//! Tests `messaging team relay`: adding a relay to a personal team, and switching a team to a relay
//! that has moved.

use messaging_testkit::programs::RelayProcess;
use serde_json::json;

use crate::harness::{E2eFixture, OutputExt as _, executable, wait};
use crate::init::InitUserFixture;

#[test]
fn a_personal_team_gets_a_relay_and_a_teammate_and_loses_nothing() {
    let fixture = E2eFixture::new();
    let ada = InitUserFixture::with_mail();
    let bob = InitUserFixture::new();
    let team = ada.json(&["init"])["team"].clone();
    let keys = ada.read(".messaging/identity.json");
    // The relay calls itself 127.0.0.1.
    ada.json(&["team", "relay", &format!("ws://localhost:{}", fixture.relay.port())]);
    assert_eq!(ada.json(&["status"])["status"]["relay"]["state"], "connected");
    assert!(ada.has_mail(&[]) && ada.read(".messaging/identity.json") == keys);

    let joined = bob.join(&ada.run(&["team", "invite", "bob"]).stdout);
    assert!(joined.stdout.contains(team.as_str().unwrap()), "{joined:?}");
    ada.json(&["daemon", "restart"]);
    bob.json(&["send", "ada-l", "hello"]);
    wait("the chat message", || ada.run(&["chat", "bob"]).stdout.contains("hello").then_some(()));
}

#[test]
fn a_relay_that_refuses_or_is_absent_changes_nothing() {
    let stranger = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";
    let mut fixture = E2eFixture::with(&["--genesis-allow", stranger]);
    let ada = InitUserFixture::with_mail();
    let settings = ada.read(".messaging/config.json");
    let device = ada.json(&["status"])["device"]["device"].clone();
    let refused = ada.run(&["team", "relay", &fixture.relay.url()]);
    assert_eq!(refused.failure().1, "forbidden");
    assert!(refused.stderr.contains(device.as_str().unwrap()), "{refused:?}");
    fixture.relay.stop().unwrap();
    assert_eq!(ada.run(&["team", "relay", &fixture.relay.url()]).failure().1, "relay_unavailable");
    assert_eq!(ada.read(".messaging/config.json"), settings);
    assert_eq!(ada.json(&["status"])["status"]["relay"].get("lastError"), None);
}

#[test]
fn members_follow_a_relay_that_moved_with_its_database() {
    let mut fixture = E2eFixture::new();
    let (alice, mut bob) = fixture.two();
    let mut sender = alice.agent("api");
    let _ = bob.terminal("tty");
    alice.knows("bob/tty@desk");
    bob.stop();
    sender.send_until("bob/tty", "at the relay", "relayed");
    fixture.relay.stop().unwrap();
    sender.send("bob/tty", "in the outbox");

    let moved = RelayProcess::start(executable(), &fixture.path().join("relay.db"), &[]).unwrap();
    bob.start();
    for machine in [&bob, &alice] {
        assert_eq!(machine.json(&["team", "relay", &moved.url()])["previous"], fixture.relay.url());
    }
    assert_eq!(bob.terminal("tty").holds(2), ["at the relay", "in the outbox"]);
}

#[test]
fn an_empty_relay_gets_the_whole_roster_from_the_founder() {
    let fixture = E2eFixture::new();
    let empty = E2eFixture::new();
    let (alice, bob) = fixture.two();
    let _carol = fixture.stranger(&alice, "carol", "desk");
    alice.roster("carol", |team| team["members"].as_array().unwrap().len() == 3);
    alice.ok(&["team", "remove", "carol@desk", "--yes"]);
    let early = bob.run(&["team", "relay", &empty.relay.url()]);
    assert!(early.failure().1 == "not_member" && early.stderr.contains("created the team"));
    assert_eq!(bob.call("team.list", json!({}))["relay"], fixture.relay.url());
    bob.connected();

    alice.ok(&["team", "relay", &empty.relay.url()]);
    // An invite is appended only when the relay has every earlier entry.
    alice.ok(&["team", "invite", "dave"]);
    bob.ok(&["team", "relay", &empty.relay.url()]);
    let mut sender = alice.agent("api");
    let mut reader = bob.agent_known_to(&alice, "bob/web@desk");
    sender.send("bob/web", "moved");
    assert_eq!(reader.holds(1), ["moved"]);
}
