//! Tests chat: direct messages, messages to yourself, channels, refusal by a grant, searching and
//! following.
//! Spec: §6.8, §8.2 "Chats", §6.9, §11

use serde_json::{Value, json};

use crate::harness::{E2eDevice, E2eFixture, StreamingCliProcess, failure, wait};

/// Returns a conversation's messages, as the CLI prints them.
fn lines(machine: &E2eDevice, with: &str) -> Vec<Value> {
    machine.json(&["chat", with])["lines"].as_array().unwrap().clone()
}

/// Returns a conversation's texts, without the daemon's channel notices.
fn texts(machine: &E2eDevice, with: &str) -> Vec<String> {
    let lines = lines(machine, with);
    let said = lines.iter().filter(|line| line.get("notice").is_none());
    said.map(|line| line["text"].as_str().unwrap().to_owned()).collect()
}

/// Waits until a conversation has a message with this text, and returns it.
#[track_caller]
fn arrives(machine: &E2eDevice, with: &str, text: &str) -> Value {
    wait(text, || {
        let ran = machine.run(&["chat", with, "--json"]);
        let page: Value = serde_json::from_str(&ran.stdout).ok()?;
        page["lines"].as_array()?.iter().find(|line| line["text"] == text).cloned()
    })
}

/// Waits until a sent message reaches `state`, and returns it.
#[track_caller]
fn becomes(machine: &E2eDevice, with: &str, text: &str, state: &str) -> Value {
    wait(&format!("{text} {state}"), || {
        let line = arrives(machine, with, text);
        (line["state"] == state).then_some(line)
    })
}

fn notices(machine: &E2eDevice) -> Vec<Value> {
    machine.json(&["notices", "--lines"])["notices"].as_array().unwrap().clone()
}

/// Returns the number of unread chat messages.
fn unread(machine: &E2eDevice) -> Value {
    machine.json(&["status"])["counts"]["unread"].clone()
}

/// The members of a channel, in order.
fn members(machine: &E2eDevice, name: &str) -> Vec<String> {
    let view = machine.json(&["channel", "show", name]);
    let mut persons: Vec<String> = view["persons"]
        .as_array()
        .unwrap()
        .iter()
        .map(|person| person.as_str().unwrap().to_owned())
        .collect();
    persons.sort();
    persons
}

#[test]
fn two_persons_write_to_each_other_directly() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let sent = alice.json(&["send", "bob", "Is the build green?"]);
    let line = arrives(&bob, "alice", "Is the build green?");
    assert_eq!((&line["id"], &line["direction"]), (&sent["id"], &json!("in")));
    assert_eq!((&line["person"], &line["label"]), (&json!("alice"), &json!("laptop")));
    becomes(&alice, "bob", "Is the build green?", "delivered");
    assert_eq!((unread(&bob), unread(&alice)), (json!(1), json!(0)));
    let told = notices(&bob);
    assert_eq!(told[0]["conversation"], "dm:alice");
    assert_eq!(told[0]["line"], "Is the build green?");

    // Printing to a pipe marks nothing as read. An acknowledged notice is not listed again.
    assert_eq!(texts(&bob, "alice"), ["Is the build green?"]);
    assert_eq!(unread(&bob), json!(1));
    bob.ok(&["notices", "ack", "--all"]);
    assert_eq!(notices(&bob), Vec::<Value>::new());
    bob.call("conv.markRead", json!({"conversation": "dm:alice", "upTo": line["seq"]}));
    assert_eq!(unread(&bob), json!(0));

    bob.ok(&["dm", "alice", "It is.\nLook."]);
    arrives(&alice, "bob", "It is.\nLook.");
    let id = sent["id"].as_str().unwrap();
    alice.ok(&["send", "bob", "Thanks.", "--reply", id]);
    let thanks = arrives(&bob, "alice", "Thanks.");
    assert_eq!(thanks["thread"], sent["id"]);
    let thread = bob.json(&["chat", "alice", "--thread", thanks["id"].as_str().unwrap()]);
    assert_eq!(thread["lines"].as_array().unwrap().len(), 2);
    let list = bob.ok(&["chat"]);
    assert!(list.starts_with("alice\t"), "{list}");
    assert_eq!(alice.fails(&["send", "nobody", "x"]), failure(6, "not_found"));
    assert_eq!(alice.fails(&["chat", "#none"]), failure(6, "not_found"));
}

