//! Tests post-quantum sealing: who gets it, what ends it, and restores.
//! Spec: §5 "Post-quantum sealing"

use messaging_core::b64;
use messaging_core::domain::Domain;
use messaging_core::xwing::XWingSecret;
use messaging_ipc::shapes::DaemonAlarm;

use super::*;
use crate::identity::IdentityFile;

/// Alice has a classical key, as after an upgrade. Bob has rotated his.
struct XWingRotationFixture {
    bench: DaemonEngineFixture,
    alice: TestSessionHandle,
    bob: TestSessionHandle,
}

impl XWingRotationFixture {
    fn new() -> Self {
        let mut bench = manual();
        rotate(&mut bench).unwrap();
        let (alice, bob) = bench.api_and_web();
        Self { bench, alice, bob }
    }

    /// Writes to Bob. Returns whether X-Wing sealed the message, and its stage.
    fn send(&mut self) -> (bool, String) {
        let id = self.bench.send(&self.alice, "bob/web", "hello");
        self.bench.advance(10_000);
        let env = self.bench.relay.sent_by(0).into_iter().rfind(|env| env["id"] == id).unwrap();
        (env.get("xwing").is_some(), self.bench.stage(&self.alice, &id))
    }

    fn file(&self) -> Value {
        self.bench.daemons[1].keys.to_value()
    }

    /// Restarts Bob with another `identity.json`. Returns the stage of a message that waited for him.
    fn restart_with(&mut self, file: &Value) -> String {
        let store = self.bench.kill(1);
        let id = self.bench.send(&self.alice, "bob/web", "meanwhile");
        self.bench.daemons[1].keys = IdentityFile::read(file).unwrap();
        self.bench.start(1, store);
        self.bench.admin(1);
        self.bob = self.bench.resume(&self.bob);
        self.bench.advance(10_000);
        self.bench.stage(&self.alice, &id)
    }

    /// Appends a rekey of Bob's device that `by` signed, and lets both devices read it.
    fn rekey(&mut self, by: usize, enc: EncKey, xwing: Option<Value>) {
        let op = Op::MemberRekey { machine: self.bench.machine(1), enc };
        let signing = &self.bench.daemons[by].keys.identity.signing;
        let mut entry =
            self.bench.relay.roster.sign_next(&op, self.bench.now.wall, signing).unwrap();
        if let Some(xwing) = xwing {
            entry.as_object_mut().unwrap().remove("sig");
            entry["xwing"] = xwing;
            entry["sig"] = json!(signing.sign_value(Domain::Roster, &entry).unwrap());
        }

        self.bench.relay.roster.apply(&entry, None).unwrap();
        (0..2).for_each(|at| self.bench.cut(at));
        self.bench.advance(60_000);
    }

    fn notices(&mut self, at: usize) -> String {
        self.bench.call(at, CONN, "notice.list", json!({})).unwrap().to_string()
    }
}

fn delivered(is_hybrid: bool) -> (bool, String) {
    (is_hybrid, "delivered".into())
}

#[test]
fn an_upgraded_device_gets_padded_mail_until_its_next_rotation() {
    let mut scene = XWingRotationFixture::new();
    assert_eq!(scene.send(), delivered(true));
    let receipt = scene.bench.relay.sent_by(1).pop().unwrap();
    assert_eq!((receipt.get("xwing"), receipt["body"].as_str().unwrap().len()), (None, 704));

    scene.bench.doze(30 * DAY);
    assert_eq!(rekeys(&scene.bench), 1, "the spare key is never published");
    assert!(scene.bench.daemons[0].keys.xwing.is_empty(), "an upgrade does not outdate a backup");
}

#[test]
fn a_device_that_joins_has_an_xwing_key_at_once() {
    let mut bench = manual();
    let invite = bench.call(0, CONN, "team.invite", json!({"person": "carol"})).unwrap();
    let new = bench.newcomer();
    bench.admin(new);
    bench
        .call(new, CONN, "team.join", json!({"ticket": invite["ticket"], "label": "new"}))
        .unwrap();

    let keys = &bench.daemons[new].keys;
    let held = keys.xwing[keys.identity.enc.public()].public();
    assert_eq!(bench.relay.roster.xwing_key(keys.machine()), Some(held));
    assert!(keys.spare.is_some());
}

