//! Relays that a daemon runs. Each lives and dies with its daemon, and is part of its home.
//! Spec: §4 "Sequencing and forks", §7 "Routes"

use messaging_core::ids::MachineId;
use messaging_daemon_engine::{DaemonInput, FEATURE_FILES, LAYOUT, repair};
use messaging_relay_engine::{TEAM_RELAY, import_team_into};
use messaging_store::SqlStore;

use super::{HomeCopy, SimDaemon, SimRelay, SimWorld};

/// A backup of a home that hosts a relay.
pub(crate) struct HostCopy {
    home: HomeCopy,
    relay_disk: SqlStore,
    origin: String,
    host_device: Option<MachineId>,
}

impl SimDaemon {
    pub(super) fn feature_files(&self) -> Vec<&'static str> {
        let paths = FEATURE_FILES.iter().map(|(path, _)| *path);
        paths.filter(|path| self.hosted_relay.is_some() && path.starts_with("relay/")).collect()
    }
}

impl SimWorld {
    /// Does what `team host` does before it moves the device: starts a new relay with the device's roster. Returns its URL.
    pub(crate) fn host_relay(&mut self, machine: usize, is_takeover: bool) -> Option<String> {
        let daemon = self.daemons.get(machine)?;
        let device = *daemon.files.identity()?.machine();
        let home = SqlStore::copy_of(&daemon.rows()?, &LAYOUT).ok()?;
        let (roster, _) = repair::longest_valid_roster(&home).ok()?;

        let mut relay = SimRelay::new(&format!("wss://host{}.example", self.relays.len()));
        relay.host_device = Some(device);
        let new_host = is_takeover.then_some(&device);
        import_team_into(relay.host.disk.as_ref()?, &roster, new_host, self.wall(machine)?).ok()?;

        let url = format!("{}/v1/connect", relay.origin);
        self.put_hosted_relay(machine, relay);
        Some(url)
    }

    /// Does what `team host --stop` does.
    pub(crate) fn stop_hosting(&mut self, machine: usize) {
        if let Some((relay, is_enabled)) = &mut self.daemons[machine].hosted_relay {
            *is_enabled = false;
            let relay = *relay;
            self.relay_dies(relay, false);
        }
    }

    pub(crate) fn copy_host(&self, machine: usize) -> Option<HostCopy> {
        let relay = &self.relays[self.daemons.get(machine)?.hosted_relay?.0];
        Some(HostCopy {
            home: self.copy_home(machine)?,
            relay_disk: SqlStore::copy_of(&relay.rows()?, &TEAM_RELAY).ok()?,
            origin: relay.origin.clone(),
            host_device: relay.host_device,
        })
    }

    /// Restores a backup over a home whose daemon is down.
    pub(crate) fn put_host(&mut self, machine: usize, copy: HostCopy) -> bool {
        let mut relay = SimRelay::new(&copy.origin);
        relay.host.disk = Some(copy.relay_disk);
        relay.host_device = copy.host_device;

        self.put_hosted_relay(machine, relay);
        self.put_home(machine, &copy.home)
    }

    fn put_hosted_relay(&mut self, machine: usize, relay: SimRelay) {
        self.stop_hosting(machine);
        self.daemons[machine].hosted_relay = Some((self.relays.len(), true));
        self.relays.push(relay);
        if self.daemons[machine].is_up() {
            self.start_hosted_relay(machine);
        }
    }

    /// Starts a daemon's relay, if it has one. Relays with the same key notice each other at the rendezvous server.
    pub(super) fn start_hosted_relay(&mut self, machine: usize) {
        let Some((relay, true)) = self.daemons[machine].hosted_relay else { return };
        self.relay_starts(relay);

        let hosts = self.running_hosts(&self.relays[relay].origin);
        if hosts.len() > 1 && !self.hosts_are_unaware {
            for (host, _) in hosts {
                self.daemon_input(host, DaemonInput::DuplicateRelay);
            }
        }
    }

    /// Finds the relay that a daemon reaches at a URL: its own, or else any one that runs.
    pub(super) fn find_hosted_relay(&mut self, machine: usize, url: &str) -> Option<usize> {
        let origin = url.trim_end_matches("/v1/connect");
        if !self.relays.iter().any(|relay| relay.origin == origin) {
            self.watch.violation(format!("machine {machine} dials another relay"));
        }

        let own = self.daemons[machine]
            .hosted_relay
            .filter(|&(relay, is_enabled)| is_enabled && self.relays[relay].origin == origin);
        if !self.hosts_are_unaware {
            self.daemon_input(machine, DaemonInput::DialsOwnRelay(own.is_some()));
        }

        let hosts = self.running_hosts(origin);
        let chosen = usize::try_from(self.rng.below(hosts.len().max(1) as u64)).ok()?;
        own.map(|(relay, _)| relay).or(hosts.get(chosen).map(|(_, relay)| *relay))
    }

    /// Lists the devices whose relay runs under an origin, each with that relay.
    fn running_hosts(&self, origin: &str) -> Vec<(usize, usize)> {
        let hosts = self.daemons.iter().enumerate();
        hosts
            .filter_map(|(machine, daemon)| Some((machine, daemon.hosted_relay?.0)))
            .filter(|&(_, relay)| self.relays[relay].is_up() && self.relays[relay].origin == origin)
            .collect()
    }
}
