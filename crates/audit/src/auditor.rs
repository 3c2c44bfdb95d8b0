//! One look at a directory after another: what to ask, and what the answers show.
//! Spec: §15.6 "Adopting an STH", §15.7, §7 "Directory frames"
//!
//! ```text
//! the latest head ─▶ each new epoch ─▶ the followed persons, wherever the map changed ─▶ done, until the next look
//! ```
//!
//! A client asks for the proof that a new head continues the one it holds. An auditor reads every epoch as well, so it
//! knows the root of the log at every size, and any head that the directory ever signed for somebody else can be held
//! against it. Of an epoch's map it knows what the directory says of the persons it follows; when nobody else changed, it
//! makes the map's root again from that.

mod head;
mod persons;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use messaging_core::code::{Code, Failure};
use messaging_core::directory::{EpochProof, KeyRotation, Path, PersonHead, TreeHead};
use messaging_core::ids::HostedPerson;
use messaging_core::time::Ms;

use crate::evidence::{Committed, Evidence, Lie};
use crate::history::{History, Record};

/// What the directory is to be asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ask {
    /// A tree head: `dir.sth`.
    Head {
        /// Of this size; the latest without one.
        size: Option<u64>,
        /// With the proof that it continues the head of this size.
        from: Option<u64>,
        /// With this epoch.
        epoch: Option<u64>,
    },
    /// What a tree head commits persons to: `dir.heads`.
    Persons {
        /// The persons.
        persons: Vec<HostedPerson>,
        /// The size of the head.
        size: u64,
    },
}

/// What the directory answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// `dir.sthIs`.
    Head {
        /// The tree head.
        sth: TreeHead,
        /// Its last epoch.
        head: EpochProof,
        /// The proof that it continues the head that was named.
        consistency: Option<Path>,
        /// The epoch that was asked for.
        epoch: Option<EpochProof>,
        /// How the signing key was handed on, oldest first.
        rotations: Vec<KeyRotation>,
    },
    /// `dir.headsAre`.
    Persons {
        /// The tree head.
        sth: TreeHead,
        /// Its last epoch.
        head: EpochProof,
        /// As many of the persons as went into the frame, in the order asked.
        persons: Vec<PersonHead>,
    },
    /// A refusal that will not pass by itself.
    Refused(Code),
}

/// What an answer brought.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Heard {
    /// Lines for the file.
    pub records: Vec<Record>,
    /// A lie: the look ends with it.
    pub evidence: Option<Evidence>,
}

/// What was seen since the auditor began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Looks that went through.
    pub looks: u64,
    /// Epochs read.
    pub epochs: u64,
    /// Epochs whose new map root follows from the followed persons alone.
    pub derived: u64,
    /// Epochs in which somebody else changed too.
    pub others: u64,
    /// Epochs at which the followed persons could not be read any more.
    pub missed: u64,
}

/// Follows one directory.
#[derive(Clone, Debug)]
pub struct Auditor {
    history: History,
    followed: Vec<HostedPerson>,
    stage: Stage,
    /// Sizes at which the followed persons are to be read.
    changed: VecDeque<u64>,
    /// What was read of them at the first of those, so far.
    read: Vec<Committed>,
    tally: Tally,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Head,
    /// The latest head alone: the directory's log does not reach the one that is held.
    Bare,
    Epoch(u64),
    Persons(u64),
    Done,
}

impl Auditor {
    /// An auditor that goes on from what was seen. `followed` are the persons it reads at every change of the map.
    #[must_use]
    pub fn new(history: History, mut followed: Vec<HostedPerson>) -> Self {
        followed.sort_unstable();
        followed.dedup();
        Self {
            history,
            followed,
            stage: Stage::Head,
            changed: Default::default(),
            read: Default::default(),
            tally: Default::default(),
        }
    }

    /// Begins another look.
    pub fn look(&mut self) {
        self.changed.clear();
        self.read.clear();
        self.stage = Stage::Head;
    }

    /// What was seen.
    #[must_use]
    pub fn history(&self) -> &History {
        &self.history
    }

    /// What was counted.
    #[must_use]
    pub fn tally(&self) -> Tally {
        self.tally
    }

