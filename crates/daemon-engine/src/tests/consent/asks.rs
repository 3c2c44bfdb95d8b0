//! Tests consent for mail and task requests: held by default, delivered or refused by the person's
//! grants, with replies always accepted.
//! Spec: §6.9 "Enforcement", §5

use messaging_core::ids::Ulid;
use serde_json::json;

use super::super::fixture::CONN;
use super::super::forge::{ForgedEnvelope, mail};
use super::{ConsentFixture, THREE};

#[test]
fn an_ask_of_the_team_waits_for_the_person_and_no_agent_hears_of_it() {
    let mut fixture = ConsentFixture::new();
    let id = fixture.writes("may I?");
    assert_eq!(fixture.stage(&id), "held");
    assert!(fixture.texts().is_empty());
    assert!(fixture.engines.daemons[1].events_of("inbox").is_empty());
    let requests = fixture.requests(1);
    assert_eq!(requests.len(), 1);
    for (name, value) in [
        ("kind", json!("message")),
        ("id", json!(id)),
        ("person", json!("alice")),
        ("label", json!("laptop")),
        ("agent", json!("api")),
        ("address", json!("alice/api@laptop")),
        ("to", json!("web")),
        ("preview", json!("may I?")),
    ] {
        assert_eq!(requests[0][name], value, "{name}");
    }
    let notices = fixture.engines.call(1, CONN, "notice.list", json!({})).unwrap();
    assert_eq!(notices["counts"]["requests"], 1);
    assert_eq!(notices["notices"][0]["category"], "request");
    assert_eq!(notices["notices"][0]["conversation"], "agent:alice/api");
    assert_eq!(notices["notices"][0]["id"], format!("r_{id}"));
    // The held request survives a restart.
    fixture.restart(1);
    assert_eq!(fixture.requests(1), requests);
}

#[test]
fn mail_between_own_agents_is_delivered_with_class_self() {
    let mut fixture = ConsentFixture::of(&[("alice", "laptop"), ("alice", "desk")]);
    let id = fixture.engines.send(&fixture.alice, "alice/web@desk", "mine");
    fixture.engines.advance(1_000);
    assert_eq!(fixture.stage(&id), "delivered");
    assert_eq!(fixture.class(), "self");
}

#[test]
fn ask_level_decides_between_delivery_approval_and_refusal() {
    let mut fixture = ConsentFixture::new();
    fixture.set_grant("alice", json!({"ask": "open"}));
    let id = fixture.writes("one");
    assert_eq!((fixture.stage(&id), fixture.class()), ("delivered".into(), "guarded".into()));
    fixture.set_grant("alice", json!({"ask": "no"}));
    let id = fixture.writes("two");
    assert_eq!(fixture.stage(&id), "rejected refused");
    fixture.set_grant("alice", json!({"ask": "request"}));
    let id = fixture.writes("three");
    assert_eq!(fixture.stage(&id), "held");
    assert!(fixture.texts().is_empty());
    assert_eq!(fixture.requests(1).len(), 2, "the unread one waits too");
    fixture.set_grant("alice", json!({"ask": "open", "chat": "blocked"}));
    let id = fixture.writes("four");
    assert_eq!(fixture.stage(&id), "rejected refused", "a block refuses asks too");
    assert!(fixture.texts().is_empty(), "and those that the agent has not taken yet");
}

#[test]
fn a_refused_envelope_is_remembered_and_is_not_taken_after_the_person_widens() {
    let mut fixture = ConsentFixture::new();
    fixture.set_grant("alice", json!({"ask": "no"}));
    let env = fixture.engines.deliver_forged(0, 1, mail("web", "again?"));
    assert_eq!(fixture.engines.answer_to(1, 0, &env).unwrap(), "rejected refused");
    assert!(fixture.engines.is_seen(1, &env));
    fixture.set_grant("alice", json!({"ask": "open"}));
    fixture.engines.deliver(1, &env);
    assert!(fixture.texts().is_empty());
}

#[test]
fn a_held_envelope_that_comes_again_is_held_once() {
    let mut fixture = ConsentFixture::new();
    let env = fixture.engines.deliver_forged(0, 1, mail("web", "once"));
    fixture.engines.deliver(1, &env);
    assert!(fixture.engines.acked(1, &env));
    assert_eq!(fixture.requests(1).len(), 1);
    assert_eq!(fixture.engines.answer_to(1, 0, &env).unwrap(), "held");
}

