//! The simulated directory process: its event loop, disk, background jobs and crashes.

use super::{DirectorySim, MINUTE, SECOND};
use crate::directory::{self, SimulatedDirectory};
use crate::rng::SimRng;
use messaging_core::directory::LogHead;
use messaging_core::ids::{Hash, HostedPerson, MachineId, Nonce32};
use messaging_core::keys::SigningKey;
use messaging_core::random;
use messaging_core::time::{Mono, Now};
use messaging_relay_engine::{
    ConnId, FramePreparer, RelayBackgroundJob, RelayEffect, RelayEngine, RelayEngineConfig,
    RelayInput, RelayLogEvent,
};
use messaging_store::{FaultPlan, SqlStore, StoreError, StoreFaultMode, StoreReader, TurnLoop};
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

pub(super) const RELAY: &str = "wss://relay.example";

/// The process, up or down.
pub(super) struct DirectorySimProcess {
    engine: Option<TurnLoop<RelayEngine>>,
    pub(super) disk: Option<SqlStore>,
    pub(super) directory: SimulatedDirectory,
    rng: SimRng,
    jobs: Vec<(Mono, RelayBackgroundJob)>,
    /// The byte counts of sends that are not yet reported as drained.
    sent: Vec<(ConnId, usize)>,
    pub(super) lines: BTreeMap<ConnId, DirectorySimConnection>,
    conns: u64,
    /// The total number of turns, across restarts.
    pub(super) turns: u64,
    /// The number of steps until the process crashes.
    pub(super) fuse: Option<u64>,
}

/// A connection.
pub(super) struct DirectorySimConnection {
    preparer: FramePreparer,
    pub(super) nonce: Nonce32,
    /// The device that sent `hello` on this connection.
    pub(super) device: Option<MachineId>,
    pub(super) said: Vec<Value>,
}

impl DirectorySimProcess {
    pub(super) fn new(epoch_key: SigningKey, rng: SimRng) -> Self {
        Self {
            engine: None,
            disk: None,
            directory: SimulatedDirectory { origin: RELAY, epoch_key, deletion_feed: true },
            rng,
            jobs: Vec::new(),
            sent: Vec::new(),
            lines: BTreeMap::new(),
            conns: 0,
            turns: 0,
            fuse: None,
        }
    }

    /// Makes one store write fail in a random way, after `step` more writes.
    pub(super) fn fail_a_write(&mut self, step: u64, rng: &mut SimRng) {
        let modes = [
            StoreFaultMode::Lost,
            StoreFaultMode::AppliedButReportedLost,
            StoreFaultMode::EndsTransaction,
        ];
        let how = rng.pick(&modes).copied().unwrap_or(StoreFaultMode::Lost);
        if let Some(engine) = &mut self.engine {
            engine.set_faults(FaultPlan::nth(step, how, StoreError::Full));
        }
    }

    pub(super) fn heal(&mut self) {
        if let Some(engine) = &mut self.engine {
            engine.set_faults(FaultPlan::none());
        }
    }

    fn rows(&self) -> Option<StoreReader<'_>> {
        self.engine.as_ref().map(TurnLoop::view).or_else(|| self.disk.as_ref().map(SqlStore::view))
    }

    pub(super) fn count(&self, sql: &str) -> Option<i64> {
        self.rows()?.row(sql, (), |row| row.get(0)).ok()?
    }

    /// The newest entry of a person, committed or not.
    pub(super) fn head(&self, person: &HostedPerson) -> Option<LogHead> {
        directory::head(&self.rows()?, person).ok()?
    }

    /// An entry's hash, and the epoch that committed it.
    pub(super) fn entry(&self, person: &HostedPerson, seq: u64) -> Option<(Hash, Option<i64>)> {
        let sql = "SELECT hash, first_epoch FROM dir_log WHERE person = ?1 AND seq = ?2";
        let read = self.rows()?.row(sql, (person.as_str(), i64::try_from(seq).ok()?), |row| {
            Ok((row.get::<_, String>(0)?, row.get(1)?))
        });
        let (hash, epoch) = read.ok()??;
        Some((hash.parse().ok()?, epoch))
    }

    /// Every committed entry, with its epoch.
    pub(super) fn commits(&self) -> Vec<(HostedPerson, u64, i64)> {
        let sql = "SELECT person, seq, first_epoch FROM dir_log WHERE first_epoch IS NOT NULL";
        let Some(rows) = self.rows() else { return Vec::new() };
        let read = rows.rows(sql, (), |row| {
            Ok((row.get::<_, String>(0)?, row.get::<_, i64>(1)?, row.get(2)?))
        });
        let known = read.unwrap_or_default().into_iter().filter_map(|(person, seq, epoch)| {
            Some((person.parse().ok()?, u64::try_from(seq).ok()?, epoch))
        });
        known.collect()
    }

    /// A person's current devices, and whether the account service vouches for each.
    pub(super) fn devices(&self, person: &HostedPerson) -> Vec<(MachineId, bool)> {
        let sql = "SELECT device, vouch = 'jelly' FROM dir_devices
                   WHERE person = ?1 AND unbound_seq IS NULL ORDER BY device";
        let Some(rows) = self.rows() else { return Vec::new() };
        let read = rows.rows(sql, [person.as_str()], |row| {
            Ok((row.get::<_, String>(0)?, row.get::<_, bool>(1)?))
        });
        let known = read.unwrap_or_default().into_iter();
        known.filter_map(|(device, vouched)| Some((device.parse().ok()?, vouched))).collect()
    }
}

