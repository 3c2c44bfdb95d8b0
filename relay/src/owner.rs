//! The one thread that owns the state: it runs the brain over the store, turn by turn.
//! Spec: §7 "Group commit"
//!
//! It takes what is waiting in its inbox, commits once, and only then puts what was decided into the connections' mailboxes.
//! It never waits for a socket.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use messaging_core::time::Now;
use messaging_relay_engine::{
    ConnId, DIRECTORY_RELAY, Documents, Event, Field, In, Level as Loudness, Out, RelayEngine,
    TEAM_RELAY,
};
use messaging_runtime::clock::{self, SystemClock};
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::log::{Level, Logger};
use messaging_store::{Layout, Loop, MAX_BATCH, Released, Remote, StoreError};
use messaging_wire::CloseCode;
use tokio::sync::{OwnedSemaphorePermit, oneshot, watch};

use crate::config::{Config, RelayId};
use crate::directory::{Errands, Outside};
use crate::health::Health;
use crate::inbox::{Inbox, Job, Jobs};
use crate::load::{Loaded, load};
use crate::lock::Lock;
use crate::mailbox::{Mailbox, Verdict};
use crate::start::StartError;
use crate::survey::{StoreSurvey, Survey};

/// An owner that runs.
pub(crate) struct Started {
    /// The way in.
    pub(crate) inbox: Inbox,
    /// What a directory publishes.
    pub(crate) documents: Option<Documents>,
    /// Counts the persons who were erased.
    pub(crate) erasures: watch::Receiver<u64>,
    /// Told when the owner has ended.
    pub(crate) ended: oneshot::Receiver<()>,
}

/// Opens the store, loads the brain, and starts the owner's thread. Call it inside a tokio runtime.
///
/// Errors: another relay has the store; it is not ours to open, or does not read; a directory that does not stand; no thread.
pub(crate) fn start(
    config: &Config,
    relay_id: &RelayId,
    health: &Arc<Health>,
    log: &Logger,
) -> Result<Started, StartError> {
    // A directory compares it with the wall clock, and signs nothing while they disagree.
    let clock = SystemClock::start_sleepless();
    let Loaded { store, mut engine, witness, lock } = load(config, relay_id, &clock)?;
    let (inbox, jobs) = Inbox::new();
    let outside = config
        .directory
        .as_ref()
        .zip(witness)
        .map(|(settings, witness)| Outside::new(&settings.issuer, witness, log));
    let errands = outside.map(|outside| Errands::new(outside, inbox.way_back()));
    if store.is_alone() {
        engine.suspect_store(clock.now());
    }
    if let Some(kind) = lock.as_ref().and_then(|lock| lock.missing) {
        log.write(Level::Warn, "store.unlocked", &[("error", kind.to_string().into())]);
    }
    let documents = engine.documents().cloned();
    let mut turns = Loop::new(store, engine, SystemRandom);
    turns.set_stopwatch(clock::stopwatch);
    let owner = Owner {
        turns,
        layout: if config.directory.is_some() { &DIRECTORY_RELAY } else { &TEAM_RELAY },
        jobs,
        clock,
        health: Arc::clone(health),
        log: log.clone(),
        links: HashMap::new(),
        must_look: false,
        errands,
        erasures: watch::Sender::new(0),
        _lock: lock,
    };
    let (ended, when_ended) = oneshot::channel();
    let erasures = owner.erasures.subscribe();
    let body = move || {
        owner.run();
        // Nobody may be left to hear it.
        let _ = ended.send(());
    };
    match std::thread::Builder::new().name("owner".to_owned()).spawn(body) {
        Ok(_) => Ok(Started { inbox, documents, erasures, ended: when_ended }),
        Err(error) => Err(StartError::Thread(error.kind())),
    }
}

