//! Has the daemon read the projects' folders that macOS protects, while the person can answer its dialog.
//! Spec: §11
//!
//! The terminal's own permission does not count for the daemon. The daemon reads the listed folders
//! after `web.reload`, `offer.set`, `share.set` and `approval.away`, so a command lists them before its call.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use messaging_actions::shares_file::SharesFile;
use messaging_actions::workers::current_folder;
use messaging_runtime::files;
use messaging_runtime::protected_folders::{FolderAccess, ProtectedFoldersFile, containing};
use messaging_worker::WorkerRunRecord;
use messaging_worker::offer::OffersFile;
use tokio::time::{Instant, sleep};

use crate::context::CliContext;
use crate::terminal::render::path::display_path;

/// The next step for a folder that the daemon may not read.
pub(crate) const REMEDY: &str = "at the Mac, repeat `messaging phone`, `offer add` or `away on`, \
                                 and allow the access. If no dialog appears, allow it in System \
                                 Settings > Privacy & Security > Files & Folders, or move the \
                                 project elsewhere.";
const WAIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);

/// A list of folders that waits for the daemon.
#[must_use]
pub(crate) struct FolderAccessRequest {
    /// The home, or `None` if no folder was listed.
    home: Option<PathBuf>,
}

impl FolderAccessRequest {
    /// Lists the folders for the daemon's next read. A failure is only a warning, because the command works without it.
    pub(crate) fn write(context: &CliContext) -> Self {
        let home = match context.home() {
            Ok(home) if cfg!(target_os = "macos") => home,
            _ => return Self { home: None },
        };

        let file = ProtectedFoldersFile::unanswered(needed_folders(context, &home));
        if let Err(error) = file.write(&home) {
            context.print_note(&format!(
                "Warning: the daemon's access to your projects was not checked: {error}"
            ));
            return Self { home: None };
        }
        Self { home: Some(home) }
    }

    /// Waits for the daemon's reads, and warns about each folder that it may not read.
    pub(crate) async fn wait(self, context: &CliContext) {
        let Some(home) = self.home else { return };
        let deadline = Instant::now() + WAIT;
        let answers_future = async {
            loop {
                let file = ProtectedFoldersFile::read(&home);
                let has_unanswered =
                    file.folders.values().any(|access| *access == FolderAccess::Unanswered);
                if !has_unanswered || Instant::now() >= deadline {
                    return file;
                }
                sleep(POLL).await;
            }
        };

        let file = context
            .with_progress("waiting for your answer to macOS's dialog", answers_future)
            .await;
        if let Some(problem) = describe_blocked_folders(&file) {
            context.print_to_stderr(&format!("Warning: {problem}.\nNext: {REMEDY}\n"));
        }
    }
}

/// Returns the protected folders that contain the current folder, an offer's, or a worker's checkout. Only a Mac has any.
pub(crate) fn needed_folders(context: &CliContext, home: &Path) -> BTreeSet<PathBuf> {
    let user_home = match &context.environment.user {
        Some(user) if cfg!(target_os = "macos") => files::destination(user),
        _ => return BTreeSet::new(),
    };

    let offers = OffersFile::read(home).unwrap_or_default().offers;
    let shares = SharesFile::read(home).unwrap_or_default().shares;
    let workers = context
        .socket_location()
        .map(|place| WorkerRunRecord::all_unclosed(&place))
        .unwrap_or_default();
    let projects = [current_folder()]
        .into_iter()
        .chain(offers.into_values().map(|offer| offer.cwd))
        .chain(shares.into_values().map(|entry| entry.runner.files.repository))
        .chain(workers.into_iter().filter_map(|record| record.checkout));
    projects.filter_map(|project| containing(&project, &user_home)).collect()
}

/// Describes the folders that the daemon may not read, if there are any.
pub(crate) fn describe_blocked_folders(file: &ProtectedFoldersFile) -> Option<String> {
    let blocked_folders: Vec<_> = file
        .folders
        .iter()
        .filter_map(|(folder, access)| {
            let reason = match access {
                FolderAccess::Unanswered => "no answer yet",
                FolderAccess::Refused => "refused",
                FolderAccess::Allowed | FolderAccess::Missing => return None,
            };
            Some(format!("{} ({reason})", display_path(folder)))
        })
        .collect();
    (!blocked_folders.is_empty()).then(|| {
        format!(
            "macOS has not allowed the daemon to read {}, so the phone's diffs and offers hang or \
             fail there",
            blocked_folders.join(", ")
        )
    })
}
