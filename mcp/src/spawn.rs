//! Starts a worker (a coding agent that runs in the background) for `messaging_spawn`.
//! Spec: §11 "Workers"
//!
//! This server runs outside the calling agent's sandbox, so the tool may start only preset
//! programs, with no extra arguments, and only at or below the server's own working folder.

use std::path::{Path, PathBuf};

use messaging_client::Place;
use messaging_core::code::Code;
use messaging_harness::worker::{self, Job, Preset, Request};
use messaging_ipc::scalars::{SessionKey, Str};
use messaging_ipc::shapes::Worker;
use messaging_tools::link::{LinkError, SpawnRequest};

/// Starts a worker at or below `folder`, and returns once it runs.
pub(crate) async fn spawn(
    place: Place,
    folder: Option<&Path>,
    parent: SessionKey,
    asked: SpawnRequest,
) -> Result<Worker, LinkError> {
    let preset = Preset::parse(&asked.harness).ok_or_else(|| {
        let names = Preset::names().join(", ");
        LinkError::new(Code::InvalidRequest, &format!("harness: one of {names}"))
    })?;
    let cwd = below(folder, asked.cwd.as_ref().map_or(".", Str::as_str)).ok_or_else(|| {
        LinkError::new(
            Code::Forbidden,
            "cwd: must be an existing folder at or below the working folder",
        )
    })?;
    let job = Job::Harness {
        preset,
        prompt: asked.prompt.into_string(),
        extra: Vec::new(),
        resume: None,
    };
    let name = asked.name;
    let title = asked.title.map(Str::into_string);
    let scope = asked.scope;
    let key = asked.key;
    let request = Request { name, title, scope, key, ..Request::new(parent, job, cwd) };
    match tokio::task::spawn_blocking(move || worker::spawn(&place, request)).await {
        Ok(Ok(spawned)) => Ok(spawned.worker),
        Ok(Err(refused)) => Err(LinkError::new(refused.code, &refused.message)),
        Err(_) => Err(LinkError::new(Code::Internal, "the worker could not be started")),
    }
}

/// Resolves a path, with its links, if it stays at or below `folder`.
fn below(folder: Option<&Path>, path: &str) -> Option<PathBuf> {
    let folder = messaging_runtime::files::real(folder?).ok()?;
    messaging_runtime::files::real(folder.join(path)).ok().filter(|path| path.starts_with(&folder))
}
