//! Snapshots of a home for backup programs. Each is made on its own thread, and appears atomically.
//! Spec: §8.2 "Backups"
//!
//! A snapshot is written as `run/snapshot.new` and renamed once all of it is on disk. The next
//! start deletes any leftovers.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use data_encoding::HEXLOWER;
use messaging_core::time::Ms;
use messaging_daemon_engine::{
    CompletedSnapshot, DaemonInput, FEATURE_FILES, LAYOUT, SNAPSHOT_EDITS, SaveToken,
};
use messaging_ipc::methods::daemon::SnapshotFile;
use messaging_runtime::access;
use messaging_runtime::files as disk;
use messaging_store::SqlStore;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use tokio::runtime::Handle;

use crate::engine_thread::WeakEngineInbox;
use crate::exit::DaemonStartError;
use crate::home::DaemonHome;
use crate::private_file;

/// Creates and deletes snapshots, one operation at a time.
pub(crate) struct SnapshotRunner {
    home: DaemonHome,
    runtime: Handle,
    inbox: WeakEngineInbox,
    /// The group that may read a snapshot.
    readers: Option<u32>,
    /// The latest operation. Each operation waits for the previous one.
    last: Option<SnapshotThread>,
}

struct SnapshotThread {
    thread: JoinHandle<()>,
    gives_up: Arc<AtomicBool>,
}

impl SnapshotRunner {
    /// Creates the manager for a home, which reports outcomes to `inbox`. A snapshot is the whole
    /// store in plaintext, so a group may read it only if the host allows that. Spec: §8.2
    pub(crate) fn new(
        home: DaemonHome,
        runtime: Handle,
        inbox: WeakEngineInbox,
        readers: Option<u32>,
    ) -> Self {
        Self { home, runtime, inbox, readers, last: None }
    }

    /// Starts a snapshot.
    pub(crate) fn take(&mut self, token: SaveToken, at: Ms) {
        let home = self.home.clone();
        let reader_group = self.readers;
        self.spawn_operation(
            move |gives_up| {
                let written_snapshot = write_snapshot(&home, at, reader_group, gives_up).ok();
                if written_snapshot.is_none() {
                    // If this fails too, the next start deletes the leftovers.
                    let _ = clear(&home);
                }
                DaemonInput::Snapshotted { token, copied: written_snapshot }
            },
            move || DaemonInput::Snapshotted { token, copied: None },
        );
    }

    /// Cancels a snapshot in progress, and deletes any existing one.
    pub(crate) fn discard(&mut self, token: SaveToken) {
        self.cancel();
        let home = self.home.clone();
        self.spawn_operation(
            move |_| DaemonInput::Saved { token, ok: clear(&home).is_ok() },
            move || DaemonInput::Saved { token, ok: false },
        );
    }

    /// Cancels the current operation and waits for it. The inbox must be closed first, because
    /// nothing reads it any more.
    pub(crate) fn cancel_and_wait(&mut self) {
        self.cancel();
        if let Some(act) = self.last.take() {
            // A panic there has already ended the process.
            let _ = act.thread.join();
        }
    }

    fn cancel(&self) {
        if let Some(act) = &self.last {
            act.gives_up.store(true, Ordering::Relaxed);
        }
    }

    fn spawn_operation(
        &mut self,
        work: impl FnOnce(&Arc<AtomicBool>) -> DaemonInput + Send + 'static,
        failed: impl FnOnce() -> DaemonInput,
    ) {
        let before = self.last.take();
        let gives_up = Arc::new(AtomicBool::new(false));
        let cancel_flag = Arc::clone(&gives_up);
        let inbox = self.inbox.clone();
        let runtime = self.runtime.clone();
        let engine_inbox = self.inbox.clone();
        let thread = std::thread::Builder::new().name("snapshot".into()).spawn(move || {
            if let Some(before) = before {
                let _ = before.thread.join();
            }
            let outcome = work(&cancel_flag);
            send_outcome_to_engine(&runtime, &inbox, outcome);
        });
        match thread {
            Ok(thread) => self.last = Some(SnapshotThread { thread, gives_up }),
            Err(_) => {
                // No thread could be spawned. Report from a task, because this thread reads the
                // inbox and must not block on it.
                let outcome = failed();
                self.runtime.spawn(async move {
                    if let Some(inbox) = engine_inbox.upgrade() {
                        let _ = inbox.put(outcome).await;
                    }
                });
            }
        }
    }
}

fn send_outcome_to_engine(runtime: &Handle, inbox: &WeakEngineInbox, outcome: DaemonInput) {
    if let Some(inbox) = inbox.upgrade() {
        // Ignore the error if the owner has already ended.
        let _ = runtime.block_on(inbox.put(outcome));
    }
}

/// Deletes snapshots left by an earlier process.
///
/// Errors: [`DaemonStartError::System`].
pub(crate) fn clear_leftovers(home: &DaemonHome) -> Result<(), DaemonStartError> {
    clear(home).map_err(|error| DaemonStartError::System { what: "run/snapshot", error })
}

/// Lists the [`FEATURE_FILES`] that the home has. An empty folder does not count.
pub(crate) fn feature_files(home: &DaemonHome) -> Vec<&'static str> {
    let is_present = |name: &&str| {
        let path = home.root().join(name);
        path.is_file() || fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_some())
    };
    FEATURE_FILES.into_iter().map(|(name, _)| name).filter(is_present).collect()
}

