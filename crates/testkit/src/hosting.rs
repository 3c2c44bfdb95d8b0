//! Lets ordinary things happen to the laptop that hosts a team: it sleeps, is restored, is copied, or is replaced.
//! Spec: §4 "Sequencing and forks", §8.9
//!
//! Afterwards the steps that `doctor` names must lead back to a working team, and no removal that a reachable device
//! knows of may be undone. Nobody may need a new invitation, unless somebody changed the team by hand meanwhile.

mod repairs;

use messaging_core::ids::Hash;
use serde_json::{Value, json};

use crate::rng::SimRng;
use crate::scenario::SimReport;
use crate::sim_team::SimTeam;
use crate::world::HostCopy;

const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 86_400_000;

/// The first two people are admins. The last one's device may be removed.
const PEOPLE: usize = 4;
const REMOVABLE: usize = 3;
/// The member who may restore a backup.
const RESTORED: usize = 2;

/// Something that happens to the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostIncident {
    /// It is off, while the others are not.
    Sleep,
    /// An earlier `snapshot --with-keys` is restored.
    RestoredSnapshot,
    /// An earlier copy of its disk is restored.
    RestoredDisk,
    /// The other admin hosts the team while it is away, and it returns.
    Takeover,
    /// It is copied to a new laptop, and stays on.
    Migration,
    /// Its relay's folder is deleted.
    DeletedRelay,
    /// It sleeps while a member restores an old backup, and another member stays away.
    RestoredMember,
}

impl HostIncident {
    /// Every incident.
    pub const ALL: [Self; 7] = [
        Self::Sleep,
        Self::RestoredSnapshot,
        Self::RestoredDisk,
        Self::Takeover,
        Self::Migration,
        Self::DeletedRelay,
        Self::RestoredMember,
    ];

    /// Returns a seed's first incident.
    #[must_use]
    pub fn of_seed(seed: u64) -> Self {
        Self::ALL[usize::try_from(seed % 7).unwrap_or_default()]
    }
}

/// Runs a seed, and logs every step to `trace`.
#[must_use]
pub fn run(seed: u64, trace: Option<fn(&str)>) -> SimReport {
    let mut sim = HostingSim::new(seed, trace, false);
    sim.play(HostIncident::of_seed(seed));
    if sim.team.violations.is_empty() && sim.rng.chance(50) {
        let incident = HostIncident::of_seed(sim.rng.roll());
        sim.play(incident);
    }
    sim.into_report(seed)
}

/// Runs a seed's first incident without the product's defences, to show that the checks can fail.
#[must_use]
pub fn run_undefended(seed: u64) -> SimReport {
    let mut sim = HostingSim::new(seed, None, true);
    sim.play(HostIncident::of_seed(seed));
    sim.into_report(seed)
}

struct HostingSim {
    team: SimTeam,
    rng: SimRng,
    /// Each person's present device. Somebody who was removed has none.
    devices: [Option<usize>; PEOPLE],
    /// The person who hosts the team.
    host: usize,
    /// The parameters of the `team relay` line that the host has sent.
    line: Value,
    /// The devices that have yet to run that line.
    unmoved: Vec<usize>,
    /// The old laptop, while it runs beside its copy.
    duplicate: Option<usize>,
    /// Whether somebody has changed the team by hand while the host may have lacked entries.
    may_fork: bool,
}

impl HostingSim {
    fn new(seed: u64, trace: Option<fn(&str)>, is_undefended: bool) -> Self {
        let mut team = SimTeam::new(seed, false, &[0; PEOPLE]);
        if let Some(trace) = trace {
            team.world.set_trace(trace);
        }
        team.world.hosts_are_unaware = is_undefended;
        team.world.watch.copies = true;
        team.world.start_tap_of_effects();

        let mut sim = Self {
            team,
            rng: SimRng::stream(seed, 107),
            devices: std::array::from_fn(Some),
            host: 0,
            line: Value::Null,
            unmoved: Vec::new(),
            duplicate: None,
            may_fork: false,
        };
        let second_admin = sim.device_id(1);
        sim.team.must(0, "team.role", json!({"machine": second_admin, "role": "admin"}));
        sim.start_hosting(0, false);
        sim.follow_line(0..PEOPLE);
        sim.team.advance(MINUTE_MS);
        sim
    }

    fn into_report(mut self, seed: u64) -> SimReport {
        let world = &self.team.world;
        self.team.violations.extend_from_slice(world.watch.violations());
        SimReport {
            seed,
            steps: world.steps(),
            lasted: world.now(),
            violations: self.team.violations,
            ..SimReport::default()
        }
    }

    fn play(&mut self, incident: HostIncident) {
        self.team.world.note(|| format!("incident: {incident:?}"));
        self.may_fork = false;
        match incident {
            HostIncident::Sleep => self.pass_days(Some(self.host)),
            HostIncident::RestoredSnapshot => self.restore_host(true),
            HostIncident::RestoredDisk => self.restore_host(false),
            HostIncident::Takeover => self.replace_host(),
            HostIncident::Migration => self.migrate_host(),
            HostIncident::DeletedRelay => {
                self.pass_days(None);
                self.team.world.stop_hosting(self.device(self.host));
                return self.repair_and_check(None);
            }
            HostIncident::RestoredMember => {
                self.restore_member();
                return self.repair_and_check(Some(REMOVABLE));
            }
        }

        self.pass_days(None);
        if self.rng.chance(15) {
            self.may_fork |= self.remove_member();
        }
        self.repair_and_check(None);
    }

