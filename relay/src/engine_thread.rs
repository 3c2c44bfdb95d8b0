//! The engine thread, which owns the relay's state and runs the engine over the store, one turn at a
//! time.
//! Spec: §7 "Group commit"
//!
//! Each turn takes the queued jobs, commits once, and only then puts the outputs into the
//! connections' mailboxes. The thread never waits for a socket.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use messaging_core::time::Now;
use messaging_relay_engine::{
    ConnId, DIRECTORY_RELAY, LimitUsage, LogFieldValue, PROBE_BYTES, RelayEffect, RelayEngine,
    RelayInput, RelayLogEvent, RelayLogLevel, TEAM_RELAY, WellKnownDocuments,
};
use messaging_runtime::clock::{self, SystemClock};
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::files;
use messaging_runtime::log::{JsonLogger, LogSeverity};
use messaging_store::{
    CommittedEffects, MAX_BATCH, RemoteDbSession, StoreError, StoreLayout, TurnLoop,
};
use messaging_wire::CloseCode;
use tokio::sync::{OwnedSemaphorePermit, oneshot, watch};

use crate::config::{RelayId, RelayServerConfig};
use crate::directory::{BackgroundJobResources, BackgroundJobRunner};
use crate::health::RelayReadiness;
use crate::inbox::{EngineJob, EngineJobReceiver, EngineJobSender};
use crate::load::{LoadedRelayState, load};
use crate::lock::RelayDatabaseLock;
use crate::mailbox::{ConnectionDirective, ConnectionOutbox};
use crate::start::RelayStartError;
use crate::stats_snapshot::{RelayStatsSnapshot, StoreStatsSnapshot};

/// The handles to a running engine thread.
pub(crate) struct EngineThreadHandles {
    /// The owner's inbox.
    pub(crate) inbox: EngineJobSender,
    /// The documents that a directory publishes.
    pub(crate) documents: Option<WellKnownDocuments>,
    /// The number of people erased.
    pub(crate) erasures: watch::Receiver<u64>,
    /// Resolves when the owner has ended.
    pub(crate) ended: oneshot::Receiver<()>,
}

/// Opens the store, loads the engine, and starts the engine thread. Must be called inside a tokio
/// runtime.
///
/// Errors: another relay is using the store; the store is of the wrong kind or unreadable; a
/// directory is inconsistent; the thread cannot be spawned.
pub(crate) fn start(
    config: &RelayServerConfig,
    relay_id: &RelayId,
    health: &Arc<RelayReadiness>,
    log: &JsonLogger,
) -> Result<EngineThreadHandles, RelayStartError> {
    // A directory compares this clock with the wall clock, and signs nothing while they disagree.
    let clock = SystemClock::start_sleepless();
    let LoadedRelayState { store, mut engine, witness, lock } = load(config, relay_id, &clock)?;

    let (inbox, jobs) = EngineJobSender::new();
    let outside = config
        .directory
        .as_ref()
        .zip(witness)
        .map(|(settings, witness)| BackgroundJobResources::new(&settings.issuer, witness, log));
    let background_jobs =
        outside.map(|outside| BackgroundJobRunner::new(outside, inbox.weak_sender()));

    let is_disk_full = store.remote().is_none()
        && files::free_bytes(files::folder_of(&config.db))
            .is_some_and(|free| free < PROBE_BYTES as u64);
    if store.is_exclusive() || is_disk_full {
        engine.mark_store_failing(clock.now());
    }
    if let Some(kind) = lock.as_ref().and_then(|lock| lock.missing) {
        log.write(LogSeverity::Warn, "store.unlocked", &[("error", kind.to_string().into())]);
    }
    let documents = engine.well_known_documents().cloned();

    let mut turn_loop = TurnLoop::new(store, engine, SystemRandom);
    turn_loop.set_stopwatch(clock::stopwatch);
    let engine_thread = RelayEngineThread {
        turns: turn_loop,
        layout: if config.directory.is_some() { &DIRECTORY_RELAY } else { &TEAM_RELAY },
        jobs,
        clock,
        health: Arc::clone(health),
        log: log.clone(),
        links: HashMap::new(),
        preauth_connections: config.preauth_connections as u64,
        must_look: false,
        background_jobs,
        erasures: watch::Sender::new(0),
        _lock: lock,
    };

    let (ended, when_ended) = oneshot::channel();
    let erasures = engine_thread.erasures.subscribe();
    let body = move || {
        engine_thread.run();
        // The receiver may already be dropped.
        let _ = ended.send(());
    };
    match std::thread::Builder::new().name("owner".to_owned()).spawn(body) {
        Ok(_) => Ok(EngineThreadHandles { inbox, documents, erasures, ended: when_ended }),
        Err(error) => Err(RelayStartError::Thread(error.kind())),
    }
}

