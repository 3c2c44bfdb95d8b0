//! Workers: processes that an agent or a person starts, each with a session and a task.
//! Spec: §11 "Workers"

use messaging_core::ids::{SessionAddress, SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::scalars::or_null;

/// The metadata key with which a message asks for a reply: `{"required": bool}`. A handoff adds `"handoff": true`.
pub const REPLY_EXTENSION: &str = "urn:messaging:ext:reply:v1";

/// One worker. Unknown values are `null`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Worker {
    /// Its session's name.
    pub name: SessionName,
    /// Its full address.
    #[serde(default, deserialize_with = "or_null")]
    pub address: Option<SessionAddress>,
    /// The session that started it.
    pub parent: SessionName,
    /// The nesting depth: 1 for a worker started by an agent or from a terminal, 2 for that
    /// worker's workers, and so on.
    pub depth: u64,
    /// The task that it executes for its parent.
    pub task: Ulid,
    /// Whom it may exchange messages with.
    pub scope: WorkerScope,
    /// One line about its work.
    pub title: PeerText,
    /// The secret that marks messages from the worker's parent, so that the worker can recognize
    /// them.
    pub steer_key: String,
    /// Whether it has ended.
    pub state: WorkerState,
    /// The command's process id.
    #[serde(default, deserialize_with = "or_null")]
    pub pid: Option<u32>,
    /// The process id of the keeper, which supervises the worker.
    #[serde(default, deserialize_with = "or_null")]
    pub keeper_pid: Option<u32>,
    /// When it was started.
    pub started_at: Ms,
    /// Its working folder.
    #[serde(default, deserialize_with = "or_null")]
    pub cwd: Option<String>,
    /// The preset that selects which agent program it runs.
    #[serde(default, deserialize_with = "or_null")]
    pub harness: Option<String>,
    /// The harness's id of its conversation, once a hook has reported it.
    #[serde(default, deserialize_with = "or_null")]
    pub conversation: Option<String>,
    /// The branch of its git worktree.
    #[serde(default, deserialize_with = "or_null")]
    pub branch: Option<String>,
    /// How it ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<WorkerResult>,
}

/// Whether a worker has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum WorkerState {
    /// It is starting, running or being stopped.
    Running,
    /// It has ended and has a result.
    Ended,
}

/// A worker's result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct WorkerResult {
    /// Why it ended.
    pub reason: EndReason,
    /// The exit status, or 128 plus the signal number if a signal ended the command.
    #[serde(default, deserialize_with = "or_null")]
    pub exit: Option<i32>,
    /// The signal that ended it.
    #[serde(default, deserialize_with = "or_null")]
    pub signal: Option<i32>,
    /// The sanitized tail of its standard output.
    pub output: PeerText,
    /// The sanitized tail of its standard error. Empty after exit status 0.
    pub stderr: PeerText,
    /// Whether the start of the output is missing.
    pub cut: bool,
    /// The parent's messages that it never got.
    pub unread: Vec<Ulid>,
    /// Its messages to colleagues that were waiting for the person when it ended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held: Vec<Ulid>,
    /// When it ended.
    pub ended_at: Ms,
    /// The branch of its git worktree.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub branch: Option<String>,
}

impl WorkerResult {
    /// Lists its held messages in a sentence, if it has any.
    #[must_use]
    pub fn describe_held(&self) -> Option<String> {
        let ids: Vec<_> = self.held.iter().map(Ulid::as_str).collect();
        (!ids.is_empty()).then(|| {
            format!("Its messages {} wait for `messaging allow`, and the answers go to the person's inbox.", ids.join(", "))
        })
    }

    /// Describes the ending, as in "exited with status 0".
    #[must_use]
    pub fn summary(&self) -> String {
        match (self.reason, self.exit.unwrap_or_default(), self.signal.unwrap_or_default()) {
            (EndReason::Exited, status, _) => format!("exited with status {status}"),
            (EndReason::Signaled, _, signal) => format!("was ended by signal {signal}"),
            (EndReason::Stopped, ..) => "was stopped".to_owned(),
            (EndReason::Limit, ..) => "reached its time limit".to_owned(),
            (EndReason::Lost, ..) => "was lost, because its keeper process ended".to_owned(),
        }
    }
}

/// Why a worker ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum EndReason {
    /// The command exited.
    Exited,
    /// A signal from another process ended it.
    Signaled,
    /// It was stopped, its task was canceled, or its parent worker ended.
    Stopped,
    /// Its time limit passed.
    Limit,
    /// Its supervising process (the keeper) ended.
    Lost,
}

/// Whom a worker may exchange messages with, from the narrowest to the widest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum WorkerScope {
    /// Only its person. It may also receive messages from its ancestors, and replies are allowed.
    None,
    /// Also its parent and its descendants.
    Parent,
    /// Every session in the same tree of workers, including its root.
    Tree,
    /// Every session of its person, on any device.
    Own,
    /// Anybody whom consent allows.
    Team,
}

impl WorkerScope {
    /// Returns the scope's name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Parent => "parent",
            Self::Tree => "tree",
            Self::Own => "own",
            Self::Team => "team",
        }
    }

    /// Parses a scope name.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        let scopes = [Self::None, Self::Parent, Self::Tree, Self::Own, Self::Team];
        scopes.into_iter().find(|scope| scope.as_str() == name)
    }
}

/// The sender's place in the recipient's tree of workers, from the daemon's own records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Kinship {
    /// The sender started the recipient.
    Parent,
    /// The sender is an ancestor above the recipient's parent.
    Ancestor,
    /// The sender descends from the recipient.
    Child,
}

impl Kinship {
    /// Returns the relation's name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Parent => "parent",
            Self::Ancestor => "ancestor",
            Self::Child => "child",
        }
    }

    /// Parses a relation name.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        [Self::Parent, Self::Ancestor, Self::Child]
            .into_iter()
            .find(|relation| relation.as_str() == name)
    }
}
