//! Tests of team creation, joining, appending, paging and removal.
//! Spec: §7

use super::*;
use messaging_core::ids::Sig;

fn genesis(rig: &RelayEngineFixture, peer: &TestMemberDevice, name: &str) -> Value {
    sign_genesis(&name.parse().unwrap(), &peer.member, rig.now.wall, peer.key()).unwrap()
}

#[test]
fn team_creation_follows_the_operators_policy() {
    let allowed = alice().machine();
    let policies = [
        (GenesisPolicy::Machines([].into()), "forbidden"),
        (GenesisPolicy::Machines([bob().machine()].into()), "forbidden"),
        (GenesisPolicy::Machines([allowed].into()), "roster.ok"),
        (GenesisPolicy::Any, "roster.ok"),
    ];
    for (policy, expected) in policies {
        let mut rig = RelayEngineFixture::with(|config| config.genesis = policy);
        let conn = rig.open();
        let entry = genesis(&rig, &alice(), "demo");
        let replies = rig.append(conn, "g", &entry);
        if expected == "forbidden" {
            nacked(&replies, &json!("g"), expected);
            assert_eq!(rig.count("SELECT COUNT(*) FROM teams"), 0);
        } else {
            let head = Roster::from_entries([&entry]).unwrap().head().unwrap();
            assert_eq!(replies, [json!({"t": "roster.ok", "req": "g", "head": head})]);
        }
    }
}

#[test]
fn team_is_created_only_once() {
    let mut rig = RelayEngineFixture::new();
    let entry = genesis(&rig, &alice(), "demo");
    let conn = rig.open();
    assert_eq!(rig.append(conn, "g", &entry)[0]["t"], "roster.ok");
    nacked(&rig.append(conn, "g2", &entry), &json!("g2"), "roster_conflict");
    let mut rig = rig.restart();
    let conn = rig.open();
    nacked(&rig.append(conn, "g3", &entry), &json!("g3"), "roster_conflict");
}

#[test]
fn a_genesis_must_be_fresh_signed_and_of_its_founder() {
    let mut rig = RelayEngineFixture::new();
    let conn = rig.open();
    let mut entry = genesis(&rig, &alice(), "demo");
    entry["name"] = json!("other");
    nacked(&rig.append(conn, "g", &entry), &json!("g"), "bad_signature");
    rig.now.wall = rig.now.wall.plus(300_001);
    let old =
        sign_genesis(&"demo".parse().unwrap(), &alice().member, START.wall, alice().key()).unwrap();
    nacked(&rig.append(conn, "g", &old), &json!("g"), "expired");
    let entry = genesis(&rig, &bob(), "demo");
    nacked(&rig.append(conn, "g", &entry), &json!("g"), "forbidden");
    nacked(&rig.append(conn, "g", &json!({"op": "genesis"})), &json!("g"), "invalid_request");
}

#[test]
fn old_genesis_is_restored_under_the_rules_for_a_new_team() {
    let mut rig = RelayEngineFixture::with(|config| {
        config.genesis = GenesisPolicy::Machines([alice().machine()].into())
    });
    let old = genesis(&rig, &alice(), "demo");
    let strangers = genesis(&rig, &bob(), "demo");
    let roster = Roster::from_entries([&old]).unwrap();
    let rekey = Op::MemberRekey { machine: alice().machine(), enc: bob().member.enc };
    let second = roster.sign_next(&rekey, rig.now.wall, alice().key()).unwrap();
    let mut forged = old.clone();
    forged["name"] = json!("other");
    rig.now.wall = rig.now.wall.plus(400 * 86_400_000);
    let name = "demo".parse().unwrap();
    let later = rig.now.wall.plus(300_001);
    let future = sign_genesis(&name, &alice().member, later, alice().key()).unwrap();
    let conn = rig.open();
    for (entry, code) in
        [(&strangers, "forbidden"), (&forged, "bad_signature"), (&future, "expired")]
    {
        nacked(&give_back(&mut rig, conn, entry), &json!("b"), code);
    }
    assert_eq!(give_back(&mut rig, conn, &old)[0]["t"], "roster.ok");
    nacked(&give_back(&mut rig, conn, &old), &json!("b"), "roster_conflict");
    // Only a member may submit the remaining entries.
    nacked(&give_back(&mut rig, conn, &second), &json!("b"), "forbidden");
    let member = rig.connect(&alice(), roster.team_id().unwrap());
    assert_eq!(give_back(&mut rig, member, &second)[0]["t"], "roster.ok");
}