fn write_snapshot(
    home: &DaemonHome,
    at: Ms,
    readers: Option<u32>,
    gives_up: &Arc<AtomicBool>,
) -> io::Result<CompletedSnapshot> {
    clear(home)?;
    let (staged, folder) = staging_and_final_paths(home);
    disk::create_private_folder(&staged)?;
    let is_cancelled = {
        let cancel_flag = Arc::clone(gives_up);
        move || cancel_flag.load(Ordering::Relaxed)
    };
    let store = staged.join(STORE);
    let record_files =
        format!("UPDATE kv SET value = '{}' WHERE key = 'snapshot'", feature_files(home).join(" "));
    let edits = [&SNAPSHOT_EDITS[..], &[&record_files]].concat();
    SqlStore::copy(&home.store_path(), &store, &LAYOUT, &edits, is_cancelled)
        .map_err(io::Error::other)?;
    let mut files = vec![manifest_entry(STORE, &store, gives_up)?];
    if let Some((bytes, _)) = private_file::read_private(&home.config_path(), CONFIG_BYTES)? {
        let config = staged.join(CONFIG);
        disk::write_new(&config, &bytes)?;
        files.push(manifest_entry(CONFIG, &config, gives_up)?);
    }
    let manifest = json!({"storeSchema": LAYOUT.schema, "at": at, "files": files});
    disk::write_new(&staged.join(MANIFEST), format!("{manifest}\n").as_bytes())?;
    if readers.is_some() {
        for name in files.iter().map(|file| &*file.name).chain([MANIFEST]) {
            access::set_mode_and_group(&staged.join(name), 0o640, readers)?;
        }
        access::set_mode_and_group(&staged, 0o750, readers)?;
    }
    disk::sync(&staged)?;
    if gives_up.load(Ordering::Relaxed) {
        return Err(io::ErrorKind::Interrupted.into());
    }
    disk::rename(&staged, &folder)?;
    disk::sync(&home.run())?;
    Ok(CompletedSnapshot { folder: folder.to_string_lossy().into_owned(), files })
}

fn manifest_entry(name: &str, path: &Path, gives_up: &AtomicBool) -> io::Result<SnapshotFile> {
    let mut file = File::open(path)?;
    let mut hash = Sha256::new();
    let mut bytes = 0;
    let mut chunk = vec![0; CHUNK];
    loop {
        let bytes_read = file.read(&mut chunk)?;
        if bytes_read == 0 {
            break;
        }
        if gives_up.load(Ordering::Relaxed) {
            return Err(io::ErrorKind::Interrupted.into());
        }
        hash.update(chunk.get(..bytes_read).unwrap_or_default());
        bytes += bytes_read as u64;
    }
    let sha256 = HEXLOWER.encode(&hash.finalize());
    Ok(SnapshotFile { name: name.to_owned(), bytes, sha256 })
}

fn clear(home: &DaemonHome) -> io::Result<()> {
    let (staged, folder) = staging_and_final_paths(home);
    for path in [staged, folder] {
        match access::stat(&path)? {
            None => {}
            Some(found) if found.is_directory() => remove_copy(&path)?,
            // Remove a file or link without following it.
            Some(_) => fs::remove_file(&path)?,
        }
    }
    Ok(())
}

/// Deletes a snapshot's files, and then its folder unless that has other entries.
fn remove_copy(folder: &Path) -> io::Result<()> {
    let sidecar_names = ["-journal", "-wal", "-shm"].map(|ending| format!("{STORE}{ending}"));
    let names =
        [STORE, CONFIG, MANIFEST].into_iter().chain(sidecar_names.iter().map(String::as_str));
    for path in names.map(|name| folder.join(name)).filter(|path| !disk::is_gone(path)) {
        fs::remove_file(path)?;
    }
    match fs::remove_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
        removed => removed,
    }
}

fn staging_and_final_paths(home: &DaemonHome) -> (PathBuf, PathBuf) {
    let run_folder = home.run();
    (run_folder.join("snapshot.new"), run_folder.join("snapshot"))
}

const STORE: &str = "messaging.db";
const CONFIG: &str = "config.json";
const MANIFEST: &str = "manifest.json";
/// The read limit for `config.json`, which is larger than any valid configuration.
const CONFIG_BYTES: usize = 1 << 20;
const CHUNK: usize = 256 * 1_024;

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_is_owner_only_unless_a_host_names_a_group() {
        let base = tempfile::tempdir().unwrap();
        let home = DaemonHome::open(&base.path().join("home")).unwrap();
        drop(SqlStore::open(&home.store_path(), &LAYOUT, &[]).unwrap());
        private_file::write_private(&home.config_path(), b"{}").unwrap();
        let own = rustix::process::getegid().as_raw();
        for (readers, folder_mode, file_mode) in [(None, 0o700, 0o600), (Some(own), 0o750, 0o640)] {
            let copied = write_snapshot(&home, Ms(1), readers, &Arc::default()).unwrap();
            let folder = PathBuf::from(copied.folder);
            assert_eq!(access::stat(&folder).unwrap().unwrap().mode, folder_mode);
            for name in [STORE, CONFIG, MANIFEST] {
                let file = access::stat(&folder.join(name)).unwrap().unwrap();
                assert_eq!((file.mode, file.gid), (file_mode, own), "{name}");
            }
        }
    }
}