    /// What to ask now; nothing when the look is done. Until it is answered, it stays the same.
    #[must_use]
    pub fn ask(&self) -> Option<Ask> {
        let latest = self.history.latest().map(|(sth, _)| sth);
        match self.stage {
            Stage::Head => Some(Ask::Head {
                size: None,
                from: latest.map(|sth| sth.size.get()),
                epoch: latest.map(TreeHead::last_epoch),
            }),
            Stage::Bare => Some(Ask::Head { size: None, from: None, epoch: None }),
            Stage::Epoch(index) => {
                let size = latest.map(|sth| sth.size.get());
                Some(Ask::Head { size, from: None, epoch: Some(index) })
            }
            Stage::Persons(size) => {
                let rest = self.followed.iter().skip(self.read.len()).take(ASKED_AT_ONCE);
                Some(Ask::Persons { persons: rest.cloned().collect(), size })
            }
            Stage::Done => None,
        }
    }

    /// Takes the answer to what was asked.
    ///
    /// Errors: the code of a refusal; `invalid_request` for an answer to something else. Both end the look, and neither
    /// says anything against the directory.
    pub fn answer(&mut self, answer: Answer, now: Ms) -> Result<Heard, Failure> {
        let mut heard = Heard::default();
        let judged = match (self.stage, answer) {
            (Stage::Persons(_), Answer::Refused(Code::InvalidRequest)) => {
                // The directory answers for its last epochs only.
                self.tally.missed = self.tally.missed.saturating_add(1);
                self.next_change();
                Ok(())
            }
            (Stage::Head, Answer::Refused(Code::InvalidRequest))
                if self.history.latest().is_some() =>
            {
                // So answers a directory that was restored from an old copy: its own head tells.
                self.stage = Stage::Bare;
                Ok(())
            }
            (_, Answer::Refused(code)) => {
                self.stage = Stage::Done;
                return Err(Failure::new(code, "directory"));
            }
            (Stage::Head, answer @ Answer::Head { .. }) => self.latest(answer, now, &mut heard),
            (Stage::Bare, answer @ Answer::Head { .. }) if !self.is_longer(&answer) => {
                self.latest(answer, now, &mut heard)
            }
            (Stage::Epoch(index), Answer::Head { sth, epoch: Some(epoch), .. })
                if epoch.index == index =>
            {
                self.epoch(&sth, epoch, &mut heard)
            }
            (Stage::Persons(size), Answer::Persons { sth, head, persons })
                if sth.size.get() == size
                    && !persons.is_empty()
                    && persons.len() <= self.followed.len().saturating_sub(self.read.len()) =>
            {
                self.persons(&sth, &head, persons, &mut heard)
            }
            _ => {
                self.stage = Stage::Done;
                return Err(Failure::invalid("answer"));
            }
        };
        if let Err(lie) = judged {
            self.stage = Stage::Done;
            let pin = self.history.pin();
            let signers = self.history.signers();
            heard.evidence = Some(Evidence::new(pin, signers, now, *lie));
        }
        Ok(heard)
    }

    /// Whether a head is of a longer log than the one that is held: it needs its proof.
    fn is_longer(&self, answer: &Answer) -> bool {
        match (answer, self.history.latest()) {
            (Answer::Head { sth, .. }, Some((held, _))) => sth.size > held.size,
            _ => false,
        }
    }

    fn keep(&mut self, record: Record, heard: &mut Heard) {
        self.history.take(record.clone());
        heard.records.push(record);
    }

    /// Goes on to the next epoch that was not read, then to the persons.
    fn next_epoch(&mut self, after: u64) {
        let latest = self.history.latest().map_or(0, |(sth, _)| sth.last_epoch());
        let unread = self.history.unread(after);
        if unread <= latest {
            self.stage = Stage::Epoch(unread);
        } else {
            self.plan_persons(latest.saturating_add(1));
            self.next_change();
        }
    }
}

/// A lie found.
type Judged = Result<(), Box<Lie>>;

/// Persons of one question: a frame before `hello` has 32 KiB, and the answer a megabyte.
const ASKED_AT_ONCE: usize = messaging_core::limits::DIR_LOOKUP_PERSONS;