#[test]
fn the_number_of_teams_and_the_teams_of_an_address_are_bounded() {
    let mut rig = RelayEngineFixture::with(|config| {
        config.limits.max_teams = 12;
        config.limits.team_creates_per_hour = 10;
    });
    let found = |rig: &mut RelayEngineFixture, n: usize, address: &str| {
        let conn = rig.open_from(address);
        let entry = genesis(rig, &alice(), &format!("team {n}"));
        rig.append(conn, "g", &entry).remove(0)
    };
    for n in 0..10 {
        assert_eq!(found(&mut rig, n, "192.0.2.1")["t"], "roster.ok");
    }
    assert_eq!(found(&mut rig, 10, "192.0.2.1")["code"], "rate_limited");
    assert_eq!(found(&mut rig, 11, "192.0.2.2")["t"], "roster.ok", "another address");
    rig.pass(360_000);
    assert_eq!(found(&mut rig, 12, "192.0.2.1")["t"], "roster.ok", "one more after six minutes");
    assert_eq!(found(&mut rig, 13, "192.0.2.3")["code"], "forbidden", "the relay is full of teams");
}

#[test]
fn an_open_invite_reads_the_chain_and_redeems() {
    let (mut rig, mut team) = RelayEngineFixture::with_team();
    let alice = rig.connect(&team.alice, &team.id);
    let (entry, invite_id, secret) = team.invite(&mut rig, "mallory");
    assert_eq!(rig.append(alice, "i", &entry)[0]["t"], "roster.ok");

    let joiner = stranger();
    let conn = rig.open();
    let (_, nonce) = rig.preparers[&conn];
    let proof = invite::join_proof(&secret, RELAY, &team.id, &invite_id, &nonce).unwrap();
    let join = |req: &str, proof: Sig| json!({"t": "join", "req": req, "team": team.id, "inviteId": invite_id, "proof": proof});
    let replies = rig.ask(conn, &join("j", proof));
    assert_eq!(replies[0]["t"], "roster");
    assert_eq!(replies[0]["req"], "j");
    assert_eq!(replies[0].get("more"), None);
    let entries: Vec<&Value> = replies[0]["entries"].as_array().unwrap().iter().collect();
    assert_eq!(Roster::from_entries(entries).unwrap().head(), team.roster.head());

    // Every failed invite proof gets the same code.
    let other_conn = rig.open();
    nacked(&rig.ask(other_conn, &join("j", proof)), &json!("j"), "invite_invalid");
    let wrong = invite::join_proof(team.bob.key(), RELAY, &team.id, &invite_id, &nonce).unwrap();
    nacked(&rig.ask(conn, &join("j", wrong)), &json!("j"), "invite_invalid");
    let mut nowhere = join("j", proof);
    nowhere["team"] = json!("A".repeat(43));
    nacked(&rig.ask(conn, &nowhere), &json!("j"), "invite_invalid");
    let mut unknown = join("j", proof);
    unknown["inviteId"] = json!("01ARZ3NDEKTSV4RRFFQ69G5FAV");
    nacked(&rig.ask(conn, &unknown), &json!("j"), "invite_invalid");

    let redeem = team.redeem(rig.now, invite_id, &secret, &joiner);
    rig.look(alice);
    let replies = rig.append(conn, "r", &redeem);
    let head = team.roster.head().unwrap();
    assert_eq!(replies, [json!({"t": "roster.ok", "req": "r", "head": head})]);
    assert_eq!(rig.frames(alice), [json!({"t": "roster", "entries": [redeem]})]);

    // A used invite is closed, also for reading.
    let again = rig.open();
    let (_, nonce) = rig.preparers[&again];
    let proof = invite::join_proof(&secret, RELAY, &team.id, &invite_id, &nonce).unwrap();
    let join =
        json!({"t": "join", "req": "j", "team": team.id, "inviteId": invite_id, "proof": proof});
    nacked(&rig.ask(again, &join), &json!("j"), "invite_invalid");
    nacked(&rig.append(again, "r", &redeem), &json!("r"), "roster_conflict");

    let hello = rig.hello(conn, &joiner, &team.id);
    assert_eq!(rig.ask(conn, &hello)[0]["t"], "welcome");
}

