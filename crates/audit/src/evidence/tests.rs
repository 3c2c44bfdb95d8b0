//! Evidence is refused unless it shows what it claims, whatever was changed in it.

use messaging_core::directory::testing::{ISSUER, Realm, device};
use messaging_core::ids::RelayUrl;
use messaging_core::json;
use serde_json::Value;

use super::*;

const URL: &str = "wss://relay.example/v1/connect";

fn realm() -> Realm {
    let mut realm = Realm::at(URL);
    realm.bind("alice", 1);
    realm.publish("alice", 1);
    realm.epoch();
    realm
}

fn evidence(realm: &Realm, lie: DirectoryMisbehavior) -> MisbehaviorEvidence {
    let pin = AuditedRealmPin {
        url: RelayUrl::parse(URL).unwrap(),
        issuer: ISSUER.to_owned(),
        key: realm.epoch_key(),
    };
    MisbehaviorEvidence::new(&pin, &TreeHeadSigners::new(&pin, &[]).unwrap(), realm.clock, lie)
}

fn committed(realm: &Realm, account: &str) -> PersonCommitment {
    PersonCommitment { sth: realm.sth(), head: realm.head(), person: realm.person_head(account) }
}

/// Returns one valid piece of evidence of each kind that an auditor alone does not find.
fn all() -> Vec<MisbehaviorEvidence> {
    let mut realm = realm();
    let first = realm.clone();
    let earlier = Box::new(committed(&realm, "alice"));
    let held = realm.state_of("alice");
    realm.publish("alice", 1);
    realm.epoch();
    let newer = Box::new(committed(&realm, "alice"));
    let statement = |realm: &Realm| Box::new(realm.state_of("alice").keys[&device(1)].clone());
    let newest = statement(&realm);
    realm.take_back("alice", held.clone());
    realm.epoch();
    let keys = DirectoryMisbehavior::Keys {
        earlier: newer,
        later: Box::new(committed(&realm, "alice")),
        held: newest,
        served: statement(&realm),
    };

    // The log is rewritten from its second entry on.
    let mut rewritten = first.clone();
    rewritten.link("alice", 2, 1);
    rewritten.epoch();
    let seen = Box::new(committed(&rewritten, "alice"));
    rewritten.take_back("alice", held);
    rewritten.attest("alice", 1);
    rewritten.link("alice", 3, 1);
    rewritten.epoch();
    let state = rewritten.state_of("alice");
    let log = state.log.entries().iter().skip(2).map(|logged| logged.entry.clone()).collect();
    let later = Box::new(committed(&rewritten, "alice"));
    let person = DirectoryMisbehavior::Person { earlier: seen, later: later.clone(), log };

    let mut withholding = first.clone();
    withholding.link("alice", 2, 1);
    let entry = withholding.state_of("alice").log.entries().last().unwrap().entry.clone();
    let mut without = first.clone();
    without.clock = without.clock.plus(600_000);
    without.epoch();
    let left_out = DirectoryMisbehavior::Withheld {
        entry: Box::new(entry),
        committed: Box::new(committed(&without, "alice")),
    };

    let mut view = first.view("alice", None);
    view.keys.clear();
    let served = ServedPersonData::View(Box::new(view));
    let asked = first.person("alice");
    let uncommitted =
        DirectoryMisbehavior::Uncommitted { asked, sth: first.sth(), head: first.head(), served };
    let fork = DirectoryMisbehavior::Fork {
        older: without.sth(),
        newer: rewritten.sth(),
        epoch: Some(rewritten.proof(without.sth().last_epoch())),
    };
    assert_eq!(earlier.person.person, later.person.person);
    [keys, person, left_out, uncommitted, fork].map(|lie| evidence(&realm, lie)).to_vec()
}

#[test]
fn each_evidence_kind_verifies_after_a_file_round_trip() {
    for evidence in all() {
        let kind = evidence.lie.kind();
        assert_eq!(evidence.verify(), Ok(evidence.lie.strength()), "{kind}");
        let text = evidence.to_value().to_string();
        assert_eq!(MisbehaviorEvidence::read(text.as_bytes()), Ok(evidence), "{kind}");
    }
}

