//! A model's draft of the answer to a colleague's question.

use serde_json::{Value, json};

use super::super::window::HOOK;
use super::{COMMAND, ConsentFixture, SECRET, SERVER};
use crate::tests::approvals::PERSON;
use crate::turn::input::{ClientProcessAncestry, SocketTier};

impl ConsentFixture {
    fn draft(&mut self, question: &Value, basis: &str) -> Value {
        let draft = json!({"id": question, "text": SECRET, "basis": basis});
        self.as_bob("request.draft", draft).unwrap()["held"].take()
    }

    /// Has the window's server report a draft for the form that is due, and returns the page that shows it.
    fn draft_in_form(&mut self) -> Value {
        let form = self.next_form();
        let page = self.choose(&form, "draft").unwrap();
        let draft = json!({"token": page["token"], "choice": "draft", "text": SECRET});
        self.as_agent("form.answer", draft).unwrap()
    }
}

#[test]
fn a_lasting_yes_releases_only_a_draft_that_saw_nothing_but_commits() {
    for (has_yes, basis) in [(true, "commits"), (true, "private_work"), (false, "commits")] {
        let mut fixture = ConsentFixture::holding();
        let question = fixture.alice_asks(json!({}));
        let grant = json!({"subject": {"person": "alice"}, "open": has_yes});
        fixture.as_bob("grant.send.set", grant).unwrap();

        let held = fixture.draft(&question, basis);
        let leaves = has_yes && basis == "commits";
        assert_eq!([held.is_null(), fixture.alice_has_secret()], [leaves; 2], "{basis}");
    }
}

#[test]
fn a_draft_of_private_work_is_sent_only_from_a_terminal_and_the_window_never_gets_it() {
    let mut fixture = ConsentFixture::holding();
    let script = ClientProcessAncestry { shows_person: true, ..Default::default() };
    fixture.engines.open_client(1, PERSON, SocketTier::Admin, script);
    let question = fixture.alice_asks(json!({}));
    let draft = fixture.draft(&question, "private_work");

    let answer = json!({"id": draft, "answer": "once"});
    assert_eq!(fixture.engines.call(1, PERSON, "request.answer", answer).unwrap_err(), "forbidden");
    assert_eq!(fixture.as_agent("held.get", json!({"id": draft})).unwrap_err(), "not_found");
    fixture.allow(&draft).unwrap();
    assert_eq!(fixture.engines.texts(&fixture.alice), [SECRET]);
    assert!(fixture.requests(1).is_empty() && fixture.texts().is_empty());
    assert!(fixture.as_agent("item.read", json!({"id": question})).is_err());
}

#[test]
fn a_follow_up_to_a_draft_waits_and_is_shown_with_the_exchange_so_far() {
    let mut fixture = ConsentFixture::holding();
    let question = fixture.alice_asks(json!({}));
    let draft = fixture.draft(&question, "commits");
    fixture.allow(&draft).unwrap();
    fixture.set_grant("alice", json!({"ask": "open"}));

    let inbox = fixture.engines.ask(&fixture.alice, "inbox.list", json!({})).unwrap();
    let follow_up = fixture.alice_asks(json!({"replyTo": inbox["items"][0]["id"]}));
    assert!(fixture.texts().is_empty());
    let shown = fixture.as_bob("request.get", json!({"id": follow_up})).unwrap();
    assert_eq!(shown["earlier"], json!([{"question": "Which port?", "answer": SECRET}]));
}

#[test]
fn a_draft_ends_with_its_question_and_the_question_outlasts_its_draft() {
    let mut fixture = ConsentFixture::holding();
    let question = fixture.alice_asks(json!({}));
    let replaced = fixture.draft(&question, "commits");
    let discarded = fixture.draft(&question, "commits");
    assert_eq!(fixture.allow(&replaced).unwrap_err(), "not_found");
    fixture.discard(&discarded);
    assert_eq!(fixture.requests(1)[0]["id"], question);

    let last = fixture.draft(&question, "commits");
    fixture.discard(&question);
    assert_eq!(fixture.allow(&last).unwrap_err(), "not_found");
    assert!(!fixture.alice_has_secret() && fixture.outcomes().is_empty());
}

#[test]
fn an_agent_cannot_submit_a_draft() {
    let mut fixture = ConsentFixture::holding();
    let question = fixture.alice_asks(json!({}));
    let draft = json!({"id": question, "text": SECRET, "basis": "commits"});
    assert_eq!(fixture.engines.call(1, COMMAND, "request.draft", draft).unwrap_err(), "forbidden");

    let form = fixture.next_form();
    let unasked = json!({"token": form["token"], "choice": "draft", "text": SECRET});
    assert_eq!(fixture.as_agent("form.answer", unasked).unwrap_err(), "forbidden");
    assert_eq!(fixture.engines.tables_with(1, SECRET), [""; 0]);
}

#[test]
fn a_forms_draft_leaves_only_if_the_hook_saw_the_person_send_it() {
    for (seen, reported) in [("send", "send"), ("discard", "send"), ("discard", "discard")] {
        let mut fixture = ConsentFixture::holding();
        fixture.alice_asks(json!({}));
        let page = fixture.draft_in_form();
        assert!(!fixture.alice_has_secret());

        let answer = |choice| json!({"token": page["token"], "choice": choice});
        fixture.call_from(HOOK, "form.confirm", answer(seen)).unwrap();
        let result = fixture.call_from(SERVER, "form.answer", answer(reported));
        fixture.engines.advance(1_000);
        assert_eq!(result.is_ok(), seen == reported);
        assert_eq!(
            [fixture.alice_has_secret(), fixture.requests(1).is_empty()],
            [seen == "send"; 2]
        );
        assert!(fixture.texts().is_empty());
    }
}

#[test]
fn a_form_cannot_send_a_draft_that_has_replaced_the_one_it_showed() {
    let mut fixture = ConsentFixture::holding();
    let question = fixture.alice_asks(json!({}));
    let page = fixture.draft_in_form();
    fixture.draft(&question, "private_work");

    assert_eq!(fixture.choose(&page, "send").unwrap_err(), "not_found");
    assert!(!fixture.alice_has_secret());
}