/// The number of frames at which to commit without waiting for more. Batching twice as many would
/// save little.
const FULL_BATCH_FRAMES: usize = 128;
/// This many frames in a batch indicate a steady stream. Fewer may be coincidence, and do not
/// predict more.
const STREAM: usize = 4;
/// The longest wait for frames that are being prepared: a few commits on a fast disk.
const MAX_COMMIT_DELAY: Duration = Duration::from_millis(2);
const PAUSE: Duration = Duration::from_micros(200);
/// How long to defer a commit that no client is waiting for. A crash meanwhile only repeats a few
/// deliveries.
const COMMIT_DELAY: Duration = Duration::from_millis(50);
/// The number of inputs at which to commit even if no client is waiting.
const MAX_DEFERRED_INPUTS: usize = 32;
/// The most connections that the owner writes to itself in one turn. For more, waking the other
/// cores is worthwhile.
const MAX_DIRECT_WRITES: usize = 4;

/// The state that the engine thread owns.
struct RelayEngineThread {
    turns: TurnLoop<RelayEngine>,
    layout: &'static StoreLayout,
    jobs: EngineJobReceiver,
    clock: SystemClock,
    health: Arc<RelayReadiness>,
    log: JsonLogger,
    /// Every connection whose task has not ended.
    links: HashMap<ConnId, ConnectionOutput>,
    /// The limit on connections before `hello`, which the engine does not know.
    preauth_connections: u64,
    /// Whether paused deliveries may resume because of bytes that this thread wrote itself.
    must_look: bool,
    /// `None` for a team relay, which has no background jobs.
    background_jobs: Option<BackgroundJobRunner>,
    erasures: watch::Sender<u64>,
    /// Keeps other relays off the store. Released after the last write, before the owner signals
    /// that it has ended.
    _lock: Option<RelayDatabaseLock>,
}

struct ConnectionOutput {
    mailbox: Arc<ConnectionOutbox>,
    /// Whether the mailbox was changed in this turn.
    touched: bool,
}

impl RelayEngineThread {
    /// Runs until asked to stop or until all senders are gone. Then checkpoints and closes the
    /// store.
    fn run(mut self) {
        let mut inputs = Vec::with_capacity(MAX_BATCH);
        let mut permits = Vec::with_capacity(MAX_BATCH);
        let mut stopping = false;
        while !stopping && let Some(first) = self.wait_for_job() {
            stopping = self.collect_batch(first, &mut inputs, &mut permits);
            // Renew before the turn, so that a relay that was frozen notices its lost lease before
            // it answers any client.
            if !self.renew_lease() {
                inputs.insert(0, RelayInput::Stop);
                stopping = true;
            }
            let now = self.clock.now();
            self.add_progress_and_tick(now, &mut inputs);
            let effects = self.turns.run_turn(now, inputs.drain(..));
            permits.clear();
            self.apply_effects(effects);
            let erasure_count = self.turns.machine().metrics().erasures.values().sum();
            self.erasures
                .send_if_modified(|told| std::mem::replace(told, erasure_count) != erasure_count);
            self.turns.reserve_wal();
        }
        // Also close the connections that were opened after the stop.
        while let Ok(job) = self.jobs.waiting.try_recv() {
            if let EngineJob::Open { mailbox, .. } = job {
                mailbox.set_directive(ConnectionDirective::Close(CloseCode::Stopping));
                mailbox.wake();
            }
        }
        self.health.set_store_closed();
        if let Err(error) = self.turns.into_store().checkpoint() {
            let fields = [("where", "probe".into()), ("error", error.name().into())];
            self.log.write(LogSeverity::Error, "relay.internal", &fields);
        }
    }

