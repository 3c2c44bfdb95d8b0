//! Stores gaps, which are ranges of unaudited epochs, until somebody acknowledges them.
//!
//! Each gap is an empty file named `FIRST-LAST`. `follow` only creates files and `acknowledge` only
//! removes them, so the two can run at once, and as different users.

use std::fs::{self, File};
use std::io;
use std::ops::{Range, RangeInclusive};
use std::path::{Path, PathBuf};

use messaging_runtime::files;

use super::error::AuditError;
use super::files::file_error_mapper;

/// The folder of gaps beside an audit file.
pub(super) struct GapFolder(PathBuf);

impl GapFolder {
    pub(super) fn beside(audit_file: &Path) -> Self {
        Self(audit_file.with_added_extension("gaps"))
    }

    /// Stores a gap durably.
    pub(super) fn add(&self, epochs: &Range<u64>) -> Result<(), AuditError> {
        let path = self.path_of(&(epochs.start..=epochs.end.saturating_sub(1)));
        files::create_private_folders(&self.0)
            .and_then(|()| File::create(&path)?.sync_all())
            .and_then(|()| files::sync(&self.0))
            .and_then(|()| files::sync(files::folder_of(&self.0)))
            .map_err(file_error_mapper(&path))
    }

    /// Returns the unacknowledged gaps, oldest first.
    pub(super) fn list(&self) -> Result<Vec<RangeInclusive<u64>>, AuditError> {
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(file_error_mapper(&self.0))?,
        };

        let mut gaps = Vec::new();
        for entry in entries {
            let name = entry.map_err(file_error_mapper(&self.0))?.file_name();
            gaps.extend(name.to_str().and_then(parse_gap));
        }
        gaps.sort_by_key(|gap| (*gap.start(), *gap.end()));
        Ok(gaps)
    }

    /// Removes the gaps that lie wholly within `epochs`, and returns how many there were.
    pub(super) fn acknowledge(&self, epochs: RangeInclusive<u64>) -> Result<usize, AuditError> {
        let mut gaps = self.list()?;
        gaps.retain(|gap| epochs.contains(gap.start()) && epochs.contains(gap.end()));
        if gaps.is_empty() {
            return Err(AuditError::NoGap(self.0.clone(), epochs));
        }

        for gap in &gaps {
            fs::remove_file(self.path_of(gap)).map_err(file_error_mapper(&self.0))?;
        }
        files::sync(&self.0).map_err(file_error_mapper(&self.0))?;
        Ok(gaps.len())
    }

    fn path_of(&self, gap: &RangeInclusive<u64>) -> PathBuf {
        self.0.join(format!("{}-{}", gap.start(), gap.end()))
    }
}

fn parse_gap(name: &str) -> Option<RangeInclusive<u64>> {
    let (first, last) = name.split_once('-')?;
    Some(first.parse().ok()?..=last.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acknowledgement_covers_only_stored_gaps_within_its_epochs() {
        let folder = tempfile::tempdir().unwrap();
        let gaps = GapFolder::beside(&folder.path().join("audit.jsonl"));
        assert!(gaps.acknowledge(0..=u64::MAX).is_err());
        for epochs in [10..13, 2..5, 7..8, 7..8] {
            gaps.add(&epochs).unwrap();
        }

        assert_eq!(gaps.acknowledge(3..=11).unwrap(), 1);
        assert_eq!(gaps.list().unwrap(), [2..=4, 10..=12]);

        gaps.add(&(7..8)).unwrap();
        assert_eq!(gaps.list().unwrap().len(), 3, "a later finding is not covered");
    }
}
