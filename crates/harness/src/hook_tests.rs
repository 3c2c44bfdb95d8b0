//! A hook against a scripted daemon, event by event.
//! Spec: §11 "After-tool delivery"

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use messaging_client::testing::{FakeDaemon, Step};
use messaging_core::ids::{ClientKind, SessionName};
use messaging_core::testing::SeededRandom;
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::SessionTier;
use serde_json::json;

use super::session_lookup::choose_session_file;
use super::*;
use crate::note;
use crate::session_file::SessionFileRecord;
use crate::testing::{ATTACK, harmless, id, item_value};

#[path = "hook/stop_tests.rs"]
mod stop_tests;

/// A scripted daemon with news, and the options for one session's hooks.
struct HookFixture {
    daemon: FakeDaemon,
    news: Arc<Mutex<BTreeSet<usize>>>,
    options: HookOptions,
}

/// Builds item `n`. Items from 50 on belong to a task, and item 50 is its request.
fn listed(n: usize) -> Value {
    let mut item = item_value(n, ATTACK);
    if n >= 50 {
        item["taskId"] = json!(id(500));
    }
    if n == 50 {
        item["kind"] = json!("task");
    }
    json!({"type": "item", "item": item, "fromTerminal": false})
}

fn task(state: &str) -> Value {
    json!({"task": {
        "id": id(500), "contextId": "c", "role": "executor", "session": "mcp", "peer": item_value(1, "")["from"],
        "title": "t", "status": {"state": state}, "request": {"parts": [{"text": "t"}]}, "requestId": id(50),
        "history": [], "artifacts": [], "createdAt": 1, "updatedAt": 2
    }})
}

impl HookFixture {
    fn new() -> Self {
        Self::with("TASK_STATE_INPUT_REQUIRED")
    }

    fn with(state: &'static str) -> Self {
        let news: Arc<Mutex<BTreeSet<usize>>> = Arc::default();
        let rows = Arc::clone(&news);
        let daemon = FakeDaemon::start(move |method, params| {
            let mut rows = rows.lock().unwrap();
            Step::Result(match method {
                "session.register" => json!({
                    "key": params["key"], "name": "mcp", "address": "alice/mcp@laptop", "takenOver": false,
                    "unread": rows.len()
                }),
                "news.list" => {
                    let entries: Vec<Value> = rows.iter().copied().map(listed).collect();
                    json!({"entries": entries, "items": rows.len(), "mark": 0, "hasWaiter": false})
                }
                "news.ack" => {
                    rows.retain(|n| !params["ids"].as_array().unwrap().contains(&json!(id(*n))));
                    json!({"mark": 1})
                }
                "task.get" => task(state),
                _ => json!({"ok": true}),
            })
        });
        Self::of(daemon, news)
    }

    fn of(daemon: FakeDaemon, news: Arc<Mutex<BTreeSet<usize>>>) -> Self {
        let run = daemon.home().join("run");
        std::fs::hard_link(run.join("admin.sock"), run.join("agent.sock")).unwrap();
        Self { daemon, news, options: HookOptions::default() }
    }

    fn arrives(&self, n: usize) {
        self.news.lock().unwrap().insert(n);
    }

    /// The parameters of the last `news.ack`.
    fn acked(&self) -> Value {
        self.daemon.seen().into_iter().rfind(|(name, _)| name == "news.ack").unwrap().1
    }

    fn shown(&self) -> PathBuf {
        self.daemon.home().join("x.shown")
    }

    fn session_file(&self) -> Vec<LoadedSessionFile> {
        let record = SessionFileRecord {
            key: SessionKey::parse("kkkkkkkkkkkkkkkkkkkkkkkk").unwrap(),
            server: crate::session_file::worker::this_process(),
            agent: ClientKind::parse("mcp").unwrap(),
            name: SessionName::parse("mcp").unwrap(),
            tier: SessionTier::Pull,
            ticket_file: None,
            cwd: None,
            channels: Vec::new(),
            beside: None,
            is_worker: false,
            has_scp_rules: false,
            is_script: false,
        };
        vec![LoadedSessionFile { record, shown: self.shown() }]
    }

    /// Runs the hook for one event of the conversation `c`, and returns its output. With `takes`
    /// false, printing fails as if the harness had exited.
    fn at(&mut self, kind: HookEventKind, takes: bool) -> Option<Value> {
        let place = Place::home(self.daemon.home());
        let event = HookEvent::new("c", "x", kind);
        let mut printed = None;
        let hook = HookHandler {
            harness: Harness::ClaudeCode,
            place: &place,
            options: &self.options,
            event,
        };
        hook.handle_event(
            || self.session_file().pop(),
            &mut |document| {
                printed = Some(document.clone());
                takes
            },
            &mut SeededRandom::new(1),
        );
        printed
    }

