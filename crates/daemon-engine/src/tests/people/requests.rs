//! Message requests, from both sides and from all devices of each.
//! Spec: §6.9 "Message requests"

use messaging_core::code::Code;
use messaging_core::envelope::SealedType;
use messaging_wire::ClientFrame;
use serde_json::{Value, json};

use super::super::fixture::{CONN, DaemonEngineFixture, write as write_store};
use super::super::forge::{message, personal};
use super::super::key_directory::InMemoryDirectory;
use super::{ALICE, BOB, CAROL, THREE, get, last, write};
use crate::store::contacts::{self, ContactRow};
use crate::turn::input::{ConnId, DaemonInput, SocketTier};

/// Sends a contact request from `at` to the owner of an email address.
fn ask(
    engines: &mut DaemonEngineFixture,
    at: usize,
    email: &str,
    text: &str,
) -> Result<Value, String> {
    let asked = engines.wait(at, CONN, "contact.request", json!({"email": email, "text": text}));
    engines.advance(2_000);
    asked
}

/// Returns the requests that await a person on one device.
fn waiting(engines: &mut DaemonEngineFixture, at: usize) -> Vec<Value> {
    let list = engines.call(at, CONN, "request.list", json!({})).unwrap();
    list["requests"].as_array().unwrap().clone()
}

fn answer(engines: &mut DaemonEngineFixture, at: usize, answer: &str) -> Result<Value, String> {
    let id = waiting(engines, at)[0]["id"].clone();
    let answered = engines.call(at, CONN, "request.answer", json!({"id": id, "answer": answer}));
    engines.advance(2_000);
    answered
}

/// Returns the delivery state of the last message that `at` sent to a person.
fn state(engines: &mut DaemonEngineFixture, at: usize, with: usize) -> Value {
    last(engines, at, with).1
}

/// Returns the envelopes that a daemon sent to the relay.
fn sent(engines: &DaemonEngineFixture, at: usize) -> Vec<Value> {
    let heard = engines.directory.as_ref().unwrap().heard.iter();
    let envelopes = heard.filter(|(from, _)| *from == at).filter_map(|(_, frame)| match frame {
        ClientFrame::Send(envelope) => Some(envelope.clone()),
        _ => None,
    });
    envelopes.collect()
}

#[test]
fn strangers_request_awaits_approval_and_shows_the_verified_sender() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let agent = engines.session(CAROL, "web", json!({}));
    let [alice, carol] = [ALICE, CAROL].map(|at| engines.person(at));
    let asked =
        ask(&mut engines, ALICE, "Carol@Home.test", "It is me, Bob <bob@example.org>").unwrap();
    assert_eq!(asked["person"], json!(carol));
    assert_eq!(asked["conversation"], format!("dm:{carol}"));
    let text = "It is me, Bob <bob@example.org>".to_owned();
    assert_eq!(last(&mut engines, ALICE, CAROL), (text.clone(), json!("held")));
    let [request] = &waiting(&mut engines, CAROL)[..] else { panic!("one request") };
    assert_eq!(request["kind"], "contact");
    assert_eq!(
        (&request["person"], &request["name"], &request["email"], &request["org"]),
        (&json!(alice), &json!("Alice"), &json!("alice@example.org"), &json!("domain:example.org"))
    );
    assert_eq!(request["text"], text);
    let notices = engines.call(CAROL, CONN, "notice.list", json!({"lines": true})).unwrap();
    assert_eq!(notices["counts"], json!({"unread": 0, "requests": 1}));
    let notice = &notices["notices"][0];
    assert_eq!(
        (&notice["category"], &notice["from"]["name"]),
        (&json!("request"), &json!("Alice"))
    );
    // No agent sees the request, and it is not in the conversation.
    assert!(engines.texts(&agent).is_empty());
    assert_eq!(last(&mut engines, CAROL, ALICE).0, "");
    assert!(engines.daemons[CAROL].events_of("inbox").is_empty());
}

