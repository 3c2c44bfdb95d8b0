//! Tests `messaging ask` and each event that can end its wait.
//! Spec: §8.4

use std::thread;

use messaging_testkit::programs::{CommandOutput, PtyProcess};
use serde_json::{Value, json};

use crate::harness::{E2eFixture, OutputExt as _, command, wait};

#[track_caller]
fn document(ran: &CommandOutput) -> Value {
    serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{ran:?}"))
}

#[test]
fn a_question_is_answered_and_one_that_waits_goes_on_without_being_asked_twice() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let mut worker = bob.agent_known_to(&alice, "bob/worker@desk");
    let ask = ["ask", "bob/worker", "Which port?", "--key", "port"];
    let short = alice.run(&[&ask[..], &["--wait", "0s", "--json"]].concat());
    assert_eq!((short.status, &document(&short)["outcome"]), (8, &json!("pending")), "{short:?}");
    let told = alice.run(&[&ask[..], &["--wait", "0s"]].concat());
    assert!(told.stderr.starts_with("Next: ") && told.stderr.contains("--key port"), "{told:?}");

    let answered = thread::scope(|scope| {
        let asking = scope.spawn(|| alice.run(&ask));
        let item =
            wait("the question", || worker.call("inbox.list", json!({}))["items"].get(0).cloned());
        let reply = json!({"to": "alice/cli", "parts": [{"text": "8443"}], "replyTo": item["id"]});
        worker.call("msg.send", reply);
        asking.join().unwrap()
    });
    assert_eq!(answered.status, 0, "{answered:?}");
    assert!(answered.stdout.contains("\n  8443\n"), "{answered:?}");
    assert_eq!(worker.texts(), ["Which port?"], "it was asked once");
    let again = document(&alice.run(&[&ask[..], &["--json"]].concat()));
    assert_eq!(again["answer"]["item"]["stage"], "read", "{again}");
}

#[test]
fn an_item_is_named_by_the_end_of_its_id_or_as_the_last_once_it_was_read() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let mut worker = bob.agent_known_to(&alice, "bob/worker@desk");
    alice.ok(&["inbox"]);
    bob.knows("alice/cli@laptop");
    let id = worker.send("alice/cli", "the first");
    wait("the mail", || alice.ok(&["inbox"]).contains("the first").then_some(()));
    let unseen = alice.run(&["send", "bob/worker", "Yes.", "--reply", "last"]);
    assert_eq!(unseen.failure(), (1, "invalid_state".into()));
    assert!(unseen.stderr.contains("a newer message arrived from bob/worker@desk"), "{unseen:?}");
    // Seeing the message in a list does not count as reading it.
    assert!(unseen.stderr.contains("run `messaging read last`"), "{unseen:?}");
    assert!(alice.ok(&["read", "last"]).contains("the first"));
    assert!(alice.ok(&["read", &id[id.len() - 8..].to_lowercase()]).contains("the first"));
    alice.ok(&["send", "bob/worker", "Yes.", "--reply", "last"]);
    worker.reaches(&id, "replied");

    let task = alice.json(&["task", "send", "bob/worker", "Count."])["taskId"].clone();
    let task = task.as_str().unwrap();
    for named in ["last", &task[task.len() - 6..]] {
        assert_eq!(alice.json(&["task", "show", named])["task"]["id"], task, "{named}");
    }
    assert_eq!(alice.fails(&["task", "show", "0000"]).1, "not_found");
}

#[test]
fn a_question_ends_when_its_task_does_when_a_person_holds_it_and_when_nobody_is_left() {
    let (_fixture, alice, bob) = E2eFixture::strangers();
    let mut worker = bob.agent_known_to(&alice, "bob/worker@desk");
    let task = ["ask", "bob/worker", "Count the files.", "--task", "--key", "count", "--json"];
    let held = wait("the receipt", || {
        let output = alice.run(&[&task[..], &["--wait", "0s"]].concat());
        (document(&output)["outcome"] != "pending").then_some(output)
    });
    let said = document(&held);
    assert_eq!((held.status, &said["outcome"]), (8, &json!("held")), "{held:?}");
    bob.ok(&["request", "once", said["id"].as_str().unwrap(), "--yes"]);
    let item = wait("the task", || worker.call("inbox.list", json!({}))["items"].get(0).cloned());
    let done = json!({"taskId": item["taskId"], "state": "TASK_STATE_COMPLETED", "message": [{"text": "forty-two"}]});
    worker.call("task.update", done);
    let ended = alice.run(&task);
    let said = document(&ended);
    assert_eq!((ended.status, &said["outcome"]), (0, &json!("reply")), "{ended:?}");
    assert_eq!(said["task"]["status"]["state"], "TASK_STATE_COMPLETED", "{said}");
}

