//! Tests the systemd and launchd service files for the daemon.

use std::path::{Path, PathBuf};
use std::process::Command;

use messaging_testkit::programs::CommandOutput;
use serde_json::Value;

use crate::run::{OutputExt as _, clean, messaging, ran};

/// A user with folders of their own.
struct ServiceUserFixture(tempfile::TempDir);

impl ServiceUserFixture {
    fn run(&self, args: &[&str]) -> CommandOutput {
        let mut command = clean(&messaging());
        command.env("HOME", self.0.path()).args(args);
        ran(&mut command)
    }

    fn unit(&self) -> PathBuf {
        self.0.path().join(".config/systemd/user/messagingd.service")
    }
}

fn user() -> ServiceUserFixture {
    ServiceUserFixture(tempfile::tempdir().unwrap())
}

const ON_SYSTEMD: [&str; 4] = ["daemon", "install", "--keeper", "systemd"];

#[test]
fn a_unit_is_written_once_and_removed_again() {
    let user = user();
    let printed = user.run(&[&ON_SYSTEMD[..], &["--print"]].concat());
    assert_eq!(printed.status, 0, "{printed:?}");
    assert!(!user.unit().exists(), "printing writes nothing");

    let home = user.0.path().join(".messaging");
    let line = format!(
        "ExecStart=@\"{}\" messagingd --home \"{}\"",
        messaging().display(),
        home.display()
    );
    assert!(printed.stdout.lines().any(|at| at == line), "{printed:?}");

    let written = user.run(&ON_SYSTEMD);
    assert_eq!(written.status, 0, "{written:?}");
    assert!(written.stdout.contains("systemctl --user enable --now messagingd"));
    assert!(written.stdout.contains("loginctl enable-linger"), "what happens at logout");
    assert_eq!(std::fs::read_to_string(user.unit()).unwrap(), printed.stdout);
    assert!(!home.exists(), "no home is made");

    let again = user.run(&[&ON_SYSTEMD[..], &["--json"]].concat());
    assert_eq!(again.json()["written"], false);

    // Enabling the unit creates a link, which must be removed with the file.
    let wants = user.unit().parent().unwrap().join("default.target.wants");
    std::fs::create_dir(&wants).unwrap();
    std::os::unix::fs::symlink(user.unit(), wants.join("messagingd.service")).unwrap();
    let remove = ["daemon", "uninstall", "--keeper", "systemd"];
    let would = user.run(&[&remove[..], &["--print"]].concat());
    assert!(would.stdout.contains("messagingd.service") && user.unit().exists());

    let removed = user.run(&remove);
    assert!(removed.stdout.contains("removed") && removed.stdout.contains("systemctl --user stop"));
    assert!(!user.unit().exists() && std::fs::read_dir(&wants).unwrap().next().is_none());

    let gone = user.run(&[&remove[..], &["--json"]].concat());
    assert_eq!((gone.status, &gone.json()["removed"]), (0, &Value::Bool(false)));
}

#[test]
fn a_file_that_somebody_else_wrote_is_left_alone() {
    let user = user();
    std::fs::create_dir_all(user.unit().parent().unwrap()).unwrap();
    std::fs::write(user.unit(), "[Unit]\nDescription=mine\n").unwrap();
    for act in ["install", "uninstall"] {
        let ran = user.run(&["daemon", act, "--keeper", "systemd"]);
        assert_eq!(ran.status, 1, "{ran:?}");
        assert!(ran.stderr.starts_with("invalid_state: ") && ran.stderr.contains("\nNext: "));
    }
    assert_eq!(std::fs::read_to_string(user.unit()).unwrap(), "[Unit]\nDescription=mine\n");
    // A file written by an older version counts as ours.
    let old = "# Written by `messaging daemon install`.\n[Unit]\nDescription=old\n";
    std::fs::write(user.unit(), old).unwrap();
    assert_eq!(user.run(&ON_SYSTEMD).status, 0);
    assert!(std::fs::read_to_string(user.unit()).unwrap().contains("ExecStart="));
}

