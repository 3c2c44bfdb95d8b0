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

use super::resume::check_resumable;
use super::serve::OfferServer;
use super::start::WorkerRun;
use super::{OfferConfig, OffersFile};
use crate::{WorkerError, WorkerHarness, worktrees};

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
        copied_agent: Some(agent.name.clone()),
    };
    // The file changes first, because the call restarts the server, which reads it.
    let home = home_of(place)?;
    let replaced = OffersFile::change(home, |offers| match offers.get(&name) {
        Some(earlier) if earlier.copied_at.is_none() => None,
        earlier => {
            offer.key = earlier.map_or(&offer.key, |earlier| &earlier.key).clone();
            Some(offers.insert(name.clone(), offer.clone()))
        }
    });
    let taken = || WorkerError::new(Code::InvalidState, format!("an offer has the name {name}"));
    let replaced = replaced.map_err(|why| internal_error(why.0))?.ok_or_else(taken)?;

    let params = CopyTask { id, offer_key: offer.key.clone(), name: name.clone() };
    let task = client.call::<call::OfferCopy>(&params).await.inspect_err(|_| {
        let _ = OffersFile::change(home, |offers| match replaced {
            Some(earlier) => offers.insert(name.clone(), earlier),
            None => offers.remove(&name),
        });
    })?;
    let server = OfferServer::register(client.clone(), place.clone(), &name, &offer).await?;
    server.start_worker(&task).await?.map_err(|why| WorkerError::new(Code::InvalidState, why))?;
    server.worker_name(&task).await
}

/// Continues the worker whose result is the held message `result`, with the person's `instruction`. Returns its name.
/// Its next result replaces that message.
pub async fn revise_result(
    client: &Client,
    place: &Place,
    (name, offer): (&SessionName, &OfferConfig),
    task: &OfferTask,
    result: &Ulid,
    instruction: String,
) -> Result<SessionName, WorkerError> {
    let server = OfferServer::register(client.clone(), place.clone(), name, offer).await?;
    let refuse = || {
        WorkerError::new(
            Code::InvalidState,
            "its conversation or its worktree is gone, or its harness has changed",
        )
    };
    let worker = server.find_worker(task).await?.filter(|worker| worker.conversation.is_some());
    let worker = worker.ok_or_else(refuse)?;
    check_resumable(&worktrees(place), offer, &worker).map_err(|_| refuse())?;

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
