//! All the environment variables that the command line reads.
//! Spec: §8.1, §11

use messaging_harness::settings::UserSettingsDirs;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

use messaging_runtime::network::NetworkVariables;
use messaging_runtime::variables::variable;

/// The values of the environment variables. Empty variables count as unset.
#[derive(Clone, Debug, Default)]
pub(crate) struct CliEnvironment {
    /// `MESSAGING_HOME`: the home.
    pub(crate) home: Option<PathBuf>,
    /// `MESSAGING_RUN`: the folder of the sockets, when the daemon runs with `--run`.
    pub(crate) run: Option<PathBuf>,
    /// `MESSAGING_DAEMON_UID`: an additional user whose sockets are trusted.
    pub(crate) daemon_uid: Option<OsString>,
    /// `MESSAGING_RENDEZVOUS`: the default of `invite --rendezvous`.
    pub(crate) rendezvous: Option<OsString>,
    /// `NO_COLOR`.
    pub(crate) no_color: bool,
    /// `CLICOLOR_FORCE` is `1`.
    pub(crate) force_color: bool,
    /// `TERM` is `dumb`.
    pub(crate) dumb: bool,
    /// `PAGER`.
    pub(crate) pager: Option<OsString>,
    /// The user's home folder.
    pub(crate) user: Option<PathBuf>,
    /// `USER`, or else `LOGNAME`: the login name.
    pub(crate) login: Option<OsString>,
    /// `XDG_CONFIG_HOME`: where harnesses keep their settings.
    pub(crate) config: Option<PathBuf>,
    /// The settings folders of harnesses, by the variable that names each, such as `CODEX_HOME`.
    pub(crate) moved: BTreeMap<&'static str, PathBuf>,
    /// `DISPLAY`, `WAYLAND_DISPLAY` or macOS's `__CFBundleIdentifier` is set: this runs on a desktop.
    pub(crate) desktop: bool,
    /// `SSH_CONNECTION` is set. A forwarded display is no desktop session.
    pub(crate) is_over_ssh: bool,
    /// `APPDATA`, on Windows.
    pub(crate) roaming: Option<PathBuf>,
    /// `PATH`.
    pub(crate) path: Option<OsString>,
    /// The proxy and certificate variables.
    pub(crate) network: NetworkVariables,
}

impl CliEnvironment {
    /// Reads the process's environment.
    pub(crate) fn read() -> Self {
        Self {
            home: variable("MESSAGING_HOME").map(PathBuf::from),
            run: variable("MESSAGING_RUN").map(PathBuf::from),
            daemon_uid: variable("MESSAGING_DAEMON_UID"),
            rendezvous: variable("MESSAGING_RENDEZVOUS"),
            no_color: variable("NO_COLOR").is_some(),
            force_color: variable("CLICOLOR_FORCE").is_some_and(|value| value == "1"),
            dumb: variable("TERM").is_some_and(|value| value == "dumb"),
            pager: variable("PAGER"),
            user: std::env::home_dir().filter(|user| !user.as_os_str().is_empty()),
            login: messaging_runtime::process::USER_VARIABLES
                .iter()
                .find_map(|name| variable(name)),
            roaming: if cfg!(windows) { variable("APPDATA").map(PathBuf::from) } else { None },
            config: variable("XDG_CONFIG_HOME").map(PathBuf::from).filter(|at| at.is_absolute()),
            moved: UserSettingsDirs::variables()
                .filter_map(|name| Some((name, variable(name)?.into())))
                .collect(),
            desktop: cfg!(unix)
                && ["DISPLAY", "WAYLAND_DISPLAY", "__CFBundleIdentifier"]
                    .into_iter()
                    .any(|name| variable(name).is_some()),
            is_over_ssh: variable("SSH_CONNECTION").is_some(),
            path: variable("PATH"),
            network: NetworkVariables::read(variable),
        }
    }
}
