//! Tests file transfers, from one device's disk through a relay to another's.
//! Spec: §6.10

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use messaging_client::Place;
use messaging_client::files::{self, Outgoing, Source};
use messaging_core::code::Code;
use messaging_core::file::{Hex, StoredFile, Token};
use messaging_core::keys::SigningKey;
use messaging_core::testing::SeededRandom;
use messaging_core::time::Ms;
use messaging_core::{b64, random::Random as _};
use messaging_testkit::programs::{BlockingHttpClient, PtyProcess};
use serde_json::{Value, json};

use crate::agents::{TestMcpAgent, program};
use crate::harness::{E2eDevice, E2eFixture, OutputExt as _, command, run, wait};

const SEGMENT: usize = 2 << 20;

/// Writes a file of random bytes, and returns its path and its bytes.
pub(crate) fn sample(folder: &Path, name: &str, size: usize) -> (String, Vec<u8>) {
    let mut bytes = vec![0; size];
    SeededRandom::new(size as u64).fill(bytes.get_mut(1..).unwrap_or_default());
    fs::write(folder.join(name), &bytes).unwrap();
    (folder.join(name).to_str().unwrap().to_owned(), bytes)
}

/// Waits for a message, saves it to a new folder, and reads one file.
#[track_caller]
pub(crate) fn saved(machine: &E2eDevice, id: &str, name: &str) -> Vec<u8> {
    arrived(machine, id);
    let folder = tempfile::tempdir().unwrap();
    machine.ok(&["read", id, "--save", folder.path().to_str().unwrap()]);
    assert!(names(folder.path()).iter().all(|name| !name.starts_with('.')));
    fs::read(folder.path().join(name)).unwrap()
}

pub(crate) fn names(folder: &Path) -> Vec<String> {
    let mut names: Vec<_> = fs::read_dir(folder)
        .into_iter()
        .flatten()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}

pub(crate) fn arrived(machine: &E2eDevice, id: &str) -> String {
    wait("the message", || Some(machine.run(&["read", id, "--peek"])).filter(|ran| ran.status == 0))
        .stdout
}

fn two(fixture: &E2eFixture) -> (E2eDevice, E2eDevice) {
    let (alice, bob) = fixture.two();
    bob.ok(&["inbox"]);
    alice.knows("bob/cli@desk");
    (alice, bob)
}

/// Makes a device fetch a file from the relay each time that it is saved, and only then.
fn keep_no_files(device: &mut E2eDevice) {
    device.stop();
    device.ok(&["config", "set", "files.keepBytes", "0"]);
    device.start_connected();
}

#[track_caller]
pub(crate) fn send(machine: &E2eDevice, to: &str, path: &str) -> String {
    let sent = machine.json(&["send", to, "--file", path]);
    sent["envelopeId"].as_str().or(sent["id"].as_str()).unwrap().to_owned()
}

fn stored(machine: &E2eDevice, id: &str) -> StoredFile {
    arrived(machine, id);
    StoredFile::all_in(&machine.json(&["read", id, "--peek", "--raw"])["parts"]).next().unwrap()
}

/// Returns the folder of each file at the relay.
fn at_relay(fixture: &E2eFixture) -> Vec<PathBuf> {
    let root = fixture.path().join("relay.db-files");
    names(&root).iter().map(|name| root.join(name)).collect()
}

/// Reads a metric of a relay that was started with `--metrics`.
fn metric(fixture: &mut E2eFixture, name: &str) -> usize {
    let words = fixture.relay.process().unwrap().stderr_lines();
    let address = words
        .iter()
        .find_map(|line| {
            Some(serde_json::from_str::<Value>(line).ok()?["metrics"].as_str()?.to_owned())
        })
        .unwrap();
    let page =
        BlockingHttpClient::connect(&address).unwrap().ask("GET /metrics", "", "").unwrap().body;
    page.as_str()
        .unwrap()
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
        .unwrap()
}

