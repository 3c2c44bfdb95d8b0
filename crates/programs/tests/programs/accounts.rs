//! Tests signing in to a key directory and managing devices there, against a scripted daemon.

use std::sync::atomic::{AtomicUsize, Ordering};

use messaging_client::testing::{FakeDaemon, Step};
use messaging_core::code::Code;
use messaging_ipc::error::Refusal;
use serde_json::{Value, json};

use crate::asking::{MACHINE, health, notices, status};
use crate::run::{OutputExt as _, fed, params, with};
use crate::terminal::{calls, command, played, typed};

const PHONE: &str = "2qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURoI";
const ME: &str = "p_aaaaaaaaaaaaaaaaaaaaaaaaaa";
const LINK: &str = "messaging-link.eyJkZXZpY2UiOiJ4In0";
const SAS: &str = "123456";
/// A time far in the future.
const LATE: u64 = 4_000_000_000_000;

/// Returns the daemon status and device status of a daemon in a directory.
pub(crate) fn in_directory(binding: &str) -> (Value, Value) {
    let mut status = status(false);
    status["realm"] = json!({"kind": "directory", "id": MACHINE});
    status["relay"] =
        json!({"url": "wss://relay.example/v1/connect", "state": "connected", "since": 1});
    let mut device = json!({"kind": "directory", "realm": MACHINE, "device": MACHINE, "binding": binding,
        "fingerprint": "d75a-9801-82b1", "head": {"size": 9, "root": MACHINE, "ts": 1_767_225_600_000_u64}});
    if binding == "bound" || binding == "attest-due" {
        status["identity"] =
            json!({"device": MACHINE, "person": ME, "label": "desk", "enc": MACHINE});
        device["person"] = json!(ME);
        device["label"] = json!("desk");
        device["deviceKind"] = json!("server");
    }
    (status, device)
}

fn start(purpose: &str) -> Value {
    json!({"purpose": purpose, "verificationUri": "https://id.example/link", "userCode": "WDJB-MJHT",
        "fingerprint": "d75a-9801-82b1", "expires": LATE, "interval": 5})
}

fn pending(purpose: &str) -> Value {
    let mut state = start(purpose);
    state["state"] = json!("pending");
    state
}

fn done(purpose: &str) -> Value {
    json!({"state": "done", "purpose": purpose, "person": ME, "device": MACHINE, "seq": 1})
}

fn me() -> Value {
    json!({"person": {"person": ME, "name": "Alice Smith", "handle": "alice", "email": "alice@example.org",
        "org": "example.org", "relation": "self"}, "devices": []})
}

fn devices() -> Value {
    let device = |id: &str, label: &str| {
        json!({"device": id, "label": label, "kind": "laptop", "vouch": "jelly",
        "via": "browser", "current": true, "since": 1_767_225_600_000_u64})
    };
    let mut own = device(MACHINE, "desk");
    own["self"] = json!(true);
    json!({"devices": [own, device(PHONE, "phone")]})
}

