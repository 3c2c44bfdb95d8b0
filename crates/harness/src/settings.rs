//! Describes the files in which harnesses keep their servers and hooks. `messaging setup` edits them.
//! Spec: §11

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::table::Harness;

/// Which sessions a setup applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SetupScope {
    /// All of this user's sessions.
    User,
    /// The sessions in one project folder.
    Project(PathBuf),
}

impl SetupScope {
    /// Returns the user's file, or the file `project` in the project's folder.
    pub(crate) fn settings_file(
        &self,
        user: PathBuf,
        project: &str,
        form: SettingsFileFormat,
    ) -> HarnessSettingsFile {
        match self {
            Self::User => HarnessSettingsFile { path: user, form },
            Self::Project(folder) => HarnessSettingsFile { path: folder.join(project), form },
        }
    }
}

/// The locations of a user's settings.
#[derive(Clone, Debug, Default)]
pub struct UserSettingsDirs {
    /// The user's home folder.
    pub user: PathBuf,
    /// `XDG_CONFIG_HOME`, or `~/.config`.
    pub config: PathBuf,
    /// The settings folders that the environment names, by their harness's variable.
    pub moved: BTreeMap<&'static str, PathBuf>,
    /// Whether applications keep their settings in the macOS locations.
    pub mac: bool,
    /// `%APPDATA%`, on Windows.
    pub roaming: Option<PathBuf>,
}

impl UserSettingsDirs {
    /// Lists the variables that move a harness's settings.
    pub fn variables() -> impl Iterator<Item = &'static str> {
        let rows = Harness::EVERY.iter().map(|harness| harness.row());
        rows.flat_map(|row| [row.folder_variable, row.managed.and_then(|managed| managed.variable)])
            .flatten()
    }

    /// Returns the locations that a harness started by this process would use.
    pub fn of_this_process() -> Self {
        Self::of_user(std::env::home_dir().unwrap_or_default(), |name| std::env::var_os(name))
    }

    /// Returns the locations that a harness with this home folder and these variables would use.
    pub fn of_user(
        user_home: PathBuf,
        variable: impl Fn(&str) -> Option<std::ffi::OsString>,
    ) -> Self {
        let path = |name| variable(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        Self {
            config: path("XDG_CONFIG_HOME").unwrap_or_else(|| user_home.join(".config")),
            moved: Self::variables().filter_map(|name| Some((name, path(name)?))).collect(),
            mac: cfg!(target_os = "macos"),
            roaming: if cfg!(windows) { path("APPDATA") } else { None },
            user: user_home,
        }
    }

    /// Returns the folder that `variable` names, or else `usual` in the user's home folder.
    pub(crate) fn folder(&self, variable: &str, usual: &str) -> PathBuf {
        self.moved.get(variable).cloned().unwrap_or_else(|| self.user.join(usual))
    }
}

/// The file in which an administrator overrides a user's settings, with its folder on each system.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ManagedSettingsFile {
    pub(crate) linux: &'static str,
    pub(crate) mac: &'static str,
    pub(crate) windows: &'static str,
    pub(crate) file: &'static str,
    /// The environment variable that names another file.
    pub(crate) variable: Option<&'static str>,
}

impl ManagedSettingsFile {
    pub(crate) fn path(self, places: &UserSettingsDirs) -> PathBuf {
        let unix_path = if places.mac { self.mac } else { self.linux };
        let folder = PathBuf::from(if cfg!(windows) { self.windows } else { unix_path });
        let override_path = self.variable.and_then(|name| places.moved.get(name));
        override_path.cloned().unwrap_or_else(|| folder.join(self.file))
    }
}

/// One file of a harness, and its format.
#[derive(Clone, Debug)]
pub struct HarnessSettingsFile {
    /// The file's path.
    pub path: PathBuf,
    /// Its format.
    pub form: SettingsFileFormat,
}

/// The format of a harness's settings file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingsFileFormat {
    /// A JSON file that lists servers by name under one key.
    Servers {
        /// The key.
        under: &'static str,
        /// How one server is written.
        shape: McpServerEntryFormat,
    },
    /// A JSON file that lists hooks by event under `hooks`.
    Hooks,
    /// Like `Hooks`, but without groups and with a `version`.
    UngroupedHooks,
    /// Claude Code's settings: hooks and permissions.
    Claude,
    /// Like `Claude`, with the servers in the same file.
    ClaudeWithServers,
    /// Codex's configuration file.
    Codex,
    /// Gemini CLI's settings, with servers and hooks in one file.
    Gemini,
    /// OpenCode's configuration. It lists the server only when there is no plugin.
    Opencode,
    /// A file that we generate entirely.
    Generated(GeneratedSetupFile),
}

/// How a server is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum McpServerEntryFormat {
    /// `command` and `args`.
    Plain,
    /// Like `Plain`, with `type: stdio`.
    Typed,
    /// The command and its arguments in one list, with `type: local` and `enabled`.
    Listed,
}

/// A file that we generate entirely.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GeneratedSetupFile {
    /// Lets `messaging send` run outside Codex's sandbox.
    CodexRule,
    /// Lets Gemini CLI's model use our tools and start the waiter without asking the person.
    GeminiPolicy,
    /// The source of a script that gives a harness our tools and calls our hook. Its first line
    /// identifies it in every version, and setup replaces its line `const OPTIONS = `.
    Plugin(&'static str),
    /// Like `Plugin`, but it only runs the waiter, so only `--wake` installs it.
    Waker(&'static str),
}
