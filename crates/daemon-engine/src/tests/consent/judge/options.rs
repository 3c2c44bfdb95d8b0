//! The judge's optional settings: own mail, outgoing holds and the cache.
//! Spec: §11 "Pre-filter and judge"

use serde_json::{Value, json};

use super::{ALICE, BOB, CONN, ConsentFixture, HOSTILE, enforcing};

impl ConsentFixture {
    fn alice_answers(&mut self, id: &str, answer: &str) -> Result<Value, String> {
        let answered =
            self.bench.call(ALICE, CONN, "request.answer", json!({"id": id, "answer": answer}));
        self.bench.advance(1_000);
        answered
    }
}

#[test]
fn outgoing_hold_leaves_only_on_approval_even_without_the_judge_and_delays_no_other_mail() {
    let mut town = ConsentFixture::judged(ALICE, json!({"mode": "enforce", "holdOutgoing": true}));
    let [allowed, denied, forgotten] = [HOSTILE; 3].map(|text| town.writes(text));
    town.writes("harmless");
    town.set_judge(ALICE, json!({}));
    assert_eq!(town.texts(), ["harmless"]);
    assert!(
        town.requests(ALICE)[0]["reason"].as_str().unwrap().starts_with("outgoing to bob/web@desk")
    );

    for answer in ["always", "block"] {
        assert_eq!(town.alice_answers(&allowed, answer).unwrap_err(), "invalid_request");
    }
    town.bench.advance(3_600_000);
    town.alice_answers(&allowed, "once").unwrap();
    town.alice_answers(&denied, "decline").unwrap();
    assert_eq!(town.texts(), ["harmless", HOSTILE]);
    assert_eq!([town.stage(&denied), town.stage(&forgotten)], ["rejected declined", "accepted"]);

    town.bench.doze(7 * 86_400_000);
    assert_eq!(town.stage(&forgotten), "expired");
}

#[test]
fn held_task_for_a_local_or_remote_agent_can_be_canceled_or_released() {
    let mut town = ConsentFixture::judged(
        ALICE,
        json!({"mode": "enforce", "holdOutgoing": true, "own": true}),
    );
    let local = town.bench.session(ALICE, "local", json!({}));
    for to in ["bob/web", "alice/local"] {
        let [canceled, released] = [(); 2].map(|()| {
            let params = json!({"to": to, "kind": "task", "parts": [{"text": HOSTILE}]});
            town.bench.ask(&town.alice, "msg.send", params).unwrap()["results"][0].take()
        });
        town.bench.ask(&town.alice, "task.cancel", json!({"taskId": canceled["taskId"]})).unwrap();
        town.alice_answers(released["envelopeId"].as_str().unwrap(), "once").unwrap();

        assert!(town.requests(ALICE).is_empty());
        assert_eq!(town.task_state(&canceled["taskId"]), "TASK_STATE_CANCELED");
    }

    assert_eq!([town.texts(), town.bench.texts(&local)], [[HOSTILE]; 2]);
    assert_eq!(
        town.bench.ask(&local, "inbox.list", json!({})).unwrap()["items"][0]["consent"],
        "self"
    );
}

#[test]
fn cache_keeps_passes_and_refusals_for_their_time_and_never_holds_or_failures() {
    let mut judge = enforcing();
    judge["cache"] = json!(true);
    let mut town = ConsentFixture::judged(BOB, judge);
    let failure = |town: &mut ConsentFixture| {
        town.bench.call(BOB, CONN, "daemon.status", json!({})).unwrap()["judgeFailure"].take()
    };

    for (elapsed, expected) in [
        (0, "pass refuse hold broken"),
        (60_000, "hold broken"),
        (3_600_000, "refuse hold broken"),
        (86_400_000, "pass refuse hold broken"),
    ] {
        town.bench.advance(elapsed);
        for text in ["pass", "refuse", "hold", "broken"] {
            town.writes(text);
        }
        assert_eq!(town.running(BOB).join(" "), expected);
        for verdict in expected.split(' ') {
            town.decides(BOB, verdict, verdict);
            assert_eq!(failure(&mut town).is_null(), verdict != "broken");
        }
    }
    assert_eq!(
        failure(&mut town),
        json!({"count": 1, "outcome": "malformed", "stopsMessages": false})
    );
}

#[test]
fn follow_up_waits_behind_a_held_task_and_ends_with_it() {
    let mut town = ConsentFixture::judged(
        ALICE,
        json!({"mode": "enforce", "holdOutgoing": true, "own": true}),
    );
    town.bench.session(ALICE, "local", json!({}));
    for to in ["bob/web", "alice/local"] {
        let request = json!({"to": to, "kind": "task", "parts": [{"text": HOSTILE}]});
        let task = town.bench.ask(&town.alice, "msg.send", request).unwrap()["results"][0].take();
        town.bench
            .ask(
                &town.alice,
                "msg.send",
                json!({"to": to, "taskId": task["taskId"], "parts": [{"text": "more"}]}),
            )
            .unwrap();
        assert_eq!(town.requests(ALICE).len(), 2);

        town.alice_answers(task["envelopeId"].as_str().unwrap(), "decline").unwrap();
        assert!(town.requests(ALICE).is_empty());
    }
}

#[test]
fn a_failure_outlasts_a_restart_but_not_its_command() {
    let mut town = ConsentFixture::judged(BOB, enforcing());
    town.writes("hello");
    town.decides(BOB, "hello", "broken");

    for (settings, stops_messages) in [
        (json!({"judge": enforcing()}), Some(false)),
        (json!({"judge": {"argv": ["/judge"], "mode": "enforce", "fail": "closed"}}), Some(true)),
        (json!({"judge": {"argv": ["/judge"], "fail": "closed"}}), Some(false)),
        (json!({"judge": {"argv": ["/repaired"]}}), None),
        (json!({}), None),
    ] {
        town.set_judge(BOB, settings);
        let status = town.bench.call(BOB, CONN, "daemon.status", json!({})).unwrap();
        assert_eq!(status["judgeFailure"]["stopsMessages"].as_bool(), stops_messages);
    }
}
