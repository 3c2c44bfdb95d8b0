//! The parameters that a seed selects: the number of devices, the load, and the fault rates.

use crate::rng::SimRng;
use crate::world::SimMisbehaviorKind;
use messaging_core::limits::{CLOCK_SKEW_MS, TTL_MS};

/// The parameters of one run, all derived from the seed.
#[derive(Clone, Debug)]
pub struct SimProfile {
    /// The number of devices, including the founder's.
    pub machines: usize,
    /// The number of persons. With fewer persons than devices, some have several devices.
    pub persons: usize,
    /// The total number of client actions.
    pub actions: u32,
    /// The typical time between actions, in ms.
    pub pace: u64,
    /// The typical time between faults, in ms. 0 disables faults.
    pub misfortune: u64,
    /// The percentage of faults that break a connection.
    pub cuts: u64,
    /// The percentage of faults that partition a device for a while.
    pub partitions: u64,
    /// The percentage of faults that crash a process.
    pub crashes: u64,
    /// The percentage of faults that fail one store write, or all writes for a while.
    pub store_faults: u64,
    /// The percentage of faults that fail a file write.
    pub file_faults: u64,
    /// The percentage of faults that make a clock jump.
    pub clock_jumps: u64,
    /// The maximum offset of a device's clock, in ms. Beyond the protocol's skew limit, delivery is
    /// not guaranteed.
    pub clock_reach: u64,
    /// One-way network delay, ms: usual and worst.
    pub delay: (u64, u64),
    /// The percentage of actions that manage the team.
    pub team_acts: u64,
    /// The percentage of messages that are large.
    pub large: u64,
    /// The percentage of messages that are task requests.
    pub tasks: u64,
    /// How long agents keep working after the last action, in ms.
    pub lingers: u64,
    /// How long one device is offline mid-run, in ms. 0 means that none is.
    pub away: u64,
    /// Whether to run the circle scenario: three persons on seven devices chat, change channels and
    /// grants, and lose a device.
    pub circle: bool,
    /// Whether the persons are in a key directory instead of a team.
    pub directory: bool,
    /// How the key directory lies from the middle of the run on, if it does.
    pub lie: Option<SimMisbehaviorKind>,
}

impl SimProfile {
    /// The profile of a seed.
    #[must_use]
    pub fn of(seed: u64) -> Self {
        let mut rng = SimRng::stream(seed, 3);
        let machines = usize::try_from(rng.between(2, 5)).unwrap_or(2);
        let persons = usize::try_from(rng.between(2, machines as u64)).unwrap_or(2);
        let delay = match rng.below(3) {
            0 => (1, 5),
            1 => (20, 200),
            _ => (50, 4_000),
        };
        let mut profile = Self {
            machines,
            persons,
            actions: u32::try_from(rng.between(20, 120)).unwrap_or(20),
            pace: *rng.pick(&[20, 300, 2_000]).unwrap_or(&300),
            misfortune: *rng.pick(&[400, 1_500, 6_000]).unwrap_or(&1_500),
            cuts: 0,
            partitions: 0,
            crashes: 0,
            store_faults: 0,
            file_faults: 0,
            clock_jumps: 0,
            clock_reach: 120_000,
            delay,
            team_acts: *rng.pick(&[3, 10, 25]).unwrap_or(&10),
            large: *rng.pick(&[0, 5, 20]).unwrap_or(&5),
            tasks: *rng.pick(&[0, 40, 80]).unwrap_or(&40),
            lingers: 0,
            away: 0,
            circle: false,
            directory: false,
            lie: None,
        };
        if profile.tasks > 0 {
            profile.lingers = *rng.pick(&[5_000, 60_000, 200_000]).unwrap_or(&60_000);
            profile.away = match rng.below(200) {
                0..2 => 8 * DAY_MS,
                2..8 => DAY_MS + 3_600_000,
                _ => 0,
            };
            if profile.away > 0 {
                // Limit the devices: simulating days is slow, because each online device sends
                // presence every minute.
                profile.machines = profile.machines.min(3);
                profile.persons = profile.persons.min(profile.machines);
            }
        }
        match rng.below(9) {
            0 => profile.misfortune = 0,
            1 => profile.cuts = 100,
            2 => (profile.cuts, profile.partitions) = (50, 50),
            3 => profile.crashes = 100,
            4 => profile.store_faults = 100,
            5 => (profile.crashes, profile.file_faults, profile.store_faults) = (50, 25, 25),
            6 => (profile.clock_jumps, profile.cuts) = (60, 40),
            7 => {
                profile.clock_jumps = 60;
                profile.crashes = 40;
                profile.clock_reach = 1_200_000;
            }
            _ => {
                profile.cuts = 25;
                profile.partitions = 15;
                profile.crashes = 25;
                profile.store_faults = 20;
                profile.file_faults = 5;
                profile.clock_jumps = 10;
            }
        }
        // Use a separate random stream, so that other seeds are unaffected.
        let mut rng = SimRng::stream(seed, 5);
        if profile.away == 0 && rng.chance(CIRCLES) {
            profile.circle = true;
            profile.machines = 7;
            profile.persons = 3;
            profile.actions = u32::try_from(rng.between(100, 220)).unwrap_or(100);
            profile.team_acts = 2;
            profile.pace = *rng.pick(&[400, 1_500, 4_000]).unwrap_or(&1_500);
            profile.large = 0;
        }
        profile.calm_clocks();
        profile
    }

