//! Tests this device's output: the sender, recipient, class, anchor and lifetime of its envelopes,
//! and what it never reveals.
//! Spec: §5 "Ends", "Class", "Sealing", §12

use std::collections::BTreeSet;

use messaging_core::ids::Ulid;
use messaging_core::keys::Identity;
use messaging_core::limits::TTL_MS;
use messaging_core::roster::Op;
use messaging_core::testing::SeededRandom;
use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TWO, team};
use super::forge::{ForgedEnvelope, mail};
use crate::config::DaemonConfig;
use crate::engine::{DaemonEngine, EngineStartParams};
use crate::turn::input::{ConnId, DaemonEffect, DaemonInput, SocketTier};
use messaging_ipc::request::{Request, RequestId};

#[test]
fn every_envelope_has_sender_recipient_class_expiry_and_anchor() {
    let mut engines =
        DaemonEngineFixture::connected(&[("alice", "laptop"), ("bob", "desk"), ("bob", "pc")]);
    let [alice, desk, pc] = engines.sessions([(0, "api"), (1, "web"), (2, "own")]);
    engines.advance(3_000);

    let id = engines.send(&alice, "bob/web", "one");
    engines.send(&alice, "bob/web", "two");
    engines.send(&pc, "bob/web", "from my other machine");
    engines.ask(&desk, "item.read", json!({"id": id})).unwrap();

    let head = engines.relay.roster.head().unwrap();
    let mut once = BTreeSet::new();
    for at in 0..3 {
        for env in engines.relay.sent_by(at).into_iter().chain(engines.relay.presence_by(at)) {
            let ts = env["ts"].as_u64().unwrap();
            let exp = env["exp"].as_u64().unwrap();
            assert_eq!(exp - ts, TTL_MS);
            assert_eq!(
                env["anchor"],
                json!({"kind": "roster", "seq": head.seq, "hash": head.hash})
            );
            assert_eq!(env["from"]["device"], json!(engines.machine(at)));
            assert_eq!(env["from"]["person"], json!(engines.person(at)));
            assert!(once.insert(env["id"].to_string()), "an id is used once");
            if env["type"] == "presence" {
                assert_eq!(env["to"], json!({"team": true}));
                assert!(env["from"].get("agent").is_none());
                continue;
            }
            assert!(once.insert(env["epk"].to_string()), "a key is made for one seal");
            assert!(once.insert(env["nonce"].to_string()), "and a nonce too");
            let own = env["from"]["person"] == env["to"]["person"];
            assert_eq!(env["class"], if own { "self" } else { "contact" });
            let agents = [env["from"].get("agent"), env["to"].get("agent")];
            match env["type"].as_str().unwrap() {
                "message" => {
                    assert!(agents.iter().all(Option::is_some), "{env}");
                    assert_eq!(engines.open(&env)["message"]["role"], "ROLE_USER");
                }
                "receipt" => assert_eq!(agents, [None, None], "a device signs receipts"),
                other => panic!("{other}"),
            }
        }
    }

    assert!(
        engines.relay.sent_by(1).len() >= 4,
        "two messages stored, one read, one of its own person"
    );
}

#[test]
fn mail_is_sealed_to_a_new_key_as_soon_as_its_entry_is_known() {
    let (mut engines, alice, bob) = DaemonEngineFixture::alice_and_bob();
    // Bob rotates and throws the old key away at once: whatever was sealed to it would be lost.
    let new = Identity::generate(&mut SeededRandom::new(5)).enc;
    let op = Op::MemberRekey { machine: engines.machine(1), enc: *new.public() };
    let signing = engines.daemons[1].keys.identity.signing.clone();
    let entry = engines.relay.roster.sign_next(&op, engines.now.wall, &signing).unwrap();
    engines.daemons[1].keys.identity.enc = new;
    engines.configure(1, |_| {});
    engines.append_and_settle(&entry);
    let bob = engines.resume(&bob);
    engines.send(&alice, "bob/web@desk", "to the new key");
    assert_eq!(engines.texts(&bob), ["to the new key"]);
}

#[test]
fn reply_to_an_unknown_message_is_ordinary_mail() {
    let mut engines = DaemonEngineFixture::connected(&TWO);
    let bob = engines.announced_session(1, "web");
    let nothing = Ulid::from_parts(engines.now.wall, [4; 10]);
    let env =
        engines.forge(0, 1, ForgedEnvelope { reply_to: Some(nothing), ..mail("web", "re: what?") });
    engines.deliver(1, &env);
    assert_eq!(engines.answer_to(1, 0, &env).as_deref(), Some("delivered"));
    assert_eq!(engines.texts(&bob), ["re: what?"]);
}

