//! One approval for a conversation.
//! Spec: §11 "Guarded turns"

use messaging_ipc::shapes::REPLY_EXTENSION;
use serde_json::{Value, json};

use super::stopped_calls::TERMINAL;
use super::{CONN, ConsentFixture};
use crate::tests::fixture::TestSessionHandle;

/// Alice's agent in a conversation with Bob's.
struct Conversation {
    fixture: ConsentFixture,
    request: String,
    /// The latest answer of Bob's agent.
    answer: String,
}

fn question(reply_to: Option<&str>) -> Value {
    let mut params = json!({"to": "bob/web", "parts": [{"text": "Which port?"}], "metadata": {REPLY_EXTENSION: {"required": false}}});
    if let Some(id) = reply_to {
        params["replyTo"] = id.into();
    }
    params
}

impl ConsentFixture {
    fn send_as(&mut self, session: &TestSessionHandle, params: Value) -> String {
        let sent = self.engines.ask(session, "msg.send", params).unwrap();
        self.engines.advance(10_000);
        sent["results"][0]["envelopeId"].as_str().unwrap().to_owned()
    }

    fn start_hooks(&mut self) {
        self.engines
            .ask(
                &self.bob,
                "session.register",
                json!({"agent": "codex", "name": "web", "hooks": true}),
            )
            .unwrap();
    }
}

impl Conversation {
    fn new() -> Self {
        Self::allowed_with(json!({"followUps": true}))
    }

    fn allowed_with(mut approval: Value) -> Self {
        let (mut fixture, _) = ConsentFixture::in_guarded_turn();
        fixture.start_hooks();
        let request = fixture.send_as(&fixture.alice.clone(), question(None));
        approval["id"] = request.as_str().into();
        approval["answer"] = "once".into();
        fixture.engines.call(1, TERMINAL, "request.answer", approval).unwrap();

        let mut conversation = Self { fixture, request: request.clone(), answer: String::new() };
        conversation.answer(&request);
        conversation
    }

    fn call_as_agent(&mut self, method: &str, params: Value) -> Value {
        self.fixture.engines.ask(&self.fixture.bob, method, params).unwrap()
    }

    fn answer(&mut self, id: &str) {
        self.call_as_agent("item.read", json!({"id": id}));
        self.call_as_agent("news.settle", json!({"sent": true}));
        let params = json!({"to": "alice/api", "replyTo": id, "parts": [{"text": "8080"}]});
        self.answer = self.fixture.send_as(&self.fixture.bob.clone(), params);
    }

    fn follow_up(&mut self) -> String {
        self.fixture.send_as(&self.fixture.alice.clone(), question(Some(&self.answer)))
    }

    /// Whether a message may wake Bob's agent. It must never do so without the guard.
    fn wakes(&mut self, id: &str) -> bool {
        let news = self.call_as_agent("news.list", json!({}));
        let mail = news["guarded"].as_array().into_iter().flatten().find(|mail| mail["id"] == id);
        assert!(mail.is_none_or(|mail| mail["exemption"].is_null()));
        mail.is_some_and(|mail| mail["mayWake"] == true)
    }

    fn is_readable(&mut self, id: &str) -> bool {
        self.fixture.engines.ask(&self.fixture.bob, "item.read", json!({"id": id})).is_ok()
    }

    fn is_request(&mut self, id: &str) -> bool {
        self.fixture
            .engines
            .call(1, CONN, "request.list", json!({"stopped": true}))
            .unwrap()
            .to_string()
            .contains(id)
    }
}

#[test]
fn one_approval_covers_ten_guarded_follow_ups_also_after_act_and_a_restart() {
    for act in [false, true] {
        let mut conversation = Conversation::allowed_with(json!({"followUps": true, "act": act}));
        conversation.fixture.restart(1);
        conversation.fixture.start_hooks();
        for _ in 0..10 {
            let id = conversation.follow_up();
            assert!(conversation.wakes(&id) && !conversation.is_request(&id));
            conversation.answer(&id);
        }

        let eleventh = conversation.follow_up();
        assert!(
            !conversation.wakes(&eleventh)
                && conversation.is_request(&eleventh)
                && !conversation.is_readable(&eleventh)
        );
    }
}

#[test]
fn an_approval_covers_follow_ups_only_if_it_says_so() {
    for (approval, is_delivered) in [(json!({}), true), (json!({"followUps": false}), false)] {
        let mut conversation = Conversation::allowed_with(approval);
        let id = conversation.follow_up();
        assert!(!conversation.wakes(&id) && conversation.is_request(&id));
        assert_eq!(conversation.is_readable(&id), is_delivered);
    }
}

