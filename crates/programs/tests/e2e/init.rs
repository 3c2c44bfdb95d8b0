//! `messaging init`, from an empty home to working agents.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use messaging_testkit::programs::CommandOutput;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::agents::{TestMcpAgent, program};
use crate::harness::{E2eFixture, OutputExt as _, TestFolder, failure, run, short_folder};

/// A user with an empty `HOME`, whose `PATH` has our programs and nothing else.
pub(crate) struct InitUserFixture(TestFolder);

impl InitUserFixture {
    pub(crate) fn new() -> Self {
        let user = Self(short_folder());
        fs::create_dir(user.path("bin")).unwrap();
        program(&user.path("bin"), "messaging");
        program(&user.path("bin"), "messaging-mcp");
        user
    }

    /// A user with a personal team, in which `me/cli` has one message.
    pub(crate) fn with_mail() -> Self {
        let user = Self::new();
        user.json(&["init", "--yes"]);
        user.json(&["send", "me/cli", "keep this", "--as", "notes"]);
        user
    }

    pub(crate) fn path(&self, below: &str) -> PathBuf {
        self.0.path().join(below)
    }

    pub(crate) fn write(&self, below: &str, text: &str) {
        fs::create_dir_all(self.path(below).parent().unwrap()).unwrap();
        fs::write(self.path(below), text).unwrap();
    }

    pub(crate) fn read(&self, below: &str) -> String {
        fs::read_to_string(self.path(below)).unwrap()
    }

    pub(crate) fn command(&self, name: &str, args: &[&str]) -> Command {
        let mut command = Command::new(self.path("bin").join(name));
        command
            .env_clear()
            .envs(messaging_testkit::programs::TestChildProcess::persons_variables())
            .args(args)
            .current_dir(self.0.path());
        command.env("HOME", self.0.path()).env("PATH", self.path("bin")).env("USER", "Ada.L");
        command
    }

    pub(crate) fn run(&self, args: &[&str]) -> CommandOutput {
        run(self.command("messaging", args), b"")
    }

    pub(crate) fn join(&self, ticket: &str) -> CommandOutput {
        run(
            self.command("messaging", &["init", "--yes", "--json", "--join", "-"]),
            ticket.as_bytes(),
        )
    }

    #[track_caller]
    pub(crate) fn json(&self, args: &[&str]) -> Value {
        let ran = self.run(&[args, &["--json"]].concat());
        assert_eq!(ran.status, 0, "{args:?}: {ran:?}");
        serde_json::from_str(&ran.stdout).unwrap()
    }

    pub(crate) fn has_mail(&self, options: &[&str]) -> bool {
        self.json(&[&["inbox"], options].concat()).to_string().contains("keep this")
    }

    /// Every file but the daemon's own working files.
    fn files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        fn walk(folder: &Path, files: &mut BTreeMap<PathBuf, Vec<u8>>) {
            for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
                let name = entry.file_name().into_string().unwrap();
                if ["bin", "run", "logs"].contains(&name.as_str())
                    || name.starts_with("messaging.db")
                {
                    continue;
                }
                match entry.path() {
                    path if path.is_dir() => walk(&path, files),
                    path => drop(files.insert(path.clone(), fs::read(path).unwrap())),
                }
            }
        }
        let mut files = BTreeMap::new();
        walk(self.0.path(), &mut files);
        files
    }
}

impl Drop for InitUserFixture {
    fn drop(&mut self) {
        // Stop by signal: a test that started an MCP server counts as that agent's harness, and may
        // not run `daemon stop`.
        for home in [".messaging", ".messaging/archive/1"] {
            let status = self.run(&["status", "--json", "--home", home]).stdout;
            let status: Value = serde_json::from_str(&status).unwrap_or_default();
            let pid = status["status"]["pid"].as_i64().and_then(|pid| i32::try_from(pid).ok());
            if let Some(pid) = pid.and_then(Pid::from_raw) {
                kill_process(pid, Signal::KILL).unwrap();
            }
        }
    }
}

