//! One approval for a conversation.
//! Spec: §11 "Guarded turns"

use messaging_ipc::shapes::REPLY_EXTENSION;
use serde_json::{Value, json};

use super::stopped_calls::TERMINAL;
use super::{CONN, ConsentFixture};
use crate::tests::fixture::TestSessionHandle;

/// Alice's agent in a conversation with Bob's.
struct Conversation {
    town: ConsentFixture,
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
        let sent = self.bench.ask(session, "msg.send", params).unwrap();
        self.bench.advance(10_000);
        sent["results"][0]["envelopeId"].as_str().unwrap().to_owned()
    }

    fn start_hooks(&mut self) {
        self.bench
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
        let (mut town, _) = ConsentFixture::in_guarded_turn();
        town.start_hooks();
        let request = town.send_as(&town.alice.clone(), question(None));
        approval["id"] = request.as_str().into();
        approval["answer"] = "once".into();
        town.bench.call(1, TERMINAL, "request.answer", approval).unwrap();

        let mut conversation = Self { town, request: request.clone(), answer: String::new() };
        conversation.answer(&request);
        conversation
    }

    fn call_as_agent(&mut self, method: &str, params: Value) -> Value {
        self.town.bench.ask(&self.town.bob, method, params).unwrap()
    }

    fn answer(&mut self, id: &str) {
        self.call_as_agent("item.read", json!({"id": id}));
        self.call_as_agent("news.settle", json!({"sent": true}));
        let params = json!({"to": "alice/api", "replyTo": id, "parts": [{"text": "8080"}]});
        self.answer = self.town.send_as(&self.town.bob.clone(), params);
    }

    fn follow_up(&mut self) -> String {
        self.town.send_as(&self.town.alice.clone(), question(Some(&self.answer)))
    }

    /// Whether a message may wake Bob's agent. It must never do so without the guard.
    fn wakes(&mut self, id: &str) -> bool {
        let news = self.call_as_agent("news.list", json!({}));
        let mail = news["guarded"].as_array().into_iter().flatten().find(|mail| mail["id"] == id);
        assert!(mail.is_none_or(|mail| mail["exemption"].is_null()));
        mail.is_some_and(|mail| mail["mayWake"] == true)
    }

    fn is_readable(&mut self, id: &str) -> bool {
        self.town.bench.ask(&self.town.bob, "item.read", json!({"id": id})).is_ok()
    }

    fn is_request(&mut self, id: &str) -> bool {
        self.town
            .bench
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
        conversation.town.restart(1);
        conversation.town.start_hooks();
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
        let id = conversation.town.send_as(&conversation.town.alice.clone(), params.clone());
        assert!(!conversation.wakes(&id), "{params}");
    }

    // Even a reply that Bob's agent addressed to another agent of Alice's opens nothing for that one.
    let other = conversation.town.bench.session(0, "docs", json!({}));
    conversation.town.try_says(0, "bob", json!({"ask": "open"})).unwrap();
    conversation.town.bench.advance(5_000);
    let params =
        json!({"to": "alice/docs", "replyTo": conversation.request, "parts": [{"text": "8080"}]});
    let answer = conversation.town.send_as(&conversation.town.bob.clone(), params);
    let id = conversation.town.send_as(&other, question(Some(&answer)));
    assert!(!conversation.wakes(&id) && conversation.is_request(&id));
}

