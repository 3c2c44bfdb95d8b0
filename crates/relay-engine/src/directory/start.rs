//! Directory startup: creates or loads the realm, rebuilds the map and the log, and checks the
//! witness.
//! Spec: §15.8, §15.10 "The realm", "Restores", "Key rotation", "Store", §7

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::code::Failure;
use messaging_core::directory::{
    DirectoryRealm, InOrder, KeyRotation, MapKey, MerkleLog, PersonMap, WitnessLine,
    directory_realm_id, tombstone,
};
use messaging_core::ids::{Hash, MachineId};
use messaging_core::time::Now;
use messaging_store::{SqlStore, StoreError, StoreReader};
use serde_json::json;

use super::epochs::{EpochLogState, EpochPlan, ServedTreeHead};
use super::{
    AccountFeedPoller, DirectoryConfig, DirectoryRateLimits, DirectoryStartError, HostWakeCalls,
    IssuerKeyFetcher, KeyDirectoryState, UnsolicitedMailLimiter, VerifiedLogCache,
    WatchListRegistry, profiles, service_key,
};
use crate::config::RelayEngineConfig;
use crate::engine::RelayEngine;
use crate::store::{epochs, feed, jelly_keys, logs, persons, statements};

/// The two documents that a directory serves under `/.well-known/`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WellKnownDocuments {
    /// `messaging.json`: the realm's id, URL, issuer, first key and other values that a device
    /// pins.
    pub realm: String,
    /// `jwks.json`: the public service keys.
    pub keys: String,
}

/// Returns the metadata records that define a new directory's realm, to store alongside those that
/// the database layout writes itself.
///
/// Errors: `invalid_request` for an origin that is not allowed for a relay.
pub fn directory_records(
    relay: &str,
    directory: &DirectoryConfig,
) -> Result<Vec<(&'static str, String)>, Failure> {
    let key = directory.epoch_key.machine();
    let realm = directory_realm_id(relay, &directory.issuer, key)?;
    Ok(vec![
        ("write_probe", "0".to_owned()),
        ("relay_id", relay.to_owned()),
        ("realm", realm.to_string()),
        ("issuer", directory.issuer.clone()),
        ("resource", directory.resource.clone()),
        ("first_key", key.to_string()),
    ])
}

/// Returns up to `most` witness lines for a directory's stored tree heads, skipping the first
/// `after` heads.
pub fn witness_lines(
    rows: &StoreReader<'_>,
    after: u64,
    most: usize,
) -> Result<Vec<WitnessLine>, StoreError> {
    let mut lines = Vec::new();
    for epoch in (after..).take(most) {
        let Some((leaf, sth)) = epochs::get(rows, epoch)? else { break };
        lines.push(WitnessLine::of(&sth, &leaf).map_err(|_| StoreError::Corrupt)?);
    }
    Ok(lines)
}

impl RelayEngine {
    /// Loads the engine from a directory's open database. Also returns the first [`WITNESS_LINES`]
    /// lines missing from the witness file; [`pending_witness_lines`](Self::pending_witness_lines) returns the rest,
    /// and all must be on disk before any client is served. `witnessed` is the line of the largest
    /// head in the file.
    ///
    /// Creates the first epoch of a new directory. Cost: about one hash per person, if the hashes
    /// cached with the map's leaves are valid. Errors: [`DirectoryStartError`].
    pub fn load_directory(
        config: RelayEngineConfig,
        directory: DirectoryConfig,
        store: &SqlStore,
        witnessed: Option<&WitnessLine>,
        now: Now,
    ) -> Result<(Self, Vec<WitnessLine>), DirectoryStartError> {
        let loaded_state = KeyDirectoryState::load(&config, directory, store.view(), now)?;
        loaded_state.check_against_witness(&store.view(), witnessed)?;
        let directory = loaded_state.create_first_epoch(store, now)?;
        let mut engine = Self::load(config, store.view(), now)?;
        engine.realms.directory = Some(Box::new(directory));
        let lines = engine.pending_witness_lines(&store.view(), witnessed, WITNESS_LINES)?;
        Ok((engine, lines))
    }