    fn restore_host(&mut self, is_snapshot: bool) {
        let Some(backup) = self.copy_host() else { return };
        self.pass_days(None);
        if self.rng.chance(50) {
            self.remove_member();
        }

        self.team.pause(0);
        let device = self.device(self.host);
        if !self.team.world.put_host(device, backup)
            || (is_snapshot && !self.team.world.mark_as_snapshot(device))
        {
            self.team.violations.push("the backup cannot be restored".to_owned());
        }
    }

    fn restore_member(&mut self) {
        self.team.pause(0);
        let device = self.device(RESTORED);
        let backup = self.team.world.copy_home(device);
        self.pass_days(None);

        self.team.pause(0);
        if !backup.is_some_and(|backup| self.team.world.put_home(device, &backup)) {
            self.team.violations.push("the member's backup cannot be restored".to_owned());
        }
    }

    fn replace_host(&mut self) {
        let old_host = self.host;
        self.pass_days(None);
        if self.rng.chance(30) {
            self.remove_member();
        }

        let new_host = 1 - old_host;
        let present: Vec<_> = (0..PEOPLE)
            .filter(|&person| person == new_host || (person != old_host && self.rng.chance(70)))
            .collect();
        self.begin_day(&present);
        self.start_hosting(new_host, true);
        self.follow_line(present);
        self.pass_days(Some(old_host));
    }

    fn migrate_host(&mut self) {
        let Some(copy) = self.copy_host() else { return };
        let new_laptop = self.team.world.add_machine(0);
        self.team.world.put_host(new_laptop, copy);
        self.duplicate = self.devices[self.host].replace(new_laptop);
    }

    fn copy_host(&mut self) -> Option<HostCopy> {
        self.team.pause(0);
        let copy = self.team.world.copy_host(self.device(self.host));
        if copy.is_none() {
            self.team.violations.push("the host cannot be copied".to_owned());
        }
        copy
    }

    /// Plays one or two days, on which keys come due. Some people are away, and `absent` always is.
    fn pass_days(&mut self, absent: Option<usize>) {
        for _ in 0..=self.rng.below(2) {
            let present: Vec<_> = (0..PEOPLE)
                .filter(|&person| {
                    Some(person) != absent && (person == self.host || self.rng.chance(75))
                })
                .collect();
            self.begin_day(&present);

            // A former host returns to its own relay, and its person reads the line later.
            let readers: Vec<_> = present.into_iter().filter(|person| *person > 1).collect();
            self.follow_line(readers);
            self.team.advance(2 * MINUTE_MS);
        }
    }

    /// Lets a night or more than a week pass, and switches these people's computers on in any order.
    fn begin_day(&mut self, present: &[usize]) {
        let days = if self.rng.chance(50) { 1 } else { 8 };
        self.team.pause(days * DAY_MS);
        self.team.world.take_tapped();
        self.team.world.note(|| format!("day: {days} later, with {present:?}"));

        let mut devices: Vec<_> =
            present.iter().filter_map(|person| self.devices[*person]).collect();
        devices.extend(self.duplicate);
        devices.sort_by_cached_key(|_| self.rng.roll());
        for device in devices {
            self.team.switch_on(device);
            self.team.advance(self.rng.below(20_000));
        }
    }

    /// Has the host remove a device, which never returns. Returns whether the daemon agreed.
    fn remove_member(&mut self) -> bool {
        let Some(device) = self.devices[REMOVABLE] else { return false };
        let params = json!({"machine": self.device_id(device)});
        let response = self.team.call(self.device(self.host), "team.remove", params);
        self.team.advance(5_000);

        let is_removed = response["result"].is_object();
        if is_removed {
            self.devices[REMOVABLE] = None;
            self.team.switch_off(device);
        }
        is_removed
    }

    fn start_hosting(&mut self, person: usize, is_takeover: bool) {
        let device = self.device(person);
        let url = self.team.world.host_relay(device, is_takeover);
        let pin = Hash::from_bytes(&messaging_core::random::bytes(&mut self.rng));

        self.host = person;
        self.line = json!({"relayKey": pin, "relay": url});
        self.unmoved =
            self.devices.into_iter().flatten().filter(|other| *other != device).collect();
        self.team.must(device, "team.setRelay", self.line.clone());
    }

    /// Has these people stop their own relay, and run the host's line. A refusal leaves a device unmoved.
    fn follow_line(&mut self, people: impl IntoIterator<Item = usize>) {
        for person in people {
            let Some(device) = self.devices[person].filter(|device| self.unmoved.contains(device))
            else {
                continue;
            };
            self.team.world.stop_hosting(device);
            if self.team.call(device, "team.setRelay", self.line.clone())["result"].is_object() {
                self.unmoved.retain(|other| *other != device);
            }
            self.team.advance(3_000);
        }
    }

    fn device(&self, person: usize) -> usize {
        self.devices[person].unwrap_or(person)
    }

    fn device_id(&self, device: usize) -> Value {
        json!(self.team.world.daemons()[device].files.identity().map(|keys| *keys.machine()))
    }
}
