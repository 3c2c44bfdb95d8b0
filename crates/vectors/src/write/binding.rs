//! Bindings: tokens, link requests, a person's device log, and keys statements.

mod log;
mod tokens;

use messaging_core::code::Code::{BindingInvalid, Expired, InvalidRequest};
use messaging_core::directory::testing::{ISSUER, RESOURCE, Realm, device, key};
use messaging_core::directory::{
    DeviceKind, KeysSeq, LinkDraft, LinkRequest, LogSeq, StatementDraft,
};
use messaging_core::ids::{EncKey, Hash, Label};
use messaging_core::limits::{CLOCK_SKEW_MS, LINK_TTL_MS};
use messaging_core::ticket::TextForm as _;
use serde_json::{Value, json};

use super::builder::{VectorFileBuilder, VectorWriteError, VectorWriteResult, or_write_error};

pub(super) fn vector_file() -> Result<VectorFileBuilder, VectorWriteError> {
    let mut book = VectorFileBuilder::new(
        "Tokens that bind devices, link requests, a person's device log, and keys statements \
         (sections 15.2 to 15.4).",
    );
    for number in [1, 2, 3, 4] {
        book.signing_key(&format!("device {number}"), &key(number));
    }
    tokens::write(&mut book)?;
    links(&mut book)?;
    log::write(&mut book)?;
    statements(&mut book)?;
    Ok(book)
}

/// The archive of the realm's one issuer key.
pub(super) fn archive(realm: &Realm) -> Value {
    json!([{"kid": "k1", "x": realm.issuer.public(), "nbf": 0, "retired_at": null}])
}

/// Returns the context for verifying an account's log.
pub(super) fn context(realm: &Realm, account: &str) -> Value {
    json!({
        "realm": realm.id(), "person": realm.person(account), "issuer": ISSUER,
        "resource": RESOURCE, "jellyKeys": archive(realm), "epochKeys": [realm.epoch_key()],
    })
}

/// The entries of an account's log up to number `last`.
pub(super) fn entries(
    realm: &Realm,
    account: &str,
    last: u64,
) -> Result<Vec<Value>, VectorWriteError> {
    let log = realm.state_of(account).log;
    let held = log.entries().iter().filter(|logged| logged.entry.seq() <= LogSeq(last));
    held.map(|logged| or_write_error("an entry", logged.entry.to_value())).collect()
}

fn links(book: &mut VectorFileBuilder) -> VectorWriteResult {
    let realm = Realm::new();
    let label = or_write_error("a label", Label::parse("phone"))?;
    let draft = LinkDraft {
        realm: realm.id(),
        enc: EncKey::from_bytes(&[7; 32]),
        label: &label,
        kind: DeviceKind::Other,
        nonce: [8; 16],
        ts: realm.clock,
    };
    let link: LinkRequest = or_write_error("a request", draft.sign(&key(4)))?;
    let text = or_write_error("a text", link.encode())?;

    book.record_result("a link request as a text", "link_decode", json!({"text": text}))?;
    for (name, bad) in [
        ("no text", String::new()),
        ("another prefix", text.replace("messaging-link", "messaging-invite")),
        ("half a text", text.chars().take(100).collect()),
    ] {
        let name = format!("a link request: {name}");
        book.expect_refusal(name, "link_decode", json!({"text": bad}), InvalidRequest)?;
    }

    let at = |now| json!({"link": link, "realm": realm.id(), "now": now});
    let ts = realm.clock;
    book.record_result(
        "a link request at its last moment",
        "link_verify",
        at(ts.plus(LINK_TTL_MS)),
    )?;
    book.record_result("a link request from ahead", "link_verify", at(ts.minus(CLOCK_SKEW_MS)))?;
    for (name, now) in
        [("over", ts.plus(LINK_TTL_MS + 1)), ("too far ahead", ts.minus(CLOCK_SKEW_MS + 1))]
    {
        book.expect_refusal(
            format!("a link request that is {name}"),
            "link_verify",
            at(now),
            Expired,
        )?;
    }

    for (member, value) in [
        ("enc", json!(EncKey::from_bytes(&[9; 32]))),
        ("label", json!("other")),
        ("device", json!(device(1))),
    ] {
        let mut lie = at(ts);
        lie["link"][member] = value;
        let name = format!("a link request with another {member}");
        book.expect_refusal(name, "link_verify", lie, BindingInvalid)?;
    }
    book.record_result("the fingerprint of a key", "key_fingerprint", json!({"key": device(4)}))
}

fn statements(book: &mut VectorFileBuilder) -> VectorWriteResult {
    let mut realm = Realm::new();
    realm.bind("ada", 1);
    realm.bind("ada", 2);
    realm.replace("ada", 2, 1);
    let person = realm.person("ada");
    let draft = StatementDraft {
        realm: realm.id(),
        person: &person,
        enc: EncKey::from_bytes(&[1; 32]),
        seq: KeysSeq(4),
        ts: realm.clock,
    };
    let good = or_write_error("a statement", draft.sign(&key(1)))?;

    let input = |statement: &Value| -> Result<Value, VectorWriteError> {
        let log = entries(&realm, "ada", u64::MAX)?;
        Ok(json!({"realm": context(&realm, "ada"), "log": log, "statement": statement}))
    };
    book.record_result("a keys statement", "keys_statement_verify", input(&json!(good))?)?;

    let removed = or_write_error("a statement", draft.sign(&key(2)))?;
    let stranger = or_write_error("a statement", draft.sign(&key(3)))?;
    for (name, statement) in [("a removed device", removed), ("a stranger", stranger)] {
        let name = format!("a keys statement of {name}");
        book.expect_refusal(
            name,
            "keys_statement_verify",
            input(&json!(statement))?,
            BindingInvalid,
        )?;
    }
    for (member, value, code) in [
        ("realm", json!(Hash::from_bytes(&[1; 32])), BindingInvalid),
        ("seq", json!(5), BindingInvalid),
        ("seq", json!(4.5), InvalidRequest),
        ("enc", json!(null), InvalidRequest),
        ("more", json!(1), InvalidRequest),
    ] {
        let mut lie = json!(good);
        lie[member] = value.clone();
        let name = format!("a keys statement with {member} {value:.8}");
        book.expect_refusal(name, "keys_statement_verify", input(&lie)?, code)?;
    }

    for (held, code) in [(3, None), (4, Some(InvalidRequest)), (9, Some(InvalidRequest))] {
        let draft = StatementDraft { seq: KeysSeq(held), ..draft.clone() };
        let mut ask = input(&json!(good))?;
        ask["held"] = json!(or_write_error("a statement", draft.sign(&key(1)))?);
        let name = format!("publish number 4 after {held}");
        match code {
            None => book.record_result(name, "keys_statement_publish", ask)?,
            Some(code) => book.expect_refusal(name, "keys_statement_publish", ask, code)?,
        }
    }
    Ok(())
}
