//! Tests the person's answers to held requests, and the effects of each.
//! Spec: §6.9 "Holds"

use messaging_core::envelope::SealedType;
use messaging_core::limits::{LOOP_GUARD_MAX, TTL_MS};
use serde_json::json;

use super::super::fixture::CONN;
use super::super::forge::{mail, personal};
use super::{ConsentFixture, THREE, remove};

#[test]
fn answer_once_delivers_one_guarded_message_and_stores_no_grant() {
    let mut fixture = ConsentFixture::new();
    let id = fixture.writes("may I?");
    assert_eq!(fixture.answer(&id, "once").unwrap(), json!([id]));
    assert_eq!((fixture.texts(), fixture.class()), (vec!["may I?".into()], "guarded".into()));
    assert_eq!(fixture.engines.daemons[1].events_of("inbox").len(), 1);
    assert_eq!(fixture.stage(&id), "held", "the sender hears next when an agent takes it");
    fixture.engines.ask(&fixture.bob, "item.read", json!({"id": id})).unwrap();
    fixture.engines.advance(1_000);
    assert_eq!(fixture.stage(&id), "read");
    assert!(fixture.requests(1).is_empty());
    assert_eq!(fixture.answer(&id, "once").unwrap_err(), "not_found");
    let id = fixture.writes("again?");
    assert_eq!(fixture.stage(&id), "held");
    assert_eq!(fixture.grants(1)["grants"], json!([]));
}

#[test]
fn answer_always_opens_asks_and_keeps_other_grant_levels() {
    let mut fixture = ConsentFixture::new();
    fixture.set_grant("alice", json!({"chat": "muted", "agentMail": "blocked"}));
    let id = fixture.writes("one");
    fixture.answer(&id, "always").unwrap();
    let grant = fixture.grants(1)["grants"][0].clone();
    assert_eq!(
        (&grant["chat"], &grant["agentMail"], &grant["ask"]),
        (&json!("muted"), &json!("blocked"), &json!("open"))
    );
    let id = fixture.writes("two");
    assert_eq!(fixture.stage(&id), "delivered");
    assert_eq!(fixture.texts(), ["one", "two"]);
}

#[test]
fn decline_tells_the_sender_so() {
    let mut fixture = ConsentFixture::new();
    let id = fixture.writes("no?");
    fixture.answer(&id, "decline").unwrap();
    assert_eq!(fixture.stage(&id), "rejected declined");
    assert!(fixture.texts().is_empty() && fixture.requests(1).is_empty());
    assert_eq!(fixture.grants(1)["grants"], json!([]));
}

#[test]
fn block_declines_and_refuses_from_then_on() {
    let mut fixture = ConsentFixture::new();
    fixture.set_grant("alice", json!({"agentMail": "blocked"}));
    let id = fixture.writes("one");
    fixture.answer(&id, "block").unwrap();
    assert_eq!(fixture.stage(&id), "rejected declined");
    let grant = fixture.grants(1)["grants"][0].clone();
    assert_eq!((&grant["chat"], &grant["agentMail"]), (&json!("blocked"), &json!("blocked")));
    let id = fixture.writes("two");
    assert_eq!(fixture.stage(&id), "rejected refused");
}

#[test]
fn all_answers_every_ask_of_that_person_and_nobody_elses() {
    let mut fixture = ConsentFixture::of(&THREE);
    let first = fixture.writes("one");
    let (task, _) = fixture.asks("two");
    fixture.engines.deliver_forged(2, 1, mail("web", "Carol's"));
    let preview = fixture.preview(&task, "once", true).unwrap();
    assert_eq!(preview["count"], 2);
    assert_eq!(fixture.answer_all(&task, "once", true).unwrap(), json!([first, task]));
    assert_eq!(fixture.texts(), ["one", "two"]);
    assert_eq!(fixture.requests(1).len(), 1);
}

