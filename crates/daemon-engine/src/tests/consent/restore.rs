//! A snapshot's unsent mail and tasks wait for the person.
//! Spec: §8.2 "Backups"

use serde_json::json;

use super::{CONN, ConsentFixture};

#[test]
fn unsent_mail_in_a_snapshot_leaves_only_if_the_person_releases_it() {
    for is_task in [false, true] {
        for answer in ["once", "decline"] {
            let mut town = ConsentFixture::new();
            town.says("alice", json!({"ask": "open"}));
            town.bench.take_offline(0);
            let id = if is_task { town.asks("Deploy.").0 } else { town.writes("Deploy.") };

            town.bench.restore(0);
            town.bench.relay.up = true;
            town.bench.advance(60_000);
            town.restart(0);
            assert!(town.texts().is_empty());
            assert_eq!(town.requests(0)[0]["hold"]["cause"], "restored");

            town.bench
                .call(0, CONN, "request.answer", json!({"id": id, "answer": answer}))
                .unwrap();
            town.bench.advance(5_000);
            assert_eq!(town.texts().len(), usize::from(answer == "once"));
            assert!(town.requests(0).is_empty());
            let notices = town.bench.call(0, CONN, "notice.list", json!({})).unwrap();
            assert!(!notices.to_string().contains("--restored"));
        }
    }
}
