//! The simulated relay process: its event loop, connections and disk.

use super::host::SimHost;
use super::{SERVER, SimObservation, SimProcessId, SimWorld, SimWorldEvent};
use crate::clock::SimClock;
use crate::network::{InTransitEvent, SimLinkEnd, SimLinkId, SimNetworkEvent};
use messaging_core::ids::{MachineId, Nonce32};
use messaging_core::random;
use messaging_relay_engine::{
    ConnId, FramePreparer, GenesisPolicy, RelayEffect, RelayEngine, RelayEngineConfig, RelayInput,
    TEAM_RELAY, initial_meta_records,
};
use messaging_store::{MAX_BATCH, SqlStore, StoreReader, TurnLoop};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

/// The relay's process, up or down.
pub struct SimRelay {
    pub(super) host: SimHost<RelayEngine>,
    pub(super) origin: String,
    /// The device whose daemon runs it.
    pub(super) host_device: Option<MachineId>,
    connections: BTreeMap<SimLinkId, SimRelayConnection>,
}

struct SimRelayConnection {
    preparer: FramePreparer,
    /// Bytes that reached the other end since they were last reported.
    drained: usize,
}

impl SimRelay {
    pub(super) fn new(origin: &str) -> Self {
        Self {
            host: SimHost::new(
                SqlStore::open_in_memory(&TEAM_RELAY, &initial_meta_records(origin)).ok(),
                SimClock::default(),
            ),
            origin: origin.to_owned(),
            host_device: None,
            connections: BTreeMap::new(),
        }
    }

    /// Whether the process is up.
    #[must_use]
    pub fn is_up(&self) -> bool {
        self.host.engine.is_some()
    }

    /// Returns the committed rows, whether or not the process is up.
    #[must_use]
    pub fn rows(&self) -> Option<StoreReader<'_>> {
        self.host.rows()
    }
}

impl SimWorld {
    pub(super) fn relay_starts(&mut self, relay: usize) {
        let Some(disk) = self.relays[relay].host.disk.take() else { return };
        self.relays[relay].host.life += 1;
        self.relays[relay].host.clock.restart(self.agenda.now());
        let now = self.relays[relay].host.clock.read(self.agenda.now());
        let loaded = if self.outside.is_some() {
            self.load_directory(&disk, now)
        } else {
            let mut config = RelayEngineConfig::new(self.relays[relay].origin.as_str());
            if !self.hosts_are_unaware {
                config.host = self.relays[relay].host_device;
            }
            config.genesis = GenesisPolicy::Any;
            // A run creates teams far more often than people do.
            config.limits.team_creates_per_hour = 1_000;
            RelayEngine::load(config, disk.view(), now).map_err(|error| error.name().to_owned())
        };
        match loaded {
            Ok(engine) => {
                let rng = self.rng(SimProcessId::of_relay(relay), self.relays[relay].host.life);
                let mut engine = TurnLoop::new(disk, engine, rng);
                engine.set_faults(self.relays[relay].host.faults.clone());
                self.relays[relay].host.engine = Some(engine);
                self.relay_input(relay, RelayInput::Tick);
            }
            Err(error) => {
                self.watch.violation(format!("the relay does not start: {error}"));
                self.relays[relay].host.disk = Some(disk);
            }
        }
    }

    pub(super) fn relay_dies(&mut self, relay: usize, silent: bool) {
        if !self.relays[relay].host.die() {
            return;
        }
        self.relays[relay].connections.clear();
        let hosted_links = &self.hosted_links;
        let is_its_link = |link, _| hosted_links.get(&link).copied().unwrap_or(SERVER) == relay;
        self.network.on_process_died(&mut self.agenda, SimLinkEnd::Relay, is_its_link, silent);
    }

    fn relay_of(&self, link: SimLinkId) -> usize {
        self.hosted_links.get(&link).copied().unwrap_or(SERVER)
    }

    pub(super) fn relay_input(&mut self, relay: usize, input: RelayInput) {
        if self.relays[relay].host.engine.is_none() {
            return;
        }
        self.relays[relay].host.inbox.push(input);
        if !self.relays[relay].host.turn_due {
            self.relays[relay].host.turn_due = true;
            // Inputs that arrive while the engine is busy share its next commit.
            let busy = self.rng.below(4);
            self.agenda.after(
                busy,
                SimWorldEvent::Turn(SimProcessId::of_relay(relay), self.relays[relay].host.life),
            );
        }
    }