#[test]
fn approved_task_runs_like_any_other() {
    let mut fixture = ConsentFixture::new();
    let (id, task) = fixture.asks("build it");
    fixture.answer(&id, "once").unwrap();
    let record = fixture.engines.ask(&fixture.bob, "task.get", json!({"taskId": task})).unwrap();
    assert_eq!(record["task"]["chain"]["depth"], 1);
    let done = json!({"taskId": task, "state": "TASK_STATE_COMPLETED"});
    fixture.engines.ask(&fixture.bob, "task.update", done).unwrap();
    fixture.engines.advance(1_000);
    let record = fixture.engines.ask(&fixture.alice, "task.get", json!({"taskId": task})).unwrap();
    assert_eq!(record["task"]["status"]["state"], "TASK_STATE_COMPLETED");
}

#[test]
fn a_declined_task_ends_at_its_requester() {
    let mut fixture = ConsentFixture::new();
    let (id, task) = fixture.asks("build it");
    fixture.answer(&id, "decline").unwrap();
    let record = fixture.engines.ask(&fixture.alice, "task.get", json!({"taskId": task})).unwrap();
    assert_eq!(record["task"]["status"]["state"], "TASK_STATE_REJECTED");
    assert_eq!(record["task"]["delivery"]["code"], "declined");
}

#[test]
fn answer_must_match_the_request_kind_and_a_known_id() {
    let mut fixture = ConsentFixture::new();
    let id = fixture.writes("x");
    assert_eq!(fixture.answer(&id, "accept").unwrap_err(), "invalid_request");
    assert_eq!(fixture.preview(&id, "accept", false).unwrap_err(), "invalid_request");
    let unknown = "01HF7YAT00AAAAAAAAAAAAAAAA";
    assert_eq!(fixture.answer(unknown, "once").unwrap_err(), "not_found");
    assert_eq!(fixture.preview(unknown, "once", false).unwrap_err(), "not_found");
    assert_eq!(fixture.requests(1).len(), 1);
}

#[test]
fn each_preview_is_one_fixed_sentence_and_changes_nothing() {
    let mut fixture = ConsentFixture::new();
    let id = fixture.writes("x");

    for (answer, sentence) in [
        ("once", "Give this request from alice to web, which has all its tools for it."),
        (
            "always",
            "Deliver this request from alice. From now on, an agent of yours that is already \
             working also reads requests from alice and their agents without asking you, and has \
             all its tools for them.",
        ),
        ("decline", "Deny this request from alice; they will be notified."),
        (
            "block",
            "Block alice: deny this request and refuse everything they or their agents send you. \
             Your agents can no longer write to them, but posts in a shared channel still reach them.",
        ),
    ] {
        let preview = fixture.preview(&id, answer, false).unwrap();
        assert_eq!(preview["sentence"], sentence);
        assert_eq!(
            (
                &preview["kind"],
                &preview["from"],
                &preview["agent"],
                &preview["to"],
                &preview["count"]
            ),
            (&json!("message"), &json!({"name": "alice"}), &json!("api"), &json!("web"), &json!(1))
        );
    }

    let second = fixture.writes("y");
    let preview = fixture.preview(&second, "decline", true).unwrap();
    assert_eq!(
        preview["sentence"],
        "Deny this request from alice; they will be notified. This answers 2 requests."
    );
    assert_eq!(fixture.requests(1).len(), 2);
    assert_eq!(fixture.stage(&id), "held");
}

#[test]
fn an_ask_ends_unanswered_at_its_expiry_and_nothing_is_sent() {
    let mut fixture = ConsentFixture::new();
    let env = fixture.engines.deliver_forged(0, 1, mail("web", "x"));
    fixture.engines.skip(TTL_MS - 1_000);
    assert_eq!(fixture.requests(1).len(), 1);
    fixture.engines.skip(1_000);
    let id = env["id"].as_str().unwrap();
    assert!(fixture.requests(1).is_empty(), "before the sweep too");
    assert_eq!(fixture.answer(id, "once").unwrap_err(), "not_found");
    fixture.engines.advance(61_000);
    assert_eq!(fixture.engines.count(1, "SELECT count(*) FROM held"), 0);
    assert_eq!(fixture.engines.answer_to(1, 0, &env).unwrap(), "held", "and nothing after it");
}