#[test]
fn files_reach_an_agent_a_person_and_a_channel_that_were_offline() {
    let fixture = E2eFixture::new();
    let (alice, mut bob) = two(&fixture);
    let carol = fixture.guest(&alice, "carol", "desk");
    alice.ok(&["channel", "create", "ops", "bob", "carol"]);
    let (small, _) = sample(fixture.path(), "small", 383 * 1_024);
    let id = send(&alice, "bob/cli", &small);
    arrived(&bob, &id);
    assert!(
        bob.json(&["read", &id, "--raw"])["parts"][0]["raw"].is_string()
            && at_relay(&fixture).is_empty()
    );

    bob.stop();
    let sent = [("bob/cli", 400_000), ("bob/cli", SEGMENT), ("bob", 0), ("#ops", 2 * SEGMENT + 1)]
        .map(|(to, size)| {
            let (path, bytes) = sample(fixture.path(), "a file.bin", size);
            (send(&alice, to, &path), bytes)
        });
    assert_eq!(at_relay(&fixture).len(), 4);
    bob.start();
    for (id, bytes) in &sent {
        assert!(saved(&bob, id, "a file.bin") == *bytes);
    }
    let (id, bytes) = &sent[3];
    assert!(saved(&carol, id, "a file.bin") == *bytes && saved(&alice, id, "a file.bin") == *bytes);
    let shown = arrived(&bob, &sent[0].0);
    assert!(shown.contains("390.6 KiB  a file.bin") && !shown.contains("Upgrade"), "{shown}");
    assert!(bob.ok(&["chat", "#ops"]).contains("a file.bin (4.0 MiB)"));
    // This is the fallback text shown by a client that does not support stored files.
    assert!(
        bob.json(&["read", &sent[0].0, "--raw"])["parts"][1]["text"]
            .as_str()
            .unwrap()
            .contains("a file.bin (390.6 KiB)")
    );
    for folder in at_relay(&fixture) {
        let first = fs::read(folder.join("0")).unwrap();
        assert!(sent.iter().all(|(_, bytes)| bytes.get(..16) != Some(&first[..16])));
    }

    let to = fixture.path().join("export");
    bob.ok(&["export", "--format", "html", "--to", to.to_str().unwrap(), "--files"]);
    assert!(fs::read(to.join("files").join(id).join("a file.bin")).unwrap() == *bytes);
    assert!(fs::read_to_string(to.join("index.html")).unwrap().contains("a file.bin (4.0 MiB)"));

    let mut ui = PtyProcess::start(command(carol.home(), &["ui"]), 100, 24).unwrap();
    for (keys, text) in [
        ("", "#ops"),
        ("3", "Attached: a file.bin, 4.0 MiB"),
        ("\r", "save"),
        ("s", "Save to"),
        ("\u{15}~/out\r", "Saved a file.bin"),
    ] {
        ui.press(keys).unwrap();
        ui.wait_for_text(text).unwrap_or_else(|problem| panic!("{problem}"));
    }
    assert!(fs::read(carol.home().join("out/a file.bin")).unwrap() == *bytes);
}

#[test]
fn own_agents_need_no_relay_and_a_repeated_command_sends_once() {
    let fixture = E2eFixture::new();
    let alone = fixture.machine("alone");
    alone.call("team.createPersonal", json!({"team": "t", "person": "ann", "label": "a"}));
    alone.ok(&["inbox"]);
    let (path, bytes) = sample(fixture.path(), "dump", SEGMENT + 5);
    let [first, again] = [(); 2].map(|()| alone.json(&["send", "me/cli", "--as", "other", "--file", &path, "--key", "k"])["envelopeId"].clone());
    assert_eq!(first, again);
    assert!(saved(&alone, first.as_str().unwrap(), "dump") == bytes);
    sample(fixture.path(), "dump", SEGMENT + 6);
    assert_eq!(
        alone.fails(&["send", "me/cli", "--as", "other", "--file", &path, "--key", "k"]).1,
        "invalid_request"
    );
}

