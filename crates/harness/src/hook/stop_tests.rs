//! Tests instructions from a parent (steers), required replies and the wait for workers, against a
//! scripted daemon.
//! Spec: §11 "Workers"

use messaging_core::peer_text::AFTER_STEER;

use super::*;
use crate::hook_state::LockedHookState;
use crate::turn::NewsDeliveryProof;

/// The scripted daemon's state.
#[derive(Default)]
struct StopTestDaemonState {
    entries: Vec<Value>,
    unanswered: Vec<Value>,
    body: String,
    peek: bool,
    has_waiter: bool,
    /// The answers to the blocking `worker.awaitNews` calls in reverse order, each with the entry
    /// that arrives with it. The mock reports a running worker as long as any answer is left.
    script: Vec<(Step, Option<Value>)>,
    shown: PathBuf,
}

fn start() -> (HookFixture, Arc<Mutex<StopTestDaemonState>>) {
    let state: Arc<Mutex<StopTestDaemonState>> = Arc::default();
    let shared = Arc::clone(&state);
    let daemon = FakeDaemon::start(move |method, params| {
        let state = &mut *shared.lock().unwrap();
        Step::Result(match method {
            "session.register" => json!({
                "key": params["key"], "name": "mcp", "takenOver": false, "unread": 0, "peek": state.peek
            }),
            "news.list" => json!({
                "entries": state.entries, "items": 0, "mark": 0, "hasWaiter": state.has_waiter
            }),
            "news.endTurn" => json!({"remind": std::mem::take(&mut state.unanswered)}),
            "news.ack" => {
                let ids = params["ids"].as_array().unwrap();
                state.entries.retain(|entry| {
                    !ids.contains(&entry["item"]["id"]) && !ids.contains(&entry["task"]["id"])
                });
                json!({"mark": 1})
            }
            "inbox.get" => {
                json!({"item": item_value(1, ""), "message": {"parts": [{"text": state.body}]}})
            }
            "worker.awaitNews" if state.script.is_empty() => outcome("no_workers"),
            "worker.awaitNews" if params["waitMs"] == 0 => outcome("timeout"),
            "worker.awaitNews" => {
                assert!(
                    LockedHookState::open(&state.shown).is_some(),
                    "the wait holds the seat's lock"
                );
                assert!(crate::hook_state::read_unlocked(&state.shown).turn.is_running());
                let (step, entry) = state.script.pop().unwrap();
                state.entries.extend(entry);
                return step;
            }
            _ => json!({"ok": true}),
        })
    });
    let mut fixture = HookFixture::of(daemon, Arc::default());
    state.lock().unwrap().shown = fixture.shown();
    fixture.prompt();
    (fixture, state)
}

fn outcome(word: &str) -> Value {
    json!({"outcome": word})
}

fn mail(n: usize, members: &Value) -> Value {
    let mut item = item_value(n, "preview");
    item["consent"] = json!("self");
    item.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
    json!({"type": "item", "item": item, "fromTerminal": false})
}

fn steer(n: usize) -> Value {
    mail(n, &json!({"relation": "parent", "steerKey": "k3y9ab"}))
}

fn asking(n: usize, required: bool) -> Value {
    mail(n, &json!({"requireReply": required}))["item"].take()
}

fn hand_back(n: usize, output: &str) -> Value {
    let task = json!({
        "id": id(n), "contextId": "c", "role": "requester", "session": "mcp", "title": "t", "requestId": id(8),
        "peer": item_value(1, "")["from"], "createdAt": 1, "updatedAt": 2, "status": {"state": "TASK_STATE_FAILED"}
    });
    json!({"type": "task", "consent": "self", "task": task, "worker": {
        "name": "api", "parent": "mcp", "depth": 1, "task": id(n), "scope": "tree", "title": "t", "steerKey": "k3y9ab",
        "state": "ended", "startedAt": 1,
        "result": {
            "reason": "exited", "exit": 3, "output": output, "stderr": "oops", "cut": false, "unread": [id(9)], "endedAt": 2
        }
    }})
}

impl HookFixture {
    /// Runs the stop hook for a turn that a hook has already kept going.
    fn stop_again(&mut self) -> Option<String> {
        self.text(HookEventKind::Stop { going_on: true })
    }

