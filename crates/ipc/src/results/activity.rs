//! The results of `activity.*`, `approval.*` and `agents.attention`.
//! Spec: §11 "Activity and approvals"

use std::collections::BTreeMap;

use messaging_core::ids::{Label, MachineId, PersonId, SessionName, Ulid};
use serde::{Deserialize, Serialize};

use crate::exchange::OpenExchange;
use crate::shapes::{
    Activity, AgentTurn, Approval, Change, Collision, Edit, InboxItem, StuckMail, TmuxPane, Worker,
};

/// The activity of running agents. An agent is left out if none of its hooks has run since the
/// daemon started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Activities {
    /// By the agent's name.
    pub activities: BTreeMap<SessionName, Activity>,
}

/// The result of `activity.report`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Reported {
    /// The changes that may collide with other agents' work. Only git knows whether that work is
    /// still there.
    pub overlaps: Vec<Overlap>,
    /// The collisions returned because `take_collisions` was set.
    pub collisions: Vec<Collision>,
}

/// A change that may collide with other agents' work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Overlap {
    /// The change.
    pub change: Change,
    /// Their edits, newest first.
    pub edits: Vec<Edit>,
}

/// The result of `collision.confirm`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Refusals {
    /// The first 16 collisions that are reasons to refuse the tool call. If there are none, the
    /// call may go ahead.
    pub collisions: Vec<Collision>,
}

/// The result of `agents.files`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Edits {
    /// The latest 2,000 edits, newest first. Some may have been committed or undone.
    pub edits: Vec<Edit>,
}

/// The result of `approval.ask`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Approvals {
    /// The pending prompts, oldest first. If their tool inputs total more than 2 MiB, the newest
    /// are omitted.
    pub approvals: Vec<Approval>,
    /// The latest 256 prompts of this device that were answered or withdrawn, and as many of other devices.
    pub ended: Vec<Ulid>,
    /// Why each ended prompt of another device can no longer be answered here.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub reasons: BTreeMap<Ulid, String>,
    /// Whether the person is away.
    pub away: bool,
}

/// The result of `approver.list` and `approver.set`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Approvers {
    /// The devices that may answer this device's permission prompts.
    pub approvers: Vec<Approver>,
}

/// A device that may answer this device's permission prompts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Approver {
    /// Its id, which is what authorizes it.
    pub device: MachineId,
    /// Its label.
    pub label: Label,
    /// Whether it is connected to the relay.
    pub online: bool,
    /// Whether its latest presence shows a version that can answer.
    pub supported: bool,
}

/// The result of `agents.attention`: what a console shows beside the list of agents.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Attention {
    /// The activity of each running agent.
    pub activities: BTreeMap<SessionName, Activity>,
    /// The tmux pane of each agent that runs under tmux.
    pub panes: BTreeMap<SessionName, TmuxPane>,
    /// The last two turns of each agent whose turns are being recorded.
    pub turns: BTreeMap<SessionName, Vec<AgentTurn>>,
    /// The latest 50 unanswered questions sent to the person's terminal.
    pub questions: Vec<InboxItem>,
    /// The running workers, and the latest 100 ended ones that had a worktree. Their output is
    /// omitted.
    pub workers: Vec<Worker>,
    /// The latest 200 edits of files that several running agents have edited.
    #[serde(default)]
    pub overlaps: Vec<Edit>,
    /// The oldest 50 requests of other people that were delivered to an idle agent, and did not wake it.
    #[serde(default)]
    pub unseen: Vec<InboxItem>,
    /// The mail that is stuck in the outbox, for at most 50 people.
    #[serde(default)]
    pub stuck: Vec<StuckMail>,
    /// How many messages the relay has yet to accept, including the stuck ones.
    #[serde(default)]
    pub unsent: u64,
    /// The people from whom more messages are coming. Their mail to agents waits until all have arrived.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backlogs: Vec<PersonId>,
    /// The open exchanges: the oldest 20 for each person and state, and 500 in all. An older daemon omits this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exchanges: Option<Vec<OpenExchange>>,
    /// The devices that wait for `device.confirm`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unconfirmed: Vec<UnconfirmedDevice>,
}

/// A device that somebody else has invited under the person's name, or under that of a colleague whom they trust.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct UnconfirmedDevice {
    /// Its id.
    pub device: MachineId,
    /// The name that it has.
    pub person: PersonId,
    /// Its label.
    pub label: Label,
    /// Whether that is the person's own name.
    pub has_own_name: bool,
}
