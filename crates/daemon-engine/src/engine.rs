//! Dispatches each input to the module that owns it, then runs the work that is due.
//! Spec: §8.1

mod boot;
mod parts;

use messaging_core::loop_guard::LoopGuard;
use messaging_core::random::Random;
use messaging_core::time::{Mono, Ms, Now};
use messaging_ipc::request::RequestId;
use messaging_ipc::shapes::DaemonHealth;
use messaging_store::{
    Batch, Effects, Loop, Machine, Outcome, Released, Settled, Store, StoreError, Turn, View,
};

use crate::agents::news::waiters::Waiters;
use crate::agents::presence::Presence;
use crate::agents::wake::{self, Wakes};
use crate::agents::workers::{self, Workers};
use crate::clients::activity::Activities;
use crate::clients::approvals::Approvals;
use crate::clients::changes::{Changes, Volatile};
use crate::clients::collisions::Warnings;
use crate::clients::ipc::{self, Ipc};
use crate::clients::turns::Turns;
use crate::config::Config;
use crate::events::LogEvent;
use crate::handlers;
use crate::identity::OwnKeys;
use crate::inbound::Inbound;
use crate::judging::{self, Judging};
use crate::membership::appends::Appends;
use crate::membership::flows::{self, Flows};
use crate::membership::key_directory::{self, KeyDirectory};
use crate::membership::rotation::{self, Rotation};
use crate::people::approvers::Approvers;
use crate::people::browsers::Page;
use crate::people::chats::Pace;
use crate::people::consent::Consent;
use crate::people::notices::{self, Alert};
use crate::process::lifecycle::{self, Lifecycle};
use crate::process::snapshot::{self, Snapshot};
use crate::process::status::{self, HealthCache};
use crate::process::timers::{self, Timers};
use crate::realm::Realm;
use crate::realm::home::Home;
use crate::realm::host::Supervisor;
use crate::store::kv;
use crate::transport::budgets::Budgets;
use crate::transport::link::{self, Link};
use crate::transport::outbox::Outbox;
use crate::turn::calls::Calls;
use crate::turn::clock::Clock;
use crate::turn::ctx::Ctx;
use crate::turn::input::{ConnId, In, Out, SaveTokens};
use crate::turn::store_health::StoreHealth;
pub use boot::{Boot, StartError};
use parts::PARTS;

/// The daemon's state machine. It owns the in-memory copy of the stored state, and performs no
/// external I/O.
pub struct DaemonEngine {
    pub(crate) facts: Facts,
    pub(crate) supervisor: Option<Supervisor>,
    pub(crate) config: Config,
    pub(crate) home: Home,
    pub(crate) realm: Realm,
    pub(crate) link: Link,
    pub(crate) clock: Clock,
    pub(crate) outbox: Outbox,
    pub(crate) inbound: Inbound,
    pub(crate) judging: Judging,
    pub(crate) budgets: Budgets,
    pub(crate) loop_guard: LoopGuard,
    pub(crate) pace: Pace,
    pub(crate) presence: Presence,
    pub(crate) consent: Consent,
    pub(crate) appends: Appends,
    pub(crate) ipc: Ipc,
    pub(crate) changes: Changes,
    pub(crate) turns: Turns,
    pub(crate) calls: Calls,
    pub(crate) save_tokens: SaveTokens,
    pub(crate) flows: Flows,
    pub(crate) key_directory: KeyDirectory,
    pub(crate) rotation: Rotation,
    pub(crate) snapshot: Snapshot,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) timers: Timers,
    pub(crate) health_cache: HealthCache,
    pub(crate) wakes: Wakes,
    pub(crate) waiters: Waiters,
    pub(crate) workers: Workers,
    pub(crate) activities: Activities,
    pub(crate) approvals: Approvals,
    pub(crate) approvers: Approvers,
    pub(crate) page: Page,
    pub(crate) warnings: Warnings,
    store_health: StoreHealth,
}

/// Values that are constant for the life of the process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Facts {
    pub(crate) pid: u32,
    pub(crate) version: &'static str,
    pub(crate) started: Now,
}

impl DaemonEngine {
    /// Loads the engine from an open store and starts it.
    ///
    /// Drive the loop with [`Loop::turn`], after first carrying out the effects returned here.
    /// Errors: [`StartError`].
    pub fn start(
        store: Store,
        boot: Boot,
        now: Now,
        rng: impl Random + Send + 'static,
    ) -> Result<(Loop<Self>, Released<Out>), StartError> {
        // Deleted private text is overwritten in the file. Spec: §8.5
        store.view().row("PRAGMA secure_delete = ON", (), |_| Ok(()))?;
        let engine = Self::load(store.view(), boot, now)?;
        let mut running = Loop::new(store, engine, rng);
        let first = running.turn(now, [In::Start]);
        Ok((running, first))
    }

