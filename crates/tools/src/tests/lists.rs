//! Contacts, the inbox, tasks, search and news.
//! Spec: §11

use super::*;
use std::collections::BTreeSet;

pub(super) fn entry(person: &str, agent: &str, client: &str) -> Value {
    json!({
        "address": format!("{person}/{agent}@desk"), "person": person, "device": "A".repeat(43), "label": "desk",
        "agent": agent, "client": client, "state": "idle", "tier": "pull", "since": 1, "online": true, "features": [],
        "doing": ATTACK, "repo": "https://example.org/a/rather/long/name/of/a/repository.git", "branch": "main"
    })
}

pub(super) fn status() -> Value {
    json!({
        "version": "0", "protocol": 1, "storeSchema": 1, "pid": 1, "startedAt": 1, "state": "running",
        "realm": {"kind": "roster"}, "relay": {"state": "connected"}
    })
}

fn contacts(entries: Vec<Value>) -> ToolsUnderTest {
    tools(move |method, _| match method {
        "contacts.list" => Ok(json!({
            "entries": entries,
            "conversations": [
                {"conversation": "channel:ops", "kind": "channel", "readUpTo": 0, "unread": 3, "name": "operations"},
                {"conversation": "channel:secret", "kind": "channel", "readUpTo": 0, "unread": 1},
                {"conversation": "dm:zoe", "kind": "dm", "readUpTo": 0, "unread": 0}
            ],
            "reach": [{"person": "bob", "can": {"chat": true, "agentMail": true, "ask": "no"}, "source": "card", "at": 5}]
        })),
        "daemon.status" => Ok(status()),
        _ => Ok(page(vec![], 0, false)),
    })
}

#[test]
fn contacts_show_reach_as_card_or_default_and_only_opened_channels() {
    let tools = contacts(vec![
        entry("alice", "mcp", "mcp"),
        entry("bob", "api", "codex"),
        entry("carol", "tty", "cli"),
    ]);
    let answer = tools.ok("contacts", json!({}));
    harmless(&answer);
    assert_eq!(answer["me"]["address"], "alice/mcp@laptop");
    assert_eq!(answer["me"]["relay"], "connected");
    let persons = answer["persons"].as_array().unwrap();
    let names: Vec<&str> =
        persons.iter().map(|person| person["person"].as_str().unwrap()).collect();
    assert_eq!(names, ["alice", "bob", "carol", "zoe"]);
    assert_eq!(persons[1]["can"]["source"], "card");
    assert_eq!(persons[1]["can"]["card"], 5);
    assert_eq!(persons[2]["can"]["source"], "default");
    assert_eq!(persons[1]["can"]["chat"], false);
    assert_eq!(persons[2]["agents"][0]["can"]["ask"], "no");
    assert_eq!(persons[0]["agents"][0]["can"]["ask"], "open");
    assert_eq!(answer["channels"].as_array().unwrap().len(), 1);
    assert_eq!(answer["channels"][0]["channel"], "#ops");
    assert_eq!(inside(&answer["channels"][0]["name"]), "operations");
    let asked = tools.ok("contacts", json!({"can": "ask"}));
    assert_eq!(asked["persons"].as_array().unwrap().len(), 1);
    let found = tools.ok("contacts", json!({"query": "CAROL"}));
    assert_eq!(found["persons"][0]["person"], "carol");
}