    /// Waits for the next job. Returns `Some(None)` if the engine's deadline comes first, and
    /// `None` if the inbox is closed.
    fn wait_for_job(&mut self) -> Option<Option<EngineJob>> {
        if std::mem::take(&mut self.must_look) {
            return Some(Some(EngineJob::Look));
        }
        let renewal_delay = self.turns.store().remote().map(|session| {
            if session.is_lost() { Duration::ZERO } else { messaging_postgres::RENEW }
        });
        match self
            .turns
            .deadline()
            .map(|deadline| self.clock.until(deadline))
            .into_iter()
            .chain(renewal_delay)
            .min()
        {
            Some(wait) => match self.jobs.waiting.recv_timeout(wait) {
                Ok(job) => Some(Some(job)),
                Err(RecvTimeoutError::Timeout) => Some(None),
                Err(RecvTimeoutError::Disconnected) => None,
            },
            None => self.jobs.waiting.recv().ok().map(Some),
        }
    }

    /// Renews the lease on PostgreSQL. Returns `false` once it is lost.
    fn renew_lease(&mut self) -> bool {
        let Some(renew_result) = self.turns.store().remote().map(RemoteDbSession::renew) else {
            return true;
        };
        // A renewal is a write, so an idle relay also notices a full disk.
        if renew_result.is_err() && !self.turns.machine().gauges().store_failing {
            self.turns.machine_mut().mark_store_failing(self.clock.now());
        }
        !self.turns.store().remote().is_some_and(RemoteDbSession::is_lost)
    }

    /// Collects the queued jobs, and waits briefly for more when that is worthwhile. Returns
    /// whether a stop was among them.
    fn collect_batch(
        &mut self,
        first: Option<EngineJob>,
        inputs: &mut Vec<RelayInput>,
        rooms: &mut Vec<OwnedSemaphorePermit>,
    ) -> bool {
        let mut next_job = first;
        let mut waited = Duration::ZERO;
        let mut commit_deadline = None;

        loop {
            while let Some(job) = next_job {
                if self.handle_job(job, inputs, rooms) {
                    return true;
                }
                if inputs.len() >= MAX_BATCH {
                    return false;
                }
                next_job = self.jobs.waiting.try_recv().ok();
            }

            next_job = if self.should_delay_commit(waited, rooms.len()) {
                waited += PAUSE;
                if rooms.len() < STREAM {
                    // Wake on the next job: the frame being prepared may be the last, and its
                    // sender is waiting.
                    self.jobs.waiting.recv_timeout(PAUSE).ok()
                } else {
                    // Sleep for a fixed time, because waking for each job would cost more than it
                    // saves.
                    std::thread::sleep(PAUSE);
                    self.jobs.waiting.try_recv().ok()
                }
            } else if self.can_wait(inputs) {
                let deadline =
                    *commit_deadline.get_or_insert_with(|| Instant::now() + COMMIT_DELAY);
                let time_left = deadline.saturating_duration_since(Instant::now());
                match self.jobs.waiting.recv_timeout(time_left) {
                    Ok(job) => Some(job),
                    Err(_) => return false,
                }
            } else {
                return false;
            };
        }
    }

