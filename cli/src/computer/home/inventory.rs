//! Finds and deletes the files that messaging made in a home.
//! Spec: §8.1
//!
//! Any folder can be named as the home, also one with the person's own files. A file is therefore
//! ours only if it has one of our names, and, where that name is common, our format too. Links are
//! never followed, and are deleted only in our temporary folders.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use messaging_core::file::FileId;
use messaging_core::ids::{SessionName, Ulid};
use messaging_daemon_engine::config::DaemonConfig;
use messaging_harness::{folder, teams};
use messaging_ipc::scalars::SessionKey;
use messaging_runtime::files::GIT_IGNORE;
use messaging_runtime::hosting::RendezvousToken;
use messaging_worker::{SCRATCH_PREFIX, is_worktree_record};
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::computer::config_file::ConfigFile;
use crate::people::account::staging::UNFINISHED_FILE;

/// The entries below a folder of a home, by who made them.
#[derive(Debug, Default)]
pub(crate) struct HomeFileInventory {
    pub(super) files: Vec<PathBuf>,
    /// The temporary folders of killed commands, whose contents are all ours.
    scratch: Vec<PathBuf>,
    /// The folders that have only our entries, each after its subfolders.
    folders: Vec<PathBuf>,
    /// The entries that are not known to be ours. A folder stands for its contents.
    pub(crate) others: Vec<PathBuf>,
}

impl HomeFileInventory {
    /// Sorts the entries of a home, or of its subfolder `within`. A missing folder has none.
    pub(crate) fn scan(home: &Path, within: &[&str]) -> io::Result<Self> {
        let mut inventory = Self::default();
        let folder = within.iter().fold(home.to_owned(), |path, name| path.join(name));
        match folder.symlink_metadata() {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Ok(metadata) if !metadata.is_dir() => inventory.others.push(folder),
            _ => inventory.scan_folder(&folder, within)?,
        }
        inventory.others.sort();
        Ok(inventory)
    }

    /// Keeps a folder, even if it ends up empty.
    pub(crate) fn keep_folder(&mut self, folder: &Path) {
        self.folders.retain(|known| known != folder);
    }

    /// Deletes our files, and our folders that are then empty.
    pub(crate) fn delete_own_files(&self) -> io::Result<()> {
        let file_removals = self.files.iter().map(fs::remove_file);
        let scratch_removals = self.scratch.iter().map(fs::remove_dir_all);
        let mut results =
            file_removals.chain(scratch_removals).chain(self.folders.iter().map(fs::remove_dir));
        results.try_for_each(|result| match result.as_ref().map_err(io::Error::kind) {
            // A running agent's hook may have changed the folder meanwhile.
            Err(ErrorKind::NotFound | ErrorKind::DirectoryNotEmpty) => Ok(()),
            _ => result,
        })
    }

    fn scan_folder(&mut self, folder: &Path, names: &[&str]) -> io::Result<()> {
        let files_before = self.files.len();
        let others_before = self.others.len();
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let path = entry.path();
            let name = entry.file_name().into_string().unwrap_or_default();
            let path_components = [names, &[name.as_str()]].concat();
            let in_home = strip_further_home(&path_components);
            let kind = entry.file_type()?;
            if kind.is_dir() && is_scratch(in_home) && folder::is_usable(&path) {
                self.scratch.push(path);
            } else if kind.is_dir() && is_own_folder(in_home) {
                self.scan_folder(&path, &path_components)?;
            } else if !kind.is_dir() && !kind.is_symlink() && is_own_file(&path, in_home) {
                self.files.push(path);
            } else {
                self.others.push(path);
            }
        }

        let has_own_files = self.files.len() > files_before;
        let has_foreign_files = self.others.len() > others_before;
        // An empty folder is ours only if it is private, as we make them.
        if !has_foreign_files && (has_own_files || folder::is_usable(folder)) {
            self.folders.push(folder.to_owned());
        } else if !has_own_files {
            self.others.truncate(others_before);
            self.others.push(folder.to_owned());
        }
        Ok(())
    }
}

