//! A wrong clock that is corrected loses no mail. The simulation checks the same against the real relay.
//! Spec: §5

use super::fixture::DaemonEngineFixture;

const HOUR: i64 = 3_600_000;

#[test]
fn mail_arrives_once_whichever_clock_was_wrong_for_a_while() {
    for wrong in [0, 1] {
        for by in [-HOUR, HOUR, -30 * 24 * HOUR, 30 * 24 * HOUR] {
            let mut bench = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
            let (alice, bob) = bench.api_and_web();
            bench.daemons[wrong].clock = by;
            let id = bench.send(&alice, "bob/web@desk", "one");
            bench.send(&alice, "bob/web@desk", "two");
            bench.advance(5_000);
            bench.daemons[wrong].clock = 0;
            bench.advance(300_000);
            assert_eq!(bench.texts(&bob), ["one", "two"], "{wrong} by {by}");
            assert_eq!(bench.stage(&alice, &id), "delivered", "{wrong} by {by}");
        }
    }
}
