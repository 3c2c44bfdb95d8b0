//! `messaging ui`, `demo --ui` and `watch`: the real programs, the first two in a pseudo-terminal.

use std::process::Command;

use messaging_testkit::programs::PtyProcess;
use messaging_ui::keyboard::{KeyboardReader, TerminalMode};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, waitid};
use serde_json::json;

use crate::harness::{
    E2eDevice, E2eFixture, StreamingCliProcess, command, failure, short_folder, wait,
};

/// The key that selects the first row. An automatically selected row ignores keys for a moment.
const TOP: &str = "g";

fn open(machine: &E2eDevice) -> PtyProcess {
    let mut terminal = PtyProcess::start(command(machine.home(), &["ui"]), 80, 24).unwrap();
    terminal.wait_for_text("Nothing needs you").unwrap();
    terminal
}

/// Types each step's keys, and waits for its text. Returns the last screen.
#[track_caller]
pub(crate) fn play(terminal: &mut PtyProcess, steps: &[(&str, &str)]) -> String {
    let mut screen = String::new();
    for (keys, text) in steps {
        terminal.press(keys).unwrap();
        screen = terminal.wait_for_text(text).unwrap_or_else(|problem| panic!("{problem}"));
    }
    screen
}

#[test]
fn a_request_arrives_is_approved_and_the_task_runs() {
    let fixture = E2eFixture::new();
    let alice = fixture.founder("alice", "desk");
    let bob = fixture.stranger(&alice, "bob", "laptop");
    let mut api = alice.agent("api");
    let mut web = bob.agent("web");
    bob.knows("alice/api@desk");
    let mut ui = open(&alice);

    let task = json!({"to": "alice/api", "kind": "task", "parts": [{"text": "Profile the build"}]});
    let id = web.call("msg.send", task)["results"][0]["taskId"].clone();
    play(
        &mut ui,
        &[
            ("", "Needs you (1)"),
            ("", "Profile the build"),
            (TOP, ""),
            ("o", "Continue?"),
            ("", "all its tools"),
        ],
    );
    assert!(api.texts().is_empty(), "the first key only asks");

    // This agent has no waiter, so the approved request still needs its person.
    play(&mut ui, &[("y", "unseen"), ("4", "submitted")]);
    assert_eq!(api.event("inbox")["item"]["taskId"], id);

    api.call("task.update", json!({"taskId": id, "state": "TASK_STATE_WORKING"}));
    play(&mut ui, &[("", "working")]);

    let artifact = json!({"parts": [{"raw": "Y29sZA==", "filename": "cause.txt"}]});
    api.call(
        "task.update",
        json!({"taskId": id, "state": "TASK_STATE_COMPLETED", "artifact": artifact}),
    );
    play(
        &mut ui,
        &[
            ("", "completed"),
            ("", "cause.txt, 4 bytes"),
            ("s", "Save to"),
            ("\u{15}~/out\r", "Saved cause.txt"),
        ],
    );
    assert_eq!(std::fs::read_to_string(alice.home().join("out/cause.txt")).unwrap(), "cold");

    ui.press("q").unwrap();
    assert_eq!((ui.ended().unwrap().code(), ui.is_restored()), (Some(0), true));
}

#[test]
fn a_chat_is_read_answered_and_searched_and_agents_mail_stays_unread() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let mut api = alice.agent("api");
    let mut web = bob.agent("web");
    bob.knows("alice/api@laptop");
    let mut ui = open(&alice);
    web.send("alice/api", "For the agent \u{1b}]0;title\u{7}");
    play(
        &mut ui,
        &[
            ("", "api ↔ bob/web"),
            ("3", "For the agent [U+001B]"),
            ("\r", "Esc back"),
            ("h", "Enter open"),
        ],
    );
    bob.ok(&["send", "alice", "Lunch?"]);
    play(&mut ui, &[("", "Conversations (1)"), (TOP, "Lunch?")]);
    let paste = "\u{1b}[200~Yes,\rat noon\u{1b}[201~";
    play(
        &mut ui,
        &[("i", "To bob"), (paste, "at noon"), ("\r", "delivered"), ("\u{4}", "Esc back")],
    );
    assert_eq!(bob.json(&["chat", "alice"])["lines"][1]["text"], "Yes,\nat noon");
    assert_eq!(alice.json(&["status"])["counts"]["unread"], 0);
    play(&mut ui, &[("/agent\r", "Search: agent"), ("", "│ For the agent")]);
    assert_eq!(api.call("inbox.list", json!({}))["items"][0]["stage"], "delivered");
}

