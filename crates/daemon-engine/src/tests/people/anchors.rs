//! Envelopes whose senders have seen a tree head that this device has not.

use messaging_core::code::Code;
use messaging_core::realm::Anchor;
use messaging_wire::ClientFrame;
use serde_json::{Value, json};

use super::super::fixture::DaemonEngineFixture;
use super::super::forge::{mail, message};
use super::{ALICE, BOB, THREE};

/// Builds mail from Alice to Bob's agent. Its anchor is a tree head that has this `root` and is
/// `ahead` epochs past Bob's.
fn names(engines: &mut DaemonEngineFixture, ahead: i64, root: [u8; 32]) -> Value {
    let mut env = engines.forge(ALICE, BOB, mail("web", "x"));
    let Anchor::Epoch { size, .. } = engines.engine(BOB).realm.anchor().unwrap() else {
        panic!("a team");
    };
    let size = size.checked_add_signed(ahead).unwrap();
    let root = messaging_core::ids::Hash::from_bytes(&root);
    env["anchor"] = json!({"kind": "epoch", "size": size, "root": root});
    let payload = json!({"kind": "message", "message": message("x")});
    engines.reseal(ALICE, BOB, env, &payload)
}

/// Whether Bob's device acknowledged an envelope to the relay.
fn is_acked(engines: &DaemonEngineFixture, env: &Value) -> bool {
    engines.directory.as_ref().unwrap().heard.iter().any(|(from, frame)| match frame {
        ClientFrame::RecvAck(ack) => *from == BOB && json!(ack.id) == env["id"],
        _ => false,
    })
}

/// Delivers an envelope repeatedly, as a relay does until it is acknowledged.
fn insist(engines: &mut DaemonEngineFixture, env: &Value) {
    for _ in 0..4 {
        engines.deliver(BOB, env);
        engines.advance(3_000);
    }
    engines.advance(60_000);
}

#[test]
fn an_envelope_stays_unacknowledged_while_its_tree_head_is_not_reached() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE[..2]);
    let agent = engines.session(BOB, "web", json!({}));
    super::write(&mut engines, ALICE, BOB, "hello").unwrap();
    let env = names(&mut engines, 100, [1; 32]);
    insist(&mut engines, &env);
    assert!(!is_acked(&engines, &env), "its sender was shown another history");
    assert!(engines.texts(&agent).is_empty());
    // At the same tree size the divergence is certain. From then on, nothing new is accepted from
    // the directory.
    let env = names(&mut engines, 0, [0; 32]);
    insist(&mut engines, &env);
    assert!(is_acked(&engines, &env));
    assert!(engines.engine(BOB).realm.directory().unwrap().client.alarm().is_some());
    let env = names(&mut engines, 100, [2; 32]);
    insist(&mut engines, &env);
    assert!(!is_acked(&engines, &env), "an alarm proves nothing about it");
    assert!(engines.texts(&agent).is_empty());
}

#[test]
fn envelope_stays_unacknowledged_while_its_tree_head_cannot_be_checked() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE[..2]);
    let agent = engines.session(BOB, "web", json!({}));
    super::write(&mut engines, ALICE, BOB, "hello").unwrap();
    let refusal = ("dir.sth", Code::Internal);
    engines.directory.as_mut().unwrap().refuses.extend([refusal; 200]);
    for ahead in [-1, 1] {
        let env = names(&mut engines, ahead, [3; 32]);
        insist(&mut engines, &env);
        assert!(!is_acked(&engines, &env), "{ahead}");
    }
    assert!(engines.texts(&agent).is_empty());
}
