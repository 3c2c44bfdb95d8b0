//! Checks that need no daemon: folders, sockets, the lock, the settings, the keys, the database and
//! the log.
//! Spec: §11, §8.1

use std::fs::symlink_metadata;
use std::io::{self, ErrorKind};
use std::path::Path;

use messaging_actions::shares_file::SharesFile;
use messaging_client::{Place, Socket};
use messaging_core::json;
use messaging_core::time::Ms;
use messaging_daemon_engine::LAYOUT;
use messaging_runtime::access::{self, FileStatus, HAS_MODES, make_private_command};
use messaging_runtime::files::{self, PathError};
use messaging_runtime::process;
use messaging_store::{SqlStore, StoreError, StoreOpenError};
use messaging_worker::offer::OffersFile;

use crate::computer::config_file::check::{ConfigCheckOutcome, check_file};
use crate::computer::control::{is_alive, locked_pid};
use crate::computer::health::DoctorCheck;
use crate::computer::home::server_problems::MIN_FREE_BYTES;
use crate::context::CliContext;
use crate::error::CliError;
use crate::mail::mailbox::CliMailbox;

/// The number of bytes examined at the end of the log.
const LOG_TAIL: usize = 262_144;
const DAY_MS: u64 = 86_400_000;
/// A write-ahead log size that is only reached if a reader keeps the database open.
const LARGE_LOG_MIB: u64 = 256;

/// Checks that the home exists, is a real folder, and is private to this user.
pub(super) fn check_home(path: &Path) -> DoctorCheck {
    match access::of_path(path) {
        Ok(found) => check_private_folder("home", path, found),
        Err(error) if error.kind() != ErrorKind::NotFound => warn_inaccessible("home", path, error),
        Err(_) => DoctorCheck::warn(
            "home",
            "does not exist yet",
            "run `messaging init` to set up this device.",
        ),
    }
}

/// Checks a folder inside the home in the same way.
pub(super) fn check_folder(id: &'static str, path: &Path) -> DoctorCheck {
    match access::of_path(path) {
        Ok(found) => check_private_folder(id, path, found),
        Err(error) if error.kind() != ErrorKind::NotFound => warn_inaccessible(id, path, error),
        Err(_) => DoctorCheck::warn(
            id,
            "does not exist yet",
            "run `messaging daemon start`, which creates it.",
        ),
    }
}

fn warn_inaccessible(id: &'static str, path: &Path, cause: io::Error) -> DoctorCheck {
    let error = PathError::new("inspect", path, cause);
    DoctorCheck::warn(id, error.to_string(), error.remedy())
}

fn check_private_folder(id: &'static str, path: &Path, found: FileStatus) -> DoctorCheck {
    if !found.is_directory() {
        DoctorCheck::fail(
            id,
            "not a real folder",
            "replace it with a real folder, or use another folder with --home.",
        )
    } else if !found.is_mine() {
        DoctorCheck::fail(
            id,
            "owned by another user",
            "run as its owner, or use another folder with --home.",
        )
        .with_code("not_private")
    } else if found.writable_by_others() {
        let remedy = format!("run {}.", make_private_command("go-w", path));
        DoctorCheck::fail(id, "writable by other users", remedy).with_code("not_private")
    } else if !access::is_protected(path) {
        let next = "run `messaging daemon start`, which sets one; messaging's folder must be on \
                    an NTFS disk.";
        DoctorCheck::warn(id, "has no private access list", next).with_code("not_private")
    } else if !HAS_MODES {
        DoctorCheck::ok(id, "private")
    } else {
        DoctorCheck::ok(id, format!("owned by you, mode {:o}", found.mode))
    }
}