#[test]
fn the_interface_outlives_the_daemon_and_the_relay_and_keeps_unsent_text() {
    let mut fixture = E2eFixture::new();
    let mut alice = fixture.founder("alice", "desk");
    let _api = alice.agent("api");
    let mut ui = open(&alice);
    play(&mut ui, &[("", "online"), ("2", "SEES MAIL"), ("i", "To api")]);
    alice.kill();
    play(&mut ui, &[("", "daemon away"), ("Still there?\r", "Not sent; your text is kept")]);
    alice.start();
    let mut api = alice.agent("api");
    // Send at once, before the interface has seen that the daemon is back.
    play(&mut ui, &[("\r", "Sent: delivered"), ("", "online")]);
    assert_eq!(api.texts(), ["Still there?"]);
    fixture.relay.stop().unwrap();
    play(&mut ui, &[("", "relay away")]);
    ui.resize(120, 30).unwrap();
    ui.until("a wider frame", |screen| screen.lines().any(|row| row.chars().count() == 120))
        .unwrap();
}

#[test]
fn the_terminal_is_restored_after_each_signal_and_ctrl_c() {
    let fixture = E2eFixture::new();
    let alice = fixture.founder("alice", "desk");
    for (args, ready) in [(&["ui"][..], "Nothing needs you"), (&["chat", "me", "--follow"], "> ")] {
        for signal in
            [Some(Signal::TERM), Some(Signal::INT), Some(Signal::HUP), Some(Signal::QUIT), None]
        {
            let mut terminal = PtyProcess::start(command(alice.home(), args), 80, 24).unwrap();
            terminal.wait_for_text(ready.trim_end()).unwrap();
            assert!(!terminal.is_restored());
            match signal {
                Some(signal) => terminal.signal(signal).unwrap(),
                None => terminal.press("\u{3}").unwrap(),
            }
            let status = terminal.ended().unwrap().code();
            assert_eq!((status, terminal.is_restored()), (Some(130), true), "{args:?} {signal:?}");
        }
    }
    assert_eq!(alice.fails(&["ui"]), failure(2, "invalid_request"), "there is no terminal");
}

#[test]
fn keys_work_after_a_suspension_and_a_closed_terminal_ends_the_program() {
    let fixture = E2eFixture::new();
    let alice = fixture.founder("alice", "desk");
    for (args, ready, keys, shown) in [
        (&["ui"][..], "Nothing needs you", "?", "Any key"),
        (&["chat", "me", "--follow"], ">", "typed", "> typed"),
    ] {
        let mut terminal = PtyProcess::start(command(alice.home(), args), 80, 24).unwrap();
        terminal.wait_for_text(ready).unwrap();
        terminal.signal(Signal::TSTP).unwrap();
        let pid = Pid::from_raw(terminal.pid().cast_signed()).unwrap();
        let stopped = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG;
        wait("the suspension", || waitid(WaitId::Pid(pid), stopped).unwrap());
        assert!(!terminal.is_raw());
        terminal.signal(Signal::CONT).unwrap();
        wait("raw mode", || terminal.is_raw().then_some(()));
        play(&mut terminal, &[(keys, shown)]);

        // This is not a controlling terminal, so closing it sends no SIGHUP.
        let (keys, side) = PtyProcess::pair(80, 24).unwrap();
        let mut program = command(alice.home(), args);
        program
            .env("TERM", "xterm")
            .stdin(side.try_clone().unwrap())
            .stdout(side.try_clone().unwrap())
            .stderr(side);
        let mut child = program.spawn().unwrap();
        wait("raw mode", || PtyProcess::is_raw_side(&keys).then_some(()));
        drop(keys);
        wait("its end", || child.try_wait().unwrap());
    }
}

