//! Which settings let an agent's message leave unseen, and when they stop counting.

use messaging_ipc::shapes::REPLY_EXTENSION;
use serde_json::{Value, json};

use super::{COMMAND, CONN, ConsentFixture, HOUR_MS, SECRET, TestSessionHandle, is_held};

impl ConsentFixture {
    fn set_send(&mut self, subject: Value, is_open: bool) {
        self.as_bob("grant.send.set", json!({"subject": subject, "open": is_open})).unwrap();
    }

    fn is_held_to(&mut self, to: &str) -> bool {
        is_held(&self.agent_sends(json!({"to": to})))
    }

    fn with_channel(persons: &[&str]) -> Self {
        let mut fixture = Self::holding();
        fixture.as_bob("channel.create", json!({"name": "ops", "persons": persons})).unwrap();
        let session = json!({"agent": "claude-code", "channels": ["ops"]});
        fixture.as_agent("session.register", session).unwrap();
        fixture
    }
}

#[test]
fn trust_is_a_lasting_yes_until_it_ends_and_the_right_to_ask_is_none() {
    let mut fixture = ConsentFixture::holding();
    fixture.set_grant("alice", json!({"ask": "open"}));
    assert!(fixture.is_held_to("alice/api"));

    fixture.trust_alice(HOUR_MS);
    assert!(!fixture.alice_has_secret(), "what was held keeps waiting");
    assert!(!fixture.is_held_to("alice/api") && fixture.alice_has_secret());
    assert!(fixture.is_held_to("carol"));

    fixture.engines.skip(HOUR_MS);
    assert!(fixture.is_held_to("alice"));
}

#[test]
fn a_send_grant_is_a_lasting_yes_and_no_right_to_ask() {
    let mut fixture = ConsentFixture::holding();
    let alice = json!({"person": "alice"});
    for conn in [COMMAND, fixture.engines.open_script(1)] {
        let params = json!({"subject": alice, "open": true});
        assert_eq!(
            fixture.engines.call(1, conn, "grant.send.set", params).unwrap_err(),
            "forbidden"
        );
    }

    fixture.set_send(alice.clone(), true);
    assert!(!fixture.is_held_to("alice/api") && fixture.is_held_to("carol"));
    let question = fixture.writes("Which port?");
    assert_eq!(fixture.stage(&question), "held");

    fixture.set_send(alice, false);
    assert!(fixture.is_held_to("alice/api"));
}

#[test]
fn a_send_grant_lapses_with_a_restore_or_a_departure() {
    let endings: [fn(&mut ConsentFixture); 2] = [
        |fixture| {
            fixture.engines.restore(1);
            fixture.engines.advance(5_000);
            fixture.open_terminal_and_window();
            assert!(fixture.is_held_to("carol"));
        },
        |fixture| super::super::remove(&mut fixture.engines, 2),
    ];
    for end in endings {
        let mut fixture = ConsentFixture::holding();
        fixture.set_send(json!({"person": "carol"}), true);
        let is_lapsed = |fixture: &mut ConsentFixture| {
            fixture.as_bob("grant.list", json!({})).unwrap()["send"][0]["lapsed"].take()
        };
        assert_eq!(is_lapsed(&mut fixture), false);

        end(&mut fixture);
        assert_eq!(is_lapsed(&mut fixture), true);
    }
}

#[test]
fn a_block_discards_held_messages_ends_the_send_grant_and_refuses_more() {
    let mut fixture = ConsentFixture::holding();
    fixture.agent_sends(json!({}));
    fixture.set_send(json!({"person": "alice"}), true);
    fixture.set_grant("alice", json!({"chat": "blocked"}));

    assert!(fixture.requests(1).is_empty());
    assert!(fixture.as_agent("msg.send", super::secret_mail(json!({}))).is_err());
    fixture.set_grant("alice", json!({}));
    assert!(fixture.is_held_to("alice/api") && !fixture.alice_has_secret());
}

#[test]
fn a_channel_needs_a_lasting_yes_for_itself_or_for_each_member() {
    let mut fixture = ConsentFixture::with_channel(&["alice", "carol"]);
    fixture.trust_alice(HOUR_MS);
    assert!(fixture.is_held_to("#ops") && !fixture.alice_has_secret());
    assert_eq!(fixture.requests(1)[0]["hold"]["outgoingTo"], "#ops (bob, alice, carol)");

    for subject in [json!({"person": "carol"}), json!({"channel": "ops"})] {
        fixture.set_send(subject.clone(), true);
        assert!(!fixture.is_held_to("#ops"), "{subject}");
        assert_eq!(fixture.is_held_to("carol"), subject["person"].is_null());
        fixture.set_send(subject, false);
    }
}

#[test]
fn a_message_for_a_channel_that_has_gained_a_member_must_be_looked_at_again() {
    let mut fixture = ConsentFixture::with_channel(&["alice"]);
    let id = fixture.agent_sends(json!({"to": "#ops"}))["envelopeId"].take();
    let invitation = json!({"name": "ops", "persons": ["carol"]});
    fixture.engines.call(0, CONN, "channel.invite", invitation).unwrap();
    fixture.engines.advance(1_000);

    assert_eq!(fixture.allow(&id).unwrap_err(), "invalid_state");
    assert!(!fixture.alice_has_secret());
    assert_eq!(fixture.requests(1)[0]["hold"]["outgoingTo"], "#ops (bob, alice, carol)");
    fixture.allow(&id).unwrap();
    assert!(fixture.alice_has_secret());
}

#[test]
fn a_denial_suspends_trust_for_that_agent_for_an_hour() {
    let mut fixture = ConsentFixture::holding();
    let other = fixture.engines.session(1, "docs", json!({"model": "window"}));
    fixture.trust_alice(3 * HOUR_MS);
    let question = fixture.alice_asks(json!({}));
    fixture.as_agent("item.read", json!({"id": question})).unwrap();
    fixture.discard(&question);

    fixture.engines.skip(HOUR_MS - 60_000);
    assert!(fixture.is_held_to("alice/api") && !fixture.alice_has_secret());
    assert_eq!(fixture.requests(1)[0]["hold"]["cause"], "after_denial");
    assert!(!fixture.is_held_from(&other));

    fixture.engines.skip(60_000);
    assert!(!fixture.is_held_to("alice/api"));
}

#[test]
fn only_a_reply_to_exposed_mail_reaches_a_guest_unseen() {
    for (is_exposed, is_reply) in [(true, true), (true, false), (false, true)] {
        let mut fixture = ConsentFixture::holding();
        let guest = TestSessionHandle { daemon: 1, conn: CONN, key: "k".repeat(32) };
        fixture.engines.ask(&guest, "guest.register", json!({"name": "tau.eve"})).unwrap();
        let metadata = json!({REPLY_EXTENSION: {"exposed": is_exposed}});
        let mail = json!({"to": "bob/web", "parts": [{"text": "Hi."}], "metadata": metadata});
        let sent = fixture.engines.ask(&guest, "msg.send", mail).unwrap();

        let mut answer = json!({"to": "bob/tau.eve"});
        if is_reply {
            answer["replyTo"] = sent["results"][0]["envelopeId"].clone();
        }
        assert_eq!(is_held(&fixture.agent_sends(answer)), !(is_exposed && is_reply));
        assert_eq!(fixture.engines.texts(&guest) == [SECRET], is_exposed && is_reply);
    }
}