#[test]
fn an_expired_or_revoked_invite_reads_nothing_and_a_backdated_redeem_is_refused() {
    let (mut rig, mut team) = RelayEngineFixture::with_team();
    let alice = rig.connect(&team.alice, &team.id);
    let (entry, expiring, secret) = team.invite(&mut rig, "mallory");
    rig.append(alice, "i", &entry);
    let (entry, revoked, other_secret) = team.invite(&mut rig, "mallory");
    rig.append(alice, "i", &entry);
    let op = Op::InviteRevoke { invite_id: revoked };
    let by = team.alice.clone();
    let entry = team.entry(&op, rig.now, &by);
    rig.append(alice, "v", &entry);

    let in_time = rig.now.plus_ms(3_599_000);
    rig.pass(3_600_000);
    for (id, secret) in [(expiring, &secret), (revoked, &other_secret)] {
        let conn = rig.open();
        let (_, nonce) = rig.preparers[&conn];
        let proof = invite::join_proof(secret, RELAY, &team.id, &id, &nonce).unwrap();
        let join =
            json!({"t": "join", "req": "j", "team": team.id, "inviteId": id, "proof": proof});
        nacked(&rig.ask(conn, &join), &json!("j"), "invite_invalid");
    }
    let conn = rig.open();
    let head = team.roster.head();
    let late = team.roster.clone();
    let redeem = {
        let member = json!(stranger().member);
        let proof = invite::redeem_proof(&secret, &team.id, &expiring, &member).unwrap();
        let op = Op::InviteRedeem { invite_id: expiring, proof, member: stranger().member };
        late.sign_next(&op, rig.now.wall, stranger().key()).unwrap()
    };
    nacked(&rig.append(conn, "r", &redeem), &json!("r"), "invite_invalid");
    rig.pass(600_000);
    let conn = rig.open();
    let backdated = team.redeem(in_time, expiring, &secret, &stranger());
    nacked(&rig.append(conn, "r", &backdated), &json!("r"), "expired");
    assert_ne!(team.roster.head(), head, "the chain rule alone would let it in");
}

#[test]
fn before_hello_only_a_genesis_and_a_redeem_are_appended_and_after_it_neither() {
    let (mut rig, mut team) = RelayEngineFixture::with_team();
    let alice = rig.connect(&team.alice, &team.id);
    let by = team.alice.clone();
    let op = Op::MemberAdd { member: stranger().member };
    let add = team.roster.sign_next(&op, rig.now.wall, by.key()).unwrap();
    let conn = rig.open();
    nacked(&rig.append(conn, "a", &add), &json!("a"), "forbidden");

    let (entry, id, secret) = team.invite(&mut rig, "mallory");
    rig.append(alice, "i", &entry);
    let redeem = team.redeem(rig.now, id, &secret, &stranger());
    nacked(&rig.append(alice, "r", &redeem), &json!("r"), "forbidden");
    let genesis = genesis(&rig, &by, "another");
    nacked(&rig.append(alice, "g", &genesis), &json!("g"), "forbidden");
    // Not a member of that team at all.
    let mut foreign = redeem.clone();
    foreign["team"] = json!("A".repeat(43));
    nacked(&rig.append(conn, "r", &foreign), &json!("r"), "invite_invalid");
}

