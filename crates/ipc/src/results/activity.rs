//! The results of `activity.*`, `approval.*` and `agents.attention`.
//! Spec: §11 "Activity and approvals"

use std::collections::BTreeMap;

use messaging_core::ids::{SessionName, Ulid};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::shapes::{
    Activity, AgentTurn, Approval, Change, Collision, Edit, InboxItem, TmuxPane, Worker,
};

/// The activity of running agents. One whose hooks have not run since the daemon started is missing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Activities {
    /// By the agent's name.
    pub activities: BTreeMap<SessionName, Activity>,
}

/// The result of `activity.report`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Reported {
    /// The changes that may collide with other agents' work. Only git knows whether that work is
    /// still there.
    pub overlaps: Vec<Overlap>,
    /// The collisions returned because `take_collisions` was set.
    pub collisions: Vec<Collision>,
}

/// A change that may collide with other agents' work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Overlap {
    /// The change.
    pub change: Change,
    /// Their edits, newest first.
    pub edits: Vec<Edit>,
}

/// The result of `collision.confirm`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Refusals {
    /// The first 16 reasons to refuse the call. Without any, it goes ahead.
    pub collisions: Vec<Collision>,
}

/// The result of `agents.files`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Edits {
    /// The latest 2,000, newest first. Some may have been committed or undone.
    pub edits: Vec<Edit>,
}

/// The result of `approval.ask`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "decision", rename_all = "snake_case")]
pub enum Decision {
    /// The person allows the call.
    Allow,
    /// The person denies it.
    Deny {
        /// The person's reason.
        #[serde(skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// There is no answer, and the harness decides as it would without the hook.
    None,
}

/// The result of `approval.list`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Approvals {
    /// The pending prompts, oldest first. Above 2 MiB of inputs, the newest are omitted.
    pub approvals: Vec<Approval>,
    /// The latest 256 prompts that were answered or withdrawn.
    pub ended: Vec<Ulid>,
    /// Whether the person is away.
    pub away: bool,
}

/// The result of `agents.attention`: what a console shows beside the list of agents.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Attention {
    /// The activity of each running agent.
    pub activities: BTreeMap<SessionName, Activity>,
    /// The pane of each one that runs under tmux.
    pub panes: BTreeMap<SessionName, TmuxPane>,
    /// The last two turns of each one that has peek on.
    pub turns: BTreeMap<SessionName, Vec<AgentTurn>>,
    /// The latest 50 questions to the person's terminal that have no answer.
    pub questions: Vec<InboxItem>,
    /// The running workers and the latest 100 that had a worktree, without their output.
    pub workers: Vec<Worker>,
    /// The latest 200 edits of files that several running agents have edited.
    #[serde(default)]
    pub overlaps: Vec<Edit>,
}