#[test]
fn an_agents_question_is_answered_found_once_and_a_draft_survives() {
    let fixture = E2eFixture::new();
    let alice = fixture.founder("alice", "desk");
    let mut api = alice.agent("api");
    let mut ui = open(&alice);
    alice.ok(&["inbox"]);
    let asks = json!({messaging_ipc::shapes::REPLY_EXTENSION: {"required": false}});
    let sent = api.call(
        "msg.send",
        json!({"to": "alice/cli", "parts": [{"text": "Which port?"}], "metadata": asks}),
    );
    play(
        &mut ui,
        &[
            ("", "api: Which port?"),
            (TOP, "r reply"),
            ("r80", "Answer to api: \"Which port?\""),
            ("\u{3}", ""),
        ],
    );
    ui.ended().unwrap();
    let mut ui = PtyProcess::start(command(alice.home(), &["ui"]), 80, 24).unwrap();
    play(&mut ui, &[("", "r reply"), ("r81\r", "Nothing needs you")]);
    let item = &api.call("inbox.list", json!({}))["items"][0];
    assert_eq!(
        (&item["preview"], &item["replyTo"]),
        (&json!("8081"), &sent["results"][0]["envelopeId"])
    );
    let screen = play(&mut ui, &[("\u{4}", "q quit"), ("/Which\r", "Search: Which")]);
    assert_eq!(
        screen.matches("api  Which port?").count() + screen.matches("you  Which port?").count(),
        1,
        "{screen}"
    );
}

#[test]
fn a_panic_is_printed_on_the_restored_terminal() {
    const INSIDE: &str = "PANIC_IN_A_TERMINAL";
    if std::env::var_os(INSIDE).is_some() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let _entered = runtime.enter();
        // Skip the destructor, as happens in a release build, which aborts on panic.
        std::mem::forget(KeyboardReader::open(TerminalMode::Screen).unwrap());
        panic!("on purpose");
    }
    let mut again = Command::new(std::env::current_exe().unwrap());
    again.args(["--exact", "ui::a_panic_is_printed_on_the_restored_terminal", "--nocapture"]);
    again.env(INSIDE, "1").env("RUST_BACKTRACE", "0");
    let mut terminal = PtyProcess::start(again, 100, 50).unwrap();
    assert!(!terminal.ended().unwrap().success() && terminal.is_restored());
    terminal.wait_for_text("on purpose").unwrap();
}

#[test]
fn the_demo_scene_starts_its_own_script_and_not_the_persons_harness() {
    let folder = short_folder();
    let own = short_folder();
    std::os::unix::fs::symlink("/usr/bin/false", own.path().join("codex")).unwrap();
    let mut demo = command(own.path(), &["demo", "--ui"]);
    demo.env("PATH", format!("{}:/usr/bin:/bin", own.path().display()));
    demo.env("TMPDIR", folder.path()).env("HOME", own.path()).current_dir(own.path());
    let mut ui = PtyProcess::start(demo, 100, 30).unwrap();

    play(&mut ui, &[("", "Why no cache?"), ("2", "REPORT"), ("n", ""), ("Again\r", "")]);
    ui.until("a second report", |screen| screen.matches("shop  to review").count() == 2).unwrap();

    let fixture = std::fs::read_dir(folder.path()).unwrap().next().unwrap().unwrap().path();
    std::fs::remove_file(fixture.join("bin/codex")).unwrap();
    play(&mut ui, &[("n", ""), ("Without the script\r", "was not found")]);

    ui.signal(Signal::TERM).unwrap();
    assert_eq!(ui.ended().unwrap().code(), Some(130));
    assert_eq!(std::fs::read_dir(own.path()).unwrap().count(), 1);
}

#[test]
fn the_demo_scenes_worker_makes_a_change_and_its_work_is_pushed() {
    let folder = short_folder();
    let mut demo = command(folder.path(), &["demo", "--ui"]);
    demo.env("TMPDIR", folder.path());
    let mut ui = PtyProcess::start(demo, 100, 30).unwrap();
    play(&mut ui, &[("", "bob/review → web"), ("2", "REPORT"), ("g", "Worker tax")]);

    play(&mut ui, &[("i", ""), ("Make it 15%.\r", "Added a line."), ("", "shop  to review")]);
    play(&mut ui, &[("gP", "Continue?"), ("y", "ushed 2 commits to origin")]);

    ui.signal(Signal::TERM).unwrap();
    assert_eq!(ui.ended().unwrap().code(), Some(130));
}

