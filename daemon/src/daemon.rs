//! A daemon's lifecycle from start to stop, as a value. The program runs one daemon, and tests run
//! many.
//!
//! Spec: §8.1

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::thread::JoinHandle;
use std::time::Duration;

use messaging_core::code::Failure;
use messaging_daemon_engine::events::{DaemonLogLevel, LogEvent};
use messaging_daemon_engine::identity::PrivateKeyScanner;
use messaging_daemon_engine::{
    DaemonEngine, DaemonInput, EngineStartError as EngineError, EngineStartParams, LAYOUT,
    SocketTier, SupervisedService,
};
use messaging_directory_client::IssuerHttpRequest;
use messaging_ipc::hello::{Deployment, Hello, release};
use messaging_ipc::shapes::DaemonHealth;
use messaging_runtime::clock::SystemClock;
use messaging_runtime::entropy::SystemRandom;

use messaging_runtime::local::{self, LocalListener};
use messaging_runtime::log::JsonLogger;
use messaging_store::{SqlStore, StoreOpenError};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use crate::children::{ChildServerKind, RunningServices};
use crate::connector::OutboundConnector;
use crate::engine_thread::{DaemonEngineThread, EngineInbox};
use crate::environment::DaemonEnvironment;
use crate::exit::DaemonStartError;
use crate::files::{self, FileSpool, FileTransferState, KeptFileFolder};
use crate::home::DaemonHome;
use crate::host::{self, SupervisingHostConfig};
use crate::ipc::{IpcListener, IpcServerState};
use crate::lock::HomeLock;
use crate::notify::NotificationDispatcher;
use crate::reactor::EngineThreadRuntime;
use crate::shares::ShareRunner;
use crate::snapshot::{self, SnapshotRunner};
use crate::wake::WakeAttemptRunner;
use crate::web::{self, WebRequestRunner};
use crate::{awake, keys, link, log, offers, protected_folders, repair};

/// The options for starting a daemon.
#[derive(Debug, Clone)]
pub struct DaemonStartOptions {
    /// The home folder.
    pub home: PathBuf,
    /// The supervising host that runs the daemon on the person's behalf, if any.
    pub host: Option<SupervisingHostConfig>,
    /// Overrides the configured log level.
    pub log_level: Option<DaemonLogLevel>,
    /// The settings from the process's environment.
    pub environment: DaemonEnvironment,
}

/// A daemon that owns its home and listens on its sockets.
pub struct DaemonInstance {
    lock: HomeLock,
    log: JsonLogger,
    owner: DaemonEngineThread,
    reactor: EngineThreadRuntime,
    inbox: EngineInbox,
    listeners: [IpcListener; 2],
    files: (Arc<FileTransferState>, LocalListener),
    link_commands: mpsc::UnboundedReceiver<link::LinkCommand>,
    connector: OutboundConnector,
    clock: SystemClock,
    stopping: watch::Receiver<bool>,
    health: watch::Receiver<DaemonHealth>,
    deployment: Option<Deployment>,
    /// The child servers that may run. Empty under a supervising host.
    servers: Vec<ChildServerKind>,
    services: RunningServices,
}