#[test]
fn thanks_tasks_attachments_new_questions_and_other_addresses_are_no_follow_ups() {
    let mut conversation = Conversation::new();
    let changes: [fn(&mut Value); 4] = [
        |params| params["metadata"] = json!({}),
        |params| params["kind"] = "task".into(),
        |params| params["parts"] = json!([{"data": {"run": "this"}}]),
        |params| *params = question(None),
    ];
    for change in changes {
        let mut params = question(Some(&conversation.answer));
        change(&mut params);
        let id = conversation.fixture.send_as(&conversation.fixture.alice.clone(), params.clone());
        assert!(!conversation.wakes(&id), "{params}");
    }

    // Even a reply that Bob's agent addressed to another agent of Alice's opens nothing for that one.
    let other = conversation.fixture.engines.session(0, "docs", json!({}));
    conversation.fixture.try_set_grant(0, "bob", json!({"ask": "open"})).unwrap();
    conversation.fixture.engines.advance(5_000);
    let params =
        json!({"to": "alice/docs", "replyTo": conversation.request, "parts": [{"text": "8080"}]});
    let answer = conversation.fixture.send_as(&conversation.fixture.bob.clone(), params);
    let id = conversation.fixture.send_as(&other, question(Some(&answer)));
    assert!(!conversation.wakes(&id) && conversation.is_request(&id));
}

#[test]
fn each_ending_stops_later_follow_ups_and_those_that_the_agent_has_not_seen() {
    fn limit_briefly(conversation: &mut Conversation, levels: Value) {
        conversation.fixture.set_grant("alice", levels);
        conversation.fixture.set_grant("alice", json!({"chat": "open", "ask": "request"}));
    }
    let endings: [fn(&mut Conversation); 8] = [
        |conversation| {
            _ = conversation
                .fixture
                .engines
                .call(1, CONN, "followUps.end", json!({"id": conversation.request}))
                .unwrap()
        },
        |conversation| _ = conversation.call_as_agent("followUps.end", json!({})),
        |conversation| limit_briefly(conversation, json!({"chat": "blocked"})),
        |conversation| limit_briefly(conversation, json!({"chat": "muted"})),
        |conversation| limit_briefly(conversation, json!({"ask": "no"})),
        |conversation| {
            for id in ["first", "second"] {
                conversation.call_as_agent(
                    "session.register",
                    json!({"agent": "codex", "name": "web", "hooks": true, "conversation": id}),
                );
            }
        },
        |conversation| {
            conversation.call_as_agent(
                "guard.exposure",
                json!({"exposure": {"id": conversation.request, "sender": {"person": "alice"}}}),
            );
            conversation.call_as_agent("guard.exposure", json!({}));
        },
        |conversation| {
            conversation.fixture.engines.restore(1);
            conversation.fixture.restart(1);
        },
    ];

    for (number, end) in endings.into_iter().enumerate() {
        let mut conversation = Conversation::new();
        let unseen = conversation.follow_up();
        assert!(conversation.wakes(&unseen));
        end(&mut conversation);
        conversation.fixture.start_hooks();

        let later = conversation.follow_up();
        assert!(!conversation.wakes(&unseen) && !conversation.wakes(&later), "ending {number}");
        assert!(
            conversation.is_request(&later) && !conversation.is_readable(&later),
            "ending {number}"
        );
    }
}

#[test]
fn follow_ups_end_after_an_hour() {
    let mut conversation = Conversation::new();
    conversation.fixture.engines.advance(3_600_000);
    let id = conversation.follow_up();
    assert!(!conversation.wakes(&id) && conversation.is_request(&id));
}

#[test]
fn an_agent_ends_only_its_own_conversations() {
    let mut conversation = Conversation::new();
    let params = json!({"id": conversation.request});
    let engines = &mut conversation.fixture.engines;
    let other = engines.session(1, "docs", json!({}));

    assert_eq!(engines.ask(&other, "followUps.end", params.clone()).unwrap()["ended"], json!([]));
    engines.open_client(1, 902, crate::SocketTier::Agent, crate::ClientProcessAncestry::default());
    assert_eq!(engines.call(1, 902, "followUps.end", params).unwrap_err(), "forbidden");
    let id = conversation.follow_up();
    assert!(conversation.wakes(&id));
}

#[test]
fn a_guarded_answer_without_reply_to_passes_the_askers_ban_on_requests() {
    let (mut fixture, request) = ConsentFixture::in_guarded_turn();
    fixture.try_set_grant(0, "bob", json!({"ask": "no"})).unwrap();
    fixture.send_as(
        &fixture.bob.clone(),
        json!({"to": "alice/api", "parts": [{"text": "8080"}], "guarded": true}),
    );

    assert_eq!(fixture.engines.texts(&fixture.alice), ["8080"]);
    assert_eq!(fixture.stage(&request), "replied");
}

#[test]
fn an_answer_causes_a_notification_unless_a_command_waits_for_it() {
    for is_waiting in [false, true] {
        let mut fixture = ConsentFixture::new();
        fixture.set_grant("alice", json!({"ask": "open"}));
        fixture.engines.configure(0, |config| config.notify.desktop = true);
        fixture.engines.advance(3_000);
        let terminal = fixture.engines.session(0, "cli", json!({"agent": "cli"}));
        fixture.engines.ask(&terminal, "events.subscribe", json!({})).unwrap();
        let id = fixture.send_as(&terminal, question(None));
        if is_waiting {
            fixture.engines.ask(&terminal, "item.read", json!({"id": id})).unwrap();
        }

        fixture.engines.daemons[0].notified.clear();
        fixture.send_as(
            &fixture.bob.clone(),
            json!({"to": "alice/cli", "replyTo": id, "parts": [{"text": "8080"}]}),
        );
        assert_eq!(fixture.engines.daemons[0].notified.is_empty(), is_waiting);
    }
}

