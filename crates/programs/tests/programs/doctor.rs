//! Tests the findings of `doctor`: each has a code, an explanation and one next step.
//! Spec: §11

use std::os::unix::fs::PermissionsExt as _;

use messaging_client::testing::{FakeDaemon, Step, private_home};
use messaging_core::code::Code;
use messaging_ipc::error::Refusal;
use messaging_ipc::hello::Hello;
use messaging_ipc::methods::activity::Attention;
use messaging_testkit::programs::CommandOutput;
use serde_json::{Value, json};

use crate::asking::{MACHINE, ULID, device, health, notices, status};
use crate::run::{OutputExt as _, clean, messaging, on, ran};

/// Returns the first check with this ID.
fn found(ran: &CommandOutput, id: &str) -> Value {
    let document = ran.json();
    let checks = document["checks"].as_array().unwrap();
    checks.iter().find(|check| check["id"] == id).unwrap_or_else(|| panic!("{ran:?}")).clone()
}

/// Returns the relay check of `doctor` for a daemon whose connection failed for this cause.
fn relay_after(cause: Option<&'static str>) -> Value {
    let words = "the daemon's words";
    let daemon = FakeDaemon::start(move |method, _| match method {
        "daemon.status" => {
            let mut status = status(true);
            status["relay"] = json!({"url": "wss://relay.example/v1/connect", "state": "offline",
                "since": 1_767_225_600_000_u64, "lastError": words, "lastErrorAt": 1_767_225_600_000_u64});
            if let Some(cause) = cause {
                status["relayCause"] = cause.into();
            }
            Step::Result(status)
        }
        "daemon.health" => Step::Result(health()),
        "device.status" => Step::Result(device()),
        "team.join" | "team.create" => Step::Refuse(Refusal::Call {
            code: Code::RelayUnavailable,
            message: words.into(),
            field: None,
            retry_after_ms: None,
            kind: cause,
        }),
        "approval.list" => Step::Result(json!({"approvals": [], "ended": [], "away": false})),
        "notice.list" => Step::Result(notices(0, 0)),
        "request.list" => Step::Result(json!({"requests": []})),
        "agents.list" => Step::Result(json!({"agents": []})),
        "agents.tasks" => Step::Result(json!({"tasks": [], "total": 0})),
        "agents.attention" => Step::Result(json!(Attention::default())),
        other => panic!("{other}"),
    });
    let ran = on(daemon.home(), &["doctor", "--json"]);
    assert_eq!(ran.status, 9, "{ran:?}");
    let check = found(&ran, "relay");
    assert_eq!(check["state"], "fail");
    // The human-readable output matches, with one next step under `--full`.
    let plain = on(daemon.home(), &["doctor", "--full"]);
    let line = match check["code"].as_str() {
        Some(code) => format!("fail  relay: {code}: "),
        None => "fail  relay: ".to_owned(),
    };
    assert!(plain.stdout.contains(&line), "{plain:?}");
    let next = format!("      Next: {}\n", check["next"].as_str().unwrap());
    assert!(plain.stdout.contains(&next), "{plain:?}");
    // `status` and a failed join or create name the same cause and the same step.
    if let (Some(_), Some(next)) = (check["code"].as_str(), check["next"].as_str()) {
        let join = ["team", "join", "--label", "desk"];
        let joined = crate::run::fed(daemon.home(), b"messaging1.eyJzZWNyZXQiOiJ4In0", &join);
        let create =
            "team create --relay wss://relay.example/v1/connect --name a --person b --label c";
        let created = on(daemon.home(), &create.split(' ').collect::<Vec<_>>());
        let status = on(daemon.home(), &["status"]);
        for text in [status.stdout + &status.stderr, joined.stderr, created.stderr] {
            assert!(text.contains(words) && text.contains(next), "{text}");
        }
    }
    check
}

