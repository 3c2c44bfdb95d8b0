//! Tests of admission: which requests are accepted, the error codes, and the order of checks.
//! Spec: §15.10

use super::*;
use messaging_core::directory::XWingCompanion;
use messaging_core::directory::testing::host_claims;
use messaging_core::limits::ROSTER_FRAME_BYTES;
use messaging_core::xwing::XWingSecret;

#[test]
fn a_directory_serves_its_own_frames_and_a_team_relay_ignores_them() {
    let mut rig = RelayEngineFixture::directory();
    let conn = rig.open_and_skip_challenge();
    let team = json!({"t": "join", "req": "j", "team": rig.realm(), "inviteId": "01ARZ3NDEKTSV4RRFFQ69G5FAV",
        "proof": "A".repeat(86)});
    nacked(&rig.ask(conn, &team), &json!("j"), "forbidden");
    let genesis = json!({"t": "roster.append", "req": "g", "entry": {"op": "genesis"}});
    nacked(&rig.ask(conn, &genesis), &json!("g"), "forbidden");
    let (_, nonce) = rig.preparers[&conn];
    let challenge = Challenge { relay: RELAY.to_owned(), nonce };
    let hello = RosterHello::sign(&challenge, &rig.realm(), rig.now.wall, &key(1)).unwrap();
    rig.say(conn, &named("hello", json!(hello)));
    closed(&rig.look(conn), "invalid_request", 4001);
    let alice = rig.join("alice", 1);
    for mut frame in [
        json!({"t": "roster.sync"}),
        json!({"t": "roster.sync", "after": "x"}),
        json!({"t": "roster.append"}),
        json!({"t": "join", "team": 1}),
    ] {
        frame["req"] = json!("s");
        nacked(&rig.ask(alice, &frame), &json!("s"), "forbidden");
    }

    let mut team = RelayEngineFixture::new();
    let conn = team.open();
    team.look(conn);
    assert!(team.ask(conn, &json!({"t": "dir.sth", "req": "s"})).is_empty());
    assert!(team.ask(conn, &json!({"t": "dir.sth", "req": "s", "size": "x"})).is_empty());
    let hello = team.hosted(conn, "alice", 1);
    team.say(conn, &hello);
    closed(&team.look(conn), "invalid_request", 4001);
}

#[test]
fn a_device_binds_and_then_says_hello() {
    let mut rig = RelayEngineFixture::directory();
    let conn = rig.open_and_skip_challenge();
    let entry = rig.bind_entry("alice", 1);
    let ok = rig.ask(conn, &json!({"t": "dir.bind", "req": "b", "entry": entry})).remove(0);
    assert_eq!((&ok["t"], &ok["req"], &ok["seq"]), (&json!("dir.ok"), &json!("b"), &json!(0)));
    assert_eq!(ok["person"], json!(person("alice")));
    assert_eq!(ok["sth"]["size"], 1, "the head of now, which does not hold it");
    let hello = rig.hosted(conn, "alice", 1);
    let replies = rig.ask(conn, &hello);
    assert_eq!(replies.len(), 1, "no list, no presence");
    assert_eq!((&replies[0]["t"], &replies[0]["sth"]["size"]), (&json!("welcome"), &json!(1)));
    assert!(replies[0].get("online").is_none());
    nacked(
        &rig.ask(conn, &json!({"t": "dir.bind", "req": "b", "entry": entry})),
        &json!("b"),
        "forbidden",
    );
}

#[test]
fn a_hello_is_judged_in_order() {
    let mut rig = RelayEngineFixture::directory();
    rig.bind("alice", 1);
    let mut refused = |change: &dyn Fn(&mut Value), code: &str| {
        let conn = rig.open_and_skip_challenge();
        let mut hello = rig.hosted(conn, "alice", 1);
        change(&mut hello);
        rig.say(conn, &hello);
        closed(&rig.look(conn), code, 4001);
    };
    refused(&|hello| hello["realm"] = json!(Hash::from_bytes(&[1; 32])), "invalid_request");
    refused(&|hello| hello["ts"] = json!(1), "expired");
    refused(&|hello| hello["person"] = json!(person("bob")), "bad_signature");
    rig.open_and_skip_challenge();
    for (account, number) in [("alice", 2), ("bob", 1)] {
        let conn = rig.open_and_skip_challenge();
        let hello = rig.hosted(conn, account, number);
        rig.say(conn, &hello);
        closed(&rig.look(conn), "unknown_device", 4001);
    }
}

