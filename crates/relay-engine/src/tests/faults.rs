//! Tests of failing writes and commits: nothing acked is lost, and nothing is visible before it is
//! durable.
//! Spec: §7

use super::*;
use crate::events::InternalErrorSite;
use messaging_core::testing::SeededRandom as Seeded;
use messaging_store::{FaultPlan, InjectedStoreFault, StoreError, StoreFaultMode};
use proptest::prelude::*;

const FAULT_MODES: [StoreFaultMode; 3] =
    [StoreFaultMode::Lost, StoreFaultMode::AppliedButReportedLost, StoreFaultMode::EndsTransaction];

/// Alice and Bob are connected.
fn pair() -> (RelayEngineFixture, TestTeamRoster, ConnId, ConnId) {
    let (mut rig, team) = RelayEngineFixture::with_team();
    let a = rig.connect(&team.alice, &team.id);
    let b = rig.connect(&team.bob, &team.id);
    rig.look(a);
    rig.look(b);
    (rig, team, a, b)
}

/// Asserts that the in-memory counts match the database.
#[track_caller]
fn audit(rig: &RelayEngineFixture) {
    let gauges = rig.relay.machine().gauges();
    let counted = [gauges.queue_rows, gauges.queue_bytes, gauges.seen_rows];
    let stored = [
        "COUNT(*) FROM queue",
        "CAST(COALESCE(SUM(bytes), 0) AS BIGINT) FROM queue",
        "COUNT(*) FROM seen",
    ]
    .map(|what| u64::try_from(rig.count(&format!("SELECT {what}"))).unwrap());
    assert_eq!(counted, stored);
}

#[test]
fn a_write_that_fails_alone_is_refused_alone() {
    for how in [StoreFaultMode::Lost, StoreFaultMode::AppliedButReportedLost] {
        let (mut rig, team, a, b) = pair();
        let TestTeamRoster { alice, bob, .. } = team.clone();
        let envs: Vec<Value> = (0..3).map(|_| rig.mail(&team, &alice, &bob)).collect();
        // Each send writes twice; the second one's second write fails.
        rig.relay.set_faults(FaultPlan::nth(3, how, StoreError::Io));
        let frames: Vec<_> = envs.iter().map(|env| (a, send(env))).collect();
        rig.say_all(&frames);
        let replies = rig.frames(a);
        assert_eq!(replies[0], acked(&envs[0]));
        nacked(&replies[1..2], &envs[1]["id"], "internal");
        assert_eq!(replies[2], acked(&envs[2]));
        assert_eq!(rig.frames(b), [delivered(&envs[0]), delivered(&envs[2])]);
        assert_eq!(rig.queued(), 2);
        audit(&rig);
        assert_eq!(rig.ask(a, &send(&envs[1])), [acked(&envs[1])], "the resend makes it good");
        assert_eq!(rig.frames(b), [delivered(&envs[1])]);
        assert!(rig.ready.is_empty(), "a write has committed since: the store works");
    }
}

#[test]
fn a_send_that_made_room_and_then_failed_is_counted_right() {
    for (step, how) in (0..5).flat_map(|step| FAULT_MODES.map(|how| (step, how))) {
        let mut rig = RelayEngineFixture::with(|config| config.limits.queue_per_sender = 1);
        let team = rig.team();
        let TestTeamRoster { alice, bob, .. } = team.clone();
        let a = rig.connect(&alice, &team.id);
        let exp = rig.now.wall.0 + 1_000;
        let short = rig.mail_with(&team, &alice, &bob, |env| env["exp"] = json!(exp));
        rig.say(a, &send(&short));
        rig.now.wall = rig.now.wall.plus(1_000);
        let env = rig.mail(&team, &alice, &bob);
        rig.look(a);
        rig.relay.set_faults(FaultPlan::nth(step, how, StoreError::Full));
        let replies = rig.ask(a, &send(&env));
        if replies != [acked(&env)] {
            nacked(&replies, &env["id"], "internal");
        }
        audit(&rig);
        assert_eq!(rig.ask(a, &send(&env)), [acked(&env)], "{step} {how:?}");
        audit(&rig);
        assert_eq!(rig.queued(), 1, "{step} {how:?}");
        let more = rig.mail(&team, &alice, &bob);
        nacked(&rig.ask(a, &send(&more)), &more["id"], "rate_limited");
    }
}

