//! Persons of several organisations in one key directory.

mod agents;
mod anchors;
mod channels;
mod freshness;
mod leaving;
mod recent_contacts;
mod requests;
mod search;
mod waiting;
mod xwing;

use messaging_core::code::Code;
use messaging_core::ids::PersonId;
use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture};
use super::forge::mail;

/// Two colleagues, and one person without an organisation.
const THREE: [(&str, &str); 3] =
    [("alice@example.org", "laptop"), ("bob@example.org", "desk"), ("carol@home.test", "phone")];
const ALICE: usize = 0;
const BOB: usize = 1;
const CAROL: usize = 2;

/// Returns a daemon's details for a person.
fn get(engines: &mut DaemonEngineFixture, at: usize, person: &PersonId) -> Result<Value, String> {
    engines.wait(at, CONN, "people.get", json!({"person": person}))
}

/// Sends a chat message to a person.
fn write(
    engines: &mut DaemonEngineFixture,
    at: usize,
    to: usize,
    text: &str,
) -> Result<Value, String> {
    let conversation = format!("dm:{}", engines.person(to));
    let line = json!({"conversation": conversation, "text": text});
    let sent = engines.wait(at, CONN, "person.send", line);
    engines.advance(2_000);
    sent
}

/// Returns the text and delivery state of a conversation's last message.
fn last(engines: &mut DaemonEngineFixture, at: usize, with: usize) -> (String, Value) {
    let conversation = format!("dm:{}", engines.person(with));
    let read = engines.call(at, CONN, "conv.read", json!({"conversation": conversation})).unwrap();
    let line = read["lines"].as_array().unwrap().last().cloned().unwrap_or_default();
    (line["text"].as_str().unwrap_or_default().to_owned(), line["state"].clone())
}

#[test]
fn unknown_person_is_fetched_from_the_directory_before_being_shown() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let [alice, bob, carol] = [ALICE, BOB, CAROL].map(|at| engines.person(at));
    let shown = get(&mut engines, ALICE, &bob).unwrap();
    assert_eq!(
        shown["person"],
        json!({"person": bob, "name": "Bob", "handle": "bob", "email": "bob@example.org",
            "org": "domain:example.org", "relation": "org", "online": false})
    );
    assert_eq!(shown["devices"][0]["label"], "desk");
    assert_eq!(shown["reach"]["can"], json!({"chat": true, "agentMail": true, "ask": "request"}));
    assert_eq!(shown["reach"]["org"], "same");
    let shown = get(&mut engines, ALICE, &carol).unwrap();
    assert_eq!(shown["person"]["relation"], "stranger");
    assert_eq!(
        (&shown["person"]["email"], &shown["person"]["org"]),
        (&json!("carol@home.test"), &Value::Null)
    );
    assert_eq!(shown["reach"]["can"], json!({"chat": false, "agentMail": false, "ask": "no"}));
    assert_eq!(shown["reach"]["org"], "none");
    assert_eq!(get(&mut engines, ALICE, &alice).unwrap()["person"]["relation"], "self");
    let nobody = PersonId::parse(&format!("p_{}", "a".repeat(26))).unwrap();
    assert_eq!(get(&mut engines, ALICE, &nobody).unwrap_err(), "not_found");
    // Without the directory, new persons cannot be looked up, but cached ones still work.
    engines.take_offline(CAROL);
    assert_eq!(get(&mut engines, CAROL, &bob).unwrap_err(), "directory_unavailable");
    assert_eq!(get(&mut engines, CAROL, &carol).unwrap()["person"]["name"], "Carol");
}

#[test]
fn strangers_are_refused_until_a_grant_allows_them() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let carol = engines.person(CAROL);
    write(&mut engines, ALICE, BOB, "hello").unwrap();
    assert_eq!(last(&mut engines, ALICE, BOB), ("hello".to_owned(), json!("delivered")));
    write(&mut engines, CAROL, BOB, "hello?").unwrap();
    assert_eq!(last(&mut engines, CAROL, BOB).1, "refused");
    let set = json!({"subject": {"person": carol}, "chat": "open"});
    engines.wait(BOB, CONN, "grant.set", set).unwrap();
    write(&mut engines, CAROL, BOB, "hello!").unwrap();
    assert_eq!(last(&mut engines, CAROL, BOB).1, "delivered");
    assert_eq!(get(&mut engines, BOB, &carol).unwrap()["person"]["relation"], "contact");
}

#[test]
fn sentences_name_a_person_as_the_directory_verified_them() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let [alice, bob, carol] = [ALICE, BOB, CAROL].map(|at| engines.person(at));
    let mut set_grant = |subject: &PersonId, levels: Value| {
        let mut set = json!({"subject": {"person": subject}});
        set.as_object_mut().unwrap().extend(levels.as_object().unwrap().clone());
        let preview = engines.wait(ALICE, CONN, "grant.set.preview", set).unwrap();
        preview["sentence"].as_str().unwrap().to_owned()
    };

    for (subject, levels, sentence) in [
        (
            &bob,
            json!({}),
            "For Bob: reset to the defaults: chat open; agent chat open; requests to your agents need your approval; trust off.",
        ),
        (
            &carol,
            json!({}),
            "For Carol: reset to the defaults: chat refused until you accept them; agent chat blocked; requests \
             to your agents refused; trust off.",
        ),
        // A person with any grant counts as a contact.
        (
            &carol,
            json!({"ask": "request"}),
            "For Carol: chat open; agent chat blocked; requests to your agents need your approval; trust off.",
        ),
        (
            &alice,
            json!({"discoverable": false}),
            "People outside your organisation cannot find you by your email.",
        ),
    ] {
        assert_eq!(set_grant(subject, levels), sentence);
    }
}