#[test]
fn chat_message_to_oneself_reaches_all_own_devices() {
    let (fixture, alice, desk) = E2eFixture::alice_and_bob();
    let phone = fixture.bobs_phone(&alice, &desk);
    desk.ok(&["send", "me", "milk"]);
    let line = arrives(&phone, "me", "milk");
    assert_eq!((&line["direction"], line.get("state")), (&json!("out"), None));
    // A message to another person reaches all of their devices.
    alice.ok(&["send", "bob", "both of you"]);
    arrives(&desk, "alice", "both of you");
    arrives(&phone, "alice", "both of you");
    // An agent's message to its own person appears as incoming.
    let mut api = desk.agent("api");
    api.call("msg.send", json!({"to": "bob", "parts": [{"text": "done"}]}));
    let told = arrives(&phone, "me", "done");
    assert_eq!((&told["agent"], &told["direction"]), (&json!("api"), &json!("in")));
}

#[test]
fn send_says_when_a_colleague_is_offline() {
    let (_fixture, alice, mut bob) = E2eFixture::alice_and_bob();
    let wait_for_note = |note: &str| {
        wait(note, || {
            let ran = alice.run(&["send", "bob", "Lunch?"]);
            assert_eq!((ran.status, ran.stdout.as_str()), (0, "sent to bob\n"));
            (ran.stderr == note).then_some(())
        });
    };
    bob.stop();
    wait_for_note("bob is offline, and gets it after reconnecting.\n");
    assert_eq!(alice.run(&["send", "me", "milk"]).stderr, "");
    bob.start();
    wait_for_note("");
}

#[test]
fn lines_written_while_the_other_machine_is_off_arrive_in_order() {
    let (_fixture, mut alice, mut bob) = E2eFixture::alice_and_bob();
    bob.stop();
    let said: Vec<String> = (0..10).map(|n| format!("line {n}")).collect();
    for (n, text) in said.iter().enumerate() {
        alice.ok(&["send", "bob", text, "--key", text]);
        if n == 5 {
            alice.kill();
            alice.start();
            // Repeating a message with the same idempotency key sends it only once.
            alice.ok(&["send", "bob", text, "--key", text]);
        }
    }
    bob.start();
    arrives(&bob, "alice", "line 9");
    assert_eq!(texts(&bob, "alice"), said);
    becomes(&alice, "bob", "line 9", "delivered");
    let numbers: Vec<u64> =
        lines(&bob, "alice").iter().map(|line| line["seq"].as_u64().unwrap()).collect();
    assert!(numbers.is_sorted_by(|a, b| a < b), "{numbers:?}");
}

