//! Has a worker do a colleague's task in a copy of an agent's checkout, and asks it to change its result.
//! Spec: §11 "Offers"
//!
//! The task moves to an offer that no device can use, so the offers' server reports its progress and collects its result.
//! The person's own command starts the worker, because the server lacks the variables that choose their provider.

use std::path::Path;

use messaging_client::{Client, Place};
use messaging_core::code::Code;
use messaging_core::ids::{SessionName, Ulid};
use messaging_harness::session_file;
use messaging_ipc::call;
use messaging_ipc::methods::offer::{CopyTask, OfferTask};
use messaging_ipc::shapes::{A2aObject, WorkerScope};
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::{access, clock};

use super::serve::OfferServer;
use super::start::WorkerRun;
use super::{OfferConfig, OffersFile};
use crate::{WorkerError, WorkerHarness};

/// A copy's time limit, which is an offer's default.
pub const COPY_LIMIT_SECONDS: u64 = 3_600;
/// How much of the agent's name is kept, so that the worker's name fits too.
const NAME_CHARS: usize = 35;

/// The agent whose task a copy does.
#[derive(Clone, Copy, Debug)]
pub struct CopiedAgent<'a> {
    /// Its name.
    pub name: &'a SessionName,
    /// Its harness.
    pub harness: WorkerHarness,
    /// Its folder.
    pub folder: &'a Path,
}

/// Starts a worker for the waiting request `id`, and returns its name. `client` is the person's own connection.
pub async fn start_copy(
    client: &Client,
    place: &Place,
    id: Ulid,
    agent: CopiedAgent<'_>,
) -> Result<SessionName, WorkerError> {
    let name = SessionName::parse(&format!("{:.NAME_CHARS$}-copy", agent.name.as_str()))?;
    let mut offer = OfferConfig {
        key: session_file::fresh_key(&mut SystemRandom)
            .ok_or_else(|| internal_error("no key could be made"))?,
        harness: agent.harness.name().to_owned(),
        acp: false,
        arguments: Vec::new(),
        cwd: agent.folder.to_owned(),
        worktree: true,
        scope: WorkerScope::Tree,
        limit_seconds: COPY_LIMIT_SECONDS,
        path: std::env::var("PATH").unwrap_or_default(),
        umask: Some(access::umask()),
        from: Vec::new(),
        agents: true,
        max: 1,
        copied_at: Some(clock::wall()),
    };
    // The file changes first, because the call restarts the server, which reads it.
    let is_stored = OffersFile::change(home_of(place)?, |offers| {
        let earlier = offers.get(&name);
        offer.key = earlier.map_or(&offer.key, |earlier| &earlier.key).clone();
        let is_free = earlier.is_none_or(|earlier| earlier.copied_at.is_some());
        offers.extend(is_free.then(|| (name.clone(), offer.clone())));
        is_free
    });
    if !is_stored.map_err(|why| internal_error(why.0))? {
        return Err(WorkerError::new(Code::InvalidState, format!("an offer has the name {name}")));
    }

    let params = CopyTask { id, offer_key: offer.key.clone(), name: name.clone() };
    let task = client.call::<call::OfferCopy>(&params).await?;
    let server = OfferServer::register(client.clone(), place.clone(), &name, &offer).await?;
    server.start_worker(&task).await?.map_err(|why| WorkerError::new(Code::InvalidState, why))?;
    server.worker_name(&task).await
}

/// Continues the worker whose result is the held message `result`, with the person's `instruction`. Returns its name.
/// Its next result replaces that message.
pub async fn revise_result(
    client: &Client,
    place: &Place,
    name: &SessionName,
    task: &OfferTask,
    result: &Ulid,
    instruction: String,
) -> Result<SessionName, WorkerError> {
    let mut file = OffersFile::read(home_of(place)?).map_err(|why| internal_error(why.0))?;
    let gone = |what: &str| WorkerError::new(Code::InvalidState, format!("its {what} is gone"));
    let offer = file.offers.remove(name).ok_or_else(|| gone("offer"))?;
    let server = OfferServer::register(client.clone(), place.clone(), name, &offer).await?;
    let worker = server.find_worker(task).await?.ok_or_else(|| gone("worker"))?;
    if !worker.cwd.as_deref().is_some_and(|folder| Path::new(folder).is_dir()) {
        return Err(gone("worktree"));
    }
    worker.conversation.as_ref().ok_or_else(|| gone("conversation"))?;

    let key = task.revision_key(result);
    let run = WorkerRun {
        task,
        key,
        prompt: instruction,
        message: A2aObject::default(),
        earlier: Some(&worker),
    };
    server.start_run(run).await?;
    Ok(worker.name)
}

fn home_of(place: &Place) -> Result<&Path, WorkerError> {
    place.home_folder().ok_or_else(|| internal_error("a copy needs the daemon's home"))
}

fn internal_error(why: impl Into<String>) -> WorkerError {
    WorkerError::new(Code::Internal, why.into())
}
