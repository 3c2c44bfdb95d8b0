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
    let mut town = ConsentFixture::new();
    let id = town.writes("may I?");
    assert_eq!(town.answer(&id, "once").unwrap(), json!([id]));
    assert_eq!((town.texts(), town.class()), (vec!["may I?".into()], "guarded".into()));
    assert_eq!(town.bench.daemons[1].events_of("inbox").len(), 1);
    assert_eq!(town.stage(&id), "held", "the sender hears next when an agent takes it");
    town.bench.ask(&town.bob, "item.read", json!({"id": id})).unwrap();
    town.bench.advance(1_000);
    assert_eq!(town.stage(&id), "read");
    assert!(town.requests(1).is_empty());
    assert_eq!(town.answer(&id, "once").unwrap_err(), "not_found");
    let id = town.writes("again?");
    assert_eq!(town.stage(&id), "held");
    assert_eq!(town.grants(1)["grants"], json!([]));
}

#[test]
fn answer_always_opens_asks_and_keeps_other_grant_levels() {
    let mut town = ConsentFixture::new();
    town.says("alice", json!({"chat": "muted", "agentMail": "blocked"}));
    let id = town.writes("one");
    town.answer(&id, "always").unwrap();
    let grant = town.grants(1)["grants"][0].clone();
    assert_eq!(
        (&grant["chat"], &grant["agentMail"], &grant["ask"]),
        (&json!("muted"), &json!("blocked"), &json!("open"))
    );
    let id = town.writes("two");
    assert_eq!(town.stage(&id), "delivered");
    assert_eq!(town.texts(), ["one", "two"]);
}

#[test]
fn decline_tells_the_sender_so() {
    let mut town = ConsentFixture::new();
    let id = town.writes("no?");
    town.answer(&id, "decline").unwrap();
    assert_eq!(town.stage(&id), "rejected declined");
    assert!(town.texts().is_empty() && town.requests(1).is_empty());
    assert_eq!(town.grants(1)["grants"], json!([]));
}

#[test]
fn block_declines_and_refuses_from_then_on() {
    let mut town = ConsentFixture::new();
    town.says("alice", json!({"agentMail": "blocked"}));
    let id = town.writes("one");
    town.answer(&id, "block").unwrap();
    assert_eq!(town.stage(&id), "rejected declined");
    let grant = town.grants(1)["grants"][0].clone();
    assert_eq!((&grant["chat"], &grant["agentMail"]), (&json!("blocked"), &json!("blocked")));
    let id = town.writes("two");
    assert_eq!(town.stage(&id), "rejected refused");
}

#[test]
fn all_answers_every_ask_of_that_person_and_nobody_elses() {
    let mut town = ConsentFixture::of(&THREE);
    let first = town.writes("one");
    let (task, _) = town.asks("two");
    town.bench.deliver_forged(2, 1, mail("web", "Carol's"));
    let preview = town.preview(&task, "once", true).unwrap();
    assert_eq!(preview["count"], 2);
    assert_eq!(town.answer_all(&task, "once", true).unwrap(), json!([first, task]));
    assert_eq!(town.texts(), ["one", "two"]);
    assert_eq!(town.requests(1).len(), 1);
}

#[test]
fn approved_task_runs_like_any_other() {
    let mut town = ConsentFixture::new();
    let (id, task) = town.asks("build it");
    town.answer(&id, "once").unwrap();
    let record = town.bench.ask(&town.bob, "task.get", json!({"taskId": task})).unwrap();
    assert_eq!(record["task"]["chain"]["depth"], 1);
    let done = json!({"taskId": task, "state": "TASK_STATE_COMPLETED"});
    town.bench.ask(&town.bob, "task.update", done).unwrap();
    town.bench.advance(1_000);
    let record = town.bench.ask(&town.alice, "task.get", json!({"taskId": task})).unwrap();
    assert_eq!(record["task"]["status"]["state"], "TASK_STATE_COMPLETED");
}

#[test]
fn a_declined_task_ends_at_its_requester() {
    let mut town = ConsentFixture::new();
    let (id, task) = town.asks("build it");
    town.answer(&id, "decline").unwrap();
    let record = town.bench.ask(&town.alice, "task.get", json!({"taskId": task})).unwrap();
    assert_eq!(record["task"]["status"]["state"], "TASK_STATE_REJECTED");
    assert_eq!(record["task"]["delivery"]["code"], "declined");
}