#[test]
fn each_ending_stops_later_follow_ups_and_those_that_the_agent_has_not_seen() {
    fn limit_briefly(conversation: &mut Conversation, levels: Value) {
        conversation.town.says("alice", levels);
        conversation.town.says("alice", json!({"chat": "open", "ask": "request"}));
    }
    let endings: [fn(&mut Conversation); 8] = [
        |conversation| {
            _ = conversation
                .town
                .bench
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
            conversation.town.bench.restore(1);
            conversation.town.restart(1);
        },
    ];

    for (number, end) in endings.into_iter().enumerate() {
        let mut conversation = Conversation::new();
        let unseen = conversation.follow_up();
        assert!(conversation.wakes(&unseen));
        end(&mut conversation);
        conversation.town.start_hooks();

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
    conversation.town.bench.advance(3_600_000);
    let id = conversation.follow_up();
    assert!(!conversation.wakes(&id) && conversation.is_request(&id));
}

#[test]
fn an_agent_ends_only_its_own_conversations() {
    let mut conversation = Conversation::new();
    let params = json!({"id": conversation.request});
    let bench = &mut conversation.town.bench;
    let other = bench.session(1, "docs", json!({}));

    assert_eq!(bench.ask(&other, "followUps.end", params.clone()).unwrap()["ended"], json!([]));
    bench.open_client(1, 902, crate::SocketTier::Agent, crate::ClientProcessAncestry::default());
    assert_eq!(bench.call(1, 902, "followUps.end", params).unwrap_err(), "forbidden");
    let id = conversation.follow_up();
    assert!(conversation.wakes(&id));
}

#[test]
fn a_guarded_answer_without_reply_to_passes_the_askers_ban_on_requests() {
    let (mut town, request) = ConsentFixture::in_guarded_turn();
    town.try_says(0, "bob", json!({"ask": "no"})).unwrap();
    town.send_as(
        &town.bob.clone(),
        json!({"to": "alice/api", "parts": [{"text": "8080"}], "guarded": true}),
    );

    assert_eq!(town.bench.texts(&town.alice), ["8080"]);
    assert_eq!(town.stage(&request), "replied");
}

#[test]
fn an_answer_causes_a_notification_unless_a_command_waits_for_it() {
    for is_waiting in [false, true] {
        let mut town = ConsentFixture::new();
        town.says("alice", json!({"ask": "open"}));
        town.bench.configure(0, |config| config.notify.desktop = true);
        town.bench.advance(3_000);
        let terminal = town.bench.session(0, "cli", json!({"agent": "cli"}));
        town.bench.ask(&terminal, "events.subscribe", json!({})).unwrap();
        let id = town.send_as(&terminal, question(None));
        if is_waiting {
            town.bench.ask(&terminal, "item.read", json!({"id": id})).unwrap();
        }

        town.bench.daemons[0].notified.clear();
        town.send_as(
            &town.bob.clone(),
            json!({"to": "alice/cli", "replyTo": id, "parts": [{"text": "8080"}]}),
        );
        assert_eq!(town.bench.daemons[0].notified.is_empty(), is_waiting);
    }
}

#[test]
fn an_unanswered_question_waits_for_a_new_yes_in_the_next_window() {
    for act in [false, true] {
        let (mut town, _) = ConsentFixture::in_guarded_turn();
        let request = town.send_as(&town.alice.clone(), question(None));
        town.bench
            .call(
                1,
                TERMINAL,
                "request.answer",
                json!({"id": request, "answer": "once", "act": act}),
            )
            .unwrap();
        town.bench.ask(&town.bob, "item.read", json!({"id": request})).unwrap();
        town.bench.ask(&town.bob, "session.unregister", json!({})).unwrap();

        let next = town.bench.session(1, "web", json!({"hooks": true}));
        assert_eq!(town.bench.ask(&next, "news.list", json!({})).unwrap()["items"], 0);
        assert_eq!(
            town.bench.call(1, CONN, "agents.attention", json!({})).unwrap()["exchanges"][0]["id"],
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

        conversation.town.bob = conversation.town.bench.session(1, "web", json!({"hooks": true}));
        assert!(!conversation.wakes(&id));
        assert_eq!(conversation.is_request(&id), !is_denied);
    }
}

#[test]
fn a_report_without_reply_to_after_act_opens_no_unguarded_turn() {
    let mut conversation = Conversation::new();
    let town = &mut conversation.town;
    let id = town.send_as(&town.alice.clone(), question(None));
    town.bench
        .call(1, TERMINAL, "request.answer", json!({"id": id, "answer": "once", "act": true}))
        .unwrap();
    town.bench.ask(&town.bob, "item.read", json!({"id": id})).unwrap();
    conversation.answer =
        town.send_as(&town.bob.clone(), json!({"to": "alice/api", "parts": [{"text": "Done"}]}));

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
        conversation.town.bench.ask(&conversation.town.bob, "msg.send", answer.clone()).is_err()
    );

    conversation.answer(&second);
    conversation.town.send_as(&conversation.town.bob.clone(), answer);
    assert_eq!(conversation.town.stage(&first), "replied");
}

#[test]
fn an_allowed_conversation_has_a_wake_for_the_question_and_each_follow_up() {
    let mut conversation = Conversation::new();
    conversation.follow_up();
    let ConsentFixture { bench, bob, .. } = &mut conversation.town;
    for number in 0..=11 {
        let call = bench.begin(1, CONN, "news.wait", json!({"key": bob.key}));
        bench.settle();
        assert_eq!(bench.answer(1, &call).is_some(), number < 11, "{number}");
    }
}

#[test]
fn expect_says_next_prompt_only_for_mail_that_cannot_wake() {
    for (is_follow_up, has_waiter) in [(true, true), (true, false), (false, true)] {
        let Conversation { mut town, answer, .. } = Conversation::new();
        let waiter = has_waiter
            .then(|| town.bench.begin(1, CONN, "news.wait", json!({"key": town.bob.key})));
        town.bench.advance(3_000);

        let params = question(is_follow_up.then_some(&answer));
        let sent = town.bench.ask(&town.alice, "msg.send", params).unwrap();
        town.bench.advance(3_000);
        let is_woken = waiter.is_some_and(|call| town.bench.answer(1, &call).is_some());
        assert_eq!(is_woken, is_follow_up && has_waiter);
        assert_eq!(sent["results"][0]["expect"].as_str(), (!is_woken).then_some("next_prompt"));
    }
}
