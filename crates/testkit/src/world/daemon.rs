//! A simulated daemon process: its event loop, clients, relay link and disk.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex};

use messaging_daemon_engine::config::DaemonConfig;
use messaging_daemon_engine::{
    ClientProcessAncestry, ConnId, DaemonEffect, DaemonEngine, DaemonInput, EngineStartParams,
    LAYOUT, LinkId, RelayLinkError, SocketTier,
};
use messaging_directory_client::{IssuerHttpResponse, WebRequestId};
use messaging_ipc::request::Request;
use messaging_store::{MAX_BATCH, SqlStore, StoreReader};

use super::files::{SimFileWrite, SimHomeFiles};
use super::host::SimHost;
use super::relay::truncate_for_trace;
use super::{
    RELAY_URL, SERVER, SimClientId, SimObservation, SimProcessId, SimWorld, SimWorldEvent,
};
use crate::clock::SimClock;
use crate::event_queue::SimTimeMs;
use crate::network::{InTransitEvent, SimLinkEnd, SimLinkId as NetworkLink, SimNetworkEvent};

/// A daemon's process, up or down, and the home it runs from.
pub struct SimDaemon {
    pub(super) host: SimHost<DaemonEngine>,
    /// The home's files.
    pub files: SimHomeFiles,
    /// The number of attempts to connect to the relay.
    pub dials: u32,
    /// The size of all frames that it has sent.
    pub sent_bytes: usize,
    /// Whether its frames are lost, because its connection has died unnoticed.
    is_link_dead: bool,
    /// The index of the relay in its home, and whether it runs that.
    pub(super) hosted_relay: Option<(usize, bool)>,
    link: Option<(LinkId, NetworkLink)>,
    clients: BTreeMap<SimClientId, SimClientSocket>,
}

/// A client's socket, which preserves order in each direction.
struct SimClientSocket {
    /// The arrival time of the last line sent to the client.
    busy: SimTimeMs,
    /// The arrival time of the last line sent by the client.
    asking: SimTimeMs,
}

/// Copies an empty store. Running the migrations for each daemon would take a third of a short seed's time.
fn empty_store() -> Option<SqlStore> {
    static EMPTY: LazyLock<Mutex<Option<SqlStore>>> =
        LazyLock::new(|| Mutex::new(SqlStore::open_in_memory(&LAYOUT, &[]).ok()));
    SqlStore::copy_of(&EMPTY.lock().ok()?.as_ref()?.view(), &LAYOUT).ok()
}

