//! Opens the databases that released versions wrote.

#[path = "../../../daemon-engine/src/tests/released/recording.rs"]
mod recording;

use messaging_runtime::entropy::SystemRandom;
use serde_json::json;

use super::{IssuerAccount, IssuerDatabase, LAYOUT};
use crate::IssuerResponseBody;
use recording::{ReleasedDataFixture, contains};

#[test]
fn issuer_data_of_version_797eb4b6_opens_intact() {
    check_issuer(
        &ReleasedDataFixture::of("797eb4b6/directory"),
        &["alice@example.org", "bob@example.org"],
    );
}

#[test]
fn issuer_data_of_version_f5648666_opens_intact() {
    check_issuer_with_suspensions("f5648666/directory");
}

#[test]
fn issuer_data_of_version_c68df36a_opens_intact() {
    check_issuer_with_suspensions("c68df36a/directory");
}

fn check_issuer_with_suspensions(name: &str) {
    let fixture = ReleasedDataFixture::of(name);
    let records =
        check_issuer(&fixture, &["alice@example.org", "bob@example.org", "dave@example.org"]);

    let accounts = records.accounts().unwrap();
    let sign_in_results =
        accounts.iter().map(|account| records.sign_in(account, fixture.time()).unwrap());
    assert_eq!(sign_in_results.into_iter().collect::<Vec<_>>(), [true, true, false]);

    let IssuerResponseBody::Json(page) = records.feed().unwrap().page("", "", 10).body else {
        panic!("not JSON")
    };
    let events = json!([
        {"kind": "account.deleted"},
        {"kind": "account.suspended"},
        {"kind": "account.suspended", "sub": accounts[2].id},
        {"kind": "device.suspended", "sub": fixture.json("identity.json")["machine"]},
    ]);
    contains(&page["events"], &events, "events");
}

/// Checks the keys, the accounts and Carol's deletion.
fn check_issuer(old: &ReleasedDataFixture, expected: &[&str]) -> IssuerDatabase {
    let records = IssuerDatabase::open(&old.copy("issuer.db"), &mut SystemRandom).unwrap();
    old.check_rows("issuer.db", &LAYOUT, records.0.view());

    let keys = records.keys().unwrap();
    let published_keys = old.json("jwks.json");
    contains(&keys.historical_key_set(), &published_keys, "jwks");
    assert_eq!(json!(keys.signer().key.machine()), published_keys["keys"][1]["x"]);
    let accounts = records.accounts().unwrap();
    let emails: Vec<_> = accounts.iter().map(|account| account.email.as_str()).collect();
    assert_eq!(emails, expected);

    let IssuerResponseBody::Json(page) = records.feed().unwrap().page("", "", 10).body else {
        panic!("not JSON")
    };
    let id = page["events"][0]["sub"].as_str().unwrap().parse().unwrap();
    let deleted_account = IssuerAccount { id, email: "carol@example.org".into(), name: None };
    assert!(!records.sign_in(&deleted_account, old.time()).unwrap());
    records
}