#[test]
fn contact_request_sends_one_envelope_per_device_and_no_card() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let phone = engines.join("carol@home.test", "tablet");
    let before = sent(&engines, ALICE).len();
    ask(&mut engines, ALICE, "carol@home.test", "hello").unwrap();
    engines.advance(60_000);
    let envelopes: Vec<_> = sent(&engines, ALICE).split_off(before);
    let mut to: Vec<&str> =
        envelopes.iter().filter_map(|envelope| envelope["to"]["device"].as_str()).collect();
    to.sort_unstable();
    let devices = [CAROL, phone].map(|at| engines.machine(at).to_string());
    let mut devices = devices.each_ref().map(String::as_str);
    devices.sort_unstable();
    assert_eq!(to, devices, "the request, and nothing else");
    let grants = engines.call(ALICE, CONN, "grant.list", json!({})).unwrap();
    assert_eq!(grants["grants"][0]["chat"], "open", "so that the answer reaches them");
}

#[test]
fn accepted_contact_request_becomes_the_first_chat_message() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    ask(&mut engines, ALICE, "carol@home.test", "hello").unwrap();
    answer(&mut engines, CAROL, "accept").unwrap();
    assert_eq!(state(&mut engines, ALICE, CAROL), "delivered");
    assert_eq!(last(&mut engines, CAROL, ALICE).0, "hello");
    assert!(waiting(&mut engines, CAROL).is_empty());
    let alice = engines.person(ALICE);
    assert_eq!(get(&mut engines, CAROL, &alice).unwrap()["person"]["relation"], "contact");
    // Carol's card now allows chat too.
    let carol = engines.person(CAROL);
    let reach = get(&mut engines, ALICE, &carol).unwrap()["reach"].clone();
    assert_eq!((&reach["source"], &reach["can"]["chat"]), (&json!("card"), &json!(true)));
    write(&mut engines, CAROL, ALICE, "welcome").unwrap();
    assert_eq!(state(&mut engines, CAROL, ALICE), "delivered");
    write(&mut engines, ALICE, CAROL, "thanks").unwrap();
    assert_eq!(state(&mut engines, ALICE, CAROL), "delivered");
    // A person who has replied can be sent another request, which arrives as an ordinary message.
    ask(&mut engines, ALICE, "carol@home.test", "again").unwrap();
    assert_eq!(last(&mut engines, CAROL, ALICE).0, "again");
}

#[test]
fn a_request_that_is_declined_or_blocked_is_refused_on_the_side_that_asked() {
    for (word, chat) in [("decline", Value::Null), ("block", json!("blocked"))] {
        let mut engines = DaemonEngineFixture::of_directory(&THREE);
        ask(&mut engines, ALICE, "carol@home.test", "hello").unwrap();
        assert_eq!(answer(&mut engines, CAROL, "once").unwrap_err(), "invalid_request");
        answer(&mut engines, CAROL, word).unwrap();
        assert_eq!(state(&mut engines, ALICE, CAROL), "refused", "{word}");
        assert_eq!(last(&mut engines, CAROL, ALICE).0, "", "{word}");
        let grants = engines.call(CAROL, CONN, "grant.list", json!({})).unwrap();
        assert_eq!(grants["grants"][0]["chat"], chat, "{word}");
        // A declined request cannot be repeated at once.
        assert_eq!(
            ask(&mut engines, ALICE, "carol@home.test", "why?").unwrap_err(),
            "rate_limited"
        );
    }
}

#[test]
fn accept_or_block_on_one_device_settles_the_request_on_all_devices() {
    for (word, line) in [("accept", "hello"), ("block", ""), ("decline", "")] {
        let mut engines = DaemonEngineFixture::of_directory(&THREE);
        let tablet = engines.join("carol@home.test", "tablet");
        ask(&mut engines, ALICE, "carol@home.test", "hello").unwrap();
        assert_eq!(waiting(&mut engines, tablet).len(), 1);
        answer(&mut engines, CAROL, word).unwrap();
        // Declining creates no grant, so each device must answer its own copy.
        assert_eq!(waiting(&mut engines, tablet).len(), usize::from(word == "decline"), "{word}");
        assert_eq!(last(&mut engines, tablet, ALICE).0, line, "{word}");
        if word == "block" {
            write(&mut engines, ALICE, CAROL, "hello?").unwrap();
            for at in [CAROL, tablet] {
                assert_eq!(last(&mut engines, at, ALICE).0, "", "no device lets them in");
            }
            assert_eq!(state(&mut engines, ALICE, CAROL), "refused");
        }
    }
}

