//! One task of a teammate who is not trusted, in a worktree.

use super::*;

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
