//! Tests a requester's follow-ups.

use messaging_core::ids::Ulid;
use serde_json::json;

use super::{THREE, TaskFixture};
use crate::tests::forge::{ForgedEnvelope, mail};

#[test]
fn a_follow_up_joins_the_task_on_both_sides_and_its_stage_is_known() {
    let (mut pair, asked) = TaskFixture::asked();
    pair.say(&asked, "INPUT_REQUIRED");
    pair.events(1);

    let sent = pair.reply(&asked, "the blue one").unwrap();
    assert_eq!(sent["taskId"], json!(asked.task));

    let [requester, executor] = pair.records(&asked);
    for record in [&requester, &executor] {
        assert_eq!(record["history"][1]["parts"][0]["text"], "the blue one");
        assert_eq!(record["history"][1]["contextId"], record["contextId"]);
        assert_eq!(record["history"].as_array().unwrap().len(), 2);
    }
    assert_eq!(
        executor["history"][1]["metadata"]["urn:messaging:ext:provenance:v1"]["person"],
        "alice"
    );
    let follow_up = &requester["followUps"][0];
    assert_eq!(follow_up["envelopeId"], sent["envelopeId"]);
    assert_eq!(follow_up["messageId"], sent["messageId"]);
    assert_eq!(follow_up["stage"], "delivered");

    let item = pair.engines.daemons[1].events_of("inbox")[0]["item"].clone();
    assert_eq!((&item["kind"], &item["taskId"]), (&json!("message"), &json!(asked.task)));
    assert_eq!(item["replyTo"], json!(asked.request));
    assert_eq!(pair.events(1), ["peer INPUT_REQUIRED -"]);

    pair.engines.ask(&pair.bob, "item.read", json!({"id": sent["envelopeId"]})).unwrap();
    let [requester, _] = pair.records(&asked);
    assert_eq!(requester["followUps"][0]["stage"], "read");

    // The follow-up does not count as a reply to the request.
    assert_ne!(requester["delivery"]["stage"], "replied");
    let list = pair.engines.ask(&pair.alice, "task.list", json!({})).unwrap();
    for absent in ["followUps", "history", "request", "artifacts"] {
        assert!(list["tasks"][0].get(absent).is_none(), "{absent}");
    }
}

#[test]
fn task_record_lists_the_newest_twenty_follow_ups() {
    let (mut pair, asked) = TaskFixture::asked();
    for at in 0..23 {
        pair.reply(&asked, &format!("m{at}")).unwrap();
        pair.engines.advance(30_000);
    }
    let [requester, executor] = pair.records(&asked);
    assert_eq!(requester["followUps"].as_array().unwrap().len(), 20);
    assert_eq!(requester["history"].as_array().unwrap().len(), 24);
    assert_eq!(executor["history"].as_array().unwrap().len(), 24);
    assert_eq!(requester["followUps"][19]["messageId"], requester["history"][23]["messageId"]);
}

#[test]
fn a_follow_up_goes_to_the_executor_of_a_live_task_of_ones_own() {
    let (mut pair, asked) = TaskFixture::asked();
    let other = pair.engines.session(0, "other", json!({}));
    let text = json!([{"text": "x"}]);
    let send = |to: &str| json!({"to": to, "taskId": asked.task, "parts": text});
    assert_eq!(pair.engines.ask(&other, "msg.send", send("bob/web")), Err("invalid_state".into()));
    assert_eq!(
        pair.engines.ask(&pair.bob, "msg.send", send("alice/api")),
        Err("invalid_state".into())
    );
    for to in ["bob/other", "bob/web@pc", "alice/api"] {
        let answer = pair.engines.ask(&pair.alice, "msg.send", send(to));
        assert_eq!(answer, Err("invalid_request".into()), "{to}");
    }
    pair.say(&asked, "COMPLETED");
    assert_eq!(pair.reply(&asked, "late"), Err("invalid_state".into()));
    let unknown = json!({"to": "bob/web", "taskId": "01ARZ3NDEKTSV4RRFFQ69G5FAV", "parts": text});
    assert_eq!(pair.engines.ask(&pair.alice, "msg.send", unknown), Err("not_found".into()));
}