#[test]
fn a_first_binding_is_judged_in_order() {
    let mut rig = RelayEngineFixture::directory();
    rig.bind("alice", 1);
    let conn = rig.open();

    let refused = |rig: &mut RelayEngineFixture, entry: Value, code: &str| {
        let conn = rig.open_and_skip_challenge();
        let frame = json!({"t": "dir.bind", "req": "b", "entry": entry});
        nacked(&rig.ask(conn, &frame), &json!("b"), code);
        rig.turn(vec![RelayInput::Closed { conn }]);
    };

    rig.look(conn);
    refused(&mut rig, json!({"op": "bind"}), "invalid_request");
    let itself =
        rig.entry("bob", &LogOp::Unbind { reason: UnbindReason::Itself }, 2, Authority::Itself, 2);
    refused(&mut rig, itself, "admission_required");

    let token = rig.token("bob", 2);
    let by_another = rig.entry("bob", &bind_op(), 3, token.clone(), 2);
    refused(&mut rig, by_another, "admission_required");
    let bound_to_another = rig.entry("bob", &bind_op(), 3, token.clone(), 3);
    refused(&mut rig, bound_to_another, "admission_invalid");
    let of_another = rig.entry("carol", &bind_op(), 2, token.clone(), 2);
    refused(&mut rig, of_another, "admission_invalid");

    let again = rig.bind_entry("bob", 1);
    refused(&mut rig, again, "binding_invalid");
    let mut broken = rig.bind_entry("bob", 2);
    broken["label"] = json!("other");
    refused(&mut rig, broken, "binding_invalid");

    let stale = rig.bind_entry("bob", 2);
    rig.now.wall = rig.now.wall.plus(900_000);
    refused(&mut rig, stale, "admission_invalid");
    assert_eq!(rig.log_head("bob"), None, "nothing was kept");

    let first = rig.bind_entry("bob", 2);
    rig.bind("bob", 3);
    refused(&mut rig, first, "log_conflict");
}

#[test]
fn a_key_that_nobody_knows_is_fetched_and_frames_keep_their_order() {
    let mut rig = RelayEngineFixture::directory();
    assert_eq!(rig.outside().fetched, [KeyDocument::KeySet], "a new directory asks by itself");
    rig.outside().issuer = Issuer::new([71; 32], "k2");
    rig.outside().held = Some(vec![]);
    rig.now.mono = rig.now.mono.plus(60_000);
    let conn = rig.open_and_skip_challenge();
    let entry = rig.bind_entry("alice", 1);
    let hello = rig.hosted(conn, "alice", 1);
    rig.say_all(&[
        (conn, json!({"t": "dir.bind", "req": "b", "entry": entry})),
        (conn, json!({"t": "ping"})),
        (conn, hello),
    ]);
    assert!(rig.frames(conn).is_empty(), "everything waits for the key");
    rig.release();
    let kinds: Vec<Value> = rig.frames(conn).iter().map(|frame| frame["t"].clone()).collect();
    assert_eq!(kinds, [json!("dir.ok"), json!("pong"), json!("welcome")]);

    rig.outside().issuer = Issuer::new([72; 32], "k3");
    rig.outside().down = true;
    rig.now.mono = rig.now.mono.plus(60_000);
    let conn = rig.open_and_skip_challenge();
    let entry = rig.bind_entry("bob", 2);
    let frame = json!({"t": "dir.bind", "req": "b", "entry": entry});
    nacked(&rig.ask(conn, &frame), &json!("b"), "jelly_unavailable");
    rig.outside().down = false;
    rig.now.mono = rig.now.mono.plus(60_000);
    let conn = rig.open_and_skip_challenge();
    assert_eq!(rig.ask(conn, &frame)[0]["t"], "dir.ok");

    rig.outside().down = true;
    let mut rig = rig.again();
    rig.enter("alice", 1);
    rig.enter("bob", 2);
    assert_eq!(rig.relay.machine().gauges().directory.unwrap().refused, 0);
}

