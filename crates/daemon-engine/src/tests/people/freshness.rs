//! Tests how fresh a person's record must be for the envelopes sealed to it.

use messaging_core::limits::DIR_FRESH_FIRST_MS;
use serde_json::json;

use super::{ALICE, BOB, CONN, DaemonEngineFixture, THREE, get, write};

#[test]
fn card_does_not_count_as_the_first_message_for_freshness() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE[..2]);
    let bob = engines.person(BOB);
    get(&mut engines, ALICE, &bob).unwrap();
    engines.advance(DIR_FRESH_FIRST_MS + 60_000);
    let sql = format!("SELECT verified_at FROM dir_persons WHERE person = '{bob}'");
    let read_at = engines.count(ALICE, &sql);
    // The card is sealed to a record that is too old for a first message.
    engines
        .wait(ALICE, CONN, "grant.set", json!({"subject": {"person": bob}, "ask": "open"}))
        .unwrap();
    engines.advance(2_000);
    assert_eq!(engines.count(BOB, "SELECT count(*) FROM cards"), 1);
    assert_eq!(engines.count(ALICE, &sql), read_at);
    // The next message still counts as the first.
    write(&mut engines, ALICE, BOB, "hello").unwrap();
    assert!(engines.count(ALICE, &sql) > read_at);
}