    fn text(&mut self, kind: HookEventKind) -> Option<String> {
        let document = self.at(kind, true)?;
        let text = document["hookSpecificOutput"]["additionalContext"].as_str();
        let text = text.or_else(|| document["reason"].as_str()).unwrap().to_owned();
        harmless(&text);
        Some(text)
    }

    fn prompt(&mut self) -> Option<String> {
        self.text(HookEventKind::Prompt("go on".into()))
    }

    fn tool(&mut self) -> Option<String> {
        self.text(HookEventKind::Tool { ours: false })
    }

    fn stop(&mut self) -> Option<String> {
        self.text(HookEventKind::Stop { going_on: false })
    }

    fn calls(&self, method: &str) -> usize {
        self.daemon.seen().iter().filter(|(name, _)| name == method).count()
    }
}

#[test]
fn conversation_is_introduced_once_with_the_unread_count() {
    let mut fixture = HookFixture::new();
    fixture.arrives(1);
    let text = fixture.text(HookEventKind::Start { afresh: true }).unwrap();
    assert!(text.contains("You are alice/mcp.") && text.contains("1 unread message: call"));
    // The introduction only counted the message, so the next prompt shows it.
    let text = fixture.prompt().unwrap();
    assert!(text.starts_with("Messaging: Other people") && text.contains(id(1).as_str()), "{text}");
    let mut late = HookFixture::new();
    let text = late.prompt().unwrap();
    assert!(text.starts_with("Messaging is on"), "a server that was not up yet: {text}");
    assert_eq!(late.prompt(), None);
}

#[test]
fn mail_that_was_shown_whole_is_offered_as_read_and_a_request_is_not() {
    let mut fixture = HookFixture::new();
    fixture.arrives(1);
    fixture.arrives(50);
    fixture.tool().unwrap();
    assert_eq!(
        (&fixture.acked()["ids"], &fixture.acked()["read"]),
        (&json!([id(1), id(50)]), &json!([id(1)]))
    );
    assert_eq!(fixture.calls("news.settle"), 0);
    assert_eq!(fixture.stop(), None);
    assert_eq!(fixture.calls("news.settle"), 1);
}

#[test]
fn mail_that_could_not_be_printed_is_not_marked_offered() {
    let mut fixture = HookFixture::new();
    fixture.arrives(1);
    fixture.at(HookEventKind::Tool { ours: false }, false).unwrap();
    assert_eq!(fixture.calls("news.ack"), 0);
    assert!(fixture.tool().unwrap().contains(id(1).as_str()));
}

#[test]
fn only_a_persons_prompt_resets_the_session_and_host_prompts_do_not() {
    let mut fixture = HookFixture::new();
    fixture.prompt();
    assert_eq!(fixture.calls("session.update"), 1);
    fixture.text(HookEventKind::Prompt("<channel source=\"x\">…</channel>".into()));
    fixture.text(HookEventKind::Prompt(note::NUDGE.into()));
    fixture.text(HookEventKind::Prompt(format!("User steering update: {}", note::NUDGE)));
    fixture.tool();
    fixture.stop();
    fixture.text(HookEventKind::Start { afresh: false });
    assert_eq!(fixture.calls("session.update"), 1);
}

#[test]
fn mail_pushed_as_a_prompt_is_marked_offered_and_not_shown_again() {
    let mut fixture = HookFixture::new();
    fixture.text(HookEventKind::Start { afresh: true });
    fixture.arrives(1);
    fixture.arrives(2);
    let pushed = format!("<channel source=\"messaging\">… id {} …</channel>", id(1));
    let text = fixture.text(HookEventKind::Prompt(pushed)).unwrap();
    assert!(text.contains(id(2).as_str()) && !text.contains(id(1).as_str()));
    assert_eq!(fixture.acked()["ids"], json!([id(2), id(1)]));
}

#[test]
fn hook_shows_no_mail_after_a_messaging_tool_call() {
    let mut fixture = HookFixture::new();
    fixture.text(HookEventKind::Start { afresh: true });
    fixture.arrives(1);
    assert_eq!(fixture.text(HookEventKind::Tool { ours: true }), None);
    assert!(fixture.tool().is_some());
}

