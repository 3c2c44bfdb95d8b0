//! Tests which settings are accepted, which key each error names, and what a write preserves.

use messaging_core::keys::SigningKey;
use serde_json::json;

use super::*;

fn read(value: Value) -> Result<(DaemonConfig, Vec<String>), Failure> {
    DaemonConfig::read(&value)
        .map(|(config, unknown)| (config, unknown.into_iter().map(|key| key.0).collect()))
}

#[test]
fn an_empty_file_is_every_default() {
    assert_eq!(read(json!({})).unwrap(), (DaemonConfig::default(), vec![]));
}

#[test]
fn the_reader_checks_every_editable_setting_and_accepts_its_default() {
    let file = |key: &str, value| key.rsplit('.').fold(value, |inner, name| json!({name: inner}));
    for setting in
        SETTINGS.iter().filter(|setting| setting.values != AllowedSettingValues::Membership)
    {
        let key = setting.key;
        for wrong in [json!(-1.5), Value::Null] {
            assert_eq!(read(file(key, wrong)).unwrap_err().at, key);
        }
        let default: Value = serde_json::from_str(setting.default).unwrap();
        if !default.is_null() {
            // Any key of the judge turns it on.
            let (mut config, _) = read(file(key, default)).unwrap();
            // A chosen limit differs from the default one only in that it deletes.
            let retention = &mut config.retention;
            for (limit, keeps) in [
                ("readDays", &mut retention.keeps_read),
                ("sentDays", &mut retention.keeps_sent),
                ("taskDays", &mut retention.keeps_tasks),
            ] {
                assert_eq!(std::mem::replace(keeps, true), !key.ends_with(limit), "{key}");
            }
            config.retention.keeps_orphaned = true;
            assert_eq!(DaemonConfig { judge: None, ..config }, DaemonConfig::default(), "{key}");
        }
    }
    assert_eq!(DaemonConfig::default().max_file_bytes, messaging_core::file::DEFAULT_MAX_BYTES);
}

#[test]
fn a_group_that_is_not_an_object_is_named_by_its_first_key() {
    for (value, key) in [
        (json!({"log": 3}), "log.level"),
        (json!({"judge": null}), "judge.argv"),
        (json!({"inbound": {"quota": []}}), "inbound.quota.items"),
    ] {
        assert_eq!(read(value).unwrap_err().at, key);
    }
}

#[test]
fn every_key_is_read() {
    let (config, unknown) = read(json!({
        "relay": "wss://relay.example/v1/connect", "person": "alice", "label": "laptop",
        "inbound": {"quota": {"items": 0, "bytes": 1024}},
        "presence": {"share": ["repo", "doing"]},
        "wake": {"bridge": false, "hosts": {"api": {"kind": "command", "argv": ["/bin/true", "-x"], "folder": "/tmp"}}},
        "outbound": {"refuseSecrets": false, "causalLimit": 0},
        "local": {"perMinute": 0, "pairLimit": 7},
        "retention": {"readDays": 1, "orphanedDays": 365, "sentDays": 8, "sentText": false, "taskDays": 2, "transcriptDays": 3},
        "identity": {"store": "file", "prompt": true, "keychain": "login", "rotateEncDays": 0},
        "ipc": {"agentGroup": 1000},
        "log": {"level": "debug"},
    }))
    .unwrap();

    assert_eq!(unknown, Vec::<String>::new());
    assert_eq!(config.person.unwrap().as_str(), "alice");
    assert_eq!(config.quota, InboxQuota { items: None, bytes: Some(1024) });
    assert_eq!(config.share, PresenceSharing { repo: true, branch: false, doing: true });
    assert!(!config.wake_bridge && !config.refuse_secrets);
    let command =
        WakeCommand { argv: vec!["/bin/true".into(), "-x".into()], folder: Some("/tmp".into()) };
    assert_eq!(
        config.wake_commands.into_iter().collect::<Vec<_>>(),
        [("api".parse().unwrap(), command)]
    );
    assert_eq!(config.causal_limit, None);
    assert_eq!((config.local.per_minute, config.local.per_pair), (None, Some(7)));
    assert_eq!((config.retention.sent_days, config.retention.sent_text), (8, false));
    assert_eq!(config.rotate_enc_days, None);
    assert_eq!(config.agent_group, Some(1000));
    assert_eq!(config.log_level, DaemonLogLevel::Debug);
}

