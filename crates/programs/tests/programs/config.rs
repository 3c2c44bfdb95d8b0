//! `messaging config get`, `set` and `unset`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use messaging_client::testing::private_home;
use serde_json::json;

use crate::run::{OutputExt as _, on};

#[test]
fn a_value_is_json_or_a_bare_string_and_the_rest_of_the_file_is_kept() {
    let home = private_home();
    let file = home.path().join("config.json");
    let home = home.path();
    let before = "{\r\n\t\"zebra\": 1,\r\n\t\"person\": \"ada\"\r\n}";
    fs::write(&file, before).unwrap();
    let wake = r#"{"kind": "command", "argv": ["/bin/true"]}"#;
    for (key, typed, value) in [
        ("log.level", "debug", json!("debug")),
        ("log.level", "\"warn\"", json!("warn")),
        ("retention.readDays", "30", json!(30)),
        ("wake.bridge", "false", json!(false)),
        ("presence.share", "[\"repo\"]", json!(["repo"])),
        ("wake.hosts.my.site", wake, json!({"kind": "command", "argv": ["/bin/true"]})),
    ] {
        let set = on(home, &["config", "set", key, typed]);
        assert!(set.status == 0 && set.stderr.contains("daemon restart"), "{set:?}");
        assert_eq!(on(home, &["config", "get", key, "--json"]).json()["value"], value);
        assert_eq!(on(home, &["config", "check", "--json"]).json()["unknown"], json!(["zebra"]));
        assert_eq!(on(home, &["config", "unset", key]).status, 0);
        assert_eq!(fs::read_to_string(&file).unwrap(), before, "{key}");
    }
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(on(home, &["config", "get", "log.level"]).stdout, "info\n");
    assert!(on(home, &["config", "get"]).stdout.starts_with("person = ada\n"));
    assert_eq!(
        on(home, &["config", "get", "local"]).stdout,
        "local.perMinute = 240\nlocal.pairLimit = 60\n"
    );
}

#[test]
fn a_bad_key_value_or_file_is_named_and_nothing_is_written() {
    let home = private_home();
    let file = home.path().join("config.json");
    let home = home.path();
    for (text, key, typed, said) in [
        (
            "{}",
            "log.level",
            "loud",
            "invalid log.level \"loud\": expected error, warn, info or debug",
        ),
        ("{}", "retention.sentDays", "-1", "from 8 to 365"),
        ("{}", "retention", "{\"colour\": 1}", "an object of valid settings"),
        ("{}", "wake.hosts.api", "/bin/true", "argv"),
        ("{}", "loglevel", "warn", "did you mean log.level?"),
        ("{}", "relay", "wss://relay.example", "messaging team relay"),
        ("{}", "person", "eve", "cannot be edited"),
        ("{\"log\": ", "log.level", "warn", "line 1"),
    ] {
        fs::write(&file, text).unwrap();
        let ran = on(home, &["config", "set", key, typed]);
        assert!(ran.status != 0 && ran.stderr.contains(said), "{ran:?}");
        assert_eq!(fs::read_to_string(&file).unwrap(), text);
    }
}

#[test]
fn a_file_with_two_bad_values_is_fixed_one_at_a_time() {
    let home = private_home();
    let text = r#"{"log": {"level": "loud"}, "wake": {"bridge": "no"}}"#;
    fs::write(home.path().join("config.json"), text).unwrap();
    assert_eq!(on(home.path(), &["config", "set", "log.level", "warn"]).status, 0);
    assert_eq!(on(home.path(), &["config", "unset", "wake.bridge"]).status, 0);
    assert_eq!(on(home.path(), &["config", "check"]).status, 0);
}

#[test]
fn edits_at_the_same_time_all_last() {
    let home = private_home();
    let keys = ["readDays", "orphanedDays", "sentDays", "taskDays", "transcriptDays"];
    let set = |key| on(home.path(), &["config", "set", &format!("retention.{key}"), "99"]);
    std::thread::scope(|scope| {
        keys.map(|key| scope.spawn(move || set(key))).map(|thread| thread.join().unwrap())
    });
    let shown = on(home.path(), &["config", "get", "retention"]).stdout;
    assert_eq!(shown.matches("= 99").count(), keys.len(), "{shown}");
}
