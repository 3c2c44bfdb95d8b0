//! Keeps the judge's failure until its next verdict, so that a restart does not hide it.
//! Spec: §11 "Pre-filter and judge"

use messaging_core::ids::Hash;
use messaging_ipc::shapes::JudgeFailure;
use messaging_store::{StoreError, StoreReader, StoreTx};
use serde::{Deserialize, Serialize};

use super::cache::hash_of;
use crate::config::MailJudgeConfig;
use crate::store::kv;

#[derive(Serialize, Deserialize)]
struct StoredJudgeFailure {
    /// Only a hash is stored, because the command's arguments may hold a token.
    command_hash: Option<Hash>,
    count: u64,
    outcome: String,
}

fn command_hash(judge: &MailJudgeConfig) -> Option<Hash> {
    hash_of(&judge.argv.as_ref()?.join("\0"))
}

/// Returns the failure of the configured command. That of an earlier command does not count.
pub(crate) fn current(
    view: &StoreReader<'_>,
    judge: &MailJudgeConfig,
) -> Result<Option<JudgeFailure>, StoreError> {
    let stored: Option<StoredJudgeFailure> =
        kv::get(view, kv::JUDGE_FAILURE)?.and_then(|text| serde_json::from_str(&text).ok());

    Ok(stored.filter(|stored| stored.command_hash == command_hash(judge)).map(|stored| {
        JudgeFailure {
            count: stored.count,
            outcome: stored.outcome,
            stops_messages: judge.fails_closed && judge.enforces,
        }
    }))
}

/// Counts one more message without a verdict.
pub(super) fn record(
    tx: &mut StoreTx<'_>,
    judge: &MailJudgeConfig,
    outcome: &str,
) -> Result<(), StoreError> {
    let stored = StoredJudgeFailure {
        command_hash: command_hash(judge),
        count: current(tx, judge)?.map_or(0, |failure| failure.count) + 1,
        outcome: outcome.to_owned(),
    };
    kv::set(tx, kv::JUDGE_FAILURE, &serde_json::to_string(&stored).map_err(|_| StoreError::Other)?)
}

pub(super) fn clear(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    kv::delete(tx, kv::JUDGE_FAILURE)
}