#[test]
fn doctor_gives_each_relay_connection_problem_a_code_and_a_remedy() {
    for (cause, code, step) in [
        ("clock", "clock_skew", "set this device's date and time"),
        ("proxy_refused", "proxy_refused", "NO_PROXY"),
        ("proxy_password", "proxy_password", "HTTPS_PROXY"),
        ("proxy_unusable", "proxy_unusable", "HTTPS_PROXY"),
        ("certificate_unknown", "certificate_unknown", "SSL_CERT_FILE"),
        ("certificate_wrong", "certificate_wrong", "the relay's operator"),
        ("certificate_expired", "certificate_expired", "renew"),
        ("certificate_is_ca", "certificate_is_ca", "CA:FALSE"),
        ("other_relay", "relay_mismatch", "--relay-id"),
    ] {
        let check = relay_after(Some(cause));
        assert_eq!(check["code"], code, "{cause}");
        assert!(check["next"].as_str().unwrap().contains(step), "{check}");
        assert!(check["message"].as_str().unwrap().contains("wss://relay.example"), "{check}");
    }
    // A problem that only waiting can fix has no code.
    assert_eq!(relay_after(None)["code"], Value::Null);
}

#[test]
fn doctor_lists_a_duplicate_instance_before_the_relay_outage_it_causes() {
    let daemon = FakeDaemon::start(|method, _| match method {
        "daemon.status" => {
            let mut status = status(true);
            status["twinSince"] = json!(1_767_225_600_000_u64);
            status["relay"] = json!({"url": "wss://relay.example/v1/connect", "state": "offline"});
            Step::Result(status)
        }
        "daemon.health" => Step::Result(health()),
        "device.status" => Step::Result(device()),
        "notice.list" => Step::Result(notices(0, 0)),
        other => panic!("{other}"),
    });
    let ran = on(daemon.home(), &["doctor", "--json"]);
    let document = ran.json();
    let ids: Vec<&Value> =
        document["checks"].as_array().unwrap().iter().map(|check| &check["id"]).collect();
    let place = |id: &str| ids.iter().position(|found| **found == id).unwrap();
    assert!(place("twin") < place("relay"), "{ran:?}");
    assert_eq!(found(&ran, "relay")["next"], found(&ran, "twin")["next"]);
}

#[test]
fn doctor_reports_files_accessible_to_others_as_not_private() {
    let home = private_home();
    std::fs::write(home.path().join("identity.json"), "{}").unwrap();
    for (path, mode, id) in
        [("", 0o770, "home"), ("run", 0o707, "run"), ("identity.json", 0o644, "keys")]
    {
        let path = home.path().join(path);
        let before = std::fs::metadata(&path).unwrap().permissions();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).unwrap();
        let ran = on(home.path(), &["doctor", "--json"]);
        assert_eq!((ran.status, &found(&ran, id)["code"]), (9, &json!("not_private")), "{id}");
        std::fs::set_permissions(&path, before).unwrap();
    }
}

#[test]
fn doctor_reports_a_stale_lock() {
    let home = private_home();
    std::fs::write(home.path().join("run/messagingd.lock"), "999999\n").unwrap();
    let ran = on(home.path(), &["doctor", "--json"]);
    let check = found(&ran, "lock");
    assert_eq!(check["code"], "stale_lock");
    assert!(check["next"].as_str().unwrap().contains("messaging daemon start"));
}

#[test]
fn doctor_reports_a_daemon_of_another_version_or_no_daemon() {
    let hello = Hello { version: "0.0.9".into(), ..Hello::new(1, None) };
    let daemon = FakeDaemon::greeting(hello.line(), |_, _| Step::HangUp);
    let check = found(&on(daemon.home(), &["doctor", "--json"]), "daemon");
    assert_eq!((&check["state"], &check["code"]), (&json!("fail"), &json!("daemon_mismatch")));
    assert!(check["message"].as_str().unwrap().contains("0.0.9"), "{check}");
    let home = private_home();
    let check = found(&on(home.path(), &["doctor", "--json"]), "daemon");
    assert_eq!(check["code"], "daemon_unavailable");
}

#[test]
fn doctor_and_status_report_a_daemon_with_a_damaged_database() {
    let daemon = FakeDaemon::start(|method, _| match method {
        "daemon.status" => {
            let mut status = status(false);
            status["state"] = json!("starting");
            status["damaged"] = json!(true);
            Step::Result(status)
        }
        "daemon.health" => Step::Result(health()),
        _ => Step::Refuse(Refusal::code(Code::Internal)),
    });
    let ran = on(daemon.home(), &["doctor", "--json"]);
    assert_eq!((ran.status, &found(&ran, "store")["code"]), (9, &json!("store_damaged")));
    assert!(found(&ran, "store")["next"].as_str().unwrap().contains("messaging daemon repair"));
    let status = on(daemon.home(), &["status"]);
    assert_eq!(status.status, 0, "{status:?}");
    assert!(status.stdout.starts_with("Alarm\tthe database is damaged"), "{status:?}");
    assert!(!status.stdout.contains("not set up"), "{status:?}");
}

