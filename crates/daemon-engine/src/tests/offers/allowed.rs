//! One task of a teammate who is not trusted, in a worktree.

use super::*;
use crate::tests::approvals::SHELL;

const TYPED: u64 = 9_001;

/// Returns an offer with worktrees, and the terminal of Bob, whose requests have this level.
fn with_worktrees(ask: &str) -> (DaemonEngineFixture, TestSessionHandle, TestSessionHandle) {
    let (mut engines, offer) = devices(false);
    open(
        &mut engines,
        TYPED,
        ClientProcessAncestry {
            host: Some(SHELL),
            is_typed: true,
            has_terminal: true,
            ..ClientProcessAncestry::default()
        },
    );
    declare_worktrees(&mut engines, &offer);
    grant_bob(&mut engines, json!({"ask": ask}));
    let bob = terminal(&mut engines, BOB);
    engines.advance(10_000);
    (engines, offer, bob)
}

fn declare_worktrees(engines: &mut DaemonEngineFixture, offer: &TestSessionHandle) {
    engines.ask(offer, "offer.tasks", json!({"worktree": true})).unwrap();
}

fn allow_to_act(engines: &mut DaemonEngineFixture) -> Result<Value, String> {
    let params = json!({"id": held_id(engines), "answer": "once", "act": true});
    engines.call(SERVER, TYPED, "request.answer", params)
}

fn has_alert(engines: &mut DaemonEngineFixture) -> bool {
    engines
        .call(SERVER, PERSON, "notice.list", json!({}))
        .unwrap()
        .to_string()
        .contains("did not start")
}

#[test]
fn only_act_starts_a_worker_and_only_for_that_task() {
    for ask in ["request", "open"] {
        let (mut engines, offer, bob) = with_worktrees(ask);
        let task = give(&mut engines, &bob);
        for method in ["request.answer.preview", "request.answer"] {
            for (answer, all) in [("once", false), ("once", true), ("always", false)] {
                let params = json!({"id": held_id(&mut engines), "answer": answer, "all": all});
                assert_eq!(
                    engines.call(SERVER, TYPED, method, params).unwrap_err(),
                    "invalid_request"
                );
            }
        }
        assert_eq!(screen(&mut engines, &offer)["ready"], json!([]));

        allow_to_act(&mut engines).unwrap();
        let ready = screen(&mut engines, &offer)["ready"][0].clone();
        assert_eq!(ready["id"], task);
        start(&mut engines, &ready, "w").unwrap();
        assert!(!has_alert(&mut engines));

        give(&mut engines, &bob);
        assert!(held_id(&mut engines).is_string());
        assert_eq!(screen(&mut engines, &offer)["queued"], 0);
    }
}

#[test]
fn a_task_that_could_not_start_is_refused_before_the_owner_is_asked() {
    for ask in ["request", "open"] {
        let (mut engines, offer, bob) = with_worktrees(ask);
        for part in [json!({"raw": "YWJj", "filename": "a.txt"}), json!({"data": {"a": 1}})] {
            let params = json!({"to": OFFER, "kind": "task", "parts": [{"text": "Fix it."}, part]});
            let sent = engines.ask(&bob, "msg.send", params).unwrap();
            engines.settle();
            assert_rejected(
                &mut engines,
                &offer,
                &bob,
                &sent["results"][0]["taskId"],
                "attachments",
            );
        }

        let agent = engines.session(BOB, "api", json!({}));
        engines.advance(10_000);
        let task = give(&mut engines, &agent);
        assert_rejected(&mut engines, &offer, &agent, &task, "--agents");

        set(&mut engines, &[LAPTOP], false).unwrap();
        declare_worktrees(&mut engines, &offer);
        let task = give(&mut engines, &bob);
        assert_rejected(&mut engines, &offer, &bob, &task, "");
        assert!(held_id(&mut engines).is_null() && !has_alert(&mut engines));
    }
}

#[test]
fn a_yes_is_refused_once_the_offer_has_no_worktree() {
    let (mut engines, _, bob) = with_worktrees("request");
    give(&mut engines, &bob);
    set(&mut engines, &[BOB], false).unwrap();
    assert_eq!(allow_to_act(&mut engines).unwrap_err(), "invalid_request");

    let params = json!({"id": held_id(&mut engines), "answer": "decline"});
    engines.call(SERVER, TYPED, "request.answer", params).unwrap();
}

#[test]
fn the_owner_is_told_when_an_allowed_task_does_not_start() {
    for cause in ["replaced", "refused", "failed"] {
        let (mut engines, offer, bob) = with_worktrees("request");
        let task = give(&mut engines, &bob);
        allow_to_act(&mut engines).unwrap();
        engines.advance(1_000);

        match cause {
            "replaced" => drop(set(&mut engines, &[BOB], false).unwrap()),
            "refused" => grant_bob(&mut engines, json!({"ask": "no"})),
            _ => {
                let update = json!({"taskId": task, "state": "TASK_STATE_FAILED"});
                engines.ask(&offer, "task.update", update).unwrap();
            }
        }
        declare_worktrees(&mut engines, &offer);
        assert_eq!(screen(&mut engines, &offer)["ready"], json!([]), "{cause}");
        assert!(has_alert(&mut engines), "{cause}");
    }
}