#[test]
fn a_stop_is_held_for_an_awaited_answer_three_times_until_the_person_writes() {
    let mut fixture = HookFixture::new();
    fixture.options.hold_stop = true;
    fixture.text(HookEventKind::Start { afresh: true });
    fixture.arrives(1);
    assert_eq!(fixture.stop(), None, "ordinary mail holds nothing");
    fixture.arrives(50);
    assert_eq!(fixture.stop(), None, "a task's request is no answer");
    for n in 51..54 {
        fixture.arrives(n);
        let document = fixture.at(HookEventKind::Stop { going_on: false }, true).unwrap();
        assert_eq!(document.get("decision"), None, "the window would report a problem");
        assert!(
            document["hookSpecificOutput"]["additionalContext"]
                .as_str()
                .unwrap()
                .contains(id(n).as_str())
        );
        assert_eq!(fixture.text(HookEventKind::Stop { going_on: true }), None);
    }
    fixture.arrives(54);
    assert_eq!(fixture.stop(), None, "three times");
    fixture.arrives(55);
    assert_eq!(fixture.text(HookEventKind::Stop { going_on: true }), None, "it goes on already");
    fixture.prompt();
    fixture.arrives(56);
    assert!(fixture.stop().is_some());
}

#[test]
fn a_stop_is_not_held_for_a_task_that_waits_for_nothing_nor_without_being_asked_to() {
    let mut fixture = HookFixture::with("TASK_STATE_WORKING");
    fixture.options.hold_stop = true;
    fixture.text(HookEventKind::Start { afresh: true });
    fixture.arrives(51);
    assert_eq!(fixture.stop(), None);
    let mut fixture = HookFixture::new();
    fixture.text(HookEventKind::Start { afresh: true });
    fixture.arrives(51);
    assert_eq!(fixture.stop(), None);
}

#[test]
fn stop_is_blocked_for_mail_from_configured_senders() {
    for (who, holds) in [
        ("bob", true),
        ("bob/api", true),
        ("bob/api@desk", true),
        ("bob/other", false),
        ("bob/api@x", false),
    ] {
        let mut fixture = HookFixture::new();
        fixture.options.hold_stop = true;
        fixture.options.hold_from = vec![SenderPattern::parse(who).unwrap()];
        fixture.text(HookEventKind::Start { afresh: true });
        fixture.arrives(1);
        assert_eq!(fixture.stop().is_some(), holds, "{who}");
    }
    assert_eq!(SenderPattern::parse("*"), None);
}

#[test]
fn without_a_daemon_one_notice_is_said_when_a_conversation_begins() {
    let home = messaging_client::testing::private_home();
    let place = Place::home(home.path());
    let say = |kind| {
        let event = HookEvent::new("c", "SessionStart", kind);
        let options = HookOptions::default();
        let mut printed = None;
        let hook = HookHandler { harness: Harness::Codex, place: &place, options: &options, event };
        let mut print = |document: &Value| {
            printed = Some(document.clone());
            true
        };
        hook.handle_event(|| None, &mut print, &mut SeededRandom::new(1));
        printed
    };
    assert!(say(HookEventKind::Start { afresh: true }).is_some());
    assert!(say(HookEventKind::Start { afresh: false }).is_none());
    assert!(say(HookEventKind::Prompt("x".into())).is_none());
    std::fs::remove_dir(home.path().join("run")).unwrap();
    assert!(say(HookEventKind::Start { afresh: true }).is_none(), "nobody uses it here");
}

#[test]
fn interruption_that_the_daemon_misses_is_reported_before_the_next_turn_ends() {
    for missed in ["session.register", "session.update", "news.settle"] {
        let failing = Arc::new(Mutex::new(None));
        let method_to_fail = Arc::clone(&failing);
        let daemon = FakeDaemon::start(move |method, params| match method {
            _ if method_to_fail.lock().unwrap().take_if(|name| *name == method).is_some() => {
                Step::HangUp
            }
            "session.register" => Step::Result(
                json!({"key": params["key"], "name": "mcp", "takenOver": false, "unread": 0}),
            ),
            "news.list" => {
                Step::Result(json!({"entries": [], "items": 0, "mark": 0, "hasWaiter": false}))
            }
            _ => Step::Result(json!({"ok": true})),
        });
        let mut fixture = HookFixture::of(daemon, Arc::default());
        fixture.prompt();
        *failing.lock().unwrap() = Some(missed);
        fixture.prompt();
        let earlier = fixture.daemon.seen().len();
        fixture.stop();

        let calls = fixture.daemon.seen().split_off(earlier);
        let position = |method: &str| calls.iter().position(|(name, _)| name == method).unwrap();
        assert_eq!(calls[position("news.settle")].1["interrupted"], true, "{missed}");
        assert!(position("news.settle") < position("news.endTurn"), "{missed}");
    }
}