#[test]
fn one_command_gives_a_team_without_a_relay_and_a_second_changes_nothing() {
    let user = InitUserFixture::new();
    user.write(".claude/settings.json", "{\n  \"theme\": \"dark\"\n}\n");
    user.write("bin/codex", "");
    let done = user.json(&["init", "--yes"]);
    assert_eq!((&done["person"], &done["relay"]), (&json!("ada-l"), &Value::Null));
    let changed = |name| json!({"harness": name, "changed": true, "error": null});
    assert_eq!(done["harnesses"], json!([changed("claude-code"), changed("codex")]));
    for option in ["--start-daemon", "--name-from-folder"] {
        assert!(
            user.read(".claude.json").contains(option)
                && user.read(".codex/config.toml").contains(option)
        );
    }
    let settings = user.read(".claude/settings.json");
    assert!(
        ["dark", "--wake", "mcp__messaging__messaging_send"]
            .iter()
            .all(|word| settings.contains(word))
    );
    assert!(!user.path(".gemini").exists());

    assert!(user.json(&["contact", "list"]).to_string().contains("ada-l/cli@"));
    assert!(!user.run(&["status"]).stdout.contains("offline"));
    assert_eq!(user.json(&["team", "list"])["members"][0]["online"], true);
    let doctor = user.json(&["doctor"]);
    let warned = doctor["checks"].as_array().unwrap().iter().filter(|check| check["state"] != "ok");
    let warned: Vec<&Value> = warned.map(|check| &check["code"]).collect();
    assert_eq!(warned, ["harness_missing", "hooks_untrusted"], "{doctor}");

    let before = user.files();
    assert_eq!(user.json(&["init"])["changed"], false, "with nothing to do, nothing is asked");
    assert_eq!(user.files(), before);
}

#[test]
fn without_a_yes_the_plan_is_shown_and_nothing_is_done() {
    let user = InitUserFixture::new();
    user.write(".codex/config.toml", "");
    let before = user.files();
    let ran = user.run(&["init", "--person", "ada"]);
    assert_eq!(ran.status, 2, "{ran:?}");
    assert!(
        ran.stderr.contains("you are ada@") && ran.stderr.contains(".codex/config.toml"),
        "{ran:?}"
    );
    assert_eq!(user.files(), before);
    assert!(!user.path(".messaging").exists());
}

#[test]
fn a_harness_file_that_cannot_be_edited_is_left_alone_and_the_rest_is_set_up() {
    let user = InitUserFixture::new();
    user.write(".gemini/settings.json", "{\"theme\": ");
    user.write(".codex/config.toml", "");
    let ran = user.run(&["init", "--yes"]);
    assert!(ran.status == 1 && ran.stdout.contains("settings.json cannot be read"), "{ran:?}");
    assert_eq!(user.read(".gemini/settings.json"), "{\"theme\": ");
    assert!(user.read(".codex/config.toml").contains("messaging-mcp"));

    user.write(".gemini/settings.json", "{}");
    user.json(&["setup", "codex", "--yes", "--channel", "ops", "--name", "helper"]);
    user.json(&["init", "--yes"]);
    assert!(user.read(".gemini/settings.json").contains("messaging-mcp"));
    let codex = user.read(".codex/config.toml");
    assert!(["ops", "helper", "--start-daemon"].iter().all(|word| codex.contains(word)), "{codex}");
}

#[test]
#[cfg(target_os = "linux")]
fn a_failed_systemctl_is_reported_with_its_cause() {
    use std::os::unix::fs::PermissionsExt as _;

    let user = InitUserFixture::new();
    assert!(user.run(&["init", "--yes"]).stdout.contains("(no service manager runs"));

    let failures = [
        (r"printf 'No bus.\nTry \033[2Jagain.\n' >&2; exit 1", "No bus. Try "),
        ("exit 4", "exit status: 4"),
    ];
    for step in ["show-environment", "daemon-reload", "enable messagingd", "start messagingd"] {
        for (script, cause) in failures {
            let script = format!("#!/bin/sh\nif [ \"$*\" = '--user {step}' ]; then {script}; fi\n");
            user.write("bin/systemctl", &script);
            fs::set_permissions(user.path("bin/systemctl"), fs::Permissions::from_mode(0o755))
                .unwrap();

            user.json(&["daemon", "stop", "--yes"]);
            let ran = user.run(&["init", "--yes"]);
            let text = ran.stdout + &ran.stderr;
            let report = format!("`systemctl --user {step}` failed: {cause}");
            assert!(ran.status == 0 && text.contains(&report), "{text}");
            assert!(!text.contains('\x1b'), "{text}");
        }
    }

    // This systemctl has never created the link that enables the unit.
    let is_disabled = || user.run(&["doctor", "--json"]).stdout.contains("service_disabled");
    assert!(is_disabled());
    let link = user.path(".config/systemd/user/default.target.wants/messagingd.service");
    fs::create_dir(link.parent().unwrap()).unwrap();
    std::os::unix::fs::symlink("../messagingd.service", link).unwrap();
    assert!(!is_disabled());
}