/// Starts a mock daemon in a directory on which every action succeeds. A sign-in is pending at the
/// first poll and done at the second.
fn daemon(binding: &'static str) -> FakeDaemon {
    let looks = AtomicUsize::new(0);
    let replaced = AtomicUsize::new(0);
    FakeDaemon::start(move |method, params| match method {
        "daemon.status" => Step::Result(in_directory(binding).0),
        "daemon.health" => Step::Result(health()),
        "device.status" => Step::Result(in_directory(binding).1),
        "notice.list" => Step::Result(notices(0, 0)),
        "people.get" => Step::Result(me()),
        "device.login" => {
            let removes = params.get("remove").is_some();
            Step::Result(start(if removes { "remove" } else { "attest" }))
        }
        "device.login.status" => {
            let is_first = looks.fetch_add(1, Ordering::Relaxed).is_multiple_of(2);
            Step::Result(if is_first { pending("attest") } else { done("attest") })
        }
        "device.login.cancel" => Step::Result(json!({"ok": true})),
        "device.link" => Step::Result(
            json!({"link": LINK, "sas": SAS, "expires": LATE, "fingerprint": "d75a-9801-82b1"}),
        ),
        "device.approve.preview" => {
            let fingerprint = messaging_core::keys::fingerprint(&PHONE.parse().unwrap());
            Step::Result(json!({"device": PHONE, "label": "phone", "kind": "other", "sas": SAS,
                "fingerprint": fingerprint}))
        }
        "device.approve" if params["sas"] == SAS => {
            Step::Result(json!({"person": ME, "device": PHONE, "label": "phone", "seq": 2}))
        }
        "device.approve" => Step::Refuse(Refusal::field("sas", "these are not the link's digits")),
        "device.list" => Step::Result(devices()),
        "device.remove.preview" => {
            Step::Result(json!({"label": "phone", "vouch": "jelly", "current": true,
            "self": false, "since": 1_767_225_600_000_u64}))
        }
        "device.remove" => Step::Result(json!({"device": params["device"], "seq": 3})),
        "device.bind" => Step::Result(json!({"person": ME, "device": MACHINE, "seq": 0})),
        "identity.replace.preview" => {
            Step::Result(json!({"predecessor": {"device": PHONE, "label": "desk",
            "vouch": "jelly", "current": true}, "alarm": "restored", "signIns": 2, "sentence": "Replace these keys."}))
        }
        "identity.replace" => match replaced.fetch_add(1, Ordering::Relaxed) {
            0 | 1 => {
                let mut step = start("replace");
                step["state"] = json!("sign-in");
                step["device"] = json!(MACHINE);
                Step::Result(step)
            }
            _ => Step::Result(
                json!({"state": "done", "person": ME, "device": MACHINE, "predecessor": PHONE, "seq": 5}),
            ),
        },
        "directory.erase.preview" => {
            Step::Result(json!({"person": ME, "devices": devices()["devices"], "signIns": 1,
            "perDay": 10, "lost": "All of it.", "kept": "What is here."}))
        }
        "directory.erase" => {
            let mut step = start("erase");
            step["state"] = json!("sign-in");
            Step::Result(step)
        }
        _ => Step::Refuse(Refusal::code(Code::NotFound)),
    })
}

/// Starts a mock daemon that belongs to no team or directory until it is asked to join a directory.
fn homeless() -> FakeDaemon {
    let joined = AtomicUsize::new(0);
    let found = json!({"realm": MACHINE, "relay": "wss://relay.example/v1/connect", "issuer": "https://id.example",
        "resource": "https://messaging.example", "key": PHONE, "fingerprint": "0123-4567-89ab", "orgDomains": ["example.org"]});
    FakeDaemon::start(move |method, _| match method {
        "daemon.status" if joined.load(Ordering::Relaxed) == 0 => Step::Result(status(false)),
        "daemon.status" => Step::Result(in_directory("bound").0),
        "device.status" => Step::Result(json!({"kind": "directory", "binding": "none"})),
        "directory.find" => Step::Result(found.clone()),
        "directory.join" => {
            joined.store(1, Ordering::Relaxed);
            Step::Result(found.clone())
        }
        "device.login" => Step::Result(start("bind")),
        "device.login.status" => Step::Result(done("bind")),
        "people.get" => Step::Result(me()),
        _ => Step::Refuse(Refusal::code(Code::NotFound)),
    })
}

#[test]
fn a_directory_is_shown_before_a_home_joins_it() {
    for (answer, joins) in [("n\n", false), ("y\n", true)] {
        let daemon = homeless();
        let login = command(&daemon, &["login", "relay.example", "--label", "laptop"]);
        let (screen, exit) = typed(login, "[y/N]", answer);
        let asked = screen.split("[y/N]").next().unwrap();
        for shown in ["wss://relay.example/v1/connect", "https://id.example", "0123-4567-89ab"] {
            assert!(asked.contains(shown), "{screen}");
        }
        assert_eq!(calls(&daemon, "directory.join"), usize::from(joins), "{screen}");
        assert_eq!(calls(&daemon, "device.login"), usize::from(joins), "{screen}");
        assert_eq!(exit, Some(i32::from(!joins)), "{screen}");
        if joins {
            // The command joins the directory that it displayed.
            let join = params(&daemon, "directory.join");
            assert_eq!(join, json!({"url": "wss://relay.example/v1/connect", "realm": MACHINE}));
            assert_eq!(
                params(&daemon, "device.login"),
                json!({"label": "laptop", "kind": "laptop"})
            );
            assert!(screen.contains("Alice Smith (alice)"), "{screen}");
        }
    }
}

