//! End-to-end tests of wake tickets: arming, presenting for mail, and retries.
//! Spec: §7

use super::*;
use crate::HostWakeReason;
use messaging_core::b64;
use messaging_core::ids::Sig;

const URL: &str = "https://id.example/hosts/hst_1/wake";

impl RelayEngineFixture {
    fn ticket(&self) -> String {
        let segment = |value: Value| b64::encode(value.to_string().as_bytes());
        let header = segment(json!({"typ": "jelly-wake+jwt", "alg": "EdDSA"}));
        let claims = segment(json!({"exp": self.now.wall.0 / 1_000 + 86_400}));
        format!("{header}.{claims}.{}", Sig::from_bytes(&[1; 64]))
    }

    fn arm(&mut self, conn: ConnId, url: &str) -> Vec<Value> {
        let ticket = self.ticket();
        let frame = json!({"t": "wake.arm", "req": "w", "url": url, "ticket": ticket, "agents": ["api"], "awaiting": []});
        self.ask(conn, &frame)
    }
}

#[test]
fn a_sleeping_host_is_woken_by_its_own_persons_mail() {
    let (mut rig, one, two) = RelayEngineFixture::directory_with_two_devices();
    let conn = rig.open();
    nacked(&rig.arm(conn, URL), &json!("w"), "forbidden");
    nacked(&rig.arm(one, "https://evil.example/hosts/hst_1/wake"), &json!("w"), "invalid_request");
    nacked(&rig.arm(one, "https://id.example/hosts/hst_2/wake"), &json!("w"), "forbidden");
    assert_eq!(rig.arm(one, URL), [json!({"t": "dir.ok", "req": "w"})]);
    let mail = |rig: &mut RelayEngineFixture| {
        let env = rig.seal_mail(("alice", 2), ("alice", 1));
        assert_eq!(rig.ask(two, &send(&env)), [acked(&env)]);
    };
    mail(&mut rig);
    assert!(rig.outside().woken.is_empty(), "it is there");
    rig.turn(vec![RelayInput::Closed { conn: one }]);
    mail(&mut rig);
    let ask = rig.outside().woken.pop().unwrap();
    assert_eq!((ask.device, ask.url.as_str()), (device(1), URL));
    let told =
        RelayLogEvent::WakePresented { device: device(1), why: HostWakeReason::Own, status: 202 };
    assert!(rig.logs.contains(&told));
    assert!(!format!("{:?}", rig.logs).contains(&ask.ticket));
    rig.pass(120_000);
    mail(&mut rig);
    assert!(rig.outside().woken.is_empty(), "a ticket is used once");
}

#[test]
fn a_host_that_did_not_hear_is_asked_again_also_by_the_next_process() {
    let (mut rig, one, two) = RelayEngineFixture::directory_with_two_devices();
    rig.arm(one, URL);
    rig.turn(vec![RelayInput::Closed { conn: one }]);
    rig.outside().wake_status = 503;
    let env = rig.seal_mail(("alice", 2), ("alice", 1));
    rig.ask(two, &send(&env));
    assert_eq!(rig.outside().woken.len(), 1);
    rig.pass(59_999);
    assert_eq!(rig.outside().woken.len(), 1);
    rig.pass(1);
    assert_eq!(rig.outside().woken.len(), 2);
    let mut rig = rig.again();
    rig.outside().wake_status = 202;
    rig.pass(60_000);
    assert_eq!(rig.outside().woken.len(), 3);
    rig.pass(600_000);
    assert_eq!(rig.outside().woken.len(), 3);
}

#[test]
fn a_ticket_is_forgotten_when_it_is_disarmed_or_its_device_removed() {
    for removed in [false, true] {
        let (mut rig, one, two) = RelayEngineFixture::directory_with_two_devices();
        rig.arm(one, URL);
        assert_eq!(rig.count("SELECT COUNT(*) FROM dir_wakes WHERE ticket <> ''"), 1);
        if removed {
            assert_eq!(rig.unbind(two, "alice", 1, 2)[0]["t"], "dir.ok");
        } else {
            let disarm = json!({"t": "wake.disarm", "req": "w"});
            assert_eq!(rig.ask(one, &disarm), [json!({"t": "dir.ok", "req": "w"})]);
        }
        assert_eq!(rig.count("SELECT COUNT(*) FROM dir_wakes WHERE ticket <> ''"), 0);
    }
}
