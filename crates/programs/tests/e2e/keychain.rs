//! Tests `identity migrate` and a daemon whose keys are in a keychain, against a mock
//! `/usr/bin/security`.
//! Spec: §3, §12 "Key storage"

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use messaging_testkit::programs::CommandOutput;
use serde_json::Value;

use crate::harness::{E2eDevice, E2eFixture, OutputExt as _, command, failure, run};

/// A mock of `security` that keeps each item in a file next to the script, records its arguments,
/// and exits with the real program's statuses.
const SECURITY: &str = r#"#!/bin/sh
cd "$(dirname "$0")" || exit 1
echo "$*" >> arguments
[ -e locked ] && exit 36
if [ "$1" = -i ]; then read -r line || exit 0; eval "set -- $line"; fi
action=$1 item=items/$3.$5
case $action in
add-generic-password)
    [ -e "$item" ] && exit 45
    while [ "$1" != -w ]; do shift; done
    printf '%s\n' "$2" > "$item" ;;
find-generic-password) cat "$item" || exit 44 ;;
delete-generic-password) rm "$item" || exit 44 ;;
*) exit 1 ;;
esac
"#;

const VARIABLE: &str = "MESSAGING_DEBUG_SECURITY";

/// The mock keychain's folder.
struct MockKeychainFolder(PathBuf);

impl MockKeychainFolder {
    fn of(fixture: &E2eFixture, machine: &mut E2eDevice) -> Self {
        let keychain = Self(fixture.path().join("keychain"));
        fs::create_dir_all(keychain.0.join("items")).unwrap();
        fs::write(keychain.program(), SECURITY).unwrap();
        fs::set_permissions(keychain.program(), fs::Permissions::from_mode(0o700)).unwrap();
        machine.daemon().set_variables(&[(VARIABLE, keychain.program().display().to_string())]);
        keychain
    }

    fn program(&self) -> PathBuf {
        self.0.join("security")
    }

    fn run(&self, machine: &E2eDevice, args: &[&str]) -> CommandOutput {
        let mut command = command(machine.home(), args);
        command.env(VARIABLE, self.program());
        run(command, b"")
    }

    fn migrate(&self, machine: &E2eDevice, to: &str) -> CommandOutput {
        self.run(machine, &["identity", "migrate", "--to", to])
    }

    fn items(&self) -> Vec<Value> {
        let files = fs::read_dir(self.0.join("items")).unwrap();
        files.map(|file| json(file.unwrap().path())).collect()
    }
}

fn json(path: PathBuf) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

fn identity(machine: &E2eDevice) -> Value {
    json(machine.home().join("identity.json"))
}

#[test]
fn keys_move_to_the_keychain_rotate_there_and_move_back() {
    let (fixture, mut alice, bob) = E2eFixture::alice_and_bob();
    let keychain = MockKeychainFolder::of(&fixture, &mut alice);
    let keys = identity(&alice);
    assert_eq!(keychain.migrate(&alice, "keychain").failure().1, "invalid_state", "a daemon runs");
    alice.stop();
    for start in ["Moved the private keys to the default", "The private keys are already in"] {
        let moved = keychain.migrate(&alice, "keychain");
        assert!(moved.status == 0 && moved.stdout.starts_with(start), "{moved:?}");
    }
    assert_eq!(keychain.items(), std::slice::from_ref(&keys));
    for private in ["signingKey", "encKey", "xwingKey", "pending"] {
        assert!(
            keys.get(private).is_some() && identity(&alice).get(private).is_none(),
            "{private}"
        );
    }

    alice.start_connected();
    alice.ok(&["identity", "rotate-enc"]);
    let [rotated] = &keychain.items()[..] else { panic!("not one item") };
    assert_eq!(rotated["retained"][0]["encKey"], keys["encKey"]);
    assert_eq!(rotated["retained"][0]["xwingKey"], keys["xwingKey"]);
    assert_eq!(alice.json(&["identity", "show"])["identity"]["enc"], rotated["enc"]);
    assert_eq!(identity(&alice)["enc"], rotated["enc"]);
    let mut api = alice.agent_known_to(&bob, "alice/api@laptop");
    bob.agent("desk").send("alice/api", "hello");
    assert_eq!(api.holds(1), ["hello"]);
    alice.stop();

    let moved = keychain.migrate(&alice, "file");
    assert_eq!(moved.stdout, "Moved the private keys to identity.json.\n", "{moved:?}");
    assert_eq!((&identity(&alice), keychain.items().len()), (rotated, 0));
    let arguments = fs::read_to_string(keychain.0.join("arguments")).unwrap();
    assert!(!arguments.contains(keys["signingKey"].as_str().unwrap()));
}

#[test]
fn a_locked_keychain_stops_the_daemon_and_changes_nothing() {
    let (fixture, mut alice) = E2eFixture::alice_alone();
    let keychain = MockKeychainFolder::of(&fixture, &mut alice);
    alice.stop();
    assert_eq!(keychain.migrate(&alice, "keychain").status, 0);
    let pointer = identity(&alice);
    fs::write(keychain.0.join("locked"), "").unwrap();
    for ran in [keychain.run(&alice, &["daemon", "start"]), keychain.migrate(&alice, "file")] {
        assert_eq!(ran.failure().1, "invalid_state");
        assert!(ran.stderr.contains("security unlock-keychain"), "{ran:?}");
    }
    assert_eq!((identity(&alice), keychain.items().len()), (pointer, 1));

    #[cfg(not(target_os = "macos"))]
    assert!(alice.run(&["daemon", "start"]).stderr.contains("Secret Service does not answer"));
}

#[test]
fn a_migration_that_cannot_work_is_refused_clearly() {
    let fixture = E2eFixture::new();
    let migrate = |machine: &E2eDevice, flags: &[&str]| {
        machine.run(&[&["identity", "migrate", "--to"], flags].concat())
    };
    assert_eq!(migrate(&fixture.machine("new"), &["file"]).failure().1, "no_identity");
    let mut alice = fixture.founder("alice", "laptop");
    alice.stop();
    let keys = identity(&alice);
    for flags in [&["file", "--prompt"][..], &["keychain", "--keychain", "/nonexistent"]] {
        assert_eq!(migrate(&alice, flags).failure(), failure(2, "invalid_request"));
    }
    #[cfg(not(target_os = "macos"))]
    {
        let refused = migrate(&alice, &["keychain"]);
        assert_eq!(refused.failure(), failure(1, "invalid_request"));
        assert!(refused.stderr.contains("Secret Service does not answer"), "{refused:?}");
    }
    assert_eq!(identity(&alice), keys);
}
