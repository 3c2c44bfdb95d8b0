//! Tests whom a search finds, and how an address resolves when labels repeat.
//! Spec: §8.2, §3, §15.10 "Resolution"

use messaging_core::ids::PersonId;
use messaging_ipc::error::BY_ID;
use serde_json::{Value, json};

use super::super::fixture::{CONN, DaemonEngineFixture};
use super::super::key_directory::InMemoryDirectory;
use super::{ALICE, BOB, CAROL, THREE, get, write};

/// Returns the names that a search finds, each with its relation to the searcher.
fn search(engines: &mut DaemonEngineFixture, at: usize, query: &str) -> Vec<(String, String)> {
    let found = engines.wait(at, CONN, "people.search", json!({"query": query})).unwrap();
    let word = |person: &Value, name: &str| person[name].as_str().unwrap_or_default().to_owned();
    let persons = found["persons"].as_array().unwrap().iter();
    persons.map(|person| (word(person, "name"), word(person, "relation"))).collect()
}

fn pair(name: &str, relation: &str) -> (String, String) {
    (name.to_owned(), relation.to_owned())
}

#[test]
fn colleagues_are_found_by_prefix_and_strangers_only_by_full_email() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    for query in ["bo", "BOB", "bob@"] {
        assert_eq!(search(&mut engines, ALICE, query), [pair("Bob", "org")], "{query}");
    }
    for query in ["car", "carol@"] {
        assert_eq!(search(&mut engines, ALICE, query), [], "{query}");
    }
    assert_eq!(search(&mut engines, ALICE, "Carol@home.test"), [pair("Carol", "stranger")]);
    assert_eq!(search(&mut engines, ALICE, "nobody@home.test"), []);
    // A cached person can be found by name.
    assert_eq!(search(&mut engines, ALICE, "car"), [pair("Carol", "stranger")]);
    let found = engines.wait(ALICE, CONN, "people.search", json!({"query": "carol@home.test"}));
    let carol = engines.person(CAROL);
    let shown = json!({"person": carol, "name": "Carol", "handle": "carol",
        "email": "carol@home.test", "relation": "stranger", "online": false});
    assert_eq!(found.unwrap(), json!({"persons": [shown], "more": false}));
    let more = engines.wait(ALICE, CONN, "people.search", json!({"query": "a", "limit": 1}));
    assert_eq!(more.unwrap()["more"], false);
}

#[test]
fn search_finds_a_new_colleague_despite_an_earlier_lookup() {
    for query in ["da", "dan@example.org"] {
        // The device still watches an absent person for two seconds after the lookup.
        for delay_ms in [0, 1_000, 10_000, 20 * 60_000] {
            let mut engines = DaemonEngineFixture::of_directory(&THREE[..1]);
            let dan = InMemoryDirectory::person("dan@example.org");
            assert_eq!(get(&mut engines, ALICE, &dan).unwrap_err(), "not_found");

            engines.advance(delay_ms);
            engines.join("dan@example.org", "desk");
            let found = search(&mut engines, ALICE, query);
            assert_eq!(found, [pair("Dan", "org")], "{query} {delay_ms}");
        }
    }
}

#[test]
fn stranger_using_a_colleagues_name_ranks_lower_and_is_marked_a_stranger() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let evil = engines.join("a.bob@home.test", "desk");
    let machine = engines.machine(evil);
    // Each name needs a new binding, so use only as many names as the directory allows bindings of
    // one device in a day.
    for name in ["\u{202e}boB\n\nB\u{43e}b", " \n "] {
        let directory = engines.directory.as_ref().unwrap();
        let token = directory.token_for("a.bob@home.test", name, &machine, engines.now.wall);
        engines.wait(evil, CONN, "device.bind", json!({"token": token})).unwrap();
        engines.advance(20_000);
        search(&mut engines, ALICE, "a.bob@home.test");
        let found = search(&mut engines, ALICE, "b");
        assert_eq!(found[0], pair("Bob", "org"));
        assert!(found.iter().skip(1).all(|(_, relation)| relation == "stranger"));
        // A confirmation sentence is a single line without hidden characters.
        let person = engines.person(evil);
        let set = json!({"subject": {"person": person}, "chat": "open"});
        let preview = engines.wait(ALICE, CONN, "grant.set.preview", set).unwrap();
        let sentence = preview["sentence"].as_str().unwrap();
        assert!(!sentence.chars().any(|c| c == '\n' || messaging_core::peer_text::is_hidden(c)));
        assert!(!sentence.starts_with("For :"), "{sentence}");
    }
}

