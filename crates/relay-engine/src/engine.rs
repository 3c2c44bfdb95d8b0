//! The relay engine: one state machine over one database, and the order in which a turn is settled.
//! Spec: §7
//!
//! ```text
//! In ─▶ handle (admit, route, deliver, presence, teams) ─▶ rows, staged memory, effects
//!                         commit
//! settle ─▶ staged memory is applied ─▶ late hellos ─▶ the pump ─▶ slow sockets
//! ```

use std::collections::BTreeSet;

use messaging_core::code::{Code, Failure};
use messaging_core::ids::Req;
use messaging_core::time::{Mono, Ms, Now};
use messaging_store::{Batch, Effects, Machine, Settled, StoreError, Turn, View};
use messaging_wire::{CloseCode, directory, text};

use crate::config::Config;
use crate::conns::{Conns, State};
use crate::deliver::FrameCache;
use crate::directory::{Answer, Directory};
use crate::events::{Event, Place};
use crate::halt::{Halt, Refusal, refuse, unasked};
use crate::health::{Health, Unready};
use crate::input::{ConnId, In, Out};
use crate::limits::Budgets;
use crate::metrics::{self, Gauges, Metrics};
use crate::prepare::{Kind, Prepared};
use crate::quota::Quotas;
use crate::realms::Realms;
use crate::staged::Staged;
use crate::store::prefetch::Prefetched;
use crate::store::queue::Pos;
use crate::store::{self, Party};
use crate::usage::Warnings;

/// The relay engine. Drive it with a [`Loop`](messaging_store::Loop).
#[derive(Debug)]
pub struct RelayEngine {
    pub(crate) config: Config,
    pub(crate) conns: Conns,
    pub(crate) realms: Realms,
    pub(crate) budgets: Budgets,
    pub(crate) quotas: Quotas,
    pub(crate) staged: Vec<Staged>,
    /// The index in `staged` where the current input's changes begin.
    mark: usize,
    /// Whether the effects of the present input are undone with its writes.
    pub(crate) staging: bool,
    /// The queue position of the next envelope.
    pub(crate) next_pos: Pos,
    pub(crate) prefetched: Prefetched,
    /// Cached frames that are waiting for room in a delivery window.
    pub(crate) shelf: FrameCache,
    /// Links with something to send.
    pub(crate) dirty: BTreeSet<ConnId>,
    /// When to pump again after a failed read.
    pub(crate) pump_again: Option<Mono>,
    pub(crate) purge_at: Mono,
    /// When a purge next does the work whose cost grows with the number of devices.
    pub(crate) scan_at: Mono,
    /// The whole queue was full at the last attempt to add an envelope.
    pub(crate) queue_full: bool,
    pub(crate) warnings: Warnings,
    pub(crate) health: Health,
    pub(crate) stopping: bool,
    /// Whether deleted rows are overwritten.
    overwriting: bool,
    /// What the last tick was for.
    ticked: Place,
    /// The conditions last reported to `/readyz`.
    pub(crate) unready: Vec<Unready>,
    pub(crate) metrics: Metrics,
}

/// The part of an input that is kept in order to answer it if its writes fail.
#[derive(Debug)]
pub struct Ticket(Asked);

#[derive(Debug)]
enum Asked {
    Frame {
        conn: ConnId,
        id: Option<Req>,
    },
    Tick,
    Epoch,
    /// An answer of the account service.
    Answer(Place),
    Nothing,
}

impl RelayEngine {
    /// Loads the engine from an open database.
    ///
    /// Cost: counts the queue and the remembered IDs once. Teams are loaded on first use.
    pub fn load(config: Config, rows: View<'_>, now: Now) -> Result<Self, StoreError> {
        Ok(Self {
            conns: Conns::new(config.limits.socket_bytes),
            realms: Realms::default(),
            budgets: Budgets::default(),
            quotas: Quotas::load(&rows)?,
            staged: Vec::new(),
            mark: 0,
            staging: false,
            next_pos: store::queue::end(&rows)?,
            prefetched: Prefetched::default(),
            shelf: FrameCache::default(),
            dirty: BTreeSet::new(),
            pump_again: None,
            purge_at: now.mono,
            scan_at: now.mono,
            queue_full: false,
            warnings: Warnings::default(),
            health: Health::default(),
            stopping: false,
            overwriting: false,
            ticked: Place::Purge,
            unready: Vec::new(),
            metrics: Metrics::default(),
            config,
        })
    }

