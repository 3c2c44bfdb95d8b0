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
    engines: DaemonEngineFixture,
    alice: TestSessionHandle,
    bob: TestSessionHandle,
}

impl XWingRotationFixture {
    fn new() -> Self {
        let mut engines = manual();
        rotate(&mut engines).unwrap();
        let (alice, bob) = engines.api_and_web();
        Self { engines, alice, bob }
    }

    /// Writes to Bob. Returns whether X-Wing sealed the message, and its stage.
    fn send(&mut self) -> (bool, String) {
        let id = self.engines.send(&self.alice, "bob/web", "hello");
        self.engines.advance(10_000);
        let env = self.engines.relay.sent_by(0).into_iter().rfind(|env| env["id"] == id).unwrap();
        (env.get("xwing").is_some(), self.engines.stage(&self.alice, &id))
    }

    fn file(&self) -> Value {
        self.engines.daemons[1].keys.to_value()
    }

    /// Restarts Bob with another `identity.json`. Returns the stage of a message that waited for him.
    fn restart_with(&mut self, file: &Value) -> String {
        let store = self.engines.kill(1);
        let id = self.engines.send(&self.alice, "bob/web", "meanwhile");
        self.engines.daemons[1].keys = IdentityFile::read(file).unwrap();
        self.engines.start(1, store);
        self.engines.admin(1);
        self.bob = self.engines.resume(&self.bob);
        self.engines.advance(10_000);
        self.engines.stage(&self.alice, &id)
    }

    /// Appends a rekey of Bob's device that `by` signed, and lets both devices read it.
    fn rekey(&mut self, by: usize, enc: EncKey, xwing: Option<Value>) {
        let op = Op::MemberRekey { machine: self.engines.machine(1), enc };
        let signing = &self.engines.daemons[by].keys.identity.signing;
        let mut entry =
            self.engines.relay.roster.sign_next(&op, self.engines.now.wall, signing).unwrap();
        if let Some(xwing) = xwing {
            entry.as_object_mut().unwrap().remove("sig");
            entry["xwing"] = xwing;
            entry["sig"] = json!(signing.sign_value(Domain::Roster, &entry).unwrap());
        }

        self.engines.relay.roster.apply(&entry, None).unwrap();
        for at in 0..2 {
            self.engines.cut(at);
        }
        self.engines.advance(60_000);
    }

    fn notices(&mut self, at: usize) -> String {
        self.engines.call(at, CONN, "notice.list", json!({})).unwrap().to_string()
    }
}

fn delivered(is_hybrid: bool) -> (bool, String) {
    (is_hybrid, "delivered".into())
}

#[test]
fn an_upgraded_device_gets_padded_mail_until_its_next_rotation() {
    let mut fixture = XWingRotationFixture::new();
    assert_eq!(fixture.send(), delivered(true));
    let receipt = fixture.engines.relay.sent_by(1).pop().unwrap();
    assert_eq!((receipt.get("xwing"), receipt["body"].as_str().unwrap().len()), (None, 704));

    fixture.engines.doze(30 * DAY);
    assert_eq!(rekeys(&fixture.engines), 1, "the spare key is never published");
    assert!(
        fixture.engines.daemons[0].keys.xwing.is_empty(),
        "an upgrade does not outdate a backup"
    );
}

#[test]
fn a_device_that_joins_has_an_xwing_key_at_once() {
    let mut engines = manual();
    let invite = engines.call(0, CONN, "team.invite", json!({"person": "carol"})).unwrap();
    let new = engines.newcomer();
    engines.admin(new);
    engines
        .call(new, CONN, "team.join", json!({"ticket": invite["ticket"], "label": "new"}))
        .unwrap();

    let keys = &engines.daemons[new].keys;
    let held = keys.xwing[keys.identity.enc.public()].public();
    assert_eq!(engines.relay.roster.xwing_key(keys.machine()), Some(held));
    assert!(keys.spare.is_some());
}