#[test]
fn channel_is_created_filled_changed_and_left() {
    let (fixture, alice, bob) = E2eFixture::alice_and_bob();
    let carol = fixture.guest(&alice, "carol", "pc");
    alice.roster("carol", |list| list["members"].as_array().unwrap().len() == 3);
    assert_eq!(alice.ok(&["channel", "create", "ops", "bob"]), "created #ops\n");
    wait("the channel", || (bob.run(&["channel", "show", "ops"]).status == 0).then_some(()));
    bob.ok(&["send", "#ops", "hello all"]);
    arrives(&alice, "#ops", "hello all");
    becomes(&bob, "#ops", "hello all", "delivered");

    bob.ok(&["channel", "invite", "#ops", "carol"]);
    wait("carol's channel", || (carol.run(&["channel", "show", "ops"]).status == 0).then_some(()));
    wait("the news", || (members(&alice, "ops") == ["alice", "bob", "carol"]).then_some(()));
    let news = lines(&alice, "#ops").into_iter().find(|line| {
        line["notice"] == true && line["text"].as_str().unwrap().contains("bob added carol")
    });
    assert!(news.is_some(), "{:?}", lines(&alice, "#ops"));
    // A member who joins later sees only the messages sent from then on.
    carol.ok(&["send", "#ops", "thanks"]);
    arrives(&bob, "#ops", "thanks");
    assert_eq!(texts(&carol, "#ops"), ["thanks"]);

    // A member who is neither the channel's creator nor an admin cannot remove anyone.
    assert_eq!(bob.fails(&["channel", "remove", "ops", "carol", "--yes"]), failure(5, "forbidden"));
    alice.ok(&["channel", "remove", "ops", "carol", "--yes"]);
    wait("the end for carol", || {
        carol.ok(&["channel", "show", "ops"]).contains("you were removed").then_some(())
    });
    assert_eq!(carol.fails(&["send", "#ops", "x"]), failure(5, "forbidden"));
    assert_eq!(texts(&carol, "#ops"), ["thanks"]);
    wait("the news", || (members(&bob, "ops") == ["alice", "bob"]).then_some(()));
    assert_eq!(bob.run(&["channel", "leave", "ops"]).status, 2);
    bob.ok(&["channel", "leave", "ops", "--yes"]);
    assert_eq!(bob.fails(&["chat", "#ops"]), failure(6, "not_found"));
    wait("the news", || (members(&alice, "ops") == ["alice"]).then_some(()));
    assert_eq!(alice.fails(&["channel", "create", "ops"]), failure(1, "invalid_request"));
}

#[test]
fn chat_search_matches_content_and_treats_the_query_literally() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();

    let said = [
        "well-known \"quotes\" and 100% of NEAR(x, y)",
        "日本語のテキスト",
        "مرحبا بالعالم",
        "party 🎉 time",
        "Straße and NAÏVE café",
        "plain words",
    ];
    for text in said {
        alice.ok(&["send", "bob", text]);
    }
    arrives(&bob, "alice", "plain words");

    for (query, found) in [
        ("well-known", Some(0)),
        ("\"quotes\"", Some(0)),
        ("NEAR(x,", Some(0)),
        ("100%", Some(0)),
        ("本語", Some(1)),
        ("مرحبا", Some(2)),
        ("🎉", Some(3)),
        ("naïve CAFÉ", Some(4)),
        ("words plain", Some(5)),
        ("plain OR party", None),
        ("text:plain", None),
        ("pla*", None),
        ("NOT", None),
    ] {
        for machine in [&alice, &bob] {
            let printed = machine.ok(&["search", "--json", "--", query]);
            let hits = serde_json::from_str::<Value>(&printed).unwrap()["hits"].clone();
            let texts: Vec<&str> =
                hits.as_array().unwrap().iter().map(|hit| hit["text"].as_str().unwrap()).collect();
            let expected: Vec<&str> = found.iter().map(|at: &usize| said[*at]).collect();
            assert_eq!(texts, expected, "{query}");
        }
    }
    assert_eq!(bob.json(&["search", "plain", "--in", "alice"])["hits"][0]["person"], "alice");
    assert_eq!(bob.json(&["search", "plain", "--in", "me"])["hits"], json!([]));
}

