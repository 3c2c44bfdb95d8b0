//! The auditor's copy of the whole map, and the rules by which a person's state may change.
//! Spec: §15.4, §15.10 "The change feed"

use std::collections::BTreeMap;
use std::ops::Range;

use messaging_core::code::Failure;
use messaging_core::directory::{
    CommittedPerson, EpochProof, KeysStatement, MapKey, PersonHead, PersonMap, TreeHead,
};
use messaging_core::ids::HostedPerson;
use messaging_core::limits::CLOCK_SKEW_MS;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::changes::FeedPersonState;
use crate::evidence::{DirectoryMisbehavior, PersonCommitment, check_successor, is_rollback};
use crate::realm::TreeHeadSigners;

pub(crate) type PersonStates = BTreeMap<HostedPerson, FeedPersonState>;

/// A map whose root the auditor recomputed, with the tree head that signs it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SignedMap {
    pub(crate) sth: TreeHead,
    head: EpochProof,
    #[serde(skip)]
    pub(crate) tree: PersonMap,
}

impl SignedMap {
    /// Applies changes to a map. Returns `None` unless that gives the epoch's root.
    pub(crate) fn recompute(
        base: &PersonMap,
        changes: &PersonStates,
        sth: TreeHead,
        head: EpochProof,
    ) -> Option<Self> {
        let leaves =
            changes.iter().map(|(person, state)| Some((MapKey::of(person), state.digest().ok()?)));
        let tree = base.update(leaves.collect::<Option<Vec<_>>>()?).map;
        (tree.root() == head.leaf.map_root).then_some(Self { sth, head, tree })
    }

    /// Proves a person's state or absence. Returns `None` if only the state's hash is known.
    fn prove(
        &self,
        person: &HostedPerson,
        state: Option<&FeedPersonState>,
    ) -> Option<Box<PersonCommitment>> {
        let committed =
            state.map_or(Some(CommittedPerson::Absent {}), FeedPersonState::to_committed)?;
        let map_proof = self.tree.prove(&MapKey::of(person));
        let person = PersonHead { person: person.clone(), map_proof, committed };
        Some(Box::new(PersonCommitment { sth: self.sth.clone(), head: self.head.clone(), person }))
    }
}

/// The last statement of a device that left the map. The feed has no log entries, so the auditor
/// assumes a removal, and keeps the proofs in case the device returns.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct RemovedStatement {
    statement: KeysStatement,
    present: Box<PersonCommitment>,
    absent: Box<PersonCommitment>,
}

/// A state that was served as a hash alone, which only a later tombstone justifies.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct ClaimedErasure {
    epoch: u64,
    deadline: Ms,
}

/// A state that the directory showed in full, with its proof.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct ShownState {
    state: FeedPersonState,
    proof: Box<PersonCommitment>,
}

/// Every person's state at the last audited epoch. It is saved as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AuditedMap {
    pub(crate) signed: SignedMap,
    /// The first epoch that has not been examined.
    pub(crate) next_epoch: u64,
    persons: PersonStates,
    removed: BTreeMap<HostedPerson, Vec<RemovedStatement>>,
    erasures: BTreeMap<HostedPerson, ClaimedErasure>,
    /// The last full state of each person who is now a hash alone. Their next one must follow it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    last_shown: BTreeMap<HostedPerson, ShownState>,
}

impl AuditedMap {
    /// Starts from a first snapshot.
    pub(crate) fn new(signed: SignedMap, persons: PersonStates, now: Ms) -> Self {
        let mut map = Self {
            signed: signed.clone(),
            next_epoch: 0,
            persons: BTreeMap::new(),
            removed: BTreeMap::new(),
            erasures: BTreeMap::new(),
            last_shown: BTreeMap::new(),
        };
        map.apply(signed, persons, now);
        map
    }

    /// Parses a saved map, and verifies it against its tree head. Cost: 250 hashes per person.
    ///
    /// Errors: the file is damaged, or belongs to another directory.
    pub fn read(text: &[u8], signers: &TreeHeadSigners) -> Result<Self, Failure> {
        let map: Self = serde_json::from_slice(text).map_err(|_| Failure::invalid("map"))?;
        let SignedMap { sth, head, tree } = map.signed;
        if sth.realm != *signers.realm() {
            return Err(Failure::invalid("map.realm"));
        }
        sth.verify_last(&head)?;

        let signed = SignedMap::recompute(&tree, &map.persons, sth, head);
        Ok(Self { signed: signed.ok_or(Failure::invalid("map.root"))?, ..map })
    }

    /// Returns the number of persons, including erased ones.
    #[must_use]
    pub fn person_count(&self) -> usize {
        self.persons.len()
    }

    /// Returns the last epoch that was examined and does not wait for a tombstone.
    #[must_use]
    pub fn audited_epoch(&self) -> u64 {
        self.erasures
            .values()
            .map(|erasure| erasure.epoch)
            .fold(self.next_epoch, u64::min)
            .saturating_sub(1)
    }

