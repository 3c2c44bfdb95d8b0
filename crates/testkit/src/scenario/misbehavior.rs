//! Makes the directory lie from the middle of a run on, and checks the guarantees that remain.
//! Spec: §12 "A lying directory", §15.6, §15.9 "Alarms"

use super::SimScenario;
use super::end::LyingDirectory;
use crate::world::{OldDirectory, SimMisbehaviorKind};

/// How a directory lies in this run, if it does.
#[derive(Default)]
pub(super) struct SimMisbehaviorPlan {
    lie: Option<SimMisbehaviorKind>,
    /// The old state from which the directory will fork its history.
    old: Option<OldDirectory>,
    begun: bool,
}

impl SimMisbehaviorPlan {
    pub(super) fn new(lie: Option<SimMisbehaviorKind>) -> Self {
        Self { lie, ..Self::default() }
    }

    pub(super) fn has_begun(&self) -> bool {
        self.begun
    }
}

impl SimScenario {
    /// Makes the directory start lying partway through a run.
    pub(super) fn maybe_start_misbehavior(&mut self) {
        let Some(lie) = self.lies.lie else { return };
        if self.lies.begun {
            return;
        }
        let actions = self.profile.actions;
        if self.lies.old.is_none() && self.acts_left <= actions / 2 {
            self.lies.old = self.world.copy_directory();
        }
        // A directory that hides a removal must start lying before the removal. A fork starts
        // later, because devices must first accept the real history.
        let begins = if lie == SimMisbehaviorKind::Removal { actions / 2 } else { actions / 3 };
        if self.acts_left <= begins {
            self.lies.begun = true;
            let old = self.lies.old.take();
            self.world.start_misbehavior(lie, old);
        }
    }

    /// Runs the simulation on while the lying directory builds further epochs.
    pub(super) fn run_past_misbehavior(&mut self) {
        let end = self.world.now() + DETECTION_TIMEOUT_MS;
        while let Some(happened) = self.world.next(end) {
            self.observe(happened);
        }
        let directory = LyingDirectory::read(&self.world);
        for machine in 0..self.devices.len() {
            let rows = self.world.daemons().get(machine).and_then(|daemon| daemon.rows());
            if let Some(what) = rows.and_then(|rows| directory.undetected_fork(&rows)) {
                self.world.watch.violation(format!("machine {machine} {what}"));
            }
        }
    }
}

/// The time that devices have to detect a lie, in ms. Each checks once an hour.
const DETECTION_TIMEOUT_MS: u64 = 150 * 60_000;
