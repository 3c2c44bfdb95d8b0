//! SCP's socket, lock and framing, and the server as the daemon's child.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use messaging_runtime::ancestry::ProcessAncestry;
use serde_json::json;

use super::{ScpTestServer, alone};
use crate::harness::{E2eDevice, E2eFixture, command, run, short_folder, wait};

#[test]
fn the_socket_is_private_and_has_one_server() {
    let (_fixture, alice, mut server) = alone();
    let folder = server.socket.parent().unwrap().to_owned();
    let modes = [&folder, &server.socket].map(|path| path.metadata().unwrap().permissions().mode());
    assert_eq!(modes.map(|mode| mode & 0o777), [0o700, 0o600]);
    let serve = ["scp", "serve", "--protocol", "scp/1", "--dir", folder.to_str().unwrap()];
    assert_eq!(alice.fails(&serve).1, "invalid_state");
    let status = alice.json(&["scp", "status"])["servers"][0].take();
    assert_eq!(status["socket"], json!(server.socket));
    assert!(alice.ok(&["status"]).contains("kyora-relay/1 (subset)"));
    for (list, is_served) in [("served", true), ("notServed", false)] {
        for method in status[list].as_array().unwrap() {
            let mut person = server.hello(json!({"human": true}));
            let code = person.try_call(method.as_str().unwrap(), json!({"wait_s": 0})).err();
            assert_eq!(code.as_deref() != Some("method_not_found"), is_served, "{method}");
            assert!(code.is_none_or(|code| !code.contains("-32603")), "{method}");
        }
    }
    assert!(server.process.stop().unwrap().success() && !server.socket.exists());

    // Another broker's lock file is just one line with its process ID and a timestamp.
    let now = messaging_runtime::clock::wall().seconds();
    fs::write(folder.join("broker.lock"), format!("{}:{now}", std::process::id())).unwrap();
    assert_eq!(alice.fails(&serve).1, "invalid_state");
    fs::create_dir_all(alice.home().join(".config/scp")).unwrap();
    fs::write(alice.home().join(".config/scp/policy.json"), "{").unwrap();
    assert!(alice.run(&serve).stderr.contains("--ignore-policy"));
}

#[test]
fn a_server_starts_after_a_crash_although_another_process_has_its_id() {
    let (_fixture, alice, mut server) = alone();
    let shared = server.socket.with_file_name("broker.lock");
    let own = alice.home().join("scp/kyora-relay.lock");
    // Process 1 started before any lock's timestamp, so it counts as a live owner. This process
    // started after the first lock's timestamp, so that lock is stale.
    for (line, files) in [
        (format!("{}:1", std::process::id()), &[&shared][..]),
        ("1:9999999999".to_owned(), &[&shared, &own]),
    ] {
        server.process.kill().unwrap();
        for file in files {
            fs::write(file, &line).unwrap();
        }
        server = ScpTestServer::start(&alice, "kyora-relay/1");
        server.hello(json!({"human": true}));
    }
}

#[test]
fn bad_frames_get_their_errors_and_harm_no_other_connection() {
    let (_fixture, _alice, server) = alone();
    let mut good = server.claim("good");
    let mut bad = server.connect();
    for (line, number, code) in [
        (&b"\r\n \n{\"id\": 1, \"method\": \"anything\"}\r"[..], -32000, "unauthorized"),
        (b"{\"id\": ", -32700, "invalid_params"),
        (b"\xff", -32700, "invalid_params"),
        (b"[]", -32600, "invalid_params"),
        (b"{\"id\": {}, \"method\": \"hello\"}", -32600, "invalid_params"),
        (b"{\"id\": 1, \"method\": \"hello\", \"params\": 1}", -32602, "invalid_params"),
        (&[b'x'; 256 << 10], -32700, "invalid_params"),
        (&[b'x'; (256 << 10) + 1], -32600, "too_large"),
    ] {
        bad.write(&[line, b"\n"].concat());
        let error = bad.response().unwrap()["error"].take();
        assert_eq!((&error["code"], &error["data"]["code"]), (&json!(number), &json!(code)));
    }
    assert_eq!(bad.response(), None);

    let mut deaf = server.claim("deaf");
    good.send("deaf", &"word ".repeat(13_000));
    wait("the end of a client that reads nothing", || {
        (!deaf.request("inbox", json!({}))).then_some(())
    });
    assert_eq!(good.call("whoami", json!({}))["address"], "me/good");
}

#[test]
fn a_connection_outlives_the_daemon() {
    let (_fixture, mut alice, server) = alone();
    let mut api = server.claim("api");
    alice.stop();
    api.request("send", json!({"to": "me/", "body": "x"}));
    let error = api.response().unwrap()["error"]["data"].take();
    assert_eq!(error, json!({"code": "unavailable", "retry_after": 5}));
    alice.start();
    wait("the daemon", || api.try_call("send", json!({"to": "me/", "body": "x"})).ok());
}

#[test]
fn the_daemon_runs_the_server_that_its_settings_name() {
    let fixture = E2eFixture::new();
    let folder = fixture.path().join("s");
    let mut alice = E2eDevice::with(
        &fixture.path().join("alice"),
        &[("SCP_DIR", folder.display().to_string())],
    );
    alice.stop();
    alice.ok(&["config", "set", "scp.serve", "scp/1"]);
    alice.start();
    let pid = |alice: &E2eDevice| alice.json(&["scp", "status"])["servers"][0]["pid"].as_u64();
    let running = wait("a server", || pid(&alice));
    assert!(folder.join("relay.sock").exists());
    alice.stop();
    wait("its end", || {
        ProcessAncestry::of(running.try_into().unwrap())
            .is_none_or(|family| !family.me.is_running())
            .then_some(())
    });
}

#[test]
fn server_sets_up_a_new_home_and_exits_only_when_it_is_idle() {
    let folder = short_folder();
    let home = folder.path().join("home");
    let messaging = |args: &[&str]| run(command(&home, args), b"");
    let first = messaging(&["scp", "serve", "--idle-exit", "1s"]);
    assert!(
        first.status == 0 && first.stderr.contains("Created a personal team"),
        "{}",
        first.stderr
    );

    let server = ScpTestServer::at(&home, "scp/1", &["--idle-exit", "2s"]);
    let mut api = server.claim("api");

    // A waiting call outlasts the idle time.
    assert_eq!(api.call("inbox", json!({"wait_s": 2.5}))["messages"], json!([]));
    api.send("me/", "No set-up.");
    drop(api);
    wait("the exit", || (!server.socket.exists()).then_some(()));

    let inbox = messaging(&["inbox"]).stdout;
    assert_eq!(messaging(&["daemon", "stop", "--yes"]).status, 0);
    assert!(inbox.contains("No set-up."), "{inbox}");
}