impl DirectorySim {
    /// Starts the process from the state on disk. Failing to start is a violation.
    pub(super) fn start(&mut self) {
        let disk = match self.process.disk.take() {
            Some(disk) => disk,
            None => match self.process.directory.store(None) {
                Ok(disk) => disk,
                Err(error) => return self.violation(&format!("no disk: {error}")),
            },
        };
        let witnessed = self.outside.witness.len();
        let relay = RelayEngineConfig::new(RELAY);
        match self.process.directory.load(relay, &disk, &mut self.outside.witness, self.now) {
            Ok(mut engine) => {
                engine.allow_auditors(&[*super::audit::auditor_key().machine()]);
                let missing = self.outside.witness.len() - witnessed;
                self.note(&format!("the directory starts, {missing} lines were missing"));
                let rng = SimRng::stream(self.process.rng.roll(), 0);
                self.process.engine = Some(TurnLoop::new(disk, engine, rng));
                self.check_rows();
                self.turn(vec![RelayInput::Tick]);
            }
            Err(refused) => {
                self.process.disk = Some(disk);
                self.violation(&format!("the directory does not start: {refused}"));
            }
        }
    }

    /// Crashes the process. Only committed state survives.
    pub(super) fn die(&mut self) {
        let Some(engine) = self.process.engine.take() else { return };
        self.note("the directory dies");
        self.process.disk = Some(engine.into_store());
        self.process.jobs.clear();
        self.process.sent.clear();
        self.process.lines.clear();
        self.process.fuse = None;
    }

    /// Counts down to the scheduled crash, if there is one. Returns whether it is due.
    fn count_down_to_crash(&mut self) -> bool {
        match &mut self.process.fuse {
            Some(0) => true,
            Some(left) => {
                *left -= 1;
                false
            }
            None => false,
        }
    }

    pub(super) fn turn(&mut self, inputs: Vec<RelayInput>) {
        let Some(engine) = &mut self.process.engine else { return };
        self.process.turns += 1;
        let mut released: Vec<RelayEffect> =
            engine.run_turn(self.now, inputs).into_iter().collect();
        let dies = self.count_down_to_crash();
        if dies {
            // The turn is committed, but the crash drops some of its outputs.
            let said = self.rng.below(released.len() as u64 + 1);
            released.truncate(usize::try_from(said).unwrap_or(0));
        }
        for out in released {
            self.carry_out(out);
        }
        if dies {
            return self.die();
        }
        // All socket writes succeed immediately.
        let sent = std::mem::take(&mut self.process.sent);
        if !sent.is_empty() {
            let drained = sent.into_iter().map(|(conn, bytes)| RelayInput::Drained { conn, bytes });
            self.turn(drained.collect());
        }
    }