#[test]
fn another_sender_cannot_reuse_a_pending_requests_id() {
    let mut fixture = ConsentFixture::of(&THREE);
    let env = fixture.engines.deliver_forged(0, 1, mail("web", "mine"));
    let mut other = fixture.engines.forge(2, 1, mail("web", "theirs"));
    other["id"] = env["id"].clone();
    let payload = json!({"kind": "message", "message": super::super::forge::message("theirs")});
    let other = fixture.engines.reseal(2, 1, other, &payload);
    fixture.engines.deliver(1, &other);
    assert_eq!(fixture.engines.answer_to(1, 2, &other).unwrap(), "rejected invalid_request");
    assert_eq!(fixture.requests(1)[0]["person"], "alice");
}

#[test]
fn a_reply_is_an_answer_only_from_the_machine_that_was_written_to() {
    let mut fixture = ConsentFixture::of(&THREE);
    fixture.set_grant("alice", json!({"chat": "muted", "ask": "no"}));
    let question = fixture.engines.send(&fixture.bob, "alice/api", "question");
    fixture.engines.advance(1_000);
    let held = fixture.engines.call(0, CONN, "request.list", json!({})).unwrap();
    assert_eq!(held["requests"][0]["id"], json!(question));
    let of = Ulid::parse(&question).unwrap();
    let reply =
        fixture.engines.forge(0, 1, ForgedEnvelope { reply_to: Some(of), ..mail("web", "answer") });
    fixture.engines.deliver(1, &reply);
    assert_eq!(fixture.texts(), ["answer"], "whatever the grants say");
    assert_eq!(fixture.class(), "guarded");
    // The original was not sent to Carol, so her reply counts as a new request.
    let reply =
        fixture.engines.forge(2, 1, ForgedEnvelope { reply_to: Some(of), ..mail("web", "me too") });
    fixture.engines.deliver(1, &reply);
    assert_eq!(fixture.engines.answer_to(1, 2, &reply).unwrap(), "held");
    // A plain message from Alice does not count as a reply either.
    let plain = fixture.engines.deliver_forged(0, 1, mail("web", "more"));
    assert_eq!(fixture.engines.answer_to(1, 0, &plain).unwrap(), "rejected refused");
}

#[test]
fn after_ask_no_a_task_takes_only_the_answer_to_its_question_and_a_cancel() {
    let mut fixture = ConsentFixture::new();
    fixture.set_grant("alice", json!({"ask": "open"}));
    let (request, task) = fixture.asks("do this");
    fixture.engines.ask(&fixture.bob, "item.read", json!({"id": request})).unwrap();
    for state in ["TASK_STATE_WORKING", "TASK_STATE_INPUT_REQUIRED"] {
        let report = json!({"taskId": task, "state": state});
        fixture.engines.ask(&fixture.bob, "task.update", report).unwrap();
    }
    fixture.set_grant("alice", json!({"ask": "no"}));
    for text in ["and this", "and more"] {
        let params = json!({"to": "bob/web", "taskId": task, "parts": [{"text": text}]});
        fixture.engines.ask(&fixture.alice, "msg.send", params).unwrap();
        fixture.engines.advance(1_000);
    }
    assert_eq!(fixture.texts(), ["do this", "and this"]);
    let sent = fixture.engines.ask(&fixture.alice, "task.cancel", json!({"taskId": task})).unwrap();
    assert_eq!(sent["sent"], true);
    fixture.engines.advance(1_000);
    let task = fixture.engines.ask(&fixture.bob, "task.get", json!({"taskId": task})).unwrap();
    assert_eq!(task["task"]["status"]["state"], "TASK_STATE_CANCELED");
}

#[test]
fn a_trusted_persons_ask_is_trusted_until_the_trust_ends() {
    let mut fixture = ConsentFixture::new();
    fixture.set_grant("alice", json!({"ask": "open", "trust": true}));
    fixture.writes("one");
    assert_eq!(fixture.class(), "trusted");
    fixture.engines.skip(messaging_core::limits::TRUST_DEFAULT_MS);
    fixture.engines.advance(3_000);
    let second = fixture.writes("two");
    assert_eq!(fixture.stage(&second), "held");
}

