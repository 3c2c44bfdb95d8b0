//! The key directory. A relay in this mode serves one realm of hosted persons instead of teams.
//! Spec: §15.10
//!
//! | module | what |
//! |---|---|
//! | `start` | the realm is fixed or found again, the map and the log are rebuilt, the witness is heard |
//! | `issuer_keys` | the account service's keys, and frames that wait for one |
//! | `admission` | `dir.bind`, `dir.append`, `dir.keys` |
//! | `epochs` | marked persons are committed: gathered, hashed elsewhere, stored, witnessed, served |
//! | `reads` | tree heads, persons' heads and views at the epochs that are kept |
//! | `changes` | every epoch's changes, for the auditors that the operator lists |
//! | `persons` | logs as they are stored, verified when they are first met |
//! | `person_requests` | what a device asks about persons: `profiles` finds them, `watches` tells of them, `audience` says who may see |
//! | `mail`, `pacing`, `budgets` | how much one person may send another, and how often anything may be asked |
//! | `wake`, `wake_calls` | wake tickets: who may leave one, and which mail presents it |
//! | `erase`, `feed` | a person who asks, or is deleted, is forgotten |
//! | `access`, `listing` | suspensions and lapsed sign-ins, and the operator's list of people |

mod access;
mod admission;
mod audience;
mod background_job;
mod budgets;
mod changes;
mod config;
mod epochs;
mod erase;
mod feed;
mod frames;
mod issuer_keys;
mod listing;
mod mail;
mod pacing;
mod person_requests;
mod persons;
mod prepared_request;
mod profiles;
mod reads;
mod service_key;
mod start;
#[cfg(test)]
pub(crate) mod testing;
mod wake;
mod wake_calls;
mod watches;

pub use access::SignInLimit;
pub use background_job::{
    AccountFeedRequest, AccountFeedResponse, BackgroundJobResult, HostWakeRequest,
    HostWakeResponse, RelayBackgroundJob,
};
pub use config::{DirectoryConfig, DirectoryStartError, ServiceKey};
pub use epochs::{EpochPlan, PlannedEpoch};
pub use start::{WITNESS_LINES, WellKnownDocuments, directory_records, witness_lines};

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::directory::{DirectoryRealm, KeyRotation, LogRules};
use messaging_core::ids::{HostedPerson, MachineId};
use messaging_core::keys::SigningKey;
use messaging_core::limits::EPOCH_HEARTBEAT_MS;
use messaging_core::time::Ms;

pub use erase::ErasureCause;
pub use feed::FeedPollOutcome;
pub use listing::{ListedDevice, ListedPerson, list_people};
pub use wake::{HostWakeReason, WakeOutcome};

pub(crate) use access::SignInExpiry;
pub(crate) use budgets::{DirRateLimitKind, DirectoryRateLimits, RateLimitKey};
pub(crate) use epochs::EpochLogState;
pub(crate) use feed::{AccountFeedPoller, AccountFeedUpdate};
pub(crate) use issuer_keys::IssuerKeyFetcher;
pub(crate) use pacing::{
    MEMORY_MS, PacedEnvelope, PacedEnvelopeKind, PacingCharge, UnsolicitedMailLimiter,
};
pub(crate) use persons::VerifiedLogCache;
pub(crate) use prepared_request::{DirRequestBody, PreparedDirRequest};
pub(crate) use wake::WakeTriggerEnvelope;
pub(crate) use wake_calls::HostWakeCalls;
pub(crate) use watches::WatchListRegistry;

use crate::health::NotReadyReason;
use crate::metrics::DirectoryGauges;

/// A directory's state: a cache of committed rows.
#[derive(Debug)]
pub(crate) struct KeyDirectoryState {
    pub(crate) realm: DirectoryRealm,
    pub(crate) documents: WellKnownDocuments,
    /// Signs tree heads.
    epoch_key: SigningKey,
    /// Every key that ever signed a tree head.
    epoch_keys: Vec<MachineId>,
    /// Every rotation of the epoch key, oldest first.
    rotations: Vec<KeyRotation>,
    pub(crate) keyring: IssuerKeyFetcher,
    persons: VerifiedLogCache,
    pub(crate) epochs: EpochLogState,
    /// Connected devices that were removed, but whose removal is not in a published epoch yet.
    leaving: BTreeMap<MachineId, UnreportedRemoval>,
    /// The email domains whose persons form an organisation.
    org_domains: Vec<String>,
    pub(crate) orgs: audience::OrganisationCache,
    pub(crate) budgets: DirectoryRateLimits,
    /// The persons that each connection watches for changes.
    pub(crate) watches: WatchListRegistry,
    /// The persons that each connection watches for presence.
    pub(crate) presence_watches: WatchListRegistry,
    pub(crate) pacing: UnsolicitedMailLimiter,
    pub(crate) calls: HostWakeCalls,
    service_keys: Vec<ServiceKey>,
    /// The deletion feed, or `None` if the operator disabled it.
    pub(crate) feed: Option<AccountFeedPoller>,
    /// Persons who connected, and whose activity is not yet recorded in the database.
    pub(crate) came: BTreeSet<HostedPerson>,
    /// The last connected device whose person was recorded as active.
    pub(crate) greeted: Option<MachineId>,
    /// How long a sign-in lasts; `None` for ever.
    sign_in_limit: Option<SignInLimit>,
}

/// A removal that has not been reported to its device yet.
#[derive(Clone, Debug)]
pub(crate) struct UnreportedRemoval {
    pub(crate) person: HostedPerson,
    /// The number of the removal in the person's log.
    pub(crate) seq: u64,
    /// The removal entry's text.
    pub(crate) entry: String,
}

impl KeyDirectoryState {
    /// Returns the current gauge values.
    pub(crate) fn gauges(&self) -> Option<DirectoryGauges> {
        let latest = self.epochs.latest()?;
        Some(DirectoryGauges {
            epochs: latest.sth.size.get(),
            signed_at: latest.sth.ts,
            persons: latest.map.len() as u64,
            refused: self.persons.refusal_count(),
            feed_read_at: self.feed.as_ref().map(AccountFeedPoller::read_at),
        })
    }

    /// Returns the failing `/readyz` conditions, in order. Spec: §15.10
    pub(crate) fn not_ready_reasons(&self, now: Ms) -> Vec<NotReadyReason> {
        let mut reasons = Vec::new();
        let last_signed_at = self.epochs.latest().map(|latest| latest.sth.ts);
        if last_signed_at.is_none_or(|at| now.since(at) > 2 * EPOCH_HEARTBEAT_MS) {
            reasons.push(NotReadyReason::DirectoryStale);
        }
        if !self.keyring.is_ready() {
            reasons.push(NotReadyReason::JellyKeysMissing);
        }
        if self.feed.as_ref().is_some_and(AccountFeedPoller::is_unauthorized) {
            reasons.push(NotReadyReason::FeedUnauthorized);
        }
        reasons
    }

    /// Entries verified since the start.
    pub(crate) fn verified_entry_count(&self) -> u64 {
        self.persons.verified_entry_count()
    }

    /// Returns the rules for verifying entries.
    pub(crate) fn rules(&self) -> LogRules<'_> {
        LogRules { realm: &self.realm, keys: self.keyring.keys(), epoch_keys: &self.epoch_keys }
    }
}