#[test]
fn doctor_reports_a_damaged_database_and_a_non_database_file() {
    let home = private_home();
    let store = home.path().join("messaging.db");
    let has_code = |code: &str| {
        let check = found(&on(home.path(), &["doctor", "--json"]), "store");
        assert_eq!((&check["state"], &check["code"]), (&json!("fail"), &json!(code)), "{check}");
    };
    std::fs::write(&store, "something else, and longer than a header of a database would be here")
        .unwrap();
    has_code("store_refused");
    std::fs::remove_file(&store).unwrap();
    assert_eq!(on(home.path(), &["daemon", "start"]).status, 0);
    assert_eq!(on(home.path(), &["daemon", "stop"]).status, 0);
    let mut bytes = std::fs::read(&store).unwrap();
    // Corrupt everything after the first page, which identifies the file type.
    bytes[8_192..].fill(0x5a);
    std::fs::write(&store, bytes).unwrap();
    has_code("store_damaged");
}

#[test]
fn doctor_names_each_configured_program_that_cannot_be_run() {
    for (id, setting) in [("judge", "judge.argv"), ("notify", "notify.command")] {
        let home = private_home();
        let plain_file = home.path().join("script");
        std::fs::write(&plain_file, "#!/bin/sh\n").unwrap();
        let shared_file = home.path().join("shared");
        std::fs::copy(&plain_file, &shared_file).unwrap();
        std::fs::set_permissions(&shared_file, std::fs::Permissions::from_mode(0o777)).unwrap();
        for program in [home.path().join("missing"), home.path().into(), plain_file, shared_file] {
            let set = on(home.path(), &["config", "set", setting, &json!([program]).to_string()]);
            assert_eq!(set.status, 0, "{set:?}");
            let check = found(&on(home.path(), &["doctor", "--json"]), id);
            assert_eq!(check["state"], "fail");
            assert!(check["next"].as_str().unwrap().contains(setting), "{check}");
        }
    }
}

/// A user with a project, and with every program on PATH.
struct DoctorUserFixture(tempfile::TempDir);

impl DoctorUserFixture {
    fn new() -> Self {
        let user = Self(private_home());
        let harnesses = ["claude", "codex", "gemini", "opencode", "copilot", "pi", "qwen"];
        for program in ["messaging", "messaging-mcp"].into_iter().chain(harnesses) {
            user.write(&format!("bin/{program}"), "");
        }
        user.write("project/.git", "");
        user
    }