#[test]
fn no_refusal_silence_or_restored_relay_causes_a_fallback() {
    let mut scene = XWingRotationFixture::new();
    for code in Code::ALL {
        scene.bench.relay.nacks.push_back((*code, Some(1)));
        assert!(scene.send().0, "{code}");
        scene.bench.advance(70_000);
    }
    scene.bench.relay.silent = true;
    assert!(scene.send().0);
    scene.bench.advance(120_000);

    // The relay hides the entry with the key.
    scene.bench.relay.silent = false;
    scene.bench.relay.shows = Some(2);
    scene.bench.cut(0);
    scene.bench.advance(120_000);
    let _ = scene.bench.send(&scene.alice, "bob/web", "hidden");
    assert_eq!(
        scene.bench.count(0, "SELECT count(*) FROM outbox WHERE envelope NOT LIKE '%\"xwing\":%'"),
        0
    );
    assert!(scene.bench.relay.sent_by(0).iter().all(|env| env["xwing"].is_string()));
}

#[test]
fn mail_that_a_wrong_clock_dated_is_resealed_with_xwing() {
    let mut scene = XWingRotationFixture::new();
    scene.bench.daemons[0].clock = 3_600_000;
    scene.bench.send(&scene.alice, "bob/web", "early");
    scene.bench.advance(5_000);
    assert!(scene.bench.texts(&scene.bob).is_empty());

    scene.bench.daemons[0].clock = 0;
    scene.bench.advance(300_000);
    assert_eq!(scene.bench.texts(&scene.bob), ["early"]);
    assert!(scene.bench.relay.sent_by(0).iter().all(|env| env["xwing"].is_string()));
}

#[test]
fn a_malformed_key_or_an_admins_splits_no_roster_and_raises_a_notice() {
    let valid = XWingSecret::from_seed([1; 32]).public().encode();
    let unreduced = b64::encode(&[0xff; 1_216]);
    let own =
        [json!(unreduced), json!(valid[4..]), json!(format!("{valid}==")), json!(7), Value::Null];
    for (by, xwing) in own.map(|key| (1, key)).into_iter().chain([(0, json!(valid))]) {
        let mut scene = XWingRotationFixture::new();
        scene.rekey(by, current(&scene.bench), Some(xwing));
        assert_eq!(scene.bench.engine(0).realm.head(), scene.bench.relay.roster.head());
        assert!(scene.notices(0).contains("bob@desk lost its post-quantum key"));
        if by == 1 {
            assert_eq!(scene.send(), delivered(false));
        }
    }
}

#[test]
fn a_message_a_task_and_a_chat_to_a_revoked_key_are_refused_until_the_device_rotates() {
    let XWingRotationFixture { mut bench, alice, bob } = XWingRotationFixture::new();
    let refusals = |bench: &mut DaemonEngineFixture| {
        let mail = |kind| json!({"to": "bob/web", "kind": kind, "parts": [{"text": "hi"}]});
        [
            bench.ask(&alice, "msg.send", mail("message")),
            bench.ask(&alice, "msg.send", mail("task")),
            bench.ask(&bob, "msg.send", json!({"to": "bob/cli", "parts": [{"text": "hi"}]})),
            bench.call(0, CONN, "person.send", json!({"conversation": "dm:bob", "text": "hi"})),
        ]
        .map(Result::err)
    };

    bench.call(0, CONN, "team.rekey", json!({"machine": bench.machine(1)})).unwrap();
    assert_eq!(refusals(&mut bench).to_vec(), vec![Some("invalid_state".into()); 4]);
    assert_eq!(bench.count(0, "SELECT count(*) FROM tasks"), 0);

    rotate(&mut bench).unwrap();
    assert_eq!(refusals(&mut bench), [None, None, None, None]);
}