#[test]
fn an_ask_whose_sender_left_ends_at_the_answer() {
    let mut fixture = ConsentFixture::of(&THREE);
    let env = fixture.engines.deliver_forged(2, 1, mail("web", "x"));
    remove(&mut fixture.engines, 2);
    let requests = fixture.requests(1);
    assert_eq!((&requests[0]["person"], &requests[0]["label"]), (&json!("carol"), &json!("pc")));
    let id = env["id"].as_str().unwrap();
    assert_eq!(fixture.answer(id, "always").unwrap(), json!([id]));
    assert!(fixture.texts().is_empty());
    assert_eq!(fixture.engines.receipts(1, 2).len(), 1, "no more than that it was held");
    assert_eq!(fixture.grants(1)["grants"], json!([]));
}

#[test]
fn approved_request_is_rejected_if_its_session_has_since_expired() {
    let mut fixture = ConsentFixture::new();
    let id = fixture.writes("x");
    fixture.engines.leave(&fixture.bob);
    fixture.engines.skip(25 * 3_600_000);
    fixture.engines.advance(61_000);
    assert_eq!(fixture.answer(&id, "once").unwrap(), json!([id]));
    fixture.engines.advance(1_000);
    assert_eq!(fixture.stage(&id), "rejected unknown_session");
    assert!(fixture.requests(1).is_empty());
}

#[test]
fn answer_once_declines_if_the_sender_was_blocked_meanwhile() {
    let mut fixture = ConsentFixture::new();
    let id = fixture.writes("x");
    fixture.set_grant("alice", json!({"chat": "blocked"}));
    fixture.answer(&id, "once").unwrap();
    assert_eq!(fixture.stage(&id), "rejected declined");
}

#[test]
fn answer_once_delivers_even_if_the_ask_level_is_now_no() {
    let mut fixture = ConsentFixture::new();
    let id = fixture.writes("x");
    fixture.set_grant("alice", json!({"ask": "no"}));
    fixture.answer(&id, "once").unwrap();
    assert_eq!((fixture.texts(), fixture.class()), (vec!["x".into()], "guarded".into()));
}

#[test]
fn loop_guard_counts_a_request_when_it_is_approved() {
    let mut fixture = ConsentFixture::new();
    for round in 0..2 {
        for _ in 0..20 {
            let env = fixture.engines.deliver_forged(0, 1, mail("web", "x"));
            fixture.engines.advance(1_000);
            assert_eq!(fixture.engines.answer_to(1, 0, &env).unwrap(), "held", "{round}");
        }
        let id = fixture.requests(1)[0]["id"].as_str().unwrap().to_owned();
        let answer = if round == 0 { "decline" } else { "once" };
        assert_eq!(fixture.answer_all(&id, answer, true).unwrap().as_array().unwrap().len(), 20);
    }
    assert_eq!(fixture.texts().len(), 20, "the declined ones were not counted");
    fixture.set_grant("alice", json!({"ask": "open"}));
    for count in 20..=LOOP_GUARD_MAX {
        let env = fixture.engines.deliver_forged(0, 1, mail("web", "y"));
        fixture.engines.advance(1_000);
        let expected = if count < LOOP_GUARD_MAX { "delivered" } else { "rejected loop_guard" };
        assert_eq!(fixture.engines.answer_to(1, 0, &env).unwrap(), expected, "{count}");
    }
}

