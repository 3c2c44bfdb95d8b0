//! Tests of the auditor against honest and dishonest directories.

mod feed;

use messaging_core::directory::testing::{ISSUER, Realm, START};
use messaging_core::directory::{KeyRotation, TreeHead};
use messaging_core::keys::SigningKey;
use messaging_core::limits::EPOCH_HEARTBEAT_MS;

use super::*;
use crate::dishonest_directory;
use crate::evidence::EvidenceStrength;
use crate::history::AuditHistory;
use crate::realm::AuditedRealmPin;

const URL: &str = "wss://relay.example/v1/connect";

fn pin(realm: &Realm) -> AuditedRealmPin {
    let pin = AuditedRealmPin {
        url: messaging_core::ids::RelayUrl::parse(URL).unwrap(),
        issuer: ISSUER.to_owned(),
        key: realm.epoch_key(),
    };
    assert_eq!(pin.realm(), Ok(realm.id()));
    pin
}

fn auditor(realm: &Realm, followed: &[&str]) -> DirectoryAuditor {
    let followed = followed.iter().map(|account| realm.person(account)).collect();
    DirectoryAuditor::new(AuditHistory::new(pin(realm)).unwrap(), followed)
}

/// Returns an honest answer. Persons are read only at the latest head, so a test that follows
/// persons makes one epoch between two checks.
fn answer(realm: &Realm, accounts: &[&str], ask: &AuditRequest) -> AuditResponse {
    match ask {
        AuditRequest::Head { size, .. } => {
            assert!(size.is_none_or(|size| size == realm.sth().size.get()));
            dishonest_directory::answer(realm, ask)
        }
        AuditRequest::Persons { persons, size } if *size == realm.sth().size.get() => {
            let named = |person: &HostedPerson| {
                accounts.iter().find(|account| realm.person(account) == *person)
            };
            let heads = persons.iter().filter_map(named).map(|account| realm.person_head(account));
            AuditResponse::Persons {
                sth: realm.sth(),
                head: realm.head(),
                persons: heads.collect(),
            }
        }
        AuditRequest::Persons { .. } | AuditRequest::Changes { .. } => {
            AuditResponse::Refused(Code::InvalidRequest)
        }
    }
}

const ACCOUNTS: [&str; 3] = ["alice", "bob", "nobody"];

/// Runs one check until it is done or finds a lie.
fn look(
    auditor: &mut DirectoryAuditor,
    realm: &Realm,
) -> (Vec<AuditRecord>, Option<MisbehaviorEvidence>) {
    auditor.start_check();
    let mut records = Vec::new();
    while let Some(ask) = auditor.next_request() {
        let heard = auditor.on_response(answer(realm, &ACCOUNTS, &ask), realm.clock).unwrap();
        records.extend(heard.records);
        if heard.evidence.is_some() {
            return (records, heard.evidence);
        }
    }
    (records, None)
}

#[track_caller]
fn caught(
    found: (Vec<AuditRecord>, Option<MisbehaviorEvidence>),
    kind: &str,
    weight: EvidenceStrength,
) {
    let evidence = found.1.expect("a lie shows");
    assert_eq!(evidence.lie.kind(), kind);
    // Verify the file as a third party would.
    let text = evidence.to_value().to_string();
    let read = MisbehaviorEvidence::read(text.as_bytes()).unwrap();
    assert_eq!(read, evidence);
    assert_eq!(read.verify(), Ok(weight));
}

fn grown() -> Realm {
    let mut realm = Realm::at(URL);
    realm.epoch();
    realm.bind("alice", 1);
    realm.publish("alice", 1);
    realm.epoch();
    realm
}

