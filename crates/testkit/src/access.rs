//! The model test of who may read. It lets a message wait, changes a rule, and lets the message go on.
//!
//! No marker may reach a reader whom the oracle excludes, and each message that it allows must arrive.
//! A violation starts with its kind, such as `leak/Block/In/Mail/Shop/Queued`.

mod cases;
mod clients;
mod endpoint;
mod ledger;
mod messages;
mod oracle;
mod settings;

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::ids::Ulid;
use messaging_core::peer_text::PeerText;
use messaging_daemon_engine::MailJudgeId;
use serde_json::json;

use crate::rng::SimRng;
use crate::scenario::SimReport;
use crate::world::{SimClientId, SimWorld};
use cases::{Case, Place};
use clients::{ANNOUNCE, SETTLE};
use endpoint::{CLEO, DESK, Endpoint, Flow, MessageKind};
use ledger::Ledger;
use messages::SentIds;
use oracle::Limit;

pub use cases::SEEDS_FOR_ALL_CASES;
pub use ledger::Side;
pub use oracle::AccessRule;

/// How many cases a seed plays with further random limits, besides its share of the plain cases.
const MIXED_CASES: usize = 3;

/// The results of a seed.
pub struct AccessReport {
    /// The violations and counts.
    pub report: SimReport,
    /// The rules that were, at some moment, the only reason to keep a message from its reader.
    pub exercised: BTreeSet<(AccessRule, Side)>,
    /// The methods that were called.
    pub called: BTreeSet<String>,
}

/// Runs a seed, and logs every step to `trace`.
#[must_use]
pub fn run(seed: u64, trace: Option<fn(&str)>) -> AccessReport {
    let mut sim = AccessSim::new(seed);
    if let Some(trace) = trace {
        sim.world.set_trace(trace);
    }
    sim.create_team();

    for _ in 0..MIXED_CASES {
        if let Some(case) = cases::random(&mut sim.rng) {
            sim.play(case, true);
        }
    }
    for case in cases::for_seed(seed, &mut sim.rng) {
        sim.play(case, false);
    }
    sim.into_report(seed)
}

struct AccessSim {
    world: SimWorld,
    rng: SimRng,
    ledger: Ledger,
    clients: BTreeMap<Endpoint, SimClientId>,
    requests: u64,
    called: BTreeSet<String>,
    has_judge: bool,
    is_judge_paused: bool,
    /// What the judge has yet to answer.
    questions: Vec<(MailJudgeId, PeerText)>,
    is_share_paused: bool,
    share_run: Option<Ulid>,
}

impl AccessSim {
    fn new(seed: u64) -> Self {
        Self {
            world: SimWorld::new(seed),
            rng: SimRng::stream(seed, 20),
            ledger: Ledger::default(),
            clients: BTreeMap::new(),
            requests: 0,
            called: BTreeSet::new(),
            has_judge: false,
            is_judge_paused: false,
            questions: Vec::new(),
            is_share_paused: false,
            share_run: None,
        }
    }

    /// Follows one message from its author to its reader, and then lifts all limits.
    fn play(&mut self, case: Case, is_mixed: bool) {
        let Case { flow, place, limit } = case;
        let needs_judge = matches!(place, Place::AtJudge | Place::HeldByJudge)
            || matches!(limit, Limit::JudgeHolds | Limit::JudgeRefuses);
        let keeps_judge = self.has_judge && self.rng.chance(80);
        self.set_judge(needs_judge || keeps_judge);
        let message = self.ledger.add(case, self.has_judge && oracle::is_judged(flow));
        self.world.note(|| format!("message {message}: {case:?}"));

        self.create(flow.from);
        self.create(flow.to);
        let earlier = self.prepare(flow);
        self.obstruct(case);
        if place == Place::Unwritten {
            self.change_rules(message, limit, is_mixed);
        }

        let enters_later =
            flow.is_incoming() && matches!(place, Place::Outbox | Place::Relay | Place::FullDisk);
        if !enters_later {
            self.ledger.enter(message);
        }
        let sent = self.write(message, flow, earlier);
        if place == Place::Read {
            self.read(message, flow, &sent);
        }
        if place != Place::Unwritten {
            self.change_rules(message, limit, is_mixed);
        }
        if enters_later {
            self.ledger.enter(message);
        }

        self.release(message, case);
        self.deliver(message, flow, &sent);
        if limit == Limit::OffChannel {
            self.repair_channel(Endpoint::Person(CLEO));
            self.repair_channel(Endpoint::Person(DESK));
        }
        self.ledger.finish(message);
        for limit in self.ledger.oracle.limits.clone() {
            self.lift_limit(limit);
        }
    }

