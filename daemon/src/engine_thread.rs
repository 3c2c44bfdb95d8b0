//! The engine thread, which runs the engine and carries out its outputs.
//!
//! Spec: §8.1
//!
//! Connection tasks and the relay link put inputs into the thread's bounded inbox. The thread takes
//! the waiting inputs, runs one turn, and dispatches the turn's outputs, without ever waiting for a
//! socket. The link is a task on this thread and runs between turns. Client connections are read on
//! another thread, which can answer `daemon.health` while a turn is blocked on the disk.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use messaging_core::json;
use messaging_daemon_engine::identity::PrivateKeyScanner;
use messaging_daemon_engine::{ConnId, DaemonEffect, DaemonEngine, DaemonInput, SupervisedService};
use messaging_ipc::shapes::{DaemonHealth, RelayState};
use messaging_runtime::clock::SystemClock;
use messaging_runtime::log::JsonLogger;
use messaging_store::{CommittedEffects, MAX_BATCH, TurnLoop};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::{JoinHandle, yield_now};
use tokio::time::timeout;

use crate::files::{FileTransferState, RelayFileCredentials};
use crate::home::DaemonHome;
use crate::idle_sleep::SleepInhibitor;
use crate::ipc::LineQueue;
use crate::link::LinkCommand;
use crate::notify::NotificationDispatcher;
use crate::shares::ShareRunner;
use crate::snapshot::SnapshotRunner;
use crate::wake::WakeAttemptRunner;
use crate::web::WebRequestRunner;
use crate::{config, keepers, keys, log};

/// The other side of a channel has ended: the daemon is stopping.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ChannelClosedError;

/// An item in the engine thread's inbox.
pub(crate) enum EngineInboxItem {
    /// An input for the engine, with the inbox memory that it holds until its turn ends.
    Input { input: DaemonInput, room: Option<OwnedSemaphorePermit> },
    /// A new connection, with its output queue.
    Opened { input: DaemonInput, conn: ConnId, lines: LineQueue },
}

/// The sending end of the engine thread's inbox, which is limited in both items and memory.
#[derive(Clone)]
pub(crate) struct EngineInbox {
    inbox: mpsc::Sender<EngineInboxItem>,
    /// The memory budget, in units of [`UNIT`] bytes.
    room: Arc<Semaphore>,
}

impl EngineInbox {
    /// Creates both ends of the inbox.
    pub(crate) fn new() -> (EngineInbox, mpsc::Receiver<EngineInboxItem>) {
        let (inbox, receiver) = mpsc::channel(WAITING);
        (EngineInbox { inbox, room: Arc::new(Semaphore::new(UNITS as usize)) }, receiver)
    }

    /// Returns a handle that does not keep the inbox open.
    pub(crate) fn downgrade(&self) -> WeakEngineInbox {
        WeakEngineInbox { inbox: self.inbox.downgrade(), room: Arc::clone(&self.room) }
    }

    /// Waits for space, then queues one input.
    pub(crate) async fn put(&self, input: DaemonInput) -> Result<(), ChannelClosedError> {
        let units = memory_units(&input);
        let capacity_permit = match units {
            0 => None,
            _ => Some(
                Arc::clone(&self.room)
                    .acquire_many_owned(units)
                    .await
                    .map_err(|_| ChannelClosedError)?,
            ),
        };
        self.inbox
            .send(EngineInboxItem::Input { input, room: capacity_permit })
            .await
            .map_err(|_| ChannelClosedError)
    }

    /// Waits for space, then queues a new connection.
    pub(crate) async fn open(
        &self,
        input: DaemonInput,
        conn: ConnId,
        lines: LineQueue,
    ) -> Result<(), ChannelClosedError> {
        self.inbox
            .send(EngineInboxItem::Opened { input, conn, lines })
            .await
            .map_err(|_| ChannelClosedError)
    }
}

/// A weak handle to the engine thread's inbox, which closes once every `EngineInbox` is dropped.
#[derive(Clone)]
pub(crate) struct WeakEngineInbox {
    inbox: mpsc::WeakSender<EngineInboxItem>,
    room: Arc<Semaphore>,
}

