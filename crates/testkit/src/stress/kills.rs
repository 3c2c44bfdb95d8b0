//! Repeatedly kills a relay while devices exchange mail through it.
//! Spec: §7 "Group commit", "Dedupe", "Delivery"
//!
//! After every kill, the senders resend unacknowledged envelopes, as real clients do. At the end,
//! every acknowledged envelope must have been delivered, and each sender's envelopes must be in
//! order, ignoring redeliveries. No envelope may be redelivered after the recipient's
//! acknowledgement reached the disk.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::SinkExt as _;
use futures_util::future::{join, join_all};
use messaging_core::ids::{Hash, Ulid};
use messaging_core::roster::Roster;
use messaging_core::testing::SeededRandom;
use messaging_wire::{RelayFrame, text};
use tokio::time::{sleep, timeout};
use tokio_tungstenite::tungstenite::Message;

use super::{runtime, seconds};
use crate::programs::RelayProcess;
use crate::rng::SimRng;
use crate::team_device::{
    LoadgenError, SimTeamDevice, build_team_mail, create_team, login, next_frame,
};

/// The parameters of a run.
#[derive(Clone, Debug)]
pub struct RelayKillTestPlan {
    /// The executable that can run as any of the programs.
    pub executable: PathBuf,
    /// An empty folder.
    pub folder: PathBuf,
    /// The number of times to kill the relay.
    pub rounds: u32,
    /// The seed for the kill times and the messages.
    pub seed: u64,
}

/// The results of a run.
#[derive(Clone, Debug, Default)]
pub struct RelayKillTestReport {
    /// The number of kills.
    pub kills: u32,
    /// Envelopes that were acknowledged.
    pub acked: usize,
    /// The number of redeliveries before the acknowledgement was on disk.
    pub again: usize,
    /// The longest time that the relay took to start listening.
    pub slowest_start: Duration,
    /// The invariant violations found.
    pub violations: Vec<String>,
    /// The duration of the run.
    pub took: Duration,
}

impl fmt::Display for RelayKillTestReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kills, acked, again, slowest_start, violations, took } = self;
        write!(
            f,
            "{kills} kills, {acked} envelopes acknowledged and delivered, {again} delivered again, slowest start {}, {}; \
             {} violations",
            seconds(*slowest_start),
            seconds(*took),
            violations.len()
        )
    }
}

/// The limit on the relay's startup time.
const START: Duration = Duration::from_secs(2);
/// The maximum number of in-flight envelopes per sender.
const WINDOW: usize = 8;
/// The number of envelopes sent at full speed on one connection, and the pause before each further
/// one. Both stay within the rate limit.
const BURST: usize = 450;
const PACE: Duration = Duration::from_millis(200);
/// The delay before a device reconnects.
const REDIAL: Duration = Duration::from_millis(50);
/// The deadline for the last envelopes. Any that have not arrived by then count as lost.
const REST: Duration = Duration::from_secs(60);
/// The number of deliveries after which the recipient asks for proof that its acks are on disk.
const PROOF: usize = 8;

/// Runs a plan, reporting every hundredth round to `tell`.
///
/// Errors: the relay fails to start or exits on its own. Invariant violations go in the report
/// instead.
pub fn run(
    plan: &RelayKillTestPlan,
    mut tell: impl FnMut(&str),
) -> Result<RelayKillTestReport, LoadgenError> {
    let began = Instant::now();
    let runtime = runtime()?;
    let mut relay = RelayProcess::start(&plan.executable, &plan.folder.join("relay.db"), &[])?;
    let (team, taker, mut writers) = runtime.block_on(gather(&relay.url(), plan.seed))?;
    let mut inbox = KillTestInbox::default();
    let mut rng = SimRng::stream(plan.seed, 1);
    let mut report = RelayKillTestReport::default();
    for round in 1..=plan.rounds {
        let url = relay.url();
        let sitting =
            runtime.spawn(run_round(url, team, Arc::clone(&taker), writers, inbox, false));
        std::thread::sleep(Duration::from_millis(rng.tail(60, 300)));
        relay.kill()?;
        (writers, inbox) = runtime.block_on(sitting)?;
        let start = Instant::now();
        relay.restart()?;
        report.slowest_start = report.slowest_start.max(start.elapsed());
        report.kills += 1;
        if round % 100 == 0 {
            tell(&format!("{round} kills, {} deliveries", inbox.firsts.len()));
        }
    }
    let last = run_round(relay.url(), team, Arc::clone(&taker), writers, inbox, true);
    (writers, inbox) = runtime.block_on(last);
    relay.stop()?;
    if report.slowest_start > START {
        report.violations.push(format!("a start took {}", seconds(report.slowest_start)));
    }
    verify_deliveries(&writers, inbox, &mut report);
    report.took = began.elapsed();
    Ok(report)
}

