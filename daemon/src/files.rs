//! Stored files: `files.sock`, the spool in the home, and transfers to and from the relay. File
//! contents bypass the engine's turns.
//!
//! Spec: §6.10, §8.2 "Files"
//!
//! `serve` answers clients, and runs each one's cryptography on its own thread. `spool` keeps
//! ciphertext on disk. `upload` sends it to the relay through `relay`, and resumes after a restart.
//! `keeping` fills the folder `kept` with the chats' small files.

mod keeping;
mod kept;
mod relay;
mod serve;
mod spool;
mod upload;

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use messaging_core::file::FileId;
use messaging_daemon_engine::FileToKeep;
use messaging_daemon_engine::identity::PrivateKeyScanner;
use messaging_ipc::files::Reply;
use messaging_runtime::local::{self, LocalListener};
use tokio::sync::{Semaphore, watch};

use crate::daemon::wait_for_flag;
use crate::engine_thread::WeakEngineInbox;

pub(crate) use kept::KeptFileFolder;
pub(crate) use relay::{RelayFileClient, RelayFileCredentials};
pub(crate) use spool::FileSpool;

/// The limit on concurrent clients.
const CLIENTS: usize = 32;

/// The state shared by all transfers.
pub(crate) struct FileTransferState {
    pub(crate) spool: FileSpool,
    pub(crate) kept: KeptFileFolder,
    /// The files that the engine wants kept, and that are not yet.
    pub(crate) wanted: watch::Sender<Vec<FileToKeep>>,
    /// The kept files to upload again.
    pub(crate) renewals: watch::Sender<BTreeSet<FileId>>,
    pub(crate) relay: RelayFileClient,
    pub(crate) inbox: WeakEngineInbox,
    pub(crate) max_bytes: u64,
    pub(crate) refuses_secrets: bool,
    pub(crate) own_keys: watch::Receiver<PrivateKeyScanner>,
    /// The state of each upload that runs or has failed.
    pub(crate) uploads: Mutex<HashMap<FileId, watch::Receiver<Reply>>>,
}

impl FileTransferState {
    /// Resumes the uploads, and serves clients until the daemon stops.
    pub(crate) async fn serve(
        self: Arc<Self>,
        listener: LocalListener,
        mut stopping: watch::Receiver<bool>,
    ) {
        for (id, is_whole) in self.spool.leftovers() {
            if is_whole {
                self.start_upload(id)
            } else {
                drop(tokio::spawn(Arc::clone(&self).discard(id)))
            }
        }

        // Dropping the set ends its tasks.
        let mut tasks = tokio::task::JoinSet::new();
        tasks.spawn(Arc::clone(&self).download_wanted_files());
        tasks.spawn(Arc::clone(&self).renew_requested_files());
        tasks.spawn(Arc::clone(&self).follow_relay_moves());

        let client_permits = Arc::new(Semaphore::new(CLIENTS));
        let mut hourly_ticker = tokio::time::interval(Duration::from_secs(3_600));
        let accept = async || {
            Some((
                Arc::clone(&client_permits).acquire_owned().await.ok()?,
                listener.accept().await.and_then(local::into_blocking).ok()?,
            ))
        };

        loop {
            tokio::select! {
                () = wait_for_flag(&mut stopping) => return,
                _ = hourly_ticker.tick() => {
                    self.spool.sweep(SystemTime::now());
                    self.kept.sweep(SystemTime::now());
                }
                accepted = accept() => match accepted {
                    Some((permit, stream)) => {
                        let files = Arc::clone(&self);
                        let runtime = tokio::runtime::Handle::current();
                        // Use a plain thread, because shutdown would wait for one of the runtime's
                        // blocking threads.
                        let _ = std::thread::Builder::new().name("file".into()).spawn(move || {
                            let _context = (runtime.enter(), permit);
                            serve::serve_client(&files, stream);
                        });
                    }
                    // Usually the process is out of file descriptors.
                    None => tokio::time::sleep(Duration::from_millis(100)).await,
                },
            }
        }
    }

    /// Deletes a file here and at the relay. If the relay is unreachable, it deletes the file
    /// itself when the file expires.
    async fn discard(self: Arc<Self>, id: FileId) {
        self.spool.remove(id);
        self.kept.remove_upload(id);
        self.relay.delete(id).await;
    }
}

#[cfg(test)]
mod released;