#[test]
fn a_home_in_no_directory_is_told_to_name_one_and_a_team_has_no_accounts() {
    let daemon = homeless();
    let ran = with(&daemon, &["login"]);
    assert_eq!(ran.status, 2, "{ran:?}");
    assert!(ran.stderr.contains("`messaging login relay.example`"), "{}", ran.stderr);
    let ran = with(&daemon, &["login", "relay.example"]);
    assert_eq!((ran.status, calls(&daemon, "directory.join")), (2, 0), "nobody could be asked");
    let daemon = FakeDaemon::start(|_, _| Step::Result(status(true)));
    let ran = with(&daemon, &["login", "relay.example", "--yes"]);
    assert_eq!(ran.status, 1, "{ran:?}");
    assert!(
        ran.stderr.starts_with("invalid_state: this messaging folder belongs to a team"),
        "{}",
        ran.stderr
    );
}

#[test]
fn a_sign_in_shows_page_code_and_fingerprint_and_no_link_with_the_code() {
    let signs_in = daemon("attest-due");
    let ran = with(&signs_in, &["login"]);
    insta::assert_snapshot!(
        "a_sign_in_shows_page_code_and_fingerprint",
        ran.transcript(signs_in.home())
    );
    for word in ran.stderr.split_whitespace().filter(|word| word.contains("://")) {
        assert!(!word.contains("WDJB"), "{word}");
    }
    // Stdout has one JSON document, and the instructions for the person still go to stderr.
    let ran = with(&signs_in, &["login", "--json", "--quiet"]);
    assert_eq!(ran.json(), done("attest"));
    assert!(ran.stderr.contains("WDJB-MJHT"), "{}", ran.stderr);
    let ran = with(&signs_in, &["login", "--no-wait", "--json"]);
    assert_eq!((ran.json(), ran.stderr.as_str()), (start("attest"), ""));
    // The device keeps its kind.
    assert_eq!(params(&signs_in, "device.login"), json!({"kind": "server"}));
    let elsewhere = with(&signs_in, &["login", "other.example"]);
    assert!(elsewhere.stderr.contains("another key directory"), "{}", elsewhere.stderr);
    assert_eq!(with(&signs_in, &["login", "cancel"]).status, 0);
}

#[test]
fn login_when_signed_in_says_so_and_repeats_only_on_request() {
    let daemon = daemon("bound");
    let ran = with(&daemon, &["login"]);
    assert_eq!((ran.status, calls(&daemon, "device.login")), (0, 0), "{ran:?}");
    assert!(ran.stdout.contains("Alice Smith (alice)"), "{ran:?}");
    assert!(ran.stderr.contains("already signed in"), "{ran:?}");
    assert_eq!(with(&daemon, &["login", "--json"]).json()["binding"], "bound");
    assert_eq!(with(&daemon, &["login", "--anew"]).status, 0);
    assert_eq!(calls(&daemon, "device.login"), 1);
}

#[test]
fn removed_device_is_told_to_use_another_home() {
    let daemon = daemon("removed");
    for args in [&["login"][..], &["link"]] {
        let ran = with(&daemon, args);
        assert_eq!(ran.status, 4, "{ran:?}");
        assert!(ran.stderr.contains("another folder (--home)"), "{ran:?}");
    }
    assert_eq!(calls(&daemon, "device.login") + calls(&daemon, "device.link"), 0);
}

