//! Chaos test: kills two persons' real daemons and their real relay while their agents exchange
//! messages.
//! Spec: §7 "Store failures", §8.4, §6.1, §5
//!
//! In every round, some processes get `kill -9` at a random moment and are restarted. At the end,
//! every accepted message must be in its recipient's inbox exactly once and shown at most once, and
//! every stage reported to a sender must be true. Timing depends on the OS, so a seed reproduces
//! which processes are killed and what is sent, but not the exact run.

mod agent;
mod invariants;
pub mod lifecycle;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{fmt, thread};

use serde_json::{Value, json};

pub use crate::programs::TestRunError;
use crate::programs::{BlockingAdminClient, DaemonProcess, RelayProcess, WAIT_TIMEOUT, until};
use crate::rng::SimRng;
use agent::ChaosAgent;
use invariants::ChaosParticipant;

/// The parameters of a run.
#[derive(Clone, Debug)]
pub struct ChaosTestPlan {
    /// The executable that can run as any of the programs.
    pub executable: PathBuf,
    /// An empty folder with a short path.
    pub folder: PathBuf,
    /// The number of kill rounds.
    pub rounds: u32,
    /// The seed that chooses the victims and the messages sent between kills.
    pub seed: u64,
}

/// The results of a run.
#[derive(Clone, Debug, Default)]
pub struct ChaosTestReport {
    /// Kill counts for the relay, the first daemon and the second daemon.
    pub kills: [u32; 3],
    /// Messages that were accepted.
    pub accepted: usize,
    /// The number of accepted messages that were read.
    pub read: usize,
    /// The number of messages that were replies.
    pub replied: usize,
    /// The number of invites whose outcome the admin received.
    pub invites: usize,
    /// The number of times an agent lost its connection.
    pub hang_ups: u32,
    /// The number of calls retried because the response was lost.
    pub lost_answers: u32,
    /// The invariant violations found.
    pub violations: Vec<String>,
    /// The duration of the run.
    pub took: Duration,
}

impl fmt::Display for ChaosTestReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [relay, first, second] = self.kills;
        write!(
            f,
            "{} kills (relay {relay}, daemons {first} and {second}), {} messages accepted, {} read, {} answers, {} invites, \
             {} broken connections, {} lost answers, {:.1} s; {} violations",
            relay + first + second,
            self.accepted,
            self.read,
            self.replied,
            self.invites,
            self.hang_ups,
            self.lost_answers,
            self.took.as_secs_f64(),
            self.violations.len()
        )
    }
}

/// Runs a plan, reporting each round to `tell`.
///
/// Errors: a process failed to start, a wait timed out, or a program exited on its own. Invariant
/// violations go in the report instead.
pub fn run(
    plan: &ChaosTestPlan,
    mut tell: impl FnMut(&str),
) -> Result<ChaosTestReport, TestRunError> {
    let began = Instant::now();
    let mut cluster = ChaosTestCluster::start_team(plan)?;
    let mut rng = SimRng::stream(plan.seed, 1);
    let orders = [ChaosAgentControl::default(), ChaosAgentControl::default()];
    let mut kills = [0; 3];
    let (killed, ledgers) = thread::scope(|scope| {
        let agents: Vec<_> = (0..2)
            .zip(&orders)
            .map(|(who, orders)| {
                let agent = ChaosAgent::new(who, cluster.daemons[who].home(), plan.seed);
                scope.spawn(move || agent.work(orders))
            })
            .collect();
        let killed = (0..plan.rounds).try_for_each(|round| {
            let victims = cluster.round(&mut rng, &orders)?;
            for (count, victim) in kills.iter_mut().zip(victims) {
                *count += u32::from(victim);
            }
            tell(&format!("round {}: {}", round + 1, victim_names(victims)));
            Ok::<_, TestRunError>(())
        });
        // Stop the agents even after a failure, because the thread scope waits for them.
        for order in &orders {
            order.stop(killed.is_err());
        }
        let ledgers: Vec<_> = agents.into_iter().map(thread::ScopedJoinHandle::join).collect();
        (killed, ledgers)
    });
    killed?;
    let mut sides = Vec::new();
    for (ledger, daemon) in ledgers.into_iter().zip(&cluster.daemons) {
        let ledger = ledger.map_err(|_| "an agent panicked")??;
        sides.push(ChaosParticipant::new(ledger, daemon.ipc()?)?);
    }
    tell("everything is up; what was accepted has to arrive");
    let mut report = invariants::settle_and_verify(sides)?;
    for daemon in &mut cluster.daemons {
        daemon.stop()?;
    }
    cluster.relay.stop()?;
    report.kills = kills;
    report.took = began.elapsed();
    Ok(report)
}

/// Instructions for a running agent.
#[derive(Debug, Default)]
struct ChaosAgentControl {
    /// The total number of messages that the agent has been told to send so far.
    to_send: AtomicUsize,
    /// Whether to stop once those messages are sent.
    finish: AtomicBool,
    /// Stop immediately.
    abort: AtomicBool,
}

impl ChaosAgentControl {
    fn send(&self, more: usize) {
        self.to_send.fetch_add(more, Ordering::Relaxed);
    }

    fn stop(&self, at_once: bool) {
        self.abort.store(at_once, Ordering::Relaxed);
        self.finish.store(true, Ordering::Relaxed);
    }
}