#[test]
fn frames_waiting_for_a_key_fetch_count_toward_the_pre_hello_limit() {
    let mut rig = RelayEngineFixture::directory();
    rig.outside().issuer = Issuer::new([71; 32], "k2");
    rig.outside().held = Some(vec![]);
    rig.now.mono = rig.now.mono.plus(60_000);
    let conn = rig.open_and_skip_challenge();
    let frame = json!({"t": "dir.bind", "req": "b", "entry": rig.bind_entry("alice", 1)});
    rig.say(conn, &frame);
    for _ in 1..8 {
        rig.say(conn, &json!({"t": "ping"}));
    }
    assert!(rig.look(conn).is_empty(), "eight wait");
    rig.say(conn, &json!({"t": "ping"}));
    closed(&rig.look(conn), "rate_limited", 4002);
    rig.release();
    assert!(rig.look(conn).is_empty());
    assert_eq!(rig.log_head("alice"), None);
}

/// Verifying is expensive: a log may hold hundreds of entries, each with two signatures, and a
/// device may send six hundred requests a minute.
#[test]
fn refused_changes_trigger_no_log_verification() {
    let mut rig = RelayEngineFixture::directory();
    rig.bind("alice", 1);
    rig.bind("alice", 2);
    let mut rig = rig.again();
    let one = rig.enter("alice", 1);
    let two = rig.enter("alice", 2);
    let verified = |rig: &RelayEngineFixture| {
        rig.relay.machine().realms.directory.as_deref().unwrap().verified_entry_count()
    };
    assert_eq!(verified(&rig), 2, "once, with the first hello");
    let append = |entry: &Value| json!({"t": "dir.append", "req": "a", "entry": entry});
    let itself = LogOp::Unbind { reason: UnbindReason::Itself };
    let good = rig.entry("alice", &itself, 1, Authority::Itself, 1);
    let changed = |name: &str, value: Value| {
        let mut entry = good.clone();
        entry[name] = value;
        entry
    };
    let stale = changed("seq", json!(1));
    let elsewhere = changed("prev", json!(Hash::from_bytes(&[1; 32])));
    let forged = changed("ts", json!(rig.now.wall.plus(1)));
    for _ in 0..20 {
        nacked(&rig.ask(one, &append(&stale)), &json!("a"), "log_conflict");
        nacked(&rig.ask(one, &append(&elsewhere)), &json!("a"), "log_conflict");
        nacked(&rig.ask(one, &append(&forged)), &json!("a"), "binding_invalid");
    }
    assert_eq!(rig.publish(one, "alice", 1, 1)[0]["t"], "dir.ok");
    for _ in 0..20 {
        nacked(&rig.publish(one, "alice", 1, 1), &json!("k"), "invalid_request");
    }
    let Authority::Jelly { token } = rig.token("alice", 1) else { unreachable!() };
    let erase = json!({"t": "dir.erase", "req": "e", "entries": [good], "token": token});
    nacked(&rig.ask(one, &erase), &json!("e"), "binding_invalid");
    assert_eq!(verified(&rig), 2, "nothing of that needed the whole log again");

    // If the log is evicted each time, only a few verifications run, and her other device can still
    // act.
    let drive_out = |rig: &mut RelayEngineFixture| {
        let directory = rig.relay.machine_mut().realms.directory.as_deref_mut().unwrap();
        directory.let_go_of(&person("alice"));
    };
    for at in 0..30 {
        drive_out(&mut rig);
        nacked(&rig.ask(one, &append(&stale)), &json!("a"), "log_conflict");
        let code = if at < 10 { "binding_invalid" } else { "rate_limited" };
        nacked(&rig.ask(one, &append(&forged)), &json!("a"), code);
    }
    assert_eq!(verified(&rig), 2 + 10 * 2);
    drive_out(&mut rig);
    assert_eq!(rig.unbind(two, "alice", 1, 2)[0]["t"], "dir.ok");
}

/// Appends renewals of alice's first device with maximum-size tokens, until her served view is
/// `bytes` long.
fn lengthen(rig: &RelayEngineFixture, bytes: usize) {
    let mut claims = host_claims("alice", &device(1), rig.now.wall);
    claims["more"] = json!("x".repeat(10_000));
    let token = rig.outside.as_ref().unwrap().issuer.sign(&claims);
    let attest = LogOp::Attest { label: None, kind: None };
    // Each entry is served with its witness.
    let size = "SELECT SUM(LENGTH(entry) + 4096) FROM dir_log";
    while rig.count(size) < i64::try_from(bytes).unwrap() {
        let head = rig.log_head("alice");
        let alice = person("alice");
        let act = (&attest, &device(1), Authority::Jelly { token: token.clone() });
        let entry = sign_log_entry(&rig.realm(), &alice, head.as_ref(), act, rig.now.wall, &key(1))
            .unwrap();
        let seq = i64::try_from(entry.seq().0).unwrap();
        let ends = rig.now.wall.plus(900_000).as_i64();
        let row = (alice.as_str(), seq, entry.hash().as_str(), entry.canonical().as_str(), ends);
        let add = "INSERT INTO dir_log(person, seq, hash, entry, ends) VALUES (?1, ?2, ?3, ?4, ?5)";
        rig.relay.store().write(|tx| tx.execute(add, row)).unwrap();
    }
}

