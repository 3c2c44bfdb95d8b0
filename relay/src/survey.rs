//! What the owner says of itself when it is asked: its counters, and whether the store answers.
//! Spec: §7 "HTTP" `store_closed`

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use messaging_relay_engine::{Gauges, Metrics};
use messaging_store::FileBytes;
use tokio::time::timeout;

use crate::inbox::Inbox;

/// How things stand, as the owner saw it between two turns.
#[derive(Clone, Debug, Default)]
pub(crate) struct Survey {
    /// What it has counted.
    pub(crate) counts: Metrics,
    /// What stands now.
    pub(crate) gauges: Gauges,
    /// What the store answered, when it did.
    pub(crate) store: Option<StoreSurvey>,
}

/// What the store says.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StoreSurvey {
    /// How long the oldest envelope has waited, ms.
    pub(crate) oldest_ms: u64,
    /// The database's file.
    pub(crate) file: FileBytes,
    /// Its write-ahead log, bytes.
    pub(crate) log_bytes: u64,
}

/// Asks the owner, and remembers what it said last.
pub(crate) struct Surveyor {
    inbox: Inbox,
    last: Mutex<Last>,
}

struct Last {
    asked: Option<Instant>,
    answers: bool,
    survey: Arc<Survey>,
}

/// An owner that says nothing for so long waits for its disk.
const PATIENCE: Duration = Duration::from_secs(2);
/// Strangers may ask for readiness: the owner is asked once in so long.
const FRESH: Duration = Duration::from_secs(1);

impl Surveyor {
    pub(crate) fn new(inbox: Inbox) -> Self {
        // Nobody could ask before the store had been loaded.
        let last = Last { asked: None, answers: true, survey: Arc::default() };
        Self { inbox, last: Mutex::new(last) }
    }

    /// Whether the store answers, or did within the last second.
    pub(crate) async fn store_answers(&self) -> bool {
        {
            let mut last = self.lock();
            if last.asked.is_some_and(|asked| asked.elapsed() < FRESH) {
                return last.answers;
            }
            last.asked = Some(Instant::now());
        }
        self.ask().await.1
    }

    /// How things stand now, or stood when the owner last said so; and whether the store answers.
    pub(crate) async fn ask(&self) -> (Arc<Survey>, bool) {
        let answer = match self.inbox.survey() {
            Ok(answer) => timeout(PATIENCE, answer).await.ok().and_then(Result::ok),
            Err(_) => None,
        };
        let mut last = self.lock();
        last.asked = Some(Instant::now());
        last.answers = answer.as_ref().is_some_and(|survey| survey.store.is_some());
        if let Some(survey) = answer {
            last.survey = Arc::new(survey);
        }
        (Arc::clone(&last.survey), last.answers)
    }

    fn lock(&self) -> MutexGuard<'_, Last> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
