//! Tests that an envelope's anchor is checked against the locally known history.
//! Spec: §15.9 "The epoch anchor check"

use messaging_core::code::Code;
use messaging_core::ids::Hash;
use messaging_core::realm::Relation;
use messaging_directory_client::{AlarmKind, DirectoryClientEvent};
use serde_json::json;

use crate::scripted_directory::ScriptedDirectory;
use crate::world::DirectoryClientSim;

type AnchorCheckResult = Result<Relation, Code>;

fn settle(world: &mut DirectoryClientSim, home: usize, size: u64, root: Hash) -> AnchorCheckResult {
    world.homes[home].events.clear();
    world.step(home, |client, step| client.check_anchor(step, size, root));
    let ended = |world: &DirectoryClientSim| {
        world.homes[home].events.iter().find_map(|event| match event {
            DirectoryClientEvent::Settled { outcome, .. } => {
                Some(outcome.map_err(|failure| failure.code))
            }
            _ => None,
        })
    };
    world.until(|world| ended(world).is_some());
    ended(world).unwrap()
}

#[test]
fn an_anchor_of_the_same_history_is_consistent_however_old_and_is_settled_once() {
    let (mut world, home) = DirectoryClientSim::with_alice();
    let old = world.homes[home].client.head().unwrap().clone();
    world.settled("bob");
    let person = world.person("bob");
    world.reads(home, &person, messaging_directory_client::RequiredFreshness::Latest).unwrap();
    assert!(world.homes[home].client.head().unwrap().size > old.size);
    let asked = world.homes[home].count("dir.sth");
    assert_eq!(settle(&mut world, home, old.size.get(), old.root), Ok(Relation::Consistent));
    assert_eq!(world.homes[home].count("dir.sth"), asked + 1);
    assert_eq!(settle(&mut world, home, old.size.get(), old.root), Ok(Relation::Consistent));
    assert_eq!(world.homes[home].count("dir.sth"), asked + 1, "settled once");
}

#[test]
fn an_anchor_above_is_adopted_first_and_one_that_nobody_reaches_is_ahead() {
    let (mut world, home) = DirectoryClientSim::with_alice();
    let other = world.settled("bob");
    let theirs = world.homes[other].client.head().unwrap().clone();
    assert!(theirs.size > world.homes[home].client.head().unwrap().size);
    assert_eq!(settle(&mut world, home, theirs.size.get(), theirs.root), Ok(Relation::Consistent));
    assert_eq!(settle(&mut world, home, 1_000, theirs.root), Ok(Relation::Ahead));
    assert!(world.homes[home].client.alarm().is_none());
}

#[test]
fn an_anchor_of_another_history_raises_the_alarm_with_the_envelope_as_evidence() {
    let (world, home) = DirectoryClientSim::with_alice();
    let other = Hash::from_bytes(&[5; 32]);
    let size = world.homes[home].client.head().unwrap().size.get();
    for size in [size - 1, size] {
        let (mut world, home) = DirectoryClientSim::with_alice();
        assert!(matches!(settle(&mut world, home, size, other), Ok(Relation::Diverged { .. })));
        let alarm = world.homes[home].client.alarm().unwrap().clone();
        assert_eq!((alarm.kind, &alarm.evidence["kind"]), (AlarmKind::Directory, &json!("anchor")));
        let envelope = json!({"id": "any"});
        world.homes[home].store.alarm = None;
        world.step(home, |client, step| client.add_anchor_evidence(step, size, &other, &envelope));
        let stored = world.homes[home].store.alarm.clone().unwrap();
        assert!(stored.contains(r#""envelope":{"id":"any"}"#));
        world.step(home, |client, step| client.add_anchor_evidence(step, size, &other, &json!({})));
        assert_eq!(world.homes[home].store.alarm, Some(stored), "the first one stands");
    }
}

#[test]
fn unanswered_anchor_check_stays_unsettled_and_raises_no_alarm() {
    let mut double = ScriptedDirectory::new();
    let old = double.realm.sth_at(1);
    for refuses in [Some(Code::RateLimited), Some(Code::Internal), None] {
        double.silent = refuses.is_none();
        double.refuses = refuses.map(|code| ("dir.sth", code)).into_iter().collect();
        double.home.events.clear();
        double.step(|client, step| client.check_anchor(step, 1, old.root));
        if refuses.is_none() {
            double.now.mono = double.now.mono.plus(20_000);
            double.step(|client, step| client.tick(step));
        }
        let settled = double.home.events.iter().find_map(|event| match event {
            DirectoryClientEvent::Settled { outcome, .. } => {
                Some(outcome.map_err(|failure| failure.code))
            }
            _ => None,
        });
        assert_eq!(settled, Some(Err(Code::DirectoryUnavailable)), "{refuses:?}");
        assert!(double.home.client.alarm().is_none());
    }
}

#[test]
fn missing_consistency_proof_raises_the_alarm() {
    let mut double = ScriptedDirectory::new();
    let old = double.realm.sth_at(1);
    double.head = |_, is| messaging_wire::directory::SthIs { consistency: None, epoch: None, ..is };
    double.step(|client, step| client.check_anchor(step, 1, old.root));
    let settled = double.home.events.iter().any(|event| {
        matches!(event, DirectoryClientEvent::Settled { outcome: Err(failure), .. }
            if failure.code == Code::DirectoryInconsistent)
    });
    assert!(settled && double.home.client.alarm().is_some());
}
