//! Opens the databases that released versions wrote.

#[path = "../../../daemon-engine/src/tests/released/recording.rs"]
mod recording;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{
    LAYOUT, ScpDatabase, ScpDelivery, ScpEndpointGrant, ScpGroupRecord, ScpParticipant, ScpSentCopy,
};
use recording::{ReleasedDataFixture, contains};

/// Reads a table, and checks that `T` has every stored member: a renamed one would silently get its default.
fn read<T: Serialize + DeserializeOwned>(db: &ScpDatabase, table: &str) -> Vec<T> {
    let sql = format!("SELECT doc FROM {table} ORDER BY id");
    let docs: Vec<T> = db.query_documents(&sql, &[]).unwrap();
    contains(&json!(docs), &json!(db.query_documents::<Value>(&sql, &[]).unwrap()), table);
    docs
}

#[test]
fn scp_database_of_version_797eb4b6_opens_intact() {
    check_store("797eb4b6/scp");
}

#[test]
fn scp_database_of_version_f5648666_opens_intact() {
    check_store("f5648666/scp");
}

#[test]
fn scp_database_of_version_c68df36a_opens_intact() {
    check_store("c68df36a/scp");
}

#[test]
fn scp_rules_of_version_c68df36a_open_intact() {
    let fixture = ReleasedDataFixture::of("c68df36a/scp_rules");
    let db = ScpDatabase::open(&fixture.copy("scp.db")).unwrap();
    fixture.check_rows("scp.db", &LAYOUT, db.0.view());

    let endpoints = read::<ScpParticipant>(&db, "endpoints");
    let endpoint =
        |handle: &str| endpoints.iter().find(|one| one.handle.as_str() == handle).unwrap();
    assert_eq!([endpoint("api").caps.len(), endpoint("web").caps.len()], [1, 1]);
    assert_eq!(endpoint("ops").admin_roles.len(), 1);
    assert_eq!(read::<ScpEndpointGrant>(&db, "grants").len(), 1);
    assert_eq!(read::<ScpGroupRecord>(&db, "groups").len(), 1);
}

fn check_store(name: &str) {
    let fixture = ReleasedDataFixture::of(name);
    let db = ScpDatabase::open(&fixture.copy("scp.db")).unwrap();
    fixture.check_rows("scp.db", &LAYOUT, db.0.view());

    let endpoints = read::<ScpParticipant>(&db, "endpoints");
    let id = |handle: &str| &endpoints.iter().find(|one| one.handle.as_str() == handle).unwrap().id;
    let grant = read::<ScpEndpointGrant>(&db, "grants").remove(0);
    assert_eq!(
        (&grant.issuer, grant.name.as_ref().map(|name| name.as_str())),
        (id("api"), Some("tests"))
    );
    assert_eq!(read::<ScpDelivery>(&db, "deliveries").len(), 2);
    assert_eq!(read::<ScpSentCopy>(&db, "sent").len(), 2);
    for (seq, is_acked) in [(1, true), (2, false)] {
        let delivery = db.delivery_by_seq(id("web"), seq).unwrap().unwrap();
        assert_eq!(delivery.is_acked, is_acked);
        let sent = db.sent_copy(id("api"), &delivery.envelope).unwrap().unwrap();
        assert_eq!(sent.address, "me/web");
    }
}