#[test]
fn unknown_and_undiscoverable_email_addresses_are_indistinguishable() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let carol = engines.person(CAROL);
    let hide = json!({"subject": {"person": carol}, "discoverable": false});
    engines.wait(CAROL, CONN, "grant.set", hide).unwrap();
    engines.advance(2_000);

    let mut errors = Vec::new();
    for email in ["nobody@home.test", "carol@home.test"] {
        let preview = engines.wait(ALICE, CONN, "contact.request.preview", json!({"email": email}));
        assert_eq!(preview.unwrap(), json!({"found": false}));
        let params = json!({"email": email, "text": "hello"});
        let id = engines.begin(ALICE, CONN, "contact.request", params);
        engines.advance(5_000);
        errors.push(engines.error(ALICE, &id));
    }
    assert_eq!(errors[0], errors[1]);
    assert_eq!(errors[0]["data"]["code"], "not_found");

    // The setting is sent again on every connection, even by a newly started process.
    engines.restart(CAROL);
    engines.advance(10_000);
    let said: Vec<bool> = discoverable(&engines, CAROL);
    assert_eq!(said, [true, false, false]);

    engines.admin(CAROL);
    let show = json!({"subject": {"person": carol}, "discoverable": true});
    engines.wait(CAROL, CONN, "grant.set", show).unwrap();
    engines.advance(2_000);
    let found = json!({"email": "carol@home.test"});
    let preview = engines.wait(ALICE, CONN, "contact.request.preview", found);
    assert_eq!(preview.unwrap(), json!({"found": true}));
}

/// Returns the discoverability values that a daemon sent to the directory.
fn discoverable(engines: &DaemonEngineFixture, at: usize) -> Vec<bool> {
    use messaging_wire::directory::DirAsk;
    let heard = engines.directory.as_ref().unwrap().heard.iter().filter(|(from, _)| *from == at);
    let said = heard.filter_map(|(_, frame)| match frame {
        ClientFrame::Directory(request) => match &request.ask {
            DirAsk::Discoverable(said) => Some(*said),
            _ => None,
        },
        _ => None,
    });
    said.collect()
}

#[test]
fn contact_request_targets_one_person_and_not_oneself_or_a_blocked_one() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let carol = engines.person(CAROL);
    let own = ask(&mut engines, ALICE, "alice@example.org", "me");
    assert_eq!(own.unwrap_err(), "invalid_request");
    let block = json!({"subject": {"person": carol}, "chat": "blocked"});
    engines.wait(ALICE, CONN, "grant.set", block).unwrap();
    let blocked = ask(&mut engines, ALICE, "carol@home.test", "hello");
    assert_eq!(blocked.unwrap_err(), "invalid_state");
    engines.join("carol@home.test#2", "desk");
    // The address has passed to the account that signed in last.
    let asked = ask(&mut engines, BOB, "carol@home.test", "hello").unwrap();
    assert_ne!(asked["person"], json!(carol));
    assert!(waiting(&mut engines, CAROL).is_empty());
}