#[test]
fn a_conversation_is_followed_through_a_restart_of_the_daemon() {
    let (_fixture, mut alice, mut bob) = E2eFixture::alice_and_bob();
    alice.ok(&["send", "bob", "before"]);
    let following = StreamingCliProcess::of(&alice, &["chat", "bob", "--follow"]);
    let has_text = |text: &'static str| move |told: &Value| told["line"]["text"] == text;
    following.until("the first line", has_text("before"));
    bob.ok(&["send", "alice", "live"]);
    following.until("a live line", has_text("live"));
    // Bob is down until the message is shown, because one that is already delivered gets no state change.
    bob.kill();
    alice.ok(&["send", "bob", "mine"]);
    following.until("the sent line", has_text("mine"));
    bob.start();
    let told = following
        .until("a mark", |told| told["change"] == "state" && told["line"]["text"] == "mine");
    assert_eq!(told["line"]["state"], "delivered");

    alice.kill();
    following.until("a word", |told| told["connected"] == false);
    bob.ok(&["send", "alice", "meanwhile"]);
    alice.start();
    // The message may come before the reconnect event, because the relay can deliver it before the
    // command's polling finds the restarted daemon.
    let mut back = false;
    let mut line = false;
    following.until("another word, and what came meanwhile", |told| {
        back |= told["connected"] == true;
        line |= told["line"]["text"] == "meanwhile";
        back && line
    });
    bob.ok(&["send", "alice", "after"]);
    following.until("a line after it", has_text("after"));
}

#[test]
fn grant_levels_decide_chat_delivery_and_notification() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let mut web = alice.agent("web");
    let rows: &[(&[&str], &str, bool, &str)] = &[
        (&["grant", "clear", "alice"], "delivered", true, "delivered"),
        (&["grant", "mute", "alice"], "delivered", false, "delivered"),
        (&["grant", "set", "alice", "--agent-mail", "blocked"], "delivered", false, "refused"),
        (&["grant", "set", "alice", "--chat", "open"], "delivered", true, "refused"),
        (&["grant", "block", "alice"], "refused", false, "refused"),
        (&["grant", "clear", "alice"], "delivered", true, "delivered"),
    ];
    for (n, (args, person, told, agent)) in rows.iter().enumerate() {
        bob.ok(&[args, &["--yes"][..]].concat());
        bob.ok(&["notices", "ack", "--all"]);
        let own = format!("own {n}");
        let tool = format!("tool {n}");
        alice.ok(&["send", "bob", &own]);
        becomes(&alice, "bob", &own, person);
        let news = notices(&bob).iter().any(|notice| notice["line"] == own.as_str());
        assert_eq!(news, *told, "{args:?}");
        web.call("msg.send", json!({"to": "bob", "parts": [{"text": tool}]}));
        becomes(&alice, "bob", &tool, agent);
        // A refused message is not stored and causes no notification.
        let filed = texts(&bob, "alice");
        assert_eq!(filed.contains(&own), *person == "delivered", "{args:?}");
        assert_eq!(filed.contains(&tool), *agent == "delivered", "{args:?}");
    }
}

#[test]
fn a_channels_grant_is_for_its_members() {
    let (_fixture, alice, bob) = E2eFixture::strangers();
    bob.agent("api");
    alice.knows("bob/api@desk");
    let mut web = alice.agent("web");
    bob.ok(&["channel", "create", "ops", "alice"]);
    wait("the channel", || (alice.run(&["channel", "show", "ops"]).status == 0).then_some(()));
    web.send_until("bob/api@desk", "by default", "held");
    bob.ok(&["grant", "set", "#ops", "--ask", "open", "--yes"]);
    web.send_until("bob/api@desk", "in the channel", "delivered");
    // A grant for a person takes precedence over a grant for a channel.
    bob.ok(&["grant", "set", "alice", "--ask", "no", "--yes"]);
    web.send_until("bob/api@desk", "by name", "rejected");
    bob.ok(&["grant", "clear", "alice", "--yes"]);
    bob.ok(&["channel", "remove", "ops", "alice", "--yes"]);
    web.send_until("bob/api@desk", "no longer in it", "held");
    assert_eq!(bob.fails(&["grant", "mute", "#ops", "--yes"]), failure(1, "invalid_request"));
}