impl SimDaemon {
    pub(super) fn new(clock: SimClock) -> Self {
        Self {
            host: SimHost::new(empty_store(), clock),
            files: SimHomeFiles::default(),
            dials: 0,
            sent_bytes: 0,
            is_link_dead: false,
            hosted_relay: None,
            link: None,
            clients: BTreeMap::new(),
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
    /// Connects a client to a daemon's socket. Returns `None` if the daemon is down.
    pub fn connect(&mut self, machine: usize, tier: SocketTier) -> Option<SimClientId> {
        let lineage = ClientProcessAncestry { shows_person: true, ..Default::default() };
        self.connect_as(machine, tier, lineage)
    }

    /// Connects a client whose process has this ancestry.
    pub(crate) fn connect_as(
        &mut self,
        machine: usize,
        tier: SocketTier,
        lineage: ClientProcessAncestry,
    ) -> Option<SimClientId> {
        let daemon = self.daemons.get_mut(machine)?;
        daemon.host.engine.as_ref()?;
        self.clients += 1;
        let client = self.clients;
        daemon.clients.insert(client, SimClientSocket { busy: 0, asking: 0 });
        self.daemon_input(machine, DaemonInput::IpcOpened { conn: ConnId(client), tier, lineage });
        Some(client)
    }

    /// Makes the network lose a daemon's frames without closing its connection, or ends that.
    pub(crate) fn set_link_dead(&mut self, machine: usize, is_dead: bool) {
        if let Some(daemon) = self.daemons.get_mut(machine) {
            daemon.is_link_dead = is_dead;
        }
    }

    /// Sends a line from a client, with a short delay.
    pub fn client_send(&mut self, client: SimClientId, line: Vec<u8>) {
        let delay = self.rng.below(3);
        let at = self.asking(client, delay);
        self.agenda.at(at, SimWorldEvent::Asked(client, line));
    }

    /// Disconnects a client. Lines that it already sent still arrive.
    pub fn client_disconnect(&mut self, client: SimClientId) {
        let at = self.asking(client, 0);
        self.agenda.at(at, SimWorldEvent::Left(client));
    }

    fn asking(&mut self, client: SimClientId, delay: u64) -> SimTimeMs {
        let at = self.agenda.now() + delay;
        let held = self.machine_of_client(client).and_then(|machine| {
            self.daemons.get_mut(machine).and_then(|daemon| daemon.clients.get_mut(&client))
        });
        let Some(held) = held else { return at };
        held.asking = held.asking.max(at);
        held.asking
    }

    pub(super) fn client_asked(&mut self, client: SimClientId, line: &[u8]) {
        let Some(machine) = self.machine_of_client(client) else { return };
        self.note(|| {
            let text = String::from_utf8_lossy(line);
            format!(
                "machine {machine}, client {client} asks: {}",
                truncate_for_trace(text.trim_end())
            )
        });
        match Request::parse(line.trim_ascii_end()) {
            Ok(request) => {
                self.daemon_input(
                    machine,
                    DaemonInput::IpcRequest { conn: ConnId(client), request },
                );
            }
            Err(_) => self.watch.violation("a client sent a line that is no request"),
        }
    }

    pub(super) fn client_left(&mut self, client: SimClientId) {
        if let Some(machine) = self.machine_of_client(client) {
            if let Some(daemon) = self.daemons.get_mut(machine) {
                daemon.clients.remove(&client);
            }
            self.daemon_input(machine, DaemonInput::IpcClosed { conn: ConnId(client) });
        }
    }

    fn machine_of_client(&self, client: SimClientId) -> Option<usize> {
        self.daemons.iter().position(|daemon| daemon.clients.contains_key(&client))
    }

    pub(super) fn daemon_starts(&mut self, machine: usize) {
        let now = self.agenda.now();
        let Some(daemon) = self.daemons.get_mut(machine) else { return };
        let Some(disk) = daemon.host.disk.take() else { return };
        daemon.host.life += 1;
        daemon.host.clock.restart(now);
        let boot = EngineStartParams {
            config: daemon.files.config(),
            unknown_keys: Vec::new(),
            identity: daemon.files.identity(),
            pairing: daemon.files.pairing(),
            host: None,
            offers: None,
            feature_files: daemon.feature_files(),
            is_running: |_| false,
            teams: Default::default(),
            pid: 1_000 * daemon.host.life + u32::try_from(machine).unwrap_or_default(),
            version: "0.0.0",
        };
        let life = daemon.host.life;
        let clock = daemon.host.clock;
        let faults = daemon.host.faults.clone();
        let rng = self.rng(SimProcessId::Daemon(machine), life);
        match DaemonEngine::start(disk, boot, clock.read(now), rng) {
            Ok((mut engine, first)) => {
                engine.set_faults(faults);
                if let Some(daemon) = self.daemons.get_mut(machine) {
                    daemon.host.engine = Some(engine);
                }
                for out in first {
                    self.apply_daemon_effect(machine, out);
                }
                self.schedule_daemon(machine);
                self.start_hosted_relay(machine);
            }
            Err(error) => {
                // The failed start took ownership of the store and dropped it, so this device
                // cannot be checked any further.
                self.watch.violation(format!("machine {machine} does not start: {error}"));
            }
        }
    }

    pub(super) fn daemon_dies(&mut self, machine: usize, silent: bool) {
        let Some(daemon) = self.daemons.get_mut(machine) else { return };
        if !daemon.host.die() {
            return;
        }
        daemon.link = None;
        let kept = self.rng.below(1 + daemon.files.pending() as u64);
        daemon.files.crash(usize::try_from(kept).unwrap_or_default());
        for (client, held) in std::mem::take(&mut daemon.clients) {
            self.agenda.at(held.busy + 1, SimWorldEvent::Hung(client));
        }
        let is_its_link = |_, opener| opener == machine;
        self.network.on_process_died(&mut self.agenda, SimLinkEnd::Daemon, is_its_link, silent);
        if let Some((relay, _)) = self.daemons[machine].hosted_relay {
            self.relay_dies(relay, silent);
        }
    }

    pub(crate) fn daemon_input(&mut self, machine: usize, input: DaemonInput) {
        let Some(daemon) = self.daemons.get_mut(machine) else { return };
        if daemon.host.engine.is_none() {
            return;
        }
        daemon.host.inbox.push(input);
        if !daemon.host.turn_due {
            daemon.host.turn_due = true;
            let busy = self.rng.below(3);
            self.agenda
                .after(busy, SimWorldEvent::Turn(SimProcessId::Daemon(machine), daemon.host.life));
        }
    }

    pub(super) fn arrives_at_daemon(&mut self, carried: InTransitEvent) {
        let machine = carried.machine;
        if let SimNetworkEvent::Frame(text) = &carried.what {
            self.relay_drains(carried.link, text.len());
        }
        let Some(daemon) = self.daemons.get_mut(machine) else { return };
        let Some((link, over)) = daemon.link else { return };
        if over != carried.link {
            return;
        }
        match carried.what {
            SimNetworkEvent::Open => {
                self.daemon_input(machine, DaemonInput::LinkUp { link, tls_group: None })
            }
            SimNetworkEvent::Frame(text) => {
                self.note(|| {
                    format!("machine {machine} hears on {over}: {}", truncate_for_trace(&text))
                });
                self.daemon_input(machine, DaemonInput::LinkFrame { link, text: text.to_string() });
            }
            SimNetworkEvent::Closed(close) => {
                daemon.link = None;
                let why = RelayLinkError::Closed;
                self.daemon_input(machine, DaemonInput::LinkDown { link, close, why });
            }
            SimNetworkEvent::Refused => {
                daemon.link = None;
                let why = RelayLinkError::Refused;
                self.daemon_input(machine, DaemonInput::LinkDown { link, close: None, why });
            }
        }
    }

    pub(super) fn web_answers(
        &mut self,
        machine: usize,
        life: u32,
        id: WebRequestId,
        answer: Option<IssuerHttpResponse>,
    ) {
        if self.daemons.get(machine).is_some_and(|daemon| daemon.host.life == life) {
            self.daemon_input(machine, DaemonInput::Answered { id, answer });
        }
    }

    pub(super) fn file_written(&mut self, machine: usize, life: u32) {
        let Some(daemon) = self.daemons.get_mut(machine) else { return };
        if daemon.host.life != life || daemon.host.engine.is_none() {
            return;
        }
        if let Some((token, ok)) = daemon.files.end_write() {
            self.daemon_input(machine, DaemonInput::Saved { token, ok });
        }
    }

    pub(super) fn daemon_turn(&mut self, machine: usize, life: u32) -> SimObservation {
        let now = self.agenda.now();
        let Some(daemon) = self.daemons.get_mut(machine) else { return SimObservation::Nothing };
        if daemon.host.life != life {
            return SimObservation::Nothing;
        }
        let Some(engine) = &mut daemon.host.engine else { return SimObservation::Nothing };
        daemon.host.turn_due = false;
        let doomed = daemon.host.doomed.take();
        let take = doomed.map_or(MAX_BATCH, |crash| crash.inputs).min(daemon.host.inbox.len());
        let inputs: Vec<DaemonInput> = daemon.host.inbox.drain(..take).collect();
        let mut released: Vec<DaemonEffect> =
            engine.run_turn(daemon.host.clock.read(now), inputs).into_iter().collect();
        if let Some(crash) = doomed {
            released.truncate(crash.effects);
        }
        let exits = released.iter().any(|out| matches!(out, DaemonEffect::Exit));
        if self.tap.is_none()
            && let Some(rows) = daemon.rows()
        {
            self.watch.check_daemon_turn(machine, &rows);
        }
        for out in released {
            self.apply_daemon_effect(machine, out);
        }
        if let Some(crash) = doomed {
            self.die(SimProcessId::Daemon(machine), crash.silent);
            return SimObservation::Down(SimProcessId::Daemon(machine));
        }
        if exits {
            self.die(SimProcessId::Daemon(machine), false);
            return SimObservation::Down(SimProcessId::Daemon(machine));
        }
        self.schedule_daemon(machine);
        SimObservation::Nothing
    }

    fn schedule_daemon(&mut self, machine: usize) {
        if let Some(daemon) = self.daemons.get_mut(machine) {
            daemon.host.schedule(SimProcessId::Daemon(machine), &mut self.agenda);
        }
    }

    fn apply_daemon_effect(&mut self, machine: usize, out: DaemonEffect) {
        let Some(out) = self.tap_effect(out) else { return };
        match out {
            DaemonEffect::IpcSend { conn, line, .. } => self.line_to_client(machine, conn.0, line),
            DaemonEffect::IpcClose { conn } => {
                if let Some(daemon) = self.daemons.get_mut(machine)
                    && let Some(client) = daemon.clients.remove(&conn.0)
                {
                    self.agenda.at(client.busy + 1, SimWorldEvent::Hung(conn.0));
                }
            }
            DaemonEffect::Dial { link, url, .. } => {
                let relay = if url.as_str() == RELAY_URL {
                    Some(SERVER)
                } else {
                    self.find_hosted_relay(machine, url.as_str())
                };
                self.daemon_dials(machine, link, relay);
            }
            DaemonEffect::LinkSend { link, text } => self.daemon_sends_frame(machine, link, text),
            DaemonEffect::LinkClose { link } => {
                let Some(daemon) = self.daemons.get_mut(machine) else { return };
                if let Some((held, over)) = daemon.link
                    && held == link
                {
                    daemon.link = None;
                    self.network.close(&mut self.agenda, over, SimLinkEnd::Daemon, Some(1000));
                }
            }
            DaemonEffect::SaveIdentity { token, identity } => {
                self.save(machine, token, SimFileWrite::Identity(identity.to_value()));
            }
            DaemonEffect::SavePairing { token, pairing } => {
                self.save(machine, token, SimFileWrite::Pairing(Some(pairing.to_value())));
            }
            DaemonEffect::ErasePairing { token } => {
                self.save(machine, token, SimFileWrite::Pairing(None))
            }
            DaemonEffect::SaveConfig { token, relay, relay_access, person, label } => {
                let Some(daemon) = self.daemons.get(machine) else { return };
                let held = daemon.files.config_map();
                let mut config = DaemonConfig::with_membership(held, &relay, &person, &label);
                relay_access.write_into(&mut config);
                self.save(machine, token, SimFileWrite::Config(config));
            }
            DaemonEffect::SaveNames { token, person, label } => {
                let Some(daemon) = self.daemons.get(machine) else { return };
                let config = DaemonConfig::with_names(daemon.files.config_map(), &person, &label);
                self.save(machine, token, SimFileWrite::Config(config));
            }
            // A daemon reads the saved team only after losing its database, which no scenario
            // simulates.
            DaemonEffect::SaveTeam { .. } => {}
            DaemonEffect::SaveRealm { token, realm } => {
                let Some(daemon) = self.daemons.get(machine) else { return };
                let config = DaemonConfig::with_realm(daemon.files.config_map(), &realm);
                self.save(machine, token, SimFileWrite::Config(config));
            }
            DaemonEffect::Web { id, ask } => self.daemon_asks_web(machine, id, &ask),
            // No scenario asks a daemon to take a snapshot of its home.
            DaemonEffect::TakeSnapshot { token, .. } => {
                self.daemon_input(machine, DaemonInput::Snapshotted { token, copied: None });
            }
            DaemonEffect::DropSnapshot { token } => {
                self.daemon_input(machine, DaemonInput::Saved { token, ok: true });
            }
            DaemonEffect::Log(event) => {
                self.note(|| format!("machine {machine} logs {event:?}"));
                self.watch.daemon_logs(machine, &event);
            }
            // No simulated session runs a worker, so this output is a violation.
            DaemonEffect::CheckKeeper { .. } => {
                self.watch.violation(format!("machine {machine} has a worker"))
            }
            DaemonEffect::Reload(_) | DaemonEffect::ReloadTau | DaemonEffect::ReloadRelay => {
                self.watch.violation(format!("machine {machine} reloads a server"))
            }
            // The daemon's shell applies the settings for notifications, and the simulation has none.
            DaemonEffect::Notify(_) => {}
            DaemonEffect::StartShareRun(..) | DaemonEffect::StopShareRun(_) => {
                self.watch.violation(format!("machine {machine} has a share"))
            }
            DaemonEffect::Judge { .. } => {
                self.watch.violation(format!("machine {machine} has a judge"))
            }
            DaemonEffect::Wake { .. } => {
                self.watch.violation(format!("machine {machine} wakes somebody"))
            }
            DaemonEffect::ReadChatRetention
            | DaemonEffect::ReadProtectedFolders
            | DaemonEffect::KeepFiles(_)
            | DaemonEffect::DeleteKeptFile(_)
            | DaemonEffect::DeleteUploadCopy(_)
            | DaemonEffect::RenewKeptFile(_)
            | DaemonEffect::CheckFolders(_)
            | DaemonEffect::StayAwake(_)
            | DaemonEffect::Exit => {}
        }
    }

    fn daemon_dials(&mut self, machine: usize, link: LinkId, relay: Option<usize>) {
        let relay_up = relay.is_some_and(|relay| self.relays[relay].is_up());
        let over = self.network.dial(&mut self.agenda, machine, relay_up);
        self.hosted_links.extend(relay.filter(|relay| *relay != SERVER).map(|relay| (over, relay)));
        self.note(|| format!("machine {machine} dials: connection {over}"));
        let Some(daemon) = self.daemons.get_mut(machine) else { return };
        daemon.dials += 1;
        if let Some((_, old)) = daemon.link.replace((link, over)) {
            self.network.close(&mut self.agenda, old, SimLinkEnd::Daemon, Some(1000));
        }
    }

    fn daemon_sends_frame(&mut self, machine: usize, link: LinkId, text: String) {
        let Some(daemon) = self.daemons.get(machine) else { return };
        let Some((held, over)) = daemon.link else { return };
        if held != link || daemon.is_link_dead {
            return;
        }
        if let Some(rows) = daemon.rows() {
            self.watch.check_daemon_frame(machine, over, &text, &rows);
        }
        self.note(|| format!("machine {machine} says on {over}: {}", truncate_for_trace(&text)));
        self.tap_frame(machine, &text);
        self.daemons[machine].sent_bytes += text.len();
        self.check_key(machine, &text);
        self.check_seal(machine, &text);
        self.record(&text);
        self.network.send(&mut self.agenda, over, SimLinkEnd::Daemon, text.into());
    }

    fn line_to_client(&mut self, machine: usize, client: SimClientId, line: Vec<u8>) {
        let now = self.agenda.now();
        let delay = self.rng.below(3);
        let Ok(text) = String::from_utf8(line) else {
            return self.watch.violation("a line that is not UTF-8");
        };
        let text: Arc<str> = text.into();
        self.record(&text);
        let Some(daemon) = self.daemons.get_mut(machine) else { return };
        if let Some(rows) = daemon.rows() {
            self.watch.daemon_answers(machine, &text, &rows);
        }
        let Some(held) = daemon.clients.get_mut(&client) else { return };
        held.busy = held.busy.max(now + delay);
        let at = held.busy;
        self.note(|| {
            format!("machine {machine} tells client {client}: {}", truncate_for_trace(&text))
        });
        self.agenda.at(at, SimWorldEvent::Line(client, text));
    }

    fn save(
        &mut self,
        machine: usize,
        token: messaging_daemon_engine::SaveToken,
        write: SimFileWrite,
    ) {
        let delay = self.rng.tail(3, 200);
        let Some(daemon) = self.daemons.get_mut(machine) else { return };
        daemon.files.queue_write(token, write);
        self.agenda.after(delay, SimWorldEvent::Written(machine, daemon.host.life));
    }
}