#[test]
fn failed_sign_in_reports_the_cause_and_a_remedy() {
    for (state, exit, said) in [
        (
            json!({"state": "failed", "purpose": "bind", "code": "login_denied", "message": "it was denied"}),
            4,
            "login_denied: it was denied\nNext: run `messaging login` again.\n",
        ),
        (
            json!({"state": "failed", "purpose": "bind", "code": "expired", "message": "it ended"}),
            1,
            "expired: it ended\nNext: run the command again: a code is valid for ten minutes.\n",
        ),
        (
            json!({"state": "failed", "purpose": "bind", "code": "device_limit", "message": "ten"}),
            1,
            "device_limit: ten\nNext: run `messaging device remove DEVICE` on a signed-in device",
        ),
        (
            json!({"state": "cancelled", "purpose": "bind"}),
            1,
            "invalid_state: the sign-in was cancelled",
        ),
        (json!({"state": "idle"}), 1, "invalid_state: the daemon restarted"),
    ] {
        let state_now = state.clone();
        let daemon = FakeDaemon::start(move |method, _| match method {
            "daemon.status" => Step::Result(in_directory("none").0),
            "device.status" => Step::Result(in_directory("none").1),
            "device.login" => Step::Result(start("bind")),
            _ => Step::Result(state_now.clone()),
        });

        let ran = with(&daemon, &["login"]);
        assert_eq!((ran.status, ran.stdout.as_str()), (exit, ""), "{ran:?}");
        assert!(ran.stderr.contains(said), "{}", ran.stderr);

        // Polling a sign-in prints its state, and the exit status tells a waiting script the
        // outcome.
        let ran = with(&daemon, &["login", "status", "--wait", "5", "--json"]);
        assert_eq!((ran.json(), ran.status), (state, exit));
    }
}

#[test]
fn a_script_that_waits_for_a_sign_in_learns_that_it_still_waits() {
    let daemon = FakeDaemon::start(|_, _| Step::Result(pending("bind")));
    assert_eq!(with(&daemon, &["login", "status"]).status, 0);
    let ran = with(&daemon, &["login", "status", "--wait", "0"]);
    assert_eq!(ran.status, 8, "{ran:?}");
    assert!(ran.stdout.contains("WDJB-MJHT"), "{}", ran.stdout);
}

#[test]
fn link_is_printed_with_its_digits_and_fingerprint() {
    let linked = daemon("bound");
    let ran = with(&linked, &["link"]);
    insta::assert_snapshot!(
        "link_is_printed_with_its_digits_and_fingerprint",
        ran.transcript(linked.home())
    );
    let ran = with(&linked, &["link", "--no-wait", "--json", "--kind", "server"]);
    let document =
        json!({"link": LINK, "sas": SAS, "expires": LATE, "fingerprint": "d75a-9801-82b1"});
    assert_eq!(ran.json(), document);
    assert_eq!(params(&linked, "device.link"), json!({"kind": "server"}));
    // A new device's label defaults to its hostname.
    let new = daemon("none");
    assert_eq!(with(&new, &["link", "--no-wait"]).status, 0);
    assert!(params(&new, "device.link")["label"].is_string());
}

#[test]
fn link_is_shown_as_a_qr_code_if_it_fits() {
    let daemon = daemon("bound");
    let (screen, _) = typed(command(&daemon, &["link"]), "", "");
    assert!(screen.contains('█') && screen.contains(SAS), "{screen}");
    assert!(!with(&daemon, &["link"]).stderr.contains('█'));
}

