//! `worker.*`: start, watch and stop workers. The daemon records them, and runs no command.
//! Spec: §11 "Workers"

use std::collections::BTreeMap;

use messaging_core::ids::{ClientKind, GroupName, SessionName, Ulid};
use messaging_core::output::{OUTPUT_BYTES, RESULT_BYTES, STDERR_BYTES};
use messaging_core::peer_text::PeerText;
use serde::{Deserialize, Serialize};

use crate::methods::group::GROUPS_PER_AGENT;
use crate::params::{Params, keyed};
use crate::scalars::{Count, List, Printable, SessionKey, Str, or_null};
use crate::shapes::{EndReason, Observed, Worker, WorkerScope};

/// The longest prompt, in bytes.
pub const PROMPT_BYTES: usize = 100_000;

/// How long a call may wait, in ms.
pub type WaitMs = Count<0, 3_600_000, 0>;

/// Creates a worker's session and task. The caller becomes the worker's keeper, the process that
/// supervises it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Spawn {
    /// The parent session. Knowing its key authorizes the call.
    pub key: SessionKey,
    /// The key of the worker's new session.
    pub worker_key: SessionKey,
    /// The secret that authenticates the keeper's reports. The worker does not get it.
    pub keeper_key: SessionKey,
    /// The worker's name.
    pub name: SessionName,
    /// One line about its work.
    pub title: Str<1, 64>,
    /// The task's text; the title when left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prompt: Option<Str<1, PROMPT_BYTES>>,
    /// The worker's scope. Defaults to the narrower of `tree` and the parent's scope.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<WorkerScope>,
    /// The preset that selects which agent program the worker runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub harness: Option<ClientKind>,
    /// Its working folder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cwd: Option<Str<1, 4_096>>,
    /// The branch of its git worktree.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub branch: Option<Str<1, 256>>,
    /// Keeps the parent's stop hook, which runs when its turn ends, from waiting for this worker.
    #[serde(default)]
    pub no_push: bool,
    /// The groups that it joins.
    #[serde(default)]
    pub groups: List<GroupName, 0, GROUPS_PER_AGENT>,
    /// Records its turns for peeks, starting with the prompt.
    #[serde(default)]
    pub peek: bool,
    /// Makes a repeated call return the first call's worker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idempotency_key: Option<Printable<1, 128>>,
    /// Set if another program started the command. The worker then does not count as lost when the
    /// caller exits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub external: Option<External>,
}

/// A worker whose command was started by another program, not by its keeper.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct External {
    /// Whether the keeper can signal the command. If not, `worker.stop` is `invalid_state`.
    pub stoppable: bool,
}

/// Records the calling process as the worker's command, just before it runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Start {
    /// The keeper's secret.
    pub keeper_key: SessionKey,
    /// The task of the ended run that this one continues. The messages that it never got move to this run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub continues: Option<Ulid>,
}

/// Waits until the keeper must stop its worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Watch {
    /// The keeper's secret.
    pub keeper_key: SessionKey,
}

/// Stores a worker's output so far, or its exit. Reports after the exit are ignored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Report {
    /// The keeper's secret.
    pub keeper_key: SessionKey,
    /// The sanitized tail of standard output.
    pub output: Str<0, OUTPUT_BYTES>,
    /// Whether the start of the output was cut off.
    pub cut: bool,
    /// How the worker ended, once its processes are gone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<End>,
}

/// Stores a worker's exit, like a final [`Report`], but with its whole output and a record of what
/// it did.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Finish {
    /// The keeper's secret.
    pub keeper_key: SessionKey,
    /// The sanitized tail of the output.
    pub output: Str<0, RESULT_BYTES>,
    /// Whether the start of the output was cut off.
    pub cut: bool,
    /// How it ended.
    pub end: End,
    /// What it did.
    pub observed: Observed,
}

/// Offers the calling process as the keeper of a finished worker's next run, for as long as this
/// connection lasts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Rest {
    /// The secret of the last run's keeper.
    pub keeper_key: SessionKey,
    /// The next run. The daemon sets its parent, name, scope, folder, branch and prompt.
    pub next: Spawn,
    /// The caller's version. An upgrade of the daemon ends the rest.
    pub version: String,
    /// Answers only when the person has written to the worker.
    #[serde(default)]
    pub wait: bool,
}

impl Rest {
    /// Returns a call that does not wait.
    #[must_use]
    pub fn new(keeper_key: SessionKey, next: Spawn) -> Self {
        Self { keeper_key, next, version: env!("CARGO_PKG_VERSION").to_owned(), wait: false }
    }
}