/// Sends mail through the relay at `url` until `wait` returns. Something outside this process
/// disrupts the relay meanwhile.
///
/// Each device reconnects independently, as a daemon does, because a load balancer may route one to
/// a relay that has lost its lease.
///
/// Errors: the team cannot be created, or the relay is still down at the end. Invariant violations
/// go in the report instead.
pub fn run_external(
    url: &str,
    seed: u64,
    wait: impl FnOnce() + Send + 'static,
) -> Result<RelayKillTestReport, LoadgenError> {
    let (ended, end) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || {
        wait();
        ended.send(())
    });
    runtime()?.block_on(run_external_until(url, seed, end))
}

async fn run_external_until(
    url: &str,
    seed: u64,
    end: impl Future,
) -> Result<RelayKillTestReport, LoadgenError> {
    let began = Instant::now();
    let mut inbox = KillTestInbox::default();
    let mut report = RelayKillTestReport::default();
    let (team, taker, mut writers) = gather(url, seed).await?;
    let writing = join_all(writers.iter_mut().map(async |writer| {
        loop {
            let _ = writer.write(url, false).await;
            sleep(REDIAL).await;
        }
    }));
    let taking = async {
        loop {
            let _ = inbox.receive(url, &team, &taker, None).await;
            sleep(REDIAL).await;
        }
    };
    tokio::select! {
        _ = end => {}
        _ = join(writing, taking) => {}
    }
    for writer in &mut writers {
        let rest = async {
            while !writer.waiting.is_empty() {
                let _ = writer.write(url, true).await;
                sleep(REDIAL).await;
            }
        };
        timeout(REST, rest).await.map_err(|_| "the relay does not take the last envelopes")?;
    }
    let acked = acked_by(&writers);
    let rest = async {
        while !acked.is_subset(&inbox.seen) {
            let _ = inbox.receive(url, &team, &taker, Some(&acked)).await;
            sleep(REDIAL).await;
        }
    };
    let _ = timeout(REST, rest).await;
    verify_deliveries(&writers, inbox, &mut report);
    // Ignore `internal` refusals: they are the correct response when the relay's database fails.
    report.violations.retain(|violation| violation != "refused: internal");
    report.took = began.elapsed();
    Ok(report)
}

/// Creates a team of two senders and one recipient.
async fn gather(
    url: &str,
    seed: u64,
) -> Result<(Hash, Arc<SimTeamDevice>, Vec<KillTestSender>), LoadgenError> {
    let mut rng = SeededRandom::new(seed);
    let machines = (0..3)
        .map(|n| SimTeamDevice::new(n, &mut rng))
        .collect::<Result<Vec<SimTeamDevice>, LoadgenError>>()?;
    let roster = Arc::new(create_team(url, &machines).await?);
    let team = *roster.team_id().ok_or("no team")?;
    let [admin, other, taker]: [SimTeamDevice; 3] =
        machines.try_into().map_err(|_| "three machines")?;
    let taker = Arc::new(taker);
    let writers: Vec<KillTestSender> = [admin, other]
        .into_iter()
        .zip(1..)
        .map(|(machine, n)| KillTestSender::new(machine, &taker, &roster, team, seed ^ n))
        .collect();
    Ok((team, taker, writers))
}

/// Keeps all devices connected until the relay dies or, in the `last` round, until everything is
/// delivered.
async fn run_round(
    url: String,
    team: Hash,
    taker: Arc<SimTeamDevice>,
    writers: Vec<KillTestSender>,
    mut inbox: KillTestInbox,
    last: bool,
) -> (Vec<KillTestSender>, KillTestInbox) {
    let writing: Vec<_> = writers
        .into_iter()
        .map(|mut writer| {
            let url = url.clone();
            tokio::spawn(async move {
                // Writing ends with an error when the relay dies.
                let _ = writer.write(&url, last).await;
                writer
            })
        })
        .collect();
    if !last {
        let _ = inbox.receive(&url, &team, &taker, None).await;
    }
    let mut writers = Vec::new();
    for writer in writing {
        writers.extend(writer.await);
    }
    if last {
        let _ = timeout(REST, inbox.receive(&url, &team, &taker, Some(&acked_by(&writers)))).await;
    }
    (writers, inbox)
}

fn acked_by(writers: &[KillTestSender]) -> BTreeSet<Ulid> {
    writers.iter().flat_map(|writer| writer.acked.iter().copied()).collect()
}

fn verify_deliveries(
    writers: &[KillTestSender],
    inbox: KillTestInbox,
    report: &mut RelayKillTestReport,
) {
    let KillTestInbox { firsts, again, violations, .. } = inbox;
    report.violations.extend(violations);
    report.again = again;
    let places: BTreeMap<Ulid, usize> = firsts.iter().copied().zip(0..).collect();
    for writer in writers {
        report.violations.extend(writer.violations.iter().cloned());
        report.acked += writer.acked.len();
        let missing = writer.acked.iter().filter(|id| !places.contains_key(id)).count();
        if missing > 0 {
            report
                .violations
                .push(format!("{missing} acknowledged envelopes were never delivered"));
        }
        let came: Vec<usize> =
            writer.order.iter().filter_map(|id| places.get(id)).copied().collect();
        if !came.is_sorted() {
            report.violations.push("first deliveries of one sender out of their order".to_owned());
        }
    }
}