#[test]
fn device_is_approved_after_its_digits_are_typed() {
    let approving = daemon("bound");
    for (digits, exit, said) in
        [("123 456\n", 0, "approved phone"), ("654321\n", 1, "do not approve it")]
    {
        let (screen, status) =
            typed(command(&approving, &["approve", LINK]), "new device: ", digits);
        let asked = screen.split("Six-digit code").next().unwrap();
        // The prompt shows the new device's fingerprint, not this device's.
        assert!(asked.contains(SAS) && asked.contains("phone"), "{screen}");
        assert!(asked.contains("another of your devices has this label"), "{screen}");
        assert_eq!(status, Some(exit), "{screen}");
        assert!(screen.split_whitespace().collect::<Vec<_>>().join(" ").contains(said), "{screen}");
    }
    let fingerprint = messaging_core::keys::fingerprint(&PHONE.parse().unwrap());
    let ran = fed(approving.home(), format!("{LINK}\n{SAS}\n").as_bytes(), &["approve"]);
    assert_eq!((ran.status, ran.stdout.as_str()), (0, "approved phone\n"), "{ran:?}");
    assert!(ran.stderr.contains(&fingerprint), "{}", ran.stderr);
    let before = calls(&approving, "device.approve");
    for (input, args) in
        [("", &["approve", LINK][..]), ("12345\n", &["approve", LINK]), ("x\n", &["approve"])]
    {
        assert_eq!(fed(approving.home(), input.as_bytes(), args).status, 2, "{input:?}");
    }
    assert_eq!(calls(&approving, "device.approve"), before);
}

#[test]
fn another_device_is_removed_by_a_sign_in_and_this_one_without() {
    let removing = daemon("bound");
    let ran = with(&removing, &["device", "remove", "phone", "--lost", "--yes"]);
    assert_eq!((ran.status, ran.stdout.as_str()), (0, "removed phone\n"), "{ran:?}");
    assert!(ran.stderr.contains("WDJB-MJHT"), "{}", ran.stderr);
    assert_eq!(
        params(&removing, "device.login")["remove"],
        json!({"device": PHONE, "reason": "lost"})
    );
    assert_eq!(calls(&removing, "device.remove"), 0);
    let ran = with(&removing, &["device", "rm", "desk", "--yes"]);
    assert_eq!(ran.status, 2, "this very device has to be named as such");
    let ran = with(&removing, &["device", "remove", "--self", "--yes"]);
    assert_eq!((ran.status, ran.stdout.as_str()), (0, "removed this device\n"), "{ran:?}");
    assert_eq!(params(&removing, "device.remove"), json!({"device": MACHINE}));
    assert_eq!(with(&removing, &["device", "remove", "tablet", "--yes"]).status, 6);
    assert_eq!(with(&removing, &["device", "remove", "phone"]).status, 2, "nobody could be asked");
}

#[test]
fn a_token_is_read_from_standard_input_and_never_shown() {
    let daemon = daemon("none");
    let ran = fed(daemon.home(), b"eyJ.token\n", &["device", "bind", "--kind", "jelly-host", "-v"]);
    assert_eq!(ran.status, 0, "{ran:?}");
    assert_eq!(params(&daemon, "device.bind"), json!({"token": "eyJ.token", "kind": "jelly-host"}));
    assert!(!format!("{ran:?}").contains("eyJ"));
    assert_eq!(fed(daemon.home(), b"", &["device", "bind"]).status, 2);
}

#[test]
fn keys_are_replaced_by_one_sign_in_after_the_other() {
    let daemon = daemon("bound");
    let ran = with(&daemon, &["replace", "--yes", "--json"]);
    assert_eq!((ran.status, &ran.json()["state"]), (0, &json!("done")), "{ran:?}");
    assert_eq!(calls(&daemon, "identity.replace"), 3);
    assert_eq!(ran.stderr.matches("WDJB-MJHT").count(), 2, "{}", ran.stderr);
    let (screen, status) = typed(command(&daemon, &["replace"]), "[y/N]", "\n");
    assert!(
        screen.contains("Replace these keys. You will be asked to sign in 2 times."),
        "{screen}"
    );
    assert_eq!((status, calls(&daemon, "identity.replace")), (Some(1), 3));
}

