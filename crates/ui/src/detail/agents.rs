//! Writes an agent's turns, and a worker's report, output and patch.

use messaging_core::ids::{SessionName, Ulid};
use messaging_ipc::shapes::TurnRole;
use messaging_worker::{ChangesByFile, WorkerAwaitingReview, WorkerRunRecord};

use super::DetailPaneWriter;
use crate::patch;
use crate::theme::{BAD, DIM, PLAIN, WARN};

/// The number of lines of a worker's output that are shown below its details.
const LAST_LINES: usize = 12;
/// How many changed files, and how much of a single file's patch, are shown below them.
const LISTED_FILES: usize = 200;
const SHORT_PATCH_BYTES: usize = 20_000;

impl DetailPaneWriter<'_> {
    pub(super) fn write_turns(&mut self, name: &SessionName) {
        for turn in self.overview.attention.turns.get(name).into_iter().flatten() {
            self.write_heading(if turn.role == TurnRole::User { "Prompt" } else { "Answer" });
            self.write_quote(turn.text.as_untrusted());
        }
    }

    /// Writes an ended worker's report and refused calls.
    pub(super) fn write_worker_report(&mut self, task: Ulid) -> String {
        let Some(waiting @ WorkerAwaitingReview { record, facts, .. }) =
            self.overview.worker_awaiting_review(task)
        else {
            return "Work".to_owned();
        };
        let WorkerRunRecord { worker, observed, .. } = record;
        self.write_optional_field("Task", Some(&worker.title));
        self.write_field("Request", &facts.request_link_or_branch().unwrap_or_default(), PLAIN);
        let (earlier_output, last_output) = facts.check_output_parts().unwrap_or_default();
        self.write_section("The check failed", last_output);
        if let Some(result) = &worker.result {
            if result.exit != Some(0) {
                self.write_field("Worker", &result.summary(), WARN);
            }
            self.write_section("Report", &record.last_report());
            self.write_section("Errors", result.stderr.as_untrusted());
        }

        self.write_field("Problem", observed.error.as_deref().unwrap_or_default(), BAD);
        for (heading, sample, style) in [
            ("Refused calls", &observed.refused, WARN),
            ("Failed calls", &observed.failed, WARN),
            ("Not on its branch", &observed.outside, WARN),
        ] {
            if sample.total > 0 {
                self.write_heading(&format!("{heading}: {}", sample.total));
                for item in &sample.items {
                    self.write_styled_quote(item, style);
                }
            }
        }
        self.write_section("Earlier output of the check", earlier_output);
        for run in record.earlier.iter().rev() {
            self.write_section("Report of an earlier run", run.report.as_untrusted());
        }
        format!("Worker {}: {}", record.handle(), waiting.label())
    }

    fn write_section(&mut self, heading: &str, text: &str) {
        if !text.is_empty() {
            self.write_heading(heading);
            self.write_quote(text.trim_end());
        }
    }

    /// Writes a worker's output. If it is alone in the pane, all of it is written and its end stays
    /// in view.
    pub(super) fn write_output(&mut self, task: Ulid, text: &str, is_alone: bool) {
        self.write_heading("Output");
        let start_line = self.document.lines.len();
        let skipped_lines =
            if is_alone { 0 } else { text.lines().count().saturating_sub(LAST_LINES) };
        for line in text.lines().skip(skipped_lines) {
            self.write_quote(line);
        }
        if text.is_empty() {
            self.write_prose("None yet.", DIM);
        }
        if is_alone {
            self.document.messages.push((task, start_line..self.document.lines.len()));
        }
    }

    /// Lists the changed files. A single file's patch follows, unless it is long.
    pub(super) fn write_changed_files(&mut self, changes: &ChangesByFile) {
        self.write_heading(&format!("Files: {}", changes.files.len()));
        let listed_files = changes.files.iter().take(LISTED_FILES);
        self.document.lines.extend(listed_files.map(|file| patch::file_row(file, self.width)));
        self.write_blank_line();

        if changes.files.len() <= 1 && changes.patch.len() <= SHORT_PATCH_BYTES {
            self.document.lines.extend(patch::render_patch(changes, "", self.width).0);
        } else {
            for text in &changes.unshown {
                self.write_prose(text, WARN);
            }
            self.write_prose("Press v to review them.", DIM);
        }
    }
}