/// Frames that make a commit worth its price: twice as many save little more.
const ENOUGH: usize = 128;
/// Fewer frames than this at once are chance, and say nothing of how many follow.
const STREAM: usize = 4;
/// How long frames that are about to come are waited for, at most: a few commits of a fast disk.
const MOST: Duration = Duration::from_millis(2);
const PAUSE: Duration = Duration::from_micros(200);
/// How long a commit that nobody waits for is put off. A crash meanwhile costs a few deliveries that are made again.
const PATIENCE: Duration = Duration::from_millis(50);
/// With this many inputs a commit is worth its price whoever waits.
const MOST_PATIENT: usize = 32;
/// To so many connections the owner writes itself. For more, the other cores are worth waking.
const FEW: usize = 4;

/// The owner of the relay's state.
struct Owner {
    turns: Loop<RelayEngine>,
    layout: &'static Layout,
    jobs: Jobs,
    clock: SystemClock,
    health: Arc<Health>,
    log: Logger,
    /// Every connection whose task has not ended.
    links: HashMap<ConnId, Link>,
    /// Whether deliveries may wait for bytes that this thread wrote itself.
    must_look: bool,
    /// A relay of teams sends nobody.
    errands: Option<Errands>,
    erasures: watch::Sender<u64>,
    /// Nobody else serves the store. Freed behind the last write, before the end is told.
    _lock: Option<Lock>,
}

struct Link {
    mailbox: Arc<Mailbox>,
    /// Whether something was put into it in this turn.
    touched: bool,
}

impl Owner {
    /// Runs until it is told to stop, or until nobody can tell it anything any more. The store is then closed, its log
    /// emptied into the file.
    fn run(mut self) {
        let mut inputs = Vec::with_capacity(MAX_BATCH);
        let mut rooms = Vec::with_capacity(MAX_BATCH);
        let mut stopping = false;
        while !stopping && let Some(first) = self.wait() {
            stopping = self.gather(first, &mut inputs, &mut rooms);
            // Before the turn, so that a relay that was frozen learns that its lease is gone before it answers anybody.
            if !self.keep_lease() {
                inputs.insert(0, In::Stop);
                stopping = true;
            }
            let now = self.clock.now();
            self.look(now, &mut inputs);
            let released = self.turns.turn(now, inputs.drain(..));
            rooms.clear();
            self.carry_out(released);
            let erased = self.turns.machine().metrics().erasures.values().sum();
            self.erasures.send_if_modified(|told| std::mem::replace(told, erased) != erased);
            self.turns.make_room();
        }
        // Whoever came in behind the stop is told too.
        while let Ok(job) = self.jobs.waiting.try_recv() {
            if let Job::Open { mailbox, .. } = job {
                mailbox.decide(Verdict::Close(CloseCode::Stopping));
                mailbox.wake();
            }
        }
        self.health.set_store_closed();
        if let Err(error) = self.turns.into_store().checkpoint() {
            let fields = [("where", "probe".into()), ("error", error.name().into())];
            self.log.write(Level::Error, "relay.internal", &fields);
        }
    }