    /// Checks that nobody goes back to an earlier state, or is missing from a snapshot.
    pub(crate) fn check(
        &self,
        next: &SignedMap,
        changes: &PersonStates,
        is_snapshot: bool,
    ) -> Result<(), Box<DirectoryMisbehavior>> {
        let affected = if is_snapshot { &self.persons } else { changes };
        for person in affected.keys() {
            self.check_person(next, person, changes.get(person))?;
        }
        Ok(())
    }

    fn last_shown_state(&self, person: &HostedPerson) -> Option<ShownState> {
        let state = self.persons.get(person)?;
        match self.signed.prove(person, Some(state)) {
            Some(proof) => Some(ShownState { state: state.clone(), proof }),
            None => self.last_shown.get(person).cloned(),
        }
    }

    fn check_person(
        &self,
        next: &SignedMap,
        person: &HostedPerson,
        state: Option<&FeedPersonState>,
    ) -> Result<(), Box<DirectoryMisbehavior>> {
        if self.persons.get(person) == state {
            return Ok(());
        }
        let Some(ShownState { state: previous, proof: earlier }) = self.last_shown_state(person)
        else {
            return Ok(());
        };
        let Some(later) = next.prove(person, state) else { return Ok(()) };
        check_successor(&earlier, &later)?;

        let removed = self.removed.get(person).map_or(&[][..], Vec::as_slice);
        for served in state.iter().flat_map(|state| state.statements()) {
            let current = previous.statements().iter().map(|statement| (statement, &earlier));
            let mut known =
                current.chain(removed.iter().map(|removal| (&removal.statement, &removal.present)));
            if let Some((held, earlier)) = known.find(|(held, _)| is_rollback(held, served)) {
                return Err(Box::new(DirectoryMisbehavior::Keys {
                    earlier: earlier.clone(),
                    later,
                    held: Box::new(held.clone()),
                    served: Box::new(served.clone()),
                }));
            }

            if let Some(removal) = removed.iter().find(|removal| removal.statement == *served) {
                return Err(Box::new(DirectoryMisbehavior::Returned {
                    earlier: removal.present.clone(),
                    between: removal.absent.clone(),
                    later,
                }));
            }
        }
        Ok(())
    }

    /// Applies checked changes. Returns the epochs that a false claim of erasure has hidden.
    pub(crate) fn apply(
        &mut self,
        next: SignedMap,
        changes: PersonStates,
        now: Ms,
    ) -> Vec<Range<u64>> {
        let epoch = next.head.index;
        let mut hidden = Vec::new();
        for (person, state) in changes {
            if state.is_tombstone() {
                self.erasures.remove(&person);
                self.removed.remove(&person);
                self.last_shown.remove(&person);
            } else if matches!(state, FeedPersonState::Live { .. }) {
                hidden.extend(self.erasures.remove(&person).map(|erasure| erasure.epoch..epoch));
                self.record_removals(&next, &person, &state);
                self.last_shown.remove(&person);
            } else {
                if let Some(shown) = self.last_shown_state(&person) {
                    if shown.state.is_tombstone() {
                        // An erasure is final, so a second tombstone cannot justify this hash.
                        hidden.push(epoch..next.sth.size.get());
                    }
                    self.last_shown.insert(person.clone(), shown);
                }
                let erasure = ClaimedErasure { epoch, deadline: now.plus(CLOCK_SKEW_MS) };
                self.erasures.entry(person.clone()).or_insert(erasure);
            }
            self.persons.insert(person, state);
        }

        // A snapshot can drop a person who was only ever a hash. Their erasure stays overdue.
        for person in self.erasures.keys() {
            if next.tree.get(&MapKey::of(person)).is_none() {
                self.persons.remove(person);
            }
        }

        self.next_epoch = next.sth.size.get();
        self.signed = next;
        hidden
    }

    fn record_removals(
        &mut self,
        next: &SignedMap,
        person: &HostedPerson,
        state: &FeedPersonState,
    ) {
        let shown = self.last_shown.get(person).map(|shown| &shown.state);
        let Some(previous) = shown.or(self.persons.get(person)) else { return };
        for statement in previous.statements() {
            if state.statements().iter().all(|current| current.device != statement.device)
                && let Some(ShownState { proof: present, .. }) = self.last_shown_state(person)
                && let Some(absent) = next.prove(person, Some(state))
            {
                let removal = RemovedStatement { statement: statement.clone(), present, absent };
                self.removed.entry(person.clone()).or_default().push(removal);
            }
        }
    }

    /// Returns the epochs hidden by erasures whose tombstones the latest epoch, signed at
    /// `signed_at`, should have had. Each epoch is returned once.
    pub(crate) fn take_overdue_epochs(&mut self, signed_at: Ms) -> Option<Range<u64>> {
        let overdue = self.erasures.values_mut().filter(|erasure| erasure.deadline < signed_at);
        let first =
            overdue.map(|erasure| std::mem::replace(&mut erasure.epoch, self.next_epoch)).min()?;
        Some(first..self.next_epoch)
    }
}
