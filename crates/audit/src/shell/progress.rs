//! Records the progress of `follow`: unaudited epochs, the saved map and the metrics file.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use messaging_core::time::Ms;
use messaging_runtime::{clock, files};
use tokio::time::Instant;

use super::args::AuditFollowArgs;
use super::error::AuditError;
use super::files::file_error_mapper;
use super::gaps::GapFolder;
use super::output::AuditPrinter;
use crate::{AuditedMap, DirectoryAuditor, TreeHeadSigners};

/// Saving writes every person, so it is rare. After a restart, the later epochs are read again.
const SAVE_INTERVAL: Duration = Duration::from_secs(3_600);

pub(super) struct AuditProgress {
    map_file: PathBuf,
    metrics_file: Option<PathBuf>,
    saved_at: Option<Instant>,
    completed_at: Ms,
    reported_gaps: usize,
    pub(super) gaps: GapFolder,
    is_stopped: bool,
}

impl AuditProgress {
    pub(super) fn new(follow: &AuditFollowArgs) -> Self {
        Self {
            map_file: follow.file.with_added_extension("map"),
            metrics_file: follow.metrics_file.clone(),
            saved_at: None,
            completed_at: Ms(0),
            reported_gaps: 0,
            gaps: GapFolder::beside(&follow.file),
            // A timer's next run must not end the alert about evidence.
            is_stopped: follow.once && follow.evidence.exists(),
        }
    }

    pub(super) fn load_map(
        &self,
        signers: &TreeHeadSigners,
    ) -> Result<Option<AuditedMap>, AuditError> {
        let path = &self.map_file;
        if !path.exists() {
            return Ok(None);
        }

        let text = fs::read(path).map_err(file_error_mapper(path))?;
        AuditedMap::read(&text, signers).map(Some).map_err(|_| AuditError::InvalidMap(path.clone()))
    }

    /// Stores and reports new gaps. Call it before the map is saved, so that a crash cannot hide one.
    pub(super) fn record_gaps(
        &mut self,
        auditor: &DirectoryAuditor,
        printer: AuditPrinter,
    ) -> Result<(), AuditError> {
        let found = auditor.unaudited_epochs();
        if found.len() == self.reported_gaps {
            return Ok(());
        }

        for epochs in found.iter().skip(self.reported_gaps) {
            self.gaps.add(epochs)?;
            printer.report_unaudited(epochs);
        }
        self.reported_gaps = found.len();
        self.saved_at = None;
        self.write_metrics()
    }

    /// Records that no further check will follow.
    pub(super) fn record_stop(&mut self) -> Result<(), AuditError> {
        self.is_stopped = true;
        self.write_metrics()
    }

    /// Records a check that found no evidence.
    pub(super) fn record_check(
        &mut self,
        auditor: &DirectoryAuditor,
        is_complete: bool,
    ) -> Result<(), AuditError> {
        if is_complete {
            self.completed_at = clock::wall();
        }
        self.write_metrics()?;

        if let Some(map) = auditor.map()
            && self.saved_at.is_none_or(|time| time.elapsed() >= SAVE_INTERVAL)
        {
            let path = &self.map_file;
            let text = serde_json::to_vec(map).map_err(|_| AuditError::InvalidMap(path.clone()))?;
            files::replace(path, &text).map_err(file_error_mapper(path))?;
            self.saved_at = Some(Instant::now());
        }
        Ok(())
    }

    /// Replaces the metrics file, with the default permissions because another user reads it.
    pub(super) fn write_metrics(&self) -> Result<(), AuditError> {
        let Some(path) = &self.metrics_file else { return Ok(()) };
        let text = format!(
            "audit_completed_timestamp_seconds {}\naudit_gaps_total {}\n\
             audit_unacknowledged_gaps {}\naudit_stopped {}\n",
            self.completed_at.0 / 1_000,
            self.reported_gaps,
            self.gaps.list()?.len(),
            u8::from(self.is_stopped),
        );

        let partial_path = path.with_extension("part");
        fs::write(&partial_path, text)
            .and_then(|()| fs::rename(&partial_path, path))
            .map_err(file_error_mapper(path))
    }
}