#[test]
fn account_erase_needs_two_confirmations_or_the_explicit_flag() {
    let erasing = daemon("bound");
    let ran = with(&erasing, &["erase", "--yes"]);
    assert_eq!((ran.status, calls(&erasing, "directory.erase")), (2, 0), "--yes is not enough");
    let id = format!("{ME}\n");
    for (steps, erased) in [
        (&[("[y/N]", "y\n"), ("to confirm: ", "alice\n")][..], 0),
        (&[("[y/N]", "n\n")], 0),
        (&[("[y/N]", "y\n"), ("to confirm: ", id.as_str())], 1),
    ] {
        let (screen, status) = played(command(&erasing, &["erase"]), steps);
        assert!(screen.contains("All of it.") && screen.contains("desk, phone"), "{screen}");
        assert_eq!(calls(&erasing, "directory.erase"), erased, "{screen}");
        assert_eq!(status, Some(i32::from(erased == 0)), "{screen}");
    }
    let ran = with(&erasing, &["erase", "--yes-erase-my-account"]);
    assert_eq!((ran.status, ran.stdout.as_str()), (0, "erased your account\n"), "{ran:?}");
}

#[test]
fn directory_home_reports_each_binding_problem_with_a_remedy() {
    for (binding, shown, step) in [
        ("none", "not signed in", "`messaging login`"),
        ("attest-due", "must sign in again", "`messaging login`"),
        ("removed", "removed from its account", "another folder"),
        ("replace", "key replacement is unfinished", "`messaging replace`"),
    ] {
        let daemon = daemon(binding);
        for args in [&["status"][..], &["doctor", "--full"]] {
            let said = with(&daemon, args).stdout;
            assert!(said.contains(shown) && said.contains(step), "{binding}: {said}");
        }
    }
    let daemon = daemon("bound");
    let ran = with(&daemon, &["status"]);
    insta::assert_snapshot!("a_home_in_a_directory_is_well", ran.transcript(daemon.home()));
}

#[test]
fn the_alarms_of_a_directory_lead_to_new_keys_or_to_other_people() {
    for (alarm, directory, shown, step) in [
        ("restored", "ok", "an older backup", "`messaging replace`"),
        ("keys_missing", "ok", "keys are missing", "`messaging replace`"),
        ("directory", "alarm", "two different histories", "through another channel"),
    ] {
        let daemon = FakeDaemon::start(move |method, _| match method {
            "daemon.status" => {
                let mut status = in_directory("bound").0;
                if alarm != "directory" {
                    status["alarm"] = json!(alarm);
                }
                Step::Result(status)
            }
            "daemon.health" => {
                let mut health = health();
                health["alarm"] = json!(alarm);
                health["directory"] = json!(directory);
                Step::Result(health)
            }
            "device.status" => Step::Result(in_directory("bound").1),
            "notice.list" => Step::Result(notices(0, 0)),
            _ => Step::Refuse(Refusal::code(Code::NotFound)),
        });

        let said = with(&daemon, &["status"]).stdout;
        assert!(said.starts_with("Alarm\t") && said.contains(shown), "{said}");

        let ran = with(&daemon, &["doctor", "--full"]);
        assert_eq!(ran.status, 9, "{ran:?}");
        assert!(ran.stdout.contains(step), "{alarm}: {}", ran.stdout);
    }
}

#[test]
fn status_distinguishes_a_two_hour_directory_outage_from_a_brief_one() {
    for (unchecked, in_status, in_doctor) in [
        (false, "unreachable", "cannot be checked now"),
        (true, "unreachable for two hours", "unreachable for two hours"),
    ] {
        let daemon = FakeDaemon::start(move |method, _| match method {
            "daemon.status" => {
                let mut status = in_directory("bound").0;
                if unchecked {
                    status["unchecked"] = json!(true);
                }
                Step::Result(status)
            }
            "daemon.health" => {
                let mut health = health();
                health["directory"] = json!("unavailable");
                Step::Result(health)
            }
            "device.status" => Step::Result(in_directory("bound").1),
            "notice.list" => Step::Result(notices(0, 0)),
            _ => Step::Refuse(Refusal::code(Code::NotFound)),
        });
        for (args, shown) in [(&["status"][..], in_status), (&["doctor", "--full"], in_doctor)] {
            let said = with(&daemon, args).stdout;
            assert!(said.contains(shown), "{said}");
        }
    }
}