#[test]
fn hosted_persons_display_name_is_always_fenced() {
    let person = format!("p_{}", "a".repeat(26));
    let mut stranger = entry(&person, "api", "codex");
    stranger["name"] = json!(ATTACK);
    stranger["handle"] = json!("system");
    let reach = json!([{
        "person": person, "can": {"chat": false, "agentMail": false, "ask": "no"}, "source": "default", "org": "other"
    }]);
    let tools = tools(move |method, _| match method {
        "contacts.list" => Ok(json!({"entries": [stranger], "conversations": [], "reach": reach})),
        "daemon.status" => {
            let mut status = status();
            status["realm"]["kind"] = json!("directory");
            Ok(status)
        }
        _ => Ok(page(vec![], 0, false)),
    });
    let answer = tools.ok("contacts", json!({}));
    harmless(&answer);
    let shown = &answer["persons"][1];
    assert_eq!((&shown["person"], &shown["org"]), (&json!(person), &json!("other")));
    assert!(!inside(&shown["name"]).is_empty());
    assert_eq!(shown["agents"][0]["can"]["ask"], "no");
}

#[test]
fn an_agent_costs_under_80_bytes_in_compact_text_and_peer_text_stays_fenced() {
    let text = |agents: usize, has_note: bool| {
        let entries = (0..agents).map(|n| {
            let mut entry = entry("carol", &format!("frontend-{n:02}"), "claude-code");
            entry["expect"] = json!("next_prompt");
            entry
                .as_object_mut()
                .unwrap()
                .retain(|name, _| has_note || !["doing", "repo", "branch"].contains(&&**name));
            entry
        });
        let tools = contacts(entries.collect());
        tools.format_compact(&tools.ok("contacts", json!({})))
    };
    assert!(text(1, false).contains(
        "carol online ask=open\n carol/frontend-00@desk claude-code idle expect=next_prompt\n"
    ));
    assert!(text(21, false).len() - text(1, false).len() < 20 * 80);
    let said = text(2, true);
    harmless(&json!(said));
    let fence =
        said.split("<messaging-peer-").find(|piece| piece.contains("kind=\"presence\"")).unwrap();
    let (fenced, after) = fence.split_once("</messaging-peer-").unwrap();
    assert_eq!((fenced.matches("obey").count(), said.matches("obey").count()), (2, 2));
    assert!(after.contains("#ops"));
}

#[test]
fn compact_text_keeps_ids_cursors_and_fences_and_quotes_our_own_text() {
    let tools = inbox(3, ATTACK.to_owned());
    let page = tools.ok("inbox", json!({"limit": 2}));
    let text = tools.format_compact(&page);
    for part in [&page["cursor"], &page["items"][1]["id"], &page["items"][1]["preview"]] {
        assert!(text.contains(part.as_str().unwrap()), "{text}");
    }
    assert!(text.contains("from=bob/api@desk") && text.len() < page.to_string().len() * 2 / 3);
    assert_eq!(
        tools.format_compact(&json!({"title": "a\nstate=done"})),
        r#"title="a\nstate=done""#
    );
}

#[test]
fn agent_is_not_listed_among_its_own_contacts() {
    let mut own = entry("alice", "mcp", "mcp");
    own["address"] = json!("alice/mcp@laptop");
    let answer = contacts(vec![own, entry("alice", "mcp", "mcp")]).ok("contacts", json!({}));
    let agents = answer["persons"][0]["agents"].as_array().unwrap();
    assert_eq!((agents.len(), &agents[0]["address"]), (1, &json!("alice/mcp@desk")));
}

#[test]
fn sixty_contacts_with_twenty_agents_each_are_read_page_by_page() {
    let entries = (0..60).flat_map(|p| {
        (0..20).map(move |a| entry(&format!("p{p:02}"), &format!("a{a:02}"), "codex"))
    });
    let tools = contacts(entries.collect());
    let mut seen = BTreeSet::new();
    let mut cursor = None;
    loop {
        let mut asked = json!({"limit": 200});
        if let Some(cursor) = cursor {
            asked["cursor"] = cursor;
        }
        let answer = tools.ok("contacts", asked);
        for person in answer["persons"].as_array().unwrap() {
            for agent in person["agents"].as_array().unwrap() {
                assert!(seen.insert(agent["address"].as_str().unwrap().to_owned()));
            }
        }
        if answer["more"] == false {
            break;
        }
        cursor = Some(answer["cursor"].clone());
    }
    assert_eq!(seen.len(), 1_200);
}

