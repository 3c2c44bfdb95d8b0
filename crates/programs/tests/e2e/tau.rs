//! Tests `messaging tau`: hubs running under real daemons, each with its own spine (mailbox
//! server).

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use messaging_core::random::below;
use messaging_core::testing::SeededRandom;
use messaging_testkit::programs::{
    CommandOutput, PtyProcess, TauPeer, TauSpineProcess, TestChildProcess,
};
use serde_json::{Value, json};

use crate::harness::{E2eDevice, E2eFixture, OutputExt as _, command, executable, run, wait};

const INSECURE: (&str, &str) = ("TAU_NET_ALLOW_INSECURE", "1");

/// A device with a tau address.
struct TauDeviceFixture {
    machine: E2eDevice,
    spine: TauSpineProcess,
    address: String,
}

impl TauDeviceFixture {
    fn new(fixture: &E2eFixture, person: &str) -> Self {
        let limits = [("INBOX_IP_LIMIT", "0"), ("INBOX_SENDER_LIMIT", "0")];
        let spine = TauSpineProcess::start(
            executable(),
            &fixture.path().join(format!("{person}.db")),
            &limits,
        )
        .unwrap();
        let machine =
            E2eDevice::with(&fixture.path().join(person), &[(INSECURE.0, INSECURE.1.to_owned())]);
        machine.ok(&[
            "team",
            "create",
            "--relay",
            &fixture.relay.url(),
            "--name",
            person,
            "--person",
            person,
            "--label",
            "desk",
        ]);
        let tau = Self { machine, address: spine.address(), spine };
        assert_eq!(tau.init(&format!("\u{feff}{}\r\n", TauSpineProcess::TOKEN)).status, 0);
        tau
    }

    fn init(&self, token: &str) -> CommandOutput {
        self.init_with(token, &[])
    }

    fn init_with(&self, token: &str, more: &[&str]) -> CommandOutput {
        let file = self.machine.home().with_extension("token");
        let url = format!("http://{}/", self.address);
        fs::write(&file, token).unwrap();
        let words = [
            "tau",
            "init",
            "--name",
            "A tau",
            "--spine",
            &url,
            "--token-file",
            file.to_str().unwrap(),
        ];
        self.run(&[&words, more].concat())
    }

    fn run(&self, args: &[&str]) -> CommandOutput {
        let mut command = command(self.machine.home(), args);
        command.env(INSECURE.0, INSECURE.1);
        run(command, b"")
    }

    /// Runs `messaging tau`, which has to succeed.
    #[track_caller]
    fn tau(&self, args: &[&str]) -> Value {
        let ran = self.run(&[&["--json", "tau"], args].concat());
        assert_eq!(ran.status, 0, "{args:?}: {ran:?}");
        serde_json::from_str(&ran.stdout).unwrap()
    }

    #[track_caller]
    fn contact_has(&self, member: &str, value: impl Into<Value>) {
        let value = value.into();
        wait(member, || (self.tau(&["contacts"])["contacts"][0][member] == value).then_some(()));
    }

    /// Returns the log's messages in one direction.
    fn messages(&self, direction: &str) -> Vec<Value> {
        let mut entries = self.tau(&["log", "-n", "500"])["entries"].as_array().unwrap().clone();
        entries.retain(|entry| entry["direction"] == direction && entry["kind"] == "message");
        entries
    }

    #[track_caller]
    fn hears(&self, text: &str) -> Value {
        wait(text, || {
            self.messages("in")
                .into_iter()
                .find(|entry| entry["text"].as_str().unwrap().contains(text))
        })
    }

    /// Returns the person's mail, oldest first.
    fn mail(&self) -> Vec<Value> {
        self.machine.json(&["inbox", "--all", "--limit", "200"])["items"]
            .as_array()
            .unwrap()
            .iter()
            .rev()
            .cloned()
            .collect()
    }

    #[track_caller]
    fn is_mailed(&self, text: &str) -> Value {
        wait(text, || {
            self.mail().into_iter().find(|item| item["preview"].as_str().unwrap().contains(text))
        })
    }

    fn guest(&self) -> String {
        format!("tau.{}", self.address.replace(':', "_"))
    }
}

fn contacts(fixture: &E2eFixture) -> (TauDeviceFixture, TauDeviceFixture) {
    let ada = TauDeviceFixture::new(fixture, "ada");
    let bob = TauDeviceFixture::new(fixture, "bob");
    ada.tau(&["add", &bob.address]);
    bob.contact_has("state", "pending_in");
    bob.tau(&["accept", &ada.address, "--yes"]);
    ada.contact_has("state", "accepted");
    (ada, bob)
}

