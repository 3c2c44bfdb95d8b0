//! Repairs a damaged store by copying the readable data into a new file. The old file is kept
//! beside it.
//! Spec: §8.8; the repair is ours
//!
//! ```text
//! messaging.db ─▶ messaging.db.repairing ─▶ messaging.db.repaired      (whole and synced from here on)
//! messaging.db, its log ─▶ messaging.db.damaged-<ms>                   messaging.db.repaired ─▶ messaging.db
//! ```
//!
//! An interrupted repair leaves either the old store or the repaired one. A daemon refuses to start
//! halfway through the swap, and the next repair resumes it.

use std::path::{Path, PathBuf};
use std::{fs, io};

use messaging_daemon_engine::{LAYOUT, repair};
use messaging_runtime::{access, clock, files};
use messaging_store::{SqlStore, StoreOpenError};
use serde_json::{Value, json};

use crate::exit::DaemonStartError;
use crate::home::DaemonHome;
use crate::keys;
use crate::lock::HomeLock;

/// Repairs the store of a stopped daemon if it is damaged, and returns a report.
///
/// Errors: the same as at startup, and [`DaemonStartError::Beyond`] if no data is readable.
pub(crate) fn run(path: &Path) -> Result<Value, DaemonStartError> {
    let home = DaemonHome::open(path)?;
    let lock = HomeLock::take(&home)?;
    let report = repair_store(&home);
    drop(lock);
    report
}

/// Whether a repair was interrupted, so that there is no store to open.
pub(crate) fn was_interrupted(home: &DaemonHome) -> bool {
    store_sibling(home, DONE).exists()
}

fn repair_store(home: &DaemonHome) -> Result<Value, DaemonStartError> {
    if was_interrupted(home) {
        let backup_name = swap_stores(home).map_err(store_io_error)?;
        return Ok(json!({"repaired": true, "aside": backup_name, "resumed": true}));
    }
    if !home.store_path().exists() || is_store_intact(home)? {
        return Ok(json!({"repaired": false}));
    }
    let staging_path = store_sibling(home, BEGUN);
    remove_staged(&staging_path).map_err(store_io_error)?;
    let report = salvage_store(home, &staging_path);
    if report.is_err() {
        // Discard the partial copy. The old store still has all the recoverable data.
        let _ = remove_staged(&staging_path);
    }
    report
}

fn remove_staged(staged: &Path) -> io::Result<()> {
    for suffix in &["", "-wal", "-shm"] {
        remove(&with_suffix(staged, suffix))?;
    }
    Ok(())
}

fn salvage_store(home: &DaemonHome, staged: &Path) -> Result<Value, DaemonStartError> {
    let machine = keys::open(home, None)?.1.map(|keys| *keys.machine());
    let salvage = SqlStore::salvage(&home.store_path(), staged, &LAYOUT, repair::DERIVED);
    let (store, tables) = salvage.map_err(|error| match error {
        StoreOpenError::Refused(refusal) => DaemonStartError::StoreRefused(refusal),
        StoreOpenError::Failed(messaging_store::StoreError::Corrupt) => DaemonStartError::Beyond,
        StoreOpenError::Failed(error) => DaemonStartError::Store(error),
    })?;
    let entries =
        repair::make_consistent(&store, machine.as_ref()).map_err(DaemonStartError::Store)?;
    store.checkpoint().map_err(DaemonStartError::Store)?;
    drop(store);
    let finish = || {
        files::sync(staged)?;
        files::rename(staged, store_sibling(home, DONE))?;
        files::sync(home.root())?;
        swap_stores(home)
    };
    let backup_name = finish().map_err(store_io_error)?;
    let damaged_tables: Vec<&str> =
        tables.iter().filter(|table| table.lost).map(|table| table.table.as_str()).collect();
    let rows: u64 = tables.iter().map(|table| table.rows).sum();
    Ok(
        json!({"repaired": true, "aside": backup_name, "rows": rows, "lost": damaged_tables, "rosterEntries": entries}),
    )
}

/// Whether the store needs no repair: every page is intact, and the data needed at startup is
/// readable.
fn is_store_intact(home: &DaemonHome) -> Result<bool, DaemonStartError> {
    match SqlStore::passes_integrity_check(&home.store_path(), &LAYOUT) {
        Ok(false) => return Ok(false),
        Ok(true) => {}
        Err(StoreOpenError::Refused(refusal)) => {
            return Err(DaemonStartError::StoreRefused(refusal));
        }
        Err(StoreOpenError::Failed(messaging_store::StoreError::Corrupt)) => return Ok(false),
        Err(StoreOpenError::Failed(error)) => return Err(DaemonStartError::Store(error)),
    }
    Ok(SqlStore::open(&home.store_path(), &LAYOUT, &[])
        .is_ok_and(|store| repair::is_intact(&store)))
}

/// Moves the old store aside and the new one into its place. Returns the old store's new name.
fn swap_stores(home: &DaemonHome) -> io::Result<String> {
    let name = format!("messaging.db.damaged-{}", clock::wall());
    let backup_path = home.root().join(&name);
    // Move the write-ahead log first. It must never be beside the new store, and has to follow the
    // old store to its new name.
    for suffix in ["-wal", ""] {
        let from = with_suffix(&home.store_path(), suffix);
        let to = with_suffix(&backup_path, suffix);
        if access::stat(&from)?.is_some() {
            files::rename(from, to)?;
        }
    }
    remove(&with_suffix(&home.store_path(), "-shm"))?;
    files::sync(home.root())?;
    files::rename(store_sibling(home, DONE), home.store_path())?;
    files::sync(home.root())?;
    Ok(name)
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

fn store_sibling(home: &DaemonHome, suffix: &str) -> PathBuf {
    with_suffix(&home.store_path(), suffix)
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

fn store_io_error(error: io::Error) -> DaemonStartError {
    DaemonStartError::System { what: "messaging.db", error }
}

const BEGUN: &str = ".repairing";
const DONE: &str = ".repaired";