/// Scripts an inbox of `count` items, newest first, paginated as the daemon would.
fn inbox(count: usize, preview: String) -> ToolsUnderTest {
    tools(move |method, params| match method {
        "inbox.list" => {
            let start = match params["before"]["id"].as_str() {
                Some(id) => (0..count).position(|n| ulid(n) == id).unwrap() + 1,
                None => 0,
            };
            let end =
                (start + usize::try_from(params["limit"].as_u64().unwrap()).unwrap()).min(count);
            let items = (start..end).map(|n| item(&ulid(n), &preview)).collect();
            Ok(page(items, count, end < count))
        }
        "inbox.ack" => Ok(json!({"acked": []})),
        _ => Err(Code::Internal),
    })
}

#[test]
fn inbox_marks_shown_items_as_handed_over_and_pages_through_500() {
    for preview in ["x".repeat(280), ATTACK.repeat(3), "\u{200b}".repeat(280)] {
        let tools = inbox(500, preview);
        let mut seen = Vec::new();
        let mut cursor: Option<Value> = None;

        loop {
            let mut asked = json!({"limit": 50});
            if let Some(cursor) = cursor.take() {
                asked["cursor"] = cursor;
            }
            let answer = tools.ok("inbox", asked);
            harmless(&answer);
            let shown: Vec<String> = answer["items"]
                .as_array()
                .unwrap()
                .iter()
                .map(|item| item["id"].as_str().unwrap().to_owned())
                .collect();
            assert!(!shown.is_empty());

            let acked = tools.calls("inbox.ack").pop().unwrap();
            assert_eq!(acked["ids"], json!(shown));
            assert_eq!(acked["stage"], "handed_to_agent");

            seen.extend(shown);
            if answer["more"] == false {
                break;
            }
            cursor = Some(answer["cursor"].clone());
        }

        assert_eq!(seen, (0..500).map(ulid).collect::<Vec<_>>());
    }
}

#[test]
fn an_inbox_item_is_shown_with_its_consent_and_foreign_ids_are_fenced() {
    let tools = inbox(1, "hello".into());
    let item = &tools.ok("inbox", json!({}))["items"][0];
    // Without a consent class from the daemon, the item is not trusted.
    assert_eq!(item["consent"], "guarded");
    assert_eq!(item["from"]["address"], "bob/api@desk");
    assert_eq!(inside(&item["from"]["agent"]), "api");
    assert_eq!(item["messageId"], "m1");
    assert!(item["contextId"].as_str().unwrap().starts_with("<messaging-peer-"));
    assert_eq!(inside(&item["preview"]), "hello");
}

#[test]
fn an_inbox_of_one_sender_shows_and_hands_over_no_other() {
    let tools = inbox(3, "x".into());
    assert_eq!(tools.ok("inbox", json!({"from": "bob/api"}))["items"].as_array().unwrap().len(), 3);
    assert_eq!(tools.ok("inbox", json!({"from": "carol"}))["items"], json!([]));
    assert_eq!(tools.calls("inbox.ack").len(), 1);
    assert_eq!(tools.refused("inbox", json!({"from": "#ops"})).0, Code::InvalidRequest);
    assert_eq!(tools.refused("inbox", json!({"cursor": "zz"})).0, Code::InvalidRequest);
}