    /// The counters.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Returns the current gauge values.
    #[must_use]
    pub fn gauges(&self) -> Gauges {
        Gauges {
            connections_preauth: self.conns.greeting() as u64,
            connections_auth: self.conns.linked() as u64,
            queue_rows: self.quotas.total.rows,
            queue_bytes: self.quotas.total.bytes,
            seen_rows: self.quotas.seen_total,
            buffered_bytes: self.conns.buffered() as u64,
            store_failing: self.health.is_failing(),
            directory: self.realms.directory.as_deref().and_then(Directory::gauges),
        }
    }

    /// Marks the database as failing until a probe succeeds. Call this if it was opened on a full
    /// disk.
    pub fn suspect_store(&mut self, now: Now) {
        self.health.suspect(now.mono);
    }

    /// Whether the next tick probes a failing database. Any repair should be attempted before that.
    #[must_use]
    pub fn probe_is_due(&self, now: Now) -> bool {
        self.health.probe_is_due(now.mono)
    }

    /// How long the oldest envelope has waited, ms; 0 when none does. Cost: one read.
    pub fn oldest_queued_ms(rows: &View<'_>, now: Now) -> Result<u64, StoreError> {
        Ok(store::queue::oldest(rows)?.map_or(0, |at| now.wall.since(at)))
    }

    /// Returns the failing `/readyz` conditions. The caller must check separately that the database
    /// answers reads.
    #[must_use]
    pub fn unready(&self, now: Ms) -> Vec<Unready> {
        let mut why = Vec::new();
        if self.health.is_failing() {
            why.push(Unready::StoreFailing);
        }
        if self.stopping {
            why.push(Unready::Stopping);
        }
        let directory = self.realms.directory.as_deref();
        why.extend(directory.into_iter().flat_map(|directory| directory.unready(now)));
        why
    }

    fn frame(
        &mut self,
        turn: &mut Turn<'_>,
        conn: ConnId,
        bytes: usize,
        frame: Prepared,
        out: &mut Effects<Out>,
    ) -> Result<(), StoreError> {
        // Ignore frames still in flight from a connection that was closed, or is about to be
        // dropped.
        if self.conns.get(conn).is_none() || self.conns.is_over(conn) {
            return Ok(());
        }
        metrics::count(&mut self.metrics.frames_in, frame.t());
        if let Some(directory) = self.realms.directory.as_deref_mut()
            && directory.keyring.holds(conn)
        {
            // An earlier frame is waiting for a key, and answers must stay in order. Frames before
            // `hello` are counted when processed, so queue only as many as the limit still allows.
            let left = match self.conns.get(conn).map(|conn| &conn.state) {
                Some(State::Greeting { frames, .. }) => {
                    let left = self.config.limits.pre_auth_frames.saturating_sub(*frames);
                    usize::try_from(left).unwrap_or(usize::MAX)
                }
                _ => usize::MAX,
            };
            if let Some(frame) = directory.keyring.hold(conn, bytes, frame, left) {
                if left == usize::MAX {
                    let refusal = Refusal::after(1_000, "frames behind a binding");
                    self.refuse(conn, frame.id.as_ref(), refusal, out);
                } else {
                    self.too_many_before_hello(conn, out);
                }
            }
            return Ok(());
        }
        self.frame_now(turn, conn, bytes, frame, out)
    }

    /// Handles a connection's next frame if every key that it needs has been looked up. Otherwise
    /// the frame waits.
    fn frame_now(
        &mut self,
        turn: &mut Turn<'_>,
        conn: ConnId,
        bytes: usize,
        frame: Prepared,
        out: &mut Effects<Out>,
    ) -> Result<(), StoreError> {
        if let Some(directory) = self.realms.directory.as_deref_mut()
            && !directory.keyring.is_at_hand(frame.kids(), turn.now)
        {
            directory.keyring.hold_first(conn, bytes, frame);
            return Ok(());
        }
        let Some(known) = self.conns.get(conn) else { return Ok(()) };
        let Prepared { id, kind } = frame;
        if matches!(kind, Kind::TooLarge) {
            self.close(conn, CloseCode::TooLarge, out);
            return Ok(());
        }
        let done = match &known.state {
            State::Greeting { .. } => self.greet(turn, conn, kind, out),
            State::Linked(link) => {
                let party = link.party;
                self.take(turn, conn, &party, bytes, kind, out)
            }
            State::Leaving => return Ok(()),
        };
        match done {
            Ok(()) => Ok(()),
            Err(Halt::Refused(refusal)) => {
                self.refuse(conn, id.as_ref(), refusal, out);
                Ok(())
            }
            Err(Halt::Store(error)) => Err(error),
        }
    }