/// Strips the folder of a further team, which is a whole home.
fn strip_further_home<'a>(names: &'a [&'a str]) -> &'a [&'a str] {
    match names {
        [teams::FOLDER, number, rest @ ..] if is_number(number) => rest,
        _ => names,
    }
}

/// Strips the folder of an archived or a staged team, which is a home itself.
fn strip_nested_home<'a>(names: &'a [&'a str]) -> Option<&'a [&'a str]> {
    match names {
        ["archive", name, rest @ ..] if *name == "partial" || is_number(name) => Some(rest),
        ["joining" | "joined" | "login", rest @ ..] => Some(rest),
        _ => None,
    }
}

fn is_own_folder(names: &[&str]) -> bool {
    match strip_nested_home(names).unwrap_or(names) {
        []
        | ["archive" | "chat-files" | "cli" | "files" | "harness" | "logs" | "relay" | "run"]
        | ["scp" | "setup" | "tau" | teams::FOLDER | "web"]
        | ["harness", "guards" | "logs" | "merges" | "providers" | "workers" | "worktrees"]
        | ["harness", teams::conversation_start::FOLDER]
        | ["harness", "workers", "open" | "branch" | "closed" | "windows"]
        | ["harness", "worktrees", _]
        | ["relay", "relay.db-files"]
        | ["relay", "relay.db-files", _]
        | ["run", "snapshot" | "snapshot.new"] => true,
        ["setup", hash] => is_hex(hash, 16),
        _ => false,
    }
}

fn is_scratch(names: &[&str]) -> bool {
    matches!(names, ["harness", name] | ["harness", "worktrees", _, name] if is_random_name(name, SCRATCH_PREFIX))
        || names == ["harness", messaging_draft::RUNS_FOLDER]
}

fn is_own_file(path: &Path, names: &[&str]) -> bool {
    let has_sibling_file = |name: &str| path.with_file_name(name).is_file();
    let nested_home_path = strip_nested_home(names);
    match nested_home_path.unwrap_or(names) {
        ["identity.json" | "pairing.json"] => has_members(path, &["machine", "enc"]),
        ["identity.json.new" | "pairing.json.new"] => has_members(path, &["machine", "enc"]),
        ["config.json" | "config.json.new"] if nested_home_path.is_some() => {
            has_sibling_file(DATABASE)
        }
        [UNFINISHED_FILE] if nested_home_path.is_some() => read_file_start(path).is_empty(),
        ["config.json"] => has_only_settings(path),
        // Windows cannot lock a folder.
        [".lock"] => cfg!(windows) && read_file_start(path).is_empty(),
        // A restore brings it.
        ["manifest.json"] => has_members(path, &["storeSchema", "files"]),
        [".gitignore"] => read_file_start(path) == GIT_IGNORE.1,
        ["folders.json"] => has_members(path, &["folders"]),
        [crate::mail::last_chat::FILE] => has_members(path, &["room", "shownAt"]),
        ["network.json"] => has_members(path, &["variables"]),
        [RendezvousToken::FILE] => has_members(path, &["tokens"]),
        ["offers.json"] => has_members(path, &["offers"]),
        [crate::mail::last_read::FILE] => has_members(path, &["id", "shownAt"]),
        [crate::why::authors::FILE] => has_members(path, &["authors"]),
        ["shares.json"] => has_members(path, &["shares"]),
        [teams::FILE] => has_members(path, &["teams"]),
        ["drafts.json"] => {
            serde_json::from_slice::<Vec<(IgnoredAny, String)>>(&read_file_start(path)).is_ok()
        }
        [name] => is_own_database(name) || (nested_home_path.is_some() && is_temporary(name)),
        ["cli", name] => name.ends_with(".key") && is_session_key(path),
        ["files" | "chat-files", name] => name.split_once('.').is_some_and(|(id, state)| {
            FileId::parse(id).is_some()
                && matches!(state, "part" | "up" | "local" | "kept" | "sent")
        }),
        ["harness", names @ ..] => is_own_harness_file(path, names),
        ["relay", "relay.db-files", _, _] => true,
        ["logs", name] => is_own_log(path, name),
        ["relay", "host.json" | "stopped.json"] => has_members(path, &["relay", "founder"]),
        ["relay", name] => {
            let is_known_name = is_database(name, "relay.db")
                || is_set_aside(name, "relay.db")
                || matches!(*name, "relay.log" | "relay.db-lock")
                || matches!(
                    *name,
                    "relay.db-tls.crt"
                        | "relay.db-tls.key"
                        | "relay.db-iroh.key"
                        | "relay.db-iroh.json"
                );
            is_known_name
                && (has_sibling_file("relay.db-lock") || has_sibling_file("relay.db-tls.key"))
        }
        ["run", ".lock" | "messagingd.lock" | "messagingd.owner"] => true,
        ["run", teams::news::FILE] => read_file_start(path).is_empty(),
        ["run", name] => {
            let socket = name.strip_suffix(".sock").or_else(|| name.strip_suffix(".pipe"));
            is_database(name, "messagingd.lock.db")
                || matches!(socket, Some("agent" | "admin" | "files"))
        }
        ["run", _, "config.json" | "manifest.json"] => has_sibling_file(DATABASE),
        ["run", _, name] => is_database(name, DATABASE),
        ["scp", name] => ["scp", "kyora-relay"].iter().any(|protocol| {
            let database = format!("{protocol}.db");
            let is_record = matches!(name.strip_prefix(protocol), Some(".lock" | ".json"));
            is_database(name, &database) || (is_record && has_sibling_file(&database))
        }),
        ["setup", _, name] => {
            matches!(
                *name,
                "backup" | "rescued" | "undo" | "undo.json" | "added.json" | "chosen.json"
            )
        }
        ["tau", "identity.json"] => has_members(path, &["sign_seed", "box_seed"]),
        ["tau", "settings.json" | "token"] => {
            has_members(&path.with_file_name("settings.json"), &["spine"])
        }
        ["tau", "hub.lock" | "status.json" | "status.json.new"] => has_sibling_file("tau.db"),
        ["tau", name] => is_database(name, "tau.db"),
        ["web", "settings.json" | "stopped.json"] => {
            has_members(path, &["origin", "port"]) || has_members(path, &["origin", "socket"])
        }
        ["web", "environment.json"] => has_members(path, &["path", "umask"]),
        ["web", "push-failures.json"] => has_sibling_file("push.key"),
        // PKCS #8 in DER starts with a sequence.
        ["web", "push.key"] => read_file_start(path).starts_with(&[0x30, 0x81]),
        ["web", "page.sock"] => !path.is_file(),
        _ => false,
    }
}

/// Whether a file below `harness/` is ours. `names` is its path from there.
fn is_own_harness_file(path: &Path, names: &[&str]) -> bool {
    let Some((name, folders)) = names.split_last() else { return false };
    let (stem, extension) = name.rsplit_once('.').unwrap_or((name, ""));
    let is_empty = || path.metadata().is_ok_and(|file| file.len() == 0);

    match (folders, extension) {
        _ if is_temporary(name) => true,
        ([], "seat" | "shown" | "messaging-review") => true,
        ([], _) => matches!(*name, "lock" | "gemini-worker.toml"),
        (["providers"], "json") => has_members(path, &["server", "provider"]),
        ([teams::conversation_start::FOLDER], "json") => {
            is_empty() || has_members(path, &["path", "project"])
        }
        (["guards"], "mark") => is_empty(),
        (["guards"], "session") if stem.ends_with(".name") => {
            serde_json::from_slice::<SessionName>(&read_file_start(path)).is_ok()
        }
        // Only versions before 0.8.0 wrote the other files there.
        (["guards"], "exposure") => has_members(path, &["sender"]),
        (["guards"], "periods") => has_members(path, &["periods"]),
        (["guards"], "result") => has_members(path, &["ownAnswer"]),
        (["guards"], "guard" | "turn") => has_members(path, &["sender", "exemptSubagents"]),
        (["guards"], "session") => has_members(path, &["conversation", "hasWindow"]),
        (["merges"], "lock") => is_hex(stem, 12) && is_empty(),
        (["logs"], "log" | "guarded") | (["workers", _], "json") => Ulid::parse(stem).is_ok(),
        (["workers", "windows"], "lock") => is_empty(),
        // Windows cannot lock a folder.
        (["worktrees"], _) => cfg!(windows) && *name == ".lock" && is_empty(),
        (["worktrees", _], "json") if is_worktree_record(stem) => {
            has_members(&path.with_file_name("location.json"), &["path", "checkout"])
        }
        (["worktrees", _], _) => *name == "lock" && is_empty(),
        _ => false,
    }
}

/// Whether a name is that of an SQLite database, or of a file that SQLite keeps beside it.
fn is_database(name: &str, database: &str) -> bool {
    matches!(name.strip_prefix(database), Some("" | "-wal" | "-shm" | "-journal"))
}

/// Whether a name is that of the daemon's database, or of one that a repair left.
fn is_own_database(name: &str) -> bool {
    let fixed_db_names = [DATABASE, "messaging.db.repairing", "messaging.db.repaired"];
    fixed_db_names.into_iter().any(|database| is_database(name, database))
        || is_set_aside(name, DATABASE)
}

/// Whether a file is a damaged `database` that a repair has renamed.
fn is_set_aside(name: &str, database: &str) -> bool {
    let prefix = format!("{database}.damaged-");
    let time = name.strip_prefix(&prefix).and_then(|rest| rest.split('-').next());
    time.is_some_and(|time| is_number(time) && is_database(name, &format!("{prefix}{time}")))
}

fn is_own_log(path: &Path, name: &str) -> bool {
    let name_and_rotation = name.rsplit_once('.').filter(|(_, number)| is_number(number));
    match name_and_rotation.map_or(name, |(name, _)| name) {
        "messagingd.log" => true,
        "debug.log" | "offers.log" | "scp.log" | "tau.log" | "web.log" => {
            let text = read_file_start(path);
            text.is_empty() || text.starts_with(b"{\"ts\":")
        }
        _ => false,
    }
}

/// Whether a name is that of a file that was being written atomically.
fn is_temporary(name: &str) -> bool {
    is_random_name(name, ".tmp")
}

/// Whether `tempfile` could have chosen this name.
fn is_random_name(name: &str, prefix: &str) -> bool {
    let random_suffix = name.strip_prefix(prefix).unwrap_or_default();
    random_suffix.len() == 6 && random_suffix.bytes().all(|byte| byte.is_ascii_alphanumeric())
}

fn is_hex(text: &str, length: usize) -> bool {
    text.len() == length && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn is_number(text: &str) -> bool {
    text.parse::<u64>().is_ok()
}

fn is_session_key(path: &Path) -> bool {
    let text = String::from_utf8(read_file_start(path)).unwrap_or_default();
    text.trim().len() == KEY_CHARS && SessionKey::parse(text.trim()).is_ok()
}

fn has_members(path: &Path, members: &[&str]) -> bool {
    let bytes = read_file_start(path);
    let text = messaging_core::input::text(&bytes).unwrap_or_default();
    let value = serde_json::from_str::<Value>(&text).unwrap_or_default();
    members.iter().all(|member| value.get(member).is_some())
}

/// Whether a `config.json` has only our settings. The daemon also starts with another program's.
fn has_only_settings(path: &Path) -> bool {
    let check_settings_file = || {
        if !path.is_file() {
            return None;
        }
        let home = path.parent()?;
        let stored_settings = ConfigFile::read(home).ok()?.get(&[]).ok()??;
        DaemonConfig::read(&stored_settings).ok()
    };
    check_settings_file().is_some_and(|(_, unknown)| unknown.is_empty())
}

/// Reads the start of a file. Anything else, such as a named pipe, reads as empty.
fn read_file_start(path: &Path) -> Vec<u8> {
    let mut bytes = Vec::new();
    if path.is_file() {
        let _ = File::open(path).and_then(|file| file.take(READ_BYTES).read_to_end(&mut bytes));
    }
    bytes
}

const DATABASE: &str = "messaging.db";
/// The length of a mailbox's key: 32 bytes in base64url.
const KEY_CHARS: usize = 43;
/// How much of a file is read to recognize its format.
const READ_BYTES: u64 = 16 << 20;