#[test]
fn a_failed_commit_refuses_every_send_in_it_and_nothing_of_it_is_seen() {
    for how in FAULT_MODES {
        let (mut rig, team, a, b) = pair();
        let TestTeamRoster { alice, bob, .. } = team.clone();
        let envs: Vec<Value> = (0..2).map(|_| rig.mail(&team, &alice, &bob)).collect();
        rig.relay.set_faults(FaultPlan::nth(4, how, StoreError::Full));
        rig.say_all(&[(a, send(&envs[0])), (a, json!({"t": "ping"})), (a, send(&envs[1]))]);
        let replies = rig.frames(a);
        nacked(&replies[..1], &envs[0]["id"], "internal");
        assert_eq!(replies[1], json!({"t": "pong"}));
        nacked(&replies[2..], &envs[1]["id"], "internal");
        let told = |event: &&RelayLogEvent| matches!(event, RelayLogEvent::Internal { .. });
        assert_eq!(rig.logs.iter().filter(told).count(), 1, "a batch is lost once");
        audit(&rig);
        let stored = rig.queued();
        assert_eq!(stored, if how == StoreFaultMode::AppliedButReportedLost { 2 } else { 0 });
        let early = rig.frames(b);
        if stored == 0 {
            assert_eq!(early, Vec::<Value>::new());
        }

        let frames: Vec<_> = envs.iter().map(|env| (a, send(env))).collect();
        rig.say_all(&frames);
        assert_eq!(rig.frames(a), envs.iter().map(acked).collect::<Vec<_>>());
        assert_eq!(rig.queued(), 2, "no second copy");
        let mut all = early;
        all.extend(rig.frames(b));
        assert_eq!(all, envs.iter().map(delivered).collect::<Vec<_>>(), "{how:?}");
        let after = rig.mail(&team, &alice, &bob);
        rig.say(a, &send(&after));
        audit(&rig);
    }
}

#[test]
fn failed_ack_keeps_its_delivery_in_flight_and_its_rate_limit_exemption() {
    for how in FAULT_MODES {
        let mut rig = RelayEngineFixture::with(|config| config.limits.frames_per_minute = 2);
        let team = rig.team();
        let TestTeamRoster { alice, bob, .. } = team.clone();
        rig.pass(120_000);
        let a = rig.connect(&alice, &team.id);
        let b = rig.connect(&bob, &team.id);

        let env = rig.mail(&team, &alice, &bob);
        rig.say(a, &send(&env));
        for _ in 0..2 {
            rig.say(b, &json!({"t": "ping"}));
        }

        rig.relay.set_faults(FaultPlan::nth(1, how, StoreError::Io));
        errored(&rig.ask(b, &ack_of(&env)), "internal");
        rig.pass(9_000);
        assert_eq!(rig.frames(b), Vec::<Value>::new());
        if how == StoreFaultMode::AppliedButReportedLost {
            rig.pass(1_000);
            assert_eq!(
                rig.frames(b),
                Vec::<Value>::new(),
                "the row is gone, so it is not sent again"
            );
            continue;
        }

        rig.pass(1_000);
        assert_eq!(rig.frames(b), [delivered(&env)]);
        assert_eq!(rig.ask(b, &ack_of(&env)), Vec::<Value>::new(), "still paid for");
        assert_eq!(rig.queued(), 0);
        audit(&rig);
    }
}

/// Alice is about to remove Bob, who has something waiting for Carol; all are connected.
fn removal() -> (RelayEngineFixture, TestTeamRoster, [ConnId; 3], Value) {
    let (mut rig, mut team, a, b) = pair();
    let TestTeamRoster { alice, bob, carol, .. } = team.clone();
    let c = rig.connect(&carol, &team.id);
    let env = rig.mail(&team, &bob, &carol);
    rig.say(b, &send(&env));
    let presence = rig.presence(&team, &bob, 1);
    rig.say(b, &json!({"t": "presence", "env": presence}));
    let entry = team.entry(&Op::MemberRemove { machine: bob.machine() }, rig.now, &alice);
    for conn in [a, b, c] {
        rig.look(conn);
    }
    rig.relay.set_faults(FaultPlan::none());
    (rig, team, [a, b, c], entry)
}

