//! Opens the PostgreSQL shards that released versions wrote, and delivers the mail that waits in them.
//!
//! The lab's `test_postgres.py` restores a `postgres.sql` for each test that calls [`open`]. Otherwise they run on
//! `relay.db`, which that version's `migrate` made from the same shard.

#[path = "../../../daemon-engine/src/tests/released/recording.rs"]
mod recording;

use messaging_core::relay_auth::HostedHello;
use messaging_store::StoreLayout;

use super::directory::MockDirectoryServices;
use super::*;
use crate::{DIRECTORY_RELAY, DirectoryConfig, ServiceKey};
use recording::ReleasedDataFixture;

#[expect(clippy::disallowed_methods, reason = "the test run chooses the back end")]
fn open(old: &ReleasedDataFixture, shard: &str, layout: &StoreLayout) -> SqlStore {
    let Ok(url) = std::env::var("MESSAGING_TEST_RELEASED_POSTGRES") else {
        return old.open("relay.db", layout);
    };
    let database =
        messaging_postgres::PostgresConfig::new(&url, shard.parse().unwrap(), None).unwrap();
    let store = SqlStore::open_remote(
        Box::new(database.acquire_lease(Some((layout, &[]))).unwrap()),
        layout,
    )
    .unwrap();
    old.check_rows("relay.db", layout, store.view());
    store
}

/// Connects Bob's device, and checks that it gets each envelope that waited for it.
fn check_mail(
    old: &ReleasedDataFixture,
    file: &str,
    layout: &StoreLayout,
    mut rig: RelayEngineFixture,
    hello: impl FnOnce(&Challenge, &Hash, &SigningKey) -> Value,
) {
    let key = old.key("identity.json", "signingKey");
    let sql = "SELECT realm, env FROM queue WHERE recipient = ?1 ORDER BY pos";
    let original = old.original(file, layout);
    let queued: Vec<(String, String)> =
        original.view().rows(sql, [key.machine().as_str()], |row| row.try_into()).unwrap();
    let conn = rig.open();
    let challenge = Challenge { relay: RELAY.to_owned(), nonce: rig.preparers[&conn].1 };
    let realm = queued[0].0.parse().unwrap();
    let frames = rig.ask(conn, &named("hello", hello(&challenge, &realm, &key)));
    for (_, env) in queued {
        let env: Value = serde_json::from_str(&env).unwrap();
        assert!(
            frames.iter().any(|frame| frame["t"] == "deliver" && frame["env"] == env),
            "{frames:?}"
        );
    }
}

#[test]
fn team_database_of_version_797eb4b6_opens_intact() {
    let old = ReleasedDataFixture::of("797eb4b6/team");
    check_team(&old, "relay.db", open(&old, "team", &TEAM_RELAY));
}

#[test]
fn team_database_of_version_f5648666_opens_intact() {
    let old = ReleasedDataFixture::of("f5648666/team");
    check_team(&old, "relay.db", open(&old, "team", &TEAM_RELAY));
}

#[test]
fn team_database_of_version_c68df36a_opens_intact() {
    let old = ReleasedDataFixture::of("c68df36a/team");
    check_team(&old, "relay.db", open(&old, "team", &TEAM_RELAY));
}

#[test]
fn hosted_team_database_of_version_f5648666_opens_intact() {
    let old = ReleasedDataFixture::of("f5648666/host");
    check_team(&old, "relay/relay.db", old.open("relay/relay.db", &TEAM_RELAY));
}

#[test]
fn hosted_team_database_of_version_c68df36a_opens_intact() {
    let old = ReleasedDataFixture::of("c68df36a/host");
    check_team(&old, "relay/relay.db", old.open("relay/relay.db", &TEAM_RELAY));
}

fn check_team(old: &ReleasedDataFixture, file: &str, store: SqlStore) {
    let now = Now { wall: old.time(), ..START };
    let rig = RelayEngineFixture::over(store, RelayEngineConfig::new(RELAY), now);
    check_mail(old, file, &TEAM_RELAY, rig, |challenge, team, key| {
        json!(RosterHello::sign(challenge, team, now.wall, key).unwrap())
    });
}

#[test]
fn directory_database_of_version_797eb4b6_opens_intact() {
    let old = ReleasedDataFixture::of("797eb4b6/directory");
    check_directory(&old, open(&old, "directory", &DIRECTORY_RELAY));
}

#[test]
fn directory_database_of_version_f5648666_opens_intact() {
    let old = ReleasedDataFixture::of("f5648666/directory");
    check_directory(&old, open(&old, "directory", &DIRECTORY_RELAY));
}

#[test]
fn directory_database_of_version_c68df36a_opens_intact() {
    let old = ReleasedDataFixture::of("c68df36a/directory");
    check_directory(&old, open(&old, "directory", &DIRECTORY_RELAY));
}

fn check_directory(old: &ReleasedDataFixture, store: SqlStore) {
    let now = Now { wall: old.time(), ..START };
    let kid = old.json("service.jwk")["kid"].as_str().unwrap().to_owned();
    let config = DirectoryConfig {
        issuer: "http://127.0.0.1:8090".to_owned(),
        resource: "http://127.0.0.1:8080".to_owned(),
        epoch_key: old.key("epoch.jwk", "d"),
        service_keys: vec![ServiceKey { kid, key: old.key("service.jwk", "d") }],
        ..directory::config()
    };
    let sql = "SELECT person FROM dir_persons WHERE handle = 'bob'";
    let bob: String = store.view().row(sql, (), |row| row.get(0)).unwrap().unwrap();
    let rig = RelayEngineFixture::serve(store, config, MockDirectoryServices::new(), now)
        .map_err(|(why, _)| why)
        .unwrap();
    check_mail(old, "relay.db", &DIRECTORY_RELAY, rig, |challenge, realm, key| {
        json!(HostedHello::sign(challenge, realm, &bob.parse().unwrap(), now.wall, key).unwrap())
    });
}