    /// Checks, as [`load_directory`](Self::load_directory) would, that a database, its keys and its
    /// witness belong to the same directory. Writes nothing.
    ///
    /// Errors: [`DirectoryStartError`].
    pub fn check_directory(
        config: &RelayEngineConfig,
        directory: DirectoryConfig,
        rows: StoreReader<'_>,
        witnessed: Option<&WitnessLine>,
        now: Now,
    ) -> Result<(), DirectoryStartError> {
        KeyDirectoryState::load(config, directory, rows, now)?
            .check_against_witness(&rows, witnessed)
    }

    /// Returns up to `most` witness lines for the tree heads after `last`. The limit bounds memory,
    /// because millions may be missing.
    ///
    /// Errors: [`DirectoryStartError`].
    pub fn pending_witness_lines(
        &self,
        rows: &StoreReader<'_>,
        last: Option<&WitnessLine>,
        most: usize,
    ) -> Result<Vec<WitnessLine>, DirectoryStartError> {
        let Some(directory) = self.realms.directory.as_deref() else { return Ok(Vec::new()) };
        let lines = witness_lines(rows, last.map_or(0, |line| line.size.get()), most)?;
        if lines.iter().any(|line| line.realm != directory.realm.realm) {
            return Err(DirectoryStartError::Disagrees);
        }
        Ok(lines)
    }

    /// Returns the documents that a directory serves under `/.well-known/`, or `None` for a team
    /// relay.
    #[must_use]
    pub fn well_known_documents(&self) -> Option<&WellKnownDocuments> {
        self.realms.directory.as_deref().map(|directory| &directory.documents)
    }
}

impl KeyDirectoryState {
    fn load(
        config: &RelayEngineConfig,
        directory: DirectoryConfig,
        rows: StoreReader<'_>,
        now: Now,
    ) -> Result<Self, DirectoryStartError> {
        let read_meta = |name: &str| epochs::meta_record(&rows, name)?.ok_or(StoreError::Corrupt);
        if read_meta("relay_id")? != config.relay {
            return Err(DirectoryStartError::OtherRealm("relay_id"));
        }
        if read_meta("issuer")? != directory.issuer {
            return Err(DirectoryStartError::OtherRealm("issuer"));
        }
        // The resource must not change: the stored tokens name the old one, so none of them would
        // verify.
        if read_meta("resource")? != directory.resource {
            return Err(DirectoryStartError::OtherRealm("resource"));
        }
        let first_key =
            MachineId::parse(&read_meta("first_key")?).map_err(|_| StoreError::Corrupt)?;
        let realm = Hash::parse(&read_meta("realm")?).map_err(|_| StoreError::Corrupt)?;
        if directory_realm_id(&config.relay, &directory.issuer, &first_key) != Ok(realm) {
            return Err(DirectoryStartError::OtherRealm("realm"));
        }

        let log = MerkleLog::of(epochs::leaf_hashes(&rows, 0)?);
        let rotations = epochs::rotations(&rows)?;
        let mut epoch_keys = vec![first_key];
        epoch_keys.extend(rotations.iter().map(|rotation| rotation.new));
        let epoch_key = directory.epoch_key.clone();
        let last_key = epoch_keys.last().copied().unwrap_or(first_key);
        let mut rotation = None;
        if last_key != *epoch_key.machine() {
            // Two rotations from the same key would look like equivocation.
            if epoch_keys.contains(epoch_key.machine()) {
                return Err(DirectoryStartError::UsedKey);
            }
            let previous = directory.previous_epoch_key.as_ref();
            let previous = previous.filter(|key| *key.machine() == last_key);
            let previous = previous.ok_or(DirectoryStartError::EpochKey)?;
            let from_size = log.size().saturating_add(1);
            let signed_rotation = KeyRotation::sign(&realm, from_size, previous, &epoch_key);
            rotation = Some(signed_rotation.map_err(|_| StoreError::Corrupt)?);
            epoch_keys.push(*epoch_key.machine());
        }

        let served = match log.size().checked_sub(1) {
            None => None,
            Some(last) => Some(load_latest_head(&rows, &log, last, &last_key)?),
        };
        let mut changed_persons = logs::with_waiting(&rows)?;
        changed_persons.extend(statements::with_waiting(&rows)?);
        // Also mark erased persons who have no tombstone in the map yet. One who had no devices has
        // no pending log entry.
        let map = served.as_ref().map(|served| &served.map);
        changed_persons.extend(persons::list_erased(&rows)?.into_iter().filter(|person| {
            map.is_some_and(|map| map.get(&MapKey::of(person)) != Some(tombstone()))
        }));
        let documents = WellKnownDocuments {
            realm: json!({
                "kind": "directory", "realm": realm, "url": directory.url, "issuer": directory.issuer,
                "resource": directory.resource, "key": first_key, "orgDomains": directory.org_domains,
            })
            .to_string(),
            keys: service_key::key_set(&directory.service_keys),
        };
        let feed_cursor = if directory.deletion_feed { Some(feed::get(&rows)?) } else { None };
        Ok(Self {
            realm: DirectoryRealm { realm, issuer: directory.issuer, resource: directory.resource },
            documents,
            epoch_key,
            epoch_keys,
            rotations,
            keyring: IssuerKeyFetcher::new(jelly_keys::all(&rows)?, now.mono),
            persons: VerifiedLogCache::default(),
            epochs: EpochLogState::new(log, served, changed_persons, rotation, now),
            leaving: BTreeMap::new(),
            org_domains: directory.org_domains,
            budgets: DirectoryRateLimits::default(),
            watches: WatchListRegistry::default(),
            presence_watches: WatchListRegistry::default(),
            pacing: UnsolicitedMailLimiter::default(),
            orgs: Default::default(),
            calls: HostWakeCalls::new(),
            service_keys: directory.service_keys,
            feed: feed_cursor.map(|place| AccountFeedPoller::new(place, now.mono)),
            came: BTreeSet::new(),
            greeted: None,
            sign_in_limit: None,
        })
    }