#[test]
fn current_keys_open_everything_and_old_keys_tell_the_sender() {
    let mut scene = XWingRotationFixture::new();
    let backup = scene.file();
    assert_eq!(scene.restart_with(&backup), "delivered");

    rotate(&mut scene.bench).unwrap();
    let newer = scene.file();
    assert!(scene.restart_with(&backup).starts_with("rejected"));
    assert_eq!(home::alarm(scene.bench.engine(1)), Some(DaemonAlarm::Restored));
    assert!(scene.send().0, "a rejection causes no fallback");
    assert_eq!(scene.notices(0).matches("bob@desk could not decrypt").count(), 1);
    let id = format!("a_nokey_{}", scene.bench.machine(1));
    scene.bench.call(0, CONN, "notice.ack", json!({"ids": [id]})).unwrap();
    assert!(!scene.notices(0).contains(&id));
    scene.send();
    assert!(scene.notices(0).contains(&id), "a further loss is a further alert");

    assert!(scene.notices(1).contains("older backup"));
    assert_eq!(scene.restart_with(&newer), "delivered");
    assert!(!scene.notices(1).contains("older backup"));
}

#[test]
fn a_missing_or_wrong_seed_is_replaced_at_once() {
    for seed in [None, Some(b64::encode(&[3; 32]))] {
        let mut scene = XWingRotationFixture::new();
        let mut file = scene.file();
        let members = file.as_object_mut().unwrap();
        members.remove("xwingKey");
        members.extend(seed.map(|seed| ("xwingKey".into(), seed.into())));

        assert!(scene.restart_with(&file).starts_with("rejected"));
        assert!(scene.notices(1).contains("post-quantum key was missing"));
        assert_eq!((scene.send(), rekeys(&scene.bench)), (delivered(true), 2));
        assert!(!scene.notices(0).contains("post-quantum"));
    }
}

#[test]
fn a_spare_key_that_an_older_version_published_becomes_current() {
    let mut scene = XWingRotationFixture::new();
    let spare = *scene.bench.daemons[1].keys.spare.as_ref().unwrap().public();
    scene.rekey(1, spare, None);
    is_settled(&scene.bench, "the older version died before it wrote the file");
    assert_eq!(scene.send(), delivered(false));

    rotate(&mut scene.bench).unwrap();
    assert_eq!(scene.send(), delivered(true));
}

#[test]
fn a_seed_opens_late_mail_and_is_erased_with_its_key() {
    let mut scene = XWingRotationFixture::new();
    let old = scene.file();
    let holds = |scene: &XWingRotationFixture, at| {
        scene.file().to_string().contains(old.pointer(at).unwrap().as_str().unwrap())
    };
    scene.bench.relay.holds_back = true;
    assert!(scene.send().0);
    rotate(&mut scene.bench).unwrap();
    assert!(holds(&scene, "/xwingKey") && !holds(&scene, "/pending/encKey"));

    scene.bench.relay.holds_back = false;
    scene.bench.relay.redeliver();
    scene.bench.advance(1_000);
    assert_eq!(scene.bench.texts(&scene.bob), ["hello"]);
    scene.bench.doze(WINDOW + DAY);
    assert!(!holds(&scene, "/xwingKey"));
    assert_eq!(scene.bench.engine(1).home.keys.as_ref().unwrap().xwing.len(), 1);
}

#[test]
fn the_alert_about_a_revoked_key_ends_with_each_recovery() {
    let mut scene = XWingRotationFixture::new();
    let machine = scene.bench.machine(1);
    for _ in 0..2 {
        scene.bench.call(0, CONN, "team.rekey", json!({"machine": machine})).unwrap();
        assert!((0..2).all(|at| scene.notices(at).contains("an admin revoked")));

        rotate(&mut scene.bench).unwrap();
        assert!((0..2).all(|at| !scene.notices(at).contains("an admin revoked")));
    }
}