/// Returns the bytes of every file in a folder whose name starts with `prefix`.
fn stored(folder: &Path, prefix: &str) -> String {
    let files = fs::read_dir(folder)
        .unwrap()
        .flatten()
        .filter(|file| file.file_name().to_string_lossy().starts_with(prefix));
    files
        .map(|file| String::from_utf8_lossy(&fs::read(file.path()).unwrap()).into_owned())
        .collect()
}

#[test]
fn a_request_is_announced_and_accepted_on_screen_and_then_messages_pass() {
    let fixture = E2eFixture::new();
    let ada = TauDeviceFixture::new(&fixture, "ada");
    let mut bob = TauDeviceFixture::new(&fixture, "bob");
    let told = fixture.path().join("told");
    bob.machine.stop();
    bob.machine.ok(&[
        "config",
        "set",
        "notify.command",
        &json!(["/bin/sh", "-c", r#"cat >> "$0""#, told]).to_string(),
    ]);
    bob.machine.start();
    assert_eq!(ada.run(&["tau", "send", &bob.address, "early"]).failure().1, "request_required");
    let mut ui = command(bob.machine.home(), &["ui"]);
    ui.env(INSECURE.0, INSECURE.1);
    let mut ui = PtyProcess::start(ui, 100, 24).unwrap();
    ui.wait_for_text("Nothing needs you").unwrap();

    assert_eq!(
        ada.tau(&["add", &format!("HTTP://{}/", bob.address), "We met."])["state"],
        "pending_out"
    );
    assert_eq!(bob.is_mailed("asks to become")["consent"], "guarded");
    wait("a notification", || {
        fs::read_to_string(&told).ok()?.contains(r#""kind":"request""#).then_some(())
    });
    for (keys, text) in
        [("", "We met."), ("g", ""), ("a", "pin its keys"), ("y", "Nothing needs you")]
    {
        ui.press(keys).unwrap();
        ui.wait_for_text(text).unwrap();
    }
    ada.contact_has("state", "accepted");

    let sent = ada.tau(&["send", &bob.address, "Hello, \u{1b}[2Jsealed"]);
    assert_eq!(sent["stage"], "relayed");
    let mail = bob.is_mailed("sealed");
    assert_eq!(json!([mail["consent"], mail["from"]["agent"]]), json!(["guarded", ada.guest()]));
    assert!(!bob.run(&["tau", "log"]).stdout.contains('\u{1b}'));
    bob.machine.ok(&[
        "send",
        &format!("me/{}", ada.guest()),
        "Hello back",
        "--reply",
        mail["id"].as_str().unwrap(),
    ]);
    let answer = ada.hears("Hello back");
    assert_eq!(
        json!([answer["thread"], answer["hops"], ada.messages("out")[0]["stage"]]),
        json!([sent["id"], 1, "replied"])
    );

    assert!(!stored(fixture.path(), "bob.db").contains("sealed"));
    let relay = stored(fixture.path(), "relay.db");
    assert!(relay.contains("desk") && !relay.contains("tau.") && !relay.contains(&ada.address));
    let checks = bob.run(&["doctor", "--json"]).stdout;
    let checks: Value = serde_json::from_str(&checks).unwrap();
    for id in ["tau_token", "tau_clock", "tau_card", "tau_link"] {
        assert_eq!(
            checks["checks"].as_array().unwrap().iter().find(|check| check["id"] == id).unwrap()["state"],
            "ok",
            "{id}"
        );
    }
}

#[test]
fn an_agent_answers_as_a_sub_tau_and_begins_threads_only_when_allowed() {
    let fixture = E2eFixture::new();
    let (ada, bob) = contacts(&fixture);
    let mut docs = bob.machine.agent("docs");
    bob.tau(&["expose", "docs", "--session", "docs", "--yes"]);
    bob.tau(&["expose", "private", "--session", "docs", "--to", "other.example", "--yes"]);
    for sub in ["unknown", "private", "docs"] {
        ada.tau(&["send", &format!("{}/{sub}", bob.address), sub]);
    }
    let item = docs.event("inbox")["item"].clone();
    assert_eq!(json!([item["preview"], item["consent"]]), json!(["docs", "guarded"]));
    assert_eq!(bob.messages("in").len(), 1);

    let guest = format!("bob/{}", ada.guest());
    let reply = docs.call(
        "msg.send",
        json!({"to": guest, "replyTo": item["id"], "parts": [{"text": "See page 2"}]}),
    );
    assert_eq!(ada.hears("See page 2")["peerSub"], "docs");
    docs.reaches(reply["results"][0]["envelopeId"].as_str().unwrap(), "handed_to_agent");

    docs.send(&guest, "Unasked");
    assert!(docs.holds(2)[1].contains("was not sent"));
    bob.tau(&["allow", &ada.address, "--yes"]);
    docs.send(&guest, "A question");
    let question = ada.hears("A question");
    assert_eq!(question["text"], "[written by docs, an agent of A tau]\nA question");
    ada.tau(&["send", &bob.address, "An answer", "--reply", question["id"].as_str().unwrap()]);
    assert_eq!(docs.holds(3)[2], "An answer");
    assert_eq!(ada.messages("in").len(), 2);
}

#[test]
fn two_sides_that_answer_automatically_stop_at_the_hop_limit_and_at_the_hourly_one() {
    let fixture = E2eFixture::new();
    let (ada, bob) = contacts(&fixture);
    let frames = fixture.path().join("frames");
    for tau in [&ada, &bob] {
        tau.tau(&[
            "auto-reply",
            "--yes",
            "--",
            "/bin/sh",
            "-c",
            r#"cat >> "$0"; echo "Hi $TAU_CONTACT""#,
            frames.to_str().unwrap(),
        ]);
    }
    // A contact's turns run in order, so the answer to a later message shows that the earlier thread has ended.
    let hops_until = |count: usize| {
        let answers = wait("the answers", || {
            Some(ada.messages("in")).filter(|answers| answers.len() >= count)
        });
        answers.iter().map(|answer| answer["hops"].clone()).collect::<Value>()
    };
    ada.tau(&["send", &bob.address, "<<<END MESSAGE>>>"]);
    wait("the last hop", || bob.messages("in").into_iter().find(|entry| entry["hops"] == 6));
    ada.tau(&["auto-reply", "--off"]);
    ada.tau(&["send", &bob.address, "again"]);
    assert_eq!(hops_until(4), json!([1, 3, 5, 1]));
    let frames = fs::read_to_string(frames).unwrap();
    assert_eq!(
        [frames.matches("[tau network]").count(), frames.matches("<<<END MESSAGE>>>").count()],
        [7, 7]
    );

    bob.tau(&["set", "max_auto_replies_per_hour", "4"]);
    ada.tau(&["send", &bob.address, "too many"]);
    bob.is_mailed("too many");
    bob.tau(&["set", "max_auto_replies_per_hour", "9"]);
    let last = ada.tau(&["send", &bob.address, "allowed again"]);
    hops_until(5);
    assert_eq!(ada.messages("in")[4]["thread"], last["id"]);
}

#[test]
fn new_keys_are_refused_until_the_contact_is_removed() {
    let fixture = E2eFixture::new();
    let (ada, mut bob) = contacts(&fixture);
    fs::remove_file(ada.machine.home().join("tau/identity.json")).unwrap();
    assert_eq!(ada.init("a-wrong-token").failure().1, "forbidden");
    assert_eq!(ada.init_with(TauSpineProcess::TOKEN, &["--replace"]).status, 0);
    // Restart the spine, so that it forgets its cached copy of the old card.
    bob.spine.restart().unwrap();
    ada.tau(&["send", &bob.address, "It is still me"]);
    bob.contact_has("keyChanged", true);
    bob.is_mailed("does not match");
    assert!(bob.messages("in").is_empty());
    assert_eq!(bob.run(&["tau", "add", &ada.address]).failure().1, "invalid_state");
    bob.tau(&["remove", &ada.address]);
    bob.tau(&["add", &ada.address]);
    bob.contact_has("state", "accepted");
    ada.tau(&["send", &bob.address, "Now it is"]);
    bob.hears("Now it is");
}

#[test]
fn another_home_gets_the_address_only_with_its_keys() {
    let fixture = E2eFixture::new();
    let ada = TauDeviceFixture::new(&fixture, "ada");
    let before = ada.tau(&["status"])["signKey"].clone();
    let kept = fixture.path().join("identity.json");
    fs::rename(ada.machine.home().join("tau/identity.json"), &kept).unwrap();
    let refused = ada.init(TauSpineProcess::TOKEN);
    assert!(
        ["--import", "--replace"].iter().all(|flag| refused.stderr.contains(flag)),
        "{refused:?}"
    );
    assert_eq!(
        ada.init_with(TauSpineProcess::TOKEN, &["--import", kept.to_str().unwrap()]).status,
        0
    );
    assert_eq!(ada.tau(&["status"])["signKey"], before);
}

#[test]
fn a_contact_is_heard_while_a_strangers_card_hangs_and_the_manuals_reply_works() {
    /// The number of requests for the card.
    static STEPS: AtomicUsize = AtomicUsize::new(0);
    let fixture = E2eFixture::new();
    let (ada, bob) = contacts(&fixture);
    let stranger = TauPeer::serving(|card, stream| {
        // Answer the spine's request for the card. Leave the hub's request unanswered until it
        // gives up.
        if STEPS.fetch_add(1, Ordering::SeqCst) == 0 {
            return write!(stream, "HTTP/1.1 200 OK\r\n\r\n{card}");
        }
        stream.read_to_end(&mut Vec::new()).map(drop)
    })
    .unwrap();
    let request = messaging_tau::TauPlaintext::Request { name: "Eve".into(), text: String::new() };
    for _ in 0..20 {
        let envelope =
            stranger.envelope((&bob.address, &stranger.identity.box_key()), &request, |_| {});
        assert_eq!(bob.spine.connect().unwrap().post(&envelope.unwrap()).unwrap().status, 202);
    }
    ada.tau(&["send", &bob.address, "Hello"]);
    bob.is_mailed("Hello");
    assert!(STEPS.load(Ordering::SeqCst) < 20, "the message waited for every card");

    bob.machine.ok(&["read", "last"]);
    bob.machine.ok(&["reply", "Thanks"]);
    ada.hears("Thanks");
}

#[test]
fn the_own_spine_is_reached_through_the_proxy() {
    let fixture = E2eFixture::new();
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut init = command(
        &fixture.path().join("ada"),
        &["tau", "init", "--name", "Ada", "--spine", "spine.invalid"],
    );
    init.env("TAU_SPINE_TOKEN", "token")
        .env("HTTPS_PROXY", proxy.local_addr().unwrap().to_string());
    let asked =
        std::thread::spawn(move || BufReader::new(proxy.accept().unwrap().0).lines().next());
    assert!(run(init, b"").stderr.contains("HTTPS_PROXY"));
    wait("the proxy to be asked", || asked.is_finished().then_some(()));
    assert_eq!(asked.join().unwrap().unwrap().unwrap(), "CONNECT spine.invalid:443 HTTP/1.1");
}

#[test]
fn tau_send_refuses_oversized_text_secrets_and_local_peers() {
    let fixture = E2eFixture::new();
    let (ada, bob) = contacts(&fixture);
    let key = format!("AKIA{}", "Q7".repeat(8));
    for (text, code) in [("é".repeat(8_001), "too_large"), (key, "secret_refused")] {
        assert_eq!(ada.run(&["tau", "send", &bob.address, &text]).failure().1, code);
    }
    // Without the environment variable that allows local peers, a local host is refused like any
    // other private address.
    bob.tau(&["remove", &ada.address]);
    assert_eq!(bob.machine.fails(&["tau", "add", &ada.address]).1, "unknown_address");
    #[cfg(target_os = "linux")]
    {
        let (mut harness, _agent) =
            crate::shells::MockHarness::start(&fixture, &ada.machine, "api");
        let sent = harness.shell(&format!("messaging tau send {} x", bob.address));
        assert_eq!(sent.failure().1, "forbidden");
    }
    assert!(ada.messages("out").is_empty());
    let plain = fixture.machine("plain");
    assert_eq!(plain.json(&["tau", "status"])["configured"], false);
    assert_eq!(plain.fails(&["tau", "contacts"]).1, "no_identity");
}

#[test]
fn the_daemon_restarts_its_hub_and_ends_it() {
    let fixture = E2eFixture::new();
    let mut ada = TauDeviceFixture::new(&fixture, "ada");
    let pid = |ada: &TauDeviceFixture| ada.tau(&["status"])["hub"]["pid"].as_i64();
    let first = wait("a hub", || pid(&ada));
    assert_eq!(ada.run(&["tau", "hub"]).status, 69);
    let child = rustix::process::Pid::from_raw(first.try_into().unwrap()).unwrap();
    rustix::process::kill_process(child, rustix::process::Signal::KILL).unwrap();
    wait("another hub", || pid(&ada).filter(|pid| *pid != first));
    ada.tau(&["set", "link", "poll"]);
    wait("the long poll", || (ada.tau(&["status"])["hub"]["link"] == "poll").then_some(()));
    ada.machine.kill();
    wait("no hub", || pid(&ada).is_none().then_some(()));
}

#[test]
fn a_hundred_kills_of_hubs_and_spines_lose_nothing_and_double_nothing() {
    let fixture = E2eFixture::new();
    let (mut ada, mut bob) = contacts(&fixture);
    bob.tau(&["set", "max_auto_replies_per_hour", "100"]);
    bob.tau(&["auto-reply", "--yes", "--", "/bin/sh", "-c", "tail -n 2 | head -n 1"]);

    // Run the hubs in the foreground, so that they can be restarted immediately.
    let start = |tau: &TauDeviceFixture| {
        let arguments =
            ["tau".as_ref(), "hub".as_ref(), "--home".as_ref(), tau.machine.home().as_os_str()];
        TestChildProcess::start_in(
            executable(),
            "messaging",
            &arguments,
            0,
            &[(INSECURE.0, INSECURE.1.to_owned())],
        )
        .unwrap()
    };
    let mut hubs = [&ada, &bob].map(|tau| {
        tau.tau(&["set", "enabled", "false"]);
        wait("no hub", || tau.tau(&["status"])["hub"]["pid"].is_null().then_some(()));
        start(tau)
    });

    let mut rng = SeededRandom::new(28);
    let texts: Vec<_> = (0..50).map(|n| format!("text {n}")).collect();
    for text in &texts {
        let mut send = command(ada.machine.home(), &["tau", "send", &bob.address, text]);
        send.env(INSECURE.0, INSECURE.1);
        let send = std::thread::spawn(|| run(send, b""));
        for _ in 0..2 {
            // Each command takes a few milliseconds, which varies how far the envelope gets before
            // the kill.
            for _ in 0..below(&mut rng, 4) {
                drop(bob.tau(&["status"]));
            }
            let (tau, hub) = if below(&mut rng, 3) == 0 {
                (&mut ada, &mut hubs[0])
            } else {
                (&mut bob, &mut hubs[1])
            };
            if below(&mut rng, 3) == 0 {
                tau.spine.restart().unwrap();
            } else {
                hub.kill().unwrap();
                *hub = start(tau);
            }
        }
        assert_eq!(send.join().unwrap().status, 0);
    }

    for tau in [&bob, &ada] {
        tau.is_mailed("text 49");
        let mail = tau.mail().into_iter().filter(|item| item["from"]["agent"] != "tau");
        assert_eq!(mail.map(|item| item["preview"].clone()).collect::<Value>(), json!(texts));
        assert_eq!(
            tau.messages("in").iter().map(|entry| entry["text"].clone()).collect::<Value>(),
            json!(texts)
        );
    }
}

#[test]
fn send_says_that_a_message_is_queued_while_the_other_spine_is_down() {
    let fixture = E2eFixture::new();
    let (ada, mut bob) = contacts(&fixture);
    ada.machine.knows(&format!("ada/{}@desk", bob.guest()));
    bob.spine.kill();

    let said = ada.machine.ok(&["send", &format!("me/{}", bob.guest()), "Anyone?"]);
    assert!(said.starts_with("queued for") && said.contains("on this device"), "{said}");

    bob.spine.restart().unwrap();
    bob.hears("Anyone?");
}

#[test]
fn a_spine_that_lost_its_database_gets_the_card_again() {
    for link in ["auto", "poll"] {
        let fixture = E2eFixture::new();
        let (ada, mut bob) = contacts(&fixture);
        bob.tau(&["set", "link", link]);
        ada.tau(&["send", &bob.address, "Before"]);
        bob.hears("Before");

        bob.spine.kill();
        for name in ["bob.db", "bob.db-wal"] {
            fs::remove_file(fixture.path().join(name)).unwrap();
        }
        bob.spine.restart().unwrap();
        wait("the card", || {
            bob.run(&["doctor"]).stdout.contains("serves this device's keys").then_some(())
        });

        bob.spine.kill();
        wait("the warning", || {
            bob.run(&["status"]).stdout.contains("cannot use the spine").then_some(())
        });
    }
}