/// Checks that both sockets exist, belong to this user, and have the expected modes.
pub(super) fn check_sockets(place: &Place) -> Vec<DoctorCheck> {
    [("admin.sock", Socket::Admin, [0o600, 0o660]), ("agent.sock", Socket::Agent, [0o600, 0o660])]
        .into_iter()
        .map(|(id, socket, modes)| match place.check(socket) {
            Err(error) => DoctorCheck::fail(id, error.message(), "run `messaging daemon restart`."),
            Ok(_) if !HAS_MODES => DoctorCheck::ok(id, "a named pipe"),
            Ok(path) => match access::of_path(&path).map(|found| found.mode) {
                Ok(mode) if modes.contains(&mode) => DoctorCheck::ok(id, format!("mode {mode:o}")),
                Ok(mode) => DoctorCheck::fail(
                    id,
                    format!("mode {mode:o} gives other users access"),
                    "run `messaging daemon restart`.",
                ),
                Err(error) => {
                    let error = PathError::new("inspect", &path, error);
                    DoctorCheck::fail(id, error.to_string(), "run `messaging daemon restart`.")
                }
            },
        })
        .collect()
}

/// Reports the first mailbox whose key file cannot be used.
pub(super) fn check_mailbox_keys(context: &CliContext) -> Option<DoctorCheck> {
    let mailboxes = CliMailbox::all(context);
    let fault = mailboxes.and_then(|all| all.iter().try_for_each(CliMailbox::check_key)).err()?;
    Some(DoctorCheck::fail("mailbox", fault.message, fault.remedy))
}

/// Checks that the lock file names the process of the daemon that responds.
pub(super) fn check_lock_file(run: &Path, daemon: Option<u32>) -> DoctorCheck {
    match (locked_pid(run), daemon) {
        (Some(locked), Some(pid)) if locked == pid => {
            DoctorCheck::ok("lock", format!("held by process {pid}"))
        }
        (Some(locked), Some(pid)) => DoctorCheck::fail(
            "lock",
            format!("held by process {locked}, but the daemon is process {pid}"),
            "stop both, then run `messaging daemon start`.",
        )
        .with_code("stale_lock"),
        (None, Some(_)) => DoctorCheck::warn(
            "lock",
            "has no process id, but a daemon is running",
            "run `messaging daemon restart`.",
        ),
        // The daemon is suspended, or was not contacted because other users can write to its home.
        (Some(locked), None) if is_alive(locked) => DoctorCheck::warn(
            "lock",
            format!("held by process {locked}, which is running but not responding"),
            match process::inspect_and_kill_commands(locked) {
                [inspect, _] if HAS_MODES => format!(
                    "inspect it with `{inspect}`; resume a suspended process with `kill -CONT \
                     {locked}`."
                ),
                [inspect, kill] => {
                    format!("inspect it with `{inspect}`; if it is the daemon, run `{kill}`.")
                }
            },
        ),
        (Some(_), None) => DoctorCheck::warn(
            "lock",
            "left over from a daemon that did not exit cleanly",
            "run `messaging daemon start`; it cleans up.",
        )
        .with_code("stale_lock"),
        (None, None) => DoctorCheck::ok("lock", "free"),
    }
}

/// Checks that the home's disk is writable and has free space.
pub(super) fn check_disk(home: &Path) -> DoctorCheck {
    let id = "disk";
    let Some(free_bytes) = files::free_bytes(home) else {
        return DoctorCheck::ok(id, "not checked: messaging's folder does not exist yet");
    };
    if files::is_on_read_only_disk(home) {
        let remedy = "make the disk writable; a running daemon resumes automatically, otherwise \
                      run `messaging daemon start`.";
        return DoctorCheck::fail(id, "the disk with messaging's folder is read-only", remedy)
            .with_code("disk_read_only");
    }
    match free_bytes {
        0..MIN_FREE_BYTES => {
            let next = "free some space; the daemon resumes within a minute.";
            DoctorCheck::fail(id, "the disk with messaging's folder is full", next)
                .with_code("disk_full")
        }
        MIN_FREE_BYTES..LOW_FREE_BYTES => DoctorCheck::warn(
            id,
            "the disk with messaging's folder is nearly full",
            "free some space.",
        )
        .with_code("disk_low"),
        _ => DoctorCheck::ok(id, "enough free space"),
    }
}

/// The free space, in bytes, below which a busy day may fill the disk.
const LOW_FREE_BYTES: u64 = 64 << 20;

