//! Tests killing a device while it joins: it is added to the roster once, and its home finds out.
//! Spec: §4 "Invites", §3

use std::thread;
use std::time::Duration;

use messaging_testkit::programs::RelayProcess;
use messaging_testkit::rng::SimRng;
use serde_json::Value;

use crate::harness::{
    E2eDevice, E2eFixture, OutputExt as _, TestFolder, executable, failure, short_folder, wait,
};
use crate::proxy::LossyTcpProxy;

fn machines(admin: &E2eDevice) -> Vec<String> {
    let list = admin.json(&["team", "list"]);
    let place = |m: &Value| format!("{}@{}", m["person"], m["label"]).replace('"', "");
    let mut places: Vec<_> = list["members"].as_array().unwrap().iter().map(place).collect();
    places.sort();
    places
}

/// A team on a relay behind a proxy that can drop traffic.
struct ProxiedTeamFixture {
    proxy: LossyTcpProxy,
    _relay: RelayProcess,
    folder: TestFolder,
    alice: E2eDevice,
}

fn wired() -> ProxiedTeamFixture {
    let folder = short_folder();
    let proxy = LossyTcpProxy::new();
    let flags = ["--relay-id", &proxy.origin()];
    let relay = RelayProcess::start(executable(), &folder.path().join("relay.db"), &flags).unwrap();
    proxy.lead_to(relay.port());
    let alice = E2eDevice::at(&folder.path().join("alice"));
    let create = ["team", "create", "--relay", &proxy.url(), "--name", "garden"];
    alice.ok(&[&create[..], &["--person", "alice", "--label", "laptop"]].concat());
    ProxiedTeamFixture { proxy, _relay: relay, folder, alice }
}

/// Kills Bob's daemon after the relay has accepted his invite redemption, but before the response
/// arrives.
fn killed_between_redeem_and_save(wired: &ProxiedTeamFixture) -> (E2eDevice, String) {
    let ticket = wired.alice.ok(&["team", "invite", "bob"]);
    let mut bob = E2eDevice::at(&wired.folder.path().join("bob"));
    wired.proxy.hold(Some("roster.ok"));
    thread::scope(|scope| {
        let home = bob.home().to_owned();
        let ticket = &ticket;
        let joining = scope.spawn(move || {
            let command = crate::harness::command(&home, &["team", "join", "--label", "desk"]);
            crate::harness::run(command, ticket.as_bytes())
        });
        wait("the redeem", || (wired.proxy.holds() > 0).then_some(()));
        bob.kill();
        assert_eq!(joining.join().unwrap().failure(), failure(3, "daemon_unavailable"));
    });
    let config = std::fs::read_to_string(bob.home().join("config.json")).unwrap_or_default();
    assert!(!config.contains("relay"), "nothing was saved yet");
    wired.proxy.hold(None);
    (bob, ticket)
}

#[test]
fn a_join_that_was_killed_after_its_redeem_completes_by_itself() {
    let wired = wired();
    let (mut bob, ticket) = killed_between_redeem_and_save(&wired);
    bob.start_connected();
    assert_eq!(machines(&wired.alice), ["alice@laptop", "bob@desk"]);
    bob.welcome_all();
    let mut api = bob.agent("api");
    assert_eq!(wired.alice.json(&["send", "bob/api@desk", "welcome"])["stage"], "accepted");
    assert_eq!(api.holds(1), ["welcome"]);
    assert_eq!(bob.join(&ticket, "desk").failure(), failure(1, "invalid_state"));
}

#[test]
fn a_join_that_was_killed_after_its_redeem_can_be_repeated() {
    let wired = wired();
    let (mut bob, ticket) = killed_between_redeem_and_save(&wired);
    // The daemon may finish the join first, so the retry either succeeds or reports that it is
    // already done.
    bob.start();
    let again = bob.join(&ticket, "desk");
    assert!(again.status == 0 || again.failure() == failure(1, "invalid_state"), "{again:?}");
    bob.connected();
    assert_eq!(machines(&wired.alice), ["alice@laptop", "bob@desk"]);
}

#[test]
fn a_join_that_is_killed_at_any_moment_takes_one_place_or_none() {
    let (fixture, alice) = E2eFixture::alice_alone();
    let mut rng = SimRng::new(5);

    for n in 0..12 {
        let ticket = alice.ok(&["team", "invite", "bob", "--yes"]);
        let name = format!("bob{n}");
        let label = format!("desk{n}");
        let mut bob = fixture.machine(&name);
        thread::scope(|scope| {
            let home = bob.home().to_owned();
            let ticket = &ticket;
            let label = &label;
            scope.spawn(move || {
                let command = crate::harness::command(&home, &["team", "join", "--label", label]);
                crate::harness::run(command, ticket.as_bytes())
            });
            // This sleep only randomizes the moment of the kill.
            thread::sleep(Duration::from_micros(rng.below(60_000)));
            bob.kill();
        });

        bob.start();
        let again = bob.join(&ticket, &label);
        assert!(again.status == 0 || again.failure() == failure(1, "invalid_state"), "{again:?}");
        bob.connected();
        let places = machines(&alice);
        assert_eq!(places.iter().filter(|place| place.ends_with(&format!("@{label}"))).count(), 1);
        assert_eq!(places.len(), 2 + n);
    }

    assert_eq!(alice.json(&["team", "list"])["invites"], serde_json::json!([]));
}

#[test]
fn team_create_killed_at_any_moment_makes_one_team_or_none() {
    let fixture = E2eFixture::new();
    let url = fixture.relay.url();
    let create = ["team", "create", "--relay", &url, "--name", "garden", "--person", "alice"];
    let create = [&create[..], &["--label", "laptop"]].concat();
    let mut rng = SimRng::new(6);
    // A relay lets one address create ten teams an hour, and each round may create two.
    for n in 0..5 {
        let mut alice = fixture.machine(&format!("alice{n}"));
        thread::scope(|scope| {
            let home = alice.home().to_owned();
            let create = &create;
            scope.spawn(move || crate::harness::run(crate::harness::command(&home, create), b""));
            thread::sleep(Duration::from_micros(rng.below(40_000)));
            alice.kill();
        });
        alice.start();
        let again = alice.run(&create);
        assert!(again.status == 0 || again.failure() == failure(1, "invalid_state"), "{again:?}");
        alice.connected();
        assert_eq!(machines(&alice), ["alice@laptop"]);
    }
}
