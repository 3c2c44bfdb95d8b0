//! Tests whom a search finds, and how an address resolves when labels repeat.
//! Spec: §8.2, §3, §15.10 "Resolution"

use messaging_core::ids::PersonId;
use messaging_ipc::error::BY_ID;
use serde_json::{Value, json};

use super::super::fixture::{CONN, DaemonEngineFixture};
use super::super::key_directory::InMemoryDirectory;
use super::{ALICE, BOB, CAROL, THREE, get, write};

/// Returns the names that a search finds, each with its relation to the searcher.
fn search(bench: &mut DaemonEngineFixture, at: usize, query: &str) -> Vec<(String, String)> {
    let found = bench.wait(at, CONN, "people.search", json!({"query": query})).unwrap();
    let word = |person: &Value, name: &str| person[name].as_str().unwrap_or_default().to_owned();
    let persons = found["persons"].as_array().unwrap().iter();
    persons.map(|person| (word(person, "name"), word(person, "relation"))).collect()
}

fn pair(name: &str, relation: &str) -> (String, String) {
    (name.to_owned(), relation.to_owned())
}

#[test]
fn colleagues_are_found_by_prefix_and_strangers_only_by_full_email() {
    let mut bench = DaemonEngineFixture::of_directory(&THREE);
    for query in ["bo", "BOB", "bob@"] {
        assert_eq!(search(&mut bench, ALICE, query), [pair("Bob", "org")], "{query}");
    }
    for query in ["car", "carol@"] {
        assert_eq!(search(&mut bench, ALICE, query), [], "{query}");
    }
    assert_eq!(search(&mut bench, ALICE, "Carol@home.test"), [pair("Carol", "stranger")]);
    assert_eq!(search(&mut bench, ALICE, "nobody@home.test"), []);
    // A cached person can be found by name.
    assert_eq!(search(&mut bench, ALICE, "car"), [pair("Carol", "stranger")]);
    let found = bench.wait(ALICE, CONN, "people.search", json!({"query": "carol@home.test"}));
    let carol = bench.person(CAROL);
    let shown = json!({"person": carol, "name": "Carol", "handle": "carol",
        "email": "carol@home.test", "relation": "stranger", "online": false});
    assert_eq!(found.unwrap(), json!({"persons": [shown], "more": false}));
    let more = bench.wait(ALICE, CONN, "people.search", json!({"query": "a", "limit": 1}));
    assert_eq!(more.unwrap()["more"], false);
}

#[test]
fn search_finds_a_new_colleague_despite_an_earlier_lookup() {
    for query in ["da", "dan@example.org"] {
        // The device still watches an absent person for two seconds after the lookup.
        for delay_ms in [0, 1_000, 10_000, 20 * 60_000] {
            let mut bench = DaemonEngineFixture::of_directory(&THREE[..1]);
            let dan = InMemoryDirectory::person("dan@example.org");
            assert_eq!(get(&mut bench, ALICE, &dan).unwrap_err(), "not_found");

            bench.advance(delay_ms);
            bench.join("dan@example.org", "desk");
            let found = search(&mut bench, ALICE, query);
            assert_eq!(found, [pair("Dan", "org")], "{query} {delay_ms}");
        }
    }
}

#[test]
fn stranger_using_a_colleagues_name_ranks_lower_and_is_marked_a_stranger() {
    let mut bench = DaemonEngineFixture::of_directory(&THREE);
    let evil = bench.join("a.bob@home.test", "desk");
    let machine = bench.machine(evil);
    // Each name needs a new binding, so use only as many names as the directory allows bindings of
    // one device in a day.
    for name in ["\u{202e}boB\n\nB\u{43e}b", " \n "] {
        let directory = bench.directory.as_ref().unwrap();
        let token = directory.token_for("a.bob@home.test", name, &machine, bench.now.wall);
        bench.wait(evil, CONN, "device.bind", json!({"token": token})).unwrap();
        bench.advance(20_000);
        search(&mut bench, ALICE, "a.bob@home.test");
        let found = search(&mut bench, ALICE, "b");
        assert_eq!(found[0], pair("Bob", "org"));
        assert!(found.iter().skip(1).all(|(_, relation)| relation == "stranger"));
        // A confirmation sentence is a single line without hidden characters.
        let person = bench.person(evil);
        let set = json!({"subject": {"person": person}, "chat": "open"});
        let preview = bench.wait(ALICE, CONN, "grant.set.preview", set).unwrap();
        let sentence = preview["sentence"].as_str().unwrap();
        assert!(!sentence.chars().any(|c| c == '\n' || messaging_core::peer_text::is_hidden(c)));
        assert!(!sentence.starts_with("For :"), "{sentence}");
    }
}

