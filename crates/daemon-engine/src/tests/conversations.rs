//! Tests that a request counts as shown only to the conversation that saw it, and that no other turn answers it (R72).
//! Spec: §11 "After-tool delivery"

use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};
use crate::turn::input::{ClientProcessAncestry, SocketTier};

#[derive(Clone, Copy, Debug, PartialEq)]
enum MailKind {
    TypedMessage,
    TypedQuestion,
    AgentsQuestion,
    TrustedQuestion,
    Task,
}

/// How a window gets another conversation.
#[derive(Clone, Copy, Debug)]
enum ConversationChange {
    Restart,
    RestartNextDay,
    Clear,
    /// The harness names the next conversation only later.
    UnnamedClear,
    /// A server outlives its window, and the next window opens this conversation.
    Reopen(&'static str),
}

const REQUESTS: [MailKind; 4] =
    [MailKind::TypedQuestion, MailKind::AgentsQuestion, MailKind::TrustedQuestion, MailKind::Task];
const CHANGES: [ConversationChange; 6] = [
    ConversationChange::Restart,
    ConversationChange::RestartNextDay,
    ConversationChange::Clear,
    ConversationChange::UnnamedClear,
    ConversationChange::Reopen("first"),
    ConversationChange::Reopen("second"),
];

/// Bob's window `web`, which has been shown a message.
struct ShownMailFixture {
    engines: DaemonEngineFixture,
    web: TestSessionHandle,
    sender: TestSessionHandle,
    sent: Value,
}

fn window(conversation: &str) -> Value {
    json!({"agent": "codex", "folder": "/web", "hooks": true, "conversation": conversation})
}

impl ShownMailFixture {
    fn new(kind: MailKind) -> Self {
        let mut engines = DaemonEngineFixture::two_with_admin_clients();
        let grant = json!({"subject": {"person": "alice"}, "ask": "open", "trust": true});
        engines.call(1, CONN, "grant.set", grant).unwrap();
        engines.call(1, CONN, "folders.add", json!({"path": "/web"})).unwrap();
        let web = engines.session(1, "web", window("first"));
        let sender = match kind {
            MailKind::TypedMessage | MailKind::TypedQuestion => open_terminal(&mut engines),
            MailKind::TrustedQuestion => engines.session(0, "api", json!({})),
            MailKind::AgentsQuestion | MailKind::Task => engines.session(1, "api", json!({})),
        };
        engines.advance(3_000);

        let mut params = match kind {
            MailKind::TypedMessage => json!({}),
            MailKind::Task => json!({"kind": "task"}),
            _ => json!({"metadata": {"urn:messaging:ext:reply:v1": {"required": false}}}),
        };
        params["to"] = json!("bob/web");
        params["parts"] = json!([{"text": "Which port?"}]);
        let sent = engines.ask(&sender, "msg.send", params).unwrap()["results"][0].take();
        let mut fixture = Self { engines, web, sender, sent };
        assert_eq!(fixture.show(), ["Which port?"]);
        fixture
    }

    fn web(&mut self, method: &str, params: Value) -> Value {
        self.engines.ask(&self.web, method, params).unwrap()
    }

    /// Shows the model its news, and returns their texts.
    fn show(&mut self) -> Vec<String> {
        let page = self.web("news.list", json!({}));
        let items = page["entries"].as_array().unwrap().iter().map(|entry| &entry["item"]);
        let ids: Vec<_> = items.clone().map(|item| &item["id"]).collect();
        if !ids.is_empty() {
            self.web("news.ack", json!({"ids": ids, "read": ids}));
            self.web("news.settle", json!({"sent": true}));
        }
        items.map(|item| item["preview"].as_str().unwrap().to_owned()).collect()
    }

    fn change_conversation(&mut self, change: ConversationChange) {
        match change {
            ConversationChange::Restart | ConversationChange::RestartNextDay => {
                self.engines.leave(&self.web);
                if matches!(change, ConversationChange::RestartNextDay) {
                    self.engines.doze(25 * 3_600_000);
                }
                self.web = self.engines.session(1, "web", window("second"));
            }
            ConversationChange::Clear => _ = self.web("session.register", window("second")),
            ConversationChange::UnnamedClear => _ = self.web("session.cleared", json!({})),
            ConversationChange::Reopen(id) => {
                self.web("session.register", json!({"agent": "codex", "hooks": false}));
                self.web(
                    "session.register",
                    json!({"agent": "codex", "model": "window", "opens": id}),
                );
            }
        }
    }