#[test]
fn roster_append_is_validated_broadcast_and_stored() {
    let (mut rig, mut team) = RelayEngineFixture::with_team();
    let a = rig.connect(&team.alice, &team.id);
    let b = rig.connect(&team.bob, &team.id);
    rig.look(a);
    let TestTeamRoster { alice, bob, .. } = team.clone();
    let op = Op::MemberRole { machine: bob.machine(), role: Role::Admin };

    // Refused entries: signed by a device other than this link's, for another team, unauthorized,
    // out of order, or with a bad time.
    let entry = team.roster.sign_next(&op, rig.now.wall, alice.key()).unwrap();
    nacked(&rig.append(b, "1", &entry), &json!("1"), "forbidden");
    let mut foreign = entry.clone();
    foreign["team"] = json!("A".repeat(43));
    nacked(&rig.append(a, "2", &foreign), &json!("2"), "forbidden");
    let by_bob = team.roster.sign_next(&op, rig.now.wall, bob.key()).unwrap();
    nacked(&rig.append(b, "3", &by_bob), &json!("3"), "forbidden");
    let old = team.roster.sign_next(&op, rig.now.wall.plus(300_001), alice.key()).unwrap();
    nacked(&rig.append(a, "4", &old), &json!("4"), "expired");
    let mut huge = entry.clone();
    huge["pad"] = json!("x".repeat(16_384));
    nacked(&rig.append(a, "5", &huge), &json!("5"), "too_large");
    nacked(
        &rig.ask(a, &json!({"t": "roster.append", "req": "6", "entry": 1})),
        &json!("6"),
        "invalid_request",
    );
    assert_eq!(rig.frames(b), Vec::<Value>::new());

    let entry = team.entry(&op, rig.now, &alice);
    let head = team.roster.head().unwrap();
    assert_eq!(rig.append(a, "7", &entry), [json!({"t": "roster.ok", "req": "7", "head": head})]);
    assert_eq!(
        rig.frames(b),
        [json!({"t": "roster", "entries": [entry]})],
        "told to all but the author"
    );
    nacked(&rig.append(a, "8", &entry), &json!("8"), "roster_conflict");

    // The new admin's role takes effect at once, and survives a restart.
    let op = Op::MemberRole { machine: alice.machine(), role: Role::Member };
    let entry = team.entry(&op, rig.now, &bob);
    let mut rig = rig.restart();
    let b = rig.connect(&bob, &team.id);
    assert_eq!(rig.append(b, "9", &entry)[0]["t"], "roster.ok");
    assert_eq!(rig.count("SELECT seq FROM teams"), 4);
}

/// Returns the relay as if restored from a backup with only the team's first `entries`, ten minutes
/// later.
fn restored(rig: RelayEngineFixture, entries: i64) -> RelayEngineFixture {
    let config = rig.relay.machine().config.clone();
    let now = rig.now.plus_ms(600_000);
    let conns = rig.conns;
    let rng = rig.rng;
    let store = rig.relay.into_store();
    let forget = "DELETE FROM roster WHERE seq >= ?1";
    let last = "UPDATE teams SET seq = CAST(?1 AS BIGINT) - 1, hash = (SELECT hash FROM roster WHERE seq = ?1 - 1)";
    store.write(|tx| tx.execute(forget, [entries]).and(tx.execute(last, [entries]))).unwrap();
    RelayEngineFixture { conns, rng, ..RelayEngineFixture::over(store, config, now) }
}

fn give_back(rig: &mut RelayEngineFixture, conn: ConnId, entry: &Value) -> Vec<Value> {
    rig.ask(conn, &json!({"t": "roster.return", "req": "b", "entry": entry}))
}

#[test]
fn any_member_can_restore_roster_entries_that_a_backup_lacks() {
    let (mut rig, mut team) = RelayEngineFixture::with_team();
    let TestTeamRoster { alice, bob, carol, .. } = team.clone();
    let a = rig.connect(&alice, &team.id);
    let mut lost = Vec::new();
    for enc in [bob.member.enc, carol.member.enc] {
        let op = Op::MemberRekey { machine: alice.machine(), enc };
        lost.push(team.entry(&op, rig.now, &alice));
        assert_eq!(rig.append(a, "k", &lost[lost.len() - 1])[0]["t"], "roster.ok");
    }
    let mut rig = restored(rig, 3);
    let b = rig.connect(&bob, &team.id);
    let c = rig.connect(&carol, &team.id);
    let env = rig.mail(&team, &bob, &carol);
    nacked(&rig.ask(b, &send(&env)), &env["id"], "roster_conflict");

    // Lost entries are accepted only in order, and not as appends.
    nacked(&rig.append(b, "a", &lost[0]), &json!("a"), "forbidden");
    nacked(&give_back(&mut rig, b, &lost[1]), &json!("b"), "roster_conflict");
    let ok = |seq: usize| {
        let head = team.roster.entries()[seq].head();
        [json!({"t": "roster.ok", "req": "b", "head": head})]
    };
    assert_eq!(give_back(&mut rig, b, &lost[0]), ok(3));
    assert_eq!(rig.frames(c), Vec::<Value>::new(), "members would take it for a late one");
    // A member who submits second gets the current head.
    assert_eq!(give_back(&mut rig, b, &lost[1]), ok(4));
    assert_eq!(give_back(&mut rig, c, &lost[0]), ok(4));
    assert_eq!(rig.ask(b, &send(&env)), [acked(&env)]);
    let mut rig = rig.restart();
    assert_eq!(rig.count("SELECT seq FROM teams"), 4);
    rig.connect(&alice, &team.id);
}