    fn carry_out(&mut self, out: RelayEffect) {
        match out {
            RelayEffect::Send { conn, text } => {
                self.record(&text);
                let bytes = text.len();
                if let Some(line) = self.process.lines.get_mut(&conn)
                    && let Ok(frame) = serde_json::from_str(&text)
                {
                    line.said.push(frame);
                }
                self.process.sent.push((conn, bytes));
            }
            RelayEffect::Close { conn, .. } | RelayEffect::Terminate { conn } => {
                self.process.lines.remove(&conn);
                self.turn(vec![RelayInput::Closed { conn }]);
            }
            RelayEffect::BackgroundJob(job) => {
                let takes = match &job {
                    RelayBackgroundJob::Resume(_) => 0,
                    RelayBackgroundJob::Epoch(_) | RelayBackgroundJob::Witness(_) => {
                        self.rng.below(200)
                    }
                    RelayBackgroundJob::Keys(_)
                    | RelayBackgroundJob::Feed(_)
                    | RelayBackgroundJob::Wake(_) => self.rng.below(3 * SECOND),
                };
                self.process.jobs.push((self.now.mono.plus(takes), job));
            }
            RelayEffect::Log(event) => {
                self.note(&format!("{event:?}"));
                if matches!(
                    event,
                    RelayLogEvent::TailDropped { .. } | RelayLogEvent::PersonRefused { .. }
                ) {
                    // This event is unexpected, because no simulated outage lasts long enough for a
                    // token to expire.
                    self.violation(&format!("{event:?}"));
                }
            }
            RelayEffect::Admitted { .. } | RelayEffect::Ready(_) => {}
        }
    }

    /// Advances time, running every tick and background job that falls due. A crashed process restarts
    /// within a minute.
    pub(super) fn advance(&mut self, ms: u64) {
        let until = self.now.mono.plus(ms);
        loop {
            if self.process.engine.is_none() {
                let away = self.rng.below(MINUTE);
                self.move_to(self.now.mono.plus(away));
                self.start();
                if self.process.engine.is_none() {
                    return;
                }
            }
            let job = self.process.jobs.iter().map(|(at, _)| *at).min();
            let tick = self.process.engine.as_ref().and_then(TurnLoop::deadline);
            let Some(next) = [job, tick].into_iter().flatten().min().filter(|at| *at <= until)
            else {
                return self.move_to(until);
            };
            // Even a tick that is due immediately advances time by 1 ms.
            let at = if job == Some(next) { next } else { next.max(self.now.mono.plus(1)) };
            self.move_to(at);
            if job == Some(next) {
                self.run_background_job(next)
            } else {
                self.turn(vec![RelayInput::Tick])
            }
        }
    }

    fn move_to(&mut self, at: Mono) {
        let step = at.since(self.now.mono);
        self.now = Now { wall: self.now.wall.plus(step), mono: self.now.mono.plus(step) };
    }

    fn run_background_job(&mut self, due: Mono) {
        let Some(index) = self.process.jobs.iter().position(|(at, _)| *at == due) else {
            return;
        };
        let (_, job) = self.process.jobs.remove(index);
        if self.count_down_to_crash() {
            return self.die();
        }
        let answer = self.outside.run(job, &mut self.rng);
        if self.count_down_to_crash() {
            // The errand ran, but the process crashes before it gets the result.
            return self.die();
        }
        self.turn(vec![RelayInput::Answer(answer)]);
    }

    /// Opens a connection from a unique IP address.
    pub(super) fn open(&mut self) -> ConnId {
        self.process.conns += 1;
        let conn = ConnId(self.process.conns);
        let nonce = Nonce32::from_bytes(&random::bytes(&mut self.rng));
        let [.., b, c, d] = self.process.conns.to_be_bytes();
        let preparer = FramePreparer::new(RELAY, nonce);
        let line = DirectorySimConnection { preparer, nonce, device: None, said: Vec::new() };
        self.process.lines.insert(conn, line);
        let address = IpAddr::V4(Ipv4Addr::new(10, b, c, d));
        self.turn(vec![RelayInput::Opened { conn, address, nonce }]);
        conn
    }

    pub(super) fn disconnect(&mut self, conn: ConnId) {
        if self.process.lines.remove(&conn).is_some() {
            self.turn(vec![RelayInput::Closed { conn }]);
        }
    }

    /// Sends a frame and waits up to ten seconds for a response that matches `is_answer`.
    pub(super) fn send_and_wait(
        &mut self,
        conn: ConnId,
        frame: &Value,
        is_answer: impl Fn(&Value) -> bool,
    ) -> Option<Value> {
        let text = frame.to_string();
        let line = self.process.lines.get_mut(&conn)?;
        line.said.clear();
        let frame = line.preparer.prepare(text.as_bytes());
        self.turn(vec![RelayInput::Frame { conn, bytes: text.len(), frame }]);
        for _ in 0..20 {
            let line = self.process.lines.get(&conn)?;
            if let Some(answer) = line.said.iter().find(|said| is_answer(said)) {
                return Some(answer.clone());
            }
            self.advance(500);
        }
        None
    }
}