    /// Loads the engine's state from the database.
    pub(crate) fn load(view: View<'_>, boot: Boot, now: Now) -> Result<Self, StartError> {
        let machine = kv::machine(&view)?;
        // A roster without a stored device id comes from an unfinished create or join. `Start`
        // drops it.
        let realm = match &boot.config.realm {
            Some(pins)
                if kv::get(&view, kv::REALM_ID)?
                    .is_some_and(|id| id != pins.realm.realm.as_str()) =>
            {
                return Err(StartError::OtherRealm);
            }
            Some(pins) => Realm::of_directory(&view, pins.clone(), now.wall)?,
            None if machine.is_some() => Realm::load(&view)?,
            None => Realm::default(),
        };

        if let (Some(machine), Some(keys)) = (&machine, &boot.identity)
            && machine != keys.machine()
            && !realm.awaits_keys()
        {
            return Err(StartError::OtherMachine);
        }

        let rotation = Rotation::new(boot.identity.as_ref());
        Ok(Self {
            supervisor: boot.host.map(Supervisor::new),
            facts: Facts { pid: boot.pid, version: boot.version, started: now },
            config: boot.config,
            home: Home {
                own_keys: boot.identity.as_ref().map(OwnKeys::of).unwrap_or_default(),
                keys: boot.identity,
                machine,
                pairing: boot.pairing,
            },
            realm,
            link: Link::default(),
            clock: Clock::new(now),
            outbox: Outbox::new(),
            inbound: Inbound::default(),
            judging: Judging::new(),
            budgets: Budgets::default(),
            loop_guard: LoopGuard::new(),
            pace: Pace::default(),
            presence: Presence::default(),
            consent: Consent::default(),
            appends: Appends::default(),
            ipc: Ipc::default(),
            changes: Changes::default(),
            turns: Turns::default(),
            calls: Calls::default(),
            save_tokens: SaveTokens::default(),
            flows: Flows::default(),
            key_directory: KeyDirectory::default(),
            rotation,
            snapshot: Snapshot::default(),
            lifecycle: Lifecycle::new(boot.unknown_keys, boot.offers),
            timers: Timers::new(now.mono),
            health_cache: HealthCache::default(),
            wakes: Wakes::default(),
            waiters: Waiters::default(),
            workers: Workers::new(now.mono),
            activities: Activities::default(),
            approvals: Approvals::default(),
            approvers: Approvers::default(),
            page: Page::default(),
            warnings: Warnings::default(),
            store_health: StoreHealth::default(),
        })
    }

    /// Returns the answer to `daemon.health`, without reading the store.
    #[must_use]
    pub fn health(&self) -> DaemonHealth {
        status::health(self)
    }

    /// Returns the relay, the realm and the key for requests about stored files, while this device is a member with a relay.
    #[must_use]
    pub fn file_access(
        &self,
    ) -> Option<(
        &messaging_core::ids::RelayUrl,
        &messaging_core::ids::Hash,
        &messaging_core::keys::SigningKey,
    )> {
        Some((self.relay()?, self.realm.id()?, &self.ready().ok()?.keys.identity.signing))
    }

    /// Returns the pinned key hash of the team's relay.
    #[must_use]
    pub const fn relay_key(&self) -> Option<messaging_core::ids::Hash> {
        self.config.relay_key
    }

    /// Whether something in the store cannot be read.
    pub(crate) fn is_damaged(&self) -> bool {
        self.store_health.is_damaged()
    }

    /// Whether this process was already running at `at`, the timestamp of an envelope from this
    /// device.
    pub(crate) fn was_up(&self, at: Ms) -> bool {
        at > self.facts.started.wall
    }

    /// Whether the engine has been asked to stop.
    pub(crate) fn is_stopping(&self) -> bool {
        self.lifecycle.is_stopping()
    }

    /// Reloads the in-memory state from the database.
    fn reload(&mut self, view: &View<'_>, now: Ms) -> Result<(), StoreError> {
        self.home.machine = kv::machine(view)?;
        self.consent.mark_due();
        if self.home.machine.is_some() || self.config.realm.is_some() {
            self.realm.reload(view, now)?;
        } else {
            self.realm = Realm::default();
        }
        Ok(())
    }

