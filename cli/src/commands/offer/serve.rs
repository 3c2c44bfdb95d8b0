//! `messaging offer serve`: starts a worker for each task that the daemon admits, and relays
//! follow-ups, cancels and results.
//! Spec: §11 "Offers"
//!
//! The server keeps no state. Each pass compares the offer's tasks with its workers, so the process
//! may be killed at any point.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use messaging_client::{Client, ClientError, Place, Socket};
use messaging_core::code::Code;
use messaging_core::ids::{Address, ClientKind, SessionName, Ulid};
use messaging_core::task::TaskState;
use messaging_harness::save;
use messaging_harness::worker::{self, Job, Offered, Preset, Request};
use messaging_ipc::call;
use messaging_ipc::params::inbox::{Ack, AckStage, GetItem, ListItems};
use messaging_ipc::params::offer::OFFER_CLIENT;
use messaging_ipc::params::session::Register;
use messaging_ipc::params::worker::{ListWorkers, StopWorkers, WaitForWorkers};
use messaging_ipc::params::{KeyOnly, msg, task};
use messaging_ipc::results::offer::OfferTask;
use messaging_ipc::scalars::{Count, List, Printable, Str, Target};
use messaging_ipc::shapes::{
    A2aObject, ActivityState, ConsentClass, InboxItem, Part, SessionTier, TaskOrMessage,
    TaskRecord, TaskRole, Worker,
};
use messaging_runtime::follow;
use messaging_runtime::log::{Level, Logger};
use tokio::task::{JoinSet, LocalSet, spawn_blocking};
use tokio::time::timeout;

use super::file::{Offer, Offers};
use crate::context::Context;
use crate::fault::Fault;
use crate::render::Report;

/// The time between two passes while a task is open. No event tells that a worker waits for
/// approval, or that an hourly limit has passed.
const TICK: Duration = Duration::from_secs(1);
/// The time between two passes of an idle offer.
const IDLE: Duration = Duration::from_secs(3_600);

const WORKING: &str = "The worker is running.";
const WAITING: &str = "The worker waits for the offer's owner to answer a permission prompt.";

/// Serves every offer until the daemon goes away.
pub(super) async fn run(context: &Context) -> Result<Report, Fault> {
    if !follow::parent_if_asked() {
        return Err(Fault::usage(
            "only the daemon runs this command",
            "run `messaging offer add`.",
        ));
    }
    let home = context.home()?;
    let log = Logger::file(Level::Info, &home.join("logs/offers.log"))
        .unwrap_or_else(|_| Logger::stderr(Level::Info));
    let failed = |name: &str, fault: &Fault| {
        log.write(
            Level::Error,
            "offer.failed",
            &[("name", name.into()), ("code", fault.code.as_str().into())],
        );
    };
    let offers = Offers::read(&home).inspect_err(|fault| failed("", fault))?.offers;
    let local = LocalSet::new();
    let mut servers = JoinSet::new();
    for (name, offer) in offers {
        let place = context.place()?;
        servers.spawn_local_on(async move { (serve(place, &name, &offer).await, name) }, &local);
    }
    while let Some(Ok((Err(fault), name))) = local.run_until(servers.join_next()).await {
        failed(name.as_str(), &fault);
        // The daemon no longer has this offer. After any other fault, it restarts this process.
        if fault.code != Code::Forbidden {
            return Err(fault);
        }
    }
    std::future::pending().await
}

async fn serve(place: Place, name: &SessionName, offer: &Offer) -> Result<(), Fault> {
    let (client, mut events) = Client::connect(&place, Socket::Admin).await?;
    let register = Register {
        tier: Some(SessionTier::Push),
        doing: Str::cut(&format!("starts a {} worker for each task", offer.harness)),
        ..Register::new(offer.key.clone(), ClientKind::parse(OFFER_CLIENT)?)
    };
    client.call::<call::SessionRegister>(&register).await?;
    client.call::<call::EventsSubscribe>(&KeyOnly { key: offer.key.clone() }).await?;
    let server = Server { client, place, name, offer };
    loop {
        let is_busy = match server.pass().await {
            Ok(is_busy) => is_busy,
            // A task ended during the pass.
            Err(fault) if fault.code == Code::InvalidState => true,
            Err(fault) => return Err(fault),
        };
        if let Ok(None) = timeout(if is_busy { TICK } else { IDLE }, events.next()).await {
            return Err(ClientError::Unavailable("the daemon closed the connection").into());
        }
        // One pass handles all the events so far.
        while let Ok(Some(_)) = timeout(Duration::ZERO, events.next()).await {}
    }
}