#[test]
fn unknown_keys_are_named_at_every_level_and_ignored() {
    let (config, unknown) = read(json!({
        "colour": "blue", "wake": {"bridge": false, "horn": true}, "later": {"a": {"b": 1}},
    }))
    .unwrap();
    assert!(!config.wake_bridge);
    assert_eq!(unknown, ["colour", "later", "wake.horn"]);
}

#[test]
fn dotted_path_written_as_one_name_is_not_a_config_key() {
    let (config, unknown) = read(json!({
        "retention.sentDays": 8, "inbound.quota": {"items": 5}, "inbound": {"quota.items": 5},
    }))
    .unwrap();
    assert_eq!(config, DaemonConfig::default());
    assert_eq!(unknown, ["inbound.quota.items", "inbound.quota", "retention.sentDays"]);
}

#[test]
fn a_wrong_type_or_value_names_its_key() {
    let cases = [
        (json!({"relay": "http://relay.example/v1/connect"}), "relay"),
        (json!({"relay": "ws://relay.example/v1/connect"}), "relay"),
        (json!({"person": "Alice"}), "person"),
        (json!({"label": ""}), "label"),
        (json!({"label": null}), "label"),
        (json!({"inbound": {"quota": {"items": 100_001}}}), "inbound.quota.items"),
        (json!({"inbound": {"quota": {"bytes": -1}}}), "inbound.quota.bytes"),
        (json!({"presence": {"share": ["name"]}}), "presence.share"),
        (json!({"presence": {"share": ["repo", "repo"]}}), "presence.share"),
        (json!({"presence": {"share": [1]}}), "presence.share"),
        (json!({"wake": {"bridge": "no"}}), "wake.bridge"),
        (json!({"outbound": {"refuseSecrets": 0}}), "outbound.refuseSecrets"),
        (json!({"outbound": {"causalLimit": -1}}), "outbound.causalLimit"),
        (json!({"local": {"perMinute": 1_000_001}}), "local.perMinute"),
        (json!({"local": {"pairLimit": "many"}}), "local.pairLimit"),
        (json!({"outbound": {"causalLimit": 100_001}}), "outbound.causalLimit"),
        (json!({"retention": {"readDays": 0}}), "retention.readDays"),
        (json!({"retention": {"sentDays": 7}}), "retention.sentDays"),
        (json!({"retention": {"taskDays": 366}}), "retention.taskDays"),
        (json!({"retention": {"sentText": 1}}), "retention.sentText"),
        (json!({"retention": {"readDays": 1.5}}), "retention.readDays"),
        (json!({"identity": {"rotateEncDays": 1}}), "identity.rotateEncDays"),
        (json!({"identity": {"rotateEncDays": 91}}), "identity.rotateEncDays"),
        (json!({"ipc": {"agentGroup": 4_294_967_296u64}}), "ipc.agentGroup"),
        (json!({"ipc": {"agentGroup": "staff"}}), "ipc.agentGroup"),
        (json!({"log": {"level": "loud"}}), "log.level"),
        (json!({"log": {"level": 3}}), "log.level"),
    ];

    for (value, key) in cases {
        assert_eq!(read(value.clone()).unwrap_err(), Failure::invalid(key), "{value}");
    }
    assert!(read(json!([])).is_err());
}

#[test]
fn rotation_accepts_zero_and_two_to_ninety() {
    for (days, expected) in [(0, None), (2, Some(2)), (90, Some(90))] {
        let (config, _) = read(json!({"identity": {"rotateEncDays": days}})).unwrap();
        assert_eq!(config.rotate_enc_days, expected);
    }
}

fn realm() -> Value {
    json!({
        "kind": "directory", "url": "wss://relay.example/v1/connect", "issuer": "https://id.example",
        "resource": "https://messaging.example", "key": SigningKey::from_seed(&[3; 32]).machine(),
    })
}

