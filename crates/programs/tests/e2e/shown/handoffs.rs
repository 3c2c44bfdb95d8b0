//! Alice's agent hands its conversation and code to Bob, or Alice hands over the code and leaves some files behind.

use std::fs;
use std::path::Path;
use std::process::Command;

use messaging_core::file::StoredFile;
use messaging_testkit::programs::PtyProcess;
use messaging_testkit::rng::SimRng;
use serde_json::{Value, json};

use super::{download, seeds};
use crate::harness::{E2eDevice, E2eFixture, command, run, wait};
use crate::shells::MockHarness;
use crate::ui::play;

/// What Alice does to the file `$F`. Whatever says `PRIVATE` must never arrive.
const CHANGES: [&str; 10] = [
    "echo $F > $F",
    "echo $F > $F; git add $F",
    "head -c 300000 /dev/urandom > $F",
    "echo $F > $F; git add $F; git commit -qm subject-$F $F",
    "echo $F > $F; git add $F; git commit -qm subject-$F $F; git rm -q $F; git commit -qm gone-$F $F",
    "echo $F > $F; git add $F; git commit -qm subject-$F $F; echo later > $F",
    "echo $F >> pushed",
    "echo TOKEN=PRIVATE > $F.env",
    "mkdir -p left; echo PRIVATE > left/$F",
    "mkdir -p own; echo PRIVATE > own/PRIVATE$F",
];

fn sh(folder: &Path, script: &str) -> String {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(folder).env("GIT_CONFIG_GLOBAL", "/dev/null");
    let ran = shell.output().unwrap();
    assert!(ran.status.success(), "{script}: {ran:?}");
    String::from_utf8_lossy(&ran.stdout).into_owned()
}

/// Creates a checkout whose one commit its remote has.
fn create_checkout(folder: &Path) {
    fs::create_dir_all(folder).unwrap();
    sh(
        folder,
        "git init -qb main; git config user.name a; git config user.email a@example.org; echo 1 > pushed
        git add pushed; git commit -qm first; git update-ref refs/remotes/origin/main HEAD",
    );
}

/// Saves a conversation of Claude Code, and returns the words that are in it.
fn save_conversation(alice: &E2eDevice, shop: &Path, rng: &mut SimRng) -> Vec<String> {
    let say = |role: &str, content: Value| json!({"type": role, "message": {"content": content}});
    let mut words = Vec::new();
    let mut records = Vec::new();
    for turn in 0..10 {
        let [asked, said, ran, printed] = ["p", "a", "c", "o"].map(|kind| format!("{kind}{turn}x"));
        let filler = "word ".repeat(*rng.pick(&[0, 30, 300]).unwrap());
        let line = format!("PGPASSWORD=PRIVATE make {ran}");
        let call =
            json!([{"type": "tool_use", "id": "1", "name": "Bash", "input": {"command": line}}]);
        records.extend([
            say("user", json!(format!("{filler}\n{asked}"))),
            say("assistant", call),
            say("user", json!([{"type": "tool_result", "tool_use_id": "1", "content": printed}])),
            say("assistant", json!([{"type": "text", "text": format!("{filler}{said} {line}")}])),
        ]);
        words.extend([asked, said, ran, printed]);
    }

    let mut lines = String::new();
    for (second, mut record) in records.into_iter().enumerate() {
        record["cwd"] = json!(shop);
        record["sessionId"] = json!("c1");
        record["timestamp"] = json!(format!("2026-01-01T00:00:{second:02}.000Z"));
        lines += &format!("{record}\n");
    }
    let folder = alice.home().join(".claude/projects/shop");
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("c1.jsonl"), lines).unwrap();
    words
}

