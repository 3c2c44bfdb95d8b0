//! Tracks the runs that answer shares' questions.
//! Spec: §11 "Shares"

use std::collections::BTreeMap;

use messaging_core::ids::Ulid;
use messaging_core::time::Mono;
use messaging_store::{PendingEffects, StoreReader};

use crate::store::sessions::SessionId;
use crate::store::shares;
use crate::turn::ctx::TurnContext;
use crate::turn::input::DaemonEffect;
use crate::turn::share_job::ShareJobResult;

/// The runs in progress. They end with the daemon, and the next one starts them again from the queue.
#[derive(Debug, Default)]
pub(crate) struct ShareRuns {
    pub(crate) running: BTreeMap<SessionId, ShareRun>,
    /// Whether the queue may have changed.
    pub(crate) is_due: bool,
    /// The results by question, until they are committed. A failed write then costs no second run.
    pub(crate) results: BTreeMap<Ulid, ShareJobResult>,
    /// The runs that the open batch stops.
    stopping: Vec<Ulid>,
    /// The runs to stop after a batch whose effects may be lost.
    abandoned: Vec<Ulid>,
}

/// One attempt to answer a question.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShareRun {
    pub(crate) id: Ulid,
    pub(crate) question: Ulid,
    pub(crate) deadline: Mono,
    /// Whether the batch that started it was committed.
    pub(crate) is_committed: bool,
}

impl ShareRuns {
    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.running.values().map(|run| run.deadline).min()
    }

    /// Stops a share's run, whose output is then ignored.
    pub(crate) fn stop(&mut self, cx: &mut TurnContext<'_, '_>, share: SessionId) {
        self.is_due = true;
        if let Some(run) = self.running.remove(&share) {
            self.stopping.push(run.id);
            cx.emit(DaemonEffect::StopShareRun(run.id));
        }
    }

    /// Forgets the runs that may never have started. The next sweep starts them again.
    pub(crate) fn store_failed(&mut self) {
        self.abandoned.append(&mut self.stopping);
        self.abandoned
            .extend(self.running.extract_if(.., |_, run| !run.is_committed).map(|(_, run)| run.id));
        self.is_due = false;
    }

    /// Stops the abandoned runs, and forgets the results that are stored.
    pub(crate) fn after_batch(
        &mut self,
        rows: &StoreReader<'_>,
        out: &mut PendingEffects<DaemonEffect>,
    ) {
        self.stopping.clear();
        for run in self.abandoned.drain(..) {
            out.push(DaemonEffect::StopShareRun(run));
        }
        for run in self.running.values_mut() {
            run.is_committed = true;
        }

        if !self.results.is_empty()
            && let Ok(unanswered) = shares::unanswered(rows)
        {
            self.results.retain(|question, _| unanswered.iter().any(|item| item.id == *question));
        }
    }
}
