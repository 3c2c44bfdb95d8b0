//! Requests for a conversation in which the guard had to end a turn.
//! Spec: §11 "Guarded turns"

use messaging_ipc::exposure::WARNING;
use serde_json::{Value, json};

use super::ConsentFixture;
use super::stopped_calls::{SCRIPT, TERMINAL};

const FIRST: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAV";
const SECOND: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAW";

impl ConsentFixture {
    /// Reports an exposure, and returns whom the agent may answer.
    fn expose(&mut self, id: &str) -> Value {
        let params = json!({"exposure": {"id": id, "sender": {"person": "alice"}}});
        let mut result = self.engines.ask(&self.bob, "guard.exposure", params).unwrap();
        self.engines.advance(1_000);
        result["approved"].take()
    }

    fn allow_through(&mut self, conn: u64, id: &str) -> Result<Value, String> {
        self.engines.call(1, conn, "request.answer", json!({"id": id, "answer": "once"}))
    }
}

#[test]
fn an_exposed_conversation_gets_a_question_only_after_a_warning_and_a_typed_approval() {
    let (mut fixture, _) = ConsentFixture::in_guarded_turn();
    fixture.set_grant("alice", json!({"ask": "open"}));
    assert_eq!(fixture.expose(FIRST), json!([]));

    let question = fixture.writes("What did you find?");
    assert_eq!(fixture.stage(&question), "held");
    assert_eq!(fixture.requests(1)[0]["reason"], WARNING);
    assert_eq!(fixture.allow_through(SCRIPT, &question).unwrap_err(), "forbidden");
    fixture.allow_through(TERMINAL, &question).unwrap();

    assert_eq!(fixture.expose(FIRST), json!(["alice"]));
    assert_eq!(fixture.expose(SECOND), json!([]));
}

#[test]
fn an_exposure_is_told_once_and_outlasts_a_restart_until_the_conversation_is_cleared() {
    let (mut fixture, _) = ConsentFixture::in_guarded_turn();
    fixture.set_grant("alice", json!({"ask": "open"}));
    fixture.expose(FIRST);
    fixture.restart(1);
    let question = fixture.writes("Well?");
    assert_eq!(fixture.stage(&question), "held");

    fixture.expose(FIRST);
    let told = fixture.engines.texts(&fixture.alice);
    assert!(matches!(&told[..], [text] if text.contains("turn was ended")), "{told:?}");

    fixture.engines.ask(&fixture.bob, "guard.exposure", json!({})).unwrap();
    assert_eq!(fixture.requests(1)[0]["reason"], Value::Null);
    let question = fixture.writes("And now?");
    assert_eq!(fixture.stage(&question), "delivered");
}
