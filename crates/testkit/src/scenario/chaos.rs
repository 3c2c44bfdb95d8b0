//! Injects faults and heals them.

use super::{ScheduledSimStep, SimScenario};
use crate::world::{FileFault, SimCrashPlan, SimProcessId};
use messaging_dev_issuer::IssuerFaultPlan;
use messaging_store::{FaultPlan, InjectedStoreFault, StoreError, StoreFaultMode};

/// A fault to heal.
#[derive(Clone, Copy, Debug)]
pub(super) enum FaultRecovery {
    Join(usize),
    Store(SimProcessId),
    Accounts,
}

impl SimScenario {
    pub(super) fn inject_fault(&mut self) {
        // Inject no faults during the idle days while a device is offline. Simulating those days is
        // already slow.
        if self.healed || (self.acts_left == 0 && self.absence.lasts()) {
            return;
        }
        let p = &self.profile;
        let shares = [p.cuts, p.partitions, p.crashes, p.store_faults, p.file_faults];
        let mut roll = self.rng.below(100);
        let mut kind = shares.len();
        for (index, share) in shares.into_iter().enumerate() {
            if roll < share {
                kind = index;
                break;
            }
            roll -= share;
        }
        let Some(machine) = self.rng.index(self.devices.len()) else { return };
        match kind {
            _ if self.profile.directory && self.rng.chance(15) => self.accounts_fail(),
            0 => self.world.cut(machine),
            1 => self.cut_off(machine),
            2 => self.crash(),
            3 => self.store_fails(),
            4 => {
                let fault = *self
                    .rng
                    .pick(&[FileFault::Lost, FileFault::AppliedButReportedLost])
                    .unwrap_or(&FileFault::Lost);
                self.world.set_file_fault(machine, Some(fault));
            }
            _ => self.clock_jumps(),
        }
        let wait = self.rng.tail(self.profile.misfortune, self.profile.misfortune * 5);
        self.schedule(wait, ScheduledSimStep::Misfortune);
    }

    /// Makes the account service unavailable or slow for a while, or rotates its signing key.
    fn accounts_fail(&mut self) {
        let kind = self.rng.below(3);
        let slow_ms = self.rng.between(1_000, 15_000);
        let now = self.world.true_time();
        let Some(outside) = self.world.outside_mut() else { return };
        match kind {
            0 => outside.accounts.faults.down = true,
            1 => outside.accounts.faults.slow_ms = slow_ms,
            _ => outside.rekey(now),
        }
        let lasts = self.rng.tail(5_000, 120_000);
        self.schedule(lasts, ScheduledSimStep::Heal(FaultRecovery::Accounts));
    }

    fn process(&mut self) -> SimProcessId {
        if self.rng.chance(30) {
            SimProcessId::Relay
        } else {
            SimProcessId::Daemon(self.rng.index(self.devices.len()).unwrap_or(0))
        }
    }

    fn cut_off(&mut self, machine: usize) {
        self.world.set_cut_off(machine, true);
        let lasts = self.rng.tail(5_000, 120_000);
        self.schedule(lasts, ScheduledSimStep::Heal(FaultRecovery::Join(machine)));
    }

    fn crash(&mut self) {
        let process = self.process();
        if !self.world.is_up(process) {
            return;
        }
        if self.rng.chance(10) {
            return self.world.stop(process);
        }
        let some = |rng: &mut crate::rng::SimRng| usize::try_from(rng.below(6)).unwrap_or(0);
        let crash = SimCrashPlan {
            inputs: some(&mut self.rng),
            effects: some(&mut self.rng),
            silent: self.rng.chance(20),
        };
        let was_up = self.world.is_up(process);
        self.world.crash(process, crash);
        if was_up && !self.world.is_up(process) {
            // The process died immediately, so the simulation emits no event for its death. Handle
            // it here.
            self.observe(crate::world::SimObservation::Down(process));
        }
    }

    fn store_fails(&mut self) {
        let process = self.process();
        let how = *self
            .rng
            .pick(&[
                StoreFaultMode::Lost,
                StoreFaultMode::AppliedButReportedLost,
                StoreFaultMode::EndsTransaction,
            ])
            .unwrap_or(&StoreFaultMode::Lost);
        let error = *self.rng.pick(&[StoreError::Full, StoreError::Io]).unwrap_or(&StoreError::Io);
        let from = self.rng.below(12);
        let (until, lasts) = if self.rng.chance(70) {
            (from + 1, 30_000)
        } else {
            (u64::MAX, self.rng.tail(2_000, 30_000))
        };
        self.world.watch.store_faults = true;
        let plan = FaultPlan::none().with_fault(InjectedStoreFault { from, until, how, error });
        self.world.set_faults(process, plan);
        self.schedule(lasts, ScheduledSimStep::Heal(FaultRecovery::Store(process)));
    }

    /// Makes a clock jump, usually within the tolerated skew, where everything must still work.
    fn clock_jumps(&mut self) {
        let process = self.process();
        // Limit the relay's clock offset. Its clock orders roster entries, so an entry accepted
        // with a future timestamp would block all others until that time. A directory also rejects
        // tokens issued more than a minute ahead of its clock.
        let reach = match process {
            SimProcessId::Relay if self.profile.directory => self.profile.clock_reach.min(50_000),
            SimProcessId::Relay => self.profile.clock_reach.min(120_000),
            SimProcessId::Daemon(_) | SimProcessId::HostedRelay(_) => self.profile.clock_reach,
        };
        let offset = self.rng.below(2 * reach).cast_signed() - reach.cast_signed();
        self.world.set_clock(process, offset);
    }

    pub(super) fn recover(&mut self, recovery: FaultRecovery) {
        match recovery {
            FaultRecovery::Join(machine) if self.absence.is_of(SimProcessId::Daemon(machine)) => {}
            FaultRecovery::Join(machine) => self.world.set_cut_off(machine, false),
            FaultRecovery::Accounts => {
                if let Some(outside) = self.world.outside_mut() {
                    outside.accounts.faults = IssuerFaultPlan::default();
                }
            }
            FaultRecovery::Store(process) => self.world.set_faults(process, FaultPlan::none()),
        }
    }

    /// Stops injecting faults and heals all existing ones.
    pub(super) fn heal(&mut self) {
        self.healed = true;
        for machine in 0..self.devices.len() {
            self.world.set_cut_off(machine, false);
            self.world.set_faults(SimProcessId::Daemon(machine), FaultPlan::none());
            self.world.set_file_fault(machine, None);
            if self.profile.has_wild_clocks() {
                self.world.set_clock(SimProcessId::Daemon(machine), 0);
            }
            self.world.start(SimProcessId::Daemon(machine), 50);
        }
        self.world.set_faults(SimProcessId::Relay, FaultPlan::none());
        self.world.start(SimProcessId::Relay, 50);
        self.recover(FaultRecovery::Accounts);
    }
}