    /// Handles a frame from an authenticated device. Every frame counts against the rate limit,
    /// except the free acks that deliveries have earned.
    fn take(
        &mut self,
        turn: &mut Turn<'_>,
        conn: ConnId,
        party: &Party,
        bytes: usize,
        kind: Kind,
        out: &mut Effects<Out>,
    ) -> Result<(), Halt> {
        match kind {
            Kind::RecvAck(ack) => return self.recv_ack(turn, conn, party, bytes, &ack),
            Kind::NoFrame => {
                self.close_with(conn, Failure::invalid("frame"), CloseCode::Protocol, out);
                return Ok(());
            }
            _ => self.charge(party, bytes, turn.now)?,
        }
        if matches!(kind, Kind::Send(_) | Kind::Presence(_)) {
            self.check_sign_in(conn, turn.now.wall)?;
        }
        match kind {
            Kind::Directory(asked) => self.ask(turn, conn, party, *asked, out),
            Kind::Misshapen(t) if directory::is_request(t) => self.misshapen_ask(t),
            Kind::Join(_)
            | Kind::Append { .. }
            | Kind::Return { .. }
            | Kind::Sync { .. }
            | Kind::Misshapen("join" | "roster.append" | "roster.return" | "roster.sync")
                if self.realms.directory.is_some() =>
            {
                refuse(Code::Forbidden, "a directory has no teams")
            }
            Kind::Send(env) => self.route(turn, conn, party, &*env?, out),
            Kind::Presence(env) => self.presence(turn, party, &*env?),
            Kind::Append { req, entry } => self.append(turn, conn, party, &req, &*entry?),
            Kind::Return { req, entry } => self.take_back(turn, conn, party, &req, &*entry?, out),
            Kind::Sync { req, after } => self.sync(turn, conn, party, &req, after, out),
            Kind::Ping(id) => {
                self.send(conn, "pong", text::pong(id.as_deref()), out);
                Ok(())
            }
            Kind::Join(_) => refuse(Code::Forbidden, "join after hello"),
            Kind::Hello { .. } => refuse(Code::InvalidRequest, "second hello"),
            Kind::Misshapen(t) => refuse(Code::InvalidRequest, t),
            Kind::Unknown | Kind::RecvAck(_) | Kind::NoFrame | Kind::TooLarge => Ok(()),
        }
    }

    /// Handles the result of a directory errand.
    fn answered(
        &mut self,
        turn: &mut Turn<'_>,
        answer: Answer,
        out: &mut Effects<Out>,
    ) -> Result<(), StoreError> {
        let Some(directory) = self.realms.directory.as_deref_mut() else { return Ok(()) };
        match answer {
            Answer::Keys { document, text } => {
                if text.is_none() {
                    self.metrics.internal(Place::Keys);
                }
                directory.keyring.fetched(document, text.as_deref(), turn.now);
                Ok(())
            }
            Answer::Epoch(planned) => self.epoch_made(turn, *planned),
            Answer::Witness(written) => {
                self.epoch_witnessed(written, out);
                Ok(())
            }
            Answer::Resume(conn) => match directory.keyring.next(conn) {
                Some((bytes, frame)) => self.frame_now(turn, conn, bytes, frame, out),
                None => Ok(()),
            },
            Answer::Feed(answer) => unasked(self.feed_answered(turn, &answer)),
            Answer::Wake { device, answer } => self.wake_answered(turn, device, answer, out),
        }
    }

