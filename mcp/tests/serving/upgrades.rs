//! The server beside a daemon of another release.

use super::*;

/// Writes a wrapper that reports another version but runs this program.
fn upgrade(path: &Path, release: &str, marker: &Path) {
    use std::os::unix::fs::PermissionsExt as _;
    let script = format!(
        "#!/bin/sh\ncase \"$1\" in --version) echo 'messaging-mcp {release}'; exit;; esac\n: > '{}'\nexec '{PROGRAM}' \"$@\"\n",
        marker.display()
    );
    let new = path.with_extension("new");
    std::fs::write(&new, script).unwrap();
    std::fs::set_permissions(&new, std::fs::Permissions::from_mode(0o700)).unwrap();
    std::fs::rename(new, path).unwrap();
}

/// Returns a daemon that reports version 9.9.9 once `newer` is set. After the program has been
/// upgraded too, the daemon reports a matching version again. It disconnects when its version
/// changes.
fn upgrading(newer: &Arc<AtomicBool>, marker: &Path) -> FakeDaemon {
    let said = Arc::clone(newer);
    let is_newer = Arc::clone(newer);
    let marker = marker.to_owned();
    let fits = move || !said.load(Ordering::SeqCst) || marker.exists();
    let greet = {
        let fits = fits.clone();
        move || {
            let mut hello = Hello::new(1, None);
            if !fits() {
                hello.version = "9.9.9".to_owned();
            }
            hello.line()
        }
    };
    let script = move |method: &str, params: &Value| {
        if is_newer.load(Ordering::SeqCst) && !fits() {
            Step::HangUp
        } else {
            answer(method, params)
        }
    };
    for_agents(FakeDaemon::greeting_by(greet, script))
}

#[test]
fn server_upgrades_in_place_to_the_daemons_version_and_loses_no_request() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("messaging-mcp");
    let marker = folder.path().join("upgraded");
    std::os::unix::fs::symlink(PROGRAM, &path).unwrap();
    let newer = Arc::new(AtomicBool::new(false));
    let daemon = upgrading(&newer, &marker);
    let mut command = program(daemon.home());
    let args: Vec<_> = command.get_args().map(ToOwned::to_owned).collect();
    command = Command::new(&path);
    command.args(args).env_remove("MESSAGING_SESSION_NAME");
    let mut host = initialized(&mut command);
    assert_eq!(host.call("inbox", json!({}))["isError"], false);

    newer.store(true, Ordering::SeqCst);
    // The daemon disconnects during a call, and comes back as another version.
    assert_eq!(error(&host.call("tasks", json!({})))["code"], "daemon_mismatch");

    upgrade(&path, "9.9.9", &marker);
    let call = |id: &str, tool: &str| {
        let params = json!({"name": format!("messaging_{tool}"), "arguments": {}});
        json!({"jsonrpc": "2.0", "id": id, "method": "tools/call", "params": params}).to_string()
    };

    // Three requests at once, and the beginning of a fourth.
    let fourth = call("d", "inbox");
    let (first, last) = fourth.split_at(20);
    let ping = json!({"jsonrpc": "2.0", "id": "c", "method": "ping"});
    let text = format!("{}\n{}\n{ping}\n{first}", call("a", "inbox"), call("b", "inbox"));
    host.to.as_mut().unwrap().write_all(text.as_bytes()).unwrap();

    let mut answers = std::collections::BTreeMap::new();
    while answers.len() < 3 {
        let answer = host.line();
        let id = answer["id"].as_str().unwrap().to_owned();
        assert!(answers.insert(id, answer).is_none(), "answered twice");
    }

    host.to.as_mut().unwrap().write_all(format!("{last}\n").as_bytes()).unwrap();
    let answer = host.line();
    assert_eq!((&answer["id"], &answer["result"]["isError"]), (&json!("d"), &json!(false)));
    for id in ["a", "b"] {
        assert_eq!(answers[id]["result"]["isError"], false, "{}", answers[id]);
    }
    assert!(marker.exists());

    let keys: std::collections::BTreeSet<String> = daemon
        .seen()
        .into_iter()
        .filter(|(method, _)| method == "session.register")
        .map(|(_, params)| params["key"].as_str().unwrap().to_owned())
        .collect();
    assert_eq!(keys.len(), 1, "the same session");
    assert_eq!(host.close(), Some(0));
}

#[test]
fn version_mismatch_without_a_matching_program_gives_one_remedy() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("messaging-mcp");
    let marker = folder.path().join("upgraded");
    std::os::unix::fs::symlink(PROGRAM, &path).unwrap();
    let newer = Arc::new(AtomicBool::new(true));
    let daemon = upgrading(&newer, &marker);
    let mut command = Command::new(&path);
    command.arg("--home").arg(daemon.home());
    let mut host = initialized(&mut command);
    for release in [release(), "9.9.8"] {
        upgrade(&path, release, &marker);
        let error = error(&host.call("inbox", json!({})));
        assert_eq!(error["code"], "daemon_mismatch");
        assert!(error["message"].as_str().unwrap().contains("9.9.9"));
        assert_eq!(
            error["remedy"],
            "Next: tell your person to stop the running daemon and start this version's."
        );
    }
    assert!(!marker.exists());
    assert_eq!(host.close(), Some(0));
}
