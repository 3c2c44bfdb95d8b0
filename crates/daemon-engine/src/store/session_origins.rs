//! The process that runs each session's agent, and the agents that chose its name, in `kv`.
//! Spec: §8.2 "Sessions"

use std::collections::BTreeSet;

use messaging_core::ids::SessionName;
use messaging_ipc::methods::folders::FolderPlace;
use messaging_ipc::methods::held::ModelRun;
use messaging_ipc::shapes::WorkerScope;
use messaging_store::{StoreError, StoreReader, StoreTx, params};
use serde::{Deserialize, Serialize};

use super::kv;
use super::sessions::SessionId;

/// The prefix of a key. The session's id follows.
const PREFIX: &str = "session.origin.";

/// A process id and its start time.
pub(crate) type StoredProcess = (u32, u64);

/// Where a session was registered from.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SessionOrigin {
    /// The process that runs its agent.
    pub(crate) process: Option<StoredProcess>,
    /// The number of processes between that one and the agent's server.
    pub(crate) depth: usize,
    /// Whether the server is in the process session of its harness.
    pub(crate) shares_hosts_session: bool,
    /// Whether a hook registered it under a name that no server of the harness has asked for yet.
    pub(crate) awaits_server: bool,
    /// Whether it was connected when the daemon stopped, and has not registered since.
    pub(crate) is_interrupted: bool,
    /// Its client's process and that one's ancestors.
    pub(crate) ancestry: Vec<StoredProcess>,
    /// The widest scope for the other sessions of its process, by its proxy's last report.
    pub(crate) process_scope: Option<WorkerScope>,
    /// The process of the agent that started it, as its proxy reported.
    pub(crate) started_by: Option<StoredProcess>,
    /// Whether a proxy, such as the SCP server, registered it for another process.
    pub(crate) is_proxied: bool,
    /// Whether it has rules that only its proxy enforces.
    pub(crate) has_proxy_rules: bool,
    /// The agents below which it was registered, and those that chose their names.
    pub(crate) choosers: BTreeSet<SessionName>,
    /// The folder in which its window started, if the window has moved since.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) start_folder: Option<String>,
    /// Where its agent works.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) place: Option<FolderPlace>,
    /// Where its conversation began, if that was elsewhere.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) began_in: Option<FolderPlace>,
    /// How its model runs, if a client has ever said that it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) model: Option<ModelRun>,
    pub(crate) holder: AddressHolder,
}

/// What has a session's address, or had it last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum AddressHolder {
    /// A window, or a client that does not say.
    #[default]
    Window,
    HeadlessRun,
    /// A headless run that a wake command has started. The address still counts as a window's.
    WokenRun,
}

pub(crate) fn get(view: &StoreReader<'_>, session: SessionId) -> Result<SessionOrigin, StoreError> {
    let Some(text) = kv::get(view, &key(session))? else { return Ok(SessionOrigin::default()) };
    serde_json::from_str(&text).or(Err(StoreError::Corrupt))
}

/// Stores an origin, and deletes those of deleted sessions. An ended session keeps its own, because its mail may still be queued.
pub(crate) fn set(
    tx: &mut StoreTx<'_>,
    session: SessionId,
    origin: &SessionOrigin,
) -> Result<(), StoreError> {
    if get(tx, session)? == *origin {
        return Ok(());
    }

    let sql = "DELETE FROM kv WHERE key GLOB ?1 || '*' AND NOT EXISTS (
                 SELECT 1 FROM sessions WHERE id = CAST(substr(kv.key, length(?1) + 1) AS INTEGER))";
    tx.execute(sql, params![PREFIX])?;
    kv::set(tx, &key(session), &serde_json::to_string(origin).or(Err(StoreError::Other))?)
}

fn key(session: SessionId) -> String {
    format!("{PREFIX}{}", session.0)
}