#[test]
fn restored_removal_entry_removes_the_device_again() {
    let (mut rig, mut team) = RelayEngineFixture::with_team();
    let TestTeamRoster { alice, bob, carol, .. } = team.clone();
    let a = rig.connect(&alice, &team.id);
    let removal = team.entry(&Op::MemberRemove { machine: bob.machine() }, rig.now, &alice);
    assert_eq!(rig.append(a, "x", &removal)[0]["t"], "roster.ok");
    let mut rig = restored(rig, 3);
    // The restored relay does not know of the removal.
    let b = rig.connect(&bob, &team.id);
    let c = rig.connect(&carol, &team.id);
    rig.look(b);
    assert_eq!(give_back(&mut rig, c, &removal)[0]["t"], "roster.ok");
    assert_eq!(rig.look(b), [ObservedConnEvent::Closed(4003)]);
}

#[test]
fn new_entry_cannot_be_submitted_as_a_restored_one() {
    let (mut rig, mut team) = RelayEngineFixture::with_team();
    let TestTeamRoster { alice, bob, .. } = team.clone();
    let a = rig.connect(&alice, &team.id);
    let b = rig.connect(&bob, &team.id);
    let (entry, invite, secret) = team.invite(&mut rig, "mallory");
    assert_eq!(rig.append(a, "i", &entry)[0]["t"], "roster.ok");

    // An entry from the future would block all appends until then.
    let op = Op::MemberRekey { machine: bob.machine(), enc: alice.member.enc };
    let far = team.roster.sign_next(&op, rig.now.wall.plus(300_001), bob.key()).unwrap();
    nacked(&give_back(&mut rig, b, &far), &json!("b"), "expired");
    // Refused entries: unauthorized, from another team, or altered by the submitter.
    let op = Op::MemberRole { machine: bob.machine(), role: Role::Admin };
    let own = team.roster.sign_next(&op, rig.now.wall, bob.key()).unwrap();
    nacked(&give_back(&mut rig, b, &own), &json!("b"), "forbidden");
    let other = genesis(&rig, &bob, "other");
    nacked(&give_back(&mut rig, b, &other), &json!("b"), "forbidden");
    let mut changed = team.roster.sign_next(&op, rig.now.wall, alice.key()).unwrap();
    changed["pad"] = json!(1);
    nacked(&give_back(&mut rig, b, &changed), &json!("b"), "bad_signature");
    // An entry from a forked history.
    let begun = Roster::from_entries([&genesis(&rig, &alice, "demo")]).unwrap();
    assert_eq!(begun.team_id(), Some(&team.id));
    let add = Op::MemberAdd { member: stranger().member };
    let fork = begun.sign_next(&add, rig.now.wall, alice.key()).unwrap();
    nacked(&give_back(&mut rig, b, &fork), &json!("b"), "roster_conflict");

    // The holder of an expired invite backdates its redemption, and a member submits it.
    let in_time = rig.now;
    rig.pass(3_600_000 + 300_000);
    let redeem = team.redeem(in_time, invite, &secret, &stranger());
    nacked(&give_back(&mut rig, b, &redeem), &json!("b"), "invite_invalid");
    assert_eq!(give_back(&mut rig, a, &redeem)[0]["t"], "roster.ok", "an admin may vouch for it");
    // The entry cannot be submitted before `hello`.
    let conn = rig.open();
    nacked(&give_back(&mut rig, conn, &redeem), &json!("b"), "forbidden");
}

