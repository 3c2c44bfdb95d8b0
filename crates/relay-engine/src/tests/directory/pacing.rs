//! Mail between persons is paced.
//! Spec: §15.10

use super::*;

/// Creates a directory whose persons belong to no organisation.
fn of_strangers() -> RelayEngineFixture {
    RelayEngineFixture::directory().again_with(DirectoryConfig { org_domains: vec![], ..config() })
}

#[test]
fn colleagues_are_not_paced() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    rig.bind("bob", 2);
    for _ in 0..25 {
        let env = rig.seal_mail(("alice", 1), ("bob", 2));
        assert_eq!(rig.ask(alice, &send(&env)), [acked(&env)]);
    }
}

#[test]
fn a_stranger_is_paced_and_a_resend_is_not_paced_again() {
    let mut rig = of_strangers();
    let alice = rig.join("alice", 1);
    let bob = rig.join("bob", 2);
    let mut first = None;
    for _ in 0..20 {
        let env = rig.seal_mail(("alice", 1), ("bob", 2));
        assert_eq!(rig.ask(alice, &send(&env)), [acked(&env)]);
        first.get_or_insert(env);
    }
    let more = rig.seal_mail(("alice", 1), ("bob", 2));
    let refused = rig.ask(alice, &send(&more));
    nacked(&refused, &more["id"], "rate_limited");
    assert!(refused[0]["retryAfterMs"].as_u64().unwrap() <= 86_400_000);
    let first = first.unwrap();
    assert_eq!(rig.ask(alice, &send(&first)), [acked(&first)], "it was taken before");
    let own = rig.seal_mail(("alice", 1), ("alice", 1));
    nacked(&rig.ask(alice, &send(&own)), &own["id"], "invalid_request");

    let answer = rig.seal_mail(("bob", 2), ("alice", 1));
    assert_eq!(rig.ask(bob, &send(&answer))[..1], [acked(&answer)]);
    assert_eq!(rig.ask(alice, &send(&more)), [acked(&more)], "bob wrote back");
}

#[test]
fn a_request_reaches_each_device_once() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    for number in 2..4 {
        rig.bind("bob", number);
    }
    let mut request = |number| {
        let mut env = rig.seal_mail(("alice", 1), ("bob", number));
        env["class"] = json!("request");
        for end in ["from", "to"] {
            env[end].as_object_mut().unwrap().remove("agent");
        }
        sign(&mut env, &key(1));
        rig.ask(alice, &send(&env)).remove(0)["t"].clone()
    };
    assert_eq!([request(2), request(3), request(2)], ["ack", "ack", "nack"]);
}

#[test]
fn unstored_send_does_not_count_toward_pacing() {
    for how in [StoreFaultMode::Lost, StoreFaultMode::AppliedButReportedLost] {
        let mut rig = of_strangers();
        let alice = rig.join("alice", 1);
        rig.bind("bob", 2);
        let env = rig.seal_mail(("alice", 1), ("bob", 2));
        for step in 0..4 {
            rig.relay.set_faults(FaultPlan::nth(step, how, StoreError::Full));
            rig.ask(alice, &send(&env));
            rig.relay.set_faults(FaultPlan::none());
        }
        assert_eq!(rig.ask(alice, &send(&env)), [acked(&env)]);
        for _ in 0..19 {
            let env = rig.seal_mail(("alice", 1), ("bob", 2));
            assert_eq!(rig.ask(alice, &send(&env)), [acked(&env)], "{how:?}");
        }
    }
}
