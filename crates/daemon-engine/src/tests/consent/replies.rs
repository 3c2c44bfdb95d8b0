//! Which replies skip approval.
//! Spec: §6.9 "Enforcement"

use messaging_ipc::shapes::REPLY_EXTENSION;
use serde_json::{Value, json};

use super::{ConsentFixture, TestSessionHandle};

impl ConsentFixture {
    /// Has one of Bob's sessions write to Alice's agent, and returns the id.
    fn question_from(&mut self, asker: &TestSessionHandle) -> String {
        self.try_set_grant(0, "bob", json!({"ask": "open"})).unwrap();
        let id = self.engines.send(asker, "alice/api", "question");
        self.engines.advance(1_000);
        id
    }

    /// Has Alice's agent reply, and returns the reply's stage.
    fn reply(&mut self, to: &str, id: &str, mut params: Value) -> String {
        params["to"] = to.into();
        params["replyTo"] = id.into();
        params["parts"] = json!([{"text": "answer"}]);
        let sent = self.engines.ask(&self.alice, "msg.send", params).unwrap();
        self.engines.advance(5_000);
        self.stage(sent["results"][0]["envelopeId"].as_str().unwrap())
    }
}

#[test]
fn a_reply_skips_approval_only_as_the_first_message_to_the_agent_that_wrote() {
    let mut fixture = ConsentFixture::new();
    fixture.engines.announced_session(1, "other");
    let id = fixture.question_from(&fixture.bob.clone());

    assert_eq!(fixture.reply("bob/other", &id, json!({})), "held");
    assert_eq!(fixture.reply("bob/web", &id, json!({"kind": "task"})), "held");
    assert_eq!(fixture.reply("bob/web", &id, json!({})), "delivered");
    fixture.restart(1);
    assert_eq!(fixture.reply("bob/web", &id, json!({})), "held");
}

#[test]
fn a_persons_mailbox_takes_any_number_of_replies_and_opens_no_agent() {
    let mut fixture = ConsentFixture::new();
    let mailbox = fixture.engines.session(1, "cli", json!({"agent": "cli"}));
    let id = fixture.question_from(&mailbox);

    for _ in 0..7 {
        assert_eq!(fixture.reply("bob/cli", &id, json!({})), "delivered");
    }
    assert_eq!(fixture.reply("bob/web", &id, json!({})), "held");
}

#[test]
fn a_block_or_ask_no_lets_only_the_first_real_answer_through() {
    let automatic = json!({"metadata": {REPLY_EXTENSION: {"automatic": true}}});
    for levels in [json!({"chat": "blocked"}), json!({"ask": "no"})] {
        for (name, agent) in [("shop", "codex"), ("cli", "cli")] {
            let mut fixture = ConsentFixture::new();
            let asker = fixture.engines.session(1, name, json!({"agent": agent}));
            let to = format!("bob/{name}");
            let answered = fixture.question_from(&asker);
            let open = fixture.question_from(&asker);
            assert_eq!(fixture.reply(&to, &answered, json!({})), "delivered");
            fixture.set_grant("alice", levels.clone());

            assert_eq!(fixture.reply(&to, &answered, json!({})), "rejected refused");
            assert_eq!(fixture.reply(&to, &open, automatic.clone()), "rejected refused");
            assert_eq!(fixture.reply("bob/web", &open, json!({})), "rejected refused");
            assert_eq!(fixture.reply(&to, &open, json!({})), "delivered");
            assert_eq!(fixture.reply(&to, &open, json!({})), "rejected refused");
        }
    }
}

#[test]
fn a_reply_follows_a_take_over_but_not_a_namesake_in_another_folder() {
    let mut fixture = ConsentFixture::new();
    let first = fixture.engines.session(1, "shop", json!({"folder": "/shop"}));
    let id = fixture.question_from(&first);
    fixture.engines.leave(&first);

    let second = fixture.engines.session(1, "shop", json!({"folder": "/shop"}));
    assert_eq!(fixture.reply("bob/shop", &id, json!({})), "delivered");

    fixture.engines.ask(&second, "session.unregister", json!({})).unwrap();
    fixture.engines.session(1, "shop", json!({"folder": "/elsewhere"}));
    fixture.engines.advance(10_000);
    assert_eq!(fixture.reply("bob/shop-2", &id, json!({})), "held");
}