#[test]
fn hook_does_not_wait_for_an_unresponsive_daemon() {
    for step in [Step::Silence, Step::HangUp, Step::Raw(b"{}\n".to_vec())] {
        let daemon = FakeDaemon::start(move |_, _| step.clone());
        let run = daemon.home().join("run");
        std::fs::hard_link(run.join("admin.sock"), run.join("agent.sock")).unwrap();
        let place = Place::home(daemon.home());
        let (end, ended) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            let options = HookOptions::default();
            let event = HookEvent::new("c", "PostToolUse", HookEventKind::Tool { ours: false });
            let hook =
                HookHandler { harness: Harness::Codex, place: &place, options: &options, event };
            let fixture = HookFixture::new();
            hook.handle_event(
                || fixture.session_file().pop(),
                &mut |_| panic!("nothing is said"),
                &mut SeededRandom::new(1),
            );
            end.send(()).unwrap();
        });
        ended.recv_timeout(Duration::from_secs(30)).unwrap();
    }
}

#[test]
fn an_event_goes_to_its_own_conversation_or_to_none() {
    let folder = tempfile::tempdir().unwrap();
    let fixture = HookFixture::new();
    let found = |conversations: &[Option<&str>]| {
        let mut all = Vec::new();
        for (n, conversation) in conversations.iter().enumerate() {
            let shown = folder.path().join(format!("{n}.shown"));
            let text = json!({"conversation": conversation}).to_string();
            std::fs::write(&shown, text).unwrap();
            std::fs::set_permissions(&shown, std::os::unix::fs::PermissionsExt::from_mode(0o600))
                .unwrap();
            all.push(LoadedSessionFile { shown, ..fixture.session_file().remove(0) });
        }
        all
    };

    let pick = |conversations: &[Option<&str>], kind: HookEventKind| {
        let event = HookEvent::new("c", "x", kind);
        let picked = choose_session_file(Harness::ClaudeCode, found(conversations), &event)?;
        picked.shown.file_stem()?.to_str()?.parse::<usize>().ok()
    };
    let tool = || HookEventKind::Tool { ours: false };
    let start = |afresh| HookEventKind::Start { afresh };

    assert_eq!(pick(&[], tool()), None);
    assert_eq!(pick(&[None], tool()), Some(0));
    assert_eq!(pick(&[Some("d"), Some("c")], tool()), Some(1));
    assert_eq!(pick(&[Some("d")], tool()), None);
    assert_eq!(pick(&[Some("d")], start(true)), None, "a second agent without a server of its own");
    assert_eq!(
        pick(&[Some("d")], start(false)),
        Some(0),
        "the process went on to another conversation"
    );

    assert_eq!(pick(&[None, None], start(true)), None);
    assert_eq!(pick(&[Some("d"), None], start(true)), Some(1));
    assert_eq!(pick(&[Some("d"), None], tool()), None);
}

#[test]
fn a_short_event_is_read_from_a_pipe_that_stays_open_and_a_long_one_whole() {
    use std::io::BufReader;
    use std::os::unix::net::UnixStream;

    for event in ["{}", "{\"a\": \"}\"}\n", " {\"a\": {}}\r\n"] {
        let (mut harness, hook) = UnixStream::pair().unwrap();
        // A read that would wait fails instead.
        hook.set_nonblocking(true).unwrap();
        harness.write_all(event.as_bytes()).unwrap();
        assert_eq!(read_document(BufReader::new(hook)).unwrap(), event.as_bytes());
    }
    let long = br#"{"a": {"b": "}"}, "c": {}}"#;
    for piece in 1..=long.len() {
        assert_eq!(read_document(BufReader::with_capacity(piece, &long[..])).unwrap(), long);
    }
}

#[test]
fn only_codex_is_asked_for_its_window_in_the_transcript() {
    let fixture = HookFixture::new();
    let place = Place::home(fixture.daemon.home());
    let transcript = fixture.daemon.home().join("transcript");
    std::fs::write(&transcript, r#"{"type": "session_meta", "payload": {"source": "exec"}}"#)
        .unwrap();

    for &harness in Harness::EVERY {
        let mut event = HookEvent::new("c", "x", HookEventKind::Interrupt);
        event.transcript = Some(transcript.clone());
        let hook = HookHandler { harness, place: &place, options: &fixture.options, event };
        assert_eq!(hook.has_no_window(&fixture.session_file()[0]), harness == Harness::Codex);
    }
}