    /// The values of one parameter, in all calls of a method.
    fn sent(&self, method: &str, member: &str) -> Vec<Value> {
        let calls = self.daemon.seen().into_iter().filter(|(name, _)| name == method);
        calls.map(|(_, params)| params[member].clone()).collect()
    }
}

#[test]
fn a_steer_is_shown_whole_with_its_key_and_one_that_is_too_long_is_cut() {
    let (mut fixture, state) = start();
    let body = "word ".repeat(2_000) + "end";
    (state.lock().unwrap().body).clone_from(&body);
    state.lock().unwrap().entries = vec![steer(1)];
    let text = fixture.tool().unwrap();
    assert!(
        text.contains(&format!("kind=\"message\" relation=\"parent\" key=\"k3y9ab\">{body}</"))
    );
    assert!(text.ends_with(AFTER_STEER));
    assert_eq!(fixture.acked()["read"], json!([id(1)]));

    state.lock().unwrap().body = ATTACK.repeat(2_000);
    state.lock().unwrap().entries = vec![steer(2)];
    let text = fixture.tool().unwrap();
    assert!(text.len() <= 20_480 && text.contains("Truncated: messaging_read"));
    assert_eq!(fixture.acked()["read"], json!([]));
}

#[test]
fn flags_are_shown_outside_the_fence() {
    let (mut fixture, state) = start();
    state.lock().unwrap().entries = vec![mail(1, &json!({"flags": ["forged-marker"]}))];
    assert!(fixture.tool().unwrap().contains(" [flags: forged-marker]: <messaging-peer-"));
}

#[test]
fn each_reason_holds_a_stop_in_its_order_and_within_its_limit_until_the_person_writes() {
    let (mut fixture, state) = start();
    fixture.options.hold_stop = true;
    fixture.options.wait_workers = Duration::from_secs(600);
    state.lock().unwrap().unanswered = vec![asking(3, false)];
    let words = [AFTER_STEER, "the worker exited", "you have not answered"];
    for expected in [[5, 20, 1], [5, 20, 0]] {
        let mut reasons = Vec::new();
        loop {
            state.lock().unwrap().entries = vec![steer(1), hand_back(2, "done")];
            let Some(text) = fixture.stop_again() else { break };
            assert!(
                !text.contains("preview") && !HookEventKind::Prompt(text.clone()).is_human_prompt()
            );
            reasons.extend((0..3).filter(|at| text.contains(words[*at])));
        }
        assert_eq!(reasons, (0..3).flat_map(|at| vec![at; expected[at]]).collect::<Vec<_>>());
        fixture.prompt();
    }
}

#[test]
fn worker_result_does_not_block_a_stop_without_its_option() {
    let (mut fixture, state) = start();
    state.lock().unwrap().entries = vec![hand_back(2, "done")];
    assert_eq!(fixture.stop(), None);
    assert_eq!(fixture.sent("session.register", "state").last().unwrap(), "idle");
}

#[test]
fn with_a_waiter_a_reminder_wakes_once_and_is_shown_with_that_prompt() {
    let (mut fixture, state) = start();
    fixture.options.waiter = Some(Vec::new());
    state.lock().unwrap().has_waiter = true;
    state.lock().unwrap().unanswered = vec![asking(3, false)];
    assert_eq!((fixture.stop(), fixture.calls("news.dismiss")), (None, 1));
    assert_eq!([(); 2].map(|()| crate::hook_state::take_wake(&fixture.shown())), [true, false]);
    assert!(
        fixture.text(HookEventKind::Prompt(note::NUDGE.into())).unwrap().contains(id(3).as_str())
    );
    assert_eq!(fixture.prompt(), None);
}

#[test]
fn own_mail_is_whole_up_to_8_kib_and_a_request_beyond_but_other_mail_is_a_preview() {
    for (members, bytes, is_whole) in [
        (json!({}), 8_192, true),
        (json!({}), 8_193, false),
        (json!({"requireReply": false}), 12_000, true),
        (json!({"consent": "trusted", "requireReply": false}), 12_000, true),
        (json!({"consent": "trusted", "kind": "task", "taskId": id(7)}), 12_000, true),
        (json!({"consent": "trusted"}), 300, false),
    ] {
        let (mut fixture, state) = start();
        let body = "x".repeat(bytes);
        let mut entry = mail(1, &members);
        entry["item"]["preview"] = json!("x".repeat(280));
        state.lock().unwrap().body.clone_from(&body);
        state.lock().unwrap().entries = vec![entry];
        let text = fixture.tool().unwrap();
        assert_eq!([text.contains(&body), !text.contains("Truncated")], [is_whole; 2], "{members}");
    }
}

