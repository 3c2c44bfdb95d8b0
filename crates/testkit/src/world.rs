//! Daemons and a relay in one process: real engines over real stores, in a simulated environment.
//!
//! The world owns the devices, their clocks and disks, the network and the daemons' local sockets.
//! It makes no decisions: a [`SimScenario`](crate::scenario::SimScenario) supplies the client requests
//! and the faults. The world executes them and checks the per-step invariants ([`InvariantChecker`]).

mod daemon;
mod directory;
mod files;
mod homes;
mod host;
mod hosted_relay;
mod invariants;
mod mail_loss;
mod misbehavior;
mod persons;
mod records;
mod relay;
mod removals;
mod sealing;
mod tap;

use crate::clock::SimClock;
use crate::event_queue::{SimEventQueue, SimTimeMs};
use crate::network::{InTransitEvent, SimLinkId, SimNetwork};
use crate::rng::SimRng;
use messaging_core::testing::SeededRandom;
use messaging_core::time::Ms;
use messaging_directory_client::{IssuerHttpResponse, WebRequestId};
use messaging_relay_engine::RelayBackgroundJob;
use messaging_store::FaultPlan;
use std::collections::BTreeMap;
use std::sync::Arc;

pub use daemon::SimDaemon;
pub use directory::SimExternalServices;
pub use files::{FileFault, SimHomeFiles};
pub use homes::HomeCopy;
pub(crate) use hosted_relay::HostCopy;
pub use invariants::InvariantChecker;
pub use misbehavior::{OldDirectory, SimMisbehaviorKind};
pub(crate) use persons::{SimConsentGrant, StoredGrantSnapshot, restricting};
pub(crate) use records::pieces;
pub use relay::SimRelay;
pub use sealing::{SealingCoverageCase, SealingKeyKind};
pub(crate) use tap::TappedOutput;

/// One process of the world.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SimProcessId {
    /// The relay.
    Relay,
    /// The daemon of the device with this index.
    Daemon(usize),
    /// The relay with this index, which a daemon runs.
    HostedRelay(usize),
}

impl SimProcessId {
    const fn of_relay(relay: usize) -> Self {
        if relay == SERVER { Self::Relay } else { Self::HostedRelay(relay) }
    }

    const fn index(self) -> SimProcessIndex {
        match self {
            Self::Relay => SimProcessIndex::Relay(SERVER),
            Self::HostedRelay(relay) => SimProcessIndex::Relay(relay),
            Self::Daemon(machine) => SimProcessIndex::Daemon(machine),
        }
    }
}

/// A process's place among the world's relays or its daemons.
enum SimProcessIndex {
    Relay(usize),
    Daemon(usize),
}

/// The index of the relay at [`RELAY_URL`].
const SERVER: usize = 0;

/// A client's connection to a daemon's socket.
pub type SimClientId = u64;

/// How a process dies in the middle of its work.
#[derive(Clone, Copy, Debug)]
pub struct SimCrashPlan {
    /// The number of queued inputs that are handled before the crash.
    pub inputs: usize,
    /// The number of the committed turn's outputs that are carried out before the crash.
    pub effects: usize,
    /// Whether connections drop without a close, as on power loss.
    pub silent: bool,
}

/// An event that the world reports to the scenario.
#[derive(Debug)]
pub enum SimObservation {
    /// A process is up.
    Up(SimProcessId),
    /// A process ended.
    Down(SimProcessId),
    /// A client received a line.
    Line(SimClientId, Arc<str>),
    /// A client's connection is gone.
    Hung(SimClientId),
    /// A reminder that the scenario had set.
    Reminder(u64),
    /// An internal event that the scenario can ignore.
    Nothing,
}

#[derive(Debug)]
enum SimWorldEvent {
    Carried(InTransitEvent),
    Turn(SimProcessId, u32),
    Tick(SimProcessId, u32, SimTimeMs),
    Start(SimProcessId),
    Written(usize, u32),
    Asked(SimClientId, Vec<u8>),
    Left(SimClientId),
    Line(SimClientId, Arc<str>),
    Hung(SimClientId),
    Reminder(u64),
    /// A background job of the directory completes.
    BackgroundJob(u32, Box<RelayBackgroundJob>),
    /// The account service's response to a daemon, or `None` on failure.
    Web(usize, u32, WebRequestId, Option<IssuerHttpResponse>),
}

