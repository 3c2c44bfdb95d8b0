//! A dishonest key directory: tells a client and an auditor every lie that its keys allow, and
//! records who notices.
//! Spec: §15.6, §15.7
//!
//! The directory is the core's honest test double, cloned to fork its history and modified to
//! misbehave. All of its signatures are valid. [`LIES`] is also the source of the page
//! `docs/security/directory.md`: a test runs each lie, verifies the evidence as a third party
//! would, and compares the results with that page.

mod client;
mod scenarios;
#[cfg(test)]
mod tests;

use crate::MisbehaviorEvidence;

pub use client::{RejectionEvidence, VerifyingTestClient, accounts, answer};

/// A scenario in which the directory lies.
pub struct MisbehaviorScenario {
    /// What the directory does.
    pub does: &'static str,
    /// Runs the scenario, and returns who noticed.
    pub tell: fn() -> Vec<MisbehaviorDetection>,
}

/// A party that detected the lie.
pub struct MisbehaviorDetection {
    /// Who detected the lie.
    pub who: &'static str,
    /// When they detected it.
    pub when: &'static str,
    /// What they can show.
    pub evidence: MisbehaviorEvidence,
}

/// Every lie.
pub const LIES: &[MisbehaviorScenario] = &[
    MisbehaviorScenario {
        does: "goes on with another history than the one it published",
        tell: scenarios::fork,
    },
    MisbehaviorScenario {
        does: "keeps two histories, one for each of two clients",
        tell: scenarios::two_histories,
    },
    MisbehaviorScenario {
        does: "is restored from an old copy and goes on",
        tell: scenarios::rollback,
    },
    MisbehaviorScenario {
        does: "serves an old tree head as its latest",
        tell: scenarios::old_head,
    },
    MisbehaviorScenario { does: "dates an epoch back", tell: scenarios::backdated },
    MisbehaviorScenario {
        does: "dates a tree head otherwise than its epoch",
        tell: scenarios::misdated,
    },
    MisbehaviorScenario {
        does: "accepts an entry and never commits it",
        tell: scenarios::withheld,
    },
    MisbehaviorScenario {
        does: "leaves committed entries out of a view",
        tell: scenarios::truncated_view,
    },
    MisbehaviorScenario { does: "takes committed entries back", tell: scenarios::reverted_log },
    MisbehaviorScenario { does: "gives a person another past", tell: scenarios::rewritten },
    MisbehaviorScenario {
        does: "serves an older encryption key of a device",
        tell: scenarios::stale_keys,
    },
    MisbehaviorScenario {
        does: "commits to an older encryption key of a device",
        tell: scenarios::reverted_keys,
    },
    MisbehaviorScenario {
        does: "serves one person's devices as another's",
        tell: scenarios::swapped,
    },
    MisbehaviorScenario {
        does: "hands its signing key on to two others",
        tell: scenarios::two_keys,
    },
    MisbehaviorScenario { does: "lets another key sign", tell: scenarios::other_key },
];
