//! Epochs: every marked person is committed to the map, and the map to the log.
//! Spec: §15.6, §15.10 "Epochs", "Key rotation", "Restores"
//!
//! ```text
//! Idle ─ due ─▶ Gathering ─▶ Hashing ─▶ Storing ─▶ Witnessing ─▶ served, told
//!               a piece a     elsewhere   one         a line on
//!               turn                      transaction  disk
//! ```
//!
//! A change marks its person. What an epoch commits of them is read when it is gathered, and stands: what comes later waits for the
//! next one. A write that fails is made again, as the same epoch, with the same tree head.

mod gather;
mod plan;
mod serve;

use std::collections::{BTreeSet, VecDeque};
use std::num::NonZeroU64;
use std::sync::Arc;

use messaging_core::backoff::Backoff;
use messaging_core::directory::{
    EpochLeaf, EpochProof, KeyRotation, MerkleLog, NodeHash, Path, PersonMap, TreeHead, WitnessLine,
};
use messaging_core::ids::{Hash, HostedPerson};
use messaging_core::limits::{EPOCH_HEARTBEAT_MS, EPOCH_MIN_MS};
use messaging_core::time::{Mono, Ms, Now};
use messaging_store::{StoreError, Tx};
use messaging_wire::directory::text::{self, At};

use super::Directory;
use crate::store::{epochs, logs, statements};

pub(crate) use gather::Gathered;
pub use plan::{EpochPlan, PlannedEpoch};

/// Tree heads at which persons are served. Spec: §7 "`dir.persons`"
const SERVED: usize = 32;
/// The wait before a failed write is retried.
const RETRY: Backoff = Backoff::new(1_000, 60_000);

/// The epoch log, and the epoch that is being made.
#[derive(Debug)]
pub(crate) struct Epochs {
    /// Every stored leaf.
    log: MerkleLog,
    /// The newest tree heads that are served, the latest last.
    served: VecDeque<Served>,
    /// Who changed since the last epoch was gathered.
    marked: BTreeSet<HostedPerson>,
    making: Making,
    /// The change of key that the next epoch brings.
    rotation: Option<KeyRotation>,
    /// When the last epoch was begun, or the directory, by both clocks.
    last: Now,
    /// Before this there is no further epoch.
    earliest: Mono,
    /// At this there is one, whoever is marked.
    heartbeat: Mono,
    /// Lines that the witness file lacks.
    unwitnessed: Vec<WitnessLine>,
    /// A person whose waiting entries cannot be witnessed in time any more, and the first of those.
    stale: Option<(HostedPerson, u64)>,
    /// The wall clock ran ahead of the other one when the last epoch was due: none is made.
    leapt: bool,
}

/// How far the next epoch is.
#[derive(Debug)]
enum Making {
    Idle,
    Gathering { ts: Ms, left: Vec<HostedPerson>, changes: Vec<Gathered> },
    Hashing { changes: Vec<Gathered> },
    Storing { signed: Box<Stored>, at: Mono, wait: u64 },
    Witnessing(Box<Stored>),
}

/// An epoch with its tree head: what is stored, and then served.
#[derive(Debug)]
pub(crate) struct Stored {
    changes: Vec<Gathered>,
    planned: PlannedEpoch,
    hash: NodeHash,
    sth: TreeHead,
}

/// A tree head that is served, with the map of its last epoch.
#[derive(Debug)]
pub(crate) struct Served {
    pub(crate) sth: TreeHead,
    pub(crate) map: PersonMap,
    sth_text: Arc<str>,
    head_text: Arc<str>,
}

impl Served {
    /// The last head of a log.
    pub(super) fn new(
        log: &MerkleLog,
        leaf: EpochLeaf,
        sth: TreeHead,
        map: PersonMap,
    ) -> Option<Self> {
        let head = proof(log, leaf, sth.size.get())?;
        let sth_text = text::json(&sth).into();
        let head_text = text::json(&head).into();
        Some(Self { sth, map, sth_text, head_text })
    }

    /// The texts that stand before every proof.
    pub(crate) fn at(&self) -> At<'_> {
        At { sth: &self.sth_text, head: &self.head_text }
    }

    /// The number of its last epoch.
    pub(crate) fn epoch(&self) -> u64 {
        self.sth.last_epoch()
    }
}

/// A leaf with its path in the tree of a size.
fn proof(log: &MerkleLog, leaf: EpochLeaf, size: u64) -> Option<EpochProof> {
    let inclusion = path(&log.prove_inclusion(leaf.epoch, size)?)?;
    Some(EpochProof { index: leaf.epoch, leaf, inclusion })
}

fn path(hashes: &[NodeHash]) -> Option<Path> {
    Path::new(hashes.iter().map(Hash::from_bytes).collect()).ok()
}

impl Epochs {
    pub(super) fn new(
        log: MerkleLog,
        served: Option<Served>,
        marked: Vec<HostedPerson>,
        rotation: Option<KeyRotation>,
        now: Now,
    ) -> Self {
        let age = served.as_ref().map_or(0, |served| now.wall.since(served.sth.ts));
        // A new key signs at once.
        let heartbeat = if rotation.is_some() { 0 } else { EPOCH_HEARTBEAT_MS.saturating_sub(age) };
        Self {
            log,
            served: served.into_iter().collect(),
            marked: marked.into_iter().collect(),
            making: Making::Idle,
            rotation,
            last: now,
            earliest: now.mono.plus(EPOCH_MIN_MS.saturating_sub(age)),
            heartbeat: now.mono.plus(heartbeat),
            unwitnessed: Vec::new(),
            stale: None,
            leapt: false,
        }
    }