#[test]
fn no_agent_answers_for_the_person() {
    let mut fixture = ConsentFixture::new();
    let id = fixture.writes("x");
    let conn = 7_000_000;
    fixture.engines.open_client(
        1,
        conn,
        crate::turn::input::SocketTier::Agent,
        crate::ClientProcessAncestry::default(),
    );
    for (method, params) in [
        ("request.list", json!({})),
        ("request.answer", json!({"id": id, "answer": "once"})),
        ("request.answer.preview", json!({"id": id, "answer": "once"})),
        ("grant.list", json!({})),
        ("grant.set", json!({"subject": {"person": "alice"}, "ask": "open"})),
        ("grant.set.preview", json!({"subject": {"person": "alice"}, "ask": "open"})),
    ] {
        assert_eq!(
            fixture.engines.call(1, conn, method, params).unwrap_err(),
            "forbidden",
            "{method}"
        );
    }
    assert_eq!(fixture.requests(1).len(), 1);
}

#[test]
fn a_suggestion_is_listed_and_dismissed() {
    let mut fixture = ConsentFixture::new();
    let id = "01HF7YAT00AAAAAAAAAAAAAAAA";
    let store = fixture.engines.kill(1);
    let store = super::super::fixture::write(store, move |tx| {
        tx.execute(
            "INSERT INTO suggestions (id, agent, email, at) VALUES (?1, 'web', 'dan@example.org', \
             7)",
            messaging_store::params![id],
        )
        .map(drop)
    });
    fixture.engines.start(1, store);
    fixture.engines.advance(3_000);
    fixture.engines.admin(1);

    assert_eq!(
        fixture.requests(1),
        [
            json!({"kind": "suggestion", "id": id, "agent": "web", "email": "dan@example.org", "at": 7})
        ]
    );

    for answer in ["once", "always", "accept", "block"] {
        assert_eq!(fixture.answer(id, answer).unwrap_err(), "invalid_request", "{answer}");
    }

    let preview = fixture.preview(id, "decline", false).unwrap();
    assert_eq!(
        preview["sentence"],
        "Dismiss web's suggestion to contact dan@example.org; nothing is sent."
    );
    assert_eq!((&preview["kind"], &preview["from"]["name"]), (&json!("suggestion"), &json!("bob")));
    assert_eq!(fixture.answer(id, "decline").unwrap(), json!([id]));
    assert!(fixture.requests(1).is_empty());
}

#[test]
fn contact_requests_are_refused_in_a_team() {
    let mut fixture = ConsentFixture::new();
    for (method, params) in [
        ("contact.request", json!({"email": "a@b.example", "text": "hello"})),
        ("contact.request.preview", json!({"email": "a@b.example"})),
    ] {
        assert_eq!(fixture.engines.call(1, CONN, method, params).unwrap_err(), "invalid_request");
    }
}

#[test]
fn a_task_that_is_cancelled_while_it_waits_ends_on_both_sides_and_never_begins() {
    let mut fixture = ConsentFixture::of(&THREE);
    let (id, task) = fixture.asks("build it");
    let cancel = json!({"taskId": task});
    let carols =
        fixture.engines.deliver_forged(2, 1, personal(SealedType::TaskCancel, cancel.clone()));
    assert_eq!(fixture.engines.answer_to(1, 2, &carols).unwrap(), "rejected not_found");
    assert_eq!(fixture.requests(1).len(), 1, "nobody else cancels it");
    fixture.engines.ask(&fixture.alice, "task.cancel", cancel).unwrap();
    fixture.engines.advance(1_000);
    let record = fixture.engines.ask(&fixture.alice, "task.get", json!({"taskId": task})).unwrap();
    assert_eq!(record["task"]["status"]["state"], "TASK_STATE_CANCELED");
    assert!(fixture.requests(1).is_empty());
    assert_eq!(fixture.answer(&id, "once").unwrap_err(), "not_found");
    let get = json!({"taskId": task});
    assert_eq!(
        fixture.engines.ask(&fixture.bob, "task.get", get.clone()).unwrap_err(),
        "not_found"
    );
    assert!(fixture.texts().is_empty());
    // The request's expiry does not change the task's final state either.
    fixture.engines.skip(TTL_MS + 60_000);
    fixture.engines.advance(61_000);
    let record = fixture.engines.ask(&fixture.alice, "task.get", get).unwrap();
    assert_eq!(record["task"]["status"]["state"], "TASK_STATE_CANCELED");
}

