//! What the simulated daemon and relay processes share: an engine that can die, its inbox and disk.

use messaging_store::{FaultPlan, SqlStore, StateMachine, StoreReader, TurnLoop};

use super::{SimCrashPlan, SimProcessId, SimWorldEvent};
use crate::clock::SimClock;
use crate::event_queue::{SimEventQueue, SimTimeMs};

/// A process that runs one engine, up or down.
pub(super) struct SimHost<M: StateMachine> {
    pub(super) engine: Option<TurnLoop<M>>,
    pub(super) disk: Option<SqlStore>,
    pub(super) clock: SimClock,
    pub(super) life: u32,
    pub(super) inbox: Vec<M::In>,
    pub(super) turn_due: bool,
    tick_at: Option<SimTimeMs>,
    pub(super) doomed: Option<SimCrashPlan>,
    pub(super) faults: FaultPlan,
}

impl<M: StateMachine> SimHost<M> {
    pub(super) fn new(disk: Option<SqlStore>, clock: SimClock) -> Self {
        Self {
            engine: None,
            disk,
            clock,
            life: 0,
            inbox: Vec::new(),
            turn_due: false,
            tick_at: None,
            doomed: None,
            faults: FaultPlan::none(),
        }
    }

    pub(super) fn rows(&self) -> Option<StoreReader<'_>> {
        self.engine.as_ref().map(TurnLoop::view).or_else(|| self.disk.as_ref().map(SqlStore::view))
    }

    pub(super) fn set_faults(&mut self, faults: FaultPlan) {
        self.faults = faults.clone();
        if let Some(engine) = &mut self.engine {
            engine.set_faults(faults);
        }
    }

    /// Schedules a crash for the next turn. Returns `false` if no turn is pending.
    pub(super) fn schedule_crash(&mut self, crash: SimCrashPlan) -> bool {
        if self.engine.is_some() && !self.inbox.is_empty() {
            self.doomed = Some(crash);
            return true;
        }
        false
    }

    pub(super) fn expects_tick(&mut self, life: u32, at: SimTimeMs) -> bool {
        let expected = self.life == life && self.tick_at == Some(at) && self.engine.is_some();
        if expected {
            self.tick_at = None;
        }
        expected
    }

    /// Drops all but the disk. Returns `false` if the process was down already.
    pub(super) fn die(&mut self) -> bool {
        let Some(engine) = self.engine.take() else { return false };
        self.disk = Some(engine.into_store());
        self.inbox.clear();
        self.turn_due = false;
        self.tick_at = None;
        self.doomed = None;
        true
    }

    /// Schedules the next turn and the next tick.
    pub(super) fn schedule(
        &mut self,
        process: SimProcessId,
        agenda: &mut SimEventQueue<SimWorldEvent>,
    ) {
        let now = agenda.now();
        let Some(engine) = &self.engine else { return };
        if !self.inbox.is_empty() && !self.turn_due {
            self.turn_due = true;
            agenda.after(0, SimWorldEvent::Turn(process, self.life));
        }
        // Even a tick that is due immediately advances time by 1 ms.
        let tick_at = engine.deadline().map(|mono| self.clock.when(mono, now + 1));
        if tick_at != self.tick_at {
            self.tick_at = tick_at;
            if let Some(at) = tick_at {
                agenda.at(at, SimWorldEvent::Tick(process, self.life, at));
            }
        }
    }
}