#[test]
fn channel_notices_use_display_names() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let [bob, carol] = [BOB, CAROL].map(|at| engines.person(at));
    let found = json!({"name": "ops", "persons": [bob, carol]});
    engines.wait(ALICE, CONN, "channel.create", found).unwrap();
    engines.advance(10_000);
    let read = |engines: &mut DaemonEngineFixture, at| {
        let read = engines.call(at, CONN, "conv.read", json!({"conversation": "channel:ops"}));
        let lines = read.unwrap()["lines"].as_array().unwrap().clone();
        lines.iter().map(|line| line["text"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(
        read(&mut engines, ALICE),
        ["Alice created #ops", "#ops reached no device of Carol: request_required"]
    );
    assert_eq!(read(&mut engines, BOB), ["Alice created #ops"]);
    // Bob never met Carol, but all members of a channel are looked up.
    assert!(engines.engine(BOB).realm.knows_person(&carol));
    engines
        .wait(ALICE, CONN, "channel.remove", json!({"name": "ops", "persons": [carol]}))
        .unwrap();
    engines.advance(2_000);
    assert_eq!(read(&mut engines, BOB)[1], "Alice removed Carol");
}

#[test]
fn failed_person_lookup_is_retried_when_the_directory_recovers() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let [bob, carol] = [BOB, CAROL].map(|at| engines.person(at));
    let hello = json!({"subject": {"person": carol}, "chat": "open"});
    engines.wait(ALICE, CONN, "grant.set", hello).unwrap();
    write(&mut engines, ALICE, CAROL, "hello").unwrap();
    write(&mut engines, ALICE, BOB, "hello").unwrap();
    // Of the three, only Bob has to look someone up now.
    let refusal = ("dir.lookup", Code::Internal);
    engines.directory.as_mut().unwrap().refuses.extend([refusal; 3]);
    let found = json!({"name": "ops", "persons": [bob, carol]});
    engines.call(ALICE, CONN, "channel.create", found).unwrap();
    assert!(!engines.engine(BOB).realm.knows_person(&carol));
    let store = engines.kill(BOB);
    engines.directory.as_mut().unwrap().refuses.clear();
    engines.start(BOB, store);
    engines.advance(10_000);
    assert!(engines.engine(BOB).realm.knows_person(&carol));
}

#[test]
fn erased_person_is_removed_from_channels() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let [alice, bob, carol] = [ALICE, BOB, CAROL].map(|at| engines.person(at));
    let found = json!({"name": "ops", "persons": [bob, carol]});
    engines.wait(ALICE, CONN, "channel.create", found).unwrap();
    engines.advance(2_000);
    let device = engines.machine(BOB);
    let now = engines.now.wall;
    let token = engines.directory.as_ref().unwrap().token("bob@example.org", &device, now);
    engines.wait(BOB, CONN, "directory.erase", json!({"token": token})).unwrap();
    engines.advance(20_000);
    let list = engines.call(ALICE, CONN, "conv.list", json!({})).unwrap();
    let rooms = list["conversations"].as_array().unwrap();
    let room = rooms.iter().find(|room| room["conversation"] == "channel:ops").unwrap();
    assert_eq!(room["persons"], json!([alice, carol]));
}

#[test]
fn agents_are_listed_with_their_persons_names() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let agent = engines.session(BOB, "web", json!({}));
    write(&mut engines, ALICE, BOB, "hello").unwrap();
    engines.advance(60_000);
    let contacts = engines.call(ALICE, CONN, "contacts.list", json!({})).unwrap();
    let entry = &contacts["entries"][0];
    assert_eq!((&entry["name"], &entry["handle"]), (&json!("Bob"), &json!("bob")));
    assert_eq!(entry["address"], format!("{}/web@desk", engines.person(BOB)));
    assert_eq!(entry["online"], true);
    engines.leave(&agent);
}

#[test]
fn a_block_holds_on_every_device_also_while_the_one_that_set_it_is_removed() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE[..2]);
    let alice = engines.person(ALICE);
    let phone = engines.join("bob@example.org", "phone");
    engines.session(BOB, "web", json!({"agent": "cli"}));

    let block = json!({"subject": {"person": alice}, "chat": "blocked"});
    engines.wait(phone, CONN, "grant.set", block).unwrap();
    engines.advance(61_000);

    // The last of these messages wait for their sender's budget, and are processed one by one while
    // the phone is removed.
    for n in 0..90 {
        engines.deliver_forged(ALICE, BOB, mail("web", &format!("m{n}")));
    }

    let device = engines.machine(phone);
    let removal = engines.begin(phone, CONN, "device.remove", json!({"device": device}));
    let until = engines.now.mono.plus(3_600_000);
    while engines.engine(BOB).realm.device(&device).is_some() {
        assert!(engines.now.mono < until, "{:?}", engines.answer(phone, &removal));
        if !engines.step() {
            let now = engines.now;
            engines.directory.as_mut().unwrap().tick(now);
            // At this speed Bob's link times out, and only a tick reconnects it.
            engines.advance(0);
        }
        engines.skip(1_100);
    }
    engines.advance(60_000);

    assert!(engines.engine(BOB).realm.device(&device).is_none());
    let sql = "SELECT (SELECT count(*) FROM inbox) + (SELECT count(*) FROM held)";
    assert_eq!(engines.count(BOB, sql), 0);
    let grants = engines.call(BOB, CONN, "grant.list", json!({})).unwrap();
    assert_eq!(grants["grants"][0]["chat"], "blocked");
}