impl DaemonInstance {
    /// Starts a daemon in the order of §8.1: it writes nothing to a home that is not ours, and
    /// reads nothing from a home that another daemon owns. Must be called in a tokio runtime. Its
    /// only await point is a request to the key directory, on the first start under a supervising
    /// host. If it is cancelled there, it has written nothing.
    ///
    /// Errors: the first step that failed. Everything acquired until then is released.
    pub async fn start(options: &DaemonStartOptions) -> Result<DaemonInstance, DaemonStartError> {
        let clock = SystemClock::start();
        let supervision = options.host.as_ref();
        let host = supervision.map(SupervisingHostConfig::load_host).transpose()?;
        let run_folder = supervision.and_then(|host| host.run.as_deref());
        let home = DaemonHome::open_with_run(&options.home, run_folder)?;
        let lock = HomeLock::take(&home)?;
        if repair::was_interrupted(&home) {
            return Err(DaemonStartError::HalfRepaired);
        }
        SqlStore::check_compatible(&home.store_path(), &LAYOUT).map_err(store_error)?;

        let environment = options.environment.clone();
        let mut connector = OutboundConnector::of_home(home.root(), &environment.network)
            .map_err(|error| DaemonStartError::Network(error.kind()))?;
        // The settings are read twice, because loading them under a host may ask the directory.
        let (stored, _) = crate::config::load(&home)?;
        connector.trust = connector.trust.with_post_quantum(stored.tls_post_quantum);
        let send_request =
            async |ask: IssuerHttpRequest| web::fetch_response(&ask, &connector).await;
        let (config, unknown_keys) =
            host::check_and_load_config(&home, supervision, send_request).await?;

        let (agents, admins) = match supervision {
            Some(host) => (host.socket_group, host.socket_group),
            None => (config.agent_group, None),
        };
        match supervision {
            Some(_) => home.set_group_modes(agents)?,
            None => home.share_with(agents)?,
        }
        let log = log::open(&home, options.log_level.unwrap_or(config.log_level))
            .map_err(|error| DaemonStartError::System { what: "logs/messagingd.log", error })?;
        if home.parent_writable() {
            log::write(&log, &LogEvent::HomeParentWritable {});
        }

        keys::clear_leftovers(&home)?;
        snapshot::clear_leftovers(&home)?;
        let (identity_store, identity) = keys::open(&home, config.keychain.clone())?;
        let pairing = keys::load_pairing(&home)?;

        let mut servers = vec![
            ChildServerKind::Tau,
            ChildServerKind::Relay,
            ChildServerKind::Service(SupervisedService::Offers),
        ];
        servers.push(ChildServerKind::Service(SupervisedService::Page));
        servers.extend(config.scp.clone().map(ChildServerKind::Scp));
        let deployment = config.deployment;
        let notify = config.notify.clone();
        let shows_window_lines = config.shows_window_lines;
        let spool = FileSpool { folder: home.root().join("files"), limit: config.local_file_bytes };
        let kept = KeptFileFolder {
            folder: home.root().join("chat-files"),
            limit: config.keep_file_bytes,
        };
        let max_bytes = config.max_file_bytes;
        let refuses_secrets = config.refuse_secrets;
        let own_keys =
            watch::Sender::new(identity.as_ref().map(PrivateKeyScanner::of).unwrap_or_default());

        let start_params = EngineStartParams {
            host,
            config,
            teams: crate::teams::of_home(home.root()),
            unknown_keys,
            identity,
            pairing,
            offers: offers::keys(&home),
            feature_files: snapshot::feature_files(&home),
            is_running: crate::keepers::is_running,
            pid: std::process::id(),
            version: release(),
        };
        let store = SqlStore::open(&home.store_path(), &LAYOUT, &[]).map_err(store_error)?;
        let (mut engine, first) =
            DaemonEngine::start(store, start_params, clock.now(), SystemRandom)
                .map_err(engine_error)?;

        let reactor = EngineThreadRuntime::new()
            .map_err(|error| DaemonStartError::System { what: "threads", error })?;
        // Bind this socket first, so that it exists by the time a client finds the others.
        let files_socket =
            bind(&local::address(&home.run(), messaging_ipc::files::SOCKET), agents)?;
        let listeners = [
            IpcListener { listener: bind(&home.agent_socket(), agents)?, tier: SocketTier::Agent },
            IpcListener { listener: bind(&home.admin_socket(), admins)?, tier: SocketTier::Admin },
        ];

        let (inbox, arrivals) = EngineInbox::new();
        let (link, link_commands) = mpsc::unbounded_channel();
        let (stop_seen, stopping) = watch::channel(false);
        let (health, health_seen) = watch::channel(engine.machine().health());

        engine.machine_mut().start_keeping_files(kept.list());
        let file_access = watch::Sender::new(None);
        let relay_file_client =
            files::RelayFileClient::new(connector.clone(), file_access.subscribe());
        let files = FileTransferState {
            spool,
            kept,
            wanted: watch::Sender::default(),
            renewals: watch::Sender::default(),
            relay: relay_file_client,
            inbox: inbox.downgrade(),
            max_bytes,
            refuses_secrets,
            own_keys: own_keys.subscribe(),
            uploads: Default::default(),
        };

        let home_path = home.root().to_path_buf();
        let waker =
            WakeAttemptRunner::new(Handle::current(), inbox.clone(), environment, home_path);
        let services = RunningServices::default();
        let files = Arc::new(files);
        let engine_thread = DaemonEngineThread {
            notifier: NotificationDispatcher::start(
                notify,
                shows_window_lines,
                services.notification.clone(),
                waker.environment(),
                &log,
            ),
            waker,
            shares: ShareRunner::new(Handle::current(), inbox.clone(), home.root().to_owned()),
            web: WebRequestRunner::new(Handle::current(), inbox.clone(), connector.clone()),
            engine,
            first: Some(first),
            arrivals,
            link,
            stopping: stop_seen,
            snapshots: SnapshotRunner::new(
                home.clone(),
                Handle::current(),
                inbox.downgrade(),
                supervision.and_then(SupervisingHostConfig::snapshot_readers),
            ),
            clock,
            home,
            identity_store,
            own_keys,
            log: log.clone(),
            health,
            tau_reloads: watch::Sender::new(()),
            relay_reloads: watch::Sender::new(()),
            offer_reloads: watch::Sender::new(()),
            page_reloads: watch::Sender::new(()),
            folder_requests: watch::Sender::new(()),
            inhibitor: None,
            file_access,
            files: Arc::clone(&files),
        };
        engine_thread.publish_file_access();

        Ok(DaemonInstance {
            lock,
            log,
            owner: engine_thread,
            reactor,
            inbox,
            listeners,
            files: (files, files_socket),
            link_commands,
            connector,
            clock,
            stopping,
            health: health_seen,
            deployment,
            servers: if supervision.is_none() { servers } else { Vec::new() },
            services,
        })
    }