/// A view must fit in one frame, but a person must always be able to remove a stolen device.
#[test]
fn a_long_log_takes_no_renewals_then_no_devices_and_always_removals() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    rig.bind("alice", 2);
    let renew = |rig: &mut RelayEngineFixture| {
        let attest = LogOp::Attest { label: None, kind: None };
        let entry = rig.entry("alice", &attest, 1, rig.token("alice", 1), 1);
        rig.ask(alice, &json!({"t": "dir.append", "req": "a", "entry": entry}))
    };
    lengthen(&rig, ROSTER_FRAME_BYTES / 2 - 40_000);
    assert_eq!(renew(&mut rig)[0]["t"], "dir.ok");
    lengthen(&rig, ROSTER_FRAME_BYTES / 2);
    nacked(&renew(&mut rig), &json!("a"), "too_large");
    rig.bind("alice", 3);
    lengthen(&rig, ROSTER_FRAME_BYTES / 4 * 3);
    let conn = rig.open_and_skip_challenge();
    let frame = json!({"t": "dir.bind", "req": "b", "entry": rig.bind_entry("alice", 4)});
    nacked(&rig.ask(conn, &frame), &json!("b"), "too_large");
    assert_eq!(rig.unbind(alice, "alice", 2, 1)[0]["t"], "dir.ok");
}

#[test]
fn logs_are_verified_again_when_the_window_of_a_key_has_changed() {
    let mut rig = RelayEngineFixture::directory();
    rig.join("alice", 1);
    let bob = rig.join("bob", 2);
    let carol = rig.join("carol", 3);
    let iat = rig.now.wall.0 / 1_000;
    let told = |rig: &mut RelayEngineFixture, revoked_at: Option<u64>| {
        let key = json!({"kty": "OKP", "crv": "Ed25519", "x": rig.outside().issuer.public(),
            "kid": "k1", "nbf": 0, "retired_at": null, "revoked_at": revoked_at});
        let text = Some(json!({"keys": [key]}).to_string().into_bytes());
        rig.turn(vec![RelayInput::Answer(BackgroundJobResult::Keys {
            document: KeyDocument::History,
            text,
        })]);
    };
    // The key was stolen before it signed alice's token. The revocation is stored with the next
    // entry.
    told(&mut rig, Some(iat));
    assert_eq!(rig.unbind(bob, "bob", 2, 2)[0]["t"], "dir.ok");
    let conn = rig.say_hello("alice", 1);
    closed(&rig.look(conn), "unknown_device", 4001);
    // The revocation is withdrawn.
    told(&mut rig, None);
    assert_eq!(rig.unbind(carol, "carol", 3, 3)[0]["t"], "dir.ok");
    rig.enter("alice", 1);
}

/// Accepting such a token would make the person unreadable: every reader knows of the revocation
/// and would reject the whole log.
#[test]
fn a_token_of_a_key_that_was_revoked_lately_enters_no_log() {
    let mut rig = RelayEngineFixture::directory();
    rig.bind("alice", 1);
    rig.now = Now { wall: rig.now.wall.plus(600_000), mono: rig.now.mono.plus(600_000) };
    rig.outside().revoked_at = Some(rig.now.wall.0 / 1_000);
    let conn = rig.open_and_skip_challenge();
    let frame = json!({"t": "dir.bind", "req": "b", "entry": rig.bind_entry("alice", 2)});
    nacked(&rig.ask(conn, &frame), &json!("b"), "admission_invalid");
    // Tokens that the key signed earlier stay valid.
    rig.enter("alice", 1);
}

