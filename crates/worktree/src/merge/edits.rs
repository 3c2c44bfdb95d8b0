//! Finds out whether a worktree has uncommitted files: exactly, or quickly for a list.
//! Spec: §11 "Workers"

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::git::changes::{self, GitFileChange};
use crate::records::WorktreeRecordFile;
use crate::{LockedWorktree, Worktree};

/// The result of the last search, which holds while these files and folders are unchanged.
#[derive(Serialize, Deserialize)]
struct FileStamps {
    tip: String,
    has_edits: bool,
    stamps: BTreeMap<String, Option<[i64; 4]>>,
}

impl Worktree {
    /// Whether the worktree has files that differ from its last commit, or cannot be read.
    #[must_use]
    pub fn has_uncommitted_files(&self) -> bool {
        !self.work_and_edits().is_ok_and(|[_, edits]| edits.is_empty())
    }

    /// Does the same as [`has_uncommitted_files`](Self::has_uncommitted_files), but repeats its last
    /// answer for the commit `tip` until one of the work's own files or their folders changes.
    pub(crate) fn has_edited_work(&self, tip: &str) -> bool {
        if let Some(last) = self.read::<FileStamps>(WorktreeRecordFile::Stamps)
            && last.tip == tip
            && last.stamps.iter().all(|(name, stamp)| self.file_stamp(name) == *stamp)
        {
            return last.has_edits;
        }

        let Ok([work, edits]) = self.work_and_edits() else { return true };
        self.record_file_stamps(tip, &work, &edits);
        !edits.is_empty()
    }

    /// Makes the next list search all files.
    pub(crate) fn forget_file_stamps(&self) {
        // After a failure the answer is that of a list.
        let _ = self.remove_record(WorktreeRecordFile::Stamps);
    }

    /// Corrects the lists, if a search of all files has found otherwise.
    pub(crate) fn record_edit_search(&self, has_edits: bool) {
        let last = self.read::<FileStamps>(WorktreeRecordFile::Stamps);
        if last.is_some_and(|last| last.has_edits != has_edits) {
            self.forget_file_stamps();
        }
    }

    /// Lists the changes of all its work, and those that are not committed.
    fn work_and_edits(&self) -> io::Result<[Vec<GitFileChange>; 2]> {
        let (git, [start, now]) = self.diff_range(&self.checkout.folder)?;
        Ok([
            changes::between(&git, &start, &now)?,
            changes::between(&git, &self.head_reference(), &now)?,
        ])
    }

    fn record_file_stamps(&self, tip: &str, work: &[GitFileChange], edits: &[GitFileChange]) {
        // A folder's stamp shows a file that was added to it, or deleted.
        let paths = work.iter().chain(edits).flat_map(|change| change.path.ancestors());
        let paths: BTreeSet<&Path> = paths.chain([Path::new("")]).collect();
        let names = paths.into_iter().map(|path| path.to_string_lossy().into_owned());
        let stamps = names.map(|name| (name.clone(), self.file_stamp(&name))).collect();

        let record = FileStamps { tip: tip.to_owned(), has_edits: !edits.is_empty(), stamps };
        if self.records_folder().exists() {
            // Without the record the next list only takes longer.
            let _ = self.write(WorktreeRecordFile::Stamps, &record);
        }
    }
}

impl LockedWorktree {
    /// Records that all files are in the commit `tip`, whose work begins after `start`.
    pub(crate) fn record_committed(&self, start: &str, tip: &str) -> io::Result<()> {
        let work_changes = changes::between(&self.worktree.checkout.git(), start, tip)?;
        self.worktree.record_file_stamps(tip, &work_changes, &[]);
        Ok(())
    }
}