    /// Returns this daemon's logger.
    #[must_use]
    pub fn log(&self) -> &JsonLogger {
        &self.log
    }

    pub(crate) fn home(&self) -> &std::path::Path {
        self.owner.home.root()
    }

    /// Serves until `stop` resolves or a client requests a stop, then releases the home.
    ///
    /// Returns at most [`STOP_GRACE`] after the request. A stop that hangs is abandoned, because
    /// the store survives any crash.
    pub async fn run(self, stop: impl Future<Output = ()>) {
        let DaemonInstance {
            lock,
            log,
            owner,
            reactor,
            inbox,
            listeners,
            files: (files, files_socket),
            link_commands,
            connector,
            clock,
            mut stopping,
            health,
            deployment,
            servers,
            services,
        } = self;

        let no_reloads = tokio::sync::watch::Sender::new(());
        let supervise = crate::children::supervise;
        let start_server = |server| {
            let reloads = match server {
                ChildServerKind::Tau => &owner.tau_reloads,
                ChildServerKind::Relay => &owner.relay_reloads,
                ChildServerKind::Service(SupervisedService::Offers) => &owner.offer_reloads,
                ChildServerKind::Service(SupervisedService::Page) => &owner.page_reloads,
                ChildServerKind::Scp(_) => &no_reloads,
            };
            tokio::spawn(supervise(
                server,
                owner.home.root().to_owned(),
                services.clone(),
                log.clone(),
                reloads.subscribe(),
                stopping.clone(),
            ))
        };
        let protected_folders_task = tokio::spawn(protected_folders::serve(
            owner.home.root().to_owned(),
            servers.iter().any(|server| server.reads_projects(owner.home.root()))
                || owner.home.root().join("shares.json").exists(),
            owner.folder_requests.subscribe(),
        ));
        let children: Vec<_> = servers.into_iter().map(start_server).collect();

        let home_gone = wait_for_home_deletion(owner.home.root().to_owned(), log.clone());
        let stop = async {
            tokio::select! {
                () = stop => {}
                () = home_gone => {}
            }
        };

        let ipc_state = IpcServerState {
            inbox: inbox.clone(),
            hello: Arc::from(Hello::new(std::process::id(), deployment).line()),
            ids: Arc::new(AtomicU64::new(1)),
            log,
            stopping: stopping.clone(),
            health,
            services,
        };
        let listeners = listeners.map(|listener| tokio::spawn(listener.serve(ipc_state.clone())));
        let file_server_task = tokio::spawn(files.serve(files_socket, stopping.clone()));
        tokio::spawn(link::report_route_paths(connector.tunnel.paths(), inbox.clone()));
        tokio::spawn(link::report_duplicate_relay(connector.home.clone(), inbox.downgrade()));
        let link = link::serve(link_commands, inbox.clone(), connector);
        let clock_watch_task = tokio::spawn(awake::watch_clock_jumps(clock, inbox.clone()));

        let (ended, mut engine_ended) = watch::channel(false);
        let thread = std::thread::Builder::new().name("owner".into()).spawn(move || {
            reactor.run(async { owner.run(tokio::spawn(link)).await });
            ended.send_replace(true);
        });
        tokio::select! {
            () = stop => {
                // A full inbox must not delay the request for longer than a stop may take.
                let _ = timeout(STOP_GRACE, inbox.put(DaemonInput::Stop)).await;
            }
            () = wait_for_flag(&mut stopping) => {}
        }

        let finished = timeout(STOP_GRACE, wait_for_flag(&mut engine_ended)).await.is_ok();
        if finished {
            join(thread);
        }
        for listener in listeners.into_iter().chain([file_server_task]) {
            // The listeners saw the stop too, and only have to remove their sockets.
            let _ = timeout(LISTENER_GRACE, listener).await;
        }
        for child in children {
            let _ = timeout(LISTENER_GRACE, child).await;
        }
        clock_watch_task.abort();
        protected_folders_task.abort();
        if finished {
            drop(lock);
        } else {
            // The engine thread still has the store open, so keep the home locked until the process
            // exits.
            std::mem::forget(lock);
        }
    }
}

