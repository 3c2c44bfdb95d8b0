//! Tracks a run's tasks: requester, executor, parent task, and the results that the executor's
//! daemon accepted.

use serde_json::Value;
use std::collections::BTreeMap;

/// One task that an agent asked another to do.
#[derive(Clone, Debug)]
pub(super) struct SimTask {
    /// The index of the request in the message ledger.
    pub(super) request: usize,
    /// The agent that received the request.
    pub(super) executor: usize,
    /// The executor's address, as reported to the requester.
    pub(super) asked_of: String,
    /// The task's ID, once a client has seen it.
    pub(super) id: Option<String>,
    /// The task that this one was delegated from.
    pub(super) parent: Option<usize>,
    pub(super) delegation: RequestedDelegation,
    /// Results that the executor asked its daemon to send, in order.
    pub(super) pieces: Vec<SimArtifactChunk>,
    /// The delegation chain, as reported to the executor.
    pub(super) chain: Value,
    /// The last state reported to the executor.
    pub(super) state: String,
    /// The terminal state that an agent has seen, by its role.
    pub(super) ended: BTreeMap<String, String>,
    /// Reports made so far.
    pub(super) reports: u32,
    /// Whether the executor has a step scheduled.
    pub(super) planned: bool,
    /// Whether the requester has an answer or a correction scheduled.
    pub(super) answering: bool,
}

/// The limits that a delegation requests, which may narrow its parent's or try to widen them.
#[derive(Clone, Debug, Default)]
pub(super) struct RequestedDelegation {
    pub(super) scope: Option<Vec<&'static str>>,
    pub(super) max_depth: Option<u64>,
}

/// A result, or a piece of one.
#[derive(Clone, Debug)]
pub(super) struct SimArtifactChunk {
    pub(super) artifact: String,
    /// The text, which is the report's number.
    pub(super) text: String,
    /// Whether this piece replaces the artifact's earlier pieces.
    pub(super) replaces: bool,
    pub(super) fate: ChunkAcceptance,
}

/// Whether the daemon accepted a piece.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChunkAcceptance {
    Yes,
    No,
    /// The answer was lost, or was `internal`.
    Perhaps,
}

/// Every task of a run.
#[derive(Debug, Default)]
pub(super) struct SimTaskTracker {
    all: Vec<SimTask>,
    by_token: BTreeMap<String, usize>,
    by_id: BTreeMap<String, usize>,
}

impl SimTaskTracker {
    pub(super) fn add(
        &mut self,
        token: &str,
        request: usize,
        executor: usize,
        parent: Option<usize>,
        delegation: RequestedDelegation,
    ) -> usize {
        self.all.push(SimTask {
            request,
            executor,
            asked_of: String::new(),
            id: None,
            parent,
            delegation,
            pieces: Vec::new(),
            ended: BTreeMap::new(),
            chain: Value::Null,
            state: String::new(),
            reports: 0,
            planned: false,
            answering: false,
        });
        self.by_token.insert(token.to_owned(), self.all.len() - 1);
        self.all.len() - 1
    }

    pub(super) fn all(&self) -> &[SimTask] {
        &self.all
    }

    pub(super) fn get(&self, job: usize) -> Option<&SimTask> {
        self.all.get(job)
    }

    pub(super) fn get_mut(&mut self, job: usize) -> Option<&mut SimTask> {
        self.all.get_mut(job)
    }

    /// Records a task's ID.
    pub(super) fn set_id(&mut self, job: usize, id: &str) {
        if let Some(held) = self.all.get_mut(job) {
            held.id = Some(id.to_owned());
            self.by_id.insert(id.to_owned(), job);
        }
    }

    /// Returns the job for a task record that a client received.
    pub(super) fn of_record(&mut self, record: &Value) -> Option<usize> {
        let id = record["id"].as_str()?;
        if let Some(job) = self.by_id.get(id) {
            return Some(*job);
        }
        let token = record["title"].as_str()?.split(' ').next()?;
        let job = *self.by_token.get(token)?;
        self.set_id(job, id);
        Some(job)
    }
}

