//! The offers' server: starts a worker for each task that the daemon admits, and relays
//! follow-ups, cancels and results.
//! Spec: §11 "Offers"
//!
//! The server keeps no state. Each pass compares the offer's tasks with its workers, so the process
//! may be killed at any point.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use messaging_client::{Client, ClientError, Place, Socket};
use messaging_core::code::Code;
use messaging_core::ids::{Address, ClientKind, SessionName, Ulid};
use messaging_core::task::TaskState;
use messaging_harness::save;
use messaging_ipc::call::{self, MsgSend};
use messaging_ipc::methods::inbox::{Ack, AckStage, GetItem, ListItems};
use messaging_ipc::methods::offer::{ListOfferTasks, OFFER_CLIENT, OfferTask};
use messaging_ipc::methods::session::Register;
use messaging_ipc::methods::worker::{ListWorkers, StopWorkers, WaitForWorkers};
use messaging_ipc::methods::{msg, task};
use messaging_ipc::params::KeyOnly;
use messaging_ipc::scalars::{Count, List, Printable, Str, Target};
use messaging_ipc::shapes::{
    A2aObject, ActivityState, ConsentClass, InboxItem, Part, SessionTier, TaskOrMessage,
    TaskRecord, TaskRole, Worker,
};
use messaging_runtime::log::{JsonLogger, LogSeverity};
use tokio::task::{JoinSet, LocalSet, spawn_blocking};
use tokio::time::timeout;

use super::decide::{
    OfferServerAction, OfferServerState, OfferUnreadMail, OfferWorkerProgress, decide,
};
use super::extension::first_task;
use super::file::{OfferConfig, OffersFile};
use crate::WorkerError;

/// The time between two passes while a task is open. No event tells that a worker waits for
/// approval, or that an hourly limit has passed.
const TICK: Duration = Duration::from_secs(1);
/// The time between two passes of an idle offer, and between two searches for old worktrees.
const IDLE: Duration = Duration::from_secs(3_600);

/// Serves every offer of a home.
///
/// Errors: the daemon has gone away, or the offers cannot be read.
pub async fn run(home: &Path, place: &Place) -> Result<(), WorkerError> {
    let log = JsonLogger::file(LogSeverity::Info, &home.join("logs/offers.log"))
        .unwrap_or_else(|_| JsonLogger::stderr(LogSeverity::Info));
    let log_failure = |name: &str, fault: &WorkerError| {
        log.write(
            LogSeverity::Error,
            "offer.failed",
            &[("name", name.into()), ("code", fault.code.as_str().into())],
        );
    };
    let read_result = OffersFile::read(home).map_err(|why| WorkerError::new(Code::Internal, why.0));
    let offers = read_result.inspect_err(|fault| log_failure("", fault))?.offers;

    let local_set = LocalSet::new();
    let mut servers = JoinSet::new();
    for (name, offer) in offers {
        let socket_location = place.clone();
        servers.spawn_local_on(
            async move { (serve(socket_location, &name, &offer).await, name) },
            &local_set,
        );
    }
    while let Some(Ok((Err(fault), name))) = local_set.run_until(servers.join_next()).await {
        log_failure(name.as_str(), &fault);
        // The daemon no longer has this offer. After any other fault, it restarts this process.
        if fault.code != Code::Forbidden {
            return Err(fault);
        }
    }
    std::future::pending().await
}

async fn serve(place: Place, name: &SessionName, offer: &OfferConfig) -> Result<(), WorkerError> {
    let (client, mut events) = Client::connect(&place, Socket::Admin).await?;
    let server = OfferServer::register(client, place, name, offer).await?;
    server.client.call::<call::EventsSubscribe>(&KeyOnly { key: offer.key.clone() }).await?;

    let mut next_expiry = Instant::now();
    loop {
        let is_busy = match server.reconcile().await {
            Ok(is_busy) => is_busy,
            // A task ended during the pass.
            Err(fault) if fault.code == Code::InvalidState => true,
            Err(fault) => return Err(fault),
        };
        if next_expiry <= Instant::now() {
            server.expire().await?;
            next_expiry = Instant::now() + IDLE;
        }
        if let Ok(None) = timeout(if is_busy { TICK } else { IDLE }, events.next()).await {
            return Err(ClientError::Unavailable("the daemon closed the connection").into());
        }
        // One pass handles all the events so far.
        while let Ok(Some(_)) = timeout(Duration::ZERO, events.next()).await {}
    }
}

/// A connection that holds one offer's session.
pub(super) struct OfferServer<'a> {
    pub(super) client: Client,
    pub(super) place: Place,
    pub(super) name: &'a SessionName,
    pub(super) offer: &'a OfferConfig,
}