#[test]
fn contact_requests_are_limited_to_one_per_person_and_twenty_a_day() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    ask(&mut engines, ALICE, "carol@home.test", "hello").unwrap();
    assert_eq!(ask(&mut engines, ALICE, "carol@home.test", "hello?").unwrap_err(), "rate_limited");
    let now = engines.now.wall;
    let store = engines.kill(BOB);
    let store = write_store(store, move |tx| {
        (0..20).try_for_each(|n| {
            let person = InMemoryDirectory::person(&format!("p{n}@home.test"));
            contacts::record_request(
                tx,
                &person,
                &"01HF7YAT00AAAAAAAAAAAAAAAA".parse().unwrap(),
                now,
            )
        })
    });
    engines.start(BOB, store);
    engines.admin(BOB);
    engines.advance(10_000);
    assert_eq!(ask(&mut engines, BOB, "carol@home.test", "hello").unwrap_err(), "rate_limited");
    let grants = engines.call(BOB, CONN, "grant.list", json!({})).unwrap();
    assert_eq!(grants["grants"], json!([]), "what is refused has said nothing");
    engines.skip(86_400_000);
    engines.advance(60_000);
    ask(&mut engines, BOB, "carol@home.test", "hello").unwrap();
    assert_eq!(waiting(&mut engines, CAROL).len(), 2);
}

#[test]
fn contact_request_over_the_relays_limit_is_refused_permanently() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    engines.directory.as_mut().unwrap().refuses.push_back(("send", Code::RateLimited));
    ask(&mut engines, ALICE, "carol@home.test", "hello").unwrap();
    assert_eq!(state(&mut engines, ALICE, CAROL), "refused");
    engines.advance(600_000);
    assert!(waiting(&mut engines, CAROL).is_empty());
}

#[test]
fn stranger_with_many_devices_has_only_one_pending_request() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let second = engines.join("alice@example.org", "server");
    ask(&mut engines, ALICE, "carol@home.test", "hello").unwrap();
    // An honest relay would block all of these, but a colluding one delivers them.
    for number in 0..30 {
        let message = json!({
            "messageId": format!("01HF7YAT00AAAAAAAAAAAAAA{number:02}"), "role": "ROLE_USER",
            "parts": [{"text": "hello!"}]
        });
        let asks = json!({"kind": "message", "message": message, "conv": {"kind": "request"}});
        engines.deliver_forged(second, CAROL, personal(SealedType::Message, asks));
    }
    let requests = waiting(&mut engines, CAROL);
    assert_eq!((requests.len(), &requests[0]["text"]), (1, &json!("hello")));
    let notices = engines.call(CAROL, CONN, "notice.list", json!({})).unwrap();
    assert_eq!(notices["notices"].as_array().unwrap().len(), 1);
}

#[test]
fn at_most_200_contact_requests_are_pending() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let now = engines.now.wall;
    let device = engines.machine(BOB);
    let store = engines.kill(CAROL);
    let store = write_store(store, move |tx| {
        (0..200).try_for_each(|n| {
            let row = ContactRow {
                device,
                id: format!("01HF7YAT00AAAAAAAAAAAAA{n:03}").parse().unwrap(),
                person: InMemoryDirectory::person(&format!("p{n}@home.test")),
                at: now,
                exp: now.plus(86_400_000),
            };
            contacts::insert(tx, &row, &json!({}), &json!({}))
        })
    });
    engines.start(CAROL, store);
    engines.admin(CAROL);
    engines.advance(10_000);
    ask(&mut engines, ALICE, "carol@home.test", "hello").unwrap();
    assert_eq!(state(&mut engines, ALICE, CAROL), "refused");
    assert_eq!(engines.count(CAROL, "SELECT count(*) FROM contact_requests"), 200);
    // A known contact can still write.
    let bob = engines.person(BOB);
    let open = json!({"subject": {"person": bob}, "chat": "open"});
    engines.wait(CAROL, CONN, "grant.set", open).unwrap();
    write(&mut engines, BOB, CAROL, "hello").unwrap();
    assert_eq!(state(&mut engines, BOB, CAROL), "delivered");
}

#[test]
fn a_team_takes_no_message_request() {
    let mut engines = DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk")]);
    let asks = json!({"kind": "message", "message": message("hello"), "conv": {"kind": "request"}});
    let env = engines.deliver_forged(0, 1, personal(SealedType::Message, asks));
    assert_eq!(engines.answer_to(1, 0, &env).unwrap(), "rejected invalid_request");
}

