//! The judge's optional settings: own mail, outgoing holds and the cache.
//! Spec: §11 "Pre-filter and judge"

use serde_json::{Value, json};

use super::{ALICE, BOB, CONN, ConsentFixture, HOSTILE, enforcing};

impl ConsentFixture {
    fn alice_answers(&mut self, id: &str, answer: &str) -> Result<Value, String> {
        let answered =
            self.engines.call(ALICE, CONN, "request.answer", json!({"id": id, "answer": answer}));
        self.engines.advance(1_000);
        answered
    }
}

#[test]
fn outgoing_hold_leaves_only_on_approval_even_without_the_judge_and_delays_no_other_mail() {
    let mut fixture =
        ConsentFixture::judged(ALICE, json!({"mode": "enforce", "holdOutgoing": true}));
    let [allowed, denied, forgotten] = [HOSTILE; 3].map(|text| fixture.writes(text));
    fixture.writes("harmless");
    fixture.set_judge(ALICE, json!({}));
    assert_eq!(fixture.texts(), ["harmless"]);
    assert!(
        fixture.requests(ALICE)[0]["reason"]
            .as_str()
            .unwrap()
            .starts_with("outgoing to bob/web@desk")
    );

    for answer in ["always", "block"] {
        assert_eq!(fixture.alice_answers(&allowed, answer).unwrap_err(), "invalid_request");
    }
    fixture.engines.advance(3_600_000);
    fixture.alice_answers(&allowed, "once").unwrap();
    fixture.alice_answers(&denied, "decline").unwrap();
    assert_eq!(fixture.texts(), ["harmless", HOSTILE]);
    assert_eq!(
        [fixture.stage(&denied), fixture.stage(&forgotten)],
        ["rejected declined", "accepted"]
    );

    fixture.engines.doze(7 * 86_400_000);
    assert_eq!(fixture.stage(&forgotten), "expired");
}

#[test]
fn held_task_for_a_local_or_remote_agent_can_be_canceled_or_released() {
    let mut fixture = ConsentFixture::judged(
        ALICE,
        json!({"mode": "enforce", "holdOutgoing": true, "own": true}),
    );
    let local = fixture.engines.session(ALICE, "local", json!({}));
    for to in ["bob/web", "alice/local"] {
        let [canceled, released] = [(); 2].map(|()| {
            let params = json!({"to": to, "kind": "task", "parts": [{"text": HOSTILE}]});
            fixture.engines.ask(&fixture.alice, "msg.send", params).unwrap()["results"][0].take()
        });
        fixture
            .engines
            .ask(&fixture.alice, "task.cancel", json!({"taskId": canceled["taskId"]}))
            .unwrap();
        fixture.alice_answers(released["envelopeId"].as_str().unwrap(), "once").unwrap();

        assert!(fixture.requests(ALICE).is_empty());
        assert_eq!(fixture.task_state(&canceled["taskId"]), "TASK_STATE_CANCELED");
    }

    assert_eq!([fixture.texts(), fixture.engines.texts(&local)], [[HOSTILE]; 2]);
    assert_eq!(
        fixture.engines.ask(&local, "inbox.list", json!({})).unwrap()["items"][0]["consent"],
        "self"
    );
}

#[test]
fn cache_keeps_passes_and_refusals_for_their_time_and_never_holds_or_failures() {
    let mut judge = enforcing();
    judge["cache"] = json!(true);
    let mut fixture = ConsentFixture::judged(BOB, judge);
    let failure = |fixture: &mut ConsentFixture| {
        fixture.engines.call(BOB, CONN, "daemon.status", json!({})).unwrap()["judgeFailure"].take()
    };

    for (elapsed, expected) in [
        (0, "pass refuse hold broken"),
        (60_000, "hold broken"),
        (3_600_000, "refuse hold broken"),
        (86_400_000, "pass refuse hold broken"),
    ] {
        fixture.engines.doze(elapsed);
        for text in ["pass", "refuse", "hold", "broken"] {
            fixture.writes(text);
        }
        assert_eq!(fixture.running(BOB).join(" "), expected);
        for verdict in expected.split(' ') {
            fixture.decides(BOB, verdict, verdict);
            assert_eq!(failure(&mut fixture).is_null(), verdict != "broken");
        }
    }
    assert_eq!(
        failure(&mut fixture),
        json!({"count": 1, "outcome": "malformed", "stopsMessages": false})
    );
}

#[test]
fn follow_up_waits_behind_a_held_task_and_ends_with_it() {
    let mut fixture = ConsentFixture::judged(
        ALICE,
        json!({"mode": "enforce", "holdOutgoing": true, "own": true}),
    );
    fixture.engines.session(ALICE, "local", json!({}));
    for to in ["bob/web", "alice/local"] {
        let request = json!({"to": to, "kind": "task", "parts": [{"text": HOSTILE}]});
        let task =
            fixture.engines.ask(&fixture.alice, "msg.send", request).unwrap()["results"][0].take();
        fixture
            .engines
            .ask(
                &fixture.alice,
                "msg.send",
                json!({"to": to, "taskId": task["taskId"], "parts": [{"text": "more"}]}),
            )
            .unwrap();
        assert_eq!(fixture.requests(ALICE).len(), 2);

        fixture.alice_answers(task["envelopeId"].as_str().unwrap(), "decline").unwrap();
        assert!(fixture.requests(ALICE).is_empty());
    }
}

#[test]
fn a_failure_outlasts_a_restart_but_not_its_command() {
    let mut fixture = ConsentFixture::judged(BOB, enforcing());
    fixture.writes("hello");
    fixture.decides(BOB, "hello", "broken");

    for (settings, stops_messages) in [
        (json!({"judge": enforcing()}), Some(false)),
        (json!({"judge": {"argv": ["/judge"], "mode": "enforce", "fail": "closed"}}), Some(true)),
        (json!({"judge": {"argv": ["/judge"], "fail": "closed"}}), Some(false)),
        (json!({"judge": {"argv": ["/repaired"]}}), None),
        (json!({}), None),
    ] {
        fixture.set_judge(BOB, settings);
        let status = fixture.engines.call(BOB, CONN, "daemon.status", json!({})).unwrap();
        assert_eq!(status["judgeFailure"]["stopsMessages"].as_bool(), stops_messages);
    }
}
