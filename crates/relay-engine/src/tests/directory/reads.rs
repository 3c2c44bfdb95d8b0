//! Reads, before `hello` and after it.
//! Spec: §15.10

use super::*;
use messaging_core::directory::CommittedPerson;

fn proof(rig: &RelayEngineFixture, conn: ConnId, number: u8) -> Value {
    let (_, nonce) = rig.preparers[&conn];
    let challenge = Challenge { relay: RELAY.to_owned(), nonce };
    json!(DirReadProof::sign(&challenge, &rig.realm(), &key(number)).unwrap())
}

#[test]
fn a_stranger_reads_heads_and_a_device_its_own_persons_log() {
    let mut rig = RelayEngineFixture::directory();
    rig.join("alice", 1);
    rig.join("bob", 2);
    rig.epoch();
    let conn = rig.open_and_skip_challenge();
    let reader = VerifyingTestReader::at_head(&mut rig, conn);
    let CommittedPerson::Live { value } = reader.head_of(&mut rig, "alice").committed else {
        panic!("live")
    };
    assert_eq!(Some(value.log), rig.log_head("alice"));
    assert_eq!(reader.head_of(&mut rig, "carol").committed, CommittedPerson::Absent {});

    let lookup = |account: &str, proof: Option<Value>| {
        let mut ask =
            json!({"t": "dir.lookup", "req": "l", "persons": [{"person": person(account)}]});
        if let Some(proof) = proof {
            ask["proof"] = proof;
        }
        ask
    };
    nacked(&rig.ask(conn, &lookup("alice", None)), &json!("l"), "forbidden");
    let own = proof(&rig, conn, 1);
    assert_eq!(rig.ask(conn, &lookup("alice", Some(own.clone())))[0]["t"], "dir.persons");
    nacked(&rig.ask(conn, &lookup("bob", Some(own.clone()))), &json!("l"), "forbidden");
    let other = rig.open_and_skip_challenge();
    nacked(&rig.ask(other, &lookup("alice", Some(own))), &json!("l"), "bad_signature");
    for frame in [
        json!({"t": "dir.resolve", "req": "x", "handle": "joe"}),
        json!({"t": "dir.watch", "req": "x", "persons": []}),
        json!({"t": "dir.keys", "req": "x", "stmt": {}}),
    ] {
        nacked(&rig.ask(other, &frame), &json!("x"), "forbidden");
    }
}

#[test]
fn a_device_learns_whose_it_is_when_an_epoch_says_so() {
    let mut rig = RelayEngineFixture::directory();
    let ask = |number| json!({"t": "dir.device", "req": "d", "device": device(number)});
    let conn = rig.open_and_skip_challenge();
    rig.bind("alice", 1);
    assert_eq!(rig.ask(conn, &ask(1))[0]["persons"], json!([]), "not committed");
    rig.epoch();
    let reply = rig.ask(conn, &ask(1)).remove(0);
    assert_eq!(reply["persons"][0]["person"], json!(person("alice")));
    assert_eq!(rig.ask(conn, &ask(2))[0]["persons"], json!([]));
    let alice = rig.enter("alice", 1);
    nacked(&rig.ask(alice, &ask(1)), &json!("d"), "forbidden");
}

#[test]
fn tree_heads_are_proven_at_every_size() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    for _ in 0..6 {
        rig.pass(600_000);
    }

    let size = rig.size();
    for at in 1..=size {
        for (from, epoch) in (1..=at).zip(0..) {
            let ask = json!({"t": "dir.sth", "req": "s", "size": at, "from": from, "epoch": epoch});
            let reply = rig.ask(alice, &ask).remove(0);
            let sth = TreeHead::read(&reply["sth"]).unwrap();
            assert_eq!(sth.size.get(), at);
            sth.verify_last(&EpochProof::read(&reply["head"]).unwrap()).unwrap();
            let leaf = EpochProof::read(&reply["epoch"]).unwrap();
            assert_eq!(leaf.index, epoch);
            leaf.verify(&sth).unwrap();
            let ask = json!({"t": "dir.sth", "req": "s", "size": from});
            let held = TreeHead::read(&rig.ask(alice, &ask)[0]["sth"]).unwrap();
            let path =
                messaging_core::json::decode::<List<Hash, 0, 64>>(&reply["consistency"]).unwrap();
            let realm = rig.realm();
            let first = device(EPOCH_KEY);
            adopt_tree_head(&realm, &first, Some(&held), &sth, Some(&path), &[]).unwrap();
        }
    }

    for (name, value) in
        [("size", 0), ("size", size + 1), ("from", 0), ("from", size + 1), ("epoch", size)]
    {
        let mut ask = json!({"t": "dir.sth", "req": "s"});
        ask[name] = json!(value);
        nacked(&rig.ask(alice, &ask), &json!("s"), "invalid_request");
    }

    let reply = rig.ask(alice, &json!({"t": "dir.sth", "req": "s"})).remove(0);
    for absent in ["consistency", "epoch", "rotation", "rotations"] {
        assert!(reply.get(absent).is_none(), "{absent}");
    }
}