#[test]
fn an_unanswered_question_waits_for_a_new_yes_in_the_next_window() {
    for act in [false, true] {
        let (mut fixture, _) = ConsentFixture::in_guarded_turn();
        let request = fixture.send_as(&fixture.alice.clone(), question(None));
        fixture
            .engines
            .call(
                1,
                TERMINAL,
                "request.answer",
                json!({"id": request, "answer": "once", "act": act}),
            )
            .unwrap();
        fixture.engines.ask(&fixture.bob, "item.read", json!({"id": request})).unwrap();
        fixture.engines.ask(&fixture.bob, "session.unregister", json!({})).unwrap();

        let next = fixture.engines.session(1, "web", json!({"hooks": true}));
        assert_eq!(fixture.engines.ask(&next, "news.list", json!({})).unwrap()["items"], 0);
        assert_eq!(
            fixture.engines.call(1, CONN, "agents.attention", json!({})).unwrap()["exchanges"][0]["id"],
            request
        );
    }
}

#[test]
fn an_ended_conversation_does_not_wake_the_next_window() {
    for is_denied in [false, true] {
        let mut conversation = Conversation::new();
        let id = conversation.follow_up();
        assert!(conversation.is_readable(&id));
        if is_denied {
            conversation.call_as_agent("followUps.end", json!({"id": conversation.request}));
        }
        conversation.call_as_agent("session.unregister", json!({}));

        conversation.fixture.bob =
            conversation.fixture.engines.session(1, "web", json!({"hooks": true}));
        assert!(!conversation.wakes(&id));
        assert_eq!(conversation.is_request(&id), !is_denied);
    }
}

#[test]
fn a_report_without_reply_to_after_act_opens_no_unguarded_turn() {
    let mut conversation = Conversation::new();
    let fixture = &mut conversation.fixture;
    let id = fixture.send_as(&fixture.alice.clone(), question(None));
    fixture
        .engines
        .call(1, TERMINAL, "request.answer", json!({"id": id, "answer": "once", "act": true}))
        .unwrap();
    fixture.engines.ask(&fixture.bob, "item.read", json!({"id": id})).unwrap();
    conversation.answer = fixture
        .send_as(&fixture.bob.clone(), json!({"to": "alice/api", "parts": [{"text": "Done"}]}));

    let later = conversation.follow_up();
    assert!(!conversation.wakes(&later));
}

#[test]
fn an_answer_without_reply_to_goes_only_to_the_one_open_question() {
    let mut conversation = Conversation::new();
    let [first, second] = [conversation.follow_up(), conversation.follow_up()];
    assert!(conversation.is_readable(&first) && conversation.is_readable(&second));
    let answer = json!({"to": "alice/api", "parts": [{"text": "Yes"}], "guarded": true});
    assert!(
        conversation
            .fixture
            .engines
            .ask(&conversation.fixture.bob, "msg.send", answer.clone())
            .is_err()
    );

    conversation.answer(&second);
    conversation.fixture.send_as(&conversation.fixture.bob.clone(), answer);
    assert_eq!(conversation.fixture.stage(&first), "replied");
}

#[test]
fn an_allowed_conversation_has_a_wake_for_the_question_and_each_follow_up() {
    let mut conversation = Conversation::new();
    conversation.follow_up();
    let ConsentFixture { engines, bob, .. } = &mut conversation.fixture;
    for number in 0..=11 {
        let call = engines.begin(1, CONN, "news.wait", json!({"key": bob.key}));
        engines.settle();
        assert_eq!(engines.answer(1, &call).is_some(), number < 11, "{number}");
    }
}

#[test]
fn expect_says_next_prompt_only_for_mail_that_cannot_wake() {
    for (is_follow_up, has_waiter) in [(true, true), (true, false), (false, true)] {
        let Conversation { mut fixture, answer, .. } = Conversation::new();
        let waiter = has_waiter
            .then(|| fixture.engines.begin(1, CONN, "news.wait", json!({"key": fixture.bob.key})));
        fixture.engines.advance(3_000);

        let params = question(is_follow_up.then_some(&answer));
        let sent = fixture.engines.ask(&fixture.alice, "msg.send", params).unwrap();
        fixture.engines.advance(3_000);
        let is_woken = waiter.is_some_and(|call| fixture.engines.answer(1, &call).is_some());
        assert_eq!(is_woken, is_follow_up && has_waiter);
        assert_eq!(sent["results"][0]["expect"].as_str(), (!is_woken).then_some("next_prompt"));
    }
}
