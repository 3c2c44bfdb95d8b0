//! Tests of reading persons from the real directory, and of following their changes.
//! Spec: §15.9 "Reads", "Who it watches"

use messaging_core::code::Code;
use messaging_core::realm::RealmView as _;
use messaging_directory_client::{DirectoryClientEvent, DirectoryOp, RequiredFreshness};
use messaging_wire::directory::{DirAsk, Resolve};

use crate::home::DirectoryTestDevice;
use crate::world::DirectoryClientSim;

#[test]
fn a_device_that_is_not_known_is_found_by_reading_its_person_once() {
    let (mut world, alice) = DirectoryClientSim::with_alice();
    let bob = world.settled("bob");
    let person = world.person("bob");
    assert_eq!(world.reads(alice, &person, RequiredFreshness::First), Ok(()));
    let device = world.homes[bob].device();
    assert!(world.homes[alice].client.view().unwrap().device(&device).is_some());
    let lookups = world.homes[alice].count("dir.lookup");
    assert_eq!(world.reads(alice, &person, RequiredFreshness::First), Ok(()), "as fresh as that");
    assert_eq!(world.homes[alice].count("dir.lookup"), lookups);
    assert_eq!(world.reads(alice, &person, RequiredFreshness::Latest), Ok(()));
    assert!(world.homes[alice].count("dir.lookup") > lookups);
}

#[test]
fn cached_persons_are_watched_and_their_changes_arrive_with_the_next_epoch() {
    let (mut world, alice) = DirectoryClientSim::with_alice();
    let _ = world.settled("bob");
    let person = world.person("bob");
    world.reads(alice, &person, RequiredFreshness::First).unwrap();

    let watched = |world: &DirectoryClientSim| {
        let mut lists = world.homes[alice].asks.iter().filter_map(|ask| match ask {
            DirAsk::Watch(persons) => Some(persons.clone()),
            _ => None,
        });
        lists.next_back().unwrap()
    };
    assert_eq!(watched(&world), [world.person("alice"), person.clone()].into());

    world.homes[alice].events.clear();
    let second = world.settled("bob");
    let device = world.homes[second].device();
    world.pass(10_000);
    assert!(world.homes[alice].was_told(&DirectoryClientEvent::Person(person.clone())));
    assert!(world.homes[alice].client.view().unwrap().device(&device).is_some());

    // On the next connection they are watched and read again, because changes in between were not
    // notified.
    world.offline.insert(alice);
    world.cut(alice);
    let third = world.settled("bob");
    let device = world.homes[third].device();
    world.offline.clear();
    world.until(|world| world.homes[alice].client.is_ready());
    world.pass(1_000);
    assert!(world.homes[alice].client.view().unwrap().device(&device).is_some());
}

#[test]
fn without_a_connection_a_read_ends_after_half_a_minute() {
    let (mut world, home) = DirectoryClientSim::with_alice();
    world.offline.insert(home);
    world.cut(home);
    let person = world.person("bob");
    let start = world.now.mono;
    assert_eq!(
        world.reads(home, &person, RequiredFreshness::First),
        Err(Code::DirectoryUnavailable)
    );
    assert_eq!(world.now.mono.since(start), 30_000);
}

#[test]
fn repeated_lookup_gets_its_own_full_timeout() {
    let (mut world, home) = DirectoryClientSim::with_alice();
    world.offline.insert(home);
    world.cut(home);
    let person = world.person("bob");
    for _ in 0..2 {
        let wanted = person.clone();
        world.step(home, |client, step| client.read(step, [wanted], RequiredFreshness::First));
        world.pass(20_000);
    }
    assert_eq!(world.homes[home].read_ended(&person), None);
    world.offline.clear();
    world.pass(9_000);
    assert_eq!(world.homes[home].read_ended(&person), Some(Ok(())));
}

#[test]
fn person_unknown_to_the_directory_has_no_devices() {
    let (mut world, home) = DirectoryClientSim::with_alice();
    let person = world.person("nobody");
    assert_eq!(world.reads(home, &person, RequiredFreshness::First), Ok(()));
    let view = world.homes[home].client.view().unwrap();
    assert!(view.person(&person).unwrap().log.current_devices().is_empty());
}

