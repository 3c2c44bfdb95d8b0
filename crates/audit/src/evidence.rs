//! Proof that a directory lied, as a file that anybody can check without asking anyone.
//! Spec: §15.6, §15.7 "carries its evidence"
//!
//! A directory signs its tree heads and nothing else, and every head commits to all that it ever said of anyone. So two
//! heads, or one head and what it commits to, can contradict each other: that is [`Weight::Proven`], whoever made the file.
//! That something was *served*, or was served late, no signature shows: such a file is [`Weight::Reported`], and is worth
//! what its author's word is worth; what can be checked of it is checked all the same.

mod check;
mod shape;
#[cfg(test)]
mod tests;

use messaging_core::code::Failure;
use messaging_core::directory::{
    EpochProof, KeyRotation, KeysStatement, LogEntry, Path, PersonHead, PersonView, TreeHead,
};
use messaging_core::ids::HostedPerson;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::realm::{Pin, Signers};

pub(crate) use check::{follows, is_of, leaf_of, rewrites};
pub(crate) use shape::{part, some};

/// A lie, and all that it takes to check it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence {
    /// The directory.
    pub realm: Pin,
    /// The statements that lead from the pinned key to those that signed.
    pub rotations: Vec<KeyRotation>,
    /// When it was found, by the clock of who found it.
    pub found_at: Ms,
    /// What was found.
    pub lie: Lie,
}

/// How much a piece of evidence shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Weight {
    /// The directory's signatures contradict each other.
    Proven,
    /// The parts are genuine and do not fit; that the directory served them is the word of who made the file.
    Reported,
}

/// An epoch in the log of a tree head.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placed {
    /// The tree head.
    pub sth: TreeHead,
    /// The epoch.
    pub epoch: EpochProof,
}

/// What a tree head commits a person to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The tree head.
    pub sth: TreeHead,
    /// Its last epoch.
    pub head: EpochProof,
    /// The person's value there, with its proof.
    pub person: PersonHead,
}

/// What was served of a person at a tree head.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Served {
    /// Their log and statements.
    View(Box<PersonView>),
    /// Their head alone.
    Head(Box<PersonHead>),
}

/// What a directory can do that its signatures show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lie {
    /// Two logs: the newer head's does not go on from the older one's.
    Fork {
        /// The smaller head, or one of two of a size.
        older: TreeHead,
        /// The other one.
        newer: TreeHead,
        /// The older head's last epoch, as the newer one's log has it; not needed between equal sizes.
        epoch: Option<EpochProof>,
    },
    /// Two epochs that cannot be of one log: time goes back, or a map comes from nowhere.
    Epochs {
        /// The earlier one.
        earlier: Box<Placed>,
        /// The later one; the earlier one again when that alone cannot be.
        later: Box<Placed>,
    },
    /// A head that is dated otherwise than its last epoch.
    Date {
        /// The head.
        sth: TreeHead,
        /// Its last epoch.
        head: EpochProof,
    },
    /// A person's past was changed: their log went back, was rewritten, or they left the map or came back from erasure.
    Person {
        /// What they were committed to first.
        earlier: Box<Committed>,
        /// What they were committed to later.
        later: Box<Committed>,
        /// The entries between the two, when it takes them to see that the log was rewritten.
        log: Vec<LogEntry>,
    },
    /// A device's older encryption key took the place of a newer one.
    Keys {
        /// What the person was committed to first.
        earlier: Box<Committed>,
        /// What they were committed to later.
        later: Box<Committed>,
        /// The statement that the earlier head commits to.
        held: Box<KeysStatement>,
        /// The statement that the later head commits to.
        served: Box<KeysStatement>,
    },
    /// The epoch key was handed on twice.
    Rotation {
        /// To one key.
        one: KeyRotation,
        /// To another, or from another size on.
        other: KeyRotation,
    },
    /// What was served of a person is not what the head commits to.
    Uncommitted {
        /// Who was asked for.
        asked: HostedPerson,
        /// The head.
        sth: TreeHead,
        /// Its last epoch.
        head: EpochProof,
        /// What was served.
        served: Served,
    },
    /// An entry that the directory had taken in was left out of a later epoch.
    Withheld {
        /// The entry, which its device signed.
        entry: Box<LogEntry>,
        /// What the later head commits its person to.
        committed: Box<Committed>,
    },
    /// An old head was served as the latest one.
    Old {
        /// The head that was known.
        held: TreeHead,
        /// The one that was served after it.
        served: TreeHead,
    },
    /// The latest head is not of the time at which it was served.
    Clock {
        /// The head.
        sth: TreeHead,
    },
    /// A head that no key of the realm signed.
    Unsigned {
        /// The head.
        sth: TreeHead,
    },
    /// A head without the proof that it continues the held one, or of its own last epoch.
    Unproven {
        /// The head that was known.
        held: Option<TreeHead>,
        /// The head that was served.
        sth: TreeHead,
        /// Its last epoch, as served, or the one that was asked for.
        head: EpochProof,
        /// The proof, as served.
        consistency: Option<Path>,
    },
}

