//! A key directory that lies, and who notices: every lie that its keys allow, told to a client and to an auditor.
//! Spec: §15.6, §15.7
//!
//! The directory is the core's honest double, cloned where it tells two stories and bent where it breaks its word; all of
//! its signatures are good. [`LIES`] is also the page `docs/security/directory.md`: a test plays each, checks the evidence
//! as a stranger would, and compares the page.

mod client;
mod stories;
#[cfg(test)]
mod tests;

use crate::Evidence;

pub use client::{Client, Disbelief, accounts, answer};

/// A lie, by what the directory does.
pub struct Told {
    /// What it does.
    pub does: &'static str,
    /// Tells it, and says who noticed.
    pub tell: fn() -> Vec<Noticed>,
}

/// Somebody who was not deceived.
pub struct Noticed {
    /// Who.
    pub who: &'static str,
    /// When.
    pub when: &'static str,
    /// What they can show.
    pub evidence: Evidence,
}

/// Every lie.
pub const LIES: &[Told] = &[
    Told { does: "goes on with another history than the one it published", tell: stories::fork },
    Told { does: "keeps two histories, one for each of two clients", tell: stories::two_histories },
    Told { does: "is restored from an old copy and goes on", tell: stories::rollback },
    Told { does: "serves an old tree head as its latest", tell: stories::old_head },
    Told { does: "dates an epoch back", tell: stories::backdated },
    Told { does: "dates a tree head otherwise than its epoch", tell: stories::misdated },
    Told { does: "accepts an entry and never commits it", tell: stories::withheld },
    Told { does: "leaves committed entries out of a view", tell: stories::cut_view },
    Told { does: "takes committed entries back", tell: stories::taken_back },
    Told { does: "gives a person another past", tell: stories::rewritten },
    Told { does: "serves an older encryption key of a device", tell: stories::stale_keys },
    Told { does: "commits to an older encryption key of a device", tell: stories::keys_taken_back },
    Told { does: "serves one person's devices as another's", tell: stories::swapped },
    Told { does: "hands its signing key on to two others", tell: stories::two_keys },
    Told { does: "lets another key sign", tell: stories::other_key },
];
