//! Tests starts under a supervising host: both ways to configure one, and that a refused start
//! writes nothing.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use messaging_core::keys::SigningKey;
use serde_json::{Value, json};

use super::fixture::fresh_home;
use super::process::{answering, messagingd, run};

fn public_key(seed: u8) -> String {
    SigningKey::from_seed(&[seed; 32]).machine().to_string()
}

/// Writes a host's action key and returns its path.
fn action_key(folder: &Path) -> String {
    let path = folder.join("act.jwk");
    let key = json!({"kty": "OKP", "crv": "Ed25519", "x": public_key(1), "kid": "k"});
    std::fs::write(&path, key.to_string()).unwrap();
    path.to_str().unwrap().to_owned()
}

fn realm() -> Value {
    json!({
        "kind": "directory", "url": "wss://127.0.0.1:1/v1/connect", "issuer": "https://id.example",
        "resource": "https://messaging.example", "key": public_key(3),
    })
}

#[test]
fn environment_alone_starts_a_hosted_daemon_and_a_bad_variable_is_named() {
    let (folder, home) = fresh_home();
    let services = json!([{"name": "messaging", "resource": "https://messaging.example", "url": "https://127.0.0.1:1"}]);
    let environment = [
        ("JELLY_ACTION_KEY", action_key(folder.path())),
        ("STATE_DIRECTORY", home.to_str().unwrap().to_owned()),
        ("JELLY_DEVICE_LABEL", "Joe's Mac".to_owned()),
        ("JELLY_ID_ISSUER", "https://id.example".to_owned()),
        ("JELLY_RESOURCES", services.to_string()),
        ("JELLY_SERVICE_ANCHOR", public_key(3)),
    ];
    for (name, _) in &environment {
        let mut command = messagingd(&[]);
        command.envs(environment.clone()).env(name, "");
        let (code, _, stderr) = run(&mut command);
        assert_eq!(code, Some(64), "{name}: {stderr}");
        // Without the action key, the error names one of the other host variables.
        let named = if *name == "JELLY_ACTION_KEY" { "JELLY_DEVICE_LABEL" } else { name };
        assert!(stderr.starts_with(&format!("invalid_request: {named} ")), "{stderr}");
        assert!(!home.exists());
    }
    let beside_flags = ["--home", home.to_str().unwrap()];
    assert_eq!(run(messagingd(&beside_flags).envs(environment.clone())).0, Some(64));
    assert_eq!(run(messagingd(&["--version"]).envs(environment.clone())).0, Some(0));

    // The directory is unreachable, so the exit status asks for a retry.
    let (code, _, stderr) = run(messagingd(&[]).envs(environment));
    assert_eq!(code, Some(75), "{stderr}");
    assert!(stderr.starts_with("directory_unavailable: "), "{stderr}");
    assert!(!home.join("config.json").exists() && !home.join("messaging.db").exists());
}

#[test]
fn flags_need_a_key_and_a_home_that_names_its_realm() {
    let (folder, home) = fresh_home();
    let key = action_key(folder.path());
    let flags = |key: &str| {
        let home = home.to_str().unwrap();
        run(&mut messagingd(&[
            "--deployment",
            "jelly",
            "--home",
            home,
            "--act-key",
            key,
            "--label",
            "desk",
        ]))
    };
    let (code, _, stderr) = flags("/nonexistent/act.jwk");
    assert_eq!(code, Some(78), "{stderr}");
    assert!(!home.exists(), "nothing was written");
    assert_eq!(flags(folder.path().to_str().unwrap()).0, Some(77), "a folder is no key");
    assert_eq!(flags(&key).0, Some(78), "the home names no realm");
    assert!(!home.join("config.json").exists());
}

#[test]
fn a_group_that_the_host_names_reaches_both_sockets_and_reads_nothing_of_the_home() {
    let (folder, home) = fresh_home();
    std::fs::create_dir_all(&home).unwrap();
    std::fs::write(home.join("config.json"), json!({"realm": realm()}).to_string()).unwrap();
    let key = action_key(folder.path());
    let gid = rustix::process::getegid().as_raw();
    let group = gid.to_string();
    let path = home.to_str().unwrap();
    let start = ["--deployment", "jelly", "--home", path, "--act-key", &key, "--label", "desk"];
    let words = [&start[..], &["--socket-group", &group]].concat();
    let (mut child, client) = answering(messagingd(&words), &home);
    let rights = |name: &str| {
        let found = std::fs::metadata(home.join(name)).unwrap();
        (found.mode() & 0o777, found.gid())
    };
    for (name, mode) in
        [("run/admin.sock", 0o660), ("run/agent.sock", 0o660), ("run", 0o710), ("", 0o710)]
    {
        assert_eq!(rights(name), (mode, gid), "{name}");
    }
    for name in ["config.json", "messaging.db"] {
        assert_eq!(rights(name).0, 0o600, "{name}");
    }
    assert_eq!(rights("logs").0, 0o700);
    drop(client);
    child.kill().unwrap();
    child.wait().unwrap();
}

#[test]
fn hosted_home_is_refused_when_started_without_its_host() {
    let (_folder, home) = fresh_home();
    std::fs::create_dir_all(&home).unwrap();
    let config = json!({"realm": realm(), "deployment": "jelly"}).to_string();
    std::fs::write(home.join("config.json"), &config).unwrap();
    let (code, _, stderr) = run(&mut messagingd(&["--home", home.to_str().unwrap()]));
    assert_eq!(code, Some(78));
    assert!(
        stderr.starts_with("invalid_state: this messaging folder is managed by a host"),
        "{stderr}"
    );
    assert!(!home.join("messaging.db").exists());
    assert_eq!(std::fs::read_to_string(home.join("config.json")).unwrap(), config);
}