impl WeakEngineInbox {
    /// Returns the inbox if it is still open.
    pub(crate) fn upgrade(&self) -> Option<EngineInbox> {
        Some(EngineInbox { inbox: self.inbox.upgrade()?, room: Arc::clone(&self.room) })
    }
}

/// Returns the memory units that an input uses. An input larger than the whole budget uses all of
/// it.
fn memory_units(input: &DaemonInput) -> u32 {
    let bytes = match input {
        DaemonInput::LinkFrame { text, .. } => text.len(),
        DaemonInput::IpcRequest { request, .. } => request.params.as_ref().map_or(0, json::weight),
        DaemonInput::Answered { answer, .. } => {
            answer.as_ref().map_or(0, |answer| answer.body.len())
        }
        _ => 0,
    };
    u32::try_from(bytes.div_ceil(UNIT)).unwrap_or(UNITS).min(UNITS)
}

/// Everything the engine thread owns.
pub(crate) struct DaemonEngineThread {
    pub(crate) engine: TurnLoop<DaemonEngine>,
    /// The engine's outputs from startup.
    pub(crate) first: Option<CommittedEffects<DaemonEffect>>,
    pub(crate) arrivals: mpsc::Receiver<EngineInboxItem>,
    pub(crate) link: mpsc::UnboundedSender<LinkCommand>,
    pub(crate) stopping: watch::Sender<bool>,
    pub(crate) clock: SystemClock,
    pub(crate) home: DaemonHome,
    pub(crate) identity_store: keys::IdentityStore,
    /// Tells file transfers which keys they must not send.
    pub(crate) own_keys: watch::Sender<PrivateKeyScanner>,
    pub(crate) log: JsonLogger,
    pub(crate) shares: ShareRunner,
    pub(crate) waker: WakeAttemptRunner,
    pub(crate) notifier: NotificationDispatcher,
    pub(crate) web: WebRequestRunner,
    pub(crate) snapshots: SnapshotRunner,
    /// The engine's health, for readers that must not wait for a turn.
    pub(crate) health: watch::Sender<DaemonHealth>,
    /// Changes with each `tau.reload`.
    pub(crate) tau_reloads: watch::Sender<()>,
    /// Tells the supervisor of the hosted relay to read its settings again.
    pub(crate) relay_reloads: watch::Sender<()>,
    /// Tells the supervisor of the offers' server to restart it.
    pub(crate) offer_reloads: watch::Sender<()>,
    /// Changes with each `web.reload`.
    pub(crate) page_reloads: watch::Sender<()>,
    /// Asks for the protected folders to be read. Only methods of the person have the effects that do so.
    pub(crate) folder_requests: watch::Sender<()>,
    /// Set while the person is away.
    pub(crate) inhibitor: Option<SleepInhibitor>,
    /// The relay address and credentials for file transfers.
    pub(crate) file_access: watch::Sender<Option<RelayFileCredentials>>,
    pub(crate) files: Arc<FileTransferState>,
}

impl DaemonEngineThread {
    /// Runs turns until the engine has stopped. The store is closed when this returns.
    ///
    /// A turn blocks its thread: `link` must be the only other task there.
    pub(crate) async fn run(mut self, link: JoinHandle<Result<(), ChannelClosedError>>) {
        let mut connections = BTreeMap::new();
        // Results of this thread's own file writes are handled before any input from the inbox.
        let mut internal_inputs = VecDeque::new();
        let mut arrivals = Vec::with_capacity(MAX_BATCH);
        let mut permits = Vec::new();
        for out in self.first.take().into_iter().flatten() {
            self.apply_effect(out, &mut connections, &mut internal_inputs);
        }

        loop {
            let mut inputs: Vec<DaemonInput> = internal_inputs.drain(..).collect();
            if inputs.is_empty() {
                match self.wait(&mut arrivals).await {
                    InboxWaited::Arrived => {}
                    InboxWaited::Deadline => inputs.push(DaemonInput::Tick),
                    InboxWaited::Gone => {
                        self.snapshots.cancel_and_wait();
                        break;
                    }
                }
            }
            for arrival in arrivals.drain(..) {
                match arrival {
                    EngineInboxItem::Input { input, room } => {
                        permits.extend(room);
                        if let DaemonInput::IpcClosed { conn } = &input {
                            connections.remove(conn);
                        }
                        inputs.push(input);
                    }
                    EngineInboxItem::Opened { input, conn, lines } => {
                        connections.insert(conn, lines);
                        inputs.push(input);
                    }
                }
            }

            let effects = self.engine.run_turn(self.clock.now(), inputs);
            self.publish_health();
            self.publish_file_access();
            for out in effects {
                if let DaemonEffect::Exit = out {
                    self.shut_down(connections, link).await;
                    return;
                }
                self.apply_effect(out, &mut connections, &mut internal_inputs);
            }

            permits.clear();
            // Yield so that the link can write and read, even if the inbox is never empty.
            yield_now().await;
            self.engine.reserve_wal();
        }
    }

