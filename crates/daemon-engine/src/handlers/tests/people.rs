//! Tests `people.*`: team members, their devices and recent device changes.

use messaging_core::presence::{Draft, PresenceSeq};
use serde_json::{Value, json};

use super::connect;
use crate::tests::fixture::DaemonEngineFixture;
use crate::turn::input::SocketTier;

const WEEK_MS: u64 = 7 * 24 * 60 * 60 * 1000;

#[test]
fn persons_are_found_by_the_start_of_their_name() {
    let mut engines = DaemonEngineFixture::connected(&[
        ("alice", "laptop"),
        ("alba", "desk"),
        ("albert", "pc"),
        ("albert", "mini"),
        ("bob", "desk"),
    ]);
    let conn = connect(&mut engines, 0, SocketTier::Admin);
    let mut search = |params: Value| engines.call(0, conn, "people.search", params);
    let names = |found: &Value| -> Vec<String> {
        let persons = found["persons"].as_array().unwrap();
        persons.iter().map(|person| person["person"].as_str().unwrap().to_owned()).collect()
    };
    let found = search(json!({"query": "al"})).unwrap();
    assert_eq!(
        (names(&found), &found["more"]),
        (vec!["alba".into(), "albert".into(), "alice".into()], &json!(false))
    );
    assert_eq!(found["persons"][2]["relation"], "self");
    assert_eq!(found["persons"][0]["relation"], "org");
    assert_eq!(found["persons"][0]["online"], true);
    let found = search(json!({"query": "AL", "limit": 2})).unwrap();
    assert_eq!((names(&found).len(), &found["more"]), (2, &json!(true)));
    for nobody in ["lice", "%", "zoe", "alice@example.org", "al*"] {
        assert_eq!(names(&search(json!({"query": nobody})).unwrap()), Vec::<String>::new());
    }
    assert_eq!(search(json!({"query": ""})).unwrap_err(), "invalid_request");
    assert_eq!(search(json!({"query": "a", "limit": 26})).unwrap_err(), "invalid_request");
}

#[test]
fn person_details_list_devices_and_the_last_weeks_device_changes() {
    let mut engines = DaemonEngineFixture::connected(&[
        ("alice", "laptop"),
        ("bob", "desk"),
        ("bob", "pc"),
        ("bob", "old"),
    ]);
    let conn = connect(&mut engines, 0, SocketTier::Admin);
    let changes = |person: &Value| -> Vec<String> {
        let changes = person["deviceChanges"].as_array().unwrap();
        let word = |change: &Value, name: &str| change[name].as_str().unwrap().to_owned();
        changes.iter().map(|change| word(change, "change") + " " + &word(change, "label")).collect()
    };

    engines.advance(60_000);
    let gone = engines.machine(3);
    engines.call(0, conn, "team.remove", json!({"machine": gone})).unwrap();
    engines.advance(1_000);

    let bob = engines.call(0, conn, "people.get", json!({"person": "bob"})).unwrap();
    assert_eq!(
        (&bob["person"]["person"], &bob["person"]["relation"]),
        (&json!("bob"), &json!("org"))
    );
    let devices = bob["devices"].as_array().unwrap();
    assert_eq!(devices.len(), 2);
    assert!(devices.iter().all(|device| device["current"] == true && device["vouch"] == "roster"));
    assert!(devices.iter().all(|device| device["online"] == true && device.get("away").is_none()));
    assert_eq!(bob["reach"]["person"], "bob");

    let told = changes(&bob);
    assert_eq!(told[0], "removed old");
    assert_eq!(told.len(), 4);
    assert!(
        bob["deviceChanges"].as_array().unwrap().iter().all(|change| change["vouch"] == "roster")
    );

    // Changes to one's own devices are reported as alerts instead.
    let alice = engines.call(0, conn, "people.get", json!({"person": "alice"})).unwrap();
    assert!(alice.get("deviceChanges").is_none() && alice.get("reach").is_none());
    assert_eq!(
        (&alice["person"]["relation"], &alice["devices"][0]["self"]),
        (&json!("self"), &json!(true))
    );

    // The team's creator does not count as an added device.
    let at_bob = connect(&mut engines, 1, SocketTier::Admin);
    let alice = engines.call(1, at_bob, "people.get", json!({"person": "alice"})).unwrap();
    assert_eq!(changes(&alice), Vec::<String>::new());
    assert!(alice["reach"].get("devicesChangedAt").is_none());

    for nobody in ["zoe", "p_0000000000000000000000"] {
        let found = engines.call(0, conn, "people.get", json!({"person": nobody}));
        assert!(found.is_err(), "{nobody}");
    }

    engines.now.wall = engines.now.wall.plus(WEEK_MS);
    let bob = engines.call(0, conn, "people.get", json!({"person": "bob"})).unwrap();
    assert_eq!(changes(&bob), Vec::<String>::new());
}

#[test]
fn at_most_ten_device_changes_are_listed_newest_first() {
    let labels: Vec<String> = (0..12).map(|n| format!("d{n}")).collect();
    let mut names = vec![("alice", "laptop")];
    names.extend(labels.iter().map(|label| ("bob", label.as_str())));
    let mut engines = DaemonEngineFixture::connected(&names);
    let conn = connect(&mut engines, 0, SocketTier::Admin);
    engines.advance(1_000);
    let gone = engines.machine(5);
    engines.call(0, conn, "team.remove", json!({"machine": gone})).unwrap();
    let bob = engines.call(0, conn, "people.get", json!({"person": "bob"})).unwrap();
    let changes = bob["deviceChanges"].as_array().unwrap();
    assert_eq!(changes.len(), 10);
    assert_eq!(changes[0]["change"], "removed");
}

#[test]
fn device_publishes_its_persons_away_status_with_an_expiry() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
    let conn = connect(&mut engines, 0, SocketTier::Admin);
    let draft = Draft {
        seq: PresenceSeq(engines.now.wall.0 * 2),
        label: "desk".parse().unwrap(),
        live: Vec::new(),
        kept: Vec::new(),
        features: messaging_core::bounded::List::default(),
        away: true,
    };
    let env = engines.forge_presence(1, &draft.fit());
    engines.deliver(0, &env);
    let away = |engines: &mut DaemonEngineFixture| {
        let bob = engines.call(0, conn, "people.get", json!({"person": "bob"})).unwrap();
        bob["devices"][0].get("away").is_some()
    };
    assert!(away(&mut engines));
    engines.now.wall = engines.now.wall.plus(150_000);
    assert!(!away(&mut engines));
}
