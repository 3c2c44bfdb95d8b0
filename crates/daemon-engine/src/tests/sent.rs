//! Tests `sent.list`, and the timestamped delivery stages of a session's messages.
//! Spec: §8.4

use serde_json::{Value, json};

use super::fixture::{DaemonEngineFixture, TestSessionHandle};

fn engines() -> (DaemonEngineFixture, TestSessionHandle, TestSessionHandle) {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
    let [api, web] = engines.sessions([(0, "api"), (1, "web")]);
    engines.advance(2_000);
    (engines, api, web)
}

fn list(engines: &mut DaemonEngineFixture, session: &TestSessionHandle, params: Value) -> Value {
    engines.ask(session, "sent.list", params).unwrap()
}

fn ids(page: &Value) -> Vec<String> {
    let items = page["items"].as_array().unwrap();
    items.iter().map(|item| item["id"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn sent_messages_are_listed_newest_first_in_pages() {
    let (mut engines, api, web) = engines();
    let mut sent = Vec::new();
    for n in 0..5 {
        sent.push(engines.send(&api, "bob/web", &format!("m{n}")));
        // Two messages with the same timestamp keep their order.
        engines.advance(if n == 2 { 0 } else { 10 });
    }
    engines.send(&web, "alice/api", "another session's");
    sent.reverse();

    let all = list(&mut engines, &api, json!({}));
    assert_eq!((ids(&all), &all["more"]), (sent.clone(), &json!(false)));
    assert_eq!(all["items"][0]["to"], "bob/web@desk");
    assert_eq!(all["items"][0]["preview"], "m4");

    let mut pages = Vec::new();
    let mut params = json!({"limit": 2});
    loop {
        let page = list(&mut engines, &api, params.clone());
        pages.extend(ids(&page));
        let last = page["items"].as_array().unwrap().last().unwrap().clone();
        params["before"] = json!({"at": last["at"], "id": last["id"]});
        if page["more"] == false {
            break;
        }
    }
    assert_eq!(pages, sent);

    let wrong = engines.ask(&api, "sent.list", json!({"limit": 201}));
    assert_eq!(wrong.unwrap_err(), "invalid_request");
    let params = json!({"key": "k".repeat(22)});
    assert_eq!(engines.call(0, api.conn, "sent.list", params).unwrap_err(), "not_found");
}

#[test]
fn unanswered_filter_lists_shown_messages_without_a_reply() {
    let (mut engines, api, web) = engines();
    let sent: Vec<String> =
        (0..4).map(|n| engines.send(&api, "bob/web", &format!("m{n}"))).collect();
    engines.advance(1_000);
    let unanswered =
        |engines: &mut DaemonEngineFixture| ids(&list(engines, &api, json!({"unanswered": true})));
    assert_eq!(unanswered(&mut engines), Vec::<String>::new(), "nobody saw them yet");
    engines.ask(&web, "inbox.ack", json!({"ids": [sent[0]], "stage": "handed_to_agent"})).unwrap();
    engines.ask(&web, "inbox.ack", json!({"ids": [sent[1], sent[2]], "stage": "read"})).unwrap();
    engines.advance(1_000);
    assert_eq!(unanswered(&mut engines), [&*sent[2], &*sent[1], &*sent[0]]);
    let answer = json!({"to": "alice/api", "parts": [{"text": "yes"}], "replyTo": sent[1]});
    engines.ask(&web, "msg.send", answer).unwrap();
    engines.advance(1_000);
    assert_eq!(unanswered(&mut engines), [&*sent[2], &*sent[0]]);
}

#[test]
fn task_messages_count_as_answered_after_a_status_update() {
    let (mut engines, api, web) = engines();
    let request = json!({"to": "bob/web", "kind": "task", "parts": [{"text": "find it"}]});
    let sent = engines.ask(&api, "msg.send", request).unwrap()["results"][0].clone();
    let id = sent["envelopeId"].as_str().unwrap().to_owned();
    let task = sent["taskId"].clone();
    engines.advance(1_000);
    engines.ask(&web, "item.read", json!({"id": id})).unwrap();
    engines.advance(1_000);
    let unanswered =
        |engines: &mut DaemonEngineFixture| ids(&list(engines, &api, json!({"unanswered": true})));
    assert_eq!(unanswered(&mut engines), [&*id]);
    let say = |engines: &mut DaemonEngineFixture, state: &str| {
        engines.ask(&web, "task.update", json!({"taskId": task, "state": state})).unwrap();
        engines.advance(1_000);
    };
    say(&mut engines, "TASK_STATE_WORKING");
    assert_eq!(unanswered(&mut engines), Vec::<String>::new());
    let more = json!({"to": "bob/web", "taskId": task, "parts": [{"text": "the blue one"}]});
    let more = engines.ask(&api, "msg.send", more).unwrap()["results"][0]["envelopeId"].clone();
    engines.advance(1_000);
    engines.ask(&web, "item.read", json!({"id": more})).unwrap();
    engines.advance(1_000);
    assert_eq!(unanswered(&mut engines), [more.as_str().unwrap()]);
    say(&mut engines, "TASK_STATE_COMPLETED");
    assert_eq!(unanswered(&mut engines), Vec::<String>::new());

    // The request and its follow-ups each show every stage with its time.
    let record = engines.ask(&api, "task.get", json!({"taskId": task})).unwrap()["task"].clone();
    let stages = |history: &Value| -> Vec<String> {
        let steps = history.as_array().unwrap();
        assert!(steps.windows(2).all(|two| two[0]["at"].as_u64() <= two[1]["at"].as_u64()));
        steps.iter().map(|step| step["stage"].as_str().unwrap().to_owned()).collect()
    };
    let whole = ["accepted", "relayed", "delivered", "read"];
    assert_eq!(stages(&record["deliveryHistory"]), whole);
    assert_eq!(stages(&record["followUps"][0]["history"]), whole);
    let read = engines.ask(&api, "item.read", json!({"id": id})).unwrap();
    assert_eq!(read["history"], record["deliveryHistory"]);
}

#[test]
fn a_sender_reads_its_own_message_while_copies_are_kept() {
    let (mut engines, api, _) = engines();
    let id = engines.send(&api, "bob/web", "what I said");
    let read = engines.ask(&api, "item.read", json!({"id": id})).unwrap();
    assert_eq!(read["message"]["parts"], json!([{"text": "what I said"}]));
    engines.configure(0, |config| {
        config.retention.sent_text = false;
        config.retention.keeps_sent = false;
    });
    let api = engines.resume(&api);
    let quiet = engines.send(&api, "bob/web", "not kept");
    let read = engines.ask(&api, "item.read", json!({"id": quiet})).unwrap();
    assert!(read.get("message").is_none());
    let page = list(&mut engines, &api, json!({}));
    assert!(page["items"][0].get("preview").is_none());
    assert_eq!(page["items"][1]["preview"], "what I said");
    assert_eq!(engines.count(0, "SELECT count(*) FROM sent_text"), 1);
    // The stored text is deleted with its record.
    engines.advance(1_000);
    engines.skip(40 * 86_400_000);
    engines.advance(1_000);
    engines.skip(40 * 86_400_000);
    engines.advance(1_000);
    assert_eq!(engines.count(0, "SELECT count(*) FROM sent"), 0);
    assert_eq!(engines.count(0, "SELECT count(*) FROM sent_text"), 0);
}

#[test]
fn the_end_of_an_id_finds_only_the_sessions_own_mail() {
    let (mut engines, api, web) = engines();
    let ids = ["one", "two"].map(|text| engines.send(&api, "bob/web", text));
    let other = engines.session(0, "other", json!({}));
    for length in [4, 7, 26] {
        let params = json!({"idSuffix": ids[0][26 - length..].to_lowercase()});
        for (session, method, expected) in [
            (&api, "sent.list", &ids[..1]),
            (&web, "inbox.list", &ids[..1]),
            (&api, "inbox.list", &[]),
            (&other, "sent.list", &[]),
        ] {
            let page = engines.ask(session, method, params.clone()).unwrap();
            let found: Vec<_> = page["items"]
                .as_array()
                .unwrap()
                .iter()
                .map(|item| item["id"].as_str().unwrap())
                .collect();
            assert_eq!(found, expected, "{method}, {length}");
        }
    }
}