#[test]
fn a_device_appends_for_itself_and_approves_others() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    let bob = rig.join("bob", 2);
    let append = |entry: Value| json!({"t": "dir.append", "req": "a", "entry": entry});
    let attest = LogOp::Attest { label: Some("den".parse().unwrap()), kind: None };
    let entry = rig.entry("alice", &attest, 1, rig.token("alice", 1), 1);
    nacked(&rig.ask(bob, &append(entry.clone())), &json!("a"), "forbidden");
    assert_eq!(rig.ask(alice, &append(entry))[0]["seq"], 1);

    let service = LogOp::Unbind { reason: UnbindReason::AccountDeleted };
    let entry = rig.entry("alice", &service, 1, Authority::Service, 1);
    nacked(&rig.ask(alice, &append(entry)), &json!("a"), "forbidden");
    let old = rig.token("alice", 1);
    rig.now.wall = rig.now.wall.plus(900_000);
    let entry = rig.entry("alice", &attest, 1, old, 1);
    nacked(&rig.ask(alice, &append(entry)), &json!("a"), "binding_invalid");

    let link = |rig: &RelayEngineFixture, number: u8| {
        let LogOp::Bind { label, kind } = bind_op() else { unreachable!() };
        let realm = rig.realm();
        let enc = EncKey::from_bytes(&[number; 32]);
        let ts = rig.now.wall;
        let draft = LinkDraft { realm, enc, label: &label, kind, nonce: [number; 16], ts };
        let link = Box::new(draft.sign(&key(number)).unwrap());
        Authority::Device { approver: device(1), link }
    };
    let entry = rig.entry("alice", &bind_op(), 3, link(&rig, 3), 1);
    assert_eq!(rig.ask(alice, &append(entry))[0]["seq"], 2);
    rig.enter("alice", 3);
    let entry = rig.entry("alice", &bind_op(), 2, link(&rig, 2), 1);
    nacked(&rig.ask(alice, &append(entry)), &json!("a"), "binding_invalid");
}

#[test]
fn keys_statements_are_ones_own_and_rise() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    rig.bind("alice", 2);
    assert_eq!(rig.publish(alice, "alice", 1, 3)[0]["sth"]["size"], 1);
    nacked(&rig.publish(alice, "alice", 1, 3), &json!("k"), "invalid_request");
    nacked(&rig.publish(alice, "alice", 2, 1), &json!("k"), "binding_invalid");
    let mut forged = json!(rig.statement("alice", 1, 4));
    forged["enc"] = json!(EncKey::from_bytes(&[9; 32]));
    let frame = json!({"t": "dir.keys", "req": "k", "stmt": forged});
    nacked(&rig.ask(alice, &frame), &json!("k"), "binding_invalid");
    assert_eq!(rig.publish(alice, "alice", 1, 4)[0]["t"], "dir.ok");
}

#[test]
fn a_removed_device_is_refused_at_once_and_told_with_the_epoch() {
    let (mut rig, one, two) = RelayEngineFixture::directory_with_two_devices();
    let bob = rig.join("bob", 3);
    rig.epoch();
    let mail = rig.seal_mail(("bob", 3), ("alice", 2));
    assert_eq!(rig.ask(bob, &send(&mail)), [acked(&mail)]);
    assert_eq!(rig.frames(two), [delivered(&mail)]);
    let out = rig.seal_mail(("alice", 2), ("bob", 3));
    assert_eq!(rig.ask(two, &send(&out)), [acked(&out)]);

    let before = rig.size();
    assert_eq!(rig.unbind(one, "alice", 2, 1)[0]["t"], "dir.ok");
    assert_eq!(rig.queued(), 0, "nothing to or from it waits");
    let more = rig.seal_mail(("alice", 2), ("bob", 3));
    nacked(&rig.ask(two, &send(&more)), &more["id"], "unknown_device");
    nacked(&rig.ask(two, &json!({"t": "dir.sth", "req": "s"})), &json!("s"), "unknown_device");
    let late = rig.seal_mail(("bob", 3), ("alice", 2));
    rig.look(bob);
    nacked(&rig.ask(bob, &send(&late)), &late["id"], "unknown_device");

    rig.epoch();
    let seen = rig.look(two);
    let [ObservedConnEvent::Frame(unbound), ObservedConnEvent::Closed(4003)] = &seen[..] else {
        panic!("{seen:?}")
    };
    assert_eq!(unbound["t"], "dir.unbound");
    assert_eq!(unbound["entry"]["device"], json!(device(2)));
    assert_eq!(unbound["sth"]["size"], before + 1);
    let conn = rig.say_hello("alice", 2);
    closed(&rig.look(conn), "unknown_device", 4001);
    let again = rig.bind_entry("alice", 2);
    let conn = rig.open_and_skip_challenge();
    let frame = json!({"t": "dir.bind", "req": "b", "entry": again});
    nacked(&rig.ask(conn, &frame), &json!("b"), "binding_invalid");
}