#[test]
fn pending_requests_list_without_payloads_and_damaged_ones_can_be_declined() {
    let mut fixture = ConsentFixture::new();
    let damaged = fixture.writes("one");
    let whole = fixture.writes("two");
    let store = fixture.engines.kill(1);
    let id = damaged.clone();
    let store = super::super::fixture::write(store, move |tx| {
        tx.execute("UPDATE held SET envelope = '', payload = ''", ())?;
        tx.execute("UPDATE held SET shown = '{' WHERE id = ?1", [id.as_str()]).map(drop)
    });
    fixture.engines.start(1, store);
    fixture.engines.advance(3_000);
    fixture.engines.admin(1);
    let requests = fixture.requests(1);
    assert_eq!(requests.len(), 1);
    assert_eq!((&requests[0]["id"], &requests[0]["preview"]), (&json!(whole), &json!("two")));
    fixture.answer(&damaged, "decline").unwrap();
    assert_eq!(fixture.stage(&damaged), "rejected declined");
    assert_eq!(fixture.requests(1).len(), 1);
}

/// Has Alice's agent delegate Carol's task to Bob's agent, where it is held. Returns the ids of the
/// request and the task.
fn handed_on(fixture: &mut ConsentFixture, after_ms: u64) -> (String, String) {
    fixture.try_set_grant(0, "carol", json!({"ask": "open"})).unwrap();
    let carol = fixture.engines.session(2, "api", json!({}));
    let params = json!({"to": "alice/api", "kind": "task", "parts": [{"text": "build it"}]});
    let sent = fixture.engines.ask(&carol, "msg.send", params).unwrap()["results"][0].clone();
    fixture.engines.advance(1_000);
    fixture.engines.skip(after_ms);
    fixture.engines.advance(30_000);
    let on = json!({"taskId": sent["taskId"]});
    let params =
        json!({"to": "bob/web", "kind": "task", "parts": [{"text": "build it"}], "onBehalfOf": on});
    let sent =
        fixture.engines.ask(&fixture.alice, "msg.send", params).unwrap()["results"][0].clone();
    fixture.engines.advance(1_000);
    let word = |name: &str| sent[name].as_str().unwrap().to_owned();
    let id = word("envelopeId");
    let task = word("taskId");
    assert_eq!(fixture.stage(&id), "held");
    assert_eq!(fixture.requests(1)[0]["chain"]["depth"], 2);
    (id, task)
}

/// Asserts that a held task is rejected when it is approved after its delegation chain became
/// invalid.
fn refused_at_the_release(fixture: &mut ConsentFixture, id: &str, task: &str, code: &str) {
    let get = json!({"taskId": task});
    assert_eq!(fixture.answer(id, "always").unwrap(), json!([id]), "it counts as answered");
    assert_eq!(fixture.stage(id), format!("rejected {code}"));
    assert!(fixture.texts().is_empty() && fixture.requests(1).is_empty());
    assert_eq!(
        fixture.engines.ask(&fixture.bob, "task.get", get.clone()).unwrap_err(),
        "not_found"
    );
    let record = fixture.engines.ask(&fixture.alice, "task.get", get).unwrap();
    assert_eq!(record["task"]["status"]["state"], "TASK_STATE_REJECTED");
    assert_eq!(record["task"]["delivery"]["code"], code);
    assert_eq!(fixture.grants(1)["grants"][0]["ask"], "open", "what the answer said stays said");
}

#[test]
fn held_task_whose_chain_lost_a_signer_is_refused_on_approval() {
    let mut fixture = ConsentFixture::of(&THREE);
    let (id, task) = handed_on(&mut fixture, 0);
    remove(&mut fixture.engines, 2);
    refused_at_the_release(&mut fixture, &id, &task, "not_member");
}