    fn dispatch(&mut self, cx: &mut Ctx<'_, '_>, input: In) -> Result<(), StoreError> {
        match input {
            In::Start | In::Tick => Ok(()),
            In::Answered { id, answer } => key_directory::answered(self, cx, id, answer),
            In::IpcOpened { conn, tier, lineage } => {
                ipc::opened(&mut self.ipc, cx, conn, tier, lineage);
                Ok(())
            }
            In::IpcRequest { conn, request } => handlers::request(self, cx, conn, request),
            In::IpcClosed { conn } => {
                self.changes.closed(conn);
                ipc::closed(self, cx, conn)
            }
            In::LinkUp { link, tls_group } => {
                link::up(self, cx, link, tls_group);
                Ok(())
            }
            In::LinkFrame { link, text } => link::frame(self, cx, link, &text),
            In::LinkDown { link, close, why } => link::down(self, cx, link, close, why),
            In::Saved { token, ok } => {
                rotation::saved(self, cx, token, ok);
                snapshot::saved(&mut self.snapshot, cx, token, ok);
                key_directory::saved(self, cx, token, ok)?;
                flows::saved(self, cx, token, ok)
            }
            In::Woken { call, end } => {
                wake::ended(&mut self.wakes, cx, call, end);
                Ok(())
            }
            In::Judged { call, output } => judging::answered(self, cx, call, output),
            In::KeeperLost { task } => workers::lost(self, cx, &task),
            In::UploadFailed { id, why } => {
                let text = format!(
                    "A file that you or your agent sent could not be uploaded, so its recipient cannot save it: {why}."
                );
                notices::alert(
                    self,
                    cx,
                    Alert {
                        source: format!("file_{id}"),
                        person: None,
                        device: None,
                        text,
                        at: cx.wall(),
                    },
                )
            }
            In::Woke => {
                cx.log(LogEvent::DaemonWoke {});
                lifecycle::woke(self, cx);
                Ok(())
            }
            In::Snapshotted { token, copied } => {
                snapshot::taken(&mut self.snapshot, cx, token, copied);
                Ok(())
            }
            In::Stop => lifecycle::stop(self, cx),
        }
    }

    /// Does everything that is due.
    fn run_due(&mut self, cx: &mut Ctx<'_, '_>) -> Result<(), StoreError> {
        if self.lifecycle.run_due(cx, self.outbox.in_flight()) {
            lifecycle::finish(self, cx);
            return Ok(());
        }
        if self.is_stopping() {
            return Ok(());
        }
        PARTS.iter().try_for_each(|part| (part.run_due)(self, cx))
    }
}

/// Whether an input is a status query or a stop request. Neither needs the database.
fn is_about_the_process(input: &In) -> bool {
    match input {
        In::Stop => true,
        In::IpcRequest { request, .. } => {
            matches!(&*request.method, "daemon.status" | "daemon.health" | "daemon.stop")
        }
        _ => false,
    }
}

/// Identifies who must be told if an input's database writes fail.
#[derive(Debug)]
pub enum Ticket {
    /// A request, which is answered `internal`.
    Call(ConnId, RequestId),
    /// A new connection, which is closed.
    Opened(ConnId),
    /// Any other input has no caller to answer.
    Other,
}

impl Machine for DaemonEngine {
    type In = In;
    type Out = Out;
    type Ticket = Ticket;

    fn batch(input: &In) -> Batch {
        match input {
            In::Start => Batch::Alone,
            In::IpcOpened { .. } => Batch::Free,
            In::IpcRequest { .. }
            | In::IpcClosed { .. }
            | In::LinkUp { .. }
            | In::LinkFrame { .. }
            | In::LinkDown { .. }
            | In::Saved { .. }
            | In::Woken { .. }
            | In::Judged { .. }
            | In::KeeperLost { .. }
            | In::UploadFailed { .. }
            | In::Answered { .. }
            | In::Woke
            | In::Snapshotted { .. }
            | In::Tick
            | In::Stop => Batch::Shared,
        }
    }

    fn ticket(&self, input: &In) -> Ticket {
        match input {
            In::IpcRequest { conn, request } => Ticket::Call(*conn, request.id.clone()),
            In::IpcOpened { conn, .. } => Ticket::Opened(*conn),
            _ => Ticket::Other,
        }
    }