    /// Checks that the database contains every published epoch.
    fn check_against_witness(
        &self,
        rows: &StoreReader<'_>,
        witnessed: Option<&WitnessLine>,
    ) -> Result<(), DirectoryStartError> {
        let Some(line) = witnessed else { return Ok(()) };
        if line.realm != self.realm.realm {
            return Err(DirectoryStartError::OtherWitness);
        }
        let stored_size = epochs::size(rows)?;
        let witnessed_size = line.size.get();
        let root = self.epochs.root_at(witnessed_size);
        if root == Some(line.root) {
            return Ok(());
        }
        let is_fork = root.is_some();
        Err(DirectoryStartError::BehindWitness {
            held: stored_size,
            witnessed: witnessed_size,
            witnessed_at: line.ts,
            fork: is_fork,
        })
    }

    /// Makes the first epoch of a new directory.
    fn create_first_epoch(
        mut self,
        store: &SqlStore,
        now: Now,
    ) -> Result<Self, DirectoryStartError> {
        // If this fails, persons stay in their former organisations until the next start.
        let _ = store.write(|tx| profiles::reassign_organisations(tx, &self.org_domains));
        if self.epochs.latest().is_some() {
            return Ok(self);
        }
        let plan = EpochPlan::first(now.wall);
        let signed_epoch = self.sign_epoch(Vec::new(), plan.compute(&InOrder))?;
        store.write(|tx| self.epochs.write(tx, &signed_epoch))?;
        self.epochs.serve_first_epoch(signed_epoch)?;
        Ok(self)
    }
}

/// The last tree head, and the map that it commits to.
fn load_latest_head(
    rows: &StoreReader<'_>,
    log: &MerkleLog,
    last: u64,
    key: &MachineId,
) -> Result<ServedTreeHead, DirectoryStartError> {
    let (leaf, sth) = epochs::get(rows, last)?.ok_or(DirectoryStartError::Disagrees)?;
    let is_consistent = leaf.epoch == last
        && leaf.hash().ok().as_ref() == log.leaf(last)
        && sth.last_epoch() == last
        && sth.root == Hash::from_bytes(&log.root())
        && sth.is_signed_by(key);
    if !is_consistent {
        return Err(DirectoryStartError::Disagrees);
    }
    let leaves = epochs::map_leaves(rows)?;
    let map = match PersonMap::resume(&leaves, &leaf.map_root) {
        Some(map) => map,
        // A cached hash is wrong, so rebuild the map from the values alone.
        None => PersonMap::new().update(leaves.iter().map(|leaf| (leaf.key, leaf.value))).map,
    };
    if map.root() != leaf.map_root {
        return Err(DirectoryStartError::Disagrees);
    }
    ServedTreeHead::new(log, leaf, sth, map).ok_or(DirectoryStartError::Disagrees)
}

/// Maximum number of witness lines built at once: about 4 MB.
pub const WITNESS_LINES: usize = 10_000;
