//! Describes the files in which harnesses keep their servers and hooks. `messaging setup` edits them.
//! Spec: §11

use std::path::PathBuf;

/// Whose sessions are set up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All of this user's.
    User,
    /// Those in a folder.
    Project(PathBuf),
}

impl Scope {
    /// Returns the user's file, or the file `project` in the project's folder.
    pub(crate) fn target(&self, user: PathBuf, project: &str, form: Form) -> Target {
        match self {
            Self::User => Target { path: user, form },
            Self::Project(folder) => Target { path: folder.join(project), form },
        }
    }
}

/// Where a user's settings are.
#[derive(Clone, Debug)]
pub struct Places {
    /// The user's own folder.
    pub user: PathBuf,
    /// `XDG_CONFIG_HOME`, or `~/.config`.
    pub config: PathBuf,
    /// `CLAUDE_CONFIG_DIR`, when it is set.
    pub claude: Option<PathBuf>,
    /// `CODEX_HOME`, when it is set.
    pub codex: Option<PathBuf>,
    /// Whether applications keep their settings where macOS wants them.
    pub mac: bool,
    /// `%APPDATA%`, on Windows.
    pub roaming: Option<PathBuf>,
}

/// One file of a harness, and its format.
#[derive(Clone, Debug)]
pub struct Target {
    /// Where it is.
    pub path: PathBuf,
    /// Its format.
    pub form: Form,
}

/// What a file is to the harness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Servers by name under a key of a JSON file.
    Servers {
        /// The key.
        under: &'static str,
        /// How one server is written.
        shape: Shape,
    },
    /// Hooks by event under `hooks` of a JSON file.
    Hooks,
    /// The same without groups, and with a `version`.
    UngroupedHooks,
    /// Claude Code's settings: hooks and permissions.
    Claude,
    /// Codex's own.
    Codex,
    /// Gemini CLI's own: servers and hooks in one file.
    Gemini,
    /// OpenCode's own: it holds the server only when there is no plugin.
    Opencode,
    /// A file that is all ours.
    Generated(Generated),
}

/// How a server is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// `command` and `args`.
    Plain,
    /// The same with `type: stdio`.
    Typed,
    /// One list, with `type: local` and `enabled`.
    Listed,
}

/// A file that holds nothing but our text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Generated {
    /// Lets `messaging send` run outside Codex's sandbox.
    CodexRule,
    /// Lets Gemini CLI's model use our tools and start the waiter without a question.
    GeminiPolicy,
    /// OpenCode's plugin, with its options.
    OpencodePlugin,
}
