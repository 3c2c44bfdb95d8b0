//! Tests the commands for getting an answer: `task wait`, `reply`, and addressing your own agents
//! by name.

use messaging_testkit::programs::PtyProcess;
use serde_json::json;

use crate::harness::{E2eFixture, command, failure, wait};
use crate::ui::play;

#[test]
fn task_wait_returns_at_a_question_waits_after_its_answer_and_tells_how_the_task_ended() {
    let (_fixture, alice) = E2eFixture::alice_alone();
    let mut web = alice.agent("web");
    assert_eq!(alice.fails(&["task", "wait"]), failure(6, "not_found"));

    for (end, status) in [("TASK_STATE_COMPLETED", 0), ("TASK_STATE_FAILED", 1)] {
        let task = alice.json(&["task", "send", "web", "Run the tests."])["taskId"].take();
        web.call("task.update", json!({"taskId": task, "state": "TASK_STATE_INPUT_REQUIRED", "message": [{"text": "Which?"}]}));
        let asked = alice.run(&["task", "wait"]);
        assert!(
            asked.status == 8
                && asked.stdout.contains("Which?")
                && asked.stderr.contains("task reply"),
            "{}",
            asked.stderr
        );

        alice.ok(&["task", "reply", "last", "All."]);
        let answered = alice.run(&["task", "wait", "--timeout", "1s"]);
        assert!(
            answered.status == 8 && answered.stderr.contains("keep waiting"),
            "{}",
            answered.stderr
        );

        std::thread::scope(|scope| {
            let home = alice.home();
            let waiting = scope.spawn(move || {
                crate::harness::run(crate::harness::command(home, &["task", "wait"]), b"")
            });
            web.call("task.update", json!({"taskId": task, "state": end}));
            assert_eq!(waiting.join().unwrap().status, status);
        });
    }
}

#[test]
fn reply_answers_the_newest_message_that_was_read() {
    let (_fixture, alice) = E2eFixture::alice_alone();
    let mut web = alice.agent("web");
    let mut api = alice.agent("api");
    let read = web.send("alice/cli", "Which port?");
    assert_eq!(alice.fails(&["reply", "8080"]), failure(6, "not_found"));
    alice.ok(&["read", "last"]);
    api.send("alice/cli", "arrived meanwhile");
    alice.ok(&["reply", "8080"]);
    assert_eq!(web.call("inbox.list", json!({}))["items"][0]["replyTo"], read);
    assert!(api.texts().is_empty());
}

#[test]
fn reply_asks_in_a_terminal_if_a_chat_was_shown_after_its_message() {
    let (_fixture, alice, _bob) = E2eFixture::alice_and_bob();
    let terminal = |args: &[&str]| PtyProcess::start(command(alice.home(), args), 200, 50).unwrap();
    let reply = |text, steps: &[(&str, &str)]| play(&mut terminal(&["reply", text]), steps);
    let mut web = alice.agent("web");
    web.send("alice/cli", "Which port?");
    alice.ok(&["channel", "create", "ops", "bob"]);
    let line = alice.json(&["send", "bob", "Lunch?"])["id"].take();

    for (view, chat, typed) in [
        (["chat", "bob"], "bob", "send bob"),
        (["dm", "bob"], "bob", "send bob"),
        (["log", "#ops"], "#ops", "send '#ops'"),
        (["read", line.as_str().unwrap()], "bob", "send bob"),
    ] {
        alice.ok(&["read", "last"]);
        assert!(terminal(&view).ended().unwrap().success());
        let both = format!("replies to web, not to the chat with {chat}");
        reply("declined", &[("", &both), ("", "[y/N]"), ("\r", typed)]);
    }

    let mut followed = terminal(&["chat", "bob", "--follow"]);
    play(&mut followed, &[("", "Lunch?")]);
    alice.ok(&["read", "last"]);
    followed.signal(rustix::process::Signal::INT).unwrap();
    followed.ended().unwrap();
    reply("confirmed", &[("", "[y/N]"), ("y\r", "to web (")]);

    alice.ok(&["reply", "script"]);
    assert!(terminal(&["reply", "--yes", "yes"]).ended().unwrap().success());
    alice.ok(&["read", "last"]);
    alice.json(&["chat", "bob"]);
    assert!(terminal(&["reply", "read again"]).ended().unwrap().success());
    assert_eq!(web.texts(), ["confirmed", "script", "yes", "read again"]);
}

#[test]
fn an_own_agent_is_named_with_or_without_me_and_empty_input_is_refused() {
    let (_fixture, alice) = E2eFixture::alice_alone();
    let mut web = alice.agent("web");
    for name in ["web", "me/web"] {
        assert_eq!(alice.run(&["ask", name, "Which port?", "--timeout", "1"]).status, 8);
        for args in [
            &["agents", "read", name][..],
            &["agents", "read", "cli", name],
            &["agents", "peek", name],
            &["task", "list", "--with", name],
        ] {
            alice.ok(args);
        }
    }
    assert_eq!(alice.fed(b"", &["send", "me/web"]).status, 2);
    assert_eq!(web.texts().len(), 2);
}

#[test]
fn an_ended_agent_is_listed_only_while_something_waits_for_it() {
    let (_fixture, alice) = E2eFixture::alice_alone();
    for name in ["quiet", "busy"] {
        let mut agent = alice.agent(name);
        if name == "busy" {
            let id = alice.json(&["task", "send", name, "Run the tests."])["envelopeId"].take();
            agent.call("item.read", json!({"id": id}));
        }
    }
    wait("their end", || {
        (alice.ok(&["agents", "--all"]).matches("kept").count() == 2).then_some(())
    });
    for list in [&["agents"][..], &["contact", "list"]] {
        let text = alice.ok(list);
        assert!(text.contains("busy") && !text.contains("quiet"), "{text}");
        assert!(alice.ok(&[list, &["--all"]].concat()).contains("quiet"));
        assert!(alice.json(list).to_string().contains("quiet"));
    }
}
