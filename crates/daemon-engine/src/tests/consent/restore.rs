//! A snapshot's permissions, unsent mail and tasks wait for the person.
//! Spec: §8.2 "Backups"

use serde_json::json;

use super::{CONN, ConsentFixture};

#[test]
fn unsent_mail_in_a_snapshot_leaves_only_if_the_person_releases_it() {
    for is_task in [false, true] {
        for answer in ["once", "decline"] {
            let mut fixture = ConsentFixture::new();
            fixture.set_grant("alice", json!({"ask": "open"}));
            fixture.engines.take_offline(0);
            let id = if is_task { fixture.asks("Deploy.").0 } else { fixture.writes("Deploy.") };

            fixture.engines.restore(0);
            fixture.engines.relay.up = true;
            fixture.engines.advance(60_000);
            fixture.restart(0);
            assert!(fixture.texts().is_empty());
            assert_eq!(fixture.requests(0)[0]["hold"]["cause"], "restored");

            fixture
                .engines
                .call(0, CONN, "request.answer", json!({"id": id, "answer": answer}))
                .unwrap();
            fixture.engines.advance(5_000);
            assert_eq!(fixture.texts().len(), usize::from(answer == "once"));
            assert!(fixture.requests(0).is_empty());
            let notices = fixture.engines.call(0, CONN, "notice.list", json!({})).unwrap();
            assert!(!notices.to_string().contains("--restored"));
        }
    }
}

#[test]
fn a_snapshots_permissions_wait_in_review_and_its_restrictions_stay() {
    for (levels, stage, in_review) in [
        (json!({"ask": "open", "trust": true}), "held", 1),
        (json!({"ask": "open"}), "held", 1),
        (json!({"ask": "open", "chat": "blocked"}), "rejected refused", 1),
        (json!({"ask": "no"}), "rejected refused", 0),
    ] {
        let mut fixture = ConsentFixture::new();
        fixture.set_grant("alice", levels.clone());
        fixture.engines.restore(1);
        fixture.restart(1);

        let id = fixture.writes("Deploy.");
        assert_eq!(fixture.stage(&id), stage, "{levels}");
        assert_eq!(fixture.grants(1)["review"].as_array().unwrap().len(), in_review, "{levels}");
    }
}

#[test]
fn a_block_that_the_snapshot_lacks_returns_from_another_device_and_trust_does_not() {
    let names = [("alice", "laptop"), ("bob", "desk"), ("bob", "pad"), ("carol", "pc")];
    let mut fixture = ConsentFixture::of(&names);
    fixture.set_grant("alice", json!({"chat": "blocked"}));
    let store = fixture.engines.kill(1);
    store.write(|tx| tx.execute("DELETE FROM grants", ())).unwrap();
    fixture.engines.start(1, store);
    fixture.restart(1);
    fixture.set_grant("carol", json!({"ask": "open", "trust": true}));

    fixture.engines.restore(1);
    fixture.restart(1);
    fixture.engines.advance(10_000);
    let grants = fixture.grants(1)["grants"].take();
    assert_eq!((&grants[0]["chat"], grants.get(1)), (&json!("blocked"), None));
}