#[test]
fn ask_in_a_terminal_shows_the_approval_a_question_back_and_a_closed_window() {
    let (_fixture, alice, bob) = E2eFixture::strangers();
    let mut shop = bob.agent_known_to(&alice, "bob/shop@desk");
    let ask = |text| {
        PtyProcess::start(command(alice.home(), &["ask", "bob/shop", text]), 200, 24).unwrap()
    };
    let allow = |list: &str, answer: &str| {
        let request = wait("the request", || bob.json(&["request", "list"])[list].get(0).cloned());
        bob.ok(&["request", answer, request["id"].as_str().unwrap(), "--yes"]);
    };

    assert!(bob.run(&["agents", "describe", "shop", "The API"]).stderr.contains("The relay"));
    wait("the description", || alice.ok(&["contact", "list"]).contains("The API").then_some(()));

    let mut terminal = ask("Which port?");
    terminal.wait_for_text("Waiting for the recipient to answer or allow").unwrap();
    allow("requests", "always");
    terminal.wait_for_text("The recipient has accepted").unwrap();
    let mut sent = PtyProcess::start(command(alice.home(), &["sent"]), 200, 24).unwrap();
    sent.wait_for_text("allowed").unwrap();
    let mut ui = PtyProcess::start(command(alice.home(), &["ui"]), 200, 24).unwrap();
    crate::ui::play(&mut ui, &[("", "Needs you"), ("3", "delivered")]);

    alice.welcome("bob");
    let metadata = json!({"urn:messaging:ext:reply:v1": {"required": false}});
    shop.call(
        "msg.send",
        json!({"to": "alice/cli@laptop", "parts": [{"text": "Where?"}], "metadata": metadata}),
    );
    terminal.wait_for_text("it has asked you a question").unwrap();
    assert_eq!(terminal.ended().unwrap().code(), Some(8));
    alice.ok(&["read", "last"]);

    drop(shop);
    let mut terminal = ask("And in tests?");
    terminal.wait_for_text("yet; the agent is not running").unwrap();
    assert_eq!(terminal.ended().unwrap().code(), Some(8));

    let status = bob.run(&["status"]).stdout;
    assert_eq!(status.matches("And in tests?").count(), 1, "{status}");
    allow("delivered", "once");
}

#[test]
fn a_command_in_a_terminal_waits_for_an_agent_that_is_starting() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    for (words, device, name) in [
        (&["ask", "bob/shop"][..], &bob, "shop"),
        (&["send", "bob/billing"], &bob, "billing"),
        (&["ask", "bob/api@desk"], &bob, "api"),
        (&["ask", "web"], &alice, "web"),
        (&["ask", "me/web2"], &alice, "web2"),
        (&["task", "send", "search"], &alice, "search"),
    ] {
        let typed = command(alice.home(), &[words, &["Why?"]].concat());
        let mut terminal = PtyProcess::start(typed, 200, 24).unwrap();
        terminal.wait_for_text("in case it is just starting").unwrap();

        assert_eq!(device.agent(name).holds(1), ["Why?"], "{words:?}");
    }
}

#[test]
fn a_missing_agent_ends_with_a_suggestion_or_with_the_known_agents() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let _shop = bob.agent_known_to(&alice, "bob/shop@desk");
    for (to, advice) in [
        ("bob/shp", "id you mean \"bob/shop\"?"),
        ("bob/billing", "known agents: bob/cli, bob/shop"),
    ] {
        let typed = command(alice.home(), &["ask", to, "Why?", "--timeout", "3"]);
        let mut terminal = PtyProcess::start(typed, 200, 24).unwrap();

        terminal.wait_for_text(advice).unwrap();
        assert_eq!(terminal.ended().unwrap().code(), Some(6), "{to}");
    }
}

#[test]
fn an_agent_that_was_never_listed_is_not_reported_as_gone() {
    let (_fixture, alice, mut bob) = E2eFixture::alice_and_bob();
    bob.stop();
    let ask = |wait| {
        let words = ["ask", "bob/shop@desk", "Why?", "--key", "why", "--json", "--wait", wait];
        document(&alice.run(&words))
    };

    assert_eq!(ask("0s")["outcome"], "pending");

    bob.start_connected();
    assert_eq!(ask("50s")["code"], "unknown_session");
}

#[test]
fn advice_about_an_agent_is_given_only_if_it_does_not_answer_promptly() {
    let (_fixture, alice) = E2eFixture::alice_alone();
    let mut shop = alice.agent("shop");

    let answered = thread::scope(|scope| {
        let asking = scope.spawn(|| alice.run(&["ask", "shop", "Which port?"]));
        let item =
            wait("the question", || shop.call("inbox.list", json!({}))["items"].get(0).cloned());
        shop.call(
            "msg.send",
            json!({"to": "alice/cli", "parts": [{"text": "8443"}], "replyTo": item["id"]}),
        );
        asking.join().unwrap()
    });
    assert_eq!((answered.status, answered.stderr.as_str()), (0, ""));

    let unanswered = alice.run(&["ask", "shop", "And in tests?", "--wait", "0s"]);
    assert!(unanswered.stderr.contains("does not wake Codex"), "{unanswered:?}");
}

#[test]
fn a_shortened_list_of_known_agents_says_how_many_it_omits() {
    let (_fixture, alice) = E2eFixture::alice_alone();
    let _agents = ["api", "billing", "docs", "search", "shop", "web"].map(|name| alice.agent(name));

    let ran = alice.run(&["ask", "me/nobody", "Why?"]);

    // The terminal's own mailbox is the seventh.
    assert!(ran.stderr.contains(", and 2 more\n"), "{ran:?}");
}