impl<'a> OfferServer<'a> {
    /// Attaches a connection to an offer's session.
    pub(super) async fn register(
        client: Client,
        place: Place,
        name: &'a SessionName,
        offer: &'a OfferConfig,
    ) -> Result<Self, WorkerError> {
        let register = Register {
            tier: Some(SessionTier::Push),
            doing: Str::cut(&format!("starts a {} worker for each task", offer.harness)),
            ..Register::new(offer.key.clone(), ClientKind::parse(OFFER_CLIENT)?)
        };
        client.call::<call::SessionRegister>(&register).await?;
        Ok(Self { client, place, name, offer })
    }

    /// Brings the workers in line with the tasks. Returns whether a task is open.
    async fn reconcile(&self) -> Result<bool, WorkerError> {
        let key_params = KeyOnly { key: self.offer.key.clone() };
        // Mail is listed first, so that every task that it belongs to is in the list of tasks.
        let unread = self.unread_mail().await?;
        // So are the workers, because the person's command may start one meanwhile.
        let running = self.running_workers().await?;
        let list_params =
            ListOfferTasks { key: self.offer.key.clone(), worktree: self.offer.worktree };
        let tasks = self.client.call::<call::OfferTasks>(&list_params).await?;
        let activities = self.client.call::<call::ActivityList>(&key_params).await?.activities;

        let mut workers = BTreeMap::new();
        let mut started_tasks = Vec::new();
        for task in &tasks.started {
            let worker = self.find_worker(task).await?;
            let progress = match &worker {
                None => OfferWorkerProgress::Gone,
                Some(worker) if worker.result.is_some() => OfferWorkerProgress::Ended,
                Some(Worker { name, .. }) => OfferWorkerProgress::Running {
                    name: name.clone(),
                    needs_approval: activities
                        .get(name)
                        .is_some_and(|activity| activity.state == ActivityState::Approval),
                    told: self.task(task.id).await?.status.message.map(|message| message.text()),
                },
            };
            started_tasks.push((task.id, progress));
            workers.extend(worker.map(|worker| (task.id, worker)));
        }
        // A copy's worker needs the provider's variables, which only the person's command has.
        let startable = if self.offer.copied_at.is_none() { &tasks.ready[..] } else { &[] };
        let ready_tasks = startable.iter().map(|task| task.id).collect();
        let state =
            OfferServerState { started: started_tasks, ready: ready_tasks, running, unread };

        for action in decide(&state) {
            self.apply_action(action, &workers, &tasks.ready).await?;
        }
        Ok(!tasks.started.is_empty() || !tasks.ready.is_empty() || tasks.queued > 0)
    }

    async fn apply_action(
        &self,
        action: OfferServerAction,
        workers: &BTreeMap<Ulid, Worker>,
        ready: &[OfferTask],
    ) -> Result<(), WorkerError> {
        let unknown_task_error =
            || WorkerError::new(Code::Internal, "an action names an unknown task");
        let worker_of = |task| workers.get(&task).ok_or_else(unknown_task_error);
        match action {
            OfferServerAction::Report(task, state, text) => {
                self.report_state(task, state, text).await
            }
            OfferServerAction::HandBack { task, missed } => {
                self.send_result(task, worker_of(task)?, missed).await
            }
            OfferServerAction::Stop(names) => self.stop_workers(names).await,
            OfferServerAction::Steer { task, mail } => {
                if self.forward_follow_up(worker_of(task)?, mail).await? {
                    self.mark_read(mail).await
                } else {
                    Ok(())
                }
            }
            OfferServerAction::MarkRead(mail) => self.mark_read(mail).await,
            OfferServerAction::Start(id) => {
                let task = ready.iter().find(|task| task.id == id);
                self.start_worker(task.ok_or_else(unknown_task_error)?).await.map(drop)
            }
        }
    }

    async fn mark_read(&self, id: Ulid) -> Result<(), WorkerError> {
        let key = self.offer.key.clone();
        let ack = Ack { key, ids: List::new(vec![id])?, stage: AckStage::Read };
        self.client.call::<call::InboxAck>(&ack).await?;
        Ok(())
    }

    /// Lists unread requests and follow-ups, oldest first.
    async fn unread_mail(&self) -> Result<Vec<OfferUnreadMail>, WorkerError> {
        let key = self.offer.key.clone();
        let list_params = ListItems {
            key,
            unread_only: true,
            limit: Count::clamped(u64::MAX),
            id_suffix: None,
            before: None,
            by_writing: false,
        };
        let mut items = self.client.call::<call::InboxList>(&list_params).await?.items;
        items.sort_by_key(|item| (item.at, item.sent_at));

        let to_unread_mail = |item: InboxItem| OfferUnreadMail {
            id: item.id,
            task: item.task_id,
            is_follow_up: item.kind == TaskOrMessage::Message,
            is_guarded: item.consent == Some(ConsentClass::Guarded),
            has_task_ended: item.task_ended.is_some(),
        };
        Ok(items.into_iter().map(to_unread_mail).collect())
    }

    pub(super) async fn task(&self, task_id: Ulid) -> Result<TaskRecord, WorkerError> {
        let get_params =
            task::Get { key: self.offer.key.clone(), task_id, role: Some(TaskRole::Executor) };
        Ok(self.client.call::<call::TaskGet>(&get_params).await?.task)
    }

