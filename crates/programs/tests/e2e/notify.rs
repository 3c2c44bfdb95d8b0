//! Notifications through a real command and a real D-Bus session.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::harness::{E2eDevice, E2eFixture, wait};

fn configure(machine: &mut E2eDevice, notify: &Value) {
    machine.stop();
    machine.ok(&["config", "set", "notify", &notify.to_string()]);
    machine.start_connected();
}

/// Waits for the `n`th line of a file, from 0.
fn line(file: &Path, n: usize) -> Value {
    wait("a notification", || {
        serde_json::from_str(fs::read_to_string(file).ok()?.lines().nth(n)?).ok()
    })
}

#[test]
fn the_command_hears_of_each_kind_without_text_and_nothing_of_chatter_or_muted_people() {
    let (fixture, alice, mut bob) = E2eFixture::alice_and_bob();
    let file = fixture.path().join("told");
    configure(&mut bob, &json!({"command": ["/bin/sh", "-c", r#"cat >> "$0""#, file]}));
    let mut seen = 0;
    let mut expect = |kind: &str, title: &str| {
        let told = line(&file, seen);
        seen += 1;
        let shown = json!([told["kind"], told["title"], told["count"]]);
        assert_eq!(shown, json!([kind, title, 1]));
    };
    let arrives = |text: &str| {
        wait(text, || bob.ok(&["search", "secret"]).contains(text).then_some(()));
    };

    alice.ok(&["dm", "bob", "secret one"]);
    expect("message", "alice wrote to you");
    alice.ok(&["channel", "create", "ops", "bob"]);
    alice.ok(&["send", "#ops", "secret chatter about bob"]);
    arrives("chatter");
    alice.ok(&["send", "#ops", "secret\nfor @Bob."]);
    expect("mention", "alice mentioned you in #ops");

    bob.ok(&["grant", "mute", "alice", "--yes"]);
    alice.ok(&["dm", "bob", "secret muted"]);
    arrives("muted");
    bob.ok(&["inbox"]);
    bob.ok(&["send", "me/cli", "secret note", "--as", "notes"]);
    expect("agent", "bob/notes wrote to you");

    bob.ok(&["grant", "set", "alice", "--chat", "open", "--ask", "request", "--yes"]);
    let _api = bob.agent_known_to(&alice, "bob/api@desk");
    alice.ok(&["task", "send", "bob/api@desk", "secret task"]);
    expect("request", "alice/cli asks for your approval (messaging answer)");

    fixture.guest(&alice, "bob", "phone");
    expect("alarm", "An alert needs your attention");
    assert!(!fs::read_to_string(&file).unwrap().contains("secret"));
}

#[test]
fn a_failing_command_is_logged_without_the_preview() {
    let (fixture, mut alice) = E2eFixture::alice_alone();
    let file = fixture.path().join("told");
    let command = json!(["/bin/sh", "-c", r#"cat >> "$0"; exit 1"#, file]);
    configure(&mut alice, &json!({"command": command, "preview": true}));
    alice.ok(&["inbox"]);
    alice.ok(&["send", "me/cli", "secret note", "--as", "notes"]);
    assert_eq!(line(&file, 0)["text"], "secret note");
    let log = wait("the failure", || {
        let log = fs::read_to_string(alice.home().join("logs/messagingd.log")).ok();
        log.filter(|log| log.contains("notify.failed"))
    });
    assert!(!log.contains("secret"));
}

#[cfg(target_os = "linux")]
mod desktop {
    use std::process::{Child, Command};

    use super::*;
    use crate::harness::skip;

    struct NotifyTestProcess(Child);

    impl Drop for NotifyTestProcess {
        fn drop(&mut self) {
            let _ = (self.0.kill(), self.0.wait());
        }
    }

    /// Starts a program, and waits until its output has `ready`.
    fn start(program: &str, args: &[&str], output: &Path, ready: &str) -> NotifyTestProcess {
        let mut command = Command::new(Path::new("/usr/bin").join(program));
        command.env_clear().args(args).stdout(fs::File::create(output).unwrap());
        let running = NotifyTestProcess(command.spawn().unwrap());
        wait(program, || fs::read_to_string(output).ok().filter(|text| text.contains(ready)));
        running
    }

    #[test]
    fn the_session_bus_gets_the_text_as_text_from_either_program() {
        let needed = ["dbus-daemon", "dbus-monitor", "busctl", "gdbus"];
        if !needed.iter().all(|program| Path::new("/usr/bin").join(program).exists()) {
            return skip("dbus-daemon, dbus-monitor, busctl or gdbus is not installed");
        }
        for program in ["busctl", "gdbus"] {
            let fixture = E2eFixture::new();
            let folder = fixture.path();
            let calls = fixture.path().join("calls");
            let bus = format!("unix:path={}/bus", folder.display());
            let config = folder.join("bus.conf");
            // Without service folders, the bus does not start the host's notification server.
            let policy =
                r#"<allow send_destination="*" eavesdrop="true"/><allow eavesdrop="true"/>"#;
            let settings = format!(
                r#"<busconfig><listen>{bus}</listen><policy context="default">{policy}</policy></busconfig>"#
            );
            fs::write(&config, settings).unwrap();
            let args = ["--print-address", "--config-file", config.to_str().unwrap()];
            let _bus = start("dbus-daemon", &args, &folder.join("address"), "unix:");
            let _monitor = start("dbus-monitor", &["--address", &bus], &calls, "NameLost");

            std::os::unix::fs::symlink(format!("/usr/bin/{program}"), folder.join(program))
                .unwrap();
            let variables =
                [("DBUS_SESSION_BUS_ADDRESS", bus), ("PATH", folder.display().to_string())];
            let mut alice = fixture.founder("alice", "laptop");
            alice.ok(&["config", "set", "notify", r#"{"desktop": true, "preview": true}"#]);
            alice.stop();
            let alice = E2eDevice::with(alice.home(), &variables);
            alice.ok(&["inbox"]);
            alice.ok(&["send", "me/cli", "--as", "notes", "--", r#"-x <b>"é"</b> & 'a\n' $(id)"#]);
            let seen = wait("the call", || {
                fs::read_to_string(&calls).ok().filter(|seen| seen.contains("int32 -1"))
            });
            let (_, call) = seen.split_once("member=Notify\n").unwrap();
            let expected = [
                r#"string "messaging""#,
                "uint32 0",
                r#"string """#,
                r#"string "alice/notes wrote to you""#,
                r#"string "-x &lt;b&gt;"é"&lt;/b&gt; &amp; 'a\n' $(id)""#,
            ];
            assert_eq!(
                call.lines().take(5).map(str::trim).collect::<Vec<_>>(),
                expected,
                "{program}"
            );
        }
    }
}