/// Checks the settings, reading them as the daemon does.
pub(super) fn check_config(home: &Path) -> DoctorCheck {
    let remedy = "run `messaging config check`.";
    match check_file(&home.join("config.json")) {
        Ok(ConfigCheckOutcome::Missing(_)) => {
            DoctorCheck::ok("config", "no file, so all settings have their defaults")
        }
        Ok(ConfigCheckOutcome::Valid { unknown, .. }) if !unknown.is_empty() => {
            DoctorCheck::warn("config", format!("{} unknown keys", unknown.len()), remedy)
        }
        Ok(ConfigCheckOutcome::Valid { refuse_secrets: false, .. }) => DoctorCheck::warn(
            "config",
            "outbound.refuseSecrets is off: messages are not checked for credentials",
            "set it to true, unless you are sure.",
        ),
        Ok(ConfigCheckOutcome::Valid { .. }) => DoctorCheck::ok("config", "valid"),
        Err(fault) => DoctorCheck::fail("config", fault.message, remedy),
    }
}

/// Reports an `offers.json` that cannot be read, because no offer starts a worker then.
pub(super) fn check_offers_file(home: &Path) -> Option<DoctorCheck> {
    let fault = CliError::from(OffersFile::read(home).err()?);
    let remedy = "repair the file, or delete it and add the offers again.";
    Some(DoctorCheck::fail("offers", format!("no offer works: {}", fault.message), remedy))
}

/// Reports a `shares.json` that cannot be read.
pub(super) fn check_shares_file(home: &Path) -> Option<DoctorCheck> {
    let why = SharesFile::read(home).err()?.0;
    Some(DoctorCheck::fail(
        "shares",
        format!("no share answers: {why}"),
        "repair the file, or delete it and run `messaging share` again.",
    ))
}

/// Reports the browsers whose last push failed, while the phone page is on.
pub(super) fn check_push_failures(home: &Path) -> Option<DoctorCheck> {
    messaging_web::WebSettings::read(home).ok()??;
    let failures =
        messaging_web::push_failures(home).into_iter().map(|(name, status)| match status {
            Some(status) => format!("{name} (status {status})"),
            None => format!("{name} (no answer)"),
        });
    let names = failures.into_iter().collect::<Vec<_>>().join(", ");

    let remedy = "check this computer's clock and network, then turn notifications on again in \
                  the page's Settings.";
    (!names.is_empty())
        .then(|| DoctorCheck::warn("web_push", format!("the last push failed for {names}"), remedy))
}

/// Reports settings of the phone page that cannot be read, because the page is down then.
pub(super) fn check_web_settings(home: &Path) -> Option<DoctorCheck> {
    let error = messaging_web::WebSettings::read(home).err()?;
    let remedy = "run `messaging web start` with its flags again.";
    Some(DoctorCheck::fail("web", format!("the phone page is down: {error}"), remedy))
}

/// Checks that the private key file is private to this user. Only its metadata is read.
pub(super) fn check_key_file(home: &Path) -> DoctorCheck {
    let id = "keys";
    let path = home.join("identity.json");
    match access::of_path(&path) {
        Err(error) if error.kind() != ErrorKind::NotFound => warn_inaccessible(id, &path, error),
        Err(_) => DoctorCheck::ok(id, "none yet"),
        Ok(found) if !found.is_regular() => DoctorCheck::fail(
            id,
            "identity.json is not a regular file",
            "replace it with the real file.",
        ),
        Ok(found) if !found.is_mine() => {
            DoctorCheck::fail(id, "identity.json is owned by another user", "run as its owner.")
        }
        Ok(found) if found.open_to_others() => DoctorCheck::fail(
            id,
            "identity.json is readable by other users",
            format!(
                "run {}, and consider whether the keys were exposed.",
                make_private_command("600", &path)
            ),
        )
        .with_code("not_private"),
        Ok(_) => DoctorCheck::ok(id, "identity.json is private"),
    }
}

