//! Remembers the judge's recent answers. A restart, and so any change of settings, forgets them.
//! Spec: §11 "Pre-filter and judge"

use std::collections::VecDeque;

use messaging_core::ids::Hash;
use messaging_core::jcs;
use messaging_core::peer_text::PeerText;
use messaging_core::time::Mono;

use super::answer::MailJudgeAnswer;
use crate::store::judging::MailJudgeDecision;

const MAX_ENTRIES: usize = 1_000;
/// The longest output that is kept, in bytes.
const MAX_OUTPUT_BYTES: usize = 4_096;
const HOUR_MS: u64 = 3_600_000;

/// The command's outputs, oldest first.
#[derive(Debug, Default)]
pub(super) struct VerdictCache(VecDeque<CachedVerdict>);

#[derive(Debug)]
struct CachedVerdict {
    question_hash: Hash,
    output: PeerText,
    expires_at: Mono,
}

impl VerdictCache {
    /// Returns the output for a question, which has the side, both addresses and the text.
    pub(super) fn get(&self, question: &str, now: Mono) -> Option<&PeerText> {
        let hash = hash_of(question)?;
        let entry =
            self.0.iter().find(|entry| entry.question_hash == hash && entry.expires_at > now);
        entry.map(|entry| &entry.output)
    }

    /// Keeps an output, unless it is a hold or invalid.
    pub(super) fn insert(&mut self, question: &str, output: PeerText, now: Mono) {
        let Some(question_hash) = hash_of(question) else { return };
        let lifetime = match MailJudgeAnswer::parse(&output) {
            _ if output.as_untrusted().len() > MAX_OUTPUT_BYTES => return,
            Some(
                MailJudgeAnswer::Decide(MailJudgeDecision::Pass, ..)
                | MailJudgeAnswer::Redact(Some(_)),
            ) => 24 * HOUR_MS,
            Some(MailJudgeAnswer::Decide(MailJudgeDecision::Refuse, ..)) => HOUR_MS,
            _ => return,
        };

        if self.0.len() == MAX_ENTRIES {
            self.0.pop_front();
        }
        self.0.push_back(CachedVerdict { question_hash, output, expires_at: now.plus(lifetime) });
    }
}

pub(super) fn hash_of(question: &str) -> Option<Hash> {
    Some(jcs::canonical(&serde_json::Value::from(question)).ok()?.hash())
}