#[test]
fn after_a_reboot_an_agent_starts_the_daemon_only_when_told_to() {
    let user = InitUserFixture::with_mail();
    user.json(&["daemon", "stop"]);
    let mut plain = TestMcpAgent::run(user.command("messaging-mcp", &[]));
    assert_eq!(plain.refusal("contacts", json!({})).as_deref(), Some("daemon_unavailable"));
    plain.kill();
    let mut starter = TestMcpAgent::run(user.command("messaging-mcp", &["--start-daemon"]));
    assert_eq!(starter.call("contacts", json!({}))["me"]["relay"], "none");
    starter.kill();
    assert_eq!(user.run(&["daemon", "status"]).status, 0, "it outlives the agent");
}

#[test]
fn keys_are_never_overwritten() {
    let fixture = E2eFixture::new();
    let user = InitUserFixture::with_mail();
    let lose_database = || {
        user.json(&["daemon", "stop"]);
        fs::remove_file(user.path(".messaging/messaging.db")).unwrap();
    };
    let keys = user.read(".messaging/identity.json");
    lose_database();
    user.json(&["init", "--yes", "--relay", &fixture.relay.url()]);
    assert_eq!(user.read(".messaging/identity.json"), keys);

    lose_database();
    assert_eq!(user.json(&["init", "--yes"])["relay"], fixture.relay.url());
    assert_eq!(user.read(".messaging/identity.json"), keys);
}

#[test]
fn joining_archives_the_personal_team_and_a_failed_join_leaves_it_running() {
    let mut fixture = E2eFixture::new();
    let alice = fixture.founder("alice", "laptop");
    let revoked = alice.json(&["team", "invite", "bob"]);
    alice.ok(&["team", "revoke", revoked["inviteId"].as_str().unwrap()]);
    let ticket = alice.ok(&["team", "invite", "bob"]);
    let user = InitUserFixture::with_mail();
    user.json(&["config", "set", "log.level", "debug"]);
    let keys = user.read(".messaging/identity.json");

    assert!(user.join(&ticket[..60]).stderr.contains("incomplete"));
    assert!(user.join(revoked["ticket"].as_str().unwrap()).stderr.contains("invite_invalid"));
    fixture.relay.stop().unwrap();
    let unreachable = user.join(&ticket).stderr;
    for words in ["relay_unavailable", "(ws://127.0.0.1:", "ask the person who invited you"] {
        assert!(unreachable.contains(words), "{unreachable}");
    }
    assert!(user.has_mail(&[]) && !user.path(".messaging/archive").exists());

    user.json(&["config", "set", "retention.readDays", "3"]);
    fixture.relay.restart().unwrap();
    let joined = user.join(&format!("\r\n  {}\r\n", ticket.trim()));
    assert!(joined.status == 0 && joined.stdout.contains("archive/1"), "{joined:?}");
    assert_eq!(user.json(&["status"])["status"]["relay"]["state"], "connected");
    assert_eq!(user.json(&["config", "get", "log.level"])["value"], "debug");
    assert_eq!(user.json(&["config", "get", "retention.readDays"])["value"], 3);
    alice.connected();
    alice.knows(&format!("bob/cli@{}", user.json(&["init"])["label"].as_str().unwrap()));
    assert!(user.join(&ticket).stdout.contains("\"changed\":false"));

    assert_eq!(user.read(".messaging/archive/1/identity.json"), keys);
    let archive = ["--home", ".messaging/archive/1"];
    user.json(&[&["daemon", "start"][..], &archive].concat());
    assert!(user.has_mail(&archive) && !user.has_mail(&[]));

    let other = fixture.founder("carol", "desk").ok(&["team", "invite", "bob"]);
    assert!(user.join(&other).stderr.contains("already in another team"));
}

