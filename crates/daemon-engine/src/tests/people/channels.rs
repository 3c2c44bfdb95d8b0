//! Tests channels in a directory, where nobody is an admin and members may never have met.

use messaging_core::roster::Role;
use serde_json::json;

use super::{ALICE, BOB, CAROL, CONN, DaemonEngineFixture, THREE};

/// Sets up a channel of Alice and Bob, to which Alice adds Carol, whom Bob never met.
fn with_carol_added() -> DaemonEngineFixture {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    for (method, at) in [("channel.create", BOB), ("channel.invite", CAROL)] {
        let params = json!({"name": "ops", "persons": [engines.person(at)]});
        engines.wait(ALICE, CONN, method, params).unwrap();
        engines.advance(10_000);
    }
    engines
}

#[test]
fn channel_notice_gets_a_persons_name_once_they_are_looked_up() {
    let mut engines = with_carol_added();
    let read =
        engines.call(BOB, CONN, "conv.read", json!({"conversation": "channel:ops"})).unwrap();
    assert_eq!(read["lines"][1]["text"], "Alice added Carol");
    let found =
        |word: &str| engines.count(BOB, &format!("SELECT count(*) FROM lines_found('\"{word}\"')"));
    assert_eq!((found("carol"), found(engines.person(CAROL).as_str())), (1, 0));
}

#[test]
fn directory_devices_have_the_member_role_and_no_admin_rights() {
    let mut engines = with_carol_added();
    for at in [ALICE, BOB, CAROL] {
        assert_eq!(
            engines.engine(BOB).realm.device(&engines.machine(at)).unwrap().role,
            Role::Member
        );
    }
    let params = json!({"name": "ops", "persons": [engines.person(CAROL)]});
    assert_eq!(engines.wait(BOB, CONN, "channel.remove", params).unwrap_err(), "forbidden");
}
