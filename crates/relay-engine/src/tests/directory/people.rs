//! Finding and watching persons.
//! Spec: §15.10

use super::*;
use messaging_core::directory::testing::host_claims;

impl RelayEngineFixture {
    /// Binds and connects the device of a person whose address is in another domain.
    pub(super) fn join_from_elsewhere(&mut self, account: &str, number: u8) -> ConnId {
        let mut claims = host_claims(account, &device(number), self.now.wall);
        claims["email"] = json!(format!("{account}@elsewhere.example"));
        let token = self.outside().issuer.sign(&claims);
        let entry = self.entry(account, &bind_op(), number, Authority::Jelly { token }, number);
        let conn = self.open();
        let bound = self.ask(conn, &json!({"t": "dir.bind", "req": "b", "entry": entry}));
        assert_eq!(bound.last().unwrap()["t"], "dir.ok", "{bound:?}");
        self.turn(vec![RelayInput::Closed { conn }]);
        self.enter(account, number)
    }

    fn found(&mut self, conn: ConnId, ask: &Value) -> Vec<Value> {
        let mut ask = ask.clone();
        ask["req"] = json!("f");
        let reply = self.ask(conn, &ask).remove(0);
        assert_eq!((&reply["t"], &reply["req"]), (&json!("dir.resolved"), &json!("f")), "{reply}");
        reply["persons"].as_array().unwrap().clone()
    }

    fn done(&mut self, conn: ConnId, ask: &Value) {
        let mut ask = ask.clone();
        ask["req"] = json!("d");
        assert_eq!(self.ask(conn, &ask)[0], json!({"t": "dir.ok", "req": "d"}));
    }

    /// A signed presence of a hosted device.
    pub(super) fn here(&mut self, account: &str, number: u8, seq: u64) -> Value {
        let mut env = self.seal_mail((account, number), ("nobody", 99));
        let members = env.as_object_mut().unwrap();
        for name in ["class", "epk", "nonce"] {
            members.remove(name);
        }
        env["type"] = json!("presence");
        env["from"] = json!({"person": person(account), "device": device(number)});
        env["to"] = json!({"team": true});
        env["enc"] = json!("none");
        env["body"] = json!({"seq": seq, "label": "desk", "sessions": [], "features": []});
        sign(&mut env, &key(number));
        env
    }
}

fn of(account: &str) -> Value {
    json!({"person": person(account), "handle": account, "name": account, "email": format!("{account}@example.org"),
        "org": "domain:example.org"})
}

#[test]
fn persons_are_found_within_their_organisation_and_by_their_address() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    let bob = rig.join("bob", 2);
    let eve = rig.join_from_elsewhere("eve", 3);
    let by_handle = json!({"t": "dir.resolve", "handle": "bob"});
    let by_email = json!({"t": "dir.resolve", "email": "bob@example.org"});
    let search = json!({"t": "dir.search", "query": "Bo", "limit": 5});
    for ask in [&by_handle, &by_email, &search] {
        assert_eq!(rig.found(alice, ask), [of("bob")], "{ask}");
    }
    assert!(rig.found(eve, &by_handle).is_empty());
    assert!(rig.found(eve, &search).is_empty());
    assert_eq!(rig.found(eve, &by_email), [of("bob")]);
    rig.done(bob, &json!({"t": "dir.discoverable", "discoverable": false}));
    assert!(rig.found(eve, &by_email).is_empty(), "as somebody unknown");
    assert_eq!(rig.found(alice, &by_email), [of("bob")]);
}

#[test]
fn changing_the_org_domains_changes_organisation_membership() {
    let mut rig = RelayEngineFixture::directory();
    rig.bind("bob", 2);
    let alice = rig.join("alice", 1);
    let by_handle = json!({"t": "dir.resolve", "handle": "bob"});
    assert_eq!(rig.found(alice, &by_handle).len(), 1);
    let mut rig = rig.again_with(DirectoryConfig { org_domains: vec![], ..config() });
    let alice = rig.enter("alice", 1);
    assert!(rig.found(alice, &by_handle).is_empty());
    let mut rig = rig.again();
    let alice = rig.enter("alice", 1);
    assert_eq!(rig.found(alice, &by_handle).len(), 1);
}