    /// Publishes the engine's health. Called before the turn's outputs are sent, so that a client
    /// that got an answer never sees an older state.
    fn publish_health(&self) {
        let health = self.engine.machine().health();
        self.health.send_if_modified(|told| {
            let changed = *told != health;
            *told = health;
            changed
        });
    }

    /// Publishes new [`RelayFileCredentials`] values to the file transfer tasks if the relay, the realm, a key or
    /// the connection state has changed.
    pub(crate) fn publish_file_access(&self) {
        let now = self.engine.machine().file_relay_credentials();
        let is_connected = self.health.borrow().relay == RelayState::Connected;
        self.file_access.send_if_modified(|lent| {
            let previous_access = lent.as_ref().map(|access| {
                (&access.url, &access.realm, access.key.machine(), access.is_connected)
            });
            let is_changed = previous_access
                != now.map(|(url, realm, key)| (url, realm, key.machine(), is_connected));
            let relay_access = self.engine.machine().relay_access();
            let is_changed = is_changed
                || lent.as_ref().is_some_and(|access| access.relay_access != *relay_access);
            if is_changed {
                *lent = now.map(|(url, realm, key)| RelayFileCredentials {
                    relay_access: relay_access.clone(),
                    url: url.clone(),
                    realm: *realm,
                    key: key.clone(),
                    is_connected,
                });
            }
            is_changed
        });
    }

    /// Waits for arrivals until the engine's deadline, and takes all that fit one batch.
    async fn wait(&mut self, arrived: &mut Vec<EngineInboxItem>) -> InboxWaited {
        let receive = self.arrivals.recv_many(arrived, MAX_BATCH);
        let received_count = match self.engine.deadline() {
            None => Some(receive.await),
            Some(deadline) => timeout(self.clock.until(deadline), receive).await.ok(),
        };
        match received_count {
            None => InboxWaited::Deadline,
            Some(0) => InboxWaited::Gone,
            Some(_) => InboxWaited::Arrived,
        }
    }