#[test]
fn each_text_of_a_handoff_that_arrives_was_shown_or_named() {
    let (fixture, alice, bob) = E2eFixture::strangers();
    let (mut harness, mut agent) = MockHarness::start(&fixture, &alice, "shop");
    agent.call("contacts", json!({}));
    harness.order("unset CLAUDE_CONFIG_DIR");
    harness.begin_conversation();

    for seed in seeds(0..4) {
        let is_agent = seed % 2 == 0;
        let rng = &mut SimRng::new(seed);
        let shop = fixture.path().join(format!("shop{seed}"));
        create_checkout(&shop);
        let mut changes = CHANGES.to_vec();
        changes.extend((0..6).map(|_| *rng.pick(&CHANGES).unwrap()));
        changes.retain(|change| !is_agent || !change.contains("left/"));
        changes.sort_by_cached_key(|_| rng.below(100));
        let numbered = changes.iter().zip(0..).map(|(change, n)| format!("F=f{n}x; {change}\n"));
        sh(&shop, &numbered.collect::<String>());
        let teams = json!([{"name": "acme", "home": 1}, {"name": "none", "home": 0, "folders": [shop.join("own")]}]);
        messaging_runtime::files::replace(
            &alice.home().join("teams.json"),
            json!({"teams": teams}).to_string().as_bytes(),
        )
        .unwrap();
        let mut words = save_conversation(&alice, &shop, rng);
        words.push("n0x".to_owned());

        let note = "note ".repeat(99) + "n0x";
        let open = |args: &[&str]| {
            let mut command = command(alice.home(), args);
            command.current_dir(&shop);
            PtyProcess::start(command, 80, 500).unwrap()
        };
        let (id, shown) = if is_agent {
            let line = format!("cd '{}'; messaging handoff bob '{note}'", shop.display());
            let held = harness.shell(&line);
            assert!(held.stderr.contains("own/"), "seed {seed}: {held:?}");
            let id = alice.call("request.list", json!({}))["requests"][0]["id"].take();
            let mut terminal = open(&["allow", id.as_str().unwrap()]);
            (id, play(&mut terminal, &[("", "[Enter] later"), ("s\n", "Sent to")]))
        } else {
            let mut terminal = open(&["handoff", "bob", &note, "--no-conversation"]);
            play(&mut terminal, &[("", "[n] cancel"), ("l\n", "notes/"), ("left/\n", "")]);
            let is_asked_again = |screen: &str| screen.matches("[n] cancel").count() == 2;
            terminal.until("the second menu", is_asked_again).unwrap();
            let shown = play(&mut terminal, &[("s\n", "Next:")]);
            (json!(shown.split("Handed over to bob, as ").nth(1).unwrap()[..26]), shown)
        };

        let mut ipc = bob.ipc();
        let content =
            wait("the handoff", || ipc.call("request.get", &json!({"id": id})).unwrap().ok());
        let files =
            Vec::from_iter(StoredFile::all_in(&content["files"]).map(|file| download(&bob, &file)));
        let said = content["text"].to_string() + str::from_utf8(&files[0]).unwrap();
        words.retain(|word| said.contains(word));
        // Of the outputs, only the last arrives.
        assert_eq!(words.len(), if is_agent { 32 } else { 1 }, "seed {seed}");
        fs::write(fixture.path().join("bundle"), &files[1]).unwrap();
        sh(&shop, "git fetch -q ../bundle HEAD");
        let log = |options: &str| sh(&shop, &format!("git log {options} origin/main..FETCH_HEAD"));
        let arrived = said + &log("--patch --text");
        assert!(!arrived.contains("PRIVATE") && !arrived.contains("left/"), "seed {seed}: {shown}");

        let last_preview = shown.rsplit("over to bob:").next().unwrap();
        let (leaving, left) = last_preview.split_once("Left behind:").unwrap();
        let (commits, named) =
            leaving.split_once("Files, whose contents are not shown here:").unwrap();
        let check = |screen: &str, text: &str| {
            assert!(screen.contains(text), "seed {seed}: {text}: {shown}")
        };
        for word in &words {
            check(&shown, word);
        }
        for subject in log("--format=%s --skip=1").lines() {
            check(commits, subject);
        }
        for name in log("--format= --name-only").lines() {
            check(named, name);
        }
        let left_names = if is_agent { &[".env"][..] } else { &[".env", "left/", "own/"] };
        for name in left_names {
            check(left, name);
        }
        assert!(named.rfind(" new ") < named.find(" history "), "seed {seed}: {named}");
    }
}

#[test]
fn a_handoff_refuses_the_repository_of_the_home_folder() {
    let (fixture, alice, _bob) = E2eFixture::strangers();
    let user = fixture.path().join("user");
    create_checkout(&user);
    fs::create_dir(user.join("project")).unwrap();
    let mut handoff = command(alice.home(), &["handoff", "bob", "--no-conversation"]);
    handoff.current_dir(user.join("project")).env("HOME", &user);
    let refused = run(handoff, b"");
    assert!(refused.stderr.contains("your whole home folder"), "{refused:?}");
}
