//! A wrong clock that is corrected loses no mail. The simulation checks the same against the real relay.
//! Spec: §5

use super::fixture::DaemonEngineFixture;

const HOUR: i64 = 3_600_000;

#[test]
fn mail_arrives_once_whichever_clock_was_wrong_for_a_while() {
    for wrong in [0, 1] {
        for by in [-HOUR, HOUR, -30 * 24 * HOUR, 30 * 24 * HOUR] {
            let mut engines =
                DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
            let (alice, bob) = engines.api_and_web();
            engines.daemons[wrong].clock = by;
            let id = engines.send(&alice, "bob/web@desk", "one");
            engines.send(&alice, "bob/web@desk", "two");
            engines.advance(5_000);
            engines.daemons[wrong].clock = 0;
            engines.advance(300_000);
            assert_eq!(engines.texts(&bob), ["one", "two"], "{wrong} by {by}");
            assert_eq!(engines.stage(&alice, &id), "delivered", "{wrong} by {by}");
        }
    }
}