#[test]
fn a_trusted_persons_agent_does_not_launder_a_third_persons_task() {
    let mut fixture = ConsentFixture::of(&THREE);
    let carol = fixture.engines.session(2, "ops", json!({}));
    fixture.engines.advance(3_000);
    fixture.set_grant("alice", json!({"ask": "open", "trust": true}));
    fixture.try_set_grant(0, "carol", json!({"ask": "open"})).unwrap();
    // Carol asks Alice's agent, who passes it on to Bob's.
    let params = json!({"to": "alice/api", "kind": "task", "parts": [{"text": "for Carol"}]});
    let first = fixture.engines.ask(&carol, "msg.send", params).unwrap()["results"][0].clone();
    fixture.engines.advance(1_000);
    let passed = json!({
        "to": "bob/web", "kind": "task", "parts": [{"text": "passed on"}],
        "onBehalfOf": {"taskId": first["taskId"]}
    });
    fixture.engines.ask(&fixture.alice, "msg.send", passed.clone()).unwrap();
    fixture.engines.advance(1_000);
    assert!(fixture.texts().is_empty());
    let waiting = fixture.requests(1).remove(0);
    fixture.answer(waiting["id"].as_str().unwrap(), "once").unwrap();
    assert_eq!((fixture.texts(), fixture.class()), (vec!["passed on".into()], "guarded".into()));
    fixture.asks("Alice's own");
    assert_eq!(fixture.class(), "trusted");
    // The delegated task waits even as a reply to a message from Bob's agent.
    fixture.try_set_grant(0, "bob", json!({"ask": "open"})).unwrap();
    let note = fixture.engines.send(&fixture.bob, "alice/api", "note");
    fixture.engines.advance(1_000);
    let mut reply = passed;
    reply["replyTo"] = json!(note);
    fixture.engines.ask(&fixture.alice, "msg.send", reply).unwrap();
    fixture.engines.advance(1_000);
    assert_eq!((fixture.texts().len(), fixture.requests(1).len()), (2, 1));
}

#[test]
fn request_is_held_only_for_a_session_that_accepts_it() {
    let mut fixture = ConsentFixture::new();
    // Presences are two seconds apart, so Alice's device cannot know the second session yet, and
    // sends it the request.
    fixture.engines.session(1, "first", json!({}));
    fixture.engines.session(1, "tty", json!({"agent": "cli"}));
    let nobody = fixture.engines.deliver_forged(0, 1, mail("nobody", "x"));
    assert_eq!(fixture.engines.answer_to(1, 0, &nobody).unwrap(), "rejected unknown_session");
    let params = json!({"to": "bob/tty@desk", "kind": "task", "parts": [{"text": "type this"}]});
    let sent =
        fixture.engines.ask(&fixture.alice, "msg.send", params).unwrap()["results"][0].clone();
    fixture.engines.advance(1_000);
    assert_eq!(fixture.stage(sent["envelopeId"].as_str().unwrap()), "rejected refused");
    assert!(fixture.requests(1).is_empty());
    // A refused sender learns nothing about the sessions here.
    fixture.set_grant("alice", json!({"ask": "no"}));
    let nobody = fixture.engines.deliver_forged(0, 1, mail("nobody", "x"));
    assert_eq!(fixture.engines.answer_to(1, 0, &nobody).unwrap(), "rejected refused");
}

#[test]
fn task_awaiting_approval_is_not_created_and_its_request_shows_the_chain() {
    let mut fixture = ConsentFixture::new();
    let (id, task) = fixture.asks("build it");
    assert_eq!(fixture.stage(&id), "held");
    let get = json!({"taskId": task});
    assert_eq!(fixture.engines.ask(&fixture.bob, "task.get", get).unwrap_err(), "not_found");
    let requests = fixture.requests(1);
    assert_eq!(requests[0]["kind"], "task");
    assert_eq!(requests[0]["chain"]["depth"], 1);
    assert_eq!(requests[0]["chain"]["addresses"], json!(["alice/api@laptop", "bob/web@desk"]));
}

#[test]
fn twenty_asks_of_one_person_are_held_and_the_next_is_told_to_wait() {
    let mut fixture = ConsentFixture::of(&THREE);
    for count in 0..21 {
        let env = fixture.engines.deliver_forged(0, 1, mail("web", "ask"));
        fixture.engines.advance(1_000);
        let expected = if count < 20 { "held" } else { "rejected rate_limited" };
        assert_eq!(fixture.engines.answer_to(1, 0, &env).unwrap(), expected, "{count}");
    }
    let env = fixture.engines.deliver_forged(2, 1, mail("web", "Carol's"));
    fixture.engines.advance(1_000);
    assert_eq!(fixture.engines.answer_to(1, 2, &env).unwrap(), "held");
}