#[test]
fn an_honest_directory_is_followed_epoch_by_epoch_and_its_map_made_again() {
    let mut realm = grown();
    let mut auditor = auditor(&realm, &["alice", "bob", "nobody"]);
    let mut file = auditor.history().first_line();
    for step in 0..6 {
        match step {
            1 => realm.attest("alice", 1),
            2 => realm.bind("bob", 2),
            3 => realm.bind("carol", 3),
            4 => realm.erase("bob"),
            _ => {}
        }
        realm.epoch();
        let (records, lie) = look(&mut auditor, &realm);
        assert_eq!(lie, None, "step {step}");
        file.extend(records.iter().map(AuditRecord::to_line));
    }
    let tally = auditor.counters();
    assert_eq!((tally.looks, tally.epochs), (6, 0), "one new epoch a look: its head shows it");
    assert_eq!((tally.derived, tally.others), (3, 1), "carol is nobody this auditor follows");
    assert_eq!(auditor.history().heads().len(), 6);

    // After the auditor was away for a while, it reads every epoch in between.
    for _ in 0..3 {
        realm.epoch();
    }
    let (records, lie) = look(&mut auditor, &realm);
    file.extend(records.iter().map(AuditRecord::to_line));
    assert_eq!((lie, auditor.counters().epochs), (None, 2));
    assert_eq!(auditor.history().epoch_count(), 9);

    let again = AuditHistory::read(&file).unwrap();
    assert_eq!(again.latest_head(), auditor.history().latest_head());
    assert_eq!(again.epoch_count(), 9);
    let torn = format!("{file}{{\"head\":");
    assert_eq!(AuditHistory::read(&torn).unwrap().epoch_count(), 9, "a line that was cut off");
    assert_eq!(look(&mut DirectoryAuditor::new(again, Vec::new()), &realm).1, None);
}

#[test]
fn interrupted_audit_pass_skips_no_epoch() {
    let mut realm = grown();
    let mut auditor = auditor(&realm, &[]);
    assert_eq!(look(&mut auditor, &realm).1, None);
    for answers in 1..4 {
        for _ in 0..5 {
            realm.epoch();
        }
        // Then the connection is lost.
        auditor.start_check();
        for _ in 0..answers {
            let ask = auditor.next_request().unwrap();
            let heard = auditor.on_response(answer(&realm, &ACCOUNTS, &ask), realm.clock).unwrap();
            assert_eq!(heard.evidence, None);
        }
    }
    assert_eq!(look(&mut auditor, &realm).1, None);
    // The auditor began with the second epoch.
    assert_eq!(auditor.history().epoch_count() as u64, realm.sth().size.get() - 1);
}

#[test]
fn two_histories_are_a_fork_at_the_same_size_and_later() {
    let honest = grown();
    for later in 0..4 {
        let mut forked = honest.clone();
        let mut auditor = auditor(&honest, &[]);
        let mut before = honest.clone();
        before.epoch();
        assert_eq!(look(&mut auditor, &before).1, None);
        forked.bind("mallory", 9);
        for _ in 0..=later {
            forked.epoch();
        }
        caught(look(&mut auditor, &forked), "fork", EvidenceStrength::Proven);
    }
}

#[test]
fn restored_directory_is_caught_as_a_fork_or_an_old_head() {
    let backup = grown();
    let mut realm = backup.clone();
    let mut auditor = auditor(&realm, &[]);
    for _ in 0..4 {
        realm.epoch();
        assert_eq!(look(&mut auditor, &realm).1, None);
    }
    let mut restored = backup.clone();
    restored.epoch();
    assert_eq!(look(&mut auditor.clone(), &restored).1.unwrap().lie.kind(), "old");
    restored.bind("bob", 5);
    restored.epoch();
    caught(look(&mut auditor.clone(), &restored), "fork", EvidenceStrength::Proven);
    let mut old = backup;
    old.clock = realm.clock;
    caught(look(&mut auditor, &old), "old", EvidenceStrength::Reported);
}

#[test]
fn longer_log_without_a_proof_is_retried_and_is_not_evidence() {
    let mut realm = grown();
    let mut auditor = auditor(&realm, &[]);
    assert_eq!(look(&mut auditor, &realm).1, None);
    realm.epoch();
    auditor.start_check();
    let refused = AuditResponse::Refused(Code::InvalidRequest);
    assert_eq!(auditor.on_response(refused.clone(), realm.clock), Ok(AuditStepOutput::default()));
    let bare = auditor.next_request().unwrap();
    assert_eq!(bare, AuditRequest::Head { size: None, from: None, epoch: None });
    let again = auditor.clone().on_response(refused, realm.clock).unwrap_err();
    assert_eq!(again.code, Code::InvalidRequest, "it is asked once");
    let longer = answer(&realm, &ACCOUNTS, &bare);
    assert_eq!(auditor.on_response(longer, realm.clock).unwrap_err().code, Code::InvalidRequest);
    assert_eq!(look(&mut auditor, &realm).1, None);
}