/// Ends a finished worker's rest and its standing permissions, because its work was merged or removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Retire {
    /// The session.
    pub key: SessionKey,
    /// The task of the worker's last run.
    pub task: Ulid,
}

impl Retire {
    /// Returns the parameters.
    #[must_use]
    pub const fn new(key: SessionKey, task: Ulid) -> Self {
        Self { key, task }
    }
}

/// Returns the record of what a worker did, which its keeper made when the worker ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct GetObserved {
    /// The session.
    pub key: SessionKey,
    /// The worker's task.
    pub task: Ulid,
}

/// How a worker's command ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct End {
    /// The reason why the command ended.
    pub reason: EndReason,
    /// The exit status, or 128 plus the signal number if a signal ended the command.
    #[serde(default, deserialize_with = "or_null")]
    pub exit: Option<i32>,
    /// The signal that ended it.
    #[serde(default, deserialize_with = "or_null")]
    pub signal: Option<i32>,
    /// The sanitized tail of standard error.
    pub stderr: Str<0, STDERR_BYTES>,
}

/// Lists the workers that the session may see: its descendants, or all for the person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ListWorkers {
    /// The session.
    pub key: SessionKey,
    /// Also lists the 100 workers that ended most recently.
    #[serde(default)]
    pub all: bool,
}

/// Waits for workers to end. On timeout, returns their current state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct WaitForWorkers {
    /// The session.
    pub key: SessionKey,
    /// The workers; when empty, the running ones that the session started.
    pub names: List<SessionName, 0, 200>,
    /// Returns as soon as any one of them has ended.
    #[serde(default)]
    pub any: bool,
    /// The longest wait.
    #[serde(default)]
    pub wait_ms: WaitMs,
}

/// Starts stopping workers and their descendants. Use `worker.wait` to wait until they have ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct StopWorkers {
    /// The session.
    pub key: SessionKey,
    /// The workers.
    pub names: List<SessionName, 0, 200>,
    /// Stops every running worker that the session may see.
    #[serde(default)]
    pub all: bool,
}

/// Changes a running worker's scope. Narrowing it also narrows its descendants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SetScope {
    /// The worker.
    pub name: SessionName,
    /// Its new scope.
    pub scope: WorkerScope,
}

/// Waits until the session has unseen mail or a result from one of its workers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct AwaitNews {
    /// The session.
    pub key: SessionKey,
    /// The longest wait.
    #[serde(default)]
    pub wait_ms: WaitMs,
}

impl Params for Spawn {}

impl Params for Start {}

impl Params for Watch {}

impl Params for Report {}

impl Params for Finish {}

impl Params for Rest {}

impl Params for SetScope {}

keyed!(GetObserved, Retire, ListWorkers, WaitForWorkers, StopWorkers, AwaitNews);

/// One worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OneWorker {
    /// The worker.
    pub worker: Worker,
}

/// The result of `worker.spawn`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Spawned {
    /// The worker.
    pub worker: Worker,
    /// Whether an earlier call with the same idempotency key created it.
    pub repeated: bool,
}

/// The result of `worker.rest`. It is empty until the person has written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Rested {
    /// The new run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub worker: Option<Worker>,
    /// The person's message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prompt: Option<PeerText>,
}

/// Several workers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Workers {
    /// The workers, oldest first.
    pub workers: Vec<Worker>,
    /// How many older workers `all` left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub omitted: Option<u64>,
    /// The calls that the person has allowed each of these workers for all its runs.
    #[serde(default, rename = "allowedCalls", skip_serializing_if = "BTreeMap::is_empty")]
    pub allowed_calls: BTreeMap<SessionName, Vec<PeerText>>,
}

/// The result of `worker.wait`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WaitedWorkers {
    /// The workers, ended or not.
    pub workers: Vec<Worker>,
    /// False if the wait timed out.
    pub done: bool,
}

/// Why `worker.awaitNews` returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum WorkerNews {
    /// `news.list` has mail or a result from a worker.
    News,
    /// No worker is left to wait for.
    NoWorkers,
    /// The person sent a prompt.
    Prompt,
    /// The wait timed out.
    Timeout,
}

/// The result of `worker.report`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Reported {
    /// Always true; a failure is an error.
    pub ok: crate::scalars::True,
    /// The harness's id of the worker's conversation, once a hook has reported it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conversation: Option<String>,
}