/// The three processes under test: the relay and two daemons.
struct ChaosTestCluster {
    relay: RelayProcess,
    daemons: [DaemonProcess; 2],
}

/// Each person's name and device label.
const PERSONS: [(&str, &str); 2] = [("alice", "laptop"), ("bob", "desk")];
/// The name of each person's only session.
const SESSION: &str = "api";

impl ChaosTestCluster {
    /// Starts all processes and creates a team of the two devices.
    fn start_team(plan: &ChaosTestPlan) -> Result<Self, TestRunError> {
        let ChaosTestPlan { executable, folder, .. } = plan;
        let relay = RelayProcess::start(executable, &folder.join("relay.db"), &[])?;
        let daemon = |name| DaemonProcess::start(executable, &folder.join(name));
        let daemons = [daemon("a")?, daemon("b")?];
        let [alice, bob] = [daemons[0].ipc()?, daemons[1].ipc()?].map(OneShotIpcClient);
        let [(founder, laptop), (guest, desk)] = PERSONS;
        alice.call(
            "team.create",
            &json!({"relay": relay.url(), "team": "chaos", "person": founder, "label": laptop}),
        )?;
        let invited =
            OneShotIpcClient(daemons[0].ipc()?).call("team.invite", &json!({"person": guest}))?;
        bob.call("team.join", &json!({"ticket": invited["ticket"], "label": desk}))?;
        // Let the two message each other without approval.
        for (daemon, other) in daemons.iter().zip([guest, founder]) {
            let mut ipc = daemon.ipc()?;
            let open = json!({"subject": {"person": other}, "ask": "open"});
            until("the other person", WAIT_TIMEOUT, || {
                Ok(ipc.call("grant.set", &open)?.is_ok().then_some(()))
            })?;
        }
        for (who, daemon) in daemons.iter().enumerate() {
            OneShotIpcClient(daemon.ipc()?).call("session.register", &agent::registration(who))?;
        }
        Ok(Self { relay, daemons })
    }

    /// Lets the agents send, kills processes at a random moment, and restarts them.
    fn round(
        &mut self,
        rng: &mut SimRng,
        orders: &[ChaosAgentControl; 2],
    ) -> Result<[bool; 3], TestRunError> {
        // Half of the kills hit a settled system. The others hit while it is still recovering from
        // the last round.
        if rng.chance(50) {
            self.wait_for_links()?;
        }
        for order in orders {
            order.send(usize::try_from(rng.between(1, 3))?);
        }
        // This sleep only randomizes the moment of the kill.
        thread::sleep(Duration::from_micros(rng.below(120_000)));
        let victims = victims(rng);
        let [relay, first, second] = victims;
        if relay {
            self.relay.kill()?;
        }
        for (daemon, _) in self.daemons.iter_mut().zip([first, second]).filter(|(_, is)| *is) {
            daemon.kill()?;
        }
        // The survivors keep sending while their peers are down.
        thread::sleep(Duration::from_micros(rng.below(100_000)));
        for (daemon, _) in self.daemons.iter_mut().zip([first, second]).filter(|(_, is)| *is) {
            daemon.restart()?;
        }
        if relay {
            self.relay.restart()?;
            self.wake()?;
        }
        Ok(victims)
    }

    /// Makes the daemons reconnect to the relay now. Their backoff is not under test.
    fn wake(&self) -> Result<(), TestRunError> {
        for daemon in &self.daemons {
            OneShotIpcClient(daemon.ipc()?).call("daemon.woke", &json!({}))?;
        }
        Ok(())
    }

    fn wait_for_links(&self) -> Result<(), TestRunError> {
        for daemon in &self.daemons {
            let mut ipc = daemon.ipc()?;
            until("a link to the relay", WAIT_TIMEOUT, || {
                let health = ipc.call("daemon.health", &json!({}))??;
                Ok((health["relay"] == "connected").then_some(()))
            })?;
        }
        Ok(())
    }
}

/// Chooses which of the relay, the first daemon and the second daemon to kill. Usually only one.
fn victims(rng: &mut SimRng) -> [bool; 3] {
    match rng.below(10) {
        0..=2 => [true, false, false],
        3..=5 => [false, true, false],
        6..=7 => [false, false, true],
        8 => [false, true, true],
        _ => [true, true, true],
    }
}

fn victim_names(victims: [bool; 3]) -> String {
    let names: Vec<_> = ["relay", PERSONS[0].0, PERSONS[1].0]
        .into_iter()
        .zip(victims)
        .filter_map(|(name, is)| is.then_some(name))
        .collect();
    format!("killed {}", names.join(", "))
}

/// One call on a connection of its own.
struct OneShotIpcClient(BlockingAdminClient);

impl OneShotIpcClient {
    fn call(mut self, method: &str, params: &Value) -> Result<Value, TestRunError> {
        Ok(self.0.call(method, params)?.map_err(|refused| format!("{method}: {refused}"))?)
    }
}

/// Creates a private folder for a run, with a path short enough for a Unix socket inside it.
///
/// Errors: the folder could not be created.
pub fn folder() -> Result<tempfile::TempDir, TestRunError> {
    let base = messaging_runtime::files::short_temp_dir();
    Ok(tempfile::Builder::new().prefix("chaos-").tempdir_in(base)?)
}
