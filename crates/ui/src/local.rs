//! Adds to an overview what the daemon does not know: tau's contact requests, and what git says.

use std::collections::HashMap;
use std::path::PathBuf;
use std::time::Duration;

use messaging_core::ids::Ulid;
use messaging_harness::collision::Inspector;
use tokio::time::Instant;

use crate::overview::Overview;
use crate::workers;

/// The time between two checks of whether unmerged work has been merged.
const CHECK_MERGES: Duration = Duration::from_secs(5);

/// A home's files and worktrees, with what was last found in them.
#[derive(Debug)]
pub(crate) struct Local {
    home: PathBuf,
    /// Whether each ended worker has unmerged work, by task.
    unmerged: HashMap<Ulid, bool>,
    check_merges_at: Instant,
}

impl Local {
    pub(crate) fn new(home: PathBuf) -> Self {
        Self { home, unmerged: HashMap::new(), check_merges_at: Instant::now() }
    }

    /// Returns when to look again, if there is unmerged work. The daemon is not told about a merge.
    pub(crate) fn next_check(&self) -> Option<Instant> {
        self.unmerged.values().any(|is_unmerged| *is_unmerged).then_some(self.check_merges_at)
    }

    pub(crate) fn invalidate(&mut self) {
        self.check_merges_at = Instant::now();
    }

    /// Adds the needs that the daemon does not know.
    pub(crate) async fn add_needs(&mut self, overview: &mut Overview) {
        overview.read_tau(&self.home);

        let all = overview.attention.workers.clone();
        let has_ended =
            all.iter().any(|it| it.result.is_some() && !self.unmerged.contains_key(&it.task));
        if has_ended || (!all.is_empty() && self.check_merges_at <= Instant::now()) {
            let known = std::mem::take(&mut self.unmerged);
            let checked = workers::apart(move || Ok(workers::check_unmerged(&all, &known)));
            self.unmerged = checked.await.unwrap_or_default();
            self.check_merges_at = Instant::now() + CHECK_MERGES;
        }

        self.unmerged.retain(|task, _| overview.worker_of_task(*task).is_some());
        overview.unmerged =
            self.unmerged.iter().filter(|(_, it)| **it).map(|(task, _)| *task).collect();
    }
}

/// Drops the overlapping edits that were committed or undone.
pub(crate) async fn check_overlaps(overview: &mut Overview) {
    let mut edits = std::mem::take(&mut overview.attention.overlaps);
    if !edits.is_empty() {
        let uncommitted = workers::apart(move || {
            Inspector::start().retain_uncommitted(&mut edits);
            Ok(edits)
        });
        overview.attention.overlaps = uncommitted.await.unwrap_or_default();
    }
}
