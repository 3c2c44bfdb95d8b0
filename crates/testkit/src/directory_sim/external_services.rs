//! A directory's external dependencies: an account service with its keys and deletion feed, and the
//! witness file.

use crate::directory;
use crate::rng::SimRng;
use messaging_core::directory::testing::Issuer;
use messaging_core::directory::{InOrder, WitnessLine};
use messaging_relay_engine::{AccountFeedResponse, BackgroundJobResult, RelayBackgroundJob};
use serde_json::{Value, json};

pub(super) use messaging_core::directory::testing::{ISSUER, RESOURCE};

/// The state outside the directory's process, which survives restarts.
#[derive(Default)]
pub(super) struct DirectorySimServices {
    /// Whether the account service is down.
    pub(super) down: bool,
    /// Whether writes to the witness file fail.
    pub(super) witness_fails: bool,
    /// Whether the deletion feed works correctly and sends each deletion only once.
    pub(super) calm: bool,
    pub(super) witness: Vec<WitnessLine>,
    /// The accounts that were deleted, in order.
    pub(super) deleted: Vec<String>,
    /// The number of times that the account service has rotated its key.
    renewed: usize,
}

impl DirectorySimServices {
    /// Rotates the account service's signing key.
    pub(super) fn renew_key(&mut self) {
        self.renewed += 1;
    }

    /// Returns the issuer with the current key.
    pub(super) fn issuer(&self) -> Issuer {
        directory::issuer(self.renewed)
    }

    /// Returns every key that the account service has ever had, as a verifier would fetch them.
    pub(super) fn keys(&self) -> Value {
        directory::key_set(self.renewed)
    }

    /// Runs a job that the directory's engine requested, and returns its result.
    pub(super) fn run(&mut self, job: RelayBackgroundJob, rng: &mut SimRng) -> BackgroundJobResult {
        match job {
            RelayBackgroundJob::Keys(document) => {
                let text = self.keys().to_string().into_bytes();
                BackgroundJobResult::Keys { document, text: (!self.down).then_some(text) }
            }
            RelayBackgroundJob::Feed(ask) => {
                BackgroundJobResult::Feed(self.feed(ask.cursor.as_deref(), rng))
            }
            RelayBackgroundJob::Witness(_) if self.witness_fails => {
                BackgroundJobResult::Witness(false)
            }
            other => directory::answer(other, &mut self.witness, &InOrder),
        }
    }

    /// Returns a page of at most two deletions. The feed may repeat entries, lose its cursor or be
    /// down.
    fn feed(&self, cursor: Option<&str>, rng: &mut SimRng) -> AccountFeedResponse {
        let mut at: usize = cursor.and_then(|cursor| cursor.parse().ok()).unwrap_or(0);
        if self.down {
            return AccountFeedResponse::Failed;
        }
        if !self.calm {
            match rng.below(10) {
                0 => return AccountFeedResponse::CursorExpired,
                1 => return AccountFeedResponse::Unauthorized,
                2 => at = at.saturating_sub(2),
                _ => {}
            }
        }
        let page: Vec<Value> = self
            .deleted
            .iter()
            .skip(at)
            .take(2)
            .map(|account| {
                json!({"kind": "account.deleted", "iss": ISSUER, "sub": format!("acc_{account}")})
            })
            .collect();
        let next = at + page.len();
        let page =
            json!({"events": page, "cursor": next.to_string(), "more": next < self.deleted.len()});
        AccountFeedResponse::Page(page.to_string().into_bytes())
    }
}
