//! Tests that data served about a person is rejected if one bit changes, and that no input makes a
//! parser panic.
//! Spec: §15.3, §15.4, §15.7

mod cost;

use serde_json::{Value, json};

use super::testing::{Realm, device, key};
use super::*;
use crate::json;

/// Returns the one-bit mutations of a valid value's text that still parse as JSON.
fn flipped(good: &Value) -> impl Iterator<Item = Value> {
    let text = json::print(good).into_bytes();
    let good = good.clone();
    (0..text.len() * 3).filter_map(move |at| {
        let mut bytes = text.clone();
        bytes[at / 3] ^= [1, 2, 32][at % 3];
        json::parse(&bytes, 1 << 20).ok().filter(|value| *value != good)
    })
}

fn realm() -> Realm {
    let mut realm = Realm::new();
    realm.epoch();
    realm.bind("alice", 1);
    realm.publish("alice", 1);
    realm.link("alice", 2, 1);
    realm.epoch();
    realm
}

#[test]
fn every_flipped_bit_of_a_person_is_refused() {
    let realm = realm();
    let alice = realm.state_of("alice");
    let statement = &alice.keys[&device(1)];
    for changed in flipped(&json!(statement)) {
        let good = KeysStatement::read(&changed)
            .is_ok_and(|statement| statement.verify(&alice.log).is_ok());
        assert!(!good, "{changed}");
    }

    let mut log = DeviceLog::new(realm.id(), realm.person("alice"));
    for logged in alice.log.entries() {
        let entry = logged.entry.to_value().unwrap();
        for changed in flipped(&entry) {
            assert!(log.check(&changed, &realm.rules(), None).is_err(), "{changed}");
        }
        log.append(&entry, &realm.rules(), None).unwrap();
    }

    let sth = realm.sth();
    let head = realm.head();
    let kept = KeptHeads::new();
    for account in ["alice", "nobody"] {
        for changed in flipped(&json!(realm.person_head(account))) {
            let Ok(changed) = PersonHead::read(&changed) else { continue };
            if changed.person != realm.person(account) {
                // A client rejects an answer about a person other than the requested one.
                continue;
            }
            let at = At { sth: &sth, head: &head, kept: &kept };
            assert!(verify_person_head(&changed, at).is_err(), "{changed:?}");
        }
    }
}

#[test]
fn no_json_makes_a_reader_panic() {
    type Reader = fn(&Value) -> bool;
    let realm = realm();
    let alice = realm.state_of("alice");
    let entry = alice.log.entries().last().unwrap().entry.to_value().unwrap();
    let rotation = KeyRotation::sign(&realm.id(), 1, &key(1), &key(2)).unwrap();
    let readers: [(Value, Reader); 8] = [
        (entry["authority"]["link"].clone(), |value| LinkRequest::read(value).is_ok()),
        (json!(rotation), |value| KeyRotation::read(value).is_ok()),
        (realm.view("alice", None).to_value().unwrap(), |value| PersonView::read(value).is_ok()),
        (json!(realm.person_head("alice")), |value| PersonHead::read(value).is_ok()),
        (entry, |value| LogEntry::read(value).is_ok()),
        (json!(alice.keys[&device(1)]), |value| KeysStatement::read(value).is_ok()),
        (json!(realm.sth()), |value| TreeHead::read(value).is_ok()),
        (json!(realm.head()), |value| EpochProof::read(value).is_ok()),
    ];
    for (good, reads) in readers {
        assert!(reads(&good), "{good}");
        let refused = crate::testing::mutations(&good).iter().filter(|value| !reads(value)).count();
        assert!(refused > 2 * good.as_object().unwrap().len(), "{good}");
    }
}