#[test]
fn guarded_mail_is_a_pointer_also_without_the_option() {
    let (mut fixture, state) = start();
    let mut entry = mail(1, &json!({"consent": "guarded", "requireReply": false}));
    entry["item"]["preview"] = json!("their words");
    state.lock().unwrap().entries = vec![entry];

    let text = fixture.tool().unwrap();
    assert!(text.contains("(guarded)") && !text.contains("their words"), "{text}");
}

#[test]
fn a_new_summary_has_the_fence_explained_again() {
    let read = |summary: &str| {
        let input = json!({"session_id": "c", "hook_event_name": "BeforeModel", "llm_request": {"messages": [{"content": summary}]}});
        Harness::Gemini.parse_event(input.to_string().as_bytes()).unwrap()
    };
    let mut shown = crate::hook_state::HookState::default();
    let first = "<state_snapshot>a</state_snapshot>";
    for (summary, is_kept) in [
        ("hello", true),
        (first, false),
        (first, true),
        ("<state_snapshot>b</state_snapshot>", false),
    ] {
        shown.explained = true;
        shown.record_event(&read(summary), NewsDeliveryProof::None);
        assert_eq!(shown.explained, is_kept, "{summary}");
    }
}

#[test]
fn results_beyond_the_limit_stay_news() {
    let (mut fixture, state) = start();
    fixture.options.wait_workers = Duration::from_secs(600);
    let output = "x".repeat(16_384);
    let entries =
        vec![hand_back(1, &output), hand_back(2, &output), hand_back(3, &ATTACK.repeat(900))];
    state.lock().unwrap().entries = entries;
    for n in 1..=3 {
        let text = fixture.stop_again().unwrap();
        assert!(text.len() <= 20_480 && text.contains(&output) == (n < 3));
        assert!(text.contains("exited with status 3") && text.contains(id(9).as_str()));
        assert_eq!(fixture.acked()["ids"], json!([id(n)]));
    }
    assert_eq!(fixture.stop_again(), None);
}

#[test]
fn a_wait_outlasts_the_daemon_and_keeps_the_agent_busy() {
    let (mut fixture, state) = start();
    fixture.options.wait_workers = Duration::from_secs(600);
    state.lock().unwrap().script = vec![
        (Step::Result(outcome("news")), Some(hand_back(1, "done"))),
        (Step::HangUp, None),
        // Another client consumed this news first.
        (Step::Result(outcome("news")), None),
        (Step::Result(outcome("timeout")), None),
    ];
    assert!(fixture.stop().unwrap().contains(">done</"));
    assert!(fixture.sent("session.register", "state").iter().all(|state| state == "busy"));
}

#[test]
fn a_wait_ends_silently_at_a_prompt_and_when_no_worker_is_left() {
    for (word, activity) in [("prompt", "busy"), ("no_workers", "idle")] {
        let (mut fixture, state) = start();
        fixture.options.wait_workers = Duration::from_secs(600);
        state.lock().unwrap().script = vec![(Step::Result(outcome(word)), None)];
        assert_eq!(fixture.stop(), None);
        assert_eq!(fixture.sent("session.register", "state").last().unwrap(), activity);
        assert!(!crate::hook_state::read_unlocked(&fixture.shown()).turn.is_running());
    }
}

#[test]
fn asking_about_a_stop_changes_nothing() {
    let (mut fixture, state) = start();
    assert_eq!(fixture.text(HookEventKind::BeforeStop), None);
    state.lock().unwrap().entries = vec![steer(1)];
    let before = crate::hook_state::read_unlocked(&fixture.shown());
    let acks = fixture.calls("news.ack");
    assert_eq!(fixture.text(HookEventKind::BeforeStop).unwrap(), "");
    assert_eq!(
        (crate::hook_state::read_unlocked(&fixture.shown()), fixture.calls("news.ack")),
        (before, acks)
    );
}

#[test]
fn prompts_are_posted_only_while_peek_is_on() {
    let (mut fixture, state) = start();
    state.lock().unwrap().peek = true;
    fixture.prompt();
    fixture.text(HookEventKind::Prompt(note::NUDGE.into()));
    assert_eq!(fixture.sent("session.turn", "text"), ["go on"]);
}