/// Waits until the home has been deleted, after which no client could reach or stop the daemon.
///
/// It polls, because a network file system reports no change that another computer made.
async fn wait_for_home_deletion(home: PathBuf, log: JsonLogger) {
    while !messaging_runtime::files::is_gone(&home) {
        tokio::time::sleep(Duration::from_secs(5)).await;
    }
    log::write(&log, &LogEvent::HomeGone {});
}

/// Waits until a flag is set or its sender is dropped.
pub(crate) async fn wait_for_flag(flag: &mut watch::Receiver<bool>) {
    // Drop the returned guard at once, because it holds a lock.
    let _ = flag.wait_for(|raised| *raised).await;
}

fn join(thread: std::io::Result<JoinHandle<()>>) {
    if let Ok(thread) = thread {
        // A panic on that thread has already ended the process, or is left for the embedding test
        // to detect.
        let _ = thread.join();
    }
}

fn bind(path: &std::path::Path, group: Option<u32>) -> Result<LocalListener, DaemonStartError> {
    let mode = if group.is_some() { GROUP_SOCKET } else { OWN_SOCKET };
    LocalListener::bind(path, mode, group)
        .map_err(|error| DaemonStartError::System { what: "run", error })
}

fn store_error(error: StoreOpenError) -> DaemonStartError {
    match error {
        StoreOpenError::Refused(refusal) => DaemonStartError::StoreRefused(refusal),
        StoreOpenError::Failed(error) => DaemonStartError::Store(error),
    }
}

fn engine_error(error: EngineError) -> DaemonStartError {
    match error {
        EngineError::Store(error) => DaemonStartError::Store(error),
        EngineError::OtherRealm => DaemonStartError::Config(Failure::invalid(
            "realm: the database belongs to another realm",
        )),
        EngineError::OtherMachine => {
            let error_message = "its keys belong to a different device than the database";
            DaemonStartError::Identity(Failure::invalid(error_message))
        }
    }
}

/// The longest a stop may take.
pub const STOP_GRACE: Duration = Duration::from_secs(10);
const LISTENER_GRACE: Duration = Duration::from_secs(1);
const OWN_SOCKET: u32 = 0o600;
const GROUP_SOCKET: u32 = 0o660;
