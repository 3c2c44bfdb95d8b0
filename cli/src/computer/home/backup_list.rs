//! Decides for each of a home's files whether a backup needs it.
//! Spec: §8.2 "Backups"

use std::io;
use std::path::{MAIN_SEPARATOR, Path, PathBuf};

use messaging_daemon_engine::LAYOUT;
use messaging_harness::teams;
use messaging_relay_engine::TEAM_RELAY;
use messaging_runtime::hosting::RendezvousToken;
use messaging_store::StoreLayout;
use messaging_tau_hub::TAU_LAYOUT;

use super::inventory::HomeFileInventory;

/// When a backup includes a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BackupRule {
    Always,
    /// The file is a secret, or is useless without one.
    WithKeys,
    Never,
}

/// Returns the rule for a file that the inventory knows, by its path in the home. `None` means that nobody has decided.
fn rule(names: &[&str]) -> Option<BackupRule> {
    let name = *names.last()?;
    let is_temporary = name.starts_with(".tmp")
        || ["-wal", "-shm", "-journal", "lock", ".new", ".part", ".log", ".sock"]
            .iter()
            .any(|end| name.ends_with(end));

    Some(match names {
        _ if is_temporary => BackupRule::Never,
        // The daemon's own snapshot has these.
        ["messaging.db" | "config.json" | "manifest.json"] => BackupRule::Never,
        // Each backup has its own.
        [".gitignore"] => BackupRule::Never,
        ["archive" | teams::FOLDER, _, "messaging.db" | "config.json"] => BackupRule::Always,
        ["archive" | teams::FOLDER, _, rest @ ..] => rule(rest)?,
        ["drafts.json" | teams::FILE | crate::why::authors::FILE]
        | ["chat-files" | "files", _]
        | ["tau", "tau.db" | "settings.json"] => BackupRule::Always,

        ["identity.json" | "pairing.json" | "network.json" | RendezvousToken::FILE]
        | ["cli", _]
        | ["tau", "identity.json" | "token"] => BackupRule::WithKeys,
        // These include copies of the harnesses' settings, which may hold API keys.
        ["setup", ..] => BackupRule::WithKeys,
        ["relay", "relay.db-iroh.json"] => BackupRule::Never,
        ["relay", _] if name.starts_with("relay.db.damaged-") => BackupRule::Never,
        ["relay", ..] => BackupRule::WithKeys,

        // These give access that the person may have taken away since.
        ["offers.json" | "shares.json"] | ["web" | "scp", _] => BackupRule::Never,

        // These describe processes, folders and unfinished commands that a restore does not bring back.
        ["harness" | "run" | "logs" | "joining" | "joined" | "login", ..]
        | ["folders.json" | crate::mail::last_chat::FILE | crate::mail::last_read::FILE]
        | ["tau", "status.json"] => BackupRule::Never,
        // A repair left it.
        [_] if name.starts_with("messaging.db.") => BackupRule::Never,
        _ => return None,
    })
}

/// Returns the layout of a database, which must be copied in a transaction.
pub(crate) fn database_layout(name: &str) -> Option<&'static StoreLayout> {
    match name.rsplit('/').next()? {
        "messaging.db" => Some(&LAYOUT),
        "tau.db" => Some(&TAU_LAYOUT),
        "relay.db" => Some(&TEAM_RELAY),
        _ => None,
    }
}

/// The files of a home that go into a backup, and the entries that have no rule. Each is a path with forward slashes.
#[derive(Default)]
pub(crate) struct BackupList {
    pub(crate) included: Vec<String>,
    pub(crate) unknown: Vec<String>,
}

impl BackupList {
    pub(crate) fn scan(home: &Path, with_keys: bool) -> io::Result<Self> {
        // The home itself may be a link, which the inventory would not follow.
        let home = home.canonicalize()?;
        let inventory = HomeFileInventory::scan(&home, &[])?;
        let name_of = |path: &Path| {
            path.strip_prefix(&home).unwrap_or(path).to_string_lossy().replace(MAIN_SEPARATOR, "/")
        };

        // Each further team's daemon takes a snapshot of its own. A removed team is copied like an archive.
        let removed = crate::teams::removed_homes(&home);
        let mut listed = teams::further_homes(&home);
        listed.retain(|further| !removed.contains(further));
        let is_own = |path: &&PathBuf| !listed.iter().any(|further| path.starts_with(further));

        let mut list = Self::default();
        for name in inventory.files.iter().filter(is_own).map(|path| name_of(path)) {
            match rule(&name.split('/').collect::<Vec<_>>()) {
                Some(BackupRule::Always) => list.included.push(name),
                Some(BackupRule::WithKeys) if with_keys => list.included.push(name),
                Some(_) => {}
                None => list.unknown.push(name),
            }
        }
        for path in inventory.others.iter().filter(is_own) {
            match name_of(path) {
                // The person writes the note for their tau contacts.
                name if name.starts_with("tau/")
                    && name.ends_with(".md")
                    && path.is_file()
                    && !path.is_symlink() =>
                {
                    list.included.push(name)
                }
                name if name == "config.json" => {}
                name => list.unknown.push(name),
            }
        }

        list.included.sort();
        Ok(list)
    }

    /// Returns a key file or a folder of keys that is missing, empty, damaged or a link.
    pub(crate) fn unusable_key(&self, home: &Path) -> Option<&str> {
        if !self.included.iter().any(|name| name == "identity.json") {
            return Some("identity.json");
        }

        let holds_keys = |name: &&String| {
            name.ends_with(".key")
                || ["cli", "relay", "tau", "tau/identity.json", "tau/token"]
                    .contains(&name.as_str())
        };
        let is_empty =
            |name: &&String| home.join(name).metadata().is_ok_and(|file| file.len() == 0);
        self.included
            .iter()
            .filter(is_empty)
            .chain(&self.unknown)
            .find(holds_keys)
            .map(String::as_str)
    }
}