/// Checks the database of a stopped daemon without modifying it.
pub(super) fn check_store(home: &Path, in_use: bool) -> DoctorCheck {
    let id = "store";
    let path = home.join("messaging.db");
    if in_use {
        return DoctorCheck::ok(id, "in use by the running daemon");
    }
    if !path.exists() {
        return DoctorCheck::ok(id, "none yet");
    }
    match SqlStore::passes_integrity_check(&path, &LAYOUT) {
        Ok(true) => DoctorCheck::ok(id, format!("intact, schema {} or older", LAYOUT.schema)),
        Ok(false) | Err(StoreOpenError::Failed(StoreError::Corrupt)) => {
            DoctorCheck::fail(id, "the database is damaged", "run `messaging daemon repair`.")
                .with_code("store_damaged")
        }
        Err(StoreOpenError::Refused(refusal)) => DoctorCheck::fail(
            id,
            refusal.to_string(),
            "use the version that created the database, or move it aside and set up this device \
             again.",
        )
        .with_code("store_refused"),
        Err(StoreOpenError::Failed(error)) => DoctorCheck::warn(
            id,
            format!("the database cannot be read ({})", error.name()),
            "check the disk, then run this again.",
        ),
    }
}

/// Reports the room that messages and their files take, since nothing is deleted by default.
pub(super) fn stored_size(home: &Path) -> Option<DoctorCheck> {
    let database = symlink_metadata(home.join("messaging.db")).ok()?.len()
        + symlink_metadata(home.join("messaging.db-wal")).map_or(0, |log| log.len());
    let files = std::fs::read_dir(home.join("chat-files")).into_iter().flatten().flatten();
    let file_bytes = files.filter_map(|file| file.metadata().ok()).map(|found| found.len()).sum();
    let [database, files] = [database, file_bytes].map(messaging_core::file::size_text);
    Some(DoctorCheck::ok("size", format!("messages take {database}, and their files {files}")))
}

/// Checks the size of the write-ahead log, which grows while a reader keeps the database open.
pub(super) fn store_log(home: &Path) -> DoctorCheck {
    let id = "store log";
    match symlink_metadata(home.join("messaging.db-wal")).map_or(0, |found| found.len()) >> 20 {
        mib if mib < LARGE_LOG_MIB => DoctorCheck::ok(id, format!("{mib} MiB")),
        mib => DoctorCheck::warn(
            id,
            format!("{mib} MiB: a program has kept the database open for a long time"),
            "stop the program that has messaging.db open; the daemon then truncates the log.",
        ),
    }
}

