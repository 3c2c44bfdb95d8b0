//! Downloads the files that the engine wants kept, and uploads them again for a resent message.
//!
//! Spec: §6.10 "Kept files"

use std::collections::BTreeMap;
use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use messaging_core::backoff::Backoff;
use messaging_core::file::{FileCipher, FileId, Layout};
use messaging_daemon_engine::{DaemonInput, FileToKeep};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep_until};

use super::{FileTransferState, spool};

const RETRY: Backoff = Backoff::new(500, 3_600_000);
/// By how much a file outlives a message at the relay. A younger upload lasts for a resent message too.
const RELAY_GRACE: Duration = Duration::from_secs(3_600);

/// Where the bytes of a wanted file are.
enum FileSource {
    /// It was sent from this device, or is kept already.
    Disk(std::fs::File),
    Relay {
        last_segment: Vec<u8>,
    },
}

impl FileTransferState {
    /// Downloads the wanted files, one at a time. A file that fails waits twice as long each time.
    /// One that the relay lacks waits only a little longer, so that it comes soon after a slow upload.
    pub(super) async fn download_wanted_files(self: Arc<Self>) {
        let mut wanted = self.wanted.subscribe();
        let mut access = self.relay.access.clone();
        // When to try each file, and the pause in ms that follows that try.
        let mut schedule: BTreeMap<FileToKeep, (Instant, u64)> = BTreeMap::new();
        loop {
            let first_try = (Instant::now(), RETRY.first_ms());
            schedule = wanted
                .borrow_and_update()
                .iter()
                .map(|file| (*file, schedule.get(file).copied().unwrap_or(first_try)))
                .collect();
            let next = schedule.iter().min_by_key(|(_, (at, _))| *at);
            let Some((&file, &(at, pause_ms))) = next else {
                let _ = wanted.changed().await;
                continue;
            };

            tokio::select! {
                _ = wanted.changed() => {}
                Ok(()) = access.changed() => schedule.clear(),
                () = sleep_until(at) => {
                    let next_pause_ms = match self.find_source(file).await {
                        Some(source) => {
                            self.keep_and_report(file, source).await;
                            RETRY.after(pause_ms)
                        }
                        None => RETRY.after(pause_ms).min(pause_ms + pause_ms / 8),
                    };
                    let retry_at = Instant::now() + Duration::from_millis(pause_ms);
                    schedule.insert(file, (retry_at, next_pause_ms));
                }
            }
        }
    }

    /// Returns `None` unless this device or the relay has the whole file. Asking for its end first
    /// spares each try a download of the part that the sender has uploaded so far.
    async fn find_source(&self, FileToKeep { id, size, .. }: FileToKeep) -> Option<FileSource> {
        let own_file = self.kept.open(id).or_else(|| self.spool.open(id));
        if let Some(file) = own_file.or_else(|| self.kept.open_upload(id)) {
            return Some(FileSource::Disk(file));
        }
        let layout = Layout(size);
        let last_segment = self.relay.get(id, layout, layout.segments() - 1).await.ok()?;
        Some(FileSource::Relay { last_segment })
    }

    async fn keep_and_report(self: &Arc<Self>, file: FileToKeep, source: FileSource) -> Option<()> {
        if self.kept.open(file.id).is_none() {
            self.keep(file, source).await?;
        }
        // Another message may have described the same id, so the disk has the true size.
        let Layout(size) = Layout::of_sealed(self.kept.open(file.id)?.metadata().ok()?.len());
        self.inbox.upgrade()?.put(DaemonInput::FileKept(file.id, size)).await.ok()
    }

    /// Checks and stores a file.
    async fn keep(
        self: &Arc<Self>,
        FileToKeep { id, key, size }: FileToKeep,
        mut source: FileSource,
    ) -> Option<()> {
        let layout = Layout(size);
        let mut kept = self.kept.create(id, size).ok()?;
        for segment in 0..layout.segments() {
            let mut bytes = match &mut source {
                FileSource::Disk(file) => spool::read_segment(file, layout, segment).ok()?,
                FileSource::Relay { last_segment } if segment + 1 == layout.segments() => {
                    std::mem::take(last_segment)
                }
                FileSource::Relay { .. } => self.relay.get(id, layout, segment).await.ok()?,
            };
            if bytes.len() != layout.sealed_length(segment) {
                return None;
            }
            let store_and_check = move || {
                kept.write_all(&bytes).ok()?;
                FileCipher::new(id, &key, layout).open(segment, &mut bytes).ok()?;
                Some(kept)
            };
            kept = spawn_blocking(store_and_check).await.ok()??;
        }

        let files = Arc::clone(self);
        spawn_blocking(move || files.kept.persist(id, kept)).await.ok()?.ok()?;
        self.spool.remove_local(id);
        Some(())
    }

    /// Uploads the last week's files again whenever the team moves to another relay, where their recipients will look for them.
    pub(super) async fn follow_relay_moves(self: Arc<Self>) {
        let mut access = self.relay.access.clone();
        let mut last = None;
        loop {
            let relay = access
                .borrow_and_update()
                .as_ref()
                .map(|access| (access.url.clone(), access.relay_access.key));
            // A relay that keeps its key has only a new address, and still has its files.
            if let Some((url, key)) = relay
                && let Some((old_url, old_key)) = last.replace((url.clone(), key))
                && (key != old_key || (key.is_none() && url != old_url))
            {
                for id in self.kept.uploads() {
                    self.upload_again(id).await;
                }
            }
            if access.changed().await.is_err() {
                return;
            }
        }
    }

    async fn upload_again(self: &Arc<Self>, id: FileId) {
        if self.kept.take_upload(id, &self.spool.upload_path(id)) {
            self.start_upload(id);
        } else if self.kept.open(id).is_some() {
            self.renewals.send_if_modified(|ids| ids.insert(id));
        } else if let Some(inbox) = self.inbox.upgrade() {
            let _ = inbox.put(DaemonInput::UploadLeftBehind(id)).await;
        }
    }

    /// Renews the requested files, one at a time.
    pub(super) async fn renew_requested_files(self: Arc<Self>) {
        let mut requests = self.renewals.subscribe();
        while requests.wait_for(|ids| !ids.is_empty()).await.is_ok() {
            for id in self.renewals.send_replace(Default::default()) {
                self.renew(id).await;
            }
        }
    }

    /// Uploads a kept file unless the relay has it for seven more days, or an upload is running.
    async fn renew(self: &Arc<Self>, id: FileId) -> Option<()> {
        if self.spool.open(id).is_some() {
            return None;
        }
        let mut kept = self.kept.open(id)?;
        let found = kept.metadata().ok()?;
        let is_old = !found.modified().ok()?.elapsed().is_ok_and(|age| age < RELAY_GRACE);

        let files = Arc::clone(self);
        let copy_to_spool = move || {
            let mut copy = files.spool.create(id, found.len()).ok()?;
            std::io::copy(&mut kept, &mut copy).ok()?;
            files.spool.persist(id, &copy, true).ok()
        };
        if spawn_blocking(copy_to_spool).await.ok()?.is_none() {
            self.spool.remove(id);
            let why = "this device has no room to send it again".to_owned();
            return self.inbox.upgrade()?.put(DaemonInput::UploadFailed { id, why }).await.ok();
        }

        // The relay never extends the life of a file that it still has.
        if is_old {
            self.relay.delete(id).await;
            let _ = self.kept.mark_uploaded(id);
        }
        self.start_upload(id);
        Some(())
    }
}