#[test]
fn an_agent_of_launchd_names_the_program_and_the_home() {
    let user = user();
    let ran = user.run(&["daemon", "install", "--keeper", "launchd", "--home", "/srv/a&b"]);
    assert_eq!(ran.status, 0, "{ran:?}");
    let file = user.0.path().join("Library/LaunchAgents/org.messaging.messagingd.plist");
    let text = std::fs::read_to_string(file).unwrap();
    assert!(text.contains("<string>/srv/a&amp;b</string>"), "{text}");
    assert!(text.contains(&format!("<string>{}</string>", messaging().display())), "{text}");
    assert!(ran.stdout.contains("launchctl bootstrap"));
}

#[test]
fn a_rewritten_launchd_file_comes_with_the_command_that_unloads_the_old_one() {
    let user = user();
    let unloads =
        || user.run(&["daemon", "install", "--keeper", "launchd"]).stdout.contains("bootout");
    assert!(!unloads() && !unloads());

    let file = user.0.path().join("Library/LaunchAgents/org.messaging.messagingd.plist");
    let earlier = std::fs::read_to_string(&file).unwrap().replace("Interactive", "Background");
    std::fs::write(&file, earlier).unwrap();
    assert!(unloads());
}

/// Checks that systemd accepts the unit.
#[test]
fn systemd_understands_the_unit() {
    let user = user();
    assert_eq!(user.run(&ON_SYSTEMD).status, 0);
    let verified = verify(&user.unit(), user.0.path());
    match verified {
        Err(why) => std::io::Write::write_all(
            &mut std::io::stderr(),
            format!("skipped: {why}\n").as_bytes(),
        )
        .unwrap(),
        Ok(output) => {
            let words = String::from_utf8_lossy(&output.stderr).into_owned();
            let name = "messagingd.service";
            assert!(output.status.success() && !words.contains(name), "{words}");
        }
    }
}

fn verify(unit: &Path, runtime: &Path) -> Result<std::process::Output, String> {
    // `--man=no`, because installing the man pages is the packager's job.
    let output = Command::new("systemd-analyze")
        .args(["verify", "--user", "--man=no"])
        .arg(unit)
        .env("XDG_RUNTIME_DIR", runtime)
        .output()
        .map_err(|error| format!("systemd-analyze does not run here: {error}"))?;
    let words = String::from_utf8_lossy(&output.stderr);
    if words.contains("Failed to initialize manager") || words.contains("Failed to connect") {
        return Err(format!("systemd-analyze finds no manager here: {words}"));
    }
    Ok(output)
}

#[test]
fn each_home_has_a_service_of_its_own() {
    for manager in ["systemd", "launchd"] {
        let user = user();
        let on = |verb, home: &str| {
            let ran = user.run(&["daemon", verb, "--keeper", manager, "--home", home, "--json"]);
            PathBuf::from(ran.json()["file"].as_str().unwrap())
        };
        // The second path is a prefix of the first.
        let first = on("install", "/srv/team");
        let second = on("install", "/srv/t");
        let text = std::fs::read_to_string(&second).unwrap();
        assert!(std::fs::read_to_string(&first).unwrap().contains("/srv/team") && first != second);
        let name = second.file_stem().unwrap().to_str().unwrap();
        assert_eq!(text.contains(name), manager == "launchd", "a label is its file's name");
        assert_eq!(on("install", "/srv/team/"), first);
        on("uninstall", "/srv/other");
        assert_eq!(on("uninstall", "/srv/team"), first);
        assert!(!first.exists() && second.exists());
        assert_eq!(on("uninstall", "/srv/t"), second);
    }
}

#[test]
fn launchd_is_not_asked_to_retry_a_start_that_cannot_work() {
    let home = messaging_client::testing::private_home();
    std::fs::write(home.path().join("config.json"), "{").unwrap();
    for (flags, status) in [(&[][..], 78), (&["--launchd"], 0)] {
        let mut daemon = clean(Path::new(env!("CARGO_BIN_EXE_messagingd")));
        let ended = ran(daemon.arg("--home").arg(home.path()).args(flags));
        assert!(ended.status == status && ended.stderr.contains("config.json"), "{ended:?}");
    }
}