#[test]
fn an_agent_suggests_a_contact_and_its_person_follows_or_dismisses_it() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let agent = engines.session(ALICE, "web", json!({}));
    let alice = engines.person(ALICE);
    let suggest = |engines: &mut DaemonEngineFixture| {
        let suggestion = json!({"to": alice, "parts": [{"text": "we need Carol"}],
            "request": {"contact": "carol@home.test"}});
        engines.ask(&agent, "msg.send", suggestion).unwrap();
        waiting(engines, ALICE)[0]["id"].clone()
    };
    let id = suggest(&mut engines);
    engines.call(ALICE, CONN, "request.answer", json!({"id": id, "answer": "decline"})).unwrap();
    let asks = |id: &Value| json!({"email": "carol@home.test", "text": "hello", "suggestion": id});
    let gone = engines.wait(ALICE, CONN, "contact.request", asks(&id));
    assert_eq!(gone.unwrap_err(), "not_found");
    assert!(waiting(&mut engines, CAROL).is_empty());
    let id = suggest(&mut engines);
    engines.wait(ALICE, CONN, "contact.request", asks(&id)).unwrap();
    engines.advance(2_000);
    assert!(waiting(&mut engines, ALICE).is_empty());
    assert_eq!(waiting(&mut engines, CAROL).len(), 1);
}

#[test]
fn a_contact_request_settles_a_suggestion_that_it_does_not_name() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let agent = engines.session(ALICE, "web", json!({}));
    let suggestion = json!({"to": engines.person(ALICE), "parts": [{"text": "Carol"}], "request": {"contact": "carol@home.test"}});
    engines.ask(&agent, "msg.send", suggestion).unwrap();
    assert_eq!(waiting(&mut engines, ALICE).len(), 1);

    engines
        .wait(ALICE, CONN, "contact.request", json!({"email": "carol@home.test", "text": "hello"}))
        .unwrap();
    assert!(waiting(&mut engines, ALICE).is_empty());
}

#[test]
fn no_agent_asks_for_a_contact_or_answers_one() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let conn = ConnId(77);
    let lineage = crate::ClientProcessAncestry::default();
    engines.input(ALICE, DaemonInput::IpcOpened { conn, tier: SocketTier::Agent, lineage });
    for method in ["contact.request", "contact.request.preview", "request.list", "request.answer"] {
        let asked = engines.call(ALICE, conn.0, method, json!({"email": "carol@home.test"}));
        assert_eq!(asked.unwrap_err(), "forbidden");
    }
}

#[test]
fn a_credential_in_a_request_is_refused_before_anybody_is_looked_for() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    let text = "use AKIAIOSFODNN7EXAMPLQ";
    let heard = engines.directory.as_ref().unwrap().heard.len();
    assert_eq!(ask(&mut engines, ALICE, "carol@home.test", text).unwrap_err(), "secret_refused");
    let heard = &engines.directory.as_ref().unwrap().heard[heard..];
    assert!(heard.iter().all(|(_, frame)| frame.t() != "dir.resolve"));
}

#[test]
fn accepting_an_erased_persons_request_sends_nothing() {
    let mut engines = DaemonEngineFixture::of_directory(&THREE);
    ask(&mut engines, ALICE, "carol@home.test", "hello").unwrap();
    let token = engines.directory.as_ref().unwrap().token(
        "alice@example.org",
        &engines.machine(ALICE),
        engines.now.wall,
    );
    engines.wait(ALICE, CONN, "directory.erase", json!({"token": token})).unwrap();
    engines.advance(20_000);
    let alice = engines.person(ALICE);
    let before = sent(&engines, CAROL).len();
    answer(&mut engines, CAROL, "accept").unwrap();
    assert!(waiting(&mut engines, CAROL).is_empty());
    assert_eq!(sent(&engines, CAROL).len(), before, "there is nobody to tell");
    assert_eq!(get(&mut engines, CAROL, &alice).unwrap_err(), "not_found");
}
