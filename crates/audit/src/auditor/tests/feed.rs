//! Tests of the whole-map audit against a dishonest directory. The relay's tests have an honest one.

use messaging_core::directory::testing::device;
use messaging_core::directory::{MapKey, PersonState, VerifiedPerson};
use messaging_core::ids::Hash;
use serde_json::{Value, json};

use super::*;

/// A directory in which Bob has two devices and has replaced a key, and an auditor who saw only that.
struct FeedFixture {
    realm: Realm,
    auditor: DirectoryAuditor,
    /// The page of each epoch. Bob is the only person, so it is also the snapshot.
    pages: Vec<Value>,
    old_state: VerifiedPerson,
}

impl FeedFixture {
    fn new() -> Self {
        let mut realm = Realm::at(URL);
        realm.bind("bob", 1);
        realm.bind("bob", 2);
        realm.publish("bob", 1);
        let old_state = realm.state_of("bob");
        realm.publish("bob", 1);

        let mut fixture =
            Self { auditor: auditor(&realm, &[]), realm, pages: Vec::new(), old_state };
        fixture.commit(|_| ());
        assert_eq!(fixture.check(), None);
        fixture
    }

    /// Edits Bob's state, and commits an epoch.
    fn commit(&mut self, edit: impl FnOnce(&mut VerifiedPerson)) {
        let mut state = self.realm.state_of("bob");
        edit(&mut state);
        let keys: Vec<_> = state.keys.values().collect();
        let entry = json!({"person": state.log.person(), "log": state.log.head(), "keys": keys});

        self.realm.take_back("bob", state);
        let sth = self.realm.epoch();
        self.pages.push(
            json!({"sth": sth, "head": self.realm.head(), "persons": [entry], "more": false}),
        );
        if self.realm.state("bob") == PersonState::Erased {
            self.claim_erasure();
        }
    }

    fn roll_back(&mut self) {
        let keys = self.old_state.keys.clone();
        self.commit(|state| state.keys = keys);
    }

    /// Serves only the hash of Bob's latest state.
    fn claim_erasure(&mut self) {
        let person = self.realm.person("bob");
        let hash = Hash::from_bytes(&self.realm.map().get(&MapKey::of(&person)).unwrap());
        self.pages.last_mut().unwrap()["persons"] = json!([{"person": person, "hash": hash}]);
    }

    /// Restarts from the saved map, and runs a check.
    fn check(&mut self) -> Option<MisbehaviorEvidence> {
        let saved = self.auditor.map().map(|map| serde_json::to_vec(map).unwrap());
        let signers = self.auditor.history().signers();
        let map = saved.map(|text| AuditedMap::read(&text, signers).unwrap());
        self.auditor.audit_whole_map(map);

        self.auditor.start_check();
        let mut evidence = None;
        while let Some(request) = self.auditor.next_request() {
            let response = match request {
                AuditRequest::Changes { epoch, .. } => {
                    let page = self.pages[usize::try_from(epoch).unwrap()].clone();
                    serde_json::from_value(page)
                        .map_or(AuditResponse::Refused(Code::NotFound), AuditResponse::Changes)
                }
                _ => answer(&self.realm, &[], &request),
            };
            evidence = self.auditor.on_response(response, self.realm.clock).unwrap().evidence;
        }
        evidence
    }

    #[track_caller]
    fn assert_proven(&mut self, kind: &str) {
        caught((Vec::new(), self.check()), kind, EvidenceStrength::Proven);
    }

    #[track_caller]
    fn assert_unaudited(&mut self, epochs: &[u64]) {
        assert_eq!(self.check(), None);
        let unaudited: Vec<u64> =
            self.auditor.unaudited_epochs().iter().cloned().flatten().collect();
        assert_eq!(unaudited, epochs);
    }
}

#[test]
fn rollback_of_one_epoch_between_two_checks_is_proven() {
    let mut fixture = FeedFixture::new();
    let current = fixture.realm.state_of("bob");
    fixture.roll_back();
    fixture.commit(|state| *state = current);
    fixture.assert_proven("keys");

    // A new audit file does not skip the epochs since the map was saved.
    fixture.auditor.history = AuditHistory::new(pin(&fixture.realm)).unwrap();
    fixture.assert_proven("keys");
}

#[test]
fn epoch_served_under_another_head_does_not_stall_the_audit() {
    for is_later_head in [false, true] {
        let mut fixture = FeedFixture::new();
        fixture.roll_back();
        let earlier = fixture.realm.clone();
        fixture.commit(|_| ());
        let mut later = fixture.realm.clone();
        later.epoch();

        fixture.auditor.start_check();
        let accepted =
            [&fixture.realm, if is_later_head { &later } else { &earlier }].map(|realm| {
                let request = fixture.auditor.next_request().unwrap();
                let response = dishonest_directory::answer(realm, &request);
                fixture.auditor.on_response(response, realm.clock).is_ok()
            });
        fixture.assert_proven("keys");
        assert_eq!(accepted, [true, false]);
    }
}

#[test]
fn new_audit_file_does_not_hide_a_shorter_history() {
    for has_changed in [true, false] {
        let mut fixture = FeedFixture::new();
        let backup = fixture.realm.clone();
        fixture.commit(|_| ());
        if has_changed {
            fixture.realm.publish("bob", 1);
        }
        fixture.commit(|_| ());
        fixture.assert_unaudited(&[]);

        fixture.auditor.history = AuditHistory::new(pin(&backup)).unwrap();
        fixture.realm = backup;
        fixture.pages.truncate(1);
        fixture.roll_back();
        assert_eq!(fixture.check().unwrap().lie.kind(), if has_changed { "old" } else { "keys" });
    }
}

