//! Tests how fresh a person's record must be for the envelopes sealed to it.

use messaging_core::limits::DIR_FRESH_FIRST_MS;
use serde_json::json;

use super::{ALICE, BOB, CONN, DaemonEngineFixture, THREE, get, write};

#[test]
fn card_does_not_count_as_the_first_message_for_freshness() {
    let mut bench = DaemonEngineFixture::of_directory(&THREE[..2]);
    let bob = bench.person(BOB);
    get(&mut bench, ALICE, &bob).unwrap();
    bench.advance(DIR_FRESH_FIRST_MS + 60_000);
    let sql = format!("SELECT verified_at FROM dir_persons WHERE person = '{bob}'");
    let read_at = bench.count(ALICE, &sql);
    // The card is sealed to a record that is too old for a first message.
    bench
        .wait(ALICE, CONN, "grant.set", json!({"subject": {"person": bob}, "ask": "open"}))
        .unwrap();
    bench.advance(2_000);
    assert_eq!(bench.count(BOB, "SELECT count(*) FROM cards"), 1);
    assert_eq!(bench.count(ALICE, &sql), read_at);
    // The next message still counts as the first.
    write(&mut bench, ALICE, BOB, "hello").unwrap();
    assert!(bench.count(ALICE, &sql) > read_at);
}