#[test]
fn auditor_catches_a_rollback_of_a_persons_log() {
    let mut realm = grown();
    let before = realm.state_of("alice");
    realm.link("alice", 2, 1);
    realm.epoch();
    let mut auditor = auditor(&realm, &["alice"]);
    assert_eq!(look(&mut auditor, &realm).1, None);
    realm.take_back("alice", before);
    realm.epoch();
    caught(look(&mut auditor.clone(), &realm), "person", EvidenceStrength::Proven);
    realm.attest("alice", 1);
    realm.epoch();
    caught(look(&mut auditor, &realm), "person", EvidenceStrength::Proven);
}

#[test]
fn auditor_catches_backdated_epochs() {
    let mut realm = grown();
    let mut auditor = auditor(&realm, &[]);
    assert_eq!(look(&mut auditor, &realm).1, None);
    let now = realm.clock;
    realm.clock = START;
    realm.epoch();
    realm.clock = now;
    caught(look(&mut auditor.clone(), &realm), "epochs", EvidenceStrength::Proven);
    // It is also caught under a correctly dated head, because every epoch is read.
    realm.epoch();
    caught(look(&mut auditor.clone(), &realm), "epochs", EvidenceStrength::Proven);
}

#[test]
fn wrong_clock_on_either_side_leaves_the_check_incomplete() {
    let realm = grown();
    let signed_at = realm.sth().ts;
    for now in [signed_at.minus(360_000), signed_at.plus(3 * EPOCH_HEARTBEAT_MS)] {
        let mut auditor = auditor(&realm, &[]);
        let response = answer(&realm, &[], &auditor.next_request().unwrap());
        let output = auditor.on_response(response, now).unwrap();
        assert_eq!((output.evidence, output.implausible_time), (None, Some(signed_at)));
        assert_eq!(output.records.len(), 1, "the head is kept, in case it is withdrawn");
        assert_eq!((auditor.next_request(), auditor.counters().looks), (None, 0));

        assert_eq!(look(&mut auditor, &realm).1, None);
        assert_eq!(auditor.counters().looks, 1);
    }
}

/// Returns the result of a modified answer to a check's first request.
fn changed(
    realm: &Realm,
    change: impl Fn(&mut TreeHead, &mut Vec<KeyRotation>),
) -> AuditStepOutput {
    let mut auditor = auditor(realm, &[]);
    let AuditResponse::Head { mut sth, head, .. } =
        answer(realm, &[], &auditor.next_request().unwrap())
    else {
        panic!("a head")
    };
    let mut rotations = Vec::new();
    change(&mut sth, &mut rotations);
    let answer = AuditResponse::Head { sth, head, consistency: None, epoch: None, rotations };
    auditor.on_response(answer, realm.clock).unwrap()
}

#[test]
fn tree_head_must_have_the_realms_signature_and_its_epochs_time() {
    let realm = grown();
    let signer = realm.epoch_signer();
    let sign = |sth: &TreeHead, ts, key: &SigningKey| {
        TreeHead::sign(&sth.realm, sth.size, &sth.root, ts, key).unwrap()
    };
    let other = SigningKey::from_seed(&[5; 32]);
    let found = changed(&realm, |sth, _| *sth = sign(sth, sth.ts, &other));
    caught((found.records, found.evidence), "unsigned", EvidenceStrength::Reported);
    let found = changed(&realm, |sth, _| *sth = sign(sth, sth.ts.plus(1), &signer));
    caught((found.records, found.evidence), "date", EvidenceStrength::Proven);

    let size = realm.sth().size.get();
    let rotate = |to: &SigningKey| KeyRotation::sign(&realm.id(), size, &signer, to).unwrap();
    let found = changed(&realm, |sth, rotations| {
        rotations.push(rotate(&other));
        *sth = sign(sth, sth.ts, &other);
    });
    assert_eq!(found.evidence, None);
    assert!(matches!(
        found.records.as_slice(),
        [AuditRecord::Rotation(_), AuditRecord::Head { .. }]
    ));
    let third = SigningKey::from_seed(&[6; 32]);
    let found = changed(&realm, |_, rotations| {
        rotations.extend([rotate(&other), rotate(&third)]);
    });
    caught((found.records, found.evidence), "rotation", EvidenceStrength::Proven);
}

