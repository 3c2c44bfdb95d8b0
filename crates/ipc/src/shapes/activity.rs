//! What an agent is doing, and its permission prompts. None of it is stored or leaves the device.
//! Spec: §11 "Activity and approvals"

use messaging_core::ids::{Label, MachineId, SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::scalars::{Printable, Str, or_null};

/// What an agent is doing, from the events of its hooks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Activity {
    /// Its state.
    pub state: ActivityState,
    /// When it entered that state.
    pub since: Ms,
    /// The tool that is running or waiting for approval.
    #[serde(default, deserialize_with = "or_null")]
    pub tool: Option<PeerText>,
    /// The start of that tool's command or path, with credentials redacted.
    #[serde(default, deserialize_with = "or_null")]
    pub detail: Option<PeerText>,
}

impl Activity {
    /// Returns the tool and its command or path; `None` between tools.
    #[must_use]
    pub fn call(&self) -> Option<PeerText> {
        let detail = self.detail.as_ref().map_or("", PeerText::as_untrusted);
        Some(format!("{} {detail}", self.tool.as_ref()?.as_untrusted()).trim_end().into())
    }
}

/// The state of an agent's turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ActivityState {
    /// A turn runs.
    Working,
    /// It waits for a prompt.
    Idle,
    /// It waits for the answer to a permission prompt.
    Approval,
}

impl ActivityState {
    /// Returns the state's name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Working => "working",
            Self::Idle => "idle",
            Self::Approval => "approval",
        }
    }
}

/// The tmux pane that shows an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TmuxPane {
    /// The path of the tmux server's socket.
    pub socket: Str<1, 1_024>,
    /// The pane's id, such as `%3`.
    pub id: Printable<2, 16>,
}

/// A pending permission prompt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Approval {
    /// Its id.
    pub id: Ulid,
    /// The agent that asks.
    pub agent: SessionName,
    /// The agent's device.
    #[serde(default, deserialize_with = "or_null")]
    pub device: Option<MachineId>,
    /// That device's label, if it is not this device.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<Label>,
    /// The tool.
    pub tool: PeerText,
    /// The tool's whole input, which is untrusted; `null` if it is too long to show.
    pub input: Value,
    /// The start of the input's command or path, with credentials redacted.
    pub detail: PeerText,
    /// The folder in which the tool would run.
    pub folder: PeerText,
    /// When it was asked.
    pub since: Ms,
    /// When its hook stops waiting.
    pub exp: Ms,
    /// Whether it can be allowed through the daemon.
    pub can_allow: bool,
    /// Whether it can be denied through the daemon. If not, it can be answered only in the agent's
    /// terminal.
    pub can_deny: bool,
    /// Whether the agent's terminal shows the prompt too.
    pub in_terminal: bool,
    /// Whether the tool may run outside the harness's sandbox.
    pub unsandboxed: bool,
    /// The files that the input names through a symbolic link, with the links resolved.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub real_paths: Vec<PeerText>,
    /// The title of the task, if a worker asks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task_title: Option<PeerText>,
    /// Whether the answer may also allow the worker's later identical calls.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub can_always: bool,
}

impl Approval {
    /// Returns the agent's name, followed by `@` and its device's label if that is another device.
    #[must_use]
    pub fn asker(&self) -> String {
        match &self.label {
            Some(label) => format!("{}@{label}", self.agent),
            None => self.agent.to_string(),
        }
    }
}