#[test]
fn a_failed_append_changes_nothing_and_nobody_hears_of_it() {
    let (mut rig, _, [a, ..], entry) = removal();
    assert_eq!(rig.append(a, "x", &entry)[0]["t"], "roster.ok");
    let steps = rig.relay.write_step_count();
    assert_eq!(steps, 5, "two writes for the entry, one each for queue and presence, one commit");
    for how in FAULT_MODES {
        for step in 0..steps {
            let (mut rig, team, [a, b, c], entry) = removal();
            rig.relay.set_faults(FaultPlan::nth(step, how, StoreError::Io));
            nacked(&rig.append(a, "x", &entry), &json!("x"), "internal");
            assert_eq!(rig.look(b), []);
            assert_eq!(rig.look(c), []);
            let applied = how == StoreFaultMode::AppliedButReportedLost && step == steps - 1;
            let head = rig.count("SELECT seq FROM teams");
            assert_eq!(head, if applied { 3 } else { 2 }, "{how:?} {step}");
            let again = rig.append(a, "y", &entry);
            if applied {
                nacked(&again, &json!("y"), "roster_conflict");
            } else {
                assert_eq!(again[0]["t"], "roster.ok", "{how:?} {step}");
                assert_eq!(rig.look(b).last(), Some(&ObservedConnEvent::Closed(4003)));
            }
            let mail = rig.mail(&team, &team.alice, &team.carol);
            assert_eq!(rig.ask(a, &send(&mail)), [acked(&mail)]);
            audit(&rig);
        }
    }
}

#[test]
fn a_removal_whose_commit_was_applied_but_reported_lost_holds_at_once() {
    let (mut rig, team, [a, b, _], entry) = removal();
    rig.relay.set_faults(FaultPlan::nth(4, StoreFaultMode::AppliedButReportedLost, StoreError::Io));
    nacked(&rig.append(a, "x", &entry), &json!("x"), "internal");
    let env = rig.mail(&team, &team.bob, &team.alice);
    nacked(&rig.ask(b, &send(&env)), &env["id"], "not_member");
}

#[test]
fn failed_genesis_creates_no_team() {
    for how in FAULT_MODES {
        let mut rig = RelayEngineFixture::new();
        let peer = alice();
        let entry =
            sign_genesis(&"demo".parse().unwrap(), &peer.member, rig.now.wall, peer.key()).unwrap();
        let team = Roster::from_entries([&entry]).unwrap();
        let conn = rig.open();
        rig.relay.set_faults(FaultPlan::nth(1, how, StoreError::Io));
        nacked(&rig.append(conn, "g", &entry), &json!("g"), "internal");
        let hello = rig.hello(conn, &peer, team.team_id().unwrap());
        rig.say(conn, &hello);
        closed(&rig.look(conn), "not_member", 4001);
        let conn = rig.open();
        assert_eq!(rig.append(conn, "g", &entry)[0]["t"], "roster.ok");
    }
}

#[test]
fn presence_that_failed_to_store_is_not_broadcast() {
    for how in FAULT_MODES {
        for step in 0..2 {
            let (mut rig, team, a, b) = pair();
            let alice = team.alice.clone();
            let one = rig.presence(&team, &alice, 1);
            rig.relay.set_faults(FaultPlan::nth(step, how, StoreError::Io));
            nacked(&rig.ask(a, &json!({"t": "presence", "env": one})), &one["id"], "internal");
            assert_eq!(rig.look(b), []);
            let two = rig.presence(&team, &alice, 2);
            assert_eq!(rig.ask(a, &json!({"t": "presence", "env": two})), Vec::<Value>::new());
            assert_eq!(rig.frames(b), [delivered(&two)]);
        }
    }
}

#[test]
fn full_disk_is_reported_probed_and_recovered_from() {
    let (mut rig, team, a, b) = pair();
    let TestTeamRoster { alice, bob, .. } = team.clone();
    rig.relay.set_faults(FaultPlan::always(StoreError::Full));
    let env = rig.mail(&team, &alice, &bob);
    for _ in 0..3 {
        nacked(&rig.ask(a, &send(&env)), &env["id"], "internal");
    }
    assert_eq!(rig.ready, [vec![NotReadyReason::StoreFailing]]);
    assert!(rig.relay.machine().gauges().store_failing);
    let told = |rig: &RelayEngineFixture| {
        rig.logs
            .iter()
            .filter(|e| matches!(e, RelayLogEvent::StoreFailing { error: StoreError::Full, .. }))
            .count()
    };
    assert_eq!(told(&rig), 1, "once, not for each frame");
    assert_eq!(
        rig.logs
            .iter()
            .filter(|e| matches!(
                e,
                RelayLogEvent::Internal { place: InternalErrorSite::Frame, .. }
            ))
            .count(),
        1
    );
    rig.pass(400_000);
    let probes = told(&rig);
    assert!((8..14).contains(&probes), "{probes}");
    assert!(rig.relay.machine().metrics().internal_errors[&InternalErrorSite::Probe] >= 7);
    assert!(
        rig.look(a)
            .iter()
            .chain(&rig.look(b))
            .all(|seen| matches!(seen, ObservedConnEvent::Frame(_)))
    );

    rig.relay.set_faults(FaultPlan::none());
    rig.pass(60_000);
    assert_eq!(rig.ready, [vec![NotReadyReason::StoreFailing], vec![]]);
    assert!(rig.logs.contains(&RelayLogEvent::StoreRecovered));
    assert!(!rig.relay.machine().gauges().store_failing);
    let env = rig.mail(&team, &alice, &bob);
    assert_eq!(rig.ask(a, &send(&env)), [acked(&env)]);
}