    fn handle(
        &mut self,
        turn: &mut Turn<'_>,
        input: In,
        out: &mut Effects<Out>,
    ) -> Result<(), StoreError> {
        let may_write = Self::batch(&input) != Batch::Free;
        let is_tick = matches!(input, In::Tick);
        if let In::IpcRequest { conn, request } = &input {
            self.calls.open((*conn, request.id.clone()));
        }
        // With a damaged store the daemon still reports its status and can be stopped.
        let is_calm = self.store_health.is_damaged()
            && (is_about_the_process(&input) || (self.is_stopping() && is_tick));

        let mut cx = Ctx::new(turn, out);
        if self.clock.observe(cx.now) && !self.is_stopping() {
            link::redial_now(self, &mut cx);
        }
        if is_calm {
            self.dispatch(&mut cx, input)?;
            if self.lifecycle.run_due(&cx, self.outbox.in_flight()) {
                lifecycle::finish(self, &mut cx);
            }
            self.calls.answered(cx.into_answered());
            return Ok(());
        }

        if self.store_health.is_stale() {
            self.reload(cx.tx, cx.now.wall)?;
            self.store_health.reloaded();
        }
        // Tried on every input, because the first input's writes may have failed.
        if may_write {
            lifecycle::start_once(self, &mut cx)?;
        }

        self.dispatch(&mut cx, input)?;
        // While the database is failing, timers back off: due work would only fail again at once.
        if may_write && (!is_tick || self.store_health.may_try(cx.mono())) {
            self.run_due(&mut cx)?;
            status::refresh(self, &cx)?;
        }
        self.calls.answered(cx.into_answered());
        Ok(())
    }

    fn refused(&mut self, ticket: Ticket, error: StoreError, now: Now, out: &mut Effects<Out>) {
        if self.store_health.failed(error, now.mono) {
            out.push(Out::Log(LogEvent::StoreFailing { error: error.name() }));
        }
        let call = match ticket {
            Ticket::Call(conn, id) => Some((conn, id)),
            Ticket::Opened(conn) => {
                out.push(Out::IpcClose { conn });
                None
            }
            Ticket::Other => None,
        };
        if let Some(call) = &call {
            PARTS.iter().for_each(|part| (part.forget)(self, call));
        }
        // The failed input's frames were never sent, so close the relay connection and let it
        // restart from the stored state.
        if let Some(link) = self.link.drop_for_store(self.store_health.next_try(now.mono), now.wall)
        {
            out.push(Out::LinkClose { link });
        }
        link::forget_link(self);
        self.health_cache.doubt();
        PARTS.iter().for_each(|part| (part.store_failed)(self));
        debug_assert!(
            !call.as_ref().is_some_and(|call| self.calls.is_held(call)),
            "a part kept the reply of a failed call"
        );
        let failed = call.filter(|call| self.calls.failed(call));
        for (conn, id) in failed.into_iter().chain(self.calls.orphans()) {
            out.push(ipc::internal(conn, &id));
        }
    }

    fn settle(&mut self, settled: &mut Settled<'_>, out: &mut Effects<Out>) {
        match settled.outcome {
            Outcome::Committed(commit) => {
                self.calls.committed();
                if commit.changed > 0 && self.store_health.recovered() {
                    out.push(Out::Log(LogEvent::StoreRecovered {}));
                }
                if self.timers.take_swept() {
                    timers::checkpoint(&mut self.timers, &settled.rows);
                }
            }
            Outcome::Failed(_) => {
                self.store_health.doubt();
                self.judging.store_failed();
                for (conn, id) in self.calls.lost() {
                    out.push(ipc::internal(conn, &id));
                }
            }
        }

        let committed = matches!(settled.outcome, Outcome::Committed(_));
        wake::settle(self, &settled.rows, settled.now, committed, out);

        if self.changes.is_watched() {
            let wrote = matches!(settled.outcome, Outcome::Committed(commit) if commit.changed > 0);
            let health = self.health();
            let is_damaged = self.is_damaged();
            let activity = self.activities.version()
                + self.approvals.version()
                + self.approvers.remote.version();
            let now = Volatile { health, is_damaged, waiters: self.waiters.len(), activity };
            self.changes.settle(wrote, now, out);
        }

        // If the reload fails, the next input tries again.
        if self.store_health.is_stale() && self.reload(&settled.rows, settled.now.wall).is_ok() {
            self.store_health.reloaded();
        }
        // Clear `unsaved` only once memory matches the database: after a failed input, memory
        // contained uncommitted changes.
        if !self.store_health.is_stale()
            && let Some(directory) = self.realm.directory_mut()
        {
            directory.unsaved = false;
        }
    }

    fn deadline(&self) -> Option<Mono> {
        let rest = self.store_health.rest_until();
        if self.is_stopping() {
            // While stopping, no other work runs, even if it is overdue.
            return self.lifecycle.deadline().map(|at| at.max(rest));
        }
        let due = PARTS.iter().filter_map(|part| (part.deadline)(self));
        due.chain(self.lifecycle.deadline()).min().map(|at| at.max(rest))
    }
}
