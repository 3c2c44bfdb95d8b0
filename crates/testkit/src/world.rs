//! Daemons and a relay in one process: real engines over real stores, in a simulated environment.
//!
//! The world owns the devices, their clocks and disks, the network and the daemons' local sockets.
//! It makes no decisions: a [`Scenario`](crate::scenario::Scenario) supplies the client requests
//! and the faults. The world executes them and checks the per-step invariants ([`Watch`]).

mod daemon;
mod directory;
mod files;
mod homes;
mod lies;
mod persons;
mod records;
mod relay;
mod removals;
mod sealing;
mod watch;

use crate::agenda::{Agenda, At};
use crate::clock::Clock;
use crate::dice::Dice;
use crate::network::{Carried, Network};
use messaging_core::testing::SeededRandom;
use messaging_core::time::Ms;
use messaging_directory_client::{IssuerHttpResponse, WebRequestId};
use messaging_relay_engine::RelayBackgroundJob;
use messaging_store::FaultPlan;
use std::sync::Arc;

pub use daemon::DaemonHost;
pub use directory::Outside;
pub use files::{FileFault, Files};
pub use homes::HomeCopy;
pub use lies::{Lie, OldDirectory};
pub(crate) use persons::{Grant, Said, restricting};
pub(crate) use records::pieces;
pub use relay::RelayHost;
pub use sealing::{Mix, Sealing};
pub use watch::Watch;

/// One process of the world.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Party {
    /// The relay.
    Relay,
    /// The daemon of the device with this index.
    Daemon(usize),
}

/// A client's connection to a daemon's socket.
pub type ClientId = u64;

/// How a process dies in the middle of its work.
#[derive(Clone, Copy, Debug)]
pub struct Crash {
    /// The number of queued inputs that are handled before the crash.
    pub inputs: usize,
    /// The number of the committed turn's outputs that are carried out before the crash.
    pub effects: usize,
    /// Whether connections drop without a close, as on power loss.
    pub silent: bool,
}

/// An event that the world reports to the scenario.
#[derive(Debug)]
pub enum Happened {
    /// A process is up.
    Up(Party),
    /// A process ended.
    Down(Party),
    /// A client received a line.
    Line(ClientId, Arc<str>),
    /// A client's connection is gone.
    Hung(ClientId),
    /// A reminder that the scenario had set.
    Reminder(u64),
    /// An internal event that the scenario can ignore.
    Nothing,
}

#[derive(Debug)]
enum Event {
    Carried(Carried),
    Turn(Party, u32),
    Tick(Party, u32, At),
    Start(Party),
    Written(usize, u32),
    Asked(ClientId, Vec<u8>),
    Left(ClientId),
    Line(ClientId, Arc<str>),
    Hung(ClientId),
    Reminder(u64),
    /// An external job (errand) of the directory completes.
    Errand(u32, Box<RelayBackgroundJob>),
    /// The account service's response to a daemon, or `None` on failure.
    Web(usize, u32, WebRequestId, Option<IssuerHttpResponse>),
}

impl From<Carried> for Event {
    fn from(carried: Carried) -> Self {
        Self::Carried(carried)
    }
}

/// Daemons, a relay, and what is between them.
pub struct World {
    seed: u64,
    agenda: Agenda<Event>,
    dice: Dice,
    network: Network,
    relay: RelayHost,
    /// The directory's external services. Set only if the relay is a key directory.
    outside: Option<Outside>,
    /// How the directory lies.
    lie: Option<Lie>,
    daemons: Vec<DaemonHost>,
    clients: u64,
    /// The per-step invariant checker and its violations.
    pub watch: Watch,
    trace: Option<fn(&str)>,
    steps: u64,
    fingerprint: u64,
}

/// The URL that every daemon connects to.
pub const RELAY_URL: &str = "ws://127.0.0.1:8080/v1/connect";
/// The relay's origin.
pub const RELAY_ORIGIN: &str = "ws://127.0.0.1:8080";