impl From<InTransitEvent> for SimWorldEvent {
    fn from(carried: InTransitEvent) -> Self {
        Self::Carried(carried)
    }
}

/// Daemons, a relay, and what is between them.
pub struct SimWorld {
    seed: u64,
    agenda: SimEventQueue<SimWorldEvent>,
    rng: SimRng,
    network: SimNetwork,
    relays: Vec<SimRelay>,
    /// The relay of each connection that does not lead to the server.
    hosted_links: BTreeMap<SimLinkId, usize>,
    /// Whether daemons and relays are not told who hosts, or of a duplicate, as before version 0.6.0.
    pub(crate) hosts_are_unaware: bool,
    /// The directory's external services. Set only if the relay is a key directory.
    outside: Option<SimExternalServices>,
    /// How the directory lies.
    lie: Option<SimMisbehaviorKind>,
    daemons: Vec<SimDaemon>,
    clients: u64,
    /// The per-step invariant checker and its violations.
    pub watch: InvariantChecker,
    trace: Option<fn(&str)>,
    tap: Option<tap::OutputTap>,
    steps: u64,
    fingerprint: u64,
}

/// The URL that every daemon connects to.
pub const RELAY_URL: &str = "ws://127.0.0.1:8080/v1/connect";
/// The relay's origin.
pub const RELAY_ORIGIN: &str = "ws://127.0.0.1:8080";

/// More events than any run needs. Reaching this limit indicates an infinite loop.
const MOST_STEPS: u64 = 3_000_000;

