//! Tracks the runs that answer shares' questions.
//! Spec: §11 "Shares"

use std::collections::BTreeMap;

use messaging_core::ids::Ulid;
use messaging_core::time::Mono;

use crate::store::sessions::SessionId;
use crate::turn::ctx::TurnContext;
use crate::turn::input::DaemonEffect;

/// The runs in progress. They end with the daemon, and the next one starts them again from the queue.
#[derive(Debug, Default)]
pub(crate) struct ShareRuns {
    pub(crate) running: BTreeMap<SessionId, ShareRun>,
    /// Whether the queue may have changed.
    pub(crate) is_due: bool,
}

/// One attempt to answer a question.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShareRun {
    pub(crate) id: Ulid,
    pub(crate) question: Ulid,
    pub(crate) deadline: Mono,
}

impl ShareRuns {
    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.running.values().map(|run| run.deadline).min()
    }

    /// Stops a share's run, whose output is then ignored.
    pub(crate) fn stop(&mut self, cx: &mut TurnContext<'_, '_>, share: SessionId) {
        self.is_due = true;
        if let Some(run) = self.running.remove(&share) {
            cx.emit(DaemonEffect::StopShareRun(run.id));
        }
    }
}
