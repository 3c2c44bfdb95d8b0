//! The key directory. A relay in this mode serves one realm of hosted persons instead of teams.
//! Spec: §15.10
//!
//! | module | what |
//! |---|---|
//! | `start` | the realm is fixed or found again, the map and the log are rebuilt, the witness is heard |
//! | `jelly` | the account service's keys, and frames that wait for one |
//! | `admission` | `dir.bind`, `dir.append`, `dir.keys` |
//! | `epochs` | marked persons are committed: gathered, hashed elsewhere, stored, witnessed, served |
//! | `reads` | tree heads, persons' heads and views at the epochs that are kept |
//! | `persons` | logs as they are stored, verified when they are first met |
//! | `asks` | what a device asks about persons: `profiles` finds them, `watches` tells of them, `audience` says who may see |
//! | `mail`, `pacing`, `budgets` | how much one person may send another, and how often anything may be asked |
//! | `wake`, `calls` | wake tickets: who may leave one, and which mail presents it |
//! | `erase`, `feed` | a person who asks, or is deleted, is forgotten |
//! | `access`, `listing` | suspensions and lapsed sign-ins, and the operator's list of people |

mod access;
mod admission;
mod asked;
mod asks;
mod audience;
mod budgets;
mod calls;
mod config;
mod epochs;
mod erase;
mod errand;
mod feed;
mod frames;
mod jelly;
mod listing;
mod mail;
mod pacing;
mod persons;
mod profiles;
mod reads;
mod service_key;
mod start;
#[cfg(test)]
pub(crate) mod testing;
mod wake;
mod watches;

pub use config::{DirectoryConfig, DirectoryRefused, ServiceKey};
pub use epochs::{EpochPlan, PlannedEpoch};
pub use errand::{Answer, Errand, FeedAnswer, FeedAsk, WakeAnswer, WakeAsk};
pub use start::{Documents, WITNESS_LINES, directory_records, witness_lines};

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::directory::{DirectoryRealm, KeyRotation, LogRules};
use messaging_core::ids::{HostedPerson, MachineId};
use messaging_core::keys::SigningKey;
use messaging_core::limits::EPOCH_HEARTBEAT_MS;
use messaging_core::time::Ms;

pub use erase::ErasedBy;
pub use feed::Polled;
pub use listing::{ListedDevice, ListedPerson, people};
pub use wake::{WakeOutcome, Why};

pub(crate) use access::Lapse;
pub(crate) use asked::{Ask, AskedOf};
pub(crate) use budgets::{Budget, DirBudgets, Who};
pub(crate) use calls::Calls;
pub(crate) use epochs::Epochs;
pub(crate) use feed::{Feed, Step};
pub(crate) use jelly::Keyring;
pub(crate) use pacing::{Counts, Letter, LetterKind, MEMORY_MS, Pacing};
pub(crate) use persons::Persons;
pub(crate) use wake::Arrived;
pub(crate) use watches::Watches;

use crate::health::Unready;
use crate::metrics::DirectoryGauges;

/// A directory's state: a cache of committed rows.
#[derive(Debug)]
pub(crate) struct Directory {
    pub(crate) realm: DirectoryRealm,
    pub(crate) documents: Documents,
    /// Signs tree heads.
    epoch_key: SigningKey,
    /// Every key that ever signed a tree head.
    epoch_keys: Vec<MachineId>,
    /// Every rotation of the epoch key, oldest first.
    rotations: Vec<KeyRotation>,
    pub(crate) keyring: Keyring,
    persons: Persons,
    pub(crate) epochs: Epochs,
    /// Connected devices that were removed, but whose removal is not in a published epoch yet.
    leaving: BTreeMap<MachineId, Leaving>,
    /// The email domains whose persons form an organisation.
    org_domains: Vec<String>,
    pub(crate) orgs: audience::Orgs,
    pub(crate) budgets: DirBudgets,
    /// The persons that each connection watches for changes.
    pub(crate) watches: Watches,
    /// The persons that each connection watches for presence.
    pub(crate) presence_watches: Watches,
    pub(crate) pacing: Pacing,
    pub(crate) calls: Calls,
    service_keys: Vec<ServiceKey>,
    /// The deletion feed, or `None` if the operator disabled it.
    pub(crate) feed: Option<Feed>,
    /// Persons who connected, and whose activity is not yet recorded in the database.
    pub(crate) came: BTreeSet<HostedPerson>,
    /// The last connected device whose person was recorded as active.
    pub(crate) greeted: Option<MachineId>,
    /// How long a sign-in lasts; `None` for ever.
    max_sign_in_ms: Option<u64>,
}

/// A removal that has not been reported to its device yet.
#[derive(Clone, Debug)]
pub(crate) struct Leaving {
    pub(crate) person: HostedPerson,
    /// The number of the removal in the person's log.
    pub(crate) seq: u64,
    /// The removal entry's text.
    pub(crate) entry: String,
}

impl Directory {
    /// Returns the current gauge values.
    pub(crate) fn gauges(&self) -> Option<DirectoryGauges> {
        let latest = self.epochs.latest()?;
        Some(DirectoryGauges {
            epochs: latest.sth.size.get(),
            signed_at: latest.sth.ts,
            persons: latest.map.len() as u64,
            refused: self.persons.refusals(),
            feed_read_at: self.feed.as_ref().map(Feed::read_at),
        })
    }

    /// Returns the failing `/readyz` conditions, in order. Spec: §15.10
    pub(crate) fn unready(&self, now: Ms) -> Vec<Unready> {
        let mut why = Vec::new();
        let signed = self.epochs.latest().map(|latest| latest.sth.ts);
        if signed.is_none_or(|at| now.since(at) > 2 * EPOCH_HEARTBEAT_MS) {
            why.push(Unready::DirectoryStale);
        }
        if !self.keyring.is_ready() {
            why.push(Unready::JellyKeysMissing);
        }
        if self.feed.as_ref().is_some_and(Feed::is_unauthorized) {
            why.push(Unready::FeedUnauthorized);
        }
        why
    }

    /// Entries verified since the start.
    pub(crate) fn verified(&self) -> u64 {
        self.persons.verified()
    }

    /// Returns the rules for verifying entries.
    pub(crate) fn rules(&self) -> LogRules<'_> {
        LogRules { realm: &self.realm, keys: self.keyring.keys(), epoch_keys: &self.epoch_keys }
    }
}
