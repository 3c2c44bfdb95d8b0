//! The key directory that the simulations share: its configuration, its store, its start, and the
//! answers to its background jobs.

use std::path::Path;

use messaging_core::directory::testing::{ISSUER, Issuer, RESOURCE};
use messaging_core::directory::{LogHead, LogSeq, Split, WitnessLine};
use messaging_core::ids::HostedPerson;
use messaging_core::keys::SigningKey;
use messaging_core::time::Now;
use messaging_relay_engine::{
    AccountFeedResponse, BackgroundJobResult, DIRECTORY_RELAY, DirectoryConfig, HostWakeResponse,
    RelayBackgroundJob, RelayEngine, RelayEngineConfig, ServiceKey, directory_records,
};
use messaging_store::{SqlStore, StoreReader};
use serde_json::{Value, json};

use crate::programs::TestRunError;

/// The IDs of the account service's keys, in the order of rotation.
const KIDS: [&str; 6] = ["k0", "k1", "k2", "k3", "k4", "k5"];

/// The settings in which the simulations' directories differ.
pub(crate) struct SimulatedDirectory {
    pub(crate) origin: &'static str,
    pub(crate) epoch_key: SigningKey,
    pub(crate) deletion_feed: bool,
}

impl SimulatedDirectory {
    /// A directory with a fixed epoch key and no deletion feed.
    pub(crate) fn at(origin: &'static str) -> Self {
        Self { origin, epoch_key: SigningKey::from_seed(&[6; 32]), deletion_feed: false }
    }

    fn config(&self) -> DirectoryConfig {
        let key = SigningKey::from_seed(&[7; 32]);
        DirectoryConfig {
            url: format!("{}/v1/connect", self.origin),
            issuer: ISSUER.to_owned(),
            resource: RESOURCE.to_owned(),
            org_domains: vec!["example.org".to_owned()],
            epoch_key: self.epoch_key.clone(),
            previous_epoch_key: None,
            service_keys: vec![ServiceKey { kid: "s1".to_owned(), key }],
            deletion_feed: self.deletion_feed,
        }
    }

    /// Opens or creates the store in `file`. Without a file, creates an empty one in memory.
    pub(crate) fn store(&self, file: Option<&Path>) -> Result<SqlStore, String> {
        let records = directory_records(self.origin, &self.config())
            .map_err(|failure| format!("{failure:?}"))?;
        let records: Vec<(&str, &str)> =
            records.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let store = match file {
            Some(file) => SqlStore::open(file, &DIRECTORY_RELAY, &records),
            None => SqlStore::open_in_memory(&DIRECTORY_RELAY, &records),
        };
        store.map_err(|error| format!("{error:?}"))
    }

    /// Loads the engine from its store, and appends the lines that the witness file lacks.
    pub(crate) fn load(
        &self,
        relay: RelayEngineConfig,
        store: &SqlStore,
        witness: &mut Vec<WitnessLine>,
        now: Now,
    ) -> Result<RelayEngine, String> {
        let last = witness.iter().max_by_key(|line| line.size);
        let loaded = RelayEngine::load_directory(relay, self.config(), store, last, now);
        let (engine, lines) = loaded.map_err(|refused| refused.to_string())?;
        witness.extend(lines);
        Ok(engine)
    }
}

/// Runs a background job in the simplest surroundings: the account service has its first key and no
/// deletion feed, and no host answers a wake.
pub(crate) fn answer(
    job: RelayBackgroundJob,
    witness: &mut Vec<WitnessLine>,
    split: &impl Split,
) -> BackgroundJobResult {
    match job {
        RelayBackgroundJob::Keys(document) => {
            BackgroundJobResult::Keys { document, text: Some(key_set(0).to_string().into_bytes()) }
        }
        RelayBackgroundJob::Epoch(plan) => {
            BackgroundJobResult::Epoch(Box::new(plan.compute(split)))
        }
        RelayBackgroundJob::Witness(lines) => {
            witness.extend(lines);
            BackgroundJobResult::Witness(true)
        }
        RelayBackgroundJob::Resume(conn) => BackgroundJobResult::Resume(conn),
        RelayBackgroundJob::Feed(_) => BackgroundJobResult::Feed(AccountFeedResponse::Failed),
        RelayBackgroundJob::Wake(ask) => {
            BackgroundJobResult::Wake { device: ask.device, answer: HostWakeResponse::Silence }
        }
    }
}

fn issuers(rotations: usize) -> impl Iterator<Item = Issuer> {
    let named = KIDS.into_iter().zip(70..).take(rotations + 1);
    named.map(|(kid, seed): (_, u8)| Issuer::new([seed; 32], kid))
}

/// Returns the account service's issuer after this many key rotations. The last key stays.
pub(crate) fn issuer(rotations: usize) -> Issuer {
    issuers(rotations).last().unwrap_or_else(|| Issuer::new([70; 32], "k0"))
}

/// Returns every key that the account service has had after this many rotations.
pub(crate) fn key_set(rotations: usize) -> Value {
    let keys = issuers(rotations).zip(KIDS).map(|(issuer, kid)| {
        json!({"kty": "OKP", "crv": "Ed25519", "x": issuer.public(), "kid": kid, "nbf": 0, "retired_at": null})
    });
    json!({"keys": keys.collect::<Vec<_>>()})
}

/// Returns the newest entry of a person, committed or not.
pub(crate) fn head(
    rows: &StoreReader<'_>,
    person: &HostedPerson,
) -> Result<Option<LogHead>, TestRunError> {
    let newest = "SELECT seq, hash FROM dir_log WHERE person = ?1 ORDER BY seq DESC LIMIT 1";
    let read = rows.row(newest, [person.as_str()], |row| {
        Ok((row.get::<_, i64>(0)?, row.get::<_, String>(1)?))
    });
    let Some((seq, hash)) = read.map_err(|error| format!("{error:?}"))? else { return Ok(None) };
    let hash = hash.parse().map_err(|_| "no hash")?;
    Ok(Some(LogHead { seq: LogSeq(u64::try_from(seq)?), hash }))
}