    /// Ends a turn, and returns whether the model is reminded.
    fn stop(&mut self, text: &str) -> bool {
        self.web("news.endTurn", json!({"text": text}))["remind"] != json!([])
    }

    /// Returns all that the sender has got back.
    fn answer(&mut self) -> String {
        if self.sent["taskId"].is_null() {
            return self.engines.texts(&self.sender).concat();
        }
        let params = json!({"taskId": self.sent["taskId"]});
        self.engines.ask(&self.sender, "task.get", params).unwrap()["task"]["status"].to_string()
    }
}

fn open_terminal(engines: &mut DaemonEngineFixture) -> TestSessionHandle {
    let terminal = TestSessionHandle { daemon: 1, conn: 900, key: "k".repeat(32) };
    let lineage = ClientProcessAncestry { is_typed: true, ..ClientProcessAncestry::default() };
    engines.open_client(1, terminal.conn, SocketTier::Admin, lineage);
    engines.ask(&terminal, "session.register", json!({"agent": "cli"})).unwrap();
    terminal
}

#[test]
fn open_request_is_shown_again_once_to_a_new_conversation() {
    for (kind, change) in REQUESTS.into_iter().flat_map(|kind| CHANGES.map(|change| (kind, change)))
    {
        let mut fixture = ShownMailFixture::new(kind);

        fixture.change_conversation(change);

        assert!(!fixture.stop("unrelated"), "{kind:?} {change:?}");
        assert_eq!(fixture.show(), ["Which port?"], "{kind:?} {change:?}");
        assert!(fixture.show().is_empty());
        while fixture.stop("8080") {}
        let answer = fixture.answer();
        assert!(answer.contains("[automatic]") && !answer.contains("unrelated"), "{answer}");
        assert_eq!(answer.contains("8080"), kind != MailKind::TrustedQuestion, "{answer}");
    }
}

#[test]
fn task_is_shown_again_with_its_follow_ups() {
    for change in CHANGES {
        let mut fixture = ShownMailFixture::new(MailKind::Task);
        let task = &fixture.sent["taskId"];
        let follow_up =
            json!({"to": "bob/web", "taskId": task, "parts": [{"text": "Of the shop."}]});
        fixture.engines.ask(&fixture.sender, "msg.send", follow_up).unwrap();
        fixture.show();

        fixture.change_conversation(change);

        assert_eq!(fixture.show(), ["Which port?", "Of the shop."], "{change:?}");
    }
}

#[test]
fn answered_request_is_not_shown_again() {
    for (kind, change) in REQUESTS.into_iter().flat_map(|kind| CHANGES.map(|change| (kind, change)))
    {
        let mut fixture = ShownMailFixture::new(kind);
        while fixture.stop("8080") {}

        fixture.change_conversation(change);

        let page = fixture.web("news.list", json!({}));
        assert_eq!(page["items"], 0, "{kind:?} {change:?}");
    }
}

#[test]
fn typed_message_is_not_repeated_to_a_new_conversation_and_gets_none_of_its_words() {
    let mut fixture = ShownMailFixture::new(MailKind::TypedMessage);

    fixture.change_conversation(ConversationChange::Clear);

    assert!(fixture.show().is_empty() && !fixture.stop("unrelated"));
    assert_eq!(fixture.answer(), "[automatic] The agent ended its turn without sending a reply.");
}

#[test]
fn turn_after_an_interruption_answers_only_with_the_words_after_the_reminder() {
    for kind in [MailKind::TypedQuestion, MailKind::AgentsQuestion, MailKind::Task] {
        // A harness may repeat the turn's earlier text.
        for last_text in ["8080", "unrelated\n8080"] {
            let mut fixture = ShownMailFixture::new(kind);

            fixture.web("news.settle", json!({"sent": true, "interrupted": true}));

            assert_eq!([fixture.stop("unrelated"), fixture.stop(last_text)], [true, false]);
            let answer = fixture.answer();
            assert!(answer.contains("8080") && !answer.contains("unrelated"), "{kind:?}: {answer}");
        }
    }
}

#[test]
fn interrupted_reminder_leaves_the_asker_only_the_earlier_words() {
    let mut fixture = ShownMailFixture::new(MailKind::AgentsQuestion);
    assert!(fixture.stop("8080"));

    fixture.web("news.settle", json!({"sent": true, "interrupted": true}));

    assert!(!fixture.stop("unrelated"));
    let answer = fixture.answer();
    assert!(answer.contains("8080") && !answer.contains("unrelated"), "{answer}");
}
