//! Runs the hub: its lock, its signals, and its loops on one thread.

use std::fs::TryLockError;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use messaging_client::Place;
use messaging_ipc::methods::session::Register;
use messaging_runtime::lock::FileLockGuard;
use messaging_runtime::log::{JsonLogger, LogSeverity};
use messaging_runtime::stop::StopSignal;
use messaging_runtime::{fatal, files};
use messaging_tau::TauIdentity;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::settings::TauMailWaitMode;
use crate::status::{self, TauHubFetchState, TauHubStatus};
use crate::store::work::{self, TauHubJob};
use crate::{TauHubError, TauNode, auto_reply, daemon_bridge, link, outbox, receive, store};

/// How often the hub checks whether a command has changed the database.
const LOOK: Duration = Duration::from_millis(250);

/// What the hub needs from its program.
pub struct TauHubOptions {
    /// The home folder.
    pub home: PathBuf,
    /// Where the daemon's sockets are.
    pub place: Place,
    /// Builds the request that registers the person's mailbox session. Used when the daemon has no
    /// such session.
    pub mailbox: Box<dyn Fn() -> Result<Register, TauHubError>>,
    /// Where log lines go.
    pub log: JsonLogger,
}

/// What the loops share.
pub(crate) struct TauHub {
    pub(crate) node: TauNode,
    pub(crate) identity: TauIdentity,
    pub(crate) home: PathBuf,
    pub(crate) place: Place,
    pub(crate) mailbox: Box<dyn Fn() -> Result<Register, TauHubError>>,
    pub(crate) log: JsonLogger,
    stirs: watch::Sender<()>,
}

/// Runs the hub until SIGTERM or SIGINT. Returns `false` at once if another hub is running.
pub fn main(node: TauNode, options: TauHubOptions) -> Result<bool, TauHubError> {
    fatal::exit_on_panic(options.log.clone(), "tau.fatal");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|why| TauHubError::file_error(&options.home, why))?;
    let serve_result = runtime.block_on(async {
        let mut stop_signal = files::survive_size_limit()
            .and_then(|()| StopSignal::listen())
            .map_err(|why| TauHubError::file_error(&options.home, why))?;
        let Some(_lock) = lock(&node).await? else { return Ok(false) };
        tokio::select! {
            () = serve(node, options) => {}
            () = stop_signal.requested() => {}
        }
        Ok(true)
    });
    runtime.shutdown_background();
    serve_result
}

/// Takes the lock. It tries several times, because `status` holds the lock for a moment, and so does a hub that is ending.
async fn lock(node: &TauNode) -> Result<Option<FileLockGuard>, TauHubError> {
    let path = node.path(status::LOCK);
    for _ in 0..10 {
        match FileLockGuard::open(&path) {
            Ok(lock) => return Ok(Some(lock)),
            Err(TryLockError::WouldBlock) => sleep(Duration::from_millis(50)).await,
            Err(TryLockError::Error(why)) => return Err(TauHubError::file_error(&path, why)),
        }
    }
    Ok(None)
}

async fn serve(node: TauNode, TauHubOptions { home, place, mailbox, log }: TauHubOptions) {
    let load_setup = || {
        let (identity, spine) = node
            .find_identity()?
            .zip(node.spine_client(None, None)?)
            .ok_or_else(TauNode::not_set_up_error)?;
        Ok::<_, TauHubError>((identity, spine, node.settings()?))
    };
    let (identity, spine, settings) = match load_setup() {
        Ok(load_setup) => load_setup,
        // A restart would not help, so the hub keeps running and reports the error.
        Err(error) => {
            log.write(
                LogSeverity::Error,
                "tau.failed",
                &[("error", error.message.as_str().into())],
            );
            let _ = TauHubStatus {
                state: TauHubFetchState::Failed,
                last_error: Some(error.message),
                ..TauHubStatus::starting(TauMailWaitMode::Auto)
            }
            .write(&node);
            return std::future::pending().await;
        }
    };
    log.write(LogSeverity::Info, "tau.started", &[("spine", spine.url.as_str().into())]);
    let hub = TauHub { node, identity, home, place, mailbox, log, stirs: watch::Sender::new(()) };
    tokio::join!(
        link::serve(&hub, spine, settings),
        outbox::serve(&hub),
        auto_reply::serve(&hub),
        receive::check_requests(&hub),
        daemon_bridge::serve(&hub),
        hub.watch_store_changes()
    );
}

impl TauHub {
    /// Wakes every loop to check for work.
    pub(crate) fn wake_loops(&self) {
        self.stirs.send_replace(());
    }

    /// Returns a receiver that changes with each [`wake_loops`](Self::wake_loops).
    pub(crate) fn subscribe_to_wakes(&self) -> watch::Receiver<()> {
        self.stirs.subscribe()
    }

    /// Logs an error that may be transient.
    pub(crate) fn ok_or_log<T>(&self, result: Result<T, TauHubError>) -> Option<T> {
        let fields = |error: &TauHubError| {
            [("code", error.code.as_str().into()), ("error", error.message.as_str().into())]
        };
        result
            .inspect_err(|error| self.log.write(LogSeverity::Warn, "tau.error", &fields(error)))
            .ok()
    }

    /// Pauses after a local fault, so that the same work is not tried in a tight loop.
    pub(crate) async fn pause_after_error(&self, result: Result<(), TauHubError>) {
        if self.ok_or_log(result).is_none() {
            sleep(Duration::from_secs(5)).await;
        }
    }

    /// Processes queued work until the future is dropped: one item at a time per contact, and at
    /// most `at_once` in total.
    pub(crate) async fn process_queue<W: TauHubJob>(
        &self,
        at_once: usize,
        act: impl AsyncFn(i64, W) -> Result<(), TauHubError>,
    ) {
        let handler = &act;
        let mut busy_contacts = Vec::new();
        let mut running = FuturesUnordered::new();
        let mut wakes = self.subscribe_to_wakes();
        loop {
            let oldest_jobs =
                work::oldest_per_contact::<W>(&self.node.view()).map_err(TauHubError::from);
            for (seq, work) in self.ok_or_log(oldest_jobs).unwrap_or_default() {
                if busy_contacts.len() < at_once && !busy_contacts.contains(&seq) {
                    busy_contacts.push(seq);
                    running.push(async move {
                        self.pause_after_error(handler(seq, work).await).await;
                        seq
                    });
                }
            }
            tokio::select! {
                Some(seq) = running.next() => {
                    busy_contacts.retain(|other| *other != seq);
                    self.wake_loops();
                }
                _ = wakes.changed() => {}
            }
        }
    }

    async fn watch_store_changes(&self) {
        let mut last_version = None;
        loop {
            let version = store::data_version(&self.node.view()).ok().flatten();
            if std::mem::replace(&mut last_version, version) != version {
                self.wake_loops();
            }
            sleep(LOOK).await;
        }
    }
}