/// Checks that the log has no errors from the last day.
pub(super) fn check_log(home: &Path, now: Ms) -> DoctorCheck {
    let id = "log";
    let path = home.join("logs").join("messagingd.log");
    let bytes = match std::fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return DoctorCheck::ok(id, "none yet");
        }
        Err(error) => return warn_inaccessible(id, &path, error),
    };

    let tail = bytes.get(bytes.len().saturating_sub(LOG_TAIL)..).unwrap_or_default();
    let errors = tail
        .split(|byte| *byte == b'\n')
        .filter_map(|line| json::parse(line, LOG_TAIL).ok())
        .filter(|line| {
            let is_recent = line["ts"].as_u64().is_some_and(|ts| now.since(Ms(ts)) < DAY_MS);
            is_recent && line["level"] == "error"
        })
        .count();
    match errors {
        0 => DoctorCheck::ok(id, "no errors in the last day"),
        n => DoctorCheck::warn(
            id,
            format!("{n} errors in the last day"),
            "run `messaging daemon logs --level error`.",
        ),
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::super::DoctorCheckStatus;
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    fn home_with(mode: u32) -> tempfile::TempDir {
        let home = tempfile::tempdir().unwrap();
        std::fs::set_permissions(home.path(), std::fs::Permissions::from_mode(mode)).unwrap();
        home
    }

    #[test]
    fn a_home_that_others_can_write_fails() {
        for (mode, state) in [
            (0o700, DoctorCheckStatus::Ok),
            (0o755, DoctorCheckStatus::Ok),
            (0o770, DoctorCheckStatus::Fail),
            (0o707, DoctorCheckStatus::Fail),
        ] {
            assert_eq!(check_home(home_with(mode).path()).state, state, "{mode:o}");
        }
        assert_eq!(check_home(Path::new("/nonexistent")).state, DoctorCheckStatus::Warn);
        assert_eq!(check_home(Path::new("/dev/null")).state, DoctorCheckStatus::Fail);
    }

    #[test]
    fn the_lock_and_the_daemon_must_agree() {
        let run = home_with(0o700);
        assert_eq!(check_lock_file(run.path(), None).state, DoctorCheckStatus::Ok);
        std::fs::write(run.path().join("messagingd.lock"), "12\n").unwrap();
        assert_eq!(check_lock_file(run.path(), Some(12)).state, DoctorCheckStatus::Ok);
        assert_eq!(check_lock_file(run.path(), Some(13)).state, DoctorCheckStatus::Fail);
        assert_eq!(check_lock_file(run.path(), None).state, DoctorCheckStatus::Warn);
        let left = |pid: u32| {
            std::fs::write(run.path().join("messagingd.lock"), format!("{pid}\n")).unwrap();
            check_lock_file(run.path(), None).code
        };
        // The lock of a running process is not stale.
        assert_eq!((left(2_147_483_647), left(std::process::id())), (Some("stale_lock"), None));
        std::fs::write(run.path().join("messagingd.lock"), "-1\n").unwrap();
        assert_eq!(check_lock_file(run.path(), Some(12)).state, DoctorCheckStatus::Warn);
    }

    #[test]
    fn keys_that_others_can_read_fail() {
        let home = home_with(0o700);
        assert_eq!(check_key_file(home.path()).state, DoctorCheckStatus::Ok);
        let path = home.path().join("identity.json");
        std::fs::write(&path, "{}").unwrap();
        for (mode, state) in [
            (0o600, DoctorCheckStatus::Ok),
            (0o640, DoctorCheckStatus::Fail),
            (0o604, DoctorCheckStatus::Fail),
        ] {
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).unwrap();
            assert_eq!(check_key_file(home.path()).state, state, "{mode:o}");
        }
    }

    #[test]
    fn database_check_passes_a_valid_file_and_fails_a_corrupt_one() {
        let home = home_with(0o700);
        assert_eq!(check_store(home.path(), false).state, DoctorCheckStatus::Ok);
        let path = home.path().join("messaging.db");
        drop(SqlStore::open(&path, &LAYOUT, &[]).unwrap());
        assert_eq!(check_store(home.path(), false).state, DoctorCheckStatus::Ok);
        std::fs::write(
            &path,
            "not a database at all, and longer than a header is, which SQLite reads first of all",
        )
        .unwrap();
        assert_eq!(check_store(home.path(), false).state, DoctorCheckStatus::Fail);
    }

    #[test]
    fn oversized_write_ahead_log_is_a_warning() {
        let home = home_with(0o700);
        assert_eq!(store_log(home.path()).state, DoctorCheckStatus::Ok);
        let log = std::fs::File::create(home.path().join("messaging.db-wal")).unwrap();
        log.set_len(300 << 20).unwrap();
        let check = store_log(home.path());
        assert_eq!(check.state, DoctorCheckStatus::Warn);
        assert!(check.message.starts_with("300 MiB"), "{}", check.message);
    }

    #[test]
    fn errors_of_the_last_day_are_counted() {
        let home = home_with(0o700);
        std::fs::create_dir(home.path().join("logs")).unwrap();
        let now = Ms(1_800_000_000_000);
        let write = |ts: u64, level: &str| {
            let line = format!("{{\"ts\":{ts},\"level\":\"{level}\",\"event\":\"x\"}}\ngarbage\n");
            std::fs::write(home.path().join("logs/messagingd.log"), line).unwrap();
            check_log(home.path(), now).state
        };
        assert_eq!(write(now.0 - 1, "error"), DoctorCheckStatus::Warn);
        assert_eq!(write(now.0 - 1, "warn"), DoctorCheckStatus::Ok);
        assert_eq!(write(now.0 - DAY_MS, "error"), DoctorCheckStatus::Ok);
    }
}