#[test]
fn two_appends_at_once_one_wins() {
    let (mut rig, team) = RelayEngineFixture::with_team();
    let a = rig.connect(&team.alice, &team.id);
    let b = rig.connect(&team.bob, &team.id);
    rig.look(a);
    let rekey = |peer: &TestMemberDevice| {
        let op = Op::MemberRekey { machine: peer.machine(), enc: team.carol.member.enc };
        team.roster.sign_next(&op, rig.now.wall, peer.key()).unwrap()
    };
    let first = rekey(&team.alice);
    let second = rekey(&team.bob);
    let frame =
        |req: &str, entry: &Value| json!({"t": "roster.append", "req": req, "entry": entry});
    rig.say_all(&[(a, frame("1", &first)), (b, frame("2", &second))]);
    assert_eq!(rig.frames(a)[0]["t"], "roster.ok");
    let seen = rig.frames(b);
    assert_eq!(seen[0], json!({"t": "roster", "entries": [first]}));
    nacked(&seen[1..], &json!("2"), "roster_conflict");
}

#[test]
fn pages_hold_256_entries_and_say_when_there_are_more() {
    let (mut rig, mut team) = RelayEngineFixture::with_team();
    let conn = rig.connect(&team.alice, &team.id);
    let alice = team.alice.clone();

    for n in team.roster.entries().len()..600 {
        let enc = messaging_core::ids::EncKey::from_bytes(&[u8::try_from(n % 251).unwrap(); 32]);
        let entry = team.entry(&Op::MemberRekey { machine: alice.machine(), enc }, rig.now, &alice);
        assert_eq!(rig.append(conn, "k", &entry)[0]["t"], "roster.ok");
    }

    let mut page = |after: Option<u64>| {
        let mut frame = json!({"t": "roster.sync", "req": "s"});
        if let Some(after) = after {
            frame["after"] = json!(after);
        }
        let reply = rig.ask(conn, &frame).remove(0);
        let seqs: Vec<u64> = reply["entries"]
            .as_array()
            .unwrap()
            .iter()
            .map(|e| e["seq"].as_u64().unwrap())
            .collect();
        (seqs.first().copied(), seqs.len(), reply.get("more").cloned())
    };

    assert_eq!(page(None), (Some(0), 256, Some(json!(true))));
    assert_eq!(page(Some(255)), (Some(256), 256, Some(json!(true))));
    assert_eq!(page(Some(511)), (Some(512), 88, None));
    assert_eq!(page(Some(343)), (Some(344), 256, None), "exactly one page");
    assert_eq!(page(Some(599)), (None, 0, None));
    assert_eq!(page(Some(9_999_999)), (None, 0, None));
}

#[test]
fn a_removed_machine_online_gets_its_entry_then_4003_and_both_queues_go() {
    let (mut rig, mut team) = RelayEngineFixture::with_team();
    let TestTeamRoster { alice, bob, carol, .. } = team.clone();
    let a = rig.connect(&alice, &team.id);
    let b = rig.connect(&bob, &team.id);
    let presence = rig.presence(&team, &bob, 1);
    rig.say(b, &json!({"t": "presence", "env": presence}));
    let to_bob = rig.mail(&team, &alice, &bob);
    let from_bob = rig.mail(&team, &bob, &carol);
    let from_bob_in_flight = rig.mail(&team, &bob, &alice);
    let stays = rig.mail(&team, &alice, &carol);
    rig.say_all(&[
        (a, send(&to_bob)),
        (b, send(&from_bob)),
        (b, send(&from_bob_in_flight)),
        (a, send(&stays)),
    ]);
    assert_eq!(rig.queued(), 4);
    rig.look(a);
    rig.look(b);

    let op = Op::MemberRemove { machine: bob.machine() };
    let entry = team.entry(&op, rig.now, &alice);
    let head = team.roster.head().unwrap();
    rig.say(a, &json!({"t": "roster.append", "req": "x", "entry": entry}));
    assert_eq!(
        rig.look(b),
        [
            ObservedConnEvent::Frame(json!({"t": "roster", "entries": [entry]})),
            ObservedConnEvent::Closed(4003)
        ]
    );
    assert_eq!(
        rig.frames(a),
        [
            json!({"t": "roster.ok", "req": "x", "head": head}),
            json!({"t": "peer", "machine": bob.machine(), "online": false}),
        ]
    );
    assert_eq!(rig.queued(), 1);
    assert_eq!(rig.count("SELECT COUNT(*) FROM presence"), 0);
    let gauges = rig.relay.machine().gauges();
    assert_eq!(gauges.queue_rows, 1);
    assert_eq!(
        i64::try_from(gauges.queue_bytes).unwrap(),
        rig.count("SELECT CAST(SUM(bytes) AS BIGINT) FROM queue")
    );
    rig.pass(120_000);
    assert_eq!(rig.frames(a), Vec::<Value>::new(), "what came from it is not sent again");

    // The removed device cannot reconnect, receive mail, or read the roster with an invite that it
    // knows of.
    let conn = rig.open();
    let hello = rig.hello(conn, &bob, &team.id);
    rig.look(conn);
    rig.say(conn, &hello);
    closed(&rig.look(conn), "not_member", 4001);
    let env = rig.mail(&team, &alice, &bob);
    nacked(&rig.ask(a, &send(&env)), &env["id"], "not_member");
    let c = rig.connect_and_keep(&carol, &team.id);
    assert_eq!(rig.frames(c), [delivered(&stays)]);
}

