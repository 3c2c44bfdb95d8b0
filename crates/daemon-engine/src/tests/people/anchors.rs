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
fn names(bench: &mut DaemonEngineFixture, ahead: i64, root: [u8; 32]) -> Value {
    let mut env = bench.forge(ALICE, BOB, mail("web", "x"));
    let Anchor::Epoch { size, .. } = bench.engine(BOB).realm.anchor().unwrap() else {
        panic!("a team");
    };
    let size = size.checked_add_signed(ahead).unwrap();
    let root = messaging_core::ids::Hash::from_bytes(&root);
    env["anchor"] = json!({"kind": "epoch", "size": size, "root": root});
    let payload = json!({"kind": "message", "message": message("x")});
    bench.reseal(ALICE, BOB, env, &payload)
}

/// Whether Bob's device acknowledged an envelope to the relay.
fn is_acked(bench: &DaemonEngineFixture, env: &Value) -> bool {
    bench.directory.as_ref().unwrap().heard.iter().any(|(from, frame)| match frame {
        ClientFrame::RecvAck(ack) => *from == BOB && json!(ack.id) == env["id"],
        _ => false,
    })
}

/// Delivers an envelope repeatedly, as a relay does until it is acknowledged.
fn insist(bench: &mut DaemonEngineFixture, env: &Value) {
    for _ in 0..4 {
        bench.deliver(BOB, env);
        bench.advance(3_000);
    }
    bench.advance(60_000);
}

#[test]
fn an_envelope_stays_unacknowledged_while_its_tree_head_is_not_reached() {
    let mut bench = DaemonEngineFixture::of_directory(&THREE[..2]);
    let agent = bench.session(BOB, "web", json!({}));
    super::write(&mut bench, ALICE, BOB, "hello").unwrap();
    let env = names(&mut bench, 100, [1; 32]);
    insist(&mut bench, &env);
    assert!(!is_acked(&bench, &env), "its sender was shown another history");
    assert!(bench.texts(&agent).is_empty());
    // At the same tree size the divergence is certain. From then on, nothing new is accepted from
    // the directory.
    let env = names(&mut bench, 0, [0; 32]);
    insist(&mut bench, &env);
    assert!(is_acked(&bench, &env));
    assert!(bench.engine(BOB).realm.directory().unwrap().client.alarm().is_some());
    let env = names(&mut bench, 100, [2; 32]);
    insist(&mut bench, &env);
    assert!(!is_acked(&bench, &env), "an alarm proves nothing about it");
    assert!(bench.texts(&agent).is_empty());
}

#[test]
fn envelope_stays_unacknowledged_while_its_tree_head_cannot_be_checked() {
    let mut bench = DaemonEngineFixture::of_directory(&THREE[..2]);
    let agent = bench.session(BOB, "web", json!({}));
    super::write(&mut bench, ALICE, BOB, "hello").unwrap();
    let refusal = ("dir.sth", Code::Internal);
    bench.directory.as_mut().unwrap().refuses.extend([refusal; 200]);
    for ahead in [-1, 1] {
        let env = names(&mut bench, ahead, [3; 32]);
        insist(&mut bench, &env);
        assert!(!is_acked(&bench, &env), "{ahead}");
    }
    assert!(bench.texts(&agent).is_empty());
}
