//! What a program without evidence of the person may do.
//! Spec: §8.2 "Two sockets"

use messaging_ipc::methods::Method;

use super::*;

const SCRIPT: u64 = 950;

impl ConsentFixture {
    fn open_process(&mut self, conn: u64, pid: u32) {
        let lineage = ClientProcessAncestry {
            process: Some(ProcessId { pid, start: 1 }),
            host: Some(ProcessId { pid: 30, start: 3 }),
            has_terminal: true,
            ..Default::default()
        };
        self.engines.open_client(1, conn, SocketTier::Admin, lineage);
    }

    fn is_forbidden(&mut self, conn: u64, method: &str, params: Value) -> bool {
        match self.engines.call(1, conn, method, params) {
            Ok(_) => false,
            Err(code) if code == "forbidden" => true,
            Err(code) => panic!("{method}: {code}"),
        }
    }
}

#[test]
fn script_can_call_no_method_that_needs_the_person() {
    let mut fixture = ConsentFixture::holding();
    fixture.open_process(SCRIPT, 500);
    for method in Method::ALL {
        let result = fixture.engines.call(1, SCRIPT, method.name(), json!({"unknown": 1}));
        assert_eq!(result == Err("forbidden".to_owned()), method.needs_person(), "{method}");
    }
}

#[test]
fn script_can_say_no_but_not_yes() {
    let mut fixture = ConsentFixture::holding();
    fixture.open_process(SCRIPT, 500);
    let held = fixture.agent_sends(json!({}))["envelopeId"].take();
    let asked = fixture.alice_asks(json!({}));
    let grant = |levels| merged(json!({"subject": {"person": "carol"}}), &levels);
    let blocked = json!({"chat": "blocked", "ask": "no"});

    for (method, params, is_forbidden) in [
        ("request.answer", json!({"id": held, "answer": "once"}), true),
        ("request.answer", json!({"id": asked, "answer": "once"}), true),
        ("request.answer", json!({"id": asked, "answer": "always"}), true),
        ("request.answer", json!({"id": held, "answer": "decline"}), false),
        ("request.answer", json!({"id": asked, "answer": "decline"}), false),
        ("grant.send.set", grant(json!({"open": true})), true),
        ("grant.send.set", grant(json!({"open": false})), false),
        ("grant.set", grant(json!({"trust": true, "ask": "open"})), true),
        ("grant.set", grant(json!({"ask": "open"})), true),
        ("grant.set", grant(blocked), false),
        ("grant.set", grant(json!({"chat": "muted", "ask": "no"})), true),
        ("grant.set", grant(json!({"chat": "blocked", "ask": "request"})), true),
        ("grant.set", grant(json!({})), true),
    ] {
        let case = format!("{method} {params}");
        assert_eq!(fixture.is_forbidden(SCRIPT, method, params), is_forbidden, "{case}");
    }
    assert!(!fixture.alice_has_secret());
}

#[test]
fn script_chats_only_with_its_person_and_with_trusted_people() {
    let mut fixture = ConsentFixture::holding();
    fixture.open_process(SCRIPT, 500);
    let chat = |person| json!({"conversation": format!("dm:{person}"), "text": "Built."});
    assert!(fixture.is_forbidden(SCRIPT, "person.send", chat("alice")));
    assert!(!fixture.is_forbidden(SCRIPT, "person.send", chat("bob")));

    fixture.trust_alice(HOUR_MS);
    assert!(!fixture.is_forbidden(SCRIPT, "person.send", chat("alice")));
    assert!(fixture.is_forbidden(SCRIPT, "person.send", chat("carol")));
}

#[test]
fn confirmation_counts_only_for_its_own_process() {
    let mut fixture = ConsentFixture::holding();
    fixture.open_process(SCRIPT, 500);
    assert!(!fixture.is_forbidden(SCRIPT, "caller.confirm", json!({"answered": true})));
    fixture.open_process(SCRIPT + 1, 500);
    fixture.open_process(SCRIPT + 2, 501);

    let chat = json!({"conversation": "dm:alice", "text": "Built."});
    let forbidden =
        [0, 1, 2].map(|n| fixture.is_forbidden(SCRIPT + n, "person.send", chat.clone()));
    assert_eq!(forbidden, [false, false, true]);
    assert!(fixture.is_forbidden(COMMAND, "caller.confirm", json!({"answered": true})));
}