    fn write(&self, file: &str, text: &str) {
        let path = self.0.path().join(file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    fn replace(&self, file: &str, old: &str, new: &str) {
        let text = std::fs::read_to_string(self.0.path().join(file)).unwrap();
        assert!(text.contains(old), "{text}");
        self.write(file, &text.replacen(old, new, 1));
    }

    fn run(&self, args: &[&str]) -> CommandOutput {
        let home = self.0.path();
        let mut command = clean(&messaging());
        command.env("HOME", home).env("PATH", home.join("bin")).current_dir(home.join("project"));
        ran(command.args(args))
    }

    fn set_up(&self, args: &[&str]) {
        let ran = self.run(&[&["setup", "--yes"], args].concat());
        assert_eq!(ran.status, 0, "{ran:?}");
    }

    /// The code of each check of a harness; `ok` for one that passed.
    fn findings(&self, harness: &str) -> Vec<String> {
        let report = self.run(&["doctor", "--json"]).json();
        let checks = report["checks"].as_array().unwrap().iter();
        let checks = checks.filter(|check| check["id"] == harness);
        checks.map(|check| check["code"].as_str().unwrap_or("ok").to_owned()).collect()
    }
}

#[test]
fn a_fresh_set_up_passes_in_each_scope_and_a_missing_program_does_not() {
    let user = DoctorUserFixture::new();
    for harness in ["claude-code", "opencode", "copilot", "pi", "qwen", "cursor", "vscode", "zed"] {
        assert!(user.findings(harness).is_empty());
        user.set_up(&[harness]);
        user.set_up(&[harness, "--project"]);
        let in_project = if harness == "qwen" { "hooks_untrusted" } else { "ok" };
        assert_eq!(user.findings(harness), ["ok", in_project], "{harness}");
    }
    user.set_up(&["opencode", "--project", "--remove"]);
    for program in ["bin/opencode", "bin/messaging-mcp"] {
        std::fs::remove_file(user.0.path().join(program)).unwrap();
    }
    assert_eq!(user.findings("opencode"), ["harness_missing", "program_missing"]);
}

#[test]
fn hook_program_of_another_version_is_reported_and_not_set_up() {
    let user = DoctorUserFixture::new();
    let install = |version: &str| {
        // Another test's child could inherit a file that this process writes, and leave it busy.
        let script = format!("printf '#!/bin/sh\\necho hooks {version}' > $0; chmod +x $0");
        let path = user.0.path().join("bin/messaging-harness");
        let written = std::process::Command::new("sh").args(["-c", &script]).arg(path).status();
        assert!(written.unwrap().success());
    };
    install(env!("CARGO_PKG_VERSION"));
    user.set_up(&["claude-code"]);
    assert_eq!(user.findings("claude-code"), ["ok"]);

    install("0.0.1");
    assert_eq!(user.findings("claude-code"), ["program_outdated"]);
    let fix = || {
        let ran = user.run(&["doctor", "--fix", "--yes"]);
        assert!(ran.stderr.contains("Set up Claude Code again"), "{ran:?}");
        assert_eq!(user.findings("claude-code"), ["ok"]);
        ran.stderr.contains("The hooks run `messaging`")
    };
    assert!(fix());

    install(env!("CARGO_PKG_VERSION"));
    assert!(!fix());
}

#[test]
fn status_and_send_warn_of_a_hook_program_that_is_set_up_and_does_not_run() {
    let agent = |name: &str, client: &str| {
        json!({"address": format!("alice/{name}@desk"), "person": "alice", "device": MACHINE, "label": "desk",
            "agent": name, "client": client, "state": "idle", "tier": "push", "since": 1, "online": true,
            "self": true, "features": []})
    };
    let daemon = FakeDaemon::start(move |method, params| match method {
        "session.register" => Step::Result(
            json!({"key": params["key"], "name": "cli", "takenOver": false, "unread": 0}),
        ),
        "msg.send" => Step::Result(json!({"results": [{"to": params["to"], "envelopeId": ULID,
            "messageId": ULID, "contextId": ULID, "stage": "delivered", "expect": "wake"}]})),
        "contacts.list" => Step::Result(json!({"conversations": [], "reach": [],
            "entries": [agent("web", "claude-code"), agent("api", "codex")]})),
        "daemon.status" => Step::Result(status(false)),
        "daemon.health" => Step::Result(health()),
        "device.status" => Step::Result(device()),
        "notice.list" => Step::Result(notices(0, 0)),
        _ => Step::Refuse(Refusal::code(Code::NotFound)),
    });
    let user = DoctorUserFixture::new();
    let bin = user.0.path().join("bin");
    let shell = |script: &str| {
        let mut command = std::process::Command::new("sh");
        command.args(["-c", script]).arg(messaging()).current_dir(&bin);
        assert!(command.status().unwrap().success(), "{script}");
    };
    let run = |args: &[&str]| {
        let mut command = clean(&bin.join("messaging"));
        command.env("HOME", user.0.path()).env("PATH", &bin);
        let ran = ran(command.arg("--home").arg(daemon.home()).args(args));
        assert!(!ran.stdout.is_empty(), "{ran:?}");
        ran.stdout
    };
    let warns = || {
        let warns = run(&["status"]).contains("their program is missing or damaged");
        let sent = run(&["send", "alice/web@desk", "hello"]);
        assert!(sent.contains(if warns { "damaged" } else { "will be woken" }), "{sent}");
        assert!(run(&["send", "alice/api@desk", "hello"]).contains("will be woken"));
        warns
    };
    shell("rm messaging && { ln $0 . || cp $0 .; }");
    assert!(!warns(), "no set-up names the program");

    shell("cp $0-harness .");
    user.set_up(&["claude-code"]);
    assert!(!warns());
    for damage in [": > messaging-harness", "rm messaging-harness"] {
        shell(damage);
        assert!(warns(), "{damage}");
    }
    user.set_up(&["claude-code"]);
    assert!(!warns(), "the hooks now run `messaging`");
}

#[test]
fn each_fault_of_a_set_up_is_named() {
    let claude = ".claude/settings.json";
    let gemini = ".gemini/settings.json";
    let qwen = ".qwen/settings.json";
    let plugin = r#"{"enabledPlugins": {"messaging@messaging": true},"#;

    for (harness, file, old, new, code) in [
        ("claude-code", claude, " --pointers", "", "setup_outdated"),
        ("claude-code", claude, "PostToolBatch", "Other", "setup_outdated"),
        ("claude-code", ".claude.json", "--compact", "--verbose", "setup_outdated"),
        ("claude-code", ".claude.json", "mcpServers", "other", "server_missing"),
        ("claude-code", claude, "\"hooks\"", "\"other\"", "hooks_missing"),
        ("claude-code", claude, " --wait-workers 600", "", "setup_outdated"),
        ("claude-code", claude, " --wait\"", "\"", "wake_incomplete"),
        ("claude-code", claude, "{", "{\"disableAllHooks\": true,", "hooks_off"),
        ("claude-code", claude, "{", plugin, "setup_doubled"),
        ("claude-code", claude, "{", "{,", "settings_invalid"),
        ("claude-code", claude, "{", r#"{"env": {"A": "1",},"#, "settings_invalid"),
        ("claude-code", claude, "{", "{ // mine", "settings_invalid"),
        ("claude-code", claude, "{", r#"{"cleanupPeriodDays": 0,"#, "settings_invalid"),
        ("qwen", qwen, r#""hooks": {"#, r#""hooks": {"disabled": ["messaging"],"#, "hooks_off"),
        ("qwen", qwen, r#""name":"#, r#""enabled": false, "name":"#, "hooks_off"),
        ("qwen", qwen, "PostToolBatch", "Other", "setup_outdated"),
        ("qwen", qwen, "{", r#"{"list": [1,],"#, "settings_invalid"),
        ("qwen", qwen, "{", r#"{"disableAllHooks": true,"#, "hooks_off"),
        ("qwen", qwen, "{", r#"{"mcp": {"excluded": ["messaging"]},"#, "server_off"),
        ("gemini", gemini, "{", r#"{"mcp": {"allowed": ["other"]},"#, "server_off"),
        ("codex", ".codex/config.toml", "hooks = true", "hooks = false", "hooks_off"),
        ("gemini", gemini, "inject", "silent", "wake_incomplete"),
        ("gemini", gemini, "{", "{\"hooksConfig\": {\"enabled\": false},", "hooks_off"),
        (
            "gemini",
            ".gemini/trustedFolders.json",
            "TRUST_FOLDER",
            "DO_NOT_TRUST",
            "folder_untrusted",
        ),
        ("opencode", ".config/opencode/plugins/messaging.js", "import ", "// ", "setup_outdated"),
    ] {
        let user = DoctorUserFixture::new();
        user.write(".gemini/trustedFolders.json", r#"{"/": "TRUST_FOLDER"}"#);
        user.set_up(&[harness, "--wake"]);
        user.replace(file, old, new);
        assert_eq!(user.findings(harness), [code], "{file}: {new}");
    }
}

#[test]
fn files_stay_guarded_when_the_persons_own_rule_approves_our_tools() {
    let rule = r#"{"permissions": {"allow": ["mcp__messaging__messaging_send"]}}"#;
    let geminis = r#"{"tools": {"allowed": ["mcp_messaging_messaging_send"]}}"#;
    for (harness, file, text) in [
        ("claude-code", ".claude/settings.json", rule),
        ("qwen", ".qwen/settings.json", rule),
        ("gemini", ".gemini/settings.json", geminis),
    ] {
        let user = DoctorUserFixture::new();
        user.write(".gemini/trustedFolders.json", r#"{"/": "TRUST_FOLDER"}"#);
        user.write(file, text);
        assert!(
            user.run(&["setup", harness, "--print"]).stdout.contains("--ask-files"),
            "{harness}"
        );
        user.set_up(&[harness]);
        assert_eq!(user.findings(harness), ["ok"], "{harness}");
    }
}

#[test]
fn setup_refuses_an_option_that_the_harness_does_not_support() {
    let user = DoctorUserFixture::new();
    let ran = user.run(&["setup", "cursor", "--wake", "--yes"]);
    assert!(
        ran.status == 2 && ran.stderr.contains("--wake is not supported for Cursor"),
        "{ran:?}"
    );
    assert!(user.findings("cursor").is_empty());
}