#[test]
fn the_purge_survives_a_failing_store_and_comes_again() {
    let (mut rig, team, a, _) = pair();
    let alice = team.alice.clone();
    let bob = team.carol.clone();
    let exp = rig.now.wall.0 + 1_000;
    let env = rig.mail_with(&team, &alice, &bob, |env| env["exp"] = json!(exp));
    rig.say(a, &send(&env));
    rig.relay.set_faults(FaultPlan::nth(0, StoreFaultMode::Lost, StoreError::Io));
    rig.pass(61_000);
    assert!(rig.logs.contains(&RelayLogEvent::Internal {
        place: InternalErrorSite::Purge,
        error: StoreError::Io
    }));
    assert_eq!(rig.queued(), 0, "purged once writes worked again");
    audit(&rig);
}

/// A run of many turns in which chosen steps fail, and in which the process may die between two turns.
struct RelayFaultTestRun {
    rig: RelayEngineFixture,
    team: TestTeamRoster,
    peers: Vec<TestMemberDevice>,
    links: Vec<ConnId>,
    /// Acked to their senders, by recipient.
    acked: Vec<(usize, Value)>,
    /// Delivered, by recipient.
    got: Vec<(usize, Value)>,
    /// Sent and not acked.
    open: Vec<(usize, usize, Value)>,
    /// Delivered and not acked by their recipients.
    unread: Vec<(usize, Value)>,
    /// For each link, the IDs delivered and each sender's last first-delivered position.
    told: BTreeMap<ConnId, (Vec<String>, BTreeMap<String, i64>)>,
}

impl RelayFaultTestRun {
    fn new() -> Self {
        let (rig, team) = RelayEngineFixture::with_team();
        let peers = vec![team.alice.clone(), team.bob.clone(), team.carol.clone()];
        let mut run = Self {
            rig,
            team,
            peers,
            links: vec![],
            acked: vec![],
            got: vec![],
            open: vec![],
            unread: vec![],
            told: BTreeMap::new(),
        };
        run.connect();
        run
    }

    fn connect(&mut self) {
        self.links =
            self.peers.iter().map(|peer| self.rig.connect_and_keep(peer, &self.team.id)).collect();
        self.collect();
    }

    fn crash(self) -> Self {
        let Self { rig, team, peers, acked, got, open, .. } = self;
        let mut run = Self {
            rig: rig.restart(),
            team,
            peers,
            links: vec![],
            acked,
            got,
            open,
            unread: vec![],
            told: BTreeMap::new(),
        };
        run.connect();
        run
    }

    /// Runs one turn of randomly chosen new mail, resends and acks.
    fn step(&mut self, rng: &mut Seeded) {
        let mut frames = Vec::new();
        for _ in 0..random::below(rng, 4) {
            let from = usize::try_from(random::below(rng, 3)).unwrap();
            let to = (from + 1 + usize::try_from(random::below(rng, 2)).unwrap()) % 3;
            let sender = self.peers[from].clone();
            let recipient = self.peers[to].clone();
            let env = self.rig.mail(&self.team, &sender, &recipient);
            self.open.push((from, to, env.clone()));
            frames.push((self.links[from], send(&env)));
        }
        for (from, _, env) in &self.open {
            if random::below(rng, 3) == 0 {
                frames.push((self.links[*from], send(env)));
            }
        }
        self.unread.retain(|(to, env)| {
            let now = random::below(rng, 2) == 0;
            if now {
                frames.push((self.links[*to], ack_of(env)));
            }
            !now
        });
        if random::below(rng, 5) == 0 {
            self.rig.pass(11_000);
        }
        self.rig.say_all(&frames);
        audit(&self.rig);
        self.collect();
    }