    /// Whether to delay the commit for frames that are being prepared.
    fn should_delay_commit(&self, waited: Duration, frames: usize) -> bool {
        waited < MAX_COMMIT_DELAY
            && (1..FULL_BATCH_FRAMES).contains(&frames)
            && self.jobs.coming.has_pending()
    }

    /// Whether no client is waiting for these inputs, so that they can join a later commit.
    fn can_wait(&self, inputs: &[RelayInput]) -> bool {
        let engine = self.turns.machine();
        (1..MAX_DEFERRED_INPUTS).contains(&inputs.len())
            && inputs.iter().all(|input| engine.can_wait(input))
    }

    /// Adds the last inputs of a turn: the sockets' write progress, and the tick if it is due.
    fn add_progress_and_tick(&mut self, now: Now, inputs: &mut Vec<RelayInput>) {
        for (conn, bytes) in self.jobs.progress.take_recorded() {
            inputs.push(RelayInput::Drained { conn, bytes });
        }
        if self.turns.deadline().is_some_and(|deadline| deadline <= now.mono) {
            if self.turns.machine().probe_is_due(now) || self.turns.store().is_exclusive() {
                self.repair_store();
            }
            inputs.push(RelayInput::Tick);
        }
    }

    /// Repairs the store before the engine tests it with a probe write: rewrites a database file
    /// that was deleted, and empties the write-ahead log, which may be filling the disk.
    fn repair_store(&mut self) {
        match self
            .turns
            .try_reopen_shared(self.layout)
            .and_then(|_| self.turns.restore_deleted_files(self.layout))
        {
            Ok(true) => self.log.write(LogSeverity::Warn, "store.put_back", &[]),
            // The checkpoint fails if the disk is full. The probe then reports that.
            Ok(false) => {
                let _ = self.turns.view().truncate_wal();
            }
            Err(error) => {
                let fields = [("where", "probe".into()), ("error", error.name().into())];
                self.log.write(LogSeverity::Error, "relay.internal", &fields);
            }
        }
    }

    /// Handles a job or turns it into an engine input. Returns whether the job was a stop.
    fn handle_job(
        &mut self,
        job: EngineJob,
        inputs: &mut Vec<RelayInput>,
        rooms: &mut Vec<OwnedSemaphorePermit>,
    ) -> bool {
        match job {
            EngineJob::Open { conn, address, nonce, mailbox } => {
                self.links.insert(conn, ConnectionOutput { mailbox, touched: false });
                inputs.push(RelayInput::Opened { conn, address, nonce });
            }
            EngineJob::Frame { conn, bytes, frame, room } => {
                rooms.push(room);
                inputs.push(RelayInput::Frame { conn, bytes, frame });
            }
            EngineJob::Siblings(device, answer) => {
                let (engine, rows) = self.turns.machine_and_view();
                if let Ok(found) = engine.same_person_devices(&rows, &device) {
                    let _ = answer.send(found);
                }
            }
            EngineJob::Memberships(devices, answer) => {
                let (engine, rows) = self.turns.machine_and_view();
                if let Ok(found) = devices
                    .iter()
                    .map(|(realm, device)| {
                        engine.membership_at(&rows, realm, device, messaging_runtime::clock::wall())
                    })
                    .collect()
                {
                    let _ = answer.send(found);
                }
            }
            EngineJob::Closed { conn } => {
                self.links.remove(&conn);
                inputs.push(RelayInput::Closed { conn });
            }
            EngineJob::Answer(answer) => inputs.push(RelayInput::Answer(answer)),
            EngineJob::Look => {}
            // The survey sees the state before this turn, which is good enough.
            EngineJob::Survey(answer) => {
                let _ = answer.send(self.stats_snapshot());
            }
            EngineJob::Stop => {
                inputs.push(RelayInput::Stop);
                return true;
            }
        }
        false
    }