#[test]
fn a_directory_realm_and_its_host_are_settings() {
    let (config, unknown) = read(json!({"realm": realm(), "deployment": "jelly"})).unwrap();
    assert_eq!(unknown, Vec::<String>::new());
    assert_eq!(config.realm.unwrap().to_value(), realm());
    assert_eq!(config.deployment, Some(Deployment::Jelly));
    let mut later = realm();
    later["colour"] = json!("blue");
    let (config, unknown) = read(json!({"realm": later})).unwrap();
    assert_eq!((config.deployment, unknown), (None, vec!["realm.colour".to_owned()]));
}

#[test]
fn invalid_realm_setting_error_names_its_key() {
    for (member, value) in [
        ("kind", json!("roster")),
        ("url", json!("ws://relay.example/v1/connect")),
        ("issuer", json!("http://id.example")),
        ("resource", json!("")),
        ("key", json!("AAAA")),
        ("orgDomains", json!("example.org")),
    ] {
        let mut bad = realm();
        bad[member] = value;
        let at = read(json!({"realm": bad})).unwrap_err().at;
        assert_eq!(at, format!("realm.{member}"));
    }
    assert!(read(json!({"realm": "directory"})).unwrap_err().at.starts_with("realm"));
}

#[test]
fn settings_that_exclude_each_other_are_refused_together() {
    for (beside, value, at) in [
        (
            "relay",
            json!("wss://relay.example/v1/connect"),
            "realm cannot be combined with relay or person",
        ),
        ("person", json!("alice"), "realm cannot be combined with relay or person"),
        ("ipc", json!({"agentGroup": 5}), "ipc.agentGroup: the host sets the sockets' group"),
    ] {
        let mut file = json!({"realm": realm(), "deployment": "jelly"});
        file[beside] = value;
        assert_eq!(read(file).unwrap_err().at, at);
    }
    for alone in [
        json!({"deployment": "jelly"}),
        json!({"deployment": "jelly", "relay": "wss://relay.example/v1/connect"}),
    ] {
        assert!(read(alone).unwrap_err().at.starts_with("deployment: "));
    }
    assert_eq!(read(json!({"deployment": "toast"})).unwrap_err().at, "deployment");
    // Without a host, a group may use the agent socket in any realm.
    read(json!({"realm": realm(), "label": "desk", "ipc": {"agentGroup": 5}})).unwrap();
}

#[test]
fn keychain_setting_is_accepted_only_on_supported_platforms() {
    let keychain = json!({"identity": {"store": "keychain"}});
    assert_eq!(read(keychain).is_ok(), cfg!(any(target_os = "macos", target_os = "linux")));
}

#[test]
fn writing_the_membership_keeps_everything_else() {
    let file = json!({"later": {"x": 1}, "relay": "wss://old.example/v1/connect"});
    let written = DaemonConfig::with_membership(
        file.as_object().unwrap(),
        &RelayUrl::parse("wss://relay.example/v1/connect").unwrap(),
        &PersonId::parse("bob").unwrap(),
        &Label::parse("desk").unwrap(),
    );
    assert_eq!(
        Value::Object(written),
        json!({"later": {"x": 1}, "relay": "wss://relay.example/v1/connect",
               "person": "bob", "label": "desk"})
    );
}

#[test]
fn writing_the_realm_and_its_host_keeps_everything_else() {
    let file = json!({"later": {"x": 1}, "wake": {"bridge": false}});
    let pins = DirectoryPins::read(&realm()).unwrap();
    let pinned = DaemonConfig::with_realm(file.as_object().unwrap(), &pins);
    let hosted = DaemonConfig::with_deployment(&pinned, Deployment::Jelly);
    let expected = json!({
        "later": {"x": 1}, "wake": {"bridge": false}, "realm": realm(), "deployment": "jelly",
    });
    assert_eq!(Value::Object(hosted), expected);
    let (config, _) = read(expected).unwrap();
    assert_eq!(config.realm, Some(pins));
}
