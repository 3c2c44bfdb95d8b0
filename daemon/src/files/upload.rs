//! Uploads a spooled file, retrying for as long as its message may be in transit.
//!
//! Spec: §6.10

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use messaging_core::backoff::Backoff;
use messaging_core::code::Code;
use messaging_core::file::{FileId, Layout};
use messaging_daemon_engine::DaemonInput;
use messaging_ipc::files::{Error, Reply};
use tokio::sync::watch;

use super::FileTransferState;
use super::relay::{IN_FLIGHT, RelayFileError, UNREACHABLE};
use super::spool::{self, KEPT};

const RETRY: Backoff = Backoff::new(100, 10_000);
/// How often the relay may put off a kept file that has waited for a week. That takes about ten minutes.
const REFUSALS_OF_OLD_FILE: u32 = 64;

impl FileTransferState {
    /// Starts uploading a complete file. The file is removed from the spool when the upload
    /// succeeds or fails.
    pub(super) fn start_upload(self: &Arc<Self>, id: FileId) {
        let (state, watcher) = watch::channel(Reply::Progress { bytes: 0 });
        let files = Arc::clone(self);
        self.uploads.lock().unwrap_or_else(PoisonError::into_inner).insert(id, watcher);
        tokio::spawn(async move {
            let upload_result = files.upload(id, &state).await;
            match upload_result {
                // If the file is gone from the spool, it was discarded on purpose, so the error is
                // not reported.
                Err(error) if files.spool.open(id).is_some() => {
                    if let Some(inbox) = files.inbox.upgrade() {
                        let _ = inbox
                            .put(DaemonInput::UploadFailed { id, why: error.message.clone() })
                            .await;
                    }
                    state.send_replace(Reply::Error(error));
                    files.discard(id).await;
                }
                upload_result => {
                    // The discard's deletion may have reached the relay before this upload's
                    // reservation, which would then hold quota until it expires.
                    if upload_result.is_err() {
                        files.relay.delete(id).await;
                    }
                    files.uploads.lock().unwrap_or_else(PoisonError::into_inner).remove(&id);
                    state.send_replace(Reply::Done);
                    let _ = tokio::task::spawn_blocking(move || {
                        let _ = files.kept.hold_upload(id, &files.spool.upload_path(id));
                        files.spool.remove(id);
                    })
                    .await;
                }
            }
        });
    }

    async fn upload(
        self: &Arc<Self>,
        id: FileId,
        state: &watch::Sender<Reply>,
    ) -> Result<(), Error> {
        let mut pause_ms = RETRY.first_ms();
        let mut access = self.relay.access.clone();
        let mut refusals = 0;
        let expired_error =
            || Error::new(Code::Expired, "the relay did not take it for 7 days", "send it again.");
        loop {
            let found = self.spool.open(id).and_then(|file| file.metadata().ok());
            let file_metadata = found.ok_or_else(expired_error)?;
            let is_old =
                file_metadata.modified().is_ok_and(|at| at.elapsed().unwrap_or_default() >= KEPT);
            // A kept file's message is sent again, so its age counts only while the relay keeps refusing it.
            if is_old && (self.kept.open(id).is_none() || refusals >= REFUSALS_OF_OLD_FILE) {
                return Err(expired_error());
            }

            access.mark_unchanged();
            let on_progress = |bytes| {
                pause_ms = RETRY.first_ms();
                state.send_replace(Reply::Progress { bytes });
            };
            let retry_reason = match self
                .try_upload(id, Layout::of_sealed(file_metadata.len()), on_progress)
                .await
            {
                Ok(()) => return Ok(()),
                Err(RelayFileError::Final(error)) => return Err(error),
                Err(RelayFileError::Later(why)) => why,
                Err(RelayFileError::Unknown) => "the relay has not accepted the upload",
            };
            let has_answered = retry_reason != UNREACHABLE && access.borrow().is_some();
            refusals += u32::from(is_old && has_answered);
            state.send_replace(Reply::Waiting { why: retry_reason.to_owned() });
            tokio::select! {
                () = tokio::time::sleep(Duration::from_millis(pause_ms)) => pause_ms = RETRY.after(pause_ms),
                Ok(()) = access.changed() => {}
            }
        }
    }

    /// Sends the segments that the relay lacks.
    async fn try_upload(
        self: &Arc<Self>,
        id: FileId,
        layout: Layout,
        mut moved: impl FnMut(u64),
    ) -> Result<(), RelayFileError> {
        let next_segment = self.relay.reserve(id, layout.0).await?;
        let put_segment = |segment| async move {
            let _turn = self.relay.uploads.acquire().await;
            let files = Arc::clone(self);
            let read = move || spool::read_segment(&files.spool.open(id)?, layout, segment).ok();
            let bytes =
                tokio::task::spawn_blocking(read).await.ok().flatten().ok_or(
                    RelayFileError::Later("the file cannot be read from messaging's folder"),
                )?;
            self.relay.put_segment(id, segment, bytes).await.map(|()| segment)
        };
        let mut segment_uploads =
            stream::iter(next_segment..layout.segments()).map(put_segment).buffered(IN_FLIGHT);
        while let Some(segment) = segment_uploads.try_next().await? {
            moved(layout.offset(segment + 1));
        }
        Ok(())
    }
}
