//! Asks the Secret Service of a Linux desktop about its default collection.
//! Spec: §12 "Key storage"

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The program that reads and writes items. A fixed path keeps the keys from any program on `PATH`.
pub const SECRET_TOOL: &str = "/usr/bin/secret-tool";
/// Sends `Introspect` before each call. GNOME Keyring can crash if a connection's first message reads a property, as with `dbus-send`.
const GDBUS: &str = "/usr/bin/gdbus";
const SERVICE: &str = "/org/freedesktop/secrets";
/// The start of an encrypted GNOME keyring's file.
const ENCRYPTED_HEADER: &[u8] = b"GnomeKeyring";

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
        let Some(default_collection) =
            Path::new(SECRET_TOOL).is_file().then(|| read_alias("default")).flatten()
        else {
            return Self::Unreachable;
        };
        if default_collection == "/" || read_alias("session").as_ref() == Some(&default_collection)
        {
            return Self::NotLasting;
        }

        let get_locked_args = [
            "org.freedesktop.DBus.Properties.Get",
            "'org.freedesktop.Secret.Collection'",
            "'Locked'",
        ];
        match call_dbus(&default_collection, &get_locked_args) {
            Some(answer) if answer == "(<false>,)" => Self::Unlocked,
            Some(_) => Self::Locked,
            None => Self::Unreachable,
        }
    }
}

/// Whether any collection has an item, even a locked one. Returns `None` if the service does not answer.
#[must_use]
pub fn has_item(service: &str, account: &str) -> Option<bool> {
    // JSON is also valid as the text form of a D-Bus dictionary.
    let attributes = serde_json::json!({"service": service, "account": account}).to_string();
    let answer = call_dbus(SERVICE, &["org.freedesktop.Secret.Service.SearchItems", &attributes])?;
    Some(answer.contains("objectpath"))
}

/// Whether the default collection is a GNOME keyring without a password, whose file is plain text.
/// The service does not tell, so this reads the start of that file.
#[must_use]
pub fn is_plain_text() -> bool {
    let start = || {
        let file = keyring_name(&read_alias("default")?)? + ".keyring";
        let home = PathBuf::from(std::env::var_os("HOME")?);
        let data = std::env::var_os("XDG_DATA_HOME").filter(|folder| !folder.is_empty());
        let data = data.map_or_else(|| home.join(".local/share"), PathBuf::from);
        let folders = [data.join("keyrings"), home.join(".gnome2/keyrings")];
        let folder = folders.iter().find(|folder| folder.is_dir())?;

        let mut start = [0; ENCRYPTED_HEADER.len()];
        std::fs::File::open(folder.join(file)).ok()?.read_exact(&mut start).ok()?;
        Some(start)
    };
    start().is_some_and(|start| start != ENCRYPTED_HEADER)
}

/// Decodes the last part of a collection's path, in which GNOME Keyring writes a byte as `_5f`.
fn keyring_name(collection: &str) -> Option<String> {
    let mut parts = collection.rsplit('/').next()?.split('_');
    let mut name = Vec::from(parts.next()?);
    for part in parts {
        let (byte, rest) = part.split_at_checked(2)?;
        name.push(u8::from_str_radix(byte, 16).ok()?);
        name.extend(rest.bytes());
    }
    String::from_utf8(name).ok()
}

fn read_alias(name: &str) -> Option<String> {
    let answer =
        call_dbus(SERVICE, &["org.freedesktop.Secret.Service.ReadAlias", &format!("'{name}'")])?;
    Some(answer.strip_prefix("(objectpath '")?.strip_suffix("',)")?.to_owned())
}

/// Returns the address of the user's session bus. Without one, D-Bus would start a new, empty bus.
#[must_use]
pub fn bus_address() -> Option<String> {
    let default_socket = || {
        // Codex passes neither variable to our MCP server, which may have to start the daemon.
        let folder = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
        let folder =
            folder.unwrap_or_else(|| format!("/run/user/{}", crate::access::user_id()).into());
        Some(folder.join("bus")).filter(|socket| socket.exists())
    };
    let env_address =
        std::env::var("DBUS_SESSION_BUS_ADDRESS").ok().filter(|address| !address.is_empty());
    env_address.or_else(|| Some(format!("unix:path={}", default_socket()?.to_str()?)))
}

fn call_dbus(object: &str, method: &[&str]) -> Option<String> {
    let mut command = Command::new(GDBUS);
    command.env("DBUS_SESSION_BUS_ADDRESS", bus_address()?).stdin(Stdio::null());
    command.args([
        "call",
        "--session",
        "--timeout=3",
        "--dest=org.freedesktop.secrets",
        "--object-path",
        object,
        "--method",
    ]);
    let answer = command.args(method).output().ok().filter(|answer| answer.status.success())?;
    Some(String::from_utf8_lossy(&answer.stdout).trim().to_owned())
}
