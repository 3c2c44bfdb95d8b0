//! A snapshot's unsent mail and tasks wait for the person.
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