    /// Names a task's worker after the offer and the random end of its first task's id.
    pub(super) async fn worker_name(&self, task: &OfferTask) -> Result<SessionName, WorkerError> {
        let first_task_id = first_task(&self.task(task.id).await?.request).unwrap_or(task.id);
        let id_suffix = first_task_id.as_str().get(20..).unwrap_or_default().to_lowercase();
        Ok(SessionName::parse(&format!("{}-{id_suffix}", self.name))?)
    }

    pub(super) async fn find_worker(
        &self,
        task: &OfferTask,
    ) -> Result<Option<Worker>, WorkerError> {
        let names = List::first(vec![self.worker_name(task).await?]);
        let key = self.offer.key.clone();
        let wait_params = WaitForWorkers { key, names, any: false, wait_ms: Count::clamped(0) };
        match self.client.call::<call::WorkerWait>(&wait_params).await {
            Err(error) if error.code() == Code::NotFound => Ok(None),
            waited => Ok(waited?.workers.pop()),
        }
    }

    /// Lists the offer's running workers.
    async fn running_workers(&self) -> Result<Vec<SessionName>, WorkerError> {
        let list_params = ListWorkers { key: self.offer.key.clone(), all: false };
        let workers = self.client.call::<call::WorkerList>(&list_params).await?.workers.into_iter();
        Ok(workers.filter(|worker| worker.parent == *self.name).map(|worker| worker.name).collect())
    }

    async fn stop_workers(&self, names: Vec<SessionName>) -> Result<(), WorkerError> {
        let key = self.offer.key.clone();
        let stop = StopWorkers { key, names: List::first(names), all: false };
        self.client.call::<call::WorkerStop>(&stop).await?;
        Ok(())
    }

    /// Passes a follow-up to a worker, once. Returns whether the worker has it.
    async fn forward_follow_up(&self, worker: &Worker, id: Ulid) -> Result<bool, WorkerError> {
        let key = self.offer.key.clone();
        let get_params = GetItem { key: key.clone(), id, message: true };
        let message =
            self.client.call::<call::InboxGet>(&get_params).await?.message.unwrap_or_default();
        let (Some(address), Some(cwd)) = (&worker.address, worker.cwd.clone()) else {
            return Ok(false);
        };
        let socket_location = self.place.clone();
        let text = run_blocking(move || {
            // The cause is dropped, because the worker could repeat its local path to the peer.
            save::save_attachments(Path::new(&cwd), &id, &message, &socket_location)
                .and_then(|()| with_paths(&id, &message))
                .unwrap_or_else(|_| message.text() + "\n\n[The attachments could not be saved.]")
        });
        let parts = List::new(vec![Part::text(text.await?)])?;
        let send_params = msg::Send {
            idempotency_key: Printable::parse(id.as_str()).ok(),
            ..msg::Send::new(key, Target::Agent(Address::parse(address.as_str())?), parts)
        };
        match self.client.call::<MsgSend>(&send_params).await {
            Err(error @ ClientError::Unavailable(_)) => Err(error.into()),
            sent => {
                Ok(sent.is_ok_and(|sent| sent.results.iter().all(|result| result.code.is_none())))
            }
        }
    }

    /// Reports a state with a status message.
    async fn report_state(
        &self,
        task: Ulid,
        state: TaskState,
        text: &str,
    ) -> Result<(), WorkerError> {
        let message = Some(List::new(vec![Part::text(text)])?);
        let update = task::Update { state: Some(state), message, ..self.empty_task_update(task) };
        self.client.call::<call::TaskUpdate>(&update).await?;
        Ok(())
    }

    /// Ends a task. The text is redacted, because the daemon refuses one with a credential.
    pub(super) async fn end_task(
        &self,
        task: Ulid,
        state: TaskState,
        text: &str,
    ) -> Result<(), WorkerError> {
        self.report_state(task, state, &super::result::redact_for_requester(&self.place, text))
            .await
    }

    /// Returns an update that says nothing yet.
    pub(super) fn empty_task_update(&self, task_id: Ulid) -> task::Update {
        task::Update {
            key: self.offer.key.clone(),
            task_id,
            state: None,
            message: None,
            artifact: None,
            append: false,
            last_chunk: None,
            metadata: None,
        }
    }
}

/// Returns a message's text, followed by the paths of its attachments.
pub(super) fn with_paths(
    id: &Ulid,
    message: &A2aObject,
) -> Result<String, messaging_client::files::Error> {
    let paths = save::attachment_paths(id, message)?;
    Ok(if paths.is_empty() {
        message.text()
    } else {
        format!("{}\n\nAttachments:\n{}", message.text(), paths.join("\n"))
    })
}

/// Runs blocking work without delaying the other offers.
pub(super) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, WorkerError> {
    spawn_blocking(work)
        .await
        .map_err(|_| WorkerError::new(Code::Internal, "a thread ended without a result"))
}
