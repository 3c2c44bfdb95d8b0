//! Tests the inbox: ordering, getting, acknowledging and reading items.

use serde_json::{Value, json};

use crate::tests::fixture::{DaemonEngineFixture, TestSessionHandle};

/// Bob's `writer` has sent `texts` to Alice's `api`, a second apart.
fn with_mail(
    texts: &[&str],
) -> (DaemonEngineFixture, TestSessionHandle, TestSessionHandle, Vec<String>) {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
    let [api, writer] = engines.sessions([(0, "api"), (1, "writer")]);
    engines.advance(5_000);
    let mut ids = Vec::new();
    for text in texts {
        ids.push(engines.send(&writer, "alice/api", text));
        engines.advance(1_000);
    }
    (engines, api, writer, ids)
}

fn ids(page: &Value) -> Vec<String> {
    let items = page["items"].as_array().unwrap();
    items.iter().map(|item| item["id"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn the_list_is_newest_first_and_pages() {
    let (mut engines, api, _, sent) = with_mail(&["one", "two", "three", "four"]);
    let page = engines.ask(&api, "inbox.list", json!({"limit": 3})).unwrap();
    assert_eq!(ids(&page), [&*sent[3], &*sent[2], &*sent[1]]);
    assert_eq!((&page["more"], &page["unread"]), (&json!(true), &json!(4)));
    let last = &page["items"][2];
    let before = json!({"at": last["at"], "id": last["id"]});
    let page = engines.ask(&api, "inbox.list", json!({"limit": 3, "before": before})).unwrap();
    assert_eq!(ids(&page), [&*sent[0]]);
    assert_eq!(page["more"], json!(false));
}

#[test]
fn within_one_millisecond_the_last_stored_comes_first() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop")]);
    let api = engines.session(0, "api", json!({}));
    let sent: Vec<String> =
        (0..5).map(|n| engines.send(&api, "alice/api", &format!("{n}"))).collect();
    let page = engines.ask(&api, "inbox.list", json!({"limit": 2})).unwrap();
    assert_eq!(ids(&page), [&*sent[4], &*sent[3]]);
    let last = &page["items"][1];
    let before = json!({"at": last["at"], "id": last["id"]});
    let page = engines.ask(&api, "inbox.list", json!({"before": before})).unwrap();
    assert_eq!(ids(&page), [&*sent[2], &*sent[1], &*sent[0]]);
}

#[test]
fn the_order_of_arrival_holds_when_the_clock_steps_back() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop")]);
    let api = engines.session(0, "api", json!({}));
    let start = engines.now.wall;
    let sent = [60_000, 0, 90_000, 30_000].map(|offset| {
        engines.now.wall = start.plus(offset);
        engines.send(&api, "alice/api", &offset.to_string())
    });

    for unread_only in [true, false] {
        let mut params = json!({"limit": 1, "unreadOnly": unread_only});
        for id in sent.iter().rev() {
            let page = engines.ask(&api, "inbox.list", params.clone()).unwrap();
            assert_eq!(ids(&page), [id.as_str()]);
            params["before"] = json!({"at": page["items"][0]["at"], "id": id});
        }
    }
}

#[test]
fn a_cursor_whose_item_is_gone_works_by_its_time() {
    let (mut engines, api, _, sent) = with_mail(&["one", "two", "three"]);
    let page = engines.ask(&api, "inbox.list", json!({})).unwrap();
    let before = json!({"at": page["items"][1]["at"], "id": "01JZ3V7H2Q4W8X9Y0Z1A2B3C4D"});

    let page = engines.ask(&api, "inbox.list", json!({"before": before})).unwrap();
    assert_eq!(ids(&page), [&*sent[0]]);
}

#[test]
fn inbox_item_has_sender_preview_and_time() {
    let (mut engines, api, _, sent) = with_mail(&["hello"]);
    let page = engines.ask(&api, "inbox.list", json!({})).unwrap();
    let item = &page["items"][0];
    let machine = engines.machine(1);
    assert_eq!(
        item["from"],
        json!({"person": "bob", "device": machine, "label": "desk", "agent": "writer",
               "address": "bob/writer@desk"})
    );
    assert_eq!(item["id"], sent[0]);
    assert_eq!(item["to"], "api");
    assert_eq!(item["kind"], "message");
    assert_eq!(item["preview"], "hello");
    assert_eq!(item["attachments"], 0);
    assert_eq!(item["stage"], "delivered");
    assert_eq!(item["messageId"], item["contextId"]);
    // The wake hint was set, but the session is not a push session.
    assert_eq!(item["wake"], false);
}

#[test]
fn viewing_the_inbox_changes_no_stage_and_sends_no_receipt() {
    let (mut engines, api, writer, sent) = with_mail(&["hello"]);
    for message in [false, true] {
        let params = json!({"id": sent[0], "message": message});
        let entry = engines.ask(&api, "inbox.get", params).unwrap();
        assert_eq!(entry["item"]["stage"], "delivered");
        assert_eq!(entry.get("message").is_some(), message);
        if message {
            let provenance = &entry["message"]["metadata"]["urn:messaging:ext:provenance:v1"];
            assert_eq!(provenance["from"], "bob/writer@desk");
            assert_eq!(entry["message"]["parts"][0]["text"], "hello");
        }
    }
    engines.advance(5_000);
    assert_eq!(engines.stage(&writer, &sent[0]), "delivered");
}

#[test]
fn an_ack_moves_forward_once_and_tells_the_sender_once() {
    let (mut engines, api, writer, sent) = with_mail(&["hello", "again"]);
    let ack = |stage: &str, ids: Vec<&String>| json!({"stage": stage, "ids": ids});
    let both = vec![&sent[0], &sent[1], &sent[0]];
    let answer = engines.ask(&api, "inbox.ack", ack("handed_to_agent", both)).unwrap();
    assert_eq!(answer["acked"], json!([sent[0], sent[1]]));
    engines.advance(2_000);
    assert_eq!(engines.stage(&writer, &sent[0]), "handed_to_agent");
    let receipts = engines.relay.heard_from(0, "send");
    for stage in ["handed_to_agent", "read", "read", "handed_to_agent"] {
        engines.ask(&api, "inbox.ack", ack(stage, vec![&sent[0]])).unwrap();
        engines.advance(2_000);
    }
    assert_eq!(engines.relay.heard_from(0, "send"), receipts + 1, "one receipt for one step");
    assert_eq!(engines.stage(&writer, &sent[0]), "read");
    let page = engines.ask(&api, "inbox.list", json!({"unreadOnly": true})).unwrap();
    assert_eq!(ids(&page), [&*sent[1]]);
    assert_eq!(page["unread"], 1);
}

#[test]
fn ack_with_one_unknown_id_changes_nothing() {
    let (mut engines, api, _, sent) = with_mail(&["hello"]);
    let params = json!({"stage": "read", "ids": [sent[0], "01ARZ3NDEKTSV4RRFFQ69G5FAV"]});
    assert_eq!(engines.ask(&api, "inbox.ack", params), Err("not_found".into()));
    let entry = engines.ask(&api, "inbox.get", json!({"id": sent[0]})).unwrap();
    assert_eq!(entry["item"]["stage"], "delivered");
}

#[test]
fn reading_marks_read_even_when_it_was_never_handed_over() {
    let (mut engines, api, writer, sent) = with_mail(&["hello"]);
    let read = engines.ask(&api, "item.read", json!({"id": sent[0]})).unwrap();
    assert_eq!((&read["kind"], &read["item"]["stage"]), (&json!("received"), &json!("read")));
    assert_eq!(read["message"]["parts"][0]["text"], "hello");
    engines.advance(2_000);
    let told = engines.ask(&writer, "item.read", json!({"id": sent[0]})).unwrap();
    assert_eq!(told["kind"], "sent");
    assert_eq!(told["to"], "alice/api@laptop");
    assert_eq!(told["stage"], "read");
    let stages: Vec<&str> = told["history"]
        .as_array()
        .unwrap()
        .iter()
        .map(|step| step["stage"].as_str().unwrap())
        .collect();
    assert_eq!(stages, ["accepted", "relayed", "delivered", "read"]);
}

#[test]
fn items_belong_to_their_session() {
    let (mut engines, api, writer, sent) = with_mail(&["hello"]);
    let other = engines.session(0, "other", json!({}));
    for (session, method, params) in [
        (&other, "inbox.get", json!({"id": sent[0]})),
        (&other, "item.read", json!({"id": sent[0]})),
        (&other, "inbox.ack", json!({"ids": [sent[0]], "stage": "read"})),
        (&writer, "inbox.get", json!({"id": sent[0]})),
        (&api, "item.read", json!({"id": "01ARZ3NDEKTSV4RRFFQ69G5FAV"})),
    ] {
        assert_eq!(engines.ask(session, method, params), Err("not_found".into()), "{method}");
    }
}

#[test]
fn a_subscriber_hears_of_items_and_of_its_deliveries_while_it_holds_the_key() {
    let (mut engines, api, writer, sent) = with_mail(&["hello"]);
    let event = engines.daemons[0].events_of("inbox")[0].clone();
    assert_eq!((&event["key"], &event["item"]["id"]), (&json!(api.key), &json!(sent[0])));
    let stages = |engines: &DaemonEngineFixture| -> Vec<String> {
        let events = engines.daemons[1].events_of("delivery");
        events.iter().map(|event| event["stage"].as_str().unwrap().to_owned()).collect()
    };
    assert_eq!(stages(&engines), ["relayed", "delivered"]);
    engines.ask(&api, "item.read", json!({"id": sent[0]})).unwrap();
    engines.advance(2_000);
    assert_eq!(stages(&engines), ["relayed", "delivered", "read"]);
    // An unregistered key gets no more events.
    engines.ask(&api, "session.unregister", json!({})).unwrap();
    engines.advance(3_000);
    engines.send(&writer, "alice/api", "later");
    engines.advance(3_000);
    assert_eq!(engines.daemons[0].events_of("inbox").len(), 1);
}