/// More events than any run needs. Reaching this limit indicates an infinite loop.
const MOST_STEPS: u64 = 3_000_000;

impl World {
    /// An empty world: a relay that is not up yet, and no daemon.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            seed,
            agenda: Agenda::new(),
            dice: Dice::stream(seed, 1),
            network: Network::new(Dice::stream(seed, 2)),
            relay: RelayHost::new(),
            outside: None,
            lie: None,
            daemons: Vec::new(),
            clients: 0,
            watch: Watch::default(),
            trace: None,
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
    pub fn now(&self) -> At {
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
    pub fn relay(&self) -> &RelayHost {
        &self.relay
    }

    /// Returns the daemons, by device index.
    #[must_use]
    pub fn daemons(&self) -> &[DaemonHost] {
        &self.daemons
    }

    /// The network.
    pub fn network_mut(&mut self) -> &mut Network {
        &mut self.network
    }

    /// Returns a device's wall clock time, if its daemon is up.
    #[must_use]
    pub fn wall(&self, machine: usize) -> Option<Ms> {
        let daemon = self.daemons.get(machine).filter(|daemon| daemon.is_up())?;
        Some(daemon.clock.read(self.agenda.now()).wall)
    }

    /// Adds a device whose wall clock is `offset` ms ahead. Its daemon is not started.
    pub fn add_machine(&mut self, offset: i64) -> usize {
        self.daemons.push(DaemonHost::new(Clock::new(offset)));
        self.daemons.len() - 1
    }

    /// Starts a process `delay` ms from now; one that is up already is left alone.
    pub fn start(&mut self, party: Party, delay: u64) {
        self.agenda.after(delay, Event::Start(party));
    }

    /// Whether a process is up.
    #[must_use]
    pub fn is_up(&self, party: Party) -> bool {
        match party {
            Party::Relay => self.relay.is_up(),
            Party::Daemon(machine) => self.daemons.get(machine).is_some_and(DaemonHost::is_up),
        }
    }

    /// Crashes a process: immediately if it has no queued input, otherwise in its next turn.
    pub fn crash(&mut self, party: Party, crash: Crash) {
        let waits = match party {
            Party::Relay => self.relay.doom(crash),
            Party::Daemon(machine) => {
                self.daemons.get_mut(machine).is_some_and(|daemon| daemon.doom(crash))
            }
        };
        if !waits {
            self.die(party, crash.silent);
        }
    }

    /// Asks a process to stop gracefully.
    pub fn stop(&mut self, party: Party) {
        match party {
            Party::Relay => self.relay_input(messaging_relay_engine::RelayInput::Stop),
            Party::Daemon(machine) => {
                self.daemon_input(machine, messaging_daemon_engine::DaemonInput::Stop);
            }
        }
    }

    /// Makes chosen writes of a process's store fail from now on.
    pub fn set_faults(&mut self, party: Party, faults: FaultPlan) {
        match party {
            Party::Relay => self.relay.set_faults(faults),
            Party::Daemon(machine) => {
                if let Some(daemon) = self.daemons.get_mut(machine) {
                    daemon.set_faults(faults);
                }
            }
        }
    }

    /// Makes the next write of a daemon's key or configuration file fail.
    pub fn set_file_fault(&mut self, machine: usize, fault: Option<FileFault>) {
        if let Some(daemon) = self.daemons.get_mut(machine) {
            daemon.files.fault = fault;
        }
    }

    /// Sets a process's wall clock `offset` ms ahead of the true time.
    pub fn set_clock(&mut self, party: Party, offset: i64) {
        match party {
            Party::Relay => self.relay.clock.set(offset),
            Party::Daemon(machine) => {
                if let Some(daemon) = self.daemons.get_mut(machine) {
                    daemon.clock.set(offset);
                }
            }
        }
    }

    /// Breaks all current connections of a device.
    pub fn cut(&mut self, machine: usize) {
        let links: Vec<_> = self
            .network
            .believed(crate::network::End::Daemon)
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
        self.agenda.after(delay, Event::Reminder(what));
    }

    /// Handles the next event. If none is due by `until`, advances to that time and returns `None`.
    pub fn next(&mut self, until: At) -> Option<Happened> {
        let event = self.agenda.next(until)?;
        self.steps += 1;
        if self.steps == MOST_STEPS {
            self.watch.violation("runs away: more events than any run needs");
        }
        if self.steps >= MOST_STEPS {
            return None;
        }
        Some(self.happen(event))
    }

    fn happen(&mut self, event: Event) -> Happened {
        match event {
            Event::Carried(carried) => self.carried(carried),
            Event::Turn(Party::Relay, life) => return self.relay_turn(life),
            Event::Turn(Party::Daemon(machine), life) => return self.daemon_turn(machine, life),
            Event::Tick(party, life, at) => self.ticked(party, life, at),
            Event::Start(party) => return self.come_up(party),
            Event::Written(machine, life) => self.file_written(machine, life),
            Event::Asked(client, line) => self.client_asked(client, &line),
            Event::Left(client) => self.client_left(client),
            Event::Line(client, line) => return Happened::Line(client, line),
            Event::Hung(client) => return Happened::Hung(client),
            Event::Reminder(what) => return Happened::Reminder(what),
            Event::Errand(life, errand) => self.errand_ends(life, *errand),
            Event::Web(machine, life, id, answer) => self.web_answers(machine, life, id, answer),
        }
        Happened::Nothing
    }

    fn carried(&mut self, carried: Carried) {
        if !self.network.arrives(&carried) {
            return;
        }
        match carried.to {
            crate::network::End::Relay => self.arrives_at_relay(carried),
            crate::network::End::Daemon => self.arrives_at_daemon(carried),
        }
    }

    fn ticked(&mut self, party: Party, life: u32, at: At) {
        match party {
            Party::Relay if self.relay.expects_tick(life, at) => {
                self.relay_input(messaging_relay_engine::RelayInput::Tick);
            }
            Party::Daemon(machine) => {
                let expected = self
                    .daemons
                    .get_mut(machine)
                    .is_some_and(|daemon| daemon.expects_tick(life, at));
                if expected {
                    self.daemon_input(machine, messaging_daemon_engine::DaemonInput::Tick);
                }
            }
            Party::Relay => {}
        }
    }

    fn come_up(&mut self, party: Party) -> Happened {
        if self.is_up(party) {
            return Happened::Nothing;
        }
        self.note(|| format!("{party:?}: starts"));
        match party {
            Party::Relay => self.relay_starts(),
            Party::Daemon(machine) => self.daemon_starts(machine),
        }
        if self.is_up(party) { Happened::Up(party) } else { Happened::Nothing }
    }

    /// Kills a process immediately.
    fn die(&mut self, party: Party, silent: bool) {
        self.note(|| format!("{party:?}: dies{}", if silent { " silently" } else { "" }));
        match party {
            Party::Relay => self.relay_dies(silent),
            Party::Daemon(machine) => self.daemon_dies(machine, silent),
        }
    }

    /// Returns the random generator for one incarnation of a process.
    fn rng(&self, party: Party, life: u32) -> SeededRandom {
        let number = match party {
            Party::Relay => 0,
            Party::Daemon(machine) => 1 + machine as u64,
        };
        let mut dice = Dice::stream(self.seed, 1_000 + number * 1_000_000 + u64::from(life));
        SeededRandom::new(dice.roll())
    }

    /// Mixes `text` and the current time into the fingerprint (FNV-1a).
    fn record(&mut self, text: &str) {
        for byte in self.agenda.now().to_le_bytes().iter().chain(text.as_bytes()) {
            self.fingerprint = (self.fingerprint ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01B3);
        }
    }

    fn note(&self, line: impl FnOnce() -> String) {
        if let Some(trace) = self.trace {
            trace(&format!("{:>9} {}", self.agenda.now(), line()));
        }
    }
}
