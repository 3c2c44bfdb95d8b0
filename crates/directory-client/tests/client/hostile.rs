//! Tests with a hostile peer, clock or disk. The client must not panic, send requests in a tight
//! loop or raise a false alarm, and a forked history must leave evidence.
//! Spec: §15.6, §15.9 "Alarms"

use messaging_audit::{EvidenceStrength, MisbehaviorEvidence};
use messaging_core::bounded::List;
use messaging_core::code::Code;
use messaging_core::directory::testing::{Realm, key};
use messaging_core::directory::{KeyRotation, TreeHead};
use messaging_core::ids::{Hash, Nonce32, Sig};
use messaging_core::random;
use messaging_core::relay_auth::Challenge;
use messaging_core::testing::SeededRandom;
use messaging_core::time::{Ms, Now};
use messaging_directory_client::{
    DirectoryClient, DirectoryClientEffect, DirectoryClientEvent, DirectoryOp, IssuerHttpResponse,
    PostLoginAction, RequiredFreshness, StoredDirectoryState, WebRequestId,
};
use messaging_wire::Nack;
use messaging_wire::directory::{ChangedPersons, DirReply, DirRequest, Done, SthIs};
use serde_json::{Value, json};

use crate::relay::ORIGIN;
use crate::scripted_directory::{ScriptedDirectory, rotation};

/// Forks the directory into another history of the same size.
fn other(realm: &Realm) -> Realm {
    let mut other = realm.clone();
    other.bind("mallory", 9);
    other.epoch();
    other
}

/// Builds one of the replies that carry a tree head without it being adopted.
fn named(sth: &TreeHead, way: &str) -> DirReply {
    let sth = sth.clone();
    match way {
        "welcome" => DirReply::Welcome { sth, xwing: true },
        "changed" => DirReply::Changed(ChangedPersons { persons: Vec::new(), sth }),
        "unbound" => DirReply::Unbound { entry: Value::Null, sth },
        _ => {
            let req = "d9999".parse().unwrap();
            DirReply::Ok(Done { req, person: None, seq: None, sth: Some(sth) })
        }
    }
}

#[test]
fn two_heads_of_one_size_are_kept_as_proof_wherever_they_are_named() {
    for way in ["welcome", "changed", "unbound", "ok"] {
        for is_first in [false, true] {
            let mut double = ScriptedDirectory::new();
            let other = other(&double.realm);
            double.realm.epoch();
            let lie = named(&other.sth(), way);
            if !is_first {
                double.read("bob");
            }
            assert_eq!(double.home.client.alarm(), None);
            double.step(|client, step| client.on_message(step, lie));
            double.link();
            double.read("bob");
            let alarm = double.home.client.alarm().unwrap();
            let evidence =
                MisbehaviorEvidence::read(alarm.evidence.to_string().as_bytes()).unwrap();
            assert_eq!(alarm.evidence["kind"], "fork", "{way}");
            assert_eq!(evidence.verify().unwrap(), EvidenceStrength::Proven, "{way}");
        }
    }
}

#[test]
fn tree_head_without_the_directorys_signature_is_not_evidence() {
    let mut double = ScriptedDirectory::new();
    let mut forged = other(&double.realm).sth();
    double.realm.epoch();
    double.read("bob");
    forged.sig = Sig::from_bytes(&[5; 64]);
    for way in ["welcome", "changed", "unbound", "ok"] {
        double.step(|client, step| client.on_message(step, named(&forged, way)));
    }
    double.link();
    double.read("bob");
    assert_eq!(double.home.client.alarm(), None);
}

#[test]
fn retry_delay_after_a_refusal_is_at_least_a_second_and_capped() {
    for (said, least, most) in [(0, 1_000, 1_000), (u64::MAX, 1_000, 600_000)] {
        let mut double = ScriptedDirectory::new();
        double.silent = true;
        let count = |double: &ScriptedDirectory| double.home.count("dir.sth");
        let before = count(&double);
        double.read("bob");
        assert_eq!(count(&double), before + 1);
        let req = format!("d{}", double.home.said.len()).parse().unwrap();
        let nack =
            Nack { id: req, code: Code::RateLimited, message: None, retry_after_ms: Some(said) };
        assert!(double.step(|client, step| client.on_nack(step, &nack)));
        double.pass(least - 1);
        assert_eq!(count(&double), before + 1, "{said}");
        double.silent = false;
        double.pass(most);
        double.link();
        assert!(count(&double) > before + 1, "{said}");
    }
}

#[test]
fn repeated_device_removed_claims_cost_one_connection_a_minute() {
    let mut double = ScriptedDirectory::new();
    let mut redials = 0;
    for _ in 0..60 {
        double.now = Now { wall: double.now.wall.plus(100), mono: double.now.mono.plus(100) };
        let gone = named(&double.realm.sth(), "unbound");
        let ((), effects) =
            double.home.step(double.now, |client, step| client.on_message(step, gone));
        redials +=
            effects.iter().filter(|effect| matches!(effect, DirectoryClientEffect::Redial)).count();
        double.link();
    }
    assert_eq!(redials, 1);
    assert!(!double.home.was_told(&DirectoryClientEvent::Removed));
    assert_eq!(double.home.client.alarm(), None);
}