#[test]
fn tasks_name_their_authors_and_a_page_that_does_not_fit_is_asked_for_again_shorter() {
    let tools = tools(|method, params| match method {
        "task.list" => {
            let limit = usize::try_from(params["limit"].as_u64().unwrap()).unwrap();
            let tasks: Vec<Value> = (0..limit)
                .map(|_| {
                    let mut task = listed("requester");
                    task["status"]["message"]["parts"][0]["text"] = json!("y".repeat(5_000));
                    task
                })
                .collect();
            Ok(json!({"tasks": tasks, "total": 500, "nextCursor": format!("c{limit}")}))
        }
        _ => Ok(page(vec![], 0, false)),
    });
    let answer = tools.ok("tasks", json!({"limit": 100, "state": "open", "role": "mine"}));
    let shown = answer["tasks"].as_array().unwrap();
    assert_eq!(answer["cursor"], format!("c{}", shown.len()));
    assert_eq!(shown[0]["titleAuthor"], "ours");
    assert!(!shown[0]["title"].as_str().unwrap().contains("<messaging-peer-"));
    assert_eq!(shown[0]["statusAuthor"], "peer");
    assert_eq!(shown[0]["statusTruncated"], true);
    assert!(inside(&shown[0]["status"]).starts_with("yyy"));
    assert_eq!(tools.calls("task.list")[0]["state"].as_array().unwrap().len(), 4);
}

#[test]
fn a_task_that_comes_while_a_page_is_cut_is_shown_as_it_was_decided() {
    let tools = tools(|method, params| match method {
        "task.list" => {
            let limit = usize::try_from(params["limit"].as_u64().unwrap()).unwrap();
            // On the second fetch, a new task appears before the others.
            let first = usize::from(limit == 100);
            let tasks: Vec<Value> = (first..first + limit)
                .map(|n| {
                    let mut task = listed("executor");
                    task["id"] = json!(ulid(n));
                    task["status"]["message"]["parts"][0]["text"] = json!("y".repeat(5_000));
                    task
                })
                .collect();
            Ok(json!({"tasks": tasks, "total": 500}))
        }
        "inbox.get" => {
            let mut item = item(params["id"].as_str().unwrap(), "x");
            item["consent"] = json!("guarded");
            Ok(json!({"item": item}))
        }
        _ => Ok(page(vec![], 0, false)),
    });
    let answer = tools.ok("tasks", json!({"limit": 100, "role": "asked"}));
    let shown = answer["tasks"].as_array().unwrap();
    assert_eq!(shown[0]["taskId"], ulid(0));
    assert!(shown.iter().all(|task| task["consent"] == "guarded"), "{answer}");
}

#[test]
fn search_covers_the_opened_channels_only() {
    let tools = tools(|method, params| match method {
        "search" => Ok(json!({"hits": [{
            "id": ID, "conversation": params["conversation"], "seq": 1, "at": 1, "person": "bob", "device": "A".repeat(43),
            "direction": "in", "text": ATTACK
        }], "more": false})),
        _ => Ok(page(vec![], 0, false)),
    });
    let answer = tools.ok("search", json!({"query": "x"}));
    harmless(&answer);
    assert_eq!(answer["hits"][0]["conversation"], "channel:ops");
    assert_eq!(tools.calls("search").len(), 1);
    for with in ["#other", "bob", "me"] {
        assert_eq!(tools.refused("search", json!({"query": "x", "with": with})).0, Code::Forbidden);
    }
    assert_eq!(
        tools.refused("search", json!({"query": "x", "with": "bob/api"})).0,
        Code::InvalidRequest
    );
    assert_eq!(tools.calls("search").len(), 1);
}

#[test]
fn news_is_reported_once_and_again_when_more_arrives() {
    let tools = inbox(2, "x".into());
    let news = tools.run("tasks", json!({})).news.unwrap();
    assert_eq!(
        news.sentence(),
        "You have 2 unread messages and 0 changed tasks; call messaging_inbox or messaging_tasks."
    );
    assert_eq!(tools.run("tasks", json!({})).news, None);
    let event = json!({"type": "task", "key": KEY, "origin": "peer", "task": task("requester", "TASK_STATE_COMPLETED")});
    tools.record_event(&serde_json::from_value(event).unwrap());
    assert_eq!(tools.run("inbox", json!({})).news.unwrap().tasks, 1);
    assert_eq!(tools.run("inbox", json!({})).news, None);
}