    /// Returns the first task that is due. A failure of the tick is logged under that name.
    fn due(&self, now: Mono) -> Place {
        let Some(directory) = self.realms.directory.as_deref() else { return Place::Purge };
        if directory.epochs.writes_at().is_some_and(|at| at <= now) {
            self.epoch_place()
        } else if directory.calls.deadline().is_some_and(|at| at <= now) {
            Place::Wake
        } else if directory
            .feed
            .as_ref()
            .is_some_and(|feed| feed.sweeps_at().is_some_and(|at| at <= now))
        {
            Place::Feed
        } else {
            Place::Purge
        }
    }

    fn epoch_place(&self) -> Place {
        let directory = self.realms.directory.as_deref();
        if directory.is_some_and(|directory| directory.epochs.is_heartbeat()) {
            Place::Heartbeat
        } else {
            Place::Epoch
        }
    }

    fn tick(&mut self, turn: &mut Turn<'_>, out: &mut Effects<Out>) -> Result<(), StoreError> {
        self.ticked = self.due(turn.now.mono);
        self.tick_directory(turn, out)?;
        self.wake_again(turn, out)?;
        unasked(self.sweep(turn))?;
        if self.health.probe_is_due(turn.now.mono) {
            store::probe(&mut turn.tx)?;
        }
        if self.purge_at <= turn.now.mono && !self.health.is_failing() {
            self.purge(turn)?;
        }
        Ok(())
    }

    /// Makes a directory's database overwrite personal data when it is deleted. Deleted envelopes
    /// are not overwritten, because they are encrypted and numerous.
    fn overwrite_persons(&mut self, turn: &mut Turn<'_>, input: &In) -> Result<(), StoreError> {
        if self.realms.directory.is_none() || !self.staging {
            return Ok(());
        }
        let is_mail = |frame: &Prepared| matches!(frame.kind, Kind::Send(_) | Kind::RecvAck(_));
        let overwrites = !matches!(input, In::Frame { frame, .. } if is_mail(frame));
        if overwrites != self.overwriting {
            turn.tx.overwrite_deleted(overwrites)?;
            self.overwriting = overwrites;
        }
        Ok(())
    }

    fn stop(&mut self, out: &mut Effects<Out>) {
        self.stopping = true;
        for conn in self.conns.ids() {
            self.close(conn, CloseCode::Stopping, out);
        }
    }
}

impl Machine for RelayEngine {
    type In = In;
    type Out = Out;
    type Ticket = Ticket;

    fn batch(input: &In) -> Batch {
        match input {
            In::Frame { frame, .. } => match &frame.kind {
                Kind::Send(_) | Kind::Presence(_) | Kind::RecvAck(_) => Batch::Shared,
                // These run alone: a new connection must start from committed state, and a team's
                // roster chain may change only between batches.
                Kind::Hello { .. } | Kind::Append { .. } | Kind::Return { .. } => Batch::Alone,
                Kind::Directory(asked) if asked.ask.writes() => Batch::Alone,
                Kind::Directory(_)
                | Kind::Join(_)
                | Kind::Sync { .. }
                | Kind::Ping(_)
                | Kind::Misshapen(_)
                | Kind::Unknown
                | Kind::NoFrame
                | Kind::TooLarge => Batch::Free,
            },
            In::Tick => Batch::Shared,
            In::Answer(Answer::Witness(_)) => Batch::Free,
            In::Answer(_) => Batch::Alone,
            In::Opened { .. } | In::Drained { .. } | In::Closed { .. } | In::Stop => Batch::Free,
        }
    }

    fn guarded(input: &In) -> bool {
        // Only a tick needs a savepoint: a frame writes once, undoes its own writes, or is alone in
        // its batch.
        matches!(input, In::Tick)
    }

    fn prefetch(&mut self, rows: View<'_>, inputs: &[In]) {
        let mut ids = BTreeSet::new();
        let mut places = Vec::new();
        for input in inputs {
            let In::Frame { conn, frame, .. } = input else { continue };
            match &frame.kind {
                Kind::Send(Ok(env)) => ids.extend([env.id]),
                Kind::RecvAck(ack) => places.extend(self.in_flight(*conn, ack)),
                _ => {}
            }
        }
        // If the prefetch fails, each frame does its own read, and is refused if that fails too.
        self.prefetched = Prefetched::read(&rows, ids, &places).unwrap_or_default();
    }

