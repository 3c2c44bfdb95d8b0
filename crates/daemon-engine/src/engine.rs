//! Dispatches each input to the module that owns it, then runs the work that is due.
//! Spec: §8.1

mod boot;
mod components;
mod turns;

use messaging_core::ids::{Hash, RelayUrl};
use messaging_core::keys::SigningKey;
use messaging_core::loop_guard::LoopGuard;
use messaging_core::random::Random;
use messaging_core::time::{Ms, Now};
use messaging_ipc::shapes::DaemonHealth;
use messaging_store::{CommittedEffects, SqlStore, StoreError, StoreReader, TurnLoop};

use crate::access::AccessRules;
use crate::agents::news::waiters::NewsWaiters;
use crate::agents::presence::PresenceSchedule;
use crate::agents::shares::ShareRuns;
use crate::agents::wake::{self, WakeScheduler};
use crate::agents::windows::AgentWindows;
use crate::agents::workers::{self, WorkerTracker};
use crate::clients::activity::ActivityTracker;
use crate::clients::approvals::PermissionPrompts;
use crate::clients::changes::ChangeWatchers;
use crate::clients::collisions::CollisionWarnings;
use crate::clients::ipc::{self, IpcConnections};
use crate::clients::sessions::kept;
use crate::clients::turns::RecentAgentTurns;
use crate::config::ComputerTeams;
use crate::config::DaemonConfig;
use crate::config::RelayAccess;
use crate::events::LogEvent;
use crate::handlers;
use crate::identity::PrivateKeyScanner;
use crate::inbound::InboundState;
use crate::judging::{self, MailJudgeRunState};
use crate::membership::appends::RosterAppendQueue;
use crate::membership::flows::{self, MembershipFlows};
use crate::membership::key_directory::{self, DirectoryFlows};
use crate::membership::rotation::{self, KeyRotationState};
use crate::people::approvers::SharedPromptState;
use crate::people::browsers::PhonePageState;
use crate::people::chats::ChatRateLimits;
use crate::people::consent::ConsentState;
use crate::people::history::HistorySchedule;
use crate::people::kept_files::KeptFileState;
use crate::people::notices;
use crate::process::lifecycle::{self, DaemonLifecycle};
use crate::process::snapshot::{self, HomeSnapshotState};
use crate::process::status::{self, HealthCache};
use crate::process::timers::{self, SweepTimers};
use crate::realm::RealmState;
use crate::realm::home::HomeIdentity;
use crate::realm::host::SupervisingHostState;
use crate::resending::ResendSchedule;
use crate::store::kv;
use crate::transport::budgets::InboundRateLimits;
use crate::transport::link::{self, RelayLink};
use crate::transport::outbox::OutboxSendState;
use crate::turn::calls::OpenCallRegistry;
use crate::turn::clock::WallClockMonitor;
use crate::turn::ctx::TurnContext;
use crate::turn::input::{DaemonEffect, DaemonInput, ProcessId, SaveTokens};
use crate::turn::store_health::StoreHealth;
pub use boot::{EngineStartError, EngineStartParams};
use components::PARTS;
pub use turns::DaemonInputOrigin;

/// The daemon's state machine. It owns the in-memory copy of the stored state, and performs no
/// external I/O.
pub struct DaemonEngine {
    pub(crate) facts: DaemonProcessInfo,
    pub(crate) supervisor: Option<SupervisingHostState>,
    pub(crate) config: DaemonConfig,
    pub(crate) teams: ComputerTeams,
    pub(crate) home: HomeIdentity,
    pub(crate) realm: RealmState,
    pub(crate) link: RelayLink,
    pub(crate) clock: WallClockMonitor,
    pub(crate) outbox: OutboxSendState,
    pub(crate) inbound: InboundState,
    pub(crate) shares: ShareRuns,
    pub(crate) judging: MailJudgeRunState,
    pub(crate) budgets: InboundRateLimits,
    pub(crate) loop_guard: LoopGuard,
    pub(crate) pace: ChatRateLimits,
    pub(crate) presence: PresenceSchedule,
    pub(crate) consent: ConsentState,
    pub(crate) appends: RosterAppendQueue,
    pub(crate) ipc: IpcConnections,
    pub(crate) changes: ChangeWatchers,
    pub(crate) turns: RecentAgentTurns,
    pub(crate) calls: OpenCallRegistry,
    pub(crate) save_tokens: SaveTokens,
    pub(crate) flows: MembershipFlows,
    pub(crate) key_directory: DirectoryFlows,
    pub(crate) rotation: KeyRotationState,
    pub(crate) snapshot: HomeSnapshotState,
    pub(crate) lifecycle: DaemonLifecycle,
    pub(crate) timers: SweepTimers,
    pub(crate) health_cache: HealthCache,
    pub(crate) wakes: WakeScheduler,
    pub(crate) waiters: NewsWaiters,
    pub(crate) windows: AgentWindows,
    pub(crate) workers: WorkerTracker,
    pub(crate) activities: ActivityTracker,
    pub(crate) approvals: PermissionPrompts,
    pub(crate) approvers: SharedPromptState,
    pub(crate) history: HistorySchedule,
    pub(crate) kept_files: KeptFileState,
    pub(crate) resends: ResendSchedule,
    pub(crate) page: PhonePageState,
    pub(crate) warnings: CollisionWarnings,
    pub(crate) store_health: StoreHealth,
}