#[test]
fn home_without_keys_cannot_create_join_send_or_decrypt() {
    let (roster, keys) = team(&TWO);
    let boot = EngineStartParams {
        config: DaemonConfig::default(),
        unknown_keys: Vec::new(),
        identity: None,
        pairing: None,
        host: None,
        offers: None,
        feature_files: Vec::new(),
        is_running: |_| false,
        teams: Default::default(),
        pid: 7,
        version: "0.0.0",
    };
    let store = super::fixture::home(&roster, &keys[0]);
    let now = super::fixture::START;

    let (mut running, _) = DaemonEngine::start(store, boot, now, SeededRandom::new(1)).unwrap();
    let conn = ConnId(1);
    drop(running.run_turn(
        now,
        [DaemonInput::IpcOpened {
            conn,
            tier: SocketTier::Admin,
            lineage: crate::ClientProcessAncestry { shows_person: true, ..Default::default() },
        }],
    ));

    let ticket = messaging_core::ticket::TextForm::encode(&messaging_core::ticket::InviteTicket {
        v: messaging_core::version::Version,
        relay: super::fixture::URL.parse().unwrap(),
        team: *roster.team_id().unwrap(),
        invite_id: Ulid::from_parts(now.wall, [1; 10]),
        secret: messaging_core::ids::Secret32Text::from_bytes(&[1; 32]),
        person: "dave".parse().unwrap(),
        expires: now.wall.plus(60_000),
        name: None,
    });
    let key = "k".repeat(22);

    for (method, params, code) in [
        (
            "team.create",
            json!({"relay": super::fixture::URL, "team": "t", "person": "p", "label": "l"}),
            "invalid_state",
        ),
        ("team.join", json!({"ticket": ticket.unwrap(), "label": "l"}), "invalid_state"),
        ("team.createPersonal", json!({"team": "t", "person": "p", "label": "l"}), "invalid_state"),
        ("team.setRelay", json!({"relay": super::fixture::URL}), "no_identity"),
        ("team.prepare", json!({}), "invalid_state"),
        ("team.claim", json!({}), "invalid_state"),
        ("team.pairCancel", json!({}), "invalid_state"),
        (
            "team.pair",
            json!({"relay": super::fixture::URL, "team": roster.team_id(), "person": "p", "label": "l"}),
            "invalid_state",
        ),
        ("identity.rotateEnc", json!({}), "invalid_state"),
        ("session.register", json!({"key": key, "agent": "codex"}), ""),
        ("msg.send", json!({"key": key, "to": "bob/web", "parts": [{"text": "x"}]}), "no_identity"),
        ("contacts.list", json!({}), "no_identity"),
        // Stored data can still be read.
        ("conv.list", json!({}), ""),
        ("search", json!({"query": "x"}), ""),
        ("mail.search", json!({"query": "x"}), ""),
        ("mail.export", json!({}), ""),
    ] {
        let id = RequestId::Text(method.to_owned());
        let request = Request { id, method: method.to_owned(), params: Some(params), grant: None };
        let mut answer = Value::Null;
        for out in running.run_turn(now, [DaemonInput::IpcRequest { conn, request }]) {
            match out {
                DaemonEffect::IpcSend { line, .. } => {
                    answer = serde_json::from_slice(&line).unwrap()
                }
                DaemonEffect::SaveIdentity { .. } | DaemonEffect::Dial { .. } => panic!("{method}"),
                _ => {}
            }
        }
        assert_eq!(answer["error"]["data"]["code"].as_str().unwrap_or(""), code, "{method}");
    }
}

#[test]
fn no_secret_is_sent_or_logged() {
    let mut engines = DaemonEngineFixture::homeless();
    engines.newcomer();
    engines.admin(0);
    engines.admin(1);
    let found =
        json!({"relay": super::fixture::URL, "team": "demo", "person": "alice", "label": "laptop"});
    engines.call(0, CONN, "team.create", found).unwrap();
    engines.advance(1_000);
    let ticket =
        engines.call(0, CONN, "team.invite", json!({"person": "bob"})).unwrap()["ticket"].clone();
    let decoded: messaging_core::ticket::InviteTicket =
        messaging_core::ticket::TextForm::decode(ticket.as_str().unwrap()).unwrap();
    engines.call(1, CONN, "team.join", json!({"ticket": ticket, "label": "desk"})).unwrap();
    engines.advance(1_000);
    let alice = engines.session(0, "api", json!({"repo": "REPO-WORDS", "doing": "DOING-WORDS"}));
    let bob = engines.announced_session(1, "web");
    let open = json!({"subject": {"person": "alice"}, "ask": "open"});
    engines.call(1, CONN, "grant.set", open).unwrap();
    let id = engines.send(&alice, "bob/web", "BODY-WORDS");
    engines.ask(&bob, "item.read", json!({"id": id})).unwrap();
    let wrong =
        json!({"to": "bob/nobody", "parts": [{"text": "BODY-WORDS"}], "nonsense": "VALUE-WORDS"});
    engines.ask(&alice, "msg.send", wrong).unwrap_err();
    engines.frame(1, r#"{"t":"error","code":"internal","message":"RELAY-WORDS"}"#);
    engines.advance(3_000);

    let mut secrets: Vec<String> =
        ["BODY-WORDS", "REPO-WORDS", "DOING-WORDS", "VALUE-WORDS", "RELAY-WORDS"]
            .map(str::to_owned)
            .to_vec();
    secrets.push(serde_json::to_value(decoded.secret).unwrap().as_str().unwrap().to_owned());
    secrets.push(ticket.as_str().unwrap().to_owned());
    secrets.extend([alice.key.clone(), bob.key.clone()]);
    for daemon in &engines.daemons {
        let file = daemon.keys.to_value();
        secrets
            .extend(["signingKey", "encKey"].map(|name| file[name].as_str().unwrap().to_owned()));
    }
    let said: String = engines.relay.heard.iter().map(|(_, frame)| frame.print()).collect();
    let logged: String = engines
        .daemons
        .iter()
        .flat_map(|daemon| &daemon.log)
        .map(|event| format!("{:?}", event.fields()))
        .collect();
    assert!(said.contains("\"send\"") && logged.contains("api"));
    for secret in &secrets {
        assert!(!said.contains(secret.as_str()), "{secret} was said");
        assert!(!logged.contains(secret.as_str()), "{secret} was logged");
    }
    // The database must not contain private keys, session keys or ticket secrets either.
    for at in 0..2 {
        assert!(!engines.tables_with(at, "BODY-WORDS").is_empty());
        for secret in secrets.iter().filter(|secret| !secret.contains("-WORDS")) {
            assert!(engines.tables_with(at, secret).is_empty(), "{secret} is stored");
        }
    }
}