/// A connection that holds one offer's session.
pub(super) struct Server<'a> {
    pub(super) client: Client,
    pub(super) place: Place,
    name: &'a SessionName,
    pub(super) offer: &'a Offer,
}

impl Server<'_> {
    /// Brings the workers in line with the tasks. Returns whether a task is open.
    async fn pass(&self) -> Result<bool, Fault> {
        let key = KeyOnly { key: self.offer.key.clone() };
        // Mail is listed first, so that every task that it belongs to is in the list of tasks.
        let unread = self.unread().await?;
        let tasks = self.client.call::<call::OfferTasks>(&key).await?;
        let activities = self.client.call::<call::ActivityList>(&key).await?.activities;
        let mut running = BTreeMap::new();
        for task in &tasks.started {
            match self.worker(task).await? {
                None => {
                    self.end(task.id, TaskState::Failed, "The worker's record is gone.").await?
                }
                Some(worker) if worker.result.is_some() => {
                    let missed = unread.iter().filter(|item| is_follow_up(item, task.id)).count();
                    self.hand_back(task.id, worker, missed).await?;
                }
                Some(worker) => {
                    let activity = activities.get(&worker.name).map(|activity| activity.state);
                    let status =
                        if activity == Some(ActivityState::Approval) { WAITING } else { WORKING };
                    if self.task(task.id).await?.status.message.is_none_or(|it| it.text() != status)
                    {
                        self.report(task.id, TaskState::Working, status).await?;
                    }
                    running.insert(task.id, worker);
                }
            }
        }
        self.stop_others(&running).await?;
        for item in unread {
            // A follow-up stays unread until its worker has it. The result counts those that never get there.
            let is_done = match item.task_id.and_then(|task| running.get(&task)) {
                None => item.task_ended.is_some(),
                Some(worker) => {
                    item.kind == TaskOrMessage::Task || self.steer(worker, &item).await?
                }
            };
            if !is_done {
                continue;
            }
            let ack =
                Ack { key: key.key.clone(), ids: List::new(vec![item.id])?, stage: AckStage::Read };
            self.client.call::<call::InboxAck>(&ack).await?;
        }
        for task in &tasks.ready {
            self.start(task).await?;
        }
        Ok(!tasks.started.is_empty() || !tasks.ready.is_empty() || tasks.queued > 0)
    }

    /// Lists unread requests and follow-ups, oldest first.
    async fn unread(&self) -> Result<Vec<InboxItem>, Fault> {
        let key = self.offer.key.clone();
        let list =
            ListItems { key, unread_only: true, limit: Count::clamped(u64::MAX), before: None };
        let mut items = self.client.call::<call::InboxList>(&list).await?.items;
        items.sort_by_key(|item| (item.at, item.sent_at));
        Ok(items)
    }

    async fn task(&self, task_id: Ulid) -> Result<TaskRecord, Fault> {
        let get =
            task::Get { key: self.offer.key.clone(), task_id, role: Some(TaskRole::Executor) };
        Ok(self.client.call::<call::TaskGet>(&get).await?.task)
    }

    /// Names a task's worker after the offer and the random end of the task's id.
    fn worker_name(&self, task: &OfferTask) -> Result<SessionName, Fault> {
        let end = task.id.as_str().get(20..).unwrap_or_default().to_lowercase();
        Ok(SessionName::parse(&format!("{}-{end}", self.name))?)
    }

    async fn worker(&self, task: &OfferTask) -> Result<Option<Worker>, Fault> {
        let names = List::first(vec![self.worker_name(task)?]);
        let key = self.offer.key.clone();
        let wait = WaitForWorkers { key, names, any: false, wait_ms: Count::clamped(0) };
        match self.client.call::<call::WorkerWait>(&wait).await {
            Err(error) if error.code() == Code::NotFound => Ok(None),
            waited => Ok(waited?.workers.pop()),
        }
    }

    async fn start(&self, task: &OfferTask) -> Result<(), Fault> {
        let offer = self.offer;
        let message = self.task(task.id).await?.request;
        let (Some(preset), Ok(prompt)) =
            (Preset::parse(&offer.harness), with_paths(&task.id, &message))
        else {
            return self
                .end(task.id, TaskState::Failed, "The offer's harness or an attachment is invalid.")
                .await;
        };
        let extra = offer.arguments.iter().map(OsString::from).collect();
        let job = match preset.acp_command().filter(|_| offer.acp) {
            Some(command) => Job::Acp { argv: [command, extra].concat(), prompt, resume: None },
            None => Job::Harness { preset, prompt, extra, resume: None },
        };
        let request = Request {
            name: Some(self.worker_name(task)?),
            scope: Some(offer.scope),
            worktree: offer.worktree,
            limit_seconds: Some(offer.limit_seconds),
            no_push: true,
            key: Printable::parse(&task.spawn_key()).ok(),
            offered: Some(Offered { path: offer.path.clone().into(), task: task.id, message }),
            ..Request::new(offer.key.clone(), job, offer.cwd.clone())
        };
        let place = self.place.clone();
        match apart(move || worker::start(&place, request)).await? {
            // The device runs its maximum of workers, or the daemon is stopping. The task stays queued.
            Err(refused) if matches!(refused.code, Code::RateLimited | Code::DaemonUnavailable) => {
                Ok(())
            }
            // A task that has left `submitted` has a worker, whose result will tell the cause.
            Err(refused) if self.task(task.id).await?.status.state == TaskState::Submitted => {
                let why = format!("The worker could not start: {}.", refused.message);
                self.end(task.id, TaskState::Failed, &why).await
            }
            _ => Ok(()),
        }
    }

    /// Stops the offer's workers whose task was canceled.
    async fn stop_others(&self, running: &BTreeMap<Ulid, Worker>) -> Result<(), Fault> {
        let key = self.offer.key.clone();
        let list = ListWorkers { key: key.clone(), all: false };
        let mut others = self.client.call::<call::WorkerList>(&list).await?.workers;
        others.retain(|it| {
            it.parent == *self.name && running.values().all(|kept| kept.task != it.task)
        });
        if !others.is_empty() {
            let names = List::first(others.into_iter().map(|worker| worker.name).collect());
            self.client.call::<call::WorkerStop>(&StopWorkers { key, names, all: false }).await?;
        }
        Ok(())
    }

    /// Passes a follow-up to a worker, once. Returns whether the worker has it.
    async fn steer(&self, worker: &Worker, item: &InboxItem) -> Result<bool, Fault> {
        // The sender's trust has expired, so the text must not become an instruction.
        if item.consent == Some(ConsentClass::Guarded) {
            return Ok(false);
        }
        let key = self.offer.key.clone();
        let id = item.id;
        let get = GetItem { key: key.clone(), id, message: true };
        let message = self.client.call::<call::InboxGet>(&get).await?.message.unwrap_or_default();
        let (Some(address), Some(cwd)) = (&worker.address, worker.cwd.clone()) else {
            return Ok(false);
        };
        let place = self.place.clone();
        let text = apart(move || {
            save::attachments(Path::new(&cwd), &id, &message, &place)
                .and_then(|()| with_paths(&id, &message))
                .unwrap_or_else(|_| message.text() + "\n\n[The attachments could not be saved.]")
        });
        let parts = List::new(vec![Part::text(text.await?)])?;
        let send = msg::Send {
            idempotency_key: Printable::parse(id.as_str()).ok(),
            ..msg::Send::new(key, Target::Agent(Address::parse(address.as_str())?), parts)
        };
        match self.client.call::<call::MsgSend>(&send).await {
            Err(error @ ClientError::Unavailable(_)) => Err(error.into()),
            sent => Ok(sent.is_ok_and(|sent| sent.results.iter().all(|it| it.code.is_none()))),
        }
    }

    /// Reports a state with a status message.
    async fn report(&self, task: Ulid, state: TaskState, text: &str) -> Result<(), Fault> {
        let message = Some(List::new(vec![Part::text(text)])?);
        let update = task::Update { state: Some(state), message, ..self.update(task) };
        self.client.call::<call::TaskUpdate>(&update).await?;
        Ok(())
    }

    /// Ends a task. The text is redacted, because the daemon refuses one with a credential.
    pub(super) async fn end(&self, task: Ulid, state: TaskState, text: &str) -> Result<(), Fault> {
        self.report(task, state, &messaging_core::secrets::redact(text)).await
    }

    /// Returns an update that says nothing yet.
    pub(super) fn update(&self, task_id: Ulid) -> task::Update {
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

fn is_follow_up(item: &InboxItem, task: Ulid) -> bool {
    item.kind == TaskOrMessage::Message && item.task_id == Some(task)
}

/// Returns a message's text, followed by the paths of its attachments.
fn with_paths(id: &Ulid, message: &A2aObject) -> Result<String, messaging_client::files::Error> {
    let paths = save::attachment_paths(id, message)?;
    Ok(match paths.is_empty() {
        true => message.text(),
        false => format!("{}\n\nAttachments:\n{}", message.text(), paths.join("\n")),
    })
}

/// Runs blocking work without delaying the other offers.
pub(super) async fn apart<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Fault> {
    spawn_blocking(work)
        .await
        .map_err(|_| Fault::new(Code::Internal, "a thread ended without a result"))
}
