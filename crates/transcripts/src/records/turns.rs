//! Tracks which turn each turn follows. After a rewind, two turns follow the same one, and the model has only one of them.
//! Spec: §11 "Answers"

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher as _};

/// How many records' turns are remembered. A rewind to an older record is not noticed.
const MAX_RECORDS: usize = 500_000;

/// A turn: one request, and all that followed up to the next. Turn 0 has what came before the first request.
pub(crate) type TurnId = usize;

#[derive(Debug)]
pub(crate) struct TurnTree {
    /// The turn before each turn.
    parents: Vec<TurnId>,
    current: TurnId,
    /// The turn in which the current file began.
    first: TurnId,
    /// The turn of each record, by a hash of its id.
    records: BTreeMap<u64, TurnId>,
}

impl Default for TurnTree {
    fn default() -> Self {
        Self { parents: vec![0], current: 0, first: 0, records: BTreeMap::new() }
    }
}

impl TurnTree {
    pub(crate) const fn current(&self) -> TurnId {
        self.current
    }

    pub(super) fn begin(&mut self) {
        self.parents.push(self.current);
        self.current = self.parents.len() - 1;
    }

    /// Drops the latest turns.
    pub(super) fn rewind(&mut self, count: usize) {
        let earlier = self.ancestors(self.current).nth(count);
        self.current = earlier.unwrap_or_default();
    }

    /// Drops all turns of the current file.
    pub(super) const fn restart(&mut self) {
        self.current = self.first;
    }

    /// Keeps the turns so far, whatever the next file retracts.
    pub(crate) const fn begin_file(&mut self) {
        self.first = self.current;
    }

    /// Continues in the turn of an earlier record, if that is known.
    pub(super) fn continue_after(&mut self, record: &str) {
        self.current = self.records.get(&hash(record)).copied().unwrap_or(self.current);
    }

    pub(super) fn add_record(&mut self, record: &str) {
        if self.records.len() >= MAX_RECORDS {
            self.records.clear();
        }
        self.records.insert(hash(record), self.current);
    }

    /// Lists the turns that the model had in a turn, and those that followed it. Of several continuations, the last counts.
    pub(crate) fn branch_through(&self, turn: TurnId) -> BTreeSet<TurnId> {
        let mut descendants = BTreeSet::from([turn]);
        for later in turn + 1..self.parents.len() {
            if descendants.contains(&self.parents[later]) {
                descendants.insert(later);
            }
        }

        let newest = descendants.last().copied().unwrap_or(turn);
        let last = if descendants.contains(&self.current) { self.current } else { newest };
        self.ancestors(last).collect()
    }

    fn ancestors(&self, turn: TurnId) -> impl Iterator<Item = TurnId> {
        std::iter::successors(Some(turn), |turn| (*turn > 0).then(|| self.parents[*turn]))
    }
}

fn hash(record: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(record.as_bytes());
    hasher.finish()
}