    fn stats_snapshot(&self) -> RelayStatsSnapshot {
        let engine = self.turns.machine();
        let rows = self.turns.view();
        let store = || {
            let oldest_ms = RelayEngine::oldest_queued_ms(&rows, self.clock.now())?;
            let file = rows.file_bytes()?;
            let log_bytes = rows.log_bytes();
            Ok::<_, StoreError>(StoreStatsSnapshot { oldest_ms, file, log_bytes })
        };

        let gauges = engine.gauges();
        let mut usage = engine.usage(&rows).unwrap_or_default();
        usage.push(LimitUsage {
            name: "preauth-connections",
            used: gauges.connections_preauth,
            limit: self.preauth_connections,
        });
        RelayStatsSnapshot { counts: engine.metrics().clone(), gauges, usage, store: store().ok() }
    }

    /// Puts the committed outputs into the mailboxes, then flushes or wakes each mailbox once.
    fn apply_effects(&mut self, released: CommittedEffects<RelayEffect>) {
        let mut touched_conns = Vec::new();
        for out in released {
            match out {
                RelayEffect::Send { conn, text } => {
                    if let Some(mailbox) = self.touch_outbox(conn, &mut touched_conns) {
                        mailbox.queue_frame(text);
                    }
                }
                RelayEffect::Admitted { conn } => {
                    if let Some(mailbox) = self.touch_outbox(conn, &mut touched_conns) {
                        mailbox.set_directive(ConnectionDirective::Welcome);
                    }
                }
                RelayEffect::Close { conn, code } => {
                    if let Some(mailbox) = self.touch_outbox(conn, &mut touched_conns) {
                        mailbox.set_directive(ConnectionDirective::Close(code));
                    }
                }
                RelayEffect::Terminate { conn } => {
                    if let Some(mailbox) = self.touch_outbox(conn, &mut touched_conns) {
                        mailbox.set_directive(ConnectionDirective::Terminate);
                    }
                }
                RelayEffect::BackgroundJob(job) => {
                    if let Some(background_jobs) = &self.background_jobs {
                        background_jobs.send(job);
                    }
                }
                RelayEffect::Ready(why) => self.health.set_engine_conditions(&why),
                RelayEffect::Log(event) => self.log_event(&event),
            }
        }

        let has_few_conns = touched_conns.len() <= MAX_DIRECT_WRITES;
        for conn in touched_conns {
            let Some(link) = self.links.get_mut(&conn) else { continue };
            link.touched = false;
            if has_few_conns {
                link.mailbox.send(|bytes| {
                    self.jobs.progress.record_written(conn, bytes);
                    self.must_look |= link.mailbox.record_written(bytes);
                });
            } else {
                link.mailbox.wake();
            }
        }
    }

    fn touch_outbox(
        &mut self,
        conn: ConnId,
        touched: &mut Vec<ConnId>,
    ) -> Option<&ConnectionOutbox> {
        let link = self.links.get_mut(&conn)?;
        if !link.touched {
            link.touched = true;
            touched.push(conn);
        }
        Some(&link.mailbox)
    }

    fn log_event(&self, event: &RelayLogEvent) {
        let level = match event.level() {
            RelayLogLevel::Error => LogSeverity::Error,
            RelayLogLevel::Warn => LogSeverity::Warn,
            RelayLogLevel::Info => LogSeverity::Info,
            RelayLogLevel::Debug => LogSeverity::Debug,
        };
        if self.log.wants(level) {
            let fields: Vec<_> = event
                .fields()
                .into_iter()
                .map(|(name, field)| match field {
                    LogFieldValue::Word(word) => (name, word.into()),
                    LogFieldValue::Person(person) => (name, person.as_str().into()),
                    LogFieldValue::Device(device) => (name, device.as_str().into()),
                    LogFieldValue::Number(n) => (name, n.into()),
                })
                .collect();
            self.log.write(level, event.name(), &fields);
        }
    }
}
