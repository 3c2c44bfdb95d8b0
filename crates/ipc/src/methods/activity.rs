//! `activity.*` and `approval.*`: what agents are doing, and their permission prompts.
//! Spec: §11 "Activity and approvals"

use std::collections::BTreeMap;

use messaging_core::bounded::List;
use messaging_core::ids::{Label, MachineId, PersonId, SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::methods::exchange::OpenExchange;
use crate::params::Params;
use crate::scalars::{Printable, SessionKey, Str};
use crate::shapes::{
    Activity, AgentTurn, Approval, Change, Collision, Edit, EditedFile, InboxItem, StuckMail,
    TmuxPane, Worker,
};

/// The largest tool input that the person can approve, in bytes of JSON.
pub const INPUT_BYTES: usize = 65_536;

/// The longest wait for an answer, in seconds.
pub const MOST_WAIT_SECONDS: u32 = 3_600;

/// The maximum number of files and git commands that are checked or recorded for one tool call.
pub const MOST_CHANGES: usize = 256;

/// The maximum number of edits that are kept for one agent, and that one change is checked against.
pub const MOST_EDITS: usize = 2_000;

/// A tool's name.
pub type ToolName = Str<1, 128>;

/// The start of a tool's command or path.
pub type Detail = Str<0, 512>;

/// A hash of a tool's name and input, which lets a later event refer to the same tool call.
pub type Digest = Printable<1, 64>;

/// Reports a hook's event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ReportActivity {
    /// The session. Knowing its key authorizes the call, so that a hook needs only one call.
    pub key: SessionKey,
    /// What happened.
    pub event: ActivityEvent,
    /// Whether to return and clear the collisions with other agents' edits that the agent has not
    /// seen yet.
    #[serde(default)]
    pub take_collisions: bool,
}

/// An event of an agent's turn.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
pub enum ActivityEvent {
    /// A turn has begun or ended, so no tool is running and no permission prompt is pending.
    Turn {
        /// The agent's pane, if it is known.
        #[serde(skip_serializing_if = "Option::is_none")]
        pane: Option<TmuxPane>,
    },
    /// A tool is about to run.
    ToolStart {
        /// The tool.
        tool: ToolName,
        /// Its command or path.
        detail: Detail,
        /// The call's hash.
        digest: Digest,
        /// What it is about to change.
        #[serde(default)]
        changes: List<Change, 0, MOST_CHANGES>,
    },
    /// A tool has finished, which withdraws its permission prompt.
    ToolEnd {
        /// The call's hash.
        digest: Digest,
        /// The files that it has edited.
        #[serde(default)]
        edited: List<EditedFile, 0, MOST_CHANGES>,
    },
}

/// Reports which of the possible collisions returned by `activity.report` are real, according to
/// git.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ConfirmCollisions {
    /// The session. Knowing its key authorizes the call.
    pub key: SessionKey,
    /// The changes that collide with unfinished work.
    pub confirmed: List<Confirmed, 0, MOST_CHANGES>,
    /// The ids of the edits that were committed or undone.
    pub ended: List<u64, 0, MOST_EDITS>,
}

/// A change that collides with unfinished work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Confirmed {
    /// The change.
    pub change: Change,
    /// The ids of the edits that it collides with.
    pub edits: List<u64, 1, MOST_EDITS>,
}

/// Lists the files that running agents have edited.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ListEdits {
    /// Lists only this agent's edits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<SessionName>,
}

/// Waits for the person's answer to a permission prompt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct AskApproval {
    /// The session. Knowing its key authorizes the call.
    pub key: SessionKey,
    /// The tool.
    pub tool: ToolName,
    /// The tool's whole input. A prompt with `null` or more than 64 KiB of input can only be
    /// denied.
    pub input: Value,
    /// The folder in which it would run.
    pub folder: Str<0, 4_096>,
    /// The time after which the caller no longer waits.
    pub deadline: Ms,
    /// The input's command or path.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<Detail>,
    /// The tool call's hash. Without it, a report-only prompt is withdrawn when any tool finishes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub digest: Option<Digest>,
    /// When the harness shows its own dialog.
    #[serde(default)]
    pub dialog: Dialog,
    /// Only reports the prompt and returns at once, because the caller cannot forward an answer to
    /// the harness.
    #[serde(default)]
    pub report_only: bool,
    /// Whether the tool may run outside the harness's sandbox.
    #[serde(default)]
    pub unsandboxed: bool,
    /// The files that the input names through a symbolic link, with the links resolved.
    #[serde(default, skip_serializing_if = "<[_]>::is_empty")]
    pub real_paths: List<Str<1, 4_096>, 0, 16>,
}

/// When a harness shows its own dialog for a permission prompt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Dialog {
    /// While the hook waits.
    #[default]
    Meanwhile,
    /// When the hook has ended.
    Afterwards,
    /// Never. If the hook gives no answer, the harness refuses the tool call.
    Never,
}

/// Allows or denies a permission prompt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AnswerApproval {
    /// The prompt.
    pub id: Ulid,
    /// Whether the tool may run.
    pub allow: bool,
    /// The reason for a denial, which the model is sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<Str<1, 2_000>>,
    /// The answer to each of the prompt's questions, in their order.
    #[serde(default, skip_serializing_if = "<[_]>::is_empty")]
    pub answers: List<Str<1, 2_000>, 0, 16>,
    /// Also allows the worker's later identical calls. The prompt must have `canAlways`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub always: bool,
}

/// Turns away mode on or off. In away mode, every hook that can forward the person's answer to a
/// permission prompt waits for one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SetAway {
    /// Whether the person is away from the agents' terminals.
    pub away: bool,
}

/// Adds another of the person's devices to those that may answer this device's permission prompts, or removes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SetApprover {
    /// The device.
    pub device: MachineId,
    /// Whether it may answer.
    pub listed: bool,
}

impl Params for SetApprover {}

impl Params for ReportActivity {}

impl Params for ConfirmCollisions {}

impl Params for ListEdits {}

impl Params for AskApproval {}

impl AnswerApproval {
    /// Allows or denies one call, without a reason.
    #[must_use]
    pub fn new(id: Ulid, allow: bool) -> Self {
        Self { id, allow, reason: None, answers: List::default(), always: false }
    }
}

impl Params for AnswerApproval {}

impl Params for SetAway {}

/// The activity of running agents. An agent is left out if none of its hooks has run since the
/// daemon started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Activities {
    /// By the agent's name.
    pub activities: BTreeMap<SessionName, Activity>,
    /// The answer of each worker that only background commands keep running.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub answers: BTreeMap<SessionName, PeerText>,
}

/// The result of `activity.report`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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
pub struct Refusals {
    /// The first 16 collisions that are reasons to refuse the tool call. If there are none, the
    /// call may go ahead.
    pub collisions: Vec<Collision>,
}

/// The result of `agents.files`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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
    Allow {
        /// The person's answer to each of the prompt's questions.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        answers: Vec<String>,
    },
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
    /// The open exchanges: at most 500, starting with the oldest 20 for each person and state.
    #[serde(default)]
    pub exchanges: Vec<OpenExchange>,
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
