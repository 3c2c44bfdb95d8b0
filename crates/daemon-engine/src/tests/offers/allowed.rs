//! One task of a teammate who is not trusted, in a worktree.

use super::*;

const TYPED: u64 = 9_001;

/// Returns an offer with worktrees, and the terminal of Bob, whose requests have this level.
fn with_worktrees(ask: &str) -> (DaemonEngineFixture, TestSessionHandle, TestSessionHandle) {
    let (mut bench, offer) = devices(false);
    open(
        &mut bench,
        TYPED,
        ClientProcessAncestry {
            host: Some(SHELL),
            is_typed: true,
            has_terminal: true,
            ..ClientProcessAncestry::default()
        },
    );
    declare_worktrees(&mut bench, &offer);
    grant_bob(&mut bench, json!({"ask": ask}));
    let bob = terminal(&mut bench, BOB);
    bench.advance(10_000);
    (bench, offer, bob)
}

fn declare_worktrees(bench: &mut DaemonEngineFixture, offer: &TestSessionHandle) {
    bench.ask(offer, "offer.tasks", json!({"worktree": true})).unwrap();
}

fn allow_to_act(bench: &mut DaemonEngineFixture) -> Result<Value, String> {
    let params = json!({"id": held_id(bench), "answer": "once", "act": true});
    bench.call(SERVER, TYPED, "request.answer", params)
}

fn has_alert(bench: &mut DaemonEngineFixture) -> bool {
    bench
        .call(SERVER, PERSON, "notice.list", json!({}))
        .unwrap()
        .to_string()
        .contains("did not start")
}

#[test]
fn only_act_starts_a_worker_and_only_for_that_task() {
    for ask in ["request", "open"] {
        let (mut bench, offer, bob) = with_worktrees(ask);
        let task = give(&mut bench, &bob);
        for method in ["request.answer.preview", "request.answer"] {
            for (answer, all) in [("once", false), ("once", true), ("always", false)] {
                let params = json!({"id": held_id(&mut bench), "answer": answer, "all": all});
                assert_eq!(
                    bench.call(SERVER, TYPED, method, params).unwrap_err(),
                    "invalid_request"
                );
            }
        }
        assert_eq!(screen(&mut bench, &offer)["ready"], json!([]));

        allow_to_act(&mut bench).unwrap();
        let ready = screen(&mut bench, &offer)["ready"][0].clone();
        assert_eq!(ready["id"], task);
        start(&mut bench, &ready, "w").unwrap();
        assert!(!has_alert(&mut bench));

        give(&mut bench, &bob);
        assert!(held_id(&mut bench).is_string());
        assert_eq!(screen(&mut bench, &offer)["queued"], 0);
    }
}

#[test]
fn a_task_that_could_not_start_is_refused_before_the_owner_is_asked() {
    for ask in ["request", "open"] {
        let (mut bench, offer, bob) = with_worktrees(ask);
        for part in [json!({"raw": "YWJj", "filename": "a.txt"}), json!({"data": {"a": 1}})] {
            let params = json!({"to": OFFER, "kind": "task", "parts": [{"text": "Fix it."}, part]});
            let sent = bench.ask(&bob, "msg.send", params).unwrap();
            bench.settle();
            assert_rejected(&mut bench, &offer, &bob, &sent["results"][0]["taskId"], "attachments");
        }

        let agent = bench.session(BOB, "api", json!({}));
        bench.advance(10_000);
        let task = give(&mut bench, &agent);
        assert_rejected(&mut bench, &offer, &agent, &task, "--agents");

        set(&mut bench, &[LAPTOP], false).unwrap();
        declare_worktrees(&mut bench, &offer);
        let task = give(&mut bench, &bob);
        assert_rejected(&mut bench, &offer, &bob, &task, "");
        assert!(held_id(&mut bench).is_null() && !has_alert(&mut bench));
    }
}

#[test]
fn a_yes_is_refused_once_the_offer_has_no_worktree() {
    let (mut bench, _, bob) = with_worktrees("request");
    give(&mut bench, &bob);
    set(&mut bench, &[BOB], false).unwrap();
    assert_eq!(allow_to_act(&mut bench).unwrap_err(), "invalid_request");

    let params = json!({"id": held_id(&mut bench), "answer": "decline"});
    bench.call(SERVER, TYPED, "request.answer", params).unwrap();
}

#[test]
fn the_owner_is_told_when_an_allowed_task_does_not_start() {
    for cause in ["replaced", "refused", "failed"] {
        let (mut bench, offer, bob) = with_worktrees("request");
        let task = give(&mut bench, &bob);
        allow_to_act(&mut bench).unwrap();
        bench.advance(1_000);

        match cause {
            "replaced" => drop(set(&mut bench, &[BOB], false).unwrap()),
            "refused" => grant_bob(&mut bench, json!({"ask": "no"})),
            _ => {
                let update = json!({"taskId": task, "state": "TASK_STATE_FAILED"});
                bench.ask(&offer, "task.update", update).unwrap();
            }
        }
        declare_worktrees(&mut bench, &offer);
        assert_eq!(screen(&mut bench, &offer)["ready"], json!([]), "{cause}");
        assert!(has_alert(&mut bench), "{cause}");
    }
}