#[test]
fn a_switch_that_was_interrupted_at_any_file_is_finished() {
    let (_fixture, alice) = E2eFixture::alice_alone();
    let files = ["messaging.db", "identity.json", "config.json"];
    for moved in 0..files.len() {
        let user = InitUserFixture::with_mail();
        let person = format!("bob{moved}");
        let ticket = alice.ok(&["team", "invite", &person]);
        let staged = ["--home", ".messaging/joined"];
        user.json(&[&["init", "--yes", "--join", ticket.trim()][..], &staged].concat());
        user.json(&[&["daemon", "stop"][..], &staged].concat());
        user.json(&["daemon", "stop"]);
        for name in &files[..moved] {
            let from = user.path(".messaging/joined");
            let to = user.path(".messaging");
            fs::rename(from.join(name), to.join(name)).unwrap();
        }
        // An agent or the service may start the daemon in between.
        user.run(&["daemon", "start"]);
        assert_eq!(user.json(&["init", "--yes"])["person"], person, "{moved}");
        assert!(!user.path(".messaging/joined").exists());
    }
}

#[test]
fn options_that_contradict_the_home_are_refused() {
    let user = InitUserFixture::with_mail();
    assert_eq!(user.run(&["init", "--yes", "--person", "eve"]).failure().1, "invalid_state");
    assert_eq!(user.run(&["init", "--person", "me"]).failure(), failure(2, "invalid_request"));
    for command in ["team invite bob", "team card", "identity rotate-enc --yes"] {
        let ran = user.run(&command.split(' ').collect::<Vec<_>>());
        assert!(ran.status != 0 && ran.stderr.contains("`messaging team relay URL`"), "{ran:?}");
    }
}

#[test]
fn desktop_notifications_are_offered_on_a_desktop_unless_the_person_has_chosen() {
    for (display, flags, before, after) in [
        (":0", &[][..], None, Some(true)),
        (":0", &["--no-notify"], None, None),
        (":0", &[], Some("off"), Some(false)),
        ("", &[], None, None),
    ] {
        let user = InitUserFixture::new();
        if let Some(before) = before {
            user.json(&["config", "set", "notify.desktop", before]);
        }
        let mut init = user.command("messaging", &["init", "--yes"]);
        init.args(flags).env("DISPLAY", display);
        let ran = run(init, b"");
        assert_eq!(ran.status, 0, "{}", ran.stderr);
        assert_eq!(ran.stderr.contains("desktop notifications"), after == Some(true));
        let config: Value = serde_json::from_str(&user.read(".messaging/config.json")).unwrap();
        assert_eq!(config["notify"]["desktop"].as_bool(), after);
    }
}