    fn apply_effect(
        &mut self,
        out: DaemonEffect,
        connections: &mut BTreeMap<ConnId, LineQueue>,
        own: &mut VecDeque<DaemonInput>,
    ) {
        match out {
            DaemonEffect::IpcSend { conn, line, answers } => {
                // Disconnect a client that does not read. It resubscribes when it reconnects.
                if connections.get(&conn).is_some_and(|lines| !lines.push(line, answers)) {
                    connections.remove(&conn);
                }
            }
            DaemonEffect::IpcClose { conn } => {
                if let Some(lines) = connections.get(&conn) {
                    lines.close_after_queued();
                }
            }
            DaemonEffect::Dial { link, url, relay_access, max_frame } => {
                let url = url.as_str().to_owned();
                self.to_link(LinkCommand::Dial { link, url, relay_access, max_frame });
            }
            DaemonEffect::LinkSend { link, text } => self.to_link(LinkCommand::Send { link, text }),
            DaemonEffect::LinkClose { link } => self.to_link(LinkCommand::Close { link }),
            DaemonEffect::SaveIdentity { token, identity } => {
                let ok = self.identity_store.save(&identity).is_ok();
                if ok {
                    self.own_keys.send_replace(PrivateKeyScanner::of(&identity));
                }
                own.push_back(DaemonInput::Saved { token, ok });
            }
            DaemonEffect::SavePairing { token, pairing } => {
                let ok = keys::save_pairing(&self.home, &pairing).is_ok();
                own.push_back(DaemonInput::Saved { token, ok });
            }
            DaemonEffect::ErasePairing { token } => {
                let ok = keys::erase_pairing(&self.home).is_ok();
                own.push_back(DaemonInput::Saved { token, ok });
            }
            DaemonEffect::SaveConfig { token, relay, relay_access, person, label } => {
                let ok =
                    config::save_membership(&self.home, &relay, &relay_access, &person, &label)
                        .is_ok();
                own.push_back(DaemonInput::Saved { token, ok });
            }
            DaemonEffect::SaveNames { token, person, label } => {
                let ok = config::save_names(&self.home, &person, &label).is_ok();
                own.push_back(DaemonInput::Saved { token, ok });
            }
            DaemonEffect::SaveTeam { team } => drop(config::save_team(&self.home, &team)),
            DaemonEffect::SaveRealm { token, realm } => {
                let ok = config::save_realm(&self.home, &realm).is_ok();
                own.push_back(DaemonInput::Saved { token, ok });
            }
            DaemonEffect::Wake { call, host, ids } => self.waker.begin(call, host, ids),
            DaemonEffect::ReloadTau => self.tau_reloads.send_replace(()),
            DaemonEffect::ReloadRelay => self.relay_reloads.send_replace(()),
            DaemonEffect::Reload(service) => {
                self.folder_requests.send_replace(());
                match service {
                    SupervisedService::Offers => self.offer_reloads.send_replace(()),
                    SupervisedService::Page => self.page_reloads.send_replace(()),
                }
            }
            DaemonEffect::StayAwake(on) => {
                if on {
                    self.folder_requests.send_replace(());
                }
                self.inhibitor = on.then(SleepInhibitor::start).flatten()
            }
            DaemonEffect::Notify(notification) => self.notifier.send(&notification),
            DaemonEffect::ReadProtectedFolders => self.folder_requests.send_replace(()),
            DaemonEffect::StartShareRun(run, job) => self.shares.start(run, job),
            DaemonEffect::StopShareRun(run) => self.shares.stop(run),
            DaemonEffect::Judge { call, argv, timeout_seconds, question } => {
                self.waker.start_judge(call, argv, timeout_seconds, question);
            }
            DaemonEffect::ReadChatRetention => {
                if let Ok((stored, _)) = config::load(&self.home) {
                    own.push_back(DaemonInput::ChatRetentionRead(stored.retention.chats));
                }
            }
            DaemonEffect::KeepFiles(wanted) => drop(self.files.wanted.send_replace(wanted)),
            DaemonEffect::DeleteKeptFile(id) => self.files.kept.remove(id),
            DaemonEffect::DeleteUploadCopy(id) => self.files.kept.remove_upload(id),
            DaemonEffect::RenewKeptFile(id) => {
                self.files.renewals.send_if_modified(|ids| ids.insert(id));
            }
            DaemonEffect::CheckFolders(folders) => self.waker.check_folders(folders),
            DaemonEffect::CheckKeeper { task, keeper, command } => {
                if keepers::is_lost(keeper, command) {
                    own.push_back(DaemonInput::KeeperLost { task });
                }
            }
            DaemonEffect::Web { id, ask } => self.web.begin(id, ask),
            DaemonEffect::TakeSnapshot { token, at } => self.snapshots.take(token, at),
            DaemonEffect::DropSnapshot { token } => self.snapshots.discard(token),
            DaemonEffect::Log(event) => {
                log::write(&self.log, &event);
                if log::is_stopping(&event) {
                    self.stopping.send_replace(true);
                }
            }
            DaemonEffect::Exit => {}
        }
    }

    fn to_link(&self, command: LinkCommand) {
        // This fails only if the process is ending.
        let _ = self.link.send(command);
    }