/// Lists what waits on the server, and what Bob has got of a task's result.
fn waiting_and_received(
    engines: &mut DaemonEngineFixture,
    bob: &TestSessionHandle,
    task: &Value,
) -> (usize, usize) {
    engines.settle();
    let waiting = engines.call(SERVER, PERSON, "request.list", json!({})).unwrap();
    let received = engines.ask(bob, "task.get", json!({"taskId": task})).unwrap();
    let count = |list: &Value| list.as_array().map_or(0, Vec::len);
    (count(&waiting["requests"]), count(&received["task"]["artifacts"]))
}

#[test]
fn allowed_tasks_result_waits_as_one_message_and_a_yes_sends_only_the_shown_text() {
    let (mut engines, offer, bob) = with_worktrees("request");
    let task = give(&mut engines, &bob);
    allow_to_act(&mut engines).unwrap();
    let ready = screen(&mut engines, &offer)["ready"][0].clone();
    start(&mut engines, &ready, "w").unwrap();
    let artifact =
        |name| json!({"taskId": task, "artifact": {"artifactId": name, "parts": [{"text": name}]}});
    let send = |engines: &mut DaemonEngineFixture, id: Value| {
        engines.call(SERVER, TYPED, "request.answer", json!({"id": id, "answer": "once"}))
    };

    engines.ask(&offer, "task.update", artifact("output")).unwrap();
    let shown = held_id(&mut engines);
    // The server restarts, and begins again.
    for name in ["output", "patch"] {
        engines.ask(&offer, "task.update", artifact(name)).unwrap();
    }
    engines
        .ask(&offer, "task.update", json!({"taskId": task, "state": "TASK_STATE_COMPLETED"}))
        .unwrap();
    assert_eq!(send(&mut engines, shown).unwrap_err(), "not_found");
    assert_eq!(waiting_and_received(&mut engines, &bob, &task), (1, 0));
    assert_eq!(screen(&mut engines, &offer)["started"], json!([]));

    let id = held_id(&mut engines);
    let content = engines.call(SERVER, PERSON, "request.get", json!({"id": id})).unwrap();
    assert_eq!(content["text"], "output\npatch");
    send(&mut engines, id).unwrap();
    assert_eq!(waiting_and_received(&mut engines, &bob, &task), (0, 2));
}

#[test]
fn only_the_persons_terminal_gives_a_task_to_a_copy_and_no_device_learns_of_that_offer() {
    let (mut engines, _, bob) = with_worktrees("request");
    engines.session(SERVER, "shop", json!({"features": ["tasks"]}));
    engines.advance(10_000);
    let give_to = |engines: &mut DaemonEngineFixture, to: &str, part: Value| {
        engines.ask(&bob, "msg.send", json!({"to": to, "kind": "task", "parts": [part]})).unwrap();
        engines.settle();
    };
    let copy = |engines: &mut DaemonEngineFixture, conn, name: &str| {
        let params = json!({"id": held_id(engines), "offerKey": KEY.repeat(2), "name": name});
        engines.call(SERVER, conn, "offer.copy", params)
    };

    give_to(&mut engines, "alice/shop@server", json!({"text": "Fix it."}));
    assert_eq!(copy(&mut engines, PERSON, "shop-copy").unwrap_err(), "forbidden");
    assert_eq!(copy(&mut engines, TYPED, "tests").unwrap_err(), "invalid_state");
    let task = copy(&mut engines, TYPED, "shop-copy").unwrap();
    assert!(held_id(&mut engines).is_null());

    engines.advance(10_000);
    assert!(
        !engines
            .call(BOB, bob.conn, "contacts.list", json!({}))
            .unwrap()
            .to_string()
            .contains("-copy")
    );
    give_to(&mut engines, "alice/shop-copy@server", json!({"text": "Do more."}));
    let key = KEY.repeat(2);
    engines.call(SERVER, TYPED, "session.register", json!({"key": key, "agent": "offer"})).unwrap();
    let copies = TestSessionHandle { daemon: SERVER, conn: TYPED, key };
    assert_eq!(screen(&mut engines, &copies)["ready"], json!([task]));

    give_to(&mut engines, "alice/shop@server", json!({"text": "Fix that too."}));
    let second = copy(&mut engines, TYPED, "shop-copy").unwrap();
    start_with_key(&mut engines, &copies.key, &second, "w").unwrap();

    // The person has not read an attachment, and a task whose worker never starts does not wait for ever.
    give_to(&mut engines, "alice/shop@server", json!({"raw": "YWJj", "filename": "a.txt"}));
    assert_eq!(copy(&mut engines, TYPED, "shop-copy").unwrap_err(), "not_found");
    engines.advance(301_000);
    let screened = screen(&mut engines, &copies);
    assert_eq!((&screened["ready"], &screened["started"]), (&json!([]), &json!([second])));
    assert!(status(&mut engines, &bob, &task["id"]).contains("no worker was started"));
}

#[test]
fn a_task_fails_if_its_result_is_not_reviewed_within_a_week() {
    let (mut engines, offer, bob) = with_worktrees("request");
    let task = give(&mut engines, &bob);
    allow_to_act(&mut engines).unwrap();
    let ready = screen(&mut engines, &offer)["ready"][0].clone();
    start(&mut engines, &ready, "w").unwrap();
    engines
        .ask(&offer, "task.update", json!({"taskId": task, "state": "TASK_STATE_COMPLETED"}))
        .unwrap();
    assert_eq!(screen(&mut engines, &offer)["inReview"], json!([ready]));

    engines.doze(8 * 86_400_000);
    assert_eq!(screen(&mut engines, &offer)["started"], json!([]));
    assert!(status(&mut engines, &bob, &task).contains("not reviewed"));
}