#[test]
fn no_refusal_silence_or_restored_relay_causes_a_fallback() {
    let mut fixture = XWingRotationFixture::new();
    for code in Code::ALL {
        fixture.engines.relay.nacks.push_back((*code, Some(1)));
        assert!(fixture.send().0, "{code}");
        fixture.engines.advance(70_000);
    }
    fixture.engines.relay.silent = true;
    assert!(fixture.send().0);
    fixture.engines.advance(120_000);

    // The relay hides the entry with the key.
    fixture.engines.relay.silent = false;
    fixture.engines.relay.shows = Some(2);
    fixture.engines.cut(0);
    fixture.engines.advance(120_000);
    let _ = fixture.engines.send(&fixture.alice, "bob/web", "hidden");
    assert_eq!(
        fixture
            .engines
            .count(0, "SELECT count(*) FROM outbox WHERE envelope NOT LIKE '%\"xwing\":%'"),
        0
    );
    assert!(fixture.engines.relay.sent_by(0).iter().all(|env| env["xwing"].is_string()));
}

#[test]
fn mail_that_a_wrong_clock_dated_is_resealed_with_xwing() {
    let mut fixture = XWingRotationFixture::new();
    fixture.engines.daemons[0].clock = 3_600_000;
    fixture.engines.send(&fixture.alice, "bob/web", "early");
    fixture.engines.advance(5_000);
    assert!(fixture.engines.texts(&fixture.bob).is_empty());

    fixture.engines.daemons[0].clock = 0;
    fixture.engines.advance(300_000);
    assert_eq!(fixture.engines.texts(&fixture.bob), ["early"]);
    assert!(fixture.engines.relay.sent_by(0).iter().all(|env| env["xwing"].is_string()));
}

#[test]
fn a_malformed_key_or_an_admins_splits_no_roster_and_raises_a_notice() {
    let valid = XWingSecret::from_seed([1; 32]).public().encode();
    let unreduced = b64::encode(&[0xff; 1_216]);
    let own =
        [json!(unreduced), json!(valid[4..]), json!(format!("{valid}==")), json!(7), Value::Null];
    for (by, xwing) in own.map(|key| (1, key)).into_iter().chain([(0, json!(valid))]) {
        let mut fixture = XWingRotationFixture::new();
        fixture.rekey(by, current(&fixture.engines), Some(xwing));
        assert_eq!(fixture.engines.engine(0).realm.head(), fixture.engines.relay.roster.head());
        assert!(fixture.notices(0).contains("bob@desk lost its post-quantum key"));
        if by == 1 {
            assert_eq!(fixture.send(), delivered(false));
        }
    }
}

#[test]
fn a_message_a_task_and_a_chat_to_a_revoked_key_are_refused_until_the_device_rotates() {
    let XWingRotationFixture { mut engines, alice, bob } = XWingRotationFixture::new();
    let refusals = |engines: &mut DaemonEngineFixture| {
        let mail = |kind| json!({"to": "bob/web", "kind": kind, "parts": [{"text": "hi"}]});
        [
            engines.ask(&alice, "msg.send", mail("message")),
            engines.ask(&alice, "msg.send", mail("task")),
            engines.ask(&bob, "msg.send", json!({"to": "bob/cli", "parts": [{"text": "hi"}]})),
            engines.call(0, CONN, "person.send", json!({"conversation": "dm:bob", "text": "hi"})),
        ]
        .map(Result::err)
    };

    engines.call(0, CONN, "team.rekey", json!({"machine": engines.machine(1)})).unwrap();
    assert_eq!(refusals(&mut engines).to_vec(), vec![Some("invalid_state".into()); 4]);
    assert_eq!(engines.count(0, "SELECT count(*) FROM tasks"), 0);

    rotate(&mut engines).unwrap();
    assert_eq!(refusals(&mut engines), [None, None, None, None]);
}