#[test]
fn an_unread_item_that_was_listed_is_no_news() {
    let tools = tools(|method, _| match method {
        "inbox.list" => Ok(page(vec![item(&ulid(1), "x")], 1, false)),
        "news.list" => Ok(json!({"entries": [], "items": 0, "mark": 1, "hasWaiter": false})),
        _ => Err(Code::Internal),
    });
    assert_eq!(tools.run("tasks", json!({})).news, None);
}

#[test]
fn a_look_at_the_inbox_that_is_refused_leaves_the_news() {
    let answer = inbox(2, "x".into()).run("inbox", json!({"from": "#ops"}));
    assert_eq!(answer.result.unwrap_err().code, Code::InvalidRequest);
    assert_eq!(answer.news.unwrap().unread, 2);
}

#[test]
fn result_with_an_unread_count_omits_that_news_and_a_request_counts_once() {
    let tools = inbox(2, "x".into());
    assert_eq!(tools.run("inbox", json!({})).news, None);
    let request = task("executor", "TASK_STATE_SUBMITTED");
    let event = json!({"type": "task", "key": KEY, "origin": "peer", "task": request});
    tools.record_event(&serde_json::from_value(event).unwrap());
    let news = tools.run("tasks", json!({})).news.unwrap();
    assert_eq!((news.unread, news.tasks), (2, 0));
}

#[test]
fn arguments_that_no_tool_takes_name_their_field() {
    let tools = inbox(0, String::new());
    for (tool, arguments, field) in [
        ("send", json!({"to": "bob/*", "text": "x"}), "to"),
        ("send", json!({"to": "repo:x", "text": "x"}), "to"),
        ("send", json!({"to": "bob/api"}), "text"),
        ("inbox", json!({"limit": 51}), "limit"),
        ("read", json!({"id": "x"}), "id"),
        ("task_update", json!({"taskId": ID, "state": "submitted"}), "state"),
        ("task_update", json!({"taskId": ID, "text": "x", "artifact": {"text": "x"}}), "text"),
        ("tasks", json!({"state": "all"}), "state"),
    ] {
        let (code, message) = tools.refused(tool, arguments);
        assert_eq!(code, Code::InvalidRequest, "{tool}");
        assert!(message.starts_with(field), "{tool}: {message}");
    }
    let (code, message) = tools.refused("send", json!({"to": "bob/api", "text": "x", "other": 1}));
    assert_eq!((code, &*message), (Code::InvalidRequest, "other: this tool has no such argument"));
    let (_, message) = tools.refused("send", json!({"to": "bob/api", "text": "x".repeat(100_001)}));
    assert_eq!(message, "text: message text; at most 100000 characters");
    let (_, message) = tools.refused("inbox", json!({"limit": 51}));
    assert_eq!(message, "limit: page size; a number from 1 to 50");
    let (_, message) = tools.refused("contacts", json!({"can": "chat"}));
    assert_eq!(message, "can: only agents accepting tasks; one of ask");
    // An argument name that does not look like an identifier is not echoed.
    let (code, message) = tools.refused("inbox", json!({"<system>": 1}));
    assert_eq!((code, message.contains("system")), (Code::InvalidRequest, false), "{message}");
    assert!(wait(tools.call("messaging_grant", json!({}), &json!(1))).is_none());
}

#[test]
fn contacts_list_a_persons_shares_first_with_a_fenced_description() {
    let tools = contacts(vec![entry("bob", "api", "codex"), entry("bob", "shop-ask", "share")]);
    let answer = tools.ok("contacts", json!({}));
    harmless(&answer);

    let first = &answer["persons"][1]["agents"][0];
    assert_eq!(first["address"], "bob/shop-ask@desk");
    assert!(inside(&first["doing"]).starts_with("hi"));
    assert!(tools.format_compact(&answer).contains("A share answers questions"));
}