#[test]
fn watcher_is_notified_of_each_epoch_that_changes_a_watched_person() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    let bob = rig.join("bob", 2);
    rig.epoch();
    let watch = |accounts: &[&str]| {
        let persons: Vec<_> = accounts.iter().map(|account| person(account)).collect();
        json!({"t": "dir.watch", "persons": persons})
    };
    rig.done(alice, &watch(&["bob", "alice", "carol"]));
    rig.done(bob, &watch(&["alice"]));
    rig.bind("bob", 3);
    rig.bind("dave", 4);
    assert!(rig.frames(alice).is_empty(), "not before it is committed");
    rig.epoch();
    let size = rig.size();
    let changed = rig.frames(alice).remove(0);
    assert_eq!((&changed["t"], &changed["sth"]["size"]), (&json!("dir.changed"), &json!(size)));
    assert_eq!(changed["persons"], json!([person("bob")]));
    assert!(rig.frames(bob).is_empty());
    rig.publish(alice, "alice", 1, 1);
    rig.epoch();
    assert_eq!(rig.frames(alice)[0]["persons"], json!([person("alice")]), "of oneself, too");
    assert_eq!(rig.frames(bob).len(), 1);
    rig.done(alice, &watch(&[]));
    rig.bind_and_publish("bob", 5);
    assert!(rig.frames(alice).is_empty(), "an empty list clears it");
}

#[test]
fn presence_is_sent_only_to_the_persons_audience() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    let bob = rig.join("bob", 2);
    let eve = rig.join_from_elsewhere("eve", 3);
    let watch = json!({"t": "presence.watch", "persons": [person("alice"), person("bob")]});
    rig.done(alice, &watch);
    rig.done(bob, &watch);
    rig.done(eve, &watch);
    let here = rig.here("alice", 1, 1);
    assert!(rig.ask(alice, &json!({"t": "presence", "env": here})).is_empty());
    assert_eq!(rig.frames(bob), [delivered(&here)]);
    assert!(rig.frames(eve).is_empty(), "she learns nothing, not even that alice is there");

    // They write to each other. A receipt does not count as writing.
    let seal_mail = |rig: &mut RelayEngineFixture,
                     (conn, from): (ConnId, (&str, u8)),
                     to: (&str, u8),
                     receipt: bool| {
        let mut env = rig.seal_mail(from, to);
        if receipt {
            env["type"] = json!("receipt");
            sign(&mut env, &key(from.1));
        }
        assert_eq!(rig.ask(conn, &send(&env)), [acked(&env)]);
    };
    seal_mail(&mut rig, (eve, ("eve", 3)), ("alice", 1), false);
    seal_mail(&mut rig, (alice, ("alice", 1)), ("eve", 3), true);
    assert_eq!(
        rig.ask(eve, &json!({"t": "presence.watch", "req": "w", "persons": [person("alice")]}))
            .len(),
        1
    );
    seal_mail(&mut rig, (alice, ("alice", 1)), ("eve", 3), false);
    let answer =
        rig.ask(eve, &json!({"t": "presence.watch", "req": "w", "persons": [person("alice")]}));
    assert_eq!(answer[1..], [delivered(&here)], "a new list is answered with what is known");
    rig.pass(10_000);
    rig.look(eve);
    let here = rig.here("alice", 1, 2);
    rig.say(alice, &json!({"t": "presence", "env": here}));
    assert_eq!(rig.frames(eve), [delivered(&here)]);
    rig.turn(vec![RelayInput::Closed { conn: alice }]);
    assert!(
        rig.frames(bob).iter().all(|frame| frame["t"] != "peer"),
        "and no notice that she left"
    );
}

#[test]
fn a_removed_device_watches_nobody_from_then_on() {
    let (mut rig, one, two) = RelayEngineFixture::directory_with_two_devices();
    let bob = rig.join("bob", 3);
    rig.epoch();
    rig.done(two, &json!({"t": "presence.watch", "persons": [person("bob")]}));
    rig.done(two, &json!({"t": "dir.watch", "persons": [person("bob")]}));
    // The epoch that would notify the device is delayed.
    rig.outside().held = Some(vec![]);
    rig.publish(bob, "bob", 3, 1);
    rig.pass(5_000);
    assert_eq!(rig.unbind(one, "alice", 2, 1)[0]["t"], "dir.ok");
    let here = rig.here("bob", 3, 1);
    rig.say(bob, &json!({"t": "presence", "env": here}));
    rig.release();
    assert!(rig.frames(two).is_empty(), "neither his presence nor his change");
}

#[test]
fn removed_device_does_not_get_presences_queued_for_its_socket() {
    let (mut rig, one, two) = RelayEngineFixture::directory_with_two_devices();
    let bob = rig.join("bob", 3);
    let here = rig.here("bob", 3, 1);
    rig.say(bob, &json!({"t": "presence", "env": here}));
    // Her second device reads slowly.
    rig.stuck.push(two);
    rig.relay.machine_mut().conns.link_mut(two).unwrap().paused = true;
    rig.done(two, &json!({"t": "presence.watch", "persons": [person("bob")]}));
    assert_eq!(rig.relay.machine().conns.link(two).unwrap().presences, [device(3)]);
    assert_eq!(rig.unbind(one, "alice", 2, 1)[0]["t"], "dir.ok");
    rig.turn(vec![RelayInput::Drained { conn: two, bytes: usize::MAX }]);
    assert!(!rig.relay.machine().conns.link(two).unwrap().paused);
    assert!(rig.frames(two).is_empty(), "she learns nothing of bob any more");
}

