//! The judge's optional holds: own mail, outgoing mail, and release with redactions.

use serde_json::json;

use super::client::ScpTestServer;
use crate::harness::E2eFixture;

#[test]
fn judge_holds_own_and_outgoing_mail_until_the_person_releases_it_redacted() {
    let (fixture, mut alice, bob) = E2eFixture::alice_and_bob();
    crate::judge::set_judge(&mut alice, fixture.path(), 12);
    alice.stop();
    for key in ["judge.own", "judge.holdOutgoing", "judge.cache"] {
        alice.ok(&["config", "set", key, "true"]);
    }
    alice.start_connected();
    let mut api = bob.agent_known_to(&alice, "bob/api@desk");
    let server = ScpTestServer::start(&alice, "scp/1");
    let [mut lead, mut web] = ["lead", "web"].map(|name| server.claim(name));
    let mut person = server.hello(json!({"human": true}));

    for _ in 0..2 {
        let sent = lead.send("web", "fine");
        assert_eq!(web.receive()["seq"], sent["deliveries"][0]["seq"]);
    }
    assert_eq!(std::fs::read_to_string(fixture.path().join("asked")).unwrap().lines().count(), 1);
    assert_eq!(lead.refusal("send", json!({"to": "web", "body": "forbidden"})), "judge_refused");

    for (to, side) in [("bob/desk/api", "egress"), ("me/web", "ingress")] {
        let id = lead.send(to, "The salary is 90k.")["held"]["hold_id"].take();
        let hold = person.call("hold_show", json!({"id": id}));
        assert_eq!([&hold["to"][0], &hold["boundary"]], [to, side]);
        assert!(hold["body"].as_str().unwrap().starts_with("The salary is 90k."));
        assert_eq!(web.call("inbox", json!({}))["messages"], json!([]));
        assert_eq!(lead.refusal("hold_release", json!({"id": id})), "unauthorized");
        person.call("hold_release", json!({"id": id, "redacted": true}));

        let asked = lead.call("ask", json!({"to": to, "body": "doubtful"}));
        let id = &asked["held"]["hold_id"];
        assert_eq!(
            person.refusal("hold_release", json!({"id": id, "redacted": true})),
            "invalid_params"
        );
        person.call("hold_refuse", json!({"id": id}));
        assert_eq!(lead.receive()["reply_to"], asked["id"]);
    }
    assert_eq!(web.receive()["body"]["text"], "The salary is [redacted].");

    let sent = alice.json(&["send", "bob/api", "A salary of 90k"]);
    assert_eq!(sent["heldHere"], true);
    alice.ok(&["allow", sent["envelopeId"].as_str().unwrap(), "--redacted", "--yes"]);
    assert_eq!(api.holds(2), ["The salary is [redacted].", "A salary of [redacted]"]);
}