#[test]
fn two_homes_using_one_keys_statement_number_detect_it() {
    let mut double = ScriptedDirectory::new();
    double.realm.publish("alice", 1);
    double.realm.epoch();
    // This copy also signed a second statement, but the directory accepted the other copy's.
    let mut own: Value = serde_json::from_str(double.home.store.own.as_ref().unwrap()).unwrap();
    own["keysSeq"] = json!(2);
    for (statement, is_restored) in [(None, false), (Some(Sig::from_bytes(&[5; 64])), true)] {
        own["statements"] = statement.map_or(json!([]), |sig| json!([[2, sig]]));
        double.home.store.own = Some(own.to_string());
        double.home.restart(double.now);
        double.link();
        double.read("alice");
        assert_eq!(double.home.client.is_restored(), is_restored);
    }
}

#[test]
fn person_read_after_a_clock_correction_is_fresh() {
    let mut double = ScriptedDirectory::new();
    let bob = double.realm.person("bob");
    let right = double.now.wall;
    double.now.wall = right.plus(3_600_000);
    double.read("bob");
    double.now.wall = right.plus(10);
    double.now.mono = double.now.mono.plus(10);
    assert!(!double.home.client.is_fresh(&bob, RequiredFreshness::Usual, double.now));
    double.step(|client, step| client.read(step, [bob.clone()], RequiredFreshness::Usual));
    assert_eq!(double.home.read_ended(&bob), Some(Ok(())));
    assert!(double.home.client.is_fresh(&bob, RequiredFreshness::Usual, double.now));
}

/// A relay, an account service and an owner that behave randomly.
struct RandomPeerFixture {
    double: ScriptedDirectory,
    rng: SeededRandom,
    asked: Vec<DirRequest>,
    web: Vec<WebRequestId>,
}

impl RandomPeerFixture {
    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(random::below(&mut self.rng, bound as u64)).unwrap()
    }

    /// Returns a valid answer to one request under another request's ID, or a previously announced
    /// head.
    fn reply(&mut self) -> Option<DirReply> {
        let one = self.below(self.asked.len());
        let other = self.below(self.asked.len());
        let request = self.asked.get(one)?.clone();
        let req = self.asked.get(other)?.req.clone();
        let sth = self.double.realm.sth();
        Some(match self.below(8) {
            0 => named(&sth, "welcome"),
            1 => named(&sth, "unbound"),
            2 => {
                let persons = vec![self.double.realm.person("bob")];
                DirReply::Changed(ChangedPersons { persons, sth })
            }
            3 => DirReply::Resolved { req, persons: Vec::new() },
            _ => self.double.reply(&DirRequest { req, ask: request.ask }).ok()?,
        })
    }

    fn happens(&mut self) {
        let what = self.below(12);
        let pick = self.below(usize::MAX);
        let reply = self.reply();
        let id = self.asked.get(pick % self.asked.len().max(1)).map(|ask| ask.req.clone());
        let web = self.web.get(pick % self.web.len().max(1)).copied();
        let wait = [0, 1, 1_000, u64::MAX][pick % 4];
        let person = self.double.realm.person(["alice", "bob", "mallory"][pick % 3]);
        let token = "e30.e30.e30".to_owned();
        let act = match pick % 5 {
            0 => DirectoryOp::Bind { token, label: None, kind: None },
            1 => DirectoryOp::Login { purpose: PostLoginAction::Bind, label: None, kind: None },
            2 => DirectoryOp::Link { label: None, kind: None },
            3 => DirectoryOp::Discoverable(pick.is_multiple_of(2)),
            _ => DirectoryOp::Erase { token },
        };
        let now = self.double.now;
        let ((), effects) = self.double.home.step(now, |client, step| match (what, reply) {
            (0..=4, Some(reply)) => client.on_message(step, reply),
            (5, _) => {
                let nonce = Nonce32::from_bytes(&[7; 32]);
                client.on_challenge(step, &Challenge { relay: ORIGIN.to_owned(), nonce });
            }
            (6, _) if pick.is_multiple_of(3) => client.on_connection_closed(step),
            (7, _) => {
                if let Some(id) = id {
                    let code = Code::ALL[pick % Code::ALL.len()];
                    let nack = Nack { id, code, message: None, retry_after_ms: Some(wait) };
                    client.on_nack(step, &nack);
                }
            }
            (8, _) => client.read(step, [person], RequiredFreshness::Latest),
            (9, _) => drop(client.begin_job(step, act)),
            (10, _) => {
                let size = [1, 2, 1 << 53, u64::MAX][pick % 4];
                client.check_anchor(step, size, Hash::from_bytes(&[3; 32]));
            }
            (11, _) => {
                let body = b"{\"keys\":[]}".to_vec();
                let answer = IssuerHttpResponse { status: 200, retry_after_ms: Some(wait), body };
                client.on_account_service_response(
                    step,
                    web.unwrap_or(WebRequestId(9)),
                    (pick.is_multiple_of(2)).then_some(answer),
                );
            }
            _ => client.tick(step),
        });
        assert!(effects.len() < 50, "{effects:?}");
        // First run the work that became due during the time jump.
        let ((), more) = self.double.home.step(now, |client, step| client.tick(step));
        for effect in effects.into_iter().chain(more) {
            match effect {
                DirectoryClientEffect::Ask(request) => self.asked.push(request),
                DirectoryClientEffect::Web { id, .. } => self.web.push(id),
                _ => {}
            }
        }
        let deadline = self.double.home.client.deadline();
        assert!(deadline.is_none_or(|at| at > now.mono), "{what}: it would ask without pause");
    }
}