#[test]
fn persons_are_served_at_the_last_32_epochs_as_each_committed_them() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    let name = |number: u8| format!("p{number}");
    let mut readers = Vec::new();
    for number in 10..50 {
        rig.bind_and_publish(&name(number), number);
        let reader = VerifyingTestReader::at_head(&mut rig, alice);
        readers.push((number, reader));
    }
    let size = rig.size();
    for (number, reader) in &mut readers {
        let at = reader.at().sth.size.get();
        if at + 32 > size {
            let known = reader.look_up(&mut rig, &name(*number));
            assert_eq!(devices_of(&known), [device(*number)], "at {at}");
            assert_eq!(devices_of(&reader.look_up(&mut rig, &name(*number + 1))), [], "at {at}");
        } else {
            let persons = json!([{"person": person("alice")}]);
            let ask = json!({"t": "dir.lookup", "req": "l", "persons": persons, "size": at});
            nacked(&rig.ask(alice, &ask), &json!("l"), "invalid_request");
        }
    }
    let mut rig = rig.again();
    let alice = rig.enter("alice", 1);
    let ask = json!({"t": "dir.heads", "req": "h", "persons": [person("alice")], "size": size - 1});
    nacked(&rig.ask(alice, &ask), &json!("h"), "invalid_request");
}

#[test]
fn a_replaced_statement_goes_when_no_epoch_shows_it() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    let stored = |rig: &RelayEngineFixture| {
        let rows = rig
            .relay
            .view()
            .rows("SELECT seq FROM dir_keys ORDER BY seq", (), |row| row.get::<_, i64>(0));
        rows.unwrap()
    };
    for seq in 1..=2 {
        rig.publish(alice, "alice", 1, seq);
        rig.epoch();
    }
    assert_eq!(stored(&rig), [1, 2]);
    for _ in 0..32 {
        rig.pass(600_000);
    }
    rig.publish(alice, "alice", 1, 3);
    rig.epoch();
    assert_eq!(stored(&rig), [2, 3]);
    let mut reader = VerifyingTestReader::at_head(&mut rig, alice);
    let PersonState::Live(held) = reader.look_up(&mut rig, "alice") else { panic!("live") };
    assert_eq!(held.keys[&device(1)].seq, KeysSeq(3));
}

#[test]
fn a_full_frame_holds_fewer_views_and_the_rest_is_asked_again() {
    let (mut rig, alice) = RelayEngineFixture::directory_with_alice();
    let names: Vec<String> = (0..40).map(|n| format!("p{n}")).collect();

    for (name, number) in names.iter().zip(10..) {
        rig.bind(name, number);
        let conn = rig.enter(name, number);
        let padding = "x".repeat(10_000);
        for _ in 0..2 {
            let mut claims = messaging_core::directory::testing::host_claims(
                name,
                &device(number),
                rig.now.wall,
            );
            claims["later"] = json!(padding);
            let token = rig.outside().issuer.sign(&claims);
            let op = LogOp::Attest { label: None, kind: None };
            let entry = rig.entry(name, &op, number, Authority::Jelly { token }, number);
            let reply = rig.ask(conn, &json!({"t": "dir.append", "req": "a", "entry": entry}));
            assert_eq!(reply[0]["t"], "dir.ok", "{reply:?}");
        }
    }
    rig.epoch();

    let mut left: Vec<Value> = names.iter().map(|name| json!({"person": person(name)})).collect();
    let mut frames = 0;
    while !left.is_empty() {
        let reply =
            rig.ask(alice, &json!({"t": "dir.lookup", "req": "l", "persons": left})).remove(0);
        let got = reply["persons"].as_array().unwrap();
        assert!(!got.is_empty());
        for (view, asked) in got.iter().zip(&left) {
            assert_eq!(view["person"], asked["person"], "in the order of the request");
        }
        left.drain(..got.len());
        frames += 1;
    }

    assert_eq!(frames, 2);
}