    pub(super) fn arrives_at_relay(&mut self, carried: InTransitEvent) {
        let conn = ConnId(carried.link);
        let relay = self.relay_of(carried.link);
        match carried.what {
            SimNetworkEvent::Open => {
                let nonce = Nonce32::from_bytes(&random::bytes(&mut self.rng));
                let host = u8::try_from(carried.machine).unwrap_or(u8::MAX);
                let address = IpAddr::V4(Ipv4Addr::new(127, 0, 1, host));
                let preparer = FramePreparer::new(&self.relays[relay].origin, nonce);
                self.relays[relay]
                    .connections
                    .insert(carried.link, SimRelayConnection { preparer, drained: 0 });
                self.relay_input(relay, RelayInput::Opened { conn, address, nonce });
            }
            SimNetworkEvent::Frame(text) => {
                let Some(connection) = self.relays[relay].connections.get_mut(&carried.link) else {
                    return;
                };
                let frame = connection.preparer.prepare(text.as_bytes());
                self.note(|| {
                    format!("relay hears on {}: {}", carried.link, truncate_for_trace(&text))
                });
                self.watch.relay_hears(carried.link, &text);
                self.relay_input(relay, RelayInput::Frame { conn, bytes: text.len(), frame });
            }
            SimNetworkEvent::Closed(_) | SimNetworkEvent::Refused => {
                self.relays[relay].connections.remove(&carried.link);
                self.relay_input(relay, RelayInput::Closed { conn });
            }
        }
    }

    /// Records that a frame from the relay was delivered, so its bytes have left the relay's send
    /// queue.
    pub(super) fn relay_drains(&mut self, link: SimLinkId, bytes: usize) {
        let relay = self.relay_of(link);
        let Some(connection) = self.relays[relay].connections.get_mut(&link) else { return };
        connection.drained += bytes;
        if connection.drained >= REPORT_BYTES {
            let bytes = std::mem::take(&mut connection.drained);
            self.relay_input(relay, RelayInput::Drained { conn: ConnId(link), bytes });
        }
    }

    pub(super) fn relay_turn(&mut self, relay: usize, life: u32) -> SimObservation {
        let process = SimProcessId::of_relay(relay);
        let host = &mut self.relays[relay].host;
        if host.life != life {
            return SimObservation::Nothing;
        }
        let Some(engine) = &mut host.engine else { return SimObservation::Nothing };
        host.turn_due = false;
        let doomed = host.doomed.take();
        let take = doomed.map_or(MAX_BATCH, |crash| crash.inputs).min(host.inbox.len());
        let inputs: Vec<RelayInput> = host.inbox.drain(..take).collect();
        let stops = inputs.iter().any(|input| matches!(input, RelayInput::Stop));
        let now = host.clock.read(self.agenda.now());
        let mut released: Vec<RelayEffect> = engine.run_turn(now, inputs).into_iter().collect();
        if let Some(crash) = doomed {
            released.truncate(crash.effects);
        }
        for out in released {
            self.apply_relay_effect(relay, out);
        }
        if let Some(crash) = doomed {
            self.die(process, crash.silent);
            return SimObservation::Down(process);
        }
        if stops {
            self.die(process, false);
            return SimObservation::Down(process);
        }
        self.relays[relay].host.schedule(process, &mut self.agenda);
        SimObservation::Nothing
    }

    fn apply_relay_effect(&mut self, relay: usize, out: RelayEffect) {
        match out {
            RelayEffect::Send { conn, text } => {
                self.note(|| format!("relay says on {}: {}", conn.0, truncate_for_trace(&text)));
                if let Some(rows) = self.relays[relay].rows() {
                    self.watch.check_relay_frame(conn.0, &text, &rows);
                }
                self.record(&text);
                let text = self.tamper_frame(text);
                self.network.send(&mut self.agenda, conn.0, SimLinkEnd::Relay, text);
            }
            RelayEffect::Close { conn, code } => {
                self.note(|| format!("relay closes {}: {code}", conn.0));
                self.relays[relay].connections.remove(&conn.0);
                let code = Some(code.number());
                self.network.close(&mut self.agenda, conn.0, SimLinkEnd::Relay, code);
                // The queued frames are already in flight, so the socket can close now.
                self.relay_input(relay, RelayInput::Closed { conn });
            }
            RelayEffect::Terminate { conn } => {
                self.relays[relay].connections.remove(&conn.0);
                self.network.close(&mut self.agenda, conn.0, SimLinkEnd::Relay, None);
            }
            RelayEffect::Log(event) => {
                self.note(|| format!("relay logs {event:?}"));
                self.watch.relay_logs(&event);
            }
            RelayEffect::BackgroundJob(job) => self.start_background_job(job),
            RelayEffect::Admitted { .. } | RelayEffect::Ready(_) => {}
        }
    }
}

/// The number of sent bytes after which the simulated I/O layer reports them to the engine as
/// drained.
const REPORT_BYTES: usize = 16_384;

/// The beginning of a line, for a trace.
pub(super) fn truncate_for_trace(text: &str) -> &str {
    let mut end = text.len().min(240);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text.get(..end).unwrap_or(text)
}