#[test]
fn device_removing_itself_is_answered_before_the_close() {
    let (mut rig, mut team) = RelayEngineFixture::with_team();
    let bob = team.bob.clone();
    let a = rig.connect(&team.alice, &team.id);
    let b = rig.connect(&bob, &team.id);
    rig.look(a);
    let entry = team.entry(&Op::MemberRemove { machine: bob.machine() }, rig.now, &bob);
    let head = team.roster.head().unwrap();
    rig.say(b, &json!({"t": "roster.append", "req": "x", "entry": entry}));
    assert_eq!(
        rig.look(b),
        [
            ObservedConnEvent::Frame(json!({"t": "roster.ok", "req": "x", "head": head})),
            ObservedConnEvent::Frame(json!({"t": "roster", "entries": [entry]})),
            ObservedConnEvent::Closed(4003),
        ]
    );
    assert_eq!(
        rig.frames(a),
        [
            json!({"t": "roster", "entries": [entry]}),
            json!({"t": "peer", "machine": bob.machine(), "online": false}),
        ]
    );
}

#[test]
fn the_last_admin_stays_and_a_rekey_changes_nothing_but_the_chain() {
    let (mut rig, mut team) = RelayEngineFixture::with_team();
    let TestTeamRoster { alice, bob, .. } = team.clone();
    let a = rig.connect(&alice, &team.id);
    let op = Op::MemberRemove { machine: alice.machine() };
    let entry = team.roster.sign_next(&op, rig.now.wall, alice.key()).unwrap();
    nacked(&rig.append(a, "x", &entry), &json!("x"), "forbidden");

    let env = rig.mail(&team, &alice, &bob);
    rig.say(a, &send(&env));
    let op = Op::MemberRekey { machine: bob.machine(), enc: alice.member.enc };
    let entry = team.entry(&op, rig.now, &alice);
    assert_eq!(rig.append(a, "k", &entry)[0]["t"], "roster.ok");
    let b = rig.connect_and_keep(&bob, &team.id);
    assert_eq!(rig.frames(b), [delivered(&env)]);
}

#[test]
fn roster_append_commits_earlier_inputs_of_its_batch_first() {
    let (mut rig, mut team) = RelayEngineFixture::with_team();
    let TestTeamRoster { alice, bob, .. } = team.clone();
    let a = rig.connect(&alice, &team.id);
    let b = rig.connect(&bob, &team.id);
    rig.look(a);
    let before = rig.mail(&team, &bob, &alice);
    let after = rig.mail(&team, &bob, &alice);
    let entry = team.entry(&Op::MemberRemove { machine: bob.machine() }, rig.now, &alice);
    rig.say_all(&[
        (b, send(&before)),
        (a, json!({"t": "roster.append", "req": "x", "entry": entry})),
        (b, send(&after)),
    ]);
    assert_eq!(rig.look(b)[0], ObservedConnEvent::Frame(acked(&before)));
    let frames = rig.frames(a);
    assert_eq!(frames[0], delivered(&before));
    assert_eq!(frames[1]["t"], "roster.ok");
    assert_eq!(rig.queued(), 0, "the frame behind the removal was not taken");
}

trait AddMillisExt {
    fn plus_ms(self, ms: u64) -> Now;
}

impl AddMillisExt for Now {
    fn plus_ms(self, ms: u64) -> Now {
        Now { wall: self.wall.plus(ms), mono: self.mono.plus(ms) }
    }
}
