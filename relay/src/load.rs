//! Opens a relay's store and its witness, and loads the engine from them. With PostgreSQL every call blocks.
//! Spec: §7, §15.10 "Restores"

use messaging_relay_engine::{
    self as engine, DIRECTORY_RELAY, RelayEngine, TEAM_RELAY, WITNESS_LINES, directory_records,
    first_records,
};
use messaging_runtime::clock::SystemClock;
use messaging_store::{Layout, OpenError, Store, StoreError};

use crate::config::{Config, RelayId};
use crate::directory::{DirectorySettings, Witness};
use crate::lock::Lock;
use crate::start::StartError;

/// A relay's state, which nobody else serves.
pub(crate) struct Loaded {
    pub(crate) store: Store,
    pub(crate) engine: RelayEngine,
    pub(crate) witness: Option<Witness>,
    /// The lock of a database file. PostgreSQL's lease is part of the store.
    pub(crate) lock: Option<Lock>,
}

/// Takes the store, and loads the engine.
///
/// Errors: another relay has the store; it is not ours to open, or does not read; a directory's parts disagree.
pub(crate) fn load(
    config: &Config,
    relay_id: &RelayId,
    clock: &SystemClock,
) -> Result<Loaded, StartError> {
    // Before the store is touched: it may be another relay's, and of another release.
    let lock = config.postgres.is_none().then(|| Lock::take(&config.db)).transpose()?;
    let engine = engine_config(config, relay_id);
    if let Some(settings) = &config.directory {
        let (store, engine, witness) = load_directory(config, settings, (relay_id, engine), clock)?;
        return Ok(Loaded { store, engine, witness: Some(witness), lock });
    }
    let store = open(config, &TEAM_RELAY, &first_records(relay_id.as_str()))?;
    let engine = RelayEngine::load(engine, store.view(), clock.now()).map_err(StartError::Load)?;
    Ok(Loaded { store, engine, witness: None, lock })
}

/// Opens the PostgreSQL shard for reading, without its lease. `None` if there is none yet, or the database is a file.
pub(crate) fn snapshot(config: &Config, layout: &Layout) -> Result<Option<Store>, StartError> {
    match config.postgres.as_ref().map(|database| database.snapshot()) {
        None | Some(Err(messaging_postgres::Error::NoShard)) => Ok(None),
        Some(session) => Store::over(Box::new(session.map_err(StartError::Postgres)?), layout)
            .map(Some)
            .map_err(StartError::Store),
    }
}

/// Whether a directory's store, its keys and its witness agree. Nothing is written, and the relay may run.
///
/// Errors: as [`load`].
pub(crate) fn check_directory(
    config: &Config,
    settings: &DirectorySettings,
    relay_id: &RelayId,
) -> Result<(), StartError> {
    let directory = settings.for_relay(relay_id);
    // Read before the store: a relay that runs stores each head before it writes the line.
    let last =
        Witness::look(&settings.witness, config.postgres.is_some()).map_err(StartError::Witness)?;
    let store = if let Some(store) = snapshot(config, &DIRECTORY_RELAY)? {
        store
    } else if config.postgres.is_none() && config.db.exists() {
        match Store::open_to_read(&config.db, &DIRECTORY_RELAY).map_err(StartError::Store)? {
            Some(store) => store,
            // A start would write to it first, and then look.
            None => return Ok(()),
        }
    } else {
        with_records(relay_id, &directory, |records| {
            Store::memory(&DIRECTORY_RELAY, records).map_err(StartError::Store)
        })?
    };
    let engine = engine_config(config, relay_id);
    let now = SystemClock::start_sleepless().now();
    RelayEngine::check_directory(&engine, directory, store.view(), last.as_ref(), now)
        .map_err(StartError::Directory)
}

fn engine_config(config: &Config, relay_id: &RelayId) -> engine::Config {
    engine::Config {
        relay: relay_id.as_str().to_owned(),
        genesis: config.genesis.clone(),
        limits: config.limits.clone(),
    }
}

/// Opens the store. A disk without room does not stop the start: what is there can be read, and room may come.
fn open(config: &Config, layout: &Layout, records: &[(&str, &str)]) -> Result<Store, StartError> {
    if let Some(database) = &config.postgres {
        let session = database.lease(Some((layout, records))).map_err(StartError::Postgres)?;
        return Store::over(Box::new(session), layout).map_err(StartError::Store);
    }
    match Store::open(&config.db, layout, records) {
        Ok(mut store) => {
            store.hold_place().map_err(StartError::Load)?;
            Ok(store)
        }
        Err(error @ OpenError::Failed(StoreError::Io | StoreError::Full)) => {
            Store::open_alone(&config.db, layout).map_err(|_| StartError::Store(error))
        }
        Err(error) => Err(StartError::Store(error)),
    }
}

/// Opens a directory's store and its witness, and makes them agree.
fn load_directory(
    config: &Config,
    settings: &DirectorySettings,
    (relay_id, engine): (&RelayId, engine::Config),
    clock: &SystemClock,
) -> Result<(Store, RelayEngine, Witness), StartError> {
    let directory = settings.for_relay(relay_id);
    // A file is checked before the store, because a new store is of its realm for good. A shared witness is read with the lease
    // in hand, because the holder adds to it.
    let witness =
        || Witness::open(&settings.witness, config.postgres.is_some()).map_err(StartError::Witness);
    let file = config.postgres.is_none().then(witness).transpose()?;
    let store =
        with_records(relay_id, &directory, |records| open(config, &DIRECTORY_RELAY, records))?;
    let (mut witness, last) = file.map_or_else(witness, Ok)?;
    let (mut engine, mut missing) =
        RelayEngine::load_directory(engine, directory, &store, last.as_ref(), clock.now())
            .map_err(StartError::Directory)?;
    engine.pace_same_org(settings.pace_same_org);
    engine.limit_sign_ins(config.sign_ins_per_hour);
    engine.limit_sign_in_age(config.max_sign_in_days);
    while let Some(last) = missing.last().copied() {
        witness.append(&missing).map_err(StartError::Witness)?;
        missing = engine
            .unwitnessed(&store.view(), Some(&last), WITNESS_LINES)
            .map_err(StartError::Directory)?;
    }
    Ok((store, engine, witness))
}

/// Opens a directory's store with the records that a new one gets.
fn with_records(
    relay_id: &RelayId,
    directory: &engine::DirectoryConfig,
    open: impl FnOnce(&[(&str, &str)]) -> Result<Store, StartError>,
) -> Result<Store, StartError> {
    let records =
        directory_records(relay_id.as_str(), directory).map_err(|_| StartError::NoRelayId)?;
    let records: Vec<_> = records.iter().map(|(name, value)| (*name, value.as_str())).collect();
    open(&records)
}