#[test]
fn an_agent_sends_and_saves_by_path_within_its_folder() {
    let (fixture, alice, bob) = E2eFixture::alice_and_bob();
    let start = |machine: &E2eDevice, name: &str| {
        let folder = fixture.path().join(name);
        let mut server = Command::new(program(fixture.path(), "messaging-mcp"));
        fs::create_dir(&folder).unwrap();
        machine.call("folders.add", json!({"path": folder}));
        server
            .args(["--name", name, "--home"])
            .arg(machine.home())
            .current_dir(&folder)
            .env("HOME", machine.home());
        (TestMcpAgent::run(server), folder)
    };
    let (mut web, at_web) = start(&alice, "web");
    let (mut api, at_api) = start(&bob, "api");
    web.knows("bob/api@desk");
    let (_, log) = sample(&at_web, "CLAUDE.md", 600_000);
    let (_, build) = sample(&at_api, "build.sh", SEGMENT + 1);
    let (outside, _) = sample(fixture.path(), "outside", 600_000);
    assert_eq!(
        web.refusal("send", json!({"to": "bob/api", "text": "x", "files": [{"path": outside}]}))
            .unwrap(),
        "forbidden"
    );
    let task = web.call(
        "send",
        json!({"to": "bob/api", "text": "Build", "ask": true, "files": [{"path": "CLAUDE.md"}]}),
    )["taskId"]
        .clone();
    wait("the task", || api.refusal("read", json!({"id": task})).is_none().then_some(()));
    let read = api.call("read", json!({"id": task})).to_string();
    assert!(
        read.contains("600000") && !read.contains("Upgrade") && !read.contains("sha256"),
        "{read}"
    );

    std::os::unix::fs::symlink(fixture.path(), at_api.join(".messaging-files")).unwrap();
    assert_eq!(api.refusal("read", json!({"id": task, "save": true})).unwrap(), "invalid_request");
    fs::remove_file(at_api.join(".messaging-files")).unwrap();
    api.call("read", json!({"id": task, "save": true}));
    let below = Path::new(".messaging-files").join(task.as_str().unwrap());
    assert!(fs::read(at_api.join(&below).join("CLAUDE.md.saved")).unwrap() == log);

    api.call("task_update", json!({"taskId": task, "state": "completed", "artifact": {"files": [{"path": "build.sh"}]}}));
    wait("the artifact", || {
        web.refusal("read", json!({"id": task, "save": true})).is_none().then_some(())
    });
    let result = at_web.join(&below).join("build.sh.saved");
    assert!(fs::read(&result).unwrap() == build);
    assert_eq!(result.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(web.refusal("read", json!({"id": task, "save": true})).unwrap(), "invalid_request");

    // The requester keeps the result's file, and the executor the request's.
    for device in [&alice, &bob] {
        let kept = || names(&device.home().join("chat-files"));
        wait("the kept file", || kept().iter().find(|name| name.ends_with(".kept")).cloned());
    }
}

#[test]
fn an_upload_and_a_download_continue_where_a_kill_stopped_them() {
    let mut fixture = E2eFixture::with(&["--metrics", "127.0.0.1:0"]);
    let (mut alice, mut bob) = two(&fixture);
    keep_no_files(&mut bob);
    let (path, bytes) = sample(fixture.path(), "big", 4 * SEGMENT);
    fixture.relay.kill().unwrap();
    let ran = alice.run(&["send", "bob/cli", "--file", &path]);
    assert!(ran.status == 0 && ran.stderr.contains("the relay cannot be reached"), "{ran:?}");
    let spool = alice.home().join("files");
    let spooled = spool.join(&names(&spool)[0]);
    fs::hard_link(&spooled, fixture.path().join("spooled")).unwrap();
    alice.kill();
    fixture.relay.restart().unwrap();
    alice.start();
    wait("the upload", || names(&spool).is_empty().then_some(()));
    let id =
        wait("the message", || bob.json(&["inbox"])["items"][0]["id"].as_str().map(str::to_owned));

    // Rewind to the state in which half of the file was uploaded.
    alice.kill();
    fixture.relay.kill().unwrap();
    fs::rename(fixture.path().join("spooled"), &spooled).unwrap();
    let folder = &at_relay(&fixture)[0];
    for segment in &["2", "3"] {
        fs::remove_file(folder.join(segment)).unwrap();
    }
    fixture.relay.restart().unwrap();
    let into = fixture.path().join("into");
    fs::create_dir(&into).unwrap();
    let save = command(bob.home(), &["read", &id, "--save", into.to_str().unwrap()]);
    let saving = std::thread::spawn(|| run(save, b""));
    wait("half the file", || {
        (into.join(names(&into).first()?).metadata().ok()?.len() == 2 * SEGMENT as u64)
            .then_some(())
    });
    bob.kill();
    assert_eq!(saving.join().unwrap().failure().1, "daemon_unavailable");
    assert!(!into.join("big").exists());

    fixture.relay.kill().unwrap();
    fixture.relay.restart().unwrap();
    alice.start();
    bob.start();
    bob.ok(&["read", &id, "--save", into.to_str().unwrap()]);
    assert!(names(&into) == ["big"] && fs::read(into.join("big")).unwrap() == bytes);
    let moved = ["in", "out"].map(|way| {
        metric(&mut fixture, &format!("relay_file_transfer_bytes_total{{direction=\"{way}\"}}"))
    });
    assert_eq!(moved, [2 * (SEGMENT + 16); 2]);
}

#[test]
fn every_altered_truncated_or_swapped_segment_is_refused() {
    let fixture = E2eFixture::new();
    let (alice, mut bob) = two(&fixture);
    keep_no_files(&mut bob);
    let (path, bytes) = sample(fixture.path(), "big", 3 * SEGMENT);
    send(&alice, "bob/cli", &path);
    let other = at_relay(&fixture).remove(0);
    let id = send(&alice, "bob/cli", &path);
    let folder = at_relay(&fixture).into_iter().find(|folder| *folder != other).unwrap();
    let file = stored(&bob, &id);
    let into = fixture.path().join("into");
    fs::create_dir(&into).unwrap();
    let read = |folder: &Path, segment: usize| fs::read(folder.join(segment.to_string())).unwrap();
    for segment in 0..3 {
        let right = read(&folder, segment);
        let mut flipped = right.clone();
        flipped[segment * 1_000] ^= 1;
        for wrong in [
            flipped,
            right[1..].to_vec(),
            [&right[..], &[0]].concat(),
            Vec::new(),
            read(&folder, (segment + 1) % 3),
            read(&other, segment),
        ] {
            fs::write(folder.join(segment.to_string()), wrong).unwrap();
            assert_eq!(
                bob.fails(&["read", &id, "--save", into.to_str().unwrap()]).1,
                "bad_signature"
            );
            assert!(names(&into).is_empty());
        }
        fs::write(folder.join(segment.to_string()), right).unwrap();
    }
    assert!(saved(&bob, &id, "big") == bytes);

    // A sender may lie about the size or the hash, and choose any name.
    let mut sender = alice.terminal("liar");
    for (lie, code) in [
        (StoredFile { size: 2 * SEGMENT as u64, ..file.clone() }, "bad_signature"),
        (StoredFile { sha256: Hex([0; 32]), ..file.clone() }, "bad_signature"),
        (StoredFile { id: Hex([0; 16]), ..file.clone() }, "not_found"),
    ] {
        let id =
            sender.call("msg.send", json!({"to": "bob/cli", "parts": [lie.to_part()]}))["results"]
                [0]["envelopeId"]
                .clone();
        arrived(&bob, id.as_str().unwrap());
        assert_eq!(
            bob.fails(&["read", id.as_str().unwrap(), "--save", into.to_str().unwrap()]).1,
            code
        );
    }
    let hidden = StoredFile { name: ".bashrc".to_owned().into(), ..file };
    let id =
        sender.call("msg.send", json!({"to": "bob/cli", "parts": [hidden.to_part()]}))["results"]
            [0]["envelopeId"]
            .clone();
    assert!(saved(&bob, id.as_str().unwrap(), "part-1.bin") == bytes);
}

/// Makes a request as `machine`, in the team of `team`. Returns the status and the body.
fn signed(
    fixture: &E2eFixture,
    machine: &E2eDevice,
    team: &E2eDevice,
    method: &str,
    target: &str,
    body: &str,
) -> (u16, Value) {
    let json_of = |machine: &E2eDevice, name: &str| {
        serde_json::from_slice::<Value>(&fs::read(machine.home().join(name)).unwrap()).unwrap()
    };
    let key = SigningKey::from_seed(
        &b64::decode_array(json_of(machine, "identity.json")["signingKey"].as_str().unwrap())
            .unwrap(),
    );
    let realm = wait("a team id", || json_of(team, "config.json")["teamId"].as_str()?.parse().ok());
    let ts = Ms(std::time::UNIX_EPOCH.elapsed().unwrap().as_millis().try_into().unwrap());
    let token = Token {
        relay: format!("ws://{}", fixture.relay.host()),
        realm,
        device: *key.machine(),
        ts,
        request: format!("{method} {target}"),
    };
    let header = format!("Authorization: Bearer {}\r\n", token.sign(&key).unwrap());
    let reply = BlockingHttpClient::connect(&fixture.relay.host())
        .unwrap()
        .ask(&format!("{method} /v1/files/{target}"), &header, body)
        .unwrap();
    (reply.status, reply.body)
}

#[test]
fn an_empty_reservation_blocks_no_other_team_and_its_upload_waits_for_room() {
    let fixture = E2eFixture::with(&["--file-bytes", "500000"]);
    let (alice, bob) = two(&fixture);
    let eve = fixture.founder("eve", "desk");
    let put = |rest: &str, body: &str| {
        signed(&fixture, &eve, &eve, "PUT", &format!("{}{rest}", Hex([7; 16])), body)
    };
    assert_eq!(put("?size=500000", "").0, 200);

    let (path, bytes) = sample(fixture.path(), "big", 400_000);
    let sent = send(&alice, "bob/cli", &path);
    assert!(saved(&bob, &sent, "big") == bytes);

    let segment = "x".repeat(500_016);
    assert_eq!(put("/0", &segment), (503, json!({"error": "storage", "cause": "full"})));
    signed(&fixture, &alice, &alice, "DELETE", &stored(&bob, &sent).id.to_string(), "");
    assert_eq!(put("/0", &segment).0, 204);
}

#[test]
fn only_a_current_device_of_the_realm_fetches_and_only_the_sender_writes() {
    let fixture = E2eFixture::new();
    let (alice, bob) = two(&fixture);
    let carol = fixture.guest(&alice, "carol", "desk");
    let eve = fixture.founder("eve", "desk");

    let (path, bytes) = sample(fixture.path(), "big", 400_000);
    let sent = send(&alice, "bob/cli", &path);
    let id = stored(&bob, &sent).id;

    let ask = |machine: &E2eDevice, team: &E2eDevice, method: &str, target: &str, body: &str| {
        signed(&fixture, machine, team, method, target, body).0
    };
    let segment = format!("{id}/0");
    let new = format!("{}?size=1", Hex([7; 16]));

    assert_eq!(ask(&carol, &alice, "GET", &segment, ""), 200);

    alice.ok(&["team", "remove", "carol", "--yes"]);
    for (machine, team, method, target, status) in [
        (&carol, &alice, "GET", &segment, 403),
        (&carol, &alice, "PUT", &new, 403),
        (&eve, &alice, "GET", &segment, 403),
        (&eve, &alice, "PUT", &new, 403),
        (&eve, &eve, "GET", &segment, 404),
        (&bob, &alice, "PUT", &segment, 404),
        (&bob, &alice, "PUT", &format!("{id}?size=400000"), 404),
        (&bob, &alice, "DELETE", &id.to_string(), 404),
        (&alice, &alice, "PUT", &segment, 400),
        (&alice, &alice, "GET", &format!("{id}/1"), 404),
    ] {
        assert_eq!(ask(machine, team, method, target, ""), status, "{method} {target}");
    }
    assert_eq!(
        BlockingHttpClient::connect(&fixture.relay.host())
            .unwrap()
            .ask(&format!("GET /v1/files/{segment}"), "", "")
            .unwrap()
            .status,
        401
    );
    assert_eq!(ask(&alice, &alice, "PUT", &segment, &"x".repeat(400_016)), 204);
    assert!(saved(&bob, &sent, "big") == bytes);
}

#[test]
fn the_devices_own_key_leaves_in_no_text_or_file_even_if_credentials_may() {
    let fixture = E2eFixture::new();
    let (mut alice, _bob) = two(&fixture);
    alice.ok(&["config", "set", "outbound.refuseSecrets", "false", "--yes"]);
    alice.stop();
    alice.ok(&["daemon", "start"]);
    let identity = fs::read(alice.home().join("identity.json")).unwrap();
    let identity: serde_json::Value = serde_json::from_slice(&identity).unwrap();
    let key = identity["signingKey"].as_str().unwrap();
    let bytes = messaging_core::b64::decode(key).unwrap();
    let path = fixture.path().join("attached");

    for form in [key.as_bytes(), &bytes, messaging_core::b64::encode(key.as_bytes()).as_bytes()] {
        // The larger file is stored, and has the key across two segments.
        for before in [3, SEGMENT - 9] {
            fs::write(&path, [&vec![0xff; before], form].concat()).unwrap();
            let refused = alice.fails(&["send", "bob", "x", "--file", path.to_str().unwrap()]);
            assert_eq!(refused.1, "secret_refused");
        }
    }
    assert_eq!(alice.fails(&["send", "bob", &format!("It is {key}.")]).1, "secret_refused");
    alice.ok(&["send", "bob", &format!("AKIA{}", "Q7".repeat(8))]);

    let mut agent = alice.agent("api");
    let event = serde_json::json!({"type": "tool_start", "tool": "Bash", "detail": format!("echo {key}"), "digest": "d"});
    agent.call("activity.report", serde_json::json!({"event": event}));
    let shown = alice.call("agents.attention", serde_json::json!({})).to_string();
    assert!(shown.contains("echo ") && !shown.contains(&key[..20]), "{shown}");

    let prompt = serde_json::json!({"tool": "Edit", "input": key, "detail": key, "digest": "e", "folder": "/", "deadline": 1});
    agent.call("approval.ask", prompt);
    let shown = alice.call("agents.attention", serde_json::json!({})).to_string();
    assert!(shown.contains("Edit") && !shown.contains(&key[..20]), "{shown}");
}

#[test]
fn each_quota_warns_before_it_refuses_and_the_sender_is_told_which() {
    for (flag, cap, whose) in [
        ("--file-bytes-per-device", "device_quota", "this device's files"),
        ("--file-bytes-per-team", "team_quota", "your team's files"),
        ("--file-bytes", "total_quota", "all files"),
    ] {
        let mut fixture = E2eFixture::with(&[flag, "1200000", "--metrics", "127.0.0.1:0"]);
        let (alice, _bob) = two(&fixture);
        let (path, _) = sample(fixture.path(), "part", 500_000);
        let send = ["send", "bob", "x", "--file", &path];
        let counter = format!("relay_file_warnings_total{{cap=\"{cap}\"}}");

        for warnings in [0, 1] {
            alice.ok(&send);
            assert_eq!(metric(&mut fixture, &counter), warnings, "{cap}");
        }
        wait("the warning", || {
            let log = fixture.relay.process().unwrap().stderr_lines().concat();
            (log.contains("files.nearly_full") && log.contains(cap)).then_some(())
        });

        let refused = alice.run(&send);
        assert!(refused.status != 0 && refused.stderr.contains(whose), "{refused:?}");
    }
}

#[test]
fn a_file_past_a_limit_or_with_a_credential_is_refused_and_leaves_nothing() {
    let mut fixture = E2eFixture::with(&[
        "--max-file-bytes",
        "3000000",
        "--file-bytes-per-device",
        "4000000",
        "--metrics",
        "127.0.0.1:0",
    ]);
    let (alice, bob) = two(&fixture);
    let refusal =
        |to: &str, text: &str, path: &str| alice.run(&["send", to, text, "--file", path]).stderr;
    let huge = fixture.path().join("huge");
    let credential = format!("AKIA{}", "Q7".repeat(8));
    fs::File::create(&huge).unwrap().set_len((2 << 30) + 1).unwrap();
    let (fits, _) = sample(fixture.path(), "fits", 2_500_000);
    fs::write(fixture.path().join("log"), format!("{} {credential}\n", "x".repeat(SEGMENT - 9)))
        .unwrap();
    for (said, words) in [
        (
            refusal("bob", "x", huge.to_str().unwrap()),
            "too_large: huge: it has 2147483649 bytes (2.0 GiB), and this device's limit is 2147483648 bytes",
        ),
        (
            refusal("bob", "x", &sample(fixture.path(), "large", 3_000_001).0),
            "3000001 bytes (2.8 MiB), and the relay's limit is 3000000 bytes",
        ),
        (
            refusal("bob", "x", fixture.path().join("log").to_str().unwrap()),
            "secret_refused: log: it contains",
        ),
        (refusal("bob", &credential, &fits), "secret_refused"),
        (refusal("bob/nobody", "x", &fits), "unknown_session"),
    ] {
        assert!(said.contains(words) && !said.contains(&credential), "{said}");
    }
    let file = Outgoing {
        name: "fits".into(),
        media_type: None,
        source: Source::File(fs::File::open(&fits).unwrap()),
    };
    wait("a free quota", || (metric(&mut fixture, "relay_file_bytes") == 0).then_some(()));
    let mut writer = fs::File::options().append(true).open(&fits).unwrap();
    let changed = files::store(&Place::home(alice.home()), vec![file], true, &mut |_| {
        writer.write_all(b"x").unwrap()
    });
    assert_eq!(changed.unwrap_err().code, Code::InvalidState);
    wait("nothing stored", || {
        (names(&alice.home().join("files")).is_empty()
            && metric(&mut fixture, "relay_file_bytes") == 0)
            .then_some(())
    });

    // Nothing is fetched for a message that waits for approval.
    bob.ok(&["grant", "set", "alice", "--ask", "request", "--yes"]);
    let held = send(&alice, "bob/cli", &fits);
    wait("the request", || bob.ok(&["request", "list"]).contains("alice").then_some(()));
    assert_eq!(
        bob.fails(&["read", &held, "--save", fixture.path().join("into").to_str().unwrap()]).1,
        "not_found"
    );
    assert_eq!(metric(&mut fixture, "relay_file_transfer_bytes_total{direction=\"out\"}"), 0);
    assert!(refusal("bob", "x", &fits).contains("use 2.3 MiB of a quota of 3.8 MiB"));

    let without = E2eFixture::with(&["--files", "off"]);
    let (alice, _bob) = without.two();
    assert_eq!(alice.fails(&["send", "bob", "--file", &fits]).1, "refused");
}

#[test]
#[cfg(target_os = "linux")]
fn a_full_disk_on_any_side_is_named_and_leaves_no_file() {
    let outer = E2eFixture::new();
    let small = outer.path().join("small");
    let Some(_disk) = crate::disks::TestFileSystem::in_memory(&small, "8m") else {
        return crate::harness::skip("this user may not mount a disk");
    };
    let (path, _) = sample(outer.path(), "big", 5 * SEGMENT);
    let (alice, bob) = two(&outer);
    let id = send(&alice, "bob/cli", &path);
    arrived(&bob, &id);
    let ran = bob.run(&["read", &id, "--save", small.to_str().unwrap()]);
    assert!(
        ran.status != 0 && ran.stderr.contains("8.0 MiB free") && names(&small).is_empty(),
        "{ran:?}"
    );

    let full = E2eFixture::with(&["--files", small.to_str().unwrap()]);
    let (carol, _bob) = full.two();
    assert!(
        carol
            .run(&["send", "bob", "--file", &path])
            .stderr
            .contains("the relay's disk has room for 0 B")
    );
    fs::remove_dir_all(alice.home().join("files")).unwrap();
    std::os::unix::fs::symlink(&small, alice.home().join("files")).unwrap();
    assert_eq!(alice.fails(&["send", "bob", "--file", &path]).1, "too_large");
    assert!(names(&small).is_empty());
}

#[test]
fn a_lost_store_is_logged_counted_and_named_before_and_after_a_restart() {
    let mut fixture = E2eFixture::with(&["--metrics", "127.0.0.1:0"]);
    let (alice, mut bob) = two(&fixture);
    keep_no_files(&mut bob);
    let id = send(&alice, "bob/cli", &sample(fixture.path(), "dump", SEGMENT).0);
    arrived(&bob, &id);
    fs::remove_dir_all(fixture.path().join("relay.db-files")).unwrap();
    for _ in 0..2 {
        let ran = bob.run(&["read", &id, "--save", fixture.path().join("in").to_str().unwrap()]);
        assert!(ran.stderr.contains("or was lost"), "{ran:?}");
        assert!(metric(&mut fixture, r#"relay_file_errors_total{reason="missing"}"#) > 0);
        assert!(fixture.relay.process().unwrap().stderr_lines().concat().contains("files.missing"));
        fixture.relay.kill().unwrap();
        fixture.relay.restart().unwrap();
    }
}
