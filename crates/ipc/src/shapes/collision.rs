//! The files that agents have edited, and the tool calls that could overwrite them. None of it leaves the device.
//! Spec: §11 "Collisions"

use messaging_core::bounded::List;
use messaging_core::ids::SessionName;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::scalars::{Printable, Str};

/// A file path. It is untrusted text.
pub type PathText = Str<1, 4_096>;

/// A file in a git worktree, with symbolic links resolved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct EditedFile {
    /// Git's common folder, which all worktrees of a repository share.
    pub repository: PathText,
    /// The root of the worktree.
    pub worktree: PathText,
    /// The path below that root, with `/` between its parts.
    pub path: PathText,
    /// The commit that was checked out at the edit; absent before the first commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub head: Option<Printable<40, 64>>,
}

/// A running agent's latest edit of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Edit {
    /// Its id. A later edit of the file gets a new one.
    pub id: u64,
    /// The agent.
    pub agent: SessionName,
    /// The file.
    pub file: EditedFile,
    /// When the tool ended.
    pub at: Ms,
}

/// A change that a tool call is about to make.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Change {
    /// Git's common folder.
    pub repository: PathText,
    /// The root of the worktree.
    pub worktree: PathText,
    /// What the call does there.
    pub action: Action,
}

/// What a tool call does in a worktree.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
pub enum Action {
    /// It edits a file.
    Edit {
        /// Its path below the root.
        path: PathText,
    },
    /// It runs git.
    Git {
        /// The command.
        command: GitCommand,
    },
}

/// A git command that can commit, stash or discard uncommitted work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "each variant is git's command of that name")]
pub enum GitCommand {
    Add,
    Checkout,
    Clean,
    Commit,
    Reset,
    Restore,
    Rm,
    Stash,
    Switch,
}

impl GitCommand {
    /// Returns git's name for it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Add => "add",
            Self::Checkout => "checkout",
            Self::Clean => "clean",
            Self::Commit => "commit",
            Self::Reset => "reset",
            Self::Restore => "restore",
            Self::Rm => "rm",
            Self::Stash => "stash",
            Self::Switch => "switch",
        }
    }
}

/// A change, and the work of one other agent that it collides with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Collision {
    /// The agent that makes the change.
    pub by: SessionName,
    /// The change.
    pub change: Change,
    /// The newest edits that the change collides with.
    pub edits: List<Edit, 1, 5>,
    /// The total number of colliding edits.
    pub total: u64,
    /// Whether the call was refused.
    pub is_refused: bool,
    /// Whether this notice is for the agent that made the edits, rather than the one making the
    /// change.
    pub is_for_owner: bool,
}