#[test]
fn the_interface_of_a_killed_demo_leaves_the_terminal() {
    let folder = short_folder();
    let mut demo = command(folder.path(), &["demo", "--ui"]);
    demo.env("TMPDIR", folder.path());
    let mut ui = PtyProcess::start(demo, 100, 30).unwrap();
    play(&mut ui, &[("", "Why no cache?")]);

    ui.signal(Signal::KILL).unwrap();

    wait("the restored terminal", || (!ui.is_raw()).then_some(()));
}

#[test]
fn the_demo_scene_reacts_and_leaves_nothing() {
    let folder = short_folder();
    let mut demo = command(folder.path(), &["demo", "--ui"]);
    demo.env("TMPDIR", folder.path());
    let mut ui = PtyProcess::start(demo, 100, 30).unwrap();

    play(&mut ui, &[("", "Why no cache?"), ("", "bob/review → web"), ("w", ""), ("Stale.\r", "")]);
    ui.until("the answer", |screen| !screen.contains("question  bob")).unwrap();
    play(&mut ui, &[(TOP, "nightly build"), ("a", "Continue?"), ("y", "Allowed. Their")]);

    play(
        &mut ui,
        &[("2", "REPORT"), ("g", "Worker tax"), ("m", "Continue?"), ("y", "Merged 1 commit")],
    );

    ui.until("the worker's end", |screen| !screen.contains("REPORT")).unwrap();
    play(
        &mut ui,
        &[
            (TOP, "Agent api"),
            ("B", "To all"),
            ("Go on\r", "Sent to 2 agents"),
            ("", "Following your advice"),
        ],
    );

    ui.press("\u{4}q").unwrap();
    assert_eq!(ui.ended().unwrap().code(), Some(0));
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
}

#[test]
fn watch_prints_changes_without_their_text_across_a_restart() {
    let fixture = E2eFixture::new();
    let mut alice = fixture.founder("alice", "desk");
    let bob = fixture.stranger(&alice, "bob", "laptop");
    let mut api = alice.agent("api");
    let mut web = bob.agent("web");
    bob.knows("alice/api@desk");
    let watch = StreamingCliProcess::of(&alice, &["watch"]);
    let next = |kind: &str, member: &str, value: serde_json::Value| {
        watch.until(kind, |event| {
            assert!(!event.to_string().contains("private"), "{event}");
            event["type"] == kind && event[member] == value
        })
    };
    next("summary", "needsYou", json!(0));
    let id = web.send("alice/api", "private");
    assert_eq!(next("request", "id", json!(id))["from"], "bob/web@laptop");
    alice.ok(&["request", "decline", &id, "--yes"]);
    next("request", "gone", json!(true));
    api.call("session.note", json!({"state": "blocked", "now": "private"}));
    next("agent", "status", json!("blocked"));
    bob.ok(&["send", "alice", "private"]);
    next("conversation", "unread", json!(1));
    alice.kill();
    next("daemon", "connected", json!(false));
    alice.start();
    next("daemon", "connected", json!(true));
}

#[test]
fn allow_describes_a_message_for_the_person_and_the_limit_of_always() {
    let (_fixture, alice, bob) = E2eFixture::strangers();
    let typed = |device: &E2eDevice, args: &[&str]| {
        PtyProcess::start(command(device.home(), args), 200, 40).unwrap()
    };
    alice.ok(&["inbox"]);
    bob.knows("alice/cli@laptop");
    let id = bob.agent("web").send_until("alice/cli", "Lunch?", "held");

    let screen = play(&mut typed(&alice, &["request", "show", &id]), &[("", "request block")]);
    assert!(screen.contains("Message for you") && !screen.contains("--act"), "{screen}");
    let steps = [("", "No agent gets it."), ("", "Continue?"), ("n\r", "Nothing was done")];
    play(&mut typed(&alice, &["allow"]), &steps);

    let steps = [
        ("", "You are still asked"),
        ("", "no agent gets it"),
        ("", "Continue?"),
        ("y\r", "1 request"),
    ];
    play(&mut typed(&alice, &["allow", "--always"]), &steps);
    wait("the card", || bob.ok(&["contact", "list"]).contains("without approval").then_some(()));
    for (device, noun) in [(&alice, "grant"), (&bob, "contact")] {
        let screen = play(&mut typed(device, &[noun, "list"]), &[("", "wakes an idle agent only")]);
        assert!(!screen.contains("without approval"), "{screen}");
    }
}
