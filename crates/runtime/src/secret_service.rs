//! Asks the Secret Service of a Linux desktop about its default collection.
//! Spec: §12 "Key storage"

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The program that reads and writes items. A fixed path keeps the keys from any program on `PATH`.
pub const SECRET_TOOL: &str = "/usr/bin/secret-tool";
const DBUS_SEND: &str = "/usr/bin/dbus-send";
const SERVICE: &str = "/org/freedesktop/secrets";

/// The state of the default collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DefaultCollection {
    /// The service does not answer, or a program that we need is missing.
    Unreachable,
    /// There is none, or it ends at logout.
    NotLasting,
    /// It needs its password.
    Locked,
    /// Its items can be read.
    Unlocked,
}

impl DefaultCollection {
    /// Asks the service, for at most a few seconds. It shows no dialog.
    #[must_use]
    pub fn find() -> Self {
        let alias = |name: &str| {
            call(SERVICE, &["org.freedesktop.Secret.Service.ReadAlias", &format!("string:{name}")])
        };
        let Some(default) = Path::new(SECRET_TOOL).is_file().then(|| alias("default")).flatten()
        else {
            return Self::Unreachable;
        };
        if default == "/" || alias("session").as_ref() == Some(&default) {
            return Self::NotLasting;
        }

        let get = [
            "org.freedesktop.DBus.Properties.Get",
            "string:org.freedesktop.Secret.Collection",
            "string:Locked",
        ];
        match call(&default, &get) {
            Some(answer) if answer.ends_with("false") => Self::Unlocked,
            Some(_) => Self::Locked,
            None => Self::Unreachable,
        }
    }
}

/// Returns the address of the user's session bus. Without one, D-Bus would start a new, empty bus.
#[must_use]
pub fn bus_address() -> Option<String> {
    let socket = || {
        Some(PathBuf::from(std::env::var_os("XDG_RUNTIME_DIR")?).join("bus"))
            .filter(|socket| socket.exists())
    };
    let named =
        std::env::var("DBUS_SESSION_BUS_ADDRESS").ok().filter(|address| !address.is_empty());
    named.or_else(|| Some(format!("unix:path={}", socket()?.to_str()?)))
}

fn call(object: &str, method: &[&str]) -> Option<String> {
    let mut command = Command::new(DBUS_SEND);
    command.env("DBUS_SESSION_BUS_ADDRESS", bus_address()?).stdin(Stdio::null());
    command.args([
        "--session",
        "--print-reply=literal",
        "--reply-timeout=3000",
        "--dest=org.freedesktop.secrets",
        object,
    ]);
    let answer = command.args(method).output().ok().filter(|answer| answer.status.success())?;
    Some(String::from_utf8_lossy(&answer.stdout).trim().to_owned())
}