#[test]
fn each_directory_request_spends_its_own_budget() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    let limited = |frames: &[Value], id: &str| {
        nacked(frames, &json!(id), "rate_limited");
        assert!(frames[0]["retryAfterMs"].as_u64().unwrap() > 0);
    };
    let search = json!({"t": "dir.search", "req": "s", "query": "a", "limit": 1});
    for _ in 0..30 {
        assert_eq!(rig.ask(alice, &search)[0]["t"], "dir.resolved");
    }
    limited(&rig.ask(alice, &search), "s");
    assert_eq!(rig.ask(alice, &json!({"t": "dir.sth", "req": "h"}))[0]["t"], "dir.sthIs");

    // Refused attests cost nothing. Accepted ones are limited to two a day.
    let attest = |rig: &RelayEngineFixture| {
        let op = LogOp::Attest { label: None, kind: None };
        let entry = rig.entry("alice", &op, 1, rig.token("alice", 1), 1);
        json!({"t": "dir.append", "req": "a", "entry": entry})
    };
    let stale = attest(&rig);
    rig.bind("alice", 2);
    for _ in 0..5 {
        nacked(&rig.ask(alice, &stale), &json!("a"), "log_conflict");
    }
    for _ in 0..2 {
        let frame = attest(&rig);
        assert_eq!(rig.ask(alice, &frame)[0]["t"], "dir.ok");
    }
    let frame = attest(&rig);
    limited(&rig.ask(alice, &frame), "a");

    // Unauthenticated clients may make sixty reads a minute per IP address, over any number of
    // connections.
    let read = json!({"t": "dir.sth", "req": "h"});
    for at in 0..61 {
        let conn = rig.open_from("203.0.113.9");
        let reply = rig.ask(conn, &read);
        if at < 60 {
            assert_eq!(reply.last().unwrap()["t"], "dir.sthIs");
        } else {
            limited(&reply, "h");
        }
        rig.turn(vec![RelayInput::Closed { conn }]);
    }
    let conn = rig.open_from("203.0.113.10");
    assert_eq!(rig.ask(conn, &read).last().unwrap()["t"], "dir.sthIs");
}

#[test]
fn a_presence_reads_no_watchers_profile_after_another_person_signs_in() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    let watchers: Vec<_> = (2..12).map(|n| rig.join(&format!("watcher{n}"), n)).collect();
    for conn in &watchers {
        rig.done(*conn, &json!({"t": "presence.watch", "persons": [person("alice")]}));
    }
    rig.bind("newcomer", 12);

    let hide = "ALTER TABLE dir_persons RENAME TO unreadable";
    rig.relay.store().write(|tx| tx.execute(hide, ())).unwrap();
    let here = rig.here("alice", 1, 1);
    rig.say(alice, &json!({"t": "presence", "env": here}));
    for conn in watchers {
        assert_eq!(rig.frames(conn), [delivered(&here)]);
    }
}

#[test]
fn watcher_leaving_the_organisation_sees_no_further_presence() {
    let mut rig = RelayEngineFixture::directory();
    let bob = rig.join("bob", 2);
    rig.done(bob, &json!({"t": "presence.watch", "persons": [person("alice")]}));
    let alice = rig.join("alice", 1);
    let seen_by_bob = |rig: &mut RelayEngineFixture, seq| {
        let here = rig.here("alice", 1, seq);
        rig.say(alice, &json!({"t": "presence", "env": here}));
        rig.frames(bob).contains(&delivered(&here))
    };
    assert!(seen_by_bob(&mut rig, 1), "she joined the organisation after his list");

    rig.pass(2_000);
    rig.join_from_elsewhere("bob", 3);
    assert!(!seen_by_bob(&mut rig, 2));
}

#[test]
fn a_list_longer_than_one_lookup_is_answered_with_each_presence_once() {
    let mut rig = RelayEngineFixture::directory();
    rig.relay.machine_mut().limit_sign_ins(100);
    let accounts: Vec<_> = (0..35).map(|n| format!("colleague{n}")).collect();
    let mut expected = Vec::new();
    for (account, number) in accounts.iter().zip(2..) {
        let conn = rig.join(account, number);
        let here = rig.here(account, number, 1);
        rig.say(conn, &json!({"t": "presence", "env": here}));
        expected.push(delivered(&here));
    }

    let alice = rig.join("alice", 1);
    let persons: Vec<_> = accounts.iter().map(|account| person(account)).collect();
    let answer = rig.ask(alice, &json!({"t": "presence.watch", "req": "w", "persons": persons}));
    assert_eq!(answer.len(), 1 + expected.len());
    assert!(expected.iter().all(|presence| answer.contains(presence)));
}