#[test]
fn reused_number_lost_statement_and_shorter_log_are_proven() {
    let mut fixture = FeedFixture::new();
    fixture.commit(|state| state.keys.get_mut(&device(1)).unwrap().ts = START);
    fixture.assert_proven("keys");

    let mut fixture = FeedFixture::new();
    fixture.commit(|state| state.keys.clear());
    fixture.assert_proven("dropped");

    let mut fixture = FeedFixture::new();
    let shorter = fixture.realm.state_of("bob");
    fixture.realm.attest("bob", 1);
    fixture.commit(|_| ());
    fixture.commit(|state| *state = shorter);
    fixture.assert_proven("person");
}

#[test]
fn rollback_disguised_as_a_removal_is_proven_when_the_device_returns() {
    for kind in ["keys", "returned"] {
        let mut fixture = FeedFixture::new();
        let current = fixture.realm.state_of("bob").keys;
        fixture.realm.attest("bob", 2);
        fixture.commit(|state| state.keys.clear());
        fixture.assert_unaudited(&[]);

        let keys = if kind == "keys" { fixture.old_state.keys.clone() } else { current };
        fixture.commit(|state| state.keys = keys);
        fixture.assert_proven(kind);
    }
}

#[test]
fn every_way_of_hiding_a_rollback_leaves_its_epoch_unaudited() {
    let disguises: [fn(&mut FeedFixture); 7] = [
        |fixture| fixture.pages[1] = Value::Null,
        |fixture| fixture.pages[1]["persons"] = json!([]),
        |fixture| fixture.pages[1]["more"] = json!(true),
        |fixture| fixture.pages[1] = fixture.pages[0].clone(),
        |fixture| fixture.pages[1]["persons"] = fixture.pages[0]["persons"].clone(),
        // One value for the checks and another for the root.
        |fixture| {
            fixture.pages[1]["persons"] =
                fixture.pages.iter().map(|page| page["persons"][0].clone()).collect()
        },
        FeedFixture::claim_erasure,
    ];
    for disguise in disguises {
        let mut fixture = FeedFixture::new();
        let current = fixture.realm.state_of("bob");
        fixture.roll_back();
        disguise(&mut fixture);

        fixture.commit(|state| *state = current);
        fixture.assert_unaudited(&[1]);
    }
}

#[test]
fn rollback_that_outlasts_a_gap_is_proven_by_the_snapshot() {
    let mut fixture = FeedFixture::new();
    fixture.roll_back();
    fixture.pages[1] = Value::Null;
    fixture.commit(|_| ());
    fixture.assert_proven("keys");
}

#[test]
fn rollback_that_outlasts_a_false_erasure_is_proven() {
    for (hidden_epochs, is_snapshot) in [(1, false), (3, false), (1, true)] {
        let mut fixture = FeedFixture::new();
        for _ in 0..hidden_epochs {
            fixture.realm.attest("bob", 2);
            fixture.roll_back();
            fixture.claim_erasure();
            fixture.assert_unaudited(&[]);
        }

        fixture.realm.attest("bob", 2);
        fixture.roll_back();
        if is_snapshot {
            *fixture.pages.last_mut().unwrap() = Value::Null;
            fixture.commit(|_| ());
        }
        fixture.assert_proven("keys");
    }
}

#[test]
fn device_that_leaves_during_a_false_erasure_cannot_return_with_an_old_key() {
    let mut fixture = FeedFixture::new();
    fixture.roll_back();
    fixture.claim_erasure();
    fixture.realm.attest("bob", 2);
    fixture.commit(|state| state.keys.clear());
    fixture.assert_unaudited(&[1]);

    fixture.roll_back();
    fixture.assert_proven("keys");
}

#[test]
fn hash_alone_is_accepted_only_with_a_tombstone() {
    for is_erased in [true, false] {
        let mut fixture = FeedFixture::new();
        fixture.roll_back();
        fixture.claim_erasure();
        fixture.assert_unaudited(&[]);
        assert_eq!(fixture.auditor.map().unwrap().audited_epoch(), 0);

        if is_erased {
            fixture.realm.erase("bob");
        }
        fixture.realm.clock = fixture.realm.clock.plus(EPOCH_HEARTBEAT_MS);
        fixture.commit(|_| ());
        fixture.assert_unaudited(if is_erased { &[] } else { &[1, 2] });
        let has_keys = json!(fixture.auditor.map()).to_string().contains(device(1).as_str());
        assert_eq!(has_keys, !is_erased);
    }
}

#[test]
fn honest_values_cannot_be_arranged_into_evidence() {
    let FeedFixture { mut realm, auditor, .. } = FeedFixture::new();
    let values = [0, 1, 2].map(|step| {
        if step == 2 {
            realm.replace("bob", 1, 2)
        } else {
            realm.publish("bob", 1)
        }
        Box::new(PersonCommitment {
            sth: realm.epoch(),
            head: realm.head(),
            person: realm.person_head("bob"),
        })
    });

    for order in 0..27 {
        let [earlier, between, later] = [1, 3, 9].map(|digit| values[order / digit % 3].clone());
        let dropped =
            DirectoryMisbehavior::Dropped { earlier: earlier.clone(), later: later.clone() };
        for lie in [dropped, DirectoryMisbehavior::Returned { earlier, between, later }] {
            let evidence =
                MisbehaviorEvidence::new(&pin(&realm), auditor.history().signers(), START, lie);
            assert!(evidence.verify().is_err());
        }
    }
}

#[test]
fn saved_map_that_lost_a_person_is_refused() {
    let auditor = FeedFixture::new().auditor;
    let mut saved = json!(auditor.map());
    saved["persons"] = json!({});
    assert!(AuditedMap::read(saved.to_string().as_bytes(), auditor.history().signers()).is_err());
}