/// A sending device and the state of its mail.
struct KillTestSender {
    machine: SimTeamDevice,
    to: Arc<SimTeamDevice>,
    roster: Arc<Roster>,
    team: Hash,
    rng: SeededRandom,
    /// The unacknowledged `send` frames, sent or not, in order.
    waiting: VecDeque<(Ulid, String)>,
    /// The IDs of all envelopes written, in order.
    order: Vec<Ulid>,
    acked: BTreeSet<Ulid>,
    violations: Vec<String>,
}

impl KillTestSender {
    fn new(
        machine: SimTeamDevice,
        to: &Arc<SimTeamDevice>,
        roster: &Arc<Roster>,
        team: Hash,
        seed: u64,
    ) -> Self {
        Self {
            machine,
            to: Arc::clone(to),
            roster: Arc::clone(roster),
            team,
            rng: SeededRandom::new(seed),
            waiting: VecDeque::new(),
            order: Vec::new(),
            acked: BTreeSet::new(),
            violations: Vec::new(),
        }
    }

    /// Sends until the relay dies. With `rest`, sends only the unacknowledged envelopes and
    /// returns.
    async fn write(&mut self, url: &str, rest: bool) -> Result<(), LoadgenError> {
        let mut socket = login(url, &self.team, &self.machine).await?;
        let mut under_way = 0;
        let mut sent = 0;
        loop {
            while under_way < WINDOW {
                if sent >= BURST {
                    sleep(PACE).await;
                }
                if under_way == self.waiting.len() {
                    if rest {
                        break;
                    }
                    let to = (&self.to.member, "reader");
                    let new = build_team_mail(
                        &self.roster,
                        &self.machine,
                        to,
                        "still here",
                        &mut self.rng,
                    )?;
                    self.order.push(new.0);
                    self.waiting.push_back(new);
                }
                let Some((_, frame)) = self.waiting.get(under_way) else { break };
                socket.feed(Message::text(frame.clone())).await?;
                under_way += 1;
                sent += 1;
            }
            socket.flush().await?;
            if rest && self.waiting.is_empty() {
                return Ok(());
            }
            match next_frame(&mut socket).await? {
                RelayFrame::Ack(id) => {
                    match self.waiting.pop_front() {
                        Some((first, _)) if first == id => {}
                        _ => self.violations.push("an ack out of order".to_owned()),
                    }
                    self.acked.insert(id);
                    under_way -= 1;
                }
                RelayFrame::Nack(nack) => {
                    self.violations.push(format!("refused: {}", nack.code.as_str()));
                    return Ok(());
                }
                _ => {}
            }
        }
    }
}

/// The deliveries that the recipient has seen.
#[derive(Default)]
struct KillTestInbox {
    /// First deliveries, in order.
    firsts: Vec<Ulid>,
    seen: BTreeSet<Ulid>,
    /// The envelopes whose acknowledgement is known to be on disk.
    settled: BTreeSet<Ulid>,
    again: usize,
    violations: Vec<String>,
}

impl KillTestInbox {
    /// Receives envelopes until the relay dies or `all` have arrived.
    async fn receive(
        &mut self,
        url: &str,
        team: &Hash,
        machine: &SimTeamDevice,
        all: Option<&BTreeSet<Ulid>>,
    ) -> Result<(), LoadgenError> {
        let mut socket = login(url, team, machine).await?;
        let mut unproven = Vec::new();
        let mut asked: VecDeque<Vec<Ulid>> = VecDeque::new();
        while all.is_none_or(|all| !all.is_subset(&self.seen)) {
            match next_frame(&mut socket).await? {
                RelayFrame::Deliver(deliver) => {
                    let head = deliver.head().map_err(|_| "a delivery without its head")?;
                    if self.settled.contains(&head.id) {
                        self.violations
                            .push("delivered again after its ack was on disk".to_owned());
                    } else if self.seen.insert(head.id) {
                        self.firsts.push(head.id);
                    } else {
                        self.again += 1;
                    }
                    let ack = text::recv_ack(&head.id, head.from.as_ref());
                    socket.feed(Message::text(ack)).await?;
                    unproven.push(head.id);
                    if unproven.len() >= PROOF {
                        // The relay sends a pong only after it has committed everything received
                        // before the ping.
                        socket.feed(Message::text(r#"{"t":"ping"}"#)).await?;
                        asked.push_back(std::mem::take(&mut unproven));
                    }
                    socket.flush().await?;
                }
                // An ack was not stored, so the next pong proves nothing.
                RelayFrame::Nack(_) | RelayFrame::Error(_) => break,
                RelayFrame::Pong(_) => {
                    self.settled.extend(asked.pop_front().into_iter().flatten());
                }
                _ => {}
            }
        }
        Ok(())
    }
}