impl SimWorld {
    /// An empty world: a relay that is not up yet, and no daemon.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            seed,
            agenda: SimEventQueue::new(),
            rng: SimRng::stream(seed, 1),
            network: SimNetwork::new(SimRng::stream(seed, 2)),
            relays: vec![SimRelay::new(RELAY_ORIGIN)],
            hosted_links: BTreeMap::new(),
            hosts_are_unaware: false,
            outside: None,
            lie: None,
            daemons: Vec::new(),
            clients: 0,
            watch: InvariantChecker::default(),
            trace: None,
            tap: None,
            steps: 0,
            fingerprint: 0xCBF2_9CE4_8422_2325,
        }
    }

    /// Logs every step to `trace`.
    pub fn set_trace(&mut self, trace: fn(&str)) {
        self.trace = Some(trace);
    }

    /// Returns the time since the simulation started, in ms.
    #[must_use]
    pub fn now(&self) -> SimTimeMs {
        self.agenda.now()
    }

    /// How many events have been handled.
    #[must_use]
    pub fn steps(&self) -> u64 {
        self.steps
    }

    /// Returns a hash of all output so far and its timing. It is identical for two runs of the same
    /// seed.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    /// The relay.
    #[must_use]
    pub fn relay(&self) -> &SimRelay {
        &self.relays[SERVER]
    }

    /// Returns the daemons, by device index.
    #[must_use]
    pub fn daemons(&self) -> &[SimDaemon] {
        &self.daemons
    }

    /// The network.
    pub fn network_mut(&mut self) -> &mut SimNetwork {
        &mut self.network
    }

    /// Returns a device's wall clock time, if its daemon is up.
    #[must_use]
    pub fn wall(&self, machine: usize) -> Option<Ms> {
        let daemon = self.daemons.get(machine).filter(|daemon| daemon.is_up())?;
        Some(daemon.host.clock.read(self.agenda.now()).wall)
    }

    /// Adds a device whose wall clock is `offset` ms ahead. Its daemon is not started.
    pub fn add_machine(&mut self, offset: i64) -> usize {
        self.daemons.push(SimDaemon::new(SimClock::new(offset)));
        self.daemons.len() - 1
    }

    /// Starts a process `delay` ms from now; one that is up already is left alone.
    pub fn start(&mut self, process: SimProcessId, delay: u64) {
        self.agenda.after(delay, SimWorldEvent::Start(process));
    }

    /// Whether a process is up.
    #[must_use]
    pub fn is_up(&self, process: SimProcessId) -> bool {
        match process.index() {
            SimProcessIndex::Relay(relay) => self.relays[relay].is_up(),
            SimProcessIndex::Daemon(machine) => {
                self.daemons.get(machine).is_some_and(SimDaemon::is_up)
            }
        }
    }

    /// Crashes a process: immediately if it has no queued input, otherwise in its next turn.
    pub fn crash(&mut self, process: SimProcessId, crash: SimCrashPlan) {
        let waits = match process.index() {
            SimProcessIndex::Relay(relay) => self.relays[relay].host.schedule_crash(crash),
            SimProcessIndex::Daemon(machine) => self
                .daemons
                .get_mut(machine)
                .is_some_and(|daemon| daemon.host.schedule_crash(crash)),
        };
        if !waits {
            self.die(process, crash.silent);
        }
    }

    /// Asks a process to stop gracefully.
    pub fn stop(&mut self, process: SimProcessId) {
        match process.index() {
            SimProcessIndex::Relay(relay) => {
                self.relay_input(relay, messaging_relay_engine::RelayInput::Stop)
            }
            SimProcessIndex::Daemon(machine) => {
                self.daemon_input(machine, messaging_daemon_engine::DaemonInput::Stop);
            }
        }
    }

    /// Makes chosen writes of a process's store fail from now on.
    pub fn set_faults(&mut self, process: SimProcessId, faults: FaultPlan) {
        match process.index() {
            SimProcessIndex::Relay(relay) => self.relays[relay].host.set_faults(faults),
            SimProcessIndex::Daemon(machine) => {
                if let Some(daemon) = self.daemons.get_mut(machine) {
                    daemon.host.set_faults(faults);
                }
            }
        }
    }

    /// Fills a daemon's disk after `steps` more writes and commits.
    pub fn fill_disk(&mut self, machine: usize, steps: u64) {
        self.watch.store_faults = true;
        self.set_faults(SimProcessId::Daemon(machine), FaultPlan::full_disk(steps));
    }

    /// Ends a daemon's storage faults.
    pub fn free_disk(&mut self, machine: usize) {
        self.set_faults(SimProcessId::Daemon(machine), FaultPlan::none());
    }

    /// Makes the next write of a daemon's key or configuration file fail.
    pub fn set_file_fault(&mut self, machine: usize, fault: Option<FileFault>) {
        if let Some(daemon) = self.daemons.get_mut(machine) {
            daemon.files.fault = fault;
        }
    }

    /// Sets a process's wall clock `offset` ms ahead of the true time.
    pub fn set_clock(&mut self, process: SimProcessId, offset: i64) {
        match process.index() {
            SimProcessIndex::Relay(relay) => self.relays[relay].host.clock.set(offset),
            SimProcessIndex::Daemon(machine) => {
                if let Some(daemon) = self.daemons.get_mut(machine) {
                    daemon.host.clock.set(offset);
                }
            }
        }
    }

    /// Breaks all current connections of a device.
    pub fn cut(&mut self, machine: usize) {
        let links: Vec<_> = self
            .network
            .open_links_at(crate::network::SimLinkEnd::Daemon)
            .filter(|link| self.network.machine(*link) == Some(machine))
            .collect();
        for link in links {
            self.note(|| format!("network: connection {link} of machine {machine} breaks"));
            self.network.cut(&mut self.agenda, link);
        }
    }

    /// Partitions a device from the relay, or heals the partition.
    pub fn set_cut_off(&mut self, machine: usize, cut_off: bool) {
        self.network.set_cut_off(&mut self.agenda, machine, cut_off);
    }

    /// Sets a reminder `delay` ms from now.
    pub fn remind(&mut self, delay: u64, what: u64) {
        self.agenda.after(delay, SimWorldEvent::Reminder(what));
    }

    /// Handles the next event. If none is due by `until`, advances to that time and returns `None`.
    pub fn next(&mut self, until: SimTimeMs) -> Option<SimObservation> {
        let event = self.agenda.next(until)?;
        self.steps += 1;
        if self.steps == MOST_STEPS {
            self.watch.violation("runs away: more events than any run needs");
        }
        if self.steps >= MOST_STEPS {
            return None;
        }
        Some(self.handle_event(event))
    }

    fn handle_event(&mut self, event: SimWorldEvent) -> SimObservation {
        match event {
            SimWorldEvent::Carried(carried) => self.carried(carried),
            SimWorldEvent::Turn(process, life) => {
                return match process.index() {
                    SimProcessIndex::Relay(relay) => self.relay_turn(relay, life),
                    SimProcessIndex::Daemon(machine) => self.daemon_turn(machine, life),
                };
            }
            SimWorldEvent::Tick(process, life, at) => self.on_tick(process, life, at),
            SimWorldEvent::Start(process) => return self.start_process(process),
            SimWorldEvent::Written(machine, life) => self.file_written(machine, life),
            SimWorldEvent::Asked(client, line) => self.client_asked(client, &line),
            SimWorldEvent::Left(client) => self.client_left(client),
            SimWorldEvent::Line(client, line) => return SimObservation::Line(client, line),
            SimWorldEvent::Hung(client) => return SimObservation::Hung(client),
            SimWorldEvent::Reminder(what) => return SimObservation::Reminder(what),
            SimWorldEvent::BackgroundJob(life, job) => self.finish_background_job(life, *job),
            SimWorldEvent::Web(machine, life, id, answer) => {
                self.web_answers(machine, life, id, answer)
            }
        }
        SimObservation::Nothing
    }

    fn carried(&mut self, carried: InTransitEvent) {
        if !self.network.arrives(&carried) {
            return;
        }
        match carried.to {
            crate::network::SimLinkEnd::Relay => self.arrives_at_relay(carried),
            crate::network::SimLinkEnd::Daemon => self.arrives_at_daemon(carried),
        }
    }

    fn on_tick(&mut self, process: SimProcessId, life: u32, at: SimTimeMs) {
        match process.index() {
            SimProcessIndex::Relay(relay) if self.relays[relay].host.expects_tick(life, at) => {
                self.relay_input(relay, messaging_relay_engine::RelayInput::Tick);
            }
            SimProcessIndex::Daemon(machine) => {
                let expected = self
                    .daemons
                    .get_mut(machine)
                    .is_some_and(|daemon| daemon.host.expects_tick(life, at));
                if expected {
                    self.daemon_input(machine, messaging_daemon_engine::DaemonInput::Tick);
                }
            }
            SimProcessIndex::Relay(_) => {}
        }
    }

    fn start_process(&mut self, process: SimProcessId) -> SimObservation {
        if self.is_up(process) {
            return SimObservation::Nothing;
        }
        self.note(|| format!("{process:?}: starts"));
        match process.index() {
            SimProcessIndex::Relay(relay) => self.relay_starts(relay),
            SimProcessIndex::Daemon(machine) => self.daemon_starts(machine),
        }
        if self.is_up(process) { SimObservation::Up(process) } else { SimObservation::Nothing }
    }

    /// Kills a process immediately.
    fn die(&mut self, process: SimProcessId, silent: bool) {
        self.note(|| format!("{process:?}: dies{}", if silent { " silently" } else { "" }));
        match process.index() {
            SimProcessIndex::Relay(relay) => self.relay_dies(relay, silent),
            SimProcessIndex::Daemon(machine) => self.daemon_dies(machine, silent),
        }
    }

    /// Returns the random generator for one incarnation of a process.
    fn rng(&self, process: SimProcessId, life: u32) -> SeededRandom {
        let number = match process.index() {
            SimProcessIndex::Relay(relay) => 1_000 * relay as u64,
            SimProcessIndex::Daemon(machine) => 1 + machine as u64,
        };
        let mut rng = SimRng::stream(self.seed, 1_000 + number * 1_000_000 + u64::from(life));
        SeededRandom::new(rng.roll())
    }

    /// Mixes `text` and the current time into the fingerprint (FNV-1a).
    fn record(&mut self, text: &str) {
        for byte in self.agenda.now().to_le_bytes().iter().chain(text.as_bytes()) {
            self.fingerprint = (self.fingerprint ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01B3);
        }
    }

    pub(crate) fn note(&self, line: impl FnOnce() -> String) {
        if let Some(trace) = self.trace {
            trace(&format!("{:>9} {}", self.agenda.now(), line()));
        }
    }
}