impl Evidence {
    /// A lie of the directory whose keys these are.
    #[must_use]
    pub fn new(pin: &Pin, signers: &Signers, found_at: Ms, lie: Lie) -> Self {
        // Where the key was handed on twice, the keys up to there are undisputed.
        let disputed = |known: &KeyRotation| matches!(&lie, Lie::Rotation { one, other } if one == known || other == known);
        let rotations = signers.rotations().iter().take_while(|known| !disputed(known));
        Self { realm: pin.clone(), rotations: rotations.cloned().collect(), found_at, lie }
    }

    /// Checks everything that can be checked offline.
    ///
    /// Cost: a few signature checks, and 257 hashes for each person. Errors: `invalid_request` at the part that does not
    /// show what the evidence claims; `directory_inconsistent` at a part that is not the directory's.
    pub fn verify(&self) -> Result<Weight, Failure> {
        let signers = Signers::new(&self.realm, &self.rotations)?;
        check::lie(&self.lie, &signers, self.found_at)?;
        Ok(self.lie.weight())
    }
}

impl Lie {
    /// Its name in a file.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Fork { .. } => "fork",
            Self::Epochs { .. } => "epochs",
            Self::Date { .. } => "date",
            Self::Person { .. } => "person",
            Self::Keys { .. } => "keys",
            Self::Rotation { .. } => "rotation",
            Self::Uncommitted { .. } => "uncommitted",
            Self::Withheld { .. } => "withheld",
            Self::Old { .. } => "old",
            Self::Clock { .. } => "clock",
            Self::Unsigned { .. } => "unsigned",
            Self::Unproven { .. } => "unproven",
        }
    }

    /// How much evidence of it shows.
    #[must_use]
    pub fn weight(&self) -> Weight {
        match self {
            Self::Fork { .. }
            | Self::Epochs { .. }
            | Self::Date { .. }
            | Self::Person { .. }
            | Self::Keys { .. }
            | Self::Rotation { .. } => Weight::Proven,
            Self::Uncommitted { .. }
            | Self::Withheld { .. }
            | Self::Old { .. }
            | Self::Clock { .. }
            | Self::Unsigned { .. }
            | Self::Unproven { .. } => Weight::Reported,
        }
    }

    /// What the directory did, in a sentence.
    #[must_use]
    pub fn says(&self) -> &'static str {
        match self {
            Self::Fork { .. } => {
                "The directory signed two histories: two of its tree heads cannot belong to one log."
            }
            Self::Epochs { .. } => {
                "The directory signed a log whose epochs do not follow each other."
            }
            Self::Date { .. } => {
                "The directory gave a tree head a different time than its last epoch."
            }
            Self::Person { .. } => "The directory removed or rewrote a person's published entries.",
            Self::Keys { .. } => {
                "The directory replaced a device's encryption key with an older one."
            }
            Self::Rotation { .. } => {
                "The directory named two different successors of its signing key."
            }
            Self::Uncommitted { .. } => {
                "The directory served data about a person that does not match its signed map."
            }
            Self::Withheld { .. } => {
                "The directory left out an entry that it had accepted from a device."
            }
            Self::Old { .. } => "The directory served an old tree head as its latest.",
            Self::Clock { .. } => {
                "The directory's latest tree head is dated too far from the time at which it was served."
            }
            Self::Unsigned { .. } => "A tree head was served that no key of this directory signed.",
            Self::Unproven { .. } => {
                "The directory did not prove that its tree head extends its earlier history."
            }
        }
    }
}