#[test]
fn offline_search_fails_but_a_cached_person_is_still_shown() {
    let mut bench = DaemonEngineFixture::of_directory(&THREE);
    let bob = bench.person(BOB);
    get(&mut bench, ALICE, &bob).unwrap();
    bench.take_offline(ALICE);
    let search = bench.wait(ALICE, CONN, "people.search", json!({"query": "bob"}));
    assert_eq!(search.unwrap_err(), "directory_unavailable");
    assert_eq!(get(&mut bench, ALICE, &bob).unwrap()["person"]["name"], "Bob");
}

#[test]
fn agents_find_colleagues_but_no_stranger_and_known_names_without_the_directory() {
    let mut bench = DaemonEngineFixture::of_directory(&THREE);
    let find = |bench: &mut DaemonEngineFixture, query: &str, local: bool| {
        let found =
            bench.wait(ALICE, CONN, "contacts.find", json!({"query": query, "local": local}))?;
        let ids = |list: &str| -> Vec<Value> {
            found[list].as_array().unwrap().iter().map(|one| one["person"].clone()).collect()
        };
        assert_eq!(ids("persons"), ids("reach"));
        Ok::<_, String>(ids("persons"))
    };
    let bob = Ok(vec![json!(bench.person(BOB))]);
    assert_eq!(find(&mut bench, "bo", false), bob);
    assert_eq!(search(&mut bench, ALICE, "carol@home.test"), [pair("Carol", "stranger")]);
    for query in ["carol", "carol@home.test"] {
        assert_eq!(find(&mut bench, query, false), Ok(vec![]), "{query}");
    }
    bench.take_offline(ALICE);
    assert_eq!(find(&mut bench, "bob", false), Err("directory_unavailable".into()));
    for query in ["bob", "bob@example.org"] {
        assert_eq!(find(&mut bench, query, true), bob, "{query}");
    }
}

#[test]
fn person_without_devices_can_still_be_viewed() {
    let mut bench = DaemonEngineFixture::of_directory(&THREE);
    let bob = bench.person(BOB);
    write(&mut bench, BOB, ALICE, "bye").unwrap();
    let device = bench.machine(BOB);
    bench.wait(BOB, CONN, "device.remove", json!({"device": device})).unwrap();
    bench.advance(20_000);
    let shown = get(&mut bench, ALICE, &bob).unwrap();
    assert_eq!(
        (&shown["person"]["name"], &shown["person"]["relation"], &shown["devices"]),
        (&json!("Bob"), &json!("org"), &json!([]))
    );
    assert_eq!(shown["deviceChanges"][0]["change"], "removed");
    // A removed team member can be shown too.
    let mut bench = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
    bench.admin(0);
    let machine = bench.machine(1);
    bench.call(0, CONN, "team.remove", json!({"machine": machine})).unwrap();
    bench.advance(2_000);
    let shown = get(&mut bench, 0, &PersonId::parse("bob").unwrap()).unwrap();
    assert_eq!(
        (&shown["devices"], &shown["deviceChanges"][0]["change"]),
        (&json!([]), &json!("removed"))
    );
    assert_eq!(get(&mut bench, 0, &PersonId::parse("eve").unwrap()).unwrap_err(), "not_found");
}

#[test]
fn a_label_that_two_devices_of_a_person_have_names_neither() {
    let mut bench = DaemonEngineFixture::of_directory(&THREE);
    let twin = bench.join("bob@example.org", "desk");
    let bob = bench.person(BOB);
    let agent = bench.session(ALICE, "api", json!({}));
    get(&mut bench, ALICE, &bob).unwrap();
    let send = |bench: &mut DaemonEngineFixture, to: &str| {
        let params = json!({"to": format!("{bob}/{to}"), "parts": [{"text": "hello"}]});
        bench.wait(ALICE, agent.conn, "msg.send", {
            let mut params = params;
            params["key"] = json!(agent.key);
            params
        })
    };
    assert_eq!(send(&mut bench, "web@desk").unwrap_err(), "ambiguous_address");
    assert_eq!(send(&mut bench, "web@phone").unwrap_err(), "no_recipients");
    // Only one of the devices has such an agent, so the address resolves to it.
    bench.session(twin, "web", json!({}));
    bench.advance(5_000);
    send(&mut bench, "web@desk").unwrap();
    bench.session(BOB, "web", json!({}));
    bench.advance(5_000);
    assert_eq!(send(&mut bench, "web@desk").unwrap_err(), "ambiguous_address");
    assert_eq!(send(&mut bench, "web").unwrap_err(), "ambiguous_address");
}

#[test]
fn team_style_name_in_a_directory_gets_an_address_format_hint() {
    let mut bench = DaemonEngineFixture::of_directory(&THREE);
    let agent = bench.session(ALICE, "web", json!({}));
    for (to, code) in [("bob/worker", "no_recipients"), ("bob", "not_found")] {
        let params = json!({"key": agent.key, "to": to, "parts": [{"text": "hello"}]});
        let id = bench.begin(ALICE, agent.conn, "msg.send", params);
        bench.settle();
        let error = bench.error(ALICE, &id);
        assert_eq!((&error["data"]["code"], &error["message"]), (&json!(code), &json!(BY_ID)));
    }
}