    fn collect(&mut self) {
        for (who, link) in self.links.clone().into_iter().enumerate() {
            for frame in self.rig.frames(link) {
                match frame["t"].as_str().unwrap() {
                    "ack" => {
                        let id = frame["id"].clone();
                        self.open.retain(|(from, to, env)| {
                            let this = *from == who && env["id"] == id;
                            if this {
                                self.acked.push((*to, env.clone()));
                            }
                            !this
                        });
                    }
                    "deliver" => {
                        let env = frame["env"].clone();
                        let id = env["id"].as_str().unwrap();
                        let durable =
                            self.rig.count(&format!("SELECT COUNT(*) FROM seen WHERE id = '{id}'"));
                        assert_eq!(durable, 1, "delivered before it was durable");
                        self.in_order(link, &env);
                        self.unread.push((who, env.clone()));
                        self.got.push((who, env));
                    }
                    _ => {}
                }
            }
        }
    }

    /// First deliveries of one sender on one link are in queue order.
    fn in_order(&mut self, link: ConnId, env: &Value) {
        let id = env["id"].to_string();
        let device = env["from"]["device"].to_string();
        let (ids, last) = self.told.entry(link).or_default();
        if ids.contains(&id) {
            return;
        }
        ids.push(id.clone());
        let sql = format!("SELECT pos FROM queue WHERE id = '{}'", id.trim_matches('"'));
        let pos: Option<i64> = self.rig.relay.view().row(&sql, (), |row| row.get(0)).unwrap();
        let pos = pos.expect("what goes out for the first time is still queued");
        let before = last.insert(device, pos);
        assert!(before < Some(pos), "{before:?} {pos}");
    }

    /// Without faults everything that was acked arrives, and nothing is left.
    fn finish(mut self) {
        self.rig.relay.set_faults(FaultPlan::none());
        let mut rng = Seeded::new(3);
        for _ in 0..40 {
            self.step(&mut rng);
        }
        for _ in 0..20 {
            let unread = std::mem::take(&mut self.unread);
            let mut frames: Vec<_> =
                unread.iter().map(|(to, env)| (self.links[*to], ack_of(env))).collect();
            frames.extend(self.open.iter().map(|(from, _, env)| (self.links[*from], send(env))));
            self.rig.say_all(&frames);
            self.rig.pass(11_000);
            self.collect();
        }
        for (to, env) in &self.acked {
            assert!(self.got.contains(&(*to, env.clone())), "acked and lost");
        }
        assert_eq!(self.open, []);
        assert_eq!(self.rig.queued(), 0);
        audit(&self.rig);
    }
}

/// Every write and commit of a run fails once, in every way, with and without a crash afterwards.
#[test]
fn relay_survives_a_failure_at_each_step_of_a_run() {
    let mut plain = RelayFaultTestRun::new();
    plain.rig.relay.set_faults(FaultPlan::none());
    let mut rng = Seeded::new(5);
    for _ in 0..6 {
        plain.step(&mut rng);
    }
    let steps = plain.rig.relay.write_step_count();
    assert!(steps > 20, "{steps}");
    plain.finish();
    for step in 0..steps {
        for how in FAULT_MODES {
            for crash in [false, true] {
                let mut run = RelayFaultTestRun::new();
                run.rig.relay.set_faults(FaultPlan::nth(step, how, StoreError::Io));
                let mut rng = Seeded::new(5);
                for _ in 0..6 {
                    let before = run.rig.relay.write_step_count();
                    run.step(&mut rng);
                    if crash && before <= step && step < run.rig.relay.write_step_count() {
                        run = run.crash();
                    }
                }
                run.finish();
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]
    #[test]
    fn acked_envelopes_survive_any_faults_and_crashes(
        seed in any::<u64>(),
        faults in prop::collection::vec((0u64..120, 1u64..6, 0usize..3), 0..6),
        crashes in prop::collection::btree_set(0usize..16, 0..3),
    ) {
        let mut run = RelayFaultTestRun::new();
        let mut plan = FaultPlan::none();
        for (from, length, how) in faults {
            plan = plan.with_fault(InjectedStoreFault { from, until: from + length, how: FAULT_MODES[how], error: StoreError::Io });
        }
        run.rig.relay.set_faults(plan);
        let mut rng = Seeded::new(seed);
        for turn in 0..16 {
            run.step(&mut rng);
            if crashes.contains(&turn) {
                run = run.crash();
            }
        }
        run.finish();
    }
}
