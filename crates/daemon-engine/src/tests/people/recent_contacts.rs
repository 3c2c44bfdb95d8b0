//! Tests that a device that knows very many persons watches its most recent contacts in the
//! directory.

use std::collections::BTreeSet;

use messaging_core::ids::HostedPerson;
use messaging_core::random;
use messaging_core::testing::SeededRandom;
use messaging_wire::ClientFrame;
use messaging_wire::directory::DirAsk;
use serde_json::json;

use super::super::fixture::{CONN, DaemonEngineFixture};
use super::{ALICE, BOB, THREE};

/// Makes Alice's client look up six hundred unknown persons.
fn ask_for_nobody(engines: &mut DaemonEngineFixture, seed: u64) {
    let mut rng = SeededRandom::new(seed);
    let mut nobody = || {
        let characters = random::bytes::<26>(&mut rng).map(|byte| char::from(b'a' + byte % 26));
        format!("p_{}", characters.iter().collect::<String>())
    };
    for at in 0..20 {
        let persons: Vec<String> = (0..30).map(|_| nobody()).collect();
        let room = json!({"name": format!("room{seed}x{at}"), "persons": persons});
        engines.begin(ALICE, CONN, "channel.create", room);
        engines.settle();
        engines.advance(10_000);
    }
}

/// Returns the persons that Alice's device watches.
fn watched(engines: &DaemonEngineFixture) -> BTreeSet<HostedPerson> {
    let heard = engines.directory.as_ref().unwrap().heard.iter().rev();
    let mut lists = heard.filter(|(from, _)| *from == ALICE).filter_map(|(_, frame)| match frame {
        ClientFrame::Directory(request) => match &request.ask {
            DirAsk::Watch(persons) => Some(persons.clone()),
            _ => None,
        },
        _ => None,
    });
    lists.next().unwrap()
}

#[test]
fn correspondents_stay_watched_despite_many_other_lookups() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE[..2]);
    let bob = HostedPerson::parse(engines.person(BOB).as_str()).unwrap();
    super::write(&mut engines, ALICE, BOB, "hello").unwrap();
    assert!(watched(&engines).contains(&bob));
    for (seed, from, to) in [(1, ALICE, BOB), (2, BOB, ALICE)] {
        ask_for_nobody(&mut engines, seed);
        super::write(&mut engines, from, to, "hello").unwrap();
        // A device checks its own log every hour, and then updates its watch list.
        engines.advance(3_700_000);
        assert!(watched(&engines).contains(&bob), "{seed}");
    }
}