    fn ticket(&self, input: &In) -> Ticket {
        Ticket(match input {
            In::Frame { conn, frame, .. } => Asked::Frame { conn: *conn, id: frame.id.clone() },
            In::Tick => Asked::Tick,
            In::Answer(Answer::Resume(conn)) => Asked::Frame {
                conn: *conn,
                id: self.realms.directory.as_deref().and_then(|own| own.keyring.next_id(*conn)),
            },
            In::Answer(Answer::Epoch(_)) => Asked::Epoch,
            In::Answer(Answer::Keys { .. }) => Asked::Answer(Place::Keys),
            In::Answer(Answer::Feed(_)) => Asked::Answer(Place::Feed),
            In::Answer(Answer::Wake { .. }) => Asked::Answer(Place::Wake),
            _ => Asked::Nothing,
        })
    }

    fn handle(
        &mut self,
        turn: &mut Turn<'_>,
        input: In,
        out: &mut Effects<Out>,
    ) -> Result<(), StoreError> {
        self.staging = Self::batch(&input) != Batch::Free;
        if self.stopping && !matches!(input, In::Closed { .. } | In::Drained { .. }) {
            if let In::Opened { conn, .. } = input {
                out.push(Out::Close { conn, code: CloseCode::Stopping });
            }
            return Ok(());
        }
        self.mark = self.staged.len();
        self.overwrite_persons(turn, &input)?;
        match input {
            In::Opened { conn, address, nonce } => {
                self.opened(conn, address, nonce, turn.now, out);
            }
            In::Frame { conn, bytes, frame } => self.frame(turn, conn, bytes, frame, out)?,
            In::Drained { conn, bytes } => self.drained(conn, bytes),
            In::Closed { conn } => self.gone(conn, out),
            In::Answer(answer) => self.answered(turn, answer, out)?,
            In::Tick => self.tick(turn, out)?,
            In::Stop => self.stop(out),
        }
        // The input's staged changes are kept until the batch ends.
        self.mark = self.staged.len();
        if !self.staging {
            // Roster pages are the largest answers, and a batch may request many, so enforce the
            // buffer budget without waiting for the batch to end.
            self.keep_to_budget(out);
        }
        Ok(())
    }

    fn refused(
        &mut self,
        Ticket(asked): Ticket,
        error: StoreError,
        now: Now,
        out: &mut Effects<Out>,
    ) {
        self.staging = false;
        while self.staged.len() > self.mark {
            if let Some(change) = self.staged.pop() {
                self.undo(&change);
            }
        }
        // Log a failing database once, rather than for each frame that fails or belongs to a failed
        // batch.
        let is_news = !self.health.is_known();
        self.failed(error);
        let place = match asked {
            Asked::Frame { conn, id } => {
                let failure = Failure::new(Code::Internal, "store");
                self.refuse(conn, id.as_ref(), failure.into(), out);
                Place::Frame
            }
            Asked::Tick if self.health.probe_is_due(now.mono) => Place::Probe,
            Asked::Tick => {
                self.purge_at = now.mono.plus(crate::purge::PERIOD_MS);
                self.ticked
            }
            Asked::Epoch => self.epoch_place(),
            Asked::Answer(place) => place,
            Asked::Nothing => Place::Frame,
        };
        self.metrics.internal(place);
        if is_news {
            out.push(Out::Log(Event::Internal { place, error }));
        }
    }

    fn settle(&mut self, settled: &mut Settled<'_>, out: &mut Effects<Out>) {
        self.staging = false;
        self.mark = 0;
        self.settle_batch(settled, out);
    }

    fn deadline(&self) -> Option<Mono> {
        if self.stopping {
            return None;
        }
        let purge = if self.health.is_failing() { None } else { Some(self.purge_at) };
        let directory = self.realms.directory.as_deref();
        let epoch = directory.and_then(|directory| directory.epochs.deadline());
        let keys = directory.and_then(|directory| directory.keyring.deadline());
        let wake = directory.and_then(|directory| directory.calls.deadline());
        let feed = directory.and_then(|directory| directory.feed.as_ref()?.deadline());
        let own = [self.conns.deadline(), self.health.deadline(), self.pump_again, purge];
        own.into_iter().chain([epoch, keys, wake, feed]).flatten().min()
    }
}