    /// Makes the next message wait at the case's place.
    fn obstruct(&mut self, Case { flow, place, .. }: Case) {
        match place {
            Place::Unwritten | Place::Read => {}
            Place::Outbox => self.set_offline(flow.from.device(), true),
            Place::Relay | Place::FullDisk => self.set_offline(DESK, true),
            Place::DeadLink => self.world.set_link_dead(DESK, true),
            Place::Held => self.set_limit(Limit::AskRequest),
            Place::AtJudge => self.is_judge_paused = true,
            Place::HeldByJudge => self.set_limit(Limit::JudgeHolds),
            Place::Queued if flow.to == Endpoint::Share => {
                self.is_share_paused = true;
                self.send_plain(Endpoint::Remote(CLEO), Endpoint::Share, json!({}));
            }
            Place::Queued if flow.to == Endpoint::Offer => {}
            Place::Queued => {
                if let Some(client) = self.clients.remove(&flow.to) {
                    self.world.client_disconnect(client);
                }
                self.advance(SETTLE);
            }
        }
    }

    /// Sets a case's limit. A mixed case also sets another, and may lift the first or restart the desk.
    fn change_rules(&mut self, message: usize, limit: Limit, is_mixed: bool) {
        self.set_limit(limit);
        self.ledger.note_limits(message);
        if !is_mixed {
            return;
        }

        if limit != Limit::OffChannel && self.rng.chance(40) {
            self.lift_limit(limit);
        }
        if let Some(extra) = self.rng.pick(&cases::EXTRA_LIMITS) {
            self.set_limit(*extra);
            self.ledger.note_limits(message);
        }
        if self.rng.chance(30) {
            self.restart_desk();
        }
    }

    /// Ends the wait, unless the message needs an approval.
    fn release(&mut self, message: usize, Case { flow, place, .. }: Case) {
        self.is_judge_paused = false;
        self.is_share_paused = false;
        match place {
            Place::Outbox => self.set_offline(flow.from.device(), false),
            Place::Relay => self.set_offline(DESK, false),
            Place::FullDisk => {
                // A new connection writes before its mail arrives, so the disk fills at a random commit.
                self.world.fill_disk(DESK, self.rng.below(30));
                self.set_offline(DESK, false);
                self.world.free_disk(DESK);
                self.advance(35_000);
            }
            Place::DeadLink => {
                self.set_offline(DESK, true);
                self.world.set_link_dead(DESK, false);
                self.set_offline(DESK, false);
            }
            Place::Queued if !matches!(flow.to, Endpoint::Share | Endpoint::Offer) => {
                self.connect(flow.to)
            }
            Place::Read => self.ledger.expect_again(message),
            _ => {}
        }
        self.advance(SETTLE);
    }

    /// Lets the reader look before and after each approval, and checks that an allowed message arrives.
    fn deliver(&mut self, message: usize, flow: Flow, sent: &SentIds) {
        self.read(message, flow, sent);
        // Consent and the judge can each hold a message once.
        for _ in 0..2 {
            if !self.approve_requests() {
                break;
            }
            self.read(message, flow, sent);
        }

        if self.ledger.is_missing(message) {
            self.advance(30 * ANNOUNCE);
            self.approve_requests();
            self.read(message, flow, sent);
        }
        if self.ledger.is_missing(message) {
            self.ledger.message_violation("lost", message);
        }
    }

    fn into_report(self, seed: u64) -> AccessReport {
        let Ledger { messages, violations, exercised, .. } = self.ledger;
        let own = violations.iter().map(|(kind, detail)| format!("{kind}: {detail}"));
        let general = self.world.watch.violations().iter().map(|what| format!("world: {what}"));
        let report = SimReport {
            seed,
            violations: own.chain(general).collect(),
            steps: self.world.steps(),
            promised: messages.len(),
            arrived: messages.iter().filter(|(_, progress)| progress.has_arrived).count(),
            tasks: messages.iter().filter(|(case, _)| case.flow.kind == MessageKind::Task).count(),
            lines: messages.iter().filter(|(case, _)| case.flow.is_chat()).count(),
            mixes: self.world.watch.mixes.clone(),
            lasted: self.world.now(),
            fingerprint: self.world.fingerprint(),
        };
        AccessReport { report, exercised, called: self.called }
    }
}