#[test]
fn random_answers_in_any_order_cause_no_panic_or_request_loop() {
    for seed in 0..30 {
        let double = ScriptedDirectory::new();
        let rng = SeededRandom::new(seed);
        let mut anything = RandomPeerFixture { double, rng, asked: Vec::new(), web: Vec::new() };
        for _ in 0..400 {
            anything.happens();
            let ms = [0, 0, 1, 900, 30_000, 4_000_000][anything.below(6)];
            let wall = match anything.below(20) {
                0 => Ms(0),
                1 => Ms((1 << 53) - 1),
                _ => anything.double.realm.clock,
            };
            anything.double.now = Now { wall, mono: anything.double.now.mono.plus(ms) };
            let from = anything.asked.len().saturating_sub(20);
            anything.asked.drain(..from);
        }
        let client = &anything.double.home.client;
        assert!(!client.is_restored(), "{seed}");
    }
}

/// Attaches several key rotations to a head.
fn with(is: SthIs, rotations: Vec<KeyRotation>) -> SthIs {
    SthIs { rotation: rotations.last().cloned(), rotations: List::new(rotations).ok(), ..is }
}

#[test]
fn circular_key_rotations_do_not_drop_the_adopted_tree_head() {
    let mut double = ScriptedDirectory::new();
    double.read("bob");
    let other = other(&double.realm);
    double.realm.epoch();
    // The key that signed this head is rotated away, and the last rotation leads back to it.
    double.head = |realm, is| {
        let back = KeyRotation::sign(&realm.id(), 1, &key(33), &realm.epoch_signer()).unwrap();
        with(is, vec![rotation(realm, 3, 34), back])
    };
    double.read("bob");
    let held = double.home.client.head().cloned().unwrap();
    assert_eq!((held.size.get(), double.home.client.alarm()), (3, None));
    double.home.restart(double.now);
    assert_eq!(double.home.client.head(), Some(&held));
    double.head = |_, is| is;
    double.becomes(other);
    double.link();
    double.read("bob");
    assert_eq!(double.home.client.head(), Some(&held));
    assert_eq!(double.home.client.alarm().unwrap().evidence["kind"], "fork");
}

#[test]
fn directory_key_rotations_are_limited_to_the_number_one_answer_can_carry() {
    let mut double = ScriptedDirectory::new();
    for round in 0..2 {
        for _ in 0..40 {
            double.realm.epoch();
        }
        double.head = |realm, is| {
            let last = is.sth.size.get();
            // 42 epochs, then 82: the key changes at each of the last forty.
            let keys = if last < 50 { 40..80 } else { 80..120 };
            let signer = |number: u8| if number == 40 { realm.epoch_signer() } else { key(number) };
            let chain = keys.clone().map(|number| {
                let from = last - 39 + u64::from(number - keys.start);
                KeyRotation::sign(&realm.id(), from, &signer(number), &key(number + 1)).unwrap()
            });
            let chain = chain.collect();
            let TreeHead { size, root, ts, .. } = is.sth;
            let sth = TreeHead::sign(&realm.id(), size, &root, ts, &key(keys.end)).unwrap();
            with(SthIs { sth, ..is }, chain)
        };
        double.read("bob");
        assert_eq!(double.home.client.alarm().is_some(), round == 1);
        assert_eq!(double.home.client.head().unwrap().size.get(), 42);
    }
}

#[test]
fn damaged_stored_tree_head_is_an_error_and_not_treated_as_absent() {
    let mut double = ScriptedDirectory::new();
    double.read("bob");
    let good = double.home.store.kept();
    let pins = double.home.client.pins().clone();
    let open = |head: String| {
        let kept = StoredDirectoryState { head: Some(head), ..good.clone() };
        DirectoryClient::open(pins.clone(), kept, double.now.wall).map(drop)
    };
    let text = good.head.clone().unwrap();
    assert_eq!(open(text.clone()), Ok(()));
    let sig = text.find(r#""sig":""#).unwrap() + 8;
    let other = if &text[sig..=sig] == "A" { "B" } else { "A" };
    let mut forged = text.clone();
    forged.replace_range(sig..=sig, other);
    for damaged in [forged, text[1..].to_owned(), String::new()] {
        assert_eq!(open(damaged).unwrap_err().code, Code::InvalidRequest);
    }
}