#[test]
fn a_directory_that_stops_and_starts_is_caught_up_with() {
    let (mut world, home) = DirectoryClientSim::with_alice();
    world.stop_relay();
    world.pass(1_200_000);
    assert!(!world.homes[home].client.is_ready());
    world.relay.rotate(9);
    world.start_relay();
    world.until(|world| world.homes[home].client.is_ready());
    assert!(world.homes[home].client.alarm().is_none(), "the key was handed on");
    // Another device that pins the first key also follows the key rotation.
    let other = world.settled("bob");
    assert!(world.homes[other].client.alarm().is_none());
}

#[test]
fn persons_are_found_by_address_and_discoverability_is_said_once_a_connection() {
    let (mut world, alice) = DirectoryClientSim::with_alice();
    let bob = world.settled("bob");
    assert_eq!(world.homes[alice].count("dir.discoverable"), 1);
    let email = |account: &str| format!("{account}@example.org").parse().unwrap();
    let ask = DirectoryOp::Resolve(Resolve::Email(email("bob")));
    let found = world.does(alice, ask.clone()).unwrap();
    let messaging_directory_client::DirectoryOpOutput::Found(found) = found else {
        panic!("persons")
    };
    assert_eq!(found[0].person, world.person("bob"));
    world.does(bob, DirectoryOp::Discoverable(false)).unwrap();
    world.pass(1_000);
    let said = |world: &DirectoryClientSim| {
        let asks = world.homes[bob].asks.iter();
        asks.filter_map(|ask| match ask {
            DirAsk::Discoverable(said) => Some(*said),
            _ => None,
        })
        .collect::<Vec<_>>()
    };
    assert_eq!(said(&world), [true, false]);
    world.cut(bob);
    world.until(|world| world.homes[bob].client.is_ready());
    assert_eq!(said(&world), [true, false, false]);
}

#[test]
fn a_question_that_nobody_answers_ends_after_half_a_minute() {
    let (mut world, home) = DirectoryClientSim::with_home();
    let token = world.token("alice", home);
    world.offline.insert(home);
    let start = world.now.mono;
    let refused = world.does(home, DirectoryTestDevice::bind(token)).unwrap_err();
    assert_eq!(refused.failure.code, Code::DirectoryUnavailable);
    assert_eq!(world.now.mono.since(start), 30_000);
}

#[test]
fn lookup_completes_only_after_all_persons_in_its_batch_are_known() {
    let (mut world, alice) = DirectoryClientSim::with_alice();
    let _ = world.settled("bob");
    let _ = world.settled("carol");
    let persons = [world.person("bob"), world.person("carol")];
    world.homes[alice].events.clear();
    world.step(alice, |client, step| client.read(step, persons.clone(), RequiredFreshness::Latest));
    world.until(|world| {
        persons.iter().all(|person| world.homes[alice].read_ended(person).is_some())
    });
    let events = &world.homes[alice].events;
    let told =
        events.iter().position(|event| matches!(event, DirectoryClientEvent::Read { .. })).unwrap();
    assert!(persons.iter().all(|person| {
        events.iter().take(told).any(|event| *event == DirectoryClientEvent::Person(person.clone()))
    }));
}

#[test]
fn nonexistent_persons_do_not_displace_watched_persons() {
    let (mut world, alice) = DirectoryClientSim::with_alice();
    let _ = world.settled("bob");
    let bob = world.person("bob");
    world.reads(alice, &bob, RequiredFreshness::First).unwrap();
    let now = world.now.wall;
    world.step(alice, |client, _| client.record_contact(&bob, now));
    world.homes[alice].asks.clear();
    world.pass(3_000);
    let ghosts: Vec<_> = (0..600).map(|number| world.person(&format!("ghost{number}"))).collect();
    world.step(alice, |client, step| client.read(step, ghosts.clone(), RequiredFreshness::First));
    world.pass(60_000);
    assert!(ghosts.iter().all(|ghost| world.homes[alice].read_ended(ghost) == Some(Ok(()))));
    let lists = world.homes[alice].asks.iter().filter_map(|ask| match ask {
        DirAsk::Watch(persons) => Some(persons),
        _ => None,
    });
    let lists: Vec<_> = lists.collect();
    assert!(lists.iter().all(|list| list.contains(&bob)));
    assert_eq!(lists.last().map(|list| list.len()), Some(2), "nobody is watched who is not there");
    // There is no notification when they appear, so they are requested again after ten minutes.
    let fresh = |world: &DirectoryClientSim| {
        world.homes[alice].client.is_fresh(&ghosts[0], RequiredFreshness::Usual, world.now)
    };
    assert!(fresh(&world));
    world.pass(600_000);
    assert!(!fresh(&world));
}
