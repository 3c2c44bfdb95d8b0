//! Takes one device offline mid-run, for a day or for longer than the envelope lifetime.

use super::{ScheduledSimStep, SimScenario};
use crate::world::{SimCrashPlan, SimProcessId};

/// The state of the run's one absence.
#[derive(Debug, Default)]
pub(super) enum OfflinePeriodState {
    /// The absence has not started.
    #[default]
    Before,
    /// This device is offline.
    Now(usize),
    /// The absence is over.
    After,
}

impl OfflinePeriodState {
    pub(super) fn lasts(&self) -> bool {
        matches!(self, Self::Now(_))
    }

    pub(super) fn is_of(&self, process: SimProcessId) -> bool {
        matches!(self, Self::Now(machine) if process == SimProcessId::Daemon(*machine))
    }
}

impl SimScenario {
    /// Starts the absence halfway through a run that has one.
    pub(super) fn maybe_go_offline(&mut self) {
        let is_time = self.acts_left <= self.profile.actions / 2;
        if self.profile.away == 0 || !is_time || !matches!(self.absence, OfflinePeriodState::Before)
        {
            return;
        }
        let Some(machine) = self.rng.index(self.devices.len()) else { return };
        self.absence = OfflinePeriodState::Now(machine);
        if self.rng.chance(50) {
            self.world.set_cut_off(machine, true);
        } else {
            let crash = SimCrashPlan { inputs: 0, effects: 0, silent: false };
            self.world.crash(SimProcessId::Daemon(machine), crash);
        }
        self.schedule(self.profile.away, ScheduledSimStep::Return);
    }

    /// Brings the absent device back online.
    pub(super) fn return_absent(&mut self) {
        if let OfflinePeriodState::Now(machine) =
            std::mem::replace(&mut self.absence, OfflinePeriodState::After)
        {
            self.world.set_cut_off(machine, false);
            self.world.start(SimProcessId::Daemon(machine), 50);
        }
    }
}