/// Values that are constant for the life of the process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DaemonProcessInfo {
    pub(crate) pid: u32,
    pub(crate) version: &'static str,
    pub(crate) started: Now,
    pub(crate) is_running: fn(ProcessId) -> bool,
}

impl DaemonEngine {
    /// Lends the access rules what they may depend on.
    pub(crate) fn rules<'a>(&'a self, cx: &'a TurnContext<'_, '_>) -> AccessRules<'a> {
        self.rules_at(cx.tx, cx.wall())
    }

    pub(crate) fn rules_at<'a>(&'a self, view: &'a StoreReader<'a>, now: Ms) -> AccessRules<'a> {
        AccessRules {
            realm: &self.realm,
            machine: self.home.machine.as_ref(),
            config: &self.config,
            teams: &self.teams,
            view,
            now,
        }
    }

    /// Loads the engine from an open store and starts it.
    ///
    /// Drive the loop with [`TurnLoop::run_turn`], after first carrying out the effects returned here.
    /// Errors: [`EngineStartError`].
    pub fn start(
        store: SqlStore,
        boot: EngineStartParams,
        now: Now,
        rng: impl Random + Send + 'static,
    ) -> Result<(TurnLoop<Self>, CommittedEffects<DaemonEffect>), EngineStartError> {
        // Deleted private text is overwritten in the file. Spec: §8.5
        store.view().row("PRAGMA secure_delete = ON", (), |_| Ok(()))?;
        let engine = Self::load(store.view(), boot, now)?;
        let mut turn_loop = TurnLoop::new(store, engine, rng);
        let first_turn = turn_loop.run_turn(now, [DaemonInput::Start]);
        Ok((turn_loop, first_turn))
    }

    /// Loads the engine's state from the database.
    pub(crate) fn load(
        view: StoreReader<'_>,
        boot: EngineStartParams,
        now: Now,
    ) -> Result<Self, EngineStartError> {
        let machine = kv::machine(&view)?;
        // A roster without a stored device id comes from an unfinished create or join. `Start`
        // drops it.
        let realm = match &boot.config.realm {
            Some(pins)
                if kv::get(&view, kv::REALM_ID)?
                    .is_some_and(|id| id != pins.realm.realm.as_str()) =>
            {
                return Err(EngineStartError::OtherRealm);
            }
            Some(pins) => RealmState::of_directory(&view, pins.clone(), now.wall)?,
            None if machine.is_some() => RealmState::load(&view)?,
            None => RealmState::default(),
        };

        if let (Some(machine), Some(keys)) = (&machine, &boot.identity)
            && machine != keys.machine()
            && !realm.awaits_keys()
        {
            return Err(EngineStartError::OtherMachine);
        }

        let rotation = KeyRotationState::new(boot.identity.as_ref());
        Ok(Self {
            supervisor: boot.host.map(SupervisingHostState::new),
            facts: DaemonProcessInfo {
                pid: boot.pid,
                version: boot.version,
                started: now,
                is_running: boot.is_running,
            },
            config: boot.config,
            teams: boot.teams,
            home: HomeIdentity {
                own_keys: boot.identity.as_ref().map(PrivateKeyScanner::of).unwrap_or_default(),
                keys: boot.identity,
                machine,
                pairing: boot.pairing,
            },
            realm,
            link: RelayLink::default(),
            clock: WallClockMonitor::new(now),
            outbox: OutboxSendState::new(),
            inbound: InboundState::default(),
            shares: ShareRuns::default(),
            judging: MailJudgeRunState::new(),
            budgets: InboundRateLimits::default(),
            loop_guard: LoopGuard::new(),
            pace: ChatRateLimits::default(),
            presence: PresenceSchedule::default(),
            consent: ConsentState::default(),
            appends: RosterAppendQueue::default(),
            ipc: IpcConnections::default(),
            changes: ChangeWatchers::default(),
            turns: RecentAgentTurns::default(),
            calls: OpenCallRegistry::default(),
            save_tokens: SaveTokens::default(),
            flows: MembershipFlows::default(),
            key_directory: DirectoryFlows::default(),
            rotation,
            snapshot: HomeSnapshotState::default(),
            lifecycle: DaemonLifecycle::new(boot.unknown_keys, boot.offers, boot.feature_files),
            timers: SweepTimers::new(now.mono),
            health_cache: HealthCache::default(),
            wakes: WakeScheduler::default(),
            waiters: NewsWaiters::default(),
            windows: AgentWindows::default(),
            workers: WorkerTracker::new(now.mono),
            activities: ActivityTracker::default(),
            approvals: PermissionPrompts::default(),
            approvers: SharedPromptState::default(),
            history: HistorySchedule::default(),
            kept_files: KeptFileState::default(),
            resends: ResendSchedule::default(),
            page: PhonePageState::default(),
            warnings: CollisionWarnings::default(),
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
    pub fn file_relay_credentials(&self) -> Option<(&RelayUrl, &Hash, &SigningKey)> {
        Some((self.relay()?, self.realm.id()?, &self.active_member().ok()?.keys.identity.signing))
    }

    /// Returns the pin and the route of the team's relay.
    #[must_use]
    pub const fn relay_access(&self) -> &RelayAccess {
        &self.config.relay_access
    }

    /// Whether something in the store cannot be read.
    pub(crate) fn is_damaged(&self) -> bool {
        self.store_health.is_damaged()
    }

    /// Whether this process was already running at `at`, the timestamp of an envelope from this
    /// device.
    pub(crate) fn was_running_at(&self, at: Ms) -> bool {
        at > self.facts.started.wall
    }

    /// Whether the engine has been asked to stop.
    pub(crate) fn is_stopping(&self) -> bool {
        self.lifecycle.is_stopping()
    }

    /// Reloads the in-memory state from the database.
    fn reload(&mut self, view: &StoreReader<'_>, now: Ms) -> Result<(), StoreError> {
        self.home.machine = kv::machine(view)?;

        if self.home.machine.is_some() || self.config.realm.is_some() {
            self.realm.reload(view, now)?;
        } else {
            self.realm = RealmState::default();
        }
        Ok(())
    }

    fn dispatch(
        &mut self,
        cx: &mut TurnContext<'_, '_>,
        input: DaemonInput,
    ) -> Result<(), StoreError> {
        match input {
            DaemonInput::Start | DaemonInput::Tick => Ok(()),
            DaemonInput::Answered { id, answer } => {
                key_directory::on_account_service_response(self, cx, id, answer)
            }
            DaemonInput::IpcOpened { conn, tier, lineage } => {
                ipc::on_connection_opened(&mut self.ipc, cx, conn, tier, lineage);
                Ok(())
            }
            DaemonInput::IpcRequest { conn, request } => {
                handlers::handle_request(self, cx, conn, request)
            }
            DaemonInput::IpcClosed { conn } => {
                self.changes.on_connection_closed(conn);
                ipc::on_connection_closed(self, cx, conn)
            }
            DaemonInput::RoutePathChanged(path) => {
                self.link.route_path = path;
                Ok(())
            }
            DaemonInput::LinkUp { link, tls_group } => {
                link::on_link_up(self, cx, link, tls_group);
                Ok(())
            }
            DaemonInput::LinkFrame { link, text } => link::on_frame(self, cx, link, &text),
            DaemonInput::LinkDown { link, close, why } => {
                link::on_link_down(self, cx, link, close, why)
            }
            DaemonInput::Saved { token, ok } => {
                rotation::on_keys_saved(self, cx, token, ok);
                snapshot::on_snapshot_deleted(&mut self.snapshot, cx, token, ok);
                key_directory::on_file_saved(self, cx, token, ok)?;
                flows::on_file_saved(self, cx, token, ok)
            }
            DaemonInput::Woken { call, end } => {
                wake::on_attempt_ended(&mut self.wakes, cx, call, end);
                Ok(())
            }
            DaemonInput::ShareRunEnded(run, result) => {
                handlers::share_queue::on_run_ended(self, cx, run, result)
            }
            DaemonInput::Judged { call, output } => {
                judging::on_judge_finished(self, cx, call, output)
            }
            DaemonInput::ChatRetentionRead(stored) => timers::sweep_chats(self, cx, stored),
            DaemonInput::FolderMissing(folder) => kept::on_folder_missing(self, cx, &folder),
            DaemonInput::KeeperLost { task } => workers::end_lost_worker(self, cx, &task),
            DaemonInput::UploadFailed { id, why } => {
                self.store_health.failed_uploads.insert(id, why);
                notices::alert_failed_uploads(self, cx)
            }
            DaemonInput::UploadLeftBehind(id) => notices::alert_upload_left_behind(self, cx, id),
            DaemonInput::DialsOwnRelay(is_own) => {
                self.link.is_to_own_relay = is_own;
                Ok(())
            }
            DaemonInput::DuplicateRelay => {
                self.link.record_duplicate(cx);
                self.presence.mark_changed();
                Ok(())
            }
            DaemonInput::FileKept(id, size) => {
                crate::people::kept_files::on_file_kept(&mut self.kept_files, cx, (id, size))
            }
            DaemonInput::Woke => {
                cx.log(LogEvent::DaemonWoke {});
                lifecycle::on_system_resume(self, cx);
                Ok(())
            }
            DaemonInput::Snapshotted { token, copied } => {
                snapshot::on_snapshot_taken(&mut self.snapshot, cx, token, copied);
                Ok(())
            }
            DaemonInput::Stop => lifecycle::stop(self, cx),
        }
    }

    /// Does everything that is due.
    fn run_due(&mut self, cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
        if self.lifecycle.run_due(cx, self.outbox.in_flight()) {
            lifecycle::finish(self, cx);
            return Ok(());
        }
        if self.is_stopping() {
            return Ok(());
        }
        for part in PARTS {
            (part.run_due)(self, cx)?;
        }
        Ok(())
    }
}