    /// Returns a seed's profile for a run with a key directory: a few persons, each with several
    /// devices.
    #[must_use]
    pub fn of_directory(seed: u64) -> Self {
        let mut profile = Self::of(seed);
        let mut rng = SimRng::stream(seed, 11);
        profile.directory = true;
        profile.persons = usize::try_from(rng.between(2, 3)).unwrap_or(2);
        profile.machines = 2 * profile.persons;
        profile.circle = rng.chance(40);
        profile.team_acts = *rng.pick(&[3, 10]).unwrap_or(&3);
        profile.away = 0;
        profile.large = 0;
        // Slow down: no device is bound until the first epochs are committed.
        profile.pace = *rng.pick(&[700, 2_000, 4_000]).unwrap_or(&2_000);
        profile.actions = profile.actions.max(60);
        if rng.chance(LIARS) {
            profile.lie = rng
                .pick(&[
                    SimMisbehaviorKind::Key,
                    SimMisbehaviorKind::Removal,
                    SimMisbehaviorKind::History,
                    SimMisbehaviorKind::Classical,
                ])
                .copied();
            // Lying about a removal needs the circle scenario, in which a person loses a device.
            profile.circle |= profile.lie == Some(SimMisbehaviorKind::Removal);
        }
        profile.calm_clocks();
        profile
    }

    /// Limits clock skew in the circle scenario. That scenario compares grants across devices, and
    /// a future-dated grant is deferred until its time.
    fn calm_clocks(&mut self) {
        if self.circle {
            self.clock_reach = self.clock_reach.min(120_000);
        }
    }

    /// Whether a device is offline for longer than the envelope lifetime.
    #[must_use]
    pub fn is_away_for_long(&self) -> bool {
        self.away > TTL_MS
    }

    /// Whether clock skew may exceed what the protocol tolerates.
    #[must_use]
    pub fn has_wild_clocks(&self) -> bool {
        self.clock_reach * 2 >= CLOCK_SKEW_MS
    }
}

/// The percentage of key directories that lie.
const LIARS: u64 = 20;
/// The percentage of seeds that run the circle scenario.
const CIRCLES: u64 = 9;
const DAY_MS: u64 = 24 * 3_600_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_weights_sum_to_one_hundred() {
        for seed in 0..500 {
            let p = SimProfile::of(seed);
            let sum =
                p.cuts + p.partitions + p.crashes + p.store_faults + p.file_faults + p.clock_jumps;
            assert!(sum == 100 || (sum == 0 && p.misfortune == 0), "{p:?}");
            let machines = if p.circle { 7..=7 } else { 2..=5 };
            assert!(machines.contains(&p.machines) && p.persons <= p.machines);
            for p in [p, SimProfile::of_directory(seed)] {
                assert!(!p.circle || !p.has_wild_clocks(), "{p:?}");
            }
        }
    }
}