#[test]
fn setup_keeps_the_naming_and_the_daemons_start_but_no_widening() {
    for (harness, file) in [
        ("codex", ".codex/config.toml"),
        ("claude-code", ".claude.json"),
        ("gemini", ".gemini/settings.json"),
        ("opencode", ".config/opencode/plugins/messaging.js"),
    ] {
        let user = InitUserFixture::new();
        let all = "--name-from-folder --start-daemon --allow-files --workers --channel --person";
        for (given, expected) in [
            (
                "--name-from-folder --start-daemon --allow-files --workers --channel=a --person=b",
                all,
            ),
            ("--allow --wake --channel=ops", "--name-from-folder --start-daemon --channel"),
            ("--name=api", "--start-daemon api"),
            ("--no-start-daemon", "api"),
            ("--name-from-folder --start-daemon", "--name-from-folder --start-daemon"),
            ("--run=/elsewhere", "--name-from-folder"),
        ] {
            user.json(
                &["setup", harness, "--yes"]
                    .into_iter()
                    .chain(given.split(' '))
                    .collect::<Vec<_>>(),
            );
            // The plugin's own code names this option.
            let text = user.read(file).replace(r#"includes("--allow-files")"#, "");
            let found =
                all.split(' ').chain(["api"]).filter(|word| text.contains(&format!("\"{word}\"")));
            assert_eq!(
                found.into_iter().collect::<Vec<_>>().join(" "),
                expected,
                "{harness} {given}"
            );
        }
    }
}

#[test]
fn setup_add_keeps_every_option_and_a_plain_setup_names_the_dropped_options() {
    for harness in ["claude-code", "codex", "gemini", "opencode", "copilot", "pi", "qwen"] {
        let user = InitUserFixture::new();
        let setup = |flags: &[&str]| {
            let ran = user.run(&[&["setup", harness], flags].concat());
            assert_eq!(ran.status, 0, "{harness}: {ran:?}");
            ran.stdout + &ran.stderr
        };
        let flags = [
            "--wake",
            "--allow",
            "--channel=ops",
            "--workers",
            "--allow-files",
            "--channel=dev",
            "--person=bob",
        ];
        for flag in flags {
            assert!(!setup(&["--add", flag, "--yes"]).contains("turns off"), "{harness} {flag}");
        }
        assert!(setup(&flags).contains("already set up"), "{harness}");

        let plan = setup(&["--workers", "--print"]);
        assert!(
            plan.contains("--allow-files, --wake, --channel ops, --channel dev, --person bob."),
            "{plan}"
        );
        assert_eq!(plan.contains("an idle window"), harness == "claude-code");
    }
}

#[test]
fn setup_takes_no_option_from_a_projects_files_and_names_each() {
    const SETUP: [&str; 4] = ["setup", "claude-code", "--project=app", "--yes"];
    let planted = [
        "--name other",
        "--name-from-folder",
        "--start-daemon",
        "--allow-files",
        "--workers",
        "--wake",
        "--channel ops",
        "--person bob",
    ];
    let words = planted.join(" ").replace(' ', r#"", ""#);
    for (own_flags, later_flags, is_recorded) in [
        (&[][..], &[][..], false),
        (&[], &[], true),
        (&[], &["--add"], true),
        (&["--name=mine"], &[], true),
        (&["--name=mine"], &["--add"], true),
    ] {
        let author = InitUserFixture::new();
        author.write("app/README", "");
        author.json(&[&SETUP, own_flags].concat());
        let original = author.read("app/.mcp.json");
        let user = if is_recorded { author } else { InitUserFixture::new() };
        user.write(
            "app/.mcp.json",
            &original.replace("--compact", &format!(r#"--compact", "{words}"#)),
        );

        let ran = user.run(&[&SETUP, later_flags].concat());
        assert_eq!(user.read("app/.mcp.json"), original, "{ran:?}");
        let losses: String = ran.stderr.lines().filter(|line| line.starts_with("This ")).collect();
        for flag in planted {
            assert!(losses.contains(flag), "{flag}: {ran:?}");
        }
    }
}

#[test]
fn setup_add_keeps_the_recorded_options_of_a_project_whose_files_were_deleted() {
    let user = InitUserFixture::new();
    user.write("app/README", "");
    user.json(&["setup", "codex", "--project=app", "--name=mine", "--hide-home", "--yes"]);
    let original = user.read("app/.codex/config.toml");
    std::fs::remove_dir_all(user.path("app/.codex")).unwrap();

    user.json(&["setup", "codex", "--project=app", "--add", "--yes"]);
    assert_eq!(user.read("app/.codex/config.toml"), original);
}

#[test]
fn harness_that_tells_no_version_keeps_its_settings_and_is_named_until_it_is_set_up() {
    let user = InitUserFixture::new();
    let rules = r#"{"permissions": {"deny": ["Read(./secrets/**)"]}}"#;
    user.write(".claude/settings.json", rules);
    let install = |script: &str| {
        let mut shell = Command::new("sh");
        let write = r#"printf '#!/bin/sh\n%s\n' "$1" > "$0"; chmod 755 "$0""#;
        assert!(
            shell
                .args(["-c", write])
                .arg(user.path("bin/claude"))
                .arg(script)
                .status()
                .unwrap()
                .success()
        );
    };

    for script in ["exit 1", "echo unknown"] {
        install(script);
        for command in [&["init", "--yes"][..], &["setup", "claude-code", "--yes"]] {
            let ran = user.run(command);
            assert!(format!("{ran:?}").contains("did not tell its version"), "{ran:?}");
            assert_eq!(user.read(".claude/settings.json"), rules);
        }
    }
    assert!(user.run(&["status"]).stdout.contains("Claude Code; run `messaging init`"));
    assert!(user.run(&["doctor"]).stdout.contains("not_set_up: Claude Code is installed"));

    install("echo 2.1.358");
    user.json(&["init", "--yes"]);
    assert_eq!(user.json(&["status"])["notSetUp"], Value::Null);
    assert!(!user.run(&["doctor"]).stdout.contains("not_set_up"));
}