#[test]
fn envelopes_name_current_devices_of_their_persons_and_a_tree_head_of_the_log() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    let bob = rig.join("bob", 2);
    let mut refused = |change: &dyn Fn(&mut Value), code: &str| {
        let mut env = rig.seal_mail(("alice", 1), ("bob", 2));
        change(&mut env);
        sign(&mut env, &key(1));
        nacked(&rig.ask(alice, &send(&env)), &env["id"], code);
    };
    refused(&|env| env["to"]["person"] = json!(person("carol")), "unknown_device");
    refused(&|env| env["to"]["device"] = json!(device(9)), "unknown_device");
    refused(&|env| env["from"]["person"] = json!(person("carol")), "unknown_device");
    refused(
        &|env| env["anchor"]["root"] = json!(Hash::from_bytes(&[1; 32])),
        "directory_inconsistent",
    );
    refused(&|env| env["anchor"]["size"] = json!(9), "directory_inconsistent");
    let head = json!({"kind": "roster", "seq": 0, "hash": Hash::from_bytes(&[1; 32])});
    refused(&|env| env["anchor"] = head.clone(), "invalid_request");
    let old = rig.seal_mail(("alice", 1), ("bob", 2));
    rig.epoch();
    assert_eq!(rig.ask(alice, &send(&old)), [acked(&old)], "an older head is a head of the log");
    assert_eq!(rig.frames(bob), [delivered(&old)]);
}

impl RelayEngineFixture {
    /// A sealed envelope between two hosted devices.
    pub(super) fn seal_mail(&mut self, from: (&str, u8), to: (&str, u8)) -> Value {
        let end = |(account, number): (&str, u8)| json!({"person": person(account), "device": device(number), "agent": "api"});
        let sth: Value = {
            let text: String = self
                .relay
                .view()
                .row("SELECT sth FROM dir_epochs ORDER BY epoch DESC LIMIT 1", (), |row| row.get(0))
                .unwrap()
                .unwrap();
            serde_json::from_str(&text).unwrap()
        };
        let class = if from.0 == to.0 { "self" } else { "contact" };
        let mut env = json!({
            "v": "messaging/1", "id": self.ulid(), "type": "message", "realm": self.realm(),
            "from": end(from), "to": end(to), "ts": self.now.wall, "exp": self.now.wall.plus(TTL_MS),
            "class": class, "anchor": {"kind": "epoch", "size": sth["size"], "root": sth["root"]},
            "enc": "x25519-aes256gcm", "epk": EncKey::from_bytes(&[1; 32]), "nonce": "AAAAAAAAAAAAAAAA",
            "body": "AAAA",
        });
        sign(&mut env, &key(from.1));
        env
    }
}

#[test]
fn a_marked_statement_needs_its_own_companion() {
    let mut rig = RelayEngineFixture::directory();
    let alice = rig.join("alice", 1);
    let secret = XWingSecret::from_seed([7; 32]);
    let [statement, later] = [1 << 24, 2 << 24].map(|seq| {
        let draft = StatementDraft {
            realm: rig.realm(),
            person: &person("alice"),
            enc: *secret.x25519_half().public(),
            seq: KeysSeq(seq),
            ts: rig.now.wall,
        };
        draft.sign(&key(1)).unwrap()
    });
    let companion =
        |of, signer| json!(XWingCompanion::sign(of, &secret.public(), &key(signer)).unwrap());
    let mut publish = |xwing: Value| {
        rig.ask(alice, &json!({"t": "dir.keys", "req": "k", "stmt": statement, "xwing": xwing}))
    };

    nacked(&publish(Value::Null), &json!("k"), "invalid_request");
    nacked(&publish(companion(&later, 1)), &json!("k"), "binding_invalid");
    nacked(&publish(companion(&statement, 2)), &json!("k"), "binding_invalid");
    assert_eq!(publish(companion(&statement, 1))[0]["t"], "dir.ok");
}