#[test]
fn an_honest_directory_cannot_be_accused() {
    let mut realm = realm();
    let earlier = Box::new(committed(&realm, "alice"));
    let older = realm.sth();
    let first = realm.head();
    realm.link("alice", 2, 1);
    realm.epoch();

    let later = Box::new(committed(&realm, "alice"));
    let placed = |epoch| Box::new(EpochInclusion { sth: realm.sth(), epoch });
    let entry = realm.state_of("alice").log.entries()[1].entry.clone();
    let statement = Box::new(realm.state_of("alice").keys[&device(1)].clone());
    let asked = realm.person("alice");
    let rotation = messaging_core::directory::KeyRotation::sign(
        &realm.id(),
        1,
        &realm.epoch_signer(),
        &realm.epoch_signer(),
    )
    .unwrap();

    for lie in [
        DirectoryMisbehavior::Fork {
            older: older.clone(),
            newer: realm.sth(),
            epoch: Some(realm.proof(0)),
        },
        DirectoryMisbehavior::Fork { older: older.clone(), newer: realm.sth(), epoch: None },
        DirectoryMisbehavior::Fork { older: older.clone(), newer: older.clone(), epoch: None },
        DirectoryMisbehavior::Epochs {
            earlier: placed(realm.proof(0)),
            later: placed(realm.proof(1)),
        },
        DirectoryMisbehavior::Epochs {
            earlier: placed(realm.proof(1)),
            later: placed(realm.proof(0)),
        },
        DirectoryMisbehavior::Date { sth: realm.sth(), head: realm.head() },
        DirectoryMisbehavior::Person {
            earlier: earlier.clone(),
            later: later.clone(),
            log: vec![entry.clone()],
        },
        DirectoryMisbehavior::Person {
            earlier: later.clone(),
            later: earlier.clone(),
            log: Vec::new(),
        },
        DirectoryMisbehavior::Keys {
            earlier,
            later: later.clone(),
            held: statement.clone(),
            served: statement,
        },
        DirectoryMisbehavior::Rotation { one: rotation.clone(), other: rotation },
        DirectoryMisbehavior::Uncommitted {
            asked: asked.clone(),
            sth: realm.sth(),
            head: realm.head(),
            served: ServedPersonData::View(Box::new(realm.view("alice", None))),
        },
        DirectoryMisbehavior::Uncommitted {
            asked,
            sth: realm.sth(),
            head: realm.head(),
            served: ServedPersonData::Head(Box::new(realm.person_head("alice"))),
        },
        DirectoryMisbehavior::Withheld { entry: Box::new(entry), committed: later },
        DirectoryMisbehavior::Old { held: older.clone(), served: realm.sth() },
        DirectoryMisbehavior::Clock { sth: realm.sth() },
        DirectoryMisbehavior::Unsigned { sth: realm.sth() },
        DirectoryMisbehavior::Unproven {
            held: Some(older),
            sth: realm.sth(),
            head: realm.head(),
            consistency: Some(realm.consistency(1)),
        },
        DirectoryMisbehavior::Unproven {
            held: None,
            sth: realm.sth(),
            head: realm.head(),
            consistency: None,
        },
    ] {
        let accusation = evidence(&realm, lie);
        assert!(accusation.verify().is_err(), "{}", accusation.lie.kind());
    }

    assert_eq!(first.index, 0);
}

/// Changing a byte never yields proven evidence against another directory, and never makes
/// verification panic.
#[test]
fn changed_evidence_byte_fails_verification_or_keeps_the_meaning() {
    for good in
        all().into_iter().filter(|evidence| evidence.lie.strength() == EvidenceStrength::Proven)
    {
        let text = good.to_value().to_string();
        let mut judged = 0;
        for at in (0..text.len()).step_by(3) {
            let mut bytes = text.clone().into_bytes();
            bytes[at] ^= 1;
            let Ok(raw) = json::parse(&bytes, 1 << 20) else { continue };
            let Ok(changed) = MisbehaviorEvidence::from_value(&raw) else { continue };
            judged += 1;
            // The discovery time and the URL's path are not authenticated. The rest is signed or
            // hashed.
            let realm = AuditedRealmPin { url: good.realm.url.clone(), ..changed.realm.clone() };
            let same =
                MisbehaviorEvidence { found_at: good.found_at, realm, ..changed.clone() } == good;
            let around = &text[at.saturating_sub(60)..(at + 60).min(text.len())];
            assert!(
                same || changed.verify().is_err(),
                "{} at byte {at}: {around}",
                good.lie.kind()
            );
        }
        assert!(judged > 100, "most changes read, and are judged: {judged}");
    }
}

#[test]
fn malformed_evidence_files_are_rejected() {
    let good = all().remove(0).to_value();
    for (member, value) in [
        ("kind", Value::from("joke")),
        ("kind", Value::Null),
        ("realm", Value::Null),
        ("realm", good["earlier"].clone()),
        ("foundAt", Value::from("now")),
        ("earlier", Value::from(1)),
        ("rotations", Value::from(1)),
    ] {
        let mut bad = good.clone();
        bad[member] = value;
        assert!(MisbehaviorEvidence::from_value(&bad).is_err(), "{member}");
    }
    assert!(MisbehaviorEvidence::read(b"").is_err());
}