#[test]
fn current_keys_open_everything_and_old_keys_tell_the_sender() {
    let mut fixture = XWingRotationFixture::new();
    let backup = fixture.file();
    assert_eq!(fixture.restart_with(&backup), "delivered");

    rotate(&mut fixture.engines).unwrap();
    let newer = fixture.file();
    assert!(fixture.restart_with(&backup).starts_with("rejected"));
    assert_eq!(home::alarm(fixture.engines.engine(1)), Some(DaemonAlarm::Restored));
    assert!(fixture.send().0, "a rejection causes no fallback");
    assert_eq!(fixture.notices(0).matches("bob@desk could not decrypt").count(), 1);
    let id = format!("a_nokey_{}", fixture.engines.machine(1));
    fixture.engines.call(0, CONN, "notice.ack", json!({"ids": [id]})).unwrap();
    assert!(!fixture.notices(0).contains(&id));
    fixture.send();
    assert!(fixture.notices(0).contains(&id), "a further loss is a further alert");

    assert!(fixture.notices(1).contains("older backup"));
    assert_eq!(fixture.restart_with(&newer), "delivered");
    assert!(!fixture.notices(1).contains("older backup"));
}

#[test]
fn a_missing_or_wrong_seed_is_replaced_at_once() {
    for seed in [None, Some(b64::encode(&[3; 32]))] {
        let mut fixture = XWingRotationFixture::new();
        let mut file = fixture.file();
        let members = file.as_object_mut().unwrap();
        members.remove("xwingKey");
        members.extend(seed.map(|seed| ("xwingKey".into(), seed.into())));

        assert!(fixture.restart_with(&file).starts_with("rejected"));
        assert!(fixture.notices(1).contains("post-quantum key was missing"));
        assert_eq!((fixture.send(), rekeys(&fixture.engines)), (delivered(true), 2));
        assert!(!fixture.notices(0).contains("post-quantum"));
    }
}

#[test]
fn a_spare_key_that_an_older_version_published_becomes_current() {
    let mut fixture = XWingRotationFixture::new();
    let spare = *fixture.engines.daemons[1].keys.spare.as_ref().unwrap().public();
    fixture.rekey(1, spare, None);
    is_settled(&fixture.engines, "the older version died before it wrote the file");
    assert_eq!(fixture.send(), delivered(false));

    rotate(&mut fixture.engines).unwrap();
    assert_eq!(fixture.send(), delivered(true));
}

#[test]
fn a_seed_opens_late_mail_and_is_erased_with_its_key() {
    let mut fixture = XWingRotationFixture::new();
    let old = fixture.file();
    let holds = |fixture: &XWingRotationFixture, at| {
        fixture.file().to_string().contains(old.pointer(at).unwrap().as_str().unwrap())
    };
    fixture.engines.relay.holds_back = true;
    assert!(fixture.send().0);
    rotate(&mut fixture.engines).unwrap();
    assert!(holds(&fixture, "/xwingKey") && !holds(&fixture, "/pending/encKey"));

    fixture.engines.relay.holds_back = false;
    fixture.engines.relay.redeliver();
    fixture.engines.advance(1_000);
    assert_eq!(fixture.engines.texts(&fixture.bob), ["hello"]);
    fixture.engines.doze(WINDOW + DAY);
    assert!(!holds(&fixture, "/xwingKey"));
    assert_eq!(fixture.engines.engine(1).home.keys.as_ref().unwrap().xwing.len(), 1);
}

#[test]
fn the_alert_about_a_revoked_key_ends_with_each_recovery() {
    let mut fixture = XWingRotationFixture::new();
    let machine = fixture.engines.machine(1);
    for _ in 0..2 {
        fixture.engines.call(0, CONN, "team.rekey", json!({"machine": machine})).unwrap();
        assert!((0..2).all(|at| fixture.notices(at).contains("an admin revoked")));

        rotate(&mut fixture.engines).unwrap();
        assert!((0..2).all(|at| !fixture.notices(at).contains("an admin revoked")));
    }
}