#[test]
fn a_repeated_call_gets_its_first_result_though_the_task_has_ended_since() {
    let mut pair = TaskFixture::of(&THREE);
    pair.engines.session(2, "api", json!({}));
    pair.engines.advance(3_000);
    let asked = pair.ask("x");
    let parts = json!([{"text": "the blue one"}]);
    let further = |key: &str| json!({"to": "bob/web", "taskId": asked.task, "parts": parts, "idempotencyKey": key});
    let handed_on = |key: &str| json!({"to": "carol/api", "kind": "task", "parts": parts, "onBehalfOf": {"taskId": asked.task}, "idempotencyKey": key});
    let first = [
        pair.engines.ask(&pair.alice, "msg.send", further("k")).unwrap(),
        pair.engines.ask(&pair.bob, "msg.send", handed_on("k")).unwrap(),
    ];
    pair.engines.advance(1_000);
    pair.say(&asked, "COMPLETED");
    let sent = [0, 1].map(|at| pair.sent(at, "message").len());
    let again = [
        pair.engines.ask(&pair.alice, "msg.send", further("k")).unwrap(),
        pair.engines.ask(&pair.bob, "msg.send", handed_on("k")).unwrap(),
    ];
    assert_eq!(again, first);
    // A new message, as opposed to a retry, is too late.
    for (session, params) in [(&pair.alice, further("new")), (&pair.bob, handed_on("new"))] {
        assert_eq!(pair.engines.ask(session, "msg.send", params), Err("invalid_state".into()));
    }
    pair.engines.advance(1_000);
    assert_eq!([0, 1].map(|at| pair.sent(at, "message").len()), sent);
}

#[test]
fn executor_accepts_follow_ups_only_from_the_requester_of_a_live_task() {
    let mut pair = TaskFixture::of(&THREE);
    let asked = pair.ask("x");
    let forged = |pair: &mut TaskFixture, from: usize, to: &'static str| {
        let mut follow_up = mail(to, "more");
        follow_up.payload["message"]["taskId"] = json!(asked.task);
        let reply_to = Some(Ulid::parse(&asked.request).unwrap());
        let env = pair.engines.deliver_forged(from, 1, ForgedEnvelope { reply_to, ..follow_up });
        pair.engines.advance(1_000);
        pair.engines.answer_to(1, from, &env).unwrap()
    };
    pair.engines.session(1, "other", json!({}));
    assert_eq!(forged(&mut pair, 2, "web"), "rejected not_found");
    assert_eq!(forged(&mut pair, 0, "other"), "rejected not_found");
    assert_eq!(forged(&mut pair, 0, "web"), "delivered");
    pair.say(&asked, "COMPLETED");
    assert_eq!(forged(&mut pair, 0, "web"), "rejected invalid_state");
    assert_eq!(pair.records(&asked)[1]["history"].as_array().unwrap().len(), 2);
}

#[test]
fn a_follow_up_may_answer_a_message_of_its_own_choice() {
    let (mut pair, asked) = TaskFixture::asked();
    let params =
        json!({"to": "alice/api", "parts": [{"text": "a question"}], "replyTo": asked.request});
    let question = pair.engines.ask(&pair.bob, "msg.send", params).unwrap();
    let question = question["results"][0]["envelopeId"].clone();
    pair.engines.advance(1_000);
    assert_eq!(pair.records(&asked)[0]["delivery"]["stage"], "replied");
    let params = json!({"to": "bob/web", "taskId": asked.task, "parts": [{"text": "an answer"}],
        "replyTo": question});
    pair.engines.ask(&pair.alice, "msg.send", params).unwrap();
    pair.engines.advance(1_000);
    let bob = &pair.bob;
    let read = pair.engines.ask(bob, "item.read", json!({"id": question})).unwrap();
    assert_eq!(read["stage"], "replied");
    let [requester, executor] = pair.records(&asked);
    assert_eq!(requester["history"][1]["parts"], executor["history"][1]["parts"]);
}