    /// Whether the clocks disagree, so that no epoch is made.
    pub(crate) fn is_leapt(&self) -> bool {
        self.leapt
    }

    /// The latest tree head that is served. There is one from the start on.
    pub(crate) fn latest(&self) -> Option<&Served> {
        self.served.back()
    }

    /// A tree head at which persons are served.
    pub(crate) fn at(&self, size: Option<u64>) -> Option<&Served> {
        match size {
            None => self.latest(),
            Some(size) => self.served.iter().rev().find(|served| served.sth.size.get() == size),
        }
    }

    /// The root of the log at a size that it had.
    pub(crate) fn root_at(&self, size: u64) -> Option<Hash> {
        self.log.root_at(size).map(|root| Hash::from_bytes(&root))
    }

    /// A leaf with its path in the tree of `size` epochs.
    pub(crate) fn proof(&self, leaf: EpochLeaf, size: u64) -> Option<EpochProof> {
        proof(&self.log, leaf, size)
    }

    /// The proof that the log of one size is a start of that of another.
    pub(crate) fn consistency(&self, from: u64, size: u64) -> Option<Path> {
        path(&self.log.prove_consistency(from, size)?)
    }

    /// A person changed: the next epoch commits them.
    pub(crate) fn mark(&mut self, person: &HostedPerson) {
        self.marked.insert(person.clone());
    }

    /// When the next step is due; none while it is done elsewhere.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        match &self.making {
            Making::Idle if self.marked.is_empty() => Some(self.heartbeat),
            Making::Idle => Some(self.earliest.min(self.heartbeat)),
            Making::Gathering { .. } => Some(self.earliest),
            Making::Storing { at, .. } => Some(*at),
            Making::Hashing { .. } | Making::Witnessing(_) => None,
        }
    }

    /// When something of an epoch is to be written by a tick: one that was not stored, or entries to be dropped.
    pub(crate) fn writes_at(&self) -> Option<Mono> {
        match &self.making {
            Making::Storing { at, .. } => Some(*at),
            _ => self.stale.as_ref().map(|_| self.earliest),
        }
    }

    /// Whether the epoch that is being stored changes nobody.
    pub(crate) fn is_heartbeat(&self) -> bool {
        matches!(&self.making, Making::Storing { signed, .. } if signed.changes.is_empty())
    }

    /// Writes an epoch: all of it, in the transaction of `tx`. One that is stored already changes nothing: a commit that
    /// reports failure may have been applied.
    pub(super) fn write(&self, tx: &mut Tx<'_>, signed: &Stored) -> Result<(), StoreError> {
        let Stored { changes, planned, hash, sth } = signed;
        let epoch = planned.leaf.epoch;
        if epochs::size(tx)? > epoch {
            return Ok(());
        }
        for leaf in &planned.edges {
            epochs::put_leaf(tx, leaf, epoch)?;
        }
        let gone = epoch.checked_sub(SERVED as u64);
        for (change, proof) in changes.iter().zip(&planned.proofs) {
            let proof = proof.as_ref().map(text::json);
            for entry in &change.entries {
                let witness = proof.as_deref().filter(|_| entry.ends.is_some());
                let witness = change.value_text.as_deref().zip(witness);
                logs::commit(tx, &change.person, entry.seq, epoch, witness)?;
            }
            for (device, seq) in &change.statements {
                statements::commit(tx, device, *seq, epoch, gone)?;
            }
        }
        if let Some(rotation) = &self.rotation {
            epochs::put_rotation(tx, rotation.from_size, &text::json(rotation))?;
        }
        epochs::put(tx, &planned.leaf, hash, &text::json(sth))
    }

    /// Takes in an epoch that is stored: the log holds it, and the witness is to.
    fn take(&mut self, signed: &Stored) -> Result<Option<KeyRotation>, StoreError> {
        self.log.push(signed.hash);
        let line = WitnessLine::of(&signed.sth, &signed.planned.leaf);
        self.unwitnessed.push(line.map_err(|_| StoreError::Corrupt)?);
        Ok(self.rotation.take())
    }

    /// The first epoch of a new directory is stored. Whoever starts it writes the witness.
    pub(super) fn begin_with(&mut self, signed: Stored) -> Result<(), StoreError> {
        self.take(&signed)?;
        self.unwitnessed.clear();
        self.serve(signed).map(drop)
    }

    /// Serves an epoch that was taken in.
    fn serve(&mut self, signed: Stored) -> Result<&Served, StoreError> {
        let Stored { planned: PlannedEpoch { leaf, map, .. }, sth, .. } = signed;
        let served = Served::new(&self.log, leaf, sth, map).ok_or(StoreError::Corrupt)?;
        while self.served.len() >= SERVED {
            self.served.pop_front();
        }
        self.served.push_back(served);
        self.served.back().ok_or(StoreError::Corrupt)
    }
}

impl Directory {
    /// Signs the tree head of an epoch that was made.
    pub(super) fn sign(
        &self,
        changes: Vec<Gathered>,
        planned: PlannedEpoch,
    ) -> Result<Stored, StoreError> {
        // Numbers and times past 2^53 are not written by any clock.
        let hash = planned.leaf.hash().map_err(|_| StoreError::Corrupt)?;
        let log = &self.epochs.log;
        let size = NonZeroU64::new(log.size().saturating_add(1)).ok_or(StoreError::Corrupt)?;
        let root = Hash::from_bytes(&log.root_with(hash));
        let sth = TreeHead::sign(&self.realm.realm, size, &root, planned.leaf.ts, &self.epoch_key);
        let sth = sth.map_err(|_| StoreError::Corrupt)?;
        Ok(Stored { changes, planned, hash, sth })
    }
}