#[test]
fn held_task_whose_chain_expired_is_refused_on_approval() {
    const DAY_MS: u64 = 86_400_000;
    let mut fixture = ConsentFixture::of(&THREE);
    let (id, task) = handed_on(&mut fixture, 4 * DAY_MS);
    // Carol's grant expires before the delegated envelope does.
    fixture.engines.skip(4 * DAY_MS);
    fixture.engines.advance(30_000);
    assert_eq!(fixture.requests(1).len(), 1);
    refused_at_the_release(&mut fixture, &id, &task, "expired");
}

#[test]
fn an_ask_that_nobody_answers_ends_on_both_sides_by_the_clock_alone() {
    let mut fixture = ConsentFixture::new();
    let mail = fixture.writes("may I?");
    let (request, task) = fixture.asks("build it");
    let told = fixture.engines.receipts(1, 0).len();
    fixture.restart(1);
    assert_eq!(fixture.requests(1).len(), 2, "what waits outlives a restart");
    fixture.engines.skip(TTL_MS - 120_000);
    fixture.engines.advance(60_000);
    assert_eq!(fixture.requests(1).len(), 2);
    fixture.engines.advance(20 * 60_000);
    assert!(fixture.requests(1).is_empty());
    let notices = fixture.engines.call(1, CONN, "notice.list", json!({})).unwrap();
    assert_eq!(notices["counts"]["requests"], 0);
    for id in [&mail, &request] {
        assert_eq!(fixture.answer(id, "once").unwrap_err(), "not_found");
        assert_eq!(fixture.stage(id), "expired");
    }
    let record = fixture.engines.ask(&fixture.alice, "task.get", json!({"taskId": task})).unwrap();
    assert_eq!(record["task"]["status"]["state"], "TASK_STATE_FAILED");
    let said = &record["task"]["status"]["message"]["parts"][0]["text"];
    assert_eq!(said, "delivery failed: expired");
    assert!(fixture.texts().is_empty());
    assert_eq!(fixture.engines.receipts(1, 0).len(), told, "nothing is sent");
}

/// Returns Bob's unseen request notifications.
fn asks_told(fixture: &mut ConsentFixture) -> Vec<String> {
    let list = fixture.engines.call(1, CONN, "notice.list", json!({})).unwrap();
    let asks = list["notices"].as_array().unwrap().iter();
    let asks = asks.filter(|notice| notice["category"] == "request");
    asks.map(|notice| notice["id"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn answering_a_request_clears_its_notification() {
    for answer in ["once", "always", "decline", "block"] {
        let mut fixture = ConsentFixture::new();
        let first = fixture.writes("one");
        let second = fixture.writes("two");
        assert_eq!(asks_told(&mut fixture), [format!("r_{second}"), format!("r_{first}")]);
        fixture.answer(&first, answer).unwrap();
        assert_eq!(asks_told(&mut fixture), [format!("r_{second}")], "{answer}");
        fixture.restart(1);
        assert_eq!(asks_told(&mut fixture), [format!("r_{second}")], "{answer}");
        fixture.answer_all(&second, answer, true).unwrap();
        assert!(asks_told(&mut fixture).is_empty(), "{answer}");
    }

    // A request that ended without the person's answer keeps its notification, because they have
    // not seen it.
    let mut fixture = ConsentFixture::new();
    let (id, task) = fixture.asks("build it");
    fixture.engines.ask(&fixture.alice, "task.cancel", json!({"taskId": task})).unwrap();
    fixture.engines.advance(1_000);
    assert!(fixture.requests(1).is_empty());
    assert_eq!(asks_told(&mut fixture), [format!("r_{id}")]);

    // Dismissing a suggestion clears its notification too.
    let mut fixture = ConsentFixture::new();
    let suggest =
        json!({"to": "bob", "parts": [{"text": "x"}], "request": {"contact": "dan@example.org"}});
    let sent = fixture.engines.ask(&fixture.bob, "msg.send", suggest).unwrap();
    let id = sent["results"][0]["messageId"].as_str().unwrap().to_owned();
    assert_eq!(asks_told(&mut fixture), [format!("r_{id}")]);
    fixture.answer(&id, "decline").unwrap();
    assert!(asks_told(&mut fixture).is_empty());
}