#[test]
fn two_hundred_asks_are_held_in_all() {
    use crate::store::held::{self, HeldRequestRow};
    use crate::store::inbox::ItemKind;
    let mut fixture = ConsentFixture::new();
    let store = fixture.engines.kill(1);
    let device = fixture.engines.machine(0);
    let now = fixture.engines.now.wall;

    let store = super::super::fixture::write(store, move |tx| {
        for number in 0..199u8 {
            let row = HeldRequestRow {
                device,
                id: Ulid::from_parts(now, [number; 10]),
                session: None,
                person: format!("p{number}").parse().unwrap(),
                kind: ItemKind::Message,
                task: None,
                shown: None,
                at: now,
                exp: now.plus(60_000_000),
                judged_in: None,
            };
            held::insert(tx, &row, &json!({}), &json!({}))?;
        }
        Ok(())
    });
    fixture.engines.start(1, store);
    fixture.engines.advance(3_000);

    for expected in ["held", "rejected rate_limited"] {
        let env = fixture.engines.deliver_forged(0, 1, mail("web", "ask"));
        assert_eq!(fixture.engines.answer_to(1, 0, &env).unwrap(), expected);
    }
}

#[test]
fn channel_grant_applies_to_the_channels_locally_known_members() {
    let mut fixture = ConsentFixture::of(&THREE);
    let id = "01HF7YAT00AAAAAAAAAAAAAAAA";
    let store = fixture.engines.kill(1);
    let store = super::super::fixture::write(store, move |tx| {
        tx.execute(
            "INSERT INTO channels (id, name, local_name, creator, persons, created_at)
             VALUES (?1, 'eng', 'eng-2', 'alice', '[\"alice\",\"bob\"]', 1)",
            messaging_store::params![id],
        )
        .map(drop)
    });
    fixture.engines.start(1, store);
    fixture.engines.advance(3_000);
    fixture.engines.admin(1);
    fixture.bob = fixture.engines.resume(&fixture.bob);

    let set =
        |fixture: &mut ConsentFixture, params| fixture.engines.call(1, CONN, "grant.set", params);
    let set_open = json!({"subject": {"channel": "eng-2"}, "ask": "open"});
    let grant = set(&mut fixture, set_open).unwrap()["grant"].clone();
    assert_eq!(grant["subject"], json!({"channel": id, "name": "eng-2"}));

    let unknown = json!({"subject": {"channel": "eng"}, "ask": "open"});
    assert_eq!(set(&mut fixture, unknown).unwrap_err(), "not_found");
    let chat = json!({"subject": {"channel": "eng-2"}, "chat": "open"});
    assert_eq!(set(&mut fixture, chat).unwrap_err(), "invalid_request");

    let of_alice = fixture.engines.deliver_forged(0, 1, mail("web", "member"));
    let of_carol = fixture.engines.deliver_forged(2, 1, mail("web", "stranger"));
    assert_eq!(fixture.engines.answer_to(1, 0, &of_alice).unwrap(), "delivered");
    assert_eq!(fixture.engines.answer_to(1, 2, &of_carol).unwrap(), "held");

    // The grant for the person takes precedence.
    fixture.set_grant("alice", json!({"ask": "no"}));
    let env = fixture.engines.deliver_forged(0, 1, mail("web", "again"));
    assert_eq!(fixture.engines.answer_to(1, 0, &env).unwrap(), "rejected refused");
}

#[test]
fn a_refused_line_is_filed_nowhere_and_its_sender_hears_the_code() {
    let mut fixture = ConsentFixture::new();
    fixture.set_grant("alice", json!({"chat": "blocked"}));
    let line = json!({"conversation": "dm:bob", "text": "hello?"});
    fixture.engines.call(0, CONN, "person.send", line.clone()).unwrap();
    fixture.engines.advance(3_000);
    assert_eq!(fixture.engines.count(1, "SELECT count(*) FROM lines"), 0);
    let read =
        fixture.engines.call(0, CONN, "conv.read", json!({"conversation": "dm:bob"})).unwrap();
    assert_eq!(read["lines"][0]["state"], "refused");
    fixture.set_grant("alice", json!({"chat": "muted"}));
    fixture.engines.call(0, CONN, "person.send", line).unwrap();
    fixture.engines.advance(3_000);
    assert_eq!(fixture.engines.count(1, "SELECT count(*) FROM lines"), 1);
}