    /// The next job, `Some(None)` when the brain's deadline came first, `None` when there will be none.
    fn wait(&mut self) -> Option<Option<Job>> {
        if std::mem::take(&mut self.must_look) {
            return Some(Some(Job::Look));
        }
        let renewal = self.turns.store().remote().map(|session| {
            if session.is_lost() { Duration::ZERO } else { messaging_postgres::RENEW }
        });
        match self
            .turns
            .deadline()
            .map(|deadline| self.clock.until(deadline))
            .into_iter()
            .chain(renewal)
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
    fn keep_lease(&mut self) -> bool {
        let Some(renewed) = self.turns.store().remote().map(Remote::renew) else { return true };
        // A renewal is a write, so an idle relay also notices a full disk.
        if renewed.is_err() && !self.turns.machine().gauges().store_failing {
            self.turns.machine_mut().suspect_store(self.clock.now());
        }
        !self.turns.store().remote().is_some_and(Remote::is_lost)
    }

    /// Takes what waits, and what is about to come while that is worth its time; says whether the last job was among it.
    fn gather(
        &mut self,
        first: Option<Job>,
        inputs: &mut Vec<In>,
        rooms: &mut Vec<OwnedSemaphorePermit>,
    ) -> bool {
        let mut next = first;
        let mut waited = Duration::ZERO;
        let mut patience = None;
        loop {
            while let Some(job) = next {
                if self.take(job, inputs, rooms) {
                    return true;
                }
                if inputs.len() >= MAX_BATCH {
                    return false;
                }
                next = self.jobs.waiting.try_recv().ok();
            }
            next = if self.is_worth_a_pause(waited, rooms.len()) {
                waited += PAUSE;
                if rooms.len() < STREAM {
                    // The one that is in the making may be the last, and its sender waits.
                    self.jobs.waiting.recv_timeout(PAUSE).ok()
                } else {
                    // Asleep for a fixed time, not until the next job: being woken for each would cost more than it saves.
                    std::thread::sleep(PAUSE);
                    self.jobs.waiting.try_recv().ok()
                }
            } else if self.can_wait(inputs) {
                let until = *patience.get_or_insert_with(|| Instant::now() + PATIENCE);
                let left = until.saturating_duration_since(Instant::now());
                match self.jobs.waiting.recv_timeout(left) {
                    Ok(job) => Some(job),
                    Err(_) => return false,
                }
            } else {
                return false;
            };
        }
    }

    /// Whether frames are about to come that this commit should hold too.
    fn is_worth_a_pause(&self, waited: Duration, frames: usize) -> bool {
        waited < MOST && (1..ENOUGH).contains(&frames) && self.jobs.coming.any()
    }

    /// Whether nobody waits for what is gathered: the next commit that somebody waits for may hold it.
    fn can_wait(&self, inputs: &[In]) -> bool {
        let engine = self.turns.machine();
        (1..MOST_PATIENT).contains(&inputs.len())
            && inputs.iter().all(|input| engine.can_wait(input))
    }

    /// What every turn ends with: the sockets' progress, and the tick when it is due.
    fn look(&mut self, now: Now, inputs: &mut Vec<In>) {
        for (conn, bytes) in self.jobs.progress.collect() {
            inputs.push(In::Drained { conn, bytes });
        }
        if self.turns.deadline().is_some_and(|deadline| deadline <= now.mono) {
            if self.turns.machine().probe_is_due(now) || self.turns.store().is_alone() {
                self.mend_store();
            }
            inputs.push(In::Tick);
        }
    }

    /// Before a probe: a database that somebody deleted is written again, and a log that may be what fills the disk is emptied.
    fn mend_store(&mut self) {
        match self.turns.share(self.layout).and_then(|_| self.turns.put_back(self.layout)) {
            Ok(true) => self.log.write(Level::Warn, "store.put_back", &[]),
            // It fails where there is no room to empty it into; the probe says so.
            Ok(false) => {
                let _ = self.turns.view().fold_log();
            }
            Err(error) => {
                let fields = [("where", "probe".into()), ("error", error.name().into())];
                self.log.write(Level::Error, "relay.internal", &fields);
            }
        }
    }

    /// Turns a job into the brain's input; says whether it was the last one.
    fn take(
        &mut self,
        job: Job,
        inputs: &mut Vec<In>,
        rooms: &mut Vec<OwnedSemaphorePermit>,
    ) -> bool {
        match job {
            Job::Open { conn, address, nonce, mailbox } => {
                self.links.insert(conn, Link { mailbox, touched: false });
                inputs.push(In::Opened { conn, address, nonce });
            }
            Job::Frame { conn, bytes, frame, room } => {
                rooms.push(room);
                inputs.push(In::Frame { conn, bytes, frame });
            }
            Job::Siblings(device, answer) => {
                let (engine, rows) = self.turns.machine_and_view();
                if let Ok(found) = engine.siblings(&rows, &device) {
                    let _ = answer.send(found);
                }
            }
            Job::Standing(devices, answer) => {
                let (engine, rows) = self.turns.machine_and_view();
                if let Ok(found) = devices
                    .iter()
                    .map(|(realm, device)| {
                        engine.standing_at(&rows, realm, device, messaging_runtime::clock::wall())
                    })
                    .collect()
                {
                    let _ = answer.send(found);
                }
            }
            Job::Closed { conn } => {
                self.links.remove(&conn);
                inputs.push(In::Closed { conn });
            }
            Job::Answer(answer) => inputs.push(In::Answer(answer)),
            Job::Look => {}
            // It sees the state before this turn, which is as good as the one after it.
            Job::Survey(answer) => {
                let _ = answer.send(self.survey());
            }
            Job::Stop => {
                inputs.push(In::Stop);
                return true;
            }
        }
        false
    }

    fn survey(&self) -> Survey {
        let engine = self.turns.machine();
        let rows = self.turns.view();
        let store = || {
            let oldest_ms = RelayEngine::oldest_queued_ms(&rows, self.clock.now())?;
            let file = rows.file_bytes()?;
            let log_bytes = rows.log_bytes();
            Ok::<_, StoreError>(StoreSurvey { oldest_ms, file, log_bytes })
        };
        Survey { counts: engine.metrics().clone(), gauges: engine.gauges(), store: store().ok() }
    }

    /// Puts what is durable into the mailboxes, then has each sent once.
    fn carry_out(&mut self, released: Released<Out>) {
        let mut touched = Vec::new();
        for out in released {
            match out {
                Out::Send { conn, text } => {
                    if let Some(mailbox) = self.touch(conn, &mut touched) {
                        mailbox.put(text);
                    }
                }
                Out::Admitted { conn } => {
                    if let Some(mailbox) = self.touch(conn, &mut touched) {
                        mailbox.decide(Verdict::Welcome);
                    }
                }
                Out::Close { conn, code } => {
                    if let Some(mailbox) = self.touch(conn, &mut touched) {
                        mailbox.decide(Verdict::Close(code));
                    }
                }
                Out::Terminate { conn } => {
                    if let Some(mailbox) = self.touch(conn, &mut touched) {
                        mailbox.decide(Verdict::Terminate);
                    }
                }
                Out::Errand(errand) => {
                    if let Some(errands) = &self.errands {
                        errands.send(errand);
                    }
                }
                Out::Ready(why) => self.health.tell(&why),
                Out::Log(event) => self.tell(&event),
            }
        }
        let are_few = touched.len() <= FEW;
        for conn in touched {
            let Some(link) = self.links.get_mut(&conn) else { continue };
            link.touched = false;
            if are_few {
                link.mailbox.send(|bytes| {
                    self.jobs.progress.note(conn, bytes);
                    self.must_look |= link.mailbox.wrote(bytes);
                });
            } else {
                link.mailbox.wake();
            }
        }
    }

    fn touch(&mut self, conn: ConnId, touched: &mut Vec<ConnId>) -> Option<&Mailbox> {
        let link = self.links.get_mut(&conn)?;
        if !link.touched {
            link.touched = true;
            touched.push(conn);
        }
        Some(&link.mailbox)
    }

    fn tell(&self, event: &Event) {
        let level = match event.level() {
            Loudness::Error => Level::Error,
            Loudness::Warn => Level::Warn,
            Loudness::Info => Level::Info,
            Loudness::Debug => Level::Debug,
        };
        if self.log.wants(level) {
            let fields: Vec<_> = event
                .fields()
                .into_iter()
                .map(|(name, field)| match field {
                    Field::Word(word) => (name, word.into()),
                    Field::Person(person) => (name, person.as_str().into()),
                    Field::Device(device) => (name, device.as_str().into()),
                    Field::Number(n) => (name, n.into()),
                })
                .collect();
            self.log.write(level, event.name(), &fields);
        }
    }
}