    /// Shuts down: flushes the remaining frames and answers, and checkpoints and closes the store.
    async fn shut_down(
        mut self,
        connections: BTreeMap<ConnId, LineQueue>,
        link: JoinHandle<Result<(), ChannelClosedError>>,
    ) {
        self.stopping.send_replace(true);
        for lines in connections.values() {
            lines.close_after_queued();
        }
        // Flush the link before closing the inbox. Otherwise an incoming frame would hit the closed
        // inbox and end the link, losing the outgoing frames that are not written yet.
        drop(self.link);
        let _ = timeout(FLUSH_TIMEOUT, link).await;
        // A snapshot in progress is cancelled and deleted. Close the inbox first, so that its
        // thread cannot block on this one.
        self.arrivals.close();
        self.snapshots.cancel_and_wait();
        let store = self.engine.into_store();
        // If the checkpoint fails, the next start applies the write-ahead log.
        let _ = store.checkpoint();
        drop(store);
        let flush_connections = async {
            for lines in connections.into_values() {
                lines.wait_until_written().await;
            }
        };
        // A client that does not read its last answer must not delay the stop.
        let _ = timeout(FLUSH_TIMEOUT, flush_connections).await;
    }
}

enum InboxWaited {
    Arrived,
    Deadline,
    Gone,
}

/// The inbox's capacity in inputs. Further senders wait for space.
const WAITING: usize = 1024;
/// The inbox's memory budget: 64 MiB.
const UNITS: u32 = 65_536;
const UNIT: usize = 1_024;
/// How long shutdown waits for the relay to read its last frames, and for clients to read their
/// last answers.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use messaging_daemon_engine::LinkId;
    use messaging_directory_client::{IssuerHttpResponse, WebRequestId};

    use super::*;

    fn frame(bytes: usize) -> DaemonInput {
        DaemonInput::LinkFrame { link: LinkId(1), text: "x".repeat(bytes) }
    }

    #[tokio::test]
    async fn engine_input_queue_is_bounded_in_memory() {
        let (inbox, mut arrivals) = EngineInbox::new();
        let mib = 1 << 20;
        for _ in 0..16 {
            assert!(inbox.put(frame(4 * mib)).now_or_never().is_some());
        }
        assert!(inbox.put(frame(1)).now_or_never().is_none(), "64 MiB wait");
        // An input without a payload needs no memory budget.
        assert!(inbox.put(DaemonInput::Stop).now_or_never().is_some());
        drop(arrivals.recv().await);
        assert!(inbox.put(frame(4 * mib)).now_or_never().is_some());
        assert!(inbox.put(frame(1)).now_or_never().is_none());
    }

    #[tokio::test]
    async fn input_larger_than_the_queue_budget_waits_for_all_of_it_and_passes() {
        let (inbox, mut arrivals) = EngineInbox::new();
        assert!(inbox.put(frame(1)).now_or_never().is_some());
        assert!(inbox.put(frame(100 << 20)).now_or_never().is_none());
        drop(arrivals.recv().await);
        assert!(inbox.put(frame(100 << 20)).now_or_never().is_some());
    }

    #[test]
    fn an_answer_of_the_account_service_is_weighed_by_its_body() {
        let answer =
            IssuerHttpResponse { status: 200, retry_after_ms: None, body: vec![0; 262_144] };
        assert_eq!(
            memory_units(&DaemonInput::Answered { id: WebRequestId(1), answer: Some(answer) }),
            256
        );
        assert_eq!(memory_units(&DaemonInput::Answered { id: WebRequestId(1), answer: None }), 0);
    }

    #[test]
    fn request_is_weighed_by_its_size_in_memory() {
        let line = format!(
            r#"{{"jsonrpc":"2.0","id":1,"method":"m","params":{{"a":[{}0]}}}}"#,
            "0,".repeat(99_999)
        );
        let request = messaging_ipc::request::Request::parse(line.as_bytes()).unwrap();
        let input = DaemonInput::IpcRequest { conn: ConnId(1), request };
        assert!(memory_units(&input) as usize * UNIT > 10 * line.len());
    }
}