#[test]
fn refused_or_mismatched_answer_is_an_error_and_not_evidence() {
    let realm = grown();
    let mut auditor = auditor(&realm, &["alice"]);
    let refused =
        auditor.on_response(AuditResponse::Refused(Code::RateLimited), realm.clock).unwrap_err();
    assert_eq!((refused.code, auditor.next_request()), (Code::RateLimited, None));
    auditor.start_check();
    let sth = realm.sth();
    let head = realm.head();
    let other = AuditResponse::Persons { sth, head, persons: Vec::new() };
    assert_eq!(
        auditor.on_response(other.clone(), realm.clock).unwrap_err().code,
        Code::InvalidRequest
    );
    auditor.start_check();
    let first = answer(&realm, &ACCOUNTS, &auditor.next_request().unwrap());
    assert_eq!(auditor.on_response(first, realm.clock).unwrap().evidence, None);
    assert!(matches!(auditor.next_request(), Some(AuditRequest::Persons { .. })));
    assert_eq!(auditor.on_response(other, realm.clock).unwrap_err().code, Code::InvalidRequest);
    assert_eq!(look(&mut auditor, &realm).1, None);
}

#[test]
fn missing_epoch_is_an_error_and_an_unproven_epoch_is_evidence() {
    let mut realm = grown();
    let mut auditor = auditor(&realm, &[]);
    assert_eq!(look(&mut auditor, &realm).1, None);
    realm.epoch();
    realm.epoch();
    auditor.start_check();
    let told = |auditor: &DirectoryAuditor, change: &dyn Fn(&mut Option<EpochProof>)| {
        let honest = answer(&realm, &ACCOUNTS, &auditor.next_request().unwrap());
        let AuditResponse::Head { sth, head, consistency, mut epoch, rotations } = honest else {
            panic!("a head")
        };
        change(&mut epoch);
        AuditResponse::Head { sth, head, consistency, epoch, rotations }
    };
    // Consistency is proven without the epoch.
    let first = told(&auditor, &|epoch| *epoch = None);
    assert_eq!(auditor.on_response(first, realm.clock).unwrap().evidence, None);
    let missing = told(&auditor, &|epoch| *epoch = None);
    let refused = auditor.clone().on_response(missing, realm.clock).unwrap_err();
    assert_eq!(refused.code, Code::InvalidRequest);
    let forged = told(&auditor, &|epoch| {
        let leaf = &mut epoch.as_mut().unwrap().leaf;
        leaf.ts = leaf.ts.plus(1);
    });
    let heard = auditor.on_response(forged, realm.clock).unwrap();
    caught((heard.records, heard.evidence), "unproven", EvidenceStrength::Reported);
}

#[test]
fn map_proof_exposes_a_swapped_person() {
    let mut realm = grown();
    realm.bind("bob", 2);
    realm.epoch();
    let mut auditor = auditor(&realm, &["alice"]);
    let first = answer(&realm, &ACCOUNTS, &auditor.next_request().unwrap());
    auditor.on_response(first, realm.clock).unwrap();
    let sth = realm.sth();
    let head = realm.head();
    for swapped in [
        realm.person_head("bob"),
        PersonHead { committed: realm.person_head("bob").committed, ..realm.person_head("alice") },
    ] {
        let persons = vec![swapped];
        let answer = AuditResponse::Persons { sth: sth.clone(), head: head.clone(), persons };
        let heard = auditor.clone().on_response(answer, realm.clock).unwrap();
        caught((heard.records, heard.evidence), "uncommitted", EvidenceStrength::Reported);
    }
}

#[test]
fn followed_persons_returning_statement_is_proven_across_restarts() {
    let mut realm = Realm::at(URL);
    realm.bind("bob", 2);
    let [old, current] = [(); 2].map(|()| {
        realm.publish("bob", 2);
        realm.state_of("bob")
    });

    let mut file = auditor(&realm, &[]).history().first_line();
    let [before, during, after] = [&current, &old, &current].map(|state| {
        realm.take_back("bob", state.clone());
        realm.epoch();

        let history = AuditHistory::read(&file).unwrap();
        let found = look(&mut DirectoryAuditor::new(history, vec![realm.person("bob")]), &realm);
        file.extend(found.0.iter().map(AuditRecord::to_line));
        found
    });

    assert_eq!([before.1, during.1], [None, None], "a hash alone does not show a statement's age");
    caught(after, "returned", EvidenceStrength::Proven);
}