impl SimTask {
    /// Whether the chain may be extended to `address` as requested: with no wider scope, no greater
    /// depth and no cycle.
    pub(super) fn allows(&self, delegation: &RequestedDelegation, address: &str) -> bool {
        let max_depth = self.chain["maxDepth"].as_u64().unwrap_or_default();
        let depth = self.chain["depth"].as_u64().unwrap_or_default();
        let is_narrow = match (&delegation.scope, self.chain["scope"].as_array()) {
            (Some(wished), Some(held)) => {
                wished.iter().all(|label| held.iter().any(|known| known == label))
            }
            _ => true,
        };
        let bound = delegation.max_depth.unwrap_or(max_depth);
        let passed = self.chain["addresses"]
            .as_array()
            .is_some_and(|passed| passed.iter().any(|known| known.as_str() == Some(address)));
        is_narrow && bound <= max_depth && depth < bound && !passed
    }

    /// Checks the results stored on the executor's device, and returns a violation if there is one.
    pub(super) fn check_results(&self, kept: &[(String, String)]) -> Option<String> {
        let sent = |text: &str| self.pieces.iter().position(|piece| piece.text == text);
        for (artifact, text) in kept {
            let Some(at) = sent(text) else { return Some(format!("{text} was never sent")) };
            let replaced = self.pieces.iter().skip(at + 1).any(|later| {
                later.artifact == *artifact && later.replaces && later.fate == ChunkAcceptance::Yes
            });
            if replaced
                || self.pieces.get(at).is_some_and(|piece| piece.fate == ChunkAcceptance::No)
            {
                return Some(format!("{text} should not be there"));
            }
        }
        for (at, piece) in self.pieces.iter().enumerate() {
            let may_be_gone = self.pieces.iter().skip(at + 1).any(|later| {
                later.artifact == piece.artifact
                    && later.replaces
                    && later.fate != ChunkAcceptance::No
            });
            let is_there = kept.iter().any(|(_, text)| *text == piece.text);
            if piece.fate == ChunkAcceptance::Yes && !is_there && !may_be_gone {
                return Some(format!("{} is lost", piece.text));
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn job() -> SimTask {
        let mut jobs = SimTaskTracker::default();
        jobs.add("m1", 0, 1, None, RequestedDelegation::default());
        jobs.all.remove(0)
    }

    #[test]
    fn a_chain_goes_on_when_it_narrows() {
        let mut job = job();
        job.chain =
            json!({"addresses": ["a/x@1", "b/x@2"], "depth": 1, "maxDepth": 2, "scope": ["read"]});
        let delegation = |scope: &[&'static str], max_depth| RequestedDelegation {
            scope: Some(scope.to_vec()),
            max_depth,
        };
        assert!(job.allows(&RequestedDelegation::default(), "c/x@3"));
        assert!(job.allows(&delegation(&[], Some(2)), "c/x@3"));
        assert!(!job.allows(&delegation(&["write"], None), "c/x@3"));
        assert!(!job.allows(&delegation(&["read"], Some(3)), "c/x@3"));
        assert!(!job.allows(&delegation(&["read"], Some(1)), "c/x@3"));
        assert!(!job.allows(&RequestedDelegation::default(), "a/x@1"));
    }

    #[test]
    fn results_that_are_lost_or_stale_are_found() {
        let mut job = job();
        for (text, replaces, fate) in [
            ("1", true, ChunkAcceptance::Yes),
            ("2", false, ChunkAcceptance::Perhaps),
            ("3", false, ChunkAcceptance::No),
            ("4", true, ChunkAcceptance::Perhaps),
        ] {
            job.pieces.push(SimArtifactChunk {
                artifact: "a".into(),
                text: text.into(),
                replaces,
                fate,
            });
        }
        let check = |texts: &[&str]| {
            let kept: Vec<_> =
                texts.iter().map(|text| ("a".to_owned(), (*text).to_owned())).collect();
            job.check_results(&kept)
        };
        assert_eq!(check(&["1"]), None);
        assert_eq!(check(&["1", "2"]), None);
        assert_eq!(check(&["4"]), None);
        assert!(check(&["3"]).is_some());
        assert!(check(&["9"]).is_some());
        job.pieces[3].fate = ChunkAcceptance::Yes;
        assert!(check_of(&job, &["1"]).is_some());
        job.pieces[3].fate = ChunkAcceptance::No;
        assert!(check_of(&job, &["2"]).is_some());
    }

    fn check_of(job: &SimTask, texts: &[&str]) -> Option<String> {
        let kept: Vec<_> = texts.iter().map(|text| ("a".to_owned(), (*text).to_owned())).collect();
        job.check_results(&kept)
    }
}