#[test]
fn answer_must_match_the_request_kind_and_a_known_id() {
    let mut town = ConsentFixture::new();
    let id = town.writes("x");
    assert_eq!(town.answer(&id, "accept").unwrap_err(), "invalid_request");
    assert_eq!(town.preview(&id, "accept", false).unwrap_err(), "invalid_request");
    let unknown = "01HF7YAT00AAAAAAAAAAAAAAAA";
    assert_eq!(town.answer(unknown, "once").unwrap_err(), "not_found");
    assert_eq!(town.preview(unknown, "once", false).unwrap_err(), "not_found");
    assert_eq!(town.requests(1).len(), 1);
}

#[test]
fn each_preview_is_one_fixed_sentence_and_changes_nothing() {
    let mut town = ConsentFixture::new();
    let id = town.writes("x");

    for (answer, sentence) in [
        ("once", "Deliver this request from alice to web once, guarded."),
        (
            "always",
            "Deliver this request from alice. From now on, an agent of yours that is already \
             working also reads requests from alice and their agents without asking you.",
        ),
        ("decline", "Deny this request from alice; they will be notified."),
        (
            "block",
            "Block alice: deny this request and refuse everything they or their agents send you. \
             Your agents can no longer write to them, but posts in a shared channel still reach them.",
        ),
    ] {
        let preview = town.preview(&id, answer, false).unwrap();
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

    let second = town.writes("y");
    let preview = town.preview(&second, "decline", true).unwrap();
    assert_eq!(
        preview["sentence"],
        "Deny this request from alice; they will be notified. This answers 2 requests."
    );
    assert_eq!(town.requests(1).len(), 2);
    assert_eq!(town.stage(&id), "held");
}

#[test]
fn an_ask_ends_unanswered_at_its_expiry_and_nothing_is_sent() {
    let mut town = ConsentFixture::new();
    let env = town.bench.deliver_forged(0, 1, mail("web", "x"));
    town.bench.skip(TTL_MS - 1_000);
    assert_eq!(town.requests(1).len(), 1);
    town.bench.skip(1_000);
    let id = env["id"].as_str().unwrap();
    assert!(town.requests(1).is_empty(), "before the sweep too");
    assert_eq!(town.answer(id, "once").unwrap_err(), "not_found");
    town.bench.advance(61_000);
    assert_eq!(town.bench.count(1, "SELECT count(*) FROM held"), 0);
    assert_eq!(town.bench.answer_to(1, 0, &env).unwrap(), "held", "and nothing after it");
}

#[test]
fn an_ask_whose_sender_left_ends_at_the_answer() {
    let mut town = ConsentFixture::of(&THREE);
    let env = town.bench.deliver_forged(2, 1, mail("web", "x"));
    remove(&mut town.bench, 2);
    let requests = town.requests(1);
    assert_eq!((&requests[0]["person"], &requests[0]["label"]), (&json!("carol"), &json!("pc")));
    let id = env["id"].as_str().unwrap();
    assert_eq!(town.answer(id, "always").unwrap(), json!([id]));
    assert!(town.texts().is_empty());
    assert_eq!(town.bench.receipts(1, 2).len(), 1, "no more than that it was held");
    assert_eq!(town.grants(1)["grants"], json!([]));
}

#[test]
fn approved_request_is_rejected_if_its_session_has_since_expired() {
    let mut town = ConsentFixture::new();
    let id = town.writes("x");
    town.bench.leave(&town.bob);
    town.bench.skip(25 * 3_600_000);
    town.bench.advance(61_000);
    assert_eq!(town.answer(&id, "once").unwrap(), json!([id]));
    town.bench.advance(1_000);
    assert_eq!(town.stage(&id), "rejected unknown_session");
    assert!(town.requests(1).is_empty());
}

#[test]
fn answer_once_declines_if_the_sender_was_blocked_meanwhile() {
    let mut town = ConsentFixture::new();
    let id = town.writes("x");
    town.says("alice", json!({"chat": "blocked"}));
    town.answer(&id, "once").unwrap();
    assert_eq!(town.stage(&id), "rejected declined");
}

#[test]
fn answer_once_delivers_even_if_the_ask_level_is_now_no() {
    let mut town = ConsentFixture::new();
    let id = town.writes("x");
    town.says("alice", json!({"ask": "no"}));
    town.answer(&id, "once").unwrap();
    assert_eq!((town.texts(), town.class()), (vec!["x".into()], "guarded".into()));
}

#[test]
fn loop_guard_counts_a_request_when_it_is_approved() {
    let mut town = ConsentFixture::new();
    for round in 0..2 {
        for _ in 0..20 {
            let env = town.bench.deliver_forged(0, 1, mail("web", "x"));
            town.bench.advance(1_000);
            assert_eq!(town.bench.answer_to(1, 0, &env).unwrap(), "held", "{round}");
        }
        let id = town.requests(1)[0]["id"].as_str().unwrap().to_owned();
        let answer = if round == 0 { "decline" } else { "once" };
        assert_eq!(town.answer_all(&id, answer, true).unwrap().as_array().unwrap().len(), 20);
    }
    assert_eq!(town.texts().len(), 20, "the declined ones were not counted");
    town.says("alice", json!({"ask": "open"}));
    for count in 20..=LOOP_GUARD_MAX {
        let env = town.bench.deliver_forged(0, 1, mail("web", "y"));
        town.bench.advance(1_000);
        let expected = if count < LOOP_GUARD_MAX { "delivered" } else { "rejected loop_guard" };
        assert_eq!(town.bench.answer_to(1, 0, &env).unwrap(), expected, "{count}");
    }
}

#[test]
fn no_agent_answers_for_the_person() {
    let mut town = ConsentFixture::new();
    let id = town.writes("x");
    let conn = 7_000_000;
    town.bench.open_client(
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
        assert_eq!(town.bench.call(1, conn, method, params).unwrap_err(), "forbidden", "{method}");
    }
    assert_eq!(town.requests(1).len(), 1);
}

#[test]
fn a_suggestion_is_listed_and_dismissed() {
    let mut town = ConsentFixture::new();
    let id = "01HF7YAT00AAAAAAAAAAAAAAAA";
    let store = town.bench.kill(1);
    let store = super::super::fixture::write(store, move |tx| {
        tx.execute(
            "INSERT INTO suggestions (id, agent, email, at) VALUES (?1, 'web', 'dan@example.org', \
             7)",
            messaging_store::params![id],
        )
        .map(drop)
    });
    town.bench.start(1, store);
    town.bench.advance(3_000);
    town.bench.admin(1);

    assert_eq!(
        town.requests(1),
        [
            json!({"kind": "suggestion", "id": id, "agent": "web", "email": "dan@example.org", "at": 7})
        ]
    );

    for answer in ["once", "always", "accept", "block"] {
        assert_eq!(town.answer(id, answer).unwrap_err(), "invalid_request", "{answer}");
    }

    let preview = town.preview(id, "decline", false).unwrap();
    assert_eq!(
        preview["sentence"],
        "Dismiss web's suggestion to contact dan@example.org; nothing is sent."
    );
    assert_eq!((&preview["kind"], &preview["from"]["name"]), (&json!("suggestion"), &json!("bob")));
    assert_eq!(town.answer(id, "decline").unwrap(), json!([id]));
    assert!(town.requests(1).is_empty());
}

#[test]
fn contact_requests_are_refused_in_a_team() {
    let mut town = ConsentFixture::new();
    for (method, params) in [
        ("contact.request", json!({"email": "a@b.example", "text": "hello"})),
        ("contact.request.preview", json!({"email": "a@b.example"})),
    ] {
        assert_eq!(town.bench.call(1, CONN, method, params).unwrap_err(), "invalid_request");
    }
}

#[test]
fn a_task_that_is_cancelled_while_it_waits_ends_on_both_sides_and_never_begins() {
    let mut town = ConsentFixture::of(&THREE);
    let (id, task) = town.asks("build it");
    let cancel = json!({"taskId": task});
    let carols = town.bench.deliver_forged(2, 1, personal(SealedType::TaskCancel, cancel.clone()));
    assert_eq!(town.bench.answer_to(1, 2, &carols).unwrap(), "rejected not_found");
    assert_eq!(town.requests(1).len(), 1, "nobody else cancels it");
    town.bench.ask(&town.alice, "task.cancel", cancel).unwrap();
    town.bench.advance(1_000);
    let record = town.bench.ask(&town.alice, "task.get", json!({"taskId": task})).unwrap();
    assert_eq!(record["task"]["status"]["state"], "TASK_STATE_CANCELED");
    assert!(town.requests(1).is_empty());
    assert_eq!(town.answer(&id, "once").unwrap_err(), "not_found");
    let get = json!({"taskId": task});
    assert_eq!(town.bench.ask(&town.bob, "task.get", get.clone()).unwrap_err(), "not_found");
    assert!(town.texts().is_empty());
    // The request's expiry does not change the task's final state either.
    town.bench.skip(TTL_MS + 60_000);
    town.bench.advance(61_000);
    let record = town.bench.ask(&town.alice, "task.get", get).unwrap();
    assert_eq!(record["task"]["status"]["state"], "TASK_STATE_CANCELED");
}

#[test]
fn pending_requests_list_without_payloads_and_damaged_ones_can_be_declined() {
    let mut town = ConsentFixture::new();
    let damaged = town.writes("one");
    let whole = town.writes("two");
    let store = town.bench.kill(1);
    let id = damaged.clone();
    let store = super::super::fixture::write(store, move |tx| {
        tx.execute("UPDATE held SET envelope = '', payload = ''", ())?;
        tx.execute("UPDATE held SET shown = '{' WHERE id = ?1", [id.as_str()]).map(drop)
    });
    town.bench.start(1, store);
    town.bench.advance(3_000);
    town.bench.admin(1);
    let requests = town.requests(1);
    assert_eq!(requests.len(), 1);
    assert_eq!((&requests[0]["id"], &requests[0]["preview"]), (&json!(whole), &json!("two")));
    town.answer(&damaged, "decline").unwrap();
    assert_eq!(town.stage(&damaged), "rejected declined");
    assert_eq!(town.requests(1).len(), 1);
}

/// Has Alice's agent delegate Carol's task to Bob's agent, where it is held. Returns the ids of the
/// request and the task.
fn handed_on(town: &mut ConsentFixture, after_ms: u64) -> (String, String) {
    town.try_says(0, "carol", json!({"ask": "open"})).unwrap();
    let carol = town.bench.session(2, "api", json!({}));
    let params = json!({"to": "alice/api", "kind": "task", "parts": [{"text": "build it"}]});
    let sent = town.bench.ask(&carol, "msg.send", params).unwrap()["results"][0].clone();
    town.bench.advance(1_000);
    town.bench.skip(after_ms);
    town.bench.advance(30_000);
    let on = json!({"taskId": sent["taskId"]});
    let params =
        json!({"to": "bob/web", "kind": "task", "parts": [{"text": "build it"}], "onBehalfOf": on});
    let sent = town.bench.ask(&town.alice, "msg.send", params).unwrap()["results"][0].clone();
    town.bench.advance(1_000);
    let word = |name: &str| sent[name].as_str().unwrap().to_owned();
    let id = word("envelopeId");
    let task = word("taskId");
    assert_eq!(town.stage(&id), "held");
    assert_eq!(town.requests(1)[0]["chain"]["depth"], 2);
    (id, task)
}

/// Asserts that a held task is rejected when it is approved after its delegation chain became
/// invalid.
fn refused_at_the_release(town: &mut ConsentFixture, id: &str, task: &str, code: &str) {
    let get = json!({"taskId": task});
    assert_eq!(town.answer(id, "always").unwrap(), json!([id]), "it counts as answered");
    assert_eq!(town.stage(id), format!("rejected {code}"));
    assert!(town.texts().is_empty() && town.requests(1).is_empty());
    assert_eq!(town.bench.ask(&town.bob, "task.get", get.clone()).unwrap_err(), "not_found");
    let record = town.bench.ask(&town.alice, "task.get", get).unwrap();
    assert_eq!(record["task"]["status"]["state"], "TASK_STATE_REJECTED");
    assert_eq!(record["task"]["delivery"]["code"], code);
    assert_eq!(town.grants(1)["grants"][0]["ask"], "open", "what the answer said stays said");
}

#[test]
fn held_task_whose_chain_lost_a_signer_is_refused_on_approval() {
    let mut town = ConsentFixture::of(&THREE);
    let (id, task) = handed_on(&mut town, 0);
    remove(&mut town.bench, 2);
    refused_at_the_release(&mut town, &id, &task, "not_member");
}

#[test]
fn held_task_whose_chain_expired_is_refused_on_approval() {
    const DAY_MS: u64 = 86_400_000;
    let mut town = ConsentFixture::of(&THREE);
    let (id, task) = handed_on(&mut town, 4 * DAY_MS);
    // Carol's grant expires before the delegated envelope does.
    town.bench.skip(4 * DAY_MS);
    town.bench.advance(30_000);
    assert_eq!(town.requests(1).len(), 1);
    refused_at_the_release(&mut town, &id, &task, "expired");
}

#[test]
fn an_ask_that_nobody_answers_ends_on_both_sides_by_the_clock_alone() {
    let mut town = ConsentFixture::new();
    let mail = town.writes("may I?");
    let (request, task) = town.asks("build it");
    let told = town.bench.receipts(1, 0).len();
    town.restart(1);
    assert_eq!(town.requests(1).len(), 2, "what waits outlives a restart");
    town.bench.skip(TTL_MS - 120_000);
    town.bench.advance(60_000);
    assert_eq!(town.requests(1).len(), 2);
    town.bench.advance(20 * 60_000);
    assert!(town.requests(1).is_empty());
    let notices = town.bench.call(1, CONN, "notice.list", json!({})).unwrap();
    assert_eq!(notices["counts"]["requests"], 0);
    for id in [&mail, &request] {
        assert_eq!(town.answer(id, "once").unwrap_err(), "not_found");
        assert_eq!(town.stage(id), "expired");
    }
    let record = town.bench.ask(&town.alice, "task.get", json!({"taskId": task})).unwrap();
    assert_eq!(record["task"]["status"]["state"], "TASK_STATE_FAILED");
    let said = &record["task"]["status"]["message"]["parts"][0]["text"];
    assert_eq!(said, "delivery failed: expired");
    assert!(town.texts().is_empty());
    assert_eq!(town.bench.receipts(1, 0).len(), told, "nothing is sent");
}

/// Returns Bob's unseen request notifications.
fn asks_told(town: &mut ConsentFixture) -> Vec<String> {
    let list = town.bench.call(1, CONN, "notice.list", json!({})).unwrap();
    let asks = list["notices"].as_array().unwrap().iter();
    let asks = asks.filter(|notice| notice["category"] == "request");
    asks.map(|notice| notice["id"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn answering_a_request_clears_its_notification() {
    for answer in ["once", "always", "decline", "block"] {
        let mut town = ConsentFixture::new();
        let first = town.writes("one");
        let second = town.writes("two");
        assert_eq!(asks_told(&mut town), [format!("r_{second}"), format!("r_{first}")]);
        town.answer(&first, answer).unwrap();
        assert_eq!(asks_told(&mut town), [format!("r_{second}")], "{answer}");
        town.restart(1);
        assert_eq!(asks_told(&mut town), [format!("r_{second}")], "{answer}");
        town.answer_all(&second, answer, true).unwrap();
        assert!(asks_told(&mut town).is_empty(), "{answer}");
    }

    // A request that ended without the person's answer keeps its notification, because they have
    // not seen it.
    let mut town = ConsentFixture::new();
    let (id, task) = town.asks("build it");
    town.bench.ask(&town.alice, "task.cancel", json!({"taskId": task})).unwrap();
    town.bench.advance(1_000);
    assert!(town.requests(1).is_empty());
    assert_eq!(asks_told(&mut town), [format!("r_{id}")]);

    // Dismissing a suggestion clears its notification too.
    let mut town = ConsentFixture::new();
    let suggest =
        json!({"to": "bob", "parts": [{"text": "x"}], "request": {"contact": "dan@example.org"}});
    let sent = town.bench.ask(&town.bob, "msg.send", suggest).unwrap();
    let id = sent["results"][0]["messageId"].as_str().unwrap().to_owned();
    assert_eq!(asks_told(&mut town), [format!("r_{id}")]);
    town.answer(&id, "decline").unwrap();
    assert!(asks_told(&mut town).is_empty());
}