#[test]
fn offline_search_fails_but_a_cached_person_is_still_shown() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let bob = engines.person(BOB);
    get(&mut engines, ALICE, &bob).unwrap();
    engines.take_offline(ALICE);
    let search = engines.wait(ALICE, CONN, "people.search", json!({"query": "bob"}));
    assert_eq!(search.unwrap_err(), "directory_unavailable");
    assert_eq!(get(&mut engines, ALICE, &bob).unwrap()["person"]["name"], "Bob");
}

#[test]
fn agents_find_colleagues_but_no_stranger_and_known_names_without_the_directory() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let find = |engines: &mut DaemonEngineFixture, query: &str, local: bool| {
        let found =
            engines.wait(ALICE, CONN, "contacts.find", json!({"query": query, "local": local}))?;
        let ids = |list: &str| -> Vec<Value> {
            found[list].as_array().unwrap().iter().map(|one| one["person"].clone()).collect()
        };
        assert_eq!(ids("persons"), ids("reach"));
        Ok::<_, String>(ids("persons"))
    };
    let bob = Ok(vec![json!(engines.person(BOB))]);
    assert_eq!(find(&mut engines, "bo", false), bob);
    assert_eq!(search(&mut engines, ALICE, "carol@home.test"), [pair("Carol", "stranger")]);
    for query in ["carol", "carol@home.test"] {
        assert_eq!(find(&mut engines, query, false), Ok(vec![]), "{query}");
    }
    engines.take_offline(ALICE);
    assert_eq!(find(&mut engines, "bob", false), Err("directory_unavailable".into()));
    for query in ["bob", "bob@example.org"] {
        assert_eq!(find(&mut engines, query, true), bob, "{query}");
    }
}

#[test]
fn person_without_devices_can_still_be_viewed() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let bob = engines.person(BOB);
    write(&mut engines, BOB, ALICE, "bye").unwrap();
    let device = engines.machine(BOB);
    engines.wait(BOB, CONN, "device.remove", json!({"device": device})).unwrap();
    engines.advance(20_000);
    let shown = get(&mut engines, ALICE, &bob).unwrap();
    assert_eq!(
        (&shown["person"]["name"], &shown["person"]["relation"], &shown["devices"]),
        (&json!("Bob"), &json!("org"), &json!([]))
    );
    assert_eq!(shown["deviceChanges"][0]["change"], "removed");
    // A removed team member can be shown too.
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
    engines.admin(0);
    let machine = engines.machine(1);
    engines.call(0, CONN, "team.remove", json!({"machine": machine})).unwrap();
    engines.advance(2_000);
    let shown = get(&mut engines, 0, &PersonId::parse("bob").unwrap()).unwrap();
    assert_eq!(
        (&shown["devices"], &shown["deviceChanges"][0]["change"]),
        (&json!([]), &json!("removed"))
    );
    assert_eq!(get(&mut engines, 0, &PersonId::parse("eve").unwrap()).unwrap_err(), "not_found");
}

#[test]
fn a_label_that_two_devices_of_a_person_have_names_neither() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let twin = engines.join("bob@example.org", "desk");
    let bob = engines.person(BOB);
    let agent = engines.session(ALICE, "api", json!({}));
    get(&mut engines, ALICE, &bob).unwrap();
    let send = |engines: &mut DaemonEngineFixture, to: &str| {
        let params = json!({"to": format!("{bob}/{to}"), "parts": [{"text": "hello"}]});
        engines.wait(ALICE, agent.conn, "msg.send", {
            let mut params = params;
            params["key"] = json!(agent.key);
            params
        })
    };
    assert_eq!(send(&mut engines, "web@desk").unwrap_err(), "ambiguous_address");
    assert_eq!(send(&mut engines, "web@phone").unwrap_err(), "no_recipients");
    // Only one of the devices has such an agent, so the address resolves to it.
    engines.session(twin, "web", json!({}));
    engines.advance(5_000);
    send(&mut engines, "web@desk").unwrap();
    engines.session(BOB, "web", json!({}));
    engines.advance(5_000);
    assert_eq!(send(&mut engines, "web@desk").unwrap_err(), "ambiguous_address");
    assert_eq!(send(&mut engines, "web").unwrap_err(), "ambiguous_address");
}

#[test]
fn team_style_name_in_a_directory_gets_an_address_format_hint() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let agent = engines.session(ALICE, "web", json!({}));
    for (to, code) in [("bob/worker", "no_recipients"), ("bob", "not_found")] {
        let params = json!({"key": agent.key, "to": to, "parts": [{"text": "hello"}]});
        let id = engines.begin(ALICE, agent.conn, "msg.send", params);
        engines.settle();
        let error = engines.error(ALICE, &id);
        assert_eq!((&error["data"]["code"], &error["message"]), (&json!(code), &json!(BY_ID)));
    }
}
