//! Handles in a directory realm.
//! Spec: §11

use super::*;
use messaging_core::ids::PersonId;

fn id(character: &str) -> String {
    format!("p_{}", character.repeat(26))
}

/// Alice's tools. Her device knows bob; the directory also knows bobby and two people called sam.
fn directory(is_up: bool) -> ToolsUnderTest {
    let mut tools = tools(move |method, params| match method {
        "contacts.find" if !is_up && params["local"] == false => Err(Code::DirectoryUnavailable),
        "contacts.find" => {
            let all = [("b", "bob"), ("c", "bobby"), ("d", "sam"), ("e", "sam")];
            let (persons, reach): (Vec<_>, Vec<_>) = (all.iter().take(if is_up { 4 } else { 1 }))
                .filter(|(_, handle)| format!("{handle}@").starts_with(params["query"].as_str().unwrap()))
                .map(|(character, handle)| {
                    let can = json!({"chat": true, "agentMail": true, "ask": "request"});
                    (
                        json!({"person": id(character), "handle": handle, "email": format!("{handle}@acme.example"), "name": ATTACK, "relation": "org"}),
                        json!({"person": id(character), "can": can, "source": "default", "org": "same"}),
                    )
                })
                .unzip();
            Ok(json!({"persons": persons, "reach": reach, "more": false}))
        }
        "contacts.list" => {
            let can = json!({"chat": true, "agentMail": true, "ask": "request"});
            let reach = json!({"person": id("z"), "can": can, "source": "default", "org": "same"});
            Ok(json!({"entries": [], "conversations": [], "reach": [reach]}))
        }
        "daemon.status" => {
            let mut status = lists::status();
            status["realm"]["kind"] = json!("directory");
            Ok(status)
        }
        "inbox.list" => {
            let mut item = item(ID, "hi");
            item["from"]["person"] = json!(id("b"));
            Ok(page(vec![item], 1, false))
        }
        "inbox.ack" => Ok(json!({"acked": []})),
        _ => Err(Code::Refused),
    });
    tools.link.address = format!("{}/mcp@laptop", id("a"));
    tools
}

#[test]
fn every_address_accepts_a_known_handle_with_and_without_the_directory() {
    for is_up in [true, false] {
        let tools = directory(is_up);
        for (tool, arguments, method) in [
            ("send", json!({"to": "bob/api", "text": "x"}), "msg.send"),
            ("send", json!({"to": "Bob@acme.example/api", "text": "x"}), "msg.send"),
            ("read", json!({"with": "bob/api"}), "conv.read"),
            ("read", json!({"with": "bob@acme.example/api"}), "conv.read"),
            ("tasks", json!({"with": "bob@acme.example/api@desk"}), "task.list"),
            ("tasks", json!({"with": "bob/api@desk"}), "task.list"),
        ] {
            tools.run(tool, arguments);
            assert!(
                tools.calls(method)[0].to_string().contains(&format!("{}/api", id("b"))),
                "{tool}"
            );
        }
        assert_eq!(tools.ok("inbox", json!({"from": "bob"}))["items"][0]["id"], ID);
    }
}

#[test]
fn a_handle_that_names_nobody_or_several_sends_nothing() {
    for (is_up, to, code) in [
        (true, "bo/api", Code::UnknownAddress),
        (true, "sam/api", Code::AmbiguousAddress),
        (false, "bobby/api", Code::DirectoryUnavailable),
    ] {
        let tools = directory(is_up);
        assert_eq!(tools.refused("send", json!({"to": to, "text": "x"})).0, code, "{to}");
        assert!(tools.calls("msg.send").is_empty());
    }
}

#[test]
fn a_query_finds_colleagues_and_in_a_guarded_turn_only_the_peer() {
    let tools = directory(true);
    let query = json!({"query": "bo"});
    let found = tools.ok("contacts", query.clone());
    harmless(&found);
    let bobby = &found["persons"][1];
    assert_eq!((&bobby["handle"], &bobby["can"]["ask"]), (&json!("bobby"), &json!("request")));
    let bob = PersonId::parse(&id("b")).unwrap();
    let guarded = wait(tools.call_guarded(&bob, "messaging_contacts", query, &json!(1))).unwrap();
    assert_eq!(guarded.result.unwrap()["persons"].as_array().unwrap().len(), 1);
}

#[test]
fn a_query_matches_a_random_id_only_from_its_start() {
    let tools = directory(true);
    for (query, found) in [("z", 0), ("zz", 0), ("aa", 0), ("p_zz", 1), (id("z").as_str(), 1)] {
        let answer = tools.ok("contacts", json!({"query": query}));
        assert_eq!(answer["persons"].as_array().unwrap().len(), found, "{query}");
    }
}

#[test]
fn a_guarded_turn_is_not_told_whether_another_address_exists() {
    let tools = directory(true);
    let bob = PersonId::parse(&id("b")).unwrap();
    for to in ["bobby/api", "bobby@acme.example/api", "nobody@acme.example/api"] {
        let mail = json!({"to": to, "text": "hi"});
        let sent = wait(tools.call_guarded(&bob, "messaging_send", mail, &json!(1))).unwrap();
        assert_eq!(sent.result.unwrap_err().code, Code::GuardedTurn, "{to}");
    }
}
